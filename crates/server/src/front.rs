//! Implements the frontend, which converts between client sockets and the batches defined in
//! [`cetera_services::transport`].
//!
//! Each frontend thread runs a current-thread runtime. Its connection tasks append to one queue. Once per turn of the
//! runtime, a pump task passes that queue and the node's mail to the services and routes their output to the calls.
//! Batches therefore grow with load, and every hop between threads carries a batch.
//!
//! A unary call whose request arrives in one read and whose response is small needs only an entry in [`call::Calls`].
//! Every other call has a companion task that reads requests, sends output as flow control allows and detects
//! cancellation.
//!
//! # Invariants
//!
//! - A client that does not read one call's responses delays no other call on its connection.
//! - Large responses do not block small ones. A call hands its connection at most 256 KiB at a time ([`call`]), a
//!   connection sends about 1 MiB per turn ([`buffered`]), and the kernel holds at most 256 KiB unsent ([`listen`]).
//! - A connection that holds too much memory is throttled, rejected or closed before any other is ([`ledger`]).
//! - A request is decoded only if its connection has room for the result ([`Frontend::receive`]).
//! - A write that may have been proposed never ends in a way that tells its client to resend it: with
//!   `DeadlineExceeded`, `Canceled`, or a reset of its stream ([`cetera_services::deadline`]).
//! - The services know nothing about HTTP, HTTP/2 streams or the runtime.

pub(crate) mod abort;
mod buffered;
pub(crate) mod call;
pub mod http1;
mod http2;
pub(crate) mod ledger;
mod listen;
pub(crate) mod local;
mod pings;
mod rewind;
pub mod thread;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use cetera_json_api::inspect_request;
pub(crate) use cetera_net::grpc as message;
use cetera_proto::cause::Cause;
use cetera_proto::services::Kind;
use cetera_services::budget::Budget;
use cetera_services::status::{Code, other};
use cetera_services::transport::{CallId, CallMetadata, Inbound, Outbound, Services, Status};
use cetera_services::usage::LimitKind;

use self::call::{Call, Calls, Sent, decoded_bytes, metadata_bytes};
use self::ledger::{Account, AccountCharge, Ledger};
pub use self::message::{Assembler, percent_encode, timeout_ms};
use self::message::{PREFIX_BYTES, prefix};
use crate::metrics::FrontendCounters;
use crate::requests::RequestObserver;

/// Shorter slices are copied into a shared buffer; longer ones are sent without copying.
const COPY_BYTES_MAX: usize = 4 << 10;
const ARENA_BYTES: usize = 64 << 10;
/// Interval at which blocked calls recount their unread request bytes.
const SWEEP_MS: u64 = 1_000;
/// Tiny messages cost far more in the queue than on the wire, so their number is limited.
const BACKLOG_MESSAGES: usize = 8 << 10;
/// The events of 128 unary calls. Smaller batches cost more CPU time per write, and add no throughput.
const FULL_BATCH_EVENTS: usize = 3 * 128;

/// The calls and queues of one frontend thread, shared by its tasks.
pub(crate) struct Frontend {
    inner: RefCell<Inner>,
    pub(crate) max_message_bytes: usize,
    pub(crate) ledger: Rc<Ledger>,
    /// Request bytes left unread until their clients read pending responses.
    pub(crate) unread: Cell<usize>,
    /// Set when the services have refused a call because the member was removed.
    is_removed: Cell<bool>,
    spare: buffered::Spare,
    pub(crate) counters: Arc<FrontendCounters>,
    pub(crate) observer: RequestObserver,
    pub(crate) memory: Arc<Budget>,
}

struct Inner {
    queue: Vec<Inbound>,
    /// The memory of large stream messages in `queue`.
    queue_charges: Vec<AccountCharge>,
    calls: Calls,
    /// Set while the pump is waiting.
    pump: Option<Waker>,
    /// A lower bound on all call deadlines.
    earliest_deadline_ms: u64,
    arena: BytesMut,
    next_sweep_ms: u64,
    /// Connection tasks to wake on shutdown.
    connections: BTreeMap<u64, Waker>,
    next_connection: u64,
    stopping: bool,
    /// The number of batches that the services have taken.
    batches: u64,
    /// The start time of all calls in the current batch, cached to save clock reads.
    now: Option<Instant>,
}

