//! Verifies the revision log before a start truncates it.

use std::ops::ControlFlow;
use std::sync::Arc;

use cetera_proto::{etcdserverpb::Metadata, raftpb::HardState};
use cetera_raft::{Entry, EntryKind};
use cetera_state::State;
use cetera_storage::checkpoint::{self, CheckpointReader};
use cetera_storage::compression::Compression;
use cetera_storage::datadir::DataDir;
use cetera_storage::revlog::{LogError, RevLog, is_segment_name, scan_segment};
use cetera_storage::vfs::{OverlayVfs, Vfs};
use cetera_storage::wal::{Wal, WalReader};
use prost::Message as _;

use super::{Corruption, Start, StartError, damage, flipped, load, replay, storage};
use crate::replay::{Unannotated, each_logged, replay_entry};
use crate::{history, lost_log};

/// Returns the first error in the newest records, or an error in an older one if the later entries cannot be applied.
/// That includes the entries above the saved commit index, because it lags.
pub(super) fn records(
    vfs: &Arc<dyn Vfs>,
    data_dir: &DataDir,
    start: &Start,
    state: &mut State,
    wal: &WalReader,
    member_id: u64,
) -> Result<Option<LogError>, StartError> {
    let (applied, last, bytes) = (state.applied_index(), wal.range().1, start.verified_bytes);
    match state.store().log().reader().verify(bytes) {
        Ok(verified) if verified >= bytes && applied < last && wal.continues(applied, state.applied_term()) => {}
        verified => return Ok(verified.err()),
    }
    // Beyond this many bytes, it is cheaper to verify the whole log once.
    let mut budget: u64 = state.store().log().manifest().segments.iter().map(|segment| segment.bytes).sum();
    let found = wal.scan(applied + 1, last + 1, |entry| {
        if let Some(entry) = Entry::decode(entry.data).filter(|entry| entry.kind == EntryKind::Normal) {
            match state.verify_reads(&entry.data, budget) {
                Ok(Some(read)) => budget -= read,
                Ok(None) => return ControlFlow::Break(state.store().log().reader().verify(u64::MAX).err()),
                Err(error) => return ControlFlow::Break(Some(error)),
            }
        }
        ControlFlow::Continue(())
    });
    // Both checks read more than the replay does.
    let found = found.map_err(damage::of_wal)?.flatten();
    Ok(found.filter(|_| dry_run(vfs, data_dir, start, wal, member_id).is_err()))
}

/// Treats the end of the write-ahead log as lost if the revision log has more revisions than it can have made.
///
/// A crash can leave the same evidence on a member that applied entries before it had synced them. A majority has
/// those entries, so that member gets a repair that it did not need.
pub(super) fn log_end(vfs: &Arc<dyn Vfs>, data_dir: &DataDir, start: &Start) -> Result<(), StartError> {
    // Opening the log reports other damage, and only a nearly full segment can have had a successor.
    let contents = Wal::inspect(vfs.as_ref(), &data_dir.wal_dir()).ok();
    let Some(contents) = contents.filter(|it| it.lost.is_none() && it.end.1 > start.wal.segment_bytes / 6 * 5) else {
        return Ok(());
    };
    let (wal, member_id) = (&contents.reader, Metadata::decode(contents.metadata).map_err(storage)?.node_id);
    let reader = checkpoint::open_newest(vfs.clone(), &data_dir.checkpoint_dir()).map_err(storage)?;
    let dir = data_dir.log_dir(reader.as_ref().map_or(0, CheckpointReader::log));
    let mut state = load(vfs, &dir, start, reader)?;
    let highest = state.revision().saturating_add_unsigned(wal.range().1.saturating_sub(state.applied_index()));
    let mut names = vfs.list(&dir).unwrap_or_default();
    names.retain(|name| is_segment_name(name));
    names.sort();
    let mut is_ahead = false;
    // The newest segments may be those of a rewrite. Damage is reported by the other checks.
    for file in names.iter().rev().take(4).filter_map(|name| vfs.open_read_only(&dir.join(name)).ok()) {
        _ = scan_segment(file.as_ref(), |record, _| is_ahead |= record.revision.main > highest);
    }
    if !is_ahead || !wal.continues(state.applied_index(), state.applied_term()) {
        return Ok(());
    }
    // After corruption, a replay applies only the membership changes.
    let problem = format!("{}: {}", data_dir.wal_dir().display(), lost_log::PROBLEM);
    let mut corrupt = Corruption { found: Some(storage(&problem)), member_id, is_final: false };
    replay(&mut state, wal, u64::MAX, &mut Unannotated::new(wal, member_id, start.etcd_flags), &mut corrupt, |_| ())?;
    let term = HardState::decode(contents.state.unwrap_or_default()).map_err(storage)?.term;
    let is_repairable = flipped::prepare_repair(vfs.as_ref(), data_dir, start, &state, (member_id, term), &problem)?;
    if is_repairable { Ok(()) } else { Err(damage::explain(problem).into()) }
}

/// Replays every entry after the checkpoint in memory.
fn dry_run(
    vfs: &Arc<dyn Vfs>,
    data_dir: &DataDir,
    start: &Start,
    wal: &WalReader,
    member_id: u64,
) -> Result<(), StartError> {
    let reader = checkpoint::open_newest(vfs.clone(), &data_dir.checkpoint_dir()).map_err(storage)?;
    let dir = data_dir.log_dir(reader.as_ref().map_or(0, CheckpointReader::log));
    let overlay = OverlayVfs::default();
    for name in vfs.list(&dir).map_err(storage)?.iter().filter(|name| is_segment_name(name)) {
        vfs.open_read_only(&dir.join(name)).and_then(|file| overlay.insert(name, file)).map_err(storage)?;
    }
    let mut state = load(vfs, &dir, start, reader)?;
    let log = state.store_mut().log_mut();
    *log = RevLog::open(Arc::new(overlay), &dir, start.log, &log.manifest()).map_err(storage)?;
    let compression = Compression::new(wal.bytes_from(0) > wal.stored_bytes_from(0));
    compression.permit(true);
    log.set_compression(compression);
    if history::file::is_from_etcd(vfs.as_ref(), data_dir.member_dir()).map_err(storage)? {
        state.begin_migration();
    }
    let mut unannotated = Unannotated::new(wal, member_id, start.etcd_flags.deciding(true));
    each_logged(wal, state.applied_index() + 1, wal.range().1, |entry| {
        let entry = unannotated.complete(&state, entry)?;
        replay_entry(&mut state, &entry).map_err(storage)
    })
}
