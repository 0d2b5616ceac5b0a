//! Manages lease deadlines, lease requests, and the lease entries that the leader must propose.
//!
//! The replicated lease table says which leases exist, but only the leader's [`Lessor`] tracks their deadlines. A
//! renewal is served from memory after a confirmation round. It waits for the Raft log in two cases: the lease's
//! revocation has been proposed, or the log records a remaining TTL below the full TTL. That record must be cleared
//! before the renewal is acknowledged, or the next leader would use it.
//!
//! This module never proposes or sends anything. The node takes the work that is due and reports the outcome.
//!
//! Invariants:
//!
//! - No lease expires before its deadline, and no renewal succeeds once its revocation is proposed.
//! - No renewal is acknowledged while the committed log records less than the full TTL.
//! - After a process pause, nothing expires until the renewals that waited during the pause have been processed.
//! - Leases do not age while an apply keeps a voter from processing renewals.

mod ahead;
mod due;
mod forward;
mod lessor;
mod records;

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use cetera_proto::ceterapb::{LeaseAnswer, LeaseAsk, LeaseReply};
use cetera_state::LeaseEffect;
use cetera_state::lease::LeaseTable;

use self::ahead::Ahead;
use self::forward::Forwarder;
pub(crate) use self::forward::{decode_request, reports_missing};
use self::lessor::{Lessor, Renewed};
use self::records::Records;
use crate::event::{LeaseQuery, Rejection, Reply, Ticket};
use crate::limits;
use crate::read::{LeaseRequest, Requester};
use crate::replies::{Replies, reject_all};

pub(crate) struct Leases {
    lessor: Lessor,
    records: Records,
    ahead: Ahead,
    /// Proposed but unapplied revocations by request ID, with the lease and its weight.
    revocations: HashMap<u64, (i64, usize)>,
    /// Keep-alives that wait for a log entry about their lease to be applied.
    delayed: BTreeMap<i64, Vec<Delayed>>,
    /// Requests from this member's clients that are being forwarded to the leader.
    forwarder: Forwarder,
    /// Responses to forwarded requests, by member. Sent at the end of the step.
    responses: BTreeMap<u64, Vec<LeaseReply>>,
    timeout_ms: u64,
    renewed: u32,
}

/// A keep-alive that waits for the Raft log.
#[derive(Copy, Clone, Debug)]
struct Delayed {
    requester: Requester,
    deadline_ms: u64,
}

impl Leases {
    pub(crate) fn new(nonce: u64, timeout_ms: u64) -> Self {
        Self {
            lessor: Lessor::default(),
            records: Records::default(),
            ahead: Ahead::default(),
            revocations: HashMap::new(),
            delayed: BTreeMap::new(),
            forwarder: Forwarder::new(nonce),
            responses: BTreeMap::new(),
            timeout_ms,
            renewed: 0,
        }
    }

    /// Returns the term in which this member is the primary lessor, if it is.
    pub(crate) fn primary_in(&self) -> Option<u64> {
        self.lessor.primary_in()
    }

    /// Makes this member the primary lessor. It must be the leader and have applied an entry of its term.
    pub(crate) fn promote(&mut self, term: u64, table: &LeaseTable, now_ms: u64, extend_ms: u64) {
        self.forget_proposed();
        let leases = table.iter().map(|(id, lease)| (id, lease.ttl, lease.remaining_ttl));
        self.lessor.promote(term, leases, now_ms, extend_ms);
    }

    /// Stops being the primary lessor, and queues local clients' pending requests for the next leader. `in_rounds`
    /// holds the requests that were waiting for a confirmation round.
    ///
    /// Without a successor, this member may be partitioned. Unconfirmed keep-alives then fail, so that their clients
    /// can try another member (L-8).
    pub(crate) fn demote(
        &mut self,
        has_successor: bool,
        in_rounds: Vec<(u64, Requester, LeaseRequest)>,
        replies: &mut Replies,
    ) {
        self.lessor.demote();
        self.forget_proposed();
        for (lease, delayed) in std::mem::take(&mut self.delayed) {
            for Delayed { requester, deadline_ms } in delayed {
                match requester {
                    Requester::Client(ticket) => self.forwarder.push(ticket, LeaseRequest::Renew(lease), deadline_ms),
                    Requester::Member { .. } => self.reject(requester, Rejection::NotPrimaryLessor, replies),
                }
            }
        }
        for (deadline_ms, requester, request) in in_rounds {
            match requester {
                Requester::Client(ticket) if has_successor || matches!(request, LeaseRequest::Query(_)) => {
                    self.forwarder.push(ticket, request, deadline_ms);
                }
                _ => self.reject(requester, Rejection::NotPrimaryLessor, replies),
            }
        }
    }

