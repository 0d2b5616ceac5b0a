//! A client for etcd 3, as complete as Go's `clientv3`.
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
//! | To | there is |
//! | --- | --- |
//! | begin with an example, or come from Go | the [`cookbook`] |
//! | read, write and delete keys | [`Client::get`], [`Client::put`], [`Client::delete`] |
//! | read very many keys | [`Get::stream`], [`Get::pages`] |
//! | change keys only if nobody else did | [`Client::txn`] with [`Compare`], or in code [`Client::stm`] |
//! | see changes as they happen | [`Client::watch`], or with the keys that are there first [`Client::list_watch`] |
//! | have keys that end with the program | [`Client::lease`] |
//! | lock, and elect a leader | [`Client::mutex`], [`Client::election`] |
//! | wait for others, and share out work | barriers and queues in [`concurrency`] |
//! | keep to keys with one prefix | [`Client::namespace`] |
//! | set time limits, a password, TLS | [`Client::builder`], [`Client::with_timeout`], [`Tls`] |
//! | run a cluster | [`Client::members`], [`Client::member_at`] for status and snapshots, [`Client::auth`] for users |
//! | tell errors apart | [`Error`] |
//! | do without async | [`blocking`] |
//! | test a program | the crate `cetera-testing`: `Server::start()?.endpoint()` is a server inside the test |
//!
//! A [`Client`] is cheap to clone and shares its connections; all calls take `&self`. An operation made by the client is
//! awaited; the same operation made by `new` ([`Get::new`], [`Put::new`], …) is a value for a [`Txn`] or for
//! [`Client::execute`].
//!
//! What comes in pieces, like the events of a watch, is read with `next`, or in a loop of `while let` with `try_next`. It is
//! also a `Stream`, for who uses the crate `futures`.
//!
//! **What may be dropped.** Any future of this crate can be dropped at any time, by a timeout or a `select!`: nothing
//! leaks, and what the documentation of a stream's `next` says holds: nothing is lost. A write whose future is dropped may
//! have taken effect.
//!
//! **What is repeated.** A read is repeated while what went wrong may pass. A write is sent again only if no server acted
//! on it, so it never takes effect twice.

#![warn(missing_docs)]

mod answer;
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
mod redact;
mod status;
mod stream;
mod tls;
mod transport;
mod users;
mod watch;

pub use answer::{DeleteResponse, GetResponse, Header, KeyValue, OpResponse, PutResponse, TxnResponse};
pub use bytes::{IntoBytes, prefix_end};
pub use cache::{Cache, CacheWatch};
pub use client::{Client, ClientBuilder, LeaseLost, Renewal};
pub use cluster::{Member, Members};
pub(crate) use config::Config;
pub use config::{Endpoints, FailedAttempt, Listener};
pub use error::Error;
pub use execute::Answer;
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
pub use status::Code;
pub(crate) use status::Status;
pub use tls::Tls;
pub use users::{Access, Auth, AuthStatus, Permission};
pub use watch::{Event, Watch, Watcher};
