//! Waits for conditions in tests.

use std::fmt::Debug;
use std::time::{Duration, Instant};

/// Bounds every wait. Only a hang takes this long, even on an overloaded machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Polls an observation until it succeeds. For commands, use [`retry`]. Panics with the last error after [`TIMEOUT`].
#[track_caller]
pub fn eventually<T, E: Debug>(condition: &str, mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let started = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(started.elapsed() < TIMEOUT, "timed out waiting for {condition}: {error:?}"),
        }
        std::thread::sleep(started.elapsed().clamp(Duration::from_millis(1), MAX_POLL_INTERVAL));
    }
}

/// Waits until `holds` returns true.
#[track_caller]
pub fn until(condition: &str, mut holds: impl FnMut() -> bool) {
    eventually(condition, || holds().then_some(()).ok_or("it does not hold"));
}

/// Runs a command until it succeeds. Panics at once on an error that contains none of the `expected` texts.
#[track_caller]
pub fn retry<T, E: Debug>(expected: &[&str], mut command: impl FnMut() -> Result<T, E>) -> T {
    let outcome = eventually("a command to succeed", || match command() {
        Err(error) if expected.iter().any(|text| format!("{error:?}").contains(text)) => Err(error),
        outcome => Ok(outcome),
    });
    outcome.expect("the command failed with an unexpected error")
}
