//! Detects a data directory whose manager opens etcd's files itself.
//!
//! Gardener's etcd-backup-restore validates them before every start. It takes Cetera's files for corruption, and deletes
//! the whole directory, including the backup that a conversion leaves. RKE2 and K3s read them with their built-in etcd
//! when their service starts, which may be long after the conversion.

use std::fmt;
use std::path::{Path, PathBuf};

use cetera_storage::vfs::Vfs;

/// Gardener writes this file to the data directory's parent, or to the directory itself if its path ends in a slash.
const MARKER: &str = "safe_guard";

/// RKE2 and K3s keep the member's name and its configuration in the data directory, wherever that is.
const RANCHER_MARKERS: [&str; 2] = ["name", "config"];

#[derive(Debug)]
enum Manager {
    Gardener,
    Rancher,
}

/// The evidence that such a program manages a data directory. [`fmt::Display`] gives the problem, without the remedy.
#[derive(Debug)]
pub struct Sidecar {
    manager: Manager,
    /// The directory that holds the markers.
    dir: PathBuf,
}

impl Sidecar {
    /// What the operator can do, as sentences without a final period.
    pub const REMEDY: &str = "Keep running etcd while that program is in use. Once it no longer manages the \
                              directory, pass --allow-managed-data-dir";

    /// Looks for a manager's markers. `data_dir` need not exist, and may be relative or a symbolic link.
    pub fn find(vfs: &dyn Vfs, data_dir: &Path) -> Option<Sidecar> {
        let data_dir = std::path::absolute(data_dir).ok()?;
        let has = |dir: &Path, marker: &str| vfs.list(dir).is_ok_and(|names| names.iter().any(|name| name == marker));
        if RANCHER_MARKERS.iter().all(|marker| has(&data_dir, marker)) {
            return Some(Sidecar { manager: Manager::Rancher, dir: data_dir });
        }
        let parent = data_dir.parent().map(Path::to_owned);
        let dir = parent.into_iter().chain([data_dir.join(".."), data_dir]).find(|dir| has(dir, MARKER))?;
        Some(Sidecar { manager: Manager::Gardener, dir })
    }
}

impl fmt::Display for Sidecar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.manager {
            Manager::Gardener => write!(
                f,
                "{} shows that Gardener's etcd-backup-restore manages this data directory, and that sidecar deletes a \
                 directory without etcd's member/snap/db",
                self.dir.join(MARKER).display()
            ),
            Manager::Rancher => write!(
                f,
                "{} has the files `name` and `config`, which show that RKE2 or K3s manages it. That program opens the \
                 data with its built-in etcd, which cannot read Cetera's format, so the node would fail at its next boot",
                self.dir.display()
            ),
        }
    }
}
