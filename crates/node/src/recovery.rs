//! Opens a data directory and recovers the member from it. First starts and restarts take the same path:
//!
//! 1. Lock the data directory and check its format.
//! 2. Load the newest valid checkpoint, and truncate the revision log to the end that it recorded. Without a
//!    checkpoint, the state is empty at index 0.
//! 3. Stream the write-ahead log entries after the checkpoint, up to the saved commit index, through the normal
//!    `apply`. The membership comes from the checkpoint plus this replay, never from older entries.
//! 4. Create the Raft group, with the entries beyond the commit index as its uncommitted tail. It reads older entries
//!    from disk when lagging members need them.
//!
//! If the member stopped between installing a snapshot and resetting its log, the log does not continue from the
//! checkpoint. Recovery then resets the log before the replay and uses none of its old entries.
//!
//! A bootstrap writes one committed AddNode entry per member in term 1 (B-1), and then continues like a restart. A
//! crash before that write is synced leaves an empty log, so the next start bootstraps again.
//!
//! A joining member has no bootstrap entries. Its log starts with an empty hard state, and it gets everything from the
//! leader, including its own addition. It is not a voter in its own configuration, and so never campaigns, until it
//! applies the entry that makes it one.
//!
//! Invariants:
//!
//! - Corruption in the synced part of the write-ahead log prevents startup, with an error that names the file and
//!   offset, unless it is one flipped bit or a lost end, and other voters can repair the member. A torn tail after that
//!   part is truncated and reported.
//! - The revision log is truncated only after every record that the replay may read has been verified. Otherwise its
//!   later records may be the only evidence of what the entries did.
//! - A joiner never replays the log onto a state that lacks restored data (see `bootstrap::first_offered`).

mod alone;
mod damage;
mod flipped;
mod identity;
pub mod ownership;
mod restored;
mod verify;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::Store;
use cetera_proto::{etcdserverpb::Metadata, raftpb};
use cetera_raft::log::{Keep, Terms};
use cetera_raft::{Config as GroupConfig, Entry, EntryKind, Group, Recovered as GroupState};
use cetera_state::member::{Member, write_member};
use cetera_state::{EtcdFlags, State, StateLimits, StateRestore};
use cetera_storage::checkpoint::{self, CheckpointReader};
use cetera_storage::compression::Compression;
use cetera_storage::datadir::{self, DataDir, DataDirError};
use cetera_storage::revlog::{LogManifest, RevLog, RevLogOptions};
use cetera_storage::vfs::Vfs;
use cetera_storage::wal::{Recovered, TornTail, Wal, WalBatch, WalEntry, WalOptions, WalReader};
use prost::Message as _;

pub use self::alone::Forced;
pub use self::restored::{
    annotate_etcd_entry, create_initial_log, create_restored, write_checkpoint, write_etcd_history,
};
use crate::auto::Policy;
use crate::event::Fatal;
use crate::evidence;
use crate::format::Format;
use crate::history::HistoryFile;
use crate::history::bootstrap;
use crate::limits;
use crate::lost_log;
use crate::node::{Disk, Node, NodeConfig, Trust, has_other_voter, log_bytes};
use crate::replay::{Unannotated, decode, each_logged, replay_entry};
use crate::retention::{Minimums, Unarchived};
use crate::snapshot::SnapshotReceiver;
use crate::space::Budget;
use crate::standing::{Evidence, Patience};
use crate::topology::Duties;

