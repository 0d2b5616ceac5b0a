//! Bounds the memory of the requests and responses that are being relayed.
//!
//! A large response needs a [`Charge`]. While requests wait for one, the proxy ends the RPCs whose clients hold a
//! charge but have stopped reading.
//!
//! Requests and unsent data are only counted. While their totals are used up, the proxy rejects the RPCs of the
//! connections that hold them, and closes those that read nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cetera_etcd::Code;
use cetera_etcd::raw::Status;
use cetera_proto::cause::RESPONSE_TOO_LARGE;
use tokio::sync::{Mutex, Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

use super::ledger::Account;

/// The flow control window of a stream to a member, which is the most that a member sends ahead of a slow client.
pub(super) const WINDOW_BYTES: u32 = 512 << 10;
/// How long a request waits for a charge. It spans several evictions of stalled clients.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// The memory limit that the default sizes fit, with room for copies and the allocator.
const DEFAULTS_FIT_BYTES: usize = 1 << 30;

/// Reduces a default size in proportion to a memory limit.
pub(super) fn scaled(default: usize, memory_bytes: usize) -> usize {
    (default as u64 * memory_bytes.min(DEFAULTS_FIT_BYTES) as u64).div_ceil(DEFAULTS_FIT_BYTES as u64) as usize
}

/// Limits on the memory for requests and responses.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The total for large responses. Each counts with its size, up to one flow control window.
    pub relayed_bytes: u32,
    /// The part of `relayed_bytes` that one client connection may use.
    pub connection_bytes: u32,
    /// The total for responses to writes that wait for their share of `relayed_bytes`.
    pub waiting_bytes: u32,
    /// The total for responses that are buffered to remove the namespace. A larger response is buffered alone.
    pub buffered_bytes: u32,
    /// How long a client may read nothing before its RPC is ended, if others need the memory.
    pub stall_timeout: Duration,
    /// The number of evicted RPCs whose last data, up to 128 KiB each, may wait for the client. HTTP/2 cannot take that
    /// data back, so further evictions close the client's connection.
    pub evicted_rpcs: u32,
    /// The total for open RPCs and their requests.
    pub request_bytes: usize,
    /// The total for data that waits for clients to read it.
    pub unsent_bytes: usize,
    /// The largest response that is buffered to remove the namespace.
    pub buffered_response_bytes: usize,
}

impl Limits {
    /// Returns the limits for a process that may use `memory_bytes`.
    pub fn within(memory_bytes: usize) -> Limits {
        let (defaults, scale) = (Limits::default(), |default: u32| scaled(default as usize, memory_bytes) as u32);
        Limits {
            relayed_bytes: scale(defaults.relayed_bytes),
            connection_bytes: scale(defaults.connection_bytes),
            waiting_bytes: scale(defaults.waiting_bytes),
            buffered_bytes: scale(defaults.buffered_bytes),
            stall_timeout: defaults.stall_timeout,
            evicted_rpcs: scale(defaults.evicted_rpcs),
            request_bytes: memory_bytes / 8,
            unsent_bytes: memory_bytes / 8,
            buffered_response_bytes: memory_bytes / 8,
        }
    }
}

impl Default for Limits {
    /// Allows 256 responses of any size at a time, and 64 per connection.
    fn default() -> Limits {
        Limits {
            relayed_bytes: 256 * WINDOW_BYTES,
            connection_bytes: 64 * WINDOW_BYTES,
            waiting_bytes: 128 * WINDOW_BYTES,
            buffered_bytes: 64 << 20,
            stall_timeout: Duration::from_secs(5),
            evicted_rpcs: 256,
            request_bytes: usize::MAX,
            unsent_bytes: DEFAULTS_FIT_BYTES / 8,
            buffered_response_bytes: usize::MAX,
        }
    }
}

/// The memory that one client connection draws on.
pub(super) struct Admission {
    pub(super) stall_timeout: Duration,
    pub(super) requests: Arc<Account>,
    pub(super) unsent: Arc<Account>,
    buffered_response_bytes: usize,
    connection: Arc<Budget>,
    /// Held while waiting for `relayed`, so that connections take turns.
    turn: Mutex<()>,
    must_close: Notify,
    evicted: Arc<Budget>,
    relayed: Arc<Budget>,
    waiting: Arc<Budget>,
    buffered: Arc<Budget>,
}

/// Reserved memory, which is released on drop.
pub(super) struct Charge(Vec<Grant>);

impl Admission {
    pub(super) fn new(limits: &Limits) -> Admission {
        Admission {
            stall_timeout: limits.stall_timeout,
            requests: Account::new(limits.request_bytes),
            unsent: Account::new(limits.unsent_bytes),
            buffered_response_bytes: limits.buffered_response_bytes,
            connection: Budget::new(limits.connection_bytes),
            turn: Mutex::new(()),
            must_close: Notify::new(),
            evicted: Budget::new(limits.evicted_rpcs),
            relayed: Budget::new(limits.relayed_bytes),
            waiting: Budget::new(limits.waiting_bytes),
            buffered: Budget::new(limits.buffered_bytes),
        }
    }

