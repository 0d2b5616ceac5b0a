//! Implements `--wal-dir`: the write-ahead log lives in that directory, and `member/wal` is a symbolic link to it.
//!
//! A start without the flag follows the link, and so do the offline tools.
//!
//! Invariant: a write-ahead log belongs to exactly one data directory. [`ownership`] decides whether they match. This
//! module adds the checks that need real paths, such as distinguishing a copied data directory from a moved one.

mod restored;

use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_node::recovery::ownership::{self, OWNER_FILE};
use cetera_storage::datadir::{DataDir, DataDirError, LOCK_FILE, sync_ancestors, unfinished_restore};
use cetera_storage::vfs::{RealVfs, Vfs, list_if_present, remove_if_present};
use cetera_storage::wal::Wal;

/// The log's path within a data directory.
pub const WAL: &str = "member/wal";
/// A temporary link that is renamed to [`WAL`].
const WAL_NEW: &str = "member/wal.new";

/// Verifies that the member in `data_dir` may use the log in `wal_dir`, or the linked log if the flag is not set. Then
/// points the link at `wal_dir`, and creates both directories for a new member. The log of a restored member that
/// has never started is first moved to `wal_dir`.
///
/// # Errors
/// Fails without changing anything if the log is missing, is elsewhere, or belongs to another data directory.
pub fn settle(vfs: &Arc<dyn Vfs>, data_dir: &Path, wal_dir: Option<&Path>) -> Result<(), String> {
    // The checks below would report the files of an unfinished restore as a foreign log.
    if let Some(path) = unfinished_restore(vfs.as_ref(), data_dir) {
        return Err(DataDirError::UnfinishedRestore(path).to_string());
    }
    let link = data_dir.join(WAL);
    let target = fs::read_link(&link).ok().map(|target| data_dir.join("member").join(target));
    let dangling = target.as_ref().filter(|_| !link.exists());
    let Some(wal_dir) = wal_dir else {
        return match (dangling, &target) {
            (Some(dangling), _) => Err(missing(&link, dangling)),
            (None, Some(target)) => verify(vfs.as_ref(), data_dir, target),
            (None, None) => Ok(()),
        };
    };
    let failed = |error: io::Error| format!("--wal-dir={}: {error}", wal_dir.display());
    // The next start may have another working directory.
    let wal_dir = std::path::absolute(wal_dir).map_err(failed)?;
    check_location(data_dir, &wal_dir)?;
    if let Some(dangling) = dangling
        && !has_log(vfs.as_ref(), &wal_dir)?
    {
        return Err(missing(&link, dangling));
    }
    if !is_same(&link, &wal_dir) {
        restored::move_log(vfs, data_dir, &wal_dir)?;
        verify_move(vfs.as_ref(), data_dir, &wal_dir)?;
    }
    verify(vfs.as_ref(), data_dir, &wal_dir)?;

    if dangling.is_some() {
        point(data_dir, &wal_dir).map_err(failed)?;
    }
    let opened = DataDir::open(Arc::clone(vfs), data_dir).map_err(|error| error.to_string())?;
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&wal_dir).map_err(failed)?;
    if !is_same(&link, &wal_dir) {
        if !link.is_symlink() {
            [LOCK_FILE, OWNER_FILE]
                .iter()
                .try_for_each(|name| remove_if_present(&RealVfs, &link.join(name)))
                .and_then(|()| fs::remove_dir(&link))
                .map_err(|error| format!("cannot replace {} with a link to --wal-dir: {error}", link.display()))?;
        }
        point(data_dir, &wal_dir).map_err(failed)?;
    }
    // Both directory entries must be durable before any write is acknowledged.
    sync_ancestors(vfs.as_ref(), &wal_dir).map_err(|error| error.to_string())?;
    vfs.sync_dir(opened.member_dir()).map_err(failed)
}

/// Rejects a `wal_dir` that is the `member` directory, or is in one of the directories that the server manages there.
pub fn check_location(data_dir: &Path, wal_dir: &Path) -> Result<(), String> {
    let resolved = resolve(wal_dir);
    let Ok(inside) = resolved.strip_prefix(resolve(&data_dir.join("member"))) else { return Ok(()) };
    let is_taken = match inside.iter().next().map(|name| name.to_string_lossy()).as_deref() {
        None | Some("log" | "checkpoint" | "wrong-state") => true,
        Some("wal") => inside != Path::new("wal"),
        Some(name) => name.starts_with("log."),
    };
    if is_taken {
        return Err(format!(
            "--wal-dir={}: the member keeps other files there; choose another directory, such as {}",
            wal_dir.display(),
            data_dir.join(WAL).display()
        ));
    }
    Ok(())
}

