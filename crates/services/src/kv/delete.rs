//! Completes DeleteRange. If the disk has no room for the delete, the error has a command for the same range.

use bytes::Bytes;
use cetera_node::event::{Rejection, Reply};
use cetera_proto::etcdserverpb::DeleteRangeRequest;

use super::Kv;
use crate::access::NodeAccess;
use crate::caller::ClientId;
use crate::context::{Context, decode};
use crate::service::CallResult;
use crate::transport::{CallId, Status};

impl Kv {
    pub(super) fn finish_delete<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: (CallId, ClientId),
        request: Bytes,
        reply: Reply,
    ) -> CallResult {
        match reply {
            Reply::Applied(result) => self.respond_applied(cx, call, result),
            Reply::Rejected(rejection @ Rejection::NoSpaceToDelete) => {
                let DeleteRangeRequest { key, range_end, .. } = decode(request)?;
                Err(Status { message: cetera_formats::delete_refusal(Some((&key, &range_end))), ..rejection.into() })
            }
            reply => Err(cx.reply_to_status(reply)),
        }
    }
}
