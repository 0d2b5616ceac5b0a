//! Defines the parameters with which a node is created.

use cetera_state::EtcdFlags;
use cetera_storage::wal::WalReader;

use crate::auto::Policy;
use crate::format::Format;
use crate::health::Trust;
use crate::history::{History, HistoryFile};
use crate::retention::{Minimums, Unarchived};
use crate::space::{Budget, account::SnapshotNeed};
use crate::standing::Evidence;
use crate::topology::Duties;

/// Settings that are fixed while a member runs.
#[derive(Clone, Debug)]
pub(crate) struct NodeConfig {
    /// This member's ID (ID-1).
    pub member_id: u64,
    /// The cluster ID (ID-3).
    pub cluster_id: u64,
    /// Milliseconds between ticks: the heartbeat interval.
    pub tick_ms: u64,
    /// Milliseconds without a leader before an election.
    pub election_ms: u64,
    /// A value that differs at every startup. It must be random, because it also seeds request IDs.
    pub nonce: u64,
    /// A fixed number of log bytes between checkpoints. If `None`, it follows the index size.
    pub checkpoint_log_bytes: Option<u64>,
    /// See [`crate::limits::LONG_DELETIONS`].
    pub long_deletions: u64,
    /// The store size ([`crate::Published::db_bytes`]) below which a NOSPACE alarm clears automatically. If `None`, the
    /// alarm must be disarmed manually.
    pub nospace_clear_below: Option<u64>,
    /// The flags that are logged with new entries while the cluster is migrating.
    pub etcd_flags: EtcdFlags,
    /// See [`crate::limits::backlog_bytes`].
    pub backlog_bytes: usize,
    /// Whether a leader with a slow disk hands over to a member with a faster one.
    pub yields_on_stall: bool,
    /// `--leader-priority`.
    pub leader_priority: i64,
    pub duties: Duties,
    /// `--strict-reconfig-check`.
    pub strict_reconfig_check: bool,
    pub joins: Policy,
    /// The store size at which writes are rejected.
    pub quota_bytes: Option<u64>,
}

impl NodeConfig {
    pub(super) fn in_flight_bytes(&self) -> usize {
        self.backlog_bytes / crate::limits::IN_FLIGHT_SHARE
    }

    /// Returns the unwritten revision log bytes at which they are written without waiting for the next tick.
    pub(super) fn records_write_bytes(&self) -> u64 {
        crate::limits::RECORDS_WRITE_BYTES.min(self.in_flight_bytes() as u64)
    }

    /// Returns the request timeout in milliseconds (G-13).
    pub(crate) fn request_timeout_ms(&self) -> u64 {
        crate::limits::request_timeout_ms(self.election_ms)
    }

    /// Returns how long earlier proposals keep waiting after a new leader's first entry is applied, in milliseconds.
    /// This gives the old leader time to forward them. After that their outcome is unknown, as it is after
    /// [`NodeConfig::request_timeout_ms`].
    pub(super) fn lost_proposal_ms(&self) -> u64 {
        self.election_ms / 2
    }
}

pub(crate) struct Disk {
    pub(crate) wal: WalReader,
    /// The history that the data belongs to, and the file that records it.
    pub(crate) history: History,
    pub(crate) history_file: HistoryFile,
    pub(crate) evidence: Evidence,
    pub(crate) format: Format,
    pub(crate) budget: Budget,
    pub(crate) snapshot_need: SnapshotNeed,
    /// Directory number of the revision log.
    pub(crate) log: u32,
    /// Whether the recovered state can be trusted.
    pub(crate) trust: Trust,
    /// Write-ahead log bytes replayed at startup, which no checkpoint covers.
    pub(crate) replayed_bytes: u64,
    /// Whether the replay assumed flags that the log does not record, so that a checkpoint must preserve the result.
    pub(crate) needs_checkpoint: bool,
    /// Checkpointed write-ahead log bytes that may be retained for inactive members.
    pub(crate) silent_bytes: u64,
    /// The same limit for members that are catching up and for snapshot receivers.
    pub(crate) following_bytes: u64,
    pub(crate) minimums: Minimums,
    pub(crate) unarchived: Option<Unarchived>,
}
