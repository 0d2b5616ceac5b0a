// @generated from the rustdoc JSON of the release. Do not edit.

//! Pins the API of `cetera_etcd` as released at 15e4bcb. Nothing here runs; a compile error means a breaking change.

#![allow(deprecated, non_snake_case, unused, unused_qualifications, clippy::all)]

#[rustfmt::skip]
mod api {
use cetera_etcd::*;
use std::{fmt::Debug, hash::Hash};

/// `x.has_type::<T>()` compiles only if `x` is exactly a `&T`, without coercion.
trait HasType { fn has_type<T: Same<Self> + ?Sized>(&self) {} }
impl<T: ?Sized> HasType for T {}
trait Same<T: ?Sized> {}
impl<T: ?Sized> Same<T> for T {}

const fn LeaseId_get_1(a0: LeaseId) -> i64 { <LeaseId>::get(a0) }
const fn LeaseId_new_1(a0: i64) -> LeaseId { <LeaseId>::new(a0) }
const fn raw_proto_authpb_permission_Type_is_valid_1(a0: i32) -> bool { <raw::proto::authpb::permission::Type>::is_valid(a0) }
const fn raw_proto_etcdserverpb_AlarmType_is_valid_1(a0: i32) -> bool { <raw::proto::etcdserverpb::AlarmType>::is_valid(a0) }
const fn raw_proto_etcdserverpb_alarm_request_AlarmAction_is_valid_1(a0: i32) -> bool { <raw::proto::etcdserverpb::alarm_request::AlarmAction>::is_valid(a0) }
const fn raw_proto_etcdserverpb_compare_CompareResult_is_valid_1(a0: i32) -> bool { <raw::proto::etcdserverpb::compare::CompareResult>::is_valid(a0) }
const fn raw_proto_etcdserverpb_compare_CompareTarget_is_valid_1(a0: i32) -> bool { <raw::proto::etcdserverpb::compare::CompareTarget>::is_valid(a0) }
const fn raw_proto_etcdserverpb_downgrade_request_DowngradeAction_is_valid_1(a0: i32) -> bool { <raw::proto::etcdserverpb::downgrade_request::DowngradeAction>::is_valid(a0) }
const fn raw_proto_etcdserverpb_range_request_SortOrder_is_valid_1(a0: i32) -> bool { <raw::proto::etcdserverpb::range_request::SortOrder>::is_valid(a0) }
const fn raw_proto_etcdserverpb_range_request_SortTarget_is_valid_1(a0: i32) -> bool { <raw::proto::etcdserverpb::range_request::SortTarget>::is_valid(a0) }
const fn raw_proto_etcdserverpb_watch_create_request_FilterType_is_valid_1(a0: i32) -> bool { <raw::proto::etcdserverpb::watch_create_request::FilterType>::is_valid(a0) }
const fn raw_proto_health_health_check_response_ServingStatus_is_valid_1(a0: i32) -> bool { <raw::proto::health::health_check_response::ServingStatus>::is_valid(a0) }
const fn raw_proto_mvccpb_event_EventType_is_valid_1(a0: i32) -> bool { <raw::proto::mvccpb::event::EventType>::is_valid(a0) }
const fn raw_proto_raftpb_ConfChangeTransition_is_valid_1(a0: i32) -> bool { <raw::proto::raftpb::ConfChangeTransition>::is_valid(a0) }
const fn raw_proto_raftpb_ConfChangeType_is_valid_1(a0: i32) -> bool { <raw::proto::raftpb::ConfChangeType>::is_valid(a0) }
const fn raw_proto_raftpb_EntryType_is_valid_1(a0: i32) -> bool { <raw::proto::raftpb::EntryType>::is_valid(a0) }
const fn raw_proto_raftpb_MessageType_is_valid_1(a0: i32) -> bool { <raw::proto::raftpb::MessageType>::is_valid(a0) }
const fn raw_proto_wire_bytes_key_1(a0: u8) -> u8 { raw::proto::wire::bytes_key(a0) }
const fn raw_proto_wire_grpc_unit_ns_1(a0: u8) -> Option<u64> { raw::proto::wire::grpc_unit_ns(a0) }
const fn raw_proto_wire_int_field_len_1(a0: u64) -> usize { raw::proto::wire::int_field_len(a0) }
const fn raw_proto_wire_int_key_1(a0: u8) -> u8 { raw::proto::wire::int_key(a0) }
const fn raw_proto_wire_varint_len_1(a0: u64) -> usize { raw::proto::wire::varint_len(a0) }
fn Access_1(x: &Access) { match x {
    Access::Read {  } => { }
    Access::Write {  } => { }
    Access::ReadWrite {  } => { }
} }
fn Access_2() where Access: Clone + Copy + Debug + Eq + Hash + PartialEq + Send + Sync + Unpin {  }
fn AlarmKind_1(x: &AlarmKind) { match x {
    AlarmKind::NoSpace {  } => { }
    AlarmKind::Corrupt {  } => { }
    AlarmKind::Other { 0: f0 } => { f0.has_type::<i32>(); }
    _ => {}
} }
fn AlarmKind_2() where AlarmKind: Clone + Copy + Debug + Eq + Hash + PartialEq + Send + Sync + Unpin {  }
fn Alarm_1(x: &Alarm) { match x { Alarm { member_id: f0, kind: f1 } => { f0.has_type::<u64>(); f1.has_type::<AlarmKind>(); } } }
fn Alarm_2() where Alarm: Clone + Copy + Debug + Eq + From<raw::proto::etcdserverpb::AlarmMember> + Hash + PartialEq + Send + Sync + Unpin {  }
fn Answer_1<T>(x: &Answer<T>) { x.has_type::<std::pin::Pin<Box<(dyn Future<Output = Result<T, Error>> + Send)>>>() }
fn AuthStatus_1(x: &AuthStatus) { match x { AuthStatus { enabled: f0, revision: f1 } => { f0.has_type::<bool>(); f1.has_type::<u64>(); } } }
fn AuthStatus_2() where AuthStatus: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {  }
fn Auth_1(x: &Auth) { match x { Auth { .. } => { } } }
fn Auth_2() where Auth: Clone + Debug + Send + Sync + Unpin {  }
fn Auth_add_role_1(a0: &Auth, a1: &str) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::add_role(a0, a1) }
fn Auth_add_user_1(a0: &Auth, a1: &str, a2: &str) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::add_user(a0, a1, a2) }
fn Auth_add_user_without_password_1(a0: &Auth, a1: &str) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::add_user_without_password(a0, a1) }
fn Auth_change_password_1(a0: &Auth, a1: &str, a2: &str) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::change_password(a0, a1, a2) }
fn Auth_delete_role_1(a0: &Auth, a1: &str) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::delete_role(a0, a1) }
fn Auth_delete_user_1(a0: &Auth, a1: &str) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::delete_user(a0, a1) }
fn Auth_disable_1(a0: &Auth) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::disable(a0) }
fn Auth_enable_1(a0: &Auth) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::enable(a0) }
fn Auth_grant_permission_1(a0: &Auth, a1: &str, a2: Permission) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::grant_permission(a0, a1, a2) }
fn Auth_grant_role_1(a0: &Auth, a1: &str, a2: &str) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::grant_role(a0, a1, a2) }
fn Auth_permissions_of_1(a0: &Auth, a1: &str) -> impl Future<Output = Result<Vec<Permission>, Error>> + Send { <Auth>::permissions_of(a0, a1) }
fn Auth_revoke_permission_1(a0: &Auth, a1: &str, a2: Permission) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::revoke_permission(a0, a1, a2) }
fn Auth_revoke_role_1(a0: &Auth, a1: &str, a2: &str) -> impl Future<Output = Result<(), Error>> + Send { <Auth>::revoke_role(a0, a1, a2) }
fn Auth_roles_1(a0: &Auth) -> impl Future<Output = Result<Vec<String>, Error>> + Send { <Auth>::roles(a0) }
fn Auth_roles_of_1(a0: &Auth, a1: &str) -> impl Future<Output = Result<Vec<String>, Error>> + Send { <Auth>::roles_of(a0, a1) }
fn Auth_status_1(a0: &Auth) -> impl Future<Output = Result<AuthStatus, Error>> + Send { <Auth>::status(a0) }
fn Auth_users_1(a0: &Auth) -> impl Future<Output = Result<Vec<String>, Error>> + Send { <Auth>::users(a0) }
fn Box_1() where Box<[u8]>: IntoBytes {  }
fn Box_2() where Box<str>: IntoBytes {  }
fn CacheWatch_1(x: &CacheWatch) { match x { CacheWatch { .. } => { } } }
fn CacheWatch_2() where CacheWatch: Debug + Send + Unpin + futures_core::Stream<Item = Result<Change, Error>> {  }
fn CacheWatch_next_1(a0: &mut CacheWatch) -> impl Future<Output = Option<Result<Change, Error>>> + Send { <CacheWatch>::next(a0) }
fn CacheWatch_try_next_1(a0: &mut CacheWatch) -> impl Future<Output = Result<Option<Change>, Error>> + Send { <CacheWatch>::try_next(a0) }
fn Cache_1(x: &Cache) { match x { Cache { .. } => { } } }
fn Cache_2() where Cache: Clone + Debug + Send + Sync + Unpin {  }
fn Cache_catch_up_1(a0: &Cache) -> impl Future<Output = Result<(), Error>> + Send { <Cache>::catch_up(a0) }
fn Cache_get_1(a0: &Cache, a1: impl AsRef<[u8]>) -> Option<KeyValue> { <Cache>::get(a0, a1) }
fn Cache_list_watch_1(a0: &Cache, a1: impl IntoBytes) -> CacheWatch { <Cache>::list_watch(a0, a1) }
fn Cache_prefix_1(a0: &Cache, a1: impl IntoBytes) -> GetResponse { <Cache>::prefix(a0, a1) }
fn Cache_revision_1(a0: &Cache) -> i64 { <Cache>::revision(a0) }
fn Cache_wait_for_1(a0: &Cache, a1: i64) -> impl Future<Output = Result<(), Error>> + Send { <Cache>::wait_for(a0, a1) }
fn Cache_watch_from_1(a0: &Cache, a1: impl IntoBytes, a2: i64) -> CacheWatch { <Cache>::watch_from(a0, a1, a2) }
fn Change_1(x: &Change) { match x {
    Change::All { 0: f0 } => { f0.has_type::<GetResponse>(); }
    Change::Put { 0: f0 } => { f0.has_type::<KeyValue>(); }
    Change::Delete { 0: f0 } => { f0.has_type::<KeyValue>(); }
} }
fn Change_2() where Change: Clone + Debug + Eq + From<Event> + PartialEq + Send + Sync + Unpin {  }
fn Change_apply_1(a0: Change, a1: &mut std::collections::BTreeMap<bytes::Bytes, KeyValue>) -> () { <Change>::apply(a0, a1) }
fn ClientBuilder_1(x: &ClientBuilder) { match x { ClientBuilder { .. } => { } } }
fn ClientBuilder_2() where ClientBuilder: Clone + Debug + Send + Sync + Unpin {  }
fn ClientBuilder_build_1(a0: ClientBuilder) -> Result<Client, Error> { <ClientBuilder>::build(a0) }
fn ClientBuilder_dial_timeout_1(a0: ClientBuilder, a1: std::time::Duration) -> ClientBuilder { <ClientBuilder>::dial_timeout(a0, a1) }
fn ClientBuilder_keep_alive_1(a0: ClientBuilder, a1: std::time::Duration, a2: std::time::Duration) -> ClientBuilder { <ClientBuilder>::keep_alive(a0, a1, a2) }
fn ClientBuilder_max_receive_bytes_1(a0: ClientBuilder, a1: usize) -> ClientBuilder { <ClientBuilder>::max_receive_bytes(a0, a1) }
fn ClientBuilder_max_send_bytes_1(a0: ClientBuilder, a1: usize) -> ClientBuilder { <ClientBuilder>::max_send_bytes(a0, a1) }
fn ClientBuilder_on_failed_attempt_1(a0: ClientBuilder, a1: Listener) -> ClientBuilder { <ClientBuilder>::on_failed_attempt(a0, a1) }
fn ClientBuilder_sync_every_1(a0: ClientBuilder, a1: std::time::Duration) -> ClientBuilder { <ClientBuilder>::sync_every(a0, a1) }
fn ClientBuilder_timeout_1(a0: ClientBuilder, a1: std::time::Duration) -> ClientBuilder { <ClientBuilder>::timeout(a0, a1) }
fn ClientBuilder_tls_1(a0: ClientBuilder, a1: Tls) -> ClientBuilder { <ClientBuilder>::tls(a0, a1) }
fn ClientBuilder_token_1(a0: ClientBuilder, a1: impl Into<String>) -> ClientBuilder { <ClientBuilder>::token(a0, a1) }
fn ClientBuilder_user_1(a0: ClientBuilder, a1: impl Into<String>, a2: impl Into<String>) -> ClientBuilder { <ClientBuilder>::user(a0, a1, a2) }
fn ClientBuilder_wait_for_connection_1(a0: ClientBuilder) -> ClientBuilder { <ClientBuilder>::wait_for_connection(a0) }
fn Client_1(x: &Client) { match x { Client { .. } => { } } }
fn Client_2() where Client: Clone + Debug + Send + Sync + Unpin {  }
fn Client_add_learner_1(a0: &Client, a1: impl Endpoints) -> impl Future<Output = Result<Member, Error>> { <Client>::add_learner(a0, a1) }
fn Client_add_member_1(a0: &Client, a1: impl Endpoints) -> impl Future<Output = Result<Member, Error>> { <Client>::add_member(a0, a1) }
fn Client_alarms_1(a0: &Client) -> impl Future<Output = Result<Vec<Alarm>, Error>> + Send { <Client>::alarms(a0) }
fn Client_auth_1(a0: &Client) -> Auth { <Client>::auth(a0) }
fn Client_builder_1(a0: impl Endpoints) -> ClientBuilder { <Client>::builder(a0) }
fn Client_cache_1(a0: &Client, a1: impl IntoBytes) -> impl Future<Output = Result<Cache, Error>> { <Client>::cache(a0, a1) }
fn Client_call_raw_1<Q, S>(a0: &Client, a1: raw::proto::services::MethodId, a2: raw::Repeat, a3: &Q) -> impl Future<Output = Result<S, raw::Status>> where Q: prost::Message, S: prost::Message + Default { <Client>::call_raw::<Q, S>(a0, a1, a2, a3) }
fn Client_cancel_downgrade_1(a0: &Client) -> impl Future<Output = Result<String, Error>> + Send { <Client>::cancel_downgrade(a0) }
fn Client_compact_1(a0: &Client, a1: i64) -> impl Future<Output = Result<(), Error>> + Send { <Client>::compact(a0, a1) }
fn Client_compact_physically_1(a0: &Client, a1: i64) -> impl Future<Output = Result<(), Error>> + Send { <Client>::compact_physically(a0, a1) }
fn Client_delete_1(a0: &Client, a1: impl IntoBytes) -> Delete<Client> { <Client>::delete(a0, a1) }
fn Client_disarm_1(a0: &Client, a1: Alarm) -> impl Future<Output = Result<(), Error>> + Send { <Client>::disarm(a0, a1) }
fn Client_downgrade_1(a0: &Client, a1: &str) -> impl Future<Output = Result<String, Error>> + Send { <Client>::downgrade(a0, a1) }
fn Client_election_1(a0: &Client, a1: impl IntoBytes) -> concurrency::Election { <Client>::election(a0, a1) }
fn Client_endpoints_1(a0: &Client) -> Vec<String> { <Client>::endpoints(a0) }
fn Client_execute_1<O>(a0: &Client, a1: O) -> impl Future<Output = Result<O::Response, Error>> where O: Operation { <Client>::execute::<O>(a0, a1) }
fn Client_get_1(a0: &Client, a1: impl IntoBytes) -> Get<Client> { <Client>::get(a0, a1) }
fn Client_grant_lease_1(a0: &Client, a1: std::time::Duration) -> impl Future<Output = Result<LeaseId, Error>> + Send { <Client>::grant_lease(a0, a1) }
fn Client_grant_lease_as_1(a0: &Client, a1: impl Into<LeaseId>, a2: std::time::Duration) -> impl Future<Output = Result<LeaseId, Error>> { <Client>::grant_lease_as(a0, a1, a2) }
fn Client_keep_lease_1(a0: &Client, a1: impl Into<LeaseId>) -> impl Future<Output = Result<Lease, Error>> { <Client>::keep_lease(a0, a1) }
fn Client_kubernetes_1(a0: &Client) -> Kubernetes { <Client>::kubernetes(a0) }
fn Client_lease_1(a0: &Client, a1: std::time::Duration) -> impl Future<Output = Result<Lease, Error>> + Send { <Client>::lease(a0, a1) }
fn Client_leases_1(a0: &Client) -> impl Future<Output = Result<Vec<LeaseId>, Error>> + Send { <Client>::leases(a0) }
fn Client_leasing_1(a0: &Client, a1: impl IntoBytes, a2: std::time::Duration) -> impl Future<Output = Result<Client, Error>> { <Client>::leasing(a0, a1, a2) }
fn Client_list_watch_1(a0: &Client, a1: impl IntoBytes) -> ListWatch { <Client>::list_watch(a0, a1) }
fn Client_log_in_raw_1(a0: &Client) -> impl Future<Output = Result<(), raw::Status>> + Send { <Client>::log_in_raw(a0) }
fn Client_member_at_1(a0: &Client, a1: &str) -> Result<MemberClient, Error> { <Client>::member_at(a0, a1) }
fn Client_members_1(a0: &Client) -> Members { <Client>::members(a0) }
fn Client_mirror_1(a0: &Client, a1: impl IntoBytes) -> impl Future<Output = Result<Mirror, Error>> { <Client>::mirror(a0, a1) }
fn Client_mirror_from_1(a0: &Client, a1: impl IntoBytes, a2: i64) -> Mirror { <Client>::mirror_from(a0, a1, a2) }
fn Client_move_leader_1(a0: &Client, a1: u64) -> impl Future<Output = Result<(), Error>> + Send { <Client>::move_leader(a0, a1) }
fn Client_mutex_1(a0: &Client, a1: impl IntoBytes) -> concurrency::Mutex { <Client>::mutex(a0, a1) }
fn Client_namespace_1(a0: &Client, a1: impl IntoBytes) -> Client { <Client>::namespace(a0, a1) }
fn Client_new_1(a0: impl Endpoints) -> Result<Client, Error> { <Client>::new(a0) }
fn Client_ordered_1(a0: &Client) -> Client { <Client>::ordered(a0) }
fn Client_promote_member_1(a0: &Client, a1: u64) -> impl Future<Output = Result<(), Error>> + Send { <Client>::promote_member(a0, a1) }
fn Client_put_1(a0: &Client, a1: impl IntoBytes, a2: impl IntoBytes) -> Put<Client> { <Client>::put(a0, a1, a2) }
fn Client_remove_member_1(a0: &Client, a1: u64) -> impl Future<Output = Result<(), Error>> + Send { <Client>::remove_member(a0, a1) }
fn Client_renew_lease_1(a0: &Client, a1: impl Into<LeaseId>) -> impl Future<Output = Result<Renewal, Error>> { <Client>::renew_lease(a0, a1) }
fn Client_require_leader_1(a0: &Client) -> Client { <Client>::require_leader(a0) }
fn Client_revoke_lease_1(a0: &Client, a1: impl Into<LeaseId>) -> impl Future<Output = Result<(), Error>> { <Client>::revoke_lease(a0, a1) }
fn Client_service_1(a0: &Client, a1: impl Into<String>) -> Service { <Client>::service(a0, a1) }
fn Client_set_endpoints_1(a0: &Client, a1: impl Endpoints) -> Result<(), Error> { <Client>::set_endpoints(a0, a1) }
fn Client_stm_1(a0: &Client) -> concurrency::Stm { <Client>::stm(a0) }
fn Client_stream_raw_1<Q, S>(a0: &Client, a1: raw::proto::services::MethodId) -> impl Future<Output = Result<raw::RawStream<Q, S>, raw::Status>> where Q: prost::Message, S: prost::Message + Default { <Client>::stream_raw::<Q, S>(a0, a1) }
fn Client_sync_1(a0: &Client) -> impl Future<Output = Result<(), Error>> + Send { <Client>::sync(a0) }
fn Client_time_to_live_1(a0: &Client, a1: impl Into<LeaseId>) -> impl Future<Output = Result<TimeToLive, Error>> { <Client>::time_to_live(a0, a1) }
fn Client_txn_1(a0: &Client) -> Txn<Client> { <Client>::txn(a0) }
fn Client_update_member_1(a0: &Client, a1: u64, a2: impl Endpoints) -> impl Future<Output = Result<(), Error>> { <Client>::update_member(a0, a1, a2) }
fn Client_validate_downgrade_1(a0: &Client, a1: &str) -> impl Future<Output = Result<String, Error>> + Send { <Client>::validate_downgrade(a0, a1) }
fn Client_watch_1(a0: &Client, a1: impl IntoBytes) -> Watch { <Client>::watch(a0, a1) }
fn Client_with_timeout_1(a0: &Client, a1: impl Into<Option<std::time::Duration>>) -> Client { <Client>::with_timeout(a0, a1) }
fn Client_with_token_raw_1(a0: &Client, a1: Option<&str>) -> Client { <Client>::with_token_raw(a0, a1) }
fn Code_1(x: &Code) { match x {
    Code::Ok {  } => { }
    Code::Canceled {  } => { }
    Code::Unknown {  } => { }
    Code::InvalidArgument {  } => { }
    Code::DeadlineExceeded {  } => { }
    Code::NotFound {  } => { }
    Code::AlreadyExists {  } => { }
    Code::PermissionDenied {  } => { }
    Code::ResourceExhausted {  } => { }
    Code::FailedPrecondition {  } => { }
    Code::Aborted {  } => { }
    Code::OutOfRange {  } => { }
    Code::Unimplemented {  } => { }
    Code::Internal {  } => { }
    Code::Unavailable {  } => { }
    Code::DataLoss {  } => { }
    Code::Unauthenticated {  } => { }
} }
fn Code_2() where Code: Clone + Copy + Debug + Eq + Hash + PartialEq + Send + Sync + Unpin + std::fmt::Display {  }
fn Code_from_number_1(a0: u32) -> Code { <Code>::from_number(a0) }
fn Comparable_1<T>(x: &Comparable<T>) { match x { Comparable { .. } => { } } }
fn Comparable_2<T>() { fn check<T>() where Comparable<T>: Send + Sync + Unpin {} check::<T>() }
fn Comparable_3<T>() where T: Debug { fn check<T>() where T: Debug, Comparable<T>: Debug {} check::<T>() }
fn Comparable_eq_1(a0: Comparable<i64>, a1: i64) -> Compare { <Comparable<i64>>::eq(a0, a1) }
fn Comparable_eq_2(a0: Comparable<LeaseId>, a1: impl Into<LeaseId>) -> Compare { <Comparable<LeaseId>>::eq(a0, a1) }
fn Comparable_eq_3(a0: Comparable<bytes::Bytes>, a1: impl IntoBytes) -> Compare { <Comparable<bytes::Bytes>>::eq(a0, a1) }
fn Comparable_gt_1(a0: Comparable<i64>, a1: i64) -> Compare { <Comparable<i64>>::gt(a0, a1) }
fn Comparable_gt_2(a0: Comparable<LeaseId>, a1: impl Into<LeaseId>) -> Compare { <Comparable<LeaseId>>::gt(a0, a1) }
fn Comparable_gt_3(a0: Comparable<bytes::Bytes>, a1: impl IntoBytes) -> Compare { <Comparable<bytes::Bytes>>::gt(a0, a1) }
fn Comparable_lt_1(a0: Comparable<i64>, a1: i64) -> Compare { <Comparable<i64>>::lt(a0, a1) }
fn Comparable_lt_2(a0: Comparable<LeaseId>, a1: impl Into<LeaseId>) -> Compare { <Comparable<LeaseId>>::lt(a0, a1) }
fn Comparable_lt_3(a0: Comparable<bytes::Bytes>, a1: impl IntoBytes) -> Compare { <Comparable<bytes::Bytes>>::lt(a0, a1) }
fn Comparable_ne_1(a0: Comparable<i64>, a1: i64) -> Compare { <Comparable<i64>>::ne(a0, a1) }
fn Comparable_ne_2(a0: Comparable<LeaseId>, a1: impl Into<LeaseId>) -> Compare { <Comparable<LeaseId>>::ne(a0, a1) }
fn Comparable_ne_3(a0: Comparable<bytes::Bytes>, a1: impl IntoBytes) -> Compare { <Comparable<bytes::Bytes>>::ne(a0, a1) }
fn Compare_1(x: &Compare) { match x { Compare { .. } => { } } }
fn Compare_2() where Compare: Clone + Debug + PartialEq + Send + Sync + Unpin {  }
fn Compare_create_revision_1(a0: impl IntoBytes) -> Comparable<i64> { <Compare>::create_revision(a0) }
fn Compare_exists_1(a0: impl IntoBytes) -> Compare { <Compare>::exists(a0) }
fn Compare_lease_1(a0: impl IntoBytes) -> Comparable<LeaseId> { <Compare>::lease(a0) }
fn Compare_missing_1(a0: impl IntoBytes) -> Compare { <Compare>::missing(a0) }
fn Compare_mod_revision_1(a0: impl IntoBytes) -> Comparable<i64> { <Compare>::mod_revision(a0) }
fn Compare_prefix_1(a0: Compare) -> Compare { <Compare>::prefix(a0) }
fn Compare_range_1(a0: Compare, a1: impl IntoBytes) -> Compare { <Compare>::range(a0, a1) }
fn Compare_value_1(a0: impl IntoBytes) -> Comparable<bytes::Bytes> { <Compare>::value(a0) }
fn Compare_version_1(a0: impl IntoBytes) -> Comparable<i64> { <Compare>::version(a0) }
fn DeleteResponse_1(x: &DeleteResponse) { match x { DeleteResponse { header: f0, deleted: f1, previous: f2 } => { f0.has_type::<Header>(); f1.has_type::<i64>(); f2.has_type::<Vec<KeyValue>>(); } } }
fn DeleteResponse_2() where DeleteResponse: Clone + Debug + Default + Eq + From<raw::proto::etcdserverpb::DeleteRangeResponse> + PartialEq + Send + Sync + Unpin {  }
fn DeleteResponse_revision_1(a0: &DeleteResponse) -> i64 { <DeleteResponse>::revision(a0) }
fn Delete_10() where Delete: Operation<Response = DeleteResponse> {  }
fn Delete_1<C>(x: &Delete<C>) { match x { Delete { .. } => { } } }
fn Delete_2<C>() where C: Send { fn check<C>() where C: Send, Delete<C>: Send {} check::<C>() }
fn Delete_3<C>() where C: Sync { fn check<C>() where C: Sync, Delete<C>: Sync {} check::<C>() }
fn Delete_4<C>() where C: Unpin { fn check<C>() where C: Unpin, Delete<C>: Unpin {} check::<C>() }
fn Delete_5() where Delete<Client>: std::future::IntoFuture<Output = Result<DeleteResponse, Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = Result<DeleteResponse, Error>> + Send)>>> {  }
fn Delete_6<C>() where C: Clone { fn check<C>() where C: Clone, Delete<C>: Clone {} check::<C>() }
fn Delete_7<C>() where C: Debug { fn check<C>() where C: Debug, Delete<C>: Debug {} check::<C>() }
fn Delete_8<C>() where C: Default { fn check<C>() where C: Default, Delete<C>: Default {} check::<C>() }
fn Delete_9<C>() where C: PartialEq { fn check<C>() where C: PartialEq, Delete<C>: PartialEq {} check::<C>() }
fn Delete_from_key_1<C>(a0: Delete<C>) -> Delete<C> { <Delete<C>>::from_key(a0) }
fn Delete_new_1(a0: impl IntoBytes) -> Delete { <Delete>::new(a0) }
fn Delete_prefix_1<C>(a0: Delete<C>) -> Delete<C> { <Delete<C>>::prefix(a0) }
fn Delete_prev_kv_1<C>(a0: Delete<C>) -> Delete<C> { <Delete<C>>::prev_kv(a0) }
fn Delete_range_1<C>(a0: Delete<C>, a1: impl IntoBytes) -> Delete<C> { <Delete<C>>::range(a0, a1) }
fn Endpoints_1() { struct Own<T>(T); impl<T> Endpoints for Own<T> where Self:  { fn addresses(self: Self) -> Vec<String> { loop {} } } }
fn Error_1(x: &Error) { match x {
    Error::EmptyKey {  } => { }
    Error::KeyNotFound {  } => { }
    Error::ValueProvided {  } => { }
    Error::LeaseProvided {  } => { }
    Error::TooManyOps {  } => { }
    Error::DuplicateKey {  } => { }
    Error::InvalidClientApiVersion {  } => { }
    Error::InvalidSortOption {  } => { }
    Error::FutureRevision {  } => { }
    Error::NoSpace {  } => { }
    Error::LeaseNotFound {  } => { }
    Error::LeaseExists {  } => { }
    Error::LeaseTtlTooLarge {  } => { }
    Error::WatchCanceled {  } => { }
    Error::MemberExists {  } => { }
    Error::PeerUrlExists {  } => { }
    Error::MemberNotEnoughStarted {  } => { }
    Error::MemberBadUrls {  } => { }
    Error::MemberNotFound {  } => { }
    Error::MemberNotLearner {  } => { }
    Error::LearnerNotReady {  } => { }
    Error::TooManyLearners {  } => { }
    Error::ClusterIdMismatch {  } => { }
    Error::RequestTooLarge {  } => { }
    Error::TooManyRequests {  } => { }
    Error::RootUserNotExist {  } => { }
    Error::RootRoleNotExist {  } => { }
    Error::UserExists {  } => { }
    Error::UserEmpty {  } => { }
    Error::UserNotFound {  } => { }
    Error::RoleExists {  } => { }
    Error::RoleNotFound {  } => { }
    Error::RoleEmpty {  } => { }
    Error::AuthFailed {  } => { }
    Error::PermissionNotGiven {  } => { }
    Error::PermissionDenied {  } => { }
    Error::RoleNotGranted {  } => { }
    Error::PermissionNotGranted {  } => { }
    Error::AuthNotEnabled {  } => { }
    Error::InvalidAuthToken {  } => { }
    Error::InvalidAuthManagement {  } => { }
    Error::AuthOldRevision {  } => { }
    Error::NoLeader {  } => { }
    Error::NotLeader {  } => { }
    Error::LeaderChanged {  } => { }
    Error::NotCapable {  } => { }
    Error::Stopped {  } => { }
    Error::Timeout {  } => { }
    Error::TimeoutLeaderFailed {  } => { }
    Error::TimeoutConnectionLost {  } => { }
    Error::TimeoutWaitingForApply {  } => { }
    Error::Unhealthy {  } => { }
    Error::Corrupt {  } => { }
    Error::NotSupportedForLearner {  } => { }
    Error::BadLeaderTransferee {  } => { }
    Error::WrongDowngradeVersionFormat {  } => { }
    Error::InvalidDowngradeTargetVersion {  } => { }
    Error::ClusterVersionUnavailable {  } => { }
    Error::DowngradeInProcess {  } => { }
    Error::NoInflightDowngrade {  } => { }
    Error::Canceled {  } => { }
    Error::Compacted { revision: f0 } => { f0.has_type::<i64>(); }
    Error::DeadlineExceeded {  } => { }
    Error::Unreachable { cause: f0 } => { f0.has_type::<String>(); }
    Error::Disconnected { cause: f0 } => { f0.has_type::<String>(); }
    Error::Invalid { 0: f0 } => { f0.has_type::<String>(); }
    Error::File { cause: f0 } => { f0.has_type::<String>(); }
    Error::DamagedSnapshot {  } => { }
    Error::LeaseLost {  } => { }
    Error::Locked {  } => { }
    Error::NotElected {  } => { }
    Error::NoElected {  } => { }
    Error::BarrierFull {  } => { }
    Error::Status { code: f0, message: f1 } => { f0.has_type::<Code>(); f1.has_type::<String>(); }
    _ => {}
} }
fn Error_2() where Error: Clone + Debug + Eq + From<LeaseLost> + From<raw::Status> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Display {  }
fn Error_is_transient_1(a0: &Error) -> bool { <Error>::is_transient(a0) }
fn Event_1(x: &Event) { match x {
    Event::Put { 0: f0 } => { f0.has_type::<KeyValue>(); }
    Event::Delete { 0: f0 } => { f0.has_type::<KeyValue>(); }
} }
fn Event_2() where Event: Clone + Debug + Eq + From<raw::proto::mvccpb::Event> + PartialEq + Send + Sync + Unpin {  }
fn Event_is_create_1(a0: &Event) -> bool { <Event>::is_create(a0) }
fn Event_is_modify_1(a0: &Event) -> bool { <Event>::is_modify(a0) }
fn Event_kv_1<'this>(a0: &'this Event) -> &'this KeyValue { <Event>::kv(a0) }
fn Event_revision_1(a0: &Event) -> i64 { <Event>::revision(a0) }
fn F_1<F>() where F: std::future::IntoFuture { fn check<F>() where F: std::future::IntoFuture, F: blocking::Wait {} check::<F>() }
fn FailedAttempt_1<'a>(x: &FailedAttempt<'a>) { match x { FailedAttempt { endpoint: f0, method: f1, attempt: f2, status: f3, .. } => { f0.has_type::<&'a str>(); f1.has_type::<&'static str>(); f2.has_type::<u32>(); f3.has_type::<&'a raw::Status>(); } } }
fn FailedAttempt_2<'a>() { fn check<'a>() where FailedAttempt<'a>: Debug + Send + Sync + Unpin {} check() }
fn GetResponse_1(x: &GetResponse) { match x { GetResponse { header: f0, kvs: f1, count: f2, more: f3 } => { f0.has_type::<Header>(); f1.has_type::<Vec<KeyValue>>(); f2.has_type::<i64>(); f3.has_type::<bool>(); } } }
fn GetResponse_2() where GetResponse: Clone + Debug + Default + Eq + From<raw::proto::etcdserverpb::RangeResponse> + IntoIterator<Item = KeyValue, IntoIter = std::vec::IntoIter<KeyValue>> + PartialEq + Send + Sync + Unpin {  }
fn GetResponse_3<'a>() { fn check<'a>() where &'a GetResponse: IntoIterator<Item = &'a KeyValue, IntoIter = std::slice::Iter<'a, KeyValue>> {} check() }
fn GetResponse_first_1<'this>(a0: &'this GetResponse) -> Option<&'this KeyValue> { <GetResponse>::first(a0) }
fn GetResponse_is_empty_1(a0: &GetResponse) -> bool { <GetResponse>::is_empty(a0) }
fn GetResponse_iter_1<'this>(a0: &'this GetResponse) -> std::slice::Iter<'this, KeyValue> { <GetResponse>::iter(a0) }
fn GetResponse_revision_1(a0: &GetResponse) -> i64 { <GetResponse>::revision(a0) }
fn Get_10() where Get: Operation<Response = GetResponse> {  }
fn Get_1<C>(x: &Get<C>) { match x { Get { .. } => { } } }
fn Get_2<C>() where C: Send { fn check<C>() where C: Send, Get<C>: Send {} check::<C>() }
fn Get_3<C>() where C: Sync { fn check<C>() where C: Sync, Get<C>: Sync {} check::<C>() }
fn Get_4<C>() where C: Unpin { fn check<C>() where C: Unpin, Get<C>: Unpin {} check::<C>() }
fn Get_5() where Get<Client>: std::future::IntoFuture<Output = Result<GetResponse, Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = Result<GetResponse, Error>> + Send)>>> {  }
fn Get_6<C>() where C: Clone { fn check<C>() where C: Clone, Get<C>: Clone {} check::<C>() }
fn Get_7<C>() where C: Debug { fn check<C>() where C: Debug, Get<C>: Debug {} check::<C>() }
fn Get_8<C>() where C: Default { fn check<C>() where C: Default, Get<C>: Default {} check::<C>() }
fn Get_9<C>() where C: PartialEq { fn check<C>() where C: PartialEq, Get<C>: PartialEq {} check::<C>() }
fn Get_count_only_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::count_only(a0) }
fn Get_descending_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::descending(a0) }
fn Get_first_created_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::first_created(a0) }
fn Get_first_key_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::first_key(a0) }
fn Get_first_modified_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::first_modified(a0) }
fn Get_from_key_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::from_key(a0) }
fn Get_keys_only_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::keys_only(a0) }
fn Get_last_created_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::last_created(a0) }
fn Get_last_key_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::last_key(a0) }
fn Get_last_modified_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::last_modified(a0) }
fn Get_limit_1<C>(a0: Get<C>, a1: i64) -> Get<C> { <Get<C>>::limit(a0, a1) }
fn Get_max_create_revision_1<C>(a0: Get<C>, a1: i64) -> Get<C> { <Get<C>>::max_create_revision(a0, a1) }
fn Get_max_mod_revision_1<C>(a0: Get<C>, a1: i64) -> Get<C> { <Get<C>>::max_mod_revision(a0, a1) }
fn Get_min_create_revision_1<C>(a0: Get<C>, a1: i64) -> Get<C> { <Get<C>>::min_create_revision(a0, a1) }
fn Get_min_mod_revision_1<C>(a0: Get<C>, a1: i64) -> Get<C> { <Get<C>>::min_mod_revision(a0, a1) }
fn Get_new_1(a0: impl IntoBytes) -> Get { <Get>::new(a0) }
fn Get_pages_1(a0: Get<Client>, a1: i64) -> Pages { <Get<Client>>::pages(a0, a1) }
fn Get_prefix_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::prefix(a0) }
fn Get_range_1<C>(a0: Get<C>, a1: impl IntoBytes) -> Get<C> { <Get<C>>::range(a0, a1) }
fn Get_revision_1<C>(a0: Get<C>, a1: i64) -> Get<C> { <Get<C>>::revision(a0, a1) }
fn Get_serializable_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::serializable(a0) }
fn Get_sort_by_create_revision_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::sort_by_create_revision(a0) }
fn Get_sort_by_key_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::sort_by_key(a0) }
fn Get_sort_by_mod_revision_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::sort_by_mod_revision(a0) }
fn Get_sort_by_value_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::sort_by_value(a0) }
fn Get_sort_by_version_1<C>(a0: Get<C>) -> Get<C> { <Get<C>>::sort_by_version(a0) }
fn Get_stream_1(a0: Get<Client>) -> KeyValues { <Get<Client>>::stream(a0) }
fn HashKv_1(x: &HashKv) { match x { HashKv { header: f0, hash: f1, compact_revision: f2, hash_revision: f3 } => { f0.has_type::<Header>(); f1.has_type::<u32>(); f2.has_type::<i64>(); f3.has_type::<i64>(); } } }
fn HashKv_2() where HashKv: Clone + Copy + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {  }
fn Header_1(x: &Header) { match x { Header { cluster_id: f0, member_id: f1, revision: f2, raft_term: f3 } => { f0.has_type::<u64>(); f1.has_type::<u64>(); f2.has_type::<i64>(); f3.has_type::<u64>(); } } }
fn Header_2() where Header: Clone + Copy + Debug + Default + Eq + From<Option<raw::proto::etcdserverpb::ResponseHeader>> + PartialEq + Send + Sync + Unpin {  }
fn Instance_1(x: &Instance) { match x { Instance { id: f0, address: f1, metadata: f2 } => { f0.has_type::<String>(); f1.has_type::<String>(); f2.has_type::<serde_json::Value>(); } } }
fn Instance_2() where Instance: Clone + Debug + Eq + From<&'static str> + From<String> + PartialEq + Send + Sync + Unpin + std::fmt::Display {  }
fn Instance_metadata_1(a0: Instance, a1: impl Into<serde_json::Value>) -> Instance { <Instance>::metadata(a0, a1) }
fn Instance_new_1(a0: impl Into<String>) -> Instance { <Instance>::new(a0) }
fn IntoBytes_1() { struct Own<T>(T); impl<T> IntoBytes for Own<T> where Self:  { fn into_bytes(self: Self) -> bytes::Bytes { loop {} } } }
fn KeyValue_1(x: &KeyValue) { match x { KeyValue { key: f0, value: f1, create_revision: f2, mod_revision: f3, version: f4, lease: f5, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<i64>(); f3.has_type::<i64>(); f4.has_type::<i64>(); f5.has_type::<Option<LeaseId>>(); } } }
fn KeyValue_2() where KeyValue: Clone + Debug + Default + Eq + From<raw::proto::mvccpb::KeyValue> + PartialEq + Send + Sync + Unpin {  }
fn KeyValue_key_str_1<'this>(a0: &'this KeyValue) -> std::borrow::Cow<'this, str> { <KeyValue>::key_str(a0) }
fn KeyValue_previous_1<'this>(a0: &'this KeyValue) -> Option<&'this KeyValue> { <KeyValue>::previous(a0) }
fn KeyValue_value_str_1<'this>(a0: &'this KeyValue) -> std::borrow::Cow<'this, str> { <KeyValue>::value_str(a0) }
fn KeyValues_1(x: &KeyValues) { match x { KeyValues { .. } => { } } }
fn KeyValues_2() where KeyValues: Debug + Send + Unpin + futures_core::Stream<Item = Result<KeyValue, Error>> {  }
fn KeyValues_next_1(a0: &mut KeyValues) -> impl Future<Output = Option<Result<KeyValue, Error>>> + Send { <KeyValues>::next(a0) }
fn KeyValues_revision_1(a0: &KeyValues) -> i64 { <KeyValues>::revision(a0) }
fn KeyValues_try_next_1(a0: &mut KeyValues) -> impl Future<Output = Result<Option<KeyValue>, Error>> + Send { <KeyValues>::try_next(a0) }
fn Kubernetes_1(x: &Kubernetes) { match x { Kubernetes { .. } => { } } }
fn Kubernetes_2() where Kubernetes: Clone + Debug + Send + Sync + Unpin {  }
fn Kubernetes_count_1(a0: &Kubernetes, a1: impl IntoBytes) -> impl Future<Output = Result<i64, Error>> { <Kubernetes>::count(a0, a1) }
fn Kubernetes_delete_1(a0: &Kubernetes, a1: impl IntoBytes, a2: i64) -> Optimistic { <Kubernetes>::delete(a0, a1, a2) }
fn Kubernetes_get_1(a0: &Kubernetes, a1: impl IntoBytes) -> Get<Client> { <Kubernetes>::get(a0, a1) }
fn Kubernetes_list_1(a0: &Kubernetes, a1: impl IntoBytes) -> Get<Client> { <Kubernetes>::list(a0, a1) }
fn Kubernetes_list_from_1(a0: &Kubernetes, a1: impl IntoBytes, a2: impl IntoBytes) -> Get<Client> { <Kubernetes>::list_from(a0, a1, a2) }
fn Kubernetes_put_1(a0: &Kubernetes, a1: Put, a2: i64) -> Optimistic { <Kubernetes>::put(a0, a1, a2) }
fn LeaseId_1(x: &LeaseId) { match x { LeaseId { .. } => { } } }
fn LeaseId_2() where LeaseId: Clone + Copy + Debug + Default + Eq + From<&'static Lease> + From<&'static concurrency::Session> + From<i64> + Hash + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Display + std::fmt::LowerHex + std::str::FromStr<Err = std::num::ParseIntError> {  }
fn LeaseLost_1(x: &LeaseLost) { match x {
    LeaseLost::Ended {  } => { }
    LeaseLost::NotRenewed {  } => { }
    LeaseLost::Refused { 0: f0 } => { f0.has_type::<Error>(); }
} }
fn LeaseLost_2() where LeaseLost: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Display {  }
fn Lease_1(x: &Lease) { match x { Lease { .. } => { } } }
fn Lease_2() where Lease: Debug + Send + Sync + Unpin {  }
fn Lease_id_1(a0: &Lease) -> LeaseId { <Lease>::id(a0) }
fn Lease_is_alive_1(a0: &Lease) -> bool { <Lease>::is_alive(a0) }
fn Lease_lost_1(a0: &Lease) -> impl Future<Output = LeaseLost> + Send { <Lease>::lost(a0) }
fn Lease_renewal_1(a0: &Lease) -> Renewal { <Lease>::renewal(a0) }
fn Lease_renewals_1(a0: &Lease) -> Renewals { <Lease>::renewals(a0) }
fn Lease_revoke_1(a0: &Lease) -> impl Future<Output = Result<(), Error>> + Send { <Lease>::revoke(a0) }
fn Lease_ttl_1(a0: &Lease) -> std::time::Duration { <Lease>::ttl(a0) }
fn ListWatch_1(x: &ListWatch) { match x { ListWatch { .. } => { } } }
fn ListWatch_2() where ListWatch: Debug + Send + Unpin + futures_core::Stream<Item = Result<Change, Error>> {  }
fn ListWatch_next_1(a0: &mut ListWatch) -> impl Future<Output = Option<Result<Change, Error>>> + Send { <ListWatch>::next(a0) }
fn ListWatch_revision_1(a0: &ListWatch) -> i64 { <ListWatch>::revision(a0) }
fn ListWatch_try_next_1(a0: &mut ListWatch) -> impl Future<Output = Result<Option<Change>, Error>> + Send { <ListWatch>::try_next(a0) }
fn Listener_1(x: &Listener) { x.has_type::<std::sync::Arc<(dyn Fn(&FailedAttempt<'_>) + Send + Sync)>>() }
fn MemberClient_1(x: &MemberClient) { match x { MemberClient { .. } => { } } }
fn MemberClient_2() where MemberClient: Clone + Debug + Send + Sync + Unpin {  }
fn MemberClient_client_1<'this>(a0: &'this MemberClient) -> &'this Client { <MemberClient>::client(a0) }
fn MemberClient_defragment_1(a0: &MemberClient) -> impl Future<Output = Result<(), Error>> + Send { <MemberClient>::defragment(a0) }
fn MemberClient_hash_kv_1(a0: &MemberClient, a1: i64) -> impl Future<Output = Result<HashKv, Error>> + Send { <MemberClient>::hash_kv(a0, a1) }
fn MemberClient_snapshot_1(a0: &MemberClient) -> impl Future<Output = Result<Snapshot, Error>> + Send { <MemberClient>::snapshot(a0) }
fn MemberClient_status_1(a0: &MemberClient) -> impl Future<Output = Result<MemberStatus, Error>> + Send { <MemberClient>::status(a0) }
fn MemberStatus_1(x: &MemberStatus) { match x { MemberStatus { header: f0, version: f1, storage_version: f2, leader: f3, is_learner: f4, raft_index: f5, raft_applied_index: f6, db_size: f7, db_size_in_use: f8, db_size_quota: f9, downgrade_to: f10, errors: f11 } => { f0.has_type::<Header>(); f1.has_type::<String>(); f2.has_type::<String>(); f3.has_type::<Option<u64>>(); f4.has_type::<bool>(); f5.has_type::<u64>(); f6.has_type::<u64>(); f7.has_type::<u64>(); f8.has_type::<u64>(); f9.has_type::<u64>(); f10.has_type::<Option<String>>(); f11.has_type::<Vec<String>>(); } } }
fn MemberStatus_2() where MemberStatus: Clone + Debug + Default + Eq + From<raw::proto::etcdserverpb::StatusResponse> + PartialEq + Send + Sync + Unpin {  }
fn MemberStatus_is_leader_1(a0: &MemberStatus) -> bool { <MemberStatus>::is_leader(a0) }
fn Member_1(x: &Member) { match x { Member { id: f0, name: f1, peer_urls: f2, client_urls: f3, is_learner: f4 } => { f0.has_type::<u64>(); f1.has_type::<String>(); f2.has_type::<Vec<String>>(); f3.has_type::<Vec<String>>(); f4.has_type::<bool>(); } } }
fn Member_2() where Member: Clone + Debug + Default + Eq + From<raw::proto::etcdserverpb::Member> + PartialEq + Send + Sync + Unpin {  }
fn Member_has_started_1(a0: &Member) -> bool { <Member>::has_started(a0) }
fn Members_1(x: &Members) { match x { Members { .. } => { } } }
fn Members_2() where Members: Clone + Debug + Send + Sync + Unpin + std::future::IntoFuture<Output = Result<Vec<Member>, Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = <Members as std::future::IntoFuture>::Output> + Send)>>> {  }
fn Members_serializable_1(a0: Members) -> Members { <Members>::serializable(a0) }
fn Mirror_1(x: &Mirror) { match x { Mirror { .. } => { } } }
fn Mirror_2() where Mirror: Clone + Debug + Send + Sync + Unpin {  }
fn Mirror_base_1(a0: &Mirror) -> Pages { <Mirror>::base(a0) }
fn Mirror_revision_1(a0: &Mirror) -> i64 { <Mirror>::revision(a0) }
fn Mirror_updates_1(a0: &Mirror) -> Watch { <Mirror>::updates(a0) }
fn OpResponse_1(x: &OpResponse) { match x {
    OpResponse::Get { 0: f0 } => { f0.has_type::<GetResponse>(); }
    OpResponse::Put { 0: f0 } => { f0.has_type::<PutResponse>(); }
    OpResponse::Delete { 0: f0 } => { f0.has_type::<DeleteResponse>(); }
    OpResponse::Txn { 0: f0 } => { f0.has_type::<TxnResponse>(); }
} }
fn OpResponse_2() where OpResponse: Clone + Debug + Eq + From<raw::proto::etcdserverpb::ResponseOp> + PartialEq + Send + Sync + Unpin {  }
fn OpResponse_as_delete_1<'this>(a0: &'this OpResponse) -> Option<&'this DeleteResponse> { <OpResponse>::as_delete(a0) }
fn OpResponse_as_get_1<'this>(a0: &'this OpResponse) -> Option<&'this GetResponse> { <OpResponse>::as_get(a0) }
fn OpResponse_as_put_1<'this>(a0: &'this OpResponse) -> Option<&'this PutResponse> { <OpResponse>::as_put(a0) }
fn OpResponse_as_txn_1<'this>(a0: &'this OpResponse) -> Option<&'this TxnResponse> { <OpResponse>::as_txn(a0) }
fn OpResponse_header_1(a0: &OpResponse) -> Header { <OpResponse>::header(a0) }
fn OpResponse_kvs_1<'this>(a0: &'this OpResponse) -> &'this [KeyValue] { <OpResponse>::kvs(a0) }
fn OpResponse_revision_1(a0: &OpResponse) -> i64 { <OpResponse>::revision(a0) }
fn Op_1(x: &Op) { match x {
    Op::Get { 0: f0 } => { f0.has_type::<Get>(); }
    Op::Put { 0: f0 } => { f0.has_type::<Put>(); }
    Op::Delete { 0: f0 } => { f0.has_type::<Delete>(); }
    Op::Txn { 0: f0 } => { f0.has_type::<Txn>(); }
} }
fn Op_2() where Op: Clone + Debug + From<Delete> + From<Get> + From<Put> + From<Txn> + Operation<Response = OpResponse> + PartialEq + Send + Sync + Unpin {  }
fn Operation_1() { struct Own<T>(T); impl<T> Operation for Own<T> where Self: Into<Op> { type Response = (); fn answer(response: OpResponse) -> Option<Self::Response> { loop {} } } }
fn OptimisticResponse_1(x: &OptimisticResponse) { match x { OptimisticResponse { succeeded: f0, revision: f1, current: f2 } => { f0.has_type::<bool>(); f1.has_type::<i64>(); f2.has_type::<Option<KeyValue>>(); } } }
fn OptimisticResponse_2() where OptimisticResponse: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {  }
fn Optimistic_1(x: &Optimistic) { match x { Optimistic { .. } => { } } }
fn Optimistic_2() where Optimistic: Clone + Debug + Send + Sync + Unpin + std::future::IntoFuture<Output = Result<OptimisticResponse, Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = Result<OptimisticResponse, Error>> + Send)>>> {  }
fn Optimistic_get_on_failure_1(a0: Optimistic) -> Optimistic { <Optimistic>::get_on_failure(a0) }
fn Pages_1(x: &Pages) { match x { Pages { .. } => { } } }
fn Pages_2() where Pages: Debug + Send + Unpin + futures_core::Stream<Item = Result<GetResponse, Error>> {  }
fn Pages_next_1(a0: &mut Pages) -> impl Future<Output = Option<Result<GetResponse, Error>>> + Send { <Pages>::next(a0) }
fn Pages_try_next_1(a0: &mut Pages) -> impl Future<Output = Result<Option<GetResponse>, Error>> + Send { <Pages>::try_next(a0) }
fn Permission_1(x: &Permission) { match x { Permission { .. } => { } } }
fn Permission_2() where Permission: Clone + Debug + Eq + From<raw::proto::authpb::Permission> + PartialEq + Send + Sync + Unpin + std::fmt::Display {  }
fn Permission_access_1(a0: &Permission) -> Access { <Permission>::access(a0) }
fn Permission_covers_1(a0: &Permission, a1: impl AsRef<[u8]>) -> bool { <Permission>::covers(a0, a1) }
fn Permission_from_key_1(a0: Permission) -> Permission { <Permission>::from_key(a0) }
fn Permission_prefix_1(a0: Permission) -> Permission { <Permission>::prefix(a0) }
fn Permission_range_1(a0: Permission, a1: impl IntoBytes) -> Permission { <Permission>::range(a0, a1) }
fn Permission_read_1(a0: impl IntoBytes) -> Permission { <Permission>::read(a0) }
fn Permission_read_write_1(a0: impl IntoBytes) -> Permission { <Permission>::read_write(a0) }
fn Permission_write_1(a0: impl IntoBytes) -> Permission { <Permission>::write(a0) }
fn PutResponse_1(x: &PutResponse) { match x { PutResponse { header: f0, previous: f1 } => { f0.has_type::<Header>(); f1.has_type::<Option<KeyValue>>(); } } }
fn PutResponse_2() where PutResponse: Clone + Debug + Default + Eq + From<raw::proto::etcdserverpb::PutResponse> + PartialEq + Send + Sync + Unpin {  }
fn PutResponse_revision_1(a0: &PutResponse) -> i64 { <PutResponse>::revision(a0) }
fn Put_10() where Put: Operation<Response = PutResponse> {  }
fn Put_1<C>(x: &Put<C>) { match x { Put { .. } => { } } }
fn Put_2<C>() where C: Send { fn check<C>() where C: Send, Put<C>: Send {} check::<C>() }
fn Put_3<C>() where C: Sync { fn check<C>() where C: Sync, Put<C>: Sync {} check::<C>() }
fn Put_4<C>() where C: Unpin { fn check<C>() where C: Unpin, Put<C>: Unpin {} check::<C>() }
fn Put_5() where Put<Client>: std::future::IntoFuture<Output = Result<PutResponse, Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = Result<PutResponse, Error>> + Send)>>> {  }
fn Put_6<C>() where C: Clone { fn check<C>() where C: Clone, Put<C>: Clone {} check::<C>() }
fn Put_7<C>() where C: Debug { fn check<C>() where C: Debug, Put<C>: Debug {} check::<C>() }
fn Put_8<C>() where C: Default { fn check<C>() where C: Default, Put<C>: Default {} check::<C>() }
fn Put_9<C>() where C: PartialEq { fn check<C>() where C: PartialEq, Put<C>: PartialEq {} check::<C>() }
fn Put_ignore_lease_1<C>(a0: Put<C>) -> Put<C> { <Put<C>>::ignore_lease(a0) }
fn Put_ignore_value_1<C>(a0: Put<C>) -> Put<C> { <Put<C>>::ignore_value(a0) }
fn Put_lease_1<C>(a0: Put<C>, a1: impl Into<LeaseId>) -> Put<C> { <Put<C>>::lease(a0, a1) }
fn Put_new_1(a0: impl IntoBytes, a1: impl IntoBytes) -> Put { <Put>::new(a0, a1) }
fn Put_prev_kv_1<C>(a0: Put<C>) -> Put<C> { <Put<C>>::prev_kv(a0) }
fn Renewal_1(x: &Renewal) { match x { Renewal { header: f0, id: f1, ttl: f2 } => { f0.has_type::<Header>(); f1.has_type::<LeaseId>(); f2.has_type::<std::time::Duration>(); } } }
fn Renewal_2() where Renewal: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {  }
fn Renewals_1(x: &Renewals) { match x { Renewals { .. } => { } } }
fn Renewals_2() where Renewals: Debug + Send + Sync + Unpin + futures_core::Stream<Item = Renewal> {  }
fn Renewals_next_1(a0: &mut Renewals) -> impl Future<Output = Option<Renewal>> + Send { <Renewals>::next(a0) }
fn S_1<S>() where S: AsRef<str>, S: 'static { fn check<S>() where S: AsRef<str>, S: 'static, &'static [S]: Endpoints {} check::<S>() }
fn S_N_1<S, const N: usize>() where S: AsRef<str> { fn check<S, const N: usize>() where S: AsRef<str>, [S; N]: Endpoints {} check::<S, N>() }
fn ServiceChange_1(x: &ServiceChange) { match x {
    ServiceChange::Insert { 0: f0 } => { f0.has_type::<Instance>(); }
    ServiceChange::Remove { 0: f0 } => { f0.has_type::<String>(); }
} }
fn ServiceChange_2() where ServiceChange: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {  }
fn ServiceChanges_1(x: &ServiceChanges) { match x { ServiceChanges { .. } => { } } }
fn ServiceChanges_2() where ServiceChanges: Debug + Send + Unpin + futures_core::Stream<Item = Result<ServiceChange, Error>> {  }
fn ServiceChanges_next_1(a0: &mut ServiceChanges) -> impl Future<Output = Option<Result<ServiceChange, Error>>> + Send { <ServiceChanges>::next(a0) }
fn ServiceChanges_try_next_1(a0: &mut ServiceChanges) -> impl Future<Output = Result<Option<ServiceChange>, Error>> + Send { <ServiceChanges>::try_next(a0) }
fn Service_1(x: &Service) { match x { Service { .. } => { } } }
fn Service_2() where Service: Clone + Debug + Send + Sync + Unpin {  }
fn Service_add_1(a0: &Service, a1: impl Into<Instance>) -> Put<Client> { <Service>::add(a0, a1) }
fn Service_changes_1(a0: &Service) -> ServiceChanges { <Service>::changes(a0) }
fn Service_channel_1(a0: &Service) -> tonic::transport::Channel { <Service>::channel(a0) }
fn Service_channel_with_1(a0: &Service, a1: impl FnMut(&Instance) -> Option<tonic::transport::Endpoint> + Send + 'static) -> tonic::transport::Channel { <Service>::channel_with(a0, a1) }
fn Service_instances_1(a0: &Service) -> impl Future<Output = Result<Vec<Instance>, Error>> + Send { <Service>::instances(a0) }
fn Service_key_1(a0: &Service, a1: &str) -> String { <Service>::key(a0, a1) }
fn Service_remove_1(a0: &Service, a1: &str) -> Delete<Client> { <Service>::remove(a0, a1) }
fn Snapshot_1(x: &Snapshot) { match x { Snapshot { .. } => { } } }
fn Snapshot_2() where Snapshot: Debug + Send + Sync + Unpin + futures_core::Stream<Item = Result<bytes::Bytes, Error>> {  }
fn Snapshot_next_1(a0: &mut Snapshot) -> impl Future<Output = Option<Result<bytes::Bytes, Error>>> + Send { <Snapshot>::next(a0) }
fn Snapshot_received_1(a0: &Snapshot) -> u64 { <Snapshot>::received(a0) }
fn Snapshot_save_1(a0: Snapshot, a1: impl AsRef<std::path::Path>) -> impl Future<Output = Result<(), Error>> { <Snapshot>::save(a0, a1) }
fn Snapshot_save_with_1(a0: Snapshot, a1: impl AsRef<std::path::Path>, a2: impl FnMut(&Snapshot)) -> impl Future<Output = Result<(), Error>> { <Snapshot>::save_with(a0, a1, a2) }
fn Snapshot_size_1(a0: &Snapshot) -> u64 { <Snapshot>::size(a0) }
fn Snapshot_try_next_1(a0: &mut Snapshot) -> impl Future<Output = Result<Option<bytes::Bytes>, Error>> + Send { <Snapshot>::try_next(a0) }
fn Snapshot_version_1<'this>(a0: &'this Snapshot) -> &'this str { <Snapshot>::version(a0) }
fn String_1() where String: Endpoints + IntoBytes {  }
fn String_2() where &'static String: Endpoints + IntoBytes {  }
fn This_as_Endpoints_addresses_1<This>(a0: This) -> Vec<String> where This: Endpoints { <This as Endpoints>::addresses(a0) }
fn This_as_IntoBytes_into_bytes_1<This>(a0: This) -> bytes::Bytes where This: IntoBytes { <This as IntoBytes>::into_bytes(a0) }
fn This_as_Operation_answer_1<This>(a0: OpResponse) -> Option<This::Response> where This: Operation { <This as Operation>::answer(a0) }
fn This_as_blocking_Wait_wait_1<This>(a0: This) -> This::Output where This: blocking::Wait { <This as blocking::Wait>::wait(a0) }
fn TimeToLive_1(x: &TimeToLive) { match x { TimeToLive { header: f0, id: f1, remaining: f2, granted: f3, keys: f4 } => { f0.has_type::<Header>(); f1.has_type::<LeaseId>(); f2.has_type::<std::time::Duration>(); f3.has_type::<std::time::Duration>(); f4.has_type::<Vec<bytes::Bytes>>(); } } }
fn TimeToLive_2() where TimeToLive: Clone + Debug + Eq + PartialEq + Send + Sync + Unpin {  }
fn Tls_1(x: &Tls) { match x { Tls { .. } => { } } }
fn Tls_2() where Tls: Clone + Debug + Default + Send + Sync + Unpin {  }
fn Tls_ca_file_1(a0: Tls, a1: impl AsRef<std::path::Path>) -> Tls { <Tls>::ca_file(a0, a1) }
fn Tls_ca_pem_1(a0: Tls, a1: impl AsRef<[u8]>) -> Tls { <Tls>::ca_pem(a0, a1) }
fn Tls_danger_accept_any_certificate_1(a0: Tls) -> Tls { <Tls>::danger_accept_any_certificate(a0) }
fn Tls_identity_files_1(a0: Tls, a1: impl AsRef<std::path::Path>, a2: impl AsRef<std::path::Path>) -> Tls { <Tls>::identity_files(a0, a1, a2) }
fn Tls_identity_pem_1(a0: Tls, a1: impl AsRef<[u8]>, a2: impl AsRef<[u8]>) -> Tls { <Tls>::identity_pem(a0, a1, a2) }
fn Tls_new_1() -> Tls { <Tls>::new() }
fn Tls_server_name_1(a0: Tls, a1: impl Into<String>) -> Tls { <Tls>::server_name(a0, a1) }
fn TxnResponse_1(x: &TxnResponse) { match x { TxnResponse { header: f0, succeeded: f1, responses: f2 } => { f0.has_type::<Header>(); f1.has_type::<bool>(); f2.has_type::<Vec<OpResponse>>(); } } }
fn TxnResponse_2() where TxnResponse: Clone + Debug + Default + Eq + From<raw::proto::etcdserverpb::TxnResponse> + PartialEq + Send + Sync + Unpin {  }
fn TxnResponse_kvs_1<'this>(a0: &'this TxnResponse) -> impl std::iter::Iterator<Item = &'this KeyValue> { <TxnResponse>::kvs(a0) }
fn TxnResponse_revision_1(a0: &TxnResponse) -> i64 { <TxnResponse>::revision(a0) }
fn Txn_10() where Txn: Operation<Response = TxnResponse> {  }
fn Txn_1<C>(x: &Txn<C>) { match x { Txn { .. } => { } } }
fn Txn_2<C>() where C: Send { fn check<C>() where C: Send, Txn<C>: Send {} check::<C>() }
fn Txn_3<C>() where C: Sync { fn check<C>() where C: Sync, Txn<C>: Sync {} check::<C>() }
fn Txn_4<C>() where C: Unpin { fn check<C>() where C: Unpin, Txn<C>: Unpin {} check::<C>() }
fn Txn_5() where Txn<Client>: std::future::IntoFuture<Output = Result<TxnResponse, Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = Result<TxnResponse, Error>> + Send)>>> {  }
fn Txn_6<C>() where C: Clone { fn check<C>() where C: Clone, Txn<C>: Clone {} check::<C>() }
fn Txn_7<C>() where C: Debug { fn check<C>() where C: Debug, Txn<C>: Debug {} check::<C>() }
fn Txn_8<C>() where C: Default { fn check<C>() where C: Default, Txn<C>: Default {} check::<C>() }
fn Txn_9<C>() where C: PartialEq { fn check<C>() where C: PartialEq, Txn<C>: PartialEq {} check::<C>() }
fn Txn_new_1() -> Txn { <Txn>::new() }
fn Txn_or_else_1<C>(a0: Txn<C>, a1: impl Into<Op>) -> Txn<C> { <Txn<C>>::or_else(a0, a1) }
fn Txn_or_else_all_1<C, O>(a0: Txn<C>, a1: impl IntoIterator<Item = O>) -> Txn<C> where O: Into<Op> { <Txn<C>>::or_else_all::<O>(a0, a1) }
fn Txn_then_1<C>(a0: Txn<C>, a1: impl Into<Op>) -> Txn<C> { <Txn<C>>::then(a0, a1) }
fn Txn_then_all_1<C, O>(a0: Txn<C>, a1: impl IntoIterator<Item = O>) -> Txn<C> where O: Into<Op> { <Txn<C>>::then_all::<O>(a0, a1) }
fn Txn_when_1<C>(a0: Txn<C>, a1: Compare) -> Txn<C> { <Txn<C>>::when(a0, a1) }
fn Txn_when_all_1<C>(a0: Txn<C>, a1: impl IntoIterator<Item = Compare>) -> Txn<C> { <Txn<C>>::when_all(a0, a1) }
fn Vec_1() where Vec<u8>: IntoBytes {  }
fn Vec_2() where &'static Vec<u8>: IntoBytes {  }
fn Vec_3<S>() where S: AsRef<str> { fn check<S>() where S: AsRef<str>, Vec<S>: Endpoints {} check::<S>() }
fn Vec_4<S>() where S: AsRef<str>, S: 'static { fn check<S>() where S: AsRef<str>, S: 'static, &'static Vec<S>: Endpoints {} check::<S>() }
fn Watch_1(x: &Watch) { match x { Watch { .. } => { } } }
fn Watch_2() where Watch: Clone + Debug + Send + Sync + Unpin + std::future::IntoFuture<Output = Result<Watcher, Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = <Watch as std::future::IntoFuture>::Output> + Send)>>> {  }
fn Watch_from_key_1(a0: Watch) -> Watch { <Watch>::from_key(a0) }
fn Watch_from_revision_1(a0: Watch, a1: i64) -> Watch { <Watch>::from_revision(a0, a1) }
fn Watch_only_deletes_1(a0: Watch) -> Watch { <Watch>::only_deletes(a0) }
fn Watch_only_puts_1(a0: Watch) -> Watch { <Watch>::only_puts(a0) }
fn Watch_prefix_1(a0: Watch) -> Watch { <Watch>::prefix(a0) }
fn Watch_prev_kv_1(a0: Watch) -> Watch { <Watch>::prev_kv(a0) }
fn Watch_progress_notify_1(a0: Watch) -> Watch { <Watch>::progress_notify(a0) }
fn Watch_range_1(a0: Watch, a1: impl IntoBytes) -> Watch { <Watch>::range(a0, a1) }
fn Watcher_1(x: &Watcher) { match x { Watcher { .. } => { } } }
fn Watcher_2() where Watcher: Debug + Send + Sync + Unpin + futures_core::Stream<Item = Result<Event, Error>> {  }
fn Watcher_batch_1(a0: &mut Watcher) -> impl Future<Output = Result<Option<Vec<Event>>, Error>> + Send { <Watcher>::batch(a0) }
fn Watcher_next_1(a0: &mut Watcher) -> impl Future<Output = Option<Result<Event, Error>>> + Send { <Watcher>::next(a0) }
fn Watcher_request_progress_1(a0: &Watcher) -> () { <Watcher>::request_progress(a0) }
fn Watcher_revision_1(a0: &Watcher) -> i64 { <Watcher>::revision(a0) }
fn Watcher_try_next_1(a0: &mut Watcher) -> impl Future<Output = Result<Option<Event>, Error>> + Send { <Watcher>::try_next(a0) }
fn bytes_BytesMut_1() where bytes::BytesMut: IntoBytes {  }
fn bytes_Bytes_1() where bytes::Bytes: IntoBytes {  }
fn bytes_Bytes_2() where &'static bytes::Bytes: IntoBytes {  }
fn concurrency_Attempt_1(x: &concurrency::Attempt) { match x { concurrency::Attempt { .. } => { } } }
fn concurrency_Attempt_2() where concurrency::Attempt: Clone + Debug + Send + Sync + Unpin {  }
fn concurrency_Attempt_delete_1(a0: &concurrency::Attempt, a1: impl IntoBytes) -> () { <concurrency::Attempt>::delete(a0, a1) }
fn concurrency_Attempt_get_1(a0: &concurrency::Attempt, a1: impl IntoBytes) -> impl Future<Output = Result<Option<KeyValue>, Error>> { <concurrency::Attempt>::get(a0, a1) }
fn concurrency_Attempt_get_all_1<K>(a0: &concurrency::Attempt, a1: impl IntoIterator<Item = K>) -> impl Future<Output = Result<Vec<Option<KeyValue>>, Error>> where K: IntoBytes { <concurrency::Attempt>::get_all::<K>(a0, a1) }
fn concurrency_Attempt_mod_revision_1(a0: &concurrency::Attempt, a1: impl IntoBytes) -> impl Future<Output = Result<i64, Error>> { <concurrency::Attempt>::mod_revision(a0, a1) }
fn concurrency_Attempt_put_1(a0: &concurrency::Attempt, a1: impl IntoBytes, a2: impl IntoBytes) -> () { <concurrency::Attempt>::put(a0, a1, a2) }
fn concurrency_Attempt_put_with_lease_1(a0: &concurrency::Attempt, a1: impl IntoBytes, a2: impl IntoBytes, a3: impl Into<LeaseId>) -> () { <concurrency::Attempt>::put_with_lease(a0, a1, a2, a3) }
fn concurrency_Barrier_1(x: &concurrency::Barrier) { match x { concurrency::Barrier { .. } => { } } }
fn concurrency_Barrier_2() where concurrency::Barrier: Clone + Debug + Send + Sync + Unpin {  }
fn concurrency_Barrier_hold_1(a0: &concurrency::Barrier) -> impl Future<Output = Result<(), Error>> + Send { <concurrency::Barrier>::hold(a0) }
fn concurrency_Barrier_hold_with_1(a0: &concurrency::Barrier, a1: impl Into<LeaseId>) -> impl Future<Output = Result<(), Error>> { <concurrency::Barrier>::hold_with(a0, a1) }
fn concurrency_Barrier_new_1(a0: &Client, a1: impl IntoBytes) -> concurrency::Barrier { <concurrency::Barrier>::new(a0, a1) }
fn concurrency_Barrier_release_1(a0: &concurrency::Barrier) -> impl Future<Output = Result<(), Error>> + Send { <concurrency::Barrier>::release(a0) }
fn concurrency_Barrier_wait_1(a0: &concurrency::Barrier) -> impl Future<Output = Result<(), Error>> + Send { <concurrency::Barrier>::wait(a0) }
fn concurrency_Committed_1<T>(x: &concurrency::Committed<T>) { match x { concurrency::Committed { value: f0, header: f1 } => { f0.has_type::<T>(); f1.has_type::<Header>(); } } }
fn concurrency_Committed_2<T>() where T: Send { fn check<T>() where T: Send, concurrency::Committed<T>: Send {} check::<T>() }
fn concurrency_Committed_3<T>() where T: Sync { fn check<T>() where T: Sync, concurrency::Committed<T>: Sync {} check::<T>() }
fn concurrency_Committed_4<T>() where T: Unpin { fn check<T>() where T: Unpin, concurrency::Committed<T>: Unpin {} check::<T>() }
fn concurrency_Committed_5<T>() where T: Copy { fn check<T>() where T: Copy, concurrency::Committed<T>: Copy {} check::<T>() }
fn concurrency_Committed_6<T>() where T: Clone { fn check<T>() where T: Clone, concurrency::Committed<T>: Clone {} check::<T>() }
fn concurrency_Committed_7<T>() where T: Debug { fn check<T>() where T: Debug, concurrency::Committed<T>: Debug {} check::<T>() }
fn concurrency_Committed_8<T>() where T: Eq { fn check<T>() where T: Eq, concurrency::Committed<T>: Eq {} check::<T>() }
fn concurrency_Committed_9<T>() where T: PartialEq { fn check<T>() where T: PartialEq, concurrency::Committed<T>: PartialEq {} check::<T>() }
fn concurrency_Committed_revision_1<T>(a0: &concurrency::Committed<T>) -> i64 { <concurrency::Committed<T>>::revision(a0) }
fn concurrency_DoubleBarrier_1(x: &concurrency::DoubleBarrier) { match x { concurrency::DoubleBarrier { .. } => { } } }
fn concurrency_DoubleBarrier_2() where concurrency::DoubleBarrier: Clone + Debug + Send + Sync + Unpin {  }
fn concurrency_DoubleBarrier_enter_1(a0: &concurrency::DoubleBarrier) -> impl Future<Output = Result<concurrency::Inside, Error>> + Send { <concurrency::DoubleBarrier>::enter(a0) }
fn concurrency_DoubleBarrier_new_1(a0: impl Into<concurrency::Holder>, a1: impl IntoBytes, a2: usize) -> concurrency::DoubleBarrier { <concurrency::DoubleBarrier>::new(a0, a1, a2) }
fn concurrency_Election_1(x: &concurrency::Election) { match x { concurrency::Election { .. } => { } } }
fn concurrency_Election_2() where concurrency::Election: Clone + Debug + Send + Sync + Unpin {  }
fn concurrency_Election_campaign_1(a0: &concurrency::Election, a1: impl IntoBytes) -> impl Future<Output = Result<concurrency::Leadership, Error>> { <concurrency::Election>::campaign(a0, a1) }
fn concurrency_Election_leader_1(a0: &concurrency::Election) -> impl Future<Output = Result<KeyValue, Error>> + Send { <concurrency::Election>::leader(a0) }
fn concurrency_Election_new_1(a0: impl Into<concurrency::Holder>, a1: impl IntoBytes) -> concurrency::Election { <concurrency::Election>::new(a0, a1) }
fn concurrency_Election_observe_1(a0: &concurrency::Election) -> concurrency::Observer { <concurrency::Election>::observe(a0) }
fn concurrency_Election_resume_1(a0: &concurrency::Election, a1: impl IntoBytes, a2: i64) -> impl Future<Output = Result<concurrency::Leadership, Error>> { <concurrency::Election>::resume(a0, a1, a2) }
fn concurrency_Guard_1(x: &concurrency::Guard) { match x { concurrency::Guard { .. } => { } } }
fn concurrency_Guard_2() where concurrency::Guard: Debug + Send + Sync + Unpin {  }
fn concurrency_Guard_fencing_token_1(a0: &concurrency::Guard) -> i64 { <concurrency::Guard>::fencing_token(a0) }
fn concurrency_Guard_header_1(a0: &concurrency::Guard) -> Header { <concurrency::Guard>::header(a0) }
fn concurrency_Guard_is_owner_1(a0: &concurrency::Guard) -> Compare { <concurrency::Guard>::is_owner(a0) }
fn concurrency_Guard_key_1<'this>(a0: &'this concurrency::Guard) -> &'this bytes::Bytes { <concurrency::Guard>::key(a0) }
fn concurrency_Guard_lost_1(a0: &concurrency::Guard) -> impl Future<Output = LeaseLost> + Send { <concurrency::Guard>::lost(a0) }
fn concurrency_Guard_session_1<'this>(a0: &'this concurrency::Guard) -> &'this concurrency::Session { <concurrency::Guard>::session(a0) }
fn concurrency_Guard_unlock_1(a0: concurrency::Guard) -> impl Future<Output = Result<(), Error>> + Send { <concurrency::Guard>::unlock(a0) }
fn concurrency_Holder_1(x: &concurrency::Holder) { match x { concurrency::Holder { .. } => { } } }
fn concurrency_Holder_2() where concurrency::Holder: Clone + Debug + From<&'static Client> + From<&'static concurrency::Session> + Send + Sync + Unpin {  }
fn concurrency_Inside_1(x: &concurrency::Inside) { match x { concurrency::Inside { .. } => { } } }
fn concurrency_Inside_2() where concurrency::Inside: Debug + Send + Sync + Unpin {  }
fn concurrency_Inside_leave_1(a0: concurrency::Inside) -> impl Future<Output = Result<(), Error>> + Send { <concurrency::Inside>::leave(a0) }
fn concurrency_Inside_lost_1(a0: &concurrency::Inside) -> impl Future<Output = LeaseLost> + Send { <concurrency::Inside>::lost(a0) }
fn concurrency_Isolation_1(x: &concurrency::Isolation) { match x {
    concurrency::Isolation::SerializableSnapshot {  } => { }
    concurrency::Isolation::Serializable {  } => { }
    concurrency::Isolation::RepeatableReads {  } => { }
    concurrency::Isolation::ReadCommitted {  } => { }
} }
fn concurrency_Isolation_2() where concurrency::Isolation: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin {  }
fn concurrency_Leadership_1(x: &concurrency::Leadership) { match x { concurrency::Leadership { .. } => { } } }
fn concurrency_Leadership_2() where concurrency::Leadership: Debug + Send + Sync + Unpin {  }
fn concurrency_Leadership_header_1(a0: &concurrency::Leadership) -> Header { <concurrency::Leadership>::header(a0) }
fn concurrency_Leadership_is_leader_1(a0: &concurrency::Leadership) -> Compare { <concurrency::Leadership>::is_leader(a0) }
fn concurrency_Leadership_key_1<'this>(a0: &'this concurrency::Leadership) -> &'this bytes::Bytes { <concurrency::Leadership>::key(a0) }
fn concurrency_Leadership_lost_1(a0: &concurrency::Leadership) -> impl Future<Output = LeaseLost> + Send { <concurrency::Leadership>::lost(a0) }
fn concurrency_Leadership_proclaim_1(a0: &concurrency::Leadership, a1: impl IntoBytes) -> impl Future<Output = Result<Header, Error>> { <concurrency::Leadership>::proclaim(a0, a1) }
fn concurrency_Leadership_resign_1(a0: concurrency::Leadership) -> impl Future<Output = Result<(), Error>> + Send { <concurrency::Leadership>::resign(a0) }
fn concurrency_Leadership_revision_1(a0: &concurrency::Leadership) -> i64 { <concurrency::Leadership>::revision(a0) }
fn concurrency_Leadership_session_1<'this>(a0: &'this concurrency::Leadership) -> &'this concurrency::Session { <concurrency::Leadership>::session(a0) }
fn concurrency_Mutex_1(x: &concurrency::Mutex) { match x { concurrency::Mutex { .. } => { } } }
fn concurrency_Mutex_2() where concurrency::Mutex: Clone + Debug + Send + Sync + Unpin {  }
fn concurrency_Mutex_lock_1(a0: &concurrency::Mutex) -> impl Future<Output = Result<concurrency::Guard, Error>> + Send { <concurrency::Mutex>::lock(a0) }
fn concurrency_Mutex_new_1(a0: impl Into<concurrency::Holder>, a1: impl IntoBytes) -> concurrency::Mutex { <concurrency::Mutex>::new(a0, a1) }
fn concurrency_Mutex_try_lock_1(a0: &concurrency::Mutex) -> impl Future<Output = Result<concurrency::Guard, Error>> + Send { <concurrency::Mutex>::try_lock(a0) }
fn concurrency_Observer_1(x: &concurrency::Observer) { match x { concurrency::Observer { .. } => { } } }
fn concurrency_Observer_2() where concurrency::Observer: Debug + Send + Unpin + futures_core::Stream<Item = Result<KeyValue, Error>> {  }
fn concurrency_Observer_next_1(a0: &mut concurrency::Observer) -> impl Future<Output = Option<Result<KeyValue, Error>>> + Send { <concurrency::Observer>::next(a0) }
fn concurrency_Observer_try_next_1(a0: &mut concurrency::Observer) -> impl Future<Output = Result<Option<KeyValue>, Error>> + Send { <concurrency::Observer>::try_next(a0) }
fn concurrency_PriorityQueue_1(x: &concurrency::PriorityQueue) { match x { concurrency::PriorityQueue { .. } => { } } }
fn concurrency_PriorityQueue_2() where concurrency::PriorityQueue: Clone + Debug + Send + Sync + Unpin {  }
fn concurrency_PriorityQueue_dequeue_1(a0: &concurrency::PriorityQueue) -> impl Future<Output = Result<KeyValue, Error>> + Send { <concurrency::PriorityQueue>::dequeue(a0) }
fn concurrency_PriorityQueue_enqueue_1(a0: &concurrency::PriorityQueue, a1: impl IntoBytes, a2: u16) -> impl Future<Output = Result<(), Error>> { <concurrency::PriorityQueue>::enqueue(a0, a1, a2) }
fn concurrency_PriorityQueue_new_1(a0: &Client, a1: impl IntoBytes) -> concurrency::PriorityQueue { <concurrency::PriorityQueue>::new(a0, a1) }
fn concurrency_PriorityQueue_try_dequeue_1(a0: &concurrency::PriorityQueue) -> impl Future<Output = Result<Option<KeyValue>, Error>> + Send { <concurrency::PriorityQueue>::try_dequeue(a0) }
fn concurrency_Queue_1(x: &concurrency::Queue) { match x { concurrency::Queue { .. } => { } } }
fn concurrency_Queue_2() where concurrency::Queue: Clone + Debug + Send + Sync + Unpin {  }
fn concurrency_Queue_dequeue_1(a0: &concurrency::Queue) -> impl Future<Output = Result<KeyValue, Error>> + Send { <concurrency::Queue>::dequeue(a0) }
fn concurrency_Queue_enqueue_1(a0: &concurrency::Queue, a1: impl IntoBytes) -> impl Future<Output = Result<(), Error>> { <concurrency::Queue>::enqueue(a0, a1) }
fn concurrency_Queue_new_1(a0: &Client, a1: impl IntoBytes) -> concurrency::Queue { <concurrency::Queue>::new(a0, a1) }
fn concurrency_Queue_try_dequeue_1(a0: &concurrency::Queue) -> impl Future<Output = Result<Option<KeyValue>, Error>> + Send { <concurrency::Queue>::try_dequeue(a0) }
fn concurrency_RwLock_1(x: &concurrency::RwLock) { match x { concurrency::RwLock { .. } => { } } }
fn concurrency_RwLock_2() where concurrency::RwLock: Clone + Debug + Send + Sync + Unpin {  }
fn concurrency_RwLock_new_1(a0: impl Into<concurrency::Holder>, a1: impl IntoBytes) -> concurrency::RwLock { <concurrency::RwLock>::new(a0, a1) }
fn concurrency_RwLock_read_1(a0: &concurrency::RwLock) -> impl Future<Output = Result<concurrency::Guard, Error>> + Send { <concurrency::RwLock>::read(a0) }
fn concurrency_RwLock_try_read_1(a0: &concurrency::RwLock) -> impl Future<Output = Result<concurrency::Guard, Error>> + Send { <concurrency::RwLock>::try_read(a0) }
fn concurrency_RwLock_try_write_1(a0: &concurrency::RwLock) -> impl Future<Output = Result<concurrency::Guard, Error>> + Send { <concurrency::RwLock>::try_write(a0) }
fn concurrency_RwLock_write_1(a0: &concurrency::RwLock) -> impl Future<Output = Result<concurrency::Guard, Error>> + Send { <concurrency::RwLock>::write(a0) }
fn concurrency_Session_1(x: &concurrency::Session) { match x { concurrency::Session { .. } => { } } }
fn concurrency_Session_2() where concurrency::Session: Clone + Debug + From<Lease> + Send + Sync + Unpin {  }
fn concurrency_Session_DEFAULT_TTL_1() { (&concurrency::Session::DEFAULT_TTL).has_type::<std::time::Duration>() }
fn concurrency_Session_client_1<'this>(a0: &'this concurrency::Session) -> &'this Client { <concurrency::Session>::client(a0) }
fn concurrency_Session_close_1(a0: concurrency::Session) -> impl Future<Output = Result<(), Error>> + Send { <concurrency::Session>::close(a0) }
fn concurrency_Session_is_alive_1(a0: &concurrency::Session) -> bool { <concurrency::Session>::is_alive(a0) }
fn concurrency_Session_lease_1<'this>(a0: &'this concurrency::Session) -> &'this Lease { <concurrency::Session>::lease(a0) }
fn concurrency_Session_lost_1(a0: &concurrency::Session) -> impl Future<Output = LeaseLost> + Send { <concurrency::Session>::lost(a0) }
fn concurrency_Session_new_1(a0: &Client) -> impl Future<Output = Result<concurrency::Session, Error>> + Send { <concurrency::Session>::new(a0) }
fn concurrency_Session_orphan_1(a0: concurrency::Session) -> LeaseId { <concurrency::Session>::orphan(a0) }
fn concurrency_Session_settled_1(a0: &concurrency::Session) -> impl Future<Output = ()> + Send { <concurrency::Session>::settled(a0) }
fn concurrency_Session_with_ttl_1(a0: &Client, a1: std::time::Duration) -> impl Future<Output = Result<concurrency::Session, Error>> + Send { <concurrency::Session>::with_ttl(a0, a1) }
fn concurrency_Stm_1(x: &concurrency::Stm) { match x { concurrency::Stm { .. } => { } } }
fn concurrency_Stm_2() where concurrency::Stm: Clone + Debug + Send + Sync + Unpin {  }
fn concurrency_Stm_isolation_1(a0: concurrency::Stm, a1: concurrency::Isolation) -> concurrency::Stm { <concurrency::Stm>::isolation(a0, a1) }
fn concurrency_Stm_prefetch_1<K>(a0: concurrency::Stm, a1: impl IntoIterator<Item = K>) -> concurrency::Stm where K: IntoBytes { <concurrency::Stm>::prefetch::<K>(a0, a1) }
fn concurrency_Stm_run_1<T, F, R>(a0: concurrency::Stm, a1: F) -> impl Future<Output = Result<concurrency::Committed<T>, Error>> where F: FnMut(concurrency::Attempt) -> R, R: Future<Output = Result<T, Error>> { <concurrency::Stm>::run::<T, F, R>(a0, a1) }
fn concurrency_Stm_try_run_1<T, E, F, R>(a0: concurrency::Stm, a1: F) -> impl Future<Output = Result<concurrency::Committed<T>, E>> where E: From<Error>, F: FnMut(concurrency::Attempt) -> R, R: Future<Output = Result<T, E>> { <concurrency::Stm>::try_run::<T, E, F, R>(a0, a1) }
fn i32_1() where i32: From<AlarmKind> {  }
fn i32_2() where i32: From<raw::proto::authpb::permission::Type> + From<raw::proto::etcdserverpb::AlarmType> + From<raw::proto::etcdserverpb::alarm_request::AlarmAction> + From<raw::proto::etcdserverpb::compare::CompareResult> + From<raw::proto::etcdserverpb::compare::CompareTarget> + From<raw::proto::etcdserverpb::downgrade_request::DowngradeAction> + From<raw::proto::etcdserverpb::range_request::SortOrder> + From<raw::proto::etcdserverpb::range_request::SortTarget> + From<raw::proto::etcdserverpb::watch_create_request::FilterType> + From<raw::proto::health::health_check_response::ServingStatus> + From<raw::proto::mvccpb::event::EventType> + From<raw::proto::raftpb::ConfChangeTransition> + From<raw::proto::raftpb::ConfChangeType> + From<raw::proto::raftpb::EntryType> + From<raw::proto::raftpb::MessageType> {  }
fn prefix_end_1(a0: &[u8]) -> bytes::Bytes { prefix_end(a0) }
fn raw_Namespace_1(x: &raw::Namespace) { match x { raw::Namespace { .. } => { } } }
fn raw_Namespace_2() where raw::Namespace: Clone + Debug + Default + Eq + PartialEq + Send + Sync + Unpin {  }
fn raw_Namespace_enter_1(a0: &raw::Namespace, a1: &mut bytes::Bytes, a2: &mut bytes::Bytes) -> Result<(), Error> { <raw::Namespace>::enter(a0, a1, a2) }
fn raw_Namespace_enter_txn_1(a0: &raw::Namespace, a1: &mut raw::proto::etcdserverpb::TxnRequest) -> Result<(), Error> { <raw::Namespace>::enter_txn(a0, a1) }
fn raw_Namespace_in_full_1(a0: &raw::Namespace, a1: &bytes::Bytes) -> bytes::Bytes { <raw::Namespace>::in_full(a0, a1) }
fn raw_Namespace_is_everything_1(a0: &raw::Namespace) -> bool { <raw::Namespace>::is_everything(a0) }
fn raw_Namespace_leave_1(a0: &raw::Namespace, a1: &bytes::Bytes) -> Option<bytes::Bytes> { <raw::Namespace>::leave(a0, a1) }
fn raw_Namespace_new_1(a0: bytes::Bytes) -> raw::Namespace { <raw::Namespace>::new(a0) }
fn raw_Progress_1(x: &raw::Progress) { match x { raw::Progress { .. } => { } } }
fn raw_Progress_2() where raw::Progress: Clone + Debug + Send + Sync + Unpin {  }
fn raw_Progress_ask_1(a0: &raw::Progress) -> () { <raw::Progress>::ask(a0) }
fn raw_RawStream_1<Q, S>(x: &raw::RawStream<Q, S>) { match x { raw::RawStream { .. } => { } } }
fn raw_RawStream_2<Q, S>() { fn check<Q, S>() where raw::RawStream<Q, S>: Send + Sync + Unpin {} check::<Q, S>() }
fn raw_RawStream_finish_1<Q, S>(a0: &mut raw::RawStream<Q, S>) -> Result<(), raw::Status> where Q: prost::Message, S: prost::Message + Default { <raw::RawStream<Q, S>>::finish(a0) }
fn raw_RawStream_message_1<Q, S>(a0: &mut raw::RawStream<Q, S>) -> impl Future<Output = Result<Option<S>, raw::Status>> where Q: prost::Message, S: prost::Message + Default { <raw::RawStream<Q, S>>::message(a0) }
fn raw_RawStream_refused_1<Q, S>(a0: &raw::RawStream<Q, S>, a1: &raw::Status) -> impl Future<Output = Result<bool, raw::Status>> where Q: prost::Message, S: prost::Message + Default { <raw::RawStream<Q, S>>::refused(a0, a1) }
fn raw_RawStream_send_1<Q, S>(a0: &mut raw::RawStream<Q, S>, a1: &Q) -> impl Future<Output = Result<(), raw::Status>> where Q: prost::Message, S: prost::Message + Default { <raw::RawStream<Q, S>>::send(a0, a1) }
fn raw_RawWatcher_1(x: &raw::RawWatcher) { match x { raw::RawWatcher { .. } => { } } }
fn raw_RawWatcher_2() where raw::RawWatcher: Debug + Send + Sync + Unpin {  }
fn raw_RawWatcher_created_1(a0: &raw::RawWatcher) -> impl Future<Output = ()> + Send + use<> { <raw::RawWatcher>::created(a0) }
fn raw_RawWatcher_first_revision_1(a0: &raw::RawWatcher) -> i64 { <raw::RawWatcher>::first_revision(a0) }
fn raw_RawWatcher_header_1(a0: &raw::RawWatcher) -> Option<raw::proto::etcdserverpb::ResponseHeader> { <raw::RawWatcher>::header(a0) }
fn raw_RawWatcher_new_1(a0: &Client, a1: raw::proto::etcdserverpb::WatchCreateRequest) -> raw::RawWatcher { <raw::RawWatcher>::new(a0, a1) }
fn raw_RawWatcher_poll_next_1(a0: &mut raw::RawWatcher, a1: &mut std::task::Context<'_>) -> std::task::Poll<Result<Option<raw::proto::etcdserverpb::WatchResponse>, raw::Status>> { <raw::RawWatcher>::poll_next(a0, a1) }
fn raw_RawWatcher_progress_1(a0: &raw::RawWatcher) -> raw::Progress { <raw::RawWatcher>::progress(a0) }
fn raw_RawWatcher_request_progress_1(a0: &raw::RawWatcher) -> () { <raw::RawWatcher>::request_progress(a0) }
fn raw_Repeat_1(x: &raw::Repeat) { match x {
    raw::Repeat::Yes {  } => { }
    raw::Repeat::No {  } => { }
} }
fn raw_Repeat_2() where raw::Repeat: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {  }
fn raw_Status_1(x: &raw::Status) { match x { raw::Status { code: f0, message: f1, unreachable: f2, broken: f3, local: f4, never_processed: f5 } => { f0.has_type::<Code>(); f1.has_type::<String>(); f2.has_type::<bool>(); f3.has_type::<bool>(); f4.has_type::<bool>(); f5.has_type::<bool>(); } } }
fn raw_Status_2() where raw::Status: Clone + Debug + Eq + From<Error> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Display {  }
fn raw_Status_is_etcd_1(a0: &raw::Status) -> bool { <raw::Status>::is_etcd(a0) }
fn raw_Status_is_transient_1(a0: &raw::Status) -> bool { <raw::Status>::is_transient(a0) }
fn raw_Status_new_1(a0: Code, a1: impl Into<String>) -> raw::Status { <raw::Status>::new(a0, a1) }
fn raw_proto_authpb_Permission_1() where raw::proto::authpb::Permission: From<Permission> {  }
fn raw_proto_authpb_Permission_2(x: &raw::proto::authpb::Permission) { match x { raw::proto::authpb::Permission { perm_type: f0, key: f1, range_end: f2, .. } => { f0.has_type::<i32>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<bytes::Bytes>(); } } }
fn raw_proto_authpb_Permission_3() where raw::proto::authpb::Permission: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_authpb_Permission_perm_type_1(a0: &raw::proto::authpb::Permission) -> raw::proto::authpb::permission::Type { <raw::proto::authpb::Permission>::perm_type(a0) }
fn raw_proto_authpb_Permission_set_perm_type_1(a0: &mut raw::proto::authpb::Permission, a1: raw::proto::authpb::permission::Type) -> () { <raw::proto::authpb::Permission>::set_perm_type(a0, a1) }
fn raw_proto_authpb_Role_1(x: &raw::proto::authpb::Role) { match x { raw::proto::authpb::Role { name: f0, key_permission: f1, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<Vec<raw::proto::authpb::Permission>>(); } } }
fn raw_proto_authpb_Role_2() where raw::proto::authpb::Role: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_authpb_UserAddOptions_1(x: &raw::proto::authpb::UserAddOptions) { match x { raw::proto::authpb::UserAddOptions { no_password: f0, .. } => { f0.has_type::<bool>(); } } }
fn raw_proto_authpb_UserAddOptions_2() where raw::proto::authpb::UserAddOptions: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_authpb_User_1(x: &raw::proto::authpb::User) { match x { raw::proto::authpb::User { name: f0, password: f1, roles: f2, options: f3, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<Vec<String>>(); f3.has_type::<Option<raw::proto::authpb::UserAddOptions>>(); } } }
fn raw_proto_authpb_User_2() where raw::proto::authpb::User: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_authpb_permission_Type_1(x: &raw::proto::authpb::permission::Type) { match x {
    raw::proto::authpb::permission::Type::Read { .. } => { }
    raw::proto::authpb::permission::Type::Write { .. } => { }
    raw::proto::authpb::permission::Type::Readwrite { .. } => { }
    _ => {}
} }
fn raw_proto_authpb_permission_Type_2() where raw::proto::authpb::permission::Type: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_authpb_permission_Type_as_str_name_1(a0: &raw::proto::authpb::permission::Type) -> &'static str { <raw::proto::authpb::permission::Type>::as_str_name(a0) }
fn raw_proto_authpb_permission_Type_from_i32_1(a0: i32) -> Option<raw::proto::authpb::permission::Type> { <raw::proto::authpb::permission::Type>::from_i32(a0) }
fn raw_proto_authpb_permission_Type_from_str_name_1(a0: &str) -> Option<raw::proto::authpb::permission::Type> { <raw::proto::authpb::permission::Type>::from_str_name(a0) }
fn raw_proto_ceterapb_Change_1(x: &raw::proto::ceterapb::Change) { match x { raw::proto::ceterapb::Change { mod_revision: f0, version: f1, bytes: f2, deleted: f3, revision: f4, .. } => { f0.has_type::<i64>(); f1.has_type::<i64>(); f2.has_type::<i64>(); f3.has_type::<bool>(); f4.has_type::<i64>(); } } }
fn raw_proto_ceterapb_Change_2() where raw::proto::ceterapb::Change: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_Child_1(x: &raw::proto::ceterapb::Child) { match x { raw::proto::ceterapb::Child { name: f0, is_prefix: f1, keys: f2, bytes: f3, mod_revision: f4, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<bool>(); f2.has_type::<i64>(); f3.has_type::<i64>(); f4.has_type::<i64>(); } } }
fn raw_proto_ceterapb_Child_2() where raw::proto::ceterapb::Child: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_ChildrenRequest_1(x: &raw::proto::ceterapb::ChildrenRequest) { match x { raw::proto::ceterapb::ChildrenRequest { prefix: f0, delimiter: f1, after: f2, limit: f3, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<bytes::Bytes>(); f3.has_type::<i64>(); } } }
fn raw_proto_ceterapb_ChildrenRequest_2() where raw::proto::ceterapb::ChildrenRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_ChildrenResponse_1(x: &raw::proto::ceterapb::ChildrenResponse) { match x { raw::proto::ceterapb::ChildrenResponse { header: f0, children: f1, more: f2, keys: f3, bytes: f4, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<raw::proto::ceterapb::Child>>(); f2.has_type::<bool>(); f3.has_type::<i64>(); f4.has_type::<i64>(); } } }
fn raw_proto_ceterapb_ChildrenResponse_2() where raw::proto::ceterapb::ChildrenResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_Folder_1(x: &raw::proto::ceterapb::Folder) { match x { raw::proto::ceterapb::Folder { name: f0, depth: f1, keys: f2, bytes: f3, history_revisions: f4, history_bytes: f5, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<i64>(); f2.has_type::<i64>(); f3.has_type::<i64>(); f4.has_type::<i64>(); f5.has_type::<i64>(); } } }
fn raw_proto_ceterapb_Folder_2() where raw::proto::ceterapb::Folder: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_FoldersRequest_1(x: &raw::proto::ceterapb::FoldersRequest) { match x { raw::proto::ceterapb::FoldersRequest { prefix: f0, delimiter: f1, depth: f2, after: f3, limit: f4, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<i64>(); f3.has_type::<bytes::Bytes>(); f4.has_type::<i64>(); } } }
fn raw_proto_ceterapb_FoldersRequest_2() where raw::proto::ceterapb::FoldersRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_FoldersResponse_1(x: &raw::proto::ceterapb::FoldersResponse) { match x { raw::proto::ceterapb::FoldersResponse { header: f0, total: f1, folders: f2, after: f3, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Option<raw::proto::ceterapb::Folder>>(); f2.has_type::<Vec<raw::proto::ceterapb::Folder>>(); f3.has_type::<bytes::Bytes>(); } } }
fn raw_proto_ceterapb_FoldersResponse_2() where raw::proto::ceterapb::FoldersResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_HistoryRequest_1(x: &raw::proto::ceterapb::HistoryRequest) { match x { raw::proto::ceterapb::HistoryRequest { key: f0, before: f1, limit: f2, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<i64>(); f2.has_type::<i64>(); } } }
fn raw_proto_ceterapb_HistoryRequest_2() where raw::proto::ceterapb::HistoryRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_HistoryResponse_1(x: &raw::proto::ceterapb::HistoryResponse) { match x { raw::proto::ceterapb::HistoryResponse { header: f0, changes: f1, more: f2, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<raw::proto::ceterapb::Change>>(); f2.has_type::<bool>(); } } }
fn raw_proto_ceterapb_HistoryResponse_2() where raw::proto::ceterapb::HistoryResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_LeaseAnswer_1(x: &raw::proto::ceterapb::LeaseAnswer) { match x { raw::proto::ceterapb::LeaseAnswer { replies: f0, .. } => { f0.has_type::<Vec<raw::proto::ceterapb::LeaseReply>>(); } } }
fn raw_proto_ceterapb_LeaseAnswer_2() where raw::proto::ceterapb::LeaseAnswer: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_LeaseAsk_1(x: &raw::proto::ceterapb::LeaseAsk) { match x { raw::proto::ceterapb::LeaseAsk { questions: f0, .. } => { f0.has_type::<Vec<raw::proto::ceterapb::LeaseQuestion>>(); } } }
fn raw_proto_ceterapb_LeaseAsk_2() where raw::proto::ceterapb::LeaseAsk: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_LeaseIds_1(x: &raw::proto::ceterapb::LeaseIds) { match x { raw::proto::ceterapb::LeaseIds { ids: f0, .. } => { f0.has_type::<Vec<i64>>(); } } }
fn raw_proto_ceterapb_LeaseIds_2() where raw::proto::ceterapb::LeaseIds: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_LeaseQuestion_1(x: &raw::proto::ceterapb::LeaseQuestion) { match x { raw::proto::ceterapb::LeaseQuestion { number: f0, question: f1, .. } => { f0.has_type::<u64>(); f1.has_type::<Option<raw::proto::ceterapb::lease_question::Question>>(); } } }
fn raw_proto_ceterapb_LeaseQuestion_2() where raw::proto::ceterapb::LeaseQuestion: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_LeaseReply_1(x: &raw::proto::ceterapb::LeaseReply) { match x { raw::proto::ceterapb::LeaseReply { number: f0, reply: f1, .. } => { f0.has_type::<u64>(); f1.has_type::<Option<raw::proto::ceterapb::lease_reply::Reply>>(); } } }
fn raw_proto_ceterapb_LeaseReply_2() where raw::proto::ceterapb::LeaseReply: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_LeaseTime_1(x: &raw::proto::ceterapb::LeaseTime) { match x { raw::proto::ceterapb::LeaseTime { ttl: f0, granted: f1, keys: f2, .. } => { f0.has_type::<i64>(); f1.has_type::<i64>(); f2.has_type::<Vec<bytes::Bytes>>(); } } }
fn raw_proto_ceterapb_LeaseTime_2() where raw::proto::ceterapb::LeaseTime: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_MemberProgress_1(x: &raw::proto::ceterapb::MemberProgress) { match x { raw::proto::ceterapb::MemberProgress { member_id: f0, behind: f1, is_active: f2, in_snapshot: f3, .. } => { f0.has_type::<u64>(); f1.has_type::<u64>(); f2.has_type::<bool>(); f3.has_type::<bool>(); } } }
fn raw_proto_ceterapb_MemberProgress_2() where raw::proto::ceterapb::MemberProgress: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_NumbersRequest_1(x: &raw::proto::ceterapb::NumbersRequest) { match x { raw::proto::ceterapb::NumbersRequest { .. } => { } } }
fn raw_proto_ceterapb_NumbersRequest_2() where raw::proto::ceterapb::NumbersRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_NumbersResponse_1(x: &raw::proto::ceterapb::NumbersResponse) { match x { raw::proto::ceterapb::NumbersResponse { header: f0, every: f1, samples: f2, progress: f3, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<i64>(); f2.has_type::<Vec<raw::proto::ceterapb::Sample>>(); f3.has_type::<Vec<raw::proto::ceterapb::MemberProgress>>(); } } }
fn raw_proto_ceterapb_NumbersResponse_2() where raw::proto::ceterapb::NumbersResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_PeerMessage_1(x: &raw::proto::ceterapb::PeerMessage) { match x { raw::proto::ceterapb::PeerMessage { from: f0, to: f1, body: f2, .. } => { f0.has_type::<u64>(); f1.has_type::<u64>(); f2.has_type::<Option<raw::proto::ceterapb::peer_message::Body>>(); } } }
fn raw_proto_ceterapb_PeerMessage_2() where raw::proto::ceterapb::PeerMessage: Clone + Debug + Default + From<raw::proto::raftpb::Message> + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_Sample_1(x: &raw::proto::ceterapb::Sample) { match x { raw::proto::ceterapb::Sample { reads: f0, writes: f1, failed: f2, watches: f3, slow: f4, median_us: f5, slowest_us: f6, .. } => { f0.has_type::<i64>(); f1.has_type::<i64>(); f2.has_type::<i64>(); f3.has_type::<i64>(); f4.has_type::<i64>(); f5.has_type::<i64>(); f6.has_type::<i64>(); } } }
fn raw_proto_ceterapb_Sample_2() where raw::proto::ceterapb::Sample: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_SearchRequest_1(x: &raw::proto::ceterapb::SearchRequest) { match x { raw::proto::ceterapb::SearchRequest { prefix: f0, contains: f1, ignore_case: f2, limit: f3, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<bool>(); f3.has_type::<i64>(); } } }
fn raw_proto_ceterapb_SearchRequest_2() where raw::proto::ceterapb::SearchRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_SearchResponse_1(x: &raw::proto::ceterapb::SearchResponse) { match x { raw::proto::ceterapb::SearchResponse { header: f0, keys: f1, looked_at: f2, of: f3, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<bytes::Bytes>>(); f2.has_type::<i64>(); f3.has_type::<i64>(); } } }
fn raw_proto_ceterapb_SearchResponse_2() where raw::proto::ceterapb::SearchResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_SnapshotChunk_1(x: &raw::proto::ceterapb::SnapshotChunk) { match x { raw::proto::ceterapb::SnapshotChunk { at: f0, data: f1, .. } => { f0.has_type::<Option<raw::proto::ceterapb::SnapshotPosition>>(); f1.has_type::<bytes::Bytes>(); } } }
fn raw_proto_ceterapb_SnapshotChunk_2() where raw::proto::ceterapb::SnapshotChunk: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_SnapshotFile_1(x: &raw::proto::ceterapb::SnapshotFile) { match x { raw::proto::ceterapb::SnapshotFile { segment: f0, bytes: f1, .. } => { f0.has_type::<Option<u32>>(); f1.has_type::<u64>(); } } }
fn raw_proto_ceterapb_SnapshotFile_2() where raw::proto::ceterapb::SnapshotFile: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_SnapshotFile_segment_1(a0: &raw::proto::ceterapb::SnapshotFile) -> u32 { <raw::proto::ceterapb::SnapshotFile>::segment(a0) }
fn raw_proto_ceterapb_SnapshotHeader_1(x: &raw::proto::ceterapb::SnapshotHeader) { match x { raw::proto::ceterapb::SnapshotHeader { id: f0, message: f1, files: f2, resync: f3, .. } => { f0.has_type::<u64>(); f1.has_type::<Option<raw::proto::raftpb::Message>>(); f2.has_type::<Vec<raw::proto::ceterapb::SnapshotFile>>(); f3.has_type::<bool>(); } } }
fn raw_proto_ceterapb_SnapshotHeader_2() where raw::proto::ceterapb::SnapshotHeader: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_SnapshotPosition_1(x: &raw::proto::ceterapb::SnapshotPosition) { match x { raw::proto::ceterapb::SnapshotPosition { file: f0, offset: f1, .. } => { f0.has_type::<u32>(); f1.has_type::<u64>(); } } }
fn raw_proto_ceterapb_SnapshotPosition_2() where raw::proto::ceterapb::SnapshotPosition: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_StateAt_1(x: &raw::proto::ceterapb::StateAt) { match x { raw::proto::ceterapb::StateAt { index: f0, finished: f1, sum: f2, .. } => { f0.has_type::<u64>(); f1.has_type::<i64>(); f2.has_type::<u64>(); } } }
fn raw_proto_ceterapb_StateAt_2() where raw::proto::ceterapb::StateAt: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_StateReport_1(x: &raw::proto::ceterapb::StateReport) { match x { raw::proto::ceterapb::StateReport { states: f0, fenced: f1, .. } => { f0.has_type::<Vec<raw::proto::ceterapb::StateAt>>(); f1.has_type::<bool>(); } } }
fn raw_proto_ceterapb_StateReport_2() where raw::proto::ceterapb::StateReport: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_ceterapb_lease_question_Question_1(x: &raw::proto::ceterapb::lease_question::Question) { match x {
    raw::proto::ceterapb::lease_question::Question::Renew { 0: f0, .. } => { f0.has_type::<i64>(); }
    raw::proto::ceterapb::lease_question::Question::TimeToLive { 0: f0, .. } => { f0.has_type::<i64>(); }
    raw::proto::ceterapb::lease_question::Question::TimeToLiveAndKeys { 0: f0, .. } => { f0.has_type::<i64>(); }
    raw::proto::ceterapb::lease_question::Question::Leases { 0: f0, .. } => { f0.has_type::<bool>(); }
    _ => {}
} }
fn raw_proto_ceterapb_lease_question_Question_2() where raw::proto::ceterapb::lease_question::Question: Clone + Copy + Debug + Eq + Hash + PartialEq + Send + Sync + Unpin {  }
fn raw_proto_ceterapb_lease_question_Question_encode_1(a0: &raw::proto::ceterapb::lease_question::Question, a1: &mut impl bytes::BufMut) -> () { <raw::proto::ceterapb::lease_question::Question>::encode(a0, a1) }
fn raw_proto_ceterapb_lease_question_Question_encoded_len_1(a0: &raw::proto::ceterapb::lease_question::Question) -> usize { <raw::proto::ceterapb::lease_question::Question>::encoded_len(a0) }
fn raw_proto_ceterapb_lease_question_Question_merge_1(a0: &mut Option<raw::proto::ceterapb::lease_question::Question>, a1: u32, a2: prost::encoding::WireType, a3: &mut impl bytes::Buf, a4: prost::encoding::DecodeContext) -> Result<(), prost::DecodeError> { <raw::proto::ceterapb::lease_question::Question>::merge(a0, a1, a2, a3, a4) }
fn raw_proto_ceterapb_lease_reply_Reply_1(x: &raw::proto::ceterapb::lease_reply::Reply) { match x {
    raw::proto::ceterapb::lease_reply::Reply::Renewed { 0: f0, .. } => { f0.has_type::<i64>(); }
    raw::proto::ceterapb::lease_reply::Reply::Time { 0: f0, .. } => { f0.has_type::<raw::proto::ceterapb::LeaseTime>(); }
    raw::proto::ceterapb::lease_reply::Reply::Leases { 0: f0, .. } => { f0.has_type::<raw::proto::ceterapb::LeaseIds>(); }
    raw::proto::ceterapb::lease_reply::Reply::NotPrimary { 0: f0, .. } => { f0.has_type::<bool>(); }
    _ => {}
} }
fn raw_proto_ceterapb_lease_reply_Reply_2() where raw::proto::ceterapb::lease_reply::Reply: Clone + Debug + Eq + Hash + PartialEq + Send + Sync + Unpin {  }
fn raw_proto_ceterapb_lease_reply_Reply_encode_1(a0: &raw::proto::ceterapb::lease_reply::Reply, a1: &mut impl bytes::BufMut) -> () { <raw::proto::ceterapb::lease_reply::Reply>::encode(a0, a1) }
fn raw_proto_ceterapb_lease_reply_Reply_encoded_len_1(a0: &raw::proto::ceterapb::lease_reply::Reply) -> usize { <raw::proto::ceterapb::lease_reply::Reply>::encoded_len(a0) }
fn raw_proto_ceterapb_lease_reply_Reply_merge_1(a0: &mut Option<raw::proto::ceterapb::lease_reply::Reply>, a1: u32, a2: prost::encoding::WireType, a3: &mut impl bytes::Buf, a4: prost::encoding::DecodeContext) -> Result<(), prost::DecodeError> { <raw::proto::ceterapb::lease_reply::Reply>::merge(a0, a1, a2, a3, a4) }
fn raw_proto_ceterapb_peer_message_Body_1(x: &raw::proto::ceterapb::peer_message::Body) { match x {
    raw::proto::ceterapb::peer_message::Body::Raft { 0: f0, .. } => { f0.has_type::<raw::proto::raftpb::Message>(); }
    raw::proto::ceterapb::peer_message::Body::LeaseAsk { 0: f0, .. } => { f0.has_type::<raw::proto::ceterapb::LeaseAsk>(); }
    raw::proto::ceterapb::peer_message::Body::LeaseAnswer { 0: f0, .. } => { f0.has_type::<raw::proto::ceterapb::LeaseAnswer>(); }
    raw::proto::ceterapb::peer_message::Body::StateReport { 0: f0, .. } => { f0.has_type::<raw::proto::ceterapb::StateReport>(); }
    raw::proto::ceterapb::peer_message::Body::ChangeRefused { 0: f0, .. } => { f0.has_type::<u64>(); }
    _ => {}
} }
fn raw_proto_ceterapb_peer_message_Body_2() where raw::proto::ceterapb::peer_message::Body: Clone + Debug + PartialEq + Send + Sync + Unpin {  }
fn raw_proto_ceterapb_peer_message_Body_encode_1(a0: &raw::proto::ceterapb::peer_message::Body, a1: &mut impl bytes::BufMut) -> () { <raw::proto::ceterapb::peer_message::Body>::encode(a0, a1) }
fn raw_proto_ceterapb_peer_message_Body_encoded_len_1(a0: &raw::proto::ceterapb::peer_message::Body) -> usize { <raw::proto::ceterapb::peer_message::Body>::encoded_len(a0) }
fn raw_proto_ceterapb_peer_message_Body_merge_1(a0: &mut Option<raw::proto::ceterapb::peer_message::Body>, a1: u32, a2: prost::encoding::WireType, a3: &mut impl bytes::Buf, a4: prost::encoding::DecodeContext) -> Result<(), prost::DecodeError> { <raw::proto::ceterapb::peer_message::Body>::merge(a0, a1, a2, a3, a4) }
fn raw_proto_etcdserverpb_AlarmMember_1(x: &raw::proto::etcdserverpb::AlarmMember) { match x { raw::proto::etcdserverpb::AlarmMember { member_id: f0, alarm: f1, .. } => { f0.has_type::<u64>(); f1.has_type::<i32>(); } } }
fn raw_proto_etcdserverpb_AlarmMember_2() where raw::proto::etcdserverpb::AlarmMember: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AlarmMember_alarm_1(a0: &raw::proto::etcdserverpb::AlarmMember) -> raw::proto::etcdserverpb::AlarmType { <raw::proto::etcdserverpb::AlarmMember>::alarm(a0) }
fn raw_proto_etcdserverpb_AlarmMember_set_alarm_1(a0: &mut raw::proto::etcdserverpb::AlarmMember, a1: raw::proto::etcdserverpb::AlarmType) -> () { <raw::proto::etcdserverpb::AlarmMember>::set_alarm(a0, a1) }
fn raw_proto_etcdserverpb_AlarmRequest_1(x: &raw::proto::etcdserverpb::AlarmRequest) { match x { raw::proto::etcdserverpb::AlarmRequest { action: f0, member_id: f1, alarm: f2, .. } => { f0.has_type::<i32>(); f1.has_type::<u64>(); f2.has_type::<i32>(); } } }
fn raw_proto_etcdserverpb_AlarmRequest_2() where raw::proto::etcdserverpb::AlarmRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AlarmRequest_action_1(a0: &raw::proto::etcdserverpb::AlarmRequest) -> raw::proto::etcdserverpb::alarm_request::AlarmAction { <raw::proto::etcdserverpb::AlarmRequest>::action(a0) }
fn raw_proto_etcdserverpb_AlarmRequest_alarm_1(a0: &raw::proto::etcdserverpb::AlarmRequest) -> raw::proto::etcdserverpb::AlarmType { <raw::proto::etcdserverpb::AlarmRequest>::alarm(a0) }
fn raw_proto_etcdserverpb_AlarmRequest_set_action_1(a0: &mut raw::proto::etcdserverpb::AlarmRequest, a1: raw::proto::etcdserverpb::alarm_request::AlarmAction) -> () { <raw::proto::etcdserverpb::AlarmRequest>::set_action(a0, a1) }
fn raw_proto_etcdserverpb_AlarmRequest_set_alarm_1(a0: &mut raw::proto::etcdserverpb::AlarmRequest, a1: raw::proto::etcdserverpb::AlarmType) -> () { <raw::proto::etcdserverpb::AlarmRequest>::set_alarm(a0, a1) }
fn raw_proto_etcdserverpb_AlarmResponse_1(x: &raw::proto::etcdserverpb::AlarmResponse) { match x { raw::proto::etcdserverpb::AlarmResponse { header: f0, alarms: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<raw::proto::etcdserverpb::AlarmMember>>(); } } }
fn raw_proto_etcdserverpb_AlarmResponse_2() where raw::proto::etcdserverpb::AlarmResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AlarmType_1(x: &raw::proto::etcdserverpb::AlarmType) { match x {
    raw::proto::etcdserverpb::AlarmType::None { .. } => { }
    raw::proto::etcdserverpb::AlarmType::Nospace { .. } => { }
    raw::proto::etcdserverpb::AlarmType::Corrupt { .. } => { }
    _ => {}
} }
fn raw_proto_etcdserverpb_AlarmType_2() where raw::proto::etcdserverpb::AlarmType: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_etcdserverpb_AlarmType_as_str_name_1(a0: &raw::proto::etcdserverpb::AlarmType) -> &'static str { <raw::proto::etcdserverpb::AlarmType>::as_str_name(a0) }
fn raw_proto_etcdserverpb_AlarmType_from_i32_1(a0: i32) -> Option<raw::proto::etcdserverpb::AlarmType> { <raw::proto::etcdserverpb::AlarmType>::from_i32(a0) }
fn raw_proto_etcdserverpb_AlarmType_from_str_name_1(a0: &str) -> Option<raw::proto::etcdserverpb::AlarmType> { <raw::proto::etcdserverpb::AlarmType>::from_str_name(a0) }
fn raw_proto_etcdserverpb_AuthDisableRequest_1(x: &raw::proto::etcdserverpb::AuthDisableRequest) { match x { raw::proto::etcdserverpb::AuthDisableRequest { .. } => { } } }
fn raw_proto_etcdserverpb_AuthDisableRequest_2() where raw::proto::etcdserverpb::AuthDisableRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthDisableResponse_1(x: &raw::proto::etcdserverpb::AuthDisableResponse) { match x { raw::proto::etcdserverpb::AuthDisableResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_AuthDisableResponse_2() where raw::proto::etcdserverpb::AuthDisableResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthEnableRequest_1(x: &raw::proto::etcdserverpb::AuthEnableRequest) { match x { raw::proto::etcdserverpb::AuthEnableRequest { .. } => { } } }
fn raw_proto_etcdserverpb_AuthEnableRequest_2() where raw::proto::etcdserverpb::AuthEnableRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthEnableResponse_1(x: &raw::proto::etcdserverpb::AuthEnableResponse) { match x { raw::proto::etcdserverpb::AuthEnableResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_AuthEnableResponse_2() where raw::proto::etcdserverpb::AuthEnableResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleAddRequest_1(x: &raw::proto::etcdserverpb::AuthRoleAddRequest) { match x { raw::proto::etcdserverpb::AuthRoleAddRequest { name: f0, .. } => { f0.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_AuthRoleAddRequest_2() where raw::proto::etcdserverpb::AuthRoleAddRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleAddResponse_1(x: &raw::proto::etcdserverpb::AuthRoleAddResponse) { match x { raw::proto::etcdserverpb::AuthRoleAddResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_AuthRoleAddResponse_2() where raw::proto::etcdserverpb::AuthRoleAddResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleDeleteRequest_1(x: &raw::proto::etcdserverpb::AuthRoleDeleteRequest) { match x { raw::proto::etcdserverpb::AuthRoleDeleteRequest { role: f0, .. } => { f0.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_AuthRoleDeleteRequest_2() where raw::proto::etcdserverpb::AuthRoleDeleteRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleDeleteResponse_1(x: &raw::proto::etcdserverpb::AuthRoleDeleteResponse) { match x { raw::proto::etcdserverpb::AuthRoleDeleteResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_AuthRoleDeleteResponse_2() where raw::proto::etcdserverpb::AuthRoleDeleteResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleGetRequest_1(x: &raw::proto::etcdserverpb::AuthRoleGetRequest) { match x { raw::proto::etcdserverpb::AuthRoleGetRequest { role: f0, .. } => { f0.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_AuthRoleGetRequest_2() where raw::proto::etcdserverpb::AuthRoleGetRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleGetResponse_1(x: &raw::proto::etcdserverpb::AuthRoleGetResponse) { match x { raw::proto::etcdserverpb::AuthRoleGetResponse { header: f0, perm: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<raw::proto::authpb::Permission>>(); } } }
fn raw_proto_etcdserverpb_AuthRoleGetResponse_2() where raw::proto::etcdserverpb::AuthRoleGetResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleGrantPermissionRequest_1(x: &raw::proto::etcdserverpb::AuthRoleGrantPermissionRequest) { match x { raw::proto::etcdserverpb::AuthRoleGrantPermissionRequest { name: f0, perm: f1, .. } => { f0.has_type::<String>(); f1.has_type::<Option<raw::proto::authpb::Permission>>(); } } }
fn raw_proto_etcdserverpb_AuthRoleGrantPermissionRequest_2() where raw::proto::etcdserverpb::AuthRoleGrantPermissionRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleGrantPermissionResponse_1(x: &raw::proto::etcdserverpb::AuthRoleGrantPermissionResponse) { match x { raw::proto::etcdserverpb::AuthRoleGrantPermissionResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_AuthRoleGrantPermissionResponse_2() where raw::proto::etcdserverpb::AuthRoleGrantPermissionResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleListRequest_1(x: &raw::proto::etcdserverpb::AuthRoleListRequest) { match x { raw::proto::etcdserverpb::AuthRoleListRequest { .. } => { } } }
fn raw_proto_etcdserverpb_AuthRoleListRequest_2() where raw::proto::etcdserverpb::AuthRoleListRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleListResponse_1(x: &raw::proto::etcdserverpb::AuthRoleListResponse) { match x { raw::proto::etcdserverpb::AuthRoleListResponse { header: f0, roles: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<String>>(); } } }
fn raw_proto_etcdserverpb_AuthRoleListResponse_2() where raw::proto::etcdserverpb::AuthRoleListResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleRevokePermissionRequest_1(x: &raw::proto::etcdserverpb::AuthRoleRevokePermissionRequest) { match x { raw::proto::etcdserverpb::AuthRoleRevokePermissionRequest { role: f0, key: f1, range_end: f2, .. } => { f0.has_type::<String>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<bytes::Bytes>(); } } }
fn raw_proto_etcdserverpb_AuthRoleRevokePermissionRequest_2() where raw::proto::etcdserverpb::AuthRoleRevokePermissionRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthRoleRevokePermissionResponse_1(x: &raw::proto::etcdserverpb::AuthRoleRevokePermissionResponse) { match x { raw::proto::etcdserverpb::AuthRoleRevokePermissionResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_AuthRoleRevokePermissionResponse_2() where raw::proto::etcdserverpb::AuthRoleRevokePermissionResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthStatusRequest_1(x: &raw::proto::etcdserverpb::AuthStatusRequest) { match x { raw::proto::etcdserverpb::AuthStatusRequest { .. } => { } } }
fn raw_proto_etcdserverpb_AuthStatusRequest_2() where raw::proto::etcdserverpb::AuthStatusRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthStatusResponse_1(x: &raw::proto::etcdserverpb::AuthStatusResponse) { match x { raw::proto::etcdserverpb::AuthStatusResponse { header: f0, enabled: f1, auth_revision: f2, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<bool>(); f2.has_type::<u64>(); } } }
fn raw_proto_etcdserverpb_AuthStatusResponse_2() where raw::proto::etcdserverpb::AuthStatusResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserAddRequest_1(x: &raw::proto::etcdserverpb::AuthUserAddRequest) { match x { raw::proto::etcdserverpb::AuthUserAddRequest { name: f0, password: f1, options: f2, hashed_password: f3, .. } => { f0.has_type::<String>(); f1.has_type::<String>(); f2.has_type::<Option<raw::proto::authpb::UserAddOptions>>(); f3.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_AuthUserAddRequest_2() where raw::proto::etcdserverpb::AuthUserAddRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserAddResponse_1(x: &raw::proto::etcdserverpb::AuthUserAddResponse) { match x { raw::proto::etcdserverpb::AuthUserAddResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_AuthUserAddResponse_2() where raw::proto::etcdserverpb::AuthUserAddResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserChangePasswordRequest_1(x: &raw::proto::etcdserverpb::AuthUserChangePasswordRequest) { match x { raw::proto::etcdserverpb::AuthUserChangePasswordRequest { name: f0, password: f1, hashed_password: f2, .. } => { f0.has_type::<String>(); f1.has_type::<String>(); f2.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_AuthUserChangePasswordRequest_2() where raw::proto::etcdserverpb::AuthUserChangePasswordRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserChangePasswordResponse_1(x: &raw::proto::etcdserverpb::AuthUserChangePasswordResponse) { match x { raw::proto::etcdserverpb::AuthUserChangePasswordResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_AuthUserChangePasswordResponse_2() where raw::proto::etcdserverpb::AuthUserChangePasswordResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserDeleteRequest_1(x: &raw::proto::etcdserverpb::AuthUserDeleteRequest) { match x { raw::proto::etcdserverpb::AuthUserDeleteRequest { name: f0, .. } => { f0.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_AuthUserDeleteRequest_2() where raw::proto::etcdserverpb::AuthUserDeleteRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserDeleteResponse_1(x: &raw::proto::etcdserverpb::AuthUserDeleteResponse) { match x { raw::proto::etcdserverpb::AuthUserDeleteResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_AuthUserDeleteResponse_2() where raw::proto::etcdserverpb::AuthUserDeleteResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserGetRequest_1(x: &raw::proto::etcdserverpb::AuthUserGetRequest) { match x { raw::proto::etcdserverpb::AuthUserGetRequest { name: f0, .. } => { f0.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_AuthUserGetRequest_2() where raw::proto::etcdserverpb::AuthUserGetRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserGetResponse_1(x: &raw::proto::etcdserverpb::AuthUserGetResponse) { match x { raw::proto::etcdserverpb::AuthUserGetResponse { header: f0, roles: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<String>>(); } } }
fn raw_proto_etcdserverpb_AuthUserGetResponse_2() where raw::proto::etcdserverpb::AuthUserGetResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserGrantRoleRequest_1(x: &raw::proto::etcdserverpb::AuthUserGrantRoleRequest) { match x { raw::proto::etcdserverpb::AuthUserGrantRoleRequest { user: f0, role: f1, .. } => { f0.has_type::<String>(); f1.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_AuthUserGrantRoleRequest_2() where raw::proto::etcdserverpb::AuthUserGrantRoleRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserGrantRoleResponse_1(x: &raw::proto::etcdserverpb::AuthUserGrantRoleResponse) { match x { raw::proto::etcdserverpb::AuthUserGrantRoleResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_AuthUserGrantRoleResponse_2() where raw::proto::etcdserverpb::AuthUserGrantRoleResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserListRequest_1(x: &raw::proto::etcdserverpb::AuthUserListRequest) { match x { raw::proto::etcdserverpb::AuthUserListRequest { .. } => { } } }
fn raw_proto_etcdserverpb_AuthUserListRequest_2() where raw::proto::etcdserverpb::AuthUserListRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserListResponse_1(x: &raw::proto::etcdserverpb::AuthUserListResponse) { match x { raw::proto::etcdserverpb::AuthUserListResponse { header: f0, users: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<String>>(); } } }
fn raw_proto_etcdserverpb_AuthUserListResponse_2() where raw::proto::etcdserverpb::AuthUserListResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserRevokeRoleRequest_1(x: &raw::proto::etcdserverpb::AuthUserRevokeRoleRequest) { match x { raw::proto::etcdserverpb::AuthUserRevokeRoleRequest { name: f0, role: f1, .. } => { f0.has_type::<String>(); f1.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_AuthUserRevokeRoleRequest_2() where raw::proto::etcdserverpb::AuthUserRevokeRoleRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthUserRevokeRoleResponse_1(x: &raw::proto::etcdserverpb::AuthUserRevokeRoleResponse) { match x { raw::proto::etcdserverpb::AuthUserRevokeRoleResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_AuthUserRevokeRoleResponse_2() where raw::proto::etcdserverpb::AuthUserRevokeRoleResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthenticateRequest_1(x: &raw::proto::etcdserverpb::AuthenticateRequest) { match x { raw::proto::etcdserverpb::AuthenticateRequest { name: f0, password: f1, .. } => { f0.has_type::<String>(); f1.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_AuthenticateRequest_2() where raw::proto::etcdserverpb::AuthenticateRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_AuthenticateResponse_1(x: &raw::proto::etcdserverpb::AuthenticateResponse) { match x { raw::proto::etcdserverpb::AuthenticateResponse { header: f0, token: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_AuthenticateResponse_2() where raw::proto::etcdserverpb::AuthenticateResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_CompactionRequest_1(x: &raw::proto::etcdserverpb::CompactionRequest) { match x { raw::proto::etcdserverpb::CompactionRequest { revision: f0, physical: f1, .. } => { f0.has_type::<i64>(); f1.has_type::<bool>(); } } }
fn raw_proto_etcdserverpb_CompactionRequest_2() where raw::proto::etcdserverpb::CompactionRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_CompactionResponse_1(x: &raw::proto::etcdserverpb::CompactionResponse) { match x { raw::proto::etcdserverpb::CompactionResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_CompactionResponse_2() where raw::proto::etcdserverpb::CompactionResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_Compare_1(x: &raw::proto::etcdserverpb::Compare) { match x { raw::proto::etcdserverpb::Compare { result: f0, target: f1, key: f2, range_end: f3, target_union: f4, .. } => { f0.has_type::<i32>(); f1.has_type::<i32>(); f2.has_type::<bytes::Bytes>(); f3.has_type::<bytes::Bytes>(); f4.has_type::<Option<raw::proto::etcdserverpb::compare::TargetUnion>>(); } } }
fn raw_proto_etcdserverpb_Compare_2() where raw::proto::etcdserverpb::Compare: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_Compare_result_1(a0: &raw::proto::etcdserverpb::Compare) -> raw::proto::etcdserverpb::compare::CompareResult { <raw::proto::etcdserverpb::Compare>::result(a0) }
fn raw_proto_etcdserverpb_Compare_set_result_1(a0: &mut raw::proto::etcdserverpb::Compare, a1: raw::proto::etcdserverpb::compare::CompareResult) -> () { <raw::proto::etcdserverpb::Compare>::set_result(a0, a1) }
fn raw_proto_etcdserverpb_Compare_set_target_1(a0: &mut raw::proto::etcdserverpb::Compare, a1: raw::proto::etcdserverpb::compare::CompareTarget) -> () { <raw::proto::etcdserverpb::Compare>::set_target(a0, a1) }
fn raw_proto_etcdserverpb_Compare_target_1(a0: &raw::proto::etcdserverpb::Compare) -> raw::proto::etcdserverpb::compare::CompareTarget { <raw::proto::etcdserverpb::Compare>::target(a0) }
fn raw_proto_etcdserverpb_DefragmentRequest_1(x: &raw::proto::etcdserverpb::DefragmentRequest) { match x { raw::proto::etcdserverpb::DefragmentRequest { .. } => { } } }
fn raw_proto_etcdserverpb_DefragmentRequest_2() where raw::proto::etcdserverpb::DefragmentRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_DefragmentResponse_1(x: &raw::proto::etcdserverpb::DefragmentResponse) { match x { raw::proto::etcdserverpb::DefragmentResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_DefragmentResponse_2() where raw::proto::etcdserverpb::DefragmentResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_DeleteRangeRequest_1(x: &raw::proto::etcdserverpb::DeleteRangeRequest) { match x { raw::proto::etcdserverpb::DeleteRangeRequest { key: f0, range_end: f1, prev_kv: f2, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<bool>(); } } }
fn raw_proto_etcdserverpb_DeleteRangeRequest_2() where raw::proto::etcdserverpb::DeleteRangeRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_DeleteRangeResponse_1(x: &raw::proto::etcdserverpb::DeleteRangeResponse) { match x { raw::proto::etcdserverpb::DeleteRangeResponse { header: f0, deleted: f1, prev_kvs: f2, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<i64>(); f2.has_type::<Vec<raw::proto::mvccpb::KeyValue>>(); } } }
fn raw_proto_etcdserverpb_DeleteRangeResponse_2() where raw::proto::etcdserverpb::DeleteRangeResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_DowngradeInfo_1(x: &raw::proto::etcdserverpb::DowngradeInfo) { match x { raw::proto::etcdserverpb::DowngradeInfo { enabled: f0, target_version: f1, .. } => { f0.has_type::<bool>(); f1.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_DowngradeInfo_2() where raw::proto::etcdserverpb::DowngradeInfo: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_DowngradeRequest_1(x: &raw::proto::etcdserverpb::DowngradeRequest) { match x { raw::proto::etcdserverpb::DowngradeRequest { action: f0, version: f1, .. } => { f0.has_type::<i32>(); f1.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_DowngradeRequest_2() where raw::proto::etcdserverpb::DowngradeRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_DowngradeRequest_action_1(a0: &raw::proto::etcdserverpb::DowngradeRequest) -> raw::proto::etcdserverpb::downgrade_request::DowngradeAction { <raw::proto::etcdserverpb::DowngradeRequest>::action(a0) }
fn raw_proto_etcdserverpb_DowngradeRequest_set_action_1(a0: &mut raw::proto::etcdserverpb::DowngradeRequest, a1: raw::proto::etcdserverpb::downgrade_request::DowngradeAction) -> () { <raw::proto::etcdserverpb::DowngradeRequest>::set_action(a0, a1) }
fn raw_proto_etcdserverpb_DowngradeResponse_1(x: &raw::proto::etcdserverpb::DowngradeResponse) { match x { raw::proto::etcdserverpb::DowngradeResponse { header: f0, version: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_DowngradeResponse_2() where raw::proto::etcdserverpb::DowngradeResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_DowngradeVersionTestRequest_1(x: &raw::proto::etcdserverpb::DowngradeVersionTestRequest) { match x { raw::proto::etcdserverpb::DowngradeVersionTestRequest { ver: f0, .. } => { f0.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_DowngradeVersionTestRequest_2() where raw::proto::etcdserverpb::DowngradeVersionTestRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_EmptyResponse_1(x: &raw::proto::etcdserverpb::EmptyResponse) { match x { raw::proto::etcdserverpb::EmptyResponse { .. } => { } } }
fn raw_proto_etcdserverpb_EmptyResponse_2() where raw::proto::etcdserverpb::EmptyResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_FeatureLevelSetRequest_1(x: &raw::proto::etcdserverpb::FeatureLevelSetRequest) { match x { raw::proto::etcdserverpb::FeatureLevelSetRequest { level: f0, .. } => { f0.has_type::<u64>(); } } }
fn raw_proto_etcdserverpb_FeatureLevelSetRequest_2() where raw::proto::etcdserverpb::FeatureLevelSetRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_HashKvRequest_1(x: &raw::proto::etcdserverpb::HashKvRequest) { match x { raw::proto::etcdserverpb::HashKvRequest { revision: f0, .. } => { f0.has_type::<i64>(); } } }
fn raw_proto_etcdserverpb_HashKvRequest_2() where raw::proto::etcdserverpb::HashKvRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_HashKvResponse_1(x: &raw::proto::etcdserverpb::HashKvResponse) { match x { raw::proto::etcdserverpb::HashKvResponse { header: f0, hash: f1, compact_revision: f2, hash_revision: f3, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<u32>(); f2.has_type::<i64>(); f3.has_type::<i64>(); } } }
fn raw_proto_etcdserverpb_HashKvResponse_2() where raw::proto::etcdserverpb::HashKvResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_HashRequest_1(x: &raw::proto::etcdserverpb::HashRequest) { match x { raw::proto::etcdserverpb::HashRequest { .. } => { } } }
fn raw_proto_etcdserverpb_HashRequest_2() where raw::proto::etcdserverpb::HashRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_HashResponse_1(x: &raw::proto::etcdserverpb::HashResponse) { match x { raw::proto::etcdserverpb::HashResponse { header: f0, hash: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<u32>(); } } }
fn raw_proto_etcdserverpb_HashResponse_2() where raw::proto::etcdserverpb::HashResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_InternalAuthenticateRequest_1(x: &raw::proto::etcdserverpb::InternalAuthenticateRequest) { match x { raw::proto::etcdserverpb::InternalAuthenticateRequest { name: f0, password: f1, simple_token: f2, .. } => { f0.has_type::<String>(); f1.has_type::<String>(); f2.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_InternalAuthenticateRequest_2() where raw::proto::etcdserverpb::InternalAuthenticateRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_InternalRaftRequest_1(x: &raw::proto::etcdserverpb::InternalRaftRequest) { match x { raw::proto::etcdserverpb::InternalRaftRequest { id: f0, header: f1, range: f2, put: f3, delete_range: f4, txn: f5, compaction: f6, lease_grant: f7, lease_revoke: f8, alarm: f9, lease_checkpoint: f10, auth_enable: f11, auth_disable: f12, authenticate: f13, auth_status: f14, auth_user_add: f15, auth_user_delete: f16, auth_user_get: f17, auth_user_change_password: f18, auth_user_grant_role: f19, auth_user_revoke_role: f20, auth_user_list: f21, auth_role_list: f22, auth_role_add: f23, auth_role_delete: f24, auth_role_get: f25, auth_role_grant_permission: f26, auth_role_revoke_permission: f27, cluster_version_set: f28, cluster_member_attr_set: f29, downgrade_info_set: f30, downgrade_version_test: f31, feature_level_set: f32, .. } => { f0.has_type::<u64>(); f1.has_type::<Option<raw::proto::etcdserverpb::RequestHeader>>(); f2.has_type::<Option<Box<raw::proto::etcdserverpb::RangeRequest>>>(); f3.has_type::<Option<Box<raw::proto::etcdserverpb::PutRequest>>>(); f4.has_type::<Option<Box<raw::proto::etcdserverpb::DeleteRangeRequest>>>(); f5.has_type::<Option<Box<raw::proto::etcdserverpb::TxnRequest>>>(); f6.has_type::<Option<Box<raw::proto::etcdserverpb::CompactionRequest>>>(); f7.has_type::<Option<Box<raw::proto::etcdserverpb::LeaseGrantRequest>>>(); f8.has_type::<Option<Box<raw::proto::etcdserverpb::LeaseRevokeRequest>>>(); f9.has_type::<Option<Box<raw::proto::etcdserverpb::AlarmRequest>>>(); f10.has_type::<Option<Box<raw::proto::etcdserverpb::LeaseCheckpointRequest>>>(); f11.has_type::<Option<raw::proto::etcdserverpb::AuthEnableRequest>>(); f12.has_type::<Option<raw::proto::etcdserverpb::AuthDisableRequest>>(); f13.has_type::<Option<Box<raw::proto::etcdserverpb::InternalAuthenticateRequest>>>(); f14.has_type::<Option<raw::proto::etcdserverpb::AuthStatusRequest>>(); f15.has_type::<Option<Box<raw::proto::etcdserverpb::AuthUserAddRequest>>>(); f16.has_type::<Option<Box<raw::proto::etcdserverpb::AuthUserDeleteRequest>>>(); f17.has_type::<Option<Box<raw::proto::etcdserverpb::AuthUserGetRequest>>>(); f18.has_type::<Option<Box<raw::proto::etcdserverpb::AuthUserChangePasswordRequest>>>(); f19.has_type::<Option<Box<raw::proto::etcdserverpb::AuthUserGrantRoleRequest>>>(); f20.has_type::<Option<Box<raw::proto::etcdserverpb::AuthUserRevokeRoleRequest>>>(); f21.has_type::<Option<raw::proto::etcdserverpb::AuthUserListRequest>>(); f22.has_type::<Option<raw::proto::etcdserverpb::AuthRoleListRequest>>(); f23.has_type::<Option<Box<raw::proto::etcdserverpb::AuthRoleAddRequest>>>(); f24.has_type::<Option<Box<raw::proto::etcdserverpb::AuthRoleDeleteRequest>>>(); f25.has_type::<Option<Box<raw::proto::etcdserverpb::AuthRoleGetRequest>>>(); f26.has_type::<Option<Box<raw::proto::etcdserverpb::AuthRoleGrantPermissionRequest>>>(); f27.has_type::<Option<Box<raw::proto::etcdserverpb::AuthRoleRevokePermissionRequest>>>(); f28.has_type::<Option<Box<raw::proto::membershippb::ClusterVersionSetRequest>>>(); f29.has_type::<Option<Box<raw::proto::membershippb::ClusterMemberAttrSetRequest>>>(); f30.has_type::<Option<Box<raw::proto::membershippb::DowngradeInfoSetRequest>>>(); f31.has_type::<Option<Box<raw::proto::etcdserverpb::DowngradeVersionTestRequest>>>(); f32.has_type::<Option<raw::proto::etcdserverpb::FeatureLevelSetRequest>>(); } } }
fn raw_proto_etcdserverpb_InternalRaftRequest_2() where raw::proto::etcdserverpb::InternalRaftRequest: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseCheckpointRequest_1(x: &raw::proto::etcdserverpb::LeaseCheckpointRequest) { match x { raw::proto::etcdserverpb::LeaseCheckpointRequest { checkpoints: f0, .. } => { f0.has_type::<Vec<raw::proto::etcdserverpb::LeaseCheckpoint>>(); } } }
fn raw_proto_etcdserverpb_LeaseCheckpointRequest_2() where raw::proto::etcdserverpb::LeaseCheckpointRequest: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseCheckpointResponse_1(x: &raw::proto::etcdserverpb::LeaseCheckpointResponse) { match x { raw::proto::etcdserverpb::LeaseCheckpointResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_LeaseCheckpointResponse_2() where raw::proto::etcdserverpb::LeaseCheckpointResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseCheckpoint_1(x: &raw::proto::etcdserverpb::LeaseCheckpoint) { match x { raw::proto::etcdserverpb::LeaseCheckpoint { id: f0, remaining_ttl: f1, .. } => { f0.has_type::<i64>(); f1.has_type::<i64>(); } } }
fn raw_proto_etcdserverpb_LeaseCheckpoint_2() where raw::proto::etcdserverpb::LeaseCheckpoint: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseGrantRequest_1(x: &raw::proto::etcdserverpb::LeaseGrantRequest) { match x { raw::proto::etcdserverpb::LeaseGrantRequest { ttl: f0, id: f1, .. } => { f0.has_type::<i64>(); f1.has_type::<i64>(); } } }
fn raw_proto_etcdserverpb_LeaseGrantRequest_2() where raw::proto::etcdserverpb::LeaseGrantRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseGrantResponse_1(x: &raw::proto::etcdserverpb::LeaseGrantResponse) { match x { raw::proto::etcdserverpb::LeaseGrantResponse { header: f0, id: f1, ttl: f2, error: f3, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<i64>(); f2.has_type::<i64>(); f3.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_LeaseGrantResponse_2() where raw::proto::etcdserverpb::LeaseGrantResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseKeepAliveRequest_1(x: &raw::proto::etcdserverpb::LeaseKeepAliveRequest) { match x { raw::proto::etcdserverpb::LeaseKeepAliveRequest { id: f0, .. } => { f0.has_type::<i64>(); } } }
fn raw_proto_etcdserverpb_LeaseKeepAliveRequest_2() where raw::proto::etcdserverpb::LeaseKeepAliveRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseKeepAliveResponse_1(x: &raw::proto::etcdserverpb::LeaseKeepAliveResponse) { match x { raw::proto::etcdserverpb::LeaseKeepAliveResponse { header: f0, id: f1, ttl: f2, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<i64>(); f2.has_type::<i64>(); } } }
fn raw_proto_etcdserverpb_LeaseKeepAliveResponse_2() where raw::proto::etcdserverpb::LeaseKeepAliveResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseLeasesRequest_1(x: &raw::proto::etcdserverpb::LeaseLeasesRequest) { match x { raw::proto::etcdserverpb::LeaseLeasesRequest { .. } => { } } }
fn raw_proto_etcdserverpb_LeaseLeasesRequest_2() where raw::proto::etcdserverpb::LeaseLeasesRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseLeasesResponse_1(x: &raw::proto::etcdserverpb::LeaseLeasesResponse) { match x { raw::proto::etcdserverpb::LeaseLeasesResponse { header: f0, leases: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<raw::proto::etcdserverpb::LeaseStatus>>(); } } }
fn raw_proto_etcdserverpb_LeaseLeasesResponse_2() where raw::proto::etcdserverpb::LeaseLeasesResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseRevokeRequest_1(x: &raw::proto::etcdserverpb::LeaseRevokeRequest) { match x { raw::proto::etcdserverpb::LeaseRevokeRequest { id: f0, .. } => { f0.has_type::<i64>(); } } }
fn raw_proto_etcdserverpb_LeaseRevokeRequest_2() where raw::proto::etcdserverpb::LeaseRevokeRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseRevokeResponse_1(x: &raw::proto::etcdserverpb::LeaseRevokeResponse) { match x { raw::proto::etcdserverpb::LeaseRevokeResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_LeaseRevokeResponse_2() where raw::proto::etcdserverpb::LeaseRevokeResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseStatus_1(x: &raw::proto::etcdserverpb::LeaseStatus) { match x { raw::proto::etcdserverpb::LeaseStatus { id: f0, .. } => { f0.has_type::<i64>(); } } }
fn raw_proto_etcdserverpb_LeaseStatus_2() where raw::proto::etcdserverpb::LeaseStatus: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseTimeToLiveRequest_1(x: &raw::proto::etcdserverpb::LeaseTimeToLiveRequest) { match x { raw::proto::etcdserverpb::LeaseTimeToLiveRequest { id: f0, keys: f1, .. } => { f0.has_type::<i64>(); f1.has_type::<bool>(); } } }
fn raw_proto_etcdserverpb_LeaseTimeToLiveRequest_2() where raw::proto::etcdserverpb::LeaseTimeToLiveRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_LeaseTimeToLiveResponse_1(x: &raw::proto::etcdserverpb::LeaseTimeToLiveResponse) { match x { raw::proto::etcdserverpb::LeaseTimeToLiveResponse { header: f0, id: f1, ttl: f2, granted_ttl: f3, keys: f4, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<i64>(); f2.has_type::<i64>(); f3.has_type::<i64>(); f4.has_type::<Vec<bytes::Bytes>>(); } } }
fn raw_proto_etcdserverpb_LeaseTimeToLiveResponse_2() where raw::proto::etcdserverpb::LeaseTimeToLiveResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MemberAddRequest_1(x: &raw::proto::etcdserverpb::MemberAddRequest) { match x { raw::proto::etcdserverpb::MemberAddRequest { peer_urls: f0, is_learner: f1, .. } => { f0.has_type::<Vec<String>>(); f1.has_type::<bool>(); } } }
fn raw_proto_etcdserverpb_MemberAddRequest_2() where raw::proto::etcdserverpb::MemberAddRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MemberAddResponse_1(x: &raw::proto::etcdserverpb::MemberAddResponse) { match x { raw::proto::etcdserverpb::MemberAddResponse { header: f0, member: f1, members: f2, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Option<raw::proto::etcdserverpb::Member>>(); f2.has_type::<Vec<raw::proto::etcdserverpb::Member>>(); } } }
fn raw_proto_etcdserverpb_MemberAddResponse_2() where raw::proto::etcdserverpb::MemberAddResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MemberListRequest_1(x: &raw::proto::etcdserverpb::MemberListRequest) { match x { raw::proto::etcdserverpb::MemberListRequest { linearizable: f0, .. } => { f0.has_type::<bool>(); } } }
fn raw_proto_etcdserverpb_MemberListRequest_2() where raw::proto::etcdserverpb::MemberListRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MemberListResponse_1(x: &raw::proto::etcdserverpb::MemberListResponse) { match x { raw::proto::etcdserverpb::MemberListResponse { header: f0, members: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<raw::proto::etcdserverpb::Member>>(); } } }
fn raw_proto_etcdserverpb_MemberListResponse_2() where raw::proto::etcdserverpb::MemberListResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MemberPromoteRequest_1(x: &raw::proto::etcdserverpb::MemberPromoteRequest) { match x { raw::proto::etcdserverpb::MemberPromoteRequest { id: f0, .. } => { f0.has_type::<u64>(); } } }
fn raw_proto_etcdserverpb_MemberPromoteRequest_2() where raw::proto::etcdserverpb::MemberPromoteRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MemberPromoteResponse_1(x: &raw::proto::etcdserverpb::MemberPromoteResponse) { match x { raw::proto::etcdserverpb::MemberPromoteResponse { header: f0, members: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<raw::proto::etcdserverpb::Member>>(); } } }
fn raw_proto_etcdserverpb_MemberPromoteResponse_2() where raw::proto::etcdserverpb::MemberPromoteResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MemberRemoveRequest_1(x: &raw::proto::etcdserverpb::MemberRemoveRequest) { match x { raw::proto::etcdserverpb::MemberRemoveRequest { id: f0, .. } => { f0.has_type::<u64>(); } } }
fn raw_proto_etcdserverpb_MemberRemoveRequest_2() where raw::proto::etcdserverpb::MemberRemoveRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MemberRemoveResponse_1(x: &raw::proto::etcdserverpb::MemberRemoveResponse) { match x { raw::proto::etcdserverpb::MemberRemoveResponse { header: f0, members: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<raw::proto::etcdserverpb::Member>>(); } } }
fn raw_proto_etcdserverpb_MemberRemoveResponse_2() where raw::proto::etcdserverpb::MemberRemoveResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MemberUpdateRequest_1(x: &raw::proto::etcdserverpb::MemberUpdateRequest) { match x { raw::proto::etcdserverpb::MemberUpdateRequest { id: f0, peer_urls: f1, .. } => { f0.has_type::<u64>(); f1.has_type::<Vec<String>>(); } } }
fn raw_proto_etcdserverpb_MemberUpdateRequest_2() where raw::proto::etcdserverpb::MemberUpdateRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MemberUpdateResponse_1(x: &raw::proto::etcdserverpb::MemberUpdateResponse) { match x { raw::proto::etcdserverpb::MemberUpdateResponse { header: f0, members: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<raw::proto::etcdserverpb::Member>>(); } } }
fn raw_proto_etcdserverpb_MemberUpdateResponse_2() where raw::proto::etcdserverpb::MemberUpdateResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_Member_1(x: &raw::proto::etcdserverpb::Member) { match x { raw::proto::etcdserverpb::Member { id: f0, name: f1, peer_urls: f2, client_urls: f3, is_learner: f4, .. } => { f0.has_type::<u64>(); f1.has_type::<String>(); f2.has_type::<Vec<String>>(); f3.has_type::<Vec<String>>(); f4.has_type::<bool>(); } } }
fn raw_proto_etcdserverpb_Member_2() where raw::proto::etcdserverpb::Member: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_Metadata_1(x: &raw::proto::etcdserverpb::Metadata) { match x { raw::proto::etcdserverpb::Metadata { node_id: f0, cluster_id: f1, .. } => { f0.has_type::<u64>(); f1.has_type::<u64>(); } } }
fn raw_proto_etcdserverpb_Metadata_2() where raw::proto::etcdserverpb::Metadata: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MoveLeaderRequest_1(x: &raw::proto::etcdserverpb::MoveLeaderRequest) { match x { raw::proto::etcdserverpb::MoveLeaderRequest { target_id: f0, .. } => { f0.has_type::<u64>(); } } }
fn raw_proto_etcdserverpb_MoveLeaderRequest_2() where raw::proto::etcdserverpb::MoveLeaderRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_MoveLeaderResponse_1(x: &raw::proto::etcdserverpb::MoveLeaderResponse) { match x { raw::proto::etcdserverpb::MoveLeaderResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_etcdserverpb_MoveLeaderResponse_2() where raw::proto::etcdserverpb::MoveLeaderResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_PutRequest_1(x: &raw::proto::etcdserverpb::PutRequest) { match x { raw::proto::etcdserverpb::PutRequest { key: f0, value: f1, lease: f2, prev_kv: f3, ignore_value: f4, ignore_lease: f5, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<i64>(); f3.has_type::<bool>(); f4.has_type::<bool>(); f5.has_type::<bool>(); } } }
fn raw_proto_etcdserverpb_PutRequest_2() where raw::proto::etcdserverpb::PutRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_PutResponse_1(x: &raw::proto::etcdserverpb::PutResponse) { match x { raw::proto::etcdserverpb::PutResponse { header: f0, prev_kv: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Option<raw::proto::mvccpb::KeyValue>>(); } } }
fn raw_proto_etcdserverpb_PutResponse_2() where raw::proto::etcdserverpb::PutResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_RangeRequest_1(x: &raw::proto::etcdserverpb::RangeRequest) { match x { raw::proto::etcdserverpb::RangeRequest { key: f0, range_end: f1, limit: f2, revision: f3, sort_order: f4, sort_target: f5, serializable: f6, keys_only: f7, count_only: f8, min_mod_revision: f9, max_mod_revision: f10, min_create_revision: f11, max_create_revision: f12, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<i64>(); f3.has_type::<i64>(); f4.has_type::<i32>(); f5.has_type::<i32>(); f6.has_type::<bool>(); f7.has_type::<bool>(); f8.has_type::<bool>(); f9.has_type::<i64>(); f10.has_type::<i64>(); f11.has_type::<i64>(); f12.has_type::<i64>(); } } }
fn raw_proto_etcdserverpb_RangeRequest_2() where raw::proto::etcdserverpb::RangeRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_RangeRequest_set_sort_order_1(a0: &mut raw::proto::etcdserverpb::RangeRequest, a1: raw::proto::etcdserverpb::range_request::SortOrder) -> () { <raw::proto::etcdserverpb::RangeRequest>::set_sort_order(a0, a1) }
fn raw_proto_etcdserverpb_RangeRequest_set_sort_target_1(a0: &mut raw::proto::etcdserverpb::RangeRequest, a1: raw::proto::etcdserverpb::range_request::SortTarget) -> () { <raw::proto::etcdserverpb::RangeRequest>::set_sort_target(a0, a1) }
fn raw_proto_etcdserverpb_RangeRequest_sort_order_1(a0: &raw::proto::etcdserverpb::RangeRequest) -> raw::proto::etcdserverpb::range_request::SortOrder { <raw::proto::etcdserverpb::RangeRequest>::sort_order(a0) }
fn raw_proto_etcdserverpb_RangeRequest_sort_target_1(a0: &raw::proto::etcdserverpb::RangeRequest) -> raw::proto::etcdserverpb::range_request::SortTarget { <raw::proto::etcdserverpb::RangeRequest>::sort_target(a0) }
fn raw_proto_etcdserverpb_RangeResponse_1(x: &raw::proto::etcdserverpb::RangeResponse) { match x { raw::proto::etcdserverpb::RangeResponse { header: f0, kvs: f1, more: f2, count: f3, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Vec<raw::proto::mvccpb::KeyValue>>(); f2.has_type::<bool>(); f3.has_type::<i64>(); } } }
fn raw_proto_etcdserverpb_RangeResponse_2() where raw::proto::etcdserverpb::RangeResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_RangeStreamResponse_1(x: &raw::proto::etcdserverpb::RangeStreamResponse) { match x { raw::proto::etcdserverpb::RangeStreamResponse { range_response: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::RangeResponse>>(); } } }
fn raw_proto_etcdserverpb_RangeStreamResponse_2() where raw::proto::etcdserverpb::RangeStreamResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_RequestHeader_1(x: &raw::proto::etcdserverpb::RequestHeader) { match x { raw::proto::etcdserverpb::RequestHeader { id: f0, username: f1, auth_revision: f2, .. } => { f0.has_type::<u64>(); f1.has_type::<String>(); f2.has_type::<u64>(); } } }
fn raw_proto_etcdserverpb_RequestHeader_2() where raw::proto::etcdserverpb::RequestHeader: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_RequestOp_1() where raw::proto::etcdserverpb::RequestOp: From<Op> {  }
fn raw_proto_etcdserverpb_RequestOp_2(x: &raw::proto::etcdserverpb::RequestOp) { match x { raw::proto::etcdserverpb::RequestOp { request: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::request_op::Request>>(); } } }
fn raw_proto_etcdserverpb_RequestOp_3() where raw::proto::etcdserverpb::RequestOp: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_ResponseHeader_1(x: &raw::proto::etcdserverpb::ResponseHeader) { match x { raw::proto::etcdserverpb::ResponseHeader { cluster_id: f0, member_id: f1, revision: f2, raft_term: f3, .. } => { f0.has_type::<u64>(); f1.has_type::<u64>(); f2.has_type::<i64>(); f3.has_type::<u64>(); } } }
fn raw_proto_etcdserverpb_ResponseHeader_2() where raw::proto::etcdserverpb::ResponseHeader: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_ResponseOp_1(x: &raw::proto::etcdserverpb::ResponseOp) { match x { raw::proto::etcdserverpb::ResponseOp { response: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::response_op::Response>>(); } } }
fn raw_proto_etcdserverpb_ResponseOp_2() where raw::proto::etcdserverpb::ResponseOp: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_SnapshotRequest_1(x: &raw::proto::etcdserverpb::SnapshotRequest) { match x { raw::proto::etcdserverpb::SnapshotRequest { .. } => { } } }
fn raw_proto_etcdserverpb_SnapshotRequest_2() where raw::proto::etcdserverpb::SnapshotRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_SnapshotResponse_1(x: &raw::proto::etcdserverpb::SnapshotResponse) { match x { raw::proto::etcdserverpb::SnapshotResponse { header: f0, remaining_bytes: f1, blob: f2, version: f3, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<u64>(); f2.has_type::<bytes::Bytes>(); f3.has_type::<String>(); } } }
fn raw_proto_etcdserverpb_SnapshotResponse_2() where raw::proto::etcdserverpb::SnapshotResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_StatusRequest_1(x: &raw::proto::etcdserverpb::StatusRequest) { match x { raw::proto::etcdserverpb::StatusRequest { .. } => { } } }
fn raw_proto_etcdserverpb_StatusRequest_2() where raw::proto::etcdserverpb::StatusRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_StatusResponse_1(x: &raw::proto::etcdserverpb::StatusResponse) { match x { raw::proto::etcdserverpb::StatusResponse { header: f0, version: f1, db_size: f2, leader: f3, raft_index: f4, raft_term: f5, raft_applied_index: f6, errors: f7, db_size_in_use: f8, is_learner: f9, storage_version: f10, db_size_quota: f11, downgrade_info: f12, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<String>(); f2.has_type::<i64>(); f3.has_type::<u64>(); f4.has_type::<u64>(); f5.has_type::<u64>(); f6.has_type::<u64>(); f7.has_type::<Vec<String>>(); f8.has_type::<i64>(); f9.has_type::<bool>(); f10.has_type::<String>(); f11.has_type::<i64>(); f12.has_type::<Option<raw::proto::etcdserverpb::DowngradeInfo>>(); } } }
fn raw_proto_etcdserverpb_StatusResponse_2() where raw::proto::etcdserverpb::StatusResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_TxnRequest_1(x: &raw::proto::etcdserverpb::TxnRequest) { match x { raw::proto::etcdserverpb::TxnRequest { compare: f0, success: f1, failure: f2, .. } => { f0.has_type::<Vec<raw::proto::etcdserverpb::Compare>>(); f1.has_type::<Vec<raw::proto::etcdserverpb::RequestOp>>(); f2.has_type::<Vec<raw::proto::etcdserverpb::RequestOp>>(); } } }
fn raw_proto_etcdserverpb_TxnRequest_2() where raw::proto::etcdserverpb::TxnRequest: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_TxnResponse_1(x: &raw::proto::etcdserverpb::TxnResponse) { match x { raw::proto::etcdserverpb::TxnResponse { header: f0, succeeded: f1, responses: f2, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<bool>(); f2.has_type::<Vec<raw::proto::etcdserverpb::ResponseOp>>(); } } }
fn raw_proto_etcdserverpb_TxnResponse_2() where raw::proto::etcdserverpb::TxnResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_WatchCancelRequest_1(x: &raw::proto::etcdserverpb::WatchCancelRequest) { match x { raw::proto::etcdserverpb::WatchCancelRequest { watch_id: f0, .. } => { f0.has_type::<i64>(); } } }
fn raw_proto_etcdserverpb_WatchCancelRequest_2() where raw::proto::etcdserverpb::WatchCancelRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_WatchCreateRequest_1(x: &raw::proto::etcdserverpb::WatchCreateRequest) { match x { raw::proto::etcdserverpb::WatchCreateRequest { key: f0, range_end: f1, start_revision: f2, progress_notify: f3, filters: f4, prev_kv: f5, watch_id: f6, fragment: f7, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<i64>(); f3.has_type::<bool>(); f4.has_type::<Vec<i32>>(); f5.has_type::<bool>(); f6.has_type::<i64>(); f7.has_type::<bool>(); } } }
fn raw_proto_etcdserverpb_WatchCreateRequest_2() where raw::proto::etcdserverpb::WatchCreateRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_WatchCreateRequest_filters_1<'this>(a0: &'this raw::proto::etcdserverpb::WatchCreateRequest) -> std::iter::FilterMap<std::iter::Cloned<std::slice::Iter<'this, i32>>, fn(i32) -> Option<raw::proto::etcdserverpb::watch_create_request::FilterType>> { <raw::proto::etcdserverpb::WatchCreateRequest>::filters(a0) }
fn raw_proto_etcdserverpb_WatchCreateRequest_push_filters_1(a0: &mut raw::proto::etcdserverpb::WatchCreateRequest, a1: raw::proto::etcdserverpb::watch_create_request::FilterType) -> () { <raw::proto::etcdserverpb::WatchCreateRequest>::push_filters(a0, a1) }
fn raw_proto_etcdserverpb_WatchProgressRequest_1(x: &raw::proto::etcdserverpb::WatchProgressRequest) { match x { raw::proto::etcdserverpb::WatchProgressRequest { .. } => { } } }
fn raw_proto_etcdserverpb_WatchProgressRequest_2() where raw::proto::etcdserverpb::WatchProgressRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_WatchRequest_1(x: &raw::proto::etcdserverpb::WatchRequest) { match x { raw::proto::etcdserverpb::WatchRequest { request_union: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::watch_request::RequestUnion>>(); } } }
fn raw_proto_etcdserverpb_WatchRequest_2() where raw::proto::etcdserverpb::WatchRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_WatchResponse_1(x: &raw::proto::etcdserverpb::WatchResponse) { match x { raw::proto::etcdserverpb::WatchResponse { header: f0, watch_id: f1, created: f2, canceled: f3, compact_revision: f4, cancel_reason: f5, fragment: f6, events: f7, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<i64>(); f2.has_type::<bool>(); f3.has_type::<bool>(); f4.has_type::<i64>(); f5.has_type::<String>(); f6.has_type::<bool>(); f7.has_type::<Vec<raw::proto::mvccpb::Event>>(); } } }
fn raw_proto_etcdserverpb_WatchResponse_2() where raw::proto::etcdserverpb::WatchResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_etcdserverpb_alarm_request_AlarmAction_1(x: &raw::proto::etcdserverpb::alarm_request::AlarmAction) { match x {
    raw::proto::etcdserverpb::alarm_request::AlarmAction::Get { .. } => { }
    raw::proto::etcdserverpb::alarm_request::AlarmAction::Activate { .. } => { }
    raw::proto::etcdserverpb::alarm_request::AlarmAction::Deactivate { .. } => { }
    _ => {}
} }
fn raw_proto_etcdserverpb_alarm_request_AlarmAction_2() where raw::proto::etcdserverpb::alarm_request::AlarmAction: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_etcdserverpb_alarm_request_AlarmAction_as_str_name_1(a0: &raw::proto::etcdserverpb::alarm_request::AlarmAction) -> &'static str { <raw::proto::etcdserverpb::alarm_request::AlarmAction>::as_str_name(a0) }
fn raw_proto_etcdserverpb_alarm_request_AlarmAction_from_i32_1(a0: i32) -> Option<raw::proto::etcdserverpb::alarm_request::AlarmAction> { <raw::proto::etcdserverpb::alarm_request::AlarmAction>::from_i32(a0) }
fn raw_proto_etcdserverpb_alarm_request_AlarmAction_from_str_name_1(a0: &str) -> Option<raw::proto::etcdserverpb::alarm_request::AlarmAction> { <raw::proto::etcdserverpb::alarm_request::AlarmAction>::from_str_name(a0) }
fn raw_proto_etcdserverpb_compare_CompareResult_1(x: &raw::proto::etcdserverpb::compare::CompareResult) { match x {
    raw::proto::etcdserverpb::compare::CompareResult::Equal { .. } => { }
    raw::proto::etcdserverpb::compare::CompareResult::Greater { .. } => { }
    raw::proto::etcdserverpb::compare::CompareResult::Less { .. } => { }
    raw::proto::etcdserverpb::compare::CompareResult::NotEqual { .. } => { }
    _ => {}
} }
fn raw_proto_etcdserverpb_compare_CompareResult_2() where raw::proto::etcdserverpb::compare::CompareResult: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_etcdserverpb_compare_CompareResult_as_str_name_1(a0: &raw::proto::etcdserverpb::compare::CompareResult) -> &'static str { <raw::proto::etcdserverpb::compare::CompareResult>::as_str_name(a0) }
fn raw_proto_etcdserverpb_compare_CompareResult_from_i32_1(a0: i32) -> Option<raw::proto::etcdserverpb::compare::CompareResult> { <raw::proto::etcdserverpb::compare::CompareResult>::from_i32(a0) }
fn raw_proto_etcdserverpb_compare_CompareResult_from_str_name_1(a0: &str) -> Option<raw::proto::etcdserverpb::compare::CompareResult> { <raw::proto::etcdserverpb::compare::CompareResult>::from_str_name(a0) }
fn raw_proto_etcdserverpb_compare_CompareTarget_1(x: &raw::proto::etcdserverpb::compare::CompareTarget) { match x {
    raw::proto::etcdserverpb::compare::CompareTarget::Version { .. } => { }
    raw::proto::etcdserverpb::compare::CompareTarget::Create { .. } => { }
    raw::proto::etcdserverpb::compare::CompareTarget::Mod { .. } => { }
    raw::proto::etcdserverpb::compare::CompareTarget::Value { .. } => { }
    raw::proto::etcdserverpb::compare::CompareTarget::Lease { .. } => { }
    _ => {}
} }
fn raw_proto_etcdserverpb_compare_CompareTarget_2() where raw::proto::etcdserverpb::compare::CompareTarget: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_etcdserverpb_compare_CompareTarget_as_str_name_1(a0: &raw::proto::etcdserverpb::compare::CompareTarget) -> &'static str { <raw::proto::etcdserverpb::compare::CompareTarget>::as_str_name(a0) }
fn raw_proto_etcdserverpb_compare_CompareTarget_from_i32_1(a0: i32) -> Option<raw::proto::etcdserverpb::compare::CompareTarget> { <raw::proto::etcdserverpb::compare::CompareTarget>::from_i32(a0) }
fn raw_proto_etcdserverpb_compare_CompareTarget_from_str_name_1(a0: &str) -> Option<raw::proto::etcdserverpb::compare::CompareTarget> { <raw::proto::etcdserverpb::compare::CompareTarget>::from_str_name(a0) }
fn raw_proto_etcdserverpb_compare_TargetUnion_1(x: &raw::proto::etcdserverpb::compare::TargetUnion) { match x {
    raw::proto::etcdserverpb::compare::TargetUnion::Version { 0: f0, .. } => { f0.has_type::<i64>(); }
    raw::proto::etcdserverpb::compare::TargetUnion::CreateRevision { 0: f0, .. } => { f0.has_type::<i64>(); }
    raw::proto::etcdserverpb::compare::TargetUnion::ModRevision { 0: f0, .. } => { f0.has_type::<i64>(); }
    raw::proto::etcdserverpb::compare::TargetUnion::Value { 0: f0, .. } => { f0.has_type::<bytes::Bytes>(); }
    raw::proto::etcdserverpb::compare::TargetUnion::Lease { 0: f0, .. } => { f0.has_type::<i64>(); }
    _ => {}
} }
fn raw_proto_etcdserverpb_compare_TargetUnion_2() where raw::proto::etcdserverpb::compare::TargetUnion: Clone + Debug + Eq + Hash + PartialEq + Send + Sync + Unpin {  }
fn raw_proto_etcdserverpb_compare_TargetUnion_encode_1(a0: &raw::proto::etcdserverpb::compare::TargetUnion, a1: &mut impl bytes::BufMut) -> () { <raw::proto::etcdserverpb::compare::TargetUnion>::encode(a0, a1) }
fn raw_proto_etcdserverpb_compare_TargetUnion_encoded_len_1(a0: &raw::proto::etcdserverpb::compare::TargetUnion) -> usize { <raw::proto::etcdserverpb::compare::TargetUnion>::encoded_len(a0) }
fn raw_proto_etcdserverpb_compare_TargetUnion_merge_1(a0: &mut Option<raw::proto::etcdserverpb::compare::TargetUnion>, a1: u32, a2: prost::encoding::WireType, a3: &mut impl bytes::Buf, a4: prost::encoding::DecodeContext) -> Result<(), prost::DecodeError> { <raw::proto::etcdserverpb::compare::TargetUnion>::merge(a0, a1, a2, a3, a4) }
fn raw_proto_etcdserverpb_downgrade_request_DowngradeAction_1(x: &raw::proto::etcdserverpb::downgrade_request::DowngradeAction) { match x {
    raw::proto::etcdserverpb::downgrade_request::DowngradeAction::Validate { .. } => { }
    raw::proto::etcdserverpb::downgrade_request::DowngradeAction::Enable { .. } => { }
    raw::proto::etcdserverpb::downgrade_request::DowngradeAction::Cancel { .. } => { }
    _ => {}
} }
fn raw_proto_etcdserverpb_downgrade_request_DowngradeAction_2() where raw::proto::etcdserverpb::downgrade_request::DowngradeAction: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_etcdserverpb_downgrade_request_DowngradeAction_as_str_name_1(a0: &raw::proto::etcdserverpb::downgrade_request::DowngradeAction) -> &'static str { <raw::proto::etcdserverpb::downgrade_request::DowngradeAction>::as_str_name(a0) }
fn raw_proto_etcdserverpb_downgrade_request_DowngradeAction_from_i32_1(a0: i32) -> Option<raw::proto::etcdserverpb::downgrade_request::DowngradeAction> { <raw::proto::etcdserverpb::downgrade_request::DowngradeAction>::from_i32(a0) }
fn raw_proto_etcdserverpb_downgrade_request_DowngradeAction_from_str_name_1(a0: &str) -> Option<raw::proto::etcdserverpb::downgrade_request::DowngradeAction> { <raw::proto::etcdserverpb::downgrade_request::DowngradeAction>::from_str_name(a0) }
fn raw_proto_etcdserverpb_range_request_SortOrder_1(x: &raw::proto::etcdserverpb::range_request::SortOrder) { match x {
    raw::proto::etcdserverpb::range_request::SortOrder::None { .. } => { }
    raw::proto::etcdserverpb::range_request::SortOrder::Ascend { .. } => { }
    raw::proto::etcdserverpb::range_request::SortOrder::Descend { .. } => { }
    _ => {}
} }
fn raw_proto_etcdserverpb_range_request_SortOrder_2() where raw::proto::etcdserverpb::range_request::SortOrder: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_etcdserverpb_range_request_SortOrder_as_str_name_1(a0: &raw::proto::etcdserverpb::range_request::SortOrder) -> &'static str { <raw::proto::etcdserverpb::range_request::SortOrder>::as_str_name(a0) }
fn raw_proto_etcdserverpb_range_request_SortOrder_from_i32_1(a0: i32) -> Option<raw::proto::etcdserverpb::range_request::SortOrder> { <raw::proto::etcdserverpb::range_request::SortOrder>::from_i32(a0) }
fn raw_proto_etcdserverpb_range_request_SortOrder_from_str_name_1(a0: &str) -> Option<raw::proto::etcdserverpb::range_request::SortOrder> { <raw::proto::etcdserverpb::range_request::SortOrder>::from_str_name(a0) }
fn raw_proto_etcdserverpb_range_request_SortTarget_1(x: &raw::proto::etcdserverpb::range_request::SortTarget) { match x {
    raw::proto::etcdserverpb::range_request::SortTarget::Key { .. } => { }
    raw::proto::etcdserverpb::range_request::SortTarget::Version { .. } => { }
    raw::proto::etcdserverpb::range_request::SortTarget::Create { .. } => { }
    raw::proto::etcdserverpb::range_request::SortTarget::Mod { .. } => { }
    raw::proto::etcdserverpb::range_request::SortTarget::Value { .. } => { }
    _ => {}
} }
fn raw_proto_etcdserverpb_range_request_SortTarget_2() where raw::proto::etcdserverpb::range_request::SortTarget: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_etcdserverpb_range_request_SortTarget_as_str_name_1(a0: &raw::proto::etcdserverpb::range_request::SortTarget) -> &'static str { <raw::proto::etcdserverpb::range_request::SortTarget>::as_str_name(a0) }
fn raw_proto_etcdserverpb_range_request_SortTarget_from_i32_1(a0: i32) -> Option<raw::proto::etcdserverpb::range_request::SortTarget> { <raw::proto::etcdserverpb::range_request::SortTarget>::from_i32(a0) }
fn raw_proto_etcdserverpb_range_request_SortTarget_from_str_name_1(a0: &str) -> Option<raw::proto::etcdserverpb::range_request::SortTarget> { <raw::proto::etcdserverpb::range_request::SortTarget>::from_str_name(a0) }
fn raw_proto_etcdserverpb_request_op_Request_1(x: &raw::proto::etcdserverpb::request_op::Request) { match x {
    raw::proto::etcdserverpb::request_op::Request::RequestRange { 0: f0, .. } => { f0.has_type::<raw::proto::etcdserverpb::RangeRequest>(); }
    raw::proto::etcdserverpb::request_op::Request::RequestPut { 0: f0, .. } => { f0.has_type::<raw::proto::etcdserverpb::PutRequest>(); }
    raw::proto::etcdserverpb::request_op::Request::RequestDeleteRange { 0: f0, .. } => { f0.has_type::<raw::proto::etcdserverpb::DeleteRangeRequest>(); }
    raw::proto::etcdserverpb::request_op::Request::RequestTxn { 0: f0, .. } => { f0.has_type::<raw::proto::etcdserverpb::TxnRequest>(); }
    _ => {}
} }
fn raw_proto_etcdserverpb_request_op_Request_2() where raw::proto::etcdserverpb::request_op::Request: Clone + Debug + PartialEq + Send + Sync + Unpin {  }
fn raw_proto_etcdserverpb_request_op_Request_encode_1(a0: &raw::proto::etcdserverpb::request_op::Request, a1: &mut impl bytes::BufMut) -> () { <raw::proto::etcdserverpb::request_op::Request>::encode(a0, a1) }
fn raw_proto_etcdserverpb_request_op_Request_encoded_len_1(a0: &raw::proto::etcdserverpb::request_op::Request) -> usize { <raw::proto::etcdserverpb::request_op::Request>::encoded_len(a0) }
fn raw_proto_etcdserverpb_request_op_Request_merge_1(a0: &mut Option<raw::proto::etcdserverpb::request_op::Request>, a1: u32, a2: prost::encoding::WireType, a3: &mut impl bytes::Buf, a4: prost::encoding::DecodeContext) -> Result<(), prost::DecodeError> { <raw::proto::etcdserverpb::request_op::Request>::merge(a0, a1, a2, a3, a4) }
fn raw_proto_etcdserverpb_response_op_Response_1(x: &raw::proto::etcdserverpb::response_op::Response) { match x {
    raw::proto::etcdserverpb::response_op::Response::ResponseRange { 0: f0, .. } => { f0.has_type::<raw::proto::etcdserverpb::RangeResponse>(); }
    raw::proto::etcdserverpb::response_op::Response::ResponsePut { 0: f0, .. } => { f0.has_type::<raw::proto::etcdserverpb::PutResponse>(); }
    raw::proto::etcdserverpb::response_op::Response::ResponseDeleteRange { 0: f0, .. } => { f0.has_type::<raw::proto::etcdserverpb::DeleteRangeResponse>(); }
    raw::proto::etcdserverpb::response_op::Response::ResponseTxn { 0: f0, .. } => { f0.has_type::<raw::proto::etcdserverpb::TxnResponse>(); }
    _ => {}
} }
fn raw_proto_etcdserverpb_response_op_Response_2() where raw::proto::etcdserverpb::response_op::Response: Clone + Debug + PartialEq + Send + Sync + Unpin {  }
fn raw_proto_etcdserverpb_response_op_Response_encode_1(a0: &raw::proto::etcdserverpb::response_op::Response, a1: &mut impl bytes::BufMut) -> () { <raw::proto::etcdserverpb::response_op::Response>::encode(a0, a1) }
fn raw_proto_etcdserverpb_response_op_Response_encoded_len_1(a0: &raw::proto::etcdserverpb::response_op::Response) -> usize { <raw::proto::etcdserverpb::response_op::Response>::encoded_len(a0) }
fn raw_proto_etcdserverpb_response_op_Response_merge_1(a0: &mut Option<raw::proto::etcdserverpb::response_op::Response>, a1: u32, a2: prost::encoding::WireType, a3: &mut impl bytes::Buf, a4: prost::encoding::DecodeContext) -> Result<(), prost::DecodeError> { <raw::proto::etcdserverpb::response_op::Response>::merge(a0, a1, a2, a3, a4) }
fn raw_proto_etcdserverpb_watch_create_request_FilterType_1(x: &raw::proto::etcdserverpb::watch_create_request::FilterType) { match x {
    raw::proto::etcdserverpb::watch_create_request::FilterType::Noput { .. } => { }
    raw::proto::etcdserverpb::watch_create_request::FilterType::Nodelete { .. } => { }
    _ => {}
} }
fn raw_proto_etcdserverpb_watch_create_request_FilterType_2() where raw::proto::etcdserverpb::watch_create_request::FilterType: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_etcdserverpb_watch_create_request_FilterType_as_str_name_1(a0: &raw::proto::etcdserverpb::watch_create_request::FilterType) -> &'static str { <raw::proto::etcdserverpb::watch_create_request::FilterType>::as_str_name(a0) }
fn raw_proto_etcdserverpb_watch_create_request_FilterType_from_i32_1(a0: i32) -> Option<raw::proto::etcdserverpb::watch_create_request::FilterType> { <raw::proto::etcdserverpb::watch_create_request::FilterType>::from_i32(a0) }
fn raw_proto_etcdserverpb_watch_create_request_FilterType_from_str_name_1(a0: &str) -> Option<raw::proto::etcdserverpb::watch_create_request::FilterType> { <raw::proto::etcdserverpb::watch_create_request::FilterType>::from_str_name(a0) }
fn raw_proto_etcdserverpb_watch_request_RequestUnion_1(x: &raw::proto::etcdserverpb::watch_request::RequestUnion) { match x {
    raw::proto::etcdserverpb::watch_request::RequestUnion::CreateRequest { 0: f0, .. } => { f0.has_type::<raw::proto::etcdserverpb::WatchCreateRequest>(); }
    raw::proto::etcdserverpb::watch_request::RequestUnion::CancelRequest { 0: f0, .. } => { f0.has_type::<raw::proto::etcdserverpb::WatchCancelRequest>(); }
    raw::proto::etcdserverpb::watch_request::RequestUnion::ProgressRequest { 0: f0, .. } => { f0.has_type::<raw::proto::etcdserverpb::WatchProgressRequest>(); }
    _ => {}
} }
fn raw_proto_etcdserverpb_watch_request_RequestUnion_2() where raw::proto::etcdserverpb::watch_request::RequestUnion: Clone + Debug + Eq + Hash + PartialEq + Send + Sync + Unpin {  }
fn raw_proto_etcdserverpb_watch_request_RequestUnion_encode_1(a0: &raw::proto::etcdserverpb::watch_request::RequestUnion, a1: &mut impl bytes::BufMut) -> () { <raw::proto::etcdserverpb::watch_request::RequestUnion>::encode(a0, a1) }
fn raw_proto_etcdserverpb_watch_request_RequestUnion_encoded_len_1(a0: &raw::proto::etcdserverpb::watch_request::RequestUnion) -> usize { <raw::proto::etcdserverpb::watch_request::RequestUnion>::encoded_len(a0) }
fn raw_proto_etcdserverpb_watch_request_RequestUnion_merge_1(a0: &mut Option<raw::proto::etcdserverpb::watch_request::RequestUnion>, a1: u32, a2: prost::encoding::WireType, a3: &mut impl bytes::Buf, a4: prost::encoding::DecodeContext) -> Result<(), prost::DecodeError> { <raw::proto::etcdserverpb::watch_request::RequestUnion>::merge(a0, a1, a2, a3, a4) }
fn raw_proto_health_HealthCheckRequest_1(x: &raw::proto::health::HealthCheckRequest) { match x { raw::proto::health::HealthCheckRequest { service: f0, .. } => { f0.has_type::<String>(); } } }
fn raw_proto_health_HealthCheckRequest_2() where raw::proto::health::HealthCheckRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_health_HealthCheckResponse_1(x: &raw::proto::health::HealthCheckResponse) { match x { raw::proto::health::HealthCheckResponse { status: f0, .. } => { f0.has_type::<i32>(); } } }
fn raw_proto_health_HealthCheckResponse_2() where raw::proto::health::HealthCheckResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_health_HealthCheckResponse_set_status_1(a0: &mut raw::proto::health::HealthCheckResponse, a1: raw::proto::health::health_check_response::ServingStatus) -> () { <raw::proto::health::HealthCheckResponse>::set_status(a0, a1) }
fn raw_proto_health_HealthCheckResponse_status_1(a0: &raw::proto::health::HealthCheckResponse) -> raw::proto::health::health_check_response::ServingStatus { <raw::proto::health::HealthCheckResponse>::status(a0) }
fn raw_proto_health_HealthListRequest_1(x: &raw::proto::health::HealthListRequest) { match x { raw::proto::health::HealthListRequest { .. } => { } } }
fn raw_proto_health_HealthListRequest_2() where raw::proto::health::HealthListRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_health_HealthListResponse_1(x: &raw::proto::health::HealthListResponse) { match x { raw::proto::health::HealthListResponse { statuses: f0, .. } => { f0.has_type::<std::collections::HashMap<String, raw::proto::health::HealthCheckResponse>>(); } } }
fn raw_proto_health_HealthListResponse_2() where raw::proto::health::HealthListResponse: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_health_health_check_response_ServingStatus_1(x: &raw::proto::health::health_check_response::ServingStatus) { match x {
    raw::proto::health::health_check_response::ServingStatus::Unknown { .. } => { }
    raw::proto::health::health_check_response::ServingStatus::Serving { .. } => { }
    raw::proto::health::health_check_response::ServingStatus::NotServing { .. } => { }
    raw::proto::health::health_check_response::ServingStatus::ServiceUnknown { .. } => { }
    _ => {}
} }
fn raw_proto_health_health_check_response_ServingStatus_2() where raw::proto::health::health_check_response::ServingStatus: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_health_health_check_response_ServingStatus_as_str_name_1(a0: &raw::proto::health::health_check_response::ServingStatus) -> &'static str { <raw::proto::health::health_check_response::ServingStatus>::as_str_name(a0) }
fn raw_proto_health_health_check_response_ServingStatus_from_i32_1(a0: i32) -> Option<raw::proto::health::health_check_response::ServingStatus> { <raw::proto::health::health_check_response::ServingStatus>::from_i32(a0) }
fn raw_proto_health_health_check_response_ServingStatus_from_str_name_1(a0: &str) -> Option<raw::proto::health::health_check_response::ServingStatus> { <raw::proto::health::health_check_response::ServingStatus>::from_str_name(a0) }
fn raw_proto_leasepb_LeaseInternalRequest_1(x: &raw::proto::leasepb::LeaseInternalRequest) { match x { raw::proto::leasepb::LeaseInternalRequest { lease_time_to_live_request: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::LeaseTimeToLiveRequest>>(); } } }
fn raw_proto_leasepb_LeaseInternalRequest_2() where raw::proto::leasepb::LeaseInternalRequest: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_leasepb_LeaseInternalResponse_1(x: &raw::proto::leasepb::LeaseInternalResponse) { match x { raw::proto::leasepb::LeaseInternalResponse { lease_time_to_live_response: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::LeaseTimeToLiveResponse>>(); } } }
fn raw_proto_leasepb_LeaseInternalResponse_2() where raw::proto::leasepb::LeaseInternalResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_leasepb_Lease_1(x: &raw::proto::leasepb::Lease) { match x { raw::proto::leasepb::Lease { id: f0, ttl: f1, remaining_ttl: f2, .. } => { f0.has_type::<i64>(); f1.has_type::<i64>(); f2.has_type::<i64>(); } } }
fn raw_proto_leasepb_Lease_2() where raw::proto::leasepb::Lease: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_membershippb_Attributes_1(x: &raw::proto::membershippb::Attributes) { match x { raw::proto::membershippb::Attributes { name: f0, client_urls: f1, .. } => { f0.has_type::<String>(); f1.has_type::<Vec<String>>(); } } }
fn raw_proto_membershippb_Attributes_2() where raw::proto::membershippb::Attributes: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_membershippb_ClusterMemberAttrSetRequest_1(x: &raw::proto::membershippb::ClusterMemberAttrSetRequest) { match x { raw::proto::membershippb::ClusterMemberAttrSetRequest { member_id: f0, member_attributes: f1, .. } => { f0.has_type::<u64>(); f1.has_type::<Option<raw::proto::membershippb::Attributes>>(); } } }
fn raw_proto_membershippb_ClusterMemberAttrSetRequest_2() where raw::proto::membershippb::ClusterMemberAttrSetRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_membershippb_ClusterVersionSetRequest_1(x: &raw::proto::membershippb::ClusterVersionSetRequest) { match x { raw::proto::membershippb::ClusterVersionSetRequest { ver: f0, .. } => { f0.has_type::<String>(); } } }
fn raw_proto_membershippb_ClusterVersionSetRequest_2() where raw::proto::membershippb::ClusterVersionSetRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_membershippb_DowngradeInfoSetRequest_1(x: &raw::proto::membershippb::DowngradeInfoSetRequest) { match x { raw::proto::membershippb::DowngradeInfoSetRequest { enabled: f0, ver: f1, .. } => { f0.has_type::<bool>(); f1.has_type::<String>(); } } }
fn raw_proto_membershippb_DowngradeInfoSetRequest_2() where raw::proto::membershippb::DowngradeInfoSetRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_membershippb_Member_1(x: &raw::proto::membershippb::Member) { match x { raw::proto::membershippb::Member { id: f0, raft_attributes: f1, member_attributes: f2, .. } => { f0.has_type::<u64>(); f1.has_type::<Option<raw::proto::membershippb::RaftAttributes>>(); f2.has_type::<Option<raw::proto::membershippb::Attributes>>(); } } }
fn raw_proto_membershippb_Member_2() where raw::proto::membershippb::Member: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_membershippb_RaftAttributes_1(x: &raw::proto::membershippb::RaftAttributes) { match x { raw::proto::membershippb::RaftAttributes { peer_urls: f0, is_learner: f1, .. } => { f0.has_type::<Vec<String>>(); f1.has_type::<bool>(); } } }
fn raw_proto_membershippb_RaftAttributes_2() where raw::proto::membershippb::RaftAttributes: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_mvccpb_Event_1(x: &raw::proto::mvccpb::Event) { match x { raw::proto::mvccpb::Event { r#type: f0, kv: f1, prev_kv: f2, .. } => { f0.has_type::<i32>(); f1.has_type::<Option<raw::proto::mvccpb::KeyValue>>(); f2.has_type::<Option<raw::proto::mvccpb::KeyValue>>(); } } }
fn raw_proto_mvccpb_Event_2() where raw::proto::mvccpb::Event: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_mvccpb_Event_set_type_1(a0: &mut raw::proto::mvccpb::Event, a1: raw::proto::mvccpb::event::EventType) -> () { <raw::proto::mvccpb::Event>::set_type(a0, a1) }
fn raw_proto_mvccpb_Event_type_1(a0: &raw::proto::mvccpb::Event) -> raw::proto::mvccpb::event::EventType { <raw::proto::mvccpb::Event>::r#type(a0) }
fn raw_proto_mvccpb_KeyValue_1(x: &raw::proto::mvccpb::KeyValue) { match x { raw::proto::mvccpb::KeyValue { key: f0, create_revision: f1, mod_revision: f2, version: f3, value: f4, lease: f5, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<i64>(); f2.has_type::<i64>(); f3.has_type::<i64>(); f4.has_type::<bytes::Bytes>(); f5.has_type::<i64>(); } } }
fn raw_proto_mvccpb_KeyValue_2() where raw::proto::mvccpb::KeyValue: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_mvccpb_event_EventType_1(x: &raw::proto::mvccpb::event::EventType) { match x {
    raw::proto::mvccpb::event::EventType::Put { .. } => { }
    raw::proto::mvccpb::event::EventType::Delete { .. } => { }
    _ => {}
} }
fn raw_proto_mvccpb_event_EventType_2() where raw::proto::mvccpb::event::EventType: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_mvccpb_event_EventType_as_str_name_1(a0: &raw::proto::mvccpb::event::EventType) -> &'static str { <raw::proto::mvccpb::event::EventType>::as_str_name(a0) }
fn raw_proto_mvccpb_event_EventType_from_i32_1(a0: i32) -> Option<raw::proto::mvccpb::event::EventType> { <raw::proto::mvccpb::event::EventType>::from_i32(a0) }
fn raw_proto_mvccpb_event_EventType_from_str_name_1(a0: &str) -> Option<raw::proto::mvccpb::event::EventType> { <raw::proto::mvccpb::event::EventType>::from_str_name(a0) }
fn raw_proto_raftpb_ConfChangeSingle_1(x: &raw::proto::raftpb::ConfChangeSingle) { match x { raw::proto::raftpb::ConfChangeSingle { r#type: f0, node_id: f1, .. } => { f0.has_type::<i32>(); f1.has_type::<u64>(); } } }
fn raw_proto_raftpb_ConfChangeSingle_2() where raw::proto::raftpb::ConfChangeSingle: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_raftpb_ConfChangeSingle_set_type_1(a0: &mut raw::proto::raftpb::ConfChangeSingle, a1: raw::proto::raftpb::ConfChangeType) -> () { <raw::proto::raftpb::ConfChangeSingle>::set_type(a0, a1) }
fn raw_proto_raftpb_ConfChangeSingle_type_1(a0: &raw::proto::raftpb::ConfChangeSingle) -> raw::proto::raftpb::ConfChangeType { <raw::proto::raftpb::ConfChangeSingle>::r#type(a0) }
fn raw_proto_raftpb_ConfChangeTransition_1(x: &raw::proto::raftpb::ConfChangeTransition) { match x {
    raw::proto::raftpb::ConfChangeTransition::Auto { .. } => { }
    raw::proto::raftpb::ConfChangeTransition::JointImplicit { .. } => { }
    raw::proto::raftpb::ConfChangeTransition::JointExplicit { .. } => { }
    _ => {}
} }
fn raw_proto_raftpb_ConfChangeTransition_2() where raw::proto::raftpb::ConfChangeTransition: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_raftpb_ConfChangeTransition_as_str_name_1(a0: &raw::proto::raftpb::ConfChangeTransition) -> &'static str { <raw::proto::raftpb::ConfChangeTransition>::as_str_name(a0) }
fn raw_proto_raftpb_ConfChangeTransition_from_i32_1(a0: i32) -> Option<raw::proto::raftpb::ConfChangeTransition> { <raw::proto::raftpb::ConfChangeTransition>::from_i32(a0) }
fn raw_proto_raftpb_ConfChangeTransition_from_str_name_1(a0: &str) -> Option<raw::proto::raftpb::ConfChangeTransition> { <raw::proto::raftpb::ConfChangeTransition>::from_str_name(a0) }
fn raw_proto_raftpb_ConfChangeType_1(x: &raw::proto::raftpb::ConfChangeType) { match x {
    raw::proto::raftpb::ConfChangeType::ConfChangeAddNode { .. } => { }
    raw::proto::raftpb::ConfChangeType::ConfChangeRemoveNode { .. } => { }
    raw::proto::raftpb::ConfChangeType::ConfChangeUpdateNode { .. } => { }
    raw::proto::raftpb::ConfChangeType::ConfChangeAddLearnerNode { .. } => { }
    _ => {}
} }
fn raw_proto_raftpb_ConfChangeType_2() where raw::proto::raftpb::ConfChangeType: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_raftpb_ConfChangeType_as_str_name_1(a0: &raw::proto::raftpb::ConfChangeType) -> &'static str { <raw::proto::raftpb::ConfChangeType>::as_str_name(a0) }
fn raw_proto_raftpb_ConfChangeType_from_i32_1(a0: i32) -> Option<raw::proto::raftpb::ConfChangeType> { <raw::proto::raftpb::ConfChangeType>::from_i32(a0) }
fn raw_proto_raftpb_ConfChangeType_from_str_name_1(a0: &str) -> Option<raw::proto::raftpb::ConfChangeType> { <raw::proto::raftpb::ConfChangeType>::from_str_name(a0) }
fn raw_proto_raftpb_ConfChangeV2_1(x: &raw::proto::raftpb::ConfChangeV2) { match x { raw::proto::raftpb::ConfChangeV2 { transition: f0, changes: f1, context: f2, .. } => { f0.has_type::<i32>(); f1.has_type::<Vec<raw::proto::raftpb::ConfChangeSingle>>(); f2.has_type::<bytes::Bytes>(); } } }
fn raw_proto_raftpb_ConfChangeV2_2() where raw::proto::raftpb::ConfChangeV2: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_raftpb_ConfChangeV2_set_transition_1(a0: &mut raw::proto::raftpb::ConfChangeV2, a1: raw::proto::raftpb::ConfChangeTransition) -> () { <raw::proto::raftpb::ConfChangeV2>::set_transition(a0, a1) }
fn raw_proto_raftpb_ConfChangeV2_transition_1(a0: &raw::proto::raftpb::ConfChangeV2) -> raw::proto::raftpb::ConfChangeTransition { <raw::proto::raftpb::ConfChangeV2>::transition(a0) }
fn raw_proto_raftpb_ConfChange_1(x: &raw::proto::raftpb::ConfChange) { match x { raw::proto::raftpb::ConfChange { id: f0, r#type: f1, node_id: f2, context: f3, .. } => { f0.has_type::<u64>(); f1.has_type::<i32>(); f2.has_type::<u64>(); f3.has_type::<bytes::Bytes>(); } } }
fn raw_proto_raftpb_ConfChange_2() where raw::proto::raftpb::ConfChange: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_raftpb_ConfChange_set_type_1(a0: &mut raw::proto::raftpb::ConfChange, a1: raw::proto::raftpb::ConfChangeType) -> () { <raw::proto::raftpb::ConfChange>::set_type(a0, a1) }
fn raw_proto_raftpb_ConfChange_type_1(a0: &raw::proto::raftpb::ConfChange) -> raw::proto::raftpb::ConfChangeType { <raw::proto::raftpb::ConfChange>::r#type(a0) }
fn raw_proto_raftpb_ConfState_1(x: &raw::proto::raftpb::ConfState) { match x { raw::proto::raftpb::ConfState { voters: f0, learners: f1, voters_outgoing: f2, learners_next: f3, auto_leave: f4, .. } => { f0.has_type::<Vec<u64>>(); f1.has_type::<Vec<u64>>(); f2.has_type::<Vec<u64>>(); f3.has_type::<Vec<u64>>(); f4.has_type::<bool>(); } } }
fn raw_proto_raftpb_ConfState_2() where raw::proto::raftpb::ConfState: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_raftpb_EntryType_1(x: &raw::proto::raftpb::EntryType) { match x {
    raw::proto::raftpb::EntryType::EntryNormal { .. } => { }
    raw::proto::raftpb::EntryType::EntryConfChange { .. } => { }
    raw::proto::raftpb::EntryType::EntryConfChangeV2 { .. } => { }
    _ => {}
} }
fn raw_proto_raftpb_EntryType_2() where raw::proto::raftpb::EntryType: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_raftpb_EntryType_as_str_name_1(a0: &raw::proto::raftpb::EntryType) -> &'static str { <raw::proto::raftpb::EntryType>::as_str_name(a0) }
fn raw_proto_raftpb_EntryType_from_i32_1(a0: i32) -> Option<raw::proto::raftpb::EntryType> { <raw::proto::raftpb::EntryType>::from_i32(a0) }
fn raw_proto_raftpb_EntryType_from_str_name_1(a0: &str) -> Option<raw::proto::raftpb::EntryType> { <raw::proto::raftpb::EntryType>::from_str_name(a0) }
fn raw_proto_raftpb_Entry_1(x: &raw::proto::raftpb::Entry) { match x { raw::proto::raftpb::Entry { r#type: f0, term: f1, index: f2, data: f3, .. } => { f0.has_type::<i32>(); f1.has_type::<u64>(); f2.has_type::<u64>(); f3.has_type::<bytes::Bytes>(); } } }
fn raw_proto_raftpb_Entry_2() where raw::proto::raftpb::Entry: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_raftpb_Entry_set_type_1(a0: &mut raw::proto::raftpb::Entry, a1: raw::proto::raftpb::EntryType) -> () { <raw::proto::raftpb::Entry>::set_type(a0, a1) }
fn raw_proto_raftpb_Entry_type_1(a0: &raw::proto::raftpb::Entry) -> raw::proto::raftpb::EntryType { <raw::proto::raftpb::Entry>::r#type(a0) }
fn raw_proto_raftpb_HardState_1(x: &raw::proto::raftpb::HardState) { match x { raw::proto::raftpb::HardState { term: f0, vote: f1, commit: f2, .. } => { f0.has_type::<u64>(); f1.has_type::<u64>(); f2.has_type::<u64>(); } } }
fn raw_proto_raftpb_HardState_2() where raw::proto::raftpb::HardState: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_raftpb_MessageType_1(x: &raw::proto::raftpb::MessageType) { match x {
    raw::proto::raftpb::MessageType::MsgHup { .. } => { }
    raw::proto::raftpb::MessageType::MsgBeat { .. } => { }
    raw::proto::raftpb::MessageType::MsgProp { .. } => { }
    raw::proto::raftpb::MessageType::MsgApp { .. } => { }
    raw::proto::raftpb::MessageType::MsgAppResp { .. } => { }
    raw::proto::raftpb::MessageType::MsgVote { .. } => { }
    raw::proto::raftpb::MessageType::MsgVoteResp { .. } => { }
    raw::proto::raftpb::MessageType::MsgSnap { .. } => { }
    raw::proto::raftpb::MessageType::MsgHeartbeat { .. } => { }
    raw::proto::raftpb::MessageType::MsgHeartbeatResp { .. } => { }
    raw::proto::raftpb::MessageType::MsgUnreachable { .. } => { }
    raw::proto::raftpb::MessageType::MsgSnapStatus { .. } => { }
    raw::proto::raftpb::MessageType::MsgCheckQuorum { .. } => { }
    raw::proto::raftpb::MessageType::MsgTransferLeader { .. } => { }
    raw::proto::raftpb::MessageType::MsgTimeoutNow { .. } => { }
    raw::proto::raftpb::MessageType::MsgReadIndex { .. } => { }
    raw::proto::raftpb::MessageType::MsgReadIndexResp { .. } => { }
    raw::proto::raftpb::MessageType::MsgPreVote { .. } => { }
    raw::proto::raftpb::MessageType::MsgPreVoteResp { .. } => { }
    raw::proto::raftpb::MessageType::MsgStorageAppend { .. } => { }
    raw::proto::raftpb::MessageType::MsgStorageAppendResp { .. } => { }
    raw::proto::raftpb::MessageType::MsgStorageApply { .. } => { }
    raw::proto::raftpb::MessageType::MsgStorageApplyResp { .. } => { }
    raw::proto::raftpb::MessageType::MsgForgetLeader { .. } => { }
    _ => {}
} }
fn raw_proto_raftpb_MessageType_2() where raw::proto::raftpb::MessageType: Clone + Copy + Debug + Default + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<i32, Error = prost::UnknownEnumValue> + Unpin {  }
fn raw_proto_raftpb_MessageType_as_str_name_1(a0: &raw::proto::raftpb::MessageType) -> &'static str { <raw::proto::raftpb::MessageType>::as_str_name(a0) }
fn raw_proto_raftpb_MessageType_from_i32_1(a0: i32) -> Option<raw::proto::raftpb::MessageType> { <raw::proto::raftpb::MessageType>::from_i32(a0) }
fn raw_proto_raftpb_MessageType_from_str_name_1(a0: &str) -> Option<raw::proto::raftpb::MessageType> { <raw::proto::raftpb::MessageType>::from_str_name(a0) }
fn raw_proto_raftpb_Message_1(x: &raw::proto::raftpb::Message) { match x { raw::proto::raftpb::Message { r#type: f0, to: f1, from: f2, term: f3, log_term: f4, index: f5, entries: f6, commit: f7, snapshot: f8, reject: f9, reject_hint: f10, context: f11, vote: f12, responses: f13, .. } => { f0.has_type::<i32>(); f1.has_type::<u64>(); f2.has_type::<u64>(); f3.has_type::<u64>(); f4.has_type::<u64>(); f5.has_type::<u64>(); f6.has_type::<Vec<raw::proto::raftpb::Entry>>(); f7.has_type::<u64>(); f8.has_type::<Option<raw::proto::raftpb::Snapshot>>(); f9.has_type::<bool>(); f10.has_type::<u64>(); f11.has_type::<bytes::Bytes>(); f12.has_type::<u64>(); f13.has_type::<Vec<raw::proto::raftpb::Message>>(); } } }
fn raw_proto_raftpb_Message_2() where raw::proto::raftpb::Message: Clone + Debug + Default + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_raftpb_Message_set_type_1(a0: &mut raw::proto::raftpb::Message, a1: raw::proto::raftpb::MessageType) -> () { <raw::proto::raftpb::Message>::set_type(a0, a1) }
fn raw_proto_raftpb_Message_type_1(a0: &raw::proto::raftpb::Message) -> raw::proto::raftpb::MessageType { <raw::proto::raftpb::Message>::r#type(a0) }
fn raw_proto_raftpb_SnapshotMetadata_1(x: &raw::proto::raftpb::SnapshotMetadata) { match x { raw::proto::raftpb::SnapshotMetadata { conf_state: f0, index: f1, term: f2, .. } => { f0.has_type::<Option<raw::proto::raftpb::ConfState>>(); f1.has_type::<u64>(); f2.has_type::<u64>(); } } }
fn raw_proto_raftpb_SnapshotMetadata_2() where raw::proto::raftpb::SnapshotMetadata: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_raftpb_Snapshot_1(x: &raw::proto::raftpb::Snapshot) { match x { raw::proto::raftpb::Snapshot { data: f0, metadata: f1, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<Option<raw::proto::raftpb::SnapshotMetadata>>(); } } }
fn raw_proto_raftpb_Snapshot_2() where raw::proto::raftpb::Snapshot: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_services_Kind_1(x: &raw::proto::services::Kind) { match x {
    raw::proto::services::Kind::Unary { .. } => { }
    raw::proto::services::Kind::ServerStream { .. } => { }
    raw::proto::services::Kind::ClientStream { .. } => { }
    raw::proto::services::Kind::Bidi { .. } => { }
    _ => {}
} }
fn raw_proto_services_Kind_2() where raw::proto::services::Kind: Clone + Copy + Debug + Eq + PartialEq + Send + Sync + Unpin {  }
fn raw_proto_services_METHODS_1() { (&raw::proto::services::METHODS).has_type::<&[raw::proto::services::Method]>() }
fn raw_proto_services_MethodId_1(x: &raw::proto::services::MethodId) { match x {
    raw::proto::services::MethodId::Range { .. } => { }
    raw::proto::services::MethodId::RangeStream { .. } => { }
    raw::proto::services::MethodId::Put { .. } => { }
    raw::proto::services::MethodId::DeleteRange { .. } => { }
    raw::proto::services::MethodId::Txn { .. } => { }
    raw::proto::services::MethodId::Compact { .. } => { }
    raw::proto::services::MethodId::Watch { .. } => { }
    raw::proto::services::MethodId::LeaseGrant { .. } => { }
    raw::proto::services::MethodId::LeaseRevoke { .. } => { }
    raw::proto::services::MethodId::LeaseKeepAlive { .. } => { }
    raw::proto::services::MethodId::LeaseTimeToLive { .. } => { }
    raw::proto::services::MethodId::LeaseLeases { .. } => { }
    raw::proto::services::MethodId::MemberAdd { .. } => { }
    raw::proto::services::MethodId::MemberRemove { .. } => { }
    raw::proto::services::MethodId::MemberUpdate { .. } => { }
    raw::proto::services::MethodId::MemberList { .. } => { }
    raw::proto::services::MethodId::MemberPromote { .. } => { }
    raw::proto::services::MethodId::Alarm { .. } => { }
    raw::proto::services::MethodId::Status { .. } => { }
    raw::proto::services::MethodId::Defragment { .. } => { }
    raw::proto::services::MethodId::Hash { .. } => { }
    raw::proto::services::MethodId::HashKv { .. } => { }
    raw::proto::services::MethodId::Snapshot { .. } => { }
    raw::proto::services::MethodId::MoveLeader { .. } => { }
    raw::proto::services::MethodId::Downgrade { .. } => { }
    raw::proto::services::MethodId::AuthEnable { .. } => { }
    raw::proto::services::MethodId::AuthDisable { .. } => { }
    raw::proto::services::MethodId::AuthStatus { .. } => { }
    raw::proto::services::MethodId::Authenticate { .. } => { }
    raw::proto::services::MethodId::UserAdd { .. } => { }
    raw::proto::services::MethodId::UserGet { .. } => { }
    raw::proto::services::MethodId::UserList { .. } => { }
    raw::proto::services::MethodId::UserDelete { .. } => { }
    raw::proto::services::MethodId::UserChangePassword { .. } => { }
    raw::proto::services::MethodId::UserGrantRole { .. } => { }
    raw::proto::services::MethodId::UserRevokeRole { .. } => { }
    raw::proto::services::MethodId::RoleAdd { .. } => { }
    raw::proto::services::MethodId::RoleGet { .. } => { }
    raw::proto::services::MethodId::RoleList { .. } => { }
    raw::proto::services::MethodId::RoleDelete { .. } => { }
    raw::proto::services::MethodId::RoleGrantPermission { .. } => { }
    raw::proto::services::MethodId::RoleRevokePermission { .. } => { }
    raw::proto::services::MethodId::Lock { .. } => { }
    raw::proto::services::MethodId::Unlock { .. } => { }
    raw::proto::services::MethodId::Campaign { .. } => { }
    raw::proto::services::MethodId::Proclaim { .. } => { }
    raw::proto::services::MethodId::Leader { .. } => { }
    raw::proto::services::MethodId::Observe { .. } => { }
    raw::proto::services::MethodId::Resign { .. } => { }
    raw::proto::services::MethodId::HealthCheck { .. } => { }
    raw::proto::services::MethodId::HealthList { .. } => { }
    raw::proto::services::MethodId::HealthWatch { .. } => { }
    raw::proto::services::MethodId::Children { .. } => { }
    raw::proto::services::MethodId::Search { .. } => { }
    raw::proto::services::MethodId::History { .. } => { }
    raw::proto::services::MethodId::Numbers { .. } => { }
    raw::proto::services::MethodId::Folders { .. } => { }
    _ => {}
} }
fn raw_proto_services_MethodId_2() where raw::proto::services::MethodId: Clone + Copy + Debug + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + Unpin {  }
fn raw_proto_services_MethodId_method_1(a0: raw::proto::services::MethodId) -> &'static raw::proto::services::Method { <raw::proto::services::MethodId>::method(a0) }
fn raw_proto_services_Method_1(x: &raw::proto::services::Method) { match x { raw::proto::services::Method { id: f0, path: f1, service_id: f2, service: f3, name: f4, kind: f5, .. } => { f0.has_type::<raw::proto::services::MethodId>(); f1.has_type::<&'static str>(); f2.has_type::<raw::proto::services::ServiceId>(); f3.has_type::<&'static str>(); f4.has_type::<&'static str>(); f5.has_type::<raw::proto::services::Kind>(); } } }
fn raw_proto_services_Method_2() where raw::proto::services::Method: Debug + Send + Sync + Unpin + std::fmt::Display {  }
fn raw_proto_services_Method_is_open_ended_1(a0: &raw::proto::services::Method) -> bool { <raw::proto::services::Method>::is_open_ended(a0) }
fn raw_proto_services_ServiceId_1(x: &raw::proto::services::ServiceId) { match x {
    raw::proto::services::ServiceId::Kv { .. } => { }
    raw::proto::services::ServiceId::Watch { .. } => { }
    raw::proto::services::ServiceId::Lease { .. } => { }
    raw::proto::services::ServiceId::Cluster { .. } => { }
    raw::proto::services::ServiceId::Maintenance { .. } => { }
    raw::proto::services::ServiceId::Auth { .. } => { }
    raw::proto::services::ServiceId::Lock { .. } => { }
    raw::proto::services::ServiceId::Election { .. } => { }
    raw::proto::services::ServiceId::Health { .. } => { }
    raw::proto::services::ServiceId::Browse { .. } => { }
    _ => {}
} }
fn raw_proto_services_ServiceId_2() where raw::proto::services::ServiceId: Clone + Copy + Debug + Eq + Hash + Ord + PartialEq + PartialOrd + Send + Sync + Unpin {  }
fn raw_proto_services_method_1(a0: &str) -> Option<&'static raw::proto::services::Method> { raw::proto::services::method(a0) }
fn raw_proto_v3electionpb_CampaignRequest_1(x: &raw::proto::v3electionpb::CampaignRequest) { match x { raw::proto::v3electionpb::CampaignRequest { name: f0, lease: f1, value: f2, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<i64>(); f2.has_type::<bytes::Bytes>(); } } }
fn raw_proto_v3electionpb_CampaignRequest_2() where raw::proto::v3electionpb::CampaignRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3electionpb_CampaignResponse_1(x: &raw::proto::v3electionpb::CampaignResponse) { match x { raw::proto::v3electionpb::CampaignResponse { header: f0, leader: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Option<raw::proto::v3electionpb::LeaderKey>>(); } } }
fn raw_proto_v3electionpb_CampaignResponse_2() where raw::proto::v3electionpb::CampaignResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3electionpb_LeaderKey_1(x: &raw::proto::v3electionpb::LeaderKey) { match x { raw::proto::v3electionpb::LeaderKey { name: f0, key: f1, rev: f2, lease: f3, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<bytes::Bytes>(); f2.has_type::<i64>(); f3.has_type::<i64>(); } } }
fn raw_proto_v3electionpb_LeaderKey_2() where raw::proto::v3electionpb::LeaderKey: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3electionpb_LeaderRequest_1(x: &raw::proto::v3electionpb::LeaderRequest) { match x { raw::proto::v3electionpb::LeaderRequest { name: f0, .. } => { f0.has_type::<bytes::Bytes>(); } } }
fn raw_proto_v3electionpb_LeaderRequest_2() where raw::proto::v3electionpb::LeaderRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3electionpb_LeaderResponse_1(x: &raw::proto::v3electionpb::LeaderResponse) { match x { raw::proto::v3electionpb::LeaderResponse { header: f0, kv: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<Option<raw::proto::mvccpb::KeyValue>>(); } } }
fn raw_proto_v3electionpb_LeaderResponse_2() where raw::proto::v3electionpb::LeaderResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3electionpb_ProclaimRequest_1(x: &raw::proto::v3electionpb::ProclaimRequest) { match x { raw::proto::v3electionpb::ProclaimRequest { leader: f0, value: f1, .. } => { f0.has_type::<Option<raw::proto::v3electionpb::LeaderKey>>(); f1.has_type::<bytes::Bytes>(); } } }
fn raw_proto_v3electionpb_ProclaimRequest_2() where raw::proto::v3electionpb::ProclaimRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3electionpb_ProclaimResponse_1(x: &raw::proto::v3electionpb::ProclaimResponse) { match x { raw::proto::v3electionpb::ProclaimResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_v3electionpb_ProclaimResponse_2() where raw::proto::v3electionpb::ProclaimResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3electionpb_ResignRequest_1(x: &raw::proto::v3electionpb::ResignRequest) { match x { raw::proto::v3electionpb::ResignRequest { leader: f0, .. } => { f0.has_type::<Option<raw::proto::v3electionpb::LeaderKey>>(); } } }
fn raw_proto_v3electionpb_ResignRequest_2() where raw::proto::v3electionpb::ResignRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3electionpb_ResignResponse_1(x: &raw::proto::v3electionpb::ResignResponse) { match x { raw::proto::v3electionpb::ResignResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_v3electionpb_ResignResponse_2() where raw::proto::v3electionpb::ResignResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3lockpb_LockRequest_1(x: &raw::proto::v3lockpb::LockRequest) { match x { raw::proto::v3lockpb::LockRequest { name: f0, lease: f1, .. } => { f0.has_type::<bytes::Bytes>(); f1.has_type::<i64>(); } } }
fn raw_proto_v3lockpb_LockRequest_2() where raw::proto::v3lockpb::LockRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3lockpb_LockResponse_1(x: &raw::proto::v3lockpb::LockResponse) { match x { raw::proto::v3lockpb::LockResponse { header: f0, key: f1, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); f1.has_type::<bytes::Bytes>(); } } }
fn raw_proto_v3lockpb_LockResponse_2() where raw::proto::v3lockpb::LockResponse: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3lockpb_UnlockRequest_1(x: &raw::proto::v3lockpb::UnlockRequest) { match x { raw::proto::v3lockpb::UnlockRequest { key: f0, .. } => { f0.has_type::<bytes::Bytes>(); } } }
fn raw_proto_v3lockpb_UnlockRequest_2() where raw::proto::v3lockpb::UnlockRequest: Clone + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_v3lockpb_UnlockResponse_1(x: &raw::proto::v3lockpb::UnlockResponse) { match x { raw::proto::v3lockpb::UnlockResponse { header: f0, .. } => { f0.has_type::<Option<raw::proto::etcdserverpb::ResponseHeader>>(); } } }
fn raw_proto_v3lockpb_UnlockResponse_2() where raw::proto::v3lockpb::UnlockResponse: Clone + Copy + Debug + Default + Eq + Hash + PartialEq + Send + Sync + Unpin + prost::Message {  }
fn raw_proto_wire_put_int_field_1(a0: &mut impl bytes::BufMut, a1: u8, a2: u64) -> () { raw::proto::wire::put_int_field(a0, a1, a2) }
fn raw_proto_wire_put_varint_1(a0: &mut impl bytes::BufMut, a1: u64) -> () { raw::proto::wire::put_varint(a0, a1) }
fn raw_proto_wire_raft_request_ALARM_1() { (&raw::proto::wire::raft_request::ALARM).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTHENTICATE_1() { (&raw::proto::wire::raft_request::AUTHENTICATE).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTH_DISABLE_1() { (&raw::proto::wire::raft_request::AUTH_DISABLE).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTH_ENABLE_1() { (&raw::proto::wire::raft_request::AUTH_ENABLE).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTH_ROLE_ADD_1() { (&raw::proto::wire::raft_request::AUTH_ROLE_ADD).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTH_ROLE_DELETE_1() { (&raw::proto::wire::raft_request::AUTH_ROLE_DELETE).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTH_ROLE_GRANT_PERMISSION_1() { (&raw::proto::wire::raft_request::AUTH_ROLE_GRANT_PERMISSION).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTH_ROLE_REVOKE_PERMISSION_1() { (&raw::proto::wire::raft_request::AUTH_ROLE_REVOKE_PERMISSION).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTH_USER_ADD_1() { (&raw::proto::wire::raft_request::AUTH_USER_ADD).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTH_USER_CHANGE_PASSWORD_1() { (&raw::proto::wire::raft_request::AUTH_USER_CHANGE_PASSWORD).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTH_USER_DELETE_1() { (&raw::proto::wire::raft_request::AUTH_USER_DELETE).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTH_USER_GRANT_ROLE_1() { (&raw::proto::wire::raft_request::AUTH_USER_GRANT_ROLE).has_type::<u32>() }
fn raw_proto_wire_raft_request_AUTH_USER_REVOKE_ROLE_1() { (&raw::proto::wire::raft_request::AUTH_USER_REVOKE_ROLE).has_type::<u32>() }
fn raw_proto_wire_raft_request_CLUSTER_MEMBER_ATTR_SET_1() { (&raw::proto::wire::raft_request::CLUSTER_MEMBER_ATTR_SET).has_type::<u32>() }
fn raw_proto_wire_raft_request_CLUSTER_VERSION_SET_1() { (&raw::proto::wire::raft_request::CLUSTER_VERSION_SET).has_type::<u32>() }
fn raw_proto_wire_raft_request_COMPACTION_1() { (&raw::proto::wire::raft_request::COMPACTION).has_type::<u32>() }
fn raw_proto_wire_raft_request_DELETE_RANGE_1() { (&raw::proto::wire::raft_request::DELETE_RANGE).has_type::<u32>() }
fn raw_proto_wire_raft_request_DOWNGRADE_INFO_SET_1() { (&raw::proto::wire::raft_request::DOWNGRADE_INFO_SET).has_type::<u32>() }
fn raw_proto_wire_raft_request_DOWNGRADE_VERSION_TEST_1() { (&raw::proto::wire::raft_request::DOWNGRADE_VERSION_TEST).has_type::<u32>() }
fn raw_proto_wire_raft_request_FEATURE_LEVEL_SET_1() { (&raw::proto::wire::raft_request::FEATURE_LEVEL_SET).has_type::<u32>() }
fn raw_proto_wire_raft_request_HEADER_1() { (&raw::proto::wire::raft_request::HEADER).has_type::<u32>() }
fn raw_proto_wire_raft_request_ID_1() { (&raw::proto::wire::raft_request::ID).has_type::<u32>() }
fn raw_proto_wire_raft_request_LEASE_CHECKPOINT_1() { (&raw::proto::wire::raft_request::LEASE_CHECKPOINT).has_type::<u32>() }
fn raw_proto_wire_raft_request_LEASE_GRANT_1() { (&raw::proto::wire::raft_request::LEASE_GRANT).has_type::<u32>() }
fn raw_proto_wire_raft_request_LEASE_REVOKE_1() { (&raw::proto::wire::raft_request::LEASE_REVOKE).has_type::<u32>() }
fn raw_proto_wire_raft_request_PUT_1() { (&raw::proto::wire::raft_request::PUT).has_type::<u32>() }
fn raw_proto_wire_raft_request_RANGE_1() { (&raw::proto::wire::raft_request::RANGE).has_type::<u32>() }
fn raw_proto_wire_raft_request_TXN_1() { (&raw::proto::wire::raft_request::TXN).has_type::<u32>() }
fn raw_proto_wire_take_varint_1(a0: &mut &[u8]) -> Option<u64> { raw::proto::wire::take_varint(a0) }
fn std_borrow_Cow_1() where std::borrow::Cow<'static, str>: IntoBytes {  }
fn std_borrow_Cow_2() where std::borrow::Cow<'static, [u8]>: IntoBytes {  }
fn std_sync_Arc_1() where std::sync::Arc<[u8]>: IntoBytes {  }
fn std_sync_Arc_2() where std::sync::Arc<str>: IntoBytes {  }
fn std_sync_Arc_3() where &'static std::sync::Arc<str>: IntoBytes {  }
fn str_1() where &'static str: Endpoints + IntoBytes {  }
fn str_2() where &'static &'static str: IntoBytes {  }
fn u8_1() where &'static [u8]: IntoBytes {  }
fn u8_N_1<const N: usize>() { fn check<const N: usize>() where [u8; N]: IntoBytes {} check::<N>() }
fn u8_N_2<const N: usize>() { fn check<const N: usize>() where &'static [u8; N]: IntoBytes {} check::<N>() }
}
