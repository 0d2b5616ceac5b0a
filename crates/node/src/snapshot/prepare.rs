//! Verifies a received snapshot, restores its state and installs it.

use std::{fmt, io};

use cetera_proto::ceterapb::{HistoryStamp, SnapshotFile, SnapshotHeader};
use cetera_proto::raftpb;
use cetera_raft::Entry;
use cetera_state::{Fatal, State, StateRestore};
use cetera_storage::checkpoint::{self, CheckpointReader};
use cetera_storage::compression::Compression;
use cetera_storage::datadir;
use cetera_storage::revlog::{LogManifest, RevLog};

use super::staging::{Leftovers, Place};
use super::{SnapshotError, io_error};
use crate::format::allows_compression;
use crate::replay::replay_entry;

/// A snapshot that is completely on disk. Dropping it removes its files.
pub struct ReceivedSnapshot {
    pub(super) place: Place,
    pub(super) message: raftpb::Message,
    pub(super) header: SnapshotHeader,
    pub(super) leftovers: Leftovers,
}

/// A verified snapshot and its restored state. Dropping it removes its files.
pub struct PreparedSnapshot {
    pub(super) place: Place,
    pub(super) message: raftpb::Message,
    pub(super) resync: bool,
    pub(super) history: Option<HistoryStamp>,
    /// Applied index of the checkpoint. The state may have advanced beyond it.
    pub(super) index: u64,
    pub(super) state: State,
    pub(super) leftovers: Leftovers,
}

impl fmt::Debug for ReceivedSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ReceivedSnapshot({:x})", self.header.id)
    }
}

impl fmt::Debug for PreparedSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PreparedSnapshot({}, log {})", self.index, self.leftovers.log)
    }
}

pub(super) fn corrupt(error: impl fmt::Display) -> SnapshotError {
    SnapshotError::Corrupt(error.to_string())
}

impl ReceivedSnapshot {
    /// Verifies every byte and restores the state. This reads all the files, so call it on a background thread.
    ///
    /// # Errors
    /// The snapshot is corrupt or does not match its message. The sender must start over.
    pub fn prepare(self) -> Result<PreparedSnapshot, SnapshotError> {
        let Self { place, message, header, leftovers } = self;
        let metadata = message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.clone()).unwrap_or_default();
        let mut reader = CheckpointReader::open(&place.vfs, &leftovers.checkpoint, metadata.index, leftovers.log)
            .map_err(corrupt)?;
        let mut parts = StateRestore::new();
        while let Some((kind, data)) = reader.next_chunk().map_err(corrupt)? {
            if !parts.chunk(kind, data).map_err(corrupt)? {
                return Err(SnapshotError::Corrupt(format!("unknown checkpoint chunk kind {kind}")));
            }
        }
        let mut whole = false;
        let mut state = parts
            .finish(place.limits, |manifest| {
                whole = names(manifest, &header.files[1..]);
                RevLog::open(place.vfs.clone(), &leftovers.log_dir, place.options, manifest)
            })
            .map_err(corrupt)?;
        state.store_mut().log_mut().defer_writes().map_err(corrupt)?;
        state.store().log().reader().verify_decoded().map_err(corrupt)?;
        let here = (state.applied_index(), state.applied_term(), Some(state.conf_state()));
        if !whole || here != (metadata.index, metadata.term, metadata.conf_state) {
            return Err(SnapshotError::Invalid("the files do not match the snapshot metadata"));
        }
        if allows_compression(&state) {
            let raised = datadir::allow_compression(place.vfs.as_ref(), &place.member);
            raised.map_err(io::Error::other).map_err(io_error(&place.member))?;
        }
        let SnapshotHeader { resync, history, .. } = header;
        Ok(PreparedSnapshot { place, message, resync, history, index: metadata.index, state, leftovers })
    }
}

fn names(manifest: &LogManifest, files: &[SnapshotFile]) -> bool {
    let wanted = manifest.segments.iter().map(|segment| (Some(segment.id), segment.bytes));
    wanted.eq(files.iter().map(|file| (file.segment, file.bytes)))
}

impl PreparedSnapshot {
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Returns the restored state, including any entries applied since.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Makes [`PreparedSnapshot::apply`] compress, if the state allows it.
    pub(crate) fn set_compression(&mut self, compression: Compression) {
        if allows_compression(&self.state) {
            self.state.store_mut().log_mut().set_compression(compression);
        }
    }

    /// Applies a later entry from this member's log.
    pub(crate) fn apply(&mut self, entry: &Entry) -> Result<(), Fatal> {
        replay_entry(&mut self.state, entry)
    }

    /// Returns the directory number of the snapshot's revision log.
    pub fn log(&self) -> u32 {
        self.leftovers.log
    }

    /// Returns the `MsgSnap` that announced the snapshot.
    pub fn message(&self) -> &raftpb::Message {
        &self.message
    }

    pub(crate) fn history(&self) -> Option<&HistoryStamp> {
        self.history.as_ref()
    }

    /// Returns whether the snapshot replaces a fenced member's state, regardless of its log position.
    pub(crate) fn is_resync(&self) -> bool {
        self.resync
    }

    /// Durably installs the snapshot, so that later restarts use it. Returns the state and its log directory number.
    ///
    /// # Errors
    /// The snapshot may or may not be installed. The member must stop and be restarted.
    pub fn commit(self) -> Result<(State, u32), SnapshotError> {
        let Self { place, index, state, mut leftovers, .. } = self;
        leftovers.kept = true;
        let (from, log) = (&leftovers.checkpoint, leftovers.log);
        checkpoint::publish(place.vfs.as_ref(), &place.checkpoints, from, index, log).map_err(|error| match error {
            checkpoint::CheckpointError::Io { path, error } => SnapshotError::Io { path, error },
            error => corrupt(error),
        })?;
        Ok((state, log))
    }
}
