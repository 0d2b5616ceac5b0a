//! Tests that large responses are relayed unchanged, at the client's pace and within the memory limits.

use std::net::SocketAddr;
use std::time::Duration;

use cetera_etcd::raw::proto::etcdserverpb::request_op::Request;
use cetera_etcd::raw::proto::etcdserverpb::response_op::Response;
use cetera_etcd::raw::proto::etcdserverpb::watch_request::RequestUnion;
use cetera_etcd::raw::proto::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, RangeRequest, RangeResponse, RangeStreamResponse, RequestOp,
    SnapshotRequest, SnapshotResponse, TxnRequest, TxnResponse, WatchCreateRequest, WatchRequest, WatchResponse,
};
use cetera_etcd::raw::proto::mvccpb::KeyValue;
use cetera_etcd::raw::proto::services::MethodId;
use cetera_etcd::raw::{RawStream, ResponseParts, RetryPolicy, Status};
use cetera_etcd::{Client, Code};
use cetera_proxy::grpc::{Limits, Options};
use cetera_testing::Server;
use prost::Message;
use tokio::time::timeout;

use super::{PATIENCE, TURN, client, options, page, proxy};

/// Limits under which one large response fits.
fn tight() -> Limits {
    Limits { relayed_bytes: 1, stall_timeout: Duration::from_millis(20), ..Limits::default() }
}

/// Starts a server with 5 MB under `ns/k`, which is more than the proxy buffers for a Range.
async fn filled() -> (Server, Client) {
    let server = Server::start().expect("a member");
    let direct = Client::new(server.endpoint()).expect("an address");
    // Removing the namespace shortens the length fields of some small keys.
    for (index, len) in (100..120).chain([1_000_000; 5]).enumerate() {
        direct.put(format!("ns/k{index:02}"), vec![index as u8; len]).await.expect("written");
    }
    (server, direct)
}

fn range(prefix: &str) -> RangeRequest {
    RangeRequest { key: format!("{prefix}k").into(), range_end: format!("{prefix}l").into(), ..Default::default() }
}

fn txn(prefix: &str) -> TxnRequest {
    TxnRequest {
        success: vec![RequestOp { request: Some(Request::RequestRange(range(prefix))) }],
        ..Default::default()
    }
}

async fn open(client: &Client, method: MethodId, request: &impl Message) -> ResponseParts {
    client.call_in_parts_raw(method, RetryPolicy::No, request).await.expect("the response starts")
}

/// Starts a read whose client accepts only 64 KiB until the test reads on.
async fn stall(address: SocketAddr, method: MethodId, request: &impl Message) -> ResponseParts {
    let client = Client::builder(address.to_string()).stream_window_raw(64 << 10).build().expect("an address");
    open(&client, method, request).await
}

async fn messages(mut parts: ResponseParts) -> Result<Vec<Vec<u8>>, Status> {
    let mut messages = Vec::new();
    while parts.remaining().is_some() {
        let mut message = Vec::new();
        while let Some(part) = timeout(PATIENCE, parts.part()).await.expect("in time")? {
            message.extend_from_slice(&part);
        }
        messages.push(message);
        parts.next_message().await?;
    }
    Ok(messages)
}

async fn read(client: &Client, method: MethodId, request: &impl Message) -> Vec<Vec<u8>> {
    messages(open(client, method, request).await).await.expect("complete")
}

fn decode<M: Message + Default>(message: &[u8]) -> M {
    M::decode(message).expect("well-formed")
}

fn strip(kvs: &mut [KeyValue]) {
    kvs.iter_mut().for_each(|kv| kv.key = kv.key.slice("ns/".len()..));
}

