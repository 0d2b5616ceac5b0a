//! What a member stored is damaged: it finds out when it reads it, serves nobody, and is given what the others have.

use cetera_node::event::{Rejection, Reply};
use cetera_proto::etcdserverpb::{self as pb, compare};
use cetera_proto::raftpb::ConfChangeType::ConfChangeRemoveNode;

use crate::group::harness::Cluster;

/// Some reports later.
const REPORTS: usize = 45;

/// A group in which one member's disk has lost a value.
fn corrupt() -> (Cluster, usize, usize) {
    let mut cluster = Cluster::with_checkpoints(3, 12 << 10);
    let leader = cluster.elect(None);
    cluster.put(leader, "victim", "a value of its own");
    cluster.put(leader, "other", "1");
    cluster.tick(2);
    let faulty = (leader + 1) % 3;
    cluster.rot(faulty, "a value of its own");
    (cluster, leader, faulty)
}

fn is_fenced(cluster: &Cluster, at: usize) -> bool {
    cluster.published(at).fenced
}

fn assert_repaired(cluster: &mut Cluster, at: usize) {
    cluster.tick(4 * REPORTS);
    assert!(!is_fenced(cluster, at));
    assert_eq!(cluster.value(at, "victim").as_deref(), Some(&b"a value of its own"[..]));
    cluster.assert_equal();
    let read = cluster.read(at);
    cluster.tick(2);
    assert!(matches!(cluster.reply(at, read), Some(Reply::Read)));
}

/// Needs the value to be applied.
fn compare(cluster: &mut Cluster, at: usize) -> u64 {
    let compare = pb::Compare {
        target: compare::CompareTarget::Value as i32,
        key: "victim".into(),
        target_union: Some(compare::TargetUnion::Value("another".into())),
        ..Default::default()
    };
    let put = pb::PutRequest { key: "compared".into(), value: "1".into(), ..Default::default() };
    let put = pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) };
    let txn = Some(Box::new(pb::TxnRequest { compare: vec![compare], success: Vec::new(), failure: vec![put] }));
    cluster.propose(at, pb::InternalRaftRequest { txn, ..Default::default() })
}

#[test]
fn a_read_that_finds_corruption_triggers_a_repair() {
    let (mut cluster, _, faulty) = corrupt();
    cluster.tick(2 * REPORTS);
    assert!(!is_fenced(&cluster, faulty), "the corruption has not been read yet");
    assert!(cluster.published(faulty).view.kv(b"victim", 0).is_err());
    cluster.lose_snapshots = true;
    cluster.tick(REPORTS);
    assert!(is_fenced(&cluster, faulty));
    let read = cluster.read(faulty);
    assert!(matches!(cluster.reply(faulty, read), Some(Reply::Rejected(Rejection::Corrupt))));
    cluster.lose_snapshots = false;
    assert_repaired(&mut cluster, faulty);
}

#[test]
fn a_write_that_needs_a_corrupt_record_fences_the_member_without_stopping_it() {
    let (mut cluster, leader, faulty) = corrupt();
    cluster.lose_snapshots = true;
    let write = compare(&mut cluster, leader);
    cluster.tick(2);
    assert!(matches!(cluster.reply(leader, write), Some(Reply::Applied(Ok(_)))));
    assert!(is_fenced(&cluster, faulty));
    // Its log goes on: with it alone the leader still has a majority.
    cluster.isolate((leader + 2) % 3, true);
    let write = cluster.put(leader, "more", "1");
    cluster.tick(3);
    assert!(matches!(cluster.reply(leader, write), Some(Reply::Applied(Ok(_)))));
    cluster.isolate((leader + 2) % 3, false);
    // Nor does a restart, which meets the same entries.
    cluster.crash(faulty);
    cluster.start(faulty);
    assert!(is_fenced(&cluster, faulty));
    cluster.lose_snapshots = false;
    assert_repaired(&mut cluster, faulty);
}

#[test]
fn with_two_corrupt_members_the_leader_steps_down_and_both_are_repaired() {
    for lead in 0..3 {
        let (mut cluster, leader, faulty) = corrupt();
        if leader != lead {
            cluster.transfer(leader, Some(lead));
            cluster.settle();
        }
        let other = (0..3).find(|at| ![lead, faulty].contains(at)).expect("three members");
        let healthy = if lead == faulty { other } else { lead };
        cluster.rot(healthy, "a value of its own");
        compare(&mut cluster, lead);
        cluster.tick(REPORTS);
        let next = cluster.leader().expect("somebody leads");
        assert!(!is_fenced(&cluster, next), "{next} leads, {lead} did");
        assert_repaired(&mut cluster, healthy);
        assert_repaired(&mut cluster, faulty);
    }
}

