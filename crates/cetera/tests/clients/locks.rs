//! Checks that holders notice a lost lock, and that nested names are independent.

use std::time::Duration;

use cetera_etcd::concurrency::{DoubleBarrier, RwLock};
use cetera_etcd::{Client, Error, LeaseLost};
use tokio::time::timeout;

use crate::clients::common::{Gate, until};
use crate::clients::setup::{HOUR, Outcome, count, start};
use crate::programs::Implementation;

on_both_servers!(
    every_guard_notices_a_deleted_key,
    a_deposed_leader_can_campaign_again,
    nested_locks_and_elections_are_independent,
    a_leasing_write_keeps_waiting_after_a_compaction,
);

async fn every_guard_notices_a_deleted_key(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let mutex = client.mutex("mutex").lock().await?;
    let (reader, writer) = (RwLock::new(&client, "r").read().await?, RwLock::new(&client, "w").write().await?);
    let barrier = DoubleBarrier::new(&client, "barrier", 1).enter().await?;
    let leader = client.election("election").campaign("a").await?;
    let (lost, proclaimed) = tokio::join!(timeout(Duration::from_millis(200), leader.lost()), leader.proclaim("b"));
    assert!(lost.is_err() && proclaimed.is_ok());

    client.delete("").prefix().await?;
    let recreated = client.put(mutex.key(), "").lease(mutex.session()).await?;
    client.compact(recreated.revision()).await?;
    for reason in [leader.lost().await, mutex.lost().await, reader.lost().await, barrier.lost().await] {
        assert_eq!(reason, LeaseLost::Ended);
    }
    until("lost() completes despite cancellation", async || timeout(Duration::ZERO, writer.lost()).await.is_ok()).await;
    assert!(leader.session().is_alive());
    Ok(())
}

async fn a_deposed_leader_can_campaign_again(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let election = client.election("election");
    let first = election.campaign("a").await?;
    client.delete(first.key()).await?;
    first.lost().await;
    let second = election.campaign("b").await?;
    client.revoke_lease(second.session()).await?;
    second.lost().await;
    let third = election.campaign("c").await?;
    drop((first, second));
    Ok(third.resign().await?)
}

async fn nested_locks_and_elections_are_independent(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let _nested = (client.mutex("a/b").lock().await?, client.mutex("a/write").lock().await?);
    let writer = RwLock::new(&client, "a").write().await?;
    assert_eq!(client.mutex("a").try_lock().await.err(), Some(Error::Locked));
    writer.unlock().await?;
    let outer = client.mutex("a").try_lock().await?;
    let _newer = client.mutex("a/c").lock().await?;
    assert_eq!(client.mutex("a").try_lock().await.err(), Some(Error::Locked));
    let mutex = client.mutex("a");
    let waiting = tokio::spawn(async move { mutex.lock().await });
    until("the waiter joins", async || count(&client, "a/").await == 5).await;
    let held_at = client.put("marker", "").await?.revision();
    outer.unlock().await?;
    assert!(waiting.await??.header().revision > held_at);

    let _nested = client.election("e/f").campaign("inner").await?;
    let election = client.election("e");
    assert_eq!(election.leader().await, Err(Error::NoElected));
    let _outer = election.campaign("outer").await?;
    assert_eq!(election.observe().try_next().await?.ok_or("no leader")?.value, "outer");
    assert_eq!(election.leader().await?.value, "outer");
    Ok(())
}

async fn a_leasing_write_keeps_waiting_after_a_compaction(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    // This key stands for an owner that is slow to evict its cached value.
    client.put("leasing/key", "").ttl(HOUR).await?;
    let gate = Gate::to(cluster[0].address()).await;
    let writer = Client::builder(&gate.endpoint).wait_for_connection().build()?.leasing("leasing/", HOUR).await?;
    let writing = tokio::spawn(writer.put("key", "new").into_future());
    let watchers = || cetera_testbed::calls::http_get(cluster[0].address(), "/metrics").unwrap_or_default();
    until("the writer waits", async || watchers().contains("mvcc_watcher_total 2")).await;
    gate.close();
    client.put("other", "").await?;
    client.compact(client.put("other", "").await?.revision()).await?;
    let mut events = client.watch("leasing/key").await?;
    gate.open();
    assert!(events.try_next().await?.is_some_and(|event| event.is_modify()), "the writer revokes the key again");
    let evicted_at = client.delete("leasing/key").await?.revision();
    assert!(writing.await??.revision() > evicted_at);
    Ok(())
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_waiter_keeps_its_place_under_a_rate_limit() {
    crate::clients::setup::run(async {
        let (cluster, client) = start(Implementation::Cetera, 1).await?;
        let (held, mutex) = (client.mutex("lock").lock().await?, client.mutex("lock"));
        let waiter = tokio::spawn(async move { mutex.lock().await });
        until("the waiter has joined", async || count(&client, "lock/").await == 2).await;
        let mut limit = std::process::Command::new(env!("CARGO_BIN_EXE_cetera"));
        limit.args(["limit", "set", "--client=127.0.0.1", "--reads-per-second=1", "--endpoints", cluster[0].address()]);
        cetera_testbed::shell::succeed(&mut limit);
        until("the limit rejects a read", async || client.get("filler").await.is_err()).await;
        held.unlock().await?;
        Ok(waiter.await??.unlock().await?)
    });
}
