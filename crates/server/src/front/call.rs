//! Tracks a frontend thread's open calls and sends their output with backpressure.

mod queue;

use std::rc::Rc;
use std::sync::LazyLock;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use bytes::Bytes;
use cetera_proto::services::{Kind, Method, MethodId, ServiceId};
use cetera_services::status::response_lost;
use cetera_services::transport::{CallId, CallMetadata, Status};
use cetera_services::{deadline, limits};
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use http::{HeaderMap, Response, StatusCode};

use self::queue::Queue;
pub(crate) use self::queue::compact;
use super::ledger::{Account, AccountCharge, CALL_BYTES, Payload, Purpose};
use super::local::LocalSink;
use super::message::percent_encode;
use super::pings::Load;
use crate::requests::RequestRecord;
use crate::requests::trace::{TRACE_BYTES, Trace};

const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
/// Bytes that a call may hand to its connection at once. This bounds how long it delays other calls' responses.
pub(crate) const CONNECTION_SHARE_BYTES: usize = 256 << 10;
/// A smaller response is always sent, because rejecting it would save little.
const REJECTED_BYTES_MIN: usize = 4 << 10;
/// A request that needs no more than this when decoded has been admitted with its call.
const UNCHECKED_BYTES_MAX: usize = 8 << 10;

/// The headers and trailers of a successful call. Cloning a map is cheaper than filling one.
static HEADERS: LazyLock<HeaderMap> = LazyLock::new(|| map_of(CONTENT_TYPE, "application/grpc"));
static OK_TRAILERS: LazyLock<HeaderMap> = LazyLock::new(|| map_of(GRPC_STATUS, "0"));

pub(crate) struct Call {
    pub(crate) method: &'static Method,
    /// On the monotonic clock. `u64::MAX` means no deadline.
    pub(crate) deadline_ms: u64,
    /// `None` once the latency has been recorded.
    pub(crate) started_at: Option<Instant>,
    pub(crate) record: Option<Box<RequestRecord>>,
    pub(crate) trace: Option<Box<Trace>>,
    /// The companion task, woken when output is queued or the call is removed.
    pub(crate) companion: Option<Waker>,
    /// Set even if the companion has not been polled yet.
    pub(crate) has_companion: bool,
    /// The memory of the call itself and of its request.
    charge: AccountCharge,
    sink: Sink,
    queue: Queue,
    pub(crate) over_budget: bool,
    /// Whether a message has been sent in part.
    pub(crate) is_mid_message: bool,
    /// Whether the services are waiting to produce the next part.
    owes_drained: bool,
    /// The status to send after the queued output.
    finish: Option<Status>,
    finished: bool,
}

enum Sink {
    Http2 { respond: SendResponse<Payload>, stream: Option<SendStream<Payload>>, load: LoadGuard },
    Local(LocalSink),
}

struct LoadGuard(Rc<Load>);

impl Drop for LoadGuard {
    fn drop(&mut self) {
        // Ending a call also sends a frame.
        self.0.sent.set(true);
        self.0.calls.set(self.0.calls.get() - 1);
    }
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Sent {
    Open,
    OverBudget,
    /// The call has ended or the client has disconnected.
    Gone,
}

impl Call {
    pub(crate) fn http2(
        method: &'static Method,
        respond: SendResponse<Payload>,
        deadline_ms: u64,
        load: &Rc<Load>,
        account: &Rc<Account>,
    ) -> Self {
        load.calls.set(load.calls.get() + 1);
        let load = LoadGuard(Rc::clone(load));
        Call::new(method, deadline_ms, Sink::Http2 { respond, stream: None, load }, account)
    }

    pub(crate) fn local(method: &'static Method, sink: LocalSink, deadline_ms: u64, account: &Rc<Account>) -> Self {
        Call::new(method, deadline_ms, Sink::Local(sink), account)
    }

