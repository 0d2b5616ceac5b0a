//! Encodes and decodes segment headers and batches without any I/O. `wal.rs` documents the layout.

use bytes::Bytes;
use cetera_bugs::{Bug, is_injected};

use super::{WalEntry, stream};
use crate::{compression::Block, crc, flip};

/// Alignment of batches, in bytes.
pub(super) const ALIGN: u64 = 8;
pub(super) const BATCH_HEADER_BYTES: u64 = 64;
/// Marks the first batch that `open` or `create` writes.
pub(super) const FLAG_OPEN: u32 = 1;
/// Marks the first batch of a segment.
pub(super) const FLAG_FIRST: u32 = 2;
/// Marks a restart, which invalidates everything before this batch. The payload starts with the restart index.
pub(super) const FLAG_RESTART: u32 = 4;
/// Marks a batch whose entry data is compressed, and follows the last entry header.
const FLAG_COMPRESSED: u32 = 8;

const FORMAT: u32 = 1;
pub(crate) const SEGMENT_MAGIC: &[u8; 8] = b"cetera-w";
const SEGMENT_FIXED_BYTES: usize = 40;
/// Alignment of header lengths, so that no batch shares a page with a header.
pub(super) const HEADER_ALIGN: u64 = 4096;
const BATCH_MAGIC: &[u8; 4] = b"cwb1";
const ENTRY_HEADER_BYTES: usize = 20;
const RESTART_BYTES: usize = 8;
/// Entry data shorter than this is copied into the header buffer. Longer data is written without copying.
const COPY_BELOW_BYTES: usize = 4096;

/// A position in the log. Positions sort in log order.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Position {
    pub(super) sequence: u64,
    pub(super) offset: u64,
}

pub(super) struct SegmentHeader {
    pub(super) sequence: u64,
    pub(super) salt: u64,
    pub(super) metadata: Bytes,
}

pub(super) enum HeaderFault {
    Bad,
    Newer(u32),
}

/// Returns the length of a segment header with this metadata, which is also the offset of the first batch.
pub(super) fn header_bytes(metadata: &[u8]) -> u64 {
    ((SEGMENT_FIXED_BYTES + metadata.len()) as u64).next_multiple_of(HEADER_ALIGN)
}

impl SegmentHeader {
    pub(super) fn encode(&self) -> Vec<u8> {
        let len = header_bytes(&self.metadata);
        let mut out = Vec::with_capacity(len as usize);
        out.extend_from_slice(SEGMENT_MAGIC);
        out.extend_from_slice(&FORMAT.to_le_bytes());
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&self.sequence.to_le_bytes());
        out.extend_from_slice(&self.salt.to_le_bytes());
        out.extend_from_slice(&(len as u32).to_le_bytes());
        out.extend_from_slice(&(self.metadata.len() as u32).to_le_bytes());
        out.extend_from_slice(&self.metadata);
        out.resize(len as usize, 0);
        let crc = crc::crc32c(&out[16..]);
        out[12..16].copy_from_slice(&crc.to_le_bytes());
        out
    }

    pub(super) fn decode(segment: &[u8]) -> Result<Self, HeaderFault> {
        if segment.len() < SEGMENT_FIXED_BYTES || &segment[..8] != SEGMENT_MAGIC {
            return Err(HeaderFault::Bad);
        }
        let format = u32_at(segment, 8);
        if format > FORMAT {
            return Err(HeaderFault::Newer(format));
        }
        let len = u32_at(segment, 32) as usize;
        let metadata_len = u32_at(segment, 36) as usize;
        let whole = (SEGMENT_FIXED_BYTES..=segment.len()).contains(&len) && metadata_len <= len - SEGMENT_FIXED_BYTES;
        if !whole || crc::crc32c(&segment[16..len]) != u32_at(segment, 12) {
            return Err(HeaderFault::Bad);
        }
        let metadata = &segment[SEGMENT_FIXED_BYTES..SEGMENT_FIXED_BYTES + metadata_len];
        if header_bytes(metadata) != len as u64 {
            return Err(HeaderFault::Bad);
        }
        Ok(Self {
            sequence: u64_at(segment, 16),
            salt: u64_at(segment, 24),
            metadata: Bytes::copy_from_slice(metadata),
        })
    }
}

