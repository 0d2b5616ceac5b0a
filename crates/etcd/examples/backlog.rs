//! Measures how a queue's backlog affects the time to dequeue. Pass the endpoint of a scratch server.

use std::time::{Duration, Instant};

use cetera_etcd::concurrency::Queue;
use cetera_etcd::{Client, Error};
use tokio::task::JoinSet;

const PRODUCERS: u32 = 100;
const DEQUEUES: u32 = 2000;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::new(std::env::args().nth(1).ok_or("usage: backlog ENDPOINT")?)?;
    for backlog in [DEQUEUES, 100_000] {
        let client = client.namespace(format!("/backlog-benchmark/{}/{backlog}/", std::process::id()));
        let (queue, jobs) = (Queue::new(&client, "queue"), client.work_queue("jobs"));
        let mut producers = JoinSet::new();
        for _ in 0..PRODUCERS {
            let (queue, jobs) = (queue.clone(), jobs.clone());
            producers.spawn(async move {
                for _ in 0..backlog / PRODUCERS {
                    tokio::try_join!(queue.enqueue("item"), jobs.enqueue("item"))?;
                }
                Ok(())
            });
        }
        producers.join_all().await.into_iter().collect::<Result<(), Error>>()?;
        let plain = mean(async || queue.dequeue().await.map(drop)).await?;
        let acknowledged = mean(async || jobs.dequeue().await?.ack().await).await?;
        println!("{backlog} items: Queue {plain:.2?}, WorkQueue {acknowledged:.2?}");
        client.delete("").prefix().await?;
    }
    Ok(())
}

async fn mean(dequeue: impl AsyncFn() -> Result<(), Error>) -> Result<Duration, Error> {
    let started = Instant::now();
    for _ in 0..DEQUEUES {
        dequeue().await?;
    }
    Ok(started.elapsed() / DEQUEUES)
}
