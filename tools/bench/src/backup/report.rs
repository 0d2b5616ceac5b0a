//! Formats the figures of the backup benchmark beside their targets. Parts that have not run are left out.

use crate::side_by_side::page::{grouped, met};
use crate::side_by_side::record::Side;
use crate::suite::results::{MISSING, Results, ratio, shown, shown_ratio, table};

const ENTRIES_PER_SECOND: f64 = 100_000.0;

/// How a figure with backup is compared with the same figure without it, and the most that the result may be.
#[derive(Copy, Clone)]
enum Change {
    Ratio(Option<f64>),
    Difference(Option<f64>),
}

/// The label and figure of each row.
const ROWS: [(&str, &str, Change); 12] = [
    ("CPU cores", "cpu_cores", Change::Ratio(Some(1.15))),
    ("Mean RssAnon, MB", "memory_mean_mb", Change::Difference(Some(64.0))),
    ("Peak RssAnon, MB", "memory_peak_mb", Change::Difference(Some(64.0))),
    ("Update p50, ms", "update_p50_ms", Change::Ratio(None)),
    ("Update p99, ms", "update_p99_ms", Change::Ratio(None)),
    ("Get p50, ms", "get_p50_ms", Change::Ratio(None)),
    ("Get p99, ms", "get_p99_ms", Change::Ratio(None)),
    ("Watch event p99, ms", "event_p99_ms", Change::Ratio(None)),
    ("Load phase: time to the last response, s", "load_s", Change::Ratio(None)),
    ("Load phase: time until archived and idle, s", "settled_s", Change::Ratio(None)),
    ("Load phase: CPU time, s", "settled_cpu_s", Change::Ratio(None)),
    ("Load phase: peak RssAnon, MB", "load_peak_mb", Change::Difference(None)),
];

/// Returns all tables.
pub(super) fn tables(results: &Results) -> String {
    let get = |part, figure| results.get(part, Side::Ours, figure);
    let mut text = String::new();
    if let (Some(keys), Some(seconds)) = (get("on", "keys"), get("on", "seconds")) {
        text += &format!("\n{} keys, measured for {seconds} s.\n", grouped(keys));
        let rows = ROWS.map(|(label, figure, change)| row(label, get("off", figure), get("on", figure), change));
        text += &table(["Measurement", "Without backup", "With backup", "Change", "Target", "Result"], &rows);
    }
    if let (Some(entries), Some(seconds)) = (get("restore", "entries"), get("restore", "restore_s")) {
        let rate = entries / seconds;
        let (target, result) = (format!(">= {}", grouped(ENTRIES_PER_SECOND)), met(rate >= ENTRIES_PER_SECOND));
        let row = [grouped(entries), shown(Some(seconds)), grouped(rate), target, result.to_owned()];
        text += &table(["Entries replayed", "Restore time, s", "Entries per second", "Target", "Result"], &[row]);
    }
    text
}

fn row(label: &str, off: Option<f64>, on: Option<f64>, change: Change) -> [String; 6] {
    let (measured, limit, unit) = match change {
        Change::Ratio(limit) => (ratio(on, off), limit, "x"),
        Change::Difference(limit) => (on.zip(off).map(|(on, off)| on - off), limit, " MB"),
    };
    let change = match (measured, change) {
        (None, _) => MISSING.to_owned(),
        (_, Change::Ratio(_)) => shown_ratio(measured) + unit,
        (Some(difference), Change::Difference(_)) => format!("{difference:+.0}{unit}"),
    };
    let target = limit.map(|limit| format!("<= {limit}{unit}"));
    let result = limit.map(|limit| met(measured.is_some_and(|measured| measured <= limit)).to_owned());
    [label.to_owned(), shown(off), shown(on), change, target.unwrap_or_default(), result.unwrap_or_default()]
}
