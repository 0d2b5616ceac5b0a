//! Defines the wait states of KV RPCs.

use bytes::Bytes;
use cetera_proto::etcdserverpb::{RangeRequest, TxnRequest};

use crate::caller::Caller;

#[derive(Debug)]
pub(crate) enum Wait {
    /// The read confirmation for a Range.
    Range(Box<PendingRead<RangeRequest>>),
    /// A turn with enough budget left to serve a Range that is ready.
    Turn,
    /// The read confirmation for a RangeStream.
    RangeStream(Box<PendingRead<RangeRequest>>),
    /// The read confirmation for a read-only transaction.
    Txn(Box<PendingRead<TxnRequest>>),
    /// The log entry of a physical compaction, which responds only after space is reclaimed (KV-18).
    Compaction,
    /// The background work of an applied physical compaction. Holds the response.
    Settled(Vec<Bytes>),
}

#[derive(Debug)]
pub(crate) struct PendingRead<R> {
    pub(crate) caller: Caller,
    pub(crate) request: R,
}
