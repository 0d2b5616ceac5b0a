//! Models the wall clocks of the machines. The store's clock is exact, and shows the true time.

use crate::rng::SimRng;

/// The time at the start of a run.
pub(crate) const WALL_MS: u64 = 1_700_000_000_000;
pub(crate) const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

pub(crate) struct Clocks {
    /// The time that passed without being simulated.
    skipped_ms: u64,
    /// The error of each machine's clock before any jump.
    skews_ms: Vec<i64>,
    /// For each machine, every error that its clock has had, with the true time at which it began.
    errors: Vec<Vec<(u64, i64)>>,
}

impl Clocks {
    pub(crate) fn new(machines: usize, rng: &mut SimRng) -> Self {
        let limit_ms = rng.pick(&[0, 50, 5_000]);
        let skews_ms: Vec<i64> = (0..machines).map(|_| rng.within(0, 2 * limit_ms) as i64 - limit_ms as i64).collect();
        Self { skipped_ms: 0, errors: skews_ms.iter().map(|skew_ms| vec![(0, *skew_ms)]).collect(), skews_ms }
    }

    pub(crate) fn true_ms(&self, now_us: u64) -> u64 {
        WALL_MS + self.skipped_ms + now_us / 1_000
    }

    pub(crate) fn wall_ms(&self, machine: usize, now_us: u64) -> u64 {
        self.true_ms(now_us).saturating_add_signed(self.error_ms(machine))
    }

    /// Advances the true time and every wall clock.
    pub(crate) fn skip(&mut self, ms: u64) {
        self.skipped_ms += ms;
    }

    /// Moves a clock forward or backward.
    pub(crate) fn jump(&mut self, machine: usize, by_ms: i64, now_us: u64) {
        let error = (self.true_ms(now_us), self.error_ms(machine) + by_ms);
        self.errors[machine].push(error);
    }

    /// Returns the sum of a clock's jumps.
    pub(crate) fn jumped_ms(&self, machine: usize) -> i64 {
        self.error_ms(machine) - self.skews_ms[machine]
    }

    /// Returns whether a machine's clock showed `wall_ms` between two true times.
    pub(crate) fn showed(&self, machine: usize, wall_ms: u64, (from_ms, to_ms): (u64, u64)) -> bool {
        self.readings(machine, from_ms, to_ms).any(|(first, last)| (first..=last).contains(&wall_ms))
    }

    /// Returns the earliest time that a machine's clock has shown since a true time.
    pub(crate) fn earliest_since(&self, machine: usize, from_ms: u64) -> u64 {
        self.readings(machine, from_ms, u64::MAX).map(|(first, _)| first).min().unwrap_or(u64::MAX)
    }

    /// Returns the latest time that a machine's clock showed between two true times.
    pub(crate) fn latest_between(&self, machine: usize, (from_ms, to_ms): (u64, u64)) -> u64 {
        self.readings(machine, from_ms, to_ms).map(|(_, last)| last).max().unwrap_or(0)
    }

    /// Returns the ranges through which a clock ran between two true times.
    fn readings(&self, machine: usize, from_ms: u64, to_ms: u64) -> impl Iterator<Item = (u64, u64)> {
        let errors = &self.errors[machine];
        let ends = errors.iter().skip(1).map(|(began_ms, _)| *began_ms).chain([u64::MAX]);
        errors.iter().zip(ends).filter_map(move |(&(began_ms, error_ms), ended_ms)| {
            let (first, last) = (began_ms.max(from_ms), ended_ms.min(to_ms));
            (first <= last).then(|| (first.saturating_add_signed(error_ms), last.saturating_add_signed(error_ms)))
        })
    }

    fn error_ms(&self, machine: usize) -> i64 {
        self.errors[machine].last().map_or(0, |(_, error_ms)| *error_ms)
    }
}
