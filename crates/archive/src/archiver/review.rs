//! Compares the leader's idea of the archive with the store, so that lost objects lead to a new base or timeline.

use std::collections::BTreeSet;

use super::Archiver;
use super::proof::Point;
use super::scrub::Scrub;
use super::shared::Tenure;
use crate::catalog::{self, Base, Catalog};
use crate::chunk::Chunk;
use crate::layout::{self, BaseName, ChunkName};
use crate::records::{self, Manifest, Mark, intact};
use crate::{Error, retention};

/// Chunks overlap only after a leader change or a failed upload. One that is forgotten is read again.
const OWN_CHUNKS_MAX: usize = 4_096;

/// A probe takes four requests.
pub(super) const PROBE_INTERVAL_MS: u64 = 15_000;

/// What this member has learned by reading the archive back.
#[derive(Default)]
pub(super) struct Checked {
    /// The last base that was found intact, and when.
    pub(super) intact: Option<(BaseName, u64)>,
    /// The damaged bases that are still listed. They are ignored until retention deletes them.
    pub(super) damaged: Vec<BaseName>,
    /// The bases that had a manifest at the last review, whether or not they were usable.
    reviewed_bases: BTreeSet<BaseName>,
    /// The chunks that could have come from another cluster, but did not.
    own_chunks: BTreeSet<ChunkName>,
    /// The index from which the next probe lists the log.
    recent: u64,
    /// The last problem in the catalog that was logged.
    problem: Option<String>,
    pub(super) scrub: Scrub,
    /// The highest timeline number that a probe has seen.
    last_timeline: u32,
}

/// The result of a full review.
pub(super) struct Review {
    pub(super) catalog: Catalog,
    pub(super) newest: Option<Base>,
}

impl Archiver {
    /// Returns whether the timeline's record and the manifest of `newest` still exist, the log has not forked, and no
    /// other member has added a base.
    pub(super) fn probe(&self, checked: &mut Checked, tenure: &Tenure, newest: Option<&Base>) -> Result<bool, Error> {
        let dir = layout::log(tenure.number);
        let listed = self.store.list(&dir, Some(&format!("{dir}/{:020}", checked.recent)))?;
        let chunks: Vec<_> = listed.iter().filter_map(|it| ChunkName::parse(tenure.number, &it.path)).collect();
        if self.leave_if_forked(checked, tenure, &chunks)? {
            return Ok(false);
        }
        // With a long interval, a new timeline could pass for this one's successor until the next head.
        if self.options.interval_ms > PROBE_INTERVAL_MS {
            let last = catalog::numbers(&*self.store)?.last().copied().unwrap_or(0);
            let before = std::mem::replace(&mut checked.last_timeline, last);
            self.shared().is_sync_requested |= last > tenure.number.max(before);
        }
        let has_base = match newest.map(|base| base.name.path(tenure.number, layout::MANIFEST)) {
            Some(path) => intact(records::read::<Manifest>(&*self.store, &path))?.is_some(),
            None => true,
        };
        Ok(has_base && !self.has_unreviewed_base(checked, tenure)? && self.check_identity(tenure.id())?)
    }

    /// Returns whether there is a base that the last review did not see. It may come from a copy of the cluster.
    fn has_unreviewed_base(&self, checked: &Checked, tenure: &Tenure) -> Result<bool, Error> {
        let listed = self.store.list(&layout::bases(tenure.number), None)?;
        let mut bases = listed.iter().filter_map(|it| BaseName::parse_manifest(tenure.number, &it.path));
        Ok(bases.any(|name| !checked.reviewed_bases.contains(&name)))
    }

