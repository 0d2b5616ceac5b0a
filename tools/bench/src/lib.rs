//! Benchmarks a single member or a three-member cluster against another server, and runs the store gate.
//!
//! The benchmarks start server processes, generate load over loopback, and measure responses, CPU time, memory and disk
//! usage. They treat the server as a black box, so they also run against etcd.

pub mod backup;
pub mod cluster;
pub mod compare;
pub mod files;
pub mod gate;
pub mod kubernetes;
pub mod load;
pub mod logins;
pub mod machine;
pub mod overload;
pub mod scale;
pub mod serving;
pub mod side_by_side;
pub mod suite;
pub mod users;

pub use cetera_rng as rng;
