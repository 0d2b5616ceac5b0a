//! Parses the endpoints of every client and tool. It accepts each form that Go's client connects to (contract T-42).

use crate::Status;
use cetera_formats::{MASK, Url, UrlExtras, redact_value};
use std::path::Path;

/// The port to use if an address has none.
const DEFAULT_PORT: u16 = 2379;

/// A parsed endpoint.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Endpoint {
    /// The endpoint as it was specified, but with any user and password masked. It parses to the same endpoint.
    pub text: String,
    pub(crate) address: Address,
    /// Whether the scheme requires TLS. `None` defers to the client's configuration.
    pub tls: Option<bool>,
    /// The `:authority` header of requests. It has a port only if the endpoint does.
    pub authority: String,
}

/// The socket address of an endpoint.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Address {
    Tcp {
        host: String,
        port: u16,
    },
    /// The input of [`socket_path`].
    Unix(String),
}

impl Endpoint {
    /// Parses `host:port`, or a URL whose scheme is `http`, `https`, `unix` or `unixs`.
    ///
    /// # Errors
    ///
    /// Fails if `input` names no address, or requires TLS in a build without it.
    pub fn parse(input: &str) -> Result<Endpoint, Status> {
        let invalid = |reason: &str| Status::invalid(format!("endpoint {:?}: {reason}", redact_value(input)));
        let text = input.trim();
        let (scheme, rest) = text.split_once(':').unwrap_or_default();
        // `UNIX:2379` is a host and a port.
        let scheme = if rest.starts_with('/') { scheme.to_ascii_lowercase() } else { scheme.to_owned() };
        let endpoint = match (scheme.as_str(), rest.strip_prefix("//")) {
            ("unix" | "unixs", path) => Endpoint {
                text: text.to_owned(),
                address: Address::Unix(path.unwrap_or(rest).to_owned()),
                tls: (scheme == "unixs").then_some(true),
                authority: "localhost".to_owned(),
            },
            ("http" | "https", Some(rest)) => {
                let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
                let (text, address) = match authority.rsplit_once('@') {
                    Some((login, address)) => (format!("{scheme}://{MASK}{}", &rest[login.len()..]), address),
                    None => (text.to_owned(), authority),
                };
                Endpoint::tcp(text, &address.replacen("%25", "%", 1), Some(scheme == "https")).map_err(invalid)?
            }
            (_, Some(_)) => return Err(invalid(&format!("scheme {scheme:?} is not supported"))),
            (_, None) => {
                Endpoint::tcp(text.to_owned(), text.strip_suffix('/').unwrap_or(text), None).map_err(invalid)?
            }
        };
        if !cfg!(feature = "tls") && endpoint.tls == Some(true) {
            return Err(invalid("TLS support is not compiled in; enable the `tls` feature of cetera-etcd"));
        }
        Ok(endpoint)
    }

    fn tcp(text: String, address: &str, tls: Option<bool>) -> Result<Endpoint, &'static str> {
        if address.is_empty() {
            return Err("the address is empty");
        }
        if address.contains(['/', '?', '#', '@']) || address.contains(char::is_whitespace) {
            return Err("expected only a host and a port");
        }
        let (host, port) = host_and_port(address).ok_or("invalid host or port")?;
        let host = if host.is_empty() { "127.0.0.1" } else { host };
        let mut authority = if host.contains(':') { format!("[{}]", without_zone(host)) } else { host.to_owned() };
        authority.extend(port.map(|port| format!(":{port}")));
        if authority.parse::<http::uri::Authority>().is_err() {
            return Err("invalid host");
        }
        // Resolvers reject a zone on an address that needs none.
        let needs_zone = without_zone(host).parse().is_ok_and(|ip: std::net::Ipv6Addr| ip.is_unicast_link_local());
        let host = if needs_zone { host } else { without_zone(host) }.to_owned();
        Ok(Endpoint { text, address: Address::Tcp { host, port: port.unwrap_or(DEFAULT_PORT) }, tls, authority })
    }

    /// Returns the scheme and address that a client connects to. `has_tls` is whether the client has TLS settings.
    pub fn url(&self, has_tls: bool) -> Url {
        let (scheme, host, port) = match &self.address {
            Address::Tcp { host, port } => ("http", host.clone(), *port),
            Address::Unix(path) => ("unix", socket_path(path), 0),
        };
        let scheme = scheme.to_owned() + if self.tls.unwrap_or(has_tls) { "s" } else { "" };
        Url { scheme, host, port, extras: UrlExtras::default() }
    }

    /// Returns the name to verify the server's certificate against, and an alternative. For a socket, Go's client uses
    /// the alternative: the file's name without a port.
    #[cfg(feature = "tls")]
    pub(crate) fn server_names(&self) -> (&str, Option<&str>) {
        match &self.address {
            Address::Tcp { host, .. } => (without_zone(host), None),
            Address::Unix(path) => ("localhost", path.rsplit('/').next().and_then(|file| file.split(':').next())),
        }
    }
}

