//! Implements the wait queue behind locks and elections (LK-1, EL-1).
//!
//! The queue uses the same keys as Go's `concurrency` package. A waiter puts a key named after its lease under a common
//! prefix, and reaches the front when no older key remains there. Clients that run the recipe themselves and clients
//! that use the server-side RPCs therefore exclude each other.
//!
//! Invariant: canceling an RPC removes it from the queue without affecting other RPCs that share its lease, such as the
//! retry of a client that lost its connection. Each RPC therefore writes the key, even if it already exists, and
//! deletes it only if it is unchanged since that write. If the outcome of the write is unknown, the key may be another
//! RPC's, so it remains until its lease expires. A deletion that fails, for example without a leader, is retried.
//!
//! Invariant: a waiter reaches the front only if its user could still join the queue. Its token may expire.

mod requests;

use std::collections::VecDeque;

use bytes::Bytes;
use cetera_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use cetera_proto::etcdserverpb::range_request::SortOrder;
use cetera_proto::etcdserverpb::watch_create_request::FilterType;
use cetera_proto::etcdserverpb::watch_request::RequestUnion;
use cetera_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest, ResponseHeader, TxnRequest, TxnResponse,
    WatchCreateRequest, WatchRequest, WatchResponse, response_op,
};
use cetera_proto::services::{MethodId, ServiceId};
use cetera_proto::watch::reason_message;
use cetera_state::auth::Requirement;
use prost::Message;

pub(crate) use self::requests::{compare, delete, oldest, prefix_of, put, range_end_of, read};
use self::requests::{range, range_response};
use crate::access::NodeAccess;
use crate::caller::Caller;
use crate::calls::{Call, IdMap};
use crate::context::Context;
use crate::context::internal::CallOutput;
use crate::log::{Level, LogLine};
use crate::status::{Code, Error, other};
use crate::transport::{CallId, Outbound, Status};

/// TTL in seconds of the lease granted to a request that has none (`concurrency.defaultSessionTTL`).
const SESSION_TTL: i64 = 60;
/// How often the name occurs in the transaction that puts a key.
const NAME_COPIES: usize = 7;
/// Memory limit for pending cleanup requests. Beyond it, abandoned keys remain until their leases expire.
const CLEANUP_BYTES_MAX: usize = 16 << 20;
/// Estimated overhead of one pending cleanup request, in addition to its encoded size.
const CLEANUP_OVERHEAD: usize = 256;
/// How many completed acquisitions can still be undone, and for how many ticks. The frontend reports a canceled RPC in
/// the next batch.
const UNDOABLE_MAX: usize = 1 << 14;
const UNDOABLE_TICKS: u32 = 2;

/// The waiters of one service on one frontend thread.
pub(crate) struct WaitQueue {
    service: ServiceId,
    /// The error message for a waiter whose key was deleted while it waited.
    expired_message: &'static str,
    /// Keyed by the client's RPC.
    waiters: IdMap<Waiter>,
    /// RPCs that have just succeeded, with the tick at which they did. Their clients may have canceled before receiving
    /// the response.
    recently_acquired: VecDeque<(u32, CallId, Waiter)>,
    ticks: u32,
    /// Whether auth was enabled, and the auth revision, when the permissions of all waiters were last checked.
    checked_auth: (bool, u64),
    /// Maps a waiter's internal RPC to the client's RPC.
    client_calls: IdMap<CallId>,
    /// The waiters that were canceled while putting their keys, by internal RPC. Its response says what to delete.
    abandoned: IdMap<Waiter>,
    /// Cleanup requests in flight, keyed by internal RPC.
    cleanups_in_flight: IdMap<Cleanup>,
    /// Cleanup requests to retry at the next tick.
    cleanup_retries: Vec<Cleanup>,
    cleanup_bytes: usize,
}

pub(crate) struct JoinParams<'a> {
    pub(crate) name: &'a [u8],
    /// If 0, a new lease is granted.
    pub(crate) lease: i64,
    /// The key's value. `None` keeps the existing value, and gives a new key an empty one.
    pub(crate) value: Option<Bytes>,
}

