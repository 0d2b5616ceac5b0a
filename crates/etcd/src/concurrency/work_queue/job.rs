//! Defines the guard for an item that a worker has claimed.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ::bytes::Bytes;
use tokio::sync::watch;

use super::backlog::{Backlog, CLAIMS, DELIVERIES, ITEMS};
use super::claim::delivery_count;
use crate::concurrency::Session;
use crate::concurrency::ledger::Tenure;
use crate::concurrency::ownership::Ownership;
use crate::concurrency::wait::{back_off, commit_idempotent, retry};
use crate::time::sleep;
use crate::{Compare, Delete, Error, KeyValue, LeaseLost, OpResponse, Put, Txn, TxnResponse};

/// How long a finished job waits for the cluster after its claim was lost.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);
/// How often a rejected request is repeated.
const MAX_REJECTIONS: u32 = 100;
/// Leases have a minimum TTL of a few seconds, so the worker itself ends a retry delay that is shorter than this.
const SHORT_DELAY: Duration = Duration::from_secs(5);

/// An item that was claimed from a [`WorkQueue`](super::WorkQueue).
///
/// Dropping the job returns the item to the front of the queue in the background.
#[derive(Debug)]
#[must_use = "the item is delivered again unless the job is acknowledged"]
pub struct Job {
    backlog: Arc<Backlog>,
    ownership: Ownership,
    session: Session,
    tenure: Tenure,
    id: Bytes,
    /// The value of the claim.
    token: Bytes,
    item: KeyValue,
    deliveries: i64,
    claimed_at: i64,
    /// The directory of the dead-letter queue.
    pub(super) dead_letter: Bytes,
    has_failed: AtomicBool,
    /// Whether the job has given up its claim. A handler can keep the job for longer, but not use its session.
    is_finished: watch::Sender<bool>,
}

impl Job {
    pub(super) fn new(
        backlog: Arc<Backlog>,
        session: Session,
        tenure: Tenure,
        id: Bytes,
        token: Bytes,
        item: KeyValue,
        deliveries: &KeyValue,
    ) -> Job {
        let (claimed_at, deliveries) = (deliveries.mod_revision, delivery_count(deliveries));
        Job {
            dead_letter: backlog.dead_letter(),
            backlog,
            ownership: Ownership::default(),
            session,
            tenure,
            id,
            token,
            item,
            deliveries,
            claimed_at,
            has_failed: AtomicBool::new(false),
            is_finished: watch::Sender::new(false),
        }
    }

    /// Returns the item. Its key is unique and the same in every delivery, so it can serve as an idempotency key.
    pub fn item(&self) -> &KeyValue {
        &self.item
    }

    /// Returns how often the item has been delivered, including this time. Use it to set aside items that keep failing.
    ///
    /// A claim also counts if its worker exited or lost its lease before it received the job.
    pub fn deliveries(&self) -> i64 {
        self.deliveries
    }

    /// Removes the item from the queue. Once this succeeds, the item is not delivered again.
    ///
    /// This succeeds even if the claim was lost, unless another worker has claimed the item since. Transient errors are
    /// retried while the claim's lease is alive, and for another minute, unless an embedded member shuts down.
    ///
    /// # Errors
    ///
    /// Returns [`Error::LeaseLost`] if another worker has claimed the item, or the cluster was unavailable for too
    /// long. The item may then be delivered again.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If its future is dropped, the item is either removed or delivered again.
    pub async fn ack(mut self) -> Result<(), Error> {
        self.ownership = Ownership::default();
        self.remove(None).await
    }

    /// Returns the item to the front of the queue, and waits for confirmation.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If its future is dropped, the item may stay claimed until the lease expires.
    pub async fn release(self) -> Result<(), Error> {
        self.postpone(Duration::ZERO).await
    }

    /// Returns the item to the queue after at least `delay`, even if this process exits meanwhile.
    ///
    /// The delay is a lease, so a change of the cluster's leader can prolong it.
    ///
    /// # Errors
    ///
    /// After an error, the item may be delivered again without the delay.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If its future is dropped, the item may be delivered again without the delay.
    pub async fn retry_after(mut self, delay: Duration) -> Result<(), Error> {
        self.ownership = Ownership::default();
        self.postpone(delay).await
    }

    /// Moves the item to the [dead-letter queue](super::Run::dead_letter) without further attempts.
    ///
    /// Use this for an item that can never succeed. A [worker](super::WorkQueue::run) then neither acknowledges nor
    /// retries the job, whatever its handler returns.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// # client.work_queue("/mail").enqueue("nowhere").await?;
    /// let worker = client.work_queue("/mail").run(|job| async move {
    ///     if !job.item().value.contains(&b'@') {
    ///         return job.fail_permanently().await;
    ///     }
    ///     // …
    ///     Ok(())
    /// });
    /// worker.until_empty().await?;
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails like [`Job::ack`], or if the dead-letter queue rejects the item. The item may then be delivered again.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If its future is dropped, the item is either moved or delivered again.
    pub async fn fail_permanently(&self) -> Result<(), Error> {
        self.has_failed.store(true, Ordering::Relaxed);
        self.remove(Some(&self.dead_letter)).await?;
        tracing::warn!(key = ?self.item.key, queue = ?self.dead_letter, "moved an item to the dead-letter queue");
        Ok(())
    }

