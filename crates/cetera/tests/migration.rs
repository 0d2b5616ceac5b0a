//! Tests migration from etcd end to end, with both servers as processes.
//!
//! Tests that run etcd are `#[ignore]`d and read the directory of its binaries from `REAL_ETCD`. `CETERA_SERVER`
//! selects another build of Cetera, such as a release build for long runs.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "only tests call these functions")]

mod apply;
mod commands;
mod directories;
mod empty;
mod guard;
mod histories;
mod leases;
mod proxy;
mod quota;
mod sidecar;
mod snapshots;
mod transport;
