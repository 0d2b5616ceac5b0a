//! Establishes a connection: name resolution, the socket, TLS and the HTTP/2 handshake.

use super::endpoint::{Address, Endpoint};
use super::preface::PrefaceCheck;
#[cfg(feature = "tls")]
use super::sniff::{FirstByte, Sniffed};
use crate::Config;
use crate::time::sleep;
#[cfg(feature = "tls")]
use crate::tls::{HandshakeError, Tls};
use ::bytes::Bytes;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
#[cfg(feature = "tls")]
use tokio_rustls::rustls;

/// The delay before trying a host's next address in parallel (RFC 8305).
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);
/// The flow control window per connection. It is the maximum, so that unread streams cannot block the others.
const CONNECTION_WINDOW: u32 = (1 << 31) - 1;
/// The budget for unread small frames. Watches produce many, but their stream is always read.
const SMALL_FRAMES_BUDGET: usize = 64 << 20;

pub(crate) type SendRequest = h2::client::SendRequest<Bytes>;

/// A TCP or Unix socket, with or without TLS.
trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// The error of a failed connection attempt.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) cause: String,
    /// Whether retrying is pointless until the configuration changes, as with an untrusted certificate.
    pub(crate) permanent: bool,
}

impl Failure {
    fn transient(cause: impl ToString) -> Failure {
        Failure { cause: cause.to_string(), permanent: false }
    }
    fn permanent(cause: impl ToString) -> Failure {
        Failure { cause: cause.to_string(), permanent: true }
    }
}

/// The future that drives a connection until it closes.
pub(crate) type Driver = std::pin::Pin<Box<dyn Future<Output = Result<(), h2::Error>> + Send>>;

/// A connection that has completed the HTTP/2 handshake.
pub(crate) struct Handshake {
    pub(crate) send: SendRequest,
    pub(crate) pings: Option<h2::PingPong>,
    pub(crate) driver: Driver,
    pub(crate) tls: bool,
}

/// Connects to an endpoint within the dial timeout.
pub(crate) async fn dial(endpoint: &Endpoint, config: &Config) -> Result<Handshake, Failure> {
    let connecting = async {
        #[cfg(feature = "tls")]
        if let Some(socket) = open_secure(endpoint, config.tls.as_ref(), b"h2").await? {
            return handshake(socket, true, config).await;
        }
        assert_ne!(endpoint.tls, Some(true), "parsing rejects the TLS endpoint {}", endpoint.text);
        handshake(open(endpoint).await?, false, config).await
    };
    let timed_out = |_| Failure::transient(format!("no response within {:?}", config.dial_timeout));
    crate::time::timeout(config.dial_timeout, connecting).await.map_err(timed_out)?
}

#[cfg(feature = "tls")]
impl Endpoint {
    /// Connects as a client with the settings `tls` does, but for HTTP/1.1 and without a timeout.
    ///
    /// # Errors
    ///
    /// Fails if the server is unreachable or the TLS handshake fails.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping its future closes the socket.
    pub async fn connect_http(
        &self,
        tls: Option<&Tls>,
    ) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>> {
        let socket = match open_secure(self, tls, b"http/1.1").await.transpose() {
            Some(secured) => secured,
            None => open(self).await,
        };
        socket.map_err(|failure| io::Error::other(failure.cause))
    }

    /// Returns whether this is a `unix:` endpoint whose server does not speak TLS. It attempts a handshake to find out.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping its future closes the socket.
    pub async fn is_plaintext_socket(&self) -> bool {
        self.is_tls_optional()
            && matches!(
                open_secure(self, Some(&Tls::new().danger_accept_any_certificate()), b"http/1.1").await,
                Ok(None)
            )
    }

    fn is_tls_optional(&self) -> bool {
        self.tls.is_none() && matches!(self.address, Address::Unix(_))
    }
}

async fn open(endpoint: &Endpoint) -> Result<Box<dyn Socket>, Failure> {
    match &endpoint.address {
        #[cfg(not(unix))]
        Address::Unix(path) => Err(Failure::permanent(format!(
            "cannot connect to {path}: Unix domain sockets are not supported on this platform; use a TCP endpoint"
        ))),
        #[cfg(unix)]
        Address::Unix(path) => {
            let socket = tokio::net::UnixStream::connect(super::endpoint::socket_path(path)).await;
            #[cfg(not(target_vendor = "apple"))]
            let socket = socket.map(super::socket::NoSigpipe);
            Ok(Box::new(socket.map_err(Failure::transient)?))
        }
        Address::Tcp { host, port } => {
            let socket = connect(host, *port).await.map_err(Failure::transient)?;
            socket.set_nodelay(true).map_err(Failure::transient)?;
            #[cfg(all(unix, not(target_vendor = "apple")))]
            let socket = super::socket::NoSigpipe(socket);
            Ok(Box::new(socket))
        }
    }
}

