//! Tests that heartbeats, renewals and health probes continue during a long apply.

use cetera_node::event::{Event, LeaseAccess, LeaseCheck, Reply, Ticket};
use cetera_node::limits::{LONG_DELETIONS, STALL_CHANGES_PER_MS};
use cetera_proto::etcdserverpb::{self as pb, request_op::Request};

use crate::group::harness::{Cluster, put, seconds};

const KEYS: u64 = LONG_DELETIONS;
/// The lease of those keys.
const OWNER: i64 = 100;
const TTL: i64 = 2;

fn txn(requests: impl Iterator<Item = Request>) -> pb::InternalRaftRequest {
    let success = requests.map(|request| pb::RequestOp { request: Some(request) }).collect();
    pb::InternalRaftRequest { txn: Some(pb::TxnRequest { success, ..Default::default() }.into()), ..Default::default() }
}

/// Fills a cluster in which no long apply ends before [`release`], and returns it with its leader.
fn filled(mut cluster: Cluster) -> (Cluster, usize) {
    let leader = cluster.elect(None);
    cluster.grant(leader, OWNER, 1_000);
    let puts = (0..KEYS).filter_map(|key| put(&format!("k{key}"), "", OWNER).put);
    cluster.propose(leader, txn(puts.map(|put| Request::RequestPut(*put))));
    cluster.tick(seconds(2));
    cluster.hosts.iter_mut().for_each(|host| host.holds_applies = true);
    (cluster, leader)
}

fn release(cluster: &mut Cluster) {
    cluster.hosts.iter_mut().for_each(|host| host.holds_applies = false);
    cluster.tick(seconds(2));
    cluster.assert_equal();
}

fn range() -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false }
}

/// Returns a request that deletes the keys so many times over that it may take this long.
fn delete_for(seconds: u64) -> pb::InternalRaftRequest {
    txn((0..seconds * 1_000 * STALL_CHANGES_PER_MS / KEYS).map(|_| Request::RequestDeleteRange(range())))
}

fn revoke(id: i64) -> pb::InternalRaftRequest {
    pb::InternalRaftRequest { lease_revoke: Some(pb::LeaseRevokeRequest { id }.into()), ..Default::default() }
}

fn commit(cluster: &mut Cluster, at: usize, request: pb::InternalRaftRequest) -> u64 {
    let slot = cluster.propose(at, request);
    cluster.settle();
    slot
}

/// Returns the TTL with which a member responds to a renewal at once, if it does.
fn renewed(cluster: &mut Cluster, at: usize, lease: i64) -> Option<i64> {
    let slot = cluster.renew(at, lease);
    cluster.settle();
    let Reply::Renewed { ttl } = cluster.reply(at, slot)? else { return None };
    Some(ttl)
}

fn ask(cluster: &mut Cluster, at: usize, event: impl FnOnce(Ticket) -> Event) -> Option<Reply> {
    let slot = cluster.id();
    cluster.step(at, vec![event(Ticket { frontend: 0, slot })]);
    cluster.settle();
    cluster.reply(at, slot)
}

fn is_healthy(cluster: &mut Cluster, at: usize) -> bool {
    matches!(ask(cluster, at, Event::Probe), Some(Reply::Read))
}

#[test]
fn renewals_and_probes_continue_while_reads_and_writes_wait() {
    // Each list says which members are slow, starting with the leader.
    for slow in [&[true][..], &[true, true, true], &[true, false, false], &[false, true, true]] {
        let (mut cluster, leader) = filled(Cluster::new(slow.len()));
        for (offset, is_slow) in slow.iter().enumerate() {
            cluster.hosts[(leader + offset) % slow.len()].holds_applies = *is_slow;
        }
        let (term, via) = (cluster.published(leader).term, (leader + usize::from(!slow[0])) % slow.len());
        cluster.grant(leader, 1, TTL);
        cluster.grant(leader, 2, TTL);
        let delete = commit(&mut cluster, via, delete_for(10));
        let waiting = [delete, cluster.put(via, "k0", "later"), cluster.read(via)];
        // This is longer than the request timeout, and than the time after which a member is stale.
        for _ in 0..18 {
            cluster.tick(5);
            for at in 0..slow.len() {
                assert_eq!(renewed(&mut cluster, at, 1), Some(TTL), "{slow:?}");
                assert!(is_healthy(&mut cluster, at), "{slow:?}");
            }
        }
        assert!(waiting.iter().all(|slot| cluster.reply(via, *slot).is_none()));
        release(&mut cluster);
        for slot in waiting {
            assert!(matches!(cluster.reply(via, slot), Some(Reply::Applied(Ok(_)) | Reply::Read)));
        }
        assert_eq!((cluster.value(via, "k0"), cluster.value(via, "k1")), (Some(b"later".to_vec()), None));
        assert_eq!(cluster.published(leader).term, term);
        assert!(cluster.node(leader).state().leases().get(2).is_none(), "an idle lease expires");
    }
}

