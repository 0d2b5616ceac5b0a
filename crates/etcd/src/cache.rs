//! Keeps the keys under a prefix in memory, using one watch for any number of readers.

use crate::client::Shutdown;
use crate::reads::list_watch::{Change, list};
use crate::stream::{Source, SourceStream, awaited};
use crate::time::{sleep, timeout};
use crate::watch::Progress;
use crate::{Client, Code, Error, Event, GetResponse, Header, IntoBytes, KeyValue, Watcher, prefix_end};
use ::bytes::Bytes;
use futures_core::Stream;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::{fmt, vec};
use tokio::sync::watch;
use tracing::{debug, info, warn};

/// The number of events retained for slow subscribers (Go's `HistoryWindowSize`).
const MAX_HISTORY: usize = 2048;
/// The total size of their keys and values. This leaves room for several of the largest transactions.
const MAX_HISTORY_BYTES: usize = 8 << 20;
/// The delay before reloading the keys after an error.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How often `wait_for` requests a progress notification (Go's `ProgressRequestInterval`).
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

impl Client {
    /// Loads all keys that start with `prefix` into memory and keeps them up to date.
    ///
    /// The cache is fully loaded when this method returns. Reading from it sends no requests.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// let jobs = client.cache("/cron/jobs/").await?;
    /// if let Some(job) = jobs.get("/cron/jobs/job7") {
    ///     println!("{}", job.value_str());
    /// }
    ///
    /// // The cache lags slightly behind writes. To read your own write, wait for its revision:
    /// let written = client.put("/cron/jobs/job8", "123123").await?;
    /// jobs.wait_for(written.revision()).await?;
    /// assert!(jobs.get("/cron/jobs/job8").is_some());
    /// # }
    /// ```
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](crate#cancel-safety).
    pub async fn cache(&self, prefix: impl IntoBytes) -> Result<Cache, Error> {
        let prefix = prefix.into_bytes();
        // On a shared stream, any watch that waits for a future revision would suppress progress notifications.
        let client = self.with_own_streams();
        self.start_sync();
        let (found, watcher) = list(&client, &prefix).await?;
        let state = Arc::new(watch::Sender::new(State::new(found, &watcher, 0)));
        let alive = watch::Sender::new(());
        let mut ended = alive.subscribe();
        let following = follow(client.with_timeout(None), prefix.clone(), watcher, Arc::clone(&state));
        let task = Task(Some(Arc::clone(&state)));
        tokio::spawn(async move {
            tokio::select! {
                () = following => {}
                _ = ended.changed() => task.finish(),
            }
        });
        Ok(Cache { client: self.clone(), prefix, state, _alive: Arc::new(alive) })
    }
}

/// An in-memory copy of a key prefix, created by [`Client::cache`].
///
/// Clones share the same data. While the cluster is unreachable, the cache serves the last known values, and
/// [`Cache::is_stale`] returns `true`. If the cluster is restored to an older state, the cache reloads.
///
/// The updates run on the runtime that created the cache. If that shuts down, the cache stays stale, and its waits and
/// streams fail.
#[derive(Clone)]
pub struct Cache {
    client: Client,
    prefix: Bytes,
    state: Arc<watch::Sender<State>>,
    _alive: Arc<watch::Sender<()>>,
}

struct State {
    kvs: BTreeMap<Bytes, KeyValue>,
    /// The revision that the watch has reached.
    revision: i64,
    /// A revision at which a read found `kvs` to be current. It can be ahead of the watch.
    confirmed: i64,
    /// Recent events, oldest first.
    history: VecDeque<Event>,
    history_bytes: usize,
    /// The first revision for which `history` is complete.
    history_from: i64,
    progress: Progress,
    /// How often the keys have been reloaded. Revisions from different loads may not be comparable.
    reloads: u64,
    /// The error that currently prevents updates.
    failure: Option<Error>,
    /// Whether `failure` is final.
    is_abandoned: bool,
}

