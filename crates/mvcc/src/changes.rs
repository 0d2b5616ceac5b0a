//! Records the changes of a write transaction for watchers: one event each, or only a summary if there are many.

use bytes::BytesMut;
use cetera_storage::{revision::Revision, revlog::RevLog};

use crate::{
    event::large::{LargeRevision, Summary},
    event::{EventRec, key_range},
};

/// Maximum number of events for one revision. An event costs about 150 bytes and as much time as the change itself.
const EVENTS_MAX: usize = 4_096;
/// Maximum size of the events of one revision. Puts that keep their values can write far more than their request's size.
const EVENT_BYTES_MAX: usize = 16 << 20;

/// The changes of the open transaction.
pub(crate) struct Changes {
    pub(crate) events_max: usize,
    events: Vec<EventRec>,
    bytes: usize,
    /// Replaces `events` once they exceed a limit.
    summary: Option<Summary>,
}

impl Default for Changes {
    fn default() -> Self {
        Changes { events_max: EVENTS_MAX, events: Vec::new(), bytes: 0, summary: None }
    }
}

impl Changes {
    pub(crate) fn is_empty(&self) -> bool {
        self.events.is_empty() && self.summary.is_none()
    }

    /// Reserves capacity for `changes` more changes.
    pub(crate) fn reserve(&mut self, changes: usize) {
        if changes <= self.events_max {
            self.events.reserve(changes);
        }
    }

    /// Records a change and empties `arena`, which holds its encoded event with the KeyValue at offset `payload`.
    pub(crate) fn push(&mut self, arena: &mut BytesMut, payload: usize, key: &[u8], revision: Revision, kind: Kind) {
        let tombstone = kind == Kind::Delete;
        if self.summary.is_none() && (self.events.len() >= self.events_max || self.bytes > EVENT_BYTES_MAX) {
            let summary = self.summary.insert(Summary::new(revision.main));
            for event in std::mem::take(&mut self.events) {
                summary.add(event.revision.sub, &event.key, event.tombstone, event.event.len());
            }
        }
        if let Some(summary) = &mut self.summary {
            summary.add(revision.sub, key, tombstone, arena.len());
            return arena.clear();
        }
        self.bytes += arena.len();
        let event = arena.split().freeze();
        let key = event.slice(key_range(payload, key.len()));
        self.events.push(EventRec { revision, tombstone, creates: kind == Kind::Create, key, event, large: None });
    }

    /// Moves the transaction's events to the end of `events`.
    pub(crate) fn commit(&mut self, log: &mut RevLog, events: &mut Vec<EventRec>) {
        self.bytes = 0;
        if let Some(summary) = self.summary.take() {
            // The next view retries a failed flush and reports the error.
            let reader = log.flush().ok().map(|()| log.reader());
            events.push(LargeRevision::new(summary, reader).into());
        } else if events.is_empty() {
            std::mem::swap(events, &mut self.events);
        } else {
            events.append(&mut self.events);
        }
    }
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Kind {
    Create,
    Update,
    Delete,
}
