//! Keys in memory, kept up to date.

use crate::common::Gate;
use cetera_etcd::{Change, Client, Error};
use cetera_testing::Server;
use std::collections::BTreeMap;
use std::time::Duration;

async fn start() -> (Server, Client, Gate) {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    let gate = Gate::to(server.endpoint()).await;
    (server, client, gate)
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_write_is_visible_after_waiting_for_its_revision() {
    let (_server, client, gate) = start().await;
    for i in 0..1500 {
        client.put(format!("a/{i:04}"), i.to_string()).await.expect("written");
    }
    client.put("b", "outside").await.expect("written");
    let cache = Client::new(&gate.endpoint).expect("an address").cache("a/").await.expect("a cache");
    assert_eq!(cache.get("a/0007").expect("there").value, "7");
    assert_eq!((cache.get("a/none"), cache.get("b")), (None, None));
    let found = cache.prefix("a/00");
    assert_eq!((found.count, &found.kvs[99].key[..], found.revision()), (100, &b"a/0099"[..], cache.revision()));
    assert_eq!((cache.prefix("").count, cache.prefix("c").count), (1500, 0));

    let written = client.put("a/0007", "new").await.expect("written").revision();
    cache.wait_for(written).await.expect("it comes");
    assert_eq!(cache.get("a/0007").expect("there").value, "new");
    client.delete("a/00").prefix().await.expect("deleted");
    cache.catch_up().await.expect("it comes");
    assert_eq!((cache.prefix("a/").count, cache.get("a/0007")), (1400, None));
    // Nothing of its own changes, and yet it knows how far it is.
    let elsewhere = client.put("b", "again").await.expect("written").revision();
    cache.wait_for(elsewhere).await.expect("it is told");
    assert!(cache.revision() >= elsewhere);

    gate.close();
    assert_eq!(cache.get("a/0100").expect("there").value, "100");
    let late = tokio::time::timeout(Duration::from_millis(300), cache.wait_for(elsewhere + 100)).await;
    late.expect_err("nobody can tell");
}

#[tokio::test]
async fn the_cache_reloads_after_missing_compacted_history() {
    let (_server, client, gate) = start().await;
    client.put("a/old", "1").await.expect("written");
    let cache = Client::new(&gate.endpoint).expect("an address").cache("a/").await.expect("a cache");
    let mut changes = cache.list_watch("a/");
    assert!(matches!(changes.try_next().await, Ok(Some(Change::All(found))) if found.count == 1));
    gate.close();
    client.delete("a/old").await.expect("deleted");
    let last = client.put("a/new", "2").await.expect("written").revision();
    client.compact(last).await.expect("compacted");
    gate.open();
    while cache.revision() < last {
        // While it cannot be reached, that is what waiting tells.
        let _ = cache.wait_for(last).await;
    }
    assert_eq!((cache.get("a/old"), cache.get("a/new").expect("there").value), (None, "2".into()));
    let Ok(Some(Change::All(found))) = changes.try_next().await else { panic!("all anew") };
    assert_eq!((found.count, &found.kvs[0].key[..]), (1, &b"a/new"[..]));
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn subscribers_read_at_their_own_pace() {
    const EVENTS: usize = 5000;
    let (_server, client, _gate) = start().await;
    let start = client.put("a/x", "0").await.expect("written").revision();
    let cache = client.cache("").await.expect("a cache");
    let mut quick = cache.list_watch("a/");
    let (mut slow, mut from_here) = (cache.list_watch("a/"), cache.watch_from("a/", start + 1));
    slow.try_next().await.expect("no error");
    let counting = tokio::spawn(async move {
        let (mut copy, mut count) = (BTreeMap::new(), 0);
        while copy.len() < EVENTS + 1 {
            quick.try_next().await.expect("no error").expect("a change").apply(&mut copy);
            count += 1;
        }
        count
    });
    let mut last = 0;
    for i in 0..EVENTS {
        last = client.put(format!("a/{i}"), "v").await.expect("written").revision();
    }
    assert_eq!(counting.await.expect("counted"), EVENTS + 1);
    cache.wait_for(last).await.expect("it comes");
    // Behind the history that is kept, there is only how it is now.
    for late in [&mut slow, &mut from_here] {
        assert!(matches!(late.try_next().await, Ok(Some(Change::All(found))) if found.count as usize == EVENTS + 1));
    }
    client.delete("a/x").await.expect("deleted");
    assert!(matches!(slow.try_next().await, Ok(Some(Change::Delete(kv))) if kv.key == "a/x"));
    let mut recent = cache.watch_from("a/", last);
    assert!(matches!(recent.try_next().await, Ok(Some(Change::Put(kv))) if kv.mod_revision == last));
    drop(cache);
    assert_eq!(slow.try_next().await, Ok(None));
}

#[tokio::test]
async fn an_unreachable_cluster_fails_cache_creation() {
    let nowhere = cetera_testbed::process::free_address();
    let client = Client::builder(nowhere).dial_timeout(Duration::from_millis(200)).build().expect("an address");
    assert!(matches!(client.cache("a/").await, Err(Error::Unreachable { .. })));
}

#[test]
fn readers_fail_when_the_runtime_of_their_cache_shuts_down() {
    let server = Server::start().unwrap();
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let cache = runtime().block_on(Client::new(server.endpoint()).unwrap().cache("a")).unwrap();
    let reading = async {
        let mut changes = cache.list_watch("a");
        assert!(matches!(changes.try_next().await, Ok(Some(Change::All(_)))));
        let error = changes.try_next().await.unwrap_err();
        assert!(cache.is_stale() && !error.is_transient());
        assert_eq!(cache.wait_for(cache.revision() + 1).await, Err(error));
    };
    runtime().block_on(cetera_etcd::time::timeout(Duration::from_secs(30), reading)).unwrap();
}
