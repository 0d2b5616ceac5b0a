//! Implements an interval tree that finds all key ranges containing a key in O(log n + matches).
//!
//! It is a treap ordered by (start, end), in which each node tracks the greatest end in its subtree. Priorities come
//! from a fixed seed, so the same operations always build the same tree.

use bytes::Bytes;
use cetera_rng::Rng;

const NONE: u32 = u32::MAX;

/// The exclusive end of a range. `None` means unbounded.
pub(super) type End = Option<Bytes>;

/// A set of distinct ranges, each with a caller-defined value.
#[derive(Clone, Debug)]
pub(super) struct Intervals {
    nodes: Vec<Node>,
    free: Vec<u32>,
    root: u32,
    priorities: Rng,
}

#[derive(Clone, Debug)]
struct Node {
    start: Bytes,
    end: End,
    value: u32,
    priority: u64,
    left: u32,
    right: u32,
    /// The node in this subtree with the greatest end.
    furthest: u32,
}

fn before(key: &[u8], end: &End) -> bool {
    end.as_ref().is_none_or(|end| key < &end[..])
}

fn later(a: &End, b: &End) -> bool {
    match (a, b) {
        (Some(a), Some(b)) => a > b,
        (None, Some(_)) => true,
        (_, None) => false,
    }
}

impl Default for Intervals {
    fn default() -> Self {
        Intervals { nodes: Vec::new(), free: Vec::new(), root: NONE, priorities: Rng::new(0) }
    }
}

impl Intervals {
    pub(super) fn get(&self, start: &[u8], end: &End) -> Option<u32> {
        let mut at = self.root;
        while at != NONE {
            let node = self.node(at);
            at = match self.compare(at, start, end) {
                std::cmp::Ordering::Less => node.right,
                std::cmp::Ordering::Greater => node.left,
                std::cmp::Ordering::Equal => return Some(node.value),
            };
        }
        None
    }

    /// Inserts a range, which must not be present.
    pub(super) fn insert(&mut self, start: Bytes, end: End, value: u32) {
        let (from, to, priority) = (start.clone(), end.clone(), self.priorities.next_u64());
        let node = Node { start, end, value, priority, left: NONE, right: NONE, furthest: NONE };
        let new = match self.free.pop() {
            Some(slot) => {
                self.nodes[slot as usize] = node;
                slot
            }
            None => {
                self.nodes.push(node);
                u32::try_from(self.nodes.len() - 1).expect("fewer than 2^32 ranges are watched")
            }
        };
        self.root = self.put(self.root, new, &from, &to);
    }

    /// Removes a range, which must be present.
    pub(super) fn remove(&mut self, start: &[u8], end: &End) {
        self.root = self.cut(self.root, start, end);
    }

    /// Calls `found` with the value of each range that contains `key`.
    pub(super) fn for_each_containing(&self, key: &[u8], found: &mut impl FnMut(u32)) {
        self.visit(self.root, key, found);
    }

    pub(super) fn covers(&self, key: &[u8]) -> bool {
        let mut at = self.root;
        // Ranges in the left subtree start no later than this node. If one of them ends after the key, then either it
        // contains the key or no range to its right does.
        while at != NONE {
            let node = self.node(at);
            if node.start <= key && before(key, &node.end) {
                return true;
            }
            let left = node.left;
            at = if left != NONE && before(key, &self.furthest(left).end) {
                left
            } else if node.start <= key {
                node.right
            } else {
                return false;
            };
        }
        false
    }

    fn node(&self, at: u32) -> &Node {
        &self.nodes[at as usize]
    }

    fn furthest(&self, at: u32) -> &Node {
        self.node(self.node(at).furthest)
    }

    /// Compares a node's range with the given range.
    fn compare(&self, at: u32, start: &[u8], end: &End) -> std::cmp::Ordering {
        let node = self.node(at);
        node.start[..].cmp(start).then_with(|| {
            if node.end == *end {
                std::cmp::Ordering::Equal
            } else if later(&node.end, end) {
                std::cmp::Ordering::Greater
            } else {
                std::cmp::Ordering::Less
            }
        })
    }

    fn visit(&self, at: u32, key: &[u8], found: &mut impl FnMut(u32)) {
        if at == NONE || !before(key, &self.furthest(at).end) {
            return;
        }
        let node = self.node(at);
        self.visit(node.left, key, found);
        if node.start <= key {
            if before(key, &node.end) {
                found(node.value);
            }
            self.visit(node.right, key, found);
        }
    }

    /// Recomputes the greatest end in the subtree at `at`.
    fn update(&mut self, at: u32) {
        let node = self.node(at);
        let mut furthest = at;
        for child in [node.left, node.right] {
            if child != NONE && later(&self.furthest(child).end, &self.node(furthest).end) {
                furthest = self.node(child).furthest;
            }
        }
        self.nodes[at as usize].furthest = furthest;
    }

