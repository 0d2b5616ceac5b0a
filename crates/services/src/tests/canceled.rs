//! Tests that a write is dropped if its cancellation arrives before it is proposed.

use super::*;

#[test]
fn a_write_that_is_canceled_in_its_own_batch_never_reaches_the_node() {
    let mut harness = Harness::new();
    let canceled = harness.frontend.call(PUT, &PutRequest { key: "canceled".into(), ..Default::default() });
    harness.frontend.call(PUT, &PutRequest { key: "kept".into(), ..Default::default() });
    harness.frontend.cancel(canceled);
    harness.turn();
    assert_eq!((harness.get("canceled").count, harness.get("kept").count), (0, 1));
}

#[test]
fn a_write_or_a_membership_change_is_withdrawn_from_the_node() {
    let mut harness = Harness::new();
    let learner = MemberAddRequest { peer_urls: vec!["http://a:1".to_owned()], is_learner: true };
    let calls = [
        harness.frontend.call(PUT, &PutRequest { key: "canceled".into(), ..Default::default() }),
        harness.frontend.call("/etcdserverpb.Cluster/MemberAdd", &learner),
    ];
    harness.frontend.turn(&mut Vec::new());
    calls.into_iter().for_each(|call| harness.frontend.cancel(call));
    harness.turn();
    assert_eq!((harness.get("canceled").count, harness.node.published().members.len()), (0, 1));
}
