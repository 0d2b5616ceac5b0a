//! Sends requests to a listener over gRPC, HTTP or WebSocket, and tolerates listeners that speak none of them.

use std::sync::Arc;

use bytes::Bytes;
use cetera_json_api::Call;
use cetera_proto::services::{Kind, Method};
use cetera_testbed::calls::{Duplex, Metadata, Transport as _};
use cetera_testbed::grpc::GrpcTransport;
use cetera_tls::{Notice, Settings, Tls};
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Returns the path of a test certificate. Each file except `ca` also contains its key.
pub(crate) fn certificate(name: &str) -> String {
    format!("{}/../tls/tests/certificates/{name}.pem", env!("CARGO_MANIFEST_DIR"))
}

pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// How a client connects.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Security {
    Plaintext,
    /// With this client certificate, if any.
    Tls(Option<&'static str>),
}

/// A client of one listener. It reuses connections where it can.
pub(crate) struct Client {
    address: String,
    /// For HTTP/2 and for HTTP/1.1.
    tls: Option<[Tls; 2]>,
    pub(crate) token: Option<String>,
    /// Whether pages and JSON calls use HTTP/2.
    pub(crate) is_http2: bool,
    /// Added to every HTTP request.
    pub(crate) headers: Vec<(&'static str, String)>,
    grpc: Option<GrpcTransport>,
    http2: Option<http2::SendRequest<Full<Bytes>>>,
    http: Option<SendRequest<Full<Bytes>>>,
}

impl Client {
    pub(crate) fn new(address: &str, security: Security) -> Client {
        let tls = match security {
            Security::Plaintext => None,
            Security::Tls(own) => Some([&["http/1.1", "h2"][..], &["http/1.1"]].map(|protocols| {
                let own = own.map(certificate).unwrap_or_default();
                let ca = certificate("ca");
                let settings = Settings { cert: own.clone(), key: own, ca, protocols, ..Settings::default() };
                Tls::load(settings, Arc::new(|_: &Notice| {})).expect("valid certificates")
            })),
        };
        let (address, headers) = (address.to_owned(), Vec::new());
        Client { address, tls, token: None, is_http2: false, headers, grpc: None, http2: None, http: None }
    }

    /// Opens a connection for HTTP/1.1, or else for HTTP/2.
    pub(crate) async fn connect(&self, is_http1: bool) -> Option<Box<dyn Stream>> {
        let stream = TcpStream::connect(&self.address).await.ok()?;
        stream.set_nodelay(true).ok()?;
        Some(match &self.tls {
            Some(tls) => Box::new(tls[usize::from(is_http1)].connect("127.0.0.1", stream).await.ok()?),
            None => Box::new(stream),
        })
    }

    /// Starts a gRPC call. A bidirectional stream stays open until the result is dropped.
    pub(crate) async fn grpc(&mut self, method: &Method, requests: &[Vec<u8>]) -> Option<Duplex> {
        if self.grpc.is_none() {
            let scheme = if self.tls.is_some() { "https" } else { "http" };
            self.grpc = GrpcTransport::over(self.connect(false).await?, scheme, &self.address).await.ok();
        }
        let metadata: Metadata = self.token.iter().map(|token| ("token".to_owned(), token.clone().into())).collect();
        let mut call = self.grpc.as_ref()?.stream(method.path, metadata);
        for request in requests {
            // A call that has already ended reports its status to the receiver.
            let _ = call.send.as_ref()?.send(request.clone().into()).await;
        }
        call.send = call.send.filter(|_| method.kind == Kind::Bidi);
        Some(call)
    }

    /// Sends a GET request.
    pub(crate) async fn get(&mut self, path: &str) -> Option<Response<Incoming>> {
        self.send(Request::get(path), Vec::new()).await
    }

    /// Makes a call through the JSON gateway. The caller must read the body to its end or call [`Client::disconnect`].
    pub(crate) async fn json(&mut self, call: Call, body: Vec<u8>) -> Option<Response<Incoming>> {
        self.send(Request::post(call.path()), body).await
    }

    /// Leaves the HTTP/1.1 connection to the response in flight.
    pub(crate) fn disconnect(&mut self) {
        self.http = None;
    }