/// Corrects one flipped bit in the header that starts `bytes`, and returns its number.
pub(super) fn correct_header(bytes: &mut [u8]) -> Option<usize> {
    let end = u32_at(bytes.get(..SEGMENT_FIXED_BYTES)?, 32) as usize;
    let suspect = bytes.get(16..end).and_then(|covered| flip::suspect(end, crc::crc32c(covered) ^ u32_at(bytes, 12)));
    let is_intact = |bytes: &[u8]| u32_at(bytes, 8) == FORMAT && SegmentHeader::decode(bytes).is_ok();
    flip::correct(bytes, SEGMENT_FIXED_BYTES, suspect, is_intact)
}

/// Corrects one flipped bit in the batch that starts `bytes` and belongs at `at`, and returns its number.
pub(super) fn correct_batch(bytes: &mut [u8], at: Position, salt: u64) -> Option<usize> {
    let suspect = batch_bytes(bytes).and_then(|end| {
        flip::suspect(end as usize, crc::crc32c_append(salted(salt), bytes.get(8..end as usize)?) ^ u32_at(bytes, 4))
    });
    flip::correct(bytes, 24, suspect, |bytes| read_batch_at(bytes, at.offset, at.sequence, salt).is_some())
}

/// The fields of a batch header, except for the lengths and the checksum.
#[derive(Clone, Copy)]
pub(super) struct BatchHeader {
    pub(super) sequence: u64,
    pub(super) offset: u32,
    pub(super) epoch: u32,
    pub(super) previous_crc: u32,
    /// The claim: everything before this position was durable when the batch was written.
    pub(super) synced: Position,
    pub(super) last_index: u64,
    pub(super) flags: u32,
}

/// A batch ready to be written.
pub(super) struct Encoded {
    /// Headers and short data.
    buf: Vec<u8>,
    /// Long data, with the offset in `buf` at which it belongs.
    long: Vec<(usize, Bytes)>,
    crc: u32,
    end: u64,
}

/// Returns the length of a batch's payload.
pub(super) fn payload_bytes(restart: Option<u64>, state: Option<&Bytes>, entries: &[WalEntry]) -> u64 {
    let entries: usize = entries.iter().map(|entry| ENTRY_HEADER_BYTES + entry.data.len()).sum();
    (restart.map_or(0, |_| RESTART_BYTES) + state.map_or(0, Bytes::len) + entries) as u64
}

