//! Embeds the files of the web console, and defines its security policy.
//!
//! `cargo xtask console --write` builds and compresses the files, so the server sends them as they are.

use std::sync::LazyLock;

#[derive(Debug)]
pub(crate) struct File {
    pub(super) name: &'static str,
    pub(super) content_type: &'static str,
    /// The gzip-compressed content. Every browser accepts gzip.
    pub(super) gzip: &'static [u8],
    /// The `ETag` header, for cache validation.
    pub(super) etag: String,
}

/// The Content Security Policy. It allows only same-origin files and requests, and forbids evaluating strings as code.
pub(crate) const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                          form-action 'none'; base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
                          trusted-types 'none'";

macro_rules! files {
    ($($name:literal $content_type:literal)*) => {
        [$(file($name, $content_type, include_bytes!(concat!("../../../console/", $name, ".gz"))),)*]
    };
}

static FILES: LazyLock<[File; 5]> = LazyLock::new(|| {
    files! {
        "index.html" "text/html; charset=utf-8"
        "console.js" "text/javascript; charset=utf-8"
        "console.css" "text/css; charset=utf-8"
        "console.svg" "image/svg+xml"
        "kubernetes.json" "application/json"
    }
});

fn file(name: &'static str, content_type: &'static str, gzip: &'static [u8]) -> File {
    let etag = format!("\"{:08x}-{:x}\"", crc32c::crc32c(gzip), gzip.len());
    File { name, content_type, gzip, etag }
}

/// Returns the file at a path relative to `/ui/`. The empty path is `index.html`.
pub(crate) fn find(name: &str) -> Option<&'static File> {
    let name = if name.is_empty() { "index.html" } else { name };
    FILES.iter().find(|file| file.name == name)
}

/// Returns whether a request is cross-origin. Browsers send `Origin` with every request that can modify data; other
/// clients do not send it.
pub(crate) fn is_foreign(origin: Option<&str>, host: &str) -> bool {
    origin.is_some_and(|origin| origin.split_once("://").is_none_or(|(_, from)| !from.eq_ignore_ascii_case(host)))
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    /// The size limit for the compressed bundle.
    const BYTES_MAX: usize = 300_000;

    #[test]
    fn the_bundle_is_complete_and_small() {
        let page = find("").expect("the page");
        assert!(std::ptr::eq(page, find("index.html").expect("by its name")));
        let mut text = String::new();
        flate2::read::GzDecoder::new(page.gzip).read_to_string(&mut text).expect("gzip of text");
        let named = text.split("\"./").skip(1).map(|rest| rest.split('"').next().unwrap_or_default());
        let named: Vec<_> = named.collect();
        assert!(named.len() >= 3, "{text}");
        assert!(named.iter().all(|name| find(name).is_some()), "{named:?}");
        assert!(find("nothing.js").is_none());
        assert!(find("../index.html").is_none());
        assert!(FILES.iter().map(|file| file.gzip.len()).sum::<usize>() < BYTES_MAX);
    }

    #[test]
    fn the_policy_has_no_exceptions() {
        assert!(!POLICY.contains("unsafe"));
        assert!(!POLICY.contains('*'));
    }

    #[test]
    fn detects_cross_origin_requests() {
        for (origin, host, foreign) in [
            (None, "a:1", false),
            (Some("http://a:1"), "a:1", false),
            (Some("https://A:1"), "a:1", false),
            (Some("http://a:2"), "a:1", true),
            (Some("http://a"), "a:1", true),
            (Some("http://b.example"), "a:1", true),
            (Some("http://a:1.b.example"), "a:1", true),
            (Some("null"), "a:1", true),
            (Some(""), "", true),
        ] {
            assert_eq!(is_foreign(origin, host), foreign, "{origin:?} {host}");
        }
    }
}
