//! Implements `--namespace`: adds the prefix to keys in requests and strips it from responses. Browse RPCs are
//! rejected, because they would expose other namespaces.

use bytes::Bytes;
use cetera_etcd::Code;
use cetera_etcd::raw::proto::etcdserverpb::response_op::Response;
use cetera_etcd::raw::proto::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, LeaseTimeToLiveResponse, PutRequest, PutResponse, RangeRequest,
    RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use cetera_etcd::raw::proto::mvccpb::KeyValue;
use cetera_etcd::raw::proto::services::{MethodId, ServiceId};
use cetera_etcd::raw::proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest, ResignRequest,
};
use cetera_etcd::raw::proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use cetera_etcd::raw::{Namespace, Status};
use prost::Message;

use super::message::Payload;

pub(super) fn leave_kv(namespace: &Namespace, kv: &mut KeyValue) {
    if let Some(key) = namespace.strip_key(&kv.key) {
        kv.key = key;
    }
}

/// Decodes, modifies and re-encodes a message.
fn tried<M: Message + Default>(
    payload: Payload,
    change: impl FnOnce(&mut M) -> Result<(), cetera_etcd::Error>,
) -> Result<Payload, Status> {
    let malformed = |error| Status::new(Code::Internal, format!("grpc: error unmarshalling request: {error}"));
    let mut message = M::decode(payload.0).map_err(malformed)?;
    change(&mut message)?;
    Ok(Payload::of(&message))
}

fn changed<M: Message + Default>(payload: Payload, change: impl FnOnce(&mut M)) -> Result<Payload, Status> {
    tried(payload, |message| {
        change(message);
        Ok(())
    })
}

/// Adds the prefix to a request's keys.
pub(super) fn enter(namespace: &Namespace, method: MethodId, payload: Payload) -> Result<Payload, Status> {
    if namespace.is_root() {
        return Ok(payload);
    }
    let full = |key: &mut Bytes| *key = namespace.prefix_key(key);
    let of_leader = |leader: &mut Option<LeaderKey>| {
        if let Some(LeaderKey { name, key, .. }) = leader {
            full(name);
            full(key);
        }
    };
    match method {
        MethodId::Range | MethodId::RangeStream => tried(payload, |request: &mut RangeRequest| {
            namespace.prefix_range(&mut request.key, &mut request.range_end)
        }),
        MethodId::Put => {
            tried(payload, |request: &mut PutRequest| namespace.prefix_range(&mut request.key, &mut Bytes::new()))
        }
        MethodId::DeleteRange => tried(payload, |request: &mut DeleteRangeRequest| {
            namespace.prefix_range(&mut request.key, &mut request.range_end)
        }),
        MethodId::Txn => tried(payload, |request: &mut TxnRequest| namespace.prefix_txn(request)),
        MethodId::Lock => changed(payload, |request: &mut LockRequest| full(&mut request.name)),
        MethodId::Unlock => changed(payload, |request: &mut UnlockRequest| full(&mut request.key)),
        MethodId::Campaign => changed(payload, |request: &mut CampaignRequest| full(&mut request.name)),
        MethodId::Leader | MethodId::Observe => changed(payload, |request: &mut LeaderRequest| full(&mut request.name)),
        MethodId::Proclaim => changed(payload, |request: &mut ProclaimRequest| of_leader(&mut request.leader)),
        MethodId::Resign => changed(payload, |request: &mut ResignRequest| of_leader(&mut request.leader)),
        _ if method.method().service_id == ServiceId::Browse => {
            Err(Status::new(Code::Unimplemented, format!("{} is not supported with --namespace", method.method().path)))
        }
        _ => Ok(payload),
    }
}

/// Returns whether the responses of `method` contain keys.
pub(super) fn has_keys(method: MethodId) -> bool {
    use MethodId::{Campaign, DeleteRange, Leader, LeaseTimeToLive, Lock, Observe, Put, Range, RangeStream, Txn};
    matches!(
        method,
        Range | RangeStream | Put | DeleteRange | Txn | LeaseTimeToLive | Lock | Campaign | Leader | Observe
    )
}

/// Removes the prefix from a response's keys.
pub(super) fn leave(namespace: &Namespace, method: MethodId, payload: Payload) -> Result<Payload, Status> {
    if namespace.is_root() || !has_keys(method) {
        return Ok(payload);
    }
    let short = |key: &mut Bytes| {
        if let Some(left) = namespace.strip_key(key) {
            *key = left;
        }
    };
    match method {
        MethodId::Range => changed(payload, |answer| of_range(namespace, answer)),
        MethodId::RangeStream => changed(payload, |answer: &mut RangeStreamResponse| {
            answer.range_response.iter_mut().for_each(|answer| of_range(namespace, answer));
        }),
        MethodId::Put => changed(payload, |answer| of_put(namespace, answer)),
        MethodId::DeleteRange => changed(payload, |answer| of_delete(namespace, answer)),
        MethodId::Txn => changed(payload, |answer| of_txn(namespace, answer)),
        MethodId::LeaseTimeToLive => changed(payload, |answer: &mut LeaseTimeToLiveResponse| {
            // A lease may also hold keys of other namespaces.
            answer.keys = answer.keys.iter().filter_map(|key| namespace.strip_key(key)).collect();
        }),
        MethodId::Lock => changed(payload, |answer: &mut LockResponse| short(&mut answer.key)),
        MethodId::Campaign => changed(payload, |answer: &mut CampaignResponse| {
            if let Some(LeaderKey { name, key, .. }) = &mut answer.leader {
                short(name);
                short(key);
            }
        }),
        MethodId::Leader | MethodId::Observe => changed(payload, |answer: &mut LeaderResponse| {
            answer.kv.iter_mut().for_each(|kv| leave_kv(namespace, kv));
        }),
        _ => Ok(payload),
    }
}

pub(super) fn of_range(namespace: &Namespace, answer: &mut RangeResponse) {
    answer.kvs.iter_mut().for_each(|kv| leave_kv(namespace, kv));
}

fn of_put(namespace: &Namespace, answer: &mut PutResponse) {
    answer.prev_kv.iter_mut().for_each(|kv| leave_kv(namespace, kv));
}

fn of_delete(namespace: &Namespace, answer: &mut DeleteRangeResponse) {
    answer.prev_kvs.iter_mut().for_each(|kv| leave_kv(namespace, kv));
}

fn of_txn(namespace: &Namespace, answer: &mut TxnResponse) {
    for response in &mut answer.responses {
        match &mut response.response {
            Some(Response::ResponseRange(answer)) => of_range(namespace, answer),
            Some(Response::ResponsePut(answer)) => of_put(namespace, answer),
            Some(Response::ResponseDeleteRange(answer)) => of_delete(namespace, answer),
            Some(Response::ResponseTxn(answer)) => of_txn(namespace, answer),
            None => {}
        }
    }
}
