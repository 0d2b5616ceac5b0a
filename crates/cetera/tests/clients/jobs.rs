//! Checks the work queue under contention, cancellation and outages, and its complete worker.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use cetera_etcd::concurrency::{Job, PriorityQueue, Queue, WorkQueue};
use cetera_etcd::{Client, Compare, Delete, Error, Put};
use cetera_testbed::Cluster;
use cetera_testbed::cluster::try_settle;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::clients::common::{Gate, until};
use crate::clients::setup::{HOUR, Outcome, cancel_after, canceling, count, restore_snapshot, save_snapshot, start};
use crate::programs::Implementation;

on_both_servers!(
    a_job_costs_a_few_writes_however_many_workers_wait,
    dead_workers_in_the_line_are_overtaken,
    a_stalled_server_does_not_wake_every_idle_worker,
    a_job_that_outlasts_its_claim_runs_once,
    workers_wait_while_the_quota_is_exceeded,
    a_restored_claim_is_released,
    dequeues_make_progress_in_a_select_loop,
    a_canceled_dequeue_counts_no_delivery,
    an_older_worker_shares_the_queue,
    failed_jobs_are_retried_and_then_set_aside,
    a_worker_limits_its_jobs_and_finishes_them_at_shutdown,
    a_shutdown_leaves_no_claim_and_counts_no_delivery,
    a_worker_keeps_its_claim_through_a_long_outage,
);

const SHORT_TTL: Duration = Duration::from_secs(2);

async fn await_count(client: &Client, prefix: &str, expected: i64) {
    until(prefix, async || count(client, prefix).await == expected).await;
}

async fn log_index(cluster: &Cluster, client: &Client) -> Outcome<u64> {
    Ok(client.member_at(cluster[0].address())?.status().await?.raft_index)
}

async fn a_job_costs_a_few_writes_however_many_workers_wait(kind: Implementation) -> Outcome {
    const WORKERS: i64 = 500;
    let (cluster, client) = start(kind, 1).await?;
    let (mut workers, (done, mut finished)) = (JoinSet::new(), mpsc::unbounded_channel());
    for _ in 0..WORKERS {
        let (queue, done) = (client.work_queue("jobs").with_ttl(HOUR), done.clone());
        workers.spawn(async move { while done.send(async { queue.dequeue().await?.ack().await }.await).is_ok() {} });
    }
    await_count(&client, "jobs/.idle/", WORKERS).await;
    let queue = client.work_queue("jobs");
    for (rounds, burst) in [(20, 1), (1, 100)] {
        let before = log_index(&cluster, &client).await?;
        for _ in 0..rounds {
            let producers = (0..burst).map(|_| queue.clone()).map(|queue| async move { queue.enqueue("item").await });
            producers.collect::<JoinSet<_>>().join_all().await.into_iter().collect::<Result<(), Error>>()?;
            for _ in 0..burst {
                finished.recv().await.ok_or("the workers have stopped")??;
            }
        }
        await_count(&client, "jobs/.idle/", WORKERS).await;
        let writes = (log_index(&cluster, &client).await? - before) / (rounds * burst);
        assert!(writes <= 10, "{writes} writes per job in bursts of {burst}");
    }
    Ok(())
}

async fn a_stalled_server_does_not_wake_every_idle_worker(kind: Implementation) -> Outcome {
    const WORKERS: i64 = 50;
    let (cluster, client) = start(kind, 1).await?;
    // This place belongs to no worker, so the item stays unclaimed until the server is paused.
    client.put("jobs/.idle/0", "").await?;
    let queues = (0..WORKERS).map(|_| client.work_queue("jobs").with_ttl(HOUR));
    let mut workers: JoinSet<_> = queues.map(|queue| async move { queue.dequeue().await }).collect();
    await_count(&client, "jobs/.idle/", WORKERS + 1).await;
    let (before, mut items) = (log_index(&cluster, &client).await?, client.watch("jobs/.items/").prefix().await?);
    client.work_queue("jobs").enqueue("item").await?;
    items.try_next().await?;
    cluster[0].pause();
    // This timeout is longer than any worker's patience.
    until("a read times out", async || client.with_timeout(SHORT_TTL).get("key").await.is_err()).await;
    cluster[0].resume();
    let _job = workers.join_next().await.ok_or("no workers")???;
    await_count(&client, "jobs/.idle/", WORKERS - 1).await;
    let writes = log_index(&cluster, &client).await? - before;
    assert!(writes < WORKERS as u64 / 2, "{writes} writes");
    Ok(())
}

