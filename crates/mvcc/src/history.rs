//! Reads past changes as events, for watchers that are catching up. It scans the log in revision order, and uses the
//! index only to find the record that each change replaced.

use std::ops::ControlFlow;

use bytes::BytesMut;
use cetera_storage::{revision::Revision, revlog::Record};

use crate::{
    encode::{KeyValueRef, key_of_payload},
    error::MvccError,
    event::{EventRec, encode_delete, encode_put_payload, key_range},
    store::ARENA_BYTES,
    view::View,
};

/// A call reads at most this multiple of its result limit, so that a watcher of rarely changed keys does not block its
/// thread for a scan of the entire log.
const SCAN_FACTOR: usize = 16;

impl View {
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
        if from < self.compacted {
            return Err(MvccError::Compacted);
        }
        let mut events = Vec::new();
        let mut next = from.max(self.current + 1);
        let mut arena = BytesMut::with_capacity(max_bytes.min(ARENA_BYTES));
        let mut result_bytes = 0;
        let mut read = 0usize;
        let mut at = None;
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
            at = Some(main);
            read += record.payload.len();
            let key = key_of_payload(record.payload);
            if matches(key) {
                let event = self.event(&record, key, &mut arena);
                result_bytes += event.event.len();
                events.push(event);
            }
            ControlFlow::Continue(())
        })?;
        Ok((events, next))
    }

    fn event(&self, record: &Record<'_>, key: &[u8], arena: &mut BytesMut) -> EventRec {
        let Record { revision, tombstone, payload } = *record;
        let start =
            if tombstone { encode_delete(arena, key, revision.main) } else { encode_put_payload(arena, payload) };
        let event = arena.split().freeze();
        let before = revision.main - 1;
        let visible = before >= self.compacted;
        let creates = !tombstone && KeyValueRef::of_payload(payload).version == 1;
        let previous = self.index.get(key).filter(|_| visible && !creates).and_then(|entry| entry.at(before));
        EventRec {
            revision,
            tombstone,
            creates,
            key: event.slice(key_range(start, key.len())),
            event,
            previous: previous.map(|previous| previous.location),
        }
    }
}
