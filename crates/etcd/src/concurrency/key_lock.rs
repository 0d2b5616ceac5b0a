//! Serializes a session's tasks on each key, and cleans up orphaned keys.
//!
//! A session's key in a wait queue is named after its lease, so the server cannot distinguish the session's tasks. They
//! take a local lock on the key instead.
//!
//! A put whose response was lost or abandoned can still be applied later, even minutes later if the server stalled. The
//! orphaned key would block the wait queue for the rest of the session. To prevent this, the session watches such keys
//! and deletes them if they appear while no task holds the local lock.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use ::bytes::Bytes;
use tokio::sync::{OwnedMutexGuard, watch};

use super::wait::{back_off, delete_created};
use crate::sync::lock;
use crate::time::timeout_at;
use crate::{Client, Error};

/// Marks background work that `Session::settled` waits for.
pub(super) struct InFlight(
    #[expect(dead_code, reason = "held only so that the sender counts it")] pub(super) watch::Receiver<()>,
);

/// How long a stalled server is assumed to be able to apply an old request.
const LINGER: Duration = Duration::from_secs(300);

/// The local locks of the keys that a session's tasks hold or wait for.
#[derive(Default)]
pub(super) struct KeyLocks(Mutex<HashMap<Bytes, Weak<Slot>>>);

/// The local state of one key.
pub(super) struct Slot {
    key: Bytes,
    key_lock: Arc<tokio::sync::Mutex<()>>,
    /// The deadline until which an unacknowledged put may create the key. `None` if no cleanup task is running.
    cleanup_until: Mutex<Option<Instant>>,
}

/// Exclusive access to one of the session's keys, until dropped.
pub(super) struct KeyGuard {
    pub(super) slot: Arc<Slot>,
    _guard: OwnedMutexGuard<()>,
}

impl KeyLocks {
    fn slot(&self, key: &Bytes) -> Arc<Slot> {
        let mut slots = lock(&self.0);
        if let Some(slot) = slots.get(key).and_then(Weak::upgrade) {
            return slot;
        }
        if slots.len() == slots.capacity() {
            slots.retain(|_, slot| slot.strong_count() > 0);
        }
        let slot = Arc::new(Slot { key: key.clone(), key_lock: Arc::default(), cleanup_until: Mutex::default() });
        slots.insert(key.clone(), Arc::downgrade(&slot));
        slot
    }

    /// Waits until no other task of the session holds the key.
    pub(super) async fn lock(&self, key: &Bytes) -> KeyGuard {
        self.slot(key).lock().await
    }

    /// Locks the key if no other task of the session holds it.
    pub(super) fn try_lock(&self, key: &Bytes) -> Option<KeyGuard> {
        let slot = self.slot(key);
        let guard = Arc::clone(&slot.key_lock).try_lock_owned().ok()?;
        Some(KeyGuard { slot, _guard: guard })
    }
}

impl Slot {
    async fn lock(self: Arc<Slot>) -> KeyGuard {
        let guard = Arc::clone(&self.key_lock).lock_owned().await;
        KeyGuard { slot: self, _guard: guard }
    }

    /// Extends the cleanup deadline. Returns whether the cleanup task is already running.
    pub(super) fn extend_cleanup(&self) -> bool {
        lock(&self.cleanup_until).replace(Instant::now() + LINGER).is_some()
    }

    /// Deletes the key whenever it is orphaned, until the cleanup deadline passes.
    pub(super) async fn clean_up(self: Arc<Slot>, client: Client, in_flight: InFlight) {
        let mut in_flight = Some(in_flight);
        loop {
            let checked = async {
                let revision = self.clear(&client, &mut in_flight).await?;
                in_flight = None;
                self.wait(&client, revision).await
            };
            let failed = match checked.await {
                Ok(()) => false,
                Err(error) => back_off(error).await.is_err(),
            };
            let mut cleanup_until = lock(&self.cleanup_until);
            if failed || cleanup_until.is_none_or(|until| until <= Instant::now()) {
                *cleanup_until = None;
                return;
            }
        }
    }

    /// Deletes the key if it is orphaned. Returns the revision of the check.
    async fn clear(self: &Arc<Slot>, client: &Client, in_flight: &mut Option<InFlight>) -> Result<i64, Error> {
        let found = client.get(&self.key).keys_only().await?;
        if let Some(kv) = found.first() {
            if self.key_lock.try_lock().is_err() {
                // The task that holds the lock owns the key and will release it.
                *in_flight = None;
            }
            let _key_lock = Arc::clone(self).lock().await;
            delete_created(client, &self.key, kv.create_revision).await?;
        }
        Ok(found.revision())
    }

    /// Waits until the key is written after `revision` or the cleanup deadline passes.
    async fn wait(&self, client: &Client, revision: i64) -> Result<(), Error> {
        let mut puts = client.watch(&self.key).only_puts().from_revision(revision + 1).await?;
        let until = lock(&self.cleanup_until).unwrap_or_else(Instant::now);
        timeout_at(until, puts.try_next()).await.map_or(Ok(()), |put| put.map(drop))
    }
}