/// The result of reaching the front of the queue.
pub(crate) struct Acquisition {
    pub(crate) name: Bytes,
    pub(crate) key: Bytes,
    pub(crate) lease: i64,
    /// The key's create revision. No later holder has a lower one.
    pub(crate) created: i64,
    /// The header of the response that put the key.
    pub(crate) enqueued: ResponseHeader,
    /// The header of the response that showed the key to be the oldest.
    pub(crate) admitted: ResponseHeader,
}

struct Waiter {
    caller: Caller,
    prefix: Bytes,
    key: Bytes,
    lease: i64,
    /// Whether the lease was granted solely for this RPC.
    is_own_lease: bool,
    value: Option<Bytes>,
    stage: Stage,
    /// The internal RPC in flight.
    internal_call: CallId,
}

enum Stage {
    Granting,
    /// Putting the key.
    Enqueuing,
    FindingPredecessor(Enqueued),
    /// Waiting for the deletion of the predecessor's key or its own.
    Watching(Enqueued),
    /// Reached the front of the queue.
    Acquired(Enqueued),
    /// Already at the front through an earlier RPC with the same lease.
    Held,
}

#[derive(Copy, Clone)]
struct Enqueued {
    created: i64,
    /// The revision at which this RPC wrote the key.
    written: i64,
    header: ResponseHeader,
}

struct Cleanup {
    method: MethodId,
    request: Bytes,
}

impl Cleanup {
    fn cost(&self) -> usize {
        self.request.len() + CLEANUP_OVERHEAD
    }
}

impl WaitQueue {
    pub(crate) fn new(service: ServiceId, expired_message: &'static str) -> WaitQueue {
        WaitQueue {
            service,
            expired_message,
            waiters: IdMap::default(),
            recently_acquired: VecDeque::new(),
            ticks: 0,
            checked_auth: (false, 0),
            client_calls: IdMap::default(),
            abandoned: IdMap::default(),
            cleanups_in_flight: IdMap::default(),
            cleanup_retries: Vec::new(),
            cleanup_bytes: 0,
        }
    }

    pub(crate) fn join<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: Call, params: JoinParams<'_>) {
        let is_own_lease = params.lease == 0;
        if params.name.len() * NAME_COPIES > cx.settings.max_request_bytes {
            // Fail as the grant and the transaction would, without building the transaction.
            let login = cx.check(&call.caller, Requirement::Login).err();
            let error = login.filter(|error| is_own_lease || *error == Error::InvalidAuthToken);
            return cx.finish(call.id, Status::from(error.unwrap_or(Error::RequestTooLarge)).without_code());
        }
        let lease = if is_own_lease { cx.settings.ids.next_lease_id() } else { params.lease };
        let prefix = prefix_of(params.name);
        let sign = if lease < 0 { "-" } else { "" };
        let key = [&prefix[..], format!("{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat().into();
        let mut waiter = Waiter {
            caller: call.caller,
            prefix,
            key,
            lease,
            is_own_lease,
            value: params.value,
            stage: Stage::Granting,
            internal_call: call.id,
        };
        cx.bind_to_user(&mut waiter.caller);
        cx.stream(call.id, self.service);
        waiter.audit(cx, call.id);
        waiter.internal_call = if is_own_lease {
            let grant = LeaseGrantRequest { ttl: SESSION_TTL, id: lease };
            cx.call_internal(self.service, MethodId::LeaseGrant, &waiter.caller, [grant.encode_to_vec().into()])
        } else {
            waiter.put_key(cx, self.service)
        };
        self.client_calls.insert(waiter.internal_call, call.id);
        self.waiters.insert(call.id, waiter);
    }

    /// Handles the output of an internal RPC. Returns the client's RPC and its result if it has finished waiting.
    pub(crate) fn on_internal_output<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        internal_call: CallId,
        output: CallOutput,
    ) -> Option<(CallId, Result<Acquisition, Status>)> {
        if let Some(cleanup) = self.cleanups_in_flight.remove(&internal_call) {
            self.on_cleanup_output(cleanup, &output);
            return None;
        }
        if let Some(mut waiter) = self.abandoned.remove(&internal_call) {
            if let CallOutput::Message(body) = output
                && let Ok(TxnResponse { succeeded: true, header: Some(header), .. }) = TxnResponse::decode(body)
            {
                let written = header.revision;
                waiter.stage = Stage::FindingPredecessor(Enqueued { created: written, written, header });
                self.remove(cx, &waiter);
            }
            return None;
        }
        // Ignore the final status of an internal RPC whose response has already been handled.
        let call = *self.client_calls.get(&internal_call)?;
        let waiter = self.waiters.get_mut(&call).expect("an internal RPC belongs to a queued waiter");
        let progress = match (waiter.check_permissions(cx), output) {
            (Err(error), _) => Err(Some(error.into())),
            (Ok(()), CallOutput::Message(body)) => waiter.advance(cx, self.service, &body),
            (Ok(()), CallOutput::End(status)) => Err(Some(status)),
        };
        if waiter.internal_call != internal_call {
            if matches!(waiter.stage, Stage::Watching(_)) {
                waiter.audit(cx, call);
            }
            self.client_calls.remove(&internal_call);
            self.client_calls.insert(waiter.internal_call, call);
        }
        let acquisition = progress.transpose()?;
        self.client_calls.remove(&waiter.internal_call);
        let waiter = self.waiters.remove(&call).expect("the waiter was looked up above");
        let result = match acquisition {
            Ok(acquisition) => {
                self.recently_acquired.push_back((self.ticks, call, waiter));
                if self.recently_acquired.len() > UNDOABLE_MAX {
                    self.recently_acquired.pop_front();
                }
                Ok(acquisition)
            }
            Err(status) => Err(self.failed(cx, &waiter, status)),
        };
        Some((call, result))
    }

