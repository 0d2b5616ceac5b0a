//! Sends large responses in parts, as their clients read them.
//!
//! A background job produces one part of one response, and the next part is produced only after the connection has
//! taken it. A response therefore holds about one part of memory, however large it is. Clients take turns, so one
//! client's backlog of responses cannot starve another client.

mod producer;
mod range_stream;
mod response;
mod sorted_stream;

use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};

use cetera_mvcc::View;
use cetera_proto::services::ServiceId;

pub(crate) use self::producer::Producer;
use self::response::{Response, Stage};
use crate::access::NodeAccess;
use crate::budget::{Category, Charge};
use crate::caller::ClientId;
use crate::context::Context;
use crate::fair::FairQueue;
use crate::limits;
use crate::service::CallResult;
use crate::status::ok;
use crate::transport::{CallId, Outbound, PREFIX_BYTES, Status};

struct Produced {
    /// Starts with the gRPC prefix if it starts a message.
    data: Bytes,
    /// The size of the allocation behind `data`.
    capacity: usize,
    ends_message: bool,
    ends_call: bool,
}

/// Jobs in flight per frontend thread. With two, one part is produced while another is sent.
const JOBS_MAX: usize = 2;
/// The responses that a client may have while memory is exhausted. They wait for each other, and more are rejected.
const CLIENT_RESPONSES_MIN: usize = 64;
/// Interval at which a client may start another response with the smallest part, although it has not read its others.
const EXTRA_PART_MS: u64 = 1_000;

#[derive(Default)]
pub(crate) struct Responses {
    open: BTreeMap<CallId, Response>,
    clients: BTreeMap<ClientId, Client>,
    /// Responses that are waiting for a job.
    ready: FairQueue<CallId>,
    /// Number of jobs in flight.
    jobs: usize,
    /// The response whose sort has memory beyond the budget.
    favored_sort: Option<CallId>,
    /// The estimated memory of detached views.
    pinned: Option<Charge>,
}

#[derive(Default)]
struct Client {
    responses: usize,
    /// Number of responses that hold a part.
    parts: usize,
    /// When one of its responses last got a first part.
    started_ms: u64,
    /// Responses that wait for memory, or for the client to read its other parts.
    starved: VecDeque<CallId>,
}

