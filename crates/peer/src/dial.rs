//! Dials a peer and upgrades the HTTP connection to the peer protocol.
//!
//! Invariant: members of different histories never vote for, replicate to or repair each other. Older releases do not
//! check this, so the dialer checks for them.

use std::fmt::Write as _;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use cetera_config::{Url, VERSION};
use cetera_log as log;
use cetera_net::socket::Stream;
use cetera_net::timeout::within;
use cetera_node::history::History;
use cetera_tls::Tls;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::kind::Kind;
use super::stream::{connect, look_up};

/// The path of the upgrade request.
pub const PATH: &str = "/cetera/peer";
pub(super) const PROTOCOL: &str = "cetera-peer/1";
/// Carries the connection's [`Kind`].
pub(super) const KIND_HEADER: &str = "x-cetera-stream";
/// The sender's history, in requests and responses. Older releases send none.
pub(super) const HISTORY_HEADER: &str = cetera_interop::rafthttp::CETERA_HEADER;
/// The oldest supported peer version (etcd's `MinClusterVersion`).
pub(super) const MIN_CLUSTER_VERSION: &str = "3.0.0";
const CLUSTER_ID_MISMATCH: &str = "cluster ID mismatch";
const ANSWER_BYTES_MAX: usize = 16 << 10;

/// The parameters of a dial and its upgrade request.
#[derive(Clone)]
pub(super) struct Hello {
    pub(super) from: u64,
    pub(super) to: u64,
    pub(super) cluster_id: u64,
    pub(super) peer_urls: String,
    pub(super) kind: Kind,
    /// Includes the upgrade.
    pub(super) dial_timeout: Duration,
    /// The connection closes if sent data stays unacknowledged for this long.
    pub(super) write_timeout: Duration,
    pub(super) tls: Option<Tls>,
}

#[derive(Debug)]
pub(super) enum DialError {
    /// Nothing is listening, so the process is gone.
    Refused,
    Removed {
        /// The peer's history was branched from this member's with `--force-new-cluster`.
        by_force: bool,
    },
    /// The peer belongs to another history and does not count this member as one of its own.
    Foreign,
    /// The peer belongs to the cluster with this ID.
    OtherCluster(u64),
    /// The peer does not serve the native protocol. It may be etcd.
    NotCetera,
    /// The peer responded with this status instead of upgrading.
    Rejected(u16, String),
    Failed(io::Error),
}

impl From<io::Error> for DialError {
    fn from(error: io::Error) -> DialError {
        match error.kind() {
            io::ErrorKind::ConnectionRefused => DialError::Refused,
            _ => DialError::Failed(error),
        }
    }
}

impl std::fmt::Display for DialError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Refused => f.write_str("connection refused"),
            Self::Removed { by_force: true } => {
                f.write_str("the peer was started with --force-new-cluster, which removed this member")
            }
            Self::Removed { by_force: false } => {
                f.write_str("the member has been permanently removed from the cluster")
            }
            Self::Foreign => f.write_str("the peer belongs to a different cluster history, or runs an older release"),
            Self::OtherCluster(_) => f.write_str(CLUSTER_ID_MISMATCH),
            Self::NotCetera => f.write_str("HTTP status 404: the peer is not a Cetera member"),
            Self::Rejected(code, text) => write!(f, "HTTP status {code}: {text}"),
            Self::Failed(error) => error.fmt(f),
        }
    }
}

/// Logs that a peer belongs to another cluster. Scripts wait for the `error` field, so it must match etcd's.
pub(super) fn log_other_cluster(peer: u64, peer_cluster_id: u64, member_id: u64, cluster_id: u64) {
    log::warning!(
        "request sent was ignored by remote peer due to cluster ID mismatch",
        "remote-peer-id" = log::Hex(peer),
        "remote-peer-cluster-id" = log::Hex(peer_cluster_id),
        "local-member-id" = log::Hex(member_id),
        "local-member-cluster-id" = log::Hex(cluster_id),
        "error" = CLUSTER_ID_MISMATCH
    );
}

