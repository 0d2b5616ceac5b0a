//! Tracks writes and membership changes from their arrival until their result is known.
//!
//! The writes of one batch enter the log as one append. While there is no leader, leadership is being transferred or
//! too much is in flight, proposals are held in order and proposed later, unless their clients cancel them first. Bulk
//! writes also wait for their client's turn (`proposals/shares.rs`). A waiter gets its result when the entry is applied
//! on this member or, for a membership change, when that is also durable here. Otherwise it times out.
//!
//! Invariant: a proposal leaves this member at most once. Held proposals have never been sent, and sent ones are never
//! proposed again.
//!
//! This module only keeps the queues; the node does the proposing.

mod held;
mod shares;
#[cfg(test)]
mod tests;
mod waiters;
mod window;

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use cetera_proto::{etcdserverpb as pb, raftpb};
use cetera_state::auth::system_header;
use prost::Message as _;

use self::held::Held;
use self::shares::{PROMPT_BYTES_MAX, Shares, flow_of};
use self::waiters::{Waiter, Waiters};
use self::window::Window;
use crate::event::{Change, Proposal, Rejection, Reply, Ticket};
use crate::replies::{Replies, reject_all};

/// Set in the node's own request IDs and clear in the frontends', which are positive, so that the two never collide.
const NODE_REQUEST_BIT: u64 = 1 << 63;

/// While bulk writes fill the queue, 1/`HEADROOM_SHARE` of its limit is added for the flows that have less than
/// `MODEST_BYTES` in it.
const HEADROOM_SHARE: usize = 8;
const MODEST_BYTES: usize = 1 << 20;

/// A write that has not been proposed yet.
#[derive(Debug)]
pub(crate) struct Queued {
    pub(crate) proposal: Proposal,
    deadline_ms: u64,
    flow: u64,
    is_bulk: bool,
}

pub(crate) struct Proposals {
    /// Proposals that arrived in this step, with their flows.
    arrived: Vec<(Proposal, u64)>,
    arrived_changes: Vec<Change>,
    /// The requests that were canceled in this step.
    withdrawn: BTreeSet<Ticket>,
    /// Proposals that wait for a leader.
    held: Held,
    shares: Shares,
    window: Window,
    waiters: Waiters,
    /// The time of the last tick.
    now_ms: u64,
    /// The counter for the IDs of the node's own requests. It starts at a random value (ID-5).
    own_requests: u64,
}

impl Proposals {
    pub(crate) fn new(nonce: u64) -> Self {
        Self {
            arrived: Vec::new(),
            arrived_changes: Vec::new(),
            withdrawn: BTreeSet::new(),
            held: Held::default(),
            shares: Shares::default(),
            window: Window::default(),
            waiters: Waiters::default(),
            now_ms: 0,
            own_requests: nonce,
        }
    }

    /// Adds writes with their clients. A write without one belongs to client 0.
    pub(crate) fn arrive(&mut self, proposals: Vec<Proposal>, clients: impl IntoIterator<Item = u64>) {
        for (proposal, client) in proposals.into_iter().zip(clients.into_iter().chain(std::iter::repeat(0))) {
            let flow = flow_of(client, proposal.request.len());
            self.arrived.push((proposal, flow));
        }
    }

    pub(crate) fn arrive_change(&mut self, change: Change) {
        self.arrived_changes.push(change);
    }

    pub(crate) fn withdraw(&mut self, tickets: Vec<Ticket>) {
        self.withdrawn.extend(tickets);
    }

    /// Drops the held requests that were canceled, in one pass for the whole step.
    pub(crate) fn drop_withdrawn(&mut self) {
        if !self.withdrawn.is_empty() {
            let tickets = std::mem::take(&mut self.withdrawn);
            let bulk = self.shares.extract(|write| tickets.contains(&write.proposal.ticket));
            let held = self.held.remove(&tickets);
            self.discard(bulk.into_iter().chain(held));
        }
    }

    pub(crate) fn has_arrived(&self) -> bool {
        !self.arrived.is_empty() || !self.arrived_changes.is_empty()
    }

