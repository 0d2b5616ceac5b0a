//! What operators ask of members, and snapshots.

use crate::common::until;
use crate::mock::{Reply, framed, serve};
use cetera_etcd::raw::proto::etcdserverpb::SnapshotResponse;
use cetera_etcd::{AlarmKind, Client, Error};
use cetera_testbed::etcd::{etcd_cluster, etcdutl};
use cetera_testbed::shell::succeed;
use std::sync::Arc;

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn members_report_their_status_and_transfer_leadership() {
    let etcd = etcd_cluster(3, &[]);
    let client = etcd.full_client();
    let written = client.put("a", "b").await.expect("written").revision();

    let mut leaders = 0;
    let mut follower = 0;
    let mut hashes = Vec::new();
    for endpoint in client.endpoints() {
        let member = client.member_at(&endpoint).expect("an address");
        until("it has the write", || async { member.status().await.is_ok_and(|s| s.header.revision >= written) }).await;
        let status = member.status().await.expect("a status");
        assert!(status.version.starts_with("3."), "{status:?}");
        assert!(status.db_size >= status.db_size_in_use && status.db_size_in_use > 0, "{status:?}");
        assert_eq!((status.errors.len(), status.is_learner, status.downgrade_to.clone()), (0, false, None));
        assert_eq!(member.client().endpoints(), [endpoint]);
        leaders += usize::from(status.is_leader());
        if !status.is_leader() {
            follower = status.header.member_id;
        }
        member.defragment().await.expect("defragmented");
        let hash = member.hash_kv(written).await.expect("a hash");
        assert_eq!((hash.compact_revision, hash.hash_revision), (-1, written));
        hashes.push(hash.hash);
    }
    assert_eq!(leaders, 1);
    assert_eq!(hashes, [hashes[0]; 3]);

    // Whichever endpoint is asked first.
    client.move_leader(follower).await.expect("handed on");
    let member = client.member_at(etcd[0].address()).expect("an address");
    until("it leads", || async { member.status().await.is_ok_and(|status| status.leader == Some(follower)) }).await;
    assert_eq!(client.move_leader(7).await, Err(Error::BadLeaderTransferee));
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn a_full_member_raises_an_alarm_until_it_is_disarmed() {
    let etcd = etcd_cluster(1, &["--quota-backend-bytes=200000"]);
    let client = etcd.full_client();
    let mut written = Ok(());
    while written.is_ok() {
        written = client.put("big", vec![b'x'; 50_000]).await.map(drop);
    }
    assert_eq!(written, Err(Error::NoSpace));
    let alarms = client.alarms().await.expect("alarms");
    assert_eq!(alarms.iter().map(|alarm| alarm.kind).collect::<Vec<_>>(), [AlarmKind::NoSpace]);
    client.disarm(alarms[0]).await.expect("disarmed");
    assert_eq!(client.alarms().await, Ok(vec![]));
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn a_downgrade_is_validated_enabled_and_canceled() {
    let etcd = etcd_cluster(1, &[]);
    let client = etcd.full_client();
    let member = client.member_at(etcd[0].address()).expect("an address");
    let version = client.cancel_downgrade().await.expect("the version");
    let (major, minor) = version.split_once('.').expect("a version");
    let before = format!("{major}.{}", minor.split('.').next().and_then(|n| n.parse::<u32>().ok()).expect("3.x") - 1);

    assert_eq!(client.validate_downgrade("1.0").await, Err(Error::InvalidDowngradeTargetVersion));
    assert_eq!(client.validate_downgrade("old").await, Err(Error::WrongDowngradeVersionFormat));
    assert_eq!(client.validate_downgrade(&before).await.as_ref(), Ok(&version));
    client.downgrade(&before).await.expect("begun");
    let target = member.status().await.expect("a status").downgrade_to.expect("a target");
    assert!(target.starts_with(&before), "{target}");
    client.cancel_downgrade().await.expect("given up");
    assert_eq!(member.status().await.expect("a status").downgrade_to, None);
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn a_saved_snapshot_is_complete_and_etcd_restores_it() {
    let etcd = etcd_cluster(1, &[]);
    let client = etcd.full_client();
    for i in 0..100 {
        client.put(format!("key{i}"), vec![b'x'; 10_000]).await.expect("written");
    }
    let member = client.member_at(etcd[0].address()).expect("an address");
    // A new cluster notes it after a moment.
    let has_version = async || member.snapshot().await.is_ok_and(|snapshot| !snapshot.version().is_empty());
    until("its data has a version", has_version).await;
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("backup.db");

    let snapshot = member.snapshot().await.expect("a snapshot");
    let size = snapshot.size();
    assert!(snapshot.version().starts_with("3."), "{snapshot:?}");
    let mut last = 0;
    let told = |so_far: &cetera_etcd::Snapshot| {
        assert!(so_far.received() > last && so_far.received() <= size);
        last = so_far.received();
    };
    snapshot.save_with(&file, told).await.expect("saved");
    assert_eq!(last, size);
    assert_eq!(file.metadata().expect("a file").len(), size);
    let files = std::fs::read_dir(directory.path()).expect("a directory").count();
    assert_eq!(files, 1, "nothing is left beside it");

    let restored = directory.path().join("restored");
    succeed(etcdutl().args(["snapshot", "restore"]).arg(&file).arg("--data-dir").arg(&restored));
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn a_failed_save_leaves_no_file() {
    let etcd = etcd_cluster(1, &[]);
    let member = etcd.full_client().member_at(etcd[0].address()).expect("an address");
    let directory = tempfile::tempdir().expect("a directory");

    let nowhere = directory.path().join("no such directory").join("backup.db");
    let error = member.snapshot().await.expect("a snapshot").save(&nowhere).await.expect_err("cannot be saved");
    assert!(matches!(&error, Error::File { cause } if cause.contains("backup.db.part")), "{error}");

    // A directory in its place: everything goes well but the last step.
    let taken = directory.path().join("taken");
    std::fs::create_dir_all(taken.join("inside")).expect("a directory");
    let saved = member.snapshot().await.expect("a snapshot").save(&taken).await;
    assert!(matches!(saved, Err(Error::File { .. })), "{saved:?}");
    assert_eq!(std::fs::read_dir(directory.path()).expect("a directory").count(), 1);
}

#[tokio::test]
async fn a_snapshot_with_a_wrong_checksum_is_not_saved() {
    let blob = vec![7; 512 + 32];
    let answer = SnapshotResponse { blob: blob.into(), version: "3.7.0".to_string(), ..Default::default() };
    let (address, server) = serve(Arc::new(move |_: &str, _: Option<&str>| Reply::Message(framed(&answer)))).await;
    let member = Client::new(&address).expect("an address").member_at(&address).expect("an address");
    let directory = tempfile::tempdir().expect("a directory");
    let saved = member.snapshot().await.expect("a snapshot").save(directory.path().join("backup.db")).await;
    assert_eq!(saved, Err(Error::DamagedSnapshot));
    assert_eq!(std::fs::read_dir(directory.path()).expect("a directory").count(), 0);
    server.abort();
}

#[tokio::test]
async fn a_partly_read_snapshot_does_not_replace_a_file() -> Result<(), Error> {
    let (server, file) = (cetera_testing::Server::start().unwrap(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, "backup").unwrap();
    let mut snapshot = Client::new(server.endpoint())?.member_at(server.endpoint())?.snapshot().await?;
    snapshot.try_next().await?;
    assert!(matches!(snapshot.save(&file).await, Err(Error::Invalid(_))));
    assert_eq!(std::fs::read(&file).unwrap(), b"backup");
    Ok(())
}
