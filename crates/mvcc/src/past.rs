//! Stores a key's older revisions as a persistent linked list, newest first. A push shares the entire tail, so index
//! snapshots copy nothing here and the writer never waits for readers.
//!
//! Each node also has a skew-binary jump pointer to an older node. A push takes constant time, and finding the newest
//! revision at or before a given main revision takes O(log n).
//!
//! Invariants: revisions strictly decrease from a node to its `prev`, and a node's jump target is on its own `prev`
//! chain.

use std::sync::Arc;

use cetera_storage::revision::Revision;
use cetera_storage::revlog::Location;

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
    pub fn is_tombstone(&self) -> bool {
        self.version == 0
    }
}

/// A list node: one older revision of a key, linked to all revisions before it.
#[derive(Debug)]
pub struct Past {
    main: i64,
    created: i64,
    version: i64,
    sub: u32,
    location: Location,
    depth: u32,
    /// Total payload size of the list. Saturates at 4 GiB, because only 32 bits fit without enlarging the node.
    bytes: u32,
    prev: Option<Arc<Past>>,
    /// `None` means `prev`. Half of the nodes jump no further, and this saves them a reference count.
    jump: Option<Arc<Past>>,
}

impl Past {
    /// Prepends `newest` to `older`.
    ///
    /// # Panics
    /// If `newest` is not newer than all of `older`, or its sub revision does not fit in a `u32`.
    pub fn push(older: Option<Arc<Past>>, newest: KeyRevision) -> Arc<Past> {
        let mut depth = 0;
        let mut jump = None;
        if let Some(prev) = &older {
            let revision = prev.revision();
            assert!(newest.modified > revision, "{:?} pushed onto {revision:?}", newest.modified);
            depth = prev.depth.checked_add(1).expect("a key has fewer than 2^32 revisions");
            let near = prev.jump_target();
            let far = near.jump_target();
            if prev.depth - near.depth == near.depth - far.depth {
                jump = Some(Arc::clone(far)).filter(|far| !Arc::ptr_eq(far, prev));
            }
        }
        Arc::new(Past {
            main: newest.modified.main,
            created: newest.created,
            version: newest.version,
            sub: narrow_sub(newest.modified.sub),
            location: newest.location,
            depth,
            bytes: older.as_ref().map_or(0, |older| older.bytes).saturating_add(newest.location.len),
            prev: older,
            jump,
        })
    }

    pub fn newest(&self) -> KeyRevision {
        KeyRevision { modified: self.revision(), created: self.created, version: self.version, location: self.location }
    }

    /// Returns the list without its newest revision.
    pub fn older(&self) -> Option<&Arc<Past>> {
        self.prev.as_ref()
    }

    pub fn count(&self) -> usize {
        self.depth as usize + 1
    }

    /// Returns the total payload size of the records in the list, saturating at 4 GiB.
    pub fn bytes(&self) -> u64 {
        u64::from(self.bytes)
    }

    /// Iterates over all revisions, newest first.
    pub fn iter(&self) -> impl Iterator<Item = KeyRevision> + '_ {
        std::iter::successors(Some(self), |node| node.prev.as_deref()).map(Past::newest)
    }

    /// Returns the newest node whose main revision is at most `main`. O(log n).
    pub fn at_or_before(&self, main: i64) -> Option<&Past> {
        let mut node = self;
        while node.main > main {
            node = match &node.jump {
                Some(jump) if jump.main > main => jump,
                _ => node.prev.as_deref()?,
            };
        }
        Some(node)
    }

    /// Calls `change` for each revision, newest first, and stores any new location that it returns. Returns the number
    /// of changes. Nodes older than the oldest changed one stay shared with earlier copies of the list. O(n).
    pub fn relocate(self: &mut Arc<Self>, change: &mut dyn FnMut(Revision, Location) -> Option<Location>) -> usize {
        let mut newer = Vec::new();
        let mut changed = 0;
        let mut rebuild = 0; // the number of revisions in `newer` to push again
        let mut tail = None;
        let mut next = Some(&*self);
        while let Some(node) = next {
            let mut revision = node.newest();
            if let Some(to) = change(revision.modified, revision.location) {
                revision.location = to;
                changed += 1;
                rebuild = newer.len() + 1;
                tail = node.prev.clone();
            }
            newer.push(revision);
            next = node.prev.as_ref();
        }
        newer.truncate(rebuild);
        if let Some(list) = rebuilt(tail, &newer) {
            *self = list;
        }
        changed
    }

    /// Splits the list into an unshared copy of the newest `keep` revisions and the older remainder. O(keep).
    pub(crate) fn split(self: &Arc<Self>, keep: usize) -> (Option<Arc<Past>>, Option<Arc<Past>>) {
        let mut kept = Vec::new();
        let mut rest = Some(self);
        while kept.len() < keep
            && let Some(node) = rest
        {
            kept.push(node.newest());
            rest = node.prev.as_ref();
        }
        (rebuilt(None, &kept), rest.cloned())
    }

    /// Returns the list without its newest node, which is freed unless it is shared.
    pub(crate) fn into_older(self: Arc<Self>) -> Option<Arc<Past>> {
        match Arc::try_unwrap(self) {
            Ok(mut newest) => newest.prev.take(),
            Err(shared) => shared.prev.clone(),
        }
    }

    /// Checks that every jump target is on the list's own chain and that the depths are correct.
    pub fn check_invariants(&self) {
        let mut node = self;
        loop {
            if let Some(jump) = &node.jump {
                let mut behind = node;
                while behind.depth > jump.depth {
                    behind = behind.prev.as_deref().expect("a node with depth has a predecessor");
                }
                assert!(std::ptr::eq(behind, &**jump), "jump of {:?} leaves its chain", node.revision());
            }
            let Some(prev) = node.prev.as_deref() else { break };
            assert_eq!(node.depth, prev.depth + 1);
            assert_eq!(node.bytes, prev.bytes.saturating_add(node.location.len));
            assert!(node.revision() > prev.revision());
            node = prev;
        }
        assert_eq!(node.depth, 0);
    }

    fn revision(&self) -> Revision {
        Revision::new(self.main, i64::from(self.sub))
    }

    /// Returns the jump target. The oldest node jumps to itself.
    fn jump_target(self: &Arc<Self>) -> &Arc<Past> {
        self.jump.as_ref().or(self.prev.as_ref()).unwrap_or(self)
    }
}

impl Drop for Past {
    /// Drops the chain iteratively, because a recursive drop of a long history would overflow the stack.
    ///
    /// A jump target is also held by its successor on the chain, so clearing a jump never frees a node. The loop then
    /// frees nodes until it reaches a shared one.
    fn drop(&mut self) {
        self.jump = None;
        let mut next = self.prev.take();
        while let Some(mut node) = next.and_then(Arc::into_inner) {
            node.jump = None;
            next = node.prev.take();
        }
    }
}

/// Pushes `newer`, which is newest first, onto `tail`.
fn rebuilt(tail: Option<Arc<Past>>, newer: &[KeyRevision]) -> Option<Arc<Past>> {
    newer.iter().rev().fold(tail, |list, revision| Some(Past::push(list, *revision)))
}

/// Narrows a sub revision, which counts the operations of one transaction, to its stored width of 32 bits.
pub(crate) fn narrow_sub(sub: i64) -> u32 {
    u32::try_from(sub).unwrap_or_else(|_| panic!("sub revision {sub} does not fit in 32 bits"))
}

#[cfg(test)]
mod tests;
