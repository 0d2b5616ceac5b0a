//! Serves HTTP/1.1 on the client ports: hyper parses requests and an [`HttpService`] handles them.
//!
//! The same service handles the HTTP/2 requests that are not gRPC calls.

mod written;

use std::cell::RefCell;
use std::convert::Infallible;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use cetera_services::transport::PeerIdentity;
use h2::RecvStream;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};

use self::written::CountedBody;
pub(crate) use self::written::Written;
use super::Frontend;
use super::abort::Abort;

/// H-14.
pub(crate) const HEADER_READ_TIMEOUT: Duration = Duration::from_secs(300);

/// The protocols and paths that a listener serves.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Serving {
    All,
    Grpc,
    Http,
    /// Only metrics and health checks (H-10).
    Metrics,
}

/// A request body from either version of HTTP.
pub(crate) enum RequestBody {
    Http1(Incoming),
    /// Shared with the stream's task, which discards anything that the service leaves unread.
    Http2(Rc<RefCell<RecvStream>>),
}

impl RequestBody {
    /// Returns the next chunk, or `None` after the last. Fails if the client has disconnected.
    pub(crate) async fn next(&mut self) -> Option<Result<Bytes, String>> {
        Some(match self {
            RequestBody::Http1(body) => match body.frame().await? {
                Ok(frame) => Ok(frame.into_data().unwrap_or_default()),
                Err(error) => Err(error.to_string()),
            },
            RequestBody::Http2(body) => match std::future::poll_fn(|cx| body.borrow_mut().poll_data(cx)).await? {
                Ok(chunk) => {
                    let _ = body.borrow_mut().flow_control().release_capacity(chunk.len());
                    Ok(chunk)
                }
                Err(error) => Err(error.to_string()),
            },
        })
    }
}

/// A complete or streaming response body. It is not `Send`.
pub type Body = Pin<Box<dyn hyper::body::Body<Data = Bytes, Error = Infallible>>>;

pub(crate) fn full(bytes: impl Into<Bytes>) -> Body {
    Box::pin(Full::new(bytes.into()))
}

/// A pending response.
pub(crate) type HttpFuture = Pin<Box<dyn Future<Output = Response<Body>>>>;

/// Handles every request that is not a gRPC call. Each frontend thread has one.
pub(crate) trait HttpService {
    fn respond(&self, frontend: Rc<Frontend>, serving: Serving, request: Request<RequestBody>) -> HttpFuture;
}

/// The client of a connection, attached to each request as an extension.
#[derive(Clone)]
pub(crate) struct ClientInfo {
    pub(crate) peer: Arc<PeerIdentity>,
    /// `peer` without its common name. The services identify a connection by this allocation, so all requests share it.
    pub(crate) nameless_peer: Arc<PeerIdentity>,
    pub(crate) is_secure: bool,
    /// The server's end of a TCP connection, if tracing is enabled.
    pub(crate) local_address: Option<SocketAddr>,
}

impl ClientInfo {
    pub(crate) fn new(peer: Arc<PeerIdentity>, is_secure: bool) -> ClientInfo {
        let nameless_peer = match peer.common_name {
            None => Arc::clone(&peer),
            Some(_) => Arc::new(PeerIdentity { common_name: None, ..(*peer).clone() }),
        };
        ClientInfo { peer, nameless_peer, is_secure, local_address: None }
    }

    pub(crate) fn has_common_name(&self) -> bool {
        self.peer.common_name.as_ref().is_some_and(|name| !name.is_empty())
    }
}

/// Serves a connection until it closes or the frontend stops. If a response is aborted, returns the connection so that
/// the caller can reset it.
pub(crate) async fn serve<T: AsyncRead + AsyncWrite + Send + Unpin + 'static>(
    io: T,
    client_info: ClientInfo,
    frontend: Rc<Frontend>,
    serving: Serving,
    http: Rc<dyn HttpService>,
) -> Option<T> {
    // The signal of the current response.
    let abort = RefCell::new(None::<Abort>);
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(client_info.clone());
        let response = http.respond(Rc::clone(&frontend), serving, request.map(RequestBody::Http1));
        async {
            let mut response = response.await;
            abort.replace(response.extensions_mut().remove());
            let written = response.extensions_mut().remove();
            Ok::<_, Infallible>(response.map(|body| CountedBody { body, written }))
        }
    });
    let mut builder = hyper::server::conn::http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HEADER_READ_TIMEOUT);
    let mut connection = builder.serve_connection(TokioIo::new(io), service).with_upgrades();
    let mut guard = None;
    let mut stopping = false;
    let is_aborted = std::future::poll_fn(|cx| {
        guard.get_or_insert_with(|| frontend.register_connection(cx.waker()));
        if !stopping && frontend.is_stopping() {
            stopping = true;
            Pin::new(&mut connection).graceful_shutdown();
        }
        // Ignore errors: hyper has already responded to a malformed request, and a lost connection needs no response.
        if Pin::new(&mut connection).poll(cx).is_ready() {
            return Poll::Ready(false);
        }
        ready!(abort.borrow().as_ref().map_or(Poll::Pending, |abort| abort.poll(cx)));
        Poll::Ready(true)
    })
    .await;
    connection.into_parts().filter(|_| is_aborted).map(|parts| parts.io.into_inner())
}
