//! Writes and reads checkpoint files: immutable sequences of typed chunks that are published atomically.
//!
//! A checkpoint is written under a temporary name, synced and renamed, and then its directory is synced. A file with a
//! checkpoint's name was therefore complete at one time, so a bad checksum in it means corruption, never a torn write.
//!
//! Recovery uses the newest checkpoint. It cannot start without one and there is usually no older one, so each
//! checkpoint has a copy ([`keep_copy`]) that replaces it if it is corrupt. If both are corrupt, recovery tries an
//! older checkpoint, and the write-ahead log fails to open unless it reaches back that far.
//! [`CheckpointReader::skipped`] lists the corrupt files. Any other read error fails recovery instead of skipping the
//! file.
//!
//! The file name also identifies the revision log directory that the manifest describes
//! ([`crate::datadir::DataDir::log_dir`]). The newest checkpoint is the one with the highest directory number and,
//! within that, the highest index. A member that installs a snapshot writes a new directory and commits to it with one
//! rename of the checkpoint, so a crash leaves either the old state or the new one.
//!
//! # File format
//!
//! The name is `checkpoint-<index, 16 hex digits>`, followed by `.<directory, 8 hex digits>` unless the directory is 0.
//! The copy is named `copy-...`. Each field below is preceded by its offset, and integers are little-endian.
//!
//! - Header, 24 bytes: 0 magic `cetera-c` | 8 format u32 = 1 | 12 CRC-32C u32 of the bytes from 16 | 16 index u64.
//! - Chunk: 0 CRC-32C u32 of the file's index, the chunk's number and the chunk from offset 4 | 4 length u32 | 8 kind
//!   u8 | 9 data.
//! - The last chunk has kind 255 and holds the number of preceding chunks as a u64.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_bugs::{Bug, is_injected};

use crate::vfs::{File, Vfs};

/// The kind of the last chunk. Callers must not use it for their own chunks.
pub const END: u8 = 255;
/// Maximum length of a chunk, in bytes.
pub const CHUNK_BYTES_MAX: usize = 64 << 20;

const MAGIC: &[u8; 8] = b"cetera-c";
const FORMAT: u32 = 1;
const HEADER_BYTES: u64 = 24;
const CHUNK_HEADER_BYTES: usize = 9;

#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    #[error("{path}: {error}")]
    Io { path: PathBuf, error: io::Error },
    #[error("{path}: checkpoint is corrupt at offset {offset}")]
    Corrupt {
        path: PathBuf,
        /// The offset of the corrupt header or chunk.
        offset: u64,
    },
    #[error("{path}: checkpoint format {format} is newer than the supported format {max}", max = FORMAT)]
    NewerFormat { path: PathBuf, format: u32 },
}

fn io_error(path: &Path) -> impl FnOnce(io::Error) -> CheckpointError + '_ {
    move |error| CheckpointError::Io { path: path.to_owned(), error }
}

/// Writes one checkpoint. Dropping an unfinished writer removes its file, so that a full disk regains the space.
pub struct CheckpointWriter {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    index: u64,
    /// The final file name.
    name: String,
    file: Arc<dyn File>,
    end: u64,
    chunks: u64,
    finished: bool,
}

impl Drop for CheckpointWriter {
    fn drop(&mut self) {
        if !self.finished {
            // Best effort: the next startup removes any leftover file.
            let _ = self.vfs.remove(&self.unfinished());
        }
    }
}

impl CheckpointWriter {
    /// Starts a checkpoint at applied index `index` for the revision log in directory `log`.
    pub fn create(vfs: Arc<dyn Vfs>, dir: &Path, index: u64, log: u32) -> Result<Self, CheckpointError> {
        Self::begin(vfs, dir, index, name(index, log))
    }

    fn begin(vfs: Arc<dyn Vfs>, dir: &Path, index: u64, name: String) -> Result<Self, CheckpointError> {
        let path = dir.join(temporary(&name));
        match vfs.remove(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(io_error(&path)(error)),
            _ => {}
        }
        let file = vfs.create(&path).map_err(io_error(&path))?;
        let writer =
            Self { vfs, dir: dir.to_owned(), index, name, file, end: HEADER_BYTES, chunks: 0, finished: false };
        let mut header = [0; HEADER_BYTES as usize];
        header[..8].copy_from_slice(MAGIC);
        header[8..12].copy_from_slice(&FORMAT.to_le_bytes());
        header[16..].copy_from_slice(&index.to_le_bytes());
        let crc = crc32c::crc32c(&header[16..]);
        header[12..16].copy_from_slice(&crc.to_le_bytes());
        writer.file.write_at(&[&header], 0).map_err(io_error(&path))?;
        Ok(writer)
    }

