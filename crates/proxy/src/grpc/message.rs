//! Reads and writes gRPC messages in HTTP bodies.

use std::collections::VecDeque;
use std::convert::Infallible;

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
}

impl Requests {
    pub(super) fn new(headers: &HeaderMap, body: Incoming) -> Requests {
        let encoding = headers.get("grpc-encoding").and_then(|encoding| encoding.to_str().ok()).map(Box::from);
        Requests { body, assembler: Assembler::new(REQUEST_BYTES_MAX, encoding), waiting: VecDeque::new() }
    }

    /// Returns the next request, or `None` at the end of the stream. Cancel safe.
    pub(super) async fn next<M: Message + Default>(&mut self) -> Result<Option<M>, Status> {
        loop {
            if let Some(message) = self.waiting.pop_front() {
                let malformed =
                    |error| Status::new(Code::Internal, format!("grpc: error unmarshalling request: {error}"));
                return M::decode(message).map(Some).map_err(malformed);
            }
            match self.body.frame().await {
                None if self.assembler.is_between_messages() => return Ok(None),
                None => return Err(Status::new(Code::Internal, "unexpected EOF")),
                Some(Err(_gone)) => return Err(Status::new(Code::Canceled, "context canceled")),
                Some(Ok(frame)) => {
                    let data = frame.into_data().unwrap_or_default();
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

/// Builds a unary response.
pub(super) fn answer<M: Message>(answer: Result<M, Status>) -> Response<Body> {
    match answer {
        Ok(message) => {
            let trailers = std::future::ready(Some(Ok(status(&Ok(())))));
            head(Full::new(framed(&message)).with_trailers(trailers).boxed_unsync())
        }
        Err(refused) => {
            let mut response = head(Empty::new().boxed_unsync());
            response.headers_mut().extend(status(&Err(refused)));
            response
        }
    }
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
