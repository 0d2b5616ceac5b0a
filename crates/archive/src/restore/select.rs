//! Chooses the timeline, window and bases for a target from the catalogs alone.

use std::fmt::{self, Write as _};

use super::BUMP_MARGIN;
use super::archive::{Archive, Gap, gaps, has_lost_its_bases, time_text};
use super::reader::{Observer, Reader, explain};
use crate::Error;
use crate::catalog::{Base, Catalog, Window};
use crate::records::{Cause, Mark};

/// If a timeline was written this long after its successor began, two clusters ran at once. Clock skew explains less.
const OVERLAP_MS_MAX: u64 = 60_000;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Target {
    /// The end of the archive.
    Latest,
    /// The last state that has this revision.
    Revision(i64),
    /// The latest mark at or before this time, in milliseconds since the Unix epoch.
    Time(u64),
}

impl Target {
    /// Returns the distance from the target to `mark`, which is negative if the mark is earlier.
    fn offset(self, mark: Mark) -> i128 {
        match self {
            Self::Latest => -1,
            Self::Revision(revision) => i128::from(mark.revision) - i128::from(revision),
            Self::Time(time_ms) => i128::from(mark.time_ms) - i128::from(time_ms),
        }
    }

    pub(super) fn is_reached_by(self, mark: Mark) -> bool {
        self.offset(mark) >= 0
    }

    fn is_lost_in(self, gap: &Gap) -> bool {
        self.offset(gap.after) < 0 && self.is_reached_by(gap.until)
    }

    fn is_in(self, window: &Window) -> bool {
        self == Self::Latest || (self.offset(window.from) <= 0 && self.is_reached_by(window.to))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.write_str("the latest state"),
            Self::Revision(revision) => write!(f, "revision {revision}"),
            Self::Time(time_ms) => write!(f, "the state at {}", time_text(*time_ms)),
        }
    }
}

pub(super) struct Plan<'a> {
    pub(super) archive: &'a Archive,
    pub(super) catalog: &'a Catalog,
    pub(super) window: Window,
    pub(super) target: Target,
    /// The bases that lead to the target, in ascending order. There is at least one.
    pub(super) bases: Vec<&'a Base>,
}

pub(super) fn plan<'a>(
    archive: &'a Archive,
    timeline: Option<u32>,
    target: Target,
    observer: &dyn Observer,
) -> Result<Plan<'a>, Error> {
    let catalog = choose_timeline(archive, timeline, target, observer)?;
    observer.timeline(catalog.number, &catalog.timeline);
    for problem in &catalog.problems {
        observer.warn(problem.to_string());
    }
    // The last state with a revision is in the last window that has it. Only skewed clocks put a time in two windows,
    // and then the first is the safe one.
    let mut windows = catalog.windows().into_iter().filter(|window| target.is_in(window));
    let window = if matches!(target, Target::Time(_)) { windows.next() } else { windows.next_back() };
    let window = window.expect("the timeline contains the target");
    if target == Target::Latest
        && let Some(gap) = gaps(catalog).iter().find(|gap| gap.is_tail)
    {
        let nearest = archive.nearest(Some((catalog.number, window.to)), None);
        return Err(Error::other(format!("cannot restore {target}: {gap}; {nearest}")));
    }
    // A base after a point that is already too late is unsafe, whatever its own clock said.
    let chunks = chunk_ends(catalog).filter(|end| end.index > window.from.index);
    let late = chunks.filter(|end| target.offset(*end) > 0).map(|end| end.index).min().unwrap_or(u64::MAX);
    let bases = catalog.bases.iter().filter(|base| (window.from.index..=window.to.index).contains(&base.name.index));
    let bases = bases.take_while(|base| base.name.index < late && target.offset(base.manifest.mark) <= 0).collect();
    Ok(Plan { archive, catalog, window, target, bases })
}

impl Plan<'_> {
    /// Returns an index at or shortly after the target.
    pub(super) fn estimated_end(&self) -> u64 {
        let later = chunk_ends(self.catalog).find(|end| self.target.offset(*end) > 0);
        later.map_or(u64::MAX, |end| end.index).min(self.window.to.index)
    }

    /// Explains that the target cannot be restored. `good` is the last sound point, and the damage is at `index`.
    pub(super) fn failure(&self, error: &Error, good: Option<Mark>, index: u64, reader: &Reader) -> Error {
        let Self { archive, catalog, window, target, .. } = self;
        let usable = || catalog.bases.iter().filter(|base| reader.has_key(&base.manifest.recipients));
        let earlier = catalog.windows().into_iter().rfind(|earlier| {
            earlier.to.index < window.from.index && usable().any(|base| base.name.index == earlier.from.index)
        });
        let good = good.map(|good| Mark { revision: good.revision.min(window.to.revision), ..good });
        let before = good.or(earlier.map(|earlier| earlier.to));
        let after = usable().map(|base| base.manifest.mark).find(|mark| mark.index > index);
        let point = |mark| (catalog.number, mark);
        let nearest = archive.nearest(before.map(point), after.map(point));
        Error::other(format!("cannot restore {target}: {}; {nearest}", explain(error)))
    }
}

fn chunk_ends(catalog: &Catalog) -> impl Iterator<Item = Mark> {
    catalog.chunks.iter().map(|(name, _)| Mark { index: name.last, revision: name.revision, time_ms: name.time_ms })
}

