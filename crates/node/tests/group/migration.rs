//! Tests fencing and finalizing during a migration from etcd. A member that exchanges no state reports stands in for an
//! etcd member.

use std::path::Path;

use cetera_node::auto::{Phase, Report};
use cetera_node::event::{Event, MigrationEvent, Rejection, Reply, Ticket};
use cetera_node::history::History;
use cetera_node::migration::{Agreement, Comparison};
use cetera_node::salvage::{Options, salvage};
use cetera_proto::ceterapb::{HistoryStamp, PeerMessage, peer_message::Body};
use cetera_proto::etcdserverpb as pb;
use cetera_proto::raftpb::ConfChangeType::{ConfChangeAddLearnerNode, ConfChangeRemoveNode};
use cetera_proto::raftpb::{Message, MessageType};

use crate::group::harness::{Cluster, seconds};

/// Makes three empty members adopt the history of etcd from a pre-vote request, which they reject.
pub(crate) fn adopt_etcd_history(cluster: &mut Cluster) {
    for at in 0..3 {
        let (to, history) = (at as u64 + 1, Some(HistoryStamp { id: History::ETCD.id, ..HistoryStamp::default() }));
        let from = to % 3 + 1;
        let pre_vote = Message { r#type: MessageType::MsgPreVote as i32, from, to, term: 1, ..Message::default() };
        let message = PeerMessage { from, to, body: Some(Body::Raft(pre_vote)), history, disk: None };
        cluster.step(at, vec![Event::Peer(vec![message])]);
    }
}

/// Starts three migrating members, of which the first leads.
pub(crate) fn migrating(etcd_member: Option<usize>) -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.etcd_member = etcd_member;
    adopt_etcd_history(&mut cluster);
    let leader = cluster.elect(None);
    cluster.transfer(leader, Some(0));
    cluster.settle();
    // A difference in the first request of a term would count as a forked log.
    cluster.put(0, "first", "1");
    cluster.tick(seconds(5));
    assert!(cluster.leader() == Some(0) && cluster.published(0).migrating);
    cluster
}

fn compared(cluster: &mut Cluster, at: usize, agreement: Agreement) {
    let comparison = Comparison { member: 3, revision: 1, lag: 0, agreement: Some(agreement) };
    cluster.step(at, vec![Event::Migration(MigrationEvent::Compared(vec![comparison]))]);
}

/// Makes one member apply another value than the leader.
fn diverge(cluster: &mut Cluster, at: usize, value: &'static [u8; 5]) {
    cluster.tamper = Some((at, b"right", value));
    cluster.put(0, "a", "right");
    cluster.settle();
    cluster.tamper = None;
    assert_eq!(cluster.value(at, "a").as_deref(), Some(&value[..]));
}

fn request_finalize(cluster: &mut Cluster, at: usize, members: &[u64]) -> u64 {
    let ticket = Ticket { frontend: 0, slot: cluster.id() };
    cluster.step(at, vec![Event::Migration(MigrationEvent::Finalize { ticket, members: members.to_vec() })]);
    ticket.slot
}

/// Returns the rejection of a request to finalize, after checking that no member finalized.
fn refusal(cluster: &mut Cluster, at: usize, members: &[u64]) -> Rejection {
    let slot = request_finalize(cluster, at, members);
    cluster.tick(2);
    assert!((0..3).all(|at| !cluster.is_up(at) || cluster.published(at).migrating));
    match cluster.reply(at, slot) {
        Some(Reply::Rejected(rejection)) => rejection,
        other => panic!("{other:?}"),
    }
}

fn finalize(cluster: &mut Cluster, members: &[u64]) {
    let slot = request_finalize(cluster, 0, members);
    cluster.tick(2);
    assert!(matches!(cluster.reply(0, slot), Some(Reply::Applied(Ok(_)))));
    assert!(members.iter().all(|id| !cluster.published(*id as usize - 1).migrating));
}

