//! Defines the connection options.

use crate::tls::{OpenSslClientConfig, TlsOptions};
use std::fmt;
use std::time::Duration;

/// Options for [`Client::connect`](crate::Client::connect).
#[derive(Clone, Default)]
pub struct ConnectOptions {
    pub(crate) user: Option<(String, String)>,
    pub(crate) keep_alive: Option<(Duration, Duration)>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) connect_timeout: Option<Duration>,
    pub(crate) tls: Option<TlsOptions>,
    pub(crate) require_leader: bool,
}

impl ConnectOptions {
    /// Creates the default options.
    pub const fn new() -> ConnectOptions {
        ConnectOptions {
            user: None,
            keep_alive: None,
            timeout: None,
            connect_timeout: None,
            tls: None,
            require_leader: false,
        }
    }
    /// Sets the username and password.
    pub fn with_user(mut self, name: impl Into<String>, password: impl Into<String>) -> ConnectOptions {
        self.user = Some((name.into(), password.into()));
        self
    }
    /// Enables TLS. Endpoints without a scheme then default to `https://`.
    pub fn with_tls(mut self, tls: TlsOptions) -> ConnectOptions {
        self.tls = Some(tls);
        self
    }
    /// Enables TLS, like [`ConnectOptions::with_tls`]. The connection uses rustls, not OpenSSL.
    pub fn with_openssl_tls(self, tls: OpenSslClientConfig) -> ConnectOptions {
        self.with_tls(tls.0)
    }
    /// Configures keepalive pings for connections that have requests in flight.
    ///
    /// The client sends a ping every `interval` (at least 10 seconds) and closes the connection if the ping is not
    /// acknowledged within `timeout`. The defaults are 10 and 6 seconds.
    pub fn with_keep_alive(mut self, interval: Duration, timeout: Duration) -> ConnectOptions {
        self.keep_alive = Some((interval, timeout));
        self
    }
    /// Sets the request timeout, which includes connection setup and retries.
    pub fn with_timeout(mut self, timeout: Duration) -> ConnectOptions {
        self.timeout = Some(timeout);
        self
    }
    /// Sets how long a request waits for a connection to any endpoint. The default is 5 seconds.
    pub fn with_connect_timeout(mut self, timeout: Duration) -> ConnectOptions {
        self.connect_timeout = Some(timeout);
        self
    }
    /// Has no effect: pings detect dead connections. See [`ConnectOptions::with_keep_alive`].
    pub fn with_tcp_keepalive(self, _interval: Duration) -> ConnectOptions {
        self
    }
    /// Has no effect: idle connections are never pinged, because servers disconnect clients that do so.
    pub fn with_keep_alive_while_idle(self, _enabled: bool) -> ConnectOptions {
        self
    }
    /// Makes requests fail and watches end when the member has no leader.
    pub fn with_require_leader(mut self, require_leader: bool) -> ConnectOptions {
        self.require_leader = require_leader;
        self
    }
    /// Has no effect: the client always refreshes a token that the server no longer accepts.
    pub fn with_auto_token_refresh(self, _enabled: bool) -> ConnectOptions {
        self
    }
}

/// Omits the password.
impl fmt::Debug for ConnectOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectOptions")
            .field("user", &self.user.as_ref().map(|(name, _)| name))
            .field("keep_alive", &self.keep_alive)
            .field("timeout", &self.timeout)
            .field("connect_timeout", &self.connect_timeout)
            .field("tls", &self.tls)
            .field("require_leader", &self.require_leader)
            .finish()
    }
}
