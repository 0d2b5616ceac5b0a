//! Decides how much of the checkpointed write-ahead log to retain for other members and for the backup archive.
//!
//! Entries are retained only while they fit within a size limit, which grows with the store and the write rate, and
//! shrinks with the free disk space. A member that falls further behind gets a snapshot, and the archive gets a gap and
//! a new base. The limit counts entries uncompressed, because that is what a member has to apply.

use std::collections::VecDeque;

use cetera_storage::wal::WalReader;

use crate::limits;
use crate::published::MemberProgress;
use crate::space::Budget;

/// The number of samples of the log's end that span the recent period.
const MARKS: u64 = 18;

/// The log that is worth retaining for a member even if the store, and thus a snapshot, is small.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Minimums {
    /// For an inactive member.
    pub silent_bytes: u64,
    /// For a member that is catching up or receiving a snapshot.
    pub following_bytes: u64,
    /// For either, the entries of this period.
    pub recent_ms: u64,
}

impl Default for Minimums {
    fn default() -> Self {
        Self {
            silent_bytes: limits::SILENT_LOG_BYTES_MAX,
            following_bytes: limits::FOLLOWING_LOG_BYTES_MIN,
            recent_ms: limits::RECENT_LOG_MS,
        }
    }
}

/// The entries that the backup archive still needs.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Unarchived {
    /// The archive needs the entries after this index. 0 if its position is not known.
    pub after: u64,
    /// The most log to retain for it. The limit for members that are catching up also applies.
    pub max_bytes: u64,
}

pub(crate) struct Retention {
    wal: WalReader,
    /// Maximum bytes retained for inactive members.
    silent_bytes: u64,
    /// Maximum bytes retained for members that are catching up and for snapshot receivers.
    following_bytes: u64,
    minimums: Minimums,
    /// The size that the log could have without reaching the disk's reserve, as last measured.
    space_bytes: u64,
    /// The size of the store at that time.
    store_bytes: u64,
    /// Times and the last index at each, back to [`Minimums::recent_ms`] ago.
    marks: VecDeque<(u64, u64)>,
    unarchived: Option<Unarchived>,
    /// Whether any checkpointed entries are currently retained.
    holds: bool,
    /// Their size at the last release.
    held_bytes: u64,
}

/// A release of the log that must not wait for the next checkpoint.
pub(crate) enum Release {
    /// No member needs the retained entries.
    Unneeded,
    /// The log should shrink to this many bytes.
    Shrink(u64),
}

impl Retention {
    pub(crate) fn new(
        wal: WalReader,
        silent_bytes: u64,
        following_bytes: u64,
        minimums: Minimums,
        unarchived: Option<Unarchived>,
    ) -> Self {
        Self {
            wal,
            silent_bytes,
            following_bytes,
            minimums,
            space_bytes: u64::MAX,
            store_bytes: 0,
            marks: VecDeque::new(),
            unarchived,
            holds: false,
            held_bytes: 0,
        }
    }

    pub(crate) fn wal(&self) -> &WalReader {
        &self.wal
    }

    /// Returns the archive's last index, or `None` if this member has no archive.
    pub(crate) fn archived_index(&self) -> Option<u64> {
        self.unarchived.map(|unarchived| unarchived.after)
    }

    pub(crate) fn holds(&self) -> bool {
        self.holds
    }

    pub(crate) fn held_bytes(&self) -> u64 {
        self.held_bytes
    }

    /// Records the archive's position, and returns the most log to retain for it.
    pub(crate) fn archived(&mut self, unarchived: Unarchived, is_disk_full: bool) -> u64 {
        let max_bytes = if is_disk_full { 0 } else { unarchived.max_bytes.min(self.optional_bytes()) };
        self.unarchived = Some(Unarchived { max_bytes, ..unarchived });
        max_bytes
    }

    /// Records a release through `floor`, when the checkpoint allows one through `covered`. Returns whether
    /// [`Retention::held_bytes`] changed.
    pub(crate) fn released(&mut self, floor: u64, covered: u64) -> bool {
        self.holds = floor < covered;
        let bytes_after = |index| self.wal.stored_bytes_from(index + 1);
        let held_bytes = if self.holds { bytes_after(floor).saturating_sub(bytes_after(covered)) } else { 0 };
        std::mem::replace(&mut self.held_bytes, held_bytes) != held_bytes
    }

