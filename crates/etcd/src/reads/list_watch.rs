//! Lists a prefix and then watches it, which is enough to maintain a local copy.

use crate::stream::{Work, awaited};
use crate::time::sleep;
use crate::watch::Watcher;
use crate::{Client, Error, Event, GetResponse, IntoBytes, KeyValue};
use ::bytes::Bytes;
use futures_core::Stream;
use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tracing::debug;

/// The number of keys per page of the listing.
const PAGE_SIZE: i64 = 1000;
/// The delay before retrying a failed listing.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// An update from a [`ListWatch`].
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Change {
    /// The complete set of keys, which replaces any earlier state.
    ///
    /// This is the first item. It is sent again if events were compacted before the watch received them, or if the
    /// cluster was restored to an older state.
    All(GetResponse),
    /// A key was written.
    Put(KeyValue),
    /// A key was deleted. `mod_revision` is the revision of the delete.
    Delete(KeyValue),
}

impl Change {
    /// Returns the revision of the change or listing.
    pub fn revision(&self) -> i64 {
        match self {
            Change::All(found) => found.revision(),
            Change::Put(kv) | Change::Delete(kv) => kv.mod_revision,
        }
    }

    /// Applies the change to a local copy.
    ///
    /// This copies the keys and values out of their response, so that the map holds no memory for superseded versions.
    pub fn apply(self, copy: &mut BTreeMap<Bytes, KeyValue>) {
        match self {
            Change::All(found) => {
                *copy = found.into_iter().map(KeyValue::detached).map(|kv| (kv.key.clone(), kv)).collect();
            }
            Change::Put(kv) => {
                let kv = kv.detached();
                copy.insert(kv.key.clone(), kv);
            }
            Change::Delete(kv) => drop(copy.remove(&kv.key)),
        }
    }
}

impl From<Event> for Change {
    fn from(event: Event) -> Change {
        match event {
            Event::Put(kv) => Change::Put(kv),
            Event::Delete(kv) => Change::Delete(kv),
        }
    }
}

impl Client {
    /// Returns a stream of all keys that start with `prefix`, followed by each later change, without gaps or
    /// duplicates.
    ///
    /// The stream survives lost connections. If the events that it missed were compacted, or the cluster was restored
    /// to an older state, it lists all keys again. Read it with [`ListWatch::batch`] to see only whole transactions.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// use std::collections::BTreeMap;
    ///
    /// let mut jobs = BTreeMap::new();
    /// let mut changes = client.list_watch("/cron/jobs/");
    /// while let Some(batch) = changes.batch().await? {
    ///     batch.into_iter().for_each(|change| change.apply(&mut jobs));
    ///     println!("{} jobs at revision {}", jobs.len(), changes.revision());
    /// #   break;
    /// }
    /// # }
    /// ```
    pub fn list_watch(&self, prefix: impl IntoBytes) -> ListWatch {
        let (client, prefix) = (self.clone(), prefix.into_bytes());
        let of_listing = (client.clone(), prefix.clone());
        let listing = Work::new(async move { list(&of_listing.0, &of_listing.1).await });
        ListWatch { client, prefix, state: State::Listing(listing) }
    }
}

/// A [`Stream`] of changes, created by [`Client::list_watch`].
pub struct ListWatch {
    client: Client,
    prefix: Bytes,
    state: State,
}

enum State {
    Listing(Work<(GetResponse, Watcher)>),
    Watching(Watcher),
    Done,
}

impl ListWatch {
    /// Returns all changes of the next revision, so that a copy never shows part of a transaction.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping its future loses no items, and the stream keeps working between calls.
    pub async fn batch(&mut self) -> Result<Option<Vec<Change>>, Error> {
        let Some(first) = self.try_next().await? else { return Ok(None) };
        let (revision, mut batch) = (first.revision(), vec![first]);
        if let State::Watching(watcher) = &mut self.state {
            batch.extend(watcher.rest_of(revision).map(Change::from));
        }
        Ok(Some(batch))
    }

    /// Returns the revision up to which all changes have been delivered, or 0 while no watch is running.
    pub fn revision(&self) -> i64 {
        match &self.state {
            State::Watching(watcher) => watcher.revision(),
            State::Listing(_) | State::Done => 0,
        }
    }
}

awaited!(ListWatch, Change, "change");

impl Stream for ListWatch {
    type Item = Result<Change, Error>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            let error = match &mut self.state {
                State::Done => return Poll::Ready(None),
                State::Listing(listing) => match ready!(listing.poll(cx)) {
                    Ok((found, watcher)) => {
                        self.state = State::Watching(watcher);
                        return Poll::Ready(Some(Ok(Change::All(found))));
                    }
                    Err(error) => error,
                },
                State::Watching(watcher) => match ready!(Pin::new(watcher).poll_next(cx)) {
                    Some(Ok(event)) => return Poll::Ready(Some(Ok(event.into()))),
                    Some(Err(error)) if error.needs_reload() => {
                        debug!(%error, "reloading all keys");
                        self.state = State::Listing(Work::new(list_again(self.client.clone(), self.prefix.clone())));
                        continue;
                    }
                    Some(Err(error)) => error,
                    None => {
                        self.state = State::Done;
                        continue;
                    }
                },
            };
            self.state = State::Done;
            return Poll::Ready(Some(Err(error)));
        }
    }
}

impl fmt::Debug for ListWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListWatch").field("prefix", &self.prefix).field("revision", &self.revision()).finish()
    }
}

/// Lists the keys and starts a watch at the next revision.
pub(crate) async fn list(client: &Client, prefix: &Bytes) -> Result<(GetResponse, Watcher), Error> {
    let mut found = match in_pages(client, prefix).await {
        // A compaction or a restore removed the revision of the first page. That cannot affect a single request.
        Err(Error::Compacted { .. } | Error::FutureRevision) => client.get(prefix).prefix().await?,
        found => found?,
    };
    loop {
        match client.watch(prefix).prefix().after(&found).await {
            Ok(watcher) => return Ok((found, watcher)),
            Err(Error::Compacted { .. }) => found = client.get(prefix).prefix().await?,
            Err(error) => return Err(error),
        }
    }
}

async fn in_pages(client: &Client, prefix: &Bytes) -> Result<GetResponse, Error> {
    let mut pages = client.get(prefix).prefix().pages(PAGE_SIZE);
    let mut found = GetResponse::default();
    while let Some(page) = pages.try_next().await? {
        let mut kvs = found.kvs;
        kvs.extend(page.kvs);
        found = GetResponse { kvs, ..page };
    }
    Ok(found)
}

/// Lists the keys again, retrying transient errors indefinitely as an established watch does.
async fn list_again(client: Client, prefix: Bytes) -> Result<(GetResponse, Watcher), Error> {
    loop {
        match client.shutdown().or(list(&client, &prefix)).await? {
            Err(error) if error.is_transient() || error.reason().is_throttled() => {
                debug!(%error, "failed to reload the keys; retrying");
            }
            listed => return listed,
        }
        sleep(RETRY_DELAY).await;
    }
}
