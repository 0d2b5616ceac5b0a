//! Members that lag further than memory reaches: from the disk, and by snapshot; crashes at every step of it; watchers.

use std::path::Path;

use cetera_proto::ceterapb::SnapshotPosition;
use cetera_proto::etcdserverpb::{self as pb, WatchResponse};
use cetera_proto::raftpb::ConfChangeType::{ConfChangeAddLearnerNode, ConfChangeRemoveNode};
use cetera_services::hub::{Create, Failure, Hub, HubOptions, Origin, Part, Sink, StreamKey};
use cetera_storage::vfs::Vfs as _;
use cetera_storage::vfs::memory::{Fault, FaultError, Op};

use crate::group::harness::{Cluster, TICK_MS};

const ORIGIN: Origin = Origin { cluster_id: 77, member_id: 1, term: 1 };

/// Three members of which one is cut off and misses `entries` writes.
fn with_laggard(log_bytes: u64, entries: usize) -> (Cluster, usize, usize) {
    let mut cluster = Cluster::forgetful(3, 20, log_bytes);
    let leader = cluster.elect(None);
    let laggard = (leader + 1) % 3;
    cluster.put(leader, "before", "1");
    cluster.settle();
    cluster.isolate(laggard, true);
    write(&mut cluster, leader, entries);
    (cluster, leader, laggard)
}

fn write(cluster: &mut Cluster, leader: usize, entries: usize) {
    for n in 0..entries {
        cluster.put(leader, &format!("key-{}", n % 50), &format!("value-{n:0300}"));
        cluster.settle();
    }
}

/// The laggard is back; all end up with the same.
fn converge(cluster: &mut Cluster, laggard: usize) {
    cluster.isolate(laggard, false);
    cluster.tick(40);
    let now = cluster.leader().expect("someone leads");
    cluster.put(now, "after", "2");
    cluster.settle();
    cluster.tick(3);
    cluster.assert_equal();
    assert_eq!(cluster.value(laggard, "after").as_deref(), Some(&b"2"[..]));
}

/// Names below a member's data directory.
fn names(cluster: &Cluster, at: usize, dir: &str) -> Vec<String> {
    cluster.hosts[at].vfs.list(&Path::new("/data/member").join(dir)).expect("the directory is there")
}

#[test]
fn a_follower_behind_the_in_memory_log_catches_up_from_disk() {
    let (mut cluster, _, laggard) = with_laggard(1 << 30, 300);
    converge(&mut cluster, laggard);
    assert_eq!(cluster.chunks, 0, "no snapshot was needed");
}

#[test]
fn only_a_running_leader_keeps_an_oversized_log() {
    for crashes in [false, true] {
        let mut cluster = Cluster::forgetful(3, 20, 1 << 30);
        cluster.retention_minimums.following_bytes = 16 << 10;
        for at in 0..3 {
            cluster.kill(at);
            cluster.start(at);
        }
        let leader = cluster.elect(None);
        cluster.isolate((leader + 1) % 3, true);
        write(&mut cluster, leader, 600);
        cluster.tick(3);
        let segments = names(&cluster, leader, "wal").len();
        assert!(cluster.published(leader).retained_log_bytes > 200_000);
        assert!(cluster.node(leader).last_release().is_some_and(|index| (400..600).contains(&index)));
        if crashes {
            cluster.kill(leader);
            cluster.start(leader);
        } else {
            cluster.transfer(leader, Some((leader + 2) % 3));
        }
        cluster.tick(4);
        assert!(names(&cluster, leader, "wal").len() < segments / 4, "crashes: {crashes}");
        assert_eq!((cluster.published(leader).retained_log_bytes, cluster.node(leader).last_release()), (0, None));
    }
}

#[test]
fn a_restarted_leader_serves_from_the_disk_too() {
    let (mut cluster, leader, laggard) = with_laggard(1 << 30, 300);
    for at in [leader, (leader + 2) % 3] {
        cluster.crash(at);
        cluster.start(at);
    }
    let now = cluster.elect(Some(laggard));
    if now != leader {
        cluster.transfer(now, Some(leader));
        cluster.tick(3);
    }
    assert_eq!(cluster.leader(), Some(leader), "who knew of the laggard leads again");
    converge(&mut cluster, laggard);
    assert_eq!(cluster.chunks, 0, "no snapshot was needed");
}

