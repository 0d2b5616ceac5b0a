//! Tracks the write-ahead log's free space for threads that must not block on a write in progress.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cetera_storage::wal::Wal;

use crate::event::{Event, WalWrite};

/// Space reserved per proposal, in addition to its data, and per batch.
const RECORD_OVERHEAD_BYTES: usize = 128;
const BATCH_OVERHEAD_BYTES: usize = 128;
/// Free space below which the next segment is urgent.
const URGENT_BELOW_BYTES: u64 = 4 << 20;

/// The log's free space, readable without its lock. Updated by the log writer and the owner of the write queue.
#[derive(Debug)]
pub struct LogSpace {
    /// The log has reached its size limit or the disk is full. Proposals that do not fit in existing segments are
    /// rejected.
    is_full: AtomicBool,
    /// Bytes that are queued or being written.
    queued: AtomicU64,
    /// Free space in the current segment, and in the next one if it is preallocated.
    segment: AtomicU64,
    next: AtomicU64,
    /// See [`Wal::spare_bytes`].
    spares: AtomicU64,
    /// A write is waiting for space, so any that the log seems to have is of no use.
    pub(super) is_waiting: AtomicBool,
    /// One of the volumes has little spare space.
    pub(super) is_tight: AtomicBool,
    /// A release removes the spare segments that take the log beyond this many files.
    pub(super) files_max: AtomicU64,
    /// The most spare segments that a busy log may keep.
    pub(super) spares_max: AtomicU64,
}

impl LogSpace {
    pub(super) fn new(wal: &Wal) -> Self {
        Self {
            is_full: AtomicBool::new(wal.is_at_bound()),
            queued: AtomicU64::new(0),
            segment: AtomicU64::new(wal.remaining_bytes()),
            next: AtomicU64::new(wal.next_segment_capacity()),
            spares: AtomicU64::new(wal.spare_bytes()),
            is_waiting: AtomicBool::new(false),
            is_tight: AtomicBool::new(false),
            files_max: AtomicU64::new(u64::MAX),
            spares_max: AtomicU64::new(u64::MAX),
        }
    }

    pub fn queued<'a>(&self, writes: impl IntoIterator<Item = &'a WalWrite>) {
        self.queued.fetch_add(writes.into_iter().map(write_bytes).sum(), Ordering::AcqRel);
    }

    /// Records that this many queued bytes were written or discarded.
    pub fn done(&self, bytes: u64) {
        self.queued.fetch_sub(bytes, Ordering::AcqRel);
    }

    /// Returns whether `bytes` of proposals can probably be logged after the queued writes. If the disk turns out to be
    /// full, they wait in the queue.
    pub fn has(&self, bytes: u64) -> bool {
        let needed = bytes + self.queued.load(Ordering::Acquire);
        let fits = || needed <= self.segment.load(Ordering::Acquire).max(self.next.load(Ordering::Acquire));
        !self.is_waiting.load(Ordering::Acquire) && (!self.is_full() || fits())
    }

    /// Returns the space that the queued writes will leave in the log's files, and whether it may create more.
    pub(super) fn unused(&self) -> (i64, bool) {
        let [segment, next, spares, queued] =
            [&self.segment, &self.next, &self.spares, &self.queued].map(|it| it.load(Ordering::Acquire) as i64);
        match (self.is_waiting.load(Ordering::Acquire), self.is_full()) {
            (true, _) => (0, false),
            (false, true) => (segment + next - queued, false),
            (false, false) => (segment + next + spares - queued, true),
        }
    }

    /// Returns whether the log cannot grow by another segment, as far as is known.
    pub fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Acquire)
    }

    /// Returns whether background work must not be slowed, because the log needs its next segment or free space soon.
    pub fn is_urgent(&self) -> bool {
        self.is_tight.load(Ordering::Acquire) || self.is_short() && self.next.load(Ordering::Acquire) == 0
    }

    /// Returns whether the next segment is needed soon.
    pub fn is_short(&self) -> bool {
        self.segment.load(Ordering::Acquire) < URGENT_BELOW_BYTES
    }

    /// Updates the counters. `disk` says whether the last attempt to grow the log had enough disk space.
    pub(super) fn note(&self, wal: &Wal, disk: bool) {
        self.is_full.store(!disk || wal.is_at_bound(), Ordering::Release);
        self.segment.store(wal.remaining_bytes(), Ordering::Release);
        self.spares.store(wal.spare_bytes(), Ordering::Release);
        self.next.store(wal.next_segment_capacity(), Ordering::Release);
    }
}

/// Returns the approximate size of a write in the log.
pub fn write_bytes(write: &WalWrite) -> u64 {
    let entries = &write.batch.entries;
    entries.iter().map(|entry| (entry.data.len() + RECORD_OVERHEAD_BYTES) as u64).sum()
}

/// Returns the log space needed for the proposals in `events`, or 0 if there are none.
pub(super) fn proposed_bytes(events: &[Event]) -> u64 {
    let of = |event: &Event| match event {
        Event::Propose(proposals) | Event::ProposeFor(proposals, _) => {
            proposals.iter().map(|proposal| proposal.request.len() + RECORD_OVERHEAD_BYTES).sum()
        }
        _ => 0,
    };
    match events.iter().map(of).sum::<usize>() {
        0 => 0,
        bytes => (bytes + BATCH_OVERHEAD_BYTES) as u64,
    }
}
