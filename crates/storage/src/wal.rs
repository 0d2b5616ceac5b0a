//! Implements the write-ahead log (WAL), the only data that is synced before a write is acknowledged.
//!
//! # Design
//!
//! A naive log appends checksummed records to a growing file, calls `fsync`, and at startup reads up to the first bad
//! checksum. That design has five problems:
//!
//! 1. *A bad checksum is not always a torn tail.* If it is in synced data, acknowledged entries follow it, and
//!    truncating there loses them silently. Every batch therefore records a *claim*: the position up to which the log
//!    was known to be synced when the batch was written. Recovery considers all claims, including those in batches
//!    after the corruption. Corruption below the highest claim fails startup with the file and offset; anything above
//!    it is a torn tail, which is discarded and reported. No later write covers the last batch, so an idle or
//!    closing log writes an empty one after its end, the *seal* ([`Wal::seal`]).
//! 2. *Stale data can reappear.* Segments are recycled and torn tails are overwritten, so old batches that look valid
//!    may directly follow the end of the log. Each batch therefore carries its segment's unique sequence number, its
//!    own offset, the *epoch*, and the checksum of the previous batch. Each open increments the epoch, in a batch that
//!    is synced before any other. A batch is part of the log only if all four values match. Every batch checksum also
//!    includes the log's salt, so a value written by a client cannot pose as a batch.
//! 3. *After a failed sync, the kernel may mark the dirty pages clean.* A retry would then report success for lost
//!    data, so the log never retries and fails permanently ([`WalError::Failed`]); the member must stop acknowledging
//!    and voting. Even after a process restart, the page cache may hold data that never reached the disk, so opening
//!    the log rewrites and syncs the bytes above the highest claim.
//! 4. *Growing a file makes every sync write metadata too.* Segments are either recycled or filled with zeros in the
//!    background by a [`PrepareJob`]. Overwriting existing blocks halves the sync latency. A busy log skips the zeros.
//! 5. *The disk can fill up in the middle of a batch.* A batch never spans segments, and a segment is synced and
//!    durably named before it receives its first batch. If it cannot be created, the append fails with
//!    [`WalError::NoSpace`] and the log remains usable. If even preallocated space cannot be written, the log frees
//!    some of its [`ballast`].
//!
//! # Invariants
//!
//! - A file with a segment's name has a valid header, because it is renamed only after the header is synced.
//! - If a segment has a batch, all batches of its predecessor are synced, and its first batch claims exactly the
//!   predecessor's sequence number and end. This claim links the segments, so sequence numbers may have gaps.
//! - The log drops entries only if a durable checkpoint covers them. The first batch of a segment carries the last hard
//!   state and the last index, so older segments can be released ([`Wal::release`]) once that batch is synced. Opening
//!   fails if a missing older segment held entries above the checkpoint.
//! - A later entry overrides all earlier entries at its index and above.
//! - When a snapshot replaces the log, the log restarts at the snapshot's index. The old entries, even those above that
//!   index, are never applied, sent or used for voting again. The restart batch invalidates everything before it
//!   permanently, so that no later checkpoint can make those entries appear valid.
//! - A claim is never retracted: data claimed as synced in one epoch is part of the log in all later epochs.
//! - A log belongs to exactly one data directory. The node enforces this using [`WalIdentity`].
//!
//! # File format
//!
//! `<sequence, 16 hex digits>.wal` is a segment, `spare-<number>` is a released segment awaiting reuse, and `*.tmp` is
//! a segment being created. A segment is a header followed by contiguous batches, each aligned to 8 bytes. Each field
//! below is preceded by its offset, and integers are little-endian.
//!
//! Segment header: 0 magic `cetera-w` | 8 format u32 = 1 | 12 CRC-32C u32 of all header bytes from 16 | 16 sequence u64
//! | 24 salt u64 | 32 header length u32, a multiple of 4096 | 36 metadata length u32 | 40 metadata, then zeros.
//!
//! Batch header: 0 magic `cwb1` | 4 CRC-32C u32 of the salt and the batch from 8, including padding | 8 sequence u64 |
//! 16 offset of this batch in its segment u32 | 20 payload length u32 | 24 epoch u32 | 28 CRC of the previous batch u32
//! | 32 claim: sequence u64 | 40 claim: offset u32 | 44 number of entries u32 | 48 last index of the log before this
//! batch u64 | 56 hard state length + 1 u32, 0 = none | 60 flags u32: 1 = opens an epoch, 2 = first in its segment, 4 =
//! the log restarts, 8 = compressed.
//!
//! Batch payload: with flag 4, the index after which the log restarts (u64); the hard state; then, for each entry,
//! index u64 | term u64 | length u32 | data. With flag 8, the entries have no data, and are followed by the offset of
//! the first batch of the stream (u32) and a [`Block`](crate::compression::Block) with the data of all of them. Zero
//! padding to a multiple of 8 follows.

