//! Predicts what committed entries will do to leases, so that renewals need not wait until they are applied.
//!
//! Invariant: a prediction is certain. An outcome that may depend on an earlier unapplied entry is
//! [`LeaseFate::Unknown`].

use std::collections::BTreeMap;

use bytes::Bytes;
use cetera_proto::etcdserverpb::alarm_request::AlarmAction;

use crate::auth::{Identity, Requirement};
use crate::request::Request;
use crate::state::State;

/// The combined effect of the unapplied entries on one lease.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum LeaseFate {
    /// The lease is neither granted nor revoked.
    Unchanged,
    /// The same, and its recorded remaining TTL is cleared.
    Cleared,
    Revoked,
    Unknown,
}

/// A summary of the requests that follow one state.
#[derive(Debug, Default)]
pub struct LeaseOutlook {
    fates: BTreeMap<i64, LeaseFate>,
    /// Whether a request may have changed the alarms, permissions or rules that admit a revocation.
    has_new_rules: bool,
    /// Whether a request may have attached a key, for which a revocation needs permission.
    has_puts: bool,
}

impl LeaseOutlook {
    pub fn fate(&self, lease: i64) -> LeaseFate {
        self.fates.get(&lease).copied().unwrap_or(LeaseFate::Unchanged)
    }

    /// Adds the next committed request. Every call must pass the same `state`.
    pub fn push(&mut self, state: &State, index: u64, request: &Bytes) {
        // Such an entry either has no effect or stops every member.
        let Ok(entry) = state.decode(index, request) else { return };
        let is_settled = |fate| matches!(fate, LeaseFate::Unchanged | LeaseFate::Cleared);
        match &entry.request {
            Request::LeaseGrant(grant) => {
                if state.leases.get(grant.id).is_none() || !is_settled(self.fate(grant.id)) {
                    self.fates.insert(grant.id, LeaseFate::Unknown);
                }
            }
            Request::LeaseRevoke(revoke) if self.fate(revoke.id) != LeaseFate::Revoked => {
                let caller = Identity::from(&entry.header);
                let has_all_keys = !state.auth.is_enabled() || state.auth.check(caller, Requirement::Root).is_ok();
                let is_certain = !self.has_new_rules
                    && (has_all_keys || !self.has_puts)
                    && state.admit(caller, &entry.request).is_ok();
                self.fates.insert(revoke.id, if is_certain { LeaseFate::Revoked } else { LeaseFate::Unknown });
            }
            Request::LeaseCheckpoint(request) => {
                for record in &request.checkpoints {
                    if is_settled(self.fate(record.id)) {
                        let fate = if record.remaining_ttl == 0 { LeaseFate::Cleared } else { LeaseFate::Unchanged };
                        self.fates.insert(record.id, fate);
                    }
                }
            }
            Request::Put(_) | Request::Txn(_) => self.has_puts = true,
            Request::Alarm(alarm) if alarm.action == AlarmAction::Get as i32 => {}
            Request::Range(_) | Request::DeleteRange(_) | Request::Compaction(_) | Request::LeaseRevoke(_) => {}
            _ => self.has_new_rules = true,
        }
    }
}
