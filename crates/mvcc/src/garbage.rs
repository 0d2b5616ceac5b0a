//! Queues the records that have been removed from the index but not yet released from the log.
//!
//! The revisions that compaction removes from a key stay in one linked list until they are released. A key may have
//! millions of revisions, and trimming it blocks the writer's thread.

use std::{collections::VecDeque, sync::Arc};

use cetera_storage::revlog::Location;

use crate::past::Past;

/// The garbage queue. Clones share the queued lists.
#[derive(Clone, Default)]
pub(crate) struct Garbage {
    /// Locations restored from a checkpoint, which come first in the queue. `gone` counts those already popped.
    named: Arc<[Location]>,
    gone: usize,
    histories: VecDeque<Arc<Past>>,
    /// Number of revisions already popped from the first chunk of the first list.
    popped: usize,
}

impl Garbage {
    /// Creates a queue from the locations in a checkpoint.
    pub(crate) fn restored(named: Vec<Location>) -> Garbage {
        Garbage { named: named.into(), ..Garbage::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.gone == self.named.len() && self.histories.is_empty()
    }

    /// Enqueues all revisions in `history`, newest first.
    pub(crate) fn push(&mut self, history: Arc<Past>) {
        self.histories.push_back(history);
    }

    pub(crate) fn pop(&mut self) {
        if self.gone < self.named.len() {
            self.gone += 1;
        } else if let Some(first) = self.histories.front_mut() {
            self.popped += 1;
            if self.popped == first.chunk_len() {
                self.popped = 0;
                match first.older().cloned() {
                    Some(older) => *first = older,
                    None => _ = self.histories.pop_front(),
                }
            }
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Location> + '_ {
        let revisions = self.histories.iter().enumerate();
        let revisions = revisions.flat_map(|(at, history)| history.iter(if at == 0 { self.popped } else { 0 }));
        self.named[self.gone..].iter().copied().chain(revisions.map(|revision| revision.location))
    }
}
