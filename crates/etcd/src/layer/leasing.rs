//! Caches keys on the client while keeping reads linearizable. The protocol matches Go's `leasing` package.
//!
//! To cache a key, a client creates a leasing key: the same key under a prefix, attached to the client's lease. Every
//! write checks in the same transaction that no other client has a leasing key. If one does, the writer sets that key
//! to `REVOKE`. The owner evicts its cached value and deletes the leasing key, and the writer retries.
//!
//! **Invariant**: a cached value comes from the transaction that created its leasing key, and a write by the owner
//! deletes the leasing key in the same transaction. A delayed write therefore either finds the leasing key that it
//! expected, whose value is no longer cached, or finds a different one and does nothing.

mod cache;
mod write;

use super::Kind;
use crate::namespace::Namespace;
use crate::sync::lock;
use crate::time::sleep;
use crate::{Client, Compare, Delete, Error, Event, Get, IntoBytes, KeyValue, Lease, LeaseId, Op, OpResponse, Put};
use crate::{GetResponse, Watcher};
use ::bytes::Bytes;
use cache::{Cache, Found};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tracing::debug;

/// The value that a writer stores in a leasing key to revoke it.
const REVOKE: &str = "REVOKE";
/// The delay before retrying a failed request.
const RETRY_DELAY: Duration = Duration::from_millis(500);

impl Client {
    /// Returns a clone that caches single-key reads in memory while keeping them linearizable.
    ///
    /// This suits keys that are read often and written rarely. Every writer of these keys must use a leasing client, in
    /// Rust or Go, with the same `prefix`, under which the coordination keys are stored. A crashed client can block
    /// other writers for up to `ttl`. Write transactions are limited to half the usual number of operations.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// use std::time::Duration;
    ///
    /// let client = client.leasing("leasing/", Duration::from_secs(10)).await?;
    /// client.get("config").await?; // from the cluster
    /// client.get("config").await?; // from memory, until the key is written
    /// # }
    /// ```
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If its future is dropped, a lease that was granted expires after its TTL.
    pub async fn leasing(&self, prefix: impl IntoBytes, ttl: Duration) -> Result<Client, Error> {
        let prefix = Namespace::new(prefix.into_bytes());
        if prefix.is_root() {
            return Err(Error::Invalid("the leasing prefix must not be empty".to_string()));
        }
        let shared = Arc::new(Shared { client: self.with_timeout(None), prefix, ttl, cache: Mutex::default() });
        let session = shared.begin_session().await?;
        let alive = watch::Sender::new(());
        let mut ended = alive.subscribe();
        let for_task = EndsSession(Arc::clone(&shared));
        tokio::spawn(async move {
            // Capture the guard itself, and not only its field.
            let for_task = for_task;
            tokio::select! {
                () = for_task.0.run_sessions(session) => {}
                _ = ended.changed() => {}
            }
        });
        Ok(self.with_layer(Kind::Leasing(Leasing { shared, _alive: alive })))
    }
}

/// The leasing layer. Dropping it releases all leasing keys.
pub(super) struct Leasing {
    shared: Arc<Shared>,
    _alive: watch::Sender<()>,
}

impl Drop for Leasing {
    fn drop(&mut self) {
        self.shared.end_session();
    }
}

/// Ends the session if the runtime drops the task that handles revocations. Otherwise, the lease would still be
/// renewed, and writers would wait forever.
struct EndsSession(Arc<Shared>);

impl Drop for EndsSession {
    fn drop(&mut self) {
        self.0.end_session();
    }
}

struct Shared {
    /// The client for background work, without a timeout.
    client: Client,
    prefix: Namespace,
    ttl: Duration,
    cache: Mutex<Cache>,
}

impl Leasing {
    pub(super) async fn execute(&self, below: &Client, op: Op) -> Result<OpResponse, Error> {
        let spans = write::spans(&op);
        let response = match op {
            Op::Get(get) => OpResponse::Get(self.shared.get(below, get).await?),
            op if spans.is_empty() => below.execute(op).await?,
            op => self.shared.write(below, op, spans).await?,
        };
        lock(&self.shared.cache).observe(response.header());
        Ok(response)
    }
}

