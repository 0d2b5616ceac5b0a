//! Reports whether the pages of a mapped file are in the page cache.
//!
//! `mincore` costs more than reading a small record, so a positive answer is reused for [`VALID_MS`]. A page that is
//! evicted within that time is faulted in by its reader.

use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use memmap2::MmapRaw;

use super::page_bytes;

/// The pages that one system call examines.
const GROUP_PAGES: usize = 32;
/// The groups whose answers are remembered. With 4 KiB pages, they cover a segment of the revision log.
const GROUPS: usize = 512;
const VALID_MS: u32 = 250;
/// The largest page size divided by the smallest. An emulator may answer for its host's smaller pages.
const PAGE_RATIO_MAX: usize = 16;

/// For each group of pages, the time of the last answer in the high half, and a bit per cached page in the low half.
#[derive(Default)]
pub(super) struct Residency(OnceLock<Box<[AtomicU64]>>);

impl Residency {
    /// Returns whether the bytes `range` of `map` are in memory.
    pub(super) fn contains(&self, map: &MmapRaw, range: Range<usize>) -> bool {
        let now_ms = now_ms();
        groups(range).all(|(group, wanted)| {
            let known = self.word(group).map_or(0, |word| word.load(Ordering::Relaxed));
            let is_recent = now_ms.wrapping_sub((known >> 32) as u32) < VALID_MS;
            (is_recent && known as u32 & wanted == wanted) || {
                let cached = query(map, group);
                self.remember(group, cached, now_ms);
                cached & wanted == wanted
            }
        })
    }

    fn remember(&self, group: usize, pages: u32, now_ms: u32) {
        if let Some(word) = self.word(group) {
            word.store(u64::from(now_ms) << 32 | u64::from(pages), Ordering::Relaxed);
        }
    }

    fn word(&self, group: usize) -> Option<&AtomicU64> {
        self.0.get_or_init(|| (0..GROUPS).map(|_| AtomicU64::new(0)).collect()).get(group)
    }
}

/// Returns each group that the bytes `range` touch, with a bit for each touched page.
fn groups(range: Range<usize>) -> impl Iterator<Item = (usize, u32)> {
    let shift = page_bytes().trailing_zeros();
    let (first, last) = (range.start >> shift, range.end.saturating_sub(1).max(range.start) >> shift);
    (first / GROUP_PAGES..=last / GROUP_PAGES).map(move |group| {
        let base = group * GROUP_PAGES;
        let (low, high) = (first.saturating_sub(base), (last - base).min(GROUP_PAGES - 1));
        (group, (u32::MAX << low) & (u32::MAX >> (GROUP_PAGES - 1 - high)))
    })
}

/// Returns a bit for each cached page of a group. If the kernel does not answer, all pages count as cached.
fn query(map: &MmapRaw, group: usize) -> u32 {
    let group_bytes = GROUP_PAGES * page_bytes();
    let start = group * group_bytes;
    let Some(rest @ 1..) = map.len().checked_sub(start) else { return u32::MAX };
    let mut pages = [0u8; GROUP_PAGES * PAGE_RATIO_MAX];
    // SAFETY: the range is mapped and spans at most `GROUP_PAGES` pages, and the call writes one byte per page.
    if unsafe { libc::mincore(map.as_mut_ptr().add(start).cast(), rest.min(group_bytes), pages.as_mut_ptr()) } != 0 {
        return u32::MAX;
    }
    pages[..GROUP_PAGES].iter().rev().fold(0, |bits, page| bits << 1 | u32::from(page & 1))
}

/// Reads a clock that is cheap enough to read for every record.
fn now_ms() -> u32 {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::MonotonicCoarse);
    (now.tv_sec as u32).wrapping_mul(1_000).wrapping_add(now.tv_nsec as u32 / 1_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_maps_to_the_pages_that_it_touches() {
        let page = page_bytes();
        assert!(groups(0..1).eq([(0, 1)]));
        assert!(groups(page - 1..2 * page).eq([(0, 0b11)]));
        assert!(groups(31 * page..65 * page + 1).eq([(0, 1 << 31), (1, u32::MAX), (2, 0b11)]));
    }
}