    /// Forgets the lease proposals of earlier terms. Each has been applied or never will be.
    fn forget_proposed(&mut self) {
        self.revocations.clear();
        (self.records, self.ahead) = Default::default();
    }

    pub(crate) fn may_expire_by(&self, at_ms: u64) -> bool {
        self.lessor.may_expire_by(at_ms)
    }

    /// Suspends expiry until `until_ms`.
    pub(crate) fn hold(&mut self, until_ms: u64) {
        self.lessor.hold(until_ms);
    }

    /// Stops the lease clock from `from_ms` to `to_ms`, a past interval in which renewals could not be processed.
    pub(crate) fn exclude(&mut self, from_ms: u64, to_ms: u64) {
        self.lessor.exclude(from_ms, to_ms);
    }

    /// Processes the lease effect of an applied entry.
    pub(crate) fn applied(&mut self, effect: &LeaseEffect, leads: bool, now_ms: u64, replies: &mut Replies) {
        match effect {
            &LeaseEffect::Granted { id, ttl } => self.lessor.granted(id, ttl, now_ms),
            LeaseEffect::Revoked { id } => {
                self.lessor.revoked(*id);
                // A later entry that clears this lease's record finds no lease and reports no effect.
                self.records.forget(*id);
                for Delayed { requester, .. } in self.delayed.remove(id).unwrap_or_default() {
                    self.reply(requester, Reply::Renewed { ttl: 0 }, replies);
                }
            }
            LeaseEffect::Checkpointed(recorded) => {
                for (id, _) in recorded.iter().filter(|(_, left)| *left == 0) {
                    self.records.cleared(*id);
                    self.lessor.record_cleared(*id, now_ms);
                    for Delayed { requester, .. } in self.delayed.remove(id).unwrap_or_default() {
                        self.renew(requester, *id, leads, now_ms, replies);
                    }
                }
            }
        }
    }

    /// Renews a lease. Leadership must have been confirmed after the keep-alive arrived.
    pub(crate) fn renew(&mut self, requester: Requester, lease: i64, leads: bool, now_ms: u64, replies: &mut Replies) {
        if !self.lessor.is_primary() || !leads {
            return self.reject(requester, Rejection::NotPrimaryLessor, replies);
        }
        let renewed = self.lessor.renew(lease, now_ms);
        self.renewed += u32::from(matches!(renewed, Renewed::Ttl(_)));
        match renewed {
            Renewed::Ttl(ttl) if !self.lessor.is_recorded(lease) => {
                self.reply(requester, Reply::Renewed { ttl }, replies);
            }
            Renewed::Unknown => self.reply(requester, Reply::Renewed { ttl: 0 }, replies),
            renewed => {
                if renewed != Renewed::Expiring {
                    self.records.clear(lease);
                }
                let delayed = self.delayed.entry(lease).or_default();
                // A request that another member retried replaces its earlier copy.
                delayed.retain(|it| it.requester != requester);
                if delayed.len() >= limits::DELAYED_PER_LEASE_MAX {
                    return self.reject(requester, Rejection::TooManyRequests, replies);
                }
                delayed.push(Delayed { requester, deadline_ms: now_ms + self.timeout_ms });
            }
        }
    }

    pub(crate) fn take_renewed(&mut self) -> u32 {
        std::mem::take(&mut self.renewed)
    }

    /// Responds to a query after a confirmation round.
    pub(crate) fn serve_query(
        &mut self,
        requester: Requester,
        query: LeaseQuery,
        table: &LeaseTable,
        now_ms: u64,
        replies: &mut Replies,
    ) {
        let reply = match query {
            _ if !self.lessor.is_primary() => Reply::Rejected(Rejection::NotPrimaryLessor),
            LeaseQuery::Leases => Reply::Leases(self.lessor.by_expiry()),
            LeaseQuery::TimeToLive { lease, keys } => match self.lessor.time_left(lease, now_ms) {
                None => Reply::TimeToLive { ttl: -1, granted: 0, keys: Vec::new() },
                Some((ttl, granted)) => {
                    let keys = if keys { keys_of(table, lease) } else { Vec::new() };
                    Reply::TimeToLive { ttl, granted, keys }
                }
            },
        };
        self.reply(requester, reply, replies);
    }

    pub(crate) fn expire_delayed(&mut self, now_ms: u64, replies: &mut Replies) {
        let mut over = Vec::new();
        self.delayed.retain(|_, delayed| {
            over.extend(delayed.extract_if(.., |it| it.deadline_ms <= now_ms));
            !delayed.is_empty()
        });
        for Delayed { requester, .. } in over {
            self.reject(requester, Rejection::Timeout, replies);
        }
    }

