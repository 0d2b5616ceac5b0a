//! Evaluates read-only transactions (TX-12). They never enter the log, and any thread can run them against a view.

use bytes::{Bytes, BytesMut};
use cetera_mvcc::{LogError, View};
use cetera_proto::etcdserverpb::{RequestOp, TxnRequest, request_op::Request};

use super::{range, txn};
use crate::error::{ApplyError, Failure};
use crate::wire;

/// Returns whether both branches contain only ranges (etcd `IsTxnReadonly`). A transaction with a nested transaction is
/// never read-only, and one without operations always is.
pub fn is_read_only(request: &TxnRequest) -> bool {
    operations(request).all(|op| matches!(op.request, Some(Request::RequestRange(_))))
}

/// Returns whether a read-only transaction may be served without contacting the leader (etcd `IsTxnSerializable`). That
/// is the case if all of its ranges are serializable or it has none (TX-12).
pub fn is_serializable(request: &TxnRequest) -> bool {
    operations(request).all(|op| matches!(&op.request, Some(Request::RequestRange(range)) if range.serializable))
}

fn operations(request: &TxnRequest) -> impl Iterator<Item = &RequestOp> {
    request.success.iter().chain(&request.failure)
}

#[derive(Debug)]
pub enum ReadError {
    Rejected(ApplyError),
    Log(LogError),
}

impl std::fmt::Display for ReadError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Rejected(error) => error.fmt(f),
            Self::Log(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for ReadError {}

impl From<Failure> for ReadError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Rejected(error) => Self::Rejected(error),
            Failure::Fatal(crate::Fatal::Log(error)) => Self::Log(error),
            Failure::Fatal(other) => unreachable!("unexpected error in a read: {other}"),
        }
    }
}

/// Evaluates a read-only transaction. Returns the revision for its header, and the encoded `TxnResponse` without the
/// header.
///
/// # Panics
/// Panics unless [`is_read_only`] returns true for the request.
pub fn read_txn(view: &View, request: &TxnRequest) -> Result<(i64, Bytes), ReadError> {
    assert!(is_read_only(request), "a transaction that may write must go through the log");
    let mut path = Vec::new();
    txn::choose(view, request, &mut path)?;
    let succeeded = txn::next(&mut path.into_iter());
    let ranges = || {
        txn::branch(request, succeeded).iter().map(|op| match &op.request {
            Some(Request::RequestRange(range)) => range,
            _ => unreachable!("a read-only transaction contains only ranges"),
        })
    };
    for request in ranges() {
        range::check(view, request).map_err(Failure::from)?;
    }
    let mut out = BytesMut::new();
    wire::bool_field(&mut out, txn::SUCCEEDED, succeeded);
    for request in ranges() {
        wire::message_field(&mut out, txn::RESPONSES, |out| {
            wire::message_field(out, txn::RESPONSE_RANGE, |out| {
                wire::revision_header(out, view.revision());
                range::write(view, request, out)
            })
        })?;
    }
    Ok((view.revision(), out.freeze()))
}
