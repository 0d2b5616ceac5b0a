//! Checks the two promises of a backup with the real restore: a member that reports `restorable` is right, and a
//! restore that succeeds returns the true state at its target. `docs/internals/simulator.md` defines both.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use cetera_archive::Error;
use cetera_archive::records::Mark;
use cetera_archive::restore::{Archive, Reader, Restored, Target, restore};
use cetera_archive::status::Status;
use cetera_archive::store::{Faults, MemoryStore};
use cetera_storage::revlog::RevLogOptions;
use cetera_storage::vfs::{MemoryVfs, Vfs as _};

use super::Backup;
use super::cipher::BOTH_KEYS;
use super::truth::{Fingerprint, History, Point};
use crate::allowances::Allowance;

/// The numbers of random revisions and times in an audit.
const REVISIONS: usize = 2;
const TIMES: usize = 4;
/// Members must date a write within this time, or admit that they cannot. It covers the detection of a lost leader.
const DATING_MS: u64 = 3_000;

/// Restores from a copy of the store, with all keys.
pub(crate) struct Restorer {
    store: MemoryStore,
    pub(crate) archive: Archive,
}

impl Restorer {
    pub(crate) fn new(store: &MemoryStore) -> Result<Self, Error> {
        Self::reading(store.fork())
    }

    fn reading(store: MemoryStore) -> Result<Self, Error> {
        Ok(Self { archive: Archive::load(&store)?, store })
    }

    pub(crate) fn reader(&self) -> Reader<'_> {
        reader_on(&self.store, Arc::new(MemoryVfs::new()))
    }

    pub(crate) fn restore(&self, timeline: Option<u32>, target: Target) -> Result<Restored, Error> {
        restore(&self.reader(), &self.archive, timeline, target)
    }
}

/// Returns a reader that has all keys, and its scratch directory on `vfs`.
pub(crate) fn reader_on(store: &MemoryStore, vfs: Arc<MemoryVfs>) -> Reader<'_> {
    let (scratch, log) = (Path::new("/scratch"), RevLogOptions { segment_bytes: 256 << 10 });
    vfs.create_dir_all(scratch).expect("the disk has no faults");
    Reader { store, cipher: Some(&BOTH_KEYS), vfs, scratch, log, observer: &() }
}

impl Backup {
    /// Checks the status of a member of `history`, if it says that the archive is restorable.
    ///
    /// Unless the status `must_be_current`, it may be as old as a member's last look at the store. A member that is
    /// not the timeline's only writer then vouches only for the revision that it reports.
    pub(crate) fn check_status(
        &mut self,
        history: usize,
        status: &Status,
        must_be_current: bool,
    ) -> Result<(), String> {
        let (Some(number), Some(head)) = (status.timeline, status.head.as_ref().filter(|head| head.restorable)) else {
            return Ok(());
        };
        // A leader can join a timeline on an incomplete listing, and then fail to write to it.
        let has_joined_blindly = status.archiving && self.is_misinformed(number, history);
        if !must_be_current
            && (has_joined_blindly || self.is_contested(number, history))
            && self.allowances.grant(Allowance::ContestedClaim)
        {
            return Ok(());
        }
        let (latest, own) = (self.latest_state(number), &self.truth.histories[&history]);
        let problem = match latest {
            Ok(found) if !own.had(&found) => format!("its latest state is not this cluster's: {found:?}"),
            Ok(found) if found.index < head.mark.index => format!("it ends at entry {}", found.index),
            Ok(_) => {
                let promised = self.ledgers.entry(number).or_default().promised.entry(history).or_default();
                *promised = head.mark.index.max(*promised);
                self.count("claims", 1);
                return Ok(());
            }
            Err(error) => error,
        };
        // A cluster that starts on copied directories can inherit a timeline that had already forked.
        let has_inherited_fork = problem.contains("come from different logs") && self.is_newcomer(number, history);
        if !must_be_current && has_inherited_fork && self.allowances.grant(Allowance::ContestedClaim) {
            return Ok(());
        }
        if !must_be_current && (!status.archiving || self.has_rival(number, history)) {
            let (revision, catalog) = (head.mark.revision, self.catalog(number));
            let ends_in_gap = catalog.as_ref().is_some_and(|it| {
                it.windows().last().zip(it.reach()).is_some_and(|(window, reach)| window.to.index < reach.index)
            });
            let has_expired =
                catalog.is_some_and(|it| it.bases.first().is_some_and(|it| it.name.index > head.mark.index));
            let restored =
                Restorer::new(&self.store).and_then(|it| it.restore(Some(number), Target::Revision(revision)));
            let keys = own.since(revision).next().map(|point| (point.state.revision, point.state.keys));
            let is_true =
                has_expired || restored.is_ok_and(|it| Some((revision, Fingerprint::of(&it.state).keys)) == keys);
            if is_true
                && (self.allowances.grant(Allowance::OutdatedClaim)
                    || ends_in_gap && self.allowances.grant(Allowance::UnseenGap))
            {
                return Ok(());
            }
        }
        Err(format!("reports that timeline {number} is restorable through entry {}, but {problem}", head.mark.index))
    }

