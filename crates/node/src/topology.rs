//! Combines the voters' measurements of their links into one view of the cluster.

use std::cmp::{Ordering, Reverse};
use std::collections::BTreeMap;

use cetera_proto::ceterapb::{Link, Pong, link::State};

use crate::limits;

/// The work that only a leader does, and only if it has the flags. The order makes backups count for more.
#[derive(Copy, Clone, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub struct Duties {
    /// `--backup-url`.
    pub backup: bool,
    /// `--auto-compaction-retention`.
    pub compaction: bool,
}

/// The voters, each with its own description if one is available.
#[derive(Debug)]
pub(crate) struct Topology(pub(crate) BTreeMap<u64, Option<Pong>>);

/// Returns whether a latency of `one_ms` is enough of an improvement on `other_ms` to justify a leader change.
pub(crate) fn is_clearly_faster(one_ms: u64, other_ms: u64) -> bool {
    one_ms + (one_ms / limits::LATENCY_GAIN_SHARE).max(limits::LATENCY_GAIN_MS_MIN) <= other_ms
}

/// Returns the latency of the slowest member of the fastest quorum, or `None` if too few voters have one.
pub(crate) fn quorum_latency(mut latencies: Vec<u64>, voters: usize) -> Option<u64> {
    latencies.sort_unstable();
    latencies.get(voters / 2).copied()
}

impl Topology {
    pub(crate) fn of(&self, voter: u64) -> Option<&Pong> {
        self.0.get(&voter)?.as_ref()
    }

    /// Returns the duties that `voter` is known to lack, and another is known to have.
    pub(crate) fn dropped_by(&self, voter: u64) -> Duties {
        let lacks = |has: fn(&Pong) -> Option<bool>| {
            self.of(voter).and_then(has) == Some(false) && self.0.values().flatten().any(|it| has(it) == Some(true))
        };
        Duties { backup: lacks(|pong| pong.has_backup), compaction: lacks(|pong| pong.has_compaction) }
    }

    /// Returns the views that both ends have of a link.
    fn views(&self, one: u64, other: u64) -> impl Iterator<Item = &Link> {
        let view = |from, to| self.of(from)?.links.iter().find(|link| link.member == to);
        view(one, other).into_iter().chain(view(other, one))
    }

    /// Returns whether either end has found the link to be down or stalled.
    pub(crate) fn is_broken(&self, one: u64, other: u64) -> bool {
        self.views(one, other).any(|link| matches!(link.state(), State::Down | State::Stalled))
    }

    /// Returns the voters that `member` is known to reach, including itself.
    pub(crate) fn reached_by(&self, member: u64) -> impl Iterator<Item = u64> {
        let is_up = move |voter| self.views(member, voter).any(|link| link.state() == State::Up);
        self.0.keys().copied().filter(move |&voter| voter == member || is_up(voter) && !self.is_broken(member, voter))
    }

    fn round_trip_ms(&self, one: u64, other: u64) -> Option<u32> {
        self.views(one, other).filter_map(|link| link.round_trip_ms).min()
    }

    /// Returns the commit latency that `leader` would have, or `None` if it lacks a quorum or a measurement.
    pub(crate) fn commit_ms(&self, leader: u64) -> Option<u64> {
        self.commit_ms_with(leader, |voter| self.round_trip_ms(leader, voter))
    }

    pub(crate) fn commit_ms_with(&self, leader: u64, round_trip_ms: impl Fn(u64) -> Option<u32>) -> Option<u64> {
        self.latency_over(leader, self.reached_by(leader), round_trip_ms)
    }

    fn latency_over(
        &self,
        leader: u64,
        voters: impl Iterator<Item = u64>,
        round_trip_ms: impl Fn(u64) -> Option<u32>,
    ) -> Option<u64> {
        let latency_ms = |voter| {
            let network_ms = if voter == leader { 0 } else { round_trip_ms(voter)? };
            Some(u64::from(network_ms) + self.of(voter).map_or(0, |pong| pong.sync_ms.into()))
        };
        quorum_latency(voters.map(latency_ms).collect::<Option<_>>()?, self.0.len())
    }

    /// Returns whether `one` campaigns before `other` after the leader has exited. The order assumes that the leader
    /// will return. A longer election timeout is how etcd's operators keep a member from leading.
    pub(crate) fn campaigns_before(&self, one: u64, other: u64) -> bool {
        let preference =
            |voter| self.of(voter).map(|pong| (self.dropped_by(voter), Reverse(pong.priority), pong.election_ms));
        let commit_ms =
            |leader| self.latency_over(leader, self.0.keys().copied(), |voter| self.round_trip_ms(leader, voter));
        let by_preference = preference(one).zip(preference(other)).map_or(Ordering::Equal, |(one, it)| one.cmp(&it));
        let by_latency = match commit_ms(one).zip(commit_ms(other)) {
            Some((one_ms, other_ms)) if is_clearly_faster(one_ms, other_ms) => Ordering::Less,
            Some((one_ms, other_ms)) if is_clearly_faster(other_ms, one_ms) => Ordering::Greater,
            _ => Ordering::Equal,
        };
        by_preference.then(by_latency).then(one.cmp(&other)).is_lt()
    }
}
