//! Implements the KV service. Put, DeleteRange and Compact are handled here; ranges and transactions are in the
//! submodules.

mod delete;
mod range;
mod screen;
mod txn;

use bytes::Bytes;
use cetera_node::event::{Event, Reply};
use cetera_proto::etcdserverpb::{CompactionRequest, DeleteRangeRequest};
use cetera_proto::services::MethodId;
use cetera_proto::wire::raft_request;
use cetera_state::{Applied, ApplyError, quota, validate};

pub(crate) use self::screen::screen;
use crate::access::NodeAccess;
use crate::caller::ClientId;
use crate::calls::Call;
use crate::calls::wait::kv::{PendingRead, Read, Wait};
use crate::context::{Context, decode};
use crate::fair::FairQueue;
use crate::limits;
use crate::responses::{Producer, Responses};
use crate::service::{CallResult, Service};
use crate::status::{malformed, unimplemented};
use crate::throttle::Request;
use crate::transport::{CallId, JobOutput, Status};

/// Budget for the bytes that reads examine per turn; further reads wait for the next turn. Connections flush between
/// turns, so responses are sent while they are still in the CPU cache, and a small RPC does not queue behind many large
/// ones.
pub(crate) const RANGES_PER_TURN_BYTES: usize = 256 << 10;

#[derive(Default)]
pub(crate) struct Kv {
    /// Reads that are ready and waiting for their turn, at most one per open RPC.
    reads: FairQueue<(CallId, Box<PendingRead>)>,
    /// The bytes that reads have examined in this turn.
    read_bytes: usize,
    responses: Responses,
}

impl<N: NodeAccess> Service<N> for Kv {
    fn request(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
        match call.method.id {
            MethodId::Range => self.range(cx, call, body),
            MethodId::RangeStream => self.range_stream(cx, call, body),
            MethodId::Put => put(cx, &call, body),
            MethodId::DeleteRange => delete_range(cx, &call, body),
            MethodId::Txn => self.txn(cx, call, body),
            MethodId::Compact => compact(cx, &call, body),
            _ => Err(unimplemented(call.method)),
        }
    }

    fn cancel(&mut self, _: &mut Context<N>, call: CallId) {
        self.responses.remove(call);
    }

    fn on_job_result(&mut self, cx: &mut Context<N>, call: CallId, output: Result<JobOutput, Status>) {
        self.responses.on_job_result(cx, call, output.map(drop));
    }

    fn full(&mut self, _: &mut Context<N>, call: CallId) {
        self.responses.full(call);
    }

    fn drained(&mut self, _: &mut Context<N>, call: CallId) {
        self.responses.drained(call);
    }
}

