//! Encodes a `WatchResponse` in two parts: a head that is specific to the watcher, and the events, which are shared by
//! all watchers of the same changes. Fields are in the same order as in Go's encoding.

use bytes::{BufMut, Bytes, BytesMut};
use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::{EventRec, LogError, View};
use cetera_proto::mvccpb::Event;
use cetera_proto::wire::{bytes_key, int_field_len, int_key, put_int_field, put_varint, take_varint, varint_len};
use prost::Message as _;

const HEADER: u8 = bytes_key(1);
const WATCH_ID: u8 = int_key(2);
const CREATED: u8 = int_key(3);
const CANCELED: u8 = int_key(4);
const COMPACT_REVISION: u8 = int_key(5);
const CANCEL_REASON: u8 = bytes_key(6);
const FRAGMENT: u8 = int_key(7);
const EVENTS: u8 = bytes_key(11);
/// `mvccpb.Event.prev_kv`.
const PREV_KV: u8 = bytes_key(3);

/// The fields of a response header that identify the responding member and its term.
#[derive(Copy, Clone, Debug, Default, Eq, PartialEq)]
pub struct Origin {
    pub cluster_id: u64,
    pub member_id: u64,
    pub term: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Head(Vec<u8>);

impl Head {
    /// Creates a head that contains the response header.
    pub(super) fn new(origin: &Origin, revision: i64) -> Head {
        let mut head = Head(Vec::with_capacity(64));
        let revision = revision as u64;
        let fields = [(1, origin.cluster_id), (2, origin.member_id), (3, revision), (4, origin.term)];
        head.0.put_u8(HEADER);
        let len: usize = fields.iter().map(|(_, value)| int_field_len(*value)).sum();
        head.0.put_u8(u8::try_from(len).expect("four fields have at most 44 bytes"));
        for (number, value) in fields {
            put_int_field(&mut head.0, int_key(number), value);
        }
        head
    }

    /// Creates the head of a fragment that is followed by an event at the revision `next`. That revision is incomplete,
    /// so the header has the one before it (W-11).
    pub(super) fn fragment(origin: &Origin, id: i64, next: i64) -> Head {
        let mut head = Head::new(origin, next - 1).id(id);
        put_int_field(&mut head.0, FRAGMENT, 1);
        head
    }

    /// Overwrites this head with a copy of `header` followed by a watch ID.
    pub(super) fn copy_with_id(&mut self, header: &Head, id: i64) {
        self.0.clear();
        self.0.extend_from_slice(&header.0);
        self.id_mut(id);
    }

    fn id_mut(&mut self, id: i64) {
        put_int_field(&mut self.0, WATCH_ID, id as u64);
    }

    pub(super) fn id(mut self, id: i64) -> Head {
        self.id_mut(id);
        self
    }

    pub(super) fn created(mut self) -> Head {
        put_int_field(&mut self.0, CREATED, 1);
        self
    }

    pub(super) fn canceled(mut self) -> Head {
        put_int_field(&mut self.0, CANCELED, 1);
        self
    }

    pub(super) fn compact_revision(mut self, revision: i64) -> Head {
        put_int_field(&mut self.0, COMPACT_REVISION, revision as u64);
        self
    }

    pub(super) fn reason(mut self, reason: &str) -> Head {
        if !reason.is_empty() {
            self.0.put_u8(CANCEL_REASON);
            put_varint(&mut self.0, reason.len() as u64);
            self.0.extend_from_slice(reason.as_bytes());
        }
        self
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the length that the head would have with `fragment` set.
    pub(super) fn fragment_len(&self) -> usize {
        self.0.len() + int_field_len(1)
    }
}

/// Appends one element of the `events` field. If `previous` is given, includes the previous key-value pair from that
/// view. Unless it `may_block`, fails with [`LogError::Cold`] if that pair is not in memory. An error leaves `out`
/// unchanged.
pub(super) fn put_event(
    out: &mut BytesMut,
    event: &EventRec,
    previous: Option<&View>,
    may_block: bool,
) -> Result<(), LogError> {
    let previous = match previous {
        Some(view) if is_injected(Bug::PrevKvIsNew) => view.kv(&event.key, event.revision.main).unwrap_or(None),
        Some(view) => {
            let location = view.previous_location(event);
            if !may_block && let Some(cold) = view.cold(location) {
                return Err(LogError::Cold(cold));
            }
            location.map(|location| view.at(location)).transpose()?
        }
        None => None,
    };
    let previous_len = previous.as_ref().map_or(0, |kv| 1 + varint_len(kv.len() as u64) + kv.len());
    let len = event.event.len() + previous_len;
    out.reserve(1 + varint_len(len as u64) + len);
    out.put_u8(EVENTS);
    put_varint(out, len as u64);
    out.put_slice(&event.event);
    if let Some(kv) = previous {
        out.put_u8(PREV_KV);
        put_varint(out, kv.len() as u64);
        out.put_slice(&kv);
    }
    Ok(())
}

/// Returns the number of bytes that [`put_event`] appends, without reading the previous pair.
pub(super) fn event_len(event: &EventRec, previous: Option<&View>) -> usize {
    let field_len = |len: usize| 1 + varint_len(len as u64) + len;
    let previous = previous.and_then(|view| view.previous_location(event));
    field_len(event.event.len() + previous.map_or(0, |location| field_len(location.len as usize)))
}

/// Splits a response of `limit` bytes or more into fragments (W-10), and calls `f` with the head and events of each. A
/// single event is never split. Every part except the last has `fragment` set.
pub(super) fn fragments(
    head: &Head,
    origin: &Origin,
    id: i64,
    events: &Bytes,
    limit: usize,
    mut f: impl FnMut(&Head, Bytes),
) {
    let mut ends = Vec::new();
    let mut at = 0;
    while at < events.len() {
        at += element_len(&events[at..]);
        ends.push(at);
    }
    if head.0.len() + events.len() < limit || ends.len() < 2 {
        return f(head, events.clone());
    }
    let marked = head.fragment_len();
    let (mut start, mut end) = (0, 0);
    for next in ends {
        // The `fragment` field counts toward the size of every part, as in etcd.
        if end > start && marked + (next - start) >= limit {
            f(&Head::fragment(origin, id, revision_of(events.slice(end..next))), events.slice(start..end));
            start = end;
        }
        end = next;
    }
    f(head, events.slice(start..end));
}

/// Returns the revision of an `events` element.
fn revision_of(element: Bytes) -> i64 {
    let event = Event::decode_length_delimited(element.slice(1..)).expect("put_event wrote an event");
    event.kv.map_or(0, |kv| kv.mod_revision)
}

/// Returns the length of the `events` element at the start of `bytes`.
fn element_len(bytes: &[u8]) -> usize {
    let mut rest = &bytes[1..];
    let len = take_varint(&mut rest).expect("put_event wrote a whole element");
    bytes.len() - rest.len() + len as usize
}
