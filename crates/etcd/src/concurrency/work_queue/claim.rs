//! Claims an item, and undoes the claim if no caller receives the job.

use std::sync::Arc;

use ::bytes::Bytes;
use tracing::debug;

use super::Job;
use super::backlog::{Backlog, CLAIMS, DELIVERIES, ITEMS};
use crate::concurrency::Session;
use crate::concurrency::undo::Ticket;
use crate::concurrency::wait::{commit_idempotent, random, retry};
use crate::release::{Expected, Release, Request};
use crate::{Client, Code, Compare, Delete, Error, Get, KeyValue, Op, Put, Status, Txn};

pub(super) enum Outcome {
    Won(Box<Job>),
    /// Another worker was faster. The session can be used again.
    Lost(Session),
    /// A limit rejected the claim. The session can be used again.
    Rejected(Session, Error),
}

/// Claims the item `id` for a session that has no other claim. A successful claim also runs `leave`.
pub(super) async fn claim(
    backlog: &Arc<Backlog>,
    session: Session,
    id: Bytes,
    leave: Option<Delete>,
) -> Result<Outcome, Error> {
    let [item, claim, deliveries] = [ITEMS, CLAIMS, DELIVERIES].map(|kind| backlog.key(kind, &id));
    // A session serves many deliveries, and revisions repeat after a restore, so neither identifies this one.
    let token = Bytes::from(format!("{:016x}", random()));
    let reads = [Get::new(&item), Get::new(&deliveries)];
    let count = Txn::new()
        .when(Compare::exists(&deliveries))
        .then(Put::new(&deliveries, "").ignore_value())
        .or_else(Put::new(&deliveries, ""));
    let txn = Txn::new()
        .when_all([Compare::exists(&item), Compare::missing(&claim)])
        .then(Put::new(&claim, &token).lease(&session))
        .then(count)
        .then_all(leave)
        .then_all(reads.clone())
        // An attempt whose response was lost may have succeeded.
        .or_else(Txn::new().when(Compare::value(&claim).eq(&token)).then_all(reads));

    let mut tenure = session.tenure(&claim);
    let (_caller, ticket) = backlog.undos.begin();
    let claim = Some(Claim { session: session.clone(), claim, deliveries, _ticket: ticket });
    let undelivered = Undelivered { claim, _expected: Expected::new(&backlog.client) };
    let backlog = Arc::clone(backlog);
    // The task sees the response even if the caller is canceled, so the undo cannot overtake the claim.
    let claiming = tokio::spawn(async move {
        let response = match session.while_alive(commit_idempotent(&backlog.client, &txn, &mut tenure.in_doubt)).await {
            // etcd can apply a write and then report that the quota is exceeded.
            Err(error) if is_rejection(&error) && error != Error::NoSpace && !tenure.in_doubt => {
                return Ok((Outcome::Rejected(session, error), undelivered));
            }
            response => response?,
        };
        let mut kvs = response.kvs();
        let outcome = match (kvs.next(), kvs.next()) {
            (Some(item), Some(deliveries)) => {
                tenure.confirm(deliveries.mod_revision);
                Outcome::Won(Box::new(Job::new(backlog, session, tenure, id, token, item.clone(), deliveries)))
            }
            // The claim may still arrive, so its lease must end.
            _ if tenure.in_doubt => return Err(Error::LeaseLost),
            _ => Outcome::Lost(session),
        };
        Ok((outcome, undelivered))
    });
    let (outcome, mut undelivered) = claiming.await.unwrap_or(Err(Error::Canceled))?;
    undelivered.claim = None;
    Ok(outcome)
}

/// Returns `true` if the server rejected a request because of its quota, its load or a limit, which may all change.
pub(super) fn is_rejection(error: &Error) -> bool {
    let status = Status::from(error.clone());
    status.code == Code::ResourceExhausted && status.is_etcd()
}

/// Returns the number of deliveries that a key records.
pub(super) fn delivery_count(deliveries: &KeyValue) -> i64 {
    deliveries.version.saturating_sub(deliveries.value_str().parse().unwrap_or(0)).max(1)
}

/// A claim that may exist, and that no caller has received. Dropping this value undoes it in the background.
struct Undelivered {
    claim: Option<Claim>,
    _expected: Expected,
}

impl Drop for Undelivered {
    fn drop(&mut self) {
        let Some(claim) = self.claim.take() else { return };
        let session = claim.session.clone();
        let request = Request::Commit(claim.undo(1, Delete::new(&claim.deliveries)));
        let fallback = Release { client: session.client().clone(), request, ttl: session.lease().ttl() };
        session.in_background(Some(fallback), |_| async move {
            // In any case, dropping the session releases the item.
            let client = claim.session.client().with_timeout(None);
            if let Err(error) = retry(|| claim.uncount(&client)).await {
                debug!(key = ?claim.claim, %error, "failed to undo a claim, which may count as a delivery");
            }
        });
    }
}

struct Claim {
    session: Session,
    claim: Bytes,
    deliveries: Bytes,
    _ticket: Ticket,
}

impl Claim {
    /// Returns a transaction that deletes the claim and runs `uncount`, if the deliveries have this version.
    fn undo(&self, version: i64, uncount: impl Into<Op>) -> Txn {
        Txn::new()
            .when_all([Compare::lease(&self.claim).eq(&self.session), Compare::version(&self.deliveries).eq(version)])
            .then(Delete::new(&self.claim))
            .then(uncount)
    }

    async fn uncount(&self, client: &Client) -> Result<(), Error> {
        let read = Txn::new().when(Compare::lease(&self.claim).eq(&self.session)).then(Get::new(&self.deliveries));
        let found = client.execute(read).await?;
        let Some(deliveries) = found.kvs().next() else { return Ok(()) };
        let undo = match delivery_count(deliveries) - 1 {
            0 => self.undo(deliveries.version, Delete::new(&self.deliveries)),
            // This write increments the version too.
            count => {
                let uncounted = (deliveries.version + 1 - count).to_string();
                self.undo(deliveries.version, Put::new(&self.deliveries, uncounted))
            }
        };
        commit_idempotent(client, &undo, &mut false).await.map(drop)
    }
}
