//! Defines leaf and inner nodes and the operations within a single node.

use std::sync::Arc;

use super::Sums;
use super::entry::KeyEntry;
use super::keys::{Keys, common};

/// Maximum number of entries in a leaf. Larger leaves would save memory and speed up scans, but slow down writes,
/// because the first change after a snapshot copies the leaf. Twenty entries are just under 1 KiB, the largest size
/// that common allocators cache.
pub(super) const LEAF_MAX: usize = 20;
/// Maximum number of children of an inner node. Copying an inner node updates the reference count of each child.
pub(super) const INNER_MAX: usize = 16;
const SEPARATORS_MAX: usize = INNER_MAX - 1;
/// Number of spare entries added when a leaf grows.
const ENTRY_SLACK: usize = 3;

#[derive(Clone, Debug)]
pub(super) enum Node {
    Leaf(Leaf),
    Inner(Inner),
}

#[derive(Debug)]
pub(super) struct Leaf {
    pub(super) keys: Keys<LEAF_MAX>,
    pub(super) entries: Vec<KeyEntry>,
}

/// Children and their separators. `keys[i]` is greater than all keys of child `i`, and at most any key of child `i +
/// 1`.
#[derive(Debug)]
pub(super) struct Inner {
    pub(super) keys: Keys<SEPARATORS_MAX>,
    pub(super) children: Vec<Child>,
}

#[derive(Clone, Debug)]
pub(super) struct Child {
    pub(super) node: Arc<Node>,
    /// Sums over all entries below `node`.
    pub(super) sums: Sums,
}

/// The right half of a split node, and the separator that precedes it.
pub(super) struct Split {
    pub(super) separator: Vec<u8>,
    pub(super) right: Child,
}

impl Child {
    pub(super) fn new(node: Node) -> Self {
        let sums = node.sums();
        Child { node: Arc::new(node), sums }
    }
}

impl Node {
    pub(super) fn sums(&self) -> Sums {
        match self {
            Node::Leaf(leaf) => leaf.entries.iter().map(KeyEntry::sums).sum(),
            Node::Inner(inner) => inner.children.iter().map(|child| child.sums).sum(),
        }
    }
}

impl Leaf {
    pub(super) fn new() -> Self {
        Leaf { keys: Keys::new(), entries: Vec::new() }
    }

    pub(super) fn with_capacity(entries: usize) -> Self {
        Leaf { keys: Keys::new(), entries: Vec::with_capacity(entries) }
    }

    pub(super) fn is_full(&self) -> bool {
        self.entries.len() == LEAF_MAX
    }

    pub(super) fn insert(&mut self, at: usize, key: &[u8], entry: KeyEntry) {
        self.keys.insert(at, key);
        if self.entries.len() == self.entries.capacity() {
            let capacity = LEAF_MAX - self.entries.len();
            self.entries.reserve_exact((1 + ENTRY_SLACK).min(capacity));
        }
        self.entries.insert(at, entry);
    }

    pub(super) fn remove(&mut self, at: usize) -> KeyEntry {
        self.keys.remove(at);
        let entry = self.entries.remove(at);
        if self.entries.capacity() > 2 * self.entries.len() + 2 * ENTRY_SLACK {
            self.entries.shrink_to(self.entries.len() + ENTRY_SLACK);
        }
        entry
    }

    /// Splits this full leaf for an insert at `at`. `last` is true if it is the rightmost leaf.
    pub(super) fn split(&mut self, at: usize, last: bool) -> Leaf {
        let from = match at == LEAF_MAX {
            // Sequential inserts leave full leaves behind.
            true if last => LEAF_MAX,
            true => LEAF_MAX - LEAF_MAX / 8,
            false => LEAF_MAX / 2,
        };
        let mut entries = Vec::with_capacity((LEAF_MAX - from + 1 + ENTRY_SLACK).min(LEAF_MAX));
        entries.extend(self.entries.drain(from..));
        self.entries.shrink_to(from + ENTRY_SLACK);
        Leaf { keys: self.keys.split_off(from), entries }
    }

    pub(super) fn append(&mut self, mut right: Leaf) {
        self.keys.extend_from(&right.keys, 0..right.keys.len());
        self.entries.reserve_exact(right.entries.len());
        self.entries.append(&mut right.entries);
    }
}

