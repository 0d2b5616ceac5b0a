//! Builds a restored member in a temporary directory inside the data directory, then renames it to `member`.
//!
//! The data directory itself is never replaced: it may be a mount point or a link, hold unrelated files, or have a
//! read-only parent. A WAL directory that is separate or already exists may be on another file system, so it gets a
//! temporary directory of its own.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_args::exit::Exit;
use cetera_config::wal_dir::{WAL, check_location, is_same, point, resolve};
use cetera_node::recovery::ownership::{self, OWNER_FILE, WAL_ID_FILE};
use cetera_storage::datadir::{self, DataDir, RESTORE_DIR};
use cetera_storage::vfs::{Vfs, list_if_present, real::RealVfs};

use super::changes::Changes;
use crate::failed;

/// The temporary directory in a WAL directory, which may also be the data directory.
const RESTORE_WAL_DIR: &str = ".cetera-restore-wal";

pub(super) struct Target {
    data_dir: PathBuf,
    wal_dir: Option<PathBuf>,
}

impl Target {
    /// Rejects directories that hold the data of a member.
    pub(super) fn new(data_dir: PathBuf, wal_dir: Option<PathBuf>) -> Result<Target, String> {
        let target = Target { data_dir, wal_dir };
        target.check()?;
        Ok(target)
    }

    pub(super) fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    pub(super) fn wal_dir(&self) -> PathBuf {
        self.wal_dir.clone().unwrap_or_else(|| self.data_dir.join(WAL))
    }

    /// Rejects a target inside `source`, the `member` directory that the restore reads.
    pub(super) fn check_outside(&self, source: &Path) -> Result<(), String> {
        for (flag, dir) in [("data-dir", self.data_dir.clone()), ("wal-dir", self.wal_dir())] {
            if resolve(&dir).ancestors().any(|ancestor| is_same(ancestor, source)) {
                return Err(format!(
                    "--{flag}={}: this is inside the source member {}; choose a directory outside it",
                    dir.display(),
                    source.display()
                ));
            }
        }
        Ok(())
    }

    fn check(&self) -> Result<(), String> {
        self.check_unused().map_err(|error| match self.leftovers().join(" ") {
            paths if paths.is_empty() => error,
            paths => format!(
                "{error}. An earlier restore did not finish; unless it is still running, delete its files and try \
                 again: {paths}"
            ),
        })
    }

    fn check_unused(&self) -> Result<(), String> {
        let (link, wal_dir) = (self.data_dir.join(WAL), self.wal_dir());
        let is_link_taken = link.symlink_metadata().is_ok() && !is_same(&link, &wal_dir);
        let obstacle = match datadir::find_data(&RealVfs, &self.data_dir) {
            Ok(found) => found.or_else(|| is_link_taken.then(|| WAL.to_owned())).map(|name| format!("found {name}")),
            Err(error) => Some(error.to_string()),
        };
        if let Some(obstacle) = obstacle {
            let dir = self.data_dir.display().to_string();
            return Err(format!("data-dir {dir:?} not empty or could not be read: {obstacle}"));
        }
        check_location(&self.data_dir, &wal_dir)?;
        let names = list_if_present(&RealVfs, &wal_dir).map_err(|error| failed("open", &wal_dir, &error))?;
        let is_data = |name: &&String| is_log_file(name) || (*name == "member" && !is_same(&wal_dir, &self.data_dir));
        match names.iter().find(is_data) {
            Some(name) => Err(format!("wal-dir {:?} exists: found {name}", wal_dir.display().to_string())),
            None => Ok(()),
        }
    }

    /// Lists the files that an unfinished restore has moved into place, and that block a new one.
    fn leftovers(&self) -> Vec<String> {
        let Some(staging) = datadir::unfinished_restore(&RealVfs, &self.data_dir) else { return Vec::new() };
        let (member, wal_dir) = (self.data_dir.join("member"), self.wal_dir());
        let list = |dir: &Path| RealVfs.list(dir).unwrap_or_default();
        let mut paths = Vec::new();
        // That restore found no data in `member`, and its temporary directory has kept servers out since then.
        if staging.parent() == Some(&member) {
            paths.extend(["format", WAL_ID_FILE].map(|name| member.join(name)).into_iter().filter(|it| it.exists()));
            let dirs = ["checkpoint", "log"].map(|name| member.join(name));
            paths.extend(dirs.iter().filter(|dir| !list(dir).is_empty()).map(|dir| dir.join("*")));
        }
        // This command may name another --wal-dir than that restore did, so the log needs its own proof.
        let is_its_log = match ownership::last_owner(&RealVfs, &wal_dir) {
            Ok(Some(owner)) => is_same(&owner, &self.data_dir) && ownership::is_unused_restore(&RealVfs, &wal_dir),
            Ok(None) => wal_dir.join(RESTORE_WAL_DIR).join(OWNER_FILE).exists(),
            Err(_) => false,
        };
        if is_its_log {
            paths.extend(list(&wal_dir).iter().filter(|name| is_log_file(name)).map(|name| wal_dir.join(name)));
        }
        paths.iter().map(|path| path.display().to_string()).collect()
    }

