//! Records how far each key has grown while its prefix was full.
//!
//! Kubernetes adds a timestamp to a pod before it deletes it, so freeing space can first take a little more. Each key
//! has its own allowance for that, which other keys cannot use up. `kv/growth.rs` decides when it applies.
//!
//! Invariant: every record belongs to a live key.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Buf as _, BufMut as _};

use crate::hash::{Kind, fingerprint};

/// A key may double, within these bounds. The upper one fits a terminating pod's timestamps and last status.
const ALLOWANCE_BYTES_MIN: i64 = 256;
pub const ALLOWANCE_BYTES_MAX: i64 = 1_024;
const RECORD_BYTES: usize = 10;
/// A chunk stays below 1 MiB.
const CHUNK_RECORDS: usize = 100_000;

#[derive(Clone, Default)]
pub(crate) struct Allowances {
    /// The bytes spent, by the key's fingerprint. Keys that collide share an allowance.
    spent: Arc<BTreeMap<u64, u16>>,
    sum: u64,
}

fn id_of(key: &[u8]) -> u64 {
    fingerprint(Kind::Allowance, &[], key)
}

impl Allowances {
    /// Returns how much more a key whose stored size is `bytes` may grow.
    pub(crate) fn left(&self, key: &[u8], bytes: i64) -> i64 {
        let spent = self.spent(id_of(key));
        (bytes - spent).clamp(ALLOWANCE_BYTES_MIN, ALLOWANCE_BYTES_MAX) - spent
    }

    /// Spends part of a key's allowance, or returns it if `bytes` is negative.
    pub(crate) fn spend(&mut self, key: &[u8], bytes: i64) {
        let id = id_of(key);
        self.set(id, (self.spent(id) + bytes).clamp(0, ALLOWANCE_BYTES_MAX) as u16);
    }

    pub(crate) fn forget(&mut self, key: &[u8]) {
        if !self.spent.is_empty() {
            self.set(id_of(key), 0);
        }
    }

    /// Returns the part of the state hash that covers the records. It is 0 if there are none.
    pub(crate) fn sum(&self) -> u64 {
        self.sum
    }

    /// Encodes the records as the chunks of a checkpoint.
    pub(crate) fn chunks(&self) -> impl Iterator<Item = Vec<u8>> {
        let mut records = self.spent.iter();
        std::iter::from_fn(move || {
            let mut chunk = Vec::new();
            for (id, spent) in records.by_ref().take(CHUNK_RECORDS) {
                chunk.put_u64_le(*id);
                chunk.put_u16_le(*spent);
            }
            (!chunk.is_empty()).then_some(chunk)
        })
    }

    pub(crate) fn read_chunk(&mut self, mut chunk: &[u8]) -> Result<(), &'static str> {
        while chunk.len() >= RECORD_BYTES {
            self.set(chunk.get_u64_le(), chunk.get_u16_le());
        }
        if chunk.is_empty() { Ok(()) } else { Err("truncated allowance record") }
    }

    fn spent(&self, id: u64) -> i64 {
        self.spent.get(&id).copied().map_or(0, i64::from)
    }

    fn set(&mut self, id: u64, spent: u16) {
        if self.spent(id) == i64::from(spent) {
            return;
        }
        let hash = |spent: u16| if spent == 0 { 0 } else { fingerprint(Kind::Allowance, &[id, spent.into()], b"") };
        let records = Arc::make_mut(&mut self.spent);
        let old = if spent == 0 { records.remove(&id) } else { records.insert(id, spent) };
        self.sum = self.sum.wrapping_sub(old.map_or(0, hash)).wrapping_add(hash(spent));
    }
}
