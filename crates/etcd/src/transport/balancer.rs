//! Maintains a connection to each endpoint and balances requests across them.
//!
//! Each endpoint has a task that connects and reconnects with backoff. Requests are distributed round-robin over the
//! established connections, so an unresponsive endpoint does not delay them. The tasks run on the runtime of the first
//! request. If that runtime shuts down, the next request restarts them on its own runtime.

use super::connection::Connection;
use super::dial::{Failure, dial};
use super::endpoint::Endpoint;
use crate::config::deadline_after;
use crate::sync::lock;
use crate::time::sleep;
use crate::{Config, Status};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tracing::{debug, info, warn};

/// The bounds of the exponential backoff for reconnecting.
const MIN_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// How long a twin waits for a connection of its own before it borrows one.
const BORROW_DELAY: Duration = Duration::from_millis(250);

/// Selects one of the established connections.
#[derive(Copy, Clone, Debug, Default)]
pub(crate) enum Choice {
    /// The next connection in round-robin order.
    #[default]
    Any,
    /// Any connection except this one, unless it is the only one.
    Not(u64),
    /// Like `Not`, but a [twin](Balancer::twin) rather borrows a connection than uses this one again.
    Avoid(u64),
    /// Like `Avoid`, but a twin also prefers borrowing to its other connections, unless this one was borrowed.
    Alternate(u64),
    /// This connection, if it is still established.
    This(u64),
}

/// The connections to all endpoints.
#[derive(Debug)]
pub(crate) struct Balancer {
    config: Arc<Config>,
    slots: Mutex<Vec<Arc<Slot>>>,
    /// The established connections.
    ready: Mutex<Vec<Arc<Connection>>>,
    next: AtomicUsize,
    /// Set if any slot may have an unreported failure, so that most requests need not check the slots.
    has_unreported: AtomicBool,
    /// Notifies waiting requests when a connection changes state.
    changes: watch::Sender<u64>,
    /// The result of [`Balancer::twin`].
    twin: OnceLock<Arc<Balancer>>,
    /// The balancer whose twin this is.
    lender: Weak<Balancer>,
}

/// The state of one endpoint.
#[derive(Debug)]
struct Slot {
    endpoint: Endpoint,
    task: Mutex<Option<AbortHandle>>,
    /// The error of the last connection attempt, if it failed.
    failure: Mutex<Option<Failure>>,
    /// The cause of the last failed connection attempt, until a request reports it.
    unreported: Mutex<Option<String>>,
    /// Dropping this stops the endpoint's task.
    alive: watch::Sender<()>,
}

impl Slot {
    fn new(endpoint: Endpoint) -> Slot {
        Slot {
            endpoint,
            task: Mutex::default(),
            failure: Mutex::default(),
            unreported: Mutex::default(),
            alive: watch::Sender::new(()),
        }
    }
}

impl Balancer {
    pub(crate) fn new(endpoints: Vec<Endpoint>, config: Arc<Config>) -> Balancer {
        let balancer = Balancer {
            config,
            slots: Mutex::default(),
            ready: Mutex::default(),
            next: AtomicUsize::new(0),
            has_unreported: AtomicBool::new(false),
            changes: watch::Sender::new(0),
            twin: OnceLock::new(),
            lender: Weak::new(),
        };
        balancer.set_endpoints(endpoints);
        balancer
    }

