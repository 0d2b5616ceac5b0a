//! Many keys: in pages, one by one, and followed from then on.

use crate::common::Gate;
use crate::mock::{Reply, framed, serve};
use ::bytes::Bytes;
use cetera_etcd::raw::proto::etcdserverpb::{RangeResponse, RangeStreamResponse, ResponseHeader};
use cetera_etcd::raw::proto::mvccpb;
use cetera_etcd::{Change, Client, Error, KeyValue, Put};
use cetera_testing::Server;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Writes `prefix0000`, `prefix0001`, …
async fn write(client: &Client, prefix: &str, count: usize) {
    let puts: Vec<Put> = (0..count).map(|i| Put::new(format!("{prefix}{i:04}"), vec![b'x'; 100])).collect();
    for some in puts.chunks(100) {
        client.txn().then_all(some.iter().cloned()).await.expect("written");
    }
}

#[tokio::test]
async fn all_pages_use_one_revision() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    write(&client, "a/", 25).await;
    client.put("b", "behind").await.expect("written");

    let mut pages = client.get("a/").prefix().pages(10);
    let first = pages.try_next().await.expect("no error").expect("a page");
    assert_eq!((first.kvs.len(), first.count, first.more), (10, 25, true));
    client.put("a/0015", "later").await.expect("written");
    client.delete("a/0024").await.expect("deleted");
    let (mut keys, mut last) = (first.kvs.clone(), first.clone());
    while let Some(page) = pages.try_next().await.expect("no error") {
        assert_eq!((page.revision(), page.count), (first.revision(), 25));
        keys.extend(page.kvs.iter().cloned());
        last = page;
    }
    assert!(!last.more);
    assert_eq!(keys.len(), 25);
    assert!(keys.iter().all(|kv| kv.value.len() == 100));
    assert!(pages.next().await.is_none());

    let limited = client.get("a/").prefix().limit(12).descending().pages(5);
    assert_eq!(sizes(limited).await, [5, 5, 2]);
    assert_eq!(sizes(client.get("a/0003").pages(5)).await, [1]);
    assert_eq!(sizes(client.get("none").prefix().pages(5)).await, [0]);
    let sorted = client.get("a/").prefix().sort_by_value().pages(5).next().await;
    assert!(matches!(sorted, Some(Err(Error::Invalid(_)))), "{sorted:?}");
}

async fn sizes(mut pages: cetera_etcd::Pages) -> Vec<usize> {
    let mut sizes = Vec::new();
    while let Some(page) = pages.try_next().await.expect("no error") {
        sizes.push(page.kvs.len());
    }
    sizes
}

#[tokio::test]
async fn pagination_fails_when_its_revision_is_compacted() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    write(&client, "a/", 20).await;
    let mut pages = client.get("a/").prefix().pages(10);
    pages.try_next().await.expect("no error");
    let revision = client.put("a/x", "later").await.expect("written").revision();
    client.compact(revision).await.expect("compacted");
    assert!(matches!(pages.next().await, Some(Err(Error::Compacted { .. }))));
    assert!(pages.next().await.is_none());
}

#[tokio::test]
async fn any_number_of_keys_can_be_streamed() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    write(&client, "app/a/", 3500).await;
    for (client, prefix) in [(client.clone(), "app/a/"), (client.namespace("app/"), "a/")] {
        let mut keys = client.get(prefix).prefix().stream();
        for i in 0..3500 {
            let kv = keys.try_next().await.expect("no error").expect("a key");
            assert_eq!(kv.key_str(), format!("{prefix}{i:04}"));
            if i == 0 {
                client.delete(format!("{prefix}3000")).await.expect("deleted");
            }
        }
        assert_eq!(keys.try_next().await, Ok(None));

        client.put(format!("{prefix}3000"), "again").await.expect("written");
        let mut some = client.get(prefix).prefix().limit(1500).stream();
        let mut count = 0;
        while some.try_next().await.expect("no error").is_some() {
            count += 1;
        }
        assert_eq!(count, 1500);
    }
}

/// Follows `changes` until the copy is as of `revision`.
async fn follow(changes: &mut cetera_etcd::ListWatch, copy: &mut BTreeMap<Bytes, KeyValue>, revision: i64) -> usize {
    let mut listings = 0;
    while changes.revision() < revision {
        let change = changes.try_next().await.expect("no error").expect("a change");
        listings += usize::from(matches!(change, Change::All(_)));
        change.apply(copy);
    }
    listings
}

#[tokio::test]
async fn list_watch_stays_in_sync_across_changes_and_a_missed_compaction() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    let gate = Gate::to(server.endpoint()).await;
    write(&client, "a/", 1200).await;
    let mut copy = BTreeMap::new();
    let mut changes = Client::new(&gate.endpoint).expect("an address").list_watch("a/");
    assert_eq!(changes.revision(), 0);
    let written = client.put("a/new", "1").await.expect("written").revision();
    assert_eq!(follow(&mut changes, &mut copy, written).await, 1);
    assert_eq!(copy.len(), 1201);

    client.put("a/new", "2").await.expect("written");
    client.put("b/other", "2").await.expect("written");
    let deleted = client.delete("a/00").prefix().await.expect("deleted").revision();
    assert_eq!(follow(&mut changes, &mut copy, deleted).await, 0);
    assert_eq!((copy.len(), &copy[&b"a/new"[..]].value[..]), (1101, &b"2"[..]));

    // While it cannot be reached, keys change and the history of that is forgotten.
    gate.close();
    client.delete("a/01").prefix().await.expect("deleted");
    let last = client.put("a/new", "3").await.expect("written").revision();
    client.compact(last).await.expect("compacted");
    gate.open();
    assert_eq!(follow(&mut changes, &mut copy, last).await, 1);
    let now = client.get("a/").prefix().await.expect("read");
    assert_eq!(copy.into_values().collect::<Vec<_>>(), now.kvs);
}

