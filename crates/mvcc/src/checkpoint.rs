//! Writes the store to a checkpoint and restores it. A checkpoint holds the store's scalars, the log's manifest, and
//! the index in key order with its full history. Payloads stay in the segments that the manifest lists.
//!
//! A [`StoreCheckpoint`] is a snapshot taken on the writer's thread and written on another thread. It syncs the log
//! first, because a checkpoint must never refer to a record that a power failure could lose. It releases each index
//! leaf as soon as it is written, so the writer copies only the leaves that it changes before the checkpoint reaches
//! them.
//!
//! The chunks have the following layout. Integers are varints unless noted.
//!
//! ```text
//! SCALARS   version | current | watermark + 1 | finished + 1 | flags | pass: target, next main, next sub
//!           | sum u64 | dropped u64 (both little-endian)
//! MANIFEST  LogManifest::encode
//! GARBAGE   locations
//! INDEX     parts, in ascending key order across all chunks, with each key's newest revisions first
//! part      bytes shared with the previous key (0 at the start of a chunk) | suffix length | suffix
//!           | 2 * revisions + (1 if another part of this key follows) | revisions
//! revision  main (first in a part) or distance from the previous main | sub | version
//!           | age (main - created; omitted for tombstones) | location
//! location  segment | offset + (frame offset << 32) | length + (compressed length << 32)
//! ```

use std::io;

use cetera_bugs::{Bug, is_injected};
use cetera_proto::wire::{put_varint, take_varint};
use cetera_storage::{
    revision::Revision,
    revlog::{Location, LogError, LogManifest, Relocation, RevLog, SyncJob},
};

use crate::{
    garbage::Garbage,
    past::KeyRevision,
    store::{Compaction, Pass, Store},
    tree::{Builder, KeyEntry, Tree, common},
};

/// The store's chunk kinds. Other kinds in the same checkpoint belong to other components.
const SCALARS: u8 = 0x10;
const MANIFEST: u8 = 0x11;
const GARBAGE: u8 = 0x12;
const INDEX: u8 = 0x13;

const VERSION: u64 = 1;
/// A chunk ends after the part that takes it to this many bytes.
const CHUNK_BYTES: usize = 1 << 20;
/// Maximum number of revisions in one part, so that a long history cannot produce an unbounded chunk.
const PART_REVISIONS: usize = 1 << 14;
/// Space for one revision and the header of its part, with room for large numbers.
pub(crate) const REVISION_BYTES: u64 = 40;
/// A compaction pass is in progress, and its target is recorded.
const FLAG_PASS: u64 = 1;
/// The pass has records left to visit.
const FLAG_NEXT: u64 = 2;
/// The manifest's live bytes must be recomputed.
const FLAG_RECOUNT: u64 = 4;
const ALL_FLAGS: u64 = FLAG_PASS | FLAG_NEXT | FLAG_RECOUNT;

pub trait ChunkSink {
    /// Writes one chunk. Chunks must be read back in the order in which they were written.
    fn chunk(&mut self, kind: u8, data: &[u8]) -> io::Result<()>;
}

impl<F: FnMut(u8, &[u8]) -> io::Result<()>> ChunkSink for F {
    fn chunk(&mut self, kind: u8, data: &[u8]) -> io::Result<()> {
        self(kind, data)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    #[error("{0}")]
    Log(LogError),
    #[error("checkpoint: {0}")]
    Sink(io::Error),
}

#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The log could not be opened.
    #[error("{0}")]
    Log(LogError),
    /// The chunks are malformed, for the given reason.
    #[error("checkpoint: invalid store chunk: {0}")]
    Malformed(&'static str),
}

/// A snapshot of the store, to be written on a background thread.
pub struct StoreCheckpoint {
    index: Tree,
    current: i64,
    compaction: Compaction,
    sum: u64,
    garbage: Garbage,
    manifest: LogManifest,
    sync: SyncJob,
    /// Set during a relocation, when the index may hold old locations but the manifest lists only the new segments.
    relocation: Option<Relocation>,
}

impl Store {
    /// Returns the most that the changes since this store was created or restored can add to a checkpoint.
    pub fn checkpoint_growth(&self) -> u64 {
        self.checkpoint_growth
    }

