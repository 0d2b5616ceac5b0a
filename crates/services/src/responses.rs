//! Sends large responses in parts, as their clients read them.
//!
//! A background job produces one part of one response, and the next part is produced only after the connection has
//! taken it. A response therefore holds about one part of memory, however large it is. Clients take turns, so each gets
//! an equal share of the jobs, however many responses it has.
//!
//! A response reads from the latest view for as long as that view has its revision. After a compaction, the response is
//! *detached*: it keeps the last suitable view, and with it the disk space that the compaction frees, for a limited
//! time.

mod producer;
mod range_stream;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use cetera_mvcc::{Allowance, View};
use cetera_proto::services::ServiceId;

pub(crate) use self::producer::Producer;
use self::producer::{Part, Produced};
use crate::access::{NodeAccess, WorkKind};
use crate::budget::{Category, Charge};
use crate::caller::ClientId;
use crate::context::Context;
use crate::context::internal::FIRST_INTERNAL_CALL;
use crate::fair::FairQueue;
use crate::service::Progress;
use crate::status::{Code, Error, ok, other};
use crate::transport::{CallId, Outbound, PREFIX_BYTES, Status};

/// Jobs in flight per frontend thread. With two, one part is produced while another is sent.
const JOBS_MAX: usize = 2;
/// The memory for one client's parts. A client with many responses gets smaller parts.
const CLIENT_BYTES: usize = 4 << 20;
/// The smallest part. Every client may have one, even if memory is exhausted, so that no client can block another.
const PART_BYTES_MIN: usize = 16 << 10;
/// The largest part while memory is short.
const TIGHT_PART_BYTES: usize = 64 << 10;
/// The responses that a client may have while memory is exhausted. They wait for each other, and more are rejected.
const CLIENT_RESPONSES_MIN: usize = 64;
/// The memory for a sort while the budget has no room for more.
const SORT_BYTES_MIN: usize = 32 << 10;
/// How long a client may read nothing while its response is detached or memory is short.
const STALL_MS_MAX: u64 = 30_000;
/// How long a response may stay detached: normally, and while memory is short.
const DETACHED_MS_MAX: (u64, u64) = (600_000, 60_000);
/// The index memory that a later write copies, and that a detached view therefore keeps: about one leaf.
const PINNED_BYTES_PER_WRITE: usize = 2 << 10;
/// The index memory per key, which bounds what a detached view keeps.
const PINNED_BYTES_PER_KEY: usize = 100;

#[derive(Default)]
pub(crate) struct Responses {
    open: BTreeMap<CallId, Response>,
    clients: BTreeMap<ClientId, Client>,
    /// Responses that are waiting for a job.
    ready: FairQueue<CallId>,
    /// Number of jobs in flight.
    jobs: usize,
    /// The estimated memory of detached views.
    pinned: Option<Charge>,
}

#[derive(Default)]
struct Client {
    responses: usize,
    /// Number of responses that hold a part.
    parts: usize,
    /// Responses that wait for memory, or for the client to read its other parts.
    starved: VecDeque<CallId>,
}

struct Response {
    client: ClientId,
    view: View,
    /// The oldest revision that the response reads at.
    revision: i64,
    /// Shared with the job in flight, which is skipped if the response has ended.
    shared: Arc<Mutex<(Producer, Option<Part>)>>,
    is_range_stream: bool,
    stage: Stage,
    /// Whether the frontend has reported that it cannot take more.
    is_blocked: bool,
    is_mid_message: bool,
    /// When the frontend last took a part.
    progress_ms: u64,
    detached_ms: Option<u64>,
    /// The memory that a sort asks for, and its charge once it is granted.
    sort: (usize, Option<Charge>),
    _held: Charge,
}

enum Stage {
    Queued,
    /// A job is producing a part, for which memory is reserved.
    Producing(Charge),
    /// The client has not read the last part yet.
    Sending,
}

