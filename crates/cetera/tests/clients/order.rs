//! Checks that the item of a canceled dequeue keeps its place, for its own consumer and for others.

use cetera_etcd::concurrency::{PriorityQueue, Queue};
use cetera_etcd::{Client, Error, KeyValue};

use crate::clients::common::until;
use crate::clients::setup::{Outcome, cancel_after, count, start};
use crate::programs::Implementation;

on_both_servers!(a_slow_handler_does_not_reorder_a_queue, a_returned_item_survives_a_new_one_of_its_priority);

/// Polls a dequeue until it has removed an item, but not until it delivers that item.
async fn remove_one(client: &Client, dequeue: impl Future<Output = Result<KeyValue, Error>>) {
    let before = count(client, "queue/").await;
    cancel_after(dequeue, async || count(client, "queue/").await != before).await;
}

async fn a_slow_handler_does_not_reorder_a_queue(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let [queue, other, dropped] = [(); 3].map(|()| Queue::new(&client, "queue"));
    for item in ["a", "b", "c"] {
        client.put(format!("queue/{item}"), item).await?;
    }
    remove_one(&client, queue.dequeue()).await;
    remove_one(&client, dropped.dequeue()).await;
    drop(dropped);
    until("the items are back", async || count(&client, "queue/").await == 3).await;
    for (consumer, key) in [(&other, "queue/a"), (&queue, "queue/b"), (&other, "queue/c")] {
        assert_eq!(consumer.dequeue().await?.key, key);
    }
    Ok(())
}

async fn a_returned_item_survives_a_new_one_of_its_priority(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let queue = PriorityQueue::new(&client, "queue");
    for is_go_producer in [true, false] {
        let dropped = PriorityQueue::new(&client, "queue");
        queue.enqueue("a", 1).await?;
        remove_one(&client, dropped.dequeue()).await;
        let first = "queue/00001/0000000000000000";
        let txn = client.txn().when(cetera_etcd::Compare::missing(first)).then(cetera_etcd::Put::new(first, "b"));
        let has_taken_its_place = is_go_producer && txn.await?.succeeded;
        if !has_taken_its_place {
            queue.enqueue("b", 1).await?;
        }
        drop(dropped);
        until("the item is back", async || count(&client, "queue/").await == 2).await;
        let items = [queue.dequeue().await?.value, queue.dequeue().await?.value];
        assert_eq!(items, if has_taken_its_place { ["b", "a"] } else { ["a", "b"] });
    }
    Ok(())
}
