//! Reads and writes gRPC messages in HTTP bodies.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use cetera_etcd::Code;
use cetera_etcd::raw::{ResponseParts, Status};
use cetera_net::grpc::Assembler;
use cetera_proto::grpc::{FrameError, PREFIX_BYTES, prefix};
use http::{HeaderMap, HeaderValue, Response};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Empty, Full};
use hyper::body::Incoming;
use prost::Message;
use prost::encoding::{DecodeContext, WireType, skip_field};

use super::admission::exhausted;
use super::ledger::{Account, Entry};

/// The approximate memory of an RPC that is being forwarded, and of one that only waits for its client to read.
const OPEN_RPC_BYTES: usize = 24 << 10;
const ENDED_RPC_BYTES: usize = 2 << 10;
/// The default limit of Go's gRPC servers.
const REQUEST_BYTES_MAX: usize = 4 << 20;

pub(super) type Body = UnsyncBoxBody<Bytes, Infallible>;

/// A message that is forwarded without decoding.
#[derive(Clone, Debug, Default)]
pub(super) struct Payload(pub(super) Bytes);

impl Message for Payload {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        buf.put_slice(&self.0);
    }
    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), prost::DecodeError> {
        skip_field(wire_type, tag, buf, context)
    }
    fn decode(mut buf: impl Buf) -> Result<Payload, prost::DecodeError> {
        Ok(Payload(buf.copy_to_bytes(buf.remaining())))
    }
    fn encoded_len(&self) -> usize {
        self.0.len()
    }
    fn clear(&mut self) {
        self.0.clear();
    }
}

impl Payload {
    pub(super) fn of(message: &impl Message) -> Payload {
        Payload(message.encode_to_vec().into())
    }
}

pub(super) struct Requests {
    body: Incoming,
    assembler: Assembler,
    waiting: VecDeque<Bytes>,
    account: Arc<Account>,
    /// Covers the RPC and its latest request.
    entry: Entry,
    has_delivered: bool,
}

impl Requests {
    pub(super) fn new(headers: &HeaderMap, body: Incoming, account: Arc<Account>) -> Requests {
        let encoding = headers.get("grpc-encoding").and_then(|encoding| encoding.to_str().ok()).map(Box::from);
        Requests {
            body,
            assembler: Assembler::new(REQUEST_BYTES_MAX, encoding),
            waiting: VecDeque::new(),
            entry: account.enter(OPEN_RPC_BYTES),
            account,
            has_delivered: false,
        }
    }

    /// Returns the next request, or `None` at the end of the stream. Cancel safe.
    pub(super) async fn next<M: Message + Default>(&mut self) -> Result<Option<M>, Status> {
        loop {
            if let Some(message) = self.waiting.pop_front() {
                self.has_delivered = true;
                let malformed =
                    |error| Status::new(Code::Internal, format!("grpc: error unmarshalling request: {error}"));
                return M::decode(message).map(Some).map_err(malformed);
            }
            if std::mem::take(&mut self.has_delivered) {
                self.entry = self.account.enter(OPEN_RPC_BYTES);
            }
            match self.body.frame().await {
                None if self.assembler.is_between_messages() => return Ok(None),
                None => return Err(Status::new(Code::Internal, "unexpected EOF")),
                Some(Err(_gone)) => return Err(Status::new(Code::Canceled, "context canceled")),
                Some(Ok(frame)) => {
                    let data = frame.into_data().unwrap_or_default();
                    // A small request, such as a renewal, does not end an open stream.
                    if self.entry.bytes > 2 * OPEN_RPC_BYTES && self.account.refuses(0) {
                        return Err(exhausted());
                    }
                    self.entry.grow(data.len());
                    let refused = |FrameError { code, message }: FrameError| Status::new(code, message);
                    self.assembler.push(data, |message| self.waiting.push_back(message)).map_err(refused)?;
                }
            }
        }
    }

    /// Reads the request of an RPC without client streaming.
    pub(super) async fn only<M: Message + Default>(&mut self) -> Result<M, Status> {
        self.next().await?.ok_or_else(|| Status::new(Code::Internal, "missing request message"))
    }
}

pub(super) fn framed(message: &impl Message) -> Bytes {
    let len = message.encoded_len();
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + len);
    // The length fits the prefix, because members never send an oversized response.
    bytes.put_slice(&prefix(len));
    message.encode_raw(&mut bytes);
    bytes.freeze()
}

pub(super) fn head(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    response.headers_mut().insert("content-type", HeaderValue::from_static("application/grpc"));
    response
}

/// Builds a unary response, which counts toward `unsent` until the client has read it.
pub(super) fn answer(message: &impl Message, unsent: &Arc<Account>) -> Response<Body> {
    let trailers = std::future::ready(Some(Ok(status(&Ok(())))));
    head(Full::new(unsent.track(framed(message), ENDED_RPC_BYTES)).with_trailers(trailers).boxed_unsync())
}

/// Builds a response that has only an error.
pub(super) fn refusal(error: Status) -> Response<Body> {
    let mut response = head(Empty::new().boxed_unsync());
    response.headers_mut().extend(status(&Err(error)));
    response
}

pub(super) fn status(end: &Result<(), Status>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    let code = end.as_ref().err().map_or(Code::Ok, |status| status.code);
    headers.insert("grpc-status", HeaderValue::from(code as u16));
    if let Err(status) = end
        && let Ok(text) = HeaderValue::try_from(cetera_net::grpc::percent_encode(&status.message))
    {
        headers.insert("grpc-message", text);
    }
    headers
}

/// Reads the status that follows the response of a unary RPC.
pub(super) async fn end_of_unary(parts: &mut ResponseParts) -> Result<(), Status> {
    match parts.next_message().await? {
        None => Ok(()),
        Some(_) => Err(Status::new(Code::DataLoss, "the server sent two responses to a unary request")),
    }
}
