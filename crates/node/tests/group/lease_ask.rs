//! Leases asked about on followers.

use cetera_node::event::{Event, LeaseQuery, Rejection, Reply, Ticket};

use crate::group::harness::{Cluster, REQUEST_TICKS, put, seconds};

fn query(cluster: &mut Cluster, at: usize, question: LeaseQuery) -> u64 {
    let slot = cluster.id();
    cluster.step(at, vec![Event::Lease(Ticket { frontend: 0, slot }, question)]);
    slot
}

#[test]
fn a_follower_forwards_lease_requests_to_the_leader() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    cluster.grant(follower, 9, 60);
    cluster.grant(follower, 7, 20);
    cluster.settle();
    cluster.propose(follower, put("k", "v", 9));
    cluster.tick(seconds(10));
    let renewal = cluster.renew(follower, 9);
    let unknown = cluster.renew(follower, 8);
    cluster.settle();
    assert!(matches!(cluster.reply(follower, renewal), Some(Reply::Renewed { ttl: 60 })));
    assert!(matches!(cluster.reply(follower, unknown), Some(Reply::Renewed { ttl: 0 })));
    let with_keys = query(&mut cluster, follower, LeaseQuery::TimeToLive { lease: 9, keys: true });
    let without = query(&mut cluster, follower, LeaseQuery::TimeToLive { lease: 7, keys: false });
    let nothing = query(&mut cluster, follower, LeaseQuery::TimeToLive { lease: 8, keys: true });
    let all = query(&mut cluster, follower, LeaseQuery::Leases);
    cluster.settle();
    assert!(matches!(
        cluster.reply(follower, with_keys),
        Some(Reply::TimeToLive { ttl: 59, granted: 60, keys }) if keys == ["k"]
    ));
    assert!(matches!(
        cluster.reply(follower, without),
        Some(Reply::TimeToLive { ttl: 9, granted: 20, keys }) if keys.is_empty()
    ));
    assert!(matches!(cluster.reply(follower, nothing), Some(Reply::TimeToLive { ttl: -1, granted: 0, .. })));
    assert!(matches!(cluster.reply(follower, all), Some(Reply::Leases(ids)) if ids == [7, 9]));
    cluster.tick(seconds(12));
    let gone = cluster.renew(follower, 7);
    cluster.settle();
    assert!(matches!(cluster.reply(follower, gone), Some(Reply::Renewed { ttl: 0 })));
}

#[test]
fn lease_requests_of_one_step_share_a_message() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    for lease in 1..=100 {
        cluster.grant(leader, lease, 60);
    }
    cluster.settle();
    let renewals: Vec<(u64, i64)> = (1..=100).map(|lease| (cluster.id(), lease)).collect();
    let renewal =
        |&(slot, lease): &(u64, i64)| cetera_node::event::Renewal { ticket: Ticket { frontend: 0, slot }, lease };
    cluster.step(follower, vec![Event::Renew(renewals.iter().map(renewal).collect())]);
    assert_eq!(cluster.queue.len(), 1, "one message");
    cluster.settle();
    for (slot, _) in renewals {
        assert!(matches!(cluster.reply(follower, slot), Some(Reply::Renewed { ttl: 60 })));
    }
}

#[test]
fn a_lost_lease_request_is_retried_and_gets_one_response() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    cluster.grant(leader, 9, 60);
    cluster.settle();
    let pending = cluster.renew(follower, 9);
    cluster.queue.clear();
    cluster.link(leader, follower, false);
    cluster.tick(6);
    assert!(cluster.reply(follower, pending).is_none());
    cluster.link(leader, follower, true);
    cluster.tick(7);
    // `reply` sees to it that nothing is answered twice.
    assert!(matches!(cluster.reply(follower, pending), Some(Reply::Renewed { ttl: 60 })));
    cluster.tick(10);
    assert!(cluster.reply(follower, pending).is_none());
}

#[test]
fn a_lease_request_is_retried_at_the_next_leader() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    cluster.grant(leader, 9, 60);
    cluster.tick(2);
    cluster.isolate(leader, true);
    let renewal = cluster.renew(follower, 9);
    let question = query(&mut cluster, follower, LeaseQuery::Leases);
    cluster.settle();
    assert!(cluster.reply(follower, renewal).is_none());
    cluster.elect(Some(leader));
    cluster.tick(8);
    assert!(matches!(cluster.reply(follower, renewal), Some(Reply::Renewed { ttl: 60 })));
    assert!(matches!(cluster.reply(follower, question), Some(Reply::Leases(ids)) if ids == [9]));
}

#[test]
fn without_a_leader_a_lease_request_is_eventually_rejected() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    cluster.grant(leader, 9, 60);
    cluster.tick(2);
    cluster.isolate(follower, true);
    cluster.tick(30);
    let renewal = cluster.renew(follower, 9);
    cluster.tick(REQUEST_TICKS - 1);
    assert!(cluster.reply(follower, renewal).is_none());
    cluster.tick(2);
    assert!(matches!(cluster.reply(follower, renewal), Some(Reply::Rejected(Rejection::NoLeader))));
}

#[test]
fn an_unconfirmed_leader_renews_no_lease() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    cluster.grant(leader, 9, 60);
    cluster.tick(2);
    // The follower's word reaches the leader, and nothing else does: it cannot know whether it still leads.
    let own = cluster.renew(leader, 9);
    cluster.queue.clear();
    let pending = cluster.renew(follower, 9);
    let message = cluster.queue.pop_back().expect("the question");
    cluster.queue.clear();
    cluster.isolate(leader, true);
    cluster.step(leader, vec![Event::Peer(vec![message])]);
    cluster.tick(8);
    assert!(cluster.reply(leader, own).is_none() && cluster.reply(follower, pending).is_none());
    cluster.elect(Some(leader));
    cluster.tick(25);
    assert!(matches!(cluster.reply(leader, own), Some(Reply::Rejected(Rejection::NotPrimaryLessor))), "L-8");
    assert!(matches!(cluster.reply(follower, pending), Some(Reply::Renewed { ttl: 60 })), "by the next leader");
}

/// Another member leads at once, and whoever waits is sent there.
#[test]
fn a_renewal_survives_a_leadership_transfer() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    cluster.grant(leader, 9, 60);
    cluster.tick(2);
    cluster.transfer(leader, None);
    let renewal = cluster.renew(leader, 9);
    cluster.elect(Some(leader));
    cluster.tick(8);
    let reply = cluster.reply(leader, renewal);
    assert!(matches!(reply, Some(Reply::Renewed { ttl: 60 })), "{reply:?}");
}

#[test]
fn a_lease_with_a_pending_revocation_is_not_renewed_through_a_follower() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.grant(leader, 9, 5);
    cluster.tick(1);
    for at in [follower, other] {
        cluster.hosts[at].stalled = true;
    }
    cluster.tick(seconds(6));
    let late = cluster.renew(follower, 9);
    cluster.tick(3);
    assert!(cluster.reply(follower, late).is_none(), "the outcome is not known yet");
    for at in [follower, other] {
        cluster.resume_disk(at);
    }
    cluster.tick(2);
    assert!(matches!(cluster.reply(follower, late), Some(Reply::Renewed { ttl: 0 })));
}