pub mod ballast;
mod damage;
mod format;
mod inspect;
mod prepare;
mod reader;
mod recover;
mod recycle;
mod seal;
mod segment;
mod stream;

use std::{
    collections::VecDeque,
    fmt, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use rustix::io::Errno;

pub(crate) use self::format::SEGMENT_MAGIC;
pub use self::{
    damage::FlippedBit,
    inspect::{WalContents, WalIdentity},
    prepare::{PrepareJob, Prepared},
    reader::WalReader,
};
use self::{
    format::{BATCH_HEADER_BYTES, BatchHeader, Encoded, FLAG_FIRST, FLAG_OPEN, Position, SegmentHeader, header_bytes},
    reader::Map,
    recover::{Access, Recovery, Scope},
    segment::{Fill, Segment, Spare},
    stream::StreamWriter,
};
use crate::compression::{Compression, Part};
use crate::vfs::{Vfs, is_disk_full};

/// Maximum size of a segment, and therefore of a batch. Offsets are 32 bits wide.
pub(crate) const MAX_SEGMENT_BYTES: u64 = 1 << 30;

/// Space at the end of each segment that is reserved for a seal and the batches written by `open`, so that a member can
/// start over 60 times on a full disk.
const OPEN_RESERVE_BYTES: u64 = 4096;
/// The reserve of the shortest segment that any release allows.
const OPEN_RESERVE_BYTES_MIN: u64 = 160;

/// An entry of the Raft log.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct WalEntry {
    pub index: u64,
    pub term: u64,
    /// The encoded entry, which is opaque to the log.
    pub data: Bytes,
}

/// The data appended in one write.
#[derive(Clone, Debug, Default)]
pub struct WalBatch {
    /// Entries with consecutive indexes. If the first is at or below the log's last index, they override the old
    /// suffix.
    pub entries: Vec<WalEntry>,
    /// The new hard state, which is opaque to the log.
    pub state: Option<Bytes>,
    /// Restarts the log after this index, invalidating everything before this batch. A checkpoint at or above the index
    /// must already be durable.
    pub restart: Option<u64>,
}

#[derive(Clone, Debug)]
pub struct WalOptions {
    /// Length of a segment file, at most [`MAX_SEGMENT_BYTES`]. A larger batch gets a larger segment.
    pub segment_bytes: u64,
    /// The size beyond which [`Wal::is_at_bound`] is true. Appends are limited only by the disk, because another member
    /// may have proposed the entries, and a member that rejected them would stop responding. Checkpoint and release
    /// segments well before this limit.
    pub max_bytes: u64,
    /// A random value that is included in the batch checksums of a new log ([`Wal::create`]). An existing log keeps its
    /// own.
    pub salt: u64,
}

impl Default for WalOptions {
    fn default() -> Self {
        Self { segment_bytes: 16 << 20, max_bytes: 16 << 30, salt: 0 }
    }
}

/// How a batch is made durable.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Steps {
    /// Written and synced in one operation.
    One,
    /// Written now and synced later.
    Two,
}

