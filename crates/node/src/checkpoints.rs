//! Schedules checkpoints and revision log rewrites, and tracks the ones in progress.
//!
//! The cost of a checkpoint is proportional to the key index, and the cost of a replay to the write-ahead log. The
//! amount of log between checkpoints therefore grows with the index, which keeps the two costs balanced.
//!
//! A checkpoint runs as two consecutive jobs. While the second writes the state, index changes are copied on write. The
//! first job shortens that period by syncing nearly all of the revision log in advance.
//!
//! The node starts the jobs and reports their results here.
//!
//! Invariants: the write-ahead log drops entries only below a durable checkpoint, and a revision log segment is
//! unlinked only when no durable checkpoint references it.

use cetera_mvcc::{Store, View};

use crate::job::Job;
use crate::limits;

/// Estimated checkpoint bytes per key. Used only for scheduling.
const INDEX_BYTES_PER_KEY: u64 = 32;
/// Write-ahead log bytes between checkpoints, per byte of checkpoint. A checkpoint takes roughly as long as applying
/// its own size in small writes, so this trades its share of the CPU against the length of the replay at startup.
const LOG_BYTES_PER_INDEX_BYTE: u64 = 4;

#[derive(Debug)]
pub(crate) struct Checkpoints {
    /// A fixed number of write-ahead log bytes between checkpoints. If `None`, it follows the index size.
    log_bytes_set: Option<u64>,
    /// Write-ahead log bytes applied since the last checkpoint started.
    log_bytes: u64,
    phase: CheckpointPhase,
    /// The next job and the index of its state, until the write-ahead log is durable that far.
    unlogged: Option<(u64, Job)>,
    /// Size of the last checkpoint. With a long history, it far exceeds the estimate from the key count.
    last_bytes: u64,
    /// Index of the last durable checkpoint written or installed since startup.
    index: u64,
    /// Directory number of the state's revision log.
    log: u32,
    rewrite: Rewrite,
    /// After a failure, no rewrite or checkpoint is scheduled before this time.
    pause_until_ms: u64,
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
            phase: CheckpointPhase::Idle,
            unlogged: None,
            last_bytes: 0,
            index: 0,
            log,
            rewrite: Rewrite::Idle,
            pause_until_ms: 0,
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

    pub(crate) fn log_bytes(&self) -> u64 {
        self.log_bytes
    }

    pub(crate) fn is_in_progress(&self) -> bool {
        self.phase != CheckpointPhase::Idle
    }

    /// Returns whether a checkpoint should start now.
    ///
    /// One is due when the write-ahead log reaches its threshold, which is the minimum if the disk is nearly full.
    /// While no rewrite is running, one is also due if it
    /// would free its own size in retired segments, or if retired segments block further rewrites. Without writes,
    /// nothing else would ever free them.
    pub(crate) fn is_due(&self, store: &Store, view: &View, now_ms: u64) -> bool {
        if self.is_in_progress() {
            return false;
        }
        let due = self.due_bytes(view, if store.log().is_low_on_space() { 0 } else { LOG_BYTES_PER_INDEX_BYTE });
        let rests = self.rewrite == Rewrite::Idle && !store.is_relocating();
        let worth = if store.log().is_low_on_space() { 1 } else { self.due_bytes(view, 1) };
        now_ms >= self.pause_until_ms
            && (self.log_bytes >= due
                || (rests && (store.log().reclaimable_bytes() >= worth || store.log().waits_for_checkpoint())))
    }

    /// Makes the next checkpoint due immediately.
    pub(crate) fn expedite(&mut self, view: &View) {
        self.log_bytes = self.due_bytes(view, LOG_BYTES_PER_INDEX_BYTE);
    }

