//! Tests the final upload of a member that stops cleanly.

use std::net::TcpListener;

use cetera_testbed::Cluster;
use cetera_testbed::process::SIGTERM;

use crate::backup::archive::{Archive, FAST, await_metric};

/// Starts a cluster that archives its first base and then nothing until it stops. Returns it after one more write, and
/// that write's revision.
fn with_unarchived_write(archive: &Archive, size: usize) -> (Cluster, i64) {
    let cluster = archive.cluster(size, &[&FAST[..], &["--backup-interval=1h"]].concat());
    await_metric(&cluster[cluster.leader()], "restorable", |restorable| restorable == 1.0);
    let revision = cluster[cluster.leader()].client().put("last", "write").unwrap();
    (cluster, revision)
}

/// Returns the last revision that the archive can restore.
fn restorable_revision(archive: &Archive) -> i64 {
    archive.json("verify", &[]);
    archive.restore(&[]).1["revision"].as_i64().unwrap()
}

#[test]
fn a_single_member_uploads_its_last_writes() {
    let archive = Archive::new();
    let (cluster, revision) = with_unarchived_write(&archive, 1);
    cluster[0].stop();
    cluster[0].await_log("finished the final backup upload");
    assert_eq!(restorable_revision(&archive), revision);
}

#[test]
fn stopping_all_members_at_once_loses_nothing() {
    let archive = Archive::new();
    let (cluster, revision) = with_unarchived_write(&archive, 3);
    cluster.iter().for_each(|member| member.signal(SIGTERM));
    for member in &cluster.members {
        member.await_exit();
    }
    assert_eq!(restorable_revision(&archive), revision);
}

#[test]
fn the_last_member_uploads_without_a_quorum() {
    let archive = Archive::new();
    let (mut cluster, revision) = with_unarchived_write(&archive, 3);
    let follower = cluster.members.remove((cluster.leader() + 1) % 3);
    assert_eq!(follower.client().get("last").unwrap().as_deref(), Some("write"));
    cluster.kill_all();
    follower.stop();
    assert_eq!(restorable_revision(&archive), revision);
}

#[test]
fn a_hung_store_does_not_prevent_startup_or_exit() {
    // Connections wait in the backlog and never get a response.
    let store = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut archive = Archive::new();
    archive.url = format!("s3://bucket?endpoint=http://{}", store.local_addr().unwrap());
    archive.env = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| (name.into(), "test".into())).into();
    let mut cluster = archive.cluster(1, &FAST);
    let member = &mut cluster.members[0];
    member.client().put("key", "value").unwrap();
    member.stop();
    assert!(member.await_log("the final backup upload failed").contains("the upload took too long"));
}
