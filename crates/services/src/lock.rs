//! Implements the Lock service, which provides named locks for clients that cannot maintain a lease and watch keys
//! themselves (LK-1, LK-2).

use bytes::Bytes;
use cetera_proto::etcdserverpb::{DeleteRangeRequest, DeleteRangeResponse};
use cetera_proto::services::{MethodId, ServiceId};
use cetera_proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use prost::Message as _;

use crate::access::NodeAccess;
use crate::calls::{Call, IdMap};
use crate::context::inner::Heard;
use crate::context::{Context, decode};
use crate::line::{Line, Wish, read};
use crate::seam::CallId;
use crate::service::{Progress, Service};
use crate::status::unimplemented;

/// The Lock service of one frontend thread.
pub(crate) struct Lock {
    line: Line,
    /// Maps an internal DeleteRange to the client's Unlock RPC.
    unlocking: IdMap<CallId>,
}

impl Default for Lock {
    fn default() -> Self {
        Lock { line: Line::new(ServiceId::Lock, "mutex: session is expired"), unlocking: IdMap::default() }
    }
}

impl<N: NodeAccess> Service<N> for Lock {
    fn request(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> Progress {
        match call.method.id {
            MethodId::Lock => {
                let LockRequest { name, lease } = decode(body)?;
                self.line.enter(cx, call, Wish { name: &name, lease, value: None });
            }
            MethodId::Unlock => {
                let UnlockRequest { key } = decode(body)?;
                let delete = DeleteRangeRequest { key, ..DeleteRangeRequest::default() }.encode_to_vec();
                let asked = cx.ask(ServiceId::Lock, MethodId::DeleteRange, &call.caller, [delete.into()]);
                self.unlocking.insert(asked, call.id);
                cx.stream(call.id, ServiceId::Lock);
            }
            _ => return Err(unimplemented(call.method)),
        }
        Ok(())
    }

    fn heard(&mut self, cx: &mut Context<N>, asked: CallId, heard: Heard) {
        if let Some(call) = self.unlocking.remove(&asked) {
            let result = heard.message().and_then(|body| read::<DeleteRangeResponse>(&body));
            return cx.answer(call, result.map(|deleted| UnlockResponse { header: deleted.header }));
        }
        if let Some((call, result)) = self.line.heard(cx, asked, heard) {
            cx.answer(call, result.map(|turn| LockResponse { header: Some(turn.admitted), key: turn.key }));
        }
    }

    fn cancel(&mut self, cx: &mut Context<N>, call: CallId) {
        self.line.give_up(cx, call);
    }
}

impl Lock {
    /// Runs periodic maintenance of the wait queue.
    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.line.tick(cx);
    }
}
