//! Verifies a timeline by importing every base and replaying every window.

use std::ops::ControlFlow;

use cetera_state::{State, StateHash};

use super::archive::{Archive, gaps, has_lost_its_bases};
use super::base;
use super::fork::{Importer, Witnesses};
use super::reader::{Counts, Reader, explain, is_damage};
use super::replay::{Halt, Replay};
use crate::catalog::{Base, Catalog, Window};
use crate::records::{Manifest, Mark};
use crate::store::StoreErrorKind;
use crate::{Error, layout};

/// The result of verifying one timeline.
#[derive(Debug, Default)]
pub struct Verified {
    pub counts: Counts,
    /// The corrupt objects, mismatches and gaps. Those that prevent a restore name the nearest restorable points.
    pub problems: Vec<String>,
    /// The latest point that was found to be restorable.
    pub latest: Option<Mark>,
}

/// Verifies a timeline of `archive`, continuing after problems. Fails only if the store or the scratch disk does.
pub fn verify(reader: &Reader, archive: &Archive, catalog: &Catalog) -> Result<Verified, Error> {
    reader.observer.timeline(catalog.number, &catalog.timeline);
    let problems = catalog.problems.iter().map(Error::to_string).collect();
    let verified = Verified { problems, ..Verified::default() };
    let mut run = Run { reader, archive, catalog, importer: Importer::default(), verified, unfinished: Vec::new() };
    let result = run.timeline();
    run.finish_reports(None);
    reader.clear_scratch();
    result.map(|()| run.verified)
}

struct Run<'a> {
    reader: &'a Reader<'a>,
    archive: &'a Archive,
    catalog: &'a Catalog,
    importer: Importer,
    verified: Verified,
    /// The positions of the problems that no restorable point has followed yet, each with the last point before it.
    unfinished: Vec<(usize, Option<Mark>)>,
}