impl Inner {
    fn push(&mut self, inbound: Inbound) {
        self.queue.push(inbound);
        if let Some(pump) = self.pump.take() {
            pump.wake();
        }
    }
}

impl Frontend {
    pub(crate) fn new(
        max_message_bytes: usize,
        counters: Arc<FrontendCounters>,
        observer: RequestObserver,
        memory: Arc<Budget>,
    ) -> Rc<Frontend> {
        let inner = Inner {
            queue: Vec::new(),
            queue_charges: Vec::new(),
            calls: Calls::default(),
            pump: None,
            earliest_deadline_ms: u64::MAX,
            arena: BytesMut::with_capacity(ARENA_BYTES),
            next_sweep_ms: 0,
            connections: BTreeMap::new(),
            next_connection: 0,
            stopping: false,
            batches: 0,
            now: None,
        };
        Rc::new(Frontend {
            inner: RefCell::new(inner),
            max_message_bytes,
            ledger: Ledger::new(Arc::clone(&memory)),
            unread: Cell::default(),
            is_removed: Cell::default(),
            spare: buffered::Spare::default(),
            counters,
            observer,
            memory,
        })
    }

    /// Registers a call. `message` is its complete request, if already received.
    pub(crate) fn open(&self, mut call: Call, metadata: CallMetadata, message: Option<Bytes>) -> CallId {
        let inner = &mut *self.inner.borrow_mut();
        let method = call.method;
        self.counters.started(method);
        call.started_at = Some(*inner.now.get_or_insert_with(Instant::now));
        call.record = self.observer.begin(method, &metadata);
        call.keep(metadata_bytes(&metadata));
        inner.earliest_deadline_ms = inner.earliest_deadline_ms.min(call.deadline_ms);
        let call = inner.calls.insert(call);
        inner.push(Inbound::Open { call, method, metadata });
        if let Some(body) = message {
            self.receive(inner, call, body);
            inner.queue.push(Inbound::HalfClose { call });
        }
        call
    }

    pub(crate) fn message(&self, call: CallId, body: Bytes) {
        self.receive(&mut self.inner.borrow_mut(), call, body);
    }

    /// Passes a request message to the services. Every request takes this path, which charges and records it.
    fn receive(&self, inner: &mut Inner, call: CallId, body: Bytes) {
        let Some(open) = inner.calls.get(call) else { return };
        let method = open.method;
        self.counters.received(method, body.len());
        if open.has_request() {
            return;
        }
        let (body, elements) = inspect_request(method, body);
        let bytes = decoded_bytes(method, body.len(), elements);
        let fits = open.affords(bytes);
        if let Some(charge) = open.received(body.len(), if fits { bytes } else { 0 }) {
            inner.queue_charges.push(charge);
        }
        if let Some(record) = &mut open.record {
            let kept = self.observer.request(method, record, &body, fits);
            open.keep(kept);
        }
        if let Some(trace) = open.trace.as_mut().filter(|_| fits) {
            let kept = trace.on_request(method, call, &body);
            open.keep(kept);
        }
        inner.push(if fits { Inbound::Message { call, body } } else { Inbound::Unaffordable { call, bytes, body } });
    }

    /// Returns whether so many messages wait for the services that streams should hold back further ones.
    pub(crate) fn is_backlogged(&self) -> bool {
        self.inner.borrow().queue.len() > BACKLOG_MESSAGES
    }

    /// Returns whether the services should take their input before more is read.
    fn has_full_batch(&self) -> bool {
        self.inner.borrow().queue.len() >= FULL_BATCH_EVENTS
    }

    pub(crate) fn half_close(&self, call: CallId) {
        self.inner.borrow_mut().push(Inbound::HalfClose { call });
    }

    pub(crate) fn with<R>(&self, call: CallId, f: impl FnOnce(&mut Call) -> R) -> Option<R> {
        self.inner.borrow_mut().calls.get(call).map(f)
    }

    pub(crate) fn cancel(&self, call: CallId) {
        self.end(call, Code::Canceled as u32, |_| {});
    }

    /// Tells the services that a call's queue is below its budget again.
    pub(crate) fn drained(&self, call: CallId) {
        self.inner.borrow_mut().push(Inbound::Drained { call });
    }

    pub(crate) fn reject(&self, call: CallId, status: Status) {
        self.end(call, status.code, |open| open.abort(status));
    }

