//! Avoids spending CPU time on data that will not shrink, such as encrypted values.

use super::{INPUT_BYTES_MIN, is_worthwhile};

const SAMPLE_BYTES: usize = 128;
/// A sample has about 100 distinct bytes if the data is random, and fewer than 64 if it is text.
const RANDOM_DISTINCT_MIN: u32 = 76;
const SKIPS_MAX: u32 = 255;

/// Decides which data to compress. Data that looks random may still repeat earlier data, so it is tried too, with
/// exponential backoff.
#[derive(Debug, Default)]
pub struct Gate {
    /// The random-looking inputs to skip before the next attempt, and the number that the last failure set.
    skips: u32,
    backoff: u32,
    /// Whether the last admitted input looked random.
    is_probing: bool,
}

impl Gate {
    /// Returns whether to compress `pieces`, which total `len` bytes. If so, report the result with [`Gate::record`].
    pub fn admits<'a>(&mut self, pieces: impl IntoIterator<Item = &'a [u8]>, len: usize) -> bool {
        if len < INPUT_BYTES_MIN {
            return false;
        }
        self.is_probing = looks_random(pieces, len);
        let skips = self.is_probing && self.skips > 0;
        self.skips -= u32::from(skips);
        !skips
    }

    /// Records that `input` admitted bytes were compressed to `output` bytes.
    pub fn record(&mut self, input: usize, output: usize) {
        if std::mem::take(&mut self.is_probing) {
            self.backoff = if is_worthwhile(input, output) { 0 } else { (2 * self.backoff + 1).min(SKIPS_MAX) };
            self.skips = self.backoff;
        }
    }
}

fn looks_random<'a>(pieces: impl IntoIterator<Item = &'a [u8]>, len: usize) -> bool {
    let (stride, mut seen, mut at) = (len / SAMPLE_BYTES, [0_u64; 4], 0);
    for piece in pieces {
        while let Some(byte) = piece.get(at) {
            seen[usize::from(byte / 64)] |= 1 << (byte % 64);
            at += stride;
        }
        at -= piece.len();
    }
    seen.iter().map(|word| word.count_ones()).sum::<u32>() >= RANDOM_DISTINCT_MIN
}
