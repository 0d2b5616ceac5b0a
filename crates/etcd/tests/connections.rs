//! Endpoints that are silent, wrong, or gone for a while.

use cetera_etcd::{Client, Error, Event, FailedAttempt};
use cetera_testing::Server;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};
use tokio::time::timeout;

/// Long enough for anything that is not stuck.
const SOON: Duration = Duration::from_secs(20);
/// A timeout that no test can wait for.
const HOUR: Duration = Duration::from_secs(3_600);
/// Short, but long enough that a renewal is in time on a busy machine.
const TTL: Duration = Duration::from_secs(5);

/// A port that accepts connections, answers their first bytes with these, and then keeps silent or closes.
async fn port(answer: &'static [u8], closes: bool) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    tokio::spawn(async move {
        let mut held = Vec::new();
        while let Ok((mut socket, _)) = listener.accept().await {
            if !answer.is_empty() {
                let _ = socket.read(&mut [0; 24]).await;
                let _ = socket.write_all(answer).await;
            }
            if !closes {
                held.push(socket);
            }
        }
    });
    address
}

#[tokio::test]
async fn a_silent_endpoint_does_not_block_requests() {
    let server = Server::start().expect("a server");
    for closes in [false, true] {
        let client = Client::builder([port(b"", closes).await.as_str(), server.endpoint()]);
        let client = client.dial_timeout(HOUR).build().expect("addresses");
        let requests = async {
            for _ in 0..20 {
                client.put("a", "b").await.expect("the other endpoint");
            }
            let lease = client.lease(TTL).await.expect("the other endpoint");
            assert!(lease.renewals().next().await.is_some());
        };
        timeout(SOON, requests).await.expect("no request waits for the silent endpoint");
    }
}

#[tokio::test]
async fn infrequent_requests_are_balanced_too() {
    let servers = [Server::start().expect("a server"), Server::start().expect("a server")];
    let client = Client::new(servers.each_ref().map(Server::endpoint)).expect("addresses");
    client.put("a", "b").await.expect("written");
    let mut found = [0; 2];
    while found.iter().sum::<i32>() < 10 || found.contains(&0) {
        // As long as a connection counts as busy after a call.
        tokio::time::sleep(Duration::from_millis(15)).await;
        found[client.get("a").await.expect("read").kvs.len()] += 1;
        assert!(found.iter().sum::<i32>() < 100, "one server answers all: {found:?}");
    }
}

#[tokio::test]
async fn a_non_grpc_endpoint_fails_fast_and_is_named() {
    let web = port(b"HTTP/1.1 400 Bad Request\r\n\r\n", true).await;
    let client = Client::builder(web.as_str()).dial_timeout(HOUR).build().expect("an address");
    let read = timeout(SOON, client.get("a").into_future()).await.expect("it does not wait for the dial timeout");
    let Err(Error::Unreachable { cause }) = read else { panic!("that is no etcd") };
    assert!(cause.contains(&web) && cause.contains("HTTP/2"), "{cause}");
}

#[tokio::test]
async fn an_unreachable_endpoint_fails_within_the_timeout() {
    let client = Client::builder("127.0.0.1:1").dial_timeout(Duration::from_millis(200)).build().expect("an address");
    assert!(matches!(client.put("a", "b").await, Err(Error::Unreachable { .. })));
    assert!(matches!(client.watch("a").await, Err(Error::Unreachable { .. })));
    assert!(matches!(client.lease(SOON).await, Err(Error::Unreachable { .. })));
}

#[tokio::test]
async fn refused_connections_are_reported_without_a_timeout() {
    // A bound socket that does not listen refuses connections.
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    let refusing = socket.local_addr().expect("it is bound").to_string();
    let server = Server::start().expect("a server");
    for endpoints in [vec![refusing.as_str()], vec![refusing.as_str(), server.endpoint()]] {
        let (failures, mut reported) = tokio::sync::mpsc::channel(1);
        let report = move |failed: &FailedAttempt<'_>| {
            let _ = failures.try_send((failed.endpoint.to_string(), failed.method, failed.status.clone()));
        };
        let builder = Client::builder(endpoints).wait_for_connection().on_failed_attempt(Arc::new(report));
        let client = builder.build().expect("addresses");
        let (endpoint, method, status) = tokio::select! {
            () = async { while client.get("a").await.is_ok() {} } => panic!("a read failed"),
            failure = timeout(SOON, reported.recv()) => failure.expect("soon").expect("a failure"),
        };
        assert_eq!((endpoint, method), (refusing.clone(), "/etcdserverpb.KV/Range"));
        assert!(status.unreachable && status.message.contains("refused"), "{status}");
    }
}

