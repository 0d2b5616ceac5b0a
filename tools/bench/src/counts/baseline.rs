//! Compares the stable counts of a run with saved results.

use super::rows::Row;
use crate::suite::results::{Figures, Record, Side, median};

/// A stable count may exceed its saved median by this share.
const GROWTH_MAX: f64 = 0.05;

/// Fails if a stable count of `rows` has grown, or is missing on either side. `saved` holds JSON lines.
pub(super) fn check(saved: &str, part: &'static str, rows: &[Row], figures: &Figures) -> Result<(), String> {
    let records = saved.lines().filter_map(|line| Record::parse(line, &[part]));
    let runs: Vec<_> = records.filter(|run| run.side == Side::Current && run.figures.failure.is_none()).collect();
    let compare = |name: String| match (
        median(runs.iter().filter_map(|run| run.figures.get(&name)).collect()),
        figures.get(&name),
    ) {
        (Some(old), Some(new)) if new <= old * (1.0 + GROWTH_MAX) => None,
        (Some(old), Some(new)) => Some(format!("{name} grew from {old:.2} to {new:.2}")),
        (None, _) => Some(format!("the baseline lacks {name}")),
        (_, None) => Some(format!("{name} was not counted, because its function was renamed or inlined")),
    };
    let failures: Vec<_> = rows.iter().flat_map(|row| stable(part, row)).filter_map(compare).collect();
    if failures.is_empty() {
        return Ok(());
    }
    Err(format!("{}; see \"Counts per operation\" in docs/reference/benchmarks.md", failures.join(", ")))
}

/// Returns the names of a row's counts that vary less than [`GROWTH_MAX`] between runs.
fn stable(part: &str, row: &Row) -> Vec<String> {
    // The others are either small beside the idle cost, or depend on whether a timer fires during a request.
    let mut counts = vec!["instructions", "allocations"];
    if row.name.ends_with("_low") {
        counts.extend(["syscalls", if part == "one" { "wakeups" } else { "peer_messages" }]);
    }
    counts.iter().map(|count| format!("{}_{count}", row.name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::counts::rows::ROWS;

    fn figures(instructions: f64, wakeups: f64) -> Figures {
        let mut figures = Figures::default();
        figures.set("put_saturated_instructions", instructions);
        figures.set("put_saturated_allocations", 10.0);
        figures.set("put_saturated_wakeups", wakeups);
        figures
    }

    fn compare(part: &'static str, new: &Figures) -> Result<(), String> {
        let runs = [(Side::Current, 90.0), (Side::Current, 100.0), (Side::Current, 200.0), (Side::Previous, 500.0)];
        let record = |(side, n)| Record { part: "one", side, version: String::new(), run: 1, figures: figures(n, 1.0) };
        check(&runs.map(|run| record(run).json()).join("\n"), part, &ROWS[1..2], new)
    }

    #[test]
    fn only_a_stable_count_five_percent_above_its_median_fails() {
        for (instructions, wakeups) in [(50.0, 1.0), (104.9, 1.0), (100.0, 9.0)] {
            assert_eq!(compare("one", &figures(instructions, wakeups)), Ok(()));
        }
        let error = compare("one", &figures(105.1, 1.0)).unwrap_err();
        assert!(error.starts_with("put_saturated_instructions grew from 100.00 to 105.10;"), "{error}");
    }

    #[test]
    fn a_missing_count_fails() {
        assert!(compare("one", &Figures::default()).unwrap_err().contains("allocations was not counted"));
        assert!(compare("three", &figures(100.0, 1.0)).unwrap_err().contains("the baseline lacks"));
    }
}
