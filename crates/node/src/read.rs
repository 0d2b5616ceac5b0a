//! Queues linearizable reads until their read index is confirmed and applied.
//!
//! A confirmation round (Raft's ReadIndex) proves that the leader still led after the round started. Requests that
//! arrive during a round wait for the next one. A round that gets no response (no leader, a leader change, or nothing
//! committed in the term yet) is retried with a fresh context until its reads time out. A response to any of a round's
//! contexts confirms it, so reads still complete when the latency exceeds the retry interval.
//!
//! Invariants: a round serves only the reads that were queued before it started, and a context never repeats across
//! members or restarts.

use std::collections::VecDeque;

use bytes::Bytes;
use cetera_bugs::{Bug, is_injected};

use crate::event::{LeaseQuery, Ticket};
use crate::limits::READ_RETRY_MS;

#[derive(Copy, Clone, Debug)]
pub(crate) enum Waiting {
    Read(Ticket),
    /// A health probe, which need not wait for a long apply.
    Probe(Ticket),
    /// A lease request. The round confirms leadership after its arrival, and ensures that any grant acknowledged by
    /// another member is applied here.
    Lease(Requester, LeaseRequest),
    /// A lease request that the leader could not settle, with its deadline. The round ensures that the local lease table
    /// is current.
    LeaseTable(Ticket, LeaseRequest, u64),
    /// This member's own leadership check after a pause.
    Leadership,
    /// A check that this member has everything that was committed at this time.
    Freshness(u64),
}

#[derive(Copy, Clone, Debug)]
pub(crate) enum LeaseRequest {
    Renew(i64),
    Query(LeaseQuery),
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Requester {
    Client(Ticket),
    Member { member: u64, number: u64 },
}

struct Round {
    contexts: Vec<Bytes>,
    begun_ms: u64,
    waiting: Vec<(u64, Waiting)>,
}

pub(crate) struct Reads {
    /// Requests that are not in a round yet, with their deadlines.
    queued: Vec<(u64, Waiting)>,
    /// The round in flight. There is at most one.
    round: Option<Round>,
    /// Confirmed requests whose read index is not applied yet.
    confirmed: VecDeque<(u64, Vec<(u64, Waiting)>)>,
    /// The member ID and startup nonce, which make contexts unique across members and restarts.
    origin: (u64, u64),
    counter: u64,
    /// Whether this member has applied a confirmed read index since it started.
    pub(crate) has_caught_up: bool,
}

impl Reads {
    pub(crate) fn new(member_id: u64, nonce: u64) -> Self {
        Self {
            queued: Vec::new(),
            round: None,
            confirmed: VecDeque::new(),
            origin: (member_id, nonce),
            counter: 0,
            has_caught_up: false,
        }
    }

    pub(crate) fn push(&mut self, waiting: Waiting, deadline_ms: u64) {
        self.queued.push((deadline_ms, waiting));
    }

    pub(crate) fn len(&self) -> usize {
        let in_round = self.round.as_ref().map_or(0, |round| round.waiting.len());
        self.queued.len() + in_round + self.confirmed.iter().map(|(_, waiting)| waiting.len()).sum::<usize>()
    }

    /// Returns the context for a new read index request if one is due: either requests are queued and no round is in
    /// flight, or the current round needs a retry.
    pub(crate) fn begin(&mut self, now_ms: u64) -> Option<Bytes> {
        if is_injected(Bug::ReadJoinsRound) {
            self.join_round(now_ms);
        }
        match &mut self.round {
            Some(round) if now_ms < round.begun_ms + READ_RETRY_MS => None,
            Some(_) => self.renew_context(now_ms),
            None if self.queued.is_empty() => None,
            None => {
                let waiting = std::mem::take(&mut self.queued);
                self.round = Some(Round { contexts: Vec::new(), begun_ms: now_ms, waiting });
                self.renew_context(now_ms)
            }
        }
    }

    /// Confirms the round in flight at `index`. Ignores a context from an earlier round.
    pub(crate) fn confirmed(&mut self, context: &[u8], index: u64) {
        if self.round.as_ref().is_some_and(|round| round.contexts.iter().any(|known| known == context)) {
            let round = self.round.take().expect("the round was checked above");
            self.confirmed.push_back((index, round.waiting));
        }
    }

    /// Abandons the round in flight after a leadership change. The next [`Reads::begin`] starts a new one for its
    /// requests.
    pub(crate) fn restart(&mut self) {
        if let Some(mut round) = self.round.take() {
            round.waiting.append(&mut self.queued);
            self.queued = round.waiting;
        }
    }

