//! Measures free disk space and compares it with the reserve.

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

    /// Returns `reserve_bytes` plus space for the next checkpoint, without which no space can be reclaimed. Returns 0
    /// if the reserve is disabled.
    pub(crate) fn reserve(&self, reserve_bytes: u64) -> u64 {
        if reserve_bytes > 0 { reserve_bytes + self.checkpoint } else { 0 }
    }

    /// Returns the free space of the write-ahead log's disk minus `reserve`.
    pub(crate) fn wal_spare(&self, reserve: u64) -> i64 {
        self.wal_free.and_then(|free| i64::try_from(free).ok()).unwrap_or(i64::MAX).saturating_sub_unsigned(reserve)
    }

    pub(crate) fn is_low(&self, reserve: u64) -> bool {
        self.free.is_some_and(|free| free < reserve)
    }
}
