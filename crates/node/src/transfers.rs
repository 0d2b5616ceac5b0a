//! Tracks the requests that wait for a leadership transfer (M-7, R-4).
//!
//! The `raft` library performs the transfer: it brings the target up to date, then tells it to campaign immediately. If
//! that fails, for example because the target is down, the library gives up after an election timeout and the request
//! fails.

use crate::event::{Rejection, Reply, Ticket};
use crate::replies::{Replies, reject_all};

#[derive(Debug, Default)]
pub(crate) struct Transfers(Vec<Transfer>);

#[derive(Copy, Clone, Debug)]
struct Transfer {
    ticket: Ticket,
    to: u64,
    deadline_ms: u64,
}

impl Transfers {
    pub(crate) fn wait(&mut self, ticket: Ticket, to: u64, deadline_ms: u64) {
        self.0.push(Transfer { ticket, to, deadline_ms });
    }

    /// Responds to the requests whose transfer has ended. `transferring` is the target of this leader's current
    /// transfer, if any.
    pub(crate) fn settle(
        &mut self,
        leader: u64,
        member_id: u64,
        transferring: Option<u64>,
        now_ms: u64,
        replies: &mut Replies,
    ) {
        self.0.retain(|&Transfer { ticket, to, deadline_ms }| {
            let abandoned = leader == member_id && transferring != Some(to);
            let reply = if leader == to {
                Reply::Transferred(leader)
            } else if abandoned || deadline_ms <= now_ms {
                Reply::Rejected(Rejection::Timeout)
            } else {
                return true;
            };
            replies.push((ticket, reply));
            false
        });
    }

    pub(crate) fn reject(&mut self, rejection: Rejection, replies: &mut Replies) {
        reject_all(self.0.drain(..).map(|transfer| transfer.ticket), rejection, replies);
    }
}
