//! What passes through a follower: proposals, reads; and what their callers are told.

use cetera_node::event::{Event, Rejection, Reply, Ticket};
use cetera_proto::etcdserverpb::InternalRaftRequest;

use crate::group::harness::{Cluster, ELECTION_MS, REQUEST_TICKS, TICK_MS, put};

#[test]
fn a_follower_responds_to_the_proposal_that_it_forwarded() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    let slot = cluster.put(follower, "a", "1");
    assert!(cluster.reply(follower, slot).is_none(), "answered before it was committed");
    cluster.settle();
    cluster.tick(2);
    let Some(Reply::Applied(Ok(applied))) = cluster.reply(follower, slot) else { panic!("not answered") };
    assert_eq!(applied.revision, 2);
    assert!(cluster.reply(leader, slot).is_none(), "answered elsewhere");
    cluster.assert_equal();
}

#[test]
fn an_invalid_forwarded_proposal_never_enters_the_log() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    let nothing = cluster.propose(follower, InternalRaftRequest::default());
    cluster.settle();
    let write = cluster.put(follower, "a", "1");
    cluster.settle();
    cluster.tick(2);
    assert!(matches!(cluster.reply(follower, write), Some(Reply::Applied(Ok(_)))));
    cluster.tick(REQUEST_TICKS);
    assert!(matches!(cluster.reply(follower, nothing), Some(Reply::Rejected(Rejection::Timeout))));
    cluster.assert_equal();
}

#[test]
fn a_proposal_is_forwarded_once_a_leader_is_elected() {
    let mut cluster = Cluster::new(3);
    let early: Vec<u64> = (0..3).map(|n| cluster.put(1, "a", &format!("{n}"))).collect();
    assert!(early.iter().all(|slot| cluster.reply(1, *slot).is_none()), "there is no leader yet");
    let leader = cluster.elect(None);
    cluster.tick(2);
    let revisions: Vec<i64> = early
        .iter()
        .map(|slot| match cluster.reply(1, *slot) {
            Some(Reply::Applied(Ok(applied))) => applied.revision,
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(revisions, [2, 3, 4], "in the order in which they came");
    assert_eq!(cluster.value(leader, "a").as_deref(), Some(&b"2"[..]));
    cluster.assert_equal();
}

#[test]
fn a_withdrawn_proposal_is_dropped_unless_it_has_been_sent() {
    let mut cluster = Cluster::new(3);
    let withdraw = |slot| Event::Withdraw(vec![Ticket { frontend: 0, slot }]);
    let [_, held, _] = ["a", "held", "b"].map(|key| cluster.put(1, key, "v"));
    cluster.step(1, vec![withdraw(held)]);
    let leader = cluster.elect(None);
    cluster.tick(2);

    let arrived = cluster.proposal(put("arrived", "v", 0));
    let slot = arrived.ticket.slot;
    cluster.step(leader, vec![Event::Propose(vec![arrived]), withdraw(slot)]);
    let sent = cluster.put(leader, "sent", "v");
    cluster.step(leader, vec![withdraw(sent)]);
    cluster.tick(2);
    let exists = ["a", "held", "b", "arrived", "sent"].map(|key| cluster.value(leader, key).is_some());
    assert_eq!(exists, [true, false, true, false, true]);
    cluster.assert_equal();
}

#[test]
fn without_a_leader_a_proposal_is_eventually_rejected_and_never_applied() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    cluster.isolate(follower, true);
    cluster.tick(30);
    let slot = cluster.put(follower, "a", "never");
    cluster.tick(REQUEST_TICKS - 2);
    assert!(cluster.reply(follower, slot).is_none(), "refused before its time was up");
    cluster.tick(3);
    assert!(matches!(cluster.reply(follower, slot), Some(Reply::Rejected(Rejection::DeadlineExceeded))));
    cluster.isolate(follower, false);
    cluster.tick(30);
    assert_eq!(cluster.value(follower, "a"), None);
    cluster.assert_equal();
}

#[test]
fn a_proposal_in_flight_to_a_lost_leader_times_out_and_is_not_resent() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    cluster.isolate(leader, true);
    let forwarded = cluster.put(follower, "a", "forwarded");
    let kept = cluster.put(leader, "b", "kept");
    cluster.settle();
    let next = cluster.elect(Some(leader));
    assert_ne!(next, leader);
    assert!(cluster.reply(follower, forwarded).is_none(), "the earlier leader may still send it on");
    cluster.tick((ELECTION_MS / 2 / TICK_MS) as usize + 1);
    assert!(matches!(cluster.reply(follower, forwarded), Some(Reply::Rejected(Rejection::LeaderFailed))));
    cluster.tick(REQUEST_TICKS);
    assert!(matches!(cluster.reply(leader, kept), Some(Reply::Rejected(Rejection::Timeout))));
    cluster.isolate(leader, false);
    cluster.tick(30);
    assert_eq!((cluster.value(next, "a"), cluster.value(next, "b")), (None, None));
    cluster.assert_equal();
}

