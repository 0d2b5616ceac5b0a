//! Reads a page, such as `/metrics`, from a member's client port.

use bytes::Bytes;
use cetera_etcd::Tls;
use cetera_etcd::raw::ParsedEndpoint;
use http_body_util::{BodyExt, Empty};
use hyper::header::HOST;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use std::error::Error;
use std::fmt;
use std::time::Duration;
use tokio::time::timeout;

/// How long to wait for the connection, for the response head, and for each chunk of the body.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// A longer body is truncated.
const MAX_BYTES: usize = 16 << 20;

#[derive(Debug)]
struct Unsuccessful(StatusCode);

impl fmt::Display for Unsuccessful {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HTTP status {}", self.0)
    }
}

impl Error for Unsuccessful {}

/// Returns whether an error of [`get`] means that the server has no such page.
pub(crate) fn is_not_found(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref::<Unsuccessful>().is_some_and(|it| it.0 == StatusCode::NOT_FOUND)
}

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
        return Err(Unsuccessful(response.status()).into());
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
