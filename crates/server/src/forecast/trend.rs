//! Extrapolates a size that is sampled over time.
//!
//! A forecast needs steady growth, and reaches only so far beyond the period that shows it. A burst that has ended, or
//! a size that rises and falls with periodic compaction, gives none.

use std::collections::VecDeque;
use std::time::Duration;

/// The periods that are examined, in seconds.
const PERIODS: [u64; 6] = [4, 16, 64, 600, 3_600, 21_600];
/// A forecast reaches this many periods ahead, and at most `HORIZON_MAX`.
const HORIZON_PERIODS: u32 = 30;
const HORIZON_MAX: Duration = Duration::from_secs(24 * 3_600);
/// Growth below a peak of this age or less is taken for part of a cycle.
const CYCLE_MAX: Duration = Duration::from_secs(2 * 3_600);
/// Samples are thinned to about this fraction of their age apart.
const RESOLUTION: u32 = 16;

/// The samples, oldest first. Each has a time, the size, and the largest size since the previous one.
#[derive(Default)]
pub(super) struct Trend(VecDeque<(Duration, i64, i64)>);

#[derive(Debug)]
pub(super) struct Outlook {
    pub(super) time_left: Duration,
    /// The period that the estimate is based on, and the growth in it.
    pub(super) period: Duration,
    pub(super) growth: i64,
}

impl Trend {
    pub(super) fn record(&mut self, now: Duration, size: i64) {
        let samples = &mut self.0;
        samples.push_back((now, size, size));
        samples.pop_front_if(|(at, ..)| (now - *at).as_secs() > 2 * PERIODS[PERIODS.len() - 1]);
        let is_dense = |at: &usize| (samples[at + 1].0 - samples[at - 1].0) * RESOLUTION < now - samples[at + 1].0;
        if let Some(at) = (1..samples.len().saturating_sub(1)).find(is_dense)
            && let Some((.., peak)) = samples.remove(at)
        {
            samples[at].2 = samples[at].2.max(peak);
        }
    }

    pub(super) fn latest(&self) -> Option<i64> {
        self.0.back().map(|(_, size, _)| *size)
    }

    /// Returns the newest sample that is at least `age` old.
    fn before(&self, age: Duration) -> Option<(Duration, i64)> {
        let now = self.0.back()?.0;
        self.0.iter().rfind(|(at, ..)| now - *at >= age).map(|(at, size, _)| (*at, *size))
    }

    pub(super) fn growth(&self, period: Duration) -> i64 {
        self.before(Duration::ZERO).zip(self.before(period)).map_or(0, |((_, now), (_, then))| now - then)
    }

    /// Estimates when the size reaches `capacity` from its average growth in the last hour, however uneven that was.
    pub(super) fn average(&self, capacity: i64) -> Option<Outlook> {
        let (now, size) = self.before(Duration::ZERO)?;
        let (start, then, _) = self.0.iter().find(|(at, ..)| now - *at <= Duration::from_secs(3_600))?;
        let (period, growth) = (now - *start, size - then);
        let seconds = (capacity - size) as f64 * period.as_secs_f64() / growth as f64;
        Some(Outlook { time_left: Duration::try_from_secs_f64(seconds).ok()?, period, growth })
    }

    /// Estimates when the size reaches `capacity`, if that is soon. With `is_urgent`, earlier peaks are disregarded.
    pub(super) fn forecast(&self, capacity: i64, is_urgent: bool) -> Option<Outlook> {
        let (now, size) = self.before(Duration::ZERO).filter(|(_, size)| *size < capacity)?;
        let is_cyclic = self.0.iter().any(|(at, _, peak)| now - *at <= CYCLE_MAX && *peak > size);
        let over = |period: Duration| {
            let (start, middle) = (self.before(period)?, self.before(period / 2)?);
            let rate = |(from, then): (Duration, i64), (to, later): (Duration, i64)| {
                (later - then) as f64 / (to - from).as_secs_f64().max(1e-3)
            };
            let slower = rate(start, middle).min(rate(middle, (now, size)));
            let time_left = Duration::try_from_secs_f64((capacity - size) as f64 / slower).ok()?;
            let is_soon = time_left <= (period * HORIZON_PERIODS).min(HORIZON_MAX);
            (is_soon || is_urgent && time_left <= HORIZON_MAX).then_some(Outlook {
                time_left,
                period,
                growth: size - start.1,
            })
        };
        let outlooks =
            PERIODS.into_iter().filter(|_| is_urgent || !is_cyclic).map(Duration::from_secs).filter_map(over);
        outlooks.min_by_key(|outlook| outlook.time_left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second and the estimate of each forecast for a capacity of a million.
    fn forecasts(seconds: u64, size: impl Fn(u64) -> u64) -> Vec<(u64, u64)> {
        let mut trend = Trend::default();
        let forecast = |second| {
            trend.record(Duration::from_secs(second), size(second) as i64);
            assert!(trend.0.len() < 400, "{} samples", trend.0.len());
            Some((second, trend.forecast(1_000_000, false)?.time_left.as_secs()))
        };
        (0..seconds).filter_map(forecast).collect()
    }

    #[test]
    #[ignore = "slow: run ./scripts/test --all"]
    fn steady_growth_is_announced_early_and_accurately() {
        for rate in [10, 1_000, 50_000] {
            let full = 1_000_000 / rate;
            let found = forecasts(full, |second| second * rate);
            assert!(found[0].0 <= full / 5, "the first warning came at {} of {full} s", found[0].0);
            assert_eq!(found.len() as u64, full - found[0].0, "the warning stays");
            assert!(found.iter().all(|(second, left)| (second + left).abs_diff(full) <= 1));
        }
    }

    #[test]
    #[ignore = "slow: run ./scripts/test --all"]
    fn a_finished_import_and_a_compaction_cycle_are_not_trends() {
        let import = forecasts(30_000, |second| second.min(10) * 50_000);
        assert!(import.iter().all(|(second, _)| *second < 45), "{import:?}");
        let cycle = forecasts(30_000, |second| 300_000 + second % 300 * 1_000);
        assert!(cycle.iter().filter(|(second, _)| *second > 300).count() < 30_000 / 100, "{cycle:?}");
    }
}
