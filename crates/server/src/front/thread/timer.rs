//! Schedules a frontend thread's ticks, which slow down while it has nothing to time.

use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

use tokio::time::{Instant, Sleep};

use crate::metrics::pauses::{self, Pause};
use crate::system::thread_cpu_time;

/// Interval between service ticks and deadline checks.
const TICK: Duration = Duration::from_millis(100);
/// The tick for the shortest progress interval, 100 ms. Notifications are sent on ticks, so [`TICK`] would double it.
const TICK_MIN: Duration = Duration::from_millis(10);
/// Even an idle thread must notice a change in the member's health, and let go of old states.
pub(super) const IDLE_TICK: Duration = Duration::from_secs(1);
/// How late Tokio's timers fire on an idle machine.
const PRECISION: Duration = Duration::from_millis(2);

pub(super) struct Timer {
    busy: Duration,
    idle: Duration,
    ticked_at: Instant,
    sleep: Pin<Box<Sleep>>,
    /// When [`Timer::is_busy`] was last called, and the thread's CPU time then.
    sampled: (Instant, Duration),
}

impl Timer {
    /// The ticks delay progress notifications by a small part of their interval. Zero means the default.
    pub(super) fn new(progress_interval: Duration) -> Timer {
        let [busy, idle] = [(TICK, 10), (IDLE_TICK, 100)].map(|(most, parts)| {
            if progress_interval.is_zero() { most } else { (progress_interval / parts).clamp(TICK_MIN, most) }
        });
        let now = Instant::now();
        Timer {
            busy,
            idle: idle.max(busy),
            ticked_at: now.checked_sub(busy).unwrap_or(now),
            sleep: Box::pin(tokio::time::sleep_until(now)),
            sampled: (now, thread_cpu_time()),
        }
    }

    /// Returns whether to tick at the start of a turn. Any turn ends the idle interval, so input sees a recent clock.
    pub(super) fn take_tick(&mut self) -> bool {
        let now = Instant::now();
        let is_due = now >= self.ticked_at + self.busy;
        if is_due {
            self.ticked_at = now;
            // On a quiet member, only a late tick reveals that the process was stalled.
            pauses::record(Pause::FrontendQueue, now.saturating_duration_since(self.sleep.deadline() + PRECISION));
        }
        is_due
    }

    /// Returns whether this thread has used more than half of a CPU since the last call.
    pub(super) fn is_busy(&mut self) -> bool {
        let (at, used) = std::mem::replace(&mut self.sampled, (Instant::now(), thread_cpu_time()));
        2 * self.sampled.1.saturating_sub(used) > (self.sampled.0 - at).max(self.busy)
    }

    /// Has the task woken for the next tick, or after `alarm` if that is sooner.
    pub(super) fn arm(&mut self, is_idle: bool, alarm: Option<Duration>, cx: &mut Context<'_>) {
        let tick = self.ticked_at + if is_idle { self.idle } else { self.busy };
        let deadline = alarm.map_or(tick, |alarm| tick.min(Instant::now() + alarm));
        if deadline != self.sleep.deadline() {
            self.sleep.as_mut().reset(deadline);
        }
        if self.sleep.as_mut().poll(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
    }
}
