//! Serves gRPC directly on the `h2` crate, without a routing layer or a task per unary call.
//!
//! Other requests on the same connection go to [`pages`].

mod companion;
mod intake;
mod pages;
mod unary;

use std::cell::Cell;
use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use cetera_log as log;
use cetera_net::clock;
use cetera_net::http2::{
    CONNECTION_WINDOW_BYTES, EARLY_RESETS_MAX, ERROR_RESETS_MAX, HEADER_LIST_BYTES_MAX, STREAM_WINDOW_BYTES,
};
use cetera_net::timeout::within;
use cetera_proto::services::{self, Kind, Method};
use cetera_services::deadline;
use cetera_services::status::{Code, other};
use cetera_services::transport::{CallId, CallMetadata, PeerIdentity, Status};
use h2::server::SendResponse;
use h2::{Ping, RecvStream};
use http::header::CONTENT_TYPE;
use http::{Method as Verb, Request, StatusCode};
use tokio::io::{AsyncRead, AsyncWrite};

use self::intake::Intake;
use self::pages::Pages;
use self::unary::UnaryCalls;
use super::Frontend;
use super::buffered::{Buffered, Gathered, buffered};
use super::call::{CONNECTION_SHARE_BYTES, Call, metadata_bytes, reject, request_bytes};
use super::http1::{ClientInfo, HttpService, Serving};
use super::ledger::{Account, CALL_BYTES, Payload, Purpose};
use super::message::{Assembler, is_grpc, timeout_ms};
use super::pings::{GOAWAY, Guard, Load};
use crate::metrics::process::MEMORY;
use crate::requests::trace::{Trace, W3C};

/// Locally reset streams that `h2` remembers.
const LOCAL_RESETS_MAX: usize = 1_024;
/// `h2`'s budget for small unread frames, at up to 256 bytes each. It covers the lease renewals in flight on one
/// stream. It can be far below the default of half the connection window, because every stream is read promptly.
const SMALL_FRAMES_BUDGET: usize = 256 << 16;
/// How long to wait for the end of a request after its response was sent.
const LATE_END_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(crate) struct Http2Options {
    pub(crate) max_concurrent_streams: u32,
    pub(crate) keepalive_min_time: Duration,
    /// Interval between server pings. `None` disables them.
    pub(crate) keepalive_interval: Option<Duration>,
    pub(crate) keepalive_timeout: Duration,
}

