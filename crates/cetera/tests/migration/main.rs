//! Tests migration from etcd end to end, with both servers as processes.
//!
//! Tests that run etcd are `#[ignore]`d and read the directory of its binaries from `REAL_ETCD`. `CETERA_SERVER`
//! selects another build of Cetera, such as a release build for long runs.

#![cfg(target_os = "linux")]

mod directories;
#[allow(dead_code, unused_imports)]
mod fixture;
mod guard;
mod histories;
mod leases;
mod snapshots;
mod transport;
