//! Tests snapshots and lease requests in a migrating cluster, with members that behave as etcd members do.

use cetera_node::event::{Event, Implementation, LeaseQuery, Reply, Ticket};
use cetera_node::history::History;
use cetera_proto::ceterapb::{HistoryStamp, LeaseAnswer, LeaseReply, LeaseTime, PeerMessage};
use cetera_proto::ceterapb::{lease_reply, peer_message::Body};

use crate::group::harness::{Cluster, TICK_MS, seconds};
use crate::group::migration::adopt_etcd_history;

const STAMP: HistoryStamp = HistoryStamp {
    origin: 0,
    id: History::ETCD.id,
    branch: 0,
    epoch: None,
    applied_index: 0,
    receiver_started: false,
    receiver_rejected: false,
    is_starting: false,
    is_behind: false,
    is_verified: false,
    awaits_archive: false,
    archived_term: 0,
    archived_index: 0,
    earlier_epoch: None,
    earlier_index: 0,
};

/// Returns three migrating members, the leader and a follower.
fn migrating() -> (Cluster, usize, usize) {
    let mut cluster = Cluster::forgetful(3, 20, 0);
    adopt_etcd_history(&mut cluster);
    let leader = cluster.elect(None);
    cluster.tick(2);
    (cluster, leader, (leader + 1) % 3)
}

fn introduce_as_etcd(cluster: &mut Cluster, member: usize, to: usize) {
    cluster.step(to, vec![Event::PeerImplementation(member as u64 + 1, Implementation::Etcd)]);
}

/// Makes `laggard` miss so many writes that it needs a snapshot.
fn leave_behind(cluster: &mut Cluster, leader: usize, laggard: usize) {
    cluster.isolate(laggard, true);
    for n in 0..200 {
        cluster.put(leader, "key", &format!("{n:0500}"));
        cluster.settle();
    }
    cluster.isolate(laggard, false);
}

/// Like `tick`, but the responses of `member` carry no commit index.
fn tick_without_commit_index(cluster: &mut Cluster, member: usize) {
    cluster.now_ms += TICK_MS;
    (0..3).for_each(|at| cluster.tick_one(at));
    while cluster.deliver() {
        for message in cluster.queue.iter_mut().filter(|message| message.from == member as u64 + 1) {
            if let Some(Body::Raft(raft)) = &mut message.body {
                raft.commit = 0;
            }
        }
    }
    cluster.settle();
}

#[test]
fn an_etcd_member_resumes_promptly_although_it_loses_the_acknowledgement_of_a_snapshot() {
    let (mut cluster, leader, laggard) = migrating();
    introduce_as_etcd(&mut cluster, laggard, leader);
    leave_behind(&mut cluster, leader, laggard);
    cluster.lose_acknowledgement = true;
    for _ in 0..seconds(1) {
        tick_without_commit_index(&mut cluster, laggard);
    }
    assert!(!cluster.lose_acknowledgement, "a snapshot was installed");
    let chunks = cluster.chunks;
    cluster.put(leader, "after", "1");
    (0..3).for_each(|_| tick_without_commit_index(&mut cluster, laggard));
    assert_eq!((cluster.value(laggard, "after"), cluster.chunks), (Some(b"1".to_vec()), chunks));
}

#[test]
fn a_snapshot_of_a_migrating_cluster_serves_both_implementations() {
    let (mut cluster, leader, laggard) = migrating();
    leave_behind(&mut cluster, leader, laggard);
    cluster.hold_snapshots = true;
    cluster.tick(5);
    // Later writes must not reach the export.
    cluster.put(leader, "after", "1");
    cluster.settle();
    let (message, state) = cluster.transfers[0].1.export().expect("the cluster is migrating");
    let metadata = message.snapshot.clone().and_then(|snapshot| snapshot.metadata).expect("a snapshot");
    assert_eq!((metadata.index, metadata.term), (state.applied_index, state.applied_term));
    assert_eq!(metadata.conf_state.as_ref(), Some(&state.conf_state));
    assert!(state.applied_index < cluster.published(leader).applied_index);

    cluster.hold_snapshots = false;
    cluster.tick(5);
    assert!(cluster.chunks > 0 && cluster.published(laggard).migrating);
    cluster.assert_equal();
}

/// Responds to the pending lease requests of `follower` in place of the leader.
fn respond(cluster: &mut Cluster, leader: usize, follower: usize, reply: &lease_reply::Reply) {
    let Some(Body::LeaseAsk(batch)) = cluster.take_messages(leader).pop().and_then(|message| message.body) else {
        panic!("no request was forwarded");
    };
    let replies = batch.questions.iter().map(|it| LeaseReply { number: it.number, reply: Some(reply.clone()) });
    let body = Some(Body::LeaseAnswer(LeaseAnswer { replies: replies.collect() }));
    let response =
        PeerMessage { from: leader as u64 + 1, to: follower as u64 + 1, body, history: Some(STAMP), disk: None };
    cluster.step(follower, vec![Event::Peer(vec![response])]);
}

fn query(cluster: &mut Cluster, at: usize, query: LeaseQuery) -> u64 {
    let slot = cluster.id();
    cluster.step(at, vec![Event::Lease(Ticket { frontend: 0, slot }, query)]);
    slot
}

/// Grants `lease` without `follower` learning of it.
fn grant_unseen(cluster: &mut Cluster, leader: usize, follower: usize, lease: i64) {
    cluster.isolate(follower, true);
    cluster.grant(leader, lease, 60);
    cluster.settle();
    cluster.isolate(follower, false);
}

#[test]
fn a_live_lease_that_an_etcd_leader_does_not_know_is_not_reported_as_expired() {
    let (mut cluster, leader, follower) = migrating();
    introduce_as_etcd(&mut cluster, leader, follower);
    grant_unseen(&mut cluster, leader, follower, 7);
    let [live, missing] = [7, 8].map(|lease| {
        let renewal = cluster.renew(follower, lease);
        respond(&mut cluster, leader, follower, &lease_reply::Reply::Renewed(0));
        cluster.tick(3);
        cluster.reply(follower, renewal)
    });
    assert!(matches!((live, missing), (Some(Reply::Renewed { ttl: 60 }), Some(Reply::Renewed { ttl: 0 }))));
    let [live, missing] = [7, 8].map(|lease| {
        let slot = query(&mut cluster, follower, LeaseQuery::TimeToLive { lease, keys: false });
        respond(&mut cluster, leader, follower, &lease_reply::Reply::Time(LeaseTime { ttl: -1, ..Default::default() }));
        cluster.tick(3);
        cluster.reply(follower, slot)
    });
    assert!(matches!(live, Some(Reply::TimeToLive { granted: 60, .. })), "{live:?}");
    assert!(matches!(missing, Some(Reply::TimeToLive { ttl: -1, .. })), "{missing:?}");
}

#[test]
fn leases_are_listed_locally_and_linearizably_under_an_etcd_leader() {
    let (mut cluster, leader, follower) = migrating();
    introduce_as_etcd(&mut cluster, leader, follower);
    grant_unseen(&mut cluster, leader, follower, 7);
    let listing = query(&mut cluster, follower, LeaseQuery::Leases);
    assert!(
        !cluster.queue.iter().any(|it| matches!(&it.body, Some(Body::LeaseAsk(batch)) if !batch.questions.is_empty()))
    );
    cluster.tick(3);
    assert!(matches!(cluster.reply(follower, listing), Some(Reply::Leases(ids)) if ids == [7]));
}
