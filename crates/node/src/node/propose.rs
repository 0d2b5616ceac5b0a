//! Proposes requests from local clients and requests forwarded by other members.

use bytes::Bytes;
use cetera_bugs::{Bug, is_injected};
use cetera_proto::ceterapb::peer_message::Body;
use cetera_proto::raftpb;
use cetera_raft::{ConfProposal, Role};
use cetera_rng::member_id::is_replica_id;
use cetera_state::ApplyError;
use prost::Message as _;

use super::{Mode, Node};
use crate::conditions::Condition;
use crate::event::{Change, Effects, Rejection, Reply};
use crate::limits;
use crate::replies::reject_all;

impl Node {
    /// Proposes the held requests that a leader can accept. The writes enter the log as one append or not at all.
    pub(super) fn propose(&mut self, effects: &mut Effects) {
        self.admit_proposals(effects);
        self.proposals.drop_withdrawn();
        self.review_held_change(effects);
        if self.proposals.is_idle_in(self.group.term()) {
            return;
        }
        let is_ready = self.mode == Mode::Running && self.peers.history().is_decided();
        if !is_ready || self.as_leader.is_unconfirmed || !self.group.takes_proposals() || self.leader_is_gone() {
            return;
        }
        // Local and forwarded proposals each get the room, so that neither starves the other.
        let room = self.proposal_room();
        for message in self.proposals.take_forwarded(if self.leads() { room } else { usize::MAX }) {
            self.step_forwarded(message, effects);
        }
        let term = self.group.term();
        let mut writes = self.proposals.take_held(room, term);
        let (footprint, last_index) = (self.admit_local(&mut writes, effects), self.group.last_index());
        if !writes.is_empty() {
            let mut requests: Vec<_> = writes.iter().map(|write| write.proposal.request.clone()).collect();
            self.screen(requests.iter_mut());
            if self.group.propose(requests).is_ok() {
                self.note_appended(last_index, footprint);
                for write in writes {
                    cetera_bugs::keep(self.config.member_id, write.proposal.id, &write.proposal.request);
                    self.proposals.proposed(write, term);
                }
            } else {
                // A leader is accepting proposals, so the only possible cause is too much uncommitted data.
                reject_all(self.proposals.discard(writes), Rejection::TooManyRequests, &mut effects.replies);
            }
        }
        // A leader rejects membership changes until it has applied the entries of earlier terms.
        if self.group.role() != Role::Leader || self.group.applied_in_term() {
            for (deadline_ms, change) in self.proposals.take_held_changes() {
                self.propose_change(deadline_ms, change, effects);
            }
        }
    }

    /// Returns whether `message` is a forwarded proposal that must be held until a leader can accept it.
    pub(super) fn has_to_wait(&self, message: &raftpb::Message) -> bool {
        let is_full = || self.leads() && (self.proposals.has_forwarded() || self.proposal_room() == 0);
        message.r#type() == raftpb::MessageType::MsgProp
            && (self.as_leader.is_unconfirmed || !self.group.takes_proposals() || is_full())
    }

    /// Passes a forwarded proposal to the group. The library would silently discard a membership change while another
    /// is in progress, so such a change is rejected explicitly. Its proposer then revalidates it and retries.
    pub(super) fn step_forwarded(&mut self, mut message: raftpb::Message, effects: &mut Effects) {
        if self.leads() && !message.entries.iter().all(|entry| self.state.takes(entry)) {
            // Drop the proposal as if it were lost.
            return;
        }
        let change = match &message.entries[..] {
            [entry] if entry.r#type() == raftpb::EntryType::EntryConfChange => Some(&entry.data),
            _ => None,
        };
        if let Some(data) = change
            && let Ok(change) = raftpb::ConfChange::decode(data.clone())
        {
            let is_refused = !self.takes_changes() || self.strands(&change) || self.weakens_quorum(&change);
            if is_refused || self.must_hold(&change) {
                // Do not reject a duplicate of the change that is in progress.
                let is_held = self.as_leader.held_change.as_ref().is_some_and(|held| held.change == change);
                if !is_held && !self.group.is_in_progress(data) && (is_refused || self.submit_change(&change).is_err())
                {
                    self.reject_change(change.id, effects);
                }
                return;
            }
        }
        let (footprint, last_index) = (self.admit_forwarded(&mut message.entries, effects), self.group.last_index());
        if message.entries.is_empty() {
            return;
        }
        let requests = message.entries.iter_mut().filter(|entry| entry.r#type() == raftpb::EntryType::EntryNormal);
        self.screen(requests.map(|entry| &mut entry.data));
        self.group.step(message);
        self.note_appended(last_index, footprint);
    }

    /// On the leader, makes the requests that it is about to append fail if their credentials are revoked by then.
    fn screen<'a>(&mut self, requests: impl Iterator<Item = &'a mut Bytes>) {
        if self.group.role() != Role::Leader {
            return;
        }
        let (auth, applied, last) = (self.state.auth_view(), self.state.applied_index(), self.group.last_index());
        self.as_leader.revocations.update(self.group.term(), applied, last, self.group.requests_after(applied));
        for (request, index) in requests.zip(last + 1..) {
            self.as_leader.revocations.screen(&auth, self.state.is_migrating(), index, request);
        }
    }