    /// Cleans up after an RPC that was canceled while it waited, or just before its response reached the client.
    pub(crate) fn cancel<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId) {
        let waiter = if let Some(waiter) = self.waiters.remove(&call) {
            self.client_calls.remove(&waiter.internal_call);
            if matches!(waiter.stage, Stage::Enqueuing) && !waiter.is_own_lease {
                self.abandoned.insert(waiter.internal_call, waiter);
                return;
            }
            cx.cancel_internal(waiter.internal_call);
            waiter
        } else {
            let Some(at) = self.recently_acquired.iter().position(|(_, id, _)| *id == call) else { return };
            self.recently_acquired.remove(at).expect("the index was found above").2
        };
        self.remove(cx, &waiter);
    }

    /// Expires old entries of `recently_acquired`, retries failed cleanups, and ends the waiters that have lost their
    /// permissions.
    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.ticks = self.ticks.wrapping_add(1);
        while self.recently_acquired.front().is_some_and(|(tick, ..)| self.ticks.wrapping_sub(*tick) > UNDOABLE_TICKS) {
            self.recently_acquired.pop_front();
        }
        for cleanup in std::mem::take(&mut self.cleanup_retries) {
            self.start_cleanup(cx, cleanup);
        }
        let auth = (cx.published.auth.is_enabled(), cx.published.auth.revision());
        if std::mem::replace(&mut self.checked_auth, auth) != auth {
            self.end_denied(cx);
        }
    }

    fn end_denied<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        let waiters = self.waiters.iter();
        let mut denied: Vec<(CallId, Error)> =
            waiters.filter_map(|(call, waiter)| Some((*call, waiter.check_permissions(cx).err()?))).collect();
        denied.sort_unstable_by_key(|(call, _)| call.0);
        for (call, error) in denied {
            self.cancel(cx, call);
            cx.end(call, Status::from(error).without_code());
        }
    }

    /// Returns whether a tick has nothing to do.
    pub(crate) fn is_quiet(&self) -> bool {
        self.recently_acquired.is_empty() && self.cleanup_retries.is_empty()
    }

    /// Cleans up after a waiter that failed, and returns the status for its client. A `status` of `None` means that its
    /// key was deleted.
    fn failed<N: NodeAccess>(&mut self, cx: &mut Context<N>, waiter: &Waiter, status: Option<Status>) -> Status {
        cx.cancel_internal(waiter.internal_call);
        // A rejected grant wrote nothing, but one that timed out may have.
        let is_rejected = status.as_ref().is_some_and(|status| status.code != Code::Unavailable as u32);
        if !(is_rejected && matches!(waiter.stage, Stage::Granting)) {
            self.remove(cx, waiter);
        }
        status.map_or_else(|| other(Code::Unknown, self.expired_message), Status::without_code)
    }

    fn remove<N: NodeAccess>(&mut self, cx: &mut Context<N>, waiter: &Waiter) {
        let Some(cleanup) = waiter.cleanup() else { return };
        if self.cleanup_bytes + cleanup.cost() > CLEANUP_BYTES_MAX {
            cx.node.log(&LogLine::new(
                Level::Warning,
                "too many pending cleanups; a canceled lock or election request stays queued until its lease expires",
            ));
            return;
        }
        self.cleanup_bytes += cleanup.cost();
        self.start_cleanup(cx, cleanup);
    }

    /// Starts a cleanup as the member itself, because the client's permissions or token may no longer be valid.
    fn start_cleanup<N: NodeAccess>(&mut self, cx: &mut Context<N>, cleanup: Cleanup) {
        let internal_call =
            cx.call_internal(self.service, cleanup.method, &Caller::internal(), [cleanup.request.clone()]);
        self.cleanups_in_flight.insert(internal_call, cleanup);
    }

    fn on_cleanup_output(&mut self, cleanup: Cleanup, output: &CallOutput) {
        let gone = Status::from(Error::LeaseNotFound);
        match output {
            CallOutput::End(status) if *status != gone => self.cleanup_retries.push(cleanup),
            _ => self.cleanup_bytes -= cleanup.cost(),
        }
    }
}

