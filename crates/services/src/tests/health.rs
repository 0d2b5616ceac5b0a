//! Tests how the gRPC health service and requests that require a leader treat a stale member.

use cetera_node::freshness::Freshness;
use cetera_proto::health::health_check_response::ServingStatus::{self, NotServing, ServiceUnknown, Serving};
use cetera_proto::health::{HealthListRequest, HealthListResponse};

use super::*;

const WATCH: &str = "/grpc.health.v1.Health/Watch";

impl Harness {
    /// Moves the member's deadline and ticks the frontend, without stepping the node.
    fn set_stale(&mut self, is_stale: bool) {
        let now_ms = self.node.now_ms();
        let freshness = Arc::new(Freshness::until(now_ms + u64::from(!is_stale), 1_000));
        Arc::make_mut(&mut self.node.0.borrow_mut().published).freshness = freshness;
        self.frontend.tick(now_ms);
    }

    fn statuses(&mut self, call: CallId) -> Vec<ServingStatus> {
        self.frontend.turn(&mut Vec::new());
        let status = |message: Bytes| HealthCheckResponse::decode(message).expect("a response").status();
        self.frontend.take_messages(call).into_iter().map(status).collect()
    }
}

#[test]
fn a_stale_member_is_not_serving() {
    let mut harness = Harness::new();
    for (is_stale, expected) in [(true, NotServing), (false, Serving)] {
        harness.set_stale(is_stale);
        let check = harness.frontend.call("/grpc.health.v1.Health/Check", &HealthCheckRequest::default());
        let list = harness.frontend.call("/grpc.health.v1.Health/List", &HealthListRequest {});
        assert_eq!(harness.statuses(check), [expected]);
        let list = HealthListResponse::decode(harness.frontend.take_messages(list).remove(0)).expect("a response");
        assert_eq!(list.statuses[""].status(), expected);
    }
}

#[test]
fn a_stale_member_has_one_election_timeout_to_catch_up_with_a_new_leader() {
    let mut harness = Harness::new();
    harness.set_stale(true);
    let now_ms = harness.node.now_ms();
    Arc::make_mut(&mut harness.node.0.borrow_mut().published).leader_since_ms = now_ms;
    for (passed_ms, status) in [(999, None), (1, Some(Error::NoLeader.into()))] {
        harness.node.0.borrow_mut().now_ms += passed_ms;
        let metadata = CallMetadata { has_leader: Some("true".into()), ..Default::default() };
        let watch = harness.frontend.open("/etcdserverpb.Watch/Watch", metadata);
        harness.frontend.turn(&mut Vec::new());
        assert_eq!(harness.frontend.response(watch).status, status);
    }
}

#[test]
fn a_health_watch_gets_each_change_unless_it_is_full() {
    let mut harness = Harness::new();
    harness.set_stale(false);
    let call = harness.frontend.call(WATCH, &HealthCheckRequest::default());
    let unknown = harness.frontend.call(WATCH, &HealthCheckRequest { service: "other".into() });
    assert_eq!(harness.statuses(call), [Serving]);
    for is_stale in [false, true, true, false] {
        harness.set_stale(is_stale);
    }
    assert_eq!(harness.statuses(call), [NotServing, Serving]);
    assert_eq!(harness.statuses(unknown), [ServiceUnknown]);

    harness.frontend.services().full(call);
    for is_stale in [true, false, true] {
        harness.set_stale(is_stale);
    }
    harness.frontend.drained(call);
    assert!(harness.statuses(call).is_empty());
    harness.set_stale(true);
    assert_eq!(harness.statuses(call), [NotServing]);

    harness.frontend.cancel(call);
    harness.frontend.turn(&mut Vec::new());
    harness.set_stale(false);
    assert!(harness.statuses(call).is_empty());
}

#[test]
fn a_stale_member_keeps_a_renewal_stream_until_the_leader_stops_responding() {
    let mut harness = Harness::new();
    let lag = |harness: &mut Harness, elections| {
        for _ in 0..elections {
            harness.node.0.borrow_mut().now_ms += 1_000;
            harness.set_stale(true);
        }
    };
    let metadata = CallMetadata { has_leader: Some("true".into()), ..Default::default() };
    let watch = harness.frontend.open("/etcdserverpb.Watch/Watch", metadata.clone());
    let old = harness.frontend.open("/etcdserverpb.Lease/LeaseKeepAlive", metadata.clone());
    harness.turn();
    lag(&mut harness, 5);
    let new = harness.frontend.open("/etcdserverpb.Lease/LeaseKeepAlive", metadata);
    harness.frontend.send(new, &LeaseKeepAliveRequest { id: 1 });
    harness.frontend.turn(&mut Vec::new());
    let ended = || Some(Error::NoLeader.into());
    for (elections, statuses) in [(2, [ended(), None, None]), (1, [ended(), None, ended()])] {
        lag(&mut harness, elections);
        assert_eq!([watch, old, new].map(|call| harness.frontend.response(call).status.clone()), statuses);
    }
}