impl Responses {
    /// Starts the response to a read. Fails if memory is exhausted and the client has reached its share.
    pub(crate) fn start_read<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        (call, client): (CallId, ClientId),
        producer: Producer,
    ) -> Progress {
        let (held, responses) = (producer.held_bytes(), self.clients.get(&client).map_or(0, |it| it.responses));
        let is_within_share = responses == 0 || responses < CLIENT_RESPONSES_MIN && held <= PART_BYTES_MIN;
        if !is_within_share && cx.memory.try_charge(Category::Responses, held + PART_BYTES_MIN).is_none() {
            return Err(cx.memory.exhausted());
        }
        self.start(cx, (call, client), cx.published.view.clone(), producer);
        Ok(())
    }

    /// Starts a response that reads from `view`. The response to a write is never rejected, because it has been applied.
    pub(crate) fn start<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        (call, client): (CallId, ClientId),
        view: View,
        producer: Producer,
    ) {
        let response = Response {
            client,
            view,
            revision: producer.revision(),
            is_range_stream: producer.is_range_stream(),
            stage: Stage::Queued,
            is_blocked: false,
            is_mid_message: false,
            progress_ms: cx.node.now_ms(),
            detached_ms: None,
            sort: (0, None),
            _held: cx.memory.charge(Category::Responses, size_of::<Response>() + producer.held_bytes()),
            shared: Arc::new(Mutex::new((producer, None))),
        };
        cx.stream(call, ServiceId::Kv);
        self.open.insert(call, response);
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
            let largest = cx.sizes.part_bytes.min(if cx.memory.is_tight() { TIGHT_PART_BYTES } else { usize::MAX });
            let smallest = PART_BYTES_MIN.min(largest);
            let wanted = (CLIENT_BYTES / client.responses).clamp(smallest, largest);
            let (bytes, charge) = match cx.memory.try_charge(Category::Responses, wanted) {
                Some(charge) => (wanted, charge),
                None if client.parts == 0 => (smallest, cx.memory.charge(Category::Responses, smallest)),
                None => {
                    client.starved.push_back(call);
                    continue;
                }
            };
            client.parts += 1;
            self.jobs += 1;
            response.stage = Stage::Producing(charge);
            response.run_job(cx, call, bytes);
        }
    }

    /// Sends the part that a job has produced.
    pub(crate) fn on_job_result<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, result: Progress) {
        let Some(response) = self.open.get_mut(&call) else { return };
        let Stage::Producing(mut charge) = std::mem::replace(&mut response.stage, Stage::Sending) else { return };
        self.jobs -= 1;
        if let Err(status) = result {
            return self.end(cx, call, status);
        }
        let part = response.shared.lock().unwrap_or_else(PoisonError::into_inner).1.take();
        let Part { produced, sort_bytes } = part.expect("a successful job leaves a part");
        if let Some(sort_bytes) = sort_bytes {
            response.sort.0 = sort_bytes;
        }
        if let Some(Produced { data, capacity, ends_message, ends_call }) = produced {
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
            // Without memory, a client has one part at a time. It goes to the response that the client is reading.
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
            if !response.follow(latest) {
                response.detached_ms.get_or_insert(now_ms);
                let writes = (latest.revision() - response.view.revision()).unsigned_abs() as usize;
                let index_bytes = response.view.totals(b"", b"\0").keys as usize * PINNED_BYTES_PER_KEY;
                pinned_bytes = pinned_bytes.max(index_bytes.min(writes.saturating_mul(PINNED_BYTES_PER_WRITE)));
            }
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
}

impl Response {
    /// Moves to the latest view. Returns false if that view lacks the response's revision.
    fn follow(&mut self, latest: &View) -> bool {
        let can_follow = latest.can_replace(&self.view, self.revision);
        if can_follow {
            self.view = latest.clone();
        }
        can_follow
    }

    /// Returns the error with which the response must be ended, if any.
    fn expiry<N: NodeAccess>(&self, cx: &Context<N>, now_ms: u64) -> Option<Status> {
        // As in etcd, a range stream fails at its next chunk (KV-12).
        let is_compacted_stream = self.is_range_stream && self.revision < cx.published.view.compacted();
        if is_compacted_stream && !self.is_mid_message {
            return Some(Error::Compacted.into());
        }
        let is_tight = cx.memory.is_tight();
        let is_stalled = self.is_blocked && now_ms.saturating_sub(self.progress_ms) >= STALL_MS_MAX;
        let Some(detached_ms) = self.detached_ms else {
            return (is_stalled && is_tight).then(|| cx.memory.exhausted());
        };
        let allowed_ms = if is_tight { DETACHED_MS_MAX.1 } else { DETACHED_MS_MAX.0 };
        (is_stalled || now_ms.saturating_sub(detached_ms) >= allowed_ms).then(|| match is_compacted_stream {
            true => Error::Compacted.into(),
            false => other(
                Code::Unavailable,
                "etcdserver: the client did not read the response before its revision was compacted",
            ),
        })
    }

    /// Starts the job that produces the next part, of at most `bytes`.
    fn run_job<N: NodeAccess>(&mut self, cx: &Context<N>, call: CallId, bytes: usize) {
        self.follow(&cx.published.view);
        let (desired, granted) = &mut self.sort;
        if *desired > SORT_BYTES_MIN && granted.is_none() && !cx.memory.is_tight() {
            *granted = cx.memory.try_charge(Category::Responses, *desired);
        }
        let sort_bytes = if granted.is_some() { *desired } else { SORT_BYTES_MIN };
        // Allow enough fuel for a full part of small pairs.
        let allowance = Allowance { fuel: 2 * cx.sizes.part_bytes as u64, sort_bytes };
        // The services that make internal RPCs take whole messages, and request only a few pairs.
        let len_max = (call.0 < FIRST_INTERNAL_CALL).then_some(bytes);
        let (shared, view) = (Arc::downgrade(&self.shared), self.view.clone());
        let job = move |_: &View| {
            let shared = shared.upgrade().ok_or(Error::Canceled)?;
            let (producer, part) = &mut *shared.lock().unwrap_or_else(PoisonError::into_inner);
            *part = Some(producer.step(&view, allowance, len_max)?);
            Ok((0, Vec::new()))
        };
        cx.node.run_job(WorkKind::Response, cx.ticket(call), Box::new(job));
    }
}
