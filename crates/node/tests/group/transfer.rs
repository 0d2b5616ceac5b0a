//! Leadership handed on.

use cetera_node::event::{Rejection, Reply};
use cetera_proto::raftpb::ConfChangeType::ConfChangeAddLearnerNode;

use crate::group::harness::{Cluster, ELECTION_MS, TICK_MS};

#[test]
fn leadership_transfers_to_its_target_without_an_election_timeout() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let to = (leader + 1) % 3;
    let term = cluster.published(leader).term;
    let slot = cluster.transfer(leader, Some(to));
    cluster.settle();
    assert!(matches!(cluster.reply(leader, slot), Some(Reply::Transferred(id)) if id == to as u64 + 1));
    assert_eq!((cluster.leader(), cluster.published(to).term), (Some(to), term + 1));
    assert!(cluster.published(to).no_leader_since_ms.is_none());
    cluster.tick(1);
    let write = cluster.put(to, "a", "1");
    cluster.settle();
    assert!(matches!(cluster.reply(to, write), Some(Reply::Applied(Ok(_)))));
}

#[test]
fn requests_during_a_transfer_are_served_by_the_new_leader() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let to = (leader + 1) % 3;
    cluster.transfer(leader, Some(to));
    let meanwhile: Vec<(usize, u64, u64)> =
        (0..3).map(|at| (at, cluster.put(at, "a", "1"), cluster.read(at))).collect();
    assert!(cluster.reply(leader, meanwhile[leader].1).is_none(), "refused for a hand-over");
    cluster.settle();
    cluster.tick(2);
    assert_eq!(cluster.leader(), Some(to));
    for (at, write, read) in meanwhile {
        assert!(matches!(cluster.reply(at, write), Some(Reply::Applied(Ok(_)))), "a write at member {at}");
        assert!(matches!(cluster.reply(at, read), Some(Reply::Read)), "a read at member {at}");
    }
    cluster.assert_equal();
}

#[test]
fn a_transfer_without_a_target_picks_the_most_current_reachable_member() {
    let mut cluster = Cluster::new(5);
    let leader = cluster.elect(None);
    let others: Vec<usize> = (0..5).filter(|at| *at != leader).collect();
    cluster.isolate(others[0], true);
    cluster.hosts[others[1]].stalled = true;
    cluster.hosts[others[2]].stalled = true;
    cluster.tick((ELECTION_MS / TICK_MS) as usize + 1);
    cluster.put(leader, "a", "1");
    cluster.settle();
    let slot = cluster.transfer(leader, None);
    cluster.resume_disk(others[1]);
    cluster.resume_disk(others[2]);
    cluster.settle();
    assert!(matches!(cluster.reply(leader, slot), Some(Reply::Transferred(id)) if id == others[3] as u64 + 1));
}

#[test]
fn a_failed_transfer_times_out_and_writes_resume() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let to = (leader + 1) % 3;
    cluster.isolate(to, true);
    let slot = cluster.transfer(leader, Some(to));
    let meanwhile = cluster.put(leader, "a", "1");
    cluster.tick((ELECTION_MS / TICK_MS) as usize + 1);
    assert!(matches!(cluster.reply(leader, slot), Some(Reply::Rejected(Rejection::Timeout))));
    cluster.tick(1);
    assert!(matches!(cluster.reply(leader, meanwhile), Some(Reply::Applied(Ok(_)))), "held for good");
    assert_eq!(cluster.leader(), Some(leader));
}

#[test]
fn invalid_transfers_are_rejected() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    let slot = cluster.transfer(follower, Some(leader));
    assert!(matches!(cluster.reply(follower, slot), Some(Reply::Rejected(Rejection::NotLeader))));
    let slot = cluster.transfer(leader, Some(8));
    assert!(matches!(cluster.reply(leader, slot), Some(Reply::Rejected(Rejection::BadLeaderTransferee))));
    cluster.tick(2);
    cluster.change(leader, ConfChangeAddLearnerNode, 3, false);
    cluster.settle();
    let slot = cluster.transfer(leader, Some(3));
    assert!(matches!(cluster.reply(leader, slot), Some(Reply::Rejected(Rejection::BadLeaderTransferee))));
    let slot = cluster.transfer(leader, Some(leader));
    cluster.settle();
    assert!(matches!(cluster.reply(leader, slot), Some(Reply::Transferred(_))), "it leads already");
    let mut alone = Cluster::new(1);
    let only = alone.elect(None);
    let slot = alone.transfer(only, None);
    assert!(matches!(alone.reply(only, slot), Some(Reply::Rejected(Rejection::BadLeaderTransferee))));
}

/// a proposal that reaches the old leader in the midst of it goes on to the new one.
#[test]
fn a_forwarded_proposal_is_not_lost_while_leadership_moves() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let (to, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let transfer = cluster.transfer(leader, Some(to));
    let slot = cluster.put(other, "a", "1");
    cluster.settle();
    cluster.tick(2);
    assert!(matches!(cluster.reply(leader, transfer), Some(Reply::Transferred(id)) if id == to as u64 + 1));
    let Some(Reply::Applied(Ok(applied))) = cluster.reply(other, slot) else { panic!("not answered") };
    assert_eq!(applied.revision, 2);
    cluster.assert_equal();
}
