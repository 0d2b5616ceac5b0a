//! Measures free disk space.

use std::path::Path;

use cetera_storage::vfs::{Loss, Vfs};
use cetera_storage::{checkpoint, datadir};

#[derive(Copy, Clone, Debug)]
pub struct DiskSpace {
    /// Free bytes, or `None` if unknown. The disk is then assumed to have space, and a write that does not fit fails
    /// when it is attempted.
    pub free: Option<u64>,
    /// The same for the write-ahead log, which may be on another disk.
    pub wal_free: Option<u64>,
    /// Size of the newest checkpoint plus its copy, as an estimate for the next one.
    pub checkpoint: u64,
    /// See [`Vfs::loss`]. Only [`crate::job::Job::MeasureDisk`] checks this.
    pub loss: Option<Loss>,
}

impl DiskSpace {
    /// Measures the disk that holds the checkpoint directory `checkpoints`.
    pub fn at(vfs: &dyn Vfs, checkpoints: &Path) -> Self {
        let checkpoint = 2 * checkpoint::newest_bytes(vfs, checkpoints).unwrap_or(0);
        let wal_free = vfs.free_bytes(&checkpoints.with_file_name(datadir::WAL)).ok();
        Self { free: vfs.free_bytes(checkpoints).ok(), wal_free, checkpoint, loss: None }
    }
}
