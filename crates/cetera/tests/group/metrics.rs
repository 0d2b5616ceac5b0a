//! H-5: the series of `/metrics` are those of a real etcd: names, types, labels and buckets, alone and among three,
//! from the start and after some calls.
//!
//! What etcd has is written down in `metrics/recorded.txt`. `REAL_ETCD=$(scripts/etcd) RECORD=1` writes it anew: the same
//! calls are made to etcd first.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use cetera_testbed::etcd::etcd_program;
use cetera_testbed::wait::eventually;
use cetera_testbed::{Cluster, Member};

use crate::ctl::Ctl as _;
use crate::programs::CETERA;

/// Series of etcd that Cetera has not, and why. A star stands for anything, and so does the end.
const MISSING: &[(&str, &str)] = &[
    ("go_", "about Go's runtime"),
    ("promhttp_", "about Go's library for metrics"),
    ("etcd_grpc_proxy_", "of another program, `grpc-proxy`"),
    ("etcd_debugging_store_", "of the API of etcd 2, which etcd does not serve any more"),
    ("etcd_debugging_disk_backend_commit_", "steps of bbolt's commits; there is no bbolt"),
    ("etcd_debugging_mvcc_db_compaction_keys_total", "compaction drops records, whose number nobody counts"),
    ("etcd_debugging_mvcc_db_compaction_pause_", "compaction stops nobody"),
    ("etcd_debugging_mvcc_db_compaction_total_", "compaction goes on in slices between other work"),
    ("etcd_debugging_mvcc_index_compaction_pause_", "compaction stops nobody"),
    ("etcd_debugging_mvcc_pending_events_total", "no watcher has a queue: see `_slow_watcher_total`"),
    ("etcd_debugging_server_watch_send_loop_", "there is no such loop"),
    ("etcd_debugging_snap_save_", "of files that etcd does not write any more"),
    ("etcd_snap_", "of etcd's snapshot files; see `etcd_network_snapshot_receive_total_duration_seconds`"),
    ("etcd_disk_backend_defrag_", "there is no defragmentation"),
    ("etcd_disk_defrag_inflight", "there is no defragmentation"),
    ("etcd_disk_backend_snapshot_duration_seconds", "a snapshot is made while it is sent: see the call's own duration"),
    ("etcd_disk_wal_write_duration_seconds", "written and synced in one step: see `_fsync_`"),
    ("etcd_mvcc_db_open_read_transactions", "reads need no transaction of the store"),
    ("etcd_mvcc_hash_", "see the calls' own durations"),
    ("etcd_server_snapshot_apply_in_progress_total", "a snapshot is taken over in one step"),
    ("etcd_server_request_duration_seconds*type=Cluster", "only requests of clients are timed"),
];

/// Series of Cetera under etcd's names that etcd has not at this moment, or not at all, and why.
const MORE: &[(&str, &str)] = &[
    ("cetera_", "our own"),
    ("grpc_server_*=ceterapb.", "our own"),
    ("grpc_server_*=v3lockpb.", "etcd's are there from the first call on"),
    ("grpc_server_*=v3electionpb.", "the same"),
    ("etcd_network_disconnected_peers_total", "etcd's is there once it happened"),
    ("etcd_network_peer_*_failures_total", "the same"),
    ("etcd_network_snapshot_", "the same"),
];

/// What one series stands for: its labels without the values that differ from run to run.
type Shapes = BTreeSet<String>;

/// Labels whose values are of one run, or one build.
const OF_THIS_RUN: [&str; 8] =
    ["server_id", "Local", "Remote", "To", "From", "server_version", "server_go_version", "client_api_version"];
/// Labels whose values are told together.
const TOGETHER: [&str; 2] = ["le", "grpc_code"];

fn shapes(text: &str) -> Shapes {
    let types: BTreeMap<&str, &str> =
        text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')).collect();
    let mut series = BTreeMap::<String, Vec<String>>::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let (series_of, _) = line.rsplit_once(' ').unwrap_or_else(|| panic!("no value: {line}"));
        let (name, labels) = series_of.split_once('{').unwrap_or((series_of, ""));
        let parts = ["_bucket", "_sum", "_count"];
        let whole = parts.iter().filter_map(|part| name.strip_suffix(part)).find(|name| types.contains_key(name));
        let name = whole.unwrap_or(name);
        let kind = types.get(name).unwrap_or_else(|| panic!("no type: {line}"));
        let (mut shown, mut together) = (Vec::new(), None);
        for label in labels.strip_suffix('}').unwrap_or_default().split("\",").filter(|label| !label.is_empty()) {
            let (label, value) = label.split_once("=\"").unwrap_or_else(|| panic!("no label: {line}"));
            let value = value.trim_end_matches('"');
            match label {
                _ if TOGETHER.contains(&label) => {
                    // Go writes large numbers in its own way.
                    together = Some(value.parse::<f64>().map_or(value.to_owned(), |bound| bound.to_string()));
                    shown.push((label != "le").then(|| format!("{label}=*")));
                }
                _ if OF_THIS_RUN.contains(&label) => shown.push(Some(format!("{label}=*"))),
                _ => shown.push(Some(format!("{label}={value}"))),
            }
        }
        let labels = shown.into_iter().flatten().collect::<Vec<_>>().join(",");
        series.entry(format!("{kind} {name}{{{labels}}}")).or_default().extend(together);
    }
    let told = |(series, mut values): (String, Vec<String>)| {
        // Codes may come in any order.
        if series.contains("grpc_code") {
            values.sort();
        }
        match (values.first(), values.last()) {
            (Some(first), Some(last)) => format!("{series} {} values, {first} to {last}", values.len()),
            _ => series,
        }
    };
    series.into_iter().map(told).collect()
}

