//! The recipes as they were released, and what became better.

use cetera_client::concurrency::{Election, Mutex, RecipeError, Session};
use cetera_client::{Client, Code, Config, Get, Put, Watch};
use cetera_testing::Server;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

const SOON: Duration = Duration::from_secs(20);

async fn start(sessions: usize) -> (Server, Client, Vec<Session>) {
    let server = Server::start().expect("a server");
    let client = Client::new(Config::new([server.endpoint()])).expect("an address");
    let mut all = Vec::new();
    for _ in 0..sessions {
        all.push(Session::new(&client, Duration::from_secs(30)).await.expect("a session"));
    }
    (server, client, all)
}

#[tokio::test]
async fn a_canceled_waiter_does_not_block_the_lock() {
    let (_server, _client, sessions) = start(3).await;
    let mut held = Mutex::new(&sessions[0], "job");
    held.lock().await.expect("it is free");
    let mut impatient = Mutex::new(&sessions[1], "job");
    assert!(timeout(Duration::from_millis(200), impatient.lock()).await.is_err());
    assert_eq!(impatient.unlock().await, Err(RecipeError::LockReleased));
    assert_eq!(Mutex::new(&sessions[2], "job").try_lock().await, Err(RecipeError::Locked));
    held.unlock().await.expect("it is held");
    timeout(SOON, Mutex::new(&sessions[2], "job").lock()).await.expect("soon").expect("it is free");
}

#[tokio::test]
async fn a_session_holds_its_lock_without_the_mutex_until_it_is_closed() {
    let (_server, client, mut sessions) = start(2).await;
    let key = {
        let mut mutex = Mutex::new(&sessions[0], "job");
        mutex.lock().await.expect("it is free");
        mutex.key()
    };
    assert_eq!(client.get(Get::new(key.clone())).await.expect("a read").count, 1);
    let mut again = Mutex::new(&sessions[0], "job");
    timeout(SOON, again.lock()).await.expect("a session does not wait for itself").expect("it holds it");
    assert_eq!(again.key(), key);
    let first = sessions.remove(0);
    first.close().await.expect("closed");
    timeout(SOON, Mutex::new(&sessions[0], "job").lock()).await.expect("soon").expect("it is free");
}

#[tokio::test]
async fn a_session_that_is_dropped_is_left_to_expire() {
    let (_server, client, mut sessions) = start(1).await;
    let session = sessions.remove(0);
    Mutex::new(&session, "job").lock().await.expect("it is free");
    let lease = session.lease();
    drop(session);
    assert_eq!(client.lease_time_to_live(lease, true).await.expect("an answer").keys.len(), 1);
}

#[tokio::test]
async fn leaders_are_elected_proclaim_and_resign() {
    let (_server, _client, sessions) = start(2).await;
    let (mut one, mut two) = (Election::new(&sessions[0], "e"), Election::new(&sessions[1], "e"));
    assert_eq!(one.leader().await, Err(RecipeError::NoLeader));
    one.campaign("one").await.expect("elected");
    one.proclaim("one again").await.expect("it leads");
    assert_eq!(two.leader().await.expect("a leader").kvs[0].value, "one again");
    assert_eq!(two.proclaim("two").await, Err(RecipeError::NotLeader));
    assert!(timeout(Duration::from_millis(100), two.campaign("two")).await.is_err());
    one.resign().await.expect("it led");
    assert_eq!(timeout(SOON, two.campaign("two")).await, Ok(Ok(())));
    assert_eq!(two.observe().next().await.expect("a leader").kvs[0].value, "two");
}

/// Polls a future once and drops it, as `select!` does when another branch is ready.
async fn poll_once<T>(future: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        output = future => Some(output),
        () = std::future::ready(()) => None,
    }
}

/// Calls `next` until it is ready on the first poll, canceling every other call.
async fn despite_cancellation<T>(mut next: impl AsyncFnMut() -> T) -> T {
    let calls = async {
        loop {
            if let Some(output) = poll_once(next()).await {
                return output;
            }
            tokio::task::yield_now().await;
        }
    };
    timeout(SOON, calls).await.expect("the stream makes progress")
}

#[tokio::test]
async fn streams_make_progress_although_next_is_always_canceled() {
    let (_server, client, sessions) = start(1).await;
    let lease = client.lease_grant(5, 0).await.expect("a lease").id;
    let mut keep_alive = client.lease_keep_alive(lease);
    for _ in 0..2 {
        let renewal = despite_cancellation(async || keep_alive.next().await).await;
        assert_eq!(renewal.expect("no error").expect("the lease is alive").id, lease);
    }

    let mut election = Election::new(&sessions[0], "e");
    let mut observer = election.observe();
    assert_eq!(poll_once(observer.next()).await, None);
    election.campaign("one").await.expect("elected");
    assert_eq!(despite_cancellation(async || observer.next().await).await.expect("a leader").kvs[0].value, "one");
    election.proclaim("two").await.expect("it leads");
    assert_eq!(despite_cancellation(async || observer.next().await).await.expect("a leader").kvs[0].value, "two");

    let mut watcher = client.watch(Watch::new("k"));
    client.put(Put::new("k", "v")).await.expect("a write");
    let response = despite_cancellation(async || watcher.next().await).await;
    assert_eq!(response.expect("no error").expect("a response").events.len(), 1);
}

#[tokio::test]
async fn canceling_a_proclamation_keeps_the_leadership() {
    let (_server, _client, sessions) = start(1).await;
    let mut election = Election::new(&sessions[0], "e");
    election.campaign("one").await.expect("elected");
    let key = election.key();
    assert_eq!(poll_once(election.proclaim("two")).await, None);
    assert_eq!(election.key(), key);
    election.proclaim("three").await.expect("it still leads");
}

#[tokio::test]
async fn refused_connections_are_reported_without_a_timeout() {
    // A bound socket that does not listen refuses connections.
    let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    let refusing = socket.local_addr().expect("it is bound").to_string();
    let server = Server::start().expect("a server");
    for endpoints in [vec![refusing.as_str()], vec![refusing.as_str(), server.endpoint()]] {
        let (failures, mut reported) = tokio::sync::mpsc::channel(1);
        let mut config = Config::new(endpoints);
        config.on_failed_attempt = Some(Arc::new(move |failed| {
            let _ = failures.try_send((failed.endpoint.to_string(), failed.method, failed.error.clone()));
        }));
        let client = Client::new(config).expect("an address");
        let (endpoint, method, error) = tokio::select! {
            () = async { while client.get(Get::new("k")).await.is_ok() {} } => panic!("a read failed"),
            failure = timeout(SOON, reported.recv()) => failure.expect("soon").expect("a failure"),
        };
        assert_eq!((endpoint, method, error.code()), (refusing.clone(), "/etcdserverpb.KV/Range", Code::Unavailable));
        assert!(error.message().contains("refused"), "{error}");
    }
}
