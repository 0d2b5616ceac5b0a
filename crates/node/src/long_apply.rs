//! Defines the job that applies one entry with many deletions, and its result.

use cetera_mvcc::EventRec;
use cetera_raft::Entry;
use cetera_state::{Fatal, Outcome, State};

/// The node's state, and the next entry to apply to it.
pub struct LongApply {
    pub(crate) state: State,
    pub(crate) entry: Entry,
    /// Whether a client of this member waits for the response.
    pub(crate) is_awaited: bool,
}

/// The node's state after a [`LongApply`].
pub struct LongApplied {
    pub(crate) state: State,
    pub(crate) entry: Entry,
    pub(crate) outcome: Result<Outcome, Fatal>,
    pub(crate) events: Vec<EventRec>,
}

impl LongApply {
    pub(crate) fn run(self) -> LongApplied {
        let Self { mut state, entry, is_awaited } = self;
        let mut events = Vec::new();
        let outcome = state.apply(entry.index, entry.term, &entry.data, &entry.annotation, &mut events, |_| is_awaited);
        LongApplied { state, entry, outcome, events }
    }
}
