//! Decides whether a member's log contains a point of the archive.
//!
//! Neither cluster IDs nor history IDs are enough: they survive a rollback to copied directories, and every cluster
//! that etcd started has the same history ID. A log contains a point if it has the point's epoch through its index. An
//! epoch is identified by its first request, or by its lineage until it has one.

use cetera_raft::{Entry, EntryKind};
use cetera_state::StateExport;

use super::Archiver;
use crate::records::{Epoch, Hash, Mark, Timeline};

/// A state that a timeline's cluster is known to have had.
#[derive(Copy, Clone, Debug)]
pub(super) struct Point {
    pub(super) mark: Mark,
    pub(super) epoch: Option<Epoch>,
    pub(super) hash: Option<Hash>,
}

impl Point {
    /// Returns whether the log of `state` is known to have other entries before this point.
    pub(super) fn has_forked_from(&self, state: &StateExport) -> bool {
        self.epoch.is_some_and(|epoch| state.epochs.contradict(state.applied_index, &epoch.into(), self.mark.index))
    }

    /// Returns whether `state` is behind this point or has forked before it.
    pub(super) fn contradicts(&self, state: &StateExport) -> bool {
        self.mark.index > state.applied_index
            || self.mark.revision > state.view.revision()
            || self.has_forked_from(state)
    }
}

impl Archiver {
    /// Returns the state after a linearizable read. It has every entry that this cluster archived before the call.
    pub(super) fn current_state(&self) -> Option<StateExport> {
        self.source.confirm().then(|| self.source.export()).flatten()
    }

    /// Returns whether the log of `state` is proven to contain `point`.
    pub(super) fn proves(&self, state: &StateExport, point: &Point) -> bool {
        let index = point.mark.index;
        let has_epoch = point.epoch.zip(Epoch::at(&state.epochs, index)).is_some_and(|(theirs, own)| {
            // An epoch without a request can still have membership changes.
            let is_same_kind =
                || own.mark.0 == 0 || index == own.first_index || self.is_membership_change(index) == Some(true);
            (own.term, own.first_index) == (theirs.term, theirs.first_index)
                && match theirs.lineage {
                    Some(lineage) => Epoch::lineage_at(&state.epochs, index) == Some(lineage) && is_same_kind(),
                    None => theirs.mark.0 != 0 && theirs.mark == own.mark,
                }
        });
        !point.contradicts(state) && (has_epoch || point.hash == Some(state.hash.into()))
    }

    /// Returns the index at which this log began `timeline`, if it did. The cluster has given up any older
    /// timeline that ends there or earlier, for example because a copy had also written to it.
    pub(super) fn began_at(&self, state: &StateExport, timeline: &Timeline) -> Option<u64> {
        let start = timeline.start.as_ref().map(|start| Point { mark: start.mark, epoch: start.epoch, hash: None });
        start.filter(|start| self.proves(state, start)).map(|start| start.mark.index)
    }

    /// Returns the epoch that proves the entry at `index`, starting from the one that was sampled.
    pub(super) fn identify(&self, sampled: Option<Epoch>, index: u64) -> Option<Epoch> {
        let complete = sampled.filter(|epoch| epoch.mark.0 != 0 || epoch.lineage.is_some());
        complete.or_else(|| Epoch::at(&self.source.export()?.epochs, index)).or(sampled)
    }

    /// Returns whether the entry at `index` changes the membership, or `None` if this member's log no longer has it.
    pub(super) fn is_membership_change(&self, index: u64) -> Option<bool> {
        let stored = self.source.wal().read(index, index + 1, usize::MAX).ok()?;
        Some(Entry::decode(stored.into_iter().next()?.data)?.kind != EntryKind::Normal)
    }
}
