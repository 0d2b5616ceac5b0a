//! Implements a distributed mutex.

use super::layout::{Layout, directory};
use super::waiter::{Claim, Waiter, own_key};
use super::{Holder, Session};
use crate::{Client, Compare, Error, Header, IntoBytes, LeaseLost};
use ::bytes::Bytes;
use std::time::Duration;

/// A distributed mutual exclusion lock.
///
/// Waiters acquire the lock in FIFO order. Interoperates with Go's `concurrency.Mutex`, but unlike in Go, tasks that
/// share a session also exclude each other.
///
/// ```
/// # cetera_testing::example! { |client|
/// use std::time::Duration;
/// use tokio::time::timeout;
///
/// let mutex = client.mutex("/cron/lock/job9");
/// // On a timeout, the dropped future leaves the wait queue.
/// if let Ok(locked) = timeout(Duration::from_secs(5), mutex.lock()).await {
///     let lock = locked?;
///     // …
///     lock.unlock().await?;
/// }
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Mutex {
    holder: Holder,
    prefix: Bytes,
}

impl Client {
    /// Returns a handle to the lock `name`, with a dedicated session. Use [`Mutex::new`] to share a session.
    pub fn mutex(&self, name: impl IntoBytes) -> Mutex {
        Mutex::new(self, name)
    }
}

impl Mutex {
    /// Creates a handle to the lock `name`.
    ///
    /// Pass `&session` to share a session, or `&client` to use a dedicated one.
    pub fn new(holder: impl Into<Holder>, name: impl IntoBytes) -> Mutex {
        Mutex { holder: holder.into(), prefix: directory(name) }
    }

    /// Sets the TTL of the dedicated session, which is how long the lock outlives a crashed holder.
    ///
    /// The default is [`Session::DEFAULT_TTL`]. A shared session keeps its own TTL.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// let lock = client.mutex("/locks/report").with_ttl(std::time::Duration::from_secs(10)).lock().await?;
    /// # }
    /// ```
    #[must_use]
    pub fn with_ttl(self, ttl: Duration) -> Mutex {
        Mutex { holder: self.holder.with_ttl(ttl), ..self }
    }

    /// Acquires the lock, waiting until it is available.
    ///
    /// Transient errors are retried while the session is alive.
    ///
    /// # Errors
    ///
    /// Returns [`Error::LeaseLost`] if the session is lost, or [`Error::Unreachable`] if the initial request cannot
    /// reach a server.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. Dropping its future leaves the wait queue, and the next call joins at the back.
    pub async fn lock(&self) -> Result<Guard, Error> {
        let session = self.holder.session().await?;
        Ok(Guard { waiter: Waiter::wait_for(&session, self.claim(&session)).await? })
    }

    /// Acquires the lock without waiting.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Locked`] if the lock is held or has waiters.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If its future is dropped, the lock is released in the background.
    pub async fn try_lock(&self) -> Result<Guard, Error> {
        let session = self.holder.session().await?;
        Ok(Guard { waiter: Waiter::try_for(&session, self.claim(&session)).await? })
    }

    fn claim(&self, session: &Session) -> Claim {
        Claim {
            key: own_key(&self.prefix, session),
            value: Bytes::new(),
            prefix: self.prefix.clone(),
            layout: Layout::Lock,
        }
    }
}

/// A guard that represents a held lock.
///
/// The guard does not borrow the lock, so it can be moved to another task. Dropping it releases the lock in the
/// background. Call [`Guard::unlock`] to wait for the release.
///
/// # Fencing
///
/// A process that stalls for longer than its session's TTL loses the lock without noticing. To reject its late writes,
/// add [`Guard::is_owner`] to etcd transactions, or send [`Guard::fencing_token`] to other storage systems.
///
/// ```
/// # cetera_testing::example! { |client|
/// use cetera_etcd::Put;
///
/// let lock = client.mutex("/cron/lock/job9").lock().await?;
/// let written = client.txn().when(lock.is_owner()).then(Put::new("/cron/last/job9", "done")).await?;
/// assert!(written.succeeded, "the lock was lost");
/// # }
/// ```
#[derive(Debug)]
#[must_use = "dropping the guard releases the lock"]
pub struct Guard {
    pub(super) waiter: Waiter,
}

impl Guard {
    /// Releases the lock and waits for confirmation. If the request fails, it is retried in the background.
    ///
    /// # Errors
    ///
    /// Returns [`Error::LeaseLost`] if the lock was already lost. Another client may have held it in the meantime.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the release completes in the background, but its result is lost.
    pub async fn unlock(self) -> Result<(), Error> {
        self.waiter.leave().await
    }

    /// Returns a number that increases with each holder: the creation revision of the holder's key.
    ///
    /// A storage system can fence off former holders by rejecting any token lower than the highest it has seen.
    pub fn fencing_token(&self) -> i64 {
        self.waiter.kv.create_revision
    }

    /// Returns a transaction condition that is true while this guard holds the lock.
    pub fn is_owner(&self) -> Compare {
        self.waiter.exists()
    }

    /// Waits until the session is lost or the key is deleted, and returns the reason.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn lost(&self) -> LeaseLost {
        self.waiter.lost().await
    }

    /// Returns the holder's key.
    pub fn key(&self) -> &Bytes {
        &self.waiter.kv.key
    }

    /// Returns the header of the response that granted the lock.
    pub fn header(&self) -> Header {
        self.waiter.header
    }

    /// Returns the session that holds the lock.
    pub fn session(&self) -> &Session {
        &self.waiter.session
    }
}