    pub(crate) fn state_replaced(&mut self) {
        (self.holds, self.held_bytes) = (false, 0);
    }

    /// Returns the release that is due. `floor` computes [`Retention::floor`] for the same `lowest` and `covered`.
    pub(crate) fn due_release(
        &self,
        (lowest, covered): (u64, u64),
        leads: bool,
        segment_bytes: u64,
        floor: impl Fn() -> u64,
    ) -> Option<Release> {
        if self.holds && leads && floor() == covered {
            Some(Release::Unneeded)
        } else if self.lacks_space() && (!self.holds || floor() > lowest) {
            Some(Release::Shrink(self.following_bytes().max(2 * segment_bytes)))
        } else {
            (!leads && self.is_oversized()).then(|| Release::Shrink(self.ordinary_bytes()))
        }
    }

    /// Records the free space above the reserve, which is negative if the reserve is in use, and the store's size.
    pub(crate) fn set_sizes(&mut self, spare_bytes: i64, store_bytes: u64) {
        self.store_bytes = store_bytes;
        self.space_bytes = self.wal.stored_bytes_from(1).saturating_add_signed(spare_bytes);
    }

    /// Records that the log ends at `last_index` now.
    pub(crate) fn mark(&mut self, now_ms: u64, last_index: u64) {
        if self.marks.back().is_none_or(|(at_ms, _)| now_ms >= at_ms + self.minimums.recent_ms / MARKS) {
            self.marks.push_back((now_ms, last_index));
        }
        while self.marks.get(1).is_some_and(|(at_ms, _)| now_ms >= at_ms + self.minimums.recent_ms) {
            self.marks.pop_front();
        }
    }

    /// Returns the size that only a running leader's log may exceed.
    pub(crate) fn ordinary_bytes(&self) -> u64 {
        limits::ORDINARY_LOG_FACTOR * self.minimums.following_bytes
    }

    pub(crate) fn is_oversized(&self) -> bool {
        self.wal.stored_bytes_from(1) > self.ordinary_bytes()
    }

    /// Returns the first index, up to `covered`, after which the log has an ordinary size.
    pub(crate) fn ordinary_floor(&self, covered: u64) -> u64 {
        self.longest_tail(0, covered, self.ordinary_bytes())
    }

    /// Returns the size that the log could reach within its disk and its own limit.
    pub(crate) fn capacity_bytes(&self) -> u64 {
        self.space_bytes.min(self.following_bytes.saturating_mul(limits::FOLLOWING_LOG_SHARE))
    }

    /// Returns the most log that the disk can spare for inactive members and the archive.
    fn optional_bytes(&self) -> u64 {
        Budget::share(self.space_bytes)
    }

    pub(crate) fn following_bytes(&self) -> u64 {
        self.limit(true, false)
    }

    /// Returns the most log to retain for a member, which `is_recent` if it lacks only recent entries.
    fn limit(&self, is_active: bool, is_recent: bool) -> u64 {
        let (worthwhile, allowed) = match is_active {
            true => (
                self.minimums.following_bytes.max(2 * self.store_bytes),
                self.following_bytes.min(Budget::share_for_catching_up(self.space_bytes)),
            ),
            false => (self.minimums.silent_bytes.max(self.store_bytes), self.silent_bytes.min(self.optional_bytes())),
        };
        if is_recent { allowed } else { allowed.min(worthwhile) }
    }

    /// Returns whether all entries after `index` are recent.
    fn is_recent(&self, index: u64) -> bool {
        self.marks.front().is_some_and(|(_, last_index)| index >= *last_index)
    }

    /// Returns whether the log is larger than the free disk space warrants.
    fn lacks_space(&self) -> bool {
        self.wal.stored_bytes_from(1) > Budget::share_for_catching_up(self.space_bytes)
    }

