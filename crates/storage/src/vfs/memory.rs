//! Simulates a disk in memory, with injected power failures, I/O errors and bit rot.
//!
//! The model provides only the guarantees that a program may rely on: contents are durable after `sync_data`, directory
//! entries after `sync_dir`, and anything else may be lost ([`MemoryVfs::crash`]). Renames are atomic only within one
//! directory. All behavior is a deterministic function of the calls and the seed.

mod dir;
mod fault;
mod file;
mod image;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Component, Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
};

use cetera_rng::Rng;

pub use self::fault::{Fault, FaultError, Op};
use self::{
    dir::{DirRef, FileRef, Node, lock},
    fault::Crashed,
};
use super::{File, Lock, Vfs, direct::BLOCK_BYTES};

/// The free space reported when no capacity is set: 1 PiB.
const UNLIMITED_BYTES: u64 = 1 << 50;

/// A simulated disk. Clones share the same disk.
#[derive(Clone, Default)]
pub struct MemoryVfs {
    disk: Arc<Mutex<Disk>>,
}

#[derive(Default)]
struct Disk {
    root: DirRef,
    locks: BTreeSet<PathBuf>,
    faults: Vec<Fault>,
    /// Number of mutating operations performed.
    ops: u64,
    /// The machine stops at the first mutating operation beyond this count.
    stop_after: Option<u64>,
    stopped: bool,
    volume: Volume,
    lying_syncs: bool,
    /// After [`MemoryVfs::evict`], the blocks that have been loaded again, by path.
    loaded: Option<BTreeSet<(PathBuf, u64)>>,
    /// Whether no block is ever reported as cached.
    hides_cache: bool,
    /// Identifies the physical disk across process restarts.
    disk_id: Arc<()>,
}

/// The properties of a disk that outlast a power failure.
#[derive(Clone, Copy, Default)]
struct Volume {
    capacity: Option<u64>,
    /// Whether the free space is reported as unlimited, whatever the capacity.
    hides_capacity: bool,
    copies_on_write: bool,
}

impl MemoryVfs {
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a copy of the disk as a power failure could leave it, chosen by `seed`. Unsynced writes are lost, kept
    /// or torn at 512-byte sectors, and unsynced lengths and names are lost or kept. The copy keeps the capacity, but
    /// not the locks, faults or a pending [`MemoryVfs::crash_after`]. The original is unchanged.
    pub fn crash(&self, seed: u64) -> MemoryVfs {
        let disk = lock(&self.disk);
        let root = lock(&disk.root).crashed(&mut Rng::new(seed), &mut BTreeMap::new());
        let mut new = Disk { root: Arc::new(Mutex::new(root)), volume: disk.volume, ..Disk::default() };
        // Removed files may be back. A real file system would not have given their space to others yet.
        if let Some(capacity) = disk.volume.capacity.filter(|capacity| disk.used_bytes() <= *capacity) {
            new.volume.capacity = Some(capacity.max(new.used_bytes()));
        }
        MemoryVfs { disk: Arc::new(Mutex::new(new)) }
    }

    /// Simulates killing the process, and returns the same disk for the next process. All further operations through
    /// the old handle, including those in destructors, fail and change nothing.
    pub fn outlive(&self) -> MemoryVfs {
        let mut disk = lock(&self.disk);
        let new = Disk {
            root: disk.root.clone(),
            locks: BTreeSet::new(),
            faults: std::mem::take(&mut disk.faults),
            ops: disk.ops,
            stop_after: disk.stop_after,
            stopped: disk.stopped,
            volume: disk.volume,
            lying_syncs: disk.lying_syncs,
            loaded: disk.loaded.take(),
            hides_cache: disk.hides_cache,
            disk_id: disk.disk_id.clone(),
        };
        disk.stopped = true;
        MemoryVfs { disk: Arc::new(Mutex::new(new)) }
    }

    /// Stops the machine once [`MemoryVfs::ops`] reaches `ops`. The next mutating operation and all operations after it
    /// fail and change nothing.
    pub fn crash_after(&self, ops: u64) {
        lock(&self.disk).stop_after = Some(ops);
    }

    /// Returns whether the machine has stopped because an operation exceeded the limit.
    pub fn has_stopped(&self) -> bool {
        lock(&self.disk).stopped
    }

