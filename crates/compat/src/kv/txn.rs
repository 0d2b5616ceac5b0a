//! Provides builders for transactions.

use super::{CompareOp, DeleteOptions, GetOptions, PutOptions};
use crate::pb::etcdserverpb::compare::{CompareTarget, TargetUnion};
use crate::pb::etcdserverpb::request_op::Request;
use crate::pb::etcdserverpb::{self, RequestOp, TxnRequest};
use crate::range::Range;

/// A condition in a transaction.
#[derive(Clone, Debug)]
pub struct Compare(etcdserverpb::Compare);

impl Compare {
    fn new(key: impl Into<Vec<u8>>, op: CompareOp, target: CompareTarget, with: TargetUnion) -> Compare {
        Compare(etcdserverpb::Compare {
            result: op.into(),
            target: target.into(),
            key: key.into(),
            range_end: Vec::new(),
            target_union: Some(with),
        })
    }
    /// Compares the key's version: the number of writes since its creation, or 0 if it does not exist.
    pub fn version(key: impl Into<Vec<u8>>, op: CompareOp, version: i64) -> Compare {
        Compare::new(key, op, CompareTarget::Version, TargetUnion::Version(version))
    }
    /// Compares the revision at which the key was created, which is 0 if it does not exist.
    pub fn create_revision(key: impl Into<Vec<u8>>, op: CompareOp, revision: i64) -> Compare {
        Compare::new(key, op, CompareTarget::Create, TargetUnion::CreateRevision(revision))
    }
    /// Compares the revision at which the key was last modified, which is 0 if it does not exist.
    pub fn mod_revision(key: impl Into<Vec<u8>>, op: CompareOp, revision: i64) -> Compare {
        Compare::new(key, op, CompareTarget::Mod, TargetUnion::ModRevision(revision))
    }
    /// Compares the key's value.
    pub fn value(key: impl Into<Vec<u8>>, op: CompareOp, value: impl Into<Vec<u8>>) -> Compare {
        Compare::new(key, op, CompareTarget::Value, TargetUnion::Value(value.into()))
    }
    /// Compares the key's lease ID, which is 0 if it has no lease.
    pub fn lease(key: impl Into<Vec<u8>>, op: CompareOp, lease: i64) -> Compare {
        Compare::new(key, op, CompareTarget::Lease, TargetUnion::Lease(lease))
    }
    /// Applies the condition to the range `[key, end)`.
    pub fn with_range(mut self, end: impl Into<Vec<u8>>) -> Compare {
        self.0.range_end = end.into();
        self
    }
    /// Applies the condition to all keys that have the key as a prefix.
    pub fn with_prefix(mut self) -> Compare {
        (self.0.key, self.0.range_end) = Range::Prefix.of(self.0.key);
        self
    }
}

/// An operation in a transaction.
#[derive(Clone, Debug)]
pub struct TxnOp(Request);

impl TxnOp {
    /// Writes a key.
    pub fn put(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>, options: Option<PutOptions>) -> TxnOp {
        TxnOp(Request::RequestPut(options.unwrap_or_default().request(key, value)))
    }
    /// Reads a key or a range of keys.
    pub fn get(key: impl Into<Vec<u8>>, options: Option<GetOptions>) -> TxnOp {
        TxnOp(Request::RequestRange(options.unwrap_or_default().request(key)))
    }
    /// Deletes a key or a range of keys.
    pub fn delete(key: impl Into<Vec<u8>>, options: Option<DeleteOptions>) -> TxnOp {
        TxnOp(Request::RequestDeleteRange(options.unwrap_or_default().request(key)))
    }
    /// Runs a nested transaction.
    pub fn txn(txn: Txn) -> TxnOp {
        TxnOp(Request::RequestTxn(txn.0))
    }
}

impl From<TxnOp> for Request {
    fn from(op: TxnOp) -> Request {
        op.0
    }
}

impl From<TxnOp> for RequestOp {
    fn from(op: TxnOp) -> RequestOp {
        RequestOp { request: Some(op.0) }
    }
}

/// An atomic transaction.
#[derive(Clone, Debug, Default)]
pub struct Txn(pub(crate) TxnRequest);

impl Txn {
    /// Creates an empty transaction.
    pub const fn new() -> Txn {
        Txn(TxnRequest { compare: Vec::new(), success: Vec::new(), failure: Vec::new() })
    }
    /// Adds conditions.
    pub fn when(mut self, conditions: impl Into<Vec<Compare>>) -> Txn {
        self.0.compare.extend(conditions.into().into_iter().map(|compare| compare.0));
        self
    }
    /// Adds operations to run if all conditions hold.
    pub fn and_then(mut self, operations: impl Into<Vec<TxnOp>>) -> Txn {
        self.0.success.extend(operations.into().into_iter().map(RequestOp::from));
        self
    }
    /// Adds operations to run if any condition fails.
    pub fn or_else(mut self, operations: impl Into<Vec<TxnOp>>) -> Txn {
        self.0.failure.extend(operations.into().into_iter().map(RequestOp::from));
        self
    }
}

impl From<Txn> for TxnRequest {
    fn from(txn: Txn) -> TxnRequest {
        txn.0
    }
}