    /// Returns `factor` times the expected size of a checkpoint, within the limits.
    fn due_bytes(&self, view: &View, factor: u64) -> u64 {
        if let Some(bytes) = self.log_bytes_set {
            return bytes;
        }
        let index_bytes = view.totals(b"\0", b"\0").keys * INDEX_BYTES_PER_KEY;
        (index_bytes.max(self.last_bytes) * factor)
            .clamp(limits::CHECKPOINT_LOG_BYTES_MIN, limits::CHECKPOINT_LOG_BYTES_MAX)
    }

    pub(crate) fn begun(&mut self) {
        self.phase = CheckpointPhase::Syncing;
        self.log_bytes = 0;
    }

    /// Records that the sync has finished. Returns false if the state was replaced, in which case no checkpoint
    /// follows.
    pub(crate) fn log_synced(&mut self) -> bool {
        let counts = self.phase != CheckpointPhase::Stale;
        self.phase = if counts { CheckpointPhase::Synced } else { CheckpointPhase::Idle };
        counts
    }

    pub(crate) fn should_write(&self) -> bool {
        self.phase == CheckpointPhase::Synced
    }

    /// Queues the job that syncs the revision log as of `index`.
    pub(crate) fn sync(&mut self, index: u64, job: Job) {
        self.unlogged = Some((index, job));
    }

    /// Queues the job that writes the state at `index`.
    pub(crate) fn write(&mut self, index: u64, job: Job) {
        (self.phase, self.log_bytes, self.unlogged) = (CheckpointPhase::Writing, 0, Some((index, job)));
    }

    /// Takes the queued job if the write-ahead log has its entries.
    pub(crate) fn take_logged(&mut self, durable_index: u64) -> Option<Job> {
        self.unlogged.take_if(|(index, _)| *index <= durable_index).map(|(_, job)| job)
    }

    /// Records that the checkpoint at `index` is durable. Returns false if the state was replaced in the meantime.
    pub(crate) fn finished(&mut self, index: u64, bytes: u64) -> bool {
        let counts = self.phase != CheckpointPhase::Stale;
        self.phase = CheckpointPhase::Idle;
        if counts {
            (self.index, self.last_bytes) = (index, bytes);
        }
        counts
    }

    /// Records a failed checkpoint. It is retried after a pause, even if there are no new writes.
    pub(crate) fn failed(&mut self, view: &View, now_ms: u64) {
        self.phase = CheckpointPhase::Idle;
        self.expedite(view);
        self.pause(now_ms);
    }

    pub(crate) fn may_rewrite(&self, now_ms: u64) -> bool {
        self.rewrite == Rewrite::Idle && now_ms >= self.pause_until_ms
    }

    pub(crate) fn rewriting(&mut self) {
        self.rewrite = Rewrite::Copying;
    }

    /// Records that the rewritten segments are durable. Returns false if the state was replaced in the meantime.
    pub(crate) fn rewritten(&mut self) -> bool {
        std::mem::replace(&mut self.rewrite, Rewrite::Idle) != Rewrite::Stale
    }

    pub(crate) fn rewrite_failed(&mut self, now_ms: u64) {
        self.rewrite = Rewrite::Idle;
        self.pause(now_ms);
    }

    /// Delays the next attempt after a failure such as a full disk.
    fn pause(&mut self, now_ms: u64) {
        self.pause_until_ms = now_ms + limits::REWRITE_RETRY_MS;
    }

    /// Records that the state was replaced by the checkpoint at `index` over revision log `log`. Returns true if this
    /// ends a checkpoint that was between its two jobs, because no job result will report that.
    pub(crate) fn state_replaced(&mut self, index: u64, log: u32) -> bool {
        let ends = self.unlogged.take().is_some() || self.phase == CheckpointPhase::Synced;
        self.phase = if ends || !self.is_in_progress() { CheckpointPhase::Idle } else { CheckpointPhase::Stale };
        self.rewrite = if self.rewrite == Rewrite::Idle { Rewrite::Idle } else { Rewrite::Stale };
        (self.index, self.log, self.log_bytes) = (index, log, 0);
        ends
    }
}