#[derive(Clone, Debug)]
pub struct Start {
    /// The initial members of a new cluster sorted by ID, including this one. Empty when joining an existing cluster.
    /// Like the two IDs, this is ignored if the directory already has a log (F-9).
    pub initial_members: Vec<Member>,
    pub member_id: u64,
    pub cluster_id: u64,
    pub limits: StateLimits,
    /// The flags that are logged with new entries while the cluster is migrating.
    pub etcd_flags: EtcdFlags,
    /// The learner limit for entries that 0.1.0 logged without one, if the operator has stated it.
    pub max_learners_before_upgrade: Option<u64>,
    /// Removes all other members and continues from the local data (B-6). Has no effect on a first start.
    pub force_new_cluster: bool,
    /// Milliseconds between ticks.
    pub tick_ms: u64,
    /// Milliseconds without a leader before an election.
    pub election_ms: u64,
    /// Whether to hold a pre-vote before each election.
    pub pre_vote: bool,
    /// See [`NodeConfig::yields_on_stall`].
    pub yields_on_stall: bool,
    /// See [`NodeConfig::leader_priority`].
    pub leader_priority: i64,
    pub duties: Duties,
    /// See [`NodeConfig::strict_reconfig_check`].
    pub strict_reconfig_check: bool,
    pub joins: Policy,
    /// See [`limits::backlog_bytes`].
    pub backlog_bytes: usize,
    /// A value that differs at every startup.
    pub nonce: u64,
    pub now_ms: u64,
    /// A fixed number of log bytes between checkpoints. If `None`, it follows the index size.
    pub checkpoint_log_bytes: Option<u64>,
    /// See [`limits::LONG_DELETIONS`].
    pub long_deletions: u64,
    /// See [`NodeConfig::nospace_clear_below`].
    pub nospace_clear_below: Option<u64>,
    /// Checkpointed write-ahead log bytes that may be retained for lagging members. If `None`, a fraction of the log's
    /// size limit is used.
    pub laggard_log_bytes: Option<u64>,
    /// Overrides `laggard_log_bytes` for inactive members.
    pub silent_log_bytes: Option<u64>,
    /// The simulator scales these down with its store.
    pub retention_minimums: Minimums,
    /// The entries to retain for the backup archive until the first [`crate::Event::Archived`].
    pub unarchived: Option<Unarchived>,
    /// Limits on the entries kept in memory for lagging members.
    pub keep: Keep,
    /// Write-ahead log sizes. A fraction of `max_bytes` limits retention for lagging members, unless
    /// `laggard_log_bytes` is set.
    pub wal: WalOptions,
    pub log: RevLogOptions,
    /// Bytes at the end of the revision log whose checksums are verified at startup. Older records are verified when
    /// read.
    pub verified_bytes: u64,
    pub patience: Patience,
    /// See [`NodeConfig::quota_bytes`].
    pub quota_bytes: Option<u64>,
    /// Whether to compress once the feature level allows it. The caller is responsible for raising that level.
    pub compression: bool,
    /// For a restore, the highest term that the source's cluster is known to have reached.
    pub previous_term: Option<u64>,
}

impl Start {
    /// Returns the space budget for these segment sizes.
    pub fn budget(&self) -> Budget {
        Budget::new(self.log.segment_bytes, self.wal.segment_bytes)
    }
}

impl Default for Start {
    /// Returns the default flag values, with no initial members.
    fn default() -> Self {
        Self {
            initial_members: Vec::new(),
            member_id: 0,
            cluster_id: 0,
            limits: StateLimits::default(),
            etcd_flags: EtcdFlags::DEFAULT,
            max_learners_before_upgrade: None,
            force_new_cluster: false,
            tick_ms: 100,
            election_ms: 1_000,
            pre_vote: true,
            yields_on_stall: true,
            leader_priority: 0,
            duties: Duties::default(),
            strict_reconfig_check: true,
            joins: Policy::default(),
            backlog_bytes: limits::backlog_bytes(usize::MAX),
            nonce: 0,
            now_ms: 0,
            checkpoint_log_bytes: None,
            long_deletions: limits::LONG_DELETIONS,
            nospace_clear_below: None,
            laggard_log_bytes: None,
            silent_log_bytes: None,
            retention_minimums: Minimums::default(),
            unarchived: None,
            keep: Keep::default(),
            wal: WalOptions::default(),
            log: RevLogOptions::default(),
            verified_bytes: 256 << 20,
            patience: Patience::default(),
            quota_bytes: None,
            compression: false,
            previous_term: None,
        }
    }
}

pub struct Opened {
    pub node: Node,
    pub wal: Wal,
    pub checkpoints: PathBuf,
    /// Receives snapshots from other members.
    pub snapshots: SnapshotReceiver,
    /// Holds the lock on the data directory.
    pub data_dir: DataDir,
    /// The member ID and cluster ID, as stored in the log.
    pub ids: (u64, u64),
    pub report: Report,
}

