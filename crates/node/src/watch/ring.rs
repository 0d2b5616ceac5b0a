//! Keeps the most recent batches of changes. The batches are shared with the other hubs in the process.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::event::EventBatch;

/// Estimated memory per change in addition to its data, for the ring's size limit.
const EVENT_OVERHEAD_BYTES: usize = 96;

/// Consecutive batches in revision order, limited in size and number.
#[derive(Debug)]
pub(super) struct Ring {
    batches: VecDeque<(Arc<EventBatch>, usize)>,
    bytes: usize,
    bytes_max: usize,
    batches_max: usize,
}

impl Ring {
    pub(super) fn new(bytes_max: usize, batches_max: usize) -> Self {
        Ring { batches: VecDeque::new(), bytes: 0, bytes_max, batches_max }
    }

    /// Appends a batch and evicts the oldest ones that exceed the limits.
    pub(super) fn push(&mut self, batch: Arc<EventBatch>) {
        let bytes = batch.events.iter().map(|event| event.event.len() + EVENT_OVERHEAD_BYTES).sum();
        self.bytes += bytes;
        self.batches.push_back((batch, bytes));
        while self.bytes > self.bytes_max || self.batches.len() > self.batches_max {
            let Some((_, bytes)) = self.batches.pop_front() else { break };
            self.bytes -= bytes;
        }
    }

    pub(super) fn clear(&mut self) {
        self.batches.clear();
        self.bytes = 0;
    }

    /// Returns whether the ring has every change from `revision` on.
    pub(super) fn reaches(&self, revision: i64) -> bool {
        let first = self.batches.front().and_then(|(batch, _)| batch.events.first());
        first.is_some_and(|first| first.revision.main <= revision)
    }

    /// Returns the batches with changes from `revision` on, stopping once they total `bytes_max`.
    pub(super) fn from(&self, revision: i64, bytes_max: usize) -> Vec<Arc<EventBatch>> {
        let start = self.batches.partition_point(|(batch, _)| batch.revision < revision);
        let mut bytes = 0;
        let within = self.batches.range(start..).take_while(|(_, size)| {
            let more = bytes < bytes_max;
            bytes += size;
            more
        });
        within.map(|(batch, _)| Arc::clone(batch)).collect()
    }
}
