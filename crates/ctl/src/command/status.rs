//! Implements `status`, which prints a member's summary of the cluster. It uses HTTP and no login, so it also works
//! without a quorum.

mod text;

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use cetera_args::exit::{BAD_CONNECTION, BAD_FEATURE, Exit};
use cetera_args::report::json_line;
use cetera_args::{Command, Flag, Invocation, print};
use cetera_etcd::Code;
use cetera_formats::redact;
use cetera_node::conditions::{Condition, Severity};
use cetera_proto::ceterapb::TopRequest;
use cetera_proto::etcdserverpb::{MemberListRequest, StatusRequest};
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::MAINTENANCE;
use crate::connect::{Session, hint, http, rpc};

pub(super) const COMMAND: Command = Command {
    long: "Explains whether the cluster is healthy, how many failures it can survive, and what to do about a problem.

Exits with 0 if the cluster is healthy, 1 if it is not, and 2 if no endpoint reports its status.",
    flags: &[
        Flag::duration("wait", "0s", "how long to wait for the cluster to become healthy"),
        Flag::text("fail-on", "unhealthy", "set to \"warning\" to exit with 1 if a healthy cluster has a warning"),
    ],
    needs_full_name: true,
    ..Command::new("status", "Explains the health of a Cetera cluster", run).group(MAINTENANCE)
};

const RETRY: Duration = Duration::from_millis(500);
const NO_PREFIX: &str = "To see the responsible prefix, run this command as root against a client port.";
const OTHER_CLUSTER: &str = "it is in the member list, but runs a different cluster; run `cetera status` against it";
const TOO_OLD: &str = "it runs Cetera 0.2.0 or older; use `cetera status` of 0.3.0, and upgrade to 0.3.0 first";

/// The reason that an endpoint gave no status.
#[derive(Debug)]
struct Failure {
    message: String,
    lacks_page: bool,
    /// The ID of the endpoint's cluster, if it has no status page but names one.
    cluster_id: Option<String>,
}

impl From<String> for Failure {
    fn from(message: String) -> Self {
        Self { message, lacks_page: false, cluster_id: None }
    }
}

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "status takes no arguments")?;
    let fails_on_warning = match invocation.flags.text("fail-on") {
        "unhealthy" => false,
        "warning" => true,
        _ => return Err(Exit::bad_args("--fail-on must be unhealthy or warning")),
    };
    let passes = |status: &Value| status["healthy"] == true && !(fails_on_warning && has_warning(status));
    let (session, started) = (Session::open_lazily(invocation)?, Instant::now());
    if !session.format.is_simple() && !session.format.is_json() {
        return Err(Exit::new(BAD_FEATURE, "status supports only the simple and json formats"));
    }
    let mut status = loop {
        let status = session.block_on(find(&session));
        if status.as_ref().is_ok_and(passes) || started.elapsed() >= invocation.flags.duration("wait") {
            break status.map_err(|error| {
                hint::blame(Some(&cetera_etcd::Error::Unreachable { cause: error.clone() }.into()));
                Exit::new(BAD_CONNECTION, error)
            })?;
        }
        std::thread::sleep(RETRY);
    };
    // The page needs no login, so it may not name the prefix that is filling the store.
    if status["prefix_withheld"] == true {
        let top = session.call_own("top", &TopRequest { limit: 1, ..TopRequest::default() });
        let growth = top.map_or_else(|_| NO_PREFIX.to_owned(), |top| top.growth);
        if !growth.is_empty() {
            add(&mut status, Condition::Growth, growth);
        }
    }
    print(
        if session.format.is_json() { json_line(&redact(&status.to_string())) } else { text::overview(&status) }
            .as_bytes(),
    )?;
    if passes(&status) { Ok(()) } else { Err(Exit::silent(1)) }
}

fn findings(status: &Value) -> impl Iterator<Item = &Value> {
    status["findings"].as_array().into_iter().flatten()
}

fn has_warning(status: &Value) -> bool {
    findings(status).any(|finding| finding["severity"] != Severity::Notice.name())
}

/// Adds a notice at the end, or a warning before the notices.
fn add(status: &mut Value, condition: Condition, text: String) {
    let severity = condition.row().severity;
    let precedes = |it: &&Value| severity == Severity::Notice || it["severity"] != Severity::Notice.name();
    let at = findings(status).take_while(precedes).count();
    let finding = json!({"code": condition.code(), "severity": severity.name(), "text": text});
    for (name, item) in [("findings", finding), ("details", text.into())] {
        if let Some(list) = status[name].as_array_mut() {
            list.insert(at.min(list.len()), item);
        }
    }
}

