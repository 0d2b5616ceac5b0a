//! Members that lag behind one that was started anew.

use crate::group::harness::Cluster;

/// A member misses `entries` writes; the leader takes checkpoints meanwhile and is started anew before it is back.
fn laggard_after_restart(entries: usize) {
    let mut cluster = Cluster::with_checkpoints(3, 12 << 10);
    let leader = cluster.elect(None);
    let (laggard, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.put(leader, "before", "1");
    cluster.settle();
    cluster.isolate(laggard, true);
    for n in 0..entries {
        cluster.put(leader, &format!("key-{}", n % 50), &format!("value-{n:0100}"));
        cluster.settle();
    }
    for at in [leader, other] {
        cluster.crash(at);
        cluster.start(at);
        let checkpoint = cluster.hosts[at].report.checkpoint.expect("checkpoints were taken");
        assert!(checkpoint > cluster.published(laggard).applied_index, "the checkpoint is not past the laggard");
    }
    let next = cluster.elect(None);
    assert_ne!(next, laggard);
    cluster.isolate(laggard, false);
    cluster.tick(30);
    assert!(cluster.value(laggard, "key-0").is_some(), "the laggard never caught up");
    let now = cluster.leader().expect("someone leads");
    cluster.put(now, "after", "2");
    cluster.settle();
    cluster.tick(3);
    cluster.assert_equal();
    assert_eq!(cluster.value(laggard, "after").as_deref(), Some(&b"2"[..]));
}

#[test]
fn a_restarted_leader_catches_up_a_lagging_follower() {
    laggard_after_restart(600);
}

/// On a full volume, a snapshot would not fit beside the lagging member's store.
#[test]
fn a_follower_keeps_recent_entries_through_a_restart_and_a_checkpoint() {
    let mut cluster = Cluster::with_checkpoints(3, 12 << 10);
    let leader = cluster.elect(None);
    let (laggard, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let write = |cluster: &mut Cluster| {
        for n in 0..300 {
            cluster.put(leader, &format!("key-{}", n % 50), &format!("value-{n:0100}"));
            cluster.settle();
        }
    };
    cluster.isolate(laggard, true);
    write(&mut cluster);
    cluster.crash(other);
    cluster.start(other);
    cluster.tick(3);
    write(&mut cluster);

    cluster.crash(leader);
    cluster.isolate(laggard, false);
    cluster.tick(100);
    assert!(cluster.value(laggard, "key-49").is_some());
    assert_eq!((cluster.leader(), cluster.transfers.len()), (Some(other), 0));
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn the_retained_log_is_bounded_in_a_cluster_and_empty_for_a_single_member() {
    let grown = |members: usize, entries: usize| {
        let mut cluster = Cluster::with_checkpoints(members, 12 << 10);
        let leader = cluster.elect(None);
        for n in 0..entries {
            cluster.put(leader, &format!("key-{}", n % 50), "v");
            cluster.settle();
        }
        cluster.wal_bytes(leader)
    };
    let kept = grown(3, 6_000);
    assert!(kept > 500_000, "a group keeps what it keeps in memory, not {kept} bytes");
    assert!(grown(3, 9_000) < kept + (64 << 10), "the log grows without end");
    let single = grown(1, 6_000);
    assert!(single < 64 << 10, "{single} bytes kept for nobody");
}

/// The next checkpoint may be far: nobody need write for the room to come back.
#[test]
fn the_log_retained_for_a_member_is_released_once_it_catches_up() {
    let mut cluster = Cluster::forgetful(3, 20, 1 << 30);
    let leader = cluster.elect(None);
    let laggard = (leader + 1) % 3;
    cluster.isolate(laggard, true);
    for n in 0..600 {
        cluster.put(leader, &format!("key-{}", n % 50), &format!("value-{n:0100}"));
        cluster.settle();
    }
    let held = cluster.wal_bytes(leader);
    assert!(held > 100 << 10, "{held} bytes are no 600 entries");
    cluster.isolate(laggard, false);
    cluster.tick(30);
    assert_eq!((cluster.leader(), cluster.transfers.len()), (Some(leader), 0));
    assert!(cluster.value(laggard, "key-49").is_some_and(|value| value.ends_with(b"599")));
    let left = cluster.wal_bytes(leader);
    assert!(left < held / 2, "{left} bytes of {held} are still held");
}
