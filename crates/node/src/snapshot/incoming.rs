//! Holds snapshots that have been received and verified, and decides when they may be installed.

use cetera_bugs::{Bug, is_injected};
use cetera_proto::raftpb;
use cetera_raft::Group;
use cetera_storage::compression::Compression;

use super::PreparedSnapshot;

#[derive(Default)]
pub(crate) struct IncomingSnapshots {
    /// A snapshot to offer to the Raft group.
    offered: Option<Box<PreparedSnapshot>>,
    /// A replacement for a fenced member's state. The Raft group is not involved.
    replacement: Option<Box<PreparedSnapshot>>,
    /// See [`crate::Published::repairs`].
    repairs: u64,
}

/// The position of the member whose state a replacement would repair.
pub(crate) struct RepairTarget {
    /// Whether the member is running and fenced.
    pub(crate) needs_repair: bool,
    /// Whether it still leads, or has yet to quarantine its state.
    pub(crate) must_wait: bool,
    pub(crate) applied_index: u64,
    pub(crate) checkpoint_index: u64,
    pub(crate) first_wal_index: u64,
    /// The directory number of its revision log.
    pub(crate) log: u32,
}

/// The next action for a replacement state.
pub(crate) enum Repair {
    /// Apply the entries on disk through this index, and pass the result to [`IncomingSnapshots::caught_up`].
    CatchUp(Box<PreparedSnapshot>, u64),
    /// It has reached the member's applied index.
    Install(Box<PreparedSnapshot>),
}

impl IncomingSnapshots {
    pub(crate) fn arrived(&mut self, snapshot: Box<PreparedSnapshot>) {
        let place = if snapshot.is_resync() { &mut self.replacement } else { &mut self.offered };
        *place = Some(snapshot);
    }

    /// Returns the message that offers the pending snapshot to the group. `log` is the current revision log's directory
    /// number.
    ///
    /// The sender may no longer be the leader. Its snapshot is still committed, so it is presented as coming from the
    /// current leader.
    pub(crate) fn offer(&mut self, group: &Group, member_id: u64, log: u32) -> Option<raftpb::Message> {
        let snapshot = self.offered.as_ref()?;
        let (leader, term) = (group.leader(), group.term());
        let mut message = snapshot.message().clone();
        let of_old = message.term < term || (message.term == term && leader != message.from);
        if of_old && leader == 0 {
            return None;
        }
        if of_old {
            (message.from, message.term) = (leader, term);
        }
        message.to = member_id;
        if is_injected(Bug::SnapshotKeepsMembers) {
            keep_members(&mut message, &group.conf_state());
        }
        // Startup uses the highest-numbered directory, so a lower one must never be installed. An already committed
        // snapshot is safe to offer: the group only responds to it, which stops the sender.
        let is_taken = snapshot.log() > log || snapshot.index() <= group.committed();
        // If this member now leads, it does not need a snapshot from an earlier leader.
        if leader == member_id || !is_taken {
            self.offered = None;
            return None;
        }
        Some(message)
    }

    /// Takes the snapshot that the group accepted, if it has this index and term.
    pub(crate) fn take_offered(&mut self, metadata: &raftpb::SnapshotMetadata) -> Option<Box<PreparedSnapshot>> {
        let here = |it: &PreparedSnapshot| (it.state().applied_index(), it.state().applied_term());
        self.offered.take().filter(|it| here(it) == (metadata.index, metadata.term))
    }

    pub(crate) fn drop_offered(&mut self) {
        self.offered = None;
    }

    pub(crate) fn has_replacement(&self) -> bool {
        self.replacement.is_some()
    }

    /// Applies the group's entries to the replacement state. Returns `None` if it must wait, or was dropped because the
    /// member cannot use it.
    pub(crate) fn next_repair(
        &mut self,
        target: &RepairTarget,
        group: &Group,
        compression: &Compression,
    ) -> Option<Repair> {
        let mut replacement = self.replacement.take()?;
        let (index, next) = (replacement.index(), replacement.state().applied_index() + 1);
        // The write-ahead log must continue from the replacement, also after a restart.
        let follows = target.first_wal_index <= index + 1 && target.checkpoint_index <= index;
        if !target.needs_repair || replacement.log() <= target.log || !follows {
            return None;
        }
        if next > target.applied_index + 1 || index > group.durable_index() || target.must_wait {
            self.replacement = Some(replacement);
            return None;
        }
        replacement.set_compression(compression.clone());
        if next <= group.dropped() {
            return Some(Repair::CatchUp(replacement, group.dropped()));
        }
        for index in next..=target.applied_index {
            let entry = group.entry(index).expect("entries after the dropped index are in memory");
            // If the replacement is bad too, the next report tells the leader that this member is still fenced.
            replacement.apply(&entry).ok()?;
        }
        Some(Repair::Install(replacement))
    }

    pub(crate) fn caught_up(&mut self, replacement: Box<PreparedSnapshot>) {
        self.replacement = Some(replacement);
    }

    /// Records an installation. Either kind of snapshot repairs a member that `was_fenced`.
    pub(crate) fn installed(&mut self, was_fenced: bool) {
        self.repairs += u64::from(was_fenced);
    }

    pub(crate) fn repairs(&self) -> u64 {
        self.repairs
    }
}

/// Injected bug: replaces the snapshot's membership with this member's own, if it has one.
fn keep_members(message: &mut raftpb::Message, members: &raftpb::ConfState) {
    let metadata = message.snapshot.as_mut().and_then(|snapshot| snapshot.metadata.as_mut());
    if let Some(metadata) = metadata.filter(|_| !members.voters.is_empty()) {
        metadata.conf_state = Some(members.clone());
    }
}
