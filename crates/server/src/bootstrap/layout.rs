//! Adds the parts of etcd's directory layout that platforms test for, and warns about data that the member ignores
//! or that a platform would delete.

use std::path::{Path, PathBuf};

use cetera_config::Config;
use cetera_config::wal_dir::{self, WAL};
use cetera_interop::directory::Sidecar;
use cetera_log as log;
use cetera_node::recovery::ownership;
use cetera_storage::datadir;
use cetera_storage::vfs::{Vfs, list_if_present};

/// Holds a log without a data directory until all of its files have been moved.
pub(crate) const REMOVING_LOG: &str = "removing-orphan-wal";

/// Returns `--wal-dir` if it holds the log of a member that was in the data directory `dir`, which is now empty.
pub(crate) fn orphaned_log(config: &Config, vfs: &dyn Vfs, dir: &Path) -> Result<Option<PathBuf>, String> {
    let Some(wal) = config.wal_dir.as_ref().filter(|wal| !wal_dir::is_same(wal, &dir.join(WAL))) else {
        return Ok(None);
    };
    let is_own = ownership::last_owner(vfs, wal)?.is_some_and(|it| wal_dir::resolve(&it) == wal_dir::resolve(dir));
    let has_log = list_if_present(vfs, wal)
        .map_err(|error| format!("{}: {error}", wal.display()))?
        .iter()
        .any(|name| datadir::is_wal_file(name) && is_own || name == REMOVING_LOG);
    Ok((has_log && !ownership::had_log(vfs, dir)?).then(|| wal.clone()))
}

/// Fails if another program needs etcd's files in `dir`, unless the operator has overridden the check.
pub(super) fn check_unmanaged(config: &Config, vfs: &dyn Vfs, dir: &Path) -> Result<(), String> {
    match Sidecar::find(vfs, dir).filter(|_| !config.flags.bool("allow-managed-data-dir")) {
        Some(sidecar) => Err(format!("{sidecar}. {}", Sidecar::REMEDY)),
        None => Ok(()),
    }
}

/// Fails if a new, empty cluster in `dir` would hide a store one level above or below it.
pub(super) fn check_neighbors(vfs: &dyn Vfs, dir: &Path) -> Result<(), String> {
    datadir::find_neighbor(vfs, dir, |_| false).map_or(Ok(()), |other| {
        Err(format!(
            "refusing to start an empty cluster in {}, because {} is another data directory; set --data-dir to that \
             directory to use its data, or move it further away",
            dir.display(),
            other.display()
        ))
    })
}

/// Runs once the data directory `dir` is open. Nothing here prevents startup.
pub(super) fn complete(vfs: &dyn Vfs, dir: &Path, is_first_start: bool) {
    let snap = dir.join("member/snap");
    if let Err(error) = datadir::create_snap_dir(vfs, &dir.join("member")) {
        log::info!("cannot create directory", "path" = log::Shown(snap.display()), "error" = log::Shown(error));
    }
    let has = |parent: &Path, wanted: &str| vfs.list(parent).is_ok_and(|names| names.iter().any(|name| name == wanted));
    if has(&snap, "db") {
        log::warning!(
            "ignoring etcd's database file, which Cetera never reads; if you copied it here to restore it, restore it \
             into a new directory with `etcdutl snapshot restore`",
            "path" = log::Shown(snap.join("db").display()),
        );
    }
    if let Some(sidecar) = Sidecar::find(vfs, dir) {
        log::warning!(
            "another program needs etcd's files in this data directory; remove that program, and then its marker files",
            "reason" = log::Shown(sidecar),
        );
    }
    if !is_first_start {
        return;
    }
    for path in vfs.list(dir).unwrap_or_default().iter().map(|name| dir.join(name)).filter(|path| has(path, "member")) {
        log::warning!(
            "created a new member next to another data directory; to use that one instead, change --data-dir",
            "path" = log::Shown(path.display()),
        );
    }
}
