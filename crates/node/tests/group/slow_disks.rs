//! Tests that a cluster is as fast as its fastest majority, and stays safe and available on slow, hung or small disks.

use cetera_node::conditions::{Condition, Conditions};
use cetera_node::event::{Event, Reply, Ticket};
use cetera_node::freshness::Stale;
use cetera_node::limits;
use cetera_proto::etcdserverpb as pb;
use cetera_proto::raftpb::ConfChangeType::ConfChangeAddLearnerNode;

use crate::group::harness::{Cluster, ELECTION_MS, put, seconds};

const LEASE: i64 = 9;
const TTL: i64 = 5;

/// Returns the cluster and its leader, once the cluster is idle.
fn started(mut cluster: Cluster) -> (Cluster, usize) {
    let leader = cluster.elect(None);
    cluster.tick(2);
    (cluster, leader)
}

fn is_applied(cluster: &mut Cluster, at: usize, slot: u64) -> bool {
    matches!(cluster.reply(at, slot), Some(Reply::Applied(Ok(_))))
}

fn staleness(cluster: &Cluster, at: usize) -> Option<Stale> {
    cluster.published(at).staleness(cluster.now_ms)
}

/// Checks that a write through a member completes without a tick, and so without waiting for a slow disk.
#[track_caller]
fn assert_writes(cluster: &mut Cluster, at: usize, value: &str) {
    let write = cluster.put(at, "key", value);
    cluster.settle();
    assert!(is_applied(cluster, at, write), "a write through member {at} waits at {} ms", cluster.now_ms);
}

#[track_caller]
fn assert_reads(cluster: &mut Cluster, at: usize) {
    let read = cluster.read(at);
    cluster.settle();
    let reply = cluster.reply(at, read);
    assert!(matches!(reply, Some(Reply::Read)), "member {at} at {} ms: {reply:?}", cluster.now_ms);
}

#[track_caller]
fn assert_renews(cluster: &mut Cluster, at: usize) {
    let renewal = cluster.renew(at, LEASE);
    cluster.settle();
    let reply = cluster.reply(at, renewal);
    assert!(matches!(reply, Some(Reply::Renewed { ttl: TTL })), "member {at} at {} ms: {reply:?}", cluster.now_ms);
}

/// Writes through each member and reads the result through the next, on every tick.
fn assert_fast(cluster: &mut Cluster, ticks: usize) {
    for tick in 0..ticks {
        for at in 0..3 {
            let (value, next) = (format!("{tick}/{at}"), (at + 1) % 3);
            assert_writes(cluster, at, &value);
            assert_reads(cluster, next);
            assert_eq!(cluster.value(next, "key"), Some(value.into_bytes()));
        }
        cluster.tick(1);
    }
}

#[test]
fn a_cluster_on_slow_disks_keeps_its_leader_its_writes_and_its_leases() {
    for sync_ms in [1_200, 2_500] {
        let (mut cluster, leader) = started(Cluster::new(3));
        let term = cluster.published(leader).term;
        cluster.grant(leader, LEASE, TTL);
        cluster.settle();
        cluster.hosts.iter_mut().for_each(|host| host.sync_ms = sync_ms);
        let mut writes = Vec::new();
        for second in 0..30 {
            let at = second % 3;
            writes.push((at, cluster.put(at, "key", "value")));
            assert_renews(&mut cluster, at);
            cluster.tick(seconds(1));
            assert_eq!(staleness(&cluster, at), None);
        }
        cluster.tick(seconds(6));
        assert_eq!((cluster.leader(), cluster.published(leader).term), (Some(leader), term));
        for (at, write) in writes {
            assert!(is_applied(&mut cluster, at, write), "write {write} with syncs of {sync_ms} ms");
        }
    }
}

#[test]
fn a_leader_is_elected_on_disks_that_are_slower_than_the_election_timeout() {
    let (mut cluster, leader) = started(Cluster::new(3));
    cluster.hosts.iter_mut().for_each(|host| host.sync_ms = 1_200);
    cluster.put(leader, "key", "before");
    cluster.tick(seconds(5));
    cluster.crash(leader);
    let next = cluster.elect(Some(leader));
    let write = cluster.put(next, "key", "after");
    cluster.tick(seconds(6));
    assert!(is_applied(&mut cluster, next, write));
}