    /// Waits until the claim is lost or given up, after which another worker may receive the item.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn lost(&self) -> LeaseLost {
        let (key, mut is_finished) = (self.key(CLAIMS), self.is_finished.subscribe());
        tokio::select! {
            biased;
            true = async { is_finished.wait_for(|&is| is).await.is_ok() } => LeaseLost::Ended,
            reason = self.ownership.lost(&self.session, &key, self.claimed_at) => reason,
        }
    }

    /// Returns a transaction condition that is true while this job has the claim.
    ///
    /// It belongs to this delivery, so it stays false while the item is retried, even by the same worker.
    pub fn is_owner(&self) -> Compare {
        Compare::value(self.key(CLAIMS)).eq(&self.token)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    pub(super) fn is_finished(&self) -> bool {
        *self.is_finished.borrow()
    }

    /// Ends the job's use of its session. `is_released` means that the claim has left the session's lease.
    pub(super) fn finish(&self, is_released: bool) {
        if self.is_finished.send_replace(true) {
            return;
        }
        // A delayed copy of the request that made the claim would make it again.
        if is_released && !self.tenure.in_doubt {
            self.backlog.reuse(self.session.clone());
        } else {
            self.session.lease().revoke_in_background();
        }
    }

    fn key(&self, kind: &str) -> Bytes {
        self.backlog.key(kind, &self.id)
    }

    /// Removes the item, and adds it to the work queue at the directory `destination` in the same transaction.
    pub(super) async fn remove(&self, destination: Option<&Bytes>) -> Result<(), Error> {
        if self.is_finished() {
            return Err(Error::LeaseLost);
        }
        let add = destination.map(|directory| {
            let put = Put::new([directory, ITEMS.as_bytes(), &self.id].concat(), &self.item.value);
            Txn::new().when(Compare::exists(&self.item.key)).then(put)
        });
        // Revisions repeat after a restore, so they alone do not rule out another worker's claim.
        let unless_claimed = Txn::new()
            .when(Compare::value(self.key(CLAIMS)).ne(&self.token))
            .or_else_all(add)
            .or_else_all([ITEMS, CLAIMS, DELIVERIES].map(|kind| Delete::new(self.key(kind))));
        let is_latest = Compare::mod_revision(self.key(DELIVERIES)).lt(self.claimed_at + 1);
        let (response, in_doubt) = self.commit(&Txn::new().when(is_latest).then(unless_claimed)).await?;
        let results = response.responses.iter().filter_map(OpResponse::as_txn).flat_map(|txn| &txn.responses);
        // An attempt whose response was lost may have removed the item.
        if !results.filter_map(OpResponse::as_delete).any(|delete| delete.deleted > 0 || in_doubt) {
            return Err(Error::LeaseLost);
        }
        self.finish(true);
        Ok(())
    }

    /// Moves the claim to a new lease that is not renewed.
    pub(super) async fn postpone(&self, delay: Duration) -> Result<(), Error> {
        if self.is_finished() {
            return Err(Error::LeaseLost);
        }
        if delay.is_zero() {
            return self.session.clone().close().await;
        }
        let client = self.backlog.client.clone();
        let lease = self.persist(|| client.grant_lease(delay)).await?;
        let txn = Txn::new().when(self.is_owner()).then(Put::new(self.key(CLAIMS), "").lease(lease));
        let (response, in_doubt) = match self.commit(&txn).await {
            // The delay has passed while the request was being retried.
            Err(Error::LeaseNotFound) => return self.session.clone().close().await,
            committed => committed?,
        };
        if !response.succeeded && !in_doubt {
            return Err(Error::LeaseLost);
        }
        if delay < SHORT_DELAY {
            tokio::spawn(async move {
                sleep(delay).await;
                // If this fails, the lease expires on its own.
                let _ = client.with_timeout(SHORT_DELAY).revoke_lease(lease).await;
            });
        }
        self.finish(true);
        Ok(())
    }

    /// Resumes the renewals if an outage has stopped them. A cluster that was down has extended its leases.
    pub(super) async fn keep_claim(&self) -> Infallible {
        let mut reason = self.session.lost().await;
        while reason == LeaseLost::NotRenewed
            && let Ok(lease) = retry(|| self.backlog.client.keep_lease(&self.session)).await
        {
            reason = lease.lost().await;
        }
        pending().await
    }

    /// Commits an idempotent transaction. Also returns whether an earlier attempt may have been applied.
    async fn commit(&self, txn: &Txn) -> Result<(TxnResponse, bool), Error> {
        let in_doubt = AtomicBool::new(false);
        let response = self
            .persist(|| async {
                let mut is_unknown = false;
                let response = commit_idempotent(&self.backlog.client, txn, &mut is_unknown).await;
                in_doubt.fetch_or(is_unknown, Ordering::Relaxed);
                response
            })
            .await?;
        Ok((response, in_doubt.into_inner()))
    }

    /// Repeats a request through an outage, an overload or a rate limit.
    async fn persist<T, F: Future<Output = Result<T, Error>>>(&self, attempt: impl Fn() -> F) -> Result<T, Error> {
        let attempts = async {
            let mut rejections = 0;
            loop {
                match attempt().await {
                    Err(error) if rejections < MAX_REJECTIONS => {
                        rejections += u32::from(error.reason().is_throttled());
                        back_off(error).await?;
                    }
                    done => return done,
                }
            }
        };
        let giving_up = async {
            self.session.lost().await;
            sleep(OUTAGE_TIMEOUT).await;
        };
        tokio::select! {
            done = self.backlog.client.shutdown().or(Box::pin(attempts)) => done?,
            () = giving_up => Err(Error::LeaseLost),
        }
    }
}
