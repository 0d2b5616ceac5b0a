//! Defines [`Client`], with the state that its clones share and the settings that each clone owns.
//!
//! The submodules implement retries ([`call`]), auth tokens, endpoint management, and the shared watch and lease
//! streams. The sibling modules add the public operations as methods of [`Client`].

mod builder;
mod call;
mod embedded;
mod endpoints;
mod failover;
mod lease_stream;
mod token;
mod watch_stream;

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

pub use builder::ClientBuilder;
pub use call::RetryPolicy;
pub use embedded::EmbeddedEndpoint;
use embedded::LocalSocket;
pub(crate) use embedded::Shutdown;
use endpoints::SyncTask;
use lease_stream::Keeper;
pub use lease_stream::{LeaseLost, Renewal};
pub(crate) use lease_stream::{Registration, State, duration};
pub(crate) use token::Token;
use token::Tokens;
use watch_stream::Hubs;
pub(crate) use watch_stream::queue::{Queue, Taken};
pub(crate) use watch_stream::{Command, reason};

use crate::config::{Config, Endpoints};
use crate::namespace::Namespace;
use crate::sync::lock;
use crate::transport::balancer::Balancer;
use crate::transport::endpoint::Endpoint;
use crate::{Error, IntoBytes, Op, OpResponse};

/// The maximum number of attempts per request (clientv3 `defaultUnaryMaxRetries`).
const MAX_ATTEMPTS: u32 = 100;

/// The delay after each round of attempts over all endpoints (clientv3 `defaultBackoffWaitBetween`).
const RETRY_DELAY: Duration = Duration::from_millis(25);

/// A client for an etcd cluster.
///
/// Cloning is cheap, and clones share their connections. The connections close when the last clone is dropped.
///
/// ```
/// # cetera_testing::example! { |started|
/// use cetera_etcd::Client;
///
/// let client = Client::new(["etcd-1:2379", "etcd-2:2379", "etcd-3:2379"])?;
/// # let client = started;
/// let writer = client.clone();
/// let writing = tokio::spawn(async move { writer.put("greeting", "hello").await });
/// println!("written at revision {}", writing.await??.revision());
/// # }
/// ```
#[derive(Clone)]
pub struct Client {
    pub(crate) core: Arc<Core>,
    pub(crate) scope: Scope,
}

/// State shared by all clones.
pub(crate) struct Core {
    pub(crate) config: Arc<Config>,
    pub(crate) balancer: Arc<Balancer>,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) watches: Hubs,
    pub(crate) leases: Keeper,
    pub(crate) sync_task: SyncTask,
    local_socket: Option<Arc<LocalSocket>>,
    /// The core of [`Client::standby`], while it is in use.
    standby: Mutex<Weak<Core>>,
    /// The core of [`Client::independent`].
    independent: OnceLock<Arc<Core>>,
}

impl Core {
    fn new(config: Arc<Config>, balancer: Arc<Balancer>, tokens: Arc<Tokens>) -> Arc<Core> {
        let (watches, leases, sync_task, standby, independent) = Default::default();
        let local_socket = LocalSocket::of(&balancer);
        Arc::new(Core { config, balancer, tokens, watches, leases, sync_task, local_socket, standby, independent })
    }
}

/// Settings owned by each clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope {
    pub(crate) timeout: Option<Duration>,
    pub(crate) require_leader: bool,
    /// Metadata that a proxy passes on.
    pub(crate) forwarded: Option<Arc<http::HeaderMap>>,
    /// Whether the caller repeats a write whose outcome is unknown, so that it need not wait for a stalled member.
    pub(crate) caller_retries: bool,
    pub(crate) namespace: Namespace,
    /// The outermost layer that operations pass through.
    pub(crate) layer: Option<Arc<dyn Layer>>,
}

/// Middleware that intercepts key-value operations.
pub(crate) trait Layer: fmt::Debug + Send + Sync {
    /// Runs an operation for `client`, whose outermost layer is `self`.
    fn run<'a>(&'a self, client: &'a Client, op: Op) -> Running<'a>;
    /// Records that a watch has reached `revision`.
    fn observe(&self, revision: i64);
}

/// An operation in flight.
pub(crate) type Running<'a> = Pin<Box<dyn Future<Output = Result<OpResponse, Error>> + Send + 'a>>;

impl Client {
    /// Creates a client with default settings.
    ///
    /// `endpoints` can be one address (`"a:2379"`), a comma-separated string (`"a:2379,b:2379"`) or a list (`["a:2379",
    /// "b:2379"]`). The client connects on first use and does not need a runtime until then.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Invalid`] if `endpoints` is empty or contains a malformed address.
    pub fn new(endpoints: impl Endpoints) -> Result<Client, Error> {
        Client::builder(endpoints).build()
    }

    /// Returns a builder for configuring timeouts, TLS and authentication.
    pub fn builder(endpoints: impl Endpoints) -> ClientBuilder {
        ClientBuilder::new(endpoints)
    }

