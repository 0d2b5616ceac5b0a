//! Decides which voter should lead.
//!
//! Voters rank by how many voters they reach, then by their health, their [`Duties`], their `--leader-priority` and
//! their expected commit latency. A sick member has no priority. The leader hands over only for a clear [`Reason`] that
//! lasts, and waits longer each time that leadership moves again soon after it has moved.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cetera_bugs::{Bug, is_injected};

use crate::conditions::{Condition, Conditions};
use crate::limits;
use crate::topology::{Duties, is_clearly_faster};

/// Why a leader hands over by itself. The text completes a log line.
#[derive(Copy, Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Reason {
    #[error("another member has a much faster disk")]
    Disk,
    #[error("another member reaches more voting members")]
    Reach,
    #[error("another member has the highest --leader-priority among the healthy ones")]
    Priority,
    #[error("another member is expected to commit in {successor_ms} ms instead of {own_ms} ms")]
    Latency { own_ms: u64, successor_ms: u64 },
    #[error("this member's heartbeats reach a quorum, but its log entries do not")]
    Stalled,
    #[error("another member has a backup or compaction flag that this one lacks")]
    Duty,
    #[error("this member is running out of disk space")]
    Space,
}

/// What the leader knows about a voter, or about itself.
#[derive(Copy, Clone, Debug, Default)]
pub(crate) struct Candidate {
    pub(crate) member: u64,
    /// The number of voters that it reaches, including itself. `None` for etcd.
    pub(crate) reach: Option<usize>,
    pub(crate) priority: i64,
    pub(crate) commit_ms: Option<u64>,
    /// The current sync latency.
    pub(crate) disk_ms: u64,
    pub(crate) conditions: Conditions,
    /// The duties that it is known to lack, although another voter has them.
    pub(crate) drops: Duties,
    /// False for etcd.
    pub(crate) has_known_duties: bool,
    /// Whether it keeps up with the log and would win an election quickly. Writes wait until it has won.
    pub(crate) is_ready: bool,
    /// Whether it is the leader, and will soon be unable to store the writes that the others have room for.
    pub(crate) lacks_space: bool,
}

impl Candidate {
    fn is_healthy(&self) -> bool {
        !self.conditions.any(|row| row.degrades)
    }

    pub(crate) fn is_hung(&self) -> bool {
        self.conditions.contains(Condition::DiskStalled)
    }

    fn standing(&self) -> impl Ord + use<> {
        (self.reach, self.is_healthy(), Reverse(self.drops), self.is_healthy().then_some(self.priority))
    }

    /// Returns a key by which the best leader is the greatest.
    pub(crate) fn rank(&self) -> impl Ord + use<> {
        (self.standing(), Reverse((self.commit_ms.unwrap_or(u64::MAX), self.disk_ms, self.member)))
    }

    /// Returns whether this member is clearly a better leader than `other`.
    pub(crate) fn outranks(&self, other: &Candidate) -> bool {
        self.standing() > other.standing() || self.standing() == other.standing() && self.gain(other, 0).is_some()
    }

    /// Compares the commit latencies, adding `handicap_ms` to this member's.
    fn gain(&self, leader: &Candidate, handicap_ms: u64) -> Option<Reason> {
        let (successor_ms, own_ms) = self.commit_ms.zip(leader.commit_ms)?;
        is_clearly_faster(successor_ms + handicap_ms, own_ms).then_some(Reason::Latency { own_ms, successor_ms })
    }
}

/// The settings of a leader's policy.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Rules {
    pub(crate) tick_ms: u64,
    pub(crate) election_ms: u64,
    pub(crate) yields_on_stall: bool,
}

