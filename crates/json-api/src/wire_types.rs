//! Hides request fields that have the wrong wire type, which Go's protobuf treats as unknown fields (G-1).
//!
//! `prost` rejects such a field, so this module gives it a number that no request uses. The frontend does that first,
//! so that the audit log, the services and the Raft log all see the same request. The same pass counts the
//! request's list elements, from which the frontend estimates its memory.

use std::sync::LazyLock;

use bytes::Bytes;
use cetera_proto::services::{METHODS, Method, MethodId};
use cetera_proto::wire::take_varint;

use crate::schema::{Field, Kind, Schema};

/// The low four bits of a field number, in the first byte of a key. No request field has all of them set.
const UNKNOWN_BITS: u8 = 15 << 3;
/// `prost` rejects deeper messages.
const DEPTH_MAX: usize = 100;

/// This many numbers in a packed list take no more memory than one message in a list.
const NUMBERS_PER_ELEMENT: usize = 32;

const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const BYTES: u64 = 2;
const START_GROUP: u64 = 3;
const END_GROUP: u64 = 4;
const FIXED_32: u64 = 5;

/// The request message of each method, indexed by [`MethodId`]. The health service has none in the schema.
static REQUESTS: LazyLock<Vec<Option<usize>>> = LazyLock::new(|| {
    let request = |method: &Method| {
        let id = if method.id == MethodId::RangeStream { MethodId::Range } else { method.id };
        Schema::get().paths.iter().find(|path| path.method.id == id).map(|path| path.request)
    };
    METHODS.iter().map(request).collect()
});

/// Turns fields with the wrong wire type into unknown fields. Returns any other request unchanged, without copying it.
/// Also counts the list elements that decoding the request would allocate.
/// An element of a nested list counts twice, because the response also describes every level above it.
pub fn inspect_request(method: &Method, request: Bytes) -> (Bytes, usize) {
    let Some(message) = REQUESTS[method.id as usize] else { return (request, 0) };
    let mut scan = Scan { schema: Schema::get(), request: &request, copy: None, elements: 0 };
    // The service reports a malformed request.
    let is_wellformed = scan.message(message, &request, DEPTH_MAX).is_some();
    let Scan { copy, elements, .. } = scan;
    (copy.filter(|_| is_wellformed).map_or(request, Bytes::from), elements)
}

struct Scan<'a> {
    schema: &'static Schema,
    request: &'a [u8],
    /// The request with its changes, once there are any.
    copy: Option<Vec<u8>>,
    elements: usize,
}

impl<'a> Scan<'a> {
    /// Returns `None` if the message is malformed.
    fn message(&mut self, which: usize, mut rest: &'a [u8], depth: usize) -> Option<()> {
        let message = self.schema.message(which);
        while !rest.is_empty() {
            let start = rest;
            let key = take_varint(&mut rest)?;
            let value = take_value(key, &mut rest, depth)?;
            let number = u32::try_from(key >> 3).ok()?;
            let Some(place) = message.numbered(number, (number as usize).wrapping_sub(1)) else { continue };
            let field = &message.fields[place];
            if field.list {
                let is_packed = !matches!(field.kind, Kind::Bytes | Kind::String | Kind::Message(_));
                self.elements +=
                    1 + usize::from(depth < DEPTH_MAX) + if is_packed { value.len() / NUMBERS_PER_ELEMENT } else { 0 };
            }
            if !accepts(field, key & 7) {
                self.renumber(start);
                if key & 7 == START_GROUP {
                    self.renumber(value);
                }
            } else if let Kind::Message(inner) = field.kind {
                self.message(inner, value, depth.checked_sub(1)?)?;
            }
        }
        Some(())
    }

    /// Renumbers the key at the start of `key`, which is a slice of the request.
    fn renumber(&mut self, key: &[u8]) {
        let offset = key.as_ptr().addr() - self.request.as_ptr().addr();
        self.copy.get_or_insert_with(|| self.request.to_vec())[offset] |= UNKNOWN_BITS;
    }
}

