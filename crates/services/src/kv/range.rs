//! Serves Range and RangeStream requests from a published view.
//!
//! A range never enters the Raft log and never blocks the writer, because views are immutable. A small range is encoded
//! on the thread that received it. A large one is produced in the background as its client reads it.

use bytes::Bytes;
use cetera_mvcc::SortOrder;
use cetera_proto::etcdserverpb::RangeRequest;
use cetera_state::auth::Requirement;
use cetera_state::{Outline, range_query, validate};

use super::{Kv, Served};
use crate::access::NodeAccess;
use crate::caller::Caller;
use crate::calls::Call;
use crate::calls::wait::kv::Read;
use crate::context::{Context, decode_of_stream};
use crate::responses::Producer;
use crate::service::CallResult;
use crate::status::{Code, Error, malformed, other};
use crate::throttle::Request;
use crate::transport::CallId;

/// The key that `etcdctl endpoint health` and the HTTP health checks read.
pub(super) const HEALTH_KEY: &[u8] = b"health";

impl Kv {
    /// Handles Range (KV-1 to KV-10).
    pub(super) fn range<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
        let request = cetera_state::decode_range(&body).map_err(|error| malformed(&error))?;
        cx.meter.touch(call.id, &request.key, 0, false);
        cx.throttle(&call, Request::Range(&request))?;
        // A learner does not take part in read confirmation (G-10).
        if cx.published.is_restricted() && !call.caller.is_internal && !request.serializable {
            return Err(Error::NotSupportedForLearner.into());
        }
        validate::range(&request)?;
        let is_serializable = request.serializable;
        self.read(cx, call, Read::Range(request), is_serializable)
    }

    /// Handles RangeStream (KV-11, KV-12).
    pub(super) fn range_stream<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
        let request: RangeRequest = decode_of_stream(body)?;
        cx.meter.touch(call.id, &request.key, 0, false);
        cx.throttle(&call, Request::Range(&request))?;
        validate::range(&request)?;
        let query = range_query(&request)?;
        // etcd streams a sort target that has no order, and its clients rely on that.
        if query.sort_order != SortOrder::None && !query.is_default_ordering() {
            return Err(other(Code::Unimplemented, "RangeStream does not support custom sort orders"));
        }
        if query.has_revision_filters() {
            return Err(other(Code::Unimplemented, "RangeStream does not support revision filters"));
        }
        let is_serializable = request.serializable;
        self.read(cx, call, Read::RangeStream(request), is_serializable)
    }
}

/// Serves a Range. If it fits in `budget`, encodes the header and the response into one buffer.
pub(super) fn serve<N: NodeAccess>(
    cx: &mut Context<N>,
    call: CallId,
    caller: &Caller,
    request: &RangeRequest,
    budget: &mut u64,
) -> Served {
    check(cx, caller, request)?;
    let (view, query) = (&cx.published.view, range_query(request)?);
    cx.counts.ranges += 1;
    if request.range_end.is_empty() && !request.serializable {
        cx.read_revision = view.revision();
    }
    if cx.range_started_at.is_none() {
        cx.range_started_at = Some(cx.node.elapsed());
    }
    cx.headers.put(view.revision(), &mut cx.arena);
    let written = view.range_within(&query, budget, &mut cx.arena);
    let response = cx.arena.split();
    if let Ok(None) = written {
        // Finding out that the range is too large may have taken as long as a turn.
        *budget = 0;
        let outline = Outline::range(view.select(&query)?);
        return Ok(Some(Box::new(Producer::of_outline(cx.headers.shared(view.revision()), outline))));
    }
    cx.counts.inline_ranges[usize::from(written.is_err())] += 1;
    written?;
    cx.respond(call, vec![response.freeze()]);
    Ok(None)
}

pub(super) fn serve_stream<N: NodeAccess>(cx: &mut Context<N>, caller: &Caller, request: &RangeRequest) -> Served {
    check(cx, caller, request)?;
    let (view, query) = (&cx.published.view, range_query(request)?);
    let (header, selection) = (cx.headers.shared(view.revision()), view.select(&query)?);
    Ok(Some(Box::new(if query.is_default_ordering() || query.count_only {
        Producer::of_stream(header, selection, request.limit, cx.settings.max_request_bytes)
    } else {
        Producer::of_sorted_stream(header, selection, request.limit)
    })))
}

/// Checks that the caller may read the range.
fn check<N: NodeAccess>(cx: &Context<N>, caller: &Caller, request: &RangeRequest) -> Result<(), Error> {
    let RangeRequest { key, range_end, .. } = request;
    cx.check(caller, Requirement::Read { key, range_end }).map_err(|error| {
        // `etcdctl endpoint health` expects etcd's error. Other reads keep UserEmpty, which makes clients log in.
        let is_health_check = key == "health" && range_end.is_empty() && cx.is_nameless(caller);
        if is_health_check { Error::PermissionDenied } else { error }
    })
}
