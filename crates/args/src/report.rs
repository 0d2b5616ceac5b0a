//! Supports the commands that report text from servers, files and archives, which a terminal must not interpret.

use std::ffi::OsString;
use std::fmt::Display;
use std::io::Write as _;

use cetera_formats::{escape_json, message};

use crate::Command;
use crate::exit::{ERROR, Exit, READER_GONE};

/// Like [`crate::main`], but prints an error through `printable`, and exits with [`ERROR`] for any failure other than
/// a closed pipe.
pub fn main(root: &'static Command, args: Vec<OsString>, printable: fn(&str) -> String) -> i32 {
    match crate::run(root, args.into_iter().map(OsString::into_encoded_bytes).collect()) {
        Ok(()) => 0,
        Err(Exit { code: READER_GONE, .. }) => READER_GONE,
        Err(Exit { text, .. }) => {
            if let Some(text) = text {
                let _ = writeln!(std::io::stderr(), "Error: {}", printable(&text));
            }
            ERROR
        }
    }
}

/// Prints a [`message`] on stderr.
pub fn note(text: impl Display) {
    let _ = writeln!(std::io::stderr(), "{}", message(&text.to_string()));
}

/// Escapes the controls in serialized JSON, and ends the line.
pub fn json_line(json: &str) -> String {
    format!("{}\n", escape_json(json))
}

/// Like [`crate::bytes_text`], for an unsigned size.
pub fn bytes(size: u64) -> String {
    crate::bytes_text(i64::try_from(size).unwrap_or(i64::MAX))
}