/// Connects to the first of the host's addresses that accepts.
async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let addresses: Vec<SocketAddr> = tokio::net::lookup_host((host, port)).await?.collect();
    let mut attempts = JoinSet::new();
    for (index, address) in (0..).zip(addresses) {
        attempts.spawn(async move {
            sleep(NEXT_ADDRESS_AFTER * index).await;
            TcpStream::connect(address).await
        });
    }
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the host name resolved to no addresses");
    while let Some(attempt) = attempts.join_next().await {
        match attempt.map_err(io::Error::other)? {
            Ok(socket) => return Ok(socket),
            Err(e) => last = e,
        }
    }
    Err(last)
}

/// Returns the TLS settings for `endpoint`, or `None` if it uses plaintext.
#[cfg(feature = "tls")]
fn tls_for(endpoint: &Endpoint, tls: Option<&Tls>) -> Option<Tls> {
    endpoint.tls.unwrap_or(tls.is_some_and(|tls| !tls.https_only)).then(|| tls.cloned().unwrap_or_default())
}

/// Returns `None` if the connection is to use plaintext, as it does for a `unix:` server that does not speak TLS.
#[cfg(feature = "tls")]
async fn open_secure(
    endpoint: &Endpoint,
    tls: Option<&Tls>,
    protocol: &[u8],
) -> Result<Option<Box<dyn Socket>>, Failure> {
    let Some(tls) = tls_for(endpoint, tls) else { return Ok(None) };
    let first = FirstByte::default();
    let (name, alternative) = endpoint.server_names();
    let mut secured = tls.negotiate(name, Sniffed(open(endpoint).await?, first.clone()), protocol).await;
    if let Some(name) = alternative.filter(|_| matches!(secured, Err(HandshakeError::Rejected(_)))) {
        secured = tls.negotiate(name, Sniffed(open(endpoint).await?, first.clone()), protocol).await;
    }
    match secured {
        Ok(secured) => Ok(Some(Box::new(secured))),
        Err(HandshakeError::Rejected(cause)) => Err(Failure::permanent(cause)),
        // etcd's plaintext listener closes the connection without a response.
        Err(HandshakeError::Protocol(_)) if endpoint.is_tls_optional() && !first.is_tls() => Ok(None),
        Err(HandshakeError::Protocol(error)) => Err(tls_failure(&error)),
    }
}

/// Classifies a failed TLS handshake.
#[cfg(feature = "tls")]
fn tls_failure(error: &io::Error) -> Failure {
    match crate::tls::rustls_error(error) {
        Some(rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType)) => {
            Failure::permanent("the server does not use TLS; use an http:// or unix: endpoint")
        }
        // Errors from rustls are permanent, but I/O errors may be transient.
        found => Failure { permanent: found.is_some(), cause: format!("TLS: {error}") },
    }
}

/// Starts HTTP/2 and waits for the server's preface.
async fn handshake(socket: Box<dyn Socket>, tls: bool, config: &Config) -> Result<Handshake, Failure> {
    let (socket, mut preface_received) = PrefaceCheck::new(socket);
    let mut builder = h2::client::Builder::new();
    builder
        .enable_push(false)
        .initial_window_size(config.stream_window_bytes)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .data_frame_budget(SMALL_FRAMES_BUDGET)
        // Data in flight for canceled RPCs counts as errors, which must not close the connection.
        .max_local_error_reset_streams(None)
        .max_concurrent_reset_streams(1024);
    let (send, mut connection) = builder.handshake(socket).await.map_err(Failure::transient)?;
    let pings = connection.ping_pong();
    let mut driver: Driver = Box::pin(connection);
    tokio::select! {
        biased;
        _ = &mut preface_received => Ok(Handshake { send, pings, driver, tls }),
        ended = &mut driver => Err(match ended {
            Err(e) if e.get_io().is_some_and(|e| e.kind() == io::ErrorKind::InvalidData) => Failure::permanent(e),
            Err(e) => Failure::transient(e),
            Ok(()) => Failure::transient("the server closed the connection during the handshake"),
        }),
    }
}

#[cfg(all(test, unix, feature = "tls"))]
mod tests {
    use super::*;
    use std::io::{Read as _, Write as _};

    #[tokio::test]
    async fn only_a_unix_endpoint_whose_server_lacks_tls_uses_plaintext() {
        for (scheme, response, is_plaintext) in [
            ("unix", &b"HTTP/1.1 400 Bad Request\r\n\r\n"[..], true),
            ("unix", b"", true),
            // The alert for a bad certificate, and a handshake that ends early.
            ("unix", b"\x15\x03\x03\x00\x02\x02\x2a", false),
            ("unix", b"\x16\x03\x03", false),
            ("unixs", b"", false),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let listener = std::os::unix::net::UnixListener::bind(dir.path().join("s")).unwrap();
            let server = std::thread::spawn(move || {
                let (mut socket, _) = listener.accept().unwrap();
                assert!(socket.read(&mut [0; 16 << 10]).unwrap() > 0);
                socket.write_all(response).unwrap();
            });
            let endpoint = Endpoint::parse(&format!("{scheme}://{}/s", dir.path().display())).unwrap();
            let opened = open_secure(&endpoint, Some(&Tls::new().danger_accept_any_certificate()), b"h2").await;
            assert_eq!(matches!(opened, Ok(None)), is_plaintext, "{scheme} {response:?}");
            server.join().unwrap();
        }
        assert!(!Endpoint::parse("a:1").unwrap().is_tls_optional());
    }
}
