//! Members that come, go and become voters.

use cetera_node::event::{Rejection, Reply};
use cetera_proto::raftpb::ConfChangeType::{ConfChangeAddLearnerNode, ConfChangeAddNode, ConfChangeRemoveNode};
use cetera_state::ApplyError;
use cetera_state::member::MemberChange;

use crate::group::harness::{Cluster, seconds};

fn done(cluster: &mut Cluster, at: usize, slot: u64) -> Result<MemberChange, ApplyError> {
    match cluster.reply(at, slot) {
        Some(Reply::Changed { result, .. }) => result,
        other => panic!("not answered with a change but {other:?}"),
    }
}

#[test]
fn a_learner_joins_through_a_follower_catches_up_and_is_promoted() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    for n in 0..50 {
        cluster.put(leader, "k", &n.to_string());
    }
    cluster.settle();
    let added = cluster.change(follower, ConfChangeAddLearnerNode, 3, false);
    cluster.settle();
    cluster.tick(2);
    let Some(Reply::Changed { result, members }) = cluster.reply(follower, added) else { panic!("not answered") };
    assert!(matches!(result, Ok(MemberChange::Added(member)) if member.id == 4 && member.is_learner));
    assert_eq!(members.iter().map(|member| member.id).collect::<Vec<_>>(), [1, 2, 3, 4]);
    let early = cluster.change(leader, ConfChangeAddNode, 3, true);
    assert!(matches!(cluster.reply(leader, early), Some(Reply::Rejected(Rejection::LearnerNotReady))));
    let elsewhere = cluster.change(follower, ConfChangeAddNode, 3, true);
    assert!(matches!(cluster.reply(follower, elsewhere), Some(Reply::Rejected(Rejection::NotLeader))));
    assert_eq!(cluster.join(), 3);
    cluster.tick(10);
    cluster.assert_equal();
    assert!(cluster.published(3).is_learner);
    let progress = cluster.published(leader).progress.clone();
    assert!(
        progress.iter().any(|it| it.member == 4 && it.is_learner && it.is_active && it.matched > 50),
        "{progress:?}"
    );
    let promoted = cluster.change(leader, ConfChangeAddNode, 3, true);
    cluster.tick(2);
    assert_eq!(done(&mut cluster, leader, promoted), Ok(MemberChange::Promoted(4)));
    assert!(!cluster.published(3).is_learner);
    // Four voters: two of them are not enough any more, and the new one counts.
    cluster.isolate(follower, true);
    let with_three = cluster.put(leader, "k", "four");
    cluster.tick(2);
    assert!(matches!(cluster.reply(leader, with_three), Some(Reply::Applied(Ok(_)))));
    cluster.isolate(3, true);
    let with_two = cluster.put(leader, "k", "five");
    cluster.tick(2);
    assert!(cluster.reply(leader, with_two).is_none(), "two of four decided");
}

#[test]
fn only_a_learner_can_be_promoted() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let voter = cluster.change(leader, ConfChangeAddNode, (leader + 1) % 3, true);
    cluster.settle();
    assert_eq!(done(&mut cluster, leader, voter), Err(ApplyError::MemberNotLearner));
    let unknown = cluster.change(leader, ConfChangeAddNode, 7, true);
    assert_eq!(done(&mut cluster, leader, unknown), Err(ApplyError::MemberNotFound));
}

#[test]
fn a_concurrent_membership_change_is_rejected_immediately_and_never_applied() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    cluster.tick(2);
    let first = cluster.change(leader, ConfChangeAddLearnerNode, 3, false);
    let second = cluster.change(leader, ConfChangeAddNode, 4, false);
    assert!(matches!(cluster.reply(leader, second), Some(Reply::Rejected(Rejection::ChangeInProgress))));
    cluster.settle();
    assert!(matches!(done(&mut cluster, leader, first), Ok(MemberChange::Added(_))));
    cluster.tick(3);
    assert_eq!(cluster.published(leader).members.len(), 4);
    let again = cluster.change(leader, ConfChangeAddNode, 4, false);
    cluster.settle();
    assert!(matches!(done(&mut cluster, leader, again), Ok(MemberChange::Added(_))));
}

