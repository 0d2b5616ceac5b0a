//! Lends the state to a job for a long apply, such as a bulk delete, so that the node keeps running meanwhile.
//!
//! The node keeps a read-only stand-in of the state before the entry. With it, the node replicates the log, renews
//! leases and responds to health probes. Later entries wait, as does all work that changes the store.
//!
//! Invariants:
//!
//! - The state is lent only at the end of a step, so background work has a turn between any two long applies.
//! - Nothing is applied to the stand-in, and no other state replaces it.
//! - An apply is excused only for as long as it can reasonably take. After that it counts as a stalled disk, so a
//!   leader that hangs is replaced.

use cetera_state::State;

use super::stall::stall_ms_max;
use super::{Mode, Node, fatal};
use crate::event::{Effects, Fatal};
use crate::job::{Job, JobDone, LongApplied, LongApply, Work};

/// The longest time that a stand-in is kept after its apply. The last holder of the old index frees it, which takes
/// long, so the stand-in must outlast the frontends' views.
const LINGER_MS_MAX: u64 = 1_000;

#[derive(Default)]
pub(super) struct Lending {
    loan: Option<Loan>,
    /// The last stand-in, and when to free it.
    spent: Option<(Box<State>, u64)>,
}

struct Loan {
    since_ms: u64,
    /// The time by which the apply should have ended.
    until_ms: u64,
    /// Results that change the store. Only the jobs that were in flight when the loan began can add one.
    postponed: Vec<JobDone>,
}

impl Lending {
    /// Returns whether the node's state is a stand-in.
    pub(super) fn is_lent(&self) -> bool {
        self.loan.is_some()
    }

    /// Returns when the long apply began, if one is running and not overdue.
    pub(super) fn excused_since_ms(&self, now_ms: u64) -> Option<u64> {
        self.loan.as_ref().filter(|loan| now_ms <= loan.until_ms).map(|loan| loan.since_ms)
    }

    pub(super) fn overdue_ms(&self, now_ms: u64) -> u64 {
        self.loan.as_ref().map_or(0, |loan| now_ms.saturating_sub(loan.until_ms))
    }

    /// Returns a job's result, unless it must wait for the state.
    pub(super) fn admit(&mut self, done: JobDone) -> Option<JobDone> {
        let needs_state = matches!(
            done,
            JobDone::Checkpoint { .. }
                | JobDone::Rewrite(_)
                | JobDone::CompactionHash(_)
                // Hashes are matched to their jobs by their order.
                | JobDone::Failed { what: Work::CompactionHash, .. }
        );
        let Some(loan) = self.loan.as_mut().filter(|_| needs_state) else { return Some(done) };
        loan.postponed.push(done);
        None
    }
}

impl Node {
    /// Starts a long apply if the next entry needs one. This is the last action of a step.
    pub(super) fn lend_state(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        let now_ms = self.now_ms;
        if let Some((stand_in, _)) = self.lending.spent.take_if(|(_, at_ms)| *at_ms <= now_ms) {
            effects.jobs.push(Job::Free(stand_in));
        }
        if self.mode == Mode::Stopped {
            return Ok(());
        }
        let Some((entry, deletions)) = self.apply_queue.end_step() else { return Ok(()) };
        let for_ms = stall_ms_max(deletions).max(self.config.tick_ms);
        self.lending.loan = Some(Loan { since_ms: now_ms, until_ms: now_ms + for_ms, postponed: Vec::new() });
        let is_awaited =
            self.state.request_id(entry.index, &entry.data).is_some_and(|id| self.proposals.is_awaited(id));
        let stand_in = self.state.stand_in().map_err(fatal)?;
        let state = std::mem::replace(&mut self.state, stand_in);
        effects.jobs.push(Job::Apply(Box::new(LongApply { state, entry, is_awaited })));
        Ok(())
    }

    pub(super) fn take_state_back(&mut self, applied: LongApplied, effects: &mut Effects) -> Result<(), Fatal> {
        let LongApplied { state, entry, outcome, events } = applied;
        let loan = self.lending.loan.take().expect("only a loan starts a long apply");
        self.before_entry(&entry);
        let stand_in = Box::new(std::mem::replace(&mut self.state, state));
        self.state.store_mut().set_low_on_space(stand_in.store().log().is_low_on_space());
        let free_at_ms = self.now_ms + (loan.until_ms - loan.since_ms).min(LINGER_MS_MAX);
        effects.jobs.extend(self.lending.spent.replace((stand_in, free_at_ms)).map(|(older, _)| Job::Free(older)));
        let changes = events.len();
        self.events.extend(events);
        self.apply_queue.applied();
        self.after_request(&entry, outcome, changes, effects)?;
        self.group.applied(self.state.applied_index());
        loan.postponed.into_iter().try_for_each(|done| self.job_done(done, effects))
    }
}
