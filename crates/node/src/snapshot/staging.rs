//! Locates the files of a snapshot that is not installed yet, and removes them if it is abandoned.

use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

use cetera_state::StateLimits;
use cetera_storage::revlog::RevLogOptions;
use cetera_storage::vfs::Vfs;

use super::{SnapshotError, io_error};
use crate::space::{Budget, account::SnapshotNeed};

#[derive(Clone)]
pub(crate) struct Place {
    pub(crate) vfs: Arc<dyn Vfs>,
    /// The `member` directory inside the data directory.
    pub(crate) member: PathBuf,
    pub(crate) checkpoints: PathBuf,
    pub(crate) options: RevLogOptions,
    /// Limits that apply enforces in the restored state.
    pub(crate) limits: StateLimits,
    pub(crate) budget: Budget,
    pub(crate) need: SnapshotNeed,
}

impl Place {
    /// Checks that a snapshot of `bytes` fits, of which `present` are on disk, and tells the node if it does not.
    /// If its size is uncertain, it is attempted with room for the least, but the operator is asked for the most.
    pub(super) fn check_space(&self, bytes: RangeInclusive<u64>, present: u64) -> Result<(), SnapshotError> {
        let free = self.vfs.free_bytes(&self.member).map_err(io_error(&self.member))?;
        let needed = self.budget.for_snapshot(*bytes.start()).saturating_sub(present);
        self.need.set(if free < needed { self.budget.for_snapshot(*bytes.end()) } else { 0 });
        if free < needed {
            let text = format!("the snapshot requires {needed} more bytes, but only {free} are free");
            return Err(io_error(&self.member)(io::Error::new(io::ErrorKind::StorageFull, text)));
        }
        Ok(())
    }

    /// Tells the node if a write failed for lack of space with `rest` bytes to go. The free space does not show every
    /// quota.
    pub(super) fn note_failure(&self, error: &SnapshotError, rest: u64) {
        if error.is_disk_full() {
            let free = self.vfs.free_bytes(&self.member).unwrap_or(0);
            self.need.set(free.saturating_add(self.budget.for_snapshot(rest)));
        }
    }
}

/// The files of a snapshot that is not installed yet. Dropping this removes them.
pub(super) struct Leftovers {
    pub(super) vfs: Arc<dyn Vfs>,
    pub(super) log: u32,
    pub(super) log_dir: PathBuf,
    pub(super) checkpoint: PathBuf,
    pub(super) kept: bool,
    pub(super) alive: Arc<()>,
}

impl Leftovers {
    /// Takes ownership of the files of revision log `log`.
    pub(super) fn new(place: &Place, log: u32) -> Self {
        let log_dir = place.member.join(cetera_storage::datadir::log_name(log));
        let checkpoint = place.checkpoints.join(format!("snapshot-{log:08x}.tmp"));
        Self { vfs: place.vfs.clone(), log, log_dir, checkpoint, kept: false, alive: Arc::default() }
    }

    /// Creates the directory for revision log `log`.
    pub(super) fn create(place: &Place, log: u32) -> Result<Self, SnapshotError> {
        let leftovers = Self::new(place, log);
        place.vfs.create_dir_all(&leftovers.log_dir).map_err(io_error(&leftovers.log_dir))?;
        Ok(leftovers)
    }

    /// Makes the names of the files durable.
    pub(super) fn sync_names(&self, place: &Place) -> Result<(), SnapshotError> {
        let dirs = [&self.log_dir, &place.member, &place.checkpoints];
        dirs.into_iter().try_for_each(|dir| self.vfs.sync_dir(dir).map_err(io_error(dir)))
    }

    fn remove(&self) {
        // Best effort: the next startup finds anything that remains.
        let _ = self.vfs.remove(&self.checkpoint);
        for name in self.vfs.list(&self.log_dir).unwrap_or_default() {
            let _ = self.vfs.remove(&self.log_dir.join(name));
        }
        let _ = self.vfs.remove_dir(&self.log_dir);
    }
}

impl Drop for Leftovers {
    fn drop(&mut self) {
        if !self.kept {
            self.remove();
        }
    }
}
