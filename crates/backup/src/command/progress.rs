//! Shows progress on stderr: in place on a terminal, and as occasional lines otherwise.

use std::cell::Cell;
use std::io::{IsTerminal as _, Write as _, stderr};
use std::time::{Duration, Instant};

use cetera_formats::report_line;

const TERMINAL_INTERVAL: Duration = Duration::from_millis(200);
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// Returns to the start of the line and erases it.
const ERASE: &str = "\r\x1b[K";

pub(super) struct Progress {
    is_terminal: bool,
    updated: Cell<Instant>,
    /// Whether the terminal's current line shows progress.
    is_shown: Cell<bool>,
}

impl Progress {
    pub(super) fn new() -> Self {
        let is_terminal = stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb");
        Self { is_terminal, updated: Cell::new(Instant::now()), is_shown: Cell::new(false) }
    }

    /// Shows that `done` of `total` is finished, unless the last update was recent. `unit` formats both.
    pub(super) fn update(&self, task: &str, done: u64, total: u64, unit: fn(u64) -> String) {
        if self.updated.get().elapsed() < if self.is_terminal { TERMINAL_INTERVAL } else { LOG_INTERVAL } {
            return;
        }
        self.updated.set(Instant::now());
        let line = match (u128::from(done) * 100).checked_div(total.into()) {
            Some(percent) => format!("{task}: {} of {} ({}%)", unit(done), unit(total), percent.min(100)),
            None => task.to_owned(),
        };
        let _ = if self.is_terminal { write!(stderr(), "{ERASE}{line}") } else { writeln!(stderr(), "{line}") };
        self.is_shown.set(self.is_terminal);
    }

    /// Prints a line that stays.
    pub(super) fn line(&self, text: &str) {
        self.clear();
        let _ = writeln!(stderr(), "{}", report_line(text));
    }

    pub(super) fn clear(&self) {
        if self.is_shown.take() {
            let _ = write!(stderr(), "{ERASE}");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}