    /// Loads the catalog, verifies the newest base if necessary, and updates the head's summary. If the timeline's
    /// record is gone or its log has forked, this ends the tenure and returns `None`.
    pub(super) fn review(&self, checked: &mut Checked, tenure: &Tenure) -> Result<Option<Review>, Error> {
        if !self.check_identity(tenure.id())? {
            return Ok(None);
        }
        let mut catalog = Catalog::load(&*self.store, tenure.number, tenure.timeline.clone())?;
        let problem = catalog.problems.last().map(Error::to_string);
        if let Some(problem) = problem.as_ref().filter(|_| problem != checked.problem) {
            self.shared().warn(format!("ignoring an object in the backup archive: {problem}"));
        }
        checked.problem = problem;
        checked.recent = 0;
        let files = catalog.base_files.iter();
        checked.reviewed_bases =
            files.filter_map(|(_, it)| BaseName::parse_manifest(tenure.number, &it.path)).collect();
        let chunks: Vec<_> = catalog.chunks.iter().map(|(name, _)| *name).collect();
        if self.leave_if_forked(checked, tenure, &chunks)? || self.leave_if_foreign(tenure, &catalog) {
            return Ok(None);
        }
        checked.damaged.retain(|name| catalog.bases.iter().any(|base| base.name == *name));
        let recipients = self.recipients();
        let newest = loop {
            catalog.bases.retain(|base| !checked.damaged.contains(&base.name));
            let rank = |it: &&Base| (it.name.index, it.manifest.recipients == recipients, it.manifest.mark.time_ms);
            let Some(base) = catalog.bases.iter().max_by_key(rank) else { break None };
            match self.verify(checked, tenure, base) {
                Ok(verified_ms) => break Some((base.clone(), verified_ms)),
                Err(error @ Error::Corrupt { .. }) => self.note_damage(checked, base.name, &error),
                Err(error) => return Err(error),
            }
        };
        let damaged = checked.scrub.take_damaged(&mut catalog);
        self.summarize(tenure, &catalog, newest.as_ref().map(|(base, verified_ms)| (base.manifest.mark, *verified_ms)));
        // Retention deletes them when they expire.
        catalog.chunks.extend(damaged);
        catalog.chunks.sort_unstable();
        if let Some((base, _)) = &newest {
            checked.scrub.follow(base, &catalog, tenure);
        }
        Ok(Some(Review { catalog, newest: newest.map(|(base, _)| base) }))
    }

    /// Ends the tenure if one of `chunks` comes from a copy of the cluster that joined the timeline before the two
    /// diverged, or from a cluster that claimed the same number. Such a chunk is at a seam or lies past the head.
    fn leave_if_forked(&self, checked: &mut Checked, tenure: &Tenure, chunks: &[ChunkName]) -> Result<bool, Error> {
        let Some(end) = self.shared().tenure_in(tenure.run).map(|it| it.head.mark.index) else { return Ok(false) };
        for (name, is_seam) in catalog::seams(chunks) {
            if !(is_seam || name.last > end) || checked.own_chunks.contains(&name) {
                continue;
            }
            let Some(chunk) = Chunk::find_any(&*self.store, tenure.number, name)? else { continue };
            let point = Point::new(name.end(), chunk.header.epoch, None);
            let Some(state) = self.current_state() else { return Ok(false) };
            if chunk.header.timeline_id != tenure.timeline.id || point.contradicts(&state) {
                self.leave_to_copy(tenure, &chunk.path);
                return Ok(true);
            }
            if checked.own_chunks.len() >= OWN_CHUNKS_MAX {
                checked.own_chunks.pop_first();
            }
            checked.own_chunks.insert(name);
        }
        checked.recent = chunks.iter().rfind(|name| name.last <= end).map_or(checked.recent, |name| name.first);
        Ok(false)
    }