/// A follower cannot know that another change is under way. The library would take the entry away and tell nobody.
#[test]
fn a_concurrent_membership_change_through_a_follower_is_rejected() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let follower = (leader + 1) % 3;
    cluster.tick(2);
    cluster.hosts[leader].stalled = true;
    let first = cluster.change(leader, ConfChangeAddLearnerNode, 3, false);
    let second = cluster.change(follower, ConfChangeAddNode, 4, false);
    cluster.settle();
    assert!(matches!(cluster.reply(follower, second), Some(Reply::Rejected(Rejection::ChangeInProgress))));
    cluster.hosts[leader].stalled = false;
    cluster.tick(2);
    assert!(matches!(done(&mut cluster, leader, first), Ok(MemberChange::Added(_))));
    assert_eq!(cluster.published(leader).members.len(), 4);
    let again = cluster.change(follower, ConfChangeAddNode, 4, false);
    cluster.tick(2);
    assert!(matches!(done(&mut cluster, follower, again), Ok(MemberChange::Added(_))));
}

#[test]
fn a_new_leader_defers_a_membership_change_until_earlier_entries_are_applied() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    cluster.hosts[leader].stalled = false;
    cluster.crash(leader);
    let next = cluster.elect(Some(leader));
    let added = cluster.change(next, ConfChangeAddLearnerNode, 3, false);
    cluster.tick(3);
    assert!(matches!(done(&mut cluster, next, added), Ok(MemberChange::Added(_))));
}

#[test]
fn a_removed_member_learns_of_its_removal_and_the_others_continue() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let (gone, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.put(leader, "a", "1");
    cluster.settle();
    let removed = cluster.change(other, ConfChangeRemoveNode, gone, false);
    cluster.tick(3);
    assert_eq!(done(&mut cluster, other, removed), Ok(MemberChange::Removed(gone as u64 + 1)));
    assert!(cluster.published(gone).removed && !cluster.published(other).removed);
    cluster.isolate(gone, true);
    let write = cluster.put(leader, "a", "2");
    cluster.settle();
    assert!(matches!(cluster.reply(leader, write), Some(Reply::Applied(Ok(_)))));
    let back = cluster.change(leader, ConfChangeAddNode, gone, false);
    cluster.settle();
    assert_eq!(done(&mut cluster, leader, back), Err(ApplyError::MemberNotFound), "a removed id never returns");
}

#[test]
fn a_leader_that_is_removed_leaves_the_rest_able_to_elect() {
    let mut cluster = Cluster::new(3);
    // What it says last comes in one piece over a connection.
    cluster.in_batches = true;
    let leader = cluster.elect(None);
    let removed = cluster.change(leader, ConfChangeRemoveNode, leader, false);
    cluster.settle();
    assert_eq!(done(&mut cluster, leader, removed), Ok(MemberChange::Removed(leader as u64 + 1)));
    assert!(cluster.published(leader).removed);
    // No election timeout passes: it handed leadership on.
    let next = cluster.leader().expect("someone leads");
    assert_ne!(next, leader);
    cluster.crash(leader);
    cluster.tick(1);
    let write = cluster.put(next, "a", "1");
    cluster.tick(2);
    assert!(matches!(cluster.reply(next, write), Some(Reply::Applied(Ok(_)))));
}

#[test]
fn one_member_becomes_two_and_then_one_again() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.elect(None);
    assert!(cluster.published(leader).is_alone && cluster.node(leader).is_alone());
    cluster.put(leader, "a", "1");
    let added = cluster.change(leader, ConfChangeAddNode, 1, false);
    cluster.settle();
    assert!(matches!(done(&mut cluster, leader, added), Ok(MemberChange::Added(_))));
    assert!(!cluster.published(leader).is_alone);
    let alone = cluster.put(leader, "a", "2");
    cluster.tick(1);
    assert!(cluster.reply(leader, alone).is_none(), "one of two decided");
    cluster.join();
    cluster.tick(30);
    assert!(matches!(cluster.reply(leader, alone), Some(Reply::Applied(Ok(_)))));
    cluster.assert_equal();
    let removed = cluster.change(leader, ConfChangeRemoveNode, 1, false);
    cluster.tick(3);
    assert!(matches!(done(&mut cluster, leader, removed), Ok(MemberChange::Removed(2))));
    assert!(cluster.published(leader).is_alone && cluster.published(1).removed);
    let write = cluster.put(leader, "a", "3");
    assert!(matches!(cluster.reply(leader, write), Some(Reply::Applied(Ok(_)))));
}

