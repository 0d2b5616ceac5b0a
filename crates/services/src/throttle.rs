//! Decides what each request costs under its client's rate limits.
//!
//! A limit slows new work. It never blocks a health check, the freeing of space, or work that was already accepted. So
//! that no exemption is a way around the limit, each one either carries no data, is earned by what the request frees,
//! or has a small fixed rate of its own.

use std::hash::{BuildHasher as _, Hash};

use bytes::Bytes;
use cetera_mvcc::View;
use cetera_node::event::{Event, LeaseAccess, LeaseQuery, Rejection, Reply};
use cetera_proto::etcdserverpb::request_op::Request as Op;
use cetera_proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, LeaseRevokeRequest, RangeRequest, RequestOp, TxnRequest,
};
use cetera_proto::services::MethodId;
use cetera_state::auth::Requirement;
use cetera_state::{is_read_only, predict_branch, quota};
use foldhash::fast::FixedState;

use crate::access::NodeAccess;
use crate::calls::Call;
use crate::calls::wait::throttle::Wait;
use crate::context::{Context, decode};
use crate::lease;
use crate::raw::{self, RawTxn};
use crate::service::CallResult;
use crate::transport::Status;
use crate::usage::{Access, Cost};

/// The keys that `etcdctl endpoint health` and, by default, a Kubernetes API server read.
const HEALTH_KEYS: [&[u8]; 2] = [b"health", b"/registry/health"];
/// A health key of this size is a marker rather than data.
const HEALTH_BYTES_MAX: u64 = 128;
/// The key in which API servers agree on the next compaction, and the length of the revision that they store there.
const COMPACTOR_KEY: &[u8] = b"compact_rev_key";
const COMPACTOR_VALUE_BYTES_MAX: usize = 20;
/// The most data that is compared to find out whether a transaction deletes a key.
const COMPARED_BYTES_MAX: u64 = 64 << 10;

