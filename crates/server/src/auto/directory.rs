//! Manages the entries that `auto` adds to a data directory. Nothing here deletes a member's data.
//!
//! ```text
//! removed-<member ID>/    a complete data directory that was set aside
//! .cetera-auto-restore/   a restored member, until all members have restored the same point
//! force-new-cluster       created by an operator, to apply that flag once
//! ```
//!
//! A separate write-ahead log moves into a subdirectory of its own disk, named `removed-*-wal`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use cetera_config::Config;
use cetera_config::wal_dir::{self, WAL};
use cetera_log as log;
use cetera_node::recovery::ownership::{self, OWNER_FILE};
use cetera_storage::datadir::{FORMAT_FILE, LOCK_FILE, find_neighbor, is_wal_file};
use cetera_storage::vfs::{RealVfs, Vfs, list_if_present};

use crate::bootstrap::REMOVING_LOG;

const REMOVED: &str = "removed-";
/// The prefix until a separate write-ahead log has been moved too.
const REMOVING: &str = "removing-";
const STAGING: &str = ".cetera-auto-restore";
const FORCE: &str = "force-new-cluster";

/// Moves the stopped member in `dir` into a subdirectory, unless it was deleted.
pub(crate) fn set_aside(vfs: &dyn Vfs, dir: &Path, member_id: u64) -> Result<(), String> {
    // An initial member's ID repeats after a restore.
    let mut name = format!("{member_id:x}");
    while has(vfs, dir, &format!("{REMOVED}{name}")) || has(vfs, &dir.join(WAL), &format!("{REMOVED}{name}-wal")) {
        name.push('+');
    }
    let target = dir.join(format!("{REMOVING}{name}"));
    if has(vfs, dir, "member") {
        let moved = create_dir(vfs, &target).and_then(|()| rename(vfs, &dir.join("member"), &target.join("member")));
        moved.map_err(failed(&target))?;
    }
    finish_setting_aside(vfs, dir)
}

/// Completes [`set_aside`], which a crash may have interrupted.
pub(crate) fn finish_setting_aside(vfs: &dyn Vfs, dir: &Path) -> Result<(), String> {
    for id in names(vfs, dir)?.iter().filter_map(|name| name.strip_prefix(REMOVING)) {
        let (from, name) = (dir.join(format!("{REMOVING}{id}")), format!("{REMOVED}{id}"));
        if has(vfs, &from, "member") {
            move_separate_log(&from, &format!("{name}-wal"))
                .and_then(|()| rename(vfs, &from, &dir.join(&name)))
                .map_err(failed(&from))?;
            log::warning!(
                "moved the removed member's data aside; delete it when you no longer need it",
                "path" = log::Shown(dir.join(name).display())
            );
        }
    }
    Ok(())
}

/// Frees `--wal-dir` for a new member, by moving its log into the subdirectory `name`.
fn move_separate_log(data_dir: &Path, name: &str) -> io::Result<()> {
    let Some(wal) = fs::read_link(data_dir.join(WAL)).ok().filter(|wal| wal.is_dir() && !wal.ends_with(name)) else {
        return Ok(());
    };
    move_log(&wal, &wal.join(name))?;
    wal_dir::point(data_dir, &wal.join(name))?;
    RealVfs.sync_dir(&data_dir.join("member"))
}

/// Moves the owner file last, so that an interrupted move is recognized.
fn move_log(wal: &Path, target: &Path) -> io::Result<()> {
    create_dir(&RealVfs, target)?;
    let (owner, mut files): (Vec<_>, Vec<_>) = RealVfs.list(wal)?.into_iter().partition(|file| file == OWNER_FILE);
    files.retain(|file| is_wal_file(file));
    files.iter().chain(&owner).try_for_each(|file| rename(&RealVfs, &wal.join(file), &target.join(file)))
}

/// Moves the result of [`crate::bootstrap::orphaned_log`] into a subdirectory.
pub(super) fn set_log_aside(wal: &Path) -> Result<(), String> {
    // The process may still be running, on a volume that is no longer mounted here.
    let _lock = RealVfs.lock(&wal.join(LOCK_FILE)).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => ownership::in_use(wal),
        _ => failed(wal)(error),
    })?;
    let mut name = format!("{REMOVED}orphan");
    while has(&RealVfs, wal, &format!("{name}-wal")) {
        name.push('+');
    }
    let (staging, target) = (wal.join(REMOVING_LOG), wal.join(format!("{name}-wal")));
    move_log(wal, &staging).and_then(|()| rename(&RealVfs, &staging, &target)).map_err(failed(wal))?;
    log::warning!(
        "moved the write-ahead log of a lost data directory aside; delete it when you no longer need it",
        "path" = log::Shown(target.display())
    );
    Ok(())
}

