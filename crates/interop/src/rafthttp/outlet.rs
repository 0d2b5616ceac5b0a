//! Writes to a stream that an etcd member requested. The stream is the body of an HTTP response.

use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame};
use tokio::sync::{Notify, mpsc};

/// The writing end of a stream.
pub struct Outlet {
    chunks: mpsc::Sender<Bytes>,
    hang_up: Arc<Notify>,
}

/// The response body that carries a stream.
pub struct OutletBody(mpsc::Receiver<Bytes>);

impl Outlet {
    /// Creates a stream. Dropping the outlet notifies `hang_up`, and the server must then close the connection: it may
    /// be stalled in a write, where it would never see the end of the body.
    pub fn new(hang_up: Arc<Notify>) -> (Outlet, OutletBody) {
        let (chunks, body) = mpsc::channel(1);
        (Outlet { chunks, hang_up }, OutletBody(body))
    }

    /// Waits until the server has taken `chunk`.
    pub async fn write(&self, chunk: Bytes) -> io::Result<()> {
        self.chunks.send(chunk).await.map_err(|_| io::ErrorKind::BrokenPipe)?;
        self.chunks.reserve().await.map(drop).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    pub fn is_closed(&self) -> bool {
        self.chunks.is_closed()
    }

    /// Waits until the connection has closed.
    pub async fn closed(&self) {
        self.chunks.closed().await;
    }
}

impl Drop for Outlet {
    fn drop(&mut self) {
        self.hang_up.notify_one();
    }
}

impl Body for OutletBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.0.poll_recv(cx).map(|chunk| chunk.map(|chunk| Ok(Frame::data(chunk))))
    }
}
