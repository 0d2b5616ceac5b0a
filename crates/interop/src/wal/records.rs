//! Decodes the frames of etcd's log files and verifies their chained checksums.
//!
//! A frame is a little-endian length, a `walpb.Record` and padding to a multiple of 8 bytes. A zero length ends a file.
//!
//! As in etcd, a bad frame is a torn write only if it is in the last file, and it either extends beyond that file or
//! covers a sector of zeros. Every other flaw is corruption. Unlike etcd, the reader also looks past the apparent end
//! of the log, because a flipped bit or a lost sector in acknowledged data can look the same.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::{Buf as _, Bytes, BytesMut};
use cetera_storage::crc::crc32c_append;
use cetera_storage::vfs::{File, Vfs};
use prost::Message as _;

use super::Error;

pub(super) const METADATA: i64 = 1;
pub(super) const ENTRY: i64 = 2;
pub(super) const STATE: i64 = 3;
/// Starts a file with the checksum of all earlier files.
pub(super) const CRC: i64 = 4;
pub(super) const SNAPSHOT: i64 = 5;

const LENGTH_BYTES: u64 = 8;
const SECTOR_BYTES: u64 = 512;
/// The first byte of an encoded [`Record`].
const KIND_TAG: u8 = 8;
/// The step by which a search crosses the zeros of a preallocated file.
const SKIP_BYTES: usize = 4 << 10;
/// Size of one read. It holds hundreds of typical records.
const READ_BYTES: u64 = 256 << 10;
/// Maximum size of a frame. etcd recommends at most 10 MiB per request, and starts a new file after 64 MB.
const FRAME_BYTES_MAX: u64 = 128 << 20;

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Record {
    #[prost(int64, tag = "1")]
    pub(super) kind: i64,
    /// The CRC-32C of the data of all records up to and including this one.
    #[prost(uint32, tag = "2")]
    pub(super) crc: u32,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) data: Bytes,
}

/// A position from which reading can resume.
#[derive(Clone, Copy, Default)]
pub(super) struct Place {
    pub(super) file: usize,
    offset: u64,
    /// The checksum of all earlier records.
    crc: u32,
}

pub(super) struct Records<'a> {
    vfs: &'a dyn Vfs,
    files: &'a [PathBuf],
    file: Arc<dyn File>,
    len: u64,
    place: Place,
    /// The bytes at `place` that have already been read.
    buffer: Bytes,
    is_torn: bool,
}

impl<'a> Records<'a> {
    pub(super) fn new(vfs: &'a dyn Vfs, files: &'a [PathBuf], place: Place) -> Result<Self, Error> {
        let failed = |error| Error::Io { path: files[place.file].clone(), error };
        let file = vfs.open_read_only(&files[place.file]).map_err(failed)?;
        let len = file.len().map_err(failed)?;
        Ok(Self { vfs, files, file, len, place, buffer: Bytes::new(), is_torn: false })
    }

    /// Returns the next record other than a checksum record, or `None` at the end of the log.
    pub(super) fn next(&mut self) -> Result<Option<(Place, Record)>, Error> {
        loop {
            let place = self.place;
            let left = self.len.saturating_sub(place.offset);
            let (bytes, frame_bytes) = match left {
                0 => (0, LENGTH_BYTES),
                1..LENGTH_BYTES => return self.end_if_torn(true, "incomplete record"),
                _ => self.frame_size()?,
            };
            if frame_bytes == LENGTH_BYTES {
                if self.is_last_file() {
                    return self.end();
                }
                *self = Self::new(self.vfs, self.files, Place { file: place.file + 1, offset: 0, ..place })?;
                continue;
            }
            if frame_bytes > left {
                return self.end_if_torn(true, "incomplete record");
            }
            if frame_bytes > FRAME_BYTES_MAX {
                return Err(self.corrupt(place, "the record is larger than 128 MiB"));
            }
            let body = self.peek(frame_bytes)?.split_off(LENGTH_BYTES as usize);
            let has_hole = || has_zero_sector(&body, place.offset + LENGTH_BYTES);
            let Ok(record) = Record::decode(body.slice(..bytes as usize)) else {
                return self.end_if_torn(has_hole(), "invalid record");
            };
            if record.kind == CRC && place.crc != 0 && place.crc != record.crc {
                return Err(self.corrupt(place, "the file does not continue the previous one"));
            }
            if record.kind != CRC && crc32c_append(place.crc, &record.data) != record.crc {
                return self.end_if_torn(has_hole(), "checksum mismatch");
            }
            self.skip(frame_bytes);
            self.place.crc = record.crc;
            if record.kind != CRC {
                return Ok(Some((place, record)));
            }
        }
    }

    /// Returns the file and offset of the torn record that ended the log.
    pub(super) fn torn(&self) -> Option<(PathBuf, u64)> {
        self.is_torn.then(|| (self.files[self.place.file].clone(), self.place.offset))
    }

