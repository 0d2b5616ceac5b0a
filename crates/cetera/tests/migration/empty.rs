//! Tests that a member on an empty directory does not serve beside the etcd members that have the data.

use cetera_testbed::{Cluster, Member};

use crate::programs::Implementation::{Cetera, Etcd};

const FLAGS: [&str; 3] = ["--strict-reconfig-check=false", "--heartbeat-interval=20", "--election-timeout=200"];

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_first_member_whose_flags_name_only_itself_exits() {
    let mut cluster = Cluster::start(Etcd, 1, &FLAGS);
    let second = cluster.add(false);
    cluster[second].start_as(Etcd).await_ready();
    let first = &mut cluster.members[0];
    first.kill();
    std::fs::remove_dir_all(&first.launch.data_dir).unwrap();
    // The second start finds the member that the first one created.
    for _ in 0..2 {
        first.start_as(Cetera);
        assert_eq!(first.await_exit().0.code(), Some(1));
        let line = first.await_log("has already been bootstrapped");
        assert!(line.contains("keep the other members' data directories"), "{line}");
        assert!(!first.log().contains("refused to communicate"), "{}", first.log());
    }
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_wiped_majority_with_another_token_waits() {
    let mut cluster = Cluster::start(Etcd, 3, &FLAGS);
    let wiped = &mut cluster.members[1..];
    wiped.iter().for_each(Member::kill);
    for member in &mut *wiped {
        std::fs::remove_dir_all(&member.launch.data_dir).unwrap();
        member.launch.flags.push("--initial-cluster-token=other".to_owned());
        member.start_as(Cetera);
    }
    for member in &*wiped {
        member.await_log("not bootstrapping an empty cluster");
        assert!(!member.log().contains("started remote peer"), "{}", member.log());
    }
}