/// Canonicalizes the part of `path` that exists.
pub fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolved = |base: &Path| Some(fs::canonicalize(base).ok()?.join(path.strip_prefix(base).ok()?));
    path.ancestors().find_map(resolved).unwrap_or_else(|| path.clone())
}

/// Checks that the log in `wal_dir` belongs to `data_dir`, and that neither is in use.
fn verify(vfs: &dyn Vfs, data_dir: &Path, wal_dir: &Path) -> Result<(), String> {
    let is_locked = |dir: &Path| {
        let file = dir.join(LOCK_FILE);
        file.exists() && vfs.lock(&file).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    };
    if is_locked(&data_dir.join("member")) {
        return Err(DataDirError::Locked(data_dir.to_owned()).to_string());
    }
    ownership::check(vfs, data_dir, wal_dir)?;
    if let Some(original) = other_owner(vfs, data_dir, wal_dir)? {
        return Err(format!(
            "data directory {}: it is a copy of {1}, which owns the write-ahead log in {2}; nothing was changed. Copy \
             {2} as well and point --wal-dir at the copy. If the data directory has moved, rename or remove {1}",
            data_dir.display(),
            original.display(),
            wal_dir.display()
        ));
    }
    // Cetera 0.1.0a and 0.1.0b neither lock their log nor record its owner.
    if is_locked(wal_dir) || (ownership::last_owner(vfs, wal_dir)?.is_none() && has_open_segment(wal_dir)) {
        return Err(ownership::in_use(wal_dir));
    }
    Ok(())
}

/// Returns whether `/proc` shows another process with an open segment in `wal_dir`.
fn has_open_segment(wal_dir: &Path) -> bool {
    let Ok(wal_dir) = fs::canonicalize(wal_dir) else { return false };
    let entries = |dir: PathBuf| fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let is_other = |process: &PathBuf| {
        let id = process.file_name().and_then(|name| name.to_str()?.parse::<u32>().ok());
        id.is_some_and(|id| id != std::process::id())
    };
    let descriptors = entries("/proc".into()).filter(is_other).flat_map(|process| entries(process.join("fd")));
    descriptors
        .filter_map(|descriptor| fs::read_link(descriptor).ok())
        .any(|file| file.parent() == Some(&wal_dir) && file.extension().is_some_and(|extension| extension == "wal"))
}

/// Checks that `member/wal` may be redirected to `wal_dir`.
fn verify_move(vfs: &dyn Vfs, data_dir: &Path, wal_dir: &Path) -> Result<(), String> {
    let link = data_dir.join(WAL);
    let identity = |dir: &Path| Wal::identity(vfs, dir).map_err(|error| error.to_string());
    let reject = |problem: &str| Err(format!("--wal-dir={}: {problem}", wal_dir.display()));
    let new_identity = identity(wal_dir)?;
    // A copied data directory still links to the original's log, which must not block the move.
    let links_to_own = has_log(vfs, &link)?
        && ownership::check(vfs, data_dir, &link).is_ok()
        && other_owner(vfs, data_dir, &link)?.is_none();
    if links_to_own || (has_log(vfs, &link)? && !link.is_symlink()) {
        let end = |dir: &Path| Wal::inspect(vfs, dir).ok().map(|contents| contents.end);
        let is_complete_copy = || matches!((end(wal_dir), end(&link)), (Some(copy), Some(own)) if copy >= own);
        let is_current = || ownership::check(vfs, data_dir, wal_dir).is_ok();
        if link.is_symlink() && new_identity == identity(&link)? && is_current() && is_complete_copy() {
            return Ok(());
        }
        let own = fs::canonicalize(&link).unwrap_or_else(|_| link.clone());
        // Without a link, the directory holds the log itself.
        let if_copied = match link.is_symlink() {
            true => format!(
                ". If {} is a copy and that log belongs to the original, remove the link {} first",
                data_dir.display(),
                link.display()
            ),
            false => String::new(),
        };
        return reject(&format!(
            "this member's write-ahead log is in {}; stop the server and move its files, or omit --wal-dir{if_copied}",
            own.display()
        ));
    }
    if new_identity.is_none() {
        let names = list_if_present(vfs, wal_dir).map_err(|error| format!("{}: {error}", wal_dir.display()))?;
        return match names.iter().find(|name| name.ends_with(".wal")) {
            Some(name) => reject(&format!(
                "{name} is not part of a Cetera write-ahead log (is it etcd's?); nothing was changed. Use an empty \
                 directory"
            )),
            None if wal_dir.join(OWNER_FILE).exists() && ownership::last_owner(vfs, wal_dir)?.is_none() => {
                reject(&format!("the log needs the name `{OWNER_FILE}`, which an unrelated file has; move that file"))
            }
            None => Ok(()),
        };
    }
    // Logs from 0.1.0a and 0.1.0b record no owner, so the data directory must show that it had a log.
    let lost_its_log = data_dir.join("member/format").exists() && !link.exists();
    let has_no_owner = ownership::last_owner(vfs, wal_dir)?.is_none();
    if has_no_owner && !lost_its_log && !ownership::had_log(vfs, data_dir)? && new_identity != identity(&link)? {
        return reject(&format!(
            "this write-ahead log belongs to another data directory, because {} is new; nothing was changed. Use the \
             log's own data directory, or give the new member an empty --wal-dir",
            data_dir.display()
        ));
    }
    Ok(())
}

