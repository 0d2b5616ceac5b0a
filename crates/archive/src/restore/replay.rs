//! Replays archived chunks onto a state, and checks it against their marks and hashes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use bytes::Bytes;
use cetera_mvcc::{LogError, Store};
use cetera_node::replay::replay_entry;
use cetera_raft::Entry;
use cetera_state::{EtcdFlags, Fatal, State};
use cetera_storage::revlog::REWRITE_MAX_INPUT_BYTES;

use super::fork::Witnesses;
use super::overlap::{Overlaps, fingerprint};
use super::reader::{Counts, Phase, Reader, is_damage, scratch_error};
use super::time::Seen;
use crate::Error;
use crate::catalog::Catalog;
use crate::chunk::{Chunk, Header};
use crate::layout::{self, ChunkName};
use crate::records::{Hash, JITTER_MS, Manifest, Mark};

/// Entries between progress reports within a chunk.
const PROGRESS_ENTRIES: u64 = 4096;
/// Records per step of a compaction or rewrite, which bounds the step's buffers.
const STEP_RECORDS: usize = 1 << 16;
/// Scratch space is reclaimed once the garbage exceeds both the live data and this many segments. A rewrite then copies
/// less than it frees, and its fsync is rare.
const GARBAGE_SEGMENTS: u64 = 4;

/// Sees the state at every index, possibly more than once, with the latest mark at or before it and the next mark if
/// that is known. An error is a mismatch unless it is [`Error::Scratch`] or [`Error::Other`].
pub(super) type Visit<'a> = dyn FnMut(&mut State, Mark, Option<Mark>) -> Result<ControlFlow<()>, Error> + 'a;

/// The reason that a replay ended early.
pub(super) struct Halt {
    pub(super) error: Error,
    /// The last sound point, or `None` if there is none, or if the archive is not at fault.
    pub(super) good: Option<Mark>,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Mode {
    Apply,
    /// Only compares the entries that are already applied.
    Compare,
}

enum Fault {
    /// This chunk is unusable, but the state is sound.
    Chunk(Error),
    Halt(Halt),
}

pub(super) struct Replay<'a> {
    pub(super) state: State,
    /// The errors of the chunks that turned out not to be needed.
    pub(super) bypassed: Vec<Error>,
    /// The mismatches after which a later hash matched, so that the archived hash or revision was at fault.
    pub(super) refuted: Vec<Error>,
    /// Whether the replay failed although its log was intact, so that the base may be at fault.
    pub(super) suspects_base: bool,
    reader: &'a Reader<'a>,
    catalog: &'a Catalog,
    counts: &'a mut Counts,
    chunks: Vec<(ChunkName, u64)>,
    start: u64,
    end: u64,
    /// The marks after the applied index, from the bases, the head and the chunks read so far.
    marks: BTreeMap<u64, Mark>,
    /// The indexes of the coarse marks among them and `passed`.
    coarse: BTreeSet<u64>,
    /// The [`Header::next_mark`] that dates all applied entries after `passed`, if there is one.
    next_mark: Option<u64>,
    passed: Mark,
    /// The passed mark with the highest time.
    highest: Mark,
    /// The last point at which the state matched a hash.
    matched: Mark,
    /// The first mismatch since `matched`. A leader can archive a corrupt state's hash and revisions before it is
    /// fenced. Its log is still sound, so the replay continues, but fails unless a later hash matches.
    disputed: Option<Error>,
    /// Whether a chunk had no epoch, and so may come from a copy of the cluster.
    may_be_forked: bool,
    /// The marks around the point at which the visitor stopped.
    stop: Option<Seen>,
    overlaps: Overlaps,
    witnesses: Witnesses,
    /// The annotation for entries that 0.1.0 archived without one.
    assumed: Bytes,
}

