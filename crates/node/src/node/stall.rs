//! Discounts the time that this member spends on applying many changes.
//!
//! The leader stops the lease clock during a step with many changes, because it cannot process renewals then.
//!
//! Invariant: no more time is discounted than the apply can reasonably take.

use super::Node;
use crate::limits;

/// Returns the longest time that applying this many changes can reasonably take, in milliseconds.
pub(super) fn stall_ms_max(changes: u64) -> u64 {
    (changes / limits::STALL_CHANGES_PER_MS).min(limits::STALL_MS_MAX)
}

impl Node {
    /// Records how long this step may have taken, judging by its changes and its `revoked` leases.
    pub(super) fn note_applied_changes(&mut self, revoked: u64) {
        let summaries = self.events.iter().filter_map(|event| event.large.as_ref()).map(|large| large.summary());
        let changes = self.events.len() as u64 + summaries.map(|all| all.puts + all.deletes).sum::<u64>();
        self.clock.allow_stall(stall_ms_max(changes + revoked));
    }

    /// Stops the lease clock for the duration of the previous step, if that applied many changes. Neither such a step
    /// nor a long apply makes this member stale.
    pub(super) fn end_stall(&mut self, now_ms: u64) {
        let stall_ms = self.clock.take_stall(now_ms - self.now_ms);
        if stall_ms > self.config.tick_ms {
            self.leases.exclude(now_ms - stall_ms, now_ms);
            self.confirmations.exclude(stall_ms);
        } else if self.lending.excused_since_ms(now_ms).is_some() {
            self.confirmations.exclude(now_ms - self.now_ms);
        }
    }
}
