//! Accepts client connections and performs their TLS handshakes.

use std::cell::OnceCell;
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cetera_config::Url;
use cetera_log as log;
use cetera_net::open_files;
use cetera_net::socket::{Accepted, Either, Listener, Loose, PortGuard};
use cetera_net::timeout::within;
use cetera_services::budget::Budget;
use cetera_services::transport::PeerIdentity;
use cetera_services::usage::LimitKind;
use cetera_tls::{Acceptor, Tls, TlsStream};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

use super::http1::{HEADER_READ_TIMEOUT, Serving};
use super::http2::Http2Options;

/// Idle time before the first probe and between probes (etcd's `NewKeepAliveListener`).
const TCP_KEEPALIVE: Duration = Duration::from_secs(30);
/// Limit on unsent bytes in the kernel. It keeps the network busy while letting small responses overtake large ones.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 256 << 10;
/// Backoff after a failed accept, for example when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// The first byte of a TLS handshake. No HTTP request starts with it.
pub(crate) const TLS_HANDSHAKE: u8 = 0x16;

/// A client's connection, with or without TLS.
pub(super) type Stream = Either<Accepted, Box<TlsStream<Accepted>>>;

pub struct Bound {
    pub(crate) listener: Listener,
    pub(crate) serving: Serving,
    pub(crate) tls: Option<Tls>,
    pub(crate) accepts_plaintext: bool,
    /// Empty in a clone.
    pub(crate) guard: PortGuard,
}

impl Bound {
    /// Creates a plaintext listener.
    pub fn new(listener: Listener, serving: Serving) -> Bound {
        Bound { listener, serving, tls: None, accepts_plaintext: true, guard: PortGuard::default() }
    }

    /// Binds a URL. As in Go, `localhost` prefers IPv4.
    pub fn bind(url: &Url, serving: Serving) -> io::Result<Bound> {
        Ok(Bound::new(Listener::bind(url)?, serving))
    }

    pub(crate) fn try_clone(&self) -> io::Result<Bound> {
        Ok(Bound { listener: self.listener.try_clone()?, tls: self.tls.clone(), guard: PortGuard::default(), ..*self })
    }

    /// Requires TLS.
    pub(crate) fn secured(self, tls: Tls) -> Bound {
        Bound { tls: Some(tls), accepts_plaintext: false, ..self }
    }

    /// Accepts TLS in addition to plaintext (H-21).
    pub(crate) fn optionally_secured(self, tls: Tls) -> Bound {
        Bound { tls: Some(tls), ..self }
    }

    /// Returns the bound address, or `None` for a Unix socket.
    pub fn address(&self) -> Option<SocketAddr> {
        self.listener.address().ok().flatten()
    }

    pub fn serving(&self) -> Serving {
        self.serving
    }

    /// Describes the listener for logging after a frontend has taken it.
    pub fn describe(&self) -> Description {
        let address = match &self.listener {
            Listener::Unix(_, path) => path.path().display().to_string(),
            Listener::Tcp(_) => self.address().map(|address| address.to_string()).unwrap_or_default(),
        };
        Description {
            address,
            is_loopback: self.address().is_none_or(|address| address.ip().is_loopback()),
            serving: self.serving,
            accepts_plaintext: self.accepts_plaintext,
            accepts_tls: self.tls.is_some(),
        }
    }
}

pub struct Description {
    /// The bound address, which shows the port that the OS chose for port 0.
    address: String,
    is_loopback: bool,
    serving: Serving,
    accepts_plaintext: bool,
    accepts_tls: bool,
}

impl Description {
    /// Logs etcd's lines for a client listener. On a terminal, a loopback listener gets no warning about plaintext.
    pub fn log(&self, is_terminal: bool) {
        let traffic = match self.serving {
            Serving::All => "grpc+http",
            Serving::Grpc => "grpc",
            Serving::Http | Serving::Metrics => "http",
        };
        if self.accepts_plaintext && self.is_loopback && is_terminal {
            log::info!("serving client traffic", "address" = self.address);
        } else if self.accepts_plaintext {
            log::info!(
                "serving client traffic insecurely; this is strongly discouraged!",
                "traffic" = traffic,
                "address" = self.address
            );
        }
        if self.accepts_tls {
            log::info!("serving client traffic securely", "traffic" = traffic, "address" = self.address);
        }
    }
}

