//! Provides the parts of compression that the revision log, the write-ahead log and the peer transport share.
//!
//! Compression changes only how bytes are stored and sent. Every reader decodes regardless of the setting, so members
//! may differ in what they compress.

mod gate;
mod stream;
#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

pub use self::gate::Gate;
pub use self::stream::{Block, Compressor, Decompressor};

/// Shorter data is never compressed.
pub const INPUT_BYTES_MIN: usize = 256;

/// A destination of compressed data.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Part {
    Store,
    Wal,
    Peers,
}

/// The bytes written to one [`Part`] since compression started, including those that were left uncompressed.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct Totals {
    pub input: u64,
    pub output: u64,
}

impl Totals {
    /// Returns the input bytes per output byte, or `None` if nothing was written.
    pub fn ratio(self) -> Option<f64> {
        (self.input > 0 && self.output > 0).then(|| self.input as f64 / self.output as f64)
    }
}

/// One member's compression switch and counters. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Compression(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    is_requested: bool,
    is_active: AtomicBool,
    totals: [(AtomicU64, AtomicU64); 3],
}

impl Compression {
    /// Creates a switch that stays off until [`Compression::permit`].
    pub fn new(is_requested: bool) -> Self {
        Self(Arc::new(Shared { is_requested, ..Shared::default() }))
    }

    /// Creates a switch that is on.
    pub fn active() -> Self {
        let compression = Self::new(true);
        compression.permit(true);
        compression
    }

    /// Sets whether every possible reader can decode compressed data. Compression is then active if it was requested.
    pub fn permit(&self, is_permitted: bool) {
        let is_active = is_permitted && self.0.is_requested;
        if self.is_active() != is_active {
            self.0.is_active.store(is_active, Ordering::Release);
        }
    }

    pub fn is_requested(&self) -> bool {
        self.0.is_requested
    }

    #[inline]
    pub fn is_active(&self) -> bool {
        self.0.is_active.load(Ordering::Acquire)
    }

    /// Records that `input` bytes were written as `output` bytes.
    pub fn count(&self, part: Part, input: u64, output: u64) {
        let totals = &self.0.totals[part as usize];
        totals.0.fetch_add(input, Ordering::Relaxed);
        totals.1.fetch_add(output, Ordering::Relaxed);
    }

    pub fn totals(&self, part: Part) -> Totals {
        let (input, output) = &self.0.totals[part as usize];
        Totals { input: input.load(Ordering::Relaxed), output: output.load(Ordering::Relaxed) }
    }
}

/// Returns whether `output` is small enough, compared with `input`, to justify the cost of decoding it.
pub(crate) fn is_worthwhile(input: usize, output: usize) -> bool {
    output <= input - input / 8
}
