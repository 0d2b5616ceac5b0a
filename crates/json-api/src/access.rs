//! Enforces `--cors` and `--host-whitelist`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::text::quote;

/// The CORS response headers, except for the origin (H-11).
pub const CORS: [(&str, &str); 2] = [
    ("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE"),
    ("Access-Control-Allow-Headers", "accept, content-type, authorization"),
];

/// The origin and host allowlists. A list that is empty or contains `*` allows everything.
///
/// Comparisons ignore case, the spelling of an IP address and an origin's default port, because browsers normalize
/// these.
#[derive(Clone, Debug, Default)]
pub struct Access {
    origins: BTreeSet<String>,
    hosts: BTreeSet<String>,
}

impl Access {
    /// Creates the allowlists from origin URLs and from hosts without a port.
    pub fn new(
        origins: impl IntoIterator<Item = impl Into<String>>,
        hosts: impl IntoIterator<Item = impl Into<String>>,
    ) -> Access {
        Access {
            origins: origins.into_iter().map(|origin| normalize_origin(&origin.into())).collect(),
            hosts: hosts.into_iter().map(|host| normalize_host(&host.into())).collect(),
        }
    }

    /// Returns the `Access-Control-Allow-Origin` value for `origin`, or `None` to omit all CORS headers.
    pub fn allowed_origin<'a>(&self, origin: Option<&'a str>) -> Option<&'a str> {
        if self.origins.contains("*") {
            return Some("*");
        }
        let origin = origin.unwrap_or("");
        (self.origins.is_empty() || self.names_origin(origin)).then_some(origin)
    }

    /// Returns whether `origin` is listed explicitly.
    pub(crate) fn names_origin(&self, origin: &str) -> bool {
        origin != "*" && self.origins.contains(&normalize_origin(origin))
    }

    /// Returns whether a request to `host` comes from a program, which sends no origin, from the server's own origin or
    /// from one that is listed explicitly.
    pub fn trusts_origin(&self, origin: Option<&str>, host: &str, is_secure: bool) -> bool {
        let Some(origin) = origin else { return true };
        let is_own = |scheme| normalize_origin(origin) == normalize_origin(&format!("{scheme}://{host}"));
        // A plaintext request may have passed through a proxy that terminates TLS.
        self.names_origin(origin) || is_own("https") || !is_secure && is_own("http")
    }

    /// Returns whether a plaintext request may use `host` (H-12). If not, respond with 421 and [`misdirected`].
    pub fn allows_host(&self, host: &str) -> bool {
        self.hosts.is_empty() || self.hosts.contains("*") || self.hosts.contains(&normalize_host(hostname(host)))
    }
}

/// Returns a form for comparisons, which always has a port. Anything but an HTTP origin only becomes lowercase.
fn normalize_origin(origin: &str) -> String {
    let origin = origin.to_ascii_lowercase();
    let (scheme, authority, default_port) = match origin.split_once("://") {
        Some((scheme @ "http", authority)) => (scheme, authority, "80"),
        Some((scheme @ "https", authority)) => (scheme, authority, "443"),
        _ => return origin,
    };
    let host = hostname(authority);
    let port = authority.rsplit_once(':').map(|(_, port)| port).filter(|port| host != authority && !port.is_empty());
    format!("{scheme}://[{}]:{}", normalize_host(host), port.unwrap_or(default_port))
}

fn normalize_host(host: &str) -> String {
    let address = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    match address.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().to_string(),
        Err(_) => host.to_ascii_lowercase(),
    }
}

/// Strips the port, if any, along with the brackets of an IPv6 address.
fn hostname(host: &str) -> &str {
    let Some((name, port)) = host.rsplit_once(':') else { return host };
    if port.contains(']') {
        return host;
    }
    match name.strip_prefix('[').and_then(|name| name.strip_suffix(']')) {
        Some(address) if !address.contains(['[', ']']) => address,
        None if !name.contains([':', '[', ']']) => name,
        _ => host,
    }
}

