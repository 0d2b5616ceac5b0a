//! Builds operations as values and executes them later.

use cetera_etcd::{Client, Error, Get, Put};
use std::time::Duration;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let endpoint = std::env::args().nth(1).unwrap_or("127.0.0.1:2379".into());
    let client = Client::builder(endpoint).dial_timeout(Duration::from_secs(5)).build()?;

    let put = Put::new("/cron/jobs/job8", "123123");
    let written = client.execute(put).await?;
    println!("written at revision {}", written.revision());

    let get = Get::new("/cron/jobs/job8");
    for kv in client.execute(get).await? {
        println!("created at {}", kv.create_revision);
        println!("modified at {}", kv.mod_revision);
        println!("value {}", kv.value_str());
    }
    Ok(())
}
