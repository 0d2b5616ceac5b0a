//! Implements [`Vfs`] on the real file system. Only this module and its helpers call the operating system.
//!
//! Reads of long-lived data use shared memory maps. Each map covers the file's length rounded up to a power of two, so
//! a growing file is mapped only a few times, and finding the map takes two atomic loads. Old maps stay until the file
//! is closed; they cost address space but no memory.
//!
//! The contents of a map can change at any time, so a view is a copy. A page that the disk cannot read appears in it as
//! zeros (see [`super::unreadable`]), so readers must be able to detect that.

use std::{
    fs::{self, DirBuilder, OpenOptions},
    io::{self, IoSlice},
    ops::Range,
    os::unix::fs::{DirBuilderExt as _, FileExt, OpenOptionsExt as _},
    path::Path,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, AtomicI32, AtomicU64, Ordering},
    },
};

use memmap2::{Advice, MmapOptions, MmapRaw, UncheckedAdvice};
use rustix::io::Errno;

use super::closer::{LARGE_FILE_BYTES, close_later};
use super::{File, Lock, Vfs, direct::Direct, unreadable, writeback};

/// Maximum number of slices per `pwritev` call, which is the kernel's limit.
const MAX_IO_SLICES: usize = 1024;

/// Number of zeros written at a time when the file system cannot preallocate.
const ZERO_CHUNK_BYTES: usize = 64 << 10;

/// Base-2 logarithm of the smallest map size, 64 KiB.
const SMALLEST_MAP_LOG2: u32 = 16;

/// Number of map sizes, from 64 KiB to 128 TiB (an entire 47-bit address space).
const MAP_CLASSES: usize = 32;
/// Number of bytes that [`File::load`] reads at a time.
#[cfg(target_os = "linux")]
const LOAD_CHUNK_BYTES: usize = 64 << 10;

/// The files contain all client data, so only their owner has access (etcd `PrivateFileMode`, `PrivateDirMode`).
pub(super) const FILE_MODE: u32 = 0o600;
pub(super) const DIR_MODE: u32 = 0o700;

#[derive(Clone, Copy, Debug, Default)]
pub struct RealVfs;

impl Vfs for RealVfs {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let file = OpenOptions::new().read(true).write(true).create_new(true).mode(FILE_MODE).open(path)?;
        Ok(Arc::new(RealFile::new(file)?))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        Ok(Arc::new(RealFile::new(file)?))
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(RealFile::new(fs::File::open(path)?)?))
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        fs::remove_dir(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            // Cetera never creates non-Unicode names, but list them anyway so that callers can reject them.
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(DIR_MODE).create(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        fs::File::open(dir)?.sync_all()
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(FILE_MODE).open(path)?;
        file.try_lock()?;
        Ok(Box::new(RealLock { file }))
    }

    fn lock_shared(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let file = fs::File::open(path)?;
        file.try_lock_shared()?;
        Ok(Box::new(RealLock { file }))
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        free_bytes_in(rustix::fs::statvfs(dir))
    }
}

pub(super) fn free_bytes_in(stat: rustix::io::Result<rustix::fs::StatVfs>) -> io::Result<u64> {
    match stat {
        Ok(stat) if stat.f_blocks > 0 && stat.f_frsize > 0 => Ok(stat.f_bavail.saturating_mul(stat.f_frsize)),
        Err(error @ (Errno::NOENT | Errno::NOTDIR)) => Err(error.into()),
        // ramfs, tmpfs with `size=0` and many FUSE file systems have no size, and a sandbox may refuse the call.
        _ => Ok(u64::MAX),
    }
}

/// An advisory `flock`. The kernel releases it when the descriptor closes, even if the process crashes.
pub(super) struct RealLock {
    pub(super) file: fs::File,
}

impl Lock for RealLock {}

impl Drop for RealLock {
    fn drop(&mut self) {
        // Closing is not enough while another thread's child process holds a copy of the descriptor.
        let _ = self.file.unlock();
    }
}

impl Drop for RealFile {
    fn drop(&mut self) {
        // Close the second descriptor first, so that it is not the last.
        self.direct = Mutex::default();
        let is_large = *self.len.get_mut() >= LARGE_FILE_BYTES;
        let maps: Vec<_> = self.maps.iter_mut().filter_map(OnceLock::take).collect();
        if let Some(file) = self.file.take().filter(|_| is_large || !maps.is_empty()) {
            close_later(file, maps);
        }
    }
}

