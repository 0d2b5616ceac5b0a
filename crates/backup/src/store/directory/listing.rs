//! Lists a directory tree in short steps. Retention deletes what a listing shows to be incomplete, so the listing fails
//! on every error, and skips only the files that were deleted meanwhile.

use std::fs::{self, ReadDir};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use cetera_archive::store::Object;

use super::{root::Root, staging::is_staging};
use crate::store::failure::Failure;

pub(super) struct Listing {
    pub(super) objects: Vec<Object>,
    root: Arc<Root>,
    after: Option<String>,
    /// The directories that have yet to be opened.
    pending: Vec<PathBuf>,
    open: Option<ReadDir>,
}

impl Listing {
    pub(super) fn new(root: Arc<Root>, dir: &str, after: Option<&str>) -> Self {
        let pending = vec![root.path.join(dir)];
        Self { objects: Vec::new(), root, after: after.map(str::to_owned), pending, open: None }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.open.is_none() && self.pending.is_empty()
    }

    /// Continues for about `slice`.
    pub(super) fn advance(&mut self, slice: Duration) -> Result<(), Failure> {
        let started = Instant::now();
        while started.elapsed() < slice {
            if let Some(entry) = self.open.as_mut().and_then(Iterator::next) {
                let entry = entry?;
                self.visit(entry.path(), entry.file_type().is_ok_and(|kind| kind.is_file()))?;
            } else if let Some(dir) = self.pending.pop() {
                let opened = self.root.unless_missing(&dir, fs::read_dir(&dir));
                self.open = opened.map_err(|failure| failure.context(dir.display()))?;
            } else {
                self.open = None;
                break;
            }
        }
        Ok(())
    }

    fn visit(&mut self, file: PathBuf, is_file: bool) -> Result<(), Failure> {
        let path = file.strip_prefix(&self.root.path).unwrap_or(&file).to_string_lossy().into_owned();
        if is_staging(&file) || (is_file && Some(&path) <= self.after.as_ref()) {
            return Ok(());
        }
        let metadata = self.root.unless_missing(&file, fs::metadata(&file));
        match metadata.map_err(|failure| failure.context(&path))? {
            Some(metadata) if metadata.is_dir() => self.pending.push(file),
            Some(metadata) => {
                let modified = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
                self.objects.push(Object { path, bytes: metadata.len(), modified_ms: modified.as_millis() as u64 });
            }
            None => {}
        }
        Ok(())
    }
}
