//! Applies Txn (TX-4 to TX-11) in three passes:
//!
//! 1. [`choose`] evaluates the comparisons on the chosen path, outer before nested, against the state before the
//!    transaction (TX-6), and records each decision.
//! 2. [`check`] validates every operation on that path (TX-7). Limits on prefixes apply to their net effect.
//! 3. [`execute`] performs the operations. Nothing can be rejected at this point.

use cetera_bugs::{Bug, is_injected};
use cetera_mvcc::EventRec;
use cetera_proto::etcdserverpb::{RequestOp, TxnRequest, request_op::Request};

use super::growth::{Spending, Writes};
use super::{OpResult, Source, WriteContext, compare, delete, put, range};
use crate::error::Failure;
use crate::response::Builder;
use crate::wire;

/// Enough for the response to one put or delete.
const SMALL_RESPONSE_BYTES: usize = 32;

/// `TxnResponse.succeeded`.
pub(super) const SUCCEEDED: u32 = 2;
/// `TxnResponse.responses`.
pub(super) const RESPONSES: u8 = 3;
/// `ResponseOp.response_range`.
pub(super) const RESPONSE_RANGE: u8 = 1;
const RESPONSE_PUT: u8 = 2;
const RESPONSE_DELETE_RANGE: u8 = 3;
const RESPONSE_TXN: u8 = 4;

/// Applies a top-level transaction.
pub(crate) fn apply(
    mut w: WriteContext<'_>,
    request: &TxnRequest,
    events: &mut Vec<EventRec>,
) -> Result<OpResult, Failure> {
    let mut path = Vec::new();
    choose(&w, request, &mut path)?;
    check(&w, request, &mut path.iter().copied())?;
    let mut spending = Spending::default();
    if w.limits.has_prefixes() {
        let mut writes = Writes::default();
        collect(request, &mut path.iter().copied(), &mut writes);
        spending = writes.check(&w)?;
    }
    let mut out = Builder::new(w.inline_bytes);
    out.bytes.reserve(SMALL_RESPONSE_BYTES);
    let result = execute(&mut w, request, &mut path.iter().copied(), &mut out);
    spending.record(&mut w);
    let (revision, ()) = w.finish(result, events)?;
    Ok(OpResult { revision, body: out.finish() })
}

/// Returns whether a transaction would pass validation and choose a branch that has operations.
pub(crate) fn would_run(w: &WriteContext<'_>, request: &TxnRequest) -> bool {
    let mut path = Vec::new();
    choose(w, request, &mut path).is_ok()
        && check(w, request, &mut path.iter().copied()).is_ok()
        && !branch(request, path[0]).is_empty()
}

/// Appends to `path` whether the comparisons hold, first for this transaction and then for those nested in the chosen
/// branch.
fn choose(source: &impl Source, request: &TxnRequest, path: &mut Vec<bool>) -> Result<(), Failure> {
    let succeeded = compare::all_hold(source, &request.compare)?;
    path.push(succeeded);
    for op in branch(request, succeeded) {
        if let Some(Request::RequestTxn(nested)) = &op.request {
            choose(source, nested, path)?;
        }
    }
    Ok(())
}

/// Returns the operations of one branch.
pub(super) fn branch(request: &TxnRequest, succeeded: bool) -> &[RequestOp] {
    if succeeded { &request.success } else { &request.failure }
}

/// Returns whether the records that the comparisons and the chosen branches need are readable.
pub(crate) fn is_decidable(view: &cetera_mvcc::View, request: &TxnRequest) -> bool {
    let Ok(succeeded) = compare::all_hold(view, &request.compare) else { return false };
    branch(request, succeeded).iter().all(|operation| match &operation.request {
        Some(Request::RequestPut(put)) if put.ignore_value || put.ignore_lease => {
            Source::get(view, &put.key).is_none_or(|live| view.at(live.location).is_ok())
        }
        Some(Request::RequestTxn(nested)) => is_decidable(view, nested),
        _ => true,
    })
}

fn next(path: &mut dyn Iterator<Item = bool>) -> bool {
    path.next().expect("the path has a decision for each transaction on it")
}

fn check(w: &WriteContext<'_>, request: &TxnRequest, path: &mut dyn Iterator<Item = bool>) -> Result<(), Failure> {
    for op in branch(request, next(path)) {
        match &op.request {
            Some(Request::RequestRange(request)) => range::check(w, request)?,
            Some(Request::RequestPut(request)) => put::check(w, request)?,
            Some(Request::RequestTxn(request)) => check(w, request, path)?,
            Some(Request::RequestDeleteRange(_)) | None => {}
        }
    }
    Ok(())
}

/// Adds the writes on the chosen path, in order.
fn collect<'a>(request: &'a TxnRequest, path: &mut dyn Iterator<Item = bool>, writes: &mut Writes<'a>) {
    for op in branch(request, next(path)) {
        match &op.request {
            Some(Request::RequestPut(request)) => writes.put(request),
            Some(Request::RequestDeleteRange(request)) => writes.delete(request),
            Some(Request::RequestTxn(request)) => collect(request, path, writes),
            Some(Request::RequestRange(_)) | None => {}
        }
    }
}

/// Performs the chosen branch and appends its `TxnResponse`, without the header.
fn execute(
    w: &mut WriteContext<'_>,
    request: &TxnRequest,
    path: &mut dyn Iterator<Item = bool>,
    out: &mut Builder,
) -> Result<(), Failure> {
    let succeeded = match is_injected(Bug::CompareAfterWrite) {
        true => compare::all_hold(w, &request.compare)?,
        false => next(path),
    };
    wire::bool_field(&mut out.bytes, SUCCEEDED, succeeded);
    for op in branch(request, succeeded) {
        out.message(RESPONSES, |out| execute_op(w, op, path, out))?;
    }
    Ok(())
}

/// Performs one operation and appends its `ResponseOp`. Its header carries only a revision, and the header of a nested
/// transaction is empty (TX-9).
fn execute_op(
    w: &mut WriteContext<'_>,
    op: &RequestOp,
    path: &mut dyn Iterator<Item = bool>,
    out: &mut Builder,
) -> Result<(), Failure> {
    // The revision in the header depends on whether the operation writes: a put does, and a delete does if it finds a
    // key. These operations therefore run before their header is encoded.
    match &op.request {
        Some(Request::RequestRange(request)) => out.message(RESPONSE_RANGE, |out| {
            wire::revision_header(&mut out.bytes, w.revision());
            if w.needs_response { range::write(w, request, out) } else { Ok(()) }
        }),
        Some(Request::RequestPut(request)) => {
            let previous = put::write(w, request, &mut out.inline_bytes)?;
            out.message(RESPONSE_PUT, |out| {
                wire::revision_header(&mut out.bytes, w.revision());
                previous.write(w, put::PREV_KV, out)
            })
        }
        Some(Request::RequestDeleteRange(request)) => {
            let deleted = delete::write(w, request, &mut out.inline_bytes)?;
            out.message(RESPONSE_DELETE_RANGE, |out| {
                wire::revision_header(&mut out.bytes, w.revision());
                deleted.write(w, out)
            })
        }
        Some(Request::RequestTxn(request)) => out.message(RESPONSE_TXN, |out| {
            wire::bytes_field(&mut out.bytes, wire::HEADER, &[]);
            execute(w, request, path, out)
        }),
        None => Ok(()),
    }
}
