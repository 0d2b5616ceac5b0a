//! Decides whether this member's state can be trusted.
//!
//! Equal Raft logs produce equal states, unless memory, a disk or a bug interferes. Members therefore exchange state
//! hashes ([`Reports`]). A member fences itself if its state differs from a majority of voters or it finds corrupt
//! data. A fenced member rejects reads and proposals, does not lead, and receives a new state from the leader. Its log
//! is not in doubt, so it keeps acknowledging entries and voting for others.
//!
//! If no majority agrees, the leader raises the CORRUPT alarm and writes stop everywhere, as in etcd.
//!
//! During a migration from etcd, a fenced member is not repaired, and the alarm is raised only once no member can be an
//! etcd member.
//!
//! Invariants:
//!
//! - Hashes are compared only at the same applied index, and full state hashes only if both members have also finished
//!   the same compaction.
//! - A running peer's state is confirmed equal within a minute, or the peer is reported as unverified ([`Verified`]).

mod memberships;
mod reports;
mod verified;

use std::collections::BTreeSet;
use std::sync::Arc;

use cetera_proto::ceterapb::StateReport;
use cetera_state::State;

use self::memberships::Memberships;
use self::reports::{Reports, Verdict};
use self::verified::Verified;
use crate::limits;
use crate::migration::Agreement;

#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub enum Trust {
    #[default]
    Healthy,
    /// The state differs from the majority's, or contains corrupt data.
    Faulty,
    /// An entry could not be applied because of corruption. Only membership changes are applied from then on.
    Broken,
}

/// The action that a state comparison calls for.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Finding {
    /// No action.
    Healthy,
    /// This member must fence itself.
    Faulty,
    /// All writes must stop, because states differ and no majority agrees.
    Undecided,
}

/// A difference between states that no majority has decided.
#[derive(Copy, Clone, Debug)]
struct Dispute {
    since_ms: u64,
    /// Where the difference was last seen.
    index: u64,
}

/// The health of this member's state, and the reports from its peers.
#[derive(Debug)]
pub(crate) struct Health {
    trust: Trust,
    /// A compaction or rewrite is blocked by a corrupt record.
    hit_corruption: bool,
    reports: Reports,
    verified: Verified,
    dispute: Option<Dispute>,
    /// The last revision that [`Health::take_checked_compaction`] returned.
    checked_compaction: i64,
    pub(crate) memberships: Memberships,
}

impl Health {
    pub(crate) fn new(trust: Trust, applied_index: u64) -> Self {
        Self {
            trust,
            hit_corruption: false,
            reports: Reports::default(),
            verified: Verified::default(),
            dispute: None,
            checked_compaction: 0,
            memberships: Memberships::new(applied_index),
        }
    }

    pub(crate) fn is_fenced(&self) -> bool {
        self.trust != Trust::Healthy
    }

    /// Returns whether the state is unreadable, in which case requests are not applied and no checkpoint is written.
    pub(crate) fn is_broken(&self) -> bool {
        self.trust == Trust::Broken
    }

    pub(crate) fn has_hit_corruption(&self) -> bool {
        self.hit_corruption
    }

    pub(crate) fn record_corruption(&mut self) {
        self.hit_corruption = true;
    }

    /// Fences this member. The next report is sent immediately, because peers would otherwise keep relying on the last
    /// one.
    pub(crate) fn fence(&mut self, trust: Trust) {
        self.trust = trust;
        self.reports.expedite();
    }

    /// Resets the health after a state from the leader was installed.
    pub(crate) fn state_replaced(&mut self, applied_index: u64, now_ms: u64) {
        *self = Self::new(Trust::Healthy, applied_index);
        self.reports.postpone(now_ms);
    }

    /// Records the state after an entry was applied.
    pub(crate) fn applied(&mut self, state: &State) {
        self.reports.note(state);
    }

    pub(crate) fn is_report_due(&self, now_ms: u64) -> bool {
        self.reports.is_due(now_ms)
    }

    pub(crate) fn report(&mut self, state: &State, now_ms: u64) -> StateReport {
        let mut states = self.reports.take(state, now_ms);
        if self.is_broken() {
            // Send no hashes after skipping entries, or two members that skipped the same ones would agree.
            states.clear();
        }
        StateReport { states, fenced: self.is_fenced(), membership: Some(self.memberships.span(state)) }
    }

    pub(crate) fn record_report(&mut self, member: u64, report: StateReport) {
        self.reports.record_report(member, report);
    }