pub(super) struct RealFile {
    /// `None` only while it is dropped.
    file: Option<fs::File>,
    /// The cached length. Another handle may have extended the file, so a view beyond this length refreshes it.
    len: AtomicU64,
    /// See [`File::expect_len`].
    expected_len: AtomicU64,
    /// `maps[c]` covers the first `2^(c + SMALLEST_MAP_LOG2)` bytes, whether or not the file is that long yet.
    maps: [OnceLock<MmapRaw>; MAP_CLASSES],
    #[cfg(target_os = "linux")]
    residency: super::residency::Residency,
    direct: Mutex<Direct>,
    /// Whether the file was written through the page cache since `direct` was last used.
    cached: AtomicBool,
    /// The errno of a failed `write_out`, or 0. The kernel reports it only once per handle, so the next sync would miss
    /// it.
    lost: AtomicI32,
}

impl RealFile {
    pub(super) fn new(file: fs::File) -> io::Result<Self> {
        let len = AtomicU64::new(file.metadata()?.len());
        let maps = [const { OnceLock::new() }; MAP_CLASSES];
        Ok(Self {
            file: Some(file),
            len,
            expected_len: AtomicU64::new(0),
            maps,
            #[cfg(target_os = "linux")]
            residency: Default::default(),
            direct: Mutex::default(),
            cached: AtomicBool::new(false),
            lost: AtomicI32::new(0),
        })
    }

    fn file(&self) -> &fs::File {
        self.file.as_ref().expect("the file is open")
    }

    fn note_loss(&self, written: io::Result<()>) {
        if let Err(error) = written {
            self.lost.store(error.raw_os_error().unwrap_or(libc::EIO), Ordering::Release);
        }
    }

    /// Returns the map and the bytes `[offset, offset + len)` in it, if they are within the cached length.
    fn mapped(&self, offset: u64, len: u64) -> Option<(&MmapRaw, Range<usize>)> {
        let file_len = self.len.load(Ordering::Acquire);
        let end = offset.checked_add(len).filter(|end| *end <= file_len)?;
        Some((self.map(file_len).ok()?, offset as usize..end as usize))
    }

    #[inline]
    fn map(&self, file_len: u64) -> io::Result<&MmapRaw> {
        let len = file_len.max(self.expected_len.load(Ordering::Relaxed));
        let log2 = len.next_power_of_two().trailing_zeros().max(SMALLEST_MAP_LOG2);
        let class = (log2 - SMALLEST_MAP_LOG2) as usize;
        let slot = self.maps.get(class).ok_or(io::ErrorKind::FileTooLarge)?;
        slot.get().map_or_else(|| self.create_map(slot, log2), Ok)
    }

    #[cold]
    fn create_map<'a>(&self, slot: &'a OnceLock<MmapRaw>, log2: u32) -> io::Result<&'a MmapRaw> {
        let len = usize::try_from(1u64 << log2).map_err(|_| io::ErrorKind::FileTooLarge)?;
        let mapping = MmapOptions::new().len(len).map_raw_read_only(self.file())?;
        // Records are accessed randomly, so stop the kernel from reading 128 KiB around each one. Sequential readers
        // call `read_ahead`. If the kernel rejects the advice, only performance suffers.
        let _ = mapping.advise(Advice::Random);
        // If two threads race to create the map, the second map is dropped.
        Ok(slot.get_or_init(|| mapping))
    }
}

