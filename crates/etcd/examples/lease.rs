//! Attaches a key to a lease and keeps the lease alive.

use cetera_etcd::Client;
use std::time::Duration;
use tokio::time::sleep;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoint = std::env::args().nth(1).unwrap_or("127.0.0.1:2379".into());
    let client = Client::builder(endpoint).dial_timeout(Duration::from_secs(5)).build()?;

    let lease = client.lease(Duration::from_secs(10)).await?;
    let mut renewals = lease.renewals();
    let reporter = tokio::spawn(async move {
        while let Some(renewal) = renewals.next().await {
            println!("renewed {}", renewal.id);
        }
        println!("the lease is gone");
    });

    let put = client.put("/cron/lock/job1", "").lease(&lease).await?;
    println!("written at revision {}", put.revision());

    while let Some(kv) = client.get("/cron/lock/job1").await?.first() {
        println!("key exists: {}", kv.key_str());
        sleep(Duration::from_secs(2)).await;
    }
    println!("the key was deleted");
    Ok(reporter.await?)
}
