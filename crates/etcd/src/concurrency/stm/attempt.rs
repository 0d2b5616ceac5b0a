//! Tracks the reads and writes of one STM attempt.

use super::Isolation;
use crate::sync::lock;
use crate::{Client, Compare, Delete, Error, Get, Header, IntoBytes, KeyValue, LeaseId, Op, OpResponse, Put, Txn};
use ::bytes::Bytes;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

/// The handle through which an [`Stm`](super::Stm) closure reads and writes keys.
///
/// Writes are buffered until the closure returns, but are visible to its own reads.
#[derive(Clone, Debug)]
pub struct Attempt {
    client: Client,
    isolation: Isolation,
    reads: Arc<tokio::sync::Mutex<Reads>>,
    /// The buffered writes. `None` is a delete.
    writes: Arc<Mutex<BTreeMap<Bytes, Option<KeyValue>>>>,
}

#[derive(Debug, Default)]
pub(super) struct Reads {
    /// The snapshot revision, once it is known.
    revision: Option<i64>,
    /// The read set.
    kvs: BTreeMap<Bytes, Option<KeyValue>>,
    /// Values returned by the previous attempt's failed commit, which can be read without a request.
    known: HashMap<Bytes, Option<KeyValue>>,
    /// The error of a failed read.
    failure: Option<Error>,
}

impl Attempt {
    pub(super) fn new(client: &Client, isolation: Isolation, reads: Reads) -> Attempt {
        let reads = Arc::new(tokio::sync::Mutex::new(reads));
        Attempt { client: client.clone(), isolation, reads, writes: Arc::default() }
    }

    /// Reads a key. Returns `None` if it does not exist.
    ///
    /// A key that was written in this attempt has no revisions yet.
    ///
    /// # Errors
    ///
    /// A failed read aborts the attempt, even if the closure handles the error.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](crate#cancel-safety).
    pub async fn get(&self, key: impl IntoBytes) -> Result<Option<KeyValue>, Error> {
        Ok(self.get_all([key]).await?.pop().flatten())
    }

    /// Reads several keys in one round trip, and returns them in the order of `keys`.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](crate#cancel-safety).
    pub async fn get_all<K: IntoBytes>(
        &self,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<Vec<Option<KeyValue>>, Error> {
        let keys: Vec<Bytes> = keys.into_iter().map(IntoBytes::into_bytes).collect();
        let written = |key: &Bytes| lock(&self.writes).get(key).cloned();
        let unwritten: Vec<&Bytes> = keys.iter().filter(|key| written(key).is_none()).collect();
        let mut reads = self.reads.lock().await;
        reads.read(&self.client, self.isolation, &unwritten).await?;
        let found = |key| written(key).unwrap_or_else(|| reads.kvs.get(key).cloned().flatten());
        Ok(keys.iter().map(found).collect())
    }

    /// Returns the revision at which a key was last modified, or 0 if it does not exist. Ignores this attempt's writes.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](crate#cancel-safety).
    pub async fn mod_revision(&self, key: impl IntoBytes) -> Result<i64, Error> {
        let key = key.into_bytes();
        let mut reads = self.reads.lock().await;
        reads.read(&self.client, self.isolation, &[&key]).await?;
        Ok(reads.kvs.get(&key).and_then(Option::as_ref).map_or(0, |kv| kv.mod_revision))
    }

    /// Writes a key.
    pub fn put(&self, key: impl IntoBytes, value: impl IntoBytes) {
        self.write(key.into_bytes(), |key| Some(KeyValue { key, value: value.into_bytes(), ..Default::default() }));
    }

    /// Writes a key and attaches it to `lease`.
    pub fn put_with_lease(&self, key: impl IntoBytes, value: impl IntoBytes, lease: impl Into<LeaseId>) {
        let (value, lease) = (value.into_bytes(), Some(lease.into()));
        self.write(key.into_bytes(), |key| Some(KeyValue { key, value, lease, ..Default::default() }));
    }

    /// Deletes a key.
    pub fn delete(&self, key: impl IntoBytes) {
        self.write(key.into_bytes(), |_| None);
    }

    fn write(&self, key: Bytes, kv: impl FnOnce(Bytes) -> Option<KeyValue>) {
        lock(&self.writes).insert(key.clone(), kv(key));
    }

    /// Takes the error of a failed read. If there is one, the attempt must not commit.
    pub(super) async fn failure(&self) -> Option<Error> {
        self.reads.lock().await.failure.take()
    }

    /// Commits the writes. On a conflict, returns the initial reads for the next attempt.
    pub(super) async fn commit(&self) -> Result<Result<Header, Reads>, Error> {
        let reads = self.reads.lock().await;
        let writes = std::mem::take(&mut *lock(&self.writes));
        let mut conditions = Vec::new();
        if self.isolation != Isolation::ReadCommitted {
            let unchanged = |(key, kv): (&Bytes, &Option<KeyValue>)| {
                Compare::mod_revision(key).eq(kv.as_ref().map_or(0, |kv| kv.mod_revision))
            };
            conditions.extend(reads.kvs.iter().map(unchanged));
        }
        if self.isolation == Isolation::SerializableSnapshot
            && let Some(revision) = reads.revision
        {
            conditions.extend(writes.keys().map(|key| Compare::mod_revision(key).lt(revision + 1)));
        }
        let txn = Txn::new()
            .when_all(conditions)
            .then_all(writes.into_iter().map(|(key, kv)| operation(key, kv)))
            .or_else_all(reads.kvs.keys().map(Get::new));
        let response = self.client.execute(txn).await?;
        if response.succeeded {
            return Ok(Ok(response.header));
        }
        let revision = self.isolation.reads_snapshot().then_some(response.revision());
        let found = response.responses.iter().map(|response| response.kvs().first().cloned());
        let known = reads.kvs.keys().cloned().zip(found).collect();
        Ok(Err(Reads { revision, known, ..Reads::default() }))
    }
}

fn operation(key: Bytes, kv: Option<KeyValue>) -> Op {
    match kv {
        Some(kv) => Put::new(key, kv.value).lease(kv.lease.unwrap_or_default()).into(),
        None => Delete::new(key).into(),
    }
}

impl Reads {
    /// Adds `keys` to the read set, fetching those that are not known yet.
    async fn read(&mut self, client: &Client, isolation: Isolation, keys: &[&Bytes]) -> Result<(), Error> {
        let mut missing = Vec::new();
        for &key in keys {
            if let Some(kv) = self.known.remove(key) {
                self.kvs.insert(key.clone(), kv);
            } else if !self.kvs.contains_key(key) {
                missing.push(key);
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        let revision = self.revision.unwrap_or_default();
        let gets = missing.iter().map(|&key| Get::new(key).revision(revision));
        // Any member can serve the read if the revision is fixed or does not matter.
        let is_local = revision != 0 || !isolation.reads_snapshot();
        let local = is_local.then(|| Txn::new().then_all(gets.clone().map(Get::serializable)));
        let mut response = match local {
            Some(txn) => client.execute(txn).await,
            None => Err(Error::FutureRevision),
        };
        if response == Err(Error::FutureRevision) {
            // Fall back to a linearizable read, which also covers a member that is behind.
            response = client.execute(Txn::new().then_all(gets)).await;
        }
        let response = response.inspect_err(|error| self.failure = Some(error.clone()))?;
        if isolation.reads_snapshot() {
            self.revision.get_or_insert(response.revision());
        }
        let found = response.responses.iter().map(OpResponse::kvs).map(|kvs| kvs.first().cloned());
        self.kvs.extend(missing.into_iter().cloned().zip(found));
        Ok(())
    }
}
