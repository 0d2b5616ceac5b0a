//! Implements the store's single writer, which owns the revision log, the key index and the current revision.
//!
//! # Invariants
//!
//! - An operation is in the index if and only if its record is in the log.
//! - A [`View`] is taken between transactions, so readers see only complete revisions.
//! - The state is a deterministic function of the applied operations, and never depends on time, threads or the disk.
//! - The store never syncs. Acknowledgments rely on the write-ahead log, and checkpoints sync the rest in the
//!   background.

mod compaction;
mod rewrite;

use std::sync::Arc;

use bytes::BytesMut;
use cetera_storage::revlog::{Location, LogError, RevLog};

use crate::{
    changes::Changes,
    error::MvccError,
    garbage::Garbage,
    hash::{CompactionHash, remember},
    query::Bounds,
    range::Reading,
    tree::{Totals, Tree},
    view::{HashKv, View, compaction_feed::Lineage},
};

pub(crate) use self::compaction::{Compaction, Pass, SLICE_REVISIONS};
use self::rewrite::Moving;
pub use self::rewrite::StoreRewrite;

/// Revision of an empty store (contract KV-19).
const FIRST_REVISION: i64 = 1;
/// Size of the buffers that events are allocated from, in bytes.
pub(crate) const ARENA_BYTES: usize = 64 << 10;

/// The single writer of the store.
pub struct Store {
    pub(crate) log: RevLog,
    pub(crate) index: Tree,
    /// Revision of the last committed transaction.
    pub(crate) current: i64,
    pub(crate) compaction: Compaction,
    /// The key at which the pass continues, if it searches the index instead of the log.
    next_key: Option<Vec<u8>>,
    /// Sum of the hashes of all records that survive the finished watermark (see `hash`).
    pub(crate) sum: u64,
    /// Records removed from the index but not yet released from the log.
    pub(crate) garbage: Garbage,
    /// An installed rewrite whose new locations are still being applied to the index.
    pub(crate) moving: Option<Moving>,
    pub(crate) hashes: Arc<[HashKv]>,
    /// Shared with this store's views, to tell them from those of another store.
    lineage: Arc<Lineage>,
    /// The buffer events are encoded into.
    pub(crate) arena: BytesMut,
    pub(crate) changes: Changes,
    /// See [`Store::set_steps_block`].
    steps_block: bool,
    /// See [`Store::checkpoint_growth`].
    pub(crate) checkpoint_growth: u64,
}

impl Store {
    /// Returns whether [`Store::compaction_step`] has work to do.
    pub fn is_compacting(&self) -> bool {
        let Compaction { watermark, finished, pass, .. } = self.compaction;
        !self.garbage.is_empty() || pass.is_some() || watermark > finished
    }

    /// Returns whether [`Store::rewrite_step`] has work to do.
    pub fn is_relocating(&self) -> bool {
        self.moving.is_some()
    }

    /// Creates an empty store at revision 1 on an empty log.
    pub fn create(log: RevLog) -> Store {
        Store::assemble(log, Tree::default(), FIRST_REVISION)
    }

    pub(crate) fn assemble(log: RevLog, index: Tree, current: i64) -> Store {
        Store {
            log,
            index,
            current,
            compaction: Compaction::default(),
            next_key: None,
            sum: 0,
            garbage: Garbage::default(),
            moving: None,
            hashes: Arc::default(),
            lineage: Arc::default(),
            arena: BytesMut::with_capacity(ARENA_BYTES),
            changes: Changes::default(),
            steps_block: false,
            checkpoint_growth: 0,
        }
    }

    /// Returns a copy that provides views, hashes and sizes while another thread writes to this store.
    pub fn stand_in(&mut self) -> Result<Store, LogError> {
        Ok(Store {
            compaction: self.compaction,
            sum: self.sum,
            hashes: self.hashes.clone(),
            lineage: self.lineage.clone(),
            checkpoint_growth: self.checkpoint_growth,
            ..Store::assemble(self.log.stand_in()?, self.index.clone(), self.current)
        })
    }

    /// Sets whether compaction and rewrite steps wait for the disk even if the log defers its writes.
    pub fn set_steps_block(&mut self, steps_block: bool) {
        self.steps_block = steps_block;
    }

    fn may_block(&self) -> bool {
        self.steps_block || !self.log.defers_writes()
    }

    /// Sets the number of changes above which a revision is summarized instead of producing events. For tests.
    pub fn set_events_max(&mut self, events: usize) {
        self.changes.events_max = events;
    }