/// Fails the cache's readers if the runtime drops its task, so that they do not hang.
struct Task(Option<Arc<watch::Sender<State>>>);

impl Task {
    fn finish(mut self) {
        self.0 = None;
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        let Some(state) = &self.0 else { return };
        let message = "the runtime of this cache has shut down; create a new cache".to_owned();
        let error = Error::Status { code: Code::FailedPrecondition, message };
        state.send_modify(|state| (state.failure, state.is_abandoned) = (Some(error), true));
    }
}

impl Cache {
    /// Returns the cached entry for `key`, which must include the cache's prefix.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<KeyValue> {
        self.state.borrow().kvs.get(key.as_ref()).cloned()
    }

    /// Returns the cached keys that start with `prefix`, all from the same revision.
    pub fn prefix(&self, prefix: impl IntoBytes) -> GetResponse {
        self.state.borrow().with_prefix(&prefix.into_bytes())
    }

    /// Returns the revision that the cache reflects.
    pub fn revision(&self) -> i64 {
        self.state.borrow().current()
    }

    /// Returns `true` while the cache is not receiving updates: it is disconnected or reloading, or its member has
    /// no leader or needs more than half a second to respond. The last two conditions take up to four seconds to
    /// detect.
    ///
    /// A cache that is not stale still lags slightly behind writes; see [`Cache::catch_up`].
    pub fn is_stale(&self) -> bool {
        self.state.borrow().progress.queue.connection().is_none_or(|connection| connection.health.is_stalled())
    }

    /// Waits until the cache has reached `revision`.
    ///
    /// # Errors
    ///
    /// Returns the error that currently prevents updates, if any. The cache keeps retrying in the background.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn wait_for(&self, revision: i64) -> Result<(), Error> {
        // During an outage, the cache cannot rule out a restore, and serves what it has.
        let is_offline = || self.client.core.balancer.connections().iter().all(|c| c.health.is_stalled());
        while !((self.revision() >= revision && is_offline()) || self.reaches(revision).await?) {}
        Ok(())
    }

    /// Waits until the cache contains every write that completed before this call.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](crate#cancel-safety).
    pub async fn catch_up(&self) -> Result<(), Error> {
        loop {
            let (cached, reloads, progress) = {
                let state = self.state.borrow();
                (state.current(), state.reloads, state.progress.clone())
            };
            let current = self.client.get(&self.prefix).prefix().count_only().await?.revision();
            if current < cached {
                // A proxy can keep the watch stream open across a restore.
                progress.queue.end(Err(Error::RolledBack.into()));
            }
            while self.state.borrow().reloads == reloads {
                if self.reaches(current).await? {
                    return Ok(());
                }
            }
        }
    }

    /// Waits briefly for the cache to reach `revision`, and returns whether it did.
    async fn reaches(&self, revision: i64) -> Result<bool, Error> {
        // Until the watch has resumed, the cached revision may belong to the history before a restore.
        let is_reached = |state: &State| state.current() >= revision && state.progress.queue.connection().is_some();
        let mut state = self.state.subscribe();
        if !is_reached(&state.borrow()) {
            // An idle watch only advances its revision when the client requests progress.
            state.borrow().progress.request();
        }
        if let Ok(Ok(state)) =
            timeout(PROGRESS_INTERVAL, state.wait_for(|state| is_reached(state) || state.failure.is_some())).await
        {
            return state.failure.clone().map_or(Ok(true), Err);
        }
        let connection = state.borrow().progress.queue.connection();
        if connection.is_some_and(|connection| self.client.is_proxy(&connection) == Some(true)) {
            self.confirm(revision).await;
        }
        Ok(false)
    }

    /// Advances to `revision` if the keys are the same there, because etcd's proxy ignores progress requests.
    async fn confirm(&self, revision: i64) {
        let version = |state: &State| (state.current(), state.reloads);
        let before @ (cached, _) = version(&self.state.borrow());
        let newer = self.client.get(&self.prefix).prefix().min_mod_revision(cached + 1).keys_only().limit(1);
        let found = match newer.clone().revision(revision).await {
            Err(Error::Compacted { .. }) => newer.await.map(|found| (found.revision(), found)),
            found => found.map(|found| (revision, found)),
        };
        let Ok((revision, found)) = found else { return };
        self.state.send_modify(|state| {
            if version(state) == before && found.kvs.is_empty() && found.count == state.kvs.len() as i64 {
                state.confirmed = state.confirmed.max(revision);
            }
        });
    }

    /// Returns a stream of all keys that start with `prefix`, followed by each change.
    ///
    /// This works like [`Client::list_watch`] but is served from memory. A subscriber that falls behind by more than
    /// 2,048 events or 8 MiB receives all keys again.
    pub fn list_watch(&self, prefix: impl IntoBytes) -> CacheWatch {
        self.watch_from(prefix, 0)
    }

    /// Returns a stream of changes starting at `revision`.
    ///
    /// If `revision` is 0 or older than the retained history, the stream starts with all keys.
    pub fn watch_from(&self, prefix: impl IntoBytes, revision: i64) -> CacheWatch {
        let (state, reloads) = (self.state.subscribe(), self.state.borrow().reloads);
        let subscriber = Subscriber {
            state,
            prefix: prefix.into_bytes(),
            next: revision,
            reloads,
            shutdown: self.client.shutdown(),
        };
        CacheWatch { source: SourceStream::Idle(subscriber), changes: Vec::new().into_iter() }
    }
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cache").field("prefix", &self.prefix).field("revision", &self.revision()).finish()
    }
}

