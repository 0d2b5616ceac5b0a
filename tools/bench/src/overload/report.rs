//! Defines the criteria of the overload benchmark, and formats its table.

use crate::side_by_side::page::{grouped, met};
use crate::side_by_side::record::{Figures, Side};
use crate::suite::results::{MISSING, Results, ratio, shown, table};

/// One measurement of one server.
struct Row {
    label: &'static str,
    measured: String,
    /// The target, and whether it was met. A missing figure does not meet it.
    criterion: Option<(&'static str, bool)>,
}

fn rows(figures: &Figures) -> Vec<Row> {
    let get = |name: &str| figures.get(name);
    let number = |name: &str| shown(get(name));
    let count = |name: &str| get(name).map_or_else(|| MISSING.to_owned(), grouped);
    let span = |name: &str| format!("{} to {}", count(&format!("{name}_min")), count(&format!("{name}_max")));
    let ordered = |low: Option<f64>, high: Option<f64>| low.zip(high).is_some_and(|(low, high)| low <= high);
    let slowdown = ratio(get("put_p99_ms"), get("put_before_p99_ms"));
    let row = |label, measured, criterion| Row { label, measured, criterion };
    vec![
        row("RssAnon before the lists, MiB", number("before_mib"), None),
        row(
            "Peak RssAnon, MiB",
            number("peak_mib"),
            Some(("<= the limit", ordered(get("peak_mib"), get("limit_mib")))),
        ),
        row(
            "Leases lost",
            format!("{} of {}", count("leases_lost"), count("leases")),
            Some(("0", get("leases_lost") == Some(0.0))),
        ),
        row("Completed lists per lister", span("lists"), Some((">= 1", ordered(Some(1.0), get("lists_min"))))),
        row("MB received per lister", span("listed_mb"), None),
        row("Longest wait of a lister for data, s", number("list_wait_s_max"), None),
        row("Failed lists, all listers", count("list_errors_sum"), None),
        row(
            "Watch events delivered",
            format!("{} of {}", count("events"), count("events_expected")),
            Some(("all", ordered(get("events_expected"), get("events")))),
        ),
        row("Watch delay p99, ms", number("event_p99_ms"), None),
        row("Failed puts", count("put_errors"), Some(("0", get("put_errors") == Some(0.0)))),
        row(
            "Put p50 before -> during, ms",
            format!("{} -> {}", number("put_before_p50_ms"), number("put_p50_ms")),
            None,
        ),
        row(
            "Put p99 before -> during, ms",
            format!("{} -> {} ({}x)", number("put_before_p99_ms"), number("put_p99_ms"), shown(slowdown)),
            Some(("<= 2x", ordered(slowdown, Some(2.0)))),
        ),
    ]
}

/// Returns whether the figures meet every criterion.
pub(super) fn passes(figures: &Figures) -> bool {
    rows(figures).iter().filter_map(|row| row.criterion).all(|(_, is_met)| is_met)
}

/// Returns the settings and the table.
pub(super) fn section(results: &Results, part: &str) -> String {
    let Some(ours) = results.figures(part, Side::Ours) else { return String::new() };
    let [limit, keys, listers, watchers, seconds] =
        ["limit_mib", "keys", "listers", "watchers", "seconds"].map(|name| grouped(ours.get(name).unwrap_or_default()));
    let nice = ours.get("lister_nice").filter(|nice| *nice != 0.0);
    let text = format!(
        "\nCetera's memory limit is {limit} MiB. {keys} keys, {listers} listers and {watchers} watchers, for {seconds} s.{}\n",
        nice.map_or_else(String::new, |nice| format!(" The listers' thread ran with a nice value of {nice}.")),
    );
    let cells = rows(ours).into_iter().map(|Row { label, measured, criterion }| {
        let (target, result) = criterion.map_or(("", ""), |(target, is_met)| (target, met(is_met)));
        [label.to_owned(), measured, target.to_owned(), result.to_owned()]
    });
    let Some(peer) = results.figures(part, Side::Peer) else {
        return text + &table(["Measurement", "Cetera", "Target", "Result"], &cells.collect::<Vec<_>>());
    };
    let both =
        cells.zip(rows(peer)).map(|([label, ours, target, result], peer)| [label, ours, target, result, peer.measured]);
    text + &table(["Measurement", "Cetera", "Target", "Result", "Baseline"], &both.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_missed_or_missing_criterion_fails_the_run() {
        let good_and_bad = [
            ("limit_mib", 512.0, 256.0),
            ("peak_mib", 500.0, 513.0),
            ("leases_lost", 0.0, 1.0),
            ("lists_min", 1.0, 0.0),
            ("events", 10.0, 9.0),
            ("events_expected", 10.0, 11.0),
            ("put_errors", 0.0, 1.0),
            ("put_before_p99_ms", 1.0, 0.9),
            ("put_p99_ms", 2.0, 2.1),
        ];
        let mut figures = Figures::default();
        good_and_bad.iter().for_each(|(name, good, _)| figures.set(*name, *good));
        assert!(passes(&figures));
        for (name, good, bad) in good_and_bad {
            figures.set(name, bad);
            assert!(!passes(&figures), "{name}");
            figures.numbers.remove(name);
            assert!(!passes(&figures), "{name}");
            figures.set(name, good);
        }
    }
}