impl<'a> Replay<'a> {
    /// Prepares to replay from `state`, the import of `base`, through the end of its window at index `end`.
    pub(super) fn new(
        reader: &'a Reader<'a>,
        catalog: &'a Catalog,
        (mut state, witnesses): (State, Witnesses),
        base: &Manifest,
        end: u64,
        counts: &'a mut Counts,
    ) -> Self {
        let Manifest { mark: start, max_learners, lease_ttl_min, .. } = *base;
        state.track_alternative_memberships();
        let chunks = catalog.chunks.iter().filter(|(name, _)| name.last > start.index && name.first <= end);
        let chunks: Vec<_> = chunks.copied().collect();
        let mut replay = Self {
            overlaps: Overlaps::new(start, &chunks),
            witnesses,
            state,
            bypassed: Vec::new(),
            refuted: Vec::new(),
            suspects_base: false,
            reader,
            catalog,
            counts,
            chunks,
            start: start.index,
            end,
            marks: BTreeMap::new(),
            coarse: BTreeSet::new(),
            next_mark: None,
            passed: start,
            highest: start,
            matched: start,
            disputed: None,
            may_be_forked: false,
            stop: None,
            assumed: EtcdFlags { max_learners: Some(max_learners), lease_ttl_min }.annotation(),
        };
        let bases = catalog.bases.iter().map(|base| base.manifest.mark);
        replay.add_marks(bases.chain(catalog.head.as_ref().map(|head| head.mark)));
        replay
    }

    /// Replays until `visit` breaks or the window ends. Progress is reported relative to index `goal`.
    ///
    /// After a break, it continues to the next hash, which shows that the base and the chunks belong to the same log.
    pub(super) fn run(&mut self, goal: u64, visit: &mut Visit) -> Result<(), Halt> {
        let (number, chunks) = (self.catalog.number, std::mem::take(&mut self.chunks));
        self.reader.observer.upcoming(chunks.iter().map(|(name, bytes)| (name.path(number), *bytes)).collect());
        let mut flow = self.visit(0, visit);
        let mut failed = Vec::new();
        for (name, _) in chunks {
            // Past the target, the remaining copies of the applied entries must still agree: the log may have forked.
            let mode = match flow {
                Ok(ControlFlow::Continue(())) if name.first <= self.state.applied_index() + 1 => Mode::Apply,
                Ok(ControlFlow::Break(())) if name.first <= self.state.applied_index() => Mode::Compare,
                _ => break,
            };
            self.report(goal);
            match self.chunk(name, mode, goal, visit) {
                Ok(next) => flow = Ok(next),
                Err(Fault::Chunk(error)) if is_damage(&error) => failed.push((name, error)),
                Err(Fault::Chunk(error)) => flow = Err(Halt { error, good: Some(self.position()) }),
                Err(Fault::Halt(halt)) => flow = Err(halt),
            }
        }
        let applied = self.state.applied_index();
        if matches!(flow, Ok(ControlFlow::Continue(()))) && applied < self.end {
            let needed = failed.iter().position(|(name, _)| name.last > applied);
            let missing = || Error::corrupt(&layout::log(number), format!("entry {} is missing", applied + 1));
            let error = needed.map_or_else(missing, |needed| failed.remove(needed).1);
            flow = Err(Halt { error, good: Some(self.position()) });
        }
        self.bypassed = failed.into_iter().map(|(_, error)| error).collect();
        self.suspects_base = flow.is_ok() && self.disputed.is_some() && !self.may_be_forked;
        match (flow, self.disputed.take()) {
            (Ok(_) | Err(Halt { good: Some(_), .. }), Some(error)) => Err(Halt { error, good: Some(self.matched) }),
            (flow, _) => flow.map(drop),
        }
    }

    /// Describes the marks around `found`, at which the replay has stopped.
    pub(super) fn seen(&self, found: Mark) -> Seen {
        if let Some(stop) = &self.stop {
            return Seen { found, ..stop.clone() };
        }
        let later: Vec<_> = self.marks.values().copied().collect();
        let next = later.iter().find(|next| next.revision > found.revision);
        let is_coarse = |mark: &&Mark| self.coarse.contains(&mark.index);
        let coarse_next = next.filter(is_coarse).or(later.iter().take_while(is_coarse).last()).copied();
        Seen { found, highest: self.highest, later, is_coarse: self.coarse.contains(&self.passed.index), coarse_next }
    }

