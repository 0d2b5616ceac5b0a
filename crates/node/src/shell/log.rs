//! Writes the write-ahead log with group commit: all queued writes are appended and share one fsync. The node is
//! notified after the fsync.
//!
//! If the disk is full, a write waits for space. Its entries may have been proposed elsewhere, and a member that
//! rejected them would stop responding.
//!
//! An idle log is [sealed](Wal::seal) in two steps. Writing the seal covers a crash of the process. Only a log that
//! stays idle syncs it, which covers a power loss. If either step finds the disk full, both are repeated later.
//!
//! Invariant: any other failure is permanent. A failed fsync is never retried and no later write is attempted, because
//! the log would have a hole. The member stops acknowledging entries and voting.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cetera_bugs::{Bug, is_injected};
use cetera_storage::wal::{PrepareJob, Prepared, Wal, WalBatch, WalError};

use super::log_space::{LogSpace, write_bytes};
use crate::event::{Event, WalWrite};

/// Interval for polling a full disk. No event signals that space has become free.
pub const DISK_FULL_RETRY: Duration = Duration::from_millis(250);
const PREPARE_BELOW_BYTES: u64 = 8 << 20;
const PREPARE_RETRY_MS: u64 = 5_000;
/// A log that needs segments more often than this has large batches, and is limited by the disk's bandwidth.
const BUSY_SEGMENT_MS: u64 = 4_000;
/// The most released segments that are kept for reuse. They cover the usual log between two checkpoints.
const SPARES_MAX: usize = 32;
/// Queued writes up to this total size become one batch, which the file can append and sync in one operation.
const MERGED_BYTES_MAX: u64 = 120 << 10;
/// The idle time before the seal is written.
const SEAL_WRITE_MS: u64 = 300;
/// The further idle time before it is synced. The sum avoids whole seconds, at which periodic writes would meet the
/// sync, and outlasts the election after a leader's failure.
const SEAL_SYNC_MS: u64 = 2_300;

/// The write-ahead log, used by one thread at a time. Other threads wait for it or use [`LogSpace`].
pub struct LogWriter {
    pub(super) wal: Wal,
    /// Whether fsync is enabled.
    sync: bool,
    /// Whether a write has failed, after which no more are allowed.
    failed: bool,
    /// Whether the last attempt to create a segment found the disk full.
    is_disk_full: bool,
    /// No segment is preallocated before this time on the node's clock.
    prepare_from_ms: u64,
    /// A segment that is needed before this time is not filled with zeros.
    busy_until_ms: u64,
    /// The segments that were needed while the log was not busy, since the last release.
    unhurried_segments: usize,
    /// The recent maximum of that count. As many segments are kept for reuse, which saves filling new ones with zeros.
    spares: usize,
    /// The next step in sealing the log, and when it is due.
    seal: Option<(SealStep, u64)>,
}

#[derive(Copy, Clone)]
enum SealStep {
    Write,
    Sync,
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum DiskSteps {
    /// Combine the last write with the fsync where the file system supports it, which is faster than two operations.
    One,
    /// Write everything first, then fsync in [`LogWriter::sync`].
    Two,
}

/// Writes that have been appended but may not be durable yet.
#[derive(Debug)]
pub struct Appended {
    /// Number of writes appended. Fewer than requested if the disk is full.
    pub count: usize,
    must_sync: bool,
    error: Option<WalError>,
}

impl Appended {
    pub fn has_failed(&self) -> bool {
        self.error.is_some()
    }
}

#[derive(Default)]
pub struct Written {
    /// The event to deliver to the node.
    pub event: Option<Event>,
    /// A job that preallocates the next segment for [`LogWriter::install`]. If it is not run, the log creates the
    /// segment itself.
    pub prepare: Option<PrepareJob>,
    pub synced: bool,
    /// The error, if this write made the log fail.
    pub error: Option<WalError>,
}

impl LogWriter {
    /// Creates a writer and its space tracker. `sync` enables fsync.
    pub fn new(wal: Wal, sync: bool) -> (Self, LogSpace) {
        let space = LogSpace::new(&wal);
        let writer = Self {
            wal,
            sync,
            failed: false,
            is_disk_full: false,
            prepare_from_ms: 0,
            busy_until_ms: 0,
            unhurried_segments: 0,
            spares: 0,
            seal: Some((SealStep::Write, 0)),
        };
        (writer, space)
    }

