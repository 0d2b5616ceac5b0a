//! Tests Raft and membership changes between etcd members and Cetera members.

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::Cluster;
use cetera_testbed::cluster::{NOT_IN_SYNC, settle};
use cetera_testbed::wait::{retry, until};

use crate::ctl::Ctl as _;
use crate::programs::Implementation::{Cetera, Etcd};
use crate::programs::{Implementation, etcd_minor};

const FLAGS: [&str; 1] = ["--strict-reconfig-check=false"];

/// Adds and starts a learner, and promotes it through the member `via`.
fn join(cluster: &mut Cluster, implementation: Implementation, via: usize) -> usize {
    let index = cluster.add(true);
    // An etcd joiner trusts the first member list that it gets.
    assert_all_serve(cluster, index);
    cluster[index].start_as(implementation).await_ready();
    let request = pb::MemberPromoteRequest { id: cluster.id(index) };
    retry(NOT_IN_SYNC, || cluster[via].connect()?.call::<()>("Cluster/MemberPromote", &request));
    cluster[index].await_log("promote member");
    cluster[index].is_learner = false;
    index
}

/// Checks that every running member among the first `count` reads what any of them has just written.
fn assert_all_serve(cluster: &Cluster, count: usize) {
    settle(&cluster[..count]);
    let running = cluster[..count].iter().filter(|member| member.is_running());
    let clients: Vec<_> = running.map(|member| member.client()).collect();
    for (number, writer) in clients.iter().enumerate() {
        let value = number.to_string().repeat(5_000);
        writer.put("key", &value).expect("a write");
        for reader in &clients {
            assert_eq!(reader.get("key").expect("a read").as_ref(), Some(&value));
        }
    }
}

/// Removes a member and checks that it exits by itself.
fn remove(cluster: &Cluster, index: usize, via: usize) {
    let request = pb::MemberRemoveRequest { id: cluster.id(index) };
    cluster[via].client().call::<()>("Cluster/MemberRemove", &request).expect("the removal");
    cluster[index].await_exit();
    cluster[index].await_log("permanently removed from the cluster");
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn either_implementation_joins_leads_and_leaves_a_cluster_of_the_other() {
    let mut cluster = Cluster::start(Etcd, 1, &FLAGS);
    for command in ["user add root:secret", "user grant-role root root", "auth enable"] {
        cluster[0].etcdctl(&command.split(' ').collect::<Vec<_>>()).expect(command);
    }
    cluster.set_user("root", "secret");
    let first = 0;
    let cetera = join(&mut cluster, Cetera, first);
    assert_all_serve(&cluster, 2);

    // An etcd follower forwards the promotion to the Cetera leader.
    cluster.move_leader(cetera);
    let second = join(&mut cluster, Etcd, first);
    assert_all_serve(&cluster, 3);
    let active = format!("Remote=\"{:x}\"}} 1", cluster.id(second));
    until("the etcd member counts as connected", || {
        let metrics = cluster[cetera].http_get("/metrics").unwrap_or_default();
        metrics.lines().any(|line| line.starts_with("etcd_network_active_peers") && line.ends_with(&active))
    });

    // A Cetera follower forwards the promotion to the etcd leader, which checks the caller's token.
    cluster.move_leader(second);
    let other = join(&mut cluster, Cetera, cetera);
    cluster[cetera].restart_as(Cetera);
    assert_all_serve(&cluster, 4);

    remove(&cluster, other, first);
    cluster.move_leader(cetera);
    cluster[cetera].kill();
    assert_all_serve(&cluster, 3);
    cluster[cetera].restart_as(Cetera);
    cluster.move_leader(cetera);
    remove(&cluster, first, second);
    assert_all_serve(&cluster, 3);
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_native_cluster_refuses_an_etcd_member() {
    let mut cluster = Cluster::start(Cetera, 1, &FLAGS);
    let etcd = cluster.add(true);
    cluster[etcd].start_as(Etcd);
    if etcd_minor() < 7 {
        cluster[etcd].await_log("incompatible with current running cluster");
        return;
    }
    let line = cluster[0].await_log("refused to communicate with an etcd member");
    assert!(line.contains("bootstrapped by Cetera") && line.contains("member remove"), "{line}");
    assert_all_serve(&cluster, 1);
    assert!(cluster.member_list().iter().any(|member| member.is_learner && member.client_urls.is_empty()));
    assert_eq!(cluster[0].log().matches("refused to communicate").count(), 1);
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_join_during_a_downgrade_is_refused_before_anything_is_written() {
    let mut cluster = Cluster::start(Etcd, 1, &FLAGS);
    let target = format!("3.{}", etcd_minor() - 1);
    cluster[0].await_log("set initial cluster version");
    cluster[0].etcdctl(&["downgrade", "enable", &target]).expect("the downgrade");
    let index = cluster.add(true);
    let joiner = &mut cluster.members[index];
    joiner.start_as(Cetera);
    assert!(!joiner.await_exit().0.success());
    joiner.await_log("while a downgrade is in progress");
    assert!(!joiner.launch.data_dir.join("member").exists());
}
