//! Writes the responses of an RPC at the pace of its client.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use cetera_etcd::Code;
use cetera_etcd::raw::Status;
use http::Response;
use http_body_util::BodyExt as _;
use hyper::body::Frame;
use prost::Message;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use super::admission::Admission;
use super::ledger::Account;
use super::message::{Body, framed, head, status};

/// How long a client gets to notice its own deadline. grpc-go reports trailers in mid-message as an unexpected EOF.
const DEADLINE_GRACE: Duration = Duration::from_millis(500);
/// The most data that is queued at once: one HTTP/2 frame of the default size.
pub(super) const PIECE_BYTES: usize = 16 << 10;
/// The data queued per stream. It is small, because it stays in memory until the client reads it or disconnects.
const QUEUED_BYTES: usize = 2 * PIECE_BYTES;
/// The data that HTTP/2 buffers per stream, which is small for the same reason.
pub(super) const SEND_BUFFER_BYTES: usize = 4 * PIECE_BYTES;

/// A frame and its share of [`QUEUED_BYTES`].
type Queued = (Frame<Bytes>, Option<OwnedSemaphorePermit>);

pub(super) struct ResponseWriter {
    /// Bounded by `room`.
    queue: mpsc::UnboundedSender<Queued>,
    room: Arc<Semaphore>,
    unsent: Arc<Account>,
    stall_timeout: Duration,
    is_evicted: AtomicBool,
}

/// Starts a task that runs `serve` until it returns the status of the RPC, or the client cancels the RPC.
pub(super) fn spawn<F>(admission: Arc<Admission>, serve: impl FnOnce(Arc<ResponseWriter>) -> F) -> Response<Body>
where
    F: Future<Output = Result<(), Status>> + Send + 'static,
{
    let (queue, receiver) = mpsc::unbounded_channel();
    let answers = Arc::new(ResponseWriter {
        queue,
        room: Arc::new(Semaphore::new(QUEUED_BYTES)),
        unsent: Arc::clone(&admission.unsent),
        stall_timeout: admission.stall_timeout,
        is_evicted: AtomicBool::new(false),
    });
    let serving = serve(Arc::clone(&answers));
    tokio::spawn(async move {
        tokio::select! {
            end = serving => {
                if end.as_ref().is_err_and(|status| matches!(status.code, Code::DeadlineExceeded | Code::Canceled)) {
                    let _ = timeout(DEADLINE_GRACE, answers.queue.closed()).await;
                }
                // Sending fails only if the client has disconnected.
                drop(answers.queue.send((Frame::trailers(status(&end)), None)));
            }
            () = answers.queue.closed() => {}
        }
        if answers.is_evicted.load(Ordering::Relaxed) {
            admission.linger(answers.queue.closed()).await;
        }
    });
    head(Stream(receiver).boxed_unsync())
}

impl ResponseWriter {
    /// Sends a small message. Waits for buffer space, which applies backpressure.
    pub(super) async fn send(&self, message: &impl Message) -> Result<(), Status> {
        self.write(framed(message), || false).await
    }

    /// Sends part of the response body. Fails if the client has stalled while `is_memory_wanted` returns true.
    pub(super) async fn write(&self, data: Bytes, is_memory_wanted: impl Fn() -> bool) -> Result<(), Status> {
        for piece in data.chunks(PIECE_BYTES) {
            let permit = self.reserve(piece.len(), &is_memory_wanted).await?;
            // A slice would keep all of `data` in memory after an eviction.
            let piece = if piece.len() == data.len() { data.clone() } else { Bytes::copy_from_slice(piece) };
            let queued = self.queue.send((Frame::data(self.unsent.track(piece, 0)), Some(permit)));
            queued.map_err(|_| Status::new(Code::Canceled, "context canceled"))?;
        }
        Ok(())
    }

    async fn reserve(&self, len: usize, is_memory_wanted: impl Fn() -> bool) -> Result<OwnedSemaphorePermit, Status> {
        /// Accounts for the allocation behind a small piece.
        const PIECE_BYTES_MIN: usize = 1 << 10;
        let permits = len.max(PIECE_BYTES_MIN) as u32;
        loop {
            match timeout(self.stall_timeout, Arc::clone(&self.room).acquire_many_owned(permits)).await {
                Ok(permit) => return Ok(permit.expect("the semaphore is never closed")),
                Err(_) if is_memory_wanted() => {
                    self.is_evicted.store(true, Ordering::Relaxed);
                    let text = "grpc-proxy: the client stopped reading the response while memory was low";
                    return Err(Status::new(Code::Unavailable, text));
                }
                Err(_) => {}
            }
        }
    }
}

struct Stream(mpsc::UnboundedReceiver<Queued>);

impl hyper::body::Body for Stream {
    type Data = Bytes;
    type Error = Infallible;
    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.0.poll_recv(cx).map(|queued| queued.map(|(frame, _permit)| Ok(frame)))
    }
}
