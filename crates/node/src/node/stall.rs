//! Discounts the time that members spend on applying many changes.
//!
//! The leader stops the lease clock while renewals cannot be processed: during a step of its own with many changes, and
//! while a voter of an older release, which processes nothing during a bulk delete, reports one. A voter that replays a
//! backlog does not count (see `busy.rs`).
//!
//! Invariant: no more time is discounted than the apply can reasonably take.

use cetera_proto::raftpb::{self, MessageType};

use super::Node;
use crate::limits;

/// Marks the heartbeat response that an older release repeats during a long apply. Its `index` is the last entry that
/// the sender is applying.
pub const BUSY_CONTEXT: &[u8] = b"busy";

/// Returns the longest time that applying this many changes can reasonably take, in milliseconds.
pub(super) fn stall_ms_max(changes: u64) -> u64 {
    (changes / limits::STALL_CHANGES_PER_MS).min(limits::STALL_MS_MAX)
}

impl Node {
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

    /// Stops the lease clock for the duration of the previous step, if that applied many changes. Neither such a step
    /// nor a long apply makes this member stale.
    pub(super) fn end_stall(&mut self, now_ms: u64) {
        let stall_ms = self.clock.take_stall(now_ms - self.now_ms);
        if stall_ms > self.config.tick_ms {
            self.leases.exclude(now_ms - stall_ms, now_ms);
            self.confirmations.exclude(stall_ms);
        } else if self.lending.excused_since_ms(now_ms).is_some() {
            self.confirmations.exclude(now_ms - self.now_ms);
        }
    }
}
