//! Computes the summary that `etcdutl snapshot status` prints.

use cetera_proto::mvccpb::KeyValue;
use cetera_state::version::Version;
use prost::Message as _;

use super::live::Live;
use crate::file::{Database, ReadAt, ReadError};
use crate::schema::record::{bad_record, parse_record_key};
use crate::schema::{KEY, Records, Tables};

/// Maximum number of keys held in memory while counting, which limits memory use to about 100 MB.
const KEYS_MAX: usize = 3 << 20;

/// The five fields that `etcdutl snapshot status` reports.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Status {
    /// CRC-32C of all buckets, keys and values.
    pub hash: u32,
    /// The revision of the last record.
    pub revision: i64,
    /// Number of live keys at that revision.
    pub total_keys: u64,
    /// Total size of the pages in use.
    pub total_bytes: u64,
    /// The storage version, or `None` before etcd 3.6.
    pub version: Option<Version>,
}

impl Status {
    /// Reads the entire file and validates all of its pages.
    pub fn read<S: ReadAt>(database: &Database<S>) -> Result<Self, ReadError> {
        Self::read_with(database, KEYS_MAX)
    }

    pub(super) fn read_with<S: ReadAt>(database: &Database<S>, keys_max: usize) -> Result<Self, ReadError> {
        let (mut hash, mut revision, mut live) = (0, 0, Live::default());
        database.check(|bucket, entry| {
            let Some(entry) = entry else {
                hash = crc32c::crc32c_append(hash, bucket);
                return Ok(());
            };
            hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, entry.key), entry.value);
            if bucket == KEY.as_bytes() {
                let bad = |flaw: String| bad_record(entry.key, flaw);
                let (at, is_deleted) = parse_record_key(entry.key).map_err(|flaw| bad(flaw.to_owned()))?;
                let pair = KeyValue::decode(entry.value).map_err(|error| bad(error.to_string()))?;
                revision = at.main;
                live.change(&pair.key, is_deleted, keys_max);
            }
            Ok(())
        })?;
        let (mut total_keys, mut parts) = live.finish();
        while let Some(part) = parts.pop() {
            let (mut live, mut records) = (Live::new(part), Records::new(database)?);
            while let Some(record) = records.next()? {
                let pair = KeyValue::decode(record.payload).unwrap_or_default();
                live.change(&pair.key, record.tombstone, keys_max);
            }
            let (count, put_off) = live.finish();
            total_keys += count;
            parts.extend(put_off);
        }
        let version = Tables::read(database)?.meta.storage_version;
        Ok(Self { hash, revision, total_keys, total_bytes: database.bytes(), version })
    }
}
