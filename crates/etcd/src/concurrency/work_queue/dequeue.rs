//! Runs one dequeue: finds an item and claims it, or waits in line for one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ::bytes::Bytes;
use tracing::warn;

use super::Job;
use super::backlog::{Backlog, Next};
use super::claim::{Outcome, claim, is_rejection};
use super::line::{self, Place};
use crate::Error;
use crate::concurrency::Session;
use crate::concurrency::wait::back_off;
use crate::sync::lock;
use crate::time::sleep;

/// The delay after the storage quota or a limit has rejected a request.
const REJECTION_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Dequeue {
    backlog: Arc<Backlog>,
    /// The session and its place in the line. Dropping the session deletes the place.
    waiter: Option<(Session, Option<Place>)>,
    /// The item that the line has assigned to this worker.
    assigned: Option<Bytes>,
    /// Set while a claim is in flight.
    pub(super) is_claiming: Arc<AtomicBool>,
}

impl Dequeue {
    pub(super) fn new(backlog: &Arc<Backlog>) -> Dequeue {
        Dequeue { backlog: Arc::clone(backlog), waiter: None, assigned: None, is_claiming: Arc::default() }
    }

    pub(super) async fn next(self) -> Result<Job, Error> {
        self.backlog.client.shutdown().or(Box::pin(self.claim_or_wait())).await?
    }

    async fn claim_or_wait(mut self) -> Result<Job, Error> {
        let mut has_warned = false;
        loop {
            let waited = match self.claim_next().await {
                Ok(Ok(job)) => return Ok(job),
                Ok(Err(revision)) => self.wait(revision).await,
                Err(error) => Err(error),
            };
            match waited {
                Ok(()) | Err(Error::LeaseLost) => {}
                Err(error) if is_rejection(&error) => {
                    if !std::mem::replace(&mut has_warned, true) {
                        let queue = &self.backlog.directory;
                        warn!(?queue, %error, "cannot claim items; waiting until the cause is resolved");
                    }
                    sleep(REJECTION_DELAY).await;
                }
                // The cluster was restored after the read.
                Err(Error::FutureRevision) => back_off(Error::RolledBack).await?,
                Err(error) => back_off(error).await?,
            }
        }
    }

    pub(super) async fn try_next(mut self) -> Result<Option<Job>, Error> {
        let job = self.claim_next().await?.ok();
        if let Some((session, _)) = self.waiter.take() {
            self.backlog.reuse(session);
        }
        Ok(job)
    }

    /// Returns a job, or else a revision at which no item was available.
    async fn claim_next(&mut self) -> Result<Result<Job, i64>, Error> {
        loop {
            let next = match self.assigned.take() {
                Some(id) => Next::Item(id),
                None => self.backlog.next().await?,
            };
            let id = match next {
                Next::Item(id) => id,
                Next::EmptyAt(revision) => return Ok(Err(revision)),
            };
            let (session, place) = self.take_waiter().await?;
            let leave = place.as_ref().map(|place| place.leave(&self.backlog));
            self.is_claiming.store(true, Ordering::Relaxed);
            let outcome = claim(&self.backlog, session, id, leave).await;
            self.is_claiming.store(false, Ordering::Relaxed);
            match outcome {
                Ok(Outcome::Won(job)) => {
                    self.backlog.record_claim(true);
                    return Ok(Ok(*job));
                }
                Ok(Outcome::Lost(session)) => {
                    self.backlog.record_claim(false);
                    self.waiter = Some((session, place));
                }
                Ok(Outcome::Rejected(session, error)) => {
                    self.waiter = Some((session, place));
                    return Err(error);
                }
                Err(Error::LeaseLost) => {}
                Err(error) => return Err(error),
            }
        }
    }

    async fn wait(&mut self, revision: i64) -> Result<(), Error> {
        let waiter = self.take_waiter().await?;
        let (session, place) = self.waiter.insert(waiter);
        self.assigned = session.while_alive(line::wait(&self.backlog, session, place, revision)).await?;
        Ok(())
    }

    async fn take_waiter(&mut self) -> Result<(Session, Option<Place>), Error> {
        match self.waiter.take().filter(|(session, _)| session.is_alive()) {
            Some(waiter) => Ok(waiter),
            None => Ok((self.backlog.session().await?, None)),
        }
    }
}

impl Drop for Dequeue {
    fn drop(&mut self) {
        if let Some((session, Some(_))) = &self.waiter {
            *lock(&self.backlog.abandoned) = Some(session.into());
        }
    }
}
