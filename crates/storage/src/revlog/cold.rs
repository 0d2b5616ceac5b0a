//! Identifies the parts of the log that are not in memory, so that a thread that must not wait for the disk can have
//! another thread load them.

use std::cmp::Reverse;
use std::fmt;
use std::sync::Arc;

use super::{Location, table::Table};
use crate::vfs::File;

/// A range of this size probably belongs to a sequential read.
const RUN_BYTES_MIN: u64 = 2 << 10;
/// More ranges than this belong to random reads.
const RUNS_MAX: usize = 2;
/// A sequential read is followed by a request for a multiple of its size, in pieces that the kernel does not truncate.
const AHEAD_FACTOR: u64 = 128;
const AHEAD_BYTES_MAX: u64 = 8 << 20;
const AHEAD_PIECE_BYTES: u64 = 128 << 10;

/// Byte ranges that must be loaded from disk before a read can succeed without blocking.
#[derive(Clone)]
pub struct Cold {
    ranges: Vec<(Arc<dyn File>, u64, u64)>,
    /// Whether the ranges hold large records, which the disk reads efficiently without their neighbors.
    is_exact: bool,
}

impl Cold {
    pub(super) fn range(file: &Arc<dyn File>, offset: u64, len: u64) -> Cold {
        Cold { ranges: vec![(file.clone(), offset, len)], is_exact: false }
    }

    /// `ranges` holds the offset and length of each frame.
    pub(super) fn frames(file: &Arc<dyn File>, mut ranges: Vec<(u64, u64)>) -> Cold {
        ranges.sort_unstable_by_key(|(offset, len)| (*offset, Reverse(*len)));
        ranges.dedup_by_key(|(offset, _)| *offset);
        Cold { ranges: ranges.into_iter().map(|(offset, len)| (file.clone(), offset, len)).collect(), is_exact: true }
    }

    /// Returns those of the records that are not in memory, if any.
    pub(super) fn records(table: &Table, locations: impl IntoIterator<Item = Location>) -> Option<Cold> {
        let mut ranges: Vec<(Arc<dyn File>, u64, u64)> = Vec::new();
        let mut is_exact = false;
        for location in locations {
            let Some(segment) = table.get(location.segment) else { continue };
            let record =
                (!segment.is_record_cached(location)).then(|| (location.offset.into(), location.stored_bytes()));
            for (offset, bytes) in segment.cold_frame(location).into_iter().chain(record) {
                is_exact |= bytes >= RUN_BYTES_MIN;
                match ranges.last_mut() {
                    Some((file, start, len))
                        if Arc::ptr_eq(file, &segment.file) && (*start..=*start + *len).contains(&offset) =>
                    {
                        *len = (offset + bytes - *start).max(*len);
                    }
                    _ => ranges.push((segment.file.clone(), offset, bytes)),
                }
            }
        }
        (!ranges.is_empty()).then_some(Cold { ranges, is_exact })
    }

    /// Starts to load the bytes after the ranges if they look sequential, so that the disk works while they are used.
    pub fn read_ahead(&self) {
        if self.is_exact || self.ranges.len() > RUNS_MAX {
            return;
        }
        for (file, offset, len) in self.ranges.iter().filter(|(.., len)| *len >= RUN_BYTES_MIN) {
            let ahead = (len * AHEAD_FACTOR).min(AHEAD_BYTES_MAX);
            for at in (0..ahead).step_by(AHEAD_PIECE_BYTES as usize) {
                file.read_ahead(offset + len + at, AHEAD_PIECE_BYTES);
            }
        }
    }

    /// Returns whether the range that [`Cold::load`] reads last is in memory.
    pub fn is_loaded(&self) -> bool {
        self.ranges.last().is_none_or(|(file, offset, len)| file.is_cached(*offset, *len))
    }

    /// Loads the ranges, concurrently where the file system can. Blocks on disk I/O.
    pub fn load(&self) {
        // Request the other ranges before waiting for the first.
        self.ranges.iter().skip(1).for_each(|(file, offset, len)| file.read_ahead(*offset, *len));
        self.ranges.iter().for_each(|(file, offset, len)| file.load(*offset, *len));
    }
}

impl fmt::Debug for Cold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cold({} bytes)", self.ranges.iter().map(|(.., len)| len).sum::<u64>())
    }
}
