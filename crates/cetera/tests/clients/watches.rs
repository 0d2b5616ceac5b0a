//! Checks progress notifications and revision boundaries.

use std::time::Duration;

use cetera_etcd::{Change, Delete, Error, Put};
use tokio::time::timeout;

use crate::clients::setup::{Outcome, start, start_proxy};
use crate::programs::Implementation;

on_both_servers!(
    a_proxy_does_not_mix_up_watches_or_block_a_cache,
    other_watches_do_not_block_progress,
    progress_never_overtakes_events,
    batches_are_whole_revisions
);

async fn other_watches_do_not_block_progress(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let (mut quiet, cache) = (client.watch("quiet").await?, client.cache("quiet").await?);
    let revision = client.put("key", "").await?.revision();
    client.compact(revision).await?;
    let mut compacted = client.watch("key").from_revision(1).await?;
    assert_eq!(compacted.try_next().await, Err(Error::Compacted { revision }));
    while quiet.revision() < revision {
        quiet.request_progress();
        let _ = timeout(Duration::from_millis(100), quiet.batch()).await;
    }
    let _future = client.watch("key").from_revision(revision + 100).await?;
    cache.catch_up().await?;
    assert_eq!(cache.revision(), revision);
    Ok(())
}

async fn progress_never_overtakes_events(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let quiet = client.watch("quiet").await?;
    let revision = client.put("key", "").await?.revision();
    for _ in 0..10 {
        (0..100).for_each(|_| quiet.request_progress());
        let request = cetera_proto::etcdserverpb::WatchCreateRequest {
            key: "key".into(),
            start_revision: revision,
            ..Default::default()
        };
        let mut replay = cetera_etcd::raw::RawWatcher::new(&client, request);
        replay.request_progress();
        let first = std::future::poll_fn(|cx| replay.poll_next(cx)).await?;
        assert_eq!(first.map(|response| response.events.len()), Some(1));
    }
    Ok(())
}

async fn batches_are_whole_revisions(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let cache = client.cache("").await?;
    let (mut listed, mut cached) = (client.list_watch(""), cache.list_watch(""));
    for batch in [listed.batch().await?, cached.batch().await?] {
        assert!(matches!(batch.as_deref(), Some([Change::All(_)])));
    }
    let first = client.txn().then_all(["a", "b", "c"].map(|key| Put::new(key, ""))).await?.revision();
    let second = client.txn().then(Delete::new("a")).then(Put::new("d", "")).await?.revision();
    cache.catch_up().await?;
    for expected in [vec![first; 3], vec![second; 2]] {
        for batch in [listed.batch().await?, cached.batch().await?] {
            assert_eq!(batch.iter().flatten().map(Change::revision).collect::<Vec<_>>(), expected);
        }
    }
    Ok(())
}

async fn a_proxy_does_not_mix_up_watches_or_block_a_cache(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let (_proxy, proxied) = start_proxy(&cluster)?;
    let cache = proxied.cache("quiet").await?;
    let mut creating = tokio::task::JoinSet::new();
    for key in (0..40).map(|n| n.to_string()) {
        let watch = proxied.watch(&key);
        creating.spawn(async move { (key, watch.await) });
    }
    for (key, watcher) in creating.join_all().await {
        client.put(&key, "").await?;
        assert_eq!(watcher?.try_next().await?.ok_or("no event")?.kv().key, key);
    }
    cache.catch_up().await?;
    assert_eq!(cache.revision(), client.get("quiet").await?.revision());
    Ok(())
}
