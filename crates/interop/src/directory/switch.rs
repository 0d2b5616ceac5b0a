//! Hands a data directory from etcd to Cetera, so that a crash at any point leaves it with exactly one of them.
//!
//! 1. [`begin`] creates the marker, which names the backup. Cetera's files are then written in their final places,
//!    where etcd ignores them. If the conversion stops here, etcd starts as before, and the next conversion discards
//!    those files.
//! 2. [`commit`] creates the fence. From then on, etcd fails at startup, and Cetera only goes forward.
//! 3. [`finish`] writes the format file, which also records the commit. It moves etcd's files to the backup, and removes
//!    the fence and the marker. etcd still fails, because it finds a `.wal` file but none of its own.
//!
//! The WAL directory always holds a `.wal` file, so etcd never bootstraps a new member. No directory is renamed, so any
//! of them may be a mount point.

use std::io;
use std::path::{Path, PathBuf};

use cetera_storage::datadir::{self, CONVERSION_FILE, is_wal_file};
use cetera_storage::vfs::{Vfs, read_file, remove_if_present, replace_file};

use super::Blocker;
use super::layout::{FENCE, Layout, OWN_DIRS, OWN_FILES, is_own_wal_file, list};

/// Name of the backup directory in `member`. It gets a numeric suffix if an earlier backup exists.
const BACKUP: &str = "etcd-backup";

pub(super) fn begin(vfs: &dyn Vfs, layout: &Layout) -> Result<(), Blocker> {
    let taken = [list(vfs, &layout.member)?, list(vfs, &layout.snap)?, list(vfs, &layout.wal)?].concat();
    let (mut name, mut number) = (BACKUP.to_owned(), 1);
    while taken.contains(&name) {
        number += 1;
        name = format!("{BACKUP}.{number}");
    }
    let member = &layout.member;
    replace_file(vfs, member, CONVERSION_FILE, format!("{name}\n").as_bytes()).map_err(Blocker::io(member))?;
    for dir in OWN_DIRS.map(|name| member.join(name)) {
        vfs.create_dir_all(&dir).map_err(Blocker::io(&dir))?;
    }
    sync(vfs, member)
}

/// Removes the files of a conversion that has not committed.
pub(super) fn abandon(vfs: &dyn Vfs, layout: &Layout) -> Result<(), Blocker> {
    for dir in OWN_DIRS.map(|name| layout.member.join(name)) {
        let names = list(vfs, &dir)?;
        if !names.is_empty() {
            remove(vfs, &dir, &names)?;
        }
    }
    let mut names = list(vfs, &layout.wal)?;
    names.retain(|name| is_own_wal_file(name));
    remove(vfs, &layout.wal, &names)?;
    remove(vfs, &layout.member, &OWN_FILES)?;
    for name in OWN_DIRS {
        // An empty directory is harmless, and this one may be missing or a mount point.
        let _ = vfs.remove_dir(&layout.member.join(name));
    }
    remove(vfs, &layout.member, &[CONVERSION_FILE])
}

/// Stops etcd from using the directory. Cetera's files must be complete and durable.
pub(super) fn commit(vfs: &dyn Vfs, layout: &Layout) -> Result<(), Blocker> {
    let fence = layout.wal.join(FENCE);
    vfs.create_dir_all(&fence).map_err(Blocker::io(&fence))
}

/// Completes a committed conversion, and returns the directories that hold etcd's files. It can be repeated.
pub(super) fn finish(vfs: &dyn Vfs, layout: &Layout) -> Result<Vec<PathBuf>, Blocker> {
    let Layout { member, snap, wal, .. } = layout;
    sync(vfs, wal)?;
    let marker = read_file(vfs, &member.join(CONVERSION_FILE)).map_err(Blocker::io(member))?.unwrap_or_default();
    let name = String::from_utf8_lossy(&marker);
    let name = Some(name.trim()).filter(|name| name.starts_with(BACKUP) && !name.contains('/')).unwrap_or(BACKUP);
    datadir::write_format(vfs, member).map_err(|error| Blocker::io(member)(io::Error::other(error)))?;

    let is_snap_file = |name: &str| name == "db" || name.starts_with("db.tmp") || name.contains(".snap");
    let is_log_file = |name: &str| {
        name != FENCE && !is_own_wal_file(name) && (is_wal_file(name) || name == "0.tmp" || name == "1.tmp")
    };
    let backup = member.join(name);
    let mut places = vec![backup.clone()];
    for (dir, part, is_etcds) in [(snap, "snap", &is_snap_file as &dyn Fn(&str) -> bool), (wal, "wal", &is_log_file)] {
        let mut files = list(vfs, dir)?;
        files.retain(|file| is_etcds(file));
        match retire(vfs, dir, &files, &backup.join(part)) {
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                let _ = vfs.remove_dir(&backup.join(part));
                retire(vfs, dir, &files, &dir.join(name)).map_err(Blocker::io(dir))?;
            }
            retired => retired.map_err(Blocker::io(dir))?,
        }
        places.extend(list(vfs, dir)?.iter().find(|entry| *entry == name).map(|name| dir.join(name)));
    }

    match vfs.remove_dir(&wal.join(FENCE)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(Blocker::io(wal)(error)),
        _ => sync(vfs, wal)?,
    }
    remove(vfs, member, &[CONVERSION_FILE])?;
    Ok(places)
}

/// Moves `files` from `from` to `to`. A rename across directories may not be atomic, so it links them if it can.
fn retire(vfs: &dyn Vfs, from: &Path, files: &[String], to: &Path) -> io::Result<()> {
    vfs.create_dir_all(to)?;
    to.ancestors().skip(1).take(2).try_for_each(|parent| vfs.sync_dir(parent))?;
    let moved = vfs.list(to)?;
    // A file that is in both places is the same one, or the empty database of a failed start of etcd.
    for file in files.iter().filter(|file| !moved.contains(file)) {
        let (old, new) = (from.join(file), to.join(file));
        match vfs.hard_link(&old, &new) {
            Err(error) if matches!(error.kind(), io::ErrorKind::Unsupported | io::ErrorKind::PermissionDenied) => {
                vfs.rename(&old, &new)?;
            }
            linked => linked?,
        }
    }
    vfs.sync_dir(to)?;
    files.iter().try_for_each(|file| remove_if_present(vfs, &from.join(file)))?;
    vfs.sync_dir(from)
}

fn remove(vfs: &dyn Vfs, dir: &Path, names: &[impl AsRef<Path>]) -> Result<(), Blocker> {
    for path in names.iter().map(|name| dir.join(name)) {
        remove_if_present(vfs, &path).map_err(Blocker::io(&path))?;
    }
    sync(vfs, dir)
}

fn sync(vfs: &dyn Vfs, dir: &Path) -> Result<(), Blocker> {
    vfs.sync_dir(dir).map_err(Blocker::io(dir))
}
