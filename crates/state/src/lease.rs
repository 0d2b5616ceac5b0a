//! Holds the replicated lease table: each lease's granted TTL, recorded remaining TTL and attached keys. Deadlines
//! belong to the leader's lessor, because apply has no clock (D-10).
//!
//! The table has [`SHARDS`] copy-on-write shards. A checkpoint captures it with a few hundred reference counts, and a
//! later write copies only one shard. The reverse index from keys to leases is derived and private to this module.

mod keys;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use self::keys::Keys;
use crate::auth::SortedKeys;
use crate::error::ApplyError;
use crate::hash::{Kind, fingerprint};

pub(crate) const NO_LEASE: i64 = 0;

/// The maximum TTL in seconds (L-3; etcd `MaxLeaseTTL`).
pub const TTL_MAX_SECONDS: i64 = 9_000_000_000;

/// The highest minimum TTL that etcd's flags allow, in seconds: its election timeout is at most 50 s.
const TTL_MIN_MAX_SECONDS: i64 = 75;

/// Number of copy-on-write shards.
const SHARDS: usize = 256;

/// A lookup in the reverse index costs about as much as walking past this many keys.
const WALK_SHARE: usize = 8;

type Key = Arc<[u8]>;
type Shard = BTreeMap<i64, Lease>;

/// Returns the minimum TTL in seconds (L-2), which lets a lease survive a failover.
pub fn lease_ttl_min(heartbeat_ms: u64, election_ms: u64) -> i64 {
    // Computed in heartbeats, as in etcd (`NewServer`).
    let ticks = election_ms / heartbeat_ms * 3 / 2;
    (ticks * heartbeat_ms).div_ceil(1_000) as i64
}

#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Lease {
    /// The granted TTL in seconds.
    pub ttl: i64,
    /// The remaining TTL in seconds as last recorded in the log. 0 means that the full `ttl` remains (L-13, L-15).
    pub remaining_ttl: i64,
    /// Whether the lease was granted before a migration was finalized. Healthy members may then disagree on parts of it,
    /// which the state hash leaves out for as long as the lease exists:
    ///
    /// - A short TTL, which each etcd member raises to its own minimum.
    /// - The remaining TTL, which etcd 3.5 does not store and snapshots may omit.
    /// - The attached keys. If a key outlived an earlier lease with this ID, etcd attaches it only when it restarts.
    pub(crate) is_inexact: bool,
    keys: Arc<Keys>,
}

impl Lease {
    /// Returns the attached keys in order.
    pub fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.keys.iter().map(|key| &**key)
    }

    pub fn key_count(&self) -> usize {
        self.keys.len()
    }
}

impl SortedKeys for Lease {
    fn first_from(&self, from: &[u8]) -> Option<&[u8]> {
        self.keys.first_from(from).map(|key| &**key)
    }
}

/// All leases and their attached keys.
#[derive(Clone, Debug)]
pub struct LeaseTable {
    shards: Vec<Arc<Shard>>,
    attached: BTreeMap<Key, i64>,
    /// The total length of those keys.
    attached_bytes: usize,
    /// Their number, if this is a read-only copy, in which `attached` is empty.
    stand_in_keys: Option<usize>,
    len: usize,
    /// Sum of fingerprints of every lease and every attachment.
    sum: u64,
}

impl Default for LeaseTable {
    fn default() -> Self {
        Self {
            shards: vec![Arc::default(); SHARDS],
            attached: BTreeMap::new(),
            stand_in_keys: None,
            attached_bytes: 0,
            len: 0,
            sum: 0,
        }
    }
}