    pub(crate) fn from_config(endpoints: Vec<Endpoint>, config: Config) -> Client {
        let scope = Scope { timeout: config.timeout, ..Scope::default() };
        let tokens = Arc::new(Tokens::new(&config));
        Client { scope, ..Client::assemble(endpoints, config, tokens) }
    }

    /// Creates a client that shares only `tokens` with other clients.
    pub(crate) fn assemble(endpoints: Vec<Endpoint>, config: Config, tokens: Arc<Tokens>) -> Client {
        let config = Arc::new(config);
        let balancer = Arc::new(Balancer::new(endpoints, Arc::clone(&config)));
        Client::on(Core::new(config, balancer, tokens))
    }

    /// Creates a client on existing connections. Syncing the endpoints is left to the client that owns them.
    pub(crate) fn with_balancer(balancer: &Arc<Balancer>, config: Config) -> Client {
        let config = Config { sync_interval: None, ..config };
        let tokens = Arc::new(Tokens::new(&config));
        Client::on(Core::new(Arc::new(config), Arc::clone(balancer), tokens))
    }

    /// Returns a clone with its own watch and lease streams on the same connections.
    pub(crate) fn with_own_streams(&self) -> Client {
        let Core { config, balancer, tokens, .. } = &*self.core;
        let config = Arc::new(Config { sync_interval: None, ..(**config).clone() });
        Client { core: Core::new(config, Arc::clone(balancer), Arc::clone(tokens)), scope: self.scope.clone() }
    }

    /// Returns a client for the same namespace and endpoints that depends on none of this client's tasks, unless it
    /// cannot connect. It must only be used on the lease thread, which then drives its connections.
    pub(crate) fn independent(&self) -> Client {
        let Core { config, balancer, tokens, independent, .. } = &*self.core;
        let core = independent.get_or_init(|| {
            let config = Config { sync_interval: None, ..(**config).clone() };
            Core::new(Arc::new(config), balancer.twin(), tokens.with_own_logins())
        });
        let scope = Scope { namespace: self.scope.namespace.clone(), ..self.for_shared_task().scope };
        Client { core: Arc::clone(core), scope }
    }

    /// Works like [`Client::independent`], but with temporary connections, and fails fast if it cannot connect.
    pub(crate) fn standby(&self) -> Client {
        let Core { config, balancer, tokens, standby, .. } = &*self.core;
        let mut standby = lock(standby);
        let core = standby.upgrade().unwrap_or_else(|| {
            let config = Config { fail_fast: true, sync_interval: None, on_failed_attempt: None, ..(**config).clone() };
            let config = Arc::new(config);
            Core::new(Arc::clone(&config), Arc::new(balancer.duplicate(config)), tokens.with_own_logins())
        });
        *standby = Arc::downgrade(&core);
        Client { core, scope: Scope { namespace: self.scope.namespace.clone(), ..Scope::default() } }
    }

    /// Returns a handle for a shared background task, without this clone's timeout, namespace or layers.
    pub(crate) fn for_shared_task(&self) -> Client {
        let scope = Scope { require_leader: self.scope.require_leader, ..Scope::default() };
        Client { scope, ..Client::on(Arc::clone(&self.core)) }
    }

    /// Creates a handle with the default scope.
    pub(crate) fn on(core: Arc<Core>) -> Client {
        Client { core, scope: Scope::default() }
    }

    /// Returns a clone with a different request timeout, or with no timeout for `None` or `Duration::MAX`.
    ///
    /// The timeout includes connecting and retries.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// use cetera_etcd::Error;
    /// use std::time::Duration;
    ///
    /// match client.with_timeout(Duration::from_secs(2)).get("config").await {
    ///     Err(Error::DeadlineExceeded) => println!("timed out"),
    ///     found => println!("{} found", found?.count),
    /// }
    /// # }
    /// ```
    pub fn with_timeout(&self, timeout: impl Into<Option<Duration>>) -> Client {
        let mut client = self.clone();
        client.scope.timeout = timeout.into();
        client
    }

    /// Returns a clone whose requests and watches fail with [`Error::NoLeader`] if the member has no leader.
    pub fn require_leader(&self) -> Client {
        let mut client = self.clone();
        client.scope.require_leader = true;
        client
    }

    /// Returns a clone that is confined to the keys under `prefix`.
    ///
    /// The prefix is added to every key in requests and removed from every key in responses. This covers operations,
    /// conditions, watches and the keys attached to leases. Calling `namespace` on the result appends another prefix.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// let app = client.namespace("app/");
    /// app.put("config", "on").await?;
    /// assert_eq!(client.get("app/config").await?.count, 1);
    /// assert_eq!(app.get("").prefix().await?.kvs[0].key, "config");
    /// # }
    /// ```
    ///
    /// The prefix does not apply to permissions ([`Client::auth`]) or to [`raw`](crate::raw) requests.
    pub fn namespace(&self, prefix: impl IntoBytes) -> Client {
        let mut client = self.clone();
        client.scope.namespace = self.scope.namespace.join(&prefix.into_bytes());
        client
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("endpoints", &self.endpoints()).field("scope", &self.scope).finish()
    }
}
