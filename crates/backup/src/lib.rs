//! Stores backups in a directory or in S3, and implements `cetera backup`.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.

#![deny(unsafe_code)]

mod command;
mod keys;
mod location;
mod store;
mod time;

pub use self::command::{main, root};
pub use self::keys::{generate_key, load_keys};
pub use self::location::Location;
pub use self::store::{Access, open};
pub use self::time::parse_time;
