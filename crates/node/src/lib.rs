//! One member as a value: [`event::Event`]s in, [`event::Effects`] out.
//!
//! [`node`] is the loop: it owns the consensus group and the replicated state. The parts that it asks each have a file:
//! leases, proposals, log writes, checkpoints, compaction, snapshots, the health of the state, and what an election or a
//! transfer of leadership needs. They own their fields, and none of them knows the loop. Watch hubs are values of this crate
//! too, one per reader thread.
//!
//! Nothing here knows a runtime, a socket, a file or a clock (the revision log writes through the storage crate's file
//! system trait), so a whole cluster runs inside a test from one seed.

mod checkpoints;
mod compaction;
pub mod event;
pub mod evidence;
mod failover;
mod health;
pub mod history;
pub mod job;
mod leases;
pub mod limits;
mod log_writes;
pub mod node;
mod plants;
mod proposals;
pub mod published;
mod read;
pub mod recovery;
mod replay;
mod replies;
mod retention;
pub mod room;
pub mod salvage;
pub mod shell;
pub mod snapshot;
pub mod tally;
mod transfers;
pub mod watch;

pub use event::{Change, Effects, Event, EventBatch, Fatal, Proposal, Refusal, Reply, Ticket};
pub use node::{Node, NodeConfig};
pub use published::{MemberProgress, Published};
