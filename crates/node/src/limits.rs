//! Defines the node's limits and timing constants. Names that contain `_MS` are in milliseconds.

/// Returns the request timeout in milliseconds (G-13): time for queueing and processing, plus two elections.
pub const fn request_timeout_ms(election_ms: u64) -> u64 {
    5_000 + 2 * election_ms
}

/// Committed but unapplied entries above which new proposals are rejected with TooManyRequests (G-12).
pub(crate) const UNAPPLIED_ENTRIES_MAX: u64 = 5_000;
/// Maximum bytes of pending proposals. Further proposals are rejected with TooManyRequests.
pub const WAITING_BYTES_MAX: usize = 256 << 20;
/// The same limit on a follower, sized to what its connection to the leader can queue.
pub(crate) const FORWARDED_BYTES_MAX: usize = 48 << 20;
/// Bytes that a lease adds to the store size. It uses about as much memory as a small key.
pub(crate) const LEASE_BYTES: u64 = 64;
/// Percentage of the leader's log that a learner must have to be promoted (C-6).
pub const LEARNER_READY_PERCENT: u64 = 90;
/// Maximum number of pending linearizable reads. Further reads are rejected with TooManyRequests.
pub(crate) const WAITING_READS_MAX: usize = 1 << 20;
/// The store size is reported as a multiple of this page size, as clients and tests expect from etcd's database file.
pub(crate) const DB_PAGE_BYTES: u64 = 4_096;
/// The reported size of an empty store, which matches etcd's empty database file.
pub const DB_EMPTY_BYTES: u64 = 5 * DB_PAGE_BYTES;
/// A NOSPACE alarm clears only when 1/`NOSPACE_FREE_DIVISOR` of the quota is free. With less, it would soon be raised
/// again.
pub(crate) const NOSPACE_FREE_DIVISOR: u64 = 10;
/// How long that space must stay free, so that an operator who compacts and disarms manually, as with etcd, still finds
/// the alarm.
pub const NOSPACE_CLEAR_DELAY_MS: u64 = 2_000;
/// Records that a compaction slice processes between two batches.
pub(crate) const COMPACTION_SLICE_RECORDS: usize = 128;
/// Compaction slices after which the state is published even without a write.
pub(crate) const HIDDEN_SLICES: u32 = 256;
/// Store size above which the compaction hash (D-4) is skipped. It reads the whole store, and for a large store would
/// cost more than the compaction itself.
pub(crate) const COMPACTION_HASH_BYTES_MAX: u64 = 256 << 20;
/// Index entries that a rewrite slice relocates between two batches.
pub(crate) const REWRITE_SLICE_RECORDS: usize = 128;
/// Maximum segment bytes that one rewrite reads.
pub(crate) const REWRITE_BYTES_MAX: u64 = 256 << 20;
/// Minimum log bytes applied between scheduled checkpoints.
pub const CHECKPOINT_LOG_BYTES_MIN: u64 = 32 << 20;
/// Maximum log bytes applied between checkpoints. This bounds the write-ahead log and the replay at startup.
pub(crate) const CHECKPOINT_LOG_BYTES_MAX: u64 = 512 << 20;
/// The same limit for a log of large values, which replays much faster.
pub(crate) const CHECKPOINT_BULK_BYTES_MAX: u64 = 4 << 30;
/// Maximum number of leases plus attached keys revoked in one append, which the last lease may exceed. After a leader
/// change many leases expire together, and applying their revocations blocks all other work.
pub(crate) const EXPIRIES_PER_APPEND_MAX: usize = 4_096;
/// The same limit for all proposed but unapplied revocations, because they may commit together.
pub const EXPIRIES_IN_FLIGHT_MAX: usize = 4 * EXPIRIES_PER_APPEND_MAX;
/// Maximum number of remaining TTLs recorded or cleared in one entry (L-13).
pub(crate) const RECORDS_PER_ENTRY_MAX: usize = 1_000;
/// Maximum number of remaining TTLs recorded in one step.
pub(crate) const RECORDS_PER_STEP_MAX: usize = 4_000;
/// A remaining TTL below this is not recorded, because recording it would cost more than it saves. The next leader uses
/// the previous record or the full TTL.
pub(crate) const RECORDED_REST_MIN_SECONDS: i64 = 5;
/// An idle lease is recorded at half of its TTL, and again after each further 1/`RECORDED_PARTS` of it.
pub(crate) const RECORDED_PARTS: i64 = 8;
/// Delay before a failed rewrite or checkpoint is retried, for example on a full disk.
pub(crate) const REWRITE_RETRY_MS: u64 = 10_000;
/// Delay before an unapplied lease revocation may be proposed again.
pub(crate) const REVOKE_RETRY_MS: u64 = 7_000;
/// Maximum number of keep-alives per lease that wait for the log.
pub(crate) const DELAYED_PER_LEASE_MAX: usize = 1_024;
/// Maximum number of lease requests in one message to the leader.
pub(crate) const LEASE_REQUESTS_PER_MESSAGE_MAX: usize = 4_096;
/// Delay before a forwarded lease request without a response is retried.
pub const LEASE_FORWARD_RETRY_MS: u64 = 500;
/// Delay before a forwarded lease request is retried if the receiver was not the leader (L-6).
pub(crate) const LEASE_NOT_LEADER_RETRY_MS: u64 = 50;
/// Spacing between the campaigns of the surviving voters after the leader exits, in addition to two round trips. It
/// keeps the second candidate from disrupting the first.
pub(crate) const FAILOVER_STEP_MS: u64 = 5;
/// Time allowed for the first failover election, in addition to its round trips, before this member campaigns (again).
/// It doubles with each round until the election timeout takes over.
pub(crate) const FAILOVER_ROUND_MS: u64 = 40;
/// Log index intervals at which members sample state hashes. At any write rate, members that are a few seconds apart
/// have a sample in common.
pub(crate) const REPORT_DISTANCES: [u64; 4] = [8, 64, 1 << 10, 1 << 14];
/// Hashes kept per interval, for comparison with lagging members.
pub(crate) const REPORT_HASHES_KEPT: usize = 64;
/// Hashes sent per interval.
pub(crate) const REPORT_HASHES_SENT: usize = 8;
pub const REPORT_EVERY_MS: u64 = 2_000;
/// Time without a message after which a member is considered down.
pub(crate) const REPORT_STALE_MS: u64 = 3 * REPORT_EVERY_MS;
/// How long states may differ without a majority before the alarm is raised even though some voters have not reported.
pub const UNDECIDED_MS_MAX: u64 = 60_000;
/// Time after which a running member counts as unverified if no comparison has confirmed its state.
pub const UNVERIFIED_MS: u64 = 60_000;
/// Election timeouts without a leader after which a member that has encountered another history stops serving.
pub(crate) const ISOLATION_ELECTIONS: u64 = 3;
/// Delay before an unconfirmed read index request is retried (KV-8).
pub(crate) const READ_RETRY_MS: u64 = 500;
/// For inactive lagging members, checkpointed entries may occupy 1/`SILENT_LOG_SHARE` of the write-ahead log's size
/// limit.
pub(crate) const SILENT_LOG_SHARE: u64 = 2;
/// Within that share, the most that they may occupy after a long outage, unless the store is larger than this.
pub(crate) const SILENT_LOG_BYTES_MAX: u64 = 256 << 20;
/// The divisor for members that are catching up and for snapshot receivers. A snapshot is useful only if the log
/// still continues from it, however long the transfer takes. The log between checkpoints takes at most another
/// quarter, which leaves space for new entries.
pub const FOLLOWING_LOG_SHARE: u64 = 2;
/// Within that share, they may have twice the store's size, because a larger snapshot takes longer, but at least this.
pub(crate) const FOLLOWING_LOG_BYTES_MIN: u64 = 2 << 30;
/// Only a running leader keeps more than this many times that minimum. Startup reads the whole log, a repair copies it,
/// and 0.1.3 rejects writes while it exceeds 16 GiB.
pub(crate) const ORDINARY_LOG_FACTOR: u64 = 4;
/// A member that lacks only the entries of this period is exempt from the limits that follow the store's size, so that
/// a reboot under heavy writes needs no snapshot.
pub(crate) const RECENT_LOG_MS: u64 = 3 * 60 * 1_000;
/// Entries retained for inactive members may also take at most 1/`SILENT_SPACE_SHARE` of the disk space that the log
/// could use without reaching the reserve.
pub(crate) const SILENT_SPACE_SHARE: u64 = 4;

