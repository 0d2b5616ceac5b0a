//! Reclaims disk space by copying the live records of adjacent sealed segments into new segments.
//!
//! The writer's thread plans and installs a rewrite, and a background thread runs it:
//!
//! ```text
//! plan_rewrite -> RewritePlan::run (copies, syncs files and directory) -> install_rewrite -> the index is updated in
//! slices -> finish_relocation -> a checkpoint without the old segments becomes durable -> remove_retired
//! ```
//!
//! A power failure at any point leaves a state that some checkpoint describes. Every file in an older manifest exists
//! until the last step, and the next open removes files that no manifest lists yet.
//!
//! # Policy
//!
//! The goal is to keep the log below twice its live bytes plus a constant, leaving space for the write-ahead log and
//! checkpoints. A rewrite is due when sealed files exceed 3/2 of their live bytes plus one segment. If records become
//! garbage at random, this threshold costs about one rewritten byte per byte of new data. Files that contain only
//! garbage need no copying and are dropped immediately. While the disk is nearly full, any garbage beyond the
//! [`Allowance`] triggers a rewrite, even of the last segment. No rewrite copies more than the disk has room for.
//!
//! The planner picks the run of adjacent segments with the best ratio of gain to cost. The gain is the garbage bytes
//! plus a fraction of a segment for each file eliminated, which merges small leftovers and keeps the file count
//! proportional to the data. The cost is the live bytes to copy plus that fraction once.
//!
//! Sizes are those in the files. Compressed records are encoded again, because their frames may be garbage, so the copy
//! can exceed the live bytes. A rewrite that would outgrow its input stops, and its segment counts as fully live until
//! half of its live bytes are released. Records stay compressed even if compression is off.

use std::{
    io,
    ops::{ControlFlow, RangeInclusive},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicU64, Ordering},
    },
};

use super::{
    Cold, Location, LogError, LogManifest, Moved, Relocation, RevLog,
    compressed::Contents,
    encoder::Encoder,
    pending::SparseCursor,
    record,
    relocation::Moves,
    segment::{self, Growth, SEGMENT_HEADER, Segment, SparseEntry},
    table::Table,
};
use crate::{
    revision::Revision,
    vfs::{File, Vfs},
};

pub(crate) const REWRITE_MAX_SEGMENTS: usize = 4;
/// Maximum number of bytes that one rewrite reads, unless a single segment is larger.
pub const REWRITE_MAX_INPUT_BYTES: u64 = 256 << 20;

/// Allowed ratio (numerator, denominator) of sealed file size to live bytes, with one segment of slack.
const ALLOWED_SHARE: (u64, u64) = (3, 2);
/// The allowed ratio while the disk is nearly full, when copying is cheaper than rejecting writes.
const SHORT_SHARE: (u64, u64) = (1, 1);
/// Even a full disk does not justify copying more bytes than this to free one.
const COPIED_PER_FREED_MAX: u64 = 256;
/// Eliminating a file is worth a quarter of a segment.
const FILE_WORTH_DIVISOR: u64 = 4;
/// The file count may be this multiple of the number of full segments that the data would fill, plus [`SPARE_FILES`].
const ALLOWED_FILES: u64 = 2;
const SPARE_FILES: u64 = 8;
/// No records are copied while the retired files awaiting a checkpoint exceed this many segments in size, unless
/// [`RevLog::allow_retired`] allows more.
const MAX_RETIRED_SEGMENTS: u64 = 4;
/// Size of the output buffer. A rewrite buffers at most this much plus one record.
const COPY_BYTES: usize = 1 << 20;

/// A replaced segment whose file has not been removed yet.
#[derive(Clone)]
pub(crate) struct RetiredSegment {
    segment: Arc<Segment>,
    /// Manifests of this and later generations do not list the segment.
    generation: u64,
    /// Whether the index may still point into the segment.
    relocating: bool,
}