    pub(super) fn corrupt(&self, place: Place, reason: &'static str) -> Error {
        Error::Corrupt { file: self.files[place.file].clone(), offset: place.offset, reason }
    }

    fn is_last_file(&self) -> bool {
        self.place.file + 1 == self.files.len()
    }

    fn end_if_torn<T>(&mut self, looks_torn: bool, reason: &'static str) -> Result<Option<T>, Error> {
        self.is_torn = looks_torn && self.is_last_file();
        if self.is_torn { self.end() } else { Err(self.corrupt(self.place, reason)) }
    }

    /// Ends the log at the current place, unless later records prove that etcd had synced it.
    fn end<T>(&self) -> Result<Option<T>, Error> {
        let reader = || Records { file: Arc::clone(&self.file), buffer: Bytes::new(), ..*self };
        // A running etcd may have written here since the buffer was read.
        if reader().has_later_sync()? && reader().peek(self.buffer.len() as u64)? == self.buffer {
            return Err(self.corrupt(self.place, "a damaged record is followed by records that were synced"));
        }
        Ok(None)
    }

    /// Searches the rest of the file for an entry, a hard state and then any record, all intact. etcd writes entries
    /// and the hard state together, and syncs them before it writes anything else, so a torn write cannot contain that.
    fn has_later_sync(mut self) -> Result<bool, Error> {
        let (mut has_entry, mut is_synced) = (false, false);
        while self.place.offset + LENGTH_BYTES <= self.len {
            let (bytes, frame_bytes) = self.frame_size()?;
            if frame_bytes == LENGTH_BYTES {
                let is_preallocated = self.buffer.starts_with(&[0; SKIP_BYTES]);
                self.skip(if is_preallocated { SKIP_BYTES as u64 } else { LENGTH_BYTES });
                continue;
            }
            let fits = frame_bytes <= FRAME_BYTES_MAX.min(self.len - self.place.offset);
            // Frames are aligned, and a record starts with the tag of its first field.
            let is_frame = fits && frame_bytes.is_multiple_of(LENGTH_BYTES) && {
                self.peek(2 * LENGTH_BYTES)?[LENGTH_BYTES as usize] == KIND_TAG
            };
            let body = if is_frame { Some(self.peek(frame_bytes)?.split_off(LENGTH_BYTES as usize)) } else { None };
            let Some(record) = body.and_then(|body| Record::decode(body.slice(..bytes as usize)).ok()) else {
                self.skip(LENGTH_BYTES);
                continue;
            };
            // The first record after a gap cannot be verified, but it supplies the checksum for the next one.
            if crc32c_append(self.place.crc, &record.data) == record.crc {
                if is_synced {
                    return Ok(true);
                }
                is_synced = has_entry && record.kind == STATE;
                has_entry |= record.kind == ENTRY;
            }
            self.place.crc = record.crc;
            self.skip(frame_bytes);
        }
        Ok(false)
    }

    /// Returns the size of the next record, and the size of its frame.
    fn frame_size(&mut self) -> Result<(u64, u64), Error> {
        let length = self.peek(LENGTH_BYTES)?.get_u64_le();
        // If the top bit is set, the top byte holds the length of the padding.
        let (bytes, padding) = (length & (u64::MAX >> 8), if length >> 63 == 1 { length >> 56 & 7 } else { 0 });
        Ok((bytes, LENGTH_BYTES + bytes + padding))
    }

    /// Moves past bytes that have been peeked.
    fn skip(&mut self, bytes: u64) {
        self.buffer.advance(bytes as usize);
        self.place.offset += bytes;
    }

    /// Returns the next `bytes` bytes, which must be within the file.
    fn peek(&mut self, bytes: u64) -> Result<Bytes, Error> {
        if (self.buffer.len() as u64) < bytes {
            let mut buffer = BytesMut::zeroed(READ_BYTES.min(self.len - self.place.offset).max(bytes) as usize);
            let read = self.file.read_at(&mut buffer, self.place.offset);
            let count = read.map_err(|error| Error::Io { path: self.files[self.place.file].clone(), error })?;
            if count < buffer.len() {
                return Err(self.corrupt(self.place, "the file changed while it was read"));
            }
            self.buffer = buffer.freeze();
        }
        Ok(self.buffer.slice(..bytes as usize))
    }
}

/// Returns whether the part of `bytes` in some sector is all zeros. `offset` is their position in the file.
fn has_zero_sector(bytes: &[u8], offset: u64) -> bool {
    let (head, rest) = bytes.split_at(bytes.len().min((SECTOR_BYTES - offset % SECTOR_BYTES) as usize));
    let mut sectors = [head].into_iter().chain(rest.chunks(SECTOR_BYTES as usize));
    sectors.any(|sector| !sector.is_empty() && sector.iter().all(|byte| *byte == 0))
}
