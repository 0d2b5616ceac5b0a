//! Reads and validates a log during recovery, without changing anything on disk.
//!
//! Segments are read in sequence order, following the chain of batches for as long as each one continues the previous
//! one. Where the chain ends, the rest of the file is searched for intact batches, only to collect their claims. The
//! highest claim must lie within the chain; otherwise, synced data has been lost.
//!
//! Truncating or deleting the last segment removes its claims too. The length of the file reveals the former, and the
//! forward seal of the previous segment the latter.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use bytes::Bytes;
use cetera_bugs::{Bug, is_injected};

use super::{
    MAX_SEGMENT_BYTES, OPEN_RESERVE_BYTES_MIN, TornTail, WalError,
    format::{
        ALIGN, BATCH_HEADER_BYTES, Batch, FLAG_FIRST, FLAG_OPEN, HEADER_ALIGN, HeaderFault, Position, SegmentHeader,
        batch_bytes, header_bytes, read_batch, read_batch_header,
    },
    reader::Map,
    seal,
    segment::{self, Segment},
};
use crate::vfs::{File, Vfs};

const TRUNCATED: &str = "the file has been truncated, so acknowledged writes may be missing";
const DELETED: &str = "the file has been deleted, so acknowledged writes may be missing";

pub(super) struct Recovery {
    pub(super) metadata: Bytes,
    pub(super) salt: u64,
    /// The log's segments, oldest first. Never empty. Each ends after its last batch that belongs to the log, or after
    /// its header if there is none.
    pub(super) chain: Vec<Segment>,
    /// Files with a segment's name that are not part of the log.
    pub(super) strays: Vec<Segment>,
    pub(super) end: Position,
    /// Checksum of the last batch.
    pub(super) end_crc: u32,
    /// The highest epoch in any intact batch.
    pub(super) epoch: u32,
    /// The highest claim.
    pub(super) synced: Position,
    /// The end of the last batch that is not empty.
    pub(super) data_end: Position,
    pub(super) last_index: u64,
    pub(super) state: Option<Bytes>,
    pub(super) torn: Option<TornTail>,
    /// Set if the chain is valid, but the log once continued beyond it.
    pub(super) lost: Option<WalError>,
    /// The highest sequence number in a forward seal.
    pub(super) successor: u64,
    /// The sparse index of the entries.
    pub(super) map: Map,
}

/// How the segment files are opened.
#[derive(Clone, Copy)]
pub(super) enum Access {
    ReadOnly,
    ReadWrite,
}

/// The part of the log to read. Only the whole log may be opened for appending.
#[derive(Clone, Copy)]
pub(super) enum Scope<'a> {
    Whole,
    /// The whole log, even if its end is lost.
    Remaining,
    /// The whole log, with another file in place of the segment at this path.
    Replacing(&'a Path, &'a Arc<dyn File>),
    /// The batches before or after the damage at this position.
    Before(Position),
    After(Position),
}

pub(super) fn read(
    vfs: &dyn Vfs,
    dir: &Path,
    after: u64,
    access: Access,
    scope: Scope<'_>,
) -> Result<Recovery, WalError> {
    let names = vfs.list(dir).map_err(WalError::io("list", dir))?;
    // Names have a fixed width, so they sort in numeric order.
    let sequences = names.iter().filter_map(|name| Some((segment::sequence_of(name)?, name)));
    let mut reader = Reader { after, ..Reader::default() };
    let mut data = Vec::new();
    for (sequence, name) in sequences {
        let path = dir.join(name);
        let (start, mut limit) = (Position { sequence, offset: 0 }, u64::MAX);
        match scope {
            Scope::Before(damage) if start >= damage => break,
            Scope::Before(damage) if sequence == damage.sequence => limit = damage.offset,
            Scope::After(damage) if sequence < damage.sequence || start == damage => continue,
            Scope::After(damage) if sequence == damage.sequence => reader.resume_at = Some(damage.offset),
            _ => {}
        }
        let file = match (scope, access) {
            (Scope::Replacing(replaced, file), _) if replaced == path => Ok(file.clone()),
            (_, Access::ReadOnly) => vfs.open_read_only(&path),
            (_, Access::ReadWrite) => vfs.open(&path),
        };
        let file = file.map_err(WalError::io("open", &path))?;
        let len = file.len().map_err(WalError::io("read", &path))?;
        if len > MAX_SEGMENT_BYTES {
            return Err(corrupt(&path, 0, "the file exceeds the maximum segment size"));
        }
        if data.len() < len as usize {
            // Unlike `resize`, this does not write each byte, which would dominate the startup of a debug build.
            data = vec![0; len as usize];
        }
        let read = file.read_at(&mut data[..len.min(limit) as usize], 0).map_err(WalError::io("read", &path))?;
        reader.segment(Segment { sequence, path, file, len, end: 0, highest_index: 0 }, &data[..read])?;
    }
    if matches!(scope, Scope::Before(_)) {
        (reader.successor, reader.truncated) = (0, None);
    }
    reader.finish(dir)
}

