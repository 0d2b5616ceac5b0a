//! Implements a barrier that blocks waiters until it is released.

use super::wait::{back_off, commit_without_failover, deletion, read, unique};
use crate::{Client, Compare, Error, Get, IntoBytes, LeaseId, Put, Txn};
use ::bytes::Bytes;

/// A barrier that blocks waiters until it is released.
///
/// Interoperates with Go's `recipe.Barrier`.
///
/// ```
/// # cetera_testing::example! { |client|
/// use cetera_etcd::concurrency::Barrier;
///
/// let barrier = Barrier::new(&client, "/deploy/migrating");
/// barrier.hold().await?;
/// // Elsewhere, `barrier.wait().await?` blocks until this call:
/// barrier.release().await?;
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Barrier {
    client: Client,
    key: Bytes,
}

impl Barrier {
    /// Creates a handle to the barrier at `key`. The barrier is held while the key exists.
    pub fn new(client: &Client, key: impl IntoBytes) -> Barrier {
        Barrier { client: client.clone(), key: key.into_bytes() }
    }

    /// Holds the barrier until it is released, even if this process exits.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Locked`] if the barrier is already held.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe, like every [write](crate#cancel-safety).
    pub async fn hold(&self) -> Result<(), Error> {
        self.hold_with(LeaseId::default()).await
    }

    /// Holds the barrier until it is released or `lease` expires. Pass a `&Session`, a `&Lease` or a lease ID.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Locked`] if the barrier is already held.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe, like every [write](crate#cancel-safety).
    pub async fn hold_with(&self, lease: impl Into<LeaseId>) -> Result<(), Error> {
        // The unique value identifies this request's write if a response is lost.
        let own = Bytes::from(unique());
        let put = Put::new(&self.key, &own).lease(lease);
        let txn = Txn::new().when(Compare::missing(&self.key)).then(put).or_else(Get::new(&self.key));
        let response = commit_without_failover(&self.client, &txn, &mut false).await?;
        let is_up = response.succeeded || response.kvs().any(|kv| kv.value == own);
        if is_up { Ok(()) } else { Err(Error::Locked) }
    }

    /// Releases the barrier, regardless of which client holds it.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe, like every [write](crate#cancel-safety).
    pub async fn release(&self) -> Result<(), Error> {
        self.client.delete(&self.key).await.map(drop)
    }

    /// Waits until the barrier is released, retrying transient errors. Returns immediately if it is not held.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, but each call starts over: it misses an earlier release if the barrier is held
    /// again. In a `select!` loop, [pin its future](crate#cancel-safety).
    pub async fn wait(&self) -> Result<(), Error> {
        let get = Get::new(&self.key).keys_only();
        let mut found = self.client.execute(get.clone()).await?;
        // A key that was created later proves a release, even though the barrier is held again.
        let started = found.revision();
        while found.iter().any(|kv| kv.create_revision <= started) {
            if let Err(error) = deletion(&self.client, &self.key, found.revision()).await {
                back_off(error).await?;
            }
            found = read(&self.client, &get).await?;
        }
        Ok(())
    }
}
