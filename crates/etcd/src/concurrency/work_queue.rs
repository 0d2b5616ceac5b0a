//! Implements a work queue with acknowledgments.
//!
//! | Key | Content |
//! | --- | --- |
//! | `NAME/.items/ID` | The item, until it is acknowledged |
//! | `NAME/.claims/ID` | Empty. It is attached to the lease of the worker that has the item. |
//! | `NAME/.deliveries/ID` | Empty. Its version counts the item's deliveries. |
//!
//! An ID starts with the revision that its producer read, so keys sort in arrival order regardless of clocks. A lease
//! holds one claim at a time, so revoking it undoes a claim even if that request is still in flight.

mod job;

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ::bytes::Bytes;
pub use job::Job;

use super::Session;
use super::layout::directory;
use super::wait::{back_off, commit_idempotent, next_batch, random, retry};
use crate::transport::balancer::lock;
use crate::{Client, Compare, Error, Event, Get, IntoBytes, Put, Txn};

const ITEMS: &str = ".items/";
const CLAIMS: &str = ".claims/";
const DELIVERIES: &str = ".deliveries/";

/// The number of unclaimed items in a new window.
const WINDOW: usize = 512;
/// The number of items among which a worker chooses after it lost one to another worker.
const CANDIDATES: usize = 16;
/// The most sessions that a handle keeps for later jobs.
const MAX_IDLE_SESSIONS: usize = 64;

/// A distributed queue that delivers each item at least once.
///
/// An item stays in the queue until a worker [acknowledges](Job::ack) it. If the worker drops the job or dies, the item
/// is delivered again, so processing should be idempotent. A single worker receives items in FIFO order; competing
/// workers may reorder neighboring items.
///
/// Reuse a handle or its clones. A dequeue then reads only the head of the queue and the jobs in progress. The handle
/// locates the head again after every 512 items, which makes etcd count the backlog.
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
    client: Client,
    directory: Bytes,
    ttl: Duration,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Debug, Default)]
