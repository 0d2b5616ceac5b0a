//! Samples the metrics every ten seconds and keeps the last hour for the console.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use cetera_proto::ceterapb::Sample;

use super::front::{self, FrontendTotals};
use super::{METRICS, process};

pub(crate) const INTERVAL_MS: u64 = 10_000;
const SAMPLES_MAX: usize = 360;

/// When the next sample is due, by [`cetera_net::clock::now_ms`].
static NEXT_MS: AtomicU64 = AtomicU64::new(0);
static HISTORY: Mutex<History> = Mutex::new(History { samples: VecDeque::new(), before: None });

struct History {
    samples: VecDeque<Sample>,
    /// The totals at the last sample.
    before: Option<Totals>,
}

#[derive(Clone, Debug, Default)]
struct Totals {
    reads: u64,
    writes: u64,
    front: FrontendTotals,
}

impl Totals {
    fn now() -> Totals {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Totals {
            reads: load(&METRICS.ranges),
            writes: load(&METRICS.puts) + load(&METRICS.deletes),
            front: front::totals(),
        }
    }

    fn since(&self, before: &Totals) -> Sample {
        let took = self.front.took.since(&before.front.took);
        let count = |now: u64, then: u64| now.saturating_sub(then) as i64;
        Sample {
            reads: count(self.reads, before.reads),
            writes: count(self.writes, before.writes),
            failed: count(self.front.failed, before.front.failed),
            watches: self.front.watches as i64,
            slow: took.slow() as i64,
            median_us: took.percentile_us(50) as i64,
            slowest_us: took.percentile_us(99) as i64,
            memory_bytes: crate::system::anonymous_bytes().unwrap_or(0) as i64,
            memory_limit_bytes: process::MEMORY.budget().limit().unwrap_or(0) as i64,
        }
    }
}

/// Takes a sample if one is due. Any thread may call this; usually it costs one atomic load.
pub(crate) fn tick(now_ms: u64) {
    let due = NEXT_MS.load(Ordering::Relaxed);
    if now_ms < due
        || NEXT_MS.compare_exchange(due, now_ms + INTERVAL_MS, Ordering::Relaxed, Ordering::Relaxed).is_err()
    {
        return;
    }
    let now = Totals::now();
    let history = &mut *HISTORY.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(before) = history.before.replace(now.clone()) {
        history.samples.push_back(now.since(&before));
    }
    if history.samples.len() > SAMPLES_MAX {
        history.samples.pop_front();
    }
}

/// Returns the samples, oldest first.
pub(crate) fn samples() -> Vec<Sample> {
    HISTORY.lock().unwrap_or_else(PoisonError::into_inner).samples.iter().copied().collect()
}
