//! Writes the log lines of the tools: as JSON under etcd's names, and as plain text under `cetera`.

use crate::program::is_cetera;

/// Writes one line. The values in `fields` must already be JSON.
pub fn line(level: &str, logger: Option<&str>, message: &str, fields: &[(&str, String)]) {
    if !is_cetera() {
        return cetera_log::tool::line(level, logger, message, fields);
    }
    let label = if level == "warn" { "Warning: " } else { "" };
    let fields: String = fields.iter().map(|(name, value)| format!(" {name}={value}")).collect();
    crate::report::note(format_args!("{label}{message}{}{fields}", if fields.is_empty() { "" } else { ":" }));
}

/// Writes a line that `cetera` omits, because the command's result or error says as much.
pub fn step(level: &str, logger: Option<&str>, message: &str, fields: &[(&str, String)]) {
    if !is_cetera() {
        line(level, logger, message, fields);
    }
}
