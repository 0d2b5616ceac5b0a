//! Tests large responses over real sockets, with stub services that send them in parts.

use std::collections::HashMap;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

use cetera_config::Url;
use cetera_proto::etcdserverpb::{RangeResponse, WatchResponse};
use cetera_proto::mvccpb::{Event, KeyValue};
use cetera_proto::services::MethodId;
use cetera_services::budget::{Budget, Category};
use cetera_services::transport::{self, CallId, Inbound, Mail, Outbound, Services, prefix};
use prost::Message as _;
use tokio_tungstenite::tungstenite::{self, WebSocket};

use super::*;
use crate::front::http1::{HttpFuture, HttpService, Serving, Written};
use crate::front::thread::{Bound, FrontendOptions, Frontends, Handlers};

const TIMEOUT: Duration = Duration::from_secs(30);
const PART_BYTES: usize = 30_001;
const RANGE: &str = "/v3/kv/range";
const WATCH: &str = "/v3/watch";

fn kvs() -> Vec<KeyValue> {
    let kv =
        |n: usize| KeyValue { key: n.to_string().into(), value: vec![n as u8; n * 7_000].into(), ..Default::default() };
    (0..24).map(kv).collect()
}

/// Both responses exceed the socket buffers of a client that does not read.
static RANGE_RESPONSE: LazyLock<Vec<u8>> =
    LazyLock::new(|| RangeResponse { kvs: kvs(), count: 24, ..Default::default() }.encode_to_vec());
static WATCH_RESPONSE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let events = kvs().into_iter().map(|kv| Event { kv: Some(kv), ..Default::default() }).collect();
    WatchResponse { events, ..Default::default() }.encode_to_vec()
});

fn expected(path: &str) -> Vec<u8> {
    let call = cetera_json_api::calls().find(|call| call.path() == path).unwrap();
    if path == RANGE {
        return call.response(&RANGE_RESPONSE).unwrap();
    }
    let mut line = Vec::new();
    call.line(&WATCH_RESPONSE, &mut line).unwrap();
    line
}

#[derive(Default)]
struct Shared {
    memory: Arc<Budget>,
    /// The part, counting from 1, that is replaced by an error.
    failing_part: AtomicUsize,
    parts: AtomicUsize,
    canceled: AtomicUsize,
    /// The counter of the last response.
    written: Mutex<Option<Written>>,
}

/// Range and Watch send one large message. Put fails all other calls. Status never responds.
struct Parts {
    shared: Arc<Shared>,
    unsent: HashMap<CallId, Bytes>,
}

fn finish(call: CallId, code: u32) -> Outbound {
    Outbound::Finish { call, status: transport::Status { code, message: String::new() } }
}

impl Parts {
    fn send(&mut self, call: CallId, out: &mut Vec<Outbound>) {
        let Some(mut unsent) = self.unsent.remove(&call) else { return };
        if self.shared.parts.fetch_add(1, SeqCst) + 1 == self.shared.failing_part.load(SeqCst) {
            return out.push(finish(call, 15));
        }
        let data = unsent.split_to(unsent.len().min(PART_BYTES));
        let data = self.shared.memory.charge(Category::Responses, data.len()).attach(data);
        out.push(Outbound::Part { call, data, is_last: unsent.is_empty() });
        if unsent.is_empty() {
            out.push(finish(call, 0));
        } else {
            self.unsent.insert(call, unsent);
        }
    }
}

impl Services for Parts {
    fn handle(&mut self, batch: &mut Vec<Inbound>, out: &mut Vec<Outbound>) {
        for inbound in batch.drain(..) {
            match inbound {
                Inbound::Open { call, method, .. } if method.id == MethodId::Put => {
                    out.extend(self.unsent.drain().map(|(call, _)| finish(call, 14)));
                    out.push(finish(call, 0));
                }
                Inbound::Open { method, .. } if method.id == MethodId::Status => {}
                Inbound::Open { call, method, .. } => {
                    let message = if method.id == MethodId::Range { &RANGE_RESPONSE } else { &WATCH_RESPONSE };
                    self.unsent.insert(call, [&prefix(message.len())[..], message].concat().into());
                    self.send(call, out);
                }
                Inbound::Drained { call } => self.send(call, out),
                Inbound::Cancel { call } => {
                    self.shared.canceled.fetch_add(usize::from(self.unsent.remove(&call).is_some()), SeqCst);
                }
                Inbound::Message { .. } | Inbound::Unaffordable { .. } | Inbound::HalfClose { .. } => {}
            }
        }
    }

