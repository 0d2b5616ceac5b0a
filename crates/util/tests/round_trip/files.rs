//! Reads the files of a real etcd with `cetera-bolt`, and runs etcd on files that it wrote (D-12 to D-14).

use std::fs::File;
use std::path::{Path, PathBuf};

use cetera_bolt::file::Database;
use cetera_bolt::schema::{Records, Tables};
use cetera_bolt::snapshot::{Planner, Status, check_sum};
use cetera_testbed::etcd::{etcd_cluster, etcdutl};
use cetera_testbed::shell::succeed;

use crate::round_trip::store::{Restored, assert_same, client, fill, guard, save};

/// Returns the output of `etcdutl snapshot status`.
fn etcdutl_status(file: &Path) -> String {
    succeed(etcdutl().args(["snapshot", "status", "-w", "json"]).arg(file)).trim_end().to_owned()
}

/// Formats the status from our reader in the same way.
fn our_status(file: &Path) -> String {
    let status = Status::read(&open(file)).expect("a good file");
    let Status { hash, revision, total_keys, total_bytes, version } = status;
    let version = version.map(|version| version.to_string()).unwrap_or_default();
    format!(
        r#"{{"hash":{hash},"revision":{revision},"totalKey":{total_keys},"totalSize":{total_bytes},"version":"{version}"}}"#
    )
}

fn open(file: &Path) -> Database<File> {
    Database::open(File::open(file).expect("it is there")).expect("a good file")
}

/// A snapshot with the same rows, written by us. Its length is known before.
fn written_again(file: &Path) -> PathBuf {
    let database = open(file);
    let mut planner = Planner::new(Tables::read(&database).expect("rows of etcd")).expect("rows in order");
    let mut records = Records::new(&database).expect("a bucket of records");
    while let Some(record) = records.next().expect("a record") {
        planner.record(record.revision, record.tombstone, record.payload.len()).expect("records in order");
    }
    let plan = planner.finish().expect("a plan");
    let path = file.with_extension("ours");
    let mut writer = plan.writer(File::create(&path).expect("a file")).expect("a good disk");
    let mut records = Records::new(&database).expect("a bucket of records");
    while let Some(record) = records.next().expect("a record") {
        writer.record(&record).expect("as planned");
    }
    writer.finish().expect("as planned");
    assert_eq!(path.metadata().expect("a file").len(), plan.bytes());
    assert!(check_sum(File::open(&path).expect("a file")).expect("the right sum"));
    path
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn snapshots_round_trip_through_etcd() {
    let etcd = etcd_cluster(1, &[]);
    let (from, folder) = (etcd[0].address(), tempfile::tempdir().expect("a folder"));
    let root = Some(("root", "secret"));
    fill(&etcd.full_client(), 7).await;
    guard(from, 7).await;
    let theirs = folder.path().join("theirs");
    save(from, root, &theirs).await;
    assert!(check_sum(File::open(&theirs).expect("a file")).expect("the right sum"));
    assert_eq!(our_status(&theirs), etcdutl_status(&theirs));

    // Equal but for the length: etcd's file has free pages.
    let ours = written_again(&theirs);
    assert_eq!(our_status(&ours), etcdutl_status(&ours));
    let [theirs, again] = [&theirs, &ours].map(|file| Status::read(&open(file)).expect("a good file"));
    assert_eq!(Status { total_bytes: 0, ..theirs.clone() }, Status { total_bytes: 0, ..again });

    let back = Restored::start(&ours);
    assert_same((from, root), (&back.endpoint, root)).await;
    let after = client(&back.endpoint, root);

    // Our pages hold while bbolt takes nearly all out of them, and so does what a crash leaves of it.
    for alarm in after.alarms().await.expect("alarms") {
        after.disarm(alarm).await.expect("no alarm");
    }
    let deleted = after.delete("\0").from_key().await.expect("deleted");
    after.compact(deleted.revision()).await.expect("compacted");
    after.put("last", "one").await.expect("a key");
    let member = after.member_at(&back.endpoint).expect("an endpoint");
    member.hash_kv(0).await.expect("all is written");
    let left = back.kill();
    assert!(!check_sum(File::open(&left).expect("a file")).expect("readable"), "a file of a data directory has no sum");
    assert_eq!(our_status(&left), etcdutl_status(&left));
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn an_empty_store() {
    let etcd = etcd_cluster(1, &[]);
    let folder = tempfile::tempdir().expect("a folder");
    let theirs = folder.path().join("theirs");
    save(etcd[0].address(), None, &theirs).await;
    let ours = written_again(&theirs);
    assert_eq!(our_status(&theirs), etcdutl_status(&theirs));
    assert_eq!(our_status(&ours), etcdutl_status(&ours));

    // The least that there can be: no rows at all.
    let plan = Planner::new(Tables::default()).and_then(Planner::finish).expect("a plan");
    let least = folder.path().join("least");
    plan.writer(File::create(&least).expect("a file")).and_then(|writer| writer.finish()).expect("as planned");
    assert_eq!(our_status(&least), etcdutl_status(&least));
    let back = Restored::start(&least);
    let put = client(&back.endpoint, None).put("first", "one").await.expect("it serves");
    assert_eq!(put.revision(), 2);
}
