//! Checks that watches and caches distinguish a restore from a restart.

use cetera_etcd::{Change, Client, Error};
use cetera_testbed::cluster::try_settle;

use crate::clients::common::{Gate, until};
use crate::clients::setup::{Outcome, restore_snapshot, save_snapshot, start, start_proxy};
use crate::programs::Implementation;

on_both_servers!(
    caches_reload_and_watches_fail_after_a_restore,
    a_restore_is_detected_after_the_revision_has_caught_up,
    a_restart_is_not_a_restore,
    a_cache_behind_a_proxy_notices_an_outage_and_a_restore,
);

async fn caches_reload_and_watches_fail_after_a_restore(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    client.put("a/kept", "old").await?;
    save_snapshot(&cluster);
    client.put("a/kept", "new").await?;
    client.put("a/lost", "").await?;
    let lock = client.mutex("lock").lock().await?;
    let cache = client.cache("a/").await?;
    let (mut watcher, mut listed, mut cached) =
        (client.watch("a/").await?, client.list_watch("a/"), cache.list_watch(""));
    let mut compat = etcd_client::Client::connect(cluster.endpoints(), None).await?.watch("a/", None).await?;
    let _first = (listed.try_next().await?, cached.try_next().await?, compat.message().await?);

    let (restored, _) = tokio::join!(restore_snapshot(kind, &cluster, &[]), lock.lost());
    restored?;
    cache.catch_up().await?;
    assert_eq!(cache.prefix("").kvs, client.get("a/").prefix().await?.kvs);
    assert_eq!(watcher.try_next().await, Err(Error::RolledBack));
    assert!(compat.message().await.is_err_and(|error| error.to_string().contains("restored")));
    for change in [listed.try_next().await?, cached.try_next().await?] {
        assert!(matches!(change, Some(Change::All(found)) if found.count == 1 && found.kvs[0].value == "old"));
    }
    client.put("a/later", "").await?;
    for change in [listed.try_next().await?, cached.try_next().await?] {
        assert!(matches!(change, Some(Change::Put(kv)) if kv.key == "a/later"));
    }
    Ok(())
}

async fn a_restore_is_detected_after_the_revision_has_caught_up(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    client.put("deleted", "").await?;
    save_snapshot(&cluster);
    client.put("changed", "old").await?;
    client.delete("deleted").await?;
    let gate = Gate::to(cluster[0].address()).await;
    let gated = Client::builder(&gate.endpoint).wait_for_connection().build()?;
    let mut watcher = gated.watch("changed").from_revision(1).await?;
    watcher.try_next().await?;
    let mut caches = Vec::new();
    for prefix in ["changed", "deleted", "added"] {
        caches.push((prefix, gated.cache(prefix).await?));
    }

    gate.close();
    restore_snapshot(kind, &cluster, &[]).await?;
    for key in ["changed", "added", "other"] {
        client.put(key, "new").await?;
    }
    gate.open();
    for (prefix, cache) in caches {
        cache.catch_up().await?;
        assert_eq!(cache.prefix("").kvs, client.get(prefix).await?.kvs);
    }
    assert_eq!(watcher.try_next().await, Err(Error::RolledBack));
    Ok(())
}

async fn a_restart_is_not_a_restore(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let client = client.namespace("app/");
    client.put("a", "").await?;
    let cache = client.cache("").await?;
    let mut changes = cache.watch_from("", cache.revision() + 1);
    for step in 0..4 {
        cluster.kill_all();
        until("the cache is stale", async || cache.is_stale()).await;
        try_settle(cluster.start_all()).await?;
        match step {
            2 => drop(client.delete("a").await?),
            _ => drop(client.put("b", step.to_string()).await?),
        }
        assert!(matches!(changes.try_next().await?, Some(Change::Put(_) | Change::Delete(_))), "step {step}");
        until("the cache is current", async || !cache.is_stale()).await;
    }
    Ok(())
}

async fn a_cache_behind_a_proxy_notices_an_outage_and_a_restore(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    save_snapshot(&cluster);
    client.put("lost", "").await?;
    let (_proxy, proxied) = start_proxy(&cluster)?;
    let cache = proxied.cache("").await?;
    let mut watcher = proxied.watch("lost").await?;
    cluster.kill_all();
    until("the cache is stale", async || cache.is_stale()).await;
    restore_snapshot(kind, &cluster, &[]).await?;
    until("the cache reloads", async || cache.get("lost").is_none() && !cache.is_stale()).await;
    assert_eq!(watcher.try_next().await, Err(Error::RolledBack));
    Ok(())
}
