//! Chooses the timeline for a target, or lists the candidates if more than one could be meant.

use std::fmt::Write as _;

use super::BUMP_MARGIN;
use super::archive::{Archive, gaps, has_lost_its_bases, time_text};
use super::reader::Observer;
use super::select::Target;
use crate::Error;
use crate::catalog::{Catalog, Window};
use crate::records::{Cause, Earlier, Mark};
use crate::succession::SKEW_MS_MAX;

#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Choice {
    Number(u32),
    /// The only timeline that can be meant.
    Default,
    /// The same, but passes over restored clusters that were lost before their first base. The caller must confirm
    /// that they have stopped, and that it repeats their restore; see [`interrupted`].
    Repeated,
}

impl Choice {
    pub(super) fn number(self) -> Option<u32> {
        if let Self::Number(number) = self { Some(number) } else { None }
    }
}

pub(super) fn choose<'a>(
    archive: &'a Archive,
    choice: Choice,
    target: Target,
    observer: &dyn Observer,
) -> Result<&'a Catalog, Error> {
    let timeline = choice.number();
    let mut allowed: Vec<&Catalog> = archive.select(timeline)?.iter().collect();
    if timeline.is_none() && target == Target::Latest {
        allowed = archive.contenders();
        while choice == Choice::Repeated && allowed.pop_if(|it| is_interrupted(it)).is_some() {}
        if let Some(error) = between_twins(archive, &allowed) {
            return Err(error);
        }
        warn_of_others(archive, &allowed, observer);
    }
    let unreadable = || archive.unreadable.iter().filter(|_| timeline.is_none());
    for (_, error) in unreadable() {
        observer.warn(error.to_string());
    }
    let Some(&chosen) = allowed.iter().rfind(|it| contains(it, target)) else {
        return Err(outside(archive, &allowed, target, observer));
    };
    let number = chosen.number;
    let others = allowed.iter().rev().filter(|other| other.number != number);
    let rivals: Vec<_> = others.filter_map(|other| Some((other, doubt(chosen, other, target)?))).collect();
    let unread = unreadable().find(|(later, _)| *later > number && target == Target::Latest);
    let unread = unread.map(|(later, _)| format!("timeline {later} is newer, but it cannot be read"));
    if let Some(doubt) = unread.as_ref().or(rivals.first().map(|(_, doubt)| doubt)) {
        let is_rival = |it: &Catalog| rivals.iter().any(|(rival, _)| rival.number == it.number);
        let candidates: Vec<_> = allowed.iter().copied().filter(|it| contains(it, target) || is_rival(it)).collect();
        return Err(Error::other(format!("{doubt}; choose one:{}", choices(&candidates))));
    }
    let newer = || allowed.iter().filter(|later| later.number > number);
    // Without a bump, a newer timeline reuses revisions. It may not have uploaded its copy of the target yet.
    if let Target::Revision(_) = target
        && let Some(later) = newer()
            .filter(|it| has_begun(it, target, 0))
            .rfind(|it| it.reach().is_some_and(|end| target.offset(end) < BUMP_MARGIN.into()))
    {
        let doubt = format!("timeline {} is newer, and may have other data at {target}", later.number);
        observer.warn(format!("using timeline {number}; {doubt}"));
    }
    for later in newer().filter(|later| later.bases.is_empty()) {
        let cause = if has_lost_its_bases(later) { "its bases are missing or corrupt" } else { "it has no base yet" };
        observer.warn(format!("timeline {} is newer, but {cause}", later.number));
    }
    Ok(chosen)
}

/// Returns the newest timeline that [`Choice::Repeated`] passes over.
pub(super) fn interrupted(archive: &Archive) -> Option<&Catalog> {
    archive.contenders().pop().filter(|it| is_interrupted(it))
}

fn is_interrupted(catalog: &Catalog) -> bool {
    catalog.timeline.cause == Cause::Restore && catalog.bases.is_empty() && !has_lost_its_bases(catalog)
}

/// Asks for a timeline if the newest contender that can be restored has a twin.
fn between_twins(archive: &Archive, contenders: &[&Catalog]) -> Option<Error> {
    let newest = *contenders.iter().rfind(|it| contains(it, Target::Latest))?;
    let mut twins = [newest, archive.twin_of(newest)?];
    twins.sort_by_key(|it| it.number);
    let [one, other] = twins.map(|it| it.number);
    let doubt = format!("a cluster and its copy wrote timelines {one} and {other} at the same time");
    Some(Error::other(format!("{doubt}; choose one:{}", choices(&twins))))
}

/// Names the timelines that do not own the archive, but have writes that its owner lacks.
fn warn_of_others(archive: &Archive, contenders: &[&Catalog], observer: &dyn Observer) {
    let Some(owner) = contenders.first() else { return };
    let others = archive.catalogs.iter().filter(|it| contenders.iter().all(|known| known.number != it.number));
    for other in others.filter(|it| contains(it, Target::Latest)) {
        let number = other.number;
        if number > owner.number || is_ahead(other, owner) || are_concurrent(other, owner) {
            let remedy = format!("to restore it instead, use --timeline {number}");
            observer.warn(format!("timeline {number} may have other writes, but does not own the archive; {remedy}"));
        }
    }
}

