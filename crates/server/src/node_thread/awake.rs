//! A processor that stays awake while somebody writes who waits for each answer.
//!
//! One write at a time wakes a thread after another, here and on the other members, each on a processor that had nothing
//! to do meanwhile and sleeps. On a virtual machine the waking takes as long as the disk. So a thread that does nothing
//! keeps one processor awake as long as one short write follows another at once. It is of the scheduling class that gives
//! way to everything else, and when it does the kernel moves it to the next processor that would sleep.
//!
//! Other machines wake in no time, and nothing is gained. Which one this is shows in the writes themselves: now and
//! then some are made with a processor awake, and as many without.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use crate::log;

/// Entries of a write above which it is not one by somebody who waits: batches keep the machine at work.
const ENTRIES_MAX: usize = 2;
/// Time that a write may take. With a slower disk there is little to be gained.
const WRITE_MAX: Duration = Duration::from_millis(1);
/// Time from the end of a write to the next one: the answer's way to the client, and the next request's way here.
const REST_MAX: Duration = Duration::from_micros(500);
/// How many of the last 32 writes must have come like that. Writes of many who do not wait for each other rarely do.
const CLOSE_MIN: u32 = 24;
/// Writes that are compared with as many others.
const TRIAL_WRITES: u32 = 128;
/// Writes for which the outcome counts.
const VERDICT_WRITES: u32 = 16_384;
/// Processors that there may be. One is none to spare; among many, a single one that is awake is seldom the one that is
/// needed.
const PROCESSORS: std::ops::RangeInclusive<usize> = 2..=4;
/// Looks at nothing between two looks at the clock.
const SPINS: usize = 20;

const ENDS: u64 = u64::MAX;

/// Whether the writes of the log come from somebody who waits for each answer.
#[derive(Default)]
struct Rhythm {
    began: Duration,
    ended: Duration,
    /// A bit for each of the last writes: set if it was short and came soon after the one before.
    close: u32,
}

impl Rhythm {
    /// A write of that many entries begins. Times are since any fixed moment.
    fn begins(&mut self, entries: usize, now: Duration) {
        let quick = self.ended.saturating_sub(self.began) <= WRITE_MAX;
        let soon = now.saturating_sub(self.ended) <= REST_MAX;
        self.close = self.close << 1 | u32::from(quick && soon && entries <= ENTRIES_MAX);
        self.began = now;
    }

    fn ends(&mut self, now: Duration) {
        self.ended = now;
    }

    fn is_awaited(&self) -> bool {
        self.close.count_ones() >= CLOSE_MIN
    }
}

/// Finds out whether writes follow each other sooner while a processor is kept awake.
#[derive(Default)]
struct Trial {
    /// Writes since the trial began.
    writes: u32,
    last: Duration,
    /// From one write to the next, in all: first with a processor awake, then without.
    took: [Duration; 2],
}

impl Trial {
    /// Another write of somebody who waits begins. Whether to stay awake for it.
    fn begins(&mut self, now: Duration) -> bool {
        let (half, next) = (self.writes.saturating_sub(1) / TRIAL_WRITES, self.writes / TRIAL_WRITES);
        if self.writes == 0 {
            self.took = [Duration::ZERO; 2];
        } else if let Some(took) = self.took.get_mut(half as usize) {
            // One that met another's long write says nothing.
            *took += (now - self.last).min(WRITE_MAX + REST_MAX);
        }
        self.last = now;
        self.writes = (self.writes + 1) % (2 * TRIAL_WRITES + VERDICT_WRITES);
        let [awake, asleep] = self.took;
        next == 0 || (next >= 2 && awake * 8 <= asleep * 7)
    }

    /// Nobody waits: what was measured so far says nothing.
    fn interrupted(&mut self) {
        if self.writes <= 2 * TRIAL_WRITES {
            self.writes = 0;
        }
    }
}

/// Told by the log thread when it writes.
pub(super) struct Awake {
    rhythm: Rhythm,
    trial: Trial,
    stays: bool,
    epoch: Instant,
    /// Until when to stay awake, in nanoseconds since `epoch`; [`ENDS`] when the thread is to end.
    until: Arc<AtomicU64>,
    thread: Option<Thread>,
}

impl Awake {
    /// Starts the thread, if it is `wanted` and this is a machine for it. Without it nothing is lost but time.
    pub(super) fn new(wanted: bool) -> Awake {
        let (epoch, until) = (Instant::now(), Arc::<AtomicU64>::default());
        let stay = {
            let until = Arc::clone(&until);
            move || match give_way() {
                Ok(()) => stay_awake(epoch, &until),
                Err(error) => log::info!("no processor is kept awake", "error" = log::Shown(error)),
            }
        };
        let thread = (wanted && PROCESSORS.contains(&processors()))
            .then(|| thread::Builder::new().name("cetera-awake".into()).spawn(stay).ok())
            .flatten()
            .map(|handle| handle.thread().clone());
        Awake { rhythm: Rhythm::default(), trial: Trial::default(), stays: false, epoch, until, thread }
    }