    /// Makes a call over WebSocket and returns the start of the first message, which is empty if there is none.
    /// Returns `None` if the listener does not upgrade.
    pub(crate) async fn websocket(&mut self, call: Call, body: &[u8]) -> Option<Vec<u8>> {
        let mut request = Request::get(call.path())
            .header("connection", "upgrade")
            .header("upgrade", "websocket")
            .header("sec-websocket-version", "13")
            .header("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA==");
        if let Some(token) = &self.token {
            request = request.header("sec-websocket-protocol", format!("Bearer, {token}"));
        }
        let response = self.send(request, Vec::new()).await?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            read_body(response).await;
            return None;
        }
        self.disconnect();
        let mut socket = TokioIo::new(hyper::upgrade::on(response).await.ok()?);
        // One text frame with a mask of zeros.
        let len = (body.len() as u64).to_be_bytes();
        let (short, long) = match body.len() {
            0..126 => (len[7], &[][..]),
            126..65_536 => (126, &len[6..]),
            _ => (127, &len[..]),
        };
        socket.write_all(&[&[0x81, 0x80 | short], long, &[0; 4], body].concat()).await.ok()?;
        socket.flush().await.ok()?;
        let (opcode, len) = (socket.read_u8().await.ok()?, socket.read_u8().await.ok()?);
        let len = match len {
            _ if opcode != 0x81 => 0,
            126 => usize::from(socket.read_u16().await.ok()?),
            127 => socket.read_u64().await.ok().map(|_| usize::from(u16::MAX))?,
            len => usize::from(len),
        };
        let mut message = vec![0; len];
        socket.read_exact(&mut message).await.ok()?;
        Some(message)
    }

    /// Sends a request whose URI is only a path.
    pub(crate) async fn send(
        &mut self,
        mut request: http::request::Builder,
        body: Vec<u8>,
    ) -> Option<Response<Incoming>> {
        if let Some(token) = &self.token {
            request = request.header("authorization", token);
        }
        request = self.headers.iter().fold(request, |request, (name, value)| request.header(*name, value));
        let mut request = request.body(Full::new(body.into())).expect("a valid request");
        request.headers_mut().entry("host").or_insert_with(|| self.address.parse().expect("a valid host"));
        if self.is_http2 { self.send_http2(request).await } else { self.send_http1(request).await }
    }

    async fn send_http1(&mut self, request: Request<Full<Bytes>>) -> Option<Response<Incoming>> {
        let reusable = match &mut self.http {
            Some(sender) => sender.ready().await.is_ok(),
            None => false,
        };
        if !reusable {
            let (sender, connection) = http1::handshake(TokioIo::new(self.connect(true).await?)).await.ok()?;
            tokio::spawn(connection.with_upgrades());
            self.http = Some(sender);
        }
        let response = self.http.as_mut()?.send_request(request).await.ok();
        if response.is_none() {
            self.disconnect();
        }
        response
    }

    async fn send_http2(&mut self, mut request: Request<Full<Bytes>>) -> Option<Response<Incoming>> {
        if self.http2.as_ref().is_none_or(http2::SendRequest::is_closed) {
            let stream = TokioIo::new(self.connect(false).await?);
            let (sender, connection) = http2::handshake(TokioExecutor::new(), stream).await.ok()?;
            tokio::spawn(connection);
            self.http2 = Some(sender);
        }
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let host = request.headers_mut().remove("host")?;
        *request.uri_mut() = format!("{scheme}://{}{}", host.to_str().ok()?, request.uri()).parse().ok()?;
        let response = self.http2.as_mut()?.send_request(request).await.ok()?;
        // A listener that serves only gRPC responds with this status.
        Some(response).filter(|response| response.status() != StatusCode::UNSUPPORTED_MEDIA_TYPE)
    }
}

/// Reads a body to its end.
pub(crate) async fn read_body(response: Response<Incoming>) -> Bytes {
    response.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default()
}

/// Encodes a length-delimited protobuf field.
pub(crate) fn bytes_field(number: u32, value: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::bytes::encode(number, &value.to_vec(), &mut out);
    out
}

/// Encodes an integer protobuf field.
pub(crate) fn int_field(number: u32, value: i64) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::int64::encode(number, &value, &mut out);
    out
}

pub(crate) fn contains(haystack: &[u8], needle: &str) -> bool {
    haystack.windows(needle.len()).any(|window| window == needle.as_bytes())
}
