//! What others wait for is there halfway through a step.

use cetera_node::event::{Effects, Event, Reply};
use cetera_node::limits;
use cetera_proto::ceterapb::peer_message::Body;
use cetera_proto::etcdserverpb as pb;

use crate::group::harness::Cluster;

#[test]
fn an_entry_is_written_before_the_previous_one_is_applied() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    cluster.settle();
    let follower = (leader + 1) % 3;
    cluster.put(leader, "a", "1");
    while cluster.deliver() {}
    let applied = cluster.published(follower).applied_index;
    cluster.put(leader, "b", "2");
    // With the next entry the follower hears that this one is committed.
    let appends = cluster.take_messages(follower);
    assert!(!appends.is_empty());
    let node = cluster.node_mut(follower);
    let mut effects = Effects::default();
    node.begin(&mut vec![Event::Peer(appends)], &mut effects).expect("a good disk");
    assert_eq!(effects.wal.len(), 1);
    assert!(effects.publish.is_none() && effects.replies.is_empty());
    assert_eq!(node.state().applied_index(), applied);
    node.finish(&mut effects, true).expect("a good disk");
    assert_eq!(node.state().applied_index(), applied + 1);
}

#[test]
fn all_members_start_applying_a_long_entry_at_the_same_time() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect(None);
    for key in 0..limits::LONG_DELETIONS {
        cluster.put(leader, &format!("k{key:04}"), "");
    }
    cluster.settle();
    for (end, is_long) in [("k0001", false), ("l", true)] {
        let range = pb::DeleteRangeRequest { key: "k".into(), range_end: end.into(), prev_kv: false };
        let request = pb::InternalRaftRequest { delete_range: Some(range.into()), ..Default::default() };
        // Something to delete is left for the second one.
        cluster.put(leader, "k0000", "");
        cluster.settle();
        let slot = cluster.propose(leader, request);
        for follower in [(leader + 1) % 3, (leader + 2) % 3] {
            let appends = cluster.take_messages(follower);
            cluster.step(follower, vec![Event::Peer(appends)]);
        }
        let acknowledged = cluster.take_messages(leader);
        let node = cluster.node_mut(leader);
        let mut effects = Effects::default();
        node.begin(&mut vec![Event::Peer(acknowledged)], &mut effects).expect("a good disk");
        let committed = node.hard_state().commit;
        assert_eq!(node.state().applied_index(), committed - 1);
        let carries_commit =
            |body: &Option<Body>| matches!(body, Some(Body::Raft(message)) if message.commit == committed);
        let received = effects.messages.iter().filter(|message| carries_commit(&message.body)).count();
        assert_eq!((effects.is_slow, received), (is_long, if is_long { 2 } else { 0 }), "up to {end}");
        node.finish(&mut effects, true).expect("a good disk");
        assert_eq!(node.state().applied_index(), committed);
        assert!(matches!(&effects.replies[..], [(ticket, Reply::Applied(Ok(_)))] if ticket.slot == slot));
        cluster.queue.extend(effects.messages);
        cluster.tick(1);
    }
    assert_eq!(cluster.value(leader, "k0000"), None);
    cluster.assert_equal();
}
