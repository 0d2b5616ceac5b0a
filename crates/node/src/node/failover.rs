//! Starts an election when the leader's process exits or leadership is transferred to this member.
//!
//! When the shell reports that the leader's connections have ended and it accepts no new ones, this member treats its
//! election timeout as elapsed.
//! It grants pre-votes immediately and campaigns when its turn comes ([`crate::failover`]).
//! Proposals are held until there is a new leader. If the old leader is heard from again, the failover ends.
//!
//! An etcd leader is replaced only after the election timeout. It renews leases without consulting a quorum until it
//! notices its isolation, so an earlier successor could expire a lease that it has just renewed.
//!
//! Invariant: one lost connection never deposes a leader; a majority must have lost theirs. Members that still hear
//! from the leader reject the pre-vote and keep following it.

use cetera_proto::raftpb::{self, MessageType};
use cetera_raft::Role;

use super::{Mode, Node};
use crate::event::{Effects, Implementation};
use crate::limits;

impl Node {
    pub(super) fn peer_gone(&mut self, member: u64) {
        self.contacts.disconnected(member);
        self.links.disconnected(member);
        self.as_leader.placement.pin.take_if(|pin| pin.depends_on(member));
        self.group.report_unreachable(member);
        if self.mode == Mode::Running
            && member == self.group.leader()
            && self.implementation(member) != Some(Implementation::Etcd)
            && self.group.leader_connection_lost()
            // One exit is reported many times: for each closed connection and each refused reconnect.
            && !self.failover.is_started()
        {
            self.as_leader.predecessors.exited(self.now_ms - self.leader_since_ms, self.now_ms);
            self.failover.begin(self.now_ms, self.config.election_ms, self.election_round_trip_ms());
            self.schedule_campaign(0);
            // A member near the leader notices its exit first, and this one has ignored its request.
            let is_recent = |(at_ms, _): &(u64, _)| self.now_ms < at_ms + self.config.election_ms;
            if let Some((_, request)) = self.failover.early_request.take().filter(is_recent) {
                self.yield_to(&request);
                self.group.step(request);
            }
        }
    }

    /// Postpones this member's campaign for a candidate that started first, if that candidate's log is long enough to
    /// win.
    pub(super) fn yield_to(&mut self, message: &raftpb::Message) {
        let requests_vote = matches!(message.r#type(), MessageType::MsgPreVote | MessageType::MsgVote);
        if message.r#type() == MessageType::MsgPreVote && !self.failover.is_started() {
            self.failover.early_request = Some((self.now_ms, message.clone()));
        }
        if let Some(round_ms) = self.failover.round_ms()
            && requests_vote
            && message.index >= self.group.last_index()
        {
            self.schedule_campaign(round_ms);
        }
    }

    pub(super) fn campaign_if_due(&mut self, effects: &mut Effects) {
        let Some(at_ms) = self.failover.campaign_at_ms() else { return };
        let found = self.group.role() == Role::Leader || (self.group.leader() != 0 && !self.group.leader_is_silent());
        // Campaigning again would discard the votes that slow disks are still syncing.
        let awaits_votes = self.group.role() == Role::Candidate && self.vote_latency_ms() >= limits::SLOW_SYNC_MS;
        if found || awaits_votes || self.mode != Mode::Running || !self.failover.is_in_progress(self.now_ms) {
            self.failover.end();
        } else if at_ms <= self.now_ms && self.group.is_settled() {
            // A candidate campaigns again too, because its requests may have reached a member that was still leading.
            self.group.campaign();
            let round_ms = self.failover.next_round_ms();
            self.schedule_campaign(round_ms);
        } else if at_ms <= self.now_ms {
            // A vote for another candidate is being synced, and campaigning now would compete with that candidate.
            self.schedule_campaign(limits::FAILOVER_STEP_MS);
        }
        effects.wake_ms = self.failover.campaign_at_ms();
    }

    /// Campaigns if the leader requested it. A removed leader sends the commit index and this request together. The
    /// group does not campaign with an unapplied membership change, so committed entries must be applied before this is
    /// called.
    pub(super) fn campaign_if_requested(&mut self) {
        if let Some(message) = self.pending_timeout_now.take() {
            let term = self.group.term();
            self.group.step(message.clone());
            if self.group.term() > term && self.group.role() == Role::Candidate {
                self.accept_leadership(&message);
            }
            if let Some(round_ms) = self.failover.round_ms()
                && self.group.role() == Role::Candidate
            {
                self.schedule_campaign(round_ms);
            }
        }
    }

    /// Returns whether the leader has exited and no successor is known yet.
    pub(super) fn leader_is_gone(&self) -> bool {
        self.failover.is_started() && self.group.leader_is_silent()
    }

    fn schedule_campaign(&mut self, after_ms: u64) {
        let (me, gone) = (self.config.member_id, self.group.leader());
        let topology = self.topology(|_| true);
        let earlier = topology.0.keys().filter(|voter| **voter != gone && topology.campaigns_before(**voter, me));
        self.failover.schedule_campaign(after_ms, earlier.count() as u64, self.now_ms);
    }
}
