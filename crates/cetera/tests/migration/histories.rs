//! Tests that etcd members stay out of clusters whose history may differ from theirs.

use std::process::Command;

use cetera_testbed::Cluster;
use cetera_testbed::shell::succeed;
use cetera_testbed::wait::until;

use crate::ctl::Ctl as _;
use crate::programs::CETERA;
use crate::programs::Implementation::{Cetera, Etcd};

const FLAGS: [&str; 1] = ["--strict-reconfig-check=false"];
const REFUSAL: &str = "refused to communicate with an etcd member";

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_forced_cluster_stops_its_former_etcd_members_and_refuses_new_ones() {
    let mut cluster = Cluster::start(Etcd, 2, &FLAGS);
    cluster.kill_all();
    cluster[0].launch.flags.push("--force-new-cluster".to_owned());
    cluster[0].start_as(Cetera).await_ready();

    cluster[1].start_as(Etcd).await_exit();
    cluster[1].await_log("permanently removed from the cluster");

    let joiner = cluster.add(true);
    cluster[joiner].start_as(Etcd);
    let line = cluster[0].await_log(REFUSAL);
    assert!(line.contains("--force-new-cluster"), "{line}");
    cluster[joiner].kill();
    std::fs::remove_dir_all(&cluster[joiner].launch.data_dir).expect("the joiner's directory");
    cluster[0].client().put("key", "1").unwrap();
    cluster[joiner].start_as(Cetera).await_ready();
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_wiped_majority_does_not_follow_a_returning_etcd_member() {
    let mut cluster = Cluster::start(Etcd, 3, &FLAGS);
    cluster.kill_all();
    let (wiped, survivor) = cluster.members.split_at_mut(2);
    for member in &mut *wiped {
        std::fs::remove_dir_all(&member.launch.data_dir).expect("the member's directory");
        // The survivor returns before their first election.
        let flags = ["--election-timeout=50000", "--initial-election-tick-advance=false"];
        member.launch.flags.extend(flags.map(str::to_owned));
        member.start_as(Cetera);
    }
    for member in &*wiped {
        member.await_log("started remote peer");
    }
    survivor[0].start_as(Etcd);
    for member in &*wiped {
        let line = member.await_log(REFUSAL);
        assert!(line.contains("empty data directory"), "{line}");
        until("the conflict is reported", || member.log().contains("different cluster history"));
    }
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn the_status_through_etcd_does_not_describe_a_restored_member_as_the_cluster() {
    let mut cluster = Cluster::start(Etcd, 3, &FLAGS);
    let snapshot = cluster.dir.path().join("snapshot.db");
    cluster[0].ok(&["snapshot", "save", &snapshot.to_string_lossy()]);
    cluster[2].wipe();
    succeed(Cetera.restore(&snapshot).arg("--data-dir").arg(cluster[2].data_dir()));
    cluster[2].start_as(Cetera).await_ready();
    let endpoints = format!("--endpoints={}", cluster[0].address());
    until("the member to be named as foreign", || {
        let output = Command::new(CETERA).args(["status", &endpoints]).output().expect("the binary runs");
        String::from_utf8_lossy(&output.stderr).contains("runs a different cluster")
    });
}