    fn new(method: &'static Method, deadline_ms: u64, sink: Sink, account: &Rc<Account>) -> Self {
        let purpose = if method.kind == Kind::Bidi { Purpose::of_call(method) } else { Purpose::Receiving };
        Call {
            method,
            deadline_ms,
            started_at: None,
            record: None,
            trace: None,
            companion: None,
            has_companion: false,
            charge: account.charge(purpose, CALL_BYTES),
            sink,
            queue: Queue::new(account, Purpose::of_output(method, false)),
            over_budget: false,
            is_mid_message: false,
            owes_drained: false,
            finish: None,
            finished: false,
        }
    }

    pub(crate) fn account(&self) -> &Rc<Account> {
        self.charge.account()
    }

    /// Adds memory that lives as long as the call.
    pub(crate) fn keep(&mut self, bytes: usize) {
        self.charge.resize(self.charge.bytes() + bytes);
    }

    pub(crate) fn set_trace(&mut self, trace: Box<Trace>) {
        self.keep(TRACE_BYTES);
        self.trace = Some(trace);
    }

    /// Returns whether the call takes only one request, and has received it.
    pub(crate) fn has_request(&self) -> bool {
        self.method.kind != Kind::Bidi && self.charge.purpose() != Purpose::Receiving
    }

    /// Returns whether there is room for the [`decoded_bytes`] of a request.
    pub(crate) fn affords(&self, decoded: usize) -> bool {
        decoded <= UNCHECKED_BYTES_MAX || self.account().affords(self.request_purpose(), decoded)
    }

    fn request_purpose(&self) -> Purpose {
        if self.method.kind == Kind::Bidi { Purpose::Serving } else { Purpose::of_call(self.method) }
    }

    /// Accounts for a request message. The call keeps its only request; for a large message of a stream, this returns a
    /// charge to keep until the services have taken the message.
    pub(crate) fn received(&mut self, len: usize, decoded: usize) -> Option<AccountCharge> {
        if self.method.kind == Kind::Bidi {
            return (len + decoded > CALL_BYTES).then(|| self.account().charge(Purpose::Serving, len + decoded));
        }
        self.charge.set_purpose(self.request_purpose());
        self.keep(request_bytes(len) + decoded);
        None
    }

    /// Returns whether the connection has room for a whole response. Only a read can be rejected at this point, so a
    /// connection that accumulates other responses is eventually evicted.
    pub(crate) fn admits_response(&self, len: usize) -> bool {
        use MethodId as M;
        // The services already limit these responses, including ranges that the gateway reads in parts.
        let is_paced = matches!(self.method.id, M::Watch | M::RangeStream | M::Snapshot | M::LeaseKeepAlive)
            || self.method.id == M::Range && matches!(self.sink, Sink::Local(_));
        if len < REJECTED_BYTES_MIN || is_paced {
            return true;
        }
        if self.method.is_write() {
            self.account().evict_if_overdrawn(Purpose::Responses);
            return true;
        }
        self.account().admits(Purpose::of_output(self.method, false), len)
    }

    /// Sends or queues whole messages.
    pub(crate) fn send(&mut self, data: impl Iterator<Item = Bytes>) -> Sent {
        self.queue.set_purpose(Purpose::of_output(self.method, false));
        self.send_pieces(data)
    }

