//! Routes lease requests to the leader, and proposes lease revocations and remaining-TTL records.

use cetera_bugs::{Bug, is_injected};
use cetera_proto::ceterapb::{
    LeaseAnswer, LeaseAsk, LeaseQuestion as WireRequest, lease_question::Question, peer_message::Body,
};
use cetera_proto::etcdserverpb as pb;
use cetera_state::auth::{Identity, Requirement};

use super::{Mode, Node};
use crate::event::{Effects, Implementation, LeaseAccess, LeaseCheck, Rejection, Reply, Ticket};
use crate::leases::{decode_request, reports_missing};
use crate::plants;
use crate::read::{LeaseRequest, Requester, Waiting};
use crate::replies::Replies;
use crate::tally::Initiative;

impl Node {
    /// Queues a client's lease request for the local lessor, or for forwarding to the leader.
    pub(super) fn submit_lease_request(&mut self, ticket: Ticket, request: LeaseRequest, effects: &mut Effects) {
        if self.mode == Mode::Running && (self.health.is_fenced() || !self.leads()) {
            self.leases.forward(ticket, request, self.now_ms, &mut effects.replies);
        } else {
            self.enqueue(Waiting::Lease(Requester::Client(ticket), request), effects);
        }
    }

    /// Checks users' permissions for lease operations. A lease that is unknown here counts as having no keys, as in
    /// etcd.
    pub(super) fn check_leases(&self, checks: Vec<LeaseCheck>, replies: &mut Replies) {
        let (auth, leases) = (self.state.auth_view(), self.state.leases());
        for LeaseCheck { ticket, user, auth_revision, access } in checks {
            let identity = Identity { user: &user, revision: auth_revision.unwrap_or(auth.revision()) };
            let checked = match access {
                LeaseAccess::Renew(id) => {
                    leases.get(id).map_or(Ok(()), |lease| auth.check(identity, Requirement::WriteAll(lease)))
                }
                LeaseAccess::List => auth.check(identity, Requirement::ReadAll(leases)),
            };
            replies.push((ticket, Reply::Checked(checked)));
        }
    }

    pub(super) fn on_forwarded_leases(&mut self, member: u64, batch: LeaseAsk, effects: &mut Effects) {
        for WireRequest { number, question } in batch.questions {
            // Ignore a request type from a newer release, as if the message had been lost.
            let Some(request) = question.map(decode_request) else { continue };
            let requester = Requester::Member { member, number };
            if self.leads() && !self.health.is_fenced() {
                self.enqueue(Waiting::Lease(requester, request), effects);
            } else {
                self.leases.reject(requester, Rejection::NotPrimaryLessor, &mut effects.replies);
            }
        }
    }

    pub(super) fn on_lease_response(&mut self, mut response: LeaseAnswer, effects: &mut Effects) {
        // etcd reports a lease as missing without confirming its leadership, or before it has applied the grant.
        if self.state.is_migrating() {
            for missing in response.replies.extract_if(.., |reply| reports_missing(reply)) {
                self.consult_lease_table(missing.number, effects);
            }
        }
        self.leases.on_response(response, self.now_ms, &mut effects.replies);
    }

    /// Serves forwarded request `number` from the local lease table after a confirmation round.
    fn consult_lease_table(&mut self, number: u64, effects: &mut Effects) {
        if let Some((ticket, request, deadline_ms)) = self.leases.withdraw(number) {
            self.enqueue(Waiting::LeaseTable(ticket, request, deadline_ms), effects);
        }
    }

