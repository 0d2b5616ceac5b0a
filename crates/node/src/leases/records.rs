//! Tracks the remaining TTLs that the Raft log records for idle leases (LeaseCheckpoint entries, L-13).
//!
//! A new leader does not know about earlier renewals. The leader therefore records the remaining TTL of each idle
//! lease, and its successor uses that instead of the full TTL. Most leases are renewed regularly and never recorded. If
//! a recorded lease is renewed, the record must be cleared before the renewal is acknowledged.

use std::collections::BTreeSet;

use bytes::Bytes;
use cetera_proto::etcdserverpb as pb;

use super::due::revoked_by;
use crate::limits;

/// Records that must be cleared because their leases were renewed.
#[derive(Debug, Default)]
pub(super) struct Records {
    to_clear: BTreeSet<i64>,
    /// Leases for which an entry that clears the record has been proposed.
    clearing: BTreeSet<i64>,
}

impl Records {
    pub(super) fn clear(&mut self, lease: i64) {
        self.to_clear.insert(lease);
    }

    pub(super) fn is_clearing(&self, lease: i64) -> bool {
        self.clearing.contains(&lease)
    }

    pub(super) fn cleared(&mut self, lease: i64) {
        self.clearing.remove(&lease);
    }

    pub(super) fn forget(&mut self, lease: i64) {
        self.clearing.remove(&lease);
        self.to_clear.remove(&lease);
    }

    /// Returns the requests that clear the scheduled records and record the remaining TTLs in `unrecorded`.
    pub(super) fn take_due<'a>(
        &mut self,
        unrecorded: Vec<(i64, i64)>,
        unapplied: impl Iterator<Item = &'a Bytes>,
    ) -> Vec<pb::LeaseCheckpointRequest> {
        let clear = self.to_clear.difference(&self.clearing);
        let mut due: Vec<(i64, i64)> = clear.map(|lease| (*lease, 0)).collect();
        if !unrecorded.is_empty() {
            let revoked = revoked_by(unapplied);
            // A record proposed after an in-flight clear would survive it.
            let may_be = |lease: &i64| {
                !self.to_clear.contains(lease) && !self.clearing.contains(lease) && !revoked.contains(lease)
            };
            due.extend(unrecorded.into_iter().filter(|(lease, _)| may_be(lease)));
        }
        if due.is_empty() {
            self.to_clear.clear();
        }
        let checkpoint = |&(id, remaining_ttl): &(i64, i64)| pb::LeaseCheckpoint { id, remaining_ttl };
        let request =
            |due: &[(i64, i64)]| pb::LeaseCheckpointRequest { checkpoints: due.iter().map(checkpoint).collect() };
        due.chunks(limits::RECORDS_PER_ENTRY_MAX).map(request).collect()
    }

    pub(super) fn proposed(&mut self) {
        self.clearing.append(&mut self.to_clear);
    }
}
