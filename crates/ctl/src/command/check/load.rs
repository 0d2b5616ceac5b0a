//! Many clients that write at once.

use crate::command::progress::Progress;
use crate::command::signal::Stop;
use crate::connect::rpc;
use crate::exit::Exit;
use cetera_etcd::Client;
use cetera_proto::etcdserverpb::PutRequest;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep_until};

/// How far behind its pace a load may be and still catch up. Timers are not finer than a millisecond.
const CATCH_UP: Duration = Duration::from_millis(10);
/// Between two looks at how far it is.
const TELL_EVERY: Duration = Duration::from_millis(250);

/// What is written.
pub(super) struct Load {
    pub(super) prefix: String,
    /// Of a key, behind the prefix.
    pub(super) key_bytes: usize,
    pub(super) value_bytes: usize,
}

/// How the writes went. Times are in seconds.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// Writes that succeeded.
    pub(super) count: u64,
    /// Of the times they took.
    pub(super) sum: f64,
    /// Of the squares of these times.
    pub(super) squares: f64,
    pub(super) slowest: f64,
    /// From the first to the last.
    pub(super) seconds: f64,
    /// How often each error was met.
    pub(super) errors: BTreeMap<String, u64>,
}

impl Outcome {
    /// Writes a second.
    pub(super) fn rate(&self) -> f64 {
        self.count as f64 / self.seconds.max(f64::MIN_POSITIVE)
    }

    /// The standard deviation of the times.
    pub(super) fn deviation(&self) -> f64 {
        let count = self.count.max(1) as f64;
        let mean = self.sum / count;
        (self.squares / count - mean * mean).max(0.0).sqrt()
    }

    fn succeeded(&mut self, took: Duration) {
        let took = took.as_secs_f64();
        self.count += 1;
        self.sum += took;
        self.squares += took * took;
        self.slowest = self.slowest.max(took);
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

/// When the next write is due, for all clients.
struct Pace {
    start: Instant,
    next: Instant,
    period: Duration,
    end: Option<Instant>,
    /// Writes begun, and how many there shall be.
    begun: u64,
    all: u64,
}

impl Pace {
    /// The time of one more write; None if there are enough.
    fn turn(&mut self, now: Instant) -> Option<Instant> {
        let due = self.next.max(now.checked_sub(CATCH_UP).unwrap_or(now));
        if self.begun >= self.all || self.end.is_some_and(|end| due >= end) {
            return None;
        }
        self.begun += 1;
        self.next = due + self.period;
        Some(due)
    }

    fn show(&self, progress: &mut Progress) {
        match self.end {
            Some(end) => {
                let (past, all) = (self.start.elapsed().as_secs(), (end - self.start).as_secs());
                progress.show(past, all, &format!("{all} s"));
            }
            None => progress.show(self.begun, self.all, &format!("{} keys", self.all)),
        }
    }
}

impl Load {
    /// So many writes a second for so long. Returns also whether the user has ended it.
    pub(super) async fn at_rate(
        &self,
        clients: Vec<Client>,
        rate: u32,
        duration: Duration,
        progress: Progress,
    ) -> Result<(Outcome, bool), Exit> {
        let start = Instant::now();
        let (period, end) = (Duration::from_secs(1) / rate, Some(start + duration));
        self.run(clients, Pace { start, next: start, period, end, begun: 0, all: u64::MAX }, progress).await
    }

    /// So many writes, as fast as they go.
    pub(super) async fn so_many(
        &self,
        clients: Vec<Client>,
        all: u64,
        progress: Progress,
    ) -> Result<(Outcome, bool), Exit> {
        let start = Instant::now();
        let pace = Pace { start, next: start, period: Duration::ZERO, end: None, begun: 0, all };
        self.run(clients, pace, progress).await
    }

    async fn run(&self, clients: Vec<Client>, pace: Pace, mut progress: Progress) -> Result<(Outcome, bool), Exit> {
        let (start, mut stop) = (pace.start, Stop::new()?);
        let pace = Arc::new(Mutex::new(pace));
        let mut writers = JoinSet::new();
        for client in clients {
            let (prefix, sizes) = (self.prefix.clone(), (self.key_bytes, self.value_bytes));
            writers.spawn(write(client.with_timeout(None), Arc::clone(&pace), prefix, sizes));
        }
        let (mut outcome, mut interrupted) = (Outcome::default(), false);
        let mut look = interval(TELL_EVERY);
        loop {
            tokio::select! {
                writer = writers.join_next() => match writer {
                    Some(ended) => outcome.add(ended.map_err(Exit::error)?),
                    None => break,
                },
                _ = look.tick() => lock(&pace).show(&mut progress),
                () = stop.wait(), if !interrupted => {
                    // Writes under way are waited for, so that none comes after the cleaning up.
                    interrupted = true;
                    lock(&pace).all = 0;
                }
            }
        }
        outcome.seconds = start.elapsed().as_secs_f64();
        Ok((outcome, interrupted))
    }
}

/// One client's part.
async fn write(
    client: Client,
    pace: Arc<Mutex<Pace>>,
    prefix: String,
    (key_bytes, value_bytes): (usize, usize),
) -> Outcome {
    let mut outcome = Outcome::default();
    loop {
        let turn = lock(&pace).turn(Instant::now());
        let Some(due) = turn else { return outcome };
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

fn lock(pace: &Mutex<Pace>) -> MutexGuard<'_, Pace> {
    // Each change is one assignment after the other: a panic leaves nothing that would be wrong.
    pace.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pace_is_kept_and_ends() {
        let start = Instant::now() + Duration::from_secs(1);
        let period = Duration::from_millis(100);
        let end = Some(start + 3 * period);
        let mut pace = Pace { start, next: start, period, end, begun: 0, all: u64::MAX };
        assert_eq!(pace.turn(start), Some(start));
        assert_eq!(pace.turn(start), Some(start + period));
        // What was missed is not made up for.
        let late = start + 2 * period + Duration::from_millis(50);
        assert_eq!(pace.turn(late), Some(late - CATCH_UP));
        assert_eq!(pace.turn(late), None);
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
