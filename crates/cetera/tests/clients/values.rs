//! Checks typed values and puts with a TTL.

use std::time::Duration;

use cetera_etcd::{Error, JsonEvent};
use tokio::task::JoinSet;

use crate::clients::common::until;
use crate::clients::setup::{HOUR, Outcome, count, start};
use crate::programs::Implementation;

on_both_servers!(typed_values_round_trip, concurrent_updates_are_not_lost, a_put_with_a_ttl_expires);

async fn typed_values_round_trip(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let (cache, mut events) = (client.cache("").await?, client.watch("ports").json::<Vec<u16>>().await?);
    assert_eq!(client.get_json::<u16>("ports").await?, None);
    client.put("ports", "eighty").await?;
    assert!(matches!(client.update_json("ports", |_| 1).await, Err(Error::Json { key, .. }) if key == "ports"));
    client.put("ports", "\u{feff}[80]\r\n").await?;
    client.put_json("ports", &[443])?.await?;
    cache.catch_up().await?;
    assert_eq!(cache.get_json("ports")?, Some([443]));
    client.delete("ports").await?;

    assert!(matches!(events.try_next().await?, Some(JsonEvent::Invalid(..))));
    for port in [80, 443] {
        assert!(matches!(events.try_next().await?, Some(JsonEvent::Put(_, ports)) if ports == [port]));
    }
    assert!(matches!(events.try_next().await?, Some(JsonEvent::Delete(_))));
    Ok(())
}

async fn concurrent_updates_are_not_lost(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    client.put_json("counter", &0)?.ttl(HOUR).await?;
    let mut updates = JoinSet::new();
    for client in vec![client.clone(); 20] {
        updates.spawn(async move { client.update_json("counter", |n: Option<u32>| n.unwrap_or(0) + 1).await });
    }
    assert!(updates.join_all().await.iter().all(Result::is_ok));
    assert_eq!(client.try_update_json::<u32, _>("counter", |_| Err(Error::Locked)).await, Err(Error::Locked));
    assert_eq!(client.get_json("counter").await?, Some(20));
    assert!(client.get("counter").await?.kvs[0].lease.is_some());
    Ok(())
}

async fn a_put_with_a_ttl_expires(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    assert!(matches!(client.put("key", "").ttl(Duration::ZERO).await, Err(Error::Invalid(_))));
    assert!(matches!(client.put("key", "").lease(7).ttl(HOUR).await, Err(Error::Invalid(_))));
    assert!(client.put("key", "").ignore_value().ttl(HOUR).await.is_err());
    assert_eq!(client.leases().await?, []);
    client.put("key", "").ttl(Duration::from_secs(2)).await?;
    until("the key expires", async || count(&client, "key").await == 0).await;
    Ok(())
}
