//! Defines the background jobs that the shell runs on other threads.
//!
//! A job owns all of its inputs (such as a snapshot of the state or a rewrite plan), so the node keeps running in the
//! meantime. The result comes back as a [`JobDone`]. Jobs of the same kind never overlap.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::{Cold, CompactionHash, HashKv, StoreRewrite, WriteError};
use cetera_proto::ceterapb::SnapshotFile;
use cetera_proto::raftpb;
use cetera_raft::Entry;
use cetera_raft::log::FETCH_BYTES_MAX;
use cetera_state::checkpoint::StateCheckpoint;
use cetera_state::{State, StateExport};
use cetera_storage::checkpoint::{self, CheckpointWriter};
use cetera_storage::datadir;
use cetera_storage::revision::Revision;
use cetera_storage::revlog::{LogManifest, LogReader, RemoveJob, RewriteDone, SyncJob, WriteJob};
use cetera_storage::vfs::{File, Loss, Vfs, is_disk_full};
use cetera_storage::wal::{WalReader, ballast};

use crate::checkpoint_sink::{Sink, to_io};
use crate::evidence::{self, SaveState};
pub use crate::long_apply::{LongApplied, LongApply};
use crate::replay::{decode, each_logged};
use crate::snapshot::{PreparedSnapshot, SnapshotFiles};
use crate::space::DiskSpace;

/// Revision log bytes that one scrub job reads. Reads for lagging members queue behind it.
const SCRUB_BYTES: u64 = 8 << 20;

pub enum Job {
    /// Writes the records that are only in memory to the revision log with this directory number.
    WriteRecords {
        log: u32,
        job: WriteJob,
    },
    /// Loads records into memory.
    Load(Cold, Loader),
    /// Unlinks the revision log segments that rewrites have replaced.
    RemoveSegments(RemoveJob),
    /// Measures the free disk space, for the shell.
    MeasureDisk,
    /// Syncs the revision log, so that the following checkpoint has little left to sync.
    SyncLog(SyncJob),
    /// Writes the state at an applied index to a checkpoint file.
    Checkpoint {
        /// Applied index of the state.
        index: u64,
        /// Directory number of its revision log.
        log: u32,
        state: Box<StateCheckpoint>,
        /// The rest of the snapshot, if this checkpoint is to be sent to another member.
        snapshot: Option<NewSnapshot>,
    },
    /// Merges the live records of several revision log segments.
    Rewrite(Box<StoreRewrite>),
    /// Computes the hash of a compaction (D-4).
    CompactionHash(Box<CompactionHash>),
    FetchEntries(FetchEntries),
    CatchUp(CatchUp),
    /// Scrubs the next part of the revision log, starting at this revision. The log itself records any corruption
    /// found.
    Scrub(LogReader, Revision),
    /// Marks the state with this revision log as bad, for the next startup.
    MarkFaulty {
        /// Directory number of the revision log.
        log: u32,
    },
    /// Saves the state of a fenced member in a quarantine directory.
    Quarantine(SaveState),
    /// Removes the files of states older than this checkpoint.
    RemoveOlder {
        /// Applied index of the checkpoint.
        index: u64,
        /// Directory number of its revision log.
        log: u32,
        /// Whether the older state was bad, in which case this completes a repair.
        evidence: bool,
    },
    /// Marks the data directory as one that may hold compressed data.
    RaiseFormat,
    /// Fills the write-ahead log's ballast.
    HoldSpace {
        bytes: u64,
        seed: u64,
    },
    /// Frees the checkpoint's copy and part of the ballast, so that reclamation can start on a full disk.
    ReleaseSpace {
        kept_bytes: u64,
    },
    /// Applies an entry with many deletions to the node's state.
    Apply(Box<LongApply>),
    /// Frees the state from before such an entry.
    Free(Box<State>),
}

/// The work that waits for a [`Job::Load`].
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Loader {
    Apply,
    Slices,
}

