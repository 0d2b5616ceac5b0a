//! Identifies the parts of the log that are not in memory, so that a thread that must not wait for the disk can have
//! another thread load them.

use std::fmt;
use std::sync::Arc;

use super::{Location, table::Table};
use crate::vfs::File;

/// Byte ranges that must be loaded from disk before a read can succeed without blocking.
#[derive(Clone)]
pub struct Cold(Vec<(Arc<dyn File>, u64, u64)>);

impl Cold {
    pub(super) fn range(file: &Arc<dyn File>, offset: u64, len: u64) -> Cold {
        Cold(vec![(file.clone(), offset, len)])
    }

    /// Returns those of the records that are not in memory, if any.
    pub(super) fn records(table: &Table, locations: impl IntoIterator<Item = Location>) -> Option<Cold> {
        let cold = locations.into_iter().filter_map(|location| {
            let segment = table.get(location.segment).filter(|segment| !segment.is_cached(location))?;
            Some((segment.file.clone(), u64::from(location.offset), location.record_bytes()))
        });
        Some(Cold(cold.collect())).filter(|cold| !cold.0.is_empty())
    }

    /// Loads the ranges, concurrently where the file system can. Blocks on disk I/O.
    pub fn load(&self) {
        // Request the other ranges before waiting for the first.
        self.0.iter().skip(1).for_each(|(file, offset, len)| file.read_ahead(*offset, *len));
        self.0.iter().for_each(|(file, offset, len)| file.load(*offset, *len));
    }
}

impl fmt::Debug for Cold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cold({} bytes)", self.0.iter().map(|(.., len)| len).sum::<u64>())
    }
}
