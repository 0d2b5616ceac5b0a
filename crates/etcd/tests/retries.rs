//! What is repeated and what is not, against a server that answers as it is told.

use crate::mock::{Reply, framed, serve};
use cetera_etcd::raw::proto::etcdserverpb::{
    AuthenticateResponse, LeaseGrantResponse, PutResponse, RangeRequest, RangeResponse, WatchResponse,
};
use cetera_etcd::raw::proto::services::MethodId;
use cetera_etcd::raw::{RetryPolicy, Status};
use cetera_etcd::{Client, Code, Endpoints, Error};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const RANGE: &str = "/etcdserverpb.KV/Range";
const PUT: &str = "/etcdserverpb.KV/Put";
const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";

/// A server whose first answer to anything is `first`, and each one after it success. How often it was asked.
async fn at_first(first: fn() -> Reply) -> (Client, Arc<AtomicUsize>) {
    let asked = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&asked);
    let (address, _) = serve(Arc::new(move |path, _| match (count.fetch_add(1, Ordering::SeqCst), path) {
        (0, _) => first(),
        (_, PUT) => Reply::Message(framed(&PutResponse::default())),
        _ => Reply::Message(framed(&RangeResponse::default())),
    }))
    .await;
    (Client::new(address).expect("an address"), asked)
}

#[tokio::test]
async fn a_read_is_retried_on_transient_errors() {
    let passing: [fn() -> Reply; 7] = [
        || Reply::Cut(14, "the reader stalled"),
        || Reply::Cut(0, ""),
        || Reply::Status(14, "etcdserver: leader changed"),
        || Reply::Status(14, "etcdserver: no leader"),
        || Reply::Web(http::StatusCode::BAD_GATEWAY),
        || Reply::Closed,
        || Reply::Refused,
    ];
    for first in passing {
        let (client, asked) = at_first(first).await;
        client.get("a").await.expect("the second answer");
        assert_eq!(asked.load(Ordering::SeqCst), 2);
    }
}