impl Kv {
    pub(crate) fn resume<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: CallId,
        wait: Wait,
        reply: Reply,
    ) -> CallResult {
        match (wait, reply) {
            (Wait::Read(read), Reply::Read) => self.read_in_turn(cx, call, read),
            (Wait::Delete(client, request), reply) => self.finish_delete(cx, (call, client), request, reply),
            (Wait::Compaction, Reply::Applied(result)) => settle(cx, call, result),
            (Wait::Settled(slices), Reply::Settled) => {
                cx.respond(call, slices);
                Ok(())
            }
            (_, reply) => Err(cx.reply_to_status(reply)),
        }
    }

    /// Responds to a write with the result of applying it.
    pub(crate) fn respond_applied<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        (call, client): (CallId, ClientId),
        result: Result<Applied, ApplyError>,
    ) -> CallResult {
        let Ok(Applied { revision, deferred: Some(deferred), .. }) = result else {
            return cx.respond_applied(call, result);
        };
        let producer = Producer::of_outline(cx.headers.shared(revision), deferred.outline);
        self.responses.start(cx, (call, client), Some(deferred.view), producer);
        Ok(())
    }

    pub(crate) fn begin(&mut self) {
        self.read_bytes = 0;
    }

    pub(crate) fn pending(&self) -> bool {
        !self.reads.is_empty()
    }

    /// Serves queued reads until the turn's budget is spent.
    pub(crate) fn turn<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        while self.read_bytes < RANGES_PER_TURN_BYTES
            && let Some((call, read)) = self.reads.pop()
        {
            if cx.forget(call)
                && let Err(status) = self.serve(cx, call, &read)
            {
                cx.finish(call, status);
            }
        }
    }

    pub(crate) fn schedule<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.responses.schedule(cx);
    }

    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.responses.tick(cx);
    }

    /// Returns whether a tick has nothing to do.
    pub(crate) fn is_quiet(&self) -> bool {
        self.responses.is_quiet()
    }

    /// Starts a read. A linearizable one first waits for a read confirmation.
    fn read<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: Call,
        request: Read,
        is_serializable: bool,
    ) -> CallResult {
        let read = Box::new(PendingRead { caller: call.caller, request });
        if is_serializable {
            return self.read_in_turn(cx, call.id, read);
        }
        if read.caller.is_internal && matches!(&read.request, Read::Range(range) if range.key == range::HEALTH_KEY) {
            cx.node.send(Event::Probe(cx.ticket(call.id)));
            cx.wait(call.id, Wait::Read(read));
        } else {
            cx.confirm(call.id, Wait::Read(read));
        }
        Ok(())
    }

    /// Serves a read now, or queues it if others are waiting or the turn's budget is spent.
    fn read_in_turn<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, read: Box<PendingRead>) -> CallResult {
        if self.reads.is_empty() && self.read_bytes < RANGES_PER_TURN_BYTES {
            return self.serve(cx, call, &read);
        }
        cx.wait(call, Wait::Turn);
        self.reads.push(read.caller.client, (call, read));
        Ok(())
    }

    fn serve<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, read: &PendingRead) -> CallResult {
        let PendingRead { caller, request } = read;
        let allowed =
            cx.sizes.inline_bytes.min(if cx.memory.is_low() { limits::LOW_INLINE_BYTES_MAX } else { u64::MAX });
        let mut budget = allowed;
        let producer = match request {
            Read::Range(request) => range::serve(cx, call, caller, request, &mut budget),
            Read::RangeStream(request) => range::serve_stream(cx, caller, request),
            Read::Txn(request) => txn::serve(cx, call, caller, request, &mut budget),
        };
        self.read_bytes += (allowed - budget) as usize;
        producer?.map_or(Ok(()), |producer| self.responses.start_read(cx, (call, caller.client), *producer))
    }
}

/// The outcome of a read: `None` if it has been answered, or else the producer of its large response.
type Served = Result<Option<Box<Producer>>, Status>;

/// Handles Put (KV-13 to KV-16, Q-1).
fn put<N: NodeAccess>(cx: &mut Context<N>, call: &Call, body: Bytes) -> CallResult {
    let request = cetera_state::decode_put(&body).map_err(|error| malformed(&error))?;
    cx.meter.touch(call.id, &request.key, request.key.len() + request.value.len(), request.lease != 0);
    cx.throttle(call, Request::Put)?;
    if let Some(result) = cx.reject_growth(call, quota::put(&request)) {
        return result;
    }
    validate::put(&request)?;
    cx.propose(call, raft_request::PUT, &body)
}

/// Handles DeleteRange (KV-17).
fn delete_range<N: NodeAccess>(cx: &mut Context<N>, call: &Call, body: Bytes) -> CallResult {
    let request: DeleteRangeRequest = decode(body.clone())?;
    cx.meter.touch(call.id, &request.key, 0, false);
    cx.throttle(call, Request::Delete(&request))?;
    validate::delete_range(&request)?;
    cx.propose_for(call, raft_request::DELETE_RANGE, &body, Wait::Delete(call.caller.client, body.clone()))
}

/// Handles Compact (KV-18). Space is reclaimed in the background, and a `physical` request waits for that to finish.
fn compact<N: NodeAccess>(cx: &mut Context<N>, call: &Call, body: Bytes) -> CallResult {
    let request: CompactionRequest = decode(body.clone())?;
    cx.throttle(call, Request::Compact(&request))?;
    if request.physical {
        cx.propose_for(call, raft_request::COMPACTION, &body, Wait::Compaction)
    } else {
        cx.propose(call, raft_request::COMPACTION, &body)
    }
}

/// Holds the response to an applied compaction until its background work finishes.
fn settle<N: NodeAccess>(cx: &mut Context<N>, call: CallId, result: Result<Applied, ApplyError>) -> CallResult {
    let slices = cx.applied(result?);
    cx.outbox.settling.push(cx.ticket(call));
    cx.wait(call, Wait::Settled(slices));
    Ok(())
}
