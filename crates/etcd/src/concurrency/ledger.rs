//! Records which keys a session holds and has released, and deletes released keys that are still attached to its lease.
//!
//! A restore from a backup brings back the keys that the session held at the time. Their owners have moved on, but the
//! session keeps renewing the lease, so the keys would block their locks forever. A release that never ran, because its
//! runtime stopped, has the same effect. A restore with a revision bump looks like a compaction, so the session does
//! not try to detect one. Instead, it compares the keys of its lease with this ledger.
//!
//! **Invariant**: a key is deleted only if no [`Tenure`] holds or is acquiring it, and the session has released a key
//! of the same recipe that was at least as new. Keys that the application attached to the lease are never touched.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::mem;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ::bytes::Bytes;
use tokio::sync::watch;
use tracing::{debug, warn};

use super::wait::{delete_created, unique};
use super::work_queue::CLAIMS;
use crate::client::State;
use crate::runtime::spawn_independent;
use crate::sync::lock;
use crate::time::{sleep, timeout};
use crate::{Client, Error, Lease, LeaseId};

/// The longest time between sweeps. A proxy keeps its connections open across a restore.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);
/// The delay after a transient error.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The ledger remembers at least this many recipes, and at most twice as many, which takes about 7 MB.
const MAX_RECIPES: usize = 100_000;
/// The number of released keys whose revisions the session avoids after a restore. Each can cost two writes.
const MAX_RECENT: usize = 256;
/// Separates a unique name from the tag of its session.
const TAG_SEPARATOR: u8 = b'.';

/// The recipe keys of one session.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    entries: Mutex<Entries>,
    hasher: RandomState,
}

#[derive(Debug, Default)]
struct Entries {
    /// The creation revision of each tenure's key, or `None` while it is being acquired.
    held: BTreeMap<(Bytes, u64), Option<i64>>,
    /// The number of tenures so far, which identifies the latest one.
    tenures: u64,
    /// The releases by [`Ledger::recipe`]. When this map is full, it replaces `released_earlier`.
    released: HashMap<u64, Released>,
    released_earlier: HashMap<u64, Released>,
    /// The recipes and creation revisions of the latest releases.
    recent: VecDeque<(u64, i64)>,
    /// Whether a tenure has ended since the last sweep.
    is_dirty: bool,
}

#[derive(Copy, Clone, Debug, Default)]
struct Released {
    /// The highest creation revision of a released key.
    created: i64,
    /// Whether a request with an unknown outcome may have created a newer key.
    in_doubt: bool,
}

impl Entries {
    fn released(&self, recipe: u64) -> Option<Released> {
        self.released.get(&recipe).or_else(|| self.released_earlier.get(&recipe)).copied()
    }

    fn was_released(&self, recipe: u64, created: i64) -> bool {
        self.released(recipe).is_some_and(|released| released.in_doubt || created <= released.created)
    }

    fn release(&mut self, recipe: u64, created: i64, in_doubt: bool) {
        self.recent.truncate(MAX_RECENT - 1);
        self.recent.push_front((recipe, created));
        let created = self.released(recipe).unwrap_or_default().created.max(created);
        if self.released.len() >= MAX_RECIPES {
            self.released_earlier = mem::take(&mut self.released);
        }
        self.released.insert(recipe, Released { created, in_doubt });
        self.is_dirty = true;
    }
}

impl Ledger {
    /// Starts a tenure of `key`. The first one starts the sweeps, which end with the lease.
    pub(super) fn begin(self: &Arc<Ledger>, lease: &Lease, key: &Bytes) -> Tenure {
        let tenure = self.tenure(key);
        if tenure.id.1 == 1 {
            spawn_independent(Arc::clone(self).run(lease.client.independent(), lease.id(), lease.subscribe()));
        }
        tenure
    }

    fn tenure(self: &Arc<Ledger>, key: &Bytes) -> Tenure {
        let mut entries = lock(&self.entries);
        entries.tenures += 1;
        let id = (key.clone(), entries.tenures);
        entries.held.insert(id.clone(), None);
        Tenure { ledger: Arc::clone(self), id, in_doubt: false }
    }

    /// Returns a unique name for a key. Its tag distinguishes it from the keys of other sessions with the same lease.
    pub(super) fn unique_name(&self) -> String {
        format!("{}{}{:08x}", unique(), char::from(TAG_SEPARATOR), self.hasher.hash_one(()) as u32)
    }

    /// Identifies the keys that count as one recipe's: the claims of a work queue, the keys of a directory that share a
    /// tag, or else this key alone.
    fn recipe(&self, key: &[u8]) -> u64 {
        let (directory, name) = key.split_at(key.iter().rposition(|&byte| byte == b'/').unwrap_or(0));
        let is_claim = key[..key.len().min(directory.len() + 1)].ends_with(CLAIMS.as_bytes());
        let tag = name.split(|&byte| byte == TAG_SEPARATOR).nth(1);
        self.hasher.hash_one((directory, if is_claim { &[] } else { tag.unwrap_or(name) }))
    }

    /// Returns `true` if the key that was created at the revision `created` belongs to a recipe but has no owner.
    fn is_stray(&self, key: &Bytes, created: i64) -> bool {
        let entries = lock(&self.entries);
        let mut tenures = entries.held.range((key.clone(), 0)..=(key.clone(), u64::MAX));
        entries.was_released(self.recipe(key), created) && !tenures.any(|(_, held)| held.is_none_or(|c| c == created))
    }

