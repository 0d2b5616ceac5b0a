//! Dials a peer and upgrades the HTTP connection to the peer protocol, or opens a tunnel if a proxy prevents that.

use std::io::{self, Cursor};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use cetera_config::{Url, VERSION};
use cetera_interop::rafthttp::{Caller, Connection, RequestError};
use cetera_log as log;
use cetera_net::socket::{Either, Stream};
use cetera_net::timeout::within;
use cetera_node::history::History;
use cetera_state::version::{KNOWN_FEATURE_LEVEL, OLDEST_PEER};
use cetera_tls::Tls;
use http::header::{CONNECTION, HOST, UPGRADE};
use http::request::{Builder, Request};
use tokio::io::{AsyncRead, AsyncReadExt as _, DuplexStream, Join, WriteHalf};

use super::compression;
use super::kind::Kind;
use super::release::{FEATURE_LEVEL_HEADER, Release};
use super::stream::{connect, look_up};
use super::tunnel::{self, Inbound, OPEN_HEADER, RETURN_HEADER, Tunnels};

/// The path of the upgrade request.
pub const PATH: &str = "/cetera/peer";
pub(super) const PROTOCOL: &str = "cetera-peer/1";
/// Carries the connection's [`Kind`].
pub(super) const KIND_HEADER: &str = "x-cetera-stream";
/// The sender's history, in requests and responses. etcd sends none.
pub(super) const HISTORY_HEADER: &str = cetera_interop::rafthttp::CETERA_HEADER;
/// The oldest supported peer version (etcd's `MinClusterVersion`).
pub(super) const MIN_CLUSTER_VERSION: &str = "3.0.0";
const CLUSTER_ID_MISMATCH: &str = "cluster ID mismatch";
/// The longest reason for a rejection that is kept. Members send a few words.
pub(crate) const REASON_BYTES_MAX: usize = 1 << 10;

/// An upgraded connection or a tunnel.
pub(super) type Channel = Either<Stream, Either<DuplexStream, Replaying>>;
/// An upgraded connection that first returns the bytes that arrived with the response. Members never send any.
type Replaying = Join<Box<dyn AsyncRead + Send + Unpin>, WriteHalf<Stream>>;

pub(super) struct Dialled {
    pub(super) channel: Channel,
    pub(super) accepts_compression: bool,
    pub(super) release: Release,
}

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
    pub(super) read_timeout: Duration,
    /// The connection closes if sent data stays unacknowledged for this long.
    pub(super) write_timeout: Duration,
    pub(super) tls: Option<Tls>,
}

#[derive(Debug)]
pub(super) enum DialError {
    /// Nothing is listening, so the process is gone.
    Refused,
    Removed {
        /// The peer's history, if it was branched from this member's with `--force-new-cluster`.
        by_force: Option<History>,
    },
    /// The peer belongs to another history and does not count this member as one of its own.
    Foreign,
    /// The peer runs a release that this member refuses.
    TooOld,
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

impl From<RequestError> for DialError {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Removed => DialError::Removed { by_force: None },
            RequestError::NotKnown => DialError::Rejected(404, "error sender not found".to_owned()),
            RequestError::OtherCluster(id) => DialError::OtherCluster(id),
            RequestError::Status(status, text) => DialError::Rejected(status, text),
            RequestError::Failed(error) => error.into(),
        }
    }
}

impl std::fmt::Display for DialError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Refused => f.write_str("connection refused"),
            Self::Removed { by_force: Some(_) } => {
                f.write_str("the peer was started with --force-new-cluster, which removed this member")
            }
            Self::Removed { by_force: None } => f.write_str("the member has been permanently removed from the cluster"),
            Self::Foreign => f.write_str("the peer belongs to a different cluster history"),
            Self::TooOld => write!(f, "the peer runs a release older than {}", OLDEST_PEER.name),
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