/// Returns the response body for a rejected host.
pub fn misdirected(host: &str) -> String {
    let host = quote(hostname(host).as_bytes());
    format!(
        "\n\
         etcd received your request, but the Host header was unrecognized.\n\
         \n\
         To fix this, choose one of the following options:\n\
         - Enable TLS, then any HTTPS request will be allowed.\n\
         - Add the hostname you want to use to the whitelist in settings.\n  \
           - e.g. etcd --host-whitelist {host}\n\
         \n\
         This requirement has been added to help prevent \"DNS Rebinding\" attacks (CVE-2018-5702).\n\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// H-11.
    #[test]
    fn origins() {
        let everyone = Access::new(["*"], ["*"]);
        assert_eq!(everyone.allowed_origin(Some("http://a:1")), Some("*"));
        assert_eq!(everyone.allowed_origin(None), Some("*"));
        let some = Access::new(["http://a:1", "http://b:1"], ["*"]);
        assert_eq!(some.allowed_origin(Some("http://b:1")), Some("http://b:1"));
        assert_eq!(some.allowed_origin(Some("http://c:1")), None);
        assert_eq!(some.allowed_origin(None), None);
        let usual = Access::new(["http://a:80", "https://a:443"], ["*"]);
        assert!(
            usual.names_origin("http://a") && usual.names_origin("https://a") && !usual.names_origin("http://a:443")
        );
        let none = Access::default();
        assert_eq!(none.allowed_origin(Some("http://c:1")), Some("http://c:1"));
        assert_eq!(none.allowed_origin(None), Some(""));
        assert!(
            some.names_origin("http://b:1") && !some.names_origin("http://c:1") && !everyone.names_origin("http://b:1")
        );
    }

    /// H-9.
    #[test]
    fn programs_own_origins_and_listed_origins_are_trusted() {
        let access = Access::new(["http://A.test:80", "https://[0::1]:443", "http://b.test:8080"], ["*"]);
        for origin in ["http://a.test", "HTTP://a.TEST:80", "https://[::1]", "http://b.test:8080"] {
            assert!(access.trusts_origin(Some(origin), "etcd:2379", true), "{origin}");
            assert_eq!(access.allowed_origin(Some(origin)), Some(origin));
        }
        for origin in ["https://a.test", "http://a.test:81", "http://a.test.org", "http://b.test", "null", "", "*"] {
            assert!(!access.trusts_origin(Some(origin), "etcd:2379", false), "{origin}");
            assert_eq!(access.allowed_origin(Some(origin)), None);
        }
        assert!(access.trusts_origin(None, "etcd:2379", true));
        for (origin, host, is_secure, is_trusted) in [
            ("http://etcd:2379", "ETCD:2379", false, true),
            ("http://etcd", "etcd:80", false, true),
            ("https://etcd", "etcd", false, true),
            ("https://etcd:2379", "etcd:2379", true, true),
            ("http://etcd:2379", "etcd:2379", true, false),
            ("http://etcd", "etcd:2379", false, false),
        ] {
            assert_eq!(access.trusts_origin(Some(origin), host, is_secure), is_trusted, "{origin} at {host}");
        }
        assert!(!Access::new(["*"], ["*"]).trusts_origin(Some("http://a.test"), "etcd:2379", false));
    }

    /// H-12.
    #[test]
    fn hosts() {
        let access = Access::new(["*"], ["a.example", "::1", "10.0.0.1"]);
        for host in ["a.example", "a.example:2379", "[::1]:2379", "::1", "10.0.0.1:80"] {
            assert!(access.allows_host(host), "{host}");
        }
        for host in ["A.example", "[::1]", "[0:0::1]:2379", "[::ffff:10.0.0.1]:2379"] {
            assert!(access.allows_host(host), "{host}");
        }
        for host in ["", "b.example", "a.example:1:2", "[::2]", "a.example.", "a.example.org"] {
            assert!(!access.allows_host(host), "{host}");
        }
        assert!(Access::default().allows_host("anything"));
        assert!(Access::new(["*"], ["x", "*"]).allows_host("anything"));
    }
}
