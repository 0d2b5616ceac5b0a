//! Repeats the tutorial's lease, watch and lock. `conformance/go/everything/tutorial.go` does the same in Go, and
//! competes for the same lock.

use std::fs::File;
use std::io::Write as _;
use std::time::Duration;

use cetera_etcd::{Client, Compare, Error, Put};
use tokio::time::sleep;

use super::Result;
use super::cluster::now_ms;

/// The user's name and password.
pub(super) const USER: &str = "cron";
pub(super) const PREFIX: &str = "/cron/";
/// The prefix of all keys that have leases.
pub(super) const LEASED: &str = "/cron/lock/";
pub(super) const LOCK: &str = "/cron/lock/job9";
/// The key that only the lock's holder may write.
pub(super) const FENCED: &str = "/cron/fenced";
const JOB: &str = "/cron/jobs/job7";
const TTL: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Tutorial {
    pub(super) client: Client,
    pub(super) journal: File,
}

impl Tutorial {
    /// Runs until the future is dropped, or the watch fails in a way that the client should have handled.
    pub(super) async fn run(&self) -> Result {
        tokio::select! {
            outcome = self.watch() => outcome,
            outcome = self.repeat(Self::write) => outcome,
            outcome = self.repeat(Self::lease) => outcome,
            outcome = self.repeat(Self::lock) => outcome,
        }
    }

    /// Faults make steps fail, so an error is only logged.
    async fn repeat(&self, step: impl AsyncFn(&Self, u64) -> Result) -> Result {
        for turn in 0.. {
            if let Err(error) = step(self, turn).await {
                self.record(format!("error {} {error}", now_ms()))?;
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    pub(super) fn record(&self, line: String) -> Result {
        Ok((&self.journal).write_all((line + "\n").as_bytes())?)
    }

    async fn write(&self, turn: u64) -> Result {
        let put = self.client.put(JOB, format!("rust-{turn};{}", " padding".repeat(80))).await?;
        self.record(format!("wrote {} {JOB} rust-{turn};", put.revision()))?;
        let delete = self.client.delete(JOB).await?;
        if delete.deleted > 0 { self.record(format!("wrote {} {JOB}", delete.revision())) } else { Ok(()) }
    }

    async fn watch(&self) -> Result {
        loop {
            sleep(PAUSE).await;
            let Ok(found) = self.client.get(JOB).await else { continue };
            let start = found.revision() + 1;
            let Ok(mut events) = self.client.watch(PREFIX).prefix().from_revision(start).await else { continue };
            self.record(format!("watch {start} {PREFIX}"))?;
            loop {
                let event = match events.try_next().await {
                    Ok(Some(event)) => event,
                    Err(Error::Compacted { .. }) => break,
                    other => return Err(format!("the Rust client's watch ended with {other:?}").into()),
                };
                let (key, value) = (event.kv().key_str(), event.kv().value_str());
                let tag = value.split(' ').next().unwrap_or_default();
                self.record(format!("event {} {key} {tag}", event.revision()))?;
            }
        }
    }

    /// Keeps a key for longer than its TTL, and then lets it expire.
    async fn lease(&self, turn: u64) -> Result {
        let (lease, key) = (self.client.lease(TTL).await?, format!("{LEASED}job1/rust-{turn}"));
        let put = self.client.put(key.clone(), "alive").lease(&lease).await?;
        self.record(format!("wrote {} {key} alive", put.revision()))?;
        for _ in 0..4 {
            sleep(4 * PAUSE).await;
            let until_ms = now_ms() + TTL.as_millis() as i64;
            self.client.renew_lease(lease.id()).await?;
            self.record(format!("renewed {until_ms} {key}"))?;
        }
        Ok(())
    }

    /// Takes the lock and writes behind its fence. Every third turn lets the lease expire, and keeps writing.
    async fn lock(&self, turn: u64) -> Result {
        let (lease, holder) = (self.client.lease(TTL).await?, format!("rust-{turn};"));
        let token = loop {
            if let Some(revision) = self.put_if(0, Put::new(LOCK, holder.clone()).lease(&lease)).await? {
                break revision;
            }
        };
        self.record(format!("wrote {token} {LOCK} {holder}"))?;
        let id = lease.id();
        let renewed = (!turn.is_multiple_of(3)).then_some(lease);
        for _ in 0..if renewed.is_some() { 3 } else { 40 } {
            match self.put_if(token, Put::new(FENCED, holder.clone())).await? {
                Some(revision) => self.record(format!("wrote {revision} {FENCED} {holder}"))?,
                None => return self.record(format!("refused {token} {LOCK}")),
            }
        }
        Ok(self.client.revoke_lease(id).await?)
    }

    /// Applies `put` if the lock was created at this revision, and returns the put's revision.
    async fn put_if(&self, created: i64, put: Put) -> Result<Option<i64>> {
        sleep(PAUSE).await;
        let response = self.client.txn().when(Compare::create_revision(LOCK).eq(created)).then(put).await?;
        Ok(response.succeeded.then(|| response.revision()))
    }
}