/// Connects to `url` within the dial timeout, which applies to the upgrade and to the tunnel separately.
pub(super) async fn in_time(
    url: &Url,
    hello: &Hello,
    history: History,
    tunnels: &Tunnels,
) -> Result<Dialled, DialError> {
    let addresses = look_up(url).await?;
    let late = |_| DialError::Failed(io::ErrorKind::TimedOut.into());
    if let Some(dialled) =
        within(hello.dial_timeout, upgrade(url, &addresses, hello, history)).await.map_err(late)??
    {
        return Ok(dialled);
    }
    let opening = async {
        let (id, outbound) = tunnels.expect(hello.to);
        let inbound = request_body(url, &addresses, hello, history, (OPEN_HEADER, id)).await?;
        let outbound = outbound.await.map_err(io::Error::other)?;
        let (accepts_compression, release) = (inbound.accepts_compression, inbound.release);
        let channel = Either::Right(Either::Left(tunnel::join(inbound, outbound, hello.read_timeout)));
        Ok(Dialled { channel, accepts_compression, release })
    };
    within(hello.dial_timeout, opening).await.map_err(late)?
}

/// Requests the bytes of the tunnel `id` from the member at `url`, which is dialing this one.
pub(super) async fn call_back(url: &Url, hello: &Hello, history: History, id: u64) -> Result<Inbound, DialError> {
    request_body(url, &look_up(url).await?, hello, history, (RETURN_HEADER, id)).await
}

/// Opens a connection for plain HTTP requests.
pub(super) async fn plain(
    url: &Url,
    addresses: &[SocketAddr],
    hello: &Hello,
    history: History,
) -> Result<Connection, DialError> {
    let caller = Caller {
        from: hello.from,
        to: hello.to,
        cluster_id: hello.cluster_id,
        peer_urls: hello.peer_urls.clone(),
        version: VERSION,
        min_cluster_version: MIN_CLUSTER_VERSION,
        history,
    };
    let stream = connect(url, addresses, hello.tls.as_ref(), hello.dial_timeout, hello.write_timeout).await?;
    Ok(Connection::new(stream, url.authority().to_string(), caller).await?)
}

/// Returns the upgraded connection, or `None` if a proxy dropped or rejected the upgrade.
async fn upgrade(
    url: &Url,
    addresses: &[SocketAddr],
    hello: &Hello,
    history: History,
) -> Result<Option<Dialled>, DialError> {
    let Hello { tls, dial_timeout, write_timeout, .. } = hello;
    let stream = connect(url, addresses, tls.as_ref(), *dial_timeout, *write_timeout).await?;
    let mut connection = cetera_net::http::Connection::new(stream).await?;
    let response = connection.send(introduction(url, hello, history), Bytes::new()).await?;
    let cluster_id = response.header("x-etcd-cluster-id").and_then(|id| u64::from_str_radix(id, 16).ok());
    if let Some(other) = cluster_id.filter(|id| *id != hello.cluster_id) {
        return Err(DialError::OtherCluster(other));
    }
    let named = response.header(HISTORY_HEADER).and_then(History::parse);
    match response.status {
        101 => {
            let release = Release::of_handshake(named.is_some(), response.header(FEATURE_LEVEL_HEADER));
            let accepts_compression = response.header(compression::HEADER.0) == Some(compression::HEADER.1);
            let channel = match connection.into_upgraded().await {
                (stream, early) if early.is_empty() => Either::Left(stream),
                (stream, early) => Either::Right(Either::Right(replaying(stream, early))),
            };
            Ok(Some(Dialled { channel, accepts_compression, release }))
        }
        426 => Ok(None),
        // The response is a proxy's own, and does not say that the peer is down.
        400 | 403 | 405 | 500 | 501 if cluster_id.is_none() => Ok(None),
        code => {
            let reason = reason(hello, async || connection.read().await);
            Err(rejection(code, cluster_id.is_some(), named, history, reason).await)
        }
    }
}