fn fenced(cluster: &Cluster) -> Vec<usize> {
    (0..3).filter(|at| cluster.published(*at).fenced).collect()
}

#[test]
fn the_leader_admits_no_applicant_during_a_migration() {
    let mut cluster = migrating(Some(2));
    let applicant = Report { phase: Phase::Empty.into(), member_id: 7, ..Report::default() };
    cluster.step(0, vec![Event::Join(Ticket { frontend: 0, slot: u64::MAX }, applicant.into())]);
    let reply = cluster.reply(0, u64::MAX);
    assert!(matches!(&reply, Some(Reply::Join(it)) if it.reason.contains("during a migration")), "{reply:?}");
}

#[test]
fn a_cetera_majority_yields_to_one_etcd_member() {
    let mut cluster = migrating(Some(2));
    compared(&mut cluster, 0, Agreement::Agrees(1));
    assert!(fenced(&cluster).is_empty());
    for at in [0, 1] {
        compared(&mut cluster, at, Agreement::Differs("has another hash".into()));
    }
    cluster.tick(seconds(10));
    assert_eq!((fenced(&cluster), cluster.leader()), (vec![0, 1], Some(2)));
    assert_eq!(cluster.published(0).migration.fence_reason.as_deref(), Some("etcd member 3 has another hash"));
    let (read, write) = (cluster.read(0), cluster.put(2, "a", "1"));
    cluster.tick(2);
    assert!(matches!(cluster.reply(0, read), Some(Reply::Rejected(Rejection::Corrupt))));
    assert!(matches!(cluster.reply(2, write), Some(Reply::Applied(Ok(_)))));
    assert!(!cluster.files(0, cetera_node::evidence::DIRECTORY).is_empty());
    cluster.crash(0);
    cluster.start(0);
    cluster.tick(seconds(10));
    assert_eq!(fenced(&cluster), [0, 1]);
}

#[test]
fn a_member_is_repaired_only_after_finalizing() {
    let mut cluster = migrating(None);
    diverge(&mut cluster, 2, b"wrong");
    cluster.tick(seconds(20));
    assert_eq!((fenced(&cluster), cluster.chunks), (vec![2], 0));
    assert_eq!(refusal(&mut cluster, 0, &[1, 2, 3]), Rejection::Corrupt);

    let mut cluster = migrating(None);
    finalize(&mut cluster, &[1, 2, 3]);
    diverge(&mut cluster, 2, b"wrong");
    cluster.tick(seconds(20));
    assert!(fenced(&cluster).is_empty());
    cluster.assert_equal();
}

#[test]
fn the_corrupt_alarm_waits_until_no_member_can_be_etcd() {
    let mut cluster = migrating(Some(2));
    diverge(&mut cluster, 1, b"wrong");
    diverge(&mut cluster, 2, b"other");
    cluster.tick(seconds(70));
    let published = cluster.published(0);
    assert!(matches!(published.migration.peers[&2].agreement, Some(Agreement::Differs(_))));
    assert!(published.alarms.is_empty() && fenced(&cluster).is_empty());
    cluster.etcd_member = None;
    cluster.tick(seconds(5));
    assert_eq!(cluster.published(0).alarms.len(), 1);
}

#[test]
fn a_corrupt_member_leaves_the_cluster_to_etcd_members() {
    let mut cluster = migrating(Some(0));
    cluster.crash(2);
    cluster.put(0, "victim", "a value of its own");
    cluster.tick(seconds(7));
    cluster.rot(1, "a value of its own");
    assert!(cluster.published(1).view.kv(b"victim", 0).is_err());
    cluster.tick(seconds(5));
    assert!(cluster.published(1).fenced);
}

