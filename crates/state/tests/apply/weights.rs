//! What an entry deletes is known before it is applied.

use bytes::Bytes;
use cetera_proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, InternalRaftRequest, LeaseRevokeRequest, TxnRequest,
};
use prost::Message;

use crate::harness::{Machine, bytes, op_delete, op_put, op_txn, put, request_put, then};

fn delete(key: &str, end: &str) -> InternalRaftRequest {
    let range = DeleteRangeRequest { key: bytes(key), range_end: bytes(end), prev_kv: true };
    InternalRaftRequest { delete_range: Some(range.into()), ..Default::default() }
}

fn txn(txn: TxnRequest) -> InternalRaftRequest {
    InternalRaftRequest { txn: Some(txn.into()), ..Default::default() }
}

fn revoke(id: i64) -> InternalRaftRequest {
    InternalRaftRequest { lease_revoke: Some(LeaseRevokeRequest { id }.into()), ..Default::default() }
}

#[test]
fn the_estimate_equals_the_number_of_deleted_keys() {
    let requests = [
        (delete("a", "c"), 2),
        (delete("a", ""), 1),
        (delete("b", "\0"), 4),
        (delete("c", "a"), 0),
        (revoke(7), 2),
        (revoke(8), 0),
        (txn(then(vec![op_delete("a", "c"), op_put(put("q", "v")), op_delete("x", "")])), 3),
        (txn(then(vec![op_txn(then(vec![op_delete("", "\0")]))])), 5),
        (request_put(put("a", "v")), 0),
    ];
    for (request, deletes) in requests {
        let mut m = Machine::new();
        m.grant(7, 60).unwrap();
        for key in ["a", "b", "c", "x", "y"] {
            m.put_leased(key, "v", if key < "x" { 0 } else { 7 });
        }
        m.changes();
        assert_eq!(m.state.deletions(&request.encode_to_vec()), deletes, "{request:?}");
        // Some are refused, and delete nothing.
        let _ = m.apply(request.clone());
        let deleted = m.changes().iter().filter(|(.., is_deletion)| *is_deletion).count();
        assert_eq!(deleted as u64, deletes, "{request:?}");
    }
}

#[test]
fn both_branches_are_counted_and_invalid_entries_count_as_zero() {
    let mut m = Machine::new();
    m.put("a", "v");
    let branches = TxnRequest { failure: vec![op_delete("a", "b")], ..then(vec![op_delete("", "\0")]) };
    assert_eq!(m.state.deletions(&txn(branches).encode_to_vec()), 2);
    let compaction = CompactionRequest { revision: 1, physical: false };
    let compaction = InternalRaftRequest { compaction: Some(compaction.into()), ..Default::default() };
    assert_eq!(m.state.deletions(&compaction.encode_to_vec()), 0);
    for invalid in [&b""[..], b"\x32", b"\x32\x05abc", b"\x2a\x02\x0a\x09"] {
        assert_eq!(m.state.deletions(&Bytes::from_static(invalid)), 0);
    }
}
