//! Applies Put, DeleteRange, Range, Txn and Compact to the store and the lease table, and encodes their responses. Each
//! operation has its own submodule.
//!
//! Every operation validates first and then writes. Nothing can be rejected after the first write, so the store needs
//! no rollback.

pub(crate) mod compact;
mod compare;
pub(crate) mod delete;
mod growth;
mod previous;
pub(crate) mod put;
pub(crate) mod range;
mod read;
pub(crate) mod txn;

pub(crate) use self::compare::reads_pairs;
use bytes::{Bytes, BytesMut};
use cetera_mvcc::{
    EventRec, Key, KeyRevision, KeyValueRef, Location, MvccError, RangeQuery, RangeTotals, Selection, View, WriteTxn,
};

use crate::allowances::Allowances;
use crate::error::Failure;
use crate::lease::LeaseTable;
use crate::response::Body;
use crate::usage_limits::UsageLimits;

pub use range::query as range_query;
pub use read::{ReadError, SlowTxn, TxnRead, is_read_only, is_serializable, predict_branch, read_txn};

/// The state that one entry may modify: keys, at a single main revision, and their attachments to leases.
pub(crate) struct WriteContext<'a> {
    pub(crate) txn: WriteTxn<'a>,
    pub(crate) leases: &'a mut LeaseTable,
    pub(crate) limits: &'a UsageLimits,
    pub(crate) allowances: &'a mut Allowances,
    pub(crate) compacted: i64,
    /// Whether a client is waiting for the response. If not, reads that only fill the response are skipped.
    pub(crate) needs_response: bool,
    /// See [`StateLimits::inline_response_bytes`](crate::StateLimits::inline_response_bytes).
    pub(crate) inline_bytes: u64,
}

impl WriteContext<'_> {
    /// Commits the entry and returns its revision together with `result`.
    ///
    /// # Panics
    /// Panics if the request was rejected after its first write.
    fn finish<T>(self, result: Result<T, Failure>, events: &mut Vec<EventRec>) -> Result<(i64, T), Failure> {
        if let (Err(Failure::Rejected(error)), true) = (&result, self.txn.written() > 0) {
            panic!("request rejected after {} writes: {error}", self.txn.written());
        }
        // Commit even after a log failure. The node then stops, but the transaction must still be closed.
        let revision = self.txn.commit(events);
        Ok((revision, result?))
    }
}

/// The result of an operation: the revision for its header, and the response without the header.
pub(crate) struct OpResult {
    pub(crate) revision: i64,
    pub(crate) body: Body,
}

/// The data that comparisons and ranges read: either the store including a transaction's own writes, or a view.
pub(crate) trait Source {
    fn revision(&self) -> i64;
    fn compacted(&self) -> i64;
    fn get(&self, key: &[u8]) -> Option<KeyRevision>;
    /// Calls `f` for the live keys from `key` to `end` (etcd's convention) until it returns false.
    fn live(
        &self,
        key: &[u8],
        end: &[u8],
        f: &mut dyn FnMut(KeyRevision) -> Result<bool, Failure>,
    ) -> Result<(), Failure>;
    fn payload(&self, location: Location) -> Result<Bytes, Failure>;
    /// See [`View::range_within`].
    fn range(
        &self,
        query: &RangeQuery<'_>,
        budget: &mut u64,
        out: &mut BytesMut,
    ) -> Result<Option<RangeTotals>, MvccError>;
    fn select(&self, query: &RangeQuery<'_>) -> Result<Selection, MvccError>;
}

impl Source for WriteContext<'_> {
    fn revision(&self) -> i64 {
        self.txn.revision()
    }

    fn compacted(&self) -> i64 {
        self.compacted
    }

    fn get(&self, key: &[u8]) -> Option<KeyRevision> {
        self.txn.get(key)
    }

    fn live(
        &self,
        key: &[u8],
        end: &[u8],
        f: &mut dyn FnMut(KeyRevision) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        visit(self.txn.live(key, end), f)
    }

    fn payload(&self, location: Location) -> Result<Bytes, Failure> {
        Ok(self.txn.read(location)?)
    }

    fn range(
        &self,
        query: &RangeQuery<'_>,
        budget: &mut u64,
        out: &mut BytesMut,
    ) -> Result<Option<RangeTotals>, MvccError> {
        self.txn.range_within(query, budget, out)
    }

    fn select(&self, query: &RangeQuery<'_>) -> Result<Selection, MvccError> {
        self.txn.select(query)
    }
}

impl Source for View {
    fn revision(&self) -> i64 {
        View::revision(self)
    }

    fn compacted(&self) -> i64 {
        View::compacted(self)
    }

    fn get(&self, key: &[u8]) -> Option<KeyRevision> {
        View::live(self, key, &[]).next().map(|(_, live)| live)
    }

    fn live(
        &self,
        key: &[u8],
        end: &[u8],
        f: &mut dyn FnMut(KeyRevision) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        visit(View::live(self, key, end), f)
    }

    fn payload(&self, location: Location) -> Result<Bytes, Failure> {
        Ok(self.at(location)?)
    }

    fn range(
        &self,
        query: &RangeQuery<'_>,
        budget: &mut u64,
        out: &mut BytesMut,
    ) -> Result<Option<RangeTotals>, MvccError> {
        self.range_within(query, budget, out)
    }

    fn select(&self, query: &RangeQuery<'_>) -> Result<Selection, MvccError> {
        View::select(self, query)
    }
}

fn visit<'a>(
    keys: impl Iterator<Item = (Key<'a>, KeyRevision)>,
    f: &mut dyn FnMut(KeyRevision) -> Result<bool, Failure>,
) -> Result<(), Failure> {
    for (_, live) in keys {
        if !f(live)? {
            break;
        }
    }
    Ok(())
}

/// Decodes a payload of the revision log as a `KeyValue`.
fn key_value(payload: &[u8]) -> KeyValueRef<'_> {
    KeyValueRef::decode(payload).expect("a checksummed payload of the revision log is a KeyValue")
}
