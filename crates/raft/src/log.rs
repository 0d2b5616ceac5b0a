//! Implements the library's `Storage` trait, with the tail of the log in memory and the rest on disk.
//!
//! This module does not handle durability: entries are added before they are on disk, and the library is notified
//! separately once they are. Applied, durable entries may be dropped from memory at any time. They remain part of the
//! log while the disk has them: their terms stay here ([`Terms`]), and the entries are requested
//! ([`MemoryLog::take_fetch_requests`]), read by the caller and supplied a few MiB at a time ([`MemoryLog::fetched`]).
//! A request for entries that the disk has released returns `Compacted`, which makes the leader send a snapshot.
//!
//! Invariant: entries that a snapshot replaced are never applied, sent or used in a vote again.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Result, Storage, StorageError};

/// Maximum number of applied entries kept in memory for followers; etcd's `snapshot-catchup-entries`.
pub(crate) const KEEP_ENTRIES_MAX: usize = 5_000;
/// Maximum bytes of applied entries kept in memory for followers.
pub(crate) const KEEP_BYTES_MAX: usize = 16 << 20;
/// Maximum memory for the entries of one disk read, unless a single entry is larger. A lagging member costs the leader
/// about twice this: one read is in flight to it while the next is prepared.
pub const FETCH_BYTES_MAX: usize = 2 << 20;
/// Maximum number of cached disk reads; the oldest is evicted first. With [`FETCH_BYTES_MAX`], this bounds the memory
/// used for lagging members.
pub const FETCHES_MAX: usize = 6;
/// Maximum number of waiters on one disk read. Any others are served after their next heartbeat.
const WAITING_MAX: usize = 16;

#[derive(Copy, Clone, Debug)]
pub struct Keep {
    pub entries: usize,
    pub bytes: usize,
}

impl Default for Keep {
    fn default() -> Self {
        Self { entries: KEEP_ENTRIES_MAX, bytes: KEEP_BYTES_MAX }
    }
}

/// Log entries `first..=last`, and the term of the entry before the first.
#[derive(Debug)]
pub(crate) struct MemoryLog {
    hard_state: HardState,
    conf_state: ConfState,
    /// Index and term of the entry before `entries[0]`.
    before: (u64, u64),
    entries: VecDeque<Entry>,
    bytes: usize,
    keep: Keep,
    /// Whether the entries have reached those limits since the start.
    is_trimmed: bool,
    /// The first index that can be read from the disk.
    disk_first: u64,
    terms: Terms,
    fetched: VecDeque<Chunk>,
    pending: RefCell<PendingRequests>,
    /// Snapshots available for sending, by member.
    offers: BTreeMap<u64, Snapshot>,
}

#[derive(Debug, Default)]
struct PendingRequests {
    fetches: Vec<FetchRequest>,
    snapshots: Vec<u64>,
}

#[derive(Debug)]
struct FetchRequest {
    low: u64,
    contexts: Vec<GetEntriesContext>,
    /// Whether the read is in flight.
    reading: bool,
}

/// The result of one disk read. Its entries are freed once they have been sent, and only the range is kept.
#[derive(Debug)]
struct Chunk {
    first: u64,
    /// Exclusive.
    end: u64,
    entries: Vec<Entry>,
}

impl Chunk {
    fn holds(&self, index: u64) -> bool {
        (self.first..self.end).contains(&index) && !self.entries.is_empty()
    }
}

/// The terms of a log, run-length encoded as one (first index, term) pair per term.
#[derive(Clone, Debug, Default)]
pub struct Terms(VecDeque<(u64, u64)>);

impl FromIterator<(u64, u64)> for Terms {
    /// Collects (index, term) pairs in ascending order.
    fn from_iter<I: IntoIterator<Item = (u64, u64)>>(pairs: I) -> Self {
        let mut terms = Self::default();
        pairs.into_iter().for_each(|(index, term)| terms.put(index, term));
        terms
    }
}

