//! Tests that changing a member's flags never changes the outcome of an entry from a migration.

use std::path::Path;

use cetera_node::event::{Change, Event, Reply, Ticket};
use cetera_node::salvage::{Options, salvage};
use cetera_proto::raftpb::ConfChange;
use cetera_proto::raftpb::ConfChangeType::{ConfChangeAddLearnerNode, ConfChangeAddNode, ConfChangeRemoveNode};
use cetera_state::EtcdFlags;
use cetera_state::member::{Member, write_addition};

use crate::group::harness::{Cluster, seconds};
use crate::group::migration::migrating;

const GENEROUS: EtcdFlags = EtcdFlags { max_learners: Some(2), lease_ttl_min: 800 };
const STRICT: EtcdFlags = EtcdFlags { max_learners: Some(1), lease_ttl_min: 100 };

fn restart(cluster: &mut Cluster, at: usize, flags: EtcdFlags) {
    cluster.crash(at);
    cluster.etcd_flags = flags;
    cluster.start(at);
}

/// Starts a migrating cluster with these flags, led by the first member.
fn started(etcd_member: Option<usize>, flags: [EtcdFlags; 3]) -> Cluster {
    let mut cluster = migrating(etcd_member);
    for (at, flags) in flags.into_iter().enumerate() {
        restart(&mut cluster, at, flags);
    }
    lead(&mut cluster, 0);
    cluster
}

fn lead(cluster: &mut Cluster, at: usize) {
    let leader = cluster.elect(None);
    cluster.transfer(leader, Some(at));
    cluster.tick(seconds(1));
    assert_eq!(cluster.leader(), Some(at));
}

/// Proposes a short lease and learners 4 and 5 as etcd does, which leaves the outcomes to each member's flags.
fn propose_as_etcd(cluster: &mut Cluster) {
    cluster.grant(0, 7, 1);
    for learner in [3, 4] {
        cluster.change(0, ConfChangeAddLearnerNode, learner, false);
        cluster.tick(2);
    }
}

/// Returns the number of members and the TTL of the lease.
fn outcome(cluster: &Cluster, at: usize) -> (usize, i64) {
    let state = cluster.node(at).state();
    (state.members().len(), state.leases().get(7).expect("the lease exists").ttl)
}

#[test]
fn a_restart_and_a_salvage_keep_the_outcomes() {
    for etcd_leader in [None, Some(0)] {
        for (before, after, expected) in [(GENEROUS, STRICT, (5, 800)), (STRICT, GENEROUS, (4, 100))] {
            let mut cluster = started(etcd_leader, [before; 3]);
            propose_as_etcd(&mut cluster);
            restart(&mut cluster, 1, after);
            assert_eq!(outcome(&cluster, 1), expected);
            cluster.crash(2);
            let state = salvage(&cluster.hosts[2].vfs, Path::new("/data"), Options::default()).unwrap().state;
            assert_eq!((state.members.len(), state.leases().next().unwrap().ttl), expected);
        }
    }
}

#[test]
fn a_lagging_member_and_a_joiner_take_the_outcomes_from_the_leader() {
    let mut cluster = started(None, [GENEROUS; 3]);
    cluster.crash(2);
    propose_as_etcd(&mut cluster);
    restart(&mut cluster, 2, STRICT);
    let joiner = cluster.join();
    cluster.tick(seconds(5));
    assert_eq!([2, joiner].map(|at| outcome(&cluster, at)), [(5, 800); 2]);
}

#[test]
fn an_older_releases_log_is_decided_by_its_later_entries() {
    // The removal proves that the second learner was added.
    let mut cluster = started(None, [GENEROUS; 3]);
    propose_as_etcd(&mut cluster);
    cluster.change(0, ConfChangeRemoveNode, 4, false);
    cluster.tick(2);
    cluster.forget_annotations(1);
    restart(&mut cluster, 1, EtcdFlags { max_learners: Some(1), ..GENEROUS });
    assert!(cluster.node(1).state().membership().removed().contains(&5));
    assert_eq!(cluster.published(1).state_hash, cluster.published(0).state_hash);
}

