//! Queues committed entries until they are applied, and holds them back while the first one's records are loaded.
//!
//! An entry may read records that are not in memory. A job loads them first, so that the node keeps running instead of
//! waiting for the disk.
//!
//! Invariants:
//!
//! - Entries leave in the order in which they were committed, each at most once.
//! - At most one load is in flight, and no entry leaves until it ends.
//! - Each entry waits at most once, so it is applied even if its records are evicted again.

use std::collections::VecDeque;

use cetera_raft::{Entry, EntryKind};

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
    /// are not in memory. Returns `None` if the queue is empty or a load is in flight.
    pub(crate) fn next<Records>(
        &mut self,
        now_ms: u64,
        cold_records: impl FnOnce(&[u8]) -> Option<Records>,
    ) -> Option<Next<Records>> {
        if self.is_loading() {
            return None;
        }
        let first = self.entries.front()?;
        if first.index > self.waited_index
            && first.kind == EntryKind::Normal
            && let Some(records) = cold_records(&first.data)
        {
            (self.loading_since_ms, self.waited_index) = (Some(now_ms), first.index);
            return Some(Next::Load(records));
        }
        self.bytes -= first.data.len();
        self.entries.pop_front().map(Next::Apply)
    }

    /// Records that the load has ended.
    pub(crate) fn loaded(&mut self) {
        self.loading_since_ms = None;
    }

    /// Drops the entries, because a snapshot covers them. A load in flight still blocks the queue until it ends.
    pub(crate) fn clear(&mut self) {
        (self.entries, self.bytes) = (VecDeque::new(), 0);
    }

    pub(crate) fn entries(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.iter()
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn is_loading(&self) -> bool {
        self.loading_since_ms.is_some()
    }

    /// Returns how long the load in flight has taken so far, or 0 if there is none.
    pub(crate) fn latency_ms(&self, now_ms: u64) -> u64 {
        self.loading_since_ms.map_or(0, |since_ms| now_ms - since_ms)
    }

    /// Returns the size of the entries that wait for the disk. Without a load in flight, none do.
    pub(crate) fn blocked_bytes(&self) -> usize {
        if self.is_loading() { self.bytes } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn entry(index: u64, data: &'static str) -> Entry {
        Entry { index, term: 1, kind: EntryKind::Normal, data: data.into(), annotation: Bytes::new() }
    }

    /// Runs an apply pass in which the requests named `cold` need a load, and describes its actions.
    fn drain(queue: &mut ApplyQueue, now_ms: u64) -> Vec<String> {
        let actions = std::iter::from_fn(|| queue.next(now_ms, |request| (request == b"cold").then_some(())));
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
