//! Tests the frontend over real sockets with stub services.

mod hostile;
mod memory;
mod pages;
mod resends;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Barrier;
use std::time::Duration;

use cetera_config::Url;
use cetera_proto::services::MethodId;
use cetera_services::transport::{Mail, STREAM_BUDGET_BYTES};
use h2::client::{ResponseFuture, SendRequest};
use h2::{Reason, RecvStream, SendStream};
use http::{HeaderMap, Request, Response, StatusCode};

use super::http1::{HttpFuture, HttpService, RequestBody, Serving, full};
use super::thread::{Bound, FrontendOptions, Frontends, Handlers};
use super::*;
use crate::requests::RequestObserver;

const PUT: &str = "/etcdserverpb.KV/Put";
const WATCH: &str = "/etcdserverpb.Watch/Watch";
const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";
const STATUS: &str = "/etcdserverpb.Maintenance/Status";

/// Put and Watch echo. RangeStream sends the number of chunks in its request byte, within its budget. Status never
/// responds. Compact returns the number of canceled calls once there is one. LeaseLeases returns 100 KiB.
/// DeleteRange and Hash return 100 KiB in two parts, of which the first is only the prefix. MemberUpdate is refused.
/// Defragment blocks the thread between two waits on [`PAUSE`]. HashKV returns the number of calls in its batch.
#[derive(Default)]
struct Playback {
    methods: HashMap<CallId, MethodId>,
    chunks: HashMap<CallId, u8>,
    paused: HashMap<CallId, bool>,
    most_unread: usize,
    compacts: Vec<CallId>,
    cancelled: u32,
}

const CHUNK_BYTES: usize = 600 << 10;

static PAUSE: Barrier = Barrier::new(2);

fn ok(call: CallId) -> Outbound {
    Outbound::Finish { call, status: Status { code: 0, message: String::new() } }
}

impl Playback {
    fn chunks(&mut self, call: CallId, out: &mut Vec<Outbound>) {
        let mut now = 0;
        while now < STREAM_BUDGET_BYTES {
            let Some(left) = self.chunks.get_mut(&call) else { return };
            if *left == 0 {
                self.chunks.remove(&call);
                return out.push(ok(call));
            }
            *left -= 1;
            now += CHUNK_BYTES;
            out.push(Outbound::Message { call, slices: vec![vec![*left; CHUNK_BYTES].into()] });
        }
        self.most_unread = self.most_unread.max(now);
    }

    fn respond_to_compacts(&mut self, out: &mut Vec<Outbound>) {
        if self.cancelled > 0 {
            for call in self.compacts.drain(..) {
                out.push(Outbound::Message { call, slices: vec![self.cancelled.to_be_bytes().to_vec().into()] });
                out.push(ok(call));
            }
        }
    }
}

impl Services for Playback {
    fn handle(&mut self, batch: &mut Vec<Inbound>, out: &mut Vec<Outbound>) {
        let calls = batch.iter().filter(|inbound| matches!(inbound, Inbound::Open { .. })).count();
        for inbound in batch.drain(..) {
            match inbound {
                Inbound::Open { call, method, .. } => drop(self.methods.insert(call, method.id)),
                Inbound::Message { call, body } => match self.methods[&call] {
                    MethodId::Put => {
                        out.push(Outbound::Message { call, slices: vec![body.slice(..1), body.slice(1..)] });
                        out.push(ok(call));
                    }
                    MethodId::Watch => out.push(Outbound::Message { call, slices: vec![body] }),
                    MethodId::RangeStream => {
                        self.chunks.insert(call, body[0]);
                        self.chunks(call, out);
                    }
                    MethodId::LeaseLeases => {
                        out.push(Outbound::Message { call, slices: vec![vec![0; 100 << 10].into()] });
                        out.push(ok(call));
                    }
                    MethodId::MemberUpdate => {
                        out.push(Outbound::Refused { call, status: other(Code::Unavailable, "removed") });
                    }
                    MethodId::DeleteRange | MethodId::Hash => {
                        out.push(Outbound::Part { call, data: prefix(100 << 10).to_vec().into(), is_last: false });
                    }
                    MethodId::Defragment => (0..2).for_each(|_| _ = PAUSE.wait()),
                    MethodId::HashKv => {
                        out.push(Outbound::Message { call, slices: vec![calls.to_be_bytes().to_vec().into()] });
                        out.push(ok(call));
                    }
                    MethodId::Compact => self.compacts.push(call),
                    MethodId::Range => {
                        let message = "50% wrong\n".to_string();
                        out.push(Outbound::Finish { call, status: Status { code: 9, message } });
                    }
                    _ => {}
                },
                Inbound::Unaffordable { .. } => panic!("these tests send no long lists"),
                Inbound::HalfClose { call } => {
                    if self.methods[&call] == MethodId::Watch {
                        out.push(ok(call));
                    }
                }
                Inbound::Cancel { call } => {
                    self.chunks.remove(&call);
                    self.cancelled += 1;
                }
                Inbound::Drained { call } if matches!(self.methods[&call], MethodId::DeleteRange | MethodId::Hash) => {
                    out.push(Outbound::Part { call, data: vec![0; 100 << 10].into(), is_last: true });
                    out.push(ok(call));
                }
                Inbound::Drained { call } => {
                    assert_eq!(self.paused.insert(call, false), Some(true), "drained without having been full");
                    self.chunks(call, out);
                }
            }
        }
        self.respond_to_compacts(out);
    }

