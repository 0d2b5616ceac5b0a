//! Estimates the disk space that an entry will take in the store.

use cetera_proto::wire::raft_request::{DELETE_RANGE, HEADER, LEASE_GRANT, PUT, TXN};

use super::{BRANCHES, OP_DELETE_RANGE, OP_PUT, OP_TXN};
use crate::fields::{Field, fields, messages};
use crate::lease::NO_LEASE;
use crate::quota;
use crate::state::State;

/// A record's header, revisions and version.
const PUT_BYTES: u64 = 40;
/// A tombstone without its key.
const TOMBSTONE_BYTES: u64 = 24;
/// The most keys that are measured per entry. The rest are assumed to be as long as those.
const MEASURED_KEYS_MAX: u64 = 1 << 20;
/// The first field of both requests, and their other fields that matter here.
const KEY: u32 = 1;
const DELETE_RANGE_END: u32 = 2;
const PUT_LEASE: u32 = 3;
const PUT_IGNORE_VALUE: u32 = 5;

/// What an entry adds to the store, in uncompressed bytes and counting both branches of a transaction.
///
/// The tombstone of a leased key is charged to its put, so revoking a lease or deleting one such key costs nothing.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct Footprint {
    /// New values and leases.
    pub growth: u64,
    pub tombstones: u64,
    /// The size of the pairs in the deleted ranges, which a compaction can then free.
    pub deleted: u64,
    measured_keys: u64,
}

impl Footprint {
    pub fn bytes(&self) -> u64 {
        self.growth + self.tombstones
    }

    pub fn include(&mut self, other: Footprint) {
        self.growth += other.growth;
        self.tombstones += other.tombstones;
        self.deleted += other.deleted;
    }
}

impl State {
    /// Returns the footprint of a log entry if it is applied next. Tombstones get a quick upper bound while that is at
    /// most `negligible` bytes, and are measured otherwise.
    pub fn footprint(&self, entry: &[u8], negligible: u64) -> Footprint {
        let mut footprint = Footprint::default();
        let (mut txn, mut nested) = (None, Vec::new());
        match messages(entry).find(|(number, _)| *number != HEADER) {
            Some((PUT, request)) => footprint.growth = self.put_bytes(request),
            Some((DELETE_RANGE, request)) => self.add_deletion(request, negligible, &mut footprint),
            Some((LEASE_GRANT, _)) => footprint.growth = quota::LEASE_GRANT,
            Some((TXN, request)) => txn = Some(request),
            _ => {}
        }
        while let Some(txn) = txn.take().or_else(|| nested.pop()) {
            let ops = messages(txn).filter(|(number, _)| BRANCHES.contains(number)).flat_map(|(_, op)| messages(op));
            for (number, request) in ops {
                match number {
                    OP_PUT => footprint.growth += self.put_bytes(request),
                    OP_DELETE_RANGE => self.add_deletion(request, negligible, &mut footprint),
                    OP_TXN => nested.push(request),
                    _ => {}
                }
            }
        }
        footprint
    }

    /// Returns the size of the tombstones that revoking all leases would write.
    pub fn leased_tombstone_bytes(&self) -> u64 {
        let (keys, bytes) = self.leases.attached_totals();
        bytes + keys * TOMBSTONE_BYTES
    }

    fn put_bytes(&self, request: &[u8]) -> u64 {
        let (mut key, mut is_leased, mut keeps_value) = (&[][..], false, false);
        for field in fields(request) {
            match field {
                (KEY, Field::Message(bytes)) => key = bytes,
                (PUT_LEASE, Field::Int(lease)) => is_leased = lease != 0,
                (PUT_IGNORE_VALUE, Field::Int(flag)) => keeps_value = flag != 0,
                _ => {}
            }
        }
        let kept = if keeps_value { self.store.totals(key, &[]).bytes } else { 0 };
        request.len() as u64 + PUT_BYTES + kept + if is_leased { key.len() as u64 + TOMBSTONE_BYTES } else { 0 }
    }

    fn add_deletion(&self, request: &[u8], negligible: u64, footprint: &mut Footprint) {
        let field = |wanted| messages(request).filter(|(number, _)| *number == wanted).last();
        let [key, end] = [KEY, DELETE_RANGE_END].map(|number| field(number).unwrap_or_default().1);
        if end.is_empty() {
            let bytes = key.len() as u64 + TOMBSTONE_BYTES;
            if bytes <= negligible || self.leases.lease_of(key) == NO_LEASE {
                footprint.tombstones += bytes;
            }
            return;
        }
        let totals = self.store.totals(key, end);
        let mut key_bytes = totals.bytes;
        footprint.deleted += totals.bytes;
        footprint.tombstones += totals.keys * TOMBSTONE_BYTES;
        if totals.keys > 0 && footprint.tombstones + key_bytes > negligible {
            let count = MEASURED_KEYS_MAX.saturating_sub(footprint.measured_keys).clamp(1, totals.keys);
            let measured = self.store.key_lengths(key, end).take(count as usize).sum::<usize>() as u64;
            footprint.measured_keys += count;
            key_bytes = measured + measured.div_ceil(count) * (totals.keys - count);
        }
        footprint.tombstones += key_bytes;
    }
}

/// Returns the ID in a log entry's header.
pub fn request_id(entry: &[u8]) -> Option<u64> {
    let (_, header) = messages(entry).find(|(number, _)| *number == HEADER)?;
    fields(header).find_map(|field| if let (1, Field::Int(id)) = field { Some(id) } else { None })
}