impl Run<'_> {
    fn timeline(&mut self) -> Result<(), Error> {
        let (catalog, number) = (self.catalog, self.catalog.number);
        if has_lost_its_bases(catalog) {
            self.verified.problems.push("all bases are missing or corrupt, so no point can be restored".to_owned());
        } else if catalog.bases.is_empty() {
            self.reader.observer.warn(format!("timeline {number} has no base yet, so it cannot be restored"));
        }
        if let (Some(oldest), Some(base)) = (catalog.head.as_ref().and_then(|head| head.oldest), catalog.bases.first())
            && oldest.index < base.name.index
        {
            let (was, is) = (oldest.revision, base.manifest.mark.revision);
            self.reader.observer.warn(format!(
                "timeline {number} starts at revision {is}, but the leader last saw it start at {was}; unless retention \
                 has just run, a base was lost"
            ));
        }
        let gaps = gaps(catalog);
        for window in catalog.windows() {
            self.window(window)?;
            match gaps.iter().find(|gap| gap.after == window.to) {
                Some(gap) if gap.is_pending => self.reader.observer.warn(format!("timeline {number}: {gap}")),
                Some(gap) => self.report(format!("gap: {gap}")),
                None => {}
            }
        }
        Ok(())
    }

    fn window(&mut self, window: Window) -> Result<(), Error> {
        let range = window.from.index..=window.to.index;
        let bases: Vec<_> = self.catalog.bases.iter().filter(|base| range.contains(&base.name.index)).collect();
        // Only the hashes of the later bases are kept, so that one key index is in memory at a time.
        let mut later = Vec::new();
        for base in &bases[1..] {
            match self.import(base)? {
                Ok((state, _)) => later.push((*base, state.hash())),
                Err(error) => self.verified.problems.extend(error.as_ref().map(explain)),
            }
        }
        self.verified.counts.bases += later.len() as u64;
        let (mut start, mut rest) = (bases[0], &later[..]);
        loop {
            let reached = match self.import(start)? {
                Ok(imported) => {
                    self.finish_reports(Some(start.manifest.mark));
                    self.verified.counts.bases += u64::from(start.name == bases[0].name);
                    self.replay(imported, &start.manifest, window, &mut rest)?
                }
                Err(error) => {
                    if let Some(error) = error {
                        self.report(explain(&error));
                    }
                    false
                }
            };
            let Some(((next, _), others)) = rest.split_first().filter(|_| !reached) else { return Ok(()) };
            (start, rest) = (next, others);
        }
    }

    /// Replays from `start`, comparing the state with the bases in `later` and removing those that match. Returns
    /// whether it reached the end of the window.
    fn replay(
        &mut self,
        imported: (State, Witnesses),
        base: &Manifest,
        window: Window,
        later: &mut &[(&Base, StateHash)],
    ) -> Result<bool, Error> {
        let (number, start, count) = (self.catalog.number, base.mark, later.len());
        let mut replay =
            Replay::new(self.reader, self.catalog, imported, base, window.to.index, &mut self.verified.counts);
        let ended = replay.run(window.to.index, &mut |state, _, _| {
            while let Some(((base, hash), rest)) = later.split_first()
                && base.name.index == state.applied_index()
            {
                // Neither state has a compaction in progress, so their hashes are always comparable.
                if !state.choose_membership(|state| state.hash() == *hash)
                    || base::check(state, &base.manifest).is_err()
                {
                    let path = base.name.path(number, &base.manifest.snapshot.name);
                    return Err(Error::corrupt(&path, "it does not match the replay of the log before it"));
                }
                *later = rest;
            }
            Ok(ControlFlow::Continue(()))
        });
        let Replay { bypassed, refuted, .. } = replay;
        self.verified.problems.extend(refuted.iter().map(|error| format!("{error}; a later hash confirms the replay")));
        self.verified.counts.hashes += (count - later.len()) as u64;
        for error in bypassed {
            if !self.was_pruned(&error, start)? {
                self.verified.problems.push(explain(&error));
            }
        }
        match ended {
            Ok(()) => {
                self.verified.latest = Some(window.to);
                return Ok(true);
            }
            Err(Halt { error, good: None } | Halt { error: error @ Error::Store(_), .. }) if !is_damage(&error) => {
                return Err(error);
            }
            Err(Halt { error, good }) => {
                if !self.was_pruned(&error, good.unwrap_or(start))? {
                    self.verified.latest =
                        good.map(|good| Mark { revision: good.revision.min(window.to.revision), ..good });
                    self.report(explain(&error));
                }
            }
        }
        Ok(false)
    }

    /// Imports a base. The inner error is its damage, or `None` if retention has deleted it.
    fn import(&mut self, base: &Base) -> Result<Result<(State, Witnesses), Option<Error>>, Error> {
        match self.importer.import(self.reader, self.catalog, base) {
            Ok(imported) => Ok(Ok(imported)),
            Err(error) if !is_damage(&error) => Err(error),
            Err(error) => Ok(Err((!self.was_pruned(&error, base.manifest.mark)?).then_some(error))),
        }
    }

    /// Returns whether an object that was needed at `point` is missing because retention has since given up that point.
    fn was_pruned(&self, error: &Error, point: Mark) -> Result<bool, Error> {
        if !matches!(error, Error::Store(error) if error.kind == StoreErrorKind::NotFound) {
            return Ok(false);
        }
        // Retention deletes a base's manifest first, and the log after the bases.
        let number = self.catalog.number;
        let files = self.reader.store.list(&layout::bases(number), None)?;
        let names = files.iter().filter_map(|file| layout::BaseName::parse_manifest(number, &file.path));
        let oldest = names.map(|name| name.index).min();
        let pruned = oldest.is_some_and(|oldest| oldest > point.index);
        if pruned {
            let revision = point.revision;
            self.reader
                .observer
                .warn(format!("timeline {number}: skipped revision {revision}, which has just expired"));
        }
        Ok(pruned)
    }

    /// Records a problem that makes the points after the last good one unrestorable.
    fn report(&mut self, problem: String) {
        self.unfinished.push((self.verified.problems.len(), self.verified.latest));
        self.verified.problems.push(problem);
    }

    /// Adds the nearest restorable points to the recent problems. `next` is a base that has been imported.
    fn finish_reports(&mut self, next: Option<Mark>) {
        let point = |mark| (self.catalog.number, mark);
        for (position, before) in self.unfinished.drain(..) {
            let nearest = self.archive.nearest(before.map(point), next.map(point));
            self.verified.problems[position] += &format!("; {nearest}");
        }
    }
}
