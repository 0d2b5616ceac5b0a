//! Formats the results of any benchmark as a Markdown table, with a row per figure and a column per server.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::results::{INVOCATION, Record, Results, Side, median};

/// Formats the figures of `parts`, followed by notes on failed runs and on results from before `invocation`.
pub(super) fn format(results: &Results, parts: &[&str], invocation: f64) -> String {
    let sides = Side::ALL.into_iter();
    let columns: Vec<&Record> = sides.filter_map(|side| results.records.iter().rfind(|r| r.side == side)).collect();
    let titles: Vec<String> = columns.iter().map(|record| title(record)).collect();
    let mut table = format!("| Part | Figure | {} |\n|{}\n", titles.join(" | "), " --- |".repeat(titles.len() + 2));
    let mut notes = String::new();
    for part in parts {
        let runs: Vec<Vec<&Record>> = columns.iter().map(|column| results.runs(part, column.side)).collect();
        let names: BTreeSet<&String> = runs.iter().flatten().flat_map(|run| run.figures.numbers.keys()).collect();
        for name in names.into_iter().filter(|name| name.as_str() != INVOCATION) {
            let cells: Vec<String> = runs.iter().map(|runs| cell(runs, name)).collect();
            let _ = writeln!(table, "| {part} | {name} | {} |", cells.join(" | "));
        }
        for run in runs.iter().flatten() {
            if let Some(failure) = &run.figures.failure {
                let _ = write!(notes, "\n`{part}`, run {}, is incomplete for {}: {failure}.", run.run, title(run));
            }
            if run.run == 1 && run.figures.get(INVOCATION) != Some(invocation) {
                let _ = write!(notes, "\n`{part}` shows saved results for {}.", title(run));
            }
        }
    }
    table + &notes
}

/// Names a record's server. Two Cetera binaries may have the same version.
pub(crate) fn title(record: &Record) -> String {
    if record.side == Side::Previous { format!("previous {}", record.version) } else { record.version.clone() }
}

fn cell(runs: &[&Record], name: &str) -> String {
    summarize(runs, name).map_or_else(|| "n/a".to_owned(), digits)
}

/// Returns a figure's median over the runs, or its maximum if it is a worst case.
pub(crate) fn summarize(runs: &[&Record], name: &str) -> Option<f64> {
    let numbers = runs.iter().filter_map(|run| run.figures.get(name));
    if name.contains("worst") { numbers.reduce(f64::max) } else { median(numbers.collect()) }
}

/// Formats a number with about three significant digits.
pub(crate) fn digits(number: f64) -> String {
    match number {
        n if n < 0.0 => format!("-{}", digits(-n)),
        n if n >= 99.95 || n.fract() == 0.0 => grouped(n),
        n if n >= 10.0 => format!("{n:.1}"),
        n => format!("{n:.2}"),
    }
}

/// Rounds a non-negative number and adds thousands separators.
pub(super) fn grouped(number: f64) -> String {
    let mut text = format!("{:.0}", number.abs());
    for position in (1..text.len().saturating_sub(2)).rev().step_by(3) {
        text.insert(position, ',');
    }
    text
}

/// Describes the CPU, memory and kernel, without the host name.
pub(super) fn machine() -> String {
    let read = |name: &str| std::fs::read_to_string(format!("/proc/{name}")).unwrap_or_default();
    let field = |text: &str, name: &str| {
        text.lines().find_map(|line| Some(line.strip_prefix(name)?.split_once(':')?.1.trim().to_owned()))
    };
    let (cpuinfo, kernel) = (read("cpuinfo"), read("sys/kernel/osrelease"));
    let model = field(&cpuinfo, "model name").unwrap_or_else(|| "unknown CPU".to_owned());
    let cores = cpuinfo.lines().filter(|line| line.starts_with("processor")).count();
    let kib = field(&read("meminfo"), "MemTotal").and_then(|text| text.split(' ').next()?.parse::<f64>().ok());
    let gib = kib.unwrap_or(0.0) / f64::from(1 << 20);
    format!("Machine: {model}, {cores} CPUs, {gib:.0} GiB of RAM, Linux {}.", kernel.trim())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite::results::Figures;

    #[test]
    fn numbers_have_three_digits_and_separators() {
        let formatted = [1_234_567.4, 999.6, 123.4, 12.34, 0.333, 4.0, -81.44].map(digits);
        assert_eq!(formatted, ["1,234,567", "1,000", "123", "12.3", "0.33", "4", "-81.4"]);
    }

    #[test]
    fn each_server_has_a_column() {
        let mut results = Results::default();
        let runs = [(Side::Current, 1, 1.0), (Side::Current, 2, 3.0), (Side::Peer, 1, 5.0), (Side::Previous, 1, 7.0)];
        for (side, run, ms) in runs {
            let mut figures = Figures::default();
            figures.set("ms", ms);
            figures.set(INVOCATION, if side == Side::Peer { 1.0 } else { 2.0 });
            match side {
                Side::Previous => figures.failure = Some("timed out".to_owned()),
                _ => figures.set("worst_ms", ms),
            }
            let version = if side == Side::Peer { "etcd 3" } else { "cetera 1" }.to_owned();
            results.add(Record { part: "put", side, version, run, figures });
        }
        let expected = [
            "| Part | Figure | cetera 1 | etcd 3 | previous cetera 1 |",
            "| --- | --- | --- | --- | --- |",
            "| put | ms | 2 | 5 | 7 |",
            "| put | worst_ms | 3 | 5 | n/a |",
            "",
            "`put` shows saved results for etcd 3.",
            "`put`, run 1, is incomplete for previous cetera 1: timed out.",
        ];
        assert_eq!(format(&results, &["put"], 2.0), expected.join("\n"));
    }
}
