//! Tests recovery from the loss of every disk, and the timelines that separate a cluster's histories.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cetera_testbed::Cluster;

use crate::backup::archive::{Archive, FAST, await_archived, await_metric, metric};
use crate::backup::history::{Snapshot, assert_same, read_keys};
use crate::backup::load::{Load, PASSWORD, may_expire, scale};
use crate::backup::recovery::{restore_cluster, windows};
use crate::programs::Implementation::Cetera;

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_cluster_that_loses_every_disk_is_restored_and_replaced() {
    let archive = Archive::new();
    let flags: Vec<&str> = FAST.into_iter().filter(|flag| !flag.starts_with("--backup-interval")).collect();
    let mut lost = archive.cluster(3, &flags);
    let mut load = Load::start(&mut lost, 1);
    load.await_writes(10);
    let (leader, begun) = (&lost[lost.leader()], load.history().revision());
    let archived = await_metric(leader, "archived_revision", |revision| revision >= begun as f64) as i64;
    // The worst moment is just before the next upload.
    await_metric(leader, "lag_seconds", |seconds| seconds >= 4.0);
    let killed_at = Instant::now();
    lost.kill_all();
    let writes = load.stop();
    drop(lost);

    let (path, report) = archive.restore(&[]);
    let Snapshot { revision, keys, .. } = Snapshot::read(&path);
    assert!(revision >= archived, "revision {archived} was reported as archived, but {revision} was restored");
    assert_same(&keys, &load.history().at(revision), "at the latest point");
    let oldest_lost = writes.iter().filter(|write| write.revision > revision).map(|write| write.at).min();
    let age = oldest_lost.map_or(Duration::ZERO, |at| killed_at.saturating_duration_since(at));
    println!("the oldest lost write was {:.1} s old", age.as_secs_f64());
    // Only a long run has a machine to itself.
    assert!(scale() == 1 || age <= Duration::from_secs(10));

    let mut cluster = Cluster::new(Cetera, 3, &FAST);
    restore_cluster(&mut cluster, &report);
    cluster.iter_mut().for_each(|member| archive.attach(member));
    cluster.set_user("root", PASSWORD);
    cluster.start_all().settle();
    let seen = writes.iter().map(|write| write.revision).max().unwrap().max(load.history().revision());
    let bumped = cluster[0].client().status().unwrap().header.unwrap().revision;
    assert!(bumped > seen, "clients saw revision {seen}, but the cluster resumes at {bumped}");
    await_archived(&cluster);
    for old in 0..3 {
        let new = cluster.add(false);
        archive.attach(&mut cluster.members[new]);
        cluster[new].start_as(Cetera).await_ready();
        await_archived(&cluster);
        cluster.remove(old);
        std::fs::remove_dir_all(&cluster[old].launch.data_dir).unwrap();
    }
    let last = await_archived(&cluster);
    let current = read_keys(&cluster[cluster.leader()].client(), last);
    assert!(keys.values().all(|pair| may_expire(pair) || current.get(&pair.key) == Some(pair)));
    assert!(current.values().all(|pair| pair.key == "archived" || keys.get(&pair.key) == Some(pair)));

    assert_eq!(metric(&cluster[cluster.leader()], "timeline"), Some(2.0));
    assert_eq!(windows(&archive, 2).len(), 1);
    archive.json("verify", &["--timeline", "2"]);
    assert_same(
        &Snapshot::read(&archive.restore(&["--to-revision", &last.to_string()]).0).keys,
        &current,
        "timeline 2",
    );
    assert_same(&Snapshot::read(&archive.restore(&["--timeline", "1"]).0).keys, &keys, "timeline 1");
}

#[test]
fn forcing_a_new_cluster_starts_a_timeline() {
    let archive = Archive::new();
    let mut cluster = archive.cluster(3, &FAST);
    let before = await_archived(&cluster);
    let survivor = cluster.leader();
    cluster.kill_all();
    let member = &mut cluster.members[survivor];
    member.launch.flags.push("--force-new-cluster".to_owned());
    member.restart_as(Cetera);
    await_metric(member, "timeline", |number| number == 2.0);
    await_archived(&cluster);

    // An ordinary restart continues the timeline.
    let member = &mut cluster.members[survivor];
    member.launch.flags.pop();
    member.restart_as(Cetera);
    let after = await_archived(&cluster);
    assert_eq!(metric(&cluster[survivor], "timeline"), Some(2.0));
    for (timeline, revision, members) in [("1", before, 3), ("2", after, 1)] {
        archive.json("verify", &["--timeline", timeline]);
        let snapshot = Snapshot::read(&archive.restore(&["--timeline", timeline]).0);
        assert_eq!((snapshot.revision, snapshot.tables.members.len()), (revision, members));
    }

    // Before its first upload, a timeline has only its record. The previous one must not pass for the latest state.
    cluster.kill_all();
    std::fs::remove_dir_all(archive.root().join("00000002")).unwrap();
    let output = archive.dir.path().join("latest.db");
    let error = archive.run("restore", &["--output", output.to_str().unwrap()]).unwrap_err();
    assert!(error.contains("timeline 2 is newer, but it has no base yet") && error.contains("--timeline 1"), "{error}");
    assert!(!output.exists());
    assert_eq!(Snapshot::read(&archive.restore(&["--timeline", "1"]).0).revision, before);
}

#[test]
fn an_unrelated_cluster_is_refused_and_keeps_serving() {
    let archive = Archive::new();
    let mut owner = archive.cluster(1, &FAST);
    await_archived(&owner);
    owner[0].stop();
    let before = files(&archive.root());

    let stranger = archive.cluster(1, &[&FAST[..], &["--backup-retention=1s"]].concat());
    let member = &stranger[0];
    await_metric(member, "failing{cause=\"foreign\"}", |failing| failing == 1.0);
    member.client().put("stranger", "").unwrap();
    await_metric(member, "lag_seconds", |seconds| seconds >= 2.0);
    assert_eq!(["timeline", "restorable"].map(|name| metric(member, name)), [Some(0.0); 2]);
    assert!(files(&archive.root()) == before, "the archive changed");

    owner[0].restart_as(Cetera);
    let revision = await_archived(&owner);
    archive.json("verify", &[]);
    let expected = read_keys(&owner[0].client(), revision);
    assert_same(&Snapshot::read(&archive.restore(&[]).0).keys, &expected, "at the latest point");
}

/// Reads every file under `path`.
fn files(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files(&entry.unwrap().path())).collect(),
        Err(_) => [(path.to_owned(), std::fs::read(path).unwrap())].into(),
    }
}
