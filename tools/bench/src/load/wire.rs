//! Encodes and decodes the few protobuf messages that the loads use.

use cetera_proto::wire::{put_varint, take_varint, varint_len};

// gRPC method paths.
pub const PUT: &str = "/etcdserverpb.KV/Put";
pub const RANGE: &str = "/etcdserverpb.KV/Range";
pub const TXN: &str = "/etcdserverpb.KV/Txn";
pub const DELETE_RANGE: &str = "/etcdserverpb.KV/DeleteRange";
pub const COMPACT: &str = "/etcdserverpb.KV/Compact";
pub const STATUS: &str = "/etcdserverpb.Maintenance/Status";
pub const LEASE_GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
pub const LEASE_KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
pub const WATCH: &str = "/etcdserverpb.Watch/Watch";

/// Appends a varint field, unless it is 0.
pub fn number(to: &mut Vec<u8>, field: u32, value: i64) {
    if value != 0 {
        put_varint(to, u64::from(field << 3));
        put_varint(to, value as u64);
    }
}

/// Appends a bytes field, even if it is empty.
pub fn bytes(to: &mut Vec<u8>, field: u32, value: &[u8]) {
    put_varint(to, u64::from(field << 3 | 2));
    put_varint(to, value.len() as u64);
    to.extend_from_slice(value);
}

/// Encodes a `PutRequest`.
pub fn put(to: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    bytes(to, 1, key);
    bytes(to, 2, value);
}

/// Encodes a `RangeRequest`. An empty `end` selects one key, and a `limit` of 0 means no limit.
pub fn range(to: &mut Vec<u8>, key: &[u8], end: &[u8], limit: i64) {
    bytes(to, 1, key);
    if !end.is_empty() {
        bytes(to, 2, end);
    }
    number(to, 3, limit);
}

/// Encodes the Kubernetes API server's `TxnRequest`: put if the key's `mod_revision` is `revision`, else get.
pub fn compare_and_put(to: &mut Vec<u8>, key: &[u8], revision: i64, value: &[u8]) {
    let mut compare = Vec::with_capacity(key.len() + 16);
    number(&mut compare, 2, 2); // target: MOD
    bytes(&mut compare, 3, key);
    put_varint(&mut compare, 6 << 3); // mod_revision, a oneof: 0 is sent too
    put_varint(&mut compare, revision as u64);
    bytes(to, 1, &compare);
    then_put(to, key, value);
    let mut get = Vec::with_capacity(key.len() + 8);
    range(&mut get, key, b"", 0);
    let mut failure = Vec::with_capacity(get.len() + 4);
    bytes(&mut failure, 1, &get);
    bytes(to, 3, &failure);
}

/// Appends a put to the success branch of a `TxnRequest`.
pub fn then_put(to: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    let put_len = 2 + varint_len(key.len() as u64) + varint_len(value.len() as u64) + key.len() + value.len();
    put_varint(to, 2 << 3 | 2);
    put_varint(to, (1 + varint_len(put_len as u64) + put_len) as u64);
    put_varint(to, 2 << 3 | 2);
    put_varint(to, put_len as u64);
    put(to, key, value);
}

/// Encodes a `WatchRequest` that watches one key.
pub fn watch_create(to: &mut Vec<u8>, key: &[u8]) {
    let mut create = Vec::with_capacity(key.len() + 4);
    bytes(&mut create, 1, key);
    bytes(to, 1, &create);
}

/// Encodes a `WatchRequest` that watches a range with `prev_kv`, as the Kubernetes API server does.
pub fn watch_range(to: &mut Vec<u8>, key: &[u8], end: &[u8]) {
    let mut create = Vec::new();
    bytes(&mut create, 1, key);
    bytes(&mut create, 2, end);
    number(&mut create, 6, 1);
    bytes(to, 1, &create);
}

