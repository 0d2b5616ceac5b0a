//! Reads entries by index from the log's files, for members that need entries that are no longer in memory.
//!
//! The log keeps a sparse index with a few words for every [`SPARSE_BYTES`]. It excludes entries that were overridden
//! or that precede a restart. A reader copies the part of the index that it needs under a lock, and then reads the
//! files without the lock while appends continue. If a segment is released and overwritten in the meantime, its batches
//! fail validation and the entries are reported as missing.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;

use super::{
    WalEntry, WalError,
    format::{BATCH_HEADER_BYTES, Batch, Position, batch_bytes, read_batch_at},
};
use crate::compression::Decompressor;
use crate::vfs::{File, Vfs, copy_file};

/// Approximate number of uncompressed log bytes per sparse index entry.
pub(super) const SPARSE_BYTES: u64 = 64 << 10;
/// A read may stop short of its limit after this many extents that a rollover or an override has cut off.
const SHORT_EXTENTS_MAX: usize = 1_024;
/// Approximate memory overhead of a decoded entry, so that small entries also count toward a read's limit.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// Reads entries from an open log. Clones read the same log.
#[derive(Clone)]
pub struct WalReader(Arc<Mutex<Map>>);

/// The sparse index of the log's entries.
#[derive(Default)]
pub(super) struct Map {
    pub(super) salt: u64,
    /// The index that precedes the first entry.
    base: u64,
    last: u64,
    /// In ascending order. Each extent ends where the next begins, and none spans files.
    extents: VecDeque<Extent>,
    /// The first index and the term of each run of entries with the same term.
    terms: VecDeque<(u64, u64)>,
    files: BTreeMap<u64, Held>,
    /// The bytes that compression has saved in all batches so far.
    pub(super) saved: u64,
    /// The file, offset and value of a byte that is corrected only in memory.
    pub(super) correction: Option<(PathBuf, u64, u8)>,
}

#[derive(Clone, Copy)]
struct Extent {
    first: u64,
    /// Position of the batch that contains entry `first`.
    at: Position,
    /// [`Map::saved`] before that batch.
    saved: u64,
}

#[derive(Clone)]
struct Held {
    path: PathBuf,
    file: Arc<dyn File>,
    end: u64,
}

impl Map {
    /// Creates the index of an empty log.
    pub(super) fn new(salt: u64) -> Self {
        Self { salt, ..Self::default() }
    }

    pub(super) fn add_file(&mut self, sequence: u64, path: PathBuf, file: Arc<dyn File>) {
        self.files.insert(sequence, Held { path, file, end: 0 });
    }

    /// Records the batch that starts at `at` and ends at `end`. `entries` yields its indexes and terms.
    pub(super) fn append(&mut self, at: Position, end: u64, saved: u64, entries: impl Iterator<Item = (u64, u64)>) {
        let mut first = true;
        for (index, term) in entries {
            let mut new = false;
            if first {
                first = false;
                new = self.cut(index);
                new |= self.extents.back().is_none_or(|last| {
                    last.at.sequence != at.sequence
                        || at.offset - last.at.offset + self.saved - last.saved >= SPARSE_BYTES
                });
            }
            if new {
                self.extents.push_back(Extent { first: index, at, saved: self.saved });
            }
            if self.terms.back().is_none_or(|(_, last)| *last != term) {
                self.terms.push_back((index, term));
            }
            self.last = index;
        }
        self.saved += saved;
        if let Some(held) = self.files.get_mut(&at.sequence) {
            held.end = end;
        }
    }

    /// Makes `index` the next index. Returns whether that overrode entries or restarted the index after a gap.
    fn cut(&mut self, index: u64) -> bool {
        if index > self.last + 1 {
            self.restart(index - 1);
            return true;
        }
        let overrides = index <= self.last;
        while self.extents.pop_back_if(|extent| extent.first >= index).is_some() {}
        while self.terms.pop_back_if(|(first, _)| *first >= index).is_some() {}
        self.last = index - 1;
        self.base = self.base.min(self.last);
        overrides
    }

    /// Discards all entries and continues after `index`.
    pub(super) fn restart(&mut self, index: u64) {
        self.extents.clear();
        self.terms.clear();
        self.base = index;
        self.last = index;
    }

    /// Drops the segments with sequence numbers below `sequence`.
    pub(super) fn release(&mut self, sequence: u64) {
        self.files = self.files.split_off(&sequence);
        while self.extents.front().is_some_and(|extent| extent.at.sequence < sequence) {
            self.extents.pop_front();
        }
        self.base = self.extents.front().map_or(self.last, |extent| extent.first - 1);
        while self.terms.get(1).is_some_and(|(first, _)| *first <= self.base) {
            self.terms.pop_front();
        }
        if let Some((first, _)) = self.terms.front_mut() {
            *first = self.base.max(*first);
        }
    }

    fn term(&self, index: u64) -> Option<u64> {
        let at = self.terms.partition_point(|(first, _)| *first <= index);
        (index <= self.last).then_some(self.terms[at.checked_sub(1)?].1)
    }

