//! Collects process-wide metrics and renders them in the Prometheus text format (H-5). Hot paths update them without
//! locks.

mod applies;
#[cfg(feature = "backup")]
pub(crate) mod backup;
pub(crate) mod clients;
mod compression;
pub(crate) mod conditions;
mod count;
mod durations;
pub(crate) mod front;
pub(crate) mod hour;
pub(crate) mod latency;
pub(crate) mod limits;
mod migration;
pub(crate) mod pauses;
mod probes;
pub(crate) mod process;
mod server;
mod watch_lease;

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cetera_config::MetricsConfig;
use cetera_net::clock;
use cetera_net::histogram::{self, Histogram, family};
use cetera_node::auto::Report;
use cetera_node::event::EventBatch;
use cetera_node::history::History;
use cetera_node::published::Published;
use cetera_node::tally::Tally;
use cetera_services::status::Error;
use cetera_services::{ClientCalls, Counts, WatchCounts};
pub use front::FrontendCounters;

pub(crate) static METRICS: Metrics = Metrics::new();

#[derive(Debug)]
pub struct Metrics {
    leader: AtomicU64,
    leader_changes: AtomicU64,
    proposals_failed: AtomicU64,
    proposals_pending: AtomicU64,
    ranges: AtomicU64,
    puts: AtomicU64,
    deletes: AtomicU64,
    txns: AtomicU64,
    put_bytes: AtomicU64,
    watches: watch_lease::Watches,
    leases: watch_lease::Leases,
    applies: applies::Applies,
    probes: probes::Probes,
    reads_unconfirmed: AtomicU64,
    reads_late: AtomicU64,
    compacted: AtomicI64,
    compacted_at: AtomicU64,
    wal_bytes: AtomicU64,
    audit_missing: AtomicU64,
    health_success: AtomicU64,
    health_failures: AtomicU64,
    promotions: AtomicU64,
    promotions_failed: Mutex<BTreeMap<&'static str, u64>>,
    heartbeats_late: AtomicU64,
    disk_low: AtomicBool,
    clients: clients::ClientRequests,
    wal_fsync: Histogram<DISK_BUCKETS>,
    backend_commit: Histogram<DISK_BUCKETS>,
}

/// Keeps the first published compaction revision from counting as a new compaction.
const NOT_PUBLISHED: i64 = i64::MIN;
/// Approximate size of the rendered text.
const TEXT_BYTES: usize = 192 << 10;
const DISK_BUCKETS: usize = 14;
const DISK_FIRST: Duration = Duration::from_millis(1);

impl Metrics {
    const fn new() -> Self {
        Metrics {
            leader: AtomicU64::new(0),
            leader_changes: AtomicU64::new(0),
            proposals_failed: AtomicU64::new(0),
            proposals_pending: AtomicU64::new(0),
            ranges: AtomicU64::new(0),
            puts: AtomicU64::new(0),
            deletes: AtomicU64::new(0),
            txns: AtomicU64::new(0),
            put_bytes: AtomicU64::new(0),
            watches: watch_lease::Watches::new(),
            leases: watch_lease::Leases::new(),
            applies: applies::Applies::new(),
            probes: probes::Probes::new(),
            reads_unconfirmed: AtomicU64::new(0),
            reads_late: AtomicU64::new(0),
            compacted: AtomicI64::new(NOT_PUBLISHED),
            compacted_at: AtomicU64::new(0),
            wal_bytes: AtomicU64::new(0),
            audit_missing: AtomicU64::new(0),
            health_success: AtomicU64::new(0),
            health_failures: AtomicU64::new(0),
            promotions: AtomicU64::new(0),
            promotions_failed: Mutex::new(BTreeMap::new()),
            heartbeats_late: AtomicU64::new(0),
            disk_low: AtomicBool::new(false),
            clients: clients::ClientRequests::new(),
            wal_fsync: Histogram::new(DISK_FIRST),
            backend_commit: Histogram::new(DISK_FIRST),
        }
    }

    pub fn published(&self, published: &Published) {
        let before = self.leader.swap(published.leader, Ordering::Relaxed);
        if published.leader != 0 && published.leader != before {
            self.leader_changes.fetch_add(1, Ordering::Relaxed);
        }
        let compacted = published.view.compacted();
        let compacted_before = self.compacted.swap(compacted, Ordering::Relaxed);
        if compacted_before != NOT_PUBLISHED && compacted_before != compacted {
            self.compacted_at.store(clock::unix_ms() / 1_000, Ordering::Relaxed);
        }
    }

