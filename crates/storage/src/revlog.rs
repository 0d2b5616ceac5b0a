//! Implements the revision log, which stores every put and delete as a checksummed record in append-only segment files,
//! in revision order.
//!
//! One writer ([`RevLog`]) appends and flushes, and any number of readers ([`LogReader`]) read the flushed records.
//! Point reads use a [`Location`] from the key index; history scans use revision order. Every read verifies the
//! record's checksum. Records may be stored compressed, which readers do not notice.
//!
//! # Durability
//!
//! Only the write-ahead log is synced before a write is acknowledged. `flush` only makes records visible to readers,
//! in the page cache or, after [`RevLog::defer_writes`], in memory.
//!
//! A checkpoint takes [`RevLog::manifest`] and [`RevLog::sync_job`] at the same moment,
//! runs the job and then publishes the manifest. A failed sync is never retried. Recovery opens the log with the newest
//! published manifest: it truncates the last segment to the recorded end, removes segments that the manifest does not
//! list, and replays the write-ahead log from there.
//!
//! A segment is therefore unlinked only when no durable checkpoint that recovery could use refers to it, and its ID
//! must not be reused while one does. IDs only increase, and [`RevLog::remove_retired`] requires the durable manifest.
//!
//! # Garbage collection
//!
//! The owner of the index releases the records that it no longer needs ([`RevLog::release`]). The `rewrite` module
//! copies the live records out of segments that are mostly garbage. It merges only adjacent segments, to preserve
//! revision order. Records are never modified in place.

mod cold;
mod compressed;
mod deferred;
mod encoder;
mod error;
mod manifest;
mod open;
mod pending;
mod prefetch;
mod reader;
mod record;
mod relocation;
mod rewrite;
mod salvage;
mod segment;
mod sync;
mod table;
#[cfg(test)]
mod tests;

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        atomic::{AtomicU32, AtomicU64, Ordering},
    },
};

pub use self::{
    cold::Cold,
    deferred::WriteJob,
    error::LogError,
    manifest::LogManifest,
    prefetch::Prefetcher,
    reader::LogReader,
    record::{Location, RECORD_HEADER, Record},
    relocation::{Moved, Relocation},
    rewrite::{Allowance, IsLive, REWRITE_MAX_INPUT_BYTES, RemoveJob, RewriteDone, RewritePlan},
    salvage::{Salvaged, read_record, salvage_segment, scan_segment, search_segment},
    segment::SegmentInfo,
    sync::SyncJob,
};
use self::{
    compressed::Contents,
    deferred::DeferredFile,
    encoder::Encoder,
    pending::{Pending, SparseCursor},
    rewrite::{Conditions, RetiredSegment},
    segment::{Growth, SEGMENT_HEADER, Segment},
    sync::SyncState,
    table::Table,
};
use crate::{
    compression::{Compression, Part},
    revision::Revision,
    vfs::{File, Vfs},
};

/// Default length of a segment file, in bytes.
pub const SEGMENT_BYTES: u64 = 64 << 20;
/// Number of pending bytes at which an append first tries to flush.
pub const MAX_PENDING_BYTES: usize = 8 << 20;

/// Bytes appended without a flush above which even deferred writes wait for the disk. One bulk deletion could otherwise
/// exhaust the memory.
const BURST_BYTES_MAX: usize = 4 * MAX_PENDING_BYTES;

pub fn segment_name(id: u32) -> String {
    segment::file_name(id)
}

/// Returns the bytes that precede the first record of segment `id`. Nothing else in the file depends on the ID.
pub fn segment_header(id: u32) -> [u8; SEGMENT_HEADER as usize] {
    segment::header(id)
}

pub fn is_segment_name(name: &str) -> bool {
    segment::parse_name(name).is_some()
}

/// Options for a revision log. They may change between opens.
#[derive(Copy, Clone, Debug)]
pub struct RevLogOptions {
    /// Length of a new segment file, in bytes. A longer record gets its own segment.
    pub segment_bytes: u64,
}

