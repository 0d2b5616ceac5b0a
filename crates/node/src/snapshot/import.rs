//! Receives a snapshot that is a single file in another format, such as an etcd member's database.
//!
//! The file is spooled to disk and then converted to a revision log and a checkpoint. The result is installed like any
//! other snapshot.

use std::sync::Arc;

use cetera_proto::ceterapb::HistoryStamp;
use cetera_proto::raftpb;
use cetera_state::{State, StateLimits};
use cetera_storage::checkpoint::CheckpointWriter;
use cetera_storage::revlog::RevLog;
use cetera_storage::vfs::File;

use super::prepare::corrupt;
use super::staging::{Leftovers, Place};
use super::{PreparedSnapshot, SnapshotError, io_error};
use crate::checkpoint_sink::Sink;

/// A snapshot file that is being received. Dropping it removes all its files.
pub struct SnapshotImport {
    place: Place,
    spool: Arc<dyn File>,
    bytes: u64,
    leftovers: Leftovers,
}

impl SnapshotImport {
    pub(super) fn begin(place: &Place, log: u32) -> Result<Self, SnapshotError> {
        let leftovers = Leftovers::create(place, log)?;
        // Unlinking the file frees its space however the process ends.
        let path = &leftovers.checkpoint;
        let spool = place.vfs.create(path).map_err(io_error(path))?;
        place.vfs.remove(path).map_err(io_error(path))?;
        Ok(Self { place: place.clone(), spool, bytes: 0, leftovers })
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
        self.place.check_space(total.max(end).saturating_mul(2), self.bytes)?;
        self.spool.write_at(&[data], self.bytes).map_err(io_error(member))?;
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
        let Self { place, mut leftovers, .. } = self;
        let log = RevLog::create(place.vfs.clone(), &leftovers.log_dir, place.options).map_err(corrupt)?;
        let mut state = convert(log, place.limits).map_err(SnapshotError::Corrupt)?;
        let index = state.applied_index();
        let metadata = message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref());
        let here = raftpb::SnapshotMetadata { index, term: state.applied_term(), conf_state: Some(state.conf_state()) };
        if metadata != Some(&here) {
            return Err(SnapshotError::Invalid("the file does not match the snapshot metadata"));
        }
        let checkpoint = state.checkpoint().map_err(corrupt)?;
        let writer = CheckpointWriter::create(place.vfs.clone(), &place.checkpoints, index, leftovers.log);
        let mut sink = Sink(writer.map_err(corrupt)?);
        checkpoint.write(&mut sink).map_err(corrupt)?;
        leftovers.checkpoint = sink.0.finish_unpublished().map_err(corrupt)?;
        leftovers.sync_names(&place)?;
        Ok(PreparedSnapshot { place, message, resync: false, history: Some(history), index, state, leftovers })
    }
}
