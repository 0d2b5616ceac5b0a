//! Defines how much of a volume must stay free.

use crate::limits;

/// The space that a member has promised. All amounts scale with the sizes of its segments.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
#[non_exhaustive]
pub struct Budget {
    pub store_segment: u64,
    pub wal_segment: u64,
    /// Room to copy one segment of the store and to add two to the write-ahead log. 0 disables the reserve.
    pub base: u64,
    /// The size of the last checkpoint with its copy.
    pub checkpoints: u64,
    /// The most by which the next checkpoint can be larger than the last.
    pub(crate) checkpoint_growth: u64,
    /// The size of the tombstones of all leased keys.
    pub leased: u64,
}

impl Budget {
    /// Returns the budget of an empty member with these segment sizes.
    pub fn new(store_segment: u64, wal_segment: u64) -> Self {
        Self { store_segment, wal_segment, base: store_segment + 2 * wal_segment, ..Self::default() }
    }

    /// Returns the free space below which the member is full.
    pub fn reserve(&self) -> u64 {
        match self.base {
            0 => 0,
            base => base - self.ballast() + self.checkpoints + self.leased.saturating_sub(self.wal_segment / 2),
        }
    }

    /// Returns the part of the base that is kept in a file, so that no other program can take it.
    pub fn ballast(&self) -> u64 {
        self.base.min(self.wal_segment) / 4
    }

    /// Returns the part of `free` that optional files may use, such as garbage and interrupted snapshots.
    pub(crate) fn spare(&self, free: u64) -> u64 {
        free.saturating_sub(self.reserve() + self.base)
    }

    /// Returns how much of some `spare` space each kind of optional data may take: a longer log, retired segments, and
    /// the entries for inactive members and the archive.
    pub(crate) fn share(spare: u64) -> u64 {
        spare / limits::SILENT_SPACE_SHARE
    }

    /// Returns the larger share for the entries of members that are catching up.
    pub(crate) fn share_for_catching_up(spare: u64) -> u64 {
        spare / limits::FOLLOWING_SPACE_SHARE
    }

    /// Returns whether this much `room` above the reserve deserves a warning. A small volume never has much, which
    /// matters only to a store that is large for it.
    pub fn is_nearly_full(&self, room: u64, store_bytes: u64) -> bool {
        room < store_bytes.saturating_mul(4).clamp(self.base / 3, self.base)
    }

    /// Returns the free space that receiving a snapshot of `bytes` takes. Installing it frees the old store.
    pub fn for_snapshot(&self, bytes: u64) -> u64 {
        bytes.saturating_add(self.grace())
    }

    /// Returns the space to ask the operator for, if a snapshot `needs` more than is `free`. Work that is waiting for
    /// space takes its part first: the ballast, the next segment of the log, the `unwritten` records, and a checkpoint
    /// with its copy.
    pub(super) fn snapshot_shortfall(&self, needs: u64, free: u64, unwritten: u64) -> u64 {
        let waiting = self.ballast() + self.wal_segment + unwritten + self.checkpoints + 2 * self.checkpoint_growth;
        if needs > free { (needs - free).saturating_add(waiting) } else { 0 }
    }

    /// Returns the free space that a new member with this much data needs in its data directory, and the part of it
    /// that is in the directory of its write-ahead log.
    pub fn for_new_member(&self, store_bytes: u64, log_bytes: u64) -> (u64, u64) {
        (store_bytes.saturating_add(log_bytes + self.base), log_bytes + 2 * self.wal_segment)
    }

    /// Returns the most that a step of reclamation may copy, so that the checkpoint that completes it still fits.
    pub(super) fn for_copy(&self, free: u64) -> u64 {
        free.saturating_sub(self.checkpoints / 2 + self.grace())
    }

    /// Returns the margin for such a step. Before its checkpoint, the log may need a segment and the index may grow.
    pub(super) fn for_step(&self) -> u64 {
        self.wal_segment + self.checkpoints / 2
    }

    /// Returns the most that a member may store to keep up with its leader.
    pub(super) fn for_entries(&self, free: u64) -> u64 {
        self.for_copy(free).saturating_sub(self.ballast())
    }

    /// Returns the room for tombstones that leaves a store of `store_bytes` able to reclaim, even if its write-ahead
    /// log grows by a segment or all leases expire.
    pub(super) fn for_tombstones(&self, free: u64, store_bytes: u64) -> u64 {
        self.for_copy(free).saturating_sub(self.store_segment.min(store_bytes) + self.wal_segment.max(self.leased))
    }

    /// Returns the amount that is allowed even without free space, because it can wait in memory.
    pub(crate) fn grace(&self) -> u64 {
        self.wal_segment / 16
    }

    /// Returns the garbage that is not worth reclaiming on a tight volume with `room` for puts.
    pub(super) fn tolerated_garbage(&self, room: u64) -> u64 {
        room.clamp(self.store_segment / 256, self.store_segment / 2)
    }

    /// Returns the files that the write-ahead log cycles through on a tight volume. They hold a segment's worth for
    /// lagging members and the entries since the checkpoint, and the next one is prepared half a segment ahead.
    pub(super) fn log_files(&self) -> u64 {
        2 + (self.checkpoint_interval(0) + self.wal_segment / 2).div_ceil(self.wal_segment)
    }

    /// Returns how many released segments a busy write-ahead log may keep for reuse.
    pub(super) fn log_spares(&self, free: u64) -> u64 {
        Self::share(self.spare(free)) / 4 / self.wal_segment.max(1)
    }

    /// Returns the most log between checkpoints. Neither the log nor the index may outgrow the `room` for puts.
    pub(super) fn checkpoint_interval(&self, room: u64) -> u64 {
        (room / 2).max((self.checkpoints / 2).clamp(self.wal_segment / 4, 2 * self.wal_segment))
    }
}
