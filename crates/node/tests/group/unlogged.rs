//! Tests the recovery of a member whose revision log is ahead of its write-ahead log (WAL), which still has entries that
//! a later leader replaced.

use std::path::Path;

use cetera_mvcc::KeyValueRef;
use cetera_node::salvage::{Options, salvage};
use cetera_proto::etcdserverpb::{self as pb, InternalRaftRequest as Request, request_op};
use cetera_storage::vfs::Vfs as _;

use crate::group::harness::{Cluster, put, seconds};
use crate::group::ownership::files;

const WAL: &str = "/data/member/wal";

fn txn(keys: &[&str]) -> Request {
    let op =
        |key: &&str| pb::RequestOp { request: put(key, "v", 0).put.map(|put| request_op::Request::RequestPut(*put)) };
    let txn = pb::TxnRequest { success: keys.iter().map(op).collect(), ..Default::default() };
    Request { txn: Some(txn.into()), ..Default::default() }
}

fn grant() -> Request {
    Request { lease_grant: Some(pb::LeaseGrantRequest { id: 7, ttl: 60 }.into()), ..Default::default() }
}

fn propose_all(cluster: &mut Cluster, at: usize, requests: Vec<Request>) {
    for request in requests {
        cluster.propose(at, request);
        cluster.settle();
    }
}

/// Commits `before`, has the leader log `replaced` alone, and commits `real` under the next leader. The old leader
/// applies `real` and is killed before its WAL has changed. Returns the cluster and that member.
///
/// If `is_stalled`, the member runs no jobs, so only a burst writes records. Otherwise it writes all of them, which
/// is a cheap substitute, but it also acknowledges the entries and so cannot rejoin its cluster.
fn killed(before: Vec<Request>, replaced: Vec<Request>, real: Vec<Request>, is_stalled: bool) -> (Cluster, usize) {
    let mut cluster = Cluster::new(3);
    let old = cluster.elect(None);
    propose_all(&mut cluster, old, before);
    cluster.tick(2);
    cluster.isolate(old, true);
    propose_all(&mut cluster, old, replaced);
    let next = cluster.elect(Some(old));
    let logged = files(&cluster.hosts[old].vfs, WAL);
    cluster.hosts[old].stalled = is_stalled;
    cluster.isolate(old, false);
    cluster.tick(2);
    propose_all(&mut cluster, next, real);
    cluster.tick(3);
    assert_eq!(cluster.published(old).applied_index, cluster.published(next).applied_index);

    let vfs = cluster.hosts[old].vfs.outlive();
    cluster.crash(old);
    for name in vfs.list(Path::new(WAL)).expect("a directory") {
        vfs.remove(&Path::new(WAL).join(name)).expect("a file");
    }
    for (path, bytes) in &logged {
        vfs.create(path).expect("a new file").write_at(&[bytes], 0).expect("written");
    }
    cluster.hosts[old].vfs = vfs;
    (cluster, old)
}

/// Returns the first byte of each salvaged record's key, or `-` for a deletion, the number of leases, and the problems.
fn read(cluster: &Cluster, at: usize, committed_only: bool) -> (String, usize, String) {
    let options = Options { committed_only, ..Options::default() };
    let salvaged = salvage(&cluster.hosts[at].vfs, Path::new("/data"), options).expect("a state");
    let (mut keys, mut revision) = (String::new(), 1);
    let read = salvaged.each_record(&mut |record| {
        let pair = KeyValueRef::decode(record.payload).expect("a pair");
        keys.push(if record.tombstone { '-' } else { pair.key[0].into() });
        revision = record.revision.main;
        Ok(())
    });
    read.expect("readable");
    assert_eq!(salvaged.revision, revision);
    (keys, salvaged.state.leases().count(), salvaged.problems.join("\n"))
}

