//! Charges the input of a WebSocket to the memory budget, because its library buffers whole messages.

use std::cell::Cell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::front::ledger::{AccountCharge, CALL_BYTES};

/// The library's buffer, the JSON value and the encoded request.
const COPIES: usize = 3;

/// A connection whose reads fail if there is no memory for them.
pub(super) struct Metered<T> {
    pub(super) io: T,
    /// The bytes that have been read since the last complete request. The reader of the requests resets it.
    pub(super) pending: Rc<Cell<usize>>,
    /// Covers the longest request so far, because the library keeps its buffer.
    pub(super) charge: AccountCharge,
}

impl<T: AsyncRead + Unpin> AsyncRead for Metered<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.io).poll_read(cx, buf))?;
        self.pending.set(self.pending.get() + buf.filled().len() - before);
        let bytes = self.charge.bytes().max(COPIES * self.pending.get());
        let fits = bytes <= CALL_BYTES || self.charge.try_resize(bytes);
        Poll::Ready(if fits { Ok(()) } else { Err(io::ErrorKind::OutOfMemory.into()) })
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Metered<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
