//! Provides the retry, wait and delete helpers that the recipes share.

use crate::time::{sleep, timeout};
use crate::{Client, Compare, Delete, Error, Event, Get, GetResponse, Txn, TxnResponse, Watcher};
use ::bytes::Bytes;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The delay after a transient error.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The delay after an overloaded server or a rate limit has rejected a request.
const THROTTLED_DELAY: Duration = Duration::from_millis(300);
/// How long a recipe relies on a silent watch before it reads its keys again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Sleeps briefly after a transient error, a rate limit, a compaction or a restore, so that the caller can retry.
/// Returns any other error.
pub(super) async fn back_off(error: Error) -> Result<(), Error> {
    match error {
        _ if error.reason().is_throttled() => sleep(THROTTLED_DELAY).await,
        _ if error.is_transient() || error.needs_reload() => sleep(RETRY_DELAY).await,
        _ => return Err(error),
    }
    Ok(())
}

/// Runs a read, retrying transient errors.
pub(super) async fn read(client: &Client, get: &Get) -> Result<GetResponse, Error> {
    client.shutdown().or(retry(|| client.execute(get.clone()))).await?
}

/// Repeats `attempt` after the errors that [`back_off`] accepts.
pub(super) async fn retry<T, F: Future<Output = Result<T, Error>>>(attempt: impl Fn() -> F) -> Result<T, Error> {
    loop {
        match attempt().await {
            Err(error) => back_off(error).await?,
            done => return done,
        }
    }
}

/// Waits until a key that existed at `revision` is deleted. May return early, so the caller must check again.
pub(super) async fn deletion(client: &Client, key: &Bytes, revision: i64) -> Result<(), Error> {
    let mut deletes = client.watch(key).only_deletes().from_revision(revision + 1).monitored().await?;
    while next_batch(&mut deletes).await?.is_none() {
        let found = client.get(key).keys_only().await?;
        if found.revision() < revision || found.iter().all(|kv| kv.create_revision > revision) {
            break;
        }
    }
    Ok(())
}

/// Returns the next events, or `None` if the caller should read the keys again.
///
/// A restore can go unnoticed by a watch that has had no events.
pub(super) async fn next_batch(watcher: &mut Watcher) -> Result<Option<Vec<Event>>, Error> {
    timeout(RECHECK_INTERVAL, watcher.batch()).await.unwrap_or(Ok(None))
}

/// Runs an idempotent transaction, retrying when its response is lost.
///
/// `in_doubt` is `true` while an attempt may still be applied, including after the future is dropped.
pub(super) async fn commit_idempotent(client: &Client, txn: &Txn, in_doubt: &mut bool) -> Result<TxnResponse, Error> {
    let mut client = client.clone();
    client.scope.caller_retries = true;
    commit_without_failover(&client, txn, in_doubt).await
}

/// Works like [`commit_idempotent`], but waits for a stalled member. Use it if a late duplicate would do harm.
pub(super) async fn commit_without_failover(
    client: &Client,
    txn: &Txn,
    in_doubt: &mut bool,
) -> Result<TxnResponse, Error> {
    loop {
        let before = std::mem::replace(in_doubt, true);
        match client.execute(txn.clone()).await {
            Err(error @ Error::DeadlineExceeded) => return Err(error),
            Err(error) if error.is_transient() && !matches!(error, Error::Unreachable { .. }) => {
                sleep(RETRY_DELAY).await
            }
            known => {
                *in_doubt = before;
                return known;
            }
        }
    }
}

/// Deletes a key only if its creation revision is `created`, which makes a delayed request harmless. Returns `false` if
/// the key was already gone.
pub(super) async fn delete_created(client: &Client, key: &Bytes, created: i64) -> Result<bool, Error> {
    let txn = Txn::new().when(Compare::create_revision(key).eq(created)).then(Delete::new(key));
    let mut in_doubt = false;
    let deleted = commit_idempotent(client, &txn, &mut in_doubt).await?.succeeded;
    // If a response was lost, assume that the earlier attempt deleted the key.
    Ok(deleted || in_doubt)
}

/// Returns a unique name. As in Go, it starts with a timestamp, which helps with debugging.
pub(super) fn unique() -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
    format!("{now}-{:016x}", random())
}

/// Returns a random number, which is not suitable for cryptography.
pub(crate) fn random() -> u64 {
    // Each `RandomState` has different keys.
    RandomState::new().hash_one(SystemTime::now())
}
