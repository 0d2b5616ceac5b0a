//! Watches: when they begin, what they tell, and what slow readers cost.

use crate::mock::{Reply, framed, serve};
use cetera_etcd::raw::proto::etcdserverpb::{ResponseHeader, WatchResponse};
use cetera_etcd::{Client, Error, Event};
use cetera_testing::Server;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::timeout;

const SOON: Duration = Duration::from_secs(20);

fn start() -> (Server, Client) {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    (server, client)
}

#[tokio::test]
async fn a_watch_reports_later_writes() {
    let (_server, client) = start();
    for round in 0..50 {
        let mut events = client.watch("a").await.expect("a watch");
        let put = client.put("a", round.to_string()).await.expect("a put");
        let event = timeout(SOON, events.try_next()).await.expect("soon").expect("no error").expect("an event");
        assert_eq!((event.revision(), event.kv().value_str().into_owned()), (put.revision(), round.to_string()));
    }
}

#[tokio::test]
async fn events_describe_the_change() {
    let (_server, client) = start();
    let start = client.put("a", "1").await.expect("a put").revision();
    client.put("a", "2").await.expect("a put");
    client.delete("a").await.expect("a delete");
    let mut all = client.watch("a").from_revision(start).await.expect("a watch");
    for expected in [(true, false), (false, true), (false, false)] {
        let event = all.try_next().await.expect("no error").expect("an event");
        assert_eq!((event.is_create(), event.is_modify()), expected, "{event:?}");
    }
    let mut events = client.watch("a").from_revision(start + 1).prev_kv().await.expect("a watch");
    let Ok(Some(Event::Put(put))) = events.try_next().await else { panic!("a put") };
    assert_eq!((put.version, put.previous().map(|kv| kv.value_str().into_owned())), (2, Some("1".into())));
    let Ok(Some(Event::Delete(gone))) = events.try_next().await else { panic!("a delete") };
    assert_eq!((gone.mod_revision, gone.previous().map(|kv| kv.version)), (start + 2, Some(2)));
    assert_eq!(events.revision(), start + 2);
}

#[tokio::test]
async fn a_compacted_start_revision_fails_with_the_compact_revision() {
    let (_server, client) = start();
    for _ in 0..5 {
        client.put("a", "b").await.expect("a put");
    }
    client.compact(4).await.expect("a compaction");
    let mut events = client.watch("a").from_revision(2).await.expect("etcd tells it behind the creation");
    assert_eq!(timeout(SOON, events.next()).await.expect("soon"), Some(Err(Error::Compacted { revision: 4 })));
    assert_eq!(events.next().await, None);
}

#[tokio::test]
async fn slow_readers_slow_only_themselves_and_miss_nothing() {
    const VALUE: usize = 500_000;
    const PUTS: usize = 30;
    let (_server, client) = start();
    let mut slow = Vec::new();
    for _ in 0..4 {
        slow.push(client.watch("big").await.expect("a watch"));
    }
    let mut quick = client.watch("small").await.expect("a watch");
    for _ in 0..PUTS {
        client.put("big", vec![7; VALUE]).await.expect("a put");
    }
    client.put("small", "").await.expect("a put");
    timeout(SOON, quick.next()).await.expect("others go on").expect("an event").expect("no error");
    for mut events in slow {
        for version in 1..=PUTS {
            let event = timeout(SOON, events.try_next()).await.expect("soon").expect("no error").expect("an event");
            assert_eq!(event.kv().version, version as i64);
        }
    }
}

#[tokio::test]
async fn many_watches_share_a_stream_and_are_canceled_separately() {
    let (_server, client) = start();
    let mut watches = Vec::new();
    for i in 0..200 {
        watches.push(client.watch(format!("k{i}")).await.expect("a watch"));
    }
    let mut kept: Vec<_> = watches.into_iter().enumerate().filter(|(i, _)| i % 2 == 0).collect();
    for i in 0..200 {
        client.put(format!("k{i}"), "v").await.expect("a put");
    }
    for (i, events) in &mut kept {
        let event = timeout(SOON, events.try_next()).await.expect("soon").expect("no error").expect("an event");
        assert_eq!(event.kv().key_str(), format!("k{i}"));
    }
}

#[tokio::test]
async fn progress_is_reported_on_request() {
    let (_server, client) = start();
    let mut events = client.watch("quiet").await.expect("a watch");
    let put = client.put("other", "").await.expect("a put").revision();
    while events.revision() < put {
        events.request_progress();
        assert_eq!(timeout(SOON, events.batch()).await.expect("soon"), Ok(Some(Vec::new())));
    }
}

#[tokio::test]
async fn a_watch_reports_only_the_requested_events() {
    let (_server, client) = start();
    let all = client.watch("").prefix().await.expect("a watch");
    let range = client.watch("a").range("c").await.expect("a watch");
    let from = client.watch("b").from_key().await.expect("a watch");
    let puts = client.watch("b").only_puts().await.expect("a watch");
    let gone = client.watch("b").only_deletes().await.expect("a watch");
    for key in ["a", "b", "c"] {
        client.put(key, "").await.expect("a put");
    }
    client.delete("b").await.expect("a delete");
    client.put("b", "").await.expect("a put");
    for (mut events, expected) in [(all, "abcbb"), (range, "abbb"), (from, "bcbb"), (puts, "bb"), (gone, "b")] {
        let mut keys = String::new();
        while keys.len() < expected.len() {
            let event = timeout(SOON, events.try_next()).await.expect("soon").expect("no error").expect("an event");
            keys += &event.kv().key_str();
        }
        assert_eq!(keys, expected);
    }
}

/// W-22.
#[tokio::test]
async fn a_diverged_member_ends_the_watches_that_it_does_not_know() {
    let is_created = AtomicBool::new(false);
    let (address, serving) = serve(Arc::new(move |path, _| {
        if !path.ends_with("/Watch") || is_created.swap(true, Ordering::Relaxed) {
            return Reply::Status(14, "etcdserver: corrupt cluster");
        }
        let header = Some(ResponseHeader { revision: 7, ..Default::default() });
        Reply::Message(framed(&WatchResponse { header, created: true, ..Default::default() }))
    }))
    .await;
    let mut watcher = Client::new(address.as_str()).expect("an address").watch("a").await.expect("a watch");
    let ended = timeout(SOON, watcher.try_next()).await.expect("in time");
    assert_eq!(ended, Err(Error::Compacted { revision: 8 }));
    serving.abort();
}
