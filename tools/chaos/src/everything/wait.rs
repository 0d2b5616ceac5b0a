//! Waits for conditions, with a timeout that only a hang exceeds.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::Result;

pub(super) const TIMEOUT: Duration = Duration::from_secs(180);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Repeats `attempt` until it succeeds, and returns its last error after [`TIMEOUT`].
pub(super) async fn until<T>(condition: &str, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        match attempt().await {
            Err(_) if started.elapsed() < TIMEOUT => sleep(POLL_INTERVAL).await,
            outcome => return outcome.map_err(|last| format!("timed out waiting for {condition}: {last}").into()),
        }
    }
}

pub(super) fn ensure(holds: bool, otherwise: impl ToString) -> Result {
    if holds { Ok(()) } else { Err(otherwise.to_string().into()) }
}
