//! Estimates when the quota or the disk will be full, and finds the prefix that is responsible.

#[cfg(test)]
mod tests;
mod trend;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use cetera_config::{Config, Retention};
use cetera_formats::printable;
use cetera_mvcc::View;
use cetera_node::auto::{Report, Topic, Warning};
use cetera_node::space::Budget;
use cetera_node::{Published, evidence};
use cetera_storage::compression::Part;
use cetera_storage::datadir;
use cetera_storage::vfs::Vfs;

use self::trend::{Outlook, Trend};

/// From this usage on, the quota gets a warning even if the store is not growing.
const FULL_PERCENT: u64 = 80;
/// The period that shows whether the store is growing now.
const RECENT: Duration = Duration::from_secs(4);
/// The baseline for finding a growing prefix advances whenever the store has changed by this part of its size.
const BASELINE_DIVISOR: u64 = 50;
/// The approximate size of a record, apart from its payload.
const RECORD_BYTES: u64 = 24;
/// The most folders and keys that are examined to find a prefix.
const FOLDERS_MAX: (usize, usize) = (2_000, 100_000);
const QUARANTINE: &str = " Its directory member/wrong-state holds the data that a repair has replaced, and can be \
    moved to another volume.";

/// The latest estimates, which the status reads.
#[derive(Default)]
pub(crate) struct Forecast(Mutex<Estimates>);

#[derive(Default)]
struct Estimates {
    compacts_when_full: bool,
    warnings: Vec<Warning>,
    /// The sentences that tell an operator where to make room.
    space_advice: String,
    /// While the store is filling something, the size of each folder a short while ago.
    baseline: Option<Sizes>,
}

type Sizes = BTreeMap<Vec<u8>, u64>;
/// The free bytes for the write-ahead log and for the store.
type Spaces = [Option<i64>; 2];

impl Forecast {
    pub(crate) fn add_to(&self, report: &mut Report) {
        let estimates = self.lock();
        (report.warnings, report.compacts_when_full) = (estimates.warnings.clone(), estimates.compacts_when_full);
        for finding in report.findings.iter_mut() {
            if finding.condition().is_some_and(|it| it.row().lacks_space) {
                finding.text += &estimates.space_advice;
            }
        }
    }

