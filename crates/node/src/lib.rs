//! Implements a cluster member as a deterministic state machine that takes [`event::Event`]s and returns
//! [`event::Effects`].
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! [`node`] is the main loop, and owns the Raft group and the replicated state. Its components each have a module:
//! leases, proposals, log writes, the apply queue, the record writer, checkpoints, compaction, snapshots, state health,
//! automatic membership, links, leader placement, failover and leadership transfer. Each owns its data and does not
//! depend on the loop.
//!
//! Invariant: this crate uses no async runtime, socket, RPC library or clock, and accesses files only through the
//! storage crate's file system trait. A whole cluster can therefore run inside a test from one seed.

#![forbid(unsafe_code)]

mod apply_queue;
pub mod auto;
mod checkpoint_sink;
mod checkpoints;
mod clock;
mod commit_timer;
mod compaction;
pub mod conditions;
mod contacts;
mod disks;
pub mod event;
pub mod evidence;
mod failover;
mod format;
pub mod freshness;
mod health;
pub mod history;
pub mod id_map;
pub mod job;
mod leader;
mod leases;
pub mod limits;
pub mod links;
mod log_writes;
mod long_apply;
mod lost_log;
pub mod migration;
pub mod node;
pub mod nospace;
pub mod placement;
mod plants;
mod proposals;
pub mod published;
mod read;
mod record_writer;
pub mod recovery;
pub mod replay;
mod replies;
mod retention;
pub mod salvage;
pub mod shell;
pub mod snapshot;
pub mod space;
pub mod standing;
pub mod tally;
mod topology;
mod transfers;

pub use event::{Change, Effects, Event, EventBatch, Fatal, Proposal, Rejection, Reply, Ticket};
pub use node::Node;
pub use published::{MemberProgress, Published, SlowDisk};
pub use retention::{Minimums, Unarchived};
pub use topology::Duties;