#[test]
fn finalizing_requires_every_member_to_be_a_running_cetera_member() {
    let mut cluster = migrating(Some(2));
    compared(&mut cluster, 0, Agreement::Agrees(1));
    assert_eq!(refusal(&mut cluster, 0, &[1, 2, 3]), Rejection::Corrupt);
    assert_eq!(refusal(&mut cluster, 0, &[1, 2]), Rejection::ChangeInProgress);
    cluster.etcd_member = None;
    cluster.tick(seconds(5));
    assert_eq!(refusal(&mut cluster, 1, &[1, 2, 3]), Rejection::NotLeader);
    cluster.crash(2);
    cluster.tick(seconds(7));
    assert_eq!(refusal(&mut cluster, 0, &[1, 2, 3]), Rejection::Corrupt);
    cluster.start(2);
    cluster.tick(seconds(5));
    finalize(&mut cluster, &[1, 2, 3]);
}

#[test]
fn finalizing_loses_a_race_with_a_new_member() {
    let mut cluster = migrating(None);
    // The addition is in the leader's log, but is not applied yet.
    cluster.change(0, ConfChangeAddLearnerNode, 3, false);
    assert_eq!(cluster.published(0).members.len(), 3);
    assert_eq!(refusal(&mut cluster, 0, &[1, 2, 3]), Rejection::ChangeInProgress);
    assert_eq!(cluster.published(0).members.len(), 4);
    assert_eq!(refusal(&mut cluster, 0, &[1, 2, 3]), Rejection::ChangeInProgress);
    assert_eq!(refusal(&mut cluster, 0, &[1, 2, 3, 4]), Rejection::Corrupt);
    cluster.change(0, ConfChangeRemoveNode, 3, false);
    cluster.tick(2);
    finalize(&mut cluster, &[1, 2, 3]);
}

/// L-13. An etcd leader never clears a record unless its feature gate is on.
#[test]
fn remaining_ttls_are_only_cleared_until_finalization() {
    let recorded = |cluster: &Cluster, id| cluster.node(1).state().leases().get(id).expect("a lease").remaining_ttl;
    let mut cluster = migrating(None);
    cluster.grant(0, 8, 40);
    cluster.grant(0, 9, 40);
    let checkpoints = vec![pb::LeaseCheckpoint { id: 9, remaining_ttl: 35 }];
    let lease_checkpoint = Some(pb::LeaseCheckpointRequest { checkpoints }.into());
    cluster.propose(0, pb::InternalRaftRequest { lease_checkpoint, ..Default::default() });
    cluster.settle();
    for leader in [1, 0] {
        cluster.transfer(1 - leader, Some(leader));
        cluster.tick(seconds(2));
    }
    assert_eq!(recorded(&cluster, 9), 35);
    let renewal = cluster.renew(0, 9);
    cluster.tick(seconds(25));
    assert!(matches!(cluster.reply(0, renewal), Some(Reply::Renewed { ttl: 40 })));
    assert_eq!([8, 9].map(|id| recorded(&cluster, id)), [0, 0]);
    finalize(&mut cluster, &[1, 2, 3]);
    cluster.tick(seconds(3));
    assert!([8, 9].iter().all(|id| (10..20).contains(&recorded(&cluster, *id))));
}

#[test]
fn a_log_without_a_checkpoint_is_salvaged_under_etcds_rules() {
    let mut cluster = migrating(None);
    cluster.grant(0, 9, 1);
    diverge(&mut cluster, 1, b"wrong");
    compared(&mut cluster, 1, Agreement::Differs("has another hash".into()));
    cluster.tick(2);
    cluster.crash(1);
    assert!(cluster.files(1, "checkpoint").is_empty());
    let saved = cluster.files(1, "wrong-state").pop().expect("a quarantine directory");
    for dir in [Path::new("/data"), &Path::new("/data/member/wrong-state").join(saved)] {
        let salvaged = salvage(&cluster.hosts[1].vfs, dir, Options::default()).expect("a state");
        assert_eq!(salvaged.state.leases().map(|lease| lease.ttl).collect::<Vec<_>>(), [2], "raised to the minimum");
    }
}
