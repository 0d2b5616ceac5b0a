//! Creates private temporary directories that are removed when they are dropped, or on SIGINT, SIGTERM or SIGHUP.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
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
    let mut signals = Signals::new([SIGINT, SIGTERM].into_iter().chain((!ignores_hangup()).then_some(SIGHUP)))?;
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

/// Returns whether SIGHUP is ignored, as it is under `nohup`. Installing a handler would undo that.
#[allow(unsafe_code)]
fn ignores_hangup() -> bool {
    // SAFETY: zero is valid for every field, and without a new action the call only writes the current one.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(SIGHUP, std::ptr::null(), &raw mut action) == 0 && action.sa_sigaction == libc::SIG_IGN
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::Command;

    use signal_hook::low_level::raise;

    use super::*;

    /// Runs again as a child process, which signals itself.
    #[test]
    #[allow(unsafe_code)]
    fn a_hangup_removes_the_files_unless_it_is_ignored() {
        if let Some(parent) = std::env::var_os("SCRATCH_TEST_PARENT") {
            let is_ignored = std::env::var("SCRATCH_TEST_IGNORE").unwrap() == "true";
            // SAFETY: neither disposition runs a handler.
            unsafe { libc::signal(SIGHUP, if is_ignored { libc::SIG_IGN } else { libc::SIG_DFL }) };
            let scratch = Scratch::create(parent.as_ref()).unwrap();
            fs::write(scratch.path().join("file"), "data").unwrap();
            raise(SIGHUP).unwrap();
            if is_ignored {
                raise(SIGTERM).unwrap();
            }
            loop {
                std::thread::park();
            }
        }
        for (is_ignored, signal) in [(false, SIGHUP), (true, SIGTERM)] {
            let parent = tempfile::tempdir().unwrap();
            let mut child = Command::new(std::env::current_exe().unwrap());
            child.arg("a_hangup_removes_the_files_unless_it_is_ignored");
            child.env("SCRATCH_TEST_PARENT", parent.path()).env("SCRATCH_TEST_IGNORE", is_ignored.to_string());
            assert_eq!(child.output().unwrap().status.signal(), Some(signal));
            assert_eq!(parent.path().read_dir().unwrap().count(), 0);
        }
    }
}