async fn dead_workers_in_the_line_are_overtaken(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let (gate, mut dead) = (Gate::to(cluster[0].address()).await, JoinSet::new());
    let unreachable = Client::new(&gate.endpoint)?;
    for _ in 0..3 {
        let queue = unreachable.work_queue("jobs").with_ttl(HOUR);
        dead.spawn(async move { queue.dequeue().await });
    }
    await_count(&client, "jobs/.idle/", 3).await;
    gate.close();
    let queue = client.work_queue("jobs");
    let producing = async {
        await_count(&client, "jobs/.idle/", 4).await;
        queue.enqueue("item").await
    };
    let (job, ()) = tokio::try_join!(queue.dequeue(), producing)?;
    assert_eq!(count(&client, "jobs/.idle/").await, 0, "the next item does not wait for them");
    job.ack().await?;

    // A single worker keeps the order, even if there is an item for each place before its own.
    client.txn().then_all((0..3).map(|n| Put::new(format!("jobs/.idle/0000000000000000001-{n}"), ""))).await?;
    let producing = async {
        await_count(&client, "jobs/.idle/", 4).await;
        client.txn().then_all((0..5).map(|n| Put::new(format!("jobs/.items/{n}"), n.to_string()))).await
    };
    assert_eq!(tokio::try_join!(queue.dequeue(), producing)?.0.item().value, "0");
    Ok(())
}

async fn a_job_that_outlasts_its_claim_runs_once(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let gate = Gate::to(cluster[0].address()).await;
    let queue = Client::new(&gate.endpoint)?.work_queue("jobs").with_ttl(SHORT_TTL);
    queue.enqueue("item").await?;
    let job = queue.dequeue().await?;
    gate.close();
    let recovering = async {
        await_count(&client, "jobs/.claims/", 0).await;
        gate.open();
    };
    assert_eq!(tokio::join!(job.ack(), recovering).0, Ok(()));
    assert_eq!(count(&client, "jobs").await, 0);

    // Another worker has the claim, as after a restore that has repeated the revisions.
    queue.enqueue("item").await?;
    let (job, lease) = (queue.dequeue().await?, client.lease(HOUR).await?);
    client.put(job.item().key_str().replace(".items", ".claims"), "").lease(&lease).await?;
    assert_eq!(job.ack().await, Err(Error::LeaseLost));
    client.delete("jobs/").prefix().await?;

    // Another worker has claimed and finished the item.
    queue.enqueue("item").await?;
    let job = queue.dequeue().await?;
    client.delete("jobs/.claims/").prefix().await?;
    client.work_queue("jobs").dequeue().await?.ack().await?;
    assert_eq!(job.ack().await, Err(Error::LeaseLost));
    Ok(())
}

