//! A write-ahead log belongs to exactly one data directory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cetera_node::recovery::{self, Start};
use cetera_state::member::Member;
use cetera_storage::vfs::memory::{Fault, FaultError, Op};
use cetera_storage::vfs::{MemoryVfs, Vfs};
use cetera_storage::wal::WalOptions;

use crate::group::harness::Cluster;

const WAL: &str = "/data/member/wal";

pub(crate) type Files = BTreeMap<PathBuf, Vec<u8>>;

/// All files below `dir`, with their contents.
pub(crate) fn files(vfs: &MemoryVfs, dir: impl AsRef<Path>) -> Files {
    let mut found = Files::new();
    for path in vfs.list(dir.as_ref()).expect("a directory").iter().map(|name| dir.as_ref().join(name)) {
        if let Ok(file) = vfs.open(&path) {
            let mut bytes = vec![0; file.len().expect("a length") as usize];
            file.read_at(&mut bytes, 0).expect("readable");
            found.insert(path, bytes);
        } else {
            found.extend(files(vfs, path));
        }
    }
    found
}

/// A disk with the data directory of `data` and the WAL directory of `wal`, less the files named in `without`.
fn combine(data: &MemoryVfs, wal: &MemoryVfs, without: &[&str]) -> MemoryVfs {
    let disk = MemoryVfs::new();
    let data = files(data, "/").into_iter().filter(|(path, _)| !path.starts_with(WAL));
    let wal = files(wal, "/").into_iter().filter(|(path, _)| path.starts_with(WAL));
    for (path, bytes) in data.chain(wal).filter(|(path, _)| !without.iter().any(|name| path.ends_with(name))) {
        disk.create_dir_all(path.parent().expect("in a directory")).expect("room");
        let file = disk.create(&path).expect("a new file");
        file.write_at(&[&bytes], 0).and_then(|()| file.sync_data()).expect("room");
        path.ancestors().skip(1).for_each(|dir| disk.sync_dir(dir).expect("a directory"));
    }
    disk
}

/// The directory as versions without ownership files wrote it.
fn legacy(disk: &MemoryVfs) -> MemoryVfs {
    combine(disk, disk, &["wal-id", "wal/owner", "wal/lock"])
}

fn open(disk: &MemoryVfs, member_id: u64, nonce: u64) -> Result<recovery::Opened, String> {
    let vfs: Arc<dyn Vfs> = Arc::new(disk.clone());
    let initial_members = vec![Member { id: member_id, ..Default::default() }];
    let wal = WalOptions { segment_bytes: 8 << 10, salt: nonce, ..WalOptions::default() };
    let start = Start { initial_members, member_id, cluster_id: 77, nonce, wal, ..Start::default() };
    recovery::open(&vfs, Path::new("/data"), start).map_err(|error| error.to_string())
}

/// A copy of `disk` after one more start.
fn started(disk: &MemoryVfs, member_id: u64, nonce: u64) -> MemoryVfs {
    let disk = combine(disk, disk, &[]);
    open(&disk, member_id, nonce).expect("it starts");
    disk
}

fn assert_rejected(disk: &MemoryVfs, reason: &str) {
    let error = open(disk, 1, 99).err().expect("the start is refused");
    let ops = disk.ops();
    assert!(error.contains(reason) && error.contains(WAL), "{error}");
    open(disk, 1, 99).err().expect("refused again");
    assert_eq!(disk.ops(), ops, "a refused start changes nothing");
}

#[test]
fn a_missing_log_stops_the_start_with_or_without_a_checkpoint() {
    let empty = MemoryVfs::new();
    assert_rejected(&combine(&started(&empty, 1, 1), &empty, &[]), "there is no write-ahead log");
    for puts in [1, 300] {
        let mut cluster = Cluster::with_checkpoints(1, 4 << 10);
        cluster.elect(None);
        for n in 0..puts {
            cluster.put(0, &format!("key{n}"), "value");
            cluster.settle();
        }
        assert_eq!(cluster.files(0, "checkpoint").is_empty(), puts == 1);
        for data in [cluster.hosts[0].vfs.clone(), legacy(&cluster.hosts[0].vfs)] {
            let disk = combine(&data, &empty, &[]);
            let before = files(&disk, "/");
            assert_rejected(&disk, "there is no write-ahead log");
            assert!(files(&disk, "/") == before && disk.list(Path::new(WAL)).is_err());
        }
    }
}

