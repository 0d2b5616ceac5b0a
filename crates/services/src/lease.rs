//! Implements the Lease service. Grants and revocations go through the Raft log; renewals and queries go to the lessor.

use std::collections::VecDeque;

use bytes::Bytes;
use cetera_node::event::{Event, LeaseAccess, LeaseCheck, LeaseQuery, Renewal, Reply, Ticket};
use cetera_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseRevokeRequest,
    LeaseStatus, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use cetera_proto::services::{MethodId, ServiceId};
use cetera_proto::wire::raft_request;
use cetera_state::auth::Requirement;
use cetera_state::quota;
use prost::Message as _;

use crate::access::NodeAccess;
use crate::budget::Category;
use crate::caller::{Caller, User};
use crate::calls::wait::lease::Wait;
use crate::calls::{Call, IdMap};
use crate::context::{Context, decode, decode_of_stream};
use crate::service::{CallResult, Service};
use crate::status::{Error, ok, unimplemented};
use crate::transport::{CallId, Outbound, Status};

/// The first ticket slot for renewals. Client RPC IDs are lower.
pub(crate) const RENEWAL_SLOTS: u64 = 1 << 63;
/// Maximum number of renewals in flight per stream. The stream of a client that pipelines more is ended with an error.
const RENEWALS_PER_STREAM_MAX: usize = 1 << 16;
/// The memory that is charged for an open stream covers this many.
const RENEWALS_PER_STREAM_MIN: usize = 8;
/// The approximate memory of a renewal in flight.
const RENEWAL_BYTES: usize = 256;

pub(crate) struct Lease {
    streams: IdMap<KeepAlive>,
    /// Maps the slot of each renewal in flight to its stream and its sequence number in that stream.
    renewals: IdMap<(CallId, u64)>,
    next_renewal: u64,
}

/// A LeaseKeepAlive stream. Responses are sent in request order.
#[derive(Default)]
struct KeepAlive {
    caller: Caller,
    waiting: VecDeque<PendingRenewal>,
    /// Sequence number of the request at the front of `waiting`.
    first: u64,
    half_closed: bool,
}

struct PendingRenewal {
    lease: i64,
    /// The store revision when the request arrived. The header reflects the state before the renewal (L-5).
    revision: i64,
    arrived_ms: u64,
    ttl: Option<i64>,
}

impl Default for Lease {
    fn default() -> Self {
        Lease { streams: IdMap::default(), renewals: IdMap::default(), next_renewal: RENEWAL_SLOTS }
    }
}

impl<N: NodeAccess> Service<N> for Lease {
    fn request(&mut self, cx: &mut Context<N>, call: Call, body: Bytes) -> CallResult {
        match call.method.id {
            MethodId::LeaseGrant => grant(cx, &call, body),
            MethodId::LeaseRevoke => revoke(cx, &call, body),
            MethodId::LeaseTimeToLive => time_to_live(cx, &call, body),
            MethodId::LeaseLeases => {
                // L-10.
                match check(cx, &call.caller, cx.ticket(call.id), LeaseAccess::List)? {
                    true => cx.wait(call.id, Wait::ListPermission(call.caller.client)),
                    false => cx.list((call.id, call.caller.client), LeaseQuery::Leases, Wait::Leases),
                }
                Ok(())
            }
            _ => Err(unimplemented(call.method)),
        }
    }

    fn open(&mut self, cx: &mut Context<N>, call: Call) {
        cx.stream(call.id, ServiceId::Lease);
        self.streams.insert(call.id, KeepAlive { caller: call.caller, ..KeepAlive::default() });
    }

