//! Forwards lease requests from this member's clients to the leader (L-6, L-9, L-10).
//!
//! The requests of one step are sent in one message. The leader treats them like its own: it runs a confirmation round
//! that starts after they arrive, then consults the lessor. A request that gets no response, or reaches a former
//! leader, is retried until it times out. Duplicates are harmless, because a renewal only extends a deadline and a
//! duplicate response finds no waiter.

use std::collections::{BTreeMap, BTreeSet};

use cetera_proto::ceterapb::{
    LeaseIds, LeaseQuestion as Asked, LeaseReply, LeaseTime, lease_question::Question, lease_reply,
};

use crate::event::{LeaseQuestion, Refusal, Reply, Ticket};
use crate::limits;
use crate::read::LeaseWant;

/// Requests in flight to the leader.
#[derive(Debug)]
pub(super) struct Asks {
    next: u64,
    waiting: BTreeMap<u64, Ask>,
    /// The next send time and number of each request.
    due: BTreeSet<(u64, u64)>,
    /// The term and leader to which requests were last sent.
    asked: (u64, u64),
}

#[derive(Copy, Clone, Debug)]
struct Ask {
    ticket: Ticket,
    want: LeaseWant,
    deadline_ms: u64,
    due_ms: u64,
}

impl Asks {
    /// Request numbers do not repeat across restarts, so a response to an earlier process matches no waiter.
    pub(super) fn new(nonce: u64) -> Self {
        Self { next: nonce << 32, waiting: BTreeMap::new(), due: BTreeSet::new(), asked: (0, 0) }
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn push(&mut self, ticket: Ticket, want: LeaseWant, deadline_ms: u64) {
        self.next += 1;
        self.waiting.insert(self.next, Ask { ticket, want, deadline_ms, due_ms: 0 });
        self.due.insert((0, self.next));
    }

    /// Takes all requests in arrival order, with their deadlines.
    pub(super) fn take(&mut self) -> impl Iterator<Item = (Ticket, LeaseWant, u64)> + use<> {
        self.due.clear();
        std::mem::take(&mut self.waiting).into_values().map(|ask| (ask.ticket, ask.want, ask.deadline_ms))
    }

    /// Takes the requests that have timed out. Deadlines increase with request numbers, except for requests that were
    /// requeued when this member lost leadership.
    pub(super) fn expire(&mut self, now_ms: u64) -> Vec<Ticket> {
        if self.waiting.values().next().is_none_or(|first| first.deadline_ms > now_ms) {
            return Vec::new();
        }
        let over: Vec<(u64, Ask)> = self.waiting.extract_if(.., |_, ask| ask.deadline_ms <= now_ms).collect();
        for (number, ask) in &over {
            self.due.remove(&(ask.due_ms, *number));
        }
        over.into_iter().map(|(_, ask)| ask.ticket).collect()
    }

    /// Makes all requests due immediately if the leader or term has changed. Returns whether it has.
    pub(super) fn turn_to(&mut self, term: u64, leader: u64) -> bool {
        if self.asked == (term, leader) {
            return false;
        }
        self.asked = (term, leader);
        let all: Vec<u64> = self.waiting.keys().copied().collect();
        all.into_iter().for_each(|number| self.ask_at(number, 0));
        true
    }

    /// Returns the requests due at `now_ms`, up to the limit for one message.
    pub(super) fn questions(&mut self, now_ms: u64) -> Vec<Asked> {
        let due = self.due.iter().take_while(|(due_ms, _)| *due_ms <= now_ms).map(|(_, number)| *number);
        let numbers: Vec<u64> = due.take(limits::LEASE_QUESTIONS_PER_MESSAGE_MAX).collect();
        for number in &numbers {
            self.ask_at(*number, now_ms + limits::LEASE_ASK_RETRY_MS);
        }
        let ask = |number: u64| Asked { number, question: Some(question(self.waiting[&number].want)) };
        numbers.into_iter().map(ask).collect()
    }

    /// Processes the leader's response to request `number`. Returns the ticket and its reply if the request is
    /// complete.
    pub(super) fn answered(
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
                self.ask_at(number, now_ms + limits::LEASE_REASK_MS);
                return None;
            }
        };
        let asker = self.take_asker(number, &reply)?;
        Some((asker, reply))
    }

    /// Takes the waiter of request `number`, if the reply has the expected type.
    fn take_asker(&mut self, number: u64, reply: &Reply) -> Option<Ticket> {
        let wants = self.waiting.get(&number)?.want;
        let fits = match reply {
            Reply::Renewed { .. } => matches!(wants, LeaseWant::Renew(_)),
            Reply::TimeToLive { .. } => matches!(wants, LeaseWant::Ask(LeaseQuestion::TimeToLive { .. })),
            _ => matches!(wants, LeaseWant::Ask(LeaseQuestion::Leases)),
        };
        if !fits {
            return None;
        }
        let ask = self.waiting.remove(&number)?;
        self.due.remove(&(ask.due_ms, number));
        Some(ask.ticket)
    }

    fn ask_at(&mut self, number: u64, due_ms: u64) {
        if let Some(ask) = self.waiting.get_mut(&number) {
            self.due.remove(&(ask.due_ms, number));
            ask.due_ms = due_ms;
            self.due.insert((due_ms, number));
        }
    }
}

/// Encodes the response to another member's request. Returns `None` if that member should retry on its own timer while
/// its client keeps waiting.
pub(super) fn answer(number: u64, reply: Reply) -> Option<LeaseReply> {
    let reply = match reply {
        Reply::Renewed { ttl } => lease_reply::Reply::Renewed(ttl),
        Reply::TimeToLive { ttl, granted, keys } => lease_reply::Reply::Time(LeaseTime { ttl, granted, keys }),
        Reply::Leases(ids) => lease_reply::Reply::Leases(LeaseIds { ids }),
        Reply::Refused(refusal) if refusal != Refusal::NotPrimaryLessor => return None,
        _ => lease_reply::Reply::NotPrimary(true),
    };
    Some(LeaseReply { number, reply: Some(reply) })
}

/// Decodes another member's request.
pub(crate) fn wanted(question: Question) -> LeaseWant {
    match question {
        Question::Renew(lease) => LeaseWant::Renew(lease),
        Question::TimeToLive(lease) => LeaseWant::Ask(LeaseQuestion::TimeToLive { lease, keys: false }),
        Question::TimeToLiveAndKeys(lease) => LeaseWant::Ask(LeaseQuestion::TimeToLive { lease, keys: true }),
        Question::Leases(_) => LeaseWant::Ask(LeaseQuestion::Leases),
    }
}

fn question(want: LeaseWant) -> Question {
    match want {
        LeaseWant::Renew(lease) => Question::Renew(lease),
        LeaseWant::Ask(LeaseQuestion::TimeToLive { lease, keys: false }) => Question::TimeToLive(lease),
        LeaseWant::Ask(LeaseQuestion::TimeToLive { lease, keys: true }) => Question::TimeToLiveAndKeys(lease),
        LeaseWant::Ask(LeaseQuestion::Leases) => Question::Leases(true),
    }
}