#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Whether the directory was new.
    pub first_start: bool,
    /// Applied index of the checkpoint used.
    pub checkpoint: Option<u64>,
    pub replayed: u64,
    /// Term and index of the last log entry, whether applied or not. Entries up to this one may have been acknowledged.
    pub last: (u64, u64),
    /// The torn tail that was truncated from the write-ahead log.
    pub torn: Option<TornTail>,
    pub sole_voter: bool,
    /// The changes made by `--force-new-cluster`.
    pub forced: Option<Forced>,
    /// Corrupt checkpoints that were skipped in favor of another.
    pub corrupt_checkpoints: Vec<String>,
    /// The corruption found, if the member starts fenced and waits for a replacement state.
    pub corruption: Option<String>,
    /// Whether this member has applied its own removal. Its only remaining job is to help the others learn of it.
    pub removed: bool,
}

/// A startup failure. Each message is one line that names the location and the problem.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The directory is locked by another process, is not a Cetera directory, or has a newer format.
    #[error("{0}")]
    DataDir(DataDirError),
    /// Stored data is corrupt or unreadable. Nothing was changed.
    #[error("{0}")]
    Storage(String),
    /// The stored data is incompatible with this build.
    #[error("{0}")]
    State(String),
}

/// Treats a plain message as a storage error.
impl From<String> for StartError {
    fn from(text: String) -> Self {
        Self::Storage(text)
    }
}

fn storage(error: impl fmt::Display) -> StartError {
    StartError::Storage(error.to_string())
}

fn state(error: impl fmt::Display) -> StartError {
    StartError::State(error.to_string())
}

/// Opens the member in `dir`, or creates it as an initial or joining member.
///
/// # Errors
/// [`StartError`]. Acknowledged data is never discarded silently.
pub fn open(vfs: &Arc<dyn Vfs>, dir: &Path, start: Start) -> Result<Opened, StartError> {
    let opened = open_or_create(vfs, dir, start, true)?;
    Ok(opened.expect("a missing member is created when make is true"))
}

/// Opens the member in `dir`. Returns `None` if there is none or its creation was interrupted, so that the caller can
/// query the other members before creating it.
pub fn reopen(vfs: &Arc<dyn Vfs>, dir: &Path, start: Start) -> Result<Option<Opened>, StartError> {
    open_or_create(vfs, dir, start, false)
}

/// Removes the empty log of an interrupted first start, so that the member can be created under another ID. Call this
/// only after [`reopen`] has returned `None`. Returns the lock on the directory.
pub fn discard_unfinished(vfs: &Arc<dyn Vfs>, dir: &Path) -> Result<DataDir, StartError> {
    let data_dir = ownership::open(vfs, dir)?;
    let wal = data_dir.wal_dir();
    if ownership::had_log(vfs.as_ref(), dir)? {
        let problem = "the write-ahead log has lost its entries; nothing was changed";
        return Err(damage::explain(format_args!("{}: {problem}", wal.display())).into());
    }
    for name in
        vfs.list(&wal).map_err(storage)?.iter().filter(|name| name.ends_with(".wal") && datadir::is_wal_file(name))
    {
        vfs.remove(&wal.join(name)).map_err(storage)?;
    }
    vfs.sync_dir(&wal).map_err(storage)?;
    Ok(data_dir)
}

