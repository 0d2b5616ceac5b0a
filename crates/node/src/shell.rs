//! Decides which thread steps the node, when, and in what order its effects are performed. The shell itself uses no
//! threads or clock.
//!
//! The server drives this code with real threads, and the simulator with simulated events. Both only implement the
//! individual operations of [`Environment`] and make no decisions. The parts are:
//!
//! - [`Inbox`] queues events, and decides whether the delivering thread steps the node itself or wakes the node thread.
//! - [`Stepper`] runs a turn: it takes all queued events as one batch, steps the node and performs the effects.
//! - [`LogWriter`] and [`LogSpace`] write the write-ahead log and track its free space.
//!
//! # Order
//!
//! A turn has two halves, matching [`Node::begin`] and [`Node::finish`].
//!
//! 1. Proposals that do not fit in the log are rejected up front, because an entry in the Raft log cannot be withdrawn.
//! 2. The first half sends messages, then queues log writes. Both are on the critical path, so they go out before
//!    committed entries are applied. The node itself holds back any message that must wait for an fsync.
//! 3. The second half handles any further messages and log writes, then token changes, the new published state, watch
//!    events, replies and background jobs, in that order.
//!
//! # Invariants
//!
//! - The node receives [`Event::Persisted`] only after the fsync that covers the write has succeeded. Only then does it
//!   acknowledge the entries or count them toward a commit.
//! - The state that contains a write is published before that write's reply or watch event is delivered.
//! - The only lock held across an fsync is the write-ahead log's, and no thread takes it while stepping the node.
//! - A step waits for the disk only to install another member's state, to record the cluster's history once, or in an
//!   apply that writes more than 32 MiB.

mod due;
mod inbox;
mod log;
mod log_space;
mod stepper;

use std::sync::Arc;
use std::time::Duration;

use cetera_proto::ceterapb::PeerMessage;
use cetera_state::auth::TokenEffect;

pub use self::inbox::{Inbox, Next};
pub use self::log::{Appended, DISK_FULL_RETRY, DiskSteps, LogWriter, Written, put_back};
pub use self::log_space::{LogSpace, write_bytes};
pub use self::stepper::{Options, Stepper};
use crate::event::{Effects, Event, EventBatch, Keepalive, Reply, Ticket, WalWrite};
use crate::job::Job;
use crate::node::Node;
use crate::published::Published;
use crate::snapshot::SnapshotSend;
pub use crate::space::DiskSpace;
use crate::tally::Tally;

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum SteppedBy {
    /// The node thread. It also runs timers and background slices.
    NodeThread,
    /// A thread that delivered an event.
    OtherThread,
}

/// A part of a step.
#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Phase {
    /// Processing events, and producing messages and log writes.
    Replication,
    /// The same, in a step that installs another member's state.
    Install,
    Apply,
    /// Serving reads and leases, and starting jobs.
    Bookkeeping,
    /// The same, in a step that runs a background slice.
    Compaction,
    /// Publishing the state, delivering replies and freeing the previous state.
    Publish,
}

/// The operations that a turn delegates to the server or the simulator. None may block.
pub trait Environment {
    /// Returns the monotonic time since an arbitrary fixed point.
    fn now(&self) -> Duration;

    /// Returns the node's monotonic clock, in milliseconds.
    fn now_ms(&self) -> u64;

    fn take(&mut self, events: &mut Vec<Event>);

    /// See [`LogSpace::has`].
    fn has_log_space(&self, bytes: u64) -> bool;

    /// Without this, the node knows only whether a small write fits.
    fn log_space(&self) -> Option<&LogSpace> {
        None
    }

    /// If [`LogSpace::is_full`], runs [`LogWriter::find_space`] on a background thread.
    fn find_log_space(&mut self);

    /// Reports that free disk space fell below the reserve of `reserve_bytes`, or recovered.
    fn disk_low(&mut self, low: bool, reserve_bytes: u64);

    /// Reports that a leader's tick was so late that this many heartbeats were delayed.
    fn heartbeats_late(&mut self, _count: u64) {}

    /// Records a step's metrics. `took` is the time spent applying committed entries.
    fn tally(&mut self, _tally: &Tally, _took: Duration) {}

    /// Records that a turn took `took`, more of it in `longest` than in any other phase.
    fn timed(&mut self, _took: Duration, _longest: Phase) {}

    /// Called after each half of a step, before its effects are performed, so that tests can inspect the node.
    fn stepped(&mut self, _node: &Node, _effects: &Effects) {}

    /// Sends messages and snapshots to other members. `published` is the state about to be published, if any.
    fn send(&mut self, messages: &mut Vec<PeerMessage>, snapshots: Vec<SnapshotSend>, published: Option<&Published>);

    /// Is never called.
    fn keep_alive(&mut self, _keepalive: Option<Keepalive>) {}

    /// Queues writes for the log thread.
    fn log(&mut self, writes: Vec<WalWrite>);

    /// Applies changes to the member's simple token table, if it has one. Called before the new state is published, so
    /// that a reader that sees an applied entry also finds its token.
    fn tokens(&mut self, _effects: &[TokenEffect]) {}

    /// Makes the new state visible to readers. Returns the previous state, which is slow to free and so is dropped
    /// last.
    fn publish(&mut self, published: Arc<Published>) -> Arc<Published>;

    fn changed(&mut self, batch: Arc<EventBatch>);

    fn send_replies(&mut self, replies: Vec<(Ticket, Reply)>);

    /// Releases log entries through `index` on a background thread, because the log is locked during an fsync. Returns
    /// false if that thread has exited.
    fn release_log(&mut self, index: u64) -> bool;

    /// Queues a background job. Returns false if its thread has exited.
    fn work(&mut self, job: Job) -> bool;
}

#[cfg(test)]
mod tests;
