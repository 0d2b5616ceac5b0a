//! Checks that a time selects exactly one point of a timeline.
//!
//! A restore by time stops before the first mark that is later than the target. That point is in doubt if a clock was
//! wrong around it, or if no member recorded when the next entries were written. The user must then choose a revision.

use std::fmt::Write as _;

use super::archive::{Gap, gaps, time_text};
use super::reader::Reader;
use super::select::Plan;
use crate::catalog::Base;
use crate::chunk::Chunk;
use crate::layout::ChunkName;
use crate::records::{JITTER_MS, Mark};
use crate::{Error, Store};

/// A coarse mark matters if the target is more than this after an exact mark before it.
const PRECISION_MS: u64 = 100;
/// If the member's clock and the store's differ by this much, one of them is wrong.
const STORE_SKEW_MS: u64 = 60_000;
/// Some stores round modification times down by up to this much.
const STORE_PRECISION_MS: u64 = 2_000;
/// The objects from this long before a gap are searched for signs of a fast clock.
const LOOKBACK_MS: u64 = 60_000;
const CANDIDATES_MAX: usize = 8;

/// What a replay has learned about the marks around its target.
#[derive(Clone)]
pub(super) struct Seen {
    /// The mark at which the restore stops.
    pub(super) found: Mark,
    /// The replayed mark with the highest time.
    pub(super) highest: Mark,
    /// The marks after `found` that have been read.
    pub(super) later: Vec<Mark>,
    /// Whether `found` is coarse.
    pub(super) is_coarse: bool,
    /// The first mark with a later revision if that is coarse, or else the last of the coarse marks after `found`.
    pub(super) coarse_next: Option<Mark>,
}

/// Fails with a list of the candidates if `time_ms` could also mean another point than the one that was found.
pub(super) fn check(reader: &Reader, plan: &Plan, time_ms: u64, seen: &Seen) -> Result<(), Error> {
    let (store, catalog, found) = (reader.store, plan.catalog, seen.found);
    let mut marks: Vec<_> = seen.later.iter().copied().chain(catalog.marks()).collect();
    marks.sort_by_key(|mark| mark.index);
    let (earlier, later) = marks.split_at(marks.partition_point(|mark| mark.index <= found.index));
    let next = seen.later.first().or(later.first()).copied();

    let highest = earlier.iter().filter(|mark| mark.index < found.index).chain([&seen.highest]);
    let before_step = highest.max_by_key(|mark| mark.time_ms).filter(|it| it.time_ms > found.time_ms + JITTER_MS);
    let step = next.and_then(|next| {
        // Another time for the next mark's own index matters only if it precedes the target.
        let matters = |mark: Mark| mark.index > next.index || (mark.index == next.index && mark.time_ms <= time_ms);
        later.windows(2).find(|pair| matters(pair[1]) && pair[1].time_ms + JITTER_MS < next.time_ms)
    });
    // The replay ended at a gap, and a fast clock had dated the end of its window after the target.
    let is_overtaken = next.is_some_and(|next| next.time_ms <= time_ms);
    let last = next.unwrap_or(found);
    // A copy of an archive may have no modification times.
    let stored_ms = catalog.stored_ms.iter().find(|(name, _)| (name.first..=name.last).contains(&last.index));

    // A cause that leaves only one revision does not rule out the others.
    if before_step.is_some() || step.is_some() || is_overtaken {
        let mut candidates = vec![found];
        candidates.extend(before_step.into_iter().chain(step.map(|pair| &pair[0])));
        // The clock may have first passed the target in a chunk before the base, which the replay has not read.
        if let Some(mark) = before_step.filter(|mark| mark.time_ms <= time_ms) {
            candidates.push(refine(store, plan, *mark, time_ms)?);
        }
        // A step that separates no revisions still leaves the time of the next one open.
        let is_empty_step = step.is_some_and(|pair| pair[0].revision == found.revision);
        candidates.extend(later.iter().find(|mark| is_empty_step && mark.revision > found.revision));
        // The clock may have passed the target again.
        let is_crossing =
            |at: &usize| later[*at].time_ms <= time_ms && later.get(at + 1).is_none_or(|it| it.time_ms > time_ms);
        for at in (0..later.len()).filter(is_crossing).take(CANDIDATES_MAX) {
            candidates.push(refine(store, plan, later[at], time_ms)?);
        }
        let cause = "the leader's clock ran backwards, or members recorded different times";
        require_one(plan, time_ms, candidates, cause)?;
    }
    check_gap(reader, plan, time_ms, found)?;
    let doubt =
        |other: Option<Mark>, cause| require_one(plan, time_ms, [found].into_iter().chain(other).collect(), cause);
    if stored_ms.is_some_and(|(_, stored_ms)| *stored_ms > 0 && last.time_ms > stored_ms + STORE_SKEW_MS) {
        let stored = catalog.stored_ms.iter().rfind(|(_, stored_ms)| **stored_ms <= time_ms);
        let other = stored.map(|(name, _)| name.end()).filter(|end| end.revision > found.revision);
        doubt(other, "the leader's clock was ahead of the store's")?;
    }
    if was_behind(store, plan, found, time_ms)? {
        let chunks =
            catalog.stored_ms.iter().filter(|(_, stored_ms)| **stored_ms <= time_ms).map(|(name, _)| name.end());
        let is_stored =
            |base: &&Base| catalog.base_files.iter().any(|(name, it)| *name == base.name && it.modified_ms <= time_ms);
        let stored = chunks.chain(catalog.bases.iter().filter(is_stored).map(|base| base.manifest.mark));
        doubt(stored.max_by_key(|mark| mark.index), "the leader's clock was behind the store's")?;
    }
    let is_uncertain = seen.is_coarse || time_ms > found.time_ms + PRECISION_MS;
    let Some(next) = seen.coarse_next.filter(|_| is_uncertain) else { return Ok(()) };
    let candidates = vec![found, next, last_possible(store, plan, next, time_ms)?];
    require_one(plan, time_ms, candidates, "the exact times of the revisions between these points were not recorded")
}

