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
use crate::transport::{CallId, Outbound, Status};

/// The first ID of internal RPCs. Client RPC IDs and renewal slots are lower.
pub(crate) const FIRST_INTERNAL_CALL: u64 = 3 << 62;

#[derive(Default)]
pub(crate) struct InternalCalls {
    started: u64,
    /// The calling service of each open RPC.
    owners: IdMap<ServiceId>,
    steps: Vec<Step>,
}

/// A queued action on an internal RPC.
pub(crate) enum Step {
    /// Start it with these request messages.
    Begin(Call, Vec<Bytes>),
    Full(CallId),
    Drained(CallId),
    Cancel(CallId),
}

/// The output of an internal RPC.
#[derive(Debug)]
pub(crate) enum CallOutput {
    /// A response message. For a unary RPC, the `End` that follows can be ignored.
    Message(Bytes),
    End(Status),
}

impl CallOutput {
    /// Returns the response of a unary RPC, or its error.
    pub(crate) fn message(self) -> Result<Bytes, Status> {
        match self {
            CallOutput::Message(body) => Ok(body),
            CallOutput::End(status) => Err(status.without_code()),
        }
    }
}

impl InternalCalls {
    /// Takes the actions queued since the last call.
    pub(crate) fn take_steps(&mut self) -> Vec<Step> {
        std::mem::take(&mut self.steps)
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.owners.is_empty()
    }
}

impl<N: NodeAccess> Context<N> {
    /// Queues an internal RPC on behalf of `caller`. Its responses go to `Service::on_internal_output` of `owner`.
    pub(crate) fn call_internal(
        &mut self,
        owner: ServiceId,
        method: MethodId,
        caller: &Caller,
        messages: impl IntoIterator<Item = Bytes>,
    ) -> CallId {
        let id = CallId(FIRST_INTERNAL_CALL + self.internal.started);
        self.internal.started += 1;
        self.internal.owners.insert(id, owner);
        let call = Call { id, method: method.method(), caller: caller.clone() };
        self.internal.steps.push(Step::Begin(call, messages.into_iter().collect()));
        id
    }

    /// Cancels an internal RPC and discards its further output.
    pub(crate) fn cancel_internal(&mut self, call: CallId) {
        self.internal.owners.remove(&call);
        self.internal.steps.push(Step::Cancel(call));
    }

    /// Pauses or resumes the responses of an internal RPC.
    pub(crate) fn set_backpressure(&mut self, call: CallId, is_full: bool) {
        self.internal.steps.push(if is_full { Step::Full(call) } else { Step::Drained(call) });
    }

    /// Extracts the output of internal RPCs from the batch's output for the frontend.
    pub(crate) fn take_internal_outputs(&mut self) -> Vec<(ServiceId, CallId, CallOutput)> {
        let mut outputs = Vec::new();
        for outbound in self.out.extract_if(.., |outbound| outbound.call().0 >= FIRST_INTERNAL_CALL) {
            let call = outbound.call();
            let Some(&owner) = self.internal.owners.get(&call) else { continue };
            match outbound {
                Outbound::Message { mut slices, .. } => {
                    let message = if slices.len() == 1 { slices.remove(0) } else { slices.concat().into() };
                    outputs.push((owner, call, CallOutput::Message(message)));
                }
                Outbound::Messages { messages, .. } => {
                    let messages = messages.into_messages().into_iter().map(CallOutput::Message);
                    outputs.extend(messages.map(|message| (owner, call, message)));
                }
                Outbound::Part { .. } => unreachable!("internal RPCs receive whole messages"),
                Outbound::Rejected { .. } | Outbound::Identified { .. } | Outbound::Queued { .. } => {}
                Outbound::Finish { status, .. } | Outbound::Refused { status, .. } => {
                    self.internal.owners.remove(&call);
                    outputs.push((owner, call, CallOutput::End(status)));
                }
            }
        }
        outputs
    }
}
