//! Chooses the window and bases for a target from the catalogs alone.

use std::fmt;

use super::archive::{Archive, Gap, gaps, time_text};
use super::reader::{Observer, Reader};
use super::timeline::{self, Choice};
use crate::Error;
use crate::catalog::{Base, Catalog, Window};
use crate::records::Mark;
use crate::store::StoreErrorKind;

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
    pub(super) fn offset(self, mark: Mark) -> i128 {
        match self {
            Self::Latest => -1,
            Self::Revision(revision) => i128::from(mark.revision) - i128::from(revision),
            Self::Time(time_ms) => i128::from(mark.time_ms) - i128::from(time_ms),
        }
    }

    pub(super) fn is_reached_by(self, mark: Mark) -> bool {
        self.offset(mark) >= 0
    }

    pub(super) fn is_lost_in(self, gap: &Gap) -> bool {
        self.offset(gap.after) < 0 && self.is_reached_by(gap.until)
    }

    pub(super) fn is_in(self, window: &Window) -> bool {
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
    choice: Choice,
    target: Target,
    observer: &dyn Observer,
) -> Result<Plan<'a>, Error> {
    let catalog = timeline::choose(archive, choice, target, observer)?;
    observer.timeline(catalog.number, &catalog.timeline);
    for problem in &catalog.problems {
        observer.warn(problem.to_string());
    }
    // The last state with a revision is in the last window that has it. Only a wrong clock puts a time in two windows,
    // which is detected after replaying the first.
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
        if matches!(error, Error::Store(error) if error.kind == StoreErrorKind::Unavailable) {
            return Error::other(format!("cannot restore {target}: {error}; the archive may be intact, so try again"));
        }
        let usable = || catalog.bases.iter().filter(|base| reader.has_key(&base.manifest.recipients));
        let earlier = catalog.windows().into_iter().rfind(|earlier| {
            earlier.to.index < window.from.index && usable().any(|base| base.name.index == earlier.from.index)
        });
        let good = good.map(|good| Mark { revision: good.revision.min(window.to.revision), ..good });
        let before = good.or(earlier.map(|earlier| earlier.to));
        let after = usable().map(|base| base.manifest.mark).find(|mark| mark.index > index);
        let point = |mark| (catalog.number, mark);
        // The bases and windows around a fork may be disputed too.
        let nearest = match (error, good) {
            (Error::Forked { .. }, None) => "`cetera backup verify` names the restorable points".to_owned(),
            (Error::Forked { .. }, Some(good)) => archive.nearest(Some(point(good)), None),
            _ => archive.nearest(before.map(point), after.map(point)),
        };
        Error::Unrestorable { target: target.to_string(), cause: Box::new(error.clone()), nearest }
    }
}

fn chunk_ends(catalog: &Catalog) -> impl Iterator<Item = Mark> {
    catalog.chunks.iter().map(|(name, _)| name.end())
}
