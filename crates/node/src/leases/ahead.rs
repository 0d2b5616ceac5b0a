//! Serves confirmed renewals while committed entries wait for the disk or for a long apply.
//!
//! A stream's responses are ordered, so one renewal that waits would hold up all leases of its client. A committed
//! entry is certain to be applied by every leader, so its effect on a lease counts as soon as it can be predicted.

use cetera_raft::{EntryKind, Group};
use cetera_state::{LeaseFate, LeaseOutlook, State};

use super::lessor::Renewed;
use super::{Delayed, Leases};
use crate::event::Reply;
use crate::read::{LeaseRequest, Reads, Waiting};
use crate::replies::Replies;

/// The outlook for the entries after `applied`, up to and including `scanned`.
#[derive(Default)]
pub(super) struct Ahead {
    outlook: LeaseOutlook,
    applied: u64,
    scanned: u64,
}

impl Ahead {
    fn fate(&mut self, lease: i64, group: &Group, state: &State) -> LeaseFate {
        let applied = state.applied_index();
        if self.applied != applied {
            *self = Self { outlook: LeaseOutlook::default(), applied, scanned: applied };
        }
        while self.scanned < group.committed() {
            self.scanned += 1;
            let entry = group.entry(self.scanned).expect("unapplied entries are in memory");
            if entry.kind == EntryKind::Normal && !entry.data.is_empty() {
                self.outlook.push(state, entry.index, &entry.data);
            }
        }
        self.outlook.fate(lease)
    }
}

impl Leases {
    /// Responds to the confirmed renewals whose outcome is known. This member must be the primary lessor.
    pub(crate) fn renew_ahead(
        &mut self,
        reads: &mut Reads,
        group: &Group,
        state: &State,
        now_ms: u64,
        replies: &mut Replies,
    ) {
        let early = reads.take_early(|waiting| {
            let Waiting::Lease(requester, LeaseRequest::Renew(lease)) = waiting else { return None };
            let fate = self.ahead.fate(lease, group, state);
            (fate != LeaseFate::Unknown).then_some((requester, lease, fate))
        });
        for (requester, lease, fate) in early {
            match self.ttl_ahead(lease, fate, now_ms) {
                Some(ttl) => self.reply(requester, Reply::Renewed { ttl }, replies),
                None => self.renew(requester, lease, true, now_ms, replies),
            }
        }
        let mut delayed = std::mem::take(&mut self.delayed);
        delayed.retain(|&lease, waiting| {
            let fate = self.ahead.fate(lease, group, state);
            let Some(ttl) = self.ttl_ahead(lease, fate, now_ms) else { return true };
            for Delayed { requester, .. } in waiting {
                self.reply(*requester, Reply::Renewed { ttl }, replies);
            }
            false
        });
        self.delayed = delayed;
    }

    /// Renews a lease and returns its TTL, if an unapplied entry decides the response.
    fn ttl_ahead(&mut self, lease: i64, fate: LeaseFate, now_ms: u64) -> Option<i64> {
        match fate {
            LeaseFate::Revoked => Some(0),
            // No new record is proposed until the entry that clears this one is applied.
            LeaseFate::Cleared if self.records.is_clearing(lease) => {
                let Renewed::Ttl(ttl) = self.lessor.renew(lease, now_ms) else { return None };
                self.renewed += 1;
                Some(ttl)
            }
            _ => None,
        }
    }
}