/// A request of the KV service, or the one that Unlock or Resign makes.
#[derive(Copy, Clone)]
pub(crate) enum Request<'a> {
    Range(&'a RangeRequest),
    Put,
    Delete(&'a DeleteRangeRequest),
    Txn(&'a TxnRequest),
    Compact(&'a CompactionRequest),
}

impl<N: NodeAccess> Context<N> {
    /// Counts a decoded KV request toward the rates of its client, or rejects it.
    pub(crate) fn throttle(&self, call: &Call, request: Request<'_>) -> CallResult {
        self.meter.admit(call.id, &self.published, || Some((self.cost(call, request)?, self.node.now_ms())))
    }

    /// Suspends a request that may free something that the published state does not show: a lease, or a key that
    /// another member has just acknowledged. Returns whether it did; [`Context::resume_throttle`] then continues.
    pub(crate) fn defer_throttle(&mut self, call: &Call, body: &Bytes) -> bool {
        use MethodId as M;
        let method = call.method.id;
        if !self.published.usage_limits.has_clients()
            || !matches!(method, M::LeaseRevoke | M::DeleteRange | M::Txn | M::Compact | M::Unlock | M::Resign)
        {
            return false;
        }
        let Some(may_write) = self.meter.may_write(call.id, &self.published, self.node.now_ms()) else { return false };
        let pending = || Box::new((call.clone(), body.clone()));
        if method == M::LeaseRevoke {
            let Ok(LeaseRevokeRequest { id: lease }) = decode(body.clone()) else { return false };
            self.node.send(Event::Lease(self.ticket(call.id), LeaseQuery::TimeToLive { lease, keys: false }));
            self.wait(call.id, Wait::Lease(lease, pending()));
            return true;
        }
        let needs_view = !may_write && (method != M::Txn || only_deletes(body));
        if needs_view {
            self.confirm(call.id, Wait::View(pending()));
        }
        needs_view
    }

    /// Returns a suspended request once its service may have it.
    pub(crate) fn resume_throttle(&mut self, wait: Wait, reply: Reply) -> Result<Option<(Call, Bytes)>, Status> {
        let (lease, pending, frees) = match (wait, reply) {
            (Wait::View(pending), Reply::Read) => return Ok(Some(*pending)),
            (Wait::Lease(lease, pending), Reply::TimeToLive { granted, .. }) => {
                let (call, ticket) = (pending.0.id, self.ticket(pending.0.id));
                // Revoking needs the same permission as renewing.
                if granted > 0 && lease::check(self, &pending.0.caller, ticket, LeaseAccess::Renew(lease))? {
                    self.wait(call, Wait::Lease(lease, pending));
                    return Ok(None);
                }
                (lease, pending, granted > 0)
            }
            (Wait::Lease(lease, pending), Reply::Checked(checked)) => (lease, pending, checked.is_ok()),
            // A change of leader must not fail a revocation that has not been proposed.
            (Wait::Lease(lease, pending), Reply::Rejected(Rejection::NotPrimaryLessor)) => (lease, pending, true),
            (_, reply) => return Err(self.reply_to_status(reply)),
        };
        // The index distinguishes a lease that is granted again with the same ID.
        let release = Cost::Release(id_of(("lease", lease, self.published.applied_index)));
        let cost = if frees { release } else { Cost::New(Access::Write) };
        self.meter.admit(pending.0.id, &self.published, || Some((cost, self.node.now_ms())))?;
        Ok(Some(*pending))
    }

    /// Counts a request of another service that starts new work, and notes its key. Requests that renew a lease, check
    /// the health or administer the cluster are free.
    pub(crate) fn throttle_encoded(&mut self, call: &Call, body: &Bytes) -> CallResult {
        use MethodId as M;
        let (access, has_key) = match call.method.id {
            M::Lock | M::Campaign => (Access::Write, true),
            M::LeaseGrant | M::Proclaim => (Access::Write, false),
            M::Leader | M::Observe | M::Children | M::Folders | M::Changes | M::Search | M::History => {
                (Access::Read, true)
            }
            M::LeaseTimeToLive | M::LeaseLeases => (Access::Read, false),
            _ => return Ok(()),
        };
        if has_key {
            raw::fields(body.clone(), |number, key| {
                if number == 1 {
                    self.meter.touch(call.id, &key, 0, access == Access::Write);
                }
                (number != 1).then_some(())
            });
        }
        self.meter.admit(call.id, &self.published, || Some((Cost::New(access), self.node.now_ms())))
    }

    /// Returns `None` for a request that is free.
    fn cost(&self, call: &Call, request: Request<'_>) -> Option<Cost> {
        let view = &self.published.view;
        let may = |need| self.check(&call.caller, need).is_ok();
        let cost = match request {
            Request::Range(range) => return of_range(view, range),
            // Proxies read the revision this way when they resume a watch.
            Request::Txn(txn) if *txn == TxnRequest::default() => return None,
            Request::Txn(txn) if is_read_only(txn) => Some(Cost::New(Access::Read)),
            Request::Txn(txn) if quota::txn(txn) > 0 => of_update(view, txn),
            Request::Txn(txn) if txn.success.len().max(txn.failure.len()) > self.settings.max_txn_ops => None,
            Request::Txn(txn) => self.check_txn(&call.caller, txn).ok().and_then(|()| of_guarded_delete(view, txn)),
            Request::Delete(delete @ DeleteRangeRequest { key, range_end, prev_kv }) => of_delete(view, delete)
                .filter(|_| may(Requirement::Write { key, range_end }))
                .filter(|_| !prev_kv || may(Requirement::Read { key, range_end })),
            Request::Compact(&CompactionRequest { revision, .. }) => {
                let frees = view.compacted() < revision && revision <= view.revision() && may(Requirement::Root);
                // No key has this subrevision, so the ID differs from that of any delete.
                frees.then(|| Cost::Release(id_of((revision, -1_i64))))
            }
            Request::Put => None,
        };
        cost.or(Some(Cost::New(Access::Write)))
    }
}

/// Returns whether an encoded transaction has deletes and no puts.
fn only_deletes(txn: &Bytes) -> bool {
    let (mut deletes, mut puts) = (false, false);
    RawTxn::new(txn.clone()).leaves(&mut |_, op| {
        deletes |= matches!(op, Op::RequestDeleteRange(_));
        puts |= matches!(op, Op::RequestPut(_));
    });
    deletes && !puts
}

fn of_range(view: &View, range: &RangeRequest) -> Option<Cost> {
    if !range.range_end.is_empty() || range.revision > 0 {
        return Some(Cost::New(Access::Read));
    }
    let key = &range.key[..];
    let (stored, is_health_key) = (view.totals(key, &[]), HEALTH_KEYS.contains(&key));
    match stored.keys {
        _ if is_health_key && (range.count_only || stored.bytes <= HEALTH_BYTES_MAX) => None,
        _ if is_health_key || key == COMPACTOR_KEY => Some(Cost::Upkeep(Access::Read)),
        // An API server reads this name under its `--etcd-prefix`, and never writes it.
        0 if key.ends_with(b"/health") => None,
        0 => Some(Cost::New(Access::Read)),
        _ => Some(Cost::Existing(Access::Read, id_of(key))),
    }
}

/// Recognizes a compare-and-swap of one key.
fn of_update(view: &View, txn: &TxnRequest) -> Option<Cost> {
    let ([compare], [RequestOp { request: Some(Op::RequestPut(put)) }]) = (&txn.compare[..], &txn.success[..]) else {
        return None;
    };
    let is_confined = compare.key == put.key
        && compare.range_end.is_empty()
        && txn.failure.len() <= 1
        && txn.failure.iter().all(|op| reads(op, &put.key, &[]));
    if is_confined && put.key == COMPACTOR_KEY && put.value.len() <= COMPACTOR_VALUE_BYTES_MAX {
        return Some(Cost::Upkeep(Access::Write));
    }
    (is_confined && view.totals(&put.key, &[]).keys > 0).then(|| Cost::Existing(Access::Write, id_of(&put.key)))
}

/// Recognizes a transaction without puts that will delete a key, and read nothing but what it deletes.
fn of_guarded_delete(view: &View, txn: &TxnRequest) -> Option<Cost> {
    let release = |ops: &[RequestOp]| {
        let deletes = || ops.iter().filter_map(as_delete);
        let is_confined = |op| as_delete(op).is_some() || deletes().any(|it| reads(op, &it.key, &it.range_end));
        deletes().find_map(|delete| of_delete(view, delete)).filter(|_| ops.iter().all(is_confined))
    };
    match predict_branch(view, txn, COMPARED_BYTES_MAX) {
        Some(ops) => release(ops),
        None => release(&txn.success).map(|_| Cost::PossibleRelease),
    }
}

fn of_delete(view: &View, delete: &DeleteRangeRequest) -> Option<Cost> {
    let (_, first) = view.live(&delete.key, &delete.range_end).next()?;
    Some(Cost::Release(id_of((first.modified.main, first.modified.sub))))
}

fn as_delete(op: &RequestOp) -> Option<&DeleteRangeRequest> {
    if let Some(Op::RequestDeleteRange(delete)) = &op.request { Some(delete) } else { None }
}

/// Returns whether an operation reads exactly these keys, at the latest revision.
fn reads(op: &RequestOp, key: &[u8], end: &[u8]) -> bool {
    matches!(&op.request, Some(Op::RequestRange(it)) if it.key == key && it.range_end == end && it.revision <= 0)
}

fn id_of(subject: impl Hash) -> u64 {
    FixedState::default().hash_one(subject)
}
