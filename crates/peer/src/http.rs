//! Defines the handler interface for plain HTTP requests on the peer port (P-7 to P-13).
//!
//! Handlers that block run on a few blocking threads, never on the peer thread.

use std::pin::Pin;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use http::{Request, Response, StatusCode};

pub(super) const REQUESTS_MAX: usize = 4;
/// The request body limit (P-10).
pub(super) const BODY_BYTES_MAX: usize = 64 << 10;

/// Handles HTTP requests from other members.
pub trait PeerHttp: Send + Sync {
    /// Handles a request, and may block. The transport adds `X-Server-Version` and `X-Etcd-Cluster-ID`.
    fn respond(&self, request: &Request<Bytes>) -> Response<Bytes>;

    /// Handles a request on the peer thread without blocking, or returns `None` to leave it to [`Self::respond`]. Only
    /// the number of connections limits these requests.
    fn respond_async<'a>(&'a self, _request: &'a Request<Bytes>) -> Option<PendingResponse<'a>> {
        None
    }
}

pub type PendingResponse<'a> = Pin<Box<dyn Future<Output = Response<Bytes>> + 'a>>;

pub fn json(body: impl Into<Bytes>) -> Response<Bytes> {
    typed(StatusCode::OK, "application/json", body)
}

/// Returns a plain-text response, like Go's `http.Error`.
pub fn text(status: StatusCode, body: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = typed(status, "text/plain; charset=utf-8", body);
    let name = HeaderName::from_static("x-content-type-options");
    response.headers_mut().insert(name, HeaderValue::from_static("nosniff"));
    response
}

/// Builds a response with a status and a content type.
pub fn typed(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<Bytes> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