/// A job queue. Jobs in the same lane run sequentially, in order.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Lane {
    /// Write-heavy jobs that can take seconds.
    Work,
    /// Short, latency-sensitive reads and buffered writes.
    Reads,
    /// Long applies and their cleanup, which must not wait for other jobs. Their order does not matter.
    Apply,
}

/// A range of entries that a lagging member needs and that is no longer in memory.
pub struct FetchEntries {
    pub(crate) wal: WalReader,
    pub(crate) low: u64,
    /// Exclusive.
    pub(crate) high: u64,
}

/// A replacement state that needs entries that are no longer in memory.
pub struct CatchUp {
    pub(crate) replacement: Box<PreparedSnapshot>,
    pub(crate) wal: WalReader,
    /// The last entry to apply.
    pub(crate) through: u64,
}

/// The parts of a snapshot other than its checkpoint file.
pub struct NewSnapshot {
    pub(crate) id: u64,
    pub(crate) metadata: raftpb::SnapshotMetadata,
    /// Open revision log segments with their IDs, in manifest order.
    pub(crate) segments: Vec<(u32, Arc<dyn File>)>,
    /// The same state for etcd members, if the cluster is migrating.
    pub(crate) export: Option<Box<StateExport>>,
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::WriteRecords { log, .. } => write!(f, "WriteRecords({log})"),
            Self::Load(cold, loader) => write!(f, "Load({cold:?}, {loader:?})"),
            Self::RemoveSegments(_) => f.write_str("RemoveSegments"),
            Self::MeasureDisk => f.write_str("MeasureDisk"),
            Self::SyncLog(_) => f.write_str("SyncLog"),
            Self::Checkpoint { index, .. } => write!(f, "Checkpoint({index})"),
            Self::Rewrite(_) => f.write_str("Rewrite"),
            Self::CompactionHash(_) => f.write_str("CompactionHash"),
            Self::FetchEntries(fetch) => write!(f, "FetchEntries({}..{})", fetch.low, fetch.high),
            Self::CatchUp(job) => write!(f, "CatchUp({:?} through {})", job.replacement, job.through),
            Self::Scrub(..) => f.write_str("Scrub"),
            Self::MarkFaulty { log } => write!(f, "MarkFaulty({log})"),
            Self::Quarantine(_) => f.write_str("Quarantine"),
            Self::RemoveOlder { index, log, .. } => write!(f, "RemoveOlder({index}, {log})"),
            Self::Apply(job) => write!(f, "Apply({})", job.entry.index),
            Self::Free(_) => f.write_str("Free"),
            Self::RaiseFormat => f.write_str("RaiseFormat"),
            Self::HoldSpace { .. } => f.write_str("HoldSpace"),
            Self::ReleaseSpace { .. } => f.write_str("ReleaseSpace"),
        }
    }
}

/// The kind of job that failed.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Work {
    Checkpoint,
    Rewrite,
    CompactionHash,
    CatchUp,
    Scrub,
    KeepEvidence,
    Quarantine,
    Remove,
    RaiseFormat,
    CheckpointWithoutSpace,
    /// A long apply. The state is lost, so the node stops.
    Apply,
}

impl Work {
    pub fn name(self) -> &'static str {
        match self {
            Self::Checkpoint | Self::CheckpointWithoutSpace => "checkpoint",
            Self::Rewrite => "rewrite",
            Self::Remove => "removing replaced revision log segments",
            Self::CompactionHash => "compaction hash",
            Self::CatchUp => "applying the log to a new state",
            Self::Scrub => "checking the revision log for corruption",
            Self::KeepEvidence => "marking or quarantining a bad state",
            Self::Quarantine => "saving this member's state before it is repaired",
            Self::Apply => "applying a bulk delete",
            Self::RaiseFormat => "raising the data format for compression",
        }
    }
}

