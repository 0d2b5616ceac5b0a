//! Defines a watcher, its options and its states.

use std::ops::Bound;
use std::sync::Arc;

use cetera_mvcc::ChangeFilter;

use super::LIVE;
use super::targets::{Keys, Place};

/// Filter out puts (W-8).
pub(super) const NO_PUT: u8 = 1;
/// Filter out deletes (W-8).
pub(super) const NO_DELETE: u8 = 1 << 1;
/// Include the previous key-value pair in events (W-9).
pub(super) const PREV_KV: u8 = 1 << 2;
/// The flags that affect which events a watcher receives and how they are encoded.
pub(super) const VARIANT: u8 = NO_PUT | NO_DELETE | PREV_KV;
/// Split large responses (W-10).
pub(super) const FRAGMENT: u8 = 1 << 3;
/// Send periodic progress notifications (W-16).
pub(super) const NOTIFY: u8 = 1 << 4;
/// No event has been sent in the current notification interval.
pub(super) const QUIET: u8 = 1 << 5;

/// Returns the filter for a watcher with these keys and flags.
pub(super) fn filter(keys: &Keys, flags: u8) -> ChangeFilter<'_> {
    let (start, end) = match keys {
        Keys::One(key) => (key, Bound::Included(&key[..])),
        Keys::Span(start, end) => (start, end.as_deref().map_or(Bound::Unbounded, Bound::Excluded)),
    };
    ChangeFilter { start, end, puts: flags & NO_PUT == 0, deletes: flags & NO_DELETE == 0 }
}

/// A watcher. Its cursor is the greater of `from` and its group's cursor.
#[derive(Debug)]
pub(super) struct Watcher {
    pub(super) stream: u32,
    pub(super) id: i64,
    /// The first revision that the client requested.
    pub(super) start: i64,
    /// The store's revision at the watcher's creation. Only changes up to it may share a response (W-11).
    pub(super) history: i64,
    /// The start revision with which clientv3 would resume. It can be one less than `start`, unlike other clients'.
    pub(super) resumes_at: i64,
    /// Changes before this revision are skipped, because they were not requested or have been sent.
    pub(super) from: i64,
    pub(super) keys: Arc<Keys>,
    pub(super) flags: u8,
    /// Consecutive attempts that found a previous pair missing from memory.
    pub(super) misses: u8,
    /// Only [`super::Hub::transition`] writes this field and `place`.
    pub(super) state: State,
    pub(super) place: Place,
}

impl Watcher {
    /// Records that the events up to `revision` have been sent.
    pub(super) fn sent(&mut self, revision: i64) {
        self.flags &= !QUIET;
        self.resumes_at = revision + 1;
    }

    /// Returns the start revision with which the client would resume.
    pub(super) fn resume_revision(&self, is_clientv3: bool) -> i64 {
        if is_clientv3 { self.resumes_at } else { self.resumes_at.max(self.start) }
    }

    /// Returns whether the watcher wants notifications, and could resume after the hub's last `revision`.
    pub(super) fn may_be_notified(&self, revision: i64) -> bool {
        self.flags & NOTIFY != 0 && self.state == State::Live && self.start <= revision + 1
    }
}

/// The state of a watcher. A watcher is *behind* from the time it is parked until it is live again.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(super) enum State {
    /// In no list: new, about to be removed, or between two states. No watcher is in this state when a hub method
    /// returns.
    Unplaced { behind: bool },
    /// Up to date with the hub, and sent each change as it arrives. etcd calls this synced.
    Live,
    /// Reading missed changes along with the rest of its group. etcd calls this unsynced.
    CatchingUp { group: u8, behind: bool },
    /// Waiting for its stream to accept more output. etcd calls this a victim.
    Parked,
    /// Waiting for previous pairs to be loaded from disk. The other watchers of its stream are not affected.
    Loading,
    /// Receiving a large revision, or waiting for other watchers of its stream to receive theirs.
    Transferring,
    /// Canceled because it needed compacted changes. It remains only so that a cancel request gets a response, as in
    /// etcd.
    Compacted,
}

impl State {
    /// Returns the group whose targets include the watcher.
    pub(super) fn group(self) -> Option<usize> {
        match self {
            State::Live => Some(usize::from(LIVE)),
            State::CatchingUp { group, .. } => Some(usize::from(group)),
            State::Unplaced { .. } | State::Parked | State::Loading | State::Transferring | State::Compacted => None,
        }
    }

    /// Returns whether the watcher counts as slow: it has changes to catch up on.
    pub(super) fn is_slow(self) -> bool {
        matches!(self, State::CatchingUp { .. } | State::Parked | State::Loading | State::Transferring)
    }

    /// Returns whether the watcher was parked and has not been live since.
    pub(super) fn is_behind(self) -> bool {
        matches!(self, State::Parked | State::CatchingUp { behind: true, .. } | State::Unplaced { behind: true })
    }
}
