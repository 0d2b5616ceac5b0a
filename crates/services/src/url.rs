//! Parses the URLs that etcd's flags accept, which consist of only a scheme and an address.

use std::fmt;

#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Url {
    /// Scheme in lower case.
    pub scheme: String,
    /// The host as written, without brackets for IPv6. For Unix schemes, the socket path.
    pub host: String,
    /// The port, or 0 for Unix schemes.
    pub port: u16,
}

impl Url {
    /// Parses a URL by the rules of etcd's `types.NewURLs`.
    ///
    /// # Errors
    /// Returns etcd's error message if the URL is invalid.
    pub fn parse(text: &str) -> Result<Url, String> {
        let bad_scheme = || format!("URL scheme must be http, https, unix, or unixs: {text}");
        let (scheme, rest) = text.split_once(':').ok_or_else(bad_scheme)?;
        let scheme = scheme.to_ascii_lowercase();
        match scheme.as_str() {
            "http" | "https" => {}
            "unix" | "unixs" => {
                let path = rest.strip_prefix("//").unwrap_or(rest);
                return Ok(Url { scheme, host: path.to_string(), port: 0 });
            }
            _ => return Err(bad_scheme()),
        }
        let bad_address = || format!("URL address does not have the form \"host:port\": {text}");
        let authority = rest.strip_prefix("//").ok_or_else(bad_address)?;
        if authority.contains('/') {
            return Err(format!("URL must not contain a path: {text}"));
        }
        let (host, port) = authority.rsplit_once(':').ok_or_else(bad_address)?;
        let host = match host.strip_prefix('[') {
            Some(inner) => inner.strip_suffix(']').ok_or_else(bad_address)?,
            None if host.contains(':') => return Err(bad_address()),
            None => host,
        };
        let port = port.parse().map_err(|_| bad_address())?;
        Ok(Url { scheme, host: host.to_string(), port })
    }

    pub fn is_unix(&self) -> bool {
        self.scheme.starts_with("unix")
    }

    pub fn is_secure(&self) -> bool {
        matches!(self.scheme.as_str(), "https" | "unixs")
    }

    /// Returns the host and port for the authority of a request.
    pub fn authority(&self) -> String {
        match (self.is_unix(), self.host.contains(':')) {
            (true, _) => self.tls_host().to_owned(),
            (false, true) => format!("[{}]:{}", self.host, self.port),
            (false, false) => format!("{}:{}", self.host, self.port),
        }
    }

    /// Returns the server name to verify in TLS. For a socket path that does not have the form `name:port`, this is
    /// `localhost`.
    pub fn tls_host(&self) -> &str {
        match self.host.split_once(':') {
            Some((host, _)) if self.is_unix() && !host.contains('/') => host,
            _ if self.is_unix() => "localhost",
            _ => &self.host,
        }
    }

    /// Checks that a listener can bind to the URL: its host must be an IP address or `localhost` (F-7).
    ///
    /// # Errors
    /// Returns etcd's error message for any other host.
    pub fn check_bindable(&self) -> Result<(), String> {
        let ip = self.host.parse::<std::net::IpAddr>().is_ok();
        if self.is_unix() || ip || self.host == "localhost" {
            Ok(())
        } else {
            Err(format!("expected IP in URL for binding ({self})"))
        }
    }

    /// Returns whether the URL is reachable only from this machine.
    pub fn is_loopback(&self) -> bool {
        let is_loopback = |ip: std::net::IpAddr| ip.is_loopback();
        self.scheme.starts_with("unix") || self.host == "localhost" || self.host.parse().is_ok_and(is_loopback)
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.is_unix() {
            // A relative path, or one that starts with two slashes, needs the `//` of an authority before it.
            true if self.host.starts_with("//") || !self.host.starts_with('/') => {
                write!(f, "{}://{}", self.scheme, self.host)
            }
            true => write!(f, "{}:{}", self.scheme, self.host),
            false => write!(f, "{}://{}", self.scheme, self.authority()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shapes() {
        for text in [
            "http://127.0.0.1:2379",
            "https://[::1]:1",
            "unix:/run/x",
            "unix:////x",
            "unix://localhost:1",
            "http://localhost:0",
        ] {
            assert_eq!(Url::parse(text).expect("valid").to_string(), text);
        }
        let short = Url::parse("unixs:///run/x").expect("valid");
        assert_eq!(
            (short.to_string(), short.host.as_str(), short.tls_host()),
            ("unixs:/run/x".into(), "/run/x", "localhost")
        );
        assert_eq!(Url::parse("unixs://etcd-1:7").expect("valid").tls_host(), "etcd-1");
        for (text, why) in [
            ("127.0.0.1:1", "URL scheme must be http, https, unix, or unixs: 127.0.0.1:1"),
            ("ftp://a:1", "URL scheme must be http, https, unix, or unixs: ftp://a:1"),
            ("http://a", "URL address does not have the form \"host:port\": http://a"),
            ("http://a:1/x", "URL must not contain a path: http://a:1/x"),
        ] {
            assert_eq!(Url::parse(text).expect_err("malformed"), why);
        }
    }
}
