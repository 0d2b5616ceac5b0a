//! Work that takes long and does not order anything: done beside the node, on a thread of the shell.
//!
//! A job owns all it needs (a snapshot of the state, a plan), so that the node goes on meanwhile; what it found comes
//! back as [`JobDone`]. Jobs of one kind never overlap.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_mvcc::{ChunkSink, CompactionHash, HashKv, StoreRewrite};
use cetera_plant::{Bug, is_planted};
use cetera_proto::ceterapb::SnapshotFile;
use cetera_proto::raftpb;
use cetera_raft::Entry;
use cetera_raft::log::FETCH_BYTES_MAX;
use cetera_state::checkpoint::StateCheckpoint;
use cetera_storage::checkpoint::{self, CheckpointWriter};
use cetera_storage::datadir;
use cetera_storage::revision::Revision;
use cetera_storage::revlog::{LogManifest, LogReader, RewriteDone, SyncJob};
use cetera_storage::vfs::{File, Vfs};
use cetera_storage::wal::WalReader;

use crate::evidence::{self, SaveState};
use crate::replay::{decode, each_logged};
use crate::snapshot::{PreparedSnapshot, SnapshotFiles};

/// Bytes of the revision log that one look takes in: members that lag wait behind it.
const LOOK_BYTES: u64 = 8 << 20;

/// One piece of background work.
pub enum Job {
    /// Syncs the revision log, so that the checkpoint that follows has little to wait for.
    SyncLog(SyncJob),
    /// Writes the state at an applied index to a checkpoint file.
    Checkpoint {
        /// Applied index of the state.
        index: u64,
        /// Number of the directory of its revision log.
        log: u32,
        /// The state.
        state: Box<StateCheckpoint>,
        /// What becomes a snapshot to be sent with it, if one is wanted.
        snapshot: Option<NewSnapshot>,
    },
    /// Copies the live records of some segments of the revision log together.
    Rewrite(Box<StoreRewrite>),
    /// Computes the hash that a compaction leaves behind (D-4).
    CompactionHash(Box<CompactionHash>),
    /// Reads entries back from the write-ahead log.
    FetchEntries(FetchEntries),
    /// Applies to a state that this member was given what its log holds behind it.
    CatchUp(CatchUp),
    /// Reads the next piece of the revision log, from this revision on. What it finds damaged the log itself remembers.
    LookForDamage(LogReader, Revision),
    /// Notes, for the next start, that the state over this revision log is wrong.
    MarkWrong {
        /// Number of its directory.
        log: u32,
    },
    /// Saves the state of a fenced member in a quarantine directory.
    Quarantine(SaveState),
    /// Removes what belongs to states older than the one at this checkpoint.
    RemoveOlder {
        /// Its applied index.
        index: u64,
        /// Number of the directory of its revision log.
        log: u32,
        /// The older state was wrong: this completes a repair.
        evidence: bool,
    },
}

/// Which jobs may wait for which: those of a lane are done one after the other, in order.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Lane {
    /// Writes much, and takes seconds.
    Work,
    /// Reads little, and somebody waits for it.
    Reads,
}

/// Entries that a member needs and memory has not.
pub struct FetchEntries {
    pub(crate) wal: WalReader,
    pub(crate) low: u64,
    /// Not this one.
    pub(crate) high: u64,
}

/// A state that lacks entries which only the disk has.
pub struct CatchUp {
    pub(crate) given: Box<PreparedSnapshot>,
    pub(crate) wal: WalReader,
    /// The last of them.
    pub(crate) through: u64,
}

/// A snapshot but for its checkpoint.
pub struct NewSnapshot {
    pub(crate) id: u64,
    pub(crate) metadata: raftpb::SnapshotMetadata,
    /// Open segments of the revision log, by id, in the order of the manifest.
    pub(crate) segments: Vec<(u32, Arc<dyn File>)>,
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SyncLog(_) => f.write_str("SyncLog"),
            Self::Checkpoint { index, .. } => write!(f, "Checkpoint({index})"),
            Self::Rewrite(_) => f.write_str("Rewrite"),
            Self::CompactionHash(_) => f.write_str("CompactionHash"),
            Self::FetchEntries(fetch) => write!(f, "FetchEntries({}..{})", fetch.low, fetch.high),
            Self::CatchUp(job) => write!(f, "CatchUp({:?} through {})", job.given, job.through),
            Self::LookForDamage(..) => f.write_str("LookForDamage"),
            Self::MarkWrong { log } => write!(f, "MarkWrong({log})"),
            Self::Quarantine(_) => f.write_str("Quarantine"),
            Self::RemoveOlder { index, log, .. } => write!(f, "RemoveOlder({index}, {log})"),
        }
    }
}