/// The inputs to the choice of a rewrite, apart from the sizes of the segments.
#[derive(Copy, Clone, PartialEq)]
pub(crate) struct Conditions {
    sealed: usize,
    max_bytes: u64,
    may_copy: bool,
    is_low_on_space: bool,
    allowance: Allowance,
}

/// The limits that the free disk space sets for rewrites.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Allowance {
    /// The most that one rewrite may copy.
    pub copy_bytes: u64,
    /// The garbage that may remain while the disk is nearly full.
    pub garbage_bytes: u64,
}

/// A callback that returns whether a record is still needed, given its revision, tombstone flag, payload and location.
pub type IsLive<'a> = dyn FnMut(Revision, bool, &[u8], Location) -> bool + 'a;

/// A planned rewrite. Dropping it abandons the rewrite.
pub struct RewritePlan {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    segment_bytes: u64,
    next_id: Arc<AtomicU32>,
    segments: Vec<Arc<Segment>>,
    compresses: bool,
    token: Arc<AtomicU64>,
}

/// A rewrite whose new files are complete and durable. Dropping it without installing it removes the files.
pub struct RewriteDone {
    files: OutputFiles,
    old: Vec<Arc<Segment>>,
    new: Vec<Arc<Segment>>,
    moves: Moves,
    _token: Arc<AtomicU64>,
}

/// Unlinks replaced segments.
pub struct RemoveJob {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    names: Vec<String>,
    /// Segments that are mostly garbage. Compaction has read them, which made them resident.
    sparse: Vec<Arc<Segment>>,
}

impl RemoveJob {
    /// Returns the names of the files. The next open removes any that cannot be unlinked now.
    pub fn run(self) -> Result<Vec<String>, LogError> {
        self.sparse.iter().for_each(|segment| segment.release_pages());
        let remove = |name: &String| self.vfs.remove(&self.dir.join(name)).map_err(LogError::io(name, "remove"));
        let results: Vec<_> = self.names.iter().map(remove).collect();
        results.into_iter().collect::<Result<(), _>>().map(|()| self.names)
    }
}

impl RevLog {
    /// Plans a rewrite of adjacent sealed segments. Returns `None` if none is worthwhile, or if one is in progress (from
    /// planning until [`RevLog::finish_relocation`]). While too many retired files await a checkpoint, only segments
    /// without live records qualify. The rewrite reads at most `max_bytes`, unless a single segment is larger.
    pub fn plan_rewrite(&mut self, max_bytes: u64) -> Option<RewritePlan> {
        let busy = self.planned.strong_count() > 0 || self.relocating;
        let may_copy = !self.waits_for_checkpoint();
        // A nearly full disk needs the checkpoint first.
        if busy || !may_copy && self.is_low_on_space {
            return None;
        }
        if self.is_low_on_space {
            self.seal_if_wasteful();
        }
        let sealed = &self.table.segments[..self.table.segments.len().saturating_sub(self.open_segments())];
        let conditions = Conditions {
            sealed: sealed.len(),
            max_bytes,
            may_copy,
            is_low_on_space: self.is_low_on_space,
            allowance: self.allowance,
        };
        if self.futile == Some(conditions) {
            return None;
        }
        // A corrupt segment is never rewritten: it stays in place, and no run spans it.
        let size = |s: &Arc<Segment>| (!s.is_corrupt()).then(|| Size::of(s, s.file_bytes()));
        let sizes: Vec<Option<Size>> = sealed.iter().map(size).collect();
        let chosen = choose(&sizes, self.segment_bytes(), conditions);
        self.futile = chosen.is_none().then_some(conditions);
        let segments = sealed[chosen?].to_vec();
        // This drops the references to written files, which would keep their space in use.
        drop(self.write_job());
        let copy_bytes: u64 = segments.iter().map(|segment| Size::of(segment, segment.end()).live).sum();
        self.planned_bytes += copy_bytes;
        let token = Arc::new(AtomicU64::new(copy_bytes));
        self.planned = Arc::downgrade(&token);
        Some(RewritePlan {
            vfs: self.vfs.clone(),
            dir: self.dir.clone(),
            segment_bytes: self.options.segment_bytes,
            next_id: self.next_id.clone(),
            segments,
            compresses: self.compression.is_active(),
            token,
        })
    }

