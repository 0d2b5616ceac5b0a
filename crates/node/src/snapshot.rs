//! Transfers one member's state to another as files.
//!
//! A snapshot consists of a durable checkpoint written for that purpose and the revision log segments that it
//! references, up to their recorded ends.
//!
//! # Sending
//!
//! When the group requests a snapshot, the node writes a checkpoint and hands the shell a [`SnapshotSend`] in
//! [`crate::Effects::snapshots`]. It holds open files that any thread may read while the node continues, even after
//! they are unlinked. The shell sends [`SnapshotSend::header`], learns the start position from the receiver, sends the
//! rest with [`SnapshotSend::piece`], and reports the result with [`crate::Event::SnapshotSent`]. The shell does not
//! retry. The node retries with the same ID, and the receiver resumes at the byte where it stopped. After a restart
//! or with another snapshot, the transfer starts again, but skips the segments that the receiver has (see `kept`).
//!
//! # Receiving
//!
//! A snapshot at an index that the receiver has already committed ([`crate::Published::committed_index`]) is stale,
//! unless it is a `resync`. The shell passes its message on as [`crate::Event::Peer`], so that the sender learns the
//! receiver's position, and rejects the files.
//!
//! Each member has one [`SnapshotReceiver`], which may run on any thread. It writes to a new log directory and a
//! temporary checkpoint file, and never touches the files in use. Once everything is synced,
//! [`ReceivedSnapshot::prepare`] verifies every byte and restores the state, which takes seconds and runs on a
//! background thread. [`crate::Event::Snapshot`] then delivers it to the node. If the group accepts it, a single rename
//! installs it, because the checkpoint's file name identifies its log directory.
//!
//! # etcd members
//!
//! etcd's snapshot is a single database file. While the cluster is migrating, a [`SnapshotSend`] also holds the exported
//! state, from which the shell generates that file. [`SnapshotImport`] converts one that it receives.
//!
//! # Invariants
//!
//! - A crash at any point leaves either the old state or the new one.
//! - Neither side holds more of a snapshot in memory than a few chunks and the restored state.
//! - A rejected or abandoned snapshot removes its files. An interrupted one leaves its segments to the next transfer.

mod import;
mod incoming;
mod kept;
mod outgoing;
mod prepare;
mod receive;
mod send;
mod staging;

use std::io;
use std::path::{Path, PathBuf};

pub use import::SnapshotImport;
pub(crate) use incoming::{IncomingSnapshots, Repair, RepairTarget};
pub(crate) use outgoing::OutgoingSnapshots;
pub use prepare::{PreparedSnapshot, ReceivedSnapshot};
pub use receive::SnapshotReceiver;
use send::id_of;
pub use send::{SnapshotFiles, SnapshotSend};

/// Maximum data bytes in one chunk. Small enough not to delay a heartbeat on the same link for long.
pub const CHUNK_BYTES_MAX: usize = 256 << 10;
/// Maximum number of files in a snapshot. A header that lists more is invalid.
pub(crate) const FILES_MAX: usize = 1 << 16;

/// The reason that a snapshot was not received or installed. Its files are removed unless the transfer can resume.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("snapshot: {path}: {error}")]
    Io { path: PathBuf, error: io::Error },
    /// The header or a chunk is invalid.
    #[error("snapshot: {0}")]
    Invalid(&'static str),
    /// The chunk is not the next one. The sender must request the position and resume there.
    #[error("snapshot: chunk is out of order")]
    OutOfOrder,
    /// The received data is corrupt or does not match its header.
    #[error("snapshot: {0}")]
    Corrupt(String),
}

impl SnapshotError {
    fn is_disk_full(&self) -> bool {
        matches!(self, Self::Io { error, .. } if cetera_storage::vfs::is_disk_full(error))
    }
}

fn io_error(path: &Path) -> impl FnOnce(io::Error) -> SnapshotError + '_ {
    move |error| SnapshotError::Io { path: path.to_owned(), error }
}
