//! Appends lines to the audit log's file, with a marker wherever some are missing.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use cetera_log::{self as log, LogFile, Rotation, rfc3339};
use cetera_net::clock;

use super::Line;
use crate::metrics::METRICS;

const WRITE_BYTES: usize = 64 << 10;

pub(crate) struct Writer {
    file: LogFile,
    /// A file that exists until the log is closed, so that the next process can tell whether this one lost lines.
    flag: Option<PathBuf>,
    text: String,
    /// Lines in `text`.
    lines: u64,
    /// Dropped lines before `text` that have no marker yet.
    missing: u64,
    /// Whether the previous process did not close the log, and that has no marker yet.
    is_interrupted: bool,
    /// Whether the last write failed and may have left a partial line.
    is_torn: bool,
}

impl Writer {
    pub(crate) fn open(path: &Path, rotation: Option<&Rotation>) -> io::Result<Writer> {
        let file = LogFile::open_private(path, rotation)?;
        let (mut flag, mut is_interrupted, mut is_torn) = (None, false, false);
        // A link such as `/dev/stdout` may lead to a regular file.
        let path = &fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        if let Some(metadata) = fs::metadata(path).ok().filter(fs::Metadata::is_file) {
            let mut last = *b"\n";
            let _ = File::open(path).and_then(|file| file.read_at(&mut last, metadata.len().saturating_sub(1)));
            let path = path.with_file_name(format!(".{}.open", path.file_name().unwrap_or_default().display()));
            is_torn = last != *b"\n";
            is_interrupted = is_torn || path.exists();
            flag = Some(path);
        }
        Ok(Writer { file, flag, text: String::new(), lines: 0, missing: 0, is_interrupted, is_torn })
    }

    /// Records that a crash could lose lines from now on.
    pub(super) fn begin(&self) {
        if let Some(Err(error)) =
            self.flag.as_ref().map(|flag| File::options().create(true).append(true).mode(0o600).open(flag))
        {
            log::warning!(
                "cannot create a file beside the audit log, so lines that a crash loses will have no marker",
                "error" = log::Shown(error)
            );
        }
    }

    pub(super) fn add(&mut self, line: &Line) {
        self.skip(line.missing_before);
        line.render(&mut self.text);
        self.lines += 1;
        if self.text.len() >= WRITE_BYTES {
            self.write();
        }
    }

    /// Records that lines were dropped at this point.
    pub(super) fn skip(&mut self, missing: u64) {
        if missing > 0 {
            self.write();
            self.missing += missing;
        }
    }

    pub(super) fn owes_marker(&self) -> bool {
        self.missing > 0 || self.is_interrupted
    }

    /// Writes the buffered lines, preceded by a marker if any are missing.
    pub(super) fn write(&mut self) {
        if self.owes_marker() {
            let now = rfc3339(Duration::from_millis(clock::unix_ms()));
            let end = if self.is_torn { "\n" } else { "" };
            let more = if self.is_interrupted { ",\"interrupted\":true" } else { "" };
            self.text.insert_str(0, &format!("{end}{{\"time\":\"{now}\",\"missing\":{}{more}}}\n", self.missing));
        }
        if self.text.is_empty() {
            return;
        }
        let written = self.file.write(&self.text);
        let was_torn = std::mem::replace(&mut self.is_torn, written.is_err());
        match written {
            Ok(()) => (self.missing, self.is_interrupted) = (0, false),
            Err(error) => {
                if !was_torn {
                    log::error!(
                        "failed to write the audit log; dropping lines and continuing to serve",
                        "error" = log::Shown(error)
                    );
                }
                METRICS.audit_missing(self.lines);
                self.missing += self.lines;
            }
        }
        self.lines = 0;
        self.text.clear();
        self.text.shrink_to(2 * WRITE_BYTES);
    }

    /// Records that the log has every line or a marker for it, if that is so.
    pub(super) fn close(mut self) {
        self.write();
        if let Some(flag) = self.flag.as_ref().filter(|_| !self.owes_marker()) {
            let _ = fs::remove_file(flag);
        }
    }
}
