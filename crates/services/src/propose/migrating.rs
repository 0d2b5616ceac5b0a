//! Prepares the writes of clients while the cluster is migrating from etcd.
//!
//! Apply then follows etcd, which checks fewer permissions than Cetera, so the others are checked here. Each request is
//! also encoded again, in a form that all supported etcd releases apply as Cetera does. That form stays valid if the
//! migration is finalized while the proposal is in flight.

use bytes::Bytes;
use cetera_proto::etcdserverpb::{self as pb, request_op::Request};
use cetera_proto::wire::raft_request;
use cetera_state::auth::{AuthError, AuthStore, Identity, Requirement};
use prost::Message;

use crate::context::decode;
use crate::status::Error;
use crate::transport::Status;

/// Checks the permissions that etcd does not check at apply, and returns the request to propose in `field`.
pub(super) fn prepare(auth: &AuthStore, identity: Identity<'_>, field: u32, message: &[u8]) -> Result<Vec<u8>, Status> {
    authorize(auth, identity, field).map_err(Error::from)?;
    let message = Bytes::copy_from_slice(message);
    match field {
        raft_request::PUT => canonical::<pb::PutRequest>(message),
        raft_request::DELETE_RANGE => canonical::<pb::DeleteRangeRequest>(message),
        raft_request::COMPACTION => canonical::<pb::CompactionRequest>(message),
        raft_request::LEASE_REVOKE => canonical::<pb::LeaseRevokeRequest>(message),
        raft_request::ALARM => canonical::<pb::AlarmRequest>(message),
        raft_request::TXN => {
            let request: pb::TxnRequest = decode(message)?;
            let is_restricted = auth.check(identity, Requirement::Root).is_err();
            let may_fail = |op: &pb::RequestOp| match &op.request {
                Some(Request::RequestRange(range)) => is_restricted || range.revision != 0,
                _ => false,
            };
            let needs_ranges = request.success.iter().chain(&request.failure).any(may_fail);
            Ok(if needs_ranges { cetera_state::protect_ranges(request) } else { request }.encode_to_vec())
        }
        // The services encode all other requests themselves.
        _ => Ok(message.into()),
    }
}

/// Root permission for a compaction is checked on admission.
fn authorize(auth: &AuthStore, identity: Identity<'_>, field: u32) -> Result<(), AuthError> {
    if matches!(field, raft_request::LEASE_GRANT | raft_request::LEASE_REVOKE) {
        auth.check(identity, Requirement::Login)?;
    }
    let needs_keys = match field {
        raft_request::PUT | raft_request::DELETE_RANGE | raft_request::TXN => true,
        raft_request::LEASE_REVOKE => auth.check(identity, Requirement::Root).is_err(),
        _ => false,
    };
    // The RPC has waited for this member to catch up with its token.
    if needs_keys && identity.revision > auth.revision() { Err(AuthError::AuthOldRevision) } else { Ok(()) }
}

/// Encodes a request without unknown fields and explicit defaults. etcd 3.6 reads an explicitly empty `range_end` as
/// unbounded, and would delete all later keys.
fn canonical<M: Message + Default>(message: Bytes) -> Result<Vec<u8>, Status> {
    Ok(decode::<M>(message)?.encode_to_vec())
}
