//! Generates the manual's benchmark tables and the README's chart from the raw results, and checks that they match.
//!
//! In `published.txt`, a line `== PAGE NAME BENCHMARK` starts a block, which fills the page between the lines
//! `<!-- NAME -->` and `<!-- end -->`. `{PART FIGURE}` stands for Cetera's result, and `{PART FIGURE etcd}` for etcd's.

use std::fs;
use std::path::{Path, PathBuf};

use crate::apiserver::ApiServer;
use crate::cluster::Cluster;
use crate::everyday::Everyday;
use crate::footprint::Footprint;
use crate::large_values::LargeValues;
use crate::single::Single;
use crate::slow_disk::SlowDisk;
use crate::suite::Benchmark;
use crate::suite::results::{Record, Results, Side};
use crate::suite::table::{digits, summarize};
use crate::sustained::Sustained;

const RESULTS: &str = "docs/reference/benchmarks";

/// The benchmarks that blocks can name, and their parts.
const BENCHMARKS: [(&str, &[&str]); 8] = [
    (ApiServer::NAME, ApiServer::PARTS),
    (Cluster::NAME, Cluster::PARTS),
    (Everyday::NAME, Everyday::PARTS),
    (Footprint::NAME, Footprint::PARTS),
    (LargeValues::NAME, LargeValues::PARTS),
    (Single::NAME, Single::PARTS),
    (SlowDisk::NAME, SlowDisk::PARTS),
    (Sustained::NAME, Sustained::PARTS),
];

fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(file)
}

fn load(benchmark: &str) -> Results {
    let (_, parts) = BENCHMARKS.iter().find(|(name, _)| *name == benchmark).expect(benchmark);
    let lines = fs::read_to_string(path(&format!("{RESULTS}/{benchmark}.jsonl"))).expect(benchmark);
    Results { records: lines.lines().map(|line| Record::parse(line, parts).expect(line)).collect() }
}

/// Returns a figure of complete runs. A name that ends in `_ms` also finds one that was recorded in microseconds.
fn figure(results: &Results, part: &str, name: &str, side: Side) -> f64 {
    let runs = results.runs(part, side);
    assert!(runs.iter().all(|run| run.figures.failure.is_none()), "{part} has an incomplete run");
    summarize(&runs, name)
        .or_else(|| Some(summarize(&runs, &format!("{}_us", name.strip_suffix("_ms")?))? / 1e3))
        .unwrap_or_else(|| panic!("{part} has no {name} for {side:?}"))
}

/// Replaces a block's placeholders.
fn fill(block: &str, results: &Results) -> String {
    let mut pieces = block.split('{');
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (placeholder, rest) = piece.split_once('}').expect("a closing brace");
        text += &digits(match placeholder.split(' ').collect::<Vec<_>>()[..] {
            [part, name] => figure(results, part, name, Side::Current),
            [part, name, "etcd"] => figure(results, part, name, Side::Peer),
            _ => panic!("invalid placeholder {placeholder:?}"),
        });
        text += rest;
    }
    text
}

fn check(file: &str, expected: &str) {
    if std::env::var_os("UPDATE").is_some() {
        fs::write(path(file), expected).expect(file);
    }
    let is_current = fs::read_to_string(path(file)).expect(file) == expected;
    assert!(is_current, "{file} differs from the raw results; run `UPDATE=1 cargo test -p cetera-bench published`");
}

#[test]
fn the_tables_match_the_raw_results() {
    for block in include_str!("published.txt").split("== ").skip(1) {
        let (header, block) = block.split_once('\n').expect("a header");
        let [file, name, benchmark] = header.split(' ').collect::<Vec<_>>()[..] else { panic!("invalid {header:?}") };
        let (mut page, marker) = (fs::read_to_string(path(file)).expect(file), format!("<!-- {name} -->"));
        let start = page.find(&marker).expect(header) + marker.len();
        let end = start + page[start..].find("<!-- end -->").expect(header);
        page.replace_range(start..end, &format!("\n\n{}\n\n", fill(block.trim(), &load(benchmark))));
        check(file, &page);
    }
}

#[test]
fn the_chart_matches_the_raw_results() {
    let chart = Sustained::chart(&load(Sustained::NAME), "three").expect("results of both servers");
    check(&format!("{RESULTS}/sustained-three.svg"), &chart);
}