fn corrupt(file: &Path, offset: u64, reason: &'static str) -> WalError {
    WalError::Corrupt { file: file.to_owned(), offset, reason }
}

#[derive(Default)]
struct Reader {
    after: u64,
    /// The chain starts at the next segment's first intact batch from this offset onward.
    resume_at: Option<u64>,
    data_end: Position,
    /// The salt and metadata, which must be the same in all segments.
    identity: Option<(u64, Bytes)>,
    chain: Vec<Segment>,
    strays: Vec<Segment>,
    cursor: Option<Cursor>,
    /// Last index of the log before the oldest segment of the chain, if an older one existed.
    released_index: Option<u64>,
    /// The index of the most recent restart.
    restarted: u64,
    map: Map,
    /// The highest claim per segment.
    claims: BTreeMap<u64, u64>,
    successor: u64,
    /// The first truncation in the chain's last segment or a later file.
    truncated: Option<WalError>,
    max_epoch: u32,
    state: Option<Bytes>,
    /// Partial writes after the end of the chain's last segment and in later files.
    torn: Vec<TornTail>,
}

/// The end of the chain of batches read so far.
#[derive(Clone, Copy)]
struct Cursor {
    at: Position,
    crc: u32,
    epoch: u32,
    last_index: u64,
}

impl Cursor {
    /// Returns whether `batch` was written directly after this position, in this or a later epoch.
    fn continues(&self, batch: &Batch<'_>) -> bool {
        let epoch = batch.header.epoch == self.epoch
            || (batch.header.epoch > self.epoch && batch.header.flags & FLAG_OPEN != 0);
        epoch && batch.header.previous_crc == self.crc && batch.header.last_index == self.last_index
    }
}

impl Reader {
    fn segment(&mut self, mut found: Segment, data: &[u8]) -> Result<(), WalError> {
        if found.len < HEADER_ALIGN {
            self.truncated.get_or_insert_with(|| corrupt(&found.path, 0, TRUNCATED));
            self.strays.push(found);
            return Ok(());
        }
        let header = SegmentHeader::decode(data).map_err(|fault| match fault {
            HeaderFault::Bad => corrupt(&found.path, 0, "invalid segment header"),
            HeaderFault::Newer(format) => WalError::NewerFormat { file: found.path.clone(), format },
        })?;
        if header.sequence != found.sequence {
            return Err(corrupt(&found.path, 16, "the sequence number does not match the file name"));
        }
        found.end = header_bytes(&header.metadata);
        let identity = (header.salt, header.metadata);
        if self.identity.get_or_insert_with(|| identity.clone()) != &identity {
            return Err(corrupt(&found.path, 24, "the segment belongs to another log"));
        }
        let salt = identity.0;
        let batch_at = |at| read_batch(data, at, header.sequence, salt);
        let first = if let Some(from) = self.resume_at.take() {
            let Some(first) = (from..found.len).step_by(ALIGN as usize).find_map(batch_at) else { return Ok(()) };
            found.end = first.header.offset.into();
            Some(first)
        } else {
            batch_at(found.end).filter(|batch| batch.header.flags & FLAG_FIRST != 0)
        };
        let Some(first) = first else {
            self.search(&found, data, salt, 0);
            self.truncated = self.truncated.take().or_else(|| self.truncation(&found, data));
            self.strays.push(found);
            return Ok(());
        };
        match self.link(&found, &first) {
            Err(WalError::Corrupt { .. }) if is_injected(Bug::DamageSkipped) => {
                self.strays.push(found);
                return Ok(());
            }
            linked => linked?,
        }
        self.map.salt = salt;
        self.map.add_file(found.sequence, found.path.clone(), found.file.clone());
        let mut batch = Some(first);
        while let Some(next) = batch {
            self.take(&mut found, &next)?;
            batch = read_batch(data, found.end, found.sequence, salt).filter(|batch| {
                batch.header.flags & FLAG_FIRST == 0 && self.cursor.is_some_and(|cursor| cursor.continues(batch))
            });
        }
        self.torn.clear();
        let epoch = self.cursor.map_or(0, |cursor| cursor.epoch);
        self.search(&found, data, salt, epoch);
        self.truncated = self.truncation(&found, data);
        self.chain.push(found);
        Ok(())
    }

