//! Keeps a removal or a promotion from making the quorum depend on an unreliable member.
//!
//! An idle member does not know that its disk hangs. The leader therefore appends an empty entry first, and holds the
//! change until the members that it relies on have synced that entry.

use cetera_bugs::{Bug, is_injected};
use cetera_proto::raftpb::{ConfChange, ConfChangeType};
use cetera_raft::{ConfProposal, ProposeError};

use super::{Mode, Node};
use crate::conditions::Conditions;
use crate::event::{Effects, Rejection};
use crate::leader::HeldChange;
use crate::limits;
use crate::replies::reject_all;

impl Node {
    /// Returns the conditions of any member, as far as its messages show them.
    pub(super) fn conditions_of(&self, member: u64) -> Conditions {
        let own = self.config.member_id;
        let disk = |id| if id == own { Some(self.disks.own()) } else { self.disks.of(id) };
        let fastest_ms = self.voters_without(member).into_iter().filter_map(disk).map(|it| it.latency_ms).min();
        let is_fenced = if member == own { self.health.is_fenced() } else { self.health.is_known_fenced(member) };
        Conditions::of_peer(disk(member).unwrap_or_default(), is_fenced, fastest_ms, self.config.election_ms)
    }

    /// Returns whether the change removes a reliable voter without which the reliable ones are no majority.
    pub(super) fn weakens_quorum(&self, change: &ConfChange) -> bool {
        let is_reliable = |id| !self.conditions_of(id).is_unreliable();
        // Only the leader hears from an etcd member.
        let counts = |id| is_reliable(id) && (!self.leads() || self.is_running(id));
        self.removes_running_voter(change) && is_reliable(change.node_id) && !self.leaves_majority(change, counts)
    }

    /// Returns whether this member must hold the change until the disks have been tested.
    pub(super) fn must_hold(&self, change: &ConfChange) -> bool {
        let promotes = change.r#type() == ConfChangeType::ConfChangeAddNode
            && self.state.membership().get(change.node_id).is_some_and(|it| it.is_learner)
            && self.is_running(change.node_id)
            && !is_injected(Bug::PromotedUnready);
        self.leads() && (promotes || self.removes_running_voter(change))
    }

    pub(super) fn takes_changes(&mut self) -> bool {
        self.as_leader.held_change.is_none() && self.group.takes_changes()
    }

    /// Proposes a change, or the empty entry that must precede it.
    pub(super) fn submit_change(&mut self, change: &ConfChange) -> Result<ConfProposal, ProposeError> {
        if !self.takes_changes() {
            return Ok(ConfProposal::Rejected);
        }
        if !self.must_hold(change) {
            return self.group.propose_conf_change(change);
        }
        self.group.propose([bytes::Bytes::new()])?;
        // By then, a disk that hangs is known to.
        let patience_ms = (limits::STALL_ELECTIONS + 1) * self.config.election_ms + 2 * self.vote_latency_ms();
        self.as_leader.held_change = Some(HeldChange {
            change: change.clone(),
            term: self.group.term(),
            index: self.group.last_index(),
            deadline_ms: self.now_ms + patience_ms.min(self.config.request_timeout_ms()),
        });
        Ok(ConfProposal::Accepted)
    }

    /// Proposes or rejects the held change, if either is due. The proposer of a removal revalidates it and retries.
    pub(super) fn review_held_change(&mut self, effects: &mut Effects) {
        let Some(held) = self.as_leader.held_change.take() else { return };
        let (change, progress) = (&held.change, self.group.progress());
        let has_synced = |id| progress.iter().any(|it| it.member == id && it.matched >= held.index);
        let promotes = change.r#type() == ConfChangeType::ConfChangeAddNode;
        let is_safe = if promotes { has_synced(change.node_id) } else { self.leaves_majority(change, has_synced) };
        let still_leads = self.leads() && self.mode == Mode::Running && self.group.term() == held.term;
        let is_late = self.now_ms >= held.deadline_ms;
        if promotes && is_late {
            reject_all(self.proposals.take_waiter(change.id), Rejection::LearnerNotReady, &mut effects.replies);
        } else if !still_leads || is_late || self.strands(change) || self.weakens_quorum(change) {
            self.reject_change(change.id, effects);
        } else if !is_safe || self.as_leader.is_unconfirmed {
            self.as_leader.held_change = Some(held);
        } else if !matches!(self.group.propose_conf_change(change), Ok(ConfProposal::Accepted)) {
            self.reject_change(change.id, effects);
        }
    }

    /// Removing a voter that is down needs no check, because only a majority of the others can commit that change.
    fn removes_running_voter(&self, change: &ConfChange) -> bool {
        let voters = self.state.conf_state().voters;
        self.config.strict_reconfig_check
            && change.r#type() == ConfChangeType::ConfChangeRemoveNode
            && voters.len() > 1
            && voters.contains(&change.node_id)
            && self.is_running(change.node_id)
    }

    fn leaves_majority(&self, removal: &ConfChange, counts: impl Fn(u64) -> bool) -> bool {
        let rest = self.voters_without(removal.node_id);
        2 * rest.iter().filter(|voter| counts(**voter)).count() > rest.len()
    }

    fn voters_without(&self, member: u64) -> Vec<u64> {
        self.state.conf_state().voters.into_iter().filter(|voter| *voter != member).collect()
    }

    fn is_running(&self, member: u64) -> bool {
        let patience_ms = limits::REPORT_STALE_MS.max(self.config.election_ms);
        member == self.config.member_id || self.contacts.is_recent(member, patience_ms, self.now_ms)
    }
}
