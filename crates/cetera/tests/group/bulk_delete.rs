//! Tests that a member renews leases and passes health checks while it applies a bulk delete.

use cetera_proto::etcdserverpb::{self as pb, request_op::Request};
use cetera_testbed::Cluster;
use cetera_testbed::wait::{TIMEOUT, until};

use crate::programs::CETERA;

const BATCH_KEYS: usize = 10_000;

/// Revokes a lease with this many batches of keys. Returns whether a renewal and the health checks began after the
/// revocation was committed, and ended before it was applied.
fn serves_during_revocation(batches: usize) -> bool {
    // An apply may take at least one heartbeat interval, so an overloaded machine does not make the member look hung.
    let flags = ["--heartbeat-interval=5000", "--election-timeout=25000", &format!("--max-txn-ops={BATCH_KEYS}")];
    let cluster = Cluster::start(CETERA, 1, &flags);
    let (member, mut client) = (&cluster[0], cluster[0].client());
    client.timeout = TIMEOUT;
    for id in [1, 2] {
        client.call::<()>("Lease/LeaseGrant", &pb::LeaseGrantRequest { id, ttl: 600 }).expect("a lease");
    }
    for batch in 0..batches {
        let put = |key| pb::PutRequest { key: format!("{batch:03}/{key:05}").into(), lease: 1, ..Default::default() };
        let success = (0..BATCH_KEYS).map(|key| pb::RequestOp { request: Some(Request::RequestPut(put(key))) });
        client
            .call::<()>("KV/Txn", &pb::TxnRequest { success: success.collect(), ..Default::default() })
            .expect("puts");
    }
    let renew = |id| {
        let response =
            client.call::<pb::LeaseKeepAliveResponse>("Lease/LeaseKeepAlive", &pb::LeaseKeepAliveRequest { id });
        response.expect("a renewal").ttl
    };
    let has_key = |serializable| {
        let request = pb::RangeRequest { key: "000/00000".into(), serializable, ..Default::default() };
        client.call::<pb::RangeResponse>("KV/Range", &request).expect("a read").count > 0
    };
    std::thread::scope(|scope| {
        scope
            .spawn(|| client.call::<()>("Lease/LeaseRevoke", &pb::LeaseRevokeRequest { id: 1 }).expect("a revocation"));
        until("the revocation is committed", || renew(1) == 0);
        assert_eq!(renew(2), 600);
        assert_eq!(member.http_get("/health").expect("a page"), r#"{"health":"true","reason":""}"#);
        assert_eq!(member.http_get("/readyz").expect("a page"), "ok\n");
        let is_applying = has_key(true);
        assert!(!has_key(false), "a linearizable read waits for the apply");
        is_applying
    })
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn renewals_and_health_checks_do_not_wait_for_a_bulk_delete() {
    // The apply may end before the requests arrive, so each attempt takes longer.
    assert!([5, 20, 50, 150].into_iter().any(serves_during_revocation));
}
