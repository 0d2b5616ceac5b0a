//! An asynchronous client for etcd 3 and Cetera, built on Tokio.
//!
//! The crate covers the features of Go's `clientv3`: keys, transactions, watches, leases, locks, elections and cluster
//! administration. It balances requests across endpoints, retries them when that is safe, resumes watches and renews
//! leases. Building it does not require `protoc`.
//!
//! # Getting started
//!
//! ```
//! # cetera_testing::example! { |started|
//! use cetera_etcd::Client;
//!
//! let client = Client::new("127.0.0.1:2379")?;
//! # let client = started;
//! client.put("greeting", "hello").await?;
//! for kv in client.get("greeting").await? {
//!     println!("{} = {}", kv.key_str(), kv.value_str());
//! }
//! # }
//! ```
//!
//! A [`Client`] is cheap to clone, and clones share their connections. Methods such as [`Client::get`] return a
//! builder: chain options onto it, then await it to send the request. [`Get::new`], [`Put::new`] and [`Delete::new`]
//! create the same operations as plain values for a [`Txn`] or [`Client::execute`].
//!
//! Watches and other streams have `next` and `try_next` methods, and also implement [`Stream`](futures_core::Stream).
//!
//! # A tour of the API
//!
//! The [`cookbook`] has complete examples and a guide for Go users.
//!
//! | Task | API |
//! | --- | --- |
//! | Read, write and delete keys | [`Client::get`], [`Client::put`], [`Client::delete`] |
//! | Read large ranges | [`Get::stream`], [`Get::pages`] |
//! | Update keys atomically | [`Client::txn`] with [`Compare`], or [`Client::stm`] |
//! | Watch for changes | [`Client::watch`], [`Client::list_watch`], [`Client::cache`] |
//! | Delete keys when their owner dies | [`Client::lease`], [`Client::register`] |
//! | Delete a key after a time | [`Put::ttl`] |
//! | Take a lock or elect a leader | [`Client::mutex`], [`Client::election`] |
//! | Distribute jobs among workers | [`Client::work_queue`] |
//! | Use barriers and queues | [`concurrency`] |
//! | Confine a client to a key prefix | [`Client::namespace`] |
//! | Configure timeouts, authentication and TLS | [`Client::builder`], [`Client::with_timeout`], `Tls` |
//! | Administer a cluster | [`Client::members`], [`Client::member_at`], [`Client::auth`] |
//! | Handle errors | [`Error`] |
//! | Call etcd from synchronous code | [`blocking`] |
//! | Test against an in-process server | `Server::start` in the `cetera-testing` crate |
//!
//! # Retries and timeouts
//!
//! Reads are retried on transient errors. Writes are retried only if no server processed them, so a write is never
//! applied twice. [`Client::disarm`], [`Client::move_leader`], [`Lease::revoke`] and the grant of a lease without a
//! chosen ID are retried like reads.
//!
//! By default, a request waits up to 5 seconds for a connection and has no other timeout. Set one with
//! [`ClientBuilder::timeout`] or [`Client::with_timeout`].
//!
//! # Cancel safety
//!
//! Any future from this crate can be dropped, for example by a timeout or `select!`, without leaking resources. A
//! method is *cancel safe* if dropping its future and calling it again loses nothing and reorders nothing.
//!
//! Every request follows the same rule:
//!
//! - A **read** is cancel safe. The next call sends a new request.
//! - A **write** is not cancel safe. It may still be applied after its future is dropped, and its response is lost.
//!
//! The methods of a stream are cancel safe, and the stream keeps working between calls, so they suit a `select!` loop.
//! So do the queues' `dequeue` methods. Other methods start over with each call. To run one of those in a loop, create
//! its future once and pin it:
//!
//! ```
//! # cetera_testing::example! { |client|
//! let mutex = client.mutex("/locks/report");
//! let mut locking = std::pin::pin!(mutex.lock());
//! let mut ticks = tokio::time::interval(std::time::Duration::from_secs(1));
//! let guard = loop {
//!     tokio::select! {
//!         guard = &mut locking => break guard?,
//!         _ = ticks.tick() => println!("waiting for the lock"),
//!     }
//! };
//! # }
//! ```
//!
//! # Threads and process exit
//!
//! Requests and watches run on the caller's runtime. Leases are renewed on a thread that the whole process shares, and
//! over separate connections, so a blocking call in the application cannot cost it a lock. While the endpoints accept
//! no new connections, the renewals use the application's connections, which do depend on its runtime.
//!
//! All of the client's timeouts and delays use real time, so it works in a test that pauses Tokio's clock. The test's
//! own timers still fire as soon as it waits for the server, so limit a request there with [`Client::with_timeout`].
//!
//! An exiting process waits up to two seconds for the release of dropped guards. See [`disable_exit_handler`] for the
//! opt-out, and for the effects of `fork`.
//!
//! # Feature flags
//!
//! - `tls` (default): TLS connections with `Tls`. Without it, the crate builds faster and compiles no C code, and the
//!   client rejects `https` and `unixs` endpoints.
//! - `naming` (default): service discovery with `Client::service`. Depends on `serde_json`.
//! - `tonic`: load-balanced `tonic` channels with `Service::channel`. Implies `naming`.
//! - `serde`: typed JSON values with `Client::get_json`, `Client::put_json`, `Client::update_json`, `Watch::json` and
//!   `Cache::get_json`.