    fn deliver(&mut self, _: &mut Vec<Mail>, _: &mut Vec<Outbound>) {}

    fn tick(&mut self, _: u64, _: &mut Vec<Outbound>) {}

    fn full(&mut self, _: CallId) {}
}

struct Gateway(Arc<Shared>);

impl HttpService for Gateway {
    fn respond(&self, frontend: Rc<Frontend>, _: Serving, request: Request<RequestBody>) -> HttpFuture {
        if websocket::is_upgrade(&request) {
            return Box::pin(std::future::ready(websocket::respond(frontend, request, true)));
        }
        let shared = Arc::clone(&self.0);
        Box::pin(async move {
            let response = respond(frontend, find(&request).unwrap(), request).await;
            *shared.written.lock().unwrap() = response.extensions().get().cloned();
            response
        })
    }
}

struct Server {
    frontends: Option<Frontends>,
    address: SocketAddr,
    shared: Arc<Shared>,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.frontends.take().unwrap().stop(Duration::ZERO);
    }
}

impl Server {
    fn start() -> Server {
        let bound = Bound::bind(&Url::parse("http://127.0.0.1:0").unwrap(), Serving::All).unwrap();
        let address = bound.address().unwrap();
        let options = FrontendOptions {
            threads: 1,
            max_message_bytes: 1 << 20,
            max_concurrent_streams: 0,
            keepalive_min_time: Duration::ZERO,
            keepalive_interval: None,
            keepalive_timeout: TIMEOUT,
            progress_notify_interval: Duration::ZERO,
        };
        let shared = Arc::<Shared>::default();
        let for_thread = Arc::clone(&shared);
        let handlers = move |_| Handlers {
            services: Box::new(Parts { shared: Arc::clone(&for_thread), unsent: HashMap::new() }),
            http: Rc::new(Gateway(Arc::clone(&for_thread))),
            observer: Default::default(),
            memory: Arc::clone(&for_thread.memory),
        };
        let frontends = Frontends::start(Frontends::inboxes(1), &options, vec![bound], handlers).unwrap();
        Server { frontends: Some(frontends), address, shared }
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    /// Sends a request over HTTP/1.`minor`, and reads the head of the response.
    fn post(&self, path: &str, minor: u8, headers: &str) -> (String, TcpStream) {
        read_head(self.send(path, minor, headers))
    }

    fn send(&self, path: &str, minor: u8, headers: &str) -> TcpStream {
        let mut stream = self.connect();
        let request = format!(
            "POST {path} HTTP/1.{minor}\r\nhost: x\r\nconnection: close\r\n{headers}content-length: 2\r\n\r\n{{}}"
        );
        stream.write_all(request.as_bytes()).unwrap();
        stream
    }

    fn websocket(&self, path: &str) -> WebSocket<TcpStream> {
        let (mut socket, _) = tungstenite::client(format!("ws://x{path}"), self.connect()).unwrap();
        socket.send("{}".into()).unwrap();
        socket
    }

    fn used(&self) -> usize {
        self.shared.memory.used(Category::Responses) + self.shared.memory.used(Category::Streams)
    }

    /// Fails the open calls, and waits until their memory is free.
    fn evict(&self) {
        assert!(self.post("/v3/kv/put", 1, "").0.contains(" 200 "));
        wait_until(|| self.used() == 0);
    }
}

fn wait_until(condition: impl Fn() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < TIMEOUT, "timed out");
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn read_head(mut stream: TcpStream) -> (String, TcpStream) {
    let (mut head, mut byte) = (String::new(), [0]);
    while !head.ends_with("\r\n\r\n") {
        stream.read_exact(&mut byte).unwrap();
        head.push(byte[0].into());
    }
    (head, stream)
}

fn read_all(mut stream: TcpStream) -> Result<Vec<u8>, ErrorKind> {
    let mut body = Vec::new();
    stream.read_to_end(&mut body).map(|_| body).map_err(|error| error.kind())
}

fn chunks(mut body: &[u8]) -> Vec<&[u8]> {
    let mut chunks = Vec::new();
    while body != b"0\r\n\r\n" {
        let end = body.iter().position(|byte| *byte == b'\r').unwrap();
        let len = usize::from_str_radix(std::str::from_utf8(&body[..end]).unwrap(), 16).unwrap();
        chunks.push(&body[end + 2..][..len]);
        body = &body[end + len + 4..];
    }
    chunks
}

#[test]
fn large_responses_arrive_over_http1_and_websocket() {
    let server = Server::start();
    let (range, line) = (expected(RANGE), expected(WATCH));
    let (head, stream) = server.post(RANGE, 1, "");
    assert!(head.contains(" 200 ") && head.contains("transfer-encoding: chunked"), "{head}");
    assert!(chunks(&read_all(stream).unwrap()).concat() == range);
    assert!(read_all(server.post(RANGE, 0, "").1).unwrap() == range);
    assert!(chunks(&read_all(server.post(WATCH, 1, "").1).unwrap()) == [&line], "a line is one chunk");
    assert!(server.websocket(RANGE).read().unwrap().into_data() == range);
    assert!(server.websocket(WATCH).read().unwrap().into_data() == line.trim_ascii_end());
    wait_until(|| server.used() == 0);
}

/// J-5.
#[test]
fn a_line_waits_for_memory_and_is_never_split() {
    let server = Server::start();
    let mut others = server.shared.memory.charge(Category::Streams, 1 << 30);
    assert!(read_all(server.post(WATCH, 0, "").1).unwrap() == expected(WATCH), "HTTP/1.0 needs no whole line");
    let parts = server.shared.parts.load(SeqCst);
    let stream = server.send(WATCH, 1, "");
    wait_until(|| server.shared.parts.load(SeqCst) > parts);
    assert!(server.post("/v3/maintenance/status", 1, "grpc-timeout: 1m\r\n").0.contains(" 504 "));
    assert_eq!(server.shared.parts.load(SeqCst), parts + 1);
    // Memory stays low.
    others.resize(300 << 20);
    let body = read_all(read_head(stream).1).unwrap();
    assert!(chunks(&body) == [&expected(WATCH)]);
}

#[test]
fn the_progress_of_a_slow_client_is_visible_within_a_chunk() {
    let (server, len) = (Server::start(), expected(WATCH).len());
    let mut stream = server.post(WATCH, 1, "").1;
    let written = server.shared.written.lock().unwrap().take().unwrap();
    // A fixed size keeps the kernel from growing the buffer until it holds the whole line.
    socket2::SockRef::from(&stream).set_recv_buffer_size(128 << 10).unwrap();
    // The frontend has filled the socket once it responds to another request.
    assert!(server.post("/v3/maintenance/status", 1, "grpc-timeout: 1m\r\n").0.contains(" 504 "));
    written.take();
    while written.take() == 0 {
        stream.read_exact(&mut [0; 4 << 10]).unwrap();
    }
    assert!(server.used() >= len, "the line is charged until it is sent");
    read_all(stream).unwrap();
    wait_until(|| server.used() == 0);
}

/// J-13.
#[test]
fn a_stalled_client_pauses_its_call_and_outlasts_its_timeout() {
    let server = Server::start();
    LazyLock::force(&RANGE_RESPONSE);
    let timeout = "grpc-timeout: 700m\r\n";
    let (_, stalled) = server.post(RANGE, 0, timeout);
    assert!(server.post("/v3/maintenance/status", 1, timeout).0.contains(" 504 "));
    assert!(server.shared.parts.load(SeqCst) * PART_BYTES < RANGE_RESPONSE.len() / 2);
    assert!((output::CHUNK_BYTES..PART_BYTES + 2 * output::CHUNK_BYTES).contains(&server.used()), "{}", server.used());
    assert!(read_all(stalled).unwrap() == expected(RANGE));
}

#[test]
fn disconnecting_cancels_the_call() {
    let server = Server::start();
    let (stream, socket) = (server.post(RANGE, 1, "").1, server.websocket(RANGE));
    socket.get_ref().peek(&mut [0]).unwrap();
    drop((stream, socket));
    wait_until(|| server.shared.canceled.load(SeqCst) == 2 && server.used() == 0);
}

#[test]
fn an_error_before_the_first_chunk_is_reported() {
    for (path, error) in [(RANGE, r#"{"code":15}"#), (WATCH, r#"{"error":{"code":15}}"#)] {
        let server = Server::start();
        server.shared.failing_part.store(1, SeqCst);
        let (head, stream) = server.post(path, 0, "");
        assert!(head.contains(" 500 "), "{head}");
        assert_eq!(read_all(stream).unwrap().trim_ascii_end(), error.as_bytes());
    }
    // The line has begun, but none of it has been sent.
    let server = Server::start();
    server.shared.failing_part.store(5, SeqCst);
    assert_eq!(chunks(&read_all(server.post(WATCH, 1, "").1).unwrap()), [b"{\"error\":{\"code\":15}}\n"]);
}

#[test]
fn a_failure_resets_the_connection_even_if_the_client_is_not_reading() {
    let server = Server::start();
    let streams = [server.post(RANGE, 0, "").1, server.post(RANGE, 1, "").1];
    let sockets = [server.websocket(RANGE), server.websocket(WATCH)];
    for socket in &sockets {
        socket.get_ref().peek(&mut [0]).unwrap();
    }
    server.evict();
    for stream in streams {
        assert_eq!(read_all(stream).err(), Some(ErrorKind::ConnectionReset));
    }
    for mut socket in sockets {
        assert!(socket.read().is_err());
    }
}

#[tokio::test(flavor = "current_thread")]
async fn http2_streams_are_paced_and_reset_individually() {
    let server = Server::start();
    let stream = tokio::net::TcpStream::connect(server.address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let handshake = h2::client::Builder::new().initial_connection_window_size(1 << 30).handshake::<_, Bytes>(stream);
    let (mut sender, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    let mut post = || sender.send_request(Request::post(format!("http://x{RANGE}")).body(()).unwrap(), true).unwrap().0;
    let read = async |mut body: h2::RecvStream| {
        let mut json = Vec::new();
        while let Some(data) = body.data().await {
            let data = data.map_err(|error| error.reason())?;
            let _ = body.flow_control().release_capacity(data.len());
            json.extend_from_slice(&data);
        }
        Ok::<_, Option<h2::Reason>>(json)
    };
    let mut stalled = Vec::new();
    for response in (0..8).map(|_| post()).collect::<Vec<_>>() {
        stalled.push(response.await.unwrap().into_body());
    }
    assert!(read(post().await.unwrap().into_body()).await.unwrap() == expected(RANGE));
    assert!((output::CHUNK_BYTES..PART_BYTES + 3 * output::CHUNK_BYTES).contains(&(server.used() / stalled.len())));
    drop(stalled.pop());
    let evict = move || {
        wait_until(|| server.shared.canceled.load(SeqCst) == 1);
        server.evict();
        server
    };
    let _server = tokio::task::spawn_blocking(evict).await.unwrap();
    for body in stalled {
        assert_eq!(read(body).await.err(), Some(Some(h2::Reason::INTERNAL_ERROR)));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn a_stalled_stream_gets_one_part_while_memory_is_tight() {
    let server = Server::start();
    let _others = server.shared.memory.charge(Category::Responses, 1 << 30);
    let stream = tokio::net::TcpStream::connect(server.address).await.unwrap();
    let handshake = h2::client::Builder::new().initial_window_size(0).handshake::<_, Bytes>(stream);
    let (mut sender, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    let mut stalled = Vec::new();
    for _ in 0..4 {
        let request = Request::post(format!("http://x{RANGE}")).body(()).unwrap();
        stalled.push(sender.send_request(request, true).unwrap().0.await.unwrap());
        assert_eq!(server.shared.parts.load(SeqCst), stalled.len());
    }
}

#[test]
fn the_requests_of_a_connection_are_one_client() {
    for common_name in [None, Some("root".to_owned())] {
        let peer = transport::PeerIdentity { address: "@".to_owned(), common_name };
        let client_info = ClientInfo::new(Arc::new(peer), true);
        let peer = || call_metadata(Metadata::default(), Some(&client_info)).peer.unwrap();
        assert!(Arc::ptr_eq(&peer(), &peer()) && peer().common_name.is_none());
    }
}
