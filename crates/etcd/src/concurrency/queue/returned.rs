//! Returns the item of a canceled dequeue to its place in the queue.
//!
//! A priority queue is ordered by key, so the item gets its key back. A FIFO queue is ordered by revision, which a
//! write cannot choose, so the item gets the key `NAME/.returned.REVISION.ID`. Consumers take those keys first, in key
//! order. To consumers in Go and from 0.1.x, they are ordinary items at the back.

use std::time::Duration;

use ::bytes::Bytes;
use tokio::runtime::Handle;

use super::{Items, Order};
use crate::concurrency::undo::Ticket;
use crate::concurrency::wait::random;
use crate::release::{Expected, Release, Request};
use crate::time::{sleep, timeout};
use crate::{Compare, Error, KeyValue, Put, Txn, prefix_end};

const RETURNED: &[u8] = b".returned.";
/// The length of `REVISION.`.
const REVISION_LEN: usize = 20;
/// The length of the sequence number that ends a key of a priority queue.
const SEQUENCE_LEN: usize = 16;
/// How long the client tries to return an item, and the delay between its attempts.
const TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(200);

impl Items {
    /// Returns the key range of the returned items that precede the item at `key`.
    pub(super) fn returned_before(&self, key: &Bytes) -> Option<(Bytes, Bytes)> {
        let start = self.returned_prefix();
        let end = if key.starts_with(&start) { key.clone() } else { prefix_end(&start) };
        matches!(self.order, Order::Arrival(_)).then_some((start, end))
    }

    fn returned_prefix(&self) -> Bytes {
        [&self.directory, RETURNED].concat().into()
    }

    /// Returns the transaction that puts an item back. `is_repeated` means that it may already have been applied.
    fn put_back(&self, item: &KeyValue, is_repeated: bool) -> Txn {
        let create = |key: &[u8]| Txn::new().when(Compare::missing(key)).then(Put::new(key, &item.value));
        match self.order {
            Order::Arrival(_) if item.key.starts_with(&self.returned_prefix()) => create(&item.key),
            Order::Arrival(_) => {
                let revision = format!("{:019}.", item.mod_revision);
                create(&[&self.returned_prefix(), revision.as_bytes(), &item.key[self.directory.len()..]].concat())
            }
            // Producers in Go and from 0.1.x reuse sequence numbers. The item then gets a much higher one.
            Order::Priority => {
                let spare = format!("1{:015}", random() % 10_u64.pow(15));
                let spare = create(&[&item.key[..item.key.len() - SEQUENCE_LEN], spare.as_bytes()].concat());
                create(&item.key)
                    .or_else(spare.when_all(is_repeated.then(|| Compare::value(&item.key).ne(&item.value))))
            }
        }
    }
}

/// An item that was removed but not yet delivered. Dropping it puts the item back.
pub(super) struct Taken {
    pub(super) items: Items,
    pub(super) item: Option<KeyValue>,
    runtime: Handle,
    ticket: Ticket,
    _expected: Expected,
}

impl Taken {
    pub(super) fn new(items: &Items, ticket: Ticket) -> Taken {
        let _expected = Expected::new(&items.client);
        Taken { items: items.clone(), item: None, runtime: Handle::current(), ticket, _expected }
    }

    /// Returns the item, with the key that its producer chose.
    pub(super) fn deliver(mut self) -> Option<KeyValue> {
        let mut item = self.item.take()?;
        let returned = item.key.strip_prefix(&self.items.returned_prefix()[..]);
        if let Some(id) = returned.and_then(|rest| rest.get(REVISION_LEN..)) {
            item.key = [&self.items.directory, id].concat().into();
        }
        Some(item)
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        let Some(item) = self.item.take() else { return };
        let (client, ticket) = (self.items.client.with_timeout(None), self.ticket.clone());
        // Repeating a put with an unknown outcome can deliver the item twice, so only a shutdown does that.
        let (put, request) = (self.items.put_back(&item, false), Request::Commit(self.items.put_back(&item, true)));
        Release { client: client.clone(), request, ttl: TIMEOUT }.spawn_with(&self.runtime, async move {
            let attempts = async {
                loop {
                    match client.execute(put.clone()).await {
                        Err(Error::Unreachable { .. } | Error::NoLeader) => {}
                        Err(error) if error.reason().is_throttled() => {}
                        done => return done,
                    }
                    sleep(RETRY_DELAY).await;
                }
            };
            if let Err(error) = timeout(TIMEOUT, attempts).await.unwrap_or(Err(Error::DeadlineExceeded)) {
                tracing::warn!(key = %item.key_str(), %error, "failed to requeue an item after a canceled dequeue");
            }
            drop(ticket);
            true
        });
    }
}