#[test]
fn a_heartbeat_recovers_from_a_lost_snapshot_acknowledgement() {
    let (mut cluster, _, laggard) = with_laggard(0, 600);
    cluster.lose_acknowledgement = true;
    converge(&mut cluster, laggard);
    assert!(!cluster.lose_acknowledgement, "there was one to lose");
}

/// Its disk stood still, so that what it said it knows was gone when it lost power: that is no sign of the snapshot.
#[test]
fn a_snapshot_is_not_canceled_because_its_receiver_lost_unsynced_entries() {
    let mut cluster = Cluster::forgetful(3, 20, 0);
    let leader = cluster.elect(None);
    let laggard = (leader + 1) % 3;
    cluster.hosts[laggard].stalled = true;
    write(&mut cluster, leader, 200);
    cluster.tick(2);
    cluster.crash(laggard);
    cluster.start(laggard);
    for _ in 0..10_000 {
        if cluster.transfers.is_empty() && !cluster.deliver() && !cluster.run_jobs() {
            cluster.now_ms += TICK_MS;
            cluster.tick_one(leader);
        }
    }
    assert_eq!(cluster.transfers.len(), 1, "a snapshot is on its way");
    cluster.tick_one(leader);
    assert!(!cluster.transfers[0].1.is_cancelled(), "the leader takes it for arrived");
    converge(&mut cluster, laggard);
}

#[test]
fn a_follower_behind_the_on_disk_log_gets_a_snapshot() {
    let (mut cluster, leader, laggard) = with_laggard(0, 600);
    converge(&mut cluster, laggard);
    assert!(cluster.chunks > 0, "a snapshot was needed");
    assert_eq!(
        names(&cluster, laggard, ""),
        ["checkpoint", "format", "history", "lock", "log", "log.00000001", "spare-marker", "wal", "wal-id"]
    );
    assert_eq!(names(&cluster, laggard, "log").len(), 0, "the old log is gone");
    // It goes on like any other, and starts again from what it has.
    write(&mut cluster, leader, 100);
    cluster.kill(laggard);
    cluster.start(laggard);
    converge(&mut cluster, laggard);
    // And once more.
    cluster.isolate(laggard, true);
    let leader = cluster.elect(Some(laggard));
    write(&mut cluster, leader, 600);
    converge(&mut cluster, laggard);
    assert_eq!(
        names(&cluster, laggard, ""),
        ["checkpoint", "format", "history", "lock", "log", "log.00000002", "spare-marker", "wal", "wal-id"]
    );
    assert_eq!(names(&cluster, laggard, "checkpoint").len(), 2, "one and its copy");
}

#[test]
fn an_interrupted_snapshot_resumes() {
    let (mut cluster, _, laggard) = with_laggard(0, 600);
    cluster.break_after = Some(1);
    converge(&mut cluster, laggard);
    let whole = cluster.chunks;
    assert!(cluster.break_after.is_none(), "it broke");
    let (mut cluster, _, laggard) = with_laggard(0, 600);
    converge(&mut cluster, laggard);
    assert_eq!(cluster.chunks, whole, "nothing was sent twice");
}

/// Breaks a transfer after the checkpoint and three segments, which take one chunk each.
fn with_interrupted_transfer() -> (Cluster, usize, usize) {
    let (mut cluster, leader, laggard) = with_laggard(0, 900);
    cluster.break_after = Some(4);
    cluster.isolate(laggard, false);
    while cluster.break_after.is_some() {
        cluster.tick(1);
    }
    cluster.chunks = 0;
    (cluster, leader, laggard)
}

