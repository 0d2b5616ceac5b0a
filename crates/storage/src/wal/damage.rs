//! Reads what remains of a corrupt log: all of it if one bit has flipped, or else the parts around the damage.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use super::{
    Recovered, Wal, WalContents, WalError, WalOptions, WalReader,
    format::{Position, correct_batch, correct_header},
    recover::Scope,
    segment,
};
use crate::flip;
use crate::vfs::{File, Vfs};

/// A bit whose correction makes a corrupt log valid. See [`flip`] for how far that can be trusted.
pub struct FlippedBit {
    path: PathBuf,
    offset: u64,
    /// The corrected byte.
    byte: u8,
    /// The log as it is after the correction.
    pub contents: WalContents,
}

impl FlippedBit {
    /// Searches for the cause of `error`, which reading the log in `dir` returned. Changes nothing.
    pub fn find(vfs: &dyn Vfs, dir: &Path, error: &WalError) -> Option<Self> {
        let (path, at) = place(error)?;
        let base = vfs.open_read_only(path).ok()?;
        let mut bytes = vec![0; base.len().ok()?.saturating_sub(at.offset).min(flip::BYTES_MAX as u64) as usize];
        base.read_exact(&mut bytes, at.offset).ok()?;
        let bit = match at.offset {
            0 => correct_header(&mut bytes)?,
            _ => correct_batch(&mut bytes, at, Wal::identity(vfs, dir).ok()??.salt)?,
        };
        let (offset, byte) = (at.offset + bit as u64 / 8, bytes[bit / 8]);
        let file: Arc<dyn File> = Arc::new(Corrected { base, offset, byte, is_overwritten: false.into() });
        let contents = WalContents::read(vfs, dir, Scope::Replacing(path, &file)).ok()?;
        Some(Self { path: path.to_owned(), offset, byte, contents })
    }

    /// Durably corrects the bit in its file.
    pub fn correct(&self, vfs: &dyn Vfs) -> Result<(), WalError> {
        write_byte(vfs, &self.path, self.offset, self.byte).map_err(WalError::io("correct", &self.path))
    }

    /// Works like [`Wal::open`], but corrects the bit only in memory, until [`WalReader::save_correction`].
    pub fn open(
        &self,
        vfs: Arc<dyn Vfs>,
        dir: &Path,
        options: WalOptions,
        after: u64,
    ) -> Result<(Wal, Recovered), WalError> {
        let base = vfs.open(&self.path).map_err(WalError::io("open", &self.path))?;
        let file: Arc<dyn File> =
            Arc::new(Corrected { base, offset: self.offset, byte: self.byte, is_overwritten: false.into() });
        let (wal, recovered) = Wal::open_in(Scope::Replacing(&self.path, &file), vfs, dir, options, after)?;
        wal.reader.map().correction = Some((self.path.clone(), self.offset, self.byte));
        Ok((wal, recovered))
    }
}

impl Wal {
    /// Works like [`Wal::open`], but continues a log whose end is [lost](WalContents::lost) in a new segment. The log
    /// then looks intact, so the caller must first record the loss.
    pub fn open_remaining(
        vfs: Arc<dyn Vfs>,
        dir: &Path,
        options: WalOptions,
        after: u64,
    ) -> Result<(Self, Recovered), WalError> {
        Self::open_in(Scope::Remaining, vfs, dir, options, after)
    }
}

impl WalReader {
    /// Durably writes the bit that [`FlippedBit::open`] corrected, if any. No segment may be released meanwhile.
    pub fn save_correction(&self, vfs: &dyn Vfs) -> io::Result<()> {
        let Some((path, offset, byte)) = self.map().correction.clone() else { return Ok(()) };
        match write_byte(vfs, &path, offset, byte) {
            // A released segment has lost its name.
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => self.map().correction = None,
        }
        Ok(())
    }
}

fn write_byte(vfs: &dyn Vfs, path: &Path, offset: u64, byte: u8) -> io::Result<()> {
    let file = vfs.open(path)?;
    file.write_at(&[&[byte]], offset)?;
    file.sync_data()
}

impl WalContents {
    /// Reads the batches before the damage that `error` reports. Later ones may have overridden their entries.
    pub fn before(vfs: &dyn Vfs, dir: &Path, error: &WalError) -> Option<Self> {
        Self::read(vfs, dir, Scope::Before(place(error)?.1)).ok()
    }

    /// Reads the batches after the damage. Compressed entries are unreadable until the next stream begins.
    pub fn after(vfs: &dyn Vfs, dir: &Path, error: &WalError) -> Option<Self> {
        Self::read(vfs, dir, Scope::After(place(error)?.1)).ok()
    }
}

fn place(error: &WalError) -> Option<(&Path, Position)> {
    let (file, offset) = match error {
        WalError::Corrupt { file, offset, .. } => (file, *offset),
        // No checksum covers the format. A newer release also raises the format of the data directory.
        WalError::NewerFormat { file, .. } => (file, 0),
        _ => return None,
    };
    Some((file, Position { sequence: segment::sequence_of(file.file_name()?.to_str()?)?, offset }))
}

/// A file in which reads replace one byte, until the segment is reused and a write covers it.
struct Corrected {
    base: Arc<dyn File>,
    offset: u64,
    byte: u8,
    is_overwritten: AtomicBool,
}

impl File for Corrected {
    fn len(&self) -> io::Result<u64> {
        self.base.len()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let count = self.base.read_at(buf, offset)?;
        if let Some(byte) = self.offset.checked_sub(offset).and_then(|at| buf.get_mut(at as usize))
            && !self.is_overwritten.load(Ordering::Acquire)
        {
            *byte = self.byte;
        }
        Ok(count)
    }

    fn write_at(&self, data: &[&[u8]], offset: u64) -> io::Result<()> {
        self.base.write_at(data, offset)?;
        let end = offset + data.iter().map(|slice| slice.len() as u64).sum::<u64>();
        self.is_overwritten.fetch_or((offset..end).contains(&self.offset), Ordering::AcqRel);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.base.sync_data()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.base.set_len(len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.base.allocate(len)
    }
}