/// Returns why `leader` should hand over to `other`, if it should.
fn reason(leader: &Candidate, other: &Candidate, is_pinned: bool, rules: Rules) -> Option<Reason> {
    let is_slow = rules.yields_on_stall
        && leader.conditions.contains(Condition::DiskSlow)
        && leader.disk_ms >= limits::SLOW_SYNC_MS;
    // A slow leader still commits at the speed of its followers, which is better than cutting a member off.
    let may_cut_off = other.reach.is_some() && other.reach < leader.reach && !leader.is_hung();
    if is_slow && !may_cut_off && other.disk_ms * limits::HANDOVER_FACTOR <= leader.disk_ms {
        Some(Reason::Disk)
    } else if leader.lacks_space && !may_cut_off && !other.conditions.is_unreliable() {
        Some(Reason::Space)
    } else if other.reach > leader.reach {
        (!other.conditions.is_unreliable()).then_some(Reason::Reach)
    } else if other.reach < leader.reach || is_pinned || !other.is_healthy() {
        None
    } else if other.has_known_duties && other.drops < leader.drops {
        Some(Reason::Duty)
    } else if other.drops > leader.drops && !leader.conditions.is_unreliable() {
        None
    } else if other.priority > leader.priority {
        (!is_injected(Bug::PriorityIgnored)).then_some(Reason::Priority)
    } else {
        other.gain(leader, 0).filter(|_| other.priority == leader.priority || !leader.is_healthy())
    }
}

/// An operator's choice of leader, which overrides duties, priorities and latencies until its situation worsens.
#[derive(Debug, Default)]
pub(crate) struct Pin {
    /// The voters that the leader has reached since it was chosen.
    pub(crate) reached: BTreeSet<u64>,
    /// The previous leader, if pings showed no link to it, as with etcd. Its Raft messages show that it still runs.
    pub(crate) unpinged_predecessor: Option<u64>,
    /// How much slower it then was than each of the others.
    handicaps_ms: BTreeMap<u64, u64>,
}

impl Pin {
    /// Returns whether the pin ends when `member` exits.
    pub(crate) fn depends_on(&self, member: u64) -> bool {
        self.reached.contains(&member) || self.unpinged_predecessor == Some(member)
    }

    /// Returns whether the pin still applies. `latest_ms` is the leader's commit latency by its latest samples, because
    /// the usual measurement may not yet show a change that preceded the choice.
    pub(crate) fn holds(
        &mut self,
        leader: &Candidate,
        reached: BTreeSet<u64>,
        latest_ms: Option<u64>,
        others: &[Candidate],
    ) -> bool {
        let has_lost_link = !self.reached.is_subset(&reached)
            || self.unpinged_predecessor.is_some_and(|member| others.iter().all(|other| other.member != member));
        self.reached = reached;
        !has_lost_link
            && others.iter().all(|other| {
                let Some((own_ms, other_ms)) = latest_ms.zip(other.commit_ms) else { return true };
                let handicap_ms = *self.handicaps_ms.entry(other.member).or_insert(own_ms.saturating_sub(other_ms));
                other.gain(leader, handicap_ms).is_none()
            })
    }
}

/// Counts the leaders that exited soon after they took over, so that one in a crash loop is preferred less and less
/// often.
#[derive(Debug, Default)]
pub(crate) struct BriefLeaders {
    count: u8,
    exited_ms: u64,
}

impl BriefLeaders {
    pub(crate) fn exited(&mut self, led_ms: u64, now_ms: u64) {
        let count = if led_ms < limits::TENURE_MS { self.streak(now_ms) + 1 } else { 0 };
        (self.count, self.exited_ms) = (count.min(limits::HANDOVER_STREAK_MAX), now_ms);
    }

    /// Records that this member hands over. If it is elected again soon, its successor has failed.
    pub(crate) fn handed_over(&mut self, streak: u8, now_ms: u64) {
        (self.count, self.exited_ms) = (streak.min(limits::HANDOVER_STREAK_MAX), now_ms);
    }

    /// Returns the streak of a leader that is elected now.
    pub(crate) fn streak(&self, now_ms: u64) -> u8 {
        if now_ms < self.exited_ms + ((2 * limits::TENURE_MS) << self.count) { self.count } else { 0 }
    }
}

