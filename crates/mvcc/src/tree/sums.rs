//! Defines the totals that the tree maintains for key ranges.

use std::iter::Sum;
use std::ops::{Add, Sub};

use cetera_proto::wire::varint_len;

use crate::past::KeyRevision;

/// Sums over the live keys of a range.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct Totals {
    pub keys: u64,
    /// Total payload size of their newest records.
    pub bytes: u64,
    /// Total size of the tags and lengths that precede those payloads in a response.
    pub framing: u64,
}

/// Sums over all revisions of the keys in a range, including current ones and tombstones.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct Records {
    pub revisions: u64,
    /// Total payload size of their records.
    pub bytes: u64,
}

#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub(super) struct Sums {
    pub(super) live: Totals,
    pub(super) all: Records,
}

impl Totals {
    /// Returns the totals of a key whose newest revision is `newest`.
    #[inline]
    pub(crate) fn of(newest: &KeyRevision) -> Totals {
        if newest.is_tombstone() {
            return Totals::default();
        }
        let bytes = newest.location.len.into();
        Totals { keys: 1, bytes, framing: 1 + varint_len(bytes) as u64 }
    }
}

impl Add for Totals {
    type Output = Totals;

    fn add(self, other: Totals) -> Totals {
        Totals { keys: self.keys + other.keys, bytes: self.bytes + other.bytes, framing: self.framing + other.framing }
    }
}

impl Add for Records {
    type Output = Records;

    fn add(self, other: Records) -> Records {
        Records { revisions: self.revisions + other.revisions, bytes: self.bytes + other.bytes }
    }
}

impl Add for Sums {
    type Output = Sums;

    fn add(self, other: Sums) -> Sums {
        Sums { live: self.live + other.live, all: self.all + other.all }
    }
}

impl Sub for Totals {
    type Output = Totals;

    /// # Panics
    /// If `other` exceeds this sum.
    fn sub(self, other: Totals) -> Totals {
        Totals {
            keys: less(self.keys, other.keys),
            bytes: less(self.bytes, other.bytes),
            framing: less(self.framing, other.framing),
        }
    }
}

impl Sub for Records {
    type Output = Records;

    /// # Panics
    /// As for [`Totals`].
    fn sub(self, other: Records) -> Records {
        Records { revisions: less(self.revisions, other.revisions), bytes: less(self.bytes, other.bytes) }
    }
}

impl Sub for Sums {
    type Output = Sums;

    /// # Panics
    /// As for [`Totals`].
    #[inline]
    fn sub(self, other: Sums) -> Sums {
        Sums { live: self.live - other.live, all: self.all - other.all }
    }
}

fn less(sum: u64, part: u64) -> u64 {
    sum.checked_sub(part).expect("a partial sum does not exceed the total")
}

impl Sum for Totals {
    fn sum<I: Iterator<Item = Totals>>(parts: I) -> Totals {
        parts.fold(Totals::default(), Add::add)
    }
}

impl Sum for Records {
    fn sum<I: Iterator<Item = Records>>(parts: I) -> Records {
        parts.fold(Records::default(), Add::add)
    }
}