    fn end(&self, call: CallId, code: u32, last: impl FnOnce(&mut Call)) {
        let inner = &mut *self.inner.borrow_mut();
        let Some(mut open) = inner.calls.remove(call) else { return };
        let was_finished = open.is_finished();
        last(&mut open);
        // If the services have finished the call, they need no cancellation.
        if !was_finished {
            self.handled(&mut open, &Status { code, message: String::new() }, Instant::now());
            inner.push(Inbound::Cancel { call });
        }
    }

    /// Records a completed call in the metrics and request logs.
    fn handled(&self, call: &mut Call, status: &Status, now: Instant) {
        self.counters.handled(call.method, status.code);
        if Cause::of(&status.message) == Cause::TooManyRequests {
            self.memory.rejected.note(LimitKind::Queue);
        }
        self.executed(call, status, now);
    }

    /// Records a call's latency and writes its request logs and spans, unless that has been done.
    fn executed(&self, call: &mut Call, status: &Status, now: Instant) {
        let Some(started_at) = call.started_at.take() else { return };
        let took = now.saturating_duration_since(started_at);
        self.counters.measured(call.method, status.code, took);
        if let Some(record) = call.record.take() {
            self.observer.ended(call.method, record, status, took);
        }
        if let Some(mut trace) = call.trace.take() {
            trace.end(call.method, status);
        }
    }

    /// Wakes `task` on shutdown, unless the guard has been dropped.
    pub(crate) fn register_connection(self: &Rc<Self>, task: &Waker) -> ConnectionGuard {
        let inner = &mut *self.inner.borrow_mut();
        let number = inner.next_connection;
        inner.next_connection += 1;
        inner.connections.insert(number, task.clone());
        ConnectionGuard { frontend: Rc::clone(self), number }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.inner.borrow().stopping
    }

    /// Begins a graceful shutdown: ends open-ended calls and tells connections to close.
    pub(crate) fn stop(&self) {
        self.end_calls(false);
        let mut inner = self.inner.borrow_mut();
        inner.stopping = true;
        inner.connections.values().for_each(Waker::wake_by_ref);
    }

    pub(crate) fn is_idle(&self) -> bool {
        let inner = self.inner.borrow();
        inner.calls.is_empty() && inner.connections.is_empty()
    }

    /// Returns whether [`Frontend::expire`] has nothing urgent to do before `at_ms`, unless input arrives.
    pub(crate) fn is_quiet_until(&self, at_ms: u64) -> bool {
        self.ledger.is_quiet() && self.inner.borrow().earliest_deadline_ms >= at_ms
    }

    /// Ends calls that are past their deadline.
    pub(crate) fn expire(&self, now_ms: u64) {
        self.ledger.tick(now_ms);
        let mut guard = self.inner.borrow_mut();
        let inner = &mut *guard;
        let sweep = now_ms >= inner.next_sweep_ms;
        if now_ms < inner.earliest_deadline_ms && !sweep {
            return;
        }
        if sweep {
            inner.next_sweep_ms = now_ms + SWEEP_MS;
        }
        let mut ended = Vec::new();
        inner.earliest_deadline_ms = u64::MAX;
        for (id, call) in inner.calls.iter_mut() {
            if call.deadline_ms <= now_ms {
                ended.push(id);
            } else {
                inner.earliest_deadline_ms = inner.earliest_deadline_ms.min(call.deadline_ms);
                // Let the companion of a blocked call recount its unread request bytes.
                if let Some(companion) = call.companion.as_ref().filter(|_| sweep && call.over_budget) {
                    companion.wake_by_ref();
                }
            }
        }
        drop(guard);
        for id in ended {
            self.end(id, Code::DeadlineExceeded as u32, Call::expire);
        }
    }

    pub(crate) fn end_calls(&self, all: bool) {
        let ids: Vec<CallId> = {
            let mut inner = self.inner.borrow_mut();
            let ends = |call: &Call| all || call.method.is_open_ended();
            inner.calls.iter_mut().filter(|(_, call)| ends(call)).map(|(id, _)| id).collect()
        };
        for id in ids {
            self.reject(id, other(Code::Unavailable, "etcdserver: server stopped"));
        }
    }

    pub(crate) fn batches(&self) -> u64 {
        self.inner.borrow().batches
    }

