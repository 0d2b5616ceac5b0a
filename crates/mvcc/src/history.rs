//! Reads past changes as events, for watchers that are catching up. It scans the log in revision order.

use std::ops::ControlFlow;

use bytes::{Bytes, BytesMut};
use cetera_storage::{
    revision::Revision,
    revlog::{Location, LogError},
};

use crate::{
    encode::key_of_payload,
    error::MvccError,
    event::{EventRec, RECORD_COST},
    store::ARENA_BYTES,
    view::View,
};

/// A call reads at most this multiple of its result limit, so that a watcher of rarely changed keys does not block its
/// thread for a scan of the entire log.
const SCAN_FACTOR: usize = 16;

impl View {
    /// Returns the encoded KeyValue at `mod_revision - 1`, for an event's `prev_kv`. Returns `None` if the event
    /// created the key or that revision is compacted (W-9).
    pub fn previous(&self, event: &EventRec) -> Result<Option<Bytes>, LogError> {
        self.previous_location(event).map(|location| self.at(location)).transpose()
    }

    /// Returns the location of the record that [`View::previous`] reads, using only the index.
    pub fn previous_location(&self, event: &EventRec) -> Option<Location> {
        // The key may have existed at the previous revision and been deleted earlier in the same transaction.
        if event.creates {
            return None;
        }
        self.get(&event.key, event.revision.main - 1).ok().flatten().map(|previous| previous.location)
    }

    /// Returns the events from revision `from` onward whose keys satisfy `matches`, in order, and the revision at which
    /// to resume. That revision is the current one plus one if no events remain (W-11, W-12).
    ///
    /// Reads at least one revision and never splits one. Stops once the events total `max_bytes` or sixteen times as
    /// much has been read. Fails with `Compacted` if `from` is below the watermark; the watermark itself is allowed
    /// (W-6).
    pub fn history(
        &self,
        from: i64,
        max_bytes: usize,
        matches: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<(Vec<EventRec>, i64), MvccError> {
        self.history_of_small_revisions(from, max_bytes, usize::MAX, matches)
    }

    /// Like [`View::history`], but stops before a revision with more than `revision_bytes` of records, not counting its
    /// last one. If it resumes at `from` although that revision exists, continue with [`View::summarize`].
    pub fn history_of_small_revisions(
        &self,
        from: i64,
        max_bytes: usize,
        revision_bytes: usize,
        matches: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<(Vec<EventRec>, i64), MvccError> {
        if from < self.compacted {
            return Err(MvccError::Compacted);
        }
        let mut events = Vec::new();
        let mut next = from.max(self.current + 1);
        let mut arena = BytesMut::with_capacity(max_bytes.min(ARENA_BYTES));
        let mut result_bytes = 0;
        let mut read = 0usize;
        let mut at = None;
        // The number of events and of bytes read before revision `at`.
        let mut before = (0, 0);
        self.log.scan(Revision::new(from, 0), &mut |_, record| {
            let main = record.revision.main;
            let full = result_bytes >= max_bytes || read >= max_bytes.saturating_mul(SCAN_FACTOR);
            if main > self.current {
                return ControlFlow::Break(());
            }
            if at.is_some_and(|at| at != main) && full {
                next = main;
                return ControlFlow::Break(());
            }
            if at.replace(main) != Some(main) {
                before = (events.len(), read);
            } else if read - before.1 > revision_bytes {
                events.truncate(before.0);
                next = main;
                return ControlFlow::Break(());
            }
            read += RECORD_COST + record.payload.len();
            let key = key_of_payload(record.payload);
            if matches(key) {
                let event = EventRec::of_record(&record, key, &mut arena);
                result_bytes += event.event.len();
                events.push(event);
            }
            ControlFlow::Continue(())
        })?;
        Ok((events, next))
    }
}
