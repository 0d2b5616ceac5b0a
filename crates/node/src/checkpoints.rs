//! Schedules checkpoints and revision log rewrites, creates their jobs, and tracks the ones in progress.
//!
//! The cost of a checkpoint is proportional to the key index, and the cost of a replay to the write-ahead log. The
//! amount of log between checkpoints therefore grows with the index, which keeps the two costs balanced. Large
//! values replay quickly, so a log that consists of them grows further, until the checkpoint adds little to the bytes
//! written.
//!
//! A checkpoint runs as two consecutive jobs. While the second writes the state, index changes are copied on write. The
//! first job shortens that period by syncing nearly all of the revision log in advance.
//!
//! The node starts the jobs and reports their results here.
//!
//! Invariants: the write-ahead log drops entries only below a durable checkpoint, and a revision log segment is
//! unlinked only when no durable checkpoint references it.

use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::{LogError, Store, StoreRewrite, View};
use cetera_proto::raftpb;
use cetera_state::State;
use cetera_storage::wal::WalReader;

use crate::job::{Job, NewSnapshot};
use crate::limits;
use crate::space::Budget;

/// Estimated checkpoint bytes per key. Used only for scheduling.
const INDEX_BYTES_PER_KEY: u64 = 32;
/// Checkpoint bytes per lease, without its keys.
const LEASE_BYTES: u64 = 40;
/// Write-ahead log bytes between checkpoints, per byte of checkpoint. A checkpoint takes roughly as long as applying
/// its own size in small writes, so this trades its share of the CPU against the length of the replay at startup.
const LOG_BYTES_PER_INDEX_BYTE: u64 = 4;
/// Only this many bytes of each change count toward that threshold.
const CHANGE_BYTES_MAX: u64 = 2 << 10;
/// The same ratio for all bytes. With its copy, a checkpoint then adds a sixth to the size of the log.
const ALL_BYTES_PER_INDEX_BYTE: u64 = 12;
/// Bytes of retired segments that may await a checkpoint, per byte of checkpoint.
const RETIRED_BYTES_PER_INDEX_BYTE: u64 = 8;
/// A checkpoint that would free less waits a second for each this many bytes of the previous one. Under heavy writes,
/// the log makes one due first.
const RECLAIM_BYTES_PER_SECOND: u64 = 2 << 20;
/// Each member's interval is shorter than the previous member's by this part, in groups of [`STAGGERED_MEMBERS`].
const STAGGER_DIVISOR: u64 = 64;
const STAGGERED_MEMBERS: usize = 8;
/// The corresponding delay of a checkpoint that follows a rewrite.
const STAGGER_MS: u64 = 250;

#[derive(Debug)]
pub(crate) struct Checkpoints {
    /// A fixed number of write-ahead log bytes between checkpoints. If `None`, it follows the index size.
    log_bytes_set: Option<u64>,
    /// Write-ahead log bytes applied since the last checkpoint started.
    log_bytes: u64,
    /// The part of them beyond [`CHANGE_BYTES_MAX`] per change.
    bulk_bytes: u64,
    /// The most log that the disk and the log's size limit leave room for.
    room_bytes: u64,
    /// The earliest time for a checkpoint that only frees a few retired segments.
    reclaim_ms: u64,
    phase: CheckpointPhase,
    /// The next job and the index of its state, until the write-ahead log is durable that far.
    unlogged: Option<(u64, Job)>,
    /// Size of the last checkpoint. With a long history, it far exceeds the estimate from the key count.
    last_bytes: u64,
    /// [`Store::checkpoint_growth`] as of the last durable checkpoint, and as of the last one that was captured.
    durable_growth: u64,
    captured_growth: u64,
    /// Index of the last durable checkpoint written or installed since startup.
    index: u64,
    /// Directory number of the state's revision log.
    log: u32,
    rewrite: Rewrite,
    /// After a failure, no checkpoint is scheduled before this time.
    pause_until_ms: u64,
    /// The same for rewrites. A checkpoint must not wait for it, because it may free the space that they lack.
    rewrite_from_ms: u64,
    /// See [`Checkpoints::set_interval_max`].
    interval_max: u64,
    /// See [`Checkpoints::set_rank`].
    rank: u64,
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
enum CheckpointPhase {
    Idle,
    Syncing,
    /// The revision log is synced, and the state must be written next.
    Synced,
    Writing,
    /// The state was replaced while a job was running, so its result will be discarded.
    Stale,
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
enum Rewrite {
    Idle,
    Copying,
    /// The state was replaced while the job was running, so its result will be discarded.
    Stale,
}

impl Checkpoints {
    /// `replayed_bytes` is the amount of write-ahead log replayed at startup, which no checkpoint covers.
    pub(crate) fn new(log_bytes_set: Option<u64>, replayed_bytes: u64, log: u32) -> Self {
        Self {
            log_bytes_set,
            log_bytes: replayed_bytes,
            bulk_bytes: 0,
            room_bytes: 0,
            reclaim_ms: 0,
            phase: CheckpointPhase::Idle,
            unlogged: None,
            last_bytes: 0,
            durable_growth: 0,
            captured_growth: 0,
            index: 0,
            log,
            rewrite: Rewrite::Idle,
            pause_until_ms: 0,
            rewrite_from_ms: 0,
            interval_max: u64::MAX,
            rank: 0,
        }
    }

