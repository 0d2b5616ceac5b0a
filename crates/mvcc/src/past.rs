//! Stores a key's older revisions as a persistent linked list of packed chunks, newest first. Extending a list copies
//! at most its first chunk and shares the rest, so the writer never waits for readers.
//!
//! Each chunk also has a skew-binary jump pointer to an older chunk, so finding the newest revision at or before a
//! given main revision takes O(log n).
//!
//! Invariants: revisions strictly decrease along the list, no chunk is empty, and a chunk's jump target is on its own
//! `prev` chain.

mod rows;

use std::ops::Range;
use std::sync::Arc;

use cetera_storage::revision::Revision;
use cetera_storage::revlog::Location;

pub(crate) use self::rows::Rows;

/// Maximum number of revisions in a chunk. Larger chunks save memory, but take longer to copy and to search.
const CHUNK_MAX: usize = 32;

/// The state of a key at one revision.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct KeyRevision {
    pub modified: Revision,
    /// Main revision of the put that most recently created the key, or 0 for a tombstone.
    pub created: i64,
    /// Number of puts since the key was created, including this one, or 0 for a tombstone.
    pub version: i64,
    pub location: Location,
}

impl KeyRevision {
    pub(crate) fn tombstone(modified: Revision, location: Location) -> Self {
        KeyRevision { modified, created: 0, version: 0, location }
    }

    #[inline]
    pub fn is_tombstone(&self) -> bool {
        self.version == 0
    }
}

/// A chunk of a key's revisions, linked to all revisions before it.
#[derive(Debug)]
pub(crate) struct Past {
    rows: Rows,
    /// The newest main revision in `rows`.
    main: i64,
    /// Number of older chunks.
    depth: usize,
    /// Number of revisions in the entire list.
    count: usize,
    /// Total payload size of the entire list.
    bytes: u64,
    prev: Option<Arc<Past>>,
    /// `None` means `prev`. Half of the chunks jump no further, and this saves them a reference count.
    jump: Option<Arc<Past>>,
}

impl Past {
    /// Prepends `newer`, which is newest first, to `list`.
    ///
    /// # Panics
    /// If the resulting revisions do not strictly decrease.
    pub(crate) fn extend(mut list: Option<Arc<Past>>, mut newer: &[KeyRevision]) -> Option<Arc<Past>> {
        let older = list.as_ref().map(|list| list.rows.get(0).modified);
        let modified = || newer.iter().map(|revision| revision.modified).chain(older);
        assert!(modified().is_sorted_by(|a, b| a > b), "{:?} pushed onto {older:?}", newer.last());
        while !newer.is_empty() {
            let head = list.as_ref().filter(|head| head.rows.len() < CHUNK_MAX);
            let room = CHUNK_MAX - head.map_or(0, |head| head.rows.len());
            let added;
            (newer, added) = newer.split_at(newer.len().saturating_sub(room));
            let main = added[0].modified.main;
            let count = list.as_ref().map_or(0, |list| list.count) + added.len();
            let bytes = list.as_ref().map_or(0, |list| list.bytes) + payload_bytes(added.iter().copied());
            let (rows, depth, jump, prev) = match (head, &list) {
                (Some(head), _) => {
                    let mut rows = head.rows.clone();
                    rows.splice(0..0, added, 0);
                    (rows, head.depth, head.jump.clone(), head.prev.clone())
                }
                (None, Some(prev)) => (Rows::new(added), prev.depth + 1, prev.next_jump(), list),
                (None, None) => (Rows::new(added), 0, None, None),
            };
            list = Some(Arc::new(Past { rows, main, depth, count, bytes, prev, jump }));
        }
        list
    }

