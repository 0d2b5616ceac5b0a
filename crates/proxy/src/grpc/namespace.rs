//! Implements `--namespace`: adds the prefix to keys in requests and strips it from responses. Browse RPCs are
//! rejected, because they would expose other namespaces.

use bytes::Bytes;
use cetera_etcd::Code;
use cetera_etcd::raw::{Namespace, Status};
use cetera_proto::cause::{Cause, NOT_IN_NAMESPACE};
use cetera_proto::etcdserverpb::response_op::Response;
use cetera_proto::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, LeaseTimeToLiveResponse, PutRequest, PutResponse, RangeRequest,
    RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use cetera_proto::mvccpb::KeyValue;
use cetera_proto::services::MethodId as M;
use cetera_proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest, ResignRequest,
};
use cetera_proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use prost::Message;

use super::message::Payload;

/// Matches the RPCs that a namespace does not change. As in etcd, the ranges of permissions are absolute. The functions
/// below have no wildcard arms, so a new RPC does not compile until it is classified.
#[rustfmt::skip]
macro_rules! unchanged {
    () => {
        M::Compact | M::LeaseGrant | M::LeaseRevoke | M::LeaseKeepAlive | M::LeaseLeases | M::MemberAdd
        | M::MemberRemove | M::MemberUpdate | M::MemberList | M::MemberPromote | M::Alarm | M::Status | M::Defragment
        | M::Hash | M::HashKv | M::Snapshot | M::MoveLeader | M::Downgrade | M::AuthEnable | M::AuthDisable
        | M::AuthStatus | M::Authenticate | M::UserAdd | M::UserGet | M::UserList | M::UserDelete
        | M::UserChangePassword | M::UserGrantRole | M::UserRevokeRole | M::RoleAdd | M::RoleGet | M::RoleList
        | M::RoleDelete | M::RoleGrantPermission | M::RoleRevokePermission | M::HealthCheck | M::HealthList
        | M::HealthWatch | M::MigrationStatus | M::MigrationFinalize
    };
}

/// Matches Cetera's RPCs that would reveal or affect keys outside the namespace.
#[rustfmt::skip]
macro_rules! unsupported {
    () => {
        M::Children | M::Search | M::History | M::Numbers | M::Folders | M::Changes | M::Top | M::LimitList
        | M::LimitSet | M::LimitRemove
    };
}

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
pub(super) fn enter(namespace: &Namespace, method: M, payload: Payload) -> Result<Payload, Status> {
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
        M::Range | M::RangeStream => tried(payload, |request: &mut RangeRequest| {
            namespace.prefix_range(&mut request.key, &mut request.range_end)
        }),
        M::Put => {
            tried(payload, |request: &mut PutRequest| namespace.prefix_range(&mut request.key, &mut Bytes::new()))
        }
        M::DeleteRange => tried(payload, |request: &mut DeleteRangeRequest| {
            namespace.prefix_range(&mut request.key, &mut request.range_end)
        }),
        M::Txn => tried(payload, |request: &mut TxnRequest| namespace.prefix_txn(request)),
        M::Lock => changed(payload, |request: &mut LockRequest| full(&mut request.name)),
        M::Unlock => changed(payload, |request: &mut UnlockRequest| full(&mut request.key)),
        M::Campaign => changed(payload, |request: &mut CampaignRequest| full(&mut request.name)),
        M::Leader | M::Observe => changed(payload, |request: &mut LeaderRequest| full(&mut request.name)),
        M::Proclaim => changed(payload, |request: &mut ProclaimRequest| of_leader(&mut request.leader)),
        M::Resign => changed(payload, |request: &mut ResignRequest| of_leader(&mut request.leader)),
        unsupported!() => Err(Status::new(Code::Unimplemented, format!("{}{NOT_IN_NAMESPACE}", method.method().path))),
        // The watch service adds the prefix itself.
        M::Watch | M::LeaseTimeToLive | unchanged!() => Ok(payload),
    }
}