/// An error from the write-ahead log. After any error except `NoSpace`, the log must not be used again.
#[derive(Debug)]
pub enum WalError {
    /// The disk is full or file descriptors are exhausted. No part of the
    /// batch was appended, and the log remains usable.
    NoSpace,
    /// An earlier write or sync failed. The log never retries.
    Failed,
    /// `create` found an existing log.
    Exists(PathBuf),
    /// Synced data is corrupt, so the member must not start.
    Corrupt {
        file: PathBuf,
        /// The offset at which reading stopped.
        offset: u64,
        reason: &'static str,
    },
    /// Entries between the checkpoint and the log are missing. Either a segment is lost, or the checkpoint is older
    /// than the point up to which the log was released.
    Gap {
        /// The first missing index.
        expected: u64,
        /// The next available index, or 0 if the log holds no later entries.
        found: u64,
    },
    /// A newer release wrote the log.
    NewerFormat {
        file: PathBuf,
        format: u32,
    },
    Io {
        doing: &'static str,
        path: PathBuf,
        error: io::Error,
    },
}

impl fmt::Display for WalError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSpace => write!(f, "wal: out of disk space or file descriptors, or at the log's size limit"),
            Self::Failed => write!(f, "wal: stopped after a failed write or sync"),
            Self::Exists(path) => write!(f, "wal: {} already contains a log", path.display()),
            Self::Corrupt { file, offset, reason } => {
                write!(f, "wal: {} is corrupt at offset {offset}: {reason}", file.display())
            }
            Self::Gap { expected, found: 0 } => write!(f, "wal: entries from index {expected} are missing"),
            Self::Gap { expected, found } => {
                write!(f, "wal: entries from index {expected} are missing; the log continues at index {found}")
            }
            Self::NewerFormat { file, format } => {
                write!(f, "wal: {} has format {format}, which requires a newer release", file.display())
            }
            Self::Io { doing, path, error } => write!(f, "wal: cannot {doing} {}: {error}", path.display()),
        }
    }
}

impl std::error::Error for WalError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Io { error, .. } => Some(error),
            _ => None,
        }
    }
}

impl WalError {
    /// Returns a function for `map_err` that distinguishes a full disk from other I/O errors.
    fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| match errno(&error) {
            _ if is_disk_full(&error) => Self::NoSpace,
            // Running out of file descriptors is also transient, because clients eventually disconnect.
            Errno::MFILE | Errno::NFILE => Self::NoSpace,
            _ => Self::Io { doing, path: path.to_owned(), error },
        }
    }
}

fn errno(error: &io::Error) -> Errno {
    Errno::from_io_error(error).unwrap_or(Errno::IO)
}

/// A torn tail that `open` discarded. It was never synced, so it was never acknowledged.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct TornTail {
    pub file: PathBuf,
    /// The new end of the log.
    pub offset: u64,
    /// Number of bytes that had been written after that offset.
    pub bytes: u64,
}

/// The state recovered by `open`. Read the entries with [`Wal::reader`], and check that they follow the checkpoint with
/// [`Wal::continues`].
#[derive(Debug)]
pub struct Recovered {
    /// As given to [`Wal::create`].
    pub metadata: Bytes,
    /// The last hard state.
    pub state: Option<Bytes>,
    /// The torn tail that was discarded, if any.
    pub torn: Option<TornTail>,
}

/// A write-ahead log that is open for appending. It has a single owner and starts no threads.
pub struct Wal {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    options: WalOptions,
    metadata: Bytes,
    salt: u64,
    epoch: u32,
    /// The retained segments, oldest first. Never empty; the last one receives appends.
    segments: VecDeque<Segment>,
    /// The next segment, already synced and named, with a higher sequence number than the active one.
    ready: Option<Segment>,
    /// Whether a [`PrepareJob`] is in progress.
    preparing: bool,
    /// Released files awaiting reuse.
    spares: Vec<Spare>,
    next_sequence: u64,
    /// Everything before this position is durable.
    synced: Position,
    /// The highest claim, and the end of the last batch that is not empty.
    claimed: Position,
    data_end: Position,
    has_unsynced_seal: bool,
    /// The segment that the last forward seal names, and whether that seal still needs a sync.
    forward_seal: (u64, bool),
    /// Checksum of the last batch.
    last_crc: u32,
    /// Index of the last entry appended.
    last_index: u64,
    last_state: Option<Bytes>,
    /// Set when a write or sync fails, which makes the log unusable.
    failed: bool,
    /// Whether the last I/O error of a write or sync was a full disk.
    failed_when_full: bool,
    reader: WalReader,
    compression: Compression,
    stream: StreamWriter,
    ballast: ballast::Ration,
}