/// The outcome of one step: `Ok(Some(_))` at the front of the queue, `Ok(None)` while still waiting, and `Err(None)` if
/// the key was deleted.
type Step = Result<Option<Acquisition>, Option<Status>>;

impl Waiter {
    fn audit<N: NodeAccess>(&self, cx: &mut Context<N>, call: CallId) {
        if cx.node.is_audited() {
            let is_waiting = matches!(self.stage, Stage::Watching(_));
            cx.out.push(Outbound::Queued { call, key: self.key.clone(), lease: self.lease, is_waiting });
        }
    }

    /// Checks that a queued waiter's user could still join the queue. The reads that it makes while it waits would not
    /// reveal a lost write permission.
    fn check_permissions<N: NodeAccess>(&self, cx: &Context<N>) -> Result<(), Error> {
        if !cx.published.auth.is_enabled() || matches!(self.stage, Stage::Granting | Stage::Enqueuing) {
            return Ok(());
        }
        cx.check(&self.caller, Requirement::Read { key: &self.prefix, range_end: &range_end_of(&self.prefix) })
            .and_then(|()| cx.check(&self.caller, Requirement::Write { key: &self.key, range_end: &[] }))
            // A waiter's signed token is old only if it has been revoked.
            .map_err(|error| if error == Error::AuthOldRevision { Error::InvalidAuthToken } else { error })
    }

    /// Advances the waiter with the response to its internal RPC.
    fn advance<N: NodeAccess>(&mut self, cx: &mut Context<N>, service: ServiceId, body: &Bytes) -> Step {
        match self.stage {
            Stage::Granting => {
                self.internal_call = self.put_key(cx, service);
                Ok(None)
            }
            Stage::Enqueuing => self.on_enqueued(cx, service, read(body)?),
            Stage::FindingPredecessor(enqueued) => self.on_predecessor(cx, service, enqueued, read(body)?),
            Stage::Watching(enqueued) => self.on_watch_response(cx, service, enqueued, &read(body)?),
            Stage::Acquired(_) | Stage::Held => unreachable!("the waiter has already left the queue"),
        }
    }

    fn put_key<N: NodeAccess>(&mut self, cx: &mut Context<N>, service: ServiceId) -> CallId {
        self.stage = Stage::Enqueuing;
        let new = PutRequest {
            key: self.key.clone(),
            value: self.value.clone().unwrap_or_default(),
            lease: self.lease,
            ..PutRequest::default()
        };
        let found = PutRequest { ignore_value: self.value.is_none(), prev_kv: true, ..new.clone() };
        let oldest = range(oldest(&self.prefix));
        let txn = TxnRequest {
            compare: vec![compare(&self.key, CompareResult::Equal, TargetUnion::CreateRevision(0))],
            success: vec![put(new), oldest.clone()],
            failure: vec![put(found), oldest],
        };
        cx.call_internal(service, MethodId::Txn, &self.caller, [txn.encode_to_vec().into()])
    }

