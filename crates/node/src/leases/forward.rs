//! Forwards lease requests from this member's clients to the leader (L-6, L-9, L-10).
//!
//! The requests of one step are sent in one message. The leader treats them like its own: it runs a confirmation round
//! that starts after they arrive, then consults the lessor. A request that gets no response, or reaches a former
//! leader, is retried until it times out. Duplicates are harmless, because a renewal only extends a deadline and a
//! duplicate response finds no waiter.

use std::collections::{BTreeMap, BTreeSet};

use cetera_proto::ceterapb::{
    LeaseIds, LeaseQuestion as WireRequest, LeaseReply, LeaseTime, lease_question::Question, lease_reply,
};

use crate::event::{LeaseQuery, Rejection, Reply, Ticket};
use crate::limits;
use crate::read::LeaseRequest;

#[derive(Debug)]
pub(super) struct Forwarder {
    next: u64,
    waiting: BTreeMap<u64, ForwardedRequest>,
    /// The next send time and number of each request.
    due: BTreeSet<(u64, u64)>,
    /// The term and leader to which requests were last sent.
    sent_to: (u64, u64),
}

#[derive(Copy, Clone, Debug)]
struct ForwardedRequest {
    ticket: Ticket,
    request: LeaseRequest,
    deadline_ms: u64,
    due_ms: u64,
}

