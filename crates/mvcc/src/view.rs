//! Provides consistent snapshots of the store for readers on any thread.
//!
//! A view consists of an immutable index root, the flushed log and their revisions. Readers and the writer never block
//! each other.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cetera_storage::revlog::{Location, LogError, LogReader};

use crate::{
    error::MvccError,
    event::EventRec,
    past::KeyRevision,
    query::{Bounds, RangeQuery, SortTarget},
    range::{RangeTotals, Reading},
    tree::{Totals, Tree},
};

/// The cost in bytes that [`View::weight`] assigns to examining one key in the index.
const KEY_BYTES: u64 = 64;

/// The store at one revision. Cloning increments a few reference counts. A view keeps its index nodes and segment files
/// alive.
#[derive(Clone)]
pub struct View {
    pub(crate) index: Tree,
    pub(crate) log: LogReader,
    pub(crate) current: i64,
    pub(crate) compacted: i64,
    /// Hashes of the most recent compactions, which are served while they are retained (contract D-4).
    pub(crate) hashes: Arc<[HashKv]>,
}

/// etcd's hash of the keyspace (`HashKVResponse`).
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct HashKv {
    /// CRC32C.
    pub hash: u32,
    pub hash_revision: i64,
    /// The compaction watermark, or -1 if the store was never compacted.
    pub compact_revision: i64,
}

impl View {
    /// Returns the revision of this snapshot. An empty store is at 1 (KV-19).
    pub fn revision(&self) -> i64 {
        self.current
    }

    /// Returns the compaction watermark, below which revisions are unreadable, or -1 if the store was never compacted.
    pub fn compacted(&self) -> i64 {
        self.compacted
    }

    pub(crate) fn reading(&self) -> Reading<'_, LogReader> {
        Reading { index: &self.index, source: &self.log, current: self.current, compacted: self.compacted }
    }

    /// Appends the `RangeResponse` fields `kvs` (2), `more` (3) and `count` (4) to `out` (KV-1 to KV-7). On error,
    /// `out` is unchanged.
    pub fn range(&self, query: &RangeQuery<'_>, out: &mut BytesMut) -> Result<RangeTotals, MvccError> {
        self.reading().range(query, out)
    }

    /// Estimates the number of bytes that `query` reads, counting [`KEY_BYTES`] for each key examined. Returns
    /// `u64::MAX` for a span at another revision, whose size is unknown until it is read. O(log n).
    pub fn weight(&self, query: &RangeQuery<'_>) -> u64 {
        let (start, end) = match query.bounds() {
            Bounds::Single(key) => return self.index.get(key).map_or(0, |entry| u64::from(entry.location().len)),
            Bounds::Span(start, end) => (start, end),
        };
        if query.revision > 0 && query.revision != self.current {
            return u64::MAX;
        }
        if query.count_only {
            return 0;
        }
        let Totals { keys, bytes } = self.index.totals(start, end);
        let by_value = query.sort_target == SortTarget::Value;
        let read = match query.limit {
            _ if query.keys_only && !by_value => 0,
            1.. if !by_value => keys.min(query.limit as u64),
            _ => keys,
        };
        query.fetch_limit().map_or(keys, |limit| keys.min(limit)) * KEY_BYTES + bytes / keys.max(1) * read
    }

    /// Returns the state of `key` at `revision` (the latest if 0 or less), using only the index.
    pub fn get(&self, key: &[u8], revision: i64) -> Result<Option<KeyRevision>, MvccError> {
        let reading = self.reading();
        let at = reading.resolve(revision)?;
        Ok(reading.get(key, at))
    }

    /// Returns the encoded KeyValue of `key` at `revision` (the latest if 0 or less).
    pub fn kv(&self, key: &[u8], revision: i64) -> Result<Option<Bytes>, MvccError> {
        match self.get(key, revision)? {
            Some(live) => Ok(Some(self.at(live.location)?)),
            None => Ok(None),
        }
    }

    /// Returns the encoded KeyValue at `mod_revision - 1`, for an event's `prev_kv`. Returns `None` if the event
    /// created the key or that revision is compacted (W-9).
    pub fn previous(&self, event: &EventRec) -> Result<Option<Bytes>, LogError> {
        // The key may have existed at the previous revision and been deleted earlier in the same transaction.
        if event.creates {
            return Ok(None);
        }
        match self.kv(&event.key, event.revision.main - 1) {
            Ok(found) => Ok(found),
            Err(MvccError::Compacted | MvccError::FutureRevision) => Ok(None),
            Err(MvccError::Log(error)) => Err(error),
        }
    }

    /// Returns the payload at a location obtained from this view.
    pub fn at(&self, location: Location) -> Result<Bytes, LogError> {
        self.log.read(location, |record| Bytes::copy_from_slice(record.payload))
    }

    /// Iterates in order over the live keys from `key` to `end`, using etcd's range convention.
    pub fn live<'a>(&'a self, key: &'a [u8], end: &'a [u8]) -> impl Iterator<Item = (&'a [u8], KeyRevision)> {
        self.reading().live(Bounds::new(key, end), self.current)
    }

    /// Returns the number and payload size of the live keys from `key` to `end`, using etcd's range convention. O(log
    /// n).
    pub fn totals(&self, key: &[u8], end: &[u8]) -> Totals {
        match Bounds::new(key, end) {
            Bounds::Span(start, end) => self.index.totals(start, end),
            Bounds::Single(key) => self
                .reading()
                .get(key, self.current)
                .map_or_else(Totals::default, |live| Totals { keys: 1, bytes: u64::from(live.location.len) }),
        }
    }
}
