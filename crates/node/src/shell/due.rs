//! Tracks when the node thread must step the node even though no event has arrived.

use std::time::Duration;

/// How long a due background slice waits for a gap between batches.
const SLICE_DELAY_MAX: Duration = Duration::from_millis(1);

const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The additional interval on an idle member whose disk has space.
const DISK_CHECK_SLACK: Duration = Duration::from_secs(3);

pub(super) struct Due {
    tick: Duration,
    /// How long the tick may wait for another reason to step.
    pub(super) tick_slack: Duration,
    disk_check: Duration,
    /// Log bytes written since the last disk check.
    pub(super) logged_bytes: u64,
    /// When the next background slice is due, if any remain.
    slice: Option<Duration>,
    /// Whether events have arrived since the last slice.
    pub(super) has_had_events: bool,
    /// The wake-up time that the node requested, if any.
    wake: Option<Duration>,
}

impl Due {
    pub(super) fn at_once(now: Duration) -> Self {
        Self {
            tick: now,
            tick_slack: Duration::ZERO,
            disk_check: now,
            logged_bytes: 0,
            slice: None,
            has_had_events: false,
            wake: None,
        }
    }

    /// Returns the earliest time at which a step is due.
    pub(super) fn first(&self) -> Duration {
        [self.slice, self.wake].into_iter().flatten().fold(self.tick + self.tick_slack, Duration::min)
    }

    pub(super) fn has_slices(&self) -> bool {
        self.slice.is_some()
    }

    /// Returns whether to run a slice now. A due slice runs in a gap between batches, or after waiting too long for
    /// one.
    pub(super) fn is_slice(&self, now: Duration, is_gap: bool) -> bool {
        self.slice.is_some_and(|due| if is_gap { due <= now } else { due + SLICE_DELAY_MAX <= now })
    }

    /// If a tick is due, schedules the next one after `every` and returns how late this one is.
    pub(super) fn ticks(&mut self, now: Duration, every: Duration) -> Option<Duration> {
        let late = now.checked_sub(self.tick)?;
        self.tick = now + every;
        Some(late)
    }

    pub(super) fn disk_check_due(&mut self, now: Duration, logged_bytes_max: u64) -> bool {
        let is_idle = self.logged_bytes == 0 && !self.tick_slack.is_zero();
        let slack = if is_idle { DISK_CHECK_SLACK } else { Duration::ZERO };
        let disk_check_due = now >= self.disk_check + slack || self.logged_bytes >= logged_bytes_max;
        if disk_check_due {
            (self.disk_check, self.logged_bytes) = (now + DISK_CHECK_INTERVAL, 0);
        }
        disk_check_due
    }

    /// Updates the timers after a step that ran from `began` to `ended`. `more` says that slices remain, `slice` that
    /// one just ran, and `wake` is the node's requested wake-up time.
    pub(super) fn stepped(
        &mut self,
        (began, ended): (Duration, Duration),
        more: bool,
        slice: bool,
        wake: Option<Duration>,
    ) {
        self.wake = wake;
        self.slice = match self.slice {
            _ if !more => None,
            Some(due) if !slice => Some(due),
            // Pause for as long as the slice took, which limits slices to half a core while there is other work.
            _ if std::mem::take(&mut self.has_had_events) => Some(ended + (ended - began)),
            _ => Some(ended),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slices_pause_only_after_events() {
        let ms = Duration::from_millis;
        let mut due = Due::at_once(ms(100));
        due.has_had_events = true;
        due.stepped((ms(0), ms(2)), true, true, None);
        assert_eq!(due.first(), ms(4));
        due.stepped((ms(4), ms(6)), true, true, None);
        assert_eq!(due.first(), ms(6));
    }
}
