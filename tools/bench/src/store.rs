//! Measures a large store: loading, cold reads, compaction, restarts after a kill, and space reclamation.
//!
//! Each value encodes its key and write count, so every read is also verified.

pub(crate) mod model;

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cetera_testbed::cli::{Arg, ArgMatches, value};
use tokio::time::sleep;

use self::model::{Keys, Model, RandomReads, Scan, SharedModel, VALUE_BYTES, Writes};
use crate::files::{self, disk_bytes};
use crate::load::unary::Load;
use crate::operations::{self, BACKGROUND_PUTS, IN_FLIGHT, TIMEOUT};
use crate::rng::Rng;
use crate::rpc;
use crate::suite::members::{Members, Transport, megabytes};
use crate::suite::results::Figures;
use crate::suite::{Benchmark, Job, setting, window};

/// The size of a key and its value.
const ENTRY_BYTES: u64 = VALUE_BYTES as u64 + 16;
const KEYS_PER_GIB: u64 = (1 << 30) / VALUE_BYTES as u64;
/// The load rate is measured separately for this many equal slices of the keys.
const SLICES: u64 = 20;
/// The gets or pages in flight.
const READS_IN_FLIGHT: usize = 4;
/// The part `overwrite` uses at most 256 MiB of values.
const OVERWRITE_KEYS: u64 = KEYS_PER_GIB / 4;
const LARGE_VALUE_BYTES: usize = 1_000_000;

/// The benchmark's settings.
#[derive(Debug)]
pub struct Store {
    keys: u64,
    rounds: u32,
    window: Duration,
    /// Dropping the page cache affects the whole machine, so a smoke run does not.
    drops_cache: bool,
}

impl Benchmark for Store {
    const NAME: &str = "store";
    const ABOUT: &str = "Measure and verify a large store through compaction and kills";
    const PARTS: &[&str] = &["large-value", "overwrite", "large-store"];

    fn args() -> Vec<Arg> {
        vec![
            setting::<f64>("gib", "Live data; the disk needs three times as much", "20", "0.02"),
            setting::<u32>("rounds", "Kills, rounds of overwrites, and hundreds of large writes", "10", "1"),
            setting::<f64>("seconds", "Measured time per step", "10", "1"),
        ]
    }

    fn read(args: &ArgMatches) -> Result<Store, String> {
        let keys = (value::<f64>(args, "gib") * KEYS_PER_GIB as f64) as u64;
        if keys < 10_000 {
            return Err("--gib must be at least 0.01".to_owned());
        }
        Ok(Store { keys, rounds: value(args, "rounds"), window: window(args)?, drops_cache: !args.get_flag("smoke") })
    }

    async fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> Result<(), String> {
        let gib = self.keys.div_ceil(KEYS_PER_GIB);
        // The quota counts every revision that has not been compacted.
        let quota = format!("--quota-backend-bytes={}", gib << 32);
        let mut members = Members::start(job, 1, Transport::Plain, &[quota]).await?;
        // Memory grows with `--gib`.
        members.memory_cap = members.memory_cap.max(gib << 29);
        match job.part {
            "large-value" => members.guard(TIMEOUT, self.large_value(&members, figures)).await,
            "overwrite" => members.guard(TIMEOUT, self.overwrite(&members, figures)).await,
            _ => members.guard(TIMEOUT * gib as u32, self.large_store(&members, figures)).await,
        }
    }
}

impl Store {
    /// Overwrites one large value many times, and measures memory after a compaction.
    async fn large_value(&self, members: &Members, figures: &mut Figures) -> Result<(), String> {
        let client = members.first().client()?;
        for n in 0..self.rounds * 100 {
            let value = Bytes::from(vec![n as u8; LARGE_VALUE_BYTES]);
            client.put("large", value).await.map_err(|error| format!("put {n} failed: {error}"))?;
        }
        compact_all(&members.address(), false).await?;
        figures.set("memory_mb", megabytes(self.lowest(|| members.memory()).await));
        Ok(())
    }

    /// Repeatedly overwrites all keys and compacts, and measures the highest disk usage before and after compaction.
    async fn overwrite(&self, members: &Members, figures: &mut Figures) -> Result<(), String> {
        let (address, keys) = (members.address(), self.keys.min(OVERWRITE_KEYS));
        let (model, dir) = (Model::shared(keys), &members.first().launch.data_dir);
        let (mut before, mut after) = (0, 0);
        for _ in 0..=self.rounds {
            write_each(&address, &model, 0..keys, 1).await?;
            before = disk_bytes(dir).max(before);
            compact_all(&address, false).await?;
            after = self.lowest(|| disk_bytes(dir)).await.max(after);
        }
        figures.set("live_mb", megabytes(keys * ENTRY_BYTES));
        figures.set("disk_before_compaction_mb", megabytes(before));
        figures.set("disk_after_compaction_mb", megabytes(after));
        Ok(())
    }