impl Wal {
    /// Returns whether `dir` contains a log. An interrupted [`Wal::create`] does not leave a partial one.
    pub fn exists(vfs: &dyn Vfs, dir: &Path) -> Result<bool, WalError> {
        match vfs.list(dir) {
            Ok(names) => Ok(names.iter().any(|name| segment::sequence_of(name).is_some())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(WalError::io("list", dir)(error)),
        }
    }

    /// Creates an empty, durable log in `dir`. Creates `dir` if necessary, but the caller must make `dir` itself
    /// durable.
    pub fn create(vfs: Arc<dyn Vfs>, dir: &Path, options: WalOptions, metadata: Bytes) -> Result<Self, WalError> {
        check_options(&options, &metadata);
        if Self::exists(&*vfs, dir)? {
            return Err(WalError::Exists(dir.to_owned()));
        }
        vfs.create_dir_all(dir).map_err(WalError::io("create", dir))?;
        for name in vfs.list(dir).map_err(WalError::io("list", dir))? {
            if segment::is_ours(&name) {
                vfs.remove(&dir.join(&name)).map_err(WalError::io("remove", &dir.join(&name)))?;
            }
        }
        let header = SegmentHeader { sequence: 1, salt: options.salt, metadata: metadata.clone() };
        let salt = options.salt;
        let batch = BatchHeader {
            sequence: 1,
            offset: header_bytes(&metadata) as u32,
            epoch: 1,
            previous_crc: 0,
            synced: Position::default(),
            last_index: 0,
            flags: FLAG_OPEN | FLAG_FIRST,
        };
        let first = Encoded::new(batch, salt, None, None, &[], None);
        let file = Spare::create(&*vfs, dir, 1, options.segment_bytes, Fill::Zeros(&mut || {}))?;
        // Write the first batch before the rename, so that a named first segment is always a complete log.
        let segment = file.into_segment(&*vfs, dir, &header, Some(&first))?;
        Ok(Self {
            vfs,
            dir: dir.to_owned(),
            options,
            metadata,
            salt,
            epoch: 1,
            synced: Position { sequence: 1, offset: segment.end },
            reader: WalReader::new({
                let mut map = Map::new(salt);
                map.add_file(1, segment.path.clone(), segment.file.clone());
                map
            }),
            segments: VecDeque::from([segment]),
            ready: None,
            preparing: false,
            spares: Vec::new(),
            next_sequence: 2,
            claimed: Position::default(),
            data_end: Position::default(),
            has_unsynced_seal: false,
            forward_seal: (0, false),
            last_crc: first.crc(),
            last_index: 0,
            last_state: None,
            failed: false,
            failed_when_full: false,
            compression: Compression::default(),
            stream: StreamWriter::default(),
            ballast: ballast::Ration::default(),
        })
    }

    /// Opens the log in `dir`. On success, its entire contents are durable and no entry above `after`, the checkpoint's
    /// index, is missing. A log that fails validation is left unchanged.
    pub fn open(vfs: Arc<dyn Vfs>, dir: &Path, options: WalOptions, after: u64) -> Result<(Self, Recovered), WalError> {
        Self::open_in(Scope::Whole, vfs, dir, options, after)
    }

    fn open_in(
        scope: Scope<'_>,
        vfs: Arc<dyn Vfs>,
        dir: &Path,
        options: WalOptions,
        after: u64,
    ) -> Result<(Self, Recovered), WalError> {
        let Recovery {
            metadata,
            salt,
            chain,
            strays,
            end,
            end_crc,
            epoch,
            synced,
            data_end,
            last_index,
            state,
            torn,
            mut lost,
            successor,
            map,
        } = recover::read(&*vfs, dir, after, Access::ReadWrite, scope)?;
        if let Some(error) = lost.take_if(|_| !matches!(scope, Scope::Remaining)) {
            return Err(error);
        }
        check_options(&options, &metadata);
        // Include the spares: releasing a segment with the same number would overwrite one.
        let names = vfs.list(dir).map_err(WalError::io("list", dir))?;
        let next_sequence =
            names.iter().filter_map(|name| segment::number_of(name)).fold(successor, u64::max).saturating_add(1);
        let mut wal = Self {
            segments: chain.into(),
            vfs,
            dir: dir.to_owned(),
            options,
            metadata: metadata.clone(),
            salt,
            epoch: epoch + 1,
            ready: None,
            preparing: false,
            spares: Vec::new(),
            next_sequence,
            synced,
            claimed: synced,
            data_end,
            has_unsynced_seal: false,
            forward_seal: (0, false),
            last_crc: end_crc,
            last_index,
            last_state: state.clone(),
            failed: false,
            failed_when_full: false,
            compression: Compression::default(),
            stream: StreamWriter::default(),
            ballast: ballast::Ration::default(),
            reader: WalReader::new(map),
        };
        wal.clean(strays)?;
        wal.rewrite_unclaimed(end)?;
        if lost.is_some() {
            wal.roll_over(BATCH_HEADER_BYTES)?;
        }
        wal.open_epoch()?;
        Ok((wal, Recovered { metadata, state, torn }))
    }

    /// Makes appends compress their entries while `compression` is active.
    pub fn set_compression(&mut self, compression: Compression) {
        self.compression = compression;
    }

    /// Returns a counter of the bytes that compression has saved.
    pub fn saved_bytes(&self) -> u64 {
        self.reader.map().saved
    }

    /// Appends a batch with one vectored write. It is not durable until [`Wal::sync`]. An empty batch is ignored.
    ///
    /// Panics if the indexes are not consecutive or the batch exceeds [`MAX_SEGMENT_BYTES`].
    pub fn append(&mut self, batch: &WalBatch) -> Result<(), WalError> {
        self.append_in(batch, Steps::Two)
    }

    /// Combines [`Wal::append`] and [`Wal::sync`]. Uses a single disk operation if the file supports it and all earlier
    /// batches are synced.
    pub fn append_synced(&mut self, batch: &WalBatch) -> Result<(), WalError> {
        self.append_in(batch, Steps::One)?;
        self.sync()
    }

    fn append_in(&mut self, batch: &WalBatch, steps: Steps) -> Result<(), WalError> {
        if self.failed {
            return Err(WalError::Failed);
        }
        if batch.entries.is_empty() && batch.state.is_none() && batch.restart.is_none() {
            return Ok(());
        }
        let before = batch.restart.unwrap_or(self.last_index);
        let last = batch.entries.last().map_or(before, |entry| entry.index);
        for pair in batch.entries.windows(2) {
            assert_eq!(pair[0].index + 1, pair[1].index, "entries in a batch must have consecutive indexes");
        }
        let payload =
            format::payload_bytes(batch.restart, batch.state.as_ref().or(self.last_state.as_ref()), &batch.entries);
        let bytes = BATCH_HEADER_BYTES + payload.next_multiple_of(format::ALIGN);
        self.ensure_capacity(bytes, self.open_reserve())?;
        let at = Position { sequence: self.active().sequence, offset: self.active().end };
        let compresses = self.compression.is_active() && !batch.entries.is_empty();
        let data_bytes: u64 = batch.entries.iter().map(|entry| entry.data.len() as u64).sum();
        let mut compressed = compresses.then(|| self.stream.compress(at, &batch.entries)).flatten();
        // Data that grew slightly stays in the stream if it fits, because a new stream would lose the history.
        let room = (self.remaining_bytes() + data_bytes).saturating_sub(bytes + format::ALIGN);
        if compressed.take_if(|data| data.len() as u64 > room).is_some() {
            self.stream.end();
        }
        let stored_bytes = compressed.as_ref().map_or(data_bytes, |data| data.len() as u64);
        let encoded = self.encode(batch, compressed, 0);
        self.write(&encoded, steps).inspect_err(|_| self.stream.end())?;
        if compresses {
            let written = encoded.end() - at.offset;
            self.compression.count(Part::Wal, written + data_bytes - stored_bytes, written);
        }
        self.last_index = last;
        self.data_end = Position { offset: encoded.end(), ..at };
        if let Some(index) = batch.restart {
            // Entries above the restart index are invalid, so they must not keep a segment from being released.
            self.segments.iter_mut().for_each(|segment| segment.highest_index = segment.highest_index.min(index));
            self.reader.map().restart(index);
        }
        if let Some(last) = batch.entries.last() {
            let active = self.active_mut();
            active.highest_index = active.highest_index.max(last.index);
        }
        let entries = batch.entries.iter().map(|entry| (entry.index, entry.term));
        self.reader.map().append(at, encoded.end(), data_bytes.saturating_sub(stored_bytes), entries);
        if batch.state.is_some() {
            self.last_state = batch.state.clone();
        }
        Ok(())
    }

    /// Creates the next segment now, unless one is ready.
    pub fn reserve_next(&mut self) -> Result<(), WalError> {
        if self.failed {
            return Err(WalError::Failed);
        }
        self.ready = Some(self.next_segment(self.options.segment_bytes)?);
        Ok(())
    }

    /// Returns whether the log failed only because its disk was full. A copy-on-write or network file system can
    /// reject a write to preallocated space, or report the shortage in a sync. The log can then be opened again.
    pub fn has_failed_for_space(&self) -> bool {
        self.failed && self.failed_when_full
    }

    /// Returns whether the disk has space for a segment, by writing and syncing a temporary file of that size.
    pub fn probe_space(&self) -> bool {
        Spare::probe(&*self.vfs, &self.dir, self.options.segment_bytes).is_ok()
    }

    /// Returns the number of bytes that can be appended to the active segment.
    pub fn remaining_bytes(&self) -> u64 {
        let active = self.active();
        active.len.saturating_sub(active.end + self.open_reserve())
    }

    /// Returns the number of bytes that can be appended to the next segment, or 0 if it is not ready.
    pub fn next_segment_capacity(&self) -> u64 {
        let next = self.ready.as_ref().filter(|next| self.bytes() + next.len <= self.options.max_bytes);
        next.map_or(0, |next| next.len.saturating_sub(header_bytes(&self.metadata) + self.open_reserve()))
    }

    /// Returns the size of the files that await reuse or are being prepared.
    pub fn spare_bytes(&self) -> u64 {
        (self.spares.len() as u64 + u64::from(self.preparing)) * self.options.segment_bytes
    }

    /// Returns whether the log has reached its size limit, so that proposals must be rejected until segments are
    /// released.
    pub fn is_at_bound(&self) -> bool {
        self.bytes() + self.options.segment_bytes > self.options.max_bytes
    }

    /// Makes all appended batches durable with one sync. After a failure, every later call fails.
    pub fn sync(&mut self) -> Result<(), WalError> {
        if self.failed {
            return Err(WalError::Failed);
        }
        if self.is_synced() {
            return Ok(());
        }
        let active = self.active();
        let end = Position { sequence: active.sequence, offset: active.end };
        if let Err(error) = active.file.sync_data() {
            // Even ENOSPC is fatal here: the write was already accepted, so its outcome is unknown.
            let path = active.path.clone();
            (self.failed, self.failed_when_full) = (true, is_disk_full(&error));
            return Err(WalError::Io { doing: "sync", path, error });
        }
        self.synced = end;
        Ok(())
    }

    /// Returns a reader that can read entries on any thread, concurrently with appends.
    pub fn reader(&self) -> WalReader {
        self.reader.clone()
    }

    /// Returns whether the log continues from the checkpoint's entry, given by `index` and `term`.
    ///
    /// If not, a snapshot replaced the log and the member stopped before it restarted the log. The caller must then
    /// call [`Wal::restart`] and ignore the old entries, because voting with them could lose committed entries.
    pub fn continues(&self, index: u64, term: u64) -> bool {
        self.reader.map().continues(index, term)
    }

    /// Durably restarts the log after `index`.
    pub fn restart(&mut self, index: u64) -> Result<(), WalError> {
        self.append(&WalBatch { restart: Some(index), ..WalBatch::default() })?;
        self.sync()
    }

    /// Returns the number of bytes written to the retained segments, which is roughly what a checkpoint would release.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.end).sum()
    }

