//! Discovers the members of a cluster through DNS SRV records or a registry in another cluster.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! This crate does not log; the caller decides what to report.

#![forbid(unsafe_code)]

#[cfg(any(test, feature = "fault-hooks"))]
pub mod name_server;
pub mod srv;
#[cfg(feature = "token")]
pub mod token;
