//! Limits the CPU time of sustained scans while the member is applying writes.
//!
//! Clients that list in a loop would otherwise keep every core busy, in the server and in the kernel's network stack,
//! and each of the thread handoffs of a write would wait for the scheduler. Short bursts, such as the pages of one list,
//! and scans on a member without writes run at full speed.

use std::time::{Duration, Instant};

/// Scans may use the time of one in this many cores. Sending and receiving their output takes about twice as much again.
const CORES_PER_SHARE: u32 = 8;
/// Unused time accumulates for this long.
const BURST: Duration = Duration::from_secs(4);
/// The most that one long job delays the next.
const JOB_DELAY_MAX: Duration = Duration::from_millis(50);
/// The member counts as applying writes for this long after its applied index has changed.
const BUSY: Duration = Duration::from_secs(1);

pub(super) struct Pacer {
    cores: u32,
    /// When the CPU time that has been used is paid for.
    paid_at: Instant,
    applied_index: u64,
    busy_until: Instant,
}

impl Pacer {
    pub(super) fn new(cores: usize, now: Instant) -> Pacer {
        let cores = u32::try_from(cores).unwrap_or(u32::MAX).max(1);
        Pacer { cores, paid_at: now, applied_index: 0, busy_until: now }
    }

    /// Accounts for a thread's previous job, which `used` CPU time. Returns how long its next job must wait.
    pub(super) fn delay(&mut self, used: Duration, applied_index: u64, now: Instant) -> Duration {
        if std::mem::replace(&mut self.applied_index, applied_index) != applied_index {
            self.busy_until = now + BUSY;
        }
        self.paid_at = self.paid_at.max(now);
        if now < self.busy_until {
            self.paid_at += (used * CORES_PER_SHARE / self.cores).min(JOB_DELAY_MAX);
        }
        self.paid_at.saturating_duration_since(now + BURST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the time that `jobs` jobs of 1 ms take on two cores.
    fn elapsed(jobs: u64, has_writes: bool) -> Duration {
        let (start, job) = (Instant::now(), Duration::from_millis(1));
        let (mut pacer, mut now) = (Pacer::new(2, start), start);
        for index in 0..jobs {
            now += pacer.delay(job, if has_writes { index } else { 0 }, now) + job;
        }
        now - start
    }

    #[test]
    fn only_sustained_scans_beside_writes_are_slowed() {
        assert_eq!(elapsed(10_000, false), Duration::from_secs(10));
        assert_eq!(elapsed(1_000, true), Duration::from_secs(1));
        assert_eq!(elapsed(10_000, true).as_secs(), 35);
    }
}
