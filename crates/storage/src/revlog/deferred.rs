//! Keeps flushed records in memory until a background job writes them to their segment file.
//!
//! Even a write to the page cache can block: on a frozen file system, behind a journal commit, or when the kernel
//! throttles dirty pages. With deferred writes, the log's writer only copies memory.
//!
//! These files are not preallocated, so the free space shows how much more the log can take. Records that find the disk
//! full stay in memory until a later job can write them.
//!
//! Invariant: every flushed byte is in the file or in memory, and bytes reach the file in order.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;

use super::LogError;
use crate::vfs::{File, Vfs, background::PIECE_BYTES, is_disk_full};

/// An append-only file whose creation and writes happen in [`DeferredFile::drain`].
pub(crate) struct DeferredFile {
    vfs: Arc<dyn Vfs>,
    path: PathBuf,
    /// The length that the file may reach.
    length: u64,
    file: OnceLock<Arc<dyn File>>,
    /// The bytes below this offset are in the file. Changed only under the `tail` lock.
    written: AtomicU64,
    /// The bytes below this offset may be written. The owner decides, so that the file is never ahead of its other
    /// data.
    released: AtomicU64,
    /// The end of the appended bytes.
    end: AtomicU64,
    /// The bytes from `written` to `end`, as chunks with their offsets. Never locked during I/O.
    tail: Mutex<VecDeque<(u64, Bytes)>>,
    draining: Mutex<()>,
    /// Whether the last write found the disk full.
    lacks_space: AtomicBool,
}

/// Writes the records that were flushed before it was created. Blocks on disk I/O.
pub struct WriteJob(Vec<(Arc<DeferredFile>, u64)>);

impl WriteJob {
    pub(super) fn new(files: &[Arc<DeferredFile>]) -> WriteJob {
        WriteJob(files.iter().map(|file| (file.clone(), file.end.load(Ordering::Acquire))).collect())
    }

    pub fn run(self) -> Result<(), LogError> {
        self.0.iter().try_for_each(|(file, end)| {
            file.released.fetch_max(*end, Ordering::AcqRel);
            let name = file.path.file_name().unwrap_or_default().to_string_lossy();
            file.drain().map_err(LogError::io(&name, "write"))
        })
    }
}

impl DeferredFile {
    /// `existing` is the file and the end of its data, unless it must be created.
    pub(super) fn new(vfs: Arc<dyn Vfs>, path: PathBuf, length: u64, existing: Option<(Arc<dyn File>, u64)>) -> Self {
        existing.iter().for_each(|(file, _)| file.expect_len(length));
        let (file, end) = existing.map_or((OnceLock::new(), 0), |(file, end)| (file.into(), end));
        Self {
            vfs,
            path,
            length,
            file,
            written: end.into(),
            released: end.into(),
            end: end.into(),
            tail: Mutex::default(),
            draining: ().into(),
            lacks_space: false.into(),
        }
    }

    pub(super) fn unwritten_bytes(&self) -> u64 {
        let written = self.written();
        self.end.load(Ordering::Acquire) - written
    }

    pub(super) fn lacks_space(&self) -> bool {
        self.lacks_space.load(Ordering::Relaxed)
    }

    fn written(&self) -> u64 {
        self.written.load(Ordering::Acquire)
    }

    /// Writes the released bytes. A failure loses nothing, and the call can be repeated.
    fn drain(&self) -> io::Result<()> {
        let _draining = lock(&self.draining);
        let released = self.released.load(Ordering::Acquire);
        let chunks: Vec<Bytes> =
            lock(&self.tail).iter().take_while(|(at, _)| *at < released).map(|(_, chunk)| chunk.clone()).collect();
        if chunks.is_empty() {
            return Ok(());
        }
        let mut done = 0;
        let result = self.write(&chunks, &mut done);
        self.lacks_space.store(result.as_ref().is_err_and(is_disk_full), Ordering::Relaxed);
        let mut tail = lock(&self.tail);
        tail.drain(..done);
        tail.shrink_to(chunks.len().min(KEPT_CHUNKS));
        self.written.fetch_add(chunks[..done].iter().map(|chunk| chunk.len() as u64).sum(), Ordering::AcqRel);
        result
    }

    /// Appends the chunks to the file, and counts those that are `done`.
    fn write(&self, chunks: &[Bytes], done: &mut usize) -> io::Result<()> {
        if self.file.get().is_none() {
            _ = self.file.set(self.vfs.create(&self.path).inspect(|file| file.expect_len(self.length))?);
        }
        let slices: Vec<&[u8]> = chunks.iter().map(AsRef::as_ref).collect();
        let mut at = self.written();
        while let rest @ [_, ..] = &slices[*done..] {
            let (mut count, mut bytes) = (0, 0);
            while count < rest.len() && bytes < WRITE_BYTES {
                (count, bytes) = (count + 1, bytes + rest[count].len());
            }
            self.file()?.write_at(&rest[..count], at)?;
            (*done, at) = (*done + count, at + bytes as u64);
        }
        // Only complete pieces are written back, so that no page is written twice.
        let [start, end] = [self.written(), at].map(|offset| offset - offset % PIECE_BYTES);
        self.file()?.write_behind(start, end - start);
        Ok(())
    }

