//! Bounds the number of upstream watches whose flow control windows can be full.
//!
//! A window fills when a watch replays history, or when its clients stop reading. Replays therefore start in turns, and
//! only some watches stay open under backpressure. The others are suspended until their clients read again.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, sleep_until};

use super::fragments::is_memory_exhausted;
use crate::grpc::admission::scaled;

/// The number of replays that may start at a time, and of watches that may stay open under backpressure. With full
/// windows, each group holds 16 MiB of data.
const WATCHES_MAX: usize = 32;
/// The longest turn. It is enough to find out whether the client reads, and keeps long replays from delaying others.
const TURN: Duration = Duration::from_secs(1);
/// How long a replay waits for memory. It spans an eviction of stalled clients.
const MEMORY_WAIT_MAX: Duration = Duration::from_secs(10);
const MEMORY_POLL: Duration = Duration::from_millis(50);
/// How long any watch may apply backpressure. A client that reads makes room sooner.
const GRACE: Duration = Duration::from_millis(100);
/// How long a watch with a permit may apply backpressure.
const PAUSE_MAX: Duration = Duration::from_secs(10);

static REPLAYING: Semaphore = Semaphore::const_new(WATCHES_MAX);
static PAUSED: Semaphore = Semaphore::const_new(WATCHES_MAX);

pub(super) fn limit_memory(memory_bytes: usize) {
    for watches in [&REPLAYING, &PAUSED] {
        watches.forget_permits(watches.available_permits().saturating_sub(scaled(WATCHES_MAX, memory_bytes)));
    }
}

/// The right to start a replay, and the time at which it expires. The default holds nothing.
#[derive(Default)]
pub(super) struct Turn(Option<(SemaphorePermit<'static>, Instant)>);

impl Turn {
    pub(super) async fn wait() -> Turn {
        let permit = REPLAYING.acquire().await.expect("the semaphore is never closed");
        let give_up = Instant::now() + MEMORY_WAIT_MAX;
        while is_memory_exhausted() && Instant::now() < give_up {
            sleep(MEMORY_POLL).await;
        }
        Turn(Some((permit, Instant::now() + TURN)))
    }

    pub(super) fn is_held(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn end(&mut self) {
        self.0 = None;
    }

    /// Ends the turn when it expires. Never returns if it has already ended. This method is cancel safe.
    pub(super) async fn expire(&mut self) {
        let Some((_, until)) = self.0 else { return std::future::pending().await };
        sleep_until(until).await;
        self.end();
    }
}

/// A period in which a watch does not read from its member.
pub(super) struct Pause {
    until: Instant,
    permit: Option<SemaphorePermit<'static>>,
}

impl Pause {
    pub(super) fn begin() -> Pause {
        Pause { until: Instant::now() + GRACE, permit: None }
    }

    /// Waits for the end of the period. Returns false if the watch must be suspended. This method is cancel safe.
    pub(super) async fn extend(&mut self) -> bool {
        sleep_until(self.until).await;
        if self.permit.is_some() {
            return false;
        }
        self.until += PAUSE_MAX;
        self.permit = PAUSED.try_acquire().ok();
        self.permit.is_some()
    }
}