    /// Returns the index of the last durable checkpoint, or 0 if there has been none since startup.
    pub(crate) fn index(&self) -> u64 {
        self.index
    }

    pub(crate) fn log(&self) -> u32 {
        self.log
    }

    /// Records an applied entry that occupies `bytes` of the write-ahead log.
    pub(crate) fn applied(&mut self, bytes: u64) {
        self.log_bytes += bytes;
    }

    /// Records that an entry of that size made this many changes to keys.
    pub(crate) fn changed(&mut self, bytes: u64, changes: usize) {
        self.bulk_bytes += bytes.saturating_sub(changes.max(1) as u64 * CHANGE_BYTES_MAX);
    }

    /// Records the size that the write-ahead log could reach.
    pub(crate) fn set_log_capacity(&mut self, bytes: u64) {
        self.room_bytes = Budget::share(bytes).min(limits::CHECKPOINT_BULK_BYTES_MAX);
    }

    /// Sets the log bytes after which the disk space calls for a checkpoint.
    pub(crate) fn set_interval_max(&mut self, bytes: u64) {
        self.interval_max = bytes;
    }

    /// Sets this member's position among the members. It varies the interval, so that no quorum checkpoints together.
    pub(crate) fn set_rank(&mut self, rank: usize) {
        self.rank = (rank % STAGGERED_MEMBERS) as u64;
    }

    fn staggered(&self, bytes: u64) -> u64 {
        self.log_bytes_set.unwrap_or(bytes - bytes / STAGGER_DIVISOR * self.rank)
    }

    /// Returns how many bytes of retired segments may await a checkpoint on a disk with this much spare space.
    pub(crate) fn retired_allowance(&self, view: &View, spare_bytes: u64) -> u64 {
        (self.expected_bytes(view) * RETIRED_BYTES_PER_INDEX_BYTE).min(Budget::share(spare_bytes))
    }

    /// Returns whether no checkpoint is in progress, and less than `bytes` of log has followed the last one.
    pub(crate) fn is_within(&self, bytes: u64) -> bool {
        self.log_bytes < bytes && !self.is_in_progress()
    }

    pub(crate) fn is_in_progress(&self) -> bool {
        self.phase != CheckpointPhase::Idle
    }

    /// Returns whether a checkpoint should start now.
    ///
    /// One is due when the write-ahead log reaches its threshold, which is the minimum if the disk is nearly full.
    /// While no rewrite is running, one is also due if retired segments block further rewrites, or, after a delay, if
    /// it would free its own size in them. Without writes, nothing else would ever free them.
    fn is_due(&self, store: &Store, view: &View, now_ms: u64) -> bool {
        if self.is_in_progress() || now_ms < self.pause_until_ms || store.log().usage().lacks_space {
            return false;
        }
        if self.log_bytes >= self.interval_max {
            return true;
        }
        let (log, reclaimable) = (store.log(), store.log().reclaimable_bytes());
        let rests = self.rewrite == Rewrite::Idle && !store.is_relocating();
        // This runs at every step, so the common case does not consult the index.
        let has_minimum = self.log_bytes >= self.due_bytes(0);
        if log.is_low_on_space() || !has_minimum && reclaimable == 0 {
            return has_minimum || rests && reclaimable > 0;
        }
        let expected = self.expected_bytes(view);
        let is_worthwhile = now_ms >= self.reclaim_ms && reclaimable >= self.due_bytes(expected);
        self.is_log_long(expected) || rests && (is_worthwhile || log.waits_for_checkpoint())
    }

    /// Returns whether the log warrants a checkpoint of the `expected` size.
    fn is_log_long(&self, expected: u64) -> bool {
        let due = self.due_bytes(expected * LOG_BYTES_PER_INDEX_BYTE);
        let longest = self.staggered((expected * ALL_BYTES_PER_INDEX_BYTE).min(self.room_bytes));
        self.log_bytes - self.bulk_bytes >= due || self.log_bytes >= due.max(longest)
    }