impl Forwarder {
    /// Request numbers do not repeat across restarts, so a response to an earlier process matches no waiter.
    pub(super) fn new(nonce: u64) -> Self {
        Self { next: nonce << 32, waiting: BTreeMap::new(), due: BTreeSet::new(), sent_to: (0, 0) }
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn push(&mut self, ticket: Ticket, request: LeaseRequest, deadline_ms: u64) {
        self.next += 1;
        self.waiting.insert(self.next, ForwardedRequest { ticket, request, deadline_ms, due_ms: 0 });
        self.due.insert((0, self.next));
    }

    /// Takes all requests in arrival order, with their deadlines.
    pub(super) fn take(&mut self) -> impl Iterator<Item = (Ticket, LeaseRequest, u64)> + use<> {
        self.due.clear();
        std::mem::take(&mut self.waiting)
            .into_values()
            .map(|pending| (pending.ticket, pending.request, pending.deadline_ms))
    }

    /// Takes the requests that have timed out. Deadlines increase with request numbers, except for requests that were
    /// requeued.
    pub(super) fn expire(&mut self, now_ms: u64) -> Vec<Ticket> {
        if self.waiting.values().next().is_none_or(|first| first.deadline_ms > now_ms) {
            return Vec::new();
        }
        let over: Vec<(u64, ForwardedRequest)> =
            self.waiting.extract_if(.., |_, pending| pending.deadline_ms <= now_ms).collect();
        for (number, pending) in &over {
            self.due.remove(&(pending.due_ms, *number));
        }
        over.into_iter().map(|(_, pending)| pending.ticket).collect()
    }

    /// Makes all requests due immediately if the leader or term has changed. Returns whether it has.
    pub(super) fn set_leader(&mut self, term: u64, leader: u64) -> bool {
        if self.sent_to == (term, leader) {
            return false;
        }
        self.sent_to = (term, leader);
        let all: Vec<u64> = self.waiting.keys().copied().collect();
        all.into_iter().for_each(|number| self.schedule(number, 0));
        true
    }

    /// Returns the requests due at `now_ms`, up to the limit for one message.
    pub(super) fn due_requests(&mut self, now_ms: u64) -> Vec<WireRequest> {
        let due = self.due.iter().take_while(|(due_ms, _)| *due_ms <= now_ms).map(|(_, number)| *number);
        let numbers: Vec<u64> = due.take(limits::LEASE_REQUESTS_PER_MESSAGE_MAX).collect();
        for number in &numbers {
            self.schedule(*number, now_ms + limits::LEASE_FORWARD_RETRY_MS);
        }
        let to_wire =
            |number: u64| WireRequest { number, question: Some(encode_request(self.waiting[&number].request)) };
        numbers.into_iter().map(to_wire).collect()
    }

    /// Processes the leader's response to request `number`. Returns the ticket and its reply if the request is
    /// complete.
    pub(super) fn on_response(
        &mut self,
        number: u64,
        reply: Option<lease_reply::Reply>,
        now_ms: u64,
    ) -> Option<(Ticket, Reply)> {
        let reply = match reply {
            Some(lease_reply::Reply::Renewed(ttl)) => Reply::Renewed { ttl },
            Some(lease_reply::Reply::Time(LeaseTime { ttl, granted, keys })) => {
                Reply::TimeToLive { ttl, granted, keys }
            }
            Some(lease_reply::Reply::Leases(LeaseIds { ids })) => Reply::Leases(ids),
            Some(lease_reply::Reply::NotPrimary(_)) | None => {
                self.schedule(number, now_ms + limits::LEASE_NOT_LEADER_RETRY_MS);
                return None;
            }
        };
        let requester = self.take_requester(number, &reply)?;
        Some((requester, reply))
    }

    /// Takes the waiter of request `number`, if the reply has the expected type.
    fn take_requester(&mut self, number: u64, reply: &Reply) -> Option<Ticket> {
        let wants = self.waiting.get(&number)?.request;
        let fits = match reply {
            Reply::Renewed { .. } => matches!(wants, LeaseRequest::Renew(_)),
            Reply::TimeToLive { .. } => matches!(wants, LeaseRequest::Query(LeaseQuery::TimeToLive { .. })),
            _ => matches!(wants, LeaseRequest::Query(LeaseQuery::Leases)),
        };
        if !fits {
            return None;
        }
        self.withdraw(number).map(|(ticket, ..)| ticket)
    }

    pub(super) fn withdraw(&mut self, number: u64) -> Option<(Ticket, LeaseRequest, u64)> {
        let pending = self.waiting.remove(&number)?;
        self.due.remove(&(pending.due_ms, number));
        Some((pending.ticket, pending.request, pending.deadline_ms))
    }

    fn schedule(&mut self, number: u64, due_ms: u64) {
        if let Some(pending) = self.waiting.get_mut(&number) {
            self.due.remove(&(pending.due_ms, number));
            pending.due_ms = due_ms;
            self.due.insert((due_ms, number));
        }
    }
}

/// Encodes the response to another member's request. Returns `None` if that member should retry on its own timer while
/// its client keeps waiting.
pub(super) fn encode_reply(number: u64, reply: Reply) -> Option<LeaseReply> {
    let reply = match reply {
        Reply::Renewed { ttl } => lease_reply::Reply::Renewed(ttl),
        Reply::TimeToLive { ttl, granted, keys } => lease_reply::Reply::Time(LeaseTime { ttl, granted, keys }),
        Reply::Leases(ids) => lease_reply::Reply::Leases(LeaseIds { ids }),
        Reply::Rejected(rejection) if rejection != Rejection::NotPrimaryLessor => return None,
        _ => lease_reply::Reply::NotPrimary(true),
    };
    Some(LeaseReply { number, reply: Some(reply) })
}

/// Returns whether `response` says that the lease does not exist.
pub(crate) fn reports_missing(response: &LeaseReply) -> bool {
    use lease_reply::Reply::{Renewed, Time};
    matches!(response.reply, Some(Renewed(0) | Time(LeaseTime { ttl: -1, granted: 0, .. })))
}

pub(crate) fn decode_request(question: Question) -> LeaseRequest {
    match question {
        Question::Renew(lease) => LeaseRequest::Renew(lease),
        Question::TimeToLive(lease) => LeaseRequest::Query(LeaseQuery::TimeToLive { lease, keys: false }),
        Question::TimeToLiveAndKeys(lease) => LeaseRequest::Query(LeaseQuery::TimeToLive { lease, keys: true }),
        Question::Leases(_) => LeaseRequest::Query(LeaseQuery::Leases),
    }
}

fn encode_request(request: LeaseRequest) -> Question {
    match request {
        LeaseRequest::Renew(lease) => Question::Renew(lease),
        LeaseRequest::Query(LeaseQuery::TimeToLive { lease, keys: false }) => Question::TimeToLive(lease),
        LeaseRequest::Query(LeaseQuery::TimeToLive { lease, keys: true }) => Question::TimeToLiveAndKeys(lease),
        LeaseRequest::Query(LeaseQuery::Leases) => Question::Leases(true),
    }
}
