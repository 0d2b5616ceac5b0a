//! Requests the records of a key-order scan before the scan reads them.
//!
//! A record that is not in the page cache otherwise costs one page fault and one disk request per page, in sequence.

use super::{Location, LogReader};

/// Asking the kernel costs more than reading a small cached record, so a scan checks only one record in this many. After
/// a miss, it checks every record until this many in a row were cached.
const SAMPLE_RECORDS: u32 = 64;
/// The size of a request for records that follow each other in their segment.
const RUN_BYTES: u64 = 128 << 10;

/// The state of one scan's requests.
#[derive(Default)]
pub struct Prefetcher {
    /// The records that remain to be skipped, and those that remain to be checked after a miss.
    skipped: u32,
    checked: u32,
    /// The segment and the bounds of the last request.
    requested: (u32, u64, u64),
    previous: Location,
}

impl Prefetcher {
    /// Hints that the record at `location` will be read soon. Does not wait for it.
    #[inline]
    pub fn prefetch(&mut self, log: &LogReader, location: Location) {
        if self.skipped > 0 {
            self.skipped -= 1;
        } else if self.request(log, location) {
            self.checked = SAMPLE_RECORDS;
            return;
        } else if self.checked > 0 {
            self.checked -= 1;
        } else {
            self.skipped = SAMPLE_RECORDS - 1;
        }
        log.prefetch(location);
    }

    /// Returns whether the record has to come from the disk, and requests it if so.
    fn request(&mut self, log: &LogReader, location: Location) -> bool {
        let previous = std::mem::replace(&mut self.previous, location);
        let (offset, (id, start, end)) = (u64::from(location.offset), self.requested);
        let Some(segment) = log.table.get(location.segment) else { return false };
        let frame = segment.cold_frame(location).inspect(|(offset, len)| segment.file.read_ahead(*offset, *len));
        if id == location.segment && start <= offset && location.end() <= end {
            return true;
        }
        if segment.is_record_cached(location) {
            return frame.is_some();
        }
        let follows = (previous.segment, previous.end()) == (location.segment, offset);
        let bytes = location.stored_bytes().max(if follows { RUN_BYTES } else { 0 });
        segment.file.read_ahead(offset, bytes);
        self.requested = (location.segment, offset, offset + bytes);
        true
    }
}
