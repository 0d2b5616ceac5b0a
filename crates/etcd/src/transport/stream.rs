//! Implements unary and streaming RPCs on one connection.

use super::connection::{Connection, Mark, broken};
use super::message::{Decoder, encode_into, status_of};
use crate::{Code, Status};
use ::bytes::{Bytes, BytesMut};
use cetera_proto::services::MethodId;
use h2::client::ResponseFuture;
use h2::{RecvStream, SendStream};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use prost::Message;
use std::marker::PhantomData;
use std::sync::Arc;

const USER_AGENT: HeaderValue = HeaderValue::from_static(concat!("cetera-etcd/", env!("CARGO_PKG_VERSION")));

/// Opens an HTTP/2 stream for an RPC.
fn open(
    connection: &Connection,
    method: MethodId,
    metadata: HeaderMap,
) -> Result<(ResponseFuture, SendStream<Bytes>), Status> {
    let mut request = Request::new(());
    *request.method_mut() = http::Method::POST;
    *request.version_mut() = http::Version::HTTP_2;
    *request.uri_mut() = connection.uri(method);
    *request.headers_mut() = metadata;
    let headers = request.headers_mut();
    headers.insert("te", HeaderValue::from_static("trailers"));
    headers.insert("content-type", HeaderValue::from_static("application/grpc"));
    headers.insert("user-agent", USER_AGENT);
    connection.sender().send_request(request, false).map_err(|e| {
        // The connection is closing, so make the next RPC pick another one.
        connection.drain();
        Status { never_processed: true, ..broken(&e) }
    })
}

/// Starts an RPC that has a single request.
pub(super) fn request(
    connection: &Connection,
    method: MethodId,
    metadata: HeaderMap,
    message: Bytes,
) -> Result<Incoming, Status> {
    let (response, mut sending) = open(connection, method, metadata)?;
    // Buffering without backpressure is fine, because the request size is limited.
    sending.send_data(message, true).map_err(|e| broken(&e))?;
    Ok(Incoming::new(response, connection))
}

/// Sends a unary request and waits for the response.
pub(crate) async fn unary<S: Message + Default>(
    connection: &Connection,
    method: MethodId,
    metadata: HeaderMap,
    message: Bytes,
    max_bytes: usize,
) -> Result<S, Status> {
    let mut receiving = Receiving::new(request(connection, method, metadata, message)?, max_bytes);
    let response = receiving.message().await?;
    let response =
        response.ok_or_else(|| Status::new(Code::DataLoss, "the server ended the RPC without a response"))?;
    // Read the trailers, which carry the status.
    match receiving.message::<S>().await? {
        None => Ok(response),
        Some(_) => Err(Status::new(Code::DataLoss, "the server sent two responses to a unary request")),
    }
}

/// Opens a streaming RPC.
pub(crate) fn stream<Q, S>(
    connection: &Arc<Connection>,
    method: MethodId,
    metadata: HeaderMap,
    max_bytes: usize,
) -> Result<(Sender<Q>, Receiver<S>), Status> {
    let (response, sending) = open(connection, method, metadata)?;
    let sender = Sender { sending, waiting: BytesMut::new(), kind: PhantomData };
    let receiving = Receiving::new(Incoming::new(response, connection), max_bytes);
    Ok((sender, Receiver { receiving, connection: Arc::clone(connection), kind: PhantomData }))
}

/// The sending half of a streaming RPC.
pub(crate) struct Sender<Q> {
    sending: SendStream<Bytes>,
    /// Encoded requests that have not been sent yet. Buffering batches them into fewer frames.
    waiting: BytesMut,
    kind: PhantomData<fn(Q)>,
}

impl<Q: Message> Sender<Q> {
    /// Buffers a request for [`Sender::flush`].
    pub(crate) fn push(&mut self, request: &Q) {
        encode_into(&mut self.waiting, request);
    }

    /// Returns `true` if there are buffered requests.
    pub(crate) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Sends the buffered requests as flow control allows. This method is cancel safe.
    pub(crate) async fn flush(&mut self) -> Result<(), Status> {
        while !self.waiting.is_empty() {
            self.sending.reserve_capacity(self.waiting.len());
            if self.sending.capacity() == 0 {
                let capacity = std::future::poll_fn(|cx| self.sending.poll_capacity(cx)).await;
                capacity.ok_or_else(|| Status::broken("the stream ended"))?.map_err(|e| broken(&e))?;
                continue;
            }
            let chunk = self.waiting.split_to(self.sending.capacity().min(self.waiting.len()));
            self.sending.send_data(chunk.freeze(), false).map_err(|e| broken(&e))?;
        }
        Ok(())
    }