/// Returns the socket to connect to. Unless a file has exactly this path, an absolute path follows URL syntax, and
/// `@name` is one of Linux's abstract sockets.
pub(crate) fn socket_path(written: &str) -> String {
    match written.split_at_checked(1).filter(|_| !Path::new(written).exists()) {
        Some(("/", _)) => unescape(written.split(['?', '#']).next().unwrap_or_default()),
        Some(("@", name)) if cfg!(target_os = "linux") => format!("\0{name}"),
        _ => written.to_owned(),
    }
}

/// Decodes percent escapes, and keeps a `%` that starts none.
fn unescape(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let escape = part.split_at_checked(2).and_then(|(hex, rest)| Some((u8::from_str_radix(hex, 16).ok()?, rest)));
        let (byte, rest) = escape.unwrap_or((b'%', part));
        bytes.push(byte);
        bytes.extend(rest.as_bytes());
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn without_zone(host: &str) -> &str {
    host.split_once('%').map_or(host, |(ip, _zone)| ip)
}

/// Splits `host:port`. An IPv6 address must be in brackets.
fn host_and_port(address: &str) -> Option<(&str, Option<u16>)> {
    let (host, rest) = match address.strip_prefix('[') {
        Some(rest) => rest.split_once(']')?,
        None => address.split_at(address.find(':').unwrap_or(address.len())),
    };
    Some((host, if rest.is_empty() { None } else { Some(port(rest.strip_prefix(':')?)?) }))
}

/// Parses a port's number or its service name.
fn port(text: &str) -> Option<u16> {
    let look_up = || {
        let services = std::fs::read_to_string("/etc/services").unwrap_or_default();
        services.lines().chain(["http 80/tcp", "https 443/tcp"]).find_map(|line| {
            let mut words = line.split('#').next()?.split_whitespace();
            let port = words.clone().nth(1)?.strip_suffix("/tcp")?.parse().ok()?;
            words.any(|name| name.eq_ignore_ascii_case(text)).then_some(port)
        })
    };
    text.parse().ok().or_else(look_up).filter(|&port| port != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_has_its_address_and_transport() {
        // The `*` is an `s` only for a client with TLS settings.
        for (text, url) in [
            ("127.0.0.1:1", "http*://127.0.0.1:1"),
            (" http://a:1/\n", "http://a:1"),
            ("https://a", "https://a:2379"),
            ("HTTPS://u:p@ss@a:1/b@c?d#e", "https://a:1"),
            ("Http://a:1?to=https://b:2", "http://a:1"),
            (":1", "http*://127.0.0.1:1"),
            ("https://[]:1", "https://127.0.0.1:1"),
            ("[a]:+01", "http*://a:1"),
            ("a:https", "http*://a:443"),
            ("[::1]", "http*://[::1]:2379"),
            ("http://[::1%25lo]:7", "http://[::1]:7"),
            ("http://[fe80::1%25eth0]:7", "http://[fe80::1%25eth0]:7"),
            ("http://[fe80::1%12]:7", "http://[fe80::1%2512]:7"),
            ("UNIX:1", "http*://UNIX:1"),
            ("unix:a?b", "unix*://a?b"),
            ("unix://a:1", "unix*://a:1"),
            ("UNIX:/run/e", "unix*:/run/e"),
            ("unix:///run/%65%?a", "unix*:/run/e%"),
            ("UNIXS:///run/e", "unixs:/run/e"),
            #[cfg(target_os = "linux")]
            ("unix:@a", "unix*://\0a"),
        ] {
            let endpoint = Endpoint::parse(text).expect(text);
            assert_eq!(endpoint.url(false).to_string(), url.replace('*', ""), "{text}");
            assert_eq!(endpoint.url(true).to_string(), url.replace('*', "s"), "{text}");
            assert_eq!(Endpoint::parse(&endpoint.text).expect(text), endpoint);
            assert!(!endpoint.text.contains("p@ss"));
        }
    }

    #[test]
    fn the_path_of_an_existing_file_is_literal() {
        let file = tempfile::NamedTempFile::with_prefix("a%20#").expect("a file");
        let path = file.path().to_str().expect("UTF-8");
        assert_eq!(socket_path(path), path);
    }

    #[test]
    fn invalid_addresses_are_explained() {
        for (text, reason) in [
            ("", "empty"),
            ("http:///a:1", "empty"),
            ("ftp://a", "ftp"),
            ("a:1/v3", "only a host"),
            ("https:/a:1", "only a host"),
            ("http://https://a:1", "invalid host or port"),
            ("http://u:p/w@a:1", "\"http://********@a:1\""),
            ("a:x", "invalid host or port"),
            ("::1", "invalid host or port"),
            ("a:0", "invalid host or port"),
            ("a b:1", "only a host"),
        ] {
            let message = Endpoint::parse(text).expect_err(text).message;
            assert!(message.contains(reason), "{text}: {message}");
        }
    }
}
