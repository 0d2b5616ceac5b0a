//! Emulates etcd's Lock and Election services on the client, for servers that lack them.
//!
//! The emulation uses the same keys as the services and the client recipes, so all three can share a lock or an
//! election.

mod place;

use crate::connection::{Connection, MethodId};
use crate::pb::etcdserverpb::{DeleteRangeRequest, DeleteRangeResponse, RangeResponse, ResponseHeader, TxnResponse};
use crate::pb::mvccpb::KeyValue;
use crate::pb::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest, ProclaimResponse,
    ResignRequest, ResignResponse,
};
use crate::pb::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use crate::{Compare, CompareOp, Error, GetOptions, PutOptions, Result, SortOrder, SortTarget, Txn, TxnOp};
use cetera_etcd::LeaseId;
use cetera_etcd::concurrency::Observer;
use cetera_etcd::concurrency::is_waiter;
use place::Place;

/// Returns true if the server does not implement the RPC.
pub(crate) fn is_missing<T>(answer: &Result<T>) -> bool {
    matches!(answer, Err(Error::GRpcStatus(status)) if status.code() == tonic::Code::Unimplemented)
}

/// Awaits `server`, falling back to `here` if the server does not implement the RPC.
pub(crate) async fn or<T>(server: impl Future<Output = Result<T>>, here: impl Future<Output = Result<T>>) -> Result<T> {
    let answer = server.await;
    if is_missing(&answer) { here.await } else { answer }
}

/// Creates an error with the code `Unknown`, which etcd uses for errors from these services.
fn failed(text: &str) -> Error {
    Error::GRpcStatus(tonic::Status::unknown(text))
}

pub(crate) async fn lock(connection: &Connection, request: LockRequest) -> Result<LockResponse> {
    let place = Place::wait_for(connection, request.name, Vec::new(), request.lease).await?;
    Ok(LockResponse { header: place.header, key: place.key })
}

pub(crate) async fn unlock(connection: &Connection, UnlockRequest { key }: UnlockRequest) -> Result<UnlockResponse> {
    let request = DeleteRangeRequest { key, ..Default::default() };
    let DeleteRangeResponse { header, .. } = connection.write(MethodId::DeleteRange, request).await?;
    Ok(UnlockResponse { header })
}

pub(crate) async fn campaign(connection: &Connection, request: CampaignRequest) -> Result<CampaignResponse> {
    let CampaignRequest { name, lease, value } = request;
    let Place { key, revision: rev, lease, header, value: proclaimed } =
        Place::wait_for(connection, name.clone(), value.clone(), lease).await?;
    let leader = Some(LeaderKey { name, key, rev, lease });
    if proclaimed != value {
        // The candidate's key already existed with a different value.
        proclaim(connection, ProclaimRequest { leader: leader.clone(), value }).await?;
    }
    Ok(CampaignResponse { header, leader })
}

pub(crate) async fn proclaim(connection: &Connection, request: ProclaimRequest) -> Result<ProclaimResponse> {
    let leader = request.leader.unwrap_or_default();
    let put = TxnOp::put(leader.key.clone(), request.value, Some(PutOptions::new().with_lease(leader.lease)));
    match as_leader(connection, leader, put).await? {
        (true, header) => Ok(ProclaimResponse { header }),
        (false, _) => Err(failed("election: not leader")),
    }
}

pub(crate) async fn resign(connection: &Connection, request: ResignRequest) -> Result<ResignResponse> {
    let leader = request.leader.unwrap_or_default();
    let delete = TxnOp::delete(leader.key.clone(), None);
    // Resigning succeeds even if the candidate was not the leader.
    let (_, header) = as_leader(connection, leader, delete).await?;
    Ok(ResignResponse { header })
}

/// Runs an operation if `leader` still holds leadership, and returns whether it did.
async fn as_leader(connection: &Connection, leader: LeaderKey, what: TxnOp) -> Result<(bool, Option<ResponseHeader>)> {
    if leader.key.is_empty() {
        return Err(failed("\"leader\" field must be provided"));
    }
    let leads = Compare::create_revision(leader.key, CompareOp::Equal, leader.rev);
    let txn = Txn::new().when([leads]).and_then([what]);
    let TxnResponse { header, succeeded, .. } = connection.write(MethodId::Txn, txn.0).await?;
    Ok((succeeded, header))
}

pub(crate) async fn leader(connection: &Connection, request: LeaderRequest) -> Result<LeaderResponse> {
    let oldest = GetOptions::new().with_sort(SortTarget::Create, SortOrder::Ascend);
    match first(connection, &line(request.name), oldest).await? {
        (None, _) => Err(failed("election: no leader")),
        (kv, header) => Ok(LeaderResponse { header, kv }),
    }
}

/// Reads the first key of a wait queue in the given order, skipping the keys of nested names.
async fn first(
    connection: &Connection,
    line: &[u8],
    order: GetOptions,
) -> Result<(Option<KeyValue>, Option<ResponseHeader>)> {
    let is_own = |kv: &KeyValue| is_waiter(line, &kv.key);
    let all = order.with_prefix();
    let mut found: RangeResponse = connection.read(MethodId::Range, all.clone().with_limit(1).request(line)).await?;
    if !found.kvs.iter().all(is_own) {
        found = connection.read(MethodId::Range, all.request(line)).await?;
    }
    Ok((found.kvs.into_iter().find(is_own), found.header))
}

/// Returns the key prefix of the wait queue for a lock or an election.
fn line(mut name: Vec<u8>) -> Vec<u8> {
    name.push(b'/');
    name
}

/// Observes an election. Intermediate values may be skipped, but the latest is always delivered.
pub(crate) fn observe(connection: &Connection, request: LeaderRequest) -> Result<Observer> {
    Ok(connection.etcd()?.election(request.name).observe())
}

/// Converts a leader's key to the response that the service would send.
pub(crate) fn told(leader: cetera_etcd::KeyValue) -> LeaderResponse {
    let cetera_etcd::KeyValue { key, value, create_revision, mod_revision, version, lease, .. } = leader;
    let (key, value, lease) = (key.into(), value.into(), lease.map_or(0, LeaseId::get));
    let kv = KeyValue { key, value, create_revision, mod_revision, version, lease };
    LeaderResponse { header: Some(ResponseHeader { revision: mod_revision, ..Default::default() }), kv: Some(kv) }
}

/// Waits until `key` changes after the revision in `header`. May return early, so the caller must check again.
async fn change(connection: &Connection, key: Vec<u8>, header: Option<ResponseHeader>) -> Result<()> {
    let watch = connection.etcd()?.watch(key).from_revision(header.map_or(0, |header| header.revision + 1));
    let changed = async { watch.await?.try_next().await };
    match changed.await {
        Ok(_) | Err(cetera_etcd::Error::Compacted { .. } | cetera_etcd::Error::RolledBack) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