    /// Samples a value until it has not fallen for one window, and returns its minimum.
    async fn lowest(&self, sample: impl Fn() -> u64) -> u64 {
        let (mut lowest, mut since) = (u64::MAX, Instant::now());
        while since.elapsed() < self.window {
            let current = sample();
            if current < lowest {
                (lowest, since) = (current, Instant::now());
            }
            sleep(self.window / 50).await;
        }
        lowest
    }

    async fn large_store(&self, members: &Members, figures: &mut Figures) -> Result<(), String> {
        let (address, keys, model) = (members.address(), self.keys, Model::shared(self.keys));
        let random_puts = |seed| {
            let writes = Writes::new(&model, Keys::Random(keys, Rng::new(seed)), BACKGROUND_PUTS);
            Load::start(&address, 1, BACKGROUND_PUTS, Rc::new(RefCell::new(writes)))
        };
        let mut rates = Vec::new();
        for slice in 0..SLICES {
            rates.push(write_each(&address, &model, keys * slice / SLICES..keys * (slice + 1) / SLICES, 1).await?);
        }
        figures.set("fill_first_ops_s", rates[0]);
        figures.set("fill_slowest_ops_s", rates.iter().copied().fold(f64::INFINITY, f64::min));
        figures.set_series("fill_ops_s_by_slice", rates);
        figures.set("live_mb", megabytes(keys * ENTRY_BYTES));
        figures.set("disk_mb", megabytes(disk_bytes(&members.first().launch.data_dir)));
        figures.set("memory_mb", megabytes(members.memory()));

        figures.set("page_cache_dropped", u8::from(self.drops_cache && drop_page_cache()).into());
        let (puts, reads) = (random_puts(1), Rc::new(RefCell::new(RandomReads::new(keys, READS_IN_FLIGHT))));
        let reads = Load::start(&address, 1, READS_IN_FLIGHT, reads);
        reads.measure();
        sleep(self.window).await;
        figures.set_meter("cold_get", &reads.stop().await?);
        puts.stop().await?;

        // Overwriting every second key leaves garbage in all segments, and overwriting a range twice empties some. That
        // is more garbage than the revision log may keep, so segments must be rewritten.
        for (range, step) in [(0..keys, 2), (0..keys / 8, 1), (0..keys / 8, 1)] {
            write_each(&address, &model, range, step).await?;
        }
        let (compacted, rewritten) =
            operations::before_and_during(random_puts(2), self.window, figures, self.compact(members)).await?;
        figures.set("compaction_s", compacted.as_secs_f64());
        figures.set("rewrite_s", rewritten.as_secs_f64());

        let (mut rng, mut slowest) = (Rng::new(3), Duration::ZERO);
        for _ in 0..self.rounds {
            let puts = random_puts(rng.next_u64());
            sleep(Duration::from_millis(rng.within(200, 1_500))).await;
            members.first().kill()?;
            puts.abandon().await;
            slowest = slowest.max(members.first().start().await?);
        }
        figures.set("restart_worst_s", slowest.as_secs_f64());

        let (started, scan) = (Instant::now(), Rc::new(RefCell::new(Scan::new(&model, keys, READS_IN_FLIGHT))));
        Load::start(&address, 1, READS_IN_FLIGHT, scan).complete().await?;
        figures.set("scan_s", started.elapsed().as_secs_f64());
        Ok(())
    }

    /// Compacts, and waits until no segment has been removed for one window. Returns the time until the response, and
    /// until the last removal.
    async fn compact(&self, members: &Members) -> Result<(Duration, Duration), String> {
        let (dir, started) = (members.first().launch.data_dir.join("member/log"), Instant::now());
        compact_all(&members.address(), true).await?;
        let (compacted, mut segments, mut removed) = (started.elapsed(), files::names(&dir), Instant::now());
        while removed.elapsed() < self.window {
            sleep(self.window / 50).await;
            let previous = std::mem::replace(&mut segments, files::names(&dir));
            if !previous.is_subset(&segments) {
                removed = Instant::now();
            }
        }
        Ok((compacted, removed - started))
    }
}

/// Writes every `step`th key of a range once, and returns the puts per second.
async fn write_each(address: &str, model: &SharedModel, keys: Range<u64>, step: usize) -> Result<f64, String> {
    Ok(operations::fill(address, Writes::new(model, Keys::Each(keys.step_by(step)), IN_FLIGHT)).await?.rate())
}

pub(crate) async fn compact_all(address: &str, is_physical: bool) -> Result<(), String> {
    rpc::compact(address, rpc::read(address).await?, is_physical).await
}

/// Returns whether the page cache was dropped, which requires root.
pub(crate) fn drop_page_cache() -> bool {
    // Dirty pages cannot be dropped.
    // SAFETY: `sync` has no arguments and cannot fail.
    unsafe { libc::sync() };
    std::fs::write("/proc/sys/vm/drop_caches", "3").is_ok()
}
