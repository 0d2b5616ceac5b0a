//! Tests the tutorial's lock against an in-process server.

use cetera_etcd::{Client, Compare, Put};
use cetera_testing::Server;
use std::time::Duration;

#[tokio::test]
async fn revoking_the_lease_releases_the_lock() -> Result<(), Box<dyn std::error::Error>> {
    let server = Server::start()?;
    let client = Client::new(server.endpoint())?;

    let key = "/cron/lock/job9";
    let lease = client.lease(Duration::from_secs(5)).await?;
    let acquire = || client.txn().when(Compare::create_revision(key).eq(0)).then(Put::new(key, "xxx").lease(&lease));
    assert!(acquire().await?.succeeded);
    assert!(!acquire().await?.succeeded, "the lock is already held");

    // The lock survives a server restart.
    server.stop();
    server.restart()?;
    assert!(!acquire().await?.succeeded, "the lock is still held");

    lease.revoke().await?;
    assert!(client.get(key).await?.is_empty());
    Ok(())
}
