//! Builds a client with custom settings.

use super::Client;
use crate::Error;
use crate::config::{Config, Endpoints, Listener};
#[cfg(feature = "tls")]
use crate::tls::Tls;
use crate::transport::endpoint::Endpoint;
use std::time::Duration;

/// The default request size limit (clientv3 `defaultClientMaxCallSendMsgSize`).
const MAX_SEND_BYTES: usize = 2 << 20;
/// The default response size limit (clientv3 `defaultClientMaxCallRecvMsgSize`).
const MAX_RECEIVE_BYTES: usize = i32::MAX as usize;
/// The default flow control window per stream.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;

/// A builder for [`Client`], created by [`Client::builder`].
///
/// ```
/// use cetera_etcd::Client;
/// use std::time::Duration;
///
/// let client = Client::builder("a:2379,b:2379,c:2379")
///     .dial_timeout(Duration::from_secs(5))
///     .user("root", "secret")
///     .build()?;
/// # Ok::<(), cetera_etcd::Error>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "call `build`"]
pub struct ClientBuilder {
    endpoints: Vec<String>,
    config: Config,
}

impl ClientBuilder {
    pub(crate) fn new(endpoints: impl Endpoints) -> ClientBuilder {
        let dial_timeout = Duration::from_secs(5);
        let config = Config {
            dial_timeout,
            connection_wait: Some(dial_timeout),
            fail_fast: false,
            keep_alive_time: Duration::from_secs(10),
            keep_alive_timeout: Duration::from_secs(6),
            timeout: None,
            max_send_bytes: MAX_SEND_BYTES,
            max_receive_bytes: MAX_RECEIVE_BYTES,
            stream_window_bytes: STREAM_WINDOW_BYTES,
            user: None,
            token: None,
            #[cfg(feature = "tls")]
            tls: None,
            on_failed_attempt: None,
            sync_interval: None,
        };
        ClientBuilder { endpoints: endpoints.addresses(), config }
    }
    /// Sets how long a request waits for a connection before it fails with [`Error::Unreachable`].
    ///
    /// The default is 5 seconds. As in clientv3, zero means no limit; see
    /// [`wait_for_connection`](Self::wait_for_connection).
    pub fn dial_timeout(mut self, timeout: Duration) -> ClientBuilder {
        if timeout.is_zero() {
            return self.wait_for_connection();
        }
        self.config.dial_timeout = timeout;
        self.config.connection_wait = Some(timeout);
        self
    }
    /// Makes requests wait for a connection until their own timeout expires, or indefinitely if they have none.
    ///
    /// The dial timeout then limits each connection attempt. Call this method after
    /// [`dial_timeout`](Self::dial_timeout), which overrides it.
    pub fn wait_for_connection(mut self) -> ClientBuilder {
        self.config.connection_wait = None;
        self
    }
    /// Sets the timeout for each request, including connecting and retries.
    ///
    /// By default, or with `Duration::MAX`, there is no timeout. [`Client::with_timeout`] overrides this setting.
    pub fn timeout(mut self, timeout: Duration) -> ClientBuilder {
        self.config.timeout = Some(timeout);
        self
    }
    /// Configures HTTP/2 keepalive pings.
    ///
    /// While requests are in flight, the client pings the server every `time` and closes the connection if no response
    /// arrives within `timeout`. The defaults are 10 and 6 seconds. An interval below 10 seconds is raised to 10,
    /// because Go gRPC servers disconnect clients that ping too often.
    pub fn keep_alive(mut self, time: Duration, timeout: Duration) -> ClientBuilder {
        self.config.keep_alive_time = time;
        self.config.keep_alive_timeout = timeout;
        self
    }
    /// Authenticates with a username and password.
    ///
    /// All requests share one token, and the client logs in again when the server rejects it.
    pub fn user(mut self, name: impl Into<String>, password: impl Into<String>) -> ClientBuilder {
        self.config.user = Some((name.into(), password.into()));
        self
    }
    /// Authenticates with an existing token instead of a password.
    pub fn token(mut self, token: impl Into<String>) -> ClientBuilder {
        self.config.token = Some(token.into());
        self
    }
    /// Enables TLS for all endpoints except those with the `http` or `unix` scheme.
    #[cfg(feature = "tls")]
    pub fn tls(mut self, tls: Tls) -> ClientBuilder {
        self.config.tls = Some(tls);
        self
    }
    /// Sets the maximum request size in bytes. The default is 2 MiB.
    pub fn max_send_bytes(mut self, bytes: usize) -> ClientBuilder {
        self.config.max_send_bytes = bytes.min(u32::MAX as usize);
        self
    }
    /// Sets the maximum response size in bytes. The default is 2 GiB.
    pub fn max_receive_bytes(mut self, bytes: usize) -> ClientBuilder {
        self.config.max_receive_bytes = bytes;
        self
    }
    /// Sets the HTTP/2 flow control window of each RPC, which is how far a server may send ahead of the reader.
    ///
    /// The default is 1 MiB. Values are limited to the range from 64 KiB to 1 GiB.
    pub fn stream_window_raw(mut self, bytes: u32) -> ClientBuilder {
        self.config.stream_window_bytes = bytes.clamp(64 << 10, 1 << 30);
        self
    }
    /// Calls [`Client::sync`] every `interval`, starting from the first request.
    pub fn sync_every(mut self, interval: Duration) -> ClientBuilder {
        self.config.sync_interval = Some(interval);
        self
    }
    /// Sets a callback that runs after each failed attempt, before the client retries or returns the error.
    ///
    /// A failed connection attempt is reported once, by a request that is waiting for a connection or else by the next
    /// request.
    ///
    /// The callback must not block: for lease renewals, it runs on the thread that renews all leases.
    ///
    /// ```
    /// use cetera_etcd::{Client, FailedAttempt};
    /// use std::sync::Arc;
    ///
    /// let log = |failed: &FailedAttempt<'_>| eprintln!("{} at {}: {}", failed.method, failed.endpoint, failed.status);
    /// let client = Client::builder("a:2379,b:2379").on_failed_attempt(Arc::new(log)).build()?;
    /// # Ok::<(), cetera_etcd::Error>(())
    /// ```
    pub fn on_failed_attempt(mut self, listener: Listener) -> ClientBuilder {
        self.config.on_failed_attempt = Some(listener);
        self
    }

    /// Creates the client. This does not connect and does not need a runtime.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Invalid`] if there are no endpoints, an endpoint is malformed, or a TLS certificate or key
    /// cannot be loaded.
    pub fn build(self) -> Result<Client, Error> {
        if self.endpoints.is_empty() {
            return Err(Error::Invalid("no endpoints were specified".to_string()));
        }
        #[cfg(feature = "tls")]
        if let Some(tls) = &self.config.tls {
            tls.check()?;
        }
        let endpoints = self.endpoints.iter().map(|e| Endpoint::parse(e)).collect::<Result<_, _>>()?;
        Ok(Client::from_config(endpoints, self.config))
    }
}
