//! Receives a snapshot that is a single file in another format, such as an etcd member's database.
//!
//! The file is spooled to disk and then converted to a revision log and a checkpoint. The result is installed like any
//! other snapshot.
//!
//! The revision log is no larger than the file, and the checkpoint is written after the file has been freed. Twice the
//! size of the file is therefore enough, unless it consists mostly of leased keys, which a checkpoint lists twice.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cetera_mvcc::WriteError;
use cetera_proto::ceterapb::HistoryStamp;
use cetera_proto::raftpb;
use cetera_state::{State, StateLimits};
use cetera_storage::checkpoint::CheckpointWriter;
use cetera_storage::revlog::RevLog;
use cetera_storage::vfs::File;

use super::prepare::corrupt;
use super::staging::{Leftovers, Place};
use super::{PreparedSnapshot, SnapshotError, io_error};
use crate::checkpoint_sink::{Sink, to_io};

/// The space that an import takes, in multiples of its file.
const USUAL_COPIES: u64 = 2;
const MOST_COPIES: u64 = 3;

/// A snapshot file that is being received. Dropping it removes all its files.
pub struct SnapshotImport {
    place: Place,
    spool: Arc<dyn File>,
    bytes: u64,
    leftovers: Leftovers,
    /// Shared with later imports, which then wait for [`MOST_COPIES`] instead of failing in the same way.
    has_overflowed: Arc<AtomicBool>,
}

impl SnapshotImport {
    pub(super) fn begin(place: &Place, log: u32, has_overflowed: Arc<AtomicBool>) -> Result<Self, SnapshotError> {
        let leftovers = Leftovers::create(place, log)?;
        // Unlinking the file frees its space however the process ends.
        let path = &leftovers.checkpoint;
        let spool = place.vfs.create(path).map_err(io_error(path))?;
        place.vfs.remove(path).map_err(io_error(path))?;
        Ok(Self { place: place.clone(), spool, bytes: 0, leftovers, has_overflowed })
    }

    pub(super) fn leftovers(&self) -> &Leftovers {
        &self.leftovers
    }

    /// Returns the number of bytes written so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Appends `data` to the file, whose final length is expected to be `total` or more.
    ///
    /// # Errors
    /// The write failed, or the disk has no space for the rest of the file and its converted copy.
    pub fn write(&mut self, data: &[u8], total: u64) -> Result<(), SnapshotError> {
        let member = &self.place.member;
        let end = self.bytes + data.len() as u64;
        let copies = if self.has_overflowed.load(Ordering::Relaxed) { MOST_COPIES } else { USUAL_COPIES };
        let [least, most] = [copies, MOST_COPIES].map(|copies| total.max(end).saturating_mul(copies));
        self.place.check_space(least..=most, self.bytes)?;
        let written = self.spool.write_at(&[data], self.bytes).map_err(io_error(member));
        written.inspect_err(|error| self.place.note_failure(error, most))?;
        self.spool.write_out(self.bytes, data.len() as u64);
        self.bytes = end;
        Ok(())
    }

    pub fn file(&self) -> Arc<dyn File> {
        self.spool.clone()
    }

    /// Builds the state with `convert`, which reads [`Self::file`] into an empty revision log, and makes it durable. This
    /// takes seconds, so call it on a background thread.
    ///
    /// # Errors
    /// The conversion or the disk failed, or the state does not match the metadata in `message`.
    pub fn prepare(
        self,
        message: raftpb::Message,
        history: HistoryStamp,
        convert: impl FnOnce(RevLog, StateLimits) -> Result<State, String>,
    ) -> Result<PreparedSnapshot, SnapshotError> {
        let Self { place, spool, bytes, mut leftovers, has_overflowed } = self;
        let log = RevLog::create(place.vfs.clone(), &leftovers.log_dir, place.options).map_err(corrupt)?;
        let mut state = convert(log, place.limits).map_err(SnapshotError::Corrupt)?;
        drop(spool);
        let index = state.applied_index();
        let metadata = message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref());
        let here = raftpb::SnapshotMetadata { index, term: state.applied_term(), conf_state: Some(state.conf_state()) };
        if metadata != Some(&here) {
            return Err(SnapshotError::Invalid("the file does not match the snapshot metadata"));
        }
        leftovers.checkpoint = write_checkpoint(&place, &mut state, leftovers.log).inspect_err(|error| {
            if error.is_disk_full() {
                has_overflowed.store(true, Ordering::Relaxed);
                place.need.set(place.budget.for_snapshot(bytes.saturating_mul(MOST_COPIES)));
            }
        })?;
        leftovers.sync_names(&place)?;
        Ok(PreparedSnapshot { place, message, resync: false, history: Some(history), index, state, leftovers })
    }
}

/// Writes the checkpoint of `state` over revision log `log`, and returns its temporary name.
fn write_checkpoint(place: &Place, state: &mut State, log: u32) -> Result<PathBuf, SnapshotError> {
    let failed = |error| io_error(&place.checkpoints)(error);
    let checkpoint = state.checkpoint().map_err(corrupt)?;
    let writer = CheckpointWriter::create(place.vfs.clone(), &place.checkpoints, state.applied_index(), log);
    let mut sink = Sink(writer.map_err(to_io).map_err(failed)?);
    checkpoint.write(&mut sink).map_err(|error| match error {
        WriteError::Sink(error) => failed(error),
        WriteError::Log(error) => corrupt(error),
    })?;
    sink.0.finish_unpublished().map_err(to_io).map_err(failed)
}
