//! Recognizes the learners that joined by themselves, and decides when the leader promotes or removes them.
//!
//! The member list has etcd's format, so a learner's [ID](cetera_rng::member_id) shows how it joined.

use std::collections::BTreeMap;

use cetera_bugs::{Bug, is_injected};
use cetera_rng::member_id::{is_automatic, is_replica_id};
use cetera_state::member::Member;

use super::action::Action;
use super::pending::{claimed_urls, is_pending};
use super::report::overlap;
use crate::published::MemberProgress;

/// A learner is promoted after keeping up for this many election timeouts.
const PROMOTION_ROUNDS: u32 = 3;
/// A learner is removed after this many election timeouts without contact. If it returns, it joins again.
const ABANDONED_ROUNDS: u32 = 60;
/// A member is falling behind if its lag has grown over this many election timeouts, although it received entries.
const TREND_ROUNDS: u32 = 20;

/// Returns whether `member` is a read replica. One on which a new cluster was forced is a voter.
pub fn is_replica(member: &Member) -> bool {
    member.is_learner && is_replica_id(member.id)
}

/// The leader's record of the other members in its term. It takes one sample, or round, per election timeout.
#[derive(Debug, Default)]
pub(super) struct Attendance {
    term: u64,
    due_ms: u64,
    /// The commit index at the last round, or at the start of the term.
    committed: u64,
    members: BTreeMap<u64, Streak>,
    /// The applicant for which this leader has claimed each learner. See [`Action::Claim`].
    claims: BTreeMap<u64, u64>,
    /// Injected bug: the learners that this leader added.
    added: Vec<u64>,
}

/// Consecutive rounds.
#[derive(Copy, Clone, Debug, Default)]
struct Streak {
    silent: u32,
    current: u32,
    /// Whether the leader has released entries that the member needed, since it was last current or silent.
    is_outpaced: bool,
    /// Set while the member is catching up from the log.
    pursuit: Option<Pursuit>,
}

#[derive(Copy, Clone, Debug)]
struct Pursuit {
    /// The member's last index and its lag, `rounds` ago.
    matched: u64,
    lag: u64,
    rounds: u32,
    is_losing: bool,
}

impl Pursuit {
    fn after(last: Option<Pursuit>, matched: u64, committed: u64) -> Pursuit {
        let lag = committed.saturating_sub(matched);
        match last {
            Some(last) if last.rounds < TREND_ROUNDS => {
                Pursuit { rounds: last.rounds + 1, is_losing: last.is_losing && lag >= last.lag / 2, ..last }
            }
            _ => {
                // A steady lag varies by up to a round's entries.
                let margin = |last: Pursuit| (matched - last.matched) / u64::from(TREND_ROUNDS);
                let is_losing = last.is_some_and(|last| matched > last.matched && lag > last.lag + margin(last));
                Pursuit { matched, lag, rounds: 1, is_losing }
            }
        }
    }
}

impl Attendance {
    pub(super) fn enter(&mut self, term: u64, committed: u64) {
        if self.term != term {
            *self = Attendance { term, committed, ..Attendance::default() };
        }
    }

    /// Returns whether a round is due, and if so schedules the next.
    pub(super) fn take_due(&mut self, now_ms: u64, interval_ms: u64) -> bool {
        let is_due = now_ms >= self.due_ms;
        if is_due {
            self.due_ms = now_ms + interval_ms;
        }
        is_due
    }

    pub(super) fn proposed(&mut self, action: &Action) {
        match action {
            Action::Add(learner) if is_injected(Bug::LearnerForgotten) => self.added.push(learner.id),
            Action::Claim { learner, applicant, .. } => _ = self.claims.insert(*learner, *applicant),
            _ => {}
        }
    }

    pub(super) fn claimant(&self, learner: u64) -> Option<u64> {
        self.claims.get(&learner).copied()
    }

    pub(super) fn sample(&mut self, progress: &[MemberProgress], committed: u64, is_fenced: impl Fn(u64) -> bool) {
        let next = |it: &MemberProgress| {
            let last = self.streak(it.member);
            let count = |rounds: u32, continues: bool| if continues { rounds.saturating_add(1) } else { 0 };
            let is_current = self.keeps_up(it) && !is_fenced(it.member);
            let (silent, current) = (count(last.silent, !it.is_active), count(last.current, is_current));
            let is_behind = it.is_active && !is_current;
            let pursuit = (is_behind && !it.in_snapshot && !self.keeps_up(it))
                .then(|| Pursuit::after(last.pursuit, it.matched, committed));
            (it.member, Streak { silent, current, is_outpaced: last.is_outpaced && is_behind, pursuit })
        };
        self.members = progress.iter().map(next).collect();
        self.claims.retain(|learner, _| self.members.contains_key(learner));
        self.committed = committed;
    }

    fn keeps_up(&self, progress: &MemberProgress) -> bool {
        progress.is_active && !progress.in_snapshot && progress.matched >= self.committed.max(1)
    }

    pub(super) fn is_current(&self, progress: &MemberProgress) -> bool {
        self.keeps_up(progress) || progress.is_active && self.streak(progress.member).current > 0
    }

    pub(super) fn outpace(&mut self, member: u64) {
        self.members.entry(member).or_default().is_outpaced = true;
    }

    pub(super) fn is_outpaced(&self, member: u64) -> bool {
        let streak = self.streak(member);
        streak.is_outpaced || streak.pursuit.is_some_and(|it| it.is_losing)
    }

    pub(super) fn silent_rounds(&self, member: u64) -> u32 {
        self.streak(member).silent
    }

    fn streak(&self, member: u64) -> Streak {
        self.members.get(&member).copied().unwrap_or_default()
    }

    /// Returns the change that is due after a round. If `keeps_urls` is set, a peer URL could not be admitted again, so
    /// the last learner that holds it stays.
    pub(super) fn next_action(
        &self,
        members: &[Member],
        keeps_urls: bool,
        is_fit: impl Fn(u64) -> bool,
    ) -> Option<Action> {
        let is_ours = |id| !is_injected(Bug::LearnerForgotten) || self.added.contains(&id);
        let learners = members.iter().filter(|it| it.is_learner && is_ours(it.id));
        learners.filter(|it| is_automatic(it.id) || is_pending(it)).find_map(|learner| {
            let Streak { silent, current, .. } = self.streak(learner.id);
            let shares_url = |it: &Member| it.id != learner.id && overlap(&claimed_urls(it), &claimed_urls(learner));
            // The successor of an operator's learner would return as a voter.
            let may_return = !keeps_urls && is_automatic(learner.id);
            if current >= PROMOTION_ROUNDS && !is_replica(learner) && is_fit(learner.id) {
                Some(Action::Promote(learner.id))
            } else if silent >= ABANDONED_ROUNDS && (may_return || members.iter().any(shares_url)) {
                Some(Action::Remove(learner.id))
            } else {
                None
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_outpaced_while_it_receives_fewer_entries_than_are_committed() {
        let (mut attendance, mut matched, mut committed) = (Attendance::default(), 1, 1_000_000);
        let mut is_outpaced = |received_per_round: u64| {
            for _ in 0..=2 * TREND_ROUNDS {
                (matched, committed) = (matched + received_per_round, committed + 100);
                let member =
                    MemberProgress { member: 2, matched, is_active: true, is_learner: true, in_snapshot: false };
                attendance.sample(&[member], committed, |_| false);
            }
            attendance.is_outpaced(2)
        };
        assert_eq!([0, 150, 50, 150].map(&mut is_outpaced), [false, false, true, false]);
    }
}
