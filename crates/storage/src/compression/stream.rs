//! Compresses a sequence of blocks as one Zstandard stream, so that a block can refer to the data of earlier ones.
//!
//! A block is `decoded length u32, top bit = starts a stream | CRC-32C of the decoded bytes u32 | flushed Zstandard
//! data`, little-endian. Decoding it requires every earlier block of its stream.

use std::fmt;

use zstd::zstd_safe::zstd_sys::ZSTD_EndDirective::{ZSTD_e_continue, ZSTD_e_flush};
use zstd::zstd_safe::{CCtx, CParameter, DCtx, DParameter, InBuffer, OutBuffer, ResetDirective};

use crate::crc::crc32c_append;

const HEADER_BYTES: usize = 8;
const STARTS: u32 = 1 << 31;
/// Each end of a stream keeps 4 MiB of history. Decoders reject a larger window.
const WINDOW_LOG: u32 = 22;
/// Most of the gain comes from long matches with earlier values, which need a large hash table but no entropy coding.
const PARAMETERS: [CParameter; 3] =
    [CParameter::CompressionLevel(-1), CParameter::WindowLog(WINDOW_LOG), CParameter::HashLog(17)];
const OUTPUT_STEP_BYTES: usize = 1 << 10;
const PIECE_BYTES: usize = 32 << 10;

/// A parsed, unverified block.
#[derive(Copy, Clone, Debug)]
pub struct Block<'a> {
    pub decoded_len: usize,
    starts: bool,
    crc: u32,
    data: &'a [u8],
}

impl<'a> Block<'a> {
    /// The largest decoded length.
    pub const BYTES_MAX: usize = 256 << 20;

    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (first, rest) = bytes.split_first_chunk()?;
        let (crc, data) = rest.split_first_chunk()?;
        let (first, crc) = (u32::from_le_bytes(*first), u32::from_le_bytes(*crc));
        let decoded_len = (first & !STARTS) as usize;
        (decoded_len <= Self::BYTES_MAX).then_some(Self { decoded_len, starts: first & STARTS != 0, crc, data })
    }
}

/// The writing end of a stream. It allocates its buffers on first use.
#[derive(Default)]
pub struct Compressor {
    context: Option<CCtx<'static>>,
    is_started: bool,
}

impl Compressor {
    /// Makes the next block start a new stream. Call this if a block does not reach the reader.
    pub fn restart(&mut self) {
        self.is_started = false;
    }

    /// Appends a block with the concatenation of `pieces` to `out`. Returns `None` if they are too long or memory is
    /// exhausted; the output must then be discarded, and the stream restarts.
    pub fn compress<'a>(&mut self, pieces: impl IntoIterator<Item = &'a [u8]>, out: &mut Vec<u8>) -> Option<()> {
        let starts = !std::mem::take(&mut self.is_started);
        let context = match &mut self.context {
            Some(context) => context,
            none => none.insert(CCtx::try_create()?),
        };
        if starts {
            context.reset(ResetDirective::SessionOnly).ok()?;
            PARAMETERS.into_iter().try_for_each(|parameter| context.set_parameter(parameter).map(drop)).ok()?;
        }
        let (header, mut len, mut crc) = (out.len(), 0, 0);
        out.extend_from_slice(&[0; HEADER_BYTES]);
        let mut step = |input: &mut InBuffer<'_>, directive| {
            out.reserve(OUTPUT_STEP_BYTES);
            let end = out.len();
            context.compress_stream2(&mut OutBuffer::around_pos(out, end), input, directive).ok()
        };
        for piece in pieces {
            len = Some(len + piece.len()).filter(|len| *len <= Block::BYTES_MAX)?;
            crc = crc32c_append(crc, piece);
            let mut input = InBuffer::around(piece);
            while input.pos() < piece.len() {
                step(&mut input, ZSTD_e_continue)?;
            }
        }
        while step(&mut InBuffer::around(&[]), ZSTD_e_flush)? > 0 {}
        let first = len as u32 | if starts { STARTS } else { 0 };
        out[header..][..HEADER_BYTES].copy_from_slice([first, crc].map(u32::to_le_bytes).as_flattened());
        self.is_started = true;
        Some(())
    }
}

/// The reading end of a stream. It allocates its buffers on first use.
#[derive(Default)]
pub struct Decompressor {
    context: Option<DCtx<'static>>,
    piece: Vec<u8>,
    is_started: bool,
}

impl Decompressor {
    /// Passes the contents of the stream's next block to `each` in pieces, never more than the block states. Returns
    /// `None` unless they have the stated length and checksum; they must then be discarded, and the stream ends.
    pub fn decompress(&mut self, block: Block<'_>, mut each: impl FnMut(&[u8])) -> Option<()> {
        if !std::mem::take(&mut self.is_started) && !block.starts {
            return None;
        }
        let context = match &mut self.context {
            Some(context) => context,
            none => none.insert(DCtx::try_create()?),
        };
        if block.starts {
            context.reset(ResetDirective::SessionOnly).ok()?;
            context.set_parameter(DParameter::WindowLogMax(WINDOW_LOG)).ok()?;
        }
        let (mut input, mut left, mut crc) = (InBuffer::around(block.data), block.decoded_len, 0);
        loop {
            self.piece.clear();
            self.piece.reserve(PIECE_BYTES);
            context.decompress_stream(&mut OutBuffer::around(&mut self.piece), &mut input).ok()?;
            left = left.checked_sub(self.piece.len())?;
            crc = crc32c_append(crc, &self.piece);
            each(&self.piece);
            if input.pos() == block.data.len() && self.piece.len() < self.piece.capacity() {
                break;
            }
        }
        self.is_started = left == 0 && crc == block.crc;
        self.is_started.then_some(())
    }
}

impl fmt::Debug for Decompressor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Decompressor").field("is_started", &self.is_started).finish_non_exhaustive()
    }
}