/// Some calls of most kinds, to one endpoint.
fn traffic(member: &Member) {
    let call = |arguments: &[&str]| member.ctl(arguments).unwrap_or_else(|error| panic!("{arguments:?}: {error}"));
    let lease = |ttl: &str| call(&["lease", "grant", ttl]).split(' ').nth(1).expect("an id").to_owned();
    call(&["put", "a", "1"]);
    call(&["put", "b", "1"]);
    call(&["get", "a", "--prefix"]);
    call(&["del", "a"]);
    let kept = lease("100");
    call(&["put", "c", "1", "--lease", &kept]);
    call(&["lease", "keep-alive", "--once", &kept]);
    call(&["lease", "revoke", &kept]);
    member.ctl(&["put", "c", "1", "--lease", "7777"]).expect_err("there is no such lease");
    call(&["alarm", "list"]);
    call(&["compact", "3"]);
    for page in ["/health", "/livez", "/readyz"] {
        member.http_get(page).expect(page);
    }
}

/// One kind of server, in its three moments.
fn moments(binary: &Path) -> [Vec<String>; 3] {
    const READY: &str = "ready to serve client requests";
    let alone = Cluster::named(binary, ["alone"], &[]);
    // The requests of `settle` would add series.
    alone[0].start().await_log(READY);
    let first = when(&alone, "etcd_cluster_version", 1);
    traffic(&alone[0]);
    let later = when(&alone, "etcd_server_apply_duration_seconds_count{op=\"Compaction\"", 1);
    alone.kill_all();
    let cluster = Cluster::new(binary, 3, &[]);
    cluster.start_all().iter().for_each(|member| _ = member.await_log(READY));
    traffic(&cluster[0]);
    let among = when(&cluster, "etcd_network_peer_round_trip_time_seconds_count", 2);
    [first, later, among]
}

/// Returns the metrics of each member, once they have `count` series with this name.
fn when(cluster: &Cluster, series: &str, count: usize) -> Vec<String> {
    let wait = |member: &Member| {
        eventually(series, || {
            member
                .http_get("/metrics")
                .ok()
                .filter(|text| text.matches(series).count() >= count)
                .ok_or_else(|| member.name().to_owned())
        })
    };
    cluster.iter().map(wait).collect()
}

const MOMENTS: [&str; 3] = ["alone, from the start", "alone, after some calls", "among three, after the same calls"];

fn file() -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/group/metrics/recorded.txt"))
}

fn union(texts: &[String]) -> Shapes {
    texts.iter().flat_map(|text| shapes(text)).collect()
}

/// Each moment with what was not there before.
fn record(binary: &Path) {
    let (mut known, mut text) = (Shapes::new(), String::new());
    for (moment, texts) in MOMENTS.iter().zip(&moments(binary)) {
        let _ = writeln!(text, "{moment}");
        for shape in union(texts).difference(&known.clone()) {
            let _ = writeln!(text, "  {shape}");
            known.insert(shape.clone());
        }
    }
    std::fs::write(file(), text).expect("written");
}

/// The series that etcd has in each moment, with those it had before.
fn recorded() -> Vec<Shapes> {
    let text = std::fs::read_to_string(file()).expect("it was recorded");
    let mut moments = Vec::<Shapes>::new();
    for line in text.lines() {
        match (line.strip_prefix("  "), moments.last_mut()) {
            (Some(shape), Some(moment)) => drop(moment.insert(shape.to_owned())),
            _ => moments.push(moments.last().cloned().unwrap_or_default()),
        }
    }
    moments
}

/// Which of the reasons a series has to be different; its type stands before its name.
fn reason<'a>(shape: &str, reasons: &'a [(&'a str, &'a str)]) -> Option<&'a str> {
    let name = shape.split_once(' ').map_or(shape, |(_, name)| name);
    let fits = |pattern: &str| {
        let (start, part) = pattern.split_once('*').unwrap_or((pattern, ""));
        name.strip_prefix(start).is_some_and(|rest| rest.contains(part))
    };
    reasons.iter().map(|(pattern, _)| *pattern).find(|pattern| fits(pattern))
}

/// H-5.
#[test]
fn metric_series_match_etcd() {
    if std::env::var_os("RECORD").is_some() {
        record(&etcd_program("etcd"));
    }
    let (mut wrong, mut met) = (Vec::new(), BTreeSet::new());
    let ours = moments(CETERA.as_ref());
    for ((moment, theirs), ours) in MOMENTS.iter().zip(recorded()).zip(ours.iter().map(|texts| union(texts))) {
        for (what, shapes, reasons) in
            [("not there", theirs.difference(&ours), MISSING), ("not etcd's", ours.difference(&theirs), MORE)]
        {
            for shape in shapes {
                match reason(shape, reasons) {
                    Some(reason) => drop(met.insert(reason)),
                    None => wrong.push(format!("{moment}, {what}: {shape}")),
                }
            }
        }
    }
    let listed = MISSING.iter().chain(MORE).filter(|(pattern, _)| !met.contains(pattern));
    wrong.extend(listed.map(|(pattern, _)| format!("listed as different, and is not: {pattern}")));
    assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
}
