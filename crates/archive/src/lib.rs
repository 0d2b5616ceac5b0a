//! Implements the backup archive: base snapshots and the committed log entries that follow them.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! This crate reaches the object store only through [`Store`] and takes the time as an argument, so tests and the
//! simulator drive the same code as the server. `cetera-backup` provides the real stores and encryption.

#![forbid(unsafe_code)]

pub mod archiver;
pub mod base;
pub mod catalog;
pub mod chunk;
pub mod codec;
mod error;
pub mod layout;
pub mod records;
pub mod restore;
pub mod retention;
pub mod snapshot;
mod source;
pub mod status;
pub mod store;
pub mod succession;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use self::{
    codec::Cipher,
    error::{Error, Flags},
    source::Source,
    store::Store,
};