    /// Returns the total size of the log's files, including spares.
    pub fn disk_bytes(&self) -> u64 {
        let segments = self.segments.iter().chain(&self.ready).map(|segment| segment.len);
        segments.chain(self.spares.iter().map(|spare| spare.len)).sum()
    }

    /// Returns the epoch, which every open increments.
    pub fn epoch(&self) -> u32 {
        self.epoch
    }

    /// Returns the index of the last entry appended, or 0 if there has been none.
    pub fn last_index(&self) -> u64 {
        self.last_index
    }

    /// Returns whether nothing was appended since the last sync. An empty segment counts as synced without advancing
    /// `synced`, because its first batch must claim the end of the previous segment.
    fn is_synced(&self) -> bool {
        let active = self.active();
        let end = Position { sequence: active.sequence, offset: active.end };
        end == self.synced || active.end == header_bytes(&self.metadata)
    }

    fn active(&self) -> &Segment {
        self.segments.back().expect("a log has a segment")
    }

    fn active_mut(&mut self) -> &mut Segment {
        self.segments.back_mut().expect("a log has a segment")
    }

    fn open_reserve(&self) -> u64 {
        OPEN_RESERVE_BYTES.min(self.options.segment_bytes / 32)
    }

    fn next_header(&mut self) -> SegmentHeader {
        let sequence = self.next_sequence;
        self.next_sequence += 1;
        SegmentHeader { sequence, salt: self.salt, metadata: self.metadata.clone() }
    }

