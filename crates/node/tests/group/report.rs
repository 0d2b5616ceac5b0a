//! Members whose states differ find out, and the wrong one keeps to itself.

use std::collections::BTreeSet;

use cetera_node::event::{Rejection, Reply};
use cetera_proto::etcdserverpb::{self as pb, AlarmType};
use cetera_state::{ApplyError, StateHash};
use cetera_storage::vfs::memory::{Fault, FaultError, Op};

use crate::group::harness::{Cluster, seconds};

const REPORTS: usize = 45;

fn compact(cluster: &mut Cluster, at: usize, revision: i64) {
    let compaction = Some(Box::new(pb::CompactionRequest { revision, physical: false }));
    cluster.propose(at, pb::InternalRaftRequest { compaction, ..Default::default() });
}

/// One value reaches a member wrong.
fn spoil(cluster: &mut Cluster, leader: usize, at: usize) {
    cluster.tamper = Some((at, b"right", b"wrong"));
    cluster.put(leader, "a", "right");
    cluster.settle();
    cluster.tamper = None;
    assert_eq!(cluster.value(at, "a").as_deref(), Some(&b"wrong"[..]));
}

fn fenced(cluster: &Cluster) -> Vec<usize> {
    (0..cluster.hosts.len()).filter(|at| cluster.published(*at).fenced).collect()
}

#[test]
fn a_member_that_differs_from_the_majority_stops_serving_and_the_others_continue() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let (faulty, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.lose_snapshots = true;
    spoil(&mut cluster, leader, faulty);
    cluster.tick(REPORTS);
    assert_eq!(fenced(&cluster), [faulty]);
    let (read, write) = (cluster.read(faulty), cluster.put(faulty, "b", "1"));
    assert!(matches!(cluster.reply(faulty, read), Some(Reply::Rejected(Rejection::Corrupt))));
    assert!(matches!(cluster.reply(faulty, write), Some(Reply::Rejected(Rejection::Corrupt))));
    let (read, write) = (cluster.read(other), cluster.put(other, "b", "1"));
    cluster.tick(2);
    assert!(matches!(cluster.reply(other, read), Some(Reply::Read)));
    assert!(matches!(cluster.reply(other, write), Some(Reply::Applied(Ok(_)))));
    assert!(cluster.published(leader).alarms.is_empty(), "one is wrong and known: no reason to stop them all");
}

#[test]
fn a_fenced_member_votes_and_does_not_lead() {
    let mut cluster = Cluster::new(3);
    cluster.lose_snapshots = true;
    let leader = cluster.elect(None);
    let (faulty, other) = ((leader + 1) % 3, (leader + 2) % 3);
    spoil(&mut cluster, leader, faulty);
    cluster.tick(REPORTS);
    assert_eq!(fenced(&cluster), [faulty]);
    cluster.crash(leader);
    for _ in 0..60 {
        cluster.tick(1);
        assert_ne!(cluster.leader(), Some(faulty));
    }
    assert_eq!(cluster.leader(), Some(other));
}

#[test]
fn a_divergent_member_is_not_trusted_after_a_restart() {
    restart_divergent(&[]);
}

#[test]
fn a_divergent_member_that_can_neither_create_nor_rename_a_file_is_not_trusted_after_a_restart() {
    restart_divergent(&[Op::Create, Op::Rename]);
}

/// The `failing` operations lack space until the restart.
fn restart_divergent(failing: &[Op]) {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let faulty = (leader + 1) % 3;
    cluster.put(leader, "first", "value");
    cluster.tick(3);
    for operation in failing {
        cluster.hosts[faulty].vfs.fail(Fault::always(*operation, FaultError::Enospc));
    }
    cluster.lose_snapshots = true;
    spoil(&mut cluster, leader, faulty);
    cluster.tick(REPORTS);
    assert_eq!(fenced(&cluster), [faulty]);
    cluster.crash(faulty);
    cluster.start(faulty);
    let read = cluster.read(faulty);
    assert!(matches!(cluster.reply(faulty, read), Some(Reply::Rejected(Rejection::Corrupt))));
    cluster.lose_snapshots = false;
    cluster.tick(4 * REPORTS);
    assert!(fenced(&cluster).is_empty());
    cluster.assert_equal();
    let evidence = cluster.files(faulty, cetera_node::evidence::DIRECTORY);
    assert!(evidence.iter().any(|name| name.contains("log")), "{evidence:?}");
    cluster.crash(faulty);
    cluster.start(faulty);
    assert!(fenced(&cluster).is_empty());
}

