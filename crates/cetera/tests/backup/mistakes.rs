//! Tests operator actions and misconfigurations that must not corrupt, hide or expose an archive.

use std::process::Command;

use cetera_testbed::Cluster;

use crate::backup::archive::{Archive, FAST, await_archived, await_metric};
use crate::backup::history::{Snapshot, assert_same, read_keys};
use crate::programs::Implementation::{Cetera, Etcd};
use crate::programs::cetera;

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_second_migration_starts_a_timeline() {
    let (archive, mut cluster) = (Archive::new(), Cluster::start(Etcd, 1, &FAST[..2]));
    let member = &mut cluster.members[0];
    member.stop();
    let (etcd_flags, dir, copy) =
        (member.launch.flags.clone(), member.launch.data_dir.clone(), archive.dir.path().join("copy"));
    assert!(Command::new("cp").arg("-a").args([&dir, &copy]).status().unwrap().success());
    let migrate = |cluster: &mut Cluster| {
        let member = &mut cluster.members[0];
        member.launch.flags.push(FAST[2].to_owned());
        archive.attach(member);
        member.restart_as(Cetera);
        await_archived(cluster)
    };
    migrate(&mut cluster);

    let member = &mut cluster.members[0];
    member.stop();
    std::fs::remove_dir_all(&dir).unwrap();
    assert!(Command::new("cp").arg("-a").args([&copy, &dir]).status().unwrap().success());
    member.launch.flags = etcd_flags;
    member.restart_as(Etcd);
    (0..20).for_each(|number| _ = member.client().put(&format!("kept/{number}"), "").unwrap());
    let revision = migrate(&mut cluster);
    let restored = Snapshot::read(&archive.restore(&["--timeline=2"]).0);
    assert_same(&restored.keys, &read_keys(&cluster[0].client(), revision), "the second attempt");
    archive.json("verify", &[]);
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_rolling_migration_keeps_one_timeline() {
    let (archive, mut cluster) =
        (Archive::new(), Cluster::start(Etcd, 3, &["--heartbeat-interval=50", "--election-timeout=1000"]));
    for next in 0..2 {
        cluster.move_leader(2);
        cluster.despite_elections(|client| client.put("etcd", ""));
        let member = &mut cluster.members[next];
        member.launch.flags.push("--backup-interval=1s".to_owned());
        archive.attach(member);
        member.restart_as(Cetera);
        cluster.move_leader(next);
        await_archived(&cluster);
        await_metric(&cluster[0], "timeline", |number| number == 1.0);
    }
    assert_eq!(archive.restore(&[]).1["timeline"], 1);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_survivor_that_is_older_than_the_archive_takes_it_over_but_does_not_hide_it() {
    let archive = Archive::new();
    let mut cluster = archive.cluster(3, &FAST);
    await_archived(&cluster);
    let survivor = (cluster.leader() + 1) % 3;
    cluster[survivor].stop();
    let newest = await_archived(&cluster);
    cluster.kill_all();
    let member = &mut cluster.members[survivor];
    member.launch.flags.push("--force-new-cluster".to_owned());
    member.restart_as(Cetera);
    member.await_log("the backup archive may have writes that this cluster lacks");
    member.await_log("timeline 2 has taken over the backup archive");
    let forced = await_archived(&cluster);

    let (snapshot, report) = archive.restore(&[]);
    assert_eq!((Snapshot::read(&snapshot).revision, report["timeline"].as_u64()), (forced, Some(2)));
    assert_eq!(Snapshot::read(&archive.restore(&["--timeline=1"]).0).revision, newest);
}

#[test]
fn a_member_without_the_key_refuses_to_archive_unless_it_is_allowed_to() {
    let mut archive = Archive::new();
    let key = archive.dir.path().join("key");
    cetera(&["backup", "keygen", "--output", &key.display().to_string()]).unwrap();
    archive.key_file = Some(key);
    let mut cluster = archive.cluster(1, &FAST);
    await_archived(&cluster);
    let member = &mut cluster.members[0];
    member.launch.flags.retain(|flag| !flag.starts_with("--backup-key-file"));
    member.restart_as(Cetera);
    await_metric(member, "failing{cause=\"unencrypted\"}", |failing| failing == 1.0);
    member.await_log("--backup-allow-plaintext");
    assert!(!archive.run("list", &[]).unwrap().contains("not encrypted"));

    member.launch.flags.push("--backup-allow-plaintext".to_owned());
    member.restart_as(Cetera);
    member.await_log("because the encryption keys changed");
    let revision = await_archived(&cluster);
    archive.key_file = None;
    assert_eq!(Snapshot::read(&archive.restore(&[]).0).revision, revision);
}