/// Checks a time before a gap, which hides whether a fast clock was corrected and passed that time again.
fn check_gap(reader: &Reader, plan: &Plan, time_ms: u64, found: Mark) -> Result<(), Error> {
    let refuse = |gap: &Gap| {
        let cause = format!("the leader's clock may have been ahead before a gap ({gap})");
        let candidates = [found, gap.after].into_iter().chain((!gap.is_tail).then_some(gap.until));
        Err(ambiguous(plan, time_ms, candidates.collect(), &cause))
    };
    let mut gaps = gaps(plan.catalog);
    gaps.retain(|gap| gap.after.index >= plan.window.to.index && gap.until.revision > found.revision);
    let rewinds = plan.catalog.bases.iter().flat_map(|base| &base.manifest.rewinds);
    let rewound_at = rewinds.filter(|it| it.time_ms <= time_ms).map(|it| it.index).max();
    if let Some(gap) = gaps.iter().rfind(|gap| Some(gap.after.index) <= rewound_at) {
        return refuse(gap);
    }
    let Some(gap) = gaps.first().filter(|gap| gap.after.index == plan.window.to.index) else { return Ok(()) };
    let distance_ms = gap.after.time_ms.saturating_sub(time_ms);
    if distance_ms < lead_ms(reader.store, plan)? {
        return refuse(gap);
    }
    // The writer of the next base may have missed a correction, or restarted after it.
    if distance_ms < LOOKBACK_MS {
        let (seconds, risk) = (distance_ms as f64 / 1_000.0, "the restored state may lack earlier writes");
        reader
            .observer
            .warn(format!("a gap follows this time; if the leader's clock was {seconds} s or more ahead, {risk}"));
    }
    Ok(())
}

