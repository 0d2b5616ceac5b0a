//! Checks that the cluster still has the history that a client's watches have seen.
//!
//! A cluster that is restored from a backup reuses revision numbers, so a watch that simply resumed would skip events.
//! Comparing revisions is not enough, because the cluster may pass the old revision before the client reconnects. The
//! check therefore also reads back the latest event.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use ::bytes::Bytes;
use tokio::task::JoinSet;

use crate::time::sleep;
use crate::{Client, Error, Get};

/// How long to wait for a quorum before asking a single member.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay after a transient error.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The number of watches that are checked at a time.
const CONCURRENCY: usize = 16;
/// The length of the value prefix that is hashed, which bounds the cost per watch response.
const HASHED_BYTES: usize = 1024;

/// The facts about the cluster's history that one watch has seen.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// The highest revision that a member has reported.
    pub(super) revision: i64,
    /// The number of keys in the watched range, if the watch continues a listing.
    pub(super) count: Option<i64>,
    /// The revision of the latest change, or 0 if there was none.
    changed_at: i64,
    changed_key: Vec<u8>,
    /// The hash of the value that was written, or `None` for a delete.
    value_hash: Option<u64>,
}

impl Seen {
    /// Records the latest change. `value` is `None` for a delete.
    pub(super) fn change(&mut self, revision: i64, key: &[u8], value: Option<&[u8]>) {
        self.revision = self.revision.max(revision);
        self.changed_at = revision;
        key.clone_into(&mut self.changed_key);
        self.value_hash = value.map(hash);
    }
}

fn hash(value: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (value.len(), &value[..value.len().min(HASHED_BYTES)]).hash(&mut hasher);
    hasher.finish()
}

/// A watch that is about to resume.
pub(super) struct Position {
    pub(super) key: Bytes,
    pub(super) range_end: Bytes,
    /// The revision up to which the watch has received all events.
    pub(super) revision: i64,
    pub(super) seen: Seen,
}

/// Returns `true` if the cluster contradicts any of the watches. Retries transient errors indefinitely.
pub(super) async fn is_rolled_back(client: &Client, watches: Vec<Position>) -> bool {
    let revision = watches.iter().map(|watch| watch.seen.revision).max().unwrap_or(0);
    let mut unasked = watches.iter();
    let has_quorum = loop {
        let Some(watch) = unasked.next() else { return false };
        match retry(|| has_reached(client, &watch.key, revision)).await {
            Some(Reached::No) => return true,
            Some(reached) => break reached == Reached::ByQuorum,
            None => {}
        }
    };
    // The watches share one history, so the newest put vouches for everything before it.
    let puts = watches.iter().filter(|watch| watch.seen.value_hash.is_some());
    let newest_put = puts.map(|watch| watch.seen.changed_at).max().unwrap_or(1);
    let mut unchecked = watches.into_iter();
    let mut checks = JoinSet::new();
    loop {
        while checks.len() < CONCURRENCY
            && let Some(watch) = unchecked.next()
        {
            if watch.seen.changed_at >= newest_put || (watch.seen.count.is_some() && watch.revision >= newest_put) {
                let client = client.clone();
                checks.spawn(async move { retry(|| watch.is_intact(&client, has_quorum)).await });
            }
        }
        match checks.join_next().await {
            Some(Ok(Some(false))) => return true,
            Some(_) => {}
            None => return false,
        }
    }
}

/// Returns `None` after an error such as a compaction or a revoked permission, which the watch reports when it resumes.
async fn retry<T, F: Future<Output = Result<T, Error>>>(attempt: impl Fn() -> F) -> Option<T> {
    loop {
        match attempt().await {
            Err(error) if error.is_transient() || error.reason().is_throttled() => sleep(RETRY_DELAY).await,
            result => return result.ok(),
        }
    }
}

#[derive(Eq, PartialEq)]
enum Reached {
    No,
    ByQuorum,
    ByMember,
}

/// Checks the cluster's revision by reading `key`.
async fn has_reached(client: &Client, key: &[u8], revision: i64) -> Result<Reached, Error> {
    let current = Get::new(if key.is_empty() { b"\0" } else { key }).count_only();
    let found = match client.with_timeout(QUORUM_TIMEOUT).execute(current.clone()).await {
        Ok(found) => found,
        // A single member can confirm the revision, but cannot refute it, because it may be lagging.
        Err(_) if client.execute(current.clone().serializable()).await?.revision() >= revision => {
            return Ok(Reached::ByMember);
        }
        Err(_) => client.execute(current).await?,
    };
    Ok(if found.revision() >= revision { Reached::ByQuorum } else { Reached::No })
}

impl Position {
    /// Omits the number of keys, which is too expensive to check periodically.
    pub(super) fn without_count(mut self) -> Position {
        self.seen.count = None;
        self
    }

    /// Returns whether the cluster agrees with what this watch has seen.
    async fn is_intact(&self, client: &Client, has_quorum: bool) -> Result<bool, Error> {
        let read = |get: Get| client.execute(if has_quorum { get } else { get.serializable() });
        let Seen { count, changed_at, ref changed_key, value_hash, .. } = self.seen;
        if let Some(count) = count {
            let range = Get::new(&self.key).range(&self.range_end).revision(self.revision);
            let newer = read(range.min_mod_revision(changed_at + 1).keys_only().limit(1)).await?;
            if newer.count != count || !newer.kvs.is_empty() {
                return Ok(false);
            }
        }
        if changed_at == 0 {
            return Ok(true);
        }
        let found = read(Get::new(changed_key).revision(self.revision)).await?;
        Ok(match found.first() {
            Some(kv) => kv.mod_revision == changed_at && Some(hash(&kv.value)) == value_hash,
            None => value_hash.is_none(),
        })
    }
}