    /// Takes the lease requests from all stages, with their deadlines.
    pub(crate) fn take_leases(&mut self) -> Vec<(u64, Requester, LeaseRequest)> {
        let mut taken = Vec::new();
        let mut take = |list: &mut Vec<(u64, Waiting)>| {
            list.retain(|(deadline, waiting)| match waiting {
                Waiting::Lease(requester, request) => {
                    taken.push((*deadline, *requester, *request));
                    false
                }
                _ => true,
            });
        };
        for (_, waiting) in &mut self.confirmed {
            take(waiting);
        }
        if let Some(round) = &mut self.round {
            take(&mut round.waiting);
        }
        take(&mut self.queued);
        taken
    }

    /// Returns whether any confirmed request is waiting for its read index to be applied.
    pub(crate) fn waits_for_apply(&self) -> bool {
        !self.confirmed.is_empty()
    }

    /// Takes the requests confirmed at or below `applied`.
    pub(crate) fn ready(&mut self, applied: u64) -> Vec<Waiting> {
        let mut free = Vec::new();
        while self.confirmed.front().is_some_and(|(index, _)| *index <= applied) {
            let (_, waiting) = self.confirmed.pop_front().expect("the queue is not empty");
            self.has_caught_up = true;
            free.extend(waiting.into_iter().map(|(_, waiting)| waiting));
        }
        free
    }

    /// Takes the confirmed requests for which `select` returns a value, whatever their read index.
    pub(crate) fn take_early<T>(&mut self, mut select: impl FnMut(Waiting) -> Option<T>) -> Vec<T> {
        let mut early = Vec::new();
        self.confirmed.retain_mut(|(_, waiting)| {
            waiting.retain(|(_, it)| select(*it).map(|taken| early.push(taken)).is_none());
            !waiting.is_empty()
        });
        early
    }

    pub(crate) fn expire(&mut self, now_ms: u64) -> Vec<Waiting> {
        let mut due = Vec::new();
        let mut take = |list: &mut Vec<(u64, Waiting)>| {
            due.extend(list.extract_if(.., |(deadline, _)| *deadline <= now_ms).map(|(_, waiting)| waiting));
        };
        if let Some(round) = &mut self.round {
            take(&mut round.waiting);
        }
        self.round.take_if(|round| round.waiting.is_empty());
        self.confirmed.retain_mut(|(_, waiting)| {
            take(waiting);
            !waiting.is_empty()
        });
        take(&mut self.queued);
        due
    }

    /// Injected bug: adds newly queued requests to the round in flight.
    fn join_round(&mut self, now_ms: u64) {
        if let Some(round) = self.round.as_mut().filter(|round| now_ms < round.begun_ms + READ_RETRY_MS) {
            round.waiting.append(&mut self.queued);
        }
    }

    fn renew_context(&mut self, now_ms: u64) -> Option<Bytes> {
        self.counter += 1;
        let mut context = Vec::with_capacity(24);
        context.extend_from_slice(&self.origin.0.to_be_bytes());
        context.extend_from_slice(&self.origin.1.to_be_bytes());
        context.extend_from_slice(&self.counter.to_be_bytes());
        let context = Bytes::from(context);
        let round = self.round.as_mut().expect("a round is in flight");
        round.contexts.push(context.clone());
        round.begun_ms = now_ms;
        Some(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RESPONSE_MS: u64 = 3 * READ_RETRY_MS / 2;

    /// This happens with members on different continents or an overloaded leader.
    #[test]
    fn a_confirmation_slower_than_the_retry_interval_is_accepted() {
        let mut reads = Reads::new(1, 2);
        let read = |slot| Waiting::Read(Ticket { frontend: 0, slot });
        reads.push(read(1), u64::MAX);
        let mut pending = VecDeque::new();
        for now_ms in 0..=RESPONSE_MS {
            pending.extend(reads.begin(now_ms).map(|context| (now_ms + RESPONSE_MS, context)));
            if now_ms == 1 {
                reads.push(read(2), u64::MAX);
            }
            if pending.front().is_some_and(|(at_ms, _)| *at_ms <= now_ms) {
                reads.confirmed(&pending.pop_front().expect("seen").1, 7);
            }
        }
        assert!(!pending.is_empty(), "it was asked for again meanwhile");
        let free = reads.ready(7);
        assert!(matches!(free[..], [Waiting::Read(Ticket { slot: 1, .. })]), "the other one came later: {free:?}");
        let next = reads.begin(RESPONSE_MS + 1).expect("a round for the other one");
        pending.into_iter().for_each(|(_, context)| reads.confirmed(&context, 8));
        assert!(reads.ready(8).is_empty(), "an answer to the round before");
        reads.confirmed(&next, 8);
        assert_eq!(reads.ready(8).len(), 1);
    }
}
