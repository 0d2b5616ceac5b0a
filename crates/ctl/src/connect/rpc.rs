//! Sends raw protobuf requests and formats their errors as etcdctl does.
//!
//! The commands bypass the client's typed API because the output formats print every field of the wire messages.

use super::{hint, unreachable};
use bytes::Bytes;
use cetera_args::exit::Exit;
use cetera_args::log;
use cetera_etcd::raw::{RawWatcher, RetryPolicy, Status, is_read_only};
use cetera_etcd::{Client, Code, FailedAttempt, prefix_end};
use cetera_formats as go;
use cetera_proto::cause::Cause;
use cetera_proto::ceterapb::{self, FoldersRequest, FoldersResponse};
use cetera_proto::etcdserverpb::alarm_request::AlarmAction;
use cetera_proto::etcdserverpb::{self as pb, WatchResponse};
use cetera_proto::services::MethodId;
use prost::Message;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The first and the longest pause after a rate limit. The lowest rate allows a request every second.
const PACE_MIN: Duration = Duration::from_millis(20);
const PACE_MAX: Duration = Duration::from_millis(500);

/// The request message of a unary RPC.
pub(crate) trait Request: Message {
    type Response: Message + Default;
    const METHOD: MethodId;

    /// Returns whether the request changes nothing, so that a retry is safe even if a server has processed it.
    fn is_read_only(&self) -> bool;
}

macro_rules! requests {
    ($($method:ident: $request:ty => $response:ty, $is_read_only:expr;)*) => {$(
        impl Request for $request {
            type Response = $response;
            const METHOD: MethodId = MethodId::$method;

            fn is_read_only(&self) -> bool {
                $is_read_only(self)
            }
        }
    )*};
}

requests! {
    Range: pb::RangeRequest => pb::RangeResponse, read;
    Put: pb::PutRequest => pb::PutResponse, write;
    DeleteRange: pb::DeleteRangeRequest => pb::DeleteRangeResponse, write;
    Txn: pb::TxnRequest => pb::TxnResponse, is_read_only;
    Compact: pb::CompactionRequest => pb::CompactionResponse, write;
    Folders: FoldersRequest => FoldersResponse, read;
    Top: ceterapb::TopRequest => ceterapb::TopResponse, read;
    Numbers: ceterapb::NumbersRequest => ceterapb::NumbersResponse, read;
    LimitList: ceterapb::LimitListRequest => ceterapb::LimitListResponse, read;
    LimitSet: ceterapb::LimitSetRequest => ceterapb::LimitSetResponse, write;
    LimitRemove: ceterapb::LimitRemoveRequest => ceterapb::LimitRemoveResponse, write;

    LeaseGrant: pb::LeaseGrantRequest => pb::LeaseGrantResponse, write;
    LeaseRevoke: pb::LeaseRevokeRequest => pb::LeaseRevokeResponse, write;
    LeaseTimeToLive: pb::LeaseTimeToLiveRequest => pb::LeaseTimeToLiveResponse, read;
    LeaseLeases: pb::LeaseLeasesRequest => pb::LeaseLeasesResponse, read;

    MemberList: pb::MemberListRequest => pb::MemberListResponse, read;
    MemberAdd: pb::MemberAddRequest => pb::MemberAddResponse, write;
    MemberRemove: pb::MemberRemoveRequest => pb::MemberRemoveResponse, write;
    MemberUpdate: pb::MemberUpdateRequest => pb::MemberUpdateResponse, write;
    MemberPromote: pb::MemberPromoteRequest => pb::MemberPromoteResponse, write;

    Status: pb::StatusRequest => pb::StatusResponse, read;
    HashKv: pb::HashKvRequest => pb::HashKvResponse, read;
    Alarm: pb::AlarmRequest => pb::AlarmResponse, lists_alarms;
    Defragment: pb::DefragmentRequest => pb::DefragmentResponse, write;
    MoveLeader: pb::MoveLeaderRequest => pb::MoveLeaderResponse, write;
    Downgrade: pb::DowngradeRequest => pb::DowngradeResponse, write;

    AuthEnable: pb::AuthEnableRequest => pb::AuthEnableResponse, write;
    AuthDisable: pb::AuthDisableRequest => pb::AuthDisableResponse, write;
    AuthStatus: pb::AuthStatusRequest => pb::AuthStatusResponse, read;
    UserAdd: pb::AuthUserAddRequest => pb::AuthUserAddResponse, write;
    UserDelete: pb::AuthUserDeleteRequest => pb::AuthUserDeleteResponse, write;
    UserGet: pb::AuthUserGetRequest => pb::AuthUserGetResponse, read;
    UserList: pb::AuthUserListRequest => pb::AuthUserListResponse, read;
    UserChangePassword: pb::AuthUserChangePasswordRequest => pb::AuthUserChangePasswordResponse, write;
    UserGrantRole: pb::AuthUserGrantRoleRequest => pb::AuthUserGrantRoleResponse, write;
    UserRevokeRole: pb::AuthUserRevokeRoleRequest => pb::AuthUserRevokeRoleResponse, write;
    RoleAdd: pb::AuthRoleAddRequest => pb::AuthRoleAddResponse, write;
    RoleDelete: pb::AuthRoleDeleteRequest => pb::AuthRoleDeleteResponse, write;
    RoleGet: pb::AuthRoleGetRequest => pb::AuthRoleGetResponse, read;
    RoleList: pb::AuthRoleListRequest => pb::AuthRoleListResponse, read;
    RoleGrantPermission: pb::AuthRoleGrantPermissionRequest => pb::AuthRoleGrantPermissionResponse, write;
    RoleRevokePermission: pb::AuthRoleRevokePermissionRequest => pb::AuthRoleRevokePermissionResponse, write;
}

