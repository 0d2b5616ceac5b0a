//! Calls with message bytes as they are.

use bytes::Bytes;
use std::pin::Pin;
use tokio::sync::mpsc;

/// A boxed future, so that the traits stay object safe.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Request metadata: name and raw value.
pub type Metadata = Vec<(String, Bytes)>;

/// Messages a stream may hold in each direction before the sender waits.
pub const STREAM_MESSAGES_MAX: usize = 256;

/// A gRPC status: code name as in the specification (`InvalidArgument`, `OK`) and message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub code: &'static str,
    pub message: String,
}

/// An open stream. Dropping it cancels the call, dropping only `send` half-closes it.
pub struct Duplex {
    /// Request messages.
    pub send: Option<mpsc::Sender<Bytes>>,
    /// Response messages; the last item is `Err` with the final status, `OK` included.
    pub receive: mpsc::Receiver<Result<Bytes, Status>>,
}

/// Calls to one server. A path is `/service/Method`.
pub trait Transport: Send + Sync {
    /// One request, one response.
    fn unary(&self, path: &str, metadata: Metadata, body: Bytes) -> BoxFuture<'_, Result<Bytes, Status>>;
    /// Opens a stream of any kind. Returns at once: that the server refuses it is told by the
    /// stream's status.
    fn stream(&self, path: &str, metadata: Metadata) -> Duplex;
}