#![deny(unsafe_code)]
#![warn(missing_docs)]

pub mod blocking;
mod bytes;
mod cache;
mod client;
mod cluster;
pub mod concurrency;
mod config;
pub mod cookbook;
mod error;
mod execute;
#[cfg(feature = "serde")]
mod json;
mod kubernetes;
mod layer;
mod lease;
mod lease_id;
mod maintenance;
mod namespace;
#[cfg(feature = "naming")]
mod naming;
mod op;
pub mod raw;
mod reads;
mod release;
mod response;
mod runtime;
mod status;
mod stream;
mod sync;
#[doc(hidden)]
pub mod time;
#[cfg(feature = "tls")]
mod tls;
mod transport;
mod users;
mod watch;

pub use ::bytes::Bytes;
pub use bytes::{IntoBytes, prefix_end};
pub use cache::{Cache, CacheWatch};
pub use client::{Client, ClientBuilder, LeaseLost, Renewal};
pub use cluster::{Member, Members};
pub(crate) use config::Config;
pub use config::{Endpoints, FailedAttempt, Listener};
pub use error::Error;
pub use execute::ResponseFuture;
#[cfg(feature = "serde")]
pub use json::{JsonEvent, JsonWatcher};
pub use kubernetes::{Kubernetes, Optimistic, OptimisticResponse};
pub use lease::{Lease, Renewals, TimeToLive};
pub use lease_id::LeaseId;
pub use maintenance::snapshot::Snapshot;
pub use maintenance::{Alarm, AlarmKind, HashKv, MemberClient, MemberStatus};
#[cfg(feature = "naming")]
pub use naming::{Instance, Service, ServiceChange, ServiceChanges};
pub use op::{Comparable, Compare, Delete, Get, Op, Operation, Put, Txn};
pub use reads::key_values::KeyValues;
pub use reads::list_watch::{Change, ListWatch};
pub use reads::mirror::Mirror;
pub use reads::pages::Pages;
pub use release::disable_exit_handler;
pub use response::{DeleteResponse, GetResponse, Header, KeyValue, OpResponse, PutResponse, TxnResponse};
pub use status::Code;
pub(crate) use status::Status;
#[cfg(feature = "tls")]
pub use tls::Tls;
/// The version of rustls that [`Tls::from_rustls`] accepts.
#[cfg(feature = "tls")]
pub use tokio_rustls::rustls;
pub use users::{Access, Auth, AuthStatus, Permission};
pub use watch::{Event, Watch, Watcher};

// For `cetera-embed`.
#[doc(hidden)]
pub use {client::EmbeddedEndpoint, release::finish_releases};
