//! Provides read-only accessors for the group's state.

use bytes::Bytes;
use cetera_proto::raftpb;
use raft::StateRole;
use raft::eraftpb::{self, EntryType};

use super::{Group, Role};
use crate::convert;
use crate::entry::Entry;

impl Group {
    /// Returns the current term, vote and commit index, which may not be durable yet.
    pub fn hard_state(&self) -> raftpb::HardState {
        convert::hard_state_out(&self.raw.raft.hard_state())
    }

    pub fn term(&self) -> u64 {
        self.raw.raft.term
    }

    /// Returns the leader's ID, or 0 if no leader is known.
    pub fn leader(&self) -> u64 {
        self.raw.raft.leader_id
    }

    pub fn committed(&self) -> u64 {
        self.raw.raft.raft_log.committed
    }

    /// Returns the size of the entries that this member has appended as leader and not yet committed.
    pub fn uncommitted_bytes(&self) -> usize {
        self.raw.raft.uncommitted_size()
    }

    pub fn last_index(&self) -> u64 {
        self.raw.raft.raft_log.last_index()
    }

    pub fn last_term(&self) -> u64 {
        self.raw.raft.raft_log.last_term()
    }

    /// Returns the entry at `index`, if it is still in memory.
    pub fn entry(&self, index: u64) -> Option<Entry> {
        self.raw.store().get(index).map(convert::entry_out)
    }

    /// Returns the payloads of the normal in-memory entries after `index`. Unapplied entries are always in memory.
    pub fn requests_after(&self, index: u64) -> impl Iterator<Item = &Bytes> {
        self.entries_after(index).filter(|entry| entry.entry_type == EntryType::EntryNormal).map(|entry| &entry.data)
    }

    pub(super) fn entries_after(&self, index: u64) -> impl Iterator<Item = &eraftpb::Entry> {
        let log = self.raw.store();
        let first = index.max(log.before()) + 1;
        (first..=self.last_index()).filter_map(|index| log.get(index))
    }

    pub fn role(&self) -> Role {
        match self.raw.raft.state {
            StateRole::Follower => Role::Follower,
            StateRole::PreCandidate => Role::PreCandidate,
            StateRole::Candidate => Role::Candidate,
            StateRole::Leader => Role::Leader,
        }
    }

    /// Returns whether an entry of the current term is committed. The library serves reads only after that.
    pub fn committed_in_term(&self) -> bool {
        self.raw.raft.commit_to_current_term()
    }

    /// Returns whether an entry of the current term is applied, and therefore all entries of earlier terms.
    pub fn applied_in_term(&self) -> bool {
        self.raw.raft.apply_to_current_term()
    }

    /// Returns whether all of this member's log writes, including its term and vote, are durable.
    pub fn is_settled(&self) -> bool {
        self.issued == self.persisted
    }
}
