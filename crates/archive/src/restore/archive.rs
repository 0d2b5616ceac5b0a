//! Loads the catalogs of all timelines, and describes their gaps and restorable points.

use std::fmt;

use crate::catalog::{self, Catalog};
use crate::records::{self, Cause, FORMAT, Hex, Manifest, Mark, Timeline};
use crate::succession::{self, Claim, SKEW_MS_MAX, Succession, silence_ms};
use crate::{Error, Store, layout};

/// A listing is not atomic, so one that races with an upload or a cleanup can show a gap that never existed. It is
/// repeated until two in a row agree, up to this many times.
const LISTINGS_MAX: usize = 4;
/// If no record is left, the timelines numbered below this are searched for bases.
const UNLISTED_MAX: u32 = 32;
/// A contender checks the owner once per interval, so it can be that late to see both the start and the end of the
/// owner's silence.
const REVIEW_INTERVALS: u64 = 2;
const NEAREST: &str = "the nearest restorable point";

#[derive(Debug)]
pub struct Archive {
    /// The timelines, in ascending order of number.
    pub catalogs: Vec<Catalog>,
    /// The timelines whose own record cannot be used.
    pub unreadable: Vec<(u32, Error)>,
}

impl Archive {
    /// Lists the archive, which may be in use. Fails if it has no timeline.
    pub fn load(store: &dyn Store) -> Result<Self, Error> {
        let missing = || Error::other("there is no backup archive at this location; use the server's --backup-url");
        Self::find(store)?.ok_or_else(missing)
    }

    /// Works like [`Archive::load`], but returns `None` if there is no timeline.
    pub fn find(store: &dyn Store) -> Result<Option<Self>, Error> {
        let mut archive = Self { catalogs: Vec::new(), unreadable: Vec::new() };
        let mut last = 0;
        for number in catalog::numbers(store)? {
            let path = layout::timeline(number);
            last = number;
            match records::read::<Timeline>(store, &path) {
                Ok(None) => {}
                Ok(Some(Timeline { format, .. })) if format != FORMAT => {
                    let message = format!("{path} has format {format}, which needs a newer release");
                    archive.unreadable.push((number, Error::Other(message)));
                }
                Ok(Some(timeline)) => archive.catalogs.push(load_settled(store, number, &timeline)?),
                Err(error @ Error::Corrupt { .. }) => match load_without_record(store, number)? {
                    Some(catalog) => archive.add_damaged(catalog, error),
                    None => archive.unreadable.push((number, error)),
                },
                Err(error) => return Err(error),
            }
        }
        // If the newest records were deleted, an older timeline must not pass for the newest.
        for number in last.saturating_add(1)..last.saturating_add(if last == 0 { UNLISTED_MAX } else { 2 }) {
            if let Some(catalog) = load_without_record(store, number)? {
                archive.add_damaged(catalog, Error::corrupt(&layout::timeline(number), "it is missing"));
            }
        }
        Ok(Some(archive).filter(|it| !it.catalogs.is_empty() || !it.unreadable.is_empty()))
    }

    fn add_damaged(&mut self, mut catalog: Catalog, error: Error) {
        catalog.problems.push(Error::other(format!("{error}, so the timeline's cluster ID and origin are unknown")));
        self.catalogs.push(catalog);
    }

    /// Returns the timeline with this number, or all readable ones.
    pub fn select(&self, number: Option<u32>) -> Result<&[Catalog], Error> {
        let Some(number) = number else { return Ok(&self.catalogs) };
        if let Some((_, error)) = self.unreadable.iter().find(|it| it.0 == number) {
            return Err(Error::other(error));
        }
        let catalog = self.catalogs.iter().find(|catalog| catalog.number == number).ok_or_else(|| {
            let numbers: Vec<_> = self.catalogs.iter().map(|catalog| catalog.number.to_string()).collect();
            Error::other(format!("the archive has no timeline {number}; it has {}", numbers.join(", ")))
        })?;
        Ok(std::slice::from_ref(catalog))
    }

    /// Returns the timelines that a restore of the latest state chooses from: the owner, and those that may take over
    /// from it. In an archive that only 0.1.3 and earlier have written, these are all timelines.
    pub fn contenders(&self) -> Vec<&Catalog> {
        if !self.catalogs.iter().any(|catalog| catalog.is_owner) {
            return self.catalogs.iter().collect();
        }
        let claims: Vec<_> = self.catalogs.iter().map(Catalog::claim).collect();
        Succession::of(&claims).contenders.into_iter().map(|at| &self.catalogs[at]).collect()
    }