impl Default for RevLogOptions {
    fn default() -> Self {
        RevLogOptions { segment_bytes: SEGMENT_BYTES }
    }
}

/// The stored bytes that a log has taken since it was opened.
#[derive(Copy, Clone, Debug, Default)]
#[non_exhaustive]
pub struct Usage {
    pub appended: u64,
    /// The parts of them that are tombstones, and that are only in memory.
    pub tombstones: u64,
    pub unwritten: u64,
    /// The bytes that rewrites have set out to copy, and the part of them that is not in the files yet.
    pub planned: u64,
    pub uncopied: u64,
    /// See [`RevLog::live_bytes`].
    pub live: u64,
    /// Whether the last write found the disk full.
    pub lacks_space: bool,
}

/// The single writer of a revision log.
pub struct RevLog {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    options: RevLogOptions,
    table: Arc<Table>,
    sync: Arc<SyncState>,
    pending: Pending,
    sparse: SparseCursor,
    /// The segment that receives appends, if there is one yet.
    active: Option<Active>,
    /// Shared with a running rewrite, which allocates IDs for its output files.
    next_id: Arc<AtomicU32>,
    /// The revisions of the last appended and the last flushed record.
    appended: Revision,
    flushed: Revision,
    /// Number of rewrites installed so far. Persists across restarts.
    generation: u64,
    /// Replaced segments whose files have not been removed yet.
    retired: Vec<RetiredSegment>,
    /// Unlinked segments that readers may still hold.
    unlinked: Vec<Weak<Segment>>,
    /// Has a strong reference while a planned rewrite is neither installed nor abandoned. It counts the bytes that
    /// remain to be copied.
    planned: Weak<AtomicU64>,
    /// Whether the caller is still updating its index for an installed rewrite.
    relocating: bool,
    /// See [`RevLog::set_low_on_space`].
    is_low_on_space: bool,
    /// See [`RevLog::allow_retired`].
    retired_allowance: u64,
    allowance: Allowance,
    /// See [`Usage`].
    appended_bytes: u64,
    tombstone_bytes: u64,
    planned_bytes: u64,
    /// If writes are deferred, the files that may have unwritten records, oldest first.
    deferred: Option<Vec<Arc<DeferredFile>>>,
    /// Bytes appended since the caller's last flush, in whole buffers.
    burst_bytes: usize,
    /// See [`RevLog::live_bytes`]. A large log has too many segments to add them up after every write.
    live_bytes: u64,
    /// The conditions under which no rewrite was worthwhile, unless records have been released since.
    futile: Option<Conditions>,
    compression: Compression,
    encoder: Encoder,
    /// See [`RevLog::stand_in`].
    is_stand_in: bool,
}

#[derive(Copy, Clone)]
struct Active {
    id: u32,
    /// Offset of the next record, counting pending records.
    position: u64,
    /// Records must end at or before this offset.
    limit: u64,
}

impl RevLog {
    /// Creates an empty log in `dir`, creating the directory if necessary. Fails with [`LogError::NotEmpty`] if
    /// segments exist. Open an existing log with its manifest instead, or with an empty manifest if it has no
    /// checkpoint yet.
    pub fn create(vfs: Arc<dyn Vfs>, dir: &Path, options: RevLogOptions) -> Result<RevLog, LogError> {
        open::create(vfs, dir, options)
    }

    /// Opens the log described by `manifest` and discards everything written after it. Reads only the segment headers;
    /// use [`LogReader::verify`] to check records.
    pub fn open(
        vfs: Arc<dyn Vfs>,
        dir: &Path,
        options: RevLogOptions,
        manifest: &LogManifest,
    ) -> Result<RevLog, LogError> {
        open::open(vfs, dir, options, manifest)
    }

