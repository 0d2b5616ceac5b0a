//! Paces all background I/O by the write-ahead log's activity, and reports what competed with a sync.
//!
//! | The log | Background work |
//! | --- | --- |
//! | Is idle, or space is short | Runs at full speed |
//! | Writes small batches | Proceeds in small pieces, and leaves half of the disk's time to the log |
//! | Writes large batches | Proceeds in pieces several times as large, without rests, so that it keeps up |
//! | Waits for a slow sync | Pauses, for a bounded time, because only checkpoints can release the log |
//!
//! A sync therefore queues behind at most one piece per activity.
//!
//! Like [`super::RealVfs`], this module is not deterministic, and the core never calls it.

use std::cell::Cell;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

pub use super::closer::unlink_paced;
pub use super::writeback::{is_on_local_disk, write_out};

/// The smallest piece. A disk writes it in about a millisecond.
pub(crate) const PIECE_BYTES: u64 = 256 << 10;
/// Each logged byte is stored, copied by a rewrite and freed, and causes a part of a checkpoint.
const PIECE_BYTES_PER_BATCH_BYTE: u64 = 4;
/// The longest rest after a piece. A slower disk has no time to spare.
const REST_MAX: Duration = Duration::from_millis(4);
/// The log is idle this long after its last write.
const IDLE_AFTER: Duration = Duration::from_secs(1);
/// The disk is congested while the sync in progress is older than this.
const CONGESTED_AFTER: Duration = Duration::from_millis(25);
/// A thread waits for at most this long at a time, and then works for [`WORK_PER_WAIT`] times as long as it waited.
const WAIT_MAX: Duration = Duration::from_millis(250);
const WORK_PER_WAIT: u32 = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The disk activity of this process.
pub static DISK: Disk = Disk::new();

/// Background work that uses the disk, with the rarest first.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Activity {
    Snapshot,
    Backup,
    Rewrite,
    FileRemoval,
    Preallocation,
    Checkpoint,
}

impl Activity {
    const ALL: [Self; 6] =
        [Self::Snapshot, Self::Backup, Self::Rewrite, Self::FileRemoval, Self::Preallocation, Self::Checkpoint];
}

pub struct Disk(Mutex<State>);

struct State {
    /// The log's last write, unless space was short.
    logged_at: Option<Instant>,
    /// A decaying maximum of the sizes of its batches.
    batch_bytes: u64,
    sync_began: Option<Instant>,
    running: [u32; Activity::ALL.len()],
    /// The activities that ran at any time during the sync.
    overlapped: [bool; Activity::ALL.len()],
}

/// An activity, which ends when this is dropped.
#[must_use]
pub struct Running<'a>(&'a Disk, Activity);

impl Disk {
    const fn new() -> Self {
        let state =
            State { logged_at: None, batch_bytes: 0, sync_began: None, running: [0; _], overlapped: [false; _] };
        Self(Mutex::new(state))
    }

