//! Counts the results of the `/livez` and `/readyz` checks.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use super::family;

/// Keyed by endpoint and check.
#[derive(Debug)]
pub(super) struct Probes(Mutex<BTreeMap<(&'static str, &'static str), Outcomes>>);

#[derive(Copy, Clone, Debug, Default)]
struct Outcomes {
    last_succeeded: bool,
    successes: u64,
    failures: u64,
}

impl Probes {
    pub(super) const fn new() -> Self {
        Probes(Mutex::new(BTreeMap::new()))
    }

    pub(super) fn add(&self, page: &'static str, check: &'static str, is_success: bool) {
        let mut probes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let outcomes = probes.entry((page, check)).or_default();
        outcomes.last_succeeded = is_success;
        *if is_success { &mut outcomes.successes } else { &mut outcomes.failures } += 1;
    }

    pub(super) fn render(&self, out: &mut String) {
        let probes = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let last = probes.iter().map(|((page, check), outcomes)| {
            (format!("name=\"{check}\",type=\"{page}\""), u64::from(outcomes.last_succeeded))
        });
        family(out, "gauge", "etcd_server_healthcheck", "The result of each kind of healthcheck.", last);
        let all = probes.iter().flat_map(|((page, check), outcomes)| {
            let counts = [("error", outcomes.failures), ("success", outcomes.successes)]
                .into_iter()
                .filter(|(_, count)| *count > 0);
            counts.map(move |(status, count)| (format!("name=\"{check}\",status=\"{status}\",type=\"{page}\""), count))
        });
        family(out, "counter", "etcd_server_healthchecks_total", "The total number of each kind of healthcheck.", all);
    }
}
