//! Encodes the store's changes as watch events. Each event is encoded once and shared by all watchers.

pub(crate) mod large;

use bytes::{BufMut, Bytes, BytesMut};
use cetera_proto::wire::{bytes_key, int_key, put_varint, varint_len};
use cetera_storage::{revision::Revision, revlog::Record};

use self::large::LargeRevision;
use crate::encode::KeyValueRef;

/// The cost of visiting a record in addition to its payload, in bytes.
pub(crate) const RECORD_COST: usize = 64;

const TYPE: u8 = int_key(1);
const TYPE_DELETE: u8 = 1;
const KV: u8 = bytes_key(2);

/// A change to one key, as delivered to the watch hub or read from history.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct EventRec {
    pub revision: Revision,
    pub tombstone: bool,
    pub creates: bool,
    pub key: Bytes,
    /// The encoded `mvccpb.Event`, without `prev_kv`. A put omits its type (0) and carries the full KeyValue. A delete
    /// has type 1 and a KeyValue with only the key and `mod_revision`.
    pub event: Bytes,
    /// If set, this record stands for all changes of its revision, and its key and event are empty.
    pub large: Option<Box<LargeRevision>>,
}

impl EventRec {
    /// Encodes the event for a log record with this key into `arena`, which must be empty.
    pub(crate) fn of_record(record: &Record<'_>, key: &[u8], arena: &mut BytesMut) -> EventRec {
        let Record { revision, tombstone, payload } = *record;
        let start =
            if tombstone { encode_delete(arena, key, revision.main) } else { encode_put_payload(arena, payload) };
        let event = arena.split().freeze();
        let creates = !tombstone && KeyValueRef::of_payload(payload).version == 1;
        EventRec { revision, tombstone, creates, key: event.slice(key_range(start, key.len())), event, large: None }
    }
}

impl From<LargeRevision> for EventRec {
    fn from(large: LargeRevision) -> EventRec {
        let (revision, large) = (Revision::new(large.summary().revision, 0), Some(Box::new(large)));
        EventRec { revision, tombstone: false, creates: false, key: Bytes::new(), event: Bytes::new(), large }
    }
}

/// Appends a PUT event for `kv`. Returns the offset of its KeyValue.
pub(crate) fn encode_put(out: &mut BytesMut, kv: &KeyValueRef<'_>) -> usize {
    let len = kv.encoded_len();
    out.reserve(1 + varint_len(len as u64) + len);
    out.put_u8(KV);
    put_varint(out, len as u64);
    let start = out.len();
    kv.encode(out);
    start
}

/// Appends a PUT event for an encoded KeyValue. Returns the offset of the KeyValue.
fn encode_put_payload(out: &mut BytesMut, payload: &[u8]) -> usize {
    out.reserve(1 + varint_len(payload.len() as u64) + payload.len());
    out.put_u8(KV);
    put_varint(out, payload.len() as u64);
    let start = out.len();
    out.put_slice(payload);
    start
}

/// Appends a DELETE event. Returns the offset of its KeyValue.
pub(crate) fn encode_delete(out: &mut BytesMut, key: &[u8], mod_revision: i64) -> usize {
    let kv = KeyValueRef { key, mod_revision, ..Default::default() };
    let len = kv.encoded_len();
    out.reserve(3 + varint_len(len as u64) + len);
    out.put_slice(&[TYPE, TYPE_DELETE, KV]);
    put_varint(out, len as u64);
    let start = out.len();
    kv.encode(out);
    start
}

/// Returns the range of the key, which follows its tag and length, in a KeyValue that starts at offset `payload`.
pub(crate) fn key_range(payload: usize, key_len: usize) -> std::ops::Range<usize> {
    let start = payload + if key_len == 0 { 0 } else { 1 + varint_len(key_len as u64) };
    start..start + key_len
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_put_wraps_the_payload_and_omits_its_type() {
        let kv = KeyValueRef { key: b"k", create_revision: 2, mod_revision: 2, version: 1, value: b"v", lease: 0 };
        let mut out = BytesMut::new();
        let start = encode_put(&mut out, &kv);
        assert_eq!(&out[..], [&[0x12, 12][..], &[0x0a, 1, b'k', 0x10, 2, 0x18, 2, 0x20, 1, 0x2a, 1, b'v']].concat());
        assert_eq!(&out[key_range(start, 1)], b"k");
        let mut again = BytesMut::new();
        assert_eq!(encode_put_payload(&mut again, &out[start..]), start);
        assert_eq!(again, out);
    }

    #[test]
    fn a_delete_carries_type_key_and_mod_revision() {
        let mut out = BytesMut::new();
        let start = encode_delete(&mut out, b"k", 5);
        assert_eq!(&out[..], &[0x08, 1, 0x12, 5, 0x0a, 1, b'k', 0x18, 5]);
        assert_eq!(&out[key_range(start, 1)], b"k");
    }
}
