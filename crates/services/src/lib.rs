//! etcd's services: batches of requests in, batches of answers out, and whatever must wait given to the node as a ticket.
//! They never wait, and know no socket, no HTTP, no runtime and no clock: around them are a front ([`seam`]) and the process
//! of a member ([`NodeAccess`]).
//!
//! [`RpcServices`] gives each call to its service. There is one type for each, in a file that bears its name, with an own
//! type for what its calls wait for.

mod access;
mod admission;
pub mod asked;
mod auth;
mod browse;
mod caller;
mod calls;
pub mod cluster;
mod context;
mod counts;
mod dispatch;
mod election;
mod header;
mod health;
mod ids;
mod kv;
mod lease;
mod line;
mod lock;
pub mod log;
mod logins;
mod maintenance;
mod membership;
pub mod memory;
mod propose;
mod rights;
pub mod seam;
mod service;
mod settings;
pub mod status;
mod timeout;
mod url;
pub mod watch;
mod work;

pub use self::access::{NodeAccess, Work, WorkKind};
pub use self::counts::{ClientCalls, Counts, WatchCounts};
pub use self::dispatch::RpcServices;
pub use self::ids::RequestIds;
pub use self::logins::{LoginOptions, Logins, Signer, Tokens};
pub use self::maintenance::{CLUSTER_VERSION_MIN, snapshot_tables, storage_version};
pub use self::settings::Settings;
pub use self::url::Url;

#[cfg(test)]
mod tests;
