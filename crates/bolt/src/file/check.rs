//! Checks the pages that are in use against the free list.

use super::format::{FREE_LIST, NO_FREE_LIST, PAGE_HEADER, u16_at, u64_at};
use super::paged::{PagedFile, Seen};
use super::{Flaw, ReadAt, ReadError};

/// Number of bytes of the free list to read at a time.
const STEP_BYTES: u64 = 64 << 10;

impl<S: ReadAt> PagedFile<S> {
    /// Checks that the free list contains exactly the unreachable pages. Without a list, bbolt treats those pages as
    /// free.
    pub(super) fn check_free(&self, mut seen: Seen) -> Result<(), ReadError> {
        let (list, pages) = (self.meta.free_list, self.meta.pages);
        if list == NO_FREE_LIST {
            return Ok(());
        }
        let bad = ReadError::at(list);
        self.check_id(list)?;
        let header = self.bytes_at(list * self.page_bytes() as u64, PAGE_HEADER as u64 + 8)?;
        let place = self.place(list, &header, &mut seen)?;
        if u16_at(&header, 8) != FREE_LIST {
            return Err(bad(Flaw::Kind(u16_at(&header, 8))));
        }
        // If the count does not fit in the header, it is stored as the first element of the list.
        let (mut at, count) = match u16_at(&header, 10) {
            0xffff => (PAGE_HEADER as u64 + 8, u64_at(&header, PAGE_HEADER)),
            count => (PAGE_HEADER as u64, u64::from(count)),
        };
        let end = count.checked_mul(8).and_then(|bytes| bytes.checked_add(at)).filter(|end| *end <= place.bytes);
        let end = end.ok_or_else(|| bad(Flaw::Beyond(count, pages)))?;
        while at < end {
            let buffer = self.bytes_at(place.offset + at, (end - at).min(STEP_BYTES))?;
            at += buffer.len() as u64;
            for page in buffer.as_chunks::<8>().0.iter().map(|bytes| u64_at(bytes, 0)) {
                if !(2..pages).contains(&page) {
                    return Err(bad(Flaw::Beyond(page, pages)));
                }
                if !seen.add(page) {
                    return Err(bad(Flaw::Freed(page)));
                }
            }
        }
        match (2..pages).find(|page| seen.add(*page)) {
            Some(page) => Err(bad(Flaw::Lost(page))),
            None => Ok(()),
        }
    }
}