/// Lets the laggard catch up, and returns the number of segments that it did not have to receive.
fn reused_segments(mut cluster: Cluster, laggard: usize) -> usize {
    converge(&mut cluster, laggard);
    let logs: Vec<_> = names(&cluster, laggard, "").into_iter().filter(|name| name.starts_with("log.")).collect();
    assert_eq!(logs.len(), 1, "{logs:?}");
    let reused = 1 + names(&cluster, laggard, &logs[0]).len() - cluster.chunks as usize;
    cluster.crash(laggard);
    cluster.start(laggard);
    converge(&mut cluster, laggard);
    cluster.node(laggard).state().store().log().reader().verify(u64::MAX).expect("intact records");
    reused
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn received_segments_survive_a_restart_of_either_side() {
    for offsets in [&[0][..], &[1], &[1, 1], &[0, 1, 2]] {
        let (mut cluster, leader, laggard) = with_interrupted_transfer();
        for at in offsets.iter().map(|offset| (leader + offset) % 3) {
            cluster.kill(at);
            cluster.start(at);
        }
        cluster.isolate(laggard, true);
        cluster.elect(Some(laggard));
        assert_eq!(reused_segments(cluster, laggard), 3, "{offsets:?}");
    }
}

#[test]
fn another_leader_skips_the_segments_that_it_has_in_common() {
    let (mut cluster, leader, laggard) = with_interrupted_transfer();
    cluster.transfer(leader, Some((leader + 2) % 3));
    cluster.tick(3);
    assert_ne!(cluster.leader(), Some(leader));
    assert_eq!(reused_segments(cluster, laggard), 3);
}

#[test]
fn a_damaged_kept_segment_is_sent_again() {
    let (mut cluster, _, laggard) = with_interrupted_transfer();
    cluster.kill(laggard);
    let segment = Path::new("/data/member/log.00000001").join(&names(&cluster, laggard, "log.00000001")[1]);
    cluster.hosts[laggard].vfs.flip(&segment, 5_000, 1);
    cluster.start(laggard);
    assert_eq!(reused_segments(cluster, laggard), 2);
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn segments_found_at_startup_expire_and_yield_to_a_full_disk() {
    for (has_expired, capacity, reused) in [(false, 1 << 30, 3), (true, 1 << 30, 0), (false, 0, 0)] {
        let (mut cluster, _, laggard) = with_interrupted_transfer();
        cluster.kill(laggard);
        cluster.start(laggard);
        cluster.hosts[laggard].vfs.set_capacity(capacity);
        cluster.receiver(laggard).review_found(has_expired);
        cluster.hosts[laggard].vfs.set_capacity(1 << 30);
        assert_eq!(names(&cluster, laggard, "").iter().any(|name| name.starts_with("log.")), reused > 0);
        assert_eq!(reused_segments(cluster, laggard), reused);
    }
}

#[test]
fn a_member_that_the_writes_outpace_is_reported_until_it_catches_up() {
    let (mut cluster, leader, laggard) = with_laggard(64 << 10, 0);
    let is_reported = |cluster: &Cluster| cluster.node(leader).report().members.iter().any(|it| it.is_outpaced);
    cluster.tick(30);
    write(&mut cluster, leader, 600);
    cluster.hold_snapshots = true;
    cluster.isolate(laggard, false);
    cluster.tick(30);
    assert_eq!((cluster.transfers.len(), is_reported(&cluster)), (1, false));
    write(&mut cluster, leader, 600);
    cluster.tick(30);
    assert!(is_reported(&cluster));
    cluster.hold_snapshots = false;
    converge(&mut cluster, laggard);
    assert!(!is_reported(&cluster));
}

#[test]
fn a_new_leader_never_reports_a_member_that_awaits_a_snapshot_as_current() {
    let (mut cluster, leader, laggard) = with_laggard(0, 600);
    let successor = (leader + 2) % 3;
    cluster.hold_snapshots = true;
    cluster.isolate(laggard, false);
    cluster.tick(30);
    cluster.transfer(leader, Some(successor));
    for _ in 0..30 {
        cluster.tick(1);
        assert!(!cluster.node(successor).report().members[laggard].is_current);
    }
    assert!(cluster.node(successor).report().members[leader].is_current);
}

#[test]
fn an_interrupted_snapshot_can_be_discarded() {
    let (mut cluster, _, laggard) = with_laggard(0, 600);
    let before = names(&cluster, laggard, "");
    cluster.break_after = Some(1);
    cluster.isolate(laggard, false);
    while cluster.break_after.is_some() {
        cluster.tick(1);
    }
    let receiver = cluster.receiver(laggard);
    let (id, at) = receiver.position().expect("a part of it is here");
    receiver.abandon((id, SnapshotPosition { offset: at.offset + 1, ..at }));
    assert!(receiver.position().is_some(), "it went on since");
    assert_ne!(names(&cluster, laggard, ""), before);
    cluster.receiver(laggard).abandon((id, at));
    assert_eq!(names(&cluster, laggard, ""), before);
    converge(&mut cluster, laggard);
}

/// Whoever received a snapshot says so when it has looked at it. If it finds it damaged, it has nothing under that id any
/// more, and gets all of it again.
#[test]
fn a_snapshot_corrupted_after_receipt_is_resent() {
    let (mut cluster, _, laggard) = with_laggard(0, 600);
    cluster.isolate(laggard, false);
    cluster.spoil_received = true;
    for _ in 0..20 {
        if cluster.spoiled == 0 {
            cluster.tick(1);
        }
    }
    assert_eq!(cluster.spoiled, 1);
    let whole = cluster.chunks;
    assert!(cluster.value(laggard, "key-0").is_none(), "it has the state of a damaged snapshot");
    assert_eq!(names(&cluster, laggard, "checkpoint").iter().filter(|name| name.starts_with("snapshot-")).count(), 0);
    cluster.tick(20);
    assert_eq!(cluster.chunks, 2 * whole, "all of it is sent again");
    converge(&mut cluster, laggard);
}

#[test]
fn writes_continue_during_a_snapshot_transfer() {
    let (mut cluster, leader, laggard) = with_laggard(64 << 10, 900);
    cluster.isolate(laggard, false);
    for n in 0..200 {
        cluster.put(leader, &format!("late-{n}"), "x");
        if n % 5 == 0 {
            cluster.tick(1);
        }
    }
    converge(&mut cluster, laggard);
    assert!(cluster.chunks > 0, "a snapshot was needed");
}

#[test]
fn a_member_catches_up_if_the_leader_changes_during_a_snapshot() {
    let (mut cluster, leader, laggard) = with_laggard(0, 600);
    let other = (leader + 2) % 3;
    cluster.isolate(laggard, false);
    // Time passes without its snapshot being carried over.
    for _ in 0..50 {
        cluster.now_ms += 100;
        (0..3).for_each(|at| cluster.tick_one(at));
        while cluster.deliver() || cluster.run_jobs() {}
        if !cluster.transfers.is_empty() {
            break;
        }
    }
    assert!(!cluster.transfers.is_empty(), "a snapshot is to be sent");
    cluster.isolate(leader, true);
    for _ in 0..60 {
        cluster.now_ms += 100;
        (0..3).for_each(|at| cluster.tick_one(at));
        while cluster.deliver() || cluster.run_jobs() {}
    }
    let next = cluster.leader().expect("the other leads");
    assert_eq!(next, other);
    cluster.isolate(leader, false);
    converge(&mut cluster, laggard);
}

#[test]
fn a_new_member_gets_a_snapshot() {
    let mut cluster = Cluster::forgetful(1, 20, 0);
    let leader = cluster.elect(None);
    write(&mut cluster, leader, 600);
    let joined = cluster.join();
    cluster.change(leader, ConfChangeAddLearnerNode, joined, false);
    cluster.settle();
    converge(&mut cluster, joined);
    assert!(cluster.chunks > 0, "a snapshot was needed");
    cluster.kill(joined);
    cluster.start(joined);
    converge(&mut cluster, joined);
}

#[test]
fn removing_a_member_cancels_its_snapshot_transfer() {
    let (mut cluster, leader, laggard) = with_laggard(0, 600);
    cluster.isolate(laggard, false);
    cluster.link(leader, laggard, true);
    for _ in 0..50 {
        cluster.now_ms += 100;
        (0..3).for_each(|at| cluster.tick_one(at));
        while cluster.deliver() || cluster.run_jobs() {}
        if !cluster.transfers.is_empty() {
            break;
        }
    }
    let send = cluster.transfers[0].1.clone();
    assert!(!send.is_cancelled());
    cluster.change(leader, ConfChangeRemoveNode, laggard, false);
    while cluster.deliver() {}
    cluster.tick(3);
    assert!(send.is_cancelled(), "its sender is told to stop");
    cluster.put(leader, "after", "3");
    cluster.settle();
}

/// The laggard's machine stops at each of its disk operations in turn, and starts again.
#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_crash_at_any_operation_leaves_the_old_state_or_the_new() {
    let mut op = 0;
    let mut finished = false;
    let mut seen = [0, 0];
    while !finished {
        let (mut cluster, _, laggard) = with_laggard(0, 330);
        let old = cluster.published(laggard).applied_index;
        cluster.isolate(laggard, false);
        let vfs = cluster.hosts[laggard].vfs.clone();
        vfs.crash_after(vfs.ops() + op);
        cluster.tick(30);
        finished = cluster.is_up(laggard);
        cluster.kill(laggard);
        cluster.start(laggard);
        let now = cluster.published(laggard).applied_index;
        seen[usize::from(now > old)] += 1;
        assert!(now <= old || now > old + 250, "after {op} operations the state is at {now}, it was at {old}");
        let logs = names(&cluster, laggard, "").iter().filter(|name| name.starts_with("log.")).count();
        let checkpoints = names(&cluster, laggard, "checkpoint");
        let copies = checkpoints.iter().filter(|name| name.starts_with("copy-")).count();
        let others = checkpoints.len() - copies;
        assert!(logs <= 1 && copies <= 1 && others <= 1, "after {op} operations there are leftovers: {checkpoints:?}");
        converge(&mut cluster, laggard);
        cluster.kill(laggard);
        cluster.start(laggard);
        converge(&mut cluster, laggard);
        op += 1;
    }
    assert!(seen[0] > 10 && seen[1] > 3, "both outcomes were met: {seen:?} in {op}");
}

#[test]
fn a_member_without_space_to_install_a_snapshot_halts_and_keeps_its_state() {
    let (mut cluster, leader, laggard) = with_laggard(0, 330);
    let old = cluster.published(laggard).applied_index;
    let fault = Fault { path_contains: Some("checkpoint".into()), ..Fault::once(Op::Rename, FaultError::Enospc) };
    cluster.hosts[laggard].vfs.fail(fault);
    cluster.isolate(laggard, false);
    cluster.tick(30);
    write(&mut cluster, leader, 10);
    cluster.tick(100);
    let published = cluster.published(laggard);
    assert_eq!((published.awaits_space, published.applied_index), (true, old));
    assert!(cluster.node(laggard).report().revision > 0);
    assert_eq!(cluster.value(laggard, "before").as_deref(), Some(&b"1"[..]));
    cluster.kill(laggard);
    cluster.start(laggard);
    converge(&mut cluster, laggard);
}

/// What one watcher was told.
#[derive(Default)]
struct Received {
    revisions: Vec<i64>,
    compacted: i64,
}

impl Sink for Received {
    fn response(&mut self, _: StreamKey, head: &[u8], events: &bytes::Bytes) {
        let response: WatchResponse = prost::Message::decode(&[head, events].concat()[..]).expect("responses decode");
        self.compacted = self.compacted.max(response.compact_revision);
        self.revisions.extend(response.events.iter().filter_map(|event| event.kv.as_ref()).map(|kv| kv.mod_revision));
    }

    fn part(&mut self, _: StreamKey, part: Part) {
        panic!("a small response in parts: {part:?}");
    }

    fn broken(&mut self, _: StreamKey, failure: &Failure) {
        panic!("{failure:?}");
    }
}

/// A watcher of everything on the laggard, over the snapshot. `compact`: the history it needs is compacted meanwhile.
fn watched(compact: bool) -> (Received, i64) {
    let mut cluster = Cluster::forgetful(3, 20, 0);
    let leader = cluster.elect(None);
    let laggard = (leader + 1) % 3;
    let mut received = Received::default();
    let mut hub = Hub::new(HubOptions::default(), cluster.published(laggard).view.clone(), ORIGIN);
    let stream = hub.open();
    let all = Create { key: b"\0"[..].into(), range_end: b"\0"[..].into(), prev_kv: true, ..Create::default() };
    hub.create(stream, all, &mut received);
    cluster.hosts[laggard].batches.clear();
    cluster.put(leader, "before", "1");
    cluster.settle();
    cluster.tick(2);
    cluster.isolate(laggard, true);
    write(&mut cluster, leader, 600);
    if compact {
        let revision = cluster.published(leader).view.revision() - 10;
        let compaction = Some(Box::new(pb::CompactionRequest { revision, ..Default::default() }));
        cluster.propose(leader, pb::InternalRaftRequest { compaction, ..Default::default() });
        cluster.settle();
        write(&mut cluster, leader, 100);
    }
    converge(&mut cluster, laggard);
    assert!(cluster.chunks > 0, "a snapshot was needed");
    let published = cluster.published(laggard);
    for batch in std::mem::take(&mut cluster.hosts[laggard].batches) {
        hub.begin_turn(&published.view, published.applied_index, ORIGIN);
        hub.deliver(&batch, &mut received);
    }
    while hub.pending() {
        hub.begin_turn(&published.view, published.applied_index, ORIGIN);
        hub.turn(&mut received);
    }
    (received, published.view.revision())
}

#[test]
fn a_watcher_misses_nothing_across_a_snapshot() {
    let (received, revision) = watched(false);
    assert_eq!(received.revisions, (2..=revision).collect::<Vec<_>>());
}

#[test]
fn a_watcher_is_notified_if_its_history_is_compacted() {
    let (received, revision) = watched(true);
    assert_eq!(received.revisions, [2]);
    assert!(received.compacted > 500 && received.compacted < revision);
}
