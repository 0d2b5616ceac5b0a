//! Routes HTTP requests on the client and metrics ports (`docs/contract/http.md`).
//!
//! Health checks make local calls to the same services that clients use, so they fail whenever clients would.

mod common_name;
mod console;
mod gateway;
pub(crate) mod health;
pub(crate) mod peer;
mod state;

use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use cetera_config::ConsoleMode;
use cetera_config::MetricsConfig;
use cetera_json_api::{Access, CORS, misdirected};
use cetera_log::Field as _;
use cetera_net::clock;
use cetera_node::auto::Report;
use cetera_node::published::Published;
use http::header::{
    ACCESS_CONTROL_ALLOW_ORIGIN, ALLOW, CONTENT_TYPE, HOST, HeaderName, HeaderValue, ORIGIN, X_CONTENT_TYPE_OPTIONS,
};
use http::{Method, Request, Response, StatusCode};

use self::gateway::websocket;
use crate::front::Frontend;
use crate::front::http1::{Body, ClientInfo, HttpFuture, HttpService, RequestBody, Serving, full};
use crate::metrics;
use crate::overview::{self, Overview, STATUS_PATH};
use crate::versions;

/// Returns the latest published state.
pub(crate) type Source = Arc<dyn Fn() -> Arc<Published> + Send + Sync>;

pub(crate) struct Endpoints {
    pub(crate) published: Source,
    pub(crate) overview: Arc<Overview>,
    pub(crate) quota_bytes: Option<u64>,
    pub(crate) metrics_options: Arc<MetricsConfig>,
    /// G-13.
    pub(crate) request_timeout_ms: u64,
    /// Shown at `/debug/vars`.
    pub(crate) command_line: Arc<Vec<String>>,
    /// `--cors` and `--host-whitelist`.
    pub(crate) access: Arc<Access>,
    pub(crate) gateway: bool,
    pub(crate) console: ConsoleMode,
    pub(crate) client_cert_auth: bool,
}

/// A complete response to a simple request.
pub(super) struct Page {
    pub(super) status: StatusCode,
    content_type: &'static str,
    body: String,
    allow: Option<&'static str>,
    /// Whether to send `X-Content-Type-Options: nosniff`, as Go would.
    no_sniff: bool,
}

impl Page {
    pub(super) fn new(status: StatusCode, content_type: &'static str, body: String) -> Page {
        let no_sniff = !status.is_success();
        Page { status, content_type, body, allow: None, no_sniff }
    }

    pub(super) fn text(status: StatusCode, body: impl Into<String>) -> Page {
        Page::new(status, "text/plain; charset=utf-8", body.into())
    }

    fn probe(status: StatusCode, body: impl Into<String>) -> Page {
        Page { no_sniff: true, ..Page::text(status, body) }
    }

    fn not_allowed() -> Page {
        Page { allow: Some("GET"), ..Page::text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n") }
    }

    fn respond(self) -> Response<Body> {
        let mut response = Response::new(full(self.body));
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(self.content_type));
        if let Some(allow) = self.allow {
            headers.insert(ALLOW, HeaderValue::from_static(allow));
        }
        if self.no_sniff {
            headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        }
        response
    }
}