    /// Ends the tenure if a base comes from a copy of the cluster, because a restore would stop where the two diverged.
    /// Also ends it if a base past the head has another timeline's ID, because a restore would report a gap there.
    fn leave_if_foreign(&self, tenure: &Tenure, catalog: &Catalog) -> bool {
        let foreign = catalog.foreign_bases().find(|name| name.index > tenure.head.mark.index).or_else(|| {
            let state = self.current_state()?;
            let is_foreign = |it: &&Base| Point::new(it.manifest.mark, it.manifest.epoch, None).contradicts(&state);
            Some(catalog.bases.iter().rfind(is_foreign)?.name)
        });
        if let Some(name) = foreign {
            self.leave_to_copy(tenure, &name.path(tenure.number, layout::MANIFEST));
        }
        foreign.is_some()
    }

    fn leave_to_copy(&self, tenure: &Tenure, path: &str) {
        let mut shared = self.shared();
        shared.leave(tenure.id());
        shared.forked = tenure.number;
        shared.warn(format!(
            "{path} has entries that this cluster does not have, so its timeline ends; a copy of this cluster may be \
             using the same --backup-url, or another cluster may have used it"
        ));
    }

    pub(super) fn note_damage(&self, checked: &mut Checked, name: BaseName, error: &Error) {
        checked.damaged.push(name);
        self.shared().warn(format!("a base backup cannot be restored: {error}"));
    }

    /// Reads a base back, unless a member has done so within the base interval. Returns when that was done.
    fn verify(&self, checked: &mut Checked, tenure: &Tenure, base: &Base) -> Result<u64, Error> {
        let own = checked.intact.filter(|(name, _)| *name == base.name).map(|(_, time_ms)| time_ms);
        let recorded = tenure.head.verified_ms.filter(|_| tenure.head.base == Some(base.manifest.mark));
        let is_recent = |time_ms: &u64| self.source.now_ms().abs_diff(*time_ms) < self.options.base_interval_ms;
        if let Some(time_ms) = own.into_iter().chain(recorded).find(is_recent) {
            return Ok(time_ms);
        }
        retention::check_base(&*self.store, tenure.number, base)?;
        Ok(checked.intact.insert((base.name, self.source.now_ms())).1)
    }

    /// Updates the tenure from a catalog. `tenure` predates the catalog, which must therefore reach its head.
    fn summarize(&self, tenure: &Tenure, catalog: &Catalog, newest: Option<(Mark, u64)>) {
        let windows = catalog.windows();
        // Later windows are bases that the log has not reached yet.
        let ended = windows.partition_point(|window| window.to.index < tenure.head.mark.index);
        let restorable_from = windows.get(ended).map(|window| window.from.index);
        let after_base = catalog.chunks.iter().filter(|(it, _)| newest.is_none_or(|(base, _)| it.last > base.index));
        let log_bytes = after_base.map(|(_, bytes)| bytes).sum();

        let mut shared = self.shared();
        let now_ms = shared.clock.now_ms;
        let Some(current) = shared.tenure_in(tenure.run) else { return };
        let before = current.next_head();
        let is_broken = current.restorable_from.is_some() && restorable_from.is_none();
        let has_new_gap = is_broken || ended as u32 > before.gaps;
        // The tenure may have begun with a listing that omitted the last heads.
        let listed = catalog.heads.last().and_then(|it| layout::parse_numbered_head(catalog.number, &it.path));
        current.file.numbered = current.file.numbered.max(listed.unwrap_or(0));
        (current.restorable_from, current.log_bytes) = (restorable_from, log_bytes);
        let head = &mut current.head;
        (head.base, head.verified_ms) = newest.unzip();
        (head.oldest, head.gaps) = (windows.first().map(|window| window.from), ended as u32);
        head.last_gap_ms = has_new_gap.then_some(now_ms).or(head.last_gap_ms);
        let has_changed = current.next_head() != before;
        shared.is_sync_requested |= has_changed;
        if has_new_gap {
            let gap = match windows[..ended].last() {
                Some(window) => format!("has a gap after revision {}", window.to.revision),
                None => "has no intact base".to_owned(),
            };
            shared.warn(format!("the backup archive {gap}; `cetera backup verify` names the missing objects"));
        }
    }
}
