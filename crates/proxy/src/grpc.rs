//! Implements `etcd grpc-proxy start`, which forwards RPCs to members.
//!
//! Each client connection is served by one member for as long as that member is healthy. Every RPC carries the caller's
//! own token. Identical watches are coalesced, and other RPCs are decoded only to apply a namespace.

mod admission;
mod answers;
mod call;
mod caller;
mod deadline;
mod flags;
mod ledger;
mod members;
mod message;
mod namespace;
mod pages;
mod pool;
mod relay;
mod remeasure;
mod renew;
mod watch;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cetera_etcd::Client;
use cetera_etcd::raw::Namespace;
use cetera_net::http2;
use cetera_net::socket::{Accepting, Either};
use cetera_tls::{Acceptor, Tls};
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::sleep;

use admission::Admission;
pub use admission::Limits;
use caller::Route;
pub(crate) use flags::COMMAND;
pub use flags::set_default_memory_limit;
use members::Members;
use message::Body;
pub use pages::http_paths;
use pages::{COUNTS, Pages};
use pool::Pool;
use watch::{Interruptions, Shares};

const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The prefix added to every client key.
    pub namespace: String,
    /// The address that MemberList returns; if empty, it lists the real members.
    pub advertised: String,
    /// The key prefix under which proxies register; empty disables registration.
    pub prefix: String,
    pub ttl: Duration,
    /// The idle time before a client is pinged; zero disables pings.
    pub ping_after: Duration,
    pub ping_timeout: Duration,
    /// The maximum number of concurrent streams per connection.
    pub max_streams: u32,
    pub log_calls: bool,
    /// How often to replace the endpoints with the members' client URLs; zero disables syncing.
    pub sync_every: Duration,
    pub limits: Limits,
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Serving {
    CallsAndPages,
    Pages,
}

struct Proxy {
    pool: Arc<Pool>,
    admission: Admission,
    shares: Shares,
    interruptions: Interruptions,
    namespace: Namespace,
    members: Members,
    pages: Pages,
    options: Options,
}

pub struct GrpcProxy(Arc<Proxy>);

impl GrpcProxy {
    /// Creates a proxy that forwards to the endpoints of `client`, and starts monitoring them on the current runtime.
    /// `tls` is used to fetch members' metrics. Without it, `https://` members are verified with the system's CAs.
    pub fn new(client: Client, tls: Option<Tls>, options: Options) -> GrpcProxy {
        let members = Members::new(client.clone(), options.advertised.clone(), options.prefix.clone());
        let pool = Pool::start(client, options.sync_every);
        GrpcProxy(Arc::new(Proxy {
            pool: Arc::clone(&pool),
            admission: Admission::new(&options.limits),
            shares: Shares::default(),
            interruptions: Interruptions::new(),
            namespace: Namespace::new(options.namespace.clone().into()),
            members,
            pages: Pages::new(pool, tls),
            options,
        }))
    }

    /// Keeps the proxy registered until the future is dropped. Does nothing without a prefix.
    pub async fn register(&self) {
        if !self.0.options.prefix.is_empty() {
            self.0.members.register(self.0.options.ttl).await;
        }
    }

    /// Serves connections from `listener` forever, over TLS if `tls` is set.
    pub async fn serve(&self, listener: impl Into<Accepting>, tls: Option<Tls>) {
        self.listen(listener.into(), tls, Serving::CallsAndPages).await;
    }

    /// Like [`GrpcProxy::serve`], but serves only metrics and health checks, never gRPC.
    pub(crate) async fn serve_metrics(&self, listener: impl Into<Accepting>, tls: Option<Tls>) {
        self.listen(listener.into(), tls, Serving::Pages).await;
    }

    async fn listen(&self, listener: Accepting, tls: Option<Tls>, serving: Serving) {
        let acceptor = tls.map(Acceptor::new);
        loop {
            let stream = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    say!(Warn, "failed to accept a connection", "error" = error.to_string());
                    sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            if let Either::Left(tcp) = &stream {
                let _ = tcp.set_nodelay(true);
            }
            let (proxy, acceptor) = (Arc::clone(&self.0), acceptor.clone());
            tokio::spawn(async move {
                let Some(acceptor) = acceptor else { return proxy.converse(stream, serving).await };
                let from = stream.peer_address();
                match acceptor.accept(stream, from.map(|from| from.ip())).await {
                    Ok(accepted) => proxy.converse(accepted.stream, serving).await,
                    Err(error) => {
                        let from = from.map_or_else(|| "@".to_owned(), |from| from.to_string());
                        say!(Warn, "rejected connection", "remote-addr" = from, "error" = error);
                    }
                }
            });
        }
    }
}

impl Proxy {
    /// Serves one HTTP/2 or HTTP/1.1 connection.
    async fn converse<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
        self: Arc<Proxy>,
        stream: S,
        serving: Serving,
    ) {
        let mut builder = Builder::new(TokioExecutor::new());
        let ping_after = Some(self.options.ping_after).filter(|after| !after.is_zero());
        builder.http1().timer(TokioTimer::new());
        builder
            .http2()
            .timer(TokioTimer::new())
            .initial_stream_window_size(http2::STREAM_WINDOW_BYTES)
            // Half of this is also the budget for small unread frames, such as renewals under backpressure.
            .initial_connection_window_size(http2::CONNECTION_WINDOW_BYTES)
            .max_header_list_size(http2::HEADER_LIST_BYTES_MAX)
            .max_pending_accept_reset_streams(http2::EARLY_RESETS_MAX)
            .max_local_error_reset_streams(http2::ERROR_RESETS_MAX)
            .max_concurrent_streams(self.options.max_streams)
            .max_send_buf_size(answers::SEND_BUFFER_BYTES)
            .keep_alive_interval(ping_after)
            .keep_alive_timeout(self.options.ping_timeout);
        let (route, admission) = (Route::new(&self.pool), Arc::new(self.admission.for_connection()));
        let eviction = Arc::clone(&admission);
        let service = service_fn(move |request| {
            let (proxy, route, admission) = (Arc::clone(&self), Arc::clone(&route), Arc::clone(&admission));
            async move { Ok::<_, Infallible>(proxy.answer(route, admission, request, serving).await) }
        });
        tokio::select! {
            // A client may disconnect at any time.
            _ = builder.serve_connection(TokioIo::new(http2::Normalized::new(stream)), service) => {}
            () = eviction.must_close() => say!(Warn, "closed the connection of a client that stopped reading"),
        }
    }

    async fn answer(
        self: Arc<Proxy>,
        route: Arc<Route>,
        admission: Arc<Admission>,
        request: Request<Incoming>,
        serving: Serving,
    ) -> Response<Body> {
        let kinds = request.headers().get_all("content-type");
        if serving == Serving::Pages || !kinds.iter().any(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
            return Box::pin(self.pages.answer(request.uri().path())).await;
        }
        COUNTS.calls.fetch_add(1, Ordering::Relaxed);
        if self.options.log_calls {
            say!(Info, "gRPC call", "method" = request.uri().path());
        }
        // Without the box, every stream would hold this large future from its arrival until its response is read.
        Box::pin(call::serve(self, route, admission, request)).await
    }
}
