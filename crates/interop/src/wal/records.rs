//! Decodes the frames of etcd's log files and verifies their chained checksums.
//!
//! A frame is a little-endian length, a `walpb.Record` and padding to a multiple of 8 bytes. A zero length ends a file.
//!
//! As in etcd, a bad frame is a torn write only if it is in the last file, and it either extends beyond that file or
//! covers a sector of zeros. Every other flaw is corruption.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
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
            let length = match left {
                0 => 0,
                1..LENGTH_BYTES => return self.end_if_torn(true, "incomplete record"),
                _ => self.peek(LENGTH_BYTES)?.iter().rev().fold(0, |length, byte| length << 8 | u64::from(*byte)),
            };
            if length == 0 {
                if self.is_last_file() {
                    return Ok(None);
                }
                *self = Self::new(self.vfs, self.files, Place { file: place.file + 1, offset: 0, ..place })?;
                continue;
            }
            // If the top bit is set, the top byte holds the length of the padding.
            let (bytes, padding) = (length & (u64::MAX >> 8), if length >> 63 == 1 { length >> 56 & 7 } else { 0 });
            let frame_bytes = LENGTH_BYTES + bytes + padding;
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
            self.buffer = self.buffer.slice(frame_bytes as usize..);
            self.place = Place { offset: place.offset + frame_bytes, crc: record.crc, ..place };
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
        if self.is_torn { Ok(None) } else { Err(self.corrupt(self.place, reason)) }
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
