//! Tracks whether followers know the leader's commit index.
//!
//! By default the library broadcasts every new commit index in a separate message, which each follower acknowledges.
//! With a single writer, that is half of all messages. Instead, the next append carries the commit index, and the
//! caller triggers a broadcast if no append follows in time.

use super::{Group, Role};

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum CommitNotice {
    Sent,
    /// The commit index advanced, but no request on another member is known to be waiting for it.
    MayWait,
    /// The commit index advanced, and another member has a client waiting for an entry that it proposed.
    Awaited,
}

/// The commit index last sent, and the last entry that a follower is waiting for.
#[derive(Debug, Default)]
pub(super) struct SentCommit {
    /// The term in which `commit` was sent.
    term: u64,
    /// The commit index at the last broadcast.
    commit: u64,
    /// The index of the last entry proposed by another member.
    awaited: u64,
}

impl Group {
    pub fn commit_notice(&self) -> CommitNotice {
        let sent_commit = if self.sent_commit.term == self.term() { self.sent_commit.commit } else { 0 };
        if self.role() != Role::Leader || self.is_alone() || self.committed() <= sent_commit {
            CommitNotice::Sent
        } else if self.sent_commit.awaited > sent_commit {
            CommitNotice::Awaited
        } else {
            CommitNotice::MayWait
        }
    }

    pub fn broadcast_commit(&mut self) {
        if self.role() == Role::Leader {
            self.raw.raft.bcast_append();
            self.mark_commit_sent();
        }
    }

    pub(super) fn mark_commit_sent(&mut self) {
        self.sent_commit.term = self.term();
        self.sent_commit.commit = self.committed();
    }

    /// Records that another member is waiting for the last entry of the log.
    pub(super) fn await_last(&mut self) {
        self.sent_commit.awaited = self.last_index();
    }
}