    /// Iterates over the revisions, newest first, except for the first `skip` of the first chunk.
    #[inline]
    pub(crate) fn iter(&self, skip: usize) -> Revisions<'_> {
        Revisions::new(None, &self.rows, skip..self.rows.len(), self.prev.as_ref())
    }

    /// Returns the number of revisions in the first chunk.
    pub(crate) fn chunk_len(&self) -> usize {
        self.rows.len()
    }

    /// Returns the list without its first chunk.
    pub(crate) fn older(&self) -> Option<&Arc<Past>> {
        self.prev.as_ref()
    }

    /// Checks that every jump target is on the list's own chain and that the totals are correct.
    pub(crate) fn check_invariants(&self) {
        for chunk in std::iter::successors(Some(self), |chunk| chunk.prev.as_deref()) {
            if let Some(jump) = &chunk.jump {
                let mut behind = chunk;
                while behind.depth > jump.depth {
                    behind = behind.prev.as_deref().expect("a chunk with depth has a predecessor");
                }
                assert!(std::ptr::eq(behind, &**jump), "jump of {} leaves its chain", chunk.main);
            }
            let len = chunk.rows.len();
            assert!((1..=CHUNK_MAX).contains(&len) && chunk.main == chunk.rows.get(0).modified.main);
            let (depth, count, bytes) = chunk.prev.as_ref().map_or((0, 0, 0), |p| (p.depth + 1, p.count, p.bytes));
            let bytes = bytes + payload_bytes(chunk.iter(0).take(len));
            assert_eq!((chunk.depth, chunk.count, chunk.bytes), (depth, count + len, bytes));
        }
    }

    /// Returns the next chunk to visit in a search for `main`, or `None` if no older chunk starts after `main`.
    fn toward(&self, main: i64) -> Option<&Past> {
        let newer = |chunk: &&Past| chunk.main > main;
        self.jump.as_deref().filter(newer).or_else(|| self.prev.as_deref().filter(newer))
    }

    /// Returns the jump pointer for a chunk that is prepended to this one.
    fn next_jump(self: &Arc<Self>) -> Option<Arc<Past>> {
        let near = self.jump_target();
        let far = near.jump_target();
        (self.depth - near.depth == near.depth - far.depth && !Arc::ptr_eq(far, self)).then(|| Arc::clone(far))
    }

    /// Returns the jump target. The oldest chunk jumps to itself.
    fn jump_target(self: &Arc<Self>) -> &Arc<Past> {
        self.jump.as_ref().or(self.prev.as_ref()).unwrap_or(self)
    }
}

impl Drop for Past {
    /// Drops the chain iteratively, because a recursive drop of a long history would overflow the stack.
    ///
    /// A jump target is also held by its successor on the chain, so clearing a jump never frees a chunk. The loop then
    /// frees chunks until it reaches a shared one.
    fn drop(&mut self) {
        self.jump = None;
        let mut next = self.prev.take();
        while let Some(mut chunk) = next.and_then(Arc::into_inner) {
            chunk.jump = None;
            next = chunk.prev.take();
        }
    }
}

/// An iterator over a key's revisions, newest first.
#[derive(Clone, Debug)]
pub struct Revisions<'a> {
    first: Option<KeyRevision>,
    rows: &'a Rows,
    range: Range<usize>,
    past: Option<&'a Arc<Past>>,
}

impl<'a> Revisions<'a> {
    /// Yields `first`, then the `range` of `rows`, and then `past`.
    #[inline]
    pub(crate) fn new(
        first: Option<KeyRevision>,
        rows: &'a Rows,
        range: Range<usize>,
        past: Option<&'a Arc<Past>>,
    ) -> Self {
        Revisions { first, rows, range, past }
    }

    /// Skips the revisions whose main revision is greater than `main`. O(log n).
    pub(crate) fn at_or_before(mut self, main: i64) -> Self {
        self.first.take_if(|first| first.modified.main > main);
        self.skip_rows(main);
        if self.range.is_empty()
            && let Some(mut chunk) = self.past.map(Arc::as_ref).filter(|past| past.main > main)
        {
            while let Some(older) = chunk.toward(main) {
                chunk = older;
            }
            self = chunk.iter(0);
            self.skip_rows(main);
        }
        self
    }

    /// Returns the total payload size of the remaining revisions, without traversing the list.
    #[inline]
    pub(crate) fn bytes(&self) -> u64 {
        let (recent, past) = self.clone().split();
        payload_bytes(recent) + past.map_or(0, |past| past.bytes)
    }

    /// Returns the remaining revisions as a list, which shares all but its first few chunks with the source.
    pub(crate) fn into_list(self) -> Option<Arc<Past>> {
        let (recent, past) = self.split();
        Past::extend(past.cloned(), &recent.collect::<Vec<_>>())
    }

    /// Returns the revisions that precede the next chunk, and the list that starts with that chunk.
    #[inline]
    pub(crate) fn split(self) -> (Self, Option<&'a Arc<Past>>) {
        (Revisions { past: None, ..self }, self.past)
    }

    fn skip_rows(&mut self, main: i64) {
        while !self.range.is_empty() && self.rows.get(self.range.start).modified.main > main {
            self.range.start += 1;
        }
    }
}

impl Iterator for Revisions<'_> {
    type Item = KeyRevision;

    #[inline(always)]
    fn next(&mut self) -> Option<KeyRevision> {
        if self.first.is_some() {
            return self.first.take();
        }
        if self.range.is_empty() {
            *self = self.past?.iter(0);
        }
        Some(self.rows.get(self.range.next()?))
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        let len = usize::from(self.first.is_some()) + self.range.len() + self.past.map_or(0, |past| past.count);
        (len, Some(len))
    }
}

impl ExactSizeIterator for Revisions<'_> {}

#[inline]
fn payload_bytes(revisions: impl Iterator<Item = KeyRevision>) -> u64 {
    revisions.map(|revision| u64::from(revision.location.len)).sum()
}

#[cfg(test)]
mod tests;
