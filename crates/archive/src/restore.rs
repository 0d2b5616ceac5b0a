//! Restores a point of an archive by importing a base and replaying the log that follows it, and verifies archives.
//!
//! Nothing here writes to the archive. Keys and values go to scratch files, so memory holds only the key index. A
//! restore either reaches its target or fails; it never settles for an earlier point, or picks one of several.

mod archive;
mod base;
mod fork;
mod member;
mod overlap;
mod reader;
mod replay;
mod select;
#[cfg(test)]
mod tests;
mod time;
mod timeline;
mod verify;

use std::ops::ControlFlow;

use cetera_node::auto::BackupEnd;
use cetera_state::{State, StateExport};

pub use self::{
    archive::{Archive, Gap, gaps, time_text},
    fork::find_fork,
    member::{Created, create_member, create_member_at, create_member_from},
    reader::{Counts, Observer, Phase, Reader},
    select::Target,
    verify::{Verified, verify},
};
use self::{
    fork::{Importer, Witnesses},
    reader::{is_damage, scratch_error},
    replay::{Halt, Replay},
    select::Plan,
    timeline::Choice,
};
use crate::Error;
use crate::catalog::{Base, Catalog};
use crate::records::{Hex, Mark};

/// Clients may have seen this many revisions that were never archived.
pub(crate) const BUMP_MARGIN: u64 = 1_000_000_000;

/// A restored state, for [`crate::snapshot::write`].
#[derive(Debug)]
pub struct Restored {
    pub state: StateExport,
    pub timeline: u32,
    pub cluster_id: Hex,
    /// When the cluster was observed at this revision or, failing that, just after it.
    pub time_ms: u64,
    /// The base that the replay started from.
    pub base: Mark,
    /// The `--bump-revision` that takes the state past every revision that clients may have seen.
    pub bump: u64,
    pub counts: Counts,
}

impl Restored {
    /// Labels the state with the archive's highest term, which a cluster that starts from its snapshot must exceed.
    pub fn raise_term(&mut self, archive: &Archive) {
        self.state.applied_term = archive.catalogs.iter().map(Catalog::term).fold(self.state.applied_term, u64::max);
    }
}

/// Returns the point that [`create_member`] would restore, without reading any data.
pub fn latest(archive: &Archive) -> Result<BackupEnd, Error> {
    struct Quiet;
    impl Observer for Quiet {
        fn warn(&self, _: String) {}
    }
    let Plan { catalog, window, .. } = select::plan(archive, Choice::Repeated, Target::Latest, &Quiet)?;
    Ok(BackupEnd {
        cluster_id: catalog.timeline.cluster_id.0,
        history: catalog.timeline.history.clone(),
        term: catalog.term(),
        index: window.to.index,
        revision: window.to.revision,
    })
}

/// Restores `target` from `timeline`, or from the only timeline that can be meant.
pub fn restore(reader: &Reader, archive: &Archive, timeline: Option<u32>, target: Target) -> Result<Restored, Error> {
    restore_chosen(reader, archive, timeline.map_or(Choice::Default, Choice::Number), target)
}

fn restore_chosen(reader: &Reader, archive: &Archive, choice: Choice, target: Target) -> Result<Restored, Error> {
    let catalogs = archive.select(choice.number()).unwrap_or_default();
    let plan = select::plan(archive, choice, target, reader.observer)
        .map_err(|error| if warn_of_forks(reader, catalogs) { archive::withdraw_points(error) } else { error })?;
    let restored = run(reader, &plan, u64::MAX);
    // The export keeps its files open.
    reader.clear_scratch();
    if let Err(Error::Other(_)) = restored {
        warn_of_forks(reader, catalogs);
    }
    restored
}

/// Returns whether any of the timelines has forked. Points that come from the listing alone may then be refused.
fn warn_of_forks(reader: &Reader, catalogs: &[Catalog]) -> bool {
    let forks: Vec<_> = catalogs.iter().map_while(|catalog| find_fork(reader.store, catalog).ok()).flatten().collect();
    forks.iter().for_each(|fork| reader.observer.warn(fork.to_string()));
    !forks.is_empty()
}