    /// Returns the last index that the log may release.
    ///
    /// The last checkpoint covers the entries through `covered`, and those through `lowest` are already unavailable.
    /// `sent` holds the snapshot indexes from which receivers will resume, and `others` the members that receive
    /// entries.
    pub(crate) fn floor(
        &self,
        (lowest, covered): (u64, u64),
        sent: impl Iterator<Item = u64>,
        others: impl Iterator<Item = MemberProgress>,
    ) -> u64 {
        let following_bytes = self.following_bytes();
        // Whatever is retained, a member that stopped before the start of the log will need a snapshot.
        let others = others.filter(|it| it.is_active || it.matched == 0 || it.matched >= lowest);
        let needed = sent.map(|index| (index, true)).chain(others.map(|it| (it.matched, it.is_active)));
        // A new leader has a matched index of 0 for a member that has not responded yet.
        let needed = needed.map(|(from, is_active)| (from.max(lowest), is_active));
        let needed = needed.map(|(from, is_active)| (from, self.limit(is_active, self.is_recent(from))));
        let needed = needed.chain(self.unarchived.map(|it| {
            // Unlike a member, the archive can use the log's first entry without the term of the one before it.
            let (lowest, bytes) =
                (lowest - u64::from(lowest > 0 && lowest == self.wal.range().0), it.max_bytes.min(following_bytes));
            // Until the archive's position is known, as after a restart, any part of the log may be enough for it.
            (if it.after == 0 { self.longest_tail(lowest, covered, bytes) } else { it.after.max(lowest) }, bytes)
        }));
        let fits = needed.filter(|(from, bytes)| self.wal.bytes_from(*from + 1) <= *bytes);
        fits.map(|(from, _)| from).fold(covered, u64::min)
    }

    /// Like [`Retention::longest_tail`], but includes the run of entries in which `bytes` is reached. The log knows only
    /// the sizes of such runs.
    pub(crate) fn covering_tail(&self, low: u64, high: u64, bytes: u64) -> u64 {
        let index = self.longest_tail(low, high, bytes);
        let is_short = self.wal.bytes_from(index + 1) < bytes;
        self.longest_tail(low, index, self.wal.bytes_from(index + u64::from(!is_short)))
    }

    /// Returns the lowest index in `low..=high` after which the log fits in `bytes`, or `high` if there is none.
    fn longest_tail(&self, mut low: u64, mut high: u64, bytes: u64) -> u64 {
        while low < high {
            let middle = low.midpoint(high);
            if self.wal.bytes_from(middle + 1) <= bytes { high = middle } else { low = middle + 1 }
        }
        high
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cetera_storage::vfs::MemoryVfs;
    use cetera_storage::wal::{Wal, WalOptions};

    use super::*;

    fn retention() -> Retention {
        let options = WalOptions { segment_bytes: 8_192, ..WalOptions::default() };
        let [silent, following] =
            [limits::SILENT_LOG_SHARE, limits::FOLLOWING_LOG_SHARE].map(|it| options.max_bytes / it);
        let wal = Wal::create(Arc::new(MemoryVfs::new()), "/wal".as_ref(), options, Default::default()).unwrap();
        Retention::new(wal.reader(), silent, following, Minimums::default(), None)
    }

    #[test]
    fn a_larger_store_retains_more_log_within_the_disk_and_the_limit() {
        let mut retention = retention();
        for (spare_gib, store_gib, retained_gib) in
            [(100, 1, [1, 2]), (100, 3, [3, 6]), (100, 20, [8, 8]), (8, 20, [2, 4])]
        {
            retention.set_sizes(spare_gib << 30, store_gib << 30);
            assert_eq!([false, true].map(|is_active| retention.limit(is_active, false) >> 30), retained_gib);
        }
    }

    #[test]
    fn only_the_disk_limits_the_log_for_a_short_outage() {
        let mut retention = retention();
        retention.set_sizes(28 << 30, 0);
        (0..=1_000).for_each(|second| retention.mark(second * 1_000, second));
        let retained_mib = |down_seconds: u64| retention.limit(false, retention.is_recent(1_000 - down_seconds)) >> 20;
        assert_eq!([60, 180, 200].map(retained_mib), [7 << 10, 7 << 10, 256]);
        assert!(retention.marks.len() <= 20);
    }
}
