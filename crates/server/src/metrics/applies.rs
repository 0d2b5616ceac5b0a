//! Records the latency of applying entries and reading ranges.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cetera_node::tally::Applied;

use super::histogram::{Histogram, histograms};
use super::metric;

const BUCKETS: usize = 20;
const FIRST: Duration = Duration::from_micros(100);
const SLOW: Duration = Duration::from_millis(100);

/// etcd's operation names, most common first.
const OPS: [&str; 30] = [
    "Put",
    "Txn",
    "DeleteRange",
    "LeaseGrant",
    "LeaseRevoke",
    "LeaseCheckpoint",
    "Range",
    "Compaction",
    "Alarm",
    "ClusterVersionSet",
    "ClusterMemberAttrSet",
    "DowngradeInfoSet",
    "DowngradeVersionTest",
    "Authenticate",
    "AuthStatus",
    "AuthEnable",
    "AuthDisable",
    "AuthUserAdd",
    "AuthUserGet",
    "AuthUserList",
    "AuthUserDelete",
    "AuthUserChangePassword",
    "AuthUserGrantRole",
    "AuthUserRevokeRole",
    "AuthRoleAdd",
    "AuthRoleGet",
    "AuthRoleList",
    "AuthRoleDelete",
    "AuthRoleGrantPermission",
    "AuthRoleRevokePermission",
];

/// Failures, then successes.
type Pair = [Histogram<BUCKETS>; 2];

#[derive(Debug)]
pub(super) struct Applies {
    entries: [Pair; OPS.len()],
    ranges: Pair,
    slow: AtomicU64,
}

impl Applies {
    pub(super) const fn new() -> Self {
        Applies {
            entries: [const { [const { Histogram::new(FIRST) }; 2] }; OPS.len()],
            ranges: [const { Histogram::new(FIRST) }; 2],
            slow: AtomicU64::new(0),
        }
    }

    /// Divides `took` evenly among the entries.
    pub(super) fn add(&self, applied: &[Applied], took: Duration) {
        let each = took / applied.iter().map(|applied| applied.count).sum::<u32>().max(1);
        for Applied { op, done, count } in applied {
            // Operations that only Cetera has are not reported.
            if let Some(at) = OPS.iter().position(|known| known == op) {
                self.entries[at][usize::from(*done)].observe_each(each, u64::from(*count));
            }
            if each > SLOW {
                self.slow.fetch_add(u64::from(*count), Ordering::Relaxed);
            }
        }
    }

    /// Divides `took` evenly among the ranges.
    pub(super) fn add_ranges(&self, [succeeded, failed]: [u64; 2], took: Duration) {
        if succeeded + failed > 0 {
            let each = took / u32::try_from(succeeded + failed).unwrap_or(u32::MAX);
            for (count, histogram) in [failed, succeeded].into_iter().zip(&self.ranges) {
                if count > 0 {
                    histogram.observe_each(each, count);
                }
            }
        }
    }

    pub(super) fn render(&self, out: &mut String) {
        let (name, help) = ("etcd_server_range_duration_seconds", "The latency distributions of txn.Range");
        histograms(out, name, help, outcomes(&self.ranges).map(|(histogram, done)| (done.to_owned(), histogram)));
        let (name, help) =
            ("etcd_server_apply_duration_seconds", "The latency distributions of v2 apply called by backend.");
        let entries = OPS.iter().zip(&self.entries).flat_map(|(op, pair)| {
            outcomes(pair).map(move |(histogram, done)| (format!("op=\"{op}\",{done},version=\"v3\""), histogram))
        });
        histograms(out, name, help, entries);
        let (name, help) = (
            "etcd_server_slow_apply_total",
            "The total number of slow apply requests (likely overloaded from slow disk).",
        );
        metric(out, "counter", name, help, self.slow.load(Ordering::Relaxed));
    }
}

fn outcomes(pair: &Pair) -> impl Iterator<Item = (&Histogram<BUCKETS>, &'static str)> {
    pair.iter().zip(["success=\"false\"", "success=\"true\""])
}
