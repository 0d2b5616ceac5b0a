//! Hands over leadership and the commit index when the leader is removed from the group.
//!
//! The library would let a removed leader continue. Here it steps down when it applies the change, sends the commit
//! index to the remaining voters, and tells the most up-to-date one to campaign. If those messages are lost, the voters
//! still need its vote. If its log is longer than theirs, its vote rejection carries the commit index (see `convert`),
//! even after a restart.

use cetera_proto::raftpb::{self, MessageType};
use raft::{StateRole, eraftpb};

use super::Group;
use crate::convert;

impl Group {
    /// Steps down after this leader's removal, and tells the most up-to-date voter to campaign immediately. The library
    /// would keep leading and then fail to find this member in the configuration.
    pub(super) fn leave_removed(&mut self) {
        let term = self.term();
        let rest: Vec<_> = self.progress().into_iter().filter(|progress| !progress.is_learner).collect();
        for progress in &rest {
            let heartbeat = self.own_message(MessageType::MsgHeartbeat, progress.member, term);
            let commit = progress.matched.min(self.committed());
            self.released.push(raftpb::Message { commit, ..heartbeat });
        }
        if let Some(next) = rest.iter().rev().max_by_key(|progress| progress.matched) {
            self.released.push(self.own_message(MessageType::MsgTimeoutNow, next.member, term));
        }
        self.raw.raft.become_follower(term, raft::INVALID_ID);
    }

    /// Takes the commit index from a vote rejection with a stale term, which the library would ignore.
    ///
    /// Committed entries stay committed in every term. A removed member's term goes stale because it receives no new
    /// appends, and pre-votes do not advance it.
    pub(super) fn commit_from_vote_rejection(&mut self, message: &eraftpb::Message) {
        let raft = &mut self.raw.raft;
        let is_old = convert::rejects_vote(message) && message.term < raft.term && message.commit_term != 0;
        if !is_old
            || raft.state == StateRole::Leader
            || !raft.raft_log.maybe_commit(message.commit, message.commit_term)
        {
            return;
        }
        // The newly committed entries may change the membership, so a candidate must campaign again after applying
        // them.
        if raft.state != StateRole::Follower {
            raft.become_follower(raft.term, raft::INVALID_ID);
        }
    }

    pub(super) fn own_message(&self, kind: MessageType, to: u64, term: u64) -> raftpb::Message {
        raftpb::Message { r#type: kind as i32, from: self.config.id, to, term, ..Default::default() }
    }
}