impl Terms {
    /// Returns the term at `index`, or `None` before the first known index. Returns the last term for an index past the
    /// end.
    pub fn get(&self, index: u64) -> Option<u64> {
        if let Some((_, term)) = self.0.back().filter(|(first, _)| *first <= index) {
            return Some(*term);
        }
        let at = self.0.partition_point(|(first, _)| *first <= index);
        Some(self.0[at.checked_sub(1)?].1)
    }

    /// Records the term at `index` and discards the terms of later entries.
    pub fn put(&mut self, index: u64, term: u64) {
        while self.0.pop_back_if(|(first, _)| *first >= index).is_some() {}
        if self.0.back().is_none_or(|(_, last)| *last != term) {
            self.0.push_back((index, term));
        }
    }

    pub(crate) fn forget_below(&mut self, index: u64) {
        while self.0.get(1).is_some_and(|(first, _)| *first <= index) {
            self.0.pop_front();
        }
        if let Some((first, _)) = self.0.front_mut() {
            *first = index.max(*first);
        }
    }
}

impl MemoryLog {
    pub(crate) fn new(hard_state: HardState, conf_state: ConfState, before: (u64, u64), entries: Vec<Entry>) -> Self {
        let mut terms = Terms::default();
        terms.put(before.0, before.1);
        for (offset, entry) in entries.iter().enumerate() {
            assert_eq!(entry.index, before.0 + 1 + offset as u64, "log entries must be contiguous");
            terms.put(entry.index, entry.term);
        }
        let bytes = entries.iter().map(|entry| entry.data.len()).sum();
        Self {
            hard_state,
            conf_state,
            before,
            entries: entries.into(),
            bytes,
            keep: Keep::default(),
            is_trimmed: false,
            disk_first: before.0 + 1,
            terms,
            fetched: VecDeque::new(),
            pending: RefCell::default(),
            offers: BTreeMap::new(),
        }
    }

    pub(crate) fn keep(&mut self, keep: Keep) {
        self.keep = keep;
    }

    /// Extends the log back to index `first` on disk. `terms` covers the entries from `first - 1` up to the in-memory
    /// log.
    pub(crate) fn extend_back(&mut self, first: u64, terms: Terms) {
        assert!(
            first > 0 && first <= self.before.0 + 1,
            "log starts at {first} on disk, {} in memory",
            self.before.0 + 1
        );
        let mut all = terms;
        assert!(all.get(first - 1).is_some(), "the term before entry {first} is unknown");
        for (index, term) in &self.terms.0 {
            all.put(*index, *term);
        }
        self.terms = all;
        self.disk_first = first;
    }

    /// Returns the index of the entry before the first one in memory.
    pub(crate) fn before(&self) -> u64 {
        self.before.0
    }

    fn first(&self) -> u64 {
        self.disk_first.min(self.before.0 + 1)
    }

    pub(crate) fn set_conf_state(&mut self, conf_state: ConfState) {
        self.conf_state = conf_state;
    }

    /// Replaces the whole log with a snapshot. The next entry follows `index`.
    pub(crate) fn restore(&mut self, index: u64, term: u64, conf_state: ConfState) {
        let hard_state = std::mem::take(&mut self.hard_state);
        let keep = self.keep;
        *self = Self { keep, ..Self::new(hard_state, conf_state, (index, term), Vec::new()) };
    }

    /// Appends entries, first truncating any existing entries at or after the first new index.
    pub(crate) fn append(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first() else { return };
        assert!(first.index > self.before.0, "entry {} precedes the in-memory log ({})", first.index, self.before.0);
        while self.last() >= first.index {
            let dropped = self.entries.pop_back().expect("the log has an entry at last()");
            self.bytes -= dropped.data.len();
        }
        assert_eq!(self.last() + 1, first.index, "appended entries leave a gap in the log");
        for entry in entries {
            self.bytes += entry.data.len();
            self.terms.put(entry.index, entry.term);
            self.entries.push_back(entry);
        }
    }

    /// Drops the oldest entries, up to `through`, until the limits are met.
    pub(crate) fn trim(&mut self, through: u64) {
        while self.entries.len() > self.keep.entries || self.bytes > self.keep.bytes {
            match self.entries.front() {
                Some(entry) if entry.index <= through => {
                    self.before = (entry.index, entry.term);
                    self.bytes -= entry.data.len();
                    self.entries.pop_front();
                    self.is_trimmed = true;
                }
                _ => break,
            }
        }
    }