impl HttpService for Endpoints {
    fn respond(&self, frontend: Rc<Frontend>, serving: Serving, request: Request<RequestBody>) -> HttpFuture {
        if serving == Serving::Metrics {
            return self.page(frontend, serving, &request);
        }
        let host = host(&request);
        // The host list prevents DNS rebinding. TLS does not need it, because the certificate would not match.
        let client_info = request.extensions().get::<ClientInfo>();
        let is_secure = client_info.is_some_and(|client_info| client_info.is_secure);
        let deny =
            |reason| frontend.observer.denied(client_info.map(|it| Arc::clone(&it.peer)), request.uri().path(), reason);
        if !is_secure && !self.access.allows_host(&host) {
            deny("the host is not in --host-whitelist");
            let page = Page::text(StatusCode::MISDIRECTED_REQUEST, misdirected(&host));
            return Box::pin(std::future::ready(page.respond()));
        }
        if let Some(page) = console::respond(self.console, &request) {
            return Box::pin(std::future::ready(page));
        }
        let route = gateway::find(&request).filter(|_| self.gateway);
        if route.is_some()
            && self.client_cert_auth
            && client_info.is_some_and(ClientInfo::has_common_name)
            && !common_name::uses_password(&request)
            && self.is_auth_enabled()
        {
            deny(gateway::COMMON_NAME_ERROR.trim_end());
            let page = Page::text(StatusCode::BAD_REQUEST, gateway::COMMON_NAME_ERROR);
            return Box::pin(std::future::ready(page.respond()));
        }
        let origin = request.headers().get(ORIGIN).map(|origin| origin.to_str().unwrap_or(""));
        let is_trusted = self.access.trusts_origin(origin, &host, is_secure);
        let is_forbidden = self.console == ConsoleMode::ReadWrite && !is_trusted && console::is_foreign(origin, &host);
        let origin = self.access.allowed_origin(origin).and_then(|origin| HeaderValue::from_str(origin).ok());
        let future: HttpFuture = if request.method() == Method::OPTIONS {
            Box::pin(std::future::ready(Response::new(full(Bytes::new()))))
        } else if is_forbidden && (route.is_some() || self.gateway && websocket::is_upgrade(&request)) {
            deny(FORBIDDEN_ORIGIN.trim_end());
            Box::pin(std::future::ready(forbidden_origin()))
        } else if self.gateway && websocket::is_upgrade(&request) {
            // Browsers do not apply CORS to WebSockets, so the server enforces the origin list.
            let response = match is_trusted || origin.is_some() {
                true => websocket::respond(frontend, request, is_trusted),
                false => {
                    deny(FORBIDDEN_ORIGIN.trim_end());
                    forbidden_origin()
                }
            };
            Box::pin(std::future::ready(response))
        } else if let Some(route) = route {
            Box::pin(gateway::respond(frontend, route, request))
        } else {
            self.page(frontend, serving, &request)
        };
        Box::pin(async move {
            let mut response = future.await;
            if let Some(origin) = origin {
                allow_origin(&mut response, origin);
            }
            response
        })
    }
}

/// Returns HTTP/2's `:authority` or the host of an absolute URL, and otherwise the `Host` header.
fn host(request: &Request<RequestBody>) -> Cow<'_, str> {
    match request.uri().authority() {
        Some(authority) => authority.as_str().into(),
        None => String::from_utf8_lossy(request.headers().get(HOST).map_or(&[][..], HeaderValue::as_bytes)),
    }
}

const FORBIDDEN_ORIGIN: &str = "this origin is not allowed; add it to --cors\n";

fn forbidden_origin() -> Response<Body> {
    Page::text(StatusCode::FORBIDDEN, FORBIDDEN_ORIGIN).respond()
}

/// H-11.
fn allow_origin(response: &mut Response<Body>, origin: HeaderValue) {
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    for (name, value) in CORS {
        let name = HeaderName::from_bytes(name.as_bytes()).expect("a valid header name");
        headers.insert(name, HeaderValue::from_static(value));
    }
}

impl Endpoints {
    fn is_auth_enabled(&self) -> bool {
        (self.published)().auth.is_enabled()
    }

    fn page(&self, frontend: Rc<Frontend>, serving: Serving, request: &Request<RequestBody>) -> HttpFuture {
        let page = route(request.method(), request.uri().path(), request.uri().query().unwrap_or(""), serving);
        let (published, overview) = (Arc::clone(&self.published), Arc::clone(&self.overview));
        // Pages need no login, so they name a prefix or a client only to a caller that could read the keys anyway.
        let has_names = || !self.is_auth_enabled() && (serving != Serving::Metrics || !overview.verifies_clients);
        let immediate = match page {
            Route::Health(check) => {
                let timeout_ms = self.request_timeout_ms;
                return Box::pin(
                    async move { check.run(&frontend, &published, &overview, timeout_ms).await.respond() },
                );
            }
            Route::Status => {
                let has_names = has_names();
                return Box::pin(async move {
                    Page::new(StatusCode::OK, "application/json", overview.status(has_names).await).respond()
                });
            }
            Route::Version => version(&published()),
            Route::Metrics => {
                let published = published();
                let mut text = metrics::render(&published, self.quota_bytes, &self.metrics_options);
                if let overview::Source::Node(node) = overview.source() {
                    metrics::limits::render(&mut text, &node.usage().limits(&published, clock::now_ms()), has_names());
                    let mut observed = Report::default();
                    crate::conditions::observe(&node, &mut observed);
                    let conditions = overview.conditions(&published).with(observed.conditions().iter());
                    metrics::conditions::render(&mut text, conditions);
                }
                Page::new(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", text)
            }
            Route::Vars => vars(&published(), &self.command_line),
            Route::State => state::page(&published()),
            Route::NotAllowed => Page::not_allowed(),
            Route::NotFound => Page::text(StatusCode::NOT_FOUND, "404 page not found\n"),
        };
        Box::pin(std::future::ready(immediate.respond()))
    }
}

enum Route {
    Health(health::Check),
    Version,
    Metrics,
    Vars,
    State,
    Status,
    NotAllowed,
    NotFound,
}

/// The listeners that serve a page.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Scope {
    Clients,
    ClientsAndMetrics,
}