fn open_or_create(vfs: &Arc<dyn Vfs>, dir: &Path, start: Start, make: bool) -> Result<Option<Opened>, StartError> {
    let data_dir = ownership::open(vfs, dir)?;
    let checkpoints = data_dir.checkpoint_dir();
    let reader = checkpoint::open_newest(vfs.clone(), &checkpoints).map_err(damage::of_checkpoint)?;
    let checkpoint = reader.as_ref().map(|reader| (reader.index(), reader.log()));
    let index = checkpoint.map(|(index, _)| index);
    let skipped = reader.iter().flat_map(CheckpointReader::skipped);
    let corrupt_checkpoints = skipped.map(ToString::to_string).collect();
    // 0.2.0 and earlier leave neither a spare marker nor a forward seal. Opening the log would append to it.
    if !evidence::has_spare_marker(vfs.as_ref(), data_dir.member_dir()) {
        verify::log_end(vfs, &data_dir, &start)?;
    }
    // Open the write-ahead log before truncating the revision log, so that nothing is changed if the two do not line
    // up.
    let mut corrected = None;
    let Some((mut wal, recovered, first_start)) = open_wal(vfs, &data_dir, &start, index, make, &mut corrected)? else {
        return Ok(None);
    };
    ownership::bind(vfs.as_ref(), dir, dir, wal.epoch(), start.nonce)?;
    let metadata = Metadata::decode(recovered.metadata.clone()).map_err(storage)?;
    evidence::reserve_marker(vfs.as_ref(), data_dir.member_dir());
    let mut corrupt = Corruption { found: None, member_id: metadata.node_id, is_final: start.force_new_cluster };
    let history_file = HistoryFile::new(vfs.clone(), data_dir.member_dir());
    let stored_history = history_file.read().map_err(|error| damage::of_io(&error, &error))?;
    if ownership::lacks_restored_checkpoint(vfs.as_ref(), data_dir.member_dir(), stored_history.unwrap_or_default())? {
        return Err(damage::explain(format_args!("{}: the checkpoint is missing", checkpoints.display())).into());
    }
    let (mut applied_state, awaited_term) = restore(vfs, &data_dir, &start, reader, &wal.reader(), &mut corrupt)?;
    // The replay then succeeds on a full disk.
    applied_state.store_mut().log_mut().defer_writes().map_err(storage)?;
    let budget = start.budget();
    let mut format = Format::new(Compression::new(start.compression));
    wal.set_compression(format.compression.clone());
    // The replay must fit in the space that the original writes took, even if compression has been turned off since.
    let replay_compression = Compression::new(start.compression || wal.saved_bytes() > 0);
    applied_state.store_mut().log_mut().set_compression(replay_compression.clone());
    let mut raise_format = |state: &State| {
        replay_compression.permit(format.raise_during_recovery(vfs.as_ref(), data_dir.member_dir(), state));
    };
    raise_format(&applied_state);
    let (restored, restored_term) = (applied_state.applied_index(), applied_state.applied_term());
    if !wal.continues(restored, restored_term) {
        wal.restart(restored).map_err(storage)?;
    }
    let hard_state = match recovered.state {
        Some(bytes) => raftpb::HardState::decode(bytes).map_err(storage)?,
        None => raftpb::HardState::default(),
    };
    let mut hard_state = hard_state;
    if hard_state.term < restored_term {
        // The snapshot's term was not saved yet, so this member cannot have voted in it.
        hard_state = raftpb::HardState { term: restored_term, vote: 0, ..hard_state };
    }
    if let Some(term) = awaited_term.filter(|term| *term > hard_state.term) {
        hard_state = raftpb::HardState { term, vote: metadata.node_id, ..hard_state };
    }
    let reader = wal.reader();
    let bootstrapping = bootstrap::bootstrap_end(&reader).min(hard_state.commit);
    let mut assumed = EtcdFlags { max_learners: start.max_learners_before_upgrade, ..start.etcd_flags };
    if is_injected(Bug::ReplayUsesCurrentFlags) {
        assumed = start.etcd_flags;
    }
    let mut unannotated = Unannotated::new(&reader, metadata.node_id, assumed);
    let mut replayed_bytes =
        replay(&mut applied_state, &reader, bootstrapping, &mut unannotated, &mut corrupt, &mut raise_format)?;
    let found = identity::Found { member_id: metadata.node_id, log: &reader, hard_state, checkpoint };
    let mut history = found.identify(stored_history, &history_file, &applied_state, start.nonce)?;
    if history.is_from_etcd() {
        applied_state.begin_migration();
    }
    let mut forced = None;
    if start.force_new_cluster && !first_start {
        let undecided = read_after(&reader, restored.max(hard_state.commit))?;
        forced = Some(alone::commit_all(metadata.node_id, &undecided, &mut hard_state));
    }
    let commit = if is_injected(Bug::UncommittedApplied) { u64::MAX } else { hard_state.commit };
    replayed_bytes += replay(&mut applied_state, &reader, commit, &mut unannotated, &mut corrupt, &mut raise_format)?;
    let replayed = applied_state.applied_index() - restored;
    history = found.after_replay(history, &history_file, &applied_state)?;
    let mut stop = history_file.read_stop(history).map_err(storage)?;
    if let Some(forced) = &mut forced {
        alone::check(metadata.node_id, &applied_state)?;
        // The recovery that superseded this member has skipped terms too.
        let reached = if stop.is_some() { bootstrap::term_after(hard_state.term) } else { hard_state.term };
        // The new branch must be durable before the log departs from the old history.
        history = history.branched_past(stop.take().map(|stop| stop.newer), start.nonce);
        history_file.write(history).and_then(|()| history_file.remove_stop()).map_err(storage)?;
        alone::force(
            metadata.node_id,
            bootstrap::term_after(reached),
            forced,
            &mut wal,
            &mut hard_state,
            &mut applied_state,
        )?;
    }
    let applied = applied_state.applied_index();
    // Entries that `--force-new-cluster` discarded are still on disk.
    let undecided = if forced.is_some() { Vec::new() } else { read_after(&reader, applied)? };
    let undecided = undecided.into_iter().map(|entry| unannotated.complete(&applied_state, entry));
    let undecided = undecided.collect::<Result<Vec<_>, _>>()?;
    let needs_checkpoint = unannotated.was_needed;
    let last = undecided.last().map_or((applied_state.applied_term(), applied), |entry| (entry.term, entry.index));
    let conf_state = applied_state.conf_state();
    let offers_all = checkpoint.is_none() || is_injected(Bug::RestoredLogOffered);
    let first_offered = if offers_all { 1 } else { bootstrap::first_offered(history, &reader) };
    let group = Group::new(
        GroupConfig {
            id: metadata.node_id,
            election_ticks: (start.election_ms / start.tick_ms) as usize,
            heartbeat_ticks: 1,
            pre_vote: start.pre_vote,
            seed: start.nonce,
        },
        GroupState {
            hard_state: raftpb::HardState { commit: hard_state.commit.max(applied), ..hard_state },
            conf_state,
            applied,
            before: (applied, applied_state.applied_term()),
            entries: undecided,
            on_disk: reach(&reader, first_offered).filter(|(first, _)| *first <= applied),
            keep: Keep { bytes: start.keep.bytes.min(start.backlog_bytes), ..start.keep },
        },
    )
    .map_err(state)?;
    let removed = applied_state.membership().removed().contains(&metadata.node_id);
    let report = Report {
        first_start,
        checkpoint: index,
        replayed,
        last,
        torn: recovered.torn,
        sole_voter: group.is_sole_voter(),
        forced,
        corrupt_checkpoints,
        corruption: corrected.or_else(|| corrupt.found.as_ref().map(ToString::to_string)),
        removed,
    };
    let config = NodeConfig {
        member_id: metadata.node_id,
        cluster_id: metadata.cluster_id,
        tick_ms: start.tick_ms,
        election_ms: start.election_ms,
        nonce: start.nonce,
        checkpoint_log_bytes: start.checkpoint_log_bytes,
        long_deletions: start.long_deletions,
        nospace_clear_below: start.nospace_clear_below,
        etcd_flags: start.etcd_flags,
        backlog_bytes: start.backlog_bytes,
        yields_on_stall: start.yields_on_stall,
        leader_priority: start.leader_priority,
        duties: start.duties,
        strict_reconfig_check: start.strict_reconfig_check,
        joins: start.joins,
        quota_bytes: start.quota_bytes,
    };
    let log = checkpoint.map_or(0, |(_, log)| log);
    let is_broken = corrupt.found.is_some();
    if let Some(error) = corrupt.found {
        if !has_other_voter(&applied_state, metadata.node_id) {
            return Err(damage::alone(error).into());
        }
        evidence::try_mark(vfs.as_ref(), data_dir.member_dir(), log).map_err(storage)?;
    }
    // A migrating member may be the sole voter only in its own, wrong, view of the membership.
    let is_alone = group.is_sole_voter() && (!applied_state.is_migrating() || start.force_new_cluster);
    let faulty = check_quarantine(vfs.as_ref(), &data_dir, checkpoint, is_alone)?;
    // The marker is missing if the disk is full.
    let trust = match faulty || report.corruption.is_some() && !is_alone {
        false => Trust::Healthy,
        true if is_broken => Trust::Broken,
        true => Trust::Faulty,
    };
    let (next_log, interrupted) = remove_leftovers(vfs.as_ref(), &data_dir, checkpoint)?;
    // A crash can undo the removal of the previous checkpoint. On a full disk, no later one may fit to remove it again.
    if let Some((index, log)) = checkpoint.filter(|_| matches!(trust, Trust::Healthy)) {
        let _ = checkpoint::remove_superseded(vfs, &checkpoints, index, log);
    }
    let mut snapshots =
        SnapshotReceiver::new(vfs.clone(), &data_dir, start.log, start.limits, budget, next_log, &interrupted);
    // A sole voter will not receive a snapshot.
    snapshots.review_found(is_alone);
    let kept = |share| start.laggard_log_bytes.unwrap_or(start.wal.max_bytes / share);
    let silent_bytes = start.silent_log_bytes.unwrap_or_else(|| kept(limits::SILENT_LOG_SHARE));
    let following_bytes = kept(limits::FOLLOWING_LOG_SHARE);
    // No evidence can concern a history that begins now, and etcd members give none.
    let is_new = report.forced.is_some()
        || !history.is_decided()
        || history.is_restored() && last.0 == bootstrap::BOOTSTRAP_TERM;
    let patience = match is_new || applied_state.is_migrating() {
        // The archive may still show that the cluster had reached a higher term.
        true if (history.is_decided() || history.is_restored()) && !applied_state.is_migrating() => {
            Patience { archive_ms: start.patience.archive_ms, ..Patience::default() }
        }
        true => Patience { archive_ms: start.patience.archive_ms.map(|_| 0), ..Patience::default() },
        false if first_start => Patience { archive_ms: start.patience.archive_ms.map(|_| 0), ..start.patience },
        false => start.patience,
    };
    let disk = Disk {
        wal: reader,
        history,
        history_file,
        evidence: Evidence::new(patience, stop).after_loss(awaited_term),
        format,
        budget,
        snapshot_need: snapshots.need(),
        log,
        trust,
        replayed_bytes,
        needs_checkpoint,
        silent_bytes,
        following_bytes,
        minimums: start.retention_minimums,
        unarchived: start.unarchived,
    };
    let node =
        Node::new(config, group, applied_state, hard_state, disk, start.now_ms).map_err(|Fatal(text)| state(text))?;
    let ids = (metadata.node_id, metadata.cluster_id);
    Ok(Some(Opened { node, wal, checkpoints, snapshots, data_dir, ids, report }))
}

