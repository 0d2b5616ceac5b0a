//! Names the keys that may lack a write, by comparing the salvaged keys with the entries that were not replayed.
//!
//! The outcome of those entries is unknown, so a key whose last logged write was not executed is named too.

use std::collections::BTreeMap;

use cetera_mvcc::{KeyValueRef, View};
use cetera_proto::etcdserverpb::PutRequest;
use cetera_storage::crc::crc32c;

use super::later::LaterRecord;
use super::log::{Write, covers};
use super::source::Source;

#[derive(Default)]
struct Key {
    /// The checksum of the salvaged value, and its lease.
    live: Option<(u32, i64)>,
    /// The logged puts, less the later records that stand in for them.
    surplus: i64,
    /// The value comes from a later record whose put has not been seen yet.
    awaits_put: bool,
    lacks_put: bool,
    /// The last logged put has another value, and follows lost entries, whose records make `surplus` too low.
    differs_after_gap: bool,
    lacks_delete: bool,
}

impl Key {
    fn put(&mut self, put: &PutRequest, is_after_gap: bool) {
        let matches = self.live.is_some_and(|(crc, lease)| {
            (put.ignore_value || crc == crc32c(&put.value)) && (put.ignore_lease || lease == put.lease)
        });
        self.surplus += 1;
        self.differs_after_gap = is_after_gap && !matches;
        self.lacks_put = !(matches && std::mem::take(&mut self.awaits_put));
        self.lacks_delete &= !matches;
    }
}

/// `view` is the state at index `applied`, and `later` has the records that follow it.
pub(super) fn name(source: &Source, view: &View, applied: u64, later: &[LaterRecord], problems: &mut Vec<String>) {
    let Ok(wal) = &source.wal else { return };
    let mut keys = salvaged_keys(source, view, later);
    let mut leased = BTreeMap::<i64, Vec<Vec<u8>>>::new();
    for (name, key) in &keys {
        if let Some((_, lease)) = key.live.filter(|(_, lease)| *lease != 0) {
            leased.entry(lease).or_default().push(name.clone());
        }
    }
    let mut note = |write: Write<'_>, is_after_gap| match write {
        Write::Put(put) => keys.entry(put.key.to_vec()).or_default().put(put, is_after_gap),
        Write::Delete { request, is_conditional } => {
            for (_, key) in keys.range_mut(request.key.to_vec()..).take_while(|(name, _)| covers(request, name)) {
                key.lacks_put &= is_conditional;
                key.lacks_delete = key.live.is_some();
            }
        }
        Write::Revoke(lease) => {
            for name in leased.get(&lease).into_iter().flatten() {
                keys.entry(name.clone()).or_default().lacks_delete = true;
            }
        }
    };
    let ((first, last), through) = (wal.contents.reader.range(), source.applied.unwrap_or(u64::MAX));
    let gap = if first > applied + 1 { applied } else { last.max(applied) };
    let mut skipped = wal.each_write(applied + 1..=gap.min(through), &mut |write| note(write, false));
    skipped.extend(wal.each_write(gap + 1..=through, &mut |write| note(write, true)));
    for (first, last) in skipped {
        problems.push(format!("entries {first} to {last} cannot be decoded, so keys that lack them are not named"));
    }
    for (name, key) in &keys {
        if key.lacks_delete || key.lacks_put && (key.surplus > 0 || key.differs_after_gap) {
            let what = if key.lacks_delete { "deletion" } else { "write" };
            problems.push(format!("key \"{}\" may lack a {what} that could not be replayed", name.escape_ascii()));
        }
    }
}

fn salvaged_keys(source: &Source, view: &View, later: &[LaterRecord]) -> BTreeMap<Vec<u8>, Key> {
    let mut keys = BTreeMap::<Vec<u8>, Key>::new();
    let mut note = |payload: &[u8], is_live: bool, is_later: bool| {
        if let Some(pair) = KeyValueRef::decode(payload) {
            let key = keys.entry(pair.key.to_vec()).or_default();
            key.live = is_live.then(|| (crc32c(pair.value), pair.lease));
            key.awaits_put = is_live && is_later;
            key.surplus -= i64::from(key.awaits_put);
        }
    };
    for payload in view.live(b"\0", b"\0").filter_map(|(_, current)| view.at(current.location).ok()) {
        note(&payload, true, false);
    }
    for record in later {
        _ = record.read(source, |record| note(record.payload, !record.tombstone, true));
    }
    keys
}
