//! Alarms NOSPACE that end by themselves, once there is room.

use cetera_node::conditions::{Condition, Conditions};
use cetera_node::event::Event;
use cetera_node::job::JobDone;
use cetera_node::limits::{DB_EMPTY_BYTES, NOSPACE_CLEAR_DELAY_MS};
use cetera_node::space::DiskSpace;
use cetera_proto::etcdserverpb::{self as pb, AlarmType, alarm_request::AlarmAction};

use crate::group::harness::{Cluster, TICK_MS};

/// Long enough for an alarm to end, and for its end to be told.
const SETTLES: usize = (NOSPACE_CLEAR_DELAY_MS / TICK_MS) as usize + 20;
const CLEAR_BELOW: u64 = DB_EMPTY_BYTES + (64 << 10);

/// Members that end their alarms while they hold less than 64 KiB, and hold twice as much, which nobody needs.
fn full(members: usize) -> (Cluster, usize) {
    let mut cluster = Cluster::new(members);
    cluster.nospace_clear_below = Some(CLEAR_BELOW);
    cluster.restart();
    let leader = cluster.elect(None);
    for n in 0..64 {
        cluster.put(leader, "key", &format!("{n:02000}"));
    }
    cluster.settle();
    assert!(cluster.published(leader).db_bytes > CLEAR_BELOW);
    (cluster, leader)
}

fn raise(cluster: &mut Cluster, at: usize, of: usize) {
    let (action, alarm) = (AlarmAction::Activate as i32, AlarmType::Nospace as i32);
    let alarm = Some(Box::new(pb::AlarmRequest { action, member_id: of as u64 + 1, alarm }));
    cluster.propose(at, pb::InternalRaftRequest { alarm, ..Default::default() });
    cluster.settle();
}

/// Members with an alarm, as `at` has it.
fn alarmed(cluster: &Cluster, at: usize) -> Vec<u64> {
    cluster.published(at).alarms.iter().map(|alarm| alarm.member_id).collect()
}

#[test]
fn every_member_clears_its_own_alarm_once_space_is_freed() {
    let (mut cluster, leader) = full(3);
    for at in 0..3 {
        raise(&mut cluster, at, at);
    }
    cluster.tick(SETTLES);
    assert_eq!(alarmed(&cluster, leader), [1, 2, 3], "nothing was compacted");
    cluster.compact(leader);
    // Who disarms by hand finds something to disarm.
    cluster.tick((NOSPACE_CLEAR_DELAY_MS / TICK_MS) as usize / 2);
    assert_eq!(alarmed(&cluster, leader), [1, 2, 3]);
    cluster.tick(SETTLES);
    for at in 0..3 {
        assert!(alarmed(&cluster, at).is_empty());
    }
    cluster.assert_equal();
}

#[test]
fn the_leader_clears_the_alarm_of_an_absent_member() {
    let (mut cluster, leader) = full(3);
    let (gone, other) = ((leader + 1) % 3, (leader + 2) % 3);
    raise(&mut cluster, gone, gone);
    cluster.kill(gone);
    cluster.tick(SETTLES);
    assert_eq!(alarmed(&cluster, other), [gone as u64 + 1], "there is no room yet");
    cluster.compact(leader);
    cluster.tick(SETTLES);
    assert!(alarmed(&cluster, other).is_empty());
}

#[test]
fn the_leader_clears_the_alarm_of_a_fenced_member() {
    let (mut cluster, leader) = full(3);
    let fenced = (leader + 1) % 3;
    cluster.put(leader, "victim", "a value of its own");
    raise(&mut cluster, fenced, fenced);
    cluster.tick(2);
    cluster.lose_snapshots = true;
    cluster.rot(fenced, "a value of its own");
    assert!(cluster.published(fenced).view.kv(b"victim", 0).is_err());
    cluster.tick(SETTLES);
    assert_eq!(alarmed(&cluster, leader), [fenced as u64 + 1], "there is no room yet");
    cluster.compact(leader);
    cluster.tick(SETTLES);
    assert!(cluster.published(fenced).fenced);
    assert!(alarmed(&cluster, leader).is_empty());
}

#[test]
fn the_leader_clears_the_alarm_of_a_member_that_is_behind_for_lack_of_space() {
    let (mut cluster, leader) = full(3);
    let behind = (leader + 1) % 3;
    raise(&mut cluster, behind, behind);
    let space = DiskSpace { free: Some(0), wal_free: Some(0), checkpoint: 0, loss: None };
    cluster.step(behind, vec![Event::Job(JobDone::Measured(space))]);
    // The alarm rejects this put only when it is applied, so the follower still needs space to log it.
    cluster.put(leader, "key", &"x".repeat(2_000));
    cluster.tick(SETTLES);
    assert_eq!(alarmed(&cluster, leader), [behind as u64 + 1], "the quota has no room yet");
    cluster.compact(leader);
    cluster.tick(SETTLES);
    assert!(Conditions::of(&cluster.published(behind), cluster.now_ms).contains(Condition::DiskBehind));
    assert!(cluster.published(behind).db_bytes > CLEAR_BELOW, "the follower must not apply the compaction");
    assert!(alarmed(&cluster, leader).is_empty());
}

#[test]
fn a_disk_that_regains_space_is_never_reported_as_stalled() {
    let mut cluster = Cluster::new(3);
    let follower = (cluster.elect(None) + 1) % 3;
    let measure = |cluster: &mut Cluster, free| {
        let space = DiskSpace { free: Some(free), wal_free: Some(free), checkpoint: 0, loss: None };
        cluster.step(follower, vec![Event::Job(JobDone::Measured(space))]);
    };
    let conditions = |cluster: &Cluster| Conditions::of(&cluster.published(follower), cluster.now_ms);
    measure(&mut cluster, 0);
    cluster.tick(5);
    assert!(conditions(&cluster).contains(Condition::DiskFullAlone));
    measure(&mut cluster, 1 << 40);
    assert_eq!(conditions(&cluster), Conditions::default());
}

/// A member that is to wait for a command is not overruled by its leader.
#[test]
fn an_alarm_stays_if_its_member_disables_automatic_clearing() {
    let (mut cluster, leader) = full(3);
    let waits = (leader + 1) % 3;
    cluster.nospace_clear_below = None;
    cluster.crash(waits);
    cluster.start(waits);
    cluster.tick(20);
    let leader = cluster.leader().expect("two of three were up");
    raise(&mut cluster, waits, waits);
    cluster.compact(leader);
    cluster.tick(2 * SETTLES);
    assert_eq!(alarmed(&cluster, leader), [waits as u64 + 1]);
}

/// With a higher quota, say.
#[test]
fn an_alarm_from_before_a_restart_is_cleared_too() {
    let (mut cluster, only) = full(1);
    raise(&mut cluster, only, only);
    cluster.tick(SETTLES);
    assert_eq!(alarmed(&cluster, only), [1]);
    cluster.nospace_clear_below = Some(u64::MAX);
    cluster.restart();
    let only = cluster.elect(None);
    assert_eq!(alarmed(&cluster, only), [1]);
    cluster.tick(SETTLES);
    assert!(alarmed(&cluster, only).is_empty());
}
