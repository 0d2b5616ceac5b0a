//! Handles campaigns, election timeouts and leadership transfer.

use cetera_proto::raftpb::MessageType;
use raft::{StateRole, eraftpb};

use super::{BARRED_ELECTIONS, Group, Role};

impl Group {
    /// Starts an election, unless this member is the leader, is not a voter, is barred, or has unsynced log entries.
    pub fn campaign(&mut self) {
        if self.may_campaign() && self.raw.raft.promotable() {
            // An error means that the library ignored the request, so there is nothing to undo.
            let _ = self.raw.campaign();
            self.randomize_election_timeout();
        }
    }

    /// Transfers leadership to `member` (R-4, M-7). Proposals are rejected until it leads or an election timeout
    /// passes.
    pub fn transfer_leader(&mut self, member: u64) {
        self.raw.transfer_leader(member);
    }

    /// Steps down and tells `member` to campaign immediately. Unlike a transfer, this does not send it the missing
    /// entries first, so uncommitted ones may be lost.
    pub fn abdicate(&mut self, member: u64) {
        if self.role() == Role::Leader {
            let term = self.term();
            self.released.push(self.own_message(MessageType::MsgTimeoutNow, member, term));
            self.raw.raft.become_follower(term, raft::INVALID_ID);
            self.randomize_election_timeout();
        }
    }

    /// Becomes a follower in `term`, if that is higher than the current one. An election follows.
    pub fn raise_term(&mut self, term: u64) {
        if term > self.term() {
            self.raw.raft.become_follower(term, raft::INVALID_ID);
            // A term without a vote for itself would mean that this member has followed a leader.
            self.raw.raft.vote = self.raw.raft.id;
            self.randomize_election_timeout();
        }
    }

    /// Returns the target of the leadership transfer in progress.
    pub fn transferring_to(&self) -> Option<u64> {
        self.raw.raft.lead_transferee
    }

    pub fn takes_proposals(&self) -> bool {
        self.leader() != raft::INVALID_ID && self.transferring_to().is_none()
    }

    /// Advances the election timer by `ticks`. Used at startup when the other members are up but have no leader.
    /// This never starts an election itself; a later tick does.
    pub fn advance_election(&mut self, ticks: usize) {
        if self.role() == Role::Follower && self.leader() == raft::INVALID_ID {
            let timeout = self.raw.raft.randomized_election_timeout();
            self.raw.raft.election_elapsed = (self.raw.raft.election_elapsed + ticks).min(timeout.saturating_sub(1));
        }
    }

    /// Expires a follower's election timer after the leader's process has exited, so that it grants pre-votes
    /// and starts its own on the next tick.
    ///
    /// Returns whether the timer was expired. Without pre-vote it is not, because an election could depose a healthy
    /// leader.
    pub fn leader_connection_lost(&mut self) -> bool {
        let follows = self.role() == Role::Follower && self.config.pre_vote;
        if follows {
            let timeout = self.raw.raft.randomized_election_timeout();
            self.raw.raft.election_elapsed = timeout.max(self.config.election_ticks);
        }
        follows
    }

    /// Returns whether this follower's election timeout has elapsed, in which case it grants pre-votes.
    pub fn leader_is_silent(&self) -> bool {
        self.role() == Role::Follower && self.raw.raft.election_elapsed >= self.config.election_ticks
    }

    /// Sets whether this member is barred from campaigning while another member could win. A barred member still votes
    /// and acknowledges entries.
    pub fn bar(&mut self, barred: bool) {
        self.barred = barred;
    }

    /// Sets whether this member must not campaign, however long it has no leader. It still forgets a silent leader.
    pub fn hold(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    /// Sets whether this member waits several election timeouts before it campaigns by its timer.
    pub fn defer_campaigns(&mut self, defers: bool) {
        self.defers = defers;
    }

    /// Lengthens the election timeout to `ticks`, if that is more than the configured one.
    pub fn stretch_election(&mut self, ticks: usize) {
        self.election_span = ticks.max(self.config.election_ticks);
    }

    /// Returns whether the election timer skips this tick, so that it takes as long as [`Group::stretch_election`]
    /// says.
    pub(super) fn election_waits_for_network(&mut self) -> bool {
        self.election_credit += self.config.election_ticks;
        let waits = self.election_credit < self.election_span;
        self.election_credit %= self.election_span;
        waits
    }

    /// Returns whether this member campaigns once its election timeout has elapsed.
    pub(super) fn is_eager(&self) -> bool {
        self.may_campaign() && (!self.defers || self.leaderless > BARRED_ELECTIONS * self.config.election_ticks)
    }

    /// Sets the ticks that a candidate allows the voters for syncing their votes, in addition to the election timeout.
    pub fn set_vote_ticks(&mut self, ticks: usize) {
        self.vote_ticks = ticks;
    }

    /// Returns whether the election timer skips this tick because a vote is being synced, here or by the voters. On
    /// disks that take longer than the election timeout, each election would otherwise cancel the previous one.
    pub(super) fn election_waits_for_disks(&mut self) -> bool {
        if self.leader() == raft::INVALID_ID && !self.outbox.is_vote_durable() {
            return true;
        }
        let waits = self.role() == Role::Candidate && self.vote_ticks_waited < self.vote_ticks;
        self.vote_ticks_waited += usize::from(waits);
        waits
    }

    /// Returns whether this member is neither barred nor held, and all of its log is durable.
    ///
    /// A sole voter wins its election within one call, and the library then asserts that its log is durable. Other
    /// members send vote requests only after an fsync anyway, so waiting costs them nothing.
    pub(super) fn may_campaign(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        let barred = self.barred && self.leaderless <= BARRED_ELECTIONS * self.config.election_ticks;
        !barred && !self.is_held && log.last_index() == log.persisted && self.issued == self.persisted
    }

    /// Passes a message to the library, but keeps the election timer running after a rejected vote request.
    ///
    /// The library resets the timer whenever the term rises. A member with a stale log, a short timeout and no pre-vote
    /// could then keep every electable member from ever campaigning.
    pub(super) fn step_keeping_timer(&mut self, message: eraftpb::Message) {
        let requests_vote = message.msg_type == eraftpb::MessageType::MsgRequestVote && self.role() != Role::Leader;
        let (term, elapsed) = (self.term(), self.raw.raft.election_elapsed);
        // This fails only if the sender is not a member or a proposal is dropped. The sender times out, as it would for
        // a lost message.
        let _ = self.raw.step(message);
        if requests_vote && self.term() > term && self.raw.raft.vote == raft::INVALID_ID {
            self.raw.raft.election_elapsed = elapsed;
        }
    }

    pub(super) fn would_campaign(&self) -> bool {
        let raft = &self.raw.raft;
        raft.state != StateRole::Leader
            && raft.promotable()
            && raft.election_elapsed + 1 >= raft.randomized_election_timeout()
    }

    pub(super) fn randomize_election_timeout(&mut self) {
        let now = (self.raw.raft.term, self.raw.raft.state);
        if now != self.timeout_chosen_for {
            self.timeout_chosen_for = now;
            self.vote_ticks_waited = 0;
            let ticks = self.config.election_ticks as u64;
            self.election_timeout = self.rng.within(ticks, 2 * ticks) as usize;
        }
        // The library picks a new timeout at every reset, using an unseeded generator.
        if self.raw.raft.randomized_election_timeout() != self.election_timeout {
            self.raw.raft.set_randomized_election_timeout(self.election_timeout);
        }
    }
}
