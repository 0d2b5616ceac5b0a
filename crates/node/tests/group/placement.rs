//! Tests the choice of the leader. The simulator's `--networks` mode adds delays, thin links and read replicas.

use cetera_node::Duties;
use cetera_node::conditions::Condition;
use cetera_node::event::{Event, Reply};
use cetera_proto::ceterapb::{PeerMessage, peer_message::Body};
use cetera_proto::raftpb::MessageType;

use crate::group::harness::{Cluster, TICK_MS, seconds};

/// Returns a cluster in which the member with the highest priority has led for a while.
fn with_priorities(priorities: [i64; 3]) -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.hosts.iter_mut().zip(priorities).for_each(|(host, priority)| host.priority = priority);
    cluster.restart();
    cluster.tick(seconds(25));
    assert_eq!(cluster.leader().map(|at| priorities[at]), priorities.into_iter().max());
    cluster
}

#[test]
fn priorities_choose_the_successor_after_a_crash_and_never_prevent_an_election() {
    let mut cluster = with_priorities([i64::MIN, i64::MAX, -1]);
    assert_eq!(*cluster.published(1).successors, [3]);
    cluster.kill(1);
    cluster.pass_ms(TICK_MS - 1);
    assert_eq!(cluster.leader(), Some(2));
    cluster.start(1);
    cluster.tick(seconds(20));
    assert_eq!(cluster.leader(), Some(1));
}

#[test]
fn a_member_with_a_long_election_timeout_does_not_win_the_fast_election() {
    let mut cluster = Cluster::new(3);
    cluster.hosts[0].election_ms = 5_000;
    cluster.restart();
    for _ in 0..4 {
        cluster.tick(seconds(5));
        let leader = cluster.leader().expect("a leader");
        cluster.kill(leader);
        cluster.pass_ms(TICK_MS - 1);
        assert_eq!(cluster.leader(), Some(3 - leader));
        cluster.start(leader);
    }
}

#[test]
fn a_priority_does_not_favor_a_member_with_a_slow_disk() {
    let mut cluster = with_priorities([9, 0, 1]);
    cluster.hosts[0].sync_ms = 300;
    cluster.put(0, "key", "value");
    cluster.tick(seconds(10));
    let term = cluster.published(2).term;
    cluster.tick(seconds(40));
    assert_eq!((cluster.leader(), cluster.published(2).term), (Some(2), term));
    cluster.resume_disk(0);
    cluster.tick(seconds(20));
    assert_eq!(cluster.leader(), Some(0));
}

#[test]
fn a_new_leader_with_a_stalled_link_gives_distant_voters_time_to_respond() {
    let mut cluster = Cluster::new(5);
    let old = cluster.elect(None);
    cluster.tick(seconds(3));
    let [new, stalled, distant @ ..] = [1, 2, 3, 4].map(|step| (old + step) % 5);
    // With a short election timeout, the last reports may be too old to count as contact.
    cluster.misses_reports = Some(new);
    let run = |cluster: &mut Cluster, ticks: usize, silent: &[usize]| {
        let is_from = |message: &PeerMessage, at: usize| message.from == at as u64 + 1;
        let passes = |message: &PeerMessage| match &message.body {
            Some(Body::BulkPing(_)) => !is_from(message, stalled),
            Some(Body::Raft(raft)) if raft.r#type() == MessageType::MsgApp => message.to != stalled as u64 + 1,
            Some(Body::Raft(_)) => !silent.iter().any(|at| is_from(message, *at)),
            _ => true,
        };
        for _ in 0..ticks {
            cluster.now_ms += TICK_MS;
            (0..5).for_each(|at| cluster.tick_one(at));
            while !cluster.queue.is_empty() {
                cluster.queue.retain(passes);
                cluster.deliver();
            }
        }
    };
    run(&mut cluster, seconds(6), &[]);
    let term = cluster.published(old).term;
    cluster.transfer(old, Some(new));
    run(&mut cluster, 4, &distant);
    assert_eq!((cluster.leader(), cluster.published(new).term), (Some(new), term + 1));
    run(&mut cluster, seconds(3), &distant);
    assert!(cluster.published(old).term > term + 1, "it hands over if they never respond");
}

#[test]
fn no_member_looks_healthy_if_every_path_drops_large_packets() {
    let mut cluster = with_priorities([0, -1, -2]);
    cluster.narrow.extend([(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)].map(|link| (link, false)));
    for at in 0..2 {
        assert_eq!(cluster.leader(), Some(at));
        let write = cluster.put(at, "key", &"x".repeat(4 << 10));
        cluster.tick(seconds(10));
        assert!(matches!(cluster.reply(at, write), Some(Reply::Rejected(_))), "member {at}");
    }
    for status in (0..3).map(|at| cluster.status(at)) {
        assert!(status.summary.contains("is not available: log entries do not get through"), "{status:?}");
        assert!(!status.is_healthy && status.findings.iter().any(|it| it.condition() == Some(Condition::LinkStalled)));
    }
}

