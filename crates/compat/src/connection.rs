//! Wraps the `cetera_etcd` client that a [`Client`](crate::Client), its clones and its per-service clients share.

use crate::ConnectOptions;
use crate::error::{Error, Result, TransportError};
use cetera_etcd::raw::{RawStream, RetryPolicy};
use http::Uri;
use prost::Message;
use std::fmt;
use std::pin::pin;
use std::sync::{Arc, PoisonError, RwLock};
use std::task::{Context, Poll};

pub(crate) use cetera_etcd::raw::proto::services::MethodId;

type User = Option<(String, String)>;

/// A shared handle to the cluster, with per-handle message size limits.
#[derive(Clone)]
pub(crate) struct Connection {
    shared: Arc<Shared>,
    /// The maximum request size in bytes, if any.
    pub(crate) max_request: Option<usize>,
    /// The maximum response size in bytes, if any.
    pub(crate) max_answer: Option<usize>,
}

struct Shared {
    options: ConnectOptions,
    now: RwLock<Now>,
}

/// The state that can change while requests are in flight.
struct Now {
    etcd: cetera_etcd::Client,
    /// The endpoints of `etcd`. If this list becomes empty, `etcd` keeps the last endpoint but is not used.
    endpoints: Vec<String>,
    user: User,
}

impl Connection {
    /// Creates a connection. Sends nothing unless there are credentials to log in with.
    pub(crate) async fn new(endpoints: &[&str], options: ConnectOptions) -> Result<Connection> {
        if endpoints.is_empty() {
            return Err(Error::InvalidArgs("empty endpoints".to_string()));
        }
        let endpoints: Vec<_> = endpoints.iter().map(|e| address(e, &options)).collect::<Result<_>>()?;
        let user = options.user.clone();
        let etcd = log_in(&endpoints, &options, user.clone()).await?;
        let shared = Shared { options, now: RwLock::new(Now { etcd, endpoints, user }) };
        Ok(Connection { shared: Arc::new(shared), max_request: None, max_answer: None })
    }

