//! Defines the storage layer's file system interface: a few operations with explicit durability guarantees.
//!
//! File contents are durable only after [`File::sync_data`] succeeds, and directory entries only after
//! [`Vfs::sync_dir`] succeeds. Until then, a power failure may lose, keep or tear changes in any order. [`RealVfs`]
//! uses the real disk, and [`MemoryVfs`] simulates one with crashes and injected faults.

pub mod background;
mod closer;
mod direct;
pub mod memory;
mod overlay;
mod pinned;
pub mod real;
#[cfg(target_os = "linux")]
mod residency;
mod unreadable;
mod writeback;

use std::{io, path::Path, sync::Arc};

pub(crate) use self::pinned::Need;
pub use self::{memory::MemoryVfs, overlay::OverlayVfs, pinned::PinnedVfs, real::RealVfs};

/// A directory tree of files. All paths are absolute or relative to one root chosen by the caller.
pub trait Vfs: Send + Sync + 'static {
    /// Creates a new empty file, open for reading and writing. `AlreadyExists` if the name is taken.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>>;
    /// Opens an existing file for reading and writing. `NotFound` if there is none.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>>;
    /// Renames a file, replacing any file at `to`. Durable after [`Vfs::sync_dir`]. A rename across directories is not
    /// atomic, and requires syncing both.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Unlinks a file. Open handles and their views stay readable.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Removes an empty directory. `NotFound` if there is none.
    fn remove_dir(&self, dir: &Path) -> io::Result<()>;
    /// Returns the sorted names of the entries in `dir`. Fails with `NotFound` if the directory does not exist.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Makes creations, renames and removals in `dir` durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Locks `path` exclusively, creating the file if necessary. Fails with `WouldBlock` if the lock is held.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>>;
    /// Keeps others from taking [`Vfs::lock`] on an existing file, without needing write access. Fails with
    /// `WouldBlock` if that lock is held.
    fn lock_shared(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.open_read_only(path).and_then(|_| self.lock(path))
    }
    /// Returns the space available in `dir`, or `u64::MAX` if the file system does not report it. A write may fail for
    /// lack of space regardless.
    fn free_bytes(&self, dir: &Path) -> io::Result<u64>;
    /// Opens an existing file that will only be read, which also works on a read-only mount.
    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open(path)
    }
    /// Creates a hard link `to` to the file `from`. Durable after [`Vfs::sync_dir`]. Fails if hard links are
    /// unsupported.
    fn hard_link(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Makes paths below `dir` keep their present meaning until the result is dropped, if that is supported.
    fn pin(&self, _dir: &Path) -> io::Result<Option<Box<dyn Lock>>> {
        Ok(None)
    }
    /// Returns why a new process would not find the pinned files, if it would not.
    fn loss(&self) -> Option<Loss> {
        None
    }
}

/// What has happened to the data directory of a running member.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Loss {
    /// The directory is intact, but its path leads to another, as after a mount.
    Covered,
    /// The directory was moved or unmounted, or it or some of its files were deleted.
    Missing,
}

/// Returns the size of a memory page. `rustix::param` would panic on an older kernel if it cannot read `/proc`.
fn page_bytes() -> usize {
    static BYTES: std::sync::OnceLock<usize> = std::sync::OnceLock::new();
    // SAFETY: the call takes only an integer, and every system defines this value.
    *BYTES.get_or_init(|| unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize)
}

