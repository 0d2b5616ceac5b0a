//! Models the checks that the server's peer transport makes before it accepts a connection.

use cetera_node::Event;
use cetera_node::history::History;
use cetera_proto::ceterapb::PeerMessage;

use super::World;

impl World {
    /// Whether the receiver accepts a message. It rejects one for another member or cluster ID. It also rejects a
    /// removed or unknown sender of another history, which learns why. All members pass unless a runbook has set their
    /// flags.
    pub(super) fn handshake(&mut self, from: usize, to: usize, message: &PeerMessage) -> bool {
        let (Some(node), Some(flags)) = (self.hosts[to].node(), &self.hosts[from].flags) else { return true };
        let receiver = node.published();
        if (receiver.member_id, receiver.cluster_id) != (message.to, flags.cluster_id) {
            return false;
        }
        let (own, theirs) = (receiver.history.history, History::of(message.history.as_ref()));
        let is_known = receiver.members.iter().any(|member| member.id == message.from);
        let is_removed = receiver.removed_members.contains(&message.from);
        // Without `auto`, the server exits when it is dropped. Here it runs on, which tests the node's own checks.
        let is_foreign = match is_removed && self.hosts[from].auto.is_some() {
            true => !theirs.accepts_removal_by(own),
            false => !is_known && own.conflict_with(theirs).is_some() || is_removed && !theirs.accepts_removal_by(own),
        };
        if is_foreign && self.core.ids[from] == message.from {
            self.hosts[from].send(Event::PeerForeign(message.to), &mut self.core);
        }
        // This is how an `auto` member learns of a removal that is not in its own log.
        if !is_foreign
            && is_removed
            && let Some(shell) = self.hosts[from].shell()
        {
            shell.is_rejected |= self.core.ids[from] == message.from;
            if self.core.ids[from] == message.from && own.conflict_with(theirs).is_some() {
                self.hosts[from].send(Event::Dropped(own), &mut self.core);
            }
            return false;
        }
        !is_foreign
    }
}