    /// Handles one request on a keep-alive stream (L-5).
    fn message(&mut self, cx: &mut Context<N>, call: CallId, body: Bytes) {
        let lease = match decode_of_stream::<LeaseKeepAliveRequest>(body) {
            Ok(request) => request.id,
            Err(status) => return self.end(cx, call, status),
        };
        cx.meter.count_message(call, None, false);
        let waiting_max = self.waiting_max(cx);
        let Some(stream) = self.streams.get_mut(&call) else { return };
        if stream.waiting.len() >= waiting_max {
            return self.end(cx, call, Error::RequestTooManyRequests.into());
        }
        let slot = self.next_renewal;
        let ticket = Ticket { frontend: cx.frontend, slot };
        cx.bind_to_user(&mut stream.caller);
        let is_checked = match check(cx, &stream.caller, ticket, LeaseAccess::Renew(lease)) {
            Ok(is_checked) => is_checked,
            Err(error) => return self.end(cx, call, error.into()),
        };
        let number = stream.first + stream.waiting.len() as u64;
        let revision = cx.published.view.revision();
        stream.waiting.push_back(PendingRenewal { lease, revision, arrived_ms: cx.node.now_ms(), ttl: None });
        self.next_renewal = slot.wrapping_add(1).max(RENEWAL_SLOTS);
        self.renewals.insert(CallId(slot), (call, number));
        if !is_checked {
            cx.outbox.renewals.push(Renewal { ticket, lease });
        }
    }

    /// Ends the stream once all pending responses have been sent.
    fn half_close(&mut self, cx: &mut Context<N>, call: CallId) {
        let Some(stream) = self.streams.get_mut(&call) else { return };
        stream.half_closed = true;
        if stream.waiting.is_empty() {
            self.end(cx, call, ok());
        }
    }

    fn cancel(&mut self, _: &mut Context<N>, call: CallId) {
        self.streams.remove(&call);
    }
}

pub(crate) fn resume<N: NodeAccess>(cx: &mut Context<N>, call: CallId, wait: Wait, reply: Reply) -> CallResult {
    match (wait, reply) {
        (Wait::TimeToLive(id, caller), Reply::TimeToLive { ttl, granted: granted_ttl, keys }) => {
            cx.check(&caller, Requirement::ReadAll(&keys))?;
            cx.respond_listing(call, &LeaseTimeToLiveResponse { header: None, id, ttl, granted_ttl, keys })?;
        }
        (Wait::ListPermission(client), Reply::Checked(checked)) => {
            checked.map_err(Error::from)?;
            cx.list((call, client), LeaseQuery::Leases, Wait::Leases);
        }
        (Wait::Leases, Reply::Leases(leases)) => {
            let leases = leases.into_iter().map(|id| LeaseStatus { id }).collect();
            cx.respond_listing(call, &LeaseLeasesResponse { header: None, leases })?;
        }
        (_, reply) => return Err(cx.reply_to_status(reply)),
    }
    Ok(())
}

impl Lease {
    /// Returns when the oldest renewal arrived that a stream has not responded to.
    pub(crate) fn waiting_since_ms(&self, call: CallId) -> Option<u64> {
        Some(self.streams.get(&call)?.waiting.front()?.arrived_ms)
    }

    /// Returns how many renewals a stream may have in flight. Once they take much memory, each gets an equal share.
    fn waiting_max<N: NodeAccess>(&self, cx: &Context<N>) -> usize {
        let total = self.renewals.len();
        if total < RENEWALS_PER_STREAM_MAX || total * RENEWAL_BYTES < cx.memory.allowance(Category::Requests) / 4 {
            return RENEWALS_PER_STREAM_MAX;
        }
        (RENEWALS_PER_STREAM_MAX / self.streams.len().max(1)).max(RENEWALS_PER_STREAM_MIN)
    }

