//! Completes the cleanup that destructors start, even if the runtime shuts down or the process exits first.
//!
//! A destructor cannot await, so it spawns a task, which is dropped when `main` returns. Each such request is therefore
//! also recorded in a process-wide table. If its task is dropped, the request moves to the lease thread and to new
//! connections. An exit handler moves the remaining requests too, and waits briefly for all of them. An embedded
//! member does the same for its own clients before it stops.
//!
//! Only dropped guards are released: the owner of a live guard may still be running during the exit handler.

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::time::Duration;
use std::{mem, process, thread};

use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tracing::warn;

use crate::runtime::spawn_independent;
use crate::sync::lock;
use crate::time::{sleep, timeout};
use crate::{Client, Error, LeaseId, Txn};

/// The longest time by which releases delay the exit of the process.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// How often an unanswered request is sent again during that time.
const RESEND_INTERVAL: Duration = Duration::from_millis(380);
/// The delay after a transient error.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The unfinished releases by ID.
static UNFINISHED: Mutex<BTreeMap<u64, Entry>> = Mutex::new(BTreeMap::new());
static FINISHED: Condvar = Condvar::new();
/// The client of each [`Expected`] by ID.
static EXPECTED: Mutex<BTreeMap<u64, Client>> = Mutex::new(BTreeMap::new());
static NEXT_ID: AtomicU64 = AtomicU64::new(0);
/// The process that installed the exit handler. A forked child inherits the handler, but not the threads.
static PROCESS_ID: OnceLock<u32> = OnceLock::new();
static IS_HANDLER_DISABLED: AtomicBool = AtomicBool::new(false);

/// Stops the process from waiting for background releases when it exits.
///
/// Dropping a guard, a session or a registration releases its keys in the background. The first such release installs
/// an `atexit` handler, which starts a thread and waits up to two seconds for the releases that have not finished.
///
/// Call this function at the start of `main` to prevent that for all clients. If the handler is already installed, it
/// does nothing from now on. Keys that are not released before the process exits then remain until their leases expire,
/// so await `unlock`, `resign`, `close` or `deregister` instead of dropping.
///
/// # Forking
///
/// A child process that calls `exec`, as [`std::process::Command`] does, is unaffected.
///
/// Any other child inherits an installed handler, but the handler does nothing there: the child neither releases its
/// parent's keys nor waits for its own releases. The child does not inherit Tokio's threads or the lease thread, so it
/// must create its own runtime and client, and must not use or drop the inherited clients and guards. Only the parent
/// renews their leases. To run as a daemon, fork before creating a client.
pub fn disable_exit_handler() {
    IS_HANDLER_DISABLED.store(true, Ordering::Relaxed);
}

/// Blocks until the releases of the clients that have a matching endpoint have finished. Only `cetera-embed` uses this.
///
/// Their tasks get `grace`. Their runtime may be blocked or idle, so the lease thread then tries for two more seconds.
pub fn finish_releases(matches: impl Fn(&str) -> bool, grace: Duration) {
    let is_own = |client: &Client| client.endpoints().iter().any(|url| matches(url));
    let is_due = |entry: &Entry| !entry.is_deferred && is_own(&entry.release.client);
    // Consumers that keep running must not prolong the wait.
    let started = NEXT_ID.load(Ordering::Relaxed);
    let is_expected = || lock(&EXPECTED).range(..started).any(|(_, client)| is_own(client));
    let wait = |time| {
        drop(FINISHED.wait_timeout_while(lock(&UNFINISHED), time, |all| all.values().any(is_due) || is_expected()));
    };
    wait(grace);
    let late: Vec<u64> = lock(&UNFINISHED).iter().filter(|(_, entry)| is_due(entry)).map(|(id, _)| *id).collect();
    late.into_iter().for_each(move_to_background);
    wait(EXIT_TIMEOUT);
}

/// Makes [`finish_releases`] wait for a queue item that may yet have to be returned, because no caller has received it.
pub(crate) struct Expected(u64);

impl Expected {
    pub(crate) fn new(client: &Client) -> Expected {
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        lock(&EXPECTED).insert(id, client.clone());
        Expected(id)
    }
}

impl Drop for Expected {
    fn drop(&mut self) {
        let _client = lock(&EXPECTED).remove(&self.0);
        finish(self.0);
    }
}

/// An unfinished release.
struct Entry {
    release: Release,
    /// Whether it must wait for the exit, because the work that its guard protected may still be running.
    is_deferred: bool,
    /// Whether it has moved to the lease thread.
    has_moved: bool,
}

/// A request that is harmless if it is repeated or delayed.
#[derive(Clone)]
pub(crate) enum Request {
    Revoke(LeaseId),
    Commit(Txn),
}

