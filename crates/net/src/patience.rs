//! How long somebody is waited for who says nothing.
//!
//! When this process stood still, its timers are all due at once, and are looked at before what has arrived meanwhile. So
//! time is counted in parts, each of which begins when the one before it has ended: a pause counts as one of them,
//! however long it was, and in the next what has arrived is found.

use std::pin::pin;
use std::time::Duration;

use tokio::time::error::Elapsed;
use tokio::time::timeout;

/// Parts of a time: few, because a connection on which nothing happens is woken for each.
const PARTS: u32 = 4;

/// Waits for `awaited`, but no longer than `at_most` of the time in which this process ran.
///
/// # Errors
/// It took longer.
pub async fn within<F: Future>(at_most: Duration, awaited: F) -> Result<F::Output, Elapsed> {
    let mut awaited = pin!(awaited);
    for _ in 1..PARTS {
        if let Ok(output) = timeout(at_most / PARTS, awaited.as_mut()).await {
            return Ok(output);
        }
    }
    timeout(at_most / PARTS, awaited).await
}

#[cfg(test)]
mod tests {
    use std::future::{pending, poll_fn};
    use std::task::Poll;
    use std::time::Instant;

    use super::*;

    const AT_MOST: Duration = Duration::from_millis(40);

    /// A process that is continued may find its timers first: the system interrupts the call that would tell of sockets.
    #[tokio::test]
    async fn what_arrived_during_a_pause_counts_before_silence() {
        let mut looks = 0;
        let arrived = poll_fn(|cx| {
            looks += 1;
            match looks {
                // The process stands still.
                1 => std::thread::sleep(2 * AT_MOST),
                // The timer brought it here.
                2 => cx.waker().wake_by_ref(),
                _ => return Poll::Ready(()),
            }
            Poll::Pending
        });
        within(AT_MOST, arrived).await.expect("it had arrived");
    }

    #[tokio::test]
    async fn who_says_nothing_is_given_up() {
        let begun = Instant::now();
        within(AT_MOST, pending::<()>()).await.expect_err("nobody speaks");
        assert!(begun.elapsed() >= AT_MOST);
    }
}
