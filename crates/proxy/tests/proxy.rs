//! Clients behind the proxy and the gateway, with real members behind those.

#[path = "proxy/bursts.rs"]
mod bursts;
#[path = "proxy/failover.rs"]
mod failover;
#[path = "proxy/headers.rs"]
mod headers;
#[path = "proxy/large.rs"]
mod large;
#[path = "proxy/streams.rs"]
mod streams;

use std::net::SocketAddr;
use std::time::Duration;

use cetera_discovery::srv::Target;
use cetera_etcd::raw::RetryPolicy;
use cetera_etcd::raw::proto::services::MethodId;
use cetera_etcd::raw::proto::v3lockpb::{LockRequest, LockResponse};
use cetera_etcd::{Client, Error, Event};
use cetera_proxy::gateway::{self, parse_endpoint};
use cetera_proxy::grpc::{GrpcProxy, Options};
use cetera_testing::Server;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Nothing here takes as long unless it hangs.
const PATIENCE: Duration = Duration::from_secs(60);

/// Members in one process count together, so tests that read their counts run one after the other.
static TURN: Mutex<()> = Mutex::const_new(());

fn options() -> Options {
    Options { max_streams: u32::MAX, ping_timeout: Duration::from_secs(20), ..Options::default() }
}

async fn port() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    (listener, address)
}

/// A proxy in front of these members; where it listens.
async fn proxy(members: &[&str], options: Options) -> SocketAddr {
    let (listener, address) = port().await;
    let proxy = GrpcProxy::new(Client::new(members).expect("addresses"), None, options);
    tokio::spawn(async move { proxy.serve(listener, None).await });
    address
}

fn client(address: SocketAddr) -> Client {
    Client::builder(address.to_string()).timeout(PATIENCE).build().expect("an address")
}

/// What a page of the proxy says.
async fn page(address: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(address).await.expect("it listens");
    let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("text");
    answer
}

/// Bytes that members have sent to their clients.
async fn sent(address: SocketAddr) -> u64 {
    let page = page(address, "/metrics").await;
    let name = "etcd_network_client_grpc_sent_bytes_total ";
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.parse().ok());
    value.unwrap_or_else(|| panic!("no {name}:\n{page}"))
}

