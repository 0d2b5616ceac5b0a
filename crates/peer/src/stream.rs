//! A connection that was dialled, plain or under TLS.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use cetera_config::Url;
use cetera_net::socket::{Either, Socket, Stream, in_order};
use cetera_tls::Tls;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};

/// How long the look-up of a name may take.
const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(20);

/// See the module.
pub(super) struct PeerStream(Stream);

impl PeerStream {
    /// Connects to `url`, whose host has these `addresses`; that may take `timeout`, of which each address has its share. The
    /// connection ends if the peer's kernel acknowledges nothing for `write_timeout`.
    #[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
    pub(super) async fn connect(
        url: &Url,
        addresses: &[SocketAddr],
        tls: Option<&Tls>,
        timeout: Duration,
        write_timeout: Duration,
    ) -> io::Result<PeerStream> {
        let socket: Socket = if url.is_unix() {
            Either::Right(UnixStream::connect(&url.host).await?)
        } else {
            let stream = reach(addresses, timeout).await?;
            stream.set_nodelay(true)?;
            #[cfg(target_os = "linux")]
            rustix::net::sockopt::set_tcp_user_timeout(
                &stream,
                write_timeout.as_millis().try_into().unwrap_or(u32::MAX),
            )?;
            Either::Left(stream)
        };
        if !url.is_secure() {
            return Ok(PeerStream(Either::Left(socket)));
        }
        let missing = || io::Error::new(io::ErrorKind::Unsupported, "this member has no certificates for its peers");
        let stream = tls.ok_or_else(missing)?.connect(url.tls_host(), socket).await?;
        Ok(PeerStream(Either::Right(Box::new(stream.into()))))
    }

    /// A second descriptor, to be written to by others, where bytes go out as they are.
    pub(super) fn second(&self) -> Option<std::net::TcpStream> {
        match &self.0 {
            Either::Left(Either::Left(stream)) => stream.as_fd().try_clone_to_owned().ok().map(Into::into),
            _ => None,
        }
    }
}

/// The addresses of `url`'s host, in the order in which they are to be tried. With a nameserver that is down this takes longer
/// than a connection may.
pub(super) async fn look_up(url: &Url) -> io::Result<Vec<SocketAddr>> {
    if url.is_unix() {
        return Ok(Vec::new());
    }
    let found = tokio::net::lookup_host((url.host.as_str(), url.port));
    Ok(in_order(tokio::time::timeout(LOOK_UP_TIMEOUT, found).await??))
}

async fn reach(addresses: &[SocketAddr], timeout: Duration) -> io::Result<TcpStream> {
    let share = timeout / addresses.len().max(1) as u32;
    let mut last = io::ErrorKind::NotFound.into();
    for address in addresses {
        match tokio::time::timeout(share, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => last = error,
            Err(_) => last = io::ErrorKind::TimedOut.into(),
        }
    }
    Err(last)
}

impl AsyncRead for PeerStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(cx, slices)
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
