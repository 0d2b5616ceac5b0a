//! What the loop does when another member's state becomes this one's.
//!
//! For a member that lags the group decides. Then one rename makes the new state the durable one, and only after it anything
//! of that step leaves. Whoever waits here for the outcome of an entry that the snapshot skipped is told that it is unknown;
//! watchers read from the history of the new state what they were not told.
//!
//! A member whose state went wrong keeps its raft log, and the group takes no part: entries behind the snapshot that memory
//! does not hold any more are read from the disk and applied to it beside the node, the rest in one step; then one rename
//! makes the state this member's. A crash before it leaves the old state, one after it the new one with the same entries to
//! apply.

use std::collections::BTreeSet;

use cetera_plant::{Bug, is_planted};
use cetera_proto::raftpb;
use cetera_state::State;
use cetera_state::auth::TokenEffect;

use super::{Mode, Node, fatal};
use crate::event::{Effects, Fatal, Refusal};
use crate::history::History;
use crate::job::{CatchUp, Job};

impl Node {
    /// Whether it is the message of a snapshot that is not committed here yet.
    pub(super) fn is_new_snapshot(&self, message: &raftpb::Message) -> bool {
        let metadata = message.snapshot.as_ref().and_then(|snapshot| snapshot.metadata.as_ref());
        message.r#type() == raftpb::MessageType::MsgSnap
            && metadata.is_none_or(|metadata| metadata.index > self.group.committed())
    }

    /// The group took the snapshot of this index and term over: so does everything else.
    pub(super) fn take_over(
        &mut self,
        metadata: &raftpb::SnapshotMetadata,
        effects: &mut Effects,
    ) -> Result<(), Fatal> {
        let snapshot = self.incoming.take_offered(metadata);
        let snapshot = snapshot.ok_or_else(|| Fatal("the group took a snapshot over that was not received".into()))?;
        self.peers.state_replaced(History::of(snapshot.history()));
        let (state, log) = snapshot.commit().map_err(fatal)?;
        self.replace_state(state, (metadata.index, log), effects);
        Ok(())
    }

    /// Goes on with the state that this member was given in place of a wrong one, if it still needs it.
    pub(super) fn take_replacement(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        let Some(mut given) = self.incoming.replacement.take() else { return Ok(()) };
        // The next start must find the write-ahead log behind it, too.
        let follows = self.retention.wal.range().0 <= given.index() + 1 && self.checkpoints.index() <= given.index();
        if self.mode != Mode::Running || !self.health.is_fenced() || given.log() <= self.checkpoints.log() || !follows {
            return Ok(());
        }
        let (next, applied) = (given.state().applied_index() + 1, self.state.applied_index());
        if next > applied + 1 || self.leads() || self.quarantine.is_pending() {
            self.incoming.replacement = Some(given);
            return Ok(());
        }
        let through = self.group.dropped();
        if next <= through {
            effects.jobs.push(Job::CatchUp(CatchUp { given, wal: self.retention.wal.clone(), through }));
            return Ok(());
        }
        for index in next..=applied {
            let entry = self.group.entry(index).expect("memory holds what it did not drop");
            if given.apply(&entry).is_err() {
                // It went wrong, too. The leader hears that this member is still fenced.
                return Ok(());
            }
        }
        if !self.may_repair(given.state().store().compacted(), self.state.store().compacted()) {
            return Ok(());
        }
        let index = given.index();
        self.peers.state_replaced(History::of(given.history()));
        let (state, log) = given.commit().map_err(fatal)?;
        if !is_same(&state.conf_state(), &self.group.conf_state()) {
            return Err(Fatal("this member had gone wrong about who the others are; start it again".into()));
        }
        self.replace_state(state, (index, log), effects);
        // With a checkpoint the write-ahead log lets go of what was kept for this.
        self.checkpoints.hurry(&self.published.view);
        Ok(())
    }

    /// This state is the member's now, whose checkpoint is at `index` over revision log `log`.
    fn replace_state(&mut self, state: State, (index, log): (u64, u32), effects: &mut Effects) {
        let before = std::mem::replace(&mut self.state, state);
        if is_planted(Bug::SnapshotKeepsRoles) {
            self.state.keep_roles(&before);
        }
        drop(before);
        self.state_replaced = true;
        self.dirty = true;
        // Jobs under way are over the state that was replaced: what they bring is void.
        if self.checkpoints.state_replaced(index, log) {
            self.outgoing.made(None, self.now_ms);
        }
        self.compaction.state_replaced();
        self.outgoing.drop_made();
        self.retention.holds = false;
        self.demote_lessor(effects);
        self.events.clear();
        // Nobody here saw who logged in, and who lost the right to, in the entries that were skipped.
        effects.token_effects.push(TokenEffect::AllRevoked);
        self.proposals.refuse_proposed(Refusal::Timeout, &mut effects.replies);
        effects.jobs.push(Job::RemoveOlder { index, log, evidence: self.health.is_fenced() });
        self.health.state_replaced(self.now_ms);
        self.group.bar(false);
    }
}

fn is_same(one: &raftpb::ConfState, other: &raftpb::ConfState) -> bool {
    let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
    set(&one.voters) == set(&other.voters) && set(&one.learners) == set(&other.learners)
}