/// Returns the log's last owner, if that is another data directory that still uses it.
fn other_owner(vfs: &dyn Vfs, data_dir: &Path, wal_dir: &Path) -> Result<Option<PathBuf>, String> {
    Ok(ownership::last_owner(vfs, wal_dir)?.filter(|owner| {
        !is_same(&owner.join("member"), &data_dir.join("member"))
            && is_same(&owner.join(WAL), wal_dir)
            && Wal::exists(vfs, wal_dir).unwrap_or(true)
            && ownership::check(vfs, owner, wal_dir).is_ok()
    }))
}

/// Returns whether both paths refer to the same directory, even through links or bind mounts.
pub fn is_same(one: &Path, other: &Path) -> bool {
    let id = |path: &Path| fs::metadata(path).ok().map(|metadata| (metadata.dev(), metadata.ino()));
    id(one).is_some_and(|one| Some(one) == id(other))
}

fn has_log(vfs: &dyn Vfs, dir: &Path) -> Result<bool, String> {
    Wal::exists(vfs, dir).map_err(|error| error.to_string())
}

/// Creates or atomically replaces the `member/wal` link. Fails if a directory has that name.
pub fn point(data_dir: &Path, target: &Path) -> io::Result<()> {
    let new = data_dir.join(WAL_NEW);
    match fs::remove_file(&new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => symlink(target, &new)?,
    }
    fs::rename(&new, data_dir.join(WAL))
}

fn missing(link: &Path, place: &Path) -> String {
    format!(
        "{}: this member's write-ahead log is missing from {}; mount its disk, or set --wal-dir to its new location",
        link.display(),
        place.display()
    )
}

#[cfg(test)]
mod tests {
    use cetera_storage::wal::WalOptions;

    use super::*;

    #[test]
    fn a_moved_wal_is_found_and_never_recreated() {
        let scratch = tempfile::tempdir().expect("a directory");
        let (data, first, second) =
            (scratch.path().join("data"), scratch.path().join("disk/one"), scratch.path().join("disk/two"));
        let vfs: Arc<dyn Vfs> = Arc::new(RealVfs);
        let settle = |wal_dir: Option<&Path>| settle(&vfs, &data, wal_dir);

        settle(None).expect("a first start");
        assert!(!data.exists());
        settle(Some(&first)).expect("a first start");
        drop(Wal::create(Arc::clone(&vfs), &data.join(WAL), WalOptions::default(), Default::default()).expect("a log"));
        assert!(Wal::exists(vfs.as_ref(), &first).expect("it is there"));
        settle(Some(&first)).expect("the same place");
        settle(None).expect("the link is followed");
        let error = settle(Some(&second)).expect_err("the log lies elsewhere");
        assert!(error.contains(&format!("is in {}; stop the server", first.display())), "{error}");

        assert!(!second.exists(), "a refused start creates nothing");
        fs::rename(&first, &second).expect("moved");
        let error = settle(None).expect_err("the disk is not mounted");
        assert!(error.contains("is missing from"), "{error}");
        settle(Some(&first)).expect_err("there is no log");
        settle(Some(&second)).expect("found where it is now");
        assert_eq!(fs::canonicalize(data.join(WAL)).expect("a link"), fs::canonicalize(&second).expect("there"));

        // Out of the data directory, and back.
        fs::remove_file(data.join(WAL)).expect("the link");
        fs::rename(&second, data.join(WAL)).expect("moved back");
        settle(Some(&data.join(WAL))).expect("the usual place");
        settle(None).expect("no link");
        fs::rename(data.join(WAL), &first).expect("moved out");
        settle(Some(&first)).expect("found");
        assert!(Wal::exists(vfs.as_ref(), &data.join(WAL)).expect("it is there"));
    }
}