    pub(crate) fn unreached_keep(&self) -> Option<Keep> {
        (!self.is_trimmed).then_some(self.keep)
    }

    /// Records that the disk is releasing the entries through this index.
    pub(crate) fn released(&mut self, through: u64) {
        self.disk_first = self.disk_first.max(through + 1);
        self.terms.forget_below(self.first() - 1);
    }

    /// Removes the entries through this index from the log, in memory as well as on disk.
    pub(crate) fn forget(&mut self, through: u64) {
        while let Some(entry) = self.entries.pop_front_if(|entry| entry.index <= through) {
            self.before = (entry.index, entry.term);
            self.bytes -= entry.data.len();
        }
        self.released(through);
    }

    pub(crate) fn get(&self, index: u64) -> Option<&Entry> {
        self.entries.get(usize::try_from(index.checked_sub(self.before.0 + 1)?).ok()?)
    }

    /// Returns whether any disk read is requested, in flight or cached.
    pub(crate) fn is_fetching(&self) -> bool {
        !self.fetched.is_empty() || !self.pending.borrow().fetches.is_empty()
    }

    /// Returns the start indexes of new disk reads. Requests that `may` rejects are dropped; the library repeats them.
    pub(crate) fn take_fetch_requests(&mut self, mut may: impl FnMut(&Self, u64) -> bool) -> Vec<u64> {
        let mut pending = std::mem::take(&mut self.pending).into_inner();
        let mut new = Vec::new();
        pending.fetches.retain_mut(|fetch| {
            let wanted = fetch.reading || may(self, fetch.low);
            if wanted && !fetch.reading {
                fetch.reading = true;
                new.push(fetch.low);
            }
            wanted
        });
        self.pending = RefCell::new(pending);
        new
    }

    /// Stores the entries read from `low` on, or `None` if they are unavailable. Returns the waiting contexts.
    pub(crate) fn fetched(&mut self, low: u64, entries: Option<Vec<Entry>>) -> Vec<GetEntriesContext> {
        match entries.filter(|entries| !entries.is_empty()) {
            // The log was reset, or released these entries, during the read.
            _ if low < self.first() => {}
            Some(entries) => {
                let follow = entries.iter().zip(low..).all(|(entry, index)| entry.index == index);
                let known = entries.iter().all(|entry| self.terms.get(entry.index) == Some(entry.term));
                assert!(follow && known, "entries read from disk at index {low} do not match the log");
                while self.fetched.len() >= FETCHES_MAX {
                    self.fetched.pop_front();
                }
                self.fetched.push_back(Chunk { first: low, end: low + entries.len() as u64, entries });
            }
            // Members that need entries older than those in memory get a snapshot.
            None => self.released(self.before.0),
        }
        let fetches = &mut self.pending.get_mut().fetches;
        let at = fetches.iter().position(|fetch| fetch.low == low);
        at.map(|at| fetches.swap_remove(at).contexts).unwrap_or_default()
    }

    /// Returns the start of the cached read that ends just before `low`, if any.
    pub(crate) fn read_before(&self, low: u64) -> Option<u64> {
        self.fetched.iter().find(|chunk| chunk.end == low).map(|chunk| chunk.first)
    }

    /// Frees the entries of cached reads that contain none of the members' `next` indexes, keeping only their ranges.
    pub(crate) fn free_sent_entries(&mut self, next: impl Iterator<Item = u64> + Clone) {
        for chunk in &mut self.fetched {
            if !next.clone().any(|index| chunk.holds(index)) {
                chunk.entries = Vec::new();
            }
        }
    }

    pub(crate) fn forget_fetched(&mut self) {
        self.fetched.clear();
    }

    pub(crate) fn holds_fetched(&self) -> bool {
        !self.fetched.is_empty()
    }

