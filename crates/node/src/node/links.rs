//! Connects the loop to [`crate::links`]: exchanges pings, and adapts the election timer to the measured links.

use cetera_proto::ceterapb::{Ping, Pong, peer_message::Body};

use super::Node;
use crate::event::{Effects, Implementation};
use crate::limits;
use crate::topology::Topology;

impl Node {
    /// Pings the other members if that is due. Called on every tick.
    pub(super) fn measure_links(&mut self, effects: &mut Effects) {
        let (own, now_ms) = (self.config.member_id, self.now_ms);
        if self.links.begin_round(self.writes.latency_ms(now_ms), now_ms) {
            let members = self.state.members();
            self.links.retain(|id| members.iter().any(|member| member.id == id));
            let is_voter = members.iter().any(|member| member.id == own && !member.is_learner);
            for to in members.iter().filter(|it| it.id != own && (is_voter || !it.is_learner)).map(|it| it.id) {
                if self.implementation(to) != Some(Implementation::Etcd) {
                    let bulk = self.links.ping(own, to);
                    self.send(to, Body::Ping(Ping { sent_ms: now_ms }), effects);
                    self.send(to, Body::BulkPing(bulk), effects);
                }
            }
        }
        // The timer also waits for a candidate that has this member's vote, and for a successor.
        let awaited =
            [self.group.leader(), self.group.hard_state().vote].into_iter().chain(self.group.transferring_to());
        let awaited_ms = awaited.filter_map(|member| self.links.to(member).round_trip_ms).max().unwrap_or(0);
        let wanted_ms = limits::ELECTION_ROUND_TRIPS * self.election_round_trip_ms().max(awaited_ms.into());
        let election_ms = wanted_ms.min(limits::ELECTION_STRETCH_MAX * self.config.election_ms);
        self.group.stretch_election((election_ms / self.config.tick_ms) as usize);
    }

    /// Handles a ping or a pong, and returns whether `body` is one.
    pub(super) fn on_link_message(&mut self, from: u64, body: Option<&Body>, effects: &mut Effects) -> bool {
        match body {
            Some(Body::Ping(ping)) => {
                self.links.pinged(from, self.now_ms);
                self.send(from, Body::Pong(Pong { sent_ms: ping.sent_ms, ..self.describe_to(from) }), effects);
            }
            Some(Body::Pong(pong)) => self.links.ponged(from, pong.clone(), self.now_ms),
            Some(Body::BulkPing(ping)) => self.links.received_bulk(from, !ping.padding.is_empty()),
            _ => return false,
        }
        true
    }

    fn describe_to(&self, receiver: u64) -> Pong {
        let members = self.state.members();
        let listed =
            members.iter().filter(|it| it.id != self.config.member_id && (!it.is_learner || it.id == receiver));
        let (priority, is_sick) = (self.config.leader_priority, self.disks.is_slow() || self.disks.is_full);
        Pong {
            sent_ms: 0,
            priority: if is_sick { priority.min(0) } else { priority },
            election_ms: self.config.election_ms,
            has_backup: Some(self.config.duties.backup),
            has_compaction: Some(self.config.duties.compaction),
            sync_ms: self.links.sync_ms(),
            links: listed.map(|member| self.links.to(member.id)).collect(),
        }
    }

    /// Returns this member's view of the voters. It omits the descriptions of those that `is_trusted` rejects.
    pub(super) fn topology(&self, is_trusted: impl Fn(u64) -> bool) -> Topology {
        let describe = |voter| match voter == self.config.member_id {
            true => Some(self.describe_to(voter)),
            false => self.links.last_pong(voter).filter(|_| is_trusted(voter)).cloned(),
        };
        Topology(self.state.conf_state().voters.into_iter().map(|voter| (voter, describe(voter))).collect())
    }

    /// Returns the round trip to the nearest quorum that could elect this member, without a leader that may have
    /// failed.
    pub(super) fn election_round_trip_ms(&self) -> u64 {
        let voters = self.state.conf_state().voters;
        let others = voters.iter().filter(|voter| **voter != self.group.leader() && self.links.answers(**voter));
        let mut round_trips: Vec<_> = others.filter_map(|voter| self.links.to(*voter).round_trip_ms).collect();
        round_trips.sort_unstable();
        round_trips.into_iter().take(voters.len() / 2).next_back().unwrap_or(0).into()
    }

    /// Returns whether the voters that `is_running` accepts form a quorum only by way of stalled links.
    pub(super) fn is_blocked_by_stalls(&self, is_running: impl Fn(u64) -> bool) -> bool {
        let (own, voters) = (self.config.member_id, self.state.conf_state().voters);
        let running = voters.iter().filter(|voter| **voter == own || is_running(**voter));
        let (stalled, working): (Vec<u64>, Vec<u64>) = running.partition(|voter| self.links.is_stalled(own, **voter));
        !stalled.is_empty() && working.len() <= voters.len() / 2
    }
}
