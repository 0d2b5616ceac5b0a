//! Checks that the server starts with the HTTP/2 preface, a SETTINGS frame.
//!
//! An accepted TCP connection does not prove that a server is running: the host may be paused, or a port forwarder may
//! accept on behalf of a dead server. The client uses a connection only after the preface arrives.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

/// The offset of the type field in a frame header.
const FRAME_TYPE: usize = 3;
const SETTINGS: u8 = 4;

/// An I/O wrapper that inspects the first bytes from the server.
pub(crate) struct PrefaceCheck<T> {
    io: T,
    /// The bytes received so far, up to the frame type.
    first: Vec<u8>,
    received: Option<oneshot::Sender<()>>,
}

impl<T> PrefaceCheck<T> {
    /// Wraps `io`. The receiver completes when the preface arrives.
    pub(crate) fn new(io: T) -> (PrefaceCheck<T>, oneshot::Receiver<()>) {
        let (received, receiver) = oneshot::channel();
        (PrefaceCheck { io, first: Vec::new(), received: Some(received) }, receiver)
    }

    fn check(&mut self, read: &[u8]) -> io::Result<()> {
        self.first.extend(read.iter().take(FRAME_TYPE + 1 - self.first.len()));
        if self.first.starts_with(b"HTT") || self.first.get(FRAME_TYPE).is_some_and(|&kind| kind != SETTINGS) {
            let text =
                "the server did not respond with HTTP/2; check that this is a client port and whether it requires TLS";
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        if self.first.len() > FRAME_TYPE
            && let Some(received) = self.received.take()
        {
            // The receiver is gone if the dial timed out.
            let _ = received.send(());
        }
        Ok(())
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for PrefaceCheck<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = ready!(Pin::new(&mut self.io).poll_read(cx, buf));
        #[cfg(feature = "tls")]
        let read = read.map_err(crate::tls::mark_rejection);
        read?;
        if self.received.is_some() {
            self.check(&buf.filled()[before..])?;
        }
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for PrefaceCheck<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, bufs)
    }
    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}
