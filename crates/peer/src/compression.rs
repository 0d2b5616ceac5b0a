//! Compresses the frames on one connection.
//!
//! A run of whole frames is cut into blocks of one stream, regardless of frame boundaries, and each block is sent in a
//! compressed frame. Uncompressed frames may come between runs. The receiver verifies the decoded bytes.

use std::collections::VecDeque;

use bytes::Bytes;
use cetera_storage::compression::{Compression, Compressor, Gate, INPUT_BYTES_MIN, Part};

use super::frame::{self, BLOCK_BYTES_MAX, HEAD_BYTES, skip};

/// A response with this header and value comes from a member that accepts compressed frames.
pub(crate) const HEADER: (&str, &str) = ("x-cetera-compression", "zstd");

/// The sending end. The default one compresses nothing.
#[derive(Default)]
pub(crate) struct Sender {
    compression: Compression,
    gate: Gate,
    compressor: Compressor,
}

impl Sender {
    pub(crate) fn new(compression: Compression) -> Self {
        Self { compression, ..Self::default() }
    }

    /// Decides whether to compress a run of frames with `entry_bytes` of entry data. A run without any is not counted,
    /// so that heartbeats do not dilute the ratio.
    pub(crate) fn admits(&mut self, run: &VecDeque<Bytes>, entry_bytes: usize) -> bool {
        if entry_bytes == 0 || !self.compression.is_active() {
            return false;
        }
        let len = run.iter().map(Bytes::len).sum();
        let admits = entry_bytes >= INPUT_BYTES_MIN && self.gate.admits(run.iter().map(|piece| &piece[..]), len);
        if !admits {
            self.compression.count(Part::Peers, len as u64, len as u64);
        }
        admits
    }

    /// Removes one block from the start of an admitted run, and returns its length and its compressed frame. Returns
    /// `None` if memory is exhausted.
    pub(crate) fn compress(&mut self, run: &mut VecDeque<Bytes>) -> Option<(usize, Bytes)> {
        let (mut out, mut len) = (vec![0; HEAD_BYTES], 0);
        let block = run.iter().map_while(|piece| {
            let room = Some(BLOCK_BYTES_MAX - len).filter(|room| *room > 0)?;
            len += piece.len().min(room);
            Some(&piece[..piece.len().min(room)])
        });
        self.compressor.compress(block, &mut out)?;
        frame::seal_compressed(&mut out);
        skip(run, len);
        self.gate.record(len, out.len());
        self.compression.count(Part::Peers, len as u64, out.len() as u64);
        Some((len, out.into()))
    }
}

#[cfg(test)]
mod tests;
