//! What the gate found, as Markdown.

use std::fmt::Write as _;
use std::path::Path;

use crate::machine;

/// One figure with its limit.
#[derive(Clone, Debug)]
pub struct Row {
    /// What was measured.
    pub what: String,
    /// The figure.
    pub found: String,
    /// Its limit, in words.
    pub limit: String,
    /// Whether it is kept; None without a limit.
    pub kept: Option<bool>,
}

impl Row {
    /// A figure with a limit.
    pub fn new(what: impl Into<String>, found: impl Into<String>, limit: impl Into<String>, kept: bool) -> Row {
        Row { what: what.into(), found: found.into(), limit: limit.into(), kept: Some(kept) }
    }

    /// A figure to know.
    pub fn note(what: impl Into<String>, found: impl Into<String>) -> Row {
        Row { what: what.into(), found: found.into(), limit: String::new(), kept: None }
    }
}

/// The fixed part of the page.
const INTRODUCTION: &str = "\
# Store gate

The store gate checks that a large store stays fast and reclaims disk space. It is not part of `./scripts/test`.

```sh
cargo xtask gate --gib 20    # 20 GiB is the default; the run needs about three times that in free disk space
```

The gate drives a complete server over loopback. It fills the store with 1 KiB values, reads with a cold page cache,
compacts under load, kills and restarts the server, and reads every key back. Separate steps repeatedly overwrite a
smaller store and one large value. Each value encodes its key and write count, so every read is verified.

Steps have limits on time, memory or disk usage. If a step exceeds its limit, the table marks it and the command fails.

## Latest results

The command regenerates this page. The figures apply only to the machine below.

";

/// Returns the whole page.
pub fn page(gib: u64, rows: &[Row]) -> String {
    let mut text = format!(
        "{INTRODUCTION}Date: {}. Live data: {gib} GiB. Command: `cargo xtask gate --gib {gib}`.\n\n{}\n\n\
         | Step | Measurement | Limit | Result |\n| --- | --- | --- | --- |\n",
        machine::today(),
        machine::describe()
    );
    for Row { what, found, limit, kept } in rows {
        let kept = match kept {
            None => "",
            Some(true) => "passed",
            Some(false) => "**failed**",
        };
        let _ = writeln!(text, "| {what} | {found} | {limit} | {kept} |");
    }
    text
}

/// Writes the page.
///
/// # Errors
/// It cannot be written.
pub fn write(path: &Path, page: &str) -> Result<(), String> {
    let said = |error: std::io::Error| format!("{}: {error}", path.display());
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent).map_err(said)?;
    }
    std::fs::write(path, page).map_err(said)
}
