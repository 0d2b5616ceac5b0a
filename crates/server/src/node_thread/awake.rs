//! Keeps one CPU awake while a client issues sequential writes (`--stay-awake`).
//!
//! A single write wakes several threads in turn, each on a CPU that has gone idle. On a virtual machine those wake-ups
//! can take as long as the fsync. While short writes arrive back to back, a `SCHED_IDLE` thread therefore spins. It
//! yields to all other threads, and the kernel then migrates it to the next idle CPU.
//!
//! Where wake-ups are fast, spinning gains nothing, so a periodic trial compares write latency with and without it.

use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use cetera_log as log;

/// Larger batches keep the CPUs busy anyway.
const ENTRIES_MAX: usize = 2;
/// With a slower disk, the gain is negligible.
const WRITE_MAX: Duration = Duration::from_millis(1);
/// The longest gap between sequential writes: one round trip to the client.
const GAP_MAX: Duration = Duration::from_micros(500);
/// How many of the last 32 writes must look sequential. Writes from independent clients rarely do.
const SEQUENTIAL_MIN: u32 = 24;
/// Writes in each half of a trial.
const TRIAL_WRITES: u32 = 128;
const DECISION_WRITES: u32 = 16_384;
/// A single CPU cannot be spared, and among many the spinning one is rarely the one needed.
const PROCESSORS: std::ops::RangeInclusive<usize> = 2..=4;
/// Spins between clock reads.
const SPINS: usize = 20;

const STOP: u64 = u64::MAX;

/// Detects a client that waits for each response before its next write.
#[derive(Default)]
struct WritePattern {
    began: Duration,
    ended: Duration,
    /// One bit per recent write, set if it was small and closely followed a fast write.
    sequential: u32,
}

impl WritePattern {
    fn begins(&mut self, entries: usize, now: Duration) {
        let quick = self.ended.saturating_sub(self.began) <= WRITE_MAX;
        let soon = now.saturating_sub(self.ended) <= GAP_MAX;
        self.sequential = self.sequential << 1 | u32::from(quick && soon && entries <= ENTRIES_MAX);
        self.began = now;
    }

    fn ends(&mut self, now: Duration) {
        self.ended = now;
    }

    fn is_sequential(&self) -> bool {
        self.sequential.count_ones() >= SEQUENTIAL_MIN
    }
}

/// Measures whether spinning shortens the interval between writes.
#[derive(Default)]
struct Trial {
    writes: u32,
    last: Duration,
    /// Total time between writes, with and without spinning.
    took: [Duration; 2],
}

impl Trial {
    /// Records the start of a sequential write and returns whether to spin for it.
    fn begins(&mut self, now: Duration) -> bool {
        let (half, next) = (self.writes.saturating_sub(1) / TRIAL_WRITES, self.writes / TRIAL_WRITES);
        if self.writes == 0 {
            self.took = [Duration::ZERO; 2];
        } else if let Some(took) = self.took.get_mut(half as usize) {
            // Cap outliers caused by unrelated slow writes.
            *took += (now - self.last).min(WRITE_MAX + GAP_MAX);
        }
        self.last = now;
        self.writes = (self.writes + 1) % (2 * TRIAL_WRITES + DECISION_WRITES);
        let [awake, asleep] = self.took;
        next == 0 || (next >= 2 && awake * 8 <= asleep * 7)
    }

    /// Discards an unfinished trial.
    fn interrupted(&mut self) {
        if self.writes <= 2 * TRIAL_WRITES {
            self.writes = 0;
        }
    }
}

/// Controls the spinning thread. The log thread reports each write to it.
pub(super) struct Awake {
    pattern: WritePattern,
    trial: Trial,
    spinning: bool,
    epoch: Instant,
    /// When to stop spinning, in nanoseconds since `epoch`. [`STOP`] ends the thread.
    until: Arc<AtomicU64>,
    /// Started on first use. `None` if it is unwanted or unavailable.
    thread: OnceCell<Option<Thread>>,
}

impl Awake {
    pub(super) fn new(wanted: bool) -> Awake {
        let (epoch, until) = (Instant::now(), Arc::default());
        let thread = if wanted && PROCESSORS.contains(&processors()) { OnceCell::new() } else { None.into() };
        Awake { pattern: WritePattern::default(), trial: Trial::default(), spinning: false, epoch, until, thread }
    }

    /// Starts the thread. A failure only costs latency.
    fn spawn(&self) -> Option<Thread> {
        let (epoch, until) = (self.epoch, Arc::clone(&self.until));
        let stay = move || match set_idle_policy() {
            Ok(()) => stay_awake(epoch, &until),
            Err(error) => log::info!(
                "--stay-awake is disabled: cannot set the idle scheduling policy",
                "error" = log::Shown(error)
            ),
        };
        Some(thread::Builder::new().name("cetera-awake".into()).spawn(stay).ok()?.thread().clone())
    }

    pub(super) fn write_begins(&mut self, entries: usize) {
        let now = self.epoch.elapsed();
        self.pattern.begins(entries, now);
        self.spinning = self.pattern.is_sequential() && self.trial.begins(now);
        if !self.pattern.is_sequential() {
            self.trial.interrupted();
        }
        self.stay_until(now + WRITE_MAX);
    }