    /// Appends a chunk.
    ///
    /// # Errors
    /// The write failed. The checkpoint can no longer be finished.
    ///
    /// # Panics
    /// If the chunk is longer than [`CHUNK_BYTES_MAX`].
    pub fn chunk(&mut self, kind: u8, data: &[u8]) -> Result<(), CheckpointError> {
        assert!(data.len() <= CHUNK_BYTES_MAX, "checkpoint chunk is too long: {} bytes", data.len());
        let mut header = [0; CHUNK_HEADER_BYTES];
        header[4..8].copy_from_slice(&(data.len() as u32).to_le_bytes());
        header[8] = kind;
        let crc = chunk_crc(self.index, self.chunks, &header[4..], data);
        header[..4].copy_from_slice(&crc.to_le_bytes());
        let path = self.unfinished();
        self.file.write_at(&[&header, data], self.end).map_err(io_error(&path))?;
        let len = (CHUNK_HEADER_BYTES + data.len()) as u64;
        self.file.write_out(self.end, len);
        self.end += len;
        self.chunks += 1;
        Ok(())
    }

    /// Syncs the checkpoint, renames it to its final name and returns its path.
    ///
    /// # Errors
    /// The checkpoint may or may not survive a crash, so the caller must not rely on it.
    pub fn finish(mut self) -> Result<PathBuf, CheckpointError> {
        let from = self.end_and_sync()?;
        let published = rename(self.vfs.as_ref(), &self.dir, &from, &self.name);
        self.finished = published.is_ok();
        published
    }

    /// Syncs the checkpoint and returns its temporary path, for [`publish`]. Startup removes it until then.
    ///
    /// # Errors
    /// The write or the fsync failed.
    pub fn finish_unpublished(mut self) -> Result<PathBuf, CheckpointError> {
        let path = self.end_and_sync()?;
        self.finished = true;
        Ok(path)
    }

    fn end_and_sync(&mut self) -> Result<PathBuf, CheckpointError> {
        let chunks = self.chunks;
        self.chunk(END, &chunks.to_le_bytes())?;
        let path = self.unfinished();
        self.file.sync_data().map_err(io_error(&path))?;
        Ok(path)
    }

    fn unfinished(&self) -> PathBuf {
        self.dir.join(temporary(&self.name))
    }
}

/// Renames the file `from` to the checkpoint's final name. The file must be in `dir` and already synced.
///
/// # Errors
/// The new name may or may not survive a crash.
pub fn publish(vfs: &dyn Vfs, dir: &Path, from: &Path, index: u64, log: u32) -> Result<PathBuf, CheckpointError> {
    rename(vfs, dir, from, &name(index, log))
}

fn rename(vfs: &dyn Vfs, dir: &Path, from: &Path, name: &str) -> Result<PathBuf, CheckpointError> {
    let to = dir.join(name);
    vfs.rename(from, &to).map_err(io_error(&to))?;
    if !is_injected(Bug::CheckpointNameNotSynced) {
        vfs.sync_dir(dir).map_err(io_error(dir))?;
    }
    Ok(to)
}

/// Writes a durable copy of the checkpoint at `index` for log directory `log`, so that corruption of either file loses
/// no data.
///
/// # Errors
/// A read or write failed. Any previous copy remains.
pub fn keep_copy(vfs: &Arc<dyn Vfs>, dir: &Path, index: u64, log: u32) -> Result<(), CheckpointError> {
    let mut reader = open_at_start(vfs, &dir.join(name(index, log)), index, log)?;
    let mut writer = CheckpointWriter::begin(vfs.clone(), dir, index, copy_name(index, log))?;
    while let Some((kind, data)) = reader.next_chunk()? {
        writer.chunk(kind, &data)?;
    }
    writer.finish().map(drop)
}