    /// Forwards due requests to the leader, or queues them locally if this member now leads. Then sends the responses
    /// to other members' requests.
    pub(super) fn exchange_leases(&mut self, effects: &mut Effects) {
        if self.mode != Mode::Running {
            drop(self.leases.take_responses());
            return;
        }
        let (leader, term) = (self.leader(), self.group.term());
        if self.leads() && !self.health.is_fenced() {
            for (ticket, request, deadline_ms) in self.leases.take_forwarded() {
                self.reads.push(Waiting::Lease(Requester::Client(ticket), request), deadline_ms);
            }
        } else if !self.leads() && leader != 0 {
            if self.leases.set_leader(term, leader) && is_injected(Bug::RenewalAnsweredByFollower) {
                plants::acknowledge_renewals(&mut self.leases, self.state.leases(), &mut effects.replies);
            }
            while let Some(mut batch) = self.leases.next_forward_batch(self.now_ms) {
                // etcd has no request for the list: each member uses its own table (L-10).
                if self.implementation(leader) == Some(Implementation::Etcd) {
                    for listing in batch.questions.extract_if(.., |it| matches!(it.question, Some(Question::Leases(_))))
                    {
                        self.consult_lease_table(listing.number, effects);
                    }
                }
                self.send(leader, Body::LeaseAsk(batch), effects);
            }
        }
        for (member, response) in self.leases.take_responses() {
            self.send(member, Body::LeaseAnswer(response), effects);
        }
    }

    /// Proposes the revocation of expired leases, one entry each, in a single append. Returns whether any entered the
    /// log.
    pub(super) fn expire_leases(&mut self, effects: &mut Effects) -> bool {
        if self.mode != Mode::Running || !self.may_revoke() {
            return false;
        }
        let unapplied = self.group.requests_after(self.state.applied_index());
        let due = self.leases.take_expired(self.now_ms, self.state.leases(), unapplied);
        if due.is_empty() {
            return false;
        }
        let revoke = |id| pb::InternalRaftRequest {
            lease_revoke: Some(Box::new(pb::LeaseRevokeRequest { id })),
            ..Default::default()
        };
        let requests: Vec<_> = due.iter().map(|lease| self.proposals.own_request(revoke(*lease))).collect();
        let taken = self.group.propose(requests.iter().map(|(_, request)| request.clone())).is_ok();
        for ((id, _), lease) in requests.iter().zip(due) {
            if taken {
                effects.tally.initiatives.push(Initiative::Expire(lease));
                self.leases.revocation_proposed(*id, lease, self.state.leases());
            } else {
                self.leases.revocation_dropped(lease, self.now_ms);
            }
        }
        taken
    }

    /// Proposes entries that record or clear remaining TTLs. Returns whether any entered the log.
    pub(super) fn record_leases(&mut self) -> bool {
        if self.mode != Mode::Running || !self.leads() || !self.group.takes_proposals() {
            return false;
        }
        // The renewal of a recorded lease waits for the log, which a slow disk delays. By default, etcd never clears a
        // record, so an etcd leader would renew the lease for the recorded time only, while it reports the full TTL.
        self.leases.suspend_recording(self.state.is_migrating() || self.disks.is_slow(), self.now_ms);
        let unapplied = self.group.requests_after(self.state.applied_index());
        let due = self.leases.take_unrecorded(self.now_ms, unapplied);
        if due.is_empty() {
            return false;
        }
        let record = |due| pb::InternalRaftRequest { lease_checkpoint: Some(Box::new(due)), ..Default::default() };
        let requests: Vec<_> = due.into_iter().map(|due| self.proposals.own_request(record(due)).1).collect();
        let taken = self.group.propose(requests).is_ok();
        if taken {
            self.leases.records_proposed();
        }
        taken
    }

    pub(super) fn on_step_down(&mut self, effects: &mut Effects) {
        if is_injected(Bug::RevokeByOldLeader) {
            return;
        }
        self.demote_lessor(effects);
    }

    /// Stops tracking lease deadlines and redirects pending lease requests to the next leader.
    pub(super) fn demote_lessor(&mut self, effects: &mut Effects) {
        let has_successor = self.group.term() > self.leadership.term;
        self.leases.demote(has_successor, self.reads.take_leases(), &mut effects.replies);
    }

    fn may_revoke(&self) -> bool {
        self.leads() || is_injected(Bug::RevokeByOldLeader)
    }
}