/// Connects to `url` and upgrades the connection within the dial timeout.
pub(super) async fn in_time(url: &Url, hello: &Hello, history: History) -> Result<Stream, DialError> {
    let addresses = look_up(url).await?;
    let late = |_| Err(DialError::Failed(io::ErrorKind::TimedOut.into()));
    within(hello.dial_timeout, dial(url, &addresses, hello, history)).await.unwrap_or_else(late)
}

async fn dial(url: &Url, addresses: &[SocketAddr], hello: &Hello, history: History) -> Result<Stream, DialError> {
    let Hello { tls, dial_timeout, write_timeout, .. } = hello;
    let mut stream = connect(url, addresses, tls.as_ref(), *dial_timeout, *write_timeout).await?;
    stream.write_all(introduction(url, hello, history).as_bytes()).await?;
    stream.flush().await?;
    let (head, body) = answer(&mut stream).await?;
    let cluster_id = header(&head, "x-etcd-cluster-id").and_then(|id| u64::from_str_radix(id, 16).ok());
    if let Some(other) = cluster_id.filter(|id| *id != hello.cluster_id) {
        return Err(DialError::OtherCluster(other));
    }
    let named = header(&head, HISTORY_HEADER).and_then(History::parse);
    let theirs = named.unwrap_or(History::LEGACY);
    match status(&head) {
        // An older release does not check the history of the messages that it receives.
        Some(101) if named.is_none() && history.conflict_with(theirs).is_some() => Err(DialError::Foreign),
        Some(101) if body.is_empty() => Ok(stream),
        Some(410) if history.accepts_removal_by(theirs) => {
            Err(DialError::Removed { by_force: history.conflict_with(theirs).is_some() })
        }
        Some(409 | 410) => Err(DialError::Foreign),
        // Every release of Cetera names its cluster in every response.
        Some(404) if cluster_id.is_none() => Err(DialError::NotCetera),
        Some(code) => {
            Err(DialError::Rejected(code, String::from_utf8_lossy(&body).lines().next().unwrap_or("").to_owned()))
        }
        None => Err(DialError::Failed(io::Error::new(io::ErrorKind::InvalidData, "malformed HTTP response"))),
    }
}

fn introduction(url: &Url, hello: &Hello, history: History) -> String {
    let mut text = format!("GET {PATH} HTTP/1.1\r\nHost: {}\r\n", url.authority());
    let _ = write!(
        text,
        "Connection: Upgrade\r\nUpgrade: {PROTOCOL}\r\n{KIND_HEADER}: {}\r\nX-Server-From: {:x}\r\n\
         X-Server-Version: {VERSION}\r\nX-Min-Cluster-Version: {MIN_CLUSTER_VERSION}\r\nX-Etcd-Cluster-ID: {:x}\r\n\
         X-Raft-To: {:x}\r\nX-PeerURLs: {}\r\n{HISTORY_HEADER}: {history}\r\n\r\n",
        hello.kind.name(),
        hello.from,
        hello.cluster_id,
        hello.to,
        hello.peer_urls,
    );
    text
}

/// Returns the response head and any body bytes that arrived with it.
async fn answer(stream: &mut Stream) -> io::Result<(Vec<u8>, Vec<u8>)> {
    let mut read = Vec::new();
    loop {
        if let Some(end) = read.windows(4).position(|window| window == b"\r\n\r\n") {
            let body = read.split_off(end + 4);
            return Ok((read, body));
        }
        if read.len() >= ANSWER_BYTES_MAX {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "response headers are too long"));
        }
        if stream.take((ANSWER_BYTES_MAX - read.len()) as u64).read_buf(&mut read).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

fn header<'a>(head: &'a [u8], name: &str) -> Option<&'a str> {
    let mut headers = std::str::from_utf8(head).ok()?.lines().filter_map(|line| line.split_once(':'));
    headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

fn status(head: &[u8]) -> Option<u16> {
    let line = std::str::from_utf8(head.split(|byte| *byte == b'\r').next()?).ok()?;
    line.strip_prefix("HTTP/1.")?.split(' ').nth(1)?.parse().ok()
}
