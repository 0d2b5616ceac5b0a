//! Implements small, durable appends that bypass the page cache.
//!
//! A write followed by a sync takes three sequential steps: a copy into the cache, writeback to the disk, and a flush.
//! With `O_DIRECT` and `O_DSYNC`, the data and the flush are a single request. Direct writes must cover whole blocks,
//! so this module caches the existing bytes of the last partial block.

use std::{fs, io, os::unix::fs::FileExt as _};

/// Alignment of offsets, lengths and buffer addresses: the largest disk block size in common use. A file system that
/// requires more rejects the write, and appends fall back to the page cache.
pub(super) const BLOCK_BYTES: usize = 4096;

/// Longer writes use the page cache, because their cost is dominated by copying rather than round trips.
const DIRECT_BYTES_MAX: usize = 128 << 10;

/// A second handle to a file, for direct I/O.
#[derive(Default)]
pub(super) struct Direct {
    handle: Handle,
    /// Offset of the block in which the last write ended.
    block: u64,
    /// Number of bytes of that block that are cached at the start of the buffer.
    head: usize,
    /// The write buffer, used from its first aligned byte. Allocated on the first write.
    buffer: Vec<u8>,
}

#[derive(Default)]
enum Handle {
    #[default]
    Untried,
    Open(fs::File),
    /// The file system does not support direct I/O.
    Closed,
}

impl Direct {
    /// Invalidates the cached partial block after a write through the page cache.
    pub(super) fn forget(&mut self) {
        self.head = 0;
    }

    /// Durably writes `data` at `offset` in `file`, whose length is `file_len`, and zeroes the following bytes up to a
    /// multiple of [`BLOCK_BYTES`]. Returns false if direct I/O is not possible; the caller must then write and sync.
    pub(super) fn append(&mut self, file: &fs::File, file_len: u64, data: &[&[u8]], offset: u64) -> io::Result<bool> {
        let head = offset as usize % BLOCK_BYTES;
        let end = head + data.iter().map(|slice| slice.len()).sum::<usize>();
        let block = offset - head as u64;
        let len = end.next_multiple_of(BLOCK_BYTES);
        if len > DIRECT_BYTES_MAX || block + len as u64 > file_len {
            return Ok(false);
        }
        if matches!(self.handle, Handle::Untried) {
            self.handle = open(file).map_or(Handle::Closed, Handle::Open);
        }
        let Handle::Open(direct) = &self.handle else { return Ok(false) };
        // Allocates only once, and only if direct I/O is available.
        if self.buffer.is_empty() {
            self.buffer = vec![0; DIRECT_BYTES_MAX + BLOCK_BYTES];
        }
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
                // The file system requires a different alignment or does not support direct I/O.
                Some(libc::EINVAL) => (self.handle, self.buffer) = (Handle::Closed, Vec::new()),
                // Fall back to a buffered write, which reports a full disk before it accepts the data.
                Some(libc::ENOSPC | libc::EDQUOT) => {}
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
