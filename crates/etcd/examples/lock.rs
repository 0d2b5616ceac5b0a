//! Implements a distributed lock with a transaction and a lease.

use cetera_etcd::{Client, Compare, Get, Put};
use std::time::Duration;
use tokio::time::sleep;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoint = std::env::args().nth(1).unwrap_or("127.0.0.1:2379".into());
    let client = Client::builder(endpoint).dial_timeout(Duration::from_secs(5)).build()?;

    let lease = client.lease(Duration::from_secs(5)).await?;
    let mut renewals = lease.renewals();
    let reporter = tokio::spawn(async move {
        while let Some(renewal) = renewals.next().await {
            println!("renewed {}", renewal.id);
        }
        println!("the lease is gone");
    });

    let key = "/cron/lock/job9";
    let response = client
        .txn()
        .when(Compare::create_revision(key).eq(0))
        .then(Put::new(key, "xxx").lease(&lease))
        .or_else(Get::new(key))
        .await?;
    if response.succeeded {
        println!("working");
        sleep(Duration::from_secs(5)).await;
    } else {
        response.kvs().for_each(|kv| println!("taken by {}", kv.value_str()));
    }

    lease.revoke().await?;
    Ok(reporter.await?)
}
