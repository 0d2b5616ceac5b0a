//! Serves the peer port over HTTP/1.1. Stream requests are upgraded, and other requests go to [`super::PeerHttp`].
//!
//! Rejections match etcd's in order and wording (P-4).
//!
//! Invariant: members of different histories never vote for, replicate to or repair each other. This module keeps them
//! from becoming peers; the node checks the messages of existing peers.

pub(crate) mod etcd;
mod etcd_snapshot;
mod tunnel;

use std::cell::Cell;
use std::convert::Infallible;
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cetera_config::VERSION;
use cetera_interop::rafthttp::{OutletBody, PIPELINE_PATH, STREAM_PREFIX};
use cetera_interop::snapshot::PATH as SNAPSHOT_PATH;
use cetera_log as log;
use cetera_net::clock;
use cetera_net::open_files;
use cetera_net::socket::{Either, Listener, Socket, Stream};
use cetera_net::timeout::within;
use cetera_node::event::{Event, Implementation};
use cetera_node::history::History;
use cetera_state::version::KNOWN_FEATURE_LEVEL;
use http::header::{ALLOW, CONNECTION, HeaderMap, HeaderName, HeaderValue, UPGRADE};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Either as Body, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::task::spawn_local;

use super::compression;
use super::dial::{HISTORY_HEADER, KIND_HEADER, MIN_CLUSTER_VERSION, PATH, PROTOCOL};
use super::http::{BODY_BYTES_MAX, json, text};
use super::kind::Kind;
use super::net::Net;
use super::net::link::End;
use super::net::snapshot;
use super::one_way::OneWay;
use super::race::race;
use super::receive::receive;
use super::release::{FEATURE_LEVEL_HEADER, Release, refusal};

