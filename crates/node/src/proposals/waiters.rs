//! Tracks the waiter and deadline of each proposal in flight.

use std::collections::VecDeque;

use crate::event::{Rejection, Ticket};
use crate::id_map::IdMap;

/// Proposals in flight, by request ID. The caller enforces [`crate::limits::WAITING_BYTES_MAX`].
#[derive(Debug, Default)]
pub(super) struct Waiters {
    waiting: IdMap<u64, Waiter>,
    /// In arrival order, which is also deadline and term order. Entries of completed requests are skipped.
    deadlines: VecDeque<Deadline>,
    bytes: usize,
}

#[derive(Copy, Clone, Debug)]
struct Waiter {
    ticket: Ticket,
    bytes: usize,
}

#[derive(Copy, Clone, Debug)]
struct Deadline {
    at_ms: u64,
    id: u64,
    term: u64,
    /// The error to return at the deadline.
    rejection: Rejection,
}

impl Waiters {
    pub(super) fn insert(&mut self, id: u64, ticket: Ticket, bytes: usize, deadline_ms: u64, term: u64) {
        let before = self.waiting.insert(id, Waiter { ticket, bytes });
        assert!(before.is_none(), "request ID {id:x} is already in flight");
        self.deadlines.push_back(Deadline { at_ms: deadline_ms, id, term, rejection: Rejection::Timeout });
        self.bytes += bytes;
    }

    /// Shortens the deadline of proposals from before `term` to `deadline_ms`, when they fail with `LeaderFailed`.
    pub(super) fn expedite(&mut self, term: u64, deadline_ms: u64) {
        for deadline in self.deadlines.iter_mut().take_while(|deadline| deadline.term < term) {
            if deadline_ms < deadline.at_ms {
                (deadline.at_ms, deadline.rejection) = (deadline_ms, Rejection::LeaderFailed);
            }
        }
    }

    pub(super) fn take(&mut self, id: u64) -> Option<Ticket> {
        let waiter = self.waiting.remove(&id)?;
        self.bytes -= waiter.bytes;
        if self.waiting.is_empty() {
            self.deadlines.clear();
        }
        Some(waiter.ticket)
    }

    pub(super) fn expire(&mut self, now_ms: u64) -> Vec<(Ticket, Rejection)> {
        let mut due = Vec::new();
        while let Some(&Deadline { at_ms, id, rejection, .. }) = self.deadlines.front() {
            if at_ms > now_ms && self.waiting.contains_key(&id) {
                break;
            }
            self.deadlines.pop_front();
            if at_ms <= now_ms {
                due.extend(self.take(id).map(|ticket| (ticket, rejection)));
            }
        }
        due
    }

    /// Takes all waiters, in arrival order.
    pub(super) fn drain(&mut self) -> Vec<Ticket> {
        let order: Vec<u64> = self.deadlines.drain(..).map(|deadline| deadline.id).collect();
        let all = order.into_iter().filter_map(|id| self.waiting.remove(&id).map(|waiter| waiter.ticket)).collect();
        self.bytes = 0;
        all
    }

    pub(super) fn contains(&self, id: u64) -> bool {
        self.waiting.contains_key(&id)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}