    /// Restores without options if a member promises that this returns its timeline. A refusal breaks that promise.
    pub(crate) fn check_default(&mut self, status: &Status) -> Result<(), String> {
        if !status.is_restorable() {
            return if self.expects_owner { Err(format!("does not own the archive: {status:?}")) } else { Ok(()) };
        }
        let restored = Restorer::new(&self.store).and_then(|it| it.restore(None, Target::Latest));
        self.count("default-restores", 1);
        match restored.map(|restored| restored.timeline) {
            Ok(number) if Some(number) == status.timeline => Ok(()),
            found => {
                Err(format!("reports timeline {:?} as restorable, but a restore gives {found:?}", status.timeline))
            }
        }
    }

    fn latest_state(&mut self, number: u32) -> Result<Fingerprint, String> {
        let version = self.ledgers.get(&number).map_or(0, |ledger| ledger.version);
        if self.latest.get(&number).is_none_or(|(known, _)| *known != version) {
            let restored = Restorer::new(&self.store).and_then(|it| it.restore(Some(number), Target::Latest));
            let state = restored.map(|it| Fingerprint::of(&it.state)).map_err(|error| error.to_string());
            self.latest.insert(number, (version, state));
        }
        self.latest[&number].1.clone()
    }

    /// Restores random targets from each timeline and without one, also through a faulty store, and checks each success.
    pub(crate) fn audit(&mut self) -> Result<(), String> {
        let Ok(healthy) = Restorer::new(&self.store) else { return Ok(()) };
        let (store, percent) = (self.store.fork(), self.rng.pick(&[2, 10, 30]));
        store.set_faults(Faults {
            unlisted_percent: percent,
            lost_percent: self.rng.pick(&[0, 2]),
            ..Faults::default()
        });
        let faulty = Restorer::reading(store).ok();
        for target in self.choose_targets() {
            let mut candidates = Vec::new();
            for number in healthy.archive.catalogs.iter().map(|catalog| catalog.number) {
                candidates.extend(self.try_restore(&healthy, Some(number), target, &[])?);
            }
            self.try_restore(&healthy, None, target, &candidates)?;
            if let Some(faulty) = faulty.as_ref().filter(|_| !candidates.is_empty()) {
                let timeline = self.rng.chance(500).then(|| self.rng.pick(&candidates).0);
                // Only a listing can reveal the objects that no head describes yet. A later base may add only time.
                let is_reached = |mark: Mark| !matches!(target, Target::Time(time_ms) if time_ms > mark.time_ms);
                candidates.retain(|(number, found)| {
                    let head = healthy.archive.select(Some(*number)).ok().and_then(|it| it[0].head.as_ref());
                    head.is_some_and(|head| {
                        head.base.is_some() && found.index <= head.mark.index && is_reached(head.mark)
                    })
                });
                let tried = self.try_restore(faulty, timeline, target, &candidates);
                tried.map_err(|what| format!("with incomplete listings, {what}"))?;
            }
        }
        Ok(())
    }

    /// Returns the latest state, and revisions and times near states that the archive's writers had.
    fn choose_targets(&mut self) -> Vec<Target> {
        let writers: BTreeSet<&usize> = self.ledgers.values().flat_map(|ledger| ledger.writers.keys()).collect();
        let points: Vec<&Point> = writers.into_iter().flat_map(|it| self.truth.histories[it].points.values()).collect();
        let (rng, mut targets) = (&mut self.rng, vec![Target::Latest]);
        for number in (0..REVISIONS + TIMES).filter(|_| !points.is_empty()) {
            let point = rng.pick(&points);
            let (machine, reached) = (rng.index(self.flags.len()), (point.reached_ms, point.reached_ms));
            let time_ms = self.clocks.latest_between(machine, reached);
            targets.push(match number < REVISIONS {
                true => Target::Revision(point.state.revision),
                false => Target::Time(time_ms.saturating_add_signed(rng.skewed(0, 15_000) as i64 * rng.pick(&[-1, 1]))),
            });
        }
        targets
    }

    /// Checks one restore, and returns its timeline and state unless it is refused. `candidates` are the results of
    /// naming each timeline.
    fn try_restore(
        &mut self,
        restorer: &Restorer,
        timeline: Option<u32>,
        target: Target,
        candidates: &[(u32, Fingerprint)],
    ) -> Result<Option<(u32, Fingerprint)>, String> {
        let Ok(restored) = restorer.restore(timeline, target) else {
            self.count("refusals", 1);
            return Ok(None);
        };
        let (number, found) = (restored.timeline, Fingerprint::of(&restored.state));
        self.check_restored(number, target, &found)?;
        // The archive's owner prevails over the timelines that it has replaced, and over its guests.
        let contenders = restorer.archive.contenders();
        let competes = |other: u32| target != Target::Latest || contenders.iter().any(|it| it.number == other);
        let others = candidates.iter().filter(|(other, _)| *other != number && timeline.is_none() && competes(*other));
        match others.into_iter().find(|rival| self.is_rival(**rival, (number, found), target)) {
            Some((other, rival)) => Err(format!(
                "a restore of {target} chooses revision {} of timeline {number}, although timeline {other} has other \
                 data at revision {}",
                found.revision, rival.revision
            )),
            None => Ok(Some((number, found))),
        }
    }

