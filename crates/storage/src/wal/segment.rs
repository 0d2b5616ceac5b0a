//! Names, creates and recycles segment files.
//!
//! Two ordering rules ensure that every file with a segment's name has a valid header. A file gets that name only after
//! its header is durable, and a released file's rename is made durable before its header is overwritten.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{
    WalError,
    format::{Encoded, SegmentHeader, header_bytes},
};
use crate::vfs::{File, Vfs};

/// Number of zeros per write. The page cache may keep a single write as one folio (ext4 does since Linux 6.16), and
/// every later write or sync of that folio then walks all of its blocks.
const ZERO_CHUNK_BYTES: u64 = 16 << 10;
/// Number of zeros written back at a time. A concurrent sync of the log waits for at most this much.
const ZERO_PIECE_BYTES: u64 = 64 << 10;

/// A segment that is part of the log or ready to join it.
#[derive(Clone)]
pub(super) struct Segment {
    pub(super) sequence: u64,
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn File>,
    pub(super) len: u64,
    /// Offset of the next batch.
    pub(super) end: u64,
    /// The highest index of any entry in the segment, including overridden entries.
    pub(super) highest_index: u64,
}

/// A file that will become a segment.
pub(super) struct Spare {
    pub(super) path: PathBuf,
    pub(super) file: Arc<dyn File>,
    pub(super) len: u64,
    /// Whether the directory has been synced since the file lost its segment name.
    pub(super) name_synced: bool,
}

/// How to allocate space in a new file.
pub(super) enum Fill<'a> {
    /// Writes zeros, which is slow but makes later syncs fast. The callback runs after each piece and can throttle the
    /// writes.
    Zeros(&'a mut dyn FnMut()),
    /// Preallocates the space, which is fast but makes later syncs write metadata too.
    Reserve,
}

/// Parses the sequence number from a segment's name.
pub(super) fn sequence_of(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".wal")?;
    let sequence = u64::from_str_radix(digits, 16).ok()?;
    (segment_name(sequence) == name).then_some(sequence)
}

/// Matches only the log's own temporary files, because unrelated files may share its directory.
pub(super) fn is_temporary(name: &str) -> bool {
    name.strip_suffix(".tmp").is_some_and(is_number)
}

pub(super) fn is_spare(name: &str) -> bool {
    name.strip_prefix("spare-").is_some_and(is_number)
}

fn is_number(digits: &str) -> bool {
    digits.len() == 16 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Parses the number from the name of a segment or spare.
pub(super) fn number_of(name: &str) -> Option<u64> {
    sequence_of(name).or_else(|| u64::from_str_radix(name.strip_prefix("spare-")?, 16).ok())
}

pub(super) fn is_ours(name: &str) -> bool {
    is_temporary(name) || is_spare(name) || sequence_of(name).is_some()
}

pub(super) fn segment_name(sequence: u64) -> String {
    format!("{sequence:016x}.wal")
}

/// Creates a durable, named segment for `header`, from `spare` or from a new file of `len` bytes.
pub(super) fn make(
    vfs: &dyn Vfs,
    dir: &Path,
    header: &SegmentHeader,
    len: u64,
    spare: Option<Spare>,
    fill: Fill<'_>,
) -> Result<Segment, WalError> {
    let spare = match spare {
        Some(mut spare) => {
            if !spare.name_synced {
                vfs.sync_dir(dir).map_err(WalError::io("sync", dir))?;
                spare.name_synced = true;
            }
            spare
        }
        None => Spare::create(vfs, dir, header.sequence, len, fill)?,
    };
    spare.into_segment(vfs, dir, header, None)
}

fn write_zeros(file: &dyn File, len: u64, rest: &mut dyn FnMut()) -> io::Result<()> {
    let zeros = [0; ZERO_CHUNK_BYTES as usize];
    for piece in (0..len).step_by(ZERO_PIECE_BYTES as usize) {
        let end = len.min(piece + ZERO_PIECE_BYTES);
        for at in (piece..end).step_by(zeros.len()) {
            let n = (end - at).min(ZERO_CHUNK_BYTES) as usize;
            file.write_at(&[&zeros[..n]], at)?;
        }
        file.write_out(piece, end - piece);
        rest();
    }
    Ok(())
}

impl Spare {
    pub(super) fn create(vfs: &dyn Vfs, dir: &Path, number: u64, len: u64, fill: Fill<'_>) -> Result<Self, WalError> {
        let path = dir.join(format!("{number:016x}.tmp"));
        let file = vfs.create(&path).map_err(WalError::io("create", &path))?;
        let filled = match fill {
            Fill::Reserve => file.allocate(len),
            Fill::Zeros(rest) => write_zeros(&*file, len, rest),
        };
        if let Err(error) = filled {
            // Best effort: the next open removes any leftover file.
            let _ = vfs.remove(&path);
            return Err(WalError::io("allocate space for", &path)(error));
        }
        Ok(Self { path, file, len, name_synced: true })
    }

    /// Writes, syncs and removes a file of `len` bytes.
    pub(super) fn probe(vfs: &dyn Vfs, dir: &Path, len: u64) -> io::Result<()> {
        let path = dir.join(format!("{:016x}.tmp", u64::MAX));
        // A full disk may have prevented the last removal.
        let _ = vfs.remove(&path);
        let written =
            vfs.create(&path).and_then(|file| write_zeros(&*file, len, &mut || {}).and_then(|()| file.sync_data()));
        vfs.remove(&path).and(written)
    }

    /// Writes and syncs the header and the first batch, if any. Then renames the file and syncs the directory.
    pub(super) fn into_segment(
        self,
        vfs: &dyn Vfs,
        dir: &Path,
        header: &SegmentHeader,
        first: Option<&Encoded>,
    ) -> Result<Segment, WalError> {
        assert!(self.name_synced, "a spare's rename must be durable before its header is overwritten");
        let path = dir.join(segment_name(header.sequence));
        let end = header_bytes(&header.metadata);
        let result = (|| {
            self.file.write_at(&[&header.encode()], 0).map_err(WalError::io("write", &self.path))?;
            if let Some(first) = first {
                self.file.write_at(&first.slices(), end).map_err(WalError::io("write", &self.path))?;
            }
            self.file.sync_data().map_err(WalError::io("sync", &self.path))?;
            vfs.rename(&self.path, &path).map_err(WalError::io("rename", &self.path))?;
            vfs.sync_dir(dir).map_err(WalError::io("sync", dir))
        })();
        if let Err(error) = result {
            // Best effort, under both possible names: the next open removes any leftover file.
            let _ = vfs.remove(&self.path);
            let _ = vfs.remove(&path);
            return Err(error);
        }
        Ok(Segment {
            sequence: header.sequence,
            path,
            file: self.file,
            len: self.len,
            end: first.map_or(end, Encoded::end),
            highest_index: 0,
        })
    }
}

impl Segment {
    /// Renames the segment to a spare. The rename is durable once the directory is synced.
    pub(super) fn into_spare(self, vfs: &dyn Vfs, dir: &Path) -> Result<Spare, WalError> {
        let path = dir.join(format!("spare-{:016x}", self.sequence));
        vfs.rename(&self.path, &path).map_err(WalError::io("rename", &self.path))?;
        Ok(Spare { path, file: self.file, len: self.len, name_synced: false })
    }
}