fn replaying(stream: Stream, early: Bytes) -> Replaying {
    let (reader, writer) = tokio::io::split(stream);
    tokio::io::join(Box::new(Cursor::new(early).chain(reader)), writer)
}

/// Requests one direction of a tunnel. `tunnel` is the header that names it, and its ID.
async fn request_body(
    url: &Url,
    addresses: &[SocketAddr],
    hello: &Hello,
    history: History,
    tunnel: (&str, u64),
) -> Result<Inbound, DialError> {
    let mut connection = plain(url, addresses, hello, history).await?;
    let (id, level) = (format!("{:x}", tunnel.1), KNOWN_FEATURE_LEVEL.to_string());
    let headers = [(KIND_HEADER, hello.kind.name()), (tunnel.0, &id), (FEATURE_LEVEL_HEADER, &level)];
    let response = connection.get(PATH, &headers).await?;
    let (head, mut inlet) = response.into_parts();
    let header = |name| head.headers.get(name)?.to_str().ok();
    let named = header(HISTORY_HEADER).and_then(History::parse);
    if head.status == 200 && named.is_some() {
        let accepts_compression = header(compression::HEADER.0) == Some(compression::HEADER.1);
        let release = Release::of_level(header(FEATURE_LEVEL_HEADER));
        return Ok(Inbound { inlet, accepts_compression, release, _connection: connection });
    }
    let reason = reason(hello, async || inlet.read().await);
    Err(rejection(head.status.as_u16(), head.headers.contains_key("x-etcd-cluster-id"), named, history, reason).await)
}

/// Interprets a response that grants no connection. `named` is the history in it, and `history` is this member's.
async fn rejection(
    code: u16,
    names_cluster: bool,
    named: Option<History>,
    history: History,
    reason: impl Future<Output = String>,
) -> DialError {
    let theirs = named.unwrap_or(History::LEGACY);
    match code {
        410 if history.accepts_removal_by(theirs) => {
            DialError::Removed { by_force: history.conflict_with(theirs).map(|_| theirs) }
        }
        409 | 410 => DialError::Foreign,
        // Every release of Cetera names its cluster in every response.
        404 if !names_cluster => DialError::NotCetera,
        _ => DialError::Rejected(code, reason.await),
    }
}

/// Returns the first line of the response body that `read` yields. If the body fails or stalls, returns what arrived,
/// so that the status is still reported within the dial timeout.
async fn reason(hello: &Hello, mut read: impl AsyncFnMut() -> io::Result<Option<Bytes>>) -> String {
    let mut body = Vec::new();
    let reading = async {
        while let Ok(Some(bytes)) = read().await {
            body.extend_from_slice(&bytes[..bytes.len().min(REASON_BYTES_MAX - body.len())]);
            if body.len() == REASON_BYTES_MAX || bytes.contains(&b'\n') {
                break;
            }
        }
    };
    let _ = within(hello.dial_timeout / 2, reading).await;
    String::from_utf8_lossy(&body).lines().next().unwrap_or_default().to_owned()
}

fn introduction(url: &Url, hello: &Hello, history: History) -> Builder {
    Request::get(PATH)
        .header(HOST, url.authority())
        .header(CONNECTION, "Upgrade")
        .header(UPGRADE, PROTOCOL)
        .header(KIND_HEADER, hello.kind.name())
        .header("x-server-from", format!("{:x}", hello.from))
        .header("x-server-version", VERSION)
        .header("x-min-cluster-version", MIN_CLUSTER_VERSION)
        .header("x-etcd-cluster-id", format!("{:x}", hello.cluster_id))
        .header("x-raft-to", format!("{:x}", hello.to))
        .header("x-peerurls", &hello.peer_urls)
        .header(HISTORY_HEADER, history.to_string())
        .header(FEATURE_LEVEL_HEADER, KNOWN_FEATURE_LEVEL)
}

#[cfg(test)]
mod tests;
