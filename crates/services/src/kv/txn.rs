//! Handles Txn requests. A transaction goes through the Raft log unless it is read-only (TX-12).

use bytes::Bytes;
use cetera_proto::etcdserverpb::compare::{CompareResult, CompareTarget};
use cetera_proto::etcdserverpb::{Compare, TxnRequest, request_op::Request};
use cetera_proto::wire::raft_request;
use cetera_state::validate::RequestLimits;
use cetera_state::{Body, TxnRead, quota, validate};
use prost::Message as _;

use super::{Kv, Served, screen};
use crate::access::NodeAccess;
use crate::caller::Caller;
use crate::calls::Call;
use crate::calls::wait::kv::Read;
use crate::context::Context;
use crate::responses::Producer;
use crate::service::CallResult;
use crate::status::{Code, malformed, other};
use crate::throttle;
use crate::transport::{CallId, Status};

/// A transaction of this length is cheap to decode, so it is not screened first.
const UNSCREENED_BYTES_MAX: usize = 8 << 10;

impl Kv {
    /// Handles Txn (TX-1 to TX-13, Q-1).
    pub(super) fn txn<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
        if body.len() > UNSCREENED_BYTES_MAX
            && let Some(result) = screen(cx, &call, &body)
        {
            return result;
        }
        let mut request = cetera_state::decode_txn(&body).map_err(|error| malformed(&error))?;
        let is_read_only = cetera_state::is_read_only(&request);
        cx.meter.touch_txn(call.id, &request);
        cx.throttle(&call, throttle::Request::Txn(&request))?;
        let cost = quota::txn(&request);
        if let Some(result) = cx.reject_growth(&call, cost) {
            return result;
        }
        validate::txn(&request, &RequestLimits { max_txn_ops: cx.settings.max_txn_ops })?;
        let is_rewritten = prepare(&mut request)?;
        if !is_read_only {
            let body = if is_rewritten { request.encode_to_vec().into() } else { body };
            return cx.propose(&call, raft_request::TXN, &body);
        }
        let is_serializable = cetera_state::is_serializable(&request);
        self.read(cx, call, Read::Txn(request), is_serializable)
    }
}

/// Keeps requests that apply would misread out of the log, because apply must treat them as etcd does. Rejects unknown
/// comparisons (TX-4), and replaces negative revisions with 0 (TX-7). Returns whether the request has changed.
fn prepare(request: &mut TxnRequest) -> Result<bool, Status> {
    request.compare.iter().try_for_each(check_compare)?;
    let mut is_rewritten = false;
    for op in request.success.iter_mut().chain(&mut request.failure) {
        match &mut op.request {
            Some(Request::RequestRange(range)) if range.revision < 0 => (range.revision, is_rewritten) = (0, true),
            Some(Request::RequestTxn(nested)) => is_rewritten |= prepare(nested)?,
            _ => {}
        }
    }
    Ok(is_rewritten)
}

fn check_compare(compare: &Compare) -> Result<(), Status> {
    let unknown = |field, value| other(Code::InvalidArgument, format!("etcdserver: unknown compare {field} {value}"));
    CompareResult::try_from(compare.result).map_err(|_| unknown("result", compare.result))?;
    CompareTarget::try_from(compare.target).map_err(|_| unknown("target", compare.target))?;
    Ok(())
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
