//! Reads and writes the Raft snapshots that etcd members exchange with `POST /raft/snapshot`.
//!
//! The request body is the length of a `MsgSnap` as 8 big-endian bytes, that message, and then the sender's bbolt
//! database up to the end of the body. Unlike the output of `etcdctl snapshot save`, it has no trailing checksum.

mod read;
#[cfg(test)]
mod tests;
mod v2_store;
mod write;

pub use self::read::{database_bytes, import, take_message};
pub use self::write::SnapshotBody;

pub const PATH: &str = "/raft/snapshot";
