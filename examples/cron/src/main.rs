//! Runs one worker of a distributed cron. Start any number of them with `cetera-cron [ENDPOINTS]`.

#![forbid(unsafe_code)]

mod command;
mod job;
mod tick;

use cetera_etcd::concurrency::Session;
use cetera_etcd::{Change, Client};
use std::time::Duration;
use tick::run_job;
use tokio::select;
use tokio::signal::ctrl_c;
use tokio::time::sleep;
use tokio_util::task::JoinMap;

/// A result whose error can be sent between tasks.
type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// How long a dead worker keeps its locks before other workers take over.
const SESSION_TTL: Duration = Duration::from_secs(5);
/// The delay before retrying after an error.
const RETRY_DELAY: Duration = Duration::from_secs(1);

#[tokio::main]
async fn main() -> Result<()> {
    let endpoints = std::env::args().nth(1).unwrap_or("127.0.0.1:2379".into());
    let client = Client::new(endpoints)?;
    let working = async {
        while let Err(error) = work(&client).await {
            println!("{error}");
            sleep(RETRY_DELAY).await;
        }
    };
    select! {
        () = working => Ok(()),
        pressed = ctrl_c() => Ok(pressed?),
    }
}

/// Watches the job definitions and runs every job until the session is lost.
async fn work(client: &Client) -> Result<()> {
    let session = Session::with_ttl(client, SESSION_TTL).await?;
    // One task per job key. A task is aborted when it is replaced or the map is dropped.
    let mut tasks = JoinMap::new();
    let mut changes = client.list_watch("/cron/jobs/");
    loop {
        let change = select! {
            change = changes.try_next() => change?,
            reason = session.lost() => return Err(reason.to_string().into()),
        };
        match change {
            Some(Change::All(jobs)) => {
                tasks = JoinMap::new();
                jobs.into_iter().for_each(|job| tasks.spawn(job.key.clone(), run_job(session.clone(), job)));
            }
            Some(Change::Put(job)) => tasks.spawn(job.key.clone(), run_job(session.clone(), job)),
            Some(Change::Delete(job)) => drop(tasks.abort(&job.key)),
            None => return Ok(()),
        }
    }
}
