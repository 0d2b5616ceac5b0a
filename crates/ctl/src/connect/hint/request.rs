//! Maps the cause of a rejected request to its hint.

use std::time::Duration;

use cetera_etcd::raw::{RawWatcher, Status};
use cetera_etcd::{Client, Code};
use cetera_node::conditions::Condition;
use cetera_proto::cause::Cause;
use cetera_proto::ceterapb::LimitListRequest;
use cetera_proto::etcdserverpb::{AlarmRequest, AlarmType, StatusRequest, WatchCreateRequest};

use super::{Target, access};
use crate::connect::rpc;
use crate::program::as_typed;

/// Limits a query for a hint, if `--command-timeout` is not set.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn hint(status: &Status, target: &Target) -> Option<String> {
    let run = |purpose: &str, words: &str| format!("{purpose}, run:{}", target.command(words));
    let is_health_check = target.name() == "endpoint";
    Some(match status.reason() {
        Cause::UserEmpty => return access::missing_login(target).filter(|_| !names_empty_user(target)),
        Cause::AuthFailed => access::failed_login(target),
        Cause::PermissionDenied => return access::denied(target),
        Cause::NoPasswordUser => {
            let [user, cert, key] = ["user", "cert", "key"].map(|name| target.flag(name));
            format!("this user logs in with a certificate; pass {cert} and {key} instead of {user}")
        }
        Cause::InvalidAuthToken | Cause::AuthOldRevision if target.config.token.is_some() => {
            "the token is invalid or has expired; pass a new --auth-jwt-token, or --user instead".to_owned()
        }
        Cause::RootUserNotExist => run("to create it", "user add root"),
        Cause::RoleExists if target.name() == "auth" => {
            run("to give root that role first", "user grant-role root root")
        }
        Cause::UserNotFound => run("to list the users", "user list"),
        Cause::RoleNotFound => run("to list the roles", "role list"),
        Cause::MemberNotFound | Cause::BadLeaderTransferee => run("to list the members' IDs", "member list -w table"),
        Cause::LeaseNotFound => run("the lease may have expired; to list the leases", "lease list"),
        Cause::RateLimited | Cause::OverLimit => run("to see the limits and their usage", "limit list"),
        Cause::Compacted => compacted(target).await,
        Cause::FutureRevision => {
            let latest = async |client| rpc::call(&client, &StatusRequest {}).await.ok()?.header;
            format!("the latest revision is {}", query(target, latest).await?.revision)
        }
        Cause::NoSpace => full(target).await,
        cause if is_unanswered(status, cause) && !is_health_check => run(
            "the cluster is slow, down or without a quorum, and a write may still take effect; to check it",
            "endpoint status -w table",
        ),
        _ => return None,
    })
}

/// The server has the same error for `user add ""` as for a missing login.
fn names_empty_user(target: &Target) -> bool {
    target.name() == "user" && target.invocation.args.first().is_some_and(|it| matches!(it.first(), None | Some(b':')))
}

fn is_unanswered(status: &Status, cause: Cause) -> bool {
    status.code == Code::DeadlineExceeded || cause == Cause::NoLeader || cause.is_timeout()
}

async fn query<T>(target: &Target, ask: impl AsyncFnOnce(Client) -> Option<T>) -> Option<T> {
    let client = target.config.plain_builder(&target.endpoints).build().ok()?;
    let is_explicit = target.invocation.flags.changed("command-timeout");
    let limit = if is_explicit { target.config.command_timeout } else { QUERY_TIMEOUT };
    tokio::time::timeout(limit, ask(client)).await.ok()?
}

async fn compacted(target: &Target) -> String {
    if target.name() == "compaction" {
        return "the history is already compacted at least that far, so there is nothing to do".to_owned();
    }
    // Only a watch reports the revision of the last compaction. The user may read the command's own key.
    let key = rpc::open_range(target.invocation.args.first().map_or(&[], Vec::as_slice)).0;
    let oldest = async |client| {
        let mut watcher = RawWatcher::new(&client, WatchCreateRequest { key, start_revision: 1, ..Default::default() });
        loop {
            let response = rpc::next_response(&mut watcher).await.ok()??;
            if response.compact_revision > 0 {
                return Some(response.compact_revision);
            }
        }
    };
    let start = match query(target, oldest).await {
        Some(oldest) if target.invocation.flags.changed("rev") => format!("the oldest available is --rev={oldest}"),
        Some(oldest) => format!("the oldest available revision is {oldest}"),
        None => "use a later revision".to_owned(),
    };
    as_typed(&format!("{start}; to read older data from a backup, see `cetera help undo`"))
}

/// A full quota and a full disk have the same error, but different remedies.
async fn full(target: &Target) -> String {
    let facts = async |client| {
        let requests = (AlarmRequest::default(), LimitListRequest::default());
        let (status, alarms, own) = tokio::join!(
            rpc::call(&client, &StatusRequest {}),
            rpc::call(&client, &requests.0),
            rpc::call(&client, &requests.1),
        );
        let mut alarms = alarms.into_iter().flat_map(|list| list.alarms);
        Some((
            status.is_ok_and(|status| Condition::of_errors(&status.errors).contains(Condition::DiskFull)),
            alarms.any(|it| it.alarm() == AlarmType::Nospace),
            own.is_err_and(|error| error.0.code == Code::Unimplemented),
        ))
    };
    let (is_disk_full, has_alarm, may_be_etcd) = query(target, facts).await.unwrap_or((false, false, true));
    let problem = match (is_disk_full, has_alarm) {
        (true, _) => "a member's disk is nearly full. Enlarge its volume or remove unrelated files from it",
        (false, true) => "the quota is used up. Restart the members with a larger --quota-backend-bytes",
        (false, false) => "the quota or a disk is full. Raise the members' --quota-backend-bytes or enlarge the volume",
    };
    let steps = [
        ("du", !may_be_etcd),
        ("del --prefix PREFIX", true),
        ("compaction latest --physical", true),
        ("defrag --cluster", may_be_etcd),
        ("alarm disarm", has_alarm || !is_disk_full),
    ];
    let steps: String = steps.iter().filter(|(_, applies)| *applies).map(|(words, _)| target.command(words)).collect();
    let disarm = if has_alarm { " and disarm the alarm" } else { "" };
    format!(
        "{problem}{disarm}.\nHint: or delete any keys that you do not need, and discard the history of all keys:{steps}"
    )
}
