//! A store from the records of another one, with their own revisions: what a snapshot of etcd holds.
//!
//! Nothing is believed: a record that this crate would not have written itself is refused, because later it would be taken
//! for one. Whether records are missing nobody can tell.

use std::fmt;

use bytes::BytesMut;
use cetera_storage::revision::Revision;
use cetera_storage::revlog::{LogError, Record, RevLog};

use crate::encode::KeyValueRef;
use crate::hash::record_hash;
use crate::past::KeyRevision;
use crate::store::{Compaction, Store};
use crate::tree::KeyEntry;

/// Longest payload of a record. Bytes.
const PAYLOAD_BYTES_MAX: usize = 1 << 30;
/// Changes of one transaction, and the highest revision: others must have room behind it.
const SUB_MAX: i64 = i32::MAX as i64;
const MAIN_MAX: i64 = i64::MAX / 2;

/// Why records did not become a store.
#[derive(Debug)]
pub enum ImportError {
    /// The revision log failed.
    Log(LogError),
    /// A record is not one of etcd's.
    Record {
        /// Which one.
        revision: Revision,
        /// What is wrong with it.
        flaw: &'static str,
    },
}

impl fmt::Display for ImportError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Log(error) => error.fmt(f),
            Self::Record { revision: Revision { main, sub }, flaw } => {
                write!(f, "revision {main}, change {sub}: {flaw}")
            }
        }
    }
}

impl std::error::Error for ImportError {}

/// See the module.
pub struct StoreImport {
    store: Store,
    last: Revision,
    /// A record as this crate writes it.
    written: BytesMut,
}

impl StoreImport {
    /// Over an empty log.
    pub fn new(log: RevLog) -> Self {
        Self { store: Store::create(log), last: Revision::default(), written: BytesMut::new() }
    }

    /// Takes the next record, in the order of revisions; returns what it says. One without a payload stands for no key: such
    /// a record raises the revision of a restored store (`etcdutl snapshot restore --bump-revision`).
    pub fn record<'a>(&mut self, record: &Record<'a>) -> Result<KeyValueRef<'a>, ImportError> {
        let Record { revision, tombstone, payload } = *record;
        let pair = self.check(record).map_err(|flaw| ImportError::Record { revision, flaw })?;
        let (created, version) = match payload {
            _ if tombstone => (0, 0),
            [] => (revision.main, 1),
            _ => (pair.create_revision, pair.version),
        };
        let location = self.store.log.append(revision, tombstone, &[payload]);
        self.store.sum = self.store.sum.wrapping_add(record_hash(revision, tombstone, payload));
        let newest = KeyRevision { modified: revision, created, version, location };
        self.store.index.upsert(pair.key, |old| match old {
            Some(old) => old.followed_by(newest),
            None => KeyEntry::new(newest, None),
        });
        self.last = revision;
        Ok(pair)
    }

    fn check<'a>(&mut self, record: &Record<'a>) -> Result<KeyValueRef<'a>, &'static str> {
        let Record { revision, tombstone, payload } = *record;
        if revision <= self.last || revision.main < 1 || revision.sub < 0 {
            return Err("not behind the revision before it");
        }
        if revision.sub > SUB_MAX || revision.main > MAIN_MAX {
            return Err("too high for a revision");
        }
        if payload.len() > PAYLOAD_BYTES_MAX {
            return Err("too long");
        }
        let pair = KeyValueRef::decode(payload).ok_or("its value is not a key-value pair")?;
        self.written.clear();
        pair.encode(&mut self.written);
        if self.written != payload {
            return Err("its key-value pair has fields that are not known, or not written as etcd writes them");
        }
        let expected = KeyValueRef { key: pair.key, ..KeyValueRef::default() };
        match (pair.key, payload) {
            ([], []) if !tombstone => Ok(pair),
            ([], _) => Err("it has no key"),
            _ if tombstone && pair != expected => Err("a deletion with more than a key"),
            _ if tombstone => Ok(pair),
            _ if pair.mod_revision != revision.main => Err("its key-value pair belongs to another revision"),
            _ if !(1..=revision.main).contains(&pair.create_revision) || pair.version < 1 => {
                Err("its key-value pair contradicts itself")
            }
            _ => Ok(pair),
        }
    }

    /// The store at the last revision. `finished`: where the last compaction was that is through; `scheduled`: where the last
    /// one was asked for. What is left of that is done by the store's passes.
    pub fn finish(mut self, finished: Option<i64>, scheduled: Option<i64>) -> Store {
        let finished = finished.filter(|revision| (0..=MAIN_MAX).contains(revision)).unwrap_or(-1);
        let watermark = scheduled.filter(|revision| (0..=MAIN_MAX).contains(revision)).unwrap_or(-1).max(finished);
        // A compaction may have dropped the last records, even before it finished. The store had reached its revision.
        self.store.current = self.store.current.max(self.last.main).max(watermark);
        self.store.compaction = Compaction { watermark, finished, ..Compaction::default() };
        self.store
    }
}
