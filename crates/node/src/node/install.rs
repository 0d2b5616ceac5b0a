//! Installs a state received from another member.
//!
//! For a lagging member, the Raft group decides whether to accept the snapshot. A single rename then makes the new
//! state durable, before any effect of that step is performed. Pending proposals fail with an unknown outcome, because
//! the snapshot may cover their entries. Watchers read the changes that they missed from the new state's history.
//!
//! A fenced member keeps its Raft log, and the group is not involved. The entries after the snapshot are applied to the
//! new state: by a background job if they must be read from disk, and the rest in one step. A single rename then
//! installs it.
//!
//! Invariants:
//!
//! - A crash before the rename leaves the old state. A crash after it leaves the new state, with the same entries to
//!   apply.
//! - A member installs a replacement state only if its own log continues from it.
//! - Entries that a snapshot replaced are never applied, sent or used in a vote again.

use std::collections::BTreeSet;

use cetera_bugs::{Bug, is_injected};
use cetera_proto::raftpb;
use cetera_state::State;
use cetera_state::auth::TokenEffect;
use cetera_storage::vfs::is_disk_full;

use super::{Mode, Node, fatal};
use crate::event::{Effects, Fatal, Rejection};
use crate::health::Trust;
use crate::history::History;
use crate::history::bootstrap::first_offered;
use crate::job::{CatchUp, Job};
use crate::snapshot::{PreparedSnapshot, Repair, RepairTarget, SnapshotError};

impl Node {
    /// Returns whether the current step has replaced the state.
    pub(crate) fn is_installing(&self) -> bool {
        self.state_replaced
    }

    /// Returns whether `message` announces a snapshot beyond this member's commit index.
    pub(super) fn is_new_snapshot(&self, message: &raftpb::Message) -> bool {
        let metadata = message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref());
        message.r#type() == raftpb::MessageType::MsgSnap
            && metadata.is_none_or(|metadata| metadata.index > self.group.committed())
    }

    /// Queues a received snapshot, unless it lacks a compaction that this member applied earlier. This member may then
    /// have the only copy of restored data (see [`Node::may_repair`]), so it fences itself instead of catching up.
    pub(super) fn snapshot_arrived(&mut self, snapshot: Box<PreparedSnapshot>, effects: &mut Effects) {
        let catches_up = !snapshot.is_resync() && snapshot.index() >= self.state.applied_index();
        if !catches_up || self.may_repair(snapshot.state().store().compacted(), self.state.store().compacted()) {
            self.incoming.arrived(snapshot);
        } else if !self.health.is_fenced() {
            self.fence(Trust::Faulty, effects);
        }
    }

    /// Installs the snapshot that the group has accepted.
    pub(super) fn install_snapshot(
        &mut self,
        metadata: &raftpb::SnapshotMetadata,
        effects: &mut Effects,
    ) -> Result<(), Fatal> {
        let snapshot = self.incoming.take_offered(metadata);
        let snapshot = snapshot.ok_or_else(|| Fatal("Raft accepted a snapshot that was never received".into()))?;
        match self.commit_snapshot(*snapshot, effects)? {
            Some((state, log)) => self.replace_state(state, (metadata.index, log), effects)?,
            None => self.space.has_missed_snapshot = true,
        }
        // The snapshot covers any entries that waited for their records.
        self.apply_queue.clear();
        Ok(())
    }

    /// Makes a snapshot the durable state. Without space for that, the member halts and keeps the files of both states,
    /// as in a crash at this point.
    fn commit_snapshot(
        &mut self,
        snapshot: PreparedSnapshot,
        effects: &mut Effects,
    ) -> Result<Option<(State, u32)>, Fatal> {
        let history = History::of(snapshot.history());
        match snapshot.commit() {
            Ok(committed) => {
                self.peers.state_replaced(history);
                Ok(Some(committed))
            }
            Err(SnapshotError::Io { error, .. }) if is_disk_full(&error) => {
                self.halt_for_space(effects);
                Ok(None)
            }
            Err(error) => Err(fatal(error)),
        }
    }

    /// Catches up and installs the replacement state, if this member is fenced and has received one.
    pub(super) fn take_replacement(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        if !self.incoming.has_replacement() || self.lending.is_lent() {
            return Ok(());
        }
        let target = RepairTarget {
            needs_repair: self.mode == Mode::Running && self.health.is_fenced(),
            must_wait: self.leads() || self.quarantine.is_pending(),
            applied_index: self.state.applied_index(),
            checkpoint_index: self.checkpoints.index(),
            first_wal_index: self.retention.wal().range().0,
            log: self.checkpoints.log(),
        };
        let replacement = match self.incoming.next_repair(&target, &self.group, &self.format.compression) {
            Some(Repair::Install(replacement)) => replacement,
            Some(Repair::CatchUp(replacement, through)) => {
                effects.jobs.push(Job::CatchUp(CatchUp { replacement, wal: self.retention.wal().clone(), through }));
                return Ok(());
            }
            None => return Ok(()),
        };
        if !self.may_repair(replacement.state().store().compacted(), self.state.store().compacted()) {
            return Ok(());
        }
        let index = replacement.index();
        let Some((state, log)) = self.commit_snapshot(*replacement, effects)? else { return Ok(()) };
        if !is_same(&state.conf_state(), &self.group.conf_state()) {
            return Err(Fatal("the repaired state has a different membership; restart this member".into()));
        }
        self.replace_state(state, (index, log), effects)?;
        // The new state may have restored data that the log does not describe.
        self.group.withhold((first_offered(self.peers.history(), self.retention.wal()) - 1).min(index));
        // A checkpoint releases the write-ahead log entries that were retained for the repair.
        self.checkpoints.expedite(&self.published.view);
        Ok(())
    }

    /// Switches to `state`, whose checkpoint is at `index` with revision log `log`.
    fn replace_state(
        &mut self,
        mut state: State,
        (index, log): (u64, u32),
        effects: &mut Effects,
    ) -> Result<(), Fatal> {
        state.store_mut().log_mut().defer_writes().map_err(fatal)?;
        state.store_mut().log_mut().set_compression(self.format.compression.clone());
        effects.jobs.extend(self.format.follow(&state, self.now_ms).then_some(Job::RaiseFormat));
        let before = std::mem::replace(&mut self.state, state);
        if is_injected(Bug::SnapshotKeepsRoles) {
            self.state.keep_roles(&before);
        }
        drop(before);
        self.state_replaced = true;
        self.space.account.store_replaced(self.state.store().log().usage());
        self.incoming.installed(self.health.is_fenced());
        self.dirty = true;
        // Jobs in flight belong to the old state, so their results must be discarded.
        if self.checkpoints.state_replaced(index, log) {
            self.outgoing.on_created(None, self.now_ms);
        }
        self.compaction.state_replaced();
        self.outgoing.drop_current();
        self.retention.state_replaced();
        self.demote_lessor(effects);
        self.events.clear();
        // This member did not see the logins and revocations in the skipped entries, so it revokes all simple tokens.
        effects.token_effects.push(TokenEffect::AllRevoked);
        self.proposals.reject_proposed(Rejection::Timeout, &mut effects.replies);
        effects.jobs.push(Job::RemoveOlder { index, log, evidence: self.health.is_fenced() });
        self.health.state_replaced(self.state.applied_index(), self.now_ms);
        self.annotate_entries();
        self.group.bar(false);
        Ok(())
    }
}

fn is_same(one: &raftpb::ConfState, other: &raftpb::ConfState) -> bool {
    let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
    set(&one.voters) == set(&other.voters) && set(&one.learners) == set(&other.learners)
}
