//! Drives the confirmation rounds that linearizable reads and lease requests share.

use super::Node;
use crate::event::{Effects, Reply};
use crate::read::{LeaseRequest, Waiting};

impl Node {
    /// Starts a confirmation round if one is due. Returns whether it did.
    pub(super) fn confirm_reads(&mut self) -> bool {
        // A leader drops read index requests until an entry of its term is committed. A follower loses nothing by
        // waiting for that too, because its read could not be served before that entry is applied.
        if self.group.leader() == 0 || !self.group.committed_in_term() {
            return false;
        }
        let context = self.reads.begin(self.now_ms);
        let begins = context.is_some();
        context.into_iter().for_each(|context| self.group.read_index(context));
        begins
    }

    /// Confirms freshness between ticks if a long election has left this member stale, or nearly so. It is then current
    /// by the time it serves its first read.
    pub(super) fn regain_freshness(&mut self, effects: &mut Effects) {
        if self.confirmations.is_urgent(self.now_ms)
            && (self.leads() || !self.confirmations.has_probed_since(self.leader_since_ms))
        {
            self.check_freshness(false, effects);
        }
    }

    /// Confirms that this member is current, or starts a round to find out. Called on every tick.
    pub(super) fn check_freshness(&mut self, has_applied: bool, effects: &mut Effects) {
        if self.leads() {
            // A leader without a quorum steps down by itself.
            if self.group.committed_in_term()
                && (has_applied || self.apply_queue.is_empty() && !self.lending.is_lent())
                && !self.health.is_fenced()
                && !self.is_blocked_by_stalls(|_| true)
            {
                self.confirmations.confirm(self.now_ms);
            }
        } else if self.leader() != 0
            // Read rounds pass a stalled link, but writes do not.
            && !self.links.is_stalled(self.config.member_id, self.leader())
            && self.confirmations.take_due(self.now_ms)
        {
            self.enqueue(Waiting::Freshness(self.now_ms), effects);
        }
        // A lost leader has its own log line.
        let is_behind = self.confirmations.is_behind(self.now_ms);
        if is_behind != self.confirmations.was_behind && self.leader() != 0 {
            let is_new_leader = self.now_ms < self.leader_since_ms + self.config.election_ms;
            if !is_behind || (!is_new_leader && self.group.committed_in_term()) {
                (self.confirmations.was_behind, effects.tally.behind) = (is_behind, Some(is_behind));
            }
        }
    }

    /// Completes the confirmed requests whose read index has been applied.
    pub(super) fn complete_reads(&mut self, effects: &mut Effects) {
        let leads = self.leads();
        for waiting in self.reads.ready(self.state.applied_index()) {
            match waiting {
                Waiting::Read(ticket) | Waiting::Probe(ticket) => effects.replies.push((ticket, Reply::Read)),
                Waiting::LeaseTable(ticket, request, deadline_ms) => {
                    let table = self.state.leases();
                    self.leases.serve_from_table(ticket, request, deadline_ms, table, &mut effects.replies);
                }
                Waiting::Freshness(at_ms) => self.confirmations.confirm(at_ms),
                Waiting::Leadership => self.as_leader.is_unconfirmed = false,
                Waiting::Lease(requester, LeaseRequest::Renew(lease)) => {
                    self.leases.renew(requester, lease, leads, self.now_ms, &mut effects.replies);
                }
                Waiting::Lease(requester, LeaseRequest::Query(query)) => {
                    self.leases.serve_query(requester, query, self.state.leases(), self.now_ms, &mut effects.replies);
                }
            }
        }
        if self.apply_queue.is_blocked() {
            self.pass_probes(effects);
            if leads && self.leases.primary_in() == Some(self.group.term()) {
                self.leases.renew_ahead(&mut self.reads, &self.group, &self.state, self.now_ms, &mut effects.replies);
            }
        }
    }

    /// Completes the confirmed health probes during a long apply, unless it is part of catching up.
    fn pass_probes(&mut self, effects: &mut Effects) {
        let was_current = (self.leads() || self.reads.has_caught_up) && !self.confirmations.is_behind(self.now_ms);
        if was_current && self.lending.excused_since_ms(self.now_ms).is_some() {
            let probes = self.reads.take_early(|it| if let Waiting::Probe(ticket) = it { Some(ticket) } else { None });
            effects.replies.extend(probes.into_iter().map(|ticket| (ticket, Reply::Read)));
        }
    }
}
