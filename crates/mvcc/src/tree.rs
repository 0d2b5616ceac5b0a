//! Implements the key index, a copy-on-write B+tree that maps keys to their revisions.
//!
//! Cloning the tree takes a snapshot for the cost of one reference count, and other threads can read it while the
//! single writer continues. The writer modifies unshared nodes in place, and copies the path from the root to a leaf
//! only if a snapshot shares it. A batch of writes therefore copies each touched node at most once, no matter how many
//! snapshots readers hold.
//!
//! For each child, inner nodes store the count and total record length of its live keys and of all its revisions, so
//! these totals are available for any range in O(log n).
//!
//! A leaf stores the common prefix of its keys once, and packs their recent revisions (see `histories`), so there is no
//! allocation per key unless its history is long. The tree treats keys as opaque bytes and never reads a clock.
//! Tombstones are ordinary revisions until a compaction removes them.

mod balance;
mod bulk;
mod changed;
mod check;
mod edit;
mod histories;
mod key;
mod keys;
mod leaf;
mod leaves;
mod live;
mod node;
mod range;
mod span;
mod sums;
#[cfg(test)]
mod tests;
mod tombstones;

pub use self::bulk::Builder;
pub use self::key::Key;
pub(crate) use self::key::common;
pub use self::leaf::KeyEntry;
use self::leaf::Leaf;
pub use self::leaves::{Entries, Leaves};
use self::node::{Child, Node};
pub use self::range::Range;
use self::sums::Sums;
pub use self::sums::{Records, Totals};

/// The number of entries at which a leaf is split. Larger leaves would save memory but slow down writes, because the
/// first change after a snapshot copies the leaf's recent revisions.
const LEAF_MAX: usize = 64;
/// The number of children at which an inner node is split. Copying an inner node updates each child's reference count.
const INNER_MAX: usize = 16;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum KeyEnd<'a> {
    /// The range ends before this key.
    Before(&'a [u8]),
    Open,
}

/// The key index. `clone` is an O(1) snapshot.
#[derive(Clone, Debug)]
pub struct Tree {
    root: Child,
    len: usize,
}

impl Tree {
    pub fn new() -> Self {
        Tree { root: Child::new(Node::Leaf(Leaf::new(&[]))), len: 0 }
    }

    /// Returns the number of entries, including tombstones.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether the tree has no entries, not even tombstones.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the entry for `key`. A deleted key may still have one.
    pub fn get(&self, key: &[u8]) -> Option<KeyEntry<'_>> {
        let mut node = &*self.root.node;
        loop {
            match node {
                Node::Leaf(leaf) => return leaf.keys.search(key).ok().map(|at| leaf.entry(at)),
                Node::Inner(inner) => node = &inner.children[inner.child_for(key)].node,
            }
        }
    }

    /// Returns a double-ended iterator over the entries from `start` up to `end`, including tombstones. Finding both
    /// ends takes O(log n). The range is empty if `end` is at or before `start`.
    pub fn range<'a>(&'a self, start: &[u8], end: KeyEnd<'_>) -> Range<'a> {
        Range::new(&self.root.node, start, end)
    }

    pub fn iter(&self) -> Range<'_> {
        self.range(b"", KeyEnd::Open)
    }

    /// Consumes the tree leaf by leaf, releasing each leaf once it is read so that the writer no longer has to copy it.
    pub fn into_leaves(self) -> Leaves {
        Leaves::new(self.root.node)
    }

    /// Returns the number of live keys in a range and the size of their records. O(log n).
    pub fn totals(&self, start: &[u8], end: KeyEnd<'_>) -> Totals {
        self.sum(start, end, |child| Some(child.sums.live), |entry| entry.totals())
    }

    /// Returns the number of revisions in a range and the size of their records. O(log n), but slower than
    /// [`Tree::totals`] because it reads the histories of some keys.
    pub fn records(&self, start: &[u8], end: KeyEnd<'_>) -> Records {
        self.sum(start, end, |child| Some(child.sums.all), |entry| entry.records())
    }

    /// Returns the totals of the keys in a range that are live at the end of revision `main`. It visits only the leaves
    /// that have changed since then, and the two at the ends of the range.
    pub(crate) fn totals_at(&self, start: &[u8], end: KeyEnd<'_>, main: i64) -> Totals {
        let unchanged = |child: &Child| (child.newest <= main).then_some(child.sums.live);
        self.sum(start, end, unchanged, |entry| entry.at(main).as_ref().map(Totals::of).unwrap_or_default())
    }
}

impl Default for Tree {
    fn default() -> Self {
        Tree::new()
    }
}

impl<'a> IntoIterator for &'a Tree {
    type Item = KeyEntry<'a>;
    type IntoIter = Range<'a>;

    fn into_iter(self) -> Range<'a> {
        self.iter()
    }
}