/// A leader's placement state in one term.
#[derive(Debug, Default)]
pub(crate) struct Placement {
    pub(crate) term: u64,
    since_ms: u64,
    /// How many leader changes in quick succession made this member the leader.
    streak: u8,
    /// Whether a reason to hand over arose during its tenure.
    is_contested: bool,
    pub(crate) pin: Option<Pin>,
    /// For each voter, the time with a reason to hand over to it minus the time without one, within bounds.
    evidence_ms: BTreeMap<u64, u64>,
    /// The transfers that this leader has started, which must all have failed, and the time of the last.
    attempts: u32,
    attempted_ms: u64,
}

impl Placement {
    pub(crate) fn new(term: u64, streak: u8, now_ms: u64) -> Self {
        Self { term, since_ms: now_ms, streak: streak.min(limits::HANDOVER_STREAK_MAX), ..Self::default() }
    }

    /// Returns the voter to hand over to now. Call this on every tick.
    pub(crate) fn review(
        &mut self,
        leader: &Candidate,
        others: &[Candidate],
        rules: Rules,
        now_ms: u64,
    ) -> Option<(u64, Reason)> {
        let is_pinned = self.pin.is_some() && !is_injected(Bug::ChosenLeaderYields);
        let reasons: Vec<_> = others.iter().map(|it| (it, reason(leader, it, is_pinned, rules))).collect();
        let weigh = |(other, reason): &(&Candidate, Option<Reason>)| {
            let ms = self.evidence_ms.get(&other.member).copied().unwrap_or(0);
            let ms = if reason.is_some() { ms + rules.tick_ms } else { ms.saturating_sub(rules.tick_ms) };
            (other.member, ms.min(limits::HANDOVER_EVIDENCE_MS))
        };
        self.evidence_ms = reasons.iter().map(weigh).collect();
        let able = reasons.into_iter().filter_map(|(other, reason)| Some((other, reason.filter(|_| other.is_ready)?)));
        let (successor, reason) = able.max_by_key(|(other, _)| other.rank())?;
        let has_lasted = self.evidence_ms[&successor.member] >= limits::HANDOVER_EVIDENCE_MS;
        self.is_contested |= has_lasted && now_ms < self.tenure_end_ms();
        // Each failed transfer has held up writes for an election timeout.
        let retry_after = |first_ms: u64| self.attempted_ms + first_ms * ((1 << self.attempts.min(6)) - 1);
        let retry_ms = retry_after(limits::HANDOVER_RETRY_MS);
        let is_due = match reason {
            Reason::Disk => {
                let elections = if leader.is_hung() { limits::STALL_ELECTIONS } else { limits::HANDOVER_ELECTIONS };
                now_ms >= self.since_ms.max(self.attempted_ms) + elections * rules.election_ms
            }
            // Puts may be failing meanwhile.
            Reason::Space => {
                self.evidence_ms[&successor.member] >= rules.election_ms.min(limits::HANDOVER_EVIDENCE_MS)
                    && now_ms >= retry_after(2 * rules.election_ms)
            }
            Reason::Reach | Reason::Stalled => has_lasted && now_ms >= retry_ms,
            // The duty is not performed meanwhile, so a long streak must not postpone this.
            Reason::Duty => {
                has_lasted && now_ms >= retry_ms.max(self.tenure_end_ms().min(self.since_ms + 2 * limits::TENURE_MS))
            }
            Reason::Priority | Reason::Latency { .. } => has_lasted && now_ms >= retry_ms.max(self.tenure_end_ms()),
        };
        is_due.then_some((successor.member, reason))
    }

    /// Records the start of an automatic transfer, and returns the successor's streak.
    pub(crate) fn attempt(&mut self, now_ms: u64) -> u8 {
        (self.attempts, self.attempted_ms) = (self.attempts.saturating_add(1), now_ms);
        if self.is_contested || now_ms < self.tenure_end_ms() { self.streak + 1 } else { 1 }
    }

    /// Returns when this leader may first hand over without being impaired.
    fn tenure_end_ms(&self) -> u64 {
        self.since_ms + if self.streak == 0 { 0 } else { limits::TENURE_MS << self.streak.saturating_sub(2) }
    }
}
