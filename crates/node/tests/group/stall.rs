//! Tests that a long apply causes no election or lease expiry, however much its duration differs between members.

use cetera_node::event::{Event, Renewal, Reply, Ticket};
use cetera_node::limits::STALL_CHANGES_PER_MS;
use cetera_proto::ceterapb::peer_message::Body;
use cetera_proto::etcdserverpb as pb;
use cetera_proto::raftpb::{self, ConfChangeType};

use crate::group::harness::{Cluster, TICK_MS, put, seconds};

/// Enough keys that deleting them may take 2.5 seconds.
const KEYS: u64 = 2_500 * STALL_CHANGES_PER_MS;
const TTL: i64 = 2;

/// Returns a cluster with `keys` keys, and its leader.
fn filled(members: usize, keys: u64) -> (Cluster, usize) {
    let mut cluster = Cluster::new(members);
    let leader = cluster.elect(None);
    let op = |key| pb::RequestOp {
        request: put(&format!("k{key:06}"), "", 0).put.map(|put| pb::request_op::Request::RequestPut(*put)),
    };
    let txn = pb::TxnRequest { success: (0..keys).map(op).collect(), ..Default::default() };
    cluster.propose(leader, pb::InternalRaftRequest { txn: Some(txn.into()), ..Default::default() });
    cluster.tick(1);
    (cluster, leader)
}

/// Deletes all keys, which takes the leader `ticks[0]` ticks and the other members the rest. A client of each member
/// renews its lease three times per TTL. Returns whether the term and all those leases survived.
fn survives(keys: u64, ticks: &[usize]) -> bool {
    let (mut cluster, leader) = filled(ticks.len(), keys);
    let term = cluster.published(leader).term;
    let mut ticks = ticks.to_vec();
    ticks.swap(0, leader);
    let members = ticks.len();
    for lease in 1..=members + 1 {
        cluster.grant(leader, lease as i64, TTL);
    }
    cluster.tick(13);
    let range = pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    cluster.propose(leader, pb::InternalRaftRequest { delete_range: Some(range.into()), ..Default::default() });
    while cluster.deliver() {}
    // The harness applies instantly, so each member now sits out the time that its apply takes.
    let keepalives: Vec<_> = cluster.hosts.iter_mut().map(|host| host.keepalive.take()).collect();
    let mut inboxes: Vec<Vec<Event>> = (0..members).map(|_| Vec::new()).collect();
    let longest = ticks.iter().copied().max().unwrap_or(0);
    for tick in 1..=longest + seconds(3) {
        cluster.now_ms += TICK_MS;
        for at in 0..members {
            if tick % 7 == 1 {
                let ticket = Ticket { frontend: 0, slot: cluster.id() };
                inboxes[at].push(Event::Renew(vec![Renewal { ticket, lease: at as i64 + 1 }]));
            }
            let keepalive = keepalives[at].iter().filter(|it| tick <= ticks[at] && tick as u64 * TICK_MS < it.for_ms);
            cluster.queue.extend(keepalive.flat_map(|it| it.messages.clone()));
        }
        for _ in 0..6 {
            for (at, inbox) in inboxes.iter_mut().enumerate() {
                inbox.push(Event::Peer(cluster.take_messages(at)));
                if tick > ticks[at] {
                    inbox.insert(0, Event::Tick { now_ms: cluster.now_ms });
                    cluster.step(at, std::mem::take(inbox));
                }
            }
        }
    }
    assert_eq!(cluster.value(leader, "k000000"), None);
    let leases = cluster.node(leader).state().leases();
    assert!(
        leases.get(members as i64 + 1).is_none() || cluster.published(leader).term != term,
        "an idle lease expires"
    );
    let mut replies = cluster.hosts.iter().flat_map(|host| &host.replies);
    cluster.published(leader).term == term
        && (1..=members).all(|lease| leases.get(lease as i64).is_some())
        && replies.all(|(_, reply)| !matches!(reply, Reply::Renewed { ttl: 0 }))
}

#[test]
fn a_leader_that_is_slower_than_its_followers_keeps_leading() {
    assert!(survives(KEYS, &[24, 1, 1]));
}

#[test]
fn renewals_that_wait_at_a_slow_follower_count() {
    assert!(survives(KEYS / 2, &[1, 12, 1]));
}

#[test]
fn a_leader_waits_for_a_slow_majority() {
    assert!(survives(KEYS, &[3, 24, 24]));
}

#[test]
fn a_single_member_keeps_its_leases() {
    assert!(survives(KEYS / 2, &[9]));
}

#[test]
fn a_leader_that_hangs_in_an_apply_is_replaced() {
    assert!(!survives(KEYS / 10, &[40, 1, 1]));
}

#[test]
fn learners_old_terms_and_old_entries_do_not_delay_expiry() {
    let (mut cluster, leader) = filled(3, KEYS / 2);
    cluster.change(leader, ConfChangeType::ConfChangeAddLearnerNode, 3, false);
    cluster.tick(2);
    let learner = cluster.join();
    cluster.tick(10);
    assert!(cluster.published(learner).is_learner);
    cluster.grant(leader, 1, TTL);
    let range = pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    cluster.propose(leader, pb::InternalRaftRequest { delete_range: Some(range.into()), ..Default::default() });
    while cluster.deliver() {}
    let mut busy = |at: usize, change: fn(&mut raftpb::Message)| {
        let mut message = cluster.hosts[at].keepalive.take().expect("a long apply").messages.remove(0);
        let Some(Body::Raft(raft)) = &mut message.body else { panic!("not a Raft message") };
        change(raft);
        message
    };
    let messages =
        [busy(learner, |_| {}), busy((leader + 1) % 3, |it| it.term -= 1), busy((leader + 2) % 3, |it| it.index = 1)];
    for _ in 0..seconds(3) {
        cluster.queue.extend(messages.clone());
        cluster.tick(1);
    }
    assert!(cluster.node(leader).state().leases().get(1).is_none());
}
