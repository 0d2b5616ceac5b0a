//! Starts Cetera on directories that real etcd and `etcdutl` wrote, and etcd on directories that Cetera touched.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::cluster::ELECTION;
use cetera_testbed::etcd::etcd_program;
use cetera_testbed::wait::{eventually, retry};
use cetera_testbed::{Cluster, Member};

use crate::programs::Implementation::{self, Cetera, Etcd};
use crate::programs::{etcd_minor, run};

const FAST: [&str; 3] = ["--heartbeat-interval=20", "--election-timeout=200", "--strict-reconfig-check=false"];

/// Starts etcd members that hold the key `a`.
fn etcd_cluster(size: usize, flags: &[&str]) -> Cluster {
    let cluster = Cluster::start(Etcd, size, &[&FAST, flags].concat());
    cluster.despite_elections(|client| client.put("a", "1"));
    cluster
}

#[track_caller]
fn assert_serves(member: &mut Member, implementation: Implementation, value: &str) {
    member.restart_as(implementation);
    assert_eq!(retry(ELECTION, || member.connect()?.get("a")).as_deref(), Some(value));
}

#[track_caller]
fn assert_fails(member: &mut Member, implementation: Implementation, reason: &str) {
    member.stop();
    member.start_as(implementation);
    assert!(!member.await_exit().0.success());
    assert!(member.log().contains(reason), "no {reason:?} in the log");
}

fn sh(dir: &Path, script: &str) -> String {
    run(Path::new("sh"), &["-ec", &format!("cd '{}'; {script}", dir.display())]).expect(script)
}

fn restore(file: &Path, member: &Member, tool: Implementation, flags: &[String]) {
    member.restore(tool.restore(file).args(["--bump-revision=100", "--mark-compacted"]).args(flags));
}

fn first_segment(wal_dir: &Path) -> PathBuf {
    wal_dir.join("0000000000000000-0000000000000000.wal")
}

#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn etcd_fails_on_a_converted_directory_and_starts_on_a_copy_of_the_backup() {
    let mut cluster = Cluster::new(Cetera, 1, &FAST);
    let (member, wal_dir) = (&mut cluster.members[0], cluster.dir.path().join("wal"));
    let data_dir = member.launch.data_dir.clone();
    member.launch.flags.push(format!("--wal-dir={}", wal_dir.display()));
    member.restart_as(Etcd);
    member.client().put("a", "1").unwrap();
    member.kill();

    // The state right after the point of no return, as far as etcd is concerned.
    let fence = wal_dir.join("ffffffffffffffff-ffffffffffffffff.wal.converted-to-cetera.wal");
    fs::create_dir(&fence).unwrap();
    assert_fails(member, Etcd, "converted-to-cetera");
    fs::remove_dir(&fence).unwrap();

    assert_serves(member, Cetera, "1");
    assert!(member.await_log("converted the etcd data directory").contains("member/etcd-backup"));
    member.client().put("a", "2").unwrap();
    assert_fails(member, Etcd, "file not found");
    assert_serves(member, Cetera, "2");
    member.stop();

    sh(cluster.dir.path(), &format!("mkdir old; mv '{}/member/etcd-backup' old/member", data_dir.display()));
    member.launch.flags.pop();
    member.launch.data_dir = cluster.dir.path().join("old");
    assert_serves(member, Etcd, "1");
}

