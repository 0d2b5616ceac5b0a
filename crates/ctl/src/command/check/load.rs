//! Generates a write load from many concurrent clients.

use crate::command::progress::Progress;
use crate::command::signal::Stop;
use crate::connect::rpc;
use cetera_args::exit::Exit;
use cetera_etcd::Client;
use cetera_proto::etcdserverpb::PutRequest;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep_until};

/// How far the load may fall behind schedule and still catch up. Timers have only millisecond resolution.
const CATCH_UP: Duration = Duration::from_millis(10);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Load {
    pub(super) prefix: String,
    /// The key length, excluding the prefix.
    pub(super) key_bytes: usize,
    pub(super) value_bytes: usize,
}

/// The statistics of a run. Times are in seconds.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The number of successful writes.
    pub(super) count: u64,
    pub(super) sum: f64,
    pub(super) squares: f64,
    pub(super) slowest: f64,
    /// The duration of the run.
    pub(super) seconds: f64,
    /// The number of occurrences of each error.
    pub(super) errors: BTreeMap<String, u64>,
}

impl Outcome {
    pub(super) fn rate(&self) -> f64 {
        self.count as f64 / self.seconds.max(f64::MIN_POSITIVE)
    }

    pub(super) fn deviation(&self) -> f64 {
        let count = self.count.max(1) as f64;
        let mean = self.sum / count;
        (self.squares / count - mean * mean).max(0.0).sqrt()
    }

    fn succeeded(&mut self, latency: Duration) {
        let latency = latency.as_secs_f64();
        self.count += 1;
        self.sum += latency;
        self.squares += latency * latency;
        self.slowest = self.slowest.max(latency);
    }

    fn add(&mut self, other: Outcome) {
        self.count += other.count;
        self.sum += other.sum;
        self.squares += other.squares;
        self.slowest = self.slowest.max(other.slowest);
        for (error, count) in other.errors {
            *self.errors.entry(error).or_default() += count;
        }
    }
}

struct Schedule {
    start: Instant,
    next: Instant,
    period: Duration,
    end: Option<Instant>,
    /// The number of writes started so far, which stops at `limit`.
    started: u64,
    limit: u64,
}

impl Schedule {
    /// Reserves the next write and returns when it is due, or `None` if the run is over.
    fn reserve(&mut self, now: Instant) -> Option<Instant> {
        let due = self.next.max(now.checked_sub(CATCH_UP).unwrap_or(now));
        if self.started >= self.limit || self.end.is_some_and(|end| due >= end) {
            return None;
        }
        self.started += 1;
        self.next = due + self.period;
        Some(due)
    }

    fn show(&self, progress: &mut Progress) {
        match self.end {
            Some(end) => {
                let (elapsed, total) = (self.start.elapsed().as_secs(), (end - self.start).as_secs());
                progress.show(elapsed, total, &format!("{total} s"));
            }
            None => progress.show(self.started, self.limit, &format!("{} keys", self.limit)),
        }
    }
}

impl Load {
    /// Writes at `rate` per second for `duration`. Also returns whether the user interrupted the run.
    pub(super) async fn at_rate(
        &self,
        clients: Vec<Client>,
        rate: u32,
        duration: Duration,
        progress: Progress,
    ) -> Result<(Outcome, bool), Exit> {
        let start = Instant::now();
        let (period, end) = (Duration::from_secs(1) / rate, Some(start + duration));
        self.run(clients, Schedule { start, next: start, period, end, started: 0, limit: u64::MAX }, progress).await
    }

    /// Performs `limit` writes as fast as possible. Also returns whether the user interrupted the run.
    pub(super) async fn with_count(
        &self,
        clients: Vec<Client>,
        limit: u64,
        progress: Progress,
    ) -> Result<(Outcome, bool), Exit> {
        let start = Instant::now();
        let schedule = Schedule { start, next: start, period: Duration::ZERO, end: None, started: 0, limit };
        self.run(clients, schedule, progress).await
    }

    async fn run(
        &self,
        clients: Vec<Client>,
        schedule: Schedule,
        mut progress: Progress,
    ) -> Result<(Outcome, bool), Exit> {
        let (start, mut stop) = (schedule.start, Stop::new()?);
        let schedule = Arc::new(Mutex::new(schedule));
        let mut writers = JoinSet::new();
        for client in clients {
            let (prefix, sizes) = (self.prefix.clone(), (self.key_bytes, self.value_bytes));
            writers.spawn(write(client.with_timeout(None), Arc::clone(&schedule), prefix, sizes));
        }
        let (mut outcome, mut interrupted) = (Outcome::default(), false);
        let mut ticker = interval(PROGRESS_INTERVAL);
        loop {
            tokio::select! {
                writer = writers.join_next() => match writer {
                    Some(finished) => outcome.add(finished.map_err(Exit::error)?),
                    None => break,
                },
                _ = ticker.tick() => lock(&schedule).show(&mut progress),
                () = stop.wait(), if !interrupted => {
                    // Wait for the writes in flight, so that none arrives after the cleanup.
                    interrupted = true;
                    lock(&schedule).limit = 0;
                }
            }
        }
        outcome.seconds = start.elapsed().as_secs_f64();
        Ok((outcome, interrupted))
    }
}

/// Runs the write loop of one client.
async fn write(
    client: Client,
    schedule: Arc<Mutex<Schedule>>,
    prefix: String,
    (key_bytes, value_bytes): (usize, usize),
) -> Outcome {
    let mut outcome = Outcome::default();
    loop {
        let reserve = lock(&schedule).reserve(Instant::now());
        let Some(due) = reserve else { return outcome };
        sleep_until(due).await;
        let mut key = prefix.clone().into_bytes();
        key.extend(RandomState::new().build_hasher().finish().to_be_bytes());
        key.resize(prefix.len() + key_bytes, 0);
        let start = Instant::now();
        let put = PutRequest { key: key.into(), value: vec![0; value_bytes].into(), ..Default::default() };
        match rpc::call(&client, &put).await {
            Ok(_) => outcome.succeeded(start.elapsed()),
            Err(e) => *outcome.errors.entry(e.to_string()).or_default() += 1,
        }
    }
}

fn lock(schedule: &Mutex<Schedule>) -> MutexGuard<'_, Schedule> {
    // A panic cannot leave the schedule inconsistent.
    schedule.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schedule_paces_writes_and_ends() {
        let start = Instant::now() + Duration::from_secs(1);
        let period = Duration::from_millis(100);
        let end = Some(start + 3 * period);
        let mut schedule = Schedule { start, next: start, period, end, started: 0, limit: u64::MAX };
        assert_eq!(schedule.reserve(start), Some(start));
        assert_eq!(schedule.reserve(start), Some(start + period));
        // Missed writes are skipped.
        let late = start + 2 * period + Duration::from_millis(50);
        assert_eq!(schedule.reserve(late), Some(late - CATCH_UP));
        assert_eq!(schedule.reserve(late), None);
    }

    #[test]
    fn outcomes_add_up() {
        let mut all = Outcome { seconds: 2.0, ..Outcome::default() };
        for seconds in [1, 3] {
            let mut one = Outcome::default();
            one.succeeded(Duration::from_secs(seconds));
            all.add(one);
        }
        assert_eq!((all.count, all.slowest, all.rate(), all.deviation()), (2, 3.0, 1.0, 1.0));
    }
}