    /// Returns the revision of the last committed transaction.
    pub fn revision(&self) -> i64 {
        self.current
    }

    /// Returns the compaction watermark, or -1 if the store was never compacted.
    pub fn compacted(&self) -> i64 {
        self.compaction.watermark
    }

    /// Counts the keys from `key` to `end`, using etcd's range convention. O(log n).
    pub fn key_count(&self, key: &[u8], end: &[u8]) -> u64 {
        self.reading(self.current).count(Bounds::new(key, end), self.current)
    }

    /// Like [`View::totals`].
    pub fn totals(&self, key: &[u8], end: &[u8]) -> Totals {
        match Bounds::new(key, end) {
            Bounds::Span(start, end) => self.index.totals(start, end),
            Bounds::Single(key) => self.index.get(key).map(|entry| Totals::of(&entry.newest())).unwrap_or_default(),
        }
    }

    /// Returns the lengths of the live keys from `key` to `end`, using etcd's range convention.
    pub fn key_lengths<'a>(&'a self, key: &'a [u8], end: &'a [u8]) -> impl Iterator<Item = usize> {
        self.reading(self.current).live(Bounds::new(key, end), self.current).map(|(key, _)| key.len())
    }

    /// Returns a reader at revision `current`, which is the last committed revision or that of the open transaction.
    pub(crate) fn reading(&self, current: i64) -> Reading<'_, RevLog> {
        Reading { index: &self.index, source: &self.log, current, compacted: self.compaction.watermark }
    }

    /// Moves the compaction watermark to `revision`. Reads below it fail with `Compacted` immediately, and
    /// [`Store::compaction_step`] reclaims the space later (KV-18).
    pub fn compact(&mut self, revision: i64) -> Result<(), MvccError> {
        if revision <= self.compaction.watermark {
            return Err(MvccError::Compacted);
        }
        if revision > self.current {
            return Err(MvccError::FutureRevision);
        }
        // A log that cannot be flushed must not prevent the compaction.
        if self.lineage.has_subscribers()
            && let Ok(before) = self.view()
        {
            self.lineage.announce(&before);
        }
        self.compaction.watermark = revision;
        Ok(())
    }

    /// Like [`Store::compact`], but also returns a job that computes the compaction's hash (contract D-4).
    pub fn compact_hashed(&mut self, revision: i64) -> Result<CompactionHash, MvccError> {
        let before = self.view()?;
        self.compact(revision)?;
        Ok(CompactionHash::new(before, revision))
    }

    /// Stores a compaction's hash for future views. Only the ten newest are kept.
    pub fn remember_hash(&mut self, hash: HashKv) {
        self.hashes = remember(&self.hashes, hash);
    }

    /// Flushes the log and returns a snapshot. Fails if the disk is full or faulty. A full disk loses
    /// no data, and the call can be retried.
    pub fn view(&mut self) -> Result<View, LogError> {
        self.log.flush()?;
        Ok(View {
            index: self.index.clone(),
            log: self.log.reader(),
            current: self.current,
            compacted: self.compaction.watermark,
            hashes: self.hashes.clone(),
            lineage: self.lineage.clone(),
        })
    }

    /// Returns the record sum and its finished watermark (see the `hash` module). Members that have applied the same
    /// entries and finished the same compaction have the same sum.
    pub fn hash_sum(&self) -> (u64, i64) {
        (self.sum, self.compaction.finished)
    }

    /// Returns the revision log, for queries about its size and health.
    pub fn log(&self) -> &RevLog {
        &self.log
    }

    /// Returns the revision log, for its maintenance. Appending to it or releasing records corrupts the store.
    pub fn log_mut(&mut self) -> &mut RevLog {
        &mut self.log
    }

    /// Returns the locations of the live keys from `key` to `end`, using etcd's range convention.
    pub fn locations<'a>(&'a self, key: &'a [u8], end: &'a [u8]) -> impl Iterator<Item = Location> {
        self.reading(self.current).live(Bounds::new(key, end), self.current).map(|(_, live)| live.location)
    }

    /// Checks the invariants that hold between transactions.
    pub fn check_invariants(&self) {
        let Compaction { watermark, finished, .. } = self.compaction;
        assert!(finished <= watermark && watermark <= self.current, "{finished} {watermark} {}", self.current);
        assert!(self.changes.is_empty(), "a transaction left its changes behind");
        if finished == watermark {
            assert!(self.garbage.is_empty(), "a finished pass left {} records", self.garbage.iter().count());
        }
    }
}
