//! Serves the web console at `/ui/`, and redirects browsers to it from `/`.

mod assets;

use bytes::Bytes;
use cetera_config::ConsoleMode;
use http::header::{
    ACCEPT, ALLOW, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderMap, HeaderName,
    HeaderValue, IF_NONE_MATCH, LOCATION, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use http::{Method, Request, Response, StatusCode};

pub(super) use self::assets::is_foreign;
use self::assets::{File, POLICY, find};
use crate::front::http1::{Body, full};

pub(super) const PATHS: [&str; 2] = ["/ui", "/ui/"];

const HEADERS: [(HeaderName, &str); 4] = [
    (CACHE_CONTROL, "no-cache"),
    (CONTENT_SECURITY_POLICY, POLICY),
    (REFERRER_POLICY, "no-referrer"),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

/// Returns `None` if the console is off or the path is not one of its own.
pub(super) fn respond<B>(mode: ConsoleMode, request: &Request<B>) -> Option<Response<Body>> {
    let path = request.uri().path();
    if mode != ConsoleMode::Off && path == "/" && wants_html(request) {
        // A browser would remember a permanent redirect after the console is turned off.
        return Some(with(StatusCode::FOUND, Bytes::new(), [(LOCATION, "/ui/"), (VARY, "Accept")]));
    }
    if mode == ConsoleMode::Off || !PATHS.iter().any(|pattern| super::matches(pattern, path)) {
        return None;
    }
    let mut response = serve(mode, path, request);
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    Some(response)
}

/// Returns whether a request names HTML as acceptable. Probes and `curl` send `*/*`, and get etcd's 404.
fn wants_html<B>(request: &Request<B>) -> bool {
    let is_html = |range: &str| {
        let mut parts = range.split(';').map(str::trim);
        parts.next().is_some_and(|name| name.eq_ignore_ascii_case("text/html"))
            && !parts.any(|part| part.strip_prefix("q=").is_some_and(|weight| weight.parse() == Ok(0.0)))
    };
    let accepted = request.headers().get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    matches!(*request.method(), Method::GET | Method::HEAD) && accepted.flat_map(|it| it.split(',')).any(is_html)
}

fn serve<B>(mode: ConsoleMode, path: &str, request: &Request<B>) -> Response<Body> {
    if request.method() != Method::GET && request.method() != Method::HEAD {
        return with(StatusCode::METHOD_NOT_ALLOWED, Bytes::new(), [(ALLOW, "GET")]);
    }
    match path.strip_prefix("/ui/") {
        None => with(StatusCode::PERMANENT_REDIRECT, Bytes::new(), [(LOCATION, "/ui/")]),
        Some("settings.json") => {
            with(StatusCode::OK, Bytes::from_static(mode.settings().as_bytes()), [(CONTENT_TYPE, "application/json")])
        }
        Some(name) => match find(name) {
            Some(found) => file(found, request.headers()),
            None => with(StatusCode::NOT_FOUND, Bytes::new(), []),
        },
    }
}

fn file(file: &'static File, request_headers: &HeaderMap) -> Response<Body> {
    let known = request_headers.get(IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == file.etag.as_bytes());
    let mut response = if known {
        with(StatusCode::NOT_MODIFIED, Bytes::new(), [])
    } else {
        let headers = [(CONTENT_TYPE, file.content_type), (CONTENT_ENCODING, "gzip")];
        with(StatusCode::OK, Bytes::from_static(file.gzip), headers)
    };
    let etag = HeaderValue::from_str(&file.etag).expect("an ETag is ASCII");
    response.headers_mut().insert(ETAG, etag);
    response
}

fn with<const N: usize>(status: StatusCode, body: Bytes, headers: [(HeaderName, &'static str); N]) -> Response<Body> {
    let mut response = Response::new(full(body));
    *response.status_mut() = status;
    for (name, value) in headers {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fetch(mode: ConsoleMode, method: Method, path: &str, known: Option<&str>) -> Option<Response<Body>> {
        let mut request = Request::builder().method(method).uri(path);
        if let Some(known) = known {
            request = request.header(IF_NONE_MATCH, known);
        }
        respond(mode, &request.body(()).expect("a request"))
    }

    #[test]
    fn serves_the_console_with_its_content_security_policy() {
        for path in ["/ui/", "/ui/index.html", "/ui/console.js", "/ui/settings.json"] {
            let response = fetch(ConsoleMode::ReadOnly, Method::GET, path, None).expect("the console's path");
            assert_eq!(response.status(), StatusCode::OK, "{path}");
            assert_eq!(response.headers()[CONTENT_SECURITY_POLICY], POLICY);
        }
        let page = fetch(ConsoleMode::ReadOnly, Method::GET, "/ui/", None).expect("the page");
        let etag = page.headers()[ETAG].to_str().expect("text");
        let again = fetch(ConsoleMode::ReadOnly, Method::GET, "/ui/", Some(etag)).expect("the page");
        assert_eq!(again.status(), StatusCode::NOT_MODIFIED);
    }

    #[test]
    fn other_paths_and_methods() {
        let status =
            |method, path| fetch(ConsoleMode::ReadWrite, method, path, None).map(|response| response.status().as_u16());
        assert_eq!(status(Method::GET, "/ui"), Some(308));
        assert_eq!(status(Method::GET, "/ui/../version"), Some(404));
        assert_eq!(status(Method::POST, "/ui/"), Some(405));
        assert_eq!(status(Method::GET, "/uix"), None);
        assert!(fetch(ConsoleMode::Off, Method::GET, "/ui/", None).is_none());
    }
}
