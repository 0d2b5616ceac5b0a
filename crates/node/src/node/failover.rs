//! Starts an election when the leader's process exits or leadership is transferred to this member.
//!
//! When the shell reports that the connection to the leader was reset or refused, this member treats its election
//! timeout as elapsed. It grants pre-votes immediately and campaigns when its turn comes ([`crate::failover`]).
//! Proposals are held until there is a new leader. If the old leader is heard from again, the failover ends.
//!
//! Invariant: one lost connection never deposes a leader; a majority must have lost theirs. Members that still hear
//! from the leader reject the pre-vote and keep following it.

use cetera_proto::raftpb::{self, MessageType};
use cetera_raft::Role;

use super::{Mode, Node};
use crate::event::Effects;
use crate::limits;

impl Node {
    /// Handles the exit of a member's process.
    pub(super) fn peer_gone(&mut self, member: u64) {
        self.heard_ms.remove(&member);
        self.group.report_unreachable(member);
        if self.mode == Mode::Running
            && member == self.group.leader()
            && self.group.leader_connection_lost()
            // One exit is reported many times: for each closed connection and each refused reconnect.
            && !self.failover.is_begun()
        {
            self.failover.begin(self.now_ms, self.config.election_ms);
            self.stand_later(0);
        }
    }

    /// Postpones this member's campaign for a candidate that started first, if that candidate's log is long enough to
    /// win.
    pub(super) fn yield_to(&mut self, message: &raftpb::Message) {
        let asks = matches!(message.r#type(), MessageType::MsgPreVote | MessageType::MsgVote);
        if let Some(round_ms) = self.failover.round_ms()
            && asks
            && message.index >= self.group.last_index()
        {
            self.stand_later(round_ms);
        }
    }

    /// Campaigns if it is this member's turn and there is still no leader.
    pub(super) fn stand(&mut self, effects: &mut Effects) {
        let Some(at_ms) = self.failover.stands_at_ms() else { return };
        let found = self.group.role() == Role::Leader || (self.group.leader() != 0 && !self.group.leader_is_silent());
        if found || self.mode != Mode::Running || !self.failover.is_under_way(self.now_ms) {
            self.failover.end();
        } else if at_ms <= self.now_ms && self.group.is_settled() {
            // A candidate campaigns again too, because its requests may have reached a member that was still leading.
            self.group.campaign();
            let round_ms = self.failover.next_round_ms();
            self.stand_later(round_ms);
        } else if at_ms <= self.now_ms {
            // A vote for another candidate is being synced, and campaigning now would compete with that candidate.
            self.stand_later(limits::FAILOVER_STEP_MS);
        }
        effects.wake_ms = self.failover.stands_at_ms();
    }

    /// Campaigns if the leader requested it. A removed leader sends the commit index and this request together. The
    /// group does not campaign with an unapplied membership change, so committed entries must be applied before this is
    /// called.
    pub(super) fn stand_as_told(&mut self) {
        if let Some(message) = self.told_to_stand.take() {
            self.group.step(message);
            if let Some(round_ms) = self.failover.round_ms()
                && self.group.role() == Role::Candidate
            {
                self.stand_later(round_ms);
            }
        }
    }

    /// Returns whether the leader has exited and no successor is known yet.
    pub(super) fn leader_is_gone(&self) -> bool {
        self.failover.is_begun() && self.group.leader_is_silent()
    }

    fn stand_later(&mut self, after_ms: u64) {
        let (me, gone) = (self.config.member_id, self.group.leader());
        let members = self.state.members();
        let before_me = members.iter().filter(|it| !it.is_learner && it.id != gone && it.id < me).count() as u64;
        self.failover.stand_later(after_ms, before_me, self.now_ms);
    }
}