    /// Rolls over to a new segment unless the active one can take `bytes` and still have `reserve` bytes left.
    fn ensure_capacity(&mut self, bytes: u64, reserve: u64) -> Result<(), WalError> {
        let active = self.active();
        if active.end + bytes + reserve <= active.len {
            return Ok(());
        }
        self.roll_over(bytes + reserve)
    }

    /// Continues in a new segment that can take `bytes`.
    fn roll_over(&mut self, bytes: u64) -> Result<(), WalError> {
        // Do the step that can fail recoverably before the sync, whose failure is fatal.
        let usual = self.options.segment_bytes;
        let next = match self.next_segment(self.next_len(bytes, usual)) {
            // A short segment lets the entries in flight commit, and the deletes behind them.
            Err(WalError::NoSpace) if self.ballast.free(&*self.vfs, &self.dir, usual) => {
                self.next_segment(self.next_len(bytes, usual / 16))?
            }
            next => next?,
        };
        if let Err(error) = self.sync() {
            self.ready = Some(next);
            return Err(error);
        }
        self.active().file.release_pages();
        self.reader.map().add_file(next.sequence, next.path.clone(), next.file.clone());
        self.segments.push_back(next);
        Ok(())
    }

    /// Returns the length of the next segment, given that its first batch needs `bytes`.
    fn next_len(&self, bytes: u64, least: u64) -> u64 {
        let needed = (header_bytes(&self.metadata) + bytes).next_multiple_of(4096);
        assert!(needed <= MAX_SEGMENT_BYTES, "a batch of {bytes} bytes exceeds the maximum segment size");
        needed.max(least)
    }

