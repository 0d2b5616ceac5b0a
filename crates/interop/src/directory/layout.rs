//! Locates etcd's files in a data directory, and determines how far a conversion has come.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use cetera_node::recovery::ownership::{OWNER_FILE, WAL_ID_FILE};
use cetera_storage::datadir::{CONVERSION_FILE, FORMAT_FILE, LOCK_FILE};
use cetera_storage::vfs::{Lock, Vfs, list_if_present};
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;

use super::Blocker;
use crate::wal;

/// A directory in the WAL directory that stops etcd, which takes it for its newest log file and cannot read it.
pub(super) const FENCE: &str = "ffffffffffffffff-ffffffffffffffff.wal.converted-to-cetera.wal";
/// The files that a conversion writes to `member` before it switches.
pub(super) const OWN_FILES: [&str; 2] = ["history", WAL_ID_FILE];
/// The directories in `member` that a conversion fills.
pub(super) const OWN_DIRS: [&str; 2] = ["checkpoint", "log"];

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Contents {
    /// A Cetera member, nothing, or data that is not etcd's.
    Other,
    Etcd,
    /// An etcd member, and the files of a conversion that stopped before it switched. etcd may have run since.
    Abandoned,
    /// A complete Cetera member. Some of etcd's files may still be in place.
    Switching,
}

pub(super) struct Layout {
    pub(super) data_dir: PathBuf,
    pub(super) member: PathBuf,
    pub(super) snap: PathBuf,
    /// The directory that holds etcd's log, and then Cetera's.
    pub(super) wal: PathBuf,
    /// `--wal-dir`, if the log is in `member/wal` instead. Only a restored member may start like that.
    pub(super) unused_wal_dir: Option<PathBuf>,
}

impl Layout {
    pub(super) fn find(vfs: &dyn Vfs, data_dir: &Path, wal_dir: Option<&Path>) -> Result<(Layout, Contents), Blocker> {
        let member = data_dir.join("member");
        let (snap, inner) = (member.join("snap"), member.join("wal"));
        let mut layout =
            Layout { data_dir: data_dir.to_owned(), member, snap, wal: inner.clone(), unused_wal_dir: None };
        let is_converting = has(vfs, &layout.member, CONVERSION_FILE);
        let has_database = has(vfs, &layout.snap, "db");
        let has_inner_log = has_etcd_log(vfs, &inner);
        if !is_converting && !has_database && !has_inner_log {
            return Ok((layout, Contents::Other));
        }
        if let Some(outer) = wal_dir.filter(|outer| !is_same(outer, &inner)) {
            let has_log = |dir| Ok::<_, Blocker>(list(vfs, dir)?.iter().any(|name| name.ends_with(".wal")));
            match has_log(&inner)? && !has_log(outer)? {
                true => layout.unused_wal_dir = Some(outer.to_owned()),
                false => layout.wal = outer.to_owned(),
            }
        }
        let has_log = !wal::segments(vfs, &layout.wal).map_err(Blocker::io(&layout.wal))?.is_empty();
        let contents = if is_converting {
            let has_switched = has(vfs, &layout.wal, FENCE) || has(vfs, &layout.member, FORMAT_FILE);
            if has_switched { Contents::Switching } else { Contents::Abandoned }
        } else {
            match layout.find_cetera(vfs)? {
                None => Contents::Etcd,
                Some(path) if has_database && has_log => return Err(Blocker::BothServers(path)),
                // etcd creates an empty database before it fails on a Cetera directory.
                Some(_) => return Ok((layout, Contents::Other)),
            }
        };
        let has_own_log = list(vfs, &layout.wal)?.iter().any(|name| is_own_wal_file(name));
        if !(if contents == Contents::Switching { has_own_log } else { has_log }) {
            return Err(Blocker::MissingWal(layout.wal));
        }
        // A link to --wal-dir will replace `member/wal`.
        if layout.wal != inner && list(vfs, &inner)?.iter().any(|name| name != LOCK_FILE) {
            return Err(Blocker::SecondWal(inner));
        }
        Ok((layout, contents))
    }

    /// Fails if etcd is running, and keeps it from starting for as long as the result is held.
    pub(super) fn lock(&self, vfs: &dyn Vfs) -> Result<Box<dyn Lock>, Blocker> {
        let database = self.snap.join("db");
        let lock = vfs.lock_shared(&database).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => Blocker::Locked(database.clone()),
            io::ErrorKind::NotFound => Blocker::database(&database, "no such file"),
            _ => Blocker::io(&database)(error),
        })?;
        // etcd briefly unlocks its database to replace it, and a copied data directory may share its --wal-dir.
        let segments = wal::segments(vfs, &self.wal).map_err(Blocker::io(&self.wal))?;
        match segments.last().map(|name| self.wal.join(name)).filter(|path| has_record_lock(path)) {
            Some(path) => Err(Blocker::Locked(path)),
            None => Ok(lock),
        }
    }

    /// Returns a file that belongs to a Cetera member.
    fn find_cetera(&self, vfs: &dyn Vfs) -> Result<Option<PathBuf>, Blocker> {
        for name in list(vfs, &self.member)? {
            let path = self.member.join(&name);
            let is_own_dir = OWN_DIRS.contains(&name.as_str()) || name.starts_with("log.");
            let is_own_file = name == FORMAT_FILE || OWN_FILES.contains(&name.as_str());
            if is_own_file || (is_own_dir && !list(vfs, &path)?.is_empty()) {
                return Ok(Some(path));
            }
        }
        Ok(list(vfs, &self.wal)?.iter().find(|name| is_own_wal_file(name)).map(|name| self.wal.join(name)))
    }
}

/// Returns whether a file in the WAL directory is part of Cetera's log.
pub(super) fn is_own_wal_file(name: &str) -> bool {
    let stem = name.strip_suffix(".wal").or_else(|| name.strip_suffix(".tmp")).unwrap_or_default();
    name == OWNER_FILE || (stem.len() == 16 && stem.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

pub(super) fn list(vfs: &dyn Vfs, dir: &Path) -> Result<Vec<String>, Blocker> {
    list_if_present(vfs, dir).map_err(Blocker::io(dir))
}

/// An unreadable directory counts as empty, because opening the data directory reports it.
fn has(vfs: &dyn Vfs, dir: &Path, wanted: &str) -> bool {
    vfs.list(dir).is_ok_and(|names| names.iter().any(|name| name == wanted))
}

fn has_etcd_log(vfs: &dyn Vfs, dir: &Path) -> bool {
    wal::segments(vfs, dir).is_ok_and(|names| !names.is_empty())
}

/// Returns whether both paths refer to the same directory, even through links or bind mounts.
fn is_same(one: &Path, other: &Path) -> bool {
    let id = |path: &Path| path.metadata().ok().map(|metadata| (metadata.dev(), metadata.ino()));
    one == other || id(one).is_some_and(|one| Some(one) == id(other))
}

/// etcd locks its log files with `fcntl`, which `flock` does not see. Closing the file releases the trial lock.
fn has_record_lock(path: &Path) -> bool {
    let try_lock = |file| fcntl_lock(file, FlockOperation::NonBlockingLockShared);
    std::fs::File::open(path).is_ok_and(|file| matches!(try_lock(file), Err(Errno::AGAIN | Errno::ACCESS)))
}
