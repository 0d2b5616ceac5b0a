//! Checks that the cluster still has the history that a client's watches have seen.
//!
//! A cluster that is restored from a backup reuses revision numbers, so a watch that simply resumed would skip events.
//! Comparing revisions is not enough, because the cluster may pass the old revision before the client reconnects. The
//! check therefore also reads back the latest event.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use ::bytes::Bytes;
use tokio::time::sleep;

use crate::{Client, Error, Get};

/// How long to wait for a quorum before asking a single member.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay after a transient error.
const RETRY_DELAY: Duration = Duration::from_millis(100);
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
pub(super) async fn is_rolled_back(client: &Client, mut watches: Vec<Position>) -> bool {
    // The watches share one history, so the newest change vouches for all earlier ones.
    watches.sort_by_key(|watch| std::cmp::Reverse(watch.seen.changed_at));
    let revision = watches.iter().map(|watch| watch.seen.revision).max().unwrap_or(0);
    let mut is_confirmed = false;
    for watch in &watches {
        while !is_confirmed || watch.seen.count.is_some() {
            match watch.is_intact(client, revision).await {
                Ok(false) => return true,
                // Compacted history cannot be compared.
                Ok(true) | Err(Error::Compacted { .. }) => is_confirmed = true,
                Err(error)
                    if error.is_transient() || matches!(error, Error::FutureRevision | Error::TooManyRequests) =>
                {
                    sleep(RETRY_DELAY).await;
                    continue;
                }
                // The watch reports an error such as a revoked permission when it resumes.
                Err(_) => {}
            }
            break;
        }
    }
    false
}

impl Position {
    /// Returns whether the cluster has reached `revision` and agrees with this watch.
    async fn is_intact(&self, client: &Client, revision: i64) -> Result<bool, Error> {
        let current = Get::new(if self.key.is_empty() { &b"\0"[..] } else { &self.key }).count_only();
        let has_quorum = match client.with_timeout(QUORUM_TIMEOUT).execute(current.clone()).await {
            Ok(found) if found.revision() < revision => return Ok(false),
            Ok(_) => true,
            // A single member can confirm the revision, but cannot refute it, because it may be lagging.
            Err(_) if client.execute(current.clone().serializable()).await?.revision() >= revision => false,
            Err(_) if client.execute(current).await?.revision() >= revision => true,
            Err(_) => return Ok(false),
        };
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
