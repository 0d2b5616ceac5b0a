//! Checks that programs written for the released API still compile. Unlike the generated module, this file also covers
//! type inference and types that have no public path.

#![allow(dead_code, clippy::too_many_lines)]

mod api_15e4bcb;
mod messages;

use cetera_client::concurrency::{Election, Mutex, RecipeError, Session};
use cetera_client::proto::etcdserverpb::{self as pb, AlarmMember, range_request};
use cetera_client::{
    Client, Cmp, Code, Compare, Config, Delete, Error, FailedAttempt, Get, KeepAlive, Listener, Op, Put, Txn, Watch,
    WatchHandle, Watcher, prefix_end, watch_error,
};
use std::sync::Arc;
use std::time::Duration;

fn config() -> Config {
    let listener: Listener = Arc::new(|failed: &FailedAttempt<'_>| {
        let _: (&str, &'static str, u32, &Error) = (failed.endpoint, failed.method, failed.attempt, failed.error);
    });
    Config {
        endpoints: vec!["127.0.0.1:2379".to_string()],
        dial_timeout: Duration::from_secs(2),
        keep_alive_time: Duration::from_secs(10),
        keep_alive_timeout: Duration::from_secs(6),
        timeout: None,
        max_send_bytes: 1 << 20,
        max_receive_bytes: 1 << 20,
        user: Some(("root".to_string(), "secret".to_string())),
        token: None,
        on_failed_attempt: Some(listener),
    }
}

fn operations(name: &'static str, owned: String, raw: Vec<u8>) -> Txn {
    let get: Get = Get::new(name)
        .range("z")
        .prefix()
        .from_key()
        .limit(1)
        .revision(2)
        .sort(range_request::SortTarget::Key, range_request::SortOrder::Descend)
        .serializable()
        .keys_only()
        .count_only()
        .first_created();
    let _: &pb::RangeRequest = &get.0;
    let put: Put = Put::new(owned, raw).lease(1).prev_kv().ignore_value().ignore_lease();
    let _: &pb::PutRequest = &put.0;
    let delete: Delete = Delete::new(prefix_end(b"a")).range("b").prefix().from_key().prev_kv();
    let _: &pb::DeleteRangeRequest = &delete.0;
    let ops: Vec<Op> = vec![get.clone().into(), Op::Put(put.clone()), delete.into()];
    let compares = [
        Compare::version("k", Cmp::Equal, 1),
        Compare::create_revision("k", Cmp::Greater, 1),
        Compare::mod_revision("k", Cmp::Less, 1),
        Compare::value("k", Cmp::NotEqual, "v"),
        Compare::lease("k", Cmp::Equal, 1),
    ];
    let _: &pb::Compare = &compares[0].0;
    let inner = Txn::new().and_then([put.into()]).or_else([get.into()]);
    let txn = Txn::new().when(compares).and_then(ops).or_else([inner.into()]);
    let _: &pb::TxnRequest = &txn.0;
    txn
}

/// A program's own types and functions stand between.
fn handed_on(key: impl Into<bytes::Bytes>, ops: impl Iterator<Item = Put>) -> Txn {
    let key: bytes::Bytes = key.into();
    let (get, put) = (Get::new(key.clone()).range(key.clone()), Put::new(key.clone(), key.clone()));
    let delete = Delete::new(key.clone()).range(key.clone());
    let _ = Watch::new(key.clone()).range(key.clone());
    let compares = [
        Compare::version(key.clone(), Cmp::Equal, 1),
        Compare::create_revision(key.clone(), Cmp::Equal, 1),
        Compare::mod_revision(key.clone(), Cmp::Equal, 1),
        Compare::value(key.clone(), Cmp::Equal, key.clone()),
        Compare::lease(key, Cmp::Equal, 1),
    ];
    let txn = Txn::new().when(compares).and_then([]).and_then(ops.map(Into::into));
    txn.or_else([get.into(), put.into(), delete.into()]).or_else(None)
}

