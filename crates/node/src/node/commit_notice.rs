//! Sends the commit index to followers when no append carries it in time.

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
}