/// Opens the write-ahead log after the checkpoint. If `make` is set, initializes a log that is missing or incomplete.
/// `corrected` receives the corruption that was corrected, if any.
fn open_wal(
    vfs: &Arc<dyn Vfs>,
    data_dir: &DataDir,
    start: &Start,
    checkpoint: Option<u64>,
    make: bool,
    corrected: &mut Option<String>,
) -> Result<Option<(Wal, Recovered, bool)>, StartError> {
    let dir = &data_dir.wal_dir();
    let metadata: Bytes = Metadata { node_id: start.member_id, cluster_id: start.cluster_id }.encode_to_vec().into();
    if Wal::exists(vfs.as_ref(), dir).map_err(storage)? {
        let opened = Wal::open(vfs.clone(), dir, start.wal.clone(), checkpoint.unwrap_or(0));
        let (mut wal, mut recovered) = opened.or_else(|error| {
            *corrected = Some(error.to_string());
            flipped::open(vfs, data_dir, start, error)
        })?;
        let unfinished = checkpoint.is_none() && recovered.state.is_none();
        if unfinished {
            if !make {
                return Ok(None);
            }
            if recovered.metadata != metadata {
                return Err(StartError::Storage(format!(
                    "{}: the first start was cut short and used a different member or cluster ID; no data was \
                     stored, so remove the directory",
                    dir.display()
                )));
            }
            begin(&mut wal, &mut recovered, start)?;
        }
        return Ok(Some((wal, recovered, unfinished)));
    }
    if checkpoint.is_some() {
        let problem = "there is a checkpoint but no write-ahead log; the directory is incomplete";
        return Err(damage::explain(format_args!("{}: {problem}", dir.display())).into());
    }
    if !make {
        return Ok(None);
    }
    let mut wal = Wal::create(vfs.clone(), dir, start.wal.clone(), metadata.clone()).map_err(storage)?;
    let mut recovered = Recovered { metadata, state: None, torn: None };
    begin(&mut wal, &mut recovered, start)?;
    Ok(Some((wal, recovered, true)))
}