struct Shared {
    /// A read of the key range at the head of the queue. etcd visits every key in a range, whatever the limit.
    window: Option<Get>,
    /// The number of claims at the last read.
    claims: usize,
    /// Sessions that have no claim.
    idle: Vec<Session>,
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
        WorkQueue { client: client.clone(), directory: directory(name), ttl: Self::DEFAULT_TTL, shared: Arc::default() }
    }

    /// Sets how long this worker's jobs stay claimed after it dies. A live worker can keep a job for any time.
    pub fn with_ttl(self, ttl: Duration) -> WorkQueue {
        WorkQueue { ttl, shared: Arc::default(), ..self }
    }

    /// Adds an item to the back of the queue.
    ///
    /// # Errors
    ///
    /// After a [transient](Error::is_transient) error, the item may have been added.
    pub async fn enqueue(&self, item: impl IntoBytes) -> Result<(), Error> {
        // A range, unlike a single key, is never served by the leasing cache.
        let empty = self.client.get(self.key(ITEMS, b"")).range(self.key(ITEMS, b"\0"));
        let id = format!("{:019}-{:016x}", empty.await?.revision(), random());
        self.client.put(self.key(ITEMS, id.as_bytes()), item).await.map(drop)
    }

    /// Claims the first available item, waiting if there is none.
    ///
    /// Transient errors are retried indefinitely, so a worker survives an outage. Dropping the future loses no item.
    pub async fn dequeue(&self) -> Result<Job, Error> {
        loop {
            let revision = match retry(|| self.claim_next()).await? {
                Ok(job) => return Ok(job),
                Err(revision) => revision,
            };
            if let Err(error) = self.availability(revision).await {
                back_off(error).await?;
            }
        }
    }

    /// Claims the first available item, or returns `None` if there is none.
    pub async fn try_dequeue(&self) -> Result<Option<Job>, Error> {
        Ok(self.claim_next().await?.ok())
    }

    /// Returns the number of unacknowledged items, including those that workers have claimed.
    pub async fn backlog(&self) -> Result<i64, Error> {
        Ok(self.client.get(self.key(ITEMS, b"")).prefix().count_only().await?.count)
    }

    fn key(&self, kind: &str, id: &[u8]) -> Bytes {
        [&self.directory, kind.as_bytes(), id].concat().into()
    }

    /// Returns the ID in `key`, if it is a key of this kind.
    fn id<'k>(&self, kind: &str, key: &'k [u8]) -> Option<&'k [u8]> {
        key.strip_prefix(&self.directory[..])?.strip_prefix(kind.as_bytes())
    }

    /// Returns a job, or else a revision at which no item was available.
    async fn claim_next(&self) -> Result<Result<Job, i64>, Error> {
        let mut choice = 0;
        loop {
            let (mut ids, revision) = self.unclaimed().await?;
            if ids.is_empty() {
                return Ok(Err(revision));
            }
            match self.claim(ids.swap_remove(choice % ids.len())).await {
                Ok(Some(job)) => return Ok(Ok(job)),
                Ok(None) => choice = random() as usize,
                Err(Error::LeaseLost) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns the IDs of the first unclaimed items, and the revision of the read.
    async fn unclaimed(&self) -> Result<(Vec<Bytes>, i64), Error> {
        let all = |kind| Get::new(self.key(kind, b"")).prefix();
        loop {
            let (items, is_window) = match &*lock(&self.shared) {
                Shared { window: Some(window), claims, .. } => {
                    (window.clone().limit((claims + CANDIDATES) as i64), true)
                }
                Shared { claims, .. } => (all(ITEMS).limit((claims + WINDOW) as i64), false),
            };
            let found = self.client.txn().then(all(CLAIMS).keys_only()).then(items.keys_only()).await?;
            let has_more = found.responses.iter().any(|response| response.as_get().is_some_and(|get| get.more));
            let claimed: HashSet<&[u8]> = found.kvs().filter_map(|kv| self.id(CLAIMS, &kv.key)).collect();
            let ids: Vec<&[u8]> = found.kvs().filter_map(|kv| self.id(ITEMS, &kv.key)).collect();
            let unclaimed = ids.iter().filter(|id| !claimed.contains(*id)).take(CANDIDATES);
            let unclaimed: Vec<Bytes> = unclaimed.map(|id| Bytes::copy_from_slice(id)).collect();

            let mut shared = lock(&self.shared);
            shared.claims = claimed.len();
            if unclaimed.is_empty() {
                shared.window = None;
            } else if !is_window && let [first, .., last] = ids[..] {
                shared.window = Some(Get::new(self.key(ITEMS, first)).range(self.key(ITEMS, last)));
            }
            if !unclaimed.is_empty() || !(is_window || has_more) {
                return Ok((unclaimed, found.revision()));
            }
        }
    }

    /// Claims an item. Returns `None` if another worker was faster.
    async fn claim(&self, id: Bytes) -> Result<Option<Job>, Error> {
        let idle = lock(&self.shared).idle.pop();
        let session = match idle.filter(Session::is_alive) {
            Some(session) => session,
            None => Session::with_ttl(&self.client, self.ttl).await?,
        };
        let [item, claim, deliveries] = [ITEMS, CLAIMS, DELIVERIES].map(|kind| self.key(kind, &id));
        let txn = Txn::new()
            .when_all([Compare::exists(&item), Compare::missing(&claim)])
            .then_all([Put::new(&claim, "").lease(&session), Put::new(&deliveries, "")])
            .then_all([Get::new(item), Get::new(deliveries)]);
        let mut in_doubt = false;
        let response = session.while_alive(commit_idempotent(&self.client, &txn, &mut in_doubt)).await?;
        let mut kvs = response.kvs();
        if let (Some(item), Some(deliveries)) = (kvs.next(), kvs.next()) {
            return Ok(Some(Job::new(self.clone(), session, id, item.clone(), deliveries)));
        }
        // Otherwise, dropping the session undoes the attempt whose response was lost.
        if !in_doubt {
            self.reuse(session);
        }
        Ok(None)
    }

    fn reuse(&self, session: Session) {
        let idle = &mut lock(&self.shared).idle;
        if idle.len() < MAX_IDLE_SESSIONS {
            idle.push(session);
        }
    }

    /// Waits until an item may have been added or released after `revision`.
    async fn availability(&self, revision: i64) -> Result<(), Error> {
        let mut events = self.client.watch(self.key(".", b"")).prefix().from_revision(revision + 1).monitored().await?;
        while let Some(batch) = next_batch(&mut events).await? {
            let of = |kind| batch.iter().filter(move |event| self.id(kind, &event.kv().key).is_some());
            let deleted = |kind| of(kind).filter(|event| matches!(event, Event::Delete(_))).count();
            // An acknowledgment deletes both keys.
            if of(ITEMS).any(Event::is_create) || deleted(CLAIMS) != deleted(ITEMS) {
                break;
            }
        }
        Ok(())
    }
}
