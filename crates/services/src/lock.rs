//! Implements the Lock service, which provides named locks for clients that cannot maintain a lease and watch keys
//! themselves (LK-1, LK-2).

use bytes::Bytes;
use cetera_proto::etcdserverpb::{DeleteRangeRequest, DeleteRangeResponse};
use cetera_proto::services::{MethodId, ServiceId};
use cetera_proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use prost::Message as _;

use crate::access::NodeAccess;
use crate::calls::{Call, IdMap};
use crate::context::internal::CallOutput;
use crate::context::{Context, decode};
use crate::service::{CallResult, Service};
use crate::status::unimplemented;
use crate::throttle;
use crate::transport::CallId;
use crate::wait_queue::{JoinParams, WaitQueue, read};

pub(crate) struct Lock {
    queue: WaitQueue,
    /// Maps an internal DeleteRange to the client's Unlock RPC.
    unlocking: IdMap<CallId>,
}

impl Default for Lock {
    fn default() -> Self {
        Lock { queue: WaitQueue::new(ServiceId::Lock, "mutex: session is expired"), unlocking: IdMap::default() }
    }
}

impl<N: NodeAccess> Service<N> for Lock {
    fn request(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
        match call.method.id {
            MethodId::Lock => {
                let LockRequest { name, lease } = decode(body)?;
                self.queue.join(cx, call, JoinParams { name: &name, lease, value: None });
            }
            MethodId::Unlock => {
                let UnlockRequest { key } = decode(body)?;
                let delete = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
                cx.throttle(&call, throttle::Request::Delete(&delete))?;
                let internal_call = cx.call_internal(
                    ServiceId::Lock,
                    MethodId::DeleteRange,
                    &call.caller,
                    [delete.encode_to_vec().into()],
                );
                self.unlocking.insert(internal_call, call.id);
                cx.stream(call.id, ServiceId::Lock);
            }
            _ => return Err(unimplemented(call.method)),
        }
        Ok(())
    }

    fn on_internal_output(&mut self, cx: &mut Context<N>, internal_call: CallId, output: CallOutput) {
        if let Some(call) = self.unlocking.remove(&internal_call) {
            let result = output.message().and_then(|body| read::<DeleteRangeResponse>(&body));
            return cx.respond_result(call, result.map(|deleted| UnlockResponse { header: deleted.header }));
        }
        if let Some((call, result)) = self.queue.on_internal_output(cx, internal_call, output) {
            cx.respond_result(
                call,
                result.map(|acquisition| LockResponse { header: Some(acquisition.admitted), key: acquisition.key }),
            );
        }
    }

    fn cancel(&mut self, cx: &mut Context<N>, call: CallId) {
        self.queue.cancel(cx, call);
    }
}

impl Lock {
    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.queue.tick(cx);
    }

    /// Returns whether a tick has nothing to do.
    pub(crate) fn is_quiet(&self) -> bool {
        self.queue.is_quiet()
    }
}
