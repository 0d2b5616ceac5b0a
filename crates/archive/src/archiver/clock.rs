//! Reads the member's clocks, and notices when the wall clock jumps.

/// The two clocks are read one after the other, so a smaller difference between their steps is not a jump.
const JUMP_MS_MIN: u64 = 1_000;

#[derive(Copy, Clone, Debug)]
pub(super) struct Clock {
    /// The wall-clock time, for marks.
    pub(super) now_ms: u64,
    /// The monotonic time, for timers.
    pub(super) elapsed_ms: u64,
    /// See [`crate::chunk::Header::jumped_ms`].
    pub(super) jumped_ms: u64,
    /// How far the wall clock may be ahead, and the elapsed time at which that doubt last grew.
    doubt: (u64, u64),
}

impl Clock {
    pub(super) fn new(now_ms: u64, elapsed_ms: u64) -> Self {
        Self { now_ms, elapsed_ms, jumped_ms: 0, doubt: (0, 0) }
    }

    pub(super) fn set(&mut self, now_ms: u64, elapsed_ms: u64) {
        let expected_ms = self.now_ms + elapsed_ms.saturating_sub(self.elapsed_ms);
        (self.now_ms, self.elapsed_ms) = (now_ms, elapsed_ms.max(self.elapsed_ms));
        if now_ms >= expected_ms + JUMP_MS_MIN {
            self.jumped_ms = self.jumped_ms.saturating_add(now_ms - expected_ms);
            self.suspect(self.doubt.0.saturating_add(now_ms - expected_ms));
        } else if expected_ms >= now_ms + JUMP_MS_MIN {
            self.jumped_ms = self.jumped_ms.saturating_sub(expected_ms - now_ms);
            self.doubt.0 = self.doubt.0.saturating_sub(expected_ms - now_ms);
        }
    }

    /// Returns how much time may have passed since `earlier`. The monotonic clock stops while a machine is suspended,
    /// so a forward jump of the wall clock also counts.
    pub(super) fn ms_since(self, earlier: Self) -> u64 {
        (self.elapsed_ms - earlier.elapsed_ms).max(self.now_ms.saturating_sub(earlier.now_ms))
    }

    /// Records that the wall clock may be this far ahead.
    pub(super) fn suspect(&mut self, ahead_ms: u64) {
        self.doubt = (self.doubt.0.max(ahead_ms), self.elapsed_ms);
    }

    /// Returns the wall-clock time without the forward jumps of the last `period_ms`, so that they expire nothing.
    pub(super) fn settled_ms(&mut self, period_ms: u64) -> u64 {
        if self.elapsed_ms - self.doubt.1 >= period_ms {
            self.doubt.0 = 0;
        }
        self.now_ms.saturating_sub(self.doubt.0)
    }
}
