//! Lets a service call other services on the same frontend thread on behalf of a client. Locks and elections are built
//! from these internal RPCs.
//!
//! An internal RPC runs with the client's permissions and is subject to the quota and all other limits. It skips only
//! client admission, which the outer RPC has already passed. Its responses go to the calling service, never to the
//! frontend. It starts after the calling service has returned, so one service never runs inside another.

use bytes::Bytes;
use cetera_proto::services::{MethodId, ServiceId};

use super::Context;
use crate::access::NodeAccess;
use crate::caller::Caller;
use crate::calls::{Call, IdMap};
use crate::seam::{CallId, Outbound, Status};

/// The first ID of internal RPCs. Client RPC IDs and renewal slots are lower.
pub(crate) const INNER_CALLS: u64 = 3 << 62;

/// The internal RPCs of one frontend thread.
#[derive(Default)]
pub(crate) struct InnerCalls {
    made: u64,
    /// The calling service of each open RPC.
    askers: IdMap<ServiceId>,
    steps: Vec<Step>,
}

/// A queued action on an internal RPC.
pub(crate) enum Step {
    /// Start it with these request messages.
    Begin(Call, Vec<Bytes>),
    /// Pause its responses.
    Full(CallId),
    /// Resume its responses.
    Drained(CallId),
    /// Cancel it.
    Cancel(CallId),
}

/// The output of an internal RPC.
#[derive(Debug)]
pub(crate) enum Heard {
    /// A response message. For a unary RPC, the `End` that follows can be ignored.
    Message(Bytes),
    /// The final status.
    End(Status),
}

impl Heard {
    /// Returns the response of a unary RPC, or its error.
    pub(crate) fn message(self) -> Result<Bytes, Status> {
        match self {
            Heard::Message(body) => Ok(body),
            Heard::End(status) => Err(status.without_code()),
        }
    }
}

impl InnerCalls {
    /// Takes the actions queued since the last call.
    pub(crate) fn take_steps(&mut self) -> Vec<Step> {
        std::mem::take(&mut self.steps)
    }

    /// Returns whether no internal RPC is open.
    pub(crate) fn is_idle(&self) -> bool {
        self.askers.is_empty()
    }
}

impl<N: NodeAccess> Context<N> {
    /// Queues an internal RPC on behalf of `caller`. Its responses go to `Service::heard` of `asker`.
    pub(crate) fn ask(
        &mut self,
        asker: ServiceId,
        method: MethodId,
        caller: &Caller,
        messages: impl IntoIterator<Item = Bytes>,
    ) -> CallId {
        let id = CallId(INNER_CALLS + self.inner.made);
        self.inner.made += 1;
        self.inner.askers.insert(id, asker);
        let call = Call { id, method: method.method(), caller: caller.clone() };
        self.inner.steps.push(Step::Begin(call, messages.into_iter().collect()));
        id
    }

    /// Cancels an internal RPC and discards its further output.
    pub(crate) fn hang_up(&mut self, call: CallId) {
        self.inner.askers.remove(&call);
        self.inner.steps.push(Step::Cancel(call));
    }

    /// Pauses or resumes the responses of an internal RPC.
    pub(crate) fn hold(&mut self, call: CallId, is_full: bool) {
        self.inner.steps.push(if is_full { Step::Full(call) } else { Step::Drained(call) });
    }

    /// Extracts the output of internal RPCs from the batch's output for the frontend.
    pub(crate) fn take_heard(&mut self) -> Vec<(ServiceId, CallId, Heard)> {
        let mut heard = Vec::new();
        for outbound in self.out.extract_if(.., |outbound| outbound.call().0 >= INNER_CALLS) {
            let call = outbound.call();
            let Some(&asker) = self.inner.askers.get(&call) else { continue };
            match outbound {
                Outbound::Message { mut slices, .. } => {
                    let message = if slices.len() == 1 { slices.remove(0) } else { slices.concat().into() };
                    heard.push((asker, call, Heard::Message(message)));
                }
                Outbound::Messages { messages, .. } => {
                    let messages = messages.into_messages().into_iter().map(Heard::Message);
                    heard.extend(messages.map(|message| (asker, call, message)));
                }
                Outbound::Refused { .. } => {}
                Outbound::Finish { status, .. } => {
                    self.inner.askers.remove(&call);
                    heard.push((asker, call, Heard::End(status)));
                }
            }
        }
        heard
    }
}