    /// Sends output directly if it is small and nothing is queued, and queues it otherwise.
    fn send_pieces(&mut self, data: impl Iterator<Item = Bytes>) -> Sent {
        let stream = match &mut self.sink {
            Sink::Local(sink) => {
                let is_over = sink.push(data);
                return self.update_backpressure(is_over);
            }
            Sink::Http2 { stream: Some(stream), load, .. } => {
                load.0.sent.set(true);
                stream
            }
            Sink::Http2 { respond, stream, .. } => match respond.send_response(head(), false) {
                Ok(sender) => stream.insert(sender),
                Err(_) => return Sent::Gone,
            },
        };
        // A small unary response may wait inside `h2` for flow control, which avoids spawning a task.
        let is_unary = self.method.kind == Kind::Unary;
        let may_wait = is_unary && !self.is_mid_message;
        let mut batch_bytes = 0;
        for piece in data {
            batch_bytes += piece.len();
            let is_direct = self.queue.is_empty() && batch_bytes <= CONNECTION_SHARE_BYTES;
            if is_direct && (may_wait || has_capacity(stream, piece.len())) {
                if stream.send_data(self.queue.payload(piece), false).is_err() {
                    return Sent::Gone;
                }
            } else {
                self.queue.push(piece);
            }
        }
        if !self.queue.is_empty()
            && let Some(companion) = self.companion.take()
        {
            companion.wake();
        }
        // A unary call has no further output to pause, and the parts of a message are requested one by one.
        self.update_backpressure(!is_unary && !self.is_mid_message && self.queue.bytes() > self.queue.budget())
    }

    /// Sends or queues a piece of a large message.
    pub(crate) fn send_part(&mut self, data: Bytes, is_last: bool) -> Sent {
        if let Sink::Local(sink) = &self.sink {
            let is_over = sink.push_part(data);
            return self.update_backpressure(is_over);
        }
        self.owes_drained = !is_last;
        // The services stop limiting a message with its last part, so that part counts like a whole message.
        let purpose = Purpose::of_output(self.method, !is_last);
        self.queue.set_purpose(purpose);
        // Copying releases the services' charge, which would count the part twice.
        let data = if purpose == Purpose::Responses { Bytes::copy_from_slice(&data) } else { data };
        self.send_pieces(std::iter::once(data))
    }

    /// Returns [`Sent::OverBudget`] only on the transition, so that the services are told once.
    fn update_backpressure(&mut self, is_over: bool) -> Sent {
        if is_over && !self.over_budget {
            self.over_budget = true;
            return Sent::OverBudget;
        }
        Sent::Open
    }

    pub(crate) fn wants_companion(&self) -> bool {
        !self.has_companion && !self.queue.is_empty()
    }

    pub(crate) fn finish(&mut self, status: Status) -> Sent {
        self.finished = true;
        if !self.queue.is_empty() {
            self.finish = Some(status);
            return Sent::Open;
        }
        match &mut self.sink {
            Sink::Local(sink) => sink.finish(status),
            // Errors mean that the client has disconnected.
            Sink::Http2 { stream: Some(stream), .. } => drop(stream.send_trailers(trailers(&status))),
            Sink::Http2 { respond, .. } => drop(respond.send_response(trailers_only(&status, StatusCode::OK), true)),
        }
        Sent::Gone
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.finished
    }

    /// Drops queued output and ends the call immediately.
    pub(crate) fn abort(&mut self, status: Status) {
        self.queue.clear();
        let is_executed = self.method.is_write() && matches!(self.sink, Sink::Http2 { stream: Some(_), .. });
        self.finish(if is_executed { response_lost(&status.message) } else { status });
    }

    /// Ends a call whose deadline has passed. If that cuts a read's message short, a reset replaces the status, because
    /// grpc-go reports trailers there as an unexpected EOF, and a reset as its own deadline.
    pub(crate) fn expire(&mut self) {
        let is_cut_short = self.is_mid_message || !self.queue.is_empty();
        match &mut self.sink {
            Sink::Http2 { stream: Some(stream), .. } if is_cut_short && !self.method.is_write() => {
                stream.send_reset(Reason::CANCEL);
            }
            Sink::Http2 { .. } => self.abort(deadline::status(self.method)),
            Sink::Local(_) => self.abort(deadline::exceeded()),
        }
    }

    /// Ends a call that did not start. gRPC libraries repeat a refused stream on another connection, even for a write.
    pub(crate) fn refuse(&mut self, status: Status) {
        match &mut self.sink {
            Sink::Http2 { respond, .. } => respond.send_reset(Reason::REFUSED_STREAM),
            Sink::Local(_) => self.abort(status),
        }
    }

