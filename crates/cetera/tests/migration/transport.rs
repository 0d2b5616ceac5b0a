//! Tests Raft and membership changes between etcd members and Cetera members.

use cetera_proto::etcdserverpb as pb;

use crate::migration::fixture::Implementation::{Cetera, Etcd};
use crate::migration::fixture::{Cluster, Implementation, etcd_minor, eventually, until};

const FLAGS: [&str; 2] = ["--strict-reconfig-check=false", "--bcrypt-cost=4"];

/// Adds and starts a learner, and promotes it through the member `via`.
fn join(cluster: &mut Cluster, implementation: Implementation, via: usize) -> usize {
    let index = cluster.add(true);
    // An etcd joiner trusts the first member list that it gets.
    assert_all_serve(cluster, index);
    cluster.members[index].start(implementation);
    cluster.members[index].await_ready();
    let request = pb::MemberPromoteRequest { id: cluster.id(index) };
    eventually("the promotion", || cluster.members[via].connect()?.call::<()>("Cluster/MemberPromote", &request));
    cluster.members[index].await_log("promote member");
    index
}

/// Checks that every running member among the first `count` reads what any of them has just written.
fn assert_all_serve(cluster: &Cluster, count: usize) {
    let running = cluster.members[..count].iter().filter(|member| member.server.is_some());
    let clients: Vec<_> = running.map(|member| member.client()).collect();
    for (number, writer) in clients.iter().enumerate() {
        let value = number.to_string().repeat(5_000);
        eventually("a write", || writer.put("key", &value));
        for reader in &clients {
            assert_eq!(eventually("a read", || reader.get("key")).as_ref(), Some(&value));
        }
    }
}

/// Removes a member and checks that it exits by itself.
fn remove(cluster: &mut Cluster, index: usize, via: usize) {
    let request = pb::MemberRemoveRequest { id: cluster.id(index) };
    cluster.members[via].client().call::<()>("Cluster/MemberRemove", &request).expect("the removal");
    cluster.members[index].await_exit();
    cluster.members[index].await_log("permanently removed from the cluster");
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn either_implementation_joins_leads_and_leaves_a_cluster_of_the_other() {
    let mut cluster = Cluster::start(Etcd, 1, &FLAGS);
    for command in ["user add root:secret", "user grant-role root root", "auth enable"] {
        cluster.members[0].etcdctl(&command.split(' ').collect::<Vec<_>>()).expect(command);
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
        let metrics = cluster.members[cetera].http_get("/metrics").unwrap_or_default();
        metrics.lines().any(|line| line.starts_with("etcd_network_active_peers") && line.ends_with(&active))
    });

    // A Cetera follower forwards the promotion to the etcd leader, which checks the caller's token.
    cluster.move_leader(second);
    let other = join(&mut cluster, Cetera, cetera);
    cluster.members[cetera].restart(Cetera);
    assert_all_serve(&cluster, 4);

    remove(&mut cluster, other, first);
    cluster.move_leader(cetera);
    cluster.members[cetera].kill();
    assert_all_serve(&cluster, 3);
    cluster.members[cetera].restart(Cetera);
    cluster.move_leader(cetera);
    remove(&mut cluster, first, second);
    assert_all_serve(&cluster, 3);
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_native_cluster_refuses_an_etcd_member() {
    let mut cluster = Cluster::start(Cetera, 1, &FLAGS);
    let etcd = cluster.add(true);
    cluster.members[etcd].start(Etcd);
    if etcd_minor() < 7 {
        cluster.members[etcd].await_log("incompatible with current running cluster");
        return;
    }
    let line = cluster.members[0].await_log("refused to communicate with an etcd member");
    assert!(line.contains("bootstrapped by Cetera") && line.contains("member remove"), "{line}");
    assert_all_serve(&cluster, 1);
    assert!(cluster.member_list().iter().any(|member| member.is_learner && member.client_urls.is_empty()));
    assert_eq!(cluster.members[0].log().matches("refused to communicate").count(), 1);
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_join_during_a_downgrade_is_refused_before_anything_is_written() {
    let mut cluster = Cluster::start(Etcd, 1, &FLAGS);
    let target = format!("3.{}", etcd_minor() - 1);
    eventually("the downgrade", || cluster.members[0].etcdctl(&["downgrade", "enable", &target]));
    let index = cluster.add(true);
    let joiner = &mut cluster.members[index];
    joiner.start(Cetera);
    assert!(!joiner.await_exit().success());
    joiner.await_log("while a downgrade is in progress");
    assert!(!joiner.launch.data_dir.join("member").exists());
}