async fn workers_wait_while_the_quota_is_exceeded(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    cluster[0].start_with(&["--quota-backend-bytes=2000000"]);
    try_settle(&cluster).await?;
    let queue = client.work_queue("jobs").with_ttl(HOUR);
    queue.enqueue("first").await?;
    while client.put("filler", vec![b'x'; 100_000]).await != Err(Error::NoSpace) {}
    let mut dequeue = std::pin::pin!(queue.dequeue());
    let before = log_index(&cluster, &client).await?;
    assert!(timeout(Duration::from_secs(2), &mut dequeue).await.is_err());
    assert!(log_index(&cluster, &client).await? < before + 20, "the worker does not retry in a tight loop");

    cluster[0].start_with(&["--quota-backend-bytes=100000000"]);
    try_settle(&cluster).await?;
    for alarm in client.alarms().await? {
        client.disarm(alarm).await?;
    }
    let job = dequeue.await?;
    assert_eq!((&*job.item().value_str(), job.deliveries()), ("first", 1));
    Ok(())
}

async fn a_restored_claim_is_released(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let queue = client.work_queue("jobs");
    queue.enqueue("item").await?;
    let job = queue.dequeue().await?;
    save_snapshot(&cluster);
    job.ack().await?;
    restore_snapshot(kind, &cluster, &[]).await?;
    assert_eq!(Client::new(cluster.endpoints())?.work_queue("jobs").dequeue().await?.deliveries(), 2);
    drop(queue);
    Ok(())
}

async fn dequeues_make_progress_in_a_select_loop(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let (jobs, plain) = (client.work_queue("jobs"), Queue::new(&client, "plain"));
    let urgent = PriorityQueue::new(&client, "urgent");
    for item in ["a", "b", "c"] {
        let (job, ()) = tokio::try_join!(canceling(async || jobs.dequeue().await), jobs.enqueue(item))?;
        assert_eq!((&*job.item().value_str(), job.deliveries()), (item, 1));
        job.ack().await?;
        assert_eq!(tokio::try_join!(canceling(async || plain.dequeue().await), plain.enqueue(item))?.0.value, item);
        assert_eq!(
            tokio::try_join!(canceling(async || urgent.dequeue().await), urgent.enqueue(item, 1))?.0.value,
            item
        );
    }
    Ok(())
}

async fn a_canceled_dequeue_counts_no_delivery(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let (impatient, other) = (client.work_queue("jobs").with_ttl(HOUR), client.work_queue("jobs").with_ttl(HOUR));
    other.enqueue("item").await?;
    for delivery in 1..=3 {
        cancel_after(impatient.dequeue(), async || count(&client, "jobs/.claims/").await > 0).await;
        let job = other.dequeue().await?;
        assert_eq!(job.deliveries(), delivery);
        job.release().await?;
    }
    other.dequeue().await?.ack().await?;
    assert_eq!(count(&client, "jobs").await, 0);
    Ok(())
}

/// Sends the requests of a worker from version 0.1.0. Returns its count of the deliveries, if it claimed the item.
async fn work_as_older_version(client: &Client, succeeds: bool) -> Outcome<Option<i64>> {
    let item = client.get("jobs/.items/").prefix().await?.first().ok_or("no item")?.key_str().into_owned();
    let [claim, deliveries] = [".claims", ".deliveries"].map(|kind| item.replace(".items", kind));
    let lease = client.lease(HOUR).await?;
    let txn = client.txn().when_all([Compare::exists(&item), Compare::missing(&claim)]);
    if !txn.then_all([Put::new(&claim, "").lease(&lease), Put::new(&deliveries, "")]).await?.succeeded {
        return Ok(None);
    }
    let count = client.get(&deliveries).await?.first().map(|kv| kv.version);
    if succeeds {
        client.txn().then_all([item, claim, deliveries].map(Delete::new)).await?;
    }
    lease.revoke().await?;
    Ok(count)
}

async fn an_older_worker_shares_the_queue(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let queue = client.work_queue("jobs");
    queue.enqueue("item").await?;
    assert_eq!(work_as_older_version(&client, false).await?, Some(1));
    let job = queue.dequeue().await?;
    assert_eq!((job.deliveries(), work_as_older_version(&client, true).await?), (2, None));
    job.retry_after(HOUR).await?;
    assert_eq!(work_as_older_version(&client, true).await?, None, "the delay applies to it too");
    client.delete("jobs/.claims/").prefix().await?;
    assert_eq!(work_as_older_version(&client, true).await?, Some(3));
    assert_eq!(count(&client, "jobs").await, 0);
    Ok(())
}