    /// Sends queued output as flow control allows. Returns `Ready` once the queue is empty.
    pub(crate) fn poll_queue(&mut self, cx: &mut Context<'_>) -> Poll<Sent> {
        let Sink::Http2 { stream: Some(stream), .. } = &mut self.sink else { return Poll::Ready(Sent::Open) };
        while let Some(piece) = self.queue.front() {
            if !has_capacity(stream, 1) {
                match stream.poll_capacity(cx) {
                    Poll::Pending => return Poll::Pending,
                    Poll::Ready(Some(Ok(_))) => continue,
                    Poll::Ready(_) => return Poll::Ready(Sent::Gone),
                }
            }
            stream.reserve_capacity(piece.len().min(CONNECTION_SHARE_BYTES));
            let data = self.queue.take(stream.capacity());
            if stream.send_data(self.queue.payload(data), false).is_err() {
                return Poll::Ready(Sent::Gone);
            }
        }
        match self.finish.take() {
            Some(status) => Poll::Ready(self.finish(status)),
            None => Poll::Ready(Sent::Open),
        }
    }

    /// Returns true once when a paused call's queue has drained to half its budget, or when the connection has taken
    /// all of a part. The reader of a local call reports this itself.
    pub(crate) fn take_drained(&mut self) -> bool {
        if matches!(self.sink, Sink::Local(_)) {
            return false;
        }
        if self.owes_drained {
            self.owes_drained = !self.queue.is_empty();
            self.over_budget &= self.owes_drained;
            return !self.owes_drained;
        }
        let drained = self.over_budget && self.queue.bytes() <= self.queue.budget() / 2;
        self.over_budget &= !drained;
        drained
    }

    /// Returns `Ready` when the client has reset the stream or disconnected.
    pub(crate) fn poll_reset(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match &mut self.sink {
            Sink::Local(_) => Poll::Pending,
            Sink::Http2 { stream: Some(stream), .. } => stream.poll_reset(cx).map(drop),
            Sink::Http2 { respond, .. } => respond.poll_reset(cx).map(drop),
        }
    }
}

/// Estimates the memory for a request of `len` bytes, which is copied into a proposal and then into the log's buffer.
pub(crate) fn request_bytes(len: usize) -> usize {
    2 * len
}

/// Estimates the memory that a request with this many list elements takes beyond [`request_bytes`].
pub(crate) fn decoded_bytes(method: &Method, len: usize, elements: usize) -> usize {
    let is_recipe = matches!(method.service_id, ServiceId::Lock | ServiceId::Election);
    elements * limits::ELEMENT_BYTES + if is_recipe { len * limits::RECIPE_COPIES } else { 0 }
}

pub(crate) fn metadata_bytes(metadata: &CallMetadata) -> usize {
    [&metadata.has_leader, &metadata.client_api_version, &metadata.token].into_iter().flatten().map(Bytes::len).sum()
}

/// Reserves `len` bytes of the send window and returns whether they are available now.
fn has_capacity(stream: &mut SendStream<Payload>, len: usize) -> bool {
    stream.reserve_capacity(len);
    stream.capacity() >= len
}

fn map_of(name: HeaderName, value: &'static str) -> HeaderMap {
    HeaderMap::from_iter([(name, HeaderValue::from_static(value))])
}

fn head() -> Response<()> {
    let mut response = Response::new(());
    *response.headers_mut() = HEADERS.clone();
    response
}

fn put_status(status: &Status, headers: &mut HeaderMap) {
    headers.insert(GRPC_STATUS, HeaderValue::from(status.code));
    if !status.message.is_empty() {
        let text =
            HeaderValue::try_from(percent_encode(&status.message)).expect("percent-encoded text is a header value");
        headers.insert(GRPC_MESSAGE, text);
    }
}

fn trailers(status: &Status) -> HeaderMap {
    let mut headers = OK_TRAILERS.clone();
    if status.code != 0 || !status.message.is_empty() {
        put_status(status, &mut headers);
    }
    headers
}

fn trailers_only(status: &Status, http: StatusCode) -> Response<()> {
    let mut response = head();
    *response.status_mut() = http;
    put_status(status, response.headers_mut());
    response
}

pub(crate) fn reject(mut respond: SendResponse<Payload>, http: StatusCode, status: &Status) {
    if respond.send_response(trailers_only(status, http), true).is_err() {
        respond.send_reset(Reason::CANCEL);
    }
}

/// Keeps call IDs below 2^63. The services use higher IDs for internal calls.
const USES_MAX: u32 = 1 << 31;

/// The open calls. IDs are never reused: the upper 32 bits count the uses of a slot.
#[derive(Default)]
pub(crate) struct Calls {
    slots: Vec<(u32, Option<Call>)>,
    free: Vec<u32>,
    open: usize,
}

impl Calls {
    pub(crate) fn insert(&mut self, call: Call) -> CallId {
        let slot = match self.free.pop() {
            Some(slot) => slot,
            None => {
                self.slots.push((0, None));
                u32::try_from(self.slots.len() - 1).expect("fewer than 2^32 calls are open")
            }
        };
        let (uses, entry) = &mut self.slots[slot as usize];
        *entry = Some(call);
        self.open += 1;
        CallId(u64::from(*uses) << 32 | u64::from(slot))
    }

