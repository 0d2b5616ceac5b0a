//! Implements [`Vfs`] for a running member, through open handles of its directories.
//!
//! A path can lead somewhere else at any time: a volume is mounted late, or the directory is moved or deleted. With a
//! handle, the member keeps working on the files that it opened, and never writes to or deletes another store's.
//! [`Vfs::loss`] reports when a restart would no longer find those files.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fs, io};

use rustix::fs::{AtFlags, Mode, OFlags};
use rustix::io::Errno;

use super::closer::unlink_paced;
use super::real::{DIR_MODE, FILE_MODE, RealFile, RealLock, free_bytes_in};
use super::{File, Lock, Loss, RealVfs, Vfs};

/// How many of the files in one directory a restart needs.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Need {
    Each,
    Any,
}

/// The real file system, with one directory pinned from the first moment that it exists.
pub struct PinnedVfs {
    root: PathBuf,
    /// Classifies a file by its path within `root`.
    need_of: fn(&Path) -> Option<Need>,
    pins: Arc<Mutex<Pins>>,
}

/// The lock is never held while a system call waits for the disk.
#[derive(Default)]
struct Pins {
    handles: BTreeMap<PathBuf, Arc<Handle>>,
    /// The files in use that a restart needs.
    files: BTreeSet<PathBuf>,
}

struct Handle {
    dir: fs::File,
    /// The kernel's name for the directory when it was opened. A mount on top of it does not change that name.
    name: Option<PathBuf>,
}

impl PinnedVfs {
    pub(crate) fn new(root: &Path, need_of: fn(&Path) -> Option<Need>) -> io::Result<Self> {
        Ok(Self { root: std::path::absolute(root)?, need_of, pins: Arc::default() })
    }

    fn pins(&self) -> MutexGuard<'_, Pins> {
        self.pins.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the innermost pinned directory that contains `path`, or is `path` if `or_self` is set, and the rest of
    /// the path.
    fn resolve(&self, path: &Path, or_self: bool) -> io::Result<Option<(Arc<Handle>, PathBuf)>> {
        let path = std::path::absolute(path)?;
        if !path.starts_with(&self.root) {
            return Ok(None);
        }
        if !self.pins().handles.contains_key(&self.root) {
            let Ok(dir) = fs::File::open(&self.root) else { return Ok(None) };
            let handle = Handle::new(dir);
            self.pins().handles.entry(self.root.clone()).or_insert(handle);
        }
        let pins = self.pins();
        Ok(path.ancestors().skip(usize::from(!or_self)).find_map(|dir| {
            let handle = Arc::clone(pins.handles.get(dir)?);
            Some((handle, Path::new(".").join(path.strip_prefix(dir).ok()?)))
        }))
    }

    /// Calls `call` with a directory and a path relative to it, in the manner of `openat`.
    fn at<T>(
        &self,
        path: &Path,
        or_self: bool,
        call: impl FnOnce(rustix::fd::BorrowedFd<'_>, &Path) -> io::Result<T>,
    ) -> io::Result<T> {
        use rustix::fd::AsFd as _;
        match self.resolve(path, or_self)? {
            Some((handle, rest)) => call(handle.dir.as_fd(), &rest),
            None => call(rustix::fs::CWD, path),
        }
    }

    fn open_with(&self, path: &Path, flags: OFlags) -> io::Result<fs::File> {
        let mode = Mode::from_bits_truncate(FILE_MODE as _);
        let open = |dir: rustix::fd::BorrowedFd<'_>, path: &Path| {
            Ok(rustix::io::retry_on_intr(|| rustix::fs::openat(dir, path, flags | OFlags::CLOEXEC, mode))?)
        };
        self.at(path, true, open).map(fs::File::from)
    }

    fn open_file(&self, path: &Path, flags: OFlags) -> io::Result<Arc<dyn File>> {
        let file = RealFile::new(self.open_with(path, flags)?)?;
        self.remember(path);
        Ok(Arc::new(file))
    }

    fn need_of(&self, path: &Path) -> Option<Need> {
        (self.need_of)(path.strip_prefix(&self.root).ok()?)
    }

    /// Files count only while `member` is pinned too. Before that, a conversion or a restore may still move them.
    fn remember(&self, path: &Path) {
        let mut pins = self.pins();
        if pins.handles.len() > 1 && self.need_of(path).is_some() {
            pins.files.insert(path.to_owned());
        }
    }

    /// Runs a call that takes a file's name away. The file is forgotten on both sides of it, so that neither a
    /// concurrent check nor a concurrent open makes it look lost.
    fn unlink(&self, path: &Path, call: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.pins().files.remove(path);
        let result = call();
        self.pins().files.remove(path);
        result
    }

