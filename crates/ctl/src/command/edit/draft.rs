//! Holds a value in a private file, and runs the user's editor on it.

use crate::exit::Exit;
use crate::input::read_all;
use crate::job::exit_text;
use std::ffi::OsString;
use std::fs::{File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::PathBuf;
use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};

/// The file is named after this much of the end of the key, so that the editor recognizes an extension.
const NAME_BYTES_MAX: usize = 64;

pub(super) struct Draft {
    /// A directory also protects the editor's swap and backup files.
    directory: TempDir,
    path: PathBuf,
}

impl Draft {
    pub(super) fn create(key: &[u8], value: &[u8]) -> Result<Draft, Exit> {
        let safe = |&byte: &u8| if byte.is_ascii_alphanumeric() || byte == b'.' { char::from(byte) } else { '-' };
        let name: String = key[key.len().saturating_sub(NAME_BYTES_MAX)..].iter().map(safe).collect();
        let create = || -> io::Result<Draft> {
            let private = Permissions::from_mode(0o700);
            let directory = tempfile::Builder::new().prefix("cetera-edit-").permissions(private).tempdir()?;
            let path = directory.path().join(format!("key-{}", name.trim_start_matches('-')));
            File::options().write(true).create_new(true).mode(0o600).open(&path)?.write_all(value)?;
            Ok(Draft { directory, path })
        };
        create().map_err(|error| Exit::error(format!("cannot create a temporary file: {error}; set TMPDIR")))
    }

    /// Runs the editor, and returns the contents of the file, which must not exceed `limit` bytes.
    pub(super) async fn edit(&self, limit: usize) -> Result<Vec<u8>, String> {
        let editor = ["EDITOR", "VISUAL"].into_iter().filter_map(std::env::var_os).find(|editor| !editor.is_empty());
        let editor = editor.unwrap_or_else(|| "vi".into());
        // Ctrl-C belongs to the editor, so neither this process nor the shell may exit on it.
        let _interrupts = signal(SignalKind::interrupt());
        let script = OsString::from_iter(["trap : INT; ".into(), editor.clone(), " \"$@\"".into()]);
        let status = tokio::process::Command::new("/bin/sh").arg("-c").arg(script).arg("sh").arg(&self.path).status();
        let failure = match status.await {
            Ok(status) if status.success() => {
                return self.read(limit).map_err(|error| format!("cannot read the edited file: {error}"));
            }
            Ok(status) => exit_text(status),
            Err(error) => error.to_string(),
        };
        Err(format!("the editor {editor:?} failed ({failure}), so nothing was saved; $EDITOR selects the editor"))
    }

    pub(super) fn holds(&self, value: &[u8]) -> bool {
        self.read(value.len()).is_ok_and(|contents| contents == value)
    }

    /// Leaves the file in place, and returns its path.
    pub(super) fn keep(mut self) -> PathBuf {
        self.directory.disable_cleanup(true);
        self.path
    }

    fn read(&self, limit: usize) -> io::Result<Vec<u8>> {
        read_all(File::open(&self.path)?, limit)
    }
}
