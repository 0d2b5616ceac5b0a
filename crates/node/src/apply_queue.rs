//! Queues committed entries until they are applied, and holds them back while a job works on an earlier one.
//!
//! An entry may read records that are not in memory, or delete many keys. A job then loads those records or applies the
//! entry, so that the node keeps running.
//!
//! Invariants:
//!
//! - Entries leave in the order in which they were committed, each at most once.
//! - At most one job is in flight, and no entry leaves until it ends.
//! - Each entry waits for at most one load, so it is applied even if its records are evicted again.

use std::collections::VecDeque;

use cetera_raft::{Entry, EntryKind};

/// A step deletes fewer keys than this many long applies, however they are divided among its entries.
const LONG_APPLIES_PER_STEP: u64 = 4;

#[derive(Debug, Default)]
pub(crate) struct ApplyQueue {
    entries: VecDeque<Entry>,
    /// The total size of the entries' data.
    bytes: usize,
    /// Whether a ready has arrived since the last [`ApplyQueue::take_due`].
    has_new_ready: bool,
    /// When the load in flight started.
    loading_since_ms: Option<u64>,
    /// The index of the last entry that waited for a load.
    waited_index: u64,
    /// The keys that the entries of this step have deleted.
    deleted: u64,
    long: Long,
    /// Whether entries have been queued ever since a long apply.
    is_draining: bool,
}

/// The stage of a long apply.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
enum Long {
    #[default]
    None,
    /// The first entry, which deletes this many keys, waits for the end of the step.
    Due(u64),
    Running,
}

/// The next action for the first entry in the queue.
#[derive(Debug)]
pub(crate) enum Next<Records> {
    Apply(Entry),
    /// Load these records, and then call [`ApplyQueue::loaded`].
    Load(Records),
}

impl ApplyQueue {
    /// Appends the committed entries of a ready, which may have none.
    pub(crate) fn push_ready(&mut self, committed: Vec<Entry>) {
        self.bytes += committed.iter().map(|entry| entry.data.len()).sum::<usize>();
        if self.entries.is_empty() {
            // Reuse the ready's allocation.
            self.entries = committed.into();
        } else {
            self.entries.extend(committed);
        }
        self.has_new_ready = true;
    }

    /// Returns whether an apply pass is due: entries are queued, or a ready has arrived since the last call. Even a
    /// ready without entries needs a pass, which reports the applied index to the Raft group.
    pub(crate) fn take_due(&mut self) -> bool {
        std::mem::take(&mut self.has_new_ready) || !self.entries.is_empty()
    }

    /// Removes the first entry, or starts a load for it if `cold_records` finds that its request needs records that
    /// are not in memory. Returns `None` if the queue is empty or blocked. An entry with at least `long_deletions`
    /// blocks it, and leaves through [`ApplyQueue::end_step`].
    pub(crate) fn next<Records>(
        &mut self,
        now_ms: u64,
        cold_records: impl FnOnce(&[u8]) -> Option<Records>,
        deletions: impl FnOnce(&[u8]) -> u64,
        long_deletions: u64,
    ) -> Option<Next<Records>> {
        if self.is_blocked() {
            return None;
        }
        self.is_draining &= !self.entries.is_empty();
        let first = self.entries.front()?;
        if first.index > self.waited_index
            && first.kind == EntryKind::Normal
            && let Some(records) = cold_records(&first.data)
        {
            (self.loading_since_ms, self.waited_index) = (Some(now_ms), first.index);
            return Some(Next::Load(records));
        }
        let deletions = if first.kind == EntryKind::Normal { deletions(&first.data) } else { 0 };
        self.deleted += deletions;
        if deletions > 0 && deletions.max(self.deleted / LONG_APPLIES_PER_STEP) >= long_deletions {
            (self.long, self.is_draining) = (Long::Due(deletions), true);
            return None;
        }
        self.pop().map(Next::Apply)
    }

    fn pop(&mut self) -> Option<Entry> {
        self.entries.pop_front().inspect(|entry| self.bytes -= entry.data.len())
    }

    /// Removes the entry that needs a long apply, if there is one, and returns it with its deletions. The queue then
    /// stays blocked until [`ApplyQueue::applied`].
    pub(crate) fn end_step(&mut self) -> Option<(Entry, u64)> {
        self.deleted = 0;
        let Long::Due(deletions) = self.long else { return None };
        self.long = Long::Running;
        self.pop().map(|entry| (entry, deletions))
    }

    /// Records that the long apply has ended.
    pub(crate) fn applied(&mut self) {
        (self.long, self.has_new_ready) = (Long::None, true);
    }

    /// Records that the load has ended.
    pub(crate) fn loaded(&mut self) {
        self.loading_since_ms = None;
    }