impl Encoded {
    pub(super) fn new(
        header: BatchHeader,
        salt: u64,
        restart: Option<u64>,
        state: Option<&Bytes>,
        entries: &[WalEntry],
        compressed: Option<Vec<u8>>,
    ) -> Self {
        let payload = match &compressed {
            Some(data) => payload_bytes(restart, state, &[]) + (entries.len() * ENTRY_HEADER_BYTES + data.len()) as u64,
            None => payload_bytes(restart, state, entries),
        };
        let mut buf = Vec::with_capacity(BATCH_HEADER_BYTES as usize + entries.len() * 512);
        buf.extend_from_slice(BATCH_MAGIC);
        buf.extend_from_slice(&[0; 4]);
        buf.extend_from_slice(&header.sequence.to_le_bytes());
        buf.extend_from_slice(&header.offset.to_le_bytes());
        buf.extend_from_slice(&(payload as u32).to_le_bytes());
        buf.extend_from_slice(&header.epoch.to_le_bytes());
        buf.extend_from_slice(&header.previous_crc.to_le_bytes());
        buf.extend_from_slice(&header.synced.sequence.to_le_bytes());
        buf.extend_from_slice(&(header.synced.offset as u32).to_le_bytes());
        buf.extend_from_slice(&(entries.len() as u32).to_le_bytes());
        buf.extend_from_slice(&header.last_index.to_le_bytes());
        buf.extend_from_slice(&state.map_or(0, |state| state.len() as u32 + 1).to_le_bytes());
        let flags =
            header.flags | restart.map_or(0, |_| FLAG_RESTART) | compressed.as_ref().map_or(0, |_| FLAG_COMPRESSED);
        buf.extend_from_slice(&flags.to_le_bytes());
        debug_assert_eq!(buf.len() as u64, BATCH_HEADER_BYTES);
        if let Some(index) = restart {
            buf.extend_from_slice(&index.to_le_bytes());
        }
        buf.extend_from_slice(state.map_or(&[], |state| state));
        let mut long = Vec::new();
        for entry in entries {
            buf.extend_from_slice(&entry.index.to_le_bytes());
            buf.extend_from_slice(&entry.term.to_le_bytes());
            buf.extend_from_slice(&(entry.data.len() as u32).to_le_bytes());
            match compressed {
                Some(_) => {}
                None if entry.data.len() < COPY_BELOW_BYTES => buf.extend_from_slice(&entry.data),
                None => long.push((buf.len(), entry.data.clone())),
            }
        }
        long.extend(compressed.map(|data| (buf.len(), data.into())));
        let padding = payload.next_multiple_of(ALIGN) - payload;
        buf.extend_from_slice(&[0; ALIGN as usize][..padding as usize]);
        let end = u64::from(header.offset) + BATCH_HEADER_BYTES + payload + padding;
        let mut encoded = Self { buf, long, crc: 0, end };
        let slices = encoded.slices();
        let mut crc = crc::crc32c_append(salted(salt), &slices[0][8..]);
        for slice in &slices[1..] {
            crc = crc::crc32c_append(crc, slice);
        }
        encoded.crc = crc;
        encoded.buf[4..8].copy_from_slice(&crc.to_le_bytes());
        encoded
    }

    /// Returns the bytes in file order. The first slice contains at least the batch header.
    pub(super) fn slices(&self) -> Vec<&[u8]> {
        let mut slices = Vec::with_capacity(self.long.len() * 2 + 1);
        let mut from = 0;
        for (at, data) in &self.long {
            slices.push(&self.buf[from..*at]);
            slices.push(data);
            from = *at;
        }
        slices.push(&self.buf[from..]);
        slices
    }

    pub(super) fn crc(&self) -> u32 {
        self.crc
    }

    /// Returns the offset of the end of the batch.
    pub(super) fn end(&self) -> u64 {
        self.end
    }
}

/// A decoded batch with a valid checksum.
pub(super) struct Batch<'a> {
    pub(super) header: BatchHeader,
    pub(super) crc: u32,
    pub(super) end: u64,
    state_len: Option<usize>,
    entries: u32,
    payload: &'a [u8],
}

/// Reads the batch at offset `at` of a segment, if it is intact and has the expected sequence number and offset.
pub(super) fn read_batch(segment: &[u8], at: u64, sequence: u64, salt: u64) -> Option<Batch<'_>> {
    read_batch_at(segment.get(usize::try_from(at).ok()?..)?, at, sequence, salt)
}

/// Returns the length of the batch that starts `bytes`, including header and padding, without verifying its checksum.
pub(super) fn batch_bytes(bytes: &[u8]) -> Option<u64> {
    read_batch_header(bytes)?;
    Some(BATCH_HEADER_BYTES + u64::from(u32_at(bytes, 20)).next_multiple_of(ALIGN))
}

/// Like [`read_batch`], but `bytes` starts at offset `at` of the segment.
pub(super) fn read_batch_at(bytes: &[u8], at: u64, sequence: u64, salt: u64) -> Option<Batch<'_>> {
    let header =
        read_batch_header(bytes).filter(|header| header.sequence == sequence && u64::from(header.offset) == at)?;
    let payload_len = u64::from(u32_at(bytes, 20));
    let end = at + BATCH_HEADER_BYTES + payload_len.next_multiple_of(ALIGN);
    if end - at > bytes.len() as u64 {
        return None;
    }
    let covered = &bytes[8..(end - at) as usize];
    let crc = crc::crc32c_append(salted(salt), covered);
    if crc != u32_at(bytes, 4) && !is_injected(Bug::TornTailKept) {
        return None;
    }
    Some(Batch {
        header,
        crc,
        end,
        state_len: u32_at(bytes, 56).checked_sub(1).map(|len| len as usize),
        entries: u32_at(bytes, 44),
        payload: &bytes[BATCH_HEADER_BYTES as usize..][..payload_len as usize],
    })
}