    /// Returns whether `error` means that the simulated machine has stopped.
    #[cfg(test)]
    pub(crate) fn is_crash(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|inner| inner.is::<Crashed>())
    }

    /// Returns whether both handles refer to the same disk, with no power failure in between.
    pub fn is_same(&self, other: &MemoryVfs) -> bool {
        Arc::ptr_eq(&self.disk, &other.disk) || Arc::ptr_eq(&lock(&self.disk).disk_id, &lock(&other.disk).disk_id)
    }

    /// Returns the number of mutating operations so far.
    pub fn ops(&self) -> u64 {
        lock(&self.disk).ops
    }

    /// Injects a fault. If several pending faults match a call, the first one applies.
    pub fn fail(&self, fault: Fault) {
        lock(&self.disk).faults.push(fault);
    }

    pub fn clear_faults(&self) {
        lock(&self.disk).faults.clear();
    }

    /// Silently flips the bits of `mask` in one byte, both on disk and in the cache. Has no effect past the end of the
    /// file. Panics if the file does not exist.
    pub fn flip(&self, path: &Path, offset: u64, mask: u8) {
        let file = lock(&self.disk).file(path).expect("the file to corrupt exists");
        lock(&file).flip(offset, mask);
    }

    /// Limits the total size of all files. Growth beyond the limit fails with ENOSPC.
    pub fn set_capacity(&self, bytes: u64) {
        lock(&self.disk).volume.capacity = Some(bytes);
    }

    /// Returns that limit, which [`MemoryVfs::crash`] may have raised.
    pub fn capacity(&self) -> Option<u64> {
        lock(&self.disk).volume.capacity
    }

    /// Returns the total size of all files. A file with several names counts once.
    pub fn used_bytes(&self) -> u64 {
        lock(&self.disk).used_bytes()
    }

    /// Makes every write need free space, even within a file's length, as on a copy-on-write file system.
    pub fn copy_on_write(&self) {
        lock(&self.disk).volume.copies_on_write = true;
    }

    /// Makes `sync_data` succeed without syncing, to check that crash tests detect missing syncs.
    #[cfg(test)]
    pub(crate) fn ignore_syncs(&self) {
        lock(&self.disk).lying_syncs = true;
    }

    /// Empties the page cache until the next crash: [`File::is_cached`] is false for any block, even a new one, until
    /// [`File::load`] has covered it.
    pub fn evict(&self) {
        lock(&self.disk).loaded = Some(BTreeSet::new());
    }

    /// Makes [`File::is_cached`] false until the next crash, even for blocks that were just loaded.
    pub fn hide_cache(&self) {
        lock(&self.disk).hides_cache = true;
    }

    /// Makes [`Vfs::free_bytes`] ignore the capacity, as on a thinly provisioned volume.
    pub fn hide_capacity(&self) {
        lock(&self.disk).volume.hides_capacity = true;
    }

    /// Counts the operation and returns its injected fault, if any. The caller applies a failed operation's partial
    /// effects.
    fn begin(&self, op: Op, path: &Path) -> io::Result<(MutexGuard<'_, Disk>, Option<FaultError>)> {
        let mut disk = lock(&self.disk);
        if op.mutates() && disk.stop_after.is_some_and(|limit| disk.ops >= limit) {
            disk.stopped = true;
        }
        if disk.stopped {
            return Err(io::Error::other(Crashed));
        }
        if op.mutates() {
            disk.ops += 1;
        }
        let fault = disk.take_fault(op, path);
        Ok((disk, fault))
    }

    /// Like `begin`, for operations that have no effect when they fail.
    fn begin_whole(&self, op: Op, path: &Path) -> io::Result<MutexGuard<'_, Disk>> {
        match self.begin(op, path)? {
            (disk, None) => Ok(disk),
            (_, Some(error)) => Err(error.into()),
        }
    }

    fn handle(&self, path: &Path, node: FileRef) -> Arc<dyn File> {
        Arc::new(MemoryFile { vfs: self.clone(), path: path.to_owned(), node })
    }
}

impl Disk {
    fn take_fault(&mut self, op: Op, path: &Path) -> Option<FaultError> {
        for i in 0..self.faults.len() {
            let fault = &mut self.faults[i];
            let here = fault.path_contains.as_ref().is_none_or(|part| path.to_string_lossy().contains(part.as_str()));
            if fault.on != op || !here {
                continue;
            }
            if fault.after > 0 {
                fault.after -= 1;
                continue;
            }
            let error = fault.error;
            if !fault.sticky {
                self.faults.remove(i);
            }
            return Some(error);
        }
        None
    }

    fn dir(&self, path: &Path) -> io::Result<DirRef> {
        let mut dir = self.root.clone();
        for name in names(path)? {
            let next = match lock(&dir).entries.get(&name) {
                Some(Node::Dir(next)) => next.clone(),
                Some(Node::File(_)) => return Err(io::ErrorKind::NotADirectory.into()),
                None => return Err(io::ErrorKind::NotFound.into()),
            };
            dir = next;
        }
        Ok(dir)
    }

