//! Computes etcd's HashKV from a database file, giving the result that a server running on that file would return.

use std::collections::HashMap;

use cetera_mvcc::{KeyValueRef, MvccError};
use cetera_storage::revision::Revision;
use cetera_storage::revlog::Record;

use super::live::fingerprint;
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

/// The state of a key at some revision.
struct Newest {
    revision: Revision,
    /// Stays true if the key was written again in the same transaction.
    is_deleted: bool,
}

/// Key states by fingerprint. Uses about 50 bytes per key, regardless of the number of records.
type State = HashMap<u128, Newest>;

impl HashKv {
    /// Computes the hash at `revision`, or at the latest revision for 0. The inner error is the one that a server
    /// returns if the revision is unavailable.
    pub fn read<S: ReadAt>(database: &Database<S>, revision: i64) -> Result<Result<Self, MvccError>, ReadError> {
        let meta = Tables::read(database)?.meta;
        // A server resumes an unfinished compaction when it starts.
        let compacted = meta.compacted().unwrap_or(-1);
        let mut last = compacted.max(1);
        each(database, |record, _| last = last.max(record.revision.main))?;
        if revision > 0 && revision < compacted {
            return Ok(Err(MvccError::Compacted));
        }
        if revision > last {
            return Ok(Err(MvccError::FutureRevision));
        }
        let revision = if revision > 0 { revision } else { last };
        let mut state = state_at(database, revision)?;
        if state.values().all(|newest| newest.is_deleted) {
            state = state_at(database, compacted)?;
        }
        let mut hash = crc32c::crc32c(KEY.as_bytes());
        each(database, |record, key| {
            let stays = || {
                let newest = state.get(&fingerprint(key));
                !record.tombstone && newest.is_some_and(|it| !it.is_deleted && it.revision == record.revision)
            };
            if record.revision.main <= revision && (record.revision.main > compacted || stays()) {
                hash = crc32c::crc32c_append(hash, &record_key(record.revision, record.tombstone));
                hash = crc32c::crc32c_append(hash, record.payload);
            }
        })?;
        Ok(Ok(Self { hash, hash_revision: revision, compact_revision: compacted }))
    }
}

/// Returns the state of all keys at the end of `revision`.
fn state_at<S: ReadAt>(database: &Database<S>, revision: i64) -> Result<State, ReadError> {
    let mut state = State::new();
    each(database, |record, key| {
        if record.revision.main > revision {
            return;
        }
        let newest = Newest { revision: record.revision, is_deleted: record.tombstone };
        let before = state.insert(fingerprint(key), newest);
        let deleted_here = before.is_some_and(|it| it.is_deleted && it.revision.main == revision);
        if deleted_here && let Some(newest) = state.get_mut(&fingerprint(key)) {
            newest.is_deleted = true;
        }
    })?;
    Ok(state)
}

/// Passes each record and its key to `take`.
fn each<S: ReadAt>(database: &Database<S>, mut take: impl FnMut(&Record<'_>, &[u8])) -> Result<(), ReadError> {
    let mut records = Records::new(database)?;
    while let Some(record) = records.next()? {
        let pair = KeyValueRef::decode(record.payload);
        let bad = || bad_record(&record_key(record.revision, record.tombstone), "not a key-value pair");
        take(&record, pair.ok_or_else(bad)?.key);
    }
    Ok(())
}
