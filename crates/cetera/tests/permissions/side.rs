//! One of the two servers, and calls to it: over gRPC and as JSON, in plain text and with a certificate.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cetera_json_api::{Call, Route, route};
use cetera_proto::services::{Kind, Method, MethodId, method};
use cetera_testbed::Member;
use cetera_testbed::calls::{Duplex, Metadata, Status, Transport as _};
use cetera_testbed::grpc::GrpcTransport;
use cetera_testbed::process::{Launch, Place, free_address};
use cetera_tls::{Notice, Settings, Tls};
use http_body_util::{BodyExt as _, Full};
use hyper::Request;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::permissions::answer::Answer;

/// How long a call may take.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Certificates that the tests of TLS made. The common name of the usual one is `usual`.
const CERTIFICATES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tls/tests/certificates");

/// What all servers say of where they are, so that their ids are the same in every run. Nobody listens there.
const NOWHERE: &str = "127.0.0.1:1";

/// Calls with one request whose answers do not end.
const ENDLESS: [MethodId; 2] = [MethodId::HealthWatch, MethodId::Observe];

/// What shows who calls.
#[derive(Clone, Debug, Default)]
pub(crate) struct Credentials {
    pub(crate) token: Option<String>,
    /// The usual certificate.
    pub(crate) certificate: bool,
}

/// How a call is made.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Way {
    Grpc,
    Json,
}

/// What a call was answered, or why not.
pub(crate) type Asked<M> = Result<M, Status>;

/// A server that runs until this is dropped.
pub(crate) struct Side {
    plain: GrpcTransport,
    secure: GrpcTransport,
    secure_address: String,
    pages: Tls,
    member: Member,
}

impl Side {
    /// Starts a member of its own and waits until it answers.
    pub(crate) async fn start(program: &Path, dir: &Path, flags: &[String]) -> Side {
        let place = Place::alone().expect("free ports");
        let secure_address = free_address();
        let place = Place { advertised: NOWHERE.to_owned(), cluster: format!("m=http://{NOWHERE}"), ..place };
        let mut launch = Launch::at(program, dir, place).expect("a directory");
        let file = |name: &str| format!("{CERTIFICATES}/{name}.pem");
        launch.flags = vec![
            format!("--listen-client-urls=http://{},https://{secure_address}", launch.address()),
            format!("--advertise-client-urls=http://{NOWHERE}"),
            format!("--cert-file={}", file("usual")),
            format!("--key-file={}", file("usual")),
            format!("--trusted-ca-file={}", file("ca")),
            "--client-cert-auth".to_owned(),
            "--bcrypt-cost=4".to_owned(),
            "--unsafe-no-fsync".to_owned(),
        ];
        launch.flags.extend_from_slice(flags);
        launch.log_level = "error";
        let member = Member::new(launch);
        member.start().try_ready(TIMEOUT).await.expect("the member serves");
        let plain = GrpcTransport::connect(member.address()).await.expect("it listens");
        let secure = tls(&["h2"]).connect("127.0.0.1", connect(&secure_address).await).await.expect("a handshake");
        let secure = GrpcTransport::over(secure, "https", &secure_address).await.expect("HTTP/2");
        let pages = tls(&["http/1.1"]);
        Side { plain, secure, secure_address, pages, member }
    }

    /// Makes a call. `path` is the gateway's, or for calls that it does not have gRPC's.
    pub(crate) async fn call(&self, who: &Credentials, way: Way, path: &str, message: &[u8]) -> Answer {
        let answer = async {
            match (way, of_gateway(path)) {
                (Way::Grpc, Some(call)) => self.grpc(who, call.method(), message).await.shown_by(call),
                (Way::Grpc, None) => {
                    let method = method(path).expect("a call of gRPC");
                    self.grpc(who, method, message).await.shown(method.id)
                }
                (Way::Json, Some(call)) => self.json(who, path, call, message).await,
                (Way::Json, None) => panic!("{path} is no path of the gateway"),
            }
        };
        tokio::time::timeout(TIMEOUT, answer).await.unwrap_or_else(|_| panic!("no answer to {path}: {who:?}, {way:?}"))
    }