async fn failed_jobs_are_retried_and_then_set_aside(kind: Implementation) -> Outcome {
    const DELAY: Duration = Duration::from_millis(100);
    let (_cluster, client) = start(kind, 1).await?;
    let (queue, (attempted, mut attempts)) = (client.work_queue("jobs"), mpsc::unbounded_channel());
    // This item has crashed its workers.
    queue.enqueue("crashes").await?;
    for _ in 0..3 {
        queue.dequeue().await?.release().await?;
    }
    for item in ["fails", "panics", "recovers"] {
        queue.enqueue(item).await?;
    }
    let handler = move |job: Arc<Job>| {
        let item = job.item().value_str().into_owned();
        attempted.send((item.clone(), Instant::now())).expect("the test is running");
        async move {
            match &*item {
                "panics" => panic!("a deliberate panic"),
                "recovers" if job.deliveries() == 2 => Ok(()),
                _ => Err("a deliberate failure"),
            }
        }
    };
    let watcher = client.clone();
    let drained = async move { await_count(&watcher, "jobs/.items/", 0).await };
    queue.run(handler).retry_delay(DELAY).max_attempts(3).shutdown_on(drained).await?;

    let attempts: Vec<_> = std::iter::from_fn(|| attempts.try_recv().ok()).collect();
    let times = |item| attempts.iter().filter(|(name, _)| name == item).map(|(_, at)| *at).collect::<Vec<_>>();
    assert_eq!(["crashes", "fails", "panics", "recovers"].map(|item| times(item).len()), [0, 3, 3, 2]);
    let failures = times("fails");
    assert!(failures[1] - failures[0] >= DELAY && failures[2] - failures[1] >= 2 * DELAY);
    let dead = client.work_queue("jobs/dead");
    for item in ["crashes", "fails", "panics"] {
        let job = dead.dequeue().await?;
        assert_eq!((&*job.item().value_str(), job.deliveries()), (item, 1));
        job.ack().await?;
    }
    await_count(&client, "jobs", 0).await;
    Ok(())
}

async fn a_worker_limits_its_jobs_and_finishes_them_at_shutdown(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let queue = client.work_queue("jobs");
    let idle = |queue: &WorkQueue| queue.run(|_| async { Ok::<(), Error>(()) });
    for invalid in [idle(&queue).concurrency(0), idle(&queue).max_attempts(0), idle(&queue).dead_letter("jobs")] {
        assert!(matches!(invalid.await, Err(Error::Invalid(_))));
    }
    for n in 0..10 {
        queue.enqueue(n.to_string()).await?;
    }
    let shared = Arc::new((AtomicUsize::new(0), Semaphore::new(0)));
    let ((started, permits), for_handler, (stop, stopped)) = (&*shared, Arc::clone(&shared), oneshot::channel());
    let handler = move |_| {
        let shared = Arc::clone(&for_handler);
        async move {
            shared.0.fetch_add(1, Ordering::SeqCst);
            shared.1.acquire().await.map(|permit| permit.forget())
        }
    };
    let worker = tokio::spawn(queue.run(handler).concurrency(3).shutdown_on(stopped).into_future());
    until("three jobs run", async || started.load(Ordering::SeqCst) == 3).await;
    permits.add_permits(1);
    until("a fourth job runs", async || started.load(Ordering::SeqCst) == 4).await;
    assert_eq!(count(&client, "jobs/.claims/").await, 3);

    stop.send(()).expect("the worker is running");
    assert!(queue.backlog().await? == 9 && !worker.is_finished());
    permits.add_permits(10);
    worker.await??;
    assert_eq!((queue.backlog().await?, started.load(Ordering::SeqCst)), (6, 4));
    assert_eq!(count(&client, "jobs/.deliveries/").await, 0);
    Ok(())
}