#[test]
fn one_slow_disk_delays_no_request_and_its_member_does_not_keep_leading() {
    for leads in [true, false] {
        let (mut cluster, leader) = started(Cluster::new(3));
        let (slow, term) = (if leads { leader } else { (leader + 1) % 3 }, cluster.published(leader).term);
        cluster.hosts[slow].sync_ms = 500;
        assert_fast(&mut cluster, seconds(8));
        let next = cluster.leader().expect("a leader");
        assert_ne!(next, slow);
        // Leadership does not move back when the disk recovers.
        cluster.resume_disk(slow);
        cluster.tick(seconds(12));
        assert_eq!((cluster.leader(), cluster.published(next).term), (Some(next), term + u64::from(leads)));
        cluster.assert_equal();
    }
}

#[test]
fn a_slow_leader_stays_and_delays_no_request_if_handover_is_disabled() {
    let mut cluster = Cluster::new(3);
    cluster.yields_on_stall = false;
    cluster.restart();
    let (mut cluster, leader) = started(cluster);
    let term = cluster.published(leader).term;
    cluster.hosts[leader].sync_ms = 500;
    assert_fast(&mut cluster, seconds(8));
    assert_eq!((cluster.leader(), cluster.published(leader).term), (Some(leader), term));
}

#[test]
fn leadership_does_not_flap_if_every_leader_becomes_slow() {
    let mut cluster = Cluster::new(3);
    let mut leader = cluster.elect(None);
    let mut changes_ms = vec![cluster.now_ms];
    for _ in 0..seconds(20) {
        for (at, host) in cluster.hosts.iter_mut().enumerate() {
            host.sync_ms = if at == leader { 500 } else { 0 };
        }
        cluster.put(leader, "key", "value");
        cluster.tick(1);
        let next = cluster.leader().expect("a handover leaves no gap");
        if std::mem::replace(&mut leader, next) != next {
            changes_ms.push(cluster.now_ms);
        }
    }
    // A change is observed slightly after it happens.
    let tenure_ms = limits::HANDOVER_ELECTIONS * ELECTION_MS - ELECTION_MS / 10;
    assert!(changes_ms.len() > 2, "{changes_ms:?}");
    assert!(changes_ms.windows(2).all(|pair| pair[1] - pair[0] >= tenure_ms), "{changes_ms:?}");
}

#[test]
fn occasional_slow_syncs_do_not_move_leadership() {
    let (mut cluster, leader) = started(Cluster::new(3));
    let term = cluster.published(leader).term;
    for _ in 0..6 {
        cluster.hosts[leader].stalled = true;
        assert_writes(&mut cluster, leader, "value");
        cluster.tick(5);
        cluster.resume_disk(leader);
        cluster.tick(15);
        assert!(cluster.published(leader).slow_disks.is_empty());
    }
    assert_eq!((cluster.leader(), cluster.published(leader).term), (Some(leader), term));
}

/// The successor would need the vote of the hung member, so a handover would also stop reads and renewals.
#[test]
fn a_hung_leader_stays_if_the_only_other_running_voter_could_not_win() {
    let (mut cluster, leader) = started(Cluster::new(3));
    let (other, term) = ((leader + 1) % 3, cluster.published(leader).term);
    cluster.crash((leader + 2) % 3);
    cluster.tick(seconds(3));
    cluster.grant(leader, LEASE, TTL);
    cluster.settle();
    cluster.hosts[leader].stalled = true;
    let write = cluster.put(leader, "key", "value");
    for _ in 0..12 {
        cluster.tick(seconds(1));
        assert_renews(&mut cluster, other);
        assert_reads(&mut cluster, other);
    }
    assert_eq!((cluster.leader(), cluster.published(other).term), (Some(leader), term));
    assert!(!is_applied(&mut cluster, leader, write), "an unsynced entry counted toward the quorum");
    assert_eq!(cluster.value(other, "key"), None);
}

#[test]
fn a_hung_follower_stays_current_until_its_backlog_is_full_and_is_then_stale() {
    const BACKLOG_BYTES: usize = 64 << 10;
    let mut cluster = Cluster::new(3);
    cluster.backlog_bytes = BACKLOG_BYTES;
    cluster.restart();
    let (mut cluster, leader) = started(cluster);
    let follower = (leader + 1) % 3;
    let before = cluster.wal_bytes(follower);
    cluster.hosts[follower].stalled = true;
    cluster.hosts[follower].batches.clear();
    assert_writes(&mut cluster, leader, "first");
    cluster.tick(seconds(6));
    assert_eq!((cluster.hosts[follower].batches.len(), staleness(&cluster, follower)), (1, None));

    for n in 0..200 {
        assert_writes(&mut cluster, leader, &format!("{n:02000}"));
    }
    cluster.tick(seconds(6));
    let accepted = cluster.wal_bytes(follower) - before;
    assert!(accepted < 2 * BACKLOG_BYTES as u64, "{accepted} bytes wait for the disk");
    assert_eq!((staleness(&cluster, follower), staleness(&cluster, leader)), (Some(Stale::Behind), None));

    cluster.resume_disk(follower);
    cluster.tick(seconds(4));
    assert_eq!(staleness(&cluster, follower), None);
    cluster.assert_equal();
}

