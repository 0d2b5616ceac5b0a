//! Checks that overlapping chunks contain the same entries, in memory proportional to the number of chunks.
//!
//! The replay keeps a running sum of its entries' fingerprints, and notes it wherever a chunk starts or ends. The
//! difference of two notes is then the sum that another copy of the entries between them must have.

use std::collections::BTreeMap;

use cetera_raft::Entry;

use crate::layout::ChunkName;
use crate::records::{self, Mark};

pub(super) struct Overlaps {
    /// The indexes that still need a note, in descending order.
    boundaries: Vec<u64>,
    notes: BTreeMap<u64, (u64, Mark)>,
    sum: u64,
    position: Mark,
}

impl Overlaps {
    pub(super) fn new(start: Mark, chunks: &[(ChunkName, u64)]) -> Self {
        let boundaries = chunks.iter().flat_map(|(name, _)| [name.first - 1, name.last]);
        let mut boundaries: Vec<_> = boundaries.filter(|index| *index > start.index).collect();
        boundaries.sort_unstable_by(|one, other| other.cmp(one));
        boundaries.dedup();
        Self { boundaries, notes: BTreeMap::from([(start.index, (0, start))]), sum: 0, position: start }
    }

    /// Adds the next entry, which led to `position`.
    pub(super) fn applied(&mut self, entry: &Entry, position: Mark) {
        self.sum = self.sum.wrapping_add(fingerprint(entry));
        self.position = position;
        if self.boundaries.pop_if(|index| *index == entry.index).is_some() {
            self.notes.insert(entry.index, (self.sum, position));
        }
    }

    /// Compares `sum` with that of the applied entries after `after` and through `through`. Each is the start of the
    /// replay, a chunk boundary or the last applied entry. If they differ, returns the last undisputed point.
    pub(super) fn compare(&self, after: u64, through: u64, sum: u64) -> Result<(), Mark> {
        let note = |index| if index == self.position.index { (self.sum, self.position) } else { self.notes[&index] };
        let ((before, undisputed), (total, _)) = (note(after), note(through));
        if total.wrapping_sub(before) == sum { Ok(()) } else { Err(undisputed) }
    }
}

/// Covers the decoded fields, because members may encode the same entry differently.
pub(super) fn fingerprint(entry: &Entry) -> u64 {
    records::fingerprint([entry.index, entry.term, entry.kind as u64, u64::from(crc32c::crc32c(&entry.data))])
}
