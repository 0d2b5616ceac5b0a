//! Holds outgoing messages until the state that they depend on is durable.
//!
//! Invariant: a message that asserts something about the log or a vote (an append response, a vote request or a vote)
//! is sent only when its ready and all earlier ones are durable. Otherwise a crash could falsify it.
//!
//! Heartbeat responses, pre-vote requests, read-index traffic and forwarded proposals are sent at once, so liveness and
//! reads never wait for an fsync. A heartbeat response asserts only that the sender has not yet voted in a later term,
//! which no crash can change.
//!
//! A leader's messages wait only for its term. With several voters, the term is durable long before the member
//! leads, but a sole voter leads as soon as it campaigns. If a crash then lost that term, a learner that had already
//! seen it would confuse the entries of a later leader in the same term with those of the first.

use std::collections::VecDeque;

use cetera_bugs::{Bug, is_injected};
use cetera_proto::raftpb::{Message, MessageType};

#[derive(Debug, Default)]
pub(crate) struct Outbox {
    held: VecDeque<(u64, Vec<Message>)>,
    /// A leader's messages, which wait only for its term to be durable.
    of_new_term: Vec<Message>,
    /// Number of the last ready that changed the term or vote.
    vote_changed_in: u64,
    /// All readies up to this one are durable.
    persisted: u64,
}

impl Outbox {
    pub(crate) fn vote_changes(&mut self, number: u64) {
        self.vote_changed_in = number;
    }

    pub(crate) fn is_vote_durable(&self) -> bool {
        self.vote_changed_in <= self.persisted
    }

    /// Queues messages that depend on ready `number`, the latest one with a write. Returns those that may be sent now.
    pub(crate) fn push(&mut self, number: u64, messages: Vec<Message>) -> Vec<Message> {
        if number <= self.persisted {
            return messages;
        }
        let (now, later): (Vec<_>, Vec<_>) =
            messages.into_iter().partition(|message| is_independent_of_log(message) || leaks(message));
        match self.held.back_mut() {
            _ if later.is_empty() => {}
            // Without this, the responses to a leader's retries would pile up while the disk hangs.
            Some((last, held)) if *last == number => {
                held.retain(|old| !later.iter().any(|new| supersedes(new, old)));
                held.extend(later);
            }
            _ => self.held.push_back((number, later)),
        }
        now
    }

    /// Returns a leader's messages if its term is durable, and holds them otherwise.
    pub(crate) fn push_of_leader(&mut self, mut messages: Vec<Message>) -> Vec<Message> {
        if self.is_vote_durable() {
            return messages;
        }
        self.of_new_term.append(&mut messages);
        messages
    }

    /// Records that ready `number` and all earlier ones are durable. Returns the messages that may be sent now.
    pub(crate) fn persisted(&mut self, number: u64) -> Vec<Message> {
        self.persisted = self.persisted.max(number);
        let mut free = Vec::new();
        while self.held.front().is_some_and(|(held, _)| *held <= self.persisted) {
            let (_, messages) = self.held.pop_front().expect("the queue is not empty");
            free.extend(messages);
        }
        if self.is_vote_durable() {
            free.append(&mut self.of_new_term);
        }
        free
    }
}

fn supersedes(new: &Message, old: &Message) -> bool {
    let is_same_kind = (new.r#type, new.to, new.term, new.reject) == (old.r#type, old.to, old.term, old.reject);
    // The leader acts only on the rejection of its latest probe.
    is_same_kind && (new.reject || new.index >= old.index)
}

/// Returns whether an injected bug sends this message before it is durable.
fn leaks(message: &Message) -> bool {
    match message.r#type() {
        MessageType::MsgAppResp => is_injected(Bug::AppendAckBeforeDurable),
        MessageType::MsgVote | MessageType::MsgVoteResp => is_injected(Bug::VoteBeforeDurable),
        _ => false,
    }
}

fn is_independent_of_log(message: &Message) -> bool {
    matches!(
        message.r#type(),
        MessageType::MsgHeartbeatResp
            | MessageType::MsgPreVote
            | MessageType::MsgReadIndex
            | MessageType::MsgReadIndexResp
            | MessageType::MsgProp
    )
}