    /// Makes the next checkpoint due immediately.
    pub(crate) fn expedite(&mut self, view: &View) {
        (self.log_bytes, self.bulk_bytes) = (self.due_bytes(self.expected_bytes(view) * LOG_BYTES_PER_INDEX_BYTE), 0);
    }

    /// Makes the first checkpoint due if the write-ahead log has more than `max_bytes` that were retained before the
    /// restart. Only a checkpoint releases them, and on a full disk no writes would make one due.
    pub(crate) fn expedite_first(&mut self, view: &View, wal: &WalReader, max_bytes: u64) {
        if self.index == 0 && !self.is_in_progress() && wal.bytes_from(1).saturating_sub(self.log_bytes) > max_bytes {
            self.expedite(view);
        }
    }

    /// Returns the expected size of the next checkpoint.
    fn expected_bytes(&self, view: &View) -> u64 {
        (view.totals(b"\0", b"\0").keys * INDEX_BYTES_PER_KEY).max(self.last_bytes)
    }

    /// Returns the most by which the next checkpoint can exceed the last durable one.
    pub(crate) fn growth(&self, state: &State) -> u64 {
        let leases = state.leases().len() as u64 * LEASE_BYTES;
        state.store().checkpoint_growth().saturating_sub(self.durable_growth) + leases
    }

    /// Applies the limits to a threshold.
    fn due_bytes(&self, bytes: u64) -> u64 {
        self.staggered(bytes.clamp(limits::CHECKPOINT_LOG_BYTES_MIN, limits::CHECKPOINT_LOG_BYTES_MAX))
    }

    /// Continues the checkpoint in progress, or starts one if it is due. When the state is captured, `snapshot_id`
    /// returns an ID if the checkpoint is to become a snapshot.
    pub(crate) fn advance(
        &mut self,
        state: &mut State,
        view: &View,
        now_ms: u64,
        snapshot_id: impl FnOnce() -> Option<u64>,
    ) -> Result<(), LogError> {
        match self.phase {
            CheckpointPhase::Synced => self.write(state, snapshot_id()),
            _ if self.is_due(state.store(), view, now_ms) => self.begin(state, snapshot_id),
            _ => Ok(()),
        }
    }

    /// Starts a checkpoint, even if none is due. No other may be in progress.
    pub(crate) fn begin(
        &mut self,
        state: &mut State,
        snapshot_id: impl FnOnce() -> Option<u64>,
    ) -> Result<(), LogError> {
        let sync = state.store_mut().sync_ahead()?;
        if sync.is_empty() {
            return self.write(state, snapshot_id());
        }
        self.queue(CheckpointPhase::Syncing, state.applied_index(), Job::SyncLog(sync));
        Ok(())
    }

    fn write(&mut self, state: &mut State, snapshot_id: Option<u64>) -> Result<(), LogError> {
        let captured = Box::new(state.checkpoint()?);
        self.captured_growth = state.store().checkpoint_growth();
        let (index, term) = (captured.applied_index(), captured.applied_term());
        let snapshot = snapshot_id.map(|id| NewSnapshot {
            id,
            metadata: raftpb::SnapshotMetadata { index, term, conf_state: Some(captured.conf_state()) },
            // If the revision log failed, the next publish stops the member.
            export: if state.is_migrating() { state.export().ok().map(Box::new) } else { None },
            segments: state.store().log().files(),
        });
        let job = Job::Checkpoint { index, log: self.log, state: captured, snapshot };
        self.queue(CheckpointPhase::Writing, index, job);
        Ok(())
    }

    /// Enters `phase`, and queues its job for the state at `index`.
    fn queue(&mut self, phase: CheckpointPhase, index: u64, job: Job) {
        (self.phase, self.unlogged) = (phase, Some((index, job)));
        (self.log_bytes, self.bulk_bytes) = (0, 0);
    }

    /// Records that the sync has finished. Returns false if the state was replaced, in which case no checkpoint
    /// follows.
    pub(crate) fn log_synced(&mut self) -> bool {
        let counts = self.phase != CheckpointPhase::Stale;
        self.phase = if counts { CheckpointPhase::Synced } else { CheckpointPhase::Idle };
        counts
    }

