//! Alarms NOSPACE that end by themselves, once there is room.

use cetera_node::conditions::{Condition, Conditions};
use cetera_node::event::{Event, Reply};
use cetera_node::job::JobDone;
use cetera_node::limits::{DB_EMPTY_BYTES, NOSPACE_CLEAR_DELAY_MS};
use cetera_node::space::DiskSpace;
use cetera_proto::etcdserverpb::{self as pb, AlarmType, alarm_request::AlarmAction};
use cetera_state::ApplyError;

use crate::group::harness::{Cluster, TICK_MS, seconds};

/// Long enough for an alarm to end, and for its end to be told.
const SETTLES: usize = (NOSPACE_CLEAR_DELAY_MS / TICK_MS) as usize + 20;
const PLENTY: u64 = 1 << 40;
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

fn measure(cluster: &mut Cluster, at: usize, free: u64) {
    let space = DiskSpace { free: Some(free), wal_free: Some(free), checkpoint: 0, loss: None };
    cluster.step(at, vec![Event::Job(JobDone::Measured(space))]);
}

fn conditions(cluster: &Cluster, at: usize) -> Vec<Condition> {
    Conditions::of(&cluster.published(at), cluster.now_ms).iter().collect()
}

fn write(cluster: &mut Cluster, at: usize) -> Option<Reply> {
    let slot = cluster.put(at, "small", "value");
    cluster.tick(2);
    cluster.reply(at, slot)
}

#[test]
fn one_alarm_stops_the_writes_of_all_members_until_space_is_freed() {
    let (mut cluster, leader) = full(3);
    let follower = (leader + 1) % 3;
    raise(&mut cluster, follower, follower);
    for at in 0..3 {
        assert_eq!(alarmed(&cluster, at), [follower as u64 + 1]);
        assert!(matches!(write(&mut cluster, at), Some(Reply::Applied(Err(ApplyError::NoSpace)))), "member {at}");
    }
    cluster.compact(follower);
    cluster.tick(SETTLES);
    for at in 0..3 {
        assert!(matches!(write(&mut cluster, at), Some(Reply::Applied(Ok(_)))), "member {at}");
        assert!(alarmed(&cluster, at).is_empty());
    }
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
    measure(&mut cluster, behind, 0);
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
    measure(&mut cluster, follower, 0);
    cluster.tick(5);
    assert!(conditions(&cluster, follower).contains(&Condition::DiskFullAlone));
    measure(&mut cluster, follower, PLENTY);
    assert_eq!(conditions(&cluster, follower), []);
}

#[test]
fn a_member_is_not_ready_while_only_its_disk_is_full() {
    for offset in [0, 1] {
        let mut cluster = Cluster::new(3);
        let full = (cluster.elect(None) + offset) % 3;
        let other = (full + 1) % 3;
        let is_ready = |cluster: &Cluster, at| conditions(cluster, at).iter().all(|it| it.row().readyz.is_none());
        measure(&mut cluster, full, 0);
        cluster.tick(seconds(12));
        assert!(matches!(write(&mut cluster, other), Some(Reply::Applied(Ok(_)))));
        assert_eq!([full, other].map(|at| is_ready(&cluster, at)), [false, true]);
        measure(&mut cluster, full, PLENTY);
        cluster.tick(seconds(3));
        assert!(is_ready(&cluster, full));
        assert_eq!(cluster.value(full, "small"), Some(b"value".to_vec()));
    }
}

#[test]
fn a_full_member_is_ready_again_once_every_disk_is_full() {
    let mut cluster = Cluster::new(3);
    let first = (cluster.elect(None) + 1) % 3;
    measure(&mut cluster, first, 0);
    cluster.tick(seconds(3));
    assert_eq!(conditions(&cluster, first), [Condition::DiskFullAlone]);
    (0..3).for_each(|at| measure(&mut cluster, at, 0));
    cluster.tick(seconds(3));
    assert_eq!([0, 1, 2].map(|at| conditions(&cluster, at)), [[Condition::DiskFull]; 3]);
    let status = cluster.status(first);
    assert!(status.summary.contains("it lacks the disk space for puts"), "{status:?}");
    (0..3).for_each(|at| measure(&mut cluster, at, PLENTY));
    cluster.tick(seconds(3));
    assert!((0..3).all(|at| conditions(&cluster, at).is_empty() && cluster.status(at).is_healthy));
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
