//! Checks the backup settings and opens the store, without contacting it or touching the data directory.

use std::cell::RefCell;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use cetera_archive::{Cipher, Store};
use cetera_backup::{Access, Location};
use cetera_config::{BackupConfig, Config};
use cetera_log as log;

use super::restore::{Inspection, Watch};

/// A backup directory on a hung network file system must not prevent startup.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);

/// The store and the keys that a member backs up to.
pub(crate) struct Target {
    pub(super) settings: BackupConfig,
    pub(super) store: Arc<dyn Store>,
    /// Set if the store is a directory.
    pub(super) directory: Option<PathBuf>,
    pub(super) cipher: Option<Arc<dyn Cipher>>,
    pub(super) location: Location,
    pub(super) watch: RefCell<Option<Watch>>,
    pub(super) inspection: RefCell<Inspection>,
}

impl Target {
    /// Returns `None` without `--backup-url`.
    pub(crate) fn open(config: &Config) -> Result<Option<Target>, String> {
        let Some(settings) = config.backup.clone() else { return Ok(None) };
        let bad_url = |error| format!("--backup-url: {error}");
        let location = Location::parse(&settings.url).map_err(bad_url)?;
        if let Some(dir) = location.directory() {
            check_directory(&dir, config).map_err(bad_url)?;
        }
        let cipher = settings.key_file.as_deref().map(cetera_backup::load_keys).transpose();
        let cipher = cipher.map_err(|error| format!("--backup-key-file: {error}"))?;
        let store = cetera_backup::open(&location, Access::Write).map_err(bad_url)?;
        Ok(Some(Target {
            settings,
            store,
            directory: location.directory(),
            cipher,
            location,
            watch: RefCell::default(),
            inspection: RefCell::default(),
        }))
    }
}

fn check_directory(dir: &Path, config: &Config) -> Result<(), String> {
    let (sender, receiver) = mpsc::channel();
    let path = dir.to_owned();
    let thread = std::thread::Builder::new().name("backup-check".into());
    thread.spawn(move || drop(sender.send(resolve(&path)))).map_err(|error| error.to_string())?;
    let (resolved, device) = receiver.recv_timeout(RESOLVE_TIMEOUT).unwrap_or_else(|_| (dir.to_owned(), None));
    let mut shares_disk = false;
    for (flag, own) in [("--data-dir", Some(&config.data_dir)), ("--wal-dir", config.wal_dir.as_ref())] {
        let Some((own, own_device)) = own.map(|own| resolve(own)) else { continue };
        if resolved.starts_with(&own) {
            let (dir, own) = (dir.display(), own.display());
            return Err(format!("{dir} is inside {flag} ({own}); use a directory on another disk"));
        }
        shares_disk |= device.is_some() && device == own_device;
    }
    if shares_disk {
        log::warning!(
            "the backup is on the same file system as this member's data, so it can fill that disk and is lost with it",
            "backup-dir" = log::Shown(dir.display()),
        );
    }
    Ok(())
}

/// Returns the absolute form of a path that may not exist yet, without symbolic links, and the device that holds it.
pub(super) fn resolve(path: &Path) -> (PathBuf, Option<u64>) {
    let (mut resolved, mut device) = (PathBuf::new(), None);
    for part in std::path::absolute(path).as_deref().unwrap_or(path).components() {
        if part == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(part);
        }
        if let Ok(real) = resolved.canonicalize() {
            device = real.metadata().ok().map(|metadata| metadata.dev());
            resolved = real;
        }
    }
    (resolved, device)
}
