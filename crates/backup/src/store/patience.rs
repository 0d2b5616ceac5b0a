//! Retries the reads of a restore, which makes thousands of requests and should not fail because of a brief problem.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use cetera_archive::store::StoreErrorKind;

use super::Download;
use super::failure::Failure;

/// The delay between attempts doubles between these limits.
const DELAY_MIN: Duration = Duration::from_millis(250);
const DELAY_MAX: Duration = Duration::from_secs(8);

#[derive(Clone, Default)]
pub(super) struct Patience {
    /// How long one call is retried. The default does not retry.
    limit: Duration,
    /// Until the store has responded, a failed connection more likely means a wrong URL.
    has_responded: Arc<AtomicBool>,
}

impl Patience {
    pub(super) fn new(limit: Duration) -> Self {
        Self { limit, ..Self::default() }
    }

    pub(super) fn retry<T>(&self, mut call: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
        let (began, mut delay) = (Instant::now(), DELAY_MIN);
        loop {
            match call() {
                Err(failure) if failure.kind == StoreErrorKind::Unavailable => {
                    let may_pass = failure.is_busy || self.has_responded.load(Ordering::Relaxed);
                    if !may_pass || began.elapsed() + delay > self.limit {
                        return Err(failure);
                    }
                }
                result => {
                    self.has_responded.store(true, Ordering::Relaxed);
                    return result;
                }
            }
            std::thread::sleep(delay);
            delay = (2 * delay).min(DELAY_MAX);
        }
    }
}

/// A download that is resumed after a failure.
pub(super) struct Resumed(pub(super) Box<dyn Download>, pub(super) Patience);

impl Download for Resumed {
    fn next(&mut self) -> Result<Bytes, Failure> {
        self.1.retry(|| self.0.next())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of attempts of a call that fails once.
    fn attempts(patience: &Patience, failure: &Failure) -> u32 {
        let mut count = 0;
        let _ = patience.retry(|| {
            count += 1;
            if count == 1 { Err(failure.clone()) } else { Ok(()) }
        });
        count
    }

    #[test]
    fn only_failures_that_may_pass_are_retried() {
        let (refused, busy) = (Failure::unavailable("refused"), Failure::unavailable("SlowDown").busy(true));
        let patience = Patience::new(Duration::from_secs(3_600));
        assert_eq!(attempts(&Patience::default(), &busy), 1);
        assert_eq!(attempts(&patience, &refused), 1);
        assert_eq!(attempts(&patience, &busy), 2);
        assert_eq!(attempts(&patience, &refused), 2);
        assert_eq!(attempts(&patience, &Failure::new(StoreErrorKind::Denied, "denied")), 1);
    }
}
