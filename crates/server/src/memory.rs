//! Applies `--memory-limit`: measures the process's anonymous memory for the [`Budget`], and returns freed memory to
//! the operating system so that the measurement falls again after a burst.

pub mod pages;

use std::path::Path;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use cetera_config::MemoryLimit;
use cetera_formats::Size;
use cetera_log as log;
use cetera_services::NodeAccess as _;
use cetera_services::budget::Budget;

pub use crate::heap::set_purge;
use crate::heap::{self, PURGE};
use crate::metrics::process::MEMORY;
use crate::node_thread::NodeHandle;
use crate::system::{anonymous_bytes, cgroup, installed_bytes};

/// Interval between measurements. The budget's headroom covers the growth within one interval.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// The interval while less than half of the limit is in use, or there is no limit.
const RELAXED_SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// The intervals while the size is steady: below a quarter of the limit, and without a limit.
const STEADY_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
const UNLIMITED_SAMPLE_INTERVAL: Duration = Duration::from_secs(3);
/// The size is steady once this many samples in a row have changed by less than [`STEADY_BYTES`].
const STEADY_SAMPLES: u64 = 5;
const STEADY_BYTES: usize = 1 << 20;
/// How much freed memory the allocator of a busy member can accumulate before a sample detects it.
const SLACK_BYTES: usize = 64 << 20;
/// How long memory counts as short after a high sample. Under load, a purge lowers the size only briefly.
const SHORTAGE_TIME: Duration = Duration::from_secs(2);
/// How long the member's own data must fill the limit before the first warning.
const WARNING_DELAY: Duration = Duration::from_secs(3);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Returns the limit in bytes, and where it comes from.
fn resolve(limit: MemoryLimit) -> (Option<usize>, String) {
    match limit {
        MemoryLimit::Bytes(bytes) => (Some(bytes), "--memory-limit".to_owned()),
        MemoryLimit::Off => (None, "--memory-limit".to_owned()),
        MemoryLimit::Auto => match cgroup::limit(Path::new("/")) {
            Some((bytes, file)) => (Some(bytes), file.display().to_string()),
            None => (None, "no cgroup limit was found".to_owned()),
        },
    }
}

/// Returns the memory limit of the process's cgroup.
pub fn cgroup_limit() -> Option<usize> {
    resolve(MemoryLimit::Auto).0
}

/// Returns the limit, or else the size of the machine's memory.
pub(crate) fn available_bytes(limit: MemoryLimit) -> usize {
    resolve(limit).0.or_else(installed_bytes).unwrap_or(usize::MAX)
}

/// Returns the most data that may wait for the disk.
pub(crate) fn backlog_bytes(limit: MemoryLimit) -> usize {
    cetera_node::limits::backlog_bytes(available_bytes(limit))
}

/// Sets the limit of the node's budget, and starts the thread that measures memory until the node stops.
pub(crate) fn monitor(node: NodeHandle, limit: MemoryLimit) -> std::io::Result<JoinHandle<()>> {
    let budget = node.memory();
    let (limit, source) = resolve(limit);
    let shown = limit.map_or_else(|| "none".to_owned(), |bytes| Size(bytes).to_string());
    log::info!("configured the memory limit", "limit" = shown, "source" = source);
    if limit.is_some() && anonymous_bytes().is_none() {
        log::warning!("cannot measure this process's memory, so the limit covers only clients; mount /proc");
    }
    budget.set_limit(limit);
    MEMORY.observe(Arc::clone(&budget));
    thread::Builder::new().name("cetera-memory".into()).spawn(move || run(&node, &budget))
}

/// Returns the size above which the allocator must keep no freed memory.
fn shortage_bytes(limit: usize) -> usize {
    limit.saturating_sub(SLACK_BYTES).clamp(limit / 2, limit - limit / 4)
}

fn run(node: &NodeHandle, budget: &Budget) {
    let limit = budget.limit().unwrap_or(usize::MAX);
    let mut warning = Warning::default();
    let (mut bytes, mut steady_samples, mut short_at) = (0, 0, None);
    while !node.has_ended() {
        let before = std::mem::replace(&mut bytes, anonymous_bytes().unwrap_or(0));
        short_at = (bytes > shortage_bytes(limit)).then(Instant::now).or(short_at);
        let is_short = short_at.is_some_and(|at| at.elapsed() < SHORTAGE_TIME);
        // The allocator purges only while it is in use, so an idle member would keep its peak size.
        if let Some(purge) = PURGE.get() {
            purge(is_short);
        }
        if is_short {
            bytes = anonymous_bytes().unwrap_or(bytes);
        }
        steady_samples = if bytes.abs_diff(before) < STEADY_BYTES { steady_samples + 1 } else { 0 };
        if steady_samples == STEADY_SAMPLES {
            heap::settled();
        }
        budget.measured(bytes);
        crate::conditions::sample_rejections(node);
        if warning.is_due(budget.is_full(), Instant::now()) {
            log::warning!(
                "memory is nearly exhausted; large requests are served at a minimal rate",
                "used" = Size(bytes).to_string(),
                "limit" = Size(limit).to_string(),
                "hint" = "delete keys and compact, or give the member more memory and raise --memory-limit",
            );
        }
        node.wait_for_end(match steady_samples >= STEADY_SAMPLES {
            true if budget.limit().is_none() => UNLIMITED_SAMPLE_INTERVAL,
            true if bytes < limit / 4 => STEADY_SAMPLE_INTERVAL,
            _ if bytes < limit / 2 => RELAXED_SAMPLE_INTERVAL,
            _ => SAMPLE_INTERVAL,
        });
    }
}

/// Limits the rate of the warning, and suppresses it for short peaks.
#[derive(Default)]
struct Warning {
    full_since: Option<Instant>,
    logged_at: Option<Instant>,
}

impl Warning {
    fn is_due(&mut self, is_full: bool, now: Instant) -> bool {
        self.full_since = is_full.then(|| self.full_since.unwrap_or(now));
        let is_due = self.full_since.is_some_and(|since| now - since >= WARNING_DELAY)
            && self.logged_at.is_none_or(|at| now - at >= WARNING_INTERVAL);
        if is_due {
            self.logged_at = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_limit_leaves_a_larger_share_to_the_allocator() {
        assert_eq!([64, 128, 192, 1024].map(|limit| shortage_bytes(limit << 20) >> 20), [32, 64, 128, 768]);
    }

    #[test]
    fn a_lasting_shortage_is_logged_once_a_minute() {
        let (mut warning, start) = (Warning::default(), Instant::now());
        let is_full = |second| second < 2 || (10..100).contains(&second);
        let due = (0..200).filter(|second| warning.is_due(is_full(*second), start + Duration::from_secs(*second)));
        assert_eq!(due.collect::<Vec<_>>(), [13, 73]);
    }
}
