//! Makes background I/O yield to the write-ahead log, and reports what competed with a sync.
//!
//! Background work writes in small pieces and waits for each, so a sync queues behind at most one piece per activity.
//! If a sync is slow anyway, the disk is congested, and no further piece starts. That wait is bounded, because the log
//! can be released only as fast as checkpoints complete.
//!
//! Like [`super::RealVfs`], this module is not deterministic, and the core never calls it.

use std::cell::Cell;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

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
        Self(Mutex::new(State { sync_began: None, running: [0; _], overlapped: [false; _] }))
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

    /// Waits while the disk is congested. Call it before each piece of background I/O.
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
        while now < began + WAIT_MAX && self.state().sync_began.is_some_and(|sync| now - sync > CONGESTED_AFTER) {
            now = sleep();
        }
        works_until.set(now + (now - began) * WORK_PER_WAIT);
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