    /// Flushes the log and returns a copy for reads and size queries, while another thread appends to this log.
    pub fn stand_in(&mut self) -> Result<RevLog, LogError> {
        self.flush()?;
        Ok(RevLog {
            vfs: self.vfs.clone(),
            dir: self.dir.clone(),
            table: self.table.clone(),
            sync: self.sync.clone(),
            pending: Pending::default(),
            sparse: SparseCursor::default(),
            active: self.active,
            next_id: self.next_id.clone(),
            retired: self.retired.clone(),
            unlinked: self.unlinked.clone(),
            planned: self.planned.clone(),
            deferred: self.deferred.clone(),
            compression: self.compression.clone(),
            encoder: Encoder::default(),
            is_stand_in: true,
            ..*self
        })
    }

    /// Makes appends and rewrites compress their records while `compression` is active.
    pub fn set_compression(&mut self, compression: Compression) {
        self.compression = compression;
    }

    /// Appends a record to the pending buffer. Revisions must strictly increase. This never fails: the next
    /// [`RevLog::flush`] reports a full disk. Tries to flush first if [`MAX_PENDING_BYTES`] are pending.
    pub fn append(&mut self, revision: Revision, tombstone: bool, payload: &[&[u8]]) -> Location {
        assert!(!self.is_stand_in, "append to a stand-in");
        assert!(revision > self.appended, "append of {revision:?} after {:?}", self.appended);
        let len: usize = payload.iter().map(|part| part.len()).sum();
        let size = (RECORD_HEADER + len) as u64;
        if self.pending.buffer.len() >= MAX_PENDING_BYTES {
            // On failure, the records stay pending and the caller's next flush reports the error.
            let burst_bytes = self.burst_bytes + self.pending.buffer.len();
            let _ = self.flush();
            self.burst_bytes = burst_bytes;
            if burst_bytes >= BURST_BYTES_MAX {
                let _ = self.write_job().run();
            }
        }
        let (compresses, segment_bytes) = (self.compression.is_active(), self.segment_bytes());
        let mut plan = |pending: &Pending, active: &Active| {
            let raw = Location::raw(active.id, active.position as u32, len as u32);
            match payload {
                [payload] if compresses && !tombstone => {
                    self.encoder.plan(contents(&self.table, pending, active.id), raw, revision, payload)
                }
                _ => raw,
            }
        };
        let (location, active) = match self.active.as_mut().map(|active| (plan(&self.pending, active), active)) {
            Some((location, active)) if location.end() <= active.limit.min(segment_bytes) => (location, active),
            _ => {
                let id = self.next_id.fetch_add(1, Ordering::Relaxed);
                let length = self.options.segment_bytes.max(SEGMENT_HEADER + size);
                self.pending.begin(id, SEGMENT_HEADER, Some(length), revision);
                self.sparse.restart();
                let active = self.active.insert(Active { id, position: SEGMENT_HEADER, limit: length });
                (plan(&self.pending, active), active)
            }
        };
        if self.pending.is_empty() {
            self.pending.begin(active.id, active.position, None, revision);
        }
        self.encoder.write(&mut self.pending.buffer, location, revision, tombstone, payload);
        active.position = location.end();
        let chunk = self.pending.chunks.last_mut().expect("a chunk was started above");
        assert_eq!(chunk.segment, active.id, "pending chunk belongs to another segment");
        chunk.last = revision;
        chunk.live += size;
        self.live_bytes += size;
        self.appended_bytes += location.stored_bytes();
        self.tombstone_bytes += if tombstone { size } else { 0 };
        if compresses {
            chunk.saved += location.saved_bytes();
            self.compression.count(Part::Store, size, location.stored_bytes());
        }
        self.sparse.visit(revision, location.offset.into(), &mut chunk.sparse);
        self.appended = revision;
        location
    }

    /// Returns the size at which a segment is sealed. On a nearly full disk, smaller ones take less room to rewrite,
    /// and those of a bulk deletion's tombstones need no copying at all.
    fn segment_bytes(&self) -> u64 {
        self.options.segment_bytes / if self.is_low_on_space && self.defers_writes() { 4 } else { 1 }
    }

