//! Manages the entries that `auto` adds to a data directory. Nothing here deletes a member's data.
//!
//! ```text
//! removed-<member ID>/    a complete data directory that was set aside
//! .cetera-auto-restore/   a restored member, until all members have restored the same point
//! force-new-cluster       created by an operator, to apply that flag once
//! ```

use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use cetera_config::wal_dir::{self, WAL};
use cetera_log as log;
use cetera_node::recovery::ownership::{self, OWNER_FILE};
use cetera_storage::datadir::{FORMAT_FILE, LOCK_FILE, is_wal_file};
use cetera_storage::vfs::{RealVfs, Vfs as _, list_if_present};

const REMOVED: &str = "removed-";
/// The prefix until a separate write-ahead log has been moved too.
const REMOVING: &str = "removing-";
const STAGING: &str = ".cetera-auto-restore";
const FORCE: &str = "force-new-cluster";

/// Moves the stopped member in `dir` into a subdirectory.
pub(crate) fn set_aside(dir: &Path, member_id: u64) -> Result<(), String> {
    // An initial member's ID repeats after a restore.
    let mut name = format!("{member_id:x}");
    while [format!("{REMOVED}{name}"), format!("{WAL}/{REMOVED}{name}-wal")].iter().any(|it| dir.join(it).exists()) {
        name.push('+');
    }
    let target = dir.join(format!("{REMOVING}{name}"));
    create_dir(&target).and_then(|()| rename(&dir.join("member"), &target.join("member"))).map_err(failed(&target))?;
    finish_setting_aside(dir)
}

/// Completes [`set_aside`], which a crash may have interrupted.
pub(crate) fn finish_setting_aside(dir: &Path) -> Result<(), String> {
    for id in names(dir)?.iter().filter_map(|name| name.strip_prefix(REMOVING)) {
        let (from, name) = (dir.join(format!("{REMOVING}{id}")), format!("{REMOVED}{id}"));
        if from.join("member").exists() {
            move_separate_log(&from, &format!("{name}-wal"))
                .and_then(|()| rename(&from, &dir.join(&name)))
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
    let target = wal.join(name);
    create_dir(&target)?;
    for file in RealVfs.list(&wal)?.iter().filter(|file| is_wal_file(file) || *file == OWNER_FILE) {
        rename(&wal.join(file), &target.join(file))?;
    }
    wal_dir::point(data_dir, &target)?;
    RealVfs.sync_dir(&data_dir.join("member"))
}

pub(super) fn has_removed_member(dir: &Path) -> Result<bool, String> {
    Ok(names(dir)?.iter().any(|name| name.starts_with(REMOVED) && dir.join(name).join("member").exists()))
}

/// Returns another data directory directly inside `dir`, which suggests that `--data-dir` is wrong.
pub(super) fn nested_member(dir: &Path) -> Option<PathBuf> {
    let names = names(dir).ok()?.into_iter().filter(|name| !name.starts_with(REMOVED) && name != STAGING);
    names.map(|name| dir.join(name)).find(|path| path.join("member").is_dir())
}

/// Returns an empty directory for a restore.
pub(super) fn create_staging(dir: &Path) -> Result<PathBuf, String> {
    clear_staging(dir)?;
    let staging = dir.join(STAGING);
    create_dir(&staging).map_err(failed(&staging))?;
    Ok(staging)
}

pub(super) fn clear_staging(dir: &Path) -> Result<(), String> {
    let staging = dir.join(STAGING);
    if staging.exists() { fs::remove_dir_all(&staging).map_err(failed(&staging)) } else { Ok(()) }
}

/// Replaces the member directory, which holds no log, with the restored one. The next start moves its log to `--wal-dir`.
pub(super) fn install_staged(dir: &Path) -> Result<(), String> {
    let (staging, member) = (dir.join(STAGING), dir.join("member"));
    ownership::bind(&RealVfs, &staging, dir, 0, 0)?;
    remove_unused(&member).and_then(|()| rename(&staging.join("member"), &member)).map_err(failed(&member))
}

/// Removes a member directory that was only initialized, and fails if it holds anything else.
fn remove_unused(dir: &Path) -> io::Result<()> {
    for name in RealVfs.list(dir)? {
        let path = dir.join(&name);
        if path.is_symlink() || [FORMAT_FILE, LOCK_FILE].contains(&name.as_str()) || name.ends_with(".tmp") {
            fs::remove_file(path)?;
        } else if path.is_dir() {
            remove_unused(&path)?;
        }
    }
    fs::remove_dir(dir)
}

pub(crate) fn has_force_request(dir: &Path) -> bool {
    dir.join(FORCE).exists()
}

pub(crate) fn clear_force_request(dir: &Path) -> Result<(), String> {
    let path = dir.join(FORCE);
    match path.exists() {
        true => fs::remove_file(&path).and_then(|()| RealVfs.sync_dir(dir)).map_err(failed(&path)),
        false => Ok(()),
    }
}

fn names(dir: &Path) -> Result<Vec<String>, String> {
    list_if_present(&RealVfs, dir).map_err(failed(dir))
}

fn create_dir(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    path.parent().map_or(Ok(()), |parent| RealVfs.sync_dir(parent))
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    [to, from].iter().filter_map(|path| path.parent()).try_for_each(|parent| RealVfs.sync_dir(parent))
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}