/// Returns whether an operation failed because the volume is full or a disk quota is used up.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Reads a small file whole. Returns `None` if it does not exist.
pub fn read_file(vfs: &dyn Vfs, path: &Path) -> io::Result<Option<Vec<u8>>> {
    const BYTES_MAX: u64 = 64 << 10;
    let file = match vfs.open_read_only(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    let mut bytes = vec![0; file.len()?.min(BYTES_MAX) as usize];
    let count = file.read_at(&mut bytes, 0)?;
    bytes.truncate(count);
    Ok(Some(bytes))
}

/// Atomically creates or replaces the file `name` in `dir`. It is durable when this returns.
pub fn replace_file(vfs: &dyn Vfs, dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = dir.join(format!("{name}.tmp"));
    remove_if_present(vfs, &temporary)?;
    let file = vfs.create(&temporary)?;
    file.write_at(&[bytes], 0)?;
    file.sync_data()?;
    vfs.rename(&temporary, &dir.join(name))?;
    vfs.sync_dir(dir)
}

/// Removes a file. A missing file is not an error.
pub fn remove_if_present(vfs: &dyn Vfs, path: &Path) -> io::Result<()> {
    match vfs.remove(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Lists a directory. A missing directory is empty.
pub fn list_if_present(vfs: &dyn Vfs, dir: &Path) -> io::Result<Vec<String>> {
    match vfs.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        names => names,
    }
}

/// Copies the first `len` bytes of `from`, or all of a shorter file, to the new file `to`, and syncs its contents.
pub fn copy_file(vfs: &dyn Vfs, from: &dyn File, len: u64, to: &Path) -> io::Result<()> {
    const CHUNK_BYTES: u64 = 1 << 20;
    let copy = vfs.create(to)?;
    let mut buffer = vec![0; len.min(CHUNK_BYTES) as usize];
    for offset in (0..len).step_by(CHUNK_BYTES as usize) {
        let count = from.read_at(&mut buffer[..(len - offset).min(CHUNK_BYTES) as usize], offset)?;
        copy.write_at(&[&buffer[..count]], offset)?;
        copy.write_out(offset, count as u64);
    }
    copy.sync_data()
}

/// A held lock, which is released on drop.
pub trait Lock: Send + Sync {}

/// An open file. There is no cursor: every read and write takes an offset.
pub trait File: Send + Sync {
    /// Returns the current length in bytes.
    fn len(&self) -> io::Result<u64>;
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Reads up to `buf.len()` bytes at `offset`; fewer only at the end of the file.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Fills `buf` with the bytes at `offset`. Fails with `UnexpectedEof` if the file ends first.
    fn read_exact(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        if self.read_at(buf, offset)? < buf.len() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(()) }
    }
    /// Writes the slices contiguously at `offset`. On failure, a prefix may have been written.
    fn write_at(&self, data: &[&[u8]], offset: u64) -> io::Result<()>;
    /// Writes like [`File::write_at`] and makes the bytes durable in the same operation. `offset` must be at the end of
    /// the file's valid data, because the bytes that follow the write may be zeroed.
    ///
    /// Returns false if the operation is unsupported or the disk is full. Nothing is guaranteed then, and the caller
    /// must write and sync separately. After an error, any part of the data may have been written.
    fn append_synced(&self, _data: &[&[u8]], _offset: u64) -> io::Result<bool> {
        Ok(false)
    }
    /// Hints that the bytes `[offset, offset + len)`, which are in memory, are about to be viewed. Never blocks, and
    /// may do nothing.
    fn prefetch(&self, _offset: u64, _len: usize) {}
    /// Hints that the bytes `[offset, offset + len)`, which may have to be loaded from disk, will be read or viewed
    /// soon. May do nothing.
    fn read_ahead(&self, _offset: u64, _len: u64) {}
    /// Returns whether the bytes `[offset, offset + len)` can probably be viewed without waiting for the disk. Never
    /// blocks. The answer may be wrong, even right after [`File::load`], so callers must limit their retries.
    fn is_cached(&self, _offset: u64, _len: u64) -> bool {
        true
    }

    /// Waits until the bytes `[offset, offset + len)` are in memory. A later view reports any error.
    fn load(&self, _offset: u64, _len: u64) {}

    /// Hints that the file will grow to `len` bytes while it is viewed, so that it is mapped only once. May do nothing.
    fn expect_len(&self, _len: u64) {}
    /// Hints that the file is idle, so that its mapped pages and append buffer can be released. May do nothing.
    fn release_pages(&self) {}
    /// Writes back the bytes `[offset, offset + len)` without making them durable. Background jobs call this as they
    /// go, so that their final sync does not saturate the disk and delay syncs of the write-ahead log. May block or do
    /// nothing.
    fn write_out(&self, _offset: u64, _len: u64) {}
    /// Like [`File::write_out`], but only starts the writes. This is for bytes that already arrive at the pace of the log.
    fn write_behind(&self, _offset: u64, _len: u64) {}
    /// Makes the contents written so far, and the length, durable.
    fn sync_data(&self) -> io::Result<()>;
    /// Truncates the file or extends it with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Preallocates the file so that writes below `len` need no new space, except on a copy-on-write file system. The
    /// added bytes read as zeros.
    fn allocate(&self, len: u64) -> io::Result<()>;
    /// Passes the bytes `[offset, offset + len)` to `f`, without a system call if possible. Fails with `UnexpectedEof`
    /// if the range extends past the end of the file.
    ///
    /// The bytes do not change during the call. Those that the disk cannot read may appear as zeros, so `f` must verify
    /// a checksum, even if an earlier view of the same range was intact.
    fn view(&self, offset: u64, len: usize, f: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        let mut bytes = vec![0; len];
        // Copies the bytes instead of holding a lock, because `f` may access the file.
        self.read_exact(&mut bytes, offset).map(|()| f(&bytes))
    }
}
