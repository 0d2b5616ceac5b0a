//! Formats the figures of the scale benchmark beside their targets. Parts that have not run are left out.

use crate::side_by_side::page::{grouped, met};
use crate::side_by_side::record::{Figures, Side};
use crate::suite::results::{MISSING, Results, ratio, shown, shown_ratio, table};

/// The most that one slow client may add, in megabytes.
const ONE_CLIENT_MB: f64 = 16.0;
/// The server's total under many slow clients, in megabytes.
const TOTAL_MB: f64 = 256.0;
/// The most that a delete may add, in megabytes.
const DELETE_MB: f64 = 100.0;
/// The stalls that the delete targets are based on unless `--previous` is given, in milliseconds.
const REFERENCE_STALLS: [(&str, f64); 2] = [("medium", 1_600.0), ("large", 11_700.0)];
const BYTES_PER_KEY: f64 = 90.0;
/// The most that a get may cost in the large store, relative to the medium one.
const GET_GROWTH: f64 = 1.5;

/// Returns all tables.
pub(super) fn tables(results: &Results) -> String {
    let mut text = String::new();
    let rows: Vec<_> = stalled(results).chain(deletes(results)).chain(growth(results)).collect();
    if !rows.is_empty() {
        text += &table(["Scenario", "Cetera", "Target", "Result"], &rows);
    }
    let rows = cpu(results);
    if !rows.is_empty() {
        let runs = results.records.iter().filter(|record| record.cell == "cpu" && record.side == Side::Ours).count();
        if let Some(seconds) = results.get("cpu", Side::Ours, "seconds") {
            text +=
                &format!("\nRuns per put, get and range workload: {runs}, of {seconds} s each. Figures are medians.\n");
        }
        let head = ["Workload", "Cetera CPU µs/op", "Baseline CPU µs/op", "CPU ratio", "Target", "Result"];
        text += &table(head, &rows);
    }
    text
}

fn row(scenario: String, measured: String, target: String, is_met: bool) -> [String; 4] {
    [scenario, measured, target, met(is_met).to_owned()]
}

fn at_most(figure: Option<f64>, limit: f64) -> bool {
    figure.is_some_and(|figure| figure <= limit)
}

fn count(figures: Option<&Figures>, name: &str) -> String {
    figures.and_then(|figures| figures.get(name)).map_or_else(|| MISSING.to_owned(), grouped)
}

fn stalled(results: &Results) -> impl Iterator<Item = [String; 4]> {
    let scenarios = [
        ("list-1", "One slow client lists"),
        ("list-32", "32 slow clients each list"),
        ("list-json", "16 slow JSON clients each list"),
        ("txn-read", "One transaction has 32 ranges of"),
        ("txn-write", "One transaction has a put and 32 ranges of"),
    ];
    scenarios.into_iter().filter_map(|(part, label)| {
        let figures = results.figures(part, Side::Ours)?;
        let (peak, refused) = (figures.get("peak_mb"), figures.get("refused").unwrap_or_default());
        let growth = peak.zip(figures.get("before_mb")).map(|(peak, before)| peak - before);
        let mut measured = format!("{} MB in total (+{} MB)", shown(peak), shown(growth));
        if refused > 0.0 {
            measured += &format!(", {refused} refused within {} ms", shown(figures.get("last_answer_ms")));
        }
        // Only the transactions may be refused, because their responses exceed gRPC's 4 GiB limit.
        let is_served = figures.failure.is_none() && (refused == 0.0 || part.starts_with("txn"));
        let (target, is_met) = match part {
            "list-1" => (format!("<= +{ONE_CLIENT_MB} MB"), at_most(growth, ONE_CLIENT_MB)),
            _ => (format!("<= {TOTAL_MB} MB in total"), at_most(peak, TOTAL_MB)),
        };
        Some(row(format!("{label} {} MB", count(Some(figures), "list_mb")), measured, target, is_served && is_met))
    })
}

fn deletes(results: &Results) -> impl Iterator<Item = [String; 4]> {
    let rows = REFERENCE_STALLS.into_iter().filter_map(|(part, fixed)| {
        let figures = results.figures(part, Side::Ours)?;
        let label = format!("Deleting {} keys", count(Some(figures), "keys"));
        let (stall, growth) = (figures.get("stall_ms"), figures.get("delete_growth_mb"));
        let reference = results.get(part, Side::Previous, "stall_ms").unwrap_or(fixed);
        let is_complete = figures.failure.is_none();
        Some([
            row(
                format!("{label}: stall of other writes"),
                format!("{} ms", shown(stall)),
                format!("<= 1/5 of {} ms", grouped(reference)),
                is_complete && at_most(stall, reference / 5.0),
            ),
            row(
                format!("{label}: memory"),
                format!("+{} MB", shown(growth)),
                format!("<= +{DELETE_MB} MB"),
                is_complete && at_most(growth, DELETE_MB),
            ),
        ])
    });
    rows.flatten()
}

fn growth(results: &Results) -> Vec<[String; 4]> {
    let Some(large) = results.figures("large", Side::Ours) else { return Vec::new() };
    let keys = count(Some(large), "keys");
    let (bytes, restarted) = (large.get("bytes_per_key"), large.get("bytes_per_key_after_restart"));
    let gets = results.figures("medium", Side::Ours).map(|medium| {
        let (from, to) = (medium.get("get_us"), large.get("get_us"));
        row(
            format!("CPU per get at {} and at {keys} keys", count(Some(medium), "keys")),
            format!("{} and {} µs ({}x)", shown(from), shown(to), shown(ratio(to, from))),
            format!("<= {GET_GROWTH}x"),
            at_most(ratio(to, from), GET_GROWTH),
        )
    });
    let memory = row(
        format!("Memory per 56-byte key at {keys} keys"),
        format!("{} bytes ({} after a restart)", shown(bytes), shown(restarted)),
        format!("<= {BYTES_PER_KEY} bytes"),
        at_most(bytes, BYTES_PER_KEY),
    );
    gets.into_iter().chain([memory]).collect()
}

fn cpu(results: &Results) -> Vec<[String; 6]> {
    let setting = |part, name| count(results.figures(part, Side::Ours), name);
    let overwrite = format!("overwrite at {} keys", setting("overwrite", "keys"));
    let history = format!("txn at 10,000 keys with {} versions each", setting("history", "versions"));
    let workloads = [
        (overwrite.as_str(), "overwrite", "put_us", 0.12),
        ("put at 10,000 keys, 4 connections", "cpu", "put_4_us", 0.10),
        ("put at 10,000 keys, 64 connections", "cpu", "put_64_us", 0.14),
        (history.as_str(), "history", "txn_us", 0.10),
        ("linearizable get at 10,000 keys", "cpu", "get_us", 0.06),
        ("1,000-key range", "cpu", "range_us", 0.05),
    ];
    let rows = workloads.into_iter().filter_map(|(label, part, figure, limit)| {
        results.figures(part, Side::Ours)?;
        let (ours, peer) = (results.get(part, Side::Ours, figure), results.get(part, Side::Peer, figure));
        let ratio = ratio(ours, peer);
        let result = ratio.map_or(MISSING, |ratio| met(ratio <= limit)).to_owned();
        Some([label.to_owned(), shown(ours), shown(peer), shown_ratio(ratio), format!("<= {limit:.2}"), result])
    });
    rows.collect()
}
