//! Implements write transactions.
//!
//! Each operation immediately updates the index and the log's pending buffer, so later operations in the transaction
//! see it. Other readers do not see it until the next [`Store::view`].
//!
//! There is no rollback. Everything that could reject a transaction, such as a compacted revision, a missing lease or
//! the quota, is checked before its first write (contract TX-7), and the writes themselves cannot fail.

use std::cell::Cell;

use bytes::{Bytes, BytesMut};
use cetera_storage::{
    revision::Revision,
    revlog::{Location, LogError, RevLog},
};

use crate::{
    changes::Kind,
    checkpoint::REVISION_BYTES,
    encode::KeyValueRef,
    error::MvccError,
    event::{EventRec, encode_delete, encode_put, key_range},
    hash::record_hash,
    past::KeyRevision,
    query::{Bounds, RangeQuery},
    range::{RangeTotals, Reading},
    scan::Selection,
    store::Store,
    tree::{Key, KeyEnd, KeyEntry, Totals},
};

/// An open write transaction.
///
/// # Panics
/// If it is dropped after a write without [`WriteTxn::commit`], unless a read from the log failed. In that case, the
/// store must not be used again.
pub struct WriteTxn<'a> {
    store: &'a mut Store,
    /// The revision at which the transaction began. Its writes use the next one.
    begin: i64,
    /// Number of operations written so far.
    written: i64,
    /// Set when a read from the log fails. The store, including any partial writes, is then unusable.
    broken: Cell<bool>,
}

impl Store {
    /// Starts a transaction. All its writes share one main revision.
    pub fn begin(&mut self) -> WriteTxn<'_> {
        let begin = self.current;
        WriteTxn { store: self, begin, written: 0, broken: Cell::new(false) }
    }
}

