//! Exports the protobuf messages, so that tests can construct responses.
//!
//! ```
//! use etcd_client::GetResponse;
//! use etcd_client::proto::{PbKeyValue, PbRangeResponse};
//!
//! let kv = PbKeyValue { key: b"greeting".to_vec(), value: b"hello".to_vec(), ..Default::default() };
//! let found = GetResponse(PbRangeResponse { kvs: vec![kv], count: 1, ..Default::default() });
//! assert_eq!(found.kvs()[0].value_str().unwrap(), "hello");
//! ```

pub use crate::pb::etcdserverpb::compare::{CompareTarget as PbCompareTarget, TargetUnion as PbTargetUnion};
pub use crate::pb::etcdserverpb::request_op::Request as PbTxnOpRequest;
pub use crate::pb::etcdserverpb::response_op::Response as PbTxnOpResponse;
pub use crate::pb::etcdserverpb::watch_request::RequestUnion as PbWatchRequestUnion;
pub use crate::pb::etcdserverpb::{
    AlarmMember as PbAlarmMember, AlarmRequest as PbAlarmRequest, AlarmResponse as PbAlarmResponse,
    AuthDisableRequest as PbAuthDisableRequest, AuthDisableResponse as PbAuthDisableResponse,
    AuthEnableRequest as PbAuthEnableRequest, AuthEnableResponse as PbAuthEnableResponse,
    AuthRoleAddRequest as PbAuthRoleAddRequest, AuthRoleAddResponse as PbAuthRoleAddResponse,
    AuthRoleDeleteRequest as PbAuthRoleDeleteRequest, AuthRoleDeleteResponse as PbAuthRoleDeleteResponse,
    AuthRoleGetRequest as PbAuthRoleGetRequest, AuthRoleGetResponse as PbAuthRoleGetResponse,
    AuthRoleGrantPermissionRequest as PbAuthRoleGrantPermissionRequest,
    AuthRoleGrantPermissionResponse as PbAuthRoleGrantPermissionResponse, AuthRoleListRequest as PbAuthRoleListRequest,
    AuthRoleListResponse as PbAuthRoleListResponse,
    AuthRoleRevokePermissionRequest as PbAuthRoleRevokePermissionRequest,
    AuthRoleRevokePermissionResponse as PbAuthRoleRevokePermissionResponse, AuthUserAddRequest as PbAuthUserAddRequest,
    AuthUserAddResponse as PbAuthUserAddResponse, AuthUserChangePasswordRequest as PbAuthUserChangePasswordRequest,
    AuthUserChangePasswordResponse as PbAuthUserChangePasswordResponse,
    AuthUserDeleteRequest as PbAuthUserDeleteRequest, AuthUserDeleteResponse as PbAuthUserDeleteResponse,
    AuthUserGetRequest as PbAuthUserGetRequest, AuthUserGetResponse as PbAuthUserGetResponse,
    AuthUserGrantRoleRequest as PbAuthUserGrantRoleRequest, AuthUserGrantRoleResponse as PbAuthUserGrantRoleResponse,
    AuthUserListRequest as PbAuthUserListRequest, AuthUserListResponse as PbAuthUserListResponse,
    AuthUserRevokeRoleRequest as PbAuthUserRevokeRoleRequest,
    AuthUserRevokeRoleResponse as PbAuthUserRevokeRoleResponse, AuthenticateRequest as PbAuthenticateRequest,
    AuthenticateResponse as PbAuthenticateResponse, CompactionRequest as PbCompactionRequest,
    CompactionResponse as PbCompactionResponse, Compare as PbCompare, DefragmentRequest as PbDefragmentRequest,
    DefragmentResponse as PbDefragmentResponse, DeleteRangeRequest as PbDeleteRequest,
    DeleteRangeResponse as PbDeleteResponse, DowngradeInfo as PbDowngradeInfo, DowngradeRequest as PbDowngradeRequest,
    DowngradeResponse as PbDowngradeResponse, HashKvRequest as PbHashKvRequest, HashKvResponse as PbHashKvResponse,
    HashRequest as PbHashRequest, HashResponse as PbHashResponse, LeaseGrantRequest as PbLeaseGrantRequest,
    LeaseGrantResponse as PbLeaseGrantResponse, LeaseKeepAliveRequest as PbLeaseKeepAliveRequest,
    LeaseKeepAliveResponse as PbLeaseKeepAliveResponse, LeaseLeasesRequest as PbLeaseLeasesRequest,
    LeaseLeasesResponse as PbLeaseLeasesResponse, LeaseRevokeRequest as PbLeaseRevokeRequest,
    LeaseRevokeResponse as PbLeaseRevokeResponse, LeaseStatus as PbLeaseStatus,
    LeaseTimeToLiveRequest as PbLeaseTimeToLiveRequest, LeaseTimeToLiveResponse as PbLeaseTimeToLiveResponse,
    Member as PbMember, MemberAddRequest as PbMemberAddRequest, MemberAddResponse as PbMemberAddResponse,
    MemberListRequest as PbMemberListRequest, MemberListResponse as PbMemberListResponse,
    MemberPromoteRequest as PbMemberPromoteRequest, MemberPromoteResponse as PbMemberPromoteResponse,
    MemberRemoveRequest as PbMemberRemoveRequest, MemberRemoveResponse as PbMemberRemoveResponse,
    MemberUpdateRequest as PbMemberUpdateRequest, MemberUpdateResponse as PbMemberUpdateResponse,
    MoveLeaderRequest as PbMoveLeaderRequest, MoveLeaderResponse as PbMoveLeaderResponse, PutRequest as PbPutRequest,
    PutResponse as PbPutResponse, RangeRequest as PbRangeRequest, RangeResponse as PbRangeResponse,
    RangeStreamResponse as PbRangeStreamResponse, RequestOp as PbTxnRequestOp, ResponseHeader as PbResponseHeader,
    ResponseOp as PbResponseOp, SnapshotRequest as PbSnapshotRequest, SnapshotResponse as PbSnapshotResponse,
    StatusRequest as PbStatusRequest, StatusResponse as PbStatusResponse, TxnRequest as PbTxnRequest,
    TxnResponse as PbTxnResponse, WatchRequest as PbWatchRequest, WatchResponse as PbWatchResponse,
};
pub use crate::pb::mvccpb::{Event as PbEvent, KeyValue as PbKeyValue};
pub use crate::pb::v3electionpb::{
    CampaignResponse as PbCampaignResponse, LeaderKey as PbLeaderKey, LeaderResponse as PbLeaderResponse,
    ProclaimResponse as PbProclaimResponse, ResignResponse as PbResignResponse,
};
pub use crate::pb::v3lockpb::{LockResponse as PbLockResponse, UnlockResponse as PbUnlockResponse};
