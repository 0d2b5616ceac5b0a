//! Logs slow requests with their caller and a breakdown of their latency.
//!
//! Messages and fields match etcd's, followed by extra fields. The breakdown shows what this member was doing while the
//! request was in flight: syncing the log, applying entries or running a long read. The remainder is the network, other
//! members' disks and waiting for a CPU.

use std::cell::Cell;
use std::fmt::Write as _;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use cetera_log::{self as log, quote, rfc3339};
use cetera_net::clock;
use cetera_proto::grpc::Code;
use cetera_proto::services::{Method, MethodId};
use cetera_services::summary::{RequestSummary, abridged};
use cetera_services::transport::Status;

/// Per frontend thread. Suppressed requests are counted.
const LINES_PER_SECOND: u32 = 10;
const KEYS_MAX: usize = 8;
const KEY_BYTES_MAX: usize = 256;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Activity {
    Sync,
    Apply,
    Read,
}

const ACTIVITIES: [(Activity, &str); 3] = [
    (Activity::Sync, "write and sync the log"),
    (Activity::Apply, "apply entries"),
    (Activity::Read, "read the store"),
];

const RECORD_THRESHOLD: Duration = Duration::from_millis(5);
const HISTORY_MAX: usize = 128;

static HISTORY: Mutex<History> = Mutex::new(History { all: Vec::new(), next: 0 });

/// A ring buffer of slow activities, with their end times and durations.
struct History {
    all: Vec<(Activity, Instant, Duration)>,
    next: usize,
}

impl History {
    fn add(&mut self, activity: Activity, ended: Instant, took: Duration) {
        let this = (activity, ended, took);
        match self.all.get_mut(self.next) {
            Some(oldest) => *oldest = this,
            None => self.all.push(this),
        }
        self.next = (self.next + 1) % HISTORY_MAX;
    }

    /// Returns how long each activity overlapped the interval.
    fn during(&self, began: Instant, ended: Instant) -> [Duration; ACTIVITIES.len()] {
        ACTIVITIES.map(|(activity, _)| {
            let matching = self.all.iter().filter(|(other, ..)| *other == activity);
            let within = matching.map(|(_, end, took)| {
                let start = end.checked_sub(*took).unwrap_or(*end).max(began);
                (*end).min(ended).saturating_duration_since(start)
            });
            within.sum::<Duration>().min(ended - began)
        })
    }
}

pub(crate) fn record(activity: Activity, took: Duration) {
    if took >= RECORD_THRESHOLD {
        HISTORY.lock().unwrap_or_else(PoisonError::into_inner).add(activity, Instant::now(), took);
    }
}

/// The thresholds and rate limit of one frontend thread.
pub(crate) struct Slow {
    apply: Duration,
    unary: Duration,
    second: Cell<u64>,
    logged: Cell<u32>,
    suppressed: Cell<u32>,
}

impl Slow {
    pub(crate) fn new(apply: Duration, unary: Duration) -> Slow {
        Slow { apply, unary, second: Cell::new(0), logged: Cell::new(0), suppressed: Cell::new(0) }
    }

    pub(super) fn exceeds(&self, took: Duration) -> bool {
        took > self.apply.min(self.unary)
    }

    /// Returns the number of requests suppressed since the last line, or `None` to suppress this one.
    fn rate_limit(&self) -> Option<u32> {
        let second = clock::now_ms() / 1_000;
        if self.second.replace(second) != second {
            self.logged.set(0);
        }
        if self.logged.get() >= LINES_PER_SECOND {
            self.suppressed.set(self.suppressed.get() + 1);
            return None;
        }
        self.logged.set(self.logged.get() + 1);
        Some(self.suppressed.take())
    }

