//! A repair keeps the whole state that the member had when it was fenced, and that state can be read back.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cetera_mvcc::KeyValueRef;
use cetera_node::evidence::DIRECTORY;
use cetera_node::salvage::{Options, salvage};
use cetera_storage::vfs::memory::{Fault, FaultError, Op};
use cetera_storage::vfs::{MemoryVfs, Vfs as _};

use crate::group::harness::Cluster;
use crate::group::ownership::files;

/// Ticks after which the members have compared their states.
const REPORTS: usize = 45;
const ROOT: &str = "/data/member/wrong-state";

/// The live keys of a salvaged directory, and the reported problems.
fn read(vfs: &MemoryVfs, dir: impl AsRef<Path>) -> (BTreeMap<String, String>, String) {
    let before = files(vfs, "/");
    let salvaged = salvage(vfs, dir.as_ref(), Options::default()).expect("a state");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut keys = BTreeMap::new();
    let read = salvaged.each_record(&mut |record| {
        let pair = KeyValueRef::decode(record.payload).expect("a pair");
        if record.tombstone {
            keys.remove(&text(pair.key))
        } else {
            keys.insert(text(pair.key), text(pair.value))
        };
        Ok(())
    });
    read.expect("readable");
    assert!(files(vfs, "/") == before, "salvage changes nothing");
    (keys, salvaged.problems.join("\n"))
}

fn quarantines(cluster: &Cluster, at: usize) -> Vec<PathBuf> {
    let names = cluster.files(at, DIRECTORY).into_iter().filter(|name| name.starts_with('0'));
    names.map(|name| Path::new(ROOT).join(name)).collect()
}

fn write(cluster: &mut Cluster, leader: usize, count: usize, value: &str) {
    for n in 0..count {
        cluster.put(leader, &format!("key{n}"), value);
        cluster.settle();
    }
}

/// A cluster with `keys` keys. Returns it with its leader and a follower.
fn cluster_with(keys: usize) -> (Cluster, usize, usize) {
    let mut cluster = Cluster::forgetful(3, 20, 0);
    let leader = cluster.elect(None);
    write(&mut cluster, leader, keys, "old");
    (cluster, leader, (leader + 1) % 3)
}

/// Gives one member a value that no other has, and waits until it is fenced. Its repair is held back.
fn fence(cluster: &mut Cluster, leader: usize, at: usize, key: &str) {
    cluster.lose_snapshots = true;
    cluster.tamper = Some((at, b"right", b"wrong"));
    cluster.put(leader, key, "right");
    cluster.settle();
    cluster.tamper = None;
    cluster.tick(2 * REPORTS);
    assert!(cluster.published(at).fenced);
}

fn repair(cluster: &mut Cluster, at: usize) {
    cluster.lose_snapshots = false;
    cluster.tick(6 * REPORTS);
    assert!(!cluster.published(at).fenced);
    cluster.assert_equal();
}

