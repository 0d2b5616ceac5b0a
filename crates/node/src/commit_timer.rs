//! Decides when a leader broadcasts its commit index.
//!
//! If another append follows soon, it carries the index for free. Otherwise, waiting for one only delays the followers'
//! watchers and costs a wake-up. The leader therefore waits only while recent commits were followed by appends.

use cetera_raft::CommitNotice;

use crate::limits;

/// The leader stops waiting once the misses exceed half of this limit.
const MISSES_MAX: u8 = 8;

#[derive(Default)]
pub(crate) struct CommitTimer {
    /// When to broadcast the commit index, unless an append carries it first.
    due_ms: Option<u64>,
    /// The last index at the time of a commit, and the end of the wait for a later entry.
    trial: Option<(u64, u64)>,
    /// Rises with each commit that no append followed in time, and falls with the others.
    misses: u8,
}

impl CommitTimer {
    /// Returns whether to broadcast the commit index now. If it is due later, moves `wake_ms` up to that time.
    pub(crate) fn is_due(
        &mut self,
        notice: CommitNotice,
        last_index: u64,
        now_ms: u64,
        wake_ms: &mut Option<u64>,
    ) -> bool {
        if let Some((_, until_ms)) = self.trial.take_if(|(index, _)| *index != last_index) {
            self.misses = self.misses.saturating_add_signed(if now_ms < until_ms { -1 } else { 1 }).min(MISSES_MAX);
        }
        let due_ms = match notice {
            CommitNotice::Sent => None,
            CommitNotice::Awaited => Some(now_ms),
            CommitNotice::MayWait => {
                let until_ms = self.due_ms.unwrap_or(now_ms + limits::COMMIT_PIGGYBACK_MS);
                self.trial = Some((last_index, until_ms));
                Some(if self.misses > MISSES_MAX / 2 { now_ms } else { until_ms })
            }
        };
        self.due_ms = due_ms.filter(|due| *due > now_ms);
        *wake_ms = [*wake_ms, self.due_ms].into_iter().flatten().min();
        due_ms.is_some() && self.due_ms.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_waits_only_while_appends_follow_its_commits() {
        let (mut timer, mut now_ms, mut index) = (CommitTimer::default(), 0, 0);
        // Appends an entry after a pause, and commits it 10 ms later. Returns whether that was broadcast at once.
        let mut write = |pause_ms| {
            (now_ms, index) = (now_ms + pause_ms + 10, index + 1);
            assert!(!timer.is_due(CommitNotice::Sent, index, now_ms - 10, &mut None));
            let mut wake_ms = None;
            let is_due = timer.is_due(CommitNotice::MayWait, index, now_ms, &mut wake_ms);
            assert_eq!(wake_ms, (!is_due).then_some(now_ms + limits::COMMIT_PIGGYBACK_MS));
            is_due
        };
        assert_eq!([0, 1, 50, 0].map(&mut write), [false; 4]);
        assert_eq!([5; 20].map(&mut write)[4..], [true; 16]);
        assert_eq!([0; 8].map(&mut write)[3..], [false; 5]);
    }
}