/// Taken besides: keys and values that are borrowed, and operations of one kind as they are.
fn borrowed(name: &str, owned: &String, raw: &[u8]) -> Txn {
    let watched = (Watch::new(owned).range(name), Watch::new(b"abc").range(owned));
    assert_ne!(watched.0, watched.1);
    let txn = Txn::new().when([Compare::value(b"abc", Cmp::Equal, owned)]);
    txn.and_then([Put::new(owned, raw), Put::new(b"abc", b"")]).or_else([Get::new(name)]).or_else([Delete::new(name)])
}

async fn proposed(election: &mut Election<'_>, first: Vec<u8>, next: &'static str) -> Result<(), RecipeError> {
    election.campaign(first).await?;
    election.proclaim(next).await
}

async fn calls(client: Client) -> Result<(), Error> {
    let client: Client = client.with_timeout(Some(Duration::from_secs(1)));
    let _: &[String] = client.endpoints();
    let _: pb::RangeResponse = client.get(Get::new("a")).await?;
    let _: pb::RangeResponse = client.get_streamed(Get::new("a")).await?;
    let _: pb::PutResponse = client.put(Put::new("a", "b")).await?;
    let _: pb::DeleteRangeResponse = client.delete(Delete::new("a")).await?;
    let _: pb::TxnResponse = client.txn(operations("a", String::new(), Vec::new())).await?;
    let _: pb::CompactionResponse = client.compact(1, true).await?;
    let _: pb::LeaseGrantResponse = client.lease_grant(1, 0).await?;
    let _: pb::LeaseRevokeResponse = client.lease_revoke(1).await?;
    let _: pb::LeaseTimeToLiveResponse = client.lease_time_to_live(1, true).await?;
    let _: pb::LeaseLeasesResponse = client.lease_leases().await?;
    let _: pb::LeaseKeepAliveResponse = client.lease_keep_alive_once(1).await?;
    let mut keep_alive: KeepAlive = client.lease_keep_alive(1);
    let _: Option<pb::LeaseKeepAliveResponse> = keep_alive.next().await?;
    let _: pb::MemberListResponse = client.member_list(true).await?;
    let _: pb::MemberAddResponse = client.member_add(vec![String::new()], true).await?;
    let _: pb::MemberRemoveResponse = client.member_remove(1).await?;
    let _: pb::MemberUpdateResponse = client.member_update(1, Vec::new()).await?;
    let _: pb::MemberPromoteResponse = client.member_promote(1).await?;
    let _: pb::StatusResponse = client.status().await?;
    let _: pb::HashKvResponse = client.hash_kv(0).await?;
    let _: pb::AlarmResponse = client.alarm_list().await?;
    let _: pb::AlarmResponse = client.alarm_disarm(AlarmMember::default()).await?;
    let _: pb::DefragmentResponse = client.defragment().await?;
    let _: pb::MoveLeaderResponse = client.move_leader(1).await?;
    let watch = Watch::new("a").range("b").prefix().revision(1).prev_kv().progress_notify().require_leader();
    let mut watcher: Watcher = client.watch(watch);
    let handle: WatchHandle = watcher.handle();
    handle.request_progress();
    while let Some(response) = watcher.next().await? {
        let _: Option<String> = watch_error(&response);
    }
    Ok(())
}

