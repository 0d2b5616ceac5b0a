//! Shuts sockets down when they are dropped.
//!
//! Closing a descriptor is not enough in a program that starts child processes. Each child has a copy of every
//! descriptor until it calls `exec`, which keeps the port in use or the connection open.

use std::io::{self, IoSlice};
use std::net::{Shutdown, TcpListener};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};

use super::{Either, Listener, Socket, send_vectored};

/// Makes all copies of a listener stop listening when it is dropped.
#[derive(Default)]
pub struct PortGuard(Option<TcpListener>);

impl PortGuard {
    pub fn new(listener: &Listener) -> io::Result<PortGuard> {
        match listener {
            Listener::Tcp(tcp) => Ok(PortGuard(Some(tcp.try_clone()?))),
            // Removing its path frees the address.
            Listener::Unix(..) => Ok(PortGuard(None)),
        }
    }
}

impl Drop for PortGuard {
    fn drop(&mut self) {
        if let Some(listener) = &self.0 {
            // Only Linux supports this for a listener.
            let _ = SockRef::from(listener).shutdown(Shutdown::Both);
        }
    }
}

/// A client's connection, which ends when it is dropped. Its vectored writes copy nothing.
pub struct Accepted {
    socket: Socket,
    resets: bool,
}

impl Accepted {
    pub fn new(socket: Socket) -> Accepted {
        Accepted { socket, resets: false }
    }

    /// Makes a TCP connection end with a reset instead of an orderly close.
    pub fn reset_on_drop(&mut self) {
        self.resets = true;
    }
}

impl Drop for Accepted {
    fn drop(&mut self) {
        // These fail only if the connection has already ended.
        let _ = match &self.socket {
            Either::Left(tcp) if self.resets => SockRef::from(tcp).set_linger(Some(Duration::ZERO)),
            Either::Left(tcp) => SockRef::from(tcp).shutdown(Shutdown::Both),
            Either::Right(unix) => SockRef::from(unix).shutdown(Shutdown::Both),
        };
    }
}

impl AsyncRead for Accepted {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buf)
    }
}

impl AsyncWrite for Accepted {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        loop {
            let sent = match &self.socket {
                Either::Left(tcp) => {
                    ready!(tcp.poll_write_ready(cx))?;
                    tcp.try_io(Interest::WRITABLE, || send_vectored(tcp, slices))
                }
                Either::Right(unix) => {
                    ready!(unix.poll_write_ready(cx))?;
                    unix.try_io(Interest::WRITABLE, || send_vectored(unix, slices))
                }
            };
            if !sent.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
                return Poll::Ready(sent);
            }
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
