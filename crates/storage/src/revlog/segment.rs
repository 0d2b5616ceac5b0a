//! Reads one segment file, which consists of a header followed by contiguous records in revision order up to `end`.
//!
//! The writer and all readers share a segment. Only the writer advances `end`, and only after the bytes are in the page
//! cache, so the bytes below a loaded `end` never change. Bytes beyond it are never read.

use std::{
    collections::BTreeMap,
    io::ErrorKind,
    ops::ControlFlow,
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use super::{
    Cold, Location, LogError, Record,
    compressed::{Contents, Fault},
    record::{self, Parsed, RECORD_HEADER},
};
use crate::{
    revision::Revision,
    vfs::{File, Vfs, is_disk_full},
};

#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct SegmentInfo {
    /// The segment ID, which is never reused within one sequence of checkpoints.
    pub id: u32,
    pub first: Revision,
    pub last: Revision,
    /// File offset of the end of the last record.
    pub bytes: u64,
    /// Total uncompressed size of the unreleased records.
    pub live_bytes: u64,
    /// The part of `live_bytes` that compression saves.
    pub saved_bytes: u64,
}

/// Length of the header: magic (8 bytes) | format version u32 | segment ID u32 | CRC-32C u32 of these fields | zeros.
pub(crate) const SEGMENT_HEADER: u64 = 32;
/// Spacing of the sparse index entries, in bytes. A scan starts at most about this far before its first record.
pub(crate) const SPARSE_INTERVAL: u64 = 16 << 10;
/// Maximum number of bytes that a walk processes per view of the file, unless one record is larger.
const WALK_WINDOW: u64 = 256 << 10;
/// Size of a walk's first view, which doubles up to [`WALK_WINDOW`]. A view is a copy, and many walks stop early.
const FIRST_WINDOW: u64 = 2 * SPARSE_INTERVAL;
/// Read-ahead distance of a walk, in bytes.
const READ_AHEAD: u64 = 4 * WALK_WINDOW;

/// Number of bytes that a scan requests when it reaches data that is not in memory.
const LOAD_BYTES: u64 = 4 * READ_AHEAD;
const MAGIC: [u8; 8] = *b"ceteraRL";
const VERSION: u32 = 1;
const PREFIX: &str = "segment-";

/// A sparse index entry, which marks the start of one record for every [`SPARSE_INTERVAL`] bytes.
#[derive(Copy, Clone, Debug)]
pub(crate) struct SparseEntry {
    pub(crate) revision: Revision,
    pub(crate) offset: u32,
}

pub(crate) struct Segment {
    pub(crate) id: u32,
    pub(crate) name: String,
    /// Revision of the first record, by which the table is sorted.
    pub(crate) first: Revision,
    pub(crate) file: Arc<dyn File>,
    /// Length of the file, including preallocated space. 0 if the file grows with its records.
    pub(crate) length: u64,
    /// End of the last flushed record.
    end: AtomicU64,
    /// All bytes below this offset are durable.
    synced: AtomicU64,
    /// See [`SegmentInfo`]. Only the writer updates these.
    live: AtomicU64,
    saved: AtomicU64,
    /// The live bytes when a rewrite last outgrew this segment, or `u64::MAX`.
    outgrown_at: AtomicU64,
    /// Set when a reader finds a corrupt record.
    corrupt: AtomicBool,
    has_corrupt_header: bool,
    tail: Mutex<Tail>,
}

/// The metadata that changes as the segment grows.
#[derive(Clone)]
struct Tail {
    last: Revision,
    sparse: Vec<SparseEntry>,
    /// `sparse` covers the records from `known_from` onward, and its first `found` entries cover those before
    /// `found_to`. Scans index the gap lazily, so that opening a large log reads only the segment headers.
    known_from: u64,
    found_to: u64,
    found: usize,
    /// The encoded records that a salvage has put in place of corrupt ones, by offset.
    substitutes: BTreeMap<u32, Arc<[u8]>>,
}

