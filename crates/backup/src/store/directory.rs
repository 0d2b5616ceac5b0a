//! Adds what `object_store` omits for a directory: private permissions, durable deletes, and cleanup after a crash.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use cetera_archive::layout;

use super::failure::Failure;

/// A staging file is stale if it was not written for this long, which is far beyond every timeout and any plausible
/// skew of a file server's clock.
const STALE_AFTER: Duration = Duration::from_secs(6 * 3600);
/// A sweep reads every directory of the archive, so it runs rarely.
const SWEEP_INTERVAL: Duration = Duration::from_secs(3600);

pub(super) struct Directory {
    root: PathBuf,
    create: bool,
    swept: Mutex<Option<Instant>>,
}

impl Directory {
    pub(super) fn new(root: PathBuf, create: bool) -> Self {
        Self { root, create, swept: Mutex::new(None) }
    }

    /// Keeps a missing directory from looking like an empty archive to a reader, and creates it for a writer.
    pub(super) fn check_root(&self) -> Result<(), Failure> {
        let root = self.root.display();
        match fs::metadata(&self.root) {
            Ok(metadata) if metadata.is_dir() => Ok(()),
            Ok(_) => Err(Failure::unavailable(format!("{root} is not a directory"))),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(Failure::from(error).context(root)),
            Err(_) if self.create => create_private(&self.root),
            Err(_) => Err(Failure::unavailable(format!("the directory {root} does not exist"))),
        }
    }

    /// Creates the object's directories. They hide the staging file, which has the default mode, from other users.
    pub(super) fn before_write(self: &Arc<Self>, path: &str) -> Result<(), Failure> {
        self.root.join(path).parent().map_or(Ok(()), create_private)?;
        let mut swept = self.swept.lock().unwrap_or_else(PoisonError::into_inner);
        if swept.is_none_or(|swept| swept.elapsed() > SWEEP_INTERVAL) {
            *swept = Some(Instant::now());
            let this = self.clone();
            tokio::task::spawn_blocking(move || this.sweep());
        }
        Ok(())
    }

    pub(super) fn after_write(self: &Arc<Self>, path: &str) -> Result<(), Failure> {
        // Some network file systems have no modes.
        let _ = fs::set_permissions(self.root.join(path), Permissions::from_mode(0o600));
        Ok(())
    }

    /// Removes the staging file, which `object_store` leaves if it cannot complete an upload, as on a full disk.
    pub(super) fn after_failed_upload(self: &Arc<Self>, path: &str) -> Result<(), Failure> {
        Ok(fs::remove_file(self.root.join(format!("{path}#1")))?)
    }

    /// Syncs the deletion, because retention relies on the order of its deletes.
    pub(super) fn after_delete(self: &Arc<Self>, path: &str) -> Result<(), Failure> {
        let file = self.root.join(path);
        match sync_parent(&file) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
            _ => self.remove_empty_parents(&file),
        }
        Ok(())
    }

    /// Keeps the top-level directories. A concurrent write would recreate them with the default mode.
    fn remove_empty_parents(&self, file: &Path) {
        let is_nested = |dir: &&Path| dir.strip_prefix(&self.root).is_ok_and(|dir| dir.components().count() > 1);
        let _ = file.ancestors().skip(1).take_while(is_nested).try_for_each(fs::remove_dir);
    }

    /// Removes stale staging files from the archive's own directories. The next sweep retries whatever fails.
    fn sweep(&self) {
        let is_own = |name: &str| name == layout::TIMELINES || (name.len() == 8 && is_number(name));
        let top = entries(&self.root).filter(|entry| entry.file_name().to_str().is_some_and(is_own));
        let mut dirs: Vec<_> = top.map(|entry| entry.path()).collect();
        while let Some(dir) = dirs.pop() {
            for entry in entries(&dir) {
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    dirs.push(entry.path());
                } else if is_stale(&entry) && fs::remove_file(entry.path()).is_ok() {
                    self.remove_empty_parents(&entry.path());
                }
            }
        }
    }
}

/// Creates a directory and its missing parents durably, with mode 0700.
fn create_private(dir: &Path) -> Result<(), Failure> {
    if dir.is_dir() {
        return Ok(());
    }
    let missing: Vec<_> = dir.ancestors().take_while(|dir| !dir.exists()).collect();
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created
        .and_then(|()| missing.into_iter().try_for_each(sync_parent))
        .map_err(|error| Failure::from(error).context(format_args!("cannot create the directory {}", dir.display())))
}

fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}

fn entries(dir: &Path) -> impl Iterator<Item = fs::DirEntry> {
    fs::read_dir(dir).into_iter().flatten().map_while(Result::ok)
}

/// `object_store` stages an object as `NAME#NUMBER`.
fn is_stale(entry: &fs::DirEntry) -> bool {
    let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
    entry.file_name().to_str().and_then(|name| name.split_once('#')).is_some_and(|(_, suffix)| is_number(suffix))
        && age().is_some_and(|age| age > STALE_AFTER)
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