    /// Holds the new proposals until `deadline_ms` at the latest. Rejects them instead if `rejection` is set or more
    /// than `limit` bytes would be pending.
    pub(crate) fn admit(
        &mut self,
        rejection: Option<Rejection>,
        limit: usize,
        deadline_ms: u64,
        replies: &mut Replies,
    ) {
        let mut arrived = std::mem::take(&mut self.arrived);
        // The writes without a client, and the changes, are admitted together.
        let own_bytes: usize = arrived.iter().filter(|(_, flow)| *flow == 0).map(|(it, _)| it.request.len()).sum();
        let own_rejection = rejection.or_else(|| self.overflow(0, own_bytes, limit));
        for (proposal, flow) in arrived.drain(..) {
            let bytes = proposal.request.len();
            let rejection =
                if flow == 0 { own_rejection } else { rejection.or_else(|| self.overflow(flow, bytes, limit)) };
            if let Some(rejection) = rejection {
                reject_all([proposal.ticket], rejection, replies);
            } else if let Some(write) = self.shares.add(Queued { proposal, deadline_ms, flow, is_bulk: false }) {
                self.held.bytes += bytes;
                self.held.proposals.push_back(write);
            }
        }
        let changes = std::mem::take(&mut self.arrived_changes).into_iter();
        match own_rejection {
            Some(rejection) => reject_all(changes.map(|change| change.ticket), rejection, replies),
            None => self.held.changes.extend(changes.map(|change| (deadline_ms, change))),
        }
    }

    /// Returns the rejection for `bytes` more of a flow, if too much is pending.
    fn overflow(&self, flow: u64, bytes: usize, limit: usize) -> Option<Rejection> {
        let excess = (self.waiters.bytes() + self.held.bytes + self.shares.bytes + bytes).saturating_sub(limit);
        let has_headroom = || self.shares.is_backlogged() && self.shares.bytes_of(flow) < MODEST_BYTES;
        (excess > limit / HEADROOM_SHARE || excess > 0 && !has_headroom()).then_some(Rejection::TooManyRequests)
    }

    /// Holds a proposal forwarded by another member.
    pub(crate) fn forward_later(&mut self, message: raftpb::Message, deadline_ms: u64, bytes_max: usize) {
        self.held.forward_later(message, deadline_ms, bytes_max);
    }

    pub(crate) fn take_forwarded(&mut self, room: usize) -> impl Iterator<Item = raftpb::Message> + use<> {
        self.held.take_forwarded(room).into_iter().map(|(_, message)| message)
    }

    pub(crate) fn has_forwarded(&self) -> bool {
        self.held.has_forwarded()
    }

    /// Returns whether nothing waits to be proposed, and [`Proposals::take_held`] has already seen this term.
    pub(crate) fn is_idle_in(&self, term: u64) -> bool {
        self.held.is_empty() && !self.shares.is_backlogged() && self.window.follows(term)
    }

    /// Returns the size of the proposals that were sent and have no result yet.
    pub(crate) fn proposed_bytes(&self) -> usize {
        self.waiters.bytes()
    }

    /// Takes the writes to propose in `term`, until their size reaches `room`.
    pub(crate) fn take_held(&mut self, room: usize, term: u64) -> VecDeque<Queued> {
        self.window.follow(term);
        let held_bytes = self.held.bytes;
        let mut writes = self.held.take_proposals(room);
        if self.shares.is_backlogged() && room > held_bytes {
            let (window_room, is_empty) = self.window.room(self.now_ms);
            self.shares.take(window_room.min(room - held_bytes), is_empty, &mut writes);
        }
        writes
    }

    pub(crate) fn take_held_changes(&mut self) -> VecDeque<(u64, Change)> {
        std::mem::take(&mut self.held.changes)
    }

    pub(crate) fn proposed(&mut self, Queued { proposal, deadline_ms, flow, is_bulk }: Queued, term: u64) {
        let (ticket, bytes) = (proposal.ticket, proposal.request.len());
        let sent = self.window.send(if is_bulk { bytes } else { 0 }, self.now_ms);
        self.waiters.insert(proposal.id, Waiter { ticket, bytes, flow, is_bulk, sent }, deadline_ms, term);
    }

    pub(crate) fn proposed_change(&mut self, id: u64, ticket: Ticket, bytes: usize, deadline_ms: u64, term: u64) {
        let sent = self.window.send(0, self.now_ms);
        self.waiters.insert(id, Waiter { ticket, bytes, flow: 0, is_bulk: false, sent }, deadline_ms, term);
    }

