//! Makes flushed records durable. Sync jobs can run on any thread.
//!
//! A failed sync is never retried: every later sync job of the log fails too, and so does every flush unless the
//! cause was a full disk.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use super::{LogError, deferred::WriteJob, segment::Segment};
use crate::vfs::{Vfs, is_disk_full};

/// Number of bytes written back at a time before a sync.
const WRITE_OUT_BYTES: u64 = 1 << 20;

/// State shared by the writer and its sync jobs.
#[derive(Default)]
pub(crate) struct SyncState {
    /// Set when a sync fails. The kernel may have discarded the dirty pages, so a later successful sync proves nothing.
    failed: AtomicBool,
    failed_for_space: AtomicBool,
    /// `created` counts the files created so far, and `named` those whose directory entries are durable.
    created: AtomicU64,
    named: AtomicU64,
}

impl SyncState {
    pub(crate) fn check(&self) -> Result<(), LogError> {
        if self.failed.load(Ordering::Acquire) { Err(LogError::Failed) } else { Ok(()) }
    }

    pub(crate) fn has_failed_for_space(&self) -> bool {
        self.failed_for_space.load(Ordering::Acquire)
    }

    fn fail(&self, error: &std::io::Error) {
        self.failed_for_space.store(is_disk_full(error), Ordering::Release);
        self.failed.store(true, Ordering::Release);
    }

    pub(crate) fn file_created(&self) {
        self.created.fetch_add(1, Ordering::AcqRel);
    }
}

/// Syncs everything that had been flushed when the job was created. Once it succeeds, a checkpoint may publish the
/// manifest taken at the same moment.
pub struct SyncJob {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    state: Arc<SyncState>,
    files: Vec<(Arc<Segment>, u64)>,
    created: u64,
    write: WriteJob,
}

impl SyncJob {
    pub(crate) fn new(
        vfs: Arc<dyn Vfs>,
        dir: PathBuf,
        state: Arc<SyncState>,
        segments: &[Arc<Segment>],
        write: WriteJob,
    ) -> SyncJob {
        let files = segments
            .iter()
            .map(|segment| (segment.clone(), segment.end()))
            .filter(|(segment, end)| segment.synced() < *end)
            .collect();
        let created = state.created.load(Ordering::Acquire);
        SyncJob { vfs, dir, state, files, created, write }
    }

    /// Returns whether everything is already durable, so that `run` would do nothing.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.state.named.load(Ordering::Acquire) >= self.created
    }

    /// Writes and syncs the files, and then the directory. Blocks on disk I/O. A failed sync is permanent: every later
    /// job returns [`LogError::Failed`].
    pub fn run(self) -> Result<(), LogError> {
        self.state.check()?;
        self.write.run()?;
        for (segment, end) in &self.files {
            if segment.synced() >= *end {
                continue;
            }
            for at in (segment.synced()..*end).step_by(WRITE_OUT_BYTES as usize) {
                segment.file.write_out(at, WRITE_OUT_BYTES.min(end - at));
            }
            segment.file.sync_data().map_err(|error| {
                self.state.fail(&error);
                LogError::io(&segment.name, "sync")(error)
            })?;
            segment.set_synced(*end);
        }
        if self.state.named.load(Ordering::Acquire) < self.created {
            self.vfs.sync_dir(&self.dir).map_err(|error| {
                self.state.fail(&error);
                LogError::io(&self.dir.display().to_string(), "sync directory")(error)
            })?;
            self.state.named.fetch_max(self.created, Ordering::AcqRel);
        }
        self.state.check()
    }
}