    /// Seals the last segment early if it has garbage that a rewrite should and could collect.
    fn seal_if_wasteful(&mut self) {
        let Some(last) = self.table.segments.last().filter(|_| self.defers_writes() && self.pending.is_empty()) else {
            return;
        };
        let size = Size::of(last, last.end());
        if size.garbage() > self.allowance.garbage_bytes && size.live <= self.allowance.copy_bytes {
            self.active = None;
        }
    }

    /// Sets the limits for the next rewrites. They are rounded, so that a small change does not cause a new search.
    pub fn set_allowance(&mut self, Allowance { copy_bytes, garbage_bytes }: Allowance) {
        let segment_bytes = self.options.segment_bytes;
        let round = |bytes: u64| bytes & !((segment_bytes / 256).next_power_of_two() - 1);
        let copy_bytes = if copy_bytes >= 2 * segment_bytes { u64::MAX } else { round(copy_bytes) };
        self.allowance = Allowance { copy_bytes, garbage_bytes: round(garbage_bytes) };
    }

    /// Returns the space that rewrites and the next checkpoint could free.
    pub fn garbage_bytes(&self) -> u64 {
        self.table.segments.iter().map(|it| Size::of(it, it.end()).garbage()).sum::<u64>() + self.retired_bytes()
    }

    /// Sets whether the disk is nearly full, which makes rewrites collect garbage that they would otherwise tolerate.
    pub fn set_low_on_space(&mut self, short: bool) {
        self.is_low_on_space = short;
    }

    pub fn is_low_on_space(&self) -> bool {
        self.is_low_on_space
    }

    /// Lets this many bytes of retired files await a checkpoint, so that a large checkpoint frees many at once.
    pub fn allow_retired(&mut self, bytes: u64) {
        self.retired_allowance = bytes;
    }

    /// Returns whether copying is paused because too many retired files await a checkpoint.
    pub fn waits_for_checkpoint(&self) -> bool {
        self.retired_bytes() > self.retired_allowance.max(MAX_RETIRED_SEGMENTS * self.options.segment_bytes)
    }

    /// Replaces the old segments with the new ones for future readers and manifests. The caller must then update its
    /// index (see [`Relocation`]).
    pub fn install_rewrite(&mut self, mut done: RewriteDone) -> Relocation {
        assert!(!self.relocating, "the previous rewrite's relocation has not finished");
        let mut segments = self.table.segments.clone();
        let start = segments.iter().position(|s| s.id == done.old[0].id).expect("rewritten segment is in the log");
        let range = start..start + done.old.len();
        let in_place = segments[range.clone()].iter().zip(&done.old).all(|(a, b)| Arc::ptr_eq(a, b));
        let is_sealed = self.active.as_ref().is_none_or(|active| done.old.iter().all(|old| old.id != active.id));
        assert!(in_place && is_sealed, "rewritten segments must be adjacent and sealed");
        segments.splice(range, done.new.drain(..));
        self.generation += 1;
        for segment in done.old.drain(..) {
            self.retired.push(RetiredSegment { segment, generation: self.generation, relocating: true });
        }
        self.relocating = true;
        done.files.keep();
        self.publish(segments);
        self.live_bytes = self.count_live_bytes();
        Relocation::new(std::mem::take(&mut done.moves))
    }

    /// Records that the index no longer holds any old location from the installed rewrite.
    pub fn finish_relocation(&mut self) {
        self.relocating = false;
        for retired in &mut self.retired {
            retired.relocating = false;
        }
    }

    /// Returns the IDs of the replaced segments whose files still exist.
    #[cfg(test)]
    pub(crate) fn retired(&self) -> Vec<u32> {
        self.retired.iter().map(|retired| retired.segment.id).collect()
    }

