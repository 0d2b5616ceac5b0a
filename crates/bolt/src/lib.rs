//! Reads and writes etcd's database files: `member/snap/db` and the output of `etcdctl snapshot save`. Both use the
//! format of bbolt, a single-file B+tree.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! - [`file`] handles buckets of arbitrary keys and values. [`file::Writer`] streams a file without seeking and with
//!   little memory, using the layout from a [`file::Planner`]. [`file::Database`] validates everything that it reads.
//! - [`schema`] provides types for the contents of etcd's buckets.
//! - [`snapshot`] writes complete snapshots, verifies their checksums and computes `etcdutl snapshot status`.
//! - [`import`] reads the state of a new cluster from a snapshot, and [`export`] does the reverse.
//!
//! Memory use is bounded by the largest entry, not by the file size. A corrupt file produces an error that describes
//! and locates the problem, in time bounded by the file's length. The crate never modifies a file in place, starts a
//! thread or uses the network.

#![forbid(unsafe_code)]

pub mod export;
pub mod file;
pub mod import;
pub mod schema;
pub mod snapshot;