    pub(crate) fn wal_synced(&self, took: Duration) {
        self.wal_fsync.observe(took);
    }

    pub(crate) fn wal_written(&self, bytes: u64) {
        self.wal_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Records a node step that spent `took` applying entries.
    pub(crate) fn stepped(&self, tally: &Tally, took: Duration) {
        self.applies.add(&tally.applied, took);
        self.leases.add(tally);
    }

    pub(crate) fn audit_missing(&self, lines: u64) {
        self.audit_missing.fetch_add(lines, Ordering::Relaxed);
    }

    pub(crate) fn probed(&self, page: &'static str, check: &'static str, is_success: bool) {
        self.probes.add(page, check, is_success);
    }

    pub(crate) fn applied(&self, batch: &EventBatch) {
        let (mut puts, mut deletes, mut put_bytes) = (0, 0, 0);
        for event in &batch.events {
            match event.large.as_ref().map(|large| large.summary()) {
                Some(all) => {
                    (puts, deletes, put_bytes) = (puts + all.puts, deletes + all.deletes, put_bytes + all.put_bytes)
                }
                None if event.tombstone => deletes += 1,
                None => (puts, put_bytes) = (puts + 1, put_bytes + event.event.len() as u64),
            }
        }
        let txns = batch.events.chunk_by(|a, b| a.revision.main == b.revision.main);
        let several = txns.filter(|txn| txn.len() > 1 || txn[0].large.is_some());
        self.puts.fetch_add(puts, Ordering::Relaxed);
        self.deletes.fetch_add(deletes, Ordering::Relaxed);
        self.txns.fetch_add(several.count() as u64, Ordering::Relaxed);
        self.put_bytes.fetch_add(put_bytes, Ordering::Relaxed);
    }

    pub(crate) fn served(&self, counts: &Counts) {
        let add = |counter: &AtomicU64, count: u64| {
            if count > 0 {
                counter.fetch_add(count, Ordering::Relaxed);
            }
        };
        add(&self.ranges, counts.ranges);
        add(&self.proposals_pending, counts.proposed);
        add(&self.proposals_failed, counts.failed);
        if counts.settled > 0 {
            self.proposals_pending.fetch_sub(counts.settled, Ordering::Relaxed);
        }
        add(&self.reads_unconfirmed, counts.unconfirmed);
        add(&self.reads_late, counts.unconfirmed_late);
        self.applies.add_ranges(counts.inline_ranges, counts.inline_range_time);
        if counts.watches != WatchCounts::default() {
            self.watches.add(&counts.watches);
        }
    }

    pub(crate) fn client_calls(&self, version: &str) -> Arc<ClientCalls> {
        self.clients.calls(version)
    }

    pub(crate) fn promoted(&self, result: Result<(), Error>) {
        match result {
            Ok(()) => drop(self.promotions.fetch_add(1, Ordering::Relaxed)),
            Err(error) => {
                let mut failed = self.promotions_failed.lock().unwrap_or_else(PoisonError::into_inner);
                *failed.entry(error.row().1).or_default() += 1;
            }
        }
    }

    pub(crate) fn heartbeats_late(&self, count: u64) {
        self.heartbeats_late.fetch_add(count, Ordering::Relaxed);
    }

    pub(crate) fn set_disk_low(&self, low: bool) {
        self.disk_low.store(low, Ordering::Relaxed);
    }

    pub fn health(&self, healthy: bool) {
        let counter = if healthy { &self.health_success } else { &self.health_failures };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

fn metric(out: &mut String, kind: &str, name: &str, help: &str, value: impl Display) {
    let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}");
}

fn labelled(out: &mut String, kind: &str, name: &str, help: &str, labels: &str, value: impl Display) {
    let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name}{{{labels}}} {value}");
}

/// Escapes a label value.
fn escape(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

/// Returns a member's name, which is empty until the member has joined.
pub(crate) fn member_name(published: &Published, id: u64) -> &str {
    published.members.iter().find(|member| member.id == id).map_or("", |member| member.name.as_str())
}

/// Returns whether this member has `--backup-url`, and whether it has `--backup-auto-restore`.
pub(crate) fn backup_flags() -> (bool, bool) {
    #[cfg(feature = "backup")]
    return backup::flags();
    #[cfg(not(feature = "backup"))]
    (false, false)
}

/// Adds the state of the backup to a report, which may lack the member's `history`.
#[cfg_attr(not(feature = "backup"), expect(unused_variables, reason = "only a backup needs the history"))]
pub(crate) fn describe_backup(report: &mut Report, history: History) {
    let (has_backup, has_auto_restore) = backup_flags();
    (report.has_backup, report.has_auto_restore) = (Some(has_backup), Some(has_auto_restore));
    #[cfg(feature = "backup")]
    backup::describe(report, history);
}

pub fn render(published: &Published, quota_bytes: Option<u64>, metrics_options: &MetricsConfig) -> String {
    let mut out = String::with_capacity(TEXT_BYTES);
    let metrics = &METRICS;
    let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    server::render(&mut out, published, quota_bytes, metrics);
    migration::render(&mut out, published);
    compression::render(&mut out, &published.compression);
    #[cfg(feature = "backup")]
    backup::render(&mut out);
    let out = &mut out;
    for (name, help, value) in [
        ("etcd_mvcc_range_total", "Total number of ranges seen by this member.", load(&metrics.ranges)),
        ("etcd_mvcc_put_total", "Total number of puts seen by this member.", load(&metrics.puts)),
        ("etcd_mvcc_delete_total", "Total number of deletes seen by this member.", load(&metrics.deletes)),
        ("etcd_mvcc_txn_total", "Total number of txns seen by this member.", load(&metrics.txns)),
    ] {
        metric(out, "counter", name, help, value);
    }
    let (view, all) = (&published.view, b"\0".as_slice());
    for (name, help, value) in [
        ("etcd_mvcc_db_total_size_in_bytes", "Size of the data in pages.", published.db_bytes),
        ("etcd_mvcc_db_total_size_in_use_in_bytes", "Size of the data in use, in pages.", published.db_bytes),
        ("etcd_debugging_mvcc_keys_total", "Total number of keys.", view.totals(all, all).keys),
        ("etcd_debugging_mvcc_current_revision", "The current revision of store.", view.revision() as u64),
        ("etcd_debugging_mvcc_total_put_size_in_bytes", "The total size of put kv pairs.", load(&metrics.put_bytes)),
    ] {
        metric(out, "gauge", name, help, value);
    }
    // -1 before the first compaction.
    let (name, help) = ("etcd_debugging_mvcc_compact_revision", "The revision of the last compaction in store.");
    metric(out, "gauge", name, help, view.compacted());
    for (name, help, histogram) in [
        (
            "etcd_disk_wal_fsync_duration_seconds",
            "The latency distributions of fsync called by WAL.",
            &metrics.wal_fsync,
        ),
        (
            "etcd_disk_backend_commit_duration_seconds",
            "The latency distributions of commit called by backend.",
            &metrics.backend_commit,
        ),
    ] {
        histogram.render(out, name, help);
    }
    store(out, published, metrics);
    metrics.watches.render(out);
    metrics.leases.render(out);
    metrics.applies.render(out);
    pauses::render(out);
    let features = metrics_options.features.iter();
    let features = features.map(|(name, stage, on)| (format!("name=\"{name}\",stage=\"{stage}\""), u64::from(*on)));
    let help = "Whether or not a feature is enabled. 1 is enabled, 0 is not.";
    family(out, "gauge", "etcd_server_feature_enabled", help, features);
    metrics.probes.render(out);
    cetera_peer::metrics::PEERS.render(published, out);
    metrics.clients.render(out);
    front::render(out, metrics_options.extensive);
    cetera_net::tls::render_metrics(out);
    process::render(out);
    std::mem::take(out)
}

fn store(out: &mut String, published: &Published, metrics: &Metrics) {
    let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    for (name, help, value) in [
        ("etcd_debugging_auth_revision", "The current revision of auth store.", published.auth.revision()),
        (
            "etcd_debugging_mvcc_db_compaction_last",
            "The unix time of the last db compaction. Resets to 0 on start.",
            load(&metrics.compacted_at),
        ),
        ("etcd_disk_wal_write_bytes_total", "Total number of bytes written in WAL.", load(&metrics.wal_bytes)),
    ] {
        metric(out, "gauge", name, help, value);
    }
    let (name, help) = ("cetera_audit_log_missing_total", "The total number of audit log lines dropped.");
    metric(out, "counter", name, help, load(&metrics.audit_missing));
    let (name, help) = ("cetera_log_dropped_lines_total", "The total number of server log lines dropped.");
    metric(out, "counter", name, help, cetera_log::dropped_lines());
    let (name, help) = ("cetera_trace_dropped_spans_total", "The total number of spans that could not be exported.");
    metric(out, "counter", name, help, cetera_otlp::dropped_spans());
}
