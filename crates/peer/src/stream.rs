//! Opens outbound peer connections, with or without TLS.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::time::Duration;

use cetera_config::Url;
use cetera_net::socket::{Either, Socket, Stream, in_order};
use cetera_tls::Tls;

const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(20);

/// Connects to `url`, dividing `timeout` among its `addresses`. On Linux, the connection closes if sent data stays
/// unacknowledged for `write_timeout`.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub(super) async fn connect(
    url: &Url,
    addresses: &[SocketAddr],
    tls: Option<&Tls>,
    timeout: Duration,
    write_timeout: Duration,
) -> io::Result<Stream> {
    let socket = Socket::connect(url, addresses, timeout).await?;
    if let Either::Left(stream) = &socket {
        stream.set_nodelay(true)?;
        #[cfg(target_os = "linux")]
        rustix::net::sockopt::set_tcp_user_timeout(stream, write_timeout.as_millis().try_into().unwrap_or(u32::MAX))?;
    }
    if !url.is_secure() {
        return Ok(Either::Left(socket));
    }
    let missing = || io::Error::new(io::ErrorKind::Unsupported, "peer TLS is not configured");
    let stream = tls.ok_or_else(missing)?.connect(url.tls_host(), socket).await?;
    Ok(Either::Right(Box::new(stream.into())))
}

/// Duplicates the descriptor for direct writes from other threads. Only plaintext TCP supports this.
pub(super) fn second_handle<T>(channel: &Either<Stream, T>) -> Option<std::net::TcpStream> {
    match channel {
        Either::Left(Either::Left(Either::Left(stream))) => stream.as_fd().try_clone_to_owned().ok().map(Into::into),
        _ => None,
    }
}

/// Resolves `url` to addresses in dial order. If a name server is down, this can outlast the dial timeout.
pub(super) async fn look_up(url: &Url) -> io::Result<Vec<SocketAddr>> {
    if url.is_unix() {
        return Ok(Vec::new());
    }
    let found = tokio::net::lookup_host((url.host.as_str(), url.port));
    Ok(in_order(tokio::time::timeout(LOOK_UP_TIMEOUT, found).await??))
}
