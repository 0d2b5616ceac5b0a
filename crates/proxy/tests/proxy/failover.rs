//! Tests that the proxy leaves a member that stops responding without closing its connections, and that it
//! forgets what a restore has undone.

use std::time::Duration;

use cetera_etcd::Client;
use cetera_etcd::raw::proto::etcdserverpb::LeaseKeepAliveRequest;
use cetera_etcd::raw::proto::services::MethodId;
use cetera_proxy::grpc::Options;
use cetera_testing::Server;
use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::streams::{Renewals, Watches, event_revisions, grant, revision};
use super::{PATIENCE, TURN, client, options, own, page, port, proxy};

/// Starts a TCP relay to `server`, which the proxy takes for a member. It forwards only while `is_running` is true.
async fn relay(server: &Server, is_running: bool) -> (String, watch::Sender<bool>) {
    let ((listener, address), target) = (port().await, server.endpoint().to_string());
    let (switch, running) = watch::channel(is_running);
    tokio::spawn(async move {
        while let Ok((mut from, _)) = listener.accept().await {
            let (mut to, mut running) = (TcpStream::connect(&target).await.expect("it listens"), running.clone());
            tokio::spawn(async move {
                while running.wait_for(|is_running| *is_running).await.is_ok() {
                    tokio::select! {
                        biased;
                        _ = running.changed() => {}
                        _ = copy_bidirectional(&mut from, &mut to) => return,
                    }
                }
            });
        }
    });
    (address.to_string(), switch)
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_watches_and_requests_leave_a_frozen_member() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    // The second member is down at startup, so everything begins on the first.
    let ((first, first_runs), (second, second_runs)) = (relay(&server, true).await, relay(&server, false).await);
    // Keepalive pings must not be what detects the freeze.
    let upstream = Client::builder([first, second]).keep_alive(PATIENCE * 10, PATIENCE).build().expect("addresses");
    let (listener, address) = port().await;
    let grpc_proxy = cetera_proxy::grpc::GrpcProxy::new(upstream, None, options());
    tokio::spawn(async move { grpc_proxy.serve(listener, None).await });
    let (holder, reader) = (client(address), client(address));
    grant(&holder, 1).await;
    let mut renewals: Renewals = holder.stream_raw(MethodId::LeaseKeepAlive).await.expect("a stream");
    renewals.send(&LeaseKeepAliveRequest { id: 1 }).await.expect("sent");
    renewals.message().await.expect("renewed");
    let mut watches = Watches::open(&reader).await;
    watches.create("k", 0).await;

    first_runs.send_replace(false);
    second_runs.send_replace(true);
    let written = Client::new(server.endpoint()).expect("an address").put("k", "").await.expect("written").revision();
    let renewing = async {
        loop {
            renewals.send(&LeaseKeepAliveRequest { id: 1 }).await.expect("sent");
            if let Ok(renewal) = timeout(Duration::from_millis(100), renewals.message()).await {
                break renewal.expect("renewed").expect("a response").ttl;
            }
        }
    };
    let (ttl, read) = tokio::join!(timeout(PATIENCE, renewing), reader.get("k").into_future());
    assert_eq!((ttl, read.expect("read").count), (Ok(600), 1));
    assert_eq!(event_revisions(&watches.next().await), [written]);
    for _ in 0..4 {
        client(address).put("other", "").await.expect("written");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn auto_sync_replaces_the_endpoints_without_any_client_request() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let (endpoint, runs) = relay(&server, true).await;
    let address = proxy(&[&endpoint], Options { sync_every: Duration::from_millis(20), ..options() }).await;
    // The relay is the only configured endpoint, so a response while it is frozen proves that the sync has happened.
    let synced = async {
        loop {
            sleep(Duration::from_millis(200)).await;
            runs.send_replace(false);
            if page(address, "/health").await.starts_with("HTTP/1.1 200 ") {
                break;
            }
            runs.send_replace(true);
        }
    };
    timeout(PATIENCE, synced).await.expect("in time");
    client(address).put("k", "").await.expect("written");
}

/// Starts a TCP relay to the first server. After a switch, new connections go to the second server, and the old ones
/// are closed, or left open and silent if `vanishes` is set.
async fn replaceable(servers: [&Server; 2], vanishes: bool) -> (String, watch::Sender<usize>) {
    let ((listener, address), targets) = (port().await, servers.map(|server| server.endpoint().to_string()));
    let (switch, current) = watch::channel(0);
    tokio::spawn(async move {
        while let Ok((mut from, _)) = listener.accept().await {
            let mut current = current.clone();
            let target = &targets[*current.borrow_and_update()];
            let mut to = TcpStream::connect(target).await.expect("it listens");
            tokio::spawn(async move {
                tokio::select! {
                    biased;
                    _ = current.changed() => {}
                    _ = copy_bidirectional(&mut from, &mut to) => return,
                }
                if vanishes {
                    std::future::pending::<()>().await;
                }
            });
        }
    });
    (address.to_string(), switch)
}

async fn put(server: &Server, key: &str, times: usize) {
    let client = Client::new(server.endpoint()).expect("an address");
    for _ in 0..times {
        client.put(key, "").await.expect("written");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_get_only_the_restored_history() {
    let _turn = TURN.lock().await;
    // The restored store is behind the old revision 5, at it, or past it.
    for restored_at in [1, 5, 7] {
        let (lost, restored) = (Server::start().expect("a member"), Server::start().expect("a member"));
        let (endpoint, switch) = replaceable([&lost, &restored], false).await;
        let address = proxy(&[&endpoint], options()).await;
        let client = client(address);
        let mut old = Watches::open(&client).await;
        old.create("k", 0).await;
        put(&lost, "other", 3).await;
        put(&lost, "k", 1).await;
        assert_eq!(event_revisions(&old.next().await), [5]);

        put(&restored, "other", restored_at as usize - 1).await;
        switch.send_replace(1);
        let (mut new, mut replaying) = (Watches::open(&client).await, Watches::open(&client).await);
        assert_eq!(revision(&new.create("k", 0).await), restored_at);
        replaying.create("k", 1).await;
        for written in restored_at + 1..=9 {
            put(&restored, "k", 1).await;
            for stream in [&mut new, &mut replaying] {
                assert_eq!(event_revisions(&stream.next().await), [written]);
            }
        }
        // All three end up on one upstream watch again.
        let coalesced = async {
            while own(address, "etcd_grpc_proxy_watchers_coalescing_total ").await < 2 {
                put(&restored, "k", 1).await;
            }
        };
        timeout(PATIENCE, coalesced).await.expect("in time");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: run ./scripts/test --long"]
async fn an_idle_watch_resumes_where_its_client_would_after_a_restore() {
    let _turn = TURN.lock().await;
    for is_compacted in [false, true] {
        let (lost, restored) = (Server::start().expect("a member"), Server::start().expect("a member"));
        let (endpoint, switch) = replaceable([&lost, &restored], false).await;
        let client = client(proxy(&[&endpoint], options()).await);
        let (mut idle, mut asking) = (Watches::open(&client).await, Watches::open(&client).await);
        idle.create("k", 0).await;
        asking.create("k", 0).await;
        put(&lost, "other", 8).await;
        // The shared watch learns a revision that the idle client does not know.
        asking.request_progress().await;
        assert_eq!(revision(&asking.next().await), 9);

        put(&restored, "other", 2).await;
        put(&restored, "k", 1).await;
        if is_compacted {
            Client::new(restored.endpoint()).expect("an address").compact(3).await.expect("compacted");
        }
        switch.send_replace(1);
        assert_eq!(event_revisions(&idle.next().await), [4]);
        idle.request_progress().await;
        assert_eq!(revision(&idle.next().await), 4);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for two probe timeouts and a keepalive ping"]
async fn a_connection_to_a_vanished_member_is_replaced_without_pings() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let (endpoint, switch) = replaceable([&server, &server], true).await;
    let pinging = |interval| Client::builder(endpoint.as_str()).keep_alive(interval, Duration::from_secs(2)).build();
    let (listener, address) = port().await;
    let grpc_proxy = cetera_proxy::grpc::GrpcProxy::new(pinging(Duration::MAX).expect("an address"), None, options());
    tokio::spawn(async move { grpc_proxy.serve(listener, None).await });
    let (client, direct) = (client(address), pinging(Duration::from_secs(10)).expect("an address"));
    let mut watches = Watches::open(&client).await;
    watches.create("k", 0).await;
    let mut renewals: Renewals = direct.stream_raw(MethodId::LeaseKeepAlive).await.expect("a stream");

    switch.send_replace(1);
    put(&server, "k", 1).await;
    assert_eq!(event_revisions(&watches.next().await), [2]);
    let error = timeout(PATIENCE, renewals.message()).await.expect("in time").expect_err("the ping times out");
    assert_eq!(error.message, "no response to a keepalive ping within 2s");
}

/// W-11.
#[tokio::test(flavor = "multi_thread")]
async fn the_changes_during_a_failover_arrive_one_revision_at_a_time() {
    let _turn = TURN.lock().await;
    let server = Server::start().expect("a member");
    let ((first, first_runs), (second, second_runs)) = (relay(&server, true).await, relay(&server, false).await);
    let mut watches = Watches::open(&client(proxy(&[&first, &second], options()).await)).await;
    watches.create("k", 0).await;
    first_runs.send_replace(false);
    put(&server, "k", 3).await;
    second_runs.send_replace(true);
    for expected in 2..5 {
        let response = watches.next().await;
        assert_eq!((event_revisions(&response), revision(&response)), (vec![expected], expected));
    }
}