async fn a_shutdown_leaves_no_claim_and_counts_no_delivery(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let queue = client.work_queue("jobs").with_ttl(HOUR);
    for _ in 0..100 {
        queue.enqueue("item").await?;
    }
    for _ in 0..10 {
        // A late signal lets a round empty the queue, and the next round needs an item to claim.
        queue.enqueue("item").await?;
        // The signal arrives at about the same time as the claim's response.
        let mut claims = client.watch("jobs/.claims/").prefix().only_puts().await?;
        let claimed = async move { claims.next().await };
        queue.run(|_| async { Ok::<(), Error>(()) }).concurrency(8).shutdown_on(claimed).await?;
        assert_eq!(count(&client, "jobs/.deliveries/").await + count(&client, "jobs/.claims/").await, 0);
    }
    Ok(())
}

async fn a_worker_keeps_its_claim_through_a_long_outage(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let (queue, (events, mut seen)) = (client.work_queue("jobs").with_ttl(2 * SHORT_TTL), mpsc::unbounded_channel());
    queue.enqueue("item").await?;
    let handler = move |job: Arc<Job>| {
        let events = events.clone();
        async move {
            events.send("started")?;
            job.lost().await;
            events.send("lost")?;
            std::future::pending::<Result<(), mpsc::error::SendError<&str>>>().await
        }
    };
    let _worker = JoinSet::from_iter([queue.run(handler).concurrency(2).into_future()]);
    assert_eq!(seen.recv().await, Some("started"));
    cluster.kill_all();
    assert_eq!(seen.recv().await, Some("lost"));
    try_settle(cluster.start_all()).await?;
    // This lease expires after the claim's would have.
    client.put("clock", "").ttl(3 * SHORT_TTL).await?;
    await_count(&client, "clock", 0).await;
    assert!(seen.is_empty() && count(&client, "jobs/.claims/").await == 1);
    Ok(())
}

#[test]
fn a_full_dead_letter_queue_does_not_delay_other_jobs() {
    crate::clients::setup::run(async {
        let (cluster, client) = start(Implementation::Cetera, 1).await?;
        let mut limit = std::process::Command::new(env!("CARGO_BIN_EXE_cetera"));
        limit.args(["limit", "set", "--prefix=jobs/dead/", "--keys=1", "--endpoints", cluster[0].address()]);
        cetera_testbed::shell::succeed(&mut limit);
        let queue = client.work_queue("jobs");
        for item in ["fails", "fails", "fails", "succeeds"] {
            queue.enqueue(item).await?;
        }
        let handler = |job: Arc<Job>| async move { if job.item().value == "fails" { Err("failed") } else { Ok(()) } };
        let _worker = JoinSet::from_iter([queue.run(handler).max_attempts(1).into_future()]);
        await_count(&client, "jobs/.items/", 2).await;
        assert_eq!(count(&client, "jobs/dead/.items/").await, 1);
        Ok(())
    });
}

/// The client recognizes a rate limit by the server's message.
#[test]
fn an_acknowledgment_waits_for_a_rate_limit() {
    crate::clients::setup::run(async {
        let (cluster, client) = start(Implementation::Cetera, 1).await?;
        let queue = client.work_queue("jobs");
        queue.enqueue("item").await?;
        let job = queue.dequeue().await?;
        let mut limit = std::process::Command::new(env!("CARGO_BIN_EXE_cetera"));
        limit.args([
            "limit",
            "set",
            "--client=127.0.0.1",
            "--writes-per-second=1",
            "--endpoints",
            cluster[0].address(),
        ]);
        cetera_testbed::shell::succeed(&mut limit);
        until("the limit rejects a write", async || client.put("filler", "").await.is_err()).await;
        Ok(job.ack().await?)
    });
}
