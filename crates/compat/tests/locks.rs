//! Tests locks and elections.

use cetera_testing::Server;
use etcd_client::{Client, GetOptions, LockOptions, ProclaimOptions, ResignOptions};
use std::time::Duration;
use tokio::time::timeout;

async fn connect(server: &Server) -> Client {
    Client::connect([server.endpoint()], None).await.expect("no password is needed")
}

async fn waiting(client: &mut Client, line: &str) -> i64 {
    let all = GetOptions::new().with_prefix().with_count_only();
    client.get(line, Some(all)).await.expect("the server answers").count()
}

#[tokio::test]
async fn a_lock_has_one_holder_and_a_canceled_waiter_leaves_the_queue() {
    let server = Server::start().unwrap();
    let mut client = connect(&server).await;
    let held = client.lock("job", None).await.unwrap();
    assert!(held.key().starts_with(b"job/"));

    let mut other = client.clone();
    let given_up = timeout(Duration::from_millis(100), other.lock("job", None)).await;
    assert!(given_up.is_err(), "two hold the lock");
    while waiting(&mut client, "job/").await > 1 {
        tokio::task::yield_now().await;
    }

    let next = tokio::spawn(async move { other.lock("job", None).await });
    while waiting(&mut client, "job/").await < 2 {
        tokio::task::yield_now().await;
    }
    client.unlock(held.key()).await.unwrap();
    assert_ne!(next.await.unwrap().unwrap().key(), held.key());
}

#[tokio::test]
async fn a_lock_is_reentrant_for_its_lease_and_is_released_with_it() {
    let server = Server::start().unwrap();
    let mut client = connect(&server).await;
    let lease = client.lease_grant(60, None).await.unwrap().id();
    let options = Some(LockOptions::new().with_lease(lease));
    let held = client.lock("job", options.clone()).await.unwrap();
    assert_eq!(held.key(), format!("job/{lease:x}").as_bytes());
    assert_eq!(client.lock("job", options).await.unwrap().key(), held.key());

    client.lease_revoke(lease).await.unwrap();
    client.lock("job", None).await.unwrap();
}

#[tokio::test]
async fn successive_leaders_are_elected_and_observed() {
    let server = Server::start().unwrap();
    let mut client = connect(&server).await;
    assert!(client.leader("office").await.is_err(), "nobody leads yet");
    let leases = [client.lease_grant(60, None).await.unwrap().id(), client.lease_grant(60, None).await.unwrap().id()];

    let first = client.campaign("office", "a", leases[0]).await.unwrap().take_leader().unwrap();
    // A server answers once somebody leads.
    let mut leaders = client.observe("office").await.unwrap();
    let mut other = client.clone();
    let second = tokio::spawn(async move { other.campaign("office", "b", leases[1]).await });
    let mut said = async || leaders.message().await.unwrap().unwrap().take_kv().unwrap().into_key_value().1;
    assert_eq!(said().await, b"a");

    let as_first = || Some(ProclaimOptions::new().with_leader(first.clone()));
    client.proclaim("a2", as_first()).await.unwrap();
    assert_eq!(said().await, b"a2");
    client.resign(Some(ResignOptions::new().with_leader(first.clone()))).await.unwrap();
    assert_eq!(second.await.unwrap().unwrap().leader().unwrap().lease(), leases[1]);
    assert_eq!(said().await, b"b");
    assert!(client.proclaim("a3", as_first()).await.is_err(), "the first still leads");
    assert_eq!(client.leader("office").await.unwrap().kv().unwrap().value(), b"b");
}
