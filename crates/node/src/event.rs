//! Defines the node's inputs ([`Event`]) and outputs ([`Effects`]).
//!
//! [`crate::Node::step`] takes events and returns effects without blocking. The shell performs the effects in the order
//! described in [`crate::shell`] and reports the results as new events. It may take log writes and messages halfway
//! through a step ([`crate::Node::begin`]).

use std::sync::Arc;

use bytes::Bytes;
use cetera_mvcc::EventRec;
use cetera_proto::{ceterapb::PeerMessage, raftpb};
use cetera_state::auth::{AuthError, TokenEffect};
use cetera_state::member::{Member, MemberChange};
use cetera_state::{Applied, ApplyError, StateExport};
use cetera_storage::wal::WalBatch;

use crate::auto::{JoinReply, Report};
use crate::history::History;
use crate::job::{Job, JobDone};
use crate::migration::Comparison;
pub use crate::migration::Implementation;
use crate::published::Published;
use crate::retention::Unarchived;
use crate::snapshot::{PreparedSnapshot, SnapshotSend};
use crate::standing::ArchiveEvidence;
use crate::tally::Tally;

/// Identifies a waiting request by its frontend thread and slot. Opaque to the node.
#[derive(Copy, Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Ticket {
    pub frontend: u16,
    /// The frontend's ID for the waiting request.
    pub slot: u64,
}

#[derive(Clone, Debug)]
pub struct Proposal {
    pub ticket: Ticket,
    /// `InternalRaftRequest.header.ID`, unique across members and restarts (ID-5).
    pub id: u64,
    /// The encoded `InternalRaftRequest`.
    pub request: Bytes,
}

/// A membership change to be proposed (C-1 to C-6).
#[derive(Clone, Debug)]
pub struct Change {
    pub ticket: Ticket,
    /// The change. Its `id` identifies the waiter and comes from the same sequence as proposal IDs.
    pub change: raftpb::ConfChange,
    /// Whether the change promotes a learner. Only the leader accepts it, and only once the learner has nearly caught
    /// up (C-6). Other members reject it with [`Rejection::NotLeader`], and the caller forwards it.
    pub promotes: bool,
}

/// A lease keep-alive (L-5).
#[derive(Copy, Clone, Debug)]
pub struct Renewal {
    pub ticket: Ticket,
    pub lease: i64,
}

#[derive(Copy, Clone, Debug)]
pub enum LeaseQuery {
    /// The remaining TTL of a lease (L-9).
    TimeToLive { lease: i64, keys: bool },
    /// All leases, ordered by expiry (L-10).
    Leases,
}

/// A permission check for a lease operation, based on the attached keys.
#[derive(Clone, Debug)]
pub struct LeaseCheck {
    pub ticket: Ticket,
    pub user: Arc<str>,
    /// The auth revision at which the user was authenticated, or `None` for the current one.
    pub auth_revision: Option<u64>,
    pub access: LeaseAccess,
}

#[derive(Copy, Clone, Debug)]
pub enum LeaseAccess {
    /// Renew this lease, which requires write permission on all of its keys.
    Renew(i64),
    /// List leases, which requires read permission on the keys of all leases.
    List,
}

/// An input that concerns the migration.
#[derive(Debug)]
pub enum MigrationEvent {
    /// The latest comparisons with etcd members. A difference fences this member.
    Compared(Vec<Comparison>),
    /// Ends the migration. Only the leader accepts it, and only if `members`, sorted by ID, are exactly the current
    /// members and all of them are healthy Cetera members. Otherwise nothing is logged, and the request is rejected.
    Finalize { ticket: Ticket, members: Vec<u64> },
}

