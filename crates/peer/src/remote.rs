//! Sends blocking HTTP/1.1 requests to etcd's peer endpoints. A member needs these before its transport is running.

use std::sync::{Mutex, mpsc};
use std::time::Duration;

use cetera_config::Url;
use cetera_log as log;
pub use cetera_net::http::Response;
use cetera_net::http::{Failure, Request};
use cetera_node::history::History;
use cetera_state::member::{self, Member};
use cetera_tls::Tls;

use crate::dial::{HISTORY_HEADER, REASON_BYTES_MAX};
use crate::release::FEATURE_LEVEL_HEADER;

/// Enough for a list of a thousand members.
const ANSWER_BYTES_MAX: usize = 4 << 20;

/// The `/version` response header that is present while the member's cluster is migrating from etcd.
pub const MIGRATING_HEADER: &str = "x-cetera-migrating";

static PEER_CLIENT: Mutex<Option<&'static Tls>> = Mutex::new(None);

/// Sets the TLS configuration for later peer requests. It is never freed, so call this only when the settings change.
pub fn set_peer_client(tls: &Tls) {
    *crate::lock(&PEER_CLIENT) = Some(Box::leak(Box::new(tls.clone())));
}

/// Returns the TLS configuration for peer requests.
pub fn peer_client() -> std::io::Result<&'static Tls> {
    crate::lock(&PEER_CLIENT).ok_or_else(|| std::io::Error::other("peer TLS is not configured"))
}

/// The versions that a member reports (P-9).
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Versions {
    /// The `etcdserver` field.
    pub server: String,
    /// The `etcdcluster` field.
    pub cluster: String,
    /// The highest supported Cetera feature level, or `None` for etcd.
    pub feature_level: Option<u64>,
}

pub type Cluster = (u64, Vec<Member>);

/// A peer's description of itself.
#[derive(Clone, Debug)]
pub(crate) struct Report {
    pub(crate) cluster_id: u64,
    pub(crate) members: Vec<Member>,
    /// `None` for etcd.
    pub(crate) history: Option<History>,
}

/// Fetches the cluster ID and members from the member at `url` (P-8).
pub fn members(url: &str, timeout: Duration) -> Result<Cluster, String> {
    read_cluster(url, &get(url, "/members", timeout)?)
}

/// As [`members`], with the member's history.
pub(crate) fn report(url: &str, timeout: Duration) -> Result<Report, Failure> {
    let answer = require_ok(url, "/members", ask("GET", url, "/members", None, "", timeout)?)?;
    let (cluster_id, members) = read_cluster(url, &answer)?;
    // Every release of Cetera sends its version in this response, and etcd does not.
    let legacy = answer.header("X-Server-Version").map(|_| History::LEGACY);
    Ok(Report { cluster_id, members, history: answer.header(HISTORY_HEADER).and_then(History::parse).or(legacy) })
}

fn read_cluster(url: &str, answer: &Response) -> Result<Cluster, String> {
    let members = member::read_members(&answer.body).map_err(|error| format!("{url}/members: {error}"))?;
    let header = answer.header("X-Etcd-Cluster-ID").unwrap_or_default();
    let cluster_id =
        u64::from_str_radix(header, 16).map_err(|_| format!("{url}/members: bad cluster ID {header:?}"))?;
    if members.is_empty() {
        return Err(format!("{url}/members: failed to get raft cluster member(s) from the given URLs"));
    }
    Ok((cluster_id, members))
}

/// Queries all `urls` concurrently and yields each result with its tag as it arrives. Each request runs on a detached
/// thread, because DNS lookups can hang. A thread that fails to start yields no result.
pub fn members_of_all<T: Send + 'static>(
    urls: impl IntoIterator<Item = (T, String)>,
    timeout: Duration,
) -> mpsc::Receiver<(T, String, Result<Cluster, String>)> {
    ask_all(urls, move |url| members(url, timeout))
}

/// As [`members_of_all`], for any request.
pub fn ask_all<T: Send + 'static, R: Send + 'static>(
    urls: impl IntoIterator<Item = (T, String)>,
    request: impl Fn(&str) -> R + Clone + Send + 'static,
) -> mpsc::Receiver<(T, String, R)> {
    let (sender, answers) = mpsc::channel();
    for (of, url) in urls {
        let (sender, request) = (sender.clone(), request.clone());
        let ask = move || {
            let answer = request(&url);
            // The caller may have stopped waiting.
            let _ = sender.send((of, url, answer));
        };
        drop(std::thread::Builder::new().name("members".into()).spawn(ask));
    }
    answers
}

