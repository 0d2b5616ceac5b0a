//! Counts the operations of a load and records their latencies.

use std::time::{Duration, Instant};

use super::histogram::Histogram;

/// The counts and latencies between [`Meter::start`] and [`Meter::stop`].
#[derive(Clone, Debug, Default)]
pub struct Meter {
    since: Option<Instant>,
    measured: Duration,
    last_success: Option<Instant>,
    /// The longest time without a successful operation.
    pub longest_pause: Duration,
    /// Latencies of successful operations.
    pub latency: Histogram,
    /// The same latencies, with one histogram per second.
    pub seconds: Vec<Histogram>,
    /// Failed operations.
    pub errors: u64,
    /// Bytes of messages received.
    pub bytes: u64,
    /// All successful operations since the load began, measured or not.
    pub done: u64,
    /// The raw header block of the first failure.
    pub first_error: Option<String>,
}

impl Meter {
    /// Discards the previous measurement and starts a new one.
    pub fn start(&mut self) {
        let (done, first_error) = (self.done, self.first_error.take());
        *self = Meter { since: Some(Instant::now()), done, first_error, ..Meter::default() };
    }

    /// Ends the measurement.
    pub fn stop(&mut self) {
        if let Some(since) = self.since.take() {
            self.measured = since.elapsed();
            self.longest_pause = self.longest_pause.max(self.last_success.unwrap_or(since).elapsed());
        }
    }

    /// Records a successful operation.
    pub fn succeeded(&mut self, sent: Instant, bytes: usize) {
        self.done += 1;
        if let Some(since) = self.since {
            let now = Instant::now();
            self.longest_pause = self.longest_pause.max(now - self.last_success.replace(now).unwrap_or(since));
            let nanoseconds = now.duration_since(sent).as_nanos() as u64;
            self.latency.add(nanoseconds);
            self.bytes += bytes as u64;
            let second = now.duration_since(since).as_secs() as usize;
            if self.seconds.len() <= second {
                self.seconds.resize_with(second + 1, Histogram::default);
            }
            self.seconds[second].add(nanoseconds);
        }
    }

    /// Records a failed operation.
    pub fn failed(&mut self, block: &[u8]) {
        self.errors += u64::from(self.since.is_some());
        self.first_error.get_or_insert_with(|| String::from_utf8_lossy(block).into_owned());
    }

    /// Checks that every operation since the load began has succeeded.
    ///
    /// # Errors
    /// If an operation failed.
    pub fn check(&self) -> Result<(), String> {
        self.first_error
            .as_ref()
            .map_or(Ok(()), |block| Err(format!("an operation failed; its header block: {block:?}")))
    }

    /// Returns the measured time.
    pub fn measured(&self) -> Duration {
        self.since.map_or(self.measured, |since| since.elapsed())
    }

    /// Returns the successful operations in the measured time.
    pub fn count(&self) -> u64 {
        self.latency.count()
    }

    /// Divides `time` by the number of successful operations, in microseconds.
    pub fn per_operation_us(&self, time: Duration) -> f64 {
        time.as_secs_f64() * 1e6 / self.count().max(1) as f64
    }

    /// Returns the operations per second.
    pub fn rate(&self) -> f64 {
        self.count() as f64 / self.measured().as_secs_f64().max(1e-9)
    }
}
