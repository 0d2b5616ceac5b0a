//! Finds the next live key efficiently, no matter how many deleted keys precede it.

use super::leaf::KeyEntry;
use super::node::Node;
use super::{KeyEnd, Tree};

impl Tree {
    /// Returns the first live key from `start` up to `end`. O(log n), because it skips subtrees without live keys.
    pub(crate) fn next_live<'a>(&'a self, start: &[u8], end: KeyEnd<'_>) -> Option<KeyEntry<'a>> {
        let found = first_live(&self.root.node, Some(start))?;
        match end {
            KeyEnd::Before(end) if found.key() >= end.into() => None,
            _ => Some(found),
        }
    }
}

/// Returns the first live key under `node`, searching from `start`, or from the beginning if that is `None`.
fn first_live<'a>(node: &'a Node, start: Option<&[u8]>) -> Option<KeyEntry<'a>> {
    match node {
        Node::Leaf(leaf) => {
            let from = start.map_or(0, |start| leaf.keys.rank(start));
            (from..leaf.len()).map(|at| leaf.entry(at)).find(|entry| entry.is_live())
        }
        Node::Inner(inner) => {
            let from = start.map_or(0, |start| inner.child_for(start));
            // Only the first child has keys before `start`, so only it can have live keys and still yield nothing.
            let first = if inner.children[from].sums.live.keys > 0 {
                first_live(&inner.children[from].node, start)
            } else {
                None
            };
            first.or_else(|| {
                let next = inner.children[from + 1..].iter().find(|child| child.sums.live.keys > 0)?;
                first_live(&next.node, None)
            })
        }
    }
}
