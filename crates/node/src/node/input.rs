//! Handles the inputs of a step: events, peer messages and ticks.
//!
//! Invariant: time enters the node only as an event, and ticks missed during a pause are never replayed.

use cetera_proto::ceterapb::{PeerMessage, StateReport, peer_message::Body};
use cetera_proto::raftpb::MessageType;

use super::history::claims_leadership;
use super::{Mode, Node, was_removed};
use crate::event::{Effects, Event, Fatal, Rejection, Renewal, Reply};
use crate::health::Trust;
use crate::history::{Conflict, History};
use crate::read::{LeaseRequest, Waiting};
use crate::replies::reject_all;
use crate::{limits, links};

impl Node {
    pub(super) fn take(&mut self, event: Event, effects: &mut Effects) -> Result<(), Fatal> {
        match event {
            Event::Propose(proposals) => self.proposals.arrive(proposals, []),
            Event::ProposeFor(proposals, clients) => self.proposals.arrive(proposals, clients),
            Event::Withdraw(tickets) => self.proposals.withdraw(tickets),
            Event::Change(change) => self.proposals.arrive_change(change),
            Event::Transfer { ticket, to } => self.begin_transfer(ticket, to, effects),
            Event::Read(tickets) => {
                for ticket in tickets {
                    self.enqueue(Waiting::Read(ticket), effects);
                }
            }
            Event::Probe(ticket) => self.enqueue(Waiting::Probe(ticket), effects),
            Event::Renew(renewals) => {
                for Renewal { ticket, lease } in renewals {
                    self.submit_lease_request(ticket, LeaseRequest::Renew(lease), effects);
                }
            }
            Event::Lease(ticket, question) => self.submit_lease_request(ticket, LeaseRequest::Query(question), effects),
            Event::CheckLeases(checks) => self.check_leases(checks, &mut effects.replies),
            Event::Settle(ticket) => self.compaction.wait(ticket),
            Event::Export(ticket) => {
                let reply = self.export();
                effects.replies.push((ticket, reply));
            }
            Event::ExportLogged(ticket) => {
                let reply = self.export();
                self.reply_when_logged(ticket, reply, effects);
            }
            Event::Peer(messages) => {
                if self.mode == Mode::Running {
                    for message in messages {
                        self.on_peer_message(message, effects);
                    }
                }
            }
            Event::PeerGone(member) => {
                self.peer_gone(member);
                self.receiver_gone(member);
            }
            Event::PeerUnreachable(member) => self.group.report_unreachable(member),
            Event::PeerSending(member) => self.links.received_bulk(member, false),
            Event::PeerForeign(member) => self.peers.reject(member, Conflict::Reported, self.now_ms),
            Event::PeerUnlisted(member) => {
                self.health.memberships.called_by(member, self.config.member_id, &self.state, self.now_ms)
            }
            Event::PeerImplementation(member, implementation) => {
                self.contacts.implementations.insert(member, implementation);
            }
            Event::Snapshot(snapshot) => {
                let (from, stamp) = (snapshot.message().from, snapshot.history());
                if self.mode == Mode::Running
                    && self.admits(from, stamp, true)
                    && self.peers.trusts_state_of(History::of(stamp))
                {
                    self.snapshot_arrived(snapshot, effects);
                }
            }
            Event::SnapshotSent { to, id, ok } => self.snapshot_sent(to, id, ok),
            Event::Tick { now_ms } => self.tick(now_ms, effects),
            Event::Archived(unarchived) => self.archived(unarchived, effects),
            Event::AdvanceElection(ticks) => self.group.advance_election(ticks),
            Event::Persisted(number) => {
                self.writes.persisted(number, self.now_ms);
                self.group.persisted(number);
                self.group.applied(self.state.applied_index());
                self.reply_to_changes(effects);
                self.log_advanced(effects);
            }
            Event::LogAwaitsSpace => self.disks.awaits_space = true,
            Event::LogFailed => self.halt(Mode::Failed, effects),
            Event::Dropped(history) => {
                self.evidence.dropped_by = Some(history);
                self.settle_standing(effects);
            }
            Event::Stranger(history) => {
                self.note_stranger(history);
                self.settle_standing(effects);
            }
            Event::Archive(evidence) => self.on_archive(*evidence, effects),
            Event::ArchiveProgress => self.evidence.progress_ms = self.elapsed_ms(),
            Event::Rival(exists) => (self.evidence.has_rival, self.dirty) = (exists, true),
            Event::Job(done) => self.job_done(done, effects)?,
            Event::Migration(event) => self.on_migration_event(event, effects),
            Event::Report(ticket) => effects.replies.push((ticket, Reply::Report(self.report().into()))),
            Event::Join(ticket, applicant) => self.on_join(ticket, &applicant, &[], effects),
            Event::JoinBeside(ticket, applicant, voters) => self.on_join(ticket, &applicant, &voters, effects),
            Event::Stop => {
                self.record_commit(effects);
                self.mode = Mode::Stopped;
                self.proposals.reject_proposed(Rejection::Stopped, &mut effects.replies);
                self.proposals.reject_held(Rejection::Stopped, &mut effects.replies);
                self.transfers.reject(Rejection::Stopped, &mut effects.replies);
                self.leases.reject_forwarded(Rejection::Stopped, &mut effects.replies);
                self.reject_waiting(u64::MAX, Rejection::Stopped, effects);
                self.leases.reject_delayed(Rejection::Stopped, &mut effects.replies);
                self.compaction.reject(Rejection::Stopped, &mut effects.replies);
            }
        }
        Ok(())
    }

