//! Shows a progress percentage on the terminal.

use std::io::{IsTerminal, Write};

/// A line on stderr that is updated in place. Prints nothing if stderr is not a terminal.
pub(super) struct Progress {
    visible: bool,
    shown: Option<u64>,
}

impl Progress {
    pub(super) fn new() -> Progress {
        Progress { visible: std::io::stderr().is_terminal(), shown: None }
    }

    /// Shows `done` as a percentage of `total`, which `label` describes.
    pub(super) fn show(&mut self, done: u64, total: u64, label: &str) {
        let percent = (u128::from(done) * 100 / u128::from(total.max(1))).min(100) as u64;
        if self.visible && self.shown.replace(percent) != Some(percent) {
            let _ = write!(std::io::stderr(), "\r{percent} % of {label}");
        }
    }
}

/// Ends the progress line.
impl Drop for Progress {
    fn drop(&mut self) {
        if self.shown.is_some() {
            let _ = writeln!(std::io::stderr());
        }
    }
}
