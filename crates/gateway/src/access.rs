//! Enforces `--cors` and `--host-whitelist`.

use std::collections::BTreeSet;

use crate::text::quote;

/// The CORS response headers, except for the origin (H-11).
pub const CORS: [(&str, &str); 2] = [
    ("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE"),
    ("Access-Control-Allow-Headers", "accept, content-type, authorization"),
];

/// The origin and host allowlists. A list that is empty or contains `*` allows everything.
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
        let origins = origins.into_iter().map(Into::into).collect();
        Access { origins, hosts: hosts.into_iter().map(Into::into).collect() }
    }

    /// Returns the `Access-Control-Allow-Origin` value for `origin`, or `None` to omit all CORS headers.
    pub fn allowed_origin<'a>(&self, origin: Option<&'a str>) -> Option<&'a str> {
        if self.origins.contains("*") {
            return Some("*");
        }
        let origin = origin.unwrap_or("");
        allows(&self.origins, origin).then_some(origin)
    }

    /// Returns whether `origin` is listed explicitly. Browsers omit a default port, but the list includes it.
    pub fn names_origin(&self, origin: &str) -> bool {
        let port = if origin.starts_with("https:") { 443 } else { 80 };
        self.origins.contains(origin) || self.origins.contains(&format!("{origin}:{port}"))
    }

    /// Returns whether a plaintext request may use `host` (H-12). If not, respond with 421 and [`misdirected`].
    pub fn allows_host(&self, host: &str) -> bool {
        allows(&self.hosts, hostname(host))
    }
}

fn allows(list: &BTreeSet<String>, name: &str) -> bool {
    list.is_empty() || list.contains("*") || list.contains(name)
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

    /// H-12.
    #[test]
    fn hosts() {
        let access = Access::new(["*"], ["a.example", "::1", "10.0.0.1"]);
        for host in ["a.example", "a.example:2379", "[::1]:2379", "::1", "10.0.0.1:80"] {
            assert!(access.allows_host(host), "{host}");
        }
        for host in ["", "b.example", "a.example:1:2", "A.example", "[::1]", "a.example."] {
            assert!(!access.allows_host(host), "{host}");
        }
        assert!(Access::default().allows_host("anything"));
        assert!(Access::new(["*"], ["x", "*"]).allows_host("anything"));
    }
}
