//! Tests that etcd restores what the archive holds, and that a member that came from etcd can be archived.

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::{Client, Cluster, Member};

use crate::backup::archive::{Archive, FAST, await_archived};
use crate::backup::history::{Keys, Snapshot, assert_same, read_keys};
use crate::backup::recovery::windows;
use crate::programs::Implementation::{Cetera, Etcd};
use crate::programs::cetera;

const FLAGS: [&str; 2] = ["--heartbeat-interval=50", "--election-timeout=500"];

#[test]
#[ignore = "needs REAL_ETCD"]
fn etcdutl_restores_a_base_and_a_restored_snapshot() {
    let (archive, mut cluster) = (Archive::new(), Cluster::start(Cetera, 1, &FLAGS));
    let in_base = write(&cluster[0].client(), 1);
    start_archiving(&archive, &mut cluster);
    let client = cluster[0].client();
    let revision = windows(&archive, 1)[0].0;
    let base = std::fs::read_dir(archive.root().join("00000001/bases")).unwrap().next().unwrap().unwrap().path();
    let path = archive.dir.path().join("base.db").display().to_string();
    let compressed = std::fs::File::open(base.join("snapshot.db.zst")).unwrap();
    std::fs::write(&path, zstd::decode_all(compressed).unwrap()).unwrap();
    assert!(revision >= in_base);
    assert_etcd_restores(&path, &read_keys(&client, revision), 1);

    write(&client, 2);
    let expected = read_keys(&client, await_archived(&cluster));
    assert_etcd_restores(&archive.restore(&[]).0, &expected, 2);
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_migrated_member_is_archived_before_and_after_finalization() {
    let (archive, mut cluster) = (Archive::new(), Cluster::start(Etcd, 1, &FLAGS));
    write(&cluster[0].client(), 1);
    start_archiving(&archive, &mut cluster);
    let client = cluster[0].client();
    let migrating = write(&client, 2);
    let before = read_keys(&client, await_archived(&cluster));
    assert_etcd_restores(&archive.restore(&[]).0, &before, 2);
    let at_migrating = read_keys(&client, migrating);

    let endpoints = format!("--endpoints={}", cluster[0].launch.address());
    cetera(&["migrate", "finalize", &endpoints]).unwrap();
    write(&client, 3);
    let after = read_keys(&client, await_archived(&cluster));
    assert_etcd_restores(&archive.restore(&[]).0, &after, 3);
    let earlier = Snapshot::read(&archive.restore(&["--to-revision", &migrating.to_string()]).0);
    assert_same(&earlier.keys, &at_migrating, "before finalization");
    assert_eq!(windows(&archive, 1).len(), 1);
    archive.json("verify", &[]);
}

/// Restarts the only member as Cetera with an archive, and waits for the first base.
fn start_archiving(archive: &Archive, cluster: &mut Cluster) {
    let member = &mut cluster.members[0];
    member.launch.flags.extend(FAST.map(String::from));
    archive.attach(member);
    member.restart_as(Cetera);
    await_archived(cluster);
}

/// Adds a lease, a user and some history, part of which is compacted. Returns the last revision.
fn write(client: &Client, round: i64) -> i64 {
    client.call::<()>("Lease/LeaseGrant", &pb::LeaseGrantRequest { id: round, ttl: 600 }).unwrap();
    let user = pb::AuthUserAddRequest { name: format!("user{round}"), password: "pw".into(), ..Default::default() };
    client.call::<()>("Auth/UserAdd", &user).unwrap();
    let leased = pb::PutRequest { key: format!("leased{round}").into(), lease: round, ..Default::default() };
    client.call::<()>("KV/Put", &leased).unwrap();
    let revisions: Vec<i64> = (0..10).map(|n| client.put(&format!("key{}", n % 4), &n.to_string()).unwrap()).collect();
    client.call::<()>("KV/Compact", &pb::CompactionRequest { revision: revisions[5], physical: true }).unwrap();
    let delete = pb::DeleteRangeRequest { key: format!("key{round}").into(), ..Default::default() };
    client.call::<pb::DeleteRangeResponse>("KV/DeleteRange", &delete).unwrap().header.unwrap().revision
}

/// Starts etcd from a snapshot, and checks its keys and the leases and users of `rounds` calls of [`write`].
#[track_caller]
fn assert_etcd_restores(snapshot: &str, expected: &Keys, rounds: usize) {
    let member = Member::alone(Etcd, "m", &FLAGS);
    member.restore(&mut Etcd.restore(snapshot));
    let client = member.start().await_ready().client();
    assert_same(&read_keys(&client, 0), expected, snapshot);
    assert_eq!(client.call::<pb::LeaseLeasesResponse>("Lease/LeaseLeases", &()).unwrap().leases.len(), rounds);
    assert_eq!(client.call::<pb::AuthUserListResponse>("Auth/UserList", &()).unwrap().users.len(), rounds);
}