    /// Returns the admission for another connection, which shares the totals with this one.
    pub(super) fn for_connection(&self) -> Admission {
        Admission {
            stall_timeout: self.stall_timeout,
            requests: self.requests.for_connection(),
            unsent: self.unsent.for_connection(),
            buffered_response_bytes: self.buffered_response_bytes,
            connection: Budget::new(self.connection.capacity),
            turn: Mutex::new(()),
            must_close: Notify::new(),
            evicted: Arc::clone(&self.evicted),
            relayed: Arc::clone(&self.relayed),
            waiting: Arc::clone(&self.waiting),
            buffered: Arc::clone(&self.buffered),
        }
    }

    /// Accounts for an evicted RPC until its stream has `closed`, or closes the connection if there are too many.
    pub(super) async fn linger(&self, closed: impl Future<Output = ()>) {
        match self.evicted.try_take(1) {
            Some(_grant) => closed.await,
            None => self.must_close.notify_one(),
        }
    }

    /// Waits until the connection must be closed to free its memory.
    pub(super) async fn must_close(&self) {
        loop {
            let before = self.unsent.progress_under_pressure();
            tokio::select! {
                () = self.must_close.notified() => return,
                () = sleep(self.stall_timeout) => {}
            }
            if before.is_some() && before == self.unsent.progress_under_pressure() {
                return;
            }
        }
    }

    /// Admits a response of `len` bytes if there is room now.
    pub(super) fn try_admit(&self, len: usize) -> Option<Charge> {
        Some(Charge(vec![self.connection.try_take(cost(len))?, self.relayed.try_take(cost(len))?]))
    }

    /// Waits for room for a response of any size, which has not been requested yet.
    pub(super) async fn admit(&self) -> Result<Charge, Status> {
        self.wait(cost(usize::MAX)).await
    }

    /// Waits for room for a response of `len` bytes that is already arriving, and so uses memory while it waits.
    pub(super) async fn admit_arriving(&self, len: usize) -> Result<Charge, Status> {
        let _waiting = self.waiting.try_take(cost(len)).ok_or_else(overloaded)?;
        self.wait(cost(len)).await
    }

    /// Waits for room to buffer `len` bytes.
    pub(super) async fn admit_buffer(&self, len: usize) -> Result<Charge, Status> {
        if len > self.buffered_response_bytes {
            let text = format!(
                "{RESPONSE_TOO_LARGE} ({len} vs. {}); raise the proxy's --memory-limit",
                self.buffered_response_bytes
            );
            return Err(Status::new(Code::ResourceExhausted, text));
        }
        Ok(Charge(vec![self.buffered.take(len).await?]))
    }

    async fn wait(&self, bytes: usize) -> Result<Charge, Status> {
        let both = async {
            let own = self.connection.take(bytes).await?;
            let _turn = self.turn.lock().await;
            Ok(Charge(vec![own, self.relayed.take(bytes).await?]))
        };
        timeout(WAIT_MAX, both).await.map_err(|_| overloaded())?
    }
}

impl Charge {
    /// Returns whether another request is waiting for this memory.
    pub(super) fn is_wanted(&self) -> bool {
        self.0.iter().any(|grant| grant.budget.waiters.load(Ordering::Relaxed) > 0)
    }
}

fn cost(len: usize) -> usize {
    len.min(WINDOW_BYTES as usize)
}

pub(super) fn exhausted() -> Status {
    Status::new(Code::Unavailable, "grpc-proxy: too many requests or unread responses for its memory; retry later")
}

fn overloaded() -> Status {
    Status::new(Code::Unavailable, "grpc-proxy: too many large responses in flight; retry later")
}

/// An amount, usually of bytes, that is handed out in request order.
struct Budget {
    capacity: u32,
    free: Arc<Semaphore>,
    waiters: AtomicUsize,
}

struct Grant {
    budget: Arc<Budget>,
    _permit: OwnedSemaphorePermit,
}

impl Budget {
    fn new(capacity: u32) -> Arc<Budget> {
        Arc::new(Budget { capacity, free: Arc::new(Semaphore::new(capacity as usize)), waiters: AtomicUsize::new(0) })
    }

    fn permits(&self, bytes: usize) -> u32 {
        u32::try_from(bytes).unwrap_or(u32::MAX).min(self.capacity)
    }

    fn try_take(self: &Arc<Budget>, bytes: usize) -> Option<Grant> {
        let permit = Arc::clone(&self.free).try_acquire_many_owned(self.permits(bytes)).ok()?;
        Some(Grant { budget: Arc::clone(self), _permit: permit })
    }

    async fn take(self: &Arc<Budget>, bytes: usize) -> Result<Grant, Status> {
        if let Some(grant) = self.try_take(bytes) {
            return Ok(grant);
        }
        self.waiters.fetch_add(1, Ordering::Relaxed);
        let _waiter = Waiter(self);
        match timeout(WAIT_MAX, Arc::clone(&self.free).acquire_many_owned(self.permits(bytes))).await {
            Ok(Ok(permit)) => Ok(Grant { budget: Arc::clone(self), _permit: permit }),
            _ => Err(overloaded()),
        }
    }
}

struct Waiter<'a>(&'a Budget);

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.waiters.fetch_sub(1, Ordering::Relaxed);
    }
}
