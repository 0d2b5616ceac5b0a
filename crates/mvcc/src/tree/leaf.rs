//! Defines a leaf of the index and reads its entries: a key's newest revision, and the older ones not yet compacted.

use std::sync::Arc;

use cetera_storage::revision::Revision;

use super::histories::{Draft, Histories};
use super::keys::Keys;
use super::{Key, LEAF_MAX, Records, Sums, Totals};
use crate::past::{KeyRevision, Revisions};

/// Keys and their revisions. A clone shares both until it changes them.
#[derive(Clone, Debug)]
pub(super) struct Leaf {
    pub(super) keys: Arc<Keys<LEAF_MAX>>,
    pub(super) histories: Histories,
}

impl Leaf {
    /// Creates a leaf from consecutive entries of other leaves.
    pub(super) fn new(entries: &[KeyEntry<'_>]) -> Self {
        let keys: Vec<_> = entries.iter().map(|entry| entry.key()).collect();
        let mut draft = Draft::new();
        for entry in entries {
            let (recent, past) = entry.revisions().split();
            draft.push(recent, past.cloned());
        }
        Leaf { keys: Arc::new(Keys::new(&keys)), histories: draft.pack() }
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.histories.len()
    }

    #[inline]
    pub(super) fn entry(&self, at: usize) -> KeyEntry<'_> {
        KeyEntry { leaf: self, at }
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = KeyEntry<'_>> {
        (0..self.len()).map(|at| self.entry(at))
    }
}

/// A reference to a key and its revisions. Each method decodes only what it needs.
#[derive(Copy, Clone, Debug)]
pub struct KeyEntry<'a> {
    pub(super) leaf: &'a Leaf,
    pub(super) at: usize,
}

impl<'a> KeyEntry<'a> {
    #[inline]
    pub fn key(self) -> Key<'a> {
        self.leaf.keys.get(self.at)
    }

    #[inline(always)]
    pub fn newest(self) -> KeyRevision {
        self.leaf.histories.newest(self.at)
    }

    #[inline]
    pub(crate) fn is_live(self) -> bool {
        !self.newest().is_tombstone()
    }

    /// Iterates over all revisions, newest first.
    #[inline(always)]
    pub fn revisions(self) -> Revisions<'a> {
        self.leaf.histories.revisions(self.at)
    }

    /// Iterates over the revisions at or before `main`, newest first. Finding the first takes O(log n).
    pub(crate) fn revisions_at(self, main: i64) -> Revisions<'a> {
        self.revisions().at_or_before(main)
    }

    /// Returns the key's state at the end of revision `main`, or `None` if it was not yet created, was deleted, or has
    /// been compacted. O(log n) in the number of the key's revisions.
    #[inline(always)]
    pub fn at(self, main: i64) -> Option<KeyRevision> {
        let revision = self.revision_at(main)?;
        if revision.is_tombstone() { None } else { Some(revision) }
    }

    /// Returns the newest revision at or before `main`, including tombstones.
    #[inline(always)]
    pub(crate) fn revision_at(self, main: i64) -> Option<KeyRevision> {
        let newest = self.newest();
        if newest.modified.main <= main { Some(newest) } else { self.older_at(main) }
    }

    /// Returns how many of the newest revisions survive a compaction at `watermark` (contract D-1, etcd
    /// `keyIndex.compact`). O(log n).
    ///
    /// A compaction drops all revisions older than the newest one at or before the watermark, and that one too if it is
    /// a tombstone below the watermark. A tombstone exactly at the watermark is kept, as is everything newer.
    pub fn kept(self, watermark: i64) -> usize {
        let older = self.revisions_at(watermark);
        self.revisions().len() - older.len() + kept_of(older, watermark)
    }

    /// Returns the oldest revision at or before `watermark` that a compaction keeps, if any. All newer revisions are
    /// kept too. O(log n).
    pub(crate) fn kept_from(self, watermark: i64) -> Option<Revision> {
        let mut older = self.revisions_at(watermark);
        older.nth(kept_of(older.clone(), watermark).checked_sub(1)?).map(|revision| revision.modified)
    }

    /// Returns the revision at or before the watermark `compacted` that HashKV includes: the newest one if it is a put,
    /// unless there is a tombstone exactly at the watermark (etcd `keyIndex.keep`).
    pub(crate) fn hashed_below(self, compacted: i64) -> Option<Revision> {
        let older = self.revisions_at(compacted);
        let newest = older.clone().next()?;
        let deleted_at_watermark = older.take_while(|r| r.modified.main == compacted).any(|r| r.is_tombstone());
        (!newest.is_tombstone() && !deleted_at_watermark).then_some(newest.modified)
    }

    /// Returns the totals of the key if it is live, or zeros.
    #[inline(always)]
    pub(crate) fn totals(self) -> Totals {
        Totals::of(&self.newest())
    }

    /// Returns the totals of all revisions.
    #[inline]
    pub(crate) fn records(self) -> Records {
        let revisions = self.revisions();
        Records { revisions: revisions.len() as u64, bytes: revisions.bytes() }
    }

    /// Returns this entry's contribution to the tree's sums.
    pub(super) fn sums(self) -> Sums {
        Sums { live: self.totals(), all: self.records() }
    }

    #[inline(never)]
    fn older_at(self, main: i64) -> Option<KeyRevision> {
        self.revisions_at(main).next()
    }
}

/// Returns how many of `older`, the revisions at or before `watermark`, survive a compaction.
fn kept_of(mut older: Revisions<'_>, watermark: i64) -> usize {
    // One transaction may delete a key and put it again. etcd keeps the oldest tombstone exactly at the watermark and
    // all later generations, so keep everything back to that tombstone.
    let at_watermark = older.clone().take_while(|revision| revision.modified.main == watermark);
    match at_watermark.enumerate().filter(|(_, revision)| revision.is_tombstone()).last() {
        Some((newer, _)) => newer + 1,
        None => usize::from(older.next().is_some_and(|newest| !newest.is_tombstone())),
    }
}
