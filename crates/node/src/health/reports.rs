//! Records this member's state hashes and compares them with those that other members report.
//!
//! Members report hashes at indexes that they are likely to have in common: the last few multiples of several powers of
//! two, plus the current applied index, which matches when the cluster is idle.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cetera_bugs::{Bug, is_injected};
use cetera_proto::ceterapb::{StateAt, StateReport};
use cetera_state::State;

use super::verified::Confirmation;
use crate::limits;
use crate::migration::Agreement;

#[derive(Debug, Default)]
pub(super) struct Reports {
    /// This member's hashes for each sampling interval, oldest first.
    own: [VecDeque<Sample>; limits::REPORT_DISTANCES.len()],
    /// This member's state at its last report. Other members may still be at that index.
    resting: Option<Sample>,
    others: BTreeMap<u64, StateReport>,
    /// The members that report being fenced.
    fenced: BTreeSet<u64>,
    /// Whether a report has arrived since the last comparison.
    has_new_report: bool,
    reported_ms: u64,
    /// The term of the last applied entry.
    applied_term: u64,
}

/// This member's hashes at one index, and its revision there.
#[derive(Copy, Clone, Debug)]
struct Sample {
    at: StateAt,
    revision: i64,
}

/// The result of a comparison, from best to worst.
#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Verdict {
    /// No difference is visible, which includes having no index in common.
    Equal,
    /// States differ, and no majority agrees.
    Undecided {
        /// Whether all voters have reported.
        all_reported: bool,
        index: u64,
    },
    /// A majority of voters agrees on a state that differs from this member's.
    Faulty,
}

impl Reports {
    /// Records the state hash if the applied index is a sampling point.
    pub(super) fn note(&mut self, state: &State) {
        let index = state.applied_index();
        if std::mem::replace(&mut self.applied_term, state.applied_term()) != state.applied_term() {
            self.forget_from(index);
        }
        if !index.is_multiple_of(limits::REPORT_DISTANCES[0]) {
            return;
        }
        let now = state_now(state);
        for (own, distance) in self.own.iter_mut().zip(limits::REPORT_DISTANCES) {
            if index.is_multiple_of(distance) {
                if own.len() >= limits::REPORT_HASHES_KEPT {
                    own.pop_front();
                }
                own.push_back(now);
            }
        }
    }

    /// Discards the reports that reach `index`, where a new term begins. If this member was rolled back to an old copy, its log
    /// forks there, and earlier reports describe the other fork. Members of the same history soon report again.
    fn forget_from(&mut self, index: u64) {
        for report in self.others.values_mut().filter(|it| it.states.iter().any(|state| state.index >= index)) {
            report.states.clear();
        }
    }

    pub(super) fn is_due(&self, now_ms: u64) -> bool {
        now_ms >= self.reported_ms + limits::REPORT_EVERY_MS
    }

    /// Makes the next report due immediately.
    pub(super) fn expedite(&mut self) {
        self.reported_ms = 0;
    }

    /// Delays the next report by a full interval.
    pub(super) fn postpone(&mut self, now_ms: u64) {
        self.reported_ms = now_ms;
    }

    /// Returns the recent and current hashes for a report.
    pub(super) fn take(&mut self, state: &State, now_ms: u64) -> Vec<StateAt> {
        self.reported_ms = now_ms;
        let now = state_now(state);
        self.resting = Some(now);
        let newest = self.own.iter().flat_map(|own| own.iter().rev().take(limits::REPORT_HASHES_SENT));
        newest.chain([&now]).map(|sample| sample.at).collect()
    }

    pub(super) fn record_report(&mut self, member: u64, report: StateReport) {
        if report.fenced {
            self.fenced.insert(member);
        } else {
            self.fenced.remove(&member);
        }
        self.others.insert(member, report);
        self.has_new_report = true;
    }

    pub(super) fn take_has_new_report(&mut self) -> bool {
        std::mem::take(&mut self.has_new_report)
    }

    pub(super) fn fenced(&self) -> &BTreeSet<u64> {
        &self.fenced
    }

    /// Returns the members that have reported and are not fenced.
    pub(super) fn healthy(&self) -> impl Iterator<Item = u64> {
        self.others.keys().copied().filter(|member| !self.fenced.contains(member))
    }

    /// Returns the members whose latest report says that they are fenced, once per report.
    pub(super) fn take_repair_requests(&mut self) -> Vec<u64> {
        let needs_repair = |(member, it): (&u64, &mut StateReport)| std::mem::take(&mut it.fenced).then_some(*member);
        self.others.iter_mut().filter_map(needs_repair).collect()
    }

    pub(super) fn retain(&mut self, is_member: impl Fn(u64) -> bool) {
        self.others.retain(|member, _| is_member(*member));
    }

    pub(super) fn compaction_of(&self, member: u64, through: u64) -> i64 {
        let states = self.others.get(&member).into_iter().flat_map(|report| &report.states);
        states.filter(|it| it.index <= through).map(|it| it.compacted).max().unwrap_or(-1)
    }

    /// Returns the most recent proof that `member` has the same state as this member.
    pub(super) fn confirmation(&self, member: u64) -> Option<Confirmation> {
        let theirs = &self.others.get(&member)?.states;
        let equal = self.own_states().filter(|own| theirs.iter().any(|it| is_equal(own, it)));
        let newest = equal.max_by_key(|own| own.index)?;
        let is_current = [self.resting.as_ref().map(|sample| &sample.at), theirs.last()]
            .into_iter()
            .flatten()
            .any(|it| it.index == newest.index);
        Some(Confirmation { index: newest.index, is_current })
    }

