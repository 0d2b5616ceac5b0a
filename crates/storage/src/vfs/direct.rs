//! Small appends that are durable when they return, past the page cache.
//!
//! A write and a sync are three trips: into the cache, from there to the disk, and a flush that is asked for once the
//! second has come back. Opened with `O_DIRECT` and `O_DSYNC`, the file takes the data and the flush as one request. What
//! is written that way is whole blocks of the disk, so the bytes that already stand in the first one are kept here.

use std::{fs, io, os::unix::fs::FileExt as _};

/// Offsets, lengths and addresses are multiples of it: the largest block of a disk in use. A file system that wants
/// more refuses, and is then written to as ever.
pub(super) const BLOCK_BYTES: usize = 4096;

/// What is longer goes through the page cache: there the copy counts, not the trips.
const DIRECT_BYTES_MAX: usize = 16 << 10;

/// The second way into a file.
#[derive(Default)]
pub(super) struct Direct {
    way: Way,
    /// Where the block begins that the last write ended in.
    block: u64,
    /// How much of that block is known: what the buffer begins with.
    head: usize,
    /// What is written, from the first aligned byte on. Made with the first write.
    buffer: Vec<u8>,
}

#[derive(Default)]
enum Way {
    #[default]
    Untried,
    Open(fs::File),
    /// The file system has none.
    Closed,
}

impl Direct {
    /// Somebody wrote another way: what the last block holds is to be read again.
    pub(super) fn forget(&mut self) {
        self.head = 0;
    }

    /// Writes `data` at `offset` of `file`, which is `file_len` long, and makes it durable. Bytes up to the next multiple of
    /// [`BLOCK_BYTES`] behind it become zeros. False if that does not go here: then it is to be written in the two steps.
    pub(super) fn append(&mut self, file: &fs::File, file_len: u64, data: &[&[u8]], offset: u64) -> io::Result<bool> {
        let head = offset as usize % BLOCK_BYTES;
        let end = head + data.iter().map(|slice| slice.len()).sum::<usize>();
        let block = offset - head as u64;
        let len = end.next_multiple_of(BLOCK_BYTES);
        if len > DIRECT_BYTES_MAX || block + len as u64 > file_len {
            return Ok(false);
        }
        if matches!(self.way, Way::Untried) {
            self.way = open(file).map_or(Way::Closed, Way::Open);
        }
        let Way::Open(direct) = &self.way else { return Ok(false) };
        // Once, and never where the file system has no such way in.
        self.buffer.resize(DIRECT_BYTES_MAX + BLOCK_BYTES, 0);
        let from = self.buffer.as_ptr().align_offset(BLOCK_BYTES);
        let aligned = &mut self.buffer[from..from + len];
        let is_known = (self.block, self.head) == (block, head);
        self.head = 0;
        if !is_known {
            file.read_exact_at(&mut aligned[..head], block)?;
        }
        let mut at = head;
        for slice in data {
            aligned[at..at + slice.len()].copy_from_slice(slice);
            at += slice.len();
        }
        aligned[end..].fill(0);
        if let Err(error) = direct.write_all_at(aligned, block) {
            match error.raw_os_error() {
                // The file system wants other multiples, or none.
                Some(libc::EINVAL) => (self.way, self.buffer) = (Way::Closed, Vec::new()),
                // A write through the cache tells a full disk before it promised anything.
                Some(libc::ENOSPC) => {}
                _ => return Err(error),
            }
            return Ok(false);
        }
        let last = end - end % BLOCK_BYTES;
        aligned.copy_within(last..end, 0);
        (self.block, self.head) = (block + last as u64, end - last);
        Ok(true)
    }
}

/// Reopens `file` for direct, synchronous writes. This works even if the file has been renamed.
#[cfg(target_os = "linux")]
fn open(file: &fs::File) -> io::Result<fs::File> {
    use std::os::{fd::AsRawFd as _, unix::fs::OpenOptionsExt as _};

    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    fs::OpenOptions::new().write(true).custom_flags(libc::O_DIRECT | libc::O_DSYNC).open(path)
}

/// Always fails: on macOS, `O_DSYNC` does not flush the drive's cache, so every append needs an explicit sync.
#[cfg(not(target_os = "linux"))]
fn open(_: &fs::File) -> io::Result<fs::File> {
    Err(io::ErrorKind::Unsupported.into())
}
