//! Connects the loop to [`crate::auto`]: reports this member's state, admits applicants and promotes their learners.

use std::collections::BTreeSet;

use cetera_bugs::{Bug, is_injected};
use cetera_raft::Role;

use super::{Mode, Node};
use crate::auto::{Action, BackupEnd, CompressionReport, JoinReply, Listed, MIGRATING, Phase, Report};
use crate::conditions::{Condition, Conditions, Finding};
use crate::event::{Effects, Reply, Ticket};
use crate::format::allows_compression;
use crate::history::History;
use crate::history::bootstrap::{BOOTSTRAP_TERM, TERM_STEP};
use crate::nospace::db_bytes;
use crate::standing::{Cause, Evidence, Position, Standing};

impl Node {
    /// Describes this member to the others.
    pub fn report(&self) -> Report {
        let (id, progress) = (self.config.member_id, self.progress());
        let mut members: Vec<Listed> = self.state.members().iter().map(Listed::of).collect();
        for member in members.iter_mut().filter(|_| self.leads()) {
            let progress = progress.iter().find(|progress| progress.member == member.id);
            member.is_active = progress.is_none_or(|progress| progress.is_active);
            member.is_current = progress.is_none_or(|progress| self.auto.is_current(progress))
                && !self.health.is_known_fenced(member.id);
        }
        for member in &mut members {
            member.codes = self.conditions_of(member.id).iter().map(|it| it.code().to_owned()).collect();
            member.is_outpaced = !member.is_current && self.auto.is_outpaced(member.id);
        }
        for member in members.iter_mut().filter(|member| self.links.answers(member.id)) {
            member.round_trip_ms = self.links.to(member.id).round_trip_ms;
            member.is_stalled = self.links.is_stalled(id, member.id);
        }
        let Listed { name, peer_urls, .. } = members.iter().find(|it| it.id == id).cloned().unwrap_or_default();
        let History { origin, id: history_id, branch } = self.peers.history();
        let is_unstarted = history_id == 0 && self.is_in_starting_term();
        let (last_term, last_index) = match is_injected(Bug::AdviceCountsUnsynced) {
            true => (self.group.last_term(), self.group.last_index()),
            false => (self.group.durable_term(), self.group.durable_index()),
        };
        let is_outgrown = self.stop().is_some_and(|stop| stop.cause == Cause::Outgrown);
        let archived = self.retention.archived_index().unwrap_or(0);
        let end = self.with_evidence(|evidence, own| evidence.archived(own).copied());
        let Position(missing_term, missing_index) =
            self.with_evidence(Evidence::missing).filter(|_| self.is_stranded()).unwrap_or_default();
        let alarms: BTreeSet<i32> = self.state.alarms().iter().map(|alarm| alarm.alarm).collect();
        let mut report = Report {
            phase: if is_unstarted { Phase::Unstarted } else { Phase::Member }.into(),
            name,
            peer_urls,
            member_id: id,
            cluster_id: self.config.cluster_id,
            origin,
            history_id,
            branch,
            members,
            removed: self.state.membership().removed().iter().copied().collect(),
            leader: if self.confirmations.is_behind(self.now_ms) || self.standing == Standing::Reverted {
                0
            } else {
                self.leader()
            },
            has_quorum: self.has_quorum(),
            last_term,
            last_index,
            alarms: alarms.into_iter().collect(),
            is_migrating: self.state.is_migrating(),
            is_fenced: self.health.is_fenced(),
            revision: self.state.revision(),
            applied_index: Some(self.state.applied_index()),
            applied_term: Some(self.state.applied_term()),
            missing_term,
            missing_index,
            archived_index: end.map_or(0, |end| end.index).max(archived),
            is_stopped: self.stop().is_some(),
            needs_replacement: is_outgrown || self.standing == Standing::Reverted || self.disks.loss.is_some(),
            is_lost: self.disks.loss.is_some(),
            knows_replicas: true,
            has_compaction: Some(self.config.duties.compaction),
            compression: Some(CompressionReport::of(&self.format.compression, allows_compression(&self.state))),
            db_bytes: Some(db_bytes(&self.state)),
            quota_bytes: self.config.quota_bytes,
            free_bytes: self.space.account.measured_free(),
            ..Report::default()
        };
        report.backup = end.map(|it| BackupEnd::of(&report, it.epoch.map_or(0, |it| it.term), it.index, it.revision));
        if let Some(stop) = self.stop() {
            let remedy = stop.remedy_for(report.is_lost);
            report.add(Finding::new(Condition::Outdated, format!("{} {remedy}", stop.explanation)));
        }
        for condition in Conditions::of(&self.published, self.now_ms).iter().filter(|it| *it != Condition::Outdated) {
            let mut finding = Finding::own(condition);
            if condition == Condition::SnapshotSpace {
                let bytes = self.published.facts.snapshot_lacks_bytes;
                finding.text += &format!(
                    " It needs {bytes} more bytes ({} MiB) to catch up. To accept puts, it must also keep its reserve \
                     free.",
                    bytes.div_ceil(1 << 20)
                );
            } else if condition == Condition::Fenced
                && (self.leader() == 0 || self.leads() || self.health.is_known_fenced(self.leader()))
            {
                finding.text = format!(
                    "{} A repair needs a leader with intact data. If none can be elected, salvage each member with \
                     `cetera util snapshot salvage` before you choose a copy.",
                    condition.row().message
                );
            } else if condition == Condition::DiskFull {
                let (store, reserve) = (self.state.store(), self.space.account.budget.reserve());
                let (is_compacted, view) = (store.compacted() == store.revision(), &self.published.view);
                let keys = view.totals_of_prefix(b"").keys;
                let deleted = view.records_of_prefix(b"").revisions - keys;
                // Nothing is reclaimed before a checkpoint, which needs all records on disk.
                let can_reclaim = !store.log().usage().lacks_space && self.space.account.has_room_without_keys();
                if is_compacted && keys == 0 || !can_reclaim {
                    finding.text = format!("{} {}", condition.row().message, Condition::DiskBehind.row().remedy);
                } else if is_compacted && deleted > 1 && !self.has_slices() {
                    finding.text += &format!(
                        " The compaction kept the {deleted} records of the latest delete. To free them, delete one \
                         more key and compact again."
                    );
                }
                if self.has_slices() {
                    finding.text += " A compaction is running, and may free enough.";
                }
                if let Some(free) = report.free_bytes.filter(|free| *free <= reserve) {
                    let (reserve, free) = (reserve.div_ceil(1 << 20), free >> 20);
                    finding.text += &format!(" Its reserve of {reserve} MiB must stay free, and it has {free} MiB.");
                }
            }
            report.add(finding);
        }
        self.config.joins.describe(&mut report);
        report
    }