/// Fetches a member's versions from the first URL that responds.
pub fn version_of(member: &Member, timeout: Duration) -> Option<Versions> {
    ask_member(member, "/version", timeout, read_versions)
}

/// Fetches the versions of the member at `url`, without logging a failure.
pub fn versions_at(url: &str, timeout: Duration) -> Result<Versions, String> {
    read_versions(&get(url, "/version", timeout)?)
}

/// Fetches the highest feature level that the member at `url` supports. Returns `None` if it is unreachable, or if
/// another program or a member of another cluster listens there.
pub fn feature_level_at(url: &str, cluster_id: u64, timeout: Duration) -> Option<u64> {
    let answer = get(url, "/version", timeout).ok()?;
    let is_ours = answer.header("X-Etcd-Cluster-ID")? == format!("{cluster_id:x}");
    answer.header(FEATURE_LEVEL_HEADER).filter(|_| is_ours)?.parse().ok()
}

/// Returns whether an etcd member or a migrating Cetera member of this cluster responds at `url`.
pub fn is_etcd_or_migrating(url: &str, cluster_id: u64, timeout: Duration) -> bool {
    let matches = |it: Response| it.header(FEATURE_LEVEL_HEADER).is_none() || it.header(MIGRATING_HEADER).is_some();
    get(url, "/version", timeout).is_ok_and(matches) && members(url, timeout).is_ok_and(|(id, _)| id == cluster_id)
}

/// Asks a member whether a downgrade is in progress (P-13).
pub fn downgrade_enabled_at(member: &Member, timeout: Duration) -> Option<bool> {
    ask_member(member, "/downgrade/enabled", timeout, |answer| match answer.body.trim_ascii() {
        b"true" => Ok(true),
        b"false" => Ok(false),
        other => Err(format!("{:?} is neither true nor false", excerpt(other))),
    })
}

fn ask_member<T>(
    member: &Member,
    path: &str,
    timeout: Duration,
    read: impl Fn(&Response) -> Result<T, String>,
) -> Option<T> {
    for url in &member.peer_urls {
        match get(url, path, timeout).and_then(|answer| read(&answer)) {
            Ok(answer) => return Some(answer),
            Err(error) => log::warning!(
                "failed to reach the peer URL",
                "address" = format!("{url}{path}"),
                "remote-member-id" = log::Hex(member.id),
                "error" = error,
            ),
        }
    }
    None
}

fn read_versions(answer: &Response) -> Result<Versions, String> {
    let value: serde_json::Value = serde_json::from_slice(&answer.body).map_err(|error| error.to_string())?;
    let text = |name: &str| value.get(name).and_then(|text| text.as_str()).unwrap_or_default().to_owned();
    let feature_level = answer.header(FEATURE_LEVEL_HEADER).and_then(|level| level.parse().ok());
    Ok(Versions { server: text("etcdserver"), cluster: text("etcdcluster"), feature_level })
}

/// Sends a GET request to the member at `url`.
///
/// # Errors
/// Fails if the request fails or the status is not 200.
pub fn get(url: &str, path: &str, timeout: Duration) -> Result<Response, String> {
    get_with_body(url, path, "", timeout)
}

/// As [`get`], with a request body.
pub fn get_with_body(url: &str, path: &str, body: &str, timeout: Duration) -> Result<Response, String> {
    require_ok(url, path, ask("GET", url, path, None, body, timeout).map_err(|failure| failure.text)?)
}

fn require_ok(url: &str, path: &str, answer: Response) -> Result<Response, String> {
    if answer.status == 200 {
        return Ok(answer);
    }
    let text = excerpt(&answer.body);
    Err(format!("Get {:?}: status {}: {}", format!("{url}{path}"), answer.status, text.trim_end()))
}

/// Returns as much of a body as belongs in a log line.
fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(&body[..body.len().min(REASON_BYTES_MAX)]).into_owned()
}

/// Sends an empty POST request to the member at `url`, and returns the response whatever its status.
pub fn post(url: &str, path: &str, timeout: Duration) -> Result<Response, String> {
    post_with_token(url, path, None, timeout)
}

/// As [`post`], on behalf of the client that holds `token`.
pub fn post_with_token(url: &str, path: &str, token: Option<&str>, timeout: Duration) -> Result<Response, String> {
    ask("POST", url, path, token, "", timeout).map_err(|failure| failure.text)
}

