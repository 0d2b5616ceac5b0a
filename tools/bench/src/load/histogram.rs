//! Records latencies in an HDR histogram.

/// Keeps the relative error of a quantile below 1%.
const SIGNIFICANT_DIGITS: u8 = 2;

/// A histogram of latencies, recorded in nanoseconds and read in microseconds.
#[derive(Clone, Debug)]
pub struct Histogram {
    values: hdrhistogram::Histogram<u64>,
    /// The exact maximum, which the histogram would round.
    max: u64,
}

impl Default for Histogram {
    fn default() -> Self {
        Histogram { values: hdrhistogram::Histogram::new(SIGNIFICANT_DIGITS).expect("the precision is valid"), max: 0 }
    }
}

impl Histogram {
    /// Records one latency.
    pub fn add(&mut self, nanoseconds: u64) {
        self.values.record(nanoseconds).expect("the histogram grows as needed");
        self.max = self.max.max(nanoseconds);
    }

    /// Returns the number of recorded latencies.
    pub fn count(&self) -> u64 {
        self.values.len()
    }

    /// Returns the mean latency.
    pub fn mean_us(&self) -> f64 {
        self.values.mean() / 1e3
    }

    /// Returns the highest latency.
    pub fn max_us(&self) -> f64 {
        self.max as f64 / 1e3
    }

    /// Returns the latency at a quantile from 0 to 1, rounded down to its bucket, or 0 if the histogram is empty.
    pub fn quantile_us(&self, quantile: f64) -> f64 {
        self.values.lowest_equivalent(self.values.value_at_quantile(quantile)) as f64 / 1e3
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_within_the_error() {
        let mut histogram = Histogram::default();
        assert_eq!(histogram.quantile_us(0.5), 0.0);
        for n in 1..=100_000u64 {
            histogram.add(n * 1000);
        }
        for (quantile, us) in [(0.01, 1_000.0), (0.5, 50_000.0), (0.99, 99_000.0), (1.0, 100_000.0)] {
            let found = histogram.quantile_us(quantile);
            assert!((found - us).abs() / us < 0.01, "{quantile}: {found}");
        }
        assert_eq!((histogram.count(), histogram.max_us()), (100_000, 100_000.0));
    }
}
