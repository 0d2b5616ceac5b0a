//! Rejects a write whose net effect would take a prefix past its limit.
//!
//! A prefix's usage is the number and stored size of its live keys, which the index sums anyway. A write that does not
//! add to the usage succeeds even if the prefix is already past its limit.
//!
//! Past a size limit, an existing key may still grow within its allowance (`allowances.rs`). Moving bytes to another
//! key earns no new allowance, so the excess stays bounded.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::{KeyValueRef, prefix_end};
use cetera_proto::ceterapb::Limit;
use cetera_proto::etcdserverpb::{DeleteRangeRequest, PutRequest};

use super::{Source as _, WriteContext, key_value};
use crate::allowances::ALLOWANCE_BYTES_MAX;
use crate::error::{ApplyError, Failure};
use crate::usage_limits::id_of;

/// The writes of one entry, which have passed all other checks.
#[derive(Default)]
pub(super) struct Writes<'a> {
    puts: BTreeMap<&'a [u8], &'a PutRequest>,
    /// The start and the exclusive end of each deleted range.
    deletes: Vec<(&'a [u8], Option<Vec<u8>>)>,
}

#[derive(Default)]
struct Growth {
    keys: i64,
    bytes: i64,
    /// The part of `bytes` that is due to longer revision and version numbers. It alone never rejects a write.
    incidental_bytes: i64,
    /// The further part of `bytes` that the keys' allowances cover.
    allowed_bytes: i64,
}

/// The changes to the allowances of the keys that an entry puts.
#[derive(Default)]
pub(super) struct Spending<'a>(Vec<(&'a [u8], i64)>);

impl Spending<'_> {
    /// Records the changes. This must follow the writes, because a delete drops its key's record.
    pub(super) fn record(self, w: &mut WriteContext<'_>) {
        self.0.into_iter().for_each(|(key, bytes)| w.allowances.spend(key, bytes));
    }
}

impl<'a> Writes<'a> {
    pub(super) fn put(&mut self, request: &'a PutRequest) {
        self.puts.insert(&request.key, request);
    }

    pub(super) fn delete(&mut self, DeleteRangeRequest { key, range_end, .. }: &'a DeleteRangeRequest) {
        let end = match &range_end[..] {
            [] => Some([key, &[0][..]].concat()),
            [0] => None,
            end if end <= &key[..] => return,
            end => Some(end.to_vec()),
        };
        let range = (Bound::Included(&key[..]), end.as_deref().map_or(Bound::Unbounded, Bound::Excluded));
        for undone in self.puts.range::<[u8], _>(range).map(|(key, _)| *key).collect::<Vec<_>>() {
            self.puts.remove(undone);
        }
        self.deletes.push((key, end));
    }

