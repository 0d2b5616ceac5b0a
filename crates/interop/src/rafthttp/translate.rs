//! Translates between the messages of Cetera members and the bare Raft messages of etcd members.

use std::sync::atomic::{AtomicU64, Ordering};

use cetera_node::history::History;
use cetera_proto::ceterapb::{HistoryStamp, PeerMessage, peer_message::Body};
use cetera_proto::raftpb::{Entry, EntryType, Message, MessageType};
use prost::encoding::{DecodeContext, decode_key, skip_field};

/// The field of `InternalRaftRequest` that finalizes a migration. etcd panics on it, again at every restart.
const FEATURE_LEVEL_SET: u32 = 20001;
/// The size of the request ID that etcd uses as a read context.
const READ_ID_BYTES: usize = 8;

/// The number of read requests received from etcd members. A context needs to be unique only within a term, and a
/// leader does not keep its term across a restart.
static READS: AtomicU64 = AtomicU64::new(0);

/// Returns the stamp for anything that arrives from an etcd member.
pub fn stamp() -> HistoryStamp {
    let History { origin, id, branch } = History::ETCD;
    HistoryStamp { origin, id, branch, ..Default::default() }
}

/// Translates a message that arrived from the etcd member `peer`. Returns `None` if it must be dropped.
pub fn inbound(mut message: Message, peer: u64) -> Option<PeerMessage> {
    match message.r#type() {
        // An etcd follower relays proposals and reads to the leader under the name of their first sender.
        MessageType::MsgProp => message.from = peer,
        // A leader matches heartbeat responses to reads by context. If etcd sent a context twice, a late response to
        // the first request could confirm reads that started after it.
        MessageType::MsgReadIndex => {
            if let [entry] = &mut message.entries[..]
                && entry.data.len() == READ_ID_BYTES
            {
                entry.data = [&entry.data[..], &READS.fetch_add(1, Ordering::Relaxed).to_be_bytes()].concat().into();
            }
        }
        _ if message.from != peer => return None,
        _ => {}
    }
    Some(PeerMessage {
        from: peer,
        to: message.to,
        body: Some(Body::Raft(message)),
        history: Some(stamp()),
        disk: None,
    })
}

/// Translates a message for an etcd member. Returns `None` if etcd has no equivalent or would not survive it.
pub fn outbound(message: PeerMessage) -> Option<Message> {
    let Some(Body::Raft(mut message)) = message.body else { return None };
    match message.r#type() {
        MessageType::MsgProp => {
            message.entries.retain(|entry| !finalizes(entry));
            if message.entries.is_empty() {
                return None;
            }
        }
        MessageType::MsgApp if message.entries.iter().any(finalizes) => return None,
        // A snapshot is valid only together with its database, on the snapshot endpoint.
        MessageType::MsgSnap => return None,
        MessageType::MsgReadIndexResp => {
            if let [entry] = &mut message.entries[..]
                && entry.data.len() == READ_ID_BYTES + size_of::<u64>()
            {
                entry.data.truncate(READ_ID_BYTES);
            }
        }
        _ => {}
    }
    Some(message)
}

/// Returns whether `entry` contains `FeatureLevelSet`, without decoding the request.
fn finalizes(entry: &Entry) -> bool {
    let mut rest = if entry.r#type() == EntryType::EntryNormal { &entry.data[..] } else { &[] };
    while !rest.is_empty() {
        match decode_key(&mut rest) {
            Ok((FEATURE_LEVEL_SET, _)) => return true,
            Ok((field, wire)) if skip_field(wire, field, &mut rest, DecodeContext::default()).is_ok() => {}
            _ => break,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use cetera_proto::etcdserverpb::InternalRaftRequest;
    use prost::Message as _;

    use super::*;

    fn message(kind: MessageType, data: &[&[u8]]) -> Message {
        let entries = data.iter().map(|data| Entry { data: data.to_vec().into(), ..Default::default() }).collect();
        Message { r#type: kind as i32, from: 1, to: 2, entries, ..Default::default() }
    }

    fn received(message: Message, peer: u64) -> Option<Message> {
        match inbound(message, peer)?.body {
            Some(Body::Raft(message)) => Some(message),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn etcd_never_receives_what_would_crash_it() {
        let header = Some(Default::default());
        let put = InternalRaftRequest { header, put: Some(Default::default()), ..Default::default() }.encode_to_vec();
        let level = InternalRaftRequest { feature_level_set: Some(Default::default()), ..Default::default() };
        let level = [&put[..], &level.encode_to_vec()].concat();
        let sent = |kind, data: &[&[u8]]| outbound(message(kind, data).into());
        assert_eq!(sent(MessageType::MsgProp, &[&level, &put]), Some(message(MessageType::MsgProp, &[&put])));
        assert_eq!(sent(MessageType::MsgProp, &[&level]), None);
        assert_eq!(sent(MessageType::MsgApp, &[&put, &level]), None);
        assert_eq!(sent(MessageType::MsgApp, &[&put, b""]), Some(message(MessageType::MsgApp, &[&put, b""])));
        assert_eq!(sent(MessageType::MsgSnap, &[]), None);
        assert_eq!(outbound(PeerMessage { body: Some(Body::ChangeRefused(1)), ..Default::default() }), None);
        let response = Message { context: b"12345678"[..].into(), ..message(MessageType::MsgHeartbeatResp, &[]) };
        assert_eq!(outbound(response.clone().into()), Some(response));
    }

    #[test]
    fn a_repeated_read_id_gets_a_fresh_context_and_is_restored_in_the_response() {
        let request = message(MessageType::MsgReadIndex, &[b"12345678"]);
        let [first, second] = [(); 2].map(|()| received(request.clone(), 1).unwrap());
        assert_ne!(first.entries, second.entries);
        let response = Message { r#type: MessageType::MsgReadIndexResp as i32, ..second };
        assert_eq!(outbound(response.into()).unwrap().entries, request.entries);
    }

    #[test]
    fn only_proposals_and_reads_are_relayed() {
        let sender = |kind| received(message(kind, &[b"x"]), 3).map(|message| message.from);
        assert_eq!(sender(MessageType::MsgProp), Some(3));
        assert_eq!(sender(MessageType::MsgReadIndex), Some(1));
        assert_eq!(sender(MessageType::MsgVoteResp), None);
    }
}
