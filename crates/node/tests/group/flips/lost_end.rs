//! Truncates or deletes the last segment of a stopped member's write-ahead log (WAL).

use cetera_storage::vfs::{MemoryVfs, Vfs as _};

use super::{Cluster, Kept, LOG, Options, Stopped, WAL, copy, fields, files, records, salvage, served};

/// Returns a copy of `disk` for each way to lose its last write.
fn losses(disk: &MemoryVfs) -> Vec<MemoryVfs> {
    let (path, range) = &fields(disk)["last write"][0];
    let lose = |len: Option<usize>| {
        let disk = copy(disk);
        let segments = files(&disk, WAL).into_keys().filter(|it| it.extension().is_some_and(|it| it == "wal"));
        segments.filter(|it| it > path).for_each(|it| disk.remove(&it).expect("a file"));
        len.map_or_else(|| disk.remove(path), |len| disk.open(path)?.set_len(len as u64)).expect("a file");
        disk
    };
    [Some(range.end - 9), Some(range.start), Some(4096), Some(0), None].map(lose).into()
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_member_that_the_others_cannot_repair_does_not_start_and_is_salvaged() {
    for (members, compression) in [(1, false), (1, true), (2, false)] {
        let mut stopped = Stopped::new(members, compression, Kept::All);
        for disk in losses(&stopped.disks[0]) {
            let error = stopped.start(&disk).expect_err("a lost write");
            assert!(error.contains("writes may be missing") && error.contains("snapshot salvage"), "{error}");
            assert!(files(&stopped.cluster.hosts[0].vfs, "/data") == files(&disk, "/data"));
            let (lost, salvaged) = stopped.salvage(&disk, &error);
            assert!(lost == 0 && !salvaged.corruption.is_empty() && !salvaged.problems.is_empty(), "{error}");
        }
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_member_is_repaired_although_the_leader_remembers_its_lost_entries() {
    for (case, pre_vote) in (0..5).zip([true, false].into_iter().cycle()) {
        let mut cluster = Cluster::with_checkpoints(3, 4 << 10);
        (cluster.pre_vote, cluster.keeps_wal) = (pre_vote, true);
        cluster.restart();
        let leader = cluster.elect(None);
        let damaged = (leader + 1) % 3;
        for number in 0..12 {
            cluster.put(leader, &number.to_string(), &"x".repeat(500));
            cluster.tick(2);
        }
        cluster.stop(damaged);
        cluster.hosts[damaged].vfs = losses(&cluster.hosts[damaged].vfs).swap_remove(case);
        cluster.start(damaged);
        assert!(cluster.published(damaged).fenced, "{case}");
        cluster.tick(150);
        assert!(!cluster.published(damaged).fenced && served(&cluster, damaged).len() == 12, "{case}");
        cluster.assert_equal();
        cluster.stop(damaged);
        cluster.start(damaged);
        assert!(!cluster.published(damaged).fenced, "{case}");
    }
}

#[test]
fn a_member_does_not_help_to_elect_a_leader_without_its_lost_entry() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    let (damaged, lagging) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.tick(3);
    cluster.crash(lagging);
    cluster.put(leader, "key", "acknowledged");
    cluster.tick(3);
    let keys = served(&cluster, leader);
    cluster.crash(leader);
    cluster.stop(damaged);
    let disk = losses(&cluster.hosts[damaged].vfs).swap_remove(0);
    cluster.hosts[damaged].vfs = copy(&disk);
    cluster.start(lagging);
    let mut stopped = Stopped { cluster, disks: Vec::new(), keys };
    for _ in 0..2 {
        stopped.cluster.start(damaged);
        stopped.cluster.tick(150);
        assert_eq!(stopped.cluster.leader(), None);
        stopped.cluster.stop(damaged);
        let left = &stopped.cluster.hosts[damaged].vfs;
        assert!(files(left, LOG) == files(&disk, LOG));
        assert_eq!(stopped.salvage(left, "before the repair").0, 0);
        let quarantine = salvage(left, "/data/member/wrong-state/0001-log".as_ref(), Options::default());
        assert!(quarantine.is_ok_and(|it| records(&it).len() == 1 && !it.problems.is_empty()));
    }
    let cluster = &mut stopped.cluster;
    cluster.force_new_cluster = true;
    assert!(cluster.try_start(damaged).is_err_and(|error| error.contains("snapshot salvage")));
    cluster.force_new_cluster = false;
    cluster.start(damaged);
    cluster.start(leader);
    cluster.tick(200);
    assert!((0..3).all(|at| !cluster.published(at).fenced && served(cluster, at) == stopped.keys));
}

#[test]
fn a_member_is_repaired_if_it_has_lost_the_terms_that_another_repair_skipped() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    cluster.put(leader, "key", "acknowledged");
    cluster.tick(3);
    let mut disks: Vec<_> = cluster.hosts.iter().map(|host| losses(&host.vfs).swap_remove(0)).enumerate().collect();
    for _ in 0..2 {
        let follower = disks.iter().position(|(at, _)| Some(*at) != cluster.leader()).expect("two are left");
        let (damaged, disk) = disks.swap_remove(follower);
        cluster.stop(damaged);
        cluster.hosts[damaged].vfs = disk;
        cluster.start(damaged);
        cluster.tick(150);
        assert!(!cluster.published(damaged).fenced && cluster.value(damaged, "key").is_some());
        // A restart during the repair would have waited for the new leader's term too.
        let marker = format!("lost-log.{:016x}", cluster.published(damaged).term);
        assert!(cluster.hosts[damaged].vfs.list("/data/member".as_ref()).expect("a directory").contains(&marker));
    }
}

#[test]
fn the_remedy_for_a_majority_that_lost_its_end_is_a_salvage() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    cluster.put(leader, "key", "acknowledged");
    cluster.tick(3);
    (0..3).for_each(|at| cluster.stop(at));
    (0..2).for_each(|at| cluster.hosts[at].vfs = losses(&cluster.hosts[at].vfs).swap_remove(0));
    (0..3).for_each(|at| cluster.start(at));
    cluster.tick(300);
    let stop = cluster.published(0).history.stop.clone().expect("it cannot be repaired");
    assert!(stop.remedy().contains("snapshot salvage"), "{stop:?}");
}

