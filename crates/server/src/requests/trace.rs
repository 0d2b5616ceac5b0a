//! Samples calls, and turns each sampled one into OpenTelemetry spans with etcd's names and attributes.
//!
//! A call has a server span, with a child for each [`Operation`]. A write's phases ([`writes`]) are the children of its
//! operation, or of the server span if it has none.
//!
//! # Invariants
//!
//! - Spans contain keys, but never values, passwords or tokens. [`operation`] chooses the fields of a request, and an
//!   error message is exported only if its text is a constant.
//! - An unsampled call allocates nothing and takes no lock.

mod operation;
mod stream;
mod writes;

use std::cell::RefCell;
use std::hash::{BuildHasher as _, RandomState};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use bytes::Bytes;
use cetera_config::TracingConfig;
use cetera_node::event::Ticket;
use cetera_otlp::context::{Parent, SAMPLED, STATE_BYTES_MAX, parse_state};
use cetera_otlp::messages::span::{Event, SpanKind};
use cetera_otlp::messages::{self, Span, SpanFlags, int, status::StatusCode, text};
use cetera_otlp::{Queue, Scope};
use cetera_proto::cause::Cause;
use cetera_proto::grpc::Code;
use cetera_proto::services::{Kind, Method, MethodId};
use cetera_rng::Rng;
use cetera_services::transport::{CallId, Status};
use http::{HeaderMap, HeaderName};

use self::operation::{OPERATION_BYTES, Operation};
use self::stream::Stream;
use self::writes::{Progress, Writes};

/// The names of the two headers that carry a trace context.
pub(crate) type ContextHeaders = [HeaderName; 2];
pub(crate) static W3C: ContextHeaders = [HeaderName::from_static("traceparent"), HeaderName::from_static("tracestate")];

/// The memory of a sampled call, without its operations.
pub(crate) const TRACE_BYTES: usize = size_of::<Trace>() + STATE_BYTES_MAX;

/// The codes that mark a span as failed. The others are the client's fault.
const SERVER_ERRORS: [Code; 6] =
    [Code::Unknown, Code::DeadlineExceeded, Code::Unimplemented, Code::Internal, Code::Unavailable, Code::DataLoss];

/// The tracing state that a member's threads share.
pub(crate) struct Tracing {
    pub(crate) queue: Arc<Queue>,
    pub(crate) writes: Writes,
    /// A new trace is sampled if the lower half of its ID is below this.
    threshold: u128,
}

impl Tracing {
    pub(crate) fn new(queue: Arc<Queue>, config: &TracingConfig) -> Tracing {
        let threshold = (u128::from(config.sampling_rate) << 64) / u128::from(TracingConfig::SAMPLING_RATE_MAX);
        Tracing { queue, writes: Writes::default(), threshold }
    }
}

/// The sampler of one frontend thread.
pub(crate) struct Tracer {
    shared: Arc<Tracing>,
    frontend: u16,
    rng: RefCell<Rng>,
}

impl Tracer {
    pub(crate) fn new(shared: Arc<Tracing>, frontend: u16) -> Rc<Tracer> {
        Rc::new(Tracer { shared, frontend, rng: RefCell::new(Rng::new(RandomState::new().hash_one(frontend))) })
    }

    /// Starts a call's trace, if its caller has sampled it. Without a valid context, the sampling rate decides.
    pub(crate) fn sample(
        self: &Rc<Self>,
        headers: &HeaderMap,
        [parent, state]: &ContextHeaders,
        server: Option<SocketAddr>,
    ) -> Option<Box<Trace>> {
        let (parent, state) = match headers.get(parent).and_then(|value| Parent::parse(value.as_bytes())) {
            Some(parent) if parent.flags & SAMPLED == 0 => return None,
            Some(parent) => (parent, headers.get(state).map(|value| parse_state(value.as_bytes()))),
            None => {
                let low = Some(u128::from(self.new_id())).filter(|low| *low < self.shared.threshold)?;
                (Parent { trace_id: (u128::from(self.new_id()) << 64) | low, span_id: 0, flags: SAMPLED }, None)
            }
        };
        let spans = Spans {
            tracer: Rc::clone(self),
            parent,
            state: state.unwrap_or_default(),
            server_id: self.new_id(),
            started_at: Instant::now(),
            unix_start: UNIX_EPOCH.elapsed().unwrap_or_default(),
        };
        Some(Box::new(Trace { spans, server, operation: None, stream: Stream::default(), ticket: None }))
    }

    fn new_id(&self) -> u64 {
        self.rng.borrow_mut().next_u64().max(1)
    }
}

/// A sampled call.
pub(crate) struct Trace {
    spans: Spans,
    server: Option<SocketAddr>,
    /// The operation of a call that has a single request.
    operation: Option<Operation>,
    stream: Stream,
    /// Set while [`Writes`] follows the call.
    ticket: Option<Ticket>,
}

impl Trace {
    /// Records a request message that there is room to decode. Returns how much more memory the trace needs.
    pub(crate) fn on_request(&mut self, method: &Method, call: CallId, body: &Bytes) -> usize {
        let operation = Operation::of(method.id, body.clone());
        if method.kind == Kind::Bidi {
            return operation.map_or(0, |operation| self.stream.begin(operation));
        }
        self.operation = operation;
        if !method.is_open_ended() && method.id != MethodId::Range {
            let Tracer { shared, frontend, .. } = &*self.spans.tracer;
            shared.writes.follow(*self.ticket.insert(Ticket { frontend: *frontend, slot: call.0 }));
        }
        OPERATION_BYTES
    }

