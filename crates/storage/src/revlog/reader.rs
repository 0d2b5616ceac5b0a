//! Reads records by location or in revision order. Reading by location takes no lock shared with the writer.

use std::{ops::ControlFlow, sync::Arc};

use super::{
    Cold, Location, LogError, Record,
    segment::{SEGMENT_HEADER, Segment},
    table::Table,
};
use crate::revision::Revision;

/// A point-in-time view of the flushed log. Cloning increments one reference count. The reader keeps its files open
/// even after they are unlinked.
#[derive(Clone)]
pub struct LogReader {
    pub(crate) table: Arc<Table>,
    /// The last revision visible to this reader.
    pub(crate) last: Revision,
    pub(crate) releases_pages: bool,
    pub(crate) may_block: bool,
}

impl LogReader {
    /// Returns a reader whose scans keep only one segment in resident memory, which slows down later reads.
    pub fn releasing_pages(self) -> Self {
        Self { releases_pages: true, ..self }
    }

    /// Returns a reader whose scans fail with [`LogError::Cold`] instead of waiting for the disk. Reads by location
    /// still wait; check them with [`LogReader::cold`] first.
    pub fn nonblocking(self) -> Self {
        Self { may_block: false, ..self }
    }

    /// Returns those of the records that cannot be read without waiting for the disk, if any.
    pub fn cold(&self, locations: impl IntoIterator<Item = Location>) -> Option<Cold> {
        Cold::records(&self.table, locations)
    }

    /// Returns whether the record at `location` can be read without waiting for the disk.
    #[inline]
    pub fn is_cached(&self, location: Location) -> bool {
        self.table.is_cached(location)
    }

    /// Verifies the record at `location` and passes it to `f`.
    #[inline]
    pub fn read<R>(&self, location: Location, f: impl FnOnce(Record<'_>) -> R) -> Result<R, LogError> {
        match self.table.get(location.segment) {
            Some(segment) => segment.read(location, f),
            None => Err(LogError::UnknownSegment { segment: location.segment }),
        }
    }

    /// Returns the space that compression currently saves on the live records.
    pub fn saved_bytes(&self) -> u64 {
        self.table.segments.iter().map(|segment| segment.saved()).sum()
    }

    /// Hints that the record at `location` will be read soon.
    #[inline]
    pub fn prefetch(&self, location: Location) {
        if let Some(segment) = self.table.get(location.segment) {
            segment.prefetch(location);
        }
    }

    /// Verifies each record from revision `from` onward and passes it to `f`, in order, until `f` breaks.
    pub fn scan(
        &self,
        from: Revision,
        f: &mut dyn FnMut(Location, Record<'_>) -> ControlFlow<()>,
    ) -> Result<(), LogError> {
        let segments = &self.table.segments;
        let start = segments.partition_point(|segment| segment.first <= from).saturating_sub(1);
        let mut more = true;
        for segment in &segments[start..] {
            let at = if segment.first >= from { SEGMENT_HEADER } else { segment.seek(from, self.may_block)? };
            segment.walk_with(at, segment.end(), Some(from), self.may_block, |location, record| {
                let flow = if record.revision > self.last { ControlFlow::Break(()) } else { f(location, record) };
                more = flow.is_continue();
                flow
            })?;
            if self.releases_pages {
                segment.release_pages();
            }
            if !more {
                break;
            }
        }
        Ok(())
    }

    /// Verifies the checksums of at least the newest `budget` stored bytes, without decoding them. Returns the number
    /// of bytes read.
    pub fn verify(&self, budget: u64) -> Result<u64, LogError> {
        self.table.segments.iter().try_for_each(|segment| segment.check_header())?;
        let mut checked = 0;
        for (age, segment) in self.table.segments.iter().rev().enumerate() {
            if checked >= budget {
                break;
            }
            checked += verify_tail(segment, budget - checked)?;
            if age > 0 {
                segment.release_pages();
            }
        }
        Ok(checked)
    }

    /// Verifies every record, and that every compressed one decodes to the payload that was appended.
    pub fn verify_decoded(&self) -> Result<(), LogError> {
        self.table.segments.iter().try_for_each(|segment| {
            segment.check_header()?;
            segment
                .walk(SEGMENT_HEADER, segment.end(), |_, _| ControlFlow::Continue(()))
                .map(|_| segment.release_pages())
        })
    }

    /// Runs one step of a full scrub, verifying about `max_bytes` of records from revision `from` onward. Returns the
    /// revision at which to continue, or `None` at the end. [`LogError::Corrupt`] reports the file and offset of
    /// corruption.
    pub fn scrub(&self, from: Revision, max_bytes: u64) -> Result<Option<Revision>, LogError> {
        let mut left = max_bytes;
        let mut next = None;
        self.scan(from, &mut |location, record| {
            if left == 0 {
                next = Some(record.revision);
                return ControlFlow::Break(());
            }
            left = left.saturating_sub(location.record_bytes());
            ControlFlow::Continue(())
        })?;
        Ok(next)
    }
}

fn verify_tail(segment: &Segment, budget: u64) -> Result<u64, LogError> {
    let end = segment.end();
    let from = if end - SEGMENT_HEADER <= budget { SEGMENT_HEADER } else { segment.seek_offset(end - budget)? };
    segment.check(from, end)?;
    Ok(end - from)
}
