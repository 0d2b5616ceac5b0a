//! Queues proposals until a leader can accept them.

use std::collections::VecDeque;

use cetera_proto::raftpb;

use crate::event::{Change, Proposal, Ticket};
use crate::limits;

/// Held writes and membership changes with their deadlines, in arrival order.
#[derive(Debug, Default)]
pub(super) struct Held {
    pub(super) proposals: VecDeque<(u64, Proposal)>,
    pub(super) changes: VecDeque<(u64, Change)>,
    /// Total size of `proposals`.
    pub(super) bytes: usize,
    /// Proposals forwarded by other members.
    forwarded: VecDeque<(u64, raftpb::Message)>,
    forwarded_bytes: usize,
}

impl Held {
    pub(super) fn take_proposals(&mut self) -> VecDeque<(u64, Proposal)> {
        self.bytes = 0;
        std::mem::take(&mut self.proposals)
    }

    pub(super) fn take_forwarded(&mut self) -> VecDeque<(u64, raftpb::Message)> {
        self.forwarded_bytes = 0;
        std::mem::take(&mut self.forwarded)
    }

    /// Holds a forwarded proposal. If the queue is full, drops it like a lost message.
    pub(super) fn forward_later(&mut self, message: raftpb::Message, deadline_ms: u64) {
        let bytes = data_bytes(&message);
        if self.forwarded_bytes + bytes <= limits::HELD_FORWARDED_BYTES_MAX {
            self.forwarded_bytes += bytes;
            self.forwarded.push_back((deadline_ms, message));
        }
    }

    /// Empties the queues and returns the local tickets.
    pub(super) fn drain(&mut self) -> Vec<Ticket> {
        self.bytes = 0;
        self.forwarded.clear();
        self.forwarded_bytes = 0;
        let proposals = self.proposals.drain(..).map(|(_, proposal)| proposal.ticket);
        proposals.chain(self.changes.drain(..).map(|(_, change)| change.ticket)).collect()
    }

    /// Removes the proposals that have timed out and returns the local tickets.
    pub(super) fn expire(&mut self, now_ms: u64) -> Vec<Ticket> {
        let mut due = Vec::new();
        while let Some((_, proposal)) = self.proposals.pop_front_if(|(deadline, _)| *deadline <= now_ms) {
            self.bytes -= proposal.request.len();
            due.push(proposal.ticket);
        }
        while let Some((_, change)) = self.changes.pop_front_if(|(deadline, _)| *deadline <= now_ms) {
            due.push(change.ticket);
        }
        // The originating members have already reported the timeout to their clients.
        while let Some((_, message)) = self.forwarded.pop_front_if(|(deadline, _)| *deadline <= now_ms) {
            self.forwarded_bytes -= data_bytes(&message);
        }
        due
    }
}

fn data_bytes(message: &raftpb::Message) -> usize {
    message.entries.iter().map(|entry| entry.data.len()).sum()
}