    /// Returns whether this member is still in the term that its bootstrap or restore gave it.
    fn is_in_starting_term(&self) -> bool {
        let term = self.group.term();
        term == BOOTSTRAP_TERM
            || term.is_multiple_of(TERM_STEP)
                && self.group.last_term() == BOOTSTRAP_TERM
                && self.group.role() != Role::Candidate
                && self.hard_state().vote == self.config.member_id
    }

    fn has_quorum(&self) -> bool {
        let voters = self.progress().into_iter().filter(|progress| !progress.is_learner);
        let (active, silent): (Vec<_>, Vec<_>) = voters.partition(|voter| voter.is_active);
        self.leads()
            && self.mode == Mode::Running
            && active.len() >= silent.len()
            && !self.as_leader.is_unconfirmed
            && self.group.applied_in_term()
            && self.peers.history().is_decided()
            && !self.writes.has_unsynced_change()
    }

    /// Proposes the next change for an applicant, if there is one.
    pub(super) fn on_join(&mut self, ticket: Ticket, applicant: &Report, voters: &[Report], effects: &mut Effects) {
        self.auto.enter(self.group.term(), self.group.committed());
        let action = if self.state.is_migrating() {
            Err(JoinReply::refused(MIGRATING))
        } else if self.takes_actions() {
            self.auto.admit(applicant, voters, &self.state, &self.progress())
        } else {
            Err(JoinReply::in_progress())
        };
        let reply =
            action.map(|action| self.propose_action(&action, effects)).err().unwrap_or_else(JoinReply::in_progress);
        effects.replies.push((ticket, Reply::Join(JoinReply { applicant: applicant.member_id, ..reply }.into())));
    }

    /// Promotes or removes a learner that joined by itself. Called on every tick.
    pub(super) fn tend_learners(&mut self, effects: &mut Effects) {
        self.auto.enter(self.group.term(), self.group.committed());
        let is_fenced = |id| self.health.is_known_fenced(id);
        if self.auto.sample(&self.as_leader.progress, self.group.committed(), self.now_ms, is_fenced)
            && let Some(action) = self.auto.review_learners(&self.state, |id| !self.conditions_of(id).is_unreliable())
            && !self.state.is_migrating()
            && self.takes_actions()
        {
            self.propose_action(&action, effects);
        }
    }

    fn takes_actions(&mut self) -> bool {
        self.has_quorum() && !self.health.is_fenced() && self.group.takes_proposals() && self.takes_changes()
    }

    fn propose_action(&mut self, action: &Action, effects: &mut Effects) {
        effects.tally.initiatives.push(action.initiative(self.state.membership()));
        self.auto.proposed(action);
        // The next request or round repeats a change that is dropped.
        if let Some(request) = action.request() {
            let _ = self.group.propose([self.proposals.own_request(request).1]);
        } else if let Some(change) = action.entry(self.proposals.own_request_id()) {
            let _ = self.submit_change(&change);
        }
    }
}