#[test]
fn a_divergent_leader_transfers_leadership() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let faulty = (leader + 1) % 3;
    spoil(&mut cluster, leader, faulty);
    cluster.transfer(leader, Some(faulty));
    cluster.settle();
    assert_eq!(cluster.leader(), Some(faulty));
    cluster.lose_snapshots = true;
    cluster.tick(REPORTS);
    assert_eq!(fenced(&cluster), [faulty]);
    let next = cluster.leader().expect("someone leads");
    assert_ne!(next, faulty);
    let write = cluster.put(next, "b", "1");
    cluster.tick(2);
    assert!(matches!(cluster.reply(next, write), Some(Reply::Applied(Ok(_)))));
}

#[test]
fn a_divergent_member_is_repaired_from_the_leader() {
    for busy in [false, true] {
        let mut cluster = Cluster::with_checkpoints(3, 12 << 10);
        let leader = cluster.elect(None);
        let faulty = (leader + 1) % 3;
        for n in 0..50 {
            cluster.put(leader, &format!("k{n}"), "v");
        }
        cluster.tick(2);
        spoil(&mut cluster, leader, faulty);
        for n in 0..4 * REPORTS {
            if busy {
                cluster.put((leader + 2) % 3, "k", &n.to_string());
                cluster.put(leader, "l", &n.to_string());
            }
            cluster.tick(1);
        }
        assert!(fenced(&cluster).is_empty(), "busy: {busy}");
        cluster.tick(10);
        cluster.assert_equal();
        assert_eq!(cluster.value(faulty, "a").as_deref(), Some(&b"right"[..]));
        let (read, write) = (cluster.read(faulty), cluster.put(faulty, "b", "1"));
        cluster.tick(2);
        assert!(matches!(cluster.reply(faulty, read), Some(Reply::Read)));
        assert!(matches!(cluster.reply(faulty, write), Some(Reply::Applied(Ok(_)))));
        let evidence = cluster.files(faulty, cetera_node::evidence::DIRECTORY);
        assert!(evidence.iter().any(|name| name.contains("log")), "{evidence:?}");
        // It counts again: with it, and without another one.
        cluster.isolate((leader + 2) % 3, true);
        let write = cluster.put(leader, "b", "2");
        cluster.tick(3);
        assert!(matches!(cluster.reply(leader, write), Some(Reply::Applied(Ok(_)))));
        cluster.isolate((leader + 2) % 3, false);
        cluster.crash(faulty);
        cluster.start(faulty);
        cluster.tick(3 * REPORTS);
        cluster.assert_equal();
        assert!(fenced(&cluster).is_empty());
    }
}

#[test]
fn a_difference_under_steady_writes_is_found_too() {
    let mut cluster = Cluster::new(3);
    cluster.lose_snapshots = true;
    let leader = cluster.elect(None);
    let faulty = (leader + 1) % 3;
    spoil(&mut cluster, leader, faulty);
    for n in 0..REPORTS {
        for m in 0..7 {
            cluster.put(leader, "k", &format!("{n}-{m}"));
        }
        cluster.tick(1);
    }
    assert_eq!(fenced(&cluster), [faulty]);
}

