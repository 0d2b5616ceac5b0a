//! Leases, by hand and by themselves.

use cetera_etcd::{Client, Error, LeaseId, LeaseLost};
use cetera_testing::Server;
use std::time::Duration;
use tokio::time::timeout;

const SOON: Duration = Duration::from_secs(20);
const MINUTE: Duration = Duration::from_secs(60);
/// Short, but long enough that a renewal is in time on a busy machine.
const TTL: Duration = Duration::from_secs(5);

fn start() -> (Server, Client) {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    (server, client)
}

#[tokio::test]
async fn leases_are_granted_renewed_listed_and_revoked() {
    let (_server, client) = start();
    let lease = client.grant_lease_as(0x1234, MINUTE).await.expect("a lease");
    assert_eq!(lease.to_string(), "1234");
    assert_eq!(client.grant_lease_as(lease, MINUTE).await, Err(Error::LeaseExists));
    client.put("a", "").lease(lease).await.expect("a put");
    let left = client.time_to_live(lease).await.expect("it lives");
    assert_eq!((left.id, left.granted, left.keys), (lease, MINUTE, vec!["a".into()]));
    assert!(left.remaining <= MINUTE);
    assert_eq!(client.renew_lease(lease).await.expect("renewed").ttl, MINUTE);
    assert_eq!(client.leases().await, Ok(vec![lease]));
    client.revoke_lease(lease).await.expect("revoked");
    assert!(client.get("a").await.expect("a read").is_empty());
    for gone in [client.revoke_lease(lease).await, client.renew_lease(lease).await.map(drop)] {
        assert_eq!(gone, Err(Error::LeaseNotFound));
    }
    assert_eq!(client.time_to_live(lease).await, Err(Error::LeaseNotFound));
}

#[tokio::test]
async fn a_lease_renews_itself_until_it_is_dropped() {
    let (_server, client) = start();
    let lease = client.lease(TTL).await.expect("a lease");
    client.put("a", "").lease(&lease).await.expect("a put");
    let mut renewals = lease.renewals();
    for _ in 0..4 {
        let renewal = timeout(SOON, renewals.next()).await.expect("soon").expect("it lives");
        assert_eq!((renewal.id, renewal.ttl), (lease.id(), lease.ttl()));
    }
    let mut events = client.watch("a").only_deletes().await.expect("a watch");
    drop(lease);
    assert_eq!(timeout(SOON, renewals.next()).await, Ok(None));
    timeout(SOON, events.next()).await.expect("its time is over").expect("an event").expect("no error");
}

#[tokio::test]
async fn an_existing_lease_can_be_kept_alive() {
    let (_server, client) = start();
    let id = client.grant_lease(TTL).await.expect("a lease");
    let kept = client.keep_lease(id).await.expect("it lives");
    timeout(SOON, kept.renewals().next()).await.expect("soon").expect("it lives");
    kept.revoke().await.expect("revoked");
    assert_eq!(client.keep_lease(LeaseId::new(77)).await.map(drop), Err(Error::LeaseNotFound));
}

#[tokio::test]
async fn many_leases_share_a_stream() {
    let (_server, client) = start();
    let mut leases = Vec::new();
    for _ in 0..500 {
        leases.push(client.lease(2 * TTL).await.expect("a lease"));
    }
    let renewals: Vec<_> = leases.iter().map(cetera_etcd::Lease::renewals).collect();
    for mut renewals in renewals {
        timeout(SOON, renewals.next()).await.expect("soon").expect("it lives");
    }
    let one = leases.swap_remove(250);
    client.revoke_lease(one.id()).await.expect("revoked");
    assert_eq!(timeout(SOON, one.lost()).await, Ok(LeaseLost::Ended));
    assert!(leases.iter().all(cetera_etcd::Lease::is_alive));
}