/// Loads the state, and truncates its revision log unless that is corrupt. A corrupt state never writes a record. Also
/// returns the term that the write-ahead log must reach, if it has lost its end.
fn restore(
    vfs: &Arc<dyn Vfs>,
    data_dir: &DataDir,
    start: &Start,
    reader: Option<CheckpointReader>,
    wal: &WalReader,
    corrupt: &mut Corruption,
) -> Result<(State, Option<u64>), StartError> {
    let dir = data_dir.log_dir(reader.as_ref().map_or(0, CheckpointReader::log));
    let mut restored = load(vfs, &dir, start, reader)?;
    let losses = lost_log::recorded(vfs.as_ref(), data_dir.member_dir()).map_err(storage)?;
    if let Some(term) = lost_log::awaited_term(&losses, wal, restored.applied_term()) {
        let problem = format!("{}: {}", data_dir.wal_dir().display(), lost_log::PROBLEM);
        if corrupt.is_final {
            return Err(damage::alone(problem).into());
        }
        // The revision log may have the only copy of the lost writes.
        corrupt.found = Some(problem.into());
        return Ok((restored, Some(term)));
    }
    // These no longer have an effect.
    _ = lost_log::forget(vfs.as_ref(), data_dir.member_dir(), &losses);
    match verify::records(vfs, data_dir, start, &mut restored, wal, corrupt.member_id)? {
        Some(error) if error.is_corruption() && corrupt.is_final => return Err(damage::alone(error).into()),
        // The replay shows whether another voter can repair it.
        Some(error) if error.is_corruption() => corrupt.found = Some(storage(error)),
        Some(error) => return Err(storage(error)),
        None => {
            let log = restored.store_mut().log_mut();
            *log = RevLog::open(vfs.clone(), &dir, start.log, &log.manifest()).map_err(storage)?;
        }
    }
    Ok((restored, None))
}

