//! Provides timers that follow real time, even if a test has paused Tokio's clock.
//!
//! A paused runtime skips to its next timer whenever it waits for a socket, so every timeout would expire before the
//! server could respond. The timers of such a runtime run on the lease thread instead.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::{Duration, Instant};

use crate::runtime::LEASES;

/// Longer delays are shortened to this one, which cannot overflow an `Instant`.
const FOREVER: Duration = Duration::from_secs(30 * 365 * 24 * 60 * 60);

/// The error of a timeout.
#[derive(Debug, Eq, PartialEq)]
pub struct Elapsed;

/// Waits until `delay` after this call.
pub fn sleep(delay: Duration) -> impl Future<Output = ()> {
    sleep_until(Instant::now() + delay.min(FOREVER))
}

/// Waits until `deadline`.
///
/// # Cancel safety
///
/// This function is cancel safe.
pub async fn sleep_until(deadline: Instant) {
    sleep_on(deadline, is_clock_real).await;
}

/// Awaits `future` until `limit` after this call.
pub fn timeout<F: IntoFuture>(limit: Duration, future: F) -> impl Future<Output = Result<F::Output, Elapsed>> {
    timeout_at(Instant::now() + limit.min(FOREVER), future.into_future())
}

/// Awaits `future` until `deadline`.
///
/// # Cancel safety
///
/// This function is cancel safe if `future` is.
pub async fn timeout_at<F: Future>(deadline: Instant, future: F) -> Result<F::Output, Elapsed> {
    // The timer must fire even if the future uses up the task's budget in every poll.
    let (mut future, mut timer) = (pin!(future), pin!(tokio::task::coop::unconstrained(sleep_until(deadline))));
    poll_fn(|cx| match future.as_mut().poll(cx) {
        Poll::Ready(output) => Poll::Ready(Ok(output)),
        Poll::Pending => timer.as_mut().poll(cx).map(|()| Err(Elapsed)),
    })
    .await
}

async fn sleep_on(deadline: Instant, is_clock_real: impl Fn() -> bool) {
    // The clock can also be paused during the wait, which then ends early.
    loop {
        let timer = {
            let other = (!is_clock_real()).then(|| LEASES.handle());
            let _context = other.as_ref().map(tokio::runtime::Handle::enter);
            tokio::time::sleep_until(deadline.into())
        };
        timer.await;
        if Instant::now() >= deadline {
            return;
        }
    }
}

fn is_clock_real() -> bool {
    let (before, tokios) = (Instant::now(), tokio::time::Instant::now().into_std());
    (before..=Instant::now()).contains(&tokios)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_paused_runtime_gets_no_timer() {
        // This runtime panics if it gets one.
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let deadline = Instant::now() + Duration::from_millis(5);
        runtime.block_on(sleep_on(deadline, || false));
        assert!(Instant::now() >= deadline);
    }

    #[tokio::test]
    async fn timeouts_accept_any_duration() {
        assert!(is_clock_real());
        assert_eq!(timeout(Duration::MAX, sleep(Duration::from_millis(1))).await, Ok(()));
        assert_eq!(timeout(Duration::ZERO, sleep(Duration::MAX)).await, Err(Elapsed));
    }
}
