//! Provides sockets for etcd's URL schemes: TCP for `http` and `https`, Unix sockets for `unix` and `unixs`.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::FileTypeExt as _;
use std::os::unix::net as unix;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use cetera_services::Url;
use cetera_tls::TlsStream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};

/// Orders addresses for dialing or binding. IPv4 comes first, because more members listen on it.
pub fn in_order(addresses: impl Iterator<Item = SocketAddr>) -> Vec<SocketAddr> {
    let mut addresses: Vec<_> = addresses.collect();
    addresses.sort_by_key(SocketAddr::is_ipv6);
    addresses
}

/// A bound listener that is not yet registered with a runtime.
pub enum Listener {
    Tcp(std::net::TcpListener),
    Unix(unix::UnixListener, Removed),
}

/// A socket path that is removed on drop.
pub struct Removed(PathBuf);

impl Drop for Removed {
    fn drop(&mut self) {
        // The file may already be gone.
        let _ = std::fs::remove_file(&self.0);
    }
}

impl Listener {
    /// Binds `url`, preferring IPv4 as Go does. Replaces a leftover Unix socket, but no other kind of file.
    pub fn bind(url: &Url) -> io::Result<Listener> {
        if url.is_unix() {
            let path = Path::new(&url.host);
            match std::fs::symlink_metadata(path) {
                Ok(found) if found.file_type().is_socket() => std::fs::remove_file(path)?,
                Ok(_) => {
                    return Err(io::Error::new(io::ErrorKind::AlreadyExists, "the path exists and is not a socket"));
                }
                Err(_) => {}
            }
            let listener = unix::UnixListener::bind(path)?;
            listener.set_nonblocking(true)?;
            return Ok(Listener::Unix(listener, Removed(path.to_owned())));
        }
        let addresses = in_order((url.host.as_str(), url.port).to_socket_addrs()?);
        let listener = std::net::TcpListener::bind(addresses.as_slice())?;
        // The standard library's backlog is 128. As in Go, use the maximum (`somaxconn`); the OS caps the value.
        rustix::net::listen(&listener, i32::MAX)?;
        listener.set_nonblocking(true)?;
        Ok(Listener::Tcp(listener))
    }

    /// Returns the listening address, or `None` for a Unix socket.
    pub fn address(&self) -> io::Result<Option<SocketAddr>> {
        match self {
            Listener::Tcp(listener) => listener.local_addr().map(Some),
            Listener::Unix(..) => Ok(None),
        }
    }

    /// Registers the listener with the current runtime.
    pub fn serve(self) -> io::Result<Accepting> {
        Ok(match self {
            Listener::Tcp(listener) => Accepting::Tcp(tokio::net::TcpListener::from_std(listener)?),
            Listener::Unix(listener, path) => Accepting::Unix(tokio::net::UnixListener::from_std(listener)?, path),
        })
    }
}

/// A listener that is registered with a runtime.
pub enum Accepting {
    Tcp(tokio::net::TcpListener),
    Unix(tokio::net::UnixListener, Removed),
}

impl Accepting {
    pub async fn accept(&self) -> io::Result<Socket> {
        match self {
            Accepting::Tcp(listener) => Ok(Either::Left(listener.accept().await?.0)),
            Accepting::Unix(listener, _) => Ok(Either::Right(listener.accept().await?.0)),
        }
    }
}

/// A connection without TLS.
pub type Socket = Either<TcpStream, UnixStream>;

/// A connection with or without TLS.
pub type Stream = Either<Socket, Box<TlsStream<Socket>>>;

/// One of two kinds of connection.
pub enum Either<A, B> {
    Left(A),
    Right(B),
}

impl Socket {
    /// Detaches the connection from its runtime.
    pub fn into_loose(self) -> io::Result<Loose> {
        Ok(match self {
            Either::Left(tcp) => Loose::Tcp(tcp.into_std()?),
            Either::Right(unix) => Loose::Unix(unix.into_std()?),
        })
    }

    pub fn peer_address(&self) -> Option<SocketAddr> {
        match self {
            Either::Left(tcp) => tcp.peer_addr().ok(),
            Either::Right(_) => None,
        }
    }
}

impl AsRawFd for Socket {
    fn as_raw_fd(&self) -> RawFd {
        match self {
            Either::Left(tcp) => tcp.as_raw_fd(),
            Either::Right(unix) => unix.as_raw_fd(),
        }
    }
}

macro_rules! each {
    ($stream:expr, $inner:ident => $call:expr) => {
        match $stream.get_mut() {
            Either::Left(stream) => {
                let $inner = Pin::new(stream);
                $call
            }
            Either::Right(stream) => {
                let $inner = Pin::new(stream);
                $call
            }
        }
    };
}

impl<A: AsyncRead + Unpin, B: AsyncRead + Unpin> AsyncRead for Either<A, B> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        each!(self, inner => inner.poll_read(cx, buf))
    }
}

impl<A: AsyncWrite + Unpin, B: AsyncWrite + Unpin> AsyncWrite for Either<A, B> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        each!(self, inner => inner.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        each!(self, inner => inner.poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        each!(self, inner => inner.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        each!(self, inner => inner.poll_shutdown(cx))
    }
}

/// A connection without a runtime, for moving between threads or for blocking I/O.
pub enum Loose {
    Tcp(std::net::TcpStream),
    Unix(unix::UnixStream),
}

impl Loose {
    /// Registers the connection with the current runtime.
    pub fn serve(self) -> io::Result<Socket> {
        Ok(match self {
            Loose::Tcp(stream) => Either::Left(TcpStream::from_std(stream)?),
            Loose::Unix(stream) => Either::Right(UnixStream::from_std(stream)?),
        })
    }

    pub fn set_read_timeout(&self, timeout: Duration) -> io::Result<()> {
        match self {
            Loose::Tcp(stream) => stream.set_read_timeout(Some(timeout)),
            Loose::Unix(stream) => stream.set_read_timeout(Some(timeout)),
        }
    }

    pub fn set_write_timeout(&self, timeout: Duration) -> io::Result<()> {
        match self {
            Loose::Tcp(stream) => stream.set_write_timeout(Some(timeout)),
            Loose::Unix(stream) => stream.set_write_timeout(Some(timeout)),
        }
    }

    /// Duplicates the descriptor.
    pub fn try_clone(&self) -> io::Result<Loose> {
        Ok(match self {
            Loose::Tcp(stream) => Loose::Tcp(stream.try_clone()?),
            Loose::Unix(stream) => Loose::Unix(stream.try_clone()?),
        })
    }
}

impl Read for Loose {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        match self {
            Loose::Tcp(stream) => stream.read(buf),
            Loose::Unix(stream) => stream.read(buf),
        }
    }
}

impl Write for Loose {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        match self {
            Loose::Tcp(stream) => stream.write(buf),
            Loose::Unix(stream) => stream.write(buf),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