    /// Returns the total size of the retired files, which can be removed after a checkpoint.
    pub fn retired_bytes(&self) -> u64 {
        self.retired.iter().map(|retired| retired.segment.file_bytes()).sum()
    }

    /// Returns the total size of the retired files that are waiting only for a checkpoint.
    pub fn reclaimable_bytes(&self) -> u64 {
        self.retired.iter().filter(|retired| !retired.relocating).map(|retired| retired.segment.file_bytes()).sum()
    }

    /// Drops the retired segments that `durable`, and thus every later manifest, omits, and returns a job that unlinks
    /// them. `durable` must be the manifest of the *oldest* checkpoint that recovery may still fall back to. Existing
    /// readers keep their open files.
    pub fn take_retired(&mut self, durable: &LogManifest) -> Option<RemoveJob> {
        self.unlinked.retain(|segment| segment.strong_count() > 0);
        let (mut names, mut sparse) = (Vec::new(), Vec::new());
        for retired in self.retired.extract_if(.., |it| !it.relocating && it.generation <= durable.generation) {
            let name = &retired.segment.name;
            assert!(!durable.names(retired.segment.id), "{name} was retired but a later manifest lists it");
            names.push(name.clone());
            self.unlinked.push(Arc::downgrade(&retired.segment));
            sparse.push(retired.segment);
        }
        if names.is_empty() {
            return None;
        }
        self.publish(self.table.segments.clone());
        sparse.extend(self.table.segments.iter().filter(|it| it.live_stored() < it.end() / 4).cloned());
        Some(RemoveJob { vfs: self.vfs.clone(), dir: self.dir.clone(), names, sparse })
    }

    /// Runs the job of [`RevLog::take_retired`] at once.
    pub fn remove_retired(&mut self, durable: &LogManifest) -> Result<Vec<String>, LogError> {
        self.take_retired(durable).map_or(Ok(Vec::new()), RemoveJob::run)
    }

    /// Returns the total size of the unlinked files that readers still hold open.
    pub fn pinned_bytes(&self) -> u64 {
        self.unlinked.iter().filter_map(|segment| segment.upgrade()).map(|segment| segment.file_bytes()).sum()
    }

    fn publish(&mut self, segments: Vec<Arc<Segment>>) {
        let retired = self.retired.iter().map(|retired| retired.segment.clone()).collect();
        self.table = Arc::new(Table::new(segments, retired));
    }
}

#[derive(Copy, Clone, Debug)]
struct Size {
    file: u64,
    live: u64,
    /// The uncompressed size of the live records, which bounds the size of their copy.
    decoded: u64,
}

impl Size {
    fn of(segment: &Segment, file: u64) -> Self {
        let live = if segment.copy_would_grow() { file - SEGMENT_HEADER } else { segment.live_stored() };
        Self { file, live, decoded: segment.live() }
    }

    fn garbage(&self) -> u64 {
        self.file.saturating_sub(self.live + SEGMENT_HEADER)
    }
}