    pub(crate) fn reject_delayed(&mut self, rejection: Rejection, replies: &mut Replies) {
        for Delayed { requester, .. } in std::mem::take(&mut self.delayed).into_values().flatten() {
            self.reject(requester, rejection, replies);
        }
    }

    /// Responds to a local client, or queues the response to another member for the end of the step.
    fn reply(&mut self, requester: Requester, reply: Reply, replies: &mut Replies) {
        match requester {
            Requester::Client(ticket) => replies.push((ticket, reply)),
            Requester::Member { member, number } => {
                if let Some(response) = forward::encode_reply(number, reply) {
                    self.responses.entry(member).or_default().push(response);
                }
            }
        }
    }

    pub(crate) fn reject(&mut self, requester: Requester, rejection: Rejection, replies: &mut Replies) {
        self.reply(requester, Reply::Rejected(rejection), replies);
    }

    pub(crate) fn take_responses(&mut self) -> impl Iterator<Item = (u64, LeaseAnswer)> + use<> {
        std::mem::take(&mut self.responses).into_iter().map(|(member, replies)| (member, LeaseAnswer { replies }))
    }
}

impl Leases {
    pub(crate) fn forward(&mut self, ticket: Ticket, request: LeaseRequest, now_ms: u64, replies: &mut Replies) {
        if self.forwarder.len() >= limits::WAITING_READS_MAX {
            reject_all([ticket], Rejection::TooManyRequests, replies);
        } else {
            self.forwarder.push(ticket, request, now_ms + self.timeout_ms);
        }
    }

    pub(crate) fn take_forwarded(&mut self) -> impl Iterator<Item = (Ticket, LeaseRequest, u64)> + use<> {
        self.forwarder.take()
    }

    /// Stops forwarding request `number`, and returns it with its deadline.
    pub(crate) fn withdraw(&mut self, number: u64) -> Option<(Ticket, LeaseRequest, u64)> {
        self.forwarder.withdraw(number)
    }

    /// Responds from a lease table that a confirmation round showed to be current. A request for a lease that exists is
    /// forwarded again, because only the leader knows its deadline.
    pub(crate) fn serve_from_table(
        &mut self,
        ticket: Ticket,
        request: LeaseRequest,
        deadline_ms: u64,
        table: &LeaseTable,
        replies: &mut Replies,
    ) {
        let reply = match request {
            LeaseRequest::Query(LeaseQuery::Leases) => Reply::Leases(table.iter().map(|(id, _)| id).collect()),
            LeaseRequest::Renew(lease) if table.get(lease).is_none() => Reply::Renewed { ttl: 0 },
            LeaseRequest::Query(LeaseQuery::TimeToLive { lease, .. }) if table.get(lease).is_none() => {
                Reply::TimeToLive { ttl: -1, granted: 0, keys: Vec::new() }
            }
            _ => return self.forwarder.push(ticket, request, deadline_ms),
        };
        replies.push((ticket, reply));
    }

    pub(crate) fn reject_forwarded(&mut self, rejection: Rejection, replies: &mut Replies) {
        reject_all(self.forwarder.take().map(|(ticket, ..)| ticket), rejection, replies);
    }

    pub(crate) fn expire_forwarded(&mut self, now_ms: u64, rejection: Rejection, replies: &mut Replies) {
        reject_all(self.forwarder.expire(now_ms), rejection, replies);
    }

    /// Makes all forwarded requests due immediately if the leader or term has changed. Returns whether it has.
    pub(crate) fn set_leader(&mut self, term: u64, leader: u64) -> bool {
        self.forwarder.len() > 0 && self.forwarder.set_leader(term, leader)
    }

    /// Returns the next batch of requests for the leader, if any are due.
    pub(crate) fn next_forward_batch(&mut self, now_ms: u64) -> Option<LeaseAsk> {
        let questions = self.forwarder.due_requests(now_ms);
        (!questions.is_empty()).then_some(LeaseAsk { questions })
    }

    pub(crate) fn on_response(&mut self, response: LeaseAnswer, now_ms: u64, replies: &mut Replies) {
        for LeaseReply { number, reply } in response.replies {
            replies.extend(self.forwarder.on_response(number, reply, now_ms));
        }
    }
}

fn keys_of(table: &LeaseTable, lease: i64) -> Vec<Bytes> {
    table.get(lease).map(|lease| lease.keys().map(Bytes::copy_from_slice).collect()).unwrap_or_default()
}