    pub(super) fn report(
        &self,
        method: &Method,
        caller: (&str, Option<&str>),
        summary: &RequestSummary,
        status: &Status,
        took: Duration,
    ) {
        let Some(suppressed) = self.rate_limit() else { return };
        let ended = Instant::now();
        let began = ended.checked_sub(took).unwrap_or(ended);
        let overlap = HISTORY.lock().unwrap_or_else(PoisonError::into_inner).during(began, ended);
        let mut steps: Vec<(&str, Duration)> = ACTIVITIES.iter().map(|(_, name)| *name).zip(overlap).collect();
        steps.push(("wait for others", took.saturating_sub(overlap.iter().sum())));
        steps.retain(|(_, took)| !took.is_zero());
        let (client, user) = (caller.0, caller.1.unwrap_or_default());
        let request = text(summary);
        let error = if status.code == 0 { String::new() } else { abridged(&status.message).to_owned() };
        if took > self.apply {
            log::warning!(
                "apply request took too long",
                "took" = took,
                "expected-duration" = self.apply,
                "prefix" = prefix(method, summary),
                "request" = request,
                "response" = Code::from_number(status.code).name(),
                "error" = error,
                "method" = method.path,
                "remote" = client,
                "user" = user,
                "phases" = Phases(&steps),
                "left-out" = suppressed
            );
            let start = clock::unix_ms().saturating_sub(took.as_millis() as u64);
            let shown = |(step, took): &(&str, Duration)| {
                format!("'{step}'  (duration: {})", cetera_formats::format_duration(*took))
            };
            log::info!(
                "trace",
                "operation" = method.name,
                "detail" = format!("{{{request}}}"),
                "duration" = took,
                "start" = rfc3339(Duration::from_millis(start)),
                "end" = rfc3339(Duration::from_millis(clock::unix_ms())),
                "steps" = steps.iter().map(shown).collect::<Vec<_>>(),
                "step_count" = steps.len()
            );
        }
        if took > self.unary {
            let start = clock::unix_ms().saturating_sub(took.as_millis() as u64);
            log::warning!(
                "request stats",
                "start time" = rfc3339(Duration::from_millis(start)),
                "time spent" = took,
                "remote" = client,
                "response type" = method.path,
                "request content" = request,
                "user" = user
            );
        }
    }
}

struct Phases<'a>(&'a [(&'a str, Duration)]);

impl log::Field for Phases<'_> {
    fn render(&self, out: &mut String) {
        for (at, (name, took)) in self.0.iter().enumerate() {
            out.push(if at == 0 { '{' } else { ',' });
            quote(name, out);
            out.push(':');
            took.render(out);
        }
        out.push_str(if self.0.is_empty() { "{}" } else { "}" });
    }
}

/// Returns etcd's prefix for read-only requests.
fn prefix(method: &Method, summary: &RequestSummary) -> &'static str {
    match method.id {
        MethodId::Range => "read-only range ",
        MethodId::Txn if summary.is_read_only() => "read-only txn ",
        _ => "",
    }
}

/// Escapes and truncates a key.
fn shown(key: &[u8]) -> impl std::fmt::Display {
    key[..key.len().min(KEY_BYTES_MAX)].escape_ascii()
}

/// Formats a request approximately as etcd does.
fn text(summary: &RequestSummary) -> String {
    let mut text = String::new();
    for keys in summary.keys.iter().take(KEYS_MAX) {
        let _ = write!(text, "{}:<key:\"{}\" ", keys.verb, shown(&keys.key));
        if !keys.range_end.is_empty() {
            let _ = write!(text, "range_end:\"{}\" ", shown(&keys.range_end));
        }
        text.push_str("> ");
    }
    if summary.keys.len() > KEYS_MAX {
        let _ = write!(text, "and {} more ", summary.keys.len() - KEYS_MAX + summary.omitted_keys);
    }
    for (name, value) in &summary.fields {
        let _ = write!(text, "{name}:{:?} ", abridged(value));
    }
    text.truncate(text.trim_end().len());
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn background_activity_is_reported_by_its_overlap_with_a_request() {
        let (ms, now) = (Duration::from_millis, Instant::now());
        let mut history = History { all: Vec::new(), next: 0 };
        history.add(Activity::Apply, now, ms(300));
        history.add(Activity::Sync, now - ms(50), ms(10));
        assert_eq!(history.during(now - ms(100), now + ms(10)), [ms(10), ms(100), ms(0)]);
        assert_eq!(history.during(now, now + ms(10)), [ms(0); 3]);
        // The oldest entries are evicted.
        (0..HISTORY_MAX).for_each(|_| history.add(Activity::Read, now, ms(1)));
        assert_eq!((history.all.len(), history.during(now - ms(100), now)), (HISTORY_MAX, [ms(0), ms(0), ms(100)]));
    }

    #[test]
    fn log_lines_are_rate_limited() {
        let slow = Slow::new(Duration::ZERO, Duration::ZERO);
        let logged = (0..10 * LINES_PER_SECOND).filter_map(|_| slow.rate_limit()).count();
        assert!(logged <= 2 * LINES_PER_SECOND as usize, "{logged} in about no time");
    }
}