/// The value of a metric of the proxy's own.
async fn own(address: SocketAddr, name: &str) -> u64 {
    let page = page(address, "/proxy/metrics").await;
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.unwrap_or_else(|| panic!("no {name}:\n{page}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_thousand_watches_of_a_key_share_one_upstream_watch() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let address = proxy(&[server.endpoint()], options()).await;
    let joined = own(address, "etcd_grpc_proxy_watchers_coalescing_total ").await;
    let mut watchers = Vec::new();
    // On ten connections, as of ten programs.
    for _ in 0..10 {
        let client = client(address);
        for _ in 0..100 {
            watchers.push(client.watch("config").await.expect("a watch"));
        }
    }
    assert_eq!(own(address, "etcd_grpc_proxy_watchers_coalescing_total ").await - joined, 999);

    let writer = client(address);
    let value = "x".repeat(10_000);
    let mut bytes = u64::MAX;
    // Watches that were given up may still be told of the first writes.
    for _ in 0..10 {
        let before = sent(address).await;
        writer.put("config", value.as_str()).await.expect("written");
        for watcher in &mut watchers {
            let event = timeout(PATIENCE, watcher.try_next()).await.expect("in time").expect("good").expect("an event");
            assert!(matches!(event, Event::Put(kv) if kv.value == value.as_str()));
        }
        bytes = bytes.min(sent(address).await - before);
    }
    // Each event has what was there before it.
    assert!(bytes < 3 * value.len() as u64, "{bytes}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_honors_its_clients_options() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let client = client(proxy(&[server.endpoint()], options()).await);
    let mut now = client.watch("a").prefix().await.expect("a watch");
    let first = client.put("a1", "old").await.expect("written").revision();
    client.put("a1", "new").await.expect("written");
    client.delete("a1").await.expect("deleted");

    // From the past, and with what was there before.
    let mut past = client.watch("a").prefix().from_revision(first + 1).prev_kv().await.expect("a watch");
    let event = past.try_next().await.expect("good").expect("an event");
    assert_eq!((&event.kv().value[..], event.revision()), (&b"new"[..], first + 1));
    assert_eq!(event.kv().previous().map(|kv| kv.value.clone()), Some("old".into()));
    // Without what was there before, and without writes.
    let mut deletes = client.watch("a").prefix().from_revision(first).only_deletes().await.expect("a watch");
    let event = deletes.try_next().await.expect("good").expect("an event");
    assert!(matches!(&event, Event::Delete(kv) if kv.previous().is_none()), "{event:?}");
    for value in ["old", "new", ""] {
        assert_eq!(now.try_next().await.expect("good").expect("an event").kv().value, value);
    }
    // Who comes now is told nothing of before.
    let mut late = client.watch("a").prefix().await.expect("a watch");
    client.put("a2", "late").await.expect("written");
    assert_eq!(late.try_next().await.expect("good").expect("an event").kv().key, "a2");

    late.request_progress();
    assert_eq!(late.batch().await.expect("good"), Some(Vec::new()));
    client.compact(first + 1).await.expect("compacted");
    let mut gone = client.watch("a").from_revision(1).await.expect("a watch");
    assert!(matches!(gone.try_next().await, Err(Error::Compacted { .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_reader_misses_nothing() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let client = client(proxy(&[server.endpoint()], options()).await);
    let mut quick = client.watch("k").await.expect("a watch");
    // Another connection, whose watch nobody reads yet.
    let reader = Client::new(client.endpoints()).expect("an address");
    let mut slow = reader.watch("k").await.expect("a watch");
    let value = "x".repeat(256 << 10);
    for _ in 0..64 {
        client.put("k", value.as_str()).await.expect("written");
        quick.try_next().await.expect("good").expect("an event");
    }
    for version in 1..=64 {
        let event = timeout(PATIENCE, slow.try_next()).await.expect("in time").expect("good").expect("an event");
        assert_eq!(event.kv().version, version);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_lives_only_while_a_client_renews_it() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let client = client(proxy(&[server.endpoint()], options()).await);
    let lease = client.lease(Duration::from_secs(5)).await.expect("a lease");
    client.put("alive", "").lease(&lease).await.expect("written");
    let mut renewals = lease.renewals();
    for _ in 0..4 {
        timeout(PATIENCE, renewals.next()).await.expect("in time").expect("renewed");
    }
    let mut gone = client.watch("alive").await.expect("a watch");
    drop(lease);
    let event = timeout(PATIENCE, gone.try_next()).await.expect("in time").expect("good");
    assert!(matches!(event, Some(Event::Delete(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_namespace_hides_other_keys() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let outside = Client::new(server.endpoint()).expect("an address");
    outside.put("b", "of others").await.expect("written");
    let inside = client(proxy(&[server.endpoint()], Options { namespace: "app/".to_string(), ..options() }).await);
    let mut watcher = inside.watch("").from_key().await.expect("a watch");
    let lease = inside.lease(Duration::from_secs(60)).await.expect("a lease");
    inside.put("a", "1").lease(&lease).await.expect("written");
    assert_eq!(outside.get("app/a").await.expect("read").count, 1);
    let found = inside.get("").prefix().await.expect("read");
    assert_eq!(found.iter().map(|kv| kv.key.clone()).collect::<Vec<_>>(), ["a"]);
    assert_eq!(watcher.try_next().await.expect("good").expect("an event").kv().key, "a");
    let found = inside.txn().when(cetera_etcd::Compare::value("a").eq("1")).then(cetera_etcd::Get::new("a"));
    assert!(found.await.expect("done").succeeded);
    // A lock's key is one that its owner can compare.
    let request = LockRequest { name: "lock".into(), lease: 0 };
    let lock: LockResponse = inside.call_raw(MethodId::Lock, RetryPolicy::No, &request).await.expect("locked");
    assert!(lock.key.starts_with(b"lock/"), "{lock:?}");
    assert_eq!(inside.get(lock.key).await.expect("read").count, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_fail_over_to_another_member() {
    let _turn = TURN.lock().await;
    // Two members that know nothing of each other: whoever answers shows that the proxy and the gateway found it.
    let (first, second) = (Server::start().expect("a member"), Server::start().expect("a member"));
    let through_proxy = client(proxy(&[first.endpoint(), second.endpoint()], options()).await);
    let (listener, address) = port().await;
    let targets: Vec<Target> = [&first, &second].map(|server| parse_endpoint(server.endpoint()).expect("good")).into();
    tokio::spawn(gateway::serve(listener, targets, Duration::from_millis(50)));
    let through_gateway = client(address);
    for (stopped, left) in [(&first, &second), (&second, &first)] {
        stopped.stop();
        for client in [&through_proxy, &through_gateway] {
            client.get("k").await.expect("the other one answers");
        }
        stopped.restart().expect("it starts again");
        left.stop();
        through_proxy.get("k").await.expect("the first one answers again");
        // The gateway tries what failed again by itself.
        while through_gateway.get("k").await.is_err() {}
        left.restart().expect("it starts again");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn http_endpoints_report_on_the_member_and_the_proxy() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let advertised = Options { advertised: "proxy:23790".to_string(), ..options() };
    let address = proxy(&[server.endpoint()], advertised).await;
    for path in ["/health", "/proxy/health"] {
        let page = page(address, path).await;
        assert!(page.starts_with("HTTP/1.1 200 ") && page.ends_with(r#"{"health":"true","reason":""}"#), "{page}");
    }
    assert!(page(address, "/metrics").await.contains("\netcd_server_has_leader 1\n"));
    assert!(page(address, "/nothing").await.starts_with("HTTP/1.1 404 "));
    let members = client(address).members().await.expect("a list");
    assert_eq!(members[0].client_urls, ["proxy:23790"]);
    server.stop();
    assert!(page(address, "/health").await.starts_with("HTTP/1.1 503 "));
}