impl File for RealFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file().metadata()?.len())
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut done = 0;
        while done < buf.len() {
            match self.file().read_at(&mut buf[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(n) => done += n,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    fn write_at(&self, data: &[&[u8]], offset: u64) -> io::Result<()> {
        self.cached.store(true, Ordering::Release);
        let mut slices: Vec<IoSlice<'_>> = data.iter().filter(|s| !s.is_empty()).map(|s| IoSlice::new(s)).collect();
        let mut rest = &mut slices[..];
        let mut at = offset;
        while !rest.is_empty() {
            let batch = rest.len().min(MAX_IO_SLICES);
            match rustix::io::pwritev(self.file(), &rest[..batch], at) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(n) => {
                    at += n as u64;
                    IoSlice::advance_slices(&mut rest, n);
                }
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.len.fetch_max(at, Ordering::Release);
        Ok(())
    }

    fn append_synced(&self, data: &[&[u8]], offset: u64) -> io::Result<bool> {
        let mut direct = self.direct.lock().unwrap_or_else(PoisonError::into_inner);
        if self.cached.swap(false, Ordering::AcqRel) {
            direct.forget();
        }
        direct.append(self.file(), self.len.load(Ordering::Acquire), data, offset)
    }

    fn write_out(&self, offset: u64, len: u64) {
        self.note_loss(writeback::write_out(self.file(), offset..offset + len));
    }

    fn write_behind(&self, offset: u64, len: u64) {
        self.note_loss(writeback::write_behind(self.file(), offset..offset + len));
    }

    fn sync_data(&self) -> io::Result<()> {
        // On macOS, the standard library uses `F_FULLFSYNC`, which flushes the drive's cache. A plain `fsync` does not.
        self.file().sync_data()?;
        match self.lost.load(Ordering::Acquire) {
            0 => Ok(()),
            error => Err(io::Error::from_raw_os_error(error)),
        }
    }

    fn expect_len(&self, len: u64) {
        self.expected_len.store(len, Ordering::Relaxed);
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.cached.store(true, Ordering::Release);
        self.file().set_len(len)?;
        self.len.store(len, Ordering::Release);
        Ok(())
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        if len == 0 {
            return Ok(());
        }
        // rustix emulates `fallocate` on macOS with `ftruncate`, which would shorten a longer file.
        #[cfg(not(target_os = "linux"))]
        let reserved: rustix::io::Result<()> = Err(Errno::NOSYS);
        #[cfg(target_os = "linux")]
        let reserved = rustix::fs::fallocate(self.file(), rustix::fs::FallocateFlags::empty(), 0, len);
        match reserved {
            Ok(()) if self.len()? >= len => {
                self.len.fetch_max(len, Ordering::Release);
                Ok(())
            }
            Err(error @ (Errno::NOSPC | Errno::DQUOT | Errno::FBIG | Errno::IO)) => Err(error.into()),
            // File systems and sandboxes refuse or ignore the call in many ways.
            _ => {
                let zeros = vec![0; ZERO_CHUNK_BYTES];
                let mut at = self.len()?;
                while at < len {
                    let n = (len - at).min(ZERO_CHUNK_BYTES as u64);
                    self.write_at(&[&zeros[..n as usize]], at)?;
                    at += n;
                }
                Ok(())
            }
        }
    }

    #[cfg(target_os = "linux")]
    fn read_ahead(&self, offset: u64, len: u64) {
        // A failed hint affects only performance.
        let _ = rustix::fs::fadvise(self.file(), offset, std::num::NonZeroU64::new(len), rustix::fs::Advice::WillNeed);
    }

    #[cfg(target_os = "linux")]
    fn is_cached(&self, offset: u64, len: u64) -> bool {
        self.mapped(offset, len).is_none_or(|(map, range)| self.residency.contains(map, range))
    }

    #[cfg(target_os = "linux")]
    fn load(&self, offset: u64, len: u64) {
        let Some((map, range)) = self.mapped(offset, len) else { return };
        self.read_ahead(offset, len);
        // Reading instead of touching the map keeps the pages out of this process's resident memory.
        let mut buffer = vec![0; range.len().min(LOAD_CHUNK_BYTES)];
        for at in range.clone().step_by(LOAD_CHUNK_BYTES) {
            let _ = self.read_at(&mut buffer[..(range.end - at).min(LOAD_CHUNK_BYTES)], at as u64);
        }
        // ZFS serves reads from its own cache, and fills the page cache only for a map.
        if !self.residency.contains(map, range.clone()) {
            for at in range.clone().step_by(super::page_bytes()).chain(range.last()) {
                unreadable::view(map, at..at + 1, &mut |_| {});
            }
        }
    }

    fn release_pages(&self) {
        *self.direct.lock().unwrap_or_else(PoisonError::into_inner) = Direct::default();
        for map in self.maps.iter().filter_map(OnceLock::get) {
            // SAFETY: no reference points into the map, and the next access reloads the bytes from the file.
            let _ = unsafe { map.unchecked_advise(UncheckedAdvice::DontNeed) };
        }
    }

    fn prefetch(&self, offset: u64, len: usize) {
        let Some((map, range)) = self.mapped(offset, len as u64) else { return };
        #[cfg(target_arch = "x86_64")]
        for line in range.step_by(64).map(|at| map.as_ptr().wrapping_add(at)) {
            // SAFETY: a prefetch affects only the CPU caches, for any address.
            unsafe { std::arch::x86_64::_mm_prefetch::<{ std::arch::x86_64::_MM_HINT_T0 }>(line.cast()) };
        }
        #[cfg(not(target_arch = "x86_64"))]
        let _ = (map, range);
    }

    fn view(&self, offset: u64, len: usize, f: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        let end = offset.checked_add(len as u64).ok_or(io::ErrorKind::UnexpectedEof)?;
        let mut file_len = self.len.load(Ordering::Acquire);
        if end > file_len {
            file_len = self.len()?;
            if end > file_len {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.len.fetch_max(file_len, Ordering::Release);
        }
        unreadable::view(self.map(file_len)?, offset as usize..end as usize, f);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn view(file: &dyn File, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let mut out = Vec::new();
        file.view(offset, len, &mut |bytes| out.extend_from_slice(bytes))?;
        Ok(out)
    }

    #[test]
    fn files_are_written_viewed_grown_and_truncated() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        let file = RealVfs.create(&path).unwrap();
        assert_eq!(RealVfs.create(&path).err().unwrap().kind(), io::ErrorKind::AlreadyExists);
        assert!(file.is_empty().unwrap());
        assert_eq!(view(&*file, 0, 1).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        file.write_at(&[b"ab", b"", b"cde"], 3).unwrap();
        assert_eq!(view(&*file, 0, 8).unwrap(), b"\0\0\0abcde");
        // Grow the file beyond the first map's size, and read it through both handles.
        let other = RealVfs.open(&path).unwrap();
        let many: Vec<&[u8]> = vec![b"xy"; 100_000];
        file.write_at(&many, 8).unwrap();
        assert_eq!(view(&*file, 200_004, 4).unwrap(), b"xyxy");
        assert_eq!(view(&*other, 200_004, 4).unwrap(), b"xyxy");
        file.sync_data().unwrap();
        file.set_len(4).unwrap();
        assert_eq!(file.len().unwrap(), 4);
        assert_eq!(view(&*file, 0, 5).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        file.allocate(100_000).unwrap();
        assert_eq!(file.len().unwrap(), 100_000);
        assert_eq!(view(&*file, 0, 6).unwrap(), b"\0\0\0a\0\0");
        let mut buf = [7; 10];
        assert_eq!(file.read_at(&mut buf, 99_995).unwrap(), 5);
    }

    /// A hole is not in the page cache until it is read, even on a file system that cannot evict pages.
    #[cfg(target_os = "linux")]
    #[test]
    fn pages_are_cached_once_they_are_written_or_loaded() {
        const HOLE: u64 = 8 << 20;
        let dir = tempfile::tempdir().unwrap();
        let file = RealVfs.create(&dir.path().join("a")).unwrap();
        file.set_len(2 * HOLE).unwrap();
        file.write_at(&[b"cached"], 0).unwrap();
        assert!(file.is_cached(0, 6));
        assert!(!file.is_cached(HOLE, 1) && !file.is_cached(0, HOLE));
        file.load(HOLE - 1, 300 << 10);
        assert!(file.is_cached(HOLE - 1, 300 << 10));
        // A view beyond the end fails without waiting.
        file.load(2 * HOLE, 1);
        assert!(file.is_cached(2 * HOLE, 1));
    }

    #[test]
    fn files_and_directories_are_private_to_their_owner() {
        let dir = tempfile::tempdir().unwrap();
        let below = dir.path().join("member/wal");
        RealVfs.create_dir_all(&below).unwrap();
        RealVfs.create(&below.join("a")).unwrap();
        let lock = RealVfs.lock(&below.join("lock")).unwrap();
        for (path, mode) in
            [("member", 0o700), ("member/wal", 0o700), ("member/wal/a", 0o600), ("member/wal/lock", 0o600)]
        {
            let found = fs::metadata(dir.path().join(path)).unwrap().permissions().mode();
            assert_eq!(found & 0o777, mode, "{path}");
        }
        drop(lock);
    }

    /// Simulates a bad medium, where the kernel cannot supply a page that is being read.
    #[test]
    fn unreadable_mapped_pages_read_as_zeros() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        let file = RealVfs.create(&path).unwrap();
        file.write_at(&[&[7; 300 << 10]], 0).unwrap();
        assert_eq!(view(&*file, 200 << 10, 2).unwrap(), [7, 7]);
        OpenOptions::new().write(true).open(&path).unwrap().set_len(128 << 10).unwrap();
        let around = view(&*file, (128 << 10) - 1, 100 << 10).unwrap();
        assert_eq!(around[0], 7);
        assert!(around[1..].iter().all(|byte| *byte == 0));
    }

    /// A reader verifies a checksum first and uses the bytes afterward.
    #[test]
    fn a_view_does_not_change_when_its_pages_become_unreadable() {
        let dir = tempfile::tempdir().unwrap();
        for len in [100, 100 << 10] {
            let path = dir.path().join(len.to_string());
            let (file, data) = (RealVfs.create(&path).unwrap(), vec![7; len]);
            file.write_at(&[&data], 0).unwrap();
            let mut read_twice = |bytes: &[u8]| {
                assert!(bytes == data);
                OpenOptions::new().write(true).open(&path).unwrap().set_len(0).unwrap();
                assert!(view(&*file, 0, len).unwrap() == vec![0; len]);
                assert!(bytes == data, "verified bytes changed");
            };
            file.view(0, len, &mut read_twice).unwrap();
        }
    }

    #[test]
    fn a_synced_append_leaves_the_same_bytes_as_a_write() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        let file = RealVfs.create(&path).unwrap();
        file.write_at(&[&vec![9; 512 << 10]], 0).unwrap();
        let (mut at, mut expected) = (100, vec![9; 100]);
        for (n, len) in [30, 4000, 1, 5000, 70, 8092, 100, 12_000, 3, 120_000, 4, 9, 140_000, 5].into_iter().enumerate()
        {
            if n == 6 {
                file.release_pages();
            }
            let data = vec![n as u8; len];
            let in_one_step = n % 4 != 3 && file.append_synced(&[&data[..len / 3], &data[len / 3..]], at).unwrap();
            if !in_one_step {
                file.write_at(&[&data], at).unwrap();
            }
            at += len as u64;
            expected.extend_from_slice(&data);
            for file in [&file, &RealVfs.open(&path).unwrap()] {
                let mut found = vec![0; expected.len()];
                assert_eq!(file.read_at(&mut found, 0).unwrap(), expected.len());
                assert!(found == expected, "after the append of {len} bytes");
            }
        }
        assert!(!file.append_synced(&[b"too long"], (512 << 10) - 4).unwrap(), "it never makes a file longer");
        assert_eq!(file.len().unwrap(), 512 << 10);
    }

    #[test]
    fn open_files_stay_readable_after_a_rename_or_removal() {
        let dir = tempfile::tempdir().unwrap();
        let sub = dir.path().join("x/y");
        RealVfs.create_dir_all(&sub).unwrap();
        let file = RealVfs.create(&sub.join("b")).unwrap();
        file.write_at(&[b"kept"], 0).unwrap();
        RealVfs.create(&sub.join("a")).unwrap();
        assert_eq!(RealVfs.list(&sub).unwrap(), ["a", "b"]);
        RealVfs.rename(&sub.join("b"), &sub.join("a")).unwrap();
        RealVfs.sync_dir(&sub).unwrap();
        RealVfs.remove(&sub.join("a")).unwrap();
        assert!(RealVfs.list(&sub).unwrap().is_empty());
        assert_eq!(view(&*file, 0, 4).unwrap(), b"kept");
        assert_eq!(RealVfs.list(&dir.path().join("none")).unwrap_err().kind(), io::ErrorKind::NotFound);
        assert!(RealVfs.free_bytes(dir.path()).unwrap() > 0);
    }

    #[test]
    fn a_lock_has_one_holder() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let held = RealVfs.lock(&path).unwrap();
        assert_eq!(RealVfs.lock(&path).err().unwrap().kind(), io::ErrorKind::WouldBlock);
        assert_eq!(RealVfs.lock_shared(&path).err().unwrap().kind(), io::ErrorKind::WouldBlock);
        drop(held);
        let readers = [RealVfs.lock_shared(&path).unwrap(), RealVfs.lock_shared(&path).unwrap()];
        assert_eq!(RealVfs.lock(&path).err().unwrap().kind(), io::ErrorKind::WouldBlock);
        drop(readers);
        RealVfs.lock(&path).unwrap();
    }

    /// Like ramfs, procfs reports zero blocks.
    #[cfg(target_os = "linux")]
    #[test]
    fn a_file_system_without_a_size_is_not_full() {
        assert_eq!(RealVfs.free_bytes(Path::new("/proc")).unwrap(), u64::MAX);
    }

    #[test]
    fn a_file_system_that_refuses_to_report_its_size_is_not_full() {
        for error in [Errno::NOSYS, Errno::PERM, Errno::OVERFLOW] {
            assert_eq!(free_bytes_in(Err(error)).unwrap(), u64::MAX);
        }
    }
}