/// An accepted connection in transit to its frontend thread.
pub(super) struct NewConnection {
    socket: Loose,
    pub(super) serving: Serving,
    /// Counts toward the listener's open connections while a clone exists.
    pub(super) counted: Arc<()>,
    tls: Option<Tls>,
    accepts_plaintext: bool,
}

impl NewConnection {
    pub(super) fn local_address(&self) -> Option<SocketAddr> {
        match &self.socket {
            Loose::Tcp(stream) => stream.local_addr().ok(),
            Loose::Unix(_) => None,
        }
    }
}

/// Accepts connections until the task is aborted.
pub(super) async fn accept(bound: Bound, budget: Arc<Budget>, dispatch: impl Fn(NewConnection)) {
    let Bound { listener, serving, tls, accepts_plaintext, guard: _guard } = bound;
    let listener = match listener.serve() {
        Ok(listener) => listener,
        Err(error) => return log::error!("cannot serve a listener", "error" = log::Shown(error)),
    };
    let (fd_limit, open) = (open_files::for_clients(), Arc::new(()));
    loop {
        match listener.accept().await {
            Ok(socket) if !open_files::admits(socket.as_raw_fd(), fd_limit, Arc::strong_count(&open) - 1) => {
                log::warning!("rejected a client connection: too many open files", "open-files" = socket.as_raw_fd());
                budget.rejected.note(LimitKind::Connections);
                drop(socket);
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
            Ok(socket) => match socket.into_loose() {
                Ok(socket) => dispatch(NewConnection {
                    socket,
                    serving,
                    counted: Arc::clone(&open),
                    tls: tls.clone(),
                    accepts_plaintext,
                }),
                Err(error) => log::warning!("failed to accept a connection", "error" = log::Shown(error)),
            },
            Err(error) => {
                if matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE)) {
                    budget.rejected.note(LimitKind::Connections);
                }
                log::warning!("failed to accept a connection", "error" = log::Shown(error));
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

#[derive(Clone, Default)]
pub(super) struct Handshaker(Rc<OnceCell<Acceptor>>);

impl Handshaker {
    /// Performs the TLS handshake, if any, and identifies the client. Returns `None` if the connection failed.
    pub(super) async fn establish(
        &self,
        connection: NewConnection,
        options: &Http2Options,
    ) -> Option<(Stream, Arc<PeerIdentity>)> {
        let socket = connection.socket.serve().ok()?;
        if let Either::Left(stream) = &socket {
            // These options are optional, and a closed socket fails on the first read.
            let _ = prepare(stream, options);
        }
        let address = socket.peer_address();
        // Go shows Unix socket clients as `@`.
        let remote_addr = address.map_or_else(|| "@".to_owned(), |address| address.to_string());
        let mut tls = connection.tls;
        if tls.is_some()
            && connection.accepts_plaintext
            && within(HEADER_READ_TIMEOUT, socket.peek()).await.ok()?.ok()?? != TLS_HANDSHAKE
        {
            tls = None;
        }
        let socket = Accepted::new(socket);
        let Some(tls) = tls else {
            return Some((Either::Left(socket), Arc::new(PeerIdentity { address: remote_addr, common_name: None })));
        };
        let acceptor = self.0.get_or_init(|| Acceptor::new(tls));
        match acceptor.accept(socket, address.map(|address| address.ip())).await {
            Ok(accepted) => {
                let common_name = accepted.caller.map(|caller| caller.common_name.clone());
                let peer = Arc::new(PeerIdentity { address: remote_addr, common_name });
                Some((Either::Right(Box::new(accepted.stream.into())), peer))
            }
            Err(error) => {
                log::warning!("rejected connection on client endpoint", "remote-addr" = remote_addr, "error" = error);
                None
            }
        }
    }
}

/// Disables Nagle's algorithm and detects dead clients, even with data unacknowledged (`TCP_USER_TIMEOUT`, as in
/// grpc-go).
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
fn prepare(stream: &TcpStream, options: &Http2Options) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    #[cfg(target_os = "linux")]
    {
        socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX)?;
        if options.keepalive_interval.is_some() {
            // The kernel takes a signed 32-bit number of milliseconds.
            socket.set_tcp_user_timeout(Some(options.keepalive_timeout.min(Duration::from_millis(i32::MAX as u64))))?;
        }
    }
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(TCP_KEEPALIVE).with_interval(TCP_KEEPALIVE))
}

#[cfg(test)]
mod tests;
