//! Schedules an early election after the leader's process has exited.
//!
//! The election timeout exists to detect partitions, so there is no need to wait for it here. The surviving voters
//! campaign in turn, a little more than two round trips apart and with random jitter.

use cetera_proto::raftpb;
use cetera_rng::Rng;

use crate::limits;

/// The schedule of an early election.
#[derive(Debug)]
pub(crate) struct Failover {
    election: Option<Election>,
    /// The last pre-vote request that arrived before this member noticed the leader's exit, and its time.
    pub(crate) early_request: Option<(u64, raftpb::Message)>,
    rng: Rng,
}

#[derive(Copy, Clone, Debug)]
struct Election {
    at_ms: u64,
    /// Time allowed for the next round. It doubles after each failed round, because disks may be slow.
    round_ms: u64,
    /// The time between two voters' turns.
    step_ms: u64,
    /// When to give up and fall back to the election timeout, because more than the leader must have failed.
    until_ms: u64,
}

impl Failover {
    pub(crate) fn new(seed: u64) -> Self {
        Self { election: None, early_request: None, rng: Rng::new(seed) }
    }

    /// `round_trip_ms` is the round trip to a quorum. An election takes two, and they vary.
    pub(crate) fn begin(&mut self, now_ms: u64, election_ms: u64, round_trip_ms: u64) {
        let round_ms = limits::FAILOVER_ROUND_MS + round_trip_ms * 5 / 2;
        // Two voters notice the exit up to three trips apart, and the first one's request takes a fourth. Another half
        // allows for variation, because the jitter can use up the fixed step.
        let step_ms = limits::FAILOVER_STEP_MS + round_trip_ms * 9 / 4;
        let until_ms = now_ms + election_ms.max(3 * round_ms);
        self.election = Some(Election { at_ms: 0, round_ms, step_ms, until_ms });
    }

    pub(crate) fn end(&mut self) {
        self.election = None;
    }

    /// Returns whether an early election is in progress and has not timed out.
    pub(crate) fn is_in_progress(&self, now_ms: u64) -> bool {
        self.election.is_some_and(|election| now_ms < election.until_ms)
    }

    /// Returns whether an early election was started and has not been ended.
    pub(crate) fn is_started(&self) -> bool {
        self.election.is_some()
    }

    /// Returns when this member will campaign, unless a leader emerges first.
    pub(crate) fn campaign_at_ms(&self) -> Option<u64> {
        self.election.map(|election| election.at_ms)
    }

    /// Returns the time allowed for the campaign that this member just started, and doubles it for the next one.
    pub(crate) fn next_round_ms(&mut self) -> u64 {
        let Some(election) = &mut self.election else { return limits::FAILOVER_ROUND_MS };
        let round_ms = election.round_ms;
        election.round_ms *= 2;
        round_ms
    }

    /// Returns the time allowed for another member's campaign, which is the same as for this member's.
    pub(crate) fn round_ms(&self) -> Option<u64> {
        self.election.map(|election| election.round_ms)
    }

    /// Schedules a campaign at least `after_ms` from now, after `earlier_voters` voters have had their turn.
    pub(crate) fn schedule_campaign(&mut self, after_ms: u64, earlier_voters: u64, now_ms: u64) {
        let Some(election) = &mut self.election else { return };
        let random = self.rng.within(1, limits::FAILOVER_STEP_MS);
        // Widen the spacing with each round. Members that campaign within one network delay of each other split the
        // vote.
        let spread = earlier_voters * (election.step_ms + after_ms) + random;
        election.at_ms = election.at_ms.max(now_ms + after_ms + spread);
    }
}
