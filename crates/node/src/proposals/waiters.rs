//! Tracks the waiter and deadline of each proposal in flight.

use std::collections::VecDeque;

use super::window::Sent;
use crate::event::{Rejection, Ticket};
use crate::id_map::IdMap;

/// Proposals in flight, by request ID. The caller enforces [`crate::limits::WAITING_BYTES_MAX`].
#[derive(Debug, Default)]
pub(super) struct Waiters {
    waiting: IdMap<u64, Waiter>,
    /// In deadline order. Entries of completed requests are skipped.
    deadlines: VecDeque<Deadline>,
    bytes: usize,
}

#[derive(Copy, Clone, Debug)]
pub(super) struct Waiter {
    pub(super) ticket: Ticket,
    pub(super) bytes: usize,
    pub(super) flow: u64,
    pub(super) is_bulk: bool,
    pub(super) sent: Sent,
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
    pub(super) fn insert(&mut self, id: u64, waiter: Waiter, deadline_ms: u64, term: u64) {
        let before = self.waiting.insert(id, waiter);
        assert!(before.is_none(), "request ID {id:x} is already in flight");
        // Only a bulk write can have been passed by later ones.
        let at = match waiter.is_bulk {
            true => self.deadlines.partition_point(|deadline| deadline.at_ms <= deadline_ms),
            false => self.deadlines.len(),
        };
        self.deadlines.insert(at, Deadline { at_ms: deadline_ms, id, term, rejection: Rejection::Timeout });
        self.bytes += waiter.bytes;
    }

    /// Shortens the deadline of proposals from before `term` to `deadline_ms`, when they fail with `LeaderFailed`.
    pub(super) fn expedite(&mut self, term: u64, deadline_ms: u64) {
        for deadline in self.deadlines.iter_mut().filter(|deadline| deadline.term < term) {
            if deadline_ms < deadline.at_ms {
                (deadline.at_ms, deadline.rejection) = (deadline_ms, Rejection::LeaderFailed);
            }
        }
        self.deadlines.make_contiguous().sort_by_key(|deadline| deadline.at_ms);
    }

    pub(super) fn take(&mut self, id: u64) -> Option<Waiter> {
        let waiter = self.waiting.remove(&id)?;
        self.bytes -= waiter.bytes;
        if self.waiting.is_empty() {
            self.deadlines.clear();
        }
        Some(waiter)
    }

    pub(super) fn expire(&mut self, now_ms: u64) -> Vec<(Waiter, Rejection)> {
        let mut due = Vec::new();
        while let Some(&Deadline { at_ms, id, rejection, .. }) = self.deadlines.front() {
            if at_ms > now_ms && self.waiting.contains_key(&id) {
                break;
            }
            self.deadlines.pop_front();
            if at_ms <= now_ms {
                due.extend(self.take(id).map(|waiter| (waiter, rejection)));
            }
        }
        due
    }

    /// Takes all waiters, in deadline order.
    pub(super) fn drain(&mut self) -> Vec<Waiter> {
        self.bytes = 0;
        self.deadlines.drain(..).filter_map(|deadline| self.waiting.remove(&deadline.id)).collect()
    }

    pub(super) fn get(&self, id: u64) -> Option<&Waiter> {
        self.waiting.get(&id)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}
