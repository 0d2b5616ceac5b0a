// @generated from the rustdoc JSON of the release. Do not edit.

//! Pins the API of `etcd_client` as released at 15e4bcb. Nothing here runs; a compile error means a breaking change.

#![allow(deprecated, non_snake_case, unused, unused_qualifications, clippy::all)]

#[rustfmt::skip]
mod api {
use etcd_client::*;
use std::{fmt::Debug, hash::Hash};

/// `x.has_type::<T>()` compiles only if `x` is exactly a `&T`, without coercion.
trait HasType { fn has_type<T: Same<Self> + ?Sized>(&self) {} }
impl<T: ?Sized> HasType for T {}
trait Same<T: ?Sized> {}
impl<T: ?Sized> Same<T> for T {}

const fn AlarmAction_is_valid_1(a0: i32) -> bool { <AlarmAction>::is_valid(a0) }
const fn AlarmOptions_new_1() -> AlarmOptions { <AlarmOptions>::new() }
const fn AlarmType_is_valid_1(a0: i32) -> bool { <AlarmType>::is_valid(a0) }
const fn CompactionOptions_new_1() -> CompactionOptions { <CompactionOptions>::new() }
const fn CompactionOptions_with_physical_1(a0: CompactionOptions) -> CompactionOptions { <CompactionOptions>::with_physical(a0) }
const fn CompareOp_is_valid_1(a0: i32) -> bool { <CompareOp>::is_valid(a0) }
const fn ConnectOptions_new_1() -> ConnectOptions { <ConnectOptions>::new() }
const fn DeleteOptions_new_1() -> DeleteOptions { <DeleteOptions>::new() }
const fn DeleteOptions_with_prev_key_1(a0: DeleteOptions) -> DeleteOptions { <DeleteOptions>::with_prev_key(a0) }
const fn DeleteResponse_deleted_1(a0: &DeleteResponse) -> i64 { <DeleteResponse>::deleted(a0) }
const fn EventType_is_valid_1(a0: i32) -> bool { <EventType>::is_valid(a0) }
const fn GetOptions_new_1() -> GetOptions { <GetOptions>::new() }
const fn GetOptions_with_count_only_1(a0: GetOptions) -> GetOptions { <GetOptions>::with_count_only(a0) }
const fn GetOptions_with_keys_only_1(a0: GetOptions) -> GetOptions { <GetOptions>::with_keys_only(a0) }
const fn GetOptions_with_limit_1(a0: GetOptions, a1: i64) -> GetOptions { <GetOptions>::with_limit(a0, a1) }
const fn GetOptions_with_max_create_revision_1(a0: GetOptions, a1: i64) -> GetOptions { <GetOptions>::with_max_create_revision(a0, a1) }
const fn GetOptions_with_max_mod_revision_1(a0: GetOptions, a1: i64) -> GetOptions { <GetOptions>::with_max_mod_revision(a0, a1) }
const fn GetOptions_with_min_create_revision_1(a0: GetOptions, a1: i64) -> GetOptions { <GetOptions>::with_min_create_revision(a0, a1) }
const fn GetOptions_with_min_mod_revision_1(a0: GetOptions, a1: i64) -> GetOptions { <GetOptions>::with_min_mod_revision(a0, a1) }
const fn GetOptions_with_revision_1(a0: GetOptions, a1: i64) -> GetOptions { <GetOptions>::with_revision(a0, a1) }
const fn GetOptions_with_serializable_1(a0: GetOptions) -> GetOptions { <GetOptions>::with_serializable(a0) }
const fn GetResponse_count_1(a0: &GetResponse) -> i64 { <GetResponse>::count(a0) }
const fn GetResponse_more_1(a0: &GetResponse) -> bool { <GetResponse>::more(a0) }
const fn KeyValue_create_revision_1(a0: &KeyValue) -> i64 { <KeyValue>::create_revision(a0) }
const fn KeyValue_lease_1(a0: &KeyValue) -> i64 { <KeyValue>::lease(a0) }
const fn KeyValue_mod_revision_1(a0: &KeyValue) -> i64 { <KeyValue>::mod_revision(a0) }
const fn KeyValue_version_1(a0: &KeyValue) -> i64 { <KeyValue>::version(a0) }
const fn LeaderKey_lease_1(a0: &LeaderKey) -> i64 { <LeaderKey>::lease(a0) }
const fn LeaderKey_new_1() -> LeaderKey { <LeaderKey>::new() }
const fn LeaderKey_rev_1(a0: &LeaderKey) -> i64 { <LeaderKey>::rev(a0) }
const fn LeaderKey_with_lease_1(a0: LeaderKey, a1: i64) -> LeaderKey { <LeaderKey>::with_lease(a0, a1) }
const fn LeaderKey_with_rev_1(a0: LeaderKey, a1: i64) -> LeaderKey { <LeaderKey>::with_rev(a0, a1) }
const fn LeaseGrantOptions_new_1() -> LeaseGrantOptions { <LeaseGrantOptions>::new() }
const fn LeaseGrantOptions_with_id_1(a0: LeaseGrantOptions, a1: i64) -> LeaseGrantOptions { <LeaseGrantOptions>::with_id(a0, a1) }
const fn LeaseGrantResponse_id_1(a0: &LeaseGrantResponse) -> i64 { <LeaseGrantResponse>::id(a0) }
const fn LeaseGrantResponse_ttl_1(a0: &LeaseGrantResponse) -> i64 { <LeaseGrantResponse>::ttl(a0) }
const fn LeaseKeepAliveResponse_id_1(a0: &LeaseKeepAliveResponse) -> i64 { <LeaseKeepAliveResponse>::id(a0) }
const fn LeaseKeepAliveResponse_ttl_1(a0: &LeaseKeepAliveResponse) -> i64 { <LeaseKeepAliveResponse>::ttl(a0) }
const fn LeaseKeeper_id_1(a0: &LeaseKeeper) -> i64 { <LeaseKeeper>::id(a0) }
const fn LeaseStatus_id_1(a0: &LeaseStatus) -> i64 { <LeaseStatus>::id(a0) }
const fn LeaseTimeToLiveOptions_new_1() -> LeaseTimeToLiveOptions { <LeaseTimeToLiveOptions>::new() }
const fn LeaseTimeToLiveOptions_with_keys_1(a0: LeaseTimeToLiveOptions) -> LeaseTimeToLiveOptions { <LeaseTimeToLiveOptions>::with_keys(a0) }
const fn LeaseTimeToLiveResponse_granted_ttl_1(a0: &LeaseTimeToLiveResponse) -> i64 { <LeaseTimeToLiveResponse>::granted_ttl(a0) }
const fn LeaseTimeToLiveResponse_id_1(a0: &LeaseTimeToLiveResponse) -> i64 { <LeaseTimeToLiveResponse>::id(a0) }
const fn LeaseTimeToLiveResponse_ttl_1(a0: &LeaseTimeToLiveResponse) -> i64 { <LeaseTimeToLiveResponse>::ttl(a0) }
const fn LockOptions_new_1() -> LockOptions { <LockOptions>::new() }
const fn LockOptions_with_lease_1(a0: LockOptions, a1: i64) -> LockOptions { <LockOptions>::with_lease(a0, a1) }
const fn MemberAddOptions_new_1() -> MemberAddOptions { <MemberAddOptions>::new() }
const fn MemberAddOptions_with_is_learner_1(a0: MemberAddOptions) -> MemberAddOptions { <MemberAddOptions>::with_is_learner(a0) }
const fn Member_id_1(a0: &Member) -> u64 { <Member>::id(a0) }
const fn Member_is_learner_1(a0: &Member) -> bool { <Member>::is_learner(a0) }
const fn PermissionType_is_valid_1(a0: i32) -> bool { <PermissionType>::is_valid(a0) }
const fn Permission_get_type_1(a0: &Permission) -> i32 { <Permission>::get_type(a0) }
const fn ProclaimOptions_new_1() -> ProclaimOptions { <ProclaimOptions>::new() }
const fn PutOptions_new_1() -> PutOptions { <PutOptions>::new() }
const fn PutOptions_with_ignore_lease_1(a0: PutOptions) -> PutOptions { <PutOptions>::with_ignore_lease(a0) }
const fn PutOptions_with_ignore_value_1(a0: PutOptions) -> PutOptions { <PutOptions>::with_ignore_value(a0) }
const fn PutOptions_with_lease_1(a0: PutOptions, a1: i64) -> PutOptions { <PutOptions>::with_lease(a0, a1) }
const fn PutOptions_with_prev_key_1(a0: PutOptions) -> PutOptions { <PutOptions>::with_prev_key(a0) }
const fn ResignOptions_new_1() -> ResignOptions { <ResignOptions>::new() }
const fn ResponseHeader_cluster_id_1(a0: &ResponseHeader) -> u64 { <ResponseHeader>::cluster_id(a0) }
const fn ResponseHeader_member_id_1(a0: &ResponseHeader) -> u64 { <ResponseHeader>::member_id(a0) }
const fn ResponseHeader_raft_term_1(a0: &ResponseHeader) -> u64 { <ResponseHeader>::raft_term(a0) }
const fn ResponseHeader_revision_1(a0: &ResponseHeader) -> i64 { <ResponseHeader>::revision(a0) }
const fn RoleRevokePermissionOptions_new_1() -> RoleRevokePermissionOptions { <RoleRevokePermissionOptions>::new() }
const fn SortOrder_is_valid_1(a0: i32) -> bool { <SortOrder>::is_valid(a0) }
const fn SortTarget_is_valid_1(a0: i32) -> bool { <SortTarget>::is_valid(a0) }
const fn TxnResponse_succeeded_1(a0: &TxnResponse) -> bool { <TxnResponse>::succeeded(a0) }
const fn Txn_new_1() -> Txn { <Txn>::new() }
const fn UserAddOptions_new_1() -> UserAddOptions { <UserAddOptions>::new() }
const fn UserAddOptions_with_no_pwd_1(a0: UserAddOptions) -> UserAddOptions { <UserAddOptions>::with_no_pwd(a0) }
const fn WatchFilterType_is_valid_1(a0: i32) -> bool { <WatchFilterType>::is_valid(a0) }
const fn WatchOptions_new_1() -> WatchOptions { <WatchOptions>::new() }
const fn WatchOptions_with_fragment_1(a0: WatchOptions) -> WatchOptions { <WatchOptions>::with_fragment(a0) }
const fn WatchOptions_with_prev_key_1(a0: WatchOptions) -> WatchOptions { <WatchOptions>::with_prev_key(a0) }
const fn WatchOptions_with_progress_notify_1(a0: WatchOptions) -> WatchOptions { <WatchOptions>::with_progress_notify(a0) }
const fn WatchOptions_with_start_revision_1(a0: WatchOptions, a1: i64) -> WatchOptions { <WatchOptions>::with_start_revision(a0, a1) }
const fn WatchOptions_with_watch_id_1(a0: WatchOptions, a1: i64) -> WatchOptions { <WatchOptions>::with_watch_id(a0, a1) }
const fn WatchResponse_canceled_1(a0: &WatchResponse) -> bool { <WatchResponse>::canceled(a0) }
const fn WatchResponse_compact_revision_1(a0: &WatchResponse) -> i64 { <WatchResponse>::compact_revision(a0) }
const fn WatchResponse_created_1(a0: &WatchResponse) -> bool { <WatchResponse>::created(a0) }
const fn WatchResponse_watch_id_1(a0: &WatchResponse) -> i64 { <WatchResponse>::watch_id(a0) }
const fn proto_PbCompareTarget_is_valid_1(a0: i32) -> bool { <proto::PbCompareTarget>::is_valid(a0) }
fn AlarmAction_1(x: &AlarmAction) { match x {
    AlarmAction::Get {  } => { }
    AlarmAction::Activate {  } => { }
    AlarmAction::Deactivate {  } => { }
} }
fn AlarmAction_2() where AlarmAction: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn AlarmAction_as_str_name_1(a0: &AlarmAction) -> &'static str { <AlarmAction>::as_str_name(a0) }
fn AlarmAction_from_i32_1(a0: i32) -> Option<AlarmAction> { <AlarmAction>::from_i32(a0) }
fn AlarmAction_from_str_name_1(a0: &str) -> Option<AlarmAction> { <AlarmAction>::from_str_name(a0) }
fn AlarmMember_1(x: &AlarmMember) { match x { AlarmMember { 0: f0 } => { f0.has_type::<proto::PbAlarmMember>(); } } }
fn AlarmMember_2() where AlarmMember: Clone + Debug + Default + From<proto::PbAlarmMember> + PartialEq + Send + Sync + Unpin {  }
fn AlarmMember_alarm_1(a0: &AlarmMember) -> AlarmType { <AlarmMember>::alarm(a0) }
fn AlarmMember_member_id_1(a0: &AlarmMember) -> u64 { <AlarmMember>::member_id(a0) }
fn AlarmOptions_1(x: &AlarmOptions) { match x { AlarmOptions { .. } => { } } }
fn AlarmOptions_2() where AlarmOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn AlarmOptions_with_member_1(a0: &mut AlarmOptions, a1: u64) -> () { <AlarmOptions>::with_member(a0, a1) }
fn AlarmResponse_1(x: &AlarmResponse) { match x { AlarmResponse { 0: f0 } => { f0.has_type::<proto::PbAlarmResponse>(); } } }
fn AlarmResponse_2() where AlarmResponse: Clone + Debug + Default + From<proto::PbAlarmResponse> + PartialEq + Send + Sync + Unpin {  }
fn AlarmResponse_alarms_1<'this>(a0: &'this AlarmResponse) -> &'this [AlarmMember] { <AlarmResponse>::alarms(a0) }
fn AlarmResponse_header_1<'this>(a0: &'this AlarmResponse) -> Option<&'this ResponseHeader> { <AlarmResponse>::header(a0) }
fn AlarmResponse_take_header_1(a0: &mut AlarmResponse) -> Option<ResponseHeader> { <AlarmResponse>::take_header(a0) }
fn AlarmType_1(x: &AlarmType) { match x {
    AlarmType::None {  } => { }
    AlarmType::Nospace {  } => { }
    AlarmType::Corrupt {  } => { }
} }
fn AlarmType_2() where AlarmType: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn AlarmType_as_str_name_1(a0: &AlarmType) -> &'static str { <AlarmType>::as_str_name(a0) }
fn AlarmType_from_i32_1(a0: i32) -> Option<AlarmType> { <AlarmType>::from_i32(a0) }
fn AlarmType_from_str_name_1(a0: &str) -> Option<AlarmType> { <AlarmType>::from_str_name(a0) }
fn AuthClient_1(x: &AuthClient) { match x { AuthClient { .. } => { } } }
fn AuthClient_2() where AuthClient: Clone + Send + Sync + Unpin {  }
fn AuthClient_auth_disable_1(a0: &mut AuthClient) -> impl Future<Output = Result<AuthDisableResponse, Error>> + Send { <AuthClient>::auth_disable(a0) }
fn AuthClient_auth_enable_1(a0: &mut AuthClient) -> impl Future<Output = Result<AuthEnableResponse, Error>> + Send { <AuthClient>::auth_enable(a0) }
fn AuthClient_authenticate_1(a0: &mut AuthClient, a1: String, a2: String) -> impl Future<Output = Result<AuthenticateResponse, Error>> + Send { <AuthClient>::authenticate(a0, a1, a2) }
fn AuthClient_role_add_1(a0: &mut AuthClient, a1: impl Into<String>) -> impl Future<Output = Result<RoleAddResponse, Error>> { <AuthClient>::role_add(a0, a1) }
fn AuthClient_role_delete_1(a0: &mut AuthClient, a1: impl Into<String>) -> impl Future<Output = Result<RoleDeleteResponse, Error>> { <AuthClient>::role_delete(a0, a1) }
fn AuthClient_role_get_1(a0: &mut AuthClient, a1: impl Into<String>) -> impl Future<Output = Result<RoleGetResponse, Error>> { <AuthClient>::role_get(a0, a1) }
fn AuthClient_role_grant_permission_1(a0: &mut AuthClient, a1: impl Into<String>, a2: Permission) -> impl Future<Output = Result<RoleGrantPermissionResponse, Error>> { <AuthClient>::role_grant_permission(a0, a1, a2) }
fn AuthClient_role_list_1(a0: &mut AuthClient) -> impl Future<Output = Result<RoleListResponse, Error>> + Send { <AuthClient>::role_list(a0) }
fn AuthClient_role_revoke_permission_1(a0: &mut AuthClient, a1: impl Into<String>, a2: impl Into<Vec<u8>>, a3: Option<RoleRevokePermissionOptions>) -> impl Future<Output = Result<RoleRevokePermissionResponse, Error>> { <AuthClient>::role_revoke_permission(a0, a1, a2, a3) }
fn AuthClient_user_add_1(a0: &mut AuthClient, a1: impl Into<String>, a2: impl Into<String>, a3: Option<UserAddOptions>) -> impl Future<Output = Result<UserAddResponse, Error>> { <AuthClient>::user_add(a0, a1, a2, a3) }
fn AuthClient_user_change_password_1(a0: &mut AuthClient, a1: impl Into<String>, a2: impl Into<String>) -> impl Future<Output = Result<UserChangePasswordResponse, Error>> { <AuthClient>::user_change_password(a0, a1, a2) }
fn AuthClient_user_delete_1(a0: &mut AuthClient, a1: impl Into<String>) -> impl Future<Output = Result<UserDeleteResponse, Error>> { <AuthClient>::user_delete(a0, a1) }
fn AuthClient_user_get_1(a0: &mut AuthClient, a1: impl Into<String>) -> impl Future<Output = Result<UserGetResponse, Error>> { <AuthClient>::user_get(a0, a1) }
fn AuthClient_user_grant_role_1(a0: &mut AuthClient, a1: impl Into<String>, a2: impl Into<String>) -> impl Future<Output = Result<UserGrantRoleResponse, Error>> { <AuthClient>::user_grant_role(a0, a1, a2) }
fn AuthClient_user_list_1(a0: &mut AuthClient) -> impl Future<Output = Result<UserListResponse, Error>> + Send { <AuthClient>::user_list(a0) }
fn AuthClient_user_revoke_role_1(a0: &mut AuthClient, a1: impl Into<String>, a2: impl Into<String>) -> impl Future<Output = Result<UserRevokeRoleResponse, Error>> { <AuthClient>::user_revoke_role(a0, a1, a2) }
fn AuthDisableResponse_1(x: &AuthDisableResponse) { match x { AuthDisableResponse { 0: f0 } => { f0.has_type::<proto::PbAuthDisableResponse>(); } } }
fn AuthDisableResponse_2() where AuthDisableResponse: Clone + Debug + Default + From<proto::PbAuthDisableResponse> + PartialEq + Send + Sync + Unpin {  }
fn AuthDisableResponse_header_1<'this>(a0: &'this AuthDisableResponse) -> Option<&'this ResponseHeader> { <AuthDisableResponse>::header(a0) }
fn AuthDisableResponse_take_header_1(a0: &mut AuthDisableResponse) -> Option<ResponseHeader> { <AuthDisableResponse>::take_header(a0) }
fn AuthEnableResponse_1(x: &AuthEnableResponse) { match x { AuthEnableResponse { 0: f0 } => { f0.has_type::<proto::PbAuthEnableResponse>(); } } }
fn AuthEnableResponse_2() where AuthEnableResponse: Clone + Debug + Default + From<proto::PbAuthEnableResponse> + PartialEq + Send + Sync + Unpin {  }
fn AuthEnableResponse_header_1<'this>(a0: &'this AuthEnableResponse) -> Option<&'this ResponseHeader> { <AuthEnableResponse>::header(a0) }
fn AuthEnableResponse_take_header_1(a0: &mut AuthEnableResponse) -> Option<ResponseHeader> { <AuthEnableResponse>::take_header(a0) }
fn AuthenticateResponse_1(x: &AuthenticateResponse) { match x { AuthenticateResponse { 0: f0 } => { f0.has_type::<proto::PbAuthenticateResponse>(); } } }
fn AuthenticateResponse_2() where AuthenticateResponse: Clone + Debug + Default + From<proto::PbAuthenticateResponse> + PartialEq + Send + Sync + Unpin {  }
fn AuthenticateResponse_header_1<'this>(a0: &'this AuthenticateResponse) -> Option<&'this ResponseHeader> { <AuthenticateResponse>::header(a0) }
fn AuthenticateResponse_take_header_1(a0: &mut AuthenticateResponse) -> Option<ResponseHeader> { <AuthenticateResponse>::take_header(a0) }
fn AuthenticateResponse_token_1<'this>(a0: &'this AuthenticateResponse) -> &'this str { <AuthenticateResponse>::token(a0) }
fn CampaignResponse_1(x: &CampaignResponse) { match x { CampaignResponse { 0: f0 } => { f0.has_type::<proto::PbCampaignResponse>(); } } }
fn CampaignResponse_2() where CampaignResponse: Clone + Debug + Default + From<proto::PbCampaignResponse> + PartialEq + Send + Sync + Unpin {  }
fn CampaignResponse_header_1<'this>(a0: &'this CampaignResponse) -> Option<&'this ResponseHeader> { <CampaignResponse>::header(a0) }
fn CampaignResponse_leader_1<'this>(a0: &'this CampaignResponse) -> Option<&'this LeaderKey> { <CampaignResponse>::leader(a0) }
fn CampaignResponse_take_header_1(a0: &mut CampaignResponse) -> Option<ResponseHeader> { <CampaignResponse>::take_header(a0) }
fn CampaignResponse_take_leader_1(a0: &mut CampaignResponse) -> Option<LeaderKey> { <CampaignResponse>::take_leader(a0) }
fn Certificate_1(x: &Certificate) { match x { Certificate { .. } => { } } }
fn Certificate_2() where Certificate: AsRef<[u8]> + Clone + Debug + Send + Sync + Unpin {  }
fn Certificate_from_pem_1(a0: impl AsRef<[u8]>) -> Certificate { <Certificate>::from_pem(a0) }
fn Certificate_get_ref_1<'this>(a0: &'this Certificate) -> &'this [u8] { <Certificate>::get_ref(a0) }
fn Certificate_into_inner_1(a0: Certificate) -> Vec<u8> { <Certificate>::into_inner(a0) }
fn Client_1(x: &Client) { match x { Client { .. } => { } } }
fn Client_2() where Client: Clone + Send + Sync + Unpin {  }
fn Client_add_endpoint_1<E>(a0: &Client, a1: E) -> impl Future<Output = Result<(), Error>> where E: AsRef<str> { <Client>::add_endpoint::<E>(a0, a1) }
fn Client_alarm_1(a0: &mut Client, a1: AlarmAction, a2: AlarmType, a3: Option<AlarmOptions>) -> impl Future<Output = Result<AlarmResponse, Error>> + Send { <Client>::alarm(a0, a1, a2, a3) }
fn Client_auth_client_1(a0: &Client) -> AuthClient { <Client>::auth_client(a0) }
fn Client_auth_disable_1(a0: &mut Client) -> impl Future<Output = Result<AuthDisableResponse, Error>> + Send { <Client>::auth_disable(a0) }
fn Client_auth_enable_1(a0: &mut Client) -> impl Future<Output = Result<AuthEnableResponse, Error>> + Send { <Client>::auth_enable(a0) }
fn Client_campaign_1(a0: &mut Client, a1: impl Into<Vec<u8>>, a2: impl Into<Vec<u8>>, a3: i64) -> impl Future<Output = Result<CampaignResponse, Error>> { <Client>::campaign(a0, a1, a2, a3) }
fn Client_cluster_client_1(a0: &Client) -> ClusterClient { <Client>::cluster_client(a0) }
fn Client_compact_1(a0: &mut Client, a1: i64, a2: Option<CompactionOptions>) -> impl Future<Output = Result<CompactionResponse, Error>> + Send { <Client>::compact(a0, a1, a2) }
fn Client_connect_1<E, S>(a0: S, a1: Option<ConnectOptions>) -> impl Future<Output = Result<Client, Error>> where E: AsRef<str>, S: AsRef<[E]> { <Client>::connect::<E, S>(a0, a1) }
fn Client_defragment_1(a0: &mut Client) -> impl Future<Output = Result<DefragmentResponse, Error>> + Send { <Client>::defragment(a0) }
fn Client_delete_1(a0: &mut Client, a1: impl Into<Vec<u8>>, a2: Option<DeleteOptions>) -> impl Future<Output = Result<DeleteResponse, Error>> { <Client>::delete(a0, a1, a2) }
fn Client_election_client_1(a0: &Client) -> ElectionClient { <Client>::election_client(a0) }
fn Client_get_1(a0: &mut Client, a1: impl Into<Vec<u8>>, a2: Option<GetOptions>) -> impl Future<Output = Result<GetResponse, Error>> { <Client>::get(a0, a1, a2) }
fn Client_hash_1(a0: &mut Client) -> impl Future<Output = Result<HashResponse, Error>> + Send { <Client>::hash(a0) }
fn Client_hash_kv_1(a0: &mut Client, a1: i64) -> impl Future<Output = Result<HashKvResponse, Error>> + Send { <Client>::hash_kv(a0, a1) }
fn Client_kv_client_1(a0: &Client) -> KvClient { <Client>::kv_client(a0) }
fn Client_leader_1(a0: &mut Client, a1: impl Into<Vec<u8>>) -> impl Future<Output = Result<LeaderResponse, Error>> { <Client>::leader(a0, a1) }
fn Client_lease_client_1(a0: &Client) -> LeaseClient { <Client>::lease_client(a0) }
fn Client_lease_grant_1(a0: &mut Client, a1: i64, a2: Option<LeaseGrantOptions>) -> impl Future<Output = Result<LeaseGrantResponse, Error>> + Send { <Client>::lease_grant(a0, a1, a2) }
fn Client_lease_keep_alive_1(a0: &mut Client, a1: i64) -> impl Future<Output = Result<(LeaseKeeper, LeaseKeepAliveStream), Error>> + Send { <Client>::lease_keep_alive(a0, a1) }
fn Client_lease_revoke_1(a0: &mut Client, a1: i64) -> impl Future<Output = Result<LeaseRevokeResponse, Error>> + Send { <Client>::lease_revoke(a0, a1) }
fn Client_lease_time_to_live_1(a0: &mut Client, a1: i64, a2: Option<LeaseTimeToLiveOptions>) -> impl Future<Output = Result<LeaseTimeToLiveResponse, Error>> + Send { <Client>::lease_time_to_live(a0, a1, a2) }
fn Client_leases_1(a0: &mut Client) -> impl Future<Output = Result<LeaseLeasesResponse, Error>> + Send { <Client>::leases(a0) }
fn Client_lock_1(a0: &mut Client, a1: impl Into<Vec<u8>>, a2: Option<LockOptions>) -> impl Future<Output = Result<LockResponse, Error>> { <Client>::lock(a0, a1, a2) }
fn Client_lock_client_1(a0: &Client) -> LockClient { <Client>::lock_client(a0) }
fn Client_maintenance_client_1(a0: &Client) -> MaintenanceClient { <Client>::maintenance_client(a0) }
fn Client_member_add_1<E, S>(a0: &mut Client, a1: S, a2: Option<MemberAddOptions>) -> impl Future<Output = Result<MemberAddResponse, Error>> where E: AsRef<str>, S: AsRef<[E]> { <Client>::member_add::<E, S>(a0, a1, a2) }
fn Client_member_list_1(a0: &mut Client) -> impl Future<Output = Result<MemberListResponse, Error>> + Send { <Client>::member_list(a0) }
fn Client_member_promote_1(a0: &mut Client, a1: u64) -> impl Future<Output = Result<MemberPromoteResponse, Error>> + Send { <Client>::member_promote(a0, a1) }
fn Client_member_remove_1(a0: &mut Client, a1: u64) -> impl Future<Output = Result<MemberRemoveResponse, Error>> + Send { <Client>::member_remove(a0, a1) }
fn Client_member_update_1(a0: &mut Client, a1: u64, a2: impl Into<Vec<String>>) -> impl Future<Output = Result<MemberUpdateResponse, Error>> { <Client>::member_update(a0, a1, a2) }
fn Client_move_leader_1(a0: &mut Client, a1: u64) -> impl Future<Output = Result<MoveLeaderResponse, Error>> + Send { <Client>::move_leader(a0, a1) }
fn Client_observe_1(a0: &mut Client, a1: impl Into<Vec<u8>>) -> impl Future<Output = Result<ObserveStream, Error>> { <Client>::observe(a0, a1) }
fn Client_proclaim_1(a0: &mut Client, a1: impl Into<Vec<u8>>, a2: Option<ProclaimOptions>) -> impl Future<Output = Result<ProclaimResponse, Error>> { <Client>::proclaim(a0, a1, a2) }
fn Client_put_1(a0: &mut Client, a1: impl Into<Vec<u8>>, a2: impl Into<Vec<u8>>, a3: Option<PutOptions>) -> impl Future<Output = Result<PutResponse, Error>> { <Client>::put(a0, a1, a2, a3) }
fn Client_refresh_token_1(a0: &Client) -> impl Future<Output = Result<(), Error>> + Send { <Client>::refresh_token(a0) }
fn Client_remove_endpoint_1<E>(a0: &Client, a1: E) -> impl Future<Output = Result<(), Error>> where E: AsRef<str> { <Client>::remove_endpoint::<E>(a0, a1) }
fn Client_resign_1(a0: &mut Client, a1: Option<ResignOptions>) -> impl Future<Output = Result<ResignResponse, Error>> + Send { <Client>::resign(a0, a1) }
fn Client_role_add_1(a0: &mut Client, a1: impl Into<String>) -> impl Future<Output = Result<RoleAddResponse, Error>> { <Client>::role_add(a0, a1) }
fn Client_role_delete_1(a0: &mut Client, a1: impl Into<String>) -> impl Future<Output = Result<RoleDeleteResponse, Error>> { <Client>::role_delete(a0, a1) }
fn Client_role_get_1(a0: &mut Client, a1: impl Into<String>) -> impl Future<Output = Result<RoleGetResponse, Error>> { <Client>::role_get(a0, a1) }
fn Client_role_grant_permission_1(a0: &mut Client, a1: impl Into<String>, a2: Permission) -> impl Future<Output = Result<RoleGrantPermissionResponse, Error>> { <Client>::role_grant_permission(a0, a1, a2) }
fn Client_role_list_1(a0: &mut Client) -> impl Future<Output = Result<RoleListResponse, Error>> + Send { <Client>::role_list(a0) }
fn Client_role_revoke_permission_1(a0: &mut Client, a1: impl Into<String>, a2: impl Into<Vec<u8>>, a3: Option<RoleRevokePermissionOptions>) -> impl Future<Output = Result<RoleRevokePermissionResponse, Error>> { <Client>::role_revoke_permission(a0, a1, a2, a3) }
fn Client_snapshot_1(a0: &mut Client) -> impl Future<Output = Result<SnapshotStreaming, Error>> + Send { <Client>::snapshot(a0) }
fn Client_status_1(a0: &mut Client) -> impl Future<Output = Result<StatusResponse, Error>> + Send { <Client>::status(a0) }
fn Client_txn_1(a0: &mut Client, a1: Txn) -> impl Future<Output = Result<TxnResponse, Error>> + Send { <Client>::txn(a0, a1) }
fn Client_unlock_1(a0: &mut Client, a1: impl Into<Vec<u8>>) -> impl Future<Output = Result<UnlockResponse, Error>> { <Client>::unlock(a0, a1) }
fn Client_update_user_1(a0: &mut Client, a1: Option<(String, String)>) -> impl Future<Output = Result<(), Error>> + Send { <Client>::update_user(a0, a1) }
fn Client_user_add_1(a0: &mut Client, a1: impl Into<String>, a2: impl Into<String>, a3: Option<UserAddOptions>) -> impl Future<Output = Result<UserAddResponse, Error>> { <Client>::user_add(a0, a1, a2, a3) }
fn Client_user_change_password_1(a0: &mut Client, a1: impl Into<String>, a2: impl Into<String>) -> impl Future<Output = Result<UserChangePasswordResponse, Error>> { <Client>::user_change_password(a0, a1, a2) }
fn Client_user_delete_1(a0: &mut Client, a1: impl Into<String>) -> impl Future<Output = Result<UserDeleteResponse, Error>> { <Client>::user_delete(a0, a1) }
fn Client_user_get_1(a0: &mut Client, a1: impl Into<String>) -> impl Future<Output = Result<UserGetResponse, Error>> { <Client>::user_get(a0, a1) }
fn Client_user_grant_role_1(a0: &mut Client, a1: impl Into<String>, a2: impl Into<String>) -> impl Future<Output = Result<UserGrantRoleResponse, Error>> { <Client>::user_grant_role(a0, a1, a2) }
fn Client_user_list_1(a0: &mut Client) -> impl Future<Output = Result<UserListResponse, Error>> + Send { <Client>::user_list(a0) }
fn Client_user_revoke_role_1(a0: &mut Client, a1: impl Into<String>, a2: impl Into<String>) -> impl Future<Output = Result<UserRevokeRoleResponse, Error>> { <Client>::user_revoke_role(a0, a1, a2) }
fn Client_watch_1(a0: &mut Client, a1: impl Into<Vec<u8>>, a2: Option<WatchOptions>) -> impl Future<Output = Result<WatchStream, Error>> { <Client>::watch(a0, a1, a2) }
fn Client_watch_client_1(a0: &Client) -> WatchClient { <Client>::watch_client(a0) }
fn ClusterClient_1(x: &ClusterClient) { match x { ClusterClient { .. } => { } } }
fn ClusterClient_2() where ClusterClient: Clone + Send + Sync + Unpin {  }
fn ClusterClient_member_add_1(a0: &mut ClusterClient, a1: impl Into<Vec<String>>, a2: Option<MemberAddOptions>) -> impl Future<Output = Result<MemberAddResponse, Error>> { <ClusterClient>::member_add(a0, a1, a2) }
fn ClusterClient_member_list_1(a0: &mut ClusterClient) -> impl Future<Output = Result<MemberListResponse, Error>> + Send { <ClusterClient>::member_list(a0) }
fn ClusterClient_member_promote_1(a0: &mut ClusterClient, a1: u64) -> impl Future<Output = Result<MemberPromoteResponse, Error>> + Send { <ClusterClient>::member_promote(a0, a1) }
fn ClusterClient_member_remove_1(a0: &mut ClusterClient, a1: u64) -> impl Future<Output = Result<MemberRemoveResponse, Error>> + Send { <ClusterClient>::member_remove(a0, a1) }
fn ClusterClient_member_update_1(a0: &mut ClusterClient, a1: u64, a2: impl Into<Vec<String>>) -> impl Future<Output = Result<MemberUpdateResponse, Error>> { <ClusterClient>::member_update(a0, a1, a2) }
fn CompactionOptions_1(x: &CompactionOptions) { match x { CompactionOptions { .. } => { } } }
fn CompactionOptions_2() where CompactionOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn CompactionResponse_1(x: &CompactionResponse) { match x { CompactionResponse { 0: f0 } => { f0.has_type::<proto::PbCompactionResponse>(); } } }
fn CompactionResponse_2() where CompactionResponse: Clone + Debug + Default + From<proto::PbCompactionResponse> + PartialEq + Send + Sync + Unpin {  }
fn CompactionResponse_header_1<'this>(a0: &'this CompactionResponse) -> Option<&'this ResponseHeader> { <CompactionResponse>::header(a0) }
fn CompactionResponse_take_header_1(a0: &mut CompactionResponse) -> Option<ResponseHeader> { <CompactionResponse>::take_header(a0) }
fn CompareOp_1(x: &CompareOp) { match x {
    CompareOp::Equal {  } => { }
    CompareOp::Greater {  } => { }
    CompareOp::Less {  } => { }
    CompareOp::NotEqual {  } => { }
} }
fn CompareOp_2() where CompareOp: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn CompareOp_as_str_name_1(a0: &CompareOp) -> &'static str { <CompareOp>::as_str_name(a0) }
fn CompareOp_from_i32_1(a0: i32) -> Option<CompareOp> { <CompareOp>::from_i32(a0) }
fn CompareOp_from_str_name_1(a0: &str) -> Option<CompareOp> { <CompareOp>::from_str_name(a0) }
fn Compare_1(x: &Compare) { match x { Compare { .. } => { } } }
fn Compare_2() where Compare: Clone + Debug + Send + Sync + Unpin {  }
fn Compare_create_revision_1(a0: impl Into<Vec<u8>>, a1: CompareOp, a2: i64) -> Compare { <Compare>::create_revision(a0, a1, a2) }
fn Compare_lease_1(a0: impl Into<Vec<u8>>, a1: CompareOp, a2: i64) -> Compare { <Compare>::lease(a0, a1, a2) }
fn Compare_mod_revision_1(a0: impl Into<Vec<u8>>, a1: CompareOp, a2: i64) -> Compare { <Compare>::mod_revision(a0, a1, a2) }
fn Compare_value_1(a0: impl Into<Vec<u8>>, a1: CompareOp, a2: impl Into<Vec<u8>>) -> Compare { <Compare>::value(a0, a1, a2) }
fn Compare_version_1(a0: impl Into<Vec<u8>>, a1: CompareOp, a2: i64) -> Compare { <Compare>::version(a0, a1, a2) }
fn Compare_with_prefix_1(a0: Compare) -> Compare { <Compare>::with_prefix(a0) }
fn Compare_with_range_1(a0: Compare, a1: impl Into<Vec<u8>>) -> Compare { <Compare>::with_range(a0, a1) }
fn ConnectOptions_1(x: &ConnectOptions) { match x { ConnectOptions { .. } => { } } }
fn ConnectOptions_2() where ConnectOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn ConnectOptions_with_auto_token_refresh_1(a0: ConnectOptions, a1: bool) -> ConnectOptions { <ConnectOptions>::with_auto_token_refresh(a0, a1) }
fn ConnectOptions_with_connect_timeout_1(a0: ConnectOptions, a1: std::time::Duration) -> ConnectOptions { <ConnectOptions>::with_connect_timeout(a0, a1) }
fn ConnectOptions_with_keep_alive_1(a0: ConnectOptions, a1: std::time::Duration, a2: std::time::Duration) -> ConnectOptions { <ConnectOptions>::with_keep_alive(a0, a1, a2) }
fn ConnectOptions_with_keep_alive_while_idle_1(a0: ConnectOptions, a1: bool) -> ConnectOptions { <ConnectOptions>::with_keep_alive_while_idle(a0, a1) }
fn ConnectOptions_with_openssl_tls_1(a0: ConnectOptions, a1: OpenSslClientConfig) -> ConnectOptions { <ConnectOptions>::with_openssl_tls(a0, a1) }
fn ConnectOptions_with_require_leader_1(a0: ConnectOptions, a1: bool) -> ConnectOptions { <ConnectOptions>::with_require_leader(a0, a1) }
fn ConnectOptions_with_tcp_keepalive_1(a0: ConnectOptions, a1: std::time::Duration) -> ConnectOptions { <ConnectOptions>::with_tcp_keepalive(a0, a1) }
fn ConnectOptions_with_timeout_1(a0: ConnectOptions, a1: std::time::Duration) -> ConnectOptions { <ConnectOptions>::with_timeout(a0, a1) }
fn ConnectOptions_with_tls_1(a0: ConnectOptions, a1: TlsOptions) -> ConnectOptions { <ConnectOptions>::with_tls(a0, a1) }
fn ConnectOptions_with_user_1(a0: ConnectOptions, a1: impl Into<String>, a2: impl Into<String>) -> ConnectOptions { <ConnectOptions>::with_user(a0, a1, a2) }
fn DefragmentResponse_1(x: &DefragmentResponse) { match x { DefragmentResponse { 0: f0 } => { f0.has_type::<proto::PbDefragmentResponse>(); } } }
fn DefragmentResponse_2() where DefragmentResponse: Clone + Debug + Default + From<proto::PbDefragmentResponse> + PartialEq + Send + Sync + Unpin {  }
fn DefragmentResponse_header_1<'this>(a0: &'this DefragmentResponse) -> Option<&'this ResponseHeader> { <DefragmentResponse>::header(a0) }
fn DefragmentResponse_take_header_1(a0: &mut DefragmentResponse) -> Option<ResponseHeader> { <DefragmentResponse>::take_header(a0) }
fn DeleteOptions_1(x: &DeleteOptions) { match x { DeleteOptions { .. } => { } } }
fn DeleteOptions_2() where DeleteOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn DeleteOptions_with_all_keys_1(a0: DeleteOptions) -> DeleteOptions { <DeleteOptions>::with_all_keys(a0) }
fn DeleteOptions_with_from_key_1(a0: DeleteOptions) -> DeleteOptions { <DeleteOptions>::with_from_key(a0) }
fn DeleteOptions_with_prefix_1(a0: DeleteOptions) -> DeleteOptions { <DeleteOptions>::with_prefix(a0) }
fn DeleteOptions_with_range_1(a0: DeleteOptions, a1: impl Into<Vec<u8>>) -> DeleteOptions { <DeleteOptions>::with_range(a0, a1) }
fn DeleteResponse_1(x: &DeleteResponse) { match x { DeleteResponse { 0: f0 } => { f0.has_type::<proto::PbDeleteResponse>(); } } }
fn DeleteResponse_2() where DeleteResponse: Clone + Debug + Default + From<proto::PbDeleteResponse> + PartialEq + Send + Sync + Unpin {  }
fn DeleteResponse_header_1<'this>(a0: &'this DeleteResponse) -> Option<&'this ResponseHeader> { <DeleteResponse>::header(a0) }
fn DeleteResponse_prev_kvs_1<'this>(a0: &'this DeleteResponse) -> &'this [KeyValue] { <DeleteResponse>::prev_kvs(a0) }
fn DeleteResponse_take_header_1(a0: &mut DeleteResponse) -> Option<ResponseHeader> { <DeleteResponse>::take_header(a0) }
fn DeleteResponse_take_prev_kvs_1(a0: &mut DeleteResponse) -> Vec<KeyValue> { <DeleteResponse>::take_prev_kvs(a0) }
fn DowngradeInfo_1(x: &DowngradeInfo) { match x { DowngradeInfo { 0: f0 } => { f0.has_type::<proto::PbDowngradeInfo>(); } } }
fn DowngradeInfo_2() where DowngradeInfo: Clone + Debug + Default + From<proto::PbDowngradeInfo> + PartialEq + Send + Sync + Unpin {  }
fn DowngradeInfo_enabled_1(a0: &DowngradeInfo) -> bool { <DowngradeInfo>::enabled(a0) }
fn DowngradeInfo_target_version_1<'this>(a0: &'this DowngradeInfo) -> &'this str { <DowngradeInfo>::target_version(a0) }
fn DowngradeOptions_1(x: &DowngradeOptions) { match x {
    DowngradeOptions::Validate { 0: f0 } => { f0.has_type::<String>(); }
    DowngradeOptions::Enable { 0: f0 } => { f0.has_type::<String>(); }
    DowngradeOptions::Cancel {  } => { }
} }
fn DowngradeOptions_2() where DowngradeOptions: Clone + Debug + Eq + Hash + PartialEq + Send + Sync + Unpin {  }
fn DowngradeResponse_1(x: &DowngradeResponse) { match x { DowngradeResponse { 0: f0 } => { f0.has_type::<proto::PbDowngradeResponse>(); } } }
fn DowngradeResponse_2() where DowngradeResponse: Clone + Debug + Default + From<proto::PbDowngradeResponse> + PartialEq + Send + Sync + Unpin {  }
fn DowngradeResponse_header_1<'this>(a0: &'this DowngradeResponse) -> Option<&'this ResponseHeader> { <DowngradeResponse>::header(a0) }
fn DowngradeResponse_take_header_1(a0: &mut DowngradeResponse) -> Option<ResponseHeader> { <DowngradeResponse>::take_header(a0) }
fn DowngradeResponse_version_1<'this>(a0: &'this DowngradeResponse) -> &'this str { <DowngradeResponse>::version(a0) }
fn ElectionClient_1(x: &ElectionClient) { match x { ElectionClient { .. } => { } } }
fn ElectionClient_2() where ElectionClient: Clone + Send + Sync + Unpin {  }
fn ElectionClient_campaign_1(a0: &mut ElectionClient, a1: impl Into<Vec<u8>>, a2: impl Into<Vec<u8>>, a3: i64) -> impl Future<Output = Result<CampaignResponse, Error>> { <ElectionClient>::campaign(a0, a1, a2, a3) }
fn ElectionClient_leader_1(a0: &mut ElectionClient, a1: impl Into<Vec<u8>>) -> impl Future<Output = Result<LeaderResponse, Error>> { <ElectionClient>::leader(a0, a1) }
fn ElectionClient_observe_1(a0: &mut ElectionClient, a1: impl Into<Vec<u8>>) -> impl Future<Output = Result<ObserveStream, Error>> { <ElectionClient>::observe(a0, a1) }
fn ElectionClient_proclaim_1(a0: &mut ElectionClient, a1: impl Into<Vec<u8>>, a2: Option<ProclaimOptions>) -> impl Future<Output = Result<ProclaimResponse, Error>> { <ElectionClient>::proclaim(a0, a1, a2) }
fn ElectionClient_resign_1(a0: &mut ElectionClient, a1: Option<ResignOptions>) -> impl Future<Output = Result<ResignResponse, Error>> + Send { <ElectionClient>::resign(a0, a1) }
fn Error_1(x: &Error) { match x {
    Error::InvalidArgs { 0: f0 } => { f0.has_type::<String>(); }
    Error::InvalidUri { 0: f0 } => { f0.has_type::<http::uri::InvalidUri>(); }
    Error::IoError { 0: f0 } => { f0.has_type::<std::io::Error>(); }
    Error::TransportError { 0: f0 } => { f0.has_type::<TransportError>(); }
    Error::GRpcStatus { 0: f0 } => { f0.has_type::<tonic::Status>(); }
    Error::WatchError { 0: f0 } => { f0.has_type::<String>(); }
    Error::Utf8Error { 0: f0 } => { f0.has_type::<std::str::Utf8Error>(); }
    Error::LeaseKeepAliveError { 0: f0 } => { f0.has_type::<String>(); }
    Error::ElectError { 0: f0 } => { f0.has_type::<String>(); }
    Error::InvalidMetadataValue { 0: f0 } => { f0.has_type::<tonic::metadata::errors::InvalidMetadataValue>(); }
    Error::EndpointError { 0: f0 } => { f0.has_type::<String>(); }
    Error::EndpointsNotManaged {  } => { }
    Error::Internal { 0: f0 } => { f0.has_type::<String>(); }
} }
fn Error_2() where Error: Debug + From<cetera_etcd::Error> + From<cetera_etcd::raw::Status> + From<http::uri::InvalidUri> + From<std::io::Error> + From<std::str::Utf8Error> + From<tonic::Status> + From<tonic::metadata::errors::InvalidMetadataValue> + Send + Sync + Unpin + std::error::Error + std::fmt::Display {  }
fn EventType_1(x: &EventType) { match x {
    EventType::Put {  } => { }
    EventType::Delete {  } => { }
} }
fn EventType_2() where EventType: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn EventType_as_str_name_1(a0: &EventType) -> &'static str { <EventType>::as_str_name(a0) }
fn EventType_from_i32_1(a0: i32) -> Option<EventType> { <EventType>::from_i32(a0) }
fn EventType_from_str_name_1(a0: &str) -> Option<EventType> { <EventType>::from_str_name(a0) }
fn Event_1(x: &Event) { match x { Event { 0: f0 } => { f0.has_type::<proto::PbEvent>(); } } }
fn Event_2() where Event: Clone + Debug + Default + From<proto::PbEvent> + PartialEq + Send + Sync + Unpin {  }
fn Event_event_type_1(a0: &Event) -> EventType { <Event>::event_type(a0) }
fn Event_kv_1<'this>(a0: &'this Event) -> Option<&'this KeyValue> { <Event>::kv(a0) }
fn Event_prev_kv_1<'this>(a0: &'this Event) -> Option<&'this KeyValue> { <Event>::prev_kv(a0) }
fn GetOptions_1(x: &GetOptions) { match x { GetOptions { .. } => { } } }
fn GetOptions_2() where GetOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn GetOptions_with_all_keys_1(a0: GetOptions) -> GetOptions { <GetOptions>::with_all_keys(a0) }
fn GetOptions_with_from_key_1(a0: GetOptions) -> GetOptions { <GetOptions>::with_from_key(a0) }
fn GetOptions_with_prefix_1(a0: GetOptions) -> GetOptions { <GetOptions>::with_prefix(a0) }
fn GetOptions_with_range_1(a0: GetOptions, a1: impl Into<Vec<u8>>) -> GetOptions { <GetOptions>::with_range(a0, a1) }
fn GetOptions_with_sort_1(a0: GetOptions, a1: SortTarget, a2: SortOrder) -> GetOptions { <GetOptions>::with_sort(a0, a1, a2) }
fn GetResponse_1(x: &GetResponse) { match x { GetResponse { 0: f0 } => { f0.has_type::<proto::PbRangeResponse>(); } } }
fn GetResponse_2() where GetResponse: Clone + Debug + Default + From<proto::PbRangeResponse> + PartialEq + Send + Sync + Unpin {  }
fn GetResponse_header_1<'this>(a0: &'this GetResponse) -> Option<&'this ResponseHeader> { <GetResponse>::header(a0) }
fn GetResponse_kvs_1<'this>(a0: &'this GetResponse) -> &'this [KeyValue] { <GetResponse>::kvs(a0) }
fn GetResponse_take_header_1(a0: &mut GetResponse) -> Option<ResponseHeader> { <GetResponse>::take_header(a0) }
fn GetResponse_take_kvs_1(a0: &mut GetResponse) -> Vec<KeyValue> { <GetResponse>::take_kvs(a0) }
fn GetStreamResponse_1(x: &GetStreamResponse) { match x { GetStreamResponse { .. } => { } } }
fn GetStreamResponse_2() where GetStreamResponse: Debug + Send + Sync + Unpin + futures_core::Stream<Item = Result<GetResponse, Error>> {  }
fn GetStreamResponse_message_1(a0: &mut GetStreamResponse) -> impl Future<Output = Result<Option<GetResponse>, Error>> + Send { <GetStreamResponse>::message(a0) }
fn HashKvResponse_1(x: &HashKvResponse) { match x { HashKvResponse { 0: f0 } => { f0.has_type::<proto::PbHashKvResponse>(); } } }
fn HashKvResponse_2() where HashKvResponse: Clone + Debug + Default + From<proto::PbHashKvResponse> + PartialEq + Send + Sync + Unpin {  }
fn HashKvResponse_compact_version_1(a0: &HashKvResponse) -> i64 { <HashKvResponse>::compact_version(a0) }
fn HashKvResponse_hash_1(a0: &HashKvResponse) -> u32 { <HashKvResponse>::hash(a0) }
fn HashKvResponse_hash_revision_1(a0: &HashKvResponse) -> i64 { <HashKvResponse>::hash_revision(a0) }
fn HashKvResponse_header_1<'this>(a0: &'this HashKvResponse) -> Option<&'this ResponseHeader> { <HashKvResponse>::header(a0) }
fn HashKvResponse_take_header_1(a0: &mut HashKvResponse) -> Option<ResponseHeader> { <HashKvResponse>::take_header(a0) }
fn HashResponse_1(x: &HashResponse) { match x { HashResponse { 0: f0 } => { f0.has_type::<proto::PbHashResponse>(); } } }
fn HashResponse_2() where HashResponse: Clone + Debug + Default + From<proto::PbHashResponse> + PartialEq + Send + Sync + Unpin {  }
fn HashResponse_hash_1(a0: &HashResponse) -> u32 { <HashResponse>::hash(a0) }
fn HashResponse_header_1<'this>(a0: &'this HashResponse) -> Option<&'this ResponseHeader> { <HashResponse>::header(a0) }
fn HashResponse_take_header_1(a0: &mut HashResponse) -> Option<ResponseHeader> { <HashResponse>::take_header(a0) }
fn Identity_1(x: &Identity) { match x { Identity { .. } => { } } }
fn Identity_2() where Identity: Clone + Debug + Send + Sync + Unpin {  }
fn Identity_from_pem_1(a0: impl AsRef<[u8]>, a1: impl AsRef<[u8]>) -> Identity { <Identity>::from_pem(a0, a1) }
fn KeyValue_1(x: &KeyValue) { match x { KeyValue { 0: f0 } => { f0.has_type::<proto::PbKeyValue>(); } } }
fn KeyValue_2() where KeyValue: Clone + Debug + Default + From<proto::PbKeyValue> + PartialEq + Send + Sync + Unpin {  }
fn KeyValue_into_key_value_1(a0: KeyValue) -> (Vec<u8>, Vec<u8>) { <KeyValue>::into_key_value(a0) }
fn KeyValue_key_1<'this>(a0: &'this KeyValue) -> &'this [u8] { <KeyValue>::key(a0) }
fn KeyValue_key_str_1<'this>(a0: &'this KeyValue) -> Result<&'this str, Error> { <KeyValue>::key_str(a0) }
fn KeyValue_value_1<'this>(a0: &'this KeyValue) -> &'this [u8] { <KeyValue>::value(a0) }
fn KeyValue_value_str_1<'this>(a0: &'this KeyValue) -> Result<&'this str, Error> { <KeyValue>::value_str(a0) }
fn KvClientPrefix_1(x: &KvClientPrefix) { match x { KvClientPrefix { .. } => { } } }
fn KvClientPrefix_2() where KvClientPrefix: Send + Sync + Unpin {  }
fn KvClientPrefix_delete_1(a0: &mut KvClientPrefix, a1: impl Into<Vec<u8>>, a2: Option<DeleteOptions>) -> impl Future<Output = Result<DeleteResponse, Error>> { <KvClientPrefix>::delete(a0, a1, a2) }
fn KvClientPrefix_get_1(a0: &mut KvClientPrefix, a1: impl Into<Vec<u8>>, a2: Option<GetOptions>) -> impl Future<Output = Result<GetResponse, Error>> { <KvClientPrefix>::get(a0, a1, a2) }
fn KvClientPrefix_new_1(a0: KvClient, a1: Vec<u8>) -> KvClientPrefix { <KvClientPrefix>::new(a0, a1) }
fn KvClientPrefix_put_1(a0: &mut KvClientPrefix, a1: impl Into<Vec<u8>>, a2: impl Into<Vec<u8>>, a3: Option<PutOptions>) -> impl Future<Output = Result<PutResponse, Error>> { <KvClientPrefix>::put(a0, a1, a2, a3) }
fn KvClientPrefix_txn_1(a0: &mut KvClientPrefix, a1: Txn) -> impl Future<Output = Result<TxnResponse, Error>> + Send { <KvClientPrefix>::txn(a0, a1) }
fn KvClient_1(x: &KvClient) { match x { KvClient { .. } => { } } }
fn KvClient_2() where KvClient: Clone + Send + Sync + Unpin {  }
fn KvClient_compact_1(a0: &mut KvClient, a1: i64, a2: Option<CompactionOptions>) -> impl Future<Output = Result<CompactionResponse, Error>> + Send { <KvClient>::compact(a0, a1, a2) }
fn KvClient_delete_1(a0: &mut KvClient, a1: impl Into<Vec<u8>>, a2: Option<DeleteOptions>) -> impl Future<Output = Result<DeleteResponse, Error>> { <KvClient>::delete(a0, a1, a2) }
fn KvClient_get_1(a0: &mut KvClient, a1: impl Into<Vec<u8>>, a2: Option<GetOptions>) -> impl Future<Output = Result<GetResponse, Error>> { <KvClient>::get(a0, a1, a2) }
fn KvClient_get_stream_1(a0: &mut KvClient, a1: impl Into<Vec<u8>>, a2: Option<GetOptions>) -> impl Future<Output = Result<GetStreamResponse, Error>> { <KvClient>::get_stream(a0, a1, a2) }
fn KvClient_max_decoding_message_size_1(a0: KvClient, a1: usize) -> KvClient { <KvClient>::max_decoding_message_size(a0, a1) }
fn KvClient_max_encoding_message_size_1(a0: KvClient, a1: usize) -> KvClient { <KvClient>::max_encoding_message_size(a0, a1) }
fn KvClient_put_1(a0: &mut KvClient, a1: impl Into<Vec<u8>>, a2: impl Into<Vec<u8>>, a3: Option<PutOptions>) -> impl Future<Output = Result<PutResponse, Error>> { <KvClient>::put(a0, a1, a2, a3) }
fn KvClient_txn_1(a0: &mut KvClient, a1: Txn) -> impl Future<Output = Result<TxnResponse, Error>> + Send { <KvClient>::txn(a0, a1) }
fn LeaderKey_1(x: &LeaderKey) { match x { LeaderKey { 0: f0 } => { f0.has_type::<proto::PbLeaderKey>(); } } }
fn LeaderKey_2() where LeaderKey: Clone + Debug + Default + From<proto::PbLeaderKey> + PartialEq + Send + Sync + Unpin {  }
fn LeaderKey_key_1<'this>(a0: &'this LeaderKey) -> &'this [u8] { <LeaderKey>::key(a0) }
fn LeaderKey_key_str_1<'this>(a0: &'this LeaderKey) -> Result<&'this str, Error> { <LeaderKey>::key_str(a0) }
fn LeaderKey_name_1<'this>(a0: &'this LeaderKey) -> &'this [u8] { <LeaderKey>::name(a0) }
fn LeaderKey_name_str_1<'this>(a0: &'this LeaderKey) -> Result<&'this str, Error> { <LeaderKey>::name_str(a0) }
fn LeaderKey_with_key_1(a0: LeaderKey, a1: impl Into<Vec<u8>>) -> LeaderKey { <LeaderKey>::with_key(a0, a1) }
fn LeaderKey_with_name_1(a0: LeaderKey, a1: impl Into<Vec<u8>>) -> LeaderKey { <LeaderKey>::with_name(a0, a1) }
fn LeaderResponse_1(x: &LeaderResponse) { match x { LeaderResponse { 0: f0 } => { f0.has_type::<proto::PbLeaderResponse>(); } } }
fn LeaderResponse_2() where LeaderResponse: Clone + Debug + Default + From<proto::PbLeaderResponse> + PartialEq + Send + Sync + Unpin {  }
fn LeaderResponse_header_1<'this>(a0: &'this LeaderResponse) -> Option<&'this ResponseHeader> { <LeaderResponse>::header(a0) }
fn LeaderResponse_kv_1<'this>(a0: &'this LeaderResponse) -> Option<&'this KeyValue> { <LeaderResponse>::kv(a0) }
fn LeaderResponse_take_header_1(a0: &mut LeaderResponse) -> Option<ResponseHeader> { <LeaderResponse>::take_header(a0) }
fn LeaderResponse_take_kv_1(a0: &mut LeaderResponse) -> Option<KeyValue> { <LeaderResponse>::take_kv(a0) }
fn LeaseClientPrefix_1(x: &LeaseClientPrefix) { match x { LeaseClientPrefix { .. } => { } } }
fn LeaseClientPrefix_2() where LeaseClientPrefix: Send + Sync + Unpin {  }
fn LeaseClientPrefix_new_1(a0: LeaseClient, a1: Vec<u8>) -> LeaseClientPrefix { <LeaseClientPrefix>::new(a0, a1) }
fn LeaseClientPrefix_time_to_live_1(a0: &mut LeaseClientPrefix, a1: i64, a2: Option<LeaseTimeToLiveOptions>) -> impl Future<Output = Result<LeaseTimeToLiveResponse, Error>> + Send { <LeaseClientPrefix>::time_to_live(a0, a1, a2) }
fn LeaseClient_1(x: &LeaseClient) { match x { LeaseClient { .. } => { } } }
fn LeaseClient_2() where LeaseClient: Clone + Send + Sync + Unpin {  }
fn LeaseClient_grant_1(a0: &mut LeaseClient, a1: i64, a2: Option<LeaseGrantOptions>) -> impl Future<Output = Result<LeaseGrantResponse, Error>> + Send { <LeaseClient>::grant(a0, a1, a2) }
fn LeaseClient_keep_alive_1(a0: &mut LeaseClient, a1: i64) -> impl Future<Output = Result<(LeaseKeeper, LeaseKeepAliveStream), Error>> + Send { <LeaseClient>::keep_alive(a0, a1) }
fn LeaseClient_leases_1(a0: &mut LeaseClient) -> impl Future<Output = Result<LeaseLeasesResponse, Error>> + Send { <LeaseClient>::leases(a0) }
fn LeaseClient_revoke_1(a0: &mut LeaseClient, a1: i64) -> impl Future<Output = Result<LeaseRevokeResponse, Error>> + Send { <LeaseClient>::revoke(a0, a1) }
fn LeaseClient_time_to_live_1(a0: &mut LeaseClient, a1: i64, a2: Option<LeaseTimeToLiveOptions>) -> impl Future<Output = Result<LeaseTimeToLiveResponse, Error>> + Send { <LeaseClient>::time_to_live(a0, a1, a2) }
fn LeaseGrantOptions_1(x: &LeaseGrantOptions) { match x { LeaseGrantOptions { .. } => { } } }
fn LeaseGrantOptions_2() where LeaseGrantOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn LeaseGrantResponse_1(x: &LeaseGrantResponse) { match x { LeaseGrantResponse { 0: f0 } => { f0.has_type::<proto::PbLeaseGrantResponse>(); } } }
fn LeaseGrantResponse_2() where LeaseGrantResponse: Clone + Debug + Default + From<proto::PbLeaseGrantResponse> + PartialEq + Send + Sync + Unpin {  }
fn LeaseGrantResponse_error_1<'this>(a0: &'this LeaseGrantResponse) -> &'this str { <LeaseGrantResponse>::error(a0) }
fn LeaseGrantResponse_header_1<'this>(a0: &'this LeaseGrantResponse) -> Option<&'this ResponseHeader> { <LeaseGrantResponse>::header(a0) }
fn LeaseGrantResponse_take_header_1(a0: &mut LeaseGrantResponse) -> Option<ResponseHeader> { <LeaseGrantResponse>::take_header(a0) }
fn LeaseKeepAliveResponse_1(x: &LeaseKeepAliveResponse) { match x { LeaseKeepAliveResponse { 0: f0 } => { f0.has_type::<proto::PbLeaseKeepAliveResponse>(); } } }
fn LeaseKeepAliveResponse_2() where LeaseKeepAliveResponse: Clone + Debug + Default + From<proto::PbLeaseKeepAliveResponse> + PartialEq + Send + Sync + Unpin {  }
fn LeaseKeepAliveResponse_header_1<'this>(a0: &'this LeaseKeepAliveResponse) -> Option<&'this ResponseHeader> { <LeaseKeepAliveResponse>::header(a0) }
fn LeaseKeepAliveResponse_take_header_1(a0: &mut LeaseKeepAliveResponse) -> Option<ResponseHeader> { <LeaseKeepAliveResponse>::take_header(a0) }
fn LeaseKeepAliveStream_1(x: &LeaseKeepAliveStream) { match x { LeaseKeepAliveStream { .. } => { } } }
fn LeaseKeepAliveStream_2() where LeaseKeepAliveStream: Debug + Send + Sync + Unpin + futures_core::Stream<Item = Result<LeaseKeepAliveResponse, Error>> {  }
fn LeaseKeepAliveStream_message_1(a0: &mut LeaseKeepAliveStream) -> impl Future<Output = Result<Option<LeaseKeepAliveResponse>, Error>> + Send { <LeaseKeepAliveStream>::message(a0) }
fn LeaseKeeper_1(x: &LeaseKeeper) { match x { LeaseKeeper { .. } => { } } }
fn LeaseKeeper_2() where LeaseKeeper: Debug + Send + Sync + Unpin {  }
fn LeaseKeeper_keep_alive_1(a0: &mut LeaseKeeper) -> impl Future<Output = Result<(), Error>> + Send { <LeaseKeeper>::keep_alive(a0) }
fn LeaseLeasesResponse_1(x: &LeaseLeasesResponse) { match x { LeaseLeasesResponse { 0: f0 } => { f0.has_type::<proto::PbLeaseLeasesResponse>(); } } }
fn LeaseLeasesResponse_2() where LeaseLeasesResponse: Clone + Debug + Default + From<proto::PbLeaseLeasesResponse> + PartialEq + Send + Sync + Unpin {  }
fn LeaseLeasesResponse_header_1<'this>(a0: &'this LeaseLeasesResponse) -> Option<&'this ResponseHeader> { <LeaseLeasesResponse>::header(a0) }
fn LeaseLeasesResponse_leases_1<'this>(a0: &'this LeaseLeasesResponse) -> &'this [LeaseStatus] { <LeaseLeasesResponse>::leases(a0) }
fn LeaseLeasesResponse_take_header_1(a0: &mut LeaseLeasesResponse) -> Option<ResponseHeader> { <LeaseLeasesResponse>::take_header(a0) }
fn LeaseRevokeResponse_1(x: &LeaseRevokeResponse) { match x { LeaseRevokeResponse { 0: f0 } => { f0.has_type::<proto::PbLeaseRevokeResponse>(); } } }
fn LeaseRevokeResponse_2() where LeaseRevokeResponse: Clone + Debug + Default + From<proto::PbLeaseRevokeResponse> + PartialEq + Send + Sync + Unpin {  }
fn LeaseRevokeResponse_header_1<'this>(a0: &'this LeaseRevokeResponse) -> Option<&'this ResponseHeader> { <LeaseRevokeResponse>::header(a0) }
fn LeaseRevokeResponse_take_header_1(a0: &mut LeaseRevokeResponse) -> Option<ResponseHeader> { <LeaseRevokeResponse>::take_header(a0) }
fn LeaseStatus_1(x: &LeaseStatus) { match x { LeaseStatus { 0: f0 } => { f0.has_type::<proto::PbLeaseStatus>(); } } }
fn LeaseStatus_2() where LeaseStatus: Clone + Debug + Default + From<proto::PbLeaseStatus> + PartialEq + Send + Sync + Unpin {  }
fn LeaseTimeToLiveOptions_1(x: &LeaseTimeToLiveOptions) { match x { LeaseTimeToLiveOptions { .. } => { } } }
fn LeaseTimeToLiveOptions_2() where LeaseTimeToLiveOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn LeaseTimeToLiveResponse_1(x: &LeaseTimeToLiveResponse) { match x { LeaseTimeToLiveResponse { 0: f0 } => { f0.has_type::<proto::PbLeaseTimeToLiveResponse>(); } } }
fn LeaseTimeToLiveResponse_2() where LeaseTimeToLiveResponse: Clone + Debug + Default + From<proto::PbLeaseTimeToLiveResponse> + PartialEq + Send + Sync + Unpin {  }
fn LeaseTimeToLiveResponse_header_1<'this>(a0: &'this LeaseTimeToLiveResponse) -> Option<&'this ResponseHeader> { <LeaseTimeToLiveResponse>::header(a0) }
fn LeaseTimeToLiveResponse_keys_1<'this>(a0: &'this LeaseTimeToLiveResponse) -> &'this [Vec<u8>] { <LeaseTimeToLiveResponse>::keys(a0) }
fn LeaseTimeToLiveResponse_take_header_1(a0: &mut LeaseTimeToLiveResponse) -> Option<ResponseHeader> { <LeaseTimeToLiveResponse>::take_header(a0) }
fn LockClient_1(x: &LockClient) { match x { LockClient { .. } => { } } }
fn LockClient_2() where LockClient: Clone + Send + Sync + Unpin {  }
fn LockClient_lock_1(a0: &mut LockClient, a1: impl Into<Vec<u8>>, a2: Option<LockOptions>) -> impl Future<Output = Result<LockResponse, Error>> { <LockClient>::lock(a0, a1, a2) }
fn LockClient_unlock_1(a0: &mut LockClient, a1: impl Into<Vec<u8>>) -> impl Future<Output = Result<UnlockResponse, Error>> { <LockClient>::unlock(a0, a1) }
fn LockOptions_1(x: &LockOptions) { match x { LockOptions { .. } => { } } }
fn LockOptions_2() where LockOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn LockResponse_1(x: &LockResponse) { match x { LockResponse { 0: f0 } => { f0.has_type::<proto::PbLockResponse>(); } } }
fn LockResponse_2() where LockResponse: Clone + Debug + Default + From<proto::PbLockResponse> + PartialEq + Send + Sync + Unpin {  }
fn LockResponse_header_1<'this>(a0: &'this LockResponse) -> Option<&'this ResponseHeader> { <LockResponse>::header(a0) }
fn LockResponse_key_1<'this>(a0: &'this LockResponse) -> &'this [u8] { <LockResponse>::key(a0) }
fn LockResponse_take_header_1(a0: &mut LockResponse) -> Option<ResponseHeader> { <LockResponse>::take_header(a0) }
fn MaintenanceClient_1(x: &MaintenanceClient) { match x { MaintenanceClient { .. } => { } } }
fn MaintenanceClient_2() where MaintenanceClient: Clone + Send + Sync + Unpin {  }
fn MaintenanceClient_alarm_1(a0: &mut MaintenanceClient, a1: AlarmAction, a2: AlarmType, a3: Option<AlarmOptions>) -> impl Future<Output = Result<AlarmResponse, Error>> + Send { <MaintenanceClient>::alarm(a0, a1, a2, a3) }
fn MaintenanceClient_defragment_1(a0: &mut MaintenanceClient) -> impl Future<Output = Result<DefragmentResponse, Error>> + Send { <MaintenanceClient>::defragment(a0) }
fn MaintenanceClient_downgrade_1(a0: &mut MaintenanceClient, a1: DowngradeOptions) -> impl Future<Output = Result<DowngradeResponse, Error>> + Send { <MaintenanceClient>::downgrade(a0, a1) }
fn MaintenanceClient_hash_1(a0: &mut MaintenanceClient) -> impl Future<Output = Result<HashResponse, Error>> + Send { <MaintenanceClient>::hash(a0) }
fn MaintenanceClient_hash_kv_1(a0: &mut MaintenanceClient, a1: i64) -> impl Future<Output = Result<HashKvResponse, Error>> + Send { <MaintenanceClient>::hash_kv(a0, a1) }
fn MaintenanceClient_move_leader_1(a0: &mut MaintenanceClient, a1: u64) -> impl Future<Output = Result<MoveLeaderResponse, Error>> + Send { <MaintenanceClient>::move_leader(a0, a1) }
fn MaintenanceClient_snapshot_1(a0: &mut MaintenanceClient) -> impl Future<Output = Result<SnapshotStreaming, Error>> + Send { <MaintenanceClient>::snapshot(a0) }
fn MaintenanceClient_status_1(a0: &mut MaintenanceClient) -> impl Future<Output = Result<StatusResponse, Error>> + Send { <MaintenanceClient>::status(a0) }
fn MemberAddOptions_1(x: &MemberAddOptions) { match x { MemberAddOptions { .. } => { } } }
fn MemberAddOptions_2() where MemberAddOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn MemberAddResponse_1(x: &MemberAddResponse) { match x { MemberAddResponse { 0: f0 } => { f0.has_type::<proto::PbMemberAddResponse>(); } } }
fn MemberAddResponse_2() where MemberAddResponse: Clone + Debug + Default + From<proto::PbMemberAddResponse> + PartialEq + Send + Sync + Unpin {  }
fn MemberAddResponse_header_1<'this>(a0: &'this MemberAddResponse) -> Option<&'this ResponseHeader> { <MemberAddResponse>::header(a0) }
fn MemberAddResponse_member_1<'this>(a0: &'this MemberAddResponse) -> Option<&'this Member> { <MemberAddResponse>::member(a0) }
fn MemberAddResponse_member_list_1<'this>(a0: &'this MemberAddResponse) -> &'this [Member] { <MemberAddResponse>::member_list(a0) }
fn MemberAddResponse_take_header_1(a0: &mut MemberAddResponse) -> Option<ResponseHeader> { <MemberAddResponse>::take_header(a0) }
fn MemberListResponse_1(x: &MemberListResponse) { match x { MemberListResponse { 0: f0 } => { f0.has_type::<proto::PbMemberListResponse>(); } } }
fn MemberListResponse_2() where MemberListResponse: Clone + Debug + Default + From<proto::PbMemberListResponse> + PartialEq + Send + Sync + Unpin {  }
fn MemberListResponse_header_1<'this>(a0: &'this MemberListResponse) -> Option<&'this ResponseHeader> { <MemberListResponse>::header(a0) }
fn MemberListResponse_members_1<'this>(a0: &'this MemberListResponse) -> &'this [Member] { <MemberListResponse>::members(a0) }
fn MemberListResponse_take_header_1(a0: &mut MemberListResponse) -> Option<ResponseHeader> { <MemberListResponse>::take_header(a0) }
fn MemberPromoteResponse_1(x: &MemberPromoteResponse) { match x { MemberPromoteResponse { 0: f0 } => { f0.has_type::<proto::PbMemberPromoteResponse>(); } } }
fn MemberPromoteResponse_2() where MemberPromoteResponse: Clone + Debug + Default + From<proto::PbMemberPromoteResponse> + PartialEq + Send + Sync + Unpin {  }
fn MemberPromoteResponse_header_1<'this>(a0: &'this MemberPromoteResponse) -> Option<&'this ResponseHeader> { <MemberPromoteResponse>::header(a0) }
fn MemberPromoteResponse_members_1<'this>(a0: &'this MemberPromoteResponse) -> &'this [Member] { <MemberPromoteResponse>::members(a0) }
fn MemberPromoteResponse_take_header_1(a0: &mut MemberPromoteResponse) -> Option<ResponseHeader> { <MemberPromoteResponse>::take_header(a0) }
fn MemberRemoveResponse_1(x: &MemberRemoveResponse) { match x { MemberRemoveResponse { 0: f0 } => { f0.has_type::<proto::PbMemberRemoveResponse>(); } } }
fn MemberRemoveResponse_2() where MemberRemoveResponse: Clone + Debug + Default + From<proto::PbMemberRemoveResponse> + PartialEq + Send + Sync + Unpin {  }
fn MemberRemoveResponse_header_1<'this>(a0: &'this MemberRemoveResponse) -> Option<&'this ResponseHeader> { <MemberRemoveResponse>::header(a0) }
fn MemberRemoveResponse_members_1<'this>(a0: &'this MemberRemoveResponse) -> &'this [Member] { <MemberRemoveResponse>::members(a0) }
fn MemberRemoveResponse_take_header_1(a0: &mut MemberRemoveResponse) -> Option<ResponseHeader> { <MemberRemoveResponse>::take_header(a0) }
fn MemberUpdateResponse_1(x: &MemberUpdateResponse) { match x { MemberUpdateResponse { 0: f0 } => { f0.has_type::<proto::PbMemberUpdateResponse>(); } } }
fn MemberUpdateResponse_2() where MemberUpdateResponse: Clone + Debug + Default + From<proto::PbMemberUpdateResponse> + PartialEq + Send + Sync + Unpin {  }
fn MemberUpdateResponse_header_1<'this>(a0: &'this MemberUpdateResponse) -> Option<&'this ResponseHeader> { <MemberUpdateResponse>::header(a0) }
fn MemberUpdateResponse_members_1<'this>(a0: &'this MemberUpdateResponse) -> &'this [Member] { <MemberUpdateResponse>::members(a0) }
fn MemberUpdateResponse_take_header_1(a0: &mut MemberUpdateResponse) -> Option<ResponseHeader> { <MemberUpdateResponse>::take_header(a0) }
fn Member_1(x: &Member) { match x { Member { 0: f0 } => { f0.has_type::<proto::PbMember>(); } } }
fn Member_2() where Member: Clone + Debug + Default + From<proto::PbMember> + PartialEq + Send + Sync + Unpin {  }
fn Member_client_urls_1<'this>(a0: &'this Member) -> &'this [String] { <Member>::client_urls(a0) }
fn Member_name_1<'this>(a0: &'this Member) -> &'this str { <Member>::name(a0) }
fn Member_peer_urls_1<'this>(a0: &'this Member) -> &'this [String] { <Member>::peer_urls(a0) }
fn MoveLeaderResponse_1(x: &MoveLeaderResponse) { match x { MoveLeaderResponse { 0: f0 } => { f0.has_type::<proto::PbMoveLeaderResponse>(); } } }
fn MoveLeaderResponse_2() where MoveLeaderResponse: Clone + Debug + Default + From<proto::PbMoveLeaderResponse> + PartialEq + Send + Sync + Unpin {  }
fn MoveLeaderResponse_header_1<'this>(a0: &'this MoveLeaderResponse) -> Option<&'this ResponseHeader> { <MoveLeaderResponse>::header(a0) }
fn MoveLeaderResponse_take_header_1(a0: &mut MoveLeaderResponse) -> Option<ResponseHeader> { <MoveLeaderResponse>::take_header(a0) }
fn ObserveStream_1(x: &ObserveStream) { match x { ObserveStream { .. } => { } } }
fn ObserveStream_2() where ObserveStream: Debug + Send + Unpin + futures_core::Stream<Item = Result<LeaderResponse, Error>> {  }
fn ObserveStream_message_1(a0: &mut ObserveStream) -> impl Future<Output = Result<Option<LeaderResponse>, Error>> + Send { <ObserveStream>::message(a0) }
fn OpenSslClientConfig_1(x: &OpenSslClientConfig) { match x { OpenSslClientConfig { .. } => { } } }
fn OpenSslClientConfig_2() where OpenSslClientConfig: Clone + Debug + Default + Send + Sync + Unpin {  }
fn OpenSslClientConfig_ca_cert_pem_1(a0: OpenSslClientConfig, a1: &[u8]) -> OpenSslClientConfig { <OpenSslClientConfig>::ca_cert_pem(a0, a1) }
fn OpenSslClientConfig_client_cert_pem_and_key_1(a0: OpenSslClientConfig, a1: &[u8], a2: &[u8]) -> OpenSslClientConfig { <OpenSslClientConfig>::client_cert_pem_and_key(a0, a1, a2) }
fn PermissionType_1(x: &PermissionType) { match x {
    PermissionType::Read {  } => { }
    PermissionType::Write {  } => { }
    PermissionType::Readwrite {  } => { }
} }
fn PermissionType_2() where PermissionType: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn PermissionType_as_str_name_1(a0: &PermissionType) -> &'static str { <PermissionType>::as_str_name(a0) }
fn PermissionType_from_i32_1(a0: i32) -> Option<PermissionType> { <PermissionType>::from_i32(a0) }
fn PermissionType_from_str_name_1(a0: &str) -> Option<PermissionType> { <PermissionType>::from_str_name(a0) }
fn Permission_1(x: &Permission) { match x { Permission { .. } => { } } }
fn Permission_2() where Permission: Clone + Debug + PartialEq + Send + Sync + Unpin {  }
fn Permission_is_from_key_1(a0: &Permission) -> bool { <Permission>::is_from_key(a0) }
fn Permission_is_prefix_1(a0: &Permission) -> bool { <Permission>::is_prefix(a0) }
fn Permission_key_1<'this>(a0: &'this Permission) -> &'this [u8] { <Permission>::key(a0) }
fn Permission_key_str_1<'this>(a0: &'this Permission) -> Result<&'this str, Error> { <Permission>::key_str(a0) }
fn Permission_new_1(a0: PermissionType, a1: impl Into<Vec<u8>>) -> Permission { <Permission>::new(a0, a1) }
fn Permission_range_end_1<'this>(a0: &'this Permission) -> &'this [u8] { <Permission>::range_end(a0) }
fn Permission_range_end_str_1<'this>(a0: &'this Permission) -> Result<&'this str, Error> { <Permission>::range_end_str(a0) }
fn Permission_read_1(a0: impl Into<Vec<u8>>) -> Permission { <Permission>::read(a0) }
fn Permission_read_write_1(a0: impl Into<Vec<u8>>) -> Permission { <Permission>::read_write(a0) }
fn Permission_with_all_keys_1(a0: Permission) -> Permission { <Permission>::with_all_keys(a0) }
fn Permission_with_from_key_1(a0: Permission) -> Permission { <Permission>::with_from_key(a0) }
fn Permission_with_prefix_1(a0: Permission) -> Permission { <Permission>::with_prefix(a0) }
fn Permission_with_range_end_1(a0: Permission, a1: impl Into<Vec<u8>>) -> Permission { <Permission>::with_range_end(a0, a1) }
fn Permission_write_1(a0: impl Into<Vec<u8>>) -> Permission { <Permission>::write(a0) }
fn ProclaimOptions_1(x: &ProclaimOptions) { match x { ProclaimOptions { .. } => { } } }
fn ProclaimOptions_2() where ProclaimOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn ProclaimOptions_with_leader_1(a0: ProclaimOptions, a1: LeaderKey) -> ProclaimOptions { <ProclaimOptions>::with_leader(a0, a1) }
fn ProclaimResponse_1(x: &ProclaimResponse) { match x { ProclaimResponse { 0: f0 } => { f0.has_type::<proto::PbProclaimResponse>(); } } }
fn ProclaimResponse_2() where ProclaimResponse: Clone + Debug + Default + From<proto::PbProclaimResponse> + PartialEq + Send + Sync + Unpin {  }
fn ProclaimResponse_header_1<'this>(a0: &'this ProclaimResponse) -> Option<&'this ResponseHeader> { <ProclaimResponse>::header(a0) }
fn ProclaimResponse_take_header_1(a0: &mut ProclaimResponse) -> Option<ResponseHeader> { <ProclaimResponse>::take_header(a0) }
fn PutOptions_1(x: &PutOptions) { match x { PutOptions { .. } => { } } }
fn PutOptions_2() where PutOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn PutResponse_1(x: &PutResponse) { match x { PutResponse { 0: f0 } => { f0.has_type::<proto::PbPutResponse>(); } } }
fn PutResponse_2() where PutResponse: Clone + Debug + Default + From<proto::PbPutResponse> + PartialEq + Send + Sync + Unpin {  }
fn PutResponse_header_1<'this>(a0: &'this PutResponse) -> Option<&'this ResponseHeader> { <PutResponse>::header(a0) }
fn PutResponse_prev_key_1<'this>(a0: &'this PutResponse) -> Option<&'this KeyValue> { <PutResponse>::prev_key(a0) }
fn PutResponse_take_header_1(a0: &mut PutResponse) -> Option<ResponseHeader> { <PutResponse>::take_header(a0) }
fn PutResponse_take_prev_key_1(a0: &mut PutResponse) -> Option<KeyValue> { <PutResponse>::take_prev_key(a0) }
fn ResignOptions_1(x: &ResignOptions) { match x { ResignOptions { .. } => { } } }
fn ResignOptions_2() where ResignOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn ResignOptions_with_leader_1(a0: ResignOptions, a1: LeaderKey) -> ResignOptions { <ResignOptions>::with_leader(a0, a1) }
fn ResignResponse_1(x: &ResignResponse) { match x { ResignResponse { 0: f0 } => { f0.has_type::<proto::PbResignResponse>(); } } }
fn ResignResponse_2() where ResignResponse: Clone + Debug + Default + From<proto::PbResignResponse> + PartialEq + Send + Sync + Unpin {  }
fn ResignResponse_header_1<'this>(a0: &'this ResignResponse) -> Option<&'this ResponseHeader> { <ResignResponse>::header(a0) }
fn ResignResponse_take_header_1(a0: &mut ResignResponse) -> Option<ResponseHeader> { <ResignResponse>::take_header(a0) }
fn ResponseHeader_1(x: &ResponseHeader) { match x { ResponseHeader { 0: f0 } => { f0.has_type::<proto::PbResponseHeader>(); } } }
fn ResponseHeader_2() where ResponseHeader: Clone + Debug + Default + From<proto::PbResponseHeader> + PartialEq + Send + Sync + Unpin {  }
fn RoleAddResponse_1(x: &RoleAddResponse) { match x { RoleAddResponse { 0: f0 } => { f0.has_type::<proto::PbAuthRoleAddResponse>(); } } }
fn RoleAddResponse_2() where RoleAddResponse: Clone + Debug + Default + From<proto::PbAuthRoleAddResponse> + PartialEq + Send + Sync + Unpin {  }
fn RoleAddResponse_header_1<'this>(a0: &'this RoleAddResponse) -> Option<&'this ResponseHeader> { <RoleAddResponse>::header(a0) }
fn RoleAddResponse_take_header_1(a0: &mut RoleAddResponse) -> Option<ResponseHeader> { <RoleAddResponse>::take_header(a0) }
fn RoleDeleteResponse_1(x: &RoleDeleteResponse) { match x { RoleDeleteResponse { 0: f0 } => { f0.has_type::<proto::PbAuthRoleDeleteResponse>(); } } }
fn RoleDeleteResponse_2() where RoleDeleteResponse: Clone + Debug + Default + From<proto::PbAuthRoleDeleteResponse> + PartialEq + Send + Sync + Unpin {  }
fn RoleDeleteResponse_header_1<'this>(a0: &'this RoleDeleteResponse) -> Option<&'this ResponseHeader> { <RoleDeleteResponse>::header(a0) }
fn RoleDeleteResponse_take_header_1(a0: &mut RoleDeleteResponse) -> Option<ResponseHeader> { <RoleDeleteResponse>::take_header(a0) }
fn RoleGetResponse_1(x: &RoleGetResponse) { match x { RoleGetResponse { 0: f0 } => { f0.has_type::<proto::PbAuthRoleGetResponse>(); } } }
fn RoleGetResponse_2() where RoleGetResponse: Clone + Debug + Default + From<proto::PbAuthRoleGetResponse> + PartialEq + Send + Sync + Unpin {  }
fn RoleGetResponse_header_1<'this>(a0: &'this RoleGetResponse) -> Option<&'this ResponseHeader> { <RoleGetResponse>::header(a0) }
fn RoleGetResponse_permissions_1(a0: &RoleGetResponse) -> Vec<Permission> { <RoleGetResponse>::permissions(a0) }
fn RoleGetResponse_take_header_1(a0: &mut RoleGetResponse) -> Option<ResponseHeader> { <RoleGetResponse>::take_header(a0) }
fn RoleGrantPermissionResponse_1(x: &RoleGrantPermissionResponse) { match x { RoleGrantPermissionResponse { 0: f0 } => { f0.has_type::<proto::PbAuthRoleGrantPermissionResponse>(); } } }
fn RoleGrantPermissionResponse_2() where RoleGrantPermissionResponse: Clone + Debug + Default + From<proto::PbAuthRoleGrantPermissionResponse> + PartialEq + Send + Sync + Unpin {  }
fn RoleGrantPermissionResponse_header_1<'this>(a0: &'this RoleGrantPermissionResponse) -> Option<&'this ResponseHeader> { <RoleGrantPermissionResponse>::header(a0) }
fn RoleGrantPermissionResponse_take_header_1(a0: &mut RoleGrantPermissionResponse) -> Option<ResponseHeader> { <RoleGrantPermissionResponse>::take_header(a0) }
fn RoleListResponse_1(x: &RoleListResponse) { match x { RoleListResponse { 0: f0 } => { f0.has_type::<proto::PbAuthRoleListResponse>(); } } }
fn RoleListResponse_2() where RoleListResponse: Clone + Debug + Default + From<proto::PbAuthRoleListResponse> + PartialEq + Send + Sync + Unpin {  }
fn RoleListResponse_header_1<'this>(a0: &'this RoleListResponse) -> Option<&'this ResponseHeader> { <RoleListResponse>::header(a0) }
fn RoleListResponse_roles_1<'this>(a0: &'this RoleListResponse) -> &'this [String] { <RoleListResponse>::roles(a0) }
fn RoleListResponse_take_header_1(a0: &mut RoleListResponse) -> Option<ResponseHeader> { <RoleListResponse>::take_header(a0) }
fn RoleRevokePermissionOptions_1(x: &RoleRevokePermissionOptions) { match x { RoleRevokePermissionOptions { .. } => { } } }
fn RoleRevokePermissionOptions_2() where RoleRevokePermissionOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn RoleRevokePermissionOptions_with_all_keys_1(a0: RoleRevokePermissionOptions) -> RoleRevokePermissionOptions { <RoleRevokePermissionOptions>::with_all_keys(a0) }
fn RoleRevokePermissionOptions_with_from_key_1(a0: RoleRevokePermissionOptions) -> RoleRevokePermissionOptions { <RoleRevokePermissionOptions>::with_from_key(a0) }
fn RoleRevokePermissionOptions_with_prefix_1(a0: RoleRevokePermissionOptions) -> RoleRevokePermissionOptions { <RoleRevokePermissionOptions>::with_prefix(a0) }
fn RoleRevokePermissionOptions_with_range_end_1(a0: RoleRevokePermissionOptions, a1: impl Into<Vec<u8>>) -> RoleRevokePermissionOptions { <RoleRevokePermissionOptions>::with_range_end(a0, a1) }
fn RoleRevokePermissionResponse_1(x: &RoleRevokePermissionResponse) { match x { RoleRevokePermissionResponse { 0: f0 } => { f0.has_type::<proto::PbAuthRoleRevokePermissionResponse>(); } } }
fn RoleRevokePermissionResponse_2() where RoleRevokePermissionResponse: Clone + Debug + Default + From<proto::PbAuthRoleRevokePermissionResponse> + PartialEq + Send + Sync + Unpin {  }
fn RoleRevokePermissionResponse_header_1<'this>(a0: &'this RoleRevokePermissionResponse) -> Option<&'this ResponseHeader> { <RoleRevokePermissionResponse>::header(a0) }
fn RoleRevokePermissionResponse_take_header_1(a0: &mut RoleRevokePermissionResponse) -> Option<ResponseHeader> { <RoleRevokePermissionResponse>::take_header(a0) }
fn SnapshotResponse_1(x: &SnapshotResponse) { match x { SnapshotResponse { 0: f0 } => { f0.has_type::<proto::PbSnapshotResponse>(); } } }
fn SnapshotResponse_2() where SnapshotResponse: Clone + Debug + Default + From<proto::PbSnapshotResponse> + PartialEq + Send + Sync + Unpin {  }
fn SnapshotResponse_blob_1<'this>(a0: &'this SnapshotResponse) -> &'this [u8] { <SnapshotResponse>::blob(a0) }
fn SnapshotResponse_header_1<'this>(a0: &'this SnapshotResponse) -> Option<&'this ResponseHeader> { <SnapshotResponse>::header(a0) }
fn SnapshotResponse_remaining_bytes_1(a0: &SnapshotResponse) -> u64 { <SnapshotResponse>::remaining_bytes(a0) }
fn SnapshotResponse_take_header_1(a0: &mut SnapshotResponse) -> Option<ResponseHeader> { <SnapshotResponse>::take_header(a0) }
fn SnapshotResponse_version_1<'this>(a0: &'this SnapshotResponse) -> &'this str { <SnapshotResponse>::version(a0) }
fn SnapshotStreaming_1(x: &SnapshotStreaming) { match x { SnapshotStreaming { .. } => { } } }
fn SnapshotStreaming_2() where SnapshotStreaming: Debug + Send + Sync + Unpin {  }
fn SnapshotStreaming_message_1(a0: &mut SnapshotStreaming) -> impl Future<Output = Result<Option<SnapshotResponse>, Error>> + Send { <SnapshotStreaming>::message(a0) }
fn SortOrder_1(x: &SortOrder) { match x {
    SortOrder::None {  } => { }
    SortOrder::Ascend {  } => { }
    SortOrder::Descend {  } => { }
} }
fn SortOrder_2() where SortOrder: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn SortOrder_as_str_name_1(a0: &SortOrder) -> &'static str { <SortOrder>::as_str_name(a0) }
fn SortOrder_from_i32_1(a0: i32) -> Option<SortOrder> { <SortOrder>::from_i32(a0) }
fn SortOrder_from_str_name_1(a0: &str) -> Option<SortOrder> { <SortOrder>::from_str_name(a0) }
fn SortTarget_1(x: &SortTarget) { match x {
    SortTarget::Key {  } => { }
    SortTarget::Version {  } => { }
    SortTarget::Create {  } => { }
    SortTarget::Mod {  } => { }
    SortTarget::Value {  } => { }
} }
fn SortTarget_2() where SortTarget: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn SortTarget_as_str_name_1(a0: &SortTarget) -> &'static str { <SortTarget>::as_str_name(a0) }
fn SortTarget_from_i32_1(a0: i32) -> Option<SortTarget> { <SortTarget>::from_i32(a0) }
fn SortTarget_from_str_name_1(a0: &str) -> Option<SortTarget> { <SortTarget>::from_str_name(a0) }
fn StatusResponse_1(x: &StatusResponse) { match x { StatusResponse { 0: f0 } => { f0.has_type::<proto::PbStatusResponse>(); } } }
fn StatusResponse_2() where StatusResponse: Clone + Debug + Default + From<proto::PbStatusResponse> + PartialEq + Send + Sync + Unpin {  }
fn StatusResponse_db_size_1(a0: &StatusResponse) -> i64 { <StatusResponse>::db_size(a0) }
fn StatusResponse_db_size_quota_1(a0: &StatusResponse) -> i64 { <StatusResponse>::db_size_quota(a0) }
fn StatusResponse_downgrade_info_1<'this>(a0: &'this StatusResponse) -> Option<&'this DowngradeInfo> { <StatusResponse>::downgrade_info(a0) }
fn StatusResponse_errors_1<'this>(a0: &'this StatusResponse) -> &'this [String] { <StatusResponse>::errors(a0) }
fn StatusResponse_header_1<'this>(a0: &'this StatusResponse) -> Option<&'this ResponseHeader> { <StatusResponse>::header(a0) }
fn StatusResponse_is_learner_1(a0: &StatusResponse) -> bool { <StatusResponse>::is_learner(a0) }
fn StatusResponse_leader_1(a0: &StatusResponse) -> u64 { <StatusResponse>::leader(a0) }
fn StatusResponse_raft_applied_index_1(a0: &StatusResponse) -> u64 { <StatusResponse>::raft_applied_index(a0) }
fn StatusResponse_raft_index_1(a0: &StatusResponse) -> u64 { <StatusResponse>::raft_index(a0) }
fn StatusResponse_raft_term_1(a0: &StatusResponse) -> u64 { <StatusResponse>::raft_term(a0) }
fn StatusResponse_raft_used_db_size_1(a0: &StatusResponse) -> i64 { <StatusResponse>::raft_used_db_size(a0) }
fn StatusResponse_storage_version_1<'this>(a0: &'this StatusResponse) -> &'this str { <StatusResponse>::storage_version(a0) }
fn StatusResponse_take_header_1(a0: &mut StatusResponse) -> Option<ResponseHeader> { <StatusResponse>::take_header(a0) }
fn StatusResponse_version_1<'this>(a0: &'this StatusResponse) -> &'this str { <StatusResponse>::version(a0) }
fn TlsOptions_1(x: &TlsOptions) { match x { TlsOptions { .. } => { } } }
fn TlsOptions_2() where TlsOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn TlsOptions_assume_http2_1(a0: TlsOptions, a1: bool) -> TlsOptions { <TlsOptions>::assume_http2(a0, a1) }
fn TlsOptions_ca_certificate_1(a0: TlsOptions, a1: Certificate) -> TlsOptions { <TlsOptions>::ca_certificate(a0, a1) }
fn TlsOptions_ca_certificates_1(a0: TlsOptions, a1: impl IntoIterator<Item = Certificate>) -> TlsOptions { <TlsOptions>::ca_certificates(a0, a1) }
fn TlsOptions_domain_name_1(a0: TlsOptions, a1: impl Into<String>) -> TlsOptions { <TlsOptions>::domain_name(a0, a1) }
fn TlsOptions_identity_1(a0: TlsOptions, a1: Identity) -> TlsOptions { <TlsOptions>::identity(a0, a1) }
fn TlsOptions_new_1() -> TlsOptions { <TlsOptions>::new() }
fn TlsOptions_with_enabled_roots_1(a0: TlsOptions) -> TlsOptions { <TlsOptions>::with_enabled_roots(a0) }
fn TlsOptions_with_native_roots_1(a0: TlsOptions) -> TlsOptions { <TlsOptions>::with_native_roots(a0) }
fn TransportError_1(x: &TransportError) { match x { TransportError { .. } => { } } }
fn TransportError_2() where TransportError: Clone + Debug + Send + Sync + Unpin + std::error::Error + std::fmt::Display {  }
fn TxnOpResponse_1(x: &TxnOpResponse) { match x {
    TxnOpResponse::Put { 0: f0 } => { f0.has_type::<PutResponse>(); }
    TxnOpResponse::Get { 0: f0 } => { f0.has_type::<GetResponse>(); }
    TxnOpResponse::Delete { 0: f0 } => { f0.has_type::<DeleteResponse>(); }
    TxnOpResponse::Txn { 0: f0 } => { f0.has_type::<TxnResponse>(); }
} }
fn TxnOpResponse_2() where TxnOpResponse: Clone + Debug + Send + Sync + Unpin {  }
fn TxnOp_1(x: &TxnOp) { match x { TxnOp { .. } => { } } }
fn TxnOp_2() where TxnOp: Clone + Debug + Send + Sync + Unpin {  }
fn TxnOp_delete_1(a0: impl Into<Vec<u8>>, a1: Option<DeleteOptions>) -> TxnOp { <TxnOp>::delete(a0, a1) }
fn TxnOp_get_1(a0: impl Into<Vec<u8>>, a1: Option<GetOptions>) -> TxnOp { <TxnOp>::get(a0, a1) }
fn TxnOp_put_1(a0: impl Into<Vec<u8>>, a1: impl Into<Vec<u8>>, a2: Option<PutOptions>) -> TxnOp { <TxnOp>::put(a0, a1, a2) }
fn TxnOp_txn_1(a0: Txn) -> TxnOp { <TxnOp>::txn(a0) }
fn TxnResponse_1(x: &TxnResponse) { match x { TxnResponse { 0: f0 } => { f0.has_type::<proto::PbTxnResponse>(); } } }
fn TxnResponse_2() where TxnResponse: Clone + Debug + Default + From<proto::PbTxnResponse> + PartialEq + Send + Sync + Unpin {  }
fn TxnResponse_header_1<'this>(a0: &'this TxnResponse) -> Option<&'this ResponseHeader> { <TxnResponse>::header(a0) }
fn TxnResponse_op_responses_1(a0: &TxnResponse) -> Vec<TxnOpResponse> { <TxnResponse>::op_responses(a0) }
fn TxnResponse_take_header_1(a0: &mut TxnResponse) -> Option<ResponseHeader> { <TxnResponse>::take_header(a0) }
fn Txn_1(x: &Txn) { match x { Txn { .. } => { } } }
fn Txn_2() where Txn: Clone + Debug + Default + Send + Sync + Unpin {  }
fn Txn_and_then_1(a0: Txn, a1: impl Into<Vec<TxnOp>>) -> Txn { <Txn>::and_then(a0, a1) }
fn Txn_or_else_1(a0: Txn, a1: impl Into<Vec<TxnOp>>) -> Txn { <Txn>::or_else(a0, a1) }
fn Txn_when_1(a0: Txn, a1: impl Into<Vec<Compare>>) -> Txn { <Txn>::when(a0, a1) }
fn UnlockResponse_1(x: &UnlockResponse) { match x { UnlockResponse { 0: f0 } => { f0.has_type::<proto::PbUnlockResponse>(); } } }
fn UnlockResponse_2() where UnlockResponse: Clone + Debug + Default + From<proto::PbUnlockResponse> + PartialEq + Send + Sync + Unpin {  }
fn UnlockResponse_header_1<'this>(a0: &'this UnlockResponse) -> Option<&'this ResponseHeader> { <UnlockResponse>::header(a0) }
fn UnlockResponse_take_header_1(a0: &mut UnlockResponse) -> Option<ResponseHeader> { <UnlockResponse>::take_header(a0) }
fn UserAddOptions_1(x: &UserAddOptions) { match x { UserAddOptions { .. } => { } } }
fn UserAddOptions_2() where UserAddOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn UserAddResponse_1(x: &UserAddResponse) { match x { UserAddResponse { 0: f0 } => { f0.has_type::<proto::PbAuthUserAddResponse>(); } } }
fn UserAddResponse_2() where UserAddResponse: Clone + Debug + Default + From<proto::PbAuthUserAddResponse> + PartialEq + Send + Sync + Unpin {  }
fn UserAddResponse_header_1<'this>(a0: &'this UserAddResponse) -> Option<&'this ResponseHeader> { <UserAddResponse>::header(a0) }
fn UserAddResponse_take_header_1(a0: &mut UserAddResponse) -> Option<ResponseHeader> { <UserAddResponse>::take_header(a0) }
fn UserChangePasswordResponse_1(x: &UserChangePasswordResponse) { match x { UserChangePasswordResponse { 0: f0 } => { f0.has_type::<proto::PbAuthUserChangePasswordResponse>(); } } }
fn UserChangePasswordResponse_2() where UserChangePasswordResponse: Clone + Debug + Default + From<proto::PbAuthUserChangePasswordResponse> + PartialEq + Send + Sync + Unpin {  }
fn UserChangePasswordResponse_header_1<'this>(a0: &'this UserChangePasswordResponse) -> Option<&'this ResponseHeader> { <UserChangePasswordResponse>::header(a0) }
fn UserChangePasswordResponse_take_header_1(a0: &mut UserChangePasswordResponse) -> Option<ResponseHeader> { <UserChangePasswordResponse>::take_header(a0) }
fn UserDeleteResponse_1(x: &UserDeleteResponse) { match x { UserDeleteResponse { 0: f0 } => { f0.has_type::<proto::PbAuthUserDeleteResponse>(); } } }
fn UserDeleteResponse_2() where UserDeleteResponse: Clone + Debug + Default + From<proto::PbAuthUserDeleteResponse> + PartialEq + Send + Sync + Unpin {  }
fn UserDeleteResponse_header_1<'this>(a0: &'this UserDeleteResponse) -> Option<&'this ResponseHeader> { <UserDeleteResponse>::header(a0) }
fn UserDeleteResponse_take_header_1(a0: &mut UserDeleteResponse) -> Option<ResponseHeader> { <UserDeleteResponse>::take_header(a0) }
fn UserGetResponse_1(x: &UserGetResponse) { match x { UserGetResponse { 0: f0 } => { f0.has_type::<proto::PbAuthUserGetResponse>(); } } }
fn UserGetResponse_2() where UserGetResponse: Clone + Debug + Default + From<proto::PbAuthUserGetResponse> + PartialEq + Send + Sync + Unpin {  }
fn UserGetResponse_header_1<'this>(a0: &'this UserGetResponse) -> Option<&'this ResponseHeader> { <UserGetResponse>::header(a0) }
fn UserGetResponse_roles_1<'this>(a0: &'this UserGetResponse) -> &'this [String] { <UserGetResponse>::roles(a0) }
fn UserGetResponse_take_header_1(a0: &mut UserGetResponse) -> Option<ResponseHeader> { <UserGetResponse>::take_header(a0) }
fn UserGrantRoleResponse_1(x: &UserGrantRoleResponse) { match x { UserGrantRoleResponse { 0: f0 } => { f0.has_type::<proto::PbAuthUserGrantRoleResponse>(); } } }
fn UserGrantRoleResponse_2() where UserGrantRoleResponse: Clone + Debug + Default + From<proto::PbAuthUserGrantRoleResponse> + PartialEq + Send + Sync + Unpin {  }
fn UserGrantRoleResponse_header_1<'this>(a0: &'this UserGrantRoleResponse) -> Option<&'this ResponseHeader> { <UserGrantRoleResponse>::header(a0) }
fn UserGrantRoleResponse_take_header_1(a0: &mut UserGrantRoleResponse) -> Option<ResponseHeader> { <UserGrantRoleResponse>::take_header(a0) }
fn UserListResponse_1(x: &UserListResponse) { match x { UserListResponse { 0: f0 } => { f0.has_type::<proto::PbAuthUserListResponse>(); } } }
fn UserListResponse_2() where UserListResponse: Clone + Debug + Default + From<proto::PbAuthUserListResponse> + PartialEq + Send + Sync + Unpin {  }
fn UserListResponse_header_1<'this>(a0: &'this UserListResponse) -> Option<&'this ResponseHeader> { <UserListResponse>::header(a0) }
fn UserListResponse_take_header_1(a0: &mut UserListResponse) -> Option<ResponseHeader> { <UserListResponse>::take_header(a0) }
fn UserListResponse_users_1<'this>(a0: &'this UserListResponse) -> &'this [String] { <UserListResponse>::users(a0) }
fn UserRevokeRoleResponse_1(x: &UserRevokeRoleResponse) { match x { UserRevokeRoleResponse { 0: f0 } => { f0.has_type::<proto::PbAuthUserRevokeRoleResponse>(); } } }
fn UserRevokeRoleResponse_2() where UserRevokeRoleResponse: Clone + Debug + Default + From<proto::PbAuthUserRevokeRoleResponse> + PartialEq + Send + Sync + Unpin {  }
fn UserRevokeRoleResponse_header_1<'this>(a0: &'this UserRevokeRoleResponse) -> Option<&'this ResponseHeader> { <UserRevokeRoleResponse>::header(a0) }
fn UserRevokeRoleResponse_take_header_1(a0: &mut UserRevokeRoleResponse) -> Option<ResponseHeader> { <UserRevokeRoleResponse>::take_header(a0) }
fn WatchClient_1(x: &WatchClient) { match x { WatchClient { .. } => { } } }
fn WatchClient_2() where WatchClient: Clone + Send + Sync + Unpin {  }
fn WatchClient_max_decoding_message_size_1(a0: WatchClient, a1: usize) -> WatchClient { <WatchClient>::max_decoding_message_size(a0, a1) }
fn WatchClient_watch_1(a0: &mut WatchClient, a1: impl Into<Vec<u8>>, a2: Option<WatchOptions>) -> impl Future<Output = Result<WatchStream, Error>> { <WatchClient>::watch(a0, a1, a2) }
fn WatchFilterType_1(x: &WatchFilterType) { match x {
    WatchFilterType::NoPut {  } => { }
    WatchFilterType::NoDelete {  } => { }
} }
fn WatchFilterType_2() where WatchFilterType: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn WatchFilterType_from_i32_1(a0: i32) -> Option<WatchFilterType> { <WatchFilterType>::from_i32(a0) }
fn WatchOptions_1(x: &WatchOptions) { match x { WatchOptions { .. } => { } } }
fn WatchOptions_2() where WatchOptions: Clone + Debug + Default + Send + Sync + Unpin {  }
fn WatchOptions_with_all_keys_1(a0: WatchOptions) -> WatchOptions { <WatchOptions>::with_all_keys(a0) }
fn WatchOptions_with_filters_1(a0: WatchOptions, a1: impl Into<Vec<WatchFilterType>>) -> WatchOptions { <WatchOptions>::with_filters(a0, a1) }
fn WatchOptions_with_from_key_1(a0: WatchOptions) -> WatchOptions { <WatchOptions>::with_from_key(a0) }
fn WatchOptions_with_key_1(a0: WatchOptions, a1: impl Into<Vec<u8>>) -> WatchOptions { <WatchOptions>::with_key(a0, a1) }
fn WatchOptions_with_prefix_1(a0: WatchOptions) -> WatchOptions { <WatchOptions>::with_prefix(a0) }
fn WatchOptions_with_range_1(a0: WatchOptions, a1: impl Into<Vec<u8>>) -> WatchOptions { <WatchOptions>::with_range(a0, a1) }
fn WatchRequestSender_1(x: &WatchRequestSender) { match x { WatchRequestSender { .. } => { } } }
fn WatchRequestSender_2() where WatchRequestSender: Debug + Send + Sync + Unpin {  }
fn WatchRequestSender_cancel_1(a0: &mut WatchRequestSender, a1: i64) -> impl Future<Output = Result<(), Error>> + Send { <WatchRequestSender>::cancel(a0, a1) }
fn WatchRequestSender_request_progress_1(a0: &mut WatchRequestSender) -> impl Future<Output = Result<(), Error>> + Send { <WatchRequestSender>::request_progress(a0) }
fn WatchRequestSender_watch_1(a0: &mut WatchRequestSender, a1: impl Into<Vec<u8>>, a2: Option<WatchOptions>) -> impl Future<Output = Result<(), Error>> { <WatchRequestSender>::watch(a0, a1, a2) }
fn WatchResponseStream_1(x: &WatchResponseStream) { match x { WatchResponseStream { .. } => { } } }
fn WatchResponseStream_2() where WatchResponseStream: Debug + Send + Sync + Unpin + futures_core::Stream<Item = Result<WatchResponse, Error>> {  }
fn WatchResponseStream_message_1(a0: &mut WatchResponseStream) -> impl Future<Output = Result<Option<WatchResponse>, Error>> + Send { <WatchResponseStream>::message(a0) }
fn WatchResponse_1(x: &WatchResponse) { match x { WatchResponse { 0: f0 } => { f0.has_type::<proto::PbWatchResponse>(); } } }
fn WatchResponse_2() where WatchResponse: Clone + Debug + Default + From<proto::PbWatchResponse> + PartialEq + Send + Sync + Unpin {  }
fn WatchResponse_cancel_reason_1<'this>(a0: &'this WatchResponse) -> &'this str { <WatchResponse>::cancel_reason(a0) }
fn WatchResponse_events_1<'this>(a0: &'this WatchResponse) -> &'this [Event] { <WatchResponse>::events(a0) }
fn WatchResponse_header_1<'this>(a0: &'this WatchResponse) -> Option<&'this ResponseHeader> { <WatchResponse>::header(a0) }
fn WatchResponse_take_header_1(a0: &mut WatchResponse) -> Option<ResponseHeader> { <WatchResponse>::take_header(a0) }
fn WatchStream_1(x: &WatchStream) { match x { WatchStream { .. } => { } } }
fn WatchStream_2() where WatchStream: Debug + Send + Sync + Unpin + futures_core::Stream<Item = Result<WatchResponse, Error>> {  }
fn WatchStream_cancel_1(a0: &mut WatchStream, a1: i64) -> impl Future<Output = Result<(), Error>> + Send { <WatchStream>::cancel(a0, a1) }
fn WatchStream_message_1(a0: &mut WatchStream) -> impl Future<Output = Result<Option<WatchResponse>, Error>> + Send { <WatchStream>::message(a0) }
fn WatchStream_request_progress_1(a0: &mut WatchStream) -> impl Future<Output = Result<(), Error>> + Send { <WatchStream>::request_progress(a0) }
fn WatchStream_split_1(a0: WatchStream) -> (WatchRequestSender, WatchResponseStream) { <WatchStream>::split(a0) }
fn WatchStream_watch_1(a0: &mut WatchStream, a1: impl Into<Vec<u8>>, a2: Option<WatchOptions>) -> impl Future<Output = Result<(), Error>> { <WatchStream>::watch(a0, a1, a2) }
fn i32_1() where i32: From<AlarmAction> + From<AlarmType> + From<CompareOp> + From<EventType> + From<PermissionType> + From<SortOrder> + From<SortTarget> + From<WatchFilterType> + From<proto::PbCompareTarget> {  }
fn proto_PbAlarmMember_1(x: &proto::PbAlarmMember) { match x { proto::PbAlarmMember { member_id: f0, alarm: f1 } => { f0.has_type::<u64>(); f1.has_type::<i32>(); } } }
fn proto_PbAlarmMember_2() where proto::PbAlarmMember: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAlarmMember_alarm_1(a0: &proto::PbAlarmMember) -> AlarmType { <proto::PbAlarmMember>::alarm(a0) }
fn proto_PbAlarmMember_set_alarm_1(a0: &mut proto::PbAlarmMember, a1: AlarmType) -> () { <proto::PbAlarmMember>::set_alarm(a0, a1) }
fn proto_PbAlarmRequest_1(x: &proto::PbAlarmRequest) { match x { proto::PbAlarmRequest { action: f0, member_id: f1, alarm: f2 } => { f0.has_type::<i32>(); f1.has_type::<u64>(); f2.has_type::<i32>(); } } }
fn proto_PbAlarmRequest_2() where proto::PbAlarmRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAlarmRequest_action_1(a0: &proto::PbAlarmRequest) -> AlarmAction { <proto::PbAlarmRequest>::action(a0) }
fn proto_PbAlarmRequest_alarm_1(a0: &proto::PbAlarmRequest) -> AlarmType { <proto::PbAlarmRequest>::alarm(a0) }
fn proto_PbAlarmRequest_set_action_1(a0: &mut proto::PbAlarmRequest, a1: AlarmAction) -> () { <proto::PbAlarmRequest>::set_action(a0, a1) }
fn proto_PbAlarmRequest_set_alarm_1(a0: &mut proto::PbAlarmRequest, a1: AlarmType) -> () { <proto::PbAlarmRequest>::set_alarm(a0, a1) }
fn proto_PbAlarmResponse_1(x: &proto::PbAlarmResponse) { match x { proto::PbAlarmResponse { header: f0, alarms: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<proto::PbAlarmMember>>(); } } }
fn proto_PbAlarmResponse_2() where proto::PbAlarmResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthDisableRequest_1(x: &proto::PbAuthDisableRequest) { match x { proto::PbAuthDisableRequest {  } => { } } }
fn proto_PbAuthDisableRequest_2() where proto::PbAuthDisableRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthDisableResponse_1(x: &proto::PbAuthDisableResponse) { match x { proto::PbAuthDisableResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbAuthDisableResponse_2() where proto::PbAuthDisableResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthEnableRequest_1(x: &proto::PbAuthEnableRequest) { match x { proto::PbAuthEnableRequest {  } => { } } }
fn proto_PbAuthEnableRequest_2() where proto::PbAuthEnableRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthEnableResponse_1(x: &proto::PbAuthEnableResponse) { match x { proto::PbAuthEnableResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbAuthEnableResponse_2() where proto::PbAuthEnableResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleAddRequest_1(x: &proto::PbAuthRoleAddRequest) { match x { proto::PbAuthRoleAddRequest { name: f0 } => { f0.has_type::<String>(); } } }
fn proto_PbAuthRoleAddRequest_2() where proto::PbAuthRoleAddRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleAddResponse_1(x: &proto::PbAuthRoleAddResponse) { match x { proto::PbAuthRoleAddResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbAuthRoleAddResponse_2() where proto::PbAuthRoleAddResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleDeleteRequest_1(x: &proto::PbAuthRoleDeleteRequest) { match x { proto::PbAuthRoleDeleteRequest { role: f0 } => { f0.has_type::<String>(); } } }
fn proto_PbAuthRoleDeleteRequest_2() where proto::PbAuthRoleDeleteRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleDeleteResponse_1(x: &proto::PbAuthRoleDeleteResponse) { match x { proto::PbAuthRoleDeleteResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbAuthRoleDeleteResponse_2() where proto::PbAuthRoleDeleteResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleGetRequest_1(x: &proto::PbAuthRoleGetRequest) { match x { proto::PbAuthRoleGetRequest { role: f0 } => { f0.has_type::<String>(); } } }
fn proto_PbAuthRoleGetRequest_2() where proto::PbAuthRoleGetRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleGetResponse_1(x: &proto::PbAuthRoleGetResponse) { match x { proto::PbAuthRoleGetResponse { header: f0, perm: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<_>>(); } } }
fn proto_PbAuthRoleGetResponse_2() where proto::PbAuthRoleGetResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleGrantPermissionRequest_1(x: &proto::PbAuthRoleGrantPermissionRequest) { match x { proto::PbAuthRoleGrantPermissionRequest { name: f0, perm: f1 } => { f0.has_type::<String>(); f1.has_type::<Option<_>>(); } } }
fn proto_PbAuthRoleGrantPermissionRequest_2() where proto::PbAuthRoleGrantPermissionRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleGrantPermissionResponse_1(x: &proto::PbAuthRoleGrantPermissionResponse) { match x { proto::PbAuthRoleGrantPermissionResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbAuthRoleGrantPermissionResponse_2() where proto::PbAuthRoleGrantPermissionResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleListRequest_1(x: &proto::PbAuthRoleListRequest) { match x { proto::PbAuthRoleListRequest {  } => { } } }
fn proto_PbAuthRoleListRequest_2() where proto::PbAuthRoleListRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleListResponse_1(x: &proto::PbAuthRoleListResponse) { match x { proto::PbAuthRoleListResponse { header: f0, roles: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<String>>(); } } }
fn proto_PbAuthRoleListResponse_2() where proto::PbAuthRoleListResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleRevokePermissionRequest_1(x: &proto::PbAuthRoleRevokePermissionRequest) { match x { proto::PbAuthRoleRevokePermissionRequest { role: f0, key: f1, range_end: f2 } => { f0.has_type::<String>(); f1.has_type::<Vec<u8>>(); f2.has_type::<Vec<u8>>(); } } }
fn proto_PbAuthRoleRevokePermissionRequest_2() where proto::PbAuthRoleRevokePermissionRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthRoleRevokePermissionResponse_1(x: &proto::PbAuthRoleRevokePermissionResponse) { match x { proto::PbAuthRoleRevokePermissionResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbAuthRoleRevokePermissionResponse_2() where proto::PbAuthRoleRevokePermissionResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserAddRequest_1(x: &proto::PbAuthUserAddRequest) { match x { proto::PbAuthUserAddRequest { name: f0, password: f1, options: f2, hashed_password: f3 } => { f0.has_type::<String>(); f1.has_type::<String>(); f2.has_type::<Option<_>>(); f3.has_type::<String>(); } } }
fn proto_PbAuthUserAddRequest_2() where proto::PbAuthUserAddRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserAddResponse_1(x: &proto::PbAuthUserAddResponse) { match x { proto::PbAuthUserAddResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbAuthUserAddResponse_2() where proto::PbAuthUserAddResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserChangePasswordRequest_1(x: &proto::PbAuthUserChangePasswordRequest) { match x { proto::PbAuthUserChangePasswordRequest { name: f0, password: f1, hashed_password: f2 } => { f0.has_type::<String>(); f1.has_type::<String>(); f2.has_type::<String>(); } } }
fn proto_PbAuthUserChangePasswordRequest_2() where proto::PbAuthUserChangePasswordRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserChangePasswordResponse_1(x: &proto::PbAuthUserChangePasswordResponse) { match x { proto::PbAuthUserChangePasswordResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbAuthUserChangePasswordResponse_2() where proto::PbAuthUserChangePasswordResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserDeleteRequest_1(x: &proto::PbAuthUserDeleteRequest) { match x { proto::PbAuthUserDeleteRequest { name: f0 } => { f0.has_type::<String>(); } } }
fn proto_PbAuthUserDeleteRequest_2() where proto::PbAuthUserDeleteRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserDeleteResponse_1(x: &proto::PbAuthUserDeleteResponse) { match x { proto::PbAuthUserDeleteResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbAuthUserDeleteResponse_2() where proto::PbAuthUserDeleteResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserGetRequest_1(x: &proto::PbAuthUserGetRequest) { match x { proto::PbAuthUserGetRequest { name: f0 } => { f0.has_type::<String>(); } } }
fn proto_PbAuthUserGetRequest_2() where proto::PbAuthUserGetRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserGetResponse_1(x: &proto::PbAuthUserGetResponse) { match x { proto::PbAuthUserGetResponse { header: f0, roles: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<String>>(); } } }
fn proto_PbAuthUserGetResponse_2() where proto::PbAuthUserGetResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserGrantRoleRequest_1(x: &proto::PbAuthUserGrantRoleRequest) { match x { proto::PbAuthUserGrantRoleRequest { user: f0, role: f1 } => { f0.has_type::<String>(); f1.has_type::<String>(); } } }
fn proto_PbAuthUserGrantRoleRequest_2() where proto::PbAuthUserGrantRoleRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserGrantRoleResponse_1(x: &proto::PbAuthUserGrantRoleResponse) { match x { proto::PbAuthUserGrantRoleResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbAuthUserGrantRoleResponse_2() where proto::PbAuthUserGrantRoleResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserListRequest_1(x: &proto::PbAuthUserListRequest) { match x { proto::PbAuthUserListRequest {  } => { } } }
fn proto_PbAuthUserListRequest_2() where proto::PbAuthUserListRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserListResponse_1(x: &proto::PbAuthUserListResponse) { match x { proto::PbAuthUserListResponse { header: f0, users: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<String>>(); } } }
fn proto_PbAuthUserListResponse_2() where proto::PbAuthUserListResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserRevokeRoleRequest_1(x: &proto::PbAuthUserRevokeRoleRequest) { match x { proto::PbAuthUserRevokeRoleRequest { name: f0, role: f1 } => { f0.has_type::<String>(); f1.has_type::<String>(); } } }
fn proto_PbAuthUserRevokeRoleRequest_2() where proto::PbAuthUserRevokeRoleRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthUserRevokeRoleResponse_1(x: &proto::PbAuthUserRevokeRoleResponse) { match x { proto::PbAuthUserRevokeRoleResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbAuthUserRevokeRoleResponse_2() where proto::PbAuthUserRevokeRoleResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthenticateRequest_1(x: &proto::PbAuthenticateRequest) { match x { proto::PbAuthenticateRequest { name: f0, password: f1 } => { f0.has_type::<String>(); f1.has_type::<String>(); } } }
fn proto_PbAuthenticateRequest_2() where proto::PbAuthenticateRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbAuthenticateResponse_1(x: &proto::PbAuthenticateResponse) { match x { proto::PbAuthenticateResponse { header: f0, token: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<String>(); } } }
fn proto_PbAuthenticateResponse_2() where proto::PbAuthenticateResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbCampaignResponse_1(x: &proto::PbCampaignResponse) { match x { proto::PbCampaignResponse { header: f0, leader: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Option<proto::PbLeaderKey>>(); } } }
fn proto_PbCampaignResponse_2() where proto::PbCampaignResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbCompactionRequest_1(x: &proto::PbCompactionRequest) { match x { proto::PbCompactionRequest { revision: f0, physical: f1 } => { f0.has_type::<i64>(); f1.has_type::<bool>(); } } }
fn proto_PbCompactionRequest_2() where proto::PbCompactionRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbCompactionResponse_1(x: &proto::PbCompactionResponse) { match x { proto::PbCompactionResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbCompactionResponse_2() where proto::PbCompactionResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbCompareTarget_1(x: &proto::PbCompareTarget) { match x {
    proto::PbCompareTarget::Version {  } => { }
    proto::PbCompareTarget::Create {  } => { }
    proto::PbCompareTarget::Mod {  } => { }
    proto::PbCompareTarget::Value {  } => { }
    proto::PbCompareTarget::Lease {  } => { }
} }
fn proto_PbCompareTarget_2() where proto::PbCompareTarget: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn proto_PbCompareTarget_as_str_name_1(a0: &proto::PbCompareTarget) -> &'static str { <proto::PbCompareTarget>::as_str_name(a0) }
fn proto_PbCompareTarget_from_i32_1(a0: i32) -> Option<proto::PbCompareTarget> { <proto::PbCompareTarget>::from_i32(a0) }
fn proto_PbCompareTarget_from_str_name_1(a0: &str) -> Option<proto::PbCompareTarget> { <proto::PbCompareTarget>::from_str_name(a0) }
fn proto_PbCompare_1(x: &proto::PbCompare) { match x { proto::PbCompare { result: f0, target: f1, key: f2, range_end: f3, target_union: f4 } => { f0.has_type::<i32>(); f1.has_type::<i32>(); f2.has_type::<Vec<u8>>(); f3.has_type::<Vec<u8>>(); f4.has_type::<Option<proto::PbTargetUnion>>(); } } }
fn proto_PbCompare_2() where proto::PbCompare: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbCompare_result_1(a0: &proto::PbCompare) -> CompareOp { <proto::PbCompare>::result(a0) }
fn proto_PbCompare_set_result_1(a0: &mut proto::PbCompare, a1: CompareOp) -> () { <proto::PbCompare>::set_result(a0, a1) }
fn proto_PbCompare_set_target_1(a0: &mut proto::PbCompare, a1: proto::PbCompareTarget) -> () { <proto::PbCompare>::set_target(a0, a1) }
fn proto_PbCompare_target_1(a0: &proto::PbCompare) -> proto::PbCompareTarget { <proto::PbCompare>::target(a0) }
fn proto_PbDefragmentRequest_1(x: &proto::PbDefragmentRequest) { match x { proto::PbDefragmentRequest {  } => { } } }
fn proto_PbDefragmentRequest_2() where proto::PbDefragmentRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbDefragmentResponse_1(x: &proto::PbDefragmentResponse) { match x { proto::PbDefragmentResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbDefragmentResponse_2() where proto::PbDefragmentResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbDeleteRequest_1(x: &proto::PbDeleteRequest) { match x { proto::PbDeleteRequest { key: f0, range_end: f1, prev_kv: f2 } => { f0.has_type::<Vec<u8>>(); f1.has_type::<Vec<u8>>(); f2.has_type::<bool>(); } } }
fn proto_PbDeleteRequest_2() where proto::PbDeleteRequest: Clone + Debug + Default + Eq + From<DeleteOptions> + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbDeleteResponse_1(x: &proto::PbDeleteResponse) { match x { proto::PbDeleteResponse { header: f0, deleted: f1, prev_kvs: f2 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<i64>(); f2.has_type::<Vec<proto::PbKeyValue>>(); } } }
fn proto_PbDeleteResponse_2() where proto::PbDeleteResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbDowngradeInfo_1(x: &proto::PbDowngradeInfo) { match x { proto::PbDowngradeInfo { enabled: f0, target_version: f1 } => { f0.has_type::<bool>(); f1.has_type::<String>(); } } }
fn proto_PbDowngradeInfo_2() where proto::PbDowngradeInfo: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbDowngradeRequest_1(x: &proto::PbDowngradeRequest) { match x { proto::PbDowngradeRequest { action: f0, version: f1 } => { f0.has_type::<i32>(); f1.has_type::<String>(); } } }
fn proto_PbDowngradeRequest_2() where proto::PbDowngradeRequest: Clone + Debug + Default + Eq + From<DowngradeOptions> + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbDowngradeRequest_action_1(a0: &proto::PbDowngradeRequest) { <proto::PbDowngradeRequest>::action(a0); }
fn proto_PbDowngradeResponse_1(x: &proto::PbDowngradeResponse) { match x { proto::PbDowngradeResponse { header: f0, version: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<String>(); } } }
fn proto_PbDowngradeResponse_2() where proto::PbDowngradeResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbEvent_1(x: &proto::PbEvent) { match x { proto::PbEvent { r#type: f0, kv: f1, prev_kv: f2 } => { f0.has_type::<i32>(); f1.has_type::<Option<proto::PbKeyValue>>(); f2.has_type::<Option<proto::PbKeyValue>>(); } } }
fn proto_PbEvent_2() where proto::PbEvent: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbEvent_set_type_1(a0: &mut proto::PbEvent, a1: EventType) -> () { <proto::PbEvent>::set_type(a0, a1) }
fn proto_PbEvent_type_1(a0: &proto::PbEvent) -> EventType { <proto::PbEvent>::r#type(a0) }
fn proto_PbHashKvRequest_1(x: &proto::PbHashKvRequest) { match x { proto::PbHashKvRequest { revision: f0 } => { f0.has_type::<i64>(); } } }
fn proto_PbHashKvRequest_2() where proto::PbHashKvRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbHashKvResponse_1(x: &proto::PbHashKvResponse) { match x { proto::PbHashKvResponse { header: f0, hash: f1, compact_revision: f2, hash_revision: f3 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<u32>(); f2.has_type::<i64>(); f3.has_type::<i64>(); } } }
fn proto_PbHashKvResponse_2() where proto::PbHashKvResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbHashRequest_1(x: &proto::PbHashRequest) { match x { proto::PbHashRequest {  } => { } } }
fn proto_PbHashRequest_2() where proto::PbHashRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbHashResponse_1(x: &proto::PbHashResponse) { match x { proto::PbHashResponse { header: f0, hash: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<u32>(); } } }
fn proto_PbHashResponse_2() where proto::PbHashResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbKeyValue_1(x: &proto::PbKeyValue) { match x { proto::PbKeyValue { key: f0, create_revision: f1, mod_revision: f2, version: f3, value: f4, lease: f5 } => { f0.has_type::<Vec<u8>>(); f1.has_type::<i64>(); f2.has_type::<i64>(); f3.has_type::<i64>(); f4.has_type::<Vec<u8>>(); f5.has_type::<i64>(); } } }
fn proto_PbKeyValue_2() where proto::PbKeyValue: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaderKey_1(x: &proto::PbLeaderKey) { match x { proto::PbLeaderKey { name: f0, key: f1, rev: f2, lease: f3 } => { f0.has_type::<Vec<u8>>(); f1.has_type::<Vec<u8>>(); f2.has_type::<i64>(); f3.has_type::<i64>(); } } }
fn proto_PbLeaderKey_2() where proto::PbLeaderKey: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaderResponse_1(x: &proto::PbLeaderResponse) { match x { proto::PbLeaderResponse { header: f0, kv: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Option<proto::PbKeyValue>>(); } } }
fn proto_PbLeaderResponse_2() where proto::PbLeaderResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaseGrantRequest_1(x: &proto::PbLeaseGrantRequest) { match x { proto::PbLeaseGrantRequest { ttl: f0, id: f1 } => { f0.has_type::<i64>(); f1.has_type::<i64>(); } } }
fn proto_PbLeaseGrantRequest_2() where proto::PbLeaseGrantRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaseGrantResponse_1(x: &proto::PbLeaseGrantResponse) { match x { proto::PbLeaseGrantResponse { header: f0, id: f1, ttl: f2, error: f3 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<i64>(); f2.has_type::<i64>(); f3.has_type::<String>(); } } }
fn proto_PbLeaseGrantResponse_2() where proto::PbLeaseGrantResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaseKeepAliveRequest_1(x: &proto::PbLeaseKeepAliveRequest) { match x { proto::PbLeaseKeepAliveRequest { id: f0 } => { f0.has_type::<i64>(); } } }
fn proto_PbLeaseKeepAliveRequest_2() where proto::PbLeaseKeepAliveRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaseKeepAliveResponse_1(x: &proto::PbLeaseKeepAliveResponse) { match x { proto::PbLeaseKeepAliveResponse { header: f0, id: f1, ttl: f2 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<i64>(); f2.has_type::<i64>(); } } }
fn proto_PbLeaseKeepAliveResponse_2() where proto::PbLeaseKeepAliveResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaseLeasesRequest_1(x: &proto::PbLeaseLeasesRequest) { match x { proto::PbLeaseLeasesRequest {  } => { } } }
fn proto_PbLeaseLeasesRequest_2() where proto::PbLeaseLeasesRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaseLeasesResponse_1(x: &proto::PbLeaseLeasesResponse) { match x { proto::PbLeaseLeasesResponse { header: f0, leases: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<proto::PbLeaseStatus>>(); } } }
fn proto_PbLeaseLeasesResponse_2() where proto::PbLeaseLeasesResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaseRevokeRequest_1(x: &proto::PbLeaseRevokeRequest) { match x { proto::PbLeaseRevokeRequest { id: f0 } => { f0.has_type::<i64>(); } } }
fn proto_PbLeaseRevokeRequest_2() where proto::PbLeaseRevokeRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaseRevokeResponse_1(x: &proto::PbLeaseRevokeResponse) { match x { proto::PbLeaseRevokeResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbLeaseRevokeResponse_2() where proto::PbLeaseRevokeResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaseStatus_1(x: &proto::PbLeaseStatus) { match x { proto::PbLeaseStatus { id: f0 } => { f0.has_type::<i64>(); } } }
fn proto_PbLeaseStatus_2() where proto::PbLeaseStatus: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaseTimeToLiveRequest_1(x: &proto::PbLeaseTimeToLiveRequest) { match x { proto::PbLeaseTimeToLiveRequest { id: f0, keys: f1 } => { f0.has_type::<i64>(); f1.has_type::<bool>(); } } }
fn proto_PbLeaseTimeToLiveRequest_2() where proto::PbLeaseTimeToLiveRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLeaseTimeToLiveResponse_1(x: &proto::PbLeaseTimeToLiveResponse) { match x { proto::PbLeaseTimeToLiveResponse { header: f0, id: f1, ttl: f2, granted_ttl: f3, keys: f4 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<i64>(); f2.has_type::<i64>(); f3.has_type::<i64>(); f4.has_type::<Vec<Vec<u8>>>(); } } }
fn proto_PbLeaseTimeToLiveResponse_2() where proto::PbLeaseTimeToLiveResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbLockResponse_1(x: &proto::PbLockResponse) { match x { proto::PbLockResponse { header: f0, key: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<u8>>(); } } }
fn proto_PbLockResponse_2() where proto::PbLockResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMemberAddRequest_1(x: &proto::PbMemberAddRequest) { match x { proto::PbMemberAddRequest { peer_ur_ls: f0, is_learner: f1 } => { f0.has_type::<Vec<String>>(); f1.has_type::<bool>(); } } }
fn proto_PbMemberAddRequest_2() where proto::PbMemberAddRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMemberAddResponse_1(x: &proto::PbMemberAddResponse) { match x { proto::PbMemberAddResponse { header: f0, member: f1, members: f2 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Option<proto::PbMember>>(); f2.has_type::<Vec<proto::PbMember>>(); } } }
fn proto_PbMemberAddResponse_2() where proto::PbMemberAddResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMemberListRequest_1(x: &proto::PbMemberListRequest) { match x { proto::PbMemberListRequest { linearizable: f0 } => { f0.has_type::<bool>(); } } }
fn proto_PbMemberListRequest_2() where proto::PbMemberListRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMemberListResponse_1(x: &proto::PbMemberListResponse) { match x { proto::PbMemberListResponse { header: f0, members: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<proto::PbMember>>(); } } }
fn proto_PbMemberListResponse_2() where proto::PbMemberListResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMemberPromoteRequest_1(x: &proto::PbMemberPromoteRequest) { match x { proto::PbMemberPromoteRequest { id: f0 } => { f0.has_type::<u64>(); } } }
fn proto_PbMemberPromoteRequest_2() where proto::PbMemberPromoteRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMemberPromoteResponse_1(x: &proto::PbMemberPromoteResponse) { match x { proto::PbMemberPromoteResponse { header: f0, members: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<proto::PbMember>>(); } } }
fn proto_PbMemberPromoteResponse_2() where proto::PbMemberPromoteResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMemberRemoveRequest_1(x: &proto::PbMemberRemoveRequest) { match x { proto::PbMemberRemoveRequest { id: f0 } => { f0.has_type::<u64>(); } } }
fn proto_PbMemberRemoveRequest_2() where proto::PbMemberRemoveRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMemberRemoveResponse_1(x: &proto::PbMemberRemoveResponse) { match x { proto::PbMemberRemoveResponse { header: f0, members: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<proto::PbMember>>(); } } }
fn proto_PbMemberRemoveResponse_2() where proto::PbMemberRemoveResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMemberUpdateRequest_1(x: &proto::PbMemberUpdateRequest) { match x { proto::PbMemberUpdateRequest { id: f0, peer_ur_ls: f1 } => { f0.has_type::<u64>(); f1.has_type::<Vec<String>>(); } } }
fn proto_PbMemberUpdateRequest_2() where proto::PbMemberUpdateRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMemberUpdateResponse_1(x: &proto::PbMemberUpdateResponse) { match x { proto::PbMemberUpdateResponse { header: f0, members: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<proto::PbMember>>(); } } }
fn proto_PbMemberUpdateResponse_2() where proto::PbMemberUpdateResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMember_1(x: &proto::PbMember) { match x { proto::PbMember { id: f0, name: f1, peer_ur_ls: f2, client_ur_ls: f3, is_learner: f4 } => { f0.has_type::<u64>(); f1.has_type::<String>(); f2.has_type::<Vec<String>>(); f3.has_type::<Vec<String>>(); f4.has_type::<bool>(); } } }
fn proto_PbMember_2() where proto::PbMember: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMoveLeaderRequest_1(x: &proto::PbMoveLeaderRequest) { match x { proto::PbMoveLeaderRequest { target_id: f0 } => { f0.has_type::<u64>(); } } }
fn proto_PbMoveLeaderRequest_2() where proto::PbMoveLeaderRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbMoveLeaderResponse_1(x: &proto::PbMoveLeaderResponse) { match x { proto::PbMoveLeaderResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbMoveLeaderResponse_2() where proto::PbMoveLeaderResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbProclaimResponse_1(x: &proto::PbProclaimResponse) { match x { proto::PbProclaimResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbProclaimResponse_2() where proto::PbProclaimResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbPutRequest_1(x: &proto::PbPutRequest) { match x { proto::PbPutRequest { key: f0, value: f1, lease: f2, prev_kv: f3, ignore_value: f4, ignore_lease: f5 } => { f0.has_type::<Vec<u8>>(); f1.has_type::<Vec<u8>>(); f2.has_type::<i64>(); f3.has_type::<bool>(); f4.has_type::<bool>(); f5.has_type::<bool>(); } } }
fn proto_PbPutRequest_2() where proto::PbPutRequest: Clone + Debug + Default + Eq + From<PutOptions> + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbPutResponse_1(x: &proto::PbPutResponse) { match x { proto::PbPutResponse { header: f0, prev_kv: f1 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Option<proto::PbKeyValue>>(); } } }
fn proto_PbPutResponse_2() where proto::PbPutResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbRangeRequest_1(x: &proto::PbRangeRequest) { match x { proto::PbRangeRequest { key: f0, range_end: f1, limit: f2, revision: f3, sort_order: f4, sort_target: f5, serializable: f6, keys_only: f7, count_only: f8, min_mod_revision: f9, max_mod_revision: f10, min_create_revision: f11, max_create_revision: f12 } => { f0.has_type::<Vec<u8>>(); f1.has_type::<Vec<u8>>(); f2.has_type::<i64>(); f3.has_type::<i64>(); f4.has_type::<i32>(); f5.has_type::<i32>(); f6.has_type::<bool>(); f7.has_type::<bool>(); f8.has_type::<bool>(); f9.has_type::<i64>(); f10.has_type::<i64>(); f11.has_type::<i64>(); f12.has_type::<i64>(); } } }
fn proto_PbRangeRequest_2() where proto::PbRangeRequest: Clone + Debug + Default + Eq + From<GetOptions> + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbRangeRequest_set_sort_order_1(a0: &mut proto::PbRangeRequest, a1: SortOrder) -> () { <proto::PbRangeRequest>::set_sort_order(a0, a1) }
fn proto_PbRangeRequest_set_sort_target_1(a0: &mut proto::PbRangeRequest, a1: SortTarget) -> () { <proto::PbRangeRequest>::set_sort_target(a0, a1) }
fn proto_PbRangeRequest_sort_order_1(a0: &proto::PbRangeRequest) -> SortOrder { <proto::PbRangeRequest>::sort_order(a0) }
fn proto_PbRangeRequest_sort_target_1(a0: &proto::PbRangeRequest) -> SortTarget { <proto::PbRangeRequest>::sort_target(a0) }
fn proto_PbRangeResponse_1(x: &proto::PbRangeResponse) { match x { proto::PbRangeResponse { header: f0, kvs: f1, more: f2, count: f3 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<Vec<proto::PbKeyValue>>(); f2.has_type::<bool>(); f3.has_type::<i64>(); } } }
fn proto_PbRangeResponse_2() where proto::PbRangeResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbRangeStreamResponse_1(x: &proto::PbRangeStreamResponse) { match x { proto::PbRangeStreamResponse { range_response: f0 } => { f0.has_type::<Option<proto::PbRangeResponse>>(); } } }
fn proto_PbRangeStreamResponse_2() where proto::PbRangeStreamResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbResignResponse_1(x: &proto::PbResignResponse) { match x { proto::PbResignResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbResignResponse_2() where proto::PbResignResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbResponseHeader_1(x: &proto::PbResponseHeader) { match x { proto::PbResponseHeader { cluster_id: f0, member_id: f1, revision: f2, raft_term: f3 } => { f0.has_type::<u64>(); f1.has_type::<u64>(); f2.has_type::<i64>(); f3.has_type::<u64>(); } } }
fn proto_PbResponseHeader_2() where proto::PbResponseHeader: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbResponseOp_1(x: &proto::PbResponseOp) { match x { proto::PbResponseOp { response: f0 } => { f0.has_type::<Option<proto::PbTxnOpResponse>>(); } } }
fn proto_PbResponseOp_2() where proto::PbResponseOp: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbSnapshotRequest_1(x: &proto::PbSnapshotRequest) { match x { proto::PbSnapshotRequest {  } => { } } }
fn proto_PbSnapshotRequest_2() where proto::PbSnapshotRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbSnapshotResponse_1(x: &proto::PbSnapshotResponse) { match x { proto::PbSnapshotResponse { header: f0, remaining_bytes: f1, blob: f2, version: f3 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<u64>(); f2.has_type::<Vec<u8>>(); f3.has_type::<String>(); } } }
fn proto_PbSnapshotResponse_2() where proto::PbSnapshotResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbStatusRequest_1(x: &proto::PbStatusRequest) { match x { proto::PbStatusRequest {  } => { } } }
fn proto_PbStatusRequest_2() where proto::PbStatusRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbStatusResponse_1(x: &proto::PbStatusResponse) { match x { proto::PbStatusResponse { header: f0, version: f1, db_size: f2, leader: f3, raft_index: f4, raft_term: f5, raft_applied_index: f6, errors: f7, db_size_in_use: f8, is_learner: f9, storage_version: f10, db_size_quota: f11, downgrade_info: f12 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<String>(); f2.has_type::<i64>(); f3.has_type::<u64>(); f4.has_type::<u64>(); f5.has_type::<u64>(); f6.has_type::<u64>(); f7.has_type::<Vec<String>>(); f8.has_type::<i64>(); f9.has_type::<bool>(); f10.has_type::<String>(); f11.has_type::<i64>(); f12.has_type::<Option<proto::PbDowngradeInfo>>(); } } }
fn proto_PbStatusResponse_2() where proto::PbStatusResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbTargetUnion_1(x: &proto::PbTargetUnion) { match x {
    proto::PbTargetUnion::Version { 0: f0 } => { f0.has_type::<i64>(); }
    proto::PbTargetUnion::CreateRevision { 0: f0 } => { f0.has_type::<i64>(); }
    proto::PbTargetUnion::ModRevision { 0: f0 } => { f0.has_type::<i64>(); }
    proto::PbTargetUnion::Value { 0: f0 } => { f0.has_type::<Vec<u8>>(); }
    proto::PbTargetUnion::Lease { 0: f0 } => { f0.has_type::<i64>(); }
} }
fn proto_PbTargetUnion_2() where proto::PbTargetUnion: Clone + Debug + Eq + Hash + PartialEq + Send + Sync + Unpin {  }
fn proto_PbTargetUnion_encode_1(a0: &proto::PbTargetUnion, a1: &mut impl bytes::BufMut) -> () { <proto::PbTargetUnion>::encode(a0, a1) }
fn proto_PbTargetUnion_encoded_len_1(a0: &proto::PbTargetUnion) -> usize { <proto::PbTargetUnion>::encoded_len(a0) }
fn proto_PbTargetUnion_merge_1(a0: &mut Option<proto::PbTargetUnion>, a1: u32, a2: prost::encoding::WireType, a3: &mut impl bytes::Buf, a4: prost::encoding::DecodeContext) -> Result<(), prost::DecodeError> { <proto::PbTargetUnion>::merge(a0, a1, a2, a3, a4) }
fn proto_PbTxnOpRequest_1(x: &proto::PbTxnOpRequest) { match x {
    proto::PbTxnOpRequest::RequestRange { 0: f0 } => { f0.has_type::<proto::PbRangeRequest>(); }
    proto::PbTxnOpRequest::RequestPut { 0: f0 } => { f0.has_type::<proto::PbPutRequest>(); }
    proto::PbTxnOpRequest::RequestDeleteRange { 0: f0 } => { f0.has_type::<proto::PbDeleteRequest>(); }
    proto::PbTxnOpRequest::RequestTxn { 0: f0 } => { f0.has_type::<proto::PbTxnRequest>(); }
} }
fn proto_PbTxnOpRequest_2() where proto::PbTxnOpRequest: Clone + Debug + From<TxnOp> + PartialEq + Send + Sync + Unpin {  }
fn proto_PbTxnOpRequest_encode_1(a0: &proto::PbTxnOpRequest, a1: &mut impl bytes::BufMut) -> () { <proto::PbTxnOpRequest>::encode(a0, a1) }
fn proto_PbTxnOpRequest_encoded_len_1(a0: &proto::PbTxnOpRequest) -> usize { <proto::PbTxnOpRequest>::encoded_len(a0) }
fn proto_PbTxnOpRequest_merge_1(a0: &mut Option<proto::PbTxnOpRequest>, a1: u32, a2: prost::encoding::WireType, a3: &mut impl bytes::Buf, a4: prost::encoding::DecodeContext) -> Result<(), prost::DecodeError> { <proto::PbTxnOpRequest>::merge(a0, a1, a2, a3, a4) }
fn proto_PbTxnOpResponse_1(x: &proto::PbTxnOpResponse) { match x {
    proto::PbTxnOpResponse::ResponseRange { 0: f0 } => { f0.has_type::<proto::PbRangeResponse>(); }
    proto::PbTxnOpResponse::ResponsePut { 0: f0 } => { f0.has_type::<proto::PbPutResponse>(); }
    proto::PbTxnOpResponse::ResponseDeleteRange { 0: f0 } => { f0.has_type::<proto::PbDeleteResponse>(); }
    proto::PbTxnOpResponse::ResponseTxn { 0: f0 } => { f0.has_type::<proto::PbTxnResponse>(); }
} }
fn proto_PbTxnOpResponse_2() where proto::PbTxnOpResponse: Clone + Debug + PartialEq + Send + Sync + Unpin {  }
fn proto_PbTxnOpResponse_encode_1(a0: &proto::PbTxnOpResponse, a1: &mut impl bytes::BufMut) -> () { <proto::PbTxnOpResponse>::encode(a0, a1) }
fn proto_PbTxnOpResponse_encoded_len_1(a0: &proto::PbTxnOpResponse) -> usize { <proto::PbTxnOpResponse>::encoded_len(a0) }
fn proto_PbTxnOpResponse_merge_1(a0: &mut Option<proto::PbTxnOpResponse>, a1: u32, a2: prost::encoding::WireType, a3: &mut impl bytes::Buf, a4: prost::encoding::DecodeContext) -> Result<(), prost::DecodeError> { <proto::PbTxnOpResponse>::merge(a0, a1, a2, a3, a4) }
fn proto_PbTxnRequestOp_1(x: &proto::PbTxnRequestOp) { match x { proto::PbTxnRequestOp { request: f0 } => { f0.has_type::<Option<proto::PbTxnOpRequest>>(); } } }
fn proto_PbTxnRequestOp_2() where proto::PbTxnRequestOp: Clone + Debug + Default + From<TxnOp> + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbTxnRequest_1(x: &proto::PbTxnRequest) { match x { proto::PbTxnRequest { compare: f0, success: f1, failure: f2 } => { f0.has_type::<Vec<proto::PbCompare>>(); f1.has_type::<Vec<proto::PbTxnRequestOp>>(); f2.has_type::<Vec<proto::PbTxnRequestOp>>(); } } }
fn proto_PbTxnRequest_2() where proto::PbTxnRequest: Clone + Debug + Default + From<Txn> + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbTxnResponse_1(x: &proto::PbTxnResponse) { match x { proto::PbTxnResponse { header: f0, succeeded: f1, responses: f2 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<bool>(); f2.has_type::<Vec<proto::PbResponseOp>>(); } } }
fn proto_PbTxnResponse_2() where proto::PbTxnResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbUnlockResponse_1(x: &proto::PbUnlockResponse) { match x { proto::PbUnlockResponse { header: f0 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); } } }
fn proto_PbUnlockResponse_2() where proto::PbUnlockResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbWatchRequestUnion_1(x: &proto::PbWatchRequestUnion) { match x {
    proto::PbWatchRequestUnion::CreateRequest { 0: f0 } => { }
    proto::PbWatchRequestUnion::CancelRequest { 0: f0 } => { }
    proto::PbWatchRequestUnion::ProgressRequest { 0: f0 } => { }
} }
fn proto_PbWatchRequestUnion_2() where proto::PbWatchRequestUnion: Clone + Debug + Eq + Hash + PartialEq + Send + Sync + Unpin {  }
fn proto_PbWatchRequestUnion_encode_1(a0: &proto::PbWatchRequestUnion, a1: &mut impl bytes::BufMut) -> () { <proto::PbWatchRequestUnion>::encode(a0, a1) }
fn proto_PbWatchRequestUnion_encoded_len_1(a0: &proto::PbWatchRequestUnion) -> usize { <proto::PbWatchRequestUnion>::encoded_len(a0) }
fn proto_PbWatchRequestUnion_merge_1(a0: &mut Option<proto::PbWatchRequestUnion>, a1: u32, a2: prost::encoding::WireType, a3: &mut impl bytes::Buf, a4: prost::encoding::DecodeContext) -> Result<(), prost::DecodeError> { <proto::PbWatchRequestUnion>::merge(a0, a1, a2, a3, a4) }
fn proto_PbWatchRequest_1(x: &proto::PbWatchRequest) { match x { proto::PbWatchRequest { request_union: f0 } => { f0.has_type::<Option<proto::PbWatchRequestUnion>>(); } } }
fn proto_PbWatchRequest_2() where proto::PbWatchRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn proto_PbWatchResponse_1(x: &proto::PbWatchResponse) { match x { proto::PbWatchResponse { header: f0, watch_id: f1, created: f2, canceled: f3, compact_revision: f4, cancel_reason: f5, fragment: f6, events: f7 } => { f0.has_type::<Option<proto::PbResponseHeader>>(); f1.has_type::<i64>(); f2.has_type::<bool>(); f3.has_type::<bool>(); f4.has_type::<i64>(); f5.has_type::<String>(); f6.has_type::<bool>(); f7.has_type::<Vec<proto::PbEvent>>(); } } }
fn proto_PbWatchResponse_2() where proto::PbWatchResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
unsafe fn KeyValue_key_str_unchecked_1<'this>(a0: &'this KeyValue) -> &'this str { unsafe { <KeyValue>::key_str_unchecked(a0) } }
unsafe fn KeyValue_value_str_unchecked_1<'this>(a0: &'this KeyValue) -> &'this str { unsafe { <KeyValue>::value_str_unchecked(a0) } }
unsafe fn LeaderKey_key_str_unchecked_1<'this>(a0: &'this LeaderKey) -> &'this str { unsafe { <LeaderKey>::key_str_unchecked(a0) } }
unsafe fn LeaderKey_name_str_unchecked_1<'this>(a0: &'this LeaderKey) -> &'this str { unsafe { <LeaderKey>::name_str_unchecked(a0) } }
unsafe fn Permission_key_str_unchecked_1<'this>(a0: &'this Permission) -> &'this str { unsafe { <Permission>::key_str_unchecked(a0) } }
unsafe fn Permission_range_end_str_unchecked_1<'this>(a0: &'this Permission) -> &'this str { unsafe { <Permission>::range_end_str_unchecked(a0) } }
}
