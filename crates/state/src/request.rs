//! Decodes the `InternalRaftRequest` in a log entry (D-7). The top level is scanned directly, so an entry costs only
//! the decoding of the one request that it contains. Keys and values share the entry's buffer.

pub(crate) mod etcd;
mod lenient;
pub(crate) mod plain;
mod v2;

use bytes::Bytes;
use cetera_proto::ceterapb::Limit;
use cetera_proto::etcdserverpb::{
    AlarmRequest, CompactionRequest, DeleteRangeRequest, FeatureLevelSetRequest, InternalRaftRequest,
    LeaseCheckpointRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest, RequestHeader, TxnRequest,
};
use cetera_proto::membershippb::{ClusterMemberAttrSetRequest, ClusterVersionSetRequest, DowngradeInfoSetRequest};
use cetera_proto::wire::raft_request;
use prost::Message;

use crate::auth::AuthRequest;
use crate::error::Fatal;
use crate::fields::{Field, fields};

/// A log entry's payload.
pub(crate) struct Entry {
    /// `header.ID`, or the legacy `ID` field (etcd `apply.Apply`). It identifies the waiter on the proposing member.
    pub(crate) request_id: u64,
    /// The caller's identity. Its ID may differ from `request_id`.
    pub(crate) header: RequestHeader,
    pub(crate) request: Request,
}

/// The requests that this build can apply, in the order of D-7. Auth requests are rare and share one variant.
pub(crate) enum Request {
    Range(RangeRequest),
    Put(PutRequest),
    DeleteRange(DeleteRangeRequest),
    Txn(TxnRequest),
    Compaction(CompactionRequest),
    LeaseGrant(LeaseGrantRequest),
    LeaseRevoke(LeaseRevokeRequest),
    Alarm(AlarmRequest),
    LeaseCheckpoint(LeaseCheckpointRequest),
    ClusterVersionSet(ClusterVersionSetRequest),
    ClusterMemberAttrSet(ClusterMemberAttrSetRequest),
    DowngradeInfoSet(DowngradeInfoSetRequest),
    /// A request without effect, such as the `DowngradeVersionTest` of etcd's tests, under its name in the metrics.
    NoOp(&'static str),
    FeatureLevelSet(FeatureLevelSetRequest),
    LimitSet(Limit),
    Auth(AuthRequest),
}

/// Decodes an entry. An unknown request is fatal, because skipping it would diverge from the members that apply it.
pub(crate) fn decode(index: u64, data: &Bytes) -> Result<Entry, Fatal> {
    let malformed = |error: prost::DecodeError| Fatal::Malformed { index, what: error.to_string() };
    let mut input = fields(data);
    let mut id = 0;
    let mut header = RequestHeader::default();
    let mut found = None;
    for field in input.by_ref() {
        match field {
            (raft_request::ID, Field::Int(value)) => id = value,
            (raft_request::HEADER, Field::Message(bytes)) => header = plain::decode(data, bytes).map_err(malformed)?,
            (number, Field::Message(bytes)) => {
                if let Some((first, _)) = found {
                    let what = format!("requests {first} and {number} in one entry");
                    return Err(Fatal::Malformed { index, what });
                }
                found = Some((number, bytes));
            }
            (number, _) => return Err(Fatal::UnknownRequest { index, field: number }),
        }
    }
    if !input.rest.is_empty() {
        let what = format!("the field at byte {} is truncated or invalid", data.len() - input.rest.len());
        return Err(Fatal::Malformed { index, what });
    }
    let Some((number, bytes)) = found else {
        return Err(Fatal::Malformed { index, what: "it contains no request".into() });
    };
    let request_id = if id != 0 { id } else { header.id };
    let request = match number {
        raft_request::PUT => Request::Put(plain::decode(data, bytes).map_err(malformed)?),
        raft_request::TXN => Request::Txn(plain::decode(data, bytes).map_err(malformed)?),
        _ => {
            let request = match decode_request(number, data.slice_ref(bytes)).map_err(malformed)? {
                None => {
                    AuthRequest::read(InternalRaftRequest::decode(data.clone()).map_err(malformed)?).map(Request::Auth)
                }
                request => request,
            };
            request.ok_or(Fatal::UnknownRequest { index, field: number })?
        }
    };
    Ok(Entry { request_id, header, request })
}

impl Request {
    /// Returns the request type, as named in etcd's metrics (`uberApplier.dispatch`).
    pub(crate) fn op(&self) -> &'static str {
        match self {
            Request::Range(_) => "Range",
            Request::Put(_) => "Put",
            Request::DeleteRange(_) => "DeleteRange",
            Request::Txn(_) => "Txn",
            Request::Compaction(_) => "Compaction",
            Request::LeaseGrant(_) => "LeaseGrant",
            Request::LeaseRevoke(_) => "LeaseRevoke",
            Request::Alarm(_) => "Alarm",
            Request::LeaseCheckpoint(_) => "LeaseCheckpoint",
            Request::ClusterVersionSet(_) => "ClusterVersionSet",
            Request::ClusterMemberAttrSet(_) => "ClusterMemberAttrSet",
            Request::DowngradeInfoSet(_) => "DowngradeInfoSet",
            Request::NoOp(op) => op,
            Request::FeatureLevelSet(_) => "FeatureLevelSet",
            Request::LimitSet(_) => "LimitSet",
            Request::Auth(request) => request.op(),
        }
    }
}

