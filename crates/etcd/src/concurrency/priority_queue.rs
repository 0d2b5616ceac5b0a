//! Implements a distributed priority queue.

use super::layout::Layout;
use super::queue::{Dequeues, Items, Order};
use crate::{Client, Compare, Error, Get, IntoBytes, KeyValue, Put, Txn};

/// A distributed queue that delivers items by priority, and in FIFO order within a priority.
///
/// Delivery is at most once, as in a [`Queue`](super::Queue). Interoperates with Go's `recipe.PriorityQueue`.
///
/// ```
/// # cetera_testing::example! { |client|
/// use cetera_etcd::concurrency::PriorityQueue;
///
/// let queue = PriorityQueue::new(&client, "/mails");
/// queue.enqueue("newsletter", 9).await?;
/// queue.enqueue("password reset", 1).await?;
/// assert_eq!(queue.dequeue().await?.value, "password reset");
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct PriorityQueue {
    items: Items,
    dequeues: Dequeues,
}

impl PriorityQueue {
    /// Creates a handle to the queue `name`.
    pub fn new(client: &Client, name: impl IntoBytes) -> PriorityQueue {
        let items = Items::new(client, name, Order::Priority);
        PriorityQueue { items, dequeues: Dequeues::default() }
    }

    /// Adds an item after all others of the same priority. Lower numbers are dequeued first.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. The item may be added even if the future is dropped.
    pub async fn enqueue(&self, item: impl IntoBytes, priority: u16) -> Result<(), Error> {
        let Items { client, directory, .. } = &self.items;
        let (item, prefix) = (item.into_bytes(), [directory, format!("{priority:05}").as_bytes()].concat());
        // Every enqueue writes this key, so if two pick the same sequence number, one of them retries.
        let counter = [b"__", &prefix[..]].concat();
        loop {
            let last = Layout::Prioritized.first(client, directory, Get::new(&prefix).last_key().keys_only());
            // A range, unlike a single key, is never served by the leasing cache.
            let enqueues = client.get(&counter).range([&counter[..], b"\0"].concat()).into_future();
            let (found, enqueues) = tokio::try_join!(last, enqueues)?;
            // A number is not used again, because a canceled dequeue may put its item back.
            let unused = enqueues.first().map_or(0, |counter| counter.version.unsigned_abs());
            let number = found.first().map_or(Ok(0), |last| number(&last.key).map(|n| n + 1))?.max(unused);
            let key = [&prefix[..], format!("/{number:016}").as_bytes()].concat();
            let txn = Txn::new()
                .when(Compare::mod_revision(&counter).lt(found.revision().min(enqueues.revision()) + 1))
                .when(Compare::missing(&key))
                .then(Put::new(&counter, ""))
                .then(Put::new(key, &item));
            if client.execute(txn).await?.succeeded {
                return Ok(());
            }
        }
    }

    /// Removes and returns the first item, waiting if the queue is empty.
    ///
    /// Transient errors are retried while waiting.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, and makes progress in a `select!` loop: the next call on this handle or a clone
    /// continues where a canceled one stopped. If none follows within a second, an item that was already removed is
    /// put back in its place, and the next call starts over. Dropping the last handle puts it back at once, even while
    /// `main` returns. If a producer in Go or from 0.1.x has taken that place, the item follows the others
    /// of its priority.
    pub async fn dequeue(&self) -> Result<KeyValue, Error> {
        self.dequeues.run(|| self.items.clone().dequeue()).await
    }

    /// Removes and returns the first item, or returns `None` if the queue is empty.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. An item that was already removed is put back in its place.
    pub async fn try_dequeue(&self) -> Result<Option<KeyValue>, Error> {
        self.items.try_dequeue(&self.dequeues).await
    }
}

/// Parses the sequence number at the end of an item's key.
fn number(key: &[u8]) -> Result<u64, Error> {
    let digits = key.rsplit(|&b| b == b'/').next().and_then(|last| std::str::from_utf8(last).ok());
    let number = digits.and_then(|digits| digits.parse::<u64>().ok()).filter(|&number| number < u64::MAX);
    number.ok_or_else(|| {
        Error::Invalid(format!("key {:?} is not a valid priority queue item", String::from_utf8_lossy(key)))
    })
}
