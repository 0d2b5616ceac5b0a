//! Decodes the frequent requests at a fraction of the cost of the generated code.
//!
//! Only a *plain* message is decoded here: one without unknown or malformed fields, nested transactions, or operations
//! that must be merged. `prost` decodes any other, and so reports every error.
//!
//! Invariant: the result equals `prost`'s for every input.

use bytes::Bytes;
use cetera_proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestHeader, RequestOp, TxnRequest, compare::TargetUnion,
    request_op::Request,
};
use prost::DecodeError;

use crate::fields::Field::{self, Int, Message};
use crate::fields::fields;

/// Works like [`prost::Message::decode`]. The result shares the buffer.
pub fn decode_put(request: &Bytes) -> Result<PutRequest, DecodeError> {
    decode(request, request)
}

/// See [`decode_put`].
pub fn decode_range(request: &Bytes) -> Result<RangeRequest, DecodeError> {
    decode(request, request)
}

/// See [`decode_put`].
pub fn decode_txn(request: &Bytes) -> Result<TxnRequest, DecodeError> {
    decode(request, request)
}

/// Decodes `encoded`, which is a slice of `buffer`.
#[inline]
pub(super) fn decode<M: Plain>(buffer: &Bytes, encoded: &[u8]) -> Result<M, DecodeError> {
    plain(buffer, encoded).map_or_else(|| M::decode(buffer.slice_ref(encoded)), Ok)
}

fn plain<M: Plain>(buffer: &Bytes, encoded: &[u8]) -> Option<M> {
    let (mut message, mut fields) = (M::default(), fields(encoded));
    for field in fields.by_ref() {
        message.set(buffer, field)?;
    }
    fields.rest.is_empty().then_some(message)
}

