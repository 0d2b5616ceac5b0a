//! Benchmarks Cetera, alone or against etcd and a previous Cetera binary.
//!
//! The benchmarks start server processes, generate load over loopback, and measure responses, CPU time, memory and disk
//! usage. [`suite`] runs them and prints the results, and [`load`] is the load generator.

pub mod apiserver;
pub mod backup;
pub mod capacity;
pub mod cluster;
pub mod counts;
pub mod everyday;
mod fairness;
pub mod files;
pub mod footprint;
pub mod kubernetes;
pub mod large_values;
pub mod load;
mod logins;
mod operations;
pub mod overload;
#[cfg(test)]
mod published;
mod rpc;
pub mod scale;
mod seccomp;
pub mod single;
pub mod sites;
pub mod slow_disk;
pub mod store;
pub mod suite;
pub mod sustained;
mod usage;

pub use cetera_rng as rng;
