//! Implements the KV service. Put, DeleteRange and Compact are handled here; ranges and transactions are in the
//! submodules.

mod range;
mod range_stream;
mod txn;

use std::collections::VecDeque;

use bytes::Bytes;
use cetera_node::event::Reply;
use cetera_proto::etcdserverpb::{CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest};
use cetera_proto::services::MethodId;
use cetera_proto::wire::raft_request;
use cetera_state::{Applied, ApplyError, quota, validate};

use self::range_stream::RangeStream;
use crate::access::NodeAccess;
use crate::calls::wait::kv::{PendingRead, Wait};
use crate::calls::{Call, IdMap};
use crate::context::{Context, decode};
use crate::service::{Progress, Service};
use crate::status::unimplemented;
use crate::transport::CallId;

/// Budget for Range response bytes per turn; further ranges wait for the next turn. Connections flush between turns, so
/// responses are sent while they are still in the CPU cache, and a small RPC does not queue behind many large ones.
pub(crate) const RANGES_PER_TURN_BYTES: usize = 256 << 10;

#[derive(Default)]
pub(crate) struct Kv {
    /// Ranges that are ready and waiting for their turn, at most one per open RPC.
    ranges: VecDeque<(CallId, Box<PendingRead<RangeRequest>>)>,
    /// Range response bytes produced in this turn.
    range_bytes: usize,
    streams: IdMap<Box<RangeStream>>,
    /// Range streams that continue in the next turn, unless they are paused by backpressure.
    ready_streams: Vec<CallId>,
    /// The compacted revision against which range streams were last checked.
    streams_compacted: i64,
}

impl<N: NodeAccess> Service<N> for Kv {
    fn request(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> Progress {
        match call.method.id {
            MethodId::Range => self.range(cx, call, body),
            MethodId::RangeStream => self.range_stream(cx, call, body),
            MethodId::Put => put(cx, &call, body),
            MethodId::DeleteRange => delete_range(cx, &call, body),
            MethodId::Txn => txn::txn(cx, call, body),
            MethodId::Compact => compact(cx, &call, body),
            _ => Err(unimplemented(call.method)),
        }
    }

    fn cancel(&mut self, _: &mut Context<N>, call: CallId) {
        self.streams.remove(&call);
    }

    fn full(&mut self, _: &mut Context<N>, call: CallId) {
        if let Some(stream) = self.streams.get_mut(&call) {
            stream.paused = true;
        }
    }

    fn drained(&mut self, cx: &mut Context<N>, call: CallId) {
        self.resume_stream(cx, call);
    }
}

impl Kv {
    pub(crate) fn resume<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: CallId,
        wait: Wait,
        reply: Reply,
    ) -> Progress {
        match (wait, reply) {
            (Wait::Range(read), Reply::Read) => self.range_in_turn(cx, call, read),
            (Wait::RangeStream(read), Reply::Read) => self.serve_range_stream(cx, call, *read),
            (Wait::Txn(read), Reply::Read) => txn::serve(cx, call, *read),
            (Wait::Compaction, Reply::Applied(result)) => settle(cx, call, result),
            (Wait::Settled(slices), Reply::Settled) => {
                cx.respond(call, slices);
                Ok(())
            }
            (_, reply) => Err(cx.reply_to_status(reply)),
        }
    }

    pub(crate) fn begin(&mut self) {
        self.range_bytes = 0;
    }

    pub(crate) fn pending(&self) -> bool {
        !self.ranges.is_empty() || !self.ready_streams.is_empty()
    }

    pub(crate) fn turn<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.serve_ranges(cx);
        self.serve_streams(cx);
    }

    /// Ends range streams whose revision has been compacted.
    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.end_compacted_streams(cx);
    }
}

/// Handles Put (KV-13 to KV-16, Q-1).
fn put<N: NodeAccess>(cx: &mut Context<N>, call: &Call, body: Bytes) -> Progress {
    let request: PutRequest = decode(body.clone())?;
    cx.check_disk()?;
    if !cx.fits_quota(quota::put(&request)) {
        return cx.over_quota(call);
    }
    validate::put(&request)?;
    cx.propose(call, raft_request::PUT, &body)
}

/// Handles DeleteRange (KV-17).
fn delete_range<N: NodeAccess>(cx: &mut Context<N>, call: &Call, body: Bytes) -> Progress {
    let request: DeleteRangeRequest = decode(body.clone())?;
    validate::delete_range(&request)?;
    cx.propose(call, raft_request::DELETE_RANGE, &body)
}

/// Handles Compact (KV-18). Space is reclaimed in the background, and a `physical` request waits for that to finish.
fn compact<N: NodeAccess>(cx: &mut Context<N>, call: &Call, body: Bytes) -> Progress {
    let request: CompactionRequest = decode(body.clone())?;
    if request.physical {
        cx.propose_for(call, raft_request::COMPACTION, &body, Wait::Compaction)
    } else {
        cx.propose(call, raft_request::COMPACTION, &body)
    }
}

/// Holds the response to an applied compaction until its background work finishes.
fn settle<N: NodeAccess>(cx: &mut Context<N>, call: CallId, result: Result<Applied, ApplyError>) -> Progress {
    let slices = cx.applied(result?);
    cx.outbox.settling.push(cx.ticket(call));
    cx.wait(call, Wait::Settled(slices));
    Ok(())
}
