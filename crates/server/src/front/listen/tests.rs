use std::cell::Cell;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use cetera_net::tls;
use cetera_services::transport::{Inbound, Mail, Outbound, Services, Status};
use cetera_tls::{Generated, Settings};
use http::{Request, Response};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};

use super::super::http1::{HttpFuture, HttpService, RequestBody, full};
use super::super::thread::{FrontendOptions, Frontends, Handlers};
use super::super::{
    Frontend,
    buffered::{Spare, buffered},
    message::prefix,
};
use super::*;
use crate::requests::RequestObserver;

/// Responds with the request path.
struct Pages;

impl HttpService for Pages {
    fn respond(&self, _: Rc<Frontend>, _: Serving, request: Request<RequestBody>) -> HttpFuture {
        let path = request.uri().path().to_owned();
        Box::pin(std::future::ready(Response::new(full(path))))
    }
}

struct Echo;

impl Services for Echo {
    fn handle(&mut self, batch: &mut Vec<Inbound>, out: &mut Vec<Outbound>) {
        for inbound in batch.drain(..) {
            if let Inbound::Message { call, body } = inbound {
                out.push(Outbound::Message { call, slices: vec![body] });
                out.push(Outbound::Finish { call, status: Status { code: 0, message: String::new() } });
            }
        }
    }

    fn deliver(&mut self, mail: &mut Vec<Mail>, _: &mut Vec<Outbound>) {
        mail.clear();
    }

    fn tick(&mut self, _: u64, _: &mut Vec<Outbound>) {}

    fn full(&mut self, _: cetera_services::transport::CallId) {}
}

fn serve(bound: Vec<Bound>) -> Frontends {
    let options = FrontendOptions {
        threads: 2,
        max_message_bytes: 4 << 20,
        max_concurrent_streams: 1_000,
        keepalive_min_time: Duration::from_secs(5),
        keepalive_interval: None,
        progress_notify_interval: Duration::ZERO,
        keepalive_timeout: Duration::from_secs(20),
    };
    let handlers = |_| Handlers {
        services: Box::new(Echo),
        http: Rc::new(Pages),
        observer: RequestObserver::default(),
        memory: Arc::default(),
    };
    Frontends::start(Frontends::inboxes(options.threads), &options, bound, handlers).expect("threads")
}

/// Generates a certificate in `dir`. Returns the server's TLS settings and those of a client that trusts it.
fn pair(dir: &std::path::Path, protocols: &'static [&'static str]) -> (Tls, Tls) {
    let generated = Generated { dir: dir.to_owned(), hosts: vec!["localhost".to_owned()], years: 1 };
    let server = Settings { generated: Some(generated), protocols: &["h2", "http/1.1"], ..Settings::default() };
    let server = tls::load(server).expect("made");
    server.keep_generated().expect("written");
    let ca = dir.join("cert.pem").to_string_lossy().into_owned();
    (server, tls::load(Settings { ca, protocols, ..Settings::default() }).expect("there"))
}

fn get(stream: &mut (impl Read + Write)) -> String {
    stream.write_all(b"GET /there HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").expect("written");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("answered");
    response
}

#[test]
fn unix_sockets_are_served_and_removed_with_their_listener() {
    let dir = tempfile::tempdir().expect("a directory");
    let (path, secure) = (dir.path().join("plain"), dir.path().join("secure"));
    let (server, client) = pair(dir.path(), &[]);
    let bind = |scheme: &str, path: &std::path::Path| {
        let url = Url::parse(&format!("{scheme}://{}", path.display())).expect("a URL");
        Bound::bind(&url, Serving::All)
    };
    let both = bind("unix", &path).expect("bound").optionally_secured(server.clone());
    let frontends = serve(vec![both, bind("unixs", &secure).expect("bound").secured(server)]);
    assert!(get(&mut UnixStream::connect(&path).expect("listening")).ends_with("/there"));
    for path in [&path, &secure] {
        let stream = UnixStream::connect(path).expect("listening");
        assert!(get(&mut client.connect_blocking("localhost", stream).expect("trusted")).ends_with("/there"));
    }
    frontends.stop(Duration::ZERO);
    assert!(!path.exists() && !secure.exists());
    // A stale socket or an empty file is replaced, but other files are not.
    drop(std::os::unix::net::UnixListener::bind(&path).expect("free"));
    drop(bind("unix", &path).expect("a socket that nobody serves"));
    std::fs::write(&path, "").expect("written");
    drop(bind("unix", &path).expect("an empty file"));
    std::fs::write(&path, "mine").expect("written");
    assert!(bind("unix", &path).is_err());
}

