//! Evaluates read-only transactions (TX-12). They never enter the log, and any thread can run them against a view.

use cetera_mvcc::{Allowance, LogError, View};
use cetera_proto::etcdserverpb::{RequestOp, TxnRequest, request_op::Request};

use super::compare::{self, Comparisons};
use super::{range, txn};
use crate::error::{ApplyError, Failure};
use crate::response::{Body, Builder, Outline};
use crate::wire;

/// Returns whether both branches contain only ranges (etcd `IsTxnReadonly`). A transaction with a nested transaction is
/// never read-only, and one without operations always is.
pub fn is_read_only(request: &TxnRequest) -> bool {
    operations(request).all(|op| matches!(op.request, Some(Request::RequestRange(_))))
}

/// Returns whether a read-only transaction may be served without contacting the leader (TX-12). That is the case if
/// all of its ranges are serializable. One that only compares cannot be marked as serializable, so it never is.
pub fn is_serializable(request: &TxnRequest) -> bool {
    let only_compares = !request.compare.is_empty() && operations(request).next().is_none();
    !only_compares
        && operations(request).all(|op| matches!(&op.request, Some(Request::RequestRange(range)) if range.serializable))
}

fn operations(request: &TxnRequest) -> impl Iterator<Item = &RequestOp> {
    request.success.iter().chain(&request.failure)
}

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("{0}")]
    Rejected(ApplyError),
    #[error("{0}")]
    Log(LogError),
}

impl From<Failure> for ReadError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Rejected(error) => Self::Rejected(error),
            Failure::Fatal(crate::Fatal::Log(error)) => Self::Log(error),
            Failure::Fatal(other) => unreachable!("unexpected error in a read: {other}"),
        }
    }
}

/// The result of a read-only transaction.
pub enum TxnRead {
    /// The `TxnResponse` without its header, which carries the view's revision.
    Decided(Body),
    Slow(Box<SlowTxn>),
}

/// A read-only transaction whose comparisons cover too much data to evaluate at once.
pub struct SlowTxn {
    comparisons: Comparisons,
    /// The responses if the comparisons fail and if they hold.
    branches: [Result<Outline, ApplyError>; 2],
    revision: i64,
}

/// Evaluates a read-only transaction as far as it can within `budget`, from which it subtracts the bytes read.
///
/// # Panics
/// Panics unless [`is_read_only`] returns true for the request.
pub fn read_txn(view: &View, request: &TxnRequest, budget: &mut u64) -> Result<TxnRead, ReadError> {
    assert!(is_read_only(request), "a transaction that may write must go through the log");
    if compare::fit(view, &request.compare, budget) {
        let succeeded = compare::all_hold(view, &request.compare)?;
        return Ok(TxnRead::Decided(read_branch(view, request, succeeded, budget)?));
    }
    *budget = 0;
    let outline = |succeeded| match read_branch(view, request, succeeded, &mut 0) {
        Ok(body) => Ok(Ok(Outline::from(body))),
        Err(Failure::Rejected(error)) => Ok(Err(error)),
        Err(fatal) => Err(fatal),
    };
    let (comparisons, branches) = (Comparisons::new(view, &request.compare), [outline(false)?, outline(true)?]);
    Ok(TxnRead::Slow(Box::new(SlowTxn { comparisons, branches, revision: view.revision() })))
}

/// Returns the operations that any transaction would run on `view`, or `None` if its comparisons cannot be evaluated
/// from memory within `budget`.
pub fn predict_branch<'a>(view: &View, request: &'a TxnRequest, mut budget: u64) -> Option<&'a [RequestOp]> {
    let holds = compare::fit(view, &request.compare, &mut budget).then(|| compare::all_hold(view, &request.compare));
    Some(txn::branch(request, holds?.ok()?))
}

fn read_branch(view: &View, request: &TxnRequest, succeeded: bool, budget: &mut u64) -> Result<Body, Failure> {
    let ranges = || {
        txn::branch(request, succeeded).iter().map(|op| match &op.request {
            Some(Request::RequestRange(range)) => range,
            _ => unreachable!("a read-only transaction contains only ranges"),
        })
    };
    for request in ranges() {
        range::check(view, request)?;
    }
    let mut out = Builder::new(*budget);
    wire::bool_field(&mut out.bytes, txn::SUCCEEDED, succeeded);
    for request in ranges() {
        out.message(txn::RESPONSES, |out| {
            out.message(txn::RESPONSE_RANGE, |out| {
                wire::revision_header(&mut out.bytes, view.revision());
                range::write(view, request, out)
            })
        })?;
    }
    *budget = out.inline_bytes;
    Ok(out.finish())
}

impl SlowTxn {
    /// Returns the oldest revision that the transaction reads at.
    pub fn revision(&self) -> i64 {
        self.branches.iter().flatten().map(Outline::revision).fold(self.revision, i64::min)
    }

    /// Continues the comparisons. Returns the response, or `None` if the fuel ran out first.
    pub fn step(&mut self, view: &View, allowance: &mut Allowance) -> Result<Option<Outline>, ReadError> {
        let succeeded = self.comparisons.step(view, allowance).map_err(ReadError::Log)?;
        succeeded.map(|it| self.branches[usize::from(it)].clone().map_err(ReadError::Rejected)).transpose()
    }
}
