//! Checks the tree's invariants.

use super::node::{Child, Node};
use super::{Key, Tree};

impl Tree {
    /// Panics unless keys are sorted and within their separators, sums and counts match the entries, all leaves have
    /// the same depth, only the root may be empty, and every key's history is valid. O(n).
    pub fn check_invariants(&self) {
        let mut entries = 0;
        check(&self.root, None, None, &mut entries);
        assert_eq!(self.len, entries, "entry count");
        if let Node::Inner(inner) = &*self.root.node {
            assert!(inner.children.len() > 1, "a root with one child must be collapsed");
        }
    }
}

/// Checks `child`, whose keys must be in `[low, high)`, and returns its height.
fn check(child: &Child, low: Option<Key<'_>>, high: Option<Key<'_>>, entries: &mut usize) -> usize {
    let (sums, newest) = child.node.summary();
    assert_eq!(child.sums, sums);
    assert!(child.newest >= newest, "revision {newest} in a subtree that ends at {}", child.newest);
    let len = child.node.len();
    assert!(len < child.node.capacity(), "a full node was not split");
    match &*child.node {
        Node::Leaf(leaf) => {
            leaf.keys.check_invariants();
            leaf.histories.check_invariants(leaf.keys.len());
            if len > 0 {
                assert!(low.is_none_or(|low| low <= leaf.keys.get(0)), "key below its separator");
                assert!(high.is_none_or(|high| leaf.keys.get(len - 1) < high), "key above its separator");
            }
            for entry in leaf.entries() {
                assert!(entry.revisions().is_sorted_by(|a, b| a.modified > b.modified), "revisions out of order");
            }
            *entries += len;
            0
        }
        Node::Inner(inner) => {
            inner.keys.check_invariants();
            assert_eq!(inner.keys.len() + 1, len);
            let mut height = None;
            for (at, child) in inner.children.iter().enumerate() {
                let low = if at == 0 { low } else { Some(inner.keys.get(at - 1)) };
                let high = if at + 1 == len { high } else { Some(inner.keys.get(at)) };
                let before = *entries;
                let below = check(child, low, high, entries);
                assert!(*entries > before, "an empty node below the root");
                assert_eq!(*height.get_or_insert(below), below, "leaves at different depths");
            }
            height.expect("an inner node has children") + 1
        }
    }
}
