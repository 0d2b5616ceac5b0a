//! Defines the guard for an item that a worker has claimed.

use ::bytes::Bytes;

use super::{CLAIMS, DELIVERIES, ITEMS, WorkQueue};
use crate::concurrency::Session;
use crate::concurrency::ownership::Ownership;
use crate::concurrency::wait::{back_off, commit_idempotent};
use crate::{Compare, Delete, Error, Get, KeyValue, LeaseLost, Txn};

/// An item that was claimed from a [`WorkQueue`].
///
/// Dropping the job returns the item to the front of the queue in the background.
#[derive(Debug)]
#[must_use = "the item is delivered again unless the job is acknowledged"]
pub struct Job {
    queue: WorkQueue,
    ownership: Ownership,
    session: Session,
    id: Bytes,
    item: KeyValue,
    deliveries: i64,
    claimed_at: i64,
}

impl Job {
    pub(super) fn new(queue: WorkQueue, session: Session, id: Bytes, item: KeyValue, deliveries: &KeyValue) -> Job {
        let (claimed_at, deliveries) = (deliveries.mod_revision, deliveries.version);
        Job { queue, ownership: Ownership::default(), session, id, item, deliveries, claimed_at }
    }

    /// Returns the item. Its key is unique and the same in every delivery, so it can serve as an idempotency key.
    pub fn item(&self) -> &KeyValue {
        &self.item
    }

    /// Returns how often the item has been claimed, including this time. Use it to set aside items that keep failing.
    ///
    /// A dequeue that was canceled or lost its connection may count too.
    pub fn deliveries(&self) -> i64 {
        self.deliveries
    }

    /// Removes the item from the queue. Once this succeeds, the item is not delivered again.
    ///
    /// Transient errors are retried while the claim's lease is alive.
    ///
    /// # Errors
    ///
    /// Returns [`Error::LeaseLost`] if the claim was lost. The item may then be delivered again.
    pub async fn ack(self) -> Result<(), Error> {
        let deletes = [ITEMS, CLAIMS, DELIVERIES].map(|kind| Delete::new(self.queue.key(kind, &self.id)));
        let txn = Txn::new().when(self.is_owner()).then_all(deletes).or_else(Get::new(&self.item.key).keys_only());
        drop(self.ownership);
        let mut in_doubt = false;
        let committing = async {
            loop {
                match commit_idempotent(&self.queue.client, &txn, &mut in_doubt).await {
                    Err(error) => back_off(error).await?,
                    response => return response,
                }
            }
        };
        let response = self.session.while_alive(committing).await?;
        // An attempt whose response was lost may have removed the item.
        if response.succeeded || (in_doubt && response.kvs().next().is_none()) {
            self.queue.reuse(self.session);
            return Ok(());
        }
        Err(Error::LeaseLost)
    }

    /// Returns the item to the front of the queue, and waits for confirmation.
    pub async fn release(self) -> Result<(), Error> {
        self.session.close().await
    }

    /// Waits until the claim is lost, after which another worker may receive the item.
    ///
    /// This method is cancel safe.
    pub async fn lost(&self) -> LeaseLost {
        self.ownership.lost(&self.session, &self.queue.key(CLAIMS, &self.id), self.claimed_at).await
    }

    /// Returns a transaction condition that is true while this job has the claim.
    pub fn is_owner(&self) -> Compare {
        Compare::lease(self.queue.key(CLAIMS, &self.id)).eq(&self.session)
    }
}