    pub(crate) fn take_has_new_report(&mut self) -> bool {
        self.reports.take_has_new_report()
    }

    /// Evaluates the reports received so far. `is_running` says whether a member was heard from recently.
    pub(crate) fn evaluate(
        &mut self,
        member_id: u64,
        state: &State,
        is_running: impl Fn(u64) -> bool,
        now_ms: u64,
    ) -> Finding {
        let (voters, is_corrupt) = (state.conf_state().voters, state.store().log().is_corrupt());
        // Fence only if another healthy voter is running that can lead. An etcd member sends no reports.
        let is_healthy = |it: u64| !self.is_known_fenced(it) && (self.has_reported(it) || state.is_migrating());
        if (self.hit_corruption || is_corrupt)
            && voters.iter().any(|it| *it != member_id && is_healthy(*it) && is_running(*it))
        {
            return Finding::Faulty;
        }
        match self.reports.compare(member_id, &voters) {
            // The difference may only be out of sight, because this member has applied more than the others reported.
            Verdict::Equal => {
                self.dispute.take_if(|it| self.reports.resolves(it.index, member_id, &voters, is_running));
            }
            Verdict::Faulty => return Finding::Faulty,
            Verdict::Undecided { all_reported, index } => {
                let since_ms = self.dispute.map_or(now_ms, |it| it.since_ms);
                self.dispute = Some(Dispute { since_ms, index });
                if all_reported || now_ms >= since_ms + limits::UNDECIDED_MS_MAX {
                    return Finding::Undecided;
                }
            }
        }
        Finding::Healthy
    }

    /// Returns the revision of the last finished compaction, once a majority of voters has reported this member's hash
    /// of the compacted state. Each revision is returned only once.
    pub(crate) fn take_checked_compaction(&mut self, member_id: u64, state: &State) -> Option<i64> {
        let (_, finished) = state.store().hash_sum();
        if finished <= self.checked_compaction {
            return None;
        }
        let voters = state.conf_state().voters;
        let peers = voters.iter().filter(|voter| self.reports.agrees_after_compaction(**voter, finished)).count();
        if peers == 0 || peers + usize::from(voters.contains(&member_id)) <= voters.len() / 2 {
            return None;
        }
        self.checked_compaction = finished;
        Some(finished)
    }

    /// Returns the compaction revision that `member` reported at or before log index `through`, or -1.
    pub(crate) fn compaction_of(&self, member: u64, through: u64) -> i64 {
        self.reports.compaction_of(member, through)
    }

    /// Updates the list of unverified members. Returns whether it changed.
    pub(crate) fn verify(&mut self, is_running: impl Fn(u64) -> bool, now_ms: u64) -> bool {
        let comparable = self.reports.healthy().filter(|member| self.trust == Trust::Healthy && is_running(*member));
        self.verified.update(comparable.map(|member| (member, self.reports.confirmation(member))), now_ms)
    }

    /// Returns the last index at which a running member had the same state, or 0 while a difference is unresolved.
    pub(crate) fn confirmed_index(&self) -> u64 {
        if self.is_disputed() { 0 } else { self.verified.highest_index() }
    }

    /// Returns whether states differ without a majority.
    pub(crate) fn is_disputed(&self) -> bool {
        self.dispute.is_some()
    }

    /// Returns the running members whose state has not been confirmed equal for [`limits::UNVERIFIED_MS`].
    pub(crate) fn unverified(&self) -> Arc<Vec<u64>> {
        self.verified.overdue()
    }

    pub(crate) fn has_reported(&self, member: u64) -> bool {
        self.reports.has_reported(member)
    }

    /// Compares this member's state with the last report from `member`, if they have an index in common.
    pub(crate) fn agreement(&self, member: u64) -> Option<Agreement> {
        self.reports.agreement(member)
    }

    pub(crate) fn is_known_fenced(&self, member: u64) -> bool {
        self.reports.fenced().contains(&member)
    }

    /// Returns all fenced members, and those that reported being fenced since the last call, for the leader to repair.
    /// Returns `None` while this member's own state might be the wrong one.
    pub(crate) fn take_repair_requests(&mut self) -> Option<(BTreeSet<u64>, Vec<u64>)> {
        if self.is_disputed() {
            return None;
        }
        let needs_repair = self.reports.take_repair_requests();
        Some((self.reports.fenced().clone(), needs_repair))
    }

    pub(crate) fn retain_members(&mut self, is_member: impl Fn(u64) -> bool) {
        self.reports.retain(is_member);
    }
}
