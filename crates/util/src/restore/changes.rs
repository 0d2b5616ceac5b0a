//! Records the changes that a restore makes to the file system, so that a failed restore can undo them.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use cetera_storage::datadir::LOCK_FILE;
use cetera_storage::vfs::{RealVfs, Vfs as _, copy_file};

use crate::failed;

#[derive(Default)]
pub(super) struct Changes {
    /// New directories, parents first.
    created: Vec<PathBuf>,
    staging: Vec<PathBuf>,
    /// The staging directories of an interrupted restore, which must keep servers out until a restore succeeds.
    interrupted: Vec<PathBuf>,
    /// Entries that were moved out of the staging directories.
    published: Vec<PathBuf>,
    locks: Vec<File>,
}

impl Changes {
    /// Creates `dir` and its missing parents.
    pub(super) fn create_dir(&mut self, dir: &Path) -> Result<(), String> {
        let missing: Vec<_> = dir.ancestors().take_while(|path| path.symlink_metadata().is_err()).collect();
        for path in missing.into_iter().rev() {
            RealVfs.create_dir_all(path).map_err(|error| failed("mkdir", path, &error))?;
            self.created.push(path.to_owned());
        }
        Ok(())
    }

    /// Keeps other restores out of `dir`, on file systems that can lock a directory.
    pub(super) fn lock(&mut self, dir: &Path) -> Result<(), String> {
        let file = File::open(dir).map_err(|error| failed("open", dir, &error))?;
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            // The other restore uses the directories, even if this one created them.
            self.created.clear();
            return Err(format!("{}: another restore is using this directory", dir.display()));
        }
        self.locks.push(file);
        Ok(())
    }

    /// Creates an empty temporary directory, or empties the one of an interrupted restore.
    pub(super) fn stage(&mut self, dir: &Path) -> Result<(), String> {
        let cleared = if dir.symlink_metadata().is_ok_and(|it| it.is_dir()) {
            self.interrupted.push(dir.to_owned());
            remove_entries(dir)
        } else {
            fs::remove_dir_all(dir)
        };
        match cleared {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed("remove", dir, &error)),
            _ => self.staging.push(dir.to_owned()),
        }
        RealVfs.create_dir_all(dir).map_err(|error| failed("mkdir", dir, &error))?;
        sync_parent(dir)
    }

    /// Durably renames `from` to `to`. If `to` is an existing directory, such as a mount point, moves the entries of
    /// `from` into it instead. Never replaces a file.
    pub(super) fn publish(&mut self, from: &Path, to: &Path) -> Result<(), String> {
        if to.symlink_metadata().is_err() {
            match fs::rename(from, to) {
                Ok(()) => self.published.push(to.to_owned()),
                // The parent, such as `member/snap`, is a mount point. Until `commit`, no member reads a partial copy.
                Err(error) if error.kind() == io::ErrorKind::CrossesDevices && from.is_file() => {
                    self.published.push(to.to_owned());
                    let copied =
                        RealVfs.open(from).and_then(|file| copy_file(&RealVfs, file.as_ref(), file.len()?, to));
                    copied.map_err(|error| failed("write", to, &error))?;
                }
                Err(error) => return Err(failed("rename", from, &error)),
            }
            return sync_parent(to);
        }
        if to.is_dir() {
            let names = RealVfs.list(from).map_err(|error| failed("open", from, &error))?;
            return names.iter().try_for_each(|name| self.publish(&from.join(name), &to.join(name)));
        }
        // An existing lock file or note serves as well as a new one.
        if to.ends_with(LOCK_FILE) || to.ends_with("snap/README") {
            return Ok(());
        }
        Err(failed("create", to, &io::ErrorKind::AlreadyExists.into()))
    }

    /// Removes the temporary directories, which marks the restore as finished.
    pub(super) fn commit(&mut self) -> Result<(), String> {
        for dir in self.staging.iter().rev() {
            fs::remove_dir_all(dir).map_err(|error| failed("remove", dir, &error))?;
            sync_parent(dir)?;
        }
        Ok(())
    }

    /// Reverts all changes. Errors are ignored, because the one that failed the restore matters more.
    pub(super) fn undo(self) {
        for to in self.published.iter().rev() {
            let _ = remove(to);
        }
        for dir in self.staging.iter().rev() {
            let _ = if self.interrupted.contains(dir) { remove_entries(dir) } else { fs::remove_dir_all(dir) };
        }
        for dir in self.created.iter().rev() {
            let _ = fs::remove_dir(dir);
        }
    }
}

fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path).or_else(|_| fs::remove_dir_all(path))
}

fn remove_entries(dir: &Path) -> io::Result<()> {
    fs::read_dir(dir)?.try_for_each(|entry| remove(&entry?.path()))
}

fn sync_parent(path: &Path) -> Result<(), String> {
    let parent = path.parent().unwrap_or(path);
    RealVfs.sync_dir(parent).map_err(|error| failed("sync", parent, &error))
}
