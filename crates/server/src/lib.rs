//! Runs a Cetera member: frontend threads, node threads, HTTP endpoints, metrics and the program that starts them.
//!
//! This crate connects the I/O-free `cetera-node` and `cetera-services` to sockets, threads and clocks. Configuration,
//! logging, the peer transport and sockets are separate crates, re-exported here.

#![deny(unsafe_code)]

#[cfg_attr(not(feature = "backup"), path = "backup_disabled.rs")]
mod backup;
pub mod bootstrap;
pub mod compaction;
#[cfg(feature = "fault-hooks")]
pub mod faults;
pub mod front;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod http;
pub mod member;
pub mod memory;
pub mod metrics;
mod migration;
pub mod node_thread;
pub mod peer;
pub mod program;
pub mod proposer;
pub(crate) mod requests;
pub mod rpc;
mod shutdown;
mod token_keys;
pub mod transport;
pub mod versions;

pub use cetera_config::{self as config, flags};
pub use cetera_log as log;
pub use cetera_net::{clock, open_files, tls};
use cetera_net::{socket, timeout};
pub use cetera_peer::inquiry;
use cetera_peer::remote;

pub use self::http::http_paths;
pub use program::main;
pub use program::show::main as show_config;

/// The name of [`transport`] in older releases.
#[doc(hidden)]
pub use self::transport as seam;