#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn a_refused_directory_still_starts_under_etcd() {
    let mut cluster = etcd_cluster(1, &[]);
    let mut second = Cluster::new(Cetera, 1, &FAST);
    let (member, intruder) = (&mut cluster.members[0], &mut second.members[0]);
    let wal_dir = member.launch.data_dir.join("member/wal");
    intruder.launch.data_dir = member.launch.data_dir.clone();
    assert_fails(intruder, Cetera, "member/snap/db is locked by a running process");
    intruder.launch.data_dir = second.dir.path().join("copy");
    sh(second.dir.path(), &format!("mkdir -p copy/member; cp -r '{}/../snap' copy/member", wal_dir.display()));
    intruder.launch.flags.push(format!("--wal-dir={}", wal_dir.display()));
    assert_fails(intruder, Cetera, ".wal is locked by a running process");

    let old_peer = TcpListener::bind("127.0.0.1:0").unwrap();
    let peer_urls = vec![format!("http://{}", old_peer.local_addr().unwrap())];
    member.client().call::<()>("Cluster/MemberAdd", &pb::MemberAddRequest { peer_urls, is_learner: true }).unwrap();
    member.stop();
    let responder = std::thread::spawn(move || {
        // etcd's own connections come first.
        for mut socket in old_peer.incoming().flatten() {
            let mut buffer = [0; 1024];
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n")
                && let Ok(count @ 1..) = socket.read(&mut buffer)
            {
                request.extend(&buffer[..count]);
            }
            if request.starts_with(b"GET /version") && !String::from_utf8_lossy(&request).contains("Go-http") {
                return socket.write_all(b"HTTP/1.0 200 OK\r\n\r\n{\"etcdserver\":\"3.5.33\"}").unwrap();
            }
        }
    });
    assert_fails(member, Cetera, "etcd 3.5.33 is too old");
    responder.join().unwrap();
    assert_serves(member, Etcd, "1");
    member.stop();

    let (auto, moved) = ("--initial-cluster-state=auto", "--initial-advertise-peer-urls=http://127.0.0.1:1");
    for (flags, reason) in [
        (&[auto, moved][..], "Give this member the same peer URL"),
        (&[auto, "--read-replica"], "cannot become a read replica"),
        (&["--auth-token=jwt,priv-key=/nonexistent,sign-method=RS256"], "--auth-token"),
    ] {
        let own = member.launch.flags.clone();
        member.launch.flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
        assert_fails(member, Cetera, reason);
        member.launch.flags = own;
        assert!(member.launch.data_dir.join("member/snap/db").exists(), "converted despite {flags:?}");
    }

    sh(&wal_dir, "dd if=$(ls 0*.wal) of=good bs=64 count=1");
    sh(&wal_dir, "printf '!!' | dd of=$(ls 0*.wal) bs=1 seek=40 conv=notrunc");
    assert_fails(member, Cetera, "the write-ahead log is corrupt");
    sh(&wal_dir, "dd if=good of=$(ls 0*.wal) conv=notrunc; rm good");
    // The unreachable peer does not block the conversion.
    assert_serves(member, Cetera, "1");
}

#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn force_new_cluster_continues_alone_on_an_etcd_directory() {
    let mut cluster = etcd_cluster(2, &[]);
    cluster[0].await_ready();
    cluster.kill_all();
    cluster[0].launch.flags.push("--force-new-cluster".to_owned());
    assert_serves(&mut cluster.members[0], Cetera, "1");
    assert_eq!(cluster.member_list().len(), 1);
}

#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn a_joiner_that_received_nothing_catches_up() {
    assert!(etcd_minor() > 5, "this test needs etcd 3.6 or newer, because 3.5 cannot share a cluster with Cetera");
    let mut cluster = etcd_cluster(1, &[]);
    let at = cluster.add(true);
    let id = cluster.id(at);
    let joiner = &mut cluster.members[at];
    joiner.start_as(Etcd).await_log("starting local member");
    let segment = first_segment(&joiner.launch.data_dir.join("member/wal"));
    eventually("etcd's log", || segment.metadata());
    joiner.kill();
    // Keep the checksum, metadata and snapshot records that start every log, and a database without commits.
    let bytes = fs::read(&segment).unwrap();
    let end = (0..3).fold(0, |at, _| at + 8 + usize::from(bytes[at]).next_multiple_of(8));
    fs::write(&segment, &bytes[..end]).unwrap();
    sh(&joiner.launch.data_dir, "rm -f member/snap/*; touch member/snap/db");
    run(&etcd_program("etcdutl"), &["defrag", "--data-dir", joiner.launch.data_dir.to_str().unwrap()]).unwrap();
    // The leader must forget what the joiner acknowledged.
    cluster[0].restart_as(Etcd);

    cluster[at].start_as(Cetera);
    cluster.promote(at);
    assert_serves(&mut cluster.members[at], Cetera, "1");
    assert_eq!(cluster.id(at), id);
}