impl Tail {
    fn new(last: Revision, known_from: u64, sparse: Vec<SparseEntry>) -> Tail {
        Tail { last, sparse, known_from, found_to: SEGMENT_HEADER, found: 0, substitutes: BTreeMap::new() }
    }
}

/// The changes that a flush makes to a segment.
pub(crate) struct Growth {
    pub(crate) end: u64,
    pub(crate) last: Revision,
    pub(crate) live: u64,
    pub(crate) saved: u64,
    pub(crate) sparse: Vec<SparseEntry>,
}

pub(crate) fn file_name(id: u32) -> String {
    format!("{PREFIX}{id:08x}")
}

/// Returns the ID in a segment's file name, or `None` for any other name.
pub(crate) fn parse_name(name: &str) -> Option<u32> {
    let id = u32::from_str_radix(name.strip_prefix(PREFIX)?, 16).ok()?;
    (file_name(id) == name).then_some(id)
}

pub(crate) fn header(id: u32) -> [u8; SEGMENT_HEADER as usize] {
    let mut bytes = [0; SEGMENT_HEADER as usize];
    bytes[..8].copy_from_slice(&MAGIC);
    bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
    bytes[12..16].copy_from_slice(&id.to_le_bytes());
    let crc = crc32c::crc32c(&bytes[..16]);
    bytes[16..20].copy_from_slice(&crc.to_le_bytes());
    bytes
}

/// Truncates a segment. Even that can take space on a copy-on-write file system. The bytes beyond `len` then remain,
/// as they may after a power failure, and are never read.
pub(super) fn cut(file: &dyn File, len: u64) -> std::io::Result<()> {
    file.set_len(len).or_else(|error| if is_disk_full(&error) { Ok(()) } else { Err(error) })
}

impl Segment {
    /// Creates a segment whose header and first records were just written to `file`.
    pub(crate) fn new(id: u32, file: Arc<dyn File>, length: u64, first: Revision, growth: Growth) -> Segment {
        Segment {
            id,
            name: file_name(id),
            first,
            file,
            length,
            end: AtomicU64::new(growth.end),
            synced: AtomicU64::new(0),
            live: AtomicU64::new(growth.live),
            saved: AtomicU64::new(growth.saved),
            outgrown_at: AtomicU64::new(u64::MAX),
            corrupt: AtomicBool::new(false),
            has_corrupt_header: false,
            tail: Mutex::new(Tail::new(growth.last, SEGMENT_HEADER, growth.sparse)),
        }
    }