/// The leader compacts at revision 2. For the `lacking` members the request names a future revision, so they refuse it.
fn compact_without(cluster: &mut Cluster, leader: usize, lacking: &[usize]) {
    cluster.put(leader, "a", "1");
    cluster.settle();
    lacking.iter().for_each(|at| cluster.isolate(*at, true));
    compact(cluster, leader, 2);
    for &at in lacking {
        cluster.tamper = Some((at, &[0x3a, 2, 8, 2], &[0x3a, 2, 8, 99]));
        cluster.link(leader, at, true);
        cluster.link(at, leader, true);
        cluster.tick(3);
        assert_eq!(cluster.published(at).applied_index, cluster.published(leader).applied_index);
        assert_eq!(cluster.published(at).state_hash.finished, -1);
    }
    cluster.tamper = None;
    cluster.cut.clear();
}

#[test]
fn members_that_disagree_about_compaction_are_compared() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    cluster.lose_snapshots = true;
    compact_without(&mut cluster, leader, &[(leader + 1) % 3]);
    cluster.tick(REPORTS);
    assert_eq!(fenced(&cluster), [(leader + 1) % 3]);
}

/// An older release may have let the majority join a restored cluster without its snapshot, or the leader may be a stale
/// member of the cluster before the restore. Nothing tells which, so both states are kept.
#[test]
fn after_an_upgrade_a_member_with_a_later_compaction_stops_serving_and_is_not_overwritten() {
    let mut cluster = Cluster::new(3);
    cluster.elect(None);
    (0..3).for_each(|at| cluster.forget_history(at));
    (0..3).for_each(|at| cluster.start(at));
    let leader = cluster.elect(None);
    compact_without(&mut cluster, leader, &[(leader + 1) % 3, (leader + 2) % 3]);
    cluster.tick(4 * REPORTS);
    assert_eq!((fenced(&cluster), cluster.chunks), (vec![leader], 0));
    assert!((0..3).all(|at| (cluster.published(at).state_hash.finished == 2) == (at == leader)));
    assert!((0..3).all(|at| cluster.published(at).alarms.iter().any(|it| it.alarm == AlarmType::Corrupt as i32)));
}

#[test]
fn a_member_that_cannot_be_confirmed_equal_is_reported() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let faulty = (leader + 1) % 3;
    cluster.misses_reports = Some(faulty);
    compact_without(&mut cluster, leader, &[faulty]);
    cluster.tick(seconds(50));
    assert!(cluster.published(leader).unverified.is_empty());
    cluster.tick(seconds(20));
    assert_eq!(*cluster.published(leader).unverified, [faulty as u64 + 1]);
    cluster.misses_reports = None;
    cluster.tick(4 * REPORTS);
    assert!(cluster.published(leader).unverified.is_empty() && fenced(&cluster).is_empty());
}

#[test]
fn divergence_between_two_members_stops_writes() {
    let mut cluster = Cluster::new(2);
    let leader = cluster.elect(None);
    spoil(&mut cluster, leader, 1 - leader);
    cluster.tick(REPORTS);
    assert!(fenced(&cluster).is_empty());
    for at in 0..2 {
        let alarms = cluster.published(at).alarms.clone();
        assert!(
            matches!(&alarms[..], [it] if it.member_id == 0 && it.alarm == AlarmType::Corrupt as i32),
            "{alarms:?}"
        );
    }
    let write = cluster.put(leader, "b", "1");
    cluster.tick(2);
    assert!(matches!(cluster.reply(leader, write), Some(Reply::Applied(Err(ApplyError::Corrupt)))));
}

