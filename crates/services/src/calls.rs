//! Tracks the RPCs of one frontend thread that outlive a batch, and what each of them is waiting for.

pub(crate) mod wait;

use bytes::Bytes;
use cetera_proto::services::{Method, ServiceId};

use self::wait::Wait;
use crate::caller::Caller;
use crate::transport::CallId;

#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) id: CallId,
    pub(crate) method: &'static Method,
    pub(crate) caller: Caller,
}

#[derive(Debug)]
pub(crate) enum State {
    /// The request message has not arrived yet.
    Opened(Call),
    /// Waiting for a reply.
    Waiting(Wait),
    /// Waiting for the result of its own proposal, which may have to be retried.
    Proposing(Wait, Option<Box<RetryState>>),
    /// Waiting for this member to apply the entry that issued the caller's token.
    Held(Box<Held>),
    /// Owned by a service until the service or the client ends it.
    Stream(ServiceId),
}

/// An RPC that has not started yet, with the input received so far.
#[derive(Debug)]
pub(crate) struct Held {
    pub(crate) call: Call,
    pub(crate) messages: Vec<Bytes>,
    pub(crate) is_half_closed: bool,
}

/// A write that is retained in case its user must be identified again. `message` shares the proposed entry's
/// buffer.
#[derive(Debug)]
pub(crate) struct RetryState {
    pub(crate) caller: Caller,
    pub(crate) field: u32,
    pub(crate) message: Bytes,
    pub(crate) retries_left: u32,
}

pub(crate) type IdMap<V> = cetera_node::id_map::IdMap<CallId, V>;