    /// Writes the pending records, with one vectored write per segment, and makes them visible to new
    /// readers. After a failure such as a full disk, unwritten records stay pending and the flush can be retried.
    pub fn flush(&mut self) -> Result<(), LogError> {
        // Check even if nothing is pending: a member that can no longer checkpoint must not keep running until its next
        // write.
        self.sync.check().or_else(|error| if self.has_failed_for_space() { Ok(()) } else { Err(error) })?;
        self.burst_bytes = 0;
        let mut flushed = 0;
        let mut result = Ok(());
        while flushed < self.pending.chunks.len() {
            result = self.flush_chunk(flushed);
            if result.is_err() {
                break;
            }
            flushed += 1;
        }
        self.pending.drop_first(flushed);
        result
    }

    fn flush_chunk(&mut self, at: usize) -> Result<(), LogError> {
        let id = self.pending.chunks[at].segment;
        if let (Some(length), None) = (self.pending.chunks[at].create, &self.pending.chunks[at].file) {
            let name = segment::file_name(id);
            let path = self.dir.join(&name);
            let file: Arc<dyn File> = match &mut self.deferred {
                Some(files) => {
                    let file = Arc::new(DeferredFile::new(self.vfs.clone(), path, length, None));
                    files.push(file.clone());
                    file
                }
                None => deferred::create(self.vfs.as_ref(), &path, length).map_err(LogError::io(&name, "create"))?,
            };
            self.sync.file_created();
            self.pending.chunks[at].file = Some(file);
        }
        let bytes = self.pending.chunk_bytes(at);
        let end = self.pending.chunks[at].offset + bytes.len() as u64;
        let existing = self.table.get(id).cloned();
        match (&existing, &self.pending.chunks[at].file) {
            (Some(segment), _) => segment.file.write_at(&[bytes], self.pending.chunks[at].offset),
            (None, Some(file)) => file.write_at(&[&segment::header(id), bytes], 0),
            (None, None) => unreachable!("pending chunk has no segment file"),
        }
        .map_err(|error| LogError::io(&segment::file_name(id), "write")(error))?;

        let chunk = &mut self.pending.chunks[at];
        let sparse = std::mem::take(&mut chunk.sparse);
        let growth = Growth { end, last: chunk.last, live: chunk.live, saved: chunk.saved, sparse };
        match (existing, chunk.file.take()) {
            (Some(segment), _) => segment.grow(growth),
            (None, file) => {
                let (file, length) = file.zip(chunk.create).expect("a new segment has a file and a length");
                let length = if self.deferred.is_some() { 0 } else { length };
                let segment = Segment::new(id, file, length, chunk.first, growth);
                self.table = Arc::new(self.table.with(Arc::new(segment)));
            }
        }
        self.flushed = self.pending.chunks[at].last;
        Ok(())
    }

    /// Makes later flushes keep their records in memory, so that they never wait for the disk. The caller must run
    /// [`RevLog::write_job`] regularly, and limit [`RevLog::unwritten_bytes`].
    pub fn defer_writes(&mut self) -> Result<(), LogError> {
        if self.defers_writes() {
            return Ok(());
        }
        self.flush()?;
        let (mut segments, mut files) = (self.table.segments.clone(), Vec::new());
        if let Some((last, active)) = segments.last_mut().zip(self.active.as_mut()) {
            segment::cut(last.file.as_ref(), last.end()).map_err(LogError::io(&last.name, "cut"))?;
            active.limit = active.limit.max(self.options.segment_bytes);
            let (path, existing) = (self.dir.join(&last.name), (last.file.clone(), last.end()));
            let file = Arc::new(DeferredFile::new(self.vfs.clone(), path, active.limit, Some(existing)));
            *last = Arc::new(last.with_file(file.clone()));
            files.push(file);
        }
        self.table = Arc::new(Table::new(segments, self.table.retired.clone()));
        self.deferred = Some(files);
        Ok(())
    }

    /// Writes the flushed records now. Those that find the disk full stay in memory.
    pub fn write_what_fits(&mut self) -> Result<(), LogError> {
        if self.unwritten_bytes() == 0 || self.usage().lacks_space {
            return Ok(());
        }
        self.write_job().run().or_else(|error| if error.is_no_space() { Ok(()) } else { Err(error) })
    }