    /// Returns whether the log continues from the entry with this index and term.
    pub(super) fn continues(&self, index: u64, term: u64) -> bool {
        match self.term(index) {
            Some(known) => known == term,
            None => index == self.base,
        }
    }

    /// Returns whether all entries from `index + 1` to the last one are present.
    pub(super) fn reaches_back_to(&self, index: u64) -> bool {
        self.base <= index
    }

    pub(super) fn missing(&self, index: u64) -> WalError {
        let found = if index <= self.base && self.last > self.base { self.base + 1 } else { 0 };
        WalError::Gap { expected: index, found }
    }
}

impl WalReader {
    pub(super) fn new(map: Map) -> Self {
        Self(Arc::new(Mutex::new(map)))
    }

    pub(super) fn map(&self) -> MutexGuard<'_, Map> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the first and last available index. If the log is empty, the first is the last plus one.
    pub fn range(&self) -> (u64, u64) {
        let map = self.map();
        (map.base + 1, map.last)
    }

    /// Returns the terms of the available entries as ascending runs of (first index, term). The first run starts at the
    /// first entry, or at the preceding one if its term is known.
    pub fn terms(&self) -> Vec<(u64, u64)> {
        self.map().terms.iter().copied().collect()
    }

    /// Returns the approximate uncompressed size of the log from the entry at `index` to the end.
    pub fn bytes_from(&self, index: u64) -> u64 {
        let (stored, saved) = self.sizes_from(index);
        stored + saved
    }

    /// Like [`WalReader::bytes_from`], but returns the size in the files.
    pub fn stored_bytes_from(&self, index: u64) -> u64 {
        self.sizes_from(index).0
    }

    fn sizes_from(&self, index: u64) -> (u64, u64) {
        let map = self.map();
        let at = map.extents.partition_point(|extent| extent.first <= index);
        let Some(extent) = map.extents.get(at.saturating_sub(1)) else { return (0, 0) };
        let files = map.files.range(extent.at.sequence..).map(|(_, held)| held.end).sum::<u64>();
        (files.saturating_sub(extent.at.offset), map.saved - extent.saved)
    }

    /// Returns whether the log contains the entry with this index and term, or begins right after it.
    pub fn continues(&self, index: u64, term: u64) -> bool {
        self.map().continues(index, term)
    }

    /// Copies the log as written so far into `dir`, from the segment with the entry at `index`, and syncs the contents
    /// of the copies. Concurrent appends are allowed, but no segment may be released.
    pub fn copy_from(&self, index: u64, vfs: &dyn Vfs, dir: &Path) -> io::Result<()> {
        let map = self.map();
        let first = map.extents.iter().rfind(|extent| extent.first <= index).map_or(0, |extent| extent.at.sequence);
        let files: Vec<Held> = map.files.range(first..).map(|it| it.1).filter(|held| held.end > 0).cloned().collect();
        drop(map);
        files.iter().try_for_each(|held| {
            copy_file(vfs, held.file.as_ref(), held.end, &dir.join(held.path.file_name().unwrap_or_default()))
        })
    }

    /// Returns the next index at which a scan may succeed, after one has failed at `index`.
    pub fn resume_after(&self, index: u64) -> u64 {
        let map = self.map();
        let next = map.extents.partition_point(|extent| extent.first <= index);
        map.extents.get(next).map_or(map.last + 1, |extent| extent.first)
    }

    /// Returns all entries above `index`.
    pub fn read_after(&self, index: u64) -> Result<Vec<WalEntry>, WalError> {
        let (_, last) = self.range();
        if index >= last { Ok(Vec::new()) } else { self.read(index + 1, last + 1, usize::MAX) }
    }