#[test]
fn a_leader_whose_state_is_disputed_repairs_no_member() {
    let (mut cluster, intact, corrupt) = corrupt();
    let diverged = (intact + 2) % 3;
    cluster.lose_snapshots = true;
    assert!(cluster.published(corrupt).view.kv(b"victim", 0).is_err());
    cluster.tick(REPORTS);
    cluster.tamper = Some((diverged, b"right", b"wrong"));
    cluster.put(intact, "disputed", "right");
    cluster.tick(REPORTS);
    cluster.transfer(intact, Some(diverged));
    cluster.settle();
    cluster.lose_snapshots = false;

    // Each write takes the leader's state past the last report of the intact member.
    for _ in 0..20 {
        cluster.put(diverged, "more", "1");
        cluster.tick(REPORTS);
        assert!(cluster.published(diverged).disputed && is_fenced(&cluster, corrupt));
    }
    assert_eq!(cluster.value(intact, "disputed").as_deref(), Some(&b"right"[..]));
    assert!(!cluster.published(intact).alarms.is_empty());

    // Removing one side ends the dispute.
    cluster.crash(diverged);
    cluster.tick(2 * REPORTS);
    cluster.change(intact, ConfChangeRemoveNode, diverged, false);
    cluster.tick(4 * REPORTS);
    assert!(!cluster.published(intact).disputed && !is_fenced(&cluster, corrupt));
    assert_eq!(cluster.value(corrupt, "disputed").as_deref(), Some(&b"right"[..]));
}

#[test]
fn the_last_serving_member_keeps_serving_despite_corruption() {
    let (mut cluster, leader, faulty) = corrupt();
    cluster.lose_snapshots = true;
    assert!(cluster.published(faulty).view.kv(b"victim", 0).is_err());
    cluster.tick(REPORTS);
    assert!(is_fenced(&cluster, faulty));
    // The third served when it was last heard of.
    cluster.crash((leader + 2) % 3);
    cluster.tick(2 * REPORTS);
    cluster.rot(leader, "a value of its own");
    assert!(cluster.published(leader).view.kv(b"victim", 0).is_err());
    cluster.tick(2 * REPORTS);
    let write = cluster.put(leader, "more", "1");
    cluster.tick(3);
    assert!(matches!(cluster.reply(leader, write), Some(Reply::Applied(Ok(_)))));
}

/// Stops a member, and spoils on its disk what its last checkpoint covers.
fn stop_and_rot(cluster: &mut Cluster, at: usize) {
    cluster.crash(at);
    cluster.rot(at, "a value of its own");
}

/// A group with checkpoints behind the value.
fn settled() -> (Cluster, usize) {
    let mut cluster = Cluster::with_checkpoints(3, 12 << 10);
    let leader = cluster.elect(None);
    cluster.put(leader, "victim", "a value of its own");
    for n in 0..40 {
        cluster.put(leader, &format!("filler{n}"), &"x".repeat(1 << 10));
        cluster.tick(1);
    }
    (cluster, leader)
}

#[test]
fn a_corrupt_member_needed_for_quorum_does_not_block_writes() {
    let (mut cluster, leader) = settled();
    let (faulty, other) = ((leader + 1) % 3, (leader + 2) % 3);
    stop_and_rot(&mut cluster, faulty);
    for n in 0..100 {
        cluster.put(leader, "k", &n.to_string());
    }
    cluster.settle();
    cluster.crash(other);
    cluster.start(faulty);
    assert!(is_fenced(&cluster, faulty));
    // It catches up with what it missed.
    cluster.tick(20);
    for n in 0..4 * REPORTS {
        let write = cluster.put(leader, "k", &n.to_string());
        cluster.tick(5);
        let reply = cluster.reply(leader, write);
        assert!(matches!(reply, Some(Reply::Applied(Ok(_)))), "write {n}: {reply:?}");
    }
    assert_repaired(&mut cluster, faulty);
}