    /// Returns whether something other than this process has deleted a file that a restart needs.
    fn lacks_file(&self) -> bool {
        let files: Vec<PathBuf> = self.pins().files.iter().cloned().collect();
        files.chunk_by(|one, other| one.parent() == other.parent()).any(|files| {
            let listed = files[0].parent().and_then(|dir| super::list_if_present(self, dir).ok());
            let Some(listed) = listed else { return false };
            let is_listed = |file: &Path| {
                listed.binary_search_by(|name| file.file_name().cmp(&Some(name.as_ref())).reverse()).is_ok()
            };
            let is_lost = |file: &PathBuf| {
                // A listing can miss a file that is renamed meanwhile.
                let stat = || self.at(file, false, |dir, path| Ok(rustix::fs::statat(dir, path, AtFlags::empty())?));
                !is_listed(file) && stat().is_err_and(|error| is_absent(&error)) && self.pins().files.contains(file)
            };
            match self.need_of(&files[0]) {
                Some(Need::Any) => listed.is_empty() && files.iter().all(is_lost),
                _ => files.iter().any(is_lost),
            }
        })
    }
}

impl Handle {
    fn new(dir: fs::File) -> Arc<Self> {
        Arc::new(Self { name: name_of(&dir), dir })
    }

    /// Compares the directory with the one that is now at `path`. An error that may be temporary proves nothing.
    fn loss(&self, path: &Path) -> Option<Loss> {
        let own = self.dir.metadata().ok()?;
        match fs::metadata(path) {
            Ok(found) if (found.dev(), found.ino()) == (own.dev(), own.ino()) => None,
            Ok(found) => {
                let is_in_place = match &self.name {
                    Some(name) => name_of(&self.dir).as_ref() == Some(name),
                    None => found.dev() != own.dev(),
                };
                Some(if is_in_place { Loss::Covered } else { Loss::Missing })
            }
            Err(error) => is_absent(&error).then_some(Loss::Missing),
        }
    }
}

fn name_of(dir: &fs::File) -> Option<PathBuf> {
    fs::read_link(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(dir))).ok()
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Releases a pin when it is dropped.
struct Pin(Arc<Mutex<Pins>>, PathBuf);

impl Lock for Pin {}

impl Drop for Pin {
    fn drop(&mut self) {
        let mut pins = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        pins.handles.remove(&self.1);
        pins.files.retain(|file| !file.starts_with(&self.1));
    }
}

