//! Feeds arbitrary bytes to the decoders of etcd's streams. The result must not depend on how the bytes are split, and
//! every decoded message must survive encoding and translation.

use bytes::{BufMut as _, BytesMut};
use cetera_interop::rafthttp::{DecodeError, Decoder, StreamKind, inbound, outbound};
use cetera_node::history::History;
use cetera_proto::raftpb::{Entry, Message, MessageType};
use prost::Message as _;

use crate::input::Input;

const PEER: u64 = 1;
const MEMBER: u64 = 2;

/// The input is the stream's kind, a chunk size and the stream.
pub(crate) fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let kind = if input.flag() { StreamKind::Append } else { StreamKind::Message };
    let (chunk, bytes) = (1 + usize::from(input.u8()), input.rest());
    let whole = decode(kind, bytes, bytes.len().max(1));
    assert_eq!(decode(kind, bytes, chunk), whole);
    let mut encoded = BytesMut::new();
    whole.0.iter().for_each(|message| kind.encode(message, &mut encoded));
    assert_eq!(decode(kind, &encoded, chunk), (whole.0.clone(), None));
    for message in whole.0.into_iter().filter_map(|message| inbound(message, PEER)) {
        assert_eq!((message.from, History::of(message.history.as_ref())), (PEER, History::ETCD));
        assert!(outbound(message).is_none_or(|message| message.r#type() != MessageType::MsgSnap));
    }
}

fn decode(kind: StreamKind, bytes: &[u8], chunk: usize) -> (Vec<Message>, Option<DecodeError>) {
    let (mut decoder, mut messages) = (Decoder::new(kind, PEER, MEMBER), Vec::new());
    for chunk in bytes.chunks(chunk) {
        decoder.push(chunk);
        while let Some(result) = decoder.next_message().transpose() {
            match result {
                Ok(message) => messages.push(message),
                Err(error) => return (messages, Some(error)),
            }
        }
    }
    (messages, None)
}

pub(crate) fn seeds() -> Vec<(String, Vec<u8>)> {
    let entry = Entry { term: 3, index: 8, data: "\x22\x03\x0a\x01k".into(), ..Default::default() };
    let frame = |stream: StreamKind, kind: MessageType, entry: &Entry| {
        let (r#type, entries) = (kind as i32, vec![entry.clone()]);
        let message = Message { r#type, from: PEER, to: MEMBER, term: 3, index: 7, entries, ..Default::default() };
        let mut out = BytesMut::from(stream.link_heartbeat());
        stream.encode(&message, &mut out);
        out.to_vec()
    };
    let compact = |count: u64| {
        let mut out = vec![1];
        out.put_u64(count);
        out.put_u64(entry.encoded_len() as u64);
        entry.encode_raw(&mut out);
        out.put_u64(8);
        out
    };
    let append = frame(StreamKind::Append, MessageType::MsgApp, &entry);
    let last = frame(StreamKind::Append, MessageType::MsgApp, &Entry { index: u64::MAX, ..entry.clone() });
    let read = Entry { data: "12345678".into(), ..Default::default() };
    let seeds = [
        ("proposal", 0, frame(StreamKind::Message, MessageType::MsgProp, &entry)),
        ("read", 0, frame(StreamKind::Message, MessageType::MsgReadIndex, &read)),
        ("snapshot", 0, frame(StreamKind::Message, MessageType::MsgSnap, &entry)),
        ("declared-large", 0, (500_u64 << 20).to_be_bytes().to_vec()),
        ("too-large", 0, u64::MAX.to_be_bytes().to_vec()),
        ("compact", 1, [&append[..], &compact(1), &[0], &compact(1)].concat()),
        ("compact-first", 1, compact(1)),
        ("compact-many", 1, compact(1 << 20)),
        ("index-overflow", 1, [last, compact(1)].concat()),
        ("unknown-tag", 1, [append, vec![3]].concat()),
    ];
    seeds.into_iter().map(|(name, kind, stream)| (name.to_owned(), [vec![kind, 2], stream].concat())).collect()
}
