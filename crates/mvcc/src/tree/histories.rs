//! Stores the revisions of a leaf's keys.
//!
//! A key's revisions are in up to three places, from newest to oldest:
//!
//! 1. The leaf's run of [`Tombstones`]. Any change that does not continue the run first moves it into the rows.
//! 2. The leaf's packed rows, which hold at least one revision of every key.
//! 3. The key's [`Past`] list. When the rows are full, all but the newest row of each key move there.
//!
//! Snapshots share the rows and the array of lists separately. An overwrite therefore copies only the rows, and touches
//! neither the lists nor their reference counts.

use std::ops::Range;
use std::sync::Arc;

use super::LEAF_MAX;
use super::tombstones::Tombstones;
use crate::past::{KeyRevision, Past, Revisions, Rows};

/// Maximum number of rows. It lets every key have a few revisions without a list, and bounds the copy that the first
/// change after a snapshot makes to about 3 KiB.
const ROWS_MAX: usize = 3 * LEAF_MAX;
/// Number of spare rows added when the rows grow.
const ROW_SLACK: usize = 6;
/// Maximum number of unpacked revisions that a draft retains, because restored histories can be very long.
const DRAFT_ROWS_MAX: usize = 4096;

const _: () = assert!(ROWS_MAX <= u8::MAX as usize);

type Pasts = [Option<Arc<Past>>; LEAF_MAX];

/// The revisions of up to [`LEAF_MAX`] keys, which are identified by their index.
#[derive(Clone, Debug)]
pub(super) struct Histories {
    /// The recent revisions, grouped by key and newest first.
    rows: Rows,
    /// The first row of each key. The remaining elements equal the number of rows.
    starts: [u8; LEAF_MAX + 1],
    /// Number of keys.
    len: u8,
    /// `None` if no key has a list.
    pasts: Option<Arc<Pasts>>,
    deleted: Option<Box<Tombstones>>,
}

impl Histories {
    #[inline]
    pub(super) fn len(&self) -> usize {
        usize::from(self.len)
    }

    #[inline(always)]
    pub(super) fn newest(&self, at: usize) -> KeyRevision {
        match self.tombstone(at) {
            Some(tombstone) => tombstone,
            None => self.rows.get(usize::from(self.starts[at])),
        }
    }