    fn file(&self, path: &Path) -> io::Result<FileRef> {
        let (dir, name) = self.parent(path)?;
        match lock(&dir).entries.get(&name) {
            Some(Node::File(file)) => Ok(file.clone()),
            Some(Node::Dir(_)) => Err(io::ErrorKind::IsADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    fn parent(&self, path: &Path) -> io::Result<(DirRef, String)> {
        let mut all = names(path)?;
        let name = all.pop().ok_or(io::ErrorKind::IsADirectory)?;
        Ok((self.dir(&all.iter().collect::<PathBuf>())?, name))
    }

    fn create(&self, path: &Path) -> io::Result<FileRef> {
        let (dir, name) = self.parent(path)?;
        let mut dir = lock(&dir);
        if dir.entries.contains_key(&name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let file = FileRef::default();
        dir.change(vec![(name, Some(Node::File(file.clone())))]);
        Ok(file)
    }

    fn used_bytes(&self) -> u64 {
        let mut files = Vec::new();
        lock(&self.root).lengths(&mut files);
        files.sort_unstable();
        files.dedup();
        files.iter().map(|(_, len)| len).sum()
    }

    fn free_bytes(&self) -> u64 {
        match self.volume.capacity {
            None => UNLIMITED_BYTES,
            Some(capacity) => capacity.saturating_sub(self.used_bytes()),
        }
    }
}

fn names(path: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for component in path.components() {
        match component {
            Component::RootDir | Component::CurDir => {}
            Component::Normal(name) => names.push(name.to_str().ok_or(io::ErrorKind::InvalidInput)?.to_owned()),
            Component::ParentDir | Component::Prefix(_) => {
                return Err(io::ErrorKind::InvalidInput.into());
            }
        }
    }
    Ok(names)
}

impl Vfs for MemoryVfs {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let file = self.begin_whole(Op::Create, path)?.create(path)?;
        Ok(self.handle(path, file))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let file = self.begin_whole(Op::Open, path)?.file(path)?;
        Ok(self.handle(path, file))
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let disk = self.begin_whole(Op::Create, to)?;
        let file = disk.file(from)?;
        let (dir, name) = disk.parent(to)?;
        let mut dir = lock(&dir);
        if dir.entries.contains_key(&name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        dir.change(vec![(name, Some(Node::File(file)))]);
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let disk = self.begin_whole(Op::Rename, from)?;
        let node = Node::File(disk.file(from)?);
        let (from_dir, from_name) = disk.parent(from)?;
        let (to_dir, to_name) = disk.parent(to)?;
        if !Arc::ptr_eq(&from_dir, &to_dir) {
            // These are two changes. A crash may keep only one, losing the file or leaving it in both directories.
            let mut dir = lock(&to_dir);
            if matches!(dir.entries.get(&to_name), Some(Node::Dir(_))) {
                return Err(io::ErrorKind::IsADirectory.into());
            }
            dir.change(vec![(to_name, Some(node))]);
            drop(dir);
            lock(&from_dir).change(vec![(from_name, None)]);
            return Ok(());
        }
        let mut dir = lock(&to_dir);
        if matches!(dir.entries.get(&to_name), Some(Node::Dir(_))) {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        if from_name != to_name {
            dir.change(vec![(from_name, None), (to_name, Some(node))]);
        }
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let disk = self.begin_whole(Op::Remove, path)?;
        disk.file(path)?;
        let (dir, name) = disk.parent(path)?;
        lock(&dir).change(vec![(name, None)]);
        Ok(())
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        let disk = self.begin_whole(Op::Remove, path)?;
        let gone = disk.dir(path)?;
        if !lock(&gone).entries.is_empty() {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        let (dir, name) = disk.parent(path)?;
        lock(&dir).change(vec![(name, None)]);
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let dir = self.begin_whole(Op::List, dir)?.dir(dir)?;
        Ok(lock(&dir).entries.keys().cloned().collect())
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let disk = self.begin_whole(Op::CreateDir, path)?;
        let mut dir = disk.root.clone();
        for name in names(path)? {
            let mut state = lock(&dir);
            let next = match state.entries.get(&name) {
                Some(Node::Dir(next)) => next.clone(),
                Some(Node::File(_)) => return Err(io::ErrorKind::NotADirectory.into()),
                None => {
                    let next = DirRef::default();
                    state.change(vec![(name, Some(Node::Dir(next.clone())))]);
                    next
                }
            };
            drop(state);
            dir = next;
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let dir = self.begin_whole(Op::SyncDir, dir)?.dir(dir)?;
        lock(&dir).sync();
        Ok(())
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        let mut disk = self.begin_whole(Op::Create, path)?;
        match disk.create(path) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
        if !disk.locks.insert(path.to_owned()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(MemoryLock { vfs: self.clone(), path: path.to_owned() }))
    }

    fn free_bytes(&self, _dir: &Path) -> io::Result<u64> {
        let disk = lock(&self.disk);
        Ok(if disk.volume.hides_capacity { UNLIMITED_BYTES } else { disk.free_bytes() })
    }
}

struct MemoryLock {
    vfs: MemoryVfs,
    path: PathBuf,
}

impl Lock for MemoryLock {}

impl Drop for MemoryLock {
    fn drop(&mut self) {
        lock(&self.vfs.disk).locks.remove(&self.path);
    }
}

struct MemoryFile {
    vfs: MemoryVfs,
    /// The path used to open the file.
    path: PathBuf,
    node: FileRef,
}

impl MemoryFile {
    fn blocks(&self, offset: u64, len: u64) -> impl Iterator<Item = (PathBuf, u64)> {
        let block = BLOCK_BYTES as u64;
        (offset / block..(offset + len).div_ceil(block)).map(|block| (self.path.clone(), block))
    }
}

impl File for MemoryFile {
    fn is_cached(&self, offset: u64, len: u64) -> bool {
        let disk = lock(&self.vfs.disk);
        !disk.hides_cache
            && disk.loaded.as_ref().is_none_or(|loaded| self.blocks(offset, len).all(|block| loaded.contains(&block)))
    }

    fn load(&self, offset: u64, len: u64) {
        if let Some(loaded) = &mut lock(&self.vfs.disk).loaded {
            loaded.extend(self.blocks(offset, len));
        }
    }

    fn len(&self) -> io::Result<u64> {
        let _disk = self.vfs.begin_whole(Op::Read, &self.path)?;
        Ok(lock(&self.node).volatile.len())
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let _disk = self.vfs.begin_whole(Op::Read, &self.path)?;
        Ok(lock(&self.node).volatile.read(buf, offset))
    }

    fn write_at(&self, data: &[&[u8]], offset: u64) -> io::Result<()> {
        let (disk, fault) = self.vfs.begin(Op::Write, &self.path)?;
        let data = data.concat();
        let available = largest_len(&disk, &self.node).saturating_sub(offset);
        let available = if disk.volume.copies_on_write { available.min(disk.free_bytes()) } else { available };
        let (keep, error) = match fault {
            Some(error) => (data.len() / 2, Some(error)),
            None if available < data.len() as u64 => (available as usize, Some(FaultError::Enospc)),
            None => (data.len(), None),
        };
        lock(&self.node).write(&data[..keep], offset);
        error.map_or(Ok(()), |error| Err(error.into()))
    }

    /// Simulates a write and a sync, each with its own faults. Always zeroes the following bytes, as the trait allows.
    fn append_synced(&self, data: &[&[u8]], offset: u64) -> io::Result<bool> {
        let data = data.concat();
        let end = (offset + data.len() as u64).next_multiple_of(BLOCK_BYTES as u64);
        if end > lock(&self.node).volatile.len() {
            return Ok(false);
        }
        let padding = vec![0; (end - offset) as usize - data.len()];
        let data = [data, padding].concat();
        match self.write_at(&[&data], offset) {
            Err(error) if error.kind() == io::ErrorKind::StorageFull => return Ok(false),
            written => written?,
        }
        self.sync_data()?;
        Ok(true)
    }

    fn sync_data(&self) -> io::Result<()> {
        let (disk, fault) = self.vfs.begin(Op::Sync, &self.path)?;
        if let Some(error) = fault {
            lock(&self.node).sync_failed(&mut Rng::new(disk.ops));
            return Err(error.into());
        }
        if !disk.lying_syncs {
            lock(&self.node).sync();
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let disk = self.vfs.begin_whole(Op::SetLen, &self.path)?;
        grow(&disk, &self.node, len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        let disk = self.vfs.begin_whole(Op::Allocate, &self.path)?;
        let len = len.max(lock(&self.node).volatile.len());
        grow(&disk, &self.node, len)
    }

    fn view(&self, offset: u64, len: usize, f: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        let disk = self.vfs.begin_whole(Op::Read, &self.path)?;
        let node = lock(&self.node);
        let end = offset.checked_add(len as u64).ok_or(io::ErrorKind::UnexpectedEof)?;
        if end > node.volatile.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        // Call `f` without holding a lock, because it may access the disk again.
        if len > 0
            && let Some((page, range)) = node.volatile.page_of(offset, len)
        {
            drop((node, disk));
            f(&page[range]);
        } else {
            let mut copy = vec![0; len];
            node.volatile.read(&mut copy, offset);
            drop((node, disk));
            f(&copy);
        }
        Ok(())
    }
}

fn grow(disk: &Disk, node: &FileRef, len: u64) -> io::Result<()> {
    if len > largest_len(disk, node) {
        return Err(FaultError::Enospc.into());
    }
    lock(node).set_len(len);
    Ok(())
}

/// Returns the length to which the file can grow before the disk is full.
fn largest_len(disk: &Disk, node: &FileRef) -> u64 {
    // Take one lock at a time: counting the free bytes also locks this file.
    let free = disk.free_bytes();
    lock(node).volatile.len() + free
}

#[cfg(test)]
mod tests;
