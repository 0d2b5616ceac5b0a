//! Carries a peer connection through an HTTP proxy that does not forward upgrades.
//!
//! A tunnel asks no more of the proxy than etcd does: that it streams response bodies. Each direction is one response.
//!
//! 1. The dialer repeats its request without `Upgrade`, and with a tunnel ID.
//! 2. The peer sends a request with that ID back to the dialer. Its response carries the dialer's bytes.
//! 3. The peer responds to the first request. That response carries the peer's bytes.
//!
//! Both bodies consist of chunks with a length prefix. An empty chunk keeps the proxy from closing an idle direction.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, BytesMut};
use cetera_interop::rafthttp::{Connection, Inlet, Outlet, OutletBody};
use cetera_net::clock;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};
use tokio::sync::{Notify, oneshot};
use tokio::time::{sleep, timeout};

use crate::race::race;
use crate::release::Release;

/// Carries the tunnel ID in the dialer's request.
pub(crate) const OPEN_HEADER: &str = "x-cetera-tunnel";
/// Carries the tunnel ID in the peer's request.
pub(crate) const RETURN_HEADER: &str = "x-cetera-tunnel-return";
/// The largest chunk, and the buffer between a tunnel and its user.
const CHUNK_BYTES_MAX: usize = 256 << 10;
const LENGTH_BYTES: usize = size_of::<u32>();
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// Exceeds the time for which the receiver of a snapshot may apply backpressure.
const WRITE_TIMEOUT_MIN: Duration = Duration::from_secs(60);

/// The response body that this member writes.
pub(crate) struct Outbound {
    outlet: Outlet,
    /// Closes the connection, even if it is stalled in a write.
    hang_up: Arc<Notify>,
}

impl Outbound {
    pub(crate) fn new(hang_up: Arc<Notify>) -> (Outbound, OutletBody) {
        // Dropping the outlet only ends the body, so that the last chunk is still delivered.
        let (outlet, body) = Outlet::new(Arc::default());
        (Outbound { outlet, hang_up }, body)
    }
}

/// The response body that this member reads.
pub(crate) struct Inbound {
    pub(crate) inlet: Inlet,
    pub(crate) accepts_compression: bool,
    pub(crate) release: Release,
    pub(crate) _connection: Connection,
}

/// The tunnels that wait for the peer's request, by peer and tunnel ID. Each dial in progress has one at most.
pub(crate) struct Tunnels {
    next_id: Cell<u64>,
    waiting: RefCell<BTreeMap<(u64, u64), oneshot::Sender<Outbound>>>,
}

impl Tunnels {
    pub(crate) fn new() -> Tunnels {
        // A late request for an earlier process must not match.
        Tunnels { next_id: Cell::new(clock::unix_ms() << 20), waiting: RefCell::default() }
    }

    /// Registers a tunnel to `peer` for as long as the receiver lives, and returns its ID.
    pub(crate) fn expect(&self, peer: u64) -> (u64, oneshot::Receiver<Outbound>) {
        let (id, (sender, receiver)) = (self.next_id.replace(self.next_id.get().wrapping_add(1)), oneshot::channel());
        let mut waiting = self.waiting.borrow_mut();
        waiting.retain(|_, sender| !sender.is_closed());
        waiting.insert((peer, id), sender);
        (id, receiver)
    }

    /// Handles the request of step 2. Returns the response body, unless no dial is waiting for it.
    pub(crate) fn complete(&self, peer: u64, id: u64, hang_up: Arc<Notify>) -> Option<OutletBody> {
        let sender = self.waiting.borrow_mut().remove(&(peer, id))?;
        let (outbound, body) = Outbound::new(hang_up);
        sender.send(outbound).ok().map(|()| body)
    }
}

/// Joins both directions into one connection, which closes when it is dropped or when the inbound body ends.
pub(crate) fn join(inbound: Inbound, outbound: Outbound, read_timeout: Duration) -> DuplexStream {
    // The user's own timeouts must expire first, because it takes a closed connection for a peer that has exited.
    let limit = 2 * read_timeout;
    let (user, pipe) = tokio::io::duplex(CHUNK_BYTES_MAX);
    tokio::task::spawn_local(async move {
        let (Outbound { outlet, hang_up }, (from_user, to_user)) = (outbound, tokio::io::split(pipe));
        let sending = async move {
            if send(from_user, &outlet, limit).await.is_err() {
                // The peer may have closed the tunnel while its last bytes are still in flight.
                sleep(limit).await;
            }
        };
        race(sending, receive(inbound, to_user, limit)).await;
        sleep(limit).await;
        hang_up.notify_one();
    });
    user
}

/// Forwards the user's bytes until the user closes the connection.
async fn send(mut user: impl AsyncRead + Unpin, outlet: &Outlet, limit: Duration) -> io::Result<()> {
    let mut buffer = BytesMut::new();
    loop {
        if buffer.capacity() < CHUNK_BYTES_MAX / 4 {
            buffer.reserve(CHUNK_BYTES_MAX);
        }
        buffer.put_u32(0);
        let length = match timeout(KEEPALIVE_INTERVAL, user.read_buf(&mut (&mut buffer).limit(CHUNK_BYTES_MAX))).await {
            Ok(Ok(0)) => return Ok(()),
            Ok(read) => read?,
            Err(_) => 0,
        };
        buffer[..LENGTH_BYTES].copy_from_slice(&(length as u32).to_be_bytes());
        timeout(limit.max(WRITE_TIMEOUT_MIN), outlet.write(buffer.split().freeze())).await??;
    }
}

/// Forwards the peer's bytes until the body ends, stalls or is malformed.
async fn receive(mut inbound: Inbound, mut user: impl AsyncWrite + Unpin, limit: Duration) {
    let mut buffer = BytesMut::new();
    while let Ok(Ok(Some(bytes))) = timeout(limit, inbound.inlet.read()).await {
        buffer.extend_from_slice(&bytes);
        while let Some(length) = buffer.first_chunk().map(|length| u32::from_be_bytes(*length) as usize) {
            if length > CHUNK_BYTES_MAX {
                return;
            }
            let Some(chunk) = buffer.get(LENGTH_BYTES..LENGTH_BYTES + length) else { break };
            if user.write_all(chunk).await.is_err() {
                // The user has closed the connection. Sending ends the tunnel after the remaining bytes.
                return pending().await;
            }
            buffer.advance(LENGTH_BYTES + length);
        }
    }
}