    fn read_now<T>(&self, read: impl FnOnce(&Now) -> T) -> T {
        read(&self.shared.now.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn change<T>(&self, change: impl FnOnce(&mut Now) -> T) -> T {
        change(&mut self.shared.now.write().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the underlying client.
    pub(crate) fn etcd(&self) -> Result<cetera_etcd::Client> {
        let etcd = self.read_now(|now| (!now.endpoints.is_empty()).then(|| now.etcd.clone()));
        Ok(etcd.ok_or_else(|| tonic::Status::unavailable("no endpoints left; add one with `add_endpoint`"))?)
    }

    pub(crate) fn add_endpoint(&self, endpoint: &str) -> Result<()> {
        let endpoint = address(endpoint, &self.shared.options)?;
        self.change(|now| {
            now.endpoints.retain(|known| *known != endpoint);
            now.endpoints.push(endpoint);
            now.connect()
        })
    }

    pub(crate) fn remove_endpoint(&self, endpoint: &str) -> Result<()> {
        let endpoint = address(endpoint, &self.shared.options)?;
        self.change(|now| {
            now.endpoints.retain(|known| *known != endpoint);
            now.connect()
        })
    }

    /// Logs in again. Open streams are not affected.
    pub(crate) async fn refresh_token(&self) -> Result<()> {
        let user = self.read_now(|now| now.user.clone());
        self.update_user(user).await
    }

    /// Switches all clones to another user. If the login fails, nothing changes.
    pub(crate) async fn update_user(&self, user: User) -> Result<()> {
        let endpoints = self.etcd()?.endpoints();
        let etcd = log_in(&endpoints, &self.shared.options, user.clone()).await?;
        self.change(|now| {
            (now.etcd, now.user) = (etcd, user);
            now.connect()
        })
    }

    /// Sends a request that is safe to retry.
    pub(crate) async fn read<Q: Message, S: Message + Default>(&self, method: MethodId, request: Q) -> Result<S> {
        self.call(method, RetryPolicy::Yes, request).await
    }

    /// Sends a request that must take effect at most once.
    pub(crate) async fn write<Q: Message, S: Message + Default>(&self, method: MethodId, request: Q) -> Result<S> {
        self.call(method, RetryPolicy::No, request).await
    }

    async fn call<Q: Message, S: Message + Default>(
        &self,
        method: MethodId,
        repeat: RetryPolicy,
        request: Q,
    ) -> Result<S> {
        within(self.max_request, &request).map_err(tonic::Status::resource_exhausted)?;
        let answer: S = self.etcd()?.call_raw(method, repeat, &request).await?;
        within(self.max_answer, &answer).map_err(tonic::Status::out_of_range)?;
        Ok(answer)
    }

    /// Starts a server-streaming RPC and waits for its first response.
    pub(crate) async fn ask<Q, S>(&self, method: MethodId, request: Q) -> Result<Answers<Q, S>>
    where
        Q: Message,
        S: Message + Default,
    {
        let etcd = self.etcd()?;
        self.in_time(async {
            loop {
                let mut stream: RawStream<Q, S> = etcd.stream_raw(method).await?;
                let asked = async {
                    stream.send(&request).await?;
                    stream.finish()?;
                    stream.message().await
                };
                let refusal = match asked.await {
                    Ok(first) => return Ok(Answers { first, stream }),
                    Err(status) => status,
                };
                if !stream.refresh_token(&refusal).await? {
                    return Err(refusal.into());
                }
            }
        })
        .await
    }

    /// Applies the configured request timeout to a future.
    pub(crate) async fn in_time<T>(&self, wait: impl Future<Output = Result<T>>) -> Result<T> {
        let Some(timeout) = self.shared.options.timeout else { return wait.await };
        let late = |_| tonic::Status::deadline_exceeded("context deadline exceeded");
        cetera_etcd::time::timeout(timeout, wait).await.map_err(late)?
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("endpoints", &self.read_now(|now| now.endpoints.clone()))
            .finish_non_exhaustive()
    }
}

impl Now {
    fn connect(&self) -> Result<()> {
        if self.endpoints.is_empty() { Ok(()) } else { Ok(self.etcd.set_endpoints(&self.endpoints)?) }
    }
}

/// Builds the underlying client and verifies the credentials, if any.
async fn log_in(endpoints: &[String], options: &ConnectOptions, user: User) -> Result<cetera_etcd::Client> {
    let mut builder = cetera_etcd::Client::builder(endpoints).max_send_bytes(usize::MAX);
    // Build without TLS first, to distinguish endpoint errors from TLS errors.
    builder.clone().build()?;
    if let Some(tls) = options.tls.clone() {
        builder = builder.tls(tls.into_tls());
    }
    if let Some(timeout) = options.timeout {
        builder = builder.timeout(timeout);
    }
    if let Some(timeout) = options.connect_timeout {
        builder = builder.dial_timeout(timeout);
    }
    if let Some((interval, timeout)) = options.keep_alive {
        builder = builder.keep_alive(interval, timeout);
    }
    let has_user = user.is_some();
    if let Some((name, password)) = user {
        builder = builder.user(name, password);
    }
    let etcd = builder.build().map_err(|e| Error::TransportError(TransportError(e.to_string())))?;
    if has_user {
        etcd.log_in_raw().await?;
    }
    Ok(if options.require_leader { etcd.require_leader() } else { etcd })
}

/// Normalizes an endpoint to a URL with a scheme, so that different spellings compare equal.
fn address(endpoint: &str, options: &ConnectOptions) -> Result<String> {
    let has_tls = options.tls.is_some();
    let parsed = cetera_etcd::raw::ParsedEndpoint::parse(endpoint).ok();
    if parsed.as_ref().is_some_and(|parsed| parsed.url(has_tls).is_unix()) {
        return Ok(endpoint.to_string());
    }
    if has_tls && parsed.is_some_and(|parsed| parsed.tls == Some(false)) {
        return Err(Error::InvalidArgs("TLS options are only supported with HTTPS URLs".to_string()));
    }
    let scheme = match endpoint.contains("://") {
        true => "",
        false if has_tls => "https://",
        false => "http://",
    };
    let address = format!("{scheme}{}", endpoint.trim_end_matches('/'));
    address.parse::<Uri>()?;
    Ok(address)
}

/// Checks a message against a size limit.
fn within(limit: Option<usize>, message: &impl Message) -> Result<(), String> {
    let Some(limit) = limit else { return Ok(()) };
    let bytes = message.encoded_len();
    let text = || format!("message length too large: found {bytes} bytes, the limit is: {limit} bytes");
    if bytes <= limit { Ok(()) } else { Err(text()) }
}

/// The responses of a server-streaming RPC.
pub(crate) struct Answers<Q, S> {
    /// The first response, which has already been received.
    first: Option<S>,
    stream: RawStream<Q, S>,
}

impl<Q: Message, S: Message + Default> Answers<Q, S> {
    /// Returns the next response, or `None` at the end of the stream. This method is cancel safe.
    pub(crate) async fn message(&mut self) -> Result<Option<S>> {
        match self.first.take() {
            Some(first) => Ok(Some(first)),
            None => Ok(self.stream.message().await?),
        }
    }

    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<S>>> {
        pin!(self.message()).poll(cx).map(Result::transpose)
    }
}

impl<Q, S> fmt::Debug for Answers<Q, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answers").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TlsOptions;

    #[test]
    fn endpoints_are_normalized() {
        let plain = ConnectOptions::new();
        for endpoint in ["a:1", "http://a:1", "http://a:1/"] {
            assert_eq!(address(endpoint, &plain).unwrap(), "http://a:1");
        }
        for endpoint in ["HTTP://u:p@a:1/v3", "http://:1", "unix:///run/a"] {
            assert_eq!(address(endpoint, &plain).unwrap(), endpoint);
        }
        let tls = ConnectOptions::new().with_tls(TlsOptions::new());
        assert!(matches!(address("HTTP://a:1", &tls), Err(Error::InvalidArgs(_))));
        assert_eq!(address("a:1", &tls).unwrap(), "https://a:1");
        assert!(matches!(address("http://a:1", &tls), Err(Error::InvalidArgs(_))));
        assert!(matches!(address("a b", &plain), Err(Error::InvalidUri(_))));
    }

    #[tokio::test]
    async fn invalid_options_fail_before_connecting() {
        let connect = async |endpoints: &[&str], options| Connection::new(endpoints, options).await.err().unwrap();
        assert!(matches!(connect(&[], ConnectOptions::new()).await, Error::InvalidArgs(_)));
        assert!(matches!(connect(&["a:0"], ConnectOptions::new()).await, Error::InvalidArgs(_)));
        let tls = TlsOptions::new().ca_certificate(crate::Certificate::from_pem("none"));
        let options = ConnectOptions::new().with_tls(tls);
        assert!(matches!(connect(&["a:1"], options).await, Error::TransportError(_)));
    }
}