/// Returns the reason that the user could mean `other`, although `chosen` is the newest timeline with the target.
fn doubt(chosen: &Catalog, other: &Catalog, target: Target) -> Option<String> {
    let (older, newer) = if other.number < chosen.number { (other, chosen) } else { (chosen, other) };
    let (old, new) = (older.number, newer.number);
    if target == Target::Latest {
        if other.number == new {
            return Some(match has_lost_its_bases(newer) {
                true => format!("timeline {new} is newer, but its bases are missing or corrupt"),
                false => {
                    format!("timeline {new} is newer, but it has no base yet (if its cluster is running, retry later)")
                }
            });
        } else if !contains(older, target) && !has_lost_its_bases(older) {
            return None;
        } else if newer.timeline.cause == Cause::Bootstrap {
            return Some(format!("timeline {new} is the newest, but it began with a new cluster instead of a restore"));
        } else if is_ahead(older, newer) {
            return Some(format!("timeline {new} is the newest, but timeline {old} may have writes that it lacks"));
        }
    } else if contains(other, target) {
        return Some(format!("several timelines contain {target}"));
    } else if other.reach().is_some_and(|reach| target.is_reached_by(reach)) && has_begun(other, target, 0) {
        let age = if other.number == new { "newer" } else { "older" };
        let is_lost = gaps(other).iter().any(|gap| target.is_lost_in(gap));
        let cause = if is_lost { "is in one of its gaps" } else { "is before its oldest base" };
        return Some(format!("timeline {} is {age}, but {target} {cause}", other.number));
    }
    if target != Target::Latest && is_incomplete(other) {
        return Some(format!("objects of timeline {} are missing, so it may also contain {target}", other.number));
    }
    // A cluster that ran at the same time may have had the target without uploading it.
    (are_concurrent(older, newer) && has_begun(newer, target, SKEW_MS_MAX))
        .then(|| format!("timeline {old} was still written after timeline {new} began"))
}

fn contains(catalog: &Catalog, target: Target) -> bool {
    catalog.windows().iter().any(|window| target.is_in(window))
}

/// Returns whether the listing lacks points that the head describes as restorable.
fn is_incomplete(catalog: &Catalog) -> bool {
    let Some((head, oldest)) = catalog.head.as_ref().and_then(|head| Some((head, head.oldest?))) else { return false };
    let windows = catalog.windows();
    let ended = windows.iter().filter(|window| window.to.index < head.mark.index).count();
    ended > head.gaps as usize || windows.first().is_none_or(|first| first.from.index > oldest.index)
}

/// Returns whether a timeline began no later than the target, if its clock may be `skew_ms` ahead.
fn has_begun(catalog: &Catalog, target: Target, skew_ms: u64) -> bool {
    let time_ms = catalog.timeline.created_ms.saturating_sub(skew_ms);
    target.offset(Mark { time_ms, ..start(catalog) }) <= 0
}

/// Returns the first point of a timeline, as far as it is known.
fn start(catalog: &Catalog) -> Mark {
    let recorded = catalog.timeline.start.as_ref().map(|start| start.mark);
    recorded.or(catalog.marks().next()).unwrap_or_default()
}

/// Returns what `newer` recorded about `older` when it began.
fn recorded(older: &Catalog, newer: &Catalog) -> Option<Earlier> {
    newer.claim().record_of(&older.claim())
}

/// Returns whether `older` was written after `newer` began. Clocks decide only if `newer` has no record of it.
fn are_concurrent(older: &Catalog, newer: &Catalog) -> bool {
    let Some(reach) = older.reach() else { return false };
    match recorded(older, newer) {
        Some(Earlier { end, .. }) => {
            reach.index > end.index || older.head.as_ref().is_some_and(|head| head.mark.time_ms != end.time_ms)
        }
        None => reach.time_ms > newer.timeline.created_ms.saturating_add(SKEW_MS_MAX),
    }
}

/// Returns whether `newer` continues the cluster of `older`, but from a point that may be before its end.
fn is_ahead(older: &Catalog, newer: &Catalog) -> bool {
    if newer.timeline.start.is_some() {
        return recorded(older, newer).is_some_and(|earlier| earlier.is_ahead);
    }
    let has_more = older.reach().is_some_and(|reach| reach.revision > start(newer).revision);
    older.timeline.cluster_id == newer.timeline.cluster_id
        && (newer.timeline.cause == Cause::Rollback || (newer.timeline.cause == Cause::ForceNewCluster && has_more))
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
fn outside(archive: &Archive, allowed: &[&Catalog], target: Target, observer: &dyn Observer) -> Error {
    for problem in allowed.iter().flat_map(|catalog| &catalog.problems) {
        observer.warn(problem.to_string());
    }
    let windows = || allowed.iter().flat_map(|it| it.windows().into_iter().map(|window| (it.number, window)));
    let ends = windows().map(|(number, window)| (number, window.to));
    let before = ends.filter(|(_, to)| target.offset(*to) < 0).max_by_key(|(_, to)| target.offset(*to));
    let starts = windows().map(|(number, window)| (number, window.from));
    let after = starts.filter(|(_, from)| target.offset(*from) > 0).min_by_key(|(_, from)| target.offset(*from));
    let mut all_gaps = allowed.iter().copied().flat_map(gaps);
    let gap = all_gaps.rfind(|gap| target.is_lost_in(gap));
    // Only a wrong clock can date a restorable point before the base that leads to it.
    let in_window =
        |it: &Catalog, mark: &Mark| it.windows().iter().any(|it| (it.from.index..=it.to.index).contains(&mark.index));
    let earlier = |it: &Catalog| {
        it.marks()
            .filter(|mark| target.offset(*mark) <= 0)
            .max_by_key(|mark| mark.index)
            .filter(|mark| in_window(it, mark))
    };
    if let (Target::Time(_), None) = (target, before)
        && let Some(point) = allowed.iter().rev().find_map(|it| Some((it.number, earlier(it)?)))
    {
        let nearest = archive.nearest(Some(point), None);
        return Error::other(format!("cannot restore {target}: the leader's clock ran backwards; {nearest}"));
    }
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