    pub fn usage(&self) -> Usage {
        Usage {
            appended: self.appended_bytes,
            tombstones: self.tombstone_bytes,
            unwritten: self.unwritten_bytes() + self.pending.buffer.len() as u64,
            planned: self.planned_bytes,
            uncopied: self.planned.upgrade().map_or(0, |bytes| bytes.load(Ordering::Relaxed)),
            live: self.live_bytes,
            lacks_space: self.deferred.iter().flatten().any(|file| file.lacks_space()),
        }
    }

    /// Returns whether a sync of deferred writes failed because the disk was full. The log can then be read and
    /// flushed, but must be opened again before the next checkpoint.
    pub fn has_failed_for_space(&self) -> bool {
        self.defers_writes() && self.sync.has_failed_for_space()
    }

    /// Returns whether the writer must never wait for the disk; see [`RevLog::defer_writes`].
    pub fn defers_writes(&self) -> bool {
        self.deferred.is_some()
    }

    /// Returns the size of the flushed records that are only in memory.
    pub fn unwritten_bytes(&self) -> u64 {
        self.deferred.iter().flatten().map(|file| file.unwritten_bytes()).sum()
    }

    /// Returns a job that writes those records to their files.
    pub fn write_job(&mut self) -> WriteJob {
        let Some(files) = &mut self.deferred else { return WriteJob::new(&[]) };
        let sealed = files.len().saturating_sub(self.active.is_some().into());
        files.drain(..files[..sealed].iter().take_while(|file| file.unwritten_bytes() == 0).count());
        WriteJob::new(files)
    }

    /// Returns the number of segments at the end of the log that may still be written to.
    fn open_segments(&self) -> usize {
        let files = self.deferred.iter().flatten();
        files.skip_while(|file| file.unwritten_bytes() == 0).count().max(self.active.is_some().into())
    }

    /// Returns those of the records that cannot be read without waiting for the disk, if any.
    pub fn cold(&self, locations: impl IntoIterator<Item = Location>) -> Option<Cold> {
        Cold::records(&self.table, locations)
    }

    /// Returns whether the record at `location` can be read without waiting for the disk.
    #[inline]
    pub fn is_cached(&self, location: Location) -> bool {
        self.table.is_cached(location)
    }

