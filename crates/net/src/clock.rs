//! Provides the monotonic clock and the wall clock, in milliseconds.

use std::sync::OnceLock;
#[cfg(not(feature = "fault-hooks"))]
use std::time::Duration;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// Returns monotonic milliseconds, starting near 0.
pub fn now_ms() -> u64 {
    static START: OnceLock<Instant> = OnceLock::new();
    seen(START.get_or_init(Instant::now).elapsed()).as_millis() as u64
}

#[cfg(not(feature = "fault-hooks"))]
fn seen(elapsed: Duration) -> Duration {
    elapsed
}

#[cfg(feature = "fault-hooks")]
use crate::faults::monotonic as seen;

/// Returns milliseconds since the Unix epoch. This clock can go backward, so correctness must not depend on it.
pub fn unix_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64);
    #[cfg(feature = "fault-hooks")]
    let since = since.saturating_add_signed(crate::faults::wall_offset_ms());
    since
}