pub enum JobDone {
    /// The records were written or wait for space, unless there is an error.
    RecordsWritten {
        log: u32,
        error: Option<String>,
    },
    /// The records stay in memory, because their file cannot be created in a directory that is gone.
    RecordsStranded(Loss),
    Loaded(Loader),
    Measured(DiskSpace),
    /// The revision log is synced up to its end at the time the job was created.
    LogSynced,
    /// The checkpoint at this index is durable.
    Checkpoint {
        index: u64,
        bytes: u64,
        /// The revision log segments that it references. Other retired segments may be removed.
        manifest: LogManifest,
        /// The snapshot, if one was requested.
        snapshot: Option<Arc<SnapshotFiles>>,
    },
    /// The rewritten segments are durable, and the index must be updated to point to them.
    Rewrite(Box<RewriteDone>),
    /// The hash at the compacted revision.
    CompactionHash(HashKv),
    /// Entries read from the write-ahead log.
    Fetched {
        low: u64,
        /// The entries, or `None` if they are no longer available.
        entries: Option<Vec<Entry>>,
    },
    CaughtUp(Box<PreparedSnapshot>),
    /// The older files were removed, as far as possible.
    Removed,
    Marked,
    /// The state of the fenced member is durable in this directory.
    Quarantined(PathBuf),
    /// A repair is complete. The replaced state remains in this directory.
    Repaired(PathBuf),
    /// A scrub job finished. Holds the position to resume from, or `None` at the end of the log.
    Scrubbed(Option<(LogReader, Revision)>),
    /// The job failed and changed nothing. A failed checkpoint or rewrite is retried later.
    Failed {
        what: Work,
        error: String,
    },
    FormatRaised,
    /// Space was held back or released, as far as possible.
    SpaceAdjusted,
    Applied(Box<LongApplied>),
    Freed,
}

impl fmt::Debug for JobDone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RecordsWritten { log, error } => write!(f, "RecordsWritten({log}, {error:?})"),
            Self::RecordsStranded(loss) => write!(f, "RecordsStranded({loss:?})"),
            Self::Loaded(loader) => write!(f, "Loaded({loader:?})"),
            Self::Measured(space) => write!(f, "{space:?}"),
            Self::LogSynced => f.write_str("LogSynced"),
            Self::Checkpoint { index, .. } => write!(f, "Checkpoint({index})"),
            Self::Rewrite(_) => f.write_str("Rewrite"),
            Self::CompactionHash(hash) => write!(f, "CompactionHash({})", hash.hash_revision),
            Self::Fetched { low, entries } => write!(f, "Fetched({low}, {:?})", entries.as_ref().map(Vec::len)),
            Self::CaughtUp(replacement) => write!(f, "CaughtUp({replacement:?})"),
            Self::Removed => f.write_str("Removed"),
            Self::Marked => f.write_str("Marked"),
            Self::Quarantined(_) => f.write_str("Quarantined"),
            Self::Repaired(_) => f.write_str("Repaired"),
            Self::Scrubbed(_) => f.write_str("Scrubbed"),
            Self::Failed { what, error } => write!(f, "Failed({}: {error})", what.name()),
            Self::Applied(done) => write!(f, "Applied({})", done.entry.index),
            Self::Freed => f.write_str("Freed"),
            Self::FormatRaised => f.write_str("FormatRaised"),
            Self::SpaceAdjusted => f.write_str("SpaceAdjusted"),
        }
    }
}

impl Job {
    pub fn lane(&self) -> Lane {
        match self {
            Self::FetchEntries(_) | Self::Scrub(..) | Self::Load(..) => Lane::Reads,
            Self::WriteRecords { .. } | Self::MeasureDisk => Lane::Reads,
            Self::Apply(_) | Self::Free(_) => Lane::Apply,
            _ => Lane::Work,
        }
    }

