//! Fills and recovers clusters with files of the usual sizes, on each kind of file system. The weekly tier runs these
//! tests, because they need root and loop devices.

use std::process::Command;
use std::time::Instant;

use cetera_testbed::cluster::initial_cluster;
use cetera_testbed::volume::{Volume, with_own_mounts};
use cetera_testbed::wait::eventually;
use cetera_testbed::{Cluster, shell};

use super::{AUTO, await_writes, compact, count, fill, follow, noise, put, put_keys, survive_another_program};
use crate::ctl::Ctl as _;
use crate::programs::CETERA;

const REPLICA: usize = 3;

#[test]
#[ignore = "needs root: run ./scripts/test --weekly"]
fn tmpfs() {
    with_own_mounts(|| run("tmpfs", 256 << 20));
}

#[test]
#[ignore = "needs root: run ./scripts/test --weekly"]
fn ext4() {
    with_own_mounts(|| run("ext4", 300 << 20));
}

#[test]
#[ignore = "needs root: run ./scripts/test --weekly"]
fn btrfs() {
    with_own_mounts(|| run("btrfs", 360 << 20));
}

fn run(kind: &str, bytes: u64) {
    let volumes = [(); 5].map(|()| Volume::new(kind, bytes));
    let archive = tempfile::tempdir().expect("a directory");
    let url = format!("file://{}", archive.path().display());
    let cluster = start(&volumes, &url);
    for cycle in 0..5 {
        fill_and_recover(&cluster, cycle);
    }
    for member in cluster.iter() {
        assert_eq!(member.log().matches("ready to serve client requests").count(), 1, "{} restarted", member.name());
    }
    survive_another_program(&volumes, &cluster, &noise(0, 200 << 10));
    cluster[0].ok(&["status", "--wait=1m"]);

    let revision = cluster[0].client().put("last", "value").expect("a put").to_string();
    cluster.settle();
    let hashes: Vec<_> = cluster.iter().map(|member| member.ok(&["endpoint", "hashkv", "--rev", &revision])).collect();
    assert!(hashes.iter().all(|line| line.split(',').nth(1) == hashes[0].split(',').nth(1)), "{hashes:?}");
    let mut restore = Command::new(CETERA);
    restore
        .args(["backup", "restore", &url, "--to-revision", &revision, "--output"])
        .arg(cluster.dir.path().join("db"));
    eventually("the backup to have the last write", || shell::run(&mut restore));
}

/// Starts three voters and a replica. The last volume holds the second voter's write-ahead log.
fn start(volumes: &[Volume; 5], backup_url: &str) -> Cluster {
    let mut cluster = Cluster::new(CETERA, 4, &[AUTO, "--compression=on", "--backup-url", backup_url]);
    let voters = initial_cluster(&cluster[..REPLICA]);
    cluster.iter_mut().zip(volumes).for_each(|(member, volume)| member.launch.data_dir = volume.join("data"));
    cluster[..REPLICA].iter_mut().for_each(|member| member.launch.place.cluster.clone_from(&voters));
    cluster[1].launch.flags.push(format!("--wal-dir={}", volumes[4].join("wal").display()));
    cluster[REPLICA].launch.flags.push("--read-replica".to_owned());
    cluster.start_all().settle();
    cluster.iter().for_each(await_writes);
    cluster
}

/// Fills the volumes with values, history or keys, and follows "When a disk is full" in the manual.
fn fill_and_recover(cluster: &Cluster, cycle: usize) {
    let member = &cluster[cycle % cluster.len()];
    let (client, value) = (member.client(), noise(cycle as u64, 16 << 20));
    let value = |number: u64| value.slice((number as usize % 32) << 19..).slice(..1 << 19);
    let written = fill(|number| match cycle % 3 {
        0 => put(&client, &format!("/events/{number}"), &value(number)),
        1 => put(&client, "hot", &value(number)),
        _ => put_keys(&client, "/events/", number, 128, 0),
    });
    assert!(written > 80, "only {written} writes fit in cycle {cycle}");
    let started = Instant::now();
    let outcome = member.ctl(&["del", "--prefix", "/events/"]);
    match &outcome {
        Ok(_) => compact(&client),
        Err(refusal) => _ = follow(refusal, member.address(), "").expect("the command in the error works"),
    }
    member.ok(&["status", "--wait=1m"]);
    for member in cluster.iter() {
        assert_eq!(["keep", "/events/"].map(|prefix| count(&member.client(), prefix)), [1, 0]);
        await_writes(member);
    }
    println!("cycle {cycle}: {written} writes, in parts: {}, recovered in {:.1?}", outcome.is_err(), started.elapsed());
}