#[test]
fn a_foreign_log_stops_the_start() {
    let empty = MemoryVfs::new();
    let own = started(&empty, 1, 1);
    let (other_member, earlier_life) = (started(&empty, 2, 1), started(&empty, 1, 2));
    for wal in [&other_member, &earlier_life, &legacy(&other_member), &legacy(&earlier_life)] {
        assert_rejected(&combine(&own, wal, &[]), "belongs to another data directory");
    }
    for data in [&empty, &legacy(&other_member)] {
        assert_rejected(&combine(data, &own, &[]), "belongs to another data directory");
    }
}

#[test]
fn both_directories_must_come_from_the_same_start() {
    let old = started(&MemoryVfs::new(), 1, 1);
    let (new, fork) = (started(&old, 1, 2), started(&old, 1, 3));
    assert_rejected(&combine(&old, &new, &[]), "it is an outdated copy");
    assert_rejected(&combine(&fork, &new, &[]), "it is an outdated copy");
    assert_rejected(&combine(&new, &old, &[]), "wal is an outdated copy");
    assert_rejected(&combine(&new, &old, &["owner"]), "wal is an outdated copy");
    // The segments alone are enough.
    started(&combine(&new, &new, &["owner"]), 1, 4);
}

#[test]
fn a_legacy_directory_is_protected_after_its_first_start() {
    let before = legacy(&started(&MemoryVfs::new(), 1, 1));
    let after = started(&before, 1, 2);
    assert_rejected(&combine(&before, &after, &[]), "belongs to another data directory");
    assert_rejected(&combine(&after, &before, &[]), "outdated copy");
}

#[test]
fn a_legacy_directory_keeps_a_revision_log_that_the_wal_cannot_rebuild() {
    let [own, other] = ["own", "other"].map(|value| {
        let mut cluster = Cluster::new(1);
        cluster.elect(None);
        cluster.put(0, "key", value);
        cluster.settle();
        legacy(&cluster.hosts[0].vfs)
    });
    assert_rejected(&combine(&own, &other, &[]), "it lacks writes");
    started(&own, 1, 2);
}

#[test]
fn the_log_is_locked() {
    let disk = started(&MemoryVfs::new(), 1, 1);
    let _lock = disk.lock(&Path::new(WAL).join("lock")).expect("free");
    let error = open(&disk, 1, 2).err().expect("refused");
    assert!(error.contains("another process is using this write-ahead log"), "{error}");
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_start_can_crash_at_any_point() {
    let bound = started(&MemoryVfs::new(), 1, 1);
    // The last one is a wiped member whose WAL directory still holds the old owner file.
    let wiped = combine(&bound, &bound, &["wal-id", "0000000000000001.wal"]);
    for initial in [MemoryVfs::new(), legacy(&bound), bound, wiped] {
        for ops in 0.. {
            let disk = combine(&initial, &initial, &[]);
            disk.crash_after(disk.ops() + ops);
            let is_done = open(&disk, 1, 2).is_ok();
            for seed in 0..8 {
                // The second start is interrupted too.
                let disk = disk.crash(seed);
                disk.crash_after(ops * seed % 40);
                drop(open(&disk, 1, 3));
                open(&disk.crash(seed), 1, 4).unwrap_or_else(|error| panic!("after {ops} operations: {error}"));
            }
            if is_done {
                break;
            }
        }
    }
}

#[test]
fn a_full_disk_does_not_stop_the_start() {
    let bound = started(&MemoryVfs::new(), 1, 1);
    for initial in [legacy(&bound), bound] {
        for after in 0..3 {
            let disk = combine(&initial, &initial, &[]);
            let path_contains = Some(".tmp".to_owned());
            disk.fail(Fault { on: Op::Write, path_contains, after, error: FaultError::Enospc, sticky: true });
            open(&disk, 1, 2).expect("it starts on a full disk");
            started(&disk, 1, 3);
        }
    }
}