fn read<R>(_: &R) -> bool {
    true
}

fn write<R>(_: &R) -> bool {
    false
}

fn lists_alarms(request: &pb::AlarmRequest) -> bool {
    request.action() == AlarmAction::Get
}

/// Sends a request. Retries a read on transient errors, and a write only if no server has processed it.
pub(crate) async fn call<R: Request>(client: &Client, request: &R) -> Result<R::Response, Error> {
    let retry = if request.is_read_only() { RetryPolicy::Yes } else { RetryPolicy::No };
    Ok(client.call_raw(R::METHOD, retry, request).await?)
}

/// Like [`call`], but waits for as long as a rate limit rejects the request, which then has had no effect. Commands
/// that need several requests use this, because a rerun would meet the same limit.
pub(crate) async fn paced<R: Request>(client: &Client, request: &R) -> Result<R::Response, Error> {
    pace(|| call(client, request)).await
}

/// Repeats `attempt` for as long as a rate limit rejects it.
pub(crate) async fn pace<T, E, F>(attempt: impl Fn() -> F) -> Result<T, E>
where
    E: Clone + Into<Error>,
    F: Future<Output = Result<T, E>>,
{
    let mut pause = PACE_MIN;
    loop {
        match PACED.scope((), attempt()).await {
            Err(error) if error.clone().into().0.reason() == Cause::RateLimited => tokio::time::sleep(pause).await,
            result => return result,
        }
        pause = PACE_MAX.min(2 * pause);
    }
}

pub(crate) async fn get(client: &Client, key: impl Into<Bytes>) -> Result<pb::RangeResponse, Error> {
    paced(client, &pb::RangeRequest { key: key.into(), ..Default::default() }).await
}

/// The smallest possible key. As a range end, it means "no upper bound".
const ZERO: Bytes = Bytes::from_static(b"\0");

/// Returns the `key` and `range_end` that select all keys with a prefix.
pub(crate) fn prefix_range(prefix: &[u8]) -> (Bytes, Bytes) {
    (open_range(prefix).0, prefix_end(prefix))
}

/// Returns the `key` and `range_end` that select `start` and all keys after it.
pub(crate) fn open_range(start: &[u8]) -> (Bytes, Bytes) {
    (if start.is_empty() { ZERO } else { Bytes::copy_from_slice(start) }, ZERO)
}

/// Returns the next response of a watch, or `None` once the watch has ended. Cancel safe.
pub(crate) async fn next_response(watcher: &mut RawWatcher) -> Result<Option<WatchResponse>, Error> {
    Ok(std::future::poll_fn(|cx| watcher.poll_next(cx)).await?)
}

/// Returns the reason if this response ends its watch (clientv3 `WatchResponse.Err`).
pub(crate) fn watch_error(response: &WatchResponse) -> Option<String> {
    if response.compact_revision != 0 {
        return Some(Error::from(Status::new(Code::OutOfRange, Cause::Compacted.message())).0.message);
    }
    if response.canceled {
        hint::remember(&Status::new(Code::FailedPrecondition, &response.cancel_reason));
    }
    response.canceled.then(|| match response.cancel_reason.as_str() {
        "" => Cause::FutureRevision.message().to_string(),
        reason if response.created => reason.to_string(),
        reason => Error(Status::new(Code::FailedPrecondition, reason)).to_string(),
    })
}

/// A failed RPC, displayed as Go's clientv3 displays it. Create it with `From`, which records it for a [`hint`].
#[derive(Clone, Debug)]
pub(crate) struct Error(pub(crate) Status);

impl Error {
    pub(crate) fn deadline_exceeded() -> Error {
        cetera_etcd::Error::DeadlineExceeded.into()
    }

    /// Returns the status as grpc-go prints it: `rpc error: code = NotFound desc = ...`.
    pub(crate) fn status_text(&self) -> String {
        format!("rpc error: code = {} desc = {}", self.0.code, self.0.message)
    }
}

