//! Builds a store from the records of an etcd snapshot, preserving their revisions.
//!
//! The input is untrusted. A record that this crate would not have written is rejected, because later reads assume that
//! all records are well formed. Missing records cannot be detected.

use bytes::BytesMut;
use cetera_storage::revision::Revision;
use cetera_storage::revlog::{LogError, Record, RevLog};

use crate::encode::KeyValueRef;
use crate::hash::record_hash;
use crate::past::KeyRevision;
use crate::store::{Compaction, Store};

/// Maximum length of a record's payload, in bytes.
const PAYLOAD_BYTES_MAX: usize = 1 << 30;
/// Maximum sub and main revisions. The main limit leaves room for later revisions.
const SUB_MAX: i64 = i32::MAX as i64;
const MAIN_MAX: i64 = i64::MAX / 2;
/// Records are flushed at this size, because only a flush reports a full disk. Appends would keep buffering them.
const FLUSH_BYTES: u64 = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error("{0}")]
    Log(LogError),
    #[error("revision {}, change {}: {reason}", .revision.main, .revision.sub)]
    Record { revision: Revision, reason: &'static str },
}

pub struct StoreImport {
    store: Store,
    last: Revision,
    /// The current record, re-encoded by this crate for comparison.
    written: BytesMut,
    unflushed_bytes: u64,
}

impl StoreImport {
    /// Starts an import into an empty log.
    pub fn new(log: RevLog) -> Self {
        Self { store: Store::create(log), last: Revision::default(), written: BytesMut::new(), unflushed_bytes: 0 }
    }

    /// Adds the next record, in revision order, and returns its key-value pair. A record without a payload has no key
    /// and only raises the revision of a restored store (`etcdutl snapshot restore --bump-revision`).
    pub fn record<'a>(&mut self, record: &Record<'a>) -> Result<KeyValueRef<'a>, ImportError> {
        let Record { revision, tombstone, payload } = *record;
        let pair = self.check(record).map_err(|reason| ImportError::Record { revision, reason })?;
        let (created, version) = match payload {
            _ if tombstone => (0, 0),
            [] => (revision.main, 1),
            _ => (pair.create_revision, pair.version),
        };
        let location = self.store.log.append(revision, tombstone, &[payload]);
        self.store.sum = self.store.sum.wrapping_add(record_hash(revision, tombstone, payload));
        let newest = KeyRevision { modified: revision, created, version, location };
        self.store.index.push(pair.key, |_| newest);
        self.last = revision;
        self.unflushed_bytes += location.record_bytes();
        if self.unflushed_bytes >= FLUSH_BYTES {
            self.flush().map_err(ImportError::Log)?;
        }
        Ok(pair)
    }

    /// Writes the buffered records to the log.
    pub fn flush(&mut self) -> Result<(), LogError> {
        self.unflushed_bytes = 0;
        self.store.log.flush()
    }

    fn check<'a>(&mut self, record: &Record<'a>) -> Result<KeyValueRef<'a>, &'static str> {
        let Record { revision, tombstone, payload } = *record;
        if revision <= self.last || revision.main < 1 || revision.sub < 0 {
            return Err("the revision is not greater than the previous one");
        }
        if revision.sub > SUB_MAX || revision.main > MAIN_MAX {
            return Err("the revision is out of range");
        }
        if payload.len() > PAYLOAD_BYTES_MAX {
            return Err("its value is too long");
        }
        let pair = KeyValueRef::decode(payload).ok_or("its value is not a key-value pair")?;
        self.written.clear();
        pair.encode(&mut self.written);
        if self.written != payload {
            return Err("its key-value pair has unknown fields or is not in etcd's encoding");
        }
        let expected = KeyValueRef { key: pair.key, ..KeyValueRef::default() };
        match (pair.key, payload) {
            ([], []) if !tombstone => Ok(pair),
            ([], _) => Err("it has no key"),
            _ if tombstone && pair != expected => Err("the tombstone has fields other than the key"),
            _ if tombstone => Ok(pair),
            _ if pair.mod_revision != revision.main => Err("its key-value pair belongs to another revision"),
            _ if !(1..=revision.main).contains(&pair.create_revision) || pair.version < 1 => {
                Err("its key-value pair has an invalid create revision or version")
            }
            _ => Ok(pair),
        }
    }

    /// Returns the store at its last revision. `finished` is the last completed compaction, and `scheduled` the last
    /// requested one. The store's compaction passes do any remaining work.
    pub fn finish(mut self, finished: Option<i64>, scheduled: Option<i64>) -> Store {
        let finished = finished.filter(|revision| (0..=MAIN_MAX).contains(revision)).unwrap_or(-1);
        let watermark = scheduled.filter(|revision| (0..=MAIN_MAX).contains(revision)).unwrap_or(-1).max(finished);
        // A compaction may have dropped the last records, even before it finished. The store had reached its revision.
        self.store.current = self.store.current.max(self.last.main).max(watermark);
        self.store.compaction = Compaction { watermark, finished, ..Compaction::default() };
        self.store
    }
}
