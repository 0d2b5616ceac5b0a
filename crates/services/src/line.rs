//! Implements the wait queue behind locks and elections (LK-1, EL-1).
//!
//! The queue uses the same keys as Go's `concurrency` package. A waiter puts a key named after its lease under a common
//! prefix, and reaches the front when no older key remains there. Clients that run the recipe themselves and clients
//! that use the server-side RPCs therefore exclude each other.
//!
//! Invariant: canceling an RPC removes it from the queue without affecting other RPCs that share its lease, such as the
//! retry of a client that lost its connection. Each RPC therefore writes the key, even if it already exists, and
//! deletes it only if it is unchanged since that write. A deletion that fails, for example because there is no leader,
//! is retried. As a last resort, the key disappears when its lease expires.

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
use prost::Message;

pub(crate) use self::requests::{compare, delete, end_of, oldest, prefix_of, put, read};
use self::requests::{range, ranged};
use crate::access::NodeAccess;
use crate::caller::Caller;
use crate::calls::{Call, IdMap};
use crate::context::Context;
use crate::context::inner::Heard;
use crate::log::{Level, LogLine};
use crate::seam::{CallId, Status};
use crate::status::{Code, Error, other};

/// TTL in seconds of the lease granted to a request that has none (`concurrency.defaultSessionTTL`).
const SESSION_TTL: i64 = 60;
/// Memory limit for pending cleanup requests. Beyond it, abandoned keys remain until their leases expire.
const LEFT_BYTES_MAX: usize = 16 << 20;
/// Estimated overhead of one pending cleanup request, in addition to its encoded size.
const LEFT_OVERHEAD: usize = 256;
/// How many completed acquisitions can still be undone, and for how many ticks. The frontend reports a canceled RPC in
/// the next batch.
const GIVEN_MAX: usize = 1 << 14;
const GIVEN_TICKS: u32 = 2;

/// The waiters of one service on one frontend thread.
pub(crate) struct Line {
    service: ServiceId,
    /// The error message for a waiter whose key was deleted while it waited.
    lost: &'static str,
    /// Keyed by the client's RPC.
    places: IdMap<Place>,
    /// RPCs that have just succeeded, with the tick at which they did. Their clients may have canceled before receiving
    /// the response.
    given: VecDeque<(u32, CallId, Place)>,
    ticks: u32,
    /// Maps a waiter's internal RPC to the client's RPC.
    asked: IdMap<CallId>,
    /// Cleanup requests in flight, keyed by internal RPC.
    leaving: IdMap<Left>,
    /// Cleanup requests to retry at the next tick.
    left: Vec<Left>,
    left_bytes: usize,
}

/// The parameters with which an RPC joins the queue.
pub(crate) struct Wish<'a> {
    pub(crate) name: &'a [u8],
    /// If 0, a new lease is granted.
    pub(crate) lease: i64,
    /// The key's value. `None` keeps the existing value, and gives a new key an empty one.
    pub(crate) value: Option<Bytes>,
}

/// The result of reaching the front of the queue.
pub(crate) struct Turn {
    pub(crate) name: Bytes,
    pub(crate) key: Bytes,
    pub(crate) lease: i64,
    /// The key's create revision. No later holder has a lower one.
    pub(crate) created: i64,
    /// The header of the response that put the key.
    pub(crate) entered: ResponseHeader,
    /// The header of the response that showed the key to be the oldest.
    pub(crate) admitted: ResponseHeader,
}

/// A waiter in the queue.
struct Place {
    caller: Caller,
    prefix: Bytes,
    key: Bytes,
    lease: i64,
    /// Whether the lease was granted solely for this RPC.
    is_own_lease: bool,
    value: Option<Bytes>,
    stage: Stage,
    /// The internal RPC in flight.
    asked: CallId,
}

