//! Measures free disk space and compares it with the reserve.

use std::path::Path;

use cetera_storage::checkpoint;
use cetera_storage::vfs::Vfs;

#[derive(Copy, Clone, Debug)]
pub struct DiskSpace {
    /// Free bytes, or `None` if unknown. The disk is then assumed to have space, and a write that does not fit fails
    /// when it is attempted.
    pub free: Option<u64>,
    /// Size of the newest checkpoint plus its copy, as an estimate for the next one.
    pub checkpoint: u64,
}

impl DiskSpace {
    /// Measures the disk that holds the checkpoint directory `checkpoints`.
    pub fn at(vfs: &dyn Vfs, checkpoints: &Path) -> Self {
        let checkpoint = 2 * checkpoint::newest_bytes(vfs, checkpoints).unwrap_or(0);
        Self { free: vfs.free_bytes(checkpoints).ok(), checkpoint }
    }

    /// Returns `reserve_bytes` plus space for the next checkpoint, without which no space can be reclaimed. Returns 0
    /// if the reserve is disabled.
    pub(super) fn reserve(&self, reserve_bytes: u64) -> u64 {
        if reserve_bytes > 0 { reserve_bytes + self.checkpoint } else { 0 }
    }

    pub(super) fn is_low(&self, reserve: u64) -> bool {
        self.free.is_some_and(|free| free < reserve)
    }
}
