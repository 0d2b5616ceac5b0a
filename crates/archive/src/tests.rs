//! Tests the archive's format, catalog and retention on synthetic archives.

mod catalog;
mod fixture;
pub(crate) mod format;
mod retention;