/// Applies watch events to the cache, and reloads it whenever the watch fails.
async fn follow(client: Client, prefix: Bytes, first: Watcher, state: Arc<watch::Sender<State>>) {
    let mut watcher = first;
    loop {
        let error = loop {
            match watcher.batch().await {
                Ok(Some(events)) => state.send_modify(|state| state.apply(events, watcher.revision())),
                Ok(None) => break Error::WatchCanceled,
                Err(error) => break error,
            }
        };
        warn!(?prefix, %error, "cache is stale; reloading it");
        if !error.needs_reload() {
            state.send_modify(|state| state.failure = Some(error));
            sleep(RETRY_DELAY).await;
        }
        watcher = loop {
            match list(&client, &prefix).await {
                Ok((found, watcher)) => {
                    info!(?prefix, revision = found.revision(), "cache reloaded");
                    let reloads = state.borrow().reloads + 1;
                    state.send_replace(State::new(found, &watcher, reloads));
                    break watcher;
                }
                Err(error) => {
                    debug!(%error, "failed to reload the keys; retrying");
                    state.send_modify(|state| state.failure = Some(error));
                }
            }
            sleep(RETRY_DELAY).await;
        };
    }
}

impl State {
    fn new(found: GetResponse, watcher: &Watcher, reloads: u64) -> State {
        let revision = found.revision();
        let mut kvs = BTreeMap::new();
        Change::All(found).apply(&mut kvs);
        let (history, history_from) = (VecDeque::new(), revision + 1);
        State {
            kvs,
            revision,
            confirmed: 0,
            history,
            history_bytes: 0,
            history_from,
            progress: watcher.progress(),
            reloads,
            failure: None,
            is_abandoned: false,
        }
    }

    /// Returns the revision that `kvs` reflects.
    fn current(&self) -> i64 {
        self.revision.max(self.confirmed)
    }

