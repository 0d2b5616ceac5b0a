//! Discovers the members of a cluster, through DNS ([`srv`]) or a registry in another etcd cluster ([`token`]).
//!
//! This crate does not log; the caller decides what to report.

#![forbid(unsafe_code)]

#[cfg(any(test, feature = "fault-hooks"))]
pub mod name_server;
pub mod srv;
pub mod token;