    /// Returns a timeline that a copy of the same cluster wrote at the same time as `catalog`.
    pub(super) fn twin_of(&self, catalog: &Catalog) -> Option<&Catalog> {
        let claims: Vec<_> = self.catalogs.iter().map(Catalog::claim).collect();
        let own = self.catalogs.iter().position(|it| it.number == catalog.number)?;
        succession::twin(&claims, own).map(|at| &self.catalogs[at])
    }

    /// Returns how much longer the owner must stay silent before the newest contender counts as its successor. Until
    /// then, that contender may be a test cluster beside a running owner. `now_ms` is the time since the Unix epoch.
    pub fn unconfirmed_ms(&self, now_ms: u64) -> u64 {
        self.silence_left_ms(now_ms, 0)
    }

    /// Returns how much longer the newest contender may need to take over the archive, if it is still running.
    pub fn takeover_ms(&self, now_ms: u64) -> u64 {
        self.silence_left_ms(now_ms, REVIEW_INTERVALS)
    }

    /// Returns the rest of the owner's silence, extended by `intervals` of the newest contender.
    fn silence_left_ms(&self, now_ms: u64, intervals: u64) -> u64 {
        let claims: Vec<_> = self.catalogs.iter().map(Catalog::claim).collect();
        let contenders = Succession::of(&claims).contenders;
        let Some((&newest, earlier)) = contenders.split_last() else { return 0 };
        let Claim { timeline, head, .. } = claims[newest];
        // 0.1.3 and earlier name no interval, and never take over. Without a head, assume the previous interval.
        let latest = contenders.iter().rev().find_map(|at| claims[*at].head);
        let Some(interval_ms) = latest.and_then(|head| head.interval_ms) else { return 0 };
        let Some(silence_ms) = earlier.iter().map(|at| silence_ms(claims[*at].head, interval_ms)).max() else {
            return 0;
        };
        let written_ms = head.map_or(0, |head| head.mark.time_ms);
        let age_ms = written_ms.max(now_ms.saturating_sub(SKEW_MS_MAX)).saturating_sub(timeline.created_ms);
        silence_ms.saturating_add(interval_ms.saturating_mul(intervals)).saturating_sub(age_ms)
    }

    /// Returns the highest revision that any timeline is known to have reached.
    pub(crate) fn highest_revision(&self) -> i64 {
        self.highest_revision_before(u32::MAX)
    }

    /// Returns the same for the timelines before `number`.
    pub(super) fn highest_revision_before(&self, number: u32) -> i64 {
        let earlier = self.catalogs.iter().filter(|catalog| catalog.number < number);
        let marks = earlier.flat_map(|it| it.marks().chain(it.timeline.start.as_ref().map(|start| start.mark)));
        marks.map(|mark| mark.revision).max().unwrap_or(0)
    }

    /// Describes a restorable point, with the flags that select it.
    pub fn point(&self, timeline: u32, Mark { revision, time_ms, .. }: Mark) -> String {
        let several = self.catalogs.len() + self.unreadable.len() > 1;
        let timeline = if several { format!("--timeline {timeline} ") } else { String::new() };
        format!("revision {revision} at {} (use {timeline}--to-revision {revision})", time_text(time_ms))
    }

    /// Describes the nearest restorable points, each a timeline and a mark.
    pub(super) fn nearest(&self, before: Option<(u32, Mark)>, after: Option<(u32, Mark)>) -> String {
        let point = |(timeline, mark)| self.point(timeline, mark);
        match (before.map(point), after.map(point)) {
            (Some(before), Some(after)) => format!("{NEAREST}s are {before} and {after}"),
            (Some(point), None) | (None, Some(point)) => format!("{NEAREST} is {point}"),
            (None, None) => "no other point of this timeline is known to be restorable".to_owned(),
        }
    }
}

/// Replaces the [nearest](Archive::nearest) points that an error offers with advice on finding verified ones.
pub(super) fn withdraw_points(error: Error) -> Error {
    match error.to_string().split_once(NEAREST) {
        Some((cause, _)) => Error::other(format!("{cause}`cetera backup verify` names the latest restorable point")),
        None => error,
    }
}

