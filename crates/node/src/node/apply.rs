//! Applies committed entries to the state.
//!
//! Invariant: apply is total and deterministic. A rejected request produces the same `ApplyError` reply on every
//! member. Any other failure is [`Fatal`], except that corruption fences the member if another voter can repair it.

use bytes::Bytes;
use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::Cold;
use cetera_proto::raftpb;
use cetera_raft::{Entry, EntryKind};
use cetera_state::member::MemberChange;
use cetera_state::{LeaseEffect, Outcome};
use prost::Message as _;

use super::{Node, fatal, has_other_voter, log_bytes};
use crate::apply_queue::Next;
use crate::event::{Effects, Fatal, Reply};
use crate::health::Trust;
use crate::job::{Job, Loader};
use crate::limits;

impl Node {
    pub(super) fn apply_committed(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        if !self.apply_queue.take_due() {
            return Ok(());
        }
        while let Some(next) = self.next_to_apply() {
            match next {
                Next::Apply(entry) => self.apply_entry(&entry, effects)?,
                Next::Load(cold) => effects.jobs.push(Job::Load(cold, Loader::Apply)),
            }
        }
        self.group.applied(self.state.applied_index());
        self.peers.decide_from_log(&self.state);
        self.annotate_entries();
        Ok(())
    }

    fn next_to_apply(&mut self) -> Option<Next<Cold>> {
        // A broken state skips requests, so it reads no records.
        let is_broken = self.health.is_broken();
        self.apply_queue.next(
            self.now_ms,
            |request| if is_broken { None } else { self.state.cold_records(request) },
            |request| if is_broken { 0 } else { self.state.deletions(request) },
            self.config.long_deletions,
        )
    }

    /// Has new entries logged with this member's flags for as long as apply follows etcd's rules.
    pub(super) fn annotate_entries(&mut self) {
        self.group.annotate(if self.state.is_migrating() { self.migration.annotation.clone() } else { Bytes::new() });
    }

    fn apply_entry(&mut self, entry: &Entry, effects: &mut Effects) -> Result<(), Fatal> {
        self.before_entry(entry);
        match entry.kind {
            EntryKind::Normal if entry.data.is_empty() || self.health.is_broken() || self.skips(entry.index) => {
                self.state.skip(entry.index, entry.term, &entry.data);
            }
            EntryKind::Normal => {
                let is_awaited = |id| self.proposals.is_awaited(id);
                let earlier_events = self.events.len();
                let Entry { index, term, data, annotation, .. } = entry;
                let outcome = self.state.apply(*index, *term, data, annotation, &mut self.events, is_awaited);
                return self.after_request(entry, outcome, self.events.len() - earlier_events, effects);
            }
            EntryKind::ConfChange => self.apply_change(entry, effects)?,
            EntryKind::ConfChangeV2 => {
                return Err(Fatal(format!("entry {} has unsupported type ConfChangeV2", entry.index)));
            }
        }
        self.after_entry(entry);
        Ok(())
    }

    /// Accounts for an entry that the node's state does not contain yet.
    pub(super) fn before_entry(&mut self, entry: &Entry) {
        self.checkpoints.applied(log_bytes(entry));
        self.dirty = true;
        if entry.term > self.state.applied_term() {
            // Unapplied proposals from earlier terms were lost with the old leader, unless it is still forwarding them.
            self.proposals.expedite(entry.term, self.now_ms + self.config.lost_proposal_ms());
        }
    }

