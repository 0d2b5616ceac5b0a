//! Queues proposals until a leader can accept them.

use std::collections::{BTreeSet, VecDeque};

use cetera_proto::raftpb;

use super::Queued;
use crate::event::{Change, Ticket};

/// Held writes and membership changes with their deadlines, in arrival order.
#[derive(Debug, Default)]
pub(super) struct Held {
    pub(super) proposals: VecDeque<Queued>,
    pub(super) changes: VecDeque<(u64, Change)>,
    /// Total size of `proposals`.
    pub(super) bytes: usize,
    /// Proposals forwarded by other members.
    forwarded: VecDeque<(u64, raftpb::Message)>,
    forwarded_bytes: usize,
}

impl Held {
    pub(super) fn is_empty(&self) -> bool {
        self.proposals.is_empty() && self.changes.is_empty() && self.forwarded.is_empty()
    }

    /// Takes the oldest proposals until their size reaches `room`.
    pub(super) fn take_proposals(&mut self, room: usize) -> VecDeque<Queued> {
        take(&mut self.proposals, &mut self.bytes, room, |write| write.proposal.request.len())
    }

    pub(super) fn take_forwarded(&mut self, room: usize) -> VecDeque<(u64, raftpb::Message)> {
        take(&mut self.forwarded, &mut self.forwarded_bytes, room, |(_, message)| data_bytes(message))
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

    /// Removes the local requests that have these tickets, and returns the writes among them.
    pub(super) fn remove(&mut self, tickets: &BTreeSet<Ticket>) -> VecDeque<Queued> {
        let removed;
        (removed, self.proposals) = self.proposals.drain(..).partition(|it| tickets.contains(&it.proposal.ticket));
        self.bytes = self.proposals.iter().map(|write| write.proposal.request.len()).sum();
        self.changes.retain(|(_, change)| !tickets.contains(&change.ticket));
        removed
    }

    /// Empties the queues. Returns the local writes, and the tickets of the changes.
    pub(super) fn drain(&mut self) -> (Vec<Queued>, Vec<Ticket>) {
        self.bytes = 0;
        self.forwarded.clear();
        self.forwarded_bytes = 0;
        (self.proposals.drain(..).collect(), self.changes.drain(..).map(|(_, change)| change.ticket).collect())
    }

    /// Like [`Held::drain`], for the proposals that have timed out.
    pub(super) fn expire(&mut self, now_ms: u64) -> (Vec<Queued>, Vec<Ticket>) {
        let (mut writes, mut due) = (Vec::new(), Vec::new());
        while let Some(write) = self.proposals.pop_front_if(|write| write.deadline_ms <= now_ms) {
            self.bytes -= write.proposal.request.len();
            writes.push(write);
        }
        while let Some((_, change)) = self.changes.pop_front_if(|(deadline, _)| *deadline <= now_ms) {
            due.push(change.ticket);
        }
        // The originating members have already reported the timeout to their clients.
        while let Some((_, message)) = self.forwarded.pop_front_if(|(deadline, _)| *deadline <= now_ms) {
            self.forwarded_bytes -= data_bytes(&message);
        }
        (writes, due)
    }
}

/// Takes items from the front of `queue` until their size reaches `room`, and subtracts it from `bytes`.
fn take<T>(queue: &mut VecDeque<T>, bytes: &mut usize, room: usize, size: fn(&T) -> usize) -> VecDeque<T> {
    if *bytes < room {
        *bytes = 0;
        return std::mem::take(queue);
    }
    let mut taken = 0;
    let fits = |item: &&T| (taken < room).then(|| taken += size(item)).is_some();
    let count = queue.iter().take_while(fits).count();
    *bytes -= taken;
    queue.drain(..count).collect()
}

fn data_bytes(message: &raftpb::Message) -> usize {
    message.entries.iter().map(|entry| entry.data.len()).sum()
}
