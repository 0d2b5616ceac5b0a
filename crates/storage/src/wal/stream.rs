//! Compresses the entry data of consecutive batches as one stream.
//!
//! Invariants:
//!
//! - A stream consists of every compressed batch from its first one onward, in one segment and one epoch.
//! - A batch is written compressed only after it has been decoded again. All members run the same encoder, so a fault
//!   in it could otherwise damage every copy of an acknowledged write.

use super::WalEntry;
use super::format::Position;
use crate::compression::{Block, Compressor, Decompressor, Gate};

/// A stream ends once it spans this much entry data, which bounds the work to read from the middle of it.
const STREAM_BYTES: usize = 8 << 20;

#[derive(Default)]
pub(super) struct StreamWriter {
    gate: Gate,
    compressor: Compressor,
    verifier: Decompressor,
    /// The position of the stream's first batch, and the size of the entry data since.
    start: Option<Position>,
    bytes: usize,
}

impl StreamWriter {
    /// Returns the compressed data of the batch at `at`, or `None` if it should be stored uncompressed. Call
    /// [`StreamWriter::end`] if the data is not written there.
    pub(super) fn compress(&mut self, at: Position, entries: &[WalEntry]) -> Option<Vec<u8>> {
        let pieces = entries.iter().map(|entry| &entry.data[..]);
        let len = pieces.clone().map(<[u8]>::len).sum();
        self.bytes += len;
        if !self.gate.admits(pieces.clone(), len) {
            return None;
        }
        let current = self.start.take().filter(|start| start.sequence == at.sequence && self.bytes <= STREAM_BYTES);
        let start = current.unwrap_or_else(|| {
            self.compressor.restart();
            self.bytes = len;
            at
        });
        let mut data = (start.offset as u32).to_le_bytes().to_vec();
        self.compressor.compress(pieces, &mut data)?;
        self.verifier.decompress(parse(&data)?.1, |_| {})?;
        self.gate.record(len, data.len());
        self.start = Some(start);
        Some(data)
    }

    pub(super) fn end(&mut self) {
        self.start = None;
    }
}

/// Splits the compressed data of a batch into the offset of its stream's first batch, and its block.
pub(super) fn parse(data: &[u8]) -> Option<(u64, Block<'_>)> {
    let (start, block) = data.split_first_chunk()?;
    Some((u32::from_le_bytes(*start).into(), Block::parse(block)?))
}
