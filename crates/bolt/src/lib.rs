//! etcd's database files: what `member/snap/db` is, and what `etcdctl snapshot save` leaves. Both are written by the
//! library bbolt, a B+ tree of pages in one file.
//!
//! - [`file`]: buckets of keys and values, whoever wrote them. A [`file::Writer`] needs no seek and little memory, because
//!   a [`file::Planner`] was told all sizes before. A [`file::Database`] believes nothing that it reads.
//! - [`schema`]: what etcd keeps in which bucket, as types.
//! - [`snapshot`]: a whole snapshot, written from rows in order; the sum at its end; what `etcdutl snapshot status` tells.
//! - [`import`]: the state of a new cluster, read from a snapshot.
//!
//! Promises: memory is bounded by the largest entry, not by the file; a damaged file ends in an error that says what is
//! wrong and where, in time that is bounded by the length of the file. Never does: changing a file in place, threads,
//! anything over a network.

pub mod file;
pub mod import;
pub mod schema;
pub mod snapshot;
