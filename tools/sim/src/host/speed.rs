//! Simulates slow and stalled disks, which delay the log's syncs, the reads lane and the background jobs.

use super::Host;
use crate::core::Core;

/// The latency of a stalled disk, which exceeds the duration of any run.
pub(crate) const STALLED_US: u64 = 3_600_000_000;

/// Additional latency of a disk. If several overlap, each operation takes the longest.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Slowdown {
    /// The range of the latency, skewed low.
    pub(crate) latency_us: (u64, u64),
    /// The disk recovers at this time, which also ends the delay of operations in progress.
    pub(crate) until_us: u64,
}

impl Host {
    pub(crate) fn slow_down(&mut self, slowdown: Slowdown, now_us: u64) {
        self.slowdowns.retain(|slowdown| slowdown.until_us > now_us);
        self.slowdowns.push(slowdown);
    }

    /// Returns the longest delay of a disk operation, or 0 if the disk is healthy.
    pub(crate) fn disk_delay_max_us(&self, now_us: u64) -> u64 {
        let active = self.slowdowns.iter().filter(|slowdown| slowdown.until_us > now_us);
        active.map(|slowdown| slowdown.latency_us.1).max().unwrap_or(0)
    }

    /// Draws the duration of a disk operation that takes between `low` and `high` on a healthy disk.
    pub(super) fn disk_us(&self, (low, high): (u64, u64), core: &mut Core) -> u64 {
        let mut delay_us = 0;
        for Slowdown { latency_us, until_us } in &self.slowdowns {
            let left_us = until_us.saturating_sub(core.now_us);
            delay_us = delay_us.max(core.rng.skewed(latency_us.0, latency_us.1).min(left_us));
        }
        core.rng.skewed(low, high) + delay_us
    }

    /// Ends all slowdowns, and completes the disk operations in progress.
    pub(crate) fn heal_disk(&mut self, core: &mut Core) {
        if !std::mem::take(&mut self.slowdowns).is_empty() {
            self.sync_ends_now(core);
            self.jobs_end_now(core);
        }
    }
}
