//! Schedules the requests of an open-loop load.
//!
//! Tokio's timers round up to a millisecond, which exceeds the latencies being measured, so this uses a `timerfd`.

use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::time::{Duration, Instant};

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::rng::Rng;

/// A schedule with one request at a random point in each interval, so that separate loads do not run in lockstep.
#[derive(Debug)]
pub struct Pace {
    timer: AsyncFd<OwnedFd>,
    interval: Duration,
    /// The end of the interval that contains `next`.
    interval_end: Instant,
    next: Instant,
    rng: Rng,
}

impl Pace {
    /// Starts a schedule of `rate` requests per second.
    ///
    /// # Errors
    /// If the rate is not positive, or the timer cannot be created.
    pub fn new(rate: f64, seed: u64) -> Result<Pace, String> {
        let interval = Duration::try_from_secs_f64(1.0 / rate).map_err(|_| "a rate must be positive")?;
        let timer = timer().map_err(|error| format!("cannot create a timer: {error}"))?;
        let now = Instant::now();
        let mut pace = Pace { timer, interval, interval_end: now, next: now, rng: Rng::new(seed) };
        pace.advance();
        Ok(pace)
    }

    /// Returns whether the next request is due.
    pub fn is_due(&self) -> bool {
        self.next <= Instant::now()
    }

    /// Returns the scheduled time of the next request, and moves on to the one after it.
    pub fn advance(&mut self) -> Instant {
        let offset = Duration::from_nanos(self.rng.below(self.interval.as_nanos() as u64 + 1));
        let scheduled = std::mem::replace(&mut self.next, self.interval_end + offset);
        self.interval_end += self.interval;
        scheduled
    }

    /// Waits until the next request is due. This is cancel-safe.
    ///
    /// # Errors
    /// If the timer fails.
    pub async fn wait(&self) -> io::Result<()> {
        loop {
            let left = self.next.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(());
            }
            let setting = libc::itimerspec {
                it_interval: libc::timespec { tv_sec: 0, tv_nsec: 0 },
                it_value: libc::timespec { tv_sec: left.as_secs() as _, tv_nsec: left.subsec_nanos().into() },
            };
            // SAFETY: the descriptor is open, `setting` outlives the call, and the last argument may be null.
            if unsafe { libc::timerfd_settime(self.timer.as_raw_fd(), 0, &setting, std::ptr::null_mut()) } != 0 {
                return Err(io::Error::last_os_error());
            }
            self.timer.readable().await?.clear_ready();
        }
    }
}

fn timer() -> io::Result<AsyncFd<OwnedFd>> {
    // SAFETY: the call takes no pointers.
    let fd = unsafe { libc::timerfd_create(libc::CLOCK_MONOTONIC, libc::TFD_NONBLOCK | libc::TFD_CLOEXEC) };
    if fd < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the descriptor was just created and has no other owner, and `OwnedFd` keeps it open until it is dropped.
    Ok(unsafe { AsyncFd::register_with_interest(OwnedFd::from_raw_fd(fd), Interest::READABLE) }?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_interval_has_one_request() {
        let mut pace = Pace::new(1_000.0, 1).unwrap();
        let start = pace.interval_end - pace.interval;
        for n in 0..5 {
            pace.wait().await.unwrap();
            assert!(pace.is_due());
            assert!((pace.interval * n..=pace.interval * (n + 1)).contains(&(pace.advance() - start)));
        }
        assert!(Pace::new(0.0, 1).is_err());
    }
}
