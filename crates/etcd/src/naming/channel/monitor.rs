//! Tracks whether an instance accepts connections.
//!
//! `tonic` keeps sending requests to an endpoint that refuses connections, and does not report its state. A monitor
//! therefore holds its own connection, with the same settings, and notices when the task that drives it ends.

use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::task::JoinSet;
use tonic::transport::Endpoint;
use tracing::{info, warn};

use super::sigpipe::suppressed;
use crate::sync::lock;
use crate::time::{sleep, timeout};

/// The timeout for a connection attempt, unless the endpoint has its own.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay between connection attempts.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The state of an instance. Each period has a unique number, which serves as the endpoint's key in the channel, so
/// that `tonic` does not return a connection error from an earlier period.
#[derive(Copy, Clone)]
pub(super) enum Health {
    Unknown,
    Up(u64),
    Down(u64),
}

/// Monitors an instance until it is dropped.
pub(super) struct Monitor {
    pub(super) endpoint: Endpoint,
    health: Arc<Mutex<Health>>,
    _task: JoinSet<()>,
}

impl Monitor {
    /// Starts connecting to `endpoint`. Notifies `changed` when its health changes.
    pub(super) fn start(endpoint: Endpoint, changed: &Arc<Notify>) -> Monitor {
        let (health, mut task) = (Arc::new(Mutex::new(Health::Unknown)), JoinSet::new());
        task.spawn(suppressed(run(endpoint.clone(), Arc::clone(&health), Arc::clone(changed))));
        Monitor { endpoint, health, _task: task }
    }

    pub(super) fn health(&self) -> Health {
        *lock(&self.health)
    }
}

async fn run(endpoint: Endpoint, health: Arc<Mutex<Health>>, changed: Arc<Notify>) {
    static NEXT_PERIOD: AtomicU64 = AtomicU64::new(0);
    let set = |state: fn(u64) -> Health| {
        *lock(&health) = state(NEXT_PERIOD.fetch_add(1, Ordering::Relaxed));
        changed.notify_one();
    };
    let mut has_failed = false;
    loop {
        let closed = Arc::new(Notify::new());
        let tracked = endpoint.clone().executor(Tracker(Arc::clone(&closed)));
        let connected = timeout(endpoint.get_connect_timeout().unwrap_or(CONNECT_TIMEOUT), tracked.connect()).await;
        if let Ok(Ok(_connection)) = connected {
            if std::mem::take(&mut has_failed) {
                info!(instance = %endpoint.uri(), "service instance is reachable again");
            }
            if !matches!(*lock(&health), Health::Up(_)) {
                set(Health::Up);
            }
            let connected_at = Instant::now();
            closed.notified().await;
            if connected_at.elapsed() > RETRY_DELAY {
                // A healthy server may close idle connections, so only the next attempt decides.
                continue;
            }
            set(Health::Down);
        } else if !std::mem::replace(&mut has_failed, true) {
            warn!(instance = %endpoint.uri(), "service instance is unreachable");
            set(Health::Down);
        }
        sleep(RETRY_DELAY).await;
    }
}

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Runs the tasks of a connection, and reports when one of them ends.
struct Tracker(Arc<Notify>);

impl hyper::rt::Executor<Task> for Tracker {
    fn execute(&self, task: Task) {
        let closed = Arc::clone(&self.0);
        tokio::spawn(async move {
            suppressed(task).await;
            closed.notify_one();
        });
    }
}
