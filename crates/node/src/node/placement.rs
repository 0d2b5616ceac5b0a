//! Connects the loop to [`crate::placement`]: describes the voters, and hands over to a better leader.
//!
//! A leader names its successor, and never merely steps down: when all members are impaired, an election only adds an
//! outage. It marks the `MsgTimeoutNow` of an automatic transfer with one byte, the successor's streak. An unmarked
//! transfer is an operator's choice. etcd also leaves the transfer before a shutdown unmarked, so a
//! choice ends when the previous leader stops.

use std::sync::Arc;

use cetera_proto::ceterapb::DiskStatus;
use cetera_proto::raftpb;

use super::Node;
use crate::conditions::Conditions;
use crate::event::Effects;
use crate::limits;
use crate::placement::{Candidate, Pin, Placement, Reason, Rules};
use crate::published::MemberProgress;
use crate::topology::{Duties, Topology, quorum_latency};

impl Node {
    /// Transfers leadership if another voter should lead. Called on every tick.
    pub(super) fn place_leader(&mut self, effects: &mut Effects) {
        self.as_leader.chosen.take_if(|to| self.group.transferring_to() != Some(*to));
        if !self.leads() || self.group.is_sole_voter() {
            self.as_leader.drops = Duties::default();
            return self.name_successors(&[]);
        }
        let (own, now_ms) = (self.config.member_id, self.now_ms);
        if self.as_leader.placement.term != self.group.term() {
            let streak = self.as_leader.predecessors.streak(now_ms);
            self.as_leader.placement = Placement::new(self.group.term(), streak, self.leader_since_ms);
        }
        self.as_leader.drops = self.topology(|_| true).dropped_by(own);
        let topology = self.topology(|voter| self.links.answers(voter));
        let mut voters = self.progress();
        voters.retain(|it| it.is_active && !it.is_learner);
        let able = voters.iter().filter(|it| !self.health.is_known_fenced(it.member));
        let others: Vec<_> = able.map(|voter| self.successor_candidate(voter, &voters, &topology)).collect();
        let leader = self.candidate(own, self.disks.own(), &topology);
        self.name_successors(&others);
        let is_active = |member| voters.iter().any(|voter| voter.member == member);
        if self.is_blocked_by_stalls(|member| is_active(member) || self.may_yet_respond(member)) {
            return self.abdicate(&others, &voters, effects);
        }
        let latest_ms = topology.commit_ms_with(own, |voter| self.links.latest_round_trip_ms(voter));
        let placement = &mut self.as_leader.placement;
        placement.pin.take_if(|pin| !pin.holds(&leader, topology.reached_by(own).collect(), latest_ms, &others));
        let (tick_ms, election_ms) = (self.config.tick_ms, self.config.election_ms);
        let rules = Rules { tick_ms, election_ms, yields_on_stall: self.config.yields_on_stall };
        if let Some((to, reason)) = placement.review(&leader, &others, rules, now_ms)
            && self.group.transferring_to().is_none()
        {
            self.begin_transfer(None, to, effects);
            self.note_handover(to, reason, effects);
        }
    }

    /// Returns whether `member` answers pings, and has not had time to respond to this new leader.
    fn may_yet_respond(&self, member: u64) -> bool {
        let round_trip_ms = u64::from(self.links.to(member).round_trip_ms.unwrap_or(0));
        self.links.answers(member) && self.now_ms < self.leader_since_ms + round_trip_ms + self.config.election_ms
    }

    /// Gives up the entries that cannot reach a quorum, if another voter reaches one. The most up-to-date voter has the
    /// best chance to be elected.
    fn abdicate(&mut self, others: &[Candidate], voters: &[MemberProgress], effects: &mut Effects) {
        let half = self.state.conf_state().voters.len() / 2;
        let matched = |member| voters.iter().find(|voter| voter.member == member).map(|voter| voter.matched);
        let able = others.iter().filter(|other| other.reach > Some(half) && !other.is_hung());
        if let Some(successor) = able.max_by_key(|other| (matched(other.member), other.rank())) {
            self.group.abdicate(successor.member);
            self.note_handover(successor.member, Reason::Stalled, effects);
        }
    }

    fn note_handover(&mut self, to: u64, reason: Reason, effects: &mut Effects) {
        let streak = self.as_leader.placement.attempt(self.now_ms);
        (self.as_leader.transfer_streak, self.as_leader.chosen) = (streak, None);
        self.as_leader.predecessors.handed_over(streak, self.now_ms);
        (effects.tally.handover, effects.tally.handover_reason) = (Some(to), Some(reason));
    }

