//! Seeded random streams. Each component has its own, so that a change in one does not affect the others.

use cetera_rng::Rng;

/// Identifies a random stream.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Stream {
    /// The options of a run.
    Options = 1,
    /// Delays, losses and thread scheduling.
    World = 2,
    /// The kinds and times of faults.
    Nemesis = 3,
    /// The operator's tasks.
    Operator = 4,
    /// The actions of a runbook.
    Runbook = 5,
    /// The backup's options, and the faults and delays of its store.
    Backup = 6,
    /// The sites and faults of a wide-area run.
    Networks = 7,
    /// The sizes, writes and incidents of a run with finite volumes.
    Volumes = 8,
    /// The features that a seed mixes in.
    Features = 9,
    /// The choices that only runs with mixed features make.
    Mixing = 10,
    /// Each client's stream is this number plus its index.
    Clients = 1_000,
}

/// A deterministic random number generator for one stream.
#[derive(Clone, Debug)]
pub struct SimRng(Rng);

impl SimRng {
    pub fn new(seed: u64, stream: Stream) -> Self {
        Self::numbered(seed, stream, 0)
    }

    /// Returns the generator for one of several instances, such as clients.
    pub fn numbered(seed: u64, stream: Stream, number: u64) -> Self {
        let mut rng = Rng::new(seed ^ (stream as u64 + number).wrapping_mul(0xa076_1d64_78bd_642f));
        rng.next_u64();
        Self(rng)
    }

    pub fn bits(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number in `[0, below)`, or 0 if `below` is 0.
    pub fn below(&mut self, below: u64) -> u64 {
        // The modulo bias is below 2^-32 for all bounds used here.
        self.0.next_u64() % below.max(1)
    }

    /// A number in `[low, high]`.
    pub fn within(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// A number in `[low, high]`, mostly near `low`.
    pub fn skewed(&mut self, low: u64, high: u64) -> u64 {
        let span = high.saturating_sub(low);
        let part = self.below(1 << 16);
        low + ((u128::from(span) * u128::from(part * part * part)) >> 48) as u64
    }

    /// Returns true with a probability of `per_mille` in 1,000.
    pub fn chance(&mut self, per_mille: u64) -> bool {
        self.below(1_000) < per_mille
    }

    /// Returns an index below `len`, which must not be 0.
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.index(last + 1));
        }
    }

    pub fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.index(of.len())]
    }
}
