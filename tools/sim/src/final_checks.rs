//! The checks at the end of a run.

use std::time::Duration;

use cetera_check::history::History;
use cetera_check::{Limits, Summary};

use crate::allowances::Allowance;
use crate::host::Role;
use crate::world::World;
use crate::world::nemesis::PPM_MAX;

impl World {
    /// Whether all live members have applied the same index and are idle.
    pub(crate) fn is_settled(&mut self) -> bool {
        let members = self.membership().members;
        let assigned = self.core.ids.iter().filter(|id| **id != 0);
        let is_member = |id: &u64| members.iter().any(|member| member.id == *id);
        if !assigned.clone().all(is_member) || assigned.count() != members.len() {
            return false;
        }
        let living = || self.hosts.iter().filter(|host| host.role != Role::Unused && host.stop_reason.is_none());
        let first = living().next().and_then(|host| host.applied());
        living().all(|host| {
            let idle = host.is_idle();
            let published = host.node().map(|node| node.published());
            idle && published.is_some_and(|seen| {
                seen.leader != 0 && seen.applied_index == seen.committed_index && Some(seen.applied_index) == first
            })
        })
    }

    /// Whether a corrupted member has fenced itself and is waiting for a repair.
    pub(crate) fn waits_for_state(&self, member: usize) -> bool {
        self.hosts[member].node().is_some_and(|node| node.published().fenced) && self.core.checks.excuses_damage(member)
    }

    /// Checks that all members hold the same keys, leases and membership.
    pub(crate) fn compare_stores(&mut self) {
        let mut first: Option<(usize, u32, i64)> = None;
        for host in &self.hosts {
            let Some(node) = host.node() else { continue };
            if self.waits_for_state(host.index) {
                continue;
            }
            node.state().check_invariants();
            self.core.checks.state(host.index, node);
            let hash = match node.published().view.hash_kv(0) {
                Ok(hash) => hash,
                // The read detected the corruption.
                Err(_) if self.core.checks.excuses_damage(host.index) => continue,
                Err(error) => {
                    self.core.checks.violated(format!("member {}: its store cannot be hashed: {error}", host.index));
                    continue;
                }
            };
            let this = (hash.hash, hash.compact_revision);
            match first {
                None => first = Some((host.index, this.0, this.1)),
                Some((_, value, compacted)) if (value, compacted) == this => {}
                Some((other, ..)) => {
                    let what = format!("members {other} and {} have different HashKV at the same revision", host.index);
                    self.core.checks.violated(what);
                }
            }
        }
    }

    /// Runs the history checkers on what the clients observed.
    pub(crate) fn check_history(&mut self, history: &History) -> Summary {
        let (clock_drift_ppm, jumped_us) = match self.core.checks.allowances.grant(Allowance::EarlyExpiry) {
            true => (PPM_MAX, self.core.jumped_us.iter().max().copied().unwrap_or_default()),
            false => (0, 0),
        };
        let limits = Limits {
            lease_grace_us: LEASE_GRACE_US,
            faults_end_us: self.nemesis.ends_us,
            clock_drift_ppm,
            clock_slack_us: CLOCK_SLACK_US + jumped_us,
            budget: SEARCH_BUDGET,
            resumable_headers: true,
        };
        match cetera_check::check(history, &limits) {
            Ok(summary) => summary,
            Err(violations) => {
                for violation in violations {
                    self.core.checks.violated(violation.to_string());
                }
                Summary::default()
            }
        }
    }
}

/// After the faults, a lease must expire at most this long after its deadline.
const LEASE_GRACE_US: u64 = 10_000_000;
/// Clocks are read in whole milliseconds.
const CLOCK_SLACK_US: u64 = 2_000;
/// The time limit for searching orders that the revisions leave ambiguous.
const SEARCH_BUDGET: Duration = Duration::from_millis(500);