    /// Runs the job on the calling thread. `checkpoints` is the checkpoint directory.
    pub fn run(self, vfs: &Arc<dyn Vfs>, checkpoints: &Path) -> JobDone {
        match self {
            Self::WriteRecords { log, job } => {
                let error = job.run().err().filter(|error| !error.is_no_space() || is_injected(Bug::FullStoreIsFatal));
                match error.as_ref().and_then(|_| vfs.loss()) {
                    Some(loss) => JobDone::RecordsStranded(loss),
                    None => JobDone::RecordsWritten { log, error: error.map(|error| error.to_string()) },
                }
            }
            Self::Load(cold, loader) => {
                cold.load();
                if loader == Loader::Slices {
                    cold.read_ahead();
                }
                JobDone::Loaded(loader)
            }
            Self::Apply(job) => JobDone::Applied(Box::new(job.run())),
            Self::Free(_) => JobDone::Freed,
            Self::RemoveSegments(job) => match job.run() {
                Ok(_) => JobDone::Removed,
                Err(error) => JobDone::Failed { what: Work::Remove, error: error.to_string() },
            },
            Self::MeasureDisk => {
                JobDone::Measured(DiskSpace { loss: vfs.loss(), ..DiskSpace::at(vfs.as_ref(), checkpoints) })
            }
            Self::HoldSpace { bytes, seed } => {
                let _ = ballast::fill(vfs.as_ref(), &checkpoints.with_file_name(datadir::WAL), bytes, seed);
                JobDone::SpaceAdjusted
            }
            Self::ReleaseSpace { kept_bytes } => {
                let _ = checkpoint::remove_copies(vfs, checkpoints);
                let _ = ballast::shrink(vfs.as_ref(), &checkpoints.with_file_name(datadir::WAL), kept_bytes);
                JobDone::SpaceAdjusted
            }
            Self::SyncLog(sync) => match sync.run() {
                Ok(()) => JobDone::LogSynced,
                Err(error) => JobDone::Failed { what: Work::Checkpoint, error: error.to_string() },
            },
            Self::Checkpoint { index, log, state, snapshot } => {
                match write_checkpoint(vfs, checkpoints, (index, log), *state, snapshot) {
                    Ok((bytes, manifest, snapshot)) => JobDone::Checkpoint { index, bytes, manifest, snapshot },
                    Err(error) => {
                        let what = if is_disk_full(&error) { Work::CheckpointWithoutSpace } else { Work::Checkpoint };
                        JobDone::Failed { what, error: error.to_string() }
                    }
                }
            }
            Self::FetchEntries(fetch) => JobDone::Fetched { low: fetch.low, entries: fetch.run() },
            Self::CatchUp(job) => match job.run() {
                Ok(replacement) => JobDone::CaughtUp(replacement),
                Err(error) => JobDone::Failed { what: Work::CatchUp, error },
            },
            Self::Scrub(log, from) => match log.scrub(from, SCRUB_BYTES) {
                Ok(next) => JobDone::Scrubbed(next.map(|next| (log, next))),
                Err(error) => JobDone::Failed { what: Work::Scrub, error: error.to_string() },
            },
            Self::MarkFaulty { log } => {
                match checkpoints.parent().map_or(Ok(()), |member| evidence::mark(vfs.as_ref(), member, log)) {
                    Ok(()) => JobDone::Marked,
                    Err(error) => JobDone::Failed { what: Work::KeepEvidence, error: error.to_string() },
                }
            }
            Self::Quarantine(job) => match job.run(vfs.as_ref(), checkpoints) {
                Ok(dir) => JobDone::Quarantined(dir),
                Err(error) => JobDone::Failed { what: Work::Quarantine, error: error.to_string() },
            },
            Self::RemoveOlder { index, log, evidence } => {
                // If the disk is full, the next checkpoint gets a copy instead.
                let _ = checkpoint::keep_copy(vfs, checkpoints, index, log);
                if evidence {
                    return match evidence::finish_repair(vfs.as_ref(), checkpoints, index, log) {
                        Ok(dir) => dir.map_or(JobDone::Removed, JobDone::Repaired),
                        // The next start removes the rest.
                        Err(error) => JobDone::Failed { what: Work::KeepEvidence, error: error.to_string() },
                    };
                }
                // The next startup removes anything that cannot be removed now.
                let _ = checkpoint::remove_older(vfs.as_ref(), checkpoints, index, log);
                if let Some(member) = checkpoints.parent() {
                    let _ = datadir::remove_logs(vfs.as_ref(), member, |number| number < log);
                }
                JobDone::Removed
            }
            Self::RaiseFormat => match datadir::allow_compression(vfs.as_ref(), &checkpoints.with_file_name("")) {
                Ok(()) => JobDone::FormatRaised,
                Err(error) => JobDone::Failed { what: Work::RaiseFormat, error: error.to_string() },
            },
            Self::Rewrite(job) => match job.run() {
                Ok(done) => JobDone::Rewrite(Box::new(done)),
                Err(error) => JobDone::Failed { what: Work::Rewrite, error: error.to_string() },
            },
            Self::CompactionHash(hash) => match hash.run() {
                Ok(hash) => JobDone::CompactionHash(hash),
                Err(error) => JobDone::Failed { what: Work::CompactionHash, error: error.to_string() },
            },
        }
    }
}

