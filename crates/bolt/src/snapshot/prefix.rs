//! Reads the keys under a prefix from a database file, as a server running on that file would return them.

use std::collections::BTreeMap;

use cetera_mvcc::KeyValueRef;
use cetera_proto::mvccpb::KeyValue;
use prost::Message as _;

use crate::file::{Database, ReadAt, ReadError};
use crate::schema::record::{bad_record, record_key};
use crate::schema::{Records, Tables};

/// The keys under a prefix at one revision. Only the keys are held in memory; values are read on demand.
pub struct Prefix<'a, S> {
    database: &'a Database<S>,
    /// The file offset and length of each key's record.
    records: BTreeMap<Box<[u8]>, (u64, u64)>,
    /// The revision that was read.
    pub revision: i64,
}

/// The file does not contain the requested revision.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Unavailable {
    /// The oldest revision that the file contains.
    pub first: i64,
    /// The newest revision that the file contains.
    pub last: i64,
}

impl<'a, S: ReadAt> Prefix<'a, S> {
    /// Finds the keys that are live at `revision`, or at the latest revision for 0.
    pub fn read(
        database: &'a Database<S>,
        prefix: &[u8],
        revision: i64,
    ) -> Result<Result<Self, Unavailable>, ReadError> {
        let first = Tables::read(database)?.meta.compacted().unwrap_or(1).max(1);
        let (mut last, mut records, mut cursor) = (first, BTreeMap::new(), Records::new(database)?);
        while let Some(record) = cursor.next()? {
            last = last.max(record.revision.main);
            let bad = || bad_record(&record_key(record.revision, record.tombstone), "not a key-value pair");
            let key = KeyValueRef::decode(record.payload).ok_or_else(bad)?.key;
            // The record of a revision bump has no key.
            if key.is_empty() || !key.starts_with(prefix) || (revision > 0 && record.revision.main > revision) {
                continue;
            }
            if record.tombstone {
                records.remove(key);
            } else {
                let (key, bytes) = (Box::from(key), record.payload.len() as u64);
                records.insert(key, (cursor.payload_offset(), bytes));
            }
        }
        let revision = if revision > 0 { revision } else { last };
        if !(first..=last).contains(&revision) {
            return Ok(Err(Unavailable { first, last }));
        }
        Ok(Ok(Self { database, records, revision }))
    }

    /// Returns the pairs in key order.
    pub fn pairs(&self) -> impl ExactSizeIterator<Item = Result<KeyValue, ReadError>> {
        self.records.iter().map(|(key, &(offset, bytes))| {
            KeyValue::decode(&self.database.bytes_at(offset, bytes)?[..]).map_err(|error| bad_record(key, error))
        })
    }
}
