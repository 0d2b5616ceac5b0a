//! Implements a distributed FIFO queue.

mod head;
mod returned;

use super::layout::{Layout, directory};
use super::resumable::Resumable;
use super::undo::Undos;
use super::wait::{back_off, next_batch, retry, unique};
use crate::{Client, Compare, Delete, Error, Get, IntoBytes, KeyValue, Txn};
use ::bytes::Bytes;
use head::{Head, Next};
use returned::Taken;
use std::sync::Arc;

/// A distributed multi-producer, multi-consumer FIFO queue.
///
/// Delivery is at most once: an item is lost if its consumer crashes after dequeuing it. It can also be lost if the
/// process exits, or a request times out or loses its connection, while the item is being removed or put back. Use a
/// [`WorkQueue`](super::WorkQueue) if that matters. Interoperates with Go's `recipe.Queue`.
///
/// The exception is an item that a canceled dequeue puts back while the process exits or an embedded member stops. That
/// request may be repeated, so the item can be delivered twice.
///
/// A handle and its clones read ahead, so reuse them: the first dequeue makes the server sort the whole queue.
///
/// ```
/// # cetera_testing::example! { |client|
/// use cetera_etcd::concurrency::Queue;
///
/// let queue = Queue::new(&client, "/mails");
/// queue.enqueue("to: anna").await?;
/// let mail = queue.dequeue().await?;
/// println!("{}", mail.value_str());
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Queue {
    items: Items,
    dequeues: Dequeues,
}

impl Queue {
    /// Creates a handle to the queue `name`.
    pub fn new(client: &Client, name: impl IntoBytes) -> Queue {
        let items = Items::new(client, name, Order::Arrival(Arc::default()));
        Queue { items, dequeues: Dequeues::default() }
    }

    /// Adds an item to the back of the queue.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. The item may be added even if the future is dropped.
    pub async fn enqueue(&self, item: impl IntoBytes) -> Result<(), Error> {
        let key = [&self.items.directory, unique().as_bytes()].concat();
        self.items.client.put(key, item).await.map(drop)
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
    /// `main` returns. Consumers in Go and from 0.1.x find such an item at the back of the queue.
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

pub(super) type Dequeues = Resumable<Result<KeyValue, Error>>;

/// The dequeue logic shared by both queue types.
#[derive(Clone, Debug)]
pub(super) struct Items {
    pub(super) client: Client,
    /// The prefix of the items' keys.
    pub(super) directory: Bytes,
    order: Order,
    undos: Arc<Undos>,
}

#[derive(Clone, Debug)]
pub(super) enum Order {
    Arrival(Arc<Head>),
    Priority,
}

impl Items {
    pub(super) fn new(client: &Client, name: impl IntoBytes, order: Order) -> Items {
        Items { client: client.clone(), directory: directory(name), order, undos: Arc::default() }
    }

    pub(super) async fn try_dequeue(&self, canceled: &Dequeues) -> Result<Option<KeyValue>, Error> {
        if let Some(item) = canceled.take_ready().await {
            return item.map(Some);
        }
        while let Next::Item(item) = self.next().await? {
            if let Some(item) = self.take(item).await? {
                return Ok(Some(item));
            }
        }
        Ok(None)
    }

    pub(super) async fn dequeue(self) -> Result<KeyValue, Error> {
        let mut next = self.next().await?;
        loop {
            match next {
                Next::Item(item) => {
                    if let Some(item) = self.take(item).await? {
                        return Ok(item);
                    }
                }
                Next::EmptyAt(revision) => {
                    if let Err(error) = self.arrival(revision).await {
                        back_off(error).await?;
                    }
                }
            }
            next = self.client.shutdown().or(retry(|| self.next())).await??;
        }
    }

    async fn next(&self) -> Result<Next, Error> {
        let Items { client, directory, order, undos } = self;
        undos.finished().await;
        if let Order::Arrival(head) = order {
            return head.next(client, directory).await;
        }
        let digits = Get::new([directory, &b"0"[..]].concat()).range([directory, &b":"[..]].concat());
        let mut found = Layout::Prioritized.first(client, directory, digits.keys_only()).await?;
        Ok(found.kvs.pop().map_or(Next::EmptyAt(found.revision()), Next::Item))
    }

    /// Waits until an item may have been added after `revision`.
    async fn arrival(&self, revision: i64) -> Result<(), Error> {
        let puts = self.client.watch(&self.directory).prefix().only_puts().from_revision(revision + 1);
        next_batch(&mut puts.monitored().await?).await.map(drop)
    }

    /// Removes an item, or a returned one that precedes it. Returns `None` if another consumer was faster.
    async fn take(&self, mut item: KeyValue) -> Result<Option<KeyValue>, Error> {
        loop {
            let mut delete = Txn::new().when(Compare::mod_revision(&item.key).eq(item.mod_revision));
            if let Some((start, end)) = self.returned_before(&item.key) {
                let first = Get::new(&start).range(&end).keys_only().limit(1);
                delete = delete.when(Compare::missing(start).range(end)).or_else(first);
            }
            let delete = delete.then(Delete::new(&item.key).prev_kv());
            let (_caller, ticket) = self.undos.begin();
            let mut taken = Taken::new(self, ticket);
            // Use a separate task, so that the outcome is observed even if the caller drops this future.
            let taking = tokio::spawn(async move {
                let response = taken.items.client.execute(delete).await?;
                let response = response.responses.first();
                taken.item = response.and_then(|deleted| deleted.as_delete()?.previous.first()).cloned();
                Ok::<_, Error>((taken, response.and_then(|returned| returned.as_get()?.first()).cloned()))
            });
            match taking.await.map_err(|_| Error::Canceled)?? {
                (_, Some(returned)) => item = returned,
                (taken, None) => return Ok(taken.deliver()),
            }
        }
    }
}