    fn encode(&self, batch: &WalBatch, compressed: Option<Vec<u8>>, flags: u32) -> Encoded {
        let active = self.active();
        let first = active.end == header_bytes(&self.metadata);
        let header = BatchHeader {
            sequence: active.sequence,
            offset: active.end as u32,
            epoch: self.epoch,
            previous_crc: self.last_crc,
            synced: self.synced,
            last_index: self.last_index,
            flags: flags | if first { FLAG_FIRST } else { 0 },
        };
        let state = batch.state.as_ref().or(self.last_state.as_ref().filter(|_| first));
        Encoded::new(header, self.salt, batch.restart, state, &batch.entries, compressed)
    }

    fn write(&mut self, batch: &Encoded, steps: Steps) -> Result<(), WalError> {
        // The batch overwrites any seal. A direct append would first wait for the writeback of an unsynced one.
        self.claimed = Position::default();
        let in_one_step = !std::mem::take(&mut self.has_unsynced_seal) && steps == Steps::One && self.is_synced();
        let active = self.active();
        assert!(batch.end() <= active.len, "batch does not fit in the active segment");
        let at = active.end;
        let done = if in_one_step { active.file.append_synced(&batch.slices(), at) } else { Ok(false) };
        let synced = match done {
            Ok(synced) => synced,
            Err(error) => {
                // As with a failed sync, the outcome is unknown.
                let path = active.path.clone();
                (self.failed, self.failed_when_full) = (true, is_disk_full(&error));
                return Err(WalError::Io { doing: "write", path, error });
            }
        };
        let sequence = active.sequence;
        if !synced && let Err(error) = self.overwrite(&batch.slices(), at) {
            let (active, is_full) = (self.active(), is_disk_full(&error));
            let error = WalError::io("write", &active.path)(error);
            // Erase the header if it was written, so that the next open does not find the rejected batch.
            let mut header = [0; BATCH_HEADER_BYTES as usize];
            let wiped = active.file.write_at(&[&header], at).is_ok()
                || active.file.read_exact(&mut header, at).is_ok()
                    && batch.slices().into_iter().flatten().take(header.len()).ne(&header);
            self.failed = !(wiped && matches!(error, WalError::NoSpace));
            self.failed_when_full = is_full;
            return Err(match error {
                WalError::NoSpace if self.failed => WalError::Failed,
                error => error,
            });
        }
        self.claimed = self.synced;
        if synced {
            self.synced = Position { sequence, offset: batch.end() };
        }
        self.last_crc = batch.crc();
        self.active_mut().end = batch.end();
        Ok(())
    }

