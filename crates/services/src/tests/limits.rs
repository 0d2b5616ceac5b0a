//! Tests what a limited client can still do, and how its requests are counted.

use cetera_proto::cause::Cause;
use cetera_proto::ceterapb::{Limit, LimitRemoveRequest, LimitSetRequest, LimitSetResponse};
use cetera_proto::v3electionpb::{LeaderKey, ResignRequest};
use cetera_proto::v3lockpb::UnlockRequest;
use cetera_state::version::ALLOWANCE_FEATURE_LEVEL;

use super::*;
use crate::status::Code;

const REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";
const SET: &str = "/ceterapb.Traffic/LimitSet";

fn rates(client: &str, rate: i64) -> LimitSetRequest {
    let limit = Limit { client: client.into(), reads_per_second: rate, writes_per_second: rate, ..Limit::default() };
    LimitSetRequest { limit: Some(limit) }
}

fn send(harness: &mut Harness, path: &str, request: &impl Message) -> CallId {
    let peer = Some(Arc::new(PeerIdentity { address: "192.0.2.7:1".into(), common_name: None }));
    let call = harness.frontend.open(path, CallMetadata { peer, ..CallMetadata::default() });
    harness.frontend.send(call, request);
    call
}

/// Uses up the client's rates, sends a request 20 times in the same instant, and returns how many are admitted.
fn admitted(harness: &mut Harness, path: &str, request: &impl Message) -> usize {
    for _ in 0..10 {
        send(harness, PUT, &PutRequest { key: "noise".into(), ..Default::default() });
        send(harness, RANGE, &get("missing"));
    }
    let calls: Vec<_> = (0..20).map(|_| send(harness, path, request)).collect();
    harness.turn();
    let statuses = calls.iter().map(|call| harness.frontend.response(*call).status.as_ref().expect("an end"));
    statuses.filter(|status| Cause::of(&status.message) != Cause::RateLimited).count()
}

fn get(key: &'static str) -> RangeRequest {
    RangeRequest { key: key.into(), ..Default::default() }
}

/// Builds the transaction with which Kubernetes changes a key.
fn guarded(key: &'static str, version: i64, success: Vec<RequestOp>) -> TxnRequest {
    let target_union = Some(compare::TargetUnion::Version(version));
    let compare = vec![Compare { key: key.into(), target_union, ..Default::default() }];
    TxnRequest { compare, success, failure: vec![range_op(get(key))] }
}

#[test]
fn health_checks_and_freeing_space_pass_but_are_no_way_around_a_rate() {
    let harness = &mut Harness::new();
    for key in ["a", "b", "/service/health"] {
        harness.put(key, "v");
    }
    harness.ok::<LimitSetResponse>(SET, &rates("192.0.2.7", 1));
    for (key, count) in [("health", 20), ("/registry/health", 20), ("/other/health", 20), ("/service/health", 0)] {
        assert_eq!(admitted(harness, RANGE, &get(key)), count, "{key}");
    }
    assert_eq!(admitted(harness, RANGE, &RangeRequest { range_end: "z".into(), ..get("health") }), 0);

    let delete = |key: &'static str| DeleteRangeRequest { key: key.into(), ..Default::default() };
    let delete_a = || RequestOp { request: Some(request_op::Request::RequestDeleteRange(delete("a"))) };
    for (txn, count) in [
        (TxnRequest::default(), 20),
        (guarded("a", 7, vec![delete_a()]), 0),
        (guarded("a", 1, vec![delete_a(), range_op(get("b"))]), 0),
        (guarded("a", 1, vec![delete_a()]), 1),
        (guarded("compact_rev_key", 0, vec![put_op("compact_rev_key"), put_op("c")]), 0),
        (guarded("compact_rev_key", 0, vec![put_op("compact_rev_key")]), 5),
    ] {
        assert_eq!(admitted(harness, TXN, &txn), count, "{txn:?}");
    }
    for count in [1, 0] {
        assert_eq!(admitted(harness, DELETE, &delete("b")), count);
        assert_eq!(admitted(harness, COMPACT, &CompactionRequest { revision: 3, physical: false }), count);
    }
}

#[test]
fn a_release_passes_only_if_it_frees_something() {
    let harness = &mut Harness::new();
    harness.put("leader", "");
    harness.put("lock", "");
    harness.ok::<LimitSetResponse>(SET, &rates("192.0.2.7", 1));
    for (rev, count) in [(9, 0), (2, 1), (2, 0)] {
        let leader = Some(LeaderKey { key: "leader".into(), rev, ..Default::default() });
        assert_eq!(admitted(harness, "/v3electionpb.Election/Resign", &ResignRequest { leader }), count);
    }
    for count in [1, 0] {
        assert_eq!(admitted(harness, "/v3lockpb.Lock/Unlock", &UnlockRequest { key: "lock".into() }), count);
    }
    for _ in 0..2 {
        harness.ok::<LeaseGrantResponse>(GRANT, &LeaseGrantRequest { id: 7, ttl: 60 });
        assert_eq!([(); 2].map(|()| admitted(harness, REVOKE, &LeaseRevokeRequest { id: 7 })), [1, 0]);
    }
}

