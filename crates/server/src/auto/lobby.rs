//! Serves HTTP/1.1 on a member's ports until their usual servers take over, so that a waiting member passes its
//! liveness probe and can say why it waits. gRPC connections fail, which sends clients to another member.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use cetera_json_api::{Access, misdirected};
use cetera_log as log;
use cetera_net::socket::{Socket, Stream};
use cetera_peer::auto::REPORT_PATH;
use cetera_peer::http::{json, text, typed};
use cetera_tls::{Acceptor, Tls};
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use prost::Message as _;
use tokio::sync::{Semaphore, oneshot};

use crate::front::http1::Serving;
use crate::front::thread::{Bound, TLS_HANDSHAKE};
use crate::http::health::health_response;
use crate::overview::{Overview, STATUS_PATH, Source};
use crate::peer::PeerListener;

/// The limit per listener. Further connections wait in its backlog.
const CONNECTIONS_MAX: usize = 128;
/// Each connection serves one request.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Callers redial, so it is harmless to drop some.
const CALLS_MAX: usize = 64;
const CALLER_URLS_BYTES_MAX: usize = 4 << 10;

/// Stops serving when it is dropped.
pub(crate) struct Lobby(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

#[derive(Clone)]
enum Audience {
    Clients(Arc<Access>),
    /// Receives the peer URLs of each member that dials.
    Peers(mpsc::SyncSender<Vec<String>>),
}

impl Lobby {
    /// Serves the health checks and the status.
    pub(crate) fn for_clients(listeners: &[Bound], overview: &Arc<Overview>, access: &Access) -> Result<Lobby, String> {
        Lobby::start(listeners.iter().map(Bound::try_clone), overview, Audience::Clients(Arc::new(access.clone())))
    }

    /// Serves an applicant's report. Also returns the peer URLs of its callers.
    pub(super) fn for_peers(
        listeners: &[PeerListener],
        tls: &Tls,
        overview: &Arc<Overview>,
    ) -> Result<(Lobby, mpsc::Receiver<Vec<String>>), String> {
        let bound = listeners.iter().map(|peer| {
            let bound = Bound::new(peer.listener.try_clone()?, Serving::Http);
            Ok(if peer.secure { bound.secured(tls.clone()) } else { bound })
        });
        let (sender, calls) = mpsc::sync_channel(CALLS_MAX);
        Ok((Lobby::start(bound, overview, Audience::Peers(sender))?, calls))
    }

    fn start(
        listeners: impl Iterator<Item = io::Result<Bound>>,
        overview: &Arc<Overview>,
        audience: Audience,
    ) -> Result<Lobby, String> {
        let failed = |error: io::Error| format!("cannot serve requests during startup: {error}");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        for bound in listeners {
            runtime.spawn(accept(bound.map_err(failed)?, Arc::clone(overview), audience.clone()));
        }
        let (stop, stopped) = oneshot::channel();
        let run = move || {
            let _ = runtime.block_on(stopped);
            runtime.shutdown_background();
        };
        Ok(Lobby(Some((stop, std::thread::Builder::new().name("lobby".into()).spawn(run).map_err(failed)?))))
    }
}

impl Drop for Lobby {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

async fn accept(bound: Bound, overview: Arc<Overview>, audience: Audience) {
    let Bound { listener, serving, tls, accepts_plaintext, .. } = bound;
    let listener = match listener.serve() {
        Ok(listener) => listener,
        Err(error) => return log::error!("cannot serve a listener", "error" = log::Shown(error)),
    };
    let acceptor = tls.map(|tls| Acceptor::new(tls).without_http2());
    let port = Arc::new(Port { overview, audience, serving, acceptor, accepts_plaintext });
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        let Ok(socket) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let port = Arc::clone(&port);
        tokio::spawn(async move {
            let _ = tokio::time::timeout(CONNECTION_TIMEOUT, port.serve(socket)).await;
            drop(place);
        });
    }
}

struct Port {
    overview: Arc<Overview>,
    audience: Audience,
    serving: Serving,
    acceptor: Option<Acceptor>,
    accepts_plaintext: bool,
}

impl Port {
    async fn serve(&self, socket: Socket) -> Option<()> {
        let is_secure = !self.accepts_plaintext || socket.peek().await.ok()?? == TLS_HANDSHAKE;
        let stream = if is_secure {
            let ip = socket.peer_address().map(|address| address.ip());
            let accepted = self.acceptor.as_ref()?.accept(socket, ip).await;
            if let (Err(error), Audience::Peers(_)) = (&accepted, &self.audience) {
                log::warning!("rejected connection on peer endpoint", "error" = error);
            }
            Stream::Right(Box::new(accepted.ok()?.stream.into()))
        } else {
            Stream::Left(socket)
        };
        let service =
            service_fn(
                |request| async move { Ok::<_, Infallible>(self.respond(request, is_secure).await.map(Full::new)) },
            );
        hyper::server::conn::http1::Builder::new()
            .keep_alive(false)
            .serve_connection(TokioIo::new(stream), service)
            .await
            .ok()
    }

    async fn respond(&self, request: Request<Incoming>, is_secure: bool) -> Response<Bytes> {
        let header = |name| request.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let checks_host = !is_secure && self.serving != Serving::Metrics;
        let unavailable = |reason: &str| {
            let reason = format!("This member is not ready. {reason}");
            let (status, body) = match request.uri().path() {
                "/health" => health_response(Some(&reason)),
                _ => (StatusCode::SERVICE_UNAVAILABLE, reason + "\n"),
            };
            text(status, body)
        };
        match (&self.audience, request.uri().path(), self.overview.source()) {
            (Audience::Peers(_), REPORT_PATH, Source::Applicant(report)) => {
                typed(StatusCode::OK, "application/protobuf", report.encode_to_vec())
            }
            (Audience::Peers(calls), ..) => {
                let urls = header("x-peerurls");
                if (1..=CALLER_URLS_BYTES_MAX).contains(&urls.len()) {
                    let _ = calls.try_send(urls.split(',').map(str::to_owned).collect());
                }
                unavailable("It has no data yet.")
            }
            (Audience::Clients(access), ..) if checks_host && !access.allows_host(header("host")) => {
                text(StatusCode::MISDIRECTED_REQUEST, misdirected(header("host")))
            }
            (_, "/livez", _) => text(StatusCode::OK, "ok\n"),
            (_, STATUS_PATH, _) => json(Arc::clone(&self.overview).status(false).await),
            (.., Source::Opening) => unavailable("It is opening its data directory."),
            (.., Source::Applicant(report)) => unavailable(&report.problem),
            (.., Source::Node(_)) => {
                unavailable("It has not caught up with a leader. Run `cetera status` for the cause.")
            }
        }
    }
}