#[test]
fn two_divergent_members_wait_a_bounded_time_for_the_third() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let (faulty, silent) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.lose_snapshots = true;
    cluster.isolate(silent, true);
    spoil(&mut cluster, leader, faulty);
    cluster.tick(200);
    assert!(fenced(&cluster).is_empty() && cluster.published(leader).alarms.is_empty(), "the third may know");
    cluster.isolate(silent, false);
    cluster.tick(REPORTS);
    assert_eq!(fenced(&cluster), [faulty]);
    // And for not longer than that.
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    cluster.isolate((leader + 2) % 3, true);
    spoil(&mut cluster, leader, (leader + 1) % 3);
    cluster.tick(700);
    assert_eq!(cluster.published(leader).alarms.len(), 1);
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_crashed_divergent_member_does_not_stop_the_others() {
    // At some of these moments it has told of a state that nobody else has, and not yet that it serves nobody.
    for ticks in 0..25 {
        let mut cluster = Cluster::new(3);
        let leader = cluster.elect(None);
        let (faulty, other) = ((leader + 1) % 3, (leader + 2) % 3);
        cluster.lose_snapshots = true;
        spoil(&mut cluster, leader, faulty);
        for _ in 0..70 {
            cluster.put(leader, "k", "v");
        }
        cluster.tick(ticks);
        cluster.crash(faulty);
        // More than the others remember in common with it, and longer than a difference may last.
        for n in 0..1000 {
            cluster.put(leader, "k", &n.to_string());
            cluster.put(other, "l", &n.to_string());
            cluster.tick(1);
        }
        assert!(cluster.published(leader).alarms.is_empty() && !cluster.published(other).fenced, "{ticks}");
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn equal_members_never_report_divergence() {
    let mut cluster = Cluster::with_checkpoints(3, 12 << 10);
    let leader = cluster.elect(None);
    for n in 0..600 {
        cluster.put(n % 3, &format!("k{}", n % 17), &n.to_string());
        cluster.grant(leader, 1 + n as i64, 20 + n as i64);
        if n % 50 == 49 {
            let revision = cluster.published(leader).view.revision();
            compact(&mut cluster, leader, revision - 20);
        }
        if n % 200 == 100 {
            cluster.crash((leader + 1) % 3);
            cluster.start((leader + 1) % 3);
        }
        cluster.tick(1);
    }
    cluster.tick(REPORTS);
    assert!(fenced(&cluster).is_empty());
    assert!(cluster.published(leader).alarms.is_empty());
    assert!((0..3).all(|at| cluster.published(at).unverified.is_empty()));
}

/// With `--features plants`: entries that one member passes over.
#[cfg(feature = "plants")]
#[test]
fn a_member_that_skipped_an_entry_is_detected() {
    use cetera_bugs::{Bug, inject};
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    cluster.lose_snapshots = true;
    inject(Some(Bug::ApplyDependsOnMember));
    // Member 1 passes over entry 129; what the others pass over changes nothing.
    while cluster.published(leader).applied_index < 129 {
        cluster.put(leader, "k", "v");
        cluster.settle();
    }
    for _ in 0..6 {
        let lease_revoke = Some(Box::new(pb::LeaseRevokeRequest { id: 99 }));
        cluster.propose(leader, pb::InternalRaftRequest { lease_revoke, ..Default::default() });
        cluster.settle();
    }
    inject(None);
    cluster.tick(REPORTS);
    assert_eq!(fenced(&cluster), [0]);
}

#[test]
fn every_published_state_has_the_hash_of_its_own_state() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let received = |cluster: &Cluster| -> Vec<(u64, StateHash)> {
        let states = (0..3).map(|at| cluster.published(at));
        states.map(|state| (state.applied_index, state.state_hash)).collect()
    };
    let mut seen = BTreeSet::new();
    for n in 0..20 {
        cluster.put(leader, "a", &n.to_string());
        if n == 10 {
            compact(&mut cluster, leader, 5);
        }
        cluster.tick(1);
        cluster.settle();
        for (at, hash) in received(&cluster).into_iter().enumerate() {
            let state = cluster.node(at).state();
            assert_eq!(hash, (state.applied_index(), state.hash()), "put {n}, member {at}");
        }
        assert!(seen.insert(received(&cluster)[leader].1.sum), "put {n} leaves the hash as it was");
    }
    cluster.tick(5);
    assert!(
        received(&cluster).iter().all(|(_, hash)| hash.finished == 5),
        "the pass is over, and the published states say so"
    );
    assert!(received(&cluster).windows(2).all(|pair| pair[0] == pair[1]), "{:?}", received(&cluster));
}