    fn deliver(&mut self, mail: &mut Vec<Mail>, _: &mut Vec<Outbound>) {
        mail.clear();
    }

    fn tick(&mut self, _: u64, _: &mut Vec<Outbound>) {}

    fn full(&mut self, call: CallId) {
        assert_ne!(self.paused.insert(call, true), Some(true), "full twice");
    }
}

/// Responds with the request path, unless the path selects another behavior.
struct Pages;

impl HttpService for Pages {
    fn respond(&self, frontend: Rc<Frontend>, _: Serving, mut request: Request<RequestBody>) -> HttpFuture {
        let path = request.uri().path().to_string();
        Box::pin(async move {
            let call = |method: MethodId| {
                frontend.call_local(method.method(), CallMetadata::default(), Bytes::from_static(b"local"), 600_000)
            };
            Response::new(match path.as_str() {
                "/local" => full(call(MethodId::Put).await.expect("it is echoed")),
                "/never" => full(call(MethodId::Status).await.unwrap_or_default()),
                "/large" => full(vec![0; 1 << 20]),
                "/echo" => {
                    let mut body = Vec::new();
                    while let Some(chunk) = request.body_mut().next().await {
                        body.extend_from_slice(&chunk.expect("no reset"));
                    }
                    full(body)
                }
                _ => full(path),
            })
        })
    }
}

struct Server {
    frontends: Frontends,
    address: SocketAddr,
    budget: Arc<Budget>,
}

fn start(threads: usize) -> Server {
    start_with(threads, 1_000)
}

fn start_with(threads: usize, max_concurrent_streams: u32) -> Server {
    let url = Url::parse("http://localhost:0").expect("valid");
    let bound = Bound::bind(&url, Serving::All).expect("a free port");
    let address = bound.address().expect("TCP");
    let options = FrontendOptions {
        threads,
        max_message_bytes: 4 << 20,
        max_concurrent_streams,
        keepalive_min_time: Duration::from_secs(5),
        keepalive_interval: None,
        progress_notify_interval: Duration::ZERO,
        keepalive_timeout: Duration::from_secs(20),
    };
    let budget = Arc::<Budget>::default();
    let memory = Arc::clone(&budget);
    let handlers = move |_| Handlers {
        services: Box::new(Playback::default()),
        http: Rc::new(Pages),
        observer: RequestObserver::default(),
        memory: Arc::clone(&memory),
    };
    let frontends =
        Frontends::start(Frontends::inboxes(threads), &options, vec![bound], handlers).expect("threads start");
    Server { frontends, address, budget }
}

fn client(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    tokio::task::LocalSet::new().block_on(&runtime, async {
        tokio::time::timeout(Duration::from_secs(60), test).await.expect("the test ends in time");
    });
}