    /// Flushes the log and returns a job that syncs it. Run the job before taking a checkpoint. Otherwise the
    /// checkpoint holds its index snapshot during a long sync, and the writer must copy every node that it changes
    /// meanwhile.
    pub fn sync_ahead(&mut self) -> Result<SyncJob, LogError> {
        self.log.flush()?;
        Ok(self.log.sync_job())
    }

    /// Flushes the log and takes a snapshot for a checkpoint. This copies only a few references and the garbage queue.
    pub fn checkpoint(&mut self) -> Result<StoreCheckpoint, LogError> {
        self.log.flush()?;
        Ok(StoreCheckpoint {
            index: self.index.clone(),
            current: self.current,
            compaction: self.compaction,
            sum: self.sum,
            garbage: self.garbage.clone(),
            manifest: self.log.manifest(),
            sync: self.log.sync_job(),
            relocation: self.moving.as_ref().map(|moving| moving.relocation.clone()),
        })
    }
}

impl StoreCheckpoint {
    /// Returns the checkpoint's manifest. Pass it to [`Store::remove_retired`] once the checkpoint is durable.
    pub fn manifest(&self) -> &LogManifest {
        &self.manifest
    }

    /// Syncs the log and then writes the store's chunks. Blocks on disk I/O.
    pub fn write(self, sink: &mut impl ChunkSink) -> Result<(), WriteError> {
        let mut out = Vec::new();
        self.put_scalars(&mut out);
        let StoreCheckpoint { index, garbage, manifest, sync, relocation, .. } = self;
        sync.run().map_err(WriteError::Log)?;
        let mut put = |kind, out: &mut Vec<u8>| {
            let result = sink.chunk(kind, out).map_err(WriteError::Sink);
            out.clear();
            result
        };
        put(SCALARS, &mut out)?;
        manifest.encode(&mut out);
        put(MANIFEST, &mut out)?;
        let place =
            |location: Location| relocation.as_ref().and_then(|moves| moves.translate(location)).unwrap_or(location);
        for location in garbage.iter() {
            put_location(&mut out, place(location));
            if out.len() >= CHUNK_BYTES {
                put(GARBAGE, &mut out)?;
            }
        }
        if !out.is_empty() {
            put(GARBAGE, &mut out)?;
        }
        let (mut last, mut key) = (Vec::new(), Vec::new());
        for leaf in index.into_leaves() {
            for entry in leaf.iter() {
                put_entry(&mut out, &last, entry.key().assemble(&mut key), entry, &place, &mut |out| put(INDEX, out))?;
                std::mem::swap(&mut last, &mut key);
            }
        }
        if out.is_empty() { Ok(()) } else { put(INDEX, &mut out) }
    }

