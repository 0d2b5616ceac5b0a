//! Decides as etcd does whether a user may access an inverted range, whose end is not after its key.
//!
//! Such a range is empty, but a denial rejects the whole transaction around it. etcd keeps a user's permissions in a
//! red-black interval tree, and its search for an inverted range skips subtrees that do contain the key. The result
//! depends on the shape of that tree, so this module builds one of the same shape.

use cetera_proto::authpb::{Permission, permission};

use super::{AuthStore, ROOT};
use crate::version::Version;

/// The first release that orders permissions with the same key by their ends.
const ORDERS_ENDS: Version = Version { major: 3, minor: 7, patch: 0 };

impl AuthStore {
    /// Returns whether etcd at version `cluster` denies `user` an inverted range, even though a permission of type
    /// `access` covers its key. Returns false for any other range.
    pub(crate) fn etcd_denies_inverted(
        &self,
        user: &str,
        access: permission::Type,
        (key, range_end): (&[u8], &[u8]),
        cluster: Option<Version>,
    ) -> bool {
        if matches!(range_end, [] | [0]) || key < range_end {
            return false;
        }
        let Some(user) = self.user(user).filter(|user| !user.has_role(ROOT)) else { return false };
        let orders_ends = cluster.is_some_and(|cluster| cluster >= ORDERS_ENDS);
        let mut root = None;
        for granted in self.granted(user, access) {
            insert(&mut root, Node::new(granted), orders_ends).is_red = false;
        }
        !finds(&root, &Bound::new(key), &Bound::new(range_end))
    }
}

#[derive(Eq, Ord, PartialEq, PartialOrd)]
enum Bound {
    Key(Vec<u8>),
    Infinite,
}

impl Bound {
    fn new(key: &[u8]) -> Bound {
        if key.is_empty() { Bound::Infinite } else { Bound::Key(key.to_vec()) }
    }
}

type Tree = Option<Box<Node>>;

struct Node {
    start: Bound,
    end: Bound,
    is_red: bool,
    /// Left and right.
    children: [Tree; 2],
}

impl Node {
    fn new(granted: &Permission) -> Box<Node> {
        let end = match &granted.range_end[..] {
            [] => Bound::Key([&granted.key, &[0][..]].concat()),
            [0] => Bound::Infinite,
            end => Bound::new(end),
        };
        Box::new(Node { start: Bound::new(&granted.key), end, is_red: true, children: [None, None] })
    }

    fn has_red(&self, side: usize) -> bool {
        self.children[side].as_ref().is_some_and(|child| child.is_red)
    }

    fn child(&mut self, side: usize) -> &mut Box<Node> {
        self.children[side].as_mut().expect("a red child exists")
    }
}

/// Inserts a red node and returns the root of the rebalanced subtree.
fn insert(tree: &mut Tree, new: Box<Node>, orders_ends: bool) -> &mut Node {
    let Some(node) = tree else { return tree.insert(new) };
    let is_before = new.start < node.start || (orders_ends && new.start == node.start && new.end < node.end);
    let (side, other) = if is_before { (0, 1) } else { (1, 0) };
    let child = insert(&mut node.children[side], new, orders_ends);
    if child.is_red && (child.has_red(0) || child.has_red(1)) {
        node.is_red = true;
        if node.has_red(other) {
            node.children.iter_mut().flatten().for_each(|child| child.is_red = false);
        } else {
            if node.child(side).has_red(other) {
                rotate(node.child(side), other);
            }
            rotate(node, side);
            node.is_red = false;
        }
    }
    node
}

/// Puts the child on `side` in the place of `node`.
fn rotate(node: &mut Box<Node>, side: usize) {
    let mut other = node.children[side].take().expect("a rotation has a child to lift");
    node.children[side] = other.children[1 - side].take();
    std::mem::swap(node, &mut other);
    node.children[1 - side] = Some(other);
}

/// Returns whether etcd's search for the inverted range from `key` to `end` reaches a permission that contains `key`.
fn finds(tree: &Tree, key: &Bound, end: &Bound) -> bool {
    let Some(node) = tree else { return false };
    if *key < node.start {
        return finds(&node.children[0], key, end);
    }
    *key < node.end || (node.start < *end && node.children.iter().any(|child| finds(child, key, end)))
}
