//! Computes etcd's HashKV from a database file, giving the result that a server running on that file would return.

use std::collections::HashMap;

use cetera_mvcc::{KeyValueRef, MvccError};
use cetera_storage::revlog::Record;

use super::live::{Part, fingerprint};
use crate::file::{Database, ReadAt, ReadError};
use crate::schema::record::{bad_record, record_key};
use crate::schema::{KEY, Records, Tables};

/// The hash and the revisions that it covers. See [`cetera_mvcc::HashKv`] for the equivalent on a live store.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct HashKv {
    /// CRC-32C.
    pub hash: u32,
    /// The highest revision included in the hash.
    pub hash_revision: i64,
    /// The revision of the last compaction, or -1 if there was none.
    pub compact_revision: i64,
}

/// Maximum number of keys in memory. Their table takes at most 66 MiB, and more keys cost further passes.
const KEYS_MAX: usize = 900_000;

/// The newest record of a key at some revision.
struct Newest {
    /// Its position among all records.
    number: usize,
    /// Stays true if the key was written again in the same transaction.
    is_deleted: bool,
    /// Whether the record is at that very revision.
    is_current: bool,
}

impl HashKv {
    /// Computes the hash at `revision`, or at the latest revision for 0. The inner error is the one that a server
    /// returns if the revision is unavailable.
    pub fn read<S: ReadAt>(database: &Database<S>, revision: i64) -> Result<Result<Self, MvccError>, ReadError> {
        Self::read_with(database, revision, KEYS_MAX)
    }

    pub(super) fn read_with<S: ReadAt>(
        database: &Database<S>,
        revision: i64,
        keys_max: usize,
    ) -> Result<Result<Self, MvccError>, ReadError> {
        // A server resumes an unfinished compaction when it starts.
        let compacted = Tables::read(database)?.meta.compacted().unwrap_or(-1);
        let (mut last, mut count, mut has_compacted) = (compacted.max(1), 0, false);
        // This is the result if the hash includes every record.
        let mut hash = crc32c::crc32c(KEY.as_bytes());
        each(database, |_, record, _| {
            (last, count) = (last.max(record.revision.main), count + 1);
            has_compacted |= record.revision.main <= compacted;
            if !has_compacted && (revision <= 0 || record.revision.main <= revision) {
                hash = append(hash, record);
            }
        })?;
        if revision > 0 && revision < compacted {
            return Ok(Err(MvccError::Compacted));
        }
        if revision > last {
            return Ok(Err(MvccError::FutureRevision));
        }
        let revision = if revision > 0 { revision } else { last };
        if has_compacted {
            let mut live = live_at(database, revision, count, keys_max)?;
            if live.iter().all(|bits| *bits == 0) {
                live = live_at(database, compacted, count, keys_max)?;
            }
            hash = crc32c::crc32c(KEY.as_bytes());
            each(database, |number, record, _| {
                let stays = || live.get(number / 8).is_some_and(|bits| bits >> (number % 8) & 1 == 1);
                if record.revision.main <= revision && (record.revision.main > compacted || stays()) {
                    hash = append(hash, record);
                }
            })?;
        }
        Ok(Ok(Self { hash, hash_revision: revision, compact_revision: compacted }))
    }
}

fn append(hash: u32, record: &Record<'_>) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c_append(hash, &record_key(record.revision, record.tombstone)), record.payload)
}

/// Returns a bit for each of the `count` records, which is set for the newest put of each key that is live at `revision`.
fn live_at<S: ReadAt>(
    database: &Database<S>,
    revision: i64,
    count: usize,
    keys_max: usize,
) -> Result<Vec<u8>, ReadError> {
    let (mut live, mut parts) = (vec![0; count.div_ceil(8)], vec![Part::default()]);
    while let Some(mut part) = parts.pop() {
        let mut keys = HashMap::<u128, Newest>::new();
        each(database, |number, record, key| {
            let key = fingerprint(key);
            if record.revision.main > revision || !part.contains(key) {
                return;
            }
            let is_deleted = record.tombstone || keys.get(&key).is_some_and(|it| it.is_deleted && it.is_current);
            keys.insert(key, Newest { number, is_deleted, is_current: record.revision.main == revision });
            if keys.len() > keys_max {
                parts.push(part.split());
                keys.retain(|key, _| part.contains(*key));
            }
        })?;
        for Newest { number, .. } in keys.values().filter(|newest| !newest.is_deleted && newest.number < count) {
            live[number / 8] |= 1 << (number % 8);
        }
    }
    Ok(live)
}

/// Passes each record to `take`, with its position and its key.
fn each<S: ReadAt>(database: &Database<S>, mut take: impl FnMut(usize, &Record<'_>, &[u8])) -> Result<(), ReadError> {
    let (mut records, mut number) = (Records::new(database)?, 0);
    while let Some(record) = records.next()? {
        let pair = KeyValueRef::decode(record.payload);
        let bad = || bad_record(&record_key(record.revision, record.tombstone), "not a key-value pair");
        take(number, &record, pair.ok_or_else(bad)?.key);
        number += 1;
    }
    Ok(())
}