impl Shared {
    async fn get(&self, below: &Client, get: Get) -> Result<GetResponse, Error> {
        let found = lock(&self.cache).find(&get.request);
        match found {
            Found::Hit(response) => Ok(response),
            Found::Bypass => below.execute(get).await,
            Found::Acquire(lease) => {
                let acquired = Acquiring { shared: self, key: &get.request.key }.run(below, &lease).await;
                match acquired {
                    Ok((kv, header)) => Ok(cache::build_response(&get.request, kv, header)),
                    // The read itself may succeed even though acquiring the leasing key failed.
                    Err(_) => below.execute(get).await,
                }
            }
        }
    }

    /// Grants a lease, starts watching for revocations and enables caching.
    async fn begin_session(&self) -> Result<(Arc<Lease>, Watcher), Error> {
        let lease = Arc::new(self.client.lease(self.ttl).await?);
        let revocations = self.client.watch(self.prefix.as_bytes()).prefix().only_puts().monitored().await?;
        lock(&self.cache).begin(Arc::clone(&lease));
        Ok((lease, revocations))
    }

    async fn run_sessions(&self, first: (Arc<Lease>, Watcher)) {
        let mut session = first;
        loop {
            let (lease, mut revocations) = session;
            tokio::select! {
                reason = lease.lost() => debug!(%reason, "lease lost; clearing the leasing cache"),
                () = self.handle_revocations(lease.id(), &mut revocations) => {}
            }
            self.end_session();
            session = loop {
                match self.begin_session().await {
                    Ok(session) => break session,
                    Err(error) => debug!(%error, "failed to start a leasing session; retrying"),
                }
                sleep(RETRY_DELAY).await;
            };
        }
    }

    /// Clears the cache and revokes the lease, which unblocks other writers.
    fn end_session(&self) {
        let lease = lock(&self.cache).end();
        if let Some(lease) = lease {
            lease.revoke_in_background();
        }
    }

    /// Releases each leasing key that a writer revokes, until the watch ends.
    async fn handle_revocations(&self, lease: LeaseId, revocations: &mut Watcher) {
        while let Ok(Some(event)) = revocations.try_next().await {
            let Event::Put(kv) = event else { continue };
            if kv.value != REVOKE || kv.lease != Some(lease) {
                continue;
            }
            // Evict the value before deleting the leasing key.
            if let Some(key) = self.prefix.strip_key(&kv.key) {
                lock(&self.cache).forget(&key);
            }
            while let Err(error) = delete_leasing_key(&self.client, &kv).await {
                if !error.is_transient() {
                    return;
                }
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Deletes a leasing key, unless it has been recreated since.
async fn delete_leasing_key(client: &Client, kv: &KeyValue) -> Result<(), Error> {
    let unchanged = Compare::create_revision(&kv.key).eq(kv.create_revision);
    client.txn().when(unchanged).then(Delete::new(&kv.key)).await.map(drop)
}

/// A read that also acquires the leasing key.
struct Acquiring<'a> {
    shared: &'a Shared,
    key: &'a Bytes,
}

impl Acquiring<'_> {
    async fn run(&self, below: &Client, lease: &Arc<Lease>) -> Result<(Option<KeyValue>, crate::Header), Error> {
        let leasing_key = self.shared.prefix.prefix_key(self.key);
        let response = below
            .txn()
            .when(Compare::missing(&leasing_key))
            // A key with a lease cannot be cached, because it expires without a revocation.
            .when(Compare::lease(self.key).eq(0))
            .then_all([Op::from(Get::new(self.key)), Put::new(&leasing_key, "").lease(&**lease).into()])
            .or_else_all([Get::new(self.key), Get::new(&leasing_key)])
            .await?;
        let kv = response.responses.first().and_then(|found| found.kvs().first()).cloned();
        let cache = || lock(&self.shared.cache);
        if response.succeeded {
            cache().store(self.key, lease, kv.clone(), response.header);
            return Ok((kv, response.header));
        }
        cache().back_off(self.key);
        // This client's leasing key has no cached value, so it is left over from a canceled read or write.
        let left = response.responses.get(1).and_then(|found| found.kvs().first());
        if let Some(left) = left.filter(|left| left.lease == Some(lease.id())) {
            delete_leasing_key(below, left).await?;
            cache().allow(self.key);
        }
        Ok((kv, response.header))
    }
}

impl Drop for Acquiring<'_> {
    fn drop(&mut self) {
        lock(&self.shared.cache).acquired(self.key);
    }
}