    /// Names the prefix that has grown the most recently, or else the largest one. Returns `None` if no
    /// prefix stands out, or if nothing `is_filling` and this member has no warning either.
    pub(crate) fn growth(&self, published: &Published, is_filling: bool) -> Option<String> {
        let baseline = self.lock().baseline.clone();
        if baseline.is_none() && !is_filling && published.alarms.is_empty() {
            return None;
        }
        let sizes = sizes(&published.view);
        // A folder has the name of its subfolder for as long as that is its only content.
        let earlier = |baseline: &Sizes, name: &Vec<u8>| {
            baseline.range(name.clone()..).next().filter(|(found, _)| found.starts_with(name)).map_or(0, |it| *it.1)
        };
        let grown = baseline.map(|baseline| {
            sizes.iter().map(|(name, bytes)| (name.clone(), bytes.saturating_sub(earlier(&baseline, name)))).collect()
        });
        let total = sizes.values().max().copied().unwrap_or(0);
        let is_significant = |grown: &Sizes| grown.values().any(|bytes| *bytes > total / 1_000);
        match grown.filter(is_significant) {
            Some(grown) => Some(format!("The fastest-growing prefix is {}", responsible(&grown)?)),
            None => Some(format!("The largest prefix is {}", responsible(&sizes)?)),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Estimates> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the size of the whole store and of two levels of folders, with their history.
fn sizes(view: &View) -> Sizes {
    let found = view.folders((b"", b"/"), 2, b"", FOLDERS_MAX);
    std::iter::once(found.total).chain(found.folders).map(|folder| (folder.name, folder.all.bytes)).collect()
}

/// Describes the innermost folder that has most of the bytes, or else the largest one.
fn responsible(sizes: &Sizes) -> Option<String> {
    let (root, total) = sizes.first_key_value().filter(|(_, total)| **total > 0)?;
    let folders = || sizes.iter().skip(1);
    let major = folders().filter(|(_, bytes)| 2 * **bytes > *total).max_by_key(|(name, _)| name.len());
    let largest = || folders().filter(|(_, bytes)| 5 * **bytes > *total).max_by_key(|(_, bytes)| **bytes);
    let (name, bytes) = major.or_else(largest).or((root.len() > 1).then_some((root, total)))?;
    let name = printable(&name[..name.len().min(200)]);
    Some(format!("{name} ({}%). `cetera du` and `cetera top` show more.", (100 * bytes / total).min(100)))
}

/// Returns the part of the quota that history takes.
pub(crate) fn history_bytes(published: &Published) -> u64 {
    let (live, all) = (published.view.totals_of_prefix(b""), published.view.records_of_prefix(b""));
    let history = all.bytes - live.bytes + (all.revisions - live.keys) * RECORD_BYTES;
    history.min(published.db_bytes)
}

/// Samples the store and the disk.
pub(crate) struct Forecaster {
    vfs: Arc<dyn Vfs>,
    /// The directories of the write-ahead log and of the store, and the space that each must keep free.
    dirs: [PathBuf; 2],
    reserve_bytes: u64,
    has_wal_dir: bool,
    budget: Budget,
    quota_bytes: Option<u64>,
    /// History does not count toward an outage that is further away than this, because compaction will come first.
    history_horizon: Duration,
    store: Trend,
    live: Trend,
    disks: [Trend; 2],
    /// The space that the segments of the write-ahead log take.
    allocation: Trend,
    /// [`Published::retained_log_bytes`] at the last sample.
    retained: u64,
    /// The store's compression ratio at the last sample.
    ratio: f64,
    /// The next baseline, and the size of the store when it was taken.
    next_baseline: Option<(Sizes, u64)>,
}

impl Forecaster {
    pub(crate) fn new(config: &Config, vfs: Arc<dyn Vfs>, budget: Budget) -> Forecaster {
        let member = config.data_dir.join("member");
        let history_horizon = match config.auto_compaction {
            _ if config.compact_when_full => Duration::ZERO,
            Some(Retention::Time(time)) => 2 * time,
            Some(Retention::Revisions(_)) | None => Duration::MAX,
        };
        Forecaster {
            vfs,
            dirs: [member.join(datadir::WAL), member],
            reserve_bytes: budget.reserve(),
            has_wal_dir: config.wal_dir.is_some(),
            budget,
            quota_bytes: config.quota_bytes,
            history_horizon,
            store: Trend::default(),
            live: Trend::default(),
            disks: Default::default(),
            allocation: Trend::default(),
            retained: 0,
            ratio: 1.0,
            next_baseline: None,
        }
    }

    /// Takes a sample at `now`, and updates `forecast`.
    pub(crate) fn sample(&mut self, published: &Published, now: Duration, forecast: &Forecast) {
        let (bytes, history) = (published.db_bytes, history_bytes(published));
        self.ratio = published.compression.totals(Part::Store).ratio().unwrap_or(1.0);
        self.reserve_bytes = published.facts.reserve_bytes;
        self.store.record(now, bytes as i64);
        self.live.record(now, (bytes - history) as i64);
        let history_percent = (100 * history / bytes.max(1)) as u32;
        let quota = self.quota_bytes.filter(|_| published.alarms.is_empty());
        let quota = quota.and_then(|quota| self.quota_warning(quota, bytes, history));
        let spaces = self.free_bytes();
        let disk = self.disk_warning(now, spaces, published.retained_log_bytes, 2 * history > bytes);
        // Until it is reclaimed, the store's garbage looks like other files.
        let disk = disk.filter(|it| it.is_store || it.seconds_left.is_none() || !published.facts.is_reclaiming);
        let warnings = quota.into_iter().chain(disk);
        let (saved, (_, is_automatic)) = (published.view.saved_bytes(), crate::metrics::backup_flags());
        let warnings = warnings.chain(self.restore_warning(bytes, saved, is_automatic));
        let warnings: Vec<_> = warnings.map(|warning| Warning { history_percent, ..warning }).collect();
        let is_filling = !published.alarms.is_empty() || warnings.iter().any(Warning::is_of_keys);
        let space_advice = self.space_advice(spaces, published.fenced);
        forecast.lock().space_advice = space_advice;
        forecast.lock().warnings = warnings;
        forecast.lock().compacts_when_full = self.history_horizon.is_zero() && !published.is_learner;
        if !is_filling {
            (self.next_baseline, forecast.lock().baseline) = (None, None);
        } else if self.next_baseline.as_ref().is_none_or(|(_, then)| bytes.abs_diff(*then) > bytes / BASELINE_DIVISOR) {
            let sizes = sizes(&published.view);
            let earlier = self.next_baseline.replace((sizes.clone(), bytes));
            forecast.lock().baseline = Some(earlier.map_or(sizes, |(earlier, _)| earlier));
        }
    }

    fn free_bytes(&self) -> Spaces {
        self.dirs.each_ref().map(|dir| i64::try_from(self.vfs.free_bytes(dir).ok()?).ok())
    }

    /// Gives the free space of each volume if there may be two, and mentions the state that a finished repair has left.
    fn space_advice(&self, spaces: Spaces, is_fenced: bool) -> String {
        let volumes = match spaces {
            [Some(wal), Some(data)] if self.has_wal_dir => {
                format!(" Its --data-dir has {} MiB free, and its --wal-dir {} MiB.", data >> 20, wal >> 20)
            }
            _ => String::new(),
        };
        let quarantined = self.vfs.list(&self.dirs[1].join(evidence::DIRECTORY)).unwrap_or_default();
        volumes + if quarantined.is_empty() || is_fenced { "" } else { QUARANTINE }
    }

    fn quota_warning(&self, quota: u64, bytes: u64, history: u64) -> Option<Warning> {
        let yields = self.history_horizon.is_zero();
        let is_nearly_full = 100 * ((if yields { bytes - history } else { bytes }) / FULL_PERCENT) >= quota;
        let time_left = |trend: &Trend| Some(trend.forecast(quota as i64, is_nearly_full)?.time_left);
        let (all, live) = (time_left(&self.store).filter(|left| *left < self.history_horizon), time_left(&self.live));
        // Compaction is the remedy only if it would put off the outage by much.
        let is_history = match (all, live) {
            _ if 20 * history < bytes && self.store.growth(RECENT) <= 2 * self.live.growth(RECENT).max(0) => false,
            (Some(all), Some(live)) => live > 2 * all,
            (Some(_), None) => 2 * self.live.growth(RECENT) <= self.store.growth(RECENT),
            (None, _) => live.is_none() && !yields && 2 * history > bytes,
        };
        let seconds_left = all.or(live).map(|left| left.as_secs() as i64);
        let used_percent = (100 * bytes / quota.max(1)).min(100) as u32;
        let warning =
            Warning { topic: Topic::Quota.into(), seconds_left, used_percent, is_history, ..Warning::default() };
        (seconds_left.is_some() || is_nearly_full).then_some(warning)
    }

    /// Warns if compression has let a store of `bytes` outgrow the space that a restore in its place would have.
    fn restore_warning(&self, bytes: u64, saved: u64, is_automatic: bool) -> Option<Warning> {
        // Writes need the reserve. Before them, an automatic restore keeps a snapshot beside the store.
        let needed = saved + self.reserve_bytes.max(if is_automatic { bytes } else { 0 });
        let is_short =
            saved > self.budget.base / 4 && self.vfs.free_bytes(&self.dirs[1]).is_ok_and(|free| free < needed);
        is_short.then(|| Warning { topic: Topic::Restore.into(), ..Warning::default() })
    }

    /// Estimates the space that the write-ahead log takes from the number of its files.
    fn count_allocated(&self) -> i64 {
        (self.vfs.list(&self.dirs[0]).unwrap_or_default().len() as u64 * self.budget.wal_segment) as i64
    }

    /// Samples the disks. Files are allocated in large steps, so close to the reserve, the warning does not depend on
    /// steady growth. The `retained` log counts as free space.
    fn disk_warning(&mut self, now: Duration, spaces: Spaces, retained: u64, is_history: bool) -> Option<Warning> {
        let (reserve, is_growing) = (self.reserve_bytes as i64, self.store.growth(RECENT) > 0);
        // The space of a released log returns gradually, so the release would look like growth.
        if std::mem::replace(&mut self.retained, retained) > retained + 4 * self.reserve_bytes {
            self.disks = Default::default();
        }
        let allocated = self.allocation.latest().filter(|_| !is_growing).unwrap_or_else(|| self.count_allocated());
        self.allocation.record(now, allocated);
        let stored_growth = |period| (self.store.growth(period) as f64 / self.ratio) as i64;
        // A file that was created just before the period may have been filled during it.
        let ahead =
            |period| self.allocation.growth(period).max(self.allocation.growth(period + RECENT)).clamp(0, reserve);
        // A log that grew without the store is cycling through its files, and will not go on growing.
        let is_lasting = |it: &Outlook| 2 * ahead(it.period) < it.growth || 8 * stored_growth(it.period) >= it.growth;
        // A volume that holds only the log needs no reserve. One that also holds the store is covered by its entry.
        let is_store_full = spaces[1].is_some_and(|free| free < reserve);
        let has_log_volume = self.has_wal_dir && !is_store_full;
        let volumes = spaces.into_iter().zip(&mut self.disks).zip([has_log_volume, false]);
        let disks = volumes.filter_map(|((free, trend), is_wal_dir)| {
            let (free, floor) = (free?, if is_wal_dir { 0 } else { reserve });
            let holds_log = spaces[0].is_some_and(|of_log| (of_log - free).abs() <= reserve);
            // The trend is that of the used space, which has an unknown offset.
            trend.record(now, -free.saturating_add_unsigned(if holds_log { retained } else { 0 }));
            let is_tight = |bytes| u64::try_from(free - floor).is_ok_and(|it| self.budget.is_nearly_full(it, bytes));
            let is_nearly_full = is_tight(self.store.latest().filter(|_| !is_wal_dir).map_or(0, i64::unsigned_abs));
            let may_fill = is_growing && !is_wal_dir && is_tight(u64::MAX);
            let average = may_fill.then(|| trend.average(-floor)).flatten().filter(is_lasting);
            let outlook = trend.forecast(-floor, false).into_iter().chain(average).min_by_key(|it| it.time_left);
            (outlook.is_some() || is_nearly_full).then_some((outlook, free, is_wal_dir))
        });
        let (outlook, _, is_wal_dir) = disks
            .min_by_key(|(outlook, free, _)| (outlook.as_ref().map_or(Duration::MAX, |it| it.time_left), *free))?;
        Some(Warning {
            topic: Topic::Disk.into(),
            flag: if is_wal_dir { "--wal-dir" } else { "" }.to_owned(),
            seconds_left: outlook.as_ref().map(|it| it.time_left.as_secs() as i64),
            // The write-ahead log has a second copy of recent writes, and files are allocated ahead of them.
            is_store: outlook.filter(|_| !is_wal_dir).is_some_and(|it| {
                4 * stored_growth(it.period) + if is_growing { 2 * ahead(it.period) } else { 0 } >= it.growth
            }),
            is_history,
            ..Warning::default()
        })
    }
}
