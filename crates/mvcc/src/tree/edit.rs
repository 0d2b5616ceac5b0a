//! Implements tree mutations. Each function copies its node if a snapshot shares it, modifies the node in place, and
//! reports changed sums and splits to the parent.

use std::sync::Arc;

use super::Sums;
use super::entry::KeyEntry;
use super::node::{Child, INNER_MAX, Inner, LEAF_MAX, Leaf, Node, Split, separator};

/// The effects of an upsert on a subtree.
pub(super) struct Upserted {
    pub(super) before: Sums,
    pub(super) after: Sums,
    pub(super) added: bool,
    pub(super) split: Option<Split>,
}

/// Replaces the entry for `key` with the result of `make`. `last` is true if `node` is the rightmost on its level.
pub(super) fn upsert(
    node: &mut Arc<Node>,
    key: &[u8],
    last: bool,
    make: impl FnOnce(Option<KeyEntry>) -> KeyEntry,
) -> Upserted {
    match Arc::make_mut(node) {
        Node::Leaf(leaf) => upsert_leaf(leaf, key, last, make),
        Node::Inner(inner) => {
            let at = inner.child_for(key);
            let last = last && at + 1 == inner.children.len();
            let child = &mut inner.children[at];
            let mut done = upsert(&mut child.node, key, last, make);
            child.sums = child.sums - done.before + done.after;
            if let Some(split) = done.split.take() {
                child.sums = child.sums - split.right.sums;
                done.split = adopt(inner, at, last, split);
            }
            done
        }
    }
}

fn upsert_leaf(leaf: &mut Leaf, key: &[u8], last: bool, make: impl FnOnce(Option<KeyEntry>) -> KeyEntry) -> Upserted {
    match leaf.keys.search(key) {
        Ok(at) => {
            let slot = &mut leaf.entries[at];
            let before = slot.sums();
            *slot = make(Some(std::mem::replace(slot, KeyEntry::vacant())));
            Upserted { before, after: slot.sums(), added: false, split: None }
        }
        Err(at) => {
            let entry = make(None);
            let after = entry.sums();
            let split = insert_leaf(leaf, at, key, last, entry);
            Upserted { before: Sums::default(), after, added: true, split }
        }
    }
}

fn insert_leaf(leaf: &mut Leaf, at: usize, key: &[u8], last: bool, entry: KeyEntry) -> Option<Split> {
    if !leaf.is_full() {
        leaf.insert(at, key, entry);
        return None;
    }
    let mut right = leaf.split(at, last);
    let left = leaf.entries.len();
    if at <= left && left < LEAF_MAX {
        leaf.insert(at, key, entry);
    } else {
        right.insert(at - left, key, entry);
    }
    let separator = separator(leaf.keys.last(), right.keys.first());
    Some(Split { separator, right: Child::new(Node::Leaf(right)) })
}

/// Inserts the right half of the split child `at`, splitting `inner` if it is full.
fn adopt(inner: &mut Inner, at: usize, last: bool, split: Split) -> Option<Split> {
    if !inner.is_full() {
        inner.insert(at, split);
        return None;
    }
    let (separator, mut right) = inner.split(at, last);
    let left = inner.children.len();
    if at < left {
        inner.insert(at, split);
    } else {
        right.insert(at - left, split);
    }
    Some(Split { separator, right: Child::new(Node::Inner(right)) })
}

/// Calls `change` on the entry for `key`, which must exist.
pub(super) fn update<R>(node: &mut Arc<Node>, key: &[u8], change: impl FnOnce(&mut KeyEntry) -> R) -> (Sums, Sums, R) {
    match Arc::make_mut(node) {
        Node::Leaf(leaf) => {
            let at = leaf.keys.find(key).expect("the caller found the key");
            let entry = &mut leaf.entries[at];
            let before = entry.sums();
            let result = change(entry);
            (before, entry.sums(), result)
        }
        Node::Inner(inner) => {
            let at = inner.child_for(key);
            let child = &mut inner.children[at];
            let (before, after, result) = update(&mut child.node, key, change);
            child.sums = child.sums - before + after;
            (before, after, result)
        }
    }
}

/// Removes the entry for `key`, which must exist. The caller rebalances `node` if it ends up empty or with one child.
pub(super) fn remove(node: &mut Arc<Node>, key: &[u8]) -> KeyEntry {
    match Arc::make_mut(node) {
        Node::Leaf(leaf) => {
            let at = leaf.keys.find(key).expect("the caller found the key");
            leaf.remove(at)
        }
        Node::Inner(inner) => {
            let at = inner.child_for(key);
            let child = &mut inner.children[at];
            let removed = remove(&mut child.node, key);
            child.sums = child.sums - removed.sums();
            rebalance(inner, at);
            removed
        }
    }
}

/// Removes child `at` if it is empty. If it is less than a quarter full, merges it with a sibling, provided that the
/// result is at most three quarters full.
fn rebalance(inner: &mut Inner, at: usize) {
    let fill = |node: &Node| match node {
        Node::Leaf(leaf) => (leaf.entries.len(), LEAF_MAX),
        Node::Inner(inner) => (inner.children.len(), INNER_MAX),
    };
    let (len, max) = fill(&inner.children[at].node);
    if len == 0 {
        inner.remove(at);
        return;
    }
    if len >= max / 4 {
        return;
    }
    let fits = |left: usize| {
        let right = inner.children.get(left + 1)?;
        (fill(&inner.children[left].node).0 + fill(&right.node).0 <= max * 3 / 4).then_some(left)
    };
    if let Some(left) = fits(at).or_else(|| fits(at.checked_sub(1)?)) {
        merge(inner, left);
    }
}

/// Merges child `left + 1` into child `left`.
fn merge(inner: &mut Inner, left: usize) {
    let separator = inner.keys.get(left).to_vec();
    let right = inner.remove(left + 1);
    let child = &mut inner.children[left];
    child.sums = child.sums + right.sums;
    match (Arc::make_mut(&mut child.node), Arc::unwrap_or_clone(right.node)) {
        (Node::Leaf(left), Node::Leaf(right)) => left.append(right),
        (Node::Inner(left), Node::Inner(right)) => left.append(&separator, right),
        _ => unreachable!("siblings have the same node type"),
    }
}