/// Serves a connection until it closes, or until the frontend stops and its calls have finished.
pub(crate) async fn serve(
    io: impl AsyncRead + AsyncWrite + Unpin,
    client_info: ClientInfo,
    frontend: Rc<Frontend>,
    serving: Serving,
    http: Rc<dyn HttpService>,
    options: Http2Options,
) {
    let peer = Arc::clone(&client_info.peer);
    let serves_grpc = matches!(serving, Serving::All | Serving::Grpc);
    // etcd limits pings only where grpc-go owns the connection (G-5). Browsers and load balancers ping while idle.
    let limits_pings = Cell::new(serving == Serving::Grpc || serving == Serving::All && !client_info.is_secure);
    let account = frontend.ledger.open();
    let pages = Rc::new(Pages {
        frontend: Rc::clone(&frontend),
        account: Rc::clone(&account),
        http,
        serving,
        client_info,
        unsent: Cell::new(0),
    });
    let (gathered, io) = buffered(io, Rc::clone(&frontend.spare));
    // The box keeps the handshake's state out of the task, which lives as long as the connection.
    let Some(mut connection) = Box::pin(handshake(io, &gathered, &options)).await else { return };
    let ping_pong = connection.ping_pong().expect("taken once");
    let load = Rc::new(Load::default());
    let mut pings = Guard::new(options.keepalive_min_time);
    let mut keepalive = std::pin::pin!(keepalive(ping_pong, options, &gathered));
    let mut guard = None;
    let mut stopping = false;
    let mut intake = Intake::new(&account);
    let mut unary = UnaryCalls::new(&frontend);
    let mut turn = |cx: &mut Context<'_>, streams: &mut usize, unary: &mut UnaryCalls| {
        guard.get_or_insert_with(|| {
            account.wake_on_eviction(cx.waker());
            frontend.register_connection(cx.waker())
        });
        if account.is_evicted() {
            MEMORY.evicted();
            log::warning!("closed a stalled client connection to free memory", "remote-addr" = peer.address);
            return Poll::Ready(());
        }
        if !stopping && frontend.is_stopping() {
            stopping = true;
            connection.graceful_shutdown();
        }
        if keepalive.as_mut().poll(cx).is_ready() {
            return Poll::Ready(());
        }
        while let Some(accepted) = ready!(connection.poll_accept(cx)) {
            let Ok((request, respond)) = accepted else { return Poll::Ready(()) };
            *streams += 1;
            match serves_grpc.then(|| read_head(&request)) {
                Some(Ok(mut head)) => {
                    if let Some(tracer) = &frontend.observer.tracer {
                        head.trace = tracer.sample(request.headers(), &W3C, pages.client_info.local_address);
                    }
                    accept(&frontend, (&load, &account, unary), &peer, head, request.into_body(), respond, cx);
                }
                Some(Err((http, status))) if serving == Serving::Grpc || is_meant_as_grpc(&request) => {
                    reject(respond, http, &status);
                }
                _ => {
                    limits_pings.set(false);
                    tokio::task::spawn_local(Rc::clone(&pages).serve(request, respond));
                }
            }
        }
        Poll::Ready(())
    };
    std::future::poll_fn(|cx| {
        gathered.begin_turn();
        let mut streams = 0;
        let mut ended = turn(cx, &mut streams, &mut unary);
        gathered.take_resets().into_iter().for_each(|stream| unary.reset(stream));
        let pinged = gathered.take_pings();
        let sent_frames = gathered.take_sent_frames();
        pings.sent(sent_frames);
        if pinged > 0 && limits_pings.get() && !pings.allows(pinged, &load, clock::now_ms()) {
            gathered.push(GOAWAY);
            ended = Poll::Ready(());
        }
        if flush(&gathered, cx).is_err() {
            return Poll::Ready(());
        }
        if !intake.admits_headers(gathered.header_memory()) {
            MEMORY.evicted();
            log::warning!(
                "closed a client connection whose headers do not fit in memory",
                "remote-addr" = peer.address
            );
            return Poll::Ready(());
        }
        if gathered.set_paused(intake.end_turn(streams, sent_frames as usize, gathered.unsent_bytes(), cx.waker())) {
            cx.waker().wake_by_ref();
        }
        ended
    })
    .await;
}

async fn handshake<T: AsyncRead + AsyncWrite + Unpin>(
    io: Buffered<T>,
    gathered: &Gathered<T>,
    options: &Http2Options,
) -> Option<h2::server::Connection<Buffered<T>, Payload>> {
    let mut builder = h2::server::Builder::new();
    builder
        .initial_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_header_list_size(HEADER_LIST_BYTES_MAX)
        .max_local_error_reset_streams(Some(ERROR_RESETS_MAX))
        .max_send_buffer_size(CONNECTION_SHARE_BYTES)
        .max_concurrent_reset_streams(LOCAL_RESETS_MAX)
        .data_frame_budget(SMALL_FRAMES_BUDGET)
        .max_pending_accept_reset_streams(EARLY_RESETS_MAX);
    // As in grpc-go, 0 means unlimited.
    if options.max_concurrent_streams > 0 {
        builder.max_concurrent_streams(options.max_concurrent_streams);
    }
    let mut handshake = std::pin::pin!(builder.handshake(io));
    std::future::poll_fn(|cx| {
        let connected = handshake.as_mut().poll(cx).map(Result::ok);
        if flush(gathered, cx).is_err() { Poll::Ready(None) } else { connected }
    })
    .await
}

/// Sends the turn's output. If the socket is full, the task is woken later for the rest.
fn flush(gathered: &Gathered<impl AsyncWrite + Unpin>, cx: &mut Context<'_>) -> std::io::Result<()> {
    match gathered.poll_send(cx) {
        Poll::Ready(result) => result,
        Poll::Pending => Ok(()),
    }
}