/// Returns a stopped cluster of an older release, whose first `damaged` members have only their first segment left.
fn older_release_without_segments(members: usize, damaged: usize) -> Cluster {
    let mut cluster = Cluster::with_checkpoints(members, 1 << 30);
    let leader = cluster.elect(None);
    let segments = |disk: &MemoryVfs| -> Vec<_> {
        files(disk, WAL).into_iter().filter(|(path, _)| path.extension().is_some_and(|it| it == "wal")).collect()
    };
    while segments(&cluster.hosts[0].vfs).len() < 4 {
        cluster.put(leader, "key", "acknowledged");
        cluster.tick(1);
    }
    for at in 0..members {
        let disk = copy(&cluster.hosts[at].vfs);
        cluster.crash(at);
        // That release wrote neither the spare marker nor the forward seal.
        disk.remove("/data/member/spare-marker".as_ref()).expect("a file");
        if at < damaged {
            let found = segments(&disk);
            found[1..].iter().for_each(|(path, _)| disk.remove(path).expect("a file"));
            disk.flip(&found[0].0, found[0].1.len() as u64 - 64, 0xff);
        }
        cluster.hosts[at].vfs = disk;
    }
    cluster
}

#[test]
fn a_sole_member_notices_the_deleted_segments_of_an_older_release() {
    let mut cluster = older_release_without_segments(1, 1);
    let before = files(&cluster.hosts[0].vfs, "/data");
    let error = cluster.try_start(0).expect_err("lost writes");
    assert!(error.contains("has lost its end") && error.contains("snapshot salvage"), "{error}");
    // Otherwise, repeated starts could destroy the evidence.
    assert!(files(&cluster.hosts[0].vfs, "/data") == before);
}

#[test]
fn a_cluster_notices_the_deleted_segments_of_an_older_release() {
    for damaged in [1, 3] {
        let mut cluster = older_release_without_segments(3, damaged);
        (0..3).for_each(|at| cluster.start(at));
        assert!((0..3).all(|at| cluster.published(at).fenced == (at < damaged)));
        cluster.tick(200);
        assert!((0..3).all(|at| cluster.published(at).fenced == (damaged == 3)));
    }
}