    /// Closes the sending half.
    pub(crate) fn finish(&mut self) -> Result<(), Status> {
        self.sending.send_data(Bytes::new(), true).map_err(|e| broken(&e))
    }
}

/// The receiving half of a streaming RPC.
pub(crate) struct Receiver<S> {
    receiving: Receiving,
    /// Keeps the connection open.
    connection: Arc<Connection>,
    kind: PhantomData<fn() -> S>,
}

impl<S: Message + Default> Receiver<S> {
    /// Returns the next response, or `None` at the end of the stream. This method is cancel safe.
    pub(crate) async fn message(&mut self) -> Result<Option<S>, Status> {
        self.receiving.message().await
    }

    /// Returns the connection of the stream.
    pub(crate) fn connection(&self) -> &Arc<Connection> {
        &self.connection
    }
}

struct Receiving {
    incoming: Incoming,
    decoder: Decoder,
}

impl Receiving {
    fn new(incoming: Incoming, max_bytes: usize) -> Receiving {
        Receiving { incoming, decoder: Decoder::new(max_bytes) }
    }

    async fn message<S: Message + Default>(&mut self) -> Result<Option<S>, Status> {
        loop {
            if let Some(message) = self.decoder.next()? {
                return Ok(Some(message));
            }
            match self.incoming.data().await? {
                Some(data) => self.decoder.push(data),
                None if self.decoder.is_empty() => return Ok(None),
                None => return Err(truncated()),
            }
        }
    }
}

/// The response body of an RPC.
pub(super) struct Incoming {
    state: State,
    mark: Mark,
}

enum State {
    /// Waiting for the response headers.
    Waiting(ResponseFuture),
    Body(RecvStream),
    Done,
}

impl Incoming {
    fn new(response: ResponseFuture, connection: &Connection) -> Incoming {
        Incoming { state: State::Waiting(response), mark: connection.mark() }
    }

    /// Returns the next data, or `None` if the RPC has ended successfully. This method is cancel safe.
    pub(super) async fn data(&mut self) -> Result<Option<Bytes>, Status> {
        let broken = |error: &h2::Error| match self.mark.get() {
            Some(cause) if error.is_io() => Status::broken(cause),
            _ => broken(error),
        };
        loop {
            match &mut self.state {
                State::Waiting(response) => {
                    let response = response.await.map_err(|e| broken(&e))?;
                    self.state = accept(response)?;
                }
                State::Body(body) => match body.data().await {
                    Some(data) => {
                        let data = data.map_err(|e| broken(&e))?;
                        // Release capacity even for a partial message, which may be larger than the window.
                        body.flow_control().release_capacity(data.len()).map_err(|e| broken(&e))?;
                        return Ok(Some(data));
                    }
                    None => {
                        let trailers = body.trailers().await.map_err(|e| broken(&e))?;
                        self.state = State::Done;
                        let status = trailers.as_ref().and_then(status_of);
                        return match status {
                            Some(status) if status.code != Code::Ok => Err(status),
                            Some(_) => Ok(None),
                            None => Err(truncated()),
                        };
                    }
                },
                State::Done => return Ok(None),
            }
        }
    }
}

pub(super) fn truncated() -> Status {
    Status::broken("the response was truncated")
}

/// Checks that the response headers are gRPC, and handles a response without a body.
fn accept(response: Response<RecvStream>) -> Result<State, Status> {
    let (head, body) = response.into_parts();
    if let Some(status) = status_of(&head.headers) {
        return if status.code == Code::Ok { Ok(State::Done) } else { Err(status) };
    }
    let kind = head.headers.get("content-type").map(HeaderValue::as_bytes).unwrap_or_default();
    if head.status == StatusCode::OK && kind.starts_with(b"application/grpc") {
        return Ok(State::Body(body));
    }
    // Use gRPC's mapping of HTTP statuses from proxies.
    let code = match head.status {
        StatusCode::UNAUTHORIZED => Code::Unauthenticated,
        StatusCode::FORBIDDEN => Code::PermissionDenied,
        StatusCode::NOT_FOUND => Code::Unimplemented,
        StatusCode::TOO_MANY_REQUESTS
        | StatusCode::BAD_GATEWAY
        | StatusCode::SERVICE_UNAVAILABLE
        | StatusCode::GATEWAY_TIMEOUT => Code::Unavailable,
        _ => Code::Unknown,
    };
    Err(Status::new(code, format!("received a non-gRPC response with HTTP status {}", head.status)))
}
