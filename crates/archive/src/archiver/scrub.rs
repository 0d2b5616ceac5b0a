//! Checks that the objects that a restore of the latest state needs are still in the store, and intact.

use super::Archiver;
use super::shared::Tenure;
use crate::Error;
use crate::catalog::{Base, Catalog};
use crate::chunk::Chunk;
use crate::layout::{self, ChunkName};

/// Each scrub lists every chunk after the newest base, but reads at most this many, and this much on average.
/// Stores charge for both.
const READ_CHUNKS_MAX: usize = 32;
const READ_BYTES: u64 = 512 << 10;

#[derive(Default)]
pub(super) struct Scrub {
    /// The first index of the first chunk that follows the newest base.
    first: u64,
    /// The last chunk that was read. The reads start over when they reach the end.
    cursor: Option<ChunkName>,
    /// The bytes that were read and that no scrub's allowance has covered yet.
    overdrawn: u64,
    /// The chunks that are listed, but corrupt.
    damaged: Vec<ChunkName>,
}

impl Scrub {
    /// Takes the damaged chunks out of a catalog, so that it shows the gaps that they cause.
    pub(super) fn take_damaged(&mut self, catalog: &mut Catalog) -> Vec<(ChunkName, u64)> {
        let taken: Vec<_> = catalog.chunks.extract_if(.., |(name, _)| self.damaged.contains(name)).collect();
        self.damaged = taken.iter().map(|(name, _)| *name).collect();
        taken
    }

    pub(super) fn follow(&mut self, base: &Base, catalog: &Catalog, tenure: &Tenure) {
        let next = catalog.chunks.iter().find(|(name, _)| name.last > base.name.index);
        self.first = next.map_or(u64::MAX, |(name, _)| name.first).min(tenure.head.mark.index + 1);
    }
}

impl Archiver {
    /// Returns whether `base` and the chunks after it still lead to the head of `tenure`.
    pub(super) fn scrub(&self, scrub: &mut Scrub, tenure: &Tenure, base: &Base) -> Result<bool, Error> {
        let files = self.store.list(base.name.path(tenure.number, "").trim_end_matches('/'), None)?;
        let has_files = [&base.manifest.snapshot, &base.manifest.tables].into_iter().all(|file| {
            files.iter().any(|it| it.path == base.name.path(tenure.number, &file.name) && it.bytes == file.bytes)
        });
        let dir = layout::log(tenure.number);
        let listed = self.store.list(&dir, Some(&format!("{dir}/{:020}", scrub.first)))?;
        let mut chunks: Vec<(ChunkName, u64)> =
            listed.iter().filter_map(|it| Some((ChunkName::parse(tenure.number, &it.path)?, it.bytes))).collect();
        chunks.retain(|(name, _)| name.last > base.name.index && !scrub.damaged.contains(name));
        let next = chunks.partition_point(|(name, _)| Some(*name) <= scrub.cursor);
        scrub.overdrawn = scrub.overdrawn.saturating_sub(READ_BYTES);
        for (name, size) in chunks[next..].iter().chain(&chunks[..next]).take(READ_CHUNKS_MAX) {
            if scrub.overdrawn >= READ_BYTES || self.is_stopped() {
                break;
            }
            let is_intact = Chunk::find(&*self.store, tenure.id(), *name)?.is_some();
            (scrub.overdrawn, scrub.cursor) = (scrub.overdrawn + size, Some(*name));
            if !is_intact {
                scrub.damaged.push(*name);
                return Ok(false);
            }
        }
        let extend =
            |end: u64, (name, _): &(ChunkName, u64)| if name.first <= end + 1 { end.max(name.last) } else { end };
        Ok(has_files && chunks.iter().fold(base.name.index, extend) >= tenure.head.mark.index)
    }
}
