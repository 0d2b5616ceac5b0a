//! Keeps a write to a closed connection from raising SIGPIPE, which the program may not ignore.
//!
//! Tokio's plain writes pass `MSG_NOSIGNAL`, but its vectored writes use `writev`, which has no flags.

use socket2::SockRef;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::{TcpStream, UnixStream};

/// `sendmsg` rejects more slices than this.
const IOV_MAX: usize = 1_024;

pub(super) struct NoSigpipe<S>(pub(super) S);

impl<S: AsyncRead + Unpin> AsyncRead for NoSigpipe<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

macro_rules! writable {
    ($socket:ty) => {
        impl AsyncWrite for NoSigpipe<$socket> {
            fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
                Pin::new(&mut self.0).poll_write(cx, buf)
            }

            fn poll_write_vectored(
                self: Pin<&mut Self>,
                cx: &mut Context<'_>,
                bufs: &[IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                let bufs = &bufs[..bufs.len().min(IOV_MAX)];
                let send = || SockRef::from(&self.0).send_vectored_with_flags(bufs, libc::MSG_NOSIGNAL);
                loop {
                    ready!(self.0.poll_write_ready(cx))?;
                    match self.0.try_io(Interest::WRITABLE, send) {
                        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                        sent => return Poll::Ready(sent),
                    }
                }
            }

            fn is_write_vectored(&self) -> bool {
                true
            }

            fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                Pin::new(&mut self.0).poll_flush(cx)
            }

            fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
                Pin::new(&mut self.0).poll_shutdown(cx)
            }
        }
    };
}

writable!(TcpStream);
writable!(UnixStream);
