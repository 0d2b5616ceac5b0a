//! What the loop does about the health of states: members compare them, one that went wrong keeps to itself, and the leader
//! has it given another one.

use cetera_proto::ceterapb::peer_message::Body;
use cetera_proto::etcdserverpb::{self as pb, AlarmType, alarm_request::AlarmAction};
use cetera_raft::Role;

use super::{Mode, Node};
use crate::event::{Effects, Refusal};
use crate::health::{Finding, Trust};
use crate::job::Job;
use crate::limits;

impl Node {
    /// Every so often: tells the others about the state, and looks at what they told. Whether it proposed something.
    pub(super) fn compare_states(&mut self, effects: &mut Effects) -> bool {
        if self.mode != Mode::Running {
            return false;
        }
        let due = self.health.is_report_due(self.now_ms);
        if due && !self.group.is_alone() {
            self.report_state(effects);
        }
        if !due && !self.health.has_heard() {
            return false;
        }
        self.answer_fenced();
        let heard_ms = |member| self.heard_ms.get(&member).copied();
        let is_there = |member| heard_ms(member).is_some_and(|at| self.now_ms < at + limits::REPORT_STALE_MS);
        self.dirty |= self.health.verify(is_there, self.now_ms);
        if self.health.is_fenced() {
            self.give_up_leadership(effects);
            return false;
        }
        match self.health.judge(self.config.member_id, &self.state, is_there, self.now_ms) {
            Finding::Sound => self.has_unrepairable_member() && self.raise_corrupt(),
            Finding::Wrong => {
                self.fence(Trust::Wrong, effects);
                false
            }
            Finding::Undecided => self.raise_corrupt(),
        }
    }

    fn report_state(&mut self, effects: &mut Effects) {
        let report = self.health.report(&self.state, self.now_ms);
        let members = self.state.members();
        for member in members.iter().filter(|member| member.id != self.config.member_id) {
            self.send(member.id, Body::StateReport(report.clone()), effects);
        }
        self.health.retain_members(|id| members.iter().any(|member| member.id == id) && !self.peers.is_foreign(id));
    }

    /// This member's state is not to be trusted. Nothing that depends on it leaves any more.
    pub(super) fn fence(&mut self, trust: Trust, effects: &mut Effects) {
        self.health.fence(trust);
        self.quarantine.request(&self.state);
        self.dirty = true;
        effects.jobs.push(Job::MarkWrong { log: self.checkpoints.log() });
        self.group.bar(true);
        self.demote_lessor(effects);
        self.proposals.refuse_proposed(Refusal::Timeout, &mut effects.replies);
        self.proposals.refuse_held(Refusal::Corrupt, &mut effects.replies);
        self.refuse_waiting(u64::MAX, Refusal::Corrupt, effects);
        self.give_up_leadership(effects);
    }

    /// A fenced member does not lead; until another one can, it is asked again with each report.
    fn give_up_leadership(&mut self, effects: &mut Effects) {
        if self.group.role() == Role::Leader && self.group.transferring_to().is_none() {
            self.begin_transfer(None, 0, effects);
        }
    }

    /// The leader gives those that have fenced themselves its own state.
    fn answer_fenced(&mut self) {
        if self.leads()
            && !self.health.is_fenced()
            && let Some((fenced, mut asking)) = self.health.take_asking()
        {
            asking.retain(|member| !self.is_unrepairable(*member));
            self.outgoing.replace(&fenced, &asking, self.group.last_index());
        }
    }

    /// Whether a running member is fenced with a state that may be the only complete one. Then this member's state is in doubt
    /// too.
    fn has_unrepairable_member(&self) -> bool {
        let mut running = self.heard_ms.iter().filter(|(_, at)| self.now_ms < **at + limits::REPORT_STALE_MS);
        running.any(|(member, _)| self.health.is_known_fenced(*member) && self.is_unrepairable(*member))
    }

    fn is_unrepairable(&self, member: u64) -> bool {
        let theirs = self.health.compaction_of(member, self.state.applied_index());
        !self.may_repair(self.state.store().compacted(), theirs)
    }

    /// Whether a state compacted to revision `source` may replace one compacted to `target`. In a legacy history, a majority
    /// may have joined without the restored data and its compaction, so the target may be the only complete copy.
    pub(super) fn may_repair(&self, source: i64, target: i64) -> bool {
        source >= target || !self.peers.history().is_legacy()
    }

    /// Nobody can say who is wrong: all writes stop. Whether that is in the raft log now.
    fn raise_corrupt(&mut self) -> bool {
        let alarm = AlarmType::Corrupt as i32;
        let raised = self.state.alarms().iter().any(|it| it.alarm == alarm);
        if raised || !self.leads() || !self.group.takes_proposals() {
            return false;
        }
        let action = AlarmAction::Activate as i32;
        let request = Some(Box::new(pb::AlarmRequest { action, member_id: 0, alarm }));
        let (_, request) = self.proposals.own_request(pb::InternalRaftRequest { alarm: request, ..Default::default() });
        // Not taken now, it is proposed again with the next report.
        self.group.propose([request]).is_ok()
    }
}