    /// Returns the members for which the library has requested a snapshot since the last call.
    pub(crate) fn take_snapshot_requests(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.pending.get_mut().snapshots)
    }

    /// Sets the snapshot that the library gets for `member`. `None` withdraws it.
    pub(crate) fn offer(&mut self, member: u64, snapshot: Option<Snapshot>) {
        match snapshot {
            Some(snapshot) => self.offers.insert(member, snapshot),
            None => self.offers.remove(&member),
        };
    }

    fn last(&self) -> u64 {
        self.before.0 + self.entries.len() as u64
    }

    fn request_fetch(&self, low: u64, context: GetEntriesContext) {
        let fetches = &mut self.pending.borrow_mut().fetches;
        match fetches.iter_mut().find(|fetch| fetch.low == low) {
            Some(fetch) if fetch.contexts.len() < WAITING_MAX => fetch.contexts.push(context),
            Some(_) => {}
            None => fetches.push(FetchRequest { low, contexts: vec![context], reading: false }),
        }
    }
}

/// Clones as many entries as fit in `max_size`, and at least one.
fn limited<'a>(entries: impl Iterator<Item = &'a Entry>, max_size: u64) -> Vec<Entry> {
    let mut found = Vec::with_capacity(entries.size_hint().0.min(KEEP_ENTRIES_MAX));
    let mut size = 0;
    for entry in entries {
        size += entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES;
        if size > max_size && !found.is_empty() {
            break;
        }
        found.push(entry.clone());
    }
    found
}

impl Storage for MemoryLog {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), self.conf_state.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        if low < self.first() {
            return Err(Error::Store(StorageError::Compacted));
        }
        assert!(high <= self.last() + 1, "requested entries up to {high}, but the log ends at {}", self.last());
        let max_size = max_size.into().unwrap_or(u64::MAX);
        let count = (high - low) as usize;
        if low > self.before.0 {
            let from = (low - self.before.0 - 1) as usize;
            return Ok(limited(self.entries.iter().skip(from).take(count), max_size));
        }
        if let Some(chunk) = self.fetched.iter().find(|chunk| chunk.holds(low)) {
            let from = (low - chunk.first) as usize;
            return Ok(limited(chunk.entries.iter().skip(from).take(count), max_size));
        }
        // Only unapplied entries are needed synchronously, and those are always in memory.
        assert!(context.can_async(), "entry {low} is needed synchronously, but memory starts after {}", self.before.0);
        self.request_fetch(low, context);
        Err(Error::Store(StorageError::LogTemporarilyUnavailable))
    }

    fn term(&self, index: u64) -> Result<u64> {
        if index + 1 < self.first() {
            return Err(Error::Store(StorageError::Compacted));
        }
        if index > self.last() {
            return Err(Error::Store(StorageError::Unavailable));
        }
        Ok(self.terms.get(index).expect("terms are known from the entry before the first index"))
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.first())
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.last())
    }

    fn snapshot(&self, request_index: u64, to: u64) -> Result<Snapshot> {
        if let Some(snapshot) = self.offers.get(&to).filter(|offer| offer.get_metadata().index >= request_index) {
            return Ok(snapshot.clone());
        }
        let snapshots = &mut self.pending.borrow_mut().snapshots;
        if !snapshots.contains(&to) {
            snapshots.push(to);
        }
        Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable))
    }
}

/// Approximate size of an entry in a message, excluding its data.
pub(crate) const ENTRY_OVERHEAD_BYTES: u64 = 24;

#[cfg(test)]
mod tests {
    use super::*;

    fn log(before: u64, last: u64, bytes: usize) -> MemoryLog {
        let entry = |index| Entry { index, term: 1, data: vec![7; bytes].into(), ..Default::default() };
        let entries = (before + 1..=last).map(entry).collect();
        MemoryLog::new(HardState::default(), ConfState::default(), (before, 1), entries)
    }

    /// The library scans all unapplied entries before it campaigns (raft-rs issue 530), which must not copy their data.
    #[test]
    fn entries_are_shared_and_not_copied() {
        let data = bytes::Bytes::from(vec![7; 1 << 20]);
        let entry = |index| Entry { index, term: 1, data: data.clone(), ..Default::default() };
        let log = MemoryLog::new(HardState::default(), ConfState::default(), (0, 0), (1..=64).map(entry).collect());
        let found = log.entries(1, 65, None, GetEntriesContext::empty(false)).expect("all are there");
        assert_eq!(found.len(), 64);
        assert!(found.iter().all(|entry| entry.data.as_ptr() == data.as_ptr()));
    }