#[test]
fn a_follower_that_hears_the_leader_but_cannot_reach_it_is_stale() {
    let (mut cluster, leader) = started(Cluster::new(3));
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.cut.extend([(follower, leader), (follower, other)]);
    cluster.tick(seconds(6));
    assert_eq!(cluster.published(follower).leader, leader as u64 + 1);
    assert_eq!([follower, leader, other].map(|at| staleness(&cluster, at)), [Some(Stale::Behind), None, None]);
    cluster.cut.clear();
    cluster.tick(seconds(2));
    assert_eq!(staleness(&cluster, follower), None);
}

#[test]
fn a_follower_that_acknowledges_a_write_is_current_although_its_read_round_was_lost() {
    let (mut cluster, leader) = started(Cluster::new(3));
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.cut.extend([(follower, leader), (follower, other)]);
    cluster.tick(seconds(6));
    cluster.cut.clear();
    assert_eq!(staleness(&cluster, follower), Some(Stale::Behind));
    assert_writes(&mut cluster, follower, "value");
    assert_eq!(staleness(&cluster, follower), None);
}

#[test]
fn members_are_current_as_soon_as_a_long_election_ends() {
    let (mut cluster, _) = started(Cluster::new(3));
    cluster.cut.extend([(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)]);
    cluster.tick(seconds(8));
    assert_eq!([0, 1, 2].map(|at| staleness(&cluster, at)), [Some(Stale::NoLeader); 3]);
    cluster.cut.clear();
    for _ in 0..seconds(10) {
        if cluster.leader().is_none() {
            cluster.tick(1);
        }
    }
    assert_eq!([0, 1, 2].map(|at| staleness(&cluster, at)), [None; 3]);
}

#[test]
fn a_sole_member_is_current_as_soon_as_a_slow_start_ends() {
    let mut cluster = Cluster::new(1);
    cluster.hosts[0].stalled = true;
    cluster.tick(seconds(6));
    assert!(staleness(&cluster, 0).is_some());
    cluster.resume_disk(0);
    assert_reads(&mut cluster, 0);
    assert_eq!(staleness(&cluster, 0), None);
}

#[test]
fn a_sole_member_serves_renewals_and_reads_while_its_disk_hangs() {
    let (mut cluster, only) = started(Cluster::new(1));
    cluster.grant(only, LEASE, TTL);
    cluster.propose(only, put("session", "alive", LEASE));
    cluster.hosts[only].stalled = true;
    let write = cluster.put(only, "key", "value");
    for _ in 0..12 {
        cluster.tick(seconds(1));
        assert_renews(&mut cluster, only);
        assert_reads(&mut cluster, only);
        assert_eq!(cluster.value(only, "session"), Some(b"alive".to_vec()));
    }
    assert!(!is_applied(&mut cluster, only, write) && cluster.value(only, "key").is_none());
    cluster.resume_disk(only);
    cluster.tick(seconds(1));
    assert_renews(&mut cluster, only);
    assert_writes(&mut cluster, only, "after");
}

fn conditions(cluster: &Cluster, at: usize) -> Conditions {
    Conditions::of(&cluster.published(at), cluster.now_ms)
}

#[test]
fn an_idle_follower_with_a_hung_disk_is_not_ready() {
    let (mut cluster, leader) = started(Cluster::new(3));
    let hung = (leader + 1) % 3;
    cluster.hosts[hung].stalled = true;
    cluster.tick(seconds(12));
    let reason = conditions(&cluster, hung).first(|row| row.readyz).map(|(_, reason)| reason);
    assert!(reason.is_some_and(|it| it.contains("this member's disk hangs")), "{reason:?}");
    assert!(!conditions(&cluster, hung).any(|row| row.needs_restart) && !cluster.status(hung).is_healthy);
    assert_eq!([leader, (leader + 2) % 3].map(|at| conditions(&cluster, at)), [Conditions::default(); 2]);
    cluster.resume_disk(hung);
    cluster.tick(seconds(12));
    assert_eq!(conditions(&cluster, hung), Conditions::default());
}

