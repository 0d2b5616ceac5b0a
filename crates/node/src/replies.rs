//! Collects the replies that the node's components produce during a step.

use crate::event::{Refusal, Reply, Ticket};

/// Replies in delivery order.
pub(crate) type Replies = Vec<(Ticket, Reply)>;

/// Rejects all `tickets` for the same reason.
pub(crate) fn refuse_all(tickets: impl IntoIterator<Item = Ticket>, refusal: Refusal, replies: &mut Replies) {
    replies.extend(tickets.into_iter().map(|ticket| (ticket, Reply::Refused(refusal))));
}
