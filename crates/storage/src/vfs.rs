//! The file system as the storage layer sees it: few verbs, each with a stated durability.
//!
//! Nothing is durable until [`File::sync_data`] (contents) or [`Vfs::sync_dir`] (names) returned Ok; everything
//! before that may be lost, kept or torn by a power failure, in any order. `RealVfs` is the machine's disk,
//! `MemoryVfs` one that can crash and fail on purpose.

mod direct;
pub mod memory;
mod overlay;
pub mod real;
mod unreadable;

use std::{io, path::Path, sync::Arc};

pub use self::{memory::MemoryVfs, overlay::OverlayVfs, real::RealVfs};

/// A directory tree of files. All paths are absolute or relative to one root chosen by the caller.
pub trait Vfs: Send + Sync + 'static {
    /// Creates a new empty file, open for reading and writing. `AlreadyExists` if the name is taken.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>>;
    /// Opens an existing file for reading and writing. `NotFound` if there is none.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>>;
    /// Moves a file over `to`, replacing what is there. Durable after [`Vfs::sync_dir`] of the directory; between two
    /// directories, of both, and not in one step.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Unlinks a file. Files already open, and their views, stay readable.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Removes an empty directory. `NotFound` if there is none.
    fn remove_dir(&self, dir: &Path) -> io::Result<()>;
    /// Names of the files and directories in `dir`, sorted. `NotFound` if the directory is absent.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    /// Creates `dir` and its parents where they are missing.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Makes creations, renames and removals in `dir` durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Takes the exclusive lock on `path`, creating the file. `WouldBlock` if another holder lives.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>>;
    /// Bytes that may still be written below `dir`.
    fn free_bytes(&self, dir: &Path) -> io::Result<u64>;
    /// Opens an existing file that will only be read, which also works on a read-only mount.
    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open(path)
    }
    /// Creates a hard link `to` to the file `from`. Durable after [`Vfs::sync_dir`]. Fails where hard links are not supported.
    fn hard_link(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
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

/// A held lock; dropping it releases.
pub trait Lock: Send + Sync {}

/// An open file. Reads and writes carry their offset; there is no cursor.
pub trait File: Send + Sync {
    /// Current length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Whether the file has no bytes.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Reads up to `buf.len()` bytes at `offset`; fewer only at the end of the file.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Writes all slices one after the other from `offset`, or fails (a prefix may have been written).
    fn write_at(&self, data: &[&[u8]], offset: u64) -> io::Result<()>;
    /// Writes as [`File::write_at`] does, behind all that counts in the file, and makes these bytes durable in the same
    /// step. What stands behind them may become zeros. False if the file has no such step, or the disk no room for it: then
    /// nothing is promised, and the two steps are to be taken. After an error anything may have been written.
    fn append_synced(&self, _data: &[&[u8]], _offset: u64) -> io::Result<bool> {
        Ok(false)
    }
    /// A hint that the bytes `[offset, offset + len)`, which are in memory, will be viewed at once. Never waits; may do
    /// nothing.
    fn prefetch(&self, _offset: u64, _len: usize) {}
    /// A hint that the bytes `[offset, offset + len)`, which may have to come from the disk, will be read or viewed soon. May
    /// do nothing.
    fn read_ahead(&self, _offset: u64, _len: u64) {}
    /// Has the bytes `[offset, offset + len)` written out now, without making them durable: work in the background calls
    /// it as it goes, so that its final sync does not flood the disk in front of the log's. May wait; may do nothing.
    fn write_out(&self, _offset: u64, _len: u64) {}
    /// Makes the contents written so far, and the length, durable.
    fn sync_data(&self) -> io::Result<()>;
    /// Cuts or extends (with zeros) the file.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Reserves room so that writes below `len` need no new space; the file reads as zeros there.
    fn allocate(&self, len: u64) -> io::Result<()>;
    /// Lends the bytes `[offset, offset + len)` to `f` without copying where it can.
    /// `UnexpectedEof` if they are not all inside the file.
    fn view(&self, offset: u64, len: usize, f: &mut dyn FnMut(&[u8])) -> io::Result<()>;
}