#[test]
fn every_member_reports_an_outage_while_all_disks_hang() {
    let (mut cluster, leader) = started(Cluster::new(3));
    let first = (leader + 1) % 3;
    cluster.hosts[first].stalled = true;
    cluster.tick(seconds(12));
    cluster.hosts.iter_mut().for_each(|host| host.stalled = true);
    let write = cluster.put(first, "key", "value");
    cluster.tick(seconds(12));
    assert!(!is_applied(&mut cluster, first, write));
    for at in 0..3 {
        assert_eq!(conditions(&cluster, at).iter().collect::<Vec<_>>(), [Condition::DiskHung]);
        let status = cluster.status(at);
        let shows = |condition| status.findings.iter().any(|it| it.condition() == Some(condition));
        assert!(!status.has_quorum && shows(Condition::DiskHung) && shows(Condition::NoQuorum), "{status:?}");
    }
    (0..3).for_each(|at| cluster.resume_disk(at));
    cluster.tick(seconds(12));
    assert!((0..3).all(|at| conditions(&cluster, at) == Conditions::default() && cluster.status(at).is_healthy));
}

/// Returns a cluster whose leader retains `count` values of `bytes` for an absent member, the leader and that member.
fn retaining(count: usize, bytes: usize) -> (Cluster, usize, usize) {
    let (mut cluster, leader) = started(Cluster::forgetful(3, 20, 1 << 30));
    let absent = (leader + 1) % 3;
    cluster.isolate(absent, true);
    let value = "x".repeat(bytes);
    for _ in 0..count {
        assert_writes(&mut cluster, leader, &value);
    }
    cluster.tick(seconds(3));
    (cluster, leader, absent)
}

/// Checks that a member retains more than `bytes` of log until its disk has no space to spare.
fn assert_releases(cluster: &mut Cluster, at: usize, bytes: u64) {
    let retained = cluster.wal_bytes(at);
    assert!(retained > bytes, "{retained} bytes are retained");
    cluster.node_mut(at).set_disk_space(0, false);
    cluster.tick(5);
    let left = cluster.wal_bytes(at);
    assert!(left < retained / 2, "{left} of {retained} bytes are still retained");
}

#[test]
fn retention_yields_to_free_space_and_the_absent_member_gets_a_snapshot() {
    let (mut cluster, leader, absent) = retaining(200, 1 << 10);
    assert_releases(&mut cluster, leader, 200 << 10);
    cluster.isolate(absent, false);
    cluster.tick(seconds(4));
    assert!(cluster.chunks > 0, "no snapshot was sent");
    cluster.assert_equal();
}

#[test]
fn the_log_retained_before_a_restart_yields_to_free_space_without_further_writes() {
    const VALUE_BYTES: usize = 1 << 20;
    // A smaller log is not worth a checkpoint.
    let count = limits::CHECKPOINT_LOG_BYTES_MIN as usize / VALUE_BYTES + 3;
    let (mut cluster, leader, _) = retaining(count, VALUE_BYTES);
    cluster.crash(leader);
    cluster.start(leader);
    cluster.elect(None);
    assert_releases(&mut cluster, leader, limits::CHECKPOINT_LOG_BYTES_MIN);
}

/// Returns a cluster and a member that has applied enough for a checkpoint but synced none of it. Its jobs still run.
fn applied_ahead(leads: bool) -> (Cluster, usize) {
    let (mut cluster, leader) = started(Cluster::with_checkpoints(3, 12 << 10));
    let at = if leads { leader } else { (leader + 1) % 3 };
    cluster.hosts[at].sync_ms = u64::MAX;
    for _ in 0..20 {
        assert_writes(&mut cluster, at, &"x".repeat(1 << 10));
    }
    assert_writes(&mut cluster, at, "acknowledged");
    cluster.tick(2);
    assert!(!cluster.files((at + 1) % 3, "checkpoint").is_empty(), "no checkpoint was due");
    (cluster, at)
}

#[test]
fn checkpoints_and_logged_exports_wait_for_the_log() {
    for leads in [true, false] {
        let (mut cluster, at) = applied_ahead(leads);
        let slot = cluster.id();
        cluster.step(at, vec![Event::ExportLogged(Ticket { frontend: 0, slot })]);
        cluster.tick(2);
        assert!(cluster.reply(at, slot).is_none());
        assert_eq!(cluster.files(at, "checkpoint"), Vec::<String>::new());
        assert!(cluster.published(at).logged_index + 20 < cluster.published(at).applied_index);
        cluster.resume_disk(at);
        cluster.tick(2);
        assert!(matches!(cluster.reply(at, slot), Some(Reply::Exported(_))));
        assert!(!cluster.files(at, "checkpoint").is_empty());
    }
}

