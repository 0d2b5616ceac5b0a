//! Buffers appended records until they are flushed. A single buffer holds one contiguous chunk per segment.

use std::sync::Arc;

use super::{
    Location,
    segment::{SEGMENT_HEADER, SPARSE_INTERVAL, SparseEntry},
};
use crate::{revision::Revision, vfs::File};

/// Buffer capacity retained between flushes, in bytes.
const KEPT_BYTES: usize = 1 << 20;

#[derive(Default)]
pub(crate) struct Pending {
    pub(crate) buffer: Vec<u8>,
    /// In log order. All but the last chunk belong to full segments.
    pub(crate) chunks: Vec<Chunk>,
}

/// The pending bytes of one segment.
pub(crate) struct Chunk {
    pub(crate) segment: u32,
    /// Offset of the chunk in the file.
    pub(crate) offset: u64,
    /// Offset of the chunk in the buffer. It extends to the start of the next chunk.
    pub(crate) start: usize,
    /// Length of the file to create, or `None` if the segment already exists.
    pub(crate) create: Option<u64>,
    /// The file once it is created, so that a retried flush does not create it again.
    pub(crate) file: Option<Arc<dyn File>>,
    pub(crate) first: Revision,
    pub(crate) last: Revision,
    pub(crate) live: u64,
    pub(crate) saved: u64,
    pub(crate) sparse: Vec<SparseEntry>,
}

impl Pending {
    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Starts the chunk for a segment.
    pub(crate) fn begin(&mut self, segment: u32, offset: u64, create: Option<u64>, first: Revision) {
        let start = self.buffer.len();
        let (file, sparse) = (None, Vec::new());
        self.chunks.push(Chunk { segment, offset, start, create, file, first, last: first, live: 0, saved: 0, sparse });
    }

    /// Returns the file offset and the bytes of a segment's pending records, if it has any.
    #[inline]
    pub(crate) fn of(&self, segment: u32) -> Option<(u64, &[u8])> {
        let at = self.chunks.iter().position(|chunk| chunk.segment == segment)?;
        Some((self.chunks[at].offset, self.chunk_bytes(at)))
    }

    /// Returns the chunk that contains `location` if it is pending.
    pub(crate) fn chunk_of(&mut self, location: Location) -> Option<&mut Chunk> {
        self.chunks.iter_mut().find(|c| c.segment == location.segment && u64::from(location.offset) >= c.offset)
    }

    pub(crate) fn chunk_bytes(&self, at: usize) -> &[u8] {
        let end = self.chunks.get(at + 1).map_or(self.buffer.len(), |next| next.start);
        &self.buffer[self.chunks[at].start..end]
    }

    /// Discards the first `flushed` chunks.
    pub(crate) fn drop_first(&mut self, flushed: usize) {
        self.chunks.drain(..flushed);
        if self.chunks.is_empty() {
            self.buffer.clear();
            self.buffer.shrink_to(KEPT_BYTES);
        }
    }
}

/// Selects the records of a segment that get a sparse index entry.
#[derive(Default)]
pub(crate) struct SparseCursor {
    /// The first record at or after this offset gets an entry.
    next: u64,
}

impl SparseCursor {
    pub(crate) fn visit(&mut self, revision: Revision, offset: u64, sparse: &mut Vec<SparseEntry>) {
        if offset >= self.next {
            sparse.push(SparseEntry { revision, offset: offset as u32 });
            self.next = offset + SPARSE_INTERVAL;
        }
    }

    pub(crate) fn restart(&mut self) {
        self.next = SEGMENT_HEADER;
    }
}
