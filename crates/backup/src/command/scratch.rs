//! Creates private temporary directories that are removed when they are dropped, or on SIGINT or SIGTERM.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

/// The command keeps running during the removal after a signal, and may create another file.
const REMOVAL_ATTEMPTS: usize = 10;

/// The existing directories, or `None` before the signal handler is installed.
static DIRECTORIES: Mutex<Option<Vec<PathBuf>>> = Mutex::new(None);

pub(super) struct Scratch(PathBuf);

impl Scratch {
    pub(super) fn create(parent: &Path) -> io::Result<Self> {
        let mut directories = directories();
        if directories.is_none() {
            handle_signals()?;
        }
        // Unlike the error for the temporary name, this one does not repeat the path.
        fs::metadata(parent)?;
        let mut builder = tempfile::Builder::new();
        let dir =
            builder.prefix(".cetera-backup-").permissions(Permissions::from_mode(0o700)).tempdir_in(parent)?.keep();
        directories.get_or_insert_default().push(dir.clone());
        Ok(Self(dir))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // After a signal, this waits for the exit instead of reporting the errors that the removal causes.
        let mut directories = directories();
        let _ = fs::remove_dir_all(&self.0);
        directories.get_or_insert_default().retain(|dir| *dir != self.0);
    }
}

fn directories() -> MutexGuard<'static, Option<Vec<PathBuf>>> {
    DIRECTORIES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Cleans up on a thread of its own, because the command may be blocked on the store.
fn handle_signals() -> io::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    let handle = move || {
        let Some(signal) = signals.forever().next() else { return };
        let directories = directories();
        for dir in directories.iter().flatten() {
            for _ in (0..REMOVAL_ATTEMPTS).take_while(|_| dir.exists()) {
                let _ = fs::remove_dir_all(dir);
            }
        }
        let _ = signal_hook::low_level::emulate_default_handler(signal);
        std::process::exit(128 + signal);
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(handle).map(drop)
}
