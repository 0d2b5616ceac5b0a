//! Connects the loop to [`crate::history`]: filters and stamps messages, and has the first leader commit the history's ID.

use cetera_proto::ceterapb::{DiskStatus, HistoryStamp, PeerMessage, peer_message::Body};
use cetera_proto::etcdserverpb::{self as pb, alarm_request::AlarmAction};
use cetera_proto::raftpb::MessageType;

use super::{Mode, Node, fatal};
use crate::event::{Effects, Fatal};
use crate::history::{Admission, Conflict, History};
use crate::limits;
use crate::standing::{Evidence, Standing};

/// Returns whether only a leader or a candidate sends such a message.
pub(super) fn claims_leadership(body: Option<&Body>) -> bool {
    use MessageType::{MsgApp, MsgHeartbeat, MsgPreVote, MsgSnap, MsgVote};
    matches!(body, Some(Body::Raft(it)) if matches!(it.r#type(), MsgApp | MsgHeartbeat | MsgSnap | MsgPreVote | MsgVote))
}

impl Node {
    /// Returns whether this member may act on a message or a snapshot with this stamp. `leads` says whether the sender
    /// is a leader or a candidate.
    pub(super) fn admits(&mut self, from: u64, stamp: Option<&HistoryStamp>, leads: bool) -> bool {
        // A follower may lag too far to know that this member once had data, so adopting its ID would hide the loss.
        // A log with more than the bootstrap entries, whose term is 1, shows that nothing was lost.
        let may_adopt = leads || self.group.last_term() > 1;
        let admission = self.peers.admit(from, stamp, may_adopt, &self.state, self.now_ms);
        if self.standing != Standing::Current {
            // A member that was wiped or restored since then was still right about its former log.
            let has_forked = History::of(stamp).is_decided()
                && matches!(self.peers.conflict_of(from), Some(Conflict::Forked | Conflict::Reported));
            self.evidence.retract(has_forked.then_some(from), self.state.epochs(), self.state.applied_index());
        }
        // A joiner has just learned that etcd wrote the log that it will replay.
        if self.peers.history().is_from_etcd() && !self.state.is_migrating() && self.state.feature_level() == 0 {
            self.state.begin_migration();
            self.annotate_entries();
            self.dirty = true;
        }
        match stamp {
            Some(stamp) if admission == Admission::Ignore => self.note_conflict(from, History::of(Some(stamp))),
            Some(stamp) if self.state.membership().get(from).is_some() => {
                self.evidence.heard(from, stamp);
                if stamp.awaits_archive {
                    self.evidence.relay_ms = self.elapsed_ms();
                }
            }
            _ => {}
        }
        admission == Admission::Accept
    }

    /// Sends a message. A member of another history gets an empty message in place of each state report, and nothing else.
    pub(super) fn send(&self, to: u64, body: Body, effects: &mut Effects) {
        match body {
            body if !self.peers.is_foreign(to) => effects.messages.push(self.message(to, Some(body))),
            Body::StateReport(_) => self.greet(to, effects),
            _ => {}
        }
    }

    pub(super) fn greet(&self, to: u64, effects: &mut Effects) {
        effects.messages.push(self.message(to, None));
    }

    fn message(&self, to: u64, body: Option<Body>) -> PeerMessage {
        let is_starting = !self.evidence.has_started;
        let relayed = if is_starting { self.with_evidence(Evidence::relay) } else { HistoryStamp::default() };
        let stamp = HistoryStamp {
            awaits_archive: relayed.awaits_archive,
            archived_term: relayed.archived_term,
            archived_index: relayed.archived_index,
            is_starting,
            is_behind: is_starting && matches!(self.standing, Standing::Behind | Standing::Stopped(_)),
            is_verified: self.evidence.is_verified,
            ..self.peers.stamp(to, &self.state)
        };
        let disk = DiskStatus { room: self.space.report(body.as_ref()), ..self.disks.own() };
        PeerMessage { from: self.config.member_id, to, body, history: Some(stamp), disk: Some(disk) }
    }

    /// A starting member greets the others on every tick, so that conflicts and newer logs surface before an election.
    pub(super) fn greet_while_starting(&self, effects: &mut Effects) {
        if !self.peers.history().is_decided() || !self.evidence.has_started && self.evidence.patience.voters_ms > 0 {
            for member in self.state.members().iter().filter(|member| member.id != self.config.member_id) {
                self.greet(member.id, effects);
            }
        }
    }

    /// A superseded member keeps greeting the others of its history, which may have no access to the archive.
    pub(super) fn warn_of_successor(&self, effects: &mut Effects) {
        if self.with_evidence(Evidence::relays_successor) {
            let members = self.state.members();
            let others = members.iter().filter(|it| it.id != self.config.member_id && !self.peers.is_foreign(it.id));
            others.for_each(|member| self.greet(member.id, effects));
        }
    }

    /// Proposes a random request if this member leads a history without an ID. Returns whether it did.
    pub(super) fn propose_history_id(&mut self) -> bool {
        let term = self.group.term();
        if self.peers.history().is_decided()
            || self.mode != Mode::Running
            || !self.leads()
            || self.as_leader.id_term == term
        {
            return false;
        }
        // Listing alarms changes nothing, and needs no feature level.
        let alarm = pb::AlarmRequest { action: AlarmAction::Get as i32, member_id: self.config.nonce, alarm: 0 };
        let request = pb::InternalRaftRequest { alarm: Some(Box::new(alarm)), ..Default::default() };
        let (_, request) = self.proposals.own_request(request);
        let proposed = self.group.propose([request]).is_ok();
        if proposed {
            self.as_leader.id_term = term;
        }
        proposed
    }

    /// Makes the commit index durable without waiting for the next entry. Otherwise the last entries would look
    /// uncommitted after a restart, and a majority that was rolled back to old copies could replace them.
    pub(super) fn record_commit(&mut self, effects: &mut Effects) {
        if self.mode == Mode::Running && !self.group.is_alone() {
            effects.wal.extend(self.writes.write_commit(self.now_ms));
        }
    }

    /// Saves a newly decided ID. If there is no space for it, nothing that depends on it may leave this member.
    pub(super) fn save_history(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        match self.peers.save() {
            Err(error) if cetera_storage::vfs::is_disk_full(&error) => {
                self.halt_for_space(effects);
                (effects.messages, effects.snapshots, effects.wal) = Default::default();
                Ok(())
            }
            saved => saved.map_err(fatal),
        }
    }

    /// Saves a newly decided ID and updates the published status. Must run before the effects of a step are carried out.
    pub(super) fn settle_history(&mut self, effects: &mut Effects) -> Result<(), Fatal> {
        self.save_history(effects)?;
        let has_published =
            || self.state.membership().get(self.config.member_id).is_some_and(|own| !own.client_urls.is_empty());
        let is_current = self.leader() != 0 && self.state.applied_term() == self.group.term() && has_published();
        let (stop, awaits_archive) = (self.stop().cloned(), self.evidence.awaits_archive());
        self.dirty |= self.peers.review((self.is_stranded(), is_current), stop, awaits_archive, self.now_ms);
        Ok(())
    }

    /// Returns whether this member has had no leader for longer than an election may take.
    pub(super) fn is_stranded(&self) -> bool {
        let patience_ms = limits::ISOLATION_ELECTIONS * self.config.election_ms;
        self.leader() == 0 && self.now_ms >= self.leader_since_ms + patience_ms
    }
}
