//! Tests nodes on in-memory disks.

mod group;
mod start;
