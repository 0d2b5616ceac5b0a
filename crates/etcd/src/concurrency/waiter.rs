//! Implements the wait queue behind locks and elections.
//!
//! A wait queue is the set of keys under a prefix, ordered by creation revision. Each waiter watches only its
//! predecessor, so a release wakes one waiter.

use std::fmt;
use std::sync::{Arc, Mutex};

use ::bytes::Bytes;

use super::Session;
use super::key_lock::{KeyGuard, Slot};
use super::layout::{LIMIT_GROWTH, Layout};
use super::ledger::Tenure;
use super::ownership::Ownership;
use super::wait::{back_off, commit_idempotent, delete_created, deletion};
use crate::release::{Release, Request};
use crate::sync::lock;
use crate::{Compare, Delete, Error, Get, Header, KeyValue, LeaseLost, Put, Txn};

/// Tracks a put of a locked key. Dropping it while the outcome is unknown starts the cleanup task.
struct PendingPut<'a> {
    session: &'a Session,
    slot: Arc<Slot>,
    tenure: &'a mut Tenure,
}

impl Drop for PendingPut<'_> {
    fn drop(&mut self) {
        if self.tenure.in_doubt && !self.slot.extend_cleanup() {
            let (slot, client) = (Arc::clone(&self.slot), self.session.client().clone());
            self.session.in_background(None, |in_flight| slot.clean_up(client, in_flight));
        }
    }
}

/// Returns a session's key in a wait queue, named as in Go.
pub(super) fn own_key(prefix: &Bytes, session: &Session) -> Bytes {
    [&prefix[..], session.lease().id().to_string().as_bytes()].concat().into()
}

/// A request to join a wait queue.
pub(super) struct Claim {
    /// The key and value to write.
    pub(super) key: Bytes,
    pub(super) value: Bytes,
    /// The prefix and the form of the keys to wait for.
    pub(super) prefix: Bytes,
    pub(super) layout: Layout,
}

/// A session's entry in a wait queue. Dropping it deletes the key in the background.
pub(super) struct Waiter {
    pub(super) session: Session,
    /// `None` after the waiter has left the queue.
    held: Mutex<Option<(Tenure, KeyGuard)>>,
    ownership: Ownership,
    /// The key as it was when the waiter joined.
    pub(super) kv: KeyValue,
    /// The header of the response that showed this waiter at the front.
    pub(super) header: Header,
}

impl Waiter {
    /// Joins the queue and waits to reach the front.
    pub(super) async fn wait_for(session: &Session, claim: Claim) -> Result<Waiter, Error> {
        let waiting = async {
            let key_lock = session.key_locks().lock(&claim.key).await;
            let (mut waiter, is_first) =
                Waiter::take(session, key_lock, &claim, Txn::new()).await?.ok_or(Error::LeaseLost)?;
            if !is_first {
                waiter.wait(&claim).await?;
            }
            Ok(waiter)
        };
        session.while_alive(waiting).await
    }

    /// Joins the queue if it is empty, and otherwise fails with [`Error::Locked`].
    pub(super) async fn try_for(session: &Session, claim: Claim) -> Result<Waiter, Error> {
        let trying = async {
            let Claim { key, prefix, layout, .. } = &claim;
            let key_lock = || session.key_locks().try_lock(key).ok_or(Error::Locked);
            let if_empty = Txn::new().when(Compare::missing(prefix).prefix());
            let mut taken = Waiter::take(session, key_lock()?, &claim, if_empty).await?;
            let any = Get::new(prefix).prefix().keys_only();
            if taken.is_none() && layout.first(session.client(), prefix, any).await?.kvs.is_empty() {
                // The keys under the prefix belong to nested names.
                taken = Waiter::take(session, key_lock()?, &claim, Txn::new()).await?;
            }
            let (mut waiter, is_first) = taken.ok_or(Error::Locked)?;
            if is_first || waiter.predecessor(&claim).await?.is_none() {
                return Ok(waiter);
            }
            waiter.leave().await.and(Err(Error::Locked))
        };
        session.while_alive(trying).await
    }