    /// Checks whether the file ends where no writer would end it: in a batch, or without the reserve after its data.
    /// A crash cannot cause that, because a segment's length is durable before it gets its name, and never changes.
    fn truncation(&self, found: &Segment, data: &[u8]) -> Option<WalError> {
        let (rest, left) = (data.get(found.end as usize..)?, found.len - found.end);
        let is_next = read_batch_header(rest).is_some_and(|header| {
            (header.sequence, u64::from(header.offset)) == (found.sequence, found.end)
                && self.cursor.is_none_or(|cursor| cursor.crc == header.previous_crc)
        });
        let data_end = if self.data_end.sequence == found.sequence { self.data_end.offset } else { HEADER_ALIGN };
        let is_truncated = is_next && batch_bytes(rest) > Some(left)
            || found.len < data_end + OPEN_RESERVE_BYTES_MIN
            // The empty batches of many starts can fill the reserve, but the file then still ends with a whole sector.
            || left < BATCH_HEADER_BYTES && !found.len.is_multiple_of(512);
        is_truncated.then(|| corrupt(&found.path, found.end, TRUNCATED))
    }

    /// Links a segment that has a first batch to the chain read so far.
    fn link(&mut self, found: &Segment, first: &Batch<'_>) -> Result<(), WalError> {
        let previous = first.header.synced;
        match self.cursor {
            // Only a seal was found after the damage in the previous segment.
            Some(cursor) if cursor.epoch == seal::EPOCH => {}
            Some(cursor) if cursor.at == previous && cursor.continues(first) => return Ok(()),
            Some(cursor) if previous.sequence == cursor.at.sequence && previous.offset > cursor.at.offset => {
                // The older segment was synced to its end, but its chain of batches stops earlier.
                let older = self.chain.last().map_or(&found.path, |older| &older.path);
                return Err(corrupt(older, cursor.at.offset, "previously synced data is corrupt or missing"));
            }
            Some(cursor) if previous.sequence <= cursor.at.sequence => {
                return Err(corrupt(&found.path, found.end, "the segment does not continue the previous one"));
            }
            // Either this is the first segment, or its predecessor is gone and the older segments are leftovers from an
            // interrupted release. `finish` checks that the checkpoint covers their entries.
            _ => {}
        }
        if let Some(older) = self.strays.iter().find(|stray| stray.sequence == previous.sequence) {
            return Err(corrupt(&older.path, older.end, "previously synced data is corrupt or missing"));
        }
        self.strays.append(&mut self.chain);
        self.map = Map::new(self.map.salt);
        self.map.restart(first.header.last_index);
        self.restarted = 0;
        self.state = None;
        self.released_index = (previous.sequence != 0).then_some(first.header.last_index);
        self.cursor = Some(Cursor {
            at: Position { sequence: found.sequence, offset: found.end },
            crc: first.header.previous_crc,
            epoch: first.header.epoch,
            last_index: first.header.last_index,
        });
        Ok(())
    }

    fn take(&mut self, found: &mut Segment, batch: &Batch<'_>) -> Result<(), WalError> {
        self.claim(batch);
        let mut last_index = batch.header.last_index;
        if let Some(index) = batch.restart() {
            last_index = index;
            self.restarted = index;
            self.released_index = None;
            self.map.restart(index);
            for segment in self.chain.iter_mut().chain([&mut *found]) {
                segment.highest_index = segment.highest_index.min(index);
            }
        }
        let before = last_index;
        let mut terms = Vec::new();
        let at = Position { sequence: found.sequence, offset: found.end };
        let state = batch.contents(None, |index, term, _| {
            last_index = index;
            terms.push((index, term));
            found.highest_index = found.highest_index.max(index);
        });
        let possible = |index: u64| index != 0 && index != u64::MAX;
        let leaves_out = terms.windows(2).any(|pair| pair[0].0.checked_add(1) != Some(pair[1].0));
        let state = state
            .filter(|_| before != u64::MAX && terms.iter().all(|(index, _)| possible(*index)) && !leaves_out)
            .ok_or_else(|| corrupt(&found.path, found.end, "a batch has inconsistent lengths or indexes"))?;
        if state.is_some() {
            self.state = state;
        }
        self.map.append(at, batch.end, batch.saved_bytes(), terms.into_iter());
        found.end = batch.end;
        if !batch.is_empty() {
            self.data_end = Position { offset: batch.end, ..at };
        }
        self.cursor = Some(Cursor {
            at: Position { sequence: found.sequence, offset: batch.end },
            crc: batch.crc,
            epoch: batch.header.epoch,
            last_index,
        });
        Ok(())
    }

