//! Reads a page, such as `/metrics`, from a member's client port.

use bytes::Bytes;
use cetera_etcd::Tls;
use cetera_etcd::raw::ParsedEndpoint;
use http_body_util::{BodyExt, Empty};
use hyper::Request;
use hyper::header::HOST;
use hyper_util::rt::TokioIo;
use std::error::Error;
use std::time::Duration;
use tokio::time::timeout;

/// How long to wait for the connection, for the response head, and for each chunk of the body.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// A longer body is truncated.
const MAX_BYTES: usize = 16 << 20;

/// Returns the page at `path`. An endpoint without a scheme uses `tls` if set.
pub async fn get(endpoint: &str, tls: Option<&Tls>, path: &str) -> Result<Vec<u8>, Box<dyn Error>> {
    let endpoint = ParsedEndpoint::parse(endpoint).map_err(|status| status.message)?;
    let stream = timeout(READ_TIMEOUT, endpoint.connect_http(tls)).await??;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    // The task ends once the sender and the response are dropped.
    tokio::spawn(connection);
    let request = Request::get(path).header(HOST, endpoint.authority).body(Empty::<Bytes>::new())?;
    let mut response = timeout(READ_TIMEOUT, sender.send_request(request)).await??;
    if !response.status().is_success() {
        return Err(format!("HTTP status {}", response.status()).into());
    }
    let mut body = Vec::new();
    while body.len() < MAX_BYTES
        && let Some(frame) = timeout(READ_TIMEOUT, response.frame()).await?
    {
        body.extend_from_slice(&frame?.into_data().unwrap_or_default());
    }
    body.truncate(MAX_BYTES);
    Ok(body)
}