/// Restores the plan's target from the entries through `limit`.
fn run(reader: &Reader, plan: &Plan, limit: u64) -> Result<Restored, Error> {
    let Plan { archive, catalog, window, target, .. } = *plan;
    let (base, imported) = import_newest(reader, plan)?;
    let mut counts = Counts { bases: 1, ..Counts::default() };
    let mut replay = Replay::new(reader, catalog, imported, &base.manifest, window.to.index, &mut counts);
    let mut found = None;
    let ended = replay.run(plan.estimated_end(), &mut |state, passed, next| {
        let flow = seek(target, state, passed, next, &mut found)?;
        Ok(if state.applied_index() >= limit { ControlFlow::Break(()) } else { flow })
    });
    for error in &replay.bypassed {
        reader.observer.warn(format!("{error}; other chunks have the same entries"));
    }
    for error in &replay.refuted {
        reader.observer.warn(format!("{error}; a later hash confirms the replay"));
    }
    let found = match (ended, target) {
        (Ok(()), Target::Latest) => Some((replay.state.export().map_err(scratch_error)?, window.to.time_ms)),
        (Ok(()), _) => found,
        (Err(Halt { error, good: None }), _) => return Err(error),
        (Err(Halt { error, good: Some(good) }), _) => {
            if replay.suspects_base
                && let Some(restored) = run_without(reader, plan, base, limit, &error)
            {
                return Ok(restored);
            }
            let is_sound = found.as_ref().is_some_and(|(state, _)| state.applied_index <= good.index);
            // The last sound state may have the same revision as the one that was found.
            if !is_sound && target == Target::Revision(good.revision) && good.index < limit {
                drop((found, replay));
                return run(reader, plan, good.index);
            }
            if !is_sound || !target.is_reached_by(good) {
                return Err(plan.failure(&error, Some(good), replay.state.applied_index(), reader));
            }
            reader.observer.warn(format!("the log cannot be read after the restored point: {error}"));
            found
        }
    };
    let (mut state, time_ms) = found.ok_or_else(|| Error::other(format!("the log ends before {target}")))?;
    if let Target::Time(target_ms) = target {
        let found = Mark { index: state.applied_index, revision: state.view.revision(), time_ms };
        time::check(reader, plan, target_ms, &replay.seen(found))?;
    }
    state.view = state.view.releasing_pages();
    if let Some(gap) = gaps(catalog).iter().find(|gap| gap.after.index == state.applied_index) {
        reader.observer.warn(format!("the restored point is the last one before a gap: {gap}"));
    }
    let bump = bump_past(archive.highest_revision(), state.view.revision());
    let (timeline, cluster_id) = (catalog.number, catalog.timeline.cluster_id);
    Ok(Restored { state, timeline, cluster_id, time_ms, base: base.manifest.mark, bump, counts })
}

fn bump_past(highest: i64, revision: i64) -> u64 {
    highest.saturating_sub(revision).max(0).unsigned_abs() + BUMP_MARGIN
}

/// Avoids `suspect`, which a leader may have taken from a corrupt state before it was fenced. Tries the previous base
/// and then the oldest, because trying every base would take quadratic time.
fn run_without(reader: &Reader, plan: &Plan, suspect: &Base, limit: u64, error: &Error) -> Option<Restored> {
    // Without an epoch, the replay could not tell a corrupt base from that of another cluster.
    suspect.manifest.epoch?;
    let mut bases = plan.bases.iter().copied().filter(|base| base.name.index < suspect.name.index);
    [bases.next_back(), bases.next()].into_iter().flatten().find_map(|older| {
        reader.observer.warn(format!("{error}; trying the older base at revision {}", older.manifest.mark.revision));
        run(reader, &Plan { bases: vec![older], ..*plan }, limit).ok()
    })
}

/// Imports the newest usable base of those that lead to the target.
fn import_newest<'a>(reader: &Reader, plan: &Plan<'a>) -> Result<(&'a Base, (State, Witnesses)), Error> {
    let (mut errors, mut importer) = (Vec::new(), Importer::default());
    for base in plan.bases.iter().rev() {
        match importer.import(reader, plan.catalog, base) {
            Ok(imported) => {
                let revision = base.manifest.mark.revision;
                // The replay reports a fork if it reaches it.
                for error in errors.iter().filter(|error| !matches!(error, Error::Forked { .. })) {
                    reader.observer.warn(format!("{error}; using the older base at revision {revision}"));
                }
                return Ok((base, imported));
            }
            Err(error) if is_damage(&error) => errors.push(error),
            Err(error) => return Err(error),
        }
    }
    let last = plan.bases.last().expect("a plan has a base");
    Err(plan.failure(&errors[0], None, last.name.index, reader))
}

/// Keeps the best state for `target` so far in `found`, with its time. Breaks once no later state can be better.
fn seek(
    target: Target,
    state: &mut State,
    passed: Mark,
    next: Option<Mark>,
    found: &mut Option<(StateExport, u64)>,
) -> Result<ControlFlow<()>, Error> {
    match target {
        Target::Latest => {}
        Target::Revision(revision) if state.revision() < revision => {}
        Target::Revision(revision) if state.revision() > revision => return Ok(ControlFlow::Break(())),
        Target::Revision(revision) => {
            let mark = next.filter(|_| passed.revision < revision).unwrap_or(passed);
            *found = Some((state.export().map_err(scratch_error)?, mark.time_ms));
        }
        // Holding an export makes the replay copy index nodes.
        Target::Time(time_ms) if next.is_some_and(|next| next.time_ms < time_ms) => *found = None,
        Target::Time(time_ms) => {
            if passed.index == state.applied_index() {
                *found = Some((state.export().map_err(scratch_error)?, passed.time_ms));
            }
            // The first late mark ends the search. If the clock passed the target again, `time::check` fails.
            if next.is_some_and(|next| next.time_ms > time_ms) {
                return Ok(ControlFlow::Break(()));
            }
        }
    }
    Ok(ControlFlow::Continue(()))
}