/// Chooses the run of segments to rewrite, as the module documentation describes. `None` entries must not be rewritten.
fn choose(sealed: &[Option<Size>], segment_bytes: u64, conditions: Conditions) -> Option<std::ops::Range<usize>> {
    let Conditions { max_bytes, may_copy, is_low_on_space, allowance, .. } = conditions;
    let max_input = max_bytes.min(REWRITE_MAX_INPUT_BYTES);
    let file: u64 = sealed.iter().flatten().map(|s| s.file).sum();
    let live: u64 = sealed.iter().flatten().map(|s| s.live).sum();
    let (share, slack) =
        if is_low_on_space { (SHORT_SHARE, allowance.garbage_bytes) } else { (ALLOWED_SHARE, segment_bytes) };
    let too_large = file > live / share.1 * share.0 + slack;
    let data: u64 = sealed.iter().flatten().map(|s| s.file.max(s.decoded)).sum();
    let too_many = sealed.len() as u64 > ALLOWED_FILES * data.div_ceil(segment_bytes) + SPARE_FILES;
    let only_dead = !(may_copy && (too_large || too_many));
    let worth = segment_bytes / FILE_WORTH_DIVISOR;
    let mut best: Option<(u128, u128, std::ops::Range<usize>)> = None;
    for start in 0..sealed.len() {
        let mut input = 0;
        let mut live = 0;
        let mut decoded = 0;
        let mut garbage = 0;
        for end in start + 1..=sealed.len().min(start + REWRITE_MAX_SEGMENTS) {
            let Some(size) = sealed[end - 1] else { break };
            input += size.file;
            live += size.live;
            decoded += size.decoded;
            garbage += size.garbage();
            let files = (end - start) as u64;
            // A run also writes at most one segment, which bounds the memory used by its list of moves.
            let too_much = files > 1 && (input > max_input || decoded > segment_bytes);
            if too_much || live > allowance.copy_bytes || only_dead && live > 0 {
                break;
            }
            let files_left = live.div_ceil(segment_bytes - SEGMENT_HEADER);
            let gain = u128::from(garbage + files.saturating_sub(files_left) * worth);
            let cost = u128::from(live + worth);
            if gain > u128::from(live / COPIED_PER_FREED_MAX)
                && best.as_ref().is_none_or(|(g, c, _)| gain * c > g * cost)
            {
                best = Some((gain, cost, start..end));
            }
        }
    }
    best.map(|(_, _, range)| range)
}

impl RewritePlan {
    /// Returns the IDs of the segments that will be replaced.
    pub fn segments(&self) -> Vec<u32> {
        self.segments.iter().map(|segment| segment.id).collect()
    }

    /// Returns the revisions of the first and the last record. No other segment has a record between them.
    pub fn revisions(&self) -> RangeInclusive<Revision> {
        self.segments[0].first..=self.segments[self.segments.len() - 1].info().last
    }

    /// Returns the size of the released records.
    pub fn garbage_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| Size::of(segment, segment.end()).garbage()).sum()
    }

    /// Copies the records that `is_live` accepts into new segments and makes them durable. Blocks on disk I/O.
    ///
    /// Every record is read, verified and passed to `is_live` once, in revision order; the live byte counts behind the
    /// plan are only a hint. On error, the new files are removed and the log is unchanged.
    pub fn run(self, is_live: &mut IsLive<'_>) -> Result<RewriteDone, LogError> {
        let mut output = Output::new(&self);
        for old in &self.segments {
            let end = old.end();
            let mut at = SEGMENT_HEADER;
            while at < end {
                at = old.walk(at, end, |location, record| {
                    if is_live(record.revision, record.tombstone, record.payload, location) {
                        output.push(location, record);
                    }
                    if output.wants_write() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
                })?;
                output.write()?;
            }
            old.release_pages();
        }
        self.finish(output)
    }

    /// Like [`RewritePlan::run`], but reads only the records at the `live` locations, which must be sorted. Locations
    /// in other segments are ignored.
    pub fn copy(self, live: &[Location]) -> Result<RewriteDone, LogError> {
        let (mut output, table) = (Output::new(&self), Table::new(self.segments.clone(), Vec::new()));
        for old in &self.segments {
            let start = live.partition_point(|location| location.segment < old.id);
            let end = live.partition_point(|location| location.segment <= old.id);
            let piece = |location: &Location| location.offset as usize / COPY_BYTES;
            for locations in live[start..end].chunk_by(|a, b| piece(a) == piece(b)) {
                Cold::records(&table, locations.iter().copied()).iter().for_each(Cold::load);
                for &location in locations {
                    old.read(location, |record| output.push(location, record))?;
                    if output.wants_write() {
                        output.write()?;
                    }
                }
            }
            old.release_pages();
        }
        output.write()?;
        self.finish(output)
    }

    fn finish(self, mut output: Output) -> Result<RewriteDone, LogError> {
        output.close()?;
        if !output.new.is_empty() {
            let dir = self.dir.display().to_string();
            self.vfs.sync_dir(&self.dir).map_err(LogError::io(&dir, "sync directory"))?;
        }
        let Output { files, new, moves, .. } = output;
        Ok(RewriteDone { files, old: self.segments, new, moves, _token: self.token })
    }
}