    /// Sweeps after each new connection, at the first renewal after a release, and periodically.
    async fn run(self: Arc<Ledger>, client: Client, lease: LeaseId, mut state: watch::Receiver<State>) {
        let mut ending = state.clone();
        let sweeping = async {
            let State { mut renewals, mut connections, .. } = *state.borrow();
            loop {
                let is_due = |now: &State| {
                    now.connections != connections || (now.renewals != renewals && lock(&self.entries).is_dirty)
                };
                if timeout(SWEEP_INTERVAL, state.wait_for(is_due)).await.is_ok_and(|state| state.is_err()) {
                    return;
                }
                State { renewals, connections, .. } = *state.borrow();
                while let Err(error) = self.sweep(&client, lease).await {
                    debug!(%lease, %error, "failed to check the keys of a session");
                    if !error.is_transient() {
                        break;
                    }
                    sleep(RETRY_DELAY).await;
                }
            }
        };
        tokio::select! {
            biased;
            _ = ending.wait_for(|state| state.lost.is_some()) => {}
            () = sweeping => {}
        }
    }

    /// Deletes the lease's stray keys.
    async fn sweep(&self, client: &Client, lease: LeaseId) -> Result<(), Error> {
        {
            let mut entries = lock(&self.entries);
            entries.is_dirty = false;
            if entries.released.is_empty() {
                return Ok(());
            }
        }
        for key in client.time_to_live(lease).await?.keys {
            if lock(&self.entries).released(self.recipe(&key)).is_none() {
                continue;
            }
            // A keys-only read would omit the lease (contract KV-5).
            let Some(kv) = client.get(&key).await?.into_iter().find(|kv| kv.lease == Some(lease)) else { continue };
            if self.is_stray(&key, kv.create_revision) && delete_created(client, &key, kv.create_revision).await? {
                warn!(?key, "deleted a released key that was restored or left behind");
            }
        }
        Ok(())
    }
}

/// A session's use of a key, from before the request that creates it until its owner gives it up by dropping this
/// value.
#[derive(Debug)]
pub(super) struct Tenure {
    ledger: Arc<Ledger>,
    id: (Bytes, u64),
    /// Whether a request that creates the key has an unknown outcome.
    pub(super) in_doubt: bool,
}

impl Tenure {
    /// Returns `true` if the session has already released the key that was created at the revision `created`.
    ///
    /// Such a key must not be used again, because its place in the wait queue has passed to the next waiter.
    pub(super) fn was_released(&self, created: i64) -> bool {
        lock(&self.ledger.entries).was_released(self.ledger.recipe(&self.id.0), created)
    }

    /// Returns `true` if a new key has the revision of a recently released one, which a restore makes possible. The
    /// earlier guard's condition would hold for it.
    pub(super) fn repeats(&self, created: i64) -> bool {
        let (entries, recipe) = (lock(&self.ledger.entries), self.ledger.recipe(&self.id.0));
        let highest = entries.released(recipe).unwrap_or_default().created;
        created == highest || created < highest && entries.recent.contains(&(recipe, created))
    }

    /// Records the creation revision of the key.
    pub(super) fn confirm(&self, created: i64) {
        lock(&self.ledger.entries).held.insert(self.id.clone(), Some(created));
    }
}

impl Drop for Tenure {
    fn drop(&mut self) {
        let mut entries = lock(&self.ledger.entries);
        let created = entries.held.remove(&self.id).flatten();
        if created.is_some() || self.in_doubt {
            entries.release(self.ledger.recipe(&self.id.0), created.unwrap_or(0), self.in_doubt);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_released_keys_without_an_owner_are_stray() {
        let (ledger, key) = (Arc::new(Ledger::default()), Bytes::from("lock/7b"));
        ledger.tenure(&key).confirm(5);
        assert!(ledger.is_stray(&key, 5));
        assert!(!ledger.is_stray(&key, 6), "another session with the same lease created it");
        assert!(!ledger.is_stray(&"workers/7b".into(), 4), "the application created it");
        assert!(!ledger.is_stray(&"lock/info".into(), 4), "the application created it beside the lock");

        let again = ledger.tenure(&key);
        assert!(again.was_released(5) && !ledger.is_stray(&key, 5), "the acquiring task decides");
        again.confirm(3);
        assert!(ledger.is_stray(&key, 5) && !ledger.is_stray(&key, 3), "a restored cluster reuses revisions");
    }

    #[test]
    fn unique_names_belong_to_one_session() {
        let (ledger, other) = (Arc::new(Ledger::default()), Ledger::default());
        let key = |ledger: &Ledger| Bytes::from(format!("lock/read/{}", ledger.unique_name()));
        let mut canceled = ledger.tenure(&key(&ledger));
        canceled.in_doubt = true;
        drop(canceled);
        assert!(ledger.is_stray(&key(&ledger), 9) && !ledger.is_stray(&key(&other), 9));
    }

    #[test]
    fn the_latest_recipes_are_remembered_within_a_bound() {
        let (mut entries, count) = (Entries::default(), 3 * MAX_RECIPES as u64 + 1);
        (0..count).for_each(|recipe| entries.release(recipe, 1, false));
        assert!((count - MAX_RECIPES as u64..count).all(|recipe| entries.was_released(recipe, 1)));
        assert!(entries.released.len() + entries.released_earlier.len() <= 2 * MAX_RECIPES);
    }
}