#[tokio::test]
async fn a_write_is_retried_only_if_no_server_processed_it() {
    let (client, asked) = at_first(|| Reply::Refused).await;
    client.put("a", "b").await.expect("the second answer");
    assert_eq!(asked.load(Ordering::SeqCst), 2);

    // Users changed while the write of a client with a certificate was in flight.
    let (client, asked) = at_first(|| Reply::Status(3, "etcdserver: revision of auth store is old")).await;
    client.put("a", "b").await.expect("the second answer");
    assert_eq!(asked.load(Ordering::SeqCst), 2);

    // So a leader answers that hands over its office.
    let (client, asked) = at_first(|| Reply::Status(2, "raft proposal dropped")).await;
    client.put("a", "b").await.expect("the second answer");
    assert_eq!(asked.load(Ordering::SeqCst), 2);

    let (client, asked) = at_first(|| Reply::Status(14, "etcdserver: leader changed")).await;
    assert_eq!(client.put("a", "b").await, Err(Error::LeaderChanged));
    assert_eq!(asked.load(Ordering::SeqCst), 1);

    let (client, asked) = at_first(|| Reply::Closed).await;
    assert!(matches!(client.put("a", "b").await, Err(Error::Disconnected { .. })));
    assert_eq!(asked.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn a_status_in_mid_message_is_reported() {
    let corrupt = || Reply::Cut(15, "corrupt record");
    let (client, asked) = at_first(corrupt).await;
    let error = client.get("a").await.expect_err("the response is incomplete");
    assert!(matches!(error, Error::Status { code: Code::DataLoss, .. }), "{error:?}");
    assert!(error.to_string().contains("corrupt record"), "{error}");
    assert_eq!(asked.load(Ordering::SeqCst), 1);

    let (client, _) = at_first(corrupt).await;
    let request = RangeRequest::default();
    let mut parts = client.call_in_parts_raw(MethodId::Range, RetryPolicy::Yes, &request).await.expect("it starts");
    assert_eq!(parts.remaining(), Some(256));
    assert_eq!(parts.part().await, Ok(Some("start".into())));
    assert_eq!(parts.part().await, Err(Status::new(Code::DataLoss, "corrupt record")));
}

#[tokio::test]
async fn permanent_errors_are_not_retried() {
    let (client, asked) = at_first(|| Reply::Status(7, "etcdserver: permission denied")).await;
    assert_eq!(client.get("a").await, Err(Error::PermissionDenied));
    let (client, _) = at_first(|| Reply::Web(http::StatusCode::FORBIDDEN)).await;
    assert!(matches!(client.get("a").await, Err(Error::Status { code: Code::PermissionDenied, .. })));
    let (client, _) = at_first(|| Reply::Message(bytes::Bytes::from_static(b"\0\0\0\0\x02\xff\xff"))).await;
    assert!(matches!(client.get("a").await, Err(Error::Status { code: Code::DataLoss, .. })));
    assert_eq!(asked.load(Ordering::SeqCst), 1);
}

/// A server that knows one token after another, and how often somebody logged in.
async fn with_users(valid: Arc<AtomicUsize>) -> (String, Arc<AtomicUsize>) {
    let logins = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&logins);
    let (address, _) = serve(Arc::new(move |path, token| {
        let valid = valid.load(Ordering::SeqCst);
        match path {
            AUTHENTICATE => {
                count.fetch_add(1, Ordering::SeqCst);
                let token = format!("token-{valid}");
                Reply::Message(framed(&AuthenticateResponse { token, ..Default::default() }))
            }
            RANGE if token == Some(format!("token-{valid}").as_str()) => {
                Reply::Message(framed(&RangeResponse::default()))
            }
            _ => Reply::Status(16, "etcdserver: invalid auth token"),
        }
    }))
    .await;
    (address, logins)
}

fn logged_in(endpoints: impl Endpoints) -> Client {
    Client::builder(endpoints).user("root", "secret").build().expect("addresses")
}

#[tokio::test]
async fn concurrent_requests_share_one_login_and_one_token_refresh() {
    let valid = Arc::new(AtomicUsize::new(1));
    let (address, logins) = with_users(Arc::clone(&valid)).await;
    let client = logged_in(address);
    for round in 1..=3 {
        let calls: Vec<_> = (0..256).map(|_| tokio::spawn(client.get("a").into_future())).collect();
        for call in calls {
            call.await.expect("no panic").expect("logged in");
        }
        assert_eq!(logins.load(Ordering::SeqCst), round);
        valid.fetch_add(1, Ordering::SeqCst);
    }
}

/// As at a member that stands still, or that has lost its leader.
#[tokio::test]
async fn a_stalled_login_is_retried() {
    let logins = AtomicUsize::new(0);
    let (address, _) = serve(Arc::new(move |path, token| match path {
        AUTHENTICATE if logins.fetch_add(1, Ordering::SeqCst) == 0 => Reply::Open(Vec::new()),
        AUTHENTICATE => Reply::Message(framed(&AuthenticateResponse { token: "good".into(), ..Default::default() })),
        _ if token != Some("good") => Reply::Status(16, "etcdserver: invalid auth token"),
        _ => Reply::Message(framed(&RangeResponse::default())),
    }))
    .await;
    let client = Client::builder(address).user("root", "secret").build().expect("an address");
    let read = tokio::time::timeout(Duration::from_secs(10), client.get("a").into_future()).await;
    read.expect("another login is tried soon").expect("logged in");
}

/// A login at another member could stall.
#[tokio::test]
async fn a_rejected_token_is_refreshed_at_the_same_member() {
    let valid = Arc::new(AtomicUsize::new(1));
    let (good, logins) = with_users(Arc::clone(&valid)).await;
    // For each login at the silent member, the number of logins that the good one had received before it.
    let stalled = Arc::new(Mutex::new(Vec::new()));
    let (record, good_logins) = (Arc::clone(&stalled), Arc::clone(&logins));
    let (silent, _) = serve(Arc::new(move |path, _| match path {
        AUTHENTICATE => {
            record.lock().expect("no panic").push(good_logins.load(Ordering::SeqCst));
            Reply::Open(Vec::new())
        }
        _ => Reply::Status(14, "etcdserver: no leader"),
    }))
    .await;
    let client = logged_in([good, silent]);
    client.get("a").await.expect("logged in");
    for round in 0..20 {
        stalled.lock().expect("no panic").clear();
        let before = logins.load(Ordering::SeqCst);
        valid.fetch_add(1, Ordering::SeqCst);
        client.get("a").await.expect("logged in");
        assert!(!stalled.lock().expect("no panic").contains(&before), "round {round} tried the silent member first");
    }
}

#[tokio::test]
async fn watches_and_leases_survive_login_failures_without_a_leader() {
    let logins = AtomicUsize::new(0);
    let (address, _) = serve(Arc::new(move |path, token| match path {
        AUTHENTICATE => {
            let token = match logins.fetch_add(1, Ordering::SeqCst) {
                0 => "old",
                1..=11 => return Reply::Status(14, "etcdserver: no leader"),
                _ => "new",
            };
            Reply::Message(framed(&AuthenticateResponse { token: token.to_string(), ..Default::default() }))
        }
        "/etcdserverpb.Lease/LeaseGrant" => {
            Reply::Message(framed(&LeaseGrantResponse { id: 7, ttl: 60, ..Default::default() }))
        }
        _ if token != Some("new") => Reply::Status(16, "etcdserver: invalid auth token"),
        "/etcdserverpb.Watch/Watch" => {
            Reply::Open(vec![framed(&WatchResponse { created: true, ..Default::default() })])
        }
        _ => Reply::Open(Vec::new()),
    }))
    .await;
    let client = Client::builder(address).user("root", "secret").build().expect("an address");
    let lease = client.lease(Duration::from_secs(60)).await.expect("granted");
    client.watch("a").await.expect("it begins in the end");
    assert!(lease.is_alive(), "it was not refused, but could not be renewed yet");
}

#[tokio::test]
async fn a_request_fails_at_its_timeout() {
    let (address, _) = serve(Arc::new(|_, _| Reply::Open(Vec::new()))).await;
    let client = Client::new(address).expect("an address").with_timeout(Duration::from_millis(100));
    assert_eq!(client.get("a").await, Err(Error::DeadlineExceeded));
    assert!(matches!(client.watch("a").await, Err(Error::DeadlineExceeded)));
    let (address, _) = serve(Arc::new(|_, _| Reply::Late(Duration::from_millis(290)))).await;
    let client = Client::new(address).expect("an address").with_timeout(Duration::from_millis(300));
    assert_eq!(client.put("a", "b").await, Err(Error::DeadlineExceeded), "the server's timer was first");
}

#[tokio::test]
async fn a_configured_token_is_sent() {
    let (address, _) = serve(Arc::new(|_, token| match token {
        Some("given") => Reply::Message(framed(&RangeResponse::default())),
        _ => Reply::Status(16, "etcdserver: invalid auth token"),
    }))
    .await;
    let client = |token: &str| Client::builder(address.as_str()).token(token).build().expect("an address");
    client("given").get("a").await.expect("the token is known");
    assert_eq!(client("another").get("a").await, Err(Error::InvalidAuthToken));
}

#[tokio::test]
async fn require_leader_fails_without_a_leader() {
    let (address, _) = serve(Arc::new(|_, _| Reply::Status(14, "etcdserver: no leader"))).await;
    let client = Client::new(address).expect("an address").with_timeout(Duration::from_secs(60));
    assert_eq!(client.require_leader().watch("a").await.map(drop), Err(Error::NoLeader));
    let client = client.with_timeout(Duration::from_millis(300));
    assert_eq!(client.watch("a").await.map(drop), Err(Error::DeadlineExceeded), "others wait for one");
}