/// The same divisor for members that are catching up and for snapshot receivers.
pub(crate) const FOLLOWING_SPACE_SHARE: u64 = 2;

/// Maximum number of exports that wait for the log. Each pins a state.
pub(crate) const HELD_EXPORTS_MAX: usize = 4;

/// Maximum duration of a snapshot transfer, whose files occupy disk space until it ends. The shell abandons a stalled
/// connection much sooner.
pub(crate) const SNAPSHOT_SEND_MS_MAX: u64 = 60 * 60 * 1_000;
/// Delay before a snapshot is offered again to a member that received it but has not resumed from it. A member that is
/// still installing it responds that it has all the data.
pub(crate) const SNAPSHOT_INSTALL_MS_MAX: u64 = 10_000;
pub(crate) const SNAPSHOT_RETRY_MS: u64 = 1_000;
/// Consecutive failed snapshots to one member after which the leader scrubs its revision log for corruption.
pub(crate) const SNAPSHOT_FAILURES: u32 = 3;
/// Minimum interval between such scrubs.
pub const SCRUB_INTERVAL_MS: u64 = 10 * 60 * 1_000;
/// How long a snapshot is kept for reuse after it was last needed.
pub(crate) const SNAPSHOT_REUSE_MS: u64 = 30_000;
/// The memory size that limits are derived from if the member has more, or its size is unknown.
pub(crate) const MEMORY_BYTES_MAX: usize = 4 << 30;

