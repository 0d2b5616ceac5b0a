//! Points out data that the server cannot use because it belongs to another user.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use rustix::io::Errno;

/// Covers etcd's `member/snap/db`, and ends a cycle of links.
const DEPTH_MAX: usize = 3;

/// Adds a hint to a fatal error if another user's file in or above `directories` is inaccessible.
pub(super) fn explain(error: String, directories: &[PathBuf]) -> String {
    let user = rustix::process::geteuid().as_raw();
    let found = directories.iter().find_map(|dir| {
        let existing = dir.ancestors().find(|path| path.exists())?;
        Some((dir, find_foreign(existing, user, if existing == dir { DEPTH_MAX } else { 0 })?))
    });
    let Some((dir, (path, owner))) = found else { return error };
    let (dir, path) = (dir.display(), path.display());
    let separator = if error.contains("\nHint: ") { "; " } else { "\nHint: " };
    let switch = match owner {
        0 => String::new(),
        _ => format!("run it as user {owner} (in the Helm chart, set podSecurityContext.runAsUser={owner}), or "),
    };
    format!(
        "{error}{separator}{path} belongs to user {owner}, but this process runs as user {user}; {switch}give user \
         {user} access to {dir}, for example with `chown -R`"
    )
}

/// Returns a path that `user` neither owns nor can use, and its owner.
fn find_foreign(path: &Path, user: u32, depth: usize) -> Option<(PathBuf, u32)> {
    let owner = path.metadata().ok()?.uid();
    if owner != user && access(path, Access::READ_OK | Access::WRITE_OK) == Err(Errno::ACCESS) {
        return Some((path.to_owned(), owner));
    }
    let depth = depth.checked_sub(1)?;
    let mut entries = path.read_dir().ok()?.flatten().filter(|entry| entry.file_name() != "lost+found");
    entries.find_map(|entry| find_foreign(&entry.path(), user, depth))
}
