//! Decides which writes enter the log, from the members' reported room and the entries in flight.

use std::collections::VecDeque;

use cetera_bugs::{Bug, is_injected};
use cetera_proto::ceterapb::Room;
use cetera_state::Footprint;

use super::account::UNLIMITED;
use super::budget::Budget;

/// Beyond this many marks, every second one is dropped, which overestimates the bytes in flight.
const MARKS_MAX: usize = 4_096;

/// The footprints of recent appends, as running totals of all bytes and of tombstones through each last index.
#[derive(Debug, Default)]
pub(crate) struct InFlight {
    base: (u64, u64),
    marks: VecDeque<(u64, (u64, u64))>,
}

impl InFlight {
    pub(crate) fn appended(&mut self, last_index: u64, footprint: Footprint) {
        if footprint.bytes() == 0 {
            return;
        }
        self.truncate(last_index.saturating_sub(1));
        if self.marks.len() > MARKS_MAX {
            self.marks = self.marks.iter().copied().step_by(2).collect();
        }
        let (bytes, tombstones) = self.through(u64::MAX);
        self.marks.push_back((last_index, (bytes + footprint.bytes(), tombstones + footprint.tombstones)));
    }

    /// Forgets the appends that end after `last_index`, because another leader has replaced them.
    pub(crate) fn truncate(&mut self, last_index: u64) {
        while self.marks.pop_back_if(|(index, _)| *index > last_index).is_some() {}
    }

    /// Forgets the appends that every report includes.
    pub(crate) fn release(&mut self, through: u64) {
        while let Some((_, totals)) = self.marks.pop_front_if(|(index, _)| *index <= through) {
            self.base = totals;
        }
    }

    fn through(&self, index: u64) -> (u64, u64) {
        let count = self.marks.partition_point(|(last, _)| *last <= index);
        count.checked_sub(1).map_or(self.base, |at| self.marks[at].1)
    }

    /// Returns what is left of a member's room once it has applied the whole log.
    pub(crate) fn left_of(&self, room: &Room) -> Admission {
        if room.is_behind {
            return Admission::default();
        }
        let (all, seen) = (self.through(u64::MAX), self.through(room.index));
        let mut left = Admission { put: room.put_bytes, delete: room.delete_bytes, entry: room.entry_bytes };
        left.spend(all.0 - seen.0, all.1 - seen.1);
        left
    }
}

/// The room that new entries may use. The fields are those of [`Room`].
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub(crate) struct Admission {
    pub(crate) put: u64,
    pub(crate) delete: u64,
    pub(crate) entry: u64,
}

impl Admission {
    /// The room of a member that has not reported its disk space. etcd never reports it.
    pub(crate) const UNKNOWN: Self = Self { put: UNLIMITED, delete: UNLIMITED, entry: UNLIMITED };

    /// Returns the room that a `quorum` of the `running` voters has, or that all have if they are fewer. The leader is
    /// one of them, and must be able to store the entries even if the others are a quorum.
    pub(crate) fn of_quorum(leader: Self, running: &mut [Self], quorum: usize) -> Self {
        let mut shared = |part: fn(&Self) -> u64| {
            let at = running.len().saturating_sub(quorum);
            part(running.select_nth_unstable_by_key(at, part).1)
        };
        Self {
            put: shared(|it| it.put).min(leader.entry),
            delete: shared(|it| it.delete).min(leader.entry.max(leader.delete)),
            entry: shared(|it| it.entry).min(leader.entry),
        }
    }

    /// Takes the room for a write if it fits. The store has `store_bytes` of records.
    ///
    /// The last put may overdraw the room, so that a cluster that refuses a put also says that it is full. A delete may
    /// use reclamation's room in proportion to the share of the store that it frees, which need not be copied.
    pub(crate) fn admit(&mut self, write: Footprint, budget: &Budget, store_bytes: u64) -> bool {
        let fits = if write.growth > 0 {
            self.put > 0 && write.bytes() <= self.entry.min(self.put + budget.wal_segment)
        } else {
            write.tombstones <= self.delete || is_injected(Bug::TombstonesNotCounted) || {
                let percent = (75 * write.deleted.saturating_sub(write.tombstones) / store_bytes.max(1)).min(75);
                write.tombstones - self.delete <= self.entry.saturating_sub(self.delete) / 100 * percent
            }
        };
        if fits {
            self.spend(write.bytes(), write.tombstones);
        }
        fits
    }

    /// Returns a size of tombstones that is safe to overestimate.
    pub(crate) fn negligible(&self) -> u64 {
        self.put.min(self.delete) / 256
    }

    /// Returns whether a follower can store entries that its leader has admitted.
    pub(crate) fn holds(&self, entries: Footprint) -> bool {
        entries.bytes() + entries.growth <= self.entry || entries.growth == 0 && entries.tombstones <= self.delete
    }

    fn spend(&mut self, bytes: u64, tombstones: u64) {
        self.put = self.put.saturating_sub(bytes);
        // Until the next checkpoint, a put is also in the write-ahead log.
        self.entry = self.entry.saturating_sub(2 * bytes - tombstones);
        self.delete = self.delete.saturating_sub(tombstones);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn footprint(growth: u64, tombstones: u64, deleted: u64) -> Footprint {
        let mut footprint = Footprint::default();
        (footprint.growth, footprint.tombstones, footprint.deleted) = (growth, tombstones, deleted);
        footprint
    }

    fn room(put: u64) -> Admission {
        Admission { put, delete: put + 100, entry: put + 900 }
    }

    #[test]
    fn puts_need_room_on_a_quorum_and_on_the_leaders_disk() {
        let put = |voters: &[u64]| {
            let mut running: Vec<_> = voters.iter().copied().map(room).collect();
            Admission::of_quorum(running[0], &mut running, 2).put
        };
        assert_eq!([put(&[50, 0, 70]), put(&[50, 0, 0]), put(&[50, 0]), put(&[50])], [50, 0, 0, 50]);
        assert_eq!(put(&[0, 5_000, 5_000]), 900);
    }

    #[test]
    fn a_report_is_reduced_by_the_entries_after_it() {
        let mut in_flight = InFlight::default();
        (1..=10_000).for_each(|index| in_flight.appended(index, footprint(1, 0, 0)));
        let left = |it: &InFlight, index| it.left_of(&Room { index, put_bytes: 10_000, ..Room::default() }).put;
        assert_eq!([0, 9_990, 10_000].map(|index| left(&in_flight, index)), [0, 9_990, 10_000]);
        assert!(left(&in_flight, 100) <= 100 && in_flight.marks.len() <= MARKS_MAX + 1);
        in_flight.truncate(9_995);
        in_flight.release(9_990);
        assert_eq!(left(&in_flight, 9_990), 9_995);
    }

    #[test]
    fn a_full_store_takes_more_tombstones_the_more_they_free() {
        let admits = |write| room(0).admit(write, &Budget::new(640, 160), 10_000);
        assert!(admits(footprint(0, 0, 0)) && !admits(footprint(1, 0, 0)));
        assert!(admits(footprint(0, 100, 100)) && !admits(footprint(0, 200, 200)));
        assert!(admits(footprint(0, 700, 11_000)) && !admits(footprint(0, 701, 11_000)));
    }
}
