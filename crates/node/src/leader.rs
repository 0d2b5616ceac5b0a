//! Holds the state that a member uses only while it leads.

use std::sync::Arc;

use cetera_proto::raftpb::ConfChange;
use cetera_state::auth::Revocations;

use crate::commit_timer::CommitTimer;
use crate::placement::{BriefLeaders, Placement};
use crate::published::MemberProgress;
use crate::topology::Duties;

#[derive(Default)]
pub(crate) struct Leader {
    /// This leader was paused for so long that another may have been elected. Writes are held until leadership is
    /// confirmed, because a deposed leader would lose them.
    pub(crate) is_unconfirmed: bool,
    /// The term in which this member last proposed an ID for its history.
    pub(crate) id_term: u64,
    pub(crate) placement: Placement,
    pub(crate) predecessors: BriefLeaders,
    /// The successor's streak in the last transfer that this member started.
    pub(crate) transfer_streak: u8,
    /// The target of the transfer in progress, if an operator requested it.
    pub(crate) chosen: Option<u64>,
    /// See [`crate::Published::successors`].
    pub(crate) successors: Arc<Vec<u64>>,
    /// The duties that another voter would perform in this leader's place, as of the last tick.
    pub(crate) drops: Duties,
    pub(crate) held_change: Option<HeldChange>,
    pub(crate) revocations: Revocations,
    /// The other members' progress as of the last tick.
    pub(crate) progress: Arc<Vec<MemberProgress>>,
    pub(crate) commit_timer: CommitTimer,
}

/// A membership change that waits until enough members have synced the entry at `index`.
pub(crate) struct HeldChange {
    pub(crate) change: ConfChange,
    pub(crate) term: u64,
    pub(crate) index: u64,
    pub(crate) deadline_ms: u64,
}
