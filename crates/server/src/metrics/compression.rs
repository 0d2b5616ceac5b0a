//! Renders the metrics of compression. A member with `--compression=off` has none.

use std::fmt::Write as _;

use cetera_storage::compression::{Compression, Part};

use super::{family, metric};

const PARTS: [(&str, Part); 3] = [("store", Part::Store), ("wal", Part::Wal), ("peers", Part::Peers)];

pub(super) fn render(out: &mut String, compression: &Compression) {
    if !compression.is_requested() {
        return;
    }
    let help = "Whether compression has started. 1 if so, 0 otherwise.";
    metric(out, "gauge", "cetera_compression_active", help, u64::from(compression.is_active()));
    let parts = PARTS.map(|(name, part)| (format!("part=\"{name}\""), compression.totals(part)));
    let help = "The total size of the new records and log entries since compression started, uncompressed.";
    family(
        out,
        "counter",
        "cetera_compression_input_bytes_total",
        help,
        parts.clone().map(|(part, it)| (part, it.input)),
    );
    let help = "The total size of the new records and log entries since compression started, compressed.";
    family(
        out,
        "counter",
        "cetera_compression_output_bytes_total",
        help,
        parts.clone().map(|(part, it)| (part, it.output)),
    );
    let (name, help) = ("cetera_compression_ratio", "The input bytes per output byte since compression started.");
    let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} gauge");
    for (part, ratio) in parts.iter().filter_map(|(part, totals)| Some((part, totals.ratio()?))) {
        let _ = writeln!(out, "{name}{{{part}}} {ratio:.2}");
    }
}