impl LeaseTable {
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns the number and the total length of the attached keys.
    pub(crate) fn attached_totals(&self) -> (u64, u64) {
        (self.stand_in_keys.unwrap_or(self.attached.len()) as u64, self.attached_bytes as u64)
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn get(&self, id: i64) -> Option<&Lease> {
        self.shards[shard_of(id)].get(&id)
    }

    /// Returns the lease that a key is attached to, or [`NO_LEASE`].
    pub fn lease_of(&self, key: &[u8]) -> i64 {
        if self.stand_in_keys.is_some() {
            return self.iter().find(|(_, lease)| lease.first_from(key) == Some(key)).map_or(NO_LEASE, |(id, _)| id);
        }
        self.attached.get(key).copied().unwrap_or(NO_LEASE)
    }

    /// Returns all leases with their IDs. The order is arbitrary but the same on all members.
    pub fn iter(&self) -> impl Iterator<Item = (i64, &Lease)> {
        self.shards.iter().flat_map(|shard| shard.iter().map(|(&id, lease)| (id, lease)))
    }

    /// Returns the sum of fingerprints. Equal tables have equal sums regardless of their history.
    pub(crate) fn sum(&self) -> u64 {
        self.sum
    }

    /// Returns a snapshot that another thread can serialize.
    pub(crate) fn snapshot(&self) -> LeaseSnapshot {
        LeaseSnapshot { shards: self.shards.clone() }
    }

    /// Returns a read-only copy. The reverse index is too large to copy, so a search by key visits every lease.
    pub(crate) fn stand_in(&self) -> LeaseTable {
        LeaseTable {
            shards: self.shards.clone(),
            attached: BTreeMap::new(),
            stand_in_keys: Some(self.attached.len()),
            ..*self
        }
    }

    /// Grants a lease (L-1, L-3; etcd `lessor.Grant`). The ID has already been chosen, and the TTL raised to the
    /// minimum (L-2).
    pub(crate) fn grant(&mut self, id: i64, ttl: i64, is_inexact: bool) -> Result<(), ApplyError> {
        if id == NO_LEASE {
            return Err(ApplyError::LeaseNotFound);
        }
        if ttl > TTL_MAX_SECONDS {
            return Err(ApplyError::LeaseTtlTooLarge);
        }
        if self.get(id).is_some() {
            return Err(ApplyError::LeaseExist);
        }
        self.insert(id, ttl, 0, is_inexact);
        Ok(())
    }

    /// Removes a lease and its attachments. The caller deletes the keys, in the order in which the lease returns them
    /// (L-4).
    pub(crate) fn remove(&mut self, id: i64) -> Option<Lease> {
        // Check first, so that a missing lease does not cause a shard to be copied.
        self.get(id)?;
        let lease = self.shard_mut(id).remove(&id)?;
        self.len -= 1;
        self.sum = self.sum.wrapping_sub(lease_fingerprint(id, &lease));
        // A walk costs less per key than a lookup, so it wins if the lease has a large share of all keys.
        let walks = lease.key_count() * WALK_SHARE > self.attached.len();
        if walks {
            self.attached.retain(|_, other| *other != id);
        }
        for key in lease.keys.iter() {
            self.attached_bytes -= key.len();
            if !walks {
                self.attached.remove(key);
            }
            self.sum = self.sum.wrapping_sub(attachment_fingerprint(id, lease.is_inexact, key));
        }
        Some(lease)
    }

    /// Records the remaining TTL of a lease; 0 clears the record (L-13). Returns false if the lease does not exist.
    pub(crate) fn record_remaining(&mut self, id: i64, remaining_ttl: i64) -> bool {
        if self.get(id).is_none() {
            return false;
        }
        let lease = self.shard_mut(id).get_mut(&id).expect("looked up above");
        let before = lease_fingerprint(id, lease);
        lease.remaining_ttl = remaining_ttl;
        let after = lease_fingerprint(id, lease);
        self.sum = self.sum.wrapping_sub(before).wrapping_add(after);
        true
    }

    /// Moves a written key from its old lease to lease `id`, which may be [`NO_LEASE`] (L-14). Only a key that
    /// `existed` can have an old lease, so new keys skip the lookup. If lease `id` does not exist, the key is not
    /// attached, although a put with `ignore_lease` still keeps the ID in its `KeyValue`.
    pub(crate) fn assign(&mut self, key: &[u8], id: i64, existed: bool) {
        if existed && !self.attached.is_empty() {
            if self.lease_of(key) == id {
                return;
            }
            self.detach(key);
        }
        if id != NO_LEASE && self.get(id).is_some() {
            self.attach(id, Arc::from(key));
        }
    }

    /// Detaches a key from its lease, if it has one (L-14).
    pub(crate) fn detach(&mut self, key: &[u8]) {
        let Some(id) = self.attached.remove(key) else {
            return;
        };
        let lease = self.shard_mut(id).get_mut(&id).expect("an attached key's lease exists");
        Arc::make_mut(&mut lease.keys).remove(key);
        let attachment = attachment_fingerprint(id, lease.is_inexact, key);
        self.attached_bytes -= key.len();
        self.sum = self.sum.wrapping_sub(attachment);
    }

    /// Detaches the keys from `key` to `end`, using etcd's range convention. Keys without a lease cost nothing.
    pub(crate) fn detach_range(&mut self, key: &[u8], end: &[u8]) {
        let end = match end {
            [] => return self.detach(key),
            [0] => None,
            _ if end <= key => return,
            _ => Some(end),
        };
        let bounds = (Bound::Included(Key::from(key)), end.map_or(Bound::Unbounded, |end| Bound::Excluded(end.into())));
        let (mut last, mut is_inexact) = (NO_LEASE, false);
        for (detached, id) in self.attached.extract_if(bounds, |_, _| true) {
            self.attached_bytes -= detached.len();
            if std::mem::replace(&mut last, id) != id {
                let shard = Arc::make_mut(&mut self.shards[shard_of(id)]);
                let lease = shard.get_mut(&id).expect("an attached key's lease exists");
                Arc::make_mut(&mut lease.keys).remove_range(key, end);
                is_inexact = lease.is_inexact;
            }
            self.sum = self.sum.wrapping_sub(attachment_fingerprint(id, is_inexact, &detached));
        }
    }

    pub(crate) fn insert(&mut self, id: i64, ttl: i64, remaining_ttl: i64, is_inexact: bool) {
        let lease = Lease { ttl, remaining_ttl, is_inexact, keys: Arc::default() };
        self.sum = self.sum.wrapping_add(lease_fingerprint(id, &lease));
        let replaced = self.shard_mut(id).insert(id, lease);
        assert!(replaced.is_none(), "lease {id:x} granted twice");
        self.len += 1;
    }

    /// Marks all leases as granted by etcd.
    pub(crate) fn inherit(&mut self) {
        self.sum = 0;
        for (&id, lease) in self.shards.iter_mut().flat_map(Arc::make_mut) {
            lease.is_inexact = true;
            self.sum = self.sum.wrapping_add(lease_fingerprint(id, lease));
        }
    }

    pub(crate) fn attach(&mut self, id: i64, key: Key) {
        let lease = self.shard_mut(id).get_mut(&id).expect("the caller looked the lease up");
        Arc::make_mut(&mut lease.keys).insert(key.clone());
        let attachment = attachment_fingerprint(id, lease.is_inexact, &key);
        self.sum = self.sum.wrapping_add(attachment);
        self.attached_bytes += key.len();
        self.attached.insert(key, id);
    }

    fn shard_mut(&mut self, id: i64) -> &mut Shard {
        Arc::make_mut(&mut self.shards[shard_of(id)])
    }

    /// Panics if the table is inconsistent. Takes linear time; intended for tests and simulation.
    pub fn check_invariants(&self) {
        let mut sum = 0u64;
        let mut attachments = 0;
        for (id, lease) in self.iter() {
            sum = sum.wrapping_add(lease_fingerprint(id, lease));
            for key in lease.keys() {
                assert_eq!(self.lease_of(key), id, "the reverse index must map a key to its lease");
                sum = sum.wrapping_add(attachment_fingerprint(id, lease.is_inexact, key));
                attachments += 1;
            }
        }
        assert_eq!(self.attached_totals().0, attachments, "every attached key is in its lease");
        assert_eq!(
            self.iter().flat_map(|(_, lease)| lease.keys()).map(<[u8]>::len).sum::<usize>(),
            self.attached_bytes
        );
        assert_eq!(self.iter().count(), self.len);
        assert_eq!(self.sum, sum);
    }
}

/// Covers the keys of all leases.
impl SortedKeys for LeaseTable {
    fn first_from(&self, from: &[u8]) -> Option<&[u8]> {
        if self.stand_in_keys.is_some() {
            return self.iter().filter_map(|(_, lease)| lease.first_from(from)).min();
        }
        let range = (Bound::Included(from), Bound::Unbounded);
        self.attached.range::<[u8], _>(range).next().map(|(key, _)| &**key)
    }
}

/// A snapshot of the table for a checkpoint. It is `Send` and shares unchanged shards with the table.
#[derive(Clone, Debug)]
pub(crate) struct LeaseSnapshot {
    shards: Vec<Arc<Shard>>,
}

impl LeaseSnapshot {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (i64, &Lease)> {
        self.shards.iter().flat_map(|shard| shard.iter().map(|(&id, lease)| (id, lease)))
    }
}

/// Returns the shard of a lease. IDs are sequential in their low bits, so a multiplication spreads them.
fn shard_of(id: i64) -> usize {
    ((id as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as usize % SHARDS
}

fn lease_fingerprint(id: i64, lease: &Lease) -> u64 {
    if lease.is_inexact {
        return fingerprint(Kind::Lease, &[id as u64, lease.ttl.max(TTL_MIN_MAX_SECONDS) as u64], b"");
    }
    fingerprint(Kind::Lease, &[id as u64, lease.ttl as u64, lease.remaining_ttl as u64], b"")
}

fn attachment_fingerprint(id: i64, is_inexact: bool, key: &[u8]) -> u64 {
    if is_inexact { 0 } else { fingerprint(Kind::Attachment, &[id as u64], key) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(table: &LeaseTable, id: i64) -> Vec<&[u8]> {
        table.get(id).unwrap().keys().collect()
    }

    /// L-1, L-3.
    #[test]
    fn valid_and_invalid_grants() {
        let mut table = LeaseTable::default();
        assert_eq!(table.grant(7, 10, false), Ok(()));
        assert_eq!(table.grant(7, 10, false), Err(ApplyError::LeaseExist));
        assert_eq!(table.grant(8, TTL_MAX_SECONDS + 1, false), Err(ApplyError::LeaseTtlTooLarge));
        assert_eq!(table.grant(8, TTL_MAX_SECONDS, false), Ok(()));
        assert_eq!(table.grant(NO_LEASE, 10, false), Err(ApplyError::LeaseNotFound));
        assert_eq!(table.grant(-5, 10, false), Ok(()), "an explicit id may be negative");
        assert_eq!(table.len(), 3);
        table.check_invariants();
    }

    /// L-14.
    #[test]
    fn a_key_is_attached_to_one_lease() {
        let mut table = LeaseTable::default();
        table.assign(b"a", NO_LEASE, true);
        table.grant(1, 10, false).unwrap();
        table.grant(2, 10, false).unwrap();
        table.assign(b"b", 1, false);
        table.assign(b"a", 1, false);
        table.assign(b"a", 1, true);
        assert_eq!(keys(&table, 1), [b"a", b"b"], "in sorted order (L-4)");
        table.assign(b"a", 2, true);
        assert_eq!((keys(&table, 1), keys(&table, 2)), (vec![&b"b"[..]], vec![&b"a"[..]]));
        table.assign(b"a", NO_LEASE, true);
        table.detach(b"b");
        table.detach(b"b");
        assert_eq!((table.lease_of(b"a"), table.lease_of(b"b")), (NO_LEASE, NO_LEASE));
        table.assign(b"a", 99, true);
        assert_eq!(table.lease_of(b"a"), NO_LEASE, "a lease that does not exist holds nothing");
        table.check_invariants();
    }

    #[test]
    fn detaching_a_range_equals_detaching_its_keys() {
        let key = |number: i64| format!("{number:04}").into_bytes();
        let mut table = LeaseTable::default();
        (1..=3).for_each(|id| table.grant(id, 10, false).unwrap());
        for number in 0..2_000 {
            table.assign(&key(number), if number % 10 == 0 { 2 + number % 20 / 10 } else { 1 }, false);
        }
        for (from, to, end) in
            [(5, 6, vec![]), (7, 7, key(3)), (20, 30, key(30)), (90, 1_500, key(1_500)), (600, 2_000, vec![0])]
        {
            let (mut ranged, mut single) = (table.clone(), table.clone());
            ranged.detach_range(&key(from), &end);
            (from..to).for_each(|number| single.detach(&key(number)));
            ranged.check_invariants();
            assert!(ranged.iter().eq(single.iter()), "from {from} to {to}");
            assert_eq!(ranged.get(1).unwrap().key_count(), single.get(1).unwrap().key_count());
        }
        for id in [2, 1] {
            table.remove(id).unwrap();
            table.check_invariants();
        }
    }

    #[test]
    fn removing_a_lease_detaches_its_keys() {
        let mut table = LeaseTable::default();
        let empty = table.sum();
        table.grant(1, 10, false).unwrap();
        table.assign(b"b", 1, true);
        table.assign(b"a", 1, true);
        let lease = table.remove(1).unwrap();
        assert_eq!(lease.keys().collect::<Vec<_>>(), [b"a", b"b"]);
        assert_eq!(table.lease_of(b"a"), NO_LEASE);
        assert!(table.remove(1).is_none());
        assert!(table.is_empty());
        assert_eq!(table.sum(), empty);
        table.check_invariants();
    }

    /// L-13.
    #[test]
    fn the_remaining_ttl_is_recorded_and_cleared() {
        let mut table = LeaseTable::default();
        table.grant(1, 100, false).unwrap();
        let fresh = table.sum();
        assert!(table.record_remaining(1, 40));
        assert_eq!(table.get(1).unwrap().remaining_ttl, 40);
        assert_ne!(table.sum(), fresh);
        assert!(table.record_remaining(1, 0));
        assert_eq!(table.sum(), fresh);
        assert!(!table.record_remaining(2, 40));
    }

    #[test]
    fn a_snapshot_is_unaffected_by_later_changes() {
        let mut table = LeaseTable::default();
        for id in 1..1000 {
            table.grant(id, id, false).unwrap();
        }
        table.assign(b"k", 5, true);
        let snapshot = table.snapshot();
        let before: Vec<(i64, Lease)> = snapshot.iter().map(|(id, lease)| (id, lease.clone())).collect();
        for id in 1..500 {
            table.remove(id);
        }
        table.assign(b"other", 700, true);
        assert_eq!(snapshot.iter().map(|(id, lease)| (id, lease.clone())).collect::<Vec<_>>(), before);
        assert_eq!(before.len(), 999);
        table.check_invariants();
    }

    #[test]
    fn shards_share_the_load() {
        let mut counts = [0usize; SHARDS];
        for id in 0..25_600 {
            counts[shard_of(0x1abc_2345_6789_0000 + id)] += 1;
        }
        assert!(counts.iter().all(|&n| n > 50 && n < 200), "{counts:?}");
    }
}
