//! Implements a work queue with acknowledgments.
//!
//! | Key | Content |
//! | --- | --- |
//! | `NAME/.items/ID` | The item, until it is acknowledged |
//! | `NAME/.claims/ID` | A token for one delivery, on its worker's lease; or empty, on the lease of a retry delay. |
//! | `NAME/.deliveries/ID` | Every claim writes it. Its version, minus its value if any, counts the deliveries. |
//! | `NAME/.idle/PLACE` | Empty. It is attached to the lease of a waiting worker. |
//!
//! An ID starts with the revision that its producer read, so keys sort in arrival order regardless of clocks. A lease
//! holds one claim at a time, so revoking it undoes a claim even if that request is still in flight.
//!
//! Only the claims provide exclusion. Workers from version 0.1.0 ignore the idle keys and write no value for the
//! deliveries, so they can share a queue. Workers from 0.1.x neither write nor read tokens.

mod backlog;
mod claim;
mod dequeue;
mod job;
mod line;
mod run;
mod search;

use std::sync::Arc;
use std::time::Duration;

pub(super) use backlog::CLAIMS;
use backlog::{Backlog, ITEMS};
use dequeue::Dequeue;
pub use job::Job;
pub use run::Run;

use super::layout::directory;
use super::resumable::Resumable;
use super::wait::random;
use crate::{Client, Error, IntoBytes};

/// A distributed queue that delivers each item at least once.
///
/// An item stays in the queue until a worker [acknowledges](Job::ack) it. If the worker drops the job or dies, the item
/// is delivered again, so processing should be idempotent. A single worker receives items in FIFO order; competing
/// workers may reorder nearby items. Idle workers take turns, so a job costs a few writes however many are waiting.
///
/// To bound the backlog on Cetera, set a limit on the prefix `NAME/.items/`. A limit on `NAME/` would also reject the
/// claims, and stop the workers.
///
/// [`WorkQueue::run`] is a complete worker, with retries and graceful shutdown. [`WorkQueue::dequeue`] returns one job.
///
/// Reuse a handle or its clones. A dequeue then reads only the head of the queue. The server counts the items that are
/// in progress or wait for a retry, but does not send them. The handle locates the head again after every 512 items,
/// which makes etcd count the backlog.
///
/// If you delete the key `NAME/.items/ID` yourself, also delete `NAME/.claims/ID`. Until it expires, a claim without an
/// item can delay one other item.
///
/// ```
/// # cetera_testing::example! { |client|
/// let queue = client.work_queue("/mail");
/// queue.enqueue("welcome message").await?;
///
/// let job = queue.dequeue().await?;
/// println!("sending {}", job.item().value_str());
/// job.ack().await?;
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct WorkQueue {
    backlog: Arc<Backlog>,
    dequeues: Resumable<Result<Job, Error>>,
}

impl Client {
    /// Returns a handle to the work queue `name`.
    pub fn work_queue(&self, name: impl IntoBytes) -> WorkQueue {
        WorkQueue::new(self, name)
    }
}

impl WorkQueue {
    /// The default time after which a dead worker's item is delivered again.
    pub const DEFAULT_TTL: Duration = Duration::from_secs(10);

    /// Creates a handle to the work queue `name`.
    pub fn new(client: &Client, name: impl IntoBytes) -> WorkQueue {
        WorkQueue { backlog: Backlog::new(client, directory(name), Self::DEFAULT_TTL), dequeues: Resumable::default() }
    }

    /// Sets how long this worker's jobs stay claimed after it dies. A live worker can keep a job for any time.
    pub fn with_ttl(self, ttl: Duration) -> WorkQueue {
        let Backlog { client, directory, .. } = &*self.backlog;
        WorkQueue { backlog: Backlog::new(client, directory.clone(), ttl), dequeues: Resumable::default() }
    }

    /// Adds an item to the back of the queue.
    ///
    /// # Errors
    ///
    /// After a [transient](Error::is_transient) error, the item may have been added.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. The item may be added even if the future is dropped.
    pub async fn enqueue(&self, item: impl IntoBytes) -> Result<(), Error> {
        let backlog = &self.backlog;
        // A range, unlike a single key, is never served by the leasing cache.
        let empty = backlog.client.get(backlog.key(ITEMS, b"")).range(backlog.key(ITEMS, b"\0"));
        let id = format!("{:019}-{:016x}", empty.await?.revision(), random());
        backlog.client.put(backlog.key(ITEMS, id.as_bytes()), item).await.map(drop)
    }

    /// Claims the first available item, waiting if there is none.
    ///
    /// Transient errors are retried indefinitely, so a worker survives an outage. A claim is a write, so this method
    /// also waits, and logs a warning, while the storage quota or a limit rejects it.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, and makes progress in a `select!` loop: the next call on this handle or a clone
    /// continues where a canceled one stopped. If none follows within a second, an item that was already claimed
    /// returns to its place, and the next call starts over. That does not count as a delivery, unless the process exits
    /// first. Create the handle outside the loop.
    pub async fn dequeue(&self) -> Result<Job, Error> {
        self.dequeues.run(|| Dequeue::new(&self.backlog).next()).await
    }

    /// Claims the first available item, or returns `None` if there is none.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. An item that was already claimed returns to its place, and that does not count as a
    /// delivery.
    pub async fn try_dequeue(&self) -> Result<Option<Job>, Error> {
        match self.dequeues.take_ready().await {
            Some(job) => job.map(Some),
            None => Dequeue::new(&self.backlog).try_next().await,
        }
    }

    /// Returns the number of unacknowledged items, including those that workers have claimed.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn backlog(&self) -> Result<i64, Error> {
        Ok(self.backlog.client.get(self.backlog.key(ITEMS, b"")).prefix().count_only().await?.count)
    }
}