    /// Returns the endpoints, as they were specified.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        lock(&self.slots).iter().map(|slot| slot.endpoint.text.clone()).collect()
    }

    pub(crate) fn len(&self) -> usize {
        lock(&self.slots).len()
    }

    /// Replaces the endpoints, keeping the connections to those that remain.
    pub(crate) fn set_endpoints(&self, endpoints: Vec<Endpoint>) {
        let mut slots = lock(&self.slots);
        if let Some(twin) = self.twin.get() {
            twin.set_endpoints(endpoints.clone());
        }
        let mut old = std::mem::take(&mut *slots);
        for endpoint in endpoints {
            if slots.iter().any(|slot| slot.endpoint.text == endpoint.text) {
                continue;
            }
            let existing = old.iter().position(|slot| slot.endpoint == endpoint).map(|at| old.swap_remove(at));
            slots.push(existing.unwrap_or_else(|| Arc::new(Slot::new(endpoint))));
        }
        let removed = |connection: &Arc<Connection>| old.iter().any(|slot| *slot.endpoint.text == *connection.endpoint);
        lock(&self.ready).retain(|connection| !removed(connection));
        drop(slots);
        self.changes.send_modify(|count| *count += 1);
    }

    /// Returns a balancer for the same endpoints that makes its own connections.
    pub(crate) fn duplicate(&self, config: Arc<Config>) -> Balancer {
        Balancer::new(lock(&self.slots).iter().map(|slot| slot.endpoint.clone()).collect(), config)
    }

    /// Returns a second balancer that makes its own connections, and follows the endpoints of this one. While it
    /// cannot connect, it borrows the connections of this one.
    pub(crate) fn twin(self: &Arc<Balancer>) -> Arc<Balancer> {
        // The lock keeps the endpoints from changing until the twin is there to follow them.
        let slots = lock(&self.slots);
        let endpoints = || slots.iter().map(|slot| slot.endpoint.clone()).collect();
        let twin = || Balancer { lender: Arc::downgrade(self), ..Balancer::new(endpoints(), Arc::clone(&self.config)) };
        Arc::clone(self.twin.get_or_init(|| Arc::new(twin())))
    }

    /// Returns the connections that accept requests.
    pub(crate) fn connections(&self) -> Vec<Arc<Connection>> {
        lock(&self.ready).iter().filter(|connection| !connection.is_draining()).cloned().collect()
    }

    /// Returns an established connection, if there is one. Prefers one that is not stalled.
    pub(crate) fn pick(&self, choice: Choice) -> Option<Arc<Connection>> {
        let ready = lock(&self.ready);
        if let Choice::This(id) = choice
            && let Some(this) = ready.iter().find(|c| c.id == id && !c.is_draining())
        {
            return Some(Arc::clone(this));
        }
        let first = self.next.fetch_add(1, Ordering::Relaxed);
        let nth = |offset: usize| &ready[first.wrapping_add(offset) % ready.len()];
        let is_excluded = |c: &Connection| match choice {
            Choice::Not(id) | Choice::Avoid(id) | Choice::Alternate(id) => id == c.id,
            Choice::Any | Choice::This(_) => false,
        };
        let usable = (0..ready.len()).map(nth).filter(|c| !c.is_draining());
        let own = Arc::clone(usable.min_by_key(|c| (is_excluded(c), c.health.is_stalled()))?);
        drop(ready);
        let borrows = match choice {
            Choice::Avoid(id) => id == own.id,
            Choice::Alternate(id) => !self.is_borrowed(id),
            Choice::Any | Choice::Not(_) | Choice::This(_) => false,
        };
        if borrows { self.borrowed(choice).or(Some(own)) } else { Some(own) }
    }

    pub(crate) fn is_borrowed(&self, id: u64) -> bool {
        self.lender.upgrade().is_some_and(|lender| lender.connections().iter().any(|c| c.id == id))
    }

    fn borrowed(&self, choice: Choice) -> Option<Arc<Connection>> {
        self.lender.upgrade()?.pick(choice)
    }

    /// Returns a connection, waiting until the dial timeout expires or every endpoint has failed permanently.
    ///
    /// Passes the endpoint and the error of failed connection attempts to `report`.
    pub(crate) async fn connection(
        self: &Arc<Balancer>,
        choice: Choice,
        report: impl Fn(&str, &Status),
    ) -> Result<Arc<Connection>, Status> {
        self.report_failures(&report);
        if let Some(connection) = self.pick(choice) {
            if connection.was_idle() {
                // The connection may have closed while the runtime was idle. Yield once so that the runtime polls the
                // socket, and again so that the connection task sees the result.
                tokio::task::yield_now().await;
                tokio::task::yield_now().await;
            }
            // Picking again would skip an endpoint, and with two endpoints always the same one.
            if !connection.is_draining() {
                return Ok(connection);
            }
        }
        let mut changes = self.changes.subscribe();
        let deadline = deadline_after(self.config.connection_wait);
        let mut borrow_at = (self.lender.strong_count() > 0).then(|| Instant::now() + BORROW_DELAY);
        loop {
            self.start();
            changes.mark_unchanged();
            self.report_failures(&report);
            if let Some(connection) = self.pick(choice) {
                return Ok(connection);
            }
            if let Some(cause) = self.permanent_failures() {
                return self.borrowed(choice).ok_or_else(|| Status::unreachable(cause));
            }
            let changed = changes.changed();
            let waited = match deadline.into_iter().chain(borrow_at).min() {
                Some(until) => crate::time::timeout_at(until, changed).await.is_ok(),
                None => changed.await.is_ok(),
            };
            if waited {
                continue;
            }
            if let Some(connection) = self.borrowed(choice) {
                return Ok(connection);
            }
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Err(Status::unreachable(self.failures()));
            }
            borrow_at = borrow_at.map(|_| Instant::now() + BORROW_DELAY);
        }
    }

    fn report_failures(&self, report: impl Fn(&str, &Status)) {
        if !self.has_unreported.load(Ordering::Relaxed) || !self.has_unreported.swap(false, Ordering::AcqRel) {
            return;
        }
        // The listener may use the client, so no lock is held while it runs.
        let slots = lock(&self.slots).clone();
        for slot in slots {
            let Some(cause) = lock(&slot.unreported).take() else { continue };
            report(&slot.endpoint.text, &Status::unreachable(cause));
        }
    }

    /// Describes the last connection error of each endpoint.
    pub(crate) fn failures(&self) -> String {
        let failures: Vec<String> = lock(&self.slots)
            .iter()
            .map(|slot| {
                let cause = lock(&slot.failure).as_ref().map_or("no response".to_string(), |f| f.cause.clone());
                format!("{}: {cause}", slot.endpoint.text)
            })
            .collect();
        if failures.is_empty() { "no endpoints are configured".to_string() } else { failures.join("; ") }
    }

    /// Returns the errors if every endpoint has failed permanently.
    fn permanent_failures(&self) -> Option<String> {
        let permanent =
            |slot: &Arc<Slot>| lock(&slot.failure).as_ref().is_some_and(|f| f.permanent || self.config.fail_fast);
        let all = lock(&self.slots).iter().all(permanent);
        all.then(|| self.failures())
    }

    /// Starts a task for each endpoint that does not have one running.
    fn start(self: &Arc<Balancer>) {
        for slot in lock(&self.slots).iter() {
            let mut running = lock(&slot.task);
            if running.as_ref().is_none_or(AbortHandle::is_finished) {
                let mut alive = slot.alive.subscribe();
                let connecting = keep_connected(Arc::downgrade(self), Arc::downgrade(slot));
                let task = tokio::spawn(async move {
                    tokio::select! {
                        () = connecting => {}
                        _ = alive.changed() => {}
                    }
                });
                *running = Some(task.abort_handle());
            }
        }
    }

    /// Makes a connection available to requests until the returned guard is dropped.
    fn offer(self: &Arc<Balancer>, connection: &Arc<Connection>) -> Offer {
        lock(&self.ready).push(Arc::clone(connection));
        self.changes.send_modify(|count| *count += 1);
        Offer { balancer: Arc::downgrade(self), connection: Arc::clone(connection) }
    }
}