    /// Opens a segment listed in a manifest. For the segment that receives appends, `active` is the segment size: the
    /// file is truncated to its recorded end and then preallocated to that size, so that the remainder reads as zeros.
    pub(crate) fn open(
        vfs: &dyn Vfs,
        dir: &Path,
        info: &SegmentInfo,
        active: Option<u64>,
    ) -> Result<Segment, LogError> {
        let name = file_name(info.id);
        let file = match vfs.open(&dir.join(&name)) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(LogError::Missing { file: name });
            }
            Err(error) => return Err(LogError::io(&name, "open")(error)),
        };
        let mut length = file.len().map_err(LogError::io(&name, "open"))?;
        if length < info.bytes {
            return Err(LogError::Short { file: name, expected: info.bytes, found: length });
        }
        let mut head = [0; SEGMENT_HEADER as usize];
        let read = file.read_at(&mut head, 0).map_err(LogError::io(&name, "read"))?;
        // A corrupt header leaves the records readable, so only a verification reports it.
        let (expected, is_intact) = (header(info.id), crc32c::crc32c(&head[..16]).to_le_bytes() == head[16..20]);
        if read < head.len() || is_intact && head[..16] != expected[..16] {
            return Err(LogError::Foreign { file: name });
        }
        if let Some(segment_bytes) = active {
            cut(file.as_ref(), info.bytes).map_err(LogError::io(&name, "cut"))?;
            length = segment_bytes.max(info.bytes);
            match file.allocate(length) {
                Ok(()) => {}
                // A full disk must not prevent startup. Treat the segment as full; the next record starts a new
                // segment, and its flush reports the error.
                Err(error) if is_disk_full(&error) => {
                    // The file system may have kept a part of the allocation.
                    _ = file.set_len(info.bytes);
                    length = info.bytes;
                }
                Err(error) => return Err(LogError::io(&name, "allocate")(error)),
            }
        }
        Ok(Segment {
            id: info.id,
            name,
            first: info.first,
            file,
            length,
            end: AtomicU64::new(info.bytes),
            // The records are durable, although the truncation of the active segment is not.
            synced: AtomicU64::new(info.bytes),
            live: AtomicU64::new(info.live_bytes),
            saved: AtomicU64::new(info.saved_bytes),
            outgrown_at: AtomicU64::new(u64::MAX),
            corrupt: AtomicBool::new(false),
            has_corrupt_header: head != expected,
            tail: Mutex::new(Tail::new(info.last, info.bytes, Vec::new())),
        })
    }

    /// Returns a copy of this segment that uses `file`, which is not preallocated.
    pub(crate) fn with_file(&self, file: Arc<dyn File>) -> Segment {
        Segment {
            name: self.name.clone(),
            file,
            length: 0,
            end: self.end().into(),
            synced: self.synced().into(),
            live: self.live().into(),
            saved: self.saved().into(),
            outgrown_at: u64::MAX.into(),
            corrupt: self.is_corrupt().into(),
            tail: Mutex::new(self.tail().clone()),
            ..*self
        }
    }

    pub(crate) fn grow(&self, growth: Growth) {
        let mut tail = self.tail();
        assert!(growth.last > tail.last && growth.end > self.end(), "segment {} did not grow", self.name);
        tail.last = growth.last;
        tail.sparse.extend(growth.sparse);
        drop(tail);
        self.live.fetch_add(growth.live, Ordering::Relaxed);
        self.saved.store(self.saved() + growth.saved, Ordering::Relaxed);
        self.end.store(growth.end, Ordering::Release);
    }

    #[inline]
    pub(crate) fn end(&self) -> u64 {
        self.end.load(Ordering::Acquire)
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        self.length.max(self.end())
    }

    pub(crate) fn live(&self) -> u64 {
        self.live.load(Ordering::Relaxed)
    }

    pub(crate) fn saved(&self) -> u64 {
        self.saved.load(Ordering::Relaxed)
    }

    /// Returns the space that the unreleased records take in the file.
    pub(crate) fn live_stored(&self) -> u64 {
        self.live().saturating_sub(self.saved())
    }

    pub(crate) fn note_growing_copy(&self) {
        self.outgrown_at.store(self.live(), Ordering::Relaxed);
    }

    /// Returns whether a rewrite is expected to take more space than it frees.
    pub(crate) fn copy_would_grow(&self) -> bool {
        self.live() > self.outgrown_at.load(Ordering::Relaxed) / 2
    }

    pub(crate) fn clear_live(&self) {
        self.live.store(0, Ordering::Relaxed);
        self.saved.store(0, Ordering::Relaxed);
    }

    pub(crate) fn add_live(&self, location: Location) {
        self.live.fetch_add(location.record_bytes(), Ordering::Relaxed);
        self.saved.store(self.saved() + location.saved_bytes(), Ordering::Relaxed);
    }

    /// Subtracts a record's size from the live bytes.
    pub(crate) fn release(&self, location: Location) {
        self.saved.store(self.saved().saturating_sub(location.saved_bytes()), Ordering::Relaxed);
        let (live, bytes) = (self.live(), location.record_bytes());
        debug_assert!(live >= bytes, "{}: {bytes} bytes released, {live} live", self.name);
        self.live.store(live.saturating_sub(bytes), Ordering::Relaxed);
    }

    pub(crate) fn synced(&self) -> u64 {
        self.synced.load(Ordering::Acquire)
    }

    pub(crate) fn set_synced(&self, end: u64) {
        self.synced.fetch_max(end, Ordering::AcqRel);
    }

    pub(crate) fn info(&self) -> SegmentInfo {
        let (last, live_bytes, saved_bytes) = (self.tail().last, self.live(), self.saved());
        SegmentInfo { id: self.id, first: self.first, last, bytes: self.end(), live_bytes, saved_bytes }
    }

    /// Verifies the record at `location` and passes it to `f`.
    #[inline]
    pub(crate) fn read<R>(&self, location: Location, f: impl FnOnce(Record<'_>) -> R) -> Result<R, LogError> {
        if location.end() > self.end() {
            return Err(self.corrupt(u64::from(location.offset)));
        }
        if self.is_corrupt()
            && let Some(bytes) = self.substitute_at(location.offset)
            && let Parsed::Record(record) = record::parse(&bytes)
        {
            return Ok(f(record));
        }
        Contents::of(self.file.as_ref()).read(location, f).map_err(|fault| self.error(fault))
    }

    #[cold]
    fn substitute_at(&self, offset: u32) -> Option<Arc<[u8]>> {
        self.tail().substitutes.get(&offset).cloned()
    }

    /// Makes [`Segment::read`] return the `encoded` record in place of the corrupt one at `offset`.
    pub(super) fn substitute(&self, offset: u32, encoded: &[u8]) {
        self.corrupt.store(true, Ordering::Relaxed);
        self.tail().substitutes.insert(offset, encoded.into());
    }

    pub(super) fn check_header(&self) -> Result<(), LogError> {
        if self.has_corrupt_header { Err(self.corrupt(0)) } else { Ok(()) }
    }

    #[inline]
    pub(crate) fn is_cached(&self, location: Location) -> bool {
        self.is_record_cached(location) && self.cold_frame(location).is_none()
    }

    /// Ignores the record's frame. Pending records, which lie beyond the end, are in memory.
    #[inline]
    pub(crate) fn is_record_cached(&self, location: Location) -> bool {
        location.end() > self.end() || self.file.is_cached(u64::from(location.offset), location.stored_bytes())
    }

    /// Returns the offset and length of the bytes to load, if the record is a delta whose frame is not in memory.
    #[inline]
    pub(crate) fn cold_frame(&self, location: Location) -> Option<(u64, u64)> {
        let (offset, len) = location.frame_range()?;
        let len = len.min(self.end().saturating_sub(offset));
        (len > 0 && !self.file.is_cached(offset, len)).then_some((offset, len))
    }

    /// Returns the frames that are not in memory for the records in `bytes`, which are at offset `at`.
    fn cold_frames(&self, mut bytes: &[u8], mut at: u64) -> Cold {
        let mut ranges = Vec::new();
        while let parsed @ (Parsed::Record(_) | Parsed::Compressed(_)) = record::parse(bytes) {
            if let Parsed::Compressed(record) = parsed {
                ranges.extend(self.cold_frame(record.location(self.id, at as u32)));
            }
            let size = RECORD_HEADER + record::peek(bytes).0;
            (bytes, at) = (&bytes[size..], at + size as u64);
        }
        Cold::frames(&self.file, ranges)
    }

    /// Prepares to view `len` bytes at `at`, in a walk that ends at `to`.
    fn prepare(&self, at: u64, len: u64, to: u64, may_block: bool) -> Result<(), LogError> {
        if may_block {
            self.file.read_ahead(at, READ_AHEAD.min(to - at));
        } else if !self.file.is_cached(at, len.min(to - at)) {
            return Err(LogError::Cold(Cold::range(&self.file, at, len.max(LOAD_BYTES).min(to - at))));
        }
        Ok(())
    }

    #[inline]
    pub(crate) fn prefetch(&self, location: Location) {
        self.file.prefetch(u64::from(location.offset), location.stored_bytes() as usize);
    }

    pub(crate) fn release_pages(&self) {
        self.file.release_pages();
    }

    /// Verifies each record between the record boundaries `from` and `to` and passes it to `f`, until `f` breaks.
    /// Returns the offset of the next record.
    pub(crate) fn walk(
        &self,
        from: u64,
        to: u64,
        f: impl FnMut(Location, Record<'_>) -> ControlFlow<()>,
    ) -> Result<u64, LogError> {
        self.walk_with(from, to, Some(Revision::default()), true, f)
    }

    /// Like [`Segment::walk`], but verifies only the stored bytes, and decodes nothing.
    pub(crate) fn check(&self, from: u64, to: u64) -> Result<u64, LogError> {
        self.walk_with(from, to, None, true, |_, _| ControlFlow::Continue(()))
    }

    /// Like [`Segment::walk`], but decodes and passes only the records from revision `first` onward, if it is given.
    /// Unless it `may_block`, fails with [`LogError::Cold`] instead of waiting for the disk.
    pub(crate) fn walk_with(
        &self,
        from: u64,
        to: u64,
        first: Option<Revision>,
        may_block: bool,
        mut f: impl FnMut(Location, Record<'_>) -> ControlFlow<()>,
    ) -> Result<u64, LogError> {
        let mut at = from;
        let mut window = FIRST_WINDOW;
        let mut previous = None;
        while at < to {
            self.prepare(at, WALK_WINDOW.max(window), to, may_block)?;
            let remaining = to - at;
            let mut pos = 0;
            let mut stopped = false;
            let mut needed = None;
            let mut visit = |bytes: &[u8]| {
                while pos < bytes.len() && !stopped {
                    let (rest, offset) = (&bytes[pos..], at + pos as u64);
                    let parsed = record::parse(rest);
                    if let Parsed::Partial(size) = parsed {
                        needed = Some(size as u64);
                        break;
                    }
                    let (len, revision) = record::peek(rest);
                    let flow = match parsed {
                        Parsed::Bad | Parsed::Partial(_) => return Err(self.corrupt(offset)),
                        _ if previous >= Some(revision) => return Err(self.corrupt(offset)),
                        _ if first.is_none_or(|first| revision < first) => ControlFlow::Continue(()),
                        Parsed::Record(record) => f(Location::raw(self.id, offset as u32, len as u32), record),
                        Parsed::Compressed(record) => {
                            let location = record.location(self.id, offset as u32);
                            if !may_block && self.cold_frame(location).is_some() {
                                return Err(LogError::Cold(self.cold_frames(rest, offset)));
                            }
                            let contents = Contents { file: Some(self.file.as_ref()), start: at, buffer: bytes };
                            contents.decode(record, offset, |it| f(location, it)).map_err(|fault| self.error(fault))?
                        }
                    };
                    (previous, stopped) = (Some(revision), flow.is_break());
                    pos += RECORD_HEADER + len;
                }
                Ok(())
            };
            let mut visited = Ok(());
            self.file
                .view(at, window.min(remaining) as usize, &mut |bytes| visited = visit(bytes))
                .map_err(LogError::io(&self.name, "read"))?;
            visited?;
            at += pos as u64;
            if needed.is_some_and(|needed| needed > to - at) {
                return Err(self.corrupt(at));
            }
            if stopped {
                break;
            }
            window = WALK_WINDOW.min(2 * window).max(needed.unwrap_or(0));
        }
        Ok(at)
    }

    /// Returns an offset from which a walk visits every record with revision `from` or later.
    pub(crate) fn seek(&self, from: Revision, may_block: bool) -> Result<u64, LogError> {
        self.last_start(&|entry| entry.revision <= from, may_block)
    }

    /// Returns the start of a record at or shortly before `offset`.
    pub(crate) fn seek_offset(&self, offset: u64) -> Result<u64, LogError> {
        self.last_start(&|entry| u64::from(entry.offset) <= offset, true)
    }

    /// Returns the offset of the last sparse entry that satisfies `before`, or of the first record if none does.
    fn last_start(&self, before: &dyn Fn(&SparseEntry) -> bool, may_block: bool) -> Result<u64, LogError> {
        loop {
            let tail = self.tail();
            let is_whole = tail.found_to >= tail.known_from;
            let known = if is_whole { &tail.sparse[..] } else { &tail.sparse[..tail.found] };
            let after = known.partition_point(before);
            if is_whole || after < known.len() {
                return Ok(after.checked_sub(1).map_or(SEGMENT_HEADER, |at| u64::from(known[at].offset)));
            }
            let (last, at, to) = (known.last().copied(), tail.found_to, tail.known_from);
            drop(tail);
            self.prepare(at, READ_AHEAD + WALK_WINDOW, to, may_block)?;
            self.find_more(last, at, to)?;
        }
    }

    /// Extends the sparse index from offset `at` by reading only record headers. Concurrent calls are safe.
    fn find_more(&self, last: Option<SparseEntry>, at: u64, to: u64) -> Result<(), LogError> {
        let Some((entries, behind)) = self.walk_headers(last, at, to)? else {
            // A header is corrupt. Use the checksums to find out which one.
            let at = self.check(SEGMENT_HEADER, to)?;
            return Err(self.corrupt(at));
        };
        let mut tail = self.tail();
        if tail.found_to == at {
            let found = tail.found;
            tail.found += entries.len();
            tail.found_to = behind;
            tail.sparse.splice(found..found, entries);
        }
        Ok(())
    }

    /// Returns the sparse entries for about [`READ_AHEAD`] bytes of records from `start`, stopping at `to`, and the
    /// offset reached. Returns `None` if a header is out of bounds or out of order.
    fn walk_headers(
        &self,
        last: Option<SparseEntry>,
        start: u64,
        to: u64,
    ) -> Result<Option<(Vec<SparseEntry>, u64)>, LogError> {
        let mut sparse: Vec<SparseEntry> = Vec::new();
        let mut at = start;
        let mut previous = last.map(|last| last.revision);
        while at < to && at < start + READ_AHEAD {
            let begin = at;
            let mut bad = false;
            let window = FIRST_WINDOW.min(to - begin) as usize;
            self.file
                .view(begin, window, &mut |bytes| {
                    while at < to {
                        let pos = (at - begin) as usize;
                        let Some(header) = bytes.get(pos..pos + RECORD_HEADER) else {
                            bad = to - at < RECORD_HEADER as u64;
                            return;
                        };
                        let (len, revision) = record::peek(header);
                        let next = at + (RECORD_HEADER + len) as u64;
                        if next > to || previous >= Some(revision) {
                            bad = true;
                            return;
                        }
                        let newest = sparse.last().or(last.as_ref());
                        if newest.is_none_or(|entry| at >= u64::from(entry.offset) + SPARSE_INTERVAL) {
                            sparse.push(SparseEntry { revision, offset: at as u32 });
                        }
                        previous = Some(revision);
                        at = next;
                    }
                })
                .map_err(LogError::io(&self.name, "read"))?;
            if bad {
                return Ok(None);
            }
        }
        Ok(Some((sparse, at)))
    }

    #[inline]
    pub(crate) fn is_corrupt(&self) -> bool {
        self.corrupt.load(Ordering::Relaxed)
    }

    pub(crate) fn corrupt(&self, offset: u64) -> LogError {
        self.corrupt.store(true, Ordering::Relaxed);
        LogError::Corrupt { file: self.name.clone(), offset }
    }

    pub(super) fn error(&self, fault: Fault) -> LogError {
        match fault {
            Fault::Corrupt(offset) => self.corrupt(offset),
            Fault::Io(error) => LogError::io(&self.name, "read")(error),
        }
    }

    fn tail(&self) -> MutexGuard<'_, Tail> {
        self.tail.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
