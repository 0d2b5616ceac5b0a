//! Estimates latency percentiles from a histogram with power-of-two microsecond buckets.

use std::time::Duration;

const BUCKETS: usize = 28;
/// etcd's default `--warning-apply-duration`.
const SLOW_US: u64 = 100_000;

/// Bucket `n` counts calls that took less than 2^n microseconds.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub(crate) struct Latencies([u64; BUCKETS]);

pub(crate) fn bucket(took: Duration) -> usize {
    let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
    ((u64::BITS - us.leading_zeros()) as usize).min(BUCKETS - 1)
}

impl Latencies {
    pub(crate) const BUCKETS: usize = BUCKETS;

    pub(crate) fn add(&mut self, bucket: usize, count: u64) {
        self.0[bucket] += count;
    }

    pub(crate) fn since(&self, before: &Latencies) -> Latencies {
        Latencies(std::array::from_fn(|bucket| self.0[bucket].saturating_sub(before.0[bucket])))
    }

    /// Interpolates linearly within a bucket. Returns 0 if the histogram is empty.
    pub(crate) fn percentile_us(&self, percent: u64) -> u64 {
        let all: u64 = self.0.iter().sum();
        let wanted = (all * percent).div_ceil(100);
        let mut below = 0;
        for (bucket, count) in self.0.iter().enumerate().filter(|(_, count)| **count > 0) {
            if below + count >= wanted {
                let (low, high) = (if bucket == 0 { 0 } else { 1 << (bucket - 1) }, 1_u64 << bucket);
                return low + (high - low) * (wanted - below) / count;
            }
            below += count;
        }
        0
    }

    /// Returns the approximate number of slow calls.
    pub(crate) fn slow(&self) -> u64 {
        let first = bucket(Duration::from_micros(SLOW_US));
        self.0[first..].iter().sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_lie_in_their_buckets() {
        let mut took = Latencies::default();
        for us in 0..1_000 {
            took.add(bucket(Duration::from_micros(us)), 1);
        }
        for percent in [50, 99] {
            let (reported, actual) = (took.percentile_us(percent), percent * 10);
            assert!(reported.abs_diff(actual) <= actual / 20, "p{percent} is {actual} us, but {reported} was reported");
        }
        assert_eq!((Latencies::default().percentile_us(50), took.slow()), (0, 0));
        let before = took;
        took.add(bucket(Duration::from_secs(1)), 2);
        took.add(bucket(Duration::from_secs(100_000)), 1);
        assert_eq!(took.since(&before).slow(), 3);
    }
}
