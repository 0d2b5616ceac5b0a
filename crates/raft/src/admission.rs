//! Validates peer messages before they reach the `raft` library.
//!
//! The library trusts its peers: it asserts, panics, overflows or loops on messages that a correct member never sends.
//! Such a message can still arrive (from a bug in another release, corruption in transit or an unexpected sender), and
//! it must not crash the receiver. This module checks the library's assumptions in one place, and a message that
//! violates them is dropped as if it had been lost. A message that is impossible only because this member lost data is
//! not malformed; the group handles that case itself.

use raft::eraftpb::{ConfState, Message, MessageType, Snapshot};
use raft::{RawNode, StateRole};

use crate::log::MemoryLog;

/// An upper bound that no real term or index reaches. Sums of smaller values cannot overflow 64 bits.
const FAR: u64 = 1 << 62;

/// Returns the reason to drop `message`, or `None` if it is safe. `settled` is true if this member may campaign, which
/// implies that all of its log writes are durable.
pub(crate) fn rejection(raw: &RawNode<MemoryLog>, settled: bool, message: &Message) -> Option<&'static str> {
    let raft = &raw.raft;
    if message.from == raft::INVALID_ID || message.from == raft.id {
        return Some("invalid sender ID");
    }
    if [message.term, message.log_term, message.index, message.commit, message.reject_hint].iter().any(|n| *n >= FAR) {
        return Some("term or index out of range");
    }
    let forwarded = matches!(message.msg_type, MessageType::MsgPropose | MessageType::MsgReadIndex);
    if forwarded != (message.term == 0) {
        return Some("unexpected or missing term");
    }
    match message.msg_type {
        MessageType::MsgPropose if message.entries.is_empty() => Some("empty proposal"),
        MessageType::MsgReadIndex if message.entries.len() != 1 => Some("read request without a context"),
        // Read requests are never forwarded: the response goes to the sender, which retries after a leader change.
        MessageType::MsgReadIndex if raft.state != StateRole::Leader => Some("read request sent to a non-leader"),
        // Forwarding it again would set its term twice.
        MessageType::MsgTransferLeader if raft.state != StateRole::Leader => {
            Some("transfer request sent to a non-leader")
        }
        MessageType::MsgAppend => append(raw, message),
        MessageType::MsgSnapshot => snapshot(raft.id, message.term, message.get_snapshot()),
        MessageType::MsgAppendResponse => {
            // The leader acts only on responses from the current term.
            let known =
                message.term != raft.term || message.index.max(message.reject_hint) <= raft.raft_log.last_index();
            (!known && !message.reject).then_some("acknowledgement beyond the end of the log")
        }
        // Votes are requested only once all earlier writes are durable, so a vote that arrives sooner is unsolicited.
        MessageType::MsgRequestVoteResponse if !message.reject && !settled => Some("unsolicited vote"),
        _ => None,
    }
}

/// Checks that the entries are consecutive and could belong to the sender's log.
fn append(raw: &RawNode<MemoryLog>, message: &Message) -> Option<&'static str> {
    let mut before = (message.index, message.log_term);
    for entry in message.entries.iter() {
        if entry.index != before.0 + 1 || entry.term < before.1 || entry.term > message.term {
            return Some("entries out of sequence");
        }
        before = (entry.index, entry.term);
    }
    let log = &raw.raft.raft_log;
    // Every leader has the entries committed here, so its terms from that index on cannot be lower.
    let behind = message.index >= log.committed && log.term(log.committed).is_ok_and(|term| message.log_term < term);
    behind.then_some("append conflicts with committed entries")
}

fn snapshot(id: u64, term: u64, snapshot: &Snapshot) -> Option<&'static str> {
    let metadata = snapshot.get_metadata();
    if metadata.index == 0 || metadata.index >= FAR || metadata.term == 0 || metadata.term > term {
        return Some("invalid snapshot index or term");
    }
    (!is_plain(id, metadata.get_conf_state())).then_some("invalid snapshot configuration")
}

/// Returns whether the configuration has a voter, lists each member once, includes this member and is not joint.
fn is_plain(id: u64, state: &ConfState) -> bool {
    let mut members: Vec<u64> = state.voters.iter().chain(&state.learners).copied().collect();
    let count = members.len();
    members.sort_unstable();
    members.dedup();
    let quiet = state.voters_outgoing.is_empty() && state.learners_next.is_empty() && !state.auto_leave;
    quiet && !state.voters.is_empty() && members.len() == count && members[0] != 0 && members.contains(&id)
}
