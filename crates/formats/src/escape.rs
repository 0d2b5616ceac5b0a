//! Makes users' text safe for its destination, with one function for each.
//!
//! | Destination | Function |
//! | --- | --- |
//! | A key or value in a listing | [`printable`] |
//! | A line of a report | [`report_line`] |
//! | An error, a warning or a log message | [`message`] |
//! | JSON | [`escape_json`] |
//! | A command that the user may paste into a shell | [`shell_word`] |
//!
//! The output formats that Cetera shares with etcd do not use them.

use std::borrow::Cow;
use std::fmt::Write as _;

use crate::{quote, redact};

/// Returns whether `c` controls a terminal, breaks a line or reorders text.
pub fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes the characters that a terminal would interpret.
pub fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_control(c) { out.extend(c.escape_default()) } else { out.push(c) }
    }
    out
}

/// Formats a key, a value or a name for one line. Quotes it as Go does if it would be unsafe or ambiguous.
pub fn printable(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains(is_control) && !text.starts_with('"') && text.trim() == text => text.to_owned(),
        _ => quote(bytes),
    }
}

/// Redacts and escapes one line of a report.
pub fn report_line(text: &str) -> String {
    escape(&redact(text))
}

/// Redacts and escapes a message. A line break remains only before an indented line or a hint, so that the text cannot
/// pose as another message.
pub fn message(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for (at, line) in redact(text).split('\n').enumerate() {
        if at > 0 {
            out += if line.starts_with("  ") || line.starts_with("Hint: ") { "\n" } else { "\\n" };
        }
        out += &escape(line);
    }
    out
}

/// Escapes the controls that JSON encoders leave in a string. The JSON must be compact, and its meaning is unchanged.
pub fn escape_json(json: &str) -> Cow<'_, str> {
    if !json.contains(is_control) {
        return json.into();
    }
    let mut out = String::with_capacity(json.len());
    for c in json.chars() {
        let _ = if is_control(c) { write!(out, "\\u{:04x}", u32::from(c)) } else { out.write_char(c) };
    }
    out.into()
}

/// Quotes `bytes` as one word for sh, bash, zsh and fish. Unprintable text needs `$'...'`, which fish and some older
/// shells lack; they run no part of it.
pub fn shell_word(bytes: &[u8]) -> String {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"/._-+:@,".contains(byte);
    match str::from_utf8(bytes).ok().filter(|text| !text.contains(is_control)) {
        Some(text) if !text.is_empty() && bytes.iter().all(is_plain) => text.to_owned(),
        // fish interprets a backslash even between single quotes.
        Some(text) => {
            let pieces: Vec<String> = text.split('\\').map(|piece| piece.replace('\'', r"'\''")).collect();
            format!("'{}'", pieces.join(r"'\\'"))
        }
        None => {
            let piece = |byte: &u8| if is_plain(byte) { char::from(*byte).into() } else { format!("\\{byte:03o}") };
            format!("$'{}'", bytes.iter().map(piece).collect::<String>())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_are_escaped_for_each_destination() {
        let name = "a\x1b[2J\u{9b}\n\u{202e}\u{61c}é";
        assert_eq!(printable(name.as_bytes()), r#""a\x1b[2J\u009b\n\u202e\u061cé""#);
        assert_eq!(report_line(name), r"a\u{1b}[2J\u{9b}\n\u{202e}\u{61c}é");
        assert_eq!(escape_json("\"\x7f\u{9b}\u{2028}é\""), r#""\u007f\u009b\u2028é""#);
        assert_eq!(message("a\nError: b\r\n  c\nHint: d"), "a\\nError: b\\r\n  c\nHint: d");
    }

    #[test]
    fn a_shell_word_never_ends_its_quotes() {
        for (text, word) in [
            ("/a/b.db", "/a/b.db"),
            ("", "''"),
            ("it's $a", r"'it'\''s $a'"),
            (r"\';b", r"''\\''\'';b'"),
            ("a\n'1", r"$'a\012\0471'"),
        ] {
            assert_eq!(shell_word(text.as_bytes()), word);
        }
    }
}