    fn apply(&mut self, events: Vec<Event>, revision: i64) {
        let size = |event: &Event| event.kv().key.len() + event.kv().value.len();
        for event in events {
            // The history and the keys share this copy.
            let event = match event {
                Event::Put(kv) => Event::Put(kv.detached()),
                Event::Delete(kv) => Event::Delete(kv.detached()),
            };
            match &event {
                _ if event.revision() <= self.confirmed => {}
                Event::Put(kv) => drop(self.kvs.insert(kv.key.clone(), kv.clone())),
                Event::Delete(kv) => drop(self.kvs.remove(&kv.key)),
            }
            self.history_bytes += size(&event);
            self.history.push_back(event);
        }
        while (self.history.len() > MAX_HISTORY || self.history_bytes > MAX_HISTORY_BYTES)
            && let Some(oldest) = self.history.pop_front()
        {
            self.history_bytes -= size(&oldest);
            self.history_from = oldest.revision() + 1;
        }
        self.history.shrink_to(2 * MAX_HISTORY);
        self.revision = self.revision.max(revision);
    }

    fn with_prefix(&self, prefix: &Bytes) -> GetResponse {
        let end = match prefix_end(prefix) {
            end if end == "\0" => Bound::Unbounded,
            end => Bound::Excluded(end),
        };
        let kvs: Vec<KeyValue> =
            self.kvs.range((Bound::Included(prefix.clone()), end)).map(|(_, kv)| kv.clone()).collect();
        let header = Header { revision: self.current(), ..Header::default() };
        GetResponse { header, count: kvs.len() as i64, kvs, more: false }
    }
}

/// A [`Stream`] of changes to a cache, created by [`Cache::list_watch`].
///
/// The stream ends when the last clone of the cache is dropped.
pub struct CacheWatch {
    source: SourceStream<Subscriber>,
    changes: vec::IntoIter<Change>,
}

impl CacheWatch {
    /// Returns all changes of the next revision, so that a copy never shows part of a transaction.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping its future loses no items, and the stream keeps working between calls.
    pub async fn batch(&mut self) -> Result<Option<Vec<Change>>, Error> {
        let Some(first) = self.try_next().await? else { return Ok(None) };
        let rest = self.changes.as_slice().partition_point(|change| change.revision() == first.revision());
        Ok(Some(std::iter::once(first).chain(self.changes.by_ref().take(rest)).collect()))
    }
}

awaited!(CacheWatch, Change, "change");

impl Stream for CacheWatch {
    type Item = Result<Change, Error>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            if let Some(change) = self.changes.next() {
                return Poll::Ready(Some(Ok(change)));
            }
            match ready!(self.source.poll(cx)?) {
                Some(changes) => self.changes = changes.into_iter(),
                None => return Poll::Ready(None),
            }
        }
    }
}

impl fmt::Debug for CacheWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CacheWatch").finish_non_exhaustive()
    }
}

/// A subscriber's position in the history.
struct Subscriber {
    state: watch::Receiver<State>,
    prefix: Bytes,
    /// The next revision to deliver, or 0 before the initial listing.
    next: i64,
    /// The load of the cache that `next` refers to.
    reloads: u64,
    shutdown: Shutdown,
}

impl Source for Subscriber {
    type Item = Vec<Change>;
    const SENDS_REQUESTS: bool = false;

    async fn next(&mut self) -> Result<Option<Vec<Change>>, Error> {
        loop {
            let changes = self.changes();
            if !changes.is_empty() {
                return Ok(Some(changes));
            }
            if let State { is_abandoned: true, failure: Some(error), .. } = &*self.state.borrow() {
                return Err(error.clone());
            }
            if self.shutdown.clone().or(self.state.changed()).await?.is_err() {
                return Ok(None);
            }
        }
    }
}

impl Subscriber {
    fn changes(&mut self) -> Vec<Change> {
        let Subscriber { state, prefix, next, reloads, .. } = self;
        let state = state.borrow_and_update();
        let from = if std::mem::replace(reloads, state.reloads) == state.reloads { *next } else { 0 };
        *next = from.max(state.revision + 1);
        if from < state.history_from {
            *next = state.current() + 1;
            return vec![Change::All(state.with_prefix(prefix))];
        }
        let new = state.history.partition_point(|event| event.revision() < from);
        let matching = state.history.range(new..).filter(|event| event.kv().key.starts_with(prefix));
        matching.cloned().map(Change::from).collect()
    }
}
