//! Applies DeleteRange (KV-17).

use bytes::BytesMut;
use cetera_mvcc::EventRec;
use cetera_proto::etcdserverpb::DeleteRangeRequest;

use super::{OpResult, Source, WriteContext};
use crate::error::Failure;
use crate::wire;

/// `DeleteRangeResponse.deleted`.
const DELETED: u32 = 2;
/// `DeleteRangeResponse.prev_kvs`.
const PREV_KVS: u32 = 3;

/// Applies a DeleteRange outside a transaction.
pub(crate) fn apply(
    mut w: WriteContext<'_>,
    request: &DeleteRangeRequest,
    events: &mut Vec<EventRec>,
) -> Result<OpResult, Failure> {
    let mut body = BytesMut::new();
    let result = write(&mut w, request, &mut body);
    let (revision, ()) = w.finish(result, events)?;
    Ok(OpResult::new(revision, body))
}

/// Deletes the keys, detaches them from their leases (L-14), and appends the response's fields.
pub(super) fn write(w: &mut WriteContext<'_>, request: &DeleteRangeRequest, out: &mut BytesMut) -> Result<(), Failure> {
    let mut previous = Vec::new();
    let WriteContext { txn, leases, needs_response, .. } = w;
    let deleted = txn.delete_range(&request.key, &request.range_end, &mut |key, location| {
        leases.detach(key);
        if request.prev_kv && *needs_response {
            previous.push(location);
        }
    });
    wire::int_field(out, DELETED, deleted as i64);
    if previous.len() > 1 {
        txn.read_ahead(&previous);
    }
    for location in previous {
        wire::bytes_field(out, PREV_KVS, &w.payload(location)?);
    }
    Ok(())
}