fn assert_whole(cluster: &Cluster, at: usize, dir: &Path, keys: usize, only_here: &str) {
    let (found, problems) = read(&cluster.hosts[at].vfs, dir);
    assert_eq!((&*found[only_here], &*problems), ("wrong", ""));
    assert_eq!(found.values().filter(|value| *value == "old").count(), keys);
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn the_state_at_the_fence_survives_checkpoints_restarts_and_raft_snapshots() {
    for (keys, lags) in [(3, false), (300, false), (3, true), (300, true)] {
        let (mut cluster, leader, faulty) = cluster_with(keys);
        assert_eq!(cluster.files(faulty, "checkpoint").is_empty(), keys == 3);
        fence(&mut cluster, leader, faulty, "a");
        cluster.isolate(faulty, lags);
        cluster.put(leader, "a", "overwritten");
        write(&mut cluster, leader, 600, "new");
        cluster.compact(leader);
        write(&mut cluster, leader, 300, "newer");
        cluster.crash(faulty);
        cluster.start(faulty);
        cluster.isolate(faulty, false);
        repair(&mut cluster, faulty);
        cluster.crash(faulty);
        cluster.start(faulty);
        let [dir] = &quarantines(&cluster, faulty)[..] else { panic!("{:?}", quarantines(&cluster, faulty)) };
        assert_whole(&cluster, faulty, dir, keys, "a");
    }
}

#[test]
fn a_later_repair_keeps_every_earlier_quarantine() {
    let (mut cluster, leader, faulty) = cluster_with(3);
    let vfs = cluster.hosts[faulty].vfs.clone();
    // Earlier versions kept the files directly in the directory.
    vfs.create_dir_all(Path::new(ROOT)).expect("room");
    vfs.create(&Path::new(ROOT).join("log-segment-00000000")).expect("room").write_at(&[b"kept"], 0).expect("room");
    let mut before = files(&vfs, ROOT);
    for (round, key) in ["a", "b", "c"].into_iter().enumerate() {
        fence(&mut cluster, leader, faulty, key);
        repair(&mut cluster, faulty);
        let now = files(&vfs, ROOT);
        assert!(before.iter().all(|(path, bytes)| now.get(path) == Some(bytes)));
        assert_whole(&cluster, faulty, &quarantines(&cluster, faulty)[round], 3, key);
        before = now;
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn nothing_replaces_a_state_that_could_not_be_saved() {
    for lags in [false, true] {
        let (mut cluster, leader, faulty) = cluster_with(300);
        let path_contains = Some("wrong-state/".to_owned());
        let fault = Fault { on: Op::Write, path_contains, after: 0, error: FaultError::Enospc, sticky: true };
        cluster.hosts[faulty].vfs.fail(fault);
        fence(&mut cluster, leader, faulty, "a");
        cluster.isolate(faulty, lags);
        write(&mut cluster, leader, 600, "new");
        cluster.isolate(faulty, false);
        cluster.lose_snapshots = false;
        cluster.tick(4 * REPORTS);
        assert!(cluster.published(faulty).fenced);
        cluster.hosts[faulty].vfs.clear_faults();
        repair(&mut cluster, faulty);
        assert_whole(&cluster, faulty, &quarantines(&cluster, faulty)[0], 300, "a");
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_power_loss_at_any_point_of_the_quarantine_loses_nothing() {
    let mut ops = 0;
    loop {
        let (mut cluster, leader, faulty) = cluster_with(3);
        cluster.lose_snapshots = true;
        cluster.tamper = Some((faulty, b"right", b"wrong"));
        cluster.put(leader, "a", "right");
        cluster.tick(2);
        cluster.tamper = None;
        let vfs = cluster.hosts[faulty].vfs.clone();
        vfs.crash_after(vfs.ops() + ops);
        cluster.tick(2 * REPORTS);
        let was_interrupted = vfs.has_stopped();
        cluster.crash(faulty);
        cluster.start(faulty);
        repair(&mut cluster, faulty);
        assert_whole(&cluster, faulty, quarantines(&cluster, faulty).last().expect("saved"), 3, "a");
        if !was_interrupted {
            return assert!(ops > 10);
        }
        ops += 1;
    }
}

#[test]
fn a_quarantine_without_a_log_yields_the_keys_of_its_revision_log() {
    for keys in [3, 300] {
        let (mut cluster, leader, faulty) = cluster_with(keys);
        fence(&mut cluster, leader, faulty, "a");
        repair(&mut cluster, faulty);
        // The layout of earlier versions.
        let (vfs, dir) = (&cluster.hosts[faulty].vfs, &quarantines(&cluster, faulty)[0]);
        for name in vfs.list(dir).expect("saved").iter().filter(|it| !it.ends_with(".wal") && *it != "applied-index") {
            vfs.rename(&dir.join(name), &Path::new(ROOT).join(name)).expect("moved");
        }
        let (found, problems) = read(vfs, ROOT);
        assert_eq!((found.len(), &*found["a"]), (keys + 1, "wrong"));
        assert!(problems.contains("there is no write-ahead log") && problems.contains("users"), "{problems}");
    }
}

#[test]
fn a_stopped_member_is_read_as_far_as_it_is_intact() {
    let (mut cluster, leader, at) = cluster_with(0);
    cluster.put(leader, "victim", "a value of its own");
    write(&mut cluster, leader, 300, "old");
    cluster.tick(2);
    let error = salvage(&cluster.hosts[at].vfs, Path::new("/data"), Options::default()).err().expect("it runs");
    assert!(error.contains("another process"), "{error}");
    cluster.hosts[at].vfs = cluster.hosts[at].vfs.outlive();
    let (found, problems) = read(&cluster.hosts[at].vfs, "/data");
    assert_eq!((found.len(), &*problems), (301, ""));

    cluster.rot(at, "a value of its own");
    let vfs = &cluster.hosts[at].vfs;
    let (found, problems) = read(vfs, "/data");
    assert_eq!(found.len(), 300);
    assert!(problems.contains("key \"victim\" is left out"), "{problems}");

    files(vfs, "/data/member/checkpoint").keys().for_each(|path| vfs.flip(path, 30, 1));
    let (found, problems) = read(vfs, "/data");
    assert_eq!(found.len(), 300);
    assert!(problems.contains("authentication is off") && problems.contains("corrupt at offset 32"), "{problems}");
}

#[test]
fn entries_that_are_not_known_to_be_committed_are_salvaged_by_default() {
    let (mut cluster, leader, _) = cluster_with(3);
    cluster.isolate(leader, true);
    cluster.put(leader, "undecided", "1");
    cluster.settle();
    let vfs = cluster.hosts[leader].vfs.outlive();
    let (found, problems) = read(&vfs, "/data");
    assert!(found.len() == 4 && problems.is_empty(), "{found:?} {problems}");
    let options = Options { committed_only: true, ..Options::default() };
    let committed = salvage(&vfs, Path::new("/data"), options).expect("a state");
    assert!(committed.revision == 4 && committed.problems.concat().contains("left out"), "{:?}", committed.problems);
}

#[test]
fn a_member_that_cannot_create_a_file_stays_fenced_after_a_restart() {
    let (mut cluster, leader, faulty) = cluster_with(1);
    for key in ["a", "b"] {
        cluster.hosts[faulty].vfs.fail(Fault::always(Op::Create, FaultError::Enospc));
        fence(&mut cluster, leader, faulty, key);
        cluster.crash(faulty);
        cluster.start(faulty);
        assert!(cluster.published(faulty).fenced);
        repair(&mut cluster, faulty);
    }
}
