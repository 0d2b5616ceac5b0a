//! Applies the budget to a running member's volumes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cetera_bugs::{Bug, is_injected};
use cetera_proto::ceterapb::Room;
use cetera_storage::revlog::{Allowance, Usage};

use super::budget::Budget;
use super::measurement::DiskSpace;

/// Stands for a volume that has not been measured or has no size. Sums of it do not overflow.
pub(super) const UNLIMITED: u64 = 1 << 55;
/// How long the file system may take to free the files that reclamation has replaced.
const RELEASE_MS: u64 = 1_000;

/// The free space that the last snapshot would have needed, or 0 if it fit. The receiver sets it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SnapshotNeed(Arc<AtomicU64>);

impl SnapshotNeed {
    pub(crate) fn set(&self, bytes: u64) {
        self.0.store(bytes, Ordering::Relaxed);
    }
}

#[derive(Debug)]
pub(crate) struct Account {
    pub(crate) budget: Budget,
    pub(crate) snapshot_need: SnapshotNeed,
    /// The size of the snapshot that the leader would send next, or 0 if it is unknown.
    pub(crate) next_snapshot_bytes: u64,
    /// The store's counters as of the last step.
    usage: Usage,
    /// The last measurement of both volumes, and the bytes that the store had written before it.
    free: u64,
    wal_free: u64,
    written: u64,
    /// The same count for the measurement in progress.
    written_next: u64,
    /// The same two counts for the bytes that rewrites have copied.
    copied: (u64, u64),
    /// The same two counts for the bytes that the store has appended, whether or not they are written.
    appended: (u64, u64),
    is_checkpointing: bool,
    /// The bytes that rewrites had planned when none last awaited a checkpoint.
    settled: u64,
    /// The unused space in the files of the write-ahead log, and whether it may create more.
    log: (i64, bool),
    /// The part of the reserve that reclamation is using, and will return.
    loan: u64,
    /// The limit on that loan, and when it lapses.
    lent: (u64, u64),
    /// The store's counters at the start of the grace for entries, and of that for tombstones.
    grace_from: (u64, u64),
    compacted: i64,
    has_ballast: bool,
    has_made_room: bool,
    /// A write has failed since the last checkpoint, so any space that appears goes to reclamation first.
    pub(crate) owes_checkpoint: bool,
}

impl Account {
    pub(crate) fn new(budget: Budget, snapshot_need: SnapshotNeed, usage: Usage) -> Self {
        let mut account = Self {
            budget,
            snapshot_need,
            next_snapshot_bytes: 0,
            usage,
            free: UNLIMITED,
            wal_free: UNLIMITED,
            written: 0,
            written_next: 0,
            copied: (0, 0),
            appended: (0, 0),
            is_checkpointing: false,
            settled: 0,
            log: (0, true),
            loan: 0,
            lent: (0, 0),
            grace_from: (0, 0),
            compacted: 0,
            has_ballast: false,
            has_made_room: false,
            owes_checkpoint: false,
        };
        account.store_replaced(usage);
        account
    }

    pub(crate) fn store_replaced(&mut self, usage: Usage) {
        let written = usage.appended.saturating_sub(usage.unwritten);
        (self.usage, self.written, self.written_next) = (usage, written, written);
        (self.copied, self.settled) = ((usage.planned, usage.planned), usage.planned);
        self.appended = (usage.appended, usage.appended);
        self.grace_from = (usage.appended, usage.tombstones);
        self.snapshot_need.set(0);
    }

    /// Records the store's counters. Each compaction renews the grace for tombstones, once the last ones are written.
    pub(crate) fn update(&mut self, usage: Usage, leased: u64, compacted: i64) {
        (self.usage, self.budget.leased) = (usage, leased);
        self.owes_checkpoint |= usage.lacks_space;
        let is_roomy = self.budget.for_tombstones(self.free(), usage.live) > self.budget.grace();
        // If no checkpoint fits, nothing can be reclaimed, and more tombstones would only use up the last space.
        let is_stuck = self.owes_checkpoint && self.has_made_room;
        if is_roomy || compacted != self.compacted && usage.unwritten == 0 && !is_stuck {
            (self.grace_from.1, self.compacted) = (usage.tombstones, compacted);
        }
        if self.budget.for_entries(self.unpromised()) > self.budget.grace() {
            self.grace_from.0 = usage.appended;
        }
    }

    /// Records a finished checkpoint. It has a new copy, and is an occasion to check the ballast.
    pub(crate) fn checkpointed(&mut self) {
        (self.owes_checkpoint, self.has_made_room, self.has_ballast) = (false, false, false);
    }

    pub(crate) fn set_log(&mut self, unused: i64, may_grow: bool) {
        self.log = (unused, may_grow);
    }

