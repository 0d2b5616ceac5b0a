//! Computes the store's two hashes: etcd's HashKV and the incrementally maintained record sum.
//!
//! # HashKV
//!
//! HashKV is the CRC-32C of `"key"` followed by each included record in revision order. A record contributes its
//! 17-byte revision (big-endian main, `_`, big-endian sub), `t` if it is a tombstone, and its payload. At hash revision
//! R with compaction watermark C, these rules select the records (etcd `kvHasher.WriteKeyValue`; contract D-3, M-5):
//!
//! * Records above R are excluded. All records in (C, R] are included, even tombstones.
//! * A record at or below C is included only if it is the newest state of a key that is live *at R*. A record that
//!   survives the compaction but is superseded by R is excluded, although it is still on disk.
//! * If no key is live at R, etcd interprets its empty keep-set as "no compaction scheduled" and includes everything
//!   that the compaction kept: the newest put of each key that is live *at C*.
//! * A tombstone exactly at C is never included. Older etcd members drop it and newer ones keep it, and both must
//!   agree.
//!
//! The rules are evaluated by index lookups, so the result does not depend on the progress of the background compaction
//! pass. The log may still contain any number of compacted records.
//!
//! A compaction at C also records the hash at C as it was just before, using the previous watermark. The last ten of
//! these hashes are served even after their revisions are compacted (D-4). As in etcd, they are kept only in memory.
//! The empty keep-set rule does not apply to them, because a compaction's keep-set contains at least the tombstone at
//! C.
//!
//! # Record sum
//!
//! The record sum is the sum of a 64-bit hash of every record that compaction has not dropped, so it is free to query
//! and independent of the order in which records are added and removed. A compaction pass accumulates dropped records
//! in a second sum until it finishes. The record sum therefore always describes a state that every member reaches, and
//! two sums are comparable only at the same revision and finished watermark.

use std::{ops::ControlFlow, sync::Arc};

use cetera_storage::{crc, revision::Revision, revlog::Record};

use crate::{
    encode::key_of_payload,
    error::MvccError,
    tree::KeyEnd,
    view::{HashKv, View},
};

/// Number of compaction hashes retained (etcd `hashStorageMaxSize`).
const KEPT_HASHES: usize = 10;

impl View {
    /// Returns HashKV at `revision`, or at the latest revision for 0 or less (contract M-5). Scans the log up to that
    /// revision, which takes seconds on a large store.
    pub fn hash_kv(&self, revision: i64) -> Result<HashKv, MvccError> {
        if let Some(kept) = self.compaction_hash(revision).filter(|_| revision > 0) {
            return Ok(kept);
        }
        if revision > 0 && revision < self.compacted {
            return Err(MvccError::Compacted);
        }
        if revision > self.current {
            return Err(MvccError::FutureRevision);
        }
        let revision = if revision <= 0 { self.current } else { revision };
        let any_alive = self.index.range(&[], KeyEnd::Open).any(|entry| entry.hashed_below(revision).is_some());
        self.compute_hash(revision, if any_alive { revision } else { self.compacted })
    }

    /// Returns the hash that a compaction at `revision` recorded, if it is still retained (contract D-4).
    pub fn compaction_hash(&self, revision: i64) -> Option<HashKv> {
        self.hashes.iter().find(|kept| kept.hash_revision == revision).copied()
    }

    /// Computes the hash. At or below the watermark, it includes only the newest puts of the keys that are live at
    /// `keep_at`.
    fn compute_hash(&self, revision: i64, keep_at: i64) -> Result<HashKv, MvccError> {
        let mut hash = crc::crc32c(b"key");
        self.log.scan(Revision::default(), &mut |_, record| {
            if record.revision.main > revision {
                return ControlFlow::Break(());
            }
            let counts = record.revision.main > self.compacted || !record.tombstone && self.keeps(&record, keep_at);
            if counts {
                hash = append_record(hash, &record);
            }
            ControlFlow::Continue(())
        })?;
        Ok(HashKv { hash, hash_revision: revision, compact_revision: self.compacted })
    }

    fn keeps(&self, record: &Record<'_>, at: i64) -> bool {
        let entry = self.index.get(key_of_payload(record.payload));
        entry.and_then(|entry| entry.hashed_below(at)) == Some(record.revision)
    }
}

fn append_record(hash: u32, record: &Record<'_>) -> u32 {
    let mut key = [0; 18];
    key[..8].copy_from_slice(&record.revision.main.to_be_bytes());
    key[8] = b'_';
    key[9..17].copy_from_slice(&record.revision.sub.to_be_bytes());
    key[17] = b't';
    let key = if record.tombstone { &key[..] } else { &key[..17] };
    crc::crc32c_append(crc::crc32c_append(hash, key), record.payload)
}

/// A background job that computes a compaction's hash. It holds a snapshot from before the compaction, so run or drop
/// it promptly.
pub struct CompactionHash {
    before: View,
    revision: i64,
}

impl CompactionHash {
    pub(crate) fn new(before: View, revision: i64) -> Self {
        Self { before, revision }
    }

    /// Scans the log up to the compacted revision. Pass the result to
    /// [`Store::remember_hash`](crate::Store::remember_hash).
    pub fn run(self) -> Result<HashKv, MvccError> {
        self.before.compute_hash(self.revision, self.revision)
    }
}

/// Returns `hashes` with `hash` added, keeping the ten with the highest revisions (etcd `hashStorage.Store`).
pub(crate) fn remember(hashes: &[HashKv], hash: HashKv) -> Arc<[HashKv]> {
    let mut kept: Vec<_> = hashes.iter().copied().filter(|kept| kept.hash_revision != hash.hash_revision).collect();
    kept.push(hash);
    kept.sort_by_key(|kept| kept.hash_revision);
    kept.drain(..kept.len().saturating_sub(KEPT_HASHES));
    kept.into()
}

/// Hashes one record for the record sum, by multiplying and folding 64-bit words.
pub(crate) fn record_hash(revision: Revision, tombstone: bool, payload: &[u8]) -> u64 {
    const SECRET: [u64; 4] =
        [0xa076_1d64_78bd_642f, 0xe703_7ed1_a0b4_28db, 0x8ebc_6af0_9c88_c6e3, 0x5899_65cc_7537_4cc3];
    let fold = |a: u64, b: u64| {
        let product = u128::from(a) * u128::from(b);
        product as u64 ^ (product >> 64) as u64
    };
    let place = revision.sub as u64 * 2 + u64::from(tombstone);
    let mut hash = fold(revision.main as u64 ^ SECRET[0], place ^ SECRET[1]);
    let (chunks, rest) = payload.as_chunks::<16>();
    for chunk in chunks {
        hash = fold(word(&chunk[..8]) ^ SECRET[2], word(&chunk[8..]) ^ hash);
    }
    let (low, high) = rest.split_at(rest.len().min(8));
    hash = fold(word(low) ^ SECRET[3], word(high) ^ hash);
    fold(hash ^ payload.len() as u64, SECRET[1])
}

/// Reads up to eight bytes as a little-endian integer.
fn word(bytes: &[u8]) -> u64 {
    let mut word = [0; 8];
    word[..bytes.len()].copy_from_slice(bytes);
    u64::from_le_bytes(word)
}