/// Returns the first byte of each key of a running member.
fn live(cluster: &Cluster, at: usize) -> String {
    cluster.published(at).view.live(b"\0", b"\0").map(|(key, _)| char::from(key.to_vec()[0])).collect()
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn half_of_a_bulk_deletion_is_ignored_by_a_salvage_and_by_a_restart() {
    // The tombstones exceed the 32 MiB that one apply may keep in memory.
    const KEYS: usize = 34;
    let before = (0..KEYS).map(|n| put(&format!("k{n}{}", "k".repeat(1 << 20)), "v", 0)).collect();
    let range = pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    let delete = Request { delete_range: Some(range.into()), ..Default::default() };
    let (mut cluster, at) = killed(before, vec![txn(&["x"])], vec![txn(&["a"]), delete], true);
    let (keys, _, problems) = read(&cluster, at, true);
    assert_eq!(keys, "k".repeat(KEYS) + "a");
    assert!(problems.contains("replaced") && problems.contains("revision 37 is left out"), "{problems}");

    cluster.start(at);
    assert_eq!(live(&cluster, at), "k".repeat(KEYS));
    cluster.tick(seconds(3));
    assert_eq!((&*live(&cluster, at), cluster.published(at).fenced), ("a", false));
}

#[test]
fn replaced_entries_are_not_salvaged() {
    let cases = [
        (vec![txn(&["x"])], vec![txn(&["a"])], "ka"),
        (vec![grant(), txn(&["x"])], vec![txn(&["a"]), txn(&["b"])], "kab"),
        (vec![txn(&["x"]), txn(&["y"])], vec![txn(&["a"])], "ka"),
        (vec![txn(&["a"]), txn(&["x"])], vec![txn(&["a"]), txn(&["b"])], "kab"),
        (vec![txn(&["a"])], vec![txn(&["a", "b"]), txn(&["c"])], "kabc"),
        (vec![txn(&["a", "x"]), txn(&["b"])], vec![txn(&["a"]), txn(&["b"])], "kab"),
    ];
    for (replaced, real, expected) in cases {
        let (cluster, at) = killed(vec![txn(&["k"])], replaced, real, false);
        for committed_only in [false, true] {
            let (keys, leases, problems) = read(&cluster, at, committed_only);
            assert_eq!((&*keys, leases), (expected, 0));
            assert!(problems.contains("replaced") && problems.contains("only part of a transaction"), "{problems}");
        }
    }
}

#[test]
fn only_the_complete_records_of_an_entry_prove_that_it_is_committed() {
    for (replaced, expected) in [(grant(), "ka"), (txn(&["a", "x"]), "k")] {
        let (cluster, at) = killed(vec![txn(&["k"])], vec![replaced], vec![txn(&["a"])], false);
        let (keys, leases, problems) = read(&cluster, at, true);
        assert_eq!((&*keys, leases, problems.is_empty()), (expected, 0, false));
    }
}

#[test]
fn a_transaction_that_the_log_lacks_is_salvaged_only_if_a_later_record_shows_its_end() {
    let (cluster, at) = killed(vec![txn(&["k"])], Vec::new(), vec![txn(&["a", "b"]), txn(&["c", "d"])], false);
    let (keys, _, problems) = read(&cluster, at, false);
    assert_eq!(keys, "kab");
    assert!(problems.contains("revision 4 is left out"), "{problems}");
}

/// The member commits its whole WAL, like any member that was cut off before the next leader's writes.
#[test]
fn a_forced_new_cluster_does_not_mix_the_two_logs() {
    let (mut cluster, at) = killed(vec![txn(&["k"])], vec![txn(&["x"])], vec![txn(&["a"]), txn(&["b"])], false);
    cluster.force_new_cluster = true;
    cluster.start(at);
    cluster.tick(seconds(5));
    assert_eq!((&*live(&cluster, at), cluster.published(at).fenced), ("kx", false));
    cluster.hosts[at].vfs = cluster.hosts[at].vfs.outlive();
    assert_eq!(read(&cluster, at, false), ("kx".to_owned(), 0, String::new()));
}