#[test]
fn http_and_grpc_over_tls() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, http1) = pair(dir.path(), &["http/1.1"]);
    let (_, grpc) = pair(dir.path(), &["http/1.1", "h2"]);
    let url = Url::parse("https://127.0.0.1:0").expect("a URL");
    let bound = Bound::bind(&url, Serving::All).expect("a free port").secured(server);
    let address = bound.address().expect("TCP");
    let frontends = serve(vec![bound]);
    let stream = std::net::TcpStream::connect(address).expect("listening");
    assert!(get(&mut http1.connect_blocking("localhost", stream).expect("trusted")).starts_with("HTTP/1.1 200"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let stream = TcpStream::connect(address).await.expect("listening");
        let stream = grpc.connect("localhost", stream).await.expect("trusted");
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
        let (mut sender, connection) = h2::client::handshake(stream).await.expect("speaks HTTP/2");
        let calls = async {
            let request =
                Request::post("https://localhost/etcdserverpb.KV/Put").header("content-type", "application/grpc");
            let (response, mut body) = sender.send_request(request.body(()).expect("valid"), false).expect("open");
            let message: Bytes = [&prefix(5)[..], b"hello"].concat().into();
            body.send_data(message.clone(), true).expect("open");
            let mut response = response.await.expect("answered").into_body();
            assert_eq!(response.data().await.expect("a message").expect("whole"), message);
        };
        tokio::select! {
            () = calls => {}
            end = connection => panic!("{end:?}"),
        }
    });
    frontends.stop(Duration::ZERO);
}

/// Counts writes.
struct Counted<T>(T, Rc<Cell<usize>>);

impl<T: AsyncRead + Unpin> AsyncRead for Counted<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Counted<T> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(bytes)])
    }

    /// Writes all slices at once, like a socket. An in-memory pipe would take only one.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.1.set(self.1.get() + 1);
        let bytes: Vec<u8> = slices.iter().flat_map(|slice| slice.iter().copied()).collect();
        Pin::new(&mut self.0).poll_write(cx, &bytes)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[tokio::test]
async fn a_turn_is_one_write_under_tls_too() {
    const RESPONSE_BYTES: usize = 10_000;
    let dir = tempfile::tempdir().expect("a directory");
    let (server, client) = pair(dir.path(), &[]);
    let (near, far) = tokio::io::duplex(1 << 20);
    let writes = Rc::<Cell<usize>>::default();
    let acceptor = Acceptor::new(server);
    let (accepted, connected) =
        tokio::join!(acceptor.accept(Counted(far, Rc::clone(&writes)), None), client.connect("localhost", near));
    let mut connected = connected.expect("trusted");
    let (gathered, mut protocol) =
        buffered(accepted.unwrap_or_else(|error| panic!("{error}")).stream, Spare::default());
    writes.set(0);
    for _ in 0..20 {
        protocol.write_all(&[7; RESPONSE_BYTES]).await.expect("gathers");
        protocol.flush().await.expect("does nothing");
    }
    assert_eq!(writes.get(), 0);
    std::future::poll_fn(|cx| gathered.poll_send(cx)).await.expect("open");
    assert_eq!(writes.get(), 1);
    let mut read = vec![0; 20 * RESPONSE_BYTES];
    connected.read_exact(&mut read).await.expect("all of it");
}
