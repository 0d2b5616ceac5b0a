//! Manages the directories of an archive and their permissions.

use std::fs::{self, DirBuilder, File, Permissions};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Instant;

use crate::store::failure::Failure;

const SETGID: u32 = 0o2000;

pub(super) struct Root {
    pub(super) path: PathBuf,
    create: bool,
    /// When the last sweep for staging files started.
    pub(super) swept: Mutex<Option<Instant>>,
}

impl Root {
    pub(super) fn new(path: PathBuf, create: bool) -> Self {
        Self { path, create, swept: Mutex::new(None) }
    }

    /// Keeps a missing directory from looking like an empty archive to a reader, and creates it for a writer.
    pub(super) fn check(&self) -> Result<(), Failure> {
        let root = self.path.display();
        match fs::metadata(&self.path) {
            Ok(metadata) if metadata.is_dir() => Ok(()),
            Ok(_) => Err(Failure::unavailable(format!("{root} is not a directory"))),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(Failure::from(error).context(root)),
            Err(_) if self.create => create_dirs(&self.path, None)
                .map_err(|error| Failure::from(error).context(format_args!("cannot create the directory {root}"))),
            Err(_) => Err(Failure::unavailable(format!("the directory {root} does not exist"))),
        }
    }

    /// Returns the group that shares the archive. The root must be writable by its group on purpose: modes 0775 and
    /// 0777 are what a common umask or a container runtime leaves, so they also need the setgid bit.
    pub(super) fn group(&self) -> io::Result<Option<u32>> {
        let metadata = fs::metadata(&self.path)?;
        let mode = metadata.mode();
        Ok((mode & 0o070 == 0o070 && (mode & SETGID != 0 || mode & 0o007 == 0)).then(|| metadata.gid()))
    }

    /// Returns `None` if an operation on `path` failed because the file does not exist. A broken symbolic link or a
    /// missing root causes the same error code, but only means that the file is out of reach.
    pub(super) fn unless_missing<T>(&self, path: &Path, result: io::Result<T>) -> Result<Option<T>, Failure> {
        match result {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            result => return Ok(Some(result?)),
        }
        for ancestor in path.ancestors().take_while(|ancestor| ancestor.starts_with(&self.path)) {
            match fs::symlink_metadata(ancestor) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error.into()),
                Ok(metadata) if metadata.is_symlink() && !ancestor.exists() => {
                    return Err(Failure::unavailable(format!("the symbolic link {} is broken", ancestor.display())));
                }
                Ok(_) => return Ok(None),
            }
        }
        Err(Failure::unavailable(format!("the directory {} does not exist", self.path.display())))
    }

    pub(super) fn remove_empty_parents(&self, file: &Path) {
        let _ = file.ancestors().skip(1).take_while(|dir| *dir != self.path).try_for_each(fs::remove_dir);
    }
}

/// Creates a directory and its missing parents durably, for their owner and `group` only.
pub(super) fn create_dirs(dir: &Path, group: Option<u32>) -> io::Result<()> {
    let missing: Vec<_> = dir.ancestors().take_while(|dir| !dir.exists()).collect();
    for dir in missing.into_iter().rev() {
        match if group.is_some() { create_shared(dir, group) } else { DirBuilder::new().mode(0o700).create(dir) } {
            Err(error) if matches!(error.kind(), ErrorKind::AlreadyExists | ErrorKind::DirectoryNotEmpty) => {}
            created => created?,
        }
        sync_parent(dir)?;
    }
    Ok(())
}

/// Sets the mode before the directory appears, because a private one would fail the listings of the other members.
fn create_shared(dir: &Path, group: Option<u32>) -> io::Result<()> {
    let staging = staging_name(dir);
    DirBuilder::new().mode(0o700).create(&staging)?;
    let shared = File::open(&staging).and_then(|opened| share(&opened, group, SETGID | 0o770));
    shared.and_then(|()| fs::rename(&staging, dir)).inspect_err(|_| drop(fs::remove_dir(&staging)))
}

/// Returns `NAME#NUMBER`. The number is random, so that a writer whose file was swept cannot publish that of another.
pub(super) fn staging_name(target: &Path) -> PathBuf {
    let mut path = target.as_os_str().to_owned();
    path.push(format!("#{}", RandomState::new().hash_one(0)));
    path.into()
}

/// Opens a new file or directory to `group`, whatever the umask. It stays private if it cannot belong to that group.
pub(super) fn share(file: &File, group: Option<u32>, mode: u32) -> io::Result<()> {
    let Some(group) = group else { return Ok(()) };
    if file.metadata()?.gid() == group || fchown(file, None, Some(group)).is_ok() {
        // Some network file systems have no modes.
        let _ = file.set_permissions(Permissions::from_mode(mode));
    }
    Ok(())
}

pub(super) fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}