    /// Drops the entries, because a snapshot covers them. A load in flight still blocks the queue until it ends.
    pub(crate) fn clear(&mut self) {
        assert_ne!(self.long, Long::Running, "a state was installed during a long apply");
        (self.entries, self.bytes, self.long) = (VecDeque::new(), 0, Long::None);
    }

    pub(crate) fn entries(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.iter()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn is_blocked(&self) -> bool {
        self.loading_since_ms.is_some() || self.long != Long::None
    }

    /// Returns whether a long apply explains the queued entries.
    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining && self.loading_since_ms.is_none()
    }

    /// Returns how long the load in flight has taken so far, or 0 if there is none.
    pub(crate) fn latency_ms(&self, now_ms: u64) -> u64 {
        self.loading_since_ms.map_or(0, |since_ms| now_ms - since_ms)
    }

    /// Returns the size of the entries that wait for a job.
    pub(crate) fn blocked_bytes(&self) -> usize {
        if self.is_blocked() { self.bytes } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn entry(index: u64, data: &'static str) -> Entry {
        Entry { index, term: 1, kind: EntryKind::Normal, data: data.into(), annotation: Bytes::new() }
    }

    /// Runs an apply pass in which the requests named `cold` need a load, and describes its actions. Each `x` in a
    /// request deletes a key, and three make a long apply.
    fn drain(queue: &mut ApplyQueue, now_ms: u64) -> Vec<String> {
        let deletions = |request: &[u8]| if request.starts_with(b"x") { request.len() as u64 } else { 0 };
        let actions =
            std::iter::from_fn(|| queue.next(now_ms, |request| (request == b"cold").then_some(()), deletions, 3));
        let describe = |next| match next {
            Next::Apply(entry) => format!("apply {}", entry.index),
            Next::Load(()) => "load".to_owned(),
        };
        actions.map(describe).collect()
    }

    #[test]
    fn a_load_blocks_later_entries_and_is_not_repeated() {
        let mut queue = ApplyQueue::default();
        queue.push_ready(vec![entry(1, "a"), entry(2, "cold")]);
        assert_eq!(queue.blocked_bytes(), 0);
        assert_eq!(drain(&mut queue, 100), ["apply 1", "load"]);
        queue.push_ready(vec![entry(3, "bc"), entry(4, "cold")]);
        assert!(drain(&mut queue, 110).is_empty());
        assert_eq!((queue.blocked_bytes(), queue.latency_ms(130)), (10, 30));

        queue.loaded();
        assert_eq!((queue.blocked_bytes(), queue.latency_ms(130)), (0, 0));
        assert_eq!(drain(&mut queue, 130), ["apply 2", "apply 3", "load"]);
        assert_eq!(queue.blocked_bytes(), 4);
    }

    #[test]
    fn one_large_delete_or_many_small_ones_end_the_step() {
        let mut queue = ApplyQueue::default();
        queue.push_ready((1..=9).map(|index| entry(index, if index == 2 { "xxx" } else { "xx" })).collect());
        for (applied, long) in [(1, (2, 3)), (5, (8, 2))] {
            assert_eq!(drain(&mut queue, 0).len(), applied);
            assert_eq!(queue.end_step().map(|(entry, deletions)| (entry.index, deletions)), Some(long));
            assert!(drain(&mut queue, 0).is_empty() && queue.end_step().is_none());
            queue.applied();
            assert!(queue.is_draining());
        }
        assert_eq!(drain(&mut queue, 0), ["apply 9"]);
        assert!(!queue.is_draining());
    }

    #[test]
    fn a_membership_change_needs_no_records() {
        let mut queue = ApplyQueue::default();
        queue.push_ready(vec![Entry { kind: EntryKind::ConfChange, ..entry(1, "cold") }]);
        assert_eq!(drain(&mut queue, 0), ["apply 1"]);
    }

    #[test]
    fn a_load_in_flight_outlasts_a_snapshot() {
        let mut queue = ApplyQueue::default();
        queue.push_ready(vec![entry(1, "cold")]);
        assert_eq!(drain(&mut queue, 0), ["load"]);
        queue.clear();
        queue.push_ready(vec![entry(9, "a")]);
        assert!(drain(&mut queue, 0).is_empty());
        assert_eq!(queue.blocked_bytes(), 1);
        queue.loaded();
        assert_eq!(drain(&mut queue, 0), ["apply 9"]);
    }

    #[test]
    fn a_pass_is_due_once_after_a_ready_and_while_entries_remain() {
        let mut queue = ApplyQueue::default();
        assert!(!queue.take_due());
        queue.push_ready(Vec::new());
        assert_eq!([queue.take_due(), queue.take_due()], [true, false]);
        queue.push_ready(vec![entry(1, "a")]);
        assert_eq!([queue.take_due(), queue.take_due()], [true, true]);
    }
}