    fn chunk(&mut self, name: ChunkName, mode: Mode, goal: u64, visit: &mut Visit) -> Result<ControlFlow<()>, Fault> {
        let timeline = (self.catalog.number, self.catalog.timeline.id);
        let chunk = Chunk::read(self.reader.store, timeline, name).map_err(Fault::Chunk)?;
        let entries = chunk.entries(self.reader.cipher).map_err(Fault::Chunk)?;
        self.counts.chunks += 1;
        let mut entries = entries.zip(name.first..).map(|(data, index)| decode(&chunk.path, data?, index));

        let known = self.state.applied_index().min(name.last);
        let mut sum = 0u64;
        for entry in entries.by_ref().take((known + 1 - name.first) as usize) {
            let entry = entry.map_err(Fault::Chunk)?;
            sum = sum.wrapping_add(if entry.index > self.start { fingerprint(&entry) } else { 0 });
        }
        let after = self.start.max(name.first - 1);
        self.overlaps.compare(after, known, sum).map_err(|good| {
            let other = format!("an overlapping chunk with entries {} to {known}", after + 1);
            Fault::Halt(Halt { error: Error::Forked { one: chunk.path.clone(), other }, good: Some(good) })
        })?;

        if mode == Mode::Compare {
            return Ok(ControlFlow::Break(()));
        }
        self.read_marks(&chunk.header);
        self.may_be_forked |= chunk.header.epoch.is_none();
        loop {
            let applied = self.state.applied_index();
            if applied == name.last {
                let epoch = chunk.header.epoch;
                if epoch.is_some_and(|epoch| self.state.epochs().contradict(applied, &epoch.into(), applied)) {
                    return Err(self.mismatch(&chunk.path, "it continues another log than the one before it"));
                }
                self.compare_hash(&chunk);
                // Bounds the records that the log buffers if the disk is full.
                self.state.view().map_err(local)?;
            }
            if self.stop.is_none() && self.visit(name.last, visit).map_err(Fault::Halt)?.is_break() {
                self.stop = Some(self.seen(self.passed));
            }
            let is_compared = applied == self.matched.index || (applied == name.last && chunk.header.hash.is_some());
            if self.stop.is_some() && (is_compared || self.disputed.is_some()) {
                return Ok(ControlFlow::Break(()));
            }
            let Some(entry) = entries.next() else { return Ok(ControlFlow::Continue(())) };
            self.apply(&chunk.path, entry.map_err(Fault::Chunk)?)?;
            if self.counts.entries.is_multiple_of(PROGRESS_ENTRIES) {
                self.report(goal);
            }
        }
    }

    fn apply(&mut self, path: &str, mut entry: Entry) -> Result<(), Fault> {
        if entry.term < self.state.applied_term() {
            let cause = format!("entry {} has an older term than the entry before it", entry.index);
            return Err(Fault::Chunk(Error::corrupt(path, cause)));
        }
        let good = Some(self.position());
        if entry.annotation.is_empty() && self.state.is_migrating() {
            entry.annotation = self.assumed.clone();
        }
        replay_entry(&mut self.state, &entry).map_err(|fatal| match fatal {
            Fatal::Log(error) => local(error),
            fatal => Fault::Halt(Halt { error: Error::other(format!("cannot replay {path}: {fatal}")), good }),
        })?;
        self.witnesses.check(&self.state, path).map_err(|error| Fault::Halt(Halt { error, good }))?;
        self.counts.entries += 1;
        if self.state.store().is_compacting() {
            compact(self.state.store_mut(), self.reader.log.segment_bytes).map_err(local)?;
        }
        if let Some(first) = self.marks.first_entry().filter(|first| *first.key() == entry.index) {
            let (mark, revision) = (first.remove(), self.state.revision());
            if mark.revision != revision {
                let cause = format!("entry {} leads to revision {revision} instead of {}", mark.index, mark.revision);
                self.disputed.get_or_insert(Error::corrupt(path, cause));
            }
            self.passed = Mark { revision, ..mark };
            self.highest = std::cmp::max_by_key(self.highest, self.passed, |mark| mark.time_ms);
            self.coarse = self.coarse.split_off(&mark.index);
        }
        self.overlaps.applied(&entry, self.position());
        Ok(())
    }

