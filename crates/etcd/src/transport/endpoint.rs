//! Parses endpoint addresses.

use crate::Status;
use std::path::PathBuf;

/// The port to use if an address has none.
const DEFAULT_PORT: u16 = 2379;

/// A parsed endpoint.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Endpoint {
    /// The endpoint, as it was specified.
    pub(crate) text: String,
    pub(crate) address: Address,
    /// Whether the scheme requires TLS. `None` defers to the client's configuration.
    pub(crate) tls: Option<bool>,
    /// The `:authority` header of requests.
    pub(crate) authority: String,
}

/// The socket address of an endpoint.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Address {
    Tcp { host: String, port: u16 },
    Unix(PathBuf),
}

impl Endpoint {
    /// Parses `host:port`, `http://…`, `https://…`, `unix:path`, `unix://path` or `unixs://path`.
    pub(crate) fn parse(input: &str) -> Result<Endpoint, Status> {
        let text = input.trim().to_string();
        let invalid = |reason: &str| Status::invalid(format!("endpoint {input:?}: {reason}"));
        if cfg!(no_tls) && (text.starts_with("https://") || text.starts_with("unixs:")) {
            return Err(invalid("cetera-etcd-plain does not support TLS; depend on cetera-etcd instead"));
        }
        let (tls, rest) = match text.split_once("://") {
            Some(("http", rest)) => (Some(false), rest),
            Some(("https", rest)) => (Some(true), rest),
            Some(("unix", path)) => return Ok(Endpoint::unix(&text, path, false)),
            Some(("unixs", path)) => return Ok(Endpoint::unix(&text, path, true)),
            Some((scheme, _)) => return Err(invalid(&format!("scheme {scheme:?} is not supported"))),
            None => match (text.strip_prefix("unix:"), text.strip_prefix("unixs:")) {
                (Some(path), _) => return Ok(Endpoint::unix(&text, path, false)),
                (_, Some(path)) => return Ok(Endpoint::unix(&text, path, true)),
                _ => (None, text.as_str()),
            },
        };
        let authority = rest.strip_suffix('/').unwrap_or(rest);
        if authority.is_empty() {
            return Err(invalid("the address is empty"));
        }
        if authority.contains(['/', '?', '#', '@']) || authority.contains(char::is_whitespace) {
            return Err(invalid("expected only a host and a port"));
        }
        let (host, port) = host_and_port(authority).ok_or_else(|| invalid("invalid host or port"))?;
        let address = Address::Tcp { host: host.to_string(), port };
        let authority = authority.to_string();
        if authority.parse::<http::uri::Authority>().is_err() {
            return Err(invalid("invalid host"));
        }
        Ok(Endpoint { text, address, tls, authority })
    }

    fn unix(text: &str, path: &str, tls: bool) -> Endpoint {
        let address = Address::Unix(PathBuf::from(path));
        Endpoint { text: text.to_string(), address, tls: Some(tls), authority: "localhost".to_string() }
    }

    /// Returns the name to verify the server's certificate against.
    #[cfg(not(no_tls))]
    pub(crate) fn host(&self) -> &str {
        match &self.address {
            Address::Tcp { host, .. } => host,
            Address::Unix(_) => "localhost",
        }
    }
}

/// Splits `host:port`. An IPv6 address must be in brackets.
fn host_and_port(authority: &str) -> Option<(&str, u16)> {
    if let Some(rest) = authority.strip_prefix('[') {
        let (host, rest) = rest.split_once(']')?;
        let port = if rest.is_empty() { DEFAULT_PORT } else { port(rest.strip_prefix(':')?)? };
        return Some((host, port));
    }
    match authority.rsplit_once(':') {
        None => Some((authority, DEFAULT_PORT)),
        Some((host, _)) if host.is_empty() || host.contains(':') => None,
        Some((host, number)) => Some((host, port(number)?)),
    }
}

fn port(number: &str) -> Option<u16> {
    number.parse().ok().filter(|&port| port != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_address_forms_are_parsed() {
        let tcp = |text: &str| match Endpoint::parse(text).expect(text) {
            Endpoint { address: Address::Tcp { host, port }, tls, .. } => (host, port, tls),
            other => panic!("{other:?}"),
        };
        assert_eq!(tcp("127.0.0.1:1"), ("127.0.0.1".into(), 1, None));
        assert_eq!(tcp(" http://a:1/\n"), ("a".into(), 1, Some(false)));
        assert_eq!(tcp("https://a"), ("a".into(), 2379, Some(true)));
        assert_eq!(tcp("[::1]:7"), ("::1".into(), 7, None));
        for (text, tls) in [("unix:/run/e", false), ("unix:///run/e", false), ("unixs:///run/e", true)] {
            let endpoint = Endpoint::parse(text).expect(text);
            assert_eq!((endpoint.address, endpoint.tls), (Address::Unix("/run/e".into()), Some(tls)));
        }
    }

    #[test]
    fn invalid_addresses_are_explained() {
        for (text, reason) in [
            ("", "empty"),
            ("ftp://a", "ftp"),
            ("http://a:1/v3", "only a host"),
            ("a:x", "invalid host or port"),
            (":2379", "invalid host or port"),
            ("a:0", "invalid host or port"),
            ("a b:1", "only a host"),
        ] {
            let message = Endpoint::parse(text).expect_err(text).message;
            assert!(message.contains(reason), "{text}: {message}");
        }
    }
}
