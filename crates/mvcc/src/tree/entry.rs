//! Defines a key's index entry, which stores the newest revision inline and older revisions in a linked list.

use std::sync::Arc;

use cetera_storage::revision::Revision;
use cetera_storage::revlog::Location;

use super::{Records, Sums, Totals};
use crate::past::{KeyRevision, Past, narrow_sub};

/// A key's newest revision, its location in the revision log, and the older revisions that are not yet compacted.
#[derive(Clone, Debug)]
pub struct KeyEntry {
    main: i64,
    created: i64,
    version: i64,
    past: Option<Arc<Past>>,
    location: Location,
    sub: u32,
}

impl KeyEntry {
    /// Creates an entry with the revision `newest` and the older revisions `past`.
    ///
    /// # Panics
    /// If `past` is not older than `newest`, or the sub revision does not fit in 32 bits.
    pub fn new(newest: KeyRevision, past: Option<Arc<Past>>) -> Self {
        if let Some(past) = &past {
            let older = past.newest().modified;
            assert!(older < newest.modified, "past at {older:?}, newest at {:?}", newest.modified);
        }
        KeyEntry {
            main: newest.modified.main,
            created: newest.created,
            version: newest.version,
            past,
            location: newest.location,
            sub: narrow_sub(newest.modified.sub),
        }
    }

    pub fn first_put(modified: Revision, location: Location) -> Self {
        Self::new(KeyRevision { modified, created: modified.main, version: 1, location }, None)
    }

    /// Records a put, which adds a version to a live key or recreates a deleted one.
    pub fn put(self, modified: Revision, location: Location) -> Self {
        let (created, version) = if self.is_live() { (self.created, self.version + 1) } else { (modified.main, 1) };
        self.followed_by(KeyRevision { modified, created, version, location })
    }

    /// Records a delete of this key, which must be live. `location` refers to the tombstone's record.
    pub fn delete(self, modified: Revision, location: Location) -> Self {
        assert!(self.is_live(), "delete at {modified:?} of a key deleted at {:?}", self.modified());
        self.followed_by(KeyRevision { modified, created: 0, version: 0, location })
    }

    /// Adds `newest` and moves the previous newest revision into the history.
    pub(crate) fn followed_by(self, newest: KeyRevision) -> Self {
        let current = self.newest();
        Self::new(newest, Some(Past::push(self.past, current)))
    }

    pub fn modified(&self) -> Revision {
        Revision::new(self.main, i64::from(self.sub))
    }

    /// Returns the number of puts since creation, or 0 for a tombstone.
    pub fn version(&self) -> i64 {
        self.version
    }

    pub fn location(&self) -> Location {
        self.location
    }

    pub fn past(&self) -> Option<&Arc<Past>> {
        self.past.as_ref()
    }

    pub fn is_live(&self) -> bool {
        self.version > 0
    }

    pub fn newest(&self) -> KeyRevision {
        KeyRevision { modified: self.modified(), created: self.created, version: self.version, location: self.location }
    }

