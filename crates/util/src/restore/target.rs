//! Builds a restored data directory in `<data-dir>.cetera-restore`, then renames it into place.
//!
//! With `--wal-dir`, the WAL is built the same way, and the data directory links to it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_cli::exit::Exit;
use cetera_config::wal_dir::{WAL, point};
use cetera_node::recovery::ownership;
use cetera_storage::datadir::DataDir;
use cetera_storage::vfs::{Vfs, real::RealVfs};

use crate::failed;

pub(super) struct Target {
    data: Place,
    wal: Option<Place>,
}

/// A directory's final and temporary paths.
struct Place {
    path: PathBuf,
    part: PathBuf,
}

impl Place {
    fn new(path: PathBuf) -> Result<Place, String> {
        // Links must be absolute, because the server may run from any directory.
        let whole = std::path::absolute(&path).map_err(|error| failed("open", &path, &error))?;
        let mut part = whole.components().as_path().as_os_str().to_owned();
        part.push(".cetera-restore");
        Ok(Place { path, part: part.into() })
    }

    /// Removes the leftovers of an interrupted restore.
    fn clear(&self) -> Result<(), Exit> {
        match fs::remove_dir_all(&self.part) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(self.failed("remove", &error)),
            _ => Ok(()),
        }
    }

    fn publish(&self) -> Result<(), Exit> {
        fs::rename(&self.part, &self.path).map_err(|error| self.failed("rename", &error))?;
        let parent = self.part.parent().unwrap_or(Path::new("/"));
        RealVfs.sync_dir(parent).map_err(|error| Exit::error(failed("sync", parent, &error)))
    }

    fn failed(&self, what: &str, error: &io::Error) -> Exit {
        Exit::error(failed(what, &self.part, error))
    }
}

impl Target {
    /// Rejects a non-empty data directory or an existing WAL directory.
    pub(super) fn new(data_dir: PathBuf, wal_dir: Option<PathBuf>) -> Result<Target, String> {
        let is_free = match fs::read_dir(&data_dir) {
            Ok(mut names) => names.next().is_none(),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        if !is_free {
            return Err(format!("data-dir {:?} not empty or could not be read", data_dir.display().to_string()));
        }
        // The default location needs no link.
        let wal_dir = wal_dir.filter(|wal_dir| *wal_dir != data_dir.join(WAL));
        if let Some(wal_dir) = wal_dir.as_ref().filter(|wal_dir| wal_dir.exists()) {
            return Err(format!("wal-dir {:?} exists", wal_dir.display().to_string()));
        }
        Ok(Target { data: Place::new(data_dir)?, wal: wal_dir.map(Place::new).transpose()? })
    }

    pub(super) fn data_dir(&self) -> &Path {
        &self.data.path
    }

    pub(super) fn wal_dir(&self) -> PathBuf {
        self.wal.as_ref().map_or_else(|| self.data.path.join(WAL), |wal| wal.path.clone())
    }

    /// Builds the directory with `make`, and cleans up on failure.
    pub(super) fn fill(&self, make: impl FnOnce(&Arc<dyn Vfs>, &Path) -> Result<(), Exit>) -> Result<(), Exit> {
        let places = || [Some(&self.data), self.wal.as_ref()].into_iter().flatten();
        places().try_for_each(Place::clear)?;
        let made = self.make(make);
        if made.is_err() {
            // Report the original error, not a cleanup failure.
            places().for_each(|place| drop(fs::remove_dir_all(&place.part)));
        }
        made
    }

    fn make(&self, make: impl FnOnce(&Arc<dyn Vfs>, &Path) -> Result<(), Exit>) -> Result<(), Exit> {
        let vfs: Arc<dyn Vfs> = Arc::new(RealVfs);
        let link = self.data.part.join(WAL);
        if let Some(wal) = &self.wal {
            drop(DataDir::open(vfs.clone(), &self.data.part).map_err(Exit::error)?);
            fs::create_dir_all(&wal.part).map_err(|error| wal.failed("mkdir", &error))?;
            fs::remove_dir(&link).map_err(|error| wal.failed("remove", &error))?;
            point(&self.data.part, &wal.part).map_err(|error| wal.failed("link", &error))?;
        }
        make(&vfs, &self.data.part)?;
        let data_dir = std::path::absolute(&self.data.path).map_err(|error| self.data.failed("open", &error))?;
        // The salt of the new log is unique, so the first stamp needs no nonce.
        ownership::bind(vfs.as_ref(), &self.data.part, &data_dir, 0, 0).map_err(Exit::error)?;
        if let Some(wal) = &self.wal {
            let whole = std::path::absolute(&wal.path).map_err(|error| wal.failed("open", &error))?;
            point(&self.data.part, &whole).map_err(|error| wal.failed("link", &error))?;
            let member = link.parent().unwrap_or(&self.data.part);
            vfs.sync_dir(member).map_err(|error| Exit::error(failed("sync", member, &error)))?;
            wal.publish()?;
        }
        self.data.publish()
    }
}