    /// Records whether a checkpoint is running, and whether a copy is running or awaits one. Both may use the reserve.
    pub(crate) fn set_work(&mut self, is_checkpointing: bool, is_copying: bool, now_ms: u64) {
        self.is_checkpointing = is_checkpointing;
        if !is_copying {
            self.settled = self.usage.planned;
        }
        if is_checkpointing || is_copying {
            let bytes = self.budget.checkpoints + if is_copying { self.budget.store_segment } else { 0 };
            self.lent = (bytes.max(self.lent_bytes(now_ms)), now_ms + RELEASE_MS);
        }
    }

    /// Returns whether a copy is running or awaits its checkpoint.
    pub(crate) fn is_copying(&self) -> bool {
        self.usage.planned > self.settled
    }

    fn lent_bytes(&self, now_ms: u64) -> u64 {
        if now_ms < self.lent.1 { self.lent.0 } else { 0 }
    }

    /// Returns whether the next step of reclamation or the next put may be waiting for a measurement.
    pub(crate) fn is_changing(&self, now_ms: u64) -> bool {
        now_ms < self.lent.1 && self.spare() == 0
    }

    pub(crate) fn measuring(&mut self) {
        self.written_next = self.usage.appended.saturating_sub(self.usage.unwritten);
        self.copied.1 = self.usage.planned - self.usage.uncopied;
        self.appended.1 = self.usage.appended;
    }

    pub(crate) fn measured(&mut self, space: &DiskSpace, now_ms: u64) {
        let known = |free: Option<u64>| free.filter(|_| self.budget.base > 0).map_or(UNLIMITED, |it| it.min(UNLIMITED));
        let before = if self.free == UNLIMITED { 0 } else { self.free + self.loan };
        let expected = before.saturating_sub(self.written_next.saturating_sub(self.written));
        (self.free, self.wal_free, self.written) = (known(space.free), known(space.wal_free), self.written_next);
        self.loan = expected.saturating_sub(self.free).min(self.lent_bytes(now_ms));
        (self.budget.checkpoints, self.copied.0) = (space.checkpoint, self.copied.1);
        self.appended.0 = self.appended.1;
    }

    /// Returns the store's free space once its records are written. A failed write overrides the measurement, which
    /// does not show every quota.
    fn free(&self) -> u64 {
        if self.usage.lacks_space { 0 } else { self.free.saturating_sub(self.unmeasured()) }
    }

    /// Returns the bytes of the records that were not written at the last measurement.
    fn unmeasured(&self) -> u64 {
        self.usage.appended.saturating_sub(self.written)
    }

    /// Returns the part of that space that the current copy or checkpoint does not need. Until it ends, the write-ahead
    /// log grows as fast as the store.
    fn unpromised(&self) -> u64 {
        let uncopied = self.usage.planned.saturating_sub(self.copied.0.max(self.settled));
        let logged = self.usage.appended.saturating_sub(self.appended.0);
        let is_busy = self.is_checkpointing || self.is_copying();
        self.free().saturating_sub(if is_busy { uncopied + logged + self.budget.for_step() } else { 0 })
    }

    /// Returns the last measurement of the fuller volume.
    pub(crate) fn measured_free(&self) -> Option<u64> {
        Some(self.free.min(self.wal_free)).filter(|free| *free < UNLIMITED)
    }

    /// Returns whether the last measurement of the store's volume exceeded the reserve.
    pub(crate) fn is_measured_above_reserve(&self) -> bool {
        self.free > self.budget.reserve()
    }

    /// Returns whether the store's volume would have room for puts if every key were deleted and compacted.
    pub(crate) fn has_room_without_keys(&self) -> bool {
        let empty = Budget { checkpoints: 0, leased: 0, ..self.budget };
        self.free() + self.loan + self.usage.live + self.budget.checkpoints > empty.reserve()
    }

    /// See [`Budget::spare`].
    pub(crate) fn spare(&self) -> u64 {
        if self.owes_checkpoint { 0 } else { self.budget.spare(self.free()) }
    }

    /// Returns whether either volume is about to run out of spare space.
    pub(crate) fn is_tight(&self) -> bool {
        self.spare().min(self.budget.spare(self.wal_free)) <= self.budget.base
    }

    /// Returns the free space of the write-ahead log's volume, less the reserve.
    pub(crate) fn wal_spare(&self) -> i64 {
        (self.wal_free as i64).saturating_sub_unsigned(self.budget.reserve())
    }

    /// Returns whether even an overwrite in the write-ahead log may fail, as on a copy-on-write file system.
    pub(crate) fn is_log_volume_exhausted(&self) -> bool {
        self.wal_free < self.budget.grace()
    }

