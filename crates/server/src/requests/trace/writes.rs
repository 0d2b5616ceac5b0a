//! Times the phases of sampled writes, by inspecting the node's events, state and replies around each step.
//!
//! All times are this member's, so the phases mean the same on a leader, a follower and a read replica.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use cetera_node::Node;
use cetera_node::event::{Effects, Event, Reply, Ticket};
use prost::Message;

/// Each step visits the waiting calls, so any beyond this many get no phases.
const WAITING_MAX: usize = 1_024;

#[derive(Default)]
pub(crate) struct Writes {
    /// Whether any call is being followed. The inbox's lock orders this before the call's proposal.
    is_active: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The open sampled calls. Each has progress once it has reached the node.
    calls: BTreeMap<Ticket, Option<Progress>>,
    /// The request IDs in the first two phases.
    waiting: BTreeMap<u64, Ticket>,
    proposed: BTreeMap<u64, Ticket>,
    /// The last committed entry that has been inspected.
    seen_index: u64,
    /// When the previous half of a step ended.
    stepped_at: Option<Instant>,
}

pub(super) struct Progress {
    id: u64,
    pub(super) arrived: Instant,
    pub(super) proposed: Option<Instant>,
    pub(super) committed: Option<Instant>,
    pub(super) applied: Option<Instant>,
}

/// An `InternalRaftRequest`, of which only the ID is decoded.
#[derive(Message)]
struct Request {
    #[prost(message, required, tag = "100")]
    header: Header,
}

#[derive(Message)]
struct Header {
    #[prost(uint64, tag = "1")]
    id: u64,
}

impl Writes {
    pub(super) fn follow(&self, ticket: Ticket) {
        let mut state = self.lock();
        state.calls.insert(ticket, None);
        self.is_active.store(true, Ordering::Relaxed);
    }

    /// Stops following a call. Returns `None` if it gave the node no write.
    pub(super) fn take(&self, ticket: Ticket) -> Option<Progress> {
        let mut state = self.lock();
        let progress = state.calls.remove(&ticket).flatten().inspect(|progress| state.forget(progress.id));
        self.is_active.store(!state.calls.is_empty(), Ordering::Relaxed);
        progress
    }

    /// Finds the sampled writes among the events of a step.
    pub(crate) fn before_step(&self, events: &[Event]) {
        let Some(mut state) = self.lock_if_active() else { return };
        for event in events {
            match event {
                Event::Propose(all) | Event::ProposeFor(all, _) => {
                    all.iter().for_each(|it| state.arrive(it.ticket, it.id))
                }
                Event::Change(change) => state.arrive(change.ticket, change.change.id),
                _ => {}
            }
        }
    }

    /// Records the phases that half of a step has completed.
    pub(crate) fn stepped(&self, node: &Node, effects: &Effects) {
        let Some(mut state) = self.lock_if_active() else { return };
        let State { calls, waiting, proposed, seen_index, stepped_at } = &mut *state;
        let now = Instant::now();
        let began = stepped_at.replace(now).unwrap_or(now);
        for (id, ticket) in waiting.extract_if(.., |id, _| node.has_proposed(*id)) {
            if let Some(Some(progress)) = calls.get_mut(&ticket) {
                progress.proposed = Some(now);
                proposed.insert(id, ticket);
            }
        }
        let seen = std::mem::replace(seen_index, node.unapplied().next_back().map_or(0, |entry| entry.index));
        for entry in node.unapplied().rev().take_while(|entry| entry.index > seen) {
            if !proposed.is_empty()
                && let Ok(request) = Request::decode(&entry.data[..])
                && let Some(Some(progress)) = proposed.remove(&request.header.id).and_then(|it| calls.get_mut(&it))
            {
                progress.committed = Some(now);
            }
        }
        for (ticket, reply) in &effects.replies {
            if matches!(reply, Reply::Applied(_) | Reply::Changed { .. })
                && let Some(Some(progress)) = calls.get_mut(ticket)
            {
                // Several phases can end within one half.
                let proposed_at = *progress.proposed.get_or_insert(began.max(progress.arrived));
                progress.committed.get_or_insert(began.max(proposed_at));
                progress.applied = Some(now);
            }
        }
    }

    fn lock_if_active(&self) -> Option<MutexGuard<'_, State>> {
        self.is_active.load(Ordering::Relaxed).then(|| self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Starts a call's phases. If the services retry a write, its earlier attempts count as waiting.
    fn arrive(&mut self, ticket: Ticket, id: u64) {
        let Some(call) = self.calls.get_mut(&ticket).filter(|_| self.waiting.len() < WAITING_MAX) else { return };
        let progress = Progress { id, arrived: Instant::now(), proposed: None, committed: None, applied: None };
        if let Some(earlier) = call.replace(progress) {
            self.forget(earlier.id);
        }
        self.waiting.insert(id, ticket);
    }

    fn forget(&mut self, id: u64) {
        self.waiting.remove(&id);
        self.proposed.remove(&id);
    }
}
