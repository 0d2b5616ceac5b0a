//! Implements `etcd grpc-proxy start`, which forwards RPCs to members.
//!
//! Watches on the same keys are coalesced, and lease keep-alives share a stream. Other RPCs are balanced across members
//! with the caller's own token, and are decoded only to apply a namespace.

mod call;
mod caller;
mod flags;
mod members;
mod message;
mod namespace;
mod pages;
mod renew;
mod watch;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cetera_etcd::Client;
use cetera_etcd::raw::Namespace;
use cetera_tls::{Acceptor, Tls};
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::time::sleep;

use caller::Callers;
pub(crate) use flags::COMMAND;
use members::Members;
use message::Body;
pub use pages::http_paths;
use pages::{COUNTS, Pages};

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
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Serving {
    CallsAndPages,
    Pages,
}

struct Proxy {
    callers: Callers,
    namespace: Namespace,
    members: Members,
    pages: Pages,
    options: Options,
}

pub struct GrpcProxy(Arc<Proxy>);

impl GrpcProxy {
    /// Creates a proxy that forwards through `client`. `tls` is used to fetch members' metrics.
    pub fn new(client: Client, tls: Option<Tls>, options: Options) -> GrpcProxy {
        let members = Members::new(client.clone(), options.advertised.clone(), options.prefix.clone());
        GrpcProxy(Arc::new(Proxy {
            callers: Callers::new(client.clone()),
            namespace: Namespace::new(options.namespace.clone().into()),
            members,
            pages: Pages { client, tls },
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
    pub async fn serve(&self, listener: TcpListener, tls: Option<Tls>) {
        self.listen(listener, tls, Serving::CallsAndPages).await;
    }

    /// Like [`GrpcProxy::serve`], but serves only metrics and health checks, never gRPC.
    pub async fn serve_metrics(&self, listener: TcpListener, tls: Option<Tls>) {
        self.listen(listener, tls, Serving::Pages).await;
    }

    async fn listen(&self, listener: TcpListener, tls: Option<Tls>, serving: Serving) {
        let acceptor = tls.map(Acceptor::new);
        loop {
            let (stream, from) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    say!(Warn, "failed to accept a connection", "error" = error.to_string());
                    sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let _ = stream.set_nodelay(true);
            let (proxy, acceptor) = (Arc::clone(&self.0), acceptor.clone());
            tokio::spawn(async move {
                let Some(acceptor) = acceptor else { return proxy.converse(stream, serving).await };
                match acceptor.accept(stream, Some(from.ip())).await {
                    Ok(accepted) => proxy.converse(accepted.stream, serving).await,
                    Err(error) => say!(Warn, "rejected connection", "remote-addr" = from.to_string(), "error" = error),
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
            .max_concurrent_streams(self.options.max_streams)
            .keep_alive_interval(ping_after)
            .keep_alive_timeout(self.options.ping_timeout);
        let service = service_fn(move |request| {
            let proxy = Arc::clone(&self);
            async move { Ok::<_, Infallible>(proxy.answer(request, serving).await) }
        });
        // A client may disconnect at any time.
        let _ = builder.serve_connection(TokioIo::new(stream), service).await;
    }

    async fn answer(self: Arc<Proxy>, request: Request<Incoming>, serving: Serving) -> Response<Body> {
        let kind = request.headers().get("content-type").map(|kind| kind.as_bytes()).unwrap_or_default();
        if serving == Serving::Pages || !kind.starts_with(b"application/grpc") {
            return self.pages.answer(request.uri().path()).await;
        }
        COUNTS.calls.fetch_add(1, Ordering::Relaxed);
        if self.options.log_calls {
            say!(Info, "gRPC call", "method" = request.uri().path());
        }
        call::serve(self, request).await
    }
}
