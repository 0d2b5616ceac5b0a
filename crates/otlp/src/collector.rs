//! Calls a collector's `Export` method, and reconnects when necessary.

use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;
use cetera_formats::Url;
use cetera_net::grpc::{Assembler, prefix};
use cetera_net::socket::{Either, Socket, in_order};
use cetera_net::timeout::within;
use cetera_proto::grpc::Code;
use h2::client::{ResponseFuture, SendRequest};
use http::{HeaderMap, HeaderValue, Request};
use percent_encoding::percent_decode;
use prost::Message as _;
use tokio::task::JoinHandle;

use crate::environment;
use crate::messages::{ExportTracePartialSuccess, ExportTraceServiceResponse};

const PATH: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
/// OpenTelemetry's default.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Limits a response and its headers, which hold at most an error message.
const RESPONSE_BYTES_MAX: u32 = 64 << 10;
/// The codes after which OTLP allows a retry.
const TRANSIENT: [Code; 6] =
    [Code::Canceled, Code::DeadlineExceeded, Code::Aborted, Code::OutOfRange, Code::Unavailable, Code::DataLoss];

pub(crate) struct Collector {
    url: Result<Url, &'static str>,
    headers: HeaderMap,
    connection: Option<Connection>,
}

pub(crate) struct Failure {
    pub(crate) message: String,
    pub(crate) is_transient: bool,
}

impl<E: Display> From<E> for Failure {
    fn from(error: E) -> Failure {
        Failure { message: error.to_string(), is_transient: true }
    }
}

impl Collector {
    pub(crate) fn new(address: &str) -> Collector {
        let mut headers = environment::headers();
        headers.insert("content-type", HeaderValue::from_static("application/grpc"));
        headers.insert("te", HeaderValue::from_static("trailers"));
        let url = match environment::requires_tls() {
            true => Err("an OTEL_EXPORTER_OTLP variable names a certificate, but exports cannot use TLS"),
            false => parse(address).ok_or("the address must be HOST:PORT or unix:PATH, without TLS"),
        };
        Collector { url, headers, connection: None }
    }

    /// Sends an encoded request. A failure closes the connection, which frees the data that it has not sent.
    pub(crate) async fn export(&mut self, message: Bytes) -> Result<ExportTracePartialSuccess, Failure> {
        within(EXPORT_TIMEOUT, self.call(message)).await.map_err(|_| "the collector did not respond in time")?
    }

    async fn call(&mut self, message: Bytes) -> Result<ExportTracePartialSuccess, Failure> {
        let url = self.url.as_ref()?;
        let connection = match self.connection.take() {
            Some(connection) if !connection.task.is_finished() => connection,
            _ => Connection::open(url).await?,
        };
        let authority = if url.is_unix() { "localhost".to_owned() } else { url.authority() };
        let mut request = Request::post(format!("http://{authority}{PATH}")).body(())?;
        request.headers_mut().clone_from(&self.headers);
        let (response, mut body) = connection.sender.clone().ready().await?.send_request(request, false)?;
        body.send_data([&prefix(message.len())[..], &message].concat().into(), true)?;
        let response = ExportTraceServiceResponse::decode(receive(response).await?).unwrap_or_default();
        self.connection = Some(connection);
        Ok(response.partial_success.unwrap_or_default())
    }
}

struct Connection {
    sender: SendRequest<Bytes>,
    task: JoinHandle<Result<(), h2::Error>>,
}

impl Connection {
    async fn open(url: &Url) -> Result<Connection, Failure> {
        let addresses = match url.is_unix() {
            true => Vec::new(),
            false => in_order(tokio::net::lookup_host((url.host.as_str(), url.port)).await?),
        };
        let socket = Socket::connect(url, &addresses, CONNECT_TIMEOUT).await?;
        if let Either::Left(stream) = &socket {
            stream.set_nodelay(true)?;
        }
        let mut builder = h2::client::Builder::new();
        let (sender, connection) =
            builder.enable_push(false).max_header_list_size(RESPONSE_BYTES_MAX).handshake(socket).await?;
        Ok(Connection { sender, task: tokio::spawn(connection) })
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Returns the response message of a successful call.
async fn receive(response: ResponseFuture) -> Result<Bytes, Failure> {
    let (head, mut body) = response.await?.into_parts();
    if !head.status.is_success() {
        return Err(format!("the collector responded with HTTP status {}", head.status).into());
    }
    let (mut assembler, mut message) = (Assembler::new(RESPONSE_BYTES_MAX as usize, None), Bytes::new());
    while let Some(chunk) = body.data().await.transpose()? {
        body.flow_control().release_capacity(chunk.len())?;
        assembler.push(chunk, |whole| message = whole).map_err(|error| error.message)?;
    }
    let trailers = body.trailers().await?.unwrap_or(head.headers);
    let number = trailers.get("grpc-status").and_then(|value| value.to_str().ok()?.parse().ok());
    let code = Code::from_number(number.ok_or("the collector's response has no gRPC status")?);
    if code == Code::Ok {
        return Ok(message);
    }
    let text = percent_decode(trailers.get("grpc-message").map(HeaderValue::as_bytes).unwrap_or_default());
    Err(Failure { message: format!("{code}: {}", text.decode_utf8_lossy()), is_transient: TRANSIENT.contains(&code) })
}

/// Parses a gRPC target, or an `http` URL.
fn parse(address: &str) -> Option<Url> {
    if let Some(path) = address.strip_prefix("unix://").or_else(|| address.strip_prefix("unix:")) {
        return Some(Url { scheme: "unix".to_owned(), host: path.to_owned(), port: 0, extras: Default::default() });
    }
    let schemes = ["dns:///", "passthrough:///", "http://"];
    let address = schemes.iter().find_map(|scheme| address.strip_prefix(scheme)).unwrap_or(address);
    if address.is_empty() || address.contains(['/', '@']) {
        return None;
    }
    // These are gRPC's defaults.
    let host = if address.starts_with(':') { "localhost" } else { "" };
    let port = if address.contains(':') && !address.ends_with(']') { "" } else { ":443" };
    Url::parse(&format!("http://{host}{address}{port}")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_grpc_targets() {
        for (address, host, port) in [
            ("otel:4317", "otel", 4317),
            ("dns:///otel", "otel", 443),
            ("http://[::1]:1", "::1", 1),
            (":4317", "localhost", 4317),
            ("unix:///run/otel", "/run/otel", 0),
            ("unix:otel", "otel", 0),
        ] {
            assert_eq!(parse(address).map(|url| (url.host, url.port)), Some((host.to_owned(), port)));
        }
        for address in ["", "https://otel:4317", "user:password@otel:4317", "otel:port"] {
            assert!(parse(address).is_none(), "{address}");
        }
    }
}