    /// Returns the bytes of entries that the write-ahead log can take, less some room for votes and deletes.
    pub(crate) fn log_room(&self) -> u64 {
        let ((unused, may_grow), segment) = (self.log, self.budget.wal_segment);
        let new_files = if may_grow { self.wal_free - self.wal_free % segment } else { 0 };
        new_files.saturating_add_signed(unused).saturating_sub(segment / 8)
    }

    /// Returns the number of files beyond which the write-ahead log keeps no spares.
    pub(crate) fn log_files_max(&self) -> u64 {
        if self.has_made_room {
            0
        } else if self.put_room() < self.budget.base / 2 {
            self.budget.log_files()
        } else {
            u64::MAX
        }
    }

    /// See [`Budget::log_spares`].
    pub(crate) fn log_spares_max(&self) -> u64 {
        self.budget.log_spares(self.wal_free)
    }

    /// Returns whether the write-ahead log cannot grow, and has no room for puts in its files.
    pub(crate) fn is_log_blocked(&self) -> bool {
        !self.log.1 && self.log_room() == 0
    }

    fn put_room(&self) -> u64 {
        let of_log = if self.is_log_volume_exhausted() || self.owes_checkpoint { 0 } else { self.log_room() };
        let of_store = (self.free() + self.loan).saturating_sub(self.budget.reserve());
        of_store.min(self.unpromised()).min(of_log.saturating_sub(self.budget.wal_segment / 8))
    }

    pub(crate) fn room(&self) -> Room {
        let (budget, usage, free) = (self.budget, self.usage, self.free());
        let grace = |count: u64, from| budget.grace().saturating_sub(count.saturating_sub(from));
        let snapshot_needs = match self.snapshot_need.0.load(Ordering::Relaxed) {
            0 => 0,
            refused => refused.max(budget.for_snapshot(self.next_snapshot_bytes)),
        };
        Room {
            put_bytes: self.put_room(),
            delete_bytes: budget
                .for_tombstones(free + self.loan, usage.live)
                .min(budget.for_entries(free))
                .max(grace(usage.tombstones, self.grace_from.1)),
            entry_bytes: budget.for_entries(self.unpromised()).max(grace(usage.appended, self.grace_from.0)),
            snapshot_lacks_bytes: budget.snapshot_shortfall(snapshot_needs, self.free, self.unmeasured()),
            ..Room::default()
        }
    }

    /// Returns the limits for the next step of reclamation. Only the first step after a checkpoint may use the reserve.
    pub(crate) fn allowance(&self, retired_bytes: u64) -> Allowance {
        let above_reserve = self.free().saturating_sub(self.budget.reserve());
        let copy_bytes = match retired_bytes {
            _ if is_injected(Bug::ReclamationIgnoresBudget) => UNLIMITED,
            0 => self.budget.for_copy(self.free()),
            retired => above_reserve.saturating_sub(retired),
        };
        Allowance { copy_bytes, garbage_bytes: self.budget.tolerated_garbage(above_reserve) }
    }

    /// See [`Budget::checkpoint_interval`].
    pub(crate) fn checkpoint_interval(&self) -> u64 {
        if self.owes_checkpoint { 0 } else { self.budget.checkpoint_interval(self.put_room()) }
    }

    /// Returns whether to fill the ballast now: at startup, after a checkpoint, and after its volume has been nearly full.
    pub(crate) fn take_ballast_due(&mut self) -> bool {
        let fits = (2 * self.budget.wal_segment..UNLIMITED).contains(&self.wal_free)
            && self.can_write()
            && !self.owes_checkpoint;
        !std::mem::replace(&mut self.has_ballast, fits) && fits
    }

    /// Returns whether to free the space that is held back, because reclamation has none, and would return more of the
    /// store's garbage and of the log's `log_bytes`. This happens once per shortage and checkpoint.
    pub(crate) fn take_rescue_due(&mut self, log_bytes: u64, garbage_bytes: impl FnOnce() -> u64) -> bool {
        self.has_made_room &= self.owes_checkpoint || !self.can_write();
        let excess = log_bytes.saturating_sub(self.budget.log_files() * self.budget.wal_segment);
        let is_due = !self.has_made_room
            && (self.owes_checkpoint || self.budget.for_copy(self.free()) == 0)
            && excess + garbage_bytes() > self.budget.ballast();
        self.has_made_room |= is_due;
        is_due
    }

