//! Encodes and decodes revision log records.
//!
//! The layout is `crc32c u32 | body length u32, top bit = compressed | main i64 | sub u32, top bit = tombstone | body`,
//! little-endian. The checksum covers everything that follows it. The body is the payload, unless it is compressed.

use super::compressed::Compressed;
use crate::revision::Revision;
use crate::{crc, flip};

/// Length of a record's header, in bytes.
pub const RECORD_HEADER: usize = 20;
/// Maximum length of a payload, in bytes.
pub(crate) const MAX_PAYLOAD: usize = 1 << 30;

const TOMBSTONE: u32 = 1 << 31;
const COMPRESSED: u32 = 1 << 31;

/// The position of a record. The key index stores one for every revision.
#[derive(Copy, Clone, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Location {
    pub segment: u32,
    /// Byte offset of the record in its segment.
    pub offset: u32,
    /// Length of the payload, in bytes.
    pub len: u32,
    /// Length of the compressed body, which is less than `len`, or 0 if the record is not compressed.
    pub stored: u32,
    /// For a delta, the offset of its frame in the same segment. Otherwise 0.
    pub frame: u32,
}

impl Location {
    /// Returns the location of an uncompressed record.
    #[inline]
    pub const fn raw(segment: u32, offset: u32, len: u32) -> Self {
        Self { segment, offset, len, stored: 0, frame: 0 }
    }

    /// Returns three numbers that represent the location. They fit in 32 bits unless the record is compressed.
    #[inline(always)]
    pub fn to_words(self) -> [u64; 3] {
        let join = |low: u32, high: u32| u64::from(low) | u64::from(high) << 32;
        [self.segment.into(), join(self.offset, self.frame), join(self.len, self.stored)]
    }

    /// Reverses [`Location::to_words`].
    #[inline(always)]
    pub fn from_words([segment, offsets, lengths]: [u64; 3]) -> Self {
        let (stored, frame) = ((lengths >> 32) as u32, (offsets >> 32) as u32);
        Self { segment: segment as u32, offset: offsets as u32, len: lengths as u32, stored, frame }
    }

    /// Returns the uncompressed size of the record, including its header.
    pub fn record_bytes(&self) -> u64 {
        RECORD_HEADER as u64 + u64::from(self.len)
    }

    /// Returns the size of the record in its file, including its header.
    #[inline]
    pub fn stored_bytes(&self) -> u64 {
        RECORD_HEADER as u64 + u64::from(if self.stored == 0 { self.len } else { self.stored })
    }

    pub(crate) fn saved_bytes(&self) -> u64 {
        self.record_bytes().saturating_sub(self.stored_bytes())
    }

    #[inline]
    pub(crate) fn end(&self) -> u64 {
        u64::from(self.offset) + self.stored_bytes()
    }

    /// For a delta, returns the offset and length of a range that contains its frame.
    #[inline]
    pub(crate) fn frame_range(&self) -> Option<(u64, u64)> {
        let len = || Compressed::frame_bytes_max(self.len).min(self.offset.saturating_sub(self.frame).into());
        (self.frame != 0).then(|| (self.frame.into(), len()))
    }
}

/// A borrowed record.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Record<'a> {
    pub revision: Revision,
    /// Whether the change deleted the key. If so, the payload contains only the key.
    pub tombstone: bool,
    /// The `mvccpb.KeyValue` in wire format.
    pub payload: &'a [u8],
}

