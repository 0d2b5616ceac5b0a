//! Queues proposals until a leader can accept them.

use std::collections::{BTreeSet, VecDeque};

use cetera_proto::raftpb;

use crate::event::{Change, Proposal, Ticket};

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
    /// Takes the oldest proposals until their size reaches `room`.
    pub(super) fn take_proposals(&mut self, room: usize) -> VecDeque<(u64, Proposal)> {
        take(&mut self.proposals, &mut self.bytes, room, |proposal| proposal.request.len())
    }

    pub(super) fn take_forwarded(&mut self, room: usize) -> VecDeque<(u64, raftpb::Message)> {
        take(&mut self.forwarded, &mut self.forwarded_bytes, room, data_bytes)
    }

    pub(super) fn has_forwarded(&self) -> bool {
        !self.forwarded.is_empty()
    }

    /// Holds a forwarded proposal. If the queue is full, drops it like a lost message.
    pub(super) fn forward_later(&mut self, message: raftpb::Message, deadline_ms: u64, bytes_max: usize) {
        let bytes = data_bytes(&message);
        if self.forwarded_bytes < bytes_max {
            self.forwarded_bytes += bytes;
            self.forwarded.push_back((deadline_ms, message));
        }
    }

    /// Removes the local requests that have these tickets.
    pub(super) fn remove(&mut self, tickets: &BTreeSet<Ticket>) {
        self.proposals.retain(|(_, proposal)| !tickets.contains(&proposal.ticket));
        self.bytes = self.proposals.iter().map(|(_, proposal)| proposal.request.len()).sum();
        self.changes.retain(|(_, change)| !tickets.contains(&change.ticket));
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

/// Takes items from the front of `queue` until their size reaches `room`, and subtracts it from `bytes`.
fn take<T>(
    queue: &mut VecDeque<(u64, T)>,
    bytes: &mut usize,
    room: usize,
    size: fn(&T) -> usize,
) -> VecDeque<(u64, T)> {
    if *bytes < room {
        *bytes = 0;
        return std::mem::take(queue);
    }
    let mut taken = 0;
    let fits = |(_, item): &&(u64, T)| (taken < room).then(|| taken += size(item)).is_some();
    let count = queue.iter().take_while(fits).count();
    *bytes -= taken;
    queue.drain(..count).collect()
}

fn data_bytes(message: &raftpb::Message) -> usize {
    message.entries.iter().map(|entry| entry.data.len()).sum()
}