async fn find(session: &Session) -> Result<Value, String> {
    let mut errors = Vec::new();
    let (mut status, lacks_page) = ask(session, &session.endpoints, None, &mut errors).await;
    // During a migration, an etcd member can still name the Cetera members.
    if status.is_none()
        && lacks_page
        && let Ok(list) = rpc::quietly(rpc::call(&session.client, &MemberListRequest { linearizable: false })).await
    {
        let urls = list.members.into_iter().flat_map(|member| member.client_urls);
        let urls: Vec<_> = urls.filter(|url| !session.endpoints.contains(url)).collect();
        status = ask(session, &urls, list.header.map(|header| header.cluster_id), &mut errors).await.0;
    }
    let hint = match lacks_page {
        true => {
            "gRPC proxies, etcd and Cetera 0.1.0 have no such report, so name another member or use `endpoint health`"
        }
        false => "check that a member is running, and that --endpoints has its scheme and its HTTP or metrics port",
    };
    status.ok_or_else(|| format!("no endpoint reported the cluster's status; {hint}\n  {}", errors.join("\n  ")))
}

/// Asks all endpoints at once, and combines their answers. Also returns whether any has no status page. With
/// `expected_id`, the status of another cluster counts as a failure.
async fn ask(
    session: &Session,
    endpoints: &[String],
    expected_id: Option<u64>,
    errors: &mut Vec<String>,
) -> (Option<Value>, bool) {
    let get = async |endpoint: &String| {
        let tls = session.config.effective_tls();
        let page = http::get(endpoint, Some(&tls), "/cetera/status");
        let page = tokio::time::timeout(session.config.command_timeout, page).await.unwrap_or(Err("timed out".into()));
        if let Err(error) = &page
            && http::is_not_found(&**error)
        {
            return Err(Failure {
                message: error.to_string(),
                lacks_page: true,
                cluster_id: identify(session, endpoint).await?,
            });
        }
        let status = parse(&page.map_err(|error| error.to_string())?)?;
        if cluster_id_of(&status).zip(expected_id).is_some_and(|(id, expected)| id != format!("{expected:x}")) {
            return Err(OTHER_CLUSTER.to_owned().into());
        }
        Ok(status)
    };
    let responses: Vec<_> = endpoints.iter().zip(join_all(endpoints.iter().map(get)).await).collect();
    errors.extend(
        responses.iter().filter_map(|(endpoint, it)| Some(format!("{endpoint}: {}", it.as_ref().err()?.message))),
    );
    (combine(&responses), responses.iter().any(|(_, it)| it.as_ref().is_err_and(|failure| failure.lacks_page)))
}

fn parse(page: &[u8]) -> Result<Value, String> {
    let status = serde_json::from_slice::<Value>(page).unwrap_or_default();
    match (status["summary"].is_string(), status["findings"].is_array()) {
        (true, true) => Ok(status),
        (true, false) => Err(TOO_OLD.to_owned()),
        (false, _) => Err("the response is not a status".to_owned()),
    }
}

fn cluster_id_of(status: &Value) -> Option<&str> {
    status["cluster"].as_str()?.split('-').next()
}

/// Returns the cluster ID of an endpoint without a status page, such as an etcd member. Fails if it serves no cluster.
async fn identify(session: &Session, endpoint: &str) -> Result<Option<String>, String> {
    let client = session.config.plain_builder(endpoint).build().map_err(|error| error.to_string())?;
    // etcd responds to Status even if its disk hangs.
    if let Err(error) = rpc::quietly(rpc::get(&client, "health")).await
        && error.0.code == Code::DeadlineExceeded
    {
        return Err(error.to_string());
    }
    match rpc::quietly(rpc::call(&client, &StatusRequest {})).await {
        Ok(status) => Ok(status.header.map(|header| format!("{:x}", header.cluster_id))),
        Err(error) if matches!(error.0.code, Code::Unavailable | Code::DeadlineExceeded) => Err(error.to_string()),
        // It may be a metrics port, or require a login.
        Err(_) => Ok(None),
    }
}