    /// Returns the mark of a `MsgTimeoutNow` for the member `to`.
    pub(super) fn transfer_mark(&self, to: u64) -> Option<u8> {
        (self.as_leader.chosen != Some(to)).then_some(self.as_leader.transfer_streak)
    }

    /// Begins the term for which this member campaigns at the leader's `request`.
    pub(super) fn accept_leadership(&mut self, request: &raftpb::Message) {
        let streak = request.context.first().copied();
        self.as_leader.placement = Placement::new(self.group.term(), streak.unwrap_or(0), self.now_ms);
        if streak.is_none() {
            let mut pin = Pin::default();
            // Just after this member's restart, the leader's last pong still says that their link is down.
            let topology = self.topology(|voter| self.links.answers(voter));
            if topology.reached_by(self.config.member_id).any(|voter| voter == request.from) {
                pin.reached.insert(request.from);
            } else {
                pin.unpinged_predecessor = Some(request.from);
            }
            self.as_leader.placement.pin = Some(pin);
        }
    }

    /// Records that an operator has chosen the member that already leads.
    pub(super) fn pin_leadership(&mut self) {
        self.as_leader.placement = Placement::new(self.group.term(), 0, self.leader_since_ms);
        self.as_leader.placement.pin = Some(Pin::default());
    }

    fn name_successors(&mut self, others: &[Candidate]) {
        let best = others.iter().filter(|it| !others.iter().any(|other| other.outranks(it)));
        let successors: Vec<u64> = best.map(|candidate| candidate.member).collect();
        if *self.as_leader.successors != successors {
            self.as_leader.successors = Arc::new(successors);
            self.dirty = true;
        }
    }

    fn candidate(&self, member: u64, disk: DiskStatus, topology: &Topology) -> Candidate {
        let (pong, disk_ms) = (topology.of(member), u64::from(disk.latency_ms));
        Candidate {
            member,
            reach: pong.map(|_| topology.reached_by(member).count()),
            priority: pong.map_or(0, |pong| pong.priority),
            commit_ms: topology.commit_ms(member),
            disk_ms,
            // A stalled disk makes a poor leader even if no other is faster. Fenced voters are not candidates.
            conditions: Conditions::of_peer(disk, false, Some(0), self.config.election_ms),
            drops: topology.dropped_by(member),
            has_known_duties: pong.is_some(),
            is_ready: false,
            lacks_space: member == self.config.member_id && self.space.is_running_out() && self.others_have_room(),
        }
    }

    /// Describes one of the other active `voters`.
    fn successor_candidate(&self, voter: &MemberProgress, voters: &[MemberProgress], topology: &Topology) -> Candidate {
        let (member, disk, own_ms) = (voter.member, self.disk_of(voter), u64::from(self.disks.own().latency_ms));
        let electors = voters.iter().filter(|it| !topology.is_broken(member, it.member));
        let syncs_ms = electors.map(|it| self.disk_of(it).latency_ms.into()).chain([own_ms]).collect();
        let is_quick = quorum_latency(syncs_ms, topology.0.len()).is_some_and(|quorum_ms| {
            let votes_ms = quorum_ms.max(disk.latency_ms.into());
            votes_ms * limits::HANDOVER_FACTOR <= own_ms || votes_ms <= self.config.election_ms * 3 / 4
        });
        let in_transit = u64::from(self.links.to(member).round_trip_ms.unwrap_or(0)).div_ceil(self.config.tick_ms);
        let keeps_up = voter.matched >= self.clock.applied_before(1 + in_transit as usize);
        Candidate {
            disk_ms: disk.latency_ms.max(disk.slow_ms).into(),
            is_ready: is_quick && keeps_up && !self.links.is_stalled(self.config.member_id, member),
            ..self.candidate(member, disk, topology)
        }
    }

    fn disk_of(&self, voter: &MemberProgress) -> DiskStatus {
        // etcd reports nothing, but its acknowledgements may be ahead of this disk.
        let estimate = || match voter.matched > self.group.durable_index() {
            true => u32::try_from(self.writes.age_after(voter.matched, self.now_ms)).unwrap_or(u32::MAX),
            false => self.disks.own().latency_ms,
        };
        self.disks.of(voter.member).unwrap_or_else(|| DiskStatus { latency_ms: estimate(), ..DiskStatus::default() })
    }
}
