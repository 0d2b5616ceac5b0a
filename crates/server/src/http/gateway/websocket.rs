//! Serves the gateway over WebSocket, the only way for a browser to stream requests (H-9).
//!
//! Messages have the same format as HTTP request bodies and response lines. Both directions have backpressure: a
//! message is read only after the call has accepted the previous one, and the call pauses while the client does not
//! read. A large response is one message in several frames.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use cetera_json_api::{Call, Metadata, Route, Status, Values, route};
use cetera_proto::services::Kind;
use futures_util::future::{Either, select};
use futures_util::{Sink, SinkExt as _, Stream, StreamExt as _};
use http::header::{COOKIE, HeaderMap, HeaderValue, SEC_WEBSOCKET_PROTOCOL, UPGRADE};
use http::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Message, Role, WebSocketConfig};

use super::metered::Metered;
use super::output::{Chunk, Output};
use super::{call_metadata, error_response, sample, value_max};
use crate::front::Frontend;
use crate::front::http1::{Body, ClientInfo, RequestBody, full};
use crate::front::ledger::Purpose;
use crate::front::local::LocalCall;
use crate::http::Page;

/// The subprotocol that precedes a token. Browsers cannot set WebSocket headers.
const BEARER: &str = "Bearer";
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

pub(in crate::http) fn is_upgrade(request: &Request<RequestBody>) -> bool {
    request.headers().get(UPGRADE).is_some_and(|to| to.as_bytes().eq_ignore_ascii_case(b"websocket"))
}

/// Accepts the upgrade and then starts the call. A browser attaches cookies for any page, so the `token` cookie counts
/// only if the origin `is_trusted`.
pub(in crate::http) fn respond(
    frontend: Rc<Frontend>,
    mut request: Request<RequestBody>,
    is_trusted: bool,
) -> Response<Body> {
    let call = match route("POST", request.uri().path(), false, None) {
        Some(Route::Call(call)) => call,
        Some(Route::Refused(status)) => return error_response(&status),
        _ => return Page::text(StatusCode::NOT_FOUND, "404 page not found\n").respond(),
    };
    let mut response = match create_response_with_body(&request, || full(Bytes::new())) {
        Ok(response) => response,
        Err(error) => return Page::text(StatusCode::BAD_REQUEST, format!("{error}\n")).respond(),
    };
    let token = token_of(request.headers());
    if token.is_some() {
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(BEARER));
    }
    let token = token.or_else(|| cookie_of(request.headers()).filter(|_| is_trusted));
    let metadata = Metadata {
        pairs: token.into_iter().map(|token| ("authorization".to_owned(), token)).collect(),
        ..Metadata::default()
    };
    let metadata = call_metadata(metadata, request.extensions().get::<ClientInfo>());
    let trace = sample(&frontend, &request);
    let upgraded = hyper::upgrade::on(&mut request);
    tokio::task::spawn_local(async move {
        let Ok(io) = upgraded.await else { return };
        // Make a graceful shutdown wait for this connection.
        let _guard = poll_fn(|cx| Poll::Ready(frontend.register_connection(cx.waker()))).await;
        let value_max = value_max(&frontend);
        let config = WebSocketConfig::default().max_message_size(Some(value_max)).max_frame_size(Some(value_max));
        let (pending, charge) = (Rc::default(), frontend.ledger.open().charge(Purpose::Subscribed, 0));
        let io = Metered { io: TokioIo::new(io), pending: Rc::clone(&pending), charge };
        let socket = WebSocketStream::from_raw_socket(io, Role::Server, Some(config)).await;
        let opened = frontend.open_local(call.method(), metadata, None).traced(trace);
        run_session(opened, call, socket, Values::new(value_max), &pending).await;
    });
    response
}

