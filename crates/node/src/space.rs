//! Owns every decision about disk space.
//!
//! - [`Budget`] says how much must stay free, and for what.
//! - `account` applies it to a running member: the last measurement, less what has been written since.
//! - `admission` combines the voters' room with the entries in flight, and decides which writes enter the log.
//!
//! Space runs out in stages, each of which leaves enough for the remedy:
//!
//! | Free space | Effect |
//! | --- | --- |
//! | Below about twice the reserve | Garbage is reclaimed eagerly, and checkpoints come sooner |
//! | Below the reserve | The member is full. It follows the leader, but has no room for puts. |
//! | Only what one step of reclamation needs | Large deletes are refused until the next compaction |
//! | Only what a checkpoint needs | The member stops following, unless the quorum needs it |
//! | None | Records wait in memory, and the write-ahead log uses its preallocated segments and its ballast |
//!
//! Invariant: space decides only what is proposed, accepted or reclaimed. It never changes the result of an entry.

pub(crate) mod account;
pub(crate) mod admission;
mod budget;
mod measurement;

pub use self::budget::Budget;
pub use self::measurement::DiskSpace;
