//! Serves the JSON gateway at `/v3/` (J-1) through local calls. `cetera-json-api` defines the paths and the JSON
//! mapping.
//!
//! A client that disconnects cancels its call.

mod assembler;
mod body;
mod lines;
mod metered;
mod output;
mod unary;
pub(super) mod websocket;

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use cetera_json_api::{ANSWERED, Call, Metadata, Route, Status, route};
use cetera_proto::services::Kind;
use cetera_services::transport::CallMetadata;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue, LOCATION, WWW_AUTHENTICATE};
use http::{Request, Response, StatusCode, Version};

use self::body::Requests;
use crate::front::Frontend;
use crate::front::http1::{Body, ClientInfo, RequestBody, full};
use crate::requests::trace::{ContextHeaders, Trace, W3C};

/// Allowed size of JSON relative to protobuf. Base64 adds a third; the rest covers names, whitespace and escapes.
const JSON_LEN_FACTOR: usize = 2;
/// The JSON size limit is never lower than this.
const JSON_LEN_MIN: usize = 64 << 10;

fn value_max(frontend: &Frontend) -> usize {
    (frontend.max_message_bytes * JSON_LEN_FACTOR).max(JSON_LEN_MIN)
}

/// Returned when auth is enabled and the client certificate has a common name, which the gateway ignores (J-14).
pub(super) const COMMON_NAME_ERROR: &str =
    "CommonName of client sending a request against gateway will be ignored and not used as expected\n";

pub(super) fn find(request: &Request<RequestBody>) -> Option<Route> {
    let text = |name: &str| request.headers().get(name).and_then(|value| value.to_str().ok());
    let form = text("content-type") == Some("application/x-www-form-urlencoded");
    route(request.method().as_str(), request.uri().path(), form, text("x-http-method-override"))
}

pub(super) async fn respond(frontend: Rc<Frontend>, route: Route, request: Request<RequestBody>) -> Response<Body> {
    match route {
        Route::Call(call) => {
            call_service(frontend, call, request).await.unwrap_or_else(|status| error_response(&status))
        }
        Route::Redirect(path) => redirect(path, request.uri().query()),
        Route::Refused(status) => error_response(&status),
    }
}

async fn call_service(
    frontend: Rc<Frontend>,
    call: Call,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Status> {
    let headers = request.headers().iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
    let metadata = Metadata::of(headers)?;
    let client_info = request.extensions().get::<ClientInfo>().cloned();
    let trace = sample(&frontend, &request);
    // Other versions have no chunks.
    let line_budget = (request.version() == Version::HTTP_11).then_some(&frontend.memory);
    let mut requests = Requests::new(&frontend, call, request.into_body());
    let first = requests.next().await;
    let is_streaming = call.method().kind == Kind::Bidi && first.is_ok();
    if !is_streaming {
        // Drain the body so that the client can read an error and reuse the connection.
        requests.drain(first.iter().flatten().map(Bytes::len).sum()).await;
    }
    let first = first?;
    // Deadlines have millisecond resolution, so a shorter timeout has already expired.
    let timeout_ms = metadata.timeout.map(|timeout| u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX));
    if timeout_ms == Some(0) {
        return Err(Status::deadline_exceeded());
    }
    let opened =
        frontend.open_local(call.method(), call_metadata(metadata, client_info.as_ref()), timeout_ms).traced(trace);
    if is_streaming {
        return Ok(lines::respond(opened, call, first, Some(requests), line_budget).await);
    }
    // An empty body is an empty message.
    let first = first.unwrap_or_default();
    if call.method().kind == Kind::ServerStream {
        return Ok(lines::respond(opened, call, Some(first), None, line_budget).await);
    }
    if opened.send(first).await.is_ok() {
        opened.half_close();
    }
    unary::respond(opened, call).await
}

/// Samples a request by the context in its gRPC metadata, as etcd does, or else in the standard HTTP headers.
fn sample(frontend: &Frontend, request: &Request<RequestBody>) -> Option<Box<Trace>> {
    static METADATA: ContextHeaders =
        [HeaderName::from_static("grpc-metadata-traceparent"), HeaderName::from_static("grpc-metadata-tracestate")];
    let (tracer, headers) = (frontend.observer.tracer.as_ref()?, request.headers());
    let names = if headers.contains_key(&METADATA[0]) { &METADATA } else { &W3C };
    tracer.sample(headers, names, request.extensions().get::<ClientInfo>().and_then(|client| client.local_address))
}

/// Drops the certificate's common name: as in etcd, only a token identifies a gateway user.
fn call_metadata(metadata: Metadata, client_info: Option<&ClientInfo>) -> CallMetadata {
    let mut pairs = metadata.pairs;
    let mut take = |name: &str| {
        let found = pairs.iter().position(|pair| pair.0 == name)?;
        Some(pairs.swap_remove(found).1)
    };
    CallMetadata {
        has_leader: take("hasleader"),
        client_api_version: take("client-api-version"),
        token: take("token").or_else(|| take("authorization")),
        peer: client_info.map(|client_info| Arc::clone(&client_info.nameless_peer)),
        sender: client_info.map(|client_info| Arc::clone(&client_info.peer)),
        ..CallMetadata::default()
    }
}

/// Builds a JSON response. `has_response` says whether the call produced a message.
fn json(status: StatusCode, has_response: bool, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    if has_response {
        let (name, value) = ANSWERED;
        let name = HeaderName::from_bytes(name.as_bytes()).expect("a valid header name");
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

fn error_response(status: &Status) -> Response<Body> {
    let mut response = json(http_status(status), false, full(status.body()));
    if let Some(text) = status.authenticate().and_then(|text| HeaderValue::from_str(text).ok()) {
        response.headers_mut().insert(WWW_AUTHENTICATE, text);
    }
    response
}

fn http_status(status: &Status) -> StatusCode {
    StatusCode::from_u16(status.http()).expect("a valid HTTP status")
}

fn redirect(mut path: String, query: Option<&str>) -> Response<Body> {
    if let Some(query) = query {
        path = format!("{path}?{query}");
    }
    let mut response = Response::new(full(Bytes::new()));
    *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
    // A percent-decoded path may not be a valid header value. Such a path matches no route anyway.
    if let Ok(path) = HeaderValue::from_str(&path) {
        response.headers_mut().insert(LOCATION, path);
    }
    response
}

#[cfg(test)]
mod tests;