    /// Acts on the outcome of a request that produced this many `changes`.
    pub(super) fn after_request(
        &mut self,
        entry: &Entry,
        outcome: Result<Outcome, cetera_state::Fatal>,
        changes: usize,
        effects: &mut Effects,
    ) -> Result<(), Fatal> {
        let outcome = match outcome {
            Err(error) if error.is_corruption() && has_other_voter(&self.state, self.config.member_id) => {
                self.fence(Trust::Broken, effects);
                return Ok(());
            }
            outcome => outcome.map_err(fatal)?,
        };
        self.checkpoints.changed(log_bytes(entry), changes);
        effects.tally.applied(outcome.op, outcome.result.is_ok());
        if outcome.is_disputed {
            effects.tally.disputed.get_or_insert(entry.index);
        }
        if let Ok(applied) = &outcome.result
            && let Some(effect) = &applied.lease_effect
        {
            match effect {
                LeaseEffect::Granted { ttl, .. } => effects.tally.granted.push(*ttl),
                LeaseEffect::Revoked { .. } => effects.tally.revoked += 1,
                LeaseEffect::Checkpointed(_) => {}
            }
            let leads = self.leads();
            self.leases.applied(effect, leads, self.now_ms, &mut effects.replies);
        }
        effects.token_effects.extend(outcome.token_effect);
        if let Some(hash) = outcome.compaction_hash
            && self.state.store().log().live_bytes() <= limits::COMPACTION_HASH_BYTES_MAX
        {
            self.compaction.hashing();
            effects.jobs.push(Job::CompactionHash(Box::new(hash)));
        }
        // A write follows everything that was committed before it was proposed.
        if self.confirmations.is_urgent(self.now_ms)
            && let Some(sent_ms) = self.proposals.sent_ms(outcome.request_id)
        {
            self.confirmations.confirm(sent_ms);
        }
        if self.leases.revocation_applied(outcome.request_id) {
            effects.tally.expired += 1;
        } else if let Some(ticket) = self.proposals.applied(outcome.request_id, entry.data.len()) {
            effects.replies.push((ticket, Reply::Applied(outcome.result)));
        }
        self.after_entry(entry);
        Ok(())
    }

    fn after_entry(&mut self, entry: &Entry) {
        self.health.applied(&self.state);
        if self.leads()
            && !self.health.is_fenced()
            && entry.term == self.group.term()
            && self.leases.primary_in() != Some(entry.term)
        {
            self.leases.promote(entry.term, self.state.leases(), self.now_ms, self.config.election_ms);
        }
    }

    /// Injected bug: returns whether this member skips an entry that the others apply.
    fn skips(&self, index: u64) -> bool {
        is_injected(Bug::ApplyDependsOnMember) && index % 128 == self.config.member_id % 128
    }

    /// Applies a committed membership change, in the state first, then in the group.
    fn apply_change(&mut self, entry: &Entry, effects: &mut Effects) -> Result<(), Fatal> {
        let mut change = raftpb::ConfChange::decode(entry.data.clone()).map_err(fatal)?;
        let outcome =
            self.state.apply_conf_change(entry.index, entry.term, &change, &entry.annotation).map_err(fatal)?;
        self.health.memberships.changed(entry.index);
        self.fence_if_disputed(effects);
        if outcome.result.is_err() {
            // The group must still see the change as applied. A change to node 0 is a no-op.
            change.node_id = 0;
        }
        let conf_state = self.group.apply_conf_change(&change).map_err(Fatal)?;
        let miscounts = is_injected(Bug::RemovedMemberCounts) || is_injected(Bug::LearnerCounts);
        assert!(
            conf_state == outcome.conf_state || miscounts,
            "the Raft group and the state have different configurations: {conf_state:?}, {:?}",
            outcome.conf_state
        );
        // A removed member sends nothing more, so do not wait for it to time out.
        if let Ok(MemberChange::Removed(id)) = &outcome.result
            && *id != self.config.member_id
        {
            self.peer_gone(*id);
        }
        let reply = Reply::Changed { result: outcome.result, members: outcome.members };
        self.writes.reply_when_durable(outcome.request_id, reply);
        self.reply_to_changes(effects);
        Ok(())
    }

    pub(super) fn reply_to_changes(&mut self, effects: &mut Effects) {
        while let Some((id, reply)) = self.writes.next_durable() {
            effects.replies.extend(self.proposals.take_waiter(id).map(|ticket| (ticket, reply)));
        }
    }
}