    #[inline(always)]
    pub(super) fn revisions(&self, at: usize) -> Revisions<'_> {
        Revisions::new(self.tombstone(at), &self.rows, self.rows_of(at), self.past(at))
    }

    /// Starts to load the rows into the CPU cache, so that this overlaps with the search for a key.
    #[inline]
    pub(super) fn prefetch(&self) {
        self.rows.prefetch();
    }

    /// Inserts a new key with one revision.
    pub(super) fn insert(&mut self, at: usize, revision: KeyRevision) {
        self.settle();
        self.make_room();
        self.starts.copy_within(at..LEAF_MAX, at + 1);
        self.len += 1;
        if let Some(pasts) = &mut self.pasts {
            Arc::make_mut(pasts)[at..].rotate_right(1);
        }
        self.splice(at, 0, &[revision]);
    }

    /// Adds a revision to an existing key.
    #[inline]
    pub(super) fn push(&mut self, at: usize, revision: KeyRevision) {
        if revision.is_tombstone() && self.deleted.as_mut().is_some_and(|run| run.push(at, &revision)) {
            return;
        }
        self.settle();
        // Most transactions have one operation, for which a run is not worthwhile.
        if revision.is_tombstone() && revision.modified.sub > 0 {
            self.deleted = Tombstones::start(at, &revision).map(Box::new);
        }
        if self.deleted.is_none() {
            self.make_room();
            self.splice(at, 0, &[revision]);
        }
    }

    /// Replaces all revisions of a key. `revisions` is newest first and not empty.
    pub(super) fn replace(&mut self, at: usize, revisions: &[KeyRevision]) {
        self.settle();
        let rows = self.rows_of(at).len();
        let (recent, older) = revisions.split_at(rows.min(revisions.len()));
        self.splice(at, rows, recent);
        self.set_past(at, Past::extend(None, older));
    }

    pub(super) fn remove(&mut self, at: usize) {
        self.settle();
        self.splice(at, self.rows_of(at).len(), &[]);
        self.starts.copy_within(at + 1.., at);
        self.len -= 1;
        self.set_past(at, None);
        if let Some(pasts) = &mut self.pasts {
            Arc::make_mut(pasts)[at..].rotate_left(1);
        }
    }

    pub(super) fn check_invariants(&self, keys: usize) {
        assert!(self.len() == keys && self.starts[0] == 0 && self.rows.len() <= ROWS_MAX);
        assert_eq!(usize::from(self.starts[LEAF_MAX]), self.rows.len());
        assert!(self.starts.is_sorted());
        for at in 0..LEAF_MAX {
            assert_eq!(self.rows_of(at).is_empty(), at >= keys, "rows of key {at} of {keys}");
            assert!(at < keys || self.revisions(at).len() == 0, "revisions of key {at} of {keys}");
            self.past(at).inspect(|past| past.check_invariants());
        }
        assert!(self.pasts.as_ref().is_none_or(|pasts| pasts.iter().any(Option::is_some)));
    }

    #[inline(always)]
    fn tombstone(&self, at: usize) -> Option<KeyRevision> {
        self.deleted.as_ref()?.get(at)
    }

    #[inline]
    fn rows_of(&self, at: usize) -> Range<usize> {
        usize::from(self.starts[at])..usize::from(self.starts[at + 1])
    }

    #[inline]
    fn past(&self, at: usize) -> Option<&Arc<Past>> {
        self.pasts.as_ref()?[at].as_ref()
    }

    fn set_past(&mut self, at: usize, past: Option<Arc<Past>>) {
        if past.is_none() && self.past(at).is_none() {
            return;
        }
        let pasts = Arc::make_mut(self.pasts.get_or_insert_with(|| Arc::new([const { None }; LEAF_MAX])));
        pasts[at] = past;
        if pasts.iter().all(Option::is_none) {
            self.pasts = None;
        }
    }

    /// Replaces the first `count` rows of key `at`.
    fn splice(&mut self, at: usize, count: usize, revisions: &[KeyRevision]) {
        let start = usize::from(self.starts[at]);
        self.rows.splice(start..start + count, revisions, ROW_SLACK);
        let growth = revisions.len().wrapping_sub(count) as u8;
        for start in &mut self.starts[at + 1..] {
            *start = start.wrapping_add(growth);
        }
    }

    /// Moves the run of tombstones, if any, into the rows.
    fn settle(&mut self) {
        if self.deleted.is_some() {
            *self = self.unpack().pack();
        }
    }

    /// Ensures that another row fits.
    fn make_room(&mut self) {
        if self.rows.len() == ROWS_MAX {
            let mut draft = self.unpack();
            draft.spill();
            *self = draft.pack();
        }
    }

    fn unpack(&self) -> Draft {
        let mut draft = Draft::new();
        for at in 0..self.len() {
            let (recent, past) = self.revisions(at).split();
            draft.push(recent, past.cloned());
        }
        draft
    }
}

/// Collects the revisions of consecutive keys for a new [`Histories`].
pub(super) struct Draft {
    rows: Vec<KeyRevision>,
    /// The end of each key's rows.
    ends: Vec<usize>,
    pasts: Pasts,
}

impl Draft {
    pub(super) fn new() -> Self {
        let pasts = [const { None }; LEAF_MAX];
        Draft { rows: Vec::with_capacity(ROWS_MAX), ends: Vec::with_capacity(LEAF_MAX), pasts }
    }

    /// Adds a key whose revisions are `recent`, which is newest first and not empty, followed by `past`.
    pub(super) fn push(&mut self, recent: impl Iterator<Item = KeyRevision>, past: Option<Arc<Past>>) {
        for revision in recent {
            self.rows.push(revision);
        }
        self.pasts[self.ends.len()] = past;
        self.ends.push(self.rows.len());
        if self.rows.len() > DRAFT_ROWS_MAX {
            self.spill();
        }
    }

    pub(super) fn pack(mut self) -> Histories {
        if self.rows.len() > ROWS_MAX {
            self.spill();
        }
        let mut starts = [self.rows.len() as u8; LEAF_MAX + 1];
        starts[0] = 0;
        for (start, end) in starts[1..].iter_mut().zip(&self.ends) {
            *start = *end as u8;
        }
        let pasts = self.pasts.iter().any(Option::is_some).then(|| Arc::new(self.pasts));
        Histories { rows: Rows::new(&self.rows), starts, len: self.ends.len() as u8, pasts, deleted: None }
    }

    /// Moves all but the newest row of each key to its list.
    fn spill(&mut self) {
        let mut start = 0;
        for (at, end) in self.ends.iter_mut().enumerate() {
            if start + 1 < *end {
                self.pasts[at] = Past::extend(self.pasts[at].take(), &self.rows[start + 1..*end]);
            }
            self.rows[at] = self.rows[start];
            start = std::mem::replace(end, at + 1);
        }
        self.rows.truncate(self.ends.len());
    }
}
