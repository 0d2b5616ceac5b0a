//! Creates a data directory from a restored snapshot.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cetera_proto::etcdserverpb::Metadata;
use cetera_state::State;
use cetera_storage::checkpoint::{self, CheckpointWriter};
use cetera_storage::datadir::DataDir;
use cetera_storage::revlog::RevLog;
use cetera_storage::vfs::Vfs;
use cetera_storage::wal::{Recovered, Wal};
use prost::Message as _;

use super::{Start, StartError, begin, storage};
use crate::job::Sink;

/// Creates the data directory of an initial member. `fill` builds the state on an empty revision log, and must leave
/// its applied index at the last bootstrap entry. The next startup resumes from that state.
///
/// # Errors
/// Returns errors from `fill` and from the disk. The directory is then unusable.
pub fn create_restored<E: From<StartError>>(
    vfs: &Arc<dyn Vfs>,
    dir: &Path,
    start: &Start,
    fill: impl FnOnce(RevLog) -> Result<State, E>,
) -> Result<(), E> {
    let data_dir = DataDir::open(vfs.clone(), dir).map_err(StartError::DataDir)?;
    let log = RevLog::create(vfs.clone(), &data_dir.log_dir(0), start.log).map_err(storage)?;
    let mut state = fill(log)?;
    let initial_members = start.initial_members.len() as u64;
    assert_eq!(
        (state.applied_index(), state.applied_term()),
        (initial_members, 1),
        "only bootstrap entries may be applied"
    );
    let metadata: Bytes = Metadata { node_id: start.member_id, cluster_id: start.cluster_id }.encode_to_vec().into();
    let mut wal =
        Wal::create(vfs.clone(), &data_dir.wal_dir(), start.wal.clone(), metadata.clone()).map_err(storage)?;
    begin(&mut wal, &mut Recovered { metadata, state: None, torn: None }, start)?;
    let written = state.checkpoint().map_err(storage)?;
    let writer =
        CheckpointWriter::create(vfs.clone(), &data_dir.checkpoint_dir(), initial_members, 0).map_err(storage)?;
    let mut sink = Sink(writer);
    written.write(&mut sink).map_err(storage)?;
    sink.0.finish().map_err(storage)?;
    checkpoint::keep_copy(vfs, &data_dir.checkpoint_dir(), initial_members, 0).map_err(storage)?;
    Ok(())
}
