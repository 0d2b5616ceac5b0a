//! Provides consistent snapshots of the store for readers on any thread.
//!
//! A view consists of an immutable index root, the flushed log and their revisions. Readers and the writer never block
//! each other.

pub(crate) mod compaction_feed;

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cetera_storage::revlog::{Cold, Location, LogError, LogReader};

use self::compaction_feed::Lineage;
use crate::{
    error::MvccError,
    past::KeyRevision,
    query::{Bounds, RangeQuery},
    range::{RangeTotals, Reading},
    tree::{Key, Totals, Tree},
};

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
    /// Identifies the store. After a repair, the same revision of another store may have other contents.
    pub(crate) lineage: Arc<Lineage>,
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
    /// Returns a view for one full scan; see [`LogReader::releasing_pages`].
    pub fn releasing_pages(self) -> Self {
        Self { log: self.log.releasing_pages(), ..self }
    }

    /// Returns a view whose scans of history fail with [`LogError::Cold`] instead of waiting for the disk. Reads by key
    /// or location still wait; check them with [`View::cold`] first.
    pub fn nonblocking(self) -> Self {
        Self { log: self.log.nonblocking(), ..self }
    }

    /// See [`LogReader::saved_bytes`].
    pub fn saved_bytes(&self) -> u64 {
        self.log.saved_bytes()
    }

    /// Returns those of the records that cannot be read without waiting for the disk, if any.
    pub fn cold(&self, locations: impl IntoIterator<Item = Location>) -> Option<Cold> {
        self.log.cold(locations)
    }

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
        Ok(self.range_within(query, &mut { u64::MAX }, out)?.expect("the budget is unlimited"))
    }

    /// Like [`View::range`], but subtracts the bytes that the query reads from `budget`. Returns `None`, without
    /// changing `out`, if the budget is too small or the query would wait for the disk. Use [`View::select`] for such a
    /// range. A budget of `u64::MAX` always suffices.
    pub fn range_within(
        &self,
        query: &RangeQuery<'_>,
        budget: &mut u64,
        out: &mut BytesMut,
    ) -> Result<Option<RangeTotals>, MvccError> {
        self.reading().range(query, budget, out)
    }

    /// Subtracts the bytes that `query` reads at the latest revision from `budget`. Returns false if it is too small
    /// or the query would wait for the disk.
    pub fn reserve(&self, query: &RangeQuery<'_>, budget: &mut u64) -> bool {
        self.reading().reserve(query, budget)
    }

    /// Returns whether this view can take the place of `older` for reads at `revision` or later.
    pub fn can_replace(&self, older: &View, revision: i64) -> bool {
        Arc::ptr_eq(&self.lineage, &older.lineage) && self.current >= older.current && self.compacted <= revision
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

    /// Returns the payload at a location obtained from this view.
    pub fn at(&self, location: Location) -> Result<Bytes, LogError> {
        self.log.read(location, |record| Bytes::copy_from_slice(record.payload))
    }

    /// Iterates in order over the live keys from `key` to `end`, using etcd's range convention.
    pub fn live<'a>(&'a self, key: &'a [u8], end: &'a [u8]) -> impl Iterator<Item = (Key<'a>, KeyRevision)> {
        self.reading().live(Bounds::new(key, end), self.current)
    }

    /// Returns the number and payload size of the live keys from `key` to `end`, using etcd's range convention. O(log
    /// n).
    pub fn totals(&self, key: &[u8], end: &[u8]) -> Totals {
        match Bounds::new(key, end) {
            Bounds::Span(start, end) => self.index.totals(start, end),
            Bounds::Single(key) => {
                self.reading().get(key, self.current).map_or_else(Totals::default, |live| Totals::of(&live))
            }
        }
    }
}