    /// Writes to the active segment, freeing ballast if that needs space.
    fn overwrite(&mut self, data: &[&[u8]], at: u64) -> io::Result<()> {
        loop {
            let written = self.active().file.write_at(data, at);
            let is_full = written.as_ref().is_err_and(is_disk_full);
            if !is_full || !self.ballast.free(&*self.vfs, &self.dir, self.options.segment_bytes) {
                return written;
            }
        }
    }

    /// Rewrites the bytes above the highest claim. Recovery read them from the page cache, and if a sync failed in the
    /// previous process, the kernel considers those pages clean although they never reached the disk.
    fn rewrite_unclaimed(&mut self, end: Position) -> Result<(), WalError> {
        let header = header_bytes(&self.metadata);
        let active = self.active();
        assert_eq!((active.sequence, active.end), (end.sequence, end.offset));
        let from = if self.synced.sequence == end.sequence { self.synced.offset } else { header };
        let mut bytes = vec![0; (end.offset - from) as usize];
        if bytes.is_empty() {
            return Ok(());
        }
        let n = active.file.read_at(&mut bytes, from).map_err(WalError::io("read", &active.path))?;
        assert_eq!(n, bytes.len(), "short read of bytes that recovery already read");
        let mut written = active.file.write_at(&[&bytes], from);
        if written.as_ref().is_err_and(is_disk_full) {
            // On a copy-on-write file system, each sync frees the blocks that its piece has replaced.
            let piece = (self.options.segment_bytes / 32) as usize;
            written = bytes
                .chunks(piece)
                .zip((from..).step_by(piece))
                .try_for_each(|(bytes, at)| self.overwrite(&[bytes], at).and_then(|()| self.active().file.sync_data()));
        }
        written.map_err(WalError::io("write", &self.active().path))
    }

    /// Appends and syncs the first batch of a new epoch, which permanently invalidates any data after the end of the
    /// log.
    fn open_epoch(&mut self) -> Result<(), WalError> {
        self.ensure_capacity(BATCH_HEADER_BYTES, 0)?;
        let encoded = self.encode(&WalBatch::default(), None, FLAG_OPEN);
        self.write(&encoded, Steps::Two)?;
        self.sync()
    }
}

fn check_options(options: &WalOptions, metadata: &Bytes) {
    let least = header_bytes(metadata) + 1024;
    assert!(
        (least..=MAX_SEGMENT_BYTES).contains(&options.segment_bytes),
        "segment_bytes is {}, not in {least}..={MAX_SEGMENT_BYTES}",
        options.segment_bytes
    );
}

#[cfg(test)]
mod compression_tests;
#[cfg(test)]
mod crash_tests;
#[cfg(test)]
mod damage_tests;
#[cfg(test)]
mod tests;