#[test]
fn renewals_and_probes_still_need_a_quorum() {
    let (mut cluster, leader) = filled(Cluster::new(3));
    commit(&mut cluster, leader, delete_for(10));
    cluster.isolate(leader, true);
    assert_eq!(renewed(&mut cluster, leader, OWNER), None);
    assert!(!is_healthy(&mut cluster, leader));
}

#[test]
fn a_renewal_reflects_the_committed_revocations_and_grants() {
    let (mut cluster, leader) = filled(Cluster::new(3));
    cluster.grant(leader, 1, TTL);
    commit(&mut cluster, leader, revoke(OWNER));
    assert!(cluster.value(leader, "k0").is_some());
    assert_eq!([OWNER, 1, 2].map(|lease| renewed(&mut cluster, leader, lease)), [Some(0), Some(TTL), Some(0)]);
    cluster.grant(leader, OWNER, TTL);
    cluster.grant(leader, 2, TTL);
    // The alarm makes the revocation fail.
    let action = pb::alarm_request::AlarmAction::Activate as i32;
    let alarm = pb::AlarmRequest { action, member_id: 0, alarm: pb::AlarmType::Corrupt as i32 };
    cluster.propose(leader, pb::InternalRaftRequest { alarm: Some(alarm.into()), ..Default::default() });
    commit(&mut cluster, leader, revoke(1));
    let slots = [OWNER, 1, 2].map(|lease| cluster.renew(leader, lease));
    cluster.settle();
    release(&mut cluster);
    assert!(slots.iter().all(|slot| matches!(cluster.reply(leader, *slot), Some(Reply::Renewed { ttl: TTL }))));
}

#[test]
fn a_recorded_lease_is_renewed_once_the_clearing_entry_is_committed() {
    let (mut cluster, leader) = filled(Cluster::new(3));
    let recorded = |cluster: &Cluster| cluster.node(leader).state().leases().get(1).expect("a lease").remaining_ttl;
    cluster.grant(leader, 1, 30);
    cluster.tick(seconds(17));
    assert!(recorded(&cluster) > 0);
    commit(&mut cluster, leader, pb::InternalRaftRequest { delete_range: Some(range().into()), ..Default::default() });
    cluster.hosts.iter_mut().for_each(|host| host.stalled = true);
    let slot = cluster.renew(leader, 1);
    cluster.settle();
    assert!(cluster.reply(leader, slot).is_none());
    (0..3).for_each(|at| cluster.resume_disk(at));
    assert_eq!(renewed(&mut cluster, (leader + 1) % 3, 1), Some(30));
    assert!(matches!(cluster.reply(leader, slot), Some(Reply::Renewed { ttl: 30 })) && recorded(&cluster) > 0);
    release(&mut cluster);
    assert_eq!(recorded(&cluster), 0);
}