/// Parses `Bearer, TOKEN`, with or without the space.
fn token_of(headers: &HeaderMap) -> Option<Bytes> {
    let offered = headers.get(SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()?;
    let token = offered.strip_prefix(BEARER)?.trim_start().strip_prefix(',')?;
    Some(token.trim().to_owned().into())
}

/// Returns the value of the `token` cookie.
pub(in crate::http) fn cookie_of(headers: &HeaderMap) -> Option<Bytes> {
    let mut cookies = headers.get_all(COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    let token = cookies.find_map(|cookie| cookie.trim_ascii().strip_prefix(b"token="))?;
    let unquoted = token.strip_prefix(b"\"").and_then(|token| token.strip_suffix(b"\""));
    Some(Bytes::copy_from_slice(unquoted.unwrap_or(token)))
}

async fn run_session<S>(opened: LocalCall, call: Call, socket: S, values: Values, pending: &Cell<usize>)
where
    S: Stream<Item = Result<Message, SocketError>> + Sink<Message, Error = SocketError>,
{
    let (mut sink, mut source) = socket.split();
    let opened = Rc::new(opened);
    let mut output = Output::new(Rc::clone(&opened), call);
    let abort = output.abort();
    let ended = {
        let receiving = pin!(receive_requests(&opened, call, &mut source, values, pending));
        let sending = pin!(send_responses(&mut output, &mut sink));
        match select(select(receiving, sending), pin!(abort.triggered())).await {
            Either::Left((ended, _)) => ended.factor_first().0,
            Either::Right(_) => End::Disconnected,
        }
    };
    // An error cannot be sent between the frames of a message.
    let ended = if output.is_mid_message() { End::Disconnected } else { ended };
    drop((opened, output));
    let sent = match ended {
        End::Disconnected => return,
        End::Done => Ok(()),
        End::Failed(status) if call.method().kind == Kind::Unary => sink.feed(text(status.body())).await,
        End::Failed(status) => sink.feed(text(status.line())).await,
    };
    if sent.is_ok() && sink.send(Message::Close(None)).await.is_ok() {
        // Wait for the client's close frame. Closing earlier could discard data that it has not read.
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, async { while let Some(Ok(_)) = source.next().await {} }).await;
    }
}

type SocketError = tokio_tungstenite::tungstenite::Error;

enum End {
    Disconnected,
    Done,
    Failed(Status),
}

/// Forwards requests until the client disconnects or sends an invalid one.
async fn receive_requests(
    opened: &LocalCall,
    call: Call,
    source: &mut (impl Stream<Item = Result<Message, SocketError>> + Unpin),
    mut values: Values,
    pending: &Cell<usize>,
) -> End {
    let mut accepts_more = true;
    while let Some(Ok(message)) = source.next().await {
        let (Message::Text(_) | Message::Binary(_)) = message else { continue };
        if !accepts_more {
            continue;
        }
        // The newline terminates a trailing JSON number.
        values.push([&message.into_data()[..], b"\n"].concat().into());
        loop {
            let request = match values.next().and_then(|value| value.map(|value| call.request(&value)).transpose()) {
                Ok(Some(request)) => request,
                Ok(None) => break,
                Err(status) => return End::Failed(status),
            };
            pending.set(0);
            // `send_responses` reports the call's status.
            accepts_more = opened.send(request.into()).await.is_ok() && call.method().kind == Kind::Bidi;
            if !accepts_more {
                opened.half_close();
                break;
            }
        }
    }
    End::Disconnected
}

async fn send_responses(output: &mut Output, sink: &mut (impl Sink<Message, Error = SocketError> + Unpin)) -> End {
    loop {
        let opcode = OpCode::Data(if output.is_mid_message() { Data::Continue } else { Data::Text });
        let Chunk { json, is_last } = match poll_fn(|cx| output.poll_chunk(cx)).await {
            Ok(Some(chunk)) => chunk,
            Ok(None) => return End::Done,
            Err(status) => return End::Failed(status),
        };
        // The socket copies the frame. Holding `json` until it is flushed keeps that copy within the memory budget.
        let payload = json.slice(..json.len() - usize::from(json.ends_with(b"\n")));
        if sink.send(Message::Frame(Frame::message(payload, opcode, is_last))).await.is_err() {
            return End::Disconnected;
        }
    }
}

fn text(mut line: Vec<u8>) -> Message {
    if line.last() == Some(&b'\n') {
        line.pop();
    }
    Message::Text(String::from_utf8(line).expect("JSON is text").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_accepted_as_a_subprotocol() {
        let token = |offered: &'static str| {
            let headers = HeaderMap::from_iter([(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(offered))]);
            token_of(&headers)
        };
        assert_eq!(token("Bearer, a.7"), Some("a.7".into()));
        assert_eq!(token("Bearer,a.7"), Some("a.7".into()));
        assert_eq!(token("Bearer"), None);
        assert_eq!(token("other, a.7"), None);
        assert_eq!(token_of(&HeaderMap::new()), None);
    }

    #[test]
    fn the_token_cookie_is_found_among_others() {
        let token = |line| cookie_of(&HeaderMap::from_iter([(COOKIE, HeaderValue::from_static(line))]));
        assert_eq!(token("token=a.7"), Some("a.7".into()));
        assert_eq!(token("csrf_token=x; token=\"a.7\"; b=c"), Some("a.7".into()));
        assert_eq!(token("tokens=a.7"), None);
    }
}
