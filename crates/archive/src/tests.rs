//! Tests the archive's format, catalog and retention on synthetic archives.

mod catalog;
mod fixture;
mod format;
mod retention;
