//! The client itself: the released face of [`cetera_etcd::Client`], which does the work.

use crate::registering::Registering;
use crate::{Config, Error, FailedAttempt};
use cetera_etcd::ClientBuilder;
use cetera_etcd::raw::{RetryPolicy, Status};
use cetera_proto::services::MethodId;
use prost::Message;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// A handle to a cluster. Clones share connections; each has its own [`Client::with_timeout`].
#[derive(Clone)]
pub struct Client {
    pub(crate) etcd: cetera_etcd::Client,
    config: Arc<Config>,
    timeout: Option<Duration>,
    /// Watches that were begun and that the server has not registered yet.
    pub(crate) registering: Arc<Registering>,
}

impl Client {
    /// A client for these endpoints. Connects when first used.
    ///
    /// # Errors
    /// No endpoint, or one that cannot be an address.
    pub fn new(config: Config) -> Result<Client, Error> {
        Client::new_with(config, |builder| builder)
    }

    /// The same, with what [`Config`] has no words for, such as TLS: `more` adds it.
    ///
    /// ```
    /// use cetera_client::{Client, Config};
    /// use cetera_etcd::Tls;
    ///
    /// let client = Client::new_with(Config::new(["https://etcd-1:2379"]), |builder| builder.tls(Tls::new()))?;
    /// # Ok::<(), cetera_client::Error>(())
    /// ```
    ///
    /// # Errors
    /// No endpoint, one that cannot be an address, or a certificate that cannot be read.
    pub fn new_with(config: Config, more: impl FnOnce(ClientBuilder) -> ClientBuilder) -> Result<Client, Error> {
        if config.endpoints.is_empty() {
            return Err(Error::refused("etcdclient: no available endpoints"));
        }
        let etcd = more(builder(&config)).build().map_err(Error::refused)?;
        let timeout = config.timeout;
        Ok(Client { etcd, config: Arc::new(config), timeout, registering: Arc::default() })
    }

    /// The same client whose unary calls take at most this long. None: forever.
    pub fn with_timeout(&self, timeout: Option<Duration>) -> Client {
        Client { etcd: self.etcd.with_timeout(timeout), timeout, ..self.clone() }
    }

    /// The client that does the work, with all that this one lacks: users, snapshots, raw calls.
    pub fn etcd(&self) -> &cetera_etcd::Client {
        &self.etcd
    }

    /// The endpoints, as given.
    pub fn endpoints(&self) -> &[String] {
        &self.config.endpoints
    }

    pub(crate) fn timeout(&self) -> Option<Duration> {
        self.timeout
    }

    /// A call that changes nothing.
    pub(crate) async fn read<Q: Message, S: Message + Default>(&self, method: MethodId, q: Q) -> Result<S, Error> {
        Ok(self.etcd.call_raw(method, RetryPolicy::Yes, &q).await?)
    }

    /// A call that may change something. The watches that were begun before it tell of it.
    pub(crate) async fn write<Q: Message, S: Message + Default>(&self, method: MethodId, q: Q) -> Result<S, Error> {
        self.registering.wait(self.timeout).await?;
        Ok(self.etcd.call_raw(method, RetryPolicy::No, &q).await?)
    }
}

fn builder(config: &Config) -> ClientBuilder {
    let mut builder = cetera_etcd::Client::builder(&config.endpoints)
        .dial_timeout(config.dial_timeout)
        .wait_for_connection()
        .keep_alive(config.keep_alive_time, config.keep_alive_timeout)
        .max_send_bytes(config.max_send_bytes)
        .max_receive_bytes(config.max_receive_bytes);
    if let Some(timeout) = config.timeout {
        builder = builder.timeout(timeout);
    }
    if let Some((name, password)) = &config.user {
        builder = builder.user(name, password);
    }
    if let Some(token) = &config.token {
        builder = builder.token(token);
    }
    if let Some(listener) = config.on_failed_attempt.clone() {
        builder = builder.on_failed_attempt(Arc::new(move |failed| {
            let cetera_etcd::FailedAttempt { endpoint, method, attempt, status, .. } = *failed;
            let error = &attempt_error(status);
            listener(&FailedAttempt { endpoint, method, attempt, error });
        }));
    }
    builder
}

/// As clientv3 tells of an attempt for which there was no connection.
fn attempt_error(status: &Status) -> Error {
    if !status.unreachable {
        return status.clone().into();
    }
    let cause = format!("latest balancer error: connection error: desc = \"{}\"", status.message);
    Error::new(crate::Code::DeadlineExceeded, cause)
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("config", &self.config).field("timeout", &self.timeout).finish()
    }
}
