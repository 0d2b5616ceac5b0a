//! Prints reports as text or JSON.
//!
//! Paths and error messages come from the archive and its store. They pass through [`report_line`], or through the JSON
//! output, which escapes the same characters.

use std::time::Duration;

use cetera_archive::records::{Cause, Mark};
use cetera_archive::restore::{Counts, time_text};
use cetera_args::exit::Exit;
pub(super) use cetera_args::report::bytes;
use cetera_args::report::json_line;
use cetera_formats::report_line;
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Format {
    Text,
    Json,
}

impl Format {
    pub(super) fn named(name: &str) -> Result<Self, Exit> {
        match name {
            "simple" => Ok(Self::Text),
            "json" => Ok(Self::Json),
            _ => Err(Exit::error(format!("--write-out={name} is not supported; use simple or json"))),
        }
    }

    pub(super) fn print(self, lines: &[String], value: &Value) -> Result<(), Exit> {
        let text = match self {
            Self::Text => lines.iter().map(|line| report_line(line) + "\n").collect(),
            Self::Json => json_line(&value.to_string()),
        };
        cetera_args::print(text.as_bytes())
    }
}

pub(super) fn field(name: &str, value: impl std::fmt::Display) -> String {
    format!("  {:<12}{value}", format!("{name}:"))
}

/// Formats a count with its noun, such as `1 base` or `2 bases`.
pub(super) fn count(number: u64, one: &str, many: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { many })
}

pub(super) fn cause_text(cause: Cause) -> &'static str {
    match cause {
        Cause::Bootstrap => "bootstrap",
        Cause::Restore => "restore",
        Cause::ForceNewCluster => "force-new-cluster",
        Cause::Rollback => "rollback",
    }
}

pub(super) fn mark_json(mark: Mark) -> Value {
    json!({ "index": mark.index, "revision": mark.revision, "time": time_text(mark.time_ms) })
}

/// Describes the work done, of which the log took `replay_time`.
pub(super) fn counts_text(counts: Counts, replay_time: Duration) -> String {
    let (bases, chunks) = (count(counts.bases, "base", "bases"), count(counts.chunks, "chunk", "chunks"));
    let (entries, hashes) = (count(counts.entries, "entry", "entries"), count(counts.hashes, "hash", "hashes"));
    format!("{bases}, {chunks}, {entries} ({} per second), {hashes} compared", rate(counts, replay_time))
}

/// Adds the work done to the JSON object `value`.
pub(super) fn with_counts(mut value: Value, counts: Counts, replay_time: Duration) -> Value {
    value["bases"] = counts.bases.into();
    value["chunks"] = counts.chunks.into();
    value["entries"] = counts.entries.into();
    value["hashes_compared"] = counts.hashes.into();
    value["entries_per_second"] = rate(counts, replay_time).into();
    value
}

fn rate(counts: Counts, time: Duration) -> u64 {
    (counts.entries as f64 / time.as_secs_f64().max(1e-6)) as u64
}
