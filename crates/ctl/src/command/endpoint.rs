//! Implements `endpoint health`, `endpoint status` and `endpoint hashkv`.

use super::{MAINTENANCE, alarm};
use crate::connect::{Session, hint, rpc};
use crate::printer::{Health, Output};
use cetera_args::exit::{ERROR, Exit};
use cetera_args::{Command, Flag, Invocation};
use cetera_etcd::{Client, Code};
use cetera_formats::format_duration;
use cetera_node::conditions::Condition;
use cetera_proto::etcdserverpb::{AlarmType, HashKvRequest, StatusRequest};
use std::time::Instant;

pub(super) const COMMAND: Command = Command {
    usage: "endpoint <subcommand>",
    short: "Endpoint related commands. Use `etcdctl endpoint --help` to see subcommands",
    long: "Endpoint related commands",
    group: MAINTENANCE,
    persistent: &[Flag::bool("cluster", "use all endpoints from the cluster member list")],
    children: &[
        Command::new("health", "Checks the healthiness of endpoints specified in `--endpoints` flag", health),
        Command {
            usage: "status",
            short: "Prints out the status of endpoints specified in `--endpoints` flag",
            long: "When --write-out is set to simple, this command prints out comma-separated status lists for each endpoint.
The items in the lists are endpoint, ID, version, db size, is leader, is learner, raft term, raft index, raft applied index, errors.
",
            run: Some(status),
            ..Command::EMPTY
        },
        Command {
            usage: "hashkv",
            short: "Prints the KV history hash for each endpoint in --endpoints",
            persistent: &[Flag::int("rev", "0", "maximum revision to hash (default: latest revision)")],
            run: Some(hash_kv),
            ..Command::EMPTY
        },
    ],
    ..Command::EMPTY
};

fn health(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    let session = Session::open(invocation)?;
    let mut checks = Vec::new();
    for endpoint in session.target_endpoints(invocation)? {
        checks.push((session.endpoint_client(&endpoint)?, endpoint));
    }
    // Check concurrently, because each unreachable endpoint takes the full timeout.
    let list = session.block_on(async {
        let mut tasks = tokio::task::JoinSet::new();
        for (client, endpoint) in checks {
            tasks.spawn(check(client, session.hint_target(&endpoint), endpoint));
        }
        tasks.join_all().await
    });
    session.show(&Output::Health(&list))?;
    if list.iter().any(|h| !h.error.is_empty()) {
        return Err(Exit::error("unhealthy cluster"));
    }
    Ok(())
}

/// Checks that a linearizable read succeeds and that the member has no alarm or other condition that fails `/health`.
async fn check(client: Client, target: Option<hint::Target>, endpoint: String) -> Health {
    let start = Instant::now();
    let read = rpc::get(&client, "health").await;
    let took = format_duration(start.elapsed());
    let error = match read {
        // A read that is denied permission has still gone through consensus.
        Err(e) if e.0.code != Code::PermissionDenied => {
            hint::blame_at(&e.0, target);
            e.to_string()
        }
        _ => alarms(&client).await,
    };
    let error = if error.is_empty() { condition(&client).await.unwrap_or_default().to_owned() } else { error };
    Health { endpoint, healthy: error.is_empty(), took, error }
}

/// Returns the first error of `Status` that makes a member unhealthy. A caller without a user cannot see any.
async fn condition(client: &Client) -> Option<&'static str> {
    let status = rpc::quietly(rpc::call(client, &StatusRequest {})).await.ok()?;
    Condition::of_errors(&status.errors).first(|row| row.health.and(row.error))
}

/// Describes the active alarms, or returns an empty string if there are none.
async fn alarms(client: &Client) -> String {
    let Ok(response) = rpc::call(client, &alarm::LIST).await else {
        return "Unable to fetch the alarm list".to_string();
    };
    if response.alarms.is_empty() {
        return String::new();
    }
    let name = |alarm: i32| match AlarmType::try_from(alarm) {
        Ok(AlarmType::Nospace) => "NOSPACE ",
        Ok(AlarmType::Corrupt) => "CORRUPT ",
        _ => "UNKNOWN ",
    };
    response.alarms.iter().fold("Active Alarm(s): ".to_string(), |text, a| text + name(a.alarm))
}

fn status(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    let session = Session::open(invocation)?;
    let (list, failed) = query_each(&session, invocation, &StatusRequest {}, "status")?;
    session.show(&Output::Status(&list))?;
    if failed.is_some() { Err(Exit::silent(ERROR)) } else { Ok(()) }
}

fn hash_kv(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    let session = Session::open(invocation)?;
    let request = HashKvRequest { revision: invocation.flags.int("rev") };
    let (list, failed) = query_each(&session, invocation, &request, "hash")?;
    session.show(&Output::HashKv(&list))?;
    failed.map_or(Ok(()), |e| Err(if crate::program::is_cetera() { Exit::silent(ERROR) } else { e.into() }))
}

/// The responses with their endpoints, and the last error.
type Responses<T> = (Vec<(String, T)>, Option<rpc::Error>);

/// Sends a request to each endpoint in turn. Reports the endpoints that fail, and continues.
fn query_each<R: rpc::Request>(
    session: &Session,
    invocation: &Invocation,
    request: &R,
    what: &str,
) -> Result<Responses<R::Response>, Exit> {
    let (mut list, mut failed) = (Vec::new(), None);
    for endpoint in session.target_endpoints(invocation)? {
        match session.call_with(&session.endpoint_client(&endpoint)?, request) {
            Ok(response) => list.push((endpoint, response)),
            Err(e) => {
                session.report_at(&endpoint, &e, &format!("Failed to get the {what} of endpoint {endpoint} ({e})"));
                failed = Some(e);
            }
        }
    }
    Ok((list, failed))
}
