//! Applies Put (KV-13 to KV-16).

use cetera_mvcc::EventRec;
use cetera_proto::etcdserverpb::PutRequest;

use super::growth::{Spending, Writes};
use super::previous::Previous;
use super::{OpResult, Source, WriteContext, key_value};
use crate::error::{ApplyError, Failure};
use crate::lease::NO_LEASE;
use crate::response::Builder;

/// `PutResponse.prev_kv`.
pub(super) const PREV_KV: u8 = 2;

/// Applies a Put outside a transaction.
pub(crate) fn apply(
    mut w: WriteContext<'_>,
    request: &PutRequest,
    events: &mut Vec<EventRec>,
) -> Result<OpResult, Failure> {
    check(&w, request)?;
    let mut spending = Spending::default();
    if w.limits.has_prefixes() {
        let mut writes = Writes::default();
        writes.put(request);
        spending = writes.check(&w)?;
    }
    let mut out = Builder::new(w.inline_bytes);
    let result = write(&mut w, request, &mut out.inline_bytes).and_then(|it| it.write(&w, PREV_KV, &mut out));
    spending.record(&mut w);
    let (revision, ()) = w.finish(result, events)?;
    Ok(OpResult { revision, body: out.finish() })
}

/// Validates a put before any write (TX-7; etcd `checkPut`).
pub(super) fn check(w: &WriteContext<'_>, request: &PutRequest) -> Result<(), ApplyError> {
    if request.key.is_empty() {
        return Err(ApplyError::EmptyKey);
    }
    if request.lease != NO_LEASE && w.leases.get(request.lease).is_none() {
        return Err(ApplyError::LeaseNotFound);
    }
    if (request.ignore_value || request.ignore_lease) && w.get(&request.key).is_none() {
        return Err(ApplyError::KeyNotFound);
    }
    Ok(())
}

/// Writes the pair and returns the one to report, whose size is subtracted from `inline_bytes`.
pub(super) fn write(
    w: &mut WriteContext<'_>,
    request: &PutRequest,
    inline_bytes: &mut u64,
) -> Result<Previous, Failure> {
    let needs_previous = request.ignore_value || request.ignore_lease;
    let live = if needs_previous { w.get(&request.key) } else { None };
    // [`check`] found the key. Only an earlier unbounded delete in the same transaction can have removed it, and
    // validation rejects that. If a log contains one anyway, every member writes an empty value and no lease.
    let previous = live.map(|live| w.payload(live.location)).transpose()?;
    let previous = previous.as_deref().map(key_value).unwrap_or_default();
    let value = if request.ignore_value { previous.value } else { &request.value };
    let lease = if request.ignore_lease { previous.lease } else { request.lease };
    let replaced = w.txn.put(&request.key, value, lease);
    w.leases.assign(&request.key, lease, replaced.is_some());
    let Some(location) = replaced.filter(|_| request.prev_kv && w.needs_response) else { return Ok(Previous::NONE) };
    let Some(left) = inline_bytes.checked_sub(location.len.into()).filter(|_| w.txn.is_cached(location)) else {
        return Ok(Previous::Deferred(w.txn.select_replaced(&request.key)));
    };
    *inline_bytes = left;
    Ok(Previous::Inline(vec![location]))
}