#[test]
fn a_client_needs_an_endpoint() {
    assert!(matches!(Client::new(Vec::<String>::new()), Err(Error::Invalid(_))));
}

#[test]
fn a_client_needs_no_runtime_and_outlives_one() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    for _ in 0..3 {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime
            .block_on(async { timeout(SOON, client.put("a", "b").into_future()).await })
            .expect("soon")
            .expect("put");
    }
}

#[tokio::test]
async fn reads_watches_and_leases_survive_a_restart() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    let lease = client.lease(Duration::from_secs(60)).await.expect("a lease");
    let mut events = client.watch("n").await.expect("a watch");
    let mut seen = Vec::new();
    for round in 0..5 {
        client.put("n", round.to_string()).lease(&lease).await.expect("a put");
        server.stop();
        let read = tokio::spawn(client.get("n").into_future());
        server.restart().expect("a restart");
        let found = timeout(SOON, read).await.expect("soon").expect("no panic").expect("repeated");
        assert_eq!(found.first().map(|kv| kv.value_str().into_owned()), Some(round.to_string()));
        match timeout(SOON, events.next()).await.expect("soon") {
            Some(Ok(Event::Put(kv))) => seen.push(kv.value_str().into_owned()),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(seen, ["0", "1", "2", "3", "4"]);
    assert!(lease.is_alive());
}

#[tokio::test]
async fn a_lease_survives_an_outage_shorter_than_its_ttl() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    let lease = client.lease(Duration::from_secs(9)).await.expect("a lease");
    let mut renewals = lease.renewals();
    timeout(SOON, renewals.next()).await.expect("soon").expect("renewed");
    server.stop();
    // The outage lasts until the next renewal is overdue.
    assert!(timeout(Duration::from_millis(3_500), renewals.next()).await.is_err());
    server.restart().expect("a restart");
    timeout(SOON, renewals.next()).await.expect("soon").expect("renewed again");
    assert!(lease.is_alive());
}

#[tokio::test]
async fn a_lease_revoked_by_another_client_is_reported_as_lost() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    let lease = client.lease(TTL).await.expect("a lease");
    client.revoke_lease(lease.id()).await.expect("revoked");
    assert_eq!(timeout(SOON, lease.lost()).await, Ok(cetera_etcd::LeaseLost::Ended));
    assert_eq!(lease.renewals().next().await, None);
    lease.revoke().await.expect("it is gone, as asked");
}

/// Passes bytes on between its port and a server, until it is frozen: then it keeps connections and passes on nothing.
async fn relay(to: &str) -> (String, tokio::sync::watch::Sender<bool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    let (frozen, to) = (tokio::sync::watch::Sender::new(false), to.to_string());
    let freezing = frozen.subscribe();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let (to, mut freezing) = (to.clone(), freezing.clone());
            tokio::spawn(async move {
                let mut server = tokio::net::TcpStream::connect(to).await.expect("the server");
                tokio::select! {
                    _ = tokio::io::copy_bidirectional(&mut client, &mut server) => {}
                    () = async { drop(freezing.wait_for(|frozen| *frozen).await) } => std::future::pending().await,
                }
            });
        }
    });
    (address, frozen)
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn an_unresponsive_connection_is_dropped() {
    let server = Server::start().expect("a server");
    let (address, frozen) = relay(server.endpoint()).await;
    let client = Client::builder(address).keep_alive(Duration::from_secs(10), Duration::from_millis(500));
    let client = client.dial_timeout(Duration::from_secs(5)).build().expect("an address");
    client.put("a", "b").await.expect("a put");
    frozen.send_replace(true);
    let lost = timeout(SOON, client.put("a", "c").into_future()).await.expect("soon");
    assert!(matches!(lost, Err(Error::Disconnected { .. })), "{lost:?}");
}
