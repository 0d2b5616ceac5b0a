//! Prints reports as text or JSON.
//!
//! Names, versions and error messages come from servers and files. Everything that is printed therefore passes through
//! [`report_line`], or through [`json`], which escapes the same characters.

use std::fmt::Write as _;

use cetera_args::exit::Exit;
pub(crate) use cetera_args::report::bytes;
use cetera_args::report::json_line;
use cetera_formats::{redact, report_line};
use serde_json::Value;

/// The column at which paragraphs wrap.
const WIDTH: usize = 100;
/// A wider cell overflows its column. Otherwise, one long name would pad every row.
const CELL_WIDTH_MAX: usize = 120;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Format {
    Text,
    Json,
}

impl Format {
    pub(crate) fn named(name: &str) -> Result<Format, Exit> {
        match name {
            // `ETCDCTL_WRITE_OUT=table` is common in operators' shells.
            "simple" | "table" => Ok(Format::Text),
            "json" => Ok(Format::Json),
            _ => Err(Exit::error(format!("--write-out={name} is not supported; use simple or json"))),
        }
    }

    pub(crate) fn print(self, text: &Text, value: &Value) -> Result<(), Exit> {
        match self {
            Format::Text => cetera_args::print(text.0.as_bytes()),
            Format::Json => cetera_args::print(json(value).as_bytes()),
        }
    }
}

/// A report for people.
#[derive(Debug, Default)]
pub(crate) struct Text(String);

impl Text {
    /// Starts a section. An empty title only separates it from the previous one.
    pub(crate) fn section(&mut self, title: &str) {
        if !self.0.is_empty() {
            self.0.push('\n');
        }
        if !title.is_empty() {
            self.paragraph("", title);
        }
    }

    /// Adds wrapped text after `label`, with a hanging indent. A command in backticks is never split.
    pub(crate) fn paragraph(&mut self, label: &str, text: &str) {
        let mut is_quoted = false;
        let text = report_line(text);
        let words = text.split(|c| {
            is_quoted ^= c == '`';
            c == ' ' && !is_quoted
        });
        let (indent, mut column) = (label.len(), label.len());
        self.0.push_str(label);
        for word in words {
            let length = word.chars().count();
            if column > indent && column + 1 + length > WIDTH {
                let _ = write!(self.0, "\n{:indent$}", "");
                column = indent;
            } else if column > indent {
                self.0.push(' ');
                column += 1;
            }
            self.0.push_str(word);
            column += length;
        }
        self.0.push('\n');
    }

    pub(crate) fn field(&mut self, name: &str, value: &str) {
        self.paragraph(&format!("  {:<18}", format!("{name}:")), value);
    }

    pub(crate) fn table<const N: usize>(&mut self, titles: [&str; N], rows: impl Iterator<Item = [String; N]>) {
        let rows = rows.map(|row| row.map(|cell| report_line(&cell)));
        let rows: Vec<_> = std::iter::once(titles.map(str::to_owned)).chain(rows).collect();
        let widths: [usize; N] = std::array::from_fn(|column| {
            let widths = rows.iter().map(|row| row[column].chars().count());
            widths.filter(|width| *width <= CELL_WIDTH_MAX).max().unwrap_or(0)
        });
        for row in rows {
            let line: String = row.iter().zip(widths).map(|(cell, width)| format!("  {cell:<width$}")).collect();
            let _ = writeln!(self.0, "{}", line.trim_end());
        }
    }
}

fn json(value: &Value) -> String {
    json_line(&redact(&value.to_string()))
}

/// Formats a count with its noun, such as `1 blocker` or `2 blockers`.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_text_stays_text_in_both_formats() {
        let name = "a\x1b[2J\u{9b}\n\u{202e}é";
        let mut text = Text::default();
        text.table(["NAME"], [[name.to_owned()]].into_iter());
        text.paragraph("- ", name);
        let escaped = r"a\u{1b}[2J\u{9b}\n\u{202e}é";
        assert_eq!(text.0, format!("  NAME\n  {escaped}\n- {escaped}\n"));
        let printed = json(&name.into());
        assert!(!printed.trim_end().contains(cetera_formats::is_control), "{printed:?}");
        assert_eq!(serde_json::from_str::<Value>(&printed).unwrap(), name);
    }

    #[test]
    fn a_long_cell_overflows_its_column() {
        let (mut text, long) = (Text::default(), "x".repeat(70_000));
        text.table(["A", "B"], [[long.clone(), "b".to_owned()]].into_iter());
        assert_eq!(text.0, format!("  A  B\n  {long}  b\n"));
    }

    #[test]
    fn commands_are_not_wrapped() {
        let (mut text, filler) = (Text::default(), "x".repeat(WIDTH - 10));
        text.paragraph("- ", &format!("{filler} `etcdctl alarm disarm` now"));
        assert_eq!(text.0, format!("- {filler}\n  `etcdctl alarm disarm` now\n"));
    }
}
