//! The client without async.

use cetera_etcd::blocking::Wait;
use cetera_etcd::{Client, Event};
use cetera_testing::Server;
use std::time::Duration;

#[test]
fn futures_and_streams_support_blocking_waits() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    let lease = client.lease(Duration::from_secs(5)).wait().expect("a lease");
    let mut events = client.watch("a").wait().expect("a watch");
    client.put("a", "b").lease(&lease).wait().expect("a put");
    assert!(matches!(events.try_next().wait(), Ok(Some(Event::Put(kv))) if kv.value == "b"));
    assert!(lease.renewals().next().wait().is_some(), "it is renewed in the background");
    lease.revoke().wait().expect("revoked");
    assert!(matches!(events.try_next().wait(), Ok(Some(Event::Delete(_)))));
}

#[test]
fn blocking_inside_a_runtime_does_not_panic() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async { client.put("a", "b").wait() }).expect("a put");
}
