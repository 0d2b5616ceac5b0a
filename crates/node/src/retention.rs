//! Decides how much of the checkpointed write-ahead log to retain for other members and for the backup archive.
//!
//! Entries are retained only while they fit within a size limit, which shrinks with the free disk space. A member that
//! falls further behind gets a snapshot, and the archive gets a gap and a new base.

use cetera_storage::wal::WalReader;

use crate::limits;
use crate::published::MemberProgress;

/// The entries that the backup archive still needs.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Unarchived {
    /// The archive needs the entries after this index. 0 if its position is not known.
    pub after: u64,
    /// The most log to retain for it. The limit for members that are catching up also applies.
    pub max_bytes: u64,
}

pub(crate) struct Retention {
    pub(crate) wal: WalReader,
    /// Maximum bytes retained for inactive members.
    silent_bytes: u64,
    /// Maximum bytes retained for members that are catching up and for snapshot receivers.
    following_bytes: u64,
    /// The size that the log could have without reaching the disk's reserve, as last measured.
    space_bytes: u64,
    /// The size of the store at that time.
    store_bytes: u64,
    pub(crate) unarchived: Option<Unarchived>,
    /// Whether any checkpointed entries are currently retained.
    pub(crate) holds: bool,
}

impl Retention {
    pub(crate) fn new(wal: WalReader, silent_bytes: u64, following_bytes: u64, unarchived: Option<Unarchived>) -> Self {
        Self { wal, silent_bytes, following_bytes, space_bytes: u64::MAX, store_bytes: 0, unarchived, holds: false }
    }

    /// Records the free space above the reserve, which is negative if the reserve is in use, and the store's size.
    pub(crate) fn set_sizes(&mut self, spare_bytes: i64, store_bytes: u64) {
        self.store_bytes = store_bytes;
        self.space_bytes = self.wal.bytes_from(1).saturating_add_signed(spare_bytes);
    }

    pub(crate) fn following_bytes(&self) -> u64 {
        let needed = limits::FOLLOWING_LOG_BYTES_MIN.max(2 * self.store_bytes);
        needed.min(self.following_bytes).min(self.space_bytes / limits::FOLLOWING_SPACE_SHARE)
    }

    /// Returns whether the log is larger than the free disk space warrants.
    pub(crate) fn lacks_space(&self) -> bool {
        self.wal.bytes_from(1) > self.space_bytes / limits::FOLLOWING_SPACE_SHARE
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
        let silent_bytes = self.silent_bytes.min(self.space_bytes / limits::SILENT_SPACE_SHARE);
        let bytes = |is_active| if is_active { following_bytes } else { silent_bytes };
        let needed = sent.map(|index| (index, following_bytes));
        let needed = needed.chain(others.map(|it| (it.matched, bytes(it.is_active))));
        // A new leader has a matched index of 0 for a member that has not responded yet.
        let needed = needed.map(|(from, bytes)| (from.max(lowest), bytes));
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

    #[test]
    fn a_larger_store_retains_more_log_within_the_disk_and_the_limit() {
        let options = WalOptions { segment_bytes: 8_192, ..WalOptions::default() };
        let limit = options.max_bytes / limits::FOLLOWING_LOG_SHARE;
        let wal = Wal::create(Arc::new(MemoryVfs::new()), "/wal".as_ref(), options, Default::default()).unwrap();
        let mut retention = Retention::new(wal.reader(), 0, limit, None);
        for (spare_gib, store_gib, retained_gib) in [(100, 0, 2), (100, 3, 6), (100, 20, 8), (6, 20, 3)] {
            retention.set_sizes(spare_gib << 30, store_gib << 30);
            assert_eq!(retention.following_bytes(), retained_gib << 30);
        }
    }
}