    /// Checks that a state is the true one at `target` in a history that wrote to the timeline.
    pub(crate) fn check_restored(&mut self, number: u32, target: Target, found: &Fingerprint) -> Result<(), String> {
        let mut result = Err("no cluster of that timeline had this state".to_owned());
        for (id, history) in self.histories_with(number, found) {
            result = result.or_else(|_| match target {
                Target::Latest => self.check_latest(number, id, found),
                Target::Revision(revision) if revision == found.revision => Ok(()),
                Target::Revision(_) => Err("that is another revision".to_owned()),
                Target::Time(time_ms) => self.check_time(number, (id, history), time_ms, found),
            });
        }
        self.count(if matches!(target, Target::Time(_)) { "restores-by-time" } else { "restores" }, 1);
        let Fingerprint { index, revision, .. } = found;
        result.map_err(|what| {
            format!(
                "a restore of {target} from timeline {number} has entry {index} and revision {revision}, but {what}"
            )
        })
    }

    fn histories_with(&self, number: u32, found: &Fingerprint) -> impl Iterator<Item = (usize, &History)> {
        let writers = self.ledgers[&number].writers.keys();
        writers.map(|id| (*id, &self.truth.histories[id])).filter(|(_, history)| history.had(found))
    }

    fn check_latest(&self, number: u32, history: usize, found: &Fingerprint) -> Result<(), String> {
        let ledger = &self.ledgers[&number];
        let is_contested = ledger.writers.keys().any(|writer| self.is_contested(number, *writer));
        let promises = ledger.promised.iter().filter(|(by, _)| **by == history || !is_contested);
        match promises.map(|(_, index)| *index).max().filter(|index| *index > found.index) {
            Some(index) => Err(format!("entry {index} was reported as restorable")),
            None => Ok(()),
        }
    }

    fn check_time(
        &self,
        number: u32,
        (id, history): (usize, &History),
        time_ms: u64,
        found: &Fingerprint,
    ) -> Result<(), String> {
        let ledger = &self.ledgers[&number];
        let reached_ms = history.since(found.revision).next().map_or(0, |point| point.reached_ms);
        if ledger.machines.iter().all(|machine| self.clocks.earliest_since(*machine, reached_ms) > time_ms) {
            return Err(format!("every clock dates that revision later; it was written at {reached_ms}"));
        }
        let promised = ledger.promised.get(&id).copied().unwrap_or(0);
        let is_archived = |index| index <= promised && ledger.chunks.iter().any(|it| (it.0..=it.1).contains(&index));
        let mut later = history.since(found.revision + 1).peekable();
        let replaced_ms = later.peek().map_or(u64::MAX, |next| next.reached_ms);
        // The true state at that time is correct even if the members' clocks jumped over the time.
        let is_true = (reached_ms..replaced_ms).contains(&time_ms);
        let current = (reached_ms, replaced_ms.saturating_add(DATING_MS));
        if is_true || ledger.machines.iter().any(|machine| self.clocks.showed(*machine, time_ms, current)) {
            return Ok(());
        }
        let is_earlier = |Point { reached_ms, .. }: &Point| {
            let dating = (*reached_ms, reached_ms + DATING_MS);
            ledger.machines.iter().all(|machine| self.clocks.latest_between(*machine, dating) < time_ms)
        };
        match later.find(|point| is_earlier(point) && is_archived(point.state.index)) {
            Some(Point { state, reached_ms }) => {
                Err(format!("every clock dates entry {} earlier; it was written at {reached_ms}", state.index))
            }
            None => Ok(()),
        }
    }

    /// Returns whether the operator could have meant the state in another timeline instead of the `chosen` one.
    fn is_rival(&self, (other, rival): (u32, Fingerprint), chosen: (u32, Fingerprint), target: Target) -> bool {
        let (number, found) = chosen;
        let is_past = rival.revision <= found.revision
            && self.histories_with(number, &found).any(|(_, history)| {
                history.since(rival.revision).next().is_some_and(|point| point.state.keys == rival.keys)
            });
        if rival.keys == found.keys || is_past {
            return false;
        }
        if target != Target::Latest || other > number {
            return true;
        }
        // A later timeline supersedes an earlier one, unless that kept changing or has writes that a survivor missed.
        let claimed_ms = self.ledgers[&number].claimed_ms;
        self.histories_with(other, &rival).any(|(id, history)| {
            let has_missed = |(own, it): (usize, &History)| {
                let is_first = self.ledgers.range(..number).all(|(_, ledger)| !ledger.writers.contains_key(&own));
                is_first && it.forced_from.is_some_and(|(parent, shared)| parent == id && shared < rival.revision)
            };
            history.since(rival.revision).next().is_some_and(|point| point.reached_ms > claimed_ms)
                || self.histories_with(number, &found).any(has_missed)
        })
    }
}