    /// Swaps the queued input into `batch`. If there is none, registers the pump's waker and returns false.
    pub(crate) fn poll_input(&self, batch: &mut Vec<Inbound>, cx: &Context<'_>) -> bool {
        let inner = &mut *self.inner.borrow_mut();
        if inner.queue.is_empty() {
            if !inner.pump.as_ref().is_some_and(|pump| pump.will_wake(cx.waker())) {
                inner.pump = Some(cx.waker().clone());
            }
            return false;
        }
        std::mem::swap(&mut inner.queue, batch);
        inner.queue_charges.clear();
        inner.now = None;
        inner.batches += 1;
        true
    }

    /// Drains the services' output into the calls, coalescing adjacent messages of the same call.
    pub(crate) fn deliver(self: &Rc<Self>, out: &mut Vec<Outbound>, services: &mut dyn Services) {
        let inner = &mut *self.inner.borrow_mut();
        let mut gathering: Option<CallId> = None;
        let mut gathered = Gathered::default();
        let mut now = None;
        let mut backlog = Backlog::default();
        for outbound in out.drain(..) {
            let call = outbound.call();
            if let Some(other) = gathering.filter(|other| *other != call) {
                inner.flush(self, other, &mut gathered, &mut backlog);
                gathering = None;
            }
            match outbound {
                Outbound::Message { slices, .. } => {
                    if self.observer.inspects_responses()
                        && let Some(Call { method, record: Some(record), .. }) = inner.calls.get(call)
                    {
                        record.on_response(method, &slices);
                    }
                    gathered.messages += 1;
                    gathered.bytes += inner.gather(slices, &mut gathered.pieces);
                    gathering = Some(call);
                }
                Outbound::Messages { messages, .. } => {
                    gathered.messages += messages.count();
                    gathered.bytes += messages.message_bytes();
                    inner.seal(&mut gathered.pieces);
                    gathered.pieces.extend(messages.into_pieces());
                    gathering = Some(call);
                }
                Outbound::Part { data, is_last, .. } => {
                    if gathering.take().is_some() {
                        inner.flush(self, call, &mut gathered, &mut backlog);
                    }
                    inner.send_part(self, call, data, is_last, &mut backlog);
                }
                Outbound::Rejected { key, range_end, status, .. } => {
                    if let Some(open) = inner.calls.get(call)
                        && let Some(record) = &open.record
                    {
                        self.observer.on_watch_rejected(open.method, record, (key, range_end), &status);
                    }
                }
                Outbound::Identified { user, .. } => {
                    if let Some(record) = inner.calls.get(call).and_then(|open| open.record.as_mut()) {
                        record.identify(user);
                    }
                }
                Outbound::Queued { key, lease, is_waiting, .. } => {
                    if let Some(Call { method, record: Some(record), .. }) = inner.calls.get(call) {
                        self.observer.on_queued(method, record, (key, lease), is_waiting);
                    }
                }
                Outbound::Finish { status, .. } => {
                    if gathering.take().is_some() {
                        inner.flush(self, call, &mut gathered, &mut backlog);
                    }
                    let Some(open) = inner.calls.get(call) else { continue };
                    self.handled(open, &status, *now.get_or_insert_with(Instant::now));
                    if open.finish(status) == Sent::Gone {
                        inner.calls.discard(call);
                    }
                }
                Outbound::Refused { status, .. } => {
                    self.is_removed.set(true);
                    let Some(mut open) = inner.calls.remove(call) else { continue };
                    self.handled(&mut open, &status, *now.get_or_insert_with(Instant::now));
                    open.refuse(status);
                }
            }
        }
        if let Some(call) = gathering {
            inner.flush(self, call, &mut gathered, &mut backlog);
        }
        for call in backlog.over {
            services.full(call);
        }
        for (call, account) in backlog.need_companion {
            http2::spawn_companion(self, call, &account);
        }
        self.ledger.end_batch();
    }
}

/// Coalesced messages of one call.
#[derive(Default)]
struct Gathered {
    pieces: Vec<Bytes>,
    messages: usize,
    bytes: usize,
}

/// Calls that were left with queued output by one delivery.
#[derive(Default)]
struct Backlog {
    /// Calls for which the services must pause.
    over: Vec<CallId>,
    need_companion: Vec<(CallId, Rc<Account>)>,
}

