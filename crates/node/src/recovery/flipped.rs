//! Lets a member start and be repaired if its write-ahead log (WAL) has one flipped bit or a [lost end](lost_log).
//!
//! The member should keep its votes and entries, which no other member can return to it, so it corrects a bit. The
//! checksum then no longer vouches for that batch, so the member also fences itself and receives the leader's state.
//! If the disk is too full to record that, the bit stays flipped in the file until the quarantine succeeds, so that a
//! restart fences the member again.

use std::fmt::Display;
use std::sync::Arc;

use cetera_proto::{etcdserverpb::Metadata, raftpb::HardState};
use cetera_state::{EtcdFlags, State};
use cetera_storage::checkpoint;
use cetera_storage::datadir::DataDir;
use cetera_storage::vfs::Vfs;
use cetera_storage::wal::{FlippedBit, Recovered, Wal, WalContents, WalError};
use prost::Message as _;

use super::{Corruption, Start, StartError, damage, load, replay, storage};
use crate::replay::Unannotated;
use crate::{evidence, history, lost_log};

/// Opens a WAL that failed with `error`, if its cause can be corrected. Otherwise fails, and leaves both logs
/// unchanged.
pub(super) fn open(
    vfs: &Arc<dyn Vfs>,
    data_dir: &DataDir,
    start: &Start,
    error: WalError,
) -> Result<(Wal, Recovered), StartError> {
    let dir = &data_dir.wal_dir();
    let bit = FlippedBit::find(vfs.as_ref(), dir, &error);
    let is_unexplained = bit.is_none() && matches!(error, WalError::Corrupt { .. });
    let remaining = is_unexplained.then(|| Wal::inspect(vfs.as_ref(), dir));
    let contents = match (&bit, &remaining) {
        (Some(FlippedBit { contents, .. }), _) if contents.lost.is_none() => contents,
        (_, Some(Ok(contents))) if contents.lost.is_some() => contents,
        _ => return Err(damage::of_wal(error).into()),
    };
    let WalContents { metadata, state: hard_state, reader: wal, .. } = contents;
    let member_id = Metadata::decode(metadata.clone()).map_err(storage)?.node_id;
    let HardState { term, commit, .. } = HardState::decode(hard_state.clone().unwrap_or_default()).map_err(storage)?;
    let checkpoint = checkpoint::open_newest(vfs.clone(), &data_dir.checkpoint_dir()).map_err(damage::of_checkpoint)?;
    let (index, log) = checkpoint.as_ref().map_or((0, 0), |it| (it.index(), it.log()));

    // After corruption, a replay applies only the membership changes, and so writes nothing.
    let mut corrupt = Corruption { found: Some(storage(&error)), member_id, is_final: start.force_new_cluster };
    let mut state = load(vfs, &data_dir.log_dir(log), start, checkpoint)?;
    if wal.continues(state.applied_index(), state.applied_term()) {
        let flags = EtcdFlags { max_learners: start.max_learners_before_upgrade, ..start.etcd_flags };
        replay(&mut state, wal, commit, &mut Unannotated::new(wal, member_id, flags), &mut corrupt, |_| ())?;
    }
    let Some(bit) = bit else {
        if !prepare_repair(vfs.as_ref(), data_dir, start, &state, (member_id, term), &error)? {
            return Err(damage::of_wal(error).into());
        }
        return Ok(Wal::open_remaining(vfs.clone(), dir, start.wal.clone(), index).map_err(damage::of_wal)?);
    };
    corrupt.note(&state, storage(error))?;

    // The fence must be durable before the log looks intact.
    let is_marked = evidence::try_mark(vfs.as_ref(), data_dir.member_dir(), log).map_err(storage)?;
    let opened = match is_marked.then(|| bit.correct(vfs.as_ref())) {
        None | Some(Err(WalError::NoSpace)) => bit.open(vfs.clone(), dir, start.wal.clone(), index),
        Some(corrected) => corrected.and_then(|()| Wal::open(vfs.clone(), dir, start.wal.clone(), index)),
    };
    Ok(opened.map_err(damage::of_wal)?)
}

/// Records a lost end of the WAL, which `problem` describes. Returns `false` instead if no other member can repair it.
pub(super) fn prepare_repair(
    vfs: &dyn Vfs,
    data_dir: &DataDir,
    start: &Start,
    state: &State,
    (member_id, term): (u64, u64),
    problem: &dyn Display,
) -> Result<bool, StartError> {
    let (member, voters) = (data_dir.member_dir(), state.conf_state().voters);
    let is_dispensable = 2 * voters.iter().filter(|voter| **voter != member_id).count() > voters.len();
    // A migrating member is never repaired.
    let may_migrate = state.is_migrating()
        || state.feature_level() == 0 && history::file::is_from_etcd(vfs, member).map_err(storage)?;
    if !is_dispensable || may_migrate || start.force_new_cluster {
        return Ok(false);
    }
    lost_log::record(vfs, member, term.max(state.applied_term()))
        .map_err(|cause| damage::explain(format_args!("{problem}; cannot record that for a repair: {cause}")))?;
    Ok(true)
}
