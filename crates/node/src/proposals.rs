//! Tracks writes and membership changes from their arrival until their result is known.
//!
//! The writes of one batch enter the log as one append. While there is no leader, leadership is being transferred or
//! too much is in flight, proposals are held in order and proposed later, unless their clients cancel them first. A
//! waiter gets its result when the entry is applied on this member or, for a membership change, when that is also
//! durable here. Otherwise it times out.
//!
//! Invariant: a proposal leaves this member at most once. Held proposals have never been sent, and sent ones are never
//! proposed again.
//!
//! This module only keeps the queues; the node does the proposing.

mod held;
mod waiters;

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use cetera_proto::{etcdserverpb as pb, raftpb};
use cetera_state::auth::system_header;
use prost::Message as _;

use self::held::Held;
use self::waiters::Waiters;
use crate::event::{Change, Proposal, Rejection, Reply, Ticket};
use crate::replies::{Replies, reject_all};

/// Set in the node's own request IDs and clear in the frontends', which are positive, so that the two never collide.
const NODE_REQUEST_BIT: u64 = 1 << 63;

pub(crate) struct Proposals {
    /// Proposals that arrived in this step.
    arrived: Vec<Proposal>,
    arrived_changes: Vec<Change>,
    /// The requests that were canceled in this step.
    withdrawn: BTreeSet<Ticket>,
    /// Proposals that wait for a leader.
    held: Held,
    waiters: Waiters,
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
            waiters: Waiters::default(),
            own_requests: nonce,
        }
    }

    pub(crate) fn arrive(&mut self, mut proposals: Vec<Proposal>) {
        self.arrived.append(&mut proposals);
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
            self.held.remove(&std::mem::take(&mut self.withdrawn));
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
        let proposals = std::mem::take(&mut self.arrived);
        let changes = std::mem::take(&mut self.arrived_changes);
        let bytes: usize = proposals.iter().map(|proposal| proposal.request.len()).sum();
        let waiting = self.waiters.bytes() + self.held.bytes + bytes;
        if let Some(rejection) = rejection.or((waiting > limit).then_some(Rejection::TooManyRequests)) {
            let changes = changes.into_iter().map(|change| change.ticket);
            reject_all(proposals.into_iter().map(|proposal| proposal.ticket).chain(changes), rejection, replies);
            return;
        }
        self.held.bytes += bytes;
        self.held.proposals.extend(proposals.into_iter().map(|proposal| (deadline_ms, proposal)));
        self.held.changes.extend(changes.into_iter().map(|change| (deadline_ms, change)));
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

    /// Returns the size of the proposals that were sent and have no result yet.
    pub(crate) fn proposed_bytes(&self) -> usize {
        self.waiters.bytes()
    }

    pub(crate) fn take_held(&mut self, room: usize) -> VecDeque<(u64, Proposal)> {
        self.held.take_proposals(room)
    }

    pub(crate) fn take_held_changes(&mut self) -> VecDeque<(u64, Change)> {
        std::mem::take(&mut self.held.changes)
    }

    pub(crate) fn proposed(&mut self, id: u64, ticket: Ticket, bytes: usize, deadline_ms: u64, term: u64) {
        self.waiters.insert(id, ticket, bytes, deadline_ms, term);
    }

    pub(crate) fn is_awaited(&self, id: u64) -> bool {
        self.waiters.contains(id)
    }

    pub(crate) fn take_waiter(&mut self, id: u64) -> Option<Ticket> {
        self.waiters.take(id)
    }

    pub(crate) fn expedite(&mut self, term: u64, deadline_ms: u64) {
        self.waiters.expedite(term, deadline_ms);
    }

    pub(crate) fn expire(&mut self, now_ms: u64, replies: &mut Replies) {
        let expired = self.waiters.expire(now_ms).into_iter();
        replies.extend(expired.map(|(ticket, rejection)| (ticket, Reply::Rejected(rejection))));
        reject_all(self.held.expire(now_ms), Rejection::DeadlineExceeded, replies);
    }

    /// Fails all proposals that were sent. Their outcome is unknown.
    pub(crate) fn reject_proposed(&mut self, rejection: Rejection, replies: &mut Replies) {
        reject_all(self.waiters.drain(), rejection, replies);
    }

    /// Rejects all held proposals. They were never sent.
    pub(crate) fn reject_held(&mut self, rejection: Rejection, replies: &mut Replies) {
        reject_all(self.held.drain(), rejection, replies);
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