struct Offer {
    balancer: Weak<Balancer>,
    connection: Arc<Connection>,
}

/// Also runs when the runtime shuts down and drops the task.
impl Drop for Offer {
    fn drop(&mut self) {
        self.connection.drain();
        if let Some(balancer) = self.balancer.upgrade() {
            lock(&balancer.ready).retain(|c| c.id != self.connection.id);
            balancer.changes.send_modify(|count| *count += 1);
        }
    }
}

/// Connects and reconnects until the endpoint is removed.
async fn keep_connected(balancer: Weak<Balancer>, slot: Weak<Slot>) {
    let mut backoff = MIN_BACKOFF;
    loop {
        let both = slot.upgrade().zip(balancer.upgrade());
        let Some((endpoint, config)) = both.map(|(s, b)| (s.endpoint.clone(), Arc::clone(&b.config))) else { return };
        let handshake = dial(&endpoint, &config).await;
        let Some((slot, balancer)) = slot.upgrade().zip(balancer.upgrade()) else { return };
        match handshake {
            Ok(handshake) => {
                match lock(&slot.failure).take() {
                    Some(_) => info!(endpoint = endpoint.text, "endpoint is reachable again"),
                    None => debug!(endpoint = endpoint.text, "connected"),
                }
                let (connection, driver) = Connection::new(&endpoint, handshake, config);
                let offer = balancer.offer(&connection);
                // Release the strong references, so that this task does not keep the balancer alive.
                drop((slot, balancer));
                let started = Instant::now();
                // Use a separate task, so that requests in flight complete even if the endpoint is removed.
                let mut driver = tokio::spawn(driver);
                tokio::select! {
                    _ = &mut driver => {}
                    () = connection.draining() => {}
                }
                drop((offer, connection));
                if started.elapsed() > MAX_BACKOFF {
                    backoff = MIN_BACKOFF;
                    continue;
                }
            }
            Err(failure) => {
                if lock(&slot.failure).is_none() {
                    warn!(endpoint = endpoint.text, cause = failure.cause, "endpoint is unreachable");
                } else {
                    debug!(endpoint = endpoint.text, cause = failure.cause, "cannot connect");
                }
                *lock(&slot.unreported) = Some(failure.cause.clone());
                *lock(&slot.failure) = Some(failure);
                balancer.has_unreported.store(true, Ordering::Release);
                balancer.changes.send_modify(|count| *count += 1);
                drop((slot, balancer));
            }
        }
        sleep(backoff).await;
        backoff = (backoff * 2).min(MAX_BACKOFF);
    }
}
