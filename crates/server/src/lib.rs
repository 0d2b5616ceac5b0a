//! Runs a Cetera member: frontend threads, node threads, HTTP endpoints, metrics and the program that starts them.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! This crate connects the I/O-free `cetera-node` and `cetera-services` to sockets, threads and clocks. Configuration,
//! logging, the peer transport and sockets are separate crates.

#![deny(unsafe_code)]

mod auto;
#[cfg_attr(not(feature = "backup"), path = "backup_disabled.rs")]
mod backup;
pub mod bootstrap;
pub mod compaction;
mod conditions;
pub mod embedded;
#[cfg(feature = "fault-hooks")]
pub mod faults;
mod forecast;
pub mod front;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod heap;
mod http;
mod kubernetes;
pub mod member;
pub mod memory;
pub mod metrics;
mod migration;
pub mod node_thread;
mod observed;
mod overview;
pub mod peer;
pub mod program;
pub mod proposer;
pub(crate) mod requests;
pub mod rpc;
mod shutdown;
mod system;
mod token_keys;
mod traffic;
pub mod versions;

pub use self::http::http_paths;
pub use program::main;
pub use program::show::main as show_config;