/// Returns how far the clock may have been ahead at the end of the window, judging by its jumps and the store's clock.
fn lead_ms(store: &dyn Store, plan: &Plan) -> Result<u64, Error> {
    let (catalog, end) = (plan.catalog, plan.window.to);
    // The last writer may have just started, and so know of no jump.
    let is_last = |mark: Mark| {
        mark.index == end.index || (mark.index < end.index && end.time_ms.saturating_sub(mark.time_ms) < LOOKBACK_MS)
    };
    let bases = catalog.bases.iter().map(|base| &base.manifest).filter(|manifest| is_last(manifest.mark));
    let mut lead_ms = bases.filter_map(|manifest| manifest.jumped_ms).max().unwrap_or(0);
    for (name, stored_ms) in catalog.stored_ms.iter().filter(|(name, _)| is_last(name.end())) {
        let chunk = Chunk::find(store, (catalog.number, catalog.timeline.id), *name)?;
        let header = chunk.map(|chunk| chunk.header).unwrap_or_default();
        let early_ms = name.time_ms.max(header.written_ms.unwrap_or(0)).saturating_sub(*stored_ms);
        let early_ms = Some(early_ms).filter(|ms| *stored_ms > 0 && *ms > STORE_PRECISION_MS);
        lead_ms = lead_ms.max(header.jumped_ms.max(early_ms).unwrap_or(0));
    }
    Ok(lead_ms)
}

/// Returns the last mark from `mark` on whose entries may precede `time_ms`. Only an exact mark rules that out.
fn last_possible(store: &dyn Store, plan: &Plan, mut mark: Mark, time_ms: u64) -> Result<Mark, Error> {
    let catalog = plan.catalog;
    for (name, _) in catalog.chunks.iter().filter(|(name, _)| name.last <= plan.window.to.index) {
        if name.last <= mark.index {
            continue;
        }
        let Some(Chunk { header, .. }) = Chunk::find(store, (catalog.number, catalog.timeline.id), *name)? else {
            continue;
        };
        for later in &header.marks[header.marks.partition_point(|it| it.index <= mark.index)..] {
            if later.time_ms > time_ms && !header.coarse.contains(&later.index) {
                return Ok(mark);
            }
            mark = *later;
        }
    }
    Ok(mark)
}

/// Fails unless all candidates have the same revision.
fn require_one(plan: &Plan, time_ms: u64, candidates: Vec<Mark>, cause: &str) -> Result<(), Error> {
    match candidates.iter().all(|mark| mark.revision == candidates[0].revision) {
        true => Ok(()),
        false => Err(ambiguous(plan, time_ms, candidates, cause)),
    }
}

fn ambiguous(plan: &Plan, time_ms: u64, mut candidates: Vec<Mark>, cause: &str) -> Error {
    candidates.sort_by_key(|mark| mark.index);
    candidates.dedup_by_key(|mark| mark.revision);
    let mut message = format!("{} is ambiguous, because {cause}; choose one:", time_text(time_ms));
    for mark in candidates {
        let _ = write!(message, "\n  {}", plan.archive.point(plan.catalog.number, mark));
    }
    Error::other(message)
}

/// Returns whether `found` reached the store after `time_ms`, and much later than its writer's clock said.
fn was_behind(store: &dyn Store, plan: &Plan, found: Mark, time_ms: u64) -> Result<bool, Error> {
    let catalog = plan.catalog;
    let stored = catalog.stored_ms.iter().find(|(name, _)| (name.first..=name.last).contains(&found.index));
    let is_late = |(name, stored_ms): &(&ChunkName, &u64)| **stored_ms > time_ms.max(name.time_ms + STORE_SKEW_MS);
    let Some((name, stored_ms)) = stored.filter(is_late) else { return Ok(false) };
    // An outage also delays a chunk, but not between its encoding and its upload.
    let chunk = Chunk::find(store, (catalog.number, catalog.timeline.id), *name)?;
    Ok(chunk
        .and_then(|chunk| chunk.header.written_ms)
        .is_some_and(|written_ms| *stored_ms > written_ms + STORE_SKEW_MS))
}

/// Returns the last mark up to `time_ms` in the chunk that follows `mark`, or `mark` itself.
fn refine(store: &dyn Store, plan: &Plan, mark: Mark, time_ms: u64) -> Result<Mark, Error> {
    let catalog = plan.catalog;
    let Some((name, _)) = catalog.chunks.iter().find(|(name, _)| name.last > mark.index) else { return Ok(mark) };
    let chunk = Chunk::find(store, (catalog.number, catalog.timeline.id), *name)?;
    let marks = chunk.into_iter().flat_map(|chunk| chunk.header.marks).filter(|it| it.index > mark.index);
    Ok(marks.take_while(|it| it.time_ms <= time_ms).last().unwrap_or(mark))
}