    pub(super) fn write_ends(&mut self) {
        let now = self.epoch.elapsed();
        self.pattern.ends(now);
        self.stay_until(now + GAP_MAX);
    }

    fn stay_until(&self, until: Duration) {
        if self.spinning
            && let Some(thread) = self.thread.get_or_init(|| self.spawn())
        {
            self.until.store(nanos(until), Ordering::Relaxed);
            // This makes a system call only if the thread is parked.
            thread.unpark();
        }
    }
}

impl Drop for Awake {
    fn drop(&mut self) {
        self.until.store(STOP, Ordering::Relaxed);
        if let Some(Some(thread)) = self.thread.get() {
            thread.unpark();
        }
    }
}

/// Returns the usable CPUs, or 0 under a CPU quota, which spinning would consume.
#[cfg(target_os = "linux")]
fn processors() -> usize {
    let allowed = rustix::thread::sched_getaffinity(None).map_or(0, |set| set.count() as usize);
    let quota = thread::available_parallelism().map_or(0, usize::from);
    if quota < allowed { 0 } else { allowed }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

fn stay_awake(epoch: Instant, until: &AtomicU64) {
    loop {
        match until.load(Ordering::Relaxed) {
            STOP => return,
            until if nanos(epoch.elapsed()) < until => (0..SPINS).for_each(|_| std::hint::spin_loop()),
            _ => thread::park(),
        }
    }
}

/// A low nice level is not enough: the kernel would treat the spinning CPU as busy and wake another one.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn set_idle_policy() -> std::io::Result<()> {
    let priority: libc::c_int = 0;
    // Use the raw system call, because musl's wrapper always fails.
    // SAFETY: the kernel reads only the priority, which outlives the call. PID 0 is the calling thread.
    match unsafe { libc::syscall(libc::SYS_sched_setscheduler, 0, libc::SCHED_IDLE, &raw const priority) } {
        0 => Ok(()),
        _ => Err(std::io::Error::last_os_error()),
    }
}

/// Returns zero, which disables this module: it needs Linux's `SCHED_IDLE`.
#[cfg(not(target_os = "linux"))]
fn processors() -> usize {
    0
}

#[cfg(not(target_os = "linux"))]
fn set_idle_policy() -> std::io::Result<()> {
    Err(std::io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of 1,000 writes are detected as sequential.
    fn count_sequential(entries: usize, write_us: u64, mut gap_us: impl FnMut(u64) -> u64) -> usize {
        let (mut pattern, mut now) = (WritePattern::default(), Duration::from_secs(1));
        let mut write = |number| {
            now += Duration::from_micros(gap_us(number));
            pattern.begins(entries, now);
            now += Duration::from_micros(write_us);
            pattern.ends(now);
            pattern.is_sequential()
        };
        (0..1000).filter(|&number| write(number)).count()
    }

    /// Returns the fraction of writes with spinning enabled.
    fn spinning_fraction(awake_us: u64, asleep_us: u64) -> f64 {
        const WRITES: u32 = 100_000;
        let (mut trial, mut now) = (Trial::default(), Duration::from_secs(1));
        let mut write = || {
            let spinning = trial.begins(now);
            now += Duration::from_micros(if spinning { awake_us } else { asleep_us });
            spinning
        };
        f64::from((0..WRITES).map(|_| u32::from(write())).sum::<u32>()) / f64::from(WRITES)
    }

    #[test]
    fn the_cpu_spins_only_if_that_reduces_latency() {
        assert!(spinning_fraction(400, 600) > 0.98);
        assert!(spinning_fraction(580, 600) < 0.02);
        let mut trial = Trial::default();
        for write in 0..200 {
            trial.begins(Duration::from_millis(write));
        }
        trial.interrupted();
        assert!(trial.begins(Duration::from_secs(9)) && trial.writes == 1, "it begins anew");
    }

    /// Returns exponentially distributed gaps, as between independent writes.
    fn random_gaps(mean_us: f64) -> impl FnMut(u64) -> u64 {
        let mut state = 1_u64;
        move |_| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let uniform = ((state >> 11) as f64 + 1.0) / (1_u64 << 53) as f64;
            (-uniform.ln() * mean_us) as u64
        }
    }

    #[test]
    fn a_sequential_writer_is_detected_despite_a_few_late_writes() {
        // All but the first write and those needed for detection.
        assert_eq!(count_sequential(1, 150, |_| 250), 1000 - SEQUENTIAL_MIN as usize);
        assert!(count_sequential(1, 150, |number| if number % 8 == 0 { 5_000 } else { 250 }) > 900);
    }

    #[test]
    fn paced_writes_slow_disks_and_batches_are_not_detected_as_sequential() {
        assert_eq!(count_sequential(1, 150, |_| 850), 0);
        assert_eq!(count_sequential(1, 150, random_gaps(850.0)), 0);
        assert_eq!(count_sequential(1, 4_000, |_| 250), 0);
        assert_eq!(count_sequential(8, 150, |_| 250), 0);
    }
}
