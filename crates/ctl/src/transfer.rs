//! Provides the parts that `export` and `import` share: the line format, the client and progress reporting.

pub(crate) mod client;
pub(crate) mod line;

use crate::printer::Format;
use cetera_args::exit::{BAD_FEATURE, Exit};
use cetera_etcd::raw::Destination;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

/// The time between progress lines. Shorter runs print none.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Messages truncate longer keys and field names, so that they stay readable.
const QUOTED_BYTES_MAX: usize = 200;

/// Prints a progress line on stderr at regular intervals.
pub(crate) struct Ticker(Instant);

impl Ticker {
    pub(crate) fn new() -> Ticker {
        Ticker(Instant::now())
    }

    pub(crate) fn tick(&mut self, text: impl FnOnce() -> String) {
        if self.0.elapsed() >= PROGRESS_INTERVAL {
            self.0 = Instant::now();
            let _ = writeln!(io::stderr(), "{}", text());
        }
    }
}

/// Returns whether `--write-out` selects a summary in JSON.
pub(crate) fn is_json(format: Option<Format>) -> Result<bool, Exit> {
    match format {
        Some(Format::Simple { .. }) => Ok(false),
        Some(Format::Json { .. }) => Ok(true),
        _ => Err(Exit::new(BAD_FEATURE, "unsupported output format; use simple or json")),
    }
}

/// Formats a number of keys, such as `1 key` or `2 keys`.
pub(crate) fn keys(count: u64) -> String {
    format!("{count} key{}", if count == 1 { "" } else { "s" })
}

/// Quotes and escapes bytes for a message.
pub(crate) fn quoted(bytes: &[u8]) -> String {
    match bytes.split_at_checked(QUOTED_BYTES_MAX) {
        Some((start, [_, ..])) => cetera_formats::quote(start) + "...",
        _ => cetera_formats::quote(bytes),
    }
}

/// Opens a file for repeated reading. A pipe, or standard input for `-`, is first copied to an unnamed temporary file.
pub(crate) fn open_seekable(path: &Path) -> Result<File, String> {
    let failed = |error| format!("cannot open {}: {error}", path.display());
    if path == Path::new("-") {
        return spool(io::stdin().lock(), "standard input");
    }
    let metadata = fs::metadata(path).map_err(failed)?;
    if metadata.is_dir() {
        return Err(format!("{} is a directory; pass a file", path.display()));
    }
    if metadata.is_file() {
        return File::open(path).map_err(failed);
    }
    // Reopening `/dev/stdin` fails if it is a socket or another user's pipe.
    let pipe = Destination::duplicate_if_same(io::stdin(), path).map_or_else(|| File::open(path), Ok);
    spool(pipe.map_err(failed)?, &path.display().to_string())
}

fn spool(mut input: impl io::Read, name: &str) -> Result<File, String> {
    let copied = tempfile::tempfile().and_then(|mut file| io::copy(&mut input, &mut file).map(|_| file));
    copied.map_err(|error| {
        let directory = std::env::temp_dir();
        format!("cannot copy {name} to {}: {error}; pass a regular file, or set TMPDIR", directory.display())
    })
}
