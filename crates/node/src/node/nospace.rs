//! Clears NOSPACE alarms once enough of the quota is free again.

use cetera_proto::etcdserverpb::{self as pb, AlarmType, alarm_request::AlarmAction};

use super::{Mode, Node};
use crate::conditions::Condition;
use crate::nospace::db_bytes;

const NO_SPACE: i32 = AlarmType::Nospace as i32;

impl Node {
    /// Proposes to clear the alarms that this member is responsible for, if space has been free for long enough.
    /// Returns whether the proposal was accepted.
    pub(super) fn clear_alarms(&mut self) -> bool {
        let may_propose = self.mode == Mode::Running && !self.health.is_fenced() && self.group.takes_proposals();
        let members = if may_propose && self.state.no_space() { self.alarmed() } else { Vec::new() };
        if members.is_empty() {
            self.space_monitor.forget();
            return false;
        }
        if !self.space_monitor.has_stayed_below(db_bytes(&self.state), self.now_ms) {
            return false;
        }
        let end = |member_id| {
            let request = pb::AlarmRequest { action: AlarmAction::Deactivate as i32, member_id, alarm: NO_SPACE };
            pb::InternalRaftRequest { alarm: Some(Box::new(request)), ..Default::default() }
        };
        let requests: Vec<_> = members.into_iter().map(|member| self.proposals.own_request(end(member)).1).collect();
        self.group.propose(requests).is_ok()
    }

    /// Returns the members whose alarm this member must clear: itself and, if it leads, those that cannot clear
    /// their own. A fenced member proposes nothing, and a silent one does not apply the compaction that frees space.
    fn alarmed(&self) -> Vec<u64> {
        let is_running = |id| {
            self.as_leader.progress.iter().any(|progress| progress.member == id && progress.is_active)
                && !self.conditions_of(id).iter().any(|it| it == Condition::Fenced || it.row().is_silent)
        };
        let is_responsible_for = |id| id == self.config.member_id || (self.leads() && !is_running(id));
        let alarms = self.state.alarms();
        alarms
            .iter()
            .filter(|it| it.alarm == NO_SPACE && is_responsible_for(it.member_id))
            .map(|it| it.member_id)
            .collect()
    }
}
