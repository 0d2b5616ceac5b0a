//! Applies DeleteRange (KV-17).

use cetera_mvcc::{EventRec, RangeQuery};
use cetera_proto::etcdserverpb::DeleteRangeRequest;

use super::previous::Previous;
use super::{OpResult, WriteContext};
use crate::error::Failure;
use crate::response::Builder;
use crate::wire;

/// `DeleteRangeResponse.deleted`.
const DELETED: u32 = 2;
/// `DeleteRangeResponse.prev_kvs`.
const PREV_KVS: u8 = 3;

pub(super) struct Deleted {
    count: u64,
    previous: Previous,
}

/// Applies a DeleteRange outside a transaction.
pub(crate) fn apply(
    mut w: WriteContext<'_>,
    request: &DeleteRangeRequest,
    events: &mut Vec<EventRec>,
) -> Result<OpResult, Failure> {
    let mut out = Builder::new(w.inline_bytes);
    let result = write(&mut w, request, &mut out.inline_bytes).and_then(|deleted| deleted.write(&w, &mut out));
    let (revision, ()) = w.finish(result, events)?;
    Ok(OpResult { revision, body: out.finish() })
}

/// Deletes the keys and detaches them from their leases (L-14). The size of the pairs to report is subtracted from
/// `inline_bytes`.
pub(super) fn write(
    w: &mut WriteContext<'_>,
    request: &DeleteRangeRequest,
    inline_bytes: &mut u64,
) -> Result<Deleted, Failure> {
    let WriteContext { txn, leases, allowances, needs_response, .. } = w;
    let reports = request.prev_kv && *needs_response;
    let query = RangeQuery { key: &request.key, end: &request.range_end, ..Default::default() };
    let is_large = reports && !txn.reserve(&query, inline_bytes);
    let mut previous = if is_large { Previous::Deferred(txn.select(&query)?) } else { Previous::NONE };
    leases.detach_range(&request.key, &request.range_end);
    let count = txn.delete_range(&request.key, &request.range_end, &mut |key, location| {
        allowances.forget(key);
        if let (true, Previous::Inline(locations)) = (reports, &mut previous) {
            locations.push(location);
        }
    });
    Ok(Deleted { count, previous })
}

impl Deleted {
    /// Appends the response's fields.
    pub(super) fn write(self, w: &WriteContext<'_>, out: &mut Builder) -> Result<(), Failure> {
        wire::int_field(&mut out.bytes, DELETED, self.count as i64);
        self.previous.write(w, PREV_KVS, out)
    }
}