    pub fn revisions(&self) -> impl Iterator<Item = KeyRevision> + '_ {
        std::iter::once(self.newest()).chain(self.past.iter().flat_map(|past| past.iter()))
    }

    /// Returns the key's state at the end of revision `main`, or `None` if it was not yet created, was deleted, or has
    /// been compacted. O(log n) in the number of the key's revisions.
    pub fn at(&self, main: i64) -> Option<KeyRevision> {
        self.revision_at(main).filter(|revision| !revision.is_tombstone())
    }

    /// Returns the newest revision at or before `main`, including tombstones.
    pub fn revision_at(&self, main: i64) -> Option<KeyRevision> {
        if self.main <= main {
            return Some(self.newest());
        }
        self.past.as_deref()?.at_or_before(main).map(Past::newest)
    }

    /// Returns whether [`KeyEntry::trim`] would drop anything at `watermark`. O(log n).
    pub fn needs_trim(&self, watermark: i64) -> bool {
        match self.cut(watermark) {
            Cut::None => false,
            Cut::Everything => true,
            Cut::Keep(kept) => kept < self.count(),
        }
    }

    /// Drops the revisions that a compaction at `watermark` removes (contract D-1, etcd `keyIndex.compact`). These are
    /// all revisions older than the newest one at or before the watermark, and that one too if it is a tombstone below
    /// the watermark. A tombstone exactly at the watermark is kept, as is everything newer.
    ///
    /// Passes any dropped revisions to `dropped` as one list. Returns false if none remain, in which case the caller
    /// must remove the key; the entry still holds its newest revision, which was reported as dropped. O(kept) if
    /// anything is dropped.
    #[must_use]
    pub fn trim(&mut self, watermark: i64, dropped: &mut dyn FnMut(Arc<Past>)) -> bool {
        match self.cut(watermark) {
            Cut::None => true,
            Cut::Everything => {
                dropped(Past::push(self.past.take(), self.newest()));
                false
            }
            Cut::Keep(kept) => {
                if kept < self.count() {
                    let (past, rest) = self.past.take().expect("more than one revision").split(kept - 1);
                    self.past = past;
                    dropped(rest.expect("not all revisions are kept"));
                }
                true
            }
        }
    }

    /// Returns the oldest revision at or before `watermark` that [`KeyEntry::trim`] keeps, if any. All newer revisions
    /// are kept too. O(log n).
    pub fn kept_from(&self, watermark: i64) -> Option<Revision> {
        let newest = self.revision_at(watermark)?;
        let tombstones = self.not_newer_than(watermark, newest).filter(|revision| revision.is_tombstone());
        let oldest = tombstones.last().or((!newest.is_tombstone()).then_some(newest));
        oldest.map(|revision| revision.modified)
    }

    /// Returns the revision at or before the watermark `compacted` that HashKV includes: the newest one if it is a put,
    /// unless there is a tombstone exactly at the watermark (etcd `keyIndex.keep`).
    pub fn hashed_below(&self, compacted: i64) -> Option<Revision> {
        let newest = self.revision_at(compacted)?;
        let deleted_at_watermark = self.not_newer_than(compacted, newest).any(|r| r.is_tombstone());
        (!newest.is_tombstone() && !deleted_at_watermark).then_some(newest.modified)
    }

    /// Calls `change` for each revision, newest first, and stores any new location that it returns. Returns the number
    /// of changes.
    pub fn relocate(&mut self, change: &mut dyn FnMut(Revision, Location) -> Option<Location>) -> usize {
        let mut changed = 0;
        if let Some(to) = change(self.modified(), self.location) {
            self.location = to;
            changed = 1;
        }
        changed + self.past.as_mut().map_or(0, |past| past.relocate(change))
    }

    /// Returns this entry's contribution to the tree's sums.
    pub(super) fn sums(&self) -> Sums {
        Sums { live: self.totals(), all: self.records() }
    }

    /// Returns the totals of the key if it is live, or zeros.
    pub(crate) fn totals(&self) -> Totals {
        if self.is_live() { Totals { keys: 1, bytes: u64::from(self.location.len) } } else { Totals::default() }
    }

    /// Returns the totals of all revisions.
    pub(crate) fn records(&self) -> Records {
        let past = self.past.as_ref().map_or(0, |past| past.bytes());
        Records { revisions: self.count() as u64, bytes: u64::from(self.location.len) + past }
    }

    pub(super) fn check_invariants(&self) {
        assert_eq!(
            self.version == 0,
            self.created == 0,
            "version and create revision must both be zero or both be nonzero"
        );
        if let Some(past) = &self.past {
            assert!(past.newest().modified < self.modified());
            past.check_invariants();
        }
    }

    /// Returns a placeholder that occupies a slot while its entry is being replaced.
    pub(super) const fn vacant() -> Self {
        let location = Location { segment: 0, offset: 0, len: 0 };
        KeyEntry { main: 0, created: 0, version: 0, past: None, location, sub: 0 }
    }

    pub(crate) fn count(&self) -> usize {
        1 + self.past.as_ref().map_or(0, |past| past.count())
    }

    /// Iterates over the revisions with main revision `main`, given the newest revision at or before it.
    fn not_newer_than(&self, main: i64, newest: KeyRevision) -> impl Iterator<Item = KeyRevision> + '_ {
        let behind = if newest.modified == self.modified() {
            self.past.as_deref()
        } else {
            let node = self.past.as_deref().and_then(|past| past.at_or_before(main));
            node.and_then(|node| node.older()).map(|older| &**older)
        };
        let behind = behind.into_iter().flat_map(Past::iter);
        std::iter::once(newest).chain(behind).take_while(move |r| r.modified.main == main)
    }

    fn cut(&self, watermark: i64) -> Cut {
        let Some(newest) = self.revision_at(watermark) else {
            return Cut::None;
        };
        let newer = if newest.modified == self.modified() {
            0
        } else {
            let node = self.past.as_deref().and_then(|past| past.at_or_before(watermark));
            self.count() - node.expect("found above").count()
        };
        // One transaction may delete a key and put it again. etcd keeps the oldest tombstone exactly at the watermark
        // and all later generations, so keep everything back to that tombstone.
        let at_watermark = self.not_newer_than(watermark, newest).enumerate();
        let tombstone = at_watermark.filter(|(_, r)| r.is_tombstone()).last();
        match tombstone {
            Some((behind, _)) => Cut::Keep(newer + behind + 1),
            None if !newest.is_tombstone() => Cut::Keep(newer + 1),
            None if newer == 0 => Cut::Everything,
            None => Cut::Keep(newer),
        }
    }
}

/// The part of an entry that survives a compaction.
enum Cut {
    /// All revisions are newer than the watermark.
    None,
    /// No revision survives.
    Everything,
    /// This many of the newest revisions survive, at least one.
    Keep(usize),
}