    fn compare_hash(&mut self, chunk: &Chunk) {
        let own = Hash::from(self.state.hash());
        let Some(hash) = chunk.header.hash.filter(|hash| hash.finished_compaction == own.finished_compaction) else {
            return;
        };
        if !self.state.choose_membership(|state| Hash::from(state.hash()) == hash) {
            let cause = format!("the state hash at revision {} does not match the replay", self.state.revision());
            self.disputed.get_or_insert(Error::corrupt(&chunk.path, cause));
            return;
        }
        self.counts.hashes += 1;
        self.matched = self.position();
        self.refuted.extend(self.disputed.take());
    }

    /// Calls `visit`. All marks through index `known` have been read.
    fn visit(&mut self, known: u64, visit: &mut Visit) -> Result<ControlFlow<()>, Halt> {
        let next = self.marks.first_key_value().map(|(_, mark)| *mark).filter(|mark| mark.index <= known);
        visit(&mut self.state, self.passed, next)
            .map_err(|error| Halt { good: is_damage(&error).then_some(self.matched), error })
    }

    /// Adds the marks of the chunk that is about to be applied, and notes which of them are coarse.
    fn read_marks(&mut self, header: &Header) {
        // If a base or the head predates an exact mark of its index, the clock stepped back. The mark dates the entries.
        for mark in header.marks.iter().filter(|mark| !header.coarse.contains(&mark.index)) {
            if self.marks.get(&mark.index).is_some_and(|idle| idle.time_ms + JITTER_MS < mark.time_ms) {
                self.marks.remove(&mark.index);
            }
        }
        self.add_marks(header.marks.iter().copied());
        // A base may have been taken between two of the chunk's marks.
        let marked = self.marks.range(..=header.last).map(|(index, _)| *index).chain([self.passed.index]);
        self.coarse.extend(marked.filter(|index| *index >= header.first && header.is_coarse_at(*index)));

        // If the previous chunk ended between two marks, only its writer's next mark dates its last entries. Another
        // member may have written this chunk.
        let applied = self.state.applied_index();
        let first = header.marks.iter().map(|mark| mark.index).find(|index| *index > applied);
        let is_continued = self.next_mark.is_some() && self.next_mark == first.or(header.next_mark);
        let is_dated = applied == self.passed.index || is_continued;
        if !is_dated {
            self.coarse.extend(self.marks.range(..=header.last).next().map(|(index, _)| *index));
        }
        self.next_mark = header.next_mark.filter(|_| is_dated || first.is_some());
    }

    /// Keeps the earliest mark of each index. Later ones only show that the cluster was idle.
    fn add_marks(&mut self, marks: impl Iterator<Item = Mark>) {
        for mark in marks.filter(|mark| mark.index > self.state.applied_index()) {
            let kept = self.marks.entry(mark.index).or_insert(mark);
            *kept = Mark { time_ms: kept.time_ms.min(mark.time_ms), ..mark };
        }
    }

    fn position(&self) -> Mark {
        Mark { index: self.state.applied_index(), revision: self.state.revision(), time_ms: self.passed.time_ms }
    }

    fn mismatch(&self, path: &str, cause: &str) -> Fault {
        Fault::Halt(Halt { error: Error::corrupt(path, cause), good: Some(self.matched) })
    }

    fn report(&self, goal: u64) {
        let done = self.state.applied_index() - self.start;
        self.reader.observer.progress(Phase::Replay, done, goal.saturating_sub(self.start).max(done));
    }
}

fn local(error: LogError) -> Fault {
    Fault::Halt(Halt { error: scratch_error(error), good: None })
}

fn decode(path: &str, data: Bytes, index: u64) -> Result<Entry, Error> {
    let entry = Entry::decode(data).filter(|entry| entry.index == index);
    entry.ok_or_else(|| Error::corrupt(path, format!("entry {index} is malformed")))
}

/// Finishes the store's compaction, and reclaims scratch space if enough of it is garbage.
fn compact(store: &mut Store, segment_bytes: u64) -> Result<(), LogError> {
    while store.compaction_step(STEP_RECORDS)? {}
    let live = store.log().live_bytes();
    while store.log().disk_bytes() > live + live.max(GARBAGE_SEGMENTS * segment_bytes)
        && let Some(rewrite) = store.plan_rewrite(REWRITE_MAX_INPUT_BYTES)
    {
        store.install_rewrite(rewrite.run()?);
        while store.rewrite_step(STEP_RECORDS)? {}
        store.remove_retired(&store.log().manifest())?;
    }
    Ok(())
}