/// Loads the state from the checkpoint, or creates an empty state. Its revision log in `dir` must only be read.
fn load(vfs: &Arc<dyn Vfs>, dir: &Path, start: &Start, reader: Option<CheckpointReader>) -> Result<State, StartError> {
    let open = |manifest: &LogManifest| RevLog::inspect(vfs.clone(), dir, start.log, manifest);
    let Some(mut reader) = reader else {
        let log = open(&LogManifest::default()).map_err(storage)?;
        return Ok(State::create(Store::create(log), start.limits));
    };
    let mut parts = StateRestore::new();
    while let Some((kind, data)) = reader.next_chunk().map_err(damage::of_checkpoint)? {
        if !parts.chunk(kind, data).map_err(|error| state(damage::of_state(error)))? {
            return Err(StartError::State(format!("checkpoint {}: unknown chunk kind {kind}", reader.index())));
        }
    }
    parts.finish(start.limits, open).map_err(|error| state(damage::of_state(error)))
}

/// Corruption found at startup. A member with other voters starts fenced and receives their state.
struct Corruption {
    found: Option<StartError>,
    member_id: u64,
    /// No repair is possible, because `--force-new-cluster` is removing the other members.
    is_final: bool,
}

impl Corruption {
    fn note(&mut self, state: &State, error: StartError) -> Result<(), StartError> {
        if self.is_final || !has_other_voter(state, self.member_id) {
            return Err(damage::alone(error).into());
        }
        self.found = Some(error);
        Ok(())
    }
}

/// Initializes a new log with one entry per initial member and a commit index that covers them (B-1). A joiner gets
/// only an empty hard state, which marks the log as initialized.
fn begin(wal: &mut Wal, recovered: &mut Recovered, start: &Start) -> Result<(), StartError> {
    let mut entries = Vec::new();
    for (at, member) in start.initial_members.iter().enumerate() {
        let change = raftpb::ConfChange {
            r#type: raftpb::ConfChangeType::ConfChangeAddNode as i32,
            node_id: member.id,
            context: write_member(member).into(),
            ..Default::default()
        };
        let index = at as u64 + 1;
        let entry = Entry::new(index, 1, EntryKind::ConfChange, change.encode_to_vec().into());
        entries.push(WalEntry { index, term: 1, data: entry.encode() });
    }
    // A higher term without a vote for itself would mean that the member has followed a leader.
    let (term, vote) = match start.previous_term.filter(|_| !is_injected(Bug::RestoreForgetsTerm)) {
        Some(previous) => (bootstrap::term_after(previous), start.member_id),
        None => (bootstrap::BOOTSTRAP_TERM, 0),
    };
    let hard_state = match start.initial_members.len() as u64 {
        0 => raftpb::HardState::default(),
        commit => raftpb::HardState { term, vote, commit },
    };
    recovered.state = Some(hard_state.encode_to_vec().into());
    let batch = WalBatch { entries, state: recovered.state.clone(), restart: None };
    wal.append(&batch).map_err(storage)?;
    wal.sync().map_err(storage)
}