pub(crate) fn ask(
    method: &str,
    url: &str,
    path: &str,
    token: Option<&str>,
    body: &str,
    timeout: Duration,
) -> Result<Response, Failure> {
    let verb = if method == "GET" { "Get" } else { "Post" };
    let request = Request { method, path, token, body, timeout, response_bytes_max: ANSWER_BYTES_MAX };
    let answer = Url::parse(url).map_err(Failure::from).and_then(|url| request.attempt(&url, peer_client().ok()));
    answer.map_err(|it| Failure { text: format!("{verb} {:?}: {}", format!("{url}{path}"), it.text), ..it })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    /// Serves one request with `answer`.
    fn one_answer(answer: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("bound"));
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("asked");
            let mut question = Vec::new();
            let mut byte = [0];
            while !question.ends_with(b"\r\n\r\n") && stream.read(&mut byte).expect("a question") == 1 {
                question.push(byte[0]);
            }
            stream.write_all(answer.as_bytes()).expect("taken");
        });
        url
    }

    const PATIENCE: Duration = Duration::from_secs(20);

    /// Parses etcd's response (P-8).
    #[test]
    fn members_are_fetched() {
        let url = one_answer(concat!(
            "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nX-Etcd-Cluster-Id: cdf818194e3a8c32\r\n\r\n",
            "[{\"id\":10276657743932975437,\"peerURLs\":[\"http://localhost:2380\"],\"name\":\"a\",",
            "\"clientURLs\":[\"http://localhost\"]}]\n"
        ));
        let (cluster_id, listed) = members(&url, PATIENCE).expect("an answer");
        assert_eq!(cluster_id, 0xcdf8_1819_4e3a_8c32);
        assert_eq!((listed.len(), listed[0].id, listed[0].name.as_str()), (1, 0x8e9e_05c5_2164_694d, "a"));
    }

    #[test]
    fn versions_are_fetched() {
        let url = one_answer(
            "HTTP/1.1 200 OK\r\nX-Cetera-Feature-Level: 4\r\n\r\n{\"etcdserver\":\"3.6.1\",\"etcdcluster\":\"not_decided\",\"storage\":\"unknown\"}",
        );
        let member = Member { peer_urls: vec![url], ..Default::default() };
        let told = version_of(&member, PATIENCE).expect("an answer");
        assert_eq!(told, Versions { server: "3.6.1".into(), cluster: "not_decided".into(), feature_level: Some(4) });
    }

    /// `post` returns an error status as a response, and `get` returns it as an error (P-11).
    #[test]
    fn error_responses_are_reported() {
        const REFUSED: &str = "HTTP/1.1 412 Precondition Failed\r\nContent-Length: 3\r\n\r\nno\n";
        let url = one_answer(REFUSED);
        let answer = post(&url, "/members/promote/5", PATIENCE).expect("an answer");
        assert_eq!((answer.status, &answer.body[..]), (412, &b"no\n"[..]));
        let url = one_answer(REFUSED);
        let error = get(&url, "/members", PATIENCE).expect_err("refused");
        assert_eq!(error, format!("Get \"{url}/members\": status 412: no"));
    }

    #[test]
    fn a_long_error_body_is_shortened() {
        let url = one_answer(format!("HTTP/1.1 503 x\r\nContent-Length: 100000\r\n\r\n{}", "z".repeat(100_000)).leak());
        let answer = post(&url, "/members", Duration::from_secs(60)).expect("a response");
        let error = require_ok(&url, "/members", answer).expect_err("status 503");
        assert_eq!(error.matches('z').count(), REASON_BYTES_MAX);
    }

    #[test]
    fn a_complete_response_needs_no_eof() {
        for framed in ["Content-Length: 2\r\n\r\nok", "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n"] {
            let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
            let url = format!("http://{}", listener.local_addr().expect("bound"));
            let client = std::thread::spawn(move || get(&url, "/version", PATIENCE));
            let (mut stream, _) = listener.accept().expect("a connection");
            write!(stream, "HTTP/1.1 200 OK\r\n{framed}").expect("written");
            assert_eq!(client.join().expect("no panic").expect(framed).body, b"ok");
        }
    }

    #[test]
    fn a_silent_or_closed_peer_fails_the_request() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("bound"));
        let error = get(&url, "/members", Duration::from_millis(30)).expect_err("nobody answers");
        assert!(error.starts_with(&format!("Get \"{url}/members\": ")), "{error}");
        drop(listener);
        get(&url, "/members", PATIENCE).expect_err("nobody listens");
    }
}
