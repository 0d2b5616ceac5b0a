//! Tests what stopping a member does to its clients.

use std::time::Duration;

use cetera_embed::etcd::concurrency::{Barrier, DoubleBarrier, Mutex, Queue, Session};
use cetera_embed::etcd::{Error, LeaseLost};
use cetera_embed::{Client, Options};
use cetera_testbed::process::free_address;
use tempfile::tempdir;
use tokio::task::JoinSet;

use crate::cluster::{start_all, three};
use crate::{despite_elections, put, retry, soon, start};

/// No lease expires during a test.
const TTL: Duration = Duration::from_secs(3_600);

async fn count(client: &Client, prefix: &str) -> i64 {
    soon(client.get(prefix).prefix()).await.unwrap().count
}

#[tokio::test]
async fn dropped_guards_are_released_however_the_member_stops() {
    let (dir, address) = (tempdir().unwrap(), free_address());
    // The wait for releases is bounded, so this test must not depend on the speed of the disk.
    let options = Options::new(&dir).client_url(format!("http://{address}")).flag("unsafe-no-fsync", "true");
    let mut member = start(&options).await;
    let mut live_guards = Vec::new();
    for (round, (is_graceful, uses_port)) in (1..).zip([(true, false), (false, false), (true, true), (false, true)]) {
        let client = Client::new(if uses_port { address.clone() } else { member.endpoint() }).unwrap();
        let session = Session::with_ttl(&client, TTL).await.unwrap();
        live_guards.push(Mutex::new(&session, format!("kept/{round}")).lock().await.unwrap());
        drop((
            client.mutex("dropped/own").with_ttl(TTL).lock().await.unwrap(),
            Mutex::new(&session, "dropped/shared").lock().await.unwrap(),
            client.election("dropped/election").with_ttl(TTL).campaign("me").await.unwrap(),
            client.register("dropped/instance", "", TTL).await.unwrap(),
        ));
        if is_graceful {
            // Another task keeps the releases from running at once.
            tokio::spawn(async { std::thread::sleep(Duration::from_millis(100)) });
            soon(member.shutdown()).await.unwrap();
        } else {
            drop(member);
        }
        // A late release must not reach the next member.
        client.set_endpoints(format!("unix://{}/missing", dir.path().display())).unwrap();
        member = start(&options).await;
        assert_eq!((count(&member.client(), "dropped/").await, count(&member.client(), "kept/").await), (0, round));
    }
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_release_without_a_quorum_does_not_prevent_the_shutdown() {
    let dir = tempdir().unwrap();
    let mut members = start_all(&three(&dir, "http")).await;
    let last = members.pop().unwrap();
    let session = despite_elections(async || Session::with_ttl(&last.client(), TTL).await).await;
    drop((members, session));
    soon(last.shutdown()).await.unwrap();
}

#[tokio::test]
async fn streams_and_waits_end_at_shutdown() {
    macro_rules! assert_end {
        ($($stream:ident),*) => {$(
            let first_error = async { loop { if let Err(error) = $stream.next().await.unwrap() { break error } } };
            let error = soon(first_error).await;
            assert!(error.to_string().contains("has shut down") && !error.is_transient(), "{error}");
            assert!(soon($stream.next()).await.is_none());
        )*};
    }
    let dir = tempdir().unwrap();
    let member = start(&Options::new(&dir)).await;
    let (client, second) = (member.client(), Client::new(member.endpoint()).unwrap());
    let (mut watch, mut other) = (client.watch("a").await.unwrap(), second.require_leader().watch("a").await.unwrap());
    let cache = client.cache("a").await.unwrap();
    let (mut listed, mut cached) = (client.list_watch("a"), cache.list_watch("a"));
    listed.try_next().await.unwrap();
    let leadership = client.election("election").campaign("me").await.unwrap();
    let mut observer = client.election("election").observe();
    observer.try_next().await.unwrap();
    let guard = client.mutex("waits/lock").with_ttl(TTL).lock().await.unwrap();
    let mut renewals = guard.session().lease().renewals();

    let (barrier, queue, jobs) =
        (Barrier::new(&client, "barrier"), Queue::new(&client, "q"), client.work_queue("jobs"));
    let (mutex, double) = (second.mutex("waits/lock"), DoubleBarrier::new(&client, "waits/double", 2));
    barrier.hold().await.unwrap();
    let mut waits = JoinSet::<Error>::new();
    waits.spawn(async move { barrier.wait().await.unwrap_err() });
    waits.spawn(async move { queue.dequeue().await.unwrap_err() });
    waits.spawn(async move { jobs.with_ttl(TTL).dequeue().await.unwrap_err() });
    waits.spawn(async move { mutex.with_ttl(TTL).lock().await.unwrap_err() });
    waits.spawn(async move { double.with_ttl(TTL).enter().await.unwrap_err() });
    retry(async || (count(&client, "waits/").await >= 3).then_some(()).ok_or("not all are waiting")).await;

    // The observer then looks for the next leader.
    drop(leadership);
    soon(member.shutdown()).await.unwrap();
    assert_end!(watch, other, listed, cached, observer);
    assert_eq!(soon(guard.lost()).await, LeaseLost::NotRenewed);
    while soon(renewals.next()).await.is_some() {}
    soon(waits.join_all()).await;
    soon(client.watch("a")).await.unwrap_err();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_watch_resumes_after_a_drop_but_not_after_a_shutdown() {
    let dir = tempdir().unwrap();
    let member = start(&Options::new(&dir)).await;
    let client = member.client();
    let mut old = client.watch("a").await.unwrap();
    drop(member);
    let member = start(&Options::new(&dir)).await;
    put(&member.client(), "a", "1").await;
    assert_eq!(soon(old.try_next()).await.unwrap().unwrap().kv().value, "1");

    // Canceling the shutdown changes nothing.
    tokio::select! {
        biased;
        result = member.shutdown() => result.unwrap(),
        () = async {} => {}
    }
    let member = start(&Options::new(&dir)).await;
    soon(old.try_next()).await.unwrap_err();
    let mut new = soon(client.watch("a")).await.unwrap();
    put(&member.client(), "a", "2").await;
    assert_eq!(soon(new.try_next()).await.unwrap().unwrap().kv().value, "2");
    soon(client.mutex("lock").lock()).await.unwrap().unlock().await.unwrap();
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_client_with_another_endpoint_keeps_its_watch() {
    let dir = tempdir().unwrap();
    let mut members = start_all(&three(&dir, "http")).await;
    let client = members[0].client();
    let mut watch = despite_elections(async || client.watch("a").await).await;
    client.set_endpoints([members[0].endpoint(), members[1].endpoint()]).unwrap();
    soon(members.remove(0).shutdown()).await.unwrap();
    put(&client, "a", "1").await;
    assert_eq!(soon(watch.try_next()).await.unwrap().unwrap().kv().value, "1");
}

/// Polls and cancels calls until `is_reached` holds, so that the last one is canceled after that effect.
async fn cancel_until<F: Future>(call: impl Fn() -> F, is_reached: impl AsyncFn() -> bool) -> Option<F::Output> {
    while !is_reached().await {
        tokio::select! {
            biased;
            output = call() => return Some(output),
            () = async {} => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
    None
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn shutdown_waits_for_the_item_of_a_canceled_dequeue() {
    let dir = tempdir().unwrap();
    let options = Options::new(&dir).flag("unsafe-no-fsync", "true");
    let mut member = start(&options).await;
    for (prefix, before) in [("q/", 1), ("jobs/.claims/", 0)] {
        let client = member.client();
        let (queue, jobs) = (Queue::new(&client, "q"), client.work_queue("jobs").with_ttl(TTL));
        tokio::try_join!(queue.enqueue("item"), jobs.enqueue("item")).unwrap();
        let dequeue =
            async || if prefix == "q/" { queue.dequeue().await.is_ok() } else { jobs.dequeue().await.is_ok() };
        let received = soon(cancel_until(dequeue, async || count(&client, prefix).await != before)).await;
        soon(member.shutdown()).await.unwrap();
        // A late release must not reach the next member.
        client.set_endpoints(format!("unix://{}/missing", dir.path().display())).unwrap();
        member = start(&options).await;
        assert!(received == Some(true) || count(&member.client(), prefix).await == before, "{prefix}");
    }
}

#[tokio::test]
async fn a_job_does_not_wait_for_a_member_that_has_shut_down() {
    let dir = tempdir().unwrap();
    let member = start(&Options::new(&dir)).await;
    let jobs = member.client().work_queue("jobs");
    jobs.enqueue("item").await.unwrap();
    let job = soon(jobs.dequeue()).await.unwrap();
    soon(member.shutdown()).await.unwrap();
    assert!(soon(job.ack()).await.unwrap_err().to_string().contains("has shut down"));
}
