//! Checks timeouts, and that clients leave a paused member.

use std::time::Duration;

use cetera_etcd::Client;
use cetera_testbed::Member;

use crate::clients::common::until;
use crate::clients::setup::{HOUR, Outcome, start};
use crate::programs::Implementation;

on_both_servers!(the_maximum_timeout_means_no_limit, reads_and_watches_leave_a_paused_member);

async fn the_maximum_timeout_means_no_limit(kind: Implementation) -> Outcome {
    const MAX: Duration = Duration::MAX;
    let (cluster, _) = start(kind, 1).await?;
    let builder = Client::builder(cluster.endpoints()).timeout(MAX).dial_timeout(MAX);
    let client = builder.keep_alive(MAX, MAX).sync_every(MAX).build()?;
    client.ordered().put("key", "").await?;
    client.renew_lease(client.grant_lease(HOUR).await?).await?;
    assert!(client.cache("").await?.get("key").is_some());

    let options = etcd_client::ConnectOptions::new().with_timeout(MAX).with_connect_timeout(MAX);
    assert_eq!(
        etcd_client::Client::connect(cluster.endpoints(), Some(options)).await?.get("key", None).await?.count(),
        1
    );
    Ok(())
}

async fn reads_and_watches_leave_a_paused_member(kind: Implementation) -> Outcome {
    let (cluster, _) = start(kind, 3).await?;
    // Without pings, a request to the paused member would never end.
    let client = Client::builder(cluster.endpoints()).keep_alive(HOUR, HOUR).build()?;
    let cache = client.cache("").await?;
    for member in &cluster.members {
        let mut serving = std::collections::HashSet::new();
        while serving.len() < 3 {
            serving.insert(client.get("key").await?.header.member_id);
        }
        member.pause();
        for _ in 0..6 {
            client.get("key").await?;
        }
        let lock = client.mutex("lock").lock().await?;
        until("the cache receives the write", async || cache.get(lock.key()).is_some()).await;
        lock.unlock().await?;
        member.resume();
    }
    cluster.iter().for_each(Member::pause);
    until("the cache is stale", async || cache.is_stale()).await;
    cluster.iter().for_each(Member::resume);
    until("the cache is current", async || !cache.is_stale()).await;
    Ok(())
}