/// What a job that failed was for.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Work {
    /// A checkpoint: its sync, or its file.
    Checkpoint,
    /// A rewrite of the revision log.
    Rewrite,
    /// The hash that a compaction leaves behind.
    CompactionHash,
    /// Bringing the state that a member was given up to date.
    CatchUp,
    /// Reading through the revision log.
    LookForDamage,
    /// Marking a wrong state, or moving its files aside.
    KeepEvidence,
    /// Saving the state of a fenced member.
    Quarantine,
}

impl Work {
    /// For people.
    pub fn name(self) -> &'static str {
        match self {
            Self::Checkpoint => "checkpoint",
            Self::Rewrite => "rewrite",
            Self::CompactionHash => "compaction hash",
            Self::CatchUp => "applying the log to a new state",
            Self::LookForDamage => "looking for damage",
            Self::KeepEvidence => "keeping a wrong state apart",
            Self::Quarantine => "saving this member's state before it is repaired",
        }
    }
}

/// What became of a job.
pub enum JobDone {
    /// The revision log is synced up to where it was.
    LogSynced,
    /// The checkpoint at this index is durable.
    Checkpoint {
        /// Its applied index.
        index: u64,
        /// Its length.
        bytes: u64,
        /// The revision log's files as it names them: older ones may go.
        manifest: LogManifest,
        /// The snapshot that was wanted with it.
        snapshot: Option<Arc<SnapshotFiles>>,
    },
    /// The copies are durable; the index must be pointed at them.
    Rewrite(Box<RewriteDone>),
    /// The hash at the compacted revision, to be remembered.
    CompactionHash(HashKv),
    /// Entries from `low` on; `None` if they are not there any more.
    Fetched {
        /// The first.
        low: u64,
        /// They.
        entries: Option<Vec<Entry>>,
    },
    /// The state has them.
    CaughtUp(Box<PreparedSnapshot>),
    /// What is older is gone, as far as it could be removed.
    Removed,
    /// The next start knows that the state is wrong.
    Marked,
    /// The state of the fenced member is durable in this directory.
    Quarantined(PathBuf),
    /// A repair is complete. The replaced state remains in this directory.
    Repaired(PathBuf),
    /// The revision log was looked through, or there is more of it from here on.
    Looked(Option<(LogReader, Revision)>),
    /// It failed; nothing changed. A failed checkpoint or rewrite is tried again later.
    Failed {
        /// What was tried.
        what: Work,
        /// Why it failed.
        error: String,
    },
}

impl fmt::Debug for JobDone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LogSynced => f.write_str("LogSynced"),
            Self::Checkpoint { index, .. } => write!(f, "Checkpoint({index})"),
            Self::Rewrite(_) => f.write_str("Rewrite"),
            Self::CompactionHash(hash) => write!(f, "CompactionHash({})", hash.hash_revision),
            Self::Fetched { low, entries } => write!(f, "Fetched({low}, {:?})", entries.as_ref().map(Vec::len)),
            Self::CaughtUp(given) => write!(f, "CaughtUp({given:?})"),
            Self::Removed => f.write_str("Removed"),
            Self::Marked => f.write_str("Marked"),
            Self::Quarantined(_) => f.write_str("Quarantined"),
            Self::Repaired(_) => f.write_str("Repaired"),
            Self::Looked(_) => f.write_str("Looked"),
            Self::Failed { what, error } => write!(f, "Failed({}: {error})", what.name()),
        }
    }
}

impl Job {
    /// Where it is to be done.
    pub fn lane(&self) -> Lane {
        match self {
            Self::FetchEntries(_) | Self::LookForDamage(..) => Lane::Reads,
            _ => Lane::Work,
        }
    }