    #[test]
    fn only_applied_entries_beyond_the_limits_are_dropped() {
        let mut log = log(0, 40, 1 << 20);
        log.trim(10);
        assert_eq!(log.before(), 10);
        log.trim(40);
        assert_eq!(log.before(), 24, "sixteen of a MiB each are kept");
        assert_eq!(log.term(24).expect("the term before the first"), 1);
        log.released(24);
        assert!(
            log.entries(24, 26, None, GetEntriesContext::empty(true))
                .is_err_and(|error| { error == Error::Store(StorageError::Compacted) })
        );
    }

    #[test]
    fn entries_that_are_not_in_memory_are_fetched_once() {
        let mut log = log(0, 40, 1 << 20);
        log.trim(40);
        let fetch = |log: &MemoryLog, low| log.entries(low, 41, Some(3 << 20), GetEntriesContext::empty(true));
        for _ in 0..3 {
            assert_eq!(fetch(&log, 5).unwrap_err(), Error::Store(StorageError::LogTemporarilyUnavailable));
        }
        assert_eq!(log.take_fetch_requests(|_, _| true), [5]);
        assert!(fetch(&log, 5).is_err());
        assert!(log.take_fetch_requests(|_, _| true).is_empty(), "a read is in flight");
        let entry = |index| Entry { index, term: 1, data: vec![8; 1 << 20].into(), ..Default::default() };
        assert_eq!(log.fetched(5, Some((5..9).map(entry).collect())).len(), 4);
        let indexes: Vec<u64> = fetch(&log, 6).unwrap().iter().map(|entry| entry.index).collect();
        assert_eq!(indexes, [6, 7]);
        assert_eq!(log.read_before(9), Some(5));
        assert!(fetch(&log, 9).is_err());
        log.free_sent_entries([3, 8].into_iter());
        assert!(fetch(&log, 8).is_ok(), "one of them is still to be sent");
        log.free_sent_entries([3, 9].into_iter());
        assert_eq!(log.fetched.iter().map(|chunk| chunk.entries.capacity()).sum::<usize>(), 0);
        assert_eq!(log.read_before(9), Some(5), "where they began is known all the same");
        assert!(fetch(&log, 8).is_err(), "a rewind reads the entries again");
        assert_eq!(log.take_fetch_requests(|_, low| low == 8), [8]);
        assert_eq!(log.fetched(8, Some(vec![entry(8)])).len(), 1);
        assert!(fetch(&log, 8).is_ok());
        assert!(fetch(&log, 9).is_err());
        assert!(log.take_fetch_requests(|_, _| false).is_empty());
        assert!(fetch(&log, 9).is_err());
        assert_eq!(log.take_fetch_requests(|_, _| true), [9]);
        assert_eq!(log.fetched(9, None).len(), 1, "it waits, and will be told that there is nothing");
        assert_eq!(fetch(&log, 9).unwrap_err(), Error::Store(StorageError::Compacted));
        assert_eq!(log.first_index().unwrap(), log.before() + 1);
    }

    #[test]
    fn terms_are_stored_as_runs() {
        let mut terms = Terms::default();
        for (index, term) in [(4, 1), (5, 1), (6, 2), (7, 2), (8, 5)] {
            terms.put(index, term);
        }
        assert_eq!(
            (3..10).map(|index| terms.get(index)).collect::<Vec<_>>(),
            [None, Some(1), Some(1), Some(2), Some(2), Some(5), Some(5)]
        );
        terms.put(7, 6);
        assert_eq!((terms.get(6), terms.get(7), terms.get(8)), (Some(2), Some(6), Some(6)));
        terms.forget_below(6);
        assert_eq!((terms.get(5), terms.get(6), terms.get(7)), (None, Some(2), Some(6)));
    }
}
