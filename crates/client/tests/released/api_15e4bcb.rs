// @generated from the rustdoc JSON of the release. Do not edit.

//! Pins the API of `cetera_client` as released at 15e4bcb. Nothing here runs; a compile error means a breaking change.

#![allow(deprecated, non_snake_case, unused, unused_qualifications, clippy::all)]

#[rustfmt::skip]
mod api {
use cetera_client::*;
use std::{fmt::Debug, hash::Hash};

/// `x.has_type::<T>()` compiles only if `x` is exactly a `&T`, without coercion.
trait HasType { fn has_type<T: Same<Self> + ?Sized>(&self) {} }
impl<T: ?Sized> HasType for T {}
trait Same<T: ?Sized> {}
impl<T: ?Sized> Same<T> for T {}

fn Client_1(x: &Client) { match x { Client { .. } => { } } }
fn Client_2() where Client: Clone + Debug + Send + Sync + Unpin {  }
fn Client_alarm_disarm_1(a0: &Client, a1: proto::etcdserverpb::AlarmMember) -> impl Future<Output = Result<proto::etcdserverpb::AlarmResponse, Error>> + Send { <Client>::alarm_disarm(a0, a1) }
fn Client_alarm_list_1(a0: &Client) -> impl Future<Output = Result<proto::etcdserverpb::AlarmResponse, Error>> + Send { <Client>::alarm_list(a0) }
fn Client_compact_1(a0: &Client, a1: i64, a2: bool) -> impl Future<Output = Result<proto::etcdserverpb::CompactionResponse, Error>> + Send { <Client>::compact(a0, a1, a2) }
fn Client_defragment_1(a0: &Client) -> impl Future<Output = Result<proto::etcdserverpb::DefragmentResponse, Error>> + Send { <Client>::defragment(a0) }
fn Client_delete_1(a0: &Client, a1: Delete) -> impl Future<Output = Result<proto::etcdserverpb::DeleteRangeResponse, Error>> + Send { <Client>::delete(a0, a1) }
fn Client_endpoints_1<'this>(a0: &'this Client) -> &'this [String] { <Client>::endpoints(a0) }
fn Client_etcd_1<'this>(a0: &'this Client) -> &'this cetera_etcd::Client { <Client>::etcd(a0) }
fn Client_get_1(a0: &Client, a1: Get) -> impl Future<Output = Result<proto::etcdserverpb::RangeResponse, Error>> + Send { <Client>::get(a0, a1) }
fn Client_get_streamed_1(a0: &Client, a1: Get) -> impl Future<Output = Result<proto::etcdserverpb::RangeResponse, Error>> + Send { <Client>::get_streamed(a0, a1) }
fn Client_hash_kv_1(a0: &Client, a1: i64) -> impl Future<Output = Result<proto::etcdserverpb::HashKvResponse, Error>> + Send { <Client>::hash_kv(a0, a1) }
fn Client_lease_grant_1(a0: &Client, a1: i64, a2: i64) -> impl Future<Output = Result<proto::etcdserverpb::LeaseGrantResponse, Error>> + Send { <Client>::lease_grant(a0, a1, a2) }
fn Client_lease_keep_alive_1(a0: &Client, a1: i64) -> KeepAlive { <Client>::lease_keep_alive(a0, a1) }
fn Client_lease_keep_alive_once_1(a0: &Client, a1: i64) -> impl Future<Output = Result<proto::etcdserverpb::LeaseKeepAliveResponse, Error>> + Send { <Client>::lease_keep_alive_once(a0, a1) }
fn Client_lease_leases_1(a0: &Client) -> impl Future<Output = Result<proto::etcdserverpb::LeaseLeasesResponse, Error>> + Send { <Client>::lease_leases(a0) }
fn Client_lease_revoke_1(a0: &Client, a1: i64) -> impl Future<Output = Result<proto::etcdserverpb::LeaseRevokeResponse, Error>> + Send { <Client>::lease_revoke(a0, a1) }
fn Client_lease_time_to_live_1(a0: &Client, a1: i64, a2: bool) -> impl Future<Output = Result<proto::etcdserverpb::LeaseTimeToLiveResponse, Error>> + Send { <Client>::lease_time_to_live(a0, a1, a2) }
fn Client_member_add_1(a0: &Client, a1: Vec<String>, a2: bool) -> impl Future<Output = Result<proto::etcdserverpb::MemberAddResponse, Error>> + Send { <Client>::member_add(a0, a1, a2) }
fn Client_member_list_1(a0: &Client, a1: bool) -> impl Future<Output = Result<proto::etcdserverpb::MemberListResponse, Error>> + Send { <Client>::member_list(a0, a1) }
fn Client_member_promote_1(a0: &Client, a1: u64) -> impl Future<Output = Result<proto::etcdserverpb::MemberPromoteResponse, Error>> + Send { <Client>::member_promote(a0, a1) }
fn Client_member_remove_1(a0: &Client, a1: u64) -> impl Future<Output = Result<proto::etcdserverpb::MemberRemoveResponse, Error>> + Send { <Client>::member_remove(a0, a1) }
fn Client_member_update_1(a0: &Client, a1: u64, a2: Vec<String>) -> impl Future<Output = Result<proto::etcdserverpb::MemberUpdateResponse, Error>> + Send { <Client>::member_update(a0, a1, a2) }
fn Client_move_leader_1(a0: &Client, a1: u64) -> impl Future<Output = Result<proto::etcdserverpb::MoveLeaderResponse, Error>> + Send { <Client>::move_leader(a0, a1) }
fn Client_new_1(a0: Config) -> Result<Client, Error> { <Client>::new(a0) }
fn Client_new_with_1(a0: Config, a1: impl FnOnce(cetera_etcd::ClientBuilder) -> cetera_etcd::ClientBuilder) -> Result<Client, Error> { <Client>::new_with(a0, a1) }
fn Client_put_1(a0: &Client, a1: Put) -> impl Future<Output = Result<proto::etcdserverpb::PutResponse, Error>> + Send { <Client>::put(a0, a1) }
fn Client_status_1(a0: &Client) -> impl Future<Output = Result<proto::etcdserverpb::StatusResponse, Error>> + Send { <Client>::status(a0) }
fn Client_txn_1(a0: &Client, a1: Txn) -> impl Future<Output = Result<proto::etcdserverpb::TxnResponse, Error>> + Send { <Client>::txn(a0, a1) }
fn Client_watch_1(a0: &Client, a1: Watch) -> Watcher { <Client>::watch(a0, a1) }
fn Client_with_timeout_1(a0: &Client, a1: Option<std::time::Duration>) -> Client { <Client>::with_timeout(a0, a1) }
fn Compare_1(x: &Compare) { match x { Compare { 0: f0 } => { f0.has_type::<proto::etcdserverpb::Compare>(); } } }
fn Compare_2() where Compare: Clone + Debug + PartialEq + Send + Sync + Unpin {  }
fn Compare_create_revision_1(a0: impl IntoBytes, a1: Cmp, a2: i64) -> Compare { <Compare>::create_revision(a0, a1, a2) }
fn Compare_lease_1(a0: impl IntoBytes, a1: Cmp, a2: i64) -> Compare { <Compare>::lease(a0, a1, a2) }
fn Compare_mod_revision_1(a0: impl IntoBytes, a1: Cmp, a2: i64) -> Compare { <Compare>::mod_revision(a0, a1, a2) }
fn Compare_value_1(a0: impl IntoBytes, a1: Cmp, a2: impl IntoBytes) -> Compare { <Compare>::value(a0, a1, a2) }
fn Compare_version_1(a0: impl IntoBytes, a1: Cmp, a2: i64) -> Compare { <Compare>::version(a0, a1, a2) }
fn Config_1(x: &Config) { match x { Config { endpoints: f0, dial_timeout: f1, keep_alive_time: f2, keep_alive_timeout: f3, timeout: f4, max_send_bytes: f5, max_receive_bytes: f6, user: f7, token: f8, on_failed_attempt: f9 } => { f0.has_type::<Vec<String>>(); f1.has_type::<std::time::Duration>(); f2.has_type::<std::time::Duration>(); f3.has_type::<std::time::Duration>(); f4.has_type::<Option<std::time::Duration>>(); f5.has_type::<usize>(); f6.has_type::<usize>(); f7.has_type::<Option<(String, String)>>(); f8.has_type::<Option<String>>(); f9.has_type::<Option<Listener>>(); } } }
fn Config_2() where Config: Clone + Debug + Send + Sync + Unpin {  }
fn Config_new_1<E>(a0: impl IntoIterator<Item = E>) -> Config where E: Into<String> { <Config>::new::<E>(a0) }
fn Delete_1(x: &Delete) { match x { Delete { 0: f0 } => { f0.has_type::<proto::etcdserverpb::DeleteRangeRequest>(); } } }
fn Delete_2() where Delete: Clone + Debug + Default + PartialEq + Send + Sync + Unpin {  }
fn Delete_from_key_1(a0: Delete) -> Delete { <Delete>::from_key(a0) }
fn Delete_into_1(a0: Delete) -> Op { <Delete>::into(a0) }
fn Delete_new_1(a0: impl IntoBytes) -> Delete { <Delete>::new(a0) }
fn Delete_prefix_1(a0: Delete) -> Delete { <Delete>::prefix(a0) }
fn Delete_prev_kv_1(a0: Delete) -> Delete { <Delete>::prev_kv(a0) }
fn Delete_range_1(a0: Delete, a1: impl IntoBytes) -> Delete { <Delete>::range(a0, a1) }
fn Error_1(x: &Error) { match x { Error { .. } => { } } }
fn Error_2() where Error: Clone + Debug + Eq + From<cetera_etcd::raw::Status> + From<tonic::Status> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Display {  }
fn Error_code_1(a0: &Error) -> Code { <Error>::code(a0) }
fn Error_message_1<'this>(a0: &'this Error) -> &'this str { <Error>::message(a0) }
fn Error_new_1(a0: Code, a1: impl Into<String>) -> Error { <Error>::new(a0, a1) }
fn Error_status_text_1(a0: &Error) -> String { <Error>::status_text(a0) }
fn FailedAttempt_1<'a>(x: &FailedAttempt<'a>) { match x { FailedAttempt { endpoint: f0, method: f1, attempt: f2, error: f3 } => { f0.has_type::<&'a str>(); f1.has_type::<&'static str>(); f2.has_type::<u32>(); f3.has_type::<&'a Error>(); } } }
fn FailedAttempt_2<'a>() { fn check<'a>() where FailedAttempt<'a>: Debug + Send + Sync + Unpin {} check() }
fn Get_1(x: &Get) { match x { Get { 0: f0 } => { f0.has_type::<proto::etcdserverpb::RangeRequest>(); } } }
fn Get_2() where Get: Clone + Debug + Default + PartialEq + Send + Sync + Unpin {  }
fn Get_count_only_1(a0: Get) -> Get { <Get>::count_only(a0) }
fn Get_first_created_1(a0: Get) -> Get { <Get>::first_created(a0) }
fn Get_from_key_1(a0: Get) -> Get { <Get>::from_key(a0) }
fn Get_into_1(a0: Get) -> Op { <Get>::into(a0) }
fn Get_keys_only_1(a0: Get) -> Get { <Get>::keys_only(a0) }
fn Get_limit_1(a0: Get, a1: i64) -> Get { <Get>::limit(a0, a1) }
fn Get_new_1(a0: impl IntoBytes) -> Get { <Get>::new(a0) }
fn Get_prefix_1(a0: Get) -> Get { <Get>::prefix(a0) }
fn Get_range_1(a0: Get, a1: impl IntoBytes) -> Get { <Get>::range(a0, a1) }
fn Get_revision_1(a0: Get, a1: i64) -> Get { <Get>::revision(a0, a1) }
fn Get_serializable_1(a0: Get) -> Get { <Get>::serializable(a0) }
fn Get_sort_1(a0: Get, a1: proto::etcdserverpb::range_request::SortTarget, a2: proto::etcdserverpb::range_request::SortOrder) -> Get { <Get>::sort(a0, a1, a2) }
fn KeepAlive_1(x: &KeepAlive) { match x { KeepAlive { .. } => { } } }
fn KeepAlive_2() where KeepAlive: Send + Sync + Unpin {  }
fn KeepAlive_next_1(a0: &mut KeepAlive) -> impl Future<Output = Result<Option<proto::etcdserverpb::LeaseKeepAliveResponse>, Error>> + Send { <KeepAlive>::next(a0) }
fn Listener_1(x: &Listener) { x.has_type::<std::sync::Arc<(dyn Fn(&FailedAttempt<'_>) + Send + Sync)>>() }
fn Op_1(x: &Op) { match x {
    Op::Get { 0: f0 } => { f0.has_type::<Get>(); }
    Op::Put { 0: f0 } => { f0.has_type::<Put>(); }
    Op::Delete { 0: f0 } => { f0.has_type::<Delete>(); }
    Op::Txn { 0: f0 } => { f0.has_type::<Txn>(); }
} }
fn Op_2() where Op: Clone + Debug + From<Delete> + From<Get> + From<Put> + From<Txn> + PartialEq + Send + Sync + Unpin {  }
fn Put_1(x: &Put) { match x { Put { 0: f0 } => { f0.has_type::<proto::etcdserverpb::PutRequest>(); } } }
fn Put_2() where Put: Clone + Debug + Default + PartialEq + Send + Sync + Unpin {  }
fn Put_ignore_lease_1(a0: Put) -> Put { <Put>::ignore_lease(a0) }
fn Put_ignore_value_1(a0: Put) -> Put { <Put>::ignore_value(a0) }
fn Put_into_1(a0: Put) -> Op { <Put>::into(a0) }
fn Put_lease_1(a0: Put, a1: i64) -> Put { <Put>::lease(a0, a1) }
fn Put_new_1(a0: impl IntoBytes, a1: impl IntoBytes) -> Put { <Put>::new(a0, a1) }
fn Put_prev_kv_1(a0: Put) -> Put { <Put>::prev_kv(a0) }
fn Txn_1(x: &Txn) { match x { Txn { 0: f0 } => { f0.has_type::<proto::etcdserverpb::TxnRequest>(); } } }
fn Txn_2() where Txn: Clone + Debug + Default + PartialEq + Send + Sync + Unpin {  }
fn Txn_into_1(a0: Txn) -> Op { <Txn>::into(a0) }
fn Txn_new_1() -> Txn { <Txn>::new() }
fn Txn_when_1(a0: Txn, a1: impl IntoIterator<Item = Compare>) -> Txn { <Txn>::when(a0, a1) }
fn WatchHandle_1(x: &WatchHandle) { match x { WatchHandle { .. } => { } } }
fn WatchHandle_2() where WatchHandle: Clone + Debug + Send + Sync + Unpin {  }
fn WatchHandle_request_progress_1(a0: &WatchHandle) -> () { <WatchHandle>::request_progress(a0) }
fn Watch_1(x: &Watch) { match x { Watch { .. } => { } } }
fn Watch_2() where Watch: Clone + Debug + Default + PartialEq + Send + Sync + Unpin {  }
fn Watch_new_1(a0: impl IntoBytes) -> Watch { <Watch>::new(a0) }
fn Watch_prefix_1(a0: Watch) -> Watch { <Watch>::prefix(a0) }
fn Watch_prev_kv_1(a0: Watch) -> Watch { <Watch>::prev_kv(a0) }
fn Watch_progress_notify_1(a0: Watch) -> Watch { <Watch>::progress_notify(a0) }
fn Watch_range_1(a0: Watch, a1: impl IntoBytes) -> Watch { <Watch>::range(a0, a1) }
fn Watch_require_leader_1(a0: Watch) -> Watch { <Watch>::require_leader(a0) }
fn Watch_revision_1(a0: Watch, a1: i64) -> Watch { <Watch>::revision(a0, a1) }
fn Watcher_1(x: &Watcher) { match x { Watcher { .. } => { } } }
fn Watcher_2() where Watcher: Send + Sync + Unpin {  }
fn Watcher_handle_1(a0: &Watcher) -> WatchHandle { <Watcher>::handle(a0) }
fn Watcher_next_1(a0: &mut Watcher) -> impl Future<Output = Result<Option<proto::etcdserverpb::WatchResponse>, Error>> + Send { <Watcher>::next(a0) }
fn concurrency_Election_1<'s>(x: &concurrency::Election<'s>) { match x { concurrency::Election { .. } => { } } }
fn concurrency_Election_2<'s>() { fn check<'s>() where concurrency::Election<'s>: Send + Sync + Unpin {} check() }
fn concurrency_Election_campaign_1<'s>(a0: &mut concurrency::Election<'s>, a1: impl IntoBytes) -> impl Future<Output = Result<(), concurrency::RecipeError>> { <concurrency::Election<'s>>::campaign(a0, a1) }
fn concurrency_Election_key_1<'s>(a0: &concurrency::Election<'s>) -> bytes::Bytes { <concurrency::Election<'s>>::key(a0) }
fn concurrency_Election_leader_1<'s>(a0: &concurrency::Election<'s>) -> impl Future<Output = Result<proto::etcdserverpb::RangeResponse, concurrency::RecipeError>> + Send { <concurrency::Election<'s>>::leader(a0) }
fn concurrency_Election_new_1<'s>(a0: &'s concurrency::Session, a1: impl AsRef<[u8]>) -> concurrency::Election<'s> { <concurrency::Election<'s>>::new(a0, a1) }
fn concurrency_Election_observe_1<'s>(a0: &concurrency::Election<'s>) { <concurrency::Election<'s>>::observe(a0); }
fn concurrency_Election_proclaim_1<'s>(a0: &mut concurrency::Election<'s>, a1: impl IntoBytes) -> impl Future<Output = Result<(), concurrency::RecipeError>> { <concurrency::Election<'s>>::proclaim(a0, a1) }
fn concurrency_Election_resign_1<'s>(a0: &mut concurrency::Election<'s>) -> impl Future<Output = Result<(), concurrency::RecipeError>> + Send { <concurrency::Election<'s>>::resign(a0) }
fn concurrency_Mutex_1<'s>(x: &concurrency::Mutex<'s>) { match x { concurrency::Mutex { .. } => { } } }
fn concurrency_Mutex_2<'s>() { fn check<'s>() where concurrency::Mutex<'s>: Send + Sync + Unpin {} check() }
fn concurrency_Mutex_header_1<'s, 'this>(a0: &'this concurrency::Mutex<'s>) -> Option<&'this proto::etcdserverpb::ResponseHeader> { <concurrency::Mutex<'s>>::header(a0) }
fn concurrency_Mutex_is_owner_1<'s>(a0: &concurrency::Mutex<'s>) -> Option<Compare> { <concurrency::Mutex<'s>>::is_owner(a0) }
fn concurrency_Mutex_key_1<'s>(a0: &concurrency::Mutex<'s>) -> bytes::Bytes { <concurrency::Mutex<'s>>::key(a0) }
fn concurrency_Mutex_lock_1<'s>(a0: &mut concurrency::Mutex<'s>) -> impl Future<Output = Result<(), concurrency::RecipeError>> + Send { <concurrency::Mutex<'s>>::lock(a0) }
fn concurrency_Mutex_new_1<'s>(a0: &'s concurrency::Session, a1: impl AsRef<[u8]>) -> concurrency::Mutex<'s> { <concurrency::Mutex<'s>>::new(a0, a1) }
fn concurrency_Mutex_try_lock_1<'s>(a0: &mut concurrency::Mutex<'s>) -> impl Future<Output = Result<(), concurrency::RecipeError>> + Send { <concurrency::Mutex<'s>>::try_lock(a0) }
fn concurrency_Mutex_unlock_1<'s>(a0: &mut concurrency::Mutex<'s>) -> impl Future<Output = Result<(), concurrency::RecipeError>> + Send { <concurrency::Mutex<'s>>::unlock(a0) }
fn concurrency_RecipeError_1(x: &concurrency::RecipeError) { match x {
    concurrency::RecipeError::Call { 0: f0 } => { f0.has_type::<Error>(); }
    concurrency::RecipeError::SessionExpired {  } => { }
    concurrency::RecipeError::Locked {  } => { }
    concurrency::RecipeError::LockReleased {  } => { }
    concurrency::RecipeError::NotLeader {  } => { }
    concurrency::RecipeError::NoLeader {  } => { }
    concurrency::RecipeError::WatchLost { 0: f0 } => { f0.has_type::<String>(); }
} }
fn concurrency_RecipeError_2() where concurrency::RecipeError: Clone + Debug + Eq + From<Error> + From<cetera_etcd::Error> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Display {  }
fn concurrency_Session_1(x: &concurrency::Session) { match x { concurrency::Session { .. } => { } } }
fn concurrency_Session_2() where concurrency::Session: Send + Sync + Unpin {  }
fn concurrency_Session_DEFAULT_TTL_1() { (&concurrency::Session::DEFAULT_TTL).has_type::<std::time::Duration>() }
fn concurrency_Session_client_1<'this>(a0: &'this concurrency::Session) -> &'this Client { <concurrency::Session>::client(a0) }
fn concurrency_Session_close_1(a0: concurrency::Session) -> impl Future<Output = Result<(), Error>> + Send { <concurrency::Session>::close(a0) }
fn concurrency_Session_done_1(a0: &concurrency::Session) -> impl Future<Output = ()> + Send { <concurrency::Session>::done(a0) }
fn concurrency_Session_lease_1(a0: &concurrency::Session) -> i64 { <concurrency::Session>::lease(a0) }
fn concurrency_Session_new_1(a0: &Client, a1: std::time::Duration) -> impl Future<Output = Result<concurrency::Session, Error>> + Send { <concurrency::Session>::new(a0, a1) }
fn proto_etcdserverpb_RequestOp_1() where proto::etcdserverpb::RequestOp: From<Op> {  }
fn watch_error_1(a0: &proto::etcdserverpb::WatchResponse) -> Option<String> { watch_error(a0) }
use cetera_client::Cmp as _;
use cetera_client::Code as _;
use cetera_client::IntoBytes as _;
use cetera_client::prefix_end as _;
use cetera_client::proto as _;
use cetera_client::proto::authpb as _;
use cetera_client::proto::ceterapb as _;
use cetera_client::proto::etcdserverpb as _;
use cetera_client::proto::etcdserverpb::compare::CompareResult as _;
use cetera_client::proto::health as _;
use cetera_client::proto::leasepb as _;
use cetera_client::proto::membershippb as _;
use cetera_client::proto::mvccpb as _;
use cetera_client::proto::raftpb as _;
use cetera_client::proto::services as _;
use cetera_client::proto::v3electionpb as _;
use cetera_client::proto::v3lockpb as _;
use cetera_client::proto::wire as _;
}
