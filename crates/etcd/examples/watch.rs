//! Reads a key, then watches it from the next revision.

use cetera_etcd::{Client, Error, Event, Watcher};
use std::time::Duration;
use tokio::time::sleep;

const KEY: &str = "/cron/jobs/job7";

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoint = std::env::args().nth(1).unwrap_or("127.0.0.1:2379".into());
    let client = Client::builder(endpoint).dial_timeout(Duration::from_secs(5)).build()?;

    let writer = tokio::spawn(write_loop(client.clone()));

    let found = client.get(KEY).await?;
    if let Some(kv) = found.first() {
        println!("now: {}", kv.value_str());
    }
    let start = found.revision() + 1;
    println!("watching from revision {start}");

    let events = client.watch(KEY).from_revision(start).await?;
    tokio::select! {
        result = writer => result??,
        result = print_events(events) => result?,
        () = sleep(Duration::from_secs(5)) => {}
    }
    Ok(())
}

async fn write_loop(client: Client) -> Result<(), Error> {
    loop {
        client.put(KEY, "i am job7").await?;
        client.delete(KEY).await?;
        sleep(Duration::from_secs(1)).await;
    }
}

async fn print_events(mut events: Watcher) -> Result<(), Error> {
    while let Some(event) = events.try_next().await? {
        match event {
            Event::Put(kv) => {
                println!("put {}, created {}, modified {}", kv.value_str(), kv.create_revision, kv.mod_revision);
            }
            Event::Delete(kv) => println!("deleted at {}", kv.mod_revision),
        }
    }
    Ok(())
}