/// Parses a batch header without verifying its checksum.
pub(super) fn read_batch_header(bytes: &[u8]) -> Option<BatchHeader> {
    if bytes.len() < BATCH_HEADER_BYTES as usize || &bytes[..4] != BATCH_MAGIC {
        return None;
    }
    Some(BatchHeader {
        sequence: u64_at(bytes, 8),
        offset: u32_at(bytes, 16),
        epoch: u32_at(bytes, 24),
        previous_crc: u32_at(bytes, 28),
        synced: Position { sequence: u64_at(bytes, 32), offset: u64::from(u32_at(bytes, 40)) },
        last_index: u64_at(bytes, 48),
        flags: u32_at(bytes, 60),
    })
}

impl Batch<'_> {
    pub(super) fn is_empty(&self) -> bool {
        self.payload.is_empty() && self.state_len.is_none()
    }

    /// Returns the index after which the log restarts, if this is a restart batch.
    pub(super) fn restart(&self) -> Option<u64> {
        let restarts = self.header.flags & FLAG_RESTART != 0 && self.payload.len() >= RESTART_BYTES;
        restarts.then(|| u64_at(self.payload, 0))
    }

    /// If the batch is compressed, returns the offset of its stream's first batch, and its block.
    pub(super) fn block(&self) -> Option<(u64, Block<'_>)> {
        stream::parse(self.compressed_data()?)
    }

    /// Returns the number of bytes that compression saves.
    pub(super) fn saved_bytes(&self) -> u64 {
        let both = self.block().zip(self.compressed_data());
        both.map_or(0, |((_, block), data)| block.decoded_len.saturating_sub(data.len()) as u64)
    }

    fn compressed_data(&self) -> Option<&[u8]> {
        let (_, entries) = self.split().filter(|_| self.header.flags & FLAG_COMPRESSED != 0)?;
        entries.get((self.entries as usize).checked_mul(ENTRY_HEADER_BYTES)?..)
    }

    /// Returns the hard state and the bytes that follow it.
    fn split(&self) -> Option<(&[u8], &[u8])> {
        let restart = if self.header.flags & FLAG_RESTART != 0 { RESTART_BYTES } else { 0 };
        self.payload.get(restart..)?.split_at_checked(self.state_len.unwrap_or(0))
    }

    /// Passes each entry to `entry` and returns the hard state. Returns `None` if the payload's lengths are
    /// inconsistent. Compressed entries take their data from the `decoded` block, or are empty without it.
    pub(super) fn contents(
        &self,
        decoded: Option<&[u8]>,
        mut entry: impl FnMut(u64, u64, &[u8]),
    ) -> Option<Option<Bytes>> {
        let (state, mut rest) = self.split()?;
        let (is_compressed, mut at) = (self.header.flags & FLAG_COMPRESSED != 0, 0);
        for _ in 0..self.entries {
            let fixed = rest.split_off(..ENTRY_HEADER_BYTES)?;
            let len = u32_at(fixed, 16) as usize;
            let data = match decoded {
                _ if !is_compressed => rest.split_off(..len)?,
                Some(decoded) => decoded.get(at..at + len)?,
                None => &[],
            };
            entry(u64_at(fixed, 0), u64_at(fixed, 8), data);
            at += len;
        }
        let is_whole = if is_compressed { self.block()?.1.decoded_len == at } else { rest.is_empty() };
        is_whole.then(|| self.state_len.map(|_| Bytes::copy_from_slice(state)))
    }
}

fn salted(salt: u64) -> u32 {
    crc::crc32c(&salt.to_le_bytes())
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("slice has four bytes"))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("slice has eight bytes"))
}