async fn connect(address: SocketAddr) -> SendRequest<Bytes> {
    let stream = tokio::net::TcpStream::connect(address).await.expect("connects");
    let (sender, connection) = h2::client::handshake(stream).await.expect("speaks HTTP/2");
    tokio::task::spawn_local(async move {
        let _ = connection.await;
    });
    sender.ready().await.expect("open")
}

fn call(sender: &mut SendRequest<Bytes>, path: &str, headers: &[(&str, &str)]) -> (ResponseFuture, SendStream<Bytes>) {
    let mut request = Request::post(format!("http://x{path}"));
    if !headers.iter().any(|(name, _)| *name == "content-type") {
        request = request.header("content-type", "application/grpc");
    }
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    sender.send_request(request.body(()).expect("valid"), false).expect("open")
}

fn framed(message: &[u8]) -> Bytes {
    [&prefix(message.len())[..], message].concat().into()
}

struct Got {
    http: StatusCode,
    headers: HeaderMap,
    data: Vec<u8>,
    trailers: Option<HeaderMap>,
}

impl Got {
    /// Returns the gRPC code and message from the trailers or a trailers-only response.
    fn status(&self) -> (&str, &str) {
        let map = self.trailers.as_ref().unwrap_or(&self.headers);
        let text = |name: &str| map.get(name).map_or("", |value| value.to_str().expect("ASCII"));
        (text("grpc-status"), text("grpc-message"))
    }
}

async fn read(body: &mut RecvStream, at_least: usize) -> Vec<u8> {
    let mut data = Vec::new();
    while data.len() < at_least {
        let Some(chunk) = body.data().await else { break };
        let chunk = chunk.expect("no reset");
        body.flow_control().release_capacity(chunk.len()).expect("it was received");
        data.extend_from_slice(&chunk);
    }
    data
}

async fn finish(response: ResponseFuture) -> Got {
    let (head, mut body) = response.await.expect("a response").into_parts();
    let data = read(&mut body, usize::MAX).await;
    let trailers = body.trailers().await.expect("no reset");
    Got { http: head.status, headers: head.headers, data, trailers }
}

async fn unary(sender: &mut SendRequest<Bytes>, path: &str, headers: &[(&str, &str)], data: Bytes) -> Got {
    let (response, mut stream) = call(sender, path, headers);
    stream.send_data(data, true).expect("open");
    finish(response).await
}

#[test]
fn a_full_batch_does_not_wait_for_the_other_readable_connections() {
    const CALLS: usize = 64;
    let server = start(1);
    let begin = |sender: &SendRequest<Bytes>, method: &str| {
        let (response, mut stream) = call(&mut sender.clone(), &format!("/etcdserverpb.Maintenance/{method}"), &[]);
        stream.send_data(framed(b""), true).expect("open");
        response
    };
    let meet = || tokio::task::spawn_blocking(|| PAUSE.wait());
    client(async {
        let (mut senders, mut responses) = (Vec::new(), Vec::new());
        for _ in 0..16 {
            let sender = connect(server.address).await;
            finish(begin(&sender, "HashKV")).await;
            senders.push(sender);
        }
        let _pause = begin(&senders[0], "Defragment");
        meet().await.expect("the thread blocks");
        for sender in &senders {
            responses.extend((0..CALLS).map(|_| begin(sender, "HashKV")));
            tokio::task::yield_now().await;
        }
        meet().await.expect("the thread continues");
        for response in responses {
            let calls = usize::from_be_bytes(*finish(response).await.data.last_chunk().expect("a count"));
            assert!(calls <= FULL_BATCH_EVENTS + CALLS, "a batch of {calls} calls");
        }
    });
}