    fn file(&self) -> io::Result<&dyn File> {
        self.file.get().map(AsRef::as_ref).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Returns the file and how many of the bytes `[offset, offset + len)` it has, if any.
    fn on_disk(&self, offset: u64, len: u64) -> Option<(&dyn File, u64)> {
        let len = self.written().saturating_sub(offset).min(len);
        self.file.get().filter(|_| len > 0).map(|file| (file.as_ref(), len))
    }

    /// Returns the parts of the bytes `[offset, end)` that are in memory, and the offset of the first.
    fn in_memory(&self, offset: u64, end: u64) -> (u64, Vec<Bytes>) {
        let tail = lock(&self.tail);
        let first = tail.partition_point(|(at, chunk)| at + chunk.len() as u64 <= offset);
        let parts = tail
            .range(first..)
            .take_while(|(at, _)| *at < end)
            .map(|(at, chunk)| chunk.slice(offset.saturating_sub(*at) as usize..chunk.len().min((end - at) as usize)));
        (self.written().clamp(offset, end), parts.collect())
    }
}

/// Size at which a write takes no further chunk. The page cache allocates a larger write as one large folio, which
/// costs more than the system calls that it saves.
const WRITE_BYTES: usize = 16 << 10;

/// Capacity of the chunk queue that is retained after a write.
const KEPT_CHUNKS: usize = 256;

/// Creates a segment file at its full length, to detect a full disk before any record depends on the file.
pub(super) fn create(vfs: &dyn Vfs, path: &std::path::Path, length: u64) -> io::Result<Arc<dyn File>> {
    let file = vfs.create(path)?;
    // Best effort: the next open removes a leftover file, and a retried create would report it.
    file.allocate(length).inspect_err(|_| drop(vfs.remove(path)))?;
    Ok(file)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl File for DeferredFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.length)
    }

    /// Treats the end of the appended bytes as the end of the file.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let (from, parts) = self.in_memory(offset, offset + buf.len() as u64);
        let mut done = (from - offset) as usize;
        if done > 0 {
            self.file()?.read_exact(&mut buf[..done], offset)?;
        }
        for part in parts {
            buf[done..done + part.len()].copy_from_slice(&part);
            done += part.len();
        }
        Ok(done)
    }

    fn write_at(&self, data: &[&[u8]], offset: u64) -> io::Result<()> {
        let chunk = Bytes::from(data.concat());
        let mut tail = lock(&self.tail);
        let end = self.end.fetch_add(chunk.len() as u64, Ordering::AcqRel);
        assert_eq!(offset, end, "a deferred file is only appended to");
        tail.push_back((offset, chunk));
        Ok(())
    }

    fn prefetch(&self, offset: u64, len: usize) {
        if let Some((file, len)) = self.on_disk(offset, len as u64) {
            file.prefetch(offset, len as usize);
        }
    }

    fn read_ahead(&self, offset: u64, len: u64) {
        if let Some((file, len)) = self.on_disk(offset, len) {
            file.read_ahead(offset, len);
        }
    }

    fn is_cached(&self, offset: u64, len: u64) -> bool {
        self.on_disk(offset, len).is_none_or(|(file, len)| file.is_cached(offset, len))
    }

    fn load(&self, offset: u64, len: u64) {
        if let Some((file, len)) = self.on_disk(offset, len) {
            file.load(offset, len);
        }
    }

    fn release_pages(&self) {
        if let Some(file) = self.file.get() {
            file.release_pages();
        }
    }

    fn write_out(&self, offset: u64, len: u64) {
        if let Some((file, len)) = self.on_disk(offset, len) {
            file.write_out(offset, len);
        }
    }

    /// Covers only the bytes that a [`WriteJob`] has written.
    fn sync_data(&self) -> io::Result<()> {
        self.file()?.sync_data()
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn allocate(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn view(&self, offset: u64, len: usize, f: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        let end = offset + len as u64;
        if end <= self.written() {
            return self.file()?.view(offset, len, f);
        }
        match &self.in_memory(offset, end).1[..] {
            [whole] if whole.len() == len => f(whole),
            _ => {
                let mut bytes = vec![0; len];
                self.read_exact(&mut bytes, offset)?;
                f(&bytes);
            }
        }
        Ok(())
    }
}
