//! Implements Cetera's durable storage: the write-ahead log, the revision log, checkpoints and the data directory.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! All file access goes through the [`vfs::Vfs`] trait, and only its real implementation touches the disk. The crate
//! knows nothing about consensus, starts no threads, and uses no clock, async runtime or socket. Callers decide
//! what to write and when to sync.

pub mod checkpoint;
pub mod compression;
pub mod crc;
pub mod datadir;
pub mod flip;
pub mod revision;
pub mod revlog;
pub mod vfs;
pub mod wal;
