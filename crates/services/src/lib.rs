//! Implements etcd's gRPC services without any I/O. The services turn batches of requests into batches of responses,
//! and hand anything that must wait to the node with a ticket.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! Invariant: the services never block, and know nothing of sockets, HTTP, transport streams, clocks or an async
//! runtime. They reach the frontend through [`transport`] and the rest of the member through [`NodeAccess`].
//!
//! [`RpcServices`] routes each RPC to its service. Each service is one type in a module of the same name, with its own
//! type for the wait states of its RPCs.

#![forbid(unsafe_code)]

mod access;
mod admission;
mod auth;
mod browse;
pub mod budget;
mod caller;
mod calls;
mod client;
pub mod cluster;
mod context;
mod counts;
pub mod deadline;
mod dispatch;
mod election;
mod fair;
mod header;
mod health;
pub mod hub;
mod ids;
mod kv;
mod lease;
pub mod limits;
mod lock;
pub mod log;
mod logins;
mod maintenance;
mod membership;
mod migration;
mod permissions;
mod propose;
mod raw;
mod responses;
mod revision_times;
mod service;
mod settings;
pub mod status;
pub mod summary;
pub mod test_frontend;
mod throttle;
mod timeout;
mod traffic;
pub mod transport;
pub mod usage;
mod wait_queue;
pub mod watch;
mod work;

pub use self::access::{MigrationCall, NodeAccess, TrafficCall, Work, WorkKind};
pub use self::counts::{ClientCalls, Counts, WatchCounts};
pub use self::dispatch::RpcServices;
pub use self::ids::RequestIds;
pub use self::logins::passwords::PASSWORD_BYTES_MAX;
pub use self::logins::{LoginOptions, Logins, Signer, Tokens};
pub use self::maintenance::storage_version;
pub use self::revision_times::{RevisionSample, RevisionTimes};
pub use self::settings::{ResponseSizes, Settings};

#[cfg(test)]
mod tests;