pub(super) trait Plain: prost::Message + Default {
    /// Stores a field that was read from `buffer`. Returns `None` if the message is not plain.
    fn set(&mut self, buffer: &Bytes, field: (u32, Field<'_>)) -> Option<()>;
}

impl Plain for RequestHeader {
    #[inline]
    fn set(&mut self, _: &Bytes, field: (u32, Field<'_>)) -> Option<()> {
        match field {
            (1, Int(int)) => self.id = int,
            (2, Message(bytes)) => self.username = str::from_utf8(bytes).ok()?.into(),
            (3, Int(int)) => self.auth_revision = int,
            _ => return None,
        }
        Some(())
    }
}

impl Plain for PutRequest {
    #[inline]
    fn set(&mut self, buffer: &Bytes, field: (u32, Field<'_>)) -> Option<()> {
        match field {
            (1, Message(bytes)) => self.key = buffer.slice_ref(bytes),
            (2, Message(bytes)) => self.value = buffer.slice_ref(bytes),
            (3, Int(int)) => self.lease = int as i64,
            (4, Int(int)) => self.prev_kv = int != 0,
            (5, Int(int)) => self.ignore_value = int != 0,
            (6, Int(int)) => self.ignore_lease = int != 0,
            _ => return None,
        }
        Some(())
    }
}

impl Plain for RangeRequest {
    #[inline]
    fn set(&mut self, buffer: &Bytes, field: (u32, Field<'_>)) -> Option<()> {
        match field {
            (1, Message(bytes)) => self.key = buffer.slice_ref(bytes),
            (2, Message(bytes)) => self.range_end = buffer.slice_ref(bytes),
            (3, Int(int)) => self.limit = int as i64,
            (4, Int(int)) => self.revision = int as i64,
            (5, Int(int)) => self.sort_order = int as i32,
            (6, Int(int)) => self.sort_target = int as i32,
            (7, Int(int)) => self.serializable = int != 0,
            (8, Int(int)) => self.keys_only = int != 0,
            (9, Int(int)) => self.count_only = int != 0,
            (10, Int(int)) => self.min_mod_revision = int as i64,
            (11, Int(int)) => self.max_mod_revision = int as i64,
            (12, Int(int)) => self.min_create_revision = int as i64,
            (13, Int(int)) => self.max_create_revision = int as i64,
            _ => return None,
        }
        Some(())
    }
}

impl Plain for DeleteRangeRequest {
    #[inline]
    fn set(&mut self, buffer: &Bytes, field: (u32, Field<'_>)) -> Option<()> {
        match field {
            (1, Message(bytes)) => self.key = buffer.slice_ref(bytes),
            (2, Message(bytes)) => self.range_end = buffer.slice_ref(bytes),
            (3, Int(int)) => self.prev_kv = int != 0,
            _ => return None,
        }
        Some(())
    }
}

impl Plain for Compare {
    #[inline]
    fn set(&mut self, buffer: &Bytes, field: (u32, Field<'_>)) -> Option<()> {
        match field {
            (1, Int(int)) => self.result = int as i32,
            (2, Int(int)) => self.target = int as i32,
            (3, Message(bytes)) => self.key = buffer.slice_ref(bytes),
            (4, Int(int)) => self.target_union = Some(TargetUnion::Version(int as i64)),
            (5, Int(int)) => self.target_union = Some(TargetUnion::CreateRevision(int as i64)),
            (6, Int(int)) => self.target_union = Some(TargetUnion::ModRevision(int as i64)),
            (7, Message(bytes)) => self.target_union = Some(TargetUnion::Value(buffer.slice_ref(bytes))),
            (8, Int(int)) => self.target_union = Some(TargetUnion::Lease(int as i64)),
            (64, Message(bytes)) => self.range_end = buffer.slice_ref(bytes),
            _ => return None,
        }
        Some(())
    }
}

impl Plain for TxnRequest {
    #[inline]
    fn set(&mut self, buffer: &Bytes, field: (u32, Field<'_>)) -> Option<()> {
        match field {
            (1, Message(bytes)) => self.compare.push(plain(buffer, bytes)?),
            (2, Message(bytes)) => self.success.push(op(buffer, bytes)?),
            (3, Message(bytes)) => self.failure.push(op(buffer, bytes)?),
            _ => return None,
        }
        Some(())
    }
}

fn op(buffer: &Bytes, encoded: &[u8]) -> Option<RequestOp> {
    let mut fields = fields(encoded);
    let request = match fields.next().filter(|_| fields.rest.is_empty())? {
        (1, Message(bytes)) => Request::RequestRange(plain(buffer, bytes)?),
        (2, Message(bytes)) => Request::RequestPut(plain(buffer, bytes)?),
        (3, Message(bytes)) => Request::RequestDeleteRange(plain(buffer, bytes)?),
        _ => return None,
    };
    Some(RequestOp { request: Some(request) })
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use cetera_proto::wire::put_varint;

    use super::*;

    fn field(number: u64, wire_type: u64, value: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        put_varint(&mut out, number << 3 | wire_type);
        if wire_type == 2 {
            put_varint(&mut out, value.len() as u64);
        }
        [&out, value].concat()
    }

    /// Returns fields of every number and wire type, with valid, padded, overflowing and truncated values.
    fn samples() -> Vec<Vec<u8>> {
        let [minus_one, overflow] = [1, 2].map(|last| [&[0xff; 9][..], &[last]].concat());
        let values: [&[u8]; _] =
            [b"", b"\0", b"\x02", b"\x80", b"\x81\0", b"\x85\x03", b"\x80\x80\x80\x80\x10", &minus_one, &overflow];
        let keys = (0..15).chain([64, (1 << 29) + 1]).flat_map(|number| (0..8).map(move |kind| (number, kind)));
        keys.flat_map(|(number, kind)| values.map(|value| field(number, kind, value))).collect()
    }

    /// Returns whether the message is plain.
    fn compare<M: Plain + Debug + PartialEq>(encoded: &[u8]) -> bool {
        let buffer = Bytes::copy_from_slice(encoded);
        plain::<M>(&buffer, &buffer).map(|found| assert_eq!(Ok(found), M::decode(encoded), "{encoded:x?}")).is_some()
    }

    /// Compares each sample, its prefixes, and each pair of plain samples, which it returns.
    fn compare_all<M: Plain + Debug + PartialEq>(mut samples: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        samples.retain(|sample| compare::<M>(sample));
        assert!(!samples.is_empty());
        for first in &samples {
            assert!((1..first.len()).all(|len| !compare::<M>(&first[..len])));
            assert!(samples.iter().all(|second| compare::<M>(&[&first[..], second].concat())));
        }
        samples
    }

    #[test]
    fn results_match_the_generated_code() {
        compare_all::<RequestHeader>(samples());
        let compares = compare_all::<Compare>(samples());
        let requests = [
            compare_all::<RangeRequest>(samples()),
            compare_all::<PutRequest>(samples()),
            compare_all::<DeleteRangeRequest>(samples()),
        ];
        let mut elements = samples();
        elements.extend(compares.iter().step_by(7).map(|compare| field(1, 2, compare)));
        for (number, requests) in (1..).zip(requests) {
            for op in requests.iter().step_by(7).map(|request| field(number, 2, request)) {
                assert!(compare::<TxnRequest>(&field(2, 2, &op)));
                let merged = [op.clone(), field(2, 2, b"\x18\x07")].concat();
                elements.extend([field(2, 2, &op), field(3, 2, &op), field(2, 2, &merged)]);
            }
        }
        compare_all::<TxnRequest>(elements);
    }

    #[test]
    fn other_messages_are_left_to_the_generated_code() {
        for encoded in [&b"\x12\x02\x22\x00"[..], b"\x78\x01\x0a\x00", b"\x12\x00", b"\x12\x05"] {
            assert_eq!(decode_txn(&Bytes::from_static(encoded)), prost::Message::decode(encoded));
        }
    }
}
