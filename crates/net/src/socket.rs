//! Provides sockets for etcd's URL schemes: TCP for `http` and `https`, Unix sockets for `unix` and `unixs`.
//!
//! No write raises SIGPIPE, which a program that embeds a member may not ignore. The standard library and Tokio ensure
//! that for plain writes, but their vectored writes use `writev`, so never call those on a socket.

mod closing;

use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::os::unix::fs::FileTypeExt as _;
use std::os::unix::net as unix;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use cetera_formats::Url;
use cetera_tls::TlsStream;
use rustix::net::{RecvFlags, SendAncillaryBuffer, SendFlags, recv, sendmsg};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::{TcpStream, UnixStream};

pub use self::closing::{Accepted, PortGuard};
use crate::bind::{self, Options};

/// The most bytes that [`Either`] copies for one vectored write. It covers the send buffer of rustls.
const GATHER_BYTES_MAX: usize = 96 << 10;

/// Performs a vectored write that cannot raise SIGPIPE.
pub fn send_vectored(socket: &impl AsFd, slices: &[io::IoSlice<'_>]) -> io::Result<usize> {
    /// `sendmsg` rejects more slices than this.
    const IOV_MAX: usize = 1_024;
    // On Apple's systems, every socket has `SO_NOSIGPIPE` instead.
    #[cfg(target_vendor = "apple")]
    let flags = SendFlags::empty();
    #[cfg(not(target_vendor = "apple"))]
    let flags = SendFlags::NOSIGNAL;
    Ok(sendmsg(socket, &slices[..slices.len().min(IOV_MAX)], &mut SendAncillaryBuffer::default(), flags)?)
}

/// Orders addresses for dialing. IPv4 comes first, because more members listen on it.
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

impl Removed {
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Removed {
    fn drop(&mut self) {
        // The file may already be gone.
        let _ = std::fs::remove_file(&self.0);
    }
}

impl Listener {
    /// Binds `url` with the default options.
    pub fn bind(url: &Url) -> io::Result<Listener> {
        Listener::bind_with(url, Options::default())
    }

    /// Binds `url`. A Unix socket replaces a leftover socket, symbolic link or empty file, but nothing that holds data.
    pub fn bind_with(url: &Url, options: Options) -> io::Result<Listener> {
        if !url.is_unix() {
            let port = url.listen_port().ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "invalid port"))?;
            return bind::tcp(&url.host, port, options).map(Listener::Tcp);
        }
        let path = Path::new(&url.host);
        if let Ok(found) = std::fs::symlink_metadata(path) {
            if !(found.file_type().is_socket() || found.is_symlink() || found.is_file() && found.len() == 0) {
                return Err(io::Error::new(io::ErrorKind::AlreadyExists, "the path exists and is not a socket"));
            }
            std::fs::remove_file(path)?;
        }
        let listener = unix::UnixListener::bind(path)?;
        listener.set_nonblocking(true)?;
        Ok(Listener::Unix(listener, Removed(path.to_owned())))
    }

    /// Returns the listening address, or `None` for a Unix socket.
    pub fn address(&self) -> io::Result<Option<SocketAddr>> {
        match self {
            Listener::Tcp(listener) => listener.local_addr().map(Some),
            Listener::Unix(..) => Ok(None),
        }
    }

    /// Returns a second handle. Only the original removes a Unix socket's path.
    pub fn try_clone(&self) -> io::Result<Listener> {
        Ok(match self {
            Listener::Tcp(listener) => Listener::Tcp(listener.try_clone()?),
            Listener::Unix(listener, _) => Listener::Unix(listener.try_clone()?, Removed(PathBuf::new())),
        })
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

impl From<tokio::net::TcpListener> for Accepting {
    fn from(listener: tokio::net::TcpListener) -> Accepting {
        Accepting::Tcp(listener)
    }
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
    /// Connects to the Unix socket that `url` names, or else to the first of `addresses` that accepts. Each address
    /// gets an equal share of `timeout`.
    pub async fn connect(url: &Url, addresses: &[SocketAddr], timeout: Duration) -> io::Result<Socket> {
        if url.is_unix() {
            return UnixStream::connect(&url.host).await.map(Either::Right);
        }
        let share = timeout / addresses.len().max(1) as u32;
        let mut last = io::ErrorKind::NotFound.into();
        for address in addresses {
            match tokio::time::timeout(share, TcpStream::connect(address)).await {
                Ok(Ok(stream)) => return Ok(Either::Left(stream)),
                Ok(Err(error)) => last = error,
                Err(_) => last = io::ErrorKind::TimedOut.into(),
            }
        }
        Err(last)
    }

    /// Detaches the connection from its runtime.
    pub fn into_loose(self) -> io::Result<Loose> {
        Ok(match self {
            Either::Left(tcp) => Loose::Tcp(tcp.into_std()?),
            Either::Right(unix) => Loose::Unix(unix.into_std()?),
        })
    }

    /// Returns the remote address, or `None` for a Unix socket. An IPv4 client has an IPv4 address on any listener.
    pub fn peer_address(&self) -> Option<SocketAddr> {
        match self {
            Either::Left(tcp) => tcp.peer_addr().ok().map(bind::canonical),
            Either::Right(_) => None,
        }
    }

    /// Waits for the next byte and returns it without consuming it. Returns `None` at the end of the stream.
    pub async fn peek(&self) -> io::Result<Option<u8>> {
        let mut byte = [0];
        let len = match self {
            Either::Left(tcp) => tcp.peek(&mut byte).await?,
            Either::Right(unix) => {
                unix.async_io(Interest::READABLE, || Ok(recv(unix, &mut byte[..], RecvFlags::PEEK)?.0)).await?
            }
        };
        Ok((len > 0).then_some(byte[0]))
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

    /// Gathers the slices into one plain write, because the inner type may be a socket.
    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let len = slices.iter().map(|slice| slice.len()).sum::<usize>().min(GATHER_BYTES_MAX);
        if let Some(first) = slices.first().filter(|first| first.len() >= len) {
            return self.poll_write(cx, first);
        }
        let mut gathered = Vec::with_capacity(len);
        for slice in slices {
            gathered.extend_from_slice(&slice[..slice.len().min(len - gathered.len())]);
        }
        self.poll_write(cx, &gathered)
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

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    async fn write_in_slices(mut socket: impl AsyncWrite + Unpin, bytes: &[u8], slice_bytes: usize) {
        let mut slices: Vec<_> = bytes.chunks(slice_bytes).flat_map(|it| [&[], it]).map(io::IoSlice::new).collect();
        let mut rest = &mut slices[..];
        while !rest.is_empty() {
            let written = socket.write_vectored(rest).await.unwrap();
            assert_ne!(written, 0);
            io::IoSlice::advance_slices(&mut rest, written);
        }
    }

    #[tokio::test]
    async fn vectored_writes_deliver_every_byte_in_order() {
        let bytes: Vec<u8> = (0..250_000_u32).flat_map(u32::to_le_bytes).collect();
        for slice_bytes in [100, GATHER_BYTES_MAX - 1, 3 * GATHER_BYTES_MAX] {
            let ((near, mut far), mut received) = (UnixStream::pair().unwrap(), Vec::new());
            let writing = async {
                let mut socket = Socket::Right(near);
                write_in_slices(&mut socket, &bytes, slice_bytes).await;
                write_in_slices(Accepted::new(socket), &bytes, slice_bytes).await;
            };
            tokio::join!(writing, far.read_to_end(&mut received)).1.unwrap();
            assert!(received == bytes.repeat(2), "{slice_bytes}");
        }
    }
}