fn accepts(field: &Field, wire_type: u64) -> bool {
    match field.kind {
        Kind::Bytes | Kind::String | Kind::Message(_) => wire_type == BYTES,
        // A list of numbers may be packed.
        _ => wire_type == VARINT || field.list && wire_type == BYTES,
    }
}

/// Consumes the value that follows `key`. For a group, the result starts at its end key.
#[inline(always)]
fn take_value<'a>(key: u64, rest: &mut &'a [u8], depth: usize) -> Option<&'a [u8]> {
    let len = match key & 7 {
        VARINT => take_varint(rest).map(|_| 0)?,
        FIXED_64 => 8,
        BYTES => usize::try_from(take_varint(rest)?).ok()?,
        FIXED_32 => 4,
        START_GROUP => return take_group(key, rest, depth),
        _ => return None,
    };
    rest.split_off(..len)
}

/// Consumes a group through its end key. The result starts at that key.
#[cold]
fn take_group<'a>(key: u64, rest: &mut &'a [u8], depth: usize) -> Option<&'a [u8]> {
    loop {
        let start = *rest;
        let inner = take_varint(rest)?;
        if inner == key - START_GROUP + END_GROUP {
            return Some(start);
        }
        take_value(inner, rest, depth.checked_sub(1)?)?;
    }
}

#[cfg(test)]
mod tests {
    use cetera_proto::etcdserverpb::{PutRequest, TxnRequest, request_op};
    use prost::Message as _;

    use super::*;

    fn hidden(method: MethodId, request: &[u8]) -> Bytes {
        inspect_request(method.method(), Bytes::copy_from_slice(request)).0
    }

    #[test]
    fn mistyped_fields_are_ignored() {
        let put = PutRequest { key: "k".into(), ..Default::default() };
        // The value as a varint, as fixed-size numbers, as a group and with a padded key; then the lease as bytes.
        let fields: [&[u8]; 6] =
            [b"\x10\x01", b"\x1112345678", b"\x151234", b"\x13\x08\x01\x13\x14\x14", b"\x90\x00\x01", b"\x1a\x01x"];
        for field in fields {
            let request = [field, b"\x0a\x01k", field].concat();
            assert!(PutRequest::decode(&request[..]).is_err(), "{field:?}");
            assert_eq!(PutRequest::decode(hidden(MethodId::Put, &request)), Ok(put.clone()), "{field:?}");
            let len = request.len() as u8;
            let txn = hidden(MethodId::Txn, &[&[0x12, len + 2, 0x12, len], &request[..]].concat());
            let op = TxnRequest::decode(txn).unwrap().success.remove(0);
            assert_eq!(op.request, Some(request_op::Request::RequestPut(put.clone())), "{field:?}");
        }
    }

    #[test]
    fn valid_and_malformed_requests_are_unchanged() {
        let deep = [[0x13; 10_000], [0x14; 10_000]].concat();
        for (method, request) in [
            (MethodId::Put, &b"\x0a\x01k\x12\x02\x10\x01\x18\x07"[..]),
            // Packed and unpacked filters.
            (MethodId::Watch, b"\x0a\x06\x2a\x02\x00\x01\x28\x01"),
            (MethodId::Put, b"\x10\x01\x0a\x05k"),
            (MethodId::Put, b"\x13\x7c"),
            (MethodId::Put, b"\x14"),
            (MethodId::Put, &deep),
        ] {
            assert_eq!(hidden(method, request), request);
        }
    }

    #[test]
    fn no_request_field_has_an_unknown_number() {
        let mut pending: Vec<usize> = REQUESTS.iter().flatten().copied().collect();
        let mut seen = std::collections::BTreeSet::new();
        while let Some(which) = pending.pop() {
            for field in &Schema::get().message(which).fields {
                assert_ne!((field.number << 3) as u8 & UNKNOWN_BITS, UNKNOWN_BITS, "{}", field.name);
                if let Kind::Message(inner) = field.kind
                    && seen.insert(inner)
                {
                    pending.push(inner);
                }
            }
        }
    }
}
