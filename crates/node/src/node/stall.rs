//! Keeps a long apply, such as a bulk delete, from causing an election or lease expiry.
//!
//! The node processes nothing while it applies an entry, and members take different times for the same entry. Before a
//! long apply, the node therefore hands the shell messages to repeat meanwhile: heartbeats from a leader, and heartbeat
//! responses from a follower. They carry no read context and no commit index, so they confirm nothing, and only reset
//! the receiver's timers. Renewals wait during such an apply, so the leader stops the lease clock for as long as it or
//! another voter is in one. A voter that replays a backlog does not count (see `busy.rs`).
//!
//! Invariant: both measures last at most as long as the apply can reasonably take, so a member that hangs is replaced.

use bytes::Bytes;
use cetera_proto::ceterapb::peer_message::Body;
use cetera_proto::raftpb::{self, MessageType};

use super::{Mode, Node};
use crate::event::{Effects, Keepalive};
use crate::limits;

/// Marks a repeated heartbeat response. It matches no read context, so older releases treat it as a plain response.
/// Its `index` is the last entry that the sender is applying.
pub const BUSY_CONTEXT: &[u8] = b"busy";

/// Returns the longest time that applying this many changes can reasonably take, in milliseconds.
fn stall_ms_max(changes: u64) -> u64 {
    (changes / limits::STALL_CHANGES_PER_MS).min(limits::STALL_MS_MAX)
}

impl Node {
    /// Prepares the messages to repeat while up to `changes` changes are applied, if that can take longer than a tick.
    pub(super) fn announce_stall(&mut self, changes: u64, effects: &mut Effects) {
        let (for_ms, from, leader) = (stall_ms_max(changes), self.config.member_id, self.group.leader());
        if for_ms <= self.config.tick_ms || leader == 0 || self.mode != Mode::Running {
            return;
        }
        self.confirmations.allow(for_ms);
        if self.group.is_alone() {
            return;
        }
        let mut indexes = self.apply_queue.entries().map(|entry| entry.index);
        let first = indexes.next().unwrap_or_default();
        let last = indexes.next_back().unwrap_or(first);
        self.as_leader.busy_members.expect_apply(first, for_ms, self.now_ms);
        let (kind, context, index) = match self.leads() {
            true => (MessageType::MsgHeartbeat, Bytes::new(), 0),
            false => (MessageType::MsgHeartbeatResp, Bytes::from_static(BUSY_CONTEXT), last),
        };
        let base = raftpb::Message {
            r#type: kind as i32,
            from,
            term: self.group.term(),
            context,
            index,
            ..Default::default()
        };
        let mut repeated = Effects::default();
        let members = self.state.members();
        for to in members.iter().map(|member| member.id).filter(|id| *id != from && (self.leads() || *id == leader)) {
            self.send(to, Body::Raft(raftpb::Message { to, ..base.clone() }), &mut repeated);
        }
        effects.keepalive = Some(Keepalive { messages: repeated.messages, every_ms: self.config.tick_ms, for_ms });
    }

    /// Stops the lease clock for the last two ticks if `message` says that its sender is in a long apply. Such messages
    /// come once per tick.
    pub(super) fn note_busy_member(&mut self, message: &raftpb::Message) {
        if message.r#type() != MessageType::MsgHeartbeatResp || message.context != BUSY_CONTEXT {
            return;
        }
        let is_voter = self.state.membership().get(message.from).is_some_and(|member| !member.is_learner);
        if is_voter && self.leads() && message.term == self.group.term() {
            let span_ms =
                self.as_leader.busy_members.grant(message.from, message.index, 2 * self.config.tick_ms, self.now_ms);
            if span_ms > 0 {
                self.leases.exclude(self.now_ms.saturating_sub(span_ms), self.now_ms);
            }
        }
    }

    /// Records how long this step may have taken, judging by its changes and its `revoked` leases.
    pub(super) fn note_applied_changes(&mut self, revoked: u64) {
        let summaries = self.events.iter().filter_map(|event| event.large.as_ref()).map(|large| large.summary());
        let changes = self.events.len() as u64 + summaries.map(|all| all.puts + all.deletes).sum::<u64>();
        self.clock.allow_stall(stall_ms_max(changes + revoked));
    }

    /// Stops the lease clock for the duration of the previous step, if that was a long apply.
    pub(super) fn end_stall(&mut self, now_ms: u64) {
        let stall_ms = self.clock.take_stall(now_ms - self.now_ms);
        if stall_ms > self.config.tick_ms {
            self.leases.exclude(now_ms - stall_ms, now_ms);
            self.confirmations.exclude(stall_ms);
        }
    }
}