    async fn grpc(&self, who: &Credentials, method: &Method, message: &[u8]) -> Answer {
        let transport = if who.certificate { &self.secure } else { &self.plain };
        let token = who.token.iter().map(|token| ("token".to_owned(), Bytes::from(token.clone())));
        let (metadata, message): (Metadata, _) = (token.collect(), Bytes::copy_from_slice(message));
        if method.kind == Kind::Unary {
            return Answer::of_grpc(transport.unary(method.path, metadata, message).await);
        }
        let Duplex { send, mut receive } = transport.stream(method.path, metadata);
        let send = send.expect("a new stream");
        // One that is refused says so below.
        let _ = send.send(message).await;
        // Closed where the server waits for the end of the requests, open where it would end the answers.
        let _open = (method.kind == Kind::Bidi).then_some(send);
        let mut last = receive.recv().await.expect("an answer or a status");
        let ends = method.kind == Kind::ServerStream && !ENDLESS.contains(&method.id);
        while ends && last.is_ok() {
            match receive.recv().await.expect("a status at the end") {
                Err(Status { code: "OK", .. }) => break,
                next => last = next,
            }
        }
        Answer::of_grpc(last)
    }

    /// A call of gRPC whose answer is looked at.
    pub(crate) async fn ask<M: Message + Default>(
        &self,
        token: Option<&str>,
        path: &str,
        request: &impl Message,
    ) -> Asked<M> {
        let metadata =
            token.iter().map(|token| ("token".to_owned(), Bytes::copy_from_slice(token.as_bytes()))).collect();
        let answer = self.plain.unary(path, metadata, request.encode_to_vec().into()).await?;
        Ok(M::decode(answer).expect("an answer of this call"))
    }

    async fn json(&self, who: &Credentials, path: &str, call: Call, message: &[u8]) -> Answer {
        let body = call.shown(message).expect("a request of this call");
        let mut request = Request::post(path).header("host", "127.0.0.1").header("accept", "*/*");
        if let Some(token) = &who.token {
            request = request.header("authorization", token);
        }
        let request = request.body(Full::new(Bytes::from(body))).expect("a request");
        if who.certificate {
            let stream = self.pages.connect("127.0.0.1", connect(&self.secure_address).await).await;
            exchange(stream.expect("a handshake"), request, call).await
        } else {
            exchange(connect(self.member.address()).await, request, call).await
        }
    }
}

/// The call behind a path of the gateway.
pub(crate) fn of_gateway(path: &str) -> Option<Call> {
    match route("POST", path, false, None) {
        Some(Route::Call(call)) => Some(call),
        _ => None,
    }
}

async fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).await.expect("it listens");
    stream.set_nodelay(true).expect("a socket");
    stream
}

/// What a client with the usual certificate speaks.
fn tls(protocols: &'static [&'static str]) -> Tls {
    let [own, ca] = ["usual", "ca"].map(|name| format!("{CERTIFICATES}/{name}.pem"));
    let settings = Settings { cert: own.clone(), key: own, ca, protocols, ..Settings::default() };
    Tls::load(settings, Arc::new(|_: &Notice| {})).expect("good certificates")
}

/// Sends a request on a connection of its own, and reads the answer to its end, or its first line if there may be none.
async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: Request<Full<Bytes>>,
    call: Call,
) -> Answer {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.expect("a connection");
    // Ends with the sender and the answer.
    tokio::spawn(connection);
    let mut response = sender.send_request(request).await.expect("an answer");
    let endless = call.method().kind == Kind::Bidi || ENDLESS.contains(&call.method().id);
    let mut body = Vec::new();
    while let Some(frame) = response.frame().await {
        body.extend_from_slice(frame.expect("a whole answer").data_ref().map_or(&[][..], |data| &data[..]));
        if endless && body.contains(&b'\n') {
            break;
        }
    }
    Answer::of_http(response.status().as_u16(), call, &body)
}