    /// Appends and syncs the writes. Those that do not fit on the disk stay in `writes`.
    pub fn write(&mut self, writes: &mut VecDeque<WalWrite>, space: &LogSpace, now_ms: u64) -> Written {
        let appended = self.append(writes, DiskSteps::One);
        self.sync(appended, writes, space, now_ms)
    }

    /// Runs the first half of [`LogWriter::write`]. Nothing counts as durable until [`LogWriter::sync`], which must
    /// follow with the same `writes`.
    pub fn append(&mut self, writes: &VecDeque<WalWrite>, steps: DiskSteps) -> Appended {
        let syncs = self.syncs();
        let in_one_step = steps == DiskSteps::One && syncs && writes.iter().any(|write| write.must_sync);
        let mut appended = Appended { count: 0, must_sync: false, error: None };
        if self.failed {
            return appended;
        }
        if in_one_step && let Some(batch) = merge(writes, self.wal.remaining_bytes().min(MERGED_BYTES_MAX)) {
            match self.wal.append_synced(&batch) {
                Ok(()) => return Appended { count: writes.len(), must_sync: true, error: None },
                // Some of the writes may still fit.
                Err(WalError::NoSpace) => {}
                Err(error) => return Appended { error: Some(error), ..appended },
            }
        }
        for write in writes {
            let is_last = appended.count + 1 == writes.len();
            let done = if is_last && in_one_step {
                self.wal.append_synced(&write.batch)
            } else {
                self.wal.append(&write.batch)
            };
            match done {
                Ok(()) => {
                    appended.count += 1;
                    appended.must_sync |= syncs && write.must_sync;
                }
                Err(WalError::NoSpace) => break,
                Err(error) => {
                    appended.error = Some(error);
                    break;
                }
            }
        }
        appended
    }

    /// Makes the appended writes durable, removes them from `writes`, and returns the event for the node.
    pub fn sync(
        &mut self,
        appended: Appended,
        writes: &mut VecDeque<WalWrite>,
        space: &LogSpace,
        now_ms: u64,
    ) -> Written {
        if self.failed {
            writes.clear();
            return Written::default();
        }
        let Appended { count, must_sync, error } = appended;
        let error = error.or_else(|| if must_sync { self.wal.sync().err() } else { None });
        // A busy log may never be idle enough for `seal`. On a full disk, the next write tries again.
        let error = error.or_else(|| {
            must_sync.then(|| self.wal.seal_forward())?.err().filter(|error| !matches!(error, WalError::NoSpace))
        });
        let is_waiting = error.is_none() && count < writes.len();
        self.is_disk_full |= is_waiting;
        space.is_waiting.store(is_waiting, Ordering::Release);
        self.note(space);
        let prepare = self.prepare_job(now_ms);
        if error.is_some() {
            self.failed = true;
            writes.clear();
            return Written { event: Some(Event::LogFailed), prepare, synced: false, error };
        }
        self.seal = Some((SealStep::Write, now_ms + SEAL_WRITE_MS));
        let event = writes.drain(..count).last().map(|write| Event::Persisted(write.number));
        Written { event, prepare, synced: must_sync, error }
    }

    fn syncs(&self) -> bool {
        self.sync && !self.failed && !is_injected(Bug::NoSync)
    }

    /// Returns when to call [`LogWriter::seal`] if no write comes first, or `None` if nothing is left to do.
    pub fn seal_due_ms(&self) -> Option<u64> {
        self.seal.filter(|_| self.syncs()).map(|(_, due_ms)| due_ms)
    }

    /// Takes the next step in sealing the log, if it is due. No write may be in progress. Only a failure has an event.
    pub fn seal(&mut self, now_ms: u64) -> Written {
        let sealed;
        (sealed, self.seal) = match self.seal.filter(|(_, due_ms)| self.syncs() && *due_ms <= now_ms) {
            Some((SealStep::Write, _)) => (self.wal.seal(), Some((SealStep::Sync, now_ms + SEAL_SYNC_MS))),
            Some((SealStep::Sync, _)) => (self.wal.seal_synced(), None),
            None => return Written::default(),
        };
        if matches!(sealed, Err(WalError::NoSpace)) {
            self.seal = Some((SealStep::Sync, now_ms + SEAL_SYNC_MS));
            return Written::default();
        }
        self.failed = sealed.is_err();
        Written { event: self.failed.then_some(Event::LogFailed), error: sealed.err(), ..Written::default() }
    }

