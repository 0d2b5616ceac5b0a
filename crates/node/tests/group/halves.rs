//! What others wait for is there halfway through a step.

use cetera_node::event::{Effects, Event};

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