async fn recipes(client: Client) -> Result<(), RecipeError> {
    let session: Session = Session::new(&client, Session::DEFAULT_TTL).await?;
    let _: (i64, &Client) = (session.lease(), session.client());
    let mut mutex: Mutex<'_> = Mutex::new(&session, "lock");
    mutex.try_lock().await?;
    mutex.lock().await?;
    let _: (bytes::Bytes, Option<Compare>, Option<&pb::ResponseHeader>) =
        (mutex.key(), mutex.is_owner(), mutex.header());
    mutex.unlock().await?;
    let mut election: Election<'_> = Election::new(&session, "election");
    election.campaign("me").await?;
    election.proclaim("still me").await?;
    let _: pb::RangeResponse = election.leader().await?;
    let _: pb::RangeResponse = election.observe().next().await?;
    let _: bytes::Bytes = election.key();
    election.resign().await?;
    session.done().await;
    match RecipeError::Locked {
        RecipeError::Call(_)
        | RecipeError::SessionExpired
        | RecipeError::Locked
        | RecipeError::LockReleased
        | RecipeError::NotLeader
        | RecipeError::NoLeader
        | RecipeError::WatchLost(_) => {}
    }
    Ok(session.close().await?)
}

/// What generic code asks of a type.
fn value<T: Clone + std::fmt::Debug + PartialEq + Send + Sync + 'static>() {}
fn with_default<T: Default>() {}
fn shown<T: std::fmt::Debug>() {}
fn failure<T: std::error::Error + Eq + Send + Sync + 'static>() {}
/// What a task of its own may hold.
fn task<T: Send + 'static>() {}

fn types() {
    value::<Get>();
    value::<Put>();
    value::<Delete>();
    value::<Txn>();
    value::<Op>();
    value::<Compare>();
    value::<Watch>();
    value::<Error>();
    value::<RecipeError>();
    with_default::<(Get, Put, Delete, Txn, Watch)>();
    shown::<(Client, Config, WatchHandle, FailedAttempt<'_>)>();
    failure::<Error>();
    failure::<RecipeError>();
    task::<(Client, Config, Listener, KeepAlive, Watcher, WatchHandle, Session)>();
    let _: fn(Op) -> pb::RequestOp = pb::RequestOp::from;
    let _: fn(Error) -> RecipeError = RecipeError::from;
    let _: fn(&Client) -> Client = Client::clone;
    let _: fn(&Config) -> Config = Config::clone;
    let _: fn(&WatchHandle) -> WatchHandle = WatchHandle::clone;
}

/// The table of calls.
fn services() {
    use cetera_client::proto::services::{Kind, METHODS, Method, MethodId, method};
    value::<(Kind, MethodId)>();
    let Method { id, path, service, name, kind, .. } = &METHODS[MethodId::Range as usize];
    let _: (MethodId, &str, &str, &str, Kind) = (*id, path, service, name, *kind);
    let _: (&'static Method, Option<&'static Method>) = (id.method(), method(path));
    let _ = [Kind::Unary, Kind::ServerStream, Kind::ClientStream, Kind::Bidi];
}

/// Calls are made on tasks of their own.
fn tasks(client: Client, session: &'static Session) {
    fn spawned(_: impl Future<Output = ()> + Send + 'static) {}
    spawned(async move { drop(calls(client).await) });
    spawned(async move {
        let (mut mutex, mut election) = (Mutex::new(session, b"lock"), Election::new(session, vec![0xff_u8]));
        let _ = (mutex.lock().await, mutex.try_lock().await, mutex.unlock().await);
        let _ = (election.campaign(vec![1_u8]).await, election.proclaim("2").await, election.resign().await);
        let mut observer = election.observe();
        let _ = (election.leader().await, observer.next().await);
    });
}

#[test]
fn errors_are_shown_as_released() {
    let error = Error::new(Code::NotFound, "etcdserver: requested lease not found");
    assert_eq!((error.code(), error.message()), (Code::NotFound, "etcdserver: requested lease not found"));
    assert_eq!(error.status_text(), "rpc error: code = NotFound desc = etcdserver: requested lease not found");
    assert_eq!(Error::from(tonic::Status::new(Code::NotFound, "etcdserver: requested lease not found")), error);
    assert!(Client::new(Config::new(Vec::<String>::new())).is_err());
    assert_eq!(Client::new(config()).expect("an address").endpoints(), ["127.0.0.1:2379"]);
}