impl RewriteDone {
    /// Returns the number of records copied.
    pub fn moved(&self) -> usize {
        self.moves.len()
    }

    /// Returns the total sizes of the old files and the new files.
    pub fn bytes(&self) -> (u64, u64) {
        let sum = |segments: &[Arc<Segment>]| segments.iter().map(|segment| segment.file_bytes()).sum();
        (sum(&self.old), sum(&self.new))
    }
}

/// The files created by a rewrite. They are removed on drop unless they became part of the log.
struct OutputFiles {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    names: Vec<String>,
}

impl OutputFiles {
    fn keep(&mut self) {
        self.names.clear();
    }
}

impl Drop for OutputFiles {
    fn drop(&mut self) {
        for name in &self.names {
            // Best effort: no manifest lists the file, so the next open removes it if this fails.
            let _ = self.vfs.remove(&self.dir.join(name));
        }
    }
}

/// Writes records to new segments, starting another one whenever the current one is full.
struct Output {
    files: OutputFiles,
    segment_bytes: u64,
    next_id: Arc<AtomicU32>,
    buffer: Vec<u8>,
    /// The buffer offset at which the bytes of `current` end and those of `next` start.
    split: usize,
    current: Option<OutputSegment>,
    next: Option<OutputSegment>,
    new: Vec<Arc<Segment>>,
    moves: Moves,
    compresses: bool,
    encoder: Encoder,
    /// The input, if it is one segment. The planner bounds the output of several.
    sole_input: Option<Arc<Segment>>,
    /// The total size of the records so far.
    bytes: u64,
    /// The part of the planned copy that is not in the files yet.
    uncopied: Arc<AtomicU64>,
}

struct OutputSegment {
    id: u32,
    file: Option<Arc<dyn File>>,
    /// `written` counts the bytes in the file; `end` also counts buffered records.
    written: u64,
    end: u64,
    saved: u64,
    first: Revision,
    last: Revision,
    sparse: Vec<SparseEntry>,
    cursor: SparseCursor,
}

impl Output {
    fn new(plan: &RewritePlan) -> Output {
        Output {
            files: OutputFiles { vfs: plan.vfs.clone(), dir: plan.dir.clone(), names: Vec::new() },
            segment_bytes: plan.segment_bytes,
            next_id: plan.next_id.clone(),
            buffer: Vec::new(),
            split: 0,
            current: None,
            next: None,
            new: Vec::new(),
            moves: Moves::default(),
            compresses: plan.compresses,
            encoder: Encoder::default(),
            sole_input: plan.segments.first().filter(|_| plan.segments.len() == 1).cloned(),
            bytes: 0,
            uncopied: plan.token.clone(),
        }
    }

    fn wants_write(&self) -> bool {
        self.next.is_some() || self.buffer.len() >= COPY_BYTES
    }