impl Vfs for PinnedVfs {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open_file(path, OFlags::RDWR | OFlags::CREATE | OFlags::EXCL)
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open_file(path, OFlags::RDWR)
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open_file(path, OFlags::RDONLY)
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.at(from, false, |old_dir, old| {
            self.at(to, false, |dir, new| Ok(rustix::fs::linkat(old_dir, old, dir, new, AtFlags::empty())?))
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.unlink(from, || {
            self.at(from, false, |old_dir, old| {
                self.at(to, false, |dir, new| Ok(rustix::fs::renameat(old_dir, old, dir, new)?))
            })
        })?;
        self.remember(to);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let unlink = || self.at(path, false, |dir, path| Ok(rustix::fs::unlinkat(dir, path, AtFlags::empty())?));
        unlink_paced(|| self.open_with(path, OFlags::RDWR), || self.unlink(path, unlink))
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.at(dir, false, |dir, path| Ok(rustix::fs::unlinkat(dir, path, AtFlags::REMOVEDIR)?))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in rustix::fs::Dir::new(self.open_with(dir, OFlags::RDONLY | OFlags::DIRECTORY)?)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.retain(|name| name != "." && name != "..");
        names.sort_unstable();
        Ok(names)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let Some((handle, rest)) = self.resolve(dir, true)? else { return RealVfs.create_dir_all(dir) };
        let mut path = PathBuf::new();
        for name in rest.iter().filter(|name| *name != ".") {
            path.push(name);
            match rustix::fs::mkdirat(&handle.dir, &path, Mode::from_bits_truncate(DIR_MODE as _)) {
                Ok(()) | Err(Errno::EXIST) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.open_with(dir, OFlags::RDONLY | OFlags::DIRECTORY).map(drop)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.open_with(dir, OFlags::RDONLY)?.sync_all()
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let file = self.open_with(path, OFlags::RDWR | OFlags::CREATE)?;
        file.try_lock()?;
        Ok(Box::new(RealLock { file }))
    }

    fn lock_shared(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let file = self.open_with(path, OFlags::RDONLY)?;
        file.try_lock_shared()?;
        Ok(Box::new(RealLock { file }))
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        match self.open_with(dir, OFlags::RDONLY) {
            Ok(dir) => free_bytes_in(rustix::fs::fstatvfs(&dir)),
            // The process may have run out of descriptors.
            Err(_) => RealVfs.free_bytes(dir),
        }
    }

    fn pin(&self, dir: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        if !dir.starts_with(self.root.join("member")) {
            return Ok(None);
        }
        let handle = Handle::new(self.open_with(dir, OFlags::RDONLY | OFlags::DIRECTORY)?);
        self.pins().handles.insert(dir.to_owned(), handle);
        Ok(Some(Box::new(Pin(Arc::clone(&self.pins), dir.to_owned()))))
    }

    fn loss(&self) -> Option<Loss> {
        let handles = self.pins().handles.clone();
        let moved = handles.iter().find_map(|(path, handle)| handle.loss(path));
        moved.or_else(|| self.lacks_file().then_some(Loss::Missing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datadir::{self, DataDir};

    const SEGMENT: &str = "member/wal/0000000000000001.wal";

    /// Opens a data directory with one segment and two checkpoints.
    fn open(root: &Path) -> (Arc<dyn Vfs>, DataDir) {
        let vfs: Arc<dyn Vfs> = Arc::new(datadir::pin(root).unwrap());
        let mut dir = DataDir::open(Arc::clone(&vfs), root).unwrap();
        dir.lock_wal(vfs.as_ref()).unwrap();
        for name in [SEGMENT, "member/checkpoint/checkpoint-1", "member/checkpoint/copy-1"] {
            vfs.create(&root.join(name)).unwrap();
        }
        assert_eq!(vfs.loss(), None);
        (vfs, dir)
    }

    #[test]
    fn a_store_that_takes_the_place_of_a_directory_is_not_touched() {
        for replaced in ["", "member", "member/wal"] {
            let scratch = tempfile::tempdir().unwrap();
            let (root, other) = (scratch.path().join("data"), scratch.path().join("other"));
            let (vfs, _dir) = open(&root);
            drop(open(&other));
            fs::rename(root.join(replaced), scratch.path().join("moved")).unwrap();
            fs::rename(other.join(replaced), root.join(replaced)).unwrap();
            assert_eq!(vfs.loss(), Some(Loss::Missing));

            let before = RealVfs.list(&root.join("member/wal")).unwrap();
            vfs.create(&root.join("member/wal/new.tmp")).unwrap();
            vfs.rename(&root.join("member/wal/new.tmp"), &root.join("member/wal/new")).unwrap();
            vfs.remove(&root.join(SEGMENT)).unwrap();
            assert_eq!(RealVfs.list(&root.join("member/wal")).unwrap(), before);
            assert_eq!(vfs.list(&root.join("member/wal")).unwrap(), ["lock", "new"]);
        }
    }

    /// A link that is pointed elsewhere has the same effect as a mount.
    #[cfg(target_os = "linux")]
    #[test]
    fn a_directory_that_stays_in_place_is_covered() {
        let scratch = tempfile::tempdir().unwrap();
        let [link, first, second] = ["link", "first", "second"].map(|name| scratch.path().join(name));
        [&first, &second].into_iter().for_each(|dir| fs::create_dir(dir).unwrap());
        std::os::unix::fs::symlink(&first, &link).unwrap();
        let (vfs, _dir) = open(&link);
        fs::remove_file(&link).unwrap();
        std::os::unix::fs::symlink(&second, &link).unwrap();
        assert_eq!(vfs.loss(), Some(Loss::Covered));
    }

    #[test]
    fn only_deletions_that_break_a_restart_are_a_loss() {
        for (deleted, is_lost) in [
            (&[SEGMENT][..], true),
            (&["member/checkpoint/checkpoint-1"], false),
            (&["member/checkpoint/checkpoint-1", "member/checkpoint/copy-1"], true),
            (&["member/format"], false),
        ] {
            let scratch = tempfile::tempdir().unwrap();
            let (vfs, _dir) = open(scratch.path());
            deleted.iter().for_each(|name| fs::remove_file(scratch.path().join(name)).unwrap());
            assert_eq!(vfs.loss(), is_lost.then_some(Loss::Missing), "{deleted:?}");
        }
        let scratch = tempfile::tempdir().unwrap();
        let (vfs, _dir) = open(scratch.path());
        vfs.remove(&scratch.path().join(SEGMENT)).unwrap();
        assert_eq!(vfs.loss(), None, "the member's own deletions are intended");
        fs::remove_dir_all(scratch.path().join("member")).unwrap();
        assert_eq!(vfs.loss(), Some(Loss::Missing));
    }
}
