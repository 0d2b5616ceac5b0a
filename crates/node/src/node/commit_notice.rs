//! Sends the commit index to followers when no append carries it in time.

use cetera_raft::{CommitNotice, EntryKind};

use super::Node;
use crate::event::Effects;

impl Node {
    /// Broadcasts the commit index if a follower's client is waiting for it or no append has carried it in time.
    /// Returns whether it did.
    pub(super) fn broadcast_commit(&mut self, effects: &mut Effects) -> bool {
        let (notice, last_index) = (self.group.commit_notice(), self.group.last_index());
        let is_due = self.as_leader.commit_timer.is_due(notice, last_index, self.now_ms, &mut effects.wake_ms);
        if is_due {
            self.group.broadcast_commit();
        }
        is_due
    }

    /// Broadcasts the commit index before a slow apply, and returns whether it did. The followers then apply at the
    /// same time as the leader. Otherwise they would start when it has finished, and the stall would double.
    pub(super) fn broadcast_commit_before_slow_apply(&mut self, effects: &mut Effects) -> bool {
        if self.apply_queue.is_loading() {
            return false;
        }
        let requests = self.apply_queue.entries().filter(|entry| entry.kind == EntryKind::Normal);
        let deletions: u64 = requests.map(|entry| self.state.deletions(&entry.data)).sum();
        effects.is_slow = deletions >= self.config.long_deletions;
        self.announce_stall(deletions + self.apply_queue.len() as u64, effects);
        let broadcasts = effects.is_slow && self.group.commit_notice() != CommitNotice::Sent;
        if broadcasts {
            self.group.broadcast_commit();
        }
        broadcasts
    }
}