fn read_after(log: &WalReader, index: u64) -> Result<Vec<Entry>, StartError> {
    let entries = log.read_after(index).map_err(damage::of_wal)?;
    entries.into_iter().map(|entry| decode(entry).map_err(StartError::Storage)).collect()
}

/// Returns the first index at or after `lowest` that is on disk and whose predecessor's term is known, along with the
/// terms of the log.
fn reach(reader: &WalReader, lowest: u64) -> Option<(u64, Terms)> {
    let (first, last) = reader.range();
    let mut terms = reader.terms();
    let known = match terms.first() {
        Some((known, _)) if *known < first => first,
        _ if first == 1 => {
            terms.insert(0, (0, 0));
            first
        }
        _ => first + 1,
    };
    let known = known.max(lowest);
    (known <= last).then(|| (known, terms.into_iter().collect()))
}

/// Returns whether the current state is marked as bad, and completes any repair that was interrupted. A sole voter has
/// no other state to use or compare with, so its marker is removed.
fn check_quarantine(
    vfs: &dyn Vfs,
    data_dir: &DataDir,
    checkpoint: Option<(u64, u32)>,
    is_alone: bool,
) -> Result<bool, StartError> {
    let (index, present) = checkpoint.unwrap_or_default();
    let marked = evidence::marked(vfs, data_dir.member_dir()).map_err(storage)?;
    if marked.iter().any(|log| *log < present) {
        evidence::set_aside(vfs, &data_dir.checkpoint_dir(), index, present).map_err(storage)?;
    }
    let faulty = marked.contains(&present);
    if faulty && is_alone {
        evidence::unmark(vfs, data_dir.member_dir(), present).map_err(storage)?;
    }
    Ok(faulty && !is_alone)
}

/// Removes the files of replaced states. Returns an unused number for the next revision log, and the numbers of the
/// snapshots that were never installed.
fn remove_leftovers(
    vfs: &dyn Vfs,
    data_dir: &DataDir,
    checkpoint: Option<(u64, u32)>,
) -> Result<(u32, Vec<u32>), StartError> {
    let dir = data_dir.checkpoint_dir();
    if let Some((_, log)) = checkpoint {
        checkpoint::remove_older(vfs, &dir, 0, log).map_err(storage)?;
    }
    let named = checkpoint::named_logs(vfs, &dir).map_err(storage)?;
    let present = checkpoint.map_or(0, |(_, log)| log);
    let logs = data_dir.logs(vfs).map_err(StartError::DataDir)?;
    let next = logs.iter().chain(&named).max().map_or(1, |last| last + 1);
    datadir::remove_logs(vfs, data_dir.member_dir(), |log| log < present && !named.contains(&log))
        .map_err(StartError::DataDir)?;
    Ok((next, logs.into_iter().filter(|log| *log > present && !named.contains(log)).collect()))
}

/// Applies the committed entries after the checkpoint and returns their size. If the state is corrupt and another voter
/// can repair it, applies only membership changes, because the member must still know its peers.
fn replay(
    state_machine: &mut State,
    log: &WalReader,
    commit: u64,
    unannotated: &mut Unannotated<'_>,
    corrupt: &mut Corruption,
    mut after_each: impl FnMut(&State),
) -> Result<u64, StartError> {
    let (next, through) = (state_machine.applied_index() + 1, commit.min(log.range().1));
    let mut bytes = 0;
    each_logged(log, next, through, |entry| {
        let entry = &unannotated.complete(state_machine, entry)?;
        bytes += log_bytes(entry);
        state_machine.store_mut().log_mut().write_what_fits().map_err(storage)?;
        if entry.kind == EntryKind::Normal && corrupt.found.is_some() {
            state_machine.skip(entry.index, entry.term, &entry.data);
            return Ok(());
        }
        match replay_entry(state_machine, entry) {
            Err(error) if error.is_corruption() => corrupt.note(state_machine, state(error)),
            applied => applied.map(|()| after_each(state_machine)).map_err(state),
        }
    })?;
    let records = state_machine.store_mut().log_mut();
    records.flush().and_then(|()| records.write_what_fits()).map_err(storage)?;
    Ok(bytes)
}
