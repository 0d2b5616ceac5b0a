//! Tests that etcd members stay out of clusters whose history may differ from theirs.

use crate::migration::fixture::Implementation::{Cetera, Etcd};
use crate::migration::fixture::{Cluster, Member, eventually, until};

const FLAGS: [&str; 1] = ["--strict-reconfig-check=false"];
const REFUSAL: &str = "refused to communicate with an etcd member";

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_forced_cluster_stops_its_former_etcd_members_and_refuses_new_ones() {
    let mut cluster = Cluster::start(Etcd, 2, &FLAGS);
    cluster.members.iter_mut().for_each(Member::kill);
    cluster.members[0].launch.flags.push("--force-new-cluster".to_owned());
    cluster.members[0].start(Cetera);
    cluster.members[0].await_ready();

    cluster.members[1].start(Etcd);
    cluster.members[1].await_exit();
    cluster.members[1].await_log("permanently removed from the cluster");

    let joiner = cluster.add(true);
    cluster.members[joiner].start(Etcd);
    let line = cluster.members[0].await_log(REFUSAL);
    assert!(line.contains("--force-new-cluster"), "{line}");
    cluster.members[joiner].kill();
    std::fs::remove_dir_all(&cluster.members[joiner].launch.data_dir).expect("the joiner's directory");
    eventually("a write", || cluster.members[0].client().put("key", "1"));
    cluster.members[joiner].start(Cetera);
    cluster.members[joiner].await_ready();
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_wiped_majority_does_not_follow_a_returning_etcd_member() {
    let mut cluster = Cluster::start(Etcd, 3, &FLAGS);
    cluster.members.iter_mut().for_each(Member::kill);
    let (wiped, survivor) = cluster.members.split_at_mut(2);
    for member in &mut *wiped {
        std::fs::remove_dir_all(&member.launch.data_dir).expect("the member's directory");
        // The survivor returns before their first election.
        let flags = ["--election-timeout=50000", "--initial-election-tick-advance=false"];
        member.launch.flags.extend(flags.map(str::to_owned));
        member.start(Cetera);
    }
    for member in &*wiped {
        member.await_log("started remote peer");
    }
    survivor[0].start(Etcd);
    for member in &*wiped {
        let line = member.await_log(REFUSAL);
        assert!(line.contains("empty data directory"), "{line}");
        until("the conflict is reported", || member.log().contains("different cluster history"));
    }
}
