//! Counts watchers and leases.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use cetera_node::tally::Tally;
use cetera_services::WatchCounts;

use super::histogram::Histogram;
use super::metric;

/// TTL buckets: 1 s, doubled 23 times.
const LEASE_BUCKETS: usize = 24;

#[derive(Debug)]
pub(super) struct Watches {
    streams: AtomicI64,
    watchers: AtomicI64,
    slow: AtomicI64,
    events: AtomicU64,
}

impl Watches {
    pub(super) const fn new() -> Self {
        let (streams, watchers, slow) = (AtomicI64::new(0), AtomicI64::new(0), AtomicI64::new(0));
        Watches { streams, watchers, slow, events: AtomicU64::new(0) }
    }

    pub(super) fn add(&self, changes: &WatchCounts) {
        self.streams.fetch_add(changes.streams, Ordering::Relaxed);
        self.watchers.fetch_add(changes.watchers, Ordering::Relaxed);
        self.slow.fetch_add(changes.slow, Ordering::Relaxed);
        self.events.fetch_add(changes.events, Ordering::Relaxed);
    }

    pub(super) fn render(&self, out: &mut String) {
        for (name, help, value) in [
            ("watch_stream_total", "Total number of watch streams.", &self.streams),
            ("watcher_total", "Total number of watchers.", &self.watchers),
            ("slow_watcher_total", "Total number of unsynced slow watchers.", &self.slow),
        ] {
            metric(out, "gauge", &format!("etcd_debugging_mvcc_{name}"), help, value.load(Ordering::Relaxed));
        }
        let (name, help) = ("etcd_debugging_mvcc_events_total", "Total number of events sent by this member.");
        metric(out, "counter", name, help, self.events.load(Ordering::Relaxed));
    }
}

#[derive(Debug)]
pub(super) struct Leases {
    granted: AtomicU64,
    revoked: AtomicU64,
    expired: AtomicU64,
    renewed: AtomicU64,
    /// Granted TTLs.
    seconds: Histogram<LEASE_BUCKETS>,
}

impl Leases {
    pub(super) const fn new() -> Self {
        Leases {
            granted: AtomicU64::new(0),
            revoked: AtomicU64::new(0),
            expired: AtomicU64::new(0),
            renewed: AtomicU64::new(0),
            seconds: Histogram::new(Duration::from_secs(1)),
        }
    }

    pub(super) fn add(&self, tally: &Tally) {
        for (counter, count) in [
            (&self.granted, tally.granted.len()),
            (&self.revoked, tally.revoked as usize),
            (&self.expired, tally.expired as usize),
            (&self.renewed, tally.renewed as usize),
        ] {
            if count > 0 {
                counter.fetch_add(count as u64, Ordering::Relaxed);
            }
        }
        tally.granted.iter().for_each(|ttl| self.seconds.observe(Duration::from_secs(*ttl as u64)));
    }

    pub(super) fn render(&self, out: &mut String) {
        for (name, help, value) in [
            ("lease_granted_total", "The total number of granted leases.", &self.granted),
            ("lease_revoked_total", "The total number of revoked leases.", &self.revoked),
            ("lease_renewed_total", "The number of renewed leases seen by the leader.", &self.renewed),
            ("server_lease_expired_total", "The total number of expired leases.", &self.expired),
        ] {
            metric(out, "counter", &format!("etcd_debugging_{name}"), help, value.load(Ordering::Relaxed));
        }
        self.seconds.render(out, "etcd_debugging_lease_ttl_total", "Bucketed histogram of lease TTLs.");
    }
}
