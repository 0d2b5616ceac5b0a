//! Finds the next live key efficiently, no matter how many deleted keys precede it.

use super::entry::KeyEntry;
use super::node::Node;
use super::{KeyEnd, Tree};

impl Tree {
    /// Returns the first live key from `start` up to `end`. O(log n), because it skips subtrees without live keys.
    pub fn next_live<'a>(&'a self, start: &[u8], end: KeyEnd<'_>) -> Option<(&'a [u8], &'a KeyEntry)> {
        let found = first_live(&self.root, Some(start))?;
        match end {
            KeyEnd::Before(end) if found.0 >= end => None,
            _ => Some(found),
        }
    }
}

/// Returns the first live key under `node`, searching from `start`, or from the beginning if that is `None`.
fn first_live<'a>(node: &'a Node, start: Option<&[u8]>) -> Option<(&'a [u8], &'a KeyEntry)> {
    match node {
        Node::Leaf(leaf) => {
            let from = start.map_or(0, |start| leaf.keys.search(start).unwrap_or_else(|at| at));
            let at = (from..leaf.entries.len()).find(|at| leaf.entries[*at].is_live())?;
            Some((leaf.keys.get(at), &leaf.entries[at]))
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

#[cfg(test)]
mod tests {
    use cetera_storage::revision::Revision;
    use cetera_storage::revlog::Location;

    use super::*;
    use crate::past::KeyRevision;

    fn entry(main: i64, is_live: bool) -> KeyEntry {
        let location = Location { segment: 0, offset: 0, len: 1 };
        let (created, version) = if is_live { (main, 1) } else { (0, 0) };
        KeyEntry::new(KeyRevision { modified: Revision::new(main, 0), created, version, location }, None)
    }

    #[test]
    fn is_what_a_walk_over_all_keys_finds() {
        // Cover isolated live keys, runs of live keys, and consecutive nodes without any.
        for every in [1, 2, 7, 900, 5_000] {
            let name = |number: usize| format!("{number:05}").into_bytes();
            let entries = (0..3_000).map(|number| (name(number), entry(number as i64 + 2, number % every == 0)));
            let tree = Tree::from_sorted(entries);
            for start in [0, 1, 6, 899, 900, 901, 2_698, 2_699, 2_701, 2_999, 3_000] {
                for end in [start, start + 1, start + 10, 4_000] {
                    let (from, to) = (name(start), name(end));
                    let walked = tree.range(&from, KeyEnd::Before(&to)).find(|(_, entry)| entry.is_live());
                    let found = tree.next_live(&from, KeyEnd::Before(&to));
                    assert_eq!(found.map(|found| found.0), walked.map(|walked| walked.0), "{every} {start} {end}");
                }
                let walked = tree.range(&name(start), KeyEnd::Open).find(|(_, entry)| entry.is_live());
                assert_eq!(
                    tree.next_live(&name(start), KeyEnd::Open).map(|found| found.0),
                    walked.map(|walked| walked.0)
                );
            }
        }
        assert!(Tree::new().next_live(b"", KeyEnd::Open).is_none());
    }
}
