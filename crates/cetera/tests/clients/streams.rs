//! Checks that streams and waits survive cancellation, and that long-lived copies keep only live data.

use std::collections::BTreeMap;
use std::time::Duration;

use cetera_etcd::raw::RetryPolicy;
use cetera_etcd::raw::proto::etcdserverpb::SnapshotRequest;
use cetera_etcd::raw::proto::services::MethodId;
use cetera_etcd::{Bytes, Change, Client, Put};

use crate::clients::common::until;
use crate::clients::setup::{Outcome, canceling, count, poll_once, start};
use crate::programs::Implementation;

on_both_servers!(
    streams_make_progress_although_next_is_always_canceled,
    a_stream_does_not_time_out_while_another_branch_runs,
    a_canceled_lock_or_campaign_leaves_the_queue,
    a_cache_bounds_its_history_by_size,
    local_copies_do_not_keep_their_responses,
);

async fn streams_make_progress_although_next_is_always_canceled(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let mut watcher = client.watch("k/").prefix().await?;
    let keys = ["k/1", "k/2", "k/3"];
    client.txn().then_all(keys.map(|key| Put::new(key, ""))).await?;
    let (mut pages, mut stream) = (client.get("k/").prefix().pages(1), client.get("k/").prefix().stream());
    for key in keys {
        assert_eq!(canceling(async || watcher.try_next().await).await?.ok_or("no event")?.kv().key, key);
        assert_eq!(canceling(async || pages.try_next().await).await?.ok_or("no page")?.kvs[0].key, key);
        assert_eq!(canceling(async || stream.try_next().await).await?.ok_or("no key")?.key, key);
    }
    assert_eq!(canceling(async || pages.next().await).await, None);

    let cache = client.cache("k/").await?;
    let (mut listed, mut cached) = (client.list_watch("k/"), cache.list_watch(""));
    for is_listing in [true, false] {
        let changes = [canceling(async || listed.next().await).await, canceling(async || cached.next().await).await];
        for change in changes {
            assert_eq!(matches!(change.ok_or("no change")??, Change::All(_)), is_listing);
        }
        client.put("k/1", "").await?;
    }

    let (mut leaders, mut instances) = (client.election("e").observe(), client.service("s").changes());
    assert!(poll_once(leaders.next()).await.is_none() && poll_once(instances.next()).await.is_none());
    let leader = client.election("e").with_ttl(Duration::from_secs(3)).campaign("a").await?;
    client.service("s").add("a:1").await?;
    let mut renewals = leader.session().lease().renewals();
    assert_eq!(canceling(async || leaders.try_next().await).await?.ok_or("no leader")?.value, "a");
    assert!(canceling(async || instances.try_next().await).await?.is_some());
    assert!(canceling(async || renewals.next().await).await.is_some());

    // The snapshot ends with an error unless its checksum matches.
    let mut snapshot = client.member_at(cluster[0].address())?.snapshot().await?;
    while canceling(async || snapshot.try_next().await).await?.is_some() {}
    let mut parts = client.call_in_parts_raw(MethodId::Snapshot, RetryPolicy::Yes, &SnapshotRequest {}).await?;
    while canceling(async || parts.next_message().await).await?.is_some() {}
    Ok(())
}

async fn a_stream_does_not_time_out_while_another_branch_runs(kind: Implementation) -> Outcome {
    const TIMEOUT: Duration = Duration::from_secs(2);
    let (cluster, client) = start(kind, 1).await?;
    let _leader = client.election("e").campaign("a").await?;
    let client = Client::builder(cluster.endpoints()).timeout(TIMEOUT).build()?;
    let (mut pages, mut listed) = (client.get("e/").prefix().pages(1), client.list_watch("e/"));
    let mut leaders = client.election("e").observe();
    assert!(poll_once(pages.next()).await.is_none() && poll_once(listed.next()).await.is_none());
    assert!(poll_once(leaders.next()).await.is_none());
    // The other branch outlasts the timeout. No event marks that, because nothing must happen.
    tokio::time::sleep(TIMEOUT + TIMEOUT / 4).await;
    assert!(pages.try_next().await?.is_some() && listed.try_next().await?.is_some());
    assert!(leaders.try_next().await?.is_some());
    Ok(())
}

async fn a_canceled_lock_or_campaign_leaves_the_queue(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let _held = (client.mutex("q/lock").lock().await?, client.election("q/election").campaign("a").await?);
    let (mutex, election) = (client.mutex("q/lock"), client.election("q/election"));
    tokio::select! {
        _ = mutex.lock() => panic!("the lock is held"),
        _ = election.campaign("b") => panic!("the election has a leader"),
        () = until("both wait", async || count(&client, "q/").await == 4) => {}
    }
    until("both leave", async || count(&client, "q/").await == 2).await;
    Ok(())
}

async fn a_cache_bounds_its_history_by_size(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let cache = client.cache("").await?;
    let mut changes = cache.watch_from("", cache.revision() + 1);
    let mut first = None;
    for round in 0..12 {
        client.put("large", vec![round; 1 << 20]).await?;
        let Some(Change::Put(kv)) = changes.try_next().await? else { panic!("a subscriber that keeps up gets events") };
        first.get_or_insert(kv);
    }
    let first = first.ok_or("no event")?;
    assert!(first.value.is_unique(), "the cache still has a superseded value");
    assert!(matches!(cache.watch_from("", first.mod_revision).try_next().await?, Some(Change::All(_))));
    Ok(())
}

async fn local_copies_do_not_keep_their_responses(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let write = || client.txn().then(Put::new("large", vec![0; 1 << 20])).then(Put::new("small", "kept"));
    write().await?;
    let (mut changes, mut copy) = (client.list_watch(""), BTreeMap::new());
    for _ in ["a listing", "events"] {
        let batch = changes.batch().await?.ok_or("no changes")?;
        let response: Bytes = match &batch[0] {
            Change::All(found) => found.kvs[0].value.clone(),
            Change::Put(kv) | Change::Delete(kv) => kv.value.clone(),
        };
        batch.into_iter().for_each(|change| change.apply(&mut copy));
        assert!(response.is_unique() && copy.len() == 2);
        write().await?;
    }

    let cache = client.cache("").await?;
    let listed = cache.get("large").ok_or("the key is not cached")?.value;
    cache.wait_for(client.delete("large").await?.revision()).await?;
    assert!(listed.is_unique() && cache.get("small").is_some(), "the small key keeps the listing");
    Ok(())
}
