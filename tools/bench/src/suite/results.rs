//! Holds the saved and new records of a benchmark, and formats the text that all reports share.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::machine;
use crate::side_by_side::page::digits;
use crate::side_by_side::record::{Figures, Record, Side, median};

/// The figure that identifies the invocation that produced a record: its start in Unix seconds.
pub const INVOCATION: &str = "invocation";
/// Stands in for a figure that was not measured.
pub const MISSING: &str = "n/a";

/// The records of one benchmark.
#[derive(Debug, Default)]
pub struct Results {
    /// One record per part, server and run.
    pub records: Vec<Record>,
}

impl Results {
    /// Adds a record. A first run replaces all earlier records of its part and server.
    pub fn add(&mut self, new: Record) {
        self.records.retain(|old| new.run > 1 || (old.cell, old.side) != (new.cell, new.side));
        self.records.push(new);
    }

    /// Returns the figures of a part's first run.
    pub fn figures(&self, part: &str, side: Side) -> Option<&Figures> {
        self.records.iter().find(|record| record.cell == part && record.side == side).map(|record| &record.figures)
    }

    /// Returns the median of a figure over a part's runs.
    pub fn get(&self, part: &str, side: Side, figure: &str) -> Option<f64> {
        median(&self.records, part, side, figure)
    }

    /// Returns the paragraphs that name the baseline, date, command and machine, and list the failed parts.
    pub fn preamble(&self, benchmark: &str) -> String {
        let baselines = || self.records.iter().filter(|record| record.side == Side::Peer);
        let versions: BTreeSet<&str> = baselines().map(|record| record.version.as_str()).collect();
        let (baseline, peer) = match Vec::from_iter(versions).join(", ") {
            versions if versions.is_empty() => (String::new(), ""),
            versions => (format!("Baseline: {versions}. "), " --peer PATH"),
        };
        let (date, machine) = (machine::today(), machine::describe());
        let mut text =
            format!("{baseline}Date: {date}. Command: `cargo xtask bench --{benchmark}{peer}`.\n\n{machine}\n");
        let is_older =
            |record: &&Record| self.get(record.cell, Side::Ours, INVOCATION) != record.figures.get(INVOCATION);
        let older: BTreeSet<&str> = baselines().filter(is_older).map(|record| record.cell).collect();
        if !older.is_empty() {
            let parts = Vec::from_iter(older).join("`, `");
            let _ = writeln!(text, "\nThe baseline was measured in a separate run for `{parts}`.");
        }
        for record in &self.records {
            if let Some(failure) = &record.figures.failure {
                let _ =
                    writeln!(text, "\nPart `{}` is incomplete for {}: {failure}.", record.cell, record.side.label());
            }
        }
        text
    }
}

/// Formats a figure that may be missing.
pub fn shown(figure: Option<f64>) -> String {
    figure.map_or_else(|| MISSING.to_owned(), digits)
}

/// Divides two figures, unless one is missing or the divisor is zero.
pub fn ratio(dividend: Option<f64>, divisor: Option<f64>) -> Option<f64> {
    Some(dividend? / divisor?).filter(|ratio| ratio.is_finite())
}

/// Formats a ratio that may be missing.
pub fn shown_ratio(ratio: Option<f64>) -> String {
    ratio.map_or_else(|| MISSING.to_owned(), |ratio| format!("{ratio:.3}"))
}

/// Formats a Markdown table, preceded by an empty line.
pub fn table<const N: usize>(head: [&str; N], rows: &[[String; N]]) -> String {
    let lines = [head.join(" | "), ["---"; N].join(" | ")].into_iter().chain(rows.iter().map(|row| row.join(" | ")));
    lines.fold("\n".to_owned(), |text, line| text + "| " + &line + " |\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rerunning_a_part_replaces_only_its_own_records() {
        let mut results = Results::default();
        let runs = [("a", Side::Ours, 1, 1.0), ("a", Side::Ours, 2, 1.0), ("a", Side::Peer, 1, 1.0)];
        for (cell, side, run, invocation) in
            runs.into_iter().chain([("b", Side::Ours, 1, 1.0), ("a", Side::Ours, 1, 2.0)])
        {
            let mut figures = Figures::default();
            figures.set(INVOCATION, invocation);
            results.add(Record { cell, side, version: "etcd 1".to_owned(), run, figures });
        }
        assert_eq!(results.records.len(), 3);
        assert_eq!(results.get("a", Side::Ours, INVOCATION), Some(2.0));
        assert!(results.preamble("scale").contains("in a separate run for `a`."));
    }
}