/// What it acknowledges meanwhile is applied to the state once that is there, from the disk where memory has let go of it.
#[test]
fn a_corrupt_member_needed_for_quorum_is_repaired_during_writes() {
    let (mut cluster, leader) = settled();
    let (faulty, other) = ((leader + 1) % 3, (leader + 2) % 3);
    stop_and_rot(&mut cluster, faulty);
    cluster.crash(other);
    cluster.start(faulty);
    cluster.hold_snapshots = true;
    for n in 0..8 * REPORTS {
        let write = cluster.put(leader, &format!("meanwhile{n}"), &"x".repeat(1 << 10));
        cluster.tick(1);
        // Its log may lag at first.
        if n > REPORTS {
            assert!(matches!(cluster.reply(leader, write), Some(Reply::Applied(Ok(_)))), "write {n}");
        }
    }
    assert!(is_fenced(&cluster, faulty));
    cluster.hold_snapshots = false;
    cluster.settle();
    assert!(!is_fenced(&cluster, faulty));
    cluster.assert_equal();
    cluster.crash(faulty);
    cluster.start(faulty);
    assert_repaired(&mut cluster, faulty);
}

#[test]
fn a_corrupt_member_with_the_only_current_log_leads_until_another_catches_up() {
    let (mut cluster, leader) = settled();
    let (behind, gone) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.crash(gone);
    cluster.link(leader, behind, false);
    cluster.put(leader, "only", "here");
    cluster.settle();
    stop_and_rot(&mut cluster, leader);
    cluster.link(leader, behind, true);
    cluster.start(leader);
    assert!(is_fenced(&cluster, leader));
    cluster.tick(4 * REPORTS);
    assert_eq!(cluster.leader(), Some(behind));
    let write = cluster.put(behind, "b", "1");
    cluster.tick(3);
    assert!(matches!(cluster.reply(behind, write), Some(Reply::Applied(Ok(_)))));
    assert_repaired(&mut cluster, leader);
}

#[test]
fn the_only_healthy_member_cannot_be_removed_until_the_other_is_repaired() {
    let mut cluster = Cluster::with_checkpoints(2, 12 << 10);
    let leader = cluster.elect(None);
    let faulty = 1 - leader;
    cluster.put(leader, "victim", "a value of its own");
    cluster.tick(2);
    cluster.rot(faulty, "a value of its own");
    cluster.lose_snapshots = true;
    assert!(cluster.published(faulty).view.kv(b"victim", 0).is_err());
    cluster.tick(REPORTS);
    assert!(is_fenced(&cluster, faulty));
    for pending in [leader, faulty] {
        let removed = cluster.change(pending, ConfChangeRemoveNode, leader, false);
        cluster.settle();
        let reply = cluster.reply(pending, removed);
        assert!(matches!(reply, Some(Reply::Rejected(Rejection::ChangeInProgress | Rejection::Corrupt))), "{reply:?}");
    }
    cluster.lose_snapshots = false;
    assert_repaired(&mut cluster, faulty);
    let removed = cluster.change(leader, ConfChangeRemoveNode, leader, false);
    cluster.tick(2);
    assert!(matches!(cluster.reply(leader, removed), Some(Reply::Changed { result: Ok(_), .. })));
    cluster.pass_ms(20);
    assert_eq!(cluster.published(faulty).leader, faulty as u64 + 1);
}

/// The pass behind a compaction reads what nobody else would read any more.
#[test]
fn a_compaction_that_finds_corruption_stops_no_member() {
    let (mut cluster, leader, faulty) = corrupt();
    cluster.put(leader, "victim", "2");
    cluster.settle();
    cluster.compact(leader);
    cluster.tick(5 * REPORTS);
    assert!(cluster.is_up(faulty) && !is_fenced(&cluster, faulty));
    assert_eq!(cluster.value(faulty, "victim").as_deref(), Some(&b"2"[..]));
    cluster.assert_equal();
}

#[test]
fn a_single_member_keeps_serving_when_a_compaction_finds_corruption() {
    let mut cluster = Cluster::new(1);
    let only = cluster.elect(None);
    cluster.put(only, "victim", "a value of its own");
    cluster.tick(1);
    cluster.rot(only, "a value of its own");
    cluster.put(only, "victim", "2");
    cluster.compact(only);
    cluster.tick(REPORTS);
    let write = cluster.put(only, "victim", "3");
    cluster.settle();
    assert!(matches!(cluster.reply(only, write), Some(Reply::Applied(Ok(_)))));
    assert_eq!(cluster.value(only, "victim").as_deref(), Some(&b"3"[..]));
}
