//! Reads and writes bbolt files, independently of their schema.
//!
//! A file consists of equally sized pages: two meta pages, a free list, and trees of branch and leaf pages. There is
//! one tree for each bucket and one for the directory of buckets. A page that needs more space overflows into the
//! following pages. Integers are little-endian, and keys are in ascending order.

mod check;
mod database;
mod entries;
mod error;
mod format;
mod page;
mod paged;
mod pages;
mod source;
#[cfg(test)]
mod tests;
mod writer;

pub use self::{
    database::Database,
    entries::{Entries, Entry},
    error::{Flaw, ReadError, WriteError},
    source::ReadAt,
    writer::{Plan, Planner, Writer},
};

/// Maximum length of a key, in bytes (bbolt `MaxKeySize`).
pub const KEY_BYTES_MAX: usize = 32 << 10;
/// Maximum length of a value, in bytes. This is also Cetera's limit for a revision's payload.
pub const VALUE_BYTES_MAX: usize = 1 << 30;
/// Maximum number of buckets in a file. etcd uses ten.
pub(crate) const BUCKETS_MAX: usize = 1_000;
/// Default page size, in bytes.
pub const PAGE_BYTES: usize = 4 << 10;