pub(super) fn has_removed_member(config: &Config, vfs: &dyn Vfs, dir: &Path) -> Result<bool, String> {
    let logs = config.wal_dir.as_ref().map_or(Ok(Vec::new()), |wal| names(vfs, wal))?;
    Ok(names(vfs, dir)?.iter().any(|name| name.starts_with(REMOVED) && has(vfs, &dir.join(name), "member"))
        || logs.iter().any(|name| name.starts_with(&format!("{REMOVED}orphan"))))
}

/// Returns another data directory directly inside or above `dir`, which suggests that `--data-dir` is wrong.
pub(super) fn neighbor(vfs: &dyn Vfs, dir: &Path) -> Option<PathBuf> {
    let is_own = |name: &str| name.starts_with(REMOVED) || name == STAGING;
    // Unlike a failed start, a wait costs nothing, so a member directory without data counts too.
    let children = names(vfs, dir).ok()?.into_iter().filter(|name| !is_own(name));
    let nested = children.map(|name| dir.join(name)).find(|path| vfs.list(&path.join("member")).is_ok());
    nested.or_else(|| find_neighbor(vfs, dir, is_own))
}

/// Returns an empty directory for a restore.
pub(super) fn create_staging(vfs: &dyn Vfs, dir: &Path) -> Result<PathBuf, String> {
    clear_staging(vfs, dir)?;
    let staging = dir.join(STAGING);
    create_dir(vfs, &staging).map_err(failed(&staging))?;
    Ok(staging)
}

pub(super) fn clear_staging(vfs: &dyn Vfs, dir: &Path) -> Result<(), String> {
    let staging = dir.join(STAGING);
    if has(vfs, dir, STAGING) { remove_tree(vfs, &staging, &|_| true).map_err(failed(&staging)) } else { Ok(()) }
}

/// Replaces the member directory, which holds no log, with the restored one. The next start moves its log to `--wal-dir`.
pub(super) fn install_staged(vfs: &dyn Vfs, dir: &Path) -> Result<(), String> {
    let (staging, member) = (dir.join(STAGING), dir.join("member"));
    ownership::bind(vfs, &staging, dir, 0, 0)?;
    let is_unused = |name: &str| [FORMAT_FILE, LOCK_FILE, "wal"].contains(&name) || name.ends_with(".tmp");
    remove_tree(vfs, &member, &is_unused)
        .and_then(|()| rename(vfs, &staging.join("member"), &member))
        .map_err(failed(&member))
}

/// Removes a directory without following links. Fails if it holds a file or a link that `may_remove` rejects.
fn remove_tree(vfs: &dyn Vfs, dir: &Path, may_remove: &dyn Fn(&str) -> bool) -> io::Result<()> {
    for name in vfs.list(dir)? {
        let path = dir.join(&name);
        // Unlinking fails on a directory, but not on a link to one.
        let is_removed = may_remove(&name) && vfs.remove(&path).is_ok();
        if !is_removed && !path.is_symlink() && vfs.list(&path).is_ok() {
            remove_tree(vfs, &path, may_remove)?;
        }
    }
    vfs.remove_dir(dir)
}

pub(crate) fn has_force_request(vfs: &dyn Vfs, dir: &Path) -> bool {
    vfs.open_read_only(&dir.join(FORCE)).map_or_else(|error| error.kind() == io::ErrorKind::PermissionDenied, |_| true)
}

pub(crate) fn clear_force_request(vfs: &dyn Vfs, dir: &Path) -> Result<(), String> {
    let path = dir.join(FORCE);
    match has(vfs, dir, FORCE) {
        true => vfs.remove(&path).and_then(|()| vfs.sync_dir(dir)).map_err(failed(&path)),
        false => Ok(()),
    }
}

fn names(vfs: &dyn Vfs, dir: &Path) -> Result<Vec<String>, String> {
    list_if_present(vfs, dir).map_err(failed(dir))
}

fn has(vfs: &dyn Vfs, dir: &Path, name: &str) -> bool {
    vfs.list(dir).is_ok_and(|names| names.iter().any(|it| it == name))
}

fn create_dir(vfs: &dyn Vfs, path: &Path) -> io::Result<()> {
    vfs.create_dir_all(path)?;
    path.parent().map_or(Ok(()), |parent| vfs.sync_dir(parent))
}

fn rename(vfs: &dyn Vfs, from: &Path, to: &Path) -> io::Result<()> {
    vfs.rename(from, to)?;
    [to, from].iter().filter_map(|path| path.parent()).try_for_each(|parent| vfs.sync_dir(parent))
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}