#[derive(Debug)]
pub enum Event {
    /// Writes to propose. Rejected once [`crate::limits::WAITING_BYTES_MAX`] bytes are pending.
    Propose(Vec<Proposal>),
    /// A membership change. This member responds with [`Reply::Changed`].
    Change(Change),
    /// Transfers leadership. The response is [`Reply::Transferred`] once the target leads (M-7, R-4).
    Transfer {
        /// The operator's request. A transfer without one does not suspend leader placement, and goes to the best
        /// active voter if its target cannot lead.
        ticket: Option<Ticket>,
        /// The next leader, or 0 for the best active voter.
        to: u64,
    },
    /// Linearizable reads that need a confirmed read index (KV-8).
    Read(Vec<Ticket>),
    /// Keep-alives.
    Renew(Vec<Renewal>),
    /// A query for the lessor.
    Lease(Ticket, LeaseQuery),
    /// Lease permission checks. The node responds immediately with [`Reply::Checked`], using its local state.
    CheckLeases(Vec<LeaseCheck>),
    /// Waits until compaction has finished and its hash is known.
    Settle(Ticket),
    /// Exports the current state, for a snapshot that a client requested.
    Export(Ticket),
    /// Like [`Event::Export`], but responds only once this member's log has every entry of the state.
    ExportLogged(Ticket),
    /// Decoded messages from other members.
    Peer(Vec<PeerMessage>),
    /// The given member has no connection and accepts no new one, so its process is gone. If it was the leader, an
    /// election starts immediately.
    PeerGone(u64),
    /// Messages to the given member were lost, so unacknowledged entries must be sent again.
    PeerUnreachable(u64),
    /// A connection to or from the given member was rejected because it belongs to another history.
    PeerForeign(u64),
    /// A member that this one neither lists nor has removed addressed it as a peer of the same cluster and history.
    PeerUnlisted(u64),
    /// A connection showed which program the given member runs. Sent before the first message from that member, and
    /// again whenever the program changes.
    PeerImplementation(u64, Implementation),
    /// A received snapshot is verified and ready to install.
    Snapshot(Box<PreparedSnapshot>),
    /// A snapshot transfer ended. The node retries a failed transfer itself.
    SnapshotSent {
        /// The receiving member.
        to: u64,
        /// [`SnapshotSend::id`].
        id: u64,
        /// Whether the receiver confirmed every byte. Installing the snapshot may still take a long time.
        ok: bool,
    },
    /// Advances the clock. Missed ticks are not replayed.
    Tick {
        /// The current time in milliseconds, from a monotonic clock.
        now_ms: u64,
    },
    /// Advances the election timer by this many ticks.
    AdvanceElection(usize),
    /// The write-ahead log batch with this number and all earlier ones are durable.
    Persisted(u64),
    /// The write-ahead log failed permanently. The member stops acknowledging entries and voting.
    LogFailed,
    /// Reports the entries that the backup archive still needs. The log releases older ones.
    Archived(Unarchived),
    Job(JobDone),
    Migration(MigrationEvent),
    /// Asks for this member's report.
    Report(Ticket),
    /// An empty process asks to join. The shell has just fetched this report from each of its peer URLs.
    Join(Ticket, Box<Report>),
    /// The shell is shutting down. The node rejects new requests and fails the waiting ones.
    Stop,
    /// Writes and membership changes that their clients have canceled. Those that have not left this member are dropped
    /// without a reply.
    Withdraw(Vec<Ticket>),
    /// A member of this history, which was started with `--force-new-cluster`, reports that it has removed this one.
    Dropped(History),
    /// A member of this history called, and this member, which is alone, neither lists nor has removed it.
    Stranger(History),
    /// What the backup archive shows about this member's history.
    Archive(Box<ArchiveEvidence>),
    /// Like `Join`, with the reports of other voters, whose protection the applicant must also match.
    JoinBeside(Ticket, Box<Report>, Vec<Report>),
    /// Precedes `LogFailed` if the cause is a full disk. The shell restarts the member once there is space.
    LogAwaitsSpace,
    /// A large message from the given member is still arriving, so its link is slow and not stalled.
    PeerSending(u64),
    /// Like `Propose`, with a number that identifies each write's client, so that clients share the log fairly. The
    /// writes of client 0 never wait for others.
    ProposeFor(Vec<Proposal>, Vec<u64>),
    /// A health probe. It is like [`Event::Read`], but does not wait for a long apply, so no client may see its result.
    Probe(Ticket),
    /// The member has read more of the backup archive than before, and `Archive` will follow.
    ArchiveProgress,
    /// Whether the configured peers run [another cluster](crate::auto::is_rival).
    Rival(bool),
}

/// The reason that the node did not complete a request. `E:` names the corresponding etcd error.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Rejection {
    /// E: NoLeader.
    NoLeader,
    /// E: Timeout. The outcome is unknown.
    Timeout,
    /// E: TimeoutDueToLeaderFail. The proposal went to a former leader and has not been applied. The outcome is
    /// unknown.
    LeaderFailed,
    /// E: Stopped.
    Stopped,
    /// E: TooManyRequests (G-12).
    TooManyRequests,
    /// E: NoSpace. The disk is full, and nothing was logged.
    NoSpace,
    /// `not a primary lessor` (L-8).
    NotPrimaryLessor,
    /// E: DeadlineExceeded. No leader was found in time, and nothing was logged.
    DeadlineExceeded,
    /// E: NotLeader. Only the leader can handle the request (C-6, M-7).
    NotLeader,
    /// E: LearnerNotReady (C-6).
    LearnerNotReady,
    /// Another membership change is in progress, or the remaining voters need the member being removed to repair their
    /// state. Nothing was logged.
    ChangeInProgress,
    /// E: BadLeaderTransferee (M-7).
    BadLeaderTransferee,
    /// E: Unhealthy. This member's state is corrupt or has diverged, and it rejects requests until it is repaired.
    Corrupt,
    /// E: Unhealthy. After the removal, the quorum would depend on an unreliable member. Nothing was logged.
    WeakensQuorum,
    /// E: NoSpace. The tombstones of a delete do not fit, although those of a smaller one may. Nothing was logged.
    NoSpaceToDelete,
    /// E: Unhealthy. This member cannot store the log, so it would not learn the result. Nothing was logged.
    Behind,
}

