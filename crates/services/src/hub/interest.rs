//! Tells other threads which changes a hub must see at once, so that a write wakes only the threads that have work.

use std::sync::Arc;

use cetera_node::event::EventBatch;

use super::targets::Targets;
use super::{Hub, LIVE};

/// A batch with more changes is not examined, because a wake-up costs less.
const EXAMINED_EVENTS_MAX: usize = 32;

/// The changes that produce output. A hub still needs the others, in order, but they can wait for its next turn. The
/// default includes every change.
#[derive(Clone, Debug, Default)]
pub struct Interest(Option<Arc<Targets>>);

impl Interest {
    pub fn includes_all(&self) -> bool {
        self.0.is_none()
    }

    pub fn includes(&self, batch: &EventBatch) -> bool {
        let Some(targets) = &self.0 else { return true };
        // An empty batch reports that the state was replaced.
        !(1..=EXAMINED_EVENTS_MAX).contains(&batch.events.len())
            || batch.events.iter().any(|event| event.large.is_some() || targets.covers(&event.key))
    }
}

impl Hub {
    /// Returns the hub's interest, which is valid until the next call of another method. Drop it before that call, or
    /// the hub has to copy its index of watchers.
    pub fn interest(&self) -> Interest {
        // These wait for the hub's head, which every change advances.
        let follows_head = self.slow > 0 || !self.progress_requests.is_empty() || !self.follow_ups.streams.is_empty();
        let is_selective = self.wants_changes() && !follows_head;
        Interest(is_selective.then(|| Arc::clone(&self.groups[usize::from(LIVE)].targets)))
    }
}