/// Returns when a ping times out and nothing else has arrived. The ping may be queued behind a large response.
async fn keepalive<T: AsyncWrite + Unpin>(
    mut ping_pong: h2::PingPong,
    options: Http2Options,
    connection: &Gathered<T>,
) {
    let Some(interval) = options.keepalive_interval else { return std::future::pending().await };
    loop {
        tokio::time::sleep(interval).await;
        connection.take_has_read();
        let mut pong = std::pin::pin!(ping_pong.ping(Ping::opaque()));
        loop {
            match within(options.keepalive_timeout, &mut pong).await {
                Ok(Ok(_)) => break,
                // The connection task detects the closed connection.
                Ok(Err(_)) => std::future::pending().await,
                Err(_) if connection.take_has_read() => {}
                Err(_) => return,
            }
        }
    }
}

struct Head {
    method: &'static Method,
    metadata: CallMetadata,
    /// 0 means already expired.
    timeout_ms: Option<u64>,
    encoding: Option<Box<str>>,
    trace: Option<Box<Trace>>,
}

fn accept(
    frontend: &Rc<Frontend>,
    (load, account, unary): (&Rc<Load>, &Rc<Account>, &mut UnaryCalls),
    peer: &Arc<PeerIdentity>,
    mut head: Head,
    mut body: RecvStream,
    respond: SendResponse<Payload>,
    cx: &mut Context<'_>,
) {
    head.metadata.peer = Some(Arc::clone(peer));
    let method = head.method;
    let mut assembler = Assembler::new(frontend.max_message_bytes, head.encoding);
    if head.timeout_ms == Some(0) {
        // The deadline has already passed, so do not start the call (G-11).
        return refuse(frontend, method, respond, &deadline::exceeded());
    }
    // Fast path: a unary request usually arrives together with its headers.
    let mut first = None;
    let mut early = Vec::new();
    let mut end = false;
    let mut failed = None;
    if method.kind != Kind::Bidi
        && let Poll::Ready(Some(Ok(chunk))) = body.poll_data(cx)
    {
        let _ = body.flow_control().release_capacity(chunk.len());
        let pushed = assembler.push(chunk, |message| match &first {
            None => first = Some(message),
            Some(_) => early.push(message),
        });
        failed = pushed.err();
        end = body.is_end_stream();
    }
    let message_bytes = first.iter().chain(&early).map(Bytes::len).sum();
    let bytes = CALL_BYTES + metadata_bytes(&head.metadata) + request_bytes(message_bytes) + assembler.partial_bytes();
    if failed.is_none() && !admits(account, method, bytes) {
        companion::drain_request(account, body);
        return refuse(frontend, method, respond, &frontend.memory.exhausted());
    }
    let (due_ms, ends_at_ms) = head.timeout_ms.map_or((u64::MAX, u64::MAX), |timeout_ms| {
        let now_ms = clock::now_ms();
        (now_ms.saturating_add(timeout_ms), deadline::ends_at_ms(method, now_ms, timeout_ms))
    });
    let stream = respond.stream_id().as_u32();
    let mut call = Call::http2(method, respond, ends_at_ms, load, account);
    if let Some(trace) = head.trace {
        call.set_trace(trace);
    }
    let is_whole = end && failed.is_none() && early.is_empty() && first.is_some() && assembler.is_between_messages();
    call.has_companion = !is_whole || method.is_open_ended();
    if is_whole {
        let call = frontend.open(call, head.metadata, first);
        if method.is_open_ended() {
            companion::spawn(frontend, account, call, None, assembler);
        } else {
            unary.add(stream, call, due_ms);
        }
        return;
    }
    let call = frontend.open(call, head.metadata, None);
    if let Some(status) = failed {
        return frontend.reject(call, status.into());
    }
    for message in first.into_iter().chain(early) {
        frontend.message(call, message);
    }
    companion::spawn(frontend, account, call, Some(body), assembler);
}

