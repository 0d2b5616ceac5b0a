//! Implements sessions, which tie locks and other keys to an automatically renewed lease.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ::bytes::Bytes;
use tokio::sync::watch;

use super::key_lock::{InFlight, KeyLocks};
use super::ledger::{Ledger, Tenure};
use crate::release::Release;
use crate::{Client, Error, Lease, LeaseId, LeaseLost};

/// An automatically renewed lease that owns locks, election candidates and other keys.
///
/// Clones share the lease. When the last clone and the last guard are dropped, the session is closed in the background.
///
/// ```
/// # cetera_testing::example! { |client|
/// use cetera_etcd::concurrency::{Mutex, Session};
/// use std::time::Duration;
///
/// let session = Session::with_ttl(&client, Duration::from_secs(10)).await?;
/// client.put("/workers/7", "ready").lease(&session).await?;
/// let lock = Mutex::new(&session, "/cron/lock/job9").lock().await?;
/// // …
/// session.close().await?;
/// # }
/// ```
#[derive(Clone)]
pub struct Session {
    inner: Arc<Inner>,
}

struct Inner {
    lease: Lease,
    key_locks: KeyLocks,
    ledger: Arc<Ledger>,
    /// Each [`InFlight`] holds a receiver.
    in_flight: watch::Sender<()>,
    is_orphaned: AtomicBool,
}

impl Session {
    /// The default TTL, which is how long a session outlives a crashed process.
    pub const DEFAULT_TTL: Duration = Duration::from_secs(60);

    /// Creates a session with a TTL of [`Session::DEFAULT_TTL`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If its future is dropped, a lease that was granted expires after its TTL.
    pub async fn new(client: &Client) -> Result<Session, Error> {
        Session::with_ttl(client, Session::DEFAULT_TTL).await
    }

    /// Creates a session with the given TTL, rounded up to whole seconds.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If its future is dropped, a lease that was granted expires after its TTL.
    pub async fn with_ttl(client: &Client, ttl: Duration) -> Result<Session, Error> {
        Ok(client.lease(ttl).await?.into())
    }

    /// Returns the client that created the session.
    pub fn client(&self) -> &Client {
        &self.inner.lease.client
    }

    /// Returns the session's lease.
    pub fn lease(&self) -> &Lease {
        &self.inner.lease
    }

    /// Waits until the session is lost and returns the reason. Its locks and keys are lost with it.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn lost(&self) -> LeaseLost {
        self.inner.lease.lost().await
    }

    /// Returns `false` if the lease was lost or its TTL has elapsed without a renewal.
    pub fn is_alive(&self) -> bool {
        self.inner.lease.is_alive()
    }

    /// Revokes the lease, which deletes the session's keys. All clones and guards see the session as lost.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. The renewals stop when its future is first polled. If it is then dropped, the
    /// keys may remain until the lease expires.
    pub async fn close(self) -> Result<(), Error> {
        let ttl = self.inner.lease.ttl();
        // Renewals have stopped, so the lease expires after one TTL anyway.
        crate::time::timeout(ttl, self.inner.lease.revoke()).await.map_err(|_| Error::DeadlineExceeded)?
    }

    /// Stops renewing the lease without revoking it, and returns its ID.
    ///
    /// The session's keys remain until the lease expires, including keys whose background release has not finished (see
    /// [`Session::settled`]). Another process can take over the lease with [`Client::keep_lease`].
    pub fn orphan(self) -> LeaseId {
        self.inner.is_orphaned.store(true, Ordering::Relaxed);
        self.inner.lease.mark_lost(LeaseLost::NotRenewed);
        self.inner.lease.id()
    }

    /// Waits for the background cleanup of dropped guards and canceled waits to finish.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn settled(&self) {
        self.inner.in_flight.closed().await;
    }

    pub(super) fn key_locks(&self) -> &KeyLocks {
        &self.inner.key_locks
    }

    /// Starts using a recipe's key. Once the result is dropped, the session deletes the key if it finds it on its
    /// lease.
    pub(super) fn tenure(&self, key: &Bytes) -> Tenure {
        self.inner.ledger.begin(&self.inner.lease, key)
    }

    /// Returns a unique name for one of the session's keys.
    pub(super) fn unique_name(&self) -> String {
        self.inner.ledger.unique_name()
    }

    /// Runs `work`, and fails if the session is lost first.
    pub(super) async fn while_alive<T>(&self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        tokio::select! {
            biased;
            _ = self.lost() => Err(Error::LeaseLost),
            done = work => match done {
                Err(Error::LeaseNotFound) => {
                    self.inner.lease.report_ended();
                    Err(Error::LeaseLost)
                }
                done => done,
            }
        }
    }

    /// Runs `work` in the background. Stops early if the session ends, because that deletes all its keys.
    ///
    /// `fallback` is sent instead if the runtime or the process ends first.
    pub(super) fn in_background<W>(&self, fallback: Option<Release>, work: impl FnOnce(InFlight) -> W)
    where
        W: Future<Output = ()> + Send + 'static,
    {
        if self.inner.is_over() {
            return;
        }
        let work = work(InFlight(self.inner.in_flight.subscribe()));
        let (mut renewals, session) = (self.inner.lease.renewals(), Arc::downgrade(&self.inner));
        let work = async move {
            let ended = async { while renewals.next().await.is_some() {} };
            tokio::select! {
                () = work => true,
                () = ended => session.upgrade().is_none_or(|s| s.is_over()),
            }
        };
        match fallback {
            Some(fallback) => fallback.spawn_with(&self.inner.lease.runtime, work),
            None => drop(self.inner.lease.runtime.spawn(work)),
        }
    }
}

impl Inner {
    /// Returns `true` if the session's keys need no cleanup.
    fn is_over(&self) -> bool {
        self.is_orphaned.load(Ordering::Relaxed) || self.lease.has_ended()
    }
}

/// Creates a session that takes ownership of the lease.
impl From<Lease> for Session {
    fn from(lease: Lease) -> Session {
        let inner = Inner {
            lease,
            key_locks: KeyLocks::default(),
            ledger: Arc::default(),
            in_flight: watch::Sender::new(()),
            is_orphaned: AtomicBool::new(false),
        };
        Session { inner: Arc::new(inner) }
    }
}

impl From<&Session> for LeaseId {
    fn from(session: &Session) -> LeaseId {
        session.inner.lease.id()
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        if !*self.is_orphaned.get_mut() {
            self.lease.revoke_in_background();
        }
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").field("lease", &self.inner.lease).finish_non_exhaustive()
    }
}
