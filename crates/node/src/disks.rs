//! Tracks the sync latency of this member's disk and of the others', and decides which are slow.
//!
//! Each member judges its own disk, and attaches the result to its messages. A disk becomes slow after an election
//! timeout of slow syncs and recovers more gradually, so a single outlier changes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use cetera_proto::ceterapb::DiskStatus;
use cetera_storage::vfs::Loss;

use crate::limits;
use crate::published::SlowDisk;

#[derive(Debug, Default)]
pub(crate) struct Disks {
    own: DiskStatus,
    /// The time with slow syncs minus the time with fast ones, within bounds.
    evidence_ms: u64,
    /// The last status of each member that sends one.
    others: BTreeMap<u64, DiskStatus>,
    slow: Arc<Vec<SlowDisk>>,
    /// Whether this disk has no room for puts.
    pub(crate) is_full: bool,
    /// See [`crate::Published::awaits_space`].
    pub(crate) awaits_space: bool,
    /// Set once a restart would not find this member's files.
    pub(crate) loss: Option<Loss>,
    /// See [`crate::Published::disk_stalled`].
    pub(crate) is_stalled: bool,
}

impl Disks {
    pub(crate) fn own(&self) -> DiskStatus {
        DiskStatus { is_full: self.is_full, ..self.own }
    }

    pub(crate) fn is_slow(&self) -> bool {
        self.own.slow_ms > 0
    }

    pub(crate) fn of(&self, member: u64) -> Option<DiskStatus> {
        self.others.get(&member).copied()
    }

    pub(crate) fn reported(&mut self, member: u64, status: Option<DiskStatus>) {
        match status {
            Some(status) => self.others.insert(member, status),
            None => self.others.remove(&member),
        };
    }

    /// Records this member's latency during the last tick.
    pub(crate) fn measured(&mut self, latency_ms: u64, tick_ms: u64, election_ms: u64) {
        let is_high = latency_ms >= limits::SLOW_SYNC_MS;
        self.evidence_ms = match is_high {
            true => (self.evidence_ms + tick_ms).min(limits::RECOVERY_ELECTIONS * election_ms),
            false => self.evidence_ms.saturating_sub(tick_ms),
        };
        self.own.latency_ms = u32::try_from(latency_ms).unwrap_or(u32::MAX);
        if self.evidence_ms == 0 {
            self.own.slow_ms = 0;
        } else if is_high && (self.is_slow() || self.evidence_ms >= election_ms) {
            self.own.slow_ms = self.own.latency_ms;
        }
    }

    /// Returns the slow disks as of the last [`Disks::review`], sorted by member.
    pub(crate) fn slow(&self) -> Arc<Vec<SlowDisk>> {
        self.slow.clone()
    }

    /// Forgets the members that are not running, and updates the list of slow disks. Returns whether it changed.
    pub(crate) fn review(&mut self, member_id: u64, is_running: impl Fn(u64) -> bool) -> bool {
        self.others.retain(|member, _| is_running(*member));
        let all = self.others.iter().chain([(&member_id, &self.own)]).filter(|(_, status)| status.slow_ms > 0);
        let mut slow: Vec<_> = all.map(|(&member, it)| SlowDisk { member, latency_ms: it.slow_ms.into() }).collect();
        slow.sort_unstable_by_key(|disk| disk.member);
        let has_changed = *self.slow != slow;
        if has_changed {
            self.slow = Arc::new(slow);
        }
        has_changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(disks: &mut Disks, latency_ms: u64, ticks: usize) -> bool {
        (0..ticks).for_each(|_| disks.measured(latency_ms, 100, 1_000));
        disks.is_slow()
    }

    #[test]
    fn a_disk_is_slow_after_an_election_timeout_and_recovers_gradually() {
        let mut disks = Disks::default();
        assert!(!run(&mut disks, 500, 9));
        assert!(!run(&mut disks, 1, 9));
        assert!(run(&mut disks, 500, 100));
        assert!(run(&mut disks, 1, 49));
        assert_eq!(disks.own(), DiskStatus { latency_ms: 1, slow_ms: 500, ..DiskStatus::default() });
        assert!(!run(&mut disks, 1, 1));
    }
}