fn choose_timeline<'a>(
    archive: &'a Archive,
    timeline: Option<u32>,
    target: Target,
    observer: &dyn Observer,
) -> Result<&'a Catalog, Error> {
    let allowed = archive.select(timeline)?;
    let found: Vec<_> = allowed.iter().filter(|it| it.windows().iter().any(|window| target.is_in(window))).collect();
    let unreadable = || archive.unreadable.iter().filter(|_| timeline.is_none());
    for (_, error) in unreadable() {
        observer.warn(error.to_string());
    }
    let Some((newest, older)) = found.split_last() else { return Err(outside(archive, allowed, target, observer)) };
    let number = newest.number;
    let began_ms = newest.timeline.created_ms.saturating_add(OVERLAP_MS_MAX);
    let newer = || allowed.iter().filter(|later| later.number > number);
    let doubt = if target != Target::Latest {
        let lost_in = newer().rfind(|later| gaps(later).iter().any(|gap| target.is_lost_in(gap)));
        let lost =
            lost_in.map(|later| format!("timeline {} is newer, but {target} is in one of its gaps", later.number));
        (!older.is_empty()).then(|| format!("several timelines contain {target}")).or(lost)
    } else if let Some((later, _)) = unreadable().find(|(later, _)| *later > number) {
        Some(format!("timeline {later} is newer, but it cannot be read"))
    } else if let Some(later) = allowed.iter().rfind(|later| later.number > number && has_lost_its_bases(later)) {
        Some(format!("timeline {} is newer, but its bases are missing or corrupt", later.number))
    } else if newest.timeline.cause == Cause::Bootstrap && !older.is_empty() {
        Some(format!("timeline {number} is the newest, but it began with a new cluster instead of a restore"))
    } else {
        let rival = older.iter().rfind(|older| older.reach().is_some_and(|reach| reach.time_ms > began_ms));
        rival.map(|rival| format!("timeline {} was still written after timeline {number} began", rival.number))
    };
    if let Some(doubt) = doubt {
        return Err(Error::other(format!("{doubt}; choose one:{}", choices(&found))));
    }
    // Without a bump, a newer timeline reuses revisions. Its copy of the target may have expired or not be uploaded yet.
    if let Target::Revision(_) = target
        && let Some(later) = newer().rfind(|it| it.reach().is_some_and(|end| target.offset(end) < BUMP_MARGIN.into()))
    {
        let doubt = format!("timeline {} is newer, and may have other data at {target}", later.number);
        observer.warn(format!("using timeline {number}; {doubt}"));
    }
    for later in newer().filter(|later| later.bases.is_empty()) {
        let cause = if has_lost_its_bases(later) { "its bases are missing or corrupt" } else { "it has no base yet" };
        observer.warn(format!("timeline {} is newer, but {cause}", later.number));
    }
    Ok(newest)
}

/// Lists timelines, one per line.
fn choices(catalogs: &[&Catalog]) -> String {
    let mut text = String::new();
    for catalog in catalogs {
        let windows = catalog.windows();
        let (Some(Window { from, .. }), Some(Window { to, .. })) = (windows.first(), windows.last()) else { continue };
        let (number, cluster_id) = (catalog.number, catalog.timeline.cluster_id.0);
        let times = format!("{} to {}", time_text(from.time_ms), time_text(to.time_ms));
        let revisions = format!("revisions {} to {}", from.revision, to.revision);
        let _ = write!(text, "\n  --timeline {number}: cluster {cluster_id:x}, {revisions}, {times}");
    }
    text
}

/// Explains that no window of the `allowed` timelines contains the target.
fn outside(archive: &Archive, allowed: &[Catalog], target: Target, observer: &dyn Observer) -> Error {
    for problem in allowed.iter().flat_map(|catalog| &catalog.problems) {
        observer.warn(problem.to_string());
    }
    let windows = || allowed.iter().flat_map(|it| it.windows().into_iter().map(|window| (it.number, window)));
    let ends = windows().map(|(number, window)| (number, window.to));
    let before = ends.filter(|(_, to)| target.offset(*to) < 0).max_by_key(|(_, to)| target.offset(*to));
    let starts = windows().map(|(number, window)| (number, window.from));
    let after = starts.filter(|(_, from)| target.offset(*from) > 0).min_by_key(|(_, from)| target.offset(*from));
    let mut all_gaps = allowed.iter().flat_map(gaps);
    let gap = all_gaps.rfind(|gap| target.is_lost_in(gap));
    let cause = match (gap, before, after) {
        (_, None, None) => {
            let others = choices(&archive.catalogs.iter().collect::<Vec<_>>());
            let cause = match others.is_empty() {
                true => "the archive has no complete base".to_owned(),
                false => format!("this timeline has no complete base; choose another:{others}"),
            };
            return Error::other(format!("cannot restore {target}: {cause}"));
        }
        (Some(gap), ..) => format!("it is in a gap: {gap}"),
        (None, None, Some(_)) => "it is before the oldest base".to_owned(),
        (None, Some(_), None) => {
            "it is after the end of the archive (if the cluster is running, retry after its next upload)".to_owned()
        }
        (None, Some(_), Some(_)) => "it is between two timelines".to_owned(),
    };
    Error::other(format!("cannot restore {target}: {cause}; {}", archive.nearest(before, after)))
}