/// Follows clientv3's `toErr`: etcd's own errors, timeouts and cancellations omit the status code.
impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = &self.0;
        match status.code {
            _ if status.unreachable && crate::program::is_cetera() => {
                f.write_str(&unreachable::sentence(&status.message))
            }
            _ if status.local || status.is_etcd() => f.write_str(&status.message),
            Code::DeadlineExceeded => f.write_str("context deadline exceeded"),
            Code::Canceled => f.write_str("context canceled"),
            _ => f.write_str(&self.status_text()),
        }
    }
}

impl From<Status> for Error {
    fn from(status: Status) -> Error {
        hint::remember(&status);
        Error(status)
    }
}

impl From<cetera_etcd::Error> for Error {
    fn from(error: cetera_etcd::Error) -> Error {
        Status::from(error).into()
    }
}

impl From<Error> for Exit {
    fn from(error: Error) -> Exit {
        Exit::error(error)
    }
}

/// Converts the error of a lock or an election, using the texts of Go's `concurrency` package.
pub(crate) fn concurrency_error(error: cetera_etcd::Error) -> Exit {
    match error {
        cetera_etcd::Error::LeaseLost => Exit::error("mutex: session is expired"),
        cetera_etcd::Error::NotElected => Exit::error("election: not leader"),
        error => Error::from(error).into(),
    }
}

static LOGS_ATTEMPTS: AtomicBool = AtomicBool::new(false);

/// Makes `cetera` log failed attempts, as `etcdctl` always does.
pub(super) fn log_attempts() {
    LOGS_ATTEMPTS.store(true, Ordering::Relaxed);
}

tokio::task_local! {
    static QUIET: ();
    static PACED: ();
}

/// Runs requests that etcdctl does not send, without clientv3's log of failed attempts.
pub(crate) async fn quietly<T>(requests: impl Future<Output = T>) -> T {
    QUIET.scope((), requests).await
}

/// Logs an attempt that the client reports as failed. Like clientv3, reports a connection failure as a timeout.
pub(super) fn on_failed_attempt(failed: &FailedAttempt<'_>) {
    let mut status = failed.status.clone();
    if status.unreachable && !crate::program::is_cetera() {
        // clientv3 does not log individual connection attempts.
        if !failed.endpoint.is_empty() {
            return;
        }
        let cause = format!("latest balancer error: connection error: desc = \"{}\"", status.message);
        status = Status::new(Code::DeadlineExceeded, cause);
    }
    log_failed_attempt(failed.endpoint, failed.method, failed.attempt, &Error(status));
}

/// Logs the warning that clientv3 logs for every failed attempt.
pub(super) fn log_failed_attempt(endpoint: &str, method: &str, attempt: u32, error: &Error) {
    let is_paced = PACED.try_with(|()| error.0.reason() == Cause::RateLimited).unwrap_or(false);
    let is_unwanted = crate::program::is_cetera() && (error.0.unreachable || !LOGS_ATTEMPTS.load(Ordering::Relaxed));
    if is_paced || QUIET.try_with(|()| ()).is_ok() || is_unwanted {
        return;
    }
    let text = |s: &str| go::json_string(s.as_bytes());
    let fields = [
        ("target", text(&format!("etcd-endpoints:///{endpoint}"))),
        ("method", text(method)),
        ("attempt", attempt.to_string()),
        ("error", text(&error.status_text())),
    ];
    log::line("warn", Some("etcd-client"), "retrying of unary invoker failed", &fields);
}

#[cfg(test)]
mod tests {
    use super::*;
    use cetera_proto::etcdserverpb::request_op::Request as Op;

    #[test]
    fn errors_match_clientv3() {
        let shown = |code, text: &str| Error(Status::new(code, text)).to_string();
        assert_eq!(shown(Code::Canceled, "etcdserver: request canceled"), "etcdserver: request canceled");
        assert_eq!(shown(Code::Unavailable, "reset"), "rpc error: code = Unavailable desc = reset");
        assert_eq!(shown(Code::DeadlineExceeded, "other"), "context deadline exceeded");
        assert_eq!(shown(Code::Canceled, "other"), "context canceled");
    }

    #[test]
    fn only_reads_are_retried() {
        let txn = |op| pb::TxnRequest { failure: vec![pb::RequestOp { request: Some(op) }], ..Default::default() };
        assert!(txn(Op::RequestRange(Default::default())).is_read_only());
        assert!(!txn(Op::RequestTxn(txn(Op::RequestPut(Default::default())))).is_read_only());
        assert!(pb::AlarmRequest::default().is_read_only());
        assert!(!pb::AlarmRequest { action: AlarmAction::Deactivate as i32, ..Default::default() }.is_read_only());
    }

    #[test]
    fn an_empty_prefix_selects_every_key() {
        assert_eq!(prefix_range(b""), (ZERO, ZERO));
        assert_eq!(prefix_range(b"a/"), ("a/".into(), "a0".into()));
    }
}