#[test]
fn an_ambiguous_log_opens_only_once_the_operator_states_the_limit() {
    for (before, after, members) in [(GENEROUS, STRICT, 5), (STRICT, GENEROUS, 4)] {
        let mut cluster = started(None, [before; 3]);
        cluster.crash(2);
        propose_as_etcd(&mut cluster);
        cluster.etcd_flags = after;
        for at in [0, 1] {
            cluster.forget_annotations(at);
            cluster.max_learners_before_upgrade = None;
            let error = cluster.try_start(at).unwrap_err();
            assert!(error.contains("adds learner 5") && error.contains("--max-learners-before-upgrade"), "{error}");
            cluster.max_learners_before_upgrade = before.max_learners;
            cluster.start(at);
        }
        // The leader passes the outcome on, and a checkpoint preserves it.
        cluster.max_learners_before_upgrade = None;
        cluster.start(2);
        cluster.tick(seconds(5));
        cluster.restart();
        assert_eq!([0, 1, 2].map(|at| cluster.published(at).members.len()), [members; 3]);
    }
}

#[test]
fn members_that_disagree_about_the_membership_report_it() {
    let mut cluster = started(Some(0), [GENEROUS, GENEROUS, STRICT]);
    cluster.tick(seconds(5));
    assert_eq!(*cluster.published(1).disagreeing, [0; 0]);
    propose_as_etcd(&mut cluster);
    cluster.tick(seconds(5));
    assert_eq!([1, 2].map(|at| cluster.published(at).disagreeing.to_vec()), [[3], [2]]);
    cluster.crash(2);
    cluster.tick(seconds(10));
    assert_eq!(*cluster.published(1).disagreeing, [0; 0]);
}

#[test]
fn a_member_is_fenced_when_the_leader_promotes_a_learner_that_it_rejected() {
    let mut cluster = started(Some(0), [GENEROUS, GENEROUS, STRICT]);
    propose_as_etcd(&mut cluster);
    cluster.etcd_flags = GENEROUS;
    cluster.join();
    cluster.join();
    cluster.tick(seconds(1));
    restart(&mut cluster, 2, STRICT);
    cluster.tick(seconds(1));
    assert!(!cluster.published(2).fenced);
    let slot = cluster.change(0, ConfChangeAddNode, 4, true);
    cluster.settle();
    assert!(matches!(cluster.reply(0, slot), Some(Reply::Changed { result: Ok(_), .. })));
    let reason = cluster.published(2).migration.fence_reason.clone().expect("the member is fenced");
    assert!(cluster.published(2).fenced && reason.contains("promoted learner 5"), "{reason}");
    restart(&mut cluster, 2, GENEROUS);
    cluster.tick(2);
    assert!(cluster.published(2).fenced);
}

#[test]
fn only_a_member_that_is_alone_reports_an_unlisted_caller() {
    for (count, expected) in [(1, &[9][..]), (3, &[])] {
        let mut cluster = Cluster::new(count);
        let leader = cluster.elect(None);
        cluster.step(leader, vec![Event::PeerUnlisted(9)]);
        cluster.tick(seconds(1));
        assert_eq!(*cluster.published(leader).disagreeing, expected);
    }
}

#[test]
fn the_log_overrides_a_proposed_limit_that_an_older_release_ignored() {
    // With an unknown limit, the follower holds what an upgraded leader sends before it knows the outcome.
    for follower_limit in [Some(2), None] {
        let mut cluster = started(Some(0), [GENEROUS; 3]);
        cluster.change(0, ConfChangeAddLearnerNode, 3, false);
        cluster.tick(2);
        restart(&mut cluster, 1, EtcdFlags { max_learners: follower_limit, ..GENEROUS });
        cluster.tick(2);
        let learner = Member { id: 5, is_learner: true, peer_urls: vec!["http://m5".into()], ..Member::default() };
        let context = write_addition(&learner, 1).into();
        let change = ConfChange { id: cluster.id(), r#type: ConfChangeAddLearnerNode as i32, node_id: 5, context };
        let ticket = Ticket { frontend: 0, slot: change.id };
        cluster.step(0, vec![Event::Change(Change { ticket, change, promotes: false })]);
        cluster.tick(2);
        // Only a member that accepted the learner could have proposed this.
        cluster.change(0, ConfChangeRemoveNode, 4, false);
        cluster.tick(2);
        match follower_limit {
            Some(_) => cluster.forget_annotations(1),
            None => cluster.crash(1),
        }
        cluster.etcd_flags = STRICT;
        cluster.start(1);
        assert!(cluster.node(1).state().membership().removed().contains(&5), "{follower_limit:?}");
    }
}
