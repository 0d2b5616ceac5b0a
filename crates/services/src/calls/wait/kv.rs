//! Defines the wait states of KV RPCs.

use bytes::Bytes;
use cetera_proto::etcdserverpb::{RangeRequest, TxnRequest};

use crate::caller::{Caller, ClientId};

#[derive(Debug)]
pub(crate) enum Wait {
    /// The confirmation for a linearizable read.
    Read(Box<PendingRead>),
    /// A turn with enough budget left to serve a read that is ready.
    Turn,
    /// The log entry of a DeleteRange. Holds the encoded request.
    Delete(ClientId, Bytes),
    /// The log entry of a physical compaction, which responds only after space is reclaimed (KV-18).
    Compaction,
    /// The background work of an applied physical compaction. Holds the response.
    Settled(Vec<Bytes>),
}

#[derive(Debug)]
pub(crate) struct PendingRead {
    pub(crate) caller: Caller,
    pub(crate) request: Read,
}

#[derive(Debug)]
pub(crate) enum Read {
    Range(RangeRequest),
    RangeStream(RangeRequest),
    /// A read-only transaction.
    Txn(TxnRequest),
}
