//! Writes an object to a staging file, `NAME#NUMBER`, and removes the staging files that a crash leaves behind.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use cetera_archive::layout;
use cetera_archive::store::StoreErrorKind;
use cetera_storage::vfs::background::{is_on_local_disk, write_out};

use super::root::{Root, create_dirs, share, staging_name, sync_parent};
use crate::store::{Mode, failure::Failure};

/// A staging file is stale if it was not written for this long, which is far beyond every timeout and any plausible
/// skew of a file server's clock.
const STALE_AFTER: Duration = Duration::from_secs(6 * 3600);
/// A sweep reads every directory of the archive, so it runs rarely.
const SWEEP_INTERVAL: Duration = Duration::from_secs(3600);
/// A concurrent delete can remove a directory between its creation and that of the file in it.
const CREATE_ATTEMPTS: usize = 5;
/// A large object is synced in pieces of this size, because one long sync would stall a log on the same disk.
const SYNC_BYTES: usize = 4 << 20;

/// An object that is being written. Dropping it removes the staging file.
pub(super) struct Staged {
    file: File,
    name: Name,
    target: PathBuf,
    unsynced_bytes: usize,
}

/// Removes a staging file when dropped. That follows the close, because NFS keeps a file that is deleted while open.
struct Name {
    root: Arc<Root>,
    path: PathBuf,
}

impl Staged {
    pub(super) fn create(root: Arc<Root>, target: PathBuf) -> Result<Self, Failure> {
        sweep_if_due(&root);
        let name = Name { root, path: staging_name(&target) };
        let create = || {
            let group = name.root.group()?;
            create_dirs(name.path.parent().unwrap_or(&name.root.path), group)?;
            let file = File::options().write(true).create_new(true).mode(0o600).open(&name.path)?;
            share(&file, group, 0o660).map(|()| file)
        };
        let is_final = |result: &io::Result<_>| !result.as_ref().is_err_and(|it| it.kind() == ErrorKind::NotFound);
        let file = (1..CREATE_ATTEMPTS).map(|_| create()).find(is_final).unwrap_or_else(create);
        Ok(Self { file: file.map_err(|error| name.fail(error))?, name, target, unsynced_bytes: 0 })
    }

    pub(super) fn append(mut self, data: &[u8]) -> Result<Self, Failure> {
        if self.unsynced_bytes >= SYNC_BYTES {
            self.file.sync_data().map_err(|error| self.name.fail(error))?;
            self.unsynced_bytes = 0;
        }
        self.unsynced_bytes += data.len();
        self.file.write_all(data).map_err(|error| self.name.fail(error))?;
        self.write_out(data.len() as u64).map_err(|error| self.name.fail(error))?;
        Ok(self)
    }

    /// Paces the last `bytes` on a local disk, which the log may share.
    fn write_out(&self, bytes: u64) -> io::Result<()> {
        if !is_on_local_disk(&self.file) {
            return Ok(());
        }
        let end = self.file.metadata()?.len();
        write_out(&self.file, end.saturating_sub(bytes)..end)
    }

    pub(super) fn publish(self, mode: Mode) -> Result<(), Failure> {
        self.file.sync_all().map_err(|error| self.name.fail(error))?;
        let Self { file, name, target, .. } = self;
        drop(file);
        let published = match mode {
            Mode::Replace => fs::rename(&name.path, &target),
            Mode::Create => fs::hard_link(&name.path, &target),
        };
        published.and_then(|()| sync_parent(&target)).map_err(|error| match (mode, error.raw_os_error()) {
            (Mode::Create, Some(libc::EEXIST)) => Failure::new(StoreErrorKind::Exists, "it already exists"),
            (Mode::Create, Some(libc::EPERM | libc::EOPNOTSUPP | libc::ENOSYS)) => {
                Failure::unavailable("the file system does not support hard links; use another file system, or S3")
            }
            _ => name.fail(error),
        })
    }
}

impl Name {
    /// Removes all staging files if the disk is full, because those of a crash may be what fills it. An upload in
    /// progress then fails, as it was about to anyway.
    fn fail(&self, error: io::Error) -> Failure {
        if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) {
            sweep(&self.root, None);
        }
        error.into()
    }
}

impl Drop for Name {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
        self.root.remove_empty_parents(&self.path);
    }
}

pub(super) fn is_staging(file: &Path) -> bool {
    let name = file.file_name().and_then(|name| name.to_str());
    name.and_then(|name| name.split_once('#')).is_some_and(|(_, suffix)| is_number(suffix))
}

fn sweep_if_due(root: &Arc<Root>) {
    let mut swept = root.swept.lock().unwrap_or_else(PoisonError::into_inner);
    if swept.is_none_or(|swept| swept.elapsed() > SWEEP_INTERVAL) {
        *swept = Some(Instant::now());
        let root = root.clone();
        tokio::task::spawn_blocking(move || sweep(&root, Some(STALE_AFTER)));
    }
}

/// Removes staging files from the archive's own directories. The next sweep retries whatever fails.
fn sweep(root: &Root, older_than: Option<Duration>) {
    let entries = |dir: &Path| fs::read_dir(dir).into_iter().flatten().map_while(Result::ok);
    let age = |entry: &fs::DirEntry| entry.metadata().ok()?.modified().ok()?.elapsed().ok();
    let is_own = |name: &str| name == layout::TIMELINES || (name.len() == 8 && is_number(name));
    let top = entries(&root.path).filter(|entry| entry.file_name().to_str().is_some_and(is_own));
    let mut dirs: Vec<_> = top.map(|entry| entry.path()).collect();
    while let Some(dir) = dirs.pop() {
        for entry in entries(&dir) {
            let path = entry.path();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                dirs.push(path);
            } else if is_staging(&path) && age(&entry) >= older_than && fs::remove_file(&path).is_ok() {
                root.remove_empty_parents(&path);
            }
        }
    }
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_removes_even_fresh_staging_files() {
        let dir = tempfile::tempdir().unwrap();
        let files = ["00000001/bases/a/snapshot#1", "00000001/log/chunk#2", "00000001/head.json"];
        let files = files.map(|file| dir.path().join(file));
        for file in &files {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "data").unwrap();
        }
        let name = Name { root: Arc::new(Root::new(dir.path().to_owned(), true)), path: files[1].clone() };
        let staged =
            Staged { file: File::create("/dev/full").unwrap(), name, target: files[2].clone(), unsynced_bytes: 0 };
        let failure = staged.append(b"data").err().unwrap();
        assert_eq!(failure.of("write", "a\nb").message, r"cannot write a\nb: the disk is full");
        assert_eq!(files.map(|file| file.exists()), [false, false, true]);
    }
}
