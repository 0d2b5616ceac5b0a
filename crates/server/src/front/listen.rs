//! Accepts client connections and performs their TLS handshakes.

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
use crate::socket::{Either, Listener, Loose, Stream};
use crate::transport::PeerIdentity;

/// Idle time before the first probe and between probes (etcd's `NewKeepAliveListener`).
const TCP_KEEPALIVE: Duration = Duration::from_secs(30);
/// Limit on unsent bytes in the kernel. It keeps the network busy while letting small responses overtake large ones.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 256 << 10;
/// Backoff after a failed accept, for example when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

pub struct Bound {
    listener: Listener,
    serving: Serving,
    tls: Option<Tls>,
}

impl Bound {
    /// Binds a URL. As in Go, `localhost` prefers IPv4.
    pub fn bind(url: &Url, serving: Serving) -> io::Result<Bound> {
        Ok(Bound { listener: Listener::bind(url)?, serving, tls: None })
    }

    pub fn secured(self, tls: Tls) -> Bound {
        Bound { tls: Some(tls), ..self }
    }

    /// Returns the bound address, or `None` for a Unix socket.
    pub fn address(&self) -> Option<SocketAddr> {
        self.listener.address().ok().flatten()
    }

    pub fn serving(&self) -> Serving {
        self.serving
    }
}

/// An accepted connection in transit to its frontend thread.
pub(super) struct NewConnection {
    socket: Loose,
    pub(super) serving: Serving,
    tls: Option<Tls>,
}

/// Accepts connections until the task is aborted.
pub(super) async fn accept(bound: Bound, dispatch: impl Fn(NewConnection)) {
    let listener = match bound.listener.serve() {
        Ok(listener) => listener,
        Err(error) => return log::error!("cannot serve a listener", "error" = log::Shown(error)),
    };
    let fd_limit = open_files::for_clients();
    loop {
        match listener.accept().await {
            // The kernel assigns the lowest free descriptor, so its number tracks how many are open.
            Ok(socket) if socket.as_raw_fd() as u64 >= fd_limit => {
                log::warning!("rejected a client connection: too many open files", "open-files" = socket.as_raw_fd());
                drop(socket);
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
            Ok(socket) => match socket.into_loose() {
                Ok(socket) => dispatch(NewConnection { socket, serving: bound.serving, tls: bound.tls.clone() }),
                Err(error) => log::warning!("failed to accept a connection", "error" = log::Shown(error)),
            },
            Err(error) => {
                log::warning!("failed to accept a connection", "error" = log::Shown(error));
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

pub(super) fn round_robin(next: &Cell<usize>, count: usize) -> usize {
    let number = next.get();
    next.set((number + 1) % count);
    number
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
        let Some(tls) = connection.tls else {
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