/// A request that frees keys before their lease expires.
#[derive(Clone)]
pub(crate) struct Release {
    pub(crate) client: Client,
    pub(crate) request: Request,
    /// The TTL of the lease, which bounds how long the request is useful.
    pub(crate) ttl: Duration,
}

impl Release {
    /// Sends the request in the background.
    pub(crate) fn spawn(self, runtime: &Handle) {
        self.clone().spawn_with(runtime, async move {
            self.send().await;
            true
        });
    }

    /// Runs `work` in the background. Sends the request unless `work` completes and returns `true`.
    pub(crate) fn spawn_with(self, runtime: &Handle, work: impl Future<Output = bool> + Send + 'static) {
        let (ttl, fallback) = (self.ttl, Arc::new(self.fallback()));
        let for_task = Arc::clone(&fallback);
        let task = runtime.spawn(async move {
            if work.await {
                finish(for_task.0);
            }
        });
        // A runtime that is shutting down drops its tasks' guards before it waits for the blocking work they protect.
        if task.is_finished() && lock(&UNFINISHED).contains_key(&fallback.0) {
            fallback.defer_to_exit(ttl);
        } else if let Some(entry) = lock(&UNFINISHED).get_mut(&fallback.0) {
            entry.is_deferred = false;
        }
    }

    /// Arranges to send the request when the returned value is dropped or the process exits.
    fn fallback(self) -> Fallback {
        if !IS_HANDLER_DISABLED.load(Ordering::Relaxed) {
            PROCESS_ID.get_or_init(|| {
                // If this fails, the keys are freed when their leases expire.
                atexit(finish_all);
                process::id()
            });
        }
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        lock(&UNFINISHED).insert(id, Entry { release: self, is_deferred: true, has_moved: false });
        Fallback(id)
    }

    async fn send(mut self) {
        self.client.scope.caller_retries = true;
        let attempts = async {
            loop {
                let sent = match &self.request {
                    Request::Revoke(lease) => self.client.revoke_lease(*lease).await,
                    Request::Commit(txn) => self.client.execute(txn.clone()).await.map(drop),
                };
                match sent {
                    Err(Error::LeaseNotFound) => return Ok(()),
                    Err(Error::Unreachable { .. }) if self.client.core.config.fail_fast => return sent,
                    Err(error) if error.is_transient() || error.reason().is_throttled() => sleep(RETRY_DELAY).await,
                    sent => return sent,
                }
            }
        };
        if let Err(error) = timeout(self.ttl, attempts).await.unwrap_or(Err(Error::DeadlineExceeded)) {
            warn!(%error, "failed to release keys; they remain until their lease expires");
        }
    }
}

/// A recorded [`Release`]. Dropping it sends the request from the lease thread.
struct Fallback(u64);

impl Fallback {
    fn defer_to_exit(self: Arc<Fallback>, ttl: Duration) {
        spawn_independent(async move {
            sleep(ttl).await;
            finish(self.0);
        });
    }
}

impl Drop for Fallback {
    fn drop(&mut self) {
        move_to_background(self.0);
    }
}

fn finish(id: u64) {
    // Dropping a client can start another release, so the entry must outlive the lock.
    let _entry = lock(&UNFINISHED).remove(&id);
    FINISHED.notify_all();
}

fn move_to_background(id: u64) {
    let take = |entry: &mut Entry| (!mem::replace(&mut entry.has_moved, true)).then(|| entry.release.clone());
    let Some(release) = lock(&UNFINISHED).get_mut(&id).and_then(take) else { return };
    let release = Release { client: release.client.standby(), ..release };
    spawn_independent(async move {
        // etcd takes seconds to fail a request that it forwarded to a stalled leader, so do not wait for that.
        let mut attempts = JoinSet::new();
        for delay in (0..).map(|n| RESEND_INTERVAL * n).take_while(|&delay| delay < EXIT_TIMEOUT) {
            let release = release.clone();
            attempts.spawn(async move {
                sleep(delay).await;
                release.send().await;
            });
        }
        attempts.join_next().await;
        finish(id);
    });
}

// SAFETY: This is the signature in the C standard, and any function of that type is a valid argument.
#[allow(unsafe_code)]
unsafe extern "C" {
    safe fn atexit(handler: extern "C" fn()) -> c_int;
}

extern "C" fn finish_all() {
    if PROCESS_ID.get() != Some(&process::id()) || IS_HANDLER_DISABLED.load(Ordering::Relaxed) {
        return;
    }
    let unfinished = lock(&UNFINISHED);
    let ids: Vec<u64> = unfinished.keys().copied().collect();
    // Tokio needs thread-local storage, which the exiting thread has already destroyed.
    if !ids.is_empty() && thread::Builder::new().spawn(|| ids.into_iter().for_each(move_to_background)).is_ok() {
        drop(FINISHED.wait_timeout_while(unfinished, EXIT_TIMEOUT, |unfinished| !unfinished.is_empty()));
    }
}