#[test]
fn a_power_loss_after_applying_ahead_of_the_log_loses_no_acknowledged_write() {
    for leads in [true, false] {
        let (mut cluster, at) = applied_ahead(leads);
        let applied = cluster.published(at).applied_index;
        cluster.restart();
        assert!(cluster.published(at).applied_index < applied);
        cluster.elect(None);
        cluster.tick(seconds(5));
        cluster.assert_equal();
        assert!(!cluster.published(at).fenced);
        assert_eq!(cluster.value(at, "key").as_deref(), Some(&b"acknowledged"[..]));
    }
}

#[test]
fn a_membership_change_waits_for_the_local_sync() {
    let (mut cluster, leader) = started(Cluster::new(3));
    let follower = (leader + 1) % 3;
    cluster.hosts[follower].stalled = true;
    assert_writes(&mut cluster, follower, "before");
    cluster.change(leader, ConfChangeAddLearnerNode, 3, false);
    assert_writes(&mut cluster, leader, "after");
    cluster.tick(2);
    assert_eq!([leader, follower].map(|at| cluster.published(at).members.len()), [4, 3]);
    assert_eq!(cluster.value(follower, "key").as_deref(), Some(&b"before"[..]));
    cluster.resume_disk(follower);
    cluster.tick(2);
    assert_eq!(cluster.published(follower).members.len(), 4);
    cluster.assert_equal();
}

#[test]
fn a_comparison_with_a_cold_value_does_not_block_a_renewal() {
    let (mut cluster, leader) = started(Cluster::new(3));
    cluster.grant(leader, LEASE, TTL);
    cluster.put_cold_record(leader);
    let comparison = cluster.stall_apply(leader);
    (0..3).for_each(|at| assert_renews(&mut cluster, at));
    assert!(cluster.reply(leader, comparison).is_none(), "the record was read during the step");
    cluster.resume_disk(leader);
    cluster.tick(2);
    assert!(is_applied(&mut cluster, leader, comparison));
    assert!(cluster.value(leader, "compared").is_some());
    cluster.assert_equal();
}

#[test]
fn a_compaction_of_cold_records_waits_for_them_and_finishes() {
    let (mut cluster, only) = started(Cluster::new(1));
    for n in 0..80 {
        assert_writes(&mut cluster, only, &format!("{n:02000}"));
    }
    cluster.tick(1);
    cluster.hosts[only].vfs.evict();
    let revision = cluster.published(only).view.revision();
    let compaction = Some(Box::new(pb::CompactionRequest { revision, physical: false }));
    cluster.propose(only, pb::InternalRaftRequest { compaction, ..Default::default() });
    // Steps without jobs load nothing.
    (0..20).for_each(|_| cluster.tick_one(only));
    assert!(cluster.node(only).state().store().is_compacting());
    cluster.tick(seconds(2));
    assert!(!cluster.node(only).state().store().is_compacting());
    cluster.node(only).state().store().check_invariants();
}

#[test]
fn requests_and_compactions_finish_if_no_record_is_ever_reported_as_cached() {
    let (mut cluster, only) = started(Cluster::new(1));
    cluster.hosts[only].vfs.hide_cache();
    for n in 0..300 {
        assert_writes(&mut cluster, only, &format!("{n:02000}"));
    }
    cluster.tick(1);
    let revision = cluster.published(only).view.revision();
    let compaction = Some(Box::new(pb::CompactionRequest { revision, physical: false }));
    cluster.propose(only, pb::InternalRaftRequest { compaction, ..Default::default() });
    cluster.tick(seconds(10));
    let store = cluster.node(only).state().store();
    assert!(store.compaction_finished() == revision && !store.is_relocating());
    store.check_invariants();
}

#[test]
fn every_member_lists_a_slow_disk_until_it_recovers() {
    let (mut cluster, leader) = started(Cluster::new(3));
    let slow = (leader + 1) % 3;
    cluster.hosts[slow].sync_ms = 500;
    assert_writes(&mut cluster, leader, "value");
    cluster.tick(seconds(5));
    for at in 0..3 {
        let published = cluster.published(at);
        let [disk] = &published.slow_disks[..] else { panic!("member {at} lists {:?}", published.slow_disks) };
        assert!(disk.member == slow as u64 + 1 && (500..1_000).contains(&disk.latency_ms), "{disk:?}");
    }
    cluster.resume_disk(slow);
    cluster.tick(seconds(10));
    for at in 0..3 {
        assert!(cluster.published(at).slow_disks.is_empty(), "member {at}");
    }
}