#[test]
fn a_sick_member_does_not_campaign_first() {
    let mut cluster = with_priorities([9, 8, 1]);
    cluster.hosts[1].sync_ms = 150;
    cluster.put(0, "key", "value");
    cluster.tick(seconds(6));
    cluster.kill(0);
    cluster.pass_ms(900);
    assert_eq!(cluster.leader(), Some(2));
}

#[test]
fn a_manual_transfer_overrides_priorities_until_the_leader_loses_a_link() {
    let mut cluster = with_priorities([9, 0, 0]);
    cluster.transfer(0, Some(1));
    cluster.tick(seconds(60));
    assert_eq!(cluster.leader(), Some(1));
    cluster.isolate(2, true);
    cluster.tick(seconds(12));
    assert_eq!(cluster.leader(), Some(0));
}

#[test]
fn a_manual_transfer_to_a_member_that_has_just_restarted_lasts() {
    let mut cluster = with_priorities([9, 0, 0]);
    cluster.kill(1);
    cluster.tick(2);
    cluster.start(1);
    cluster.tick(2);
    cluster.transfer(0, Some(1));
    cluster.tick(seconds(20));
    assert_eq!(cluster.leader(), Some(1));
}

#[test]
fn an_automatic_transfer_does_not_override_priorities() {
    // Member 9 does not exist.
    for to in [2, 9] {
        let mut cluster = with_priorities([9, 0, 0]);
        cluster.step(0, vec![Event::Transfer { ticket: None, to }]);
        cluster.tick(2);
        assert_eq!(cluster.leader(), Some(1));
        cluster.tick(seconds(12));
        assert_eq!(cluster.leader(), Some(0));
    }
}

#[test]
fn a_transfer_from_etcd_overrides_priorities_only_until_it_stops() {
    for restarts_at_once in [false, true] {
        let mut cluster = Cluster::new(3);
        (cluster.etcd_member, cluster.hosts[2].priority) = (Some(0), 9);
        cluster.restart();
        cluster.tick(seconds(25));
        cluster.transfer(2, Some(0));
        cluster.tick(2);
        cluster.transfer(0, Some(1));
        cluster.tick(seconds(20));
        assert_eq!(cluster.leader(), Some(1));
        if restarts_at_once {
            cluster.kill(0);
            cluster.start(0);
        } else {
            cluster.crash(0);
        }
        cluster.tick(seconds(12));
        assert_eq!(cluster.leader(), Some(2));
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_flapping_link_moves_leadership_less_and_less_often() {
    let mut cluster = with_priorities([9, 0, 0]);
    let term = cluster.published(1).term;
    for round in 0..40 {
        [(0, 2), (2, 0)].into_iter().for_each(|(from, to)| cluster.link(from, to, round % 2 == 1));
        cluster.tick(seconds(12));
    }
    let changes = cluster.published(1).term - term;
    assert!((3..=9).contains(&changes), "{changes} leader changes for 40 changes of the link");
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_preferred_member_in_a_crash_loop_leads_less_and_less_often() {
    let mut cluster = with_priorities([9, 0, 0]);
    let mut crashes_as_leader = 0;
    for _ in 0..30 {
        crashes_as_leader += usize::from(cluster.leader() == Some(0));
        cluster.kill(0);
        cluster.tick(seconds(1));
        cluster.start(0);
        cluster.tick(seconds(8));
    }
    assert!((3..=7).contains(&crashes_as_leader), "it led at {crashes_as_leader} of 30 crashes");
}

const BACKUP: Duties = Duties { backup: true, compaction: false };
const COMPACTION: Duties = Duties { backup: false, compaction: true };

fn restart_with(cluster: &mut Cluster, at: usize, duties: Duties) {
    cluster.kill(at);
    cluster.hosts[at].duties = duties;
    cluster.start(at);
    cluster.tick(seconds(35));
}

#[test]
fn duties_outrank_priorities_but_not_an_operator() {
    let mut cluster = with_priorities([9, 0, 0]);
    for (at, duties) in [(1, COMPACTION), (2, BACKUP)] {
        restart_with(&mut cluster, at, duties);
        assert_eq!(cluster.leader(), Some(at));
    }
    assert_eq!(*cluster.published(2).successors, [2]);
    let drops = |cluster: &Cluster, at| {
        let facts = cluster.published(at).facts;
        (facts.drops_backup, facts.drops_compaction)
    };
    assert_eq!([0, 2].map(|at| drops(&cluster, at)), [(false, false), (false, true)]);
    cluster.transfer(2, Some(0));
    cluster.tick(seconds(35));
    assert_eq!((cluster.leader(), drops(&cluster, 0)), (Some(0), (true, true)));
}

#[test]
fn a_leader_with_a_hung_disk_hands_over_although_backups_stop() {
    let mut cluster = with_priorities([9, 0, 0]);
    restart_with(&mut cluster, 1, BACKUP);
    assert_eq!(cluster.leader(), Some(1));
    cluster.hosts[1].stalled = true;
    cluster.put(1, "key", "value");
    cluster.tick(seconds(10));
    assert!(cluster.published(0).facts.drops_backup);
}