/// Loads a timeline whose record is lost, with the ID in its newest manifest. Returns `None` if it has no manifest.
fn load_without_record(store: &dyn Store, number: u32) -> Result<Option<Catalog>, Error> {
    let files = store.list(&layout::bases(number), None)?;
    for file in files.iter().rev().filter(|file| file.path.ends_with(layout::MANIFEST)) {
        let (id, created_ms) = match records::read::<Manifest>(store, &file.path) {
            Ok(Some(manifest)) => (manifest.timeline_id, manifest.mark.time_ms),
            Ok(None) | Err(Error::Corrupt { .. }) => continue,
            Err(error) => return Err(error),
        };
        // With this cause, the user must choose between this timeline and older ones.
        let cause = Cause::Bootstrap;
        let timeline =
            Timeline { format: FORMAT, id, cluster_id: Hex(0), history: String::new(), cause, created_ms, start: None };
        return load_settled(store, number, &timeline).map(Some);
    }
    Ok(None)
}

fn load_settled(store: &dyn Store, number: u32, timeline: &Timeline) -> Result<Catalog, Error> {
    let faults = |catalog: &Catalog| {
        (gaps(catalog).iter().map(|gap| gap.after.index).collect::<Vec<_>>(), catalog.problems.len())
    };
    let (mut catalog, mut previous) = (Catalog::load(store, number, timeline.clone())?, (Vec::new(), 0));
    for _ in 1..LISTINGS_MAX {
        if faults(&catalog) == previous && !catalog.bases.is_empty() {
            break;
        }
        previous = faults(&catalog);
        catalog = Catalog::load(store, number, timeline.clone())?;
    }
    Ok(catalog)
}

/// Returns whether a timeline has no usable base, although it once had one.
pub(super) fn has_lost_its_bases(catalog: &Catalog) -> bool {
    let had_base = catalog.head.as_ref().is_some_and(|head| head.base.is_some())
        || catalog.base_files.iter().any(|(_, file)| file.path.ends_with(layout::MANIFEST));
    had_base && catalog.bases.is_empty()
}

/// A part of a timeline that cannot be restored.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Gap {
    /// The end of the preceding window.
    pub after: Mark,
    /// The start of the next window or, for a tail, the latest point that the cluster is known to have reached.
    pub until: Mark,
    /// The last entry of the first missing run.
    pub missing_through: u64,
    /// Whether no window follows.
    pub is_tail: bool,
    /// Whether the next window is a base that was uploaded ahead of the log, which a running cluster then catches up.
    pub is_pending: bool,
}

/// Returns the gaps after the first window, in ascending order.
pub fn gaps(catalog: &Catalog) -> Vec<Gap> {
    let windows = catalog.windows();
    let mut reach = catalog.reach().unwrap_or_default();
    // A damaged base still shows how far the cluster got.
    let manifests = catalog.base_files.iter().filter(|(_, file)| file.path.ends_with(layout::MANIFEST));
    reach.index = manifests.map(|(name, _)| name.index).fold(reach.index, u64::max);
    let mut gaps = Vec::new();
    for (position, window) in windows.iter().enumerate() {
        let (after, next) = (window.to, windows.get(position + 1));
        let until = next.map_or(reach, |next| next.from);
        if until.index > after.index {
            let resumes = catalog.chunks.iter().map(|(name, _)| name.first).find(|first| *first > after.index);
            let missing_through = resumes.map_or(until.index, |first| until.index.min(first - 1));
            let head_is_behind = catalog.head.as_ref().is_some_and(|head| head.mark.index <= after.index);
            let is_pending = next.is_some() && resumes.is_none() && head_is_behind;
            gaps.push(Gap { after, until, missing_through, is_tail: next.is_none(), is_pending });
        }
    }
    gaps
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { after, until, missing_through, .. } = self;
        match after.index + 1 {
            first if first == *missing_through => write!(f, "log entry {first} is")?,
            first => write!(f, "log entries {first} to {missing_through} are")?,
        }
        let state = if self.is_pending { "not uploaded yet" } else { "missing" };
        write!(f, " {state} after revision {}", after.revision)?;
        let until = format!("revision {} at {}", until.revision, time_text(until.time_ms));
        match self.is_tail {
            true => write!(f, ", although the cluster reached {until}"),
            false => write!(f, ", and the next base has {until}"),
        }
    }
}

/// Formats a time in UTC with milliseconds, as `--to-time` accepts it.
pub fn time_text(time_ms: u64) -> String {
    let time = i64::try_from(time_ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", time.unwrap_or(jiff::Timestamp::MAX))
}