#[test]
fn removing_the_leader_of_two_members_elects_the_other_immediately() {
    let mut cluster = Cluster::new(2);
    let leader = cluster.elect(None);
    let other = 1 - leader;
    let removed = cluster.change(leader, ConfChangeRemoveNode, leader, false);
    cluster.settle();
    assert_eq!(done(&mut cluster, leader, removed), Ok(MemberChange::Removed(leader as u64 + 1)));
    cluster.pass_ms(20);
    assert_eq!(cluster.published(other).leader, other as u64 + 1);
    let write = cluster.put(other, "a", "1");
    cluster.settle();
    assert!(matches!(cluster.reply(other, write), Some(Reply::Applied(Ok(_)))));
}

#[test]
fn the_last_of_two_members_leads_even_if_it_missed_the_removal_commit() {
    for restarts in [false, true] {
        let mut cluster = Cluster::new(2);
        let leader = cluster.elect(None);
        let other = 1 - leader;
        cluster.tick(seconds(2));
        // The other member acknowledges the removal, and crashes before the leader's sync commits it.
        cluster.hosts[leader].stalled = true;
        let removal = cluster.change(leader, ConfChangeRemoveNode, leader, false);
        cluster.settle();
        cluster.crash(other);
        // The removed member has the longer log.
        cluster.put(leader, "more", "value");
        cluster.resume_disk(leader);
        cluster.tick(2);
        assert_eq!(done(&mut cluster, leader, removal), Ok(MemberChange::Removed(leader as u64 + 1)));
        if restarts {
            cluster.stop(leader);
            cluster.start(leader);
            cluster.tick(2);
        }
        assert!(cluster.published(leader).removed);

        cluster.start(other);
        assert_eq!(cluster.published(other).members.len(), 2);
        assert_eq!(cluster.elect(Some(leader)), other);
        let write = cluster.put(other, "alone", "value");
        cluster.tick(2);
        assert!(matches!(cluster.reply(other, write), Some(Reply::Applied(Ok(_)))), "restarts: {restarts}");
        assert_eq!(cluster.published(other).members.len(), 1);
    }
}

#[test]
fn a_removal_does_not_leave_the_quorum_with_a_disk_that_hung_unnoticed() {
    for offset in [0, 2] {
        let mut cluster = Cluster::new(3);
        let leader = cluster.elect(None);
        let [hung, healthy, through] = [1, 2, offset].map(|it| (leader + it) % 3);
        cluster.tick(20);
        cluster.hosts[hung].stalled = true;
        for expected in [Rejection::ChangeInProgress, Rejection::WeakensQuorum] {
            let removal = cluster.change(through, ConfChangeRemoveNode, healthy, false);
            cluster.tick(40);
            let reply = cluster.reply(through, removal);
            assert!(matches!(reply, Some(Reply::Rejected(it)) if it == expected), "{reply:?}");
        }
        let removal = cluster.change(through, ConfChangeRemoveNode, hung, false);
        cluster.tick(3);
        assert_eq!(done(&mut cluster, through, removal), Ok(MemberChange::Removed(hung as u64 + 1)));
    }
}

#[test]
fn a_learner_is_not_promoted_while_its_disk_hangs() {
    let mut cluster = Cluster::new(1);
    cluster.elect(None);
    cluster.change(0, ConfChangeAddLearnerNode, 1, false);
    for _ in 0..50 {
        cluster.put(0, "key", "value");
    }
    cluster.join();
    cluster.tick(20);
    cluster.hosts[1].stalled = true;
    // The first attempt reveals the hang, so the second fails at once.
    for ticks in [40, 0] {
        let promotion = cluster.change(0, ConfChangeAddNode, 1, true);
        cluster.tick(ticks);
        assert!(matches!(cluster.reply(0, promotion), Some(Reply::Rejected(Rejection::LearnerNotReady))));
    }
    cluster.resume_disk(1);
    cluster.tick(30);
    let promotion = cluster.change(0, ConfChangeAddNode, 1, true);
    cluster.tick(2);
    assert_eq!(done(&mut cluster, 0, promotion), Ok(MemberChange::Promoted(2)));
}