    fn put_scalars(&self, out: &mut Vec<u8>) {
        let Compaction { watermark, finished, pass, dropped } = self.compaction;
        let next = pass.and_then(|pass| pass.next);
        let mut flags = if self.relocation.is_some() { FLAG_RECOUNT } else { 0 };
        flags |= if pass.is_some() { FLAG_PASS } else { 0 };
        flags |= if next.is_some() { FLAG_NEXT } else { 0 };
        let next = next.unwrap_or_default();
        let target = pass.map_or(0, |pass| pass.target);
        for value in [self.current, watermark + 1, finished + 1, flags as i64, target, next.main, next.sub] {
            if out.is_empty() {
                put_varint(out, VERSION);
            }
            put_varint(out, value as u64);
        }
        out.extend_from_slice(&self.sum.to_le_bytes());
        out.extend_from_slice(&dropped.to_le_bytes());
    }
}

/// Encodes the parts of one key, passing full chunks to `put`. `last` is the previous key.
fn put_entry(
    out: &mut Vec<u8>,
    last: &[u8],
    key: &[u8],
    entry: KeyEntry<'_>,
    place: &impl Fn(Location) -> Location,
    put: &mut impl FnMut(&mut Vec<u8>) -> Result<(), WriteError>,
) -> Result<(), WriteError> {
    let mut revisions = entry.revisions();
    let mut left = revisions.len();
    let mut shared = common(last, key);
    while left > 0 {
        shared = if out.is_empty() { 0 } else { shared };
        put_varints(out, [shared as u64, (key.len() - shared) as u64]);
        out.extend_from_slice(&key[shared..]);
        shared = key.len();
        let part = left.min(PART_REVISIONS);
        left -= part;
        put_varints(out, [(part as u64) << 1 | u64::from(left > 0)]);
        let mut newer = None;
        for KeyRevision { modified, created, version, location } in revisions.by_ref().take(part) {
            let main = newer.map_or(modified.main, |newer: i64| newer - modified.main);
            newer = Some(modified.main);
            put_varints(out, [main as u64, modified.sub as u64, version as u64]);
            if version != 0 {
                put_varints(out, [(modified.main - created) as u64]);
            }
            put_location(out, place(location));
        }
        if out.len() >= CHUNK_BYTES {
            put(out)?;
        }
    }
    Ok(())
}

#[inline(always)]
fn put_location(out: &mut Vec<u8>, location: Location) {
    put_varints(out, location.to_words());
}

/// Appends varints. Most of a checkpoint consists of small ones, for which this is faster than [`put_varint`].
#[inline(always)]
fn put_varints<const N: usize>(out: &mut Vec<u8>, values: [u64; N]) {
    for mut value in values {
        while value >= 0x80 {
            out.push(value as u8 | 0x80);
            value >>= 7;
        }
        out.push(value as u8);
    }
}

#[derive(Default)]
pub struct StoreRestore {
    scalars: Option<Scalars>,
    manifest: Option<LogManifest>,
    garbage: Vec<Location>,
    index: IndexRestore,
}

struct Scalars {
    current: i64,
    compaction: Compaction,
    sum: u64,
    recount: bool,
}

impl StoreRestore {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the next chunk, in the order written. Returns `Ok(false)` if the chunk does not belong to the store.
    pub fn chunk(&mut self, kind: u8, data: Vec<u8>) -> Result<bool, RestoreError> {
        match kind {
            SCALARS => self.scalars = Some(scalars(&data).ok_or(RestoreError::Malformed("malformed scalars"))?),
            MANIFEST => self.manifest = Some(LogManifest::decode(&data).map_err(RestoreError::Log)?),
            GARBAGE => {
                let mut input = &data[..];
                while !input.is_empty() {
                    self.garbage
                        .push(take_location(&mut input).ok_or(RestoreError::Malformed("malformed garbage queue"))?);
                }
            }
            INDEX => self.index.chunk(&data),
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Builds the store, calling `open` to open the log with the recorded manifest.
    pub fn finish(self, open: impl FnOnce(&LogManifest) -> Result<RevLog, LogError>) -> Result<Store, RestoreError> {
        let scalars = self.scalars.ok_or(RestoreError::Malformed("missing scalars"))?;
        let manifest = self.manifest.ok_or(RestoreError::Malformed("missing manifest"))?;
        if manifest.last().is_some_and(|last| last.main > scalars.current) {
            return Err(RestoreError::Malformed("the revision log is ahead of the store"));
        }
        let index = self.index.finish(scalars.current).ok_or(RestoreError::Malformed("malformed index"))?;
        let log = open(&manifest).map_err(RestoreError::Log)?;
        let mut store = Store::assemble(log, index, scalars.current);
        store.compaction = scalars.compaction;
        store.sum = scalars.sum;
        store.garbage = Garbage::restored(self.garbage);
        if store.compaction.watermark == store.compaction.finished && !store.garbage.is_empty() {
            return Err(RestoreError::Malformed("garbage is queued but no compaction is in progress"));
        }
        if scalars.recount {
            let living = store.index.iter().flat_map(KeyEntry::revisions).map(|found| found.location);
            store.log.recount_live(living.chain(store.garbage.iter()));
        }
        store.check_invariants();
        Ok(store)
    }
}

fn scalars(mut input: &[u8]) -> Option<Scalars> {
    if take_varint(&mut input)? != VERSION {
        return None;
    }
    let mut take = || take_varint(&mut input).map(|value| value as i64);
    let current = take()?;
    let (watermark, finished) = (take()?.checked_sub(1)?, take()?.checked_sub(1)?);
    let flags = take()? as u64;
    let target = take()?;
    let next = Revision::new(take()?, take()?);
    let (sum, rest) = input.split_first_chunk::<8>()?;
    let (dropped, rest) = rest.split_first_chunk::<8>()?;
    let next = (flags & FLAG_NEXT != 0).then_some(next);
    let pass = (flags & FLAG_PASS != 0).then_some(Pass { target, next });
    let ordered = -1 <= finished && finished <= watermark && watermark <= current;
    let sane = rest.is_empty() && ordered && pass.is_none_or(|pass| pass.target <= watermark) && flags <= ALL_FLAGS;
    sane.then_some(Scalars {
        current,
        compaction: Compaction { watermark, finished, pass, dropped: u64::from_le_bytes(*dropped) },
        sum: u64::from_le_bytes(*sum),
        recount: flags & FLAG_RECOUNT != 0,
    })
}

fn take_location(input: &mut &[u8]) -> Option<Location> {
    let location = Location::from_words([take_u32(input)?.into(), take_varint(input)?, take_varint(input)?]);
    (location.stored <= location.len).then_some(location)
}

fn take_u32(input: &mut &[u8]) -> Option<u32> {
    u32::try_from(take_varint(input)?).ok()
}

/// Builds the index as its chunks arrive, so that they are never all in memory.
#[derive(Default)]
struct IndexRestore {
    builder: Builder,
    key: Vec<u8>,
    /// The revisions of the current key, newest first. Empty unless another part of the key follows.
    revisions: Vec<KeyRevision>,
    /// The newest main revision of any key, or `None` before the first key is complete.
    newest: Option<i64>,
    malformed: bool,
}

impl IndexRestore {
    fn chunk(&mut self, mut input: &[u8]) {
        while !input.is_empty() && !self.malformed {
            match self.part(&mut input) {
                Some(true) => {}
                Some(false) => self.finish_key(),
                None => self.malformed = true,
            }
        }
    }

    /// Returns the index, or `None` if it is malformed or has a revision after `current`.
    fn finish(self, current: i64) -> Option<Tree> {
        let is_valid = !self.malformed && self.revisions.is_empty() && self.newest <= Some(current);
        is_valid.then(|| self.builder.finish())
    }

    fn finish_key(&mut self) {
        if is_injected(Bug::TombstoneLost) && self.revisions.len() > 1 && self.revisions[0].is_tombstone() {
            self.revisions.remove(0);
        }
        self.newest = self.newest.max(Some(self.revisions[0].modified.main));
        self.builder.push(&self.key, &self.revisions);
        self.revisions.clear();
    }

    /// Reads a key and some of its revisions. Returns whether another part of the key follows.
    fn part(&mut self, input: &mut &[u8]) -> Option<bool> {
        let shared = usize::try_from(take_varint(input)?).ok()?;
        let rest = usize::try_from(take_varint(input)?).ok()?;
        let (rest, behind) = input.split_at_checked(rest)?;
        *input = behind;
        let last = self.key.get(shared..)?;
        // A key's first part must have a greater key than the previous part, and its other parts must repeat it.
        let in_order = if self.revisions.is_empty() { self.newest.is_none() || rest > last } else { rest == last };
        self.key.truncate(shared);
        self.key.extend_from_slice(rest);
        let head = take_varint(input)?;
        for at in 0..head >> 1 {
            let newer = self.revisions.last().map(|newer| newer.modified);
            let revision = take_revision(input, newer, at == 0)?;
            self.revisions.push(revision);
        }
        (in_order && head > 1).then_some(head & 1 != 0)
    }
}

/// Reads one revision, which must be older than `newer`. The first in a part stores its main revision, not a distance.
fn take_revision(input: &mut &[u8], newer: Option<Revision>, first: bool) -> Option<KeyRevision> {
    let main = i64::try_from(take_varint(input)?).ok()?;
    let main = newer.filter(|_| !first).map_or(Some(main), |newer| newer.main.checked_sub(main))?;
    let modified = Revision::new(main, i64::from(take_u32(input)?));
    if newer.is_some_and(|newer| newer <= modified) {
        return None;
    }
    let version = i64::try_from(take_varint(input)?).ok()?;
    let created = if version == 0 { 0 } else { main.checked_sub(i64::try_from(take_varint(input)?).ok()?)? };
    Some(KeyRevision { modified, created, version, location: take_location(input)? })
}
