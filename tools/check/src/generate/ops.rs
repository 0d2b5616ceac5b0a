//! Generates requests other than transactions.

use bytes::Bytes;
use cetera_proto::etcdserverpb as pb;
use pb::range_request::{SortOrder, SortTarget};

use super::{Generator, Random};
use crate::history::Request;
use crate::keys::{KV, prefix_end};

/// Keys under [`KV`]: two groups that each share a prefix, and two single keys.
pub const NAMES: [&str; 10] = ["a/0", "a/1", "a/2", "a/3", "b/0", "b/1", "b/2", "b/3", "c", "d"];

pub(super) fn named(name: &str) -> Bytes {
    [KV, name.as_bytes()].concat().into()
}

pub(super) fn key(rng: &mut dyn Random) -> Bytes {
    named(NAMES[rng.pick(NAMES.len() as u64) as usize])
}

pub(super) fn one_in(rng: &mut dyn Random, of: u64) -> bool {
    rng.pick(of) == 0
}

/// Picks a range: one group, all workload keys, or the span between two keys.
pub(super) fn span(rng: &mut dyn Random) -> (Bytes, Bytes) {
    match rng.pick(10) {
        0..3 => (named("a/"), prefix_end(&named("a/"))),
        3..5 => (named("b/"), prefix_end(&named("b/"))),
        5..8 => (Bytes::from_static(KV), prefix_end(KV)),
        _ => {
            let (one, other) = (key(rng), key(rng));
            // Equal or reversed bounds form an empty range, which is valid.
            if one < other || one_in(rng, 4) { (one, other) } else { (other, one) }
        }
    }
}

pub(super) fn delete(rng: &mut dyn Random) -> pb::DeleteRangeRequest {
    let (key, range_end) = if one_in(rng, 3) { span(rng) } else { (key(rng), Bytes::new()) };
    pb::DeleteRangeRequest { key, range_end, prev_kv: one_in(rng, 2) }
}

impl Generator {
    /// Returns a value that is unique within the run.
    pub(super) fn value(&self, rng: &mut dyn Random) -> Bytes {
        let mut value = rng.unique().to_string().into_bytes();
        if self.mix.compressible && !one_in(rng, 3) {
            value.push(b'.');
            value.extend(super::shared_text(200 + rng.pick(self.mix.value_bytes_max.clamp(400, 1_500)) as usize));
        } else if one_in(rng, 3) {
            let length = rng.pick(self.mix.value_bytes_max.max(1)) as usize;
            value.push(b'.');
            value.resize(value.len().max(length), b'a' + (length % 26) as u8);
        }
        value.into()
    }

    fn attached(&self, rng: &mut dyn Random) -> i64 {
        if rng.pick(100) >= u64::from(self.mix.attach_percent) || self.known.leases.is_empty() {
            return 0;
        }
        self.known.leases[rng.pick(self.known.leases.len() as u64) as usize]
    }

    pub(super) fn put(&self, rng: &mut dyn Random) -> pb::PutRequest {
        let mut put = pb::PutRequest {
            key: key(rng),
            value: self.value(rng),
            lease: self.attached(rng),
            prev_kv: one_in(rng, 3),
            ..Default::default()
        };
        match rng.pick(24) {
            0 => put.ignore_value = true,
            1..3 => put.ignore_lease = true,
            _ => {}
        }
        if put.ignore_value {
            put.value = Bytes::new();
        }
        if put.ignore_lease {
            put.lease = 0;
        }
        put
    }

    pub(super) fn get(&self, rng: &mut dyn Random) -> pb::RangeRequest {
        let serializable = self.serializable(rng);
        let revision = if one_in(rng, 8) { self.past(rng) } else { 0 };
        pb::RangeRequest { key: key(rng), revision, serializable, ..Default::default() }
    }

    pub(super) fn range(&self, rng: &mut dyn Random) -> pb::RangeRequest {
        let (key, range_end) = span(rng);
        let mut range = pb::RangeRequest { key, range_end, serializable: self.serializable(rng), ..Default::default() };
        if one_in(rng, 4) {
            range.revision = self.past(rng);
        }
        if one_in(rng, 4) {
            range.limit = 1 + rng.pick(5) as i64;
        }
        if one_in(rng, 4) {
            range.sort_order = [SortOrder::None, SortOrder::Ascend, SortOrder::Descend][rng.pick(3) as usize] as i32;
            // Versions and mod revisions can tie. etcd's sort is unstable above 12 elements, but there are fewer keys.
            let target = [SortTarget::Key, SortTarget::Version, SortTarget::Create, SortTarget::Mod, SortTarget::Value];
            range.sort_target = target[rng.pick(5) as usize] as i32;
        }
        match rng.pick(16) {
            0 => range.count_only = true,
            1 => range.keys_only = true,
            2 => range.min_mod_revision = self.near(rng),
            3 => range.max_mod_revision = self.near(rng),
            4 => range.min_create_revision = self.near(rng),
            5 => range.max_create_revision = self.near(rng),
            _ => {}
        }
        range
    }

    fn serializable(&self, rng: &mut dyn Random) -> bool {
        rng.pick(100) < u64::from(self.mix.serializable_percent)
    }

    /// Picks a positive revision near the last observed one.
    pub(super) fn near(&self, rng: &mut dyn Random) -> i64 {
        (self.known.revision + 2 - rng.pick(40) as i64).max(1)
    }

    /// Picks a revision to read: usually a valid one, sometimes one next to the watermark, rarely a future one.
    fn past(&self, rng: &mut dyn Random) -> i64 {
        match rng.pick(16) {
            0 => self.known.revision + 1 + rng.pick(3) as i64,
            1..3 => (self.known.compacted - 1 + rng.pick(3) as i64).max(1),
            3 => 1 + rng.pick(self.known.revision.max(1) as u64) as i64,
            _ => (self.known.revision - rng.pick(25) as i64).max(self.known.compacted).max(1),
        }
    }

    pub(super) fn compact(&self, rng: &mut dyn Random) -> pb::CompactionRequest {
        let behind = rng.pick(self.mix.compact_behind.max(1)) as i64;
        let revision = match rng.pick(20) {
            // These fail as already compacted or as a future revision.
            0 => self.known.compacted.max(1),
            1 => self.known.revision + 50,
            _ => (self.known.revision - behind).max(1),
        };
        pb::CompactionRequest { revision, physical: one_in(rng, 4) }
    }

    /// Generates a lease request, which is a grant if no lease is known.
    pub(super) fn lease(&self, rng: &mut dyn Random) -> Request {
        let known = &self.known.leases;
        if known.is_empty() || one_in(rng, 3) {
            let ttl = 1 + rng.pick(self.mix.lease_ttl_max.max(1)) as i64;
            // Occasionally reuse an ID, or let the server choose.
            let id = match rng.pick(12) {
                0 => known.last().copied().unwrap_or(0),
                1 => 0,
                _ => LEASE_BASE + rng.unique() as i64,
            };
            return Request::LeaseGrant(pb::LeaseGrantRequest { id, ttl });
        }
        let id = known[rng.pick(known.len() as u64) as usize];
        match rng.pick(4) {
            0 => Request::LeaseRevoke(pb::LeaseRevokeRequest { id }),
            1 => Request::LeaseTimeToLive(pb::LeaseTimeToLiveRequest { id, keys: one_in(rng, 2) }),
            _ => Request::LeaseKeepAlive(pb::LeaseKeepAliveRequest { id }),
        }
    }
}

/// Keeps lease IDs distinct from revisions and counts in a trace.
const LEASE_BASE: i64 = 0x1000_0000;