#[test]
fn permissions_are_checked_against_the_attached_keys() {
    let (mut cluster, only) = filled(Cluster::new(1));
    let none = pb::InternalRaftRequest::default;
    for name in ["root", "guest"] {
        let options = Some(cetera_proto::authpb::UserAddOptions { no_password: true });
        let add = pb::AuthUserAddRequest { name: name.into(), options, ..Default::default() };
        cluster.propose(only, pb::InternalRaftRequest { auth_user_add: Some(add.into()), ..none() });
    }
    let grant = pb::AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    cluster.propose(only, pb::InternalRaftRequest { auth_user_grant_role: Some(grant.into()), ..none() });
    cluster.grant(only, 1, TTL);
    cluster.propose(only, pb::InternalRaftRequest { auth_enable: Some(Default::default()), ..none() });
    // The request names no user, so it will be denied.
    let denied = commit(&mut cluster, only, revoke(OWNER));
    assert_eq!([OWNER, 1].map(|lease| renewed(&mut cluster, only, lease)), [None, Some(TTL)]);
    for (access, is_allowed) in
        [(LeaseAccess::Renew(1), true), (LeaseAccess::Renew(OWNER), false), (LeaseAccess::List, false)]
    {
        let check = |ticket| LeaseCheck { ticket, user: "guest".into(), auth_revision: None, access };
        let reply = ask(&mut cluster, only, |ticket| Event::CheckLeases(vec![check(ticket)]));
        assert!(matches!(reply, Some(Reply::Checked(result)) if result.is_ok() == is_allowed), "{access:?}");
    }
    release(&mut cluster);
    assert!(matches!(cluster.reply(only, denied), Some(Reply::Applied(Err(_)))));
}

#[test]
fn a_leader_that_hangs_in_an_apply_is_unhealthy_and_replaced() {
    let (mut cluster, leader) = filled(Cluster::new(3));
    (1..3).for_each(|offset| cluster.hosts[(leader + offset) % 3].holds_applies = false);
    commit(&mut cluster, leader, delete_for(1));
    cluster.tick(seconds(2));
    assert!(!is_healthy(&mut cluster, leader));
    cluster.elect(Some(leader));
    release(&mut cluster);
}

#[test]
fn a_member_that_catches_up_after_a_restart_is_not_healthy_yet() {
    let (mut cluster, leader) = filled(Cluster::new(3));
    let follower = (leader + 1) % 3;
    cluster.crash(follower);
    commit(&mut cluster, leader, delete_for(10));
    cluster.start(follower);
    cluster.tick(seconds(2));
    assert!(!is_healthy(&mut cluster, follower));
    release(&mut cluster);
    assert!(is_healthy(&mut cluster, follower));
}

#[test]
fn a_snapshot_waits_for_the_state() {
    let (mut cluster, leader) = filled(Cluster::forgetful(3, 4, 0));
    let follower = (leader + 1) % 3;
    (0..3).for_each(|at| cluster.hosts[at].holds_applies = at == follower);
    commit(&mut cluster, leader, delete_for(10));
    cluster.isolate(follower, true);
    for _ in 0..40 {
        cluster.put(leader, "other", &"v".repeat(4_000));
        cluster.tick(1);
    }
    cluster.isolate(follower, false);
    cluster.tick(seconds(2));
    assert!(cluster.chunks > 0 && cluster.value(follower, "k0").is_some());
    release(&mut cluster);
}

#[test]
fn background_work_resumes_wherever_a_long_apply_interrupts_it() {
    for jobs in 0..10 {
        let (mut cluster, only) = filled(Cluster::with_checkpoints(1, 12 << 10));
        (0..10).for_each(|_| _ = commit(&mut cluster, only, put("other", &"v".repeat(30_000), 0)));
        cluster.tick(2);
        let compaction = pb::CompactionRequest { revision: cluster.published(only).view.revision(), physical: false };
        cluster.propose(only, pb::InternalRaftRequest { compaction: Some(compaction.into()), ..Default::default() });
        cluster.put(only, "other", &"w".repeat(30_000));
        (0..jobs).for_each(|_| _ = cluster.run_jobs());
        commit(&mut cluster, only, revoke(OWNER));
        cluster.tick(3);
        release(&mut cluster);
        cluster.node(only).state().check_invariants();
        let hash = cluster.published(only).state_hash;
        assert_eq!(hash.finished, compaction.revision);
        cluster.restart();
        cluster.tick(seconds(3));
        assert_eq!(cluster.published(only).state_hash, hash, "after {jobs} jobs");
    }
}