    fn put(&mut self, at: u32, new: u32, start: &[u8], end: &End) -> u32 {
        if at == NONE {
            self.update(new);
            return new;
        }
        if self.node(new).priority > self.node(at).priority {
            let (left, right) = self.split(at, start, end);
            let node = &mut self.nodes[new as usize];
            (node.left, node.right) = (left, right);
            self.update(new);
            return new;
        }
        if self.compare(at, start, end).is_lt() {
            self.nodes[at as usize].right = self.put(self.node(at).right, new, start, end);
        } else {
            self.nodes[at as usize].left = self.put(self.node(at).left, new, start, end);
        }
        self.update(at);
        at
    }

    /// Splits a subtree into the ranges before and after the given range.
    fn split(&mut self, at: u32, start: &[u8], end: &End) -> (u32, u32) {
        if at == NONE {
            return (NONE, NONE);
        }
        let halves = if self.compare(at, start, end).is_lt() {
            let (left, right) = self.split(self.node(at).right, start, end);
            self.nodes[at as usize].right = left;
            (at, right)
        } else {
            let (left, right) = self.split(self.node(at).left, start, end);
            self.nodes[at as usize].left = right;
            (left, at)
        };
        self.update(at);
        halves
    }

    fn cut(&mut self, at: u32, start: &[u8], end: &End) -> u32 {
        assert!(at != NONE, "the range to remove must be present");
        match self.compare(at, start, end) {
            std::cmp::Ordering::Equal => {
                let node = &mut self.nodes[at as usize];
                let (left, right) = (node.left, node.right);
                (node.start, node.end) = (Bytes::new(), None);
                self.free.push(at);
                return self.join(left, right);
            }
            std::cmp::Ordering::Less => self.nodes[at as usize].right = self.cut(self.node(at).right, start, end),
            std::cmp::Ordering::Greater => self.nodes[at as usize].left = self.cut(self.node(at).left, start, end),
        }
        self.update(at);
        at
    }

    fn join(&mut self, left: u32, right: u32) -> u32 {
        if left == NONE {
            return right;
        }
        if right == NONE {
            return left;
        }
        let top = if self.node(left).priority > self.node(right).priority {
            self.nodes[left as usize].right = self.join(self.node(left).right, right);
            left
        } else {
            self.nodes[right as usize].left = self.join(left, self.node(right).left);
            right
        };
        self.update(top);
        top
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookups_match_a_linear_scan() {
        let mut rng = Rng::new(7);
        let mut draw = move |below: u64| rng.below(below);
        let mut tree = Intervals::default();
        let mut list: Vec<(Bytes, End, u32)> = Vec::new();
        for value in 0..4_000 {
            let start = draw(60) as u8;
            let end = match draw(8) {
                0 => None,
                _ => Some(Bytes::from(vec![start + 1 + draw(20) as u8])),
            };
            let start = Bytes::from(vec![start]);
            match list.iter().position(|(a, b, _)| *a == start && *b == end) {
                Some(at) => {
                    assert_eq!(tree.get(&start, &end), Some(list[at].2));
                    tree.remove(&start, &end);
                    list.swap_remove(at);
                }
                None => {
                    assert_eq!(tree.get(&start, &end), None);
                    tree.insert(start.clone(), end.clone(), value);
                    list.push((start, end, value));
                }
            }
            let key = [draw(90) as u8];
            let mut found = Vec::new();
            tree.for_each_containing(&key, &mut |value| found.push(value));
            found.sort_unstable();
            let mut expected: Vec<u32> = list
                .iter()
                .filter(|(start, end, _)| start[..] <= key[..] && before(&key, end))
                .map(|(_, _, value)| *value)
                .collect();
            expected.sort_unstable();
            assert_eq!(found, expected);
            assert_eq!(tree.covers(&key), !expected.is_empty());
        }
        assert!(list.len() > 100, "the test exercised a tree of some size");
    }

    #[test]
    fn sorted_inserts_keep_the_tree_balanced() {
        let mut tree = Intervals::default();
        for i in 0..50_000u32 {
            tree.insert(
                Bytes::copy_from_slice(&i.to_be_bytes()),
                Some(Bytes::copy_from_slice(&(i + 1).to_be_bytes())),
                i,
            );
        }
        fn depth(tree: &Intervals, at: u32) -> usize {
            if at == NONE { 0 } else { 1 + depth(tree, tree.node(at).left).max(depth(tree, tree.node(at).right)) }
        }
        assert!(depth(&tree, tree.root) < 60);
        let mut found = Vec::new();
        tree.for_each_containing(&777u32.to_be_bytes(), &mut |value| found.push(value));
        assert_eq!(found, [777]);
    }
}
