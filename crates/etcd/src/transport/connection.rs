//! Manages one HTTP/2 connection and its keepalive pings.

use super::dial::{Handshake, SendRequest};
use super::endpoint::Endpoint;
use super::health::Health;
use crate::time::{sleep, timeout};
use crate::{Config, Status};
use cetera_proto::services::{METHODS, MethodId};
use http::Uri;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tracing::debug;

/// Go gRPC servers close connections that ping too often or while no RPC is in flight.
const MIN_PING_INTERVAL: Duration = Duration::from_secs(10);

/// After this much idle time, a connection may have closed unnoticed. An in-process test server restarts within a few
/// milliseconds.
const IDLE_MS: u64 = 1;

/// Marks an RPC as in flight. Holds the error of a ping that timed out, which h2 reports to streams as a broken pipe.
pub(crate) type Mark = Arc<OnceLock<String>>;

/// An HTTP/2 connection. It closes when it has no references and no RPCs in flight.
#[derive(Debug)]
pub(crate) struct Connection {
    /// The endpoint, as it was specified.
    pub(crate) endpoint: Arc<str>,
    /// Unique within the process.
    pub(crate) id: u64,
    pub(crate) health: Health,
    send: SendRequest,
    /// The URI of each RPC, indexed by [`MethodId`].
    uris: Vec<Uri>,
    /// Cloned by each open stream, so its reference count tracks the RPCs in flight.
    in_flight: Mark,
    /// Set when the connection accepts no new RPCs.
    draining: Arc<AtomicBool>,
    drain_started: Notify,
    created_at: Instant,
    /// The time of the last RPC, in milliseconds since `created_at`.
    used_at_ms: AtomicU64,
}

impl Connection {
    /// Returns the connection and the future that drives it until it closes.
    pub(crate) fn new(
        endpoint: &Endpoint,
        handshake: Handshake,
        config: Arc<Config>,
    ) -> (Arc<Connection>, impl Future<Output = ()> + Send + 'static) {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let Handshake { send, pings, driver, tls } = handshake;
        let scheme = if tls { "https" } else { "http" };
        let uri = |path: &str| {
            let uri = Uri::builder().scheme(scheme).authority(endpoint.authority.as_str()).path_and_query(path);
            uri.build().expect("the authority was checked and paths are constants")
        };
        let connection = Connection {
            endpoint: endpoint.text.as_str().into(),
            id: NEXT.fetch_add(1, Ordering::Relaxed),
            health: Health::default(),
            send,
            uris: METHODS.iter().map(|m| uri(m.path)).collect(),
            in_flight: Mark::default(),
            draining: Arc::default(),
            drain_started: Notify::new(),
            created_at: Instant::now(),
            used_at_ms: AtomicU64::new(0),
        };
        let (in_flight, endpoint) = (Arc::clone(&connection.in_flight), Arc::clone(&connection.endpoint));
        let draining = Arc::clone(&connection.draining);
        let run = async move {
            let cause = tokio::select! {
                ended = driver => ended.err().map_or("closed".to_string(), |e| e.to_string()),
                failure = ping(pings, in_flight, &config) => failure,
            };
            draining.store(true, Ordering::Relaxed);
            debug!(%endpoint, cause, "disconnected");
        };
        (Arc::new(connection), run)
    }

    pub(crate) fn uri(&self, method: MethodId) -> Uri {
        self.uris[method as usize].clone()
    }

    /// Returns a handle for opening one stream.
    pub(crate) fn sender(&self) -> SendRequest {
        self.send.clone()
    }

    /// Returns a marker to hold while a stream is open.
    pub(crate) fn mark(&self) -> Mark {
        Arc::clone(&self.in_flight)
    }

    /// Returns `true` if the connection was idle, and marks it as used.
    pub(crate) fn was_idle(&self) -> bool {
        let now = self.created_at.elapsed().as_millis() as u64;
        now.saturating_sub(self.used_at_ms.swap(now, Ordering::Relaxed)) >= IDLE_MS
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::Relaxed)
    }

    /// Stops new RPCs. Those in flight can complete.
    pub(crate) fn drain(&self) {
        self.draining.store(true, Ordering::Relaxed);
        self.drain_started.notify_one();
    }

    /// Waits until [`Connection::drain`] is called.
    pub(crate) async fn draining(&self) {
        self.drain_started.notified().await;
    }
}

/// Pings the server while RPCs are in flight. Returns the reason when a ping fails.
async fn ping(pings: Option<h2::PingPong>, in_flight: Mark, config: &Config) -> String {
    /// The references held by the connection and by this function.
    const IDLE: usize = 2;
    let Some(mut pings) = pings else { return std::future::pending().await };
    loop {
        sleep(config.keep_alive_time.max(MIN_PING_INTERVAL)).await;
        if Arc::strong_count(&in_flight) <= IDLE {
            continue;
        }
        match timeout(config.keep_alive_timeout, pings.ping(h2::Ping::opaque())).await {
            Ok(Ok(_)) => {}
            Ok(Err(e)) => return e.to_string(),
            Err(_elapsed) => {
                let cause = format!("no response to a keepalive ping within {:?}", config.keep_alive_timeout);
                return in_flight.get_or_init(|| cause).clone();
            }
        }
    }
}

/// Converts an HTTP/2 error to a gRPC status.
pub(crate) fn broken(error: &h2::Error) -> Status {
    // REFUSED_STREAM and a remote GOAWAY guarantee that the server did not process the stream.
    let unprocessed = error.reason() == Some(h2::Reason::REFUSED_STREAM) || (error.is_go_away() && error.is_remote());
    Status { never_processed: unprocessed, ..Status::broken(error.to_string()) }
}
