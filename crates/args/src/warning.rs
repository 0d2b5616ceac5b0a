//! Warns about input that a command accepts, as etcd's tools do, but does not use.

use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};

use cetera_formats::{quote, redact};

/// A warning shows only this much of the input, so that it stays readable.
const SHOWN_CHARS_MAX: usize = 80;

static IS_SILENT: AtomicBool = AtomicBool::new(false);

/// Turns [`warn`] off for this process, so that its output matches that of etcd's tools.
pub fn silence_warnings() {
    IS_SILENT.store(true, Ordering::Relaxed);
}

pub(crate) fn is_silent() -> bool {
    IS_SILENT.load(Ordering::Relaxed)
}

/// Prints a warning on stderr.
pub fn warn(text: impl Display) {
    if !is_silent() {
        warn_always(text);
    }
}

/// Prints a warning that cannot be silenced, for a command that etcd's tools lack or a failure that they miss.
pub fn warn_always(text: impl Display) {
    crate::report::note(format_args!("Warning: {text}"));
}

/// Warns that `words` are ignored, unless there are none.
pub fn warn_ignored(words: &[Vec<u8>], reason: &str) {
    if words.is_empty() {
        return;
    }
    let text = redact(&String::from_utf8_lossy(&words.join(&b' '))).into_owned();
    let shown: String = text.chars().take(SHOWN_CHARS_MAX).collect();
    let more = if shown.len() < text.len() { "..." } else { "" };
    warn(format_args!("ignoring {}{more}: {reason}", quote(shown.as_bytes())));
}