    /// Returns whether, as far as this leader knows, the change removes the last unfenced voter, which the others need
    /// for their repair.
    pub(super) fn strands(&self, change: &raftpb::ConfChange) -> bool {
        let removes = change.r#type() == raftpb::ConfChangeType::ConfChangeRemoveNode;
        let is_fenced = |voter| self.conditions_of(voter).contains(Condition::Fenced);
        let mut rest = self.state.conf_state().voters.into_iter().filter(|voter| *voter != change.node_id).peekable();
        removes && self.leads() && rest.peek().is_some() && rest.all(is_fenced)
    }

    /// Broadcasts the rejection of a change, because its sender may not be its proposer. Only the proposer waits for
    /// its ID.
    pub(super) fn reject_change(&mut self, id: u64, effects: &mut Effects) {
        self.on_change_rejected(id, effects);
        let others = self.state.members();
        for other in others.iter().filter(|member| member.id != self.config.member_id) {
            self.send(other.id, Body::ChangeRefused(id), effects);
        }
    }

    pub(super) fn on_change_rejected(&mut self, id: u64, effects: &mut Effects) {
        reject_all(self.proposals.take_waiter(id), Rejection::ChangeInProgress, &mut effects.replies);
    }

    /// Moves newly arrived proposals to the held queue, or rejects them if the member is unavailable or overloaded.
    fn admit_proposals(&mut self, effects: &mut Effects) {
        if !self.proposals.has_arrived() {
            return;
        }
        let behind = self.group.committed().saturating_sub(self.state.applied_index());
        let rejection = if self.mode == Mode::Failed {
            Some(Rejection::Behind)
        } else if self.mode != Mode::Running {
            Some(Rejection::Stopped)
        } else if self.health.is_fenced() {
            Some(Rejection::Corrupt)
        } else if self.space.own.is_behind {
            Some(Rejection::Behind)
        } else if behind > limits::UNAPPLIED_ENTRIES_MAX && !self.apply_queue.is_draining() {
            Some(Rejection::TooManyRequests)
        } else {
            None
        };
        let limit = if self.leads() { limits::WAITING_BYTES_MAX } else { limits::FORWARDED_BYTES_MAX };
        let deadline_ms = self.now_ms + self.config.request_timeout_ms();
        self.proposals.admit(rejection, limit, deadline_ms, &mut effects.replies);
    }

    fn propose_change(&mut self, deadline_ms: u64, change: Change, effects: &mut Effects) {
        let Change { ticket, change, promotes } = change;
        if promotes && let Err(reply) = self.may_promote(change.node_id) {
            effects.replies.push((ticket, reply));
            return;
        }
        if self.strands(&change) {
            return reject_all([ticket], Rejection::ChangeInProgress, &mut effects.replies);
        }
        if self.weakens_quorum(&change) {
            return reject_all([ticket], Rejection::WeakensQuorum, &mut effects.replies);
        }
        match self.submit_change(&change) {
            Ok(ConfProposal::Accepted) => {
                let term = self.group.term();
                self.proposals.proposed_change(change.id, ticket, change.context.len(), deadline_ms, term);
            }
            Ok(ConfProposal::Rejected) => reject_all([ticket], Rejection::ChangeInProgress, &mut effects.replies),
            Err(_) => reject_all([ticket], Rejection::TooManyRequests, &mut effects.replies),
        }
    }

    /// Checks that the member is a reliable learner with nearly all of the leader's durable log (C-6).
    fn may_promote(&self, member: u64) -> Result<(), Reply> {
        if !self.leads() {
            return Err(Reply::Rejected(Rejection::NotLeader));
        }
        if is_replica_id(member) || self.state.membership().get(member).is_some_and(|it| !it.is_learner) {
            return Err(Reply::Changed { result: Err(ApplyError::MemberNotLearner), members: self.state.members() });
        }
        let progress = self.group.progress();
        let matched = |id: u64| progress.iter().find(|progress| progress.member == id).map(|progress| progress.matched);
        let Some(theirs) = matched(member) else {
            return Err(Reply::Changed { result: Err(ApplyError::MemberNotFound), members: self.state.members() });
        };
        let ours = matched(self.config.member_id).unwrap_or_default();
        if is_ready(theirs, ours) && !self.conditions_of(member).is_unreliable() {
            Ok(())
        } else {
            Err(Reply::Rejected(Rejection::LearnerNotReady))
        }
    }
}

/// Returns whether a learner at index `theirs` may be promoted when the leader is at `ours`.
fn is_ready(theirs: u64, ours: u64) -> bool {
    theirs * 100 >= ours * limits::LEARNER_READY_PERCENT || is_injected(Bug::PromotedUnready)
}