    fn claim(&mut self, batch: &Batch<'_>) {
        let claim = batch.header.synced;
        if claim.sequence > batch.header.sequence {
            self.successor = self.successor.max(claim.sequence);
            return;
        }
        let highest = self.claims.entry(claim.sequence).or_default();
        *highest = claim.offset.max(*highest);
        self.max_epoch = self.max_epoch.max(batch.header.epoch);
    }

    /// Searches for intact batches after `found.end`. They are not part of the log, but their claims are valid. Also
    /// records torn writes from `epoch` or later.
    fn search(&mut self, found: &Segment, data: &[u8], salt: u64, epoch: u32) {
        let mut written = found.end;
        let mut at = found.end;
        while at + BATCH_HEADER_BYTES <= data.len() as u64 {
            let header = read_batch_header(&data[at as usize..]);
            if let Some(header) = header.filter(|header| header.sequence == found.sequence) {
                if let Some(batch) = read_batch(data, at, found.sequence, salt) {
                    self.claim(&batch);
                    if batch.header.epoch >= epoch {
                        written = written.max(batch.end);
                    }
                } else if u64::from(header.offset) == at && header.epoch >= epoch {
                    written = written.max(at + BATCH_HEADER_BYTES);
                }
            }
            at += ALIGN;
        }
        if written > found.end {
            self.torn.push(TornTail { file: found.path.clone(), offset: found.end, bytes: written - found.end });
        }
    }

    fn finish(mut self, dir: &Path) -> Result<Recovery, WalError> {
        if let Some(error) = self.truncated.take_if(|_| self.chain.is_empty()) {
            return Err(error);
        }
        let Some((salt, metadata)) = self.identity else {
            return Err(WalError::Io {
                doing: "find a log in",
                path: dir.to_owned(),
                error: std::io::ErrorKind::NotFound.into(),
            });
        };
        let (Some(cursor), Some(last)) = (self.cursor, self.chain.last()) else {
            let (file, offset) = self.strays.first().map_or((dir, 0), |stray| (&stray.path, stray.end));
            return Err(corrupt(file, offset, "the first batch is corrupt or missing"));
        };
        let (sequence, offset) = self.claims.last_key_value().unwrap_or((&0, &0));
        let synced = Position { sequence: *sequence, offset: *offset };
        let synced = if is_injected(Bug::DamageSkipped) { synced.min(cursor.at) } else { synced };
        if synced > cursor.at {
            let later = self.strays.iter().find(|stray| stray.sequence > cursor.at.sequence);
            let (file, offset) = match later {
                Some(stray) if self.claims.get(&cursor.at.sequence).is_none_or(|claim| *claim <= cursor.at.offset) => {
                    (&stray.path, stray.end)
                }
                _ => (&last.path, cursor.at.offset),
            };
            return Err(corrupt(file, offset, "previously synced data is corrupt or missing"));
        }
        let mut lost = self.truncated;
        if lost.is_none() && self.successor > cursor.at.sequence {
            if let Some(stray) = self.strays.iter().find(|stray| stray.sequence == self.successor) {
                return Err(corrupt(&stray.path, stray.end, "previously synced data is corrupt or missing"));
            }
            lost = Some(corrupt(&dir.join(segment::segment_name(self.successor)), 0, DELETED));
        }
        // Each open increments the epoch, so a real log never reaches the maximum.
        if self.max_epoch == u32::MAX {
            return Err(corrupt(&last.path, 0, "a batch has an out-of-range epoch"));
        }
        if self.released_index.is_some_and(|index| index > self.after)
            || self.restarted > self.after
            || !self.map.reaches_back_to(self.after)
        {
            return Err(self.map.missing(self.after + 1));
        }
        Ok(Recovery {
            metadata,
            salt,
            end: cursor.at,
            end_crc: cursor.crc,
            epoch: self.max_epoch,
            synced,
            data_end: self.data_end,
            last_index: cursor.last_index,
            state: self.state,
            torn: self.torn.into_iter().next(),
            lost,
            successor: self.successor,
            map: self.map,
            chain: self.chain,
            strays: self.strays,
        })
    }
}
