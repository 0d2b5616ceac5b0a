//! Checks the order and the delivery guarantees of the queues.

use std::time::Duration;

use cetera_etcd::concurrency::{PriorityQueue, Queue};
use cetera_etcd::{Client, Error, Put};

use crate::clients::common::Gate;
use crate::clients::setup::{HOUR, Outcome, count, start};
use crate::programs::Implementation;

on_both_servers!(
    nested_queues_are_independent,
    consumers_that_read_ahead_keep_the_order,
    an_item_is_delivered_until_it_is_acknowledged,
    claimed_items_do_not_hide_the_others,
);

async fn nested_queues_are_independent(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    // The nested queue has more items than a consumer reads ahead.
    for batch in 0..20 {
        client.txn().then_all((0..128).map(|n| Put::new(format!("/mail/0dead/{batch}-{n}"), "dead"))).await?;
    }
    let mail = Queue::new(&client, "/mail");
    assert_eq!(mail.try_dequeue().await?, None);
    mail.enqueue("mail").await?;
    assert_eq!(mail.dequeue().await?.value, "mail");
    assert_eq!(Queue::new(&client, "/mail/0dead").dequeue().await?.value, "dead");

    let urgent = PriorityQueue::new(&client, "/urgent");
    for nested in ["/urgent/dead", "/urgent/00001"] {
        PriorityQueue::new(&client, nested).enqueue("nested", 0).await?;
    }
    urgent.enqueue("urgent", 1).await?;
    assert_eq!(urgent.dequeue().await?.value, "urgent");
    assert_eq!(urgent.try_dequeue().await?, None);

    client.work_queue("/jobs/items").enqueue("nested").await?;
    assert!(client.work_queue("/jobs").try_dequeue().await?.is_none());
    Ok(())
}

async fn consumers_that_read_ahead_keep_the_order(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    // The keys are out of order, as they are if the producers' clocks differ.
    for n in 0..40 {
        client.put(format!("queue/{}", n * 7 % 40), n.to_string()).await?;
    }
    let consumers = [Queue::new(&client, "queue"), Queue::new(&client, "queue")];
    for n in 0..60 {
        let consumer = &consumers[usize::from(n % 13 == 0)];
        assert_eq!(consumer.dequeue().await?.value, n.to_string());
        consumer.enqueue((n + 40).to_string()).await?;
    }
    Ok(())
}

async fn an_item_is_delivered_until_it_is_acknowledged(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let queue = client.work_queue("jobs").with_ttl(HOUR);
    let (dropped, ()) = tokio::try_join!(queue.dequeue(), queue.enqueue("item"))?;
    assert!(queue.try_dequeue().await?.is_none());
    drop(dropped);
    queue.dequeue().await?.release().await?;

    let gate = Gate::to(cluster[0].address()).await;
    let stranded = Client::new(&gate.endpoint)?.work_queue("jobs").with_ttl(Duration::from_secs(2)).dequeue().await?;
    gate.close();
    let job = queue.dequeue().await?;
    assert_eq!((job.item(), job.deliveries()), (stranded.item(), stranded.deliveries() + 1));
    gate.open();
    stranded.lost().await;
    assert_eq!(stranded.ack().await, Err(Error::LeaseLost));
    assert_eq!(queue.backlog().await?, 1);
    job.ack().await?;
    assert_eq!(count(&client, "jobs").await, 0);
    Ok(())
}

async fn claimed_items_do_not_hide_the_others(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let workers = [client.work_queue("jobs").with_ttl(HOUR), client.work_queue("jobs").with_ttl(HOUR)];
    for n in 0..50 {
        workers[n % 2].enqueue(n.to_string()).await?;
    }
    let mut jobs = Vec::new();
    for n in 0..50 {
        let job = workers[usize::from(n % 24 == 0)].try_dequeue().await?.ok_or("no job")?;
        assert_eq!(job.item().value, n.to_string());
        jobs.push(job);
    }
    assert!(workers[1].try_dequeue().await?.is_none());
    jobs.swap_remove(7).release().await?;
    assert_eq!(workers[1].dequeue().await?.item().value, "7");
    Ok(())
}
