//! Tests that bad input gives one error, which the inspection predicts, and changes nothing.

use cetera_bolt::schema::Removed;
use cetera_proto::etcdserverpb::{AuthUserAddRequest, InternalRaftRequest};
use cetera_proto::membershippb::{ClusterVersionSetRequest, DowngradeInfoSetRequest};
use cetera_proto::raftpb::Entry;
use cetera_state::version::DowngradeInfo;

use super::etcd::request;
use super::*;

#[track_caller]
fn assert_refused(vfs: &MemoryVfs, etcd: &Etcd, reason: &str) {
    let before = tree(vfs, Path::new("/"));
    let blockers = inspect(vfs, Path::new("/d"), etcd.wal_dir).unwrap().blockers;
    assert!(blockers.len() == 1 && blockers[0].to_string().contains(reason), "{reason}: {blockers:?}");
    let error = run(vfs, etcd).unwrap_err();
    assert!(error.contains(reason) && error.contains(blockers[0].remedy()), "{error}");
    assert!(tree(vfs, Path::new("/")) == before, "{reason}");
}

#[track_caller]
fn refused<T>(reason: &str, edit: impl FnOnce(&mut Etcd) -> T) {
    let mut etcd = Etcd::follower();
    edit(&mut etcd);
    assert_refused(&etcd.disk(), &etcd, reason);
}

#[track_caller]
fn refused_entry(reason: &str, entry: &Entry) {
    refused(reason, |etcd| etcd.log.entry(entry).files.len());
}

#[test]
fn unsupported_versions_and_downgrades() {
    refused("etcd 3.4;", |etcd| etcd.set_version("3.4.0"));
    refused("etcd 3.4 or older", |etcd| etcd.tables.meta.term = 0);
    refused("etcd 3.8;", |etcd| etcd.tables.meta.storage_version = Version::parse("3.8.0"));
    let cluster_version_set = Some(Box::new(ClusterVersionSetRequest { ver: "3.8.0".into() }));
    refused_entry("etcd 3.8;", &request(8, 2, &InternalRaftRequest { cluster_version_set, ..Default::default() }));
    let downgrade = DowngradeInfo { enabled: true, target_version: "3.6.0".into() };
    refused("downgrade to etcd 3.6.0", |etcd| etcd.tables.cluster.downgrade = Some(downgrade));
    let downgrade_info_set = Some(Box::new(DowngradeInfoSetRequest { enabled: true, ver: "3.6.0".into() }));
    refused_entry("downgrade", &request(8, 2, &InternalRaftRequest { downgrade_info_set, ..Default::default() }));
}

#[test]
fn entries_and_data_that_cetera_does_not_support() {
    refused_entry("v2 store holds user data (/a)", &v2_put(8, 2, "/1/a", "b"));
    refused("v2 store holds user data (/a)", |etcd| {
        etcd.set_version("3.5.0");
        etcd.log.snapshot(4, 2, &[MEMBER, OTHER]);
        etcd.add_snap_file((4, 2), &[MEMBER, OTHER], &json!({ "a": { "Path": "/1/a" } }));
    });
    let auth_user_add =
        Some(Box::new(AuthUserAddRequest { name: "a".into(), password: "b".into(), ..Default::default() }));
    refused_entry("plain-text password", &request(8, 2, &InternalRaftRequest { auth_user_add, ..Default::default() }));
    refused_entry("cannot apply log entry 8", &Entry { data: vec![0xff].into(), ..put(8, 2) });
    refused_entry("cannot apply log entry 8", &Entry { r#type: 2, ..put(8, 2) });
    refused_entry("invalid entry", &Entry { r#type: 3, ..put(8, 2) });
}

#[test]
fn removed_and_stale_members() {
    refused("member a1 has been permanently removed", |etcd| etcd.tables.removed.push(Removed(MEMBER)));
    refused("member b3 is in the database but not", |etcd| {
        etcd.set_version("3.6.0");
        etcd.log.snapshot(4, 2, &[MEMBER, OTHER]);
    });
}

#[test]
fn corrupt_files() {
    refused("0000000000000000-0000000000000000.wal at offset", |etcd| etcd.log.files[0][100] ^= 1);
    refused_entry("entry 6 is missing", &put(9, 2));
    refused_entry("term decreases at entry 8", &put(8, 1));
    refused("entry 8 is missing", |etcd| etcd.log.state(3, 0, 8).files.len());
    refused("snap/db is missing or corrupt", |etcd| etcd.snap.insert("db".into(), vec![1; 9_000]));
    refused("no consistent index", |etcd| etcd.tables.meta.consistent_index = 0);
    refused("0000000000000006.snap.db is missing", |etcd| etcd.log.snapshot(6, 2, &[MEMBER]).files.len());
}

#[test]
fn a_corrupt_key_is_found_by_the_import() {
    let mut etcd = Etcd::follower();
    let mut database = etcd.database();
    let at = database.windows(4).position(|bytes| bytes == b"\x0a\x02k2").unwrap();
    database[at + 1] = 0x7f;
    etcd.snap.insert("db".into(), database);
    let vfs = etcd.disk();
    vfs.create(Path::new("/d/member/lock")).unwrap();
    assert_refused(&vfs, &etcd, "snap/db is missing or corrupt");
}

#[test]
fn a_running_etcd_a_full_disk_and_a_refusing_caller() {
    let etcd = Etcd::follower();
    let vfs = etcd.disk();
    let lock = vfs.lock(Path::new("/d/member/snap/db")).unwrap();
    assert_refused(&vfs, &etcd, "is locked by a running process");
    assert!(inspect(&vfs, Path::new("/d"), None).is_some_and(|it| it.locked && it.summary.is_some()));
    drop(lock);
    let shared: Arc<dyn Vfs> = Arc::new(vfs.clone());
    assert!(
        convert(&shared, Path::new("/d"), None, &start(), |_| Err("a peer".into())).unwrap_err().contains("a peer")
    );
    assert_eq!(tree(&vfs, Path::new("/")), etcd.files());

    let used: u64 = etcd.files().values().map(|bytes| bytes.len() as u64).sum();
    vfs.set_capacity(used + (40 << 10));
    assert_refused(&vfs, &etcd, "not enough disk space in /d/member");
    vfs.set_capacity(used + (52 << 10));
    run(&vfs, &etcd).expect("free pages need no space");
}

#[test]
fn the_wrong_wal_directory_and_files_of_both_servers() {
    let (inside, outside) = (Etcd::follower(), Etcd { wal_dir: Some(Path::new("/w")), ..Etcd::follower() });
    assert_refused(&outside.disk(), &inside, "no write-ahead log in /d/member/wal");
    let vfs = inside.disk();
    assert_refused(&vfs, &outside, "no write-ahead log in /w");
    outside.write_to(&vfs);
    assert_refused(&vfs, &outside, "/d/member/wal is not empty");

    // The backup was copied back, so etcd may have run since Cetera did.
    let vfs = converted(&inside);
    inside.write_to(&vfs);
    assert_refused(&vfs, &inside, "both an etcd member and a Cetera member");
}