#[test]
fn a_lagging_member_does_not_reject_the_release_of_a_new_key() {
    let harness = &mut Harness::new();
    harness.ok::<LimitSetResponse>(SET, &rates("192.0.2.7", 1));
    let before = harness.node.published();
    harness.put("lock", "");
    harness.node.0.borrow_mut().published = before;
    assert_eq!(admitted(harness, DELETE, &DeleteRangeRequest { key: "lock".into(), ..Default::default() }), 1);
}

#[test]
fn an_overloaded_client_can_still_read_and_mark_a_key_for_deletion() {
    let harness = &mut Harness::new();
    harness.put("pod", "v");
    harness.ok::<LimitSetResponse>(SET, &rates("192.0.2.7", 4));
    harness.node.0.borrow_mut().now_ms = 10_000;
    assert_eq!(admitted(harness, RANGE, &get("pod")), 0, "a burst cannot borrow");
    harness.node.0.borrow_mut().now_ms = 11_000;
    assert_eq!(admitted(harness, RANGE, &get("pod")), 1);
    assert_eq!(admitted(harness, TXN, &guarded("pod", 1, vec![put_op("pod")])), 1);
}

#[test]
fn a_client_that_could_never_match_is_refused() {
    let mut harness = Harness::new();
    for client in ["10.0.0.0/8", "10.0.0.1:80", "[::1]", "a at ::1", " ::1", "http://[::1]:1", "10.0.0.*", "::1,::2"] {
        assert_eq!(harness.fails(SET, &rates(client, 1)).code, Code::InvalidArgument as u32, "{client}");
        let remove = LimitRemoveRequest { client: client.into(), ..Default::default() };
        assert!(harness.fails("/ceterapb.Traffic/LimitRemove", &remove).message.contains("no such limit"));
    }
    for client in ["::1", "system:node:10.0.0.1", "etcd-10.0.0.1", "spiffe://example/a", "*"] {
        harness.ok::<LimitSetResponse>(SET, &rates(client, 1));
    }
}

#[test]
fn the_allowance_waits_for_every_member() {
    let mut harness = Harness::new();
    harness.ok::<LimitSetResponse>(SET, &rates("a", 1));
    let request = LimitSetRequest { limit: Some(Limit { prefix: "/".into(), bytes: 1, ..Limit::default() }) };
    for all_know in [false, true] {
        harness.node.0.borrow_mut().all_know = all_know;
        assert_eq!(harness.ok::<LimitSetResponse>(SET, &request).limit.expect("a limit").has_allowance, all_know);
        assert_eq!(harness.node.published().feature_level == ALLOWANCE_FEATURE_LEVEL, all_know);
    }
}

#[test]
fn each_operation_of_a_transaction_is_charged_to_its_own_prefix() {
    for (is_nested, is_in_parts) in [(false, false), (true, false), (false, true)] {
        let mut harness = Harness::new();
        if is_in_parts {
            harness.node.0.borrow_mut().sizes.inline_bytes = 0;
            harness.frontend = harness.node.frontend(4_096, None);
        }
        for (key, len) in [("/a/1", 1_000), ("/b/1", 3_000), ("/a/2", 1_000), ("/c/1", 1_000)] {
            harness.put(key, vec![0; len]);
        }
        let mut failure = ["/a/1", "/b/1", "/a/2"].map(|key| range_op(get(key))).to_vec();
        if is_nested {
            let nested = guarded("/c/1", 1, vec![failure[1].clone()]);
            failure[1].request = Some(request_op::Request::RequestTxn(nested));
        }
        let txn = TxnRequest { failure, ..guarded("x", 1, vec![range_op(get("/c/1"))]) };
        let call = send(&mut harness, TXN, &txn);
        while harness.frontend.response(call).status.is_none() {
            harness.turn();
            harness.frontend.drained(call);
        }
        let top = harness.node.usage().report(&harness.node.published(), 60, harness.node.now_ms());
        let mut rows = top.prefixes.expect("a ranking").rows;
        rows.sort_by(|one, other| one.name.cmp(&other.name));
        let counts = rows.iter().flat_map(|row| row.activity).map(|it| (it.requests, it.read_bytes / 1_000));
        assert_eq!(counts.collect::<Vec<_>>(), [(1, 2), (1, 3), (1, 0)], "{is_nested} {is_in_parts}");
    }
}
