//! Estimates how many keys an entry will delete before it is applied, because one small request can cover millions of
//! keys.

use bytes::Bytes;
use cetera_proto::etcdserverpb::{DeleteRangeRequest, LeaseRevokeRequest};
use cetera_proto::wire::raft_request::{DELETE_RANGE, LEASE_REVOKE, TXN};
use prost::Message;

use crate::state::State;
use crate::wire::{Field, next_field};

/// `TxnRequest.success` and `TxnRequest.failure`.
const BRANCHES: [u32; 2] = [2, 3];
/// `RequestOp.request_delete_range`.
const OP_DELETE_RANGE: u32 = 3;
/// `RequestOp.request_txn`.
const OP_TXN: u32 = 4;

impl State {
    /// Returns an upper bound on the keys that a log entry deletes if it is applied next, counting both branches of a
    /// transaction. Takes O(log n) per range, and returns 0 for a malformed entry.
    pub fn deletions(&self, entry: &Bytes) -> u64 {
        for (number, request) in messages(entry.clone()) {
            match number {
                DELETE_RANGE => return self.deletions_of_range(request),
                TXN => return self.deletions_of_txn(request),
                LEASE_REVOKE => {
                    let lease = LeaseRevokeRequest::decode(request).ok().and_then(|revoke| self.leases.get(revoke.id));
                    return lease.map_or(0, |lease| lease.key_count() as u64);
                }
                _ => {}
            }
        }
        0
    }

    fn deletions_of_txn(&self, request: Bytes) -> u64 {
        let mut deletions = 0;
        let mut txns = vec![request];
        while let Some(txn) = txns.pop() {
            let ops = messages(txn).filter(|(number, _)| BRANCHES.contains(number)).flat_map(|(_, op)| messages(op));
            for (number, request) in ops {
                match number {
                    OP_DELETE_RANGE => deletions += self.deletions_of_range(request),
                    OP_TXN => txns.push(request),
                    _ => {}
                }
            }
        }
        deletions
    }

    fn deletions_of_range(&self, request: Bytes) -> u64 {
        DeleteRangeRequest::decode(request).map_or(0, |it| self.store.key_count(&it.key, &it.range_end))
    }
}

/// Iterates over the length-delimited fields of a message with their numbers, stopping at the first decoding error.
fn messages(mut message: Bytes) -> impl Iterator<Item = (u32, Bytes)> {
    std::iter::from_fn(move || next_field(&mut message).ok().flatten()).filter_map(|(number, field)| match field {
        Field::Message(bytes) => Some((number, bytes)),
        Field::Int(_) | Field::Other => None,
    })
}
