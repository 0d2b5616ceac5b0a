//! Decodes compressed records.
//!
//! A *delta* is compressed with the payload of an earlier record, its *frame*, as the dictionary. A frame is either
//! uncompressed or compressed alone, and is in the same segment. A read therefore needs at most two records, and
//! segments can be removed independently.
//!
//! The body is `payload length u32 | CRC-32C of the payload u32 | frame offset u32, 0 = none | frame size u32 | the
//! payload up to the end of its key | LZ4 block with the rest`, little-endian. The key is left uncompressed so that a
//! salvage can name the keys that a corrupt frame affects.

use std::io;

use cetera_bugs::{Bug, is_injected};

use super::record::{self, Location, Parsed, RECORD_HEADER, Record};
use crate::{crc::crc32c, revision::Revision, vfs::File};

pub(super) const BODY_HEADER: usize = 16;
/// Longer payloads are never compressed, which bounds the memory and time that decoding a record takes.
pub(super) const PAYLOAD_BYTES_MAX: usize = 256 << 10;
/// The protobuf tag of a `KeyValue`'s first field.
const KEY_TAG: u8 = 1 << 3 | 2;

/// A compressed record whose stored bytes are intact.
#[derive(Copy, Clone)]
pub(crate) struct Compressed<'a> {
    pub(super) revision: Revision,
    len: u32,
    crc: u32,
    frame: u32,
    frame_bytes: u32,
    data: &'a [u8],
}

/// The reason that a record cannot be read.
pub(super) enum Fault {
    /// The record at this offset, which may be a frame, is corrupt.
    Corrupt(u64),
    Io(io::Error),
}

/// The contents of a segment, of which those from `start` onward are in `buffer`.
#[derive(Copy, Clone, Default)]
pub(super) struct Contents<'a> {
    pub(super) file: Option<&'a dyn File>,
    pub(super) start: u64,
    pub(super) buffer: &'a [u8],
}

impl<'a> Compressed<'a> {
    pub(super) fn parse(revision: Revision, body: &'a [u8]) -> Option<Self> {
        let (header, data) = body.split_first_chunk::<BODY_HEADER>()?;
        let [len, crc, frame, frame_bytes] = std::array::from_fn(|at| u32::from_le_bytes(header.as_chunks().0[at]));
        let is_valid = (body.len() + 1..=PAYLOAD_BYTES_MAX).contains(&(len as usize))
            && u64::from(frame_bytes) <= Self::frame_bytes_max(len);
        is_valid.then_some(Self { revision, len, crc, frame, frame_bytes, data })
    }

    /// Returns the largest stored size that the frame of a payload of `len` bytes may have. The index can thus tell
    /// which bytes a read needs without storing that size.
    #[inline]
    pub(super) fn frame_bytes_max(len: u32) -> u64 {
        RECORD_HEADER as u64 + u64::from(len) * 9 / 8
    }

    pub(super) fn location(&self, segment: u32, offset: u32) -> Location {
        Location { segment, offset, len: self.len, stored: (BODY_HEADER + self.data.len()) as u32, frame: self.frame }
    }

    pub(super) fn key(&self) -> &'a [u8] {
        split_key(self.data).map_or(&[], |(key, _)| key)
    }

    /// Returns the payload, if it has the stated length and checksum. `frame` is the frame's payload, or empty.
    pub(super) fn decode(&self, frame: &[u8]) -> Option<Vec<u8>> {
        let (_, block) = split_key(self.data)?;
        let mut payload = vec![0; self.len as usize];
        let (head, rest) = payload.split_at_mut(self.data.len() - block.len());
        head.copy_from_slice(&self.data[..head.len()]);
        let len = lz4_flex::block::decompress_into_with_dict(block, rest, frame).ok()?;
        (len == rest.len() && crc32c(&payload) == self.crc).then_some(payload)
    }
}

impl<'a> Contents<'a> {
    #[inline]
    pub(super) fn of(file: &'a dyn File) -> Self {
        Self { file: Some(file), start: u64::MAX, buffer: &[] }
    }

    pub(super) fn is_cached(self, offset: u64, len: u64) -> bool {
        offset >= self.start || self.file.is_some_and(|file| file.is_cached(offset, len))
    }

    /// Verifies the record at `location` and passes it to `f`.
    #[inline]
    pub(super) fn read<R>(self, location: Location, f: impl FnOnce(Record<'_>) -> R) -> Result<R, Fault> {
        self.parse(location.offset.into(), location.stored_bytes(), |parsed| match parsed {
            Parsed::Record(record) if record.payload.len() == location.len as usize => Some(Ok(f(record))),
            Parsed::Compressed(record) if record.location(location.segment, location.offset) == location => {
                Some(self.decode(record, location.offset.into(), f))
            }
            _ => None,
        })?
    }

    /// Decodes `record`, which is at `offset`, and passes it to `f`.
    pub(super) fn decode<R>(
        self,
        record: Compressed<'_>,
        offset: u64,
        f: impl FnOnce(Record<'_>) -> R,
    ) -> Result<R, Fault> {
        let frame = match (u64::from(record.frame), u64::from(record.frame_bytes)) {
            (0, _) => Vec::new(),
            _ if is_injected(Bug::DeltaReadWithoutFrame) => Vec::new(),
            (start, len) if start + len <= offset => self.frame(start, len)?,
            _ => return Err(Fault::Corrupt(offset)),
        };
        let payload = record.decode(&frame).ok_or(Fault::Corrupt(offset))?;
        Ok(f(Record { revision: record.revision, tombstone: false, payload: &payload }))
    }

    /// Returns the payload of the frame that takes `len` bytes at `offset`.
    pub(super) fn frame(self, offset: u64, len: u64) -> Result<Vec<u8>, Fault> {
        self.parse(offset, len, |parsed| match parsed {
            Parsed::Record(record) => Some(record.payload.to_vec()),
            Parsed::Compressed(record) if record.frame == 0 => record.decode(&[]),
            _ => None,
        })
    }

    /// Passes the record in `len` bytes at `offset` to `f`, which returns `None` if it is corrupt.
    #[inline]
    fn parse<R>(self, offset: u64, len: u64, f: impl FnOnce(Parsed<'_>) -> Option<R>) -> Result<R, Fault> {
        let (mut f, mut result) = (Some(f), None);
        let mut take = |bytes: &[u8]| result = f.take().and_then(|f| f(record::parse(bytes)));
        match (offset.checked_sub(self.start), self.file) {
            (Some(at), _) => take(self.buffer.get(at as usize..(at + len) as usize).unwrap_or_default()),
            (None, Some(file)) => file.view(offset, len as usize, &mut take).map_err(Fault::Io)?,
            (None, None) => {}
        }
        result.ok_or(Fault::Corrupt(offset))
    }
}

/// Returns the key of an encoded `KeyValue` and the bytes that follow it, if the key is shorter than 16 KiB.
pub(super) fn split_key(payload: &[u8]) -> Option<(&[u8], &[u8])> {
    match payload {
        [KEY_TAG, len @ ..0x80, rest @ ..] => rest.split_at_checked(usize::from(*len)),
        [KEY_TAG, low, high @ ..0x80, rest @ ..] => {
            rest.split_at_checked(usize::from(low & 0x7f) | usize::from(*high) << 7)
        }
        _ => None,
    }
}