enum Stage {
    /// Granting a lease.
    Granting,
    /// Putting the key. As far as this member knows, an existing key was written at or before revision `known`.
    Entering { known: i64 },
    /// Looking up its predecessor in the queue.
    Looking(Entered),
    /// Waiting for the deletion of the predecessor's key or its own.
    Watching(Entered),
    /// Reached the front of the queue.
    Given(Entered),
    /// Already at the front through an earlier RPC with the same lease.
    Held,
}

#[derive(Copy, Clone)]
struct Entered {
    created: i64,
    /// The revision at which this RPC wrote the key.
    written: i64,
    header: ResponseHeader,
}

/// A request that cleans up after an abandoned RPC.
struct Left {
    method: MethodId,
    request: Bytes,
}

impl Left {
    fn cost(&self) -> usize {
        self.request.len() + LEFT_OVERHEAD
    }
}

impl Line {
    pub(crate) fn new(service: ServiceId, lost: &'static str) -> Line {
        Line {
            service,
            lost,
            places: IdMap::default(),
            given: VecDeque::new(),
            ticks: 0,
            asked: IdMap::default(),
            leaving: IdMap::default(),
            left: Vec::new(),
            left_bytes: 0,
        }
    }

    /// Adds an RPC to the queue.
    pub(crate) fn enter<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: Call, wish: Wish<'_>) {
        let is_own_lease = wish.lease == 0;
        let lease = if is_own_lease { cx.settings.ids.next_lease_id() } else { wish.lease };
        let prefix = prefix_of(wish.name);
        let sign = if lease < 0 { "-" } else { "" };
        let key = [&prefix[..], format!("{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat().into();
        let mut place = Place {
            caller: call.caller,
            prefix,
            key,
            lease,
            is_own_lease,
            value: wish.value,
            stage: Stage::Granting,
            asked: call.id,
        };
        cx.stream(call.id, self.service);
        place.asked = if is_own_lease {
            let grant = LeaseGrantRequest { ttl: SESSION_TTL, id: lease };
            cx.ask(self.service, MethodId::LeaseGrant, &place.caller, [grant.encode_to_vec().into()])
        } else {
            place.put_key(cx, self.service)
        };
        self.asked.insert(place.asked, call.id);
        self.places.insert(call.id, place);
    }

    /// Handles the output of an internal RPC. Returns the client's RPC and its result if it has finished waiting.
    pub(crate) fn heard<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        asked: CallId,
        heard: Heard,
    ) -> Option<(CallId, Result<Turn, Status>)> {
        if let Some(left) = self.leaving.remove(&asked) {
            self.removed(left, &heard);
            return None;
        }
        // Ignore the final status of an internal RPC whose response has already been handled.
        let call = *self.asked.get(&asked)?;
        let place = self.places.get_mut(&call).expect("an internal RPC belongs to a queued waiter");
        let progress = match heard {
            Heard::Message(body) => place.go_on(cx, self.service, &body),
            Heard::End(status) => Err(Some(status)),
        };
        if place.asked != asked {
            self.asked.remove(&asked);
            self.asked.insert(place.asked, call);
        }
        let turn = progress.transpose()?;
        self.asked.remove(&place.asked);
        let place = self.places.remove(&call).expect("the waiter was looked up above");
        let result = match turn {
            Ok(turn) => {
                self.given.push_back((self.ticks, call, place));
                if self.given.len() > GIVEN_MAX {
                    self.given.pop_front();
                }
                Ok(turn)
            }
            Err(status) => Err(self.failed(cx, &place, status)),
        };
        Some((call, result))
    }