/// The paths that the transport serves itself.
pub const TRANSPORT_PATHS: [&str; 5] = [PATH, PROBING_PATH, PIPELINE_PATH, STREAM_PREFIX, SNAPSHOT_PATH];
const PROBING_PATH: &str = "/raft/probing";
const INCOMPATIBLE_VERSION: (StatusCode, &str) = (StatusCode::PRECONDITION_FAILED, "incompatible version\n");
/// etcd's response to a caller that is not a member.
const SENDER_NOT_FOUND: (StatusCode, &str) = (StatusCode::NOT_FOUND, "error sender not found\n");
const OTHER_HISTORY: (StatusCode, &str) = (StatusCode::CONFLICT, "cluster history mismatch\n");
/// Further connections wait in the listener's backlog.
const CONNECTIONS_MAX: usize = 4_096;
/// The delay after a failed accept or at the connection limit.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Applies separately to a request's headers and body.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn listen(listener: Listener, secure: bool, net: Rc<Net>) {
    let listener = match listener.serve() {
        Ok(listener) => listener,
        Err(error) => return log::error!("cannot serve a listener", "error" = log::Shown(error)),
    };
    let most_files = open_files::for_peers();
    loop {
        if net.connections.get() >= CONNECTIONS_MAX {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        }
        match listener.accept().await {
            Ok(stream) if !open_files::admits(stream.as_raw_fd(), most_files, net.connections.get()) => {
                log::warning!("rejected a peer connection: too many open files", "open-files" = stream.as_raw_fd());
                drop(stream);
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
            Ok(stream) => {
                let net = Rc::clone(&net);
                net.connections.set(net.connections.get() + 1);
                spawn_local(async move {
                    begin(stream, secure, Rc::clone(&net)).await;
                    net.connections.set(net.connections.get() - 1);
                });
            }
            Err(error) => {
                log::warning!("failed to accept a connection", "error" = log::Shown(error));
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Serves an accepted connection, after a TLS handshake if `secure`.
async fn begin(socket: Socket, secure: bool, net: Rc<Net>) {
    let address = socket.peer_address();
    let ip = address.map(|address| address.ip());
    if let Either::Left(tcp) = &socket {
        // Best effort.
        let _ = tcp.set_nodelay(true);
    }
    if !secure {
        return match socket {
            Either::Left(tcp) => serve(tcp, ip, net).await,
            unix => serve(Stream::Left(unix), None, net).await,
        };
    }
    let Some(acceptor) = &net.acceptor else { return };
    match acceptor.accept(socket, ip).await {
        // Pass no IP: the peer's certificate would not cover a new address.
        Ok(accepted) => serve(Stream::Right(Box::new(accepted.stream.into())), None, net).await,
        Err(error) => log::warning!(
            "rejected connection on peer endpoint",
            "remote-addr" = address.map_or_else(String::new, |address| address.to_string()),
            "error" = error
        ),
    }
}

/// `ip` is the remote address, if the peer may be dialed there.
async fn serve(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static, ip: Option<IpAddr>, net: Rc<Net>) {
    let upgrade: Rc<Cell<Option<Upgrade>>> = Rc::default();
    let hang_up = Arc::new(Notify::new());
    let service = service_fn(|request| {
        let (net, upgrade, hang_up) = (Rc::clone(&net), Rc::clone(&upgrade), Arc::clone(&hang_up));
        async move { Ok::<_, Infallible>(respond(request, ip, net, &upgrade, hang_up).await) }
    });
    let mut builder = hyper::server::conn::http1::Builder::new();
    // A vectored write to a `TcpStream` can raise SIGPIPE.
    builder.writev(false).timer(TokioTimer::new()).header_read_timeout(READ_TIMEOUT);
    // Errors need no handling: hyper has responded to a malformed request, or the connection is gone.
    let served = async { builder.serve_connection(TokioIo::new(stream), service).with_upgrades().await.is_ok() };
    let hung_up = async {
        hang_up.notified().await;
        false
    };
    if race(served, hung_up).await
        && let Some(upgrade) = upgrade.take()
    {
        upgrade.run(net).await;
    }
}

/// A peer whose request for an upgrade or a tunnel was granted.
#[derive(Copy, Clone)]
struct Caller {
    from: u64,
    kind: Kind,
    release: Release,
}

/// A request that received a 101 response.
struct Upgrade {
    caller: Caller,
    stream: hyper::upgrade::OnUpgrade,
}

impl Upgrade {
    async fn run(self, net: Rc<Net>) {
        let Ok(stream) = self.stream.await else { return };
        let Caller { from, kind, .. } = self.caller;
        let receiving = async {
            if kind == Kind::Snapshot {
                return snapshot::receive(TokioIo::new(stream), from, &net).await;
            }
            match stream.downcast::<TokioIo<TcpStream>>() {
                Ok(parts) => receive(OneWay::from(parts), from, &net).await,
                // TLS or a Unix socket.
                Err(stream) => receive(TokioIo::new(stream), from, &net).await,
            }
        };
        serve_peer(self.caller, &net, receiving).await;
    }
}

/// Tracks a peer's connection while `receiving` reads it, until it ends, a newer one replaces it, or the peer turns out
/// to be too old.
async fn serve_peer(Caller { from, kind, release }: Caller, net: &Net, receiving: impl Future<Output = End>) {
    net.identified(from, Implementation::Cetera);
    let (number, close) = net.accepted(from, kind);
    let superseded = async {
        close.notified().await;
        End::Superseded
    };
    let vetted = async {
        let release = net.vet(from, release).await;
        // The refusal is polled first, so that nothing is read from a peer that is too old.
        race(net.until_too_old(from, release), receiving).await
    };
    let end = race(vetted, superseded).await;
    net.accepted_ended(from, kind, number, &end);
    if kind == Kind::Snapshot && !matches!(end, End::Closed) {
        snapshot::forget(Arc::clone(&net.options.snapshots)).await;
    }
}

async fn respond(
    request: Request<Incoming>,
    ip: Option<IpAddr>,
    net: Rc<Net>,
    upgrade: &Cell<Option<Upgrade>>,
    hang_up: Arc<Notify>,
) -> Response<Body<Full<Bytes>, OutletBody>> {
    let cluster_id = format!("{:x}", net.options.cluster_id);
    let (mut stream, is_native) = (None, request.uri().path() == PATH);
    let mut response = match request.uri().path() {
        PATH if request.method() == Method::GET && tunnel::is_requested(request.headers()) => {
            match tunnel::respond(request.headers(), ip, &net, hang_up).await {
                Ok(body) => {
                    stream = Some(body);
                    // The tunnel hangs up some time after its end, so a proxy must not reuse the connection.
                    let mut response = Response::default();
                    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                    response
                }
                Err((status, why)) => text(status, why),
            }
        }
        PATH => introduced(request, ip, &net, upgrade).await,
        PROBING_PATH => json(probe()),
        PIPELINE_PATH => etcd::pipeline(request, ip, &net).await.unwrap_or_else(|rejection| *rejection),
        SNAPSHOT_PATH => etcd::snapshot(request, ip, &net).await.unwrap_or_else(|rejection| *rejection),
        path if path.starts_with(STREAM_PREFIX) => match etcd::stream(&request, ip, &net, hang_up) {
            Ok(body) => {
                stream = Some(body);
                Response::default()
            }
            Err(rejection) => *rejection,
        },
        _ => handled(request, &net).await,
    };
    let headers = response.headers_mut();
    headers.insert(HeaderName::from_static("x-server-version"), HeaderValue::from_static(VERSION));
    for (name, value) in [("x-etcd-cluster-id", cluster_id), (HISTORY_HEADER, net.history().to_string())] {
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    if is_native {
        headers.insert(compression::HEADER.0, HeaderValue::from_static(compression::HEADER.1));
        headers.insert(FEATURE_LEVEL_HEADER, HeaderValue::from(KNOWN_FEATURE_LEVEL));
    }
    if stream.is_some() {
        // nginx buffers responses by default.
        headers.insert(HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));
    }
    response.map(|body| stream.map_or(Body::Left(Full::new(body)), Body::Right))
}

/// Returns the body of a probe response (P-7).
fn probe() -> String {
    format!("{{\"OK\":true,\"Now\":\"{}\"}}\n", log::rfc3339(Duration::from_millis(clock::unix_ms())))
}

/// Runs the [`super::PeerHttp`] handler, on a blocking thread if it needs one.
async fn handled(request: Request<Incoming>, net: &Net) -> Response<Bytes> {
    let (parts, body) = request.into_parts();
    let body = match within(READ_TIMEOUT, Limited::new(body, BODY_BYTES_MAX).collect()).await {
        Ok(Ok(body)) => body,
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            return text(StatusCode::PAYLOAD_TOO_LARGE, "request body too large\n");
        }
        Ok(Err(_)) | Err(_) => return text(StatusCode::BAD_REQUEST, "error reading body\n"),
    };
    let request = Request::from_parts(parts, body.to_bytes());
    if let Some(response) = net.http.respond_async(&request) {
        let mut response = response.await;
        if net.connections.get() > CONNECTIONS_MAX / 2 {
            // After a burst of renewals, each etcd follower keeps up to 1,024 idle connections. They must not crowd out
            // Raft's.
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        return response;
    }
    let Ok(_place) = Arc::clone(&net.http_places).acquire_owned().await else {
        return text(StatusCode::SERVICE_UNAVAILABLE, "Service Unavailable\n");
    };
    let http = Arc::clone(&net.http);
    let answer = tokio::task::spawn_blocking(move || http.respond(&request)).await;
    answer.unwrap_or_else(|_| text(StatusCode::INTERNAL_SERVER_ERROR, "Internal Server Error\n"))
}

/// Accepts a peer's upgrade request (P-3), or rejects it as etcd would.
async fn introduced(
    mut request: Request<Incoming>,
    ip: Option<IpAddr>,
    net: &Rc<Net>,
    upgrade: &Cell<Option<Upgrade>>,
) -> Response<Bytes> {
    if request.method() != Method::GET {
        let mut response = text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET"));
        return response;
    }
    let caller = match check(request.headers(), ip, net).await {
        Ok(caller) => caller,
        Err((StatusCode::GONE, _)) => {
            let mut gone = Response::new(Bytes::new());
            *gone.status_mut() = StatusCode::GONE;
            return gone;
        }
        Err((status, why)) => return text(status, why),
    };
    let value = |name| header(request.headers(), name).to_ascii_lowercase();
    if value("upgrade") != PROTOCOL || !value("connection").contains("upgrade") {
        return text(StatusCode::UPGRADE_REQUIRED, "a proxy dropped the Upgrade header\n");
    }
    upgrade.set(Some(Upgrade { caller, stream: hyper::upgrade::on(&mut request) }));
    let mut response = Response::new(Bytes::new());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    response.headers_mut().insert(UPGRADE, HeaderValue::from_static(PROTOCOL));
    response
}

/// Returns a header's value, which is empty if the header is missing.
fn header<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or("")
}

/// Validates a request for an upgrade or a tunnel.
async fn check(headers: &HeaderMap, ip: Option<IpAddr>, net: &Rc<Net>) -> Result<Caller, (StatusCode, String)> {
    let owned = |(status, why): (StatusCode, &str)| (status, why.to_owned());
    let is_for_me = header(headers, "x-raft-to") == format!("{:x}", net.options.member_id);
    let from = check_cluster(headers, is_for_me, net).map_err(owned)?;
    let history = History::parse(header(headers, HISTORY_HEADER));
    check_sender(headers, from, history.unwrap_or(History::LEGACY), is_for_me, ip, net).map_err(owned)?;
    let kind = headers.get(KIND_HEADER).and_then(|kind| Kind::parse(kind.as_bytes()));
    let kind = kind.ok_or_else(|| owned((StatusCode::NOT_FOUND, "invalid path\n")))?;
    let announced = Release::of_handshake(history.is_some(), Some(header(headers, FEATURE_LEVEL_HEADER)));
    match net.recheck(from, announced).await {
        // Every release logs this text, and dials again.
        Release::TooOld => Err((StatusCode::PRECONDITION_FAILED, refusal("This member") + "\n")),
        release => Ok(Caller { from, kind, release }),
    }
}

/// Checks that a request comes from this cluster, and returns the sender.
fn check_cluster(headers: &HeaderMap, is_for_me: bool, net: &Rc<Net>) -> Result<u64, (StatusCode, &'static str)> {
    let value = |name| header(headers, name);
    if !versions_fit(value("x-server-version"), value("x-min-cluster-version")) {
        log::warning!("failed to check version compatibility", "remote-peer-server-from" = value("x-server-from"));
        return Err(INCOMPATIBLE_VERSION);
    }
    if value("x-etcd-cluster-id") != format!("{:x}", net.options.cluster_id) {
        log::warning!(
            "request cluster ID mismatch",
            "local-member-cluster-id" = log::Hex(net.options.cluster_id),
            "remote-peer-cluster-id" = value("x-etcd-cluster-id"),
            "remote-peer-server-from" = value("x-server-from")
        );
        net.check_foreign_caller(value("x-peerurls"));
        return Err((StatusCode::PRECONDITION_FAILED, "cluster ID mismatch\n"));
    }
    let from = u64::from_str_radix(value("x-server-from"), 16);
    // A caller of the same history shows an old copy instead of a duplicate, and the node deals with that.
    let is_kin = net.history().is_unique() && History::parse(value(HISTORY_HEADER)) == Some(net.history());
    // This status makes the caller retry soon, so it also reaches this member in time after a restart.
    if is_for_me && !is_kin && from.as_ref().is_ok_and(|from| net.check_caller(*from)) {
        return Err((StatusCode::SERVICE_UNAVAILABLE, "stopping\n"));
    }
    if !net.takes_peers() {
        let conflict = History::parse(value(HISTORY_HEADER)).and_then(|theirs| net.history().conflict_with(theirs));
        return Err(if conflict.is_some() { OTHER_HISTORY } else { (StatusCode::SERVICE_UNAVAILABLE, "not yet\n") });
    }
    from.map_err(|_| (StatusCode::NOT_FOUND, "invalid from\n"))
}

/// Checks that the sender, which belongs to `history`, is a peer.
fn check_sender(
    headers: &HeaderMap,
    from: u64,
    history: History,
    is_for_me: bool,
    ip: Option<IpAddr>,
    net: &Rc<Net>,
) -> Result<(), (StatusCode, &'static str)> {
    let value = |name| header(headers, name);
    let (removed, is_peer) = net.knows(from);
    // The node checks the history of each peer's messages. Any other caller from another history must not become
    // a peer, or be told of a removal that does not apply to it.
    let is_refused = if removed { !is_for_me || !history.accepts_removal_by(net.history()) } else { !is_peer };
    if let Some(conflict) = net.history().conflict_with(history).filter(|_| is_refused) {
        log::warning!(
            "rejected stream from a member of a different cluster history; stop that member",
            "remote-peer-id-from" = log::Hex(from),
            "reason" = log::Shown(conflict)
        );
        net.tell(Event::PeerForeign(from));
        if !removed && !headers.contains_key(HISTORY_HEADER) {
            return Err(SENDER_NOT_FOUND);
        }
        return Err(OTHER_HISTORY);
    }
    if removed {
        log::warning!(
            "rejected stream from remote peer because it was removed",
            "remote-peer-id-from" = log::Hex(from)
        );
        return Err((StatusCode::GONE, ""));
    }
    let urls: Vec<String> = value("x-peerurls").split(',').filter(|url| !url.is_empty()).map(str::to_owned).collect();
    if !is_peer {
        if is_for_me {
            net.tell(Event::PeerUnlisted(from));
            if net.is_alone() {
                net.tell(Event::Stranger(history));
            }
        }
        if !urls.is_empty() {
            net.learn(from, urls);
        }
        log::warning!("failed to find remote peer in cluster", "remote-peer-id-from" = log::Hex(from));
        return Err(SENDER_NOT_FOUND);
    }
    if !is_for_me {
        log::warning!("ignored streaming request; ID mismatch", "remote-peer-id-header" = value("x-raft-to"));
        return Err((StatusCode::PRECONDITION_FAILED, "to field mismatch\n"));
    }
    net.heard_urls(from, &urls, ip);
    Ok(())
}

/// Returns whether each side meets the other's minimum version (etcd's `checkVersionCompatibility`).
fn versions_fit(remote: &str, remote_min: &str) -> bool {
    let minor = |text: &str| {
        let mut numbers = text.split('.').map(|number| number.parse::<u32>().ok());
        Some((numbers.next()??, numbers.next()??))
    };
    // etcd's default for a missing header.
    let or_oldest = |text: &str| minor(if text.is_empty() { "2.0.0" } else { text });
    let (Some(remote), Some(remote_min)) = (or_oldest(remote), or_oldest(remote_min)) else { return false };
    Some(remote) >= minor(MIN_CLUSTER_VERSION) && minor(VERSION) >= Some(remote_min)
}

#[cfg(test)]
mod tests {
    use super::versions_fit;

    #[test]
    fn versions() {
        for (remote, min, fits) in [
            (cetera_config::VERSION, "3.0.0", true),
            ("3.0.0", "3.0.0", true),
            ("2.3.0", "2.0.0", false),
            ("9.0.0", "8.0.0", false),
            ("9.0.0", "3.7.0", true),
            ("", "", false),
            ("x", "3.0.0", false),
        ] {
            assert_eq!(versions_fit(remote, min), fits, "{remote} from {min}");
        }
    }
}
