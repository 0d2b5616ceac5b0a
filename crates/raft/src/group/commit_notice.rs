//! Tracks whether followers know the leader's commit index.
//!
//! By default the library broadcasts every new commit index in a separate message, which each follower acknowledges.
//! With a single writer, that is half of all messages. Instead, the next append carries the commit index, and the
//! caller triggers a broadcast if no append follows in time. Followers do not acknowledge that broadcast.

use raft::eraftpb::{Message, MessageType};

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

    /// Returns whether `message` only commits the end of this member's log, which came from the same leader.
    pub(super) fn is_commit_notice(&self, message: &Message) -> bool {
        message.msg_type == MessageType::MsgAppend
            && message.entries.is_empty()
            && message.commit > self.committed()
            && [message.index, message.commit] == [self.last_index(); 2]
            && [message.term, message.log_term, self.last_term()] == [self.term(); 3]
    }

    /// Takes back the response to a commit notice, which repeats the response to the entries. If that one was lost, or
    /// the notice was a probe, the leader sends another append after its next heartbeat. That one commits nothing, and
    /// is therefore answered.
    pub(super) fn drop_response_to_notice(&mut self, queued_before: usize) {
        self.raw.raft.msgs.truncate(queued_before);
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
