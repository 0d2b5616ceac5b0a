//! The operator's tasks and their outcomes.

use cetera_node::event::{Rejection, Reply};
use cetera_rng::member_id::is_replica_id;

/// The operator's first ticket slot. Lower slots are for the archiver and for publishing member attributes.
pub(crate) const OPERATOR_SLOTS: u64 = 1 << 40;

/// Tickets of the archiver begin here, and end before those of the operator.
pub(crate) const BACKUP_SLOTS: u64 = 1 << 39;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Task {
    Add {
        /// The machine that will host the member.
        machine: usize,
        id: u64,
        learner: bool,
    },
    Promote(u64),
    Remove(u64),
    /// Changes a member's peer URL.
    Move(u64),
    /// Transfers leadership to a member, or to any member if 0.
    Transfer(u64),
    /// Finalizes the migration from etcd.
    Finalize,
}

impl Task {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Add { id, .. } if is_replica_id(id) => "add-replica",
            Self::Add { learner: true, .. } => "add-learner",
            Self::Add { .. } => "add-member",
            Self::Promote(_) => "promote",
            Self::Remove(_) => "remove",
            Self::Move(_) => "update",
            Self::Transfer(_) => "transfer",
            Self::Finalize => "finalize",
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) enum TaskOutcome {
    Succeeded,
    /// The task had no effect.
    Rejected(String),
    /// The task may or may not take effect.
    Unknown,
}

pub(crate) fn outcome(reply: &Reply) -> TaskOutcome {
    match reply {
        Reply::Changed { result: Ok(_), .. } | Reply::Transferred(_) | Reply::Applied(Ok(_)) => TaskOutcome::Succeeded,
        Reply::Changed { result: Err(error), .. } => TaskOutcome::Rejected(format!("{error:?}")),
        // `ChangeInProgress` is ambiguous, because a duplicate of the request may have reached a leader first.
        Reply::Rejected(
            Rejection::Timeout | Rejection::LeaderFailed | Rejection::Stopped | Rejection::ChangeInProgress,
        ) => TaskOutcome::Unknown,
        other => TaskOutcome::Rejected(format!("{other:?}")),
    }
}
