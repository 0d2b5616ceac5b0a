//! Sends the blocking requests with which members survey each other and ask to join ([`cetera_node::auto`]).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use cetera_node::auto::{JoinReply, Report, Silence, Survey};
use prost::Message as _;

use crate::release::refusal;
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
    // Every Cetera member names its cluster. etcd does not in a 404 response, and an empty process has none.
    let is_member = response.header("x-etcd-cluster-id").is_some();
    let too_old = || Err((Silence::TooOld, refusal(url)));
    // 0.1.0a and 0.1.0b have no report, and a member's report has its size since 0.3.0.
    match (response.status, Report::decode(&response.body[..])) {
        (200, Ok(report)) if is_member && report.db_bytes.is_none() => too_old(),
        (200, Ok(report)) if report.member_id != 0 => Ok(report),
        (404, _) if is_member => too_old(),
        (404, _) => Err((Silence::Etcd, format!("{url} runs etcd"))),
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

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn only_a_member_before_0_3_0_is_too_old() {
        let plain = Report { member_id: 1, ..Report::default() };
        let sized = Report { db_bytes: Some(0), ..plain.clone() };
        let member = "\r\nx-etcd-cluster-id: 4d";
        for (program, status, header, body, expected) in [
            ("etcd", 404, "", &Report::default(), Some(Silence::Etcd)),
            ("0.1.0a", 404, member, &Report::default(), Some(Silence::TooOld)),
            ("0.2.0", 200, member, &plain, Some(Silence::TooOld)),
            ("0.3.0", 200, member, &sized, None),
            ("a busy member", 503, member, &Report::default(), Some(Silence::Unreachable)),
            ("an empty process", 200, "", &plain, None),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let url = format!("http://{}", listener.local_addr().unwrap());
            let client = std::thread::spawn(move || report(&url, Duration::from_secs(60)));
            let (mut stream, _) = listener.accept().unwrap();
            BufReader::new(&stream).lines().find(|line| line.as_ref().unwrap().is_empty());
            let head = format!("HTTP/1.1 {status} X{header}\r\nContent-Length: {}\r\n\r\n", body.encoded_len());
            stream.write_all(&[head.into_bytes(), body.encode_to_vec()].concat()).unwrap();
            assert_eq!(client.join().unwrap().err().map(|(silence, _)| silence), expected, "{program}");
        }
    }
}
