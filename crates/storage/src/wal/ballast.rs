//! Holds disk space back in a file, for the time when another program has taken all the rest.
//!
//! A copy-on-write file system needs free space even to overwrite a preallocated segment, so the log shortens this file
//! when a write fails. The contents are random, because such file systems may also compress or deduplicate.

use std::{io, path::Path};

use cetera_rng::Rng;

use crate::vfs::Vfs;

/// The name of a spare that no segment can become. 0.2.0 and earlier remove the file at startup because of its length.
pub(super) const NAME: &str = "spare-0000000000000000";
/// Each piece is written back by itself, because btrfs frees only whole extents.
const PIECES: u64 = 32;

/// Extends the ballast in the log's directory to `bytes`.
pub fn fill(vfs: &dyn Vfs, dir: &Path, bytes: u64, seed: u64) -> io::Result<()> {
    let path = dir.join(NAME);
    let file = vfs.open(&path).or_else(|_| vfs.create(&path))?;
    let (start, piece, mut rng) = (file.len()?, (bytes / PIECES).max(8), Rng::new(seed));
    let mut data = vec![0; piece as usize];
    for at in (start..bytes).step_by(data.len()) {
        data.as_chunks_mut().0.fill_with(|| rng.next_u64().to_le_bytes());
        file.write_at(&[&data[..piece.min(bytes - at) as usize]], at)?;
        file.write_out(at, piece);
    }
    if start < bytes { file.sync_data().and_then(|()| vfs.sync_dir(dir)) } else { Ok(()) }
}

/// Shortens the ballast to at most `bytes`.
pub fn shrink(vfs: &dyn Vfs, dir: &Path, bytes: u64) -> io::Result<()> {
    let file = vfs.open(&dir.join(NAME))?;
    file.set_len(file.len()?.min(bytes))?;
    file.sync_data()
}

/// Frees the ballast piece by piece, because the other program may take whatever a write leaves. One process frees at
/// most half of it, so that the next one can start.
#[derive(Default)]
pub(super) struct Ration {
    floor: u64,
}

impl Ration {
    /// Returns whether a piece was freed.
    pub(super) fn free(&mut self, vfs: &dyn Vfs, dir: &Path, segment_bytes: u64) -> bool {
        let Ok(file) = vfs.open(&dir.join(NAME)) else { return false };
        let len = file.len().unwrap_or(0);
        self.floor = if len < self.floor { len / 2 } else { self.floor.max(len / 2) };
        let rest = len.saturating_sub(segment_bytes / 4 / PIECES).max(self.floor);
        rest < len && file.set_len(rest).and_then(|()| file.sync_data()).is_ok()
    }
}