type Resolve = fn(&str, &str) -> Option<Route>;

/// Every page besides the console and the JSON gateway. None requires authentication, so none may reveal keys.
const PAGES: &[(&str, Scope, Resolve)] = &[
    ("/metrics", Scope::ClientsAndMetrics, |_, _| Some(Route::Metrics)),
    ("/health", Scope::ClientsAndMetrics, health_check),
    ("/livez", Scope::ClientsAndMetrics, health_check),
    ("/livez/", Scope::ClientsAndMetrics, health_check),
    ("/readyz", Scope::ClientsAndMetrics, health_check),
    ("/readyz/", Scope::ClientsAndMetrics, health_check),
    ("/version", Scope::Clients, |_, _| Some(Route::Version)),
    ("/debug/vars", Scope::Clients, |_, _| Some(Route::Vars)),
    ("/cetera/state", Scope::Clients, |_, _| Some(Route::State)),
    (STATUS_PATH, Scope::ClientsAndMetrics, |_, _| Some(Route::Status)),
];

/// Lists the HTTP paths of all of a member's listeners, except those of the JSON gateway ([`cetera_json_api::calls`]).
/// A path that ends with a slash stands for all paths below it.
pub fn http_paths() -> impl Iterator<Item = &'static str> {
    PAGES.iter().map(|(path, ..)| *path).chain(console::PATHS).chain(peer::paths())
}

/// Whether `path` matches an entry of a route table.
fn matches(pattern: &str, path: &str) -> bool {
    if pattern.ends_with('/') { path.starts_with(pattern) } else { path == pattern }
}

fn health_check(path: &str, query: &str) -> Option<Route> {
    health::Check::of(path, query).map(Route::Health)
}

fn route(method: &Method, path: &str, query: &str, serving: Serving) -> Route {
    let mut served = PAGES.iter().filter(|(_, scope, _)| serving != Serving::Metrics || *scope != Scope::Clients);
    match served.find(|(pattern, ..)| matches(pattern, path)).and_then(|(.., resolve)| resolve(path, query)) {
        None => Route::NotFound,
        Some(found) if method == Method::GET || method == Method::HEAD => found,
        Some(_) => Route::NotAllowed,
    }
}

/// H-4.
fn version(published: &Published) -> Page {
    Page::new(StatusCode::OK, "application/json", versions::json(published))
}

/// H-6, without the Go runtime's variables.
fn vars(published: &Published, command_line: &[String]) -> Page {
    let mut body = String::from("{\n\"cmdline\": ");
    command_line.render(&mut body);
    let state = if published.leader == published.member_id { "StateLeader" } else { "StateFollower" };
    body.push_str(&format!(
        ",\n\"file_descriptor_limit\": {},\n\"raft.status\": {{\"id\":\"{:x}\",\"term\":{},\"commit\":{},\"lead\":\"{:x}\",\"raftState\":\"{state}\",\"applied\":{}}}\n}}\n",
        metrics::process::fd_limit().unwrap_or(0),
        published.member_id,
        published.term,
        published.committed_index,
        published.leader,
        published.applied_index,
    ));
    Page::new(StatusCode::OK, "application/json; charset=utf-8", body)
}