/// What the system held for it is read in any order: its clients may be heard before the other members.
#[test]
fn writes_to_a_paused_leader_are_applied_by_the_current_leader() {
    for is_followed in [true, false] {
        let mut cluster = Cluster::new(3);
        let leader = cluster.elect(None);
        if is_followed {
            cluster.hosts[leader].paused = true;
            cluster.elect(Some(leader));
            cluster.hosts[leader].paused = false;
        } else {
            // All stood still, as on one machine.
            cluster.now_ms += 5 * ELECTION_MS;
        }
        let other = (leader + 1) % 3;
        let (own, forwarded) = (cluster.proposal(put("a", "1", 0)), cluster.put(other, "b", "1"));
        let (slot, now_ms) = (own.id, cluster.now_ms);
        cluster.step(leader, vec![Event::Tick { now_ms }, Event::Propose(vec![own])]);
        assert!(cluster.reply(leader, slot).is_none());
        cluster.tick(5);
        assert!(matches!(cluster.reply(leader, slot), Some(Reply::Applied(Ok(_)))), "a successor: {is_followed}");
        assert!(matches!(cluster.reply(other, forwarded), Some(Reply::Applied(Ok(_)))), "a successor: {is_followed}");
        cluster.assert_equal();
    }
}

#[test]
fn a_follower_read_sees_all_acknowledged_writes() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    // The follower receives the entry but cannot apply it.
    cluster.put_cold_record(leader);
    cluster.stall_apply(follower);
    let write = cluster.put(leader, "a", "1");
    cluster.settle();
    assert!(matches!(cluster.reply(leader, write), Some(Reply::Applied(Ok(_)))));
    let read = cluster.read(follower);
    cluster.settle();
    cluster.tick(3);
    assert!(cluster.reply(follower, read).is_none(), "served before the write was applied here");
    cluster.resume_disk(follower);
    cluster.settle();
    cluster.tick(2);
    assert!(matches!(cluster.reply(follower, read), Some(Reply::Read)));
    assert_eq!(cluster.value(follower, "a").as_deref(), Some(&b"1"[..]));
}

#[test]
fn a_deposed_leader_serves_no_read_and_no_renewal() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    cluster.grant(leader, 9, 60);
    cluster.settle();
    let renewed = cluster.renew(leader, 9);
    cluster.settle();
    assert!(matches!(cluster.reply(leader, renewed), Some(Reply::Renewed { ttl: 60 })));
    cluster.isolate(leader, true);
    let (read, renewal) = (cluster.read(leader), cluster.renew(leader, 9));
    let next = cluster.elect(Some(leader));
    cluster.put(next, "a", "1");
    cluster.settle();
    cluster.tick(30);
    assert!(cluster.reply(leader, read).is_none());
    assert!(matches!(cluster.reply(leader, renewal), Some(Reply::Rejected(Rejection::NotPrimaryLessor))), "L-8");
    cluster.isolate(leader, false);
    cluster.tick(30);
    assert!(matches!(cluster.reply(leader, read), Some(Reply::Read)), "KV-8: the read survives the change");
    assert_eq!(cluster.value(leader, "a").as_deref(), Some(&b"1"[..]));
    let renewal = cluster.renew(leader, 9);
    cluster.tick(2);
    assert!(matches!(cluster.reply(leader, renewal), Some(Reply::Renewed { ttl: 60 })), "by the one that leads now");
}
