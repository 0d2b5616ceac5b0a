//! A server that answers as a test tells it.

use bytes::{BufMut, Bytes, BytesMut};
use http::{HeaderMap, HeaderValue, Request, Response};
use prost::Message;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;

/// What a call is answered with.
pub(crate) enum Reply {
    /// A message, and success.
    Message(Bytes),
    /// A status, with its number.
    Status(u32, &'static str),
    /// The start of a message, and then a status.
    Cut(u32, &'static str),
    /// Messages, and then nothing: the stream stays open.
    Open(Vec<Bytes>),
    /// The stream is reset as one that the server did not look at.
    Refused,
    /// The stream is reset after this time, as by a server whose timer was first.
    Late(std::time::Duration),
    /// The connection is closed.
    Closed,
    /// What a web server says.
    Web(http::StatusCode),
}

/// Answers the call at this path with this token.
pub(crate) type Answers = Arc<dyn Fn(&str, Option<&str>) -> Reply + Send + Sync>;

/// A message as gRPC frames it.
pub(crate) fn framed(message: &impl Message) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_u8(0);
    bytes.put_u32(message.encoded_len() as u32);
    bytes.extend_from_slice(&message.encode_to_vec());
    bytes.freeze()
}

/// Serves until the handle is aborted; returns its address.
pub(crate) async fn serve(answers: Answers) -> (String, JoinHandle<()>) {
    serve_tls(answers, || None).await
}

/// The same with TLS, configured anew for each connection.
pub(crate) async fn serve_tls(
    answers: Answers,
    tls: impl Fn() -> Option<Arc<ServerConfig>> + Send + 'static,
) -> (String, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    let serving = tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let (answers, tls) = (Arc::clone(&answers), tls());
            tokio::spawn(async move {
                match tls {
                    None => connection(socket, answers).await,
                    Some(tls) => {
                        if let Ok(socket) = TlsAcceptor::from(tls).accept(socket).await {
                            connection(socket, answers).await;
                        }
                    }
                }
            });
        }
    });
    (address, serving)
}

async fn connection(socket: impl AsyncRead + AsyncWrite + Unpin, answers: Answers) {
    let Ok(mut connection) = h2::server::handshake(socket).await else { return };
    // Open streams are held as long as the connection.
    let mut open = Vec::new();
    while let Some(Ok((request, mut respond))) = connection.accept().await {
        let head = Response::builder().header("content-type", "application/grpc");
        match answers(request.uri().path(), token(&request)) {
            Reply::Closed => return,
            Reply::Refused => respond.send_reset(h2::Reason::REFUSED_STREAM),
            Reply::Late(after) => {
                tokio::spawn(async move {
                    tokio::time::sleep(after).await;
                    respond.send_reset(h2::Reason::CANCEL);
                });
            }
            Reply::Web(status) => {
                let page = Response::builder().status(status).body(()).expect("a page");
                respond.send_response(page, true).expect("the client waits");
            }
            Reply::Status(number, text) => {
                let head = head.header("grpc-status", number).header("grpc-message", text).body(()).expect("a head");
                respond.send_response(head, true).expect("the client waits");
            }
            Reply::Message(message) => {
                let mut body = respond.send_response(head.body(()).expect("a head"), false).expect("the client waits");
                body.send_data(message, false).expect("the client reads");
                let mut trailers = HeaderMap::new();
                trailers.insert("grpc-status", HeaderValue::from_static("0"));
                body.send_trailers(trailers).expect("the client reads");
            }
            Reply::Cut(number, text) => {
                let mut body = respond.send_response(head.body(()).expect("a head"), false).expect("the client waits");
                body.send_data(Bytes::from_static(b"\0\0\0\x01\0start"), false).expect("the client reads");
                let mut trailers = HeaderMap::new();
                trailers.insert("grpc-status", number.into());
                trailers.insert("grpc-message", HeaderValue::from_static(text));
                body.send_trailers(trailers).expect("the client reads");
            }
            Reply::Open(messages) => {
                let mut body = respond.send_response(head.body(()).expect("a head"), false).expect("the client waits");
                messages.into_iter().for_each(|m| body.send_data(m, false).expect("the client reads"));
                open.push((body, request));
            }
        }
    }
}

fn token<B>(request: &Request<B>) -> Option<&str> {
    request.headers().get("token").and_then(|token| token.to_str().ok())
}
