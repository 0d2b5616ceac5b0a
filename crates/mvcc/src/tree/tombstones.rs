//! Records the tombstones that one transaction adds to a leaf, without copying the leaf's other revisions.
//!
//! A range delete or a lease revocation deletes keys in order, so its tombstones have consecutive sub revisions and
//! adjacent records. Such a run takes two bytes per key. This matters because the published view keeps the undeleted
//! leaves alive until the transaction ends.

use cetera_storage::revision::Revision;
use cetera_storage::revlog::Location;

use super::LEAF_MAX;
use crate::past::KeyRevision;

const _: () = assert!(LEAF_MAX <= u64::BITS as usize);

/// A run of tombstones, each of which is the newest revision of its key.
#[derive(Clone, Debug)]
pub(super) struct Tombstones {
    /// One bit for each deleted key of the leaf.
    keys: u64,
    /// The revision, segment and offset of the first tombstone.
    first: Revision,
    segment: u32,
    offset: u32,
    /// The end of each tombstone's record, relative to `offset`.
    ends: [u16; LEAF_MAX],
}

impl Tombstones {
    /// Starts a run with the tombstone of key `at`. Returns `None` if its record is too long.
    pub(super) fn start(at: usize, tombstone: &KeyRevision) -> Option<Self> {
        let Location { segment, offset, .. } = tombstone.location;
        let mut run = Tombstones { keys: 0, first: tombstone.modified, segment, offset, ends: [0; LEAF_MAX] };
        run.push(at, tombstone).then_some(run)
    }

    /// Adds the tombstone of key `at` if it continues the run, and returns whether it does.
    #[inline]
    pub(super) fn push(&mut self, at: usize, tombstone: &KeyRevision) -> bool {
        let KeyRevision { modified, location, .. } = *tombstone;
        let rank = self.keys.count_ones() as usize;
        let start = u64::from(self.start_of(rank));
        let Ok(end) = u16::try_from(start + location.record_bytes()) else { return false };
        let continues = self.keys >> at == 0
            && modified == self.revision_of(rank)
            && location.segment == self.segment
            && u64::from(location.offset) == u64::from(self.offset) + start;
        if continues {
            self.keys |= 1 << at;
            self.ends[rank] = end;
        }
        continues
    }

    /// Returns the tombstone of key `at`, if it is part of the run.
    #[inline]
    pub(super) fn get(&self, at: usize) -> Option<KeyRevision> {
        if self.keys >> at & 1 == 0 {
            return None;
        }
        let rank = (self.keys & ((1 << at) - 1)).count_ones() as usize;
        let start = self.start_of(rank);
        let header = Location::default().record_bytes() as u32;
        let len = u32::from(self.ends[rank] - start) - header;
        let location = Location::raw(self.segment, self.offset + u32::from(start), len);
        Some(KeyRevision::tombstone(self.revision_of(rank), location))
    }

    fn start_of(&self, rank: usize) -> u16 {
        if rank == 0 { 0 } else { self.ends[rank - 1] }
    }

    fn revision_of(&self, rank: usize) -> Revision {
        Revision::new(self.first.main, self.first.sub + rank as i64)
    }
}