    pub(super) fn has_reported(&self, member: u64) -> bool {
        self.others.contains_key(&member)
    }

    /// Compares with `member` at the highest index where the result is conclusive.
    pub(super) fn agreement(&self, member: u64) -> Option<Agreement> {
        let theirs = &self.others.get(&member)?.states;
        let pairs = self.samples().flat_map(|own| theirs.iter().map(move |it| (own, it)));
        let conclusive = pairs.filter(|(Sample { at, .. }, it)| {
            at.index == it.index && (at.finished == it.finished || at.outline != it.outline)
        });
        let (Sample { at, revision }, it) = conclusive.max_by_key(|(own, _)| own.at.index)?;
        Some(match is_equal(at, it) {
            true => Agreement::Agrees(*revision),
            false => Agreement::Differs(format!("has a different state hash at revision {revision}")),
        })
    }

    /// Returns whether `member` reported the same state as this member after both finished compacting to `revision`.
    pub(super) fn agrees_after_compaction(&self, member: u64, revision: i64) -> bool {
        let mut theirs = self.others.get(&member).into_iter().flat_map(|report| &report.states);
        theirs.any(|it| it.finished == revision && self.own_states().any(|own| is_equal(own, it)))
    }

    /// Returns whether a difference at `index` has been resolved: a majority of voters, or every running one that is not
    /// fenced, has had this member's state since then.
    pub(super) fn resolves(
        &self,
        index: u64,
        member_id: u64,
        voters: &[u64],
        is_running: impl Fn(u64) -> bool,
    ) -> bool {
        let peers = self.healthy().filter(|member| voters.contains(member));
        let (agreeing, others): (Vec<u64>, Vec<u64>) =
            peers.partition(|member| self.confirmation(*member).is_some_and(|it| it.index >= index));
        agreeing.len() + usize::from(voters.contains(&member_id)) > voters.len() / 2
            || !others.into_iter().any(is_running)
    }

    /// Compares the full hashes where both members had finished the same compaction, and the outlines everywhere.
    pub(super) fn compare(&self, member_id: u64, voters: &[u64]) -> Verdict {
        // A member without peers never reports, so a comparison is due in each of its steps.
        if !self.others.keys().any(|member| voters.contains(member)) {
            return Verdict::Equal;
        }
        let sums = self.compare_by(member_id, voters, |own, it| (it.finished == own.finished).then_some(it.sum));
        if is_injected(Bug::ComparedAtEqualCompactionOnly) {
            return sums;
        }
        sums.max(self.compare_by(member_id, voters, |_, it| Some(it.outline)))
    }

    /// Returns the worst verdict at any index since a majority last agreed with this member. The dissenting members
    /// must resolve earlier differences. `hash` returns the hash of its second argument if that is comparable with the
    /// first.
    fn compare_by(&self, member_id: u64, voters: &[u64], hash: impl Fn(&StateAt, &StateAt) -> Option<u64>) -> Verdict {
        let majority = voters.len() / 2 + 1;
        let agree = |sums: &[u64], sum: u64| sums.iter().filter(|other| **other == sum).count() >= majority;
        let compare_at = |own: &StateAt| {
            let sum = hash(own, own)?;
            // Fenced members do not count.
            let others = self.others.iter().filter(|(id, _)| voters.contains(id) && !self.fenced.contains(id));
            let at_own = |report: &StateReport| {
                report.states.iter().filter(|it| it.index == own.index).find_map(|it| hash(own, it))
            };
            let me = voters.contains(&member_id).then_some(sum);
            let sums: Vec<u64> = others.filter_map(|(_, report)| at_own(report)).chain(me).collect();
            Some((own.index, sum, sums))
        };
        let verdict = |index: u64, own: u64, sums: &[u64]| {
            if sums.iter().any(|sum| agree(sums, *sum)) {
                Verdict::Faulty
            } else if sums.iter().any(|sum| *sum != own) {
                Verdict::Undecided { all_reported: sums.len() == voters.len(), index }
            } else {
                Verdict::Equal
            }
        };
        let position = |state: &&StateAt| Reverse((state.index, state.finished));
        let mut states: Vec<_> = self.own_states().collect();
        states.sort_unstable_by_key(position);
        let comparisons = |same: &[&StateAt]| same.iter().copied().filter_map(compare_at).collect::<Vec<_>>();
        let newest_first = states.chunk_by(|a, b| position(a) == position(b)).map(comparisons);
        let open = newest_first.take_while(|same| !same.iter().any(|(_, own, sums)| agree(sums, *own)));
        open.flatten().map(|(index, own, sums)| verdict(index, own, &sums)).max().unwrap_or(Verdict::Equal)
    }

    fn own_states(&self) -> impl Iterator<Item = &StateAt> {
        self.samples().map(|sample| &sample.at)
    }

    fn samples(&self) -> impl Iterator<Item = &Sample> {
        self.own.iter().flatten().chain(&self.resting)
    }
}

fn is_equal(own: &StateAt, theirs: &StateAt) -> bool {
    (own.index, own.finished, own.sum) == (theirs.index, theirs.finished, theirs.sum)
}

fn state_now(state: &State) -> Sample {
    let hash = state.hash();
    let at = StateAt {
        index: state.applied_index(),
        finished: hash.finished,
        sum: hash.sum,
        outline: state.outline(),
        compacted: state.store().compacted(),
    };
    Sample { at, revision: state.store().revision() }
}
