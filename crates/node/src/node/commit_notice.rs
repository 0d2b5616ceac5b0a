//! Sends the commit index to followers when no append carries it in time.

use cetera_raft::{CommitNews, EntryKind};

use super::Node;
use crate::event::Effects;
use crate::limits;

impl Node {
    /// Broadcasts the commit index if a follower's client is waiting for it or no append has carried it in time.
    /// Returns whether it did.
    pub(super) fn tell_commit(&mut self, effects: &mut Effects) -> bool {
        let due_ms = match self.group.commit_news() {
            CommitNews::Told => None,
            CommitNews::Awaited => Some(self.now_ms),
            CommitNews::MayWait => Some(self.tell_ms.unwrap_or(self.now_ms + limits::COMMIT_RIDES_MS)),
        };
        self.tell_ms = due_ms.filter(|due| *due > self.now_ms);
        effects.wake_ms = [effects.wake_ms, self.tell_ms].into_iter().flatten().min();
        let is_due = due_ms.is_some() && self.tell_ms.is_none();
        if is_due {
            self.group.tell_commit();
        }
        is_due
    }

    /// Broadcasts the commit index before a slow apply, and returns whether it did. The followers then apply at the
    /// same time as the leader. Otherwise they would time out on this leader, and later on its successor.
    pub(super) fn tell_before_long(&mut self, effects: &mut Effects) -> bool {
        if self.group.is_alone() {
            return false;
        }
        let requests = self.committed.iter().flatten().filter(|entry| entry.kind == EntryKind::Normal);
        let deletions: u64 = requests.map(|entry| self.state.deletions(&entry.data)).sum();
        effects.takes_long = deletions >= self.config.long_deletions;
        let tells = effects.takes_long && self.group.commit_news() != CommitNews::Told;
        if tells {
            self.group.tell_commit();
        }
        tells
    }
}
