//! Decides when a NOSPACE alarm clears automatically: after enough of the quota has been free for a while.
//!
//! Only a member knows its own quota, so each clears its own alarm. It proposes the same entry that a client would,
//! which etcd also understands. The state in this module is not replicated.

use cetera_state::State;

use crate::limits;

/// Tracks how long the store has been below the threshold.
#[derive(Debug)]
pub(crate) struct SpaceMonitor {
    /// The store size below which the alarm may clear. If `None`, it must be disarmed manually.
    threshold: Option<u64>,
    /// When the store fell below the threshold.
    since_ms: Option<u64>,
}

impl SpaceMonitor {
    pub(crate) fn new(threshold: Option<u64>) -> Self {
        Self { threshold, since_ms: None }
    }

    /// Returns whether the store has been below the threshold for long enough. If so, restarts the timer, so that a
    /// lost proposal is retried later.
    pub(crate) fn has_stayed_below(&mut self, db_bytes: u64, now_ms: u64) -> bool {
        if self.threshold.is_none_or(|threshold| db_bytes >= threshold) {
            self.since_ms = None;
            return false;
        }
        let since_ms = *self.since_ms.get_or_insert(now_ms);
        let has_stayed_below = now_ms >= since_ms + limits::NOSPACE_CLEAR_DELAY_MS;
        if has_stayed_below {
            self.since_ms = None;
        }
        has_stayed_below
    }

    /// Resets the timer, because this member has no alarm to clear.
    pub(crate) fn forget(&mut self) {
        self.since_ms = None;
    }
}

/// Returns the store size below which a NOSPACE alarm clears for this quota.
pub fn nospace_clear_below(quota_bytes: Option<u64>) -> u64 {
    quota_bytes.map_or(u64::MAX, |quota| quota - quota / limits::NOSPACE_FREE_DIVISOR)
}

/// Returns the size that counts against the quota: live keys, uncompacted history and leases, rounded up to whole pages
/// like etcd's database file.
pub(crate) fn db_bytes(state: &State) -> u64 {
    let bytes = state.store().log().live_bytes() + state.leases().len() as u64 * limits::LEASE_BYTES;
    limits::DB_EMPTY_BYTES + bytes.next_multiple_of(limits::DB_PAGE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_must_stay_below_the_threshold_for_the_whole_delay() {
        const HOLD_MS: u64 = limits::NOSPACE_CLEAR_DELAY_MS;
        let mut monitor = SpaceMonitor::new(Some(nospace_clear_below(Some(1_000))));
        assert!(
            !monitor.has_stayed_below(900, 0) && !monitor.has_stayed_below(900, HOLD_MS),
            "no distance to the quota"
        );
        assert!(!monitor.has_stayed_below(899, 10) && !monitor.has_stayed_below(899, 9 + HOLD_MS));
        assert!(!monitor.has_stayed_below(900, 10 + HOLD_MS), "full again");
        assert!(!monitor.has_stayed_below(0, 20) && monitor.has_stayed_below(0, 20 + HOLD_MS));
        assert!(!monitor.has_stayed_below(0, 21 + HOLD_MS), "the entry is in flight");
        assert!(monitor.has_stayed_below(0, 21 + 2 * HOLD_MS), "it was lost");
        monitor.forget();
        assert!(!monitor.has_stayed_below(0, 22 + 3 * HOLD_MS), "another alarm");
    }

    #[test]
    fn the_alarm_always_clears_without_a_quota_and_never_if_clearing_is_off() {
        let mut unlimited = SpaceMonitor::new(Some(nospace_clear_below(None)));
        assert!(
            !unlimited.has_stayed_below(1 << 60, 0)
                && unlimited.has_stayed_below(1 << 60, limits::NOSPACE_CLEAR_DELAY_MS)
        );
        let mut waits = SpaceMonitor::new(None);
        assert!(!waits.has_stayed_below(0, 0) && !waits.has_stayed_below(0, 1 << 40));
    }
}