/// The result of parsing a record from the start of a slice.
pub(crate) enum Parsed<'a> {
    Record(Record<'a>),
    Compressed(Compressed<'a>),
    /// The slice is too short; the record needs this many bytes.
    Partial(usize),
    Bad,
}

/// Appends a record to `out` and returns its size.
pub(crate) fn encode(out: &mut Vec<u8>, revision: Revision, tombstone: bool, payload: &[&[u8]]) -> usize {
    encode_body(out, revision, tombstone, 0, payload)
}

/// Appends a record with a compressed body to `out`.
pub(crate) fn encode_compressed(out: &mut Vec<u8>, revision: Revision, body: &[&[u8]]) {
    encode_body(out, revision, false, COMPRESSED, body);
}

#[inline]
fn encode_body(out: &mut Vec<u8>, revision: Revision, tombstone: bool, flags: u32, payload: &[&[u8]]) -> usize {
    let start = out.len();
    let len: usize = payload.iter().map(|part| part.len()).sum();
    assert!(len <= MAX_PAYLOAD, "record payload is too long: {len} bytes");
    assert!((0..i64::from(TOMBSTONE)).contains(&revision.sub), "sub revision {} out of range", revision.sub);
    let sub = revision.sub as u32 | if tombstone { TOMBSTONE } else { 0 };
    let mut header = [0; RECORD_HEADER];
    header[4..8].copy_from_slice(&(len as u32 | flags).to_le_bytes());
    header[8..16].copy_from_slice(&revision.main.to_le_bytes());
    header[16..20].copy_from_slice(&sub.to_le_bytes());
    out.reserve(RECORD_HEADER + len);
    out.extend_from_slice(&header);
    for part in payload {
        out.extend_from_slice(part);
    }
    let crc = crc::crc32c(&out[start + 4..]);
    out[start..start + 4].copy_from_slice(&crc.to_le_bytes());
    RECORD_HEADER + len
}

/// Returns the body length and revision from a header without verifying them. Requires [`RECORD_HEADER`] bytes.
#[inline]
pub(crate) fn peek(header: &[u8]) -> (usize, Revision) {
    let sub = u32_at(header, 16) & !TOMBSTONE;
    let main = i64::from(u32_at(header, 8)) | i64::from(u32_at(header, 12)) << 32;
    ((u32_at(header, 4) & !COMPRESSED) as usize, Revision::new(main, i64::from(sub)))
}

/// Parses and verifies the record at the start of `bytes`.
#[inline]
pub(crate) fn parse(bytes: &[u8]) -> Parsed<'_> {
    if bytes.len() < RECORD_HEADER {
        return Parsed::Partial(RECORD_HEADER);
    }
    let (len, revision) = peek(bytes);
    if len > MAX_PAYLOAD {
        return Parsed::Bad;
    }
    let size = RECORD_HEADER + len;
    if bytes.len() < size {
        return Parsed::Partial(size);
    }
    if crc::crc32c(&bytes[4..size]) != u32_at(bytes, 0) {
        return Parsed::Bad;
    }
    let tombstone = u32_at(bytes, 16) & TOMBSTONE != 0;
    let body = &bytes[RECORD_HEADER..size];
    if is_compressed(bytes) {
        return Compressed::parse(revision, body).filter(|_| !tombstone).map_or(Parsed::Bad, Parsed::Compressed);
    }
    Parsed::Record(Record { revision, tombstone, payload: body })
}

/// Returns the corrupt record that starts `bytes` with one flipped bit corrected, if that makes it intact.
pub(super) fn corrected(bytes: &[u8]) -> Option<Vec<u8>> {
    let end = RECORD_HEADER + peek(bytes.get(..RECORD_HEADER)?).0;
    let mut bytes = bytes[..bytes.len().min(flip::BYTES_MAX)].to_vec();
    let suspect = bytes.get(4..end).and_then(|covered| flip::suspect(end, crc::crc32c(covered) ^ u32_at(&bytes, 0)));
    flip::correct(&mut bytes, 8, suspect, is_intact).map(|_| bytes)
}

#[inline]
pub(super) fn is_compressed(header: &[u8]) -> bool {
    u32_at(header, 4) & COMPRESSED != 0
}

pub(super) fn is_intact(bytes: &[u8]) -> bool {
    matches!(parse(bytes), Parsed::Record(_) | Parsed::Compressed(_))
}

#[inline]
fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("the slice is four bytes long"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flipped_bit_is_detected() {
        let mut bytes = Vec::new();
        let revision = Revision::new(0x0102_0304_0506_0708, 9);
        let size = encode(&mut bytes, revision, true, &[b"ab", b"", b"cde"]);
        assert_eq!(size, bytes.len());
        let Parsed::Record(record) = parse(&bytes) else { panic!("no record") };
        assert_eq!(record, Record { revision, tombstone: true, payload: b"abcde" });
        for bit in 0..bytes.len() * 8 {
            let mut copy = bytes.clone();
            copy[bit / 8] ^= 1 << (bit % 8);
            assert!(!matches!(parse(&copy), Parsed::Record(_)), "bit {bit}");
        }
        assert!(matches!(parse(&bytes[..19]), Parsed::Partial(20)));
        assert!(matches!(parse(&bytes[..24]), Parsed::Partial(25)));
    }
}