/// Returns whether a connection may start a call that needs `bytes`.
fn admits(account: &Account, method: &Method, bytes: usize) -> bool {
    match Purpose::of_call(method) {
        // The end of a response stays in memory for as long as its client does not read.
        Purpose::Serving => {
            account.admits(Purpose::Serving, bytes) && account.admits(Purpose::of_output(method, false), 0)
        }
        // The call waits for its request first.
        purpose if method.kind != Kind::Bidi => {
            account.admits(purpose, bytes) && account.admits(Purpose::Receiving, bytes)
        }
        purpose => account.admits(purpose, bytes),
    }
}

/// Ends a call without starting it.
fn refuse(frontend: &Frontend, method: &'static Method, respond: SendResponse<Payload>, status: &Status) {
    frontend.counters.started(method);
    frontend.counters.handled(method, status.code);
    frontend.counters.measured(method, status.code, Duration::ZERO);
    reject(respond, StatusCode::OK, status);
}

pub(super) fn spawn_companion(frontend: &Rc<Frontend>, call: CallId, account: &Rc<Account>) {
    companion::spawn(frontend, account, call, None, Assembler::new(0, None));
}

fn read_head(request: &Request<RecvStream>) -> Result<Head, (StatusCode, Status)> {
    let mut metadata = CallMetadata::default();
    let mut timeout = None;
    let mut encoding = None;
    let mut authorization = None;
    let mut content_type: &[u8] = b"";
    let mut user_agent: &[u8] = b"";
    for (name, value) in request.headers() {
        let copy = || Some(Bytes::copy_from_slice(value.as_bytes()));
        match name.as_str() {
            "content-type" if !is_grpc(content_type) => content_type = value.as_bytes(),
            "grpc-timeout" => match timeout_ms(value.as_bytes()) {
                Some(ms) => timeout = Some(ms),
                None => {
                    let text = format!("malformed grpc-timeout: {value:?}");
                    return Err((StatusCode::BAD_REQUEST, other(Code::Internal, text)));
                }
            },
            "grpc-encoding" => encoding = value.to_str().ok().map(Box::from),
            "user-agent" => user_agent = value.as_bytes(),
            // etcd reads the first value of repeated metadata.
            "hasleader" if metadata.has_leader.is_none() => metadata.has_leader = copy(),
            "client-api-version" if metadata.client_api_version.is_none() => metadata.client_api_version = copy(),
            "token" if metadata.token.is_none() => metadata.token = copy(),
            "authorization" if authorization.is_none() => authorization = copy(),
            _ => {}
        }
    }
    metadata.token = metadata.token.or(authorization);
    metadata.is_clientv3 = cetera_proto::watch::is_clientv3(user_agent, metadata.client_api_version.is_some());
    if !is_grpc(content_type) {
        let text = format!("invalid gRPC request content-type {:?}", String::from_utf8_lossy(content_type));
        return Err((StatusCode::UNSUPPORTED_MEDIA_TYPE, other(Code::InvalidArgument, text)));
    }
    if request.method() != Verb::POST {
        let text =
            format!("Received a HEADERS frame with :method {:?} which should be POST", request.method().as_str());
        return Err((StatusCode::METHOD_NOT_ALLOWED, other(Code::Internal, text)));
    }
    let path = request.uri().path();
    match services::method(path) {
        Some(method) => Ok(Head { method, metadata, timeout_ms: timeout, encoding, trace: None }),
        None => Err((StatusCode::OK, other(Code::Unimplemented, unknown_method_message(path)))),
    }
}

/// Returns whether a request that is not a valid call should get a gRPC error instead of a page.
fn is_meant_as_grpc(request: &Request<RecvStream>) -> bool {
    request.headers().get(CONTENT_TYPE).is_some_and(|value| is_grpc(value.as_bytes()))
        || services::method(request.uri().path()).is_some()
}

/// Returns grpc-go's error text for an unknown path.
fn unknown_method_message(path: &str) -> String {
    let Some((service, method)) = path.strip_prefix('/').unwrap_or(path).rsplit_once('/') else {
        return format!("malformed method name: {path:?}");
    };
    match services::METHODS.iter().any(|known| known.service == service) {
        true => format!("unknown method {method} for service {service}"),
        false => format!("unknown service {service}"),
    }
}