/// Rewrites the command in the refusal of `delete`, the client's DeleteRange request. Through this proxy, the member's
/// command would select other keys.
pub(super) fn leave_error(namespace: &Namespace, delete: Option<Bytes>, status: Status) -> Status {
    let refused = delete.filter(|_| !namespace.is_root() && Cause::of(&status.message) == Cause::NoSpaceToDelete);
    let Some(Ok(request)) = refused.map(DeleteRangeRequest::decode) else { return status };
    let text = cetera_formats::delete_refusal(Some((&request.key, &request.range_end)));
    Status::new(status.code, text + ". Run it only through this proxy, because its keys are relative to a namespace")
}

/// Returns whether the responses of `method` contain keys.
pub(super) fn has_keys(method: M) -> bool {
    match method {
        M::Range | M::RangeStream | M::Put | M::DeleteRange | M::Txn | M::LeaseTimeToLive => true,
        M::Lock | M::Campaign | M::Leader | M::Observe => true,
        M::Watch | M::Unlock | M::Proclaim | M::Resign | unchanged!() => false,
        unsupported!() => false,
    }
}

/// Removes the prefix from a response's keys.
pub(super) fn leave(namespace: &Namespace, method: M, payload: Payload) -> Result<Payload, Status> {
    if namespace.is_root() || !has_keys(method) {
        return Ok(payload);
    }
    let short = |key: &mut Bytes| {
        if let Some(left) = namespace.strip_key(key) {
            *key = left;
        }
    };
    match method {
        M::Range => changed(payload, |response| of_range(namespace, response)),
        M::RangeStream => changed(payload, |response: &mut RangeStreamResponse| {
            response.range_response.iter_mut().for_each(|response| of_range(namespace, response));
        }),
        M::Put => changed(payload, |response| of_put(namespace, response)),
        M::DeleteRange => changed(payload, |response| of_delete(namespace, response)),
        M::Txn => changed(payload, |response| of_txn(namespace, response)),
        M::LeaseTimeToLive => changed(payload, |response: &mut LeaseTimeToLiveResponse| {
            // A lease may also hold keys of other namespaces.
            response.keys = response.keys.iter().filter_map(|key| namespace.strip_key(key)).collect();
        }),
        M::Lock => changed(payload, |response: &mut LockResponse| short(&mut response.key)),
        M::Campaign => changed(payload, |response: &mut CampaignResponse| {
            if let Some(LeaderKey { name, key, .. }) = &mut response.leader {
                short(name);
                short(key);
            }
        }),
        M::Leader | M::Observe => changed(payload, |response: &mut LeaderResponse| {
            response.kv.iter_mut().for_each(|kv| leave_kv(namespace, kv));
        }),
        M::Watch | M::Unlock | M::Proclaim | M::Resign | unchanged!() => Ok(payload),
        unsupported!() => Ok(payload),
    }
}

pub(super) fn of_range(namespace: &Namespace, response: &mut RangeResponse) {
    response.kvs.iter_mut().for_each(|kv| leave_kv(namespace, kv));
}

fn of_put(namespace: &Namespace, response: &mut PutResponse) {
    response.prev_kv.iter_mut().for_each(|kv| leave_kv(namespace, kv));
}

fn of_delete(namespace: &Namespace, response: &mut DeleteRangeResponse) {
    response.prev_kvs.iter_mut().for_each(|kv| leave_kv(namespace, kv));
}

fn of_txn(namespace: &Namespace, response: &mut TxnResponse) {
    for response in &mut response.responses {
        match &mut response.response {
            Some(Response::ResponseRange(response)) => of_range(namespace, response),
            Some(Response::ResponsePut(response)) => of_put(namespace, response),
            Some(Response::ResponseDeleteRange(response)) => of_delete(namespace, response),
            Some(Response::ResponseTxn(response)) => of_txn(namespace, response),
            None => {}
        }
    }
}
