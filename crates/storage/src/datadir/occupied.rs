//! Decides whether a directory holds the data of a member, as opposed to unrelated files and empty directories.

use std::io;
use std::path::{Path, PathBuf};

use super::{CHECKPOINT, DataDirError, FORMAT_FILE, LOG, NOTE_FILE, SNAP, WAL, io_error, log_number};
use crate::vfs::{Need, PinnedVfs, Vfs, list_if_present};

/// Returns the first entry of the data directory `dir` that is part of a Cetera or etcd member, as a relative path.
/// If there is none, a new member can be created there without hiding or overwriting anything.
///
/// # Errors
/// `dir`, `member` or one of the member's own directories cannot be read.
pub fn find_data(vfs: &dyn Vfs, dir: &Path) -> Result<Option<String>, DataDirError> {
    let list = |path: &Path| list_if_present(vfs, path).map_err(io_error(path));
    let member = dir.join("member");
    for name in list(&member)? {
        let inside = || list(&member.join(&name));
        let is_data = match name.as_str() {
            FORMAT_FILE | "history" | "wal-id" => true,
            SNAP => inside()?.iter().any(|file| file != NOTE_FILE && file != "lost+found" && !file.starts_with('.')),
            WAL => inside()?.iter().any(|file| is_wal_file(file) || file == "owner"),
            // The server deletes files in these directories, so it cannot share them.
            _ if name == CHECKPOINT || log_number(&name).is_some() => !inside()?.is_empty(),
            _ => name.starts_with("wrong-state"),
        };
        if is_data {
            return Ok(Some(format!("member/{name}")));
        }
    }
    // These entries show that `dir` is itself a member directory or a WAL directory, or that its WAL outlived `member`.
    Ok(list(dir)?.into_iter().find(|name| {
        // An unrelated entry with one of these names may be a file, or unreadable.
        let inside = || vfs.list(&dir.join(name)).unwrap_or_default();
        match name.as_str() {
            // etcd's v2 proxy, which etcd 3.7 also rejects.
            "proxy" => true,
            SNAP => inside().iter().any(|file| file == "db"),
            WAL => inside().iter().any(|file| is_wal_file(file)),
            LOG => inside().iter().any(|file| file.starts_with("segment-")),
            CHECKPOINT => inside().iter().any(|file| file.starts_with("checkpoint-")),
            _ => is_wal_file(name),
        }
    }))
}

/// Returns a data directory with a log or a database that directly contains `dir`, or that `dir` directly contains and
/// `is_own` does not claim. Either suggests that `dir` is off by one level.
pub fn find_neighbor(vfs: &dyn Vfs, dir: &Path, is_own: impl Fn(&str) -> bool) -> Option<PathBuf> {
    let list = |path: PathBuf| vfs.list(&path).unwrap_or_default();
    let is_store = |dir: &PathBuf| {
        let member = dir.join("member");
        list(member.join(WAL)).iter().any(|name| is_wal_file(name))
            || list(member.join(SNAP)).iter().any(|name| name == "db")
            || list(member).iter().any(|name| name == "wal-id")
    };
    let children = list(dir.to_owned()).into_iter().filter(|name| !is_own(name)).map(|name| dir.join(name));
    children.chain(dir.parent().map(Path::to_owned)).find(is_store)
}

/// Returns the real file system with the data directory `root` pinned. The directory need not exist yet.
pub fn pin(root: &Path) -> io::Result<PinnedVfs> {
    PinnedVfs::new(root, need_of)
}

/// Classifies a file by its path within a data directory. Returns `None` if a restart can do without it.
fn need_of(path: &Path) -> Option<Need> {
    let parts: Vec<&str> = path.iter().map(|part| part.to_str()).collect::<Option<_>>()?;
    match parts[..] {
        ["member", WAL, name] if name.ends_with(".wal") => Some(Need::Each),
        ["member", CHECKPOINT, _] => Some(Need::Any),
        ["member", dir, name] if log_number(dir).is_some() && crate::revlog::is_segment_name(name) => Some(Need::Each),
        _ => None,
    }
}

/// Returns whether `name` is that of a Cetera or etcd WAL segment, possibly with a suffix such as `.broken`.
pub fn is_wal_file(name: &str) -> bool {
    let is_number = |digits: &str| digits.len() == 16 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
    name.split_once(".wal").is_some_and(|(numbers, _)| numbers.split('-').all(is_number))
}