    /// Cleans up after an RPC that was canceled while it waited, or just before its response reached the client.
    pub(crate) fn give_up<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId) {
        let place = if let Some(place) = self.places.remove(&call) {
            self.asked.remove(&place.asked);
            cx.hang_up(place.asked);
            place
        } else {
            let Some(at) = self.given.iter().position(|(_, given, _)| *given == call) else { return };
            self.given.remove(at).expect("the index was found above").2
        };
        self.remove(cx, &place);
    }

    /// Expires old entries of `given` and retries failed cleanups.
    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.ticks = self.ticks.wrapping_add(1);
        while self.given.front().is_some_and(|(tick, ..)| self.ticks.wrapping_sub(*tick) > GIVEN_TICKS) {
            self.given.pop_front();
        }
        for left in std::mem::take(&mut self.left) {
            self.ask_to_remove(cx, left);
        }
    }

    /// Cleans up after a waiter that failed, and returns the status for its client. A `status` of `None` means that its
    /// key was deleted.
    fn failed<N: NodeAccess>(&mut self, cx: &mut Context<N>, place: &Place, status: Option<Status>) -> Status {
        cx.hang_up(place.asked);
        let begins = matches!(place.stage, Stage::Granting | Stage::Entering { .. });
        // A rejected request wrote nothing, but one that timed out may have.
        let is_refused = begins && status.as_ref().is_some_and(|status| status.code != Code::Unavailable as u32);
        if place.is_own_lease && !matches!(place.stage, Stage::Granting) || !is_refused {
            self.remove(cx, place);
        }
        status.map_or_else(|| other(Code::Unknown, self.lost), Status::without_code)
    }

    fn remove<N: NodeAccess>(&mut self, cx: &mut Context<N>, place: &Place) {
        let Some(left) = place.left() else { return };
        if self.left_bytes + left.cost() > LEFT_BYTES_MAX {
            cx.node.log(&LogLine::new(
                Level::Warning,
                "too many pending cleanups; a canceled lock or election request stays queued until its lease expires",
            ));
            return;
        }
        self.left_bytes += left.cost();
        self.ask_to_remove(cx, left);
    }

    /// Starts a cleanup as the member itself, because the client's permissions or token may no longer be valid.
    fn ask_to_remove<N: NodeAccess>(&mut self, cx: &mut Context<N>, left: Left) {
        let asked = cx.ask(self.service, left.method, &Caller::own(), [left.request.clone()]);
        self.leaving.insert(asked, left);
    }

    fn removed(&mut self, left: Left, heard: &Heard) {
        let gone = Status::from(Error::LeaseNotFound);
        match heard {
            Heard::End(status) if *status != gone => self.left.push(left),
            _ => self.left_bytes -= left.cost(),
        }
    }
}

/// The outcome of one step: `Ok(Some(_))` at the front of the queue, `Ok(None)` while still waiting, and `Err(None)` if
/// the key was deleted.
type Step = Result<Option<Turn>, Option<Status>>;

impl Place {
    /// Advances the waiter with the response to its internal RPC.
    fn go_on<N: NodeAccess>(&mut self, cx: &mut Context<N>, service: ServiceId, body: &Bytes) -> Step {
        match self.stage {
            Stage::Granting => {
                self.asked = self.put_key(cx, service);
                Ok(None)
            }
            Stage::Entering { .. } => self.entered(cx, service, read(body)?),
            Stage::Looking(entered) => self.looked(cx, service, entered, read(body)?),
            Stage::Watching(entered) => self.watched(cx, service, entered, &read(body)?),
            Stage::Given(_) | Stage::Held => unreachable!("the waiter has already left the queue"),
        }
    }

    fn put_key<N: NodeAccess>(&mut self, cx: &mut Context<N>, service: ServiceId) -> CallId {
        self.stage = Stage::Entering { known: cx.published.view.revision() };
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
        cx.ask(service, MethodId::Txn, &self.caller, [txn.encode_to_vec().into()])
    }

    fn entered<N: NodeAccess>(&mut self, cx: &mut Context<N>, service: ServiceId, answer: TxnResponse) -> Step {
        let header = answer.header.unwrap_or_default();
        let mut responses = answer.responses.into_iter();
        let created = match responses.next().and_then(|op| op.response) {
            Some(response_op::Response::ResponsePut(put)) => put.prev_kv.map(|before| before.create_revision),
            _ => None,
        };
        let entered = Entered { created: created.unwrap_or(header.revision), written: header.revision, header };
        let first = ranged(responses.next()).kvs.into_iter().next();
        if first.is_none_or(|first| first.key == self.key) {
            let turn = self.turn(entered, header);
            if created.is_some() {
                self.stage = Stage::Held;
            }
            return Ok(Some(turn));
        }
        self.look(cx, service, entered);
        Ok(None)
    }