impl Clone for Leaf {
    fn clone(&self) -> Self {
        // Prefetch the reference counts, as `Inner::clone` does.
        let pasts = self.entries.iter().filter_map(KeyEntry::past);
        std::hint::black_box(pasts.map(Arc::strong_count).sum::<usize>());
        let capacity = (self.entries.len() + ENTRY_SLACK).min(LEAF_MAX);
        let mut entries = Vec::with_capacity(capacity);
        entries.extend_from_slice(&self.entries);
        Leaf { keys: self.keys.clone(), entries }
    }
}

impl Inner {
    pub(super) fn new() -> Self {
        Inner { keys: Keys::new(), children: Vec::new() }
    }

    pub(super) fn with_capacity(children: usize) -> Self {
        Inner { keys: Keys::new(), children: Vec::with_capacity(children) }
    }

    /// Creates a root with two children.
    pub(super) fn root(left: Child, split: Split) -> Self {
        let mut inner = Inner::new();
        inner.children.push(left);
        inner.insert(0, split);
        inner
    }

    /// Returns the index of the child whose range contains `key`.
    #[inline]
    pub(super) fn child_for(&self, key: &[u8]) -> usize {
        match self.keys.search(key) {
            Ok(at) => at + 1,
            Err(at) => at,
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.children.len() == INNER_MAX
    }

    /// Inserts the right half of the split child `at` after it.
    pub(super) fn insert(&mut self, at: usize, split: Split) {
        self.keys.insert(at, &split.separator);
        if self.children.len() == self.children.capacity() {
            let capacity = INNER_MAX - self.children.len();
            self.children.reserve_exact(2.min(capacity));
        }
        self.children.insert(at + 1, split.right);
    }

    pub(super) fn remove(&mut self, at: usize) -> Child {
        if self.keys.len() > 0 {
            self.keys.remove(at.saturating_sub(1));
        }
        let child = self.children.remove(at);
        if self.children.capacity() > 2 * self.children.len() + 2 {
            self.children.shrink_to(self.children.len() + 1);
        }
        child
    }

    /// Appends `child` after `separator`, which must be greater than all existing keys.
    pub(super) fn push(&mut self, separator: &[u8], child: Child) {
        if !self.children.is_empty() {
            self.keys.push(separator);
        }
        self.children.push(child);
    }

    /// Splits this full node for an insert after child `at`.
    pub(super) fn split(&mut self, at: usize, last: bool) -> (Vec<u8>, Inner) {
        // As with leaves, favor sequential inserts, but keep at least two children in each node.
        let from = if last && at + 1 == INNER_MAX { INNER_MAX - 2 } else { INNER_MAX / 2 };
        let mut right = Inner::new();
        right.keys = self.keys.split_off(from);
        let separator = self.keys.last().to_vec();
        self.keys.remove(from - 1);
        right.children.reserve_exact(INNER_MAX - from + 1);
        right.children.extend(self.children.drain(from..));
        self.children.shrink_to(from + 1);
        (separator, right)
    }

    pub(super) fn append(&mut self, separator: &[u8], mut right: Inner) {
        self.keys.push(separator);
        self.keys.extend_from(&right.keys, 0..right.keys.len());
        self.children.reserve_exact(right.children.len());
        self.children.append(&mut right.children);
    }
}

impl Clone for Inner {
    fn clone(&self) -> Self {
        // The children's reference counts are scattered in memory. Reading them first lets the cache misses overlap,
        // whereas the atomic increments would incur them one at a time.
        std::hint::black_box(self.children.iter().map(|child| Arc::strong_count(&child.node)).sum::<usize>());
        let capacity = (self.children.len() + 1).min(INNER_MAX);
        let mut children = Vec::with_capacity(capacity);
        children.extend_from_slice(&self.children);
        Inner { keys: self.keys.clone(), children }
    }
}

/// Returns the shortest key that is greater than `left` and at most `right`.
pub(super) fn separator(left: &[u8], right: &[u8]) -> Vec<u8> {
    debug_assert!(left < right);
    right[..common(left, right) + 1].to_vec()
}