/// Returns the `mod_revision` of the key that a failed [`compare_and_put`] read, or 0 if the key does not exist.
pub fn conflicting_revision(response: &[u8]) -> i64 {
    let range = message(response, 3).and_then(|op| message(op, 1));
    range.and_then(|range| message(range, 2)).map_or(0, |kv| integer(kv, 3))
}

/// One field of a message.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Field<'a> {
    pub number: u32,
    /// The value of a varint field.
    pub value: u64,
    /// The contents of any other field.
    pub bytes: &'a [u8],
}

/// Iterates over the fields of a message, and stops at malformed input.
#[derive(Clone, Debug)]
pub struct Fields<'a>(pub &'a [u8]);

impl<'a> Iterator for Fields<'a> {
    type Item = Field<'a>;

    fn next(&mut self) -> Option<Field<'a>> {
        let key = take_varint(&mut self.0)?;
        let number = (key >> 3) as u32;
        let fixed = |rest: &mut &'a [u8], len: usize| {
            let (bytes, after) = rest.split_at_checked(len)?;
            *rest = after;
            Some(bytes)
        };
        match key & 7 {
            0 => Some(Field { number, value: take_varint(&mut self.0)?, bytes: &[] }),
            1 => fixed(&mut self.0, 8).map(|bytes| Field { number, value: 0, bytes }),
            2 => {
                let len = take_varint(&mut self.0)?;
                fixed(&mut self.0, len as usize).map(|bytes| Field { number, value: 0, bytes })
            }
            5 => fixed(&mut self.0, 4).map(|bytes| Field { number, value: 0, bytes }),
            _ => None,
        }
    }
}

/// Returns the contents of the first field with this number.
pub fn message(of: &[u8], field: u32) -> Option<&[u8]> {
    Fields(of).find(|f| f.number == field).map(|f| f.bytes)
}

/// Returns the first varint field with this number, or 0 if it is absent.
pub fn integer(of: &[u8], field: u32) -> i64 {
    Fields(of).find(|f| f.number == field).map_or(0, |f| f.value as i64)
}

/// Returns the revision in the header of any response.
pub fn header_revision(response: &[u8]) -> i64 {
    message(response, 1).map_or(0, |header| integer(header, 3))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use cetera_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
    use cetera_proto::etcdserverpb::request_op::Request;
    use cetera_proto::etcdserverpb::{Compare, PutRequest, RangeRequest, RequestOp, TxnRequest};

    #[test]
    fn requests_match_the_generated_encoder() {
        use prost::Message as _;
        let (key, value) = (Bytes::from("k/0000001"), Bytes::from(vec![7; 300]));
        let write = PutRequest { key: key.clone(), value: value.clone(), ..Default::default() };
        let read = RangeRequest { key: key.clone(), ..Default::default() };
        let mut found = Vec::new();
        put(&mut found, &key, &value);
        assert_eq!(found, write.encode_to_vec());
        found.clear();
        range(&mut found, &key, b"l", 1000);
        assert_eq!(found, RangeRequest { range_end: "l".into(), limit: 1000, ..read.clone() }.encode_to_vec());
        for revision in [0, 1, 1 << 40] {
            found.clear();
            compare_and_put(&mut found, &key, revision, &value);
            let txn = TxnRequest {
                compare: vec![Compare {
                    result: CompareResult::Equal.into(),
                    target: CompareTarget::Mod.into(),
                    key: key.clone(),
                    target_union: Some(TargetUnion::ModRevision(revision)),
                    ..Default::default()
                }],
                success: vec![RequestOp { request: Some(Request::RequestPut(write.clone())) }],
                failure: vec![RequestOp { request: Some(Request::RequestRange(read.clone())) }],
            };
            assert_eq!(TxnRequest::decode(found.as_slice()).unwrap(), txn);
        }
    }

    #[test]
    fn decoding_stops_at_malformed_input() {
        assert_eq!(Fields(&[0x0a, 5, 1]).next(), None);
        assert_eq!(Fields(&[0xff; 12]).next(), None);
        assert_eq!(header_revision(&[0x0a, 2, 0x18, 9]), 9);
    }
}
