//! Acquires a distributed lock with a transaction and a lease.

use cetera_etcd::{Client, Compare, Error, Get, Put};
use std::time::Duration;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let endpoint = std::env::args().nth(1).unwrap_or("127.0.0.1:2379".into());
    let client = Client::new(endpoint)?;

    // The client renews the lease in the background. If this process dies, the lease expires and frees the lock.
    let lease = client.lease(Duration::from_secs(5)).await?;

    // In one atomic step, create the key if it does not exist, or else read its owner.
    let key = "/locks/backup";
    let response = client
        .txn()
        .when(Compare::create_revision(key).eq(0))
        .then(Put::new(key, "worker-1").lease(&lease))
        .or_else(Get::new(key))
        .await?;

    if response.succeeded {
        println!("acquired the lock");
        tokio::time::sleep(Duration::from_secs(5)).await; // Do the work here.
    } else {
        response.kvs().for_each(|kv| println!("locked by {}", kv.value_str()));
    }

    // Revoking the lease deletes its key, which releases the lock.
    lease.revoke().await
}
