//! Handles Txn requests. A transaction goes through the Raft log unless it is read-only (TX-12).

use bytes::Bytes;
use cetera_proto::etcdserverpb::TxnRequest;
use cetera_proto::etcdserverpb::request_op::Request;
use cetera_proto::wire::raft_request;
use cetera_state::validate::RequestLimits;
use cetera_state::{quota, validate};

use crate::access::{NodeAccess, WorkKind};
use crate::calls::Call;
use crate::calls::wait::kv::{PendingRead, Wait};
use crate::context::{Context, decode};
use crate::service::Progress;
use crate::transport::CallId;
use crate::work::is_heavy;

/// Handles Txn (TX-1 to TX-13, Q-1).
pub(super) fn txn<N: NodeAccess>(cx: &mut Context<N>, call: Call, body: Bytes) -> Progress {
    let request: TxnRequest = decode(body.clone())?;
    let cost = quota::txn(&request);
    if cost > 0 {
        cx.check_disk()?;
        if !cx.fits_quota(cost) {
            return cx.over_quota(&call);
        }
    }
    validate::txn(&request, &RequestLimits { max_txn_ops: cx.settings.max_txn_ops })?;
    if !cetera_state::is_read_only(&request) {
        return cx.propose(&call, raft_request::TXN, &body);
    }
    let serializable = cetera_state::is_serializable(&request);
    let read = PendingRead { caller: call.caller, request };
    if serializable {
        return serve(cx, call.id, read);
    }
    cx.confirm(call.id, Wait::Txn(Box::new(read)));
    Ok(())
}

/// Evaluates a read-only transaction at the published revision.
pub(super) fn serve<N: NodeAccess>(cx: &mut Context<N>, call: CallId, read: PendingRead<TxnRequest>) -> Progress {
    let PendingRead { caller, request } = read;
    cx.check_txn(&caller, &request)?;
    cx.counts.ranges += (request.success.len() + request.failure.len()) as u64;
    let ranges = request.success.iter().chain(&request.failure).filter_map(|op| match &op.request {
        Some(Request::RequestRange(range)) => Some(range),
        _ => None,
    });
    if is_heavy(&cx.published.view, ranges) {
        return cx.work(call, WorkKind::Response, move |view| Ok(cetera_state::read_txn(view, &request)?.1));
    }
    let (revision, body) = cetera_state::read_txn(&cx.published.view, &request)?;
    let header = cx.headers.shared(revision);
    cx.respond(call, vec![header, body]);
    Ok(())
}