impl FetchEntries {
    fn run(self) -> Option<Vec<Entry>> {
        if is_injected(Bug::FetchedEntriesShifted) {
            return self.read_shifted();
        }
        self.read(self.low)
    }

    fn read(&self, low: u64) -> Option<Vec<Entry>> {
        let found = self.wal.read(low, self.high, FETCH_BYTES_MAX).ok()?;
        found.into_iter().map(|entry| decode(entry).ok()).collect()
    }

    /// Injected bug: returns the entries shifted by one index.
    fn read_shifted(&self) -> Option<Vec<Entry>> {
        let entries = self.read(self.low + 1)?;
        Some(entries.into_iter().map(|entry| Entry { index: entry.index - 1, ..entry }).collect())
    }
}

impl CatchUp {
    fn run(mut self) -> Result<Box<PreparedSnapshot>, String> {
        let next = self.replacement.state().applied_index() + 1;
        each_logged(&self.wal, next, self.through, |entry| {
            self.replacement.apply(&entry).map_err(|error| error.to_string())
        })?;
        Ok(self.replacement)
    }
}

/// Writes a durable checkpoint, then removes older ones. Failing to remove them is not an error.
fn write_checkpoint(
    vfs: &Arc<dyn Vfs>,
    dir: &Path,
    (index, log): (u64, u32),
    state: StateCheckpoint,
    snapshot: Option<NewSnapshot>,
) -> io::Result<(u64, LogManifest, Option<Arc<SnapshotFiles>>)> {
    let manifest = state.manifest().clone();
    let writer = CheckpointWriter::create(vfs.clone(), dir, index, log).map_err(to_io)?;
    let mut sink = Sink(writer);
    state.write(&mut sink).map_err(|error| match error {
        WriteError::Sink(error) => error,
        WriteError::Log(error) => io::Error::other(error.to_string()),
    })?;
    let path = sink.0.finish().map_err(to_io)?;
    let bytes = vfs.open(&path).and_then(|file| file.len()).unwrap_or(0);
    // Copy the new checkpoint before removing the old one, so that one of them always has two copies.
    let copied = checkpoint::keep_copy(vfs, dir, index, log);
    let _ = checkpoint::remove_older(vfs.as_ref(), dir, index, log);
    // The copy may fit only now.
    let _ = copied.or_else(|_| checkpoint::keep_copy(vfs, dir, index, log));
    // If the files cannot be opened, the snapshot is requested again.
    let snapshot = snapshot.and_then(|new| files_of(vfs, &path, &manifest, new).ok());
    Ok((bytes, manifest, snapshot.map(Arc::new)))
}

fn files_of(
    vfs: &Arc<dyn Vfs>,
    checkpoint: &Path,
    manifest: &LogManifest,
    new: NewSnapshot,
) -> io::Result<SnapshotFiles> {
    let file = vfs.open(checkpoint)?;
    let mut files = vec![(SnapshotFile { segment: None, bytes: file.len()? }, file)];
    for (info, (id, file)) in manifest.segments.iter().zip(new.segments) {
        assert_eq!(info.id, id, "the open segments must match the manifest");
        files.push((SnapshotFile { segment: Some(id), bytes: info.bytes }, file));
    }
    Ok(SnapshotFiles { id: new.id, metadata: new.metadata, files, export: new.export })
}