    /// Stops acknowledging entries and voting, for the rest of this process.
    pub(super) fn halt(&mut self, mode: Mode, effects: &mut Effects) {
        self.dirty = true;
        if matches!(self.mode, Mode::Stopped | Mode::Superseded) {
            return;
        }
        self.mode = mode;
        self.proposals.reject_proposed(Rejection::Timeout, &mut effects.replies);
        let unsent = if mode == Mode::Failed { Rejection::Behind } else { Rejection::Stopped };
        self.proposals.reject_held(unsent, &mut effects.replies);
        self.transfers.reject(Rejection::Stopped, &mut effects.replies);
        if self.is_cut_off() {
            self.demote_lessor(effects);
            self.leases.reject_forwarded(Rejection::NoLeader, &mut effects.replies);
            self.reject_waiting(u64::MAX, Rejection::NoLeader, effects);
        }
    }

    fn export(&mut self) -> Reply {
        if self.mode == Mode::Stopped {
            Reply::Rejected(Rejection::Stopped)
        } else if self.health.is_fenced() {
            Reply::Rejected(Rejection::Corrupt)
        } else {
            // If the revision log failed, the next publish stops the member.
            self.state.export().map_or(Reply::Rejected(Rejection::Stopped), |state| Reply::Exported(Box::new(state)))
        }
    }

