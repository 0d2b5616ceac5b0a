//! Reads etcd's data directories and speaks its peer protocol, so that an etcd cluster can migrate one member at a time.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! Members use this crate only to convert a directory and to communicate with etcd members. Traffic between Cetera
//! members never passes through it.

#![forbid(unsafe_code)]

pub mod directory;
pub mod leases;
pub mod rafthttp;
pub mod snapshot;
pub mod support;
pub mod wal;
