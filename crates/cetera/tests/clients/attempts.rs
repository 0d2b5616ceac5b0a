//! Checks the fences of repeated acquisitions, permanent failures, and the cost of items that wait for a retry.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cetera_etcd::concurrency::Job;
use cetera_etcd::{Client, Error, LeaseLost, Put};
use cetera_rng::Rng;
use tokio::sync::{mpsc, oneshot};

use crate::clients::relay::Relay;
use crate::clients::setup::{HOUR, Outcome, count, restore_snapshot, save_snapshot, start};
use crate::programs::Implementation;

on_both_servers!(
    an_earlier_attempt_has_no_effect_on_the_retry,
    a_fence_stays_false_when_a_restore_repeats_its_revision,
    a_permanent_failure_is_not_retried,
    #[ignore = "slow: run ./scripts/test --long"]
    delayed_items_add_no_cost_and_keep_their_places,
);

async fn an_earlier_attempt_has_no_effect_on_the_retry(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let (queue, (started, mut attempts)) = (client.work_queue("jobs").with_ttl(HOUR), mpsc::unbounded_channel());
    queue.enqueue("item").await?;
    let handler = move |job| {
        let (succeed, result) = oneshot::channel::<()>();
        started.send((job, succeed)).expect("the test is running");
        result
    };
    let worker = tokio::spawn(queue.run(handler).retry_delay(Duration::from_millis(10)).until_empty().into_future());
    let (first, _) = attempts.recv().await.ok_or("no attempt")?;
    let (second, succeed) = attempts.recv().await.ok_or("no retry")?;
    assert!(!client.txn().when(first.is_owner()).await?.succeeded);
    assert_eq!((first.lost().await, first.fail_permanently().await), (LeaseLost::Ended, Err(Error::LeaseLost)));
    assert_eq!(Arc::into_inner(first).ok_or("the job is shared")?.release().await, Err(Error::LeaseLost));
    assert!(client.txn().when(second.is_owner()).await?.succeeded);
    succeed.send(()).expect("the handler is running");
    Ok(worker.await??)
}

async fn a_fence_stays_false_when_a_restore_repeats_its_revision(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let mutex = client.mutex("lock").with_ttl(HOUR);
    mutex.lock().await?.unlock().await?;
    save_snapshot(&cluster);
    let mut fences = Vec::new();
    for _ in 0..3 {
        let guard = mutex.lock().await?;
        fences.push(guard.is_owner());
        guard.unlock().await?;
    }
    let first = mutex.lock().await?;
    fences.push(first.is_owner());
    restore_snapshot(kind, &cluster, &[]).await?;
    first.lost().await;
    let second = mutex.lock().await?;
    for fence in fences {
        assert!(!client.txn().when(fence).await?.succeeded);
    }
    Ok(second.unlock().await?)
}

async fn a_permanent_failure_is_not_retried(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let queue = client.work_queue("jobs").with_ttl(HOUR);
    for item in ["dequeued", "ok", "error"] {
        queue.enqueue(item).await?;
    }
    queue.dequeue().await?.fail_permanently().await?;
    let handler = |job: Arc<Job>| async move {
        job.fail_permanently().await?;
        if job.item().value == "ok" { Ok(()) } else { Err(Error::Canceled) }
    };
    queue.run(handler).retry_delay(HOUR).dead_letter("failed").until_empty().await?;
    assert_eq!((count(&client, "jobs/dead/.items/").await, count(&client, "failed/.items/").await), (1, 2));
    assert_eq!(count(&client, "jobs/.claims/").await + count(&client, "jobs/.deliveries/").await, 0);
    Ok(())
}

async fn delayed_items_add_no_cost_and_keep_their_places(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let relay = Relay::to(cluster[0].address()).await?;
    let relayed = Client::new(&relay.endpoint)?;
    let queue = relayed.work_queue("jobs").with_ttl(HOUR);
    let cost = async || {
        queue.enqueue("new").await?;
        queue.dequeue().await?.ack().await.map(|()| relay.take_bytes())
    };
    let before = cost().await?.min(cost().await?);

    // Every release leaves these keys for a delayed item. Some IDs share a revision.
    let (mut delayed, mut rng, mut revision) = (Vec::new(), Rng::new(1), 10);
    while delayed.len() < 1000 {
        let ids: Vec<_> = (0..rng.within(1, 12)).map(|_| format!("{revision:019}-{:016x}", rng.next_u64())).collect();
        let keys = ids.iter().flat_map(|id| ["items", "claims"].map(|kind| format!("jobs/.{kind}/{id}")));
        revision = client.txn().then_all(keys.map(|key| Put::new(key, ""))).await?.revision();
        delayed.extend(ids);
    }
    let (first, later) = (cost().await?, cost().await?.min(cost().await?));
    assert!(first < 10 * before && later < 2 * before, "{before} bytes per job, then {first}, then {later}");

    // Delays end in any order, and a backlog that exceeds the window follows them.
    let mut available = BTreeMap::new();
    rng.shuffle(&mut delayed);
    for round in 0..150 {
        let mut ids = delayed.split_off(delayed.len() - if round < 100 && rng.chance(25) { 3 } else { 0 });
        for id in &ids {
            client.delete(format!("jobs/.claims/{id}")).await?;
        }
        if (100..106).contains(&round) {
            ids = (0..95).map(|n| format!("{:019}-{n:016x}", revision + round)).collect();
            client.txn().then_all(ids.iter().map(|id| Put::new(format!("jobs/.items/{id}"), ""))).await?;
        }
        available.extend(ids.into_iter().map(|id| (format!("jobs/.items/{id}"), rng.chance(20))));
        let handle = if rng.chance(5) { client.work_queue("jobs").with_ttl(HOUR) } else { queue.clone() };
        let (job, (expected, fails)) = (handle.try_dequeue().await?, available.pop_first().unzip());
        assert_eq!(job.as_ref().map(|job| job.item().key_str().into_owned()), expected, "round {round}");
        match job {
            Some(job) if fails == Some(true) => job.retry_after(HOUR).await?,
            Some(job) => job.ack().await?,
            None => {}
        }
    }
    Ok(())
}
