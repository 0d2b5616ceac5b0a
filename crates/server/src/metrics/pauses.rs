//! Records the longest recent step, sync and queue wait by cause, so that an operator can explain a latency spike.

use std::fmt::Write as _;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use cetera_net::clock;
use cetera_node::shell::Phase;
use cetera_storage::vfs::background::Activity;

/// A pause is reported during its own period and the next, so a scrape every minute misses none.
const PERIOD_MS: u64 = 60_000;
/// Shorter pauses are not worth a lock.
const PAUSE_MIN: Duration = Duration::from_millis(1);

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Pause {
    Step(Phase),
    /// A write and sync of the log, and the background work that overlapped it.
    Sync(Option<Activity>),
    /// Events waited for the node.
    NodeQueue(Wait),
    /// Entries waited for the log thread.
    LogQueue(Wait),
    /// Replies, watch events or a timer waited for a frontend thread.
    FrontendQueue,
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Wait {
    /// The consumer was working on an earlier batch.
    Busy,
    /// The consumer was free, but was not scheduled.
    Cpu,
    /// Another thread held the log to add or release segments.
    Segments,
}

impl Wait {
    /// Returns the main cause of a wait, of which the consumer was `free` for the last part.
    pub(crate) fn of(waited: Duration, free: Duration) -> Wait {
        if free > waited / 2 { Wait::Cpu } else { Wait::Busy }
    }
}

/// Every pause, with its `stage` and `cause` labels.
const SERIES: [(Pause, &str, &str); 19] = [
    (Pause::Step(Phase::Replication), "step", "replication"),
    (Pause::Step(Phase::Install), "step", "snapshot"),
    (Pause::Step(Phase::Apply), "step", "apply"),
    (Pause::Step(Phase::Bookkeeping), "step", "bookkeeping"),
    (Pause::Step(Phase::Compaction), "step", "compaction"),
    (Pause::Step(Phase::Publish), "step", "publish"),
    (Pause::Sync(None), "sync", "disk"),
    (Pause::Sync(Some(Activity::Snapshot)), "sync", "snapshot"),
    (Pause::Sync(Some(Activity::Backup)), "sync", "backup"),
    (Pause::Sync(Some(Activity::Rewrite)), "sync", "rewrite"),
    (Pause::Sync(Some(Activity::FileRemoval)), "sync", "file_removal"),
    (Pause::Sync(Some(Activity::Preallocation)), "sync", "preallocation"),
    (Pause::Sync(Some(Activity::Checkpoint)), "sync", "checkpoint"),
    (Pause::NodeQueue(Wait::Busy), "node_queue", "step"),
    (Pause::NodeQueue(Wait::Cpu), "node_queue", "cpu"),
    (Pause::LogQueue(Wait::Busy), "log_queue", "sync"),
    (Pause::LogQueue(Wait::Segments), "log_queue", "segments"),
    (Pause::LogQueue(Wait::Cpu), "log_queue", "cpu"),
    (Pause::FrontendQueue, "frontend_queue", "cpu"),
];

static LONGEST: Mutex<[Longest; SERIES.len()]> = Mutex::new([Longest([(0, Duration::ZERO); 2]); _]);

/// The number and the longest pause of an even and an odd period.
#[derive(Copy, Clone, Default)]
struct Longest([(u64, Duration); 2]);

impl Longest {
    fn add(&mut self, took: Duration, now_ms: u64) {
        let period = now_ms / PERIOD_MS;
        let slot = &mut self.0[(period % 2) as usize];
        *slot = (period, took).max(*slot);
    }

    fn get(&self, now_ms: u64) -> Duration {
        let recent = self.0.iter().filter(|(period, _)| period + 1 >= now_ms / PERIOD_MS);
        recent.map(|(_, took)| *took).max().unwrap_or_default()
    }
}

pub(crate) fn record(pause: Pause, took: Duration) {
    if took >= PAUSE_MIN
        && let Some(at) = SERIES.iter().position(|(known, ..)| *known == pause)
    {
        LONGEST.lock().unwrap_or_else(PoisonError::into_inner)[at].add(took, clock::now_ms());
    }
}

pub(super) fn render(out: &mut String) {
    let name = "cetera_longest_pause_seconds";
    let help = "The longest step, log sync or queue wait that ended in the last one to two minutes.";
    let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} gauge");
    let (all, now_ms) = (*LONGEST.lock().unwrap_or_else(PoisonError::into_inner), clock::now_ms());
    for ((_, stage, cause), longest) in SERIES.iter().zip(all) {
        let _ = writeln!(out, "{name}{{cause=\"{cause}\",stage=\"{stage}\"}} {}", longest.get(now_ms).as_secs_f64());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_reported_for_at_least_one_period_and_at_most_two() {
        let mut longest = Longest::default();
        longest.add(Duration::from_secs(3), PERIOD_MS - 1);
        longest.add(Duration::from_secs(1), PERIOD_MS - 1);
        longest.add(Duration::from_secs(2), PERIOD_MS);
        let seen = [2 * PERIOD_MS - 1, 2 * PERIOD_MS, 3 * PERIOD_MS].map(|now_ms| longest.get(now_ms).as_secs());
        assert_eq!(seen, [3, 2, 0]);
        longest.add(Duration::from_secs(1), 4 * PERIOD_MS);
        assert_eq!(longest.get(4 * PERIOD_MS).as_secs(), 1);
    }
}