#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn stock_restores_form_an_ordinary_cluster_with_native_ones() {
    let source = etcd_cluster(1, &[]);
    let file = source.dir.path().join("saved.db");
    fs::write(&file, source[0].client().snapshot().unwrap()).unwrap();
    drop(source.members);
    let mut cluster = Cluster::new(Cetera, 3, &FAST);
    let wal_dirs = [0, 1].map(|at| [format!("--wal-dir={}/wal{at}", cluster.dir.path().display())]);
    cluster.iter_mut().zip(&wal_dirs).for_each(|(member, flag)| member.launch.flags.extend(flag.clone()));
    // A script may restore into the same place again. The second member gets --wal-dir only when it starts.
    for _ in 0..2 {
        restore(&file, &cluster[0], Etcd, &wal_dirs[0]);
        restore(&file, &cluster[1], Etcd, &[]);
        restore(&file, &cluster[2], Cetera, &[]);
        cluster.iter_mut().for_each(|member| _ = member.start_as(Cetera));
        cluster.settle();
        let histories: Vec<_> = cluster.iter().map(|member| super::summary(member)["history"].clone()).collect();
        assert!(histories.iter().all(|history| *history == histories[2] && !history.is_null()), "{histories:?}");
        assert_eq!(cluster.despite_elections(|client| client.put("b", "2")), 103);
        cluster.kill_all();
        cluster.iter().for_each(|member| drop(sh(&member.launch.data_dir, "rm -r member")));
        sh(cluster.dir.path(), "rm -r wal0 wal1");
    }
}

#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn a_stock_restore_is_not_converted_while_its_cluster_runs_on_etcds_log() {
    let source = etcd_cluster(1, &[]);
    let file = source.dir.path().join("saved.db");
    fs::write(&file, source[0].client().snapshot().unwrap()).unwrap();
    drop(source.members);
    let mut cluster = Cluster::new(Cetera, 3, &FAST);
    cluster.iter().for_each(|member| restore(&file, member, Etcd, &[]));
    let (late, running) = cluster.members.split_last_mut().unwrap();
    running.iter_mut().for_each(|member| _ = member.start_as(Etcd));
    cetera_testbed::cluster::settle(running);
    // One etcd member and one migrating Cetera member together are a majority.
    running[0].kill();
    assert_serves(&mut running[0], Cetera, "1");
    assert_fails(late, Cetera, "start etcd on this directory first");
    assert_serves(late, Etcd, "1");
    late.kill();
    assert_serves(late, Cetera, "1");
}

#[test]
#[ignore = "needs etcd and root: run ./scripts/test --long"]
fn every_directory_may_be_a_mount_point() {
    let mut cluster = etcd_cluster(1, &[]);
    let member = &mut cluster.members[0];
    member.stop();
    // Bind mounts refuse links and renames across them, like separate file systems.
    let (wrapper, data_dir) = (cluster.dir.path().join("mounted"), member.launch.data_dir.clone());
    let script = format!(
        "#!/bin/sh\nexec unshare -m sh -ec 'for d in . member member/snap member/wal; do mount --bind {0}/$d {0}/$d; \
         done; exec \"$@\"' sh {1} \"$@\"\n",
        data_dir.display(),
        Cetera.program().display()
    );
    fs::write(wrapper.with_extension("txt"), script).unwrap();
    sh(cluster.dir.path(), "install mounted.txt mounted");
    member.start_as(wrapper).await_ready();
    let line = member.await_log("converted the etcd data directory");
    assert!(line.contains("member/snap/etcd-backup") && line.contains("member/wal/etcd-backup"), "{line}");
    assert!(first_segment(&data_dir.join("member/wal/etcd-backup")).exists());
    assert_serves(member, Cetera, "1");
}