    pub(crate) fn get(&mut self, id: CallId) -> Option<&mut Call> {
        match self.slots.get_mut(id.0 as u32 as usize) {
            Some((uses, call)) if u64::from(*uses) == id.0 >> 32 => call.as_mut(),
            _ => None,
        }
    }

    /// Removes a call and wakes its companion so that it exits.
    pub(crate) fn remove(&mut self, id: CallId) -> Option<Call> {
        self.release(id)?.take()
    }

    /// Works like [`Calls::remove`], but drops the call without moving it.
    pub(crate) fn discard(&mut self, id: CallId) {
        if let Some(entry) = self.release(id) {
            *entry = None;
        }
    }

    /// Frees the slot of a call, which the caller must empty.
    fn release(&mut self, id: CallId) -> Option<&mut Option<Call>> {
        let slot = id.0 as u32;
        let (uses, entry) = self.slots.get_mut(slot as usize)?;
        if u64::from(*uses) != id.0 >> 32 {
            return None;
        }
        let call = entry.as_mut()?;
        self.open -= 1;
        // Retire a slot whose counter is exhausted.
        *uses += 1;
        if *uses < USES_MAX {
            self.free.push(slot);
        }
        if let Some(companion) = call.companion.take() {
            companion.wake();
        }
        Some(entry)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (CallId, &mut Call)> {
        self.slots.iter_mut().enumerate().filter_map(|(slot, (uses, call))| {
            let id = CallId(u64::from(*uses) << 32 | slot as u64);
            call.as_mut().map(|call| (id, call))
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The services use IDs from 2^63 for internal calls.
    #[test]
    fn ids_never_reach_the_numbers_of_services() {
        let method = cetera_proto::services::method("/etcdserverpb.KV/Put").expect("there is one");
        let sink = || LocalSink::new(&Default::default(), method);
        let account = crate::front::ledger::Ledger::new(std::sync::Arc::default()).open();
        let open = |calls: &mut Calls| calls.insert(Call::local(method, sink(), u64::MAX, &account));
        let mut calls = Calls::default();
        let first = open(&mut calls);
        calls.remove(first).expect("it was open");
        calls.slots[0].0 = USES_MAX - 1;
        let last = open(&mut calls);
        assert!(last.0 < 1 << 63 && calls.get(last).is_some() && !calls.is_empty());
        calls.remove(last).expect("it was open");
        assert!(calls.is_empty());
        let next = open(&mut calls);
        assert_eq!(next, CallId(1), "the slot is used up");
    }
}