    pub fn begin(&self, activity: Activity) -> Running<'_> {
        let mut state = self.state();
        state.running[activity as usize] += 1;
        state.overlapped[activity as usize] = true;
        Running(self, activity)
    }

    /// Runs a sync of the log that starts `now`. Also returns the rarest activity that overlapped it.
    pub fn sync_log<T>(&self, now: Instant, sync: impl FnOnce() -> T) -> (T, Option<Activity>) {
        let mut state = self.state();
        (state.sync_began, state.overlapped) = (Some(now), state.running.map(|count| count > 0));
        drop(state);
        let result = sync();
        let mut state = self.state();
        state.sync_began = None;
        (result, Activity::ALL.into_iter().find(|activity| state.overlapped[*activity as usize]))
    }

    /// Records a batch of the log, and whether the space budget needs background work to finish soon.
    pub fn logged(&self, now: Instant, bytes: u64, is_urgent: bool) {
        let mut state = self.state();
        state.logged_at = (!is_urgent).then_some(now);
        state.batch_bytes = bytes.max(state.batch_bytes - state.batch_bytes / 8);
    }

    /// Returns the size of the next piece, or `None` if background work should run at full speed.
    fn piece_bytes(&self, now: Instant) -> Option<u64> {
        let state = self.state();
        let bytes = (state.batch_bytes * PIECE_BYTES_PER_BATCH_BYTE).max(1).next_multiple_of(PIECE_BYTES);
        state.logged_at.filter(|at| now - *at < IDLE_AFTER).map(|_| bytes)
    }

    pub(super) fn is_pacing(&self) -> bool {
        self.piece_bytes(Instant::now()).is_some()
    }

    /// Calls `work` for consecutive pieces of `bytes`, until it fails. The pieces are aligned.
    pub(super) fn pace<E>(
        &self,
        mut bytes: Range<u64>,
        mut work: impl FnMut(Range<u64>) -> Result<(), E>,
    ) -> Result<(), E> {
        while !bytes.is_empty() {
            self.yield_to_log();
            let began = Instant::now();
            let size = self.piece_bytes(began);
            let end = size.map_or(bytes.end, |size| bytes.end.min(bytes.start - bytes.start % PIECE_BYTES + size));
            work(std::mem::replace(&mut bytes.start, end)..end)?;
            if size == Some(PIECE_BYTES) {
                std::thread::sleep(began.elapsed().min(REST_MAX));
            }
        }
        Ok(())
    }

    /// Waits while the disk is congested. Call it before each piece of a long read.
    pub fn yield_to_log(&self) {
        thread_local!(static WORKS_UNTIL: Cell<Instant> = Cell::new(Instant::now()));
        let sleep = || {
            std::thread::sleep(POLL_INTERVAL);
            Instant::now()
        };
        WORKS_UNTIL.with(|works_until| self.wait(works_until, Instant::now(), sleep));
    }

    fn wait(&self, works_until: &Cell<Instant>, began: Instant, mut sleep: impl FnMut() -> Instant) {
        if began < works_until.get() {
            return;
        }
        let mut now = began;
        while now < began + WAIT_MAX && self.is_congested(now) {
            now = sleep();
        }
        works_until.set(now + (now - began) * WORK_PER_WAIT);
    }

    pub(super) fn is_congested(&self, now: Instant) -> bool {
        self.state().sync_began.is_some_and(|sync| now - sync > CONGESTED_AFTER)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.state().running[self.1 as usize] -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_grow_with_the_batches_and_are_unlimited_when_the_log_is_idle_or_space_is_short() {
        let (disk, now) = (Disk::new(), Instant::now());
        let after = |bytes, is_urgent| {
            disk.logged(now, bytes, is_urgent);
            disk.piece_bytes(now)
        };
        assert_eq!(disk.piece_bytes(now), None);
        assert_eq!([after(0, false), after(6_000, true)], [Some(PIECE_BYTES), None]);
        assert_eq!(after(1 << 20, false), Some(4 << 20));
        assert_eq!((0..40).position(|_| after(100, false) == Some(PIECE_BYTES)), Some(20));
        assert_eq!(disk.piece_bytes(now + IDLE_AFTER), None);
    }

    #[test]
    fn the_pieces_cover_the_range_and_the_rest_goes_at_once_when_space_runs_short() {
        let (disk, later, mut pieces) = (Disk::new(), Instant::now() + Duration::from_secs(3_600), Vec::new());
        disk.logged(later, 100, false);
        let done = disk.pace(7..9 * PIECE_BYTES, |piece| {
            pieces.push(piece);
            disk.logged(later, 100, pieces.len() == 2);
            Ok::<_, ()>(())
        });
        assert_eq!(done, Ok(()));
        assert_eq!(pieces, [7..PIECE_BYTES, PIECE_BYTES..2 * PIECE_BYTES, 2 * PIECE_BYTES..9 * PIECE_BYTES]);
    }

    #[test]
    fn background_io_waits_for_a_slow_sync_for_at_most_a_quarter_of_the_time() {
        let (disk, began) = (Disk::new(), Instant::now());
        let (at, works_until) = (|ms| began + Duration::from_millis(ms), Cell::new(began));
        let wait_ms = |from_ms| {
            let mut waited = 0;
            disk.wait(&works_until, at(from_ms), || {
                waited += 1;
                at(from_ms + waited)
            });
            waited
        };
        assert_eq!(disk.sync_log(began, || [10, 100, 400, 1_099, 1_100].map(wait_ms)).0, [0, 250, 0, 0, 250]);
        assert_eq!(wait_ms(9_000), 0);
    }

    #[test]
    fn a_sync_reports_the_rarest_activity_that_overlapped_it() {
        let (disk, now) = (Disk::new(), Instant::now());
        let checkpoint = disk.begin(Activity::Checkpoint);
        assert_eq!(disk.sync_log(now, || drop(disk.begin(Activity::Backup))).1, Some(Activity::Backup));
        assert_eq!(disk.sync_log(now, || drop(checkpoint)).1, Some(Activity::Checkpoint));
        assert_eq!(disk.sync_log(now, || ()).1, None);
    }
}