    /// Forgets writes that will not be proposed, and returns their tickets.
    pub(crate) fn discard(&mut self, writes: impl IntoIterator<Item = Queued>) -> Vec<Ticket> {
        let discard = |write: Queued| {
            self.shares.release(write.flow, write.proposal.request.len(), write.is_bulk);
            write.proposal.ticket
        };
        writes.into_iter().map(discard).collect()
    }

    pub(crate) fn is_awaited(&self, id: u64) -> bool {
        self.waiters.get(id).is_some()
    }

    /// Returns when an awaited request was proposed.
    pub(crate) fn sent_ms(&self, id: u64) -> Option<u64> {
        self.waiters.get(id).map(|waiter| waiter.sent.at_ms)
    }

    /// Takes the waiter of a membership change, or of a request that is not a client's write.
    pub(crate) fn take_waiter(&mut self, id: u64) -> Option<Ticket> {
        self.waiters.take(id).map(|waiter| self.release(waiter))
    }

    /// Records that a write of this size was applied, and returns its ticket if it was proposed here.
    pub(crate) fn applied(&mut self, id: u64, bytes: usize) -> Option<Ticket> {
        let waiter = self.waiters.take(id);
        let is_of_bulk_flow = waiter.is_some_and(|it| self.shares.release(it.flow, it.bytes, it.is_bulk));
        if bytes < PROMPT_BYTES_MAX && !is_of_bulk_flow {
            self.window.note_other_write(self.now_ms);
        }
        self.window.applied(waiter?.sent, self.shares.is_backlogged(), self.now_ms);
        waiter.map(|waiter| waiter.ticket)
    }

    /// Takes the waiter of a write that the leader has refused.
    pub(crate) fn refused(&mut self, id: u64) -> Option<Ticket> {
        let waiter = self.waiters.take(id)?;
        self.window.settle(waiter.sent);
        Some(self.release(waiter))
    }

    fn release(&mut self, waiter: Waiter) -> Ticket {
        self.shares.release(waiter.flow, waiter.bytes, waiter.is_bulk);
        waiter.ticket
    }

    pub(crate) fn expedite(&mut self, term: u64, deadline_ms: u64) {
        self.waiters.expedite(term, deadline_ms);
    }

    /// Advances the clock, and fails the proposals that have timed out.
    pub(crate) fn expire(&mut self, now_ms: u64, replies: &mut Replies) {
        self.now_ms = now_ms;
        for (waiter, rejection) in self.waiters.expire(now_ms) {
            replies.push((self.release(waiter), Reply::Rejected(rejection)));
        }
        let ((held, changes), bulk) = (self.held.expire(now_ms), self.shares.expire(now_ms));
        let writes = self.discard(held.into_iter().chain(bulk));
        reject_all(writes.into_iter().chain(changes), Rejection::DeadlineExceeded, replies);
    }

    /// Fails all proposals that were sent. Their outcome is unknown.
    pub(crate) fn reject_proposed(&mut self, rejection: Rejection, replies: &mut Replies) {
        reject_all(self.waiters.drain().into_iter().map(|waiter| self.release(waiter)), rejection, replies);
    }

    /// Rejects all held proposals. They were never sent.
    pub(crate) fn reject_held(&mut self, rejection: Rejection, replies: &mut Replies) {
        let ((held, changes), bulk) = (self.held.drain(), self.shares.extract(|_| true));
        reject_all(self.discard(held.into_iter().chain(bulk)).into_iter().chain(changes), rejection, replies);
    }

    /// Assigns an ID to one of the node's own requests and encodes it. The request bypasses permission checks.
    pub(crate) fn own_request(&mut self, request: pb::InternalRaftRequest) -> (u64, Bytes) {
        let id = self.own_request_id();
        let header = Some(system_header(id));
        (id, pb::InternalRaftRequest { header, ..request }.encode_to_vec().into())
    }

    pub(crate) fn own_request_id(&mut self) -> u64 {
        self.own_requests = self.own_requests.wrapping_add(1);
        self.own_requests | NODE_REQUEST_BIT
    }
}