/// Decodes the request in field `number`. Returns `None` for auth requests and unknown requests.
fn decode_request(number: u32, bytes: Bytes) -> Result<Option<Request>, prost::DecodeError> {
    Ok(Some(match number {
        raft_request::RANGE => Request::Range(RangeRequest::decode(bytes)?),
        raft_request::PUT => Request::Put(PutRequest::decode(bytes)?),
        raft_request::DELETE_RANGE => Request::DeleteRange(DeleteRangeRequest::decode(bytes)?),
        raft_request::TXN => Request::Txn(TxnRequest::decode(bytes)?),
        raft_request::COMPACTION => Request::Compaction(CompactionRequest::decode(bytes)?),
        raft_request::LEASE_GRANT => Request::LeaseGrant(LeaseGrantRequest::decode(bytes)?),
        raft_request::LEASE_REVOKE => Request::LeaseRevoke(LeaseRevokeRequest::decode(bytes)?),
        raft_request::ALARM => Request::Alarm(AlarmRequest::decode(bytes)?),
        raft_request::LEASE_CHECKPOINT => Request::LeaseCheckpoint(LeaseCheckpointRequest::decode(bytes)?),
        raft_request::CLUSTER_VERSION_SET => Request::ClusterVersionSet(ClusterVersionSetRequest::decode(bytes)?),
        raft_request::CLUSTER_MEMBER_ATTR_SET => {
            Request::ClusterMemberAttrSet(ClusterMemberAttrSetRequest::decode(bytes)?)
        }
        raft_request::DOWNGRADE_INFO_SET => Request::DowngradeInfoSet(DowngradeInfoSetRequest::decode(bytes)?),
        raft_request::DOWNGRADE_VERSION_TEST => Request::NoOp("DowngradeVersionTest"),
        raft_request::FEATURE_LEVEL_SET => Request::FeatureLevelSet(FeatureLevelSetRequest::decode(bytes)?),
        raft_request::LIMIT_SET => Request::LimitSet(Limit::decode(bytes)?),
        _ => return Ok(None),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use cetera_proto::etcdserverpb::{AuthEnableRequest, InternalRaftRequest};

    fn entry(request: &InternalRaftRequest) -> Result<Entry, Fatal> {
        decode(9, &Bytes::from(request.encode_to_vec()))
    }

    fn header(id: u64) -> Option<RequestHeader> {
        Some(RequestHeader { id, ..Default::default() })
    }

    /// D-7: the field numbers are those of the generated message.
    #[test]
    fn every_known_request_is_found() {
        let one = InternalRaftRequest { header: header(5), ..Default::default() };
        macro_rules! check {
            ($($field:ident => $variant:pat),+ $(,)?) => {$(
                let request = InternalRaftRequest { $field: Some(Default::default()), ..one.clone() };
                let found = entry(&request).unwrap_or_else(|e| panic!("{}: {e}", stringify!($field)));
                assert!(matches!(found.request, $variant), stringify!($field));
                assert_eq!(found.request_id, 5);
            )+};
        }
        check! {
            range => Request::Range(_),
            put => Request::Put(_),
            delete_range => Request::DeleteRange(_),
            txn => Request::Txn(_),
            compaction => Request::Compaction(_),
            lease_grant => Request::LeaseGrant(_),
            lease_revoke => Request::LeaseRevoke(_),
            alarm => Request::Alarm(_),
            lease_checkpoint => Request::LeaseCheckpoint(_),
            cluster_version_set => Request::ClusterVersionSet(_),
            cluster_member_attr_set => Request::ClusterMemberAttrSet(_),
            downgrade_info_set => Request::DowngradeInfoSet(_),
            downgrade_version_test => Request::NoOp("DowngradeVersionTest"),
            feature_level_set => Request::FeatureLevelSet(_),
        }
    }

    #[test]
    fn the_legacy_id_takes_precedence_over_the_header() {
        let put = Some(Box::default());
        let both = InternalRaftRequest { id: 7, header: header(5), put, ..Default::default() };
        assert_eq!(entry(&both).unwrap().request_id, 7);
    }

    #[test]
    fn keys_and_values_share_the_entry() {
        let put = PutRequest { key: "key".into(), value: vec![7; 5000].into(), ..Default::default() };
        let request = InternalRaftRequest { put: Some(Box::new(put)), ..Default::default() };
        let data = Bytes::from(request.encode_to_vec());
        let Request::Put(put) = decode(1, &data).unwrap().request else { panic!("a put") };
        assert!(data.as_ptr_range().contains(&put.value.as_ptr()));
    }

    #[test]
    fn unknown_and_malformed_requests_are_fatal() {
        let auth = InternalRaftRequest { auth_enable: Some(AuthEnableRequest {}), ..Default::default() };
        assert!(matches!(entry(&auth).unwrap().request, Request::Auth(_)));
        let later = [0xfa, 0xff, 0x0f, 0]; // field 32767, empty
        assert!(matches!(decode(9, &Bytes::copy_from_slice(&later)), Err(Fatal::UnknownRequest { field: 32767, .. })));
        let empty = InternalRaftRequest { header: header(5), ..Default::default() };
        assert!(matches!(entry(&empty), Err(Fatal::Malformed { index: 9, .. })));
        let two = InternalRaftRequest { put: Some(Box::default()), txn: Some(Box::default()), ..Default::default() };
        assert!(matches!(entry(&two), Err(Fatal::Malformed { .. })));
        assert!(matches!(decode(9, &Bytes::from_static(&[0x22, 9, 1])), Err(Fatal::Malformed { .. })));
    }
}