impl Inner {
    /// Frames one message and appends it. Returns its length.
    fn gather(&mut self, slices: Vec<Bytes>, pieces: &mut Vec<Bytes>) -> usize {
        let len = slices.iter().map(Bytes::len).sum();
        self.arena.reserve(PREFIX_BYTES);
        self.arena.extend_from_slice(&prefix(len));
        for slice in slices {
            if slice.len() < COPY_BYTES_MAX {
                if self.arena.capacity() - self.arena.len() < slice.len() {
                    self.seal(pieces);
                    self.arena = BytesMut::with_capacity(ARENA_BYTES);
                }
                self.arena.extend_from_slice(&slice);
            } else {
                self.seal(pieces);
                pieces.push(slice);
            }
        }
        len
    }

    fn seal(&mut self, pieces: &mut Vec<Bytes>) {
        if !self.arena.is_empty() {
            pieces.push(self.arena.split().freeze());
        }
    }

    fn flush(&mut self, frontend: &Frontend, call: CallId, gathered: &mut Gathered, backlog: &mut Backlog) {
        self.seal(&mut gathered.pieces);
        let (messages, bytes) = (std::mem::take(&mut gathered.messages), std::mem::take(&mut gathered.bytes));
        let Some(open) = self.calls.get(call) else {
            gathered.pieces.clear();
            return;
        };
        if !open.admits_response(bytes) {
            gathered.pieces.clear();
            let status = frontend.memory.exhausted();
            frontend.handled(open, &status, Instant::now());
            open.abort(status);
            // The services have already ended a unary call.
            if open.method.kind != Kind::Unary {
                self.push(Inbound::Cancel { call });
            }
            self.calls.discard(call);
            return;
        }
        frontend.counters.sent(open.method, messages, bytes);
        if let Some(trace) = &mut open.trace {
            trace.on_responses(open.method, &gathered.pieces);
        }
        let sent = open.send(gathered.pieces.drain(..));
        self.after_send(frontend, call, sent, backlog);
    }

    fn send_part(&mut self, frontend: &Frontend, call: CallId, data: Bytes, is_last: bool, backlog: &mut Backlog) {
        let Some(open) = self.calls.get(call) else { return };
        let is_first = !std::mem::replace(&mut open.is_mid_message, !is_last);
        let body = data.slice(if is_first { PREFIX_BYTES } else { 0 }..);
        frontend.counters.sent(open.method, usize::from(is_last), body.len());
        if let Some(record) = open.record.as_mut().filter(|_| is_first) {
            record.on_response(open.method, &[body]);
        }
        if is_first && open.method.kind == Kind::Unary {
            // The request has been executed, whether or not the client reads the response.
            frontend.executed(open, &Status { code: 0, message: String::new() }, Instant::now());
        }
        let sent = open.send_part(data, is_last);
        if sent != Sent::Gone && open.take_drained() {
            self.push(Inbound::Drained { call });
        }
        self.after_send(frontend, call, sent, backlog);
    }

    fn after_send(&mut self, frontend: &Frontend, call: CallId, sent: Sent, backlog: &mut Backlog) {
        let Some(open) = self.calls.get(call) else { return };
        if open.wants_companion() {
            open.has_companion = true;
            backlog.need_companion.push((call, Rc::clone(open.account())));
        }
        match sent {
            Sent::Open => {}
            Sent::OverBudget => backlog.over.push(call),
            Sent::Gone => {
                frontend.handled(open, &other(Code::Canceled, String::new()), Instant::now());
                self.calls.discard(call);
                self.push(Inbound::Cancel { call });
            }
        }
    }
}

pub(crate) struct ConnectionGuard {
    frontend: Rc<Frontend>,
    number: u64,
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        let mut inner = self.frontend.inner.borrow_mut();
        inner.connections.remove(&self.number);
        // The pump may be waiting for the last connection to close.
        if let (true, Some(pump)) = (inner.stopping, &inner.pump) {
            pump.wake_by_ref();
        }
    }
}

#[cfg(feature = "fuzz")]
pub(crate) mod internals {
    pub(crate) use super::Frontend;
    pub(crate) use super::http1::serve as serve_http1;
    pub(crate) use super::http2::{Http2Options, serve as serve_http2};
    pub(crate) use super::message::Assembler;
    pub(crate) use super::pings::Scanner;
    pub(crate) use super::rewind::{Protocol, peek};
}

#[cfg(test)]
mod tests;