    /// Reads the predecessor's key and the waiter's own key in one transaction.
    fn look<N: NodeAccess>(&mut self, cx: &mut Context<N>, service: ServiceId, entered: Entered) {
        let in_front = RangeRequest {
            sort_order: SortOrder::Descend as i32,
            max_create_revision: entered.created - 1,
            ..oldest(&self.prefix)
        };
        let own = RangeRequest { key: self.key.clone(), keys_only: true, ..RangeRequest::default() };
        let txn = TxnRequest { success: vec![range(in_front), range(own)], ..TxnRequest::default() };
        self.stage = Stage::Looking(entered);
        self.asked = cx.ask(service, MethodId::Txn, &self.caller, [txn.encode_to_vec().into()]);
    }

    fn looked<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        service: ServiceId,
        entered: Entered,
        answer: TxnResponse,
    ) -> Step {
        let header = answer.header.unwrap_or_default();
        let mut responses = answer.responses.into_iter();
        let in_front = ranged(responses.next()).kvs.into_iter().next();
        let own = ranged(responses.next()).kvs.into_iter().next();
        if own.is_none_or(|own| own.create_revision != entered.created) {
            return Err(None);
        }
        let Some(in_front) = in_front else { return Ok(Some(self.turn(entered, header))) };
        let watch = |key: &Bytes| -> Bytes {
            let create = WatchCreateRequest {
                key: key.clone(),
                start_revision: header.revision + 1,
                filters: vec![FilterType::Noput as i32],
                ..WatchCreateRequest::default()
            };
            WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }.encode_to_vec().into()
        };
        self.stage = Stage::Watching(entered);
        self.asked = cx.ask(service, MethodId::Watch, &self.caller, [watch(&in_front.key), watch(&self.key)]);
        Ok(None)
    }

    fn watched<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        service: ServiceId,
        entered: Entered,
        told: &WatchResponse,
    ) -> Step {
        // Also look again if the watch's start revision has been compacted.
        if !told.events.is_empty() || told.compact_revision != 0 {
            cx.hang_up(self.asked);
            self.look(cx, service, entered);
        } else if told.canceled {
            return Err(Some(other(Code::FailedPrecondition, told.cancel_reason.clone())));
        }
        Ok(None)
    }

    fn turn(&mut self, entered: Entered, admitted: ResponseHeader) -> Turn {
        self.stage = Stage::Given(entered);
        let Entered { created, header, .. } = entered;
        let name = self.prefix.slice(..self.prefix.len() - 1);
        Turn { name, key: self.key.clone(), lease: self.lease, created, entered: header, admitted }
    }

    /// Builds a request that removes whatever this RPC may have created, and nothing else.
    fn left(&self) -> Option<Left> {
        if self.is_own_lease {
            let request = LeaseRevokeRequest { id: self.lease }.encode_to_vec().into();
            return Some(Left { method: MethodId::LeaseRevoke, request });
        }
        let compare = match self.stage {
            Stage::Looking(entered) | Stage::Watching(entered) | Stage::Given(entered) => {
                vec![compare(&self.key, CompareResult::Equal, TargetUnion::ModRevision(entered.written))]
            }
            // Delete the key only if it is new and no other RPC has written it since.
            Stage::Entering { known } => vec![
                compare(&self.key, CompareResult::Greater, TargetUnion::CreateRevision(known)),
                compare(&self.key, CompareResult::Equal, TargetUnion::Version(1)),
            ],
            Stage::Granting | Stage::Held => return None,
        };
        let txn = TxnRequest { compare, success: vec![delete(&self.key)], ..TxnRequest::default() };
        Some(Left { method: MethodId::Txn, request: txn.encode_to_vec().into() })
    }
}