    fn push(&mut self, old: Location, record: record::Record<'_>) {
        assert!(self.next.is_none(), "a full segment must be written before the next record");
        let mut plan = |target: &OutputSegment, buffer: &[u8]| {
            let raw = Location::raw(target.id, target.end as u32, old.len);
            if record.tombstone || !self.compresses && old.stored == 0 {
                return raw;
            }
            let contents = Contents { file: target.file.as_deref(), start: target.end - buffer.len() as u64, buffer };
            if old.stored != 0 {
                self.encoder.end_backoff();
            }
            self.encoder.plan(contents, raw, record.revision, record.payload)
        };
        let planned = self.current.as_ref().map(|current| plan(current, &self.buffer));
        let planned = planned.filter(|new| new.end() <= self.segment_bytes);
        if planned.is_none() {
            let id = self.next_id.fetch_add(1, Ordering::Relaxed);
            let opened = OutputSegment {
                id,
                file: None,
                written: 0,
                end: SEGMENT_HEADER,
                saved: 0,
                first: record.revision,
                last: record.revision,
                sparse: Vec::new(),
                cursor: SparseCursor::default(),
            };
            if self.current.is_some() {
                self.split = self.buffer.len();
                self.next = Some(opened);
            } else {
                self.current = Some(opened);
            }
        }
        let target = self.next.as_mut().or(self.current.as_mut()).expect("opened above");
        let new = planned.unwrap_or_else(|| plan(target, &[]));
        self.encoder.write(&mut self.buffer, new, record.revision, record.tombstone, &[record.payload]);
        target.cursor.visit(record.revision, target.end, &mut target.sparse);
        self.bytes += new.stored_bytes();
        target.end = new.end();
        target.saved += new.saved_bytes();
        target.last = record.revision;
        self.moves.push(Moved { revision: record.revision, old, new });
    }

    /// Writes the buffer, and closes the current segment if it is full.
    fn write(&mut self) -> Result<(), LogError> {
        if let Some(input) = self.sole_input.as_ref().filter(|input| SEGMENT_HEADER + self.bytes > input.file_bytes()) {
            input.note_growing_copy();
            let error = io::Error::other("a copy of its live records would be larger, so the segment is kept");
            return Err(LogError::io(&input.name, "rewrite")(error));
        }
        let Some(current) = &mut self.current else { return Ok(()) };
        let bytes = if self.next.is_some() { &self.buffer[..self.split] } else { &self.buffer[..] };
        current.write(&mut self.files, bytes)?;
        if let Some(next) = self.next.take() {
            self.close()?;
            let mut next = next;
            next.write(&mut self.files, &self.buffer[self.split..])?;
            self.current = Some(next);
        }
        let uncopied = self.uncopied.load(Ordering::Relaxed).saturating_sub(self.buffer.len() as u64);
        self.uncopied.store(uncopied, Ordering::Relaxed);
        self.buffer.clear();
        self.buffer.shrink_to(COPY_BYTES * 2);
        Ok(())
    }

    /// Syncs the current segment and adds it to `new`.
    fn close(&mut self) -> Result<(), LogError> {
        let Some(current) = self.current.take() else { return Ok(()) };
        assert_eq!(current.written, current.end, "segment closed with unwritten records");
        let name = segment::file_name(current.id);
        let file = current.file.expect("a segment that was written has a file");
        file.sync_data().map_err(LogError::io(&name, "sync"))?;
        let live = current.end - SEGMENT_HEADER + current.saved;
        let growth =
            Growth { end: current.end, last: current.last, live, saved: current.saved, sparse: current.sparse };
        let segment = Segment::new(current.id, file, current.end, current.first, growth);
        segment.set_synced(current.end);
        self.new.push(Arc::new(segment));
        Ok(())
    }
}

impl OutputSegment {
    fn write(&mut self, files: &mut OutputFiles, bytes: &[u8]) -> Result<(), LogError> {
        if bytes.is_empty() {
            return Ok(());
        }
        let name = segment::file_name(self.id);
        let write = |file: &dyn File, parts: &[&[u8]], offset| {
            let len = parts.iter().map(|part| part.len() as u64).sum();
            file.write_at(parts, offset).map(|()| file.write_out(offset, len))
        };
        match &self.file {
            Some(file) => write(&**file, &[bytes], self.written),
            None => {
                let file = files.vfs.create(&files.dir.join(&name)).map_err(LogError::io(&name, "create"))?;
                files.names.push(name.clone());
                self.written = SEGMENT_HEADER;
                write(&**self.file.insert(file), &[&segment::header(self.id), bytes], 0)
            }
        }
        .map_err(LogError::io(&name, "write"))?;
        self.written += bytes.len() as u64;
        Ok(())
    }
}
