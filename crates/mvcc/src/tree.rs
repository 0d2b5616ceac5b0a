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
//! The tree treats keys as opaque bytes, never reads a clock, and allocates per key only for keys with several
//! revisions. Tombstones are ordinary entries until a compaction removes them.

mod bulk;
mod check;
mod edit;
mod entry;
mod keys;
mod leaves;
mod live;
mod node;
mod range;
mod sums;
#[cfg(test)]
mod tests;

use std::sync::Arc;

pub use self::entry::KeyEntry;
pub use self::leaves::{Entries, Leaves};
use self::node::{Child, Inner, Leaf, Node};
pub use self::range::Range;
use self::sums::Sums;
pub use self::sums::{Records, Totals};

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum KeyEnd<'a> {
    /// The range ends before this key.
    Before(&'a [u8]),
    Open,
}

/// The key index. `clone` is an O(1) snapshot.
#[derive(Clone, Debug)]
pub struct Tree {
    root: Arc<Node>,
    sums: Sums,
    len: usize,
}

impl Tree {
    pub fn new() -> Self {
        Tree { root: Arc::new(Node::Leaf(Leaf::new())), sums: Sums::default(), len: 0 }
    }

    /// Builds a tree with nearly full nodes.
    ///
    /// # Panics
    /// If the keys are not strictly ascending.
    pub fn from_sorted<K: AsRef<[u8]>>(entries: impl IntoIterator<Item = (K, KeyEntry)>) -> Self {
        let mut builder = bulk::Builder::new();
        let mut len = 0;
        for (key, entry) in entries {
            builder.push(key.as_ref(), entry);
            len += 1;
        }
        let Child { node, sums } = builder.finish();
        Tree { root: node, sums, len }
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
    pub fn get(&self, key: &[u8]) -> Option<&KeyEntry> {
        let mut node = &*self.root;
        loop {
            match node {
                Node::Leaf(leaf) => return leaf.keys.find(key).map(|at| &leaf.entries[at]),
                Node::Inner(inner) => node = &inner.children[inner.child_for(key)].node,
            }
        }
    }

    /// Sets the entry for `key` and returns the previous one.
    pub fn insert(&mut self, key: &[u8], entry: KeyEntry) -> Option<KeyEntry> {
        let mut former = None;
        self.upsert(key, |present| {
            former = present;
            entry
        });
        former
    }

    /// Inserts or replaces the entry for `key` in one descent. `make` receives the current entry and returns the new
    /// one.
    pub fn upsert(&mut self, key: &[u8], make: impl FnOnce(Option<KeyEntry>) -> KeyEntry) {
        let done = edit::upsert(&mut self.root, key, true, make);
        self.sums = self.sums - done.before + done.after;
        self.len += usize::from(done.added);
        if let Some(split) = done.split {
            let sums = self.sums - split.right.sums;
            let left = Child { node: Arc::clone(&self.root), sums };
            self.root = Arc::new(Node::Inner(Inner::root(left, split)));
        }
    }

    /// Calls `change` on the entry for `key`. Returns `None`, without copying any node, if there is no entry.
    pub fn update<R>(&mut self, key: &[u8], change: impl FnOnce(&mut KeyEntry) -> R) -> Option<R> {
        self.get(key)?;
        let (before, after, result) = edit::update(&mut self.root, key, change);
        self.sums = self.sums - before + after;
        Some(result)
    }

    /// Removes the entry for `key` with its entire history. A client's delete upserts a tombstone instead.
    pub fn remove(&mut self, key: &[u8]) -> Option<KeyEntry> {
        self.get(key)?;
        let removed = edit::remove(&mut self.root, key);
        self.sums = self.sums - removed.sums();
        self.len -= 1;
        // An inner root had at least two children before the removal, so at least one remains.
        while let Node::Inner(inner) = &*self.root
            && let [only] = inner.children.as_slice()
        {
            self.root = Arc::clone(&only.node);
        }
        Some(removed)
    }

    /// Returns a double-ended iterator over the entries from `start` up to `end`, including tombstones. Finding both
    /// ends takes O(log n). The range is empty if `end` is at or before `start`.
    pub fn range<'a>(&'a self, start: &[u8], end: KeyEnd<'_>) -> Range<'a> {
        Range::new(&self.root, start, end)
    }

    pub fn iter(&self) -> Range<'_> {
        self.range(b"", KeyEnd::Open)
    }

    /// Consumes the tree leaf by leaf, releasing each leaf once it is read so that the writer no longer has to copy it.
    pub fn into_leaves(self) -> Leaves {
        Leaves::new(self.root)
    }

    /// Returns the number of live keys in a range and the size of their records. O(log n).
    pub fn totals(&self, start: &[u8], end: KeyEnd<'_>) -> Totals {
        self.sum(start, end, self.sums.live, KeyEntry::totals, |child| child.sums.live)
    }

    /// Returns the number of revisions in a range and the size of their records. O(log n), but slower than
    /// [`Tree::totals`] because it reads the histories of some keys.
    pub fn records(&self, start: &[u8], end: KeyEnd<'_>) -> Records {
        self.sum(start, end, self.sums.all, KeyEntry::records, |child| child.sums.all)
    }

    /// Computes a sum over a range. `all` is the sum for the entire tree, `of` gives an entry's value, and `below` a
    /// child's.
    fn sum<S>(&self, start: &[u8], end: KeyEnd<'_>, all: S, of: fn(&KeyEntry) -> S, below: fn(&Child) -> S) -> S
    where
        S: Copy + Default + std::ops::Add<Output = S> + std::ops::Sub<Output = S> + std::iter::Sum,
    {
        let above = match end {
            KeyEnd::Before(end) if end <= start => return S::default(),
            KeyEnd::Before(end) => self.sum_before(end, of, below),
            KeyEnd::Open => all,
        };
        above - self.sum_before(start, of, below)
    }

    fn sum_before<S>(&self, key: &[u8], of: fn(&KeyEntry) -> S, below: fn(&Child) -> S) -> S
    where
        S: Copy + Default + std::ops::Add<Output = S> + std::iter::Sum,
    {
        let mut sum = S::default();
        if key.is_empty() {
            return sum;
        }
        let mut node = &*self.root;
        loop {
            match node {
                Node::Leaf(leaf) => {
                    let at = leaf.keys.search(key).unwrap_or_else(|at| at);
                    return sum + leaf.entries[..at].iter().map(of).sum();
                }
                Node::Inner(inner) => {
                    let at = inner.child_for(key);
                    sum = sum + inner.children[..at].iter().map(below).sum();
                    node = &inner.children[at].node;
                }
            }
        }
    }
}

impl Default for Tree {
    fn default() -> Self {
        Tree::new()
    }
}

impl<'a> IntoIterator for &'a Tree {
    type Item = (&'a [u8], &'a KeyEntry);
    type IntoIter = Range<'a>;

    fn into_iter(self) -> Range<'a> {
        self.iter()
    }
}
