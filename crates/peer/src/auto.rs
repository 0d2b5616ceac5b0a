//! Sends the blocking requests with which members survey each other and ask to join ([`cetera_node::auto`]).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use cetera_node::auto::{JoinReply, Report, Silence, Survey};
use prost::Message as _;

use crate::remote;

/// Returns the process's [`Report`].
pub const REPORT_PATH: &str = "/cetera/report";
/// Takes an applicant's peer URLs, separated by commas, and returns a [`JoinReply`].
pub const JOIN_PATH: &str = "/cetera/join";
/// Covers the leader's request for the applicant's report, including a slow DNS lookup.
const JOIN_TIMEOUT: Duration = Duration::from_secs(15);

/// Fetches the report of the process at `url`. A failure comes with a description for the log.
pub fn report(url: &str, timeout: Duration) -> Result<Report, (Silence, String)> {
    let response =
        remote::ask("GET", url, REPORT_PATH, None, "", timeout).map_err(|it| (Silence::Unreachable, it.text))?;
    match (response.status, Report::decode(&response.body[..])) {
        (200, Ok(report)) if report.member_id != 0 => Ok(report),
        (404, _) => Err((Silence::Unsupported, format!("{url} runs etcd or an older release"))),
        (status, _) => Err((Silence::Unreachable, format!("{url} sent no report (HTTP status {status})"))),
    }
}

/// Asks all `urls` concurrently, and also returns the errors. `timeout` excludes DNS lookups, and `limit` includes them.
pub fn survey(urls: BTreeSet<String>, timeout: Duration, limit: Duration) -> (Survey, Vec<String>) {
    let responses = remote::ask_all(urls.into_iter().map(|url| ((), url)), move |url| report(url, timeout));
    let (until, mut survey, mut errors) = (Instant::now() + limit, Survey::default(), Vec::new());
    while let Ok(((), url, response)) = responses.recv_timeout(until.saturating_duration_since(Instant::now())) {
        errors.extend(response.as_ref().err().map(|(_, error)| error.clone()));
        survey.insert(url, response.map_err(|(silence, _)| silence));
    }
    (survey, errors)
}

/// Asks the leader at `url` to admit the applicant at `own_urls`.
pub fn join(url: &str, own_urls: &[String]) -> JoinReply {
    let response = remote::ask("POST", url, JOIN_PATH, None, &own_urls.join(","), JOIN_TIMEOUT).ok();
    let reply = response.filter(|it| it.status == 200).and_then(|it| JoinReply::decode(&it.body[..]).ok());
    reply.unwrap_or_else(|| JoinReply::refused("The leader did not respond to its request to join."))
}
