//! Collects the replies that the node's components produce during a step.

use crate::event::{Rejection, Reply, Ticket};

/// Replies in delivery order.
pub(crate) type Replies = Vec<(Ticket, Reply)>;

pub(crate) fn reject_all(tickets: impl IntoIterator<Item = Ticket>, rejection: Rejection, replies: &mut Replies) {
    replies.extend(tickets.into_iter().map(|ticket| (ticket, Reply::Rejected(rejection))));
}
