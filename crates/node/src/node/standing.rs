//! Connects the loop to [`crate::standing`]: gathers the evidence, and acts on the decision.

use std::sync::Arc;

use cetera_proto::raftpb::{self, MessageType};
use cetera_raft::EntryKind;

use super::{Mode, Node, was_removed};
use crate::event::Effects;
use crate::history::bootstrap::term_after;
use crate::history::{Conflict, History};
use crate::limits;
use crate::standing::{ArchiveEvidence, Cause, Evidence, Own, Position, Standing, Stop, decide};

impl Node {
    /// Calls `read` with the evidence and a description of this member's data.
    pub(super) fn with_evidence<T>(&self, read: impl FnOnce(&Evidence, &Own) -> T) -> T {
        let members = self.state.members();
        let own = Own {
            member_id: self.config.member_id,
            members: &members,
            history: self.peers.history(),
            term: self.group.term(),
            last: Position(self.group.last_term(), self.group.last_index()),
            applied_index: self.state.applied_index(),
            epochs: self.state.epochs(),
            revision: self.state.revision(),
            elapsed_ms: self.elapsed_ms(),
            stranded_ms: limits::ISOLATION_ELECTIONS * self.config.election_ms,
        };
        read(&self.evidence, &own)
    }

    pub(super) fn elapsed_ms(&self) -> u64 {
        self.started_ms.map_or(0, |started_ms| self.now_ms - started_ms)
    }

    pub(super) fn on_archive(&mut self, archive: ArchiveEvidence, effects: &mut Effects) {
        if archive.previous_term > self.group.term() && self.mode == Mode::Running {
            self.group.raise_term(term_after(archive.previous_term));
        }
        if archive.is_term_only {
            // The election may begin. The comparison follows once the history has an ID.
            self.evidence.patience.archive_ms = Some(0);
        } else {
            self.evidence.archive = Some(archive);
        }
        self.settle_standing(effects);
    }

    /// Decides again, and enforces the result.
    pub(super) fn settle_standing(&mut self, effects: &mut Effects) {
        self.evidence.has_started |= self.group.leader() != 0 && self.evidence.reverted_term < self.group.term();
        if self.evidence.awaits_archive() {
            // A conversion from etcd is the operator's choice, whatever the archive holds.
            self.evidence.is_verified = self.state.is_migrating() || self.with_evidence(Evidence::archive_agrees);
        }
        let standing = self.with_evidence(decide);
        self.group.hold(standing != Standing::Current);
        if standing == self.standing {
            return;
        }
        match &standing {
            Standing::Stopped(stop) if stop.cause != Cause::Outdated => {
                if self.evidence.recorded.replace(Arc::clone(stop)).is_none() {
                    self.peers.record(stop);
                }
                self.halt(Mode::Superseded, effects);
            }
            Standing::Current if self.mode == Mode::Running && self.group.is_sole_voter() => self.group.campaign(),
            _ => {}
        }
        self.standing = standing;
    }

    /// Asks for a step at the end of a sole voter's wait, which may be shorter than a tick.
    pub(super) fn wake_after_inquiry(&self, effects: &mut Effects) {
        let end_ms = self.started_ms.unwrap_or(self.now_ms) + self.evidence.patience.callers_ms;
        if self.standing == Standing::Inquiring && self.now_ms < end_ms {
            effects.wake_ms.get_or_insert(end_ms);
        }
    }

    pub(super) fn stop(&self) -> Option<&Arc<Stop>> {
        if let Standing::Stopped(stop) = &self.standing { Some(stop) } else { None }
    }

    /// Returns whether this member's standing lets it process a Raft message.
    pub(super) fn heeds(&mut self, message: &raftpb::Message, effects: &mut Effects) -> bool {
        let has_lost = || self.evidence.lacks_lost_entries(self.group.last_term());
        match message.r#type() {
            // The lost part of the log spanned more terms than the member has skipped.
            MessageType::MsgHeartbeat if message.commit > self.group.last_index() && has_lost() => {
                self.group.raise_term(message.term + 1);
            }
            // Every lost entry that was committed precedes this leader's first one.
            MessageType::MsgApp if !self.evidence.lacks_lost_entries(message.term.saturating_sub(1)) && has_lost() => {
                self.evidence.await_term(message.term);
                self.peers.await_term(message.term);
            }
            MessageType::MsgPreVote | MessageType::MsgVote if has_lost() => return false,
            // Without `auto`, the group stops the member, because only an operator can replace it.
            MessageType::MsgHeartbeat
                if self.config.joins.is_auto
                    && message.term >= self.group.term()
                    && message.commit > self.group.last_index() =>
            {
                self.evidence.reverted_term = self.evidence.reverted_term.max(message.term);
            }
            MessageType::MsgPreVote | MessageType::MsgVote => {
                self.settle_standing(effects);
                let candidate = Position(message.log_term, message.index);
                // The group rejects a log that is shorter than its own, and that response informs the candidate.
                let is_outdated =
                    self.with_evidence(|evidence, own| (own.last..evidence.floor(own)).contains(&candidate));
                if is_outdated || self.standing == Standing::Inquiring || self.mode != Mode::Running {
                    return false;
                }
            }
            _ => {}
        }
        !(1..=self.evidence.reverted_term).contains(&message.term)
    }

    /// Notes a member of `history` that this one does not list, or whose log has forked. A sole voter takes part in
    /// every change of its cluster, so its data must then be an old copy.
    pub(super) fn note_stranger(&mut self, history: History) {
        let own = self.peers.history();
        // After a power loss, the entry that added the caller may be in the log, but not known to be committed.
        let mut unapplied = (self.state.applied_index() + 1..=self.group.last_index()).map(|at| self.group.entry(at));
        self.evidence.is_outgrown |= own.is_unique()
            && history == own
            && self.group.is_sole_voter()
            && unapplied.all(|entry| entry.is_some_and(|entry| entry.kind == EntryKind::Normal));
    }

    pub(super) fn note_conflict(&mut self, member: u64, history: History) {
        // As in the transport, a removed member is no witness: this log already continues without it.
        if self.peers.conflict_of(member) == Some(Conflict::Forked) && !was_removed(&self.state, member) {
            self.note_stranger(history);
        }
    }
}
