//! Holds the leader's state for automatic membership, and turns join requests and ticks into [`Action`]s.
//!
//! The node proposes each action and reports that here. The state lasts for one term.

use cetera_state::State;

use super::action::Action;
use super::admission::{Admission, JoinReply, Policy};
use super::learners::Attendance;
use super::report::Report;
use crate::published::MemberProgress;

pub(crate) struct AutoMembership {
    cluster_id: u64,
    policy: Policy,
    /// The time between samples of the members' progress.
    round_ms: u64,
    attendance: Attendance,
}

impl AutoMembership {
    pub(crate) fn new(cluster_id: u64, policy: Policy, round_ms: u64) -> Self {
        Self { cluster_id, policy, round_ms, attendance: Attendance::default() }
    }

    /// Forgets the observations of an earlier term. Call it before [`Self::admit`] and [`Self::sample`].
    pub(crate) fn enter(&mut self, term: u64, committed: u64) {
        self.attendance.enter(term, committed);
    }

    /// Returns the next change for `applicant`, or the response if there is none to make. The leader must have a quorum
    /// and no change in progress.
    pub(crate) fn admit(
        &self,
        applicant: &Report,
        voters: &[Report],
        state: &State,
        progress: &[MemberProgress],
    ) -> Result<Action, JoinReply> {
        let admission = Admission {
            cluster_id: self.cluster_id,
            policy: self.policy,
            feature_level: state.feature_level(),
            is_auth_enabled: state.auth_view().is_enabled(),
            membership: state.membership(),
            progress,
            attendance: &self.attendance,
            voters,
        };
        admission.next_action(applicant)
    }

    /// Samples the other members' progress if a round is due, and returns whether it did.
    pub(crate) fn sample(
        &mut self,
        progress: &[MemberProgress],
        committed: u64,
        now_ms: u64,
        is_fenced: impl Fn(u64) -> bool,
    ) -> bool {
        let is_due = !progress.is_empty() && self.attendance.take_due(now_ms, self.round_ms);
        if is_due {
            self.attendance.sample(progress, committed, is_fenced);
        }
        is_due
    }

    /// Returns the promotion or removal of a learner that is due after a round.
    pub(crate) fn review_learners(&self, state: &State, is_fit: impl Fn(u64) -> bool) -> Option<Action> {
        let keeps_urls = !self.policy.is_auto || state.auth_view().is_enabled() && !self.policy.verifies_peers;
        self.attendance.next_action(&state.members(), keeps_urls, is_fit)
    }

    pub(crate) fn proposed(&mut self, action: &Action) {
        self.attendance.proposed(action);
    }

    /// Records that the leader has released entries that `member` needed.
    pub(crate) fn outpace(&mut self, member: u64) {
        self.attendance.outpace(member);
    }

    pub(crate) fn is_current(&self, progress: &MemberProgress) -> bool {
        self.attendance.is_current(progress)
    }

    pub(crate) fn is_outpaced(&self, member: u64) -> bool {
        self.attendance.is_outpaced(member)
    }
}