/// Prefers a member that sees a quorum, because another may be on the wrong side of a partition. The result is healthy
/// only if every endpoint says so of the same cluster.
fn combine(responses: &[(&String, Result<Value, Failure>)]) -> Option<Value> {
    let reports = responses.iter().filter_map(|(endpoint, response)| Some((endpoint, response.as_ref().ok()?)));
    let (first, chosen) = reports.min_by_key(|(_, it)| {
        // Without a quorum, the best advice comes from the endpoint that has compared the most copies.
        let members = it["members"].as_array().into_iter().flatten();
        let copies = members.filter(|member| !member["revision"].is_null()).count();
        let outage = (it["quorum"] != true).then_some((Reverse(copies), it["cluster"].is_null()));
        (outage.is_some(), it["healthy"] == true, outage)
    })?;
    let is_other =
        |it: &Value| it["cluster"].is_string() && chosen["cluster"].is_string() && it["cluster"] != chosen["cluster"];
    let cluster_id = cluster_id_of(chosen);
    let objections = responses.iter().filter_map(|(endpoint, response)| match response {
        Ok(other) if is_other(other) => Some(format!(
            "{endpoint} and {first} belong to different clusters or histories. Correct --endpoints, or follow the \
             recovery guide for a history conflict."
        )),
        Ok(other) if other["healthy"] == true || chosen["healthy"] != true => None,
        Ok(other) => Some(format!("{endpoint} reports: {}", other["summary"].as_str().unwrap_or_default())),
        Err(error) if error.cluster_id.as_ref().zip(cluster_id).is_some_and(|(other, own)| other != own) => {
            Some(format!("{endpoint} and {first} belong to different clusters. Correct --endpoints."))
        }
        // etcd members and proxies have no such page.
        Err(error) if error.lacks_page || chosen["healthy"] != true => None,
        Err(error) => Some(format!("{endpoint} did not report its status: {}.", error.message)),
    });
    let (objections, mut status): (Vec<_>, _) = (objections.collect(), chosen.clone());
    if chosen["healthy"] == true && !objections.is_empty() {
        status["healthy"] = false.into();
        status["summary"] = format!("The endpoints do not agree. The cluster at {first} reports no problem.").into();
    }
    let count = |status: &Value| {
        Severity::count_warnings(findings(status).filter(|it| it["severity"] == Severity::Warning.name()).count())
    };
    let verdict = status["summary"].as_str().unwrap_or_default();
    let verdict = verdict.strip_suffix(&count(&status)).unwrap_or(verdict).to_owned();
    objections.into_iter().for_each(|text| add(&mut status, Condition::EndpointsDisagree, text));
    status["summary"] = (verdict + &count(&status)).into();
    Some(status)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_without_findings_is_refused() {
        assert!(parse(br#"{"summary": "", "details": [], "findings": []}"#).is_ok());
        assert_eq!(parse(br#"{"summary": "", "details": []}"#), Err(TOO_OLD.to_owned()));
        assert_eq!(parse(b"<html>"), Err("the response is not a status".to_owned()));
    }

    #[test]
    fn the_endpoint_that_compared_the_most_copies_describes_an_outage() {
        let status = |cluster: Option<&str>, second: Option<i64>| {
            let members = json!([{"revision": 1}, {"revision": second}]);
            json!({"cluster": cluster, "quorum": false, "summary": "", "members": members})
        };
        let (partial, empty, full) = (status(Some("a"), None), status(None, Some(2)), status(Some("a"), Some(2)));
        let endpoint = String::new();
        for (worse, better) in [(&partial, &empty), (&empty, &full)] {
            for order in [[worse, better], [better, worse]] {
                assert_eq!(combine(&order.map(|it| (&endpoint, Ok(it.clone())))).as_ref(), Some(better));
            }
        }
    }

    #[test]
    fn a_status_is_healthy_only_if_every_endpoint_says_so_of_one_cluster() {
        let status = |cluster: &str, healthy: bool| {
            Ok(json!({"cluster": cluster, "healthy": healthy, "quorum": true, "summary": "", "details": []}))
        };
        let failure = |lacks_page, cluster_id: Option<&str>| {
            Err(Failure { message: "failed".to_owned(), lacks_page, cluster_id: cluster_id.map(str::to_owned) })
        };
        let cases = [
            (status("a", true), true),
            (failure(true, None), true),
            (failure(true, Some("a")), true),
            (failure(true, Some("b")), false),
            (status("b", true), false),
            (status("a", false), false),
            (failure(false, None), false),
        ];
        let (one, two) = ("one".to_owned(), "two".to_owned());
        for (second, is_healthy) in cases {
            let mut responses = [(&one, status("a", true)), (&two, second)];
            for _ in 0..2 {
                assert_eq!(combine(&responses).unwrap()["healthy"], is_healthy, "{responses:?}");
                responses.reverse();
            }
        }
    }
}
