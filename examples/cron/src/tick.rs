//! Runs a job's ticks (its scheduled runs) in order. The worker that holds the job's lock runs the next tick.

use crate::job::Job;
use crate::{RETRY_DELAY, Result, command};
use cetera_etcd::concurrency::{Guard, Mutex, Session};
use cetera_etcd::{Client, Compare, Delete, KeyValue, Put, Txn};
use chrono::{DateTime, SecondsFormat, Utc};
use std::time::Duration;
use tokio::time::sleep;

/// After an outage, missed ticks older than this are skipped, except for the first.
const CATCH_UP_WINDOW: Duration = Duration::from_secs(60);
/// How long results are kept.
const RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);

/// Runs a job indefinitely, taking turns with the other workers.
pub(crate) async fn run_job(session: Session, kv: KeyValue) {
    let job = match Job::read(&kv) {
        Ok(job) => job,
        Err(error) => return println!("{}: {error}", kv.key_str()),
    };
    loop {
        if let Err(error) = run_tick(&session, &job).await {
            println!("{}: {error}", job.name);
            sleep(RETRY_DELAY).await;
        }
    }
}

/// Acquires the job's lock, waits for the next tick, runs the command and records the result. After an error, the next
/// lock holder retries the tick.
async fn run_tick(session: &Session, job: &Job) -> Result<()> {
    let client = session.client();
    let lock = Mutex::new(session, format!("/cron/lock/{}", job.name)).lock().await?;
    let tick = next_tick(client, &lock, job).await?;
    sleep((tick - Utc::now()).to_std().unwrap_or_default()).await;

    println!("{} {}: {}", timestamp(tick), job.name, job.command);
    let result = command::run(client, job).await?;
    println!("{} {}: {result}", timestamp(tick), job.name);
    record(client, &lock, job, tick, &result).await?;
    Ok(lock.unlock().await?)
}

/// Returns the next tick. It is stored in etcd, so that a worker that takes over resumes at the same tick.
async fn next_tick(client: &Client, lock: &Guard, job: &Job) -> Result<DateTime<Utc>> {
    let key = format!("/cron/next/{}", job.name);
    if let Some(next) = client.get(&key).await?.first()
        && next.mod_revision > job.revision
    {
        return Ok(next.value_str().parse()?);
    }
    // The job is new, or was modified after the tick was stored.
    let tick = job.tick_after(Utc::now())?;
    client.txn().when_all(still_owned(lock, job)).then(Put::new(key, timestamp(tick))).await?;
    Ok(tick)
}

/// Records a result at most once: the transaction requires that the lock is held and that no result exists yet. That
/// makes it safe to retry after a lost response.
async fn record(client: &Client, lock: &Guard, job: &Job, tick: DateTime<Utc>, result: &str) -> Result<()> {
    let results = format!("/cron/results/{}/", job.name);
    let key = format!("{results}{}", timestamp(tick));
    let next = job.tick_after(tick.max(Utc::now() - CATCH_UP_WINDOW))?;
    let txn = Txn::new()
        .when_all(still_owned(lock, job))
        .when(Compare::missing(&key))
        .then(Put::new(key, result))
        .then(Put::new(format!("/cron/next/{}", job.name), timestamp(next)))
        .then(Delete::new(&results).range(format!("{results}{}", timestamp(tick - RETENTION))));
    while let Err(error) = client.execute(txn.clone()).await {
        if !error.is_transient() {
            return Err(error.into());
        }
        sleep(RETRY_DELAY).await;
    }
    Ok(())
}

/// Returns the conditions that this worker still holds the lock and that the job is unchanged.
fn still_owned(lock: &Guard, job: &Job) -> [Compare; 2] {
    [lock.is_owner(), Compare::mod_revision(&job.key).eq(job.revision)]
}

/// Formats a time for use in keys, so that keys sort chronologically.
fn timestamp(time: DateTime<Utc>) -> String {
    time.to_rfc3339_opts(SecondsFormat::Secs, true)
}
