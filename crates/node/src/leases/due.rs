//! Selects the lease revocations and remaining-TTL records that the leader must propose.
//!
//! The leader appends them only to its own log in its own term and never forwards them, so a former leader's revocation
//! cannot commit.
//!
//! Invariant: no revocation or remaining TTL is proposed for a lease that an unapplied entry revokes. By the time the
//! proposal is applied, a new lease could have the same ID. An unapplied grant alone is harmless, because it cannot
//! change an existing lease.

use std::collections::HashSet;

use bytes::Bytes;
use cetera_proto::etcdserverpb as pb;
use cetera_state::lease::{Lease, LeaseTable};
use prost::Message as _;

use super::Leases;
use crate::limits;

/// In these methods, `unapplied` holds the requests in the Raft log that are not applied yet, whether committed or not.
impl Leases {
    /// Takes as many expired leases as one append may revoke. The caller must propose their revocations.
    pub(crate) fn take_expired<'a>(
        &mut self,
        now_ms: u64,
        table: &LeaseTable,
        unapplied: impl Iterator<Item = &'a Bytes>,
    ) -> Vec<i64> {
        if self.revocations.values().map(|(_, weight)| weight).sum::<usize>() >= limits::EXPIRIES_IN_FLIGHT_MAX {
            return Vec::new();
        }
        let limit = limits::EXPIRIES_PER_APPEND_MAX;
        let mut due = self.lessor.expire(now_ms, limits::REVOKE_RETRY_MS, limit, |lease| weight(table, lease));
        if due.is_empty() {
            return due;
        }
        let revoked = revoked_by(unapplied);
        let in_flight: HashSet<i64> = self.revocations.values().map(|(lease, _)| *lease).collect();
        for lease in due.extract_if(.., |lease| revoked.contains(lease)) {
            // If this member proposed the revocation, renewals must keep failing however long it takes to apply.
            if !in_flight.contains(&lease) {
                self.lessor.revocation_dropped(lease, now_ms);
            }
        }
        due
    }

    pub(crate) fn revocation_proposed(&mut self, id: u64, lease: i64, table: &LeaseTable) {
        self.revocations.insert(id, (lease, weight(table, lease)));
    }

    pub(crate) fn revocation_dropped(&mut self, lease: i64, now_ms: u64) {
        self.lessor.revocation_dropped(lease, now_ms);
    }

    /// Records that request `id` was applied. Returns whether it was a revocation that this member proposed.
    pub(crate) fn revocation_applied(&mut self, id: u64) -> bool {
        !self.revocations.is_empty() && self.revocations.remove(&id).is_some()
    }

    /// Returns requests that record the remaining TTL of idle leases and clear the records of renewed ones.
    pub(crate) fn take_unrecorded<'a>(
        &mut self,
        now_ms: u64,
        unapplied: impl Iterator<Item = &'a Bytes>,
    ) -> Vec<pb::LeaseCheckpointRequest> {
        self.records.take_due(self.lessor.unrecorded(now_ms, limits::RECORDS_PER_STEP_MAX), unapplied)
    }

    /// Suspends or resumes the recording of remaining TTLs.
    pub(crate) fn suspend_recording(&mut self, is_suspended: bool, now_ms: u64) {
        self.lessor.suspend_recording(is_suspended, now_ms);
    }

    /// Records that the result of [`Leases::take_unrecorded`] was proposed.
    ///
    /// If the proposal is dropped instead, its leases still count as recorded, so the next renewal clears a record that
    /// does not exist. Dropped requests to clear a record are retried.
    pub(crate) fn records_proposed(&mut self) {
        self.records.proposed();
    }
}

/// Returns the leases that `requests` revoke. Later entries may grant the same IDs again.
pub(super) fn revoked_by<'a>(requests: impl Iterator<Item = &'a Bytes>) -> HashSet<i64> {
    let revoked = |request: &Bytes| Some(pb::InternalRaftRequest::decode(request.clone()).ok()?.lease_revoke?.id);
    requests.filter_map(revoked).collect()
}

/// Returns the cost of revoking a lease: one, plus one per attached key.
fn weight(table: &LeaseTable, lease: i64) -> usize {
    1 + table.get(lease).map_or(0, Lease::key_count)
}
