//! Keeps a member current while its own disk lags behind the quorum.
//!
//! The library delivers a committed entry only once it is durable locally, although a quorum already has it. This
//! module delivers it at once. A crash then returns the member to an older state, as if it had been lagging.
//!
//! Invariants:
//!
//! - An unsynced entry is never acknowledged, and never counts toward a quorum.
//! - A membership change is delivered only once it is durable, so a member never acts on a configuration that a crash
//!   could remove from its log.

use cetera_proto::raftpb::{self, MessageType};
use raft::{ProgressState, RawNode, eraftpb};

use super::{Group, Role};
use crate::log::MemoryLog;

impl Group {
    /// Returns the last index that is durable on this member.
    pub fn durable_index(&self) -> u64 {
        self.raw.raft.raft_log.persisted
    }

    /// Returns the term of the entry at [`Group::durable_index`], or 0 while a snapshot replaces it.
    pub fn durable_term(&self) -> u64 {
        self.raw.raft.raft_log.term(self.durable_index()).unwrap_or(0)
    }

    /// Makes the next ready sync the log even if nothing has changed, so that the caller can measure the disk.
    pub fn request_sync(&mut self) {
        // During an election, it would delay campaigns and votes.
        self.wants_sync = self.leader() != raft::INVALID_ID && !self.leader_is_silent();
    }

    /// Returns whether the entry at `index` may be applied before it is durable.
    pub(super) fn is_deliverable(&self, index: u64) -> bool {
        let (log, unstable) = (&self.raw.raft.raft_log, &self.raw.raft.raft_log.unstable);
        if index > log.committed || unstable.snapshot.is_some() {
            return false;
        }
        let entry = match index.checked_sub(unstable.offset) {
            Some(at) => unstable.entries.get(at as usize),
            None => self.raw.store().get(index),
        };
        entry.is_some_and(|entry| entry.entry_type == eraftpb::EntryType::EntryNormal)
    }

    pub(super) fn last_deliverable(&self) -> u64 {
        let from = self.delivered.max(self.durable_index());
        (from + 1..).take_while(|index| self.is_deliverable(*index)).last().unwrap_or(from)
    }

    /// Calls the library as if the log were durable through `index`. `call` must not commit or acknowledge anything.
    pub(super) fn as_if_durable<T>(&mut self, index: u64, call: impl FnOnce(&mut RawNode<MemoryLog>) -> T) -> T {
        let durable = self.durable_index();
        self.raw.raft.raft_log.persisted = durable.max(index);
        let result = call(&mut self.raw);
        self.raw.raft.raft_log.persisted = durable;
        result
    }

    /// Removes the entries that are committed here from an append. The library would ignore the whole message, and the
    /// leader would learn of the gap only after the next sync.
    pub(super) fn skip_committed(&self, message: &mut eraftpb::Message) {
        let count = self.committed().saturating_sub(message.index) as usize;
        if message.msg_type == eraftpb::MessageType::MsgAppend && (1..=message.entries.len()).contains(&count) {
            let mut entries = message.take_entries().into_vec();
            (message.index, message.log_term) = (entries[count - 1].index, entries[count - 1].term);
            entries.drain(..count);
            message.set_entries(entries.into());
        }
    }

    /// Tells the leader which entries have arrived, so that it need not wait for this member's disk to send more. A new
    /// leader gets a receipt for each append until the first acknowledgement is durable, and then one for each part of
    /// its window. `bytes` is the size of the last append.
    ///
    /// A receipt is a heartbeat response with the last index and its term. etcd ignores those fields.
    pub(super) fn send_receipt(&mut self, bytes: u64) {
        let term = self.term();
        if self.first_ack.0 != term {
            self.first_ack = (term, self.newest + 1);
        }
        self.unreported_bytes += bytes;
        if self.persisted < self.first_ack.1 || self.unreported_bytes >= self.windows.part_bytes() {
            self.unreported_bytes = 0;
            self.push_receipt(self.last_index(), self.last_term());
        }
    }

    /// Answers the leader's check for lost entries with a receipt, if the regular response has to wait for the disk.
    pub(super) fn answer_loss_check(&mut self, index: u64, log_term: u64) {
        if !self.is_settled() && log_term != 0 && self.raw.raft.raft_log.match_term(index, log_term) {
            // The leader then resends only what follows the first receipt that matches its log.
            if self.last_index() > index {
                self.push_receipt(self.last_index(), self.last_term());
            }
            self.push_receipt(index, log_term);
        }
    }

    fn push_receipt(&mut self, index: u64, log_term: u64) {
        let receipt = self.own_message(MessageType::MsgHeartbeatResp, self.leader(), self.term());
        self.released.push(raftpb::Message { index, log_term, ..receipt });
    }

    /// Continues replication after the entries that a receipt reports. Returns whether `message` is a receipt.
    pub(super) fn take_receipt(&mut self, message: &eraftpb::Message) -> bool {
        if message.msg_type != eraftpb::MessageType::MsgHeartbeatResponse || message.log_term == 0 {
            return false;
        }
        let is_current = self.role() == Role::Leader && message.term == self.term();
        if !is_current || !self.raw.raft.raft_log.match_term(message.index, message.log_term) {
            return true;
        }
        self.advance_window(message.from, message.index);
        if let Some(progress) = self.raw.raft.mut_prs().get_mut(message.from)
            && progress.state == ProgressState::Probe
            && progress.next_idx <= message.index + u64::from(progress.paused)
        {
            progress.next_idx = message.index + 1;
            progress.resume();
            self.raw.raft.send_append(message.from);
        }
        true
    }
}
