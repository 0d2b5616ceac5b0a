//! Implements the Election service, for clients that cannot maintain a lease and watch keys themselves (EL-1 to EL-4).
//! The leader is the first candidate in the wait queue, and the value of its key is the proclaimed value.

mod observe;

use bytes::Bytes;
use cetera_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use cetera_proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse};
use cetera_proto::services::{MethodId, ServiceId};
use cetera_proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest, ProclaimResponse,
    ResignRequest, ResignResponse,
};

use self::observe::Observers;
use crate::access::NodeAccess;
use crate::calls::{Call, IdMap};
use crate::context::internal::CallOutput;
use crate::context::{Context, decode, decode_of_stream};
use crate::service::{CallResult, Service};
use crate::status::{Code, other, unimplemented};
use crate::throttle;
use crate::transport::{CallId, Status};
use crate::wait_queue::{Acquisition, JoinParams, WaitQueue, compare, delete, oldest, prefix_of, put, read};

const NOT_LEADER: &str = "election: not leader";

pub(crate) struct Election {
    queue: WaitQueue,
    observers: Observers,
    /// Maps an internal RPC to the client's RPC and its kind.
    pending: IdMap<(CallId, Operation)>,
}

#[derive(Copy, Clone)]
enum Operation {
    Proclaim,
    Resign,
    Leader,
}

impl Default for Election {
    fn default() -> Self {
        Election {
            queue: WaitQueue::new(ServiceId::Election, NOT_LEADER),
            observers: Observers::default(),
            pending: IdMap::default(),
        }
    }
}

impl<N: NodeAccess> Service<N> for Election {
    fn request(&mut self, cx: &mut Context<N>, mut call: Call, body: Bytes) -> CallResult {
        match call.method.id {
            MethodId::Campaign => {
                let CampaignRequest { name, lease, value } = decode(body)?;
                self.queue.join(cx, call, JoinParams { name: &name, lease, value: Some(value) });
            }
            MethodId::Proclaim => {
                let ProclaimRequest { leader, value } = decode(body)?;
                let LeaderKey { key, rev, lease, .. } = leader.ok_or_else(missing_leader_key)?;
                // If the request has no lease, the key keeps its current lease.
                let value =
                    PutRequest { key: key.clone(), value, lease, ignore_lease: lease == 0, ..PutRequest::default() };
                self.start(cx, &call, Operation::Proclaim, MethodId::Txn, &as_leader(&key, rev, put(value)));
            }
            MethodId::Resign => {
                let ResignRequest { leader } = decode(body)?;
                let LeaderKey { key, rev, .. } = leader.ok_or_else(missing_leader_key)?;
                let txn = as_leader(&key, rev, delete(&key));
                cx.throttle(&call, throttle::Request::Txn(&txn))?;
                self.start(cx, &call, Operation::Resign, MethodId::Txn, &txn);
            }
            MethodId::Leader => {
                let LeaderRequest { name } = decode(body)?;
                self.start(cx, &call, Operation::Leader, MethodId::Range, &leader_request(&prefix_of(&name)));
            }
            MethodId::Observe => {
                let LeaderRequest { name } = decode_of_stream(body)?;
                cx.bind_to_user(&mut call.caller);
                self.observers.begin(cx, call, &name);
            }
            _ => return Err(unimplemented(call.method)),
        }
        Ok(())
    }

    fn on_internal_output(&mut self, cx: &mut Context<N>, internal_call: CallId, output: CallOutput) {
        if let Some((call, operation)) = self.pending.remove(&internal_call) {
            return respond(cx, call, operation, output.message());
        }
        let Some(output) = self.observers.on_internal_output(cx, internal_call, output) else { return };
        if let Some((call, result)) = self.queue.on_internal_output(cx, internal_call, output) {
            cx.respond_result(call, result.map(campaign_response));
        }
    }

    fn cancel(&mut self, cx: &mut Context<N>, call: CallId) {
        self.observers.end(cx, call);
        self.queue.cancel(cx, call);
    }

    fn full(&mut self, cx: &mut Context<N>, call: CallId) {
        self.observers.set_backpressure(cx, call, true);
    }

    fn drained(&mut self, cx: &mut Context<N>, call: CallId) {
        self.observers.set_backpressure(cx, call, false);
    }
}

impl Election {
    pub(crate) fn tick<N: NodeAccess>(&mut self, cx: &mut Context<N>) {
        self.queue.tick(cx);
    }

    /// Returns whether a tick has nothing to do.
    pub(crate) fn is_quiet(&self) -> bool {
        self.queue.is_quiet()
    }

    fn start<N: NodeAccess>(
        &mut self,
        cx: &mut Context<N>,
        call: &Call,
        operation: Operation,
        method: MethodId,
        request: &impl prost::Message,
    ) {
        let internal_call =
            cx.call_internal(ServiceId::Election, method, &call.caller, [request.encode_to_vec().into()]);
        self.pending.insert(internal_call, (call.id, operation));
        cx.stream(call.id, ServiceId::Election);
    }
}

/// Builds a request for the leader's key and value.
fn leader_request(prefix: &Bytes) -> RangeRequest {
    RangeRequest { keys_only: false, ..oldest(prefix) }
}

fn campaign_response(acquisition: Acquisition) -> CampaignResponse {
    let Acquisition { name, key, lease, created: rev, enqueued, .. } = acquisition;
    CampaignResponse { header: Some(enqueued), leader: Some(LeaderKey { name, key, rev, lease }) }
}

fn respond<N: NodeAccess>(cx: &mut Context<N>, call: CallId, operation: Operation, output: Result<Bytes, Status>) {
    match operation {
        Operation::Proclaim => {
            let txn = output.and_then(|body| read::<TxnResponse>(&body));
            let txn = txn.and_then(|txn| if txn.succeeded { Ok(txn) } else { Err(other(Code::Unknown, NOT_LEADER)) });
            cx.respond_result(call, txn.map(|txn| ProclaimResponse { header: txn.header }));
        }
        // Resigning succeeds even if the caller is no longer the leader.
        Operation::Resign => {
            let txn = output.and_then(|body| read::<TxnResponse>(&body));
            cx.respond_result(call, txn.map(|txn| ResignResponse { header: txn.header }));
        }
        Operation::Leader => {
            let range = output.and_then(|body| read::<RangeResponse>(&body));
            let leader = range.and_then(|RangeResponse { header, kvs, .. }| match kvs.into_iter().next() {
                Some(kv) => Ok(LeaderResponse { header, kv: Some(kv) }),
                None => Err(other(Code::Unknown, "election: no leader")),
            });
            cx.respond_result(call, leader);
        }
    }
}

fn missing_leader_key() -> Status {
    other(Code::Unknown, "\"leader\" field must be provided")
}

/// Builds a transaction that runs `does` only if `key` was created at `rev`.
fn as_leader(key: &Bytes, rev: i64, does: RequestOp) -> TxnRequest {
    let compare = vec![compare(key, CompareResult::Equal, TargetUnion::CreateRevision(rev))];
    TxnRequest { compare, success: vec![does], ..TxnRequest::default() }
}