    /// Handles the lessor's reply to a renewal or to its permission check.
    pub(crate) fn renewed<N: NodeAccess>(&mut self, cx: &mut Context<N>, slot: u64, reply: Reply) {
        let Some((call, number)) = self.renewals.remove(&CallId(slot)) else { return };
        let Some(stream) = self.streams.get_mut(&call) else { return };
        let place = number.checked_sub(stream.first).and_then(|at| usize::try_from(at).ok());
        let ttl = match reply {
            Reply::Renewed { ttl } => ttl,
            Reply::Checked(Ok(())) => {
                if let Some(PendingRenewal { lease, .. }) = place.and_then(|at| stream.waiting.get(at)) {
                    self.renewals.insert(CallId(slot), (call, number));
                    cx.outbox.renewals.push(Renewal { ticket: Ticket { frontend: cx.frontend, slot }, lease: *lease });
                }
                return;
            }
            Reply::Checked(Err(error)) => return self.end(cx, call, Error::from(error).into()),
            reply => {
                let status = cx.reply_to_status(reply);
                return self.end(cx, call, status);
            }
        };
        if let Some(renewing) = place.and_then(|at| stream.waiting.get_mut(at)) {
            renewing.ttl = Some(ttl);
        }
        while let Some(&PendingRenewal { lease, revision, ttl: Some(ttl), .. }) = stream.waiting.front() {
            stream.waiting.pop_front();
            stream.first += 1;
            cx.headers.put(revision, &mut cx.arena);
            let body = LeaseKeepAliveResponse { header: None, id: lease, ttl };
            body.encode(&mut cx.arena).expect("the buffer grows as needed");
            cx.out.push(Outbound::Message { call, slices: vec![cx.arena.split().freeze()] });
        }
        if stream.half_closed && stream.waiting.is_empty() {
            self.end(cx, call, ok());
        }
    }

    fn end<N: NodeAccess>(&mut self, cx: &mut Context<N>, call: CallId, status: Status) {
        self.streams.remove(&call);
        cx.end(call, status);
    }
}

/// Handles LeaseGrant (L-1 to L-3). The ID and the TTL are fixed before the request is proposed.
fn grant<N: NodeAccess>(cx: &mut Context<N>, call: &Call, body: Bytes) -> CallResult {
    let mut request: LeaseGrantRequest = decode(body)?;
    if let Some(result) = cx.reject_growth(call, quota::LEASE_GRANT) {
        return result;
    }
    if request.id == 0 {
        request.id = cx.settings.ids.next_lease_id();
    }
    request.ttl = request.ttl.max(cx.settings.lease_ttl_min());
    cx.propose(call, raft_request::LEASE_GRANT, &request.encode_to_vec())
}

/// Handles LeaseRevoke (L-4).
fn revoke<N: NodeAccess>(cx: &mut Context<N>, call: &Call, body: Bytes) -> CallResult {
    let _: LeaseRevokeRequest = decode(body.clone())?;
    cx.propose(call, raft_request::LEASE_REVOKE, &body)
}

/// Handles LeaseTimeToLive (L-9).
fn time_to_live<N: NodeAccess>(cx: &mut Context<N>, call: &Call, body: Bytes) -> CallResult {
    let LeaseTimeToLiveRequest { id: lease, keys } = decode(body)?;
    let (query, wait) = (LeaseQuery::TimeToLive { lease, keys }, Wait::TimeToLive(lease, call.caller.clone()));
    if keys {
        cx.list((call.id, call.caller.client), query, wait);
    } else {
        cx.node.send(Event::Lease(cx.ticket(call.id), query));
        cx.wait(call.id, wait);
    }
    Ok(())
}

/// Queues a permission check on the node, which knows the keys of each lease. Returns false if no check is
/// needed.
pub(crate) fn check<N: NodeAccess>(
    cx: &mut Context<N>,
    caller: &Caller,
    ticket: Ticket,
    access: LeaseAccess,
) -> Result<bool, Error> {
    let auth = &cx.published.auth;
    if !auth.is_enabled() {
        return Ok(false);
    }
    let user = cx.identify(caller)?;
    auth.check(user.identity(auth), Requirement::Login)?;
    if auth.check(user.identity(auth), Requirement::Root).is_ok() {
        return Ok(false);
    }
    let User { name: user, auth_revision } = user;
    cx.outbox.lease_checks.push(LeaseCheck { ticket, user, auth_revision, access });
    Ok(true)
}