#[tokio::test(flavor = "multi_thread")]
async fn large_responses_are_relayed_unchanged() {
    let _turn = TURN.lock().await;
    let (server, direct) = filled().await;
    let proxied = client(proxy(&[server.endpoint()], options()).await);
    for method in [MethodId::Range, MethodId::RangeStream] {
        assert!(read(&proxied, method, &range("ns/")).await == read(&direct, method, &range("ns/")).await);
    }
    assert!(read(&proxied, MethodId::Txn, &txn("ns/")).await == read(&direct, MethodId::Txn, &txn("ns/")).await);
    let snapshot = read(&proxied, MethodId::Snapshot, &SnapshotRequest {}).await;
    assert!(snapshot.iter().map(|chunk| decode::<SnapshotResponse>(chunk).blob.len()).sum::<usize>() > 5_000_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn large_responses_lose_their_namespace() {
    let _turn = TURN.lock().await;
    let (server, direct) = filled().await;
    let proxied = client(proxy(&[server.endpoint()], Options { namespace: "ns/".into(), ..options() }).await);
    let mut expected: RangeResponse = decode(&read(&direct, MethodId::Range, &range("ns/")).await[0]);
    strip(&mut expected.kvs);
    assert!(read(&proxied, MethodId::Range, &range("")).await == [expected.encode_to_vec()]);

    let chunks = read(&proxied, MethodId::RangeStream, &range("")).await;
    let chunks = chunks.iter().filter_map(|chunk| decode::<RangeStreamResponse>(chunk).range_response);
    assert!(chunks.flat_map(|chunk| chunk.kvs).eq(expected.kvs.clone()));

    let response: TxnResponse = decode(&read(&proxied, MethodId::Txn, &txn("")).await[0]);
    assert!(matches!(&response.responses[0].response, Some(Response::ResponseRange(read)) if read.kvs == expected.kvs));

    let delete = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: true };
    let response: DeleteRangeResponse = decode(&read(&proxied, MethodId::DeleteRange, &delete).await[0]);
    assert!(response.prev_kvs == expected.kvs);

    let past = RangeRequest { revision: expected.header.expect("a header").revision, ..range("") };
    expected.header = response.header;
    assert!(read(&proxied, MethodId::Range, &past).await == [expected.encode_to_vec()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_client_is_evicted_only_if_another_needs_its_memory() {
    let _turn = TURN.lock().await;
    let (server, _) = filled().await;
    let address = proxy(&[server.endpoint()], Options { limits: tight(), ..options() }).await;
    let other = client(address);

    let stalled = stall(address, MethodId::Range, &range("ns/")).await;
    assert!(timeout(PATIENCE, other.get("ns/k00")).await.expect("small responses need no charge").is_ok());
    tokio::time::sleep(3 * tight().stall_timeout).await;
    let complete = messages(stalled).await.expect("no other request was waiting");

    // A read is repeated once there is room, whereas the response of a transaction waits.
    let stalled = stall(address, MethodId::Txn, &txn("ns/")).await;
    assert!(read(&other, MethodId::Range, &range("ns/")).await == complete);
    assert_eq!(messages(stalled).await.err().map(|status| status.code), Some(Code::DataLoss));
    let stalled = stall(address, MethodId::RangeStream, &range("ns/")).await;
    assert!(read(&other, MethodId::Txn, &txn("ns/")).await[0].len() > 5_000_000);
    assert_eq!(messages(stalled).await.err().map(|status| status.code), Some(Code::Unavailable));
}

#[tokio::test(flavor = "multi_thread")]
async fn too_many_evictions_close_the_connection() {
    let _turn = TURN.lock().await;
    let (server, _) = filled().await;
    let limits = Limits { evicted_rpcs: 1, ..tight() };
    let address = proxy(&[server.endpoint()], Options { limits, ..options() }).await;
    let mut stalled = Vec::new();
    for _ in 0..3 {
        stalled.push(stall(address, MethodId::Range, &range("ns/")).await);
    }
    assert!(messages(stalled.remove(1)).await.err().is_some_and(|status| status.broken));
    assert!(messages(stalled.remove(0)).await.err().is_some_and(|status| !status.broken));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_revision_reaches_its_watcher_intact() {
    let _turn = TURN.lock().await;
    let (server, direct) = filled().await;
    let proxied = client(proxy(&[server.endpoint()], Options { namespace: "ns/".into(), ..options() }).await);
    let mut watcher = proxied.watch("k").prefix().prev_kv().await.expect("a watch");
    let before = proxied.get("k").prefix().await.expect("read");
    direct.delete("ns/k").prefix().await.expect("deleted");
    for kv in before.iter() {
        let event = timeout(PATIENCE, watcher.try_next()).await.expect("in time").expect("good").expect("an event");
        assert!(event.kv().previous() == Some(kv));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deadlines_cancellation_and_member_failures_end_a_response() {
    let _turn = TURN.lock().await;
    let (server, _) = filled().await;
    let limits = Limits { stall_timeout: PATIENCE * 2, ..tight() };
    let address = proxy(&[server.endpoint()], Options { limits, ..options() }).await;

    // Each read starts only after the previous one has released its charge.
    drop(stall(address, MethodId::Range, &range("ns/")).await);
    let hurried = client(address).with_timeout(Duration::from_millis(700));
    let late = hurried.call_in_parts_raw(MethodId::Range, RetryPolicy::No, &range("ns/")).await;
    let interrupted = stall(address, MethodId::Range, &range("ns/")).await;
    let late = async { messages(late?).await }.await;
    assert_eq!(late.err().map(|status| status.code), Some(Code::DeadlineExceeded));

    server.stop();
    assert_eq!(messages(interrupted).await.err().map(|status| status.code), Some(Code::Unavailable));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_response_to_a_write_says_that_it_was_executed() {
    let _turn = TURN.lock().await;
    let (server, _) = filled().await;
    let limits = Limits { waiting_bytes: 1, stall_timeout: PATIENCE, ..tight() };
    let address = proxy(&[server.endpoint()], Options { limits, ..options() }).await;
    let _stalled = stall(address, MethodId::Range, &range("ns/")).await;
    // One of the two responses may wait.
    let (other, request) = (client(address), txn("ns/"));
    let call = || other.call_in_parts_raw(MethodId::Txn, RetryPolicy::No, &request);
    let status = tokio::select! { first = call() => first, second = call() => second }.err().expect("no room");
    assert!(status.message.contains("was executed") && !status.message.contains("retry"), "{status:?}");
    assert_eq!(status.code, Code::DataLoss, "some clients resend a write after other codes");
}

#[tokio::test(flavor = "multi_thread")]
async fn surplus_stalled_watches_are_suspended_and_miss_nothing() {
    /// The number of upstream watches that may stay open while their clients do not read.
    const PAUSED_MAX: usize = 32;
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let direct = Client::new(server.endpoint()).expect("an address");
    for _ in 0..12 {
        direct.put("k", vec![7; 64 << 10]).await.expect("written");
    }
    let address = proxy(&[server.endpoint()], options()).await;
    let stalled = Client::builder(address.to_string()).stream_window_raw(64 << 10).build().expect("an address");
    let mut streams = Vec::new();
    for index in 0..PAUSED_MAX + 4 {
        let mut stream: RawStream<_, WatchResponse> = stalled.stream_raw(MethodId::Watch).await.expect("a stream");
        // Distinct ranges prevent coalescing.
        let range_end = format!("l{index}").into();
        let create = WatchCreateRequest { key: "k".into(), range_end, start_revision: 1, ..Default::default() };
        stream.send(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }).await.expect("sent");
        assert!(stream.message().await.expect("open").is_some_and(|response| response.created));
        streams.push(stream);
    }
    let watchers = || async {
        let page = page(address, "/metrics").await;
        let count = |line: &str| line.strip_prefix("etcd_debugging_mvcc_watcher_total ")?.parse::<usize>().ok();
        page.lines().find_map(count).expect("a metric")
    };
    timeout(PATIENCE, async { while watchers().await > PAUSED_MAX {} }).await.expect("in time");
    for stream in &mut streams[PAUSED_MAX..] {
        let mut versions = Vec::new();
        while versions.len() < 12 {
            let response = timeout(PATIENCE, stream.message()).await.expect("in time").expect("open").expect("events");
            versions.extend(response.events.iter().filter_map(|event| Some(event.kv.as_ref()?.version)));
        }
        assert!(versions.into_iter().eq(1..=12));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_small_responses_count_against_their_own_connection() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let limits = Limits { unsent_bytes: 100_000, stall_timeout: PATIENCE, ..Limits::default() };
    let address = proxy(&[server.endpoint()], Options { limits, ..options() }).await;
    client(address).put("k", vec![7; 90_000]).await.expect("written");
    let stalled = Client::builder(address.to_string()).stream_window_raw(64 << 10).build().expect("an address");
    let mut unread = Vec::new();
    let status = loop {
        assert!(unread.len() < 100, "the proxy keeps every response");
        match stalled.call_in_parts_raw(MethodId::Range, RetryPolicy::No, &range("")).await {
            Ok(parts) => unread.push(parts),
            Err(status) => break status,
        }
    };
    assert_eq!(status.code, Code::Unavailable);
    client(address).get("k").await.expect("other clients are served");
    for parts in unread {
        messages(parts).await.expect("complete");
    }
    stalled.get("k").await.expect("the memory is free again");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_memory_limit_bounds_requests_and_buffered_responses() {
    let _turn = TURN.lock().await;
    let (server, _) = filled().await;
    let options = Options { namespace: "ns/".into(), limits: Limits::within(1 << 20), ..options() };
    let proxied = client(proxy(&[server.endpoint()], options).await);
    let status = proxied.call_in_parts_raw(MethodId::Txn, RetryPolicy::No, &txn("")).await.err().expect("too large");
    assert!(status.message.contains("--memory-limit"), "{status:?}");
    assert!(read(&proxied, MethodId::Range, &range("")).await[0].len() > 5_000_000, "a range needs no buffer");
    let long = range(&"k".repeat(500_000));
    let status = proxied.call_in_parts_raw(MethodId::Range, RetryPolicy::No, &long).await.err().expect("too large");
    assert_eq!(status.code, Code::Unavailable);
}
