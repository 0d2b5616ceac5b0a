//! Decides for how long the long apply of a member that runs an older release may stop the lease clock.
//!
//! An apply counts only if this member recently had a long apply of the same entries. Any other is the replay of a
//! backlog, which can go on indefinitely and must not keep dead clients' leases alive.

use std::collections::BTreeMap;

use crate::limits::{STALL_MS_MAX, STALL_QUIET_MS};

#[derive(Default)]
pub(crate) struct BusyMembers {
    /// The first entry of this member's latest run of long applies.
    first_index: u64,
    /// The time by which a member that keeps up has finished that run.
    until_ms: u64,
    usage: BTreeMap<u64, Usage>,
}

#[derive(Default)]
struct Usage {
    /// The total time granted since the member's last quiet period.
    granted_ms: u64,
    reported_ms: u64,
}

impl BusyMembers {
    /// Records that this member starts an apply at `first_index` that may take `for_ms`.
    pub(crate) fn expect_apply(&mut self, first_index: u64, for_ms: u64, now_ms: u64) {
        if now_ms >= self.until_ms {
            self.first_index = first_index;
        }
        // The time is doubled, because another member may start later.
        self.until_ms = (self.until_ms.max(now_ms) + 2 * for_ms).min(now_ms + 2 * STALL_MS_MAX);
    }

    /// Returns how much of the last `span_ms` to exclude for a member that is applying the entries up to `index`.
    pub(crate) fn grant(&mut self, member: u64, index: u64, span_ms: u64, now_ms: u64) -> u64 {
        if index < self.first_index || now_ms >= self.until_ms {
            return 0;
        }
        self.usage.retain(|_, usage| now_ms < usage.reported_ms + STALL_QUIET_MS);
        let usage = self.usage.entry(member).or_default();
        let granted_ms = span_ms.min(now_ms - usage.reported_ms).min(STALL_MS_MAX - usage.granted_ms);
        *usage = Usage { granted_ms: usage.granted_ms + granted_ms, reported_ms: now_ms };
        granted_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recent_long_apply_counts() {
        let mut busy = BusyMembers::default();
        assert_eq!(busy.grant(2, 10, 200, 1_000), 0);
        busy.expect_apply(10, 500, 1_000);
        busy.expect_apply(20, 500, 1_100);
        assert_eq!([9, 10].map(|index| busy.grant(2, index, 200, 2_900)), [0, 200]);
        assert_eq!(busy.grant(2, 20, 200, 3_000), 0);
    }

    #[test]
    fn the_total_per_member_is_capped_until_a_quiet_period() {
        let mut busy = BusyMembers::default();
        let mut report = |member, now_ms| {
            busy.expect_apply(1, 500, now_ms);
            busy.grant(member, 1, 200, now_ms)
        };
        let end_ms = 3 * STALL_MS_MAX;
        assert_eq!((0..=end_ms).step_by(100).map(|now_ms| report(2, now_ms)).sum::<u64>(), STALL_MS_MAX);
        assert_eq!(report(3, end_ms), 200);
        assert_eq!(report(2, end_ms + STALL_QUIET_MS), 200);
    }
}
