//! Estimates the cost of an entry before it is applied: the keys that it deletes, because one small request can cover
//! millions, and the records that it must read from disk.

pub(crate) mod footprint;

use cetera_mvcc::{Cold, Location, LogError};
use cetera_proto::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, LeaseRevokeRequest, PutRequest, TxnRequest,
};
use cetera_proto::wire::raft_request::{COMPACTION, DELETE_RANGE, LEASE_REVOKE, PUT, TXN};
use prost::Message;

use crate::fields::{Field, fields, messages};
use crate::kv::reads_pairs;
use crate::state::State;

/// `TxnRequest.compare`.
const COMPARE: u32 = 1;
/// `Compare.target`, and the lowest target that the index lacks.
const COMPARE_TARGET: u32 = 2;
const TARGET_VALUE: u64 = 3;
/// `PutRequest.ignore_value` and `PutRequest.ignore_lease`.
const PUT_IGNORES: [u32; 2] = [5, 6];
/// `RequestOp.request_put`.
const OP_PUT: u32 = 2;
/// Records examined per entry, which bounds the memory of the result.
const COMPARED_RECORDS_MAX: usize = 1 << 16;
const VERIFIED_RECORDS_MAX: usize = 1 << 20;
/// `TxnRequest.success` and `TxnRequest.failure`.
const BRANCHES: [u32; 2] = [2, 3];
/// `RequestOp.request_delete_range`.
const OP_DELETE_RANGE: u32 = 3;
/// `RequestOp.request_txn`.
const OP_TXN: u32 = 4;

impl State {
    /// Returns an upper bound on the keys that a log entry deletes if it is applied next, counting both branches of a
    /// transaction. Takes O(log n) per range, and returns 0 for a malformed entry.
    pub fn deletions(&self, entry: &[u8]) -> u64 {
        for (number, request) in messages(entry) {
            match number {
                DELETE_RANGE => return self.deletions_of_range(request),
                TXN => return self.deletions_of_txn(request),
                PUT => return 0,
                LEASE_REVOKE => {
                    let lease = LeaseRevokeRequest::decode(request).ok().and_then(|revoke| self.leases.get(revoke.id));
                    return lease.map_or(0, |lease| lease.key_count() as u64);
                }
                _ => {}
            }
        }
        0
    }

    /// Returns the records that are not in memory and may decide the outcome of a log entry if it is applied next.
    /// Records that are needed only for its response are not included, because apply leaves those to the caller.
    pub fn cold_records(&self, entry: &[u8]) -> Option<Cold> {
        self.store.log().cold(self.deciding_records(entry, COMPARED_RECORDS_MAX)?)
    }

    /// Reads every record that may decide the outcome of a log entry if it is applied next. Applying it later reads
    /// only these records and newer ones. Returns their stored size, or `None` if they are too many to list or
    /// exceed `bytes_max`; they are then not read.
    pub fn verify_reads(&mut self, entry: &[u8], bytes_max: u64) -> Result<Option<u64>, LogError> {
        if self.versions.rules.records_compaction_boundary()
            && let Some((_, request)) = messages(entry).find(|(number, _)| *number == COMPACTION)
            && let Ok(CompactionRequest { revision, .. }) = CompactionRequest::decode(request)
            && revision > self.store.compacted().max(0)
        {
            self.store.tombstone_sum(revision)?;
        }
        let records = self.deciding_records(entry, VERIFIED_RECORDS_MAX).unwrap_or_default();
        let bytes: u64 = records.iter().map(|location| location.stored_bytes()).sum();
        if records.len() >= VERIFIED_RECORDS_MAX || bytes > bytes_max {
            return Ok(None);
        }
        records.into_iter().try_for_each(|location| self.store.log().read(location, |_| ()))?;
        Ok(Some(bytes))
    }

    /// Returns whether the outcome of a log entry depends on an unreadable record if it is applied next.
    pub fn reads_lost_record(&mut self, entry: &[u8]) -> bool {
        match messages(entry).find(|(number, _)| *number == TXN).map(|(_, txn)| TxnRequest::decode(txn)) {
            Some(Ok(txn)) => !self.view().is_ok_and(|view| crate::kv::txn::is_decidable(&view, &txn)),
            _ => self.verify_reads(entry, u64::MAX).is_err(),
        }
    }

    fn deciding_records(&self, entry: &[u8], compared_max: usize) -> Option<Vec<Location>> {
        let mut needed = Vec::new();
        let (number, request) = messages(entry).find(|(number, _)| [PUT, TXN].contains(number))?;
        let (mut txn, mut nested) = (None, Vec::new());
        if number == PUT {
            self.read_by_put(request, &mut needed)
        } else {
            txn = Some(request)
        }
        while let Some(txn) = txn.take().or_else(|| nested.pop()) {
            for (number, field) in messages(txn) {
                if BRANCHES.contains(&number) {
                    for (number, request) in messages(field) {
                        match number {
                            OP_PUT => self.read_by_put(request, &mut needed),
                            OP_TXN => nested.push(request),
                            _ => {}
                        }
                    }
                } else if number == COMPARE
                    && fields(field)
                        .any(|it| matches!(it, (COMPARE_TARGET, Field::Int(target)) if target >= TARGET_VALUE))
                    && let Some(compare) = Compare::decode(field).ok().filter(reads_pairs)
                {
                    let room = compared_max.saturating_sub(needed.len()).max(1);
                    needed.extend(self.store.locations(&compare.key, &compare.range_end).take(room));
                }
            }
        }
        (!needed.is_empty()).then_some(needed)
    }

    fn read_by_put(&self, request: &[u8], needed: &mut Vec<Location>) {
        if fields(request).any(|(number, _)| PUT_IGNORES.contains(&number))
            && let Ok(put) = PutRequest::decode(request)
        {
            needed.extend(self.store.locations(&put.key, &[]));
        }
    }

    fn deletions_of_txn(&self, request: &[u8]) -> u64 {
        let mut deletions = 0;
        let (mut txn, mut nested) = (Some(request), Vec::new());
        while let Some(txn) = txn.take().or_else(|| nested.pop()) {
            let ops = messages(txn).filter(|(number, _)| BRANCHES.contains(number)).flat_map(|(_, op)| messages(op));
            for (number, request) in ops {
                match number {
                    OP_DELETE_RANGE => deletions += self.deletions_of_range(request),
                    OP_TXN => nested.push(request),
                    _ => {}
                }
            }
        }
        deletions
    }

    fn deletions_of_range(&self, request: &[u8]) -> u64 {
        DeleteRangeRequest::decode(request).map_or(0, |it| self.store.key_count(&it.key, &it.range_end))
    }
}