    /// Returns whether both logs have some room to work in.
    pub(crate) fn can_write(&self) -> bool {
        self.budget.for_entries(self.free()) > self.budget.wal_segment && self.log_room() > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn puts_cannot_take_the_space_of_a_copy_that_has_not_run_yet() {
        let mut usage = Usage::default();
        let mut account = Account::new(Budget::new(64 << 20, 16 << 20), SnapshotNeed::default(), usage);
        let mut put_mib = |planned: u64, uncopied: u64, free: u64| {
            (usage.planned, usage.uncopied) = (planned << 20, uncopied << 20);
            account.update(usage, 0, 0);
            account.set_work(false, true, 0);
            account.measuring();
            account.measured(&DiskSpace { free: Some(free << 20), wal_free: None, checkpoint: 0, loss: None }, 0);
            account.room().put_bytes >> 20
        };
        assert_eq!(put_mib(0, 0, 124), 32);
        assert_eq!(put_mib(60, 60, 76), 0, "the log took the missing space");
        assert_eq!(put_mib(60, 12, 76), 32, "the copy took it");
    }

    #[test]
    fn a_log_that_grows_during_a_slow_checkpoint_leaves_room_for_it() {
        let (budget, mut usage) = (Budget::new(64 << 20, 16 << 20), Usage::default());
        let mut account = Account::new(budget, SnapshotNeed::default(), usage);
        let (free, checkpoint) = (100 << 20, 8 << 20);
        account
            .measured(&DiskSpace { free: Some(free), wal_free: Some(free), checkpoint: 2 * checkpoint, loss: None }, 0);
        account.set_work(true, false, 0);
        while account.room().entry_bytes >= 2 << 20 {
            usage.appended += 1 << 20;
            account.update(usage, 0, 0);
        }
        let used = usage.appended + usage.appended.next_multiple_of(budget.wal_segment);
        assert!((free / 2..free - checkpoint).contains(&used), "{used}");
    }

    #[test]
    fn the_ballast_is_released_for_a_checkpoint_that_would_shorten_the_log() {
        let mut account = Account::new(Budget::new(64 << 20, 16 << 20), SnapshotNeed::default(), Usage::default());
        account.owes_checkpoint = true;
        assert_eq!([32, 160].map(|log: u64| account.take_rescue_due(log << 20, || 0)), [false, true]);
    }

    #[test]
    fn the_space_requested_for_a_snapshot_also_covers_the_work_that_waits_for_space() {
        let (need, mut usage) = (SnapshotNeed::default(), Usage::default());
        let mut account = Account::new(Budget::new(64 << 20, 16 << 20), need.clone(), usage);
        need.set(100 << 20);
        let lacks_mib = |account: &mut Account, free: u64, checkpoint: u64| {
            let space = DiskSpace { free: Some(free << 20), wal_free: None, checkpoint: checkpoint << 20, loss: None };
            account.measured(&space, 0);
            account.room().snapshot_lacks_bytes >> 20
        };
        assert_eq!(lacks_mib(&mut account, 0, 0), 120, "the ballast and a segment of the log");
        assert_eq!(lacks_mib(&mut account, 0, 10), 130, "a checkpoint with its copy");
        account.budget.checkpoint_growth = 7 << 20;
        assert_eq!(lacks_mib(&mut account, 0, 10), 144, "both of which may be larger than the last");
        (usage.appended, usage.unwritten) = (3 << 20, 3 << 20);
        account.update(usage, 0, 0);
        assert_eq!(lacks_mib(&mut account, 0, 10), 147, "records that are only in memory");
        assert_eq!(lacks_mib(&mut account, 100, 10), 0);
        account.next_snapshot_bytes = 150 << 20;
        assert_eq!(lacks_mib(&mut account, 100, 10), 98, "the leader's store has grown");
        need.set(0);
        assert_eq!(lacks_mib(&mut account, 0, 10), 0, "the snapshot is for another member");
    }

    #[test]
    fn compactions_stop_admitting_tombstones_once_no_checkpoint_fits() {
        let (budget, mut usage) = (Budget::new(64 << 20, 16 << 20), Usage::default());
        usage.live = 25 << 20;
        let mut account = Account::new(budget, SnapshotNeed::default(), usage);
        account.measured(&DiskSpace { free: Some(19 << 20), wal_free: Some(19 << 20), checkpoint: 0, loss: None }, 0);
        let mut delete_and_compact = |account: &mut Account| {
            usage.tombstones += account.room().delete_bytes;
            account.update(usage, 0, account.compacted + 1);
            account.room().delete_bytes
        };
        account.owes_checkpoint = true;
        assert_eq!(delete_and_compact(&mut account), budget.grace(), "more garbage justifies releasing the ballast");
        assert!(account.take_rescue_due(0, || 5 << 20));
        assert_eq!(delete_and_compact(&mut account), 0);
        account.checkpointed();
        assert_eq!(delete_and_compact(&mut account), budget.grace());
    }
}
