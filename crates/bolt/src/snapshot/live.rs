//! Counts the keys that are live after the last record, in bounded memory.
//!
//! The set of all keys may exceed the memory limit. When the set is full, the half whose fingerprints have the next bit
//! set is deferred, and counted in another pass over the records.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hasher};

/// The state of one counting pass.
#[derive(Debug, Default)]
pub(super) struct Live {
    /// The 128-bit fingerprints of the keys that are live so far.
    keys: HashSet<u128>,
    part: Part,
    put_off: Vec<Part>,
}

/// The partition of keys whose fingerprints equal `bits` in all positions below `bit`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Part {
    bits: u128,
    bit: u128,
}

impl Default for Part {
    fn default() -> Self {
        Self { bits: 0, bit: 1 }
    }
}

impl Part {
    pub(super) fn contains(self, key: u128) -> bool {
        key & (self.bit - 1) == self.bits
    }

    /// Halves this partition, and returns the other half.
    pub(super) fn split(&mut self) -> Part {
        let bit = self.bit;
        self.bit <<= 1;
        Part { bits: self.bits | bit, bit: self.bit }
    }
}

impl Live {
    /// Starts a pass that counts only the keys in `part`.
    pub(super) fn new(part: Part) -> Self {
        Self { part, ..Self::default() }
    }

    /// Records a put or delete of `key`, keeping about `keys_max` keys in memory at most.
    pub(super) fn change(&mut self, key: &[u8], is_deleted: bool, keys_max: usize) {
        let key = fingerprint(key);
        if !self.part.contains(key) {
            return;
        }
        if is_deleted {
            self.keys.remove(&key);
        } else if self.keys.insert(key) && self.keys.len() > keys_max {
            self.put_off.push(self.part.split());
            self.keys.retain(|key| self.part.contains(*key));
        }
    }

    /// Returns the number of live keys and the partitions that remain to be counted.
    pub(super) fn finish(self) -> (u64, Vec<Part>) {
        (self.keys.len() as u64, self.put_off)
    }
}

/// Returns a 128-bit fingerprint, which is wide enough to make collisions negligible.
pub(super) fn fingerprint(key: &[u8]) -> u128 {
    let half = |salt: u8| {
        let mut hasher = DefaultHasher::new();
        hasher.write_u8(salt);
        hasher.write(key);
        u128::from(hasher.finish())
    };
    half(0) << 64 | half(1)
}