    pub(super) fn write_begins(&mut self, entries: usize) {
        let now = self.epoch.elapsed();
        self.rhythm.begins(entries, now);
        self.stays = self.rhythm.is_awaited() && self.trial.begins(now);
        if !self.rhythm.is_awaited() {
            self.trial.interrupted();
        }
        self.stay_until(now + WRITE_MAX);
    }

    pub(super) fn write_ends(&mut self) {
        let now = self.epoch.elapsed();
        self.rhythm.ends(now);
        self.stay_until(now + REST_MAX);
    }

    fn stay_until(&self, until: Duration) {
        if let Some(thread) = self.thread.as_ref().filter(|_| self.stays) {
            self.until.store(nanos(until), Ordering::Relaxed);
            // Without a system call, but for the first time.
            thread.unpark();
        }
    }
}

impl Drop for Awake {
    fn drop(&mut self) {
        self.until.store(ENDS, Ordering::Relaxed);
        if let Some(thread) = &self.thread {
            thread.unpark();
        }
    }
}

/// Processors that the process may use; none if it has less time than they have: what is spent on staying awake would be
/// missing elsewhere.
#[cfg(target_os = "linux")]
fn processors() -> usize {
    let allowed = rustix::thread::sched_getaffinity(None).map_or(0, |set| set.count() as usize);
    let worth = thread::available_parallelism().map_or(0, usize::from);
    if worth < allowed { 0 } else { allowed }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

fn stay_awake(epoch: Instant, until: &AtomicU64) {
    loop {
        match until.load(Ordering::Relaxed) {
            ENDS => return,
            until if nanos(epoch.elapsed()) < until => (0..SPINS).for_each(|_| std::hint::spin_loop()),
            _ => thread::park(),
        }
    }
}

/// Puts this thread into the class that runs only where nothing else would. The lowest priority of the usual class is not
/// enough: the kernel takes a processor that it keeps awake for a busy one, and wakes another.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
fn give_way() -> std::io::Result<()> {
    let priority: libc::c_int = 0;
    // The system call itself: musl has a function for it that always fails.
    // SAFETY: the priority, which is all that the kernel takes, outlives the call; thread 0 is the one that calls.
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
fn give_way() -> std::io::Result<()> {
    Err(std::io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of a thousand writes somebody waited for, as the rhythm has it.
    fn awaited(entries: usize, write_us: u64, mut rest_us: impl FnMut(u64) -> u64) -> usize {
        let (mut rhythm, mut now) = (Rhythm::default(), Duration::from_secs(1));
        let mut write = |number| {
            now += Duration::from_micros(rest_us(number));
            rhythm.begins(entries, now);
            now += Duration::from_micros(write_us);
            rhythm.ends(now);
            rhythm.is_awaited()
        };
        (0..1000).filter(|&number| write(number)).count()
    }

    /// Of many writes, for how many a processor was kept awake.
    fn stayed(awake_us: u64, asleep_us: u64) -> f64 {
        const WRITES: u32 = 100_000;
        let (mut trial, mut now) = (Trial::default(), Duration::from_secs(1));
        let mut write = || {
            let stays = trial.begins(now);
            now += Duration::from_micros(if stays { awake_us } else { asleep_us });
            stays
        };
        f64::from((0..WRITES).map(|_| u32::from(write())).sum::<u32>()) / f64::from(WRITES)
    }

    #[test]
    fn a_processor_is_kept_awake_only_where_that_pays() {
        assert!(stayed(400, 600) > 0.98);
        assert!(stayed(580, 600) < 0.02);
        let mut trial = Trial::default();
        for write in 0..200 {
            trial.begins(Duration::from_millis(write));
        }
        trial.interrupted();
        assert!(trial.begins(Duration::from_secs(9)) && trial.writes == 1, "it begins anew");
    }

    /// Rests between writes that know nothing of each other: exponentially distributed.
    fn by_chance(mean_us: f64) -> impl FnMut(u64) -> u64 {
        let mut state = 1_u64;
        move |_| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let uniform = ((state >> 11) as f64 + 1.0) / (1_u64 << 53) as f64;
            (-uniform.ln() * mean_us) as u64
        }
    }

    #[test]
    fn who_waits_for_each_answer_is_noticed_and_a_few_late_writes_are_forgiven() {
        // All but the first, which came out of silence, and those that it takes to notice.
        assert_eq!(awaited(1, 150, |_| 250), 1000 - CLOSE_MIN as usize);
        assert!(awaited(1, 150, |number| if number % 8 == 0 { 5_000 } else { 250 }) > 900);
    }

    #[test]
    fn nobody_waits_at_a_steady_or_random_pace_on_a_slow_disk_or_behind_batches() {
        assert_eq!(awaited(1, 150, |_| 850), 0);
        assert_eq!(awaited(1, 150, by_chance(850.0)), 0);
        assert_eq!(awaited(1, 4_000, |_| 250), 0);
        assert_eq!(awaited(8, 150, |_| 250), 0);
    }
}