    /// Creates the claim's key if it is missing and `conditions` hold. Returns the waiter and whether its key is the
    /// oldest under the prefix, or `None` if the key does not exist afterward.
    pub(super) async fn take(
        session: &Session,
        key_lock: KeyGuard,
        claim: &Claim,
        conditions: Txn,
    ) -> Result<Option<(Waiter, bool)>, Error> {
        let Claim { key, value, prefix, .. } = claim;
        let reads = [Get::new(key), Get::new(prefix).first_created().keys_only()];
        let txn = conditions
            .when(Compare::missing(key))
            .then(Put::new(key, value).lease(session))
            .then_all(reads.clone())
            .or_else_all(reads);
        let mut tenure = session.tenure(key);
        let pending = PendingPut { session, slot: Arc::clone(&key_lock.slot), tenure: &mut tenure };
        loop {
            let response = commit_idempotent(session.client(), &txn, &mut pending.tenure.in_doubt).await?;
            let Some(kv) = response.kvs().find(|kv| kv.key == key) else { return Ok(None) };
            let is_spent = if response.succeeded { Tenure::repeats } else { Tenure::was_released };
            if is_spent(pending.tenure, kv.create_revision) {
                // If this future is dropped now, the key must still be deleted.
                let in_doubt = std::mem::replace(&mut pending.tenure.in_doubt, true);
                delete_created(session.client(), key, kv.create_revision).await?;
                pending.tenure.in_doubt = in_doubt;
                continue;
            }
            drop(pending);
            let is_first = response.kvs().last().is_none_or(|first| first.create_revision >= kv.create_revision);
            return Ok(Some((Waiter::resume(session, key_lock, tenure, kv.clone(), response.header), is_first)));
        }
    }

    /// Wraps a key that the session already owns.
    pub(super) fn resume(
        session: &Session,
        key_lock: KeyGuard,
        tenure: Tenure,
        kv: KeyValue,
        header: Header,
    ) -> Waiter {
        tenure.confirm(kv.create_revision);
        let held = Mutex::new(Some((tenure, key_lock)));
        Waiter { session: session.clone(), held, ownership: Ownership::default(), kv, header }
    }

    /// Waits until this key is the oldest in the queue.
    async fn wait(&mut self, claim: &Claim) -> Result<(), Error> {
        loop {
            let waited = match self.predecessor(claim).await {
                Ok(None) => return Ok(()),
                Ok(Some(key)) => deletion(self.session.client(), &key, self.header.revision).await,
                Err(error) => Err(error),
            };
            if let Err(error) = waited {
                back_off(error).await?;
            }
        }
    }

    /// Returns the key ahead of this one in the queue, and updates the header.
    async fn predecessor(&mut self, Claim { prefix, layout, .. }: &Claim) -> Result<Option<Bytes>, Error> {
        let own = Get::new(&self.kv.key).keys_only();
        let older = Get::new(prefix).last_created().max_create_revision(self.kv.create_revision - 1).keys_only();
        let mut limit = 1;
        loop {
            let found = self.session.client().txn().then(own.clone()).then(older.clone().limit(limit)).await?;
            let mut kvs = found.kvs();
            if kvs.next().is_none_or(|own| own.create_revision != self.kv.create_revision) {
                return Err(Error::LeaseLost);
            }
            self.header = found.header;
            let predecessor = kvs.find(|kv| layout.owns(prefix, &kv.key));
            if predecessor.is_some() || found.kvs().count() as i64 <= limit {
                return Ok(predecessor.map(|kv| kv.key.clone()));
            }
            limit = limit.saturating_mul(LIMIT_GROWTH);
        }
    }

    /// Waits until the session is lost or the key is gone.
    pub(super) async fn lost(&self) -> LeaseLost {
        let reason = self.ownership.lost(&self.session, &self.kv.key, self.kv.create_revision).await;
        if reason == LeaseLost::Ended {
            // Let the session join the queue again while the caller still has the old guard.
            *lock(&self.held) = None;
        }
        reason
    }

    fn release(&self) -> Release {
        let request = Request::Commit(Txn::new().when(self.exists()).then(Delete::new(&self.kv.key)));
        Release { client: self.session.client().clone(), request, ttl: self.session.lease().ttl() }
    }

    /// Returns a condition that is true while this entry exists.
    pub(super) fn exists(&self) -> Compare {
        Compare::create_revision(&self.kv.key).eq(self.kv.create_revision)
    }

    /// Deletes the key and waits for confirmation. If the request fails, it is retried in the background.
    ///
    /// # Errors
    ///
    /// Returns [`Error::LeaseLost`] if the key was already gone.
    pub(super) async fn leave(self) -> Result<(), Error> {
        let deleting = delete_created(self.session.client(), &self.kv.key, self.kv.create_revision);
        let was_there = self.session.while_alive(deleting).await?;
        *lock(&self.held) = None;
        if was_there { Ok(()) } else { Err(Error::LeaseLost) }
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let Some((tenure, key_lock)) = lock(&self.held).take() else { return };
        // From now on, the session deletes the key even if the task below never runs.
        drop(tenure);
        let (client, key, created) = (self.session.client().clone(), self.kv.key.clone(), self.kv.create_revision);
        self.session.in_background(Some(self.release()), |in_flight| async move {
            while let Err(error) = delete_created(&client, &key, created).await
                && back_off(error).await.is_ok()
            {}
            drop((key_lock, in_flight));
        });
    }
}

impl fmt::Debug for Waiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Place").field("key", &self.kv.key).field("created", &self.kv.create_revision).finish()
    }
}