/// The response to a ticket.
#[derive(Debug)]
pub enum Reply {
    /// The proposal was applied; the inner result is the same on every member.
    Applied(Result<Applied, ApplyError>),
    /// The membership change was applied here; the inner result is the same on every member.
    Changed {
        result: Result<MemberChange, ApplyError>,
        /// The members after the change.
        members: Arc<Vec<Member>>,
    },
    /// Leadership was transferred to the given member.
    Transferred(u64),
    /// A linearizable read may be served from any view published from now on.
    Read,
    Settled,
    /// The state at the last applied index.
    Exported(Box<StateExport>),
    /// The response to a keep-alive (L-5).
    Renewed {
        /// The new TTL in seconds, or 0 if the lease does not exist.
        ttl: i64,
    },
    /// TimeToLive (L-9): `ttl` is -1 and `granted` 0 for an unknown lease.
    TimeToLive {
        /// Remaining TTL in whole seconds.
        ttl: i64,
        /// Granted TTL in seconds.
        granted: i64,
        /// The attached keys, if requested.
        keys: Vec<Bytes>,
    },
    Checked(Result<(), AuthError>),
    /// Lease IDs, ordered by expiry.
    Leases(Vec<i64>),
    Report(Box<Report>),
    Join(Box<JoinReply>),
    /// The request was rejected or timed out. The [`Rejection`] says whether its outcome is known.
    Rejected(Rejection),
}

/// The changes of one apply batch, for the watch hubs: whole revisions, in order. A gap after the previous batch means
/// that a snapshot replaced the state, and the hubs must read the missing changes from the published state.
#[derive(Debug)]
pub struct EventBatch {
    /// The changes, in revision order.
    pub events: Vec<EventRec>,
    /// Store revision after the batch.
    pub revision: i64,
    /// Applied index of the state published with this batch. Unlike the revision, it never decreases when the state is
    /// replaced.
    pub applied_index: u64,
}

/// Estimated memory per change in addition to its data.
const EVENT_OVERHEAD_BYTES: usize = 96;

impl EventBatch {
    /// Estimates the memory of the batch.
    pub fn memory_bytes(&self) -> usize {
        self.events.iter().map(|event| event.event.len() + EVENT_OVERHEAD_BYTES).sum()
    }
}

/// A batch for the write-ahead log. The shell confirms it with [`Event::Persisted`].
#[derive(Debug)]
pub struct WalWrite {
    pub number: u64,
    pub batch: WalBatch,
    /// False if only the commit index advanced, which needs no fsync (WAL-5).
    pub must_sync: bool,
}

/// Messages to repeat. Unused, because the node sends its own heartbeats during a long apply.
#[derive(Debug)]
pub struct Keepalive {
    pub messages: Vec<PeerMessage>,
    /// The interval before each repetition.
    pub every_ms: u64,
    /// The time after which the repetition stops even if the apply has not ended.
    pub for_ms: u64,
}

/// The work that the shell must perform after a step.
#[derive(Debug, Default)]
pub struct Effects {
    /// Always false.
    pub is_slow: bool,
    /// Always `None`.
    pub keepalive: Option<Keepalive>,
    /// Log writes to append in order. Several may share one fsync. The step never waits for them.
    pub wal: Vec<WalWrite>,
    /// Messages that may be sent immediately. The node holds back any that must wait for an fsync.
    pub messages: Vec<PeerMessage>,
    /// Snapshots to send, each on its own connection. Each transfer ends with [`Event::SnapshotSent`].
    pub snapshots: Vec<SnapshotSend>,
    /// Changes to simple tokens, in order. They must reach the token table before the new state is published.
    pub token_effects: Vec<TokenEffect>,
    /// The new applied state. It must be visible to readers BEFORE any of the events or replies below are delivered.
    pub publish: Option<Arc<Published>>,
    pub events: Option<Arc<EventBatch>>,
    pub replies: Vec<(Ticket, Reply)>,
    /// Background jobs. Each ends with an [`Event::Job`].
    pub jobs: Vec<Job>,
    /// The write-ahead log may release the entries through this index: a durable checkpoint covers them, and they are
    /// not retained for other members.
    pub release_wal: Option<u64>,
    /// Background slices remain, so the shell should step again soon, even without events.
    pub more: bool,
    /// The time on the node's clock by which the shell must step again with a tick, even if the next regular tick is
    /// later.
    pub wake_ms: Option<u64>,
    /// Metric updates.
    pub tally: Tally,
}

/// A storage failure or consensus violation that stops the node. Nothing is acknowledged afterward.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Fatal(pub String);
