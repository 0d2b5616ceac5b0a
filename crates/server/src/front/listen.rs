//! The way in: listeners, connections on their way to the thread that serves them, and TLS before the first byte of HTTP.

use std::cell::{Cell, OnceCell};
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cetera_tls::{Acceptor, Tls};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

use super::http1::Serving;
use super::http2::Http2Options;
use crate::config::Url;
use crate::log;
use crate::open_files;
use crate::seam::PeerIdentity;
use crate::socket::{Either, Listener, Loose, Stream};

/// Idle time before a connection is probed, and between probes (etcd's `NewKeepAliveListener`).
const TCP_KEEPALIVE: Duration = Duration::from_secs(30);
/// Bytes that a socket may hold which it has not sent: enough to keep the network busy until this thread writes more. What is
/// behind them can still be passed by a short answer.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 256 << 10;
/// Pause after a failed accept (out of file descriptors, say).
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// A listener that is bound and not yet served.
pub struct Bound {
    listener: Listener,
    serving: Serving,
    /// Where the URL is a secure one.
    tls: Option<Tls>,
}

impl Bound {
    /// Binds a URL. `localhost` is its IPv4 address if it has one, as in Go.
    ///
    /// # Errors
    /// The name does not resolve or the address cannot be bound.
    pub fn bind(url: &Url, serving: Serving) -> io::Result<Bound> {
        Ok(Bound { listener: Listener::bind(url)?, serving, tls: None })
    }

    /// Has every connection begin with a handshake.
    pub fn secured(self, tls: Tls) -> Bound {
        Bound { tls: Some(tls), ..self }
    }

    /// Where it listens; `None` on a path.
    pub fn address(&self) -> Option<SocketAddr> {
        self.listener.address().ok().flatten()
    }

    /// What it serves.
    pub fn serving(&self) -> Serving {
        self.serving
    }
}

/// A connection on its way to the thread that serves it.
pub(super) struct Arrival {
    socket: Loose,
    pub(super) serving: Serving,
    tls: Option<Tls>,
}

/// Accepts until the task is ended, and gives connections to `deal`.
pub(super) async fn accept(bound: Bound, deal: impl Fn(Arrival)) {
    let listener = match bound.listener.serve() {
        Ok(listener) => listener,
        Err(error) => return log::error!("cannot serve a listener", "error" = log::Shown(error)),
    };
    let most = open_files::for_clients();
    loop {
        match listener.accept().await {
            // The system gives the lowest number that is free.
            Ok(socket) if socket.as_raw_fd() as u64 >= most => {
                log::warning!("refused a connection: there are too many", "open-files" = socket.as_raw_fd());
                drop(socket);
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
            Ok(socket) => match socket.into_loose() {
                Ok(socket) => deal(Arrival { socket, serving: bound.serving, tls: bound.tls.clone() }),
                Err(error) => log::warning!("failed to accept a connection", "error" = log::Shown(error)),
            },
            Err(error) => {
                log::warning!("failed to accept a connection", "error" = log::Shown(error));
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Gives connections to the threads in turn.
pub(super) fn in_turn(next: &Cell<usize>, count: usize) -> usize {
    let number = next.get();
    next.set((number + 1) % count);
    number
}

/// What the handshakes of one thread share.
#[derive(Clone, Default)]
pub(super) struct Door(Rc<OnceCell<Acceptor>>);

impl Door {
    /// Lets a connection in, after its handshake if there has to be one, and says whose it is. `None` if it is refused, which
    /// is logged, or gone.
    pub(super) async fn enter(&self, arrival: Arrival, options: &Http2Options) -> Option<(Stream, Arc<PeerIdentity>)> {
        let socket = arrival.socket.serve().ok()?;
        if let Either::Left(stream) = &socket {
            // Without them it is served too; a client that left already is noticed where it is read.
            let _ = prepare(stream, options);
        }
        let address = socket.peer_address();
        // Go's word for who comes over a path.
        let shown = address.map_or_else(|| "@".to_owned(), |address| address.to_string());
        let Some(tls) = arrival.tls else {
            return Some((Either::Left(socket), Arc::new(PeerIdentity { address: shown, common_name: None })));
        };
        let acceptor = self.0.get_or_init(|| Acceptor::new(tls));
        match acceptor.accept(socket, address.map(|address| address.ip())).await {
            Ok(accepted) => {
                let common_name = accepted.caller.map(|caller| caller.common_name.clone());
                let peer = Arc::new(PeerIdentity { address: shown, common_name });
                Some((Either::Right(Box::new(accepted.stream.into())), peer))
            }
            Err(error) => {
                log::warning!("rejected connection on client endpoint", "remote-addr" = shown, "error" = error);
                None
            }
        }
    }
}

/// Small answers leave at once; a client that vanished without a word is noticed, also while it has something to read
/// (grpc-go's server sets `TCP_USER_TIMEOUT` the same).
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