#[test]
fn unary_calls_return_responses_and_errors() {
    let server = start(1);
    client(async {
        let mut sender = connect(server.address).await;
        let got = unary(&mut sender, PUT, &[], framed(b"hello")).await;
        assert_eq!((got.http, &got.data[..], got.status()), (StatusCode::OK, &framed(b"hello")[..], ("0", "")));
        assert_eq!(got.headers["content-type"], "application/grpc");
        // Large responses are sent without copying.
        let large = framed(&vec![7; 3 << 20]);
        let got = unary(&mut sender, PUT, &[], large.clone()).await;
        assert!(got.data == large && got.status() == ("0", ""));
        // An error without a message is a trailers-only response.
        let got = unary(&mut sender, "/etcdserverpb.KV/Range", &[], framed(b"x")).await;
        assert_eq!((got.status(), got.trailers.is_none()), (("9", "50%25 wrong%0A"), true));

        for (path, headers, data, http, code, text) in [
            ("/x.Y/Z", &[][..], framed(b""), 200, "12", "unknown service x.Y"),
            ("/etcdserverpb.KV/Nope", &[], framed(b""), 200, "12", "unknown method Nope for service etcdserverpb.KV"),
            ("/nope", &[], framed(b""), 200, "12", "malformed method name: \"/nope\""),
            (
                PUT,
                &[("content-type", "application/json")],
                framed(b"x"),
                415,
                "3",
                "invalid gRPC request content-type \"application/json\"",
            ),
            // Expired on arrival; otherwise the service would have echoed.
            (PUT, &[("grpc-timeout", "1n")], framed(b"x"), 200, "4", "context deadline exceeded"),
            (PUT, &[("grpc-timeout", "5x")], framed(b"x"), 400, "13", "malformed grpc-timeout: \"5x\""),
            (
                PUT,
                &[("grpc-encoding", "zstd")],
                Bytes::from_static(&[1, 0, 0, 0, 1, 9]),
                200,
                "12",
                "grpc: Decompressor is not installed for grpc-encoding \"zstd\"",
            ),
            (
                PUT,
                &[],
                Bytes::from_static(&[0, 1, 0, 0, 0]),
                200,
                "8",
                "grpc: received message larger than max (16777216 vs. 4194304)",
            ),
        ] {
            let got = unary(&mut sender, path, headers, data).await;
            assert_eq!((got.http.as_u16(), got.status()), (http, (code, text)), "{path} {headers:?}");
        }
        // A request in several frames.
        let (response, mut stream) = call(&mut sender, PUT, &[]);
        for byte in framed(b"slowly") {
            stream.send_data(vec![byte].into(), false).expect("open");
            tokio::task::yield_now().await;
        }
        stream.send_data(Bytes::new(), true).expect("open");
        assert_eq!(finish(response).await.data, framed(b"slowly"));
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn many_calls_on_many_connections_and_threads() {
    let server = start(3);
    client(async {
        let mut connections = Vec::new();
        for connection in 0..7u8 {
            let mut sender = connect(server.address).await;
            connections.push(tokio::task::spawn_local(async move {
                for round in 0..20u8 {
                    let mut waiting = Vec::new();
                    for number in 0..50u8 {
                        let message = framed(&[connection, round, number]);
                        let (response, mut stream) = call(&mut sender, PUT, &[]);
                        stream.send_data(message.clone(), true).expect("open");
                        waiting.push((response, message));
                    }
                    for (response, message) in waiting {
                        let got = finish(response).await;
                        assert_eq!(
                            (got.data, got.trailers.expect("trailers")["grpc-status"].as_bytes()),
                            (message.to_vec(), &b"0"[..])
                        );
                    }
                }
            }));
        }
        for connection in connections {
            connection.await.expect("no panic");
        }
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn bidirectional_streams_end_cleanly() {
    let server = start(1);
    client(async {
        let mut sender = connect(server.address).await;
        let (response, mut stream) = call(&mut sender, WATCH, &[]);
        stream.send_data([framed(b"a"), framed(b"b")].concat().into(), false).expect("open");
        let (head, mut body) = response.await.expect("a response").into_parts();
        assert_eq!(head.status, StatusCode::OK);
        assert_eq!(read(&mut body, 12).await, [framed(b"a"), framed(b"b")].concat());
        stream.send_data(framed(b"c"), true).expect("open");
        assert_eq!(read(&mut body, usize::MAX).await, framed(b"c"));
        let trailers = body.trailers().await.expect("no reset").expect("trailers");
        assert_eq!(trailers["grpc-status"], "0");
    });
    server.frontends.stop(Duration::from_secs(5));
}

/// Some clients half-close in a separate frame, which may arrive after the response.
#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_client_that_ends_its_requests_late_keeps_its_connection() {
    let server = start(1);
    client(async {
        let mut sender = connect(server.address).await;
        for _ in 0..3_000 {
            let (response, mut stream) = call(&mut sender, PUT, &[]);
            stream.send_data(framed(b"x"), false).expect("open");
            assert_eq!(finish(response).await.status(), ("0", ""));
            stream.send_data(Bytes::new(), true).expect("it was not reset");
        }
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn a_client_that_does_not_read_blocks_only_its_own_stream() {
    let server = start(1);
    client(async {
        let mut sender = connect(server.address).await;
        let (response, mut stream) = call(&mut sender, RANGE_STREAM, &[]);
        stream.send_data(framed(&[20]), true).expect("open");
        let (_, mut body) = response.await.expect("a response").into_parts();
        // Its window is now full, but a call on another connection succeeds.
        let mut other = connect(server.address).await;
        assert_eq!(unary(&mut other, PUT, &[], framed(b"hello")).await.status(), ("0", ""));
        let data = read(&mut body, usize::MAX).await;
        assert_eq!(data.len(), 20 * (CHUNK_BYTES + PREFIX_BYTES));
        let order: Vec<u8> = data.chunks(CHUNK_BYTES + PREFIX_BYTES).map(|chunk| chunk[PREFIX_BYTES]).collect();
        assert_eq!(order, (0..20).rev().collect::<Vec<u8>>());
        assert_eq!(body.trailers().await.expect("no reset").expect("trailers")["grpc-status"], "0");
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn unread_calls_do_not_block_other_calls_on_their_connection() {
    // A stream limit of 0 means unlimited.
    let server = start_with(1, 0);
    client(async {
        let stream = tokio::net::TcpStream::connect(server.address).await.expect("connects");
        let mut builder = h2::client::Builder::new();
        let handshake = builder.initial_connection_window_size(1 << 30).handshake(stream);
        let (sender, connection) = handshake.await.expect("speaks HTTP/2");
        tokio::task::spawn_local(connection);
        let mut sender = sender.ready().await.expect("open");
        let mut unread = Vec::new();
        for _ in 0..8 {
            let (response, mut stream) = call(&mut sender, WATCH, &[]);
            // More than the server buffers in responses and requests.
            let message = framed(&[7; 100_000]);
            stream.send_data(message.repeat(30).into(), false).expect("open");
            unread.push((response.await.expect("a response"), stream));
        }
        for _ in 0..100 {
            assert_eq!(unary(&mut sender, PUT, &[], framed(b"hello")).await.status(), ("0", ""));
        }
        // A client that eventually reads gets everything.
        for (response, mut stream) in unread {
            stream.send_data(Bytes::new(), true).expect("open");
            let data = read(&mut response.into_body(), usize::MAX).await;
            assert_eq!(data.len(), 30 * (100_000 + PREFIX_BYTES));
        }
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[cfg(target_os = "linux")]
#[test]
fn the_listen_backlog_holds_a_burst_of_connections() {
    let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").expect("Linux tells");
    let bound = Bound::bind(&Url::parse("http://localhost:0").expect("valid"), Serving::All).expect("a free port");
    let clients = allowed.trim().parse::<usize>().expect("a number").min(300);
    let address = bound.address().expect("TCP");
    // The test accepts no connection, so one that exceeds the backlog never completes.
    let connect = |_| std::net::TcpStream::connect_timeout(&address, Duration::from_secs(30));
    let connected = (0..clients).map(connect).collect::<Result<Vec<_>, _>>();
    assert_eq!(connected.expect("nobody is turned away").len(), clients);
}

/// Waits until the services have seen `n` canceled calls.
async fn cancelled(sender: &mut SendRequest<Bytes>, n: u32) {
    loop {
        let got = unary(sender, "/etcdserverpb.KV/Compact", &[], framed(b"?")).await;
        if got.data[PREFIX_BYTES..] >= n.to_be_bytes()[..] {
            return;
        }
    }
}

#[test]
fn services_are_notified_of_every_kind_of_disconnect() {
    let server = start(1);
    client(async {
        let mut sender = connect(server.address).await;
        // A reset of an open stream.
        let (response, mut stream) = call(&mut sender, WATCH, &[]);
        stream.send_data(framed(b"a"), false).expect("open");
        let (_, body) = response.await.expect("a response").into_parts();
        stream.send_reset(Reason::CANCEL);
        drop(body);
        cancelled(&mut sender, 1).await;
        // A reset after the client's half-close.
        let (response, mut stream) = call(&mut sender, RANGE_STREAM, &[]);
        stream.send_data(framed(&[200]), true).expect("open");
        let (_, body) = response.await.expect("a response").into_parts();
        drop((body, stream));
        cancelled(&mut sender, 2).await;
        // A reset of a pending unary call.
        let (response, mut stream) = call(&mut sender, STATUS, &[]);
        stream.send_data(framed(b"x"), true).expect("open");
        tokio::task::yield_now().await;
        stream.send_reset(Reason::CANCEL);
        drop((response, stream));
        cancelled(&mut sender, 3).await;
        // An expired deadline.
        let got = unary(&mut sender, STATUS, &[("grpc-timeout", "20m")], framed(b"x")).await;
        assert_eq!(got.status(), ("4", "context deadline exceeded"));
        cancelled(&mut sender, 4).await;
        // A lost connection.
        let mut other = connect(server.address).await;
        let (response, mut stream) = call(&mut other, WATCH, &[]);
        stream.send_data(framed(b"a"), false).expect("open");
        response.await.expect("a response");
        drop((other, stream));
        cancelled(&mut sender, 5).await;
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn http1_is_served_on_the_same_port() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let server = start(1);
    client(async {
        for (path, body) in [("/x", &b"/x"[..]), ("/local", b"local")] {
            let mut stream = tokio::net::TcpStream::connect(server.address).await.expect("connects");
            // Send a first byte that also matches the HTTP/2 preface, and the rest later.
            stream.write_all(b"P").await.expect("open");
            tokio::task::yield_now().await;
            let rest = format!("OST {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
            stream.write_all(rest.as_bytes()).await.expect("open");
            let mut response = Vec::new();
            stream.read_to_end(&mut response).await.expect("an answer");
            assert!(response.starts_with(b"HTTP/1.1 200 OK\r\n"), "{:?}", String::from_utf8_lossy(&response));
            assert!(response.ends_with(body), "{:?}", String::from_utf8_lossy(&response));
        }
    });
    server.frontends.stop(Duration::from_secs(5));
}

#[test]
fn stopping_ends_streams_and_waits_for_calls() {
    let Server { frontends, address, .. } = start(2);
    client(async {
        let mut sender = connect(address).await;
        let (watching, mut stream) = call(&mut sender, WATCH, &[]);
        stream.send_data(framed(b"a"), false).expect("open");
        let (_, mut body) = watching.await.expect("a response").into_parts();
        assert_eq!(read(&mut body, 6).await, framed(b"a"));
        let (waiting, mut stream) = call(&mut sender, STATUS, &[("grpc-timeout", "300m")]);
        stream.send_data(framed(b"x"), true).expect("open");
        unary(&mut sender, PUT, &[], framed(b"x")).await;
        let stopped = std::thread::spawn(move || frontends.stop(Duration::from_secs(30)));
        assert!(read(&mut body, usize::MAX).await.is_empty());
        let trailers = body.trailers().await.expect("no reset").expect("trailers");
        assert_eq!(
            (&trailers["grpc-status"], &trailers["grpc-message"]),
            (&"14".parse().expect("valid"), &"etcdserver: server stopped".parse().expect("valid"))
        );
        // The unary call was allowed to run until its deadline.
        assert_eq!(finish(waiting).await.status(), ("4", "context deadline exceeded"));
        tokio::task::spawn_blocking(|| stopped.join().expect("no panic")).await.expect("no panic");
    });
}

#[test]
fn a_client_that_pings_too_often_is_disconnected() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let server = start(1);
    client(async {
        let mut stream = tokio::net::TcpStream::connect(server.address).await.expect("connects");
        let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00".to_vec();
        for _ in 0..4 {
            bytes.extend(b"\x00\x00\x08\x06\x00\x00\x00\x00\x0001234567");
        }
        stream.write_all(&bytes).await.expect("open");
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await.expect("it is closed in order");
        assert!(response.ends_with(b"\x00\x00\x00\x0btoo_many_pings"), "{response:?}");
    });
    server.frontends.stop(Duration::from_secs(5));
}
