//! Formats the tables and the chart of the Kubernetes workload.

use crate::side_by_side::page::grouped;
use crate::side_by_side::record::Side;
use crate::suite::chart::{self, Panel};
use crate::suite::results::{MISSING, Results, ratio, shown, shown_ratio, table};
use crate::suite::run::Options;

const SIDES: [Side; 2] = [Side::Ours, Side::Peer];

/// The label and figure prefix of each operation.
const OPERATIONS: [(&str, &str); 5] = [
    ("Update", "update"),
    ("Get", "get"),
    ("Page of 500 keys", "page"),
    ("List of 5 pages", "list"),
    ("Watch event", "event"),
];

/// The label and figure of each resource.
const RESOURCES: [(&str, &str); 4] = [
    ("CPU cores, all members", "cpu_cores"),
    ("Mean RssAnon of the largest member, MB", "memory_mean_mb"),
    ("Peak RssAnon of the largest member, MB", "memory_peak_mb"),
    ("Time to load the keys, s", "load_s"),
];

/// Returns the section for one cluster size, which is empty if that part has not run, and writes its chart.
pub(super) fn section(results: &Results, options: &Options, part: &str, title: &str) -> Result<String, String> {
    let Some(ours) = results.figures(part, Side::Ours) else { return Ok(String::new()) };
    let both = |figure: &str| SIDES.map(|side| results.get(part, side, figure));
    let count = |figure: Option<f64>| figure.map_or_else(|| MISSING.to_owned(), grouped);
    let setting = |figure| ours.get(figure).unwrap_or_default();
    let mut text = format!(
        "\n### {title}\n\n{} keys, measured for {} s. Offered per second: {} updates, {} gets and {} lists. \
         Compactions: {} on Cetera and {} on the baseline.\n",
        grouped(setting("keys")),
        setting("seconds"),
        grouped(setting("update_offered")),
        grouped(setting("get_offered")),
        setting("list_offered"),
        count(both("compactions")[0]),
        count(both("compactions")[1]),
    );
    let operations = OPERATIONS.map(|(label, name)| {
        let [rate, p50, p99, errors] =
            ["ops_s", "p50_ms", "p99_ms", "errors"].map(|end| both(&format!("{name}_{end}")));
        let cell = |n: usize| format!("{} ({} / {})", shown(rate[n]), shown(p50[n]), shown(p99[n]));
        let [p50, p99] = [p50, p99].map(|[ours, peer]| shown_ratio(ratio(ours, peer)));
        [label.to_owned(), cell(0), cell(1), p50, p99, errors.map(count).join(", ")]
    });
    let (cetera, baseline) = ("Cetera ops/s (p50 / p99 ms)", "Baseline ops/s (p50 / p99 ms)");
    text += &table(["Operation", cetera, baseline, "p50 ratio", "p99 ratio", "Errors: Cetera, baseline"], &operations);
    let resources = RESOURCES.map(|(label, figure)| {
        let [ours, peer] = both(figure);
        [label.to_owned(), shown(ours), shown(peer), shown_ratio(ratio(ours, peer))]
    });
    text += &table(["Measurement", "Cetera", "Baseline", "Ratio"], &resources);
    let link = options.write(&format!("kubernetes-{part}.svg"), &plot(results, part))?;
    Ok(format!("{text}\n![{title}: p99 latency and anonymous memory over time]({link})\n"))
}

fn plot(results: &Results, part: &str) -> String {
    let series = |side, name: &str| {
        results.figures(part, side).and_then(|figures| figures.series.get(name)).map_or(&[][..], Vec::as_slice)
    };
    let panel =
        |title, is_logarithmic, name| Panel { title, is_logarithmic, lines: SIDES.map(|side| series(side, name)) };
    let panels = [
        panel("Update latency: p99 of each second, ms (log scale)", true, "update_p99_ms_by_second"),
        panel("Get latency: p99 of each second, ms (log scale)", true, "get_p99_ms_by_second"),
        panel("Anonymous memory of the largest member, MB", false, "memory_mb_by_second"),
    ];
    let baseline = results.records.iter().find(|record| record.cell == part && record.side == Side::Peer);
    let names = [Side::Ours.label(), baseline.map_or(Side::Peer.label(), |record| &record.version)];
    chart::draw(names, &panels, "Compaction", series(Side::Ours, "compactions_at_s"))
}
