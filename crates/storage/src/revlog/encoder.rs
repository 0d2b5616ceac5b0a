//! Compresses the records of one segment at a time, in the format that [`super::compressed`] describes.
//!
//! A payload becomes a delta against the frame whose key shares the longest prefix with its own. That is usually an
//! earlier version of the key, or a sibling such as another pod of the same deployment. If the delta is large, the
//! payload becomes a frame instead.
//!
//! Invariants:
//!
//! - A record is stored compressed only if its stored bytes and those of its frame decode to the payload.
//! - A frame and its deltas belong to at most [`FRAME_KEYS_MAX`] keys, which bounds the cost of one corrupt record.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use super::compressed::{BODY_HEADER, Compressed, Contents, PAYLOAD_BYTES_MAX, split_key};
use super::record::{self, Location, Parsed};
use crate::compression::{Gate, is_worthwhile};
use crate::{crc::crc32c, revision::Revision};

/// The number of keys that may share a frame, including its own. The manual states this value.
pub(super) const FRAME_KEYS_MAX: usize = 64;
/// A delta may take this fraction of the payload, plus a constant.
const DELTA_DIVISOR: usize = 10;
const DELTA_SLACK_BYTES: usize = 256;
/// LZ4 cannot refer further back, so a longer payload is of no use as a frame.
const FRAME_PAYLOAD_BYTES_MAX: u32 = u16::MAX as u32;
/// A frame's payload may be this many times as long as its delta's, which bounds the cost of reading a short value.
const FRAME_FACTOR_MAX: u32 = 4;
/// The approximate memory that the table of frames may take, and the part of an entry that is not its key.
const TABLE_BYTES_MAX: usize = 4 << 20;
const ENTRY_BYTES: usize = 80;

#[derive(Default)]
pub(super) struct Encoder {
    segment: u32,
    /// The newest frame of each key in that segment.
    frames: BTreeMap<Box<[u8]>, Location>,
    /// The checksums of the other keys with deltas against the frame at each offset.
    dependents: BTreeMap<u32, Vec<u32>>,
    table_bytes: usize,
    gate: Gate,
    block: Vec<u8>,
    record: Vec<u8>,
}

impl Encoder {
    /// Chooses the encoding of a put that would be stored uncompressed at `raw`, after `contents`, and returns its
    /// location. The caller must either append the record there with [`Encoder::write`] or seal the segment.
    ///
    /// This never waits for the disk: a frame that is not in memory is not used.
    pub(super) fn plan(
        &mut self,
        contents: Contents<'_>,
        raw: Location,
        revision: Revision,
        payload: &[u8],
    ) -> Location {
        let Some((key, rest)) = split_key(payload) else { return raw };
        if payload.len() > PAYLOAD_BYTES_MAX || !self.gate.admits([rest], rest.len()) {
            return raw;
        }
        if self.segment != raw.segment || self.table_bytes > TABLE_BYTES_MAX {
            (self.segment, self.table_bytes) = (raw.segment, 0);
            self.frames.clear();
            self.dependents.clear();
        }
        let put = Put { raw, revision, payload, rest };
        let delta = self.nearest(key, raw.len).and_then(|(frame, is_new)| {
            let (offset, len) = (u64::from(frame.offset), frame.stored_bytes());
            let dictionary = contents.is_cached(offset, len).then(|| contents.frame(offset, len))?.ok()?;
            let delta = self.compress(put, Some(frame), &dictionary)?;
            if is_new {
                let keys = self.dependents.entry(frame.offset).or_default();
                self.table_bytes += if keys.is_empty() { ENTRY_BYTES } else { size_of::<u32>() };
                keys.push(crc32c(key));
            }
            Some(delta)
        });
        let location = delta.or_else(|| self.compress(put, None, &[])).unwrap_or(raw);
        self.gate.record(payload.len(), payload.len() - location.saved_bytes() as usize);
        if delta.is_none() && raw.len <= FRAME_PAYLOAD_BYTES_MAX && self.frames.insert(key.into(), location).is_none() {
            self.table_bytes += key.len() + ENTRY_BYTES;
        }
        location
    }

    /// Makes the next plan try its payload, even if that looks random.
    pub(super) fn end_backoff(&mut self) {
        self.gate = Gate::default();
    }

    /// Appends the record at `location` to `out`. A compressed one must be the last that was planned.
    #[inline]
    pub(super) fn write(
        &self,
        out: &mut Vec<u8>,
        location: Location,
        revision: Revision,
        tombstone: bool,
        payload: &[&[u8]],
    ) {
        match location.stored {
            0 => _ = record::encode(out, revision, tombstone, payload),
            _ => out.extend_from_slice(&self.record),
        }
    }

    /// Returns the best frame for a payload of `len` bytes, and whether `key` would be a new dependent of it.
    fn nearest(&self, key: &[u8], len: u32) -> Option<(Location, bool)> {
        let before = self.frames.range::<[u8], _>((Unbounded, Included(key))).next_back();
        let after = self.frames.range::<[u8], _>((Excluded(key), Unbounded)).next();
        let usable = after.into_iter().chain(before).filter(|(_, frame)| {
            frame.stored_bytes() <= Compressed::frame_bytes_max(len) && frame.len <= FRAME_FACTOR_MAX * len
        });
        // The last of equals wins, which is the key's own frame if it has one.
        let shared = |other: &[u8]| other.iter().zip(key).take_while(|(a, b)| a == b).count();
        let id = crc32c(key);
        let open = usable.filter_map(|(other, frame)| {
            let keys = self.dependents.get(&frame.offset).map_or(&[][..], Vec::as_slice);
            let is_new = **other != *key && !keys.contains(&id);
            (!is_new || keys.len() + 1 < FRAME_KEYS_MAX).then(|| (shared(other), *frame, is_new))
        });
        open.max_by_key(|(shared, ..)| *shared).map(|(_, frame, is_new)| (frame, is_new))
    }

    /// Builds and verifies a compressed record. Returns `None` if it is too large or does not decode to the payload.
    fn compress(&mut self, put: Put<'_>, frame: Option<Location>, dictionary: &[u8]) -> Option<Location> {
        let Put { raw, revision, payload, rest } = put;
        self.block.resize(self.block.len().max(lz4_flex::block::get_maximum_output_size(rest.len())), 0);
        let len = lz4_flex::block::compress_into_with_dict(rest, &mut self.block, dictionary).ok()?;
        let head = &payload[..payload.len() - rest.len()];
        if !is_worthwhile(payload.len(), BODY_HEADER + head.len() + len)
            || frame.is_some() && len > rest.len() / DELTA_DIVISOR + DELTA_SLACK_BYTES
        {
            return None;
        }
        let (offset, bytes) = frame.map_or((0, 0), |frame| (frame.offset, frame.stored_bytes() as u32));
        let header = [raw.len, crc32c(payload), offset, bytes].map(u32::to_le_bytes);
        self.record.clear();
        record::encode_compressed(&mut self.record, revision, &[header.as_flattened(), head, &self.block[..len]]);
        let Parsed::Compressed(record) = record::parse(&self.record) else { return None };
        (record.decode(dictionary)? == payload).then(|| record.location(raw.segment, raw.offset))
    }
}

#[derive(Copy, Clone)]
struct Put<'a> {
    raw: Location,
    revision: Revision,
    payload: &'a [u8],
    /// The part of the payload after the key.
    rest: &'a [u8],
}