impl Responses {
    /// Starts the response to a read. Fails if memory is exhausted and the client has reached its share.
    pub(crate) fn start_read<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        (call, client): (CallId, ClientId),
        producer: Producer,
    ) -> CallResult {
        let (held, responses) = (producer.held_bytes(), self.clients.get(&client).map_or(0, |it| it.responses));
        let is_within_share = responses == 0 || responses < CLIENT_RESPONSES_MIN && held <= limits::PART_BYTES_MIN;
        if !is_within_share && cx.memory.try_charge(Category::Responses, held + limits::PART_BYTES_MIN).is_none() {
            return Err(cx.memory.exhausted());
        }
        self.start(cx, (call, client), None, producer);
        Ok(())
    }

    /// Starts a response. That of a write has the view from its apply, and is never rejected.
    pub(crate) fn start<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        (call, client): (CallId, ClientId),
        applied: Option<View>,
        producer: Producer,
    ) {
        cx.stream(call, ServiceId::Kv);
        self.open.insert(call, Response::new(cx, client, applied, producer));
        self.clients.entry(client).or_default().responses += 1;
        self.ready.push(client, call);
    }

    /// Starts jobs for the responses whose turn it is.
    pub(crate) fn schedule<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        while self.jobs < JOBS_MAX
            && let Some(call) = self.ready.pop()
        {
            let Some(response) = self.open.get_mut(&call) else { continue };
            let client = self.clients.get_mut(&response.client).expect("a response has a client");
            let largest =
                cx.sizes.part_bytes.min(if cx.memory.is_low() { limits::LOW_PART_BYTES_MAX } else { usize::MAX });
            let smallest = limits::PART_BYTES_MIN.min(largest);
            let wanted = (limits::CLIENT_PARTS_BYTES_MAX / client.responses).clamp(smallest, largest);
            let now_ms = cx.node.now_ms();
            let is_entitled = response.has_started || client.parts == 0 || now_ms >= client.started_ms + EXTRA_PART_MS;
            let (bytes, charge) = match cx.memory.try_charge(Category::Responses, wanted) {
                Some(charge) => (wanted, charge),
                None if is_entitled => (smallest, cx.memory.charge(Category::Responses, smallest)),
                None => {
                    client.starved.push_back(call);
                    continue;
                }
            };
            if !std::mem::replace(&mut response.has_started, true) {
                client.started_ms = now_ms;
            }
            client.parts += 1;
            self.jobs += 1;
            response.stage = Stage::Producing(charge);
            response.reserve_sort(cx, call, &mut self.favored_sort);
            response.run_job(cx, call, bytes);
        }
    }

    /// Sends the part that a job has produced.
    pub(crate) fn on_job_result<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, result: CallResult) {
        let Some(response) = self.open.get_mut(&call) else { return };
        let Stage::Producing(mut charge) = std::mem::replace(&mut response.stage, Stage::Sending) else { return };
        self.jobs -= 1;
        if let Err(cause) = result {
            let status = response.failure(cause);
            return self.end(cx, call, status);
        }
        if let Some(Produced { data, capacity, ends_message, ends_call }) = response.take_produced() {
            charge.resize(capacity);
            let data = charge.attach(data);
            let is_whole = ends_message && !response.is_mid_message;
            response.is_mid_message = !ends_message;
            response.is_blocked |= !ends_message;
            response.progress_ms = cx.node.now_ms();
            cx.out.push(match is_whole {
                true => Outbound::Message { call, slices: vec![data.slice(PREFIX_BYTES..)] },
                false => Outbound::Part { call, data, is_last: ends_message },
            });
            if ends_call {
                return self.end(cx, call, ok());
            }
        }
        if !response.is_blocked {
            self.drained(call);
        }
    }

    /// Pauses a stream of several messages whose output has exceeded its budget.
    pub(crate) fn full(&mut self, call: CallId) {
        if let Some(response) = self.open.get_mut(&call) {
            response.is_blocked = true;
        }
    }

    /// Queues a response for its next part.
    pub(crate) fn drained(&mut self, call: CallId) {
        let Some(response) = self.open.get_mut(&call) else { return };
        response.is_blocked = false;
        if matches!(response.stage, Stage::Sending) {
            response.stage = Stage::Queued;
            let id = response.client;
            self.ready.push(id, call);
            self.release_part(id);
        }
    }

    /// Records that a client holds one part fewer, which makes room for one of its starved responses.
    fn release_part(&mut self, id: ClientId) {
        let client = self.clients.get_mut(&id).expect("a response has a client");
        client.parts -= 1;
        if let Some(call) = std::iter::from_fn(|| client.starved.pop_front()).find(|call| self.open.contains_key(call))
        {
            self.ready.push(id, call);
        }
    }

    pub(crate) fn remove(&mut self, call: CallId) {
        let Some(response) = self.open.remove(&call) else { return };
        self.favored_sort.take_if(|favored| *favored == call);
        self.jobs -= usize::from(matches!(response.stage, Stage::Producing(_)));
        if !matches!(response.stage, Stage::Queued) {
            self.release_part(response.client);
        }
        let client = self.clients.get_mut(&response.client).expect("a response has a client");
        client.responses -= 1;
        if client.responses == 0 {
            self.clients.remove(&response.client);
        }
    }

    fn end<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, status: Status) {
        self.remove(call);
        cx.end(call, status);
    }

    /// Moves the responses to the latest view, ends those that have held resources for too long, and retries those that
    /// are waiting for memory.
    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        let (now_ms, latest) = (cx.node.now_ms(), &cx.published.view);
        let (mut ended, mut pinned_bytes) = (Vec::new(), 0);
        for (call, response) in &mut self.open {
            pinned_bytes = pinned_bytes.max(response.update_view(latest, now_ms));
            ended.extend(response.expiry(cx, now_ms).map(|status| (*call, status)));
        }
        self.pinned = (pinned_bytes > 0).then(|| cx.memory.charge(Category::Views, pinned_bytes));
        for (call, status) in ended {
            self.end(cx, call, status);
        }
        self.ready.retain(|call| self.open.contains_key(call));
        for (id, client) in &mut self.clients {
            client.starved.drain(..).for_each(|call| self.ready.push(*id, call));
        }
    }

    /// Returns whether a tick has nothing to do.
    pub(crate) fn is_quiet(&self) -> bool {
        self.open.is_empty()
    }
}