    fn on_enqueued<N: NodeAccess>(&mut self, cx: &mut Context<N>, service: ServiceId, response: TxnResponse) -> Step {
        let header = response.header.unwrap_or_default();
        let mut responses = response.responses.into_iter();
        let created = match responses.next().and_then(|op| op.response) {
            Some(response_op::Response::ResponsePut(put)) => put.prev_kv.map(|before| before.create_revision),
            _ => None,
        };
        let enqueued = Enqueued { created: created.unwrap_or(header.revision), written: header.revision, header };
        let first = range_response(responses.next()).kvs.into_iter().next();
        if first.is_none_or(|first| first.key == self.key) {
            let acquisition = self.acquire(enqueued, header);
            if created.is_some() {
                self.stage = Stage::Held;
            }
            return Ok(Some(acquisition));
        }
        self.find_predecessor(cx, service, enqueued);
        Ok(None)
    }

    /// Reads the predecessor's key and the waiter's own key in one transaction.
    fn find_predecessor<N: NodeAccess>(&mut self, cx: &mut Context<N>, service: ServiceId, enqueued: Enqueued) {
        let predecessor = RangeRequest {
            sort_order: SortOrder::Descend as i32,
            max_create_revision: enqueued.created - 1,
            ..oldest(&self.prefix)
        };
        let own = RangeRequest { key: self.key.clone(), keys_only: true, ..RangeRequest::default() };
        let txn = TxnRequest { success: vec![range(predecessor), range(own)], ..TxnRequest::default() };
        self.stage = Stage::FindingPredecessor(enqueued);
        self.internal_call = cx.call_internal(service, MethodId::Txn, &self.caller, [txn.encode_to_vec().into()]);
    }

    fn on_predecessor<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        service: ServiceId,
        enqueued: Enqueued,
        response: TxnResponse,
    ) -> Step {
        let header = response.header.unwrap_or_default();
        let mut responses = response.responses.into_iter();
        let predecessor = range_response(responses.next()).kvs.into_iter().next();
        let own = range_response(responses.next()).kvs.into_iter().next();
        if own.is_none_or(|own| own.create_revision != enqueued.created) {
            return Err(None);
        }
        let Some(predecessor) = predecessor else { return Ok(Some(self.acquire(enqueued, header))) };
        let watch = |key: &Bytes| -> Bytes {
            let create = WatchCreateRequest {
                key: key.clone(),
                start_revision: header.revision + 1,
                filters: vec![FilterType::Noput as i32],
                ..WatchCreateRequest::default()
            };
            WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }.encode_to_vec().into()
        };
        self.stage = Stage::Watching(enqueued);
        self.internal_call =
            cx.call_internal(service, MethodId::Watch, &self.caller, [watch(&predecessor.key), watch(&self.key)]);
        Ok(None)
    }

    fn on_watch_response<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        service: ServiceId,
        enqueued: Enqueued,
        response: &WatchResponse,
    ) -> Step {
        // Also look again if the watch's start revision has been compacted.
        if !response.events.is_empty() || response.compact_revision != 0 {
            cx.cancel_internal(self.internal_call);
            self.find_predecessor(cx, service, enqueued);
        } else if response.canceled {
            return Err(Some(other(Code::Unknown, reason_message(&response.cancel_reason))));
        }
        Ok(None)
    }

    fn acquire(&mut self, enqueued: Enqueued, admitted: ResponseHeader) -> Acquisition {
        self.stage = Stage::Acquired(enqueued);
        let Enqueued { created, header, .. } = enqueued;
        let name = self.prefix.slice(..self.prefix.len() - 1);
        Acquisition { name, key: self.key.clone(), lease: self.lease, created, enqueued: header, admitted }
    }

    /// Builds a request that removes whatever this RPC may have created, and nothing else.
    fn cleanup(&self) -> Option<Cleanup> {
        if self.is_own_lease {
            let request = LeaseRevokeRequest { id: self.lease }.encode_to_vec().into();
            return Some(Cleanup { method: MethodId::LeaseRevoke, request });
        }
        let compare = match self.stage {
            Stage::FindingPredecessor(enqueued) | Stage::Watching(enqueued) | Stage::Acquired(enqueued) => {
                vec![compare(&self.key, CompareResult::Equal, TargetUnion::ModRevision(enqueued.written))]
            }
            Stage::Granting | Stage::Enqueuing | Stage::Held => return None,
        };
        let txn = TxnRequest { compare, success: vec![delete(&self.key)], ..TxnRequest::default() };
        Some(Cleanup { method: MethodId::Txn, request: txn.encode_to_vec().into() })
    }
}