/// Removes the copies of the checkpoints that are intact, to make room for the next one.
pub fn remove_copies(vfs: &Arc<dyn Vfs>, dir: &Path) -> Result<(), CheckpointError> {
    for (log, index) in vfs.list(dir).map_err(io_error(dir))?.iter().filter_map(|name| parse_name(name)) {
        check(vfs, &dir.join(name(index, log)), index, log)?;
        crate::vfs::remove_if_present(vfs.as_ref(), &dir.join(copy_name(index, log))).map_err(io_error(dir))?;
    }
    Ok(())
}

/// Reads a checkpoint's chunks in order. Opening the reader verifies all of them.
pub struct CheckpointReader {
    path: PathBuf,
    file: Arc<dyn File>,
    index: u64,
    log: u32,
    at: u64,
    chunks: u64,
    skipped: Vec<CheckpointError>,
}

impl CheckpointReader {
    /// Returns the applied index.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Returns the number of the checkpoint's revision log directory.
    pub fn log(&self) -> u32 {
        self.log
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Opens and verifies a checkpoint file under any name. `index` and `log` are the values it will be published with.
    pub fn open(vfs: &Arc<dyn Vfs>, path: &Path, index: u64, log: u32) -> Result<Self, CheckpointError> {
        check(vfs, path, index, log)
    }

    /// Returns the errors for the corrupt checkpoints that were skipped, newest first.
    pub fn skipped(&self) -> &[CheckpointError] {
        &self.skipped
    }

    /// Returns the next chunk, or `None` after the last one.
    ///
    /// # Errors
    /// A read failed, or the file changed after it was verified.
    pub fn next_chunk(&mut self) -> Result<Option<(u8, Vec<u8>)>, CheckpointError> {
        let (path, at) = (&self.path, self.at);
        let corrupt = || CheckpointError::Corrupt { path: path.clone(), offset: at };
        let read = |buffer: &mut [u8], offset: u64| match self.file.read_at(buffer, offset) {
            Ok(count) if count == buffer.len() => Ok(()),
            Ok(_) => Err(corrupt()),
            Err(error) => Err(io_error(path)(error)),
        };
        let mut header = [0; CHUNK_HEADER_BYTES];
        read(&mut header, at)?;
        let crc = u32::from_le_bytes(header[..4].try_into().expect("slice has four bytes"));
        let length = u32::from_le_bytes(header[4..8].try_into().expect("slice has four bytes")) as usize;
        if length > CHUNK_BYTES_MAX {
            return Err(corrupt());
        }
        let mut data = vec![0; length];
        read(&mut data, at + CHUNK_HEADER_BYTES as u64)?;
        if chunk_crc(self.index, self.chunks, &header[4..], &data) != crc {
            return Err(corrupt());
        }
        if header[8] == END {
            let complete = data[..] == self.chunks.to_le_bytes();
            return if complete { Ok(None) } else { Err(corrupt()) };
        }
        self.at += (CHUNK_HEADER_BYTES + length) as u64;
        self.chunks += 1;
        Ok(Some((header[8], data)))
    }
}

/// Opens the newest intact checkpoint, or returns `None` if there are no checkpoints. Removes unfinished files, and
/// replaces a corrupt checkpoint with its copy if the copy is intact.
///
/// # Errors
/// An I/O operation failed, a checkpoint has a newer format, or all checkpoints are corrupt. In the last case, the
/// error names the newest one.
pub fn open_newest(vfs: Arc<dyn Vfs>, dir: &Path) -> Result<Option<CheckpointReader>, CheckpointError> {
    let names = vfs.list(dir).map_err(io_error(dir))?;
    for leftover in names.iter().filter(|name| name.ends_with(TEMPORARY)) {
        vfs.remove(&dir.join(leftover)).map_err(io_error(dir))?;
    }
    let mut found: Vec<(u32, u64)> = names.iter().filter_map(|name| parse_name(name)).collect();
    found.sort_unstable();
    let mut skipped = Vec::new();
    for (log, index) in found.into_iter().rev() {
        let path = dir.join(name(index, log));
        let copy = copy_name(index, log);
        match check(&vfs, &path, index, log) {
            Ok(reader) => return Ok(Some(CheckpointReader { skipped, ..reader })),
            Err(error @ CheckpointError::Corrupt { .. }) => skipped.push(error),
            // No checksum covers the format, but a newer release would have written it to both files.
            Err(CheckpointError::NewerFormat { path, .. }) if check(&vfs, &dir.join(&copy), index, log).is_ok() => {
                skipped.push(CheckpointError::Corrupt { path, offset: 0 });
            }
            Err(error) => return Err(error),
        }
        if !names.contains(&copy) {
            continue;
        }
        match check(&vfs, &dir.join(&copy), index, log) {
            Ok(_) => {
                rename(vfs.as_ref(), dir, &dir.join(copy), &name(index, log))?;
                // If the disk is full, there is no copy until the next checkpoint.
                let _ = keep_copy(&vfs, dir, index, log);
                return Ok(Some(CheckpointReader { skipped, ..open_at_start(&vfs, &path, index, log)? }));
            }
            Err(error @ CheckpointError::Corrupt { .. }) => skipped.push(error),
            Err(error) => return Err(error),
        }
    }
    skipped.into_iter().next().map_or(Ok(None), Err)
}

/// Returns the size of the newest checkpoint, corrupt or not, or 0 if there is none. The next checkpoint needs about as
/// much additional space.
pub fn newest_bytes(vfs: &dyn Vfs, dir: &Path) -> io::Result<u64> {
    let names = vfs.list(dir)?;
    let newest = names.iter().filter_map(|name| Some((parse_name(name)?, name))).max();
    newest.map_or(Ok(0), |(_, name)| vfs.open(&dir.join(name))?.len())
}

/// Returns the numbers of the log directories that the checkpoints in `dir` refer to, including corrupt checkpoints.
pub fn named_logs(vfs: &dyn Vfs, dir: &Path) -> Result<Vec<u32>, CheckpointError> {
    let names = vfs.list(dir).map_err(io_error(dir))?;
    Ok(names.iter().filter_map(|name| parse_name(name)).map(|(log, _)| log).collect())
}

/// Removes all checkpoints older than the one at `index` for log directory `log`.
///
/// # Errors
/// A file could not be removed. The next call retries it.
pub fn remove_older(vfs: &dyn Vfs, dir: &Path, index: u64, log: u32) -> Result<(), CheckpointError> {
    for name in older(vfs, dir, index, log)? {
        vfs.remove(&dir.join(&name)).map_err(io_error(dir))?;
    }
    Ok(())
}

/// Like [`remove_older`], but only if the checkpoint at `index` has an intact copy. Otherwise, the older ones are its
/// only backup.
///
/// # Errors
/// A file could not be removed.
pub fn remove_superseded(vfs: &Arc<dyn Vfs>, dir: &Path, index: u64, log: u32) -> Result<(), CheckpointError> {
    let has_older = !older(vfs.as_ref(), dir, index, log)?.is_empty();
    if has_older && check(vfs, &dir.join(copy_name(index, log)), index, log).is_ok() {
        remove_older(vfs.as_ref(), dir, index, log)?;
    }
    Ok(())
}

/// Returns the names of the checkpoints and copies older than the one at `index` for log directory `log`.
pub fn older(vfs: &dyn Vfs, dir: &Path, index: u64, log: u32) -> Result<Vec<String>, CheckpointError> {
    let mut names = vfs.list(dir).map_err(io_error(dir))?;
    let of_file = |name: &str| parse_name(name).or_else(|| parse_name(&name.replacen(COPY_PREFIX, PREFIX, 1)));
    names.retain(|name| of_file(name).is_some_and(|of_file| of_file < (log, index)));
    Ok(names)
}

fn open_at_start(vfs: &Arc<dyn Vfs>, path: &Path, index: u64, log: u32) -> Result<CheckpointReader, CheckpointError> {
    let file = vfs.open(path).map_err(io_error(path))?;
    let path = path.to_owned();
    let mut header = [0; HEADER_BYTES as usize];
    let count = file.read_at(&mut header, 0).map_err(io_error(&path))?;
    let crc = u32::from_le_bytes(header[12..16].try_into().expect("slice has four bytes"));
    let whole = count == header.len() && header[..8] == *MAGIC && header[16..] == index.to_le_bytes();
    if !whole || crc32c::crc32c(&header[16..]) != crc {
        return Err(CheckpointError::Corrupt { path, offset: 0 });
    }
    let format = u32::from_le_bytes(header[8..12].try_into().expect("slice has four bytes"));
    if format != FORMAT {
        return Err(CheckpointError::NewerFormat { path, format });
    }
    Ok(CheckpointReader { path, file, index, log, at: HEADER_BYTES, chunks: 0, skipped: Vec::new() })
}

fn check(vfs: &Arc<dyn Vfs>, path: &Path, index: u64, log: u32) -> Result<CheckpointReader, CheckpointError> {
    let mut reader = open_at_start(vfs, path, index, log)?;
    while reader.next_chunk()?.is_some() {}
    open_at_start(vfs, path, index, log)
}

fn chunk_crc(index: u64, number: u64, header: &[u8], data: &[u8]) -> u32 {
    let mut crc = crc32c::crc32c(&index.to_le_bytes());
    crc = crc32c::crc32c_append(crc, &number.to_le_bytes());
    crc = crc32c::crc32c_append(crc, header);
    crc32c::crc32c_append(crc, data)
}

const PREFIX: &str = "checkpoint-";
const COPY_PREFIX: &str = "copy-";
const TEMPORARY: &str = ".tmp";

fn name(index: u64, log: u32) -> String {
    if log == 0 { format!("{PREFIX}{index:016x}") } else { format!("{PREFIX}{index:016x}.{log:08x}") }
}

fn copy_name(index: u64, log: u32) -> String {
    name(index, log).replacen(PREFIX, COPY_PREFIX, 1)
}

fn temporary(name: &str) -> String {
    format!("{name}{TEMPORARY}")
}

/// Parses a checkpoint's name into its log directory and index. The pairs sort from oldest to newest.
fn parse_name(file: &str) -> Option<(u32, u64)> {
    let digits = file.strip_prefix(PREFIX)?;
    let (index, log) = digits.split_once('.').unwrap_or((digits, "0"));
    let (index, log) = (u64::from_str_radix(index, 16).ok()?, u32::from_str_radix(log, 16).ok()?);
    (name(index, log) == file).then_some((log, index))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vfs::memory::{Fault, FaultError, MemoryVfs, Op};

    const DIR: &str = "/c";

    fn disk() -> (MemoryVfs, Arc<dyn Vfs>) {
        let memory = MemoryVfs::new();
        memory.create_dir_all(Path::new(DIR)).unwrap();
        memory.sync_dir(Path::new("/")).unwrap();
        (memory.clone(), Arc::new(memory))
    }

    fn write(vfs: &Arc<dyn Vfs>, index: u64) {
        let mut writer = CheckpointWriter::create(vfs.clone(), Path::new(DIR), index, 0).unwrap();
        for kind in 0..5u8 {
            writer.chunk(kind, &vec![kind; index as usize * 100]).unwrap();
        }
        writer.finish().unwrap();
    }

    fn read(vfs: &Arc<dyn Vfs>) -> Option<(u64, usize)> {
        let mut reader = open_newest(vfs.clone(), Path::new(DIR)).unwrap()?;
        let mut chunks = 0;
        while let Some((kind, data)) = reader.next_chunk().unwrap() {
            assert_eq!(data, vec![kind; reader.index() as usize * 100]);
            chunks += 1;
        }
        Some((reader.index(), chunks))
    }

    #[test]
    fn the_newest_checkpoint_is_used_and_older_ones_are_removed() {
        let (_, vfs) = disk();
        assert_eq!(read(&vfs), None);
        write(&vfs, 3);
        write(&vfs, 10);
        assert_eq!(read(&vfs), Some((10, 5)));
        remove_older(vfs.as_ref(), Path::new(DIR), 10, 0).unwrap();
        assert_eq!(vfs.list(Path::new(DIR)).unwrap(), [name(10, 0)]);
    }

    #[test]
    fn every_flipped_byte_is_detected_and_an_older_checkpoint_is_the_fallback() {
        let (memory, vfs) = disk();
        write(&vfs, 2);
        let path = Path::new(DIR).join(name(2, 0));
        let length = vfs.open(&path).unwrap().len().unwrap();
        for offset in 0..length {
            memory.flip(&path, offset, 0x10);
            let error = open_newest(vfs.clone(), Path::new(DIR)).err().expect("a flip is found").to_string();
            assert!(error.contains("checkpoint-0000000000000002"), "{error}");
            memory.flip(&path, offset, 0x10);
        }
        write(&vfs, 7);
        memory.flip(&Path::new(DIR).join(name(7, 0)), 40, 1);
        assert_eq!(read(&vfs), Some((2, 5)));
        let reader = open_newest(vfs.clone(), Path::new(DIR)).unwrap().unwrap();
        assert_eq!(
            reader.skipped()[0].to_string(),
            "/c/checkpoint-0000000000000007: checkpoint is corrupt at offset 24"
        );
        memory.fail(Fault::once(Op::Read, FaultError::Eio));
        assert!(matches!(open_newest(vfs.clone(), Path::new(DIR)), Err(CheckpointError::Io { .. })));
        let newer = vfs.open(&Path::new(DIR).join(name(7, 0))).unwrap();
        newer.write_at(&[&[2]], 8).unwrap();
        let rejected = open_newest(vfs.clone(), Path::new(DIR));
        assert!(matches!(rejected, Err(CheckpointError::NewerFormat { format: 2, .. })));
    }

    #[test]
    fn a_copy_replaces_a_corrupt_checkpoint() {
        let (memory, vfs) = disk();
        let dir = Path::new(DIR);
        write(&vfs, 3);
        keep_copy(&vfs, dir, 3, 0).unwrap();
        write(&vfs, 5);
        keep_copy(&vfs, dir, 5, 0).unwrap();
        remove_older(vfs.as_ref(), dir, 5, 0).unwrap();
        let both = [name(5, 0), copy_name(5, 0)];
        assert_eq!(vfs.list(dir).unwrap(), both);
        // Whichever file is corrupted, the other one is enough, and recovery restores the pair.
        for file in [&both[0], &both[0], &both[1]] {
            memory.flip(&dir.join(file), 100, 1);
            assert_eq!(read(&vfs), Some((5, 5)));
            assert_eq!(vfs.list(dir).unwrap(), both);
        }
        memory.flip(&dir.join(&both[0]), 100, 1);
        let newest = open_newest(vfs.clone(), dir).err().expect("the copy was damaged before").to_string();
        assert!(newest.contains(&both[0]), "{newest}");
    }

    #[test]
    fn the_log_directory_number_takes_precedence_over_the_index() {
        let (_, vfs) = disk();
        write(&vfs, 10);
        let mut writer = CheckpointWriter::create(vfs.clone(), Path::new(DIR), 7, 3).unwrap();
        writer.chunk(0, &[0; 700]).unwrap();
        writer.finish().unwrap();
        let newest = open_newest(vfs.clone(), Path::new(DIR)).unwrap().unwrap();
        assert_eq!((newest.index(), newest.log()), (7, 3));
        remove_older(vfs.as_ref(), Path::new(DIR), 7, 3).unwrap();
        assert_eq!(vfs.list(Path::new(DIR)).unwrap(), ["checkpoint-0000000000000007.00000003"]);
    }

    #[test]
    fn an_unfinished_checkpoint_frees_its_space() {
        let (memory, vfs) = disk();
        memory.set_capacity(1000);
        let mut writer = CheckpointWriter::create(vfs.clone(), Path::new(DIR), 9, 0).unwrap();
        let error = writer.chunk(1, &[1; 2000]).unwrap_err();
        assert!(matches!(error, CheckpointError::Io { error, .. } if error.kind() == io::ErrorKind::StorageFull));
        drop(writer);
        assert_eq!(vfs.free_bytes(Path::new(DIR)).unwrap(), 1000);
    }

    #[test]
    fn a_disk_that_lies_about_syncs_is_caught() {
        let caught = (0..20).filter(|seed| {
            let (memory, vfs) = disk();
            memory.ignore_syncs();
            write(&vfs, 4);
            let after: Arc<dyn Vfs> = Arc::new(memory.crash(*seed));
            open_newest(after, Path::new(DIR)).is_err()
        });
        assert!(caught.count() > 5);
    }

    #[test]
    fn a_crash_at_any_operation_leaves_the_old_or_the_new() {
        for ops in 0..40 {
            for seed in 0..20 {
                let (memory, vfs) = disk();
                write(&vfs, 4);
                memory.crash_after(memory.ops() + ops);
                let written = CheckpointWriter::create(vfs.clone(), Path::new(DIR), 9, 0).and_then(|mut writer| {
                    for kind in 0..5u8 {
                        writer.chunk(kind, &vec![kind; 900])?;
                    }
                    writer.finish().map(|_| ())
                });
                let after: Arc<dyn Vfs> = Arc::new(memory.crash(seed));
                let found = read(&after);
                match written {
                    Ok(()) => assert_eq!(found, Some((9, 5))),
                    Err(_) => assert!(found == Some((4, 5)) || found == Some((9, 5)), "{found:?}"),
                }
            }
        }
    }
}