    /// Seals the log after its last write.
    ///
    /// # Errors
    /// The seal may be missing. Earlier writes are unaffected.
    pub fn close(&mut self) -> Result<(), WalError> {
        if self.syncs() { self.wal.seal_synced() } else { Ok(()) }
    }

    fn prepare_job(&mut self, now_ms: u64) -> Option<PrepareJob> {
        if self.wal.remaining_bytes() >= PREPARE_BELOW_BYTES || now_ms < self.prepare_from_ms {
            return None;
        }
        let job = self.wal.prepare_job()?;
        let is_busy = now_ms < std::mem::replace(&mut self.busy_until_ms, now_ms + BUSY_SEGMENT_MS);
        self.unhurried_segments += usize::from(!is_busy);
        Some(if is_busy { job.without_zeros() } else { job })
    }

    pub fn has_failed(&self) -> bool {
        self.failed
    }

    /// See [`Wal::has_failed_for_space`].
    pub fn has_failed_for_space(&self) -> bool {
        self.wal.has_failed_for_space()
    }

    /// See [`Wal::saved_bytes`].
    pub fn saved_bytes(&self) -> u64 {
        self.wal.saved_bytes()
    }

    /// See [`Wal::probe_space`].
    pub fn probe_space(&self) -> bool {
        self.wal.probe_space()
    }

    /// Checks whether a full disk has space for the next segment again, and if so creates it.
    pub fn find_space(&mut self, space: &LogSpace) {
        self.is_disk_full = self.is_disk_full && matches!(self.wal.reserve_next(), Err(WalError::NoSpace));
        self.note(space);
    }

    fn note(&self, space: &LogSpace) {
        space.note(&self.wal, !self.is_disk_full);
    }

    /// Releases the entries through `index`, which a checkpoint covers.
    ///
    /// # Errors
    /// A failure only wastes space, because the next checkpoint releases these entries too.
    pub fn release(&mut self, index: u64, space: &LogSpace) -> Result<(), WalError> {
        if let count @ 1.. = std::mem::take(&mut self.unhurried_segments) {
            self.spares = count.clamp(self.spares.saturating_sub(1), SPARES_MAX);
        }
        let spares = space.spares_max.load(Ordering::Acquire).min(self.spares as u64);
        let released = self.wal.release_keeping(index, spares as usize);
        let released = released.and_then(|()| self.wal.limit_files(space.files_max.load(Ordering::Acquire)));
        self.find_space(space);
        match released {
            // The member keeps serving reads after the log has failed.
            Err(WalError::Failed) => Ok(()),
            released => released,
        }
    }

    /// Installs a preallocated segment.
    ///
    /// # Errors
    /// Preallocation failed. It is retried after a delay.
    pub fn install(&mut self, prepared: Prepared, space: &LogSpace, now_ms: u64) -> Result<(), WalError> {
        let installed = self.wal.install(prepared);
        self.is_disk_full = matches!(installed, Err(WalError::NoSpace));
        self.note(space);
        if installed.is_err() {
            self.prepare_from_ms = now_ms + PREPARE_RETRY_MS;
        }
        installed
    }
}

/// Combines several writes into one batch, unless they exceed `bytes_max`, override each other or restart the log.
fn merge(writes: &VecDeque<WalWrite>, bytes_max: u64) -> Option<WalBatch> {
    if writes.len() < 2 || writes.iter().map(write_bytes).sum::<u64>() > bytes_max {
        return None;
    }
    let mut merged = WalBatch::default();
    for WalWrite { batch, .. } in writes {
        let junction = merged.entries.last().zip(batch.entries.first());
        if batch.restart.is_some() || junction.is_some_and(|(last, next)| last.index + 1 != next.index) {
            return None;
        }
        merged.entries.extend_from_slice(&batch.entries);
        merged.state = batch.state.clone().or(merged.state);
    }
    Some(merged)
}

/// Puts the writes that did not fit back at the front of the queue. Call this before releasing the log to other
/// threads.
pub fn put_back(mut left: VecDeque<WalWrite>, queue: &mut VecDeque<WalWrite>) {
    left.append(queue);
    *queue = left;
}
