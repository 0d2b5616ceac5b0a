//! Serves the proxy's health and metrics endpoints.
//!
//! `/metrics` relays a member's metrics, and `/proxy/metrics` has the proxy's own. Both health paths perform a read.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cetera_etcd::raw::ParsedEndpoint;
use cetera_formats::Url;
use cetera_net::http::Request;
use cetera_tls::{Settings, Tls};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use tokio::sync::Semaphore;

use super::message::Body;
use super::pool::Pool;

const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);
const METRICS_TIMEOUT: Duration = Duration::from_secs(5);
const METRICS_BYTES_MAX: usize = 64 << 20;
/// Concurrent requests for members' metrics. Each uses a thread, and the page requires no authentication.
const FETCHES_MAX: usize = 16;

enum Page {
    MemberMetrics,
    OwnMetrics,
    Health,
}

/// Every page of the proxy. None requires authentication, so none may reveal keys.
const PAGES: [(&str, Page); 4] = [
    ("/metrics", Page::MemberMetrics),
    ("/health", Page::Health),
    ("/proxy/metrics", Page::OwnMetrics),
    ("/proxy/health", Page::Health),
];

/// Lists the HTTP paths that the proxy serves.
pub fn http_paths() -> impl Iterator<Item = &'static str> {
    PAGES.iter().map(|(path, _)| *path)
}

pub(super) static COUNTS: Counts =
    Counts { joined: AtomicI64::new(0), saved_events: AtomicU64::new(0), calls: AtomicU64::new(0) };

pub(super) struct Counts {
    /// Client watches that have joined another's upstream watch.
    pub(super) joined: AtomicI64,
    /// Upstream responses saved by coalescing.
    pub(super) saved_events: AtomicU64,
    pub(super) calls: AtomicU64,
}

pub(super) struct Pages {
    pool: Arc<Pool>,
    /// If set, endpoints without a scheme also use TLS.
    tls: Option<Tls>,
    fetches: Arc<Semaphore>,
}

impl Pages {
    pub(super) fn new(pool: Arc<Pool>, tls: Option<Tls>) -> Pages {
        Pages { pool, tls, fetches: Arc::new(Semaphore::new(FETCHES_MAX)) }
    }

    pub(super) async fn answer(&self, path: &str) -> Response<Body> {
        match PAGES.iter().find(|(known, _)| *known == path).map(|(_, page)| page) {
            Some(Page::MemberMetrics) => self.of_member().await,
            Some(Page::Health) => self.health().await,
            Some(Page::OwnMetrics) => page(StatusCode::OK, "text/plain; version=0.0.4", own_metrics()),
            None => page(StatusCode::NOT_FOUND, "text/plain; charset=utf-8", "404 page not found\n".to_string()),
        }
    }

    async fn health(&self) -> Response<Body> {
        let reason = self.pool.check(HEALTH_TIMEOUT).await.err().map(|error| format!("GET ERROR:{error}"));
        let (status, health) = match reason {
            None => (StatusCode::OK, "true"),
            Some(_) => (StatusCode::SERVICE_UNAVAILABLE, "false"),
        };
        let text = serde_json::json!({ "health": health, "reason": reason.unwrap_or_default() }).to_string();
        page(status, "text/plain; charset=utf-8", text)
    }

    /// Returns the metrics of the first member that responds, trying healthy members first.
    async fn of_member(&self) -> Response<Body> {
        let mut members = self.pool.members().to_vec();
        members.sort_by_cached_key(|member| member.rank());
        for endpoint in members.iter().map(|member| member.endpoint.clone()) {
            match tokio::time::timeout(METRICS_TIMEOUT, self.fetch(&endpoint)).await {
                Ok(Ok(metrics)) => return page(StatusCode::OK, "text/plain; version=0.0.4", metrics),
                Ok(Err(error)) => say!(Warn, "failed to fetch metrics", "endpoint" = endpoint, "error" = error),
                Err(_late) => say!(Warn, "failed to fetch metrics", "endpoint" = endpoint, "error" = "timed out"),
            }
        }
        page(StatusCode::INTERNAL_SERVER_ERROR, "text/plain; charset=utf-8", "Internal server error\n".to_string())
    }

    async fn fetch(&self, endpoint: &str) -> Result<Vec<u8>, String> {
        let endpoint = ParsedEndpoint::parse(endpoint).map_err(|status| status.message)?;
        let metrics = self.get(endpoint.url(self.tls.is_some())).await;
        if metrics.is_err() && self.tls.is_some() && endpoint.is_plaintext_socket().await {
            return self.get(endpoint.url(false)).await;
        }
        metrics
    }

    async fn get(&self, url: Url) -> Result<Vec<u8>, String> {
        let tls = self.tls.clone().map_or_else(|| cetera_net::tls::load(Settings::default()), Ok)?;
        let permit = Arc::clone(&self.fetches).acquire_owned().await.expect("the semaphore is never closed");
        let request = Request {
            method: "GET",
            path: "/metrics",
            token: None,
            body: "",
            timeout: METRICS_TIMEOUT,
            response_bytes_max: METRICS_BYTES_MAX,
        };
        let fetch = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            request.send(&url, Some(&tls))
        });
        let answer = fetch.await.map_err(|error| error.to_string())??;
        if answer.status == 200 { Ok(answer.body) } else { Err(format!("HTTP status {}", answer.status)) }
    }
}

fn page(status: StatusCode, kind: &'static str, text: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Full::new(text.into()).boxed_unsync());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

fn own_metrics() -> String {
    let row = |name: &str, kind: &str, help: &str, value: i64| {
        format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n")
    };
    let unsigned = |count: &AtomicU64| i64::try_from(count.load(Ordering::Relaxed)).unwrap_or(i64::MAX);
    let joined = COUNTS.joined.load(Ordering::Relaxed);
    let mut certificates = String::new();
    cetera_net::tls::render_metrics(&mut certificates);
    [
        certificates,
        // The proxy has no cache.
        row("etcd_grpc_proxy_cache_hits_total", "gauge", "Total number of cache hits", 0),
        row("etcd_grpc_proxy_cache_keys_total", "gauge", "Total number of keys/ranges cached", 0),
        row("etcd_grpc_proxy_cache_misses_total", "gauge", "Total number of cache misses", 0),
        row(
            "etcd_grpc_proxy_events_coalescing_total",
            "counter",
            "Total number of events coalescing",
            unsigned(&COUNTS.saved_events),
        ),
        row(
            "etcd_grpc_proxy_watchers_coalescing_total",
            "gauge",
            "Total number of current watchers coalescing",
            joined,
        ),
        row("cetera_proxy_calls_total", "counter", "RPCs received from clients.", unsigned(&COUNTS.calls)),
    ]
    .concat()
}