/// Returns the most data that may wait for the disk in a member with this much memory. Entries are held twice until
/// they are synced, and the queues to other members have limits of the same order.
pub fn backlog_bytes(memory_bytes: usize) -> usize {
    memory_bytes.clamp(64 << 20, MEMORY_BYTES_MAX) / 16
}

/// A member's proposals in flight may take 1/`IN_FLIGHT_SHARE` of the backlog, so that a follower that keeps up never
/// drops an append. Further proposals are held.
pub(crate) const IN_FLIGHT_SHARE: usize = 4;

/// Unwritten revision log bytes at which they are written without waiting for the next tick.
pub(crate) const RECORDS_WRITE_BYTES: u64 = 256 << 10;

/// The longest interval between an idle sole member's ticks, whatever its election timeout.
pub(crate) const IDLE_TICK_MS_MAX: u64 = 1_000;

/// Sync latency at which a disk is slow, if it lasts for an election timeout.
pub(crate) const SLOW_SYNC_MS: u64 = 100;

/// Election timeouts of fast syncs after which a slow disk has recovered, at most.
pub const RECOVERY_ELECTIONS: u64 = 5;

/// A leader with a slow disk hands over to a member whose disk is this many times faster.
pub(crate) const HANDOVER_FACTOR: u64 = 4;

/// Election timeouts for which a member leads before it hands over, and between two attempts.
pub const HANDOVER_ELECTIONS: u64 = 5;

/// A leader hands over for a lower commit latency if its own is higher by 1/`LATENCY_GAIN_SHARE`, and by at least
/// `LATENCY_GAIN_MS_MIN`. The node's clock counts whole milliseconds.
pub(crate) const LATENCY_GAIN_SHARE: u64 = 5;
pub(crate) const LATENCY_GAIN_MS_MIN: u64 = 4;
/// How long a reason to hand over must last. Members notice a dead one up to three pings apart.
pub(crate) const HANDOVER_EVIDENCE_MS: u64 = 4_000;
/// The delay after a failed transfer. It doubles with each failure.
pub(crate) const HANDOVER_RETRY_MS: u64 = 10_000;
/// How long a member that received leadership automatically keeps it, unless it is impaired. This exceeds the time to
/// notice that leading has made it slower, and doubles while leadership keeps moving.
pub(crate) const TENURE_MS: u64 = 15_000;
/// Limits that doubling to 16 minutes.
pub(crate) const HANDOVER_STREAK_MAX: u8 = 8;
/// The election timeout lasts at least this many round trips to the leader or a quorum, which covers a reconnection
/// with TLS, but at most `ELECTION_STRETCH_MAX` times its configured length.
pub(crate) const ELECTION_ROUND_TRIPS: u64 = 4;
pub(crate) const ELECTION_STRETCH_MAX: u64 = 5;

/// Election timeouts that one sync may take before the disk counts as stalled. A stalled leader waits this long
/// instead of [`HANDOVER_ELECTIONS`].
pub(crate) const STALL_ELECTIONS: u64 = 2;
/// An idle member syncs its log this often, so that a disk that hangs is noticed before a write needs it.
pub const DISK_PROBE_MS: u64 = 10_000;

/// The most election timeouts that a candidate waits in addition for votes from slow disks.
pub const VOTE_ELECTIONS_MAX: u64 = 6;

/// Election timeouts after which a member that cannot confirm that it is current is stale. It checks once per election
/// timeout.
pub const STALE_ELECTIONS: u64 = 4;
/// Deleted keys at which a job applies an entry. Deleting this many takes about a millisecond.
pub const LONG_DELETIONS: u64 = 1_000;
/// Changes per millisecond that even an overloaded member applies. A slower member counts as hung.
pub const STALL_CHANGES_PER_MS: u64 = 10;
/// The longest apply for which a member keeps its role and counts as healthy.
pub(crate) const STALL_MS_MAX: u64 = 60_000;
/// How long a new commit index waits for an append to carry it to the followers. This bounds the extra latency for
/// watchers on followers.
pub const COMMIT_PIGGYBACK_MS: u64 = 2;