    /// Reads a record like [`LogReader::read`], but also finds pending records, so that a transaction sees its own
    /// writes.
    #[inline]
    pub fn read<R>(&self, location: Location, f: impl FnOnce(Record<'_>) -> R) -> Result<R, LogError> {
        if self.pending.of(location.segment).is_some_and(|(start, _)| u64::from(location.offset) >= start) {
            let read = contents(&self.table, &self.pending, location.segment).read(location, f);
            // A pending delta's frame may be in the file.
            return read.map_err(|fault| match self.table.get(location.segment) {
                Some(segment) => segment.error(fault),
                None => self.corrupt(location),
            });
        }
        match self.table.get(location.segment) {
            Some(segment) => segment.read(location, f),
            None => Err(LogError::UnknownSegment { segment: location.segment }),
        }
    }

    /// Marks the record at `location` as garbage by subtracting it from its segment's live bytes. The record stays
    /// readable until a rewrite drops it. Releasing a location in a replaced segment does not affect the totals,
    /// because the record is counted at its new location (see [`Relocation`]).
    pub fn release(&mut self, location: Location) {
        let bytes = location.record_bytes();
        if !self.pending.is_empty()
            && let Some(chunk) = self.pending.chunk_of(location)
        {
            chunk.live = chunk.live.checked_sub(bytes).expect("released bytes do not exceed pending bytes");
            chunk.saved -= location.saved_bytes();
            self.live_bytes -= bytes;
        } else if let Some(segment) = self.table.get(location.segment) {
            if !self.table.retired.iter().any(|retired| Arc::ptr_eq(retired, segment)) {
                self.live_bytes -= bytes.min(segment.live());
            }
            segment.release(location);
            self.futile = None;
        }
    }

    /// Recomputes the live bytes from all locations in an index. Recovery needs this because the manifest may count
    /// records that became garbage while a rewrite was being installed.
    pub fn recount_live(&mut self, locations: impl IntoIterator<Item = Location>) {
        for segment in &self.table.segments {
            segment.clear_live();
        }
        for location in locations {
            if let Some(segment) = self.table.get(location.segment) {
                segment.add_live(location);
            }
        }
        (self.live_bytes, self.futile) = (self.count_live_bytes(), None);
    }

    /// Returns a reader for the records flushed so far. Costs one reference count increment.
    pub fn reader(&self) -> LogReader {
        LogReader { table: self.table.clone(), last: self.flushed, releases_pages: false, may_block: true }
    }

    /// Returns the manifest of the flushed log. A checkpoint may publish it after running a [`RevLog::sync_job`]
    /// created at the same moment. During a relocation, the index may hold old locations in segments that the manifest
    /// omits, so the checkpoint must wait or map them with [`Relocation::translate`].
    pub fn manifest(&self) -> LogManifest {
        assert!(!self.is_stand_in, "the segments of a stand-in may be growing");
        LogManifest {
            segments: self.table.segments.iter().map(|segment| segment.info()).collect(),
            next_id: self.next_id.load(Ordering::Relaxed),
            generation: self.generation,
        }
    }

    /// Returns the ID and open file of each segment in the current [`RevLog::manifest`]. The files stay readable while
    /// they are held, even after they are unlinked.
    pub fn files(&self) -> Vec<(u32, Arc<dyn File>)> {
        self.table.segments.iter().map(|segment| (segment.id, segment.file.clone())).collect()
    }

    /// Returns a job that makes all records flushed so far durable. The job is cheap to create and keeps the files
    /// open.
    pub fn sync_job(&self) -> SyncJob {
        let write = WriteJob::new(self.deferred.as_deref().unwrap_or_default());
        SyncJob::new(self.vfs.clone(), self.dir.clone(), self.sync.clone(), &self.table.segments, write)
    }

    /// Returns the total size of the segment files. Includes retired files, but not unlinked files that readers still
    /// hold.
    pub fn disk_bytes(&self) -> u64 {
        self.table.segments.iter().map(|segment| segment.file_bytes()).sum::<u64>() + self.retired_bytes()
    }

    pub fn options(&self) -> RevLogOptions {
        self.options
    }

    /// Returns the total size of the segments that lie wholly between two main revisions, counting their live
    /// records uncompressed.
    pub fn bytes_between(&self, first: i64, last: i64) -> u64 {
        let pairs = self.table.segments.windows(2);
        let between = pairs.filter(|pair| first <= pair[0].first.main && pair[1].first.main <= last);
        between.map(|pair| pair[0].end() + pair[0].saved()).sum()
    }

    /// Returns whether a reader on any thread has found a corrupt record.
    pub fn is_corrupt(&self) -> bool {
        self.table.segments.iter().chain(&self.table.retired).any(|segment| segment.is_corrupt())
    }

    /// Returns the total uncompressed size of the unreleased records, including pending ones.
    pub fn live_bytes(&self) -> u64 {
        debug_assert!(self.is_stand_in || self.live_bytes == self.count_live_bytes());
        self.live_bytes
    }

    fn count_live_bytes(&self) -> u64 {
        self.table.segments.iter().map(|segment| segment.live()).sum::<u64>()
            + self.pending.chunks.iter().map(|chunk| chunk.live).sum::<u64>()
    }

    fn corrupt(&self, location: Location) -> LogError {
        LogError::Corrupt { file: segment::file_name(location.segment), offset: u64::from(location.offset) }
    }
}

/// Returns the contents of segment `id`, including its pending records.
fn contents<'a>(table: &'a Table, pending: &'a Pending, id: u32) -> Contents<'a> {
    let (start, buffer) = pending.of(id).unwrap_or((u64::MAX, &[]));
    Contents { file: table.get(id).map(|segment| segment.file.as_ref()), start, buffer }
}