    /// Takes the queued job if the write-ahead log has its entries.
    pub(crate) fn take_logged(&mut self, durable_index: u64) -> Option<Job> {
        let durable_index = if is_injected(Bug::CheckpointAheadOfLog) { u64::MAX } else { durable_index };
        self.unlogged.take_if(|(index, _)| *index <= durable_index).map(|(_, job)| job)
    }

    /// Records that the checkpoint at `index` is durable. Returns false if the state was replaced in the meantime.
    pub(crate) fn finished(&mut self, index: u64, bytes: u64, now_ms: u64) -> bool {
        let counts = self.phase != CheckpointPhase::Stale;
        self.phase = CheckpointPhase::Idle;
        if counts {
            (self.index, self.last_bytes, self.durable_growth) = (index, bytes, self.captured_growth);
            self.reclaim_ms = now_ms + bytes / RECLAIM_BYTES_PER_SECOND * 1_000;
        }
        counts
    }

    /// Records a failed checkpoint. It is retried after a pause, even if there are no new writes.
    pub(crate) fn failed(&mut self, view: &View, now_ms: u64) {
        self.phase = CheckpointPhase::Idle;
        self.expedite(view);
        self.pause_until_ms = now_ms + limits::REWRITE_RETRY_MS;
    }

    /// Allows the retry of a failed checkpoint now, because the cause is gone.
    pub(crate) fn end_pause(&mut self) {
        self.pause_until_ms = 0;
    }

    /// Returns the job for a rewrite, if one may start now and `plan` finds segments for it.
    pub(crate) fn begin_rewrite(&mut self, now_ms: u64, plan: impl FnOnce() -> Option<StoreRewrite>) -> Option<Job> {
        if self.rewrite != Rewrite::Idle || now_ms < self.pause_until_ms.max(self.rewrite_from_ms) {
            return None;
        }
        let job = Job::Rewrite(Box::new(plan()?));
        self.rewrite = Rewrite::Copying;
        Some(job)
    }

    pub(crate) fn is_rewriting(&self) -> bool {
        self.rewrite == Rewrite::Copying
    }

    /// Records that the rewritten segments are durable. Returns false if the state was replaced in the meantime.
    pub(crate) fn rewritten(&mut self, now_ms: u64) -> bool {
        self.reclaim_ms = self.reclaim_ms.max(now_ms + self.rank * STAGGER_MS);
        std::mem::replace(&mut self.rewrite, Rewrite::Idle) != Rewrite::Stale
    }

    pub(crate) fn rewrite_failed(&mut self, now_ms: u64) {
        self.rewrite = Rewrite::Idle;
        self.rewrite_from_ms = now_ms + limits::REWRITE_RETRY_MS;
    }

    /// Records that the state was replaced by the checkpoint at `index` over revision log `log`. Returns true if this
    /// ends a checkpoint that was between its two jobs, because no job result will report that.
    pub(crate) fn state_replaced(&mut self, index: u64, log: u32) -> bool {
        let ends = self.unlogged.take().is_some() || self.phase == CheckpointPhase::Synced;
        self.phase = if ends || !self.is_in_progress() { CheckpointPhase::Idle } else { CheckpointPhase::Stale };
        self.rewrite = if self.rewrite == Rewrite::Idle { Rewrite::Idle } else { Rewrite::Stale };
        (self.index, self.log, self.log_bytes, self.bulk_bytes, self.durable_growth) = (index, log, 0, 0, 0);
        ends
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the MiB of log after which a checkpoint of 100 MiB is due, if each MiB has this many changes.
    fn interval_mib(changes: usize, capacity_mib: u64) -> u64 {
        let mut checkpoints = Checkpoints::new(None, 0, 0);
        checkpoints.set_log_capacity(capacity_mib << 20);
        while !checkpoints.is_log_long(100 << 20) {
            checkpoints.applied(1 << 20);
            checkpoints.changed(1 << 20, changes);
        }
        checkpoints.log_bytes >> 20
    }

    #[test]
    fn members_checkpoint_at_different_entries() {
        let due_kib = |rank| {
            let mut checkpoints = Checkpoints::new(None, 0, 0);
            checkpoints.set_rank(rank);
            checkpoints.due_bytes(0) >> 10
        };
        assert_eq!([0, 1, 2, 8].map(due_kib), [32_768, 32_256, 31_744, 32_768]);
    }

    #[test]
    fn only_large_values_on_a_roomy_disk_lengthen_the_interval() {
        assert_eq!([4_000, 256, 32].map(|changes| interval_mib(changes, 64_000)), [400, 800, 1_200]);
        assert_eq!([4_000, 1_000, 0].map(|capacity| interval_mib(32, capacity)), [1_000, 400, 400]);
    }
}