    /// Records whole response messages, which are framed and cut into `pieces`.
    pub(crate) fn on_responses(&mut self, method: &Method, pieces: &[Bytes]) {
        if method.kind == Kind::Bidi {
            stream::heads(pieces, |head| {
                if let Some(operation) = self.stream.respond(method.id, head) {
                    self.spans.add_operation(operation, Instant::now(), None);
                }
            });
        } else if let (MethodId::LeaseGrant, Some(operation)) = (method.id, &mut self.operation) {
            stream::heads(pieces, |head| operation.set_granted_id(head));
        }
    }

    /// Exports the call's remaining spans.
    pub(crate) fn end(&mut self, method: &Method, status: &Status) {
        let mut progress = self.take_progress();
        let (spans, now) = (&self.spans, Instant::now());
        let (code, cause) = (Code::from_number(status.code), Cause::of(&status.message));
        self.stream.drain().for_each(|operation| spans.add_operation(operation, now, None));
        if let Some(operation) = self.operation.take().filter(|_| !operation::is_prevented_by(cause)) {
            spans.add_operation(operation, now, progress.take());
        }
        let name = &method.path[1..];
        let mut span = spans.span(name, (spans.server_id, spans.parent.span_id), spans.started_at, now);
        span.set_kind(SpanKind::Server);
        if spans.parent.span_id != 0 {
            span.flags |= SpanFlags::ContextIsRemoteMask as u32;
        }
        span.attributes = vec![text("rpc.method", name), text("rpc.system.name", "grpc")];
        if let Some(server) = self.server {
            span.attributes.push(text("server.address", server.ip().to_canonical().to_string()));
            span.attributes.push(int("server.port", server.port().into()));
        }
        span.attributes.push(text("rpc.response.status_code", canonical_name(code)));
        if SERVER_ERRORS.contains(&code) {
            span.status = Some(messages::Status { code: StatusCode::Error.into(), message: cause.message().into() });
        }
        span.events = spans.add_phases(spans.server_id, spans.started_at, now, progress);
        spans.add(Scope::Rpc, &span);
    }

    fn take_progress(&mut self) -> Option<Progress> {
        self.spans.tracer.shared.writes.take(self.ticket.take()?)
    }
}

impl Drop for Trace {
    fn drop(&mut self) {
        self.take_progress();
    }
}

/// Builds the spans of one call.
struct Spans {
    tracer: Rc<Tracer>,
    /// Its span ID is 0 if the trace starts here.
    parent: Parent,
    state: String,
    server_id: u64,
    started_at: Instant,
    /// The same time on the wall clock.
    unix_start: Duration,
}

impl Spans {
    fn add_operation(&self, operation: Operation, end: Instant, progress: Option<Progress>) {
        let (id, Operation { name, attributes, started_at }) = (self.tracer.new_id(), operation);
        let events = self.add_phases(id, started_at, end, progress);
        self.add(Scope::Store, &Span { attributes, events, ..self.span(name, (id, self.server_id), started_at, end) });
    }

    /// Adds a span for each phase that a write has reached, and returns etcd's events for their parent.
    fn add_phases(&self, parent: u64, start: Instant, end: Instant, progress: Option<Progress>) -> Vec<Event> {
        let Some(Progress { arrived, proposed, committed, applied, .. }) = progress else { return Vec::new() };
        let phases =
            [("wait", Some(start), proposed), ("consensus", proposed, committed), ("apply", committed, applied)];
        for (name, from, to) in phases {
            let Some(from) = from else { break };
            self.add(Scope::Store, &self.span(name, (self.tracer.new_id(), parent), from, to.unwrap_or(end)));
        }
        let event = |name: &str, at| Event { name: name.into(), time_unix_nano: self.unix_ns(at), ..Event::default() };
        let mut events = vec![event("Send raft proposal", proposed.unwrap_or(arrived))];
        events.extend(applied.map(|at| event("Receive raft result", at)));
        events
    }

    fn span(&self, name: &str, (id, parent): (u64, u64), start: Instant, end: Instant) -> Span {
        Span {
            trace_id: self.parent.trace_id.to_be_bytes().into(),
            span_id: id.to_be_bytes().into(),
            parent_span_id: if parent == 0 { Vec::new() } else { parent.to_be_bytes().into() },
            trace_state: self.state.clone(),
            flags: u32::from(self.parent.flags) | SpanFlags::ContextHasIsRemoteMask as u32,
            name: name.to_owned(),
            kind: SpanKind::Internal.into(),
            start_time_unix_nano: self.unix_ns(start),
            end_time_unix_nano: self.unix_ns(end),
            ..Span::default()
        }
    }

    fn add(&self, scope: Scope, span: &Span) {
        self.tracer.shared.queue.add(scope, span);
    }

    fn unix_ns(&self, at: Instant) -> u64 {
        (self.unix_start + at.saturating_duration_since(self.started_at)).as_nanos() as u64
    }
}

/// Returns a code's name in the gRPC specification, such as `NOT_FOUND`.
fn canonical_name(code: Code) -> String {
    let mut name = String::new();
    for letter in if code == Code::Canceled { "Cancelled" } else { code.name() }.chars() {
        if letter.is_ascii_uppercase() && name.ends_with(char::is_lowercase) {
            name.push('_');
        }
        name.push(letter);
    }
    name.make_ascii_uppercase();
    name
}