impl WriteTxn<'_> {
    /// Returns the revision that reads see: the starting revision, or the transaction's own once it has written (TX-8).
    pub fn revision(&self) -> i64 {
        self.begin + i64::from(self.written > 0)
    }

    pub fn written(&self) -> i64 {
        self.written
    }

    fn reading(&self) -> Reading<'_, RevLog> {
        self.store.reading(self.revision())
    }

    /// Returns the current state of `key`, including this transaction's writes.
    pub fn get(&self, key: &[u8]) -> Option<KeyRevision> {
        self.reading().get(key, self.revision())
    }

    /// Returns whether the payload at `location` can be read without waiting for the disk.
    pub fn is_cached(&self, location: Location) -> bool {
        self.store.log.is_cached(location)
    }

    /// Returns a copy of the payload at a location obtained from this transaction.
    pub fn read(&self, location: Location) -> Result<Bytes, LogError> {
        self.noted(self.store.log.read(location, |record| Bytes::copy_from_slice(record.payload)))
    }

    fn noted<T>(&self, read: Result<T, LogError>) -> Result<T, LogError> {
        self.broken.set(self.broken.get() || read.is_err());
        read
    }

    /// Like [`View::range_within`](crate::View::range_within), but includes this transaction's writes.
    pub fn range_within(
        &self,
        query: &RangeQuery<'_>,
        budget: &mut u64,
        out: &mut BytesMut,
    ) -> Result<Option<RangeTotals>, MvccError> {
        let totals = self.reading().range(query, budget, out);
        self.broken.set(self.broken.get() || matches!(totals, Err(MvccError::Log(_))));
        totals
    }

    /// Like [`View::reserve`](crate::View::reserve), but includes this transaction's writes.
    pub fn reserve(&self, query: &RangeQuery<'_>, budget: &mut u64) -> bool {
        self.reading().reserve(query, budget)
    }

    /// Selects the pairs of `query` as this transaction sees them now, to be read from a view after it has committed.
    pub fn select(&self, query: &RangeQuery<'_>) -> Result<Selection, MvccError> {
        let at = self.reading().resolve(query.revision)?;
        Ok(Selection::new(query, self.next().min(Revision::new(at + 1, 0))))
    }

    /// Selects the pair that the most recent operation, a put of `key`, replaced.
    pub fn select_replaced(&self, key: &[u8]) -> Selection {
        Selection::new(&RangeQuery { key, ..Default::default() }, Revision::new(self.begin + 1, self.written - 1))
    }

    /// Iterates in order over the live keys from `key` to `end`, using etcd's range convention.
    pub fn live<'b>(&'b self, key: &'b [u8], end: &'b [u8]) -> impl Iterator<Item = (Key<'b>, KeyRevision)> {
        self.reading().live(Bounds::new(key, end), self.revision())
    }

    /// Returns the totals of the live keys from `start` up to `end`, or to the last key. O(log n).
    pub fn totals(&self, start: &[u8], end: Option<&[u8]>) -> Totals {
        self.store.index.totals(start, end.map_or(KeyEnd::Open, KeyEnd::Before))
    }

    /// Writes one pair (KV-13) and returns the location of the pair that it replaces.
    pub fn put(&mut self, key: &[u8], value: &[u8], lease: i64) -> Option<Location> {
        let revision = self.next();
        let Store { log, index, arena, changes, sum, .. } = &mut *self.store;
        let mut replaced = None;
        index.push(key, |old| {
            let live = old.map(KeyEntry::newest).filter(|newest| !newest.is_tombstone());
            replaced = live.map(|live| live.location);
            let kv = KeyValueRef {
                key,
                create_revision: live.map_or(revision.main, |live| live.created),
                mod_revision: revision.main,
                version: live.map_or(1, |live| live.version + 1),
                value,
                lease,
            };
            let start = encode_put(arena, &kv);
            let payload = &arena[start..];
            let location = log.append(revision, false, &[payload]);
            *sum = sum.wrapping_add(record_hash(revision, false, payload));
            changes.push(arena, start, key, revision, if live.is_some() { Kind::Update } else { Kind::Create });
            KeyRevision { modified: revision, created: kv.create_revision, version: kv.version, location }
        });
        // A checkpoint lists a leased key again under its lease.
        self.store.checkpoint_growth += REVISION_BYTES + key.len() as u64 * if lease == 0 { 1 } else { 2 };
        self.written += 1;
        replaced
    }

    /// Deletes the live keys from `key` to `end`, using etcd's range convention, and returns their number. Keys are
    /// deleted in order, each at its own sub revision, and passed to `deleted` with the location of their last pair
    /// (KV-17).
    pub fn delete_range(&mut self, key: &[u8], end: &[u8], deleted: &mut dyn FnMut(&[u8], Location)) -> u64 {
        let bounds = Bounds::new(key, end);
        let count = self.reading().count(bounds, self.revision());
        if count == 0 {
            return 0;
        }
        self.expect(count as usize);
        let mut next = self.next();
        let Store { log, index, arena, changes, sum, .. } = &mut *self.store;
        let mut delete = |key: &[u8], last: Location| {
            let revision = next;
            next.sub += 1;
            let start = encode_delete(arena, key, revision.main);
            // A tombstone's payload is a KeyValue with only the key: the event's KeyValue without its last field.
            let payload = &arena[start..key_range(start, key.len()).end];
            let location = log.append(revision, true, &[payload]);
            *sum = sum.wrapping_add(record_hash(revision, true, payload));
            changes.push(arena, start, key, revision, Kind::Delete);
            deleted(key, last);
            (revision, location)
        };
        match bounds {
            Bounds::Span(start, end) => index.delete_range(start, end, delete),
            Bounds::Single(key) => index.push(key, |entry| {
                let (revision, location) = delete(key, entry.expect("the key was just counted").newest().location);
                KeyRevision::tombstone(revision, location)
            }),
        }
        self.store.checkpoint_growth += count * REVISION_BYTES;
        self.written = next.sub;
        count
    }

    /// Reserves capacity for the events of `changes` more changes.
    pub fn expect(&mut self, changes: usize) {
        self.store.changes.reserve(changes);
    }

    /// Commits the transaction and appends its events to `events`. Returns the store's revision, which is incremented
    /// only if the transaction wrote something (TX-10, KV-20).
    pub fn commit(mut self, events: &mut Vec<EventRec>) -> i64 {
        let revision = self.revision();
        self.store.changes.commit(&mut self.store.log, events);
        self.store.current = revision;
        self.written = 0;
        revision
    }

    fn next(&self) -> Revision {
        Revision::new(self.begin + 1, self.written)
    }
}

impl Drop for WriteTxn<'_> {
    fn drop(&mut self) {
        assert!(
            self.written == 0 || self.broken.get() || std::thread::panicking(),
            "a transaction at revision {} was dropped after {} writes",
            self.begin + 1,
            self.written
        );
    }
}
