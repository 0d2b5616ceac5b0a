//! Handles Txn requests. A transaction goes through the Raft log unless it is read-only (TX-12).

use bytes::Bytes;
use cetera_proto::etcdserverpb::TxnRequest;
use cetera_proto::wire::raft_request;
use cetera_state::validate::RequestLimits;
use cetera_state::{Body, TxnRead, quota, validate};
use prost::Message as _;

use super::{Kv, Served};
use crate::access::NodeAccess;
use crate::caller::Caller;
use crate::calls::Call;
use crate::calls::wait::kv::Read;
use crate::context::{Context, decode};
use crate::responses::Producer;
use crate::service::Progress;
use crate::transport::CallId;

impl Kv {
    /// Handles Txn (TX-1 to TX-13, Q-1).
    pub(super) fn txn<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> Progress {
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
        let is_serializable = cetera_state::is_serializable(&request);
        self.read(cx, call, Read::Txn(request), is_serializable)
    }
}

/// Evaluates a read-only transaction at the published revision.
pub(super) fn serve<N: NodeAccess>(
    cx: &mut Context<N>,
    call: CallId,
    caller: &Caller,
    request: &TxnRequest,
    budget: &mut u64,
) -> Served {
    cx.check_txn(caller, request)?;
    cx.counts.ranges += (request.success.len() + request.failure.len()) as u64;
    let read = cetera_state::read_txn(&cx.published.view, request, budget)?;
    let header = cx.headers.shared(cx.published.view.revision());
    Ok(match read {
        TxnRead::Decided(Body::Encoded(body)) => {
            cx.respond(call, vec![header, body]);
            None
        }
        TxnRead::Decided(Body::Outlined(outline)) => Some(Box::new(Producer::of_outline(header, outline))),
        TxnRead::Slow(txn) => Some(Box::new(Producer::of_txn(header, txn, request.encoded_len()))),
    })
}