    pub(super) fn check(mut self, w: &WriteContext<'_>) -> Result<Spending<'a>, Failure> {
        self.merge_deletes();
        let (mut changes, mut full) = (Vec::new(), BTreeSet::new());
        let mut growths: BTreeMap<&[u8], (&Limit, Growth)> = BTreeMap::new();
        for &put in self.puts.values() {
            let mut limits = w.limits.of_key(&put.key).peekable();
            if limits.peek().is_none() {
                continue;
            }
            let added = self.growth(w, put)?;
            changes.push((
                &put.key[..],
                if added.keys > 0 { ALLOWANCE_BYTES_MAX } else { added.bytes - added.incidental_bytes },
            ));
            for limit in limits {
                let (_, growth) = growths.entry(&limit.prefix).or_insert((limit, Growth::default()));
                growth.keys += added.keys;
                growth.bytes += added.bytes;
                growth.incidental_bytes += added.incidental_bytes;
                growth.allowed_bytes += if limit.has_allowance { added.allowed_bytes } else { 0 };
            }
        }
        for (prefix, (limit, mut growth)) in growths {
            let prefix_end = prefix_end(prefix);
            for (start, end) in &self.deletes {
                let (start, end) = (prefix.max(start), end.iter().chain(&prefix_end).min());
                if end.is_none_or(|end| start < &end[..]) {
                    let deleted = w.txn.totals(start, end.map(Vec::as_slice));
                    growth.keys -= deleted.keys as i64;
                    growth.bytes -= deleted.bytes as i64;
                }
            }
            let used = w.txn.totals(prefix, prefix_end.as_deref());
            let exceeds = |limit: i64, used: u64, added: i64| {
                limit > 0 && used as i64 + if is_injected(Bug::LimitIgnoresGrowth) { 0 } else { added } > limit
            };
            let is_keys = growth.keys > 0 && exceeds(limit.keys, used.keys, growth.keys);
            let is_full = exceeds(limit.bytes, used.bytes, growth.bytes);
            if is_keys || is_full && growth.bytes > growth.incidental_bytes + growth.allowed_bytes {
                return Err(ApplyError::OverLimit { limit: id_of(limit), is_keys }.into());
            }
            if is_full && limit.has_allowance {
                full.insert(prefix);
            }
        }
        let is_any_growing = changes.iter().any(|(_, bytes)| *bytes > 0);
        for (key, bytes) in &mut changes {
            if full.is_empty() || !w.limits.of_key(key).any(|limit| full.contains(&limit.prefix[..])) {
                *bytes = -ALLOWANCE_BYTES_MAX;
            } else if is_any_growing {
                // The bytes that this key frees may have paid for another.
                *bytes = (*bytes).max(0);
            }
        }
        Ok(Spending(changes))
    }

    /// Sorts the deleted ranges and joins those that overlap.
    fn merge_deletes(&mut self) {
        self.deletes.sort();
        self.deletes.dedup_by(|(start, end), (_, earlier_end)| {
            let overlaps = earlier_end.as_deref().is_none_or(|earlier_end| *start <= earlier_end);
            if overlaps {
                *earlier_end = earlier_end.take().zip(end.take()).map(|(one, other)| one.max(other));
            }
            overlaps
        });
    }

    /// Returns what a put adds, after the deletes.
    fn growth(&self, w: &WriteContext<'_>, put: &PutRequest) -> Result<Growth, Failure> {
        let key = &put.key[..];
        let last_delete = self.deletes[..self.deletes.partition_point(|(start, _)| *start <= key)].last();
        let is_deleted = last_delete.is_some_and(|(_, end)| end.as_deref().is_none_or(|end| key < end));
        let old = w.get(key).filter(|_| !is_deleted);
        let kept =
            old.filter(|_| put.ignore_value || put.ignore_lease).map(|old| w.payload(old.location)).transpose()?;
        let kept = kept.as_deref().map(key_value).unwrap_or_default();
        let revision = w.revision() + 1;
        let new = KeyValueRef {
            key,
            create_revision: old.map_or(revision, |old| old.created),
            mod_revision: revision,
            version: old.map_or(1, |old| old.version + 1),
            value: if put.ignore_value { kept.value } else { &put.value },
            lease: if put.ignore_lease { kept.lease } else { put.lease },
        };
        let bytes = new.encoded_len() as i64;
        Ok(old.map_or(Growth { keys: 1, bytes, ..Growth::default() }, |old| {
            let in_place = KeyValueRef { mod_revision: old.modified.main, version: old.version, ..new };
            let incidental_bytes = bytes - in_place.encoded_len() as i64;
            let is_miscounted = is_injected(Bug::LimitCountsCompressed);
            let old_bytes = if is_miscounted { old.location.stored_bytes() as i64 } else { old.location.len.into() };
            let allowed_bytes = (bytes - old_bytes - incidental_bytes).min(w.allowances.left(key, old_bytes)).max(0);
            Growth { keys: 0, bytes: bytes - old_bytes, incidental_bytes, allowed_bytes }
        }))
    }
}