    /// Builds the member with `make`, which gets a temporary data directory. A failure leaves the target as it was.
    pub(super) fn fill(&self, make: impl FnOnce(&Arc<dyn Vfs>, &Path) -> Result<(), Exit>) -> Result<(), Exit> {
        let mut changes = Changes::default();
        let made = self.prepare(&mut changes).map_err(Exit::error).and_then(|staged| {
            make(&(Arc::new(RealVfs) as Arc<dyn Vfs>), &staged.data)?;
            staged.publish(&mut changes).map_err(Exit::error)
        });
        if made.is_err() {
            changes.undo();
        }
        made
    }

    fn prepare(&self, changes: &mut Changes) -> Result<Staged, String> {
        // Links must be absolute, because the server may run from any directory.
        let absolute = |path: &Path| match std::path::absolute(path) {
            Ok(path) => Ok(path.components().collect::<PathBuf>()),
            Err(error) => Err(failed("open", path, &error)),
        };
        let (data_dir, wal_dir) = (absolute(&self.data_dir)?, absolute(&self.wal_dir())?);
        changes.create_dir(&data_dir)?;
        changes.lock(&data_dir)?;
        // Another restore may have finished in between.
        self.check()?;

        let is_separate = wal_dir != data_dir.join(WAL) || wal_dir.exists();
        if is_separate {
            changes.create_dir(&wal_dir)?;
        }
        let member = data_dir.join("member");
        let data = if member.exists() { &member } else { &data_dir }.join(RESTORE_DIR);
        changes.stage(&data)?;
        let wal = is_separate.then(|| wal_dir.join(RESTORE_WAL_DIR));
        if let Some(wal) = &wal {
            if !is_same(&wal_dir, &data_dir) {
                changes.lock(&wal_dir)?;
            }
            changes.stage(wal)?;
            drop(DataDir::open(Arc::new(RealVfs), &data).map_err(|error| error.to_string())?);
            let link = data.join(WAL);
            fs::remove_dir(&link).and_then(|()| point(&data, wal)).map_err(|error| failed("link", &link, &error))?;
        }
        Ok(Staged { data_dir, wal_dir, data, wal })
    }
}

fn is_log_file(name: &str) -> bool {
    name.ends_with(".wal") || name == OWNER_FILE
}

/// The absolute paths of the target and of its temporary directories.
struct Staged {
    data_dir: PathBuf,
    wal_dir: PathBuf,
    data: PathBuf,
    /// `None` if the WAL is built inside `data`.
    wal: Option<PathBuf>,
}

impl Staged {
    fn publish(&self, changes: &mut Changes) -> Result<(), String> {
        let (member, link) = (self.data.join("member"), self.data.join(WAL));
        // The salt of the new log is unique, so the first stamp needs no nonce. Its absence marks the log as unused.
        ownership::bind(&RealVfs, &self.data, &self.data_dir, 0, 0)?;
        datadir::create_snap_dir(&RealVfs, &member).map_err(|error| failed("mkdir", &member.join("snap"), &error))?;
        if let Some(wal) = &self.wal {
            let linked = match is_same(&self.data_dir.join(WAL), &self.wal_dir) {
                true => fs::remove_file(&link),
                false => point(&self.data, &self.wal_dir),
            };
            linked.and_then(|()| RealVfs.sync_dir(&member)).map_err(|error| failed("link", &link, &error))?;
            changes.publish(wal, &self.wal_dir)?;
        }
        changes.publish(&member, &self.data_dir.join("member"))?;
        for dir in [&self.data_dir, &self.wal_dir] {
            datadir::sync_ancestors(&RealVfs, dir).map_err(|error| error.to_string())?;
        }
        changes.commit()
    }
}
