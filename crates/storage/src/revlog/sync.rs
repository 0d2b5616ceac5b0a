//! Makes flushed records durable. Sync jobs can run on any thread.
//!
//! A failed sync is never retried: every later sync job and flush of the log fails too.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use super::{LogError, segment::Segment};
use crate::vfs::Vfs;

/// Number of bytes written back at a time before a sync.
const WRITE_OUT_BYTES: u64 = 1 << 20;

/// State shared by the writer and its sync jobs.
#[derive(Default)]
pub(crate) struct SyncState {
    /// Set when a sync fails. The kernel may have discarded the dirty pages, so a later successful sync proves nothing.
    failed: AtomicBool,
    /// `created` counts the files created so far, and `named` those whose directory entries are durable.
    created: AtomicU64,
    named: AtomicU64,
}

impl SyncState {
    pub(crate) fn check(&self) -> Result<(), LogError> {
        if self.failed.load(Ordering::Acquire) { Err(LogError::Failed) } else { Ok(()) }
    }

    pub(crate) fn fail(&self) {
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
}

impl SyncJob {
    pub(crate) fn new(vfs: Arc<dyn Vfs>, dir: PathBuf, state: Arc<SyncState>, segments: &[Arc<Segment>]) -> SyncJob {
        let files = segments
            .iter()
            .map(|segment| (segment.clone(), segment.end()))
            .filter(|(segment, end)| segment.synced() < *end)
            .collect();
        let created = state.created.load(Ordering::Acquire);
        SyncJob { vfs, dir, state, files, created }
    }

    /// Returns whether everything is already durable, so that `run` would do nothing.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.state.named.load(Ordering::Acquire) >= self.created
    }

    /// Syncs the files and then the directory. Blocks on disk I/O. A failure is permanent: every later job and flush of
    /// the log returns [`LogError::Failed`].
    pub fn run(self) -> Result<(), LogError> {
        self.state.check()?;
        for (segment, end) in &self.files {
            if segment.synced() >= *end {
                continue;
            }
            for at in (segment.synced()..*end).step_by(WRITE_OUT_BYTES as usize) {
                segment.file.write_out(at, WRITE_OUT_BYTES.min(end - at));
            }
            segment.file.sync_data().map_err(|error| {
                self.state.fail();
                LogError::io(&segment.name, "sync")(error)
            })?;
            segment.set_synced(*end);
        }
        if self.state.named.load(Ordering::Acquire) < self.created {
            self.vfs.sync_dir(&self.dir).map_err(|error| {
                self.state.fail();
                LogError::io(&self.dir.display().to_string(), "sync directory")(error)
            })?;
            self.state.named.fetch_max(self.created, Ordering::AcqRel);
        }
        self.state.check()
    }
}
