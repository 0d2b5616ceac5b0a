//! Validates a client request before it is served or proposed (etcd `api/v3rpc/key.go`). The checks depend only on the
//! request. They run in etcd's order (TX-2), because the client sees the first failure.

mod overlap;

use cetera_mvcc::{SortOrder, SortTarget};
use cetera_proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, request_op::Request,
};

use crate::error::ApplyError;

/// The configured limits on requests.
#[derive(Copy, Clone, Debug)]
pub struct RequestLimits {
    /// `--max-txn-ops`: the maximum number of comparisons, or of operations in one branch (TX-1).
    pub max_txn_ops: usize,
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self { max_txn_ops: 128 }
    }
}

/// Validates a Range (KV-1, KV-6).
pub fn range(request: &RangeRequest) -> Result<(), ApplyError> {
    if request.key.is_empty() {
        return Err(ApplyError::EmptyKey);
    }
    let known = SortOrder::try_from(request.sort_order).is_ok() && SortTarget::try_from(request.sort_target).is_ok();
    if known { Ok(()) } else { Err(ApplyError::InvalidSortOption) }
}

/// Validates a Put (KV-1, KV-15).
pub fn put(request: &PutRequest) -> Result<(), ApplyError> {
    if request.key.is_empty() {
        return Err(ApplyError::EmptyKey);
    }
    if request.ignore_value && !request.value.is_empty() {
        return Err(ApplyError::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(ApplyError::LeaseProvided);
    }
    Ok(())
}

/// Validates a DeleteRange (KV-1).
pub fn delete_range(request: &DeleteRangeRequest) -> Result<(), ApplyError> {
    if request.key.is_empty() { Err(ApplyError::EmptyKey) } else { Ok(()) }
}

/// Validates a Txn (TX-1 to TX-3).
pub fn txn(request: &TxnRequest, limits: &RequestLimits) -> Result<(), ApplyError> {
    check_ops(request, limits.max_txn_ops)?;
    overlap::check(&request.success)?;
    overlap::check(&request.failure)
}

/// Validates one level of a transaction. `budget` is what the enclosing levels leave of [`RequestLimits::max_txn_ops`].
fn check_ops(request: &TxnRequest, budget: usize) -> Result<(), ApplyError> {
    let count = request.compare.len().max(request.success.len()).max(request.failure.len());
    let Some(rest) = budget.checked_sub(count) else {
        return Err(ApplyError::TooManyOps);
    };
    if request.compare.iter().any(|compare| compare.key.is_empty()) {
        return Err(ApplyError::EmptyKey);
    }
    request.success.iter().chain(&request.failure).try_for_each(|op| check_op(op, rest))
}

fn check_op(op: &RequestOp, budget: usize) -> Result<(), ApplyError> {
    match &op.request {
        Some(Request::RequestRange(request)) => range(request),
        Some(Request::RequestPut(request)) => put(request),
        Some(Request::RequestDeleteRange(request)) => delete_range(request),
        Some(Request::RequestTxn(request)) => check_ops(request, budget),
        None => Err(ApplyError::KeyNotFound),
    }
}

#[cfg(test)]
mod tests;