    /// Does the work, on whatever thread it is called. `checkpoints` is the directory for checkpoint files.
    pub fn run(self, vfs: &Arc<dyn Vfs>, checkpoints: &Path) -> JobDone {
        match self {
            Self::SyncLog(sync) => match sync.run() {
                Ok(()) => JobDone::LogSynced,
                Err(error) => JobDone::Failed { what: Work::Checkpoint, error: error.to_string() },
            },
            Self::Checkpoint { index, log, state, snapshot } => {
                match write_checkpoint(vfs, checkpoints, (index, log), *state, snapshot) {
                    Ok((bytes, manifest, snapshot)) => JobDone::Checkpoint { index, bytes, manifest, snapshot },
                    Err(error) => JobDone::Failed { what: Work::Checkpoint, error },
                }
            }
            Self::FetchEntries(fetch) => JobDone::Fetched { low: fetch.low, entries: fetch.run() },
            Self::CatchUp(job) => match job.run() {
                Ok(given) => JobDone::CaughtUp(given),
                Err(error) => JobDone::Failed { what: Work::CatchUp, error },
            },
            Self::LookForDamage(log, from) => match log.scrub(from, LOOK_BYTES) {
                Ok(next) => JobDone::Looked(next.map(|next| (log, next))),
                Err(error) => JobDone::Failed { what: Work::LookForDamage, error: error.to_string() },
            },
            Self::MarkWrong { log } => {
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
                // On a full disk there is one with the next checkpoint.
                let _ = checkpoint::keep_copy(vfs, checkpoints, index, log);
                if evidence {
                    return match evidence::finish_repair(vfs.as_ref(), checkpoints, index, log) {
                        Ok(dir) => dir.map_or(JobDone::Removed, JobDone::Repaired),
                        // The next start removes the rest.
                        Err(error) => JobDone::Failed { what: Work::KeepEvidence, error: error.to_string() },
                    };
                }
                // What cannot be removed now is removed by the next start.
                let _ = checkpoint::remove_older(vfs.as_ref(), checkpoints, index, log);
                if let Some(member) = checkpoints.parent() {
                    let _ = datadir::remove_logs(vfs.as_ref(), member, |number| number < log);
                }
                JobDone::Removed
            }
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

/// Chunks go into a checkpoint.
pub(crate) struct Sink(pub(crate) CheckpointWriter);

impl ChunkSink for Sink {
    fn chunk(&mut self, kind: u8, data: &[u8]) -> io::Result<()> {
        self.0.chunk(kind, data).map_err(io::Error::other)
    }
}

impl FetchEntries {
    fn run(self) -> Option<Vec<Entry>> {
        if is_planted(Bug::FetchedEntriesShifted) {
            return self.read_shifted();
        }
        self.read(self.low)
    }

    fn read(&self, low: u64) -> Option<Vec<Entry>> {
        let found = self.wal.read(low, self.high, FETCH_BYTES_MAX).ok()?;
        found.into_iter().map(|entry| decode(entry).ok()).collect()
    }

    /// A bug: the entries are those one further on.
    fn read_shifted(&self) -> Option<Vec<Entry>> {
        let entries = self.read(self.low + 1)?;
        Some(entries.into_iter().map(|entry| Entry { index: entry.index - 1, ..entry }).collect())
    }
}

impl CatchUp {
    fn run(mut self) -> Result<Box<PreparedSnapshot>, String> {
        let next = self.given.state().applied_index() + 1;
        each_logged(&self.wal, next, self.through, |entry| self.given.apply(entry).map_err(|error| error.to_string()))?;
        Ok(self.given)
    }
}

/// Durable when it returns; older checkpoints are removed then, and a failure to do so is no failure of the new one.
fn write_checkpoint(
    vfs: &Arc<dyn Vfs>,
    dir: &Path,
    (index, log): (u64, u32),
    state: StateCheckpoint,
    snapshot: Option<NewSnapshot>,
) -> Result<(u64, LogManifest, Option<Arc<SnapshotFiles>>), String> {
    let manifest = state.manifest().clone();
    let writer = CheckpointWriter::create(vfs.clone(), dir, index, log).map_err(|error| error.to_string())?;
    let mut sink = Sink(writer);
    state.write(&mut sink).map_err(|error| error.to_string())?;
    let path = sink.0.finish().map_err(|error| error.to_string())?;
    let bytes = vfs.open(&path).and_then(|file| file.len()).unwrap_or(0);
    // Before the one before it goes, so that there are two of one of them at every moment.
    let _ = checkpoint::keep_copy(vfs, dir, index, log);
    let _ = checkpoint::remove_older(vfs.as_ref(), dir, index, log);
    // A snapshot that cannot be opened is asked for again.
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
        assert_eq!(info.id, id, "the files are the manifest's");
        files.push((SnapshotFile { segment: Some(id), bytes: info.bytes }, file));
    }
    Ok(SnapshotFiles { id: new.id, metadata: new.metadata, files })
}