    /// Returns the entries in `low..high`, stopping once they use `max_bytes` of memory. Returns at least one entry.
    pub fn read(&self, low: u64, high: u64, max_bytes: usize) -> Result<Vec<WalEntry>, WalError> {
        // A scan copies the index of its whole range, which would make reading a long log in pieces quadratic.
        let high = {
            let map = self.map();
            let from = map.extents.partition_point(|extent| extent.first <= low);
            let beyond = map.extents.get(from + max_bytes / SPARSE_BYTES as usize + SHORT_EXTENTS_MAX);
            beyond.filter(|_| high <= map.last + 1).map_or(high, |extent| extent.first.min(high))
        };
        let (mut found, mut bytes) = (Vec::new(), 0);
        self.scan(low, high, |entry| {
            bytes += entry.data.len() + ENTRY_OVERHEAD_BYTES;
            found.push(entry);
            if bytes < max_bytes { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(found)
    }

    /// Passes the entries in `low..high` to `each` until it breaks, and returns the break value. Blocks on disk I/O,
    /// and buffers [`SPARSE_BYTES`] or one batch, whichever is larger, and the history of a compressed stream.
    ///
    /// # Errors
    /// [`WalError::Gap`] if the entries are not, or are no longer, in the log. Other errors come from the disk.
    pub fn scan<B>(
        &self,
        low: u64,
        high: u64,
        mut each: impl FnMut(WalEntry) -> ControlFlow<B>,
    ) -> Result<Option<B>, WalError> {
        let (extents, files, salt) = {
            let map = self.map();
            if low <= map.base || high > map.last + 1 || low >= high {
                return Err(map.missing(low));
            }
            let from = map.extents.partition_point(|extent| extent.first <= low) - 1;
            let extents: Vec<Extent> = map.extents.range(from..).take_while(|it| it.first < high).copied().collect();
            let sequences = extents[0].at.sequence..=extents[extents.len() - 1].at.sequence;
            let files: BTreeMap<u64, Held> = map.files.range(sequences).map(|(k, held)| (*k, held.clone())).collect();
            (extents, files, map.salt)
        };
        let (mut window, mut decoder) = (Window::default(), Decoder::default());
        for (nth, extent) in extents.iter().enumerate() {
            let stop = extents.get(nth + 1).map_or(high, |next| next.first).min(high);
            let mut next = low.max(extent.first);
            let Some(held) = files.get(&extent.at.sequence) else { return Err(gone(next)) };
            let mut at = extent.at;
            while next < stop {
                let batch = window.batch(held, at)?;
                let parsed = read_batch_at(batch, at.offset, at.sequence, salt).ok_or_else(|| gone(next))?;
                let mut broken = None;
                let decoded = decoder.decode(held, &parsed, salt)?.ok_or_else(|| gone(next))?;
                let whole = parsed.contents(Some(decoded), |index, term, data| {
                    if index == next && next < stop && broken.is_none() {
                        broken = each(WalEntry { index, term, data: Bytes::copy_from_slice(data) }).break_value();
                        next += 1;
                    }
                });
                whole.ok_or_else(|| gone(next))?;
                if broken.is_some() {
                    return Ok(broken);
                }
                at.offset = parsed.end;
            }
        }
        Ok(None)
    }
}

fn gone(index: u64) -> WalError {
    WalError::Gap { expected: index, found: 0 }
}

/// Decodes compressed batches.
#[derive(Default)]
struct Decoder {
    decompressor: Decompressor,
    /// The first batch of the current stream, and the offset up to which it has been read.
    start: Position,
    next: u64,
    window: Window,
    decoded: Vec<u8>,
}

impl Decoder {
    /// Returns the decoded block of `batch`, which is empty if it has none. Reads the earlier batches of its stream as
    /// needed, and returns `None` if one is corrupt or has been overwritten.
    fn decode(&mut self, held: &Held, batch: &Batch<'_>, salt: u64) -> Result<Option<&[u8]>, WalError> {
        let (sequence, offset) = (batch.header.sequence, u64::from(batch.header.offset));
        let Some((start, block)) = batch.block() else {
            if (self.start.sequence, self.next) == (sequence, offset) {
                self.next = batch.end;
            }
            return Ok(Some(&[]));
        };
        let start = Position { sequence, offset: start };
        if self.start != start || self.next > offset {
            (self.start, self.next) = (start, start.offset);
        }
        while self.next < offset {
            let bytes = self.window.batch(held, Position { sequence, offset: self.next })?;
            let Some(earlier) = read_batch_at(bytes, self.next, sequence, salt) else { return Ok(None) };
            if earlier.block().is_some_and(|(_, block)| self.decompressor.decompress(block, |_| {}).is_none()) {
                return Ok(None);
            }
            self.next = earlier.end;
        }
        self.next = batch.end;
        self.decoded.clear();
        let done = self.decompressor.decompress(block, |piece| self.decoded.extend_from_slice(piece));
        Ok(done.map(|()| &self.decoded[..]))
    }
}

/// A read buffer that avoids a separate read for each small batch.
#[derive(Default)]
struct Window {
    start: Position,
    bytes: Vec<u8>,
}

impl Window {
    /// Returns the batch at `at`, with the length given in its header, followed by any other buffered bytes.
    fn batch(&mut self, held: &Held, at: Position) -> Result<&[u8], WalError> {
        if self.from(at).len() < BATCH_HEADER_BYTES as usize {
            self.read(held, at, SPARSE_BYTES)?;
        }
        if let Some(len) = batch_bytes(self.from(at)).filter(|len| *len > self.from(at).len() as u64) {
            self.read(held, at, len.max(SPARSE_BYTES))?;
        }
        Ok(self.from(at))
    }

    fn from(&self, at: Position) -> &[u8] {
        let skipped = at.offset.checked_sub(self.start.offset).filter(|_| at.sequence == self.start.sequence);
        skipped.and_then(|skipped| self.bytes.get(skipped as usize..)).unwrap_or_default()
    }

    fn read(&mut self, held: &Held, at: Position, len: u64) -> Result<(), WalError> {
        self.start = at;
        self.bytes.resize(len.min(held.end.saturating_sub(at.offset)) as usize, 0);
        let count = held.file.read_at(&mut self.bytes, at.offset).map_err(WalError::io("read", &held.path))?;
        self.bytes.truncate(count);
        Ok(())
    }
}
