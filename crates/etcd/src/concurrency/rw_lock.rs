//! Implements a distributed reader-writer lock.

use super::layout::{Layout, directory};
use super::wait::unique;
use super::waiter::{Claim, Waiter};
use super::{Guard, Holder};
use crate::{Error, IntoBytes};
use ::bytes::Bytes;

/// A distributed lock that allows many readers or one writer.
///
/// Waiters are served in FIFO order, so a reader that arrives after a waiting writer waits for that writer.
/// Interoperates with Go's `recipe.RWMutex`.
///
/// ```
/// # cetera_testing::example! { |client|
/// use cetera_etcd::concurrency::RwLock;
///
/// let lock = RwLock::new(&client, "/config/lock");
/// let reading = lock.read().await?;
/// reading.unlock().await?;
/// let writing = lock.write().await?;
/// writing.unlock().await?;
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct RwLock {
    holder: Holder,
    all: Bytes,
}

impl RwLock {
    /// Creates a handle to the lock `name`.
    ///
    /// Pass `&session` to share a session, or `&client` to use a dedicated one.
    pub fn new(holder: impl Into<Holder>, name: impl IntoBytes) -> RwLock {
        RwLock { holder: holder.into(), all: directory(name) }
    }

    /// Acquires shared read access. Retries and cancellation work as in [`Mutex::lock`](super::Mutex::lock).
    pub async fn read(&self) -> Result<Guard, Error> {
        self.wait_for(self.reader()).await
    }

    /// Acquires exclusive write access. Retries and cancellation work as in [`Mutex::lock`](super::Mutex::lock).
    pub async fn write(&self) -> Result<Guard, Error> {
        self.wait_for(self.writer()).await
    }

    /// Acquires shared read access without waiting.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Locked`] if a writer holds the lock or is waiting for it.
    pub async fn try_read(&self) -> Result<Guard, Error> {
        self.try_for(self.reader()).await
    }

    /// Acquires exclusive write access without waiting.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Locked`] if the lock is held or has waiters.
    pub async fn try_write(&self) -> Result<Guard, Error> {
        self.try_for(self.writer()).await
    }

    /// Returns a claim that waits only for writers.
    fn reader(&self) -> Claim {
        Claim {
            key: self.key("read"),
            value: Bytes::new(),
            prefix: [&self.all, "write/".as_bytes()].concat().into(),
            layout: Layout::Writers,
        }
    }

    fn writer(&self) -> Claim {
        Claim { key: self.key("write"), value: Bytes::new(), prefix: self.all.clone(), layout: Layout::Lock }
    }

    fn key(&self, kind: &str) -> Bytes {
        [&self.all, kind.as_bytes(), b"/", unique().as_bytes()].concat().into()
    }

    async fn wait_for(&self, claim: Claim) -> Result<Guard, Error> {
        Ok(Guard { waiter: Waiter::wait_for(&self.holder.session().await?, claim).await? })
    }

    async fn try_for(&self, claim: Claim) -> Result<Guard, Error> {
        Ok(Guard { waiter: Waiter::try_for(&self.holder.session().await?, claim).await? })
    }
}
