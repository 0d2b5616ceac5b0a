//! Decides whether a member's log contains a point of the archive.
//!
//! Neither cluster IDs nor history IDs are enough: they survive a rollback to copied directories, and every cluster
//! that etcd started has the same history ID. A log contains a point if it has the point's epoch through its index. An
//! epoch is identified by its first request, or by its lineage until it has one.

use cetera_raft::{Entry, EntryKind};
use cetera_state::StateExport;

use super::Archiver;
use crate::chunk::Chunk;
use crate::layout::{self, BaseName, ChunkName};
use crate::records::{self, Epoch, Hash, Head, Hex, Manifest, Mark, Timeline, intact};
use crate::{Error, Store};

/// Each leader change in an idle cluster adds a chunk without a request.
const ANCHOR_CHUNKS_MAX: usize = 16;

/// A state that a timeline's cluster is known to have had.
#[derive(Copy, Clone, Debug)]
pub(super) struct Point {
    pub(super) mark: Mark,
    pub(super) epoch: Option<Epoch>,
    hash: Option<Hash>,
    /// The last archived epoch that has a request, in place of the lineage that 0.1.0c did not record.
    anchor: Option<Epoch>,
}

impl Point {
    pub(super) fn new(mark: Mark, epoch: Option<Epoch>, hash: Option<Hash>) -> Self {
        Self { mark, epoch, hash, anchor: None }
    }

    pub(super) fn of_head(store: &dyn Store, number: u32, head: &Head) -> Result<Self, Error> {
        Self::new(head.mark, head.epoch, head.hash).completed(store, (number, head.timeline_id))
    }

    /// Looks in the preceding objects for a hash and an anchor, if the epoch alone cannot prove the point.
    pub(super) fn completed(mut self, store: &dyn Store, timeline: (u32, Hex)) -> Result<Self, Error> {
        if self.epoch.is_some_and(Epoch::is_identified) {
            return Ok(self);
        }
        let (number, index) = (timeline.0, self.mark.index);
        let listed = store.list(&layout::root(number), None)?;
        let paths = || listed.iter().rev().map(|object| &object.path);
        let chunks = paths().filter_map(|path| ChunkName::parse(number, path)).filter(|name| name.last <= index);
        for name in chunks.take(ANCHOR_CHUNKS_MAX) {
            let Some(Chunk { header, .. }) = Chunk::find(store, timeline, name)? else { continue };
            self.hash = self.hash.or(header.hash.filter(|_| name.last == index));
            self.anchor = header.epoch.filter(|epoch| epoch.mark.0 != 0);
            if self.anchor.is_some() {
                return Ok(self);
            }
        }
        if let Some(path) =
            paths().find(|path| BaseName::parse_manifest(number, path).is_some_and(|it| it.index <= index))
        {
            self.anchor = intact(records::read::<Manifest>(store, path))?.and_then(|manifest| manifest.epoch);
        }
        Ok(self)
    }

    /// Returns whether the log of `state` is known to have other entries before this point.
    pub(super) fn has_forked_from(&self, state: &StateExport) -> bool {
        self.epoch.is_some_and(|epoch| state.epochs.contradict(state.applied_index, &epoch.into(), self.mark.index))
    }

    /// Returns whether `state` is behind this point or has forked before it.
    pub(super) fn contradicts(&self, state: &StateExport) -> bool {
        // A corrupt state can have a wrong revision on the same log, so an epoch takes precedence.
        self.mark.index > state.applied_index
            || (self.mark.revision > state.view.revision() && !self.epoch.is_some_and(Epoch::is_identified))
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
            let earlier = state.epochs.through(own.first_index - 1);
            let has_same_past = match theirs.lineage {
                Some(lineage) => Epoch::lineage_at(&state.epochs, index) == Some(lineage),
                None => point.anchor.is_some_and(|it| earlier.iter().rfind(|own| own.mark != 0) == Some(&it.into())),
            };
            (own.term, own.first_index) == (theirs.term, theirs.first_index)
                && if theirs.mark.0 == 0 { has_same_past && is_same_kind() } else { theirs.mark == own.mark }
        });
        !point.contradicts(state) && (has_epoch || point.hash == Some(state.hash.into()))
    }

    /// Returns the index at which this log began `timeline`, if it did. The cluster has given up any older
    /// timeline that ends there or earlier, for example because a copy had also written to it.
    pub(super) fn began_at(&self, state: &StateExport, timeline: &Timeline) -> Option<u64> {
        let start = timeline.start.as_ref().map(|start| Point::new(start.mark, start.epoch, None));
        start.filter(|start| self.proves(state, start)).map(|start| start.mark.index)
    }

    /// Returns the epoch that proves the entry at `index`, starting from the one that was sampled.
    pub(super) fn identify(&self, sampled: Option<Epoch>, index: u64) -> Option<Epoch> {
        let complete = sampled.filter(|epoch| epoch.is_identified());
        complete.or_else(|| Epoch::at(&self.source.export()?.epochs, index)).or(sampled)
    }

    /// Returns whether the entry at `index` changes the membership, or `None` if this member's log no longer has it.
    pub(super) fn is_membership_change(&self, index: u64) -> Option<bool> {
        let stored = self.source.wal().read(index, index + 1, usize::MAX).ok()?;
        Some(Entry::decode(stored.into_iter().next()?.data)?.kind != EntryKind::Normal)
    }
}
