//! Exchanges state hashes, fences this member if its state is bad, and has the leader repair fenced members.

mod migration;

use cetera_proto::ceterapb::peer_message::Body;
use cetera_proto::etcdserverpb::{self as pb, AlarmType, alarm_request::AlarmAction};
use cetera_raft::Role;

use super::{Mode, Node};
use crate::event::{Effects, Rejection};
use crate::health::{Finding, Trust};
use crate::job::Job;
use crate::limits;

impl Node {
    /// Sends a state report when one is due, and evaluates the reports received. Returns whether it proposed an alarm.
    pub(super) fn compare_states(&mut self, effects: &mut Effects) -> bool {
        if self.mode != Mode::Running {
            return false;
        }
        let due = self.health.is_report_due(self.now_ms);
        if due && !self.group.is_alone() {
            self.report_state(effects);
        }
        if !due && !self.health.take_has_new_report() {
            return false;
        }
        self.refresh_migration();
        let is_running = |member| self.contacts.is_recent(member, limits::REPORT_STALE_MS, self.now_ms);
        self.dirty |= self.health.verify(is_running, self.now_ms);
        self.dirty |= self.health.memberships.review(self.now_ms);
        if self.health.is_fenced() {
            self.give_up_leadership(effects);
            return false;
        }
        let finding = self.health.evaluate(self.config.member_id, &self.state, is_running, self.now_ms);
        self.dirty |= self.published.confirmed_index != self.confirmed_index();
        self.dirty |= self.published.disputed != self.health.is_disputed();
        match finding {
            Finding::Healthy => {
                self.schedule_repairs();
                if let Some(revision) = self.health.take_checked_compaction(self.config.member_id, &self.state) {
                    effects.tally.compaction_checked = Some(revision);
                }
                self.has_unrepairable_member() && self.raise_corrupt()
            }
            Finding::Faulty => {
                self.fence(Trust::Faulty, effects);
                false
            }
            Finding::Undecided => self.raise_corrupt(),
        }
    }

    /// See [`crate::Published::confirmed_index`].
    pub(super) fn confirmed_index(&self) -> Option<u64> {
        (self.retention.archived_index().is_some() && !self.group.is_sole_voter())
            .then(|| self.health.confirmed_index())
    }

    fn report_state(&mut self, effects: &mut Effects) {
        let report = self.health.report(&self.state, self.now_ms);
        let members = self.state.members();
        for member in members.iter().filter(|member| member.id != self.config.member_id) {
            self.send(member.id, Body::StateReport(report.clone()), effects);
        }
        self.health.retain_members(|id| members.iter().any(|member| member.id == id) && !self.peers.is_foreign(id));
    }

    /// Fences this member, so that it serves nothing more from its state.
    pub(super) fn fence(&mut self, trust: Trust, effects: &mut Effects) {
        // A corrupt record fails its checksum, so no client has seen it.
        let is_corrupt = self.health.has_hit_corruption() || self.state.store().log().is_corrupt();
        self.divergences += u64::from(trust == Trust::Faulty && !is_corrupt);
        self.health.fence(trust);
        self.quarantine.request(&self.state);
        self.dirty = true;
        effects.jobs.push(Job::MarkFaulty { log: self.checkpoints.log() });
        self.group.bar(true);
        self.demote_lessor(effects);
        self.proposals.reject_proposed(Rejection::Timeout, &mut effects.replies);
        self.proposals.reject_held(Rejection::Corrupt, &mut effects.replies);
        self.reject_waiting(u64::MAX, Rejection::Corrupt, effects);
        self.give_up_leadership(effects);
    }

    /// Transfers leadership away from a fenced member. Retried with each report until another member can lead.
    fn give_up_leadership(&mut self, effects: &mut Effects) {
        if self.group.role() == Role::Leader && self.group.transferring_to().is_none() {
            self.begin_transfer(None, 0, effects);
        }
    }

    /// Schedules the leader's state to be sent to fenced members. During a migration, the fenced member's state may be
    /// the correct one, so the operator decides.
    fn schedule_repairs(&mut self) {
        if self.leads()
            && !self.state.is_migrating()
            && let Some((fenced, mut needs_repair)) = self.health.take_repair_requests()
        {
            needs_repair.retain(|member| !self.is_unrepairable(*member));
            self.outgoing.replace(&fenced, &needs_repair, self.group.last_index());
        }
    }

    /// Returns whether a running member is fenced with a state that may be the only complete one. If so, this member's
    /// state is in doubt too.
    fn has_unrepairable_member(&self) -> bool {
        let mut running = self.contacts.recent(limits::REPORT_STALE_MS, self.now_ms);
        running.any(|member| self.health.is_known_fenced(member) && self.is_unrepairable(member))
    }

    fn is_unrepairable(&self, member: u64) -> bool {
        let theirs = self.health.compaction_of(member, self.state.applied_index());
        !self.may_repair(self.state.store().compacted(), theirs)
    }

    /// Returns whether a state compacted to revision `source` may replace one compacted to `target`. In a legacy
    /// history, a majority may have joined without the restored data and its compaction, so the target may be the only
    /// complete copy.
    pub(super) fn may_repair(&self, source: i64, target: i64) -> bool {
        source >= target || !self.peers.history().is_legacy()
    }

    /// Proposes the CORRUPT alarm, which stops all writes, when it is unclear which state is correct. Returns
    /// whether the alarm entered the Raft log.
    fn raise_corrupt(&mut self) -> bool {
        let alarm = AlarmType::Corrupt as i32;
        let raised = self.state.alarms().iter().any(|it| it.alarm == alarm);
        // A difference among Cetera members must not stop etcd members, which may be the only correct ones.
        if raised || !self.leads() || !self.group.takes_proposals() || self.may_have_etcd_members() {
            return false;
        }
        let action = AlarmAction::Activate as i32;
        let request = Some(Box::new(pb::AlarmRequest { action, member_id: 0, alarm }));
        let (_, request) = self.proposals.own_request(pb::InternalRaftRequest { alarm: request, ..Default::default() });
        // If the proposal is dropped, the next report retries it.
        self.group.propose([request]).is_ok()
    }
}
