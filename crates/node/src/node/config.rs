//! What a member is told when it is made.

use cetera_storage::wal::WalReader;

use crate::health::Trust;
use crate::history::{History, HistoryFile};

/// What does not change while a member runs.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// This member (ID-1).
    pub member_id: u64,
    /// Its cluster (ID-3).
    pub cluster_id: u64,
    /// Milliseconds between ticks: the heartbeat interval.
    pub tick_ms: u64,
    /// Milliseconds without a leader before an election.
    pub election_ms: u64,
    /// Differs at every start of this member; makes read contexts and request ids unique over restarts.
    pub nonce: u64,
    /// Log bytes between checkpoints, if not to follow the size of the index.
    pub checkpoint_log_bytes: Option<u64>,
    /// See [`crate::limits::LONG_DELETIONS`].
    pub long_deletions: u64,
    /// Size of the store, as [`crate::Published::db_bytes`] has it, below which an alarm NOSPACE ends by itself. `None`: it
    /// waits for a command.
    pub room_below: Option<u64>,
}

impl NodeConfig {
    /// How long a request may be under way (G-13), in milliseconds.
    pub fn request_timeout_ms(&self) -> u64 {
        crate::limits::request_timeout_ms(self.election_ms)
    }

    /// How long after the first entry of a new leader a proposal made before is still waited for, in milliseconds: time
    /// for the earlier leader to send it on. The outcome is unknown then, as it would be at the end of
    /// [`NodeConfig::request_timeout_ms`].
    pub(super) fn lost_proposal_ms(&self) -> u64 {
        self.election_ms / 2
    }
}

/// Where the member's durable state lies, as far as the node must know.
pub(crate) struct Disk {
    /// Reads the write-ahead log.
    pub(crate) wal: WalReader,
    /// The history that the data belongs to, and the file that records it.
    pub(crate) history: History,
    pub(crate) history_file: HistoryFile,
    /// Number of the revision log's directory.
    pub(crate) log: u32,
    /// What is known of the state over it.
    pub(crate) trust: Trust,
    /// What the start applied of the write-ahead log, as the log's bytes are counted: no checkpoint has it.
    pub(crate) replayed_bytes: u64,
    /// Bytes of the write-ahead log that a checkpoint covers and that may be kept for members that are not heard of.
    pub(crate) silent_bytes: u64,
    /// The same for members that catch up, and for the receiver of a snapshot.
    pub(crate) following_bytes: u64,
}