    fn on_peer_message(&mut self, message: PeerMessage, effects: &mut Effects) {
        let is_bulk = links::is_bulk(&message);
        let PeerMessage { from, body, history, disk, .. } = message;
        if !self.admits(from, history.as_ref(), claims_leadership(body.as_ref())) {
            // Answer the greeting of an initial member without an ID, so that it adopts this history or learns of the
            // conflict.
            if body.is_none() && self.peers.history().is_decided() && !History::of(history.as_ref()).is_decided() {
                self.greet(from, effects);
            }
            return;
        }
        let is_member = self.state.membership().get(from).is_some();
        // A new member knows its leader before it has a membership.
        if is_member || from == self.group.leader() {
            self.space.reported(from, disk.and_then(|disk| disk.room), body.as_ref());
        }
        if is_member {
            self.disks.reported(from, disk);
            if is_bulk {
                self.links.received_bulk(from, false);
            }
            // A ping is not contact, because it also arrives from a member that hears nothing.
            if self.on_link_message(from, body.as_ref(), effects) {
                return;
            }
            self.contacts.heard(from, self.now_ms);
            if self.peers.shows_missing_data(history.as_ref()) && !self.health.is_fenced() {
                self.fence(Trust::Faulty, effects);
            }
        }
        if let Some(Body::StateReport(StateReport { membership: Some(theirs), .. })) = &body {
            self.health.memberships.compare(from, *theirs, &self.state, self.now_ms);
        }
        if matches!(&body, Some(Body::Raft(message)) if !self.heeds(message, effects)) {
            return;
        }
        match body {
            // A new snapshot must arrive with its files. A stale one goes to the group, which responds to the sender.
            Some(Body::Raft(message)) if self.is_new_snapshot(&message) => {}
            // Ignore heartbeats from a removed leader. They carry nothing new and would only delay the election.
            Some(Body::Raft(message))
                if message.r#type() == MessageType::MsgHeartbeat && was_removed(&self.state, from) => {}
            Some(Body::Raft(message)) if message.r#type() == MessageType::MsgApp => self.take_append(message),
            Some(Body::Raft(message)) if self.has_to_wait(&message) => {
                let deadline_ms = self.now_ms + self.config.request_timeout_ms();
                self.proposals.forward_later(message, deadline_ms, 2 * self.config.backlog_bytes);
            }
            Some(Body::Raft(message)) if message.r#type() == MessageType::MsgProp => {
                self.step_forwarded(message, effects)
            }
            Some(Body::Raft(message)) if message.r#type() == MessageType::MsgTimeoutNow => {
                self.pending_timeout_now = Some(message)
            }
            Some(Body::Raft(message)) => {
                self.yield_to(&message);
                self.group.step(message);
            }
            Some(Body::LeaseAsk(batch)) if is_member => self.on_forwarded_leases(from, batch, effects),
            Some(Body::LeaseAnswer(response)) if is_member => self.on_lease_response(response, effects),
            Some(Body::StateReport(mut report)) if is_member => {
                // Members that lack the restored data agree with each other, and must not outvote the ones that have it.
                if !self.peers.trusts_state_of(History::of(history.as_ref())) {
                    report.states.clear();
                }
                self.health.record_report(from, report);
            }
            Some(Body::ChangeRefused(id)) if is_member => self.on_change_rejected(id, effects),
            Some(Body::Refusal(refusal)) if is_member => self.on_refusal(refusal, effects),
            // Ignore messages from non-members and message types from newer releases.
            Some(_) | None => {}
        }
    }

    pub(super) fn enqueue(&mut self, waiting: Waiting, effects: &mut Effects) {
        if self.mode == Mode::Stopped {
            self.reject(waiting, Rejection::Stopped, effects);
        } else if self.health.is_fenced() {
            self.reject(waiting, Rejection::Corrupt, effects);
        } else if matches!(waiting, Waiting::Read(_)) && self.is_left_behind() {
            self.reject(waiting, Rejection::Behind, effects);
        } else if self.is_cut_off() {
            self.reject(waiting, Rejection::NoLeader, effects);
        } else if self.reads.len() >= limits::WAITING_READS_MAX {
            self.reject(waiting, Rejection::TooManyRequests, effects);
        } else {
            self.reads.push(waiting, self.now_ms + self.config.request_timeout_ms());
        }
    }

    /// Advances the clock. Any amount of elapsed time counts as at most one Raft tick. If missed ticks were replayed, a
    /// member would depose a healthy leader as soon as it resumed from a pause.
    fn tick(&mut self, now_ms: u64, effects: &mut Effects) {
        let now_ms = now_ms.max(self.now_ms);
        self.end_stall(now_ms);
        // A running node with a write in flight is stepped on every tick.
        if now_ms - self.now_ms > 2 * self.config.tick_ms {
            self.writes.exclude(now_ms - self.now_ms);
        }
        self.now_ms = now_ms;
        self.started_ms.get_or_insert(now_ms);
        let applying_since_ms = self.lending.excused_since_ms(now_ms);
        let elapsed_ms = self.clock.since_tick(now_ms);
        if elapsed_ms >= self.config.election_ms {
            self.leases.hold(now_ms + 2 * self.config.tick_ms);
            if self.leads()
                && !self.group.is_sole_voter()
                && !std::mem::replace(&mut self.as_leader.is_unconfirmed, true)
            {
                self.reads.push(Waiting::Leadership, u64::MAX);
            }
        }
        if elapsed_ms >= self.config.tick_ms {
            let applied_before = self.clock.tick(now_ms, self.state.applied_index());
            let has_applied = applied_before != self.state.applied_index();
            // Confirmed renewals that are delayed by this member's disk must be processed before any lease expires.
            if self.reads.waits_for_apply() && !has_applied {
                self.leases.hold(now_ms + 2 * self.config.tick_ms);
            }
            if self.mode == Mode::Running {
                self.fence_if_disputed(effects);
                // In an early election, the voters campaign in turn and not by their timers.
                self.group.defer_campaigns(self.failover.is_in_progress(now_ms) || self.is_blocked_by_stalls(|_| true));
                self.group.tick();
                self.greet_while_starting(effects);
                self.measure_links(effects);
            } else if self.mode == Mode::Superseded {
                self.warn_of_successor(effects);
            }
            // If the leader has failed, this sync should end before the election needs the disk.
            if self.writes.idle_ms(now_ms) > self.config.election_ms / 2 {
                self.record_commit(effects);
            }
            self.watch_disks();
            self.review_space();
            // A successor could renew no lease until it had finished the same long apply.
            if self.mode == Mode::Running && (has_applied || applying_since_ms.is_none()) {
                self.place_leader(effects);
            }
            self.check_freshness(has_applied, effects);
            self.refresh_progress();
            self.tend_learners(effects);
            self.release_held(effects);
            self.leases.expire_delayed(now_ms, &mut effects.replies);
        }
        // Requests that wait for a long apply do not time out during it.
        let expiry_ms = applying_since_ms.unwrap_or(now_ms);
        self.proposals.expire(expiry_ms, &mut effects.replies);
        let rejection = if self.leader() == 0 { Rejection::NoLeader } else { Rejection::Timeout };
        self.leases.expire_forwarded(now_ms, rejection, &mut effects.replies);
        self.reject_waiting(expiry_ms, Rejection::Timeout, effects);
    }

    /// Rejects the requests in the read queue whose deadline is at or before `now_ms`.
    pub(super) fn reject_waiting(&mut self, now_ms: u64, rejection: Rejection, effects: &mut Effects) {
        for waiting in self.reads.expire(now_ms) {
            self.reject(waiting, rejection, effects);
        }
    }

    fn reject(&mut self, waiting: Waiting, rejection: Rejection, effects: &mut Effects) {
        match waiting {
            Waiting::Read(ticket) | Waiting::Probe(ticket) | Waiting::LeaseTable(ticket, ..) => {
                reject_all([ticket], rejection, &mut effects.replies)
            }
            Waiting::Freshness(_) => {}
            Waiting::Leadership => self.as_leader.is_unconfirmed = false,
            Waiting::Lease(requester, _) => self.leases.reject(requester, rejection, &mut effects.replies),
        }
    }
}