#[tokio::test]
async fn an_unreachable_cluster_fails_fast() {
    let nowhere = cetera_testbed::process::free_address();
    let client = Client::builder(nowhere).dial_timeout(Duration::from_millis(200)).build().expect("an address");
    let mut changes = client.list_watch("a/");
    assert!(matches!(changes.next().await, Some(Err(Error::Unreachable { .. }))));
    assert!(changes.next().await.is_none());
}

#[tokio::test]
async fn a_mirror_delivers_each_key_and_update_once() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    write(&client, "a/", 1500).await;
    let mirror = client.mirror("a/").await.expect("a mirror");
    let later = client.put("a/later", "v").await.expect("written");
    client.put("b", "outside").await.expect("written");
    assert_eq!(sizes(mirror.base()).await, [1000, 500]);
    let mut updates = mirror.updates().await.expect("a watch");
    let event = updates.try_next().await.expect("no error").expect("an event");
    assert_eq!((event.revision(), &event.kv().key[..]), (later.revision(), &b"a/later"[..]));
    assert_eq!(sizes(client.mirror_from("a/", later.revision()).base()).await, [1000, 501]);
}

const RANGE: &str = "/etcdserverpb.KV/Range";
const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";

/// One key out of several.
fn range_response(key: &'static str, more: bool) -> RangeResponse {
    let kv = mvccpb::KeyValue { key: key.into(), ..Default::default() };
    let header = Some(ResponseHeader { revision: 7, ..Default::default() });
    RangeResponse { header, kvs: vec![kv], more, count: 3 }
}

async fn keys(client: &Client) -> Vec<Bytes> {
    let mut found = Vec::new();
    let mut stream = client.get("").prefix().stream();
    while let Some(kv) = stream.try_next().await.expect("no error") {
        found.push(kv.key);
    }
    assert_eq!(stream.revision(), 7);
    found
}

#[tokio::test]
async fn streaming_falls_back_to_pagination() {
    let asked = AtomicUsize::new(0);
    let answers = move |path: &str, _: Option<&str>| match (path, asked.load(Ordering::Relaxed)) {
        (RANGE, page @ 0..3) => {
            asked.store(page + 1, Ordering::Relaxed);
            Reply::Message(framed(&range_response(["a", "b", "c"][page], page < 2)))
        }
        _ => Reply::Status(12, "unknown method RangeStream for service etcdserverpb.KV"),
    };
    let (address, server) = serve(Arc::new(answers)).await;
    assert_eq!(keys(&Client::new(address).expect("an address")).await, ["a", "b", "c"]);
    server.abort();
}

#[tokio::test]
async fn an_interrupted_stream_resumes_after_the_last_key() {
    let streams = Arc::new(AtomicUsize::new(0));
    let opened = Arc::clone(&streams);
    let answers = move |path: &str, _: Option<&str>| match (path, streams.load(Ordering::Relaxed)) {
        (RANGE, 0) => Reply::Message(framed(&range_response("a", true))),
        (RANGE_STREAM, 0) => {
            streams.store(1, Ordering::Relaxed);
            Reply::Open(vec![framed(&RangeStreamResponse { range_response: Some(range_response("b", true)) })])
        }
        (RANGE_STREAM, _) => {
            Reply::Message(framed(&RangeStreamResponse { range_response: Some(range_response("c", false)) }))
        }
        // Another call on the same connection.
        _ => Reply::Closed,
    };
    let (address, server) = serve(Arc::new(answers)).await;
    let client = Client::new(address).expect("an address");
    let reading = keys(&client);
    tokio::pin!(reading);
    tokio::select! {
        keys = &mut reading => panic!("the read ended early: {keys:?}"),
        () = crate::common::until("the stream opens", || async { opened.load(Ordering::Relaxed) == 1 }) => {}
    }
    // It receives the second key, and waits for the third.
    let waits = tokio::time::timeout(Duration::from_millis(300), &mut reading).await;
    waits.expect_err("the stream is open");
    let breaks = client.with_timeout(Duration::from_secs(5));
    let _ = tokio::join!(async { assert_eq!(reading.await, ["a", "b", "c"]) }, breaks.put("x", "y"));
    server.abort();
}

#[tokio::test]
async fn pages_keep_their_order_and_revision_when_canceled_at_every_poll() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    // Both revisions select the latest state.
    for revision in [0, -1] {
        write(&client, "a/", 5).await;
        let expected = client.get("a/").prefix().await.expect("read");
        let mut pages = client.get("a/").prefix().revision(revision).pages(2);
        let mut kvs = Vec::new();
        while let Some(page) = std::future::poll_fn(|cx| std::pin::pin!(pages.next()).poll(cx)).await {
            let page = page.expect("a page");
            assert_eq!(page.revision(), expected.revision());
            kvs.extend(page.kvs);
            client.delete("a/0004").await.expect("deleted");
        }
        assert_eq!(kvs, expected.kvs);
    }
}
