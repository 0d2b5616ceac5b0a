//! Holds a value in a private file, and runs the user's editor on it.

use super::text::BYTE_ORDER_MARK;
use crate::input::read_all;
use crate::job::exit_text;
use cetera_args::exit::Exit;
use std::ffi::OsString;
use std::fs::{File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::PathBuf;
use tempfile::{NamedTempFile, TempDir};
use tokio::signal::unix::{SignalKind, signal};

/// The file is named after this much of the end of the key, so that the editor recognizes an extension.
const NAME_BYTES_MAX: usize = 64;
/// Starts each line of a notice. No line of a JSON document can start with it.
const NOTICE_PREFIX: &str = "# cetera: ";

pub(super) struct Draft {
    /// A directory also protects the editor's swap and backup files.
    directory: TempDir,
    path: PathBuf,
    /// The largest file that is read back.
    limit_bytes: usize,
}

impl Draft {
    pub(super) fn create(key: &[u8], value: &[u8], limit_bytes: usize) -> Result<Draft, Exit> {
        let safe = |&byte: &u8| if byte.is_ascii_alphanumeric() || byte == b'.' { char::from(byte) } else { '-' };
        let name: String = key[key.len().saturating_sub(NAME_BYTES_MAX)..].iter().map(safe).collect();
        let create = || -> io::Result<Draft> {
            let private = Permissions::from_mode(0o700);
            let directory = tempfile::Builder::new().prefix("cetera-edit-").permissions(private).tempdir()?;
            let path = directory.path().join(format!("key-{}", name.trim_start_matches('-')));
            File::options().write(true).create_new(true).mode(0o600).open(&path)?.write_all(value)?;
            Ok(Draft { directory, path, limit_bytes })
        };
        create().map_err(|error| Exit::error(format!("cannot create a temporary file: {error}; set TMPDIR")))
    }

    /// Runs the editor, and returns the contents of the file.
    pub(super) async fn edit(&self) -> Result<Vec<u8>, String> {
        let editor = ["EDITOR", "VISUAL"].into_iter().filter_map(std::env::var_os).find(|editor| !editor.is_empty());
        let editor = editor.unwrap_or_else(|| "vi".into());
        // Ctrl-C belongs to the editor, so neither this process nor the shell may exit on it.
        let _interrupts = signal(SignalKind::interrupt());
        let script = OsString::from_iter(["trap : INT; ".into(), editor.clone(), " \"$@\"".into()]);
        let status = tokio::process::Command::new("/bin/sh").arg("-c").arg(script).arg("sh").arg(&self.path).status();
        let failure = match status.await {
            Ok(status) if status.success() => {
                return self.read(self.limit_bytes).map_err(|error| format!("cannot read the edited file: {error}"));
            }
            Ok(status) => exit_text(status),
            Err(error) => error.to_string(),
        };
        Err(format!("the editor {editor:?} failed ({failure}), so nothing was saved; $EDITOR selects the editor"))
    }

    /// Runs the editor on `contents` with a notice above them, because a full-screen editor hides standard error.
    /// Afterward, neither the result nor the file contains the notice.
    pub(super) async fn reopen(&self, contents: &[u8], notice: &[String]) -> Result<Vec<u8>, String> {
        let ending = if contents.windows(2).any(|pair| pair == b"\r\n") { "\r\n" } else { "\n" };
        let notice: String = notice.iter().map(|line| format!("{NOTICE_PREFIX}{line}{ending}")).collect();
        let (mark, body) = split_mark(contents);
        self.replace(&[mark, notice.as_bytes(), body].concat())?;
        let edited = self.edit().await;
        // The file is kept if the editor failed, so it is cleaned in that case too.
        let Ok(file) = self.read(self.limit_bytes) else { return edited };
        let (mark, body) = split_mark(&file);
        let lines = body.split_inclusive(|byte| *byte == b'\n');
        let kept: Vec<&[u8]> = lines.filter(|line| !line.starts_with(NOTICE_PREFIX.as_bytes())).collect();
        let contents = [mark, &kept.concat()].concat();
        self.replace(&contents)?;
        edited.map(|_| contents)
    }

    /// Returns whether the file exists and no longer contains `value`.
    pub(super) fn differs_from(&self, value: &[u8]) -> bool {
        self.path.exists() && !self.read(value.len()).is_ok_and(|contents| contents == value)
    }

    /// Leaves the file in place, and returns its path.
    pub(super) fn keep(mut self) -> PathBuf {
        self.directory.disable_cleanup(true);
        self.path
    }

    fn read(&self, limit: usize) -> io::Result<Vec<u8>> {
        read_all(File::open(&self.path)?, limit)
    }

    /// Replaces the file atomically, so that a full disk cannot destroy the edit.
    fn replace(&self, contents: &[u8]) -> Result<(), String> {
        let replace = || -> io::Result<()> {
            let mut file = NamedTempFile::new_in(self.directory.path())?;
            file.write_all(contents)?;
            file.persist(&self.path)?;
            Ok(())
        };
        replace().map_err(|error| format!("cannot write the temporary file: {error}"))
    }
}

/// Splits off the byte order mark, which may be empty.
fn split_mark(contents: &[u8]) -> (&[u8], &[u8]) {
    contents.split_at(if contents.starts_with(BYTE_ORDER_MARK.as_bytes()) { BYTE_ORDER_MARK.len() } else { 0 })
}
